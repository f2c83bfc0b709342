//! Scripts: a cluster in which only what a list of steps says goes wrong, and in which devices and people are truthful.
//!
//! The cluster runs a service, another that needs a ticket, and two databases. It settles after each step. At the end, everything
//! is repaired, and the cluster must then serve without a person's help. `steps.rs` describes the language.

mod advice;
mod enumeration;
mod likeness;
mod play;
mod steps;

pub use enumeration::{Findings, Search, enumerate, sample};
pub use steps::{Script, Size};

use crate::{checkers::Violation, trace::Keep, world::Schedule};
use play::Play;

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
    let mut play = Play::new(script.size, script.seed, schedule, keep);
    for (step, pause_ms) in &script.steps {
        play.take(step, *pause_ms);
    }
    play.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, path::Path};

    #[test]
    fn every_script_of_the_collection_passes() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
        let files: Vec<_> = fs::read_dir(folder)
            .unwrap()
            .map(|f| f.unwrap().path())
            .collect();
        assert!(!files.is_empty());
        let failures = files.iter().filter_map(|file| {
            let script: Script = fs::read_to_string(file).unwrap().parse().unwrap();
            let violation = play(&script, &scheduler::schedule, Keep::Nothing).violation?;
            Some(format!("{}: {}", file.display(), violation.saw))
        });
        assert_eq!(failures.collect::<Vec<_>>(), [""; 0]);
    }
}
