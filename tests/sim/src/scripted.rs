//! The options of `sim` that play scripts.

use crmd_core::broken::Omission;
use sim::{
    Keep,
    scripts::{self, Findings, Script, Search},
};
use std::{process::ExitCode, time::Instant};

/// Plays one script, given as text or as the name of a file.
pub(crate) fn one(text: &str, keep: Keep, shortens: bool) -> ExitCode {
    let text = std::fs::read_to_string(text).unwrap_or_else(|_| text.to_owned());
    let mut script: Script = match text.parse() {
        Ok(script) => script,
        Err(error) => {
            eprintln!("--script: {error}");
            return ExitCode::from(64);
        }
    };
    if shortens {
        script = scripts::shorten(script, &scheduler::schedule_with_causes);
        println!("{script}");
    }
    let played = scripts::play(&script, &scheduler::schedule_with_causes, keep);
    if let Some(violation) = &played.violation {
        played.tail.iter().for_each(|line| println!("{line}"));
        println!("{}: {}", violation.checker, violation.saw);
    }
    println!("{} interventions", played.interventions);
    println!(
        "{}",
        crate::last_line(u64::from(played.violation.is_none()), 1)
    );
    ExitCode::from(u8::from(played.violation.is_some()))
}

/// Returns what the first script of the collection says that fails without a rule of the core.
pub(crate) fn noticing(omission: Omission) -> Option<String> {
    sim::omit(Some(omission));
    let played = scripts::play_collection(&scheduler::schedule_with_causes);
    sim::omit(None);
    played.ok()?.into_iter().find_map(|(file, violation)| {
        let (name, violation) = (file.file_name()?.display(), violation?);
        Some(format!("{name}: {}: {}", violation.checker, violation.saw))
    })
}

/// Plays all scripts of a search, or one for each seed. The search ends after `limit_s`.
pub(crate) fn many(search: &Search, seeds: Option<Vec<u64>>, limit_s: Option<u64>) -> ExitCode {
    let (begun, mut shown) = (Instant::now(), 0);
    let mut report = |depth: usize, found: &Findings| {
        for (script, violation) in &found.failures[shown..] {
            println!(
                "{}: {}\n    sim --script '{script}'",
                violation.checker, violation.saw
            );
        }
        shown = found.failures.len();
        let part = if found.is_cut_short { ", in part" } else { "" };
        println!(
            "depth {depth}{part}: {} steps and {} scripts in {} s; {} interventions after the repairs",
            found.steps,
            found.scripts,
            begun.elapsed().as_secs(),
            found.interventions
        );
    };
    let is_over = || limit_s.is_some_and(|s| begun.elapsed().as_secs() >= s);
    let found = match seeds {
        None => scripts::enumerate(search, &scheduler::schedule_with_causes, is_over, report),
        Some(seeds) => {
            let found = scripts::sample(search, &seeds, &scheduler::schedule_with_causes, is_over);
            report(search.depth, &found);
            found
        }
    };
    let failed = found.failures.len() as u64;
    println!(
        "{}",
        crate::last_line(found.scripts - failed, found.scripts)
    );
    ExitCode::from(u8::from(failed > 0))
}
