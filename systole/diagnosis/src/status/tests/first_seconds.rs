//! Tests what is said in the seconds after a silence, a fencing or a power cut.

use super::*;

/// alpha's answer in a pair that has lost its quorum. `option` is set in the configuration.
fn answer(option: Option<(&str, &str)>, change: impl FnOnce(&mut Asked, &mut NodeView)) -> Answer {
    let device = r#"<resources><primitive id="fence" class="stonith" type="fence_dummy"/>"#;
    let text = CLUSTER.replace("<resources>", device);
    let text = text.replace(r#"have-quorum="1""#, r#"have-quorum="0""#);
    let text = option.map_or(text.clone(), |(name, value)| {
        with_option(&text, name, value)
    });
    let voter = |node, silent_ms| MemberView {
        votes: true,
        ..member(node, silent_ms)
    };
    let mut live = NodeView {
        node: "alpha".to_owned(),
        term: 3,
        stall_tolerance_ms: Some(6_000),
        members: vec![voter("alpha", 0), voter("beta", 2_000)],
        ..NodeView::default()
    };
    let mut asked = Asked::default();
    change(&mut asked, &mut live);
    asked.live = Some(live);
    Answer::at(&Element::parse(&text).unwrap(), asked, 0).0
}

fn first_problem(answer: &Answer) -> String {
    let text = answer.lines().join("\n");
    for untrue in ["no-quorum-policy", "cluster takeover"] {
        assert!(!text.contains(untrue), "{text}");
    }
    answer.problems[0].to_string()
}

#[test]
fn a_pair_names_the_silent_node_and_what_happens_when() {
    let stall = answer(None, |_, live| live.alone = Some(Alone::FencesIn(14_500)));
    assert_eq!(stall.nodes[1].state, "unreachable");
    assert!(stall.notes.iter().all(|it| !it.what.contains("may lack")));
    expect![[r#"
        beta has been silent for 2 s, which may be a stall. Meanwhile alpha keeps its resources running, but starts nothing. If beta stays silent, alpha fences it in about 15 s, and then continues alone. If beta is only cut off, it may fence alpha first.
           -> wait; meanwhile check beta and the network to it"#]].assert_eq(&first_problem(&stall));

    let restarting = answer(None, |_, live| {
        live.members[1].state = "daemon-down".to_owned();
    });
    assert!(first_problem(&restarting).starts_with("The daemon of beta"));
    let back = answer(None, |_, live| live.members[1].silent_ms = 100);
    assert!(first_problem(&back).starts_with("alpha hears beta"));
    for (alone, votes) in [(Alone::FencesIn(0), true), (Alone::ForOthers, false)] {
        let fenced = answer(None, |_, live| {
            live.alone = Some(alone);
            let beta = &mut live.members[1];
            (beta.state, beta.known_off, beta.votes) = ("lost".to_owned(), true, votes);
        });
        assert!(first_problem(&fenced).starts_with("beta is known to be off"));
    }
}

#[test]
fn a_pair_promises_no_fencing_that_would_not_happen() {
    let says = |answer: Answer, words: &str| {
        let said = first_problem(&answer);
        assert!(
            said.contains(words) && !said.contains("fences it"),
            "{said}"
        );
    };
    let with = |name, value| answer(Some((name, value)), |_, _| ());
    says(with("maintenance-mode", "true"), "lost in about 4 s");
    says(with("fencing-enabled", "false"), "fencing is disabled");
    let paused = answer(None, |_, live| {
        live.pauses.push(PauseView {
            left_ms: 600_000,
            ..PauseView::default()
        });
    });
    says(paused, "which ends in 10 min");
    let weak = answer(None, |asked, _| {
        asked.fencing = Some(Fencing {
            enabled: true,
            devices: vec!["fence".to_owned()],
            unproven: vec!["beta".to_owned()],
            ..Fencing::default()
        });
    });
    says(weak, "no fence device can prove");
}

#[test]
fn a_pair_that_has_lost_a_node_in_a_pause_announces_no_fencing() {
    let paused = answer(None, |_, live| {
        live.alone = Some(Alone::FencesIn(0));
        (live.members[1].state, live.members[1].silent_ms) = ("lost".to_owned(), 60_000);
        live.pauses.push(PauseView {
            left_ms: 600_000,
            ..PauseView::default()
        });
    });
    let said = first_problem(&paused);
    assert!(said.contains("Fencing is paused"), "{said}");
    assert!(said.contains("systole fence enable"), "{said}");
}

#[test]
fn a_node_without_a_coordinator_may_lack_the_last_change() {
    let booted = answer(None, |_, live| {
        live.term = 0;
        live.members[1].state = "daemon-down".to_owned();
    });
    assert!(!booted.lines().join(" ").contains("fences it"));
    let words = "may lack the last acknowledged change";
    assert!(booted.lines().join(" ").contains(words));
    assert!(!shown_by_alpha(|_| ()).contains(words));
}

#[test]
fn a_rebooted_node_is_waited_for() {
    let rebooted = answer(Some(("startup-fencing", "false")), |asked, live| {
        asked.rebooting = vec!["beta".to_owned()];
        (live.quorate, live.coordinator) = (true, Some("alpha".into()));
        live.members[1].state = "off".to_owned();
    });
    let text = rebooted.lines().join(" ");
    assert!(text.contains("wait for its boot"), "{text}");
    assert!(!text.contains("check that it has power"), "{text}");
}

#[test]
fn a_missing_witness_is_not_called_harmless_without_a_quorum() {
    let alone = answer(None, |_, live| {
        live.members[1].state = "left".to_owned();
        live.members.push(MemberView {
            state: "lost".to_owned(),
            votes: true,
            witness: true,
            ..member("judge", 90_000)
        });
    });
    let text = alone.lines().join(" ");
    assert!(text.contains("its vote is missing"), "{text}");
    assert!(!text.contains("stops nothing"), "{text}");
}
