//! Plays long series of random faults. None may lose an acknowledged row, or need a repair by hand.

#[allow(dead_code)] // the scheduler's tests use the rest
#[path = "../../../../../scheduler/tests/all/generator/dice.rs"]
mod dice;

use super::{Database, Fault, Kind};
use dice::Dice;
use std::{
    collections::BTreeMap,
    env,
    time::{Duration, Instant},
};
use tests::writer::now_ms;

/// These times only shorten the waiting.
const OPTIONS: &str = "-p hang_timeout=3s --meta failure-timeout=3s";

/// Power losses are the most frequent, because only they show what was not synced.
const KINDS: [Kind; 10] = [
    Kind::Crash,
    Kind::Crash,
    Kind::Hang,
    Kind::PowerLoss,
    Kind::PowerLoss,
    Kind::PowerLoss,
    Kind::Cut,
    Kind::Blackout,
    Kind::Switchover,
    Kind::Switchover,
];

#[test]
#[ignore = "soak: needs a lab"]
fn a_pair_loses_no_commit_in_random_faults() {
    play_series("random faults of two copies of MariaDB", 2);
}

#[test]
#[ignore = "soak: needs a lab"]
fn three_nodes_lose_no_commit_in_random_faults() {
    play_series("random faults of three copies of MariaDB", 3);
}

/// `SYSTOLE_FAULTS` says how many faults are played, and `SYSTOLE_SEED` which.
fn play_series(test: &str, nodes: usize) {
    let setting = |name, usual| env::var(name).map_or(usual, |text| text.parse().unwrap());
    let (count, seed): (u64, u64) = (setting("SYSTOLE_FAULTS", 100), setting("SYSTOLE_SEED", 1));
    let Some(database) = Database::with_options(test, nodes, OPTIONS) else {
        return;
    };
    let mut dice = Dice::new(seed * 10 + nodes as u64);
    let (mut played, mut overlaps) = (BTreeMap::new(), 0);
    database.under_load(|| {
        let mut is_whole = true;
        for number in 1..=count {
            let (fault, began) = (draw(&mut dice, &database, is_whole), Instant::now());
            println!("{number} at {} ms: {fault:?}", now_ms());
            *played.entry(fault.kind).or_insert(0) += 1;
            overlaps += u64::from(!is_whole);
            database.play(fault);
            // A quarter of the faults hit a service that is still recovering.
            is_whole = dice.percent(75);
            if is_whole {
                database.wait_until_whole();
                database.assert_nothing_is_lost();
                println!("    whole after {:.1?}", began.elapsed());
            }
        }
    });
    database.assert_recovers();
    database.wait_for_status(database.primary(), "Nothing is wrong");
    let new_copies = database.nodes.iter().flat_map(|it| database.set_aside(it));
    println!(
        "{count} faults, {overlaps} of them during a recovery: {played:?}\n{} rows acknowledged, none lost; {} new copies",
        database.writer.acknowledged().len(),
        new_copies.count()
    );
}

/// A service that is not whole refuses a switchover, and may be unable to serve before a further fault has ended.
fn draw(dice: &mut Dice, database: &Database, is_whole: bool) -> Fault {
    let kind = match *dice.pick(&KINDS).unwrap() {
        Kind::Switchover if !is_whole => Kind::Crash,
        kind => kind,
    };
    let (any_node, aims_at_primary) = (dice.one_of(database.nodes), dice.percent(50));
    let primary = database.address_holder().filter(|_| aims_at_primary);
    Fault {
        kind,
        node: primary.unwrap_or(any_node),
        length: Duration::from_millis(dice.below(2_000)),
        lasts_until_served: dice.percent(75) && is_whole,
    }
}
