//! The record on disk: its limit, damage, copies between nodes, and past states.

#![allow(clippy::unwrap_used)] // nothing here but tests

use cib::Element;
use protocol::{
    record::{Record, RecordKind},
    view::NodeView,
};
use recorder::{
    ReadError, What,
    event::Step,
    search::{self, Query},
    states::{self, Writer},
    store::{Store, write_event},
};
use std::{fs, io::Write as _, ops::RangeInclusive, path::Path};

const LIMIT: u64 = 128 * 1024;

/// Each event has its number as its time.
fn write(store: &mut Store, tape: &str, numbers: RangeInclusive<u64>) {
    for number in numbers {
        let (mut lines, count) = (Vec::new(), number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        write_event(
            &mut lines,
            (tape, number),
            number.cast_signed(),
            &What::Dropped { count },
        );
        store.add(&lines).unwrap();
    }
}

fn times(directory: &Path) -> Vec<i64> {
    let found = search::find(directory, &Query::since(0)).unwrap();
    found.events.iter().map(|event| event.at_ms).collect()
}

fn copy(from: &Store, to: &mut Store) {
    for _ in 0..1_000 {
        to.add(&from.missing(to.holdings(), |_| true, 3_000))
            .unwrap();
    }
    assert_eq!(from.missing(to.holdings(), |_| true, 1), b"");
}

#[test]
fn the_oldest_events_make_room() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), LIMIT).unwrap();
    for thousand in 0..20 {
        write(
            &mut store,
            "alpha/1",
            thousand * 1_000 + 1..=(thousand + 1) * 1_000,
        );
        let files = fs::read_dir(dir.path()).unwrap();
        assert!(
            files
                .map(|file| file.unwrap().metadata().unwrap().len())
                .sum::<u64>()
                <= LIMIT
        );
    }
    let kept = times(dir.path());
    assert!(kept.len() > 1_000 && kept[0] > 1, "{}", kept.len());
    assert_eq!(kept, (kept[0]..=20_000).collect::<Vec<_>>());
}

#[test]
fn the_tape_of_a_dead_node_reaches_everybody_once() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let [mut alpha, mut beta, mut gamma] = dirs
        .each_ref()
        .map(|d| Store::open(d.path(), LIMIT).unwrap());
    write(&mut alpha, "alpha/1", 1..=300);
    copy(&alpha, &mut gamma);
    write(&mut alpha, "alpha/1", 301..=700);
    copy(&alpha, &mut beta);
    write(&mut gamma, "gamma/1", 701..=900);
    copy(&beta, &mut gamma);
    copy(&gamma, &mut beta);
    gamma
        .add(&beta.missing(&Default::default(), |_| true, usize::MAX))
        .unwrap();
    for dir in &dirs[1..] {
        assert_eq!(times(dir.path()), (1..=900).collect::<Vec<_>>());
    }
    assert_eq!(
        Store::open(dirs[2].path(), LIMIT).unwrap().holdings(),
        beta.holdings()
    );
}

#[test]
fn damage_costs_only_what_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    write(
        &mut Store::open(dir.path(), LIMIT).unwrap(),
        "alpha/1",
        1..=700,
    );
    let mut open = fs::OpenOptions::new()
        .append(true)
        .open(dir.path().join("open"))
        .unwrap();
    open.write_all(b"n701\talpha/1\t701\t{\"drop\0\0\0\n")
        .unwrap();
    let first = dir.path().join("00000000.lz4");
    fs::write(&first, &fs::read(&first).unwrap()[..500]).unwrap();
    write(
        &mut Store::open(dir.path(), LIMIT).unwrap(),
        "alpha/1",
        701..=702,
    );
    assert_eq!(
        search::find(dir.path(), &Query::since(0)).unwrap().damaged,
        [first]
    );
    let kept = times(dir.path());
    assert!((2..400).contains(&kept[0]));
    assert_eq!(kept, (kept[0]..=702).collect::<Vec<_>>());
}

/// A change that does not name the resource explains the decision after it, whichever files the two are in.
#[test]
fn a_search_for_a_resource_finds_the_causes_of_its_decisions() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), LIMIT).unwrap();
    let change = Record::new(
        0,
        "root/crm_standby",
        &"a".into(),
        RecordKind::Configured,
        &[],
    );
    let (change, mut wanted) = (What::Request(change), Vec::new());
    let decision = |resource: &str| What::Decided {
        transition: 1,
        changes: vec![format!("Stop {resource}")],
        more: 0,
    };
    // Half of the changes arrive late, after all decisions.
    let (mut on_time, mut late) = (Vec::new(), Vec::new());
    for round in 1..=400_i64 {
        let at_ms = round * 60_000;
        let resource = if round % 3 == 0 { "db" } else { "web" };
        let tape = if round % 2 == 0 {
            &mut late
        } else {
            &mut on_time
        };
        tape.push((at_ms, change.clone()));
        on_time.push((at_ms + 5, decision(resource)));
        if resource == "web" {
            wanted.extend([at_ms, at_ms + 5]);
        }
    }
    for (number, (at_ms, what)) in (1..).zip(on_time.iter().chain(&late)) {
        let mut lines = Vec::new();
        write_event(&mut lines, ("a/1", number), *at_ms, what);
        store.add(&lines).unwrap();
    }
    assert!(fs::read_dir(dir.path()).unwrap().count() > 4);
    let query = Query {
        resources: vec!["web".to_owned()],
        ..Query::since(0)
    };
    let found = search::find(dir.path(), &query).unwrap().events;
    assert_eq!(found.iter().map(|e| e.at_ms).collect::<Vec<_>>(), wanted);
    let of_nodes = search::find(dir.path(), &Query::of_nodes(0)).unwrap();
    assert_eq!(of_nodes.events, []);
}

fn document(number: i64) -> Element {
    let node = |id: i64| Element::new("node").with_attr("id", id.to_string());
    let nodes = (0..200).filter(|id| (id + number) % 50 != 0).map(node);
    let root = ["admin_epoch", "epoch", "num_updates"].iter();
    let root = root.fold(Element::new("cib"), |root, name| {
        root.with_attr(name, number.to_string())
    });
    root.with_child(nodes.fold(Element::new("nodes"), Element::with_child))
}

fn record(store: &mut Store, node: &str, quorate: bool, times: impl Iterator<Item = i64>) {
    let (mut writer, tape) = (Writer::default(), format!("{node}/1"));
    let view = NodeView {
        node: node.to_owned(),
        coordinator: Some(node.into()),
        quorate,
        ..NodeView::default()
    };
    for (number, at_ms) in (1..).zip(times) {
        store
            .add(&writer.line((&tape, number), at_ms, document(at_ms), view.clone()))
            .unwrap();
    }
}

#[test]
fn any_moment_comes_back_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    record(
        &mut Store::open(dir.path(), 8 * LIMIT).unwrap(),
        "alpha",
        true,
        10..200,
    );
    for at_ms in (10..200).step_by(13) {
        assert_eq!(
            states::at(dir.path(), at_ms).unwrap().xml,
            document(at_ms).to_xml_compact()
        );
    }
    assert!(matches!(
        states::at(dir.path(), 9),
        Err(ReadError::TooEarly {
            oldest_ms: Some(10)
        })
    ));
}

#[test]
fn the_coordinator_is_believed_while_it_lives() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), LIMIT).unwrap();
    record(&mut store, "alpha", true, [10, 30].into_iter());
    record(&mut store, "beta", false, [20, 40].into_iter());
    let seen_by = [25, 35, 45].map(|at_ms| states::at(dir.path(), at_ms).unwrap().view.node);
    assert_eq!(seen_by, ["alpha", "alpha", "beta"]);
}

const HOUR_MS: i64 = 3_600_000;

/// A time of day that is true.
const NOON_MS: i64 = 500_000 * HOUR_MS;

fn clock_set(by_ms: i64, leads: bool) -> What {
    let after_ms = 1_000;
    What::ClockSet(Step {
        by_ms,
        after_ms,
        leads,
    })
}

/// The nodes boot at noon with a wrong clock, and have it set a second later. Each event bears its true time as its count.
#[test]
fn events_are_in_their_true_order_and_distance_after_the_clocks_were_set() {
    for wrong_ms in [2 * HOUR_MS, 15_000, -2 * HOUR_MS, -NOON_MS / 2] {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Store::open(dir.path(), LIMIT).unwrap();
        let mut add = |tape: &str, ms: i64, wrong_ms: i64, what: Option<What>| {
            let what = what.unwrap_or(What::Dropped {
                count: (NOON_MS + ms).cast_unsigned(),
            });
            let (mut lines, number) = (Vec::new(), store.holdings().last(tape) + 1);
            write_event(&mut lines, (tape, number), NOON_MS + ms + wrong_ms, &what);
            store.add(&lines).unwrap();
        };
        if wrong_ms > -HOUR_MS {
            add("alpha/yesterday", -24 * HOUR_MS, 0, None);
        }
        for (ms, tape) in (0..900).zip(["alpha/1", "beta/1", "dead/1", "/log"].iter().cycle()) {
            add(tape, ms, wrong_ms, None);
        }
        add("alpha/1", 1_000, 0, Some(clock_set(-wrong_ms, true)));
        add("beta/1", 1_001, wrong_ms, None);
        add("beta/1", 1_002, 0, Some(clock_set(-wrong_ms, false)));
        for (ms, tape) in (1_100..1_900).zip(["alpha/1", "beta/1", "/log"].iter().cycle()) {
            add(tape, ms, 0, None);
        }
        for (since_ms, count) in [
            (i64::MIN, 1_701 + usize::from(wrong_ms > -HOUR_MS)),
            (NOON_MS + 800, 901),
            (NOON_MS + 1_800, 100),
        ] {
            let found = search::find(dir.path(), &Query::since(since_ms)).unwrap();
            let times = found.events.iter().filter_map(|event| match event.what {
                What::Dropped { count } => Some((event.at_ms, count.cast_signed())),
                _ => None,
            });
            let (shown, true_ms): (Vec<i64>, Vec<i64>) = times.unzip();
            assert!(
                shown == true_ms && shown.len() == count,
                "{wrong_ms} ms, since {since_ms}: {} events",
                shown.len()
            );
        }
    }
}

#[test]
fn a_moment_before_the_clock_was_set_back_is_found_by_the_new_clock() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), LIMIT).unwrap();
    record(
        &mut store,
        "alpha",
        true,
        [HOUR_MS + 10, HOUR_MS + 20].into_iter(),
    );
    let mut lines = Vec::new();
    write_event(&mut lines, ("alpha/1", 3), 30, &clock_set(-HOUR_MS, true));
    lines.extend(Writer::default().line(("alpha/1", 4), 40, document(40), NodeView::default()));
    store.add(&lines).unwrap();
    for (at_ms, number) in [(15, HOUR_MS + 10), (35, HOUR_MS + 20), (2 * HOUR_MS, 40)] {
        assert_eq!(
            states::at(dir.path(), at_ms).unwrap().xml,
            document(number).to_xml_compact()
        );
    }
}

#[test]
fn deeds_are_found_without_the_changes_around_them() {
    let dir = tempfile::tempdir().unwrap();
    let deed = recorder::Deed::Proved(vec!["web".to_owned()]);
    let request =
        |kind| What::Request(Record::new(0, "root", &"alpha".into(), kind, &deed.lines()));
    let (change, done) = (request(RecordKind::Configured), request(RecordKind::Done));
    let details = recorder::Details {
        deed: Some(deed),
        ..Default::default()
    };
    let mut lines = Vec::new();
    write_event(&mut lines, ("alpha/1", 1), 1, &change);
    // Old stored data has no details.
    write_event(&mut lines, ("alpha/1", 2), 2, &done);
    recorder::store::write(&mut lines, ("alpha/1", 3), 3, &done, &details);
    Store::open(dir.path(), LIMIT).unwrap().add(&lines).unwrap();
    let found = search::find(dir.path(), &Query::of_deeds()).unwrap().events;
    assert_eq!(Vec::from_iter(found.iter().map(|e| e.at_ms)), [2, 3]);
    assert!(found.iter().all(|e| e.details.deed == details.deed));
}

#[test]
fn a_flipped_bit_is_neither_shown_nor_passed_on() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Store::open(dir.path(), 1_024).unwrap();
    let offered = || {
        let lines = open().missing(&Default::default(), |_| true, usize::MAX);
        String::from_utf8_lossy(&lines).into_owned()
    };
    let found = || search::find(dir.path(), &Query::since(0)).unwrap();
    write(&mut open(), "alpha/1", 1..=5);
    let (true_lines, true_events) = (offered(), found().events);
    assert_eq!(true_events.len(), 5);
    let files = ["open", "00000000.lz4"].map(|name| dir.path().join(name));
    let whole = files.each_ref().map(|file| fs::read(file).unwrap());
    for (file, bytes) in files.iter().zip(&whole) {
        // This reaches every byte, and every place within a byte.
        for bit in (0..8 * bytes.len()).step_by(7) {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            fs::write(file, damaged).unwrap();
            let shown = found();
            assert!(
                shown.events.iter().all(|e| true_events.contains(e)),
                "bit {bit}"
            );
            assert!(
                shown.events == true_events || !shown.damaged.is_empty(),
                "bit {bit}"
            );
            assert!(
                offered().lines().all(|l| true_lines.contains(l)),
                "bit {bit}"
            );
            assert!(open().holdings().last("alpha/1") <= 5, "bit {bit}");
            assert_eq!(
                found().damaged.len(),
                shown.damaged.len(),
                "a restart hides nothing"
            );
            let _ = fs::remove_file(dir.path().join("open.damaged"));
            files
                .iter()
                .zip(&whole)
                .for_each(|(f, b)| fs::write(f, b).unwrap());
        }
    }
}
