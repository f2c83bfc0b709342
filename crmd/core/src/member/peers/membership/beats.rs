//! Heartbeats to the other members, and the lease that their acknowledgements give.

use super::*;
use protocol::electorate::Majority;

impl Membership {
    /// Whether it is time for this node's heartbeats.
    pub(crate) fn is_beat_due(&self, now_ms: u64) -> bool {
        now_ms >= self.next_beat_ms
    }

    /// Sends a heartbeat to every peer, and plans the next ones.
    pub(crate) fn beat_to_all(
        &mut self,
        now_ms: u64,
        content: &BeatContent,
        out: &mut Vec<Command>,
    ) {
        self.next_beat_ms = now_ms + self.beat_interval_ms(content);
        for name in self.peers.keys() {
            self.beat_to(now_ms, name, content, out);
        }
    }

    /// Whether a heartbeat comes in time from a peer that is up, and says about the cluster what its last one said.
    pub(crate) fn is_repetition(&self, now_ms: u64, from: &str, beat: &Beat) -> bool {
        let in_time = |p: &&Peer| {
            p.reach == Reach::Up && now_ms < p.heard_ms + 2 * self.settings.heartbeat_interval_ms
        };
        let last = self
            .peer(from)
            .filter(in_time)
            .and_then(|p| p.beat.as_ref());
        last.is_some_and(|last| {
            (last.term, &last.coordinator) == (beat.term, &beat.coordinator)
                && (&last.stamp.life, last.stamp.incarnation)
                    == (&beat.stamp.life, beat.stamp.incarnation)
                && (&last.heard, last.storage_failing) == (&beat.heard, beat.storage_failing)
        })
    }

    /// The heartbeat interval. Followers send when their coordinator's heartbeat arrives, so that all nodes are awake
    /// at the same moments and idle in between. Their own interval is slightly longer, and matters only if that
    /// heartbeat is missing.
    pub(super) fn beat_interval_ms(&self, content: &BeatContent) -> u64 {
        let interval_ms = self.settings.heartbeat_interval_ms;
        let follows = content.coordinator.as_ref().is_some_and(|c| *c != self.me);
        interval_ms + if follows { interval_ms / 8 } else { 0 }
    }

    /// Makes the next heartbeats due at once.
    pub(crate) fn hurry(&mut self, now_ms: u64) {
        self.next_beat_ms = now_ms;
    }

    /// Sends a heartbeat to one peer now.
    pub(crate) fn beat_to(
        &self,
        now_ms: u64,
        to: &NodeName,
        content: &BeatContent,
        out: &mut Vec<Command>,
    ) {
        let Some(peer) = self.peers.get(to) else {
            return;
        };
        // A remote node knows only the full members.
        let is_known =
            |name: &NodeName, other: &Peer| !peer.is_remote() || !other.is_remote() || name == to;
        let heard = self
            .peers
            .iter()
            .filter(|(name, other)| is_known(name, other) && self.hears(now_ms, other));
        let beat = Beat {
            term: content.term,
            coordinator: content.coordinator.clone(),
            stamp: content.stamp.clone(),
            heard: heard.map(|(name, _)| name.clone()).collect(),
            sent_ms: now_ms,
            echo_ms: peer.beat.as_ref().map(|b| b.sent_ms),
            lease_ms: content.lease_ms,
            storage_failing: content.storage_failing,
            load: self.load,
            machine: content.machine,
        };
        out.push(Command::Send {
            to: to.clone(),
            message: Message::Beat(beat),
        });
    }

    /// Until when a coordinator in `term` is assured of a quorum: one lease from the sending time of the heartbeats that a
    /// majority of all voters has acknowledged (safety.md, 7 and 25). `known` are those that the log names.
    pub(crate) fn quorum_until<'a>(
        &self,
        now_ms: u64,
        term: Term,
        all: usize,
        known: impl Iterator<Item = &'a NodeName>,
    ) -> Option<u64> {
        let acked = |name: &NodeName| {
            if *name == self.me {
                return Some(now_ms);
            }
            let (acked_term, sent_ms) = self.peers.get(name)?.acked?;
            (acked_term == term).then_some(sent_ms)
        };
        let mut times: Vec<u64> = known.filter_map(acked).collect();
        times.sort_unstable_by(|a, b| b.cmp(a));
        let oldest = times.get(Majority::of(all).needed() - 1)?;
        Some(oldest + self.settings.lease_ms)
    }

    /// Extends this node's own lease by the quorum it was assured of as coordinator, even if it no longer coordinates.
    pub(crate) fn extend_lease(&mut self, until_ms: u64) {
        self.lease_end_ms = self.lease_end_ms.max(Some(until_ms));
    }

    /// End of the lease granted by a coordinator.
    pub(crate) fn lease_end(&self) -> Option<u64> {
        self.lease_end_ms
    }

    /// When something is due next.
    pub(crate) fn deadline(&self, now_ms: u64, first_contact_ms: u64) -> u64 {
        let retry_ms = now_ms + self.settings.heartbeat_interval_ms;
        let silence = self.peers.values().map(|p| {
            let due_ms = self.silence_deadline(p, first_contact_ms);
            if due_ms <= now_ms { retry_ms } else { due_ms }
        });
        silence.min().unwrap_or(u64::MAX).min(self.next_beat_ms)
    }
}
