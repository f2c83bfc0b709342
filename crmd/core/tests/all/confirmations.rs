//! What becomes of a person's word that a node is down, if it is given while there is no quorum.

use crate::stage::*;
use crmd_core::{entry::Entry, input::Input, message::Message};
use protocol::{
    fencing::Grade,
    ids::RequestId,
    request::{Request, Response},
};

fn confirm(node: &str) -> Request {
    let (target, origin) = (node.into(), "root/stonith_admin".to_owned());
    Request::ConfirmDown { target, origin }
}

fn is_confirmed(stage: &Stage, node: &str) -> bool {
    stage.node.replicated().members[node].ended_by_word
}

/// c is lost, and a and b elect nobody for a while. a takes the word about c itself.
fn confirmed_without_quorum() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(option("lost-voter-policy", "continue"));
    stage.ask(option("stonith-enabled", "false"));
    stage.heard.remove("c");
    (stage.term, stage.leader) = (TERM + 1, "nobody");
    let (term, leader) = (stage.term, None);
    stage.tell(Input::Leader { term, leader });
    for _ in 0..50 {
        stage.hear("b", Message::Position(Box::default()));
        stage.pass(200);
    }
    stage.ask(confirm("c"));
    assert_eq!(stage.answers.last(), Some(&Response::Done));
    assert!(!is_confirmed(&stage, "c"));
    stage
}

#[test]
fn a_confirmation_outlasts_the_return_of_the_quorum() {
    let mut stage = confirmed_without_quorum();
    stage.lead(TERM + 2);
    stage.pass(2_000);
    assert!(is_confirmed(&stage, "c"));
}

#[test]
fn a_confirmation_is_dropped_when_its_node_is_heard() {
    let mut stage = confirmed_without_quorum();
    stage.hear("c", Message::Position(Box::default()));
    stage.lead(TERM + 2);
    stage.pass(2_000);
    assert!(!is_confirmed(&stage, "c"));
}

/// a went on alone on a person's word about b, and has booted since. The word that c forwards may be older than that boot.
#[test]
fn a_voter_that_has_booted_asks_for_its_own_confirmation() {
    let mut stage = Stage::in_life(life(2, "again"));
    stage.heard.remove("b");
    for node in ["a", "b"] {
        let (node, life) = (node.into(), life(1, node));
        stage.apply(Entry::Admitted { node, life });
    }
    stage.apply(Entry::FenceResult {
        intent: "word".to_owned(),
        target: "b".into(),
        life_number: 1,
        result: Ok(Grade::Human),
        device: "root".to_owned(),
        by: None,
        at_s: 0,
        proven: None,
        is_takeover: false,
    });
    let (voters, learners) = (vec![[1].into()], [3].into());
    stage.tell(Input::RaftMembers { voters, learners });
    stage.lead(TERM);
    stage.pass(3_000);
    let (node, unique) = ("c".to_owned(), "1".to_owned());
    let (id, request_id, request) = (1, RequestId { node, unique }, confirm("b"));
    stage.hear(
        "c",
        Message::Forward {
            id,
            request_id,
            request,
        },
    );
    let refusal = stage.said.iter().find_map(|(_, message)| match message {
        Message::ForwardReply {
            response: Response::Refused(refusal),
            ..
        } => Some(&refusal.text),
        _ => None,
    });
    assert!(
        refusal.is_some_and(|text| text.ends_with("confirm it on a")),
        "{refusal:?}"
    );
}
