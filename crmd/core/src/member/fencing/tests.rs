use super::{
    Engine, Record,
    backoff::Backoff,
    evidence::{Evidence, Proofs, Verdict, Weight},
    lifecycle::{Phase, Report},
    own_orders::{OwnOrders, Sender, Why},
    watchdog::{self, Watchdog},
    wiring::Wiring,
};
use crate::{
    attributes::Published,
    command::Command,
    entry::{Entry, Miswiring},
    input::FenceOutcome,
    member::{
        Outbox,
        fixture::{Scene, life},
    },
    status::{Others, Own},
};
use cib::{Element, fencing::Action};
use protocol::{
    devices::Devices,
    fencing::{FenceOrder, Grade},
};

/// The engine of node a, which has lost b and c.
struct Bench {
    scene: Scene,
    others: Others,
    own: Own,
    evidence: Evidence,
    wiring: Wiring,
    orders: OwnOrders,
    backoff: Backoff,
    out: Outbox,
}

impl Bench {
    fn new() -> Self {
        let mut scene = Scene::new("a", &["a", "b", "c"]);
        scene.lose_all_but(&[]);
        Self {
            scene,
            others: Others::default(),
            own: Own::new(1, life(1), 1),
            evidence: Evidence::default(),
            wiring: Wiring::default(),
            orders: OwnOrders::default(),
            backoff: Backoff::default(),
            out: Outbox::default(),
        }
    }

    fn engine(&mut self) -> Engine<'_> {
        Engine {
            roster: self.scene.roster(),
            devices: &self.scene.devices,
            blamed: &self.scene.log.blamed,
            sbd: &self.scene.log.sbd,
            others: &self.others,
            own: &mut self.own,
            evidence: &mut self.evidence,
            wiring: &mut self.wiring,
            orders: &mut self.orders,
            backoff: &mut self.backoff,
            out: &mut self.out,
        }
    }

    fn order(&mut self, target: &str, action: Action) -> FenceOrder {
        let sender = Sender {
            roster: self.scene.roster(),
            term: 1,
            timeout_ms: 60_000,
        };
        self.orders
            .order(&sender, &target.into(), action, Why::Absent)
    }

    /// Fences a node without a quorum, with this outcome.
    fn fence(&mut self, target: &str, outcome: &FenceOutcome) {
        let order = self.order(target, Action::Reboot);
        let intent = order.intent.clone();
        self.engine().fire(order, Record::OpenOrder).unwrap();
        assert!(self.engine().finish(&intent, outcome, true).is_settled);
    }

    /// Lets an attempt fail, and returns the delay before the next one.
    fn fail(&mut self, target: &str) -> u64 {
        let reason = "no answer".to_owned();
        self.fence(target, &FenceOutcome::Failed { reason });
        match self.proofs().shot_at(&target.into()).unwrap().phase {
            Phase::Failed { again_ms, .. } => again_ms - self.scene.now_ms,
            ref other => panic!("{other:?}"),
        }
    }

    fn proofs(&self) -> Proofs<'_> {
        Proofs {
            evidence: &self.evidence,
            ..self.scene.proofs()
        }
    }

    fn open_orders(&self) -> usize {
        self.own.status().published().open_orders().len()
    }
}

fn confirmed(grade: Grade) -> FenceOutcome {
    FenceOutcome::Confirmed {
        grade,
        device: "pdu".to_owned(),
        by: "a".into(),
        tried: String::new(),
    }
}

#[test]
fn an_order_without_an_intent_is_journalled_before_it_is_given() {
    let mut bench = Bench::new();
    let order = bench.order("b", Action::Off);
    bench.engine().fire(order, Record::OpenOrder).unwrap();
    assert!(matches!(
        bench.out[..],
        [Command::Journal(_), Command::Fence { .. }]
    ));
    assert_eq!(bench.open_orders(), 1);
}

#[test]
fn the_outcome_for_a_committed_intent_is_evidence_and_goes_on_to_the_coordinator() {
    let mut bench = Bench::new();
    let order = bench.order("b", Action::Off);
    let (intent, deadline_ms) = (order.intent.clone(), 99_000);
    bench
        .engine()
        .fire(
            order,
            Record::Intent {
                deadline_ms,
                is_resumed: false,
            },
        )
        .unwrap();
    assert!(matches!(bench.out[..], [Command::Fence { .. }]));
    let finished = bench
        .engine()
        .finish(&intent, &confirmed(Grade::VerifiedOff), false);
    assert!(!finished.is_settled);
    assert!(bench.proofs().is_proven_down(&"b".into()));
}

#[test]
fn switching_a_node_on_leaves_the_proof_of_its_end() {
    let mut bench = Bench::new();
    bench.fence("b", &confirmed(Grade::VerifiedOff));
    let order = bench.order("b", Action::On);
    bench.engine().fire(order, Record::OpenOrder).unwrap();
    assert!(
        matches!(bench.out.last(), Some(Command::Fence { order, .. }) if Action::of(&order.action) == Action::On)
    );
    assert_eq!(bench.open_orders(), 0);
    assert!(bench.proofs().is_proven_down(&"b".into()));
}

#[test]
fn an_order_that_was_only_accepted_proves_nothing_and_stays_open_for_a_while() {
    for grade in [Grade::Acknowledged, Grade::AcknowledgedTrusted] {
        let mut bench = Bench::new();
        bench.fence("b", &confirmed(grade));
        assert!(!bench.proofs().is_proven_down(&"b".into()));
        assert_eq!(bench.open_orders(), 1);
        bench.scene.now_ms += bench.scene.settings.acknowledged_silence_ms;
        bench.engine().expire_open_orders();
        assert_eq!(bench.open_orders(), 0);
    }
}

#[test]
fn the_delay_after_a_failure_doubles_until_the_quorum_is_back() {
    let mut bench = Bench::new();
    let delays_ms = Vec::from_iter((0..7).map(|_| bench.fail("b")));
    assert_eq!(
        delays_ms,
        [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]
    );
    assert_eq!(bench.fail("c"), 1_000, "each target has its own delay");
    bench.engine().forget_failures();
    assert_eq!(bench.fail("b"), 1_000);
}

#[test]
fn a_blamed_device_is_not_fired_at_that_node() {
    let mut bench = Bench::new();
    let xml = r#"<cib><configuration><resources><primitive id="pdu" class="stonith" type="fence_apc"/></resources></configuration></cib>"#;
    bench.scene.devices = Devices::of(&Element::parse(xml).unwrap());
    bench.scene.apply(&Entry::Miswired(Miswiring {
        target: "b".into(),
        device: "pdu".to_owned(),
        setup: bench.scene.devices.setup_of("pdu").to_owned(),
        in_life: None,
    }));
    for (target, is_given) in [("b", false), ("c", true)] {
        let order = bench.order(target, Action::Off);
        assert_eq!(
            bench.engine().fire(order, Record::OpenOrder).is_ok(),
            is_given
        );
        assert_eq!(
            matches!(bench.out.last(), Some(Command::Fence { .. })),
            is_given
        );
    }
}

#[test]
fn a_node_that_is_heard_again_is_not_down_whoever_said_so() {
    for grade in [Grade::VerifiedOff, Grade::Human] {
        let mut scene = Scene::new("a", &["a", "b"]);
        scene.lose_all_but(&[]);
        scene.report_down("b", grade);
        assert!(scene.proofs().is_proven_down(&"b".into()));
        scene.now_ms += 1_000;
        scene.hear("b");
        assert!(!scene.proofs().is_proven_down(&"b".into()));
    }
}

#[test]
fn a_persons_word_ends_a_life_for_good_but_says_only_briefly_that_the_machine_is_off() {
    let mut scene = Scene::new("a", &["a", "b"]);
    scene.lose_all_but(&[]);
    scene.report_down("b", Grade::Human);
    assert_eq!(scene.proofs().confirmations().len(), 1);
    scene.now_ms += 60_000;
    assert_eq!(scene.proofs().confirmations().len(), 0);
    assert!(scene.proofs().is_proven_down(&"b".into()));
}

#[test]
fn the_watchdog_starves_only_if_others_could_start_what_may_run_here() {
    let mut scene = Scene::new("a", &["a", "b", "c"]);
    (scene.settings.watchdog_timeout_ms, scene.now_ms) = (5_000, 10_000);
    let is_fed = |fed_until_ms, may_be_taken_for_reset, may_run_here| {
        let seen = watchdog::Observed {
            roster: scene.roster(),
            published: Published::default(),
            is_declared_down: false,
            is_being_fenced: false,
            fed_until_ms,
            may_be_taken_for_reset,
        };
        let mut out = Outbox::default();
        Watchdog::default().feed(&seen, || may_run_here, &mut out);
        matches!(out[..], [Command::FeedWatchdog { .. }])
    };
    assert!(!is_fed(10_000, true, true));
    assert!(is_fed(10_001, true, true), "the grace has not passed");
    assert!(is_fed(10_000, false, true), "the others are no majority");
    assert!(is_fed(10_000, true, false), "nothing runs here");
}

#[test]
fn a_report_is_believed_after_a_silence_and_refuted_by_a_late_heartbeat() {
    let mut scene = Scene::new("a", &["a", "b", "c"]);
    let report = Report {
        grade: Grade::VerifiedOff,
        device: "pdu".to_owned(),
        by: "a".into(),
        tried: String::new(),
        at_ms: 0,
    };
    let weigh = |scene: &Scene, node: &str| scene.proofs().weigh(&node.into(), 1, &report);
    let look_ms = 2 * scene.settings.heartbeat_interval_ms;
    assert_eq!(weigh(&scene, "b"), Weight::Open { look_ms });
    scene.now_ms = scene.settings.acknowledged_silence_ms + 1;
    scene.hear("c");
    assert_eq!(weigh(&scene, "b"), Weight::Believed(Grade::VerifiedOff));
    assert_eq!(weigh(&scene, "c"), Weight::Refuted);
}

#[test]
fn a_report_that_its_target_has_outlived_stays_refuted_after_any_silence() {
    for grade in [Grade::VerifiedOff, Grade::AcknowledgedTrusted] {
        let mut scene = Scene::new("a", &["a", "b", "c"]);
        let phase = Phase::after(confirmed(grade), 0, 0);
        let report = phase.report().unwrap();
        scene.now_ms = scene.settings.acknowledged_silence_ms;
        scene.hear("b");
        scene.now_ms += 1;
        scene.hear("c");
        scene.now_ms += 60_000;
        let weigh = |node: &str| scene.proofs().weigh(&node.into(), 1, report);
        assert_eq!(weigh("b"), Weight::Believed(grade));
        assert_eq!(weigh("c"), Weight::Refuted);
    }
}

#[test]
fn a_shot_without_a_quorum_proves_nothing_once_its_target_has_outlived_it() {
    let mut bench = Bench::new();
    bench.fence("b", &confirmed(Grade::AcknowledgedTrusted));
    let verdict = |bench: &Bench| bench.proofs().last_shot(&"b".into()).unwrap().verdict;
    assert!(matches!(verdict(&bench), Verdict::Off { .. }));
    bench.scene.now_ms += bench.scene.settings.acknowledged_silence_ms + 1;
    bench.scene.hear("b");
    assert!(matches!(verdict(&bench), Verdict::Unproven { .. }));
}
