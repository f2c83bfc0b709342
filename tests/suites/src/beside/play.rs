//! Runs a sequence on one side and records the result of each step.

use super::{
    calls::{self, Call},
    sequence::{Deed, Sequence},
    side::{NODES, Side, wait},
};
use std::{
    fs, io,
    thread::sleep,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// Time limit until an agent was called for a prepared answer, or until a lost node is noticed or back.
const EVENT_LIMIT: Duration = Duration::from_secs(90);
/// Pause at the end, to see recurring monitors with at most this interval continue.
const GOES_ON: Duration = Duration::from_millis(1500);
const OFTEN_MS: u64 = 1000;

/// The result of a step. The first step is loading the configuration.
#[derive(Debug, Default)]
pub(crate) struct Played {
    /// The line of the step.
    pub(crate) line: String,
    /// Exit code of its command.
    pub(crate) code: i32,
    pub(crate) calls: Vec<Call>,
    /// Nodes for which fencing was requested.
    pub(crate) fenced: Vec<String>,
    pub(crate) status: Vec<String>,
}

/// Runs a sequence. Everything from earlier ones is removed first.
pub(crate) fn play(side: &Side, sequence: &Sequence) -> Result<Vec<Played>, String> {
    clear(side).map_err(|e| format!("before the first step: {e}"))?;
    let mut played = Vec::new();
    let mut begun = Vec::new();
    let mut telling = false;
    let mut shots = fence_requests(side).len();
    let first = std::iter::once(("the configuration", None));
    let steps = sequence
        .steps
        .iter()
        .map(|s| (s.line.as_str(), Some(&s.deed)));
    for (line, deed) in first.chain(steps) {
        let now = now_us();
        // An agent's prepared answer may be used immediately. Such calls belong to the next step.
        begun.push(if telling {
            begun.last().copied().unwrap_or(now)
        } else {
            now
        });
        telling = matches!(deed, Some(Deed::Tell { .. }));
        let code = match deed {
            None => side.load(&sequence.first).map(|()| 0),
            Some(deed) => act(side, deed),
        };
        let code = code.map_err(|e| format!("{line}: {e}"))?;
        let said = |e| format!("{line}: {e}");
        let mut status = match deed {
            Some(Deed::Tell { .. }) => String::new(),
            _ => side.rest().map_err(said)?,
        };
        if fence_requests(side).len() > shots {
            come_back(side).map_err(said)?;
            status = side.rest().map_err(said)?;
        }
        let fenced = fence_requests(side);
        played.push(Played {
            line: line.to_owned(),
            code,
            fenced: fenced.get(shots..).unwrap_or_default().to_vec(),
            status: status_lines(&status),
            calls: Vec::new(),
        });
        shots = fenced.len();
    }
    begun.push(now_us());
    played.push(Played {
        line: "what goes on".into(),
        ..Played::default()
    });
    sleep(GOES_ON);
    let all = calls::read(&side.exchange_dir().join("calls"))?;
    let end = begun.last().copied().unwrap_or_default();
    let (before, going_on): (Vec<_>, Vec<_>) = all.into_iter().partition(|c| c.counts_us() < end);
    let going_on = going_on.into_iter().filter(|c| c.interval_ms <= OFTEN_MS);
    let going_on = calls::without_repetitions(going_on.collect());
    for call in calls::without_repetitions(before)
        .into_iter()
        .chain(going_on)
    {
        let step = begun.partition_point(|at| *at <= call.counts_us());
        if let Some(step) = played.get_mut(step.saturating_sub(1)) {
            step.calls.push(call);
        }
    }
    Ok(played)
}

/// Carries out a step and returns the exit code of its command.
fn act(side: &Side, deed: &Deed) -> Result<i32, String> {
    match deed {
        Deed::Shell { node, command } => return Ok(side.run(node, command).exit_code()),
        Deed::Put { item, known } => {
            let verb = if *known { "replace" } else { "create" };
            let scope = item.section;
            let xml = side.translated(&item.xml);
            return side.cibadmin(&format!("--{verb} --scope {scope}"), &xml);
        }
        Deed::Remove(item) => {
            let tag = item.xml.trim_start_matches('<').split(' ').next();
            let xml = format!("<{} id=\"{}\"/>", tag.unwrap_or_default(), item.id);
            return side.cibadmin(&format!("--delete --scope {}", item.section), &xml);
        }
        Deed::Tell { file, answer } => {
            let file = side.exchange_dir().join("tell").join(file);
            fs::write(&file, answer).map_err(|e| format!("{}: {e}", file.display()))?;
        }
        Deed::AwaitCall => {
            if !wait(EVENT_LIMIT, || !anything_to_tell(side)) {
                return Err("the agent was not called".into());
            }
        }
        Deed::Pause(time) => sleep(*time),
        Deed::Stop(node) => side.service(node, false)?,
        Deed::Start(node) => {
            side.service(node, true)?;
            come_back(side)?;
        }
        Deed::Off(node) => {
            side.lab(&["off", node])?;
            let shots = fence_requests(side).len();
            let missed = || fence_requests(side).len() > shots || !side.everybody_is_there();
            if !wait(EVENT_LIMIT, missed) {
                return Err("the lost node was not noticed".into());
            }
        }
        Deed::On(node) => {
            side.lab(&["on", node])?;
            come_back(side)?;
        }
    }
    Ok(0)
}

fn come_back(side: &Side) -> Result<(), String> {
    if wait(EVENT_LIMIT, || side.everybody_is_there()) {
        Ok(())
    } else {
        Err("the nodes did not become members again".into())
    }
}

fn anything_to_tell(side: &Side) -> bool {
    let files = fs::read_dir(side.exchange_dir().join("tell"));
    let mut texts = files.into_iter().flatten().flatten();
    texts.any(|f| fs::read_to_string(f.path()).is_ok_and(|t| t.contains("once")))
}

/// Removes the configuration and its resources, clears the history, and waits until every node is a member.
fn clear(side: &Side) -> Result<(), String> {
    let folder = side.exchange_dir();
    empty(&folder.join("tell")).map_err(|e| e.to_string())?;
    let calm = folder.join("calm");
    fs::write(&calm, "").map_err(|e| e.to_string())?;
    // This also ends standby, so that such nodes count as members again. If no node answers, that is noticed below.
    let _ = side.load(&[]);
    if !side.everybody_is_there() {
        for node in NODES {
            side.lab(&["on", node])?;
            side.service(node, true)?;
        }
        come_back(side)?;
    }
    side.load(&[])?;
    let mut left = side.rest()?;
    for _ in 0..3 {
        if left.contains("No resources") {
            break;
        }
        side.run(NODES[0], "crm_resource --refresh");
        left = side.rest()?;
    }
    if !left.contains("No resources") {
        return Err(format!("resources are left:\n{left}"));
    }
    let said = side.run(NODES[0], FORGET);
    if said.code != Some(0) {
        return Err(format!("attributes are left: {}", said.text.trim()));
    }
    for node in NODES {
        let _ = fs::remove_dir_all(side.run_of(node).join("told"));
    }
    fs::remove_file(calm).map_err(|e| e.to_string())?;
    empty(&folder.join("calls")).map_err(|e| e.to_string())
}

/// Deletes attributes set by agents and by failures.
const FORGET: &str = r##"for node in alpha beta gamma; do
	cibadmin --query --xpath "//node_state[@uname='$node']/transient_attributes" 2>/dev/null |
		sed -n 's/.* name="\([^"#][^"]*\)".*/\1/p' | grep -vx 'shutdown\|probe_complete\|feature-set' |
		while read -r name; do attrd_updater --delete --name "$name" --node "$node" || exit 1; done || exit 1
done"##;

fn empty(folder: &std::path::Path) -> io::Result<()> {
    fs::remove_dir_all(folder)?;
    fs::create_dir(folder)
}

/// Returns the nodes for which fencing was requested since the lab was started.
fn fence_requests(side: &Side) -> Vec<String> {
    let text = fs::read_to_string(side.events()).unwrap_or_default();
    let events = text.lines().filter_map(|l| serde_json::from_str(l).ok());
    let requests = events.filter(|e: &serde_json::Value| {
        e["event"] == "fence-request" && e["detail"] != "by operator"
    });
    let nodes = requests.map(|e| e["node"].as_str().unwrap_or_default().to_owned());
    nodes.collect()
}

/// Returns the lines below the summary, which contains versions and times.
fn status_lines(said: &str) -> Vec<String> {
    let lines = said.lines().map(str::trim_end);
    let lines = lines.skip_while(|l| !l.starts_with("Node List"));
    let lines = lines.filter(|l| !l.is_empty());
    let lines = lines.map(|l| l.replace(":fence_lab)", ":lab)"));
    lines.map(|l| in_order(&without_times(&l))).collect()
}

/// Sorts the nodes in `[ beta alpha ]`, which can come in any order.
fn in_order(line: &str) -> String {
    let Some((before, rest)) = line.split_once("[ ") else {
        return line.to_owned();
    };
    let Some((names, after)) = rest.split_once(" ]") else {
        return line.to_owned();
    };
    let mut names: Vec<&str> = names.split(' ').collect();
    names.sort_unstable();
    format!("{before}[ {} ]{after}", names.join(" "))
}

/// Removes times and durations, which are not compared.
fn without_times(line: &str) -> String {
    let times = [
        " at Mon",
        " at Tue",
        " at Wed",
        " at Thu",
        " at Fri",
        " at Sat",
        " at Sun",
        " last-failure=",
    ];
    let at = times.iter().find_map(|t| line.find(t));
    line.get(..at.unwrap_or(line.len()))
        .unwrap_or(line)
        .to_owned()
}

fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |t| u64::try_from(t.as_micros()).unwrap_or(u64::MAX))
}
