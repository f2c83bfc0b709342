//! Ends the reboots whose target a device has switched off, and that nobody is known to have switched on again (safety.md, 23).
//!
//! The result of a fencing is committed at the "off", so that the recovery does not wait. The missing "on" is an order in the log
//! until a fencing daemon has confirmed it. Normally that is the daemon that has just carried it out, and no device is asked twice.
//! If that node is lost, another one gives the order. Without a quorum it asks the devices first, because its log may be old.
//! A fencing daemon whose device fails keeps trying by itself.

use super::{history::FenceHistory, own_orders::AGAIN_MS};
use crate::{
    entry::Entry,
    input::{DeviceSays, FenceOutcome},
    member::peers::roster::Roster,
    state::Intent,
};
use cib::fencing::Action;
use protocol::{
    cause::power_on_id_for_reboot,
    fencing::{FenceRecord, Grade},
    ids::NodeName,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// After this time the node is left to the operator, who may have a reason to keep it off.
const LAPSES_S: u64 = 3_600;
/// The pause before an order is given again that has not reached the fencing daemon.
const UNREACHABLE_MS: u64 = 5_000;

/// The reboots that the log knows to lack their "on", by target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenReboots(BTreeMap<NodeName, OpenReboot>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct OpenReboot {
    /// The intent of the reboot itself.
    intent: String,
    /// The life that it has ended.
    life_number: u64,
}

impl OpenReboots {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Follows an entry. `intents` are the operations that were in progress before it.
    pub(crate) fn apply(&mut self, entry: &Entry, intents: &BTreeMap<String, Intent>) {
        match entry {
            // An entry that is repeated after the result must not open the reboot again.
            Entry::RebootOpened {
                intent,
                target,
                life_number,
                ..
            } if intents.contains_key(intent) => {
                let reboot = OpenReboot {
                    intent: intent.clone(),
                    life_number: *life_number,
                };
                self.0.insert(target.clone(), reboot);
            }
            Entry::FenceIntent { target, action, .. } if Action::of(action) == Action::Off => {
                self.0.remove(target);
            }
            Entry::FenceResult {
                intent,
                target,
                result,
                ..
            } => self.close_if(target, |open| match open == intent {
                true => *result != Ok(Grade::VerifiedOff),
                false => result.is_ok(),
            }),
            Entry::FenceCalledOff { intent, target, .. }
            | Entry::RebootEnded { intent, target, .. } => {
                self.close_if(target, |open| open == intent);
            }
            Entry::Admitted { node, life } => {
                self.0
                    .retain(|target, open| target != node || life.number <= open.life_number);
            }
            Entry::MemberRemoved { node } => drop(self.0.remove(node)),
            Entry::MemberAdded(member) => drop(self.0.remove(&member.node)),
            _ => {}
        }
    }

    fn close_if(&mut self, target: &NodeName, is_over: impl Fn(&String) -> bool) {
        self.0
            .retain(|node, open| node != target || !is_over(&open.intent));
    }
}

/// What the reboots depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) history: FenceHistory<'a>,
    pub(crate) open: &'a OpenReboots,
}

/// An open reboot whose "off" is committed.
#[derive(Clone, Debug)]
pub(crate) struct Reboot {
    pub(crate) record: FenceRecord,
    pub(crate) life_number: u64,
    /// Why it needs no "on" any more, whatever has become of the order.
    moot: Option<&'static str>,
    /// The seconds since fencing switched the node off.
    age_s: u64,
}

impl Reboot {
    /// Whether the rebooted node still has to be switched on, and was switched off less than `limit_ms` ago.
    pub(crate) fn has_awaited_power_on_for_less_than(&self, limit_ms: u64) -> bool {
        self.moot.is_none() && self.age_s.saturating_mul(1_000) < limit_ms
    }
}

impl Observed<'_> {
    pub(crate) fn reboots(&self) -> Vec<Reboot> {
        let reboots = self.open.0.iter().filter_map(|(target, open)| {
            let record = self.history.ended(&open.intent)?;
            let life = self.roster.identity_of(target);
            let has_booted = life.is_some_and(|i| i.life.number > open.life_number);
            let age_s = self.history.age_s(record);
            let has_lapsed = age_s > LAPSES_S;
            Some(Reboot {
                record: record.clone(),
                life_number: open.life_number,
                age_s,
                moot: match has_booted {
                    true => Some("it has booted"),
                    false => has_lapsed.then_some("it is left to the operator after an hour"),
                },
            })
        });
        reboots.collect()
    }
}

/// How far this node has come with each open reboot, by the id of its order.
#[derive(Clone, Debug, Default)]
pub(crate) struct PowerOns {
    attempts: BTreeMap<String, Attempt>,
    questions: BTreeMap<String, Question>,
}

/// A question to the devices of a reboot's target.
#[derive(Clone, Debug)]
struct Question {
    target: NodeName,
    /// Until then an "on" may be the late answer to an earlier question, so an "off" overrides it.
    until_ms: u64,
    look: Look,
}

/// What a node without a quorum knows of a target's power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Look {
    /// The devices have been asked.
    Open,
    /// Somebody has switched it on. If it is off later, that is not this reboot's doing.
    On,
    /// It is off, or no device can tell.
    NotOn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    /// The fencing daemon has the order. Without an answer, it is given again at this time.
    Ordered {
        again_ms: u64,
        is_first: bool,
    },
    /// The fencing daemon could not be reached.
    Unreachable {
        again_ms: u64,
    },
    /// The devices have failed, and the fencing daemon keeps trying.
    Failed,
    Done,
}

impl Attempt {
    fn again_ms(self) -> Option<u64> {
        match self {
            Self::Ordered { again_ms, .. } | Self::Unreachable { again_ms } => Some(again_ms),
            Self::Failed | Self::Done => None,
        }
    }
}

impl PowerOns {
    /// Forgets the reboots that the log has closed.
    pub(crate) fn keep(&mut self, open: &[Reboot]) {
        let is_open = |order: &String| {
            open.iter()
                .any(|r| power_on_id_for_reboot(&r.record.intent) == *order)
        };
        self.attempts.retain(|order, _| is_open(order));
        self.questions.retain(|order, _| is_open(order));
    }

    /// What is known of the target's power, if its devices have been asked.
    pub(crate) fn look(&self, reboot: &Reboot) -> Option<Look> {
        let question = self
            .questions
            .get(&power_on_id_for_reboot(&reboot.record.intent));
        question.map(|it| it.look)
    }

    /// Notes that the devices have been asked, and answer until this time.
    pub(crate) fn note_question(&mut self, until_ms: u64, reboot: &Reboot) {
        let question = Question {
            target: reboot.record.target.clone(),
            until_ms,
            look: Look::Open,
        };
        self.questions
            .insert(power_on_id_for_reboot(&reboot.record.intent), question);
    }

    /// Takes what the devices say of a node.
    pub(crate) fn note_power(&mut self, now_ms: u64, node: &NodeName, said: &[DeviceSays]) {
        let is_off = said.iter().any(|it| !it.is_on);
        for question in self.questions.values_mut().filter(|it| it.target == *node) {
            question.look = match question.look {
                Look::Open if is_off || said.is_empty() => Look::NotOn,
                Look::Open => Look::On,
                Look::On if is_off && now_ms <= question.until_ms => Look::NotOn,
                known => known,
            };
        }
    }

    fn of(&self, reboot: &Reboot) -> Option<Attempt> {
        self.attempts
            .get(&power_on_id_for_reboot(&reboot.record.intent))
            .copied()
    }

    /// Whether the order is to be given now.
    pub(crate) fn is_due(&self, now_ms: u64, reboot: &Reboot) -> bool {
        let is_due = |attempt: Attempt| attempt.again_ms().is_some_and(|ms| ms <= now_ms);
        reboot.moot.is_none() && self.of(reboot).is_none_or(is_due)
    }

    /// Notes that the order has been given.
    pub(crate) fn note_order(&mut self, now_ms: u64, reboot: &Reboot, timeout_ms: u64) {
        let attempt = Attempt::Ordered {
            again_ms: now_ms + timeout_ms + AGAIN_MS,
            is_first: self.of(reboot).is_none(),
        };
        self.attempts
            .insert(power_on_id_for_reboot(&reboot.record.intent), attempt);
    }

    /// Takes an outcome, if it belongs to one of these orders.
    pub(crate) fn note_outcome(&mut self, now_ms: u64, order: &str, outcome: &FenceOutcome) {
        if let Some(attempt) = self.attempts.get_mut(order) {
            *attempt = match outcome {
                FenceOutcome::Confirmed { .. } => Attempt::Done,
                FenceOutcome::Failed { .. } => Attempt::Failed,
                FenceOutcome::Unreachable { .. } => Attempt::Unreachable {
                    again_ms: now_ms + UNREACHABLE_MS,
                },
            };
        }
    }

    /// Why the log may close a reboot, if it may.
    pub(crate) fn end_of(&self, reboot: &Reboot) -> Option<&'static str> {
        let is_done = self.of(reboot) == Some(Attempt::Done);
        is_done.then_some("it has been switched on").or(reboot.moot)
    }

    /// Whether an order waits for the devices' answer, is on its first try, or has succeeded and the log does not say so yet.
    pub(crate) fn is_ending_any(&self) -> bool {
        let mut attempts = self.attempts.values();
        self.questions.values().any(|it| it.look == Look::Open)
            || attempts
                .any(|a| matches!(a, Attempt::Ordered { is_first: true, .. } | Attempt::Done))
    }

    /// When an order is next given again.
    pub(crate) fn deadline(&self, now_ms: u64) -> Option<u64> {
        let times = self
            .attempts
            .values()
            .filter_map(|attempt| attempt.again_ms());
        times.filter(|ms| *ms > now_ms).min()
    }
}
