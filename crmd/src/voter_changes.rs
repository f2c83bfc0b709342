//! Changes the Raft membership to what the core wants, one change at a time; the latest request counts.

use crate::{
    raft_control::RaftControl,
    raft_types::{Membership, PeerNode, StoredMembership},
    state_machine::Raft,
};
use openraft::{ChangeMembers, EntryPayload, Precondition, async_runtime::watch::WatchReceiver};
use protocol::{ids::RaftId, member::Member};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::sync::watch;

/// Pause before a failed change is retried, while this node leads and still wants it.
const RETRY: Duration = Duration::from_millis(200);

/// Receives the membership that the core wants.
#[derive(Debug)]
pub(crate) struct VoterChanges {
    wish: watch::Sender<Option<Wish>>,
    members: Arc<Mutex<BTreeMap<RaftId, PeerNode>>>,
}

/// Who should vote and who should only follow the log.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Wish {
    voters: BTreeSet<RaftId>,
    learners: BTreeSet<RaftId>,
}

impl Wish {
    /// Returns the part of the change that is possible at once if some voters leave and others join. Removing a voter must
    /// not wait for a newcomer, which may never catch up.
    fn without_newcomers(&self, present: &BTreeSet<RaftId>) -> Option<Self> {
        let voters: BTreeSet<RaftId> = self.voters.intersection(present).copied().collect();
        let both = voters.len() < self.voters.len() && voters.len() < present.len();
        let others = self.voters.union(&self.learners);
        let learners = others.copied().filter(|id| !voters.contains(id)).collect();
        (both && !voters.is_empty()).then_some(Self { voters, learners })
    }
}

fn voters_now(raft: &Raft) -> BTreeSet<RaftId> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.membership_config.voter_ids().collect()
}

impl VoterChanges {
    /// Creates it without any request.
    pub(crate) fn new() -> Self {
        Self {
            wish: watch::channel(None).0,
            members: Arc::default(),
        }
    }

    /// Starts carrying out the changes.
    pub(crate) fn connect(&self, raft: Raft, control: &RaftControl) {
        let (wishes, members) = (self.wish.subscribe(), self.members.clone());
        control.spawn(change_all(raft, wishes, members));
    }

    /// Requests this membership.
    pub(crate) fn want(&self, voters: BTreeSet<RaftId>, learners: BTreeSet<RaftId>) {
        self.wish.send_replace(Some(Wish { voters, learners }));
    }

    /// Sets the addresses of members that may be added.
    pub(crate) fn set_members(&self, members: &[Member]) {
        let by_id = members.iter().map(|m| (m.raft_id, PeerNode::from(m)));
        *self.members.lock().unwrap_or_else(PoisonError::into_inner) = by_id.collect();
    }
}

impl Default for VoterChanges {
    fn default() -> Self {
        Self::new()
    }
}

async fn change_all(
    raft: Raft,
    mut wishes: watch::Receiver<Option<Wish>>,
    members: Arc<Mutex<BTreeMap<RaftId, PeerNode>>>,
) {
    while wishes.changed().await.is_ok() {
        loop {
            let Some(wish) = wishes.borrow_and_update().clone() else {
                break;
            };
            let known = || {
                members
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .clone()
            };
            let nodes = known();
            let present = voters_now(&raft);
            if let Some(fewer) = wish.without_newcomers(&present)
                && let Err(error) = set(&raft, &fewer).await
            {
                tracing::debug!(%error, ?fewer, "cannot remove leaving voters yet");
            }
            // A newcomer that does not catch up must not hold up a newer request. But a change that has begun is
            // completed, because half-way through it needs the majorities of both sets.
            let ready = tokio::select! {
                ready = gather(&raft, &wish, &nodes) => ready,
                () = superseded(&mut wishes, &wish, || known() != nodes) => { wishes.mark_changed(); break }
            };
            let step = match ready {
                Ok(()) => set(&raft, &wish).await,
                Err(error) => Err(error),
            };
            match step {
                Ok(()) => break,
                Err(_) if !raft.is_leader() => break,
                Err(error) => {
                    tracing::warn!(%error, ?wish, "cannot change the Raft membership; retrying");
                    if tokio::time::timeout(RETRY, wishes.changed()).await.is_ok() {
                        wishes.mark_changed();
                        break;
                    }
                }
            }
        }
    }
}

/// Waits for another request, or for the same one once members have `moved`. The core repeats a request every second until
/// it is met: if that began the work anew, a change that takes longer would never end.
async fn superseded(
    wishes: &mut watch::Receiver<Option<Wish>>,
    wish: &Wish,
    moved: impl Fn() -> bool,
) {
    while wishes.changed().await.is_ok() {
        let is_same = wishes.borrow_and_update().as_ref() == Some(wish);
        if !is_same || moved() {
            return;
        }
    }
}

/// Adds missing members as learners and waits until new voters have caught up.
async fn gather(
    raft: &Raft,
    wish: &Wish,
    nodes: &BTreeMap<RaftId, PeerNode>,
) -> Result<(), String> {
    let present = raft.metrics().borrow_watched().membership_config.clone();
    for id in wish.voters.union(&wish.learners) {
        let Some(node) = nodes.get(id) else {
            return Err(format!("no address is known for Raft id {id}"));
        };
        add(raft, &present, *id, node, wish.voters.contains(id)).await?;
    }
    Ok(())
}

/// Sets the voters, and removes members that are in neither set.
async fn set(raft: &Raft, wish: &Wish) -> Result<(), String> {
    let present = raft.metrics().borrow_watched().membership_config.clone();
    let nodes = present.nodes().map(|(id, node)| (*id, node.clone()));
    let (nodes, mut last_membership_log_id) = (BTreeMap::from_iter(nodes), *present.log_id());
    for sets in steps(present.get_joint_config(), &wish.voters) {
        let next = Membership::new(sets, nodes.clone()).map_err(|e| e.to_string())?;
        let unchanged = Precondition::LastMembershipLogId {
            last_membership_log_id,
        };
        let appended = raft.append_membership(next, EntryPayload::Blank, [unchanged]);
        last_membership_log_id = Some(appended.await.map_err(|e| e.to_string())?.log_id);
    }
    let stays = |id: &RaftId| wish.voters.contains(id) || wish.learners.contains(id);
    let gone: BTreeSet<RaftId> = raft
        .metrics()
        .borrow_watched()
        .membership_config
        .nodes()
        .map(|(id, _)| *id)
        .filter(|id| !stays(id))
        .collect();
    if !gone.is_empty() {
        raft.change_membership(ChangeMembers::RemoveNodes(gone), true)
            .await
            .map_err(|e| e.to_string())?;
    }
    Ok(())
}

/// Returns the memberships that lead to these voters. The old voters have to commit the first, so their logs show that they may
/// no longer vote (safety.md, 15 and 41). openraft would skip that step where any two majorities overlap, as from two voters to one.
fn steps(present: &[BTreeSet<RaftId>], voters: &BTreeSet<RaftId>) -> Vec<Vec<BTreeSet<RaftId>>> {
    let last = present.last().filter(|_| !present.contains(voters));
    let joint = last.map(|last| vec![last.clone(), voters.clone()]);
    let end = Some(vec![voters.clone()]).filter(|end| end != present);
    joint.into_iter().chain(end).collect()
}

/// Adds `id`; waits for a future voter until it has caught up.
async fn add(
    raft: &Raft,
    present: &StoredMembership,
    id: RaftId,
    node: &PeerNode,
    shall_vote: bool,
) -> Result<(), String> {
    let votes = present.voter_ids().any(|v| v == id);
    match present.get_node(&id) {
        Some(_) if votes || !shall_vote => Ok(()),
        _ => raft
            .add_learner(id, node.clone(), shall_vote)
            .await
            .map(drop),
    }
    .map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_passes_through_both_sets() {
        let [one, two, three] = [1, 2, 3].map(|count| BTreeSet::from_iter(1..=count));
        let (pair, joint) = ([two.clone()], [two.clone(), one.clone()]);
        assert_eq!(steps(&pair, &one), [joint.to_vec(), vec![one.clone()]]);
        assert_eq!(steps(&joint, &one), [[one.clone()]]);
        assert_eq!(steps(&joint, &two), [[two.clone()]]);
        assert_eq!(steps(&joint, &three)[0], [one, three]);
        assert!(steps(&pair, &two).is_empty());
    }

    #[test]
    fn who_leaves_does_not_wait_for_who_comes() {
        let wish = Wish {
            voters: [1, 3, 4].into(),
            learners: [5].into(),
        };
        let fewer = wish.without_newcomers(&[1, 2, 3].into()).unwrap();
        assert_eq!(fewer.voters, [1, 3].into());
        assert_eq!(fewer.learners, [4, 5].into());
        assert_eq!(wish.without_newcomers(&[1, 3].into()), None, "nobody goes");
        assert_eq!(
            wish.without_newcomers(&[1, 2, 3, 4].into()),
            None,
            "nobody comes"
        );
    }

    #[tokio::test]
    async fn only_another_request_ends_the_work_on_one() {
        let wish = |learners: &[RaftId]| Wish {
            voters: BTreeSet::new(),
            learners: learners.iter().copied().collect(),
        };
        let (first, other) = (wish(&[]), wish(&[RaftId::default()]));
        for (next, moved, ends) in [
            (&first, false, false),
            (&first, true, true),
            (&other, false, true),
        ] {
            let (sender, mut wishes) = watch::channel(Some(first.clone()));
            sender.send_replace(Some(next.clone()));
            let waiting = superseded(&mut wishes, &first, || moved);
            let waited = tokio::time::timeout(Duration::from_millis(10), waiting).await;
            assert_eq!(waited.is_ok(), ends, "{next:?}, moved: {moved}");
        }
    }
}
