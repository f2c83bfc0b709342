use super::*;
use protocol::ids::Life;

fn name(s: &str) -> NodeName {
    s.into()
}

fn membership() -> Membership {
    let mut m = Membership::new(name("a"), Settings::default(), 0);
    let members = [name("a"), name("b"), name("c")];
    m.set_peers(0, members.iter().zip(1..));
    m
}

fn beat(life: u64, incarnation: u64) -> Beat {
    Beat {
        term: 1,
        coordinator: None,
        stamp: Stamp {
            life: Life {
                number: life,
                id: format!("boot{life}"),
            },
            incarnation,
            sequence: 0,
        },
        heard: BTreeSet::new(),
        sent_ms: 0,
        echo_ms: None,
        lease_ms: 0,
        load: 0.0,
        storage_failing: false,
        machine: None,
    }
}

#[test]
fn silence_counts_after_the_time_out_and_not_while_another_member_hears_the_peer() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.beat(0, &name("c"), beat(1, 1), 0, &mut out);
    assert!(m.tick(1_499, 1_500, &mut out).is_empty());
    let mut hears_b = beat(1, 1);
    hears_b.heard.insert(name("b"));
    hears_b.sent_ms = 1_499;
    m.beat(1_499, &name("c"), hears_b, 0, &mut out);
    assert!(m.tick(1_600, 1_500, &mut out).is_empty(), "c hears b");
    let candidates = [name("b"), name("c")].into();
    assert_eq!(m.better_placed(1_600, || candidates), Some(name("c")));
    let mut deaf = beat(1, 1);
    deaf.sent_ms = 1_700;
    m.beat(1_700, &name("c"), deaf, 0, &mut out);
    assert_eq!(m.tick(1_700, 1_500, &mut out), [Event::Lost(name("b"))]);
}

#[test]
fn who_follows_beats_when_its_coordinator_does_and_a_little_later_without_it() {
    let mut m = membership();
    let content = BeatContent {
        term: 1,
        coordinator: Some(name("b")),
        stamp: beat(1, 1).stamp,
        lease_ms: 0,
        storage_failing: false,
        machine: None,
    };
    let beats = |m: &mut Membership, now_ms| {
        let mut out = Vec::new();
        if m.is_beat_due(now_ms) {
            m.beat_to_all(now_ms, &content, &mut out);
        }
        !out.is_empty()
    };
    let leads = Beat {
        coordinator: Some(name("b")),
        ..beat(1, 1)
    };
    assert!(beats(&mut m, 0));
    m.beat(60, &name("b"), leads.clone(), 0, &mut Vec::new());
    assert!(!beats(&mut m, 60), "far from due");
    m.beat(200, &name("b"), leads, 0, &mut Vec::new());
    assert!(beats(&mut m, 200), "nearly due");
    assert!(!beats(&mut m, 424));
    assert!(beats(&mut m, 425), "due without the coordinator's");
}

#[test]
fn a_refusing_host_is_lost_at_once_and_a_living_one_gets_its_grace() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.link_closed(10, &name("b"), &mut out);
    assert!(matches!(out.last(), Some(Command::ProbeHost { .. })));
    let event = m.probed(20, &name("b"), HostFinding::HostLives, &mut out);
    assert_eq!(event, Some(Event::DaemonDown(name("b"))));
    assert!(
        m.tick(10_019, 1_500, &mut out)
            .iter()
            .all(|e| *e != Event::Lost(name("b")))
    );
    assert!(
        m.tick(10_020, 1_500, &mut out)
            .contains(&Event::Lost(name("b")))
    );

    m.beat(10_030, &name("c"), beat(1, 1), 0, &mut out);
    m.link_closed(10_040, &name("c"), &mut out);
    let event = m.probed(10_041, &name("c"), HostFinding::AllRefused, &mut out);
    assert_eq!(event, Some(Event::Lost(name("c"))));
}

#[test]
fn a_node_that_has_just_died_is_not_taken_for_one_that_others_hear() {
    let mut m = membership();
    let mut out = Vec::new();
    let hears_b = |sent_ms| Beat {
        heard: [name("b")].into(),
        sent_ms,
        ..beat(1, 1)
    };
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.link_closed(10, &name("b"), &mut out);
    m.probed(11, &name("b"), HostFinding::AllRefused, &mut out);
    m.beat(300, &name("c"), hears_b(300), 0, &mut out);
    assert_eq!(m.heard_by("c").count(), 0);
    m.beat(1_400, &name("c"), hears_b(1_400), 0, &mut out);
    assert_eq!(m.heard_by("c").count(), 1, "only the path is broken");
}

#[test]
fn a_probe_is_void_once_the_peer_was_heard_again() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.link_closed(10, &name("b"), &mut out);
    m.beat(15, &name("b"), beat(1, 1), 0, &mut out);
    assert_eq!(
        m.probed(20, &name("b"), HostFinding::AllRefused, &mut out),
        None
    );
    out.clear();
    assert_eq!(
        m.probed(21, &name("b"), HostFinding::AllRefused, &mut out),
        None,
        "if it is gone, its silence will show that"
    );
    let lives = HostFinding::HostLives;
    assert_eq!(m.probed(22, &name("b"), lives, &mut out), None);
    assert!(
        matches!(out.last(), Some(Command::ProbeHost { .. })),
        "the heartbeat may have been in transit: the host is probed again"
    );
    let event = m.probed(23, &name("b"), lives, &mut out);
    assert_eq!(event, Some(Event::DaemonDown(name("b"))));
}

#[test]
fn restarts_boots_clones_and_late_beats_are_told_apart() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(2, 1), 0, &mut out);
    let events = m.beat(1, &name("b"), beat(2, 2), 0, &mut out);
    assert_eq!(events, [Event::NewIncarnation(name("b"))]);
    assert!(m.beat(2, &name("b"), beat(1, 1), 0, &mut out).is_empty());
    assert_eq!(
        m.peer("b").unwrap().heard_ms,
        1,
        "a heartbeat of an old life does not count"
    );
    let mut clone = beat(2, 3);
    clone.stamp.life.id = "other".into();
    assert!(m.beat(3, &name("b"), clone, 0, &mut out).is_empty());
    assert!(matches!(
        out.last(),
        Some(Command::Log {
            severity: Severity::Error,
            ..
        })
    ));
    assert!(
        m.beat(5, &name("b"), beat(2, 3), 2, &mut out).is_empty(),
        "proven over"
    );
}

#[test]
fn a_newer_life_is_believed_once_the_older_one_is_silent() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(2, 1), 0, &mut out);
    for ms in [100, 300, 500] {
        assert!(m.beat(ms, &name("b"), beat(3, 1), 0, &mut out).is_empty());
        m.message_from(ms, "b");
    }
    assert_eq!(out.len(), 1, "said once: {out:?}");
    m.beat(1_000, &name("c"), beat(1, 1), 0, &mut out);
    assert!(m.tick(1_499, 1_500, &mut out).is_empty());
    let events = m.tick(1_500, 1_500, &mut out);
    assert_eq!(
        events,
        [Event::NewLife(name("b")), Event::Up(name("b"))],
        "its older life is over, and nobody was lost"
    );
    m.link_closed(1_600, &name("b"), &mut out);
    let events = m.beat(1_601, &name("b"), beat(4, 1), 0, &mut out);
    assert_eq!(
        events,
        [Event::NewLife(name("b"))],
        "its kernel closed the connections"
    );
}

#[test]
fn without_a_boot_in_between_nothing_has_ended() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(2, 1), 0, &mut out);
    let mut same_boot = beat(3, 1);
    same_boot.stamp.life.id = "boot2".into();
    assert!(
        m.beat(10, &name("b"), same_boot.clone(), 0, &mut out)
            .is_empty()
    );
    m.link_closed(20, &name("b"), &mut out);
    assert!(m.beat(30, &name("b"), same_boot, 0, &mut out).is_empty());
}

#[test]
fn who_does_not_answer_is_lost_until_it_has() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    assert_eq!(m.unanswering(9, &name("b")), Some(Event::Lost(name("b"))));
    let mut echoes = beat(1, 1);
    echoes.echo_ms = Some(10);
    let beats = m.beat(11, &name("b"), echoes.clone(), 0, &mut out);
    assert!(beats.is_empty() && m.spoke_ms("b") == 11);
    m.has_answered("b");
    let beats = m.beat(12, &name("b"), echoes, 0, &mut out);
    assert_eq!(beats, [Event::Up(name("b"))]);
}

#[test]
fn another_machine_under_the_same_name_is_somebody_else() {
    let mut m = membership();
    m.beat(0, &name("b"), beat(7, 1), 0, &mut Vec::new());
    let members = [name("a"), name("b"), name("c")];
    assert!(m.set_peers(1, members.iter().zip(1..)).is_empty());
    let replaced = [(&members[0], 1), (&members[1], 4), (&members[2], 3)];
    assert_eq!(m.set_peers(1, replaced.into_iter()), [name("b")]);
    let events = m.beat(2, &name("b"), beat(1, 1), 0, &mut Vec::new());
    assert_eq!(events, [Event::Up(name("b"))], "its lives count from 1");
}

#[test]
fn a_lease_counts_from_the_sending_of_what_was_acknowledged() {
    let mut m = membership();
    let mut out = Vec::new();
    let voters = [name("a"), name("b"), name("c")];
    assert_eq!(m.quorum_until(100, 5, voters.len(), voters.iter()), None);
    let mut ack = beat(1, 1);
    ack.term = 5;
    ack.coordinator = Some(name("a"));
    ack.echo_ms = Some(40);
    m.beat(100, &name("b"), ack, 0, &mut out);
    assert_eq!(
        m.quorum_until(100, 5, voters.len(), voters.iter()),
        Some(1_240)
    );
    assert_eq!(
        m.quorum_until(100, 6, voters.len(), voters.iter()),
        None,
        "another term's acknowledgement"
    );
    let mut grant = beat(1, 1);
    grant.coordinator = Some(name("c"));
    grant.lease_ms = 700;
    grant.echo_ms = Some(50);
    m.beat(120, &name("c"), grant, 0, &mut out);
    assert_eq!(m.lease_end(), Some(750));
    let mut of_earlier_life = beat(1, 1);
    of_earlier_life.coordinator = Some(name("c"));
    of_earlier_life.lease_ms = 700;
    of_earlier_life.echo_ms = Some(9_000);
    m.beat(140, &name("c"), of_earlier_life, 0, &mut out);
    assert_eq!(m.lease_end(), Some(750), "nothing was sent then");
}

#[test]
fn who_was_never_heard_is_asked_for_before_it_is_lost() {
    let mut m = membership();
    let mut out = Vec::new();
    assert!(m.tick(1_500, 1_500, &mut out).is_empty());
    let asked = out
        .iter()
        .filter(|c| matches!(c, Command::ProbeHost { .. }));
    assert_eq!(asked.count(), 2);
    let event = m.probed(1_600, &name("b"), HostFinding::HostLives, &mut out);
    assert_eq!(event, Some(Event::DaemonDown(name("b"))));
    m.probed(1_600, &name("c"), HostFinding::Silent, &mut out);
    assert_eq!(m.tick(1_601, 1_500, &mut out), [Event::Lost(name("c"))]);
}

#[test]
fn a_sleeper_does_not_blame_others() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.beat(0, &name("c"), beat(1, 1), 0, &mut out);
    assert_eq!(m.notice_gap(200), None);
    assert_eq!(m.notice_gap(9_000), Some(8_800));
    assert!(m.tick(9_000, 1_500, &mut out).is_empty());
}

/// Seed 70086798: two voters passed the lead to and fro, and the one that had booted was never believed.
#[test]
fn an_old_life_runs_out_although_the_lead_keeps_changing() {
    let mut m = membership();
    let mut out = Vec::new();
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.beat(500, &name("b"), beat(2, 1), 0, &mut out);
    m.restart_silence_clocks(1_000, |_| false);
    let events = m.tick(1_500, 1_500, &mut out);
    assert_eq!(events, [Event::NewLife(name("b")), Event::Up(name("b"))]);
}

#[test]
fn a_new_coordinator_listens_anew_except_for_a_peer_that_is_given_up() {
    let (mut m, mut out) = (membership(), Vec::new());
    m.beat(0, &name("b"), beat(1, 1), 0, &mut out);
    m.beat(0, &name("c"), beat(1, 1), 0, &mut out);
    assert_eq!(m.tick(1_500, 1_500, &mut out).len(), 2);
    m.restart_silence_clocks(1_600, |node| **node == *"b");
    let reach = ["b", "c"].map(|node| m.peer(node).unwrap().reach);
    assert_eq!(reach, [Reach::Lost { proven: false }, Reach::Unknown]);
}

/// Its resources may run on unattended, however silent the host is later.
#[test]
fn waiting_anew_does_not_forget_a_host_that_answered_without_its_daemon() {
    let findings = [(HostFinding::HostLives, false), (HostFinding::Silent, true)];
    for (first, may_have_stopped) in findings {
        for is_probe_in_flight in [false, true] {
            let (mut m, mut out, b) = (membership(), Vec::new(), name("b"));
            m.link_closed(100, &b, &mut out);
            if is_probe_in_flight {
                m.expect_anew(150, "b");
            }
            m.probed(200, &b, first, &mut out);
            m.expect_anew(300, "b");
            m.ask_host(20_000, &b, &mut out);
            m.probed(20_100, &b, HostFinding::Silent, &mut out);
            assert_eq!(m.is_host_silent("b", 20_000), may_have_stopped);
        }
    }
}

#[test]
fn an_old_probe_does_not_stand_in_for_the_one_that_ends_the_wait() {
    let (mut m, mut out, b) = (membership(), Vec::new(), name("b"));
    m.probed(200, &b, HostFinding::AllRefused, &mut out);
    for now_ms in [10_000, 10_001] {
        assert_eq!(m.tick(now_ms, 10_000, &mut out), []);
    }
    let event = m.probed(10_100, &b, HostFinding::HostLives, &mut out);
    assert_eq!(event, Some(Event::DaemonDown(b)));
}

#[test]
fn a_late_heartbeat_lengthens_a_very_short_tolerance_only_on_request() {
    let slack_ms = |ms, failure_timeout_max_ms| {
        let mut m = membership();
        m.settings = Settings {
            failure_timeout_max_ms,
            ..Settings::default()
        }
        .following();
        m.tolerance = Tolerance { ms, bound_ms: ms };
        for at_ms in [0, 650] {
            m.beat(at_ms, &name("b"), beat(1, 1), 0, &mut Vec::new());
        }
        m.most_slack_ms()
    };
    assert_eq!(slack_ms(1_000, 6_000), 0);
    assert_eq!(slack_ms(1_000, 5_000), 3_000);
    assert_eq!(slack_ms(1_500, 6_000), 3_000);
}
