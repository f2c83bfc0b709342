//! Puts what drills have measured beside the real interruptions with the same kind of cause.

use super::{in_seconds, interruptions::Interruption, name};
use dashboard::model::Drill;
use diagnosis::{
    drill::{
        record::Summary,
        report::{Report, Run},
    },
    history::Story,
};
use recorder::ledger::Reason;
use std::{
    collections::BTreeSet,
    fs,
    ops::Range,
    path::{Path, PathBuf},
};

/// Returns the reports in a directory.
pub(super) fn kept(directory: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.map(|entry| entry.path());
    files
        .filter(|file| file.extension().is_some_and(|it| it == "json"))
        .collect()
}

pub(super) fn of_file(file: &Path, real: &[Interruption]) -> Result<Drill, String> {
    let shown = file.display();
    let text =
        cib::store::read_text(file).map_err(|error| format!("cannot read {shown}: {error}"))?;
    let report = serde_json::from_str::<Report>(&text);
    let report = report
        .map_err(|error| format!("{shown} is not a report of systole drill --json: {error}"))?;
    let failures = BTreeSet::from_iter(report.runs.iter().flat_map(Run::failures));
    Ok(Drill {
        file: file.file_name().unwrap_or_default().display().to_string(),
        began: None,
        failures: failures.into_iter().map(str::to_owned).collect(),
        runs_ms: report.runs.iter().map(Run::longest_outage_ms).collect(),
        real_ms: real_ms(&report.drill, real),
        name: report.drill,
        fault: report.label,
        ok: report.ok,
    })
}

/// Returns the drills of this cluster in a period, whichever node has run them.
pub(super) fn of_history(story: &Story, period: &Range<i64>, real: &[Interruption]) -> Vec<Drill> {
    let all = Summary::all(story.deeds()).into_iter();
    let drills = all
        .filter(|it| period.contains(&it.began_ms))
        .map(|it| Drill {
            file: String::new(),
            began: in_seconds(it.began_ms).get(..19).map(str::to_owned),
            fault: format!("{}, on this cluster", it.fault),
            ok: it.ok,
            failures: it.failures,
            runs_ms: vec![it.longest_outage_ms],
            real_ms: real_ms(&it.name, real),
            name: it.name,
        });
    drills.collect()
}

fn real_ms(drill: &str, real: &[Interruption]) -> Vec<i64> {
    let reason = match drill {
        "planned-move" | "move" | "standby" => Reason::Change,
        "resource-crash" | "fail" => Reason::Failure,
        "full-restart" => Reason::Shutdown,
        "link-loss" | "cut-link" | "disk-full" | "daemon-crash" => return Vec::new(),
        _ => Reason::LostNode,
    };
    let alike = real.iter().filter(|it| it.reason == name(reason));
    alike.map(Interruption::length_ms).collect()
}
