//! A takeover on a person's order, although nothing proves that the missing members are down (safety.md, 21). They are removed, so
//! that they cannot come back with a diverged log.

use super::takeover::LogPositions;
use crate::{
    command::{Command, Severity, Takeover},
    entry::Entry,
    member::{Outbox, peers::roster::Roster, quorum::Quorum},
    status::Statuses,
    stored::entries::TAKEOVER_INTENT,
};
use protocol::{
    confirmation::Confirmation,
    fencing::Grade,
    ids::{NodeName, RaftId},
};
use std::collections::BTreeSet;

/// Why a person cannot make this node lead alone now.
pub(crate) fn obstacle(
    quorum: &Quorum<'_>,
    statuses: Statuses<'_>,
    positions: &LogPositions,
    has_lease: bool,
) -> Option<String> {
    let roster = &quorum.roster;
    if roster.is_witness(roster.me()) {
        return Some("this node is a witness and cannot run resources: use another node".into());
    }
    let members = roster.members.keys();
    let undecided = members.filter(|n| !roster.may_return(n) && !roster.is_gone(n));
    let awaited = Vec::from_iter(undecided.map(|n| &**n)).join(", ");
    if !awaited.is_empty() || !quorum.has_listened() {
        return Some(format!(
            "this daemon has just started and is still looking for members ({awaited}): try again in a few seconds"
        ));
    }
    positions.who_may_know_more(quorum, statuses, has_lease)
}

/// The members that the takeover removes. A node that keeps its diverged log shares it with nobody.
pub(crate) fn missing(roster: &Roster<'_>, has_diverged: bool) -> Vec<(NodeName, RaftId)> {
    let others = roster.members.iter().filter(|(n, _)| *n != roster.me());
    let gone = others.filter(|(n, _)| has_diverged || !roster.may_return(n));
    gone.map(|(node, m)| (node.clone(), m.member.raft_id))
        .collect()
}

/// Asks Raft to go on without these members.
pub(crate) fn go_on(
    roster: &Roster<'_>,
    wall_s: i64,
    who: &str,
    gone: &[(NodeName, RaftId)],
    out: &mut Outbox,
) {
    let mut entries = Vec::new();
    for (node, raft_id) in gone {
        let life_number = roster.life_to_end(node);
        let text = format!(
            "{who} ordered {} to lead alone: {node} (life {life_number}) is declared down, NOT verified, and \
             removed from the cluster",
            roster.me()
        );
        out.log(Severity::Error, text);
        entries.push(Entry::FenceResult {
            intent: format!("{TAKEOVER_INTENT}{raft_id}-{life_number}"),
            target: node.clone(),
            life_number,
            result: Ok(Grade::Human),
            device: who.to_owned(),
            by: None,
            at_s: wall_s,
            proven: Some(Confirmation::Human),
            is_takeover: true,
        });
        entries.push(Entry::MemberRemoved { node: node.clone() });
    }
    out.push(Command::TakeOver(Takeover {
        with: BTreeSet::new(),
        down: gone.iter().map(|(_, raft_id)| *raft_id).collect(),
        facts: entries,
        by_person: true,
    }));
}
