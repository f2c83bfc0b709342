//! Writes the record of a busy week, for measuring searches: one event a second, of 30 resources on three nodes.
//!
//! `cargo run --release -p recorder --example week STATE_DIR/recorder`

use protocol::record::{Record, RecordKind};
use recorder::{
    EVENTS, Occurrence, What,
    event::{Operation, Role},
    store::{self, Store},
};
use std::{
    error::Error,
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

const WEEK_S: u64 = 7 * 86_400;
const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(std::env::args_os().nth(1).ok_or("name a directory")?);
    let mut store = Store::open(&directory.join(EVENTS), 40 << 20)?;
    let first_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() - WEEK_S;
    let mut lines = Vec::new();
    for second in 0..WEEK_S {
        let noise = second.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        let at_ms = i64::try_from((first_s + second) * 1_000 + noise % 1_000)?;
        let (node, what) = step(second, at_ms / 1_000, i64::try_from(noise % 500)?);
        let by = node.to_owned();
        let event = Occurrence::from_words(at_ms, by, what);
        lines.clear();
        store::write(
            &mut lines,
            (&format!("{node}/0123abcd"), second + 1),
            at_ms,
            &event.what,
            &event.details,
        );
        store.add(&lines)?;
    }
    Ok(())
}

/// Every four seconds somebody moves a resource. Once a day it is `rare`.
fn step(second: u64, at_s: i64, took_ms: i64) -> (&'static str, What) {
    let transition = second / 4;
    let resource = match transition % 21_600 {
        0 => "rare".to_owned(),
        _ => format!("service-{:02}", transition % 30),
    };
    let round = if resource == "rare" {
        transition / 21_600
    } else {
        transition / 30
    };
    let [from, to] = [round, round + 1].map(|n| NODES[(n % 3) as usize]);
    let operation = |name: &str, role| {
        What::Operation(Operation {
            resource: resource.clone(),
            name: name.to_owned(),
            took_ms,
            transition: Some(transition),
            role,
            last_good_ms: None,
            failure: None,
        })
    };
    let change = [format!("cli-prefer-{resource}: node {to}")];
    let changes = vec![format!("Move {resource} ( {from} -> {to} )")];
    match second % 4 {
        0 => (
            "",
            What::Request(Record::new(
                at_s,
                "root/crm_resource",
                &from.into(),
                RecordKind::Configured,
                &change,
            )),
        ),
        1 => (
            NODES[0],
            What::Decided {
                transition,
                changes,
                more: 0,
            },
        ),
        2 => (from, operation("stop", None)),
        _ => (to, operation("start", Some(Role::Started))),
    }
}
