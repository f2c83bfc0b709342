//! Takeover: two nodes have lost each other, so there is no majority to ask. The one that proves the other to be down
//! leads alone (safety.md, 15 to 20).
//!
//! Both may be up, and each may be able to fence the other. The log states in advance which one is preferred, so both
//! agree: the preferred node fences at once, and the other waits until that must have happened. While a node may still
//! take over, it keeps its resources running and starts nothing: anyone who wants to start them elsewhere must first
//! prove this node to be down.

use crate::{
    attributes::{IMPORTANCE, PATIENCE, PREFERENCE},
    broken::{self, Breakage},
    command::{self, Command, FenceOrder, Severity, is_half},
    entry::{Entry, Grade, THE_CLUSTER},
    ids::{NodeName, RaftId, Stamp},
    input::{ClientId, FenceOutcome},
    member::Local,
    membership::{Peer, Reach},
    request::{RefusalKind, Response, refused},
    view::Alone,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// Delay between two attempts to lead alone, and after the first failed fencing attempt.
const AGAIN_MS: u64 = 1_000;
/// Longest delay after a failed fencing attempt.
const AGAIN_MAX_MS: u64 = 30_000;
/// Delay before a node is fenced again if the device only accepted the last reset command; doubled each time. The reset
/// may come when the node has long since rebooted, and look like another loss.
const ECHO_MS: u64 = 5_000;
/// Longest such delay.
const ECHO_MAX_MS: u64 = 60_000;
const ECHO_FORGOTTEN_MS: u64 = 600_000;

/// Why the last node is not fenced.
pub(crate) const LAST_NODE: &str = "no other node is available to switch it on again or to take over: to restart this \
     host, run reboot; after a failure, fix the cause, then run: crm_resource --cleanup";

/// The state of a takeover: what is being done about the other voters.
#[derive(Debug, Default)]
pub(crate) struct Takeover {
    /// Since when all other voters have been lost; this node leads alone once they are proven down.
    since_ms: Option<u64>,
    shots: BTreeMap<NodeName, Shot>,
    /// Number of fencing attempts so far, for unique ids.
    count: u64,
    /// Number of failed attempts during the current silence.
    failures: u32,
    /// The longest that a device has taken from the command to its confirmation, in milliseconds.
    slowest_ms: u64,
    /// When to ask Raft again to let this node lead alone.
    next_ms: u64,
    /// Nodes that an operator has given up; they still have to be removed from the list of nodes.
    pub(crate) given_up: Vec<NodeName>,
    /// Callers that wait for fencing they requested without a quorum, by intent.
    asked: BTreeMap<String, ClientId>,
    /// Attempts for which a device only accepted the command: how many in a row, and when the last one was.
    echoes: BTreeMap<NodeName, (u32, u64)>,
    /// Which of two voters runs the more important resources, with the statuses this was calculated from.
    better: Option<(VoterStamps, Option<NodeName>)>,
}

/// The two voters, with the stamp of the last status of each.
type VoterStamps = Vec<(NodeName, Option<Stamp>)>;

/// An operator's fencing request.
#[derive(Debug)]
pub(crate) struct FenceRequest {
    pub(crate) target: NodeName,
    pub(crate) action: String,
    pub(crate) timeout_ms: u64,
    pub(crate) origin: String,
}

/// The last fencing attempt by this node against another one, or a report that the other one is down.
#[derive(Debug)]
struct Shot {
    /// Id for the fencing daemon; empty if the node was only reported down.
    intent: String,
    /// Ordered without a quorum: no coordinator waits for the outcome.
    alone: bool,
    /// The last life it is meant to end.
    life_number: u64,
    fired_ms: u64,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    Fired {
        deadline_ms: u64,
    },
    Failed {
        again_ms: u64,
    },
    /// A device or an operator reports it down.
    Down {
        outcome: FenceOutcome,
        at_ms: u64,
    },
}

impl Takeover {
    /// Ends the takeover because the lost nodes are back. Failed attempts must not make the next takeover fire at once.
    fn reset(&mut self) {
        self.since_ms = None;
        self.failures = 0;
        let failed = |shot: &Shot| matches!(shot.phase, Phase::Failed { .. });
        self.shots.retain(|_, shot| !failed(shot));
    }

    /// Forgets a node that is no longer a member, or was replaced by another machine.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.shots.remove(node);
    }
}

impl Local {
    /// The other voters, if this node may lead alone once they are proven down. It must be half of the voters, and the
    /// log must list it as a member in its current life: after a reboot, the other one may have led alone in the
    /// meantime.
    fn rivals(&self) -> Option<BTreeSet<NodeName>> {
        let me = self.me();
        let (own, raft) = (self.identity.member.raft_id, &self.raft);
        let mut sets = raft.voters.iter().chain(&raft.in_log);
        if raft.voters.is_empty() || !sets.all(|set| is_half(own, set)) {
            return None;
        }
        let member = self.state.members.get(me);
        let is_fit = member.is_some_and(|m| {
            m.member.raft_id == own
                && (m.is_active_in(&self.identity.life) || broken::is(Breakage::AloneAfterABoot))
        });
        let is_fit = is_fit
            && !self.is_witness(me)
            && !self.is_untrusted()
            && self.storage_trouble.is_none();
        let stays =
            !self.exiting && !self.is_leaving(me) && !self.own_life_ended() && !self.is_refused();
        if !is_fit || !stays {
            return None;
        }
        let sets = self.names_of(&raft.voters).into_iter();
        let sets = sets.chain(self.names_of(&raft.in_log));
        let others: BTreeSet<NodeName> = sets.flatten().filter(|n| n != me).collect();
        // While voters are being exchanged, two of them may stand for more nodes: one that is cut off would fence all
        // the others.
        let mut members = self.state.members.iter();
        let counts = |name: &NodeName| name == me || others.contains(name) || self.is_witness(name);
        let are_two = members.all(|(name, m)| counts(name) || !m.is_active());
        (!others.is_empty() && are_two).then_some(others)
    }

    /// Whether this node may keep its resources running without a quorum, because nobody can start them elsewhere
    /// without first proving it down. It is one of two voters, the only voter and about to lead, or the only node left
    /// that can run resources.
    pub(crate) fn may_run_on(&self) -> bool {
        self.votes_alone() && !self.own_life_ended()
            || self.rivals().is_some()
            || self.runs_on_as_last() && self.has_said_that_it_runs_on()
    }

    /// Whether this is the last node that can run resources: all others are known to be down, and only a witness or a
    /// freshly booted node is missing. With its vote such a node could decide, but it would have to fence this one
    /// first.
    pub(crate) fn runs_on_as_last(&self) -> bool {
        let member = self.state.members.get(self.me());
        let is_member = member.is_some_and(|m| m.is_active_in(&self.identity.life));
        let stays = !self.exiting && !self.is_leaving(self.me()) && !self.is_refused();
        is_member && stays && !self.own_life_ended() && self.options.fencing && self.is_last()
    }

    /// Whether the committed membership has this node as its only voter.
    pub(crate) fn votes_alone(&self) -> bool {
        let is_own = |id: &RaftId| match self.state.name_of(*id) {
            Some(name) => name == self.me(),
            None => *id == self.identity.member.raft_id,
        };
        let sets = &self.raft.voters;
        let mut all = sets.iter();
        !sets.is_empty() && all.all(|set| set.len() == 1 && set.iter().all(is_own))
    }

    /// Whether this node may fence without a quorum. In maintenance mode it fences nobody.
    pub(crate) fn may_shoot(&self) -> bool {
        self.options.fencing && !self.options.maintenance
    }

    /// The other voters, if all of them are lost and this node may lead alone.
    fn lost_rivals(&self) -> Option<BTreeSet<NodeName>> {
        if !self.membership.has_lost_any() || !self.has_listened() {
            return None;
        }
        let rivals = self.rivals()?;
        rivals.iter().all(|n| self.is_gone(n)).then_some(rivals)
    }

    /// Proves the other voters down, by fencing if necessary, and then leads alone.
    pub(crate) fn takeover_step(&mut self) {
        self.tell_preference();
        self.tell_patience();
        let Some(rivals) = self.lost_rivals() else {
            // A node is not back merely because the timing of its silence was restarted.
            if self.has_lease() || self.rivals().iter().flatten().any(|n| self.may_return(n)) {
                self.takeover.reset();
            }
            return;
        };
        let ms = self.ms();
        if self.takeover.since_ms.is_none() {
            self.takeover.since_ms = Some(ms);
            if !rivals.iter().all(|n| self.is_proven_down(n)) {
                self.tell_of_takeover(&rivals);
            }
        }
        for rival in &rivals {
            if self.shot_due_ms(rival).is_some_and(|due_ms| due_ms <= ms) {
                self.shoot(rival);
            }
        }
        if self.takeover.next_ms > ms || !rivals.iter().all(|n| self.is_proven_down(n)) {
            return;
        }
        self.takeover.next_ms = ms + AGAIN_MS;
        let names = Vec::from_iter(rivals.iter().map(|n| &**n)).join(" and ");
        let text = format!("{names} is down: {} now leads alone", self.me());
        self.log(Severity::Warning, text);
        let ids = rivals.iter().filter_map(|n| self.raft_id_of(n));
        let down = ids.collect();
        for rival in &rivals {
            // The next coordinator need not wait to see whether it is still heard.
            let life_number = self.life_to_end(rival);
            self.membership.end_life(rival, life_number);
        }
        self.out.push(Command::TakeOver(command::Takeover {
            down,
            facts: Vec::new(),
            by_person: false,
        }));
    }

    /// Whether this node has looked for a member, in whatever state, and found it missing.
    fn is_gone(&self, node: &NodeName) -> bool {
        let peer = self.membership.peer(node);
        peer.is_some_and(|p| matches!(p.reach, Reach::Lost { .. }))
    }

    /// Members that may be up or down: this node cannot tell yet.
    pub(crate) fn awaited(&self) -> Vec<&str> {
        let members = self.state.members.keys();
        let open = members.filter(|n| !self.may_return(n) && !self.is_gone(n));
        open.map(|n| &**n).collect()
    }

    /// Whether this node can tell which members are missing. Raft starts only after the old log has been replayed;
    /// until then, the state is out of date.
    pub(crate) fn has_listened(&self) -> bool {
        self.raft.term > 0 && self.membership.has_listened(self.ms())
    }

    /// Makes this node lead alone on an operator's order, although nothing proves that the others are down or that no
    /// other node has newer data. Members that are not heard are removed, so that they cannot come back with a diverged
    /// log.
    pub(crate) fn take_over_for(&mut self, who: &str) {
        // Whoever follows a coordinator cannot judge from whom it hears itself.
        if self.has_lease() && (self.leads.is_none() || self.can_commit()) {
            return;
        }
        if self.split_brain.distrusts_log() {
            self.state.quarantined = None;
            self.trust();
        }
        let members = self.state.members.iter();
        let gone = members.filter(|(node, _)| !self.may_return(node));
        let gone: Vec<(NodeName, RaftId)> = gone
            .map(|(node, m)| (node.clone(), m.member.raft_id))
            .collect();
        let mut facts = Vec::new();
        for (node, raft_id) in &gone {
            let life_number = self.life_to_end(node);
            let text = format!(
                "{who} ordered {} to lead alone: {node} (life {life_number}) is declared down, NOT verified, and \
                 removed from the cluster",
                self.me()
            );
            self.log(Severity::Error, text);
            facts.push(Entry::FenceResult {
                intent: format!("taken-over-{raft_id}-{life_number}"),
                target: node.clone(),
                life_number,
                result: Ok(Grade::Human),
                device: who.to_owned(),
                by: None,
                at_s: self.now.wall_s,
            });
            facts.push(Entry::MemberRemoved { node: node.clone() });
            self.takeover.given_up.push(node.clone());
        }
        self.out.push(Command::TakeOver(command::Takeover {
            down: gone.into_iter().map(|(_, raft_id)| raft_id).collect(),
            facts,
            by_person: true,
        }));
    }

    /// Whether enough members are here to commit anything. A change of the voters that was begun before others were lost
    /// may need those: then even a leader that most members obey can commit nothing.
    fn can_commit(&self) -> bool {
        let members = self.state.members.iter();
        let here = members.filter(|(node, _)| **node == *self.me() || self.may_return(node));
        let here: BTreeSet<RaftId> = here.map(|(_, m)| m.member.raft_id).collect();
        let mut sets = self.raft.in_log.iter();
        sets.all(|set| 2 * set.intersection(&here).count() > set.len())
    }

    fn tell_of_takeover(&mut self, rivals: &BTreeSet<NodeName>) {
        let me = self.me().clone();
        for rival in rivals {
            let left_ms = self
                .fencing_of_pair_returns_ms(rival)
                .saturating_sub(self.ms());
            let text = match (self.may_shoot(), self.turn_ms(rival)) {
                (true, _) if left_ms > 0 => format!(
                    "{rival} is lost and there is no quorum; fencing is disabled for another {} s, so {me} keeps its \
                     resources running but starts nothing; to continue now, make sure that {rival} is off, then run: \
                     stonith_admin --confirm {rival}",
                    left_ms.div_ceil(1_000)
                ),
                (false, _) => format!(
                    "{rival} is lost and there is no quorum: fencing is disabled (or maintenance mode is on), so \
                     nothing can prove that it is down; make sure that it is off, then run: stonith_admin --confirm \
                     {rival}"
                ),
                (true, 0) => format!(
                    "{rival} is lost and there is no quorum: {me} fences it now, then leads alone"
                ),
                (true, wait_ms) => format!(
                    "{rival} is lost and there is no quorum: if it is up, it will fence {me} first; otherwise {me} \
                     will fence it in {wait_ms} ms, then lead alone"
                ),
            };
            self.log(Severity::Warning, text);
        }
    }

    /// When the next step of the takeover is due.
    pub(crate) fn takeover_deadline(&self) -> Option<u64> {
        self.takeover.since_ms?;
        let rivals = self.lost_rivals()?;
        let shots = rivals.iter().filter_map(|n| self.shot_due_ms(n));
        let times = shots.chain([self.takeover.next_ms]);
        times.filter(|at| *at > self.ms()).min()
    }

    /// What will happen to a node that has no quorum and hears no other voter, for people.
    pub(crate) fn alone_state(&self) -> Option<Alone> {
        if self.is_disowned() {
            return Some(Alone::Disowned);
        }
        if self.down_by_word_only().is_some() {
            return Some(Alone::ForPerson);
        }
        if self.has_lease() {
            return None;
        }
        let voters = self.voter_names();
        let mut others = voters.iter().filter(|n| *n != self.me());
        if voters.is_empty() || others.any(|n| !self.is_gone(n)) {
            return None;
        }
        let Some(rivals) = self.rivals() else {
            return Some(Alone::ForOthers);
        };
        let disappoints = |node: &NodeName| {
            let shot = self.shot_at(node);
            let phase = shot.map(|s| &s.phase);
            matches!(phase, Some(Phase::Failed { .. } | Phase::Down { .. }))
        };
        let open = rivals.iter().filter(|n| !self.is_proven_down(n));
        let open: Vec<&NodeName> = open.collect();
        if open
            .iter()
            .any(|n| disappoints(n) || self.is_device_deaf(n) || !self.may_shoot())
        {
            return Some(Alone::ForPerson);
        }
        let due_ms = open.iter().filter_map(|n| self.shot_due_ms(n)).max();
        let left_ms = due_ms.unwrap_or(0).saturating_sub(self.ms());
        Some(Alone::FencesIn(left_ms))
    }

    /// The last attempt against a node, unless it was meant for an earlier life.
    fn shot_at(&self, node: &NodeName) -> Option<&Shot> {
        let life_number = self.life_to_end(node);
        let shot = self.takeover.shots.get(node);
        shot.filter(|s| s.life_number >= life_number)
    }

    /// The confirmation that a node is down, if it has been silent since. It need not be fenced again once there is a
    /// quorum.
    pub(crate) fn known_off(&self, node: &NodeName) -> Option<FenceOutcome> {
        match &self.shot_at(node)?.phase {
            Phase::Down { outcome, at_ms } if !self.spoke_since(node, *at_ms) => match outcome {
                FenceOutcome::Confirmed { grade, .. } if grade.frees_leadership() => {
                    Some(outcome.clone())
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether fencing of a node is in progress.
    pub(crate) fn is_shot_at(&self, node: &NodeName) -> bool {
        let phase = self.shot_at(node).map(|s| &s.phase);
        matches!(phase, Some(Phase::Fired { deadline_ms }) if *deadline_ms > self.ms())
    }

    /// Notes that a device or an operator reported a node down without this node fencing it.
    pub(crate) fn note_down(&mut self, node: &NodeName, grade: Grade, says: &str) {
        let shot = Shot {
            intent: String::new(),
            alone: true,
            life_number: self.life_to_end(node),
            fired_ms: self.ms(),
            phase: Phase::Down {
                outcome: FenceOutcome::Confirmed {
                    grade,
                    device: says.to_owned(),
                    by: self.me().clone(),
                },
                at_ms: self.ms(),
            },
        };
        self.takeover.shots.insert(node.clone(), shot);
    }

    /// Whether a device found a node without power, so that nobody switched it off on purpose and nobody will switch it
    /// on again. If an operator confirmed that it is off, someone may be working on it.
    pub(crate) fn was_found_off(&self, node: &NodeName) -> bool {
        let by_device = matches!(
            self.known_off(node),
            Some(FenceOutcome::Confirmed {
                grade: Grade::VerifiedOff,
                ..
            })
        );
        by_device && self.shot_at(node).is_some_and(|s| s.intent.is_empty())
    }

    /// When a lost node is to be fenced (again); `None`: it is down, or must not be fenced.
    fn shot_due_ms(&self, rival: &NodeName) -> Option<u64> {
        if !self.may_shoot() || self.is_over_in_log(rival) {
            return None;
        }
        let shot = self.shot_at(rival);
        let turn_ms = self.turn_ms(rival);
        // Both nodes count from the end of the pause, so that only one of them fires first.
        let paused_ms = self.fencing_of_pair_returns_ms(rival);
        let due_ms = match shot.map(|s| &s.phase) {
            Some(Phase::Fired { deadline_ms }) => paused_ms.max(*deadline_ms) + turn_ms,
            Some(Phase::Failed { again_ms }) => paused_ms.max(*again_ms) + turn_ms,
            Some(Phase::Down { at_ms, .. }) if !self.spoke_since(rival, *at_ms) => return None,
            Some(Phase::Down { .. }) | None => {
                paused_ms.max(self.takeover.since_ms?) + turn_ms.max(self.echo_ms(rival))
            }
        };
        if self.refuses(rival) {
            return Some(due_ms);
        }
        Some(due_ms.max(self.device_ready_ms(rival, turn_ms)?))
    }

    /// For how long the silence of a node may be the late effect of this node's last fencing command.
    fn echo_ms(&self, rival: &NodeName) -> u64 {
        let echo = self.takeover.echoes.get(rival);
        let echo = echo.filter(|(_, at_ms)| self.ms() < at_ms + ECHO_FORGOTTEN_MS);
        echo.map_or(0, |(times, _)| {
            (ECHO_MS << (times - 1).min(8)).min(ECHO_MAX_MS)
        })
    }

    /// Whether a node was heard again after it was reported down: then it is still up, whatever a device says.
    fn spoke_since(&self, rival: &NodeName, at_ms: u64) -> bool {
        self.membership.last_word_ms(rival) > at_ms + 2 * self.settings.heartbeat_interval_ms
    }

    /// Whether the log says that the node's last life has ended and no newer one was heard, which it must be before it
    /// can be a member again. If this run of the daemon has never heard the node, the answer is no, because the end of
    /// the log may not have been replayed yet.
    fn is_over_in_log(&self, rival: &NodeName) -> bool {
        let member = self.state.members.get(rival);
        let life = self.identity_of(rival).map(|i| i.life.number);
        member.is_some_and(|m| !m.is_active() && !m.left && life.is_some_and(|l| l <= m.ended))
    }

    fn is_proven_down(&self, rival: &NodeName) -> bool {
        if self.is_over_in_log(rival) || broken::is(Breakage::AloneWithoutProof) {
            return true;
        }
        self.known_off(rival).is_some()
    }

    fn shoot(&mut self, rival: &NodeName) {
        let timeout_ms = u64::try_from(self.options.fencing_timeout_ms).unwrap_or(0);
        let action = self.options.fencing_action.to_owned();
        let origin = format!("{THE_CLUSTER}: {rival} is lost and there is no quorum");
        let order = self.order_alone(rival, action, timeout_ms, origin);
        self.note_shot(&order, self.ms() + timeout_ms + AGAIN_MS, true);
        self.out.push(Command::Fence(order));
    }

    fn order_alone(
        &mut self,
        target: &NodeName,
        action: String,
        timeout_ms: u64,
        origin: String,
    ) -> FenceOrder {
        self.takeover.count += 1;
        let me = &self.identity;
        let intent = format!(
            "{}-{}-{}-alone-{}",
            me.node, me.life, me.incarnation, self.takeover.count
        );
        FenceOrder {
            intent,
            target: target.clone(),
            life_number: self.life_to_end(target),
            action,
            timeout_ms,
            delay_ms: 0,
            at_once: true,
            term: self.executor.term(),
            origin,
        }
    }

    /// Notes a fencing attempt that is about to start: its outcome counts even if the quorum is lost together with the
    /// target.
    pub(crate) fn note_shot(&mut self, order: &FenceOrder, deadline_ms: u64, alone: bool) {
        if order.action == "on" {
            return;
        }
        let shot = Shot {
            intent: order.intent.clone(),
            alone,
            life_number: order.life_number,
            fired_ms: self.ms(),
            phase: Phase::Fired { deadline_ms },
        };
        self.takeover.shots.insert(order.target.clone(), shot);
    }

    /// Handles the outcome of a fencing attempt. Returns whether it is settled: no coordinator waits for it.
    pub(crate) fn shot_done(&mut self, intent: &str, outcome: &FenceOutcome) -> bool {
        let at_ms = self.ms();
        let client = self.takeover.asked.remove(intent);
        if let Some(client) = client {
            let response = told(outcome);
            self.out.push(Command::Reply { client, response });
        }
        let mut shots = self.takeover.shots.iter_mut();
        let Some((target, shot)) = shots.find(|(_, s)| s.intent == intent) else {
            return client.is_some();
        };
        let (target, alone) = (target.clone(), shot.alone);
        let text = match outcome {
            FenceOutcome::Confirmed { grade, device, .. } => {
                let took_ms = at_ms.saturating_sub(shot.fired_ms);
                self.takeover.slowest_ms = self.takeover.slowest_ms.max(took_ms);
                shot.phase = Phase::Down {
                    outcome: outcome.clone(),
                    at_ms,
                };
                if !grade.frees_leadership() {
                    let (times, last_ms) = self.takeover.echoes.entry(target.clone()).or_default();
                    let goes_on = at_ms < *last_ms + ECHO_FORGOTTEN_MS;
                    *times = if goes_on { *times + 1 } else { 1 };
                    *last_ms = at_ms;
                }
                (!grade.frees_leadership()).then(|| {
                    format!(
                        "{device} cannot prove that {target} is down ({grade:?}), so this node may not lead alone: \
                         make sure that {target} is off, then run: stonith_admin --confirm {target}"
                    )
                })
            }
            FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
                let pause_ms = AGAIN_MS << self.takeover.failures.min(8);
                self.takeover.failures += 1;
                let pause_ms = pause_ms.min(AGAIN_MAX_MS);
                shot.phase = Phase::Failed {
                    again_ms: at_ms + pause_ms,
                };
                Some(format!(
                    "fencing of {target} failed: {reason}; there is no quorum, so its resources are not recovered; \
                     retrying in {pause_ms} ms; if you are sure that it is off, run: stonith_admin --confirm {target}"
                ))
            }
        };
        if let Some(text) = text.filter(|_| alone) {
            self.log(Severity::Error, text);
        }
        alone
    }

    /// Whether this node must handle fencing requests itself: it is alone without a quorum, so nobody could commit
    /// them.
    pub(crate) fn fences_alone(&self) -> bool {
        !self.has_lease() && self.alone_state().is_some()
    }

    /// Fences a node, or switches it on, on an operator's request without a quorum. The request suffices whatever the
    /// options say; only a fencing pause is respected.
    pub(crate) fn fence_for(&mut self, client: ClientId, wish: FenceRequest) {
        if wish.target == *self.me() && wish.action != "on" {
            let response = refused(RefusalKind::Fencing, LAST_NODE);
            return self.out.push(Command::Reply { client, response });
        }
        let pause = self.tells_of_pause(&wish.target);
        if let Some(pause) = pause.filter(|_| self.is_paused(&wish.target, &wish.action)) {
            let text = format!(
                "{pause}, and it cannot be enabled earlier without a quorum; if you are sure that {target} is off, \
                 run: stonith_admin --confirm {target}",
                target = wish.target
            );
            let response = refused(RefusalKind::Fencing, text);
            return self.out.push(Command::Reply { client, response });
        }
        let order = self.order_alone(&wish.target, wish.action, wish.timeout_ms, wish.origin);
        let text = format!(
            "fencing {} ({}) without a quorum, requested by {}",
            order.target, order.action, order.origin
        );
        self.log(Severity::Warning, text);
        self.takeover.asked.insert(order.intent.clone(), client);
        let deadline_ms = self.ms() + order.timeout_ms + AGAIN_MS;
        self.note_shot(&order, deadline_ms, true);
        self.out.push(Command::Fence(order));
    }

    /// Handles an operator's confirmation that a node is down. If that node blocks a takeover, it counts at once,
    /// because nobody could commit it.
    pub(crate) fn confirmed_by_person(&mut self, node: &NodeName, who: &str) {
        let is_rival =
            self.lost_rivals().is_some_and(|r| r.contains(node)) && !self.is_proven_down(node);
        let is_unproven = self.has_listened() && self.down_by_word_only() == Some(node);
        if self.has_lease() || !is_rival && !is_unproven {
            return;
        }
        let life_number = self.life_to_end(node);
        let text = format!(
            "{who} declared {node} (life {life_number}) to be down: accepted, NOT verified"
        );
        self.log(Severity::Error, text);
        self.note_down(node, Grade::Human, who);
    }

    /// Whether nothing is left on a lost node that could fence anyone.
    fn refuses(&self, rival: &NodeName) -> bool {
        self.membership.peer(rival).is_some_and(Peer::refuses)
    }

    /// How long this node waits before it fences a lost one, which may be up and about to fence this node.
    fn turn_ms(&self, rival: &NodeName) -> u64 {
        if self.refuses(rival) {
            return 0;
        }
        let me = self.me();
        let own_ms = u64::try_from(self.options.priority_fencing_delay_ms).unwrap_or(0);
        let delay_ms = match own_ms {
            0 => self.settings.takeover_delay_ms,
            some => some,
        };
        let preferred = self.state.preferred.as_ref();
        let delay_ms = delay_ms.max(preferred.map_or(0, |p| 2 * p.slowest_ms));
        let known = self.known(rival);
        let said = known.and_then(|k| k.attributes.get(PREFERENCE));
        let is_agreed = said.map_or("0", String::as_str) == self.preference().to_string();
        let comes_first = self.raft_id_of(me) < self.raft_id_of(rival);
        let is_preferred = match preferred.map(|p| &p.node) {
            Some(node) if node == me => true,
            Some(node) if node == rival => false,
            _ => comes_first,
        };
        let turns = match (is_agreed, is_preferred) {
            (true, true) => 0,
            (true, false) => 1,
            // The preference has just changed, and one of the two may not know it yet.
            (false, _) => 2 + u64::from(!comes_first),
        };
        let patience = known.and_then(|k| k.attributes.get(PATIENCE)?.parse().ok());
        match turns {
            0 => 0,
            _ => turns * delay_ms + patience.unwrap_or(0),
        }
    }

    /// Index of the latest preference entry that this node knows.
    fn preference(&self) -> u64 {
        self.state.preferred.as_ref().map_or(0, |p| p.index)
    }

    fn tell_preference(&mut self) {
        let value = Some(self.preference()).filter(|index| *index > 0);
        let value = value.map(|index| index.to_string());
        self.own.set_attribute(PREFERENCE, value, &mut self.out);
    }

    fn tell_patience(&mut self) {
        let rivals = self.takeover.echoes.keys();
        let value = rivals.map(|rival| self.echo_ms(rival)).max();
        let value = value.filter(|ms| *ms > 0).map(|ms| ms.to_string());
        self.own.set_attribute(PATIENCE, value, &mut self.out);
    }

    fn raft_id_of(&self, node: &NodeName) -> Option<RaftId> {
        self.state.members.get(node).map(|m| m.member.raft_id)
    }

    pub(crate) fn tell_importance(&mut self, sum: i64) {
        let value = Some(sum).filter(|sum| *sum != 0);
        let value = value.map(|sum| sum.to_string());
        self.own.set_attribute(IMPORTANCE, value, &mut self.out);
    }

    /// The entry that states the preferred node and the slowest device, if the log does not say so yet.
    pub(crate) fn new_preference(&mut self) -> Option<Entry> {
        let node = self.better_half()?;
        let known = self.state.preferred.as_ref();
        let known_ms = known.map_or(0, |p| p.slowest_ms);
        // Ignore small differences.
        let is_slower = self.takeover.slowest_ms > known_ms + known_ms / 4 + AGAIN_MS;
        let changes = is_slower || known.is_none_or(|p| p.node != node);
        let slowest_ms = self.takeover.slowest_ms.max(known_ms);
        changes.then_some(Entry::Preferred { node, slowest_ms })
    }

    /// Of two voters, the one whose resources are more important, or simply more numerous. Called for every input, but
    /// recalculated only when the status of either has changed, because there may be thousands of resources.
    fn better_half(&mut self) -> Option<NodeName> {
        if !matches!(&self.raft.voters[..], [set] if set.len() == 2) {
            return None;
        }
        let voters = &self.voter_names();
        let stamp = |n: &NodeName| (n.clone(), self.known(n).map(|k| k.stamp.clone()));
        let now: Vec<_> = voters.iter().map(stamp).collect();
        let before = self.takeover.better.take().filter(|(then, _)| *then == now);
        let (then, better) = before.unwrap_or_else(|| (now, self.runs_more(voters)));
        self.takeover.better = Some((then, better.clone()));
        better
    }

    fn runs_more(&self, voters: &BTreeSet<NodeName>) -> Option<NodeName> {
        let runs = |node: &NodeName| {
            let known = self.known(node);
            let histories = known.into_iter().flat_map(|k| k.resources.values());
            let services = histories.filter(|h| h.attr("class") != Some("stonith"));
            services
                .filter(|h| scheduler::history::is_running(h))
                .count()
        };
        let worth = |node: &&NodeName| {
            let known = self.known(node);
            let sum = known.and_then(|k| k.attributes.get(IMPORTANCE)?.parse().ok());
            (
                sum.unwrap_or(0_i64),
                runs(node),
                Reverse(self.raft_id_of(node)),
            )
        };
        voters.iter().max_by_key(worth).cloned()
    }
}

fn told(outcome: &FenceOutcome) -> Response {
    match outcome {
        FenceOutcome::Confirmed { grade, device, by } => Response::Fenced {
            grade: *grade,
            device: device.clone(),
            by: Some(by.clone()),
        },
        FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
            refused(RefusalKind::Fencing, reason)
        }
    }
}
