use super::{
    accepts_proof,
    decide::{Decision, Observation, ViewChange},
    founding::generation_after,
    hung_disk::{self, HungDisk},
    own_state::OwnState,
    regroup::BootGuard,
    split_brain::{OwnClaim, Rival, SplitBrain},
    takeover::{Half, Race, RivalDevices},
};
use crate::{
    command::{Command, Takeover},
    entry::Entry,
    member::{
        fencing::{own_access::OwnAccess, power::Readiness},
        fixture::{POLICY, Scene, beat, life, names},
    },
    message::Beat,
    status::{HeldStatus, Others, Statuses},
};
use cib::fencing::Action;
use protocol::fencing::Grade;

/// One node of the pair a and b, which has lost the other.
fn parted(me: &str) -> Scene {
    let mut scene = Scene::new(me, &["a", "b"]);
    scene.lose_all_but(&[]);
    scene
}

fn half(scene: &Scene) -> Option<Half> {
    Half::find(&scene.quorum(), true, true).filter(|half| half.is_parted(&scene.quorum()))
}

/// Takes one step of a takeover, in a race that `change` has altered.
fn step(view: &mut ViewChange, scene: &Scene, change: impl FnOnce(&mut Race<'_>)) -> Vec<Decision> {
    let (own, others, own_access) = (
        HeldStatus::default(),
        Others::default(),
        OwnAccess::default(),
    );
    let half = half(scene).unwrap();
    let answering = RivalDevices {
        readiness: Some(Readiness::default()),
        are_deaf: false,
    };
    let mut race = Race {
        devices: half
            .rivals
            .iter()
            .map(|node| (node.clone(), answering))
            .collect(),
        half,
        roster: scene.roster(),
        quorum: scene.quorum(),
        statuses: Statuses {
            me: &scene.identity.node,
            own: &own,
            others: &others,
        },
        proofs: scene.proofs(),
        pauses: scene.pauses(),
        policy: POLICY,
        priority_delay_ms: 0,
        was_unplugged: false,
        has_access_to_lose: false,
        own_access: &own_access,
    };
    change(&mut race);
    view.decide(&Observation {
        quorum: scene.quorum(),
        proofs: scene.proofs(),
        pauses: scene.pauses(),
        published: own.published(),
        has_lease: false,
        half: Some(race.half.clone()),
        race: Some((race, OwnState::default())),
        gathering: None,
        hung_disk: None,
        replaced_partner: None,
        wall_s: 0,
    })
}

/// The request to Raft among the decisions of a first step.
fn request(scene: &Scene) -> Option<Takeover> {
    let mut decisions = step(&mut ViewChange::default(), scene, |_| {}).into_iter();
    decisions.find_map(|decision| match decision {
        Decision::Command(Command::TakeOver(takeover)) => Some(takeover),
        _ => None,
    })
}

/// How long a node of a pair waits before it fences the other. `None`: longer than two minutes.
fn wait_ms(me: &str, change: impl Fn(&mut Race<'_>)) -> Option<u64> {
    let (mut scene, mut view) = (parted(me), ViewChange::default());
    let lost_ms = scene.now_ms;
    (0..120_000).step_by(500).find(|waited_ms| {
        scene.now_ms = lost_ms + waited_ms;
        let decisions = step(&mut view, &scene, &change);
        decisions.iter().any(|d| matches!(d, Decision::Fence(..)))
    })
}

#[test]
fn the_two_nodes_of_a_pair_fence_in_turn() {
    let turn_ms = parted("a").settings.takeover_delay_ms;
    assert_eq!(wait_ms("a", |_| {}), Some(0));
    assert_eq!(wait_ms("b", |_| {}), Some(turn_ms));
    let unplugged = |race: &mut Race<'_>| race.was_unplugged = true;
    assert_eq!(wait_ms("a", unplugged), Some(2 * turn_ms));
    assert_eq!(wait_ms("b", unplugged), Some(3 * turn_ms));
}

#[test]
fn nobody_is_fenced_in_maintenance_or_through_silent_devices() {
    assert_eq!(
        wait_ms("a", |race| race.policy.may_fence_alone = false),
        None
    );
    let silent = |race: &mut Race<'_>| race.devices.values_mut().for_each(|d| d.readiness = None);
    assert_eq!(wait_ms("a", silent), None);
}

#[test]
fn the_second_node_first_asks_whether_it_has_lost_its_access() {
    assert_eq!(wait_ms("a", |race| race.has_access_to_lose = true), Some(0));
    assert_eq!(wait_ms("b", |race| race.has_access_to_lose = true), None);
}

#[test]
fn a_half_goes_on_only_with_a_proof() {
    for (grade, goes_on) in [
        (None, false),
        (Some(Grade::Acknowledged), false),
        (Some(Grade::AcknowledgedTrusted), false),
        (Some(Grade::WatchdogElapsed), false),
        (Some(Grade::VerifiedOff), true),
        (Some(Grade::Human), true),
    ] {
        let mut scene = parted("a");
        grade
            .into_iter()
            .for_each(|grade| scene.report_down("b", grade));
        assert_eq!(request(&scene).is_some(), goes_on, "{grade:?}");
    }
}

#[test]
fn the_survivor_asks_raft_to_drop_the_other_voter() {
    let mut scene = parted("a");
    scene.report_down("b", Grade::VerifiedOff);
    let takeover = request(&scene).unwrap();
    assert_eq!((takeover.down, takeover.with), ([2].into(), [].into()));
}

#[test]
fn a_node_that_has_booted_since_its_admission_is_no_half() {
    let mut scene = parted("a");
    assert!(half(&scene).is_some());
    scene.identity.life = life(2);
    assert_eq!(half(&scene), None);
}

#[test]
fn two_of_four_are_a_half_unless_only_a_majority_may_go_on() {
    let mut scene = Scene::new("a", &["a", "b", "c", "d"]);
    scene.lose_all_but(&["b"]);
    let (with, rivals) = (names(&["b"]), names(&["c", "d"]));
    assert_eq!(half(&scene), Some(Half { with, rivals }));
    scene.log.plain_majority = true;
    assert_eq!(half(&scene), None);
}

#[test]
fn a_minority_is_no_half() {
    for all in [&["a", "b", "c"][..], &["a", "b", "c", "d"]] {
        let mut scene = Scene::new("a", all);
        scene.lose_all_but(&[]);
        assert_eq!(half(&scene), None);
    }
}

#[test]
fn a_proof_counts_only_from_the_own_half_and_for_the_present_life() {
    let mut scene = Scene::new("a", &["a", "b", "c", "d"]);
    scene.lose_all_but(&["b"]);
    let counts = |from: &str, life_number| {
        let mut proof = scene
            .proofs()
            .proof_by_report(&"c".into(), Grade::VerifiedOff, "pdu");
        proof.life_number = life_number;
        accepts_proof(
            &scene.quorum(),
            &scene.proofs(),
            half(&scene).as_ref(),
            &from.into(),
            &proof,
        )
    };
    assert_eq!(
        (counts("b", 1), counts("d", 1), counts("b", 0)),
        (true, false, false)
    );
}

#[test]
fn of_two_nodes_that_lead_alone_the_one_in_the_lower_term_gives_way() {
    let mut scene = parted("a");
    (scene.raft.voters, scene.raft.in_log) = (vec![[1].into()], vec![[1].into()]);
    let own = OwnClaim {
        term: 5,
        may_coordinate: true,
        ..OwnClaim::default()
    };
    let rival = |term, lease_ms| {
        let beat = Beat {
            term,
            lease_ms,
            coordinator: Some("b".into()),
            ..beat()
        };
        SplitBrain::default().rival(&scene.quorum(), &own, &"b".into(), &beat, 0)
    };
    assert!(matches!(rival(6, 500), Some(Rival::Prevails(_))));
    assert!(matches!(rival(4, 500), Some(Rival::Yields)));
    assert!(rival(6, 0).is_none(), "it has no quorum");
}

#[test]
fn the_only_voter_doubts_its_log_after_a_boot_until_it_has_compared_it() {
    let (mut scene, mut guard) = (parted("a"), BootGuard::default());
    scene.apply(&Entry::FeatureLevel {
        level: protocol::level::Level::SUPPORTED,
    });
    scene.raft.in_log = vec![[1].into()];
    assert!(!guard.doubts_own_log(&scene.quorum(), false));
    scene.identity.life = life(2);
    assert!(guard.doubts_own_log(&scene.quorum(), false));
    guard.note_comparison();
    assert!(!guard.doubts_own_log(&scene.quorum(), false));
}

#[test]
fn two_founders_never_choose_the_same_generation() {
    let scene = Scene::new("a", &["a", "b", "c"]);
    let next =
        |founder: &str| generation_after(&scene.roster(), OwnState::default(), 1, &founder.into());
    assert_eq!(["a", "b", "c"].map(next), [3, 1, 2]);
}

#[test]
fn a_voter_with_a_hung_disk_is_fenced_only_after_an_election_could_have_ended() {
    let (mut scene, mut hung_disk, sick) = (
        Scene::new("a", &["a", "b"]),
        HungDisk::default(),
        "b".into(),
    );
    let mut due_at = |now_ms, voter| {
        scene.now_ms = now_ms;
        hung_disk.due(&hung_disk::Observed {
            voter,
            blocked: None,
            has_lease: false,
            election_ms: 5_000,
            policy: POLICY,
            pauses: scene.pauses(),
            proofs: scene.proofs(),
        })
    };
    assert_eq!(due_at(0, Some(&sick)), None);
    assert_eq!(due_at(4_000, None), None);
    assert_eq!(
        due_at(5_000, Some(&sick)),
        None,
        "the disk has worked meanwhile"
    );
    assert_eq!(
        due_at(10_000, Some(&sick)),
        Some(("b".into(), Action::Reboot))
    );
}
