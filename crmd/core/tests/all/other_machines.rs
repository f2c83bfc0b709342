//! A member's disk boots on another machine, while the former one may run on unheard (safety.md, 1).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage;

use crmd_core::entry::Entry;
use protocol::{fencing::Grade, request::Request, settings::Settings};
use stage::{Stage, TERM, device, life, options};

/// The level of the last release is held, fencing fails, and c has fallen silent on machine 3.
fn c_is_lost() -> Stage {
    let mut stage = Stage::at_level(life(1, "a"), Settings::default(), 7);
    stage.machines.insert("c", 3);
    (stage.obey, stage.fails_to_fence) = (true, true);
    stage.lead(TERM);
    stage.pass(1_000);
    stage.ask(options());
    stage.ask(device());
    stage.pass(1_000);
    stage.heard.remove("c");
    stage.pass(15_000);
    assert!(stage.fenced.contains(&"c".to_owned()));
    stage
}

fn boot_c(stage: &mut Stage, machine: Option<u64>) {
    stage.machines.clear();
    stage.machines.extend(machine.map(|id| ("c", id)));
    stage.lives.insert("c", (2, "c2", 1));
    stage.heard.insert("c");
    stage.pass(10_000);
}

fn is_admitted_anew(stage: &Stage) -> bool {
    stage.node.replicated().members["c"].is_active_in(&life(2, "c2"))
}

fn concerns(stage: &Stage) -> String {
    format!("{:?}", stage.node.view(stage.moment()).concerns)
}

#[test]
fn a_boot_is_a_proof_on_the_same_machine_and_from_a_release_that_names_none() {
    for machine in [Some(3), None] {
        let mut stage = c_is_lost();
        boot_c(&mut stage, machine);
        assert!(is_admitted_anew(&stage), "{machine:?}");
    }
}

#[test]
fn another_machine_joins_only_once_the_former_is_fenced() {
    let mut stage = c_is_lost();
    // b ignores the new machine too.
    stage.cuts.push(["b", "c"]);
    boot_c(&mut stage, Some(4));
    assert!(stage.node.replicated().members["c"].is_active_in(&life(1, "c")));
    assert!(concerns(&stage).contains("c has booted on another machine"));

    (stage.fails_to_fence, stage.fences_with) = (false, Some(Grade::VerifiedOff));
    stage.pass(70_000);
    assert_eq!(stage.fenced_life, 1);
    assert!(is_admitted_anew(&stage));
    assert_eq!(stage.node.replicated().members["c"].machine, Some(4));
    assert!(!concerns(&stage).contains("another machine"));
}

#[test]
fn a_person_can_confirm_the_former_machine_while_the_new_one_runs() {
    let mut stage = c_is_lost();
    boot_c(&mut stage, Some(4));
    let (target, origin) = ("c".into(), "root".to_owned());
    stage.ask(Request::ConfirmDown { target, origin });
    stage.pass(2_000);
    assert!(is_admitted_anew(&stage));
}

#[test]
fn a_clone_that_was_heard_before_the_log_was_read_is_no_proof_either() {
    let mut stage = Stage::in_life(life(2, "a2"));
    stage.obey = true;
    boot_c(&mut stage, Some(4));
    let (node, life) = ("c".into(), life(1, "c"));
    stage.apply(Entry::Admitted { node, life });
    // The last release reads the same entry, and skips the machine.
    let host = r#"{"Watchdog":{"node":"c","life_number":1,"within_ms":null,"machine":3}}"#;
    stage.apply(serde_json::from_str(host).unwrap());
    stage.lead(TERM);
    stage.pass(5_000);
    assert_eq!(stage.node.replicated().members["c"].ended, 0);
}
