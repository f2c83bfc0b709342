//! Transcripts: events in, outages out. An event is `TIME NODE WHAT…`, an outage `RESOURCE EARLIEST..LATEST END REASON CAUSE`.

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

use protocol::{
    fencing::Grade,
    record::{Record, RecordKind},
};
use recorder::{
    Occurrence, What, causes,
    event::{Failure, Fenced, Operation, Role},
    ledger,
};

/// Operations take 10 ms, a node is lost after 1500 ms, and a monitor succeeded 1000 ms before it fails.
fn event(line: &str) -> Occurrence {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (at_ms, node) = (
        words[0].parse().unwrap(),
        words.get(3).unwrap_or(&"").to_string(),
    );
    let what = match words[2] {
        "misses" => What::Lost {
            node,
            silent_ms: 1_500,
        },
        "lacks" => What::Missing { node },
        "left" => What::Left { node },
        "restarts" => What::Restarted,
        "lists" => What::Running(vec![(node, None)]),
        "hears" => What::Back { node },
        "quorum" => What::Quorum { has: node == "yes" },
        "boots" => What::Booted {
            last_sign_ms: node.parse().ok(),
        },
        "changes" => What::Request(Record::new(
            0,
            "root/crm",
            &"a".into(),
            RecordKind::Configured,
            &[],
        )),
        "leaves" => What::Request(Record::new(
            0,
            "root/systole",
            &words[1].into(),
            RecordKind::Done,
            &[recorder::STOP_REQUEST.to_owned()],
        )),
        "leads" => What::Coordinates,
        "clears" => What::Decided {
            transition: 1,
            changes: vec![format!("Move web ({node} -> b)")],
            more: 0,
        },
        "decides" => What::Decided {
            transition: 1,
            changes: Vec::new(),
            more: 0,
        },
        word @ ("fenced" | "sees-reborn") => What::Fenced(Fenced {
            node,
            action: "reboot".to_owned(),
            origin: String::new(),
            device: String::new(),
            result: Ok(if word == "fenced" {
                Grade::VerifiedOff
            } else {
                Grade::NewLife
            }),
        }),
        name => What::Operation(operation(name, node, at_ms, words.get(4) == Some(&"fails"))),
    };
    Occurrence::from_words(at_ms, words[1].to_owned(), what)
}

fn operation(name: &str, resource: String, at_ms: i64, fails: bool) -> Operation {
    let failure = Failure {
        rc: Some(1),
        reason: String::new(),
        output: Vec::new(),
    };
    Operation {
        resource,
        name: name.to_owned(),
        took_ms: 10,
        transition: (name != "monitor").then_some(1),
        role: match name {
            "promote" => Some(Role::Promoted),
            _ => (!fails && name != "stop").then_some(Role::Started),
        },
        last_good_ms: (name == "monitor").then_some(at_ms - 1_000),
        failure: fails.then(|| Box::new(failure)),
    }
}

fn outages(transcript: &str, lost: &[&str]) -> Vec<String> {
    let events: Vec<Occurrence> = transcript.split(';').map(event).collect();
    let ledger = ledger::of(&events, &causes::of(&events), lost);
    let all = ledger
        .iter()
        .flat_map(|(of, account)| account.outages.iter().map(move |o| (of, o)));
    let lines = all.map(|((resource, role), o)| {
        let promoted = if *role == Role::Promoted { "*" } else { "" };
        let end = o
            .end
            .map_or_else(|| "open".to_owned(), |(ms, _)| ms.to_string());
        let cause_ms = events[o.cause].at_ms;
        format!(
            "{resource}{promoted} {}..{} {end} {:?} {cause_ms}",
            o.earliest_ms, o.latest_ms, o.reason
        )
    });
    lines.collect()
}

#[test]
fn a_node_that_is_cut_off_does_not_take_the_others_down() {
    let night = "1 a start web; 2 b start db; 5000 a misses b; 5001 b misses a; 5002 a decides; 5100 b quorum no; \
                 5500 a fenced b; 5600 a start db; 9000 b boots";
    assert_eq!(outages(night, &[]), ["db 3500..5500 5600 LostNode 5000"]);
}

#[test]
fn a_lost_node_counts_before_it_is_fenced_and_if_it_never_is() {
    let lost = "1 b start db; 5000 a misses b";
    assert_eq!(outages(lost, &["b"]), ["db 3500..5000 open LostNode 5000"]);
    assert_eq!(
        outages(&format!("{lost}; 8000 a hears b"), &[]),
        ["db 3500..8000 8000 LostNode 5000"]
    );
    let own_fault = format!("{lost}; 5100 a quorum no; 8000 a hears b");
    assert_eq!(outages(&own_fault, &[]), [""; 0]);
}

#[test]
fn a_clone_is_down_only_when_all_are_but_its_promoted_instance_has_an_account() {
    let night = "1 a start db; 2 b start db; 3 a promote db; 5000 a monitor db fails; 5010 a decides; 5050 a stop db; \
                 5100 b promote db; 5200 a start db";
    assert_eq!(outages(night, &[]), ["db* 4000..5000 5100 Failure 5000"]);
}

#[test]
fn a_change_is_planned_only_if_it_works() {
    let change = "1 a start web; 20000 a changes; 20005 a decides; 20050 a stop web";
    assert_eq!(
        outages(&format!("{change}; 20100 b start web"), &[]),
        ["web 20040..20050 20100 Change 20000"]
    );
    let wrong = format!("{change}; 20100 a start web fails");
    assert_eq!(
        outages(&wrong, &[]),
        ["web 20040..20050 open FailedChange 20000"]
    );
}

#[test]
fn when_all_lose_their_power_the_last_sign_counts() {
    let night = "1 a start web; 900000 a boots 60000; 900500 a decides; 901000 a start web";
    assert_eq!(
        outages(night, &[]),
        ["web 60000..900000 901000 LostNode 900000"]
    );
}

#[test]
fn a_power_cut_counts_for_a_node_that_is_fenced_before_it_has_booted() {
    let night =
        "1 b start db; 900000 a boots; 902000 a lacks b; 903000 a fenced b; 904000 a start db";
    assert_eq!(outages(night, &[]), ["db 1..903000 904000 LostNode 902000"]);
    let later = format!("{night}; 990000 b boots 60000");
    assert_eq!(
        outages(&later, &[]),
        ["db 60000..903000 904000 LostNode 902000"]
    );
}

#[test]
fn a_stop_that_was_not_recorded_does_not_hide_later_outages() {
    let night = "1 a start web; 500 b start web; 900 a lists web; 5000 b monitor web fails";
    assert_eq!(outages(night, &[])[1], "web 4000..5000 open Failure 5000");
}

#[test]
fn what_never_started_is_down() {
    assert_eq!(
        outages("100 a start web fails", &[]),
        ["web 100..100 open Failure 100"]
    );
}

#[test]
fn what_a_node_left_running_ends_with_it() {
    let night = "1 b start db; 5000 a left b; 900000 b boots; 901000 b start db";
    assert_eq!(
        outages(night, &[]),
        ["db 5000..900000 901000 Shutdown 5000"]
    );
}

#[test]
fn a_new_daemon_has_not_lost_its_quorum() {
    let night = "1 a start web; 100 a quorum no; 200 a restarts; 20000 a changes; 20005 a decides; 20050 a stop web";
    assert_eq!(outages(night, &[]), ["web 20040..20050 open Change 20000"]);
}

#[test]
fn a_mistake_soon_after_a_failover_is_not_blamed_on_the_lost_node() {
    let night = "1 a start web; 5000 a misses b; 5002 a decides; 5020 a fenced b; 5600 a changes; 5605 a decides; \
                 5650 a stop web; 5700 a start web fails";
    assert_eq!(
        outages(night, &[]),
        ["web 5640..5650 open FailedChange 5600"]
    );
}

#[test]
fn a_change_that_went_wrong_did_so_for_all_that_it_stopped() {
    let night = "1 a start address; 20000 a changes; 20005 a decides; 20050 a start web fails; 20100 a stop address";
    assert_eq!(
        outages(night, &[])[0],
        "address 20090..20100 open FailedChange 20000"
    );
}

#[test]
fn a_power_cut_is_no_uptime_although_a_clock_is_ahead_after_it() {
    let night = "1 b start db; 3600000 a boots 60000; 3601000 a sees-reborn b; 3601500 a start db; 3602000 b boots 60000";
    let all = outages(night, &[]);
    assert!(all[0].starts_with("db 60000..3601000 3601500 "), "{all:?}");
}

#[test]
fn the_stop_of_a_coordinator_is_planned_for_every_member_of_a_group() {
    let stops = "20050 a stop web; 20100 a stop address; 20200 b start address; 20300 b start web";
    for (why, before, after) in [
        (
            "the request is recorded late",
            "20000 b leads; 20005 b clears a",
            "20700 a leaves",
        ),
        (
            "it is never recorded",
            "20000 b leads; 20005 b clears a",
            "20400 b left a",
        ),
        (
            "it hands over after deciding",
            "19990 a leaves; 20005 a clears a; 20045 b leads",
            "20400 b left a",
        ),
    ] {
        let all = outages(
            &format!("1 a start address; 2 a start web; {before}; {stops}; {after}"),
            &[],
        );
        assert!(
            all.len() == 2 && all.iter().all(|o| o.contains("Shutdown")),
            "{why}: {all:?}"
        );
    }
    let later = outages(
        &format!("1 a start address; 2 a start web; 20005 b clears a; {stops}; 60000 b left a"),
        &[],
    );
    assert!(later.iter().all(|o| o.contains("Rebalancing")), "{later:?}");
}
