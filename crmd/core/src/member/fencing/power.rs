//! Detects power loss: when a node falls silent, its fence devices are asked, and "off" proves that it is down without
//! fencing it and without waiting (safety.md, 3).
//!
//! A device may watch another machine's outlet, or report "off" for whatever it cannot reach. So its "off" counts only
//! if it reported the node "on" in its current life while the node was heard, and has not been reconfigured since.
//! The "off" of a delegated device never counts. Its answers only show that it can be reached.

use super::{evidence::Proofs, pauses::ActivePauses, policy::Policy, sbd::Sbd};
use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    input::DeviceSays,
    invariant::{Checked, ensure},
    member::{Outbox, peers::roster::Roster},
    membership::{HEARD_BEATS, Peer, Reach},
};
use protocol::ids::{NodeName, RaftId};
use std::collections::{BTreeMap, BTreeSet};

/// Delay before asking again about a node that stays silent, or about which no device has answered; doubled each time.
const AGAIN_MS: u64 = 500;
/// Longest delay between two such questions.
const AGAIN_MAX_MS: u64 = 5_000;
/// How long a device that had stopped answering must answer again before it is used. Whatever cut it off from this node
/// may also have separated the two nodes, and they may find each other again a moment later.
const SETTLED_MS: u64 = 3_000;
/// Minimum time between two questions about a node that is heard, whatever else changes.
const SOONEST_MS: u64 = 10_000;
/// The same as long as no device has reported it "on", or after a change of the devices: a new one has yet to report it.
const FIRST_MS: u64 = 2_000;
/// Number of consecutive unanswered questions about a node that is heard after which earlier "on" reports are
/// discarded: its devices were replaced, or no longer report its power.
const GONE_AFTER: u32 = 3;

/// What decides whose devices are asked, and what their answers are worth.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) proofs: Proofs<'a>,
    pub(crate) sbd: Sbd<'a>,
    pub(crate) pauses: ActivePauses<'a>,
    pub(crate) policy: Policy,
    pub(crate) scope: Scope<'a>,
}

/// The nodes that this one might have to replace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope<'a> {
    Nobody,
    Coordinator(&'a NodeName),
    Everybody,
}

/// What fence devices have reported about other nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Power {
    nodes: BTreeMap<NodeName, Watched>,
}

#[derive(Clone, Debug, Default)]
struct Watched {
    /// The life that the other fields refer to.
    life_number: u64,
    /// Devices (id and configuration) that have reported it "on".
    on: BTreeSet<(String, u64)>,
    /// Those of them that have since reported it "off" while it seemed to be heard, and when. It may have lost its power a moment
    /// before, so they are wrong only if it is heard again.
    doubted: BTreeMap<(String, u64), u64>,
    /// Some have reported it "on" at any time since the last fencing pause.
    was_ever_on: bool,
    /// Some had done so before a fencing pause. That proves nothing any more, but they are expected to answer.
    was_on_before_pause: bool,
    /// The devices have answered while it was heard, or failed to again and again.
    was_tried: bool,
    open: Option<Question>,
    asked_ms: Option<u64>,
    next_ms: u64,
    /// The devices have changed. The next answer may still be from the old ones, because stonithd learns of a change by itself.
    asks_twice: bool,
    /// When a device first reported it "off", if none has reported "on" since.
    off_ms: Option<u64>,
    /// When any device last reported it "off", believed or not.
    last_off_ms: Option<u64>,

    /// Number of questions since it fell silent.
    doubts: u32,
    /// Since when its devices have answered during the current silence, without two misses in a row.
    answer_since_ms: Option<u64>,
    /// Its devices left a question unanswered during the current silence.
    was_deaf: bool,
    /// Number of consecutive questions that no device has answered; the device may only just have started.
    unanswered: u32,
    /// Number of questions that have timed out during the current silence. Each gives the next one more time.
    timeouts: u64,
    /// People have been told that its devices do not answer during the current silence.
    is_alerted: bool,
}

impl Watched {
    /// The time for the next question. It grows, because the only device that is left may be a slow one.
    fn timeout_ms(&self, seen: &Observed<'_>) -> u64 {
        let usual_ms = seen.roster().settings.power_timeout_ms;
        (usual_ms * (1 + self.timeouts))
            .min(seen.policy.timeout_ms)
            .max(usual_ms)
    }

    /// Whether its devices are known to answer questions about its power. A delegated one does not count: its status may fail
    /// although it would take an order, for example because the guest has moved.
    fn is_reported(&self, seen: &Observed<'_>) -> bool {
        let mut devices = self.on.iter();
        devices.any(|(device, _)| !seen.proofs.devices.is_delegated(device))
            || self.was_on_before_pause
    }

    /// Stops believing the devices that have reported the node "off" before it was last heard.
    fn drop_refuted(&mut self, heard_ms: u64) {
        let is_refuted = |at_ms: &u64| *at_ms < heard_ms;
        self.on
            .retain(|device| !self.doubted.get(device).is_some_and(is_refuted));
        self.doubted.retain(|_, at_ms| !is_refuted(at_ms));
    }

    /// Forgets every report: during a fencing pause someone may be working on the devices, and their outlets may differ
    /// afterwards.
    fn pause(&mut self, seen: &Observed<'_>) {
        *self = Self {
            life_number: self.life_number,
            was_on_before_pause: self.is_reported(seen),
            ..Self::default()
        };
    }
}

/// When the devices of a silent node may be used.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Readiness {
    /// Since when they have answered.
    since_ms: Option<u64>,
    /// They left a question unanswered before that.
    pub(crate) was_deaf: bool,
    /// The longest that another node takes to use devices that were silent for as long.
    pub(crate) longest_ms: u64,
}

impl Readiness {
    /// When they will have answered for this long, and for long enough to be used.
    pub(crate) fn after(self, wait_ms: u64) -> u64 {
        let settles_ms = if self.was_deaf { SETTLED_MS } else { 0 };
        self.since_ms.map_or(0, |at| at + wait_ms.max(settles_ms))
    }
}

#[derive(Clone, Copy, Debug)]
struct Question {
    asked_ms: u64,
    in_doubt: bool,
}

/// A report that a silent node is off, by a device that is known to watch it.
pub(crate) struct OffReport {
    pub(crate) device: String,
    /// When a device first said so.
    first_ms: u64,
    /// When the node was last heard.
    spoke_ms: u64,
}

impl Power {
    /// What always holds.
    pub(crate) fn check(&self, me: &NodeName) -> Checked {
        let holds = self.nodes.values().all(|w| w.on.is_empty() || w.was_tried);
        ensure(
            holds,
            "only reports about a heard node make a device credible",
        )?;
        let holds = !self.nodes.contains_key(me);
        ensure(holds, "a node does not ask about its own power")
    }

    /// Forgets a node that is no longer a member, or was replaced by another machine.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.nodes.remove(node);
    }

    /// Brings the next questions forward, because a configuration change may have changed the devices.
    pub(crate) fn ask_anew(&mut self, have_devices_changed: bool) {
        for watched in self.nodes.values_mut() {
            watched.asks_twice |= have_devices_changed;
            let pause_ms = match watched.on.is_empty() || have_devices_changed {
                true => FIRST_MS,
                false => SOONEST_MS,
            };
            let soonest_ms = watched.asked_ms.map_or(0, |at| at + pause_ms);
            watched.next_ms = watched.next_ms.min(soonest_ms);
        }
    }

    /// Asks about the nodes that this node might have to replace.
    pub(crate) fn step(&mut self, seen: &Observed<'_>, out: &mut Outbox) {
        if !seen.policy.may_fence_alone || seen.roster().settings.power_check_ms == 0 {
            return;
        }
        let ms = seen.roster().ms();
        let nodes = self.nodes.iter_mut();
        let paused = nodes.filter(|(node, _)| seen.pauses.fencing_returns_ms(node) > ms);
        paused.for_each(|(_, watched)| watched.pause(seen));

        for node in seen.watched() {
            let Some(in_doubt) = seen.is_doubtful(&node) else {
                continue;
            };
            let life_number = seen.roster().life_to_end(&node);
            let watched = self.nodes.entry(node.clone()).or_default();
            if watched.life_number != life_number {
                *watched = Watched {
                    life_number,
                    ..Watched::default()
                };
            }
            watched.drop_refuted(seen.roster().membership.last_word_ms(&node));
            let begins = in_doubt && watched.doubts == 0;
            let is_open = watched.open.is_some_and(|q| q.in_doubt || !begins);
            if is_open || !begins && watched.next_ms > ms {
                continue;
            }
            watched.doubts = if in_doubt { watched.doubts + 1 } else { 0 };
            if begins {
                (watched.answer_since_ms, watched.off_ms) = (None, None);
                watched.was_deaf = false;
            }
            if begins || !in_doubt {
                (watched.timeouts, watched.is_alerted) = (0, false);
            }
            let asked_ms = ms;
            watched.open = Some(Question { asked_ms, in_doubt });
            watched.asked_ms = Some(ms);
            out.push(Command::AskPower {
                target: node,
                in_doubt,
                timeout_ms: watched.timeout_ms(seen),
            });
        }
    }

    /// Whether fence devices can prove each of these nodes off; `None`: that is not known yet. This node's own devices
    /// are assumed to be like the others'.
    pub(crate) fn can_prove_off(
        &self,
        roster: &Roster<'_>,
        policy: Policy,
        voters: &BTreeSet<RaftId>,
    ) -> Option<bool> {
        if !policy.is_enabled || roster.settings.power_check_ms == 0 {
            return Some(false);
        }
        let names = voters.iter().filter_map(|id| roster.name_of(*id));
        let mut is_known = true;
        for node in names.filter(|n| *n != roster.me()) {
            match self.nodes.get(node).filter(|w| w.was_tried) {
                Some(watched) if watched.on.is_empty() => return Some(false),
                Some(_) => {}
                None => is_known = false,
            }
        }
        is_known.then_some(true)
    }

    /// When the next question is due.
    pub(crate) fn deadline(&self, seen: &Observed<'_>) -> Option<u64> {
        if !seen.policy.may_fence_alone || seen.roster().settings.power_check_ms == 0 {
            return None;
        }
        let due = |node: &NodeName| {
            let watched = self.nodes.get(node);
            let next_ms = watched.map_or(0, |w| w.next_ms);
            match seen.is_doubtful(node)? {
                false => {
                    let doubt_ms = seen.doubt_ms(seen.roster().membership.peer(node)?);
                    let is_open = watched.is_some_and(|w| w.open.is_some());
                    let next_ms = if is_open { u64::MAX } else { next_ms };
                    Some(next_ms.min(doubt_ms))
                }
                true => watched.is_some_and(|w| w.open.is_none()).then_some(next_ms),
            }
        };
        let times = seen.watched().into_iter().filter_map(|n| due(&n));
        times.filter(|at| *at > seen.roster().ms()).min()
    }

    /// What is known about a node in its present life, if its devices are known to answer. SBD is never asked, and works while all
    /// others are silent.
    fn reported(&self, seen: &Observed<'_>, node: &NodeName) -> Option<&Watched> {
        let watched = self
            .nodes
            .get(node)
            .filter(|_| !seen.sbd.obeys_a_message(node));
        watched.filter(|w| w.is_reported(seen) && w.life_number == seen.roster().life_to_end(node))
    }

    /// When the devices of a silent node may be used; `None`: they do not answer. Devices that answered before but are
    /// silent too may come back at the same moment as the node, for example when a switch restarts, and fencing would
    /// then hit a healthy node.
    pub(crate) fn readiness(&self, seen: &Observed<'_>, node: &NodeName) -> Option<Readiness> {
        let Some(watched) = self.reported(seen, node) else {
            return Some(Readiness::default());
        };
        let since_ms = watched.answer_since_ms.filter(|_| watched.unanswered == 0);
        since_ms.is_some().then_some(Readiness {
            since_ms,
            was_deaf: watched.was_deaf,
            longest_ms: watched.timeout_ms(seen) + AGAIN_MAX_MS + SETTLED_MS,
        })
    }

    /// Whether the devices of a silent node used to answer but left the last question unanswered.
    pub(crate) fn is_device_deaf(&self, seen: &Observed<'_>, node: &NodeName) -> bool {
        let watched = self.reported(seen, node);
        watched.is_some_and(|w| w.was_deaf && w.answer_since_ms.is_none())
    }

    /// Returns true once in each silence, when the devices have left two questions in a row unanswered.
    pub(crate) fn has_just_given_up(&mut self, seen: &Observed<'_>, node: &NodeName) -> bool {
        let is_deaf = self.is_device_deaf(seen, node);
        let watched = self
            .nodes
            .get_mut(node)
            .filter(|w| is_deaf && w.unanswered >= 2);
        watched.is_some_and(|w| !std::mem::replace(&mut w.is_alerted, true))
    }

    /// Whether people should be told that the devices of a node have stopped answering.
    pub(crate) fn are_devices_silent(&self, seen: &Observed<'_>, node: &NodeName) -> bool {
        let watched = self.nodes.get(node);
        seen.policy.may_fence_alone
            && watched.is_some_and(|w| w.was_ever_on && w.unanswered >= 2)
            && !seen.proofs.devices.are_never_asked()
    }

    /// Whether a device has reported a node "off" since it was last heard.
    pub(crate) fn is_reported_off(&self, roster: &Roster<'_>, node: &NodeName) -> bool {
        let off_ms = self.nodes.get(node).and_then(|w| w.last_off_ms);
        off_ms.is_some_and(|off_ms| off_ms > roster.membership.last_word_ms(node))
    }

    /// Handles the devices' answers, or the lack of them. Returns a credible report that the node is off.
    pub(crate) fn take_answers(
        &mut self,
        seen: &Observed<'_>,
        node: &NodeName,
        said: &[DeviceSays],
        is_miswired: impl Fn(&str) -> bool,
    ) -> Option<OffReport> {
        let (ms, life_number) = (seen.roster().ms(), seen.roster().life_to_end(node));
        let is_heard = seen.is_doubtful(node) == Some(false);
        let check_ms = seen.roster().settings.power_check_ms;
        let spoke_ms = seen
            .roster()
            .membership
            .last_word_ms(node)
            .max(seen.roster().woke_ms);
        let miswired = said.iter().filter(|s| is_miswired(&s.device));
        let miswired: Vec<&DeviceSays> = miswired.collect();

        let watched = self.nodes.get_mut(node)?;
        let question = watched.open.take()?;
        watched.drop_refuted(spoke_ms);
        watched.unanswered = if said.is_empty() {
            watched.unanswered + 1
        } else {
            0
        };
        watched.next_ms = match (question.in_doubt, watched.unanswered) {
            (true, 0) => ms + (AGAIN_MS << watched.doubts.min(8)).min(AGAIN_MAX_MS),
            (true, times) => ms + (AGAIN_MS << times.min(8)).min(AGAIN_MAX_MS),
            (false, 0) if said.iter().any(|s| !s.is_on) => ms + SOONEST_MS,
            (false, 0) if std::mem::take(&mut watched.asks_twice) => ms + FIRST_MS.min(check_ms),
            (false, 0) => ms + check_ms,
            (false, times) => ms + (AGAIN_MS << times.min(16)).min(check_ms),
        };
        if watched.life_number != life_number {
            return None;
        }
        if said.iter().any(|s| !s.is_on) {
            watched.last_off_ms = Some(ms);
        }
        watched.was_deaf |= question.in_doubt && said.is_empty();
        let has_timed_out =
            said.is_empty() && ms >= question.asked_ms + watched.timeout_ms(seen) * 9 / 10;
        watched.timeouts += u64::from(question.in_doubt && has_timed_out);
        watched.answer_since_ms = match watched.unanswered {
            0 => watched.answer_since_ms.or(Some(ms)),
            1 => watched.answer_since_ms,
            _ => None,
        };
        if is_heard {
            self.heard_node_is(seen, node, said);
            return None;
        }
        let knows = |s: &&DeviceSays| {
            watched.on.contains(&(s.device.clone(), s.config_hash))
                && !miswired.contains(s)
                && !seen.proofs.devices.is_delegated(&s.device)
                || broken::is(Breakage::AnyOffIsProof)
        };
        let off = said.iter().filter(|s| !s.is_on).find(knows)?;
        if spoke_ms >= question.asked_ms || said.iter().any(|s| s.is_on) {
            watched.off_ms = None;
            return None;
        }
        let first_ms = *watched.off_ms.get_or_insert(ms);
        Some(OffReport {
            device: off.device.clone(),
            first_ms,
            spoke_ms,
        })
    }

    /// Whether a report proves that the node is down. If it does not yet, the devices are asked again.
    pub(crate) fn confirm_off(
        &mut self,
        roster: &Roster<'_>,
        node: &NodeName,
        off: &OffReport,
        is_heard_elsewhere: bool,
        out: &mut Outbox,
    ) -> bool {
        let (ms, confirm_ms) = (roster.ms(), roster.settings.power_confirm_ms);
        let fresh_ms = (HEARD_BEATS + 1) * roster.settings.heartbeat_interval_ms;
        let Some(watched) = self.nodes.get_mut(node) else {
            return false;
        };
        if ms < off.first_ms + confirm_ms {
            watched.next_ms = off.first_ms + confirm_ms;
            return false;
        }
        if is_heard_elsewhere {
            // For a moment, that may be old news.
            if ms < off.first_ms + fresh_ms {
                watched.next_ms = ms + confirm_ms.max(1);
            }
            return false;
        }
        let text = format!(
            "{node} is down: silent for {} ms, and {} reports it off",
            ms.saturating_sub(off.spoke_ms),
            off.device
        );
        out.log(Severity::Warning, text);
        true
    }

    /// Checks the reports about a node that is heard: they show whether the devices watch the right machine.
    fn heard_node_is(&mut self, seen: &Observed<'_>, node: &NodeName, said: &[DeviceSays]) {
        let Some(watched) = self.nodes.get_mut(node) else {
            return;
        };
        watched.doubts = 0;
        watched.was_tried |= !said.is_empty() || watched.unanswered >= GONE_AFTER;
        if watched.unanswered >= GONE_AFTER {
            watched.on.clear();
        }
        if watched.was_tried {
            watched.was_on_before_pause = false;
        }
        if !said.is_empty() {
            // A device that has been removed will never answer again.
            watched
                .on
                .retain(|(level, _)| seen.proofs.devices.are_configured(level));
        }
        for says in said {
            let device = (says.device.clone(), says.config_hash);
            match says.is_on {
                true => {
                    watched.doubted.remove(&device);
                    watched.on.insert(device);
                }
                false => {
                    watched.doubted.entry(device).or_insert(seen.roster().ms());
                }
            }
            watched.was_ever_on |= says.is_on;
        }
    }
}

impl<'a> Observed<'a> {
    fn roster(&self) -> &Roster<'a> {
        &self.proofs.roster
    }

    fn watched(&self) -> Vec<NodeName> {
        let roster = self.roster();
        let is_in_scope = |name: &NodeName| match self.scope {
            Scope::Nobody => false,
            Scope::Coordinator(coordinator) => coordinator == name,
            Scope::Everybody => true,
        };
        let members = roster.nodes.iter().filter(|(name, m)| {
            *name != roster.me() && m.is_active() && !roster.is_witness(name) && is_in_scope(name)
        });
        let members =
            members.filter(|(name, _)| self.pauses.fencing_returns_ms(name) <= roster.ms());
        members.map(|(name, _)| name.clone()).collect()
    }

    /// Whether a node is silent; `None`: there is no point in asking.
    pub(crate) fn is_doubtful(&self, node: &NodeName) -> Option<bool> {
        let peer = self.roster().membership.peer(node)?;
        match peer.reach {
            Reach::Up => Some(self.roster().ms() >= self.doubt_ms(peer)),
            Reach::Lost { .. }
                if self.proofs.known_off(node).is_some() || self.proofs.is_shot_at(node) =>
            {
                None
            }
            Reach::Lost { .. } => Some(true),
            Reach::Unknown | Reach::DaemonDown { .. } => None,
        }
    }

    /// When the first doubt about a peer comes: as soon as one heartbeat is missing, unless they have been late.
    fn doubt_ms(&self, peer: &Peer) -> u64 {
        let missing_ms = self.roster().settings.heartbeat_interval_ms * 11 / 8;
        peer.spoke_ms.max(self.roster().woke_ms)
            + missing_ms
            + self.roster().membership.slack_ms(peer) / 4
    }
}
