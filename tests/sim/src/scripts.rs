//! Scripts: a cluster in which only what a list of steps says goes wrong, and in which devices and people are truthful unless it says otherwise.
//!
//! The cluster runs a service, another that needs a ticket, and two databases. It settles after each step. At the end, everything
//! is repaired, and the cluster must then serve without a person's help. `steps.rs` describes the language.

mod advice;
mod enumeration;
mod likeness;
mod losses;
mod play;
mod promises;
mod steps;

pub use enumeration::{Findings, Search, enumerate, sample};
pub use losses::{Circumstance, Loss, lose_a_node};
pub use steps::{Script, Size};

use crate::{checkers::Violation, trace::Keep, world::Schedule};
use play::Play;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// The result of a script.
#[derive(Debug)]
pub struct Played {
    /// The first violation.
    pub violation: Option<Violation>,
    /// The number of times that the administrator has done what the status asked for.
    pub interventions: u64,
    /// The last lines of the trace, if they were kept.
    pub tail: Vec<String>,
}

/// Plays a script and the repairs after it.
pub fn play(script: &Script, schedule: Schedule<'_>, keep: Keep) -> Played {
    let mut play = Play::new(script, schedule, keep);
    for (step, pause_ms) in &script.steps {
        play.take(step, *pause_ms);
    }
    play.finish()
}

/// Returns a script without the steps and pauses that it does not need to fail with the same checker.
///
/// The result may have a rollback that the rules do not cover, so it has to be read before it is believed.
pub fn shorten(mut script: Script, schedule: Schedule<'_>) -> Script {
    let checker = |script: &Script| Some(play(script, schedule, Keep::Nothing).violation?.checker);
    let Some(wanted) = checker(&script) else {
        return script;
    };
    for at in (0..script.steps.len()).rev() {
        let (mut without, mut settled) = (script.clone(), script.clone());
        without.steps.remove(at);
        if checker(&without) == Some(wanted) {
            script = without;
        } else if settled.steps[at].1.take().is_some() && checker(&settled) == Some(wanted) {
            script = settled;
        }
    }
    script
}

/// Plays the scripts in the folder `scripts`, each of which once went wrong. Returns the violations, each with its file.
///
/// # Errors
/// A file cannot be read, or is no script.
pub fn play_collection(
    schedule: Schedule<'_>,
) -> Result<Vec<(PathBuf, Option<Violation>)>, String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    let files = fs::read_dir(&folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    let files = BTreeSet::from_iter(files.flatten().map(|file| file.path()));
    let played = files.into_iter().map(|file| {
        let text = fs::read_to_string(&file).map_err(|e| e.to_string());
        let script = text
            .and_then(|text| text.parse())
            .map_err(|e| format!("{}: {e}", file.display()))?;
        Ok((file, play(&script, schedule, Keep::Nothing).violation))
    });
    played.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violation(text: &str) -> Option<Violation> {
        play(
            &text.parse().unwrap(),
            &scheduler::schedule_with_causes,
            Keep::Nothing,
        )
        .violation
    }

    #[test]
    fn every_script_of_the_collection_passes() {
        let mut played = play_collection(&scheduler::schedule_with_causes).unwrap();
        assert!(!played.is_empty());
        played.retain(|(_, violation)| violation.is_some());
        assert_eq!(played, []);
    }

    #[test]
    fn a_departure_keeps_the_service_whoever_coordinates() {
        for [one, other] in [["n1", "n2"], ["n2", "n3"], ["n3", "n1"]] {
            for story in [
                format!("nodes 4 majority; shutdown n4; depart {one}; expect done"),
                format!("nodes 3 majority; depart {one} +0; depart {other}; expect refused"),
            ] {
                let script =
                    format!("{story}; remove {one}; expect done; expect service; expect shots 0");
                assert_eq!(violation(&script), None, "{script}");
            }
        }
    }

    #[test]
    fn a_cluster_recovers_from_a_crash_at_any_step_of_a_departure() {
        for ms in [0, 100, 300] {
            for crashed in ["n1", "n1 n2 n3"] {
                let script = format!(
                    "nodes 3 majority; depart n2 +{ms}; crash {crashed}; boot n1 n2 n3; expect service"
                );
                assert_eq!(violation(&script), None, "{script}");
            }
        }
    }

    #[test]
    fn dc_deadtime_is_the_wait_for_a_node_on_every_path() {
        for outage in ["shutdown", "crash"] {
            let script = |deadtime| {
                format!(
                    "nodes 3; set dc-deadtime {deadtime}; {outage} n1 n2 n3; cut n3; boot n1 n2 n3 +40000; expect shots 0"
                )
            };
            assert_eq!(violation(&script("60s")), None, "{outage}");
            assert_eq!(
                violation(&script("10s")).unwrap().checker,
                "expectation",
                "{outage}"
            );
        }
    }
}
