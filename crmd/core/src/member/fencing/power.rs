//! Detects power loss: when a node falls silent, its fence devices are asked, and "off" proves that it is down without
//! fencing it and without waiting (safety.md, 3).
//!
//! A device may watch another machine's outlet, or report "off" for whatever it cannot reach. So its "off" counts only
//! if it reported the node "on" in its current life while the node was heard, and has not been reconfigured since.
//! The "off" of a delegated device never counts. Its answers only show that it can be reached.

use super::wiring::Wiring;
use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    ids::{NodeName, RaftId},
    input::DeviceSays,
    invariant::{Checked, ensure},
    member::{Facts, Outbox},
    membership::{HEARD_BEATS, Peer, Reach},
};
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
/// The same as long as no device has reported it "on": the first one may just have been configured.
const FIRST_MS: u64 = 2_000;
/// Number of consecutive unanswered questions about a node that is heard after which earlier "on" reports are
/// discarded: its devices were replaced, or no longer report its power.
const GONE_AFTER: u32 = 3;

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
    /// Some have done so at any time since the last fencing pause.
    was_ever_on: bool,
    /// Some had done so before a fencing pause. That proves nothing any more, but they are expected to answer.
    was_on_before_pause: bool,
    /// The devices have answered while it was heard, or failed to again and again.
    was_tried: bool,
    open: Option<Question>,
    asked_ms: Option<u64>,
    next_ms: u64,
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
    fn timeout_ms(&self, facts: &Facts) -> u64 {
        let usual_ms = facts.settings.power_timeout_ms;
        (usual_ms * (1 + self.timeouts))
            .min(facts.fencing_timeout_ms())
            .max(usual_ms)
    }

    /// Whether its devices are known to answer questions about its power. A delegated one does not count: its status may fail
    /// although it would take an order, for example because the guest has moved.
    fn is_reported(&self, facts: &Facts) -> bool {
        let mut devices = self.on.iter();
        devices.any(|(device, _)| !facts.devices.is_delegated(device)) || self.was_on_before_pause
    }

    /// Forgets every report: during a fencing pause someone may be working on the devices, and their outlets may differ
    /// afterwards.
    fn pause(&mut self, facts: &Facts) {
        *self = Self {
            life_number: self.life_number,
            was_on_before_pause: self.is_reported(facts),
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
pub(super) struct OffReport {
    pub(crate) device: String,
    /// When a device first said so.
    first_ms: u64,
    /// When the node was last heard.
    spoke_ms: u64,
}

impl Power {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let holds = self.nodes.values().all(|w| w.on.is_empty() || w.was_tried);
        ensure(
            holds,
            "only reports about a heard node make a device credible",
        )?;
        let holds = !self.nodes.contains_key(facts.me());
        ensure(holds, "a node does not ask about its own power")
    }

    /// Forgets a node that is no longer a member, or was replaced by another machine.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.nodes.remove(node);
    }

    /// Brings the next questions forward, because a configuration change may have changed the devices.
    pub(crate) fn ask_anew(&mut self) {
        for watched in self.nodes.values_mut() {
            let pause_ms = match watched.on.is_empty() {
                true => FIRST_MS,
                false => SOONEST_MS,
            };
            let soonest_ms = watched.asked_ms.map_or(0, |at| at + pause_ms);
            watched.next_ms = watched.next_ms.min(soonest_ms);
        }
    }

    /// Asks about the nodes that this node might have to replace: the coordinator asks about all, other voters about
    /// the coordinator, and about all if they may find themselves in a half.
    pub(crate) fn step(&mut self, facts: &Facts, out: &mut Outbox) {
        if !facts.may_shoot() || facts.settings.power_check_ms == 0 {
            return;
        }
        let ms = facts.ms();
        let nodes = self.nodes.iter_mut();
        let paused = nodes.filter(|(node, _)| facts.fencing_returns_ms(node) > ms);
        paused.for_each(|(_, watched)| watched.pause(facts));

        for node in facts.watched() {
            let Some(in_doubt) = facts.is_doubtful(&node) else {
                continue;
            };
            let life_number = facts.life_to_end(&node);
            let watched = self.nodes.entry(node.clone()).or_default();
            if watched.life_number != life_number {
                *watched = Watched {
                    life_number,
                    ..Watched::default()
                };
            }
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
                timeout_ms: watched.timeout_ms(facts),
            });
        }
    }

    /// Whether fence devices can prove each of these nodes off; `None`: that is not known yet. This node's own devices
    /// are assumed to be like the others'.
    pub(crate) fn can_prove_off(&self, facts: &Facts, voters: &BTreeSet<RaftId>) -> Option<bool> {
        if !facts.options.fencing || facts.settings.power_check_ms == 0 {
            return Some(false);
        }
        let names = voters.iter().filter_map(|id| facts.state.name_of(*id));
        let mut is_known = true;
        for node in names.filter(|n| *n != facts.me()) {
            match self.nodes.get(node).filter(|w| w.was_tried) {
                Some(watched) if watched.on.is_empty() => return Some(false),
                Some(_) => {}
                None => is_known = false,
            }
        }
        is_known.then_some(true)
    }

    /// When the next question is due.
    pub(crate) fn deadline(&self, facts: &Facts) -> Option<u64> {
        if !facts.may_shoot() || facts.settings.power_check_ms == 0 {
            return None;
        }
        let due = |node: &NodeName| {
            let watched = self.nodes.get(node);
            let next_ms = watched.map_or(0, |w| w.next_ms);
            match facts.is_doubtful(node)? {
                false => {
                    let doubt_ms = facts.doubt_ms(facts.membership.peer(node)?);
                    let is_open = watched.is_some_and(|w| w.open.is_some());
                    let next_ms = if is_open { u64::MAX } else { next_ms };
                    Some(next_ms.min(doubt_ms))
                }
                true => watched.is_some_and(|w| w.open.is_none()).then_some(next_ms),
            }
        };
        let times = facts.watched().into_iter().filter_map(|n| due(&n));
        times.filter(|at| *at > facts.ms()).min()
    }

    /// What is known about a node in its present life, if its devices are known to answer. SBD is never asked, and works while all
    /// others are silent.
    fn reported(&self, facts: &Facts, node: &NodeName) -> Option<&Watched> {
        let watched = self
            .nodes
            .get(node)
            .filter(|_| !facts.obeys_a_message(node));
        watched.filter(|w| w.is_reported(facts) && w.life_number == facts.life_to_end(node))
    }

    /// When the devices of a silent node may be used; `None`: they do not answer. Devices that answered before but are
    /// silent too may come back at the same moment as the node, for example when a switch restarts, and fencing would
    /// then hit a healthy node.
    pub(crate) fn readiness(&self, facts: &Facts, node: &NodeName) -> Option<Readiness> {
        let Some(watched) = self.reported(facts, node) else {
            return Some(Readiness::default());
        };
        let since_ms = watched.answer_since_ms.filter(|_| watched.unanswered == 0);
        since_ms.is_some().then_some(Readiness {
            since_ms,
            was_deaf: watched.was_deaf,
            longest_ms: watched.timeout_ms(facts) + AGAIN_MAX_MS + SETTLED_MS,
        })
    }

    /// Whether the devices of a silent node used to answer but left the last question unanswered.
    pub(crate) fn is_device_deaf(&self, facts: &Facts, node: &NodeName) -> bool {
        let watched = self.reported(facts, node);
        watched.is_some_and(|w| w.was_deaf && w.answer_since_ms.is_none())
    }

    /// Returns true once in each silence, when the devices have left two questions in a row unanswered.
    pub(super) fn has_just_given_up(&mut self, facts: &Facts, node: &NodeName) -> bool {
        let is_deaf = self.is_device_deaf(facts, node);
        let watched = self
            .nodes
            .get_mut(node)
            .filter(|w| is_deaf && w.unanswered >= 2);
        watched.is_some_and(|w| !std::mem::replace(&mut w.is_alerted, true))
    }

    /// Whether people should be told that the devices of a node have stopped answering.
    pub(crate) fn are_devices_silent(&self, facts: &Facts, node: &NodeName) -> bool {
        let watched = self.nodes.get(node);
        facts.may_shoot()
            && watched.is_some_and(|w| w.was_ever_on && w.unanswered >= 2)
            && !facts.devices.are_never_asked()
    }

    /// Whether a device has reported a node "off" since it was last heard.
    pub(crate) fn is_reported_off(&self, facts: &Facts, node: &NodeName) -> bool {
        let off_ms = self.nodes.get(node).and_then(|w| w.last_off_ms);
        off_ms.is_some_and(|off_ms| off_ms > facts.membership.last_word_ms(node))
    }

    /// Handles the devices' answers, or the lack of them. Returns a credible report that the node is off.
    pub(super) fn take_answers(
        &mut self,
        facts: &Facts,
        wiring: &Wiring,
        node: &NodeName,
        said: &[DeviceSays],
    ) -> Option<OffReport> {
        let (ms, life_number) = (facts.ms(), facts.life_to_end(node));
        let is_heard = facts.is_doubtful(node) == Some(false);
        let check_ms = facts.settings.power_check_ms;
        let spoke_ms = facts.membership.last_word_ms(node).max(facts.woke_ms);
        let miswired = said
            .iter()
            .filter(|s| wiring.is_miswired(facts, &s.device, node));
        let miswired: Vec<&DeviceSays> = miswired.collect();

        let watched = self.nodes.get_mut(node)?;
        let question = watched.open.take()?;
        watched.unanswered = if said.is_empty() {
            watched.unanswered + 1
        } else {
            0
        };
        watched.next_ms = match (question.in_doubt, watched.unanswered) {
            (true, 0) => ms + (AGAIN_MS << watched.doubts.min(8)).min(AGAIN_MAX_MS),
            (true, times) => ms + (AGAIN_MS << times.min(8)).min(AGAIN_MAX_MS),
            (false, 0) if said.iter().any(|s| !s.is_on) => ms + SOONEST_MS,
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
            said.is_empty() && ms >= question.asked_ms + watched.timeout_ms(facts) * 9 / 10;
        watched.timeouts += u64::from(question.in_doubt && has_timed_out);
        watched.answer_since_ms = match watched.unanswered {
            0 => watched.answer_since_ms.or(Some(ms)),
            1 => watched.answer_since_ms,
            _ => None,
        };
        if is_heard {
            self.heard_node_is(facts, node, said);
            return None;
        }
        let knows = |s: &&DeviceSays| {
            watched.on.contains(&(s.device.clone(), s.config_hash))
                && !miswired.contains(s)
                && !facts.devices.is_delegated(&s.device)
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
    pub(super) fn confirm_off(
        &mut self,
        facts: &Facts,
        node: &NodeName,
        off: &OffReport,
        is_heard_elsewhere: bool,
        out: &mut Outbox,
    ) -> bool {
        let (ms, confirm_ms) = (facts.ms(), facts.settings.power_confirm_ms);
        let fresh_ms = (HEARD_BEATS + 1) * facts.settings.heartbeat_interval_ms;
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
    fn heard_node_is(&mut self, facts: &Facts, node: &NodeName, said: &[DeviceSays]) {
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
                .retain(|(level, _)| facts.devices.are_configured(level));
        }
        for says in said {
            let device = (says.device.clone(), says.config_hash);
            match says.is_on {
                true => watched.on.insert(device),
                false => watched.on.remove(&device),
            };
            watched.was_ever_on |= says.is_on;
        }
    }
}

impl Facts {
    fn watched(&self) -> Vec<NodeName> {
        let me = self.me();
        let votes = self.raft.may_vote(self.identity.member.raft_id);
        let coordinator = self.obeyed.as_ref().map(|(_, name)| name);
        let members = self.state.members.iter();
        let members =
            members.filter(|(name, m)| *name != me && m.is_active() && !self.is_witness(name));
        let members = members.filter(|(name, _)| {
            // A node that has just handed over the lead does not obey anyone yet.
            let may_lead = coordinator.is_none_or(|c| c == *name || c == me);
            self.leads.is_some() || votes && (may_lead || self.raft.is_even())
        });
        let members = members.filter(|(name, _)| self.fencing_returns_ms(name) <= self.ms());
        members.map(|(name, _)| name.clone()).collect()
    }

    /// Whether a node is silent; `None`: there is no point in asking.
    pub(super) fn is_doubtful(&self, node: &NodeName) -> Option<bool> {
        let peer = self.membership.peer(node)?;
        match peer.reach {
            Reach::Up => Some(self.ms() >= self.doubt_ms(peer)),
            Reach::Lost { .. } if self.known_off(node).is_some() || self.is_shot_at(node) => None,
            Reach::Lost { .. } => Some(true),
            Reach::Unknown | Reach::DaemonDown { .. } => None,
        }
    }

    /// When the first doubt about a peer comes: as soon as one heartbeat is missing, unless they have been late.
    fn doubt_ms(&self, peer: &Peer) -> u64 {
        let missing_ms = self.settings.heartbeat_interval_ms * 11 / 8;
        peer.spoke_ms.max(self.woke_ms) + missing_ms + self.membership.slack_ms(peer) / 4
    }
}
