//! The details of events: they are stored beside the words, which are all that old stored data has.

#![allow(clippy::unwrap_used)] // nothing here but tests

use protocol::{confirmation::Confirmation, fencing::Grade};
use recorder::{
    Details, Question, Reply, What,
    event::{Fenced, Step},
    search::Query,
    store::{self, Store},
};

fn reply_from(lines: &[u8]) -> Reply {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(&dir.path().join(recorder::EVENTS), 1 << 20).unwrap();
    store.add(lines).unwrap();
    recorder::reply(dir.path(), &Question::Events(Query::since(0))).unwrap()
}

fn first(reply: Reply) -> Option<(i64, Details)> {
    let Reply::Events(found) = reply else {
        return None;
    };
    found
        .events
        .into_iter()
        .next()
        .map(|e| (e.at_ms, e.details))
}

/// A fencing that has only taken a disk away, and its line.
fn cut_off() -> (What, Vec<u8>) {
    let what = What::Fenced(Fenced {
        node: "beta".to_owned(),
        action: "reboot".to_owned(),
        origin: "the cluster".to_owned(),
        device: "disk".to_owned(),
        result: Ok(Grade::VerifiedOff),
    });
    let details = Details {
        confirmation: Some(Confirmation::CutOff),
        ..Details::default()
    };
    let mut line = Vec::new();
    store::write(&mut line, ("alpha/1", 1), 1_000, &what, &details);
    (what, line)
}

#[test]
fn the_details_are_stored_beside_the_event_and_sent_with_it() {
    let (what, line) = cut_off();
    let json = line.rsplit(|byte| *byte == b'\t').next().unwrap();
    assert_eq!(serde_json::from_slice::<What>(json).unwrap(), what);
    let sent = serde_json::to_string(&reply_from(&line)).unwrap();
    let (_, details) = first(serde_json::from_str(&sent).unwrap()).unwrap();
    assert_eq!(details.confirmation, Some(Confirmation::CutOff));
}

#[test]
fn details_survive_a_step_of_the_clock() {
    let (_, mut lines) = cut_off();
    let step = What::ClockSet(Step {
        by_ms: 60_000,
        after_ms: 5_000,
        leads: true,
    });
    store::write_event(&mut lines, ("alpha/1", 2), 62_000, &step);
    let (at_ms, details) = first(reply_from(&lines)).unwrap();
    assert_eq!(
        (at_ms, details.confirmation),
        (61_000, Some(Confirmation::CutOff))
    );
}

#[test]
fn words_are_read_only_if_there_are_no_details_that_can_be() {
    let decided = |details: &str| {
        format!(
            r#"{{"decided":{{"transition":1,"changes":["Start words ( beta )"],"more":0{details}}}}}"#
        )
    };
    let subject = |reply| first(reply).unwrap().1.plan.remove(0).subject;
    let stored = |details| {
        subject(reply_from(
            format!("r1\talpha/1\t1\t{}\n", decided(details)).as_bytes(),
        ))
    };
    assert_eq!(stored(""), "words");
    assert_eq!(
        stored(r#","details":{"plan":[{"action":"start","subject":"data"}],"later":1}"#),
        "data"
    );
    assert_eq!(
        stored(r#","details":{"plan":[{"action":"later","subject":"data"}]}"#),
        "words"
    );
    let without_details = format!(
        r#"{{"Events":{{"events":[{{"at_ms":1,"by":"alpha","what":{}}}],"begins_ms":1,"damaged":[]}}}}"#,
        decided("")
    );
    assert_eq!(
        subject(serde_json::from_str(&without_details).unwrap()),
        "words"
    );
}
