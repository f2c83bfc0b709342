//! Tells a machine whose boot counter has gone back from a clone (safety.md, 17).
//!
//! Both send heartbeats that are ignored. The log gives the restored machine another number, but it may need that machine's vote first.

use super::{Membership, Peer};
use crate::message::Beat;

impl Membership {
    /// Follows the heartbeats under a peer's name. Returns whether another boot has long taken the place of the known one, although
    /// its number is not higher. A boot beside which the known one has answered is a clone, and never does.
    pub(crate) fn note_boot(&mut self, now_ms: u64, from: &str, beat: &Beat) -> bool {
        let (life, timeout_ms) = (&beat.stamp.life, self.failure_timeout_ms());
        let Some(peer) = self.peers.get_mut(from) else {
            return false;
        };
        let known = peer.identity.as_ref().map(|known| &known.life);
        let before = peer.restored.take();
        if known.is_none_or(|known| known.id == life.id || known.number < life.number) {
            let outlived =
                before.filter(|(id, since_ms)| *id != life.id && beat.echo_ms > Some(*since_ms));
            peer.copy = peer.copy.take().or(outlived.map(|(id, _)| id));
            return false;
        }
        let since_ms = before
            .filter(|(id, _)| *id == life.id)
            .map_or(now_ms, |(_, ms)| ms);
        peer.restored = Some((life.id.clone(), since_ms));
        since_ms + timeout_ms <= now_ms && !peer.is_copy(life)
    }

    /// Forgets which life of a peer was heard, as a restart of this daemon would.
    pub(crate) fn forget_life(&mut self, now_ms: u64, node: &str) {
        if let Some(peer) = self.peers.get_mut(node) {
            *peer = Peer::unknown(now_ms, peer.raft_id);
        }
    }
}
