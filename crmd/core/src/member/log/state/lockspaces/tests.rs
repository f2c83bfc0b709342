use super::*;
use crate::{evaluate, state::Replicated};
use cib::Element;
use protocol::{confirmation::Confirmation, fencing::Grade, lockspaces::Stop, unfenced::Ground};

fn life(number: u64, boot: &str) -> Life {
    let id = boot.to_owned();
    Life { number, id }
}

/// A log in which a and b are running members of the lockspace `fs`.
struct Log(Replicated);

impl Log {
    fn new() -> Self {
        let mut log = Self(Replicated::default());
        let device =
            |kind| format!(r#"<primitive id="{kind}" class="stonith" type="fence_{kind}"/>"#);
        let devices = ["ipmilan", "scsi", "ifmib"].map(device).concat();
        let text =
            format!("<cib><configuration><resources>{devices}</resources></configuration></cib>");
        log.0.cib = Element::parse(&text).unwrap();
        log.0.digest = evaluate::digest(&log.0.cib);
        for (node, raft_id) in [("a", 1), ("b", 2)] {
            log.add(Entry::MemberAdded(protocol::member::Member {
                node: node.into(),
                raft_id,
                addresses: Vec::new(),
                ports: protocol::member::Ports::default(),
            }));
            log.admit(node, life(1, "first"));
            log.join(node, 1);
        }
        log.stop("a", 2);
        log.stop("b", 2);
        log
    }

    fn add(&mut self, entry: Entry) {
        self.0.apply_entry(self.0.applied + 1, &entry);
    }

    fn admit(&mut self, node: &str, life: Life) {
        let node = node.into();
        self.add(Entry::Admitted { node, life });
    }

    fn change(&mut self, node: &str, change: Change) {
        self.add(Entry::Lockspace {
            name: "fs".to_owned(),
            node: node.into(),
            life: life(1, "first"),
            change,
        });
    }

    fn join(&mut self, node: &str, instance: u64) {
        let address = String::new();
        self.change(node, Change::Joined { address, instance });
    }

    fn stop(&mut self, node: &str, serial: u64) {
        let epoch = self.space().epoch;
        self.change(node, Change::Stopped(Stop { epoch, serial }));
    }

    fn fence_b(&mut self, device: &str, grade: Grade, proven: Option<Confirmation>) {
        self.add(Entry::FenceResult {
            intent: format!("intent-{}", self.0.applied),
            target: "b".into(),
            life_number: 1,
            result: Ok(grade),
            device: device.to_owned(),
            by: None,
            at_s: 0,
            proven,
            is_takeover: false,
        });
    }

    fn space(&self) -> &Lockspace {
        &self.0.lockspaces.all()["fs"]
    }

    fn awaited(&self) -> String {
        self.space().awaited().map(|it| &**it).collect()
    }

    fn has_b(&self) -> bool {
        self.0.lockspaces.include("b")
    }
}

#[test]
fn only_a_proof_that_a_node_cannot_write_releases_its_locks() {
    let cut_off = Some(Confirmation::CutOff);
    for (device, grade, proven, releases) in [
        ("ipmilan", Grade::VerifiedOff, None, true),
        ("scsi", Grade::VerifiedOff, cut_off, true),
        ("ifmib,ipmilan", Grade::VerifiedOff, None, true),
        ("root", Grade::Human, None, true),
        ("", Grade::NewLife, None, true),
        ("ifmib", Grade::VerifiedOff, cut_off, false),
        ("ifmib", Grade::VerifiedOff, None, false),
        ("deleted", Grade::VerifiedOff, cut_off, false),
        ("ipmilan", Grade::Acknowledged, None, false),
        ("ssh", Grade::Asked, None, false),
    ] {
        let mut log = Log::new();
        log.fence_b(device, grade, proven);
        assert_eq!(!log.has_b(), releases, "{device} {grade:?}");
        assert_eq!(log.awaited(), if releases { "a" } else { "" });
    }
}

#[test]
fn a_node_without_a_network_keeps_its_locks_until_it_boots_or_a_person_confirms() {
    let cut_off = || {
        let mut log = Log::new();
        log.fence_b("ifmib", Grade::VerifiedOff, Some(Confirmation::CutOff));
        log
    };
    let mut log = cut_off();
    log.admit("b", life(2, "first"));
    assert!(log.has_b(), "a higher number alone proves no boot");
    log.admit("b", life(3, "second"));
    assert!(!log.has_b());

    let mut log = cut_off();
    log.fence_b("root", Grade::Human, None);
    assert!(!log.has_b());
}

#[test]
fn neither_an_estimate_nor_leaving_the_cluster_releases_locks() {
    let mut log = Log::new();
    let (node, life) = (NodeName::from("b"), life(1, "first"));
    log.add(Entry::UnprovenTakeover {
        node: node.clone(),
        life: life.clone(),
        ground: Ground::Waited,
    });
    let detached = Vec::new();
    log.add(Entry::Left {
        node,
        life,
        detached,
    });
    assert!(log.has_b());
    assert!(
        log.0.members["b"].is_active(),
        "it must still be fenced if it is lost"
    );
}

#[test]
fn outdated_changes_are_ignored() {
    let mut log = Log::new();
    let first = log.space().epoch;
    log.join("b", 5);
    let before = log.space().clone();
    log.join("b", 1);
    log.change("b", Change::Departed { serial: 4 });
    log.change(
        "a",
        Change::Stopped(Stop {
            epoch: first,
            serial: 9,
        }),
    );
    log.stop("b", 2);
    assert_eq!(*log.space(), before);
    assert_eq!(log.awaited(), "ab");
    log.change("b", Change::Departed { serial: 6 });
    assert!(!log.has_b());
}

#[test]
fn a_second_stop_begins_a_new_epoch_and_a_repeated_one_does_not() {
    let mut log = Log::new();
    log.stop("a", 2);
    assert_eq!(log.awaited(), "");
    log.stop("a", 3);
    assert_eq!(log.awaited(), "ab");
    let restored = Replicated::restore(&log.0.snapshot()).unwrap();
    assert_eq!(restored.lockspaces, log.0.lockspaces);
}
