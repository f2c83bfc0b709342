//! The fencing operations of one term, each on its way from the intent to the committed result (safety.md, 9 and 23).

mod watchdog;

use crate::{
    broken::{self, Breakage},
    cause::{self, Cause},
    command::{FenceOrder, Severity},
    entry::{self, Entry, Grade},
    ids::{NodeName, Term},
    input::FenceOutcome,
    invariant::{Checked, ensure},
    lead::{
        Origin,
        cycle::queries::Queries,
        log::proposals::{Proposals, Purpose},
    },
    member::{Facts, Outbox, fencing::own_orders::LAST_NODE},
    membership::Reach,
    state::Intent,
};
use cib::fencing::{Action, Kind};
use std::collections::BTreeMap;

/// How long after an operation's deadline the fencing daemon may still report its failure itself.
const MARGIN_MS: u64 = 5_000;

/// The operations by intent, and what they have shown about the devices and the fencing daemon.
#[derive(Clone, Debug, Default)]
pub(crate) struct Operations {
    fencing: BTreeMap<String, Fencing>,
    last_intent: u64,
    /// Until when a device may still carry out a command against a node that it has only accepted.
    queued_until_ms: BTreeMap<NodeName, u64>,
    /// The fencing daemon of this node does not answer: another node must lead.
    cannot_fence: bool,
    /// When the coordinator first had a quorum. Earlier coordinators gave no lease that began after that.
    quorum_since_ms: Option<u64>,
}

/// What an operation reads, and where its entries and messages go.
pub(crate) struct Context<'a> {
    pub(super) facts: &'a Facts,
    pub(super) queries: &'a Queries,
    pub(super) proposals: &'a mut Proposals,
    pub(super) out: &'a mut Outbox,
}

/// What an operation is to do, and who waits for it.
pub(super) struct Demand<'a> {
    pub(super) target: &'a NodeName,
    pub(super) action: Action,
    pub(super) timeout_ms: u64,
    pub(super) origin: &'a str,
    pub(super) step: Option<(u64, u32)>,
    pub(super) client: Option<Origin>,
}

/// One fencing operation in this coordinator's term.
#[derive(Clone, Debug)]
pub(crate) struct Fencing {
    pub(crate) target: NodeName,
    life_number: u64,
    pub(super) action: Action,
    timeout_ms: u64,
    origin: String,
    /// The target was unreachable when this was requested.
    was_lost: bool,
    /// When this coordinator started it, unless it has gone on to wait for a watchdog.
    fired_ms: Option<u64>,
    /// A device accepted the command without proof before the wait for a watchdog began.
    pub(super) may_act_late: bool,
    /// The attempts that failed before a device succeeded.
    pub(super) tried: String,
    phase: Phase,
    /// Transition actions that wait for it.
    pub(super) steps: Vec<(u64, u32)>,
    pub(super) clients: Vec<Origin>,
}

#[derive(Clone, Debug)]
enum Phase {
    /// The intent is proposed but not committed.
    Proposed,
    /// The intent is committed; the fencing daemon has no order yet.
    Committed,
    /// The fencing daemon is executing it.
    Fired { deadline_ms: u64 },
    /// A device reports success. That counts once the target is silent, and not at all if the target is still heard.
    Claimed {
        grade: Grade,
        device: String,
        by: NodeName,
        since_ms: u64,
        /// When to check again.
        look_ms: u64,
    },
    /// No device has proven the target down; its watchdog will reset it.
    Watchdog(watchdog::Wait),
    /// It has ended and the result must be committed.
    Ended {
        result: Result<Grade, String>,
        /// It was cancelled before it started.
        called_off: bool,
        device: String,
        by: Option<NodeName>,
        propose_ms: u64,
    },
}

impl Fencing {
    /// Whether this operation covers a new request against this life of its target: it is in progress, or it succeeded
    /// and only the log entry is missing. Fencing again would hit the target's next life.
    fn serves(&self, life_number: u64) -> bool {
        match &self.phase {
            Phase::Ended { result, .. } => {
                let done = result.as_ref().is_ok_and(|grade| grade.frees_resources());
                (done || self.action == Action::On) && self.life_number == life_number
            }
            _ => true,
        }
    }

    fn is_fired(&self) -> bool {
        matches!(self.phase, Phase::Fired { .. })
    }

    /// Whether a device has reported success and that is still being verified.
    fn is_claimed(&self) -> bool {
        matches!(self.phase, Phase::Claimed { .. })
    }

    fn deadline(&self) -> Option<u64> {
        match &self.phase {
            Phase::Fired { deadline_ms } => Some(*deadline_ms),
            Phase::Ended { propose_ms, .. } => Some(*propose_ms),
            Phase::Claimed { look_ms, .. } => Some(*look_ms),
            Phase::Watchdog(wait) => Some(wait.look_ms),
            Phase::Proposed | Phase::Committed => None,
        }
    }
}

impl Operations {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let state = &facts.state;
        let is_logged = |intent: &String| {
            state.intents.contains_key(intent) || state.fencing.iter().any(|r| r.intent == *intent)
        };
        let holds = self
            .fencing
            .iter()
            .all(|(intent, f)| !f.is_fired() || is_logged(intent));
        ensure(holds, "an intent is committed before a device is fired")
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fencing.is_empty()
    }

    pub(super) fn intents(&self) -> Vec<String> {
        self.fencing.keys().cloned().collect()
    }

    /// The target and the action of an intent that is not committed yet, if the disk of that target fails.
    pub(super) fn blocked_by_target(&self, facts: &Facts) -> Option<(NodeName, Action)> {
        let mut proposed = self
            .fencing
            .values()
            .filter(|f| matches!(f.phase, Phase::Proposed) && f.action.fences());
        let blocked = proposed.find(|f| facts.storage_fails(&f.target))?;
        Some((blocked.target.clone(), blocked.action))
    }

    pub(crate) fn is_against(&self, node: &NodeName) -> bool {
        self.fencing.values().any(|f| f.target == *node)
    }

    pub(crate) fn is_fired(&self, intent: &str) -> bool {
        self.fencing.get(intent).is_some_and(Fencing::is_fired)
    }

    pub(crate) fn is_claimed(&self, intent: &str) -> bool {
        self.fencing.get(intent).is_some_and(Fencing::is_claimed)
    }

    pub(super) fn steps_of(&self, intent: &str) -> &[(u64, u32)] {
        self.fencing.get(intent).map_or(&[], |f| &f.steps)
    }

    /// Hands over an operation that the log has ended or refused.
    pub(super) fn remove(&mut self, intent: &str) -> Option<Fencing> {
        self.fencing.remove(intent)
    }

    pub(crate) fn cannot_fence(&self) -> bool {
        self.cannot_fence
    }

    /// Notes that the coordinator has a quorum.
    pub(crate) fn note_quorum(&mut self, now_ms: u64) {
        self.quorum_since_ms.get_or_insert(now_ms);
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        self.fencing.values().filter_map(Fencing::deadline).min()
    }

    /// The nodes against which a device may still carry out a command that it has accepted, and until when. The command
    /// would hit whatever life is running then.
    pub(crate) fn queued(&self, now_ms: u64) -> impl Iterator<Item = (&NodeName, &u64)> {
        let all = self.queued_until_ms.iter();
        all.filter(move |(_, until_ms)| now_ms < **until_ms)
    }

    pub(crate) fn may_still_hit(&self, now_ms: u64, node: &NodeName) -> bool {
        self.queued(now_ms).any(|(target, _)| target == node)
    }

    /// Notes that an operation is with the fencing daemon. Returns its deadline: `resumed_ms`, if an earlier term has
    /// given the order.
    pub(super) fn note_fired(
        &mut self,
        now_ms: u64,
        order: &FenceOrder,
        resumed_ms: Option<u64>,
    ) -> u64 {
        let deadline_ms = resumed_ms.unwrap_or(now_ms + order.timeout_ms + MARGIN_MS);
        if let Some(f) = self.fencing.get_mut(&order.intent) {
            (f.fired_ms, f.phase) = (Some(now_ms), Phase::Fired { deadline_ms });
        }
        deadline_ms
    }

    /// Resumes the operations of an earlier coordinator. Their outcome is unknown, never assumed successful, so they
    /// are done again.
    pub(crate) fn adopt_intents(&mut self, facts: &Facts) {
        let ms = facts.ms();
        let known: Vec<(String, Intent)> = facts
            .state
            .intents
            .iter()
            .map(|(k, v)| (k.clone(), v.clone()))
            .collect();
        for (intent, i) in known {
            let deadline_s = facts.clocks.fencing_date_s(&intent, i.deadline_s);
            let left_s = (deadline_s - facts.now.wall_s).clamp(0, 3_600);
            // A confirmation that this node already has does not expire.
            let phase = if left_s == 0 && facts.evidence.confirmation_of(&intent).is_none() {
                Phase::Ended {
                    result: Err(
                        "the coordinator that started it was lost, and it has timed out".to_owned(),
                    ),
                    called_off: false,
                    device: String::new(),
                    by: None,
                    propose_ms: ms,
                }
            } else {
                Phase::Committed
            };
            let fencing = Fencing {
                target: i.target,
                life_number: i.life_number,
                action: Action::of(&i.action),
                timeout_ms: u64::try_from(left_s).unwrap_or(0) * 1_000,
                origin: i.origin,
                was_lost: false,
                fired_ms: None,
                may_act_late: false,
                tried: String::new(),
                phase,
                steps: Vec::new(),
                clients: Vec::new(),
            };
            self.fencing.entry(intent).or_insert(fencing);
        }
    }

    /// The action in progress against a node, if it is a different one.
    pub(crate) fn fenced_otherwise(&self, target: &NodeName, action: Action) -> Option<Action> {
        let mut under_way = self.fencing.values();
        let other = under_way.find(|f| f.target == *target && f.action != action)?;
        Some(other.action)
    }

    /// Proposes the intent of a new operation, unless one in progress serves the demand.
    pub(super) fn begin(&mut self, cx: &mut Context<'_>, term: Term, demand: Demand<'_>) {
        let Demand {
            target,
            action,
            timeout_ms,
            origin,
            step,
            client,
        } = demand;
        let life_number = cx.facts.roster().life_to_end(target);
        let now_s = cx.facts.now.wall_s;
        let me = cx.facts.me().clone();
        let reach = cx.facts.membership.peer(target).map(|p| p.reach);
        let is_lost = matches!(reach, Some(Reach::Lost { .. }));
        let same = self.fencing.values_mut().find(|f| {
            f.target == *target && f.action.fences() == action.fences() && f.serves(life_number)
        });
        if let Some(fencing) = same {
            fencing.steps.extend(step);
            fencing.clients.extend(client);
            return;
        }
        self.last_intent += 1;
        let unique = format!("{me}-{term}-{}", self.last_intent);
        let intent = match (&client, step) {
            (Some(origin), _) => cause::requested_intent(&origin.request_id),
            (None, Some(_)) => cause::decided_intent(&unique, is_lost),
            (None, None) => cause::held_intent(&unique),
        };

        let fencing = Fencing {
            target: target.clone(),
            life_number,
            action,
            timeout_ms,
            origin: origin.to_owned(),
            was_lost: !cx.facts.roster().may_return(target),
            fired_ms: None,
            may_act_late: false,
            tried: String::new(),
            phase: Phase::Proposed,
            steps: step.into_iter().collect(),
            clients: client.into_iter().collect(),
        };
        self.fencing.insert(intent.clone(), fencing);
        let deadline_s = now_s + i64::try_from(timeout_ms / 1_000 + 1).unwrap_or(60);
        let text = entry::intent_line(target, action, origin);
        let text = format!("{text} (life {life_number}, intent {intent})");
        cx.out.log(Severity::Warning, text);
        let proposal = cx.out.propose(Entry::FenceIntent {
            intent: intent.clone(),
            target: target.clone(),
            life_number,
            action: action.to_string(),
            deadline_s,
            origin: origin.to_owned(),
        });
        cx.proposals.remember(proposal, Purpose::Intent(intent));
    }

    pub(crate) fn intent_committed(&mut self, facts: &Facts, intent: &str) {
        if let Some(f) = self.fencing.get_mut(intent)
            && matches!(f.phase, Phase::Proposed)
        {
            f.phase = Phase::Committed;
        }
        self.adopt_intents(facts);
    }

    /// Takes an operation as far as it goes without the fencing daemon. Returns whether it waits to be fired.
    pub(crate) fn step(&mut self, cx: &mut Context<'_>, intent: &str) -> bool {
        let ms = cx.facts.ms();
        let Some(f) = self.fencing.get(intent) else {
            return false;
        };
        match &f.phase {
            Phase::Proposed => {}
            Phase::Committed => return true,
            Phase::Fired { deadline_ms } if *deadline_ms <= ms => {
                let reason = "timed out waiting for the fencing daemon".to_owned();
                self.take_outcome(cx, intent, FenceOutcome::Failed { reason });
            }
            Phase::Fired { .. } => {}
            Phase::Claimed { .. } => self.weigh_claim(cx, intent),
            Phase::Watchdog(_) => self.watchdog_step(cx, intent),
            Phase::Ended { propose_ms, .. } if *propose_ms <= ms => self.commit_result(cx, intent),
            Phase::Ended { .. } => {}
        }
        false
    }

    /// The order for a committed operation, if it is still needed: a newer life of the target must not be fenced.
    pub(crate) fn order_of(
        &mut self,
        cx: &mut Context<'_>,

        term: Term,
        intent: &str,
    ) -> Option<FenceOrder> {
        let f = self.fencing.get(intent)?;
        let meant = cx.facts.state.intents.get(intent).map_or(0, |i| i.member);
        let present = cx
            .facts
            .state
            .members
            .get(&f.target)
            .map(|m| m.member.raft_id);
        if meant > 0 && present != Some(meant) {
            let text = format!("{} has been replaced by another machine", f.target);
            self.call_off(cx, intent, text);
            return None;
        }
        let newer = cx
            .facts
            .identity_of(&f.target)
            .is_some_and(|i| i.life.number > f.life_number);
        let adopted = f.steps.is_empty() && f.clients.is_empty();
        let is_decided = Cause::of(intent, &f.target, &f.origin) != Cause::Request;
        let by_cluster = is_decided && !newer;
        if by_cluster && adopted && !cx.facts.options.fencing {
            let text = "fencing has been disabled".to_owned();
            self.call_off(cx, intent, text);
            return None;
        }
        let is_back = match adopted {
            // It may have lost its access already, and would run on without it.
            true if cx.facts.devices.any_is(Kind::Access) && cx.facts.is_present(&f.target) => {
                false
            }
            true => cx.facts.roster().may_return(&f.target) || cx.facts.may_be_booting(&f.target),
            false => f.was_lost && f.clients.is_empty() && cx.facts.is_present(&f.target),
        };
        if by_cluster && is_back {
            // An earlier coordinator had lost the target, or committing took a while. Whether it still has to be fenced
            // is decided once it has answered.
            if cx.queries.is_ready(cx.facts, &f.target) {
                let text = format!("{} is back online", f.target);
                self.call_off(cx, intent, text);
            }
            return None;
        }
        if f.target == *cx.facts.me()
            && f.action.fences()
            && !cx.facts.roster().is_anybody_else_there()
        {
            self.ended(cx, intent, Err(LAST_NODE.to_owned()), String::new(), None);
            return None;
        }
        let order = FenceOrder {
            intent: intent.to_owned(),
            target: f.target.clone(),
            life_number: f.life_number,
            action: f.action.to_string(),
            timeout_ms: f.timeout_ms,
            delay_ms: 0,
            at_once: false,
            term,
            origin: f.origin.clone(),
        };
        if newer && f.action.fences() && f.life_number > 0 {
            self.ended(cx, intent, Ok(Grade::NewLife), String::new(), None);
            return None;
        }
        Some(order)
    }

    fn set_phase(&mut self, intent: &str, phase: Phase) {
        if let Some(f) = self.fencing.get_mut(intent) {
            f.phase = phase;
        }
    }

    /// The fencing daemon has not given up yet.
    pub(crate) fn goes_on(&mut self, intent: &str, until_ms: u64) {
        let phase = self.fencing.get_mut(intent).map(|f| &mut f.phase);
        if let Some(Phase::Fired { deadline_ms }) = phase {
            *deadline_ms = until_ms.max(*deadline_ms);
        }
    }

    /// Takes the outcome of an operation that was fired.
    pub(crate) fn take_outcome(
        &mut self,
        cx: &mut Context<'_>,
        intent: &str,
        outcome: FenceOutcome,
    ) {
        match outcome {
            FenceOutcome::Confirmed {
                grade,
                device,
                by,
                tried,
            } => {
                let since_ms = cx.facts.ms();
                let claimed = Phase::Claimed {
                    grade,
                    device,
                    by,
                    since_ms,
                    look_ms: since_ms,
                };
                if let Some(f) = self.fencing.get_mut(intent) {
                    (f.phase, f.tried) = (claimed, tried);
                    let queued = matches!(grade, Grade::Acknowledged | Grade::AcknowledgedTrusted);
                    if queued && f.action.fences() {
                        let until_ms = since_ms + cx.facts.settings.acknowledged_silence_ms;
                        self.queued_until_ms.insert(f.target.clone(), until_ms);
                    }
                }
                self.weigh_claim(cx, intent);
            }
            FenceOutcome::Unreachable { reason } => {
                // The fencing daemon of another member may answer.
                self.cannot_fence = true;
                self.ended(cx, intent, Err(reason), String::new(), None);
            }
            FenceOutcome::Failed { reason } => {
                self.ended(cx, intent, Err(reason), String::new(), None)
            }
        }
    }

    /// Verifies a device's report. If the target is still heard, the report is not believed: the device may have
    /// switched another outlet, or only queued the command (safety.md, 24).
    pub(crate) fn weigh_claim(&mut self, cx: &mut Context<'_>, intent: &str) {
        let ms = cx.facts.ms();
        let Some(f) = self.fencing.get(intent) else {
            return;
        };
        let Phase::Claimed {
            grade,
            device,
            by,
            since_ms,
            ..
        } = &f.phase
        else {
            return;
        };
        let (grade, device, by, since_ms) = (*grade, device.clone(), by.clone(), *since_ms);
        let (target, life_number, is_on) =
            (f.target.clone(), f.life_number, f.action == Action::On);
        let newer = cx.facts.identity_of(&target);
        if !is_on && newer.is_some_and(|i| i.life.number > life_number && life_number > 0) {
            let seen = match grade {
                Grade::VerifiedOff => grade,
                _ => Grade::NewLife,
            };
            return self.ended(cx, intent, Ok(seen), device, Some(by));
        }
        // Silence counts only while this node listened, and only a real word contradicts the device.
        let peers = &cx.facts.membership;
        let (heard_ms, word_ms) = match target == *cx.facts.me() {
            true => (ms, ms),
            false => (peers.spoke_ms(&target), cx.facts.roster().word_ms(&target)),
        };
        let heard_ms = heard_ms.max(word_ms);
        let silence_ms = cx.facts.settings.acknowledged_silence_ms;
        let two_beats_ms = 2 * cx.facts.settings.heartbeat_interval_ms;
        let may_speak = cx.facts.is_present(&target) || peers.is_lost_for_not_answering(&target);
        // A silence that may be a stall confirms nothing.
        let stalled_ms = match peers.is_up(&target) {
            true => word_ms + peers.failure_timeout_ms(),
            false => 0,
        };
        let silent_at_ms = match grade {
            Grade::AcknowledgedTrusted => stalled_ms.max(heard_ms.max(since_ms) + silence_ms),
            // It was not off when the device said so. From then on, one late heartbeat must not count as proof.
            Grade::VerifiedOff if word_ms > since_ms + two_beats_ms => {
                stalled_ms.max(heard_ms + silence_ms)
            }
            Grade::VerifiedOff if may_speak => heard_ms + two_beats_ms,
            _ => ms,
        };
        let is_heard_elsewhere =
            grade.frees_resources() && cx.facts.roster().is_heard_elsewhere(&target, life_number);
        let silent_at_ms = match is_heard_elsewhere {
            true => silent_at_ms.max(ms + two_beats_ms / 8),
            false => silent_at_ms,
        };
        if is_on
            || cx.facts.devices.has_cut_off(&device, grade)
            || silent_at_ms <= ms
            || broken::is(Breakage::ClaimIsProof)
        {
            return self.ended(cx, intent, Ok(grade), device, Some(by));
        }
        // A device that only accepts commands acts a little later: until then the target is still heard, and then it
        // falls silent. If it was heard after that, the device did not end it, whatever silenced it later.
        let spoke_late = word_ms > since_ms + silence_ms;
        if spoke_late || is_heard_elsewhere && ms > since_ms + 2 * silence_ms {
            let text = format!(
                "{device} reports success, but {target} is still up: check which outlet the device controls"
            );
            return self.ended(cx, intent, Err(text), device, Some(by));
        }
        if let Some(f) = self.fencing.get_mut(intent)
            && let Phase::Claimed { look_ms, .. } = &mut f.phase
        {
            *look_ms = silent_at_ms;
        }
    }

    pub(crate) fn call_off(&mut self, cx: &mut Context<'_>, intent: &str, reason: String) {
        let ended = Phase::Ended {
            result: Err(reason),
            called_off: true,
            device: String::new(),
            by: None,
            propose_ms: cx.facts.ms(),
        };
        self.set_phase(intent, ended);
        self.commit_result(cx, intent);
    }

    fn ended(
        &mut self,
        cx: &mut Context<'_>,
        intent: &str,
        result: Result<Grade, String>,
        device: String,
        by: Option<NodeName>,
    ) {
        if self.falls_back_on_watchdog(cx, intent, &result) {
            return self.watchdog_step(cx, intent);
        }
        let propose_ms = cx.facts.ms();
        self.set_phase(
            intent,
            Phase::Ended {
                result,
                called_off: false,
                device,
                by,
                propose_ms,
            },
        );
        self.commit_result(cx, intent);
    }

    fn commit_result(&mut self, cx: &mut Context<'_>, intent: &str) {
        let (ms, at_s) = (cx.facts.ms(), cx.facts.now.wall_s);
        let Some(f) = self.fencing.get_mut(intent) else {
            return;
        };
        let Phase::Ended {
            result,
            called_off,
            device,
            by,
            propose_ms,
        } = &mut f.phase
        else {
            return;
        };
        *propose_ms = ms + 2_000;
        let target = f.target.clone();
        let entry = match result {
            Err(reason) if *called_off => Entry::FenceCalledOff {
                intent: intent.to_owned(),
                target,
                reason: reason.clone(),
            },
            _ => Entry::FenceResult {
                intent: intent.to_owned(),
                target,
                life_number: f.life_number,
                result: result.clone(),
                device: device.clone(),
                by: by.clone(),
                at_s,
            },
        };
        let proposal = cx.out.propose(entry);
        cx.proposals
            .remember(proposal, Purpose::Result(intent.to_owned()));
    }

    pub(crate) fn result_failed(&mut self, facts: &Facts, intent: &str) {
        let again_ms = facts.ms() + 200;
        if let Some(f) = self.fencing.get_mut(intent)
            && let Phase::Ended { propose_ms, .. } = &mut f.phase
        {
            *propose_ms = again_ms;
        }
    }
}
