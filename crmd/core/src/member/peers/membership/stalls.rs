//! How long a silence may last, and the stalls that ended in time.

use super::{Membership, Reach};
use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
};
use protocol::{ids::NodeName, settings::SHARE, view::Stall};
use std::collections::BTreeMap;

/// A stall is remembered for this long.
const REMEMBERED_MS: u64 = 3_600_000;
/// So many stalls of one node are remembered: the last, and the longest ones.
const MOST: usize = 8;

/// The stalls that were ridden out.
#[derive(Clone, Debug, Default)]
pub(super) struct Stalls {
    of: BTreeMap<NodeName, Vec<Stall>>,
    /// When this node itself last stood still. No peer is blamed for the silence before.
    stood_ms: u64,
}

impl Membership {
    /// The stall tolerance, unless this node has a fixed failure time-out.
    pub(crate) fn tolerance_ms(&self) -> Option<u64> {
        Some(self.tolerance.ms).filter(|ms| *ms > 0 && self.settings.follows.failure_timeout)
    }

    /// How long a peer may be silent, if its heartbeats have been on time.
    pub(crate) fn failure_timeout_ms(&self) -> u64 {
        let tolerance_ms = self.tolerance_ms();
        let tolerance_ms = tolerance_ms.filter(|_| !broken::is(Breakage::StallIsALoss));
        tolerance_ms.map_or(self.settings.failure_timeout_ms, |ms| {
            self.settings.failure_timeout_for(ms)
        })
    }

    /// The same at most, on any member.
    pub(crate) fn longest_timeout_ms(&self) -> u64 {
        let bound_ms = Some(self.tolerance.bound_ms).filter(|ms| *ms > 0);
        let longest_ms = bound_ms.map_or(0, |ms| self.settings.failure_timeout_for(ms));
        longest_ms.max(self.failure_timeout_ms())
    }

    /// How long a life may be silent if something else speaks for its end.
    pub(super) fn brief_timeout_ms(&self) -> u64 {
        self.failure_timeout_ms()
            .min(self.settings.failure_timeout_ms)
    }

    /// How long a new coordinator listens at least for a peer that has been silent.
    pub(super) fn listening_ms(&self) -> u64 {
        let brief_ms = self.brief_timeout_ms();
        let least_ms = 2 * self.settings.heartbeat_interval_ms;
        self.tolerance_ms()
            .map_or(brief_ms, |ms| (ms / 2).max(least_ms).min(brief_ms))
    }

    /// Notes that this node has not run for this long.
    pub(super) fn note_own_stall(&mut self, now_ms: u64, gap_ms: u64) {
        if gap_ms > 2 * self.settings.heartbeat_interval_ms {
            self.stalls.stood_ms = now_ms;
            if self.peers.values().any(|p| p.reach == Reach::Up) {
                self.note_stall(now_ms, &self.me.clone(), gap_ms);
            }
        }
    }

    /// Notes the silence that a peer ends, and logs it if it was a near miss.
    pub(crate) fn note_silence(&mut self, now_ms: u64, from: &str, out: &mut Vec<Command>) {
        let peer = self.peers.get_key_value(from);
        let Some((node, peer)) = peer.filter(|(_, p)| p.is_sole_speaker()) else {
            return;
        };
        let silent_ms = now_ms.saturating_sub(peer.spoke_ms.max(self.stalls.stood_ms));
        let (node, s) = (node.clone(), &self.settings);
        let text = match self.tolerance_ms() {
            Some(_) => self.note_stall(now_ms, &node, silent_ms).map(|stall| {
                format!("{node} {stall}: check its load and the network to it")
            }),
            None => (silent_ms >= s.failure_timeout_ms / 2).then(|| {
                format!(
                    "{node} was silent for {silent_ms} ms: check the network and its load; it counts as lost after {} \
                     to {} ms",
                    s.failure_timeout_ms,
                    s.failure_timeout_max_ms.max(s.failure_timeout_ms)
                )
            }),
        };
        let severity = Severity::Warning;
        out.extend(text.map(|text| Command::Log { severity, text }));
    }

    fn note_stall(&mut self, now_ms: u64, node: &NodeName, silent_ms: u64) -> Option<Stall> {
        let (allowed_ms, interval_ms) = (self.tolerance_ms()?, self.settings.heartbeat_interval_ms);
        // On average, the last sign of life was half a heartbeat interval before the stall began.
        let ms = silent_ms.saturating_sub(interval_ms / 2);
        if ms < (allowed_ms / SHARE).max(2 * interval_ms) {
            return None;
        }
        let stalls = self.stalls.of.entry(node.clone()).or_default();
        stalls.sort_by_key(|s| std::cmp::Reverse((now_ms < s.ended_ms + REMEMBERED_MS, s.ms)));
        stalls.truncate(MOST - 1);
        let stall = Stall {
            ms,
            allowed_ms,
            ended_ms: now_ms,
            ago_ms: 0,
        };
        stalls.push(stall);
        self.has_news = true;
        Some(stall)
    }

    /// The recent stalls of a node.
    pub(crate) fn stalls_of(&self, now_ms: u64, node: &str) -> Vec<Stall> {
        let stalls = self.stalls.of.get(node).into_iter().flatten();
        let dated = stalls.map(|stall| Stall {
            ago_ms: now_ms.saturating_sub(stall.ended_ms),
            ..*stall
        });
        dated.filter(|s| s.ago_ms < REMEMBERED_MS).collect()
    }

    pub(super) fn forget_stalls_of_strangers(&mut self) {
        let is_known = |node: &NodeName| *node == self.me || self.peers.contains_key(node);
        self.stalls.of.retain(|node, _| is_known(node));
    }
}
