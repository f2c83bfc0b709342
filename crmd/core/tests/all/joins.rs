//! Joining: which token makes which node a member, and which key identifies the node afterwards.

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

use crmd_core::{
    Identity, Node,
    command::Command,
    entry::Entry,
    input::{Input, ProposeError},
    state::Replicated,
};
use protocol::{
    ids::{Life, Now},
    member::{Keys, Member, Ports},
    record::RecordKind,
    request::{CibChange, RefusalKind, Request, Response},
    settings::Settings,
};

const NOW: Now = Now {
    mono_ms: 1_000,
    wall_s: 1_800_000_000,
};

/// A cluster of one node whose log commits everything at once.
struct Founder {
    node: Node,
    index: u64,
    clients: u64,
    now: Now,
    /// The log takes nothing, as when the leader has not heard from a quorum for a moment.
    lacks_lease: bool,
}

impl Founder {
    fn new() -> Self {
        let identity = Identity {
            node: "a".into(),
            life: Life {
                number: 1,
                id: "a".to_owned(),
            },
            incarnation: 1,
            version: "test".to_owned(),
            member: Member {
                node: "a".into(),
                raft_id: 1,
                addresses: vec!["192.0.2.1".to_owned()],
                ports: Ports::default(),
            },
            machine: None,
        };
        let mut founder = Self {
            node: Node::create(identity, Settings::default(), NOW),
            index: 0,
            clients: 0,
            now: NOW,
            lacks_lease: false,
        };
        let (term, leader) = (1, Some("a".into()));
        let (voters, learners) = (vec![[1].into()], [].into());
        founder.give(Input::RaftMembers { voters, learners });
        founder.give(Input::Leader { term, leader });
        founder.give(Input::LeaderReady { term });
        founder
    }

    /// Feeds an input and returns the reply, if any.
    fn give(&mut self, input: Input) -> Option<Response> {
        let mut answer = None;
        self.node.take(self.now, input);
        while let Some(command) = self.node.next_command() {
            match command {
                Command::Propose { proposal, .. } if self.lacks_lease => {
                    let result = Err(ProposeError::NotLeader(None));
                    self.node
                        .take(self.now, Input::Proposed { proposal, result });
                }
                Command::Propose { proposal, entry } => {
                    self.commit(entry);
                    let result = Ok(self.index);
                    self.node
                        .take(self.now, Input::Proposed { proposal, result });
                }
                Command::Reply { response, .. } => answer = Some(response),
                _ => {}
            }
        }
        answer
    }

    fn commit(&mut self, entry: Entry) {
        self.index += 1;
        let index = self.index;
        self.node.take(self.now, Input::Applied { index, entry });
    }

    fn ask(&mut self, request: Request) -> Response {
        self.clients += 1;
        let client = self.clients;
        self.give(Input::Client { client, request }).unwrap()
    }

    fn token(&mut self, digest: &str) {
        let digest = digest.to_owned();
        let made = self.ask(Request::MakeToken {
            digest,
            valid_s: 60,
        });
        assert_eq!(made, Response::Done);
    }

    fn join(&mut self, node: &str, digest: &str, key: &str) -> Result<u64, RefusalKind> {
        match self.ask(joining(node, digest, key)) {
            Response::Joined { member, .. } => Ok(member.raft_id),
            Response::Refused(refusal) => Err(refusal.kind),
            other => panic!("{other:?}"),
        }
    }

    fn remove(&mut self, node: &str) {
        let removed = self.ask(Request::RemoveMember { node: node.into() });
        assert_eq!(removed, Response::Done);
    }

    fn key(&self, node: &str) -> Option<&str> {
        self.node.replicated().keys.get(node).map(String::as_str)
    }
}

fn joining(node: &str, digest: &str, key: &str) -> Request {
    Request::Join {
        digest: digest.to_owned(),
        key: key.to_owned(),
        node: node.into(),
        addresses: vec!["192.0.2.2".to_owned()],
        ports: Ports::default(),
        witness: false,
    }
}

#[test]
fn a_join_that_the_log_has_not_taken_is_tried_again() {
    let mut a = Founder::new();
    a.token("t1");
    a.lacks_lease = true;
    let (client, request) = (100, joining("b", "t1", "key"));
    assert_eq!(a.give(Input::Client { client, request }), None);
    a.lacks_lease = false;
    let answer = (0..100).find_map(|_| {
        a.now.mono_ms += 100;
        a.give(Input::Tick)
    });
    assert!(
        matches!(answer, Some(Response::Joined { .. })),
        "{answer:?}"
    );
    assert_eq!(a.key("b"), Some("key"));
}

#[test]
fn a_used_token_answers_the_same_key_again_and_no_other() {
    let mut a = Founder::new();
    a.token("t1");
    assert_eq!(a.join("b", "t1", "key"), Ok(2));
    assert_eq!(a.join("b", "t1", "key"), Ok(2), "the answer was lost");
    assert_eq!(a.join("b", "t1", "stolen"), Err(RefusalKind::Token));
    assert_eq!(a.join("c", "t1", "key"), Err(RefusalKind::Token));
    assert_eq!(a.key("b"), Some("key"));
}

#[test]
fn a_name_in_capitals_is_the_same_name() {
    let mut a = Founder::new();
    a.token("t1");
    assert_eq!(a.join("A", "t1", "key"), Err(RefusalKind::Exists));
    assert_eq!(a.join("b", "t1", "key"), Ok(2));
}

#[test]
fn a_removed_node_does_not_come_back_by_its_old_token() {
    let mut a = Founder::new();
    a.token("t1");
    assert_eq!(a.join("b", "t1", "old"), Ok(2));
    a.remove("b");
    assert_eq!(a.key("b"), None);
    assert_eq!(a.join("b", "t1", "old"), Err(RefusalKind::Token));
    a.token("t2");
    assert_eq!(a.join("b", "t2", "new"), Ok(3));
    assert_eq!(a.key("b"), Some("new"));
    assert_eq!(a.join("b", "t1", "old"), Err(RefusalKind::Token));
}

/// The coordinator was lost between the two log entries of a join.
#[test]
fn a_join_that_was_half_done_gives_an_identity_of_its_own() {
    let mut a = Founder::new();
    a.token("t1");
    assert_eq!(a.join("b", "t1", "old"), Ok(2));
    a.token("t2");
    a.commit(Entry::TokenUsed {
        witness: false,
        digest: "t2".to_owned(),
        node: "b".into(),
        key: "new".to_owned(),
        raft_id: 3,
    });
    assert_eq!(a.join("b", "t2", "new"), Ok(3), "not the old member's");
}

#[test]
fn a_member_of_before_keys_were_kept_tells_its_own_once() {
    let mut a = Founder::new();
    let tell = |key: &str, node: &str| Request::Join {
        digest: String::new(),
        key: key.to_owned(),
        node: node.into(),
        addresses: Vec::new(),
        ports: Ports::default(),
        witness: false,
    };
    assert_eq!(a.key("a"), None);
    assert_eq!(a.ask(tell("key", "a")), Response::Done);
    assert_eq!(a.key("a"), Some("key"));
    assert_eq!(a.ask(tell("key", "a")), Response::Done, "reported twice");
    for (key, node) in [("stolen", "a"), ("key", "b"), ("", "a")] {
        let answer = a.ask(tell(key, node));
        assert!(matches!(answer, Response::Refused(_)), "{answer:?}");
    }
    assert_eq!(a.key("a"), Some("key"));
}

#[test]
fn entries_and_snapshots_of_before_keys_were_kept_are_understood() {
    let entry = r#"{"TokenUsed":{"digest":"t","node":"b"}}"#;
    let entry: Entry = serde_json::from_str(entry).unwrap();
    let mut state = Replicated::default();
    state.apply_entry(1, &entry);
    assert!(state.keys.is_empty());
    let mut snapshot: serde_json::Value = serde_json::from_slice(&state.snapshot()).unwrap();
    snapshot.as_object_mut().unwrap().remove("keys");
    snapshot["tokens"] = serde_json::json!({"t": {"expires_s": 1, "used_by": "b"}});
    let old = Replicated::restore(&serde_json::to_vec(&snapshot).unwrap()).unwrap();
    assert_eq!(old.tokens["t"].gave, None);
}

#[test]
fn a_token_ends_a_minute_after_its_use_or_when_it_is_cancelled() {
    let mut a = Founder::new();
    for digest in ["t1", "t2"] {
        let (digest, valid_s) = (digest.to_owned(), 3_600);
        assert_eq!(
            a.ask(Request::MakeToken { digest, valid_s }),
            Response::Done
        );
    }
    assert_eq!(a.join("b", "t1", "key"), Ok(2));
    a.now.wall_s += 61;
    assert_eq!(a.join("b", "t1", "key"), Err(RefusalKind::Token));
    let digest = "t2".to_owned();
    assert_eq!(a.ask(Request::CancelToken { digest }), Response::Done);
    assert_eq!(a.join("c", "t2", "key"), Err(RefusalKind::Token));
    a.remove("b");
    assert_eq!(a.ask(Request::Tokens), Response::Tokens(Vec::new()));
}

/// Two renewals at once must not leave a node with a key that the cluster does not know.
#[test]
fn keys_change_only_from_what_the_caller_has_seen() {
    let mut a = Founder::new();
    a.token("t1");
    assert_eq!(a.join("b", "t1", "old"), Ok(2));
    let keys = |other: Option<&str>| Keys {
        key: "old".to_owned(),
        other: other.map(str::to_owned),
        generation: 0,
    };
    let announce = |next| Request::ChangeKeys {
        node: "b".into(),
        from: keys(None),
        to: keys(Some(next)),
    };
    assert_eq!(a.ask(announce("one")), Response::Done);
    assert_eq!(
        a.ask(announce("one")),
        Response::Done,
        "the answer was lost"
    );
    assert!(matches!(a.ask(announce("two")), Response::Refused(_)));
    // Both were proposed before the first was committed.
    a.commit(Entry::KeysChanged {
        node: "b".into(),
        from: keys(None),
        to: keys(Some("two")),
    });
    let restored = Replicated::restore(&a.node.snapshot()).unwrap();
    assert_eq!(restored.keys_of("b"), Some(keys(Some("one"))));
}

#[test]
fn refusals_push_no_change_out_of_the_history() {
    let mut a = Founder::new();
    a.ask(Request::Cib(CibChange {
        action: "create".to_owned(),
        section: Some("resources".to_owned()),
        xpath: None,
        xml: r#"<primitive id="web" class="ocf" provider="x" type="y"/>"#.to_owned(),
        allow_create: false,
        origin: "eve/cibadmin".to_owned(),
    }));
    for _ in 0..1_100 {
        let (origin, what) = ("eve/x".to_owned(), "one\nline".to_owned());
        a.ask(Request::Record {
            origin,
            kind: RecordKind::Refused,
            what,
        });
    }
    let snapshot = a.node.snapshot();
    let mut a = Founder::new();
    a.node.install_snapshot(&snapshot).unwrap();
    let Response::History(history) = a.ask(Request::History) else {
        panic!("no history");
    };
    let lines: Vec<String> = history.records.iter().map(ToString::to_string).collect();
    assert!(
        lines.contains(&"eve changed the configuration with cibadmin on a: web created".to_owned()),
        "{lines:?}"
    );
    assert_eq!(
        lines
            .iter()
            .filter(|l| *l == "eve was REFUSED with x on a: one?line")
            .count(),
        200
    );
}

#[test]
fn a_new_cluster_has_the_highest_level_before_its_first_member() {
    let a = Founder::new();
    let state = a.node.replicated();
    assert_eq!(state.level(), protocol::level::Level::SUPPORTED);
    assert!(state.members.contains_key("a"));
}
