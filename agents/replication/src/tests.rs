//! The seeded simulation of the engine, and what its unit tests share.
//!
//! `world` has the servers, the record and the checkers. `agent` is a driver and its shell, and takes every decision from the engine.
//! `faults` breaks things, but only in ways that the manual promises to survive.

mod agent;
mod faults;
mod world;

use crate::{Nodes, Record, rule::Rule};
use std::{cell::Cell, ops::Range};
use world::{Kind, Violation, World};

thread_local! {
    /// The rule that is switched off in this thread.
    pub(crate) static BROKEN: Cell<Option<Rule>> = const { Cell::new(None) };
}

pub(crate) fn nodes(names: &str) -> Nodes {
    names.split_whitespace().map(str::to_owned).collect()
}

/// Clusters and data directories store this form.
pub(crate) fn record() -> Record {
    "primary=a standbys=b,c lineage=50 timeline=2 serial=9 position=1000 system=77 port=5432"
        .parse()
        .unwrap()
}

/// Plays the seeds, or only the one in `SYSTOLE_SEED`, whose events are then printed.
fn play(seeds: Range<u64>) {
    let chosen = std::env::var("SYSTOLE_SEED").ok();
    let chosen = chosen.map(|it| it.parse::<u64>().expect("SYSTOLE_SEED is a number"));
    let (mut runs, mut promotions, mut writes) = (0, 0, 0);
    for seed in chosen.map_or(seeds, |seed| seed..seed + 1) {
        let mut world = World::new(seed, chosen.is_some());
        if let Err(violation) = world.run() {
            panic!(
                "{:?}: {violation:?}\nto replay: SYSTOLE_SEED={seed} cargo test -p replication a_few_seeds -- --nocapture",
                world.kind
            );
        }
        runs += 1;
        promotions += world.promotions;
        writes += world.acknowledged.len();
    }
    println!("{runs} seeds had {promotions} promotions and {writes} acknowledged writes");
    assert!(
        chosen.is_some() || promotions > 3 * runs && writes > 20 * runs,
        "too little happens"
    );
}

#[test]
fn a_few_seeds_lose_no_acknowledged_write_and_recover() {
    play(0..2_000);
}

#[test]
#[ignore = "slow: 10,000 seeds"]
fn ten_thousand_seeds_lose_no_acknowledged_write_and_recover() {
    play(0..10_000);
}

/// The kinds of server whose safety rests on a rule.
fn kinds_that_need(rule: Rule) -> &'static [Kind] {
    use Kind::{Asynchronous, WaitAll, WaitAny};
    match rule {
        Rule::StoreBeforeRelease
        | Rule::StoreUnchangedRecord
        | Rule::AwaitBeforeEntering
        | Rule::DistrustBypassedStandbys
        | Rule::ReachRecordedPosition => &[WaitAll, WaitAny],
        Rule::LeaveBeforeNewCopy | Rule::AwaitBeforePromotion => &[WaitAll],
        Rule::EnterBeforeAcknowledging
        | Rule::DepartureExpires
        | Rule::CatchUpBeforeRemoving
        | Rule::AskAcknowledgers => &[WaitAny],
        // Where any one replica acknowledges, the recorded position also bars a standby that has not caught up.
        Rule::CatchUpBeforeEntering | Rule::DistrustRestartedCopies => &[WaitAll, Asynchronous],
        Rule::PromoteOnlyRecorded
        | Rule::StoreBeforePromotion
        | Rule::KeepOnlyCurrentStandbys
        | Rule::RestoreRolledBackRecord
        | Rule::OnlyPrimaryRestoresMissingRecord
        | Rule::FailHungServer
        | Rule::SpareOnlyCopy => &Kind::ALL,
    }
}

/// Switches a rule off, and plays seeds until a checker reports the harm that the rule prevents.
fn assert_is_missed(rule: Rule) {
    BROKEN.set(Some(rule));
    let is_its_harm = |violation: &Violation| match rule {
        Rule::FailHungServer => matches!(violation, Violation::NoRecovery),
        Rule::SpareOnlyCopy => matches!(violation, Violation::KilledOnlyCopy { .. }),
        _ => matches!(violation, Violation::LostWrite { .. }),
    };
    for kind in kinds_that_need(rule) {
        let mut seeds = (0..100_000).filter(|seed| Kind::of(*seed) == *kind);
        let found = seeds.find(|seed| {
            World::new(*seed, false)
                .run()
                .is_err_and(|it| is_its_harm(&it))
        });
        let seed = found.unwrap_or_else(|| panic!("{kind:?} does no harm without {rule:?}"));
        println!("without {rule:?}, {kind:?} fails with the seed {seed}");
    }
}

macro_rules! mutations {
    ($($test:ident: $rule:ident,)*) => {
        $(#[test]
        fn $test() {
            // This compiles only while every rule has a test.
            assert_is_missed(listed(Rule::$rule));
        })*

        fn listed(rule: Rule) -> Rule {
            match rule {
                $(Rule::$rule)|* => rule,
            }
        }
    };
}

mod a_checker_notices {
    use super::*;

    mutations! {
        commits_that_stop_waiting_before_the_record_is_stored: StoreBeforeRelease,
        a_late_change_of_the_record_that_nothing_has_overtaken: StoreUnchangedRecord,
        a_new_standby_that_commits_do_not_wait_for: AwaitBeforeEntering,
        a_new_standby_that_has_not_caught_up: CatchUpBeforeEntering,
        a_standby_that_commits_have_passed: DistrustBypassedStandbys,
        a_recorded_copy_whose_data_is_replaced: LeaveBeforeNewCopy,
        an_acknowledger_outside_the_record: EnterBeforeAcknowledging,
        an_outdated_departure: DepartureExpires,
        an_acknowledger_that_leaves_with_its_commits: CatchUpBeforeRemoving,
        a_successor_outside_the_record: PromoteOnlyRecorded,
        a_successor_from_a_backup: ReachRecordedPosition,
        a_successor_from_a_snapshot: DistrustRestartedCopies,
        a_successor_that_asks_nobody: AskAcknowledgers,
        a_promotion_that_is_not_stored: StoreBeforePromotion,
        a_new_primary_that_waits_for_nobody: AwaitBeforePromotion,
        a_new_primary_that_records_any_copy: KeepOnlyCurrentStandbys,
        an_old_record_that_stays: RestoreRolledBackRecord,
        an_old_copy_that_restores_a_missing_record: OnlyPrimaryRestoresMissingRecord,
        a_hang_without_end: FailHungServer,
        the_end_of_the_only_copy: SpareOnlyCopy,
    }
}
