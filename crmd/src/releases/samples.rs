//! Samples of every type that is stored or sent, as a release has written them: `COMMIT/samples/KIND.jsonl`.

use super::{
    folder, releases,
    sampler::{self, Variant},
};
use crate::{
    journal,
    raft_forms::{AppendReply, HasForm},
    raft_types::{LogEntry, SnapshotMeta, TypeConfig, Vote},
};
use crmd_core::{message::Message, state::Snapshot};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use protocol::view::NodeView;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::fs;
use transport::{config::Config, members::List};

/// Variants that the last release cannot decode. Each may be proposed or sent only once the cluster's feature level
/// allows it (`protocol::level`), or in a new field, which that release skips.
const BEHIND_A_LEVEL: &[Variant] = &[("Entry", "LocksEncrypted")];

/// A type that is stored or sent.
struct Kind {
    name: &'static str,
    /// Decodes a sample and encodes it again.
    reread: fn(&str) -> serde_json::Result<Value>,
    /// Makes samples with today's code, each with the variants that it is there for.
    make: fn() -> Vec<(Value, Vec<Variant>)>,
}

fn kinds() -> Vec<Kind> {
    vec![
        raft_kind::<LogEntry>("log"),
        kind::<Message>("messages"),
        kind::<Snapshot>("snapshot"),
        raft_kind::<(Vote, SnapshotMeta)>("snapshot-head"),
        kind::<journal::Line>("journal"),
        kind::<recorder::Occurrence>("record-events"),
        kind::<NodeView>("record-views"),
        kind::<List>("members"),
        kind::<Config>("systole-toml"),
        raft_kind::<AppendEntriesRequest<TypeConfig>>("raft-append"),
        raft_kind::<AppendReply>("raft-append-reply"),
        raft_kind::<VoteRequest<TypeConfig>>("raft-vote"),
        raft_kind::<VoteResponse<TypeConfig>>("raft-vote-reply"),
        raft_kind::<SnapshotResponse<TypeConfig>>("raft-snapshot-reply"),
        raft_kind::<TransferLeaderRequest<TypeConfig>>("raft-transfer"),
    ]
}

fn kind<T: Serialize + DeserializeOwned>(name: &'static str) -> Kind {
    Kind {
        name,
        reread: |text| serde_json::to_value(serde_json::from_str::<T>(text)?),
        make: || {
            let values = sampler::values::<T>().into_iter();
            values.map(|(value, new)| (json!(value), new)).collect()
        },
    }
}

/// The same for one of openraft's types: a sample also has to survive the way there and back.
fn raft_kind<T: HasForm>(name: &'static str) -> Kind {
    Kind {
        reread: |text| serde_json::to_value(T::from_form(serde_json::from_str(text)?).to_form()),
        ..kind::<T::Form>(name)
    }
}

impl Kind {
    fn samples(&self, release: &str) -> String {
        let path = folder(release).join(format!("samples/{}.jsonl", self.name));
        fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
    }

    /// Returns what is lost of a sample when today's code reads and writes it.
    fn loses(&self, sample: &str) -> Vec<String> {
        match (self.reread)(sample) {
            Ok(now) => lost(
                self.name,
                &serde_json::from_str(&as_written(sample)).unwrap(),
                &now,
            ),
            Err(error) => vec![format!("{}: {error} in {sample}", self.name)],
        }
    }
}

/// Release 0.7.0 could read a second name of three variants, and always wrote the first. Its samples have both.
fn as_written(sample: &str) -> String {
    let names = [
        ("MemberJoined", "MemberAdded"),
        ("MemberReaddressed", "MemberMoved"),
        ("Heartbeat", "Beat"),
    ];
    names
        .iter()
        .fold(sample.to_owned(), |text, (second, first)| {
            text.replace(&format!("\"{second}\":"), &format!("\"{first}\":"))
        })
}

/// Returns the places where `now` lacks or changes a part of `then`. It may have more fields.
pub(super) fn lost(place: &str, then: &Value, now: &Value) -> Vec<String> {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            let fields = then.iter().flat_map(|(name, then)| match now.get(name) {
                Some(now) => lost(&format!("{place}.{name}"), then, now),
                None => vec![format!("{place}.{name} is gone")],
            });
            fields.collect()
        }
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            let items = then.iter().zip(now);
            items.flat_map(|(a, b)| lost(place, a, b)).collect()
        }
        _ if then == now => Vec::new(),
        _ => vec![format!("{place} was {then} and is {now}")],
    }
}

#[test]
fn nothing_that_a_release_stores_or_sends_is_renamed_or_removed() {
    let mut losses = Vec::new();
    // The first release has no samples: the one after it reads all that it wrote.
    for release in releases().skip(1) {
        for kind in kinds() {
            let samples = kind.samples(release);
            assert!(!samples.is_empty(), "{release} has no {}", kind.name);
            let lost = samples.lines().flat_map(|sample| kind.loses(sample));
            losses.extend(lost.map(|loss| format!("{release}: {loss}")));
        }
    }
    assert!(losses.is_empty(), "{}", losses.join("\n"));
}

#[test]
fn a_renamed_field_is_noticed_even_if_it_has_a_default() {
    let messages = kind::<Message>("messages");
    let samples = messages.samples("b14dbab9");
    let beat = samples.lines().next().unwrap();
    let field = messages.loses(&beat.replace("storage_failing", "disk_failing"));
    assert_eq!(field, ["messages.Beat.disk_failing is gone"]);
    let variant = messages.loses(&beat.replace("Beat", "Pulse"));
    assert!(
        variant[0].contains("unknown variant `Pulse`"),
        "{variant:?}"
    );
}

#[test]
fn every_new_kind_of_entry_or_message_is_behind_a_feature_level() {
    let released = folder(releases().last().unwrap()).join("samples/variants.txt");
    let released = fs::read_to_string(released).unwrap();
    let mut new = exchanged_variants();
    let is_known = |line: &&str| {
        new.iter()
            .any(|(of, name)| *line == format!("{of}::{name}"))
    };
    let missed = Vec::from_iter(released.lines().filter(|line| !is_known(line)));
    assert_eq!(missed, [""; 0], "the samples lack released variants");
    new.retain(|(of, name)| !released.lines().any(|l| l == format!("{of}::{name}")));
    assert_eq!(
        new, BEHIND_A_LEVEL,
        "members that run the last release cannot decode these: use them only if the feature level allows it, and list them"
    );
}

/// The variants that members must be able to decode from each other.
fn exchanged_variants() -> Vec<Variant> {
    let exchanged = [
        raft_kind::<LogEntry>(""),
        kind::<Message>(""),
        kind::<Snapshot>(""),
    ];
    let samples = exchanged.iter().flat_map(|kind| (kind.make)());
    let mut variants: Vec<Variant> = samples.flat_map(|(_, variants)| variants).collect();
    variants.sort_unstable();
    variants.dedup();
    variants
}

#[test]
#[ignore = "not a test: writes the samples of the release that SYSTOLE_RELEASE names"]
fn write_samples() {
    let release = std::env::var("SYSTOLE_RELEASE").unwrap();
    let samples = folder(&release).join("samples");
    fs::create_dir_all(folder(&release)).unwrap();
    fs::create_dir(&samples).expect("the samples of a release are written once");
    for kind in kinds() {
        let values = (kind.make)().into_iter();
        // An append only wraps entries, and those are in `log`.
        let most = if kind.name == "raft-append" {
            1
        } else {
            usize::MAX
        };
        let lines: String = values.take(most).map(|(v, _)| format!("{v}\n")).collect();
        fs::write(samples.join(format!("{}.jsonl", kind.name)), lines).unwrap();
    }
    let variants = exchanged_variants().into_iter();
    let lines: String = variants
        .map(|(of, name)| format!("{of}::{name}\n"))
        .collect();
    fs::write(samples.join("variants.txt"), lines).unwrap();
}
