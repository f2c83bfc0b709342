//! Universes with remote nodes: they pass, something happens in them, and the checkers notice a cluster that does not fence.

use crate::{Keep, Manner, Outcome, Schedule, Wish, run};
use cib::Element;
use scheduler::Memory;
use std::collections::BTreeMap;

fn play(seed: u64, schedule: Schedule<'_>) -> Outcome {
    let wish = Wish {
        remotes: true,
        ..Wish::default()
    };
    run(
        seed,
        schedule,
        &Manner {
            wish,
            keep: Keep::Nothing,
            broken: None,
        },
    )
}

#[test]
fn remotes_and_guests_serve_and_are_fenced() {
    let mut happened = BTreeMap::new();
    for seed in 1..=24 {
        let outcome = play(seed, &scheduler::schedule_with_causes);
        assert_eq!(outcome.violation, None, "--remotes --seed {seed}");
        happened.extend(outcome.statistics.remotes);
    }
    for what in [
        "starts on remotes",
        "starts on guests",
        "remotes shot",
        "guests fenced",
        "guests migrated",
        "connections lost",
    ] {
        assert!(happened.contains_key(what), "no {what}: {happened:?}");
    }
}

#[test]
fn remotes_and_guests_come_through_rare_turns() {
    for (seed, turn) in [
        (
            25,
            "its machine restarts while its old life still counts as heard",
        ),
        (41, "its machine is deleted"),
        (59, "it returns while a promotion is awaited"),
        (152, "it is lost while members wait for their admission"),
        (255, "it has obeyed a generation that gives way"),
        (
            351,
            "an order, and no query, has brought it back from there",
        ),
        (1799098833, "a refresh hides that its connection runs"),
    ] {
        let outcome = play(seed, &scheduler::schedule_with_causes);
        assert_eq!(outcome.violation, None, "--remotes --seed {seed}: {turn}");
    }
}

/// Shows the lost nodes whose names begin so as if they had left.
fn without_fencing_of(initial: char, cib: &Element) -> Element {
    let mut cib = cib.clone();
    for state in cib
        .child_mut("status")
        .into_iter()
        .flat_map(Element::children_mut)
    {
        if state.id().is_some_and(|id| id.starts_with(initial))
            && !scheduler::is_in_membership(state)
        {
            state.set_attr("expected", "down");
        }
    }
    cib
}

#[test]
fn a_lost_remote_or_guest_that_counts_as_down_is_noticed() {
    // The core's own doubts hold most such starts back, so few seeds show one. Any change to the messages moves those seeds: the
    // search then takes longer, until it begins with the seed that is printed.
    for (initial, first) in [('x', 10), ('g', 1018)] {
        let schedule = |cib: &Element, now_s, memory: &mut Memory| {
            scheduler::schedule_with_causes(&without_fencing_of(initial, cib), now_s, memory)
        };
        let is_noticed = |seed: &u64| {
            play(*seed, &schedule).violation.is_some_and(|v| {
                v.checker == "start-before-down" && v.saw.contains(&format!("on {initial}"))
            })
        };
        let found = (first..first + 200).find(is_noticed);
        println!("for {initial}: seed {found:?}");
        assert!(found.is_some(), "for {initial}");
    }
}
