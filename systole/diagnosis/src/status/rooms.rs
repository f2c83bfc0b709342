//! Which rooms the cluster can lose without losing its quorum.

use super::{Problem, Votes, problem};
use cib::Element;
use serde::Serialize;
use std::collections::BTreeMap;

/// The nodes with the same value of [`cib::rooms::ATTRIBUTE`].
#[derive(Debug, Serialize)]
pub(super) struct Room {
    name: String,
    nodes: Vec<String>,
    /// The other members have a quorum if all these nodes fail at once.
    can_be_lost: bool,
}

/// Returns the rooms, if the configuration names more than one.
pub(super) fn of(cib: &Element, votes: &Votes) -> Vec<Room> {
    let mut nodes_in: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (node, room) in cib::rooms::by_node(cib) {
        nodes_in.entry(room).or_default().push(node.to_owned());
    }
    if nodes_in.len() < 2 {
        return Vec::new();
    }
    let rooms = nodes_in.into_iter().map(|(name, nodes)| {
        let mut rest = votes.clone();
        nodes.iter().for_each(|node| rest.fails(node));
        Room {
            name: name.to_owned(),
            can_be_lost: rest.minority().is_none(),
            nodes,
        }
    });
    rooms.collect()
}

pub(super) fn line(rooms: &[Room]) -> Option<String> {
    let [can, cannot] = [true, false].map(|can_be_lost| names(rooms, can_be_lost));
    match (can.is_empty(), cannot.is_empty()) {
        (true, true) => None,
        (true, false) => Some("no room can be lost".to_owned()),
        (false, true) => Some(format!("room {can} can be lost")),
        (false, false) => Some(format!("room {can} can be lost, but not room {cannot}")),
    }
}

pub(super) fn note(rooms: &[Room]) -> Option<Problem> {
    let needed = names(rooms, false);
    (!needed.is_empty()).then(|| {
        problem(
            format!("The loss of room {needed} would leave no quorum, so the services would also stop in the other rooms."),
            "bring back any member that is away, or add a witness in a further room: systole cluster join ADDRESS --token TOKEN --witness",
        )
    })
}

fn names(rooms: &[Room], can_be_lost: bool) -> String {
    let some = rooms.iter().filter(|room| room.can_be_lost == can_be_lost);
    Vec::from_iter(some.map(|room| room.name.as_str())).join(" or ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node is named after its room, except the witness.
    fn said(voters: &str) -> (Option<String>, bool) {
        let node = |name: &str| {
            let room = &name[..1];
            format!(
                "<node uname='{name}'><instance_attributes><nvpair name='site' value='{room}'/></instance_attributes></node>"
            )
        };
        let nodes: String = voters
            .split(' ')
            .filter(|name| *name != "witness")
            .map(node)
            .collect();
        let cib = Element::parse(&format!(
            "<cib><configuration><nodes>{nodes}</nodes></configuration></cib>"
        ))
        .unwrap();
        let mut votes = Votes::default();
        voters.split(' ').for_each(|name| votes.returns(name));
        let rooms = of(&cib, &votes);
        (line(&rooms), note(&rooms).is_some())
    }

    #[test]
    fn a_room_can_be_lost_if_the_others_have_a_majority() {
        let line = |text: &str| Some(text.to_owned());
        assert_eq!(
            said("a1 a2 b1 b2 witness"),
            (line("room a or b can be lost"), false)
        );
        assert_eq!(
            said("a1 a2 b1"),
            (line("room b can be lost, but not room a"), true)
        );
        assert_eq!(said("a1 a2 b1 b2"), (line("no room can be lost"), true));
        assert_eq!(said("a1 a2 a3"), (None, false));
    }
}
