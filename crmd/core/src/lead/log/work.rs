//! Serves the requests that callers on all nodes send to the coordinator: recognises retries, and answers when a
//! request has taken effect.

use crate::{
    attributes::Attribute,
    command::{ProposalId, Severity},
    entry::Entry,
    input::ProposeError,
    lead::{
        Lead,
        fencing::pauses::PauseRequest,
        log::{changes::Changes, proposals::Purpose},
        peers::feature_level,
    },
    member::{cycle::unseen::BY_OPERATOR, isolation::other_side::PossiblyActiveLostNode},
    message::{Message, OrderKind},
    recent::Recent,
};
use cib::remote::{IDS_ABOVE, TOKEN_MARK};
use protocol::{
    cause,
    confirmation::Confirmation,
    electorate::Majority,
    fencing::Grade,
    ids::{NodeName, RaftId, RequestId},
    member::{Keys, Member},
    record::Record,
    request::{RefusalKind, Request, Response, refused},
};
use std::collections::{BTreeMap, BTreeSet};

/// Number of answers kept for callers that did not receive theirs.
const ANSWERS: usize = 500;

/// How long a token stays valid after its use, for a node that did not receive the answer, in seconds.
const RETRY_S: i64 = 60;

/// Where an answer goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) node: NodeName,
    pub(crate) id: u64,
    pub(crate) request_id: RequestId,
}

/// The requests a coordinator is working on.
#[derive(Clone, Debug)]
pub(crate) struct Work {
    /// Changes of the configuration.
    pub(crate) changes: Changes,
    pieces: BTreeMap<u64, Piece>,
    next_piece: u64,
    waiting: Vec<Origin>,
    /// Clean-ups that wait for a member's answer.
    cleanups: Vec<Cleanup>,
    answers: Recent<Response>,
    accepted: BTreeSet<RequestId>,
    joining: BTreeMap<NodeName, Origin>,
    /// Removals that are committed, and wait for the change of the voters.
    removals: Vec<(Origin, RaftId)>,
}

/// See [`Request::Cleanup`].
#[derive(Clone, Debug)]
struct Cleanup {
    origin: Origin,
    resource: Option<String>,
    node: Option<NodeName>,
    failed_only: bool,
}

/// A request that consists of several orders.
#[derive(Clone, Debug)]
struct Piece {
    origin: Origin,
    remaining: usize,
    effect: Effect,
    failed: Option<String>,
}

/// What the orders of a [`Piece`] change in the statuses.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Effect {
    SetsAttribute,
    ErasesHistories,
    GrantsDeparture(NodeName),
}

impl Default for Work {
    fn default() -> Self {
        Self {
            changes: Changes::default(),
            pieces: BTreeMap::new(),
            next_piece: 0,
            waiting: Vec::new(),
            cleanups: Vec::new(),
            answers: Recent::new(ANSWERS),
            accepted: BTreeSet::new(),
            joining: BTreeMap::new(),
            removals: Vec::new(),
        }
    }
}

impl Work {
    /// Whether a node's membership has been proposed and is not committed yet.
    pub(in crate::lead) fn has_newcomers(&self) -> bool {
        !self.joining.is_empty()
    }

    /// The answer waits until the member has lost its vote. Until then, the others need a majority of the former members too.
    pub(in crate::lead) fn removal_committed(&mut self, origin: Origin, id: RaftId) {
        self.removals.push((origin, id));
    }

    /// Whether the statuses may still show histories that a clean-up has erased.
    pub(in crate::lead) fn is_erasing(&self) -> bool {
        self.pieces
            .values()
            .any(|piece| piece.effect == Effect::ErasesHistories)
    }

    /// Whether this node may depart, although its status may not show that yet.
    pub(in crate::lead) fn is_granting_departure(&self, node: &NodeName) -> bool {
        let mut pieces = self.pieces.values();
        pieces.any(|piece| matches!(&piece.effect, Effect::GrantsDeparture(of) if of == node))
    }

    pub(in crate::lead) fn is_idle(&self) -> bool {
        self.changes.is_idle() && self.pieces.is_empty() && self.cleanups.is_empty()
    }
}

/// The answer to a fencing request that has ended.
pub(crate) fn fenced(
    result: &Result<Grade, String>,
    device: &str,
    by: Option<NodeName>,
    tried: &str,
) -> Response {
    match result {
        Ok(grade) => Response::Fenced {
            grade: *grade,
            device: device.to_owned(),
            by,
            tried: tried.to_owned(),
        },
        Err(reason) => refused(RefusalKind::Fencing, reason),
    }
}

impl Lead<'_> {
    pub(in crate::lead) fn reply(&mut self, origin: &Origin, response: Response) {
        self.c.work.accepted.remove(&origin.request_id);
        self.c
            .work
            .answers
            .note(&origin.request_id, response.clone());
        if origin.node == *self.local.facts.me() {
            self.local.finish(origin.id, response);
        } else {
            self.local.out.send(
                &origin.node,
                Message::ForwardReply {
                    id: origin.id,
                    response,
                },
            );
        }
    }

    // Long: one arm for each kind of request.
    pub(crate) fn work_on(&mut self, origin: Origin, request: Request) {
        if let (Request::Cib(_) | Request::CibFor(..), Some(text)) =
            (&request, self.local.facts.unstorable())
        {
            return self.reply(&origin, refused(RefusalKind::Storage, text));
        }
        if self.c.work.accepted.contains(&origin.request_id) {
            return;
        }
        if let Some(response) = self.c.work.answers.get(&origin.request_id).cloned() {
            return self.reply(&origin, response);
        }
        let refusal = self.local.facts.refusal_for_other_side(&request);
        if let Some(refusal) =
            refusal.or_else(|| feature_level::refusal(&self.local.facts, &request))
        {
            return self.reply(&origin, refusal);
        }
        self.c.work.accepted.insert(origin.request_id.clone());
        match request {
            Request::Cib(change) => self.change_for(origin, change, None),
            Request::CibFor(change, user) => self.change_for(origin, change, Some(user)),
            Request::Attribute { node, name, value } => {
                self.set_attribute(origin, &node, name, value, Effect::SetsAttribute);
            }
            Request::Depart { node } => {
                let (name, value) = Attribute::Departs(true).encode();
                let effect = Effect::GrantsDeparture(node.clone());
                self.set_attribute(origin, &node, name.to_owned(), value, effect);
            }
            Request::Cleanup {
                resource,
                node,
                failed_only,
            } => {
                self.c.work.cleanups.push(Cleanup {
                    origin,
                    resource,
                    node,
                    failed_only,
                });
                self.pump_cleanups();
            }
            Request::Fence {
                target,
                action,
                timeout_ms,
                origin: who,
            } => {
                self.fence_for(origin, &target, &action, timeout_ms, &who);
            }
            Request::ConfirmDown {
                target,
                origin: who,
            } => self.confirm_down(origin, &target, &who),
            Request::ForgetFencing { target } => {
                let at_s = self.local.facts.now.wall_s;
                self.propose_for(origin, Entry::FencingSeen { target, at_s });
            }
            Request::PauseFencing {
                node,
                for_ms,
                refuses,
                reason,
                origin: who,
            } => {
                let wish = PauseRequest {
                    node,
                    for_ms,
                    refuses,
                    reason: cib::text::one_line(&reason),
                    who,
                };
                self.pause_fencing(origin, wish);
            }
            Request::ResumeFencing { node, origin: who } => {
                self.resume_fencing(origin, node.as_ref(), &who);
            }
            Request::CancelFencing { target } => self.cancel_fencing(origin, target),
            Request::MakeToken { digest, valid_s } => {
                let obstacle = self.local.facts.state.obstacle_to_remotes();
                if let Some(text) = obstacle.filter(|_| digest.ends_with(TOKEN_MARK)) {
                    return self.reply(&origin, refused(RefusalKind::Other, text));
                }
                let valid_s = i64::try_from(valid_s).unwrap_or(i64::MAX);
                let expires_s = self.local.facts.now.wall_s.saturating_add(valid_s);
                self.propose_for(origin, Entry::TokenMade { digest, expires_s });
            }
            Request::CancelToken { digest } => {
                self.propose_for(origin, Entry::TokenEnds { digest, at_s: None });
            }
            Request::ChangeKeys { node, from, to } => self.change_keys(origin, node, from, to),
            Request::Record {
                origin: who,
                kind,
                what,
            } => {
                let record = Record::new(
                    self.local.facts.now.wall_s,
                    &who,
                    &origin.node,
                    kind,
                    &[what],
                );
                let request = origin.request_id.clone();
                self.propose_for(origin, Entry::Recorded { request, record });
            }
            Request::Join {
                digest,
                key,
                node,
                addresses,
                ports,
                witness,
            } => {
                let member = Member {
                    node,
                    raft_id: 0,
                    addresses,
                    ports,
                };
                self.join(origin, digest, key, member, witness);
            }
            Request::RemoveMember { node } => self.remove_member(origin, node),
            Request::WaitIdle => self.c.work.waiting.push(origin),
            // The coordinator has nothing left to take over.
            Request::TakeOver { .. } => self.reply(&origin, Response::Done),
            Request::DampenedAttribute { .. }
            | Request::DampenedAttributes
            | Request::FenceHistory { .. }
            | Request::FencingPauses
            | Request::History
            | Request::LeftOff
            | Request::Lockspaces { .. }
            | Request::ReportLeftOff { .. }
            | Request::Tokens
            | Request::PrivateAttributes
            | Request::Leave
            | Request::Stay => {
                self.reply(
                    &origin,
                    refused(
                        RefusalKind::Other,
                        "this request must be sent to the node itself",
                    ),
                );
            }
        }
    }

    /// Allows a request to be sent again.
    pub(in crate::lead) fn forget_accepted(&mut self, request: &RequestId) {
        self.c.work.accepted.remove(request);
    }

    fn propose_for(&mut self, origin: Origin, entry: Entry) {
        let proposal = self.propose(entry);
        self.remember(proposal, Purpose::Reply(origin, Response::Done));
    }

    pub(in crate::lead) fn remember(&mut self, proposal: ProposalId, purpose: Purpose) {
        self.c.proposals.remember(proposal, purpose);
    }

    /// Answers the callers that wait for this entry, which is now committed.
    pub(in crate::lead) fn work_applied(&mut self, entry: &Entry) {
        match entry {
            Entry::Cib { requests, .. } => self.changes_applied(requests),
            Entry::MemberAdded(member) => {
                let Some(origin) = self.c.work.joining.remove(&member.node) else {
                    return;
                };
                let members = self.local.facts.members_known_to(&member.node);
                let member = member.clone();
                self.reply(&origin, Response::Joined { member, members });
            }
            _ => {}
        }
    }

    pub(in crate::lead) fn proposal_failed(&mut self, purpose: Purpose, error: &ProposeError) {
        let text = format!("not committed: {error:?}");
        let lost = matches!(error, ProposeError::NotLeader(_));
        match purpose {
            Purpose::Changes => {
                self.changes_failed((!lost).then(|| refused(RefusalKind::NoQuorum, text)));
            }
            Purpose::Reply(origin, _) | Purpose::Pause(origin) | Purpose::Removal(origin, _) => {
                self.forget_accepted(&origin.request_id);
                if !lost {
                    self.reply(&origin, refused(RefusalKind::NoQuorum, text));
                }
            }
            Purpose::Admitted(_) | Purpose::Left(_) => {}
            Purpose::Intent(intent) => self.intent_failed(&intent, error),
            Purpose::Result(intent) => self.c.fencing.result_failed(self.local.facts.ms(), &intent),
            Purpose::Join(node) => {
                let Some(origin) = self.c.work.joining.remove(&node) else {
                    return;
                };
                self.forget_accepted(&origin.request_id);
                if !lost {
                    self.reply(&origin, refused(RefusalKind::NoQuorum, text));
                }
            }
        }
    }

    fn set_attribute(
        &mut self,
        origin: Origin,
        node: &NodeName,
        name: String,
        value: Option<String>,
        effect: Effect,
    ) {
        if !self.local.facts.state.members.contains_key(node) {
            self.reply(
                &origin,
                refused(
                    RefusalKind::NotFound,
                    format!("{node} is not a member of this cluster"),
                ),
            );
            return;
        }
        let active = self
            .local
            .facts
            .state
            .members
            .get(node)
            .is_some_and(|m| m.is_active());
        if !self.is_ready(node) && active && !self.local.facts.roster().is_lost(node) {
            // Its daemon is restarting: the request is resent until it is back or the request times out.
            return self.forget_accepted(&origin.request_id);
        }
        if !self.is_ready(node) {
            self.reply(
                &origin,
                refused(
                    RefusalKind::NoQuorum,
                    format!("{node} is unreachable: cannot set its attributes"),
                ),
            );
            return;
        }
        if matches!(effect, Effect::GrantsDeparture(_)) && !self.may_depart(&origin, node) {
            return;
        }
        let work = self.piece(origin, 1, effect);
        self.order(
            node,
            OrderKind::SetAttribute { name, value },
            String::new(),
            None,
            Some(work),
        );
    }

    fn piece(&mut self, origin: Origin, remaining: usize, effect: Effect) -> u64 {
        self.c.work.next_piece += 1;
        let id = self.c.work.next_piece;
        self.c.work.pieces.insert(
            id,
            Piece {
                origin,
                remaining,
                effect,
                failed: None,
            },
        );
        id
    }

    pub(in crate::lead) fn work_order_over(&mut self, id: u64, result: Result<(), &str>) {
        let Some(piece) = self.c.work.pieces.get_mut(&id) else {
            return;
        };
        piece.remaining = piece.remaining.saturating_sub(1);
        if let Err(reason) = result {
            piece.failed = Some(reason.to_owned());
        }
        if piece.remaining > 0 {
            return;
        }
        if let Some(piece) = self.c.work.pieces.remove(&id) {
            let response = match piece.failed {
                None => Response::Done,
                Some(reason) => refused(RefusalKind::NoQuorum, reason),
            };
            self.reply(&piece.origin, response);
        }
    }

    /// Begins the clean-ups whose nodes have all answered or are lost. A member that is just being queried takes no
    /// orders, and would keep its failures although the operator is told that they are gone.
    pub(in crate::lead) fn pump_cleanups(&mut self) {
        for asked in std::mem::take(&mut self.c.work.cleanups) {
            let (resource, node) = (asked.resource.as_deref(), asked.node.as_deref());
            let is_awaited = |n: &NodeName| {
                node.is_none_or(|node| node == &**n) && self.local.facts.roster().may_return(n)
            };
            match self
                .c
                .queries
                .unanswered(&self.local.facts)
                .iter()
                .any(is_awaited)
            {
                true => self.c.work.cleanups.push(asked),
                false => self.cleanup(asked.origin, resource, node, asked.failed_only),
            }
        }
    }

    /// Erases histories and fail counts so that the resources are probed again.
    fn cleanup(
        &mut self,
        origin: Origin,
        resource: Option<&str>,
        node: Option<&str>,
        failed_only: bool,
    ) {
        let mut orders: Vec<(NodeName, OrderKind)> = Vec::new();
        let names = self
            .local
            .facts
            .state
            .members
            .keys()
            .filter(|n| node.is_none_or(|w| w == &***n));
        for name in names.filter(|n| self.is_ready(n)) {
            let Some(known) = self.local.facts.status_of(name) else {
                continue;
            };
            for (id, element) in known.resources.iter() {
                let wanted = resource.is_none_or(|w| w == id || id.split(':').next() == Some(w));
                let counts = self.local.facts.fail_counts(name, id);
                let failed = !counts.is_empty()
                    || element.children().any(scheduler::history::tells_of_failure);
                if !wanted || (failed_only && !failed) {
                    continue;
                }
                let attributes = counts
                    .into_iter()
                    .map(|name| OrderKind::SetAttribute { name, value: None });
                orders.extend(attributes.map(|kind| (name.clone(), kind)));
                orders.push((
                    name.clone(),
                    OrderKind::Forget {
                        resource: id.clone(),
                    },
                ));
            }
        }
        // Only naming both ends a `shutdown-lock` (Pacemaker Explained, "Cluster Options").
        let locked = node.zip(resource).filter(|_| !failed_only);
        let waits_end =
            locked.and_then(|(node, resource)| self.end_wait_for(&node.into(), resource));
        if orders.is_empty() {
            match waits_end {
                Some(proposal) => self.remember(proposal, Purpose::Reply(origin, Response::Done)),
                None => self.reply(&origin, Response::Done),
            }
            return;
        }
        let work = self.piece(origin, orders.len(), Effect::ErasesHistories);
        for (name, kind) in orders {
            self.order(&name, kind, BY_OPERATOR.to_owned(), None, Some(work));
        }
        self.c.dirty("histories were cleaned up");
    }

    fn fence_for(
        &mut self,
        origin: Origin,
        target: &NodeName,
        action: &str,
        timeout_ms: u64,
        who: &str,
    ) {
        if !self.is_node(target) {
            self.reply(
                &origin,
                refused(
                    RefusalKind::NotFound,
                    format!("{target} is not a member of this cluster"),
                ),
            );
            return;
        }
        let action = match self.local.facts.access().requested_action(target, action) {
            Ok(action) => action,
            Err(text) => return self.reply(&origin, refused(RefusalKind::Other, text)),
        };
        if let Some(machine) = self.local.facts.remotes().machine_of(target)
            && !self.local.facts.devices.any_may_serve(target)
        {
            let text = format!(
                "{target} is a guest, whose power is the resource {machine}: restart, stop or start that, as with 'systole service restart {machine}'"
            );
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        let intent = cause::requested_intent(&origin.request_id);
        let mut records = self.local.facts.state.fencing.iter().rev();
        let done = records.find(|r| r.intent == intent).cloned();
        if let Some((record, result)) = done.and_then(|r| Some((r.clone(), r.result?))) {
            // An earlier coordinator did it, but failed before it could answer.
            return self.reply(&origin, fenced(&result, &record.device, record.by, ""));
        }
        if self.hold_or_refuse(&origin, target, action, who) {
            return;
        }
        let other = self.c.fencing.fenced_otherwise(target, action);
        if let Some(other) = other {
            let text = format!(
                "{target} is already being fenced ({other}): request '{action}' again when that has ended"
            );
            return self.reply(&origin, refused(RefusalKind::Fencing, text));
        }
        self.fence(
            target,
            action,
            timeout_ms.max(1_000),
            who,
            None,
            Some(origin),
        );
    }

    /// An operator declares a node to be down (safety.md, 24).
    fn confirm_down(&mut self, origin: Origin, target: &NodeName, who: &str) {
        if !self.is_node(target) {
            self.reply(
                &origin,
                refused(
                    RefusalKind::NotFound,
                    format!("{target} is not a member of this cluster"),
                ),
            );
            return;
        }
        if self.local.facts.is_present(target) {
            self.reply(
                &origin,
                refused(
                    RefusalKind::Other,
                    format!("{target} is not down: this node still receives its heartbeats"),
                ),
            );
            return;
        }
        // Another entry would release nothing, and a forwarded request may be older than this boot (safety.md, 18).
        if self
            .local
            .facts
            .permits()
            .down_by_word_only()
            .contains(&target)
        {
            let me = self.local.facts.me();
            let text = format!(
                "{me} has booted since {target} was declared down: wait a few seconds, then confirm it on {me}"
            );
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        let member = self.local.facts.state.members.get(target);
        let life_number = member
            .and_then(|m| m.admitted.as_ref())
            .map_or(0, |l| l.number);
        let open = self
            .local
            .facts
            .state
            .intent_against(target)
            .map(|(id, _)| id.clone());
        let intent = open.unwrap_or_else(|| format!("human-{}", origin.request_id.unique));
        self.log(
            Severity::Error,
            format!(
                "{who} declared {target} (life {life_number}) to be down: accepted, NOT verified"
            ),
        );
        let entry = Entry::FenceResult {
            intent,
            target: target.clone(),
            life_number,
            result: Ok(Grade::Human),
            device: who.to_owned(),
            by: None,
            at_s: self.local.facts.now.wall_s,
            proven: Some(Confirmation::Human),
            is_takeover: false,
        };
        self.propose_for(origin, entry);
    }

    /// Stores the key of a member that joined before keys were recorded. Once a key is known it cannot be changed.
    fn tell_key(&mut self, origin: Origin, node: NodeName, key: String) {
        let may = origin.node == node
            && self.local.facts.state.members.contains_key(&node)
            && !key.is_empty();
        match self.local.facts.state.keys.get(&node) {
            None if may => {
                let entry = Entry::TokenUsed {
                    digest: String::new(),
                    node,
                    key,
                    raft_id: 0,
                    witness: false,
                };
                self.propose_for(origin, entry);
            }
            Some(known) if *known == key => self.reply(&origin, Response::Done),
            _ => {
                let text = format!("cannot change the key of {node} without a join token");
                self.reply(&origin, refused(RefusalKind::Token, text));
            }
        }
    }

    fn change_keys(&mut self, origin: Origin, node: NodeName, from: Keys, to: Keys) {
        let facts = &self.local.facts;
        let other_side =
            PossiblyActiveLostNode::all(&facts.state, facts.roster(), &facts.options).next();
        let risk = "the two sides would not accept each other afterwards";
        let obstacle = other_side.map(|side| side.refusal("no key can be renewed", risk));
        let keys = facts.state.keys_of(&node);
        if let Some(text) = obstacle.filter(|_| keys.as_ref() != Some(&to)) {
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        match keys {
            // An earlier coordinator did it, but failed before it could answer.
            Some(keys) if keys == to => self.reply(&origin, Response::Done),
            Some(keys) if keys == from && self.is_majority_away(&node) => {
                let text = "no key can be renewed while most members are away, because they would not accept it: start them, or remove those that are gone for good: systole cluster leave --node NAME";
                self.reply(&origin, refused(RefusalKind::Other, text));
            }
            Some(keys) if keys == from => {
                self.propose_for(origin, Entry::KeysChanged { node, from, to })
            }
            _ => {
                let text = format!(
                    "the keys of {node} have changed meanwhile: is another renewal in progress?"
                );
                self.reply(&origin, refused(RefusalKind::OldVersion, text));
            }
        }
    }

    /// Ends tokens in the log that have expired although a clock was set back: a daemon that starts later would not know.
    pub(in crate::lead) fn expire_tokens(&mut self) {
        let facts = &self.local.facts;
        for digest in facts
            .clocks
            .tokens_that_seem_valid(&facts.state, facts.now.wall_s)
        {
            if self.once(&digest, "the end of a token") {
                let at_s = Some(self.local.facts.now.wall_s);
                self.propose(Entry::TokenEnds { digest, at_s });
            }
        }
    }

    /// The Raft id that a token has already given to this node and key, if any; an error if the token is not valid for
    /// them.
    fn token_gave(&self, digest: &str, node: &str, key: &str) -> Result<Option<RaftId>, &str> {
        let token = self.local.facts.state.tokens.get(digest);
        let token =
            token.ok_or("the join token was cancelled, or this cluster did not create it")?;
        let is_valid = self
            .local
            .facts
            .clocks
            .token_end_s(&self.local.facts.state, digest)
            > Some(self.local.facts.now.wall_s);
        match (&token.used_by, &token.gave) {
            (None, _) if is_valid => Ok(None),
            (None, _) => Err("the join token has expired: create a new one"),
            (Some(by), Some((with, id))) if is_valid && **by == *node && with == key => {
                Ok(Some(*id))
            }
            _ => Err("the join token was used already: create a new one"),
        }
    }

    /// Returns an error text if a machine would join with an address that a cluster resource brings up.
    fn brought_up_by_a_resource(&self, member: &Member) -> Option<String> {
        let mut claimed = cib::addresses::claimed(&self.local.facts.state.cib);
        let claim = claimed.find(|c| member.addresses.iter().any(|a| c.is_of(a)))?;
        Some(format!(
            "address {} is managed by resource {}: join with an address that belongs to the machine (--address)",
            claim.address, claim.resource
        ))
    }

    /// Whether so many members besides this one are away that they could go on by themselves (safety.md, 33).
    fn is_majority_away(&self, besides: &NodeName) -> bool {
        // A node that has left and was switched off still counts as up until its silence is noticed.
        let members = self.local.facts.state.full_members().iter();
        let away = members
            .filter(|(n, m)| *n != besides && (m.left || !self.local.facts.roster().may_return(n)));
        self.local.facts.quorum().may_be_left_out()
            && self
                .local
                .facts
                .quorum()
                .could_go_on(away.map(|(node, _)| node))
    }

    /// The other node of a pair, if this one has begun a generation without it. Its own log may say that it ran last (safety.md, 34).
    fn left_out_partner(&self) -> Option<&NodeName> {
        let state = &self.local.facts.state;
        state
            .lineage
            .left_out()
            .find(|_| state.full_members().len() == 2)
    }

    /// Makes a node a member. A token is good for one node with one key; a node that got no answer may retry with both.
    fn join(
        &mut self,
        origin: Origin,
        digest: String,
        key: String,
        mut member: Member,
        witness: bool,
    ) {
        let node = member.node.clone();
        if digest.is_empty() {
            return self.tell_key(origin, node, key);
        }
        let given = match self.token_gave(&digest, &node, &key) {
            Ok(given) => given,
            Err(text) => return self.reply(&origin, refused(RefusalKind::Token, text)),
        };
        if let Some(member) = self
            .local
            .facts
            .state
            .member_called(&node)
            .filter(|m| **m != node)
        {
            let text = format!(
                "{node} is already a member as {member}: node names are not case-sensitive"
            );
            return self.reply(&origin, refused(RefusalKind::Exists, text));
        }
        let is_remote = digest.ends_with(TOKEN_MARK);
        if let Some(text) = self.objection_to_kind(&node, is_remote, witness) {
            return self.reply(&origin, refused(RefusalKind::Exists, text));
        }
        if let Some(known) = self.local.facts.state.members.get(&node) {
            if given == Some(known.member.raft_id) {
                let member = known.member.clone();
                let members = self.local.facts.members_known_to(&node);
                return self.reply(&origin, Response::Joined { member, members });
            }
            if known.is_active() || self.local.facts.is_present(&node) {
                let text = format!(
                    "{node} is already a member; if that machine was reinstalled, first fence it, or confirm that it is down \
                     (stonith_admin --confirm {node})"
                );
                return self.reply(&origin, refused(RefusalKind::Exists, text));
            }
            if let Some(text) = self
                .runs_on_there(&node)
                .or_else(|| {
                    self.local
                        .facts
                        .state
                        .lockspaces
                        .obstacle_to_forgetting(&node)
                })
                .or_else(|| self.needs_vote_of(&node))
            {
                return self.reply(&origin, refused(RefusalKind::Other, text));
            }
        } else if let Some(text) = self.local.facts.state.would_change_keys(&node) {
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        // They would not know that they have to fence the newcomer.
        if self.is_majority_away(&node) {
            let text = "no node can join while most members are away: start them, or remove those that are gone for good: systole cluster leave --node NAME";
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        if let Some(other) = self.left_out_partner().filter(|other| **other != node) {
            let text = format!(
                "no node can join while {other} is away, because it may go on alone without knowing of the newcomer: start it, or \
                 remove it if it is gone for good: systole cluster leave --node {other}"
            );
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        // Refuse the join if the cluster may be split and this partition does not have most of the members. When the partitions reunite,
        // this one may have to adopt the other's log, which would not contain the new node.
        let (facts, roster) = (&self.local.facts, self.local.facts.roster());
        let present = roster.members.keys().filter(|it| roster.is_present(it));
        let other_side = PossiblyActiveLostNode::all(&facts.state, roster, &facts.options).next();
        if let Some(side) = other_side.filter(|_| !roster.is_most_members(present)) {
            let risk = "that side would not know the newcomer afterwards";
            let text = side.refusal("no node can join", risk);
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        if let Some(text) = self.brought_up_by_a_resource(&member) {
            return self.reply(&origin, refused(RefusalKind::Exists, text));
        }
        // Until the founder itself is in the log, the next free id would be its own.
        if !self
            .local
            .facts
            .state
            .members
            .contains_key(&self.local.facts.identity.node)
        {
            return self.reply(
                &origin,
                refused(
                    RefusalKind::NoQuorum,
                    "the cluster is still being created: try again in a moment",
                ),
            );
        }
        member.raft_id = match is_remote {
            true => IDS_ABOVE + self.local.facts.state.remote_ids + 1,
            false => self.local.facts.state.last_raft_id + 1,
        };
        if !self.c.work.joining.is_empty() {
            self.c.work.accepted.remove(&origin.request_id);
            return;
        }
        self.c.work.joining.insert(node.clone(), origin);
        self.log(
            Severity::Info,
            match is_remote {
                true => format!("{node} joins as a remote node"),
                false => format!("{node} joins as member {}", member.raft_id),
            },
        );
        self.propose(Entry::TokenEnds {
            digest: digest.clone(),
            at_s: Some(self.local.facts.now.wall_s.saturating_add(RETRY_S)),
        });
        self.propose(Entry::TokenUsed {
            digest,
            node: node.clone(),
            key,
            raft_id: member.raft_id,
            witness,
        });
        let proposal = self.propose(Entry::MemberAdded(member));
        self.remember(proposal, Purpose::Join(node));
    }

    /// Returns why a member that left cannot be removed or replaced yet: the record of what it still runs would be
    /// lost.
    fn runs_on_there(&self, node: &NodeName) -> Option<String> {
        let left = self.local.facts.state.left_running(node)?.resources;
        // The others are stopped, and wait for the node (`shutdown-lock`).
        let names: Vec<&str> = left.running().collect();
        (!names.is_empty()).then(|| {
            format!(
                "{node} left while {} kept running there: first start it again, or confirm that it is down \
                 (stonith_admin --confirm {node})",
                names.join(", ")
            )
        })
    }

    /// Returns why a voter cannot be removed or replaced yet. If the entry were committed with its vote, nobody could take that
    /// vote away afterwards.
    fn needs_vote_of(&self, node: &NodeName) -> Option<String> {
        let mut sets = self.local.facts.raft.in_log.iter();
        let is_here = |id: &RaftId| {
            let name = self.local.facts.state.name_of(*id);
            name.is_some_and(|name| name != node && self.local.facts.roster().may_return(name))
        };
        sets.any(|set| !Majority::holds(set, is_here)).then(|| {
            format!("the members that run are no majority without {node}: start more of them first")
        })
    }

    fn remove_member(&mut self, origin: Origin, node: NodeName) {
        let state = &self.local.facts.state;
        let taken_over = state.takeovers.get(&node).map(|r| r.member.raft_id);
        if let Some(id) = taken_over {
            // The takeover's own removal is missing if its leader was lost in between.
            let proposal = self.propose(match state.members.contains_key(&node) {
                true => Entry::MemberRemoved { node },
                false => Entry::TakeoverForgotten { node },
            });
            return self.remember(proposal, Purpose::Removal(origin, id));
        }
        let Some(member) = self.local.facts.state.members.get(&node) else {
            return self.reply(
                &origin,
                refused(
                    RefusalKind::NotFound,
                    format!("{node} is not a member of this cluster"),
                ),
            );
        };
        // A witness runs nothing, so nothing has to prove that a lost one is down.
        let is_harmless =
            self.local.facts.is_witness(&node) && self.local.facts.roster().is_lost(&node);
        // A remote node runs its daemon also while it is not in use.
        let is_running = self.local.facts.is_present(&node) && !member.is_remote();
        if member.is_remote()
            && self.local.facts.is_present(&node)
            && self.c.proposals.is_being_admitted(&node)
        {
            return self.reply(
                &origin,
                refused(RefusalKind::Other, format!("{node} is just being admitted")),
            );
        }
        if !is_harmless && (member.is_active() || is_running) {
            let text = match self.local.facts.roster().is_lost(&node) {
                true => format!(
                    "{node} is lost and may still be running: first fence it, or confirm that it is down \
                     (stonith_admin --confirm {node})"
                ),
                false => format!("{node} is still running: make it leave, or fence it, first"),
            };
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        if let Some(text) = self
            .local
            .facts
            .state
            .lockspaces
            .obstacle_to_forgetting(&node)
        {
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        if let Some(text) = self
            .runs_on_there(&node)
            .or_else(|| self.needs_vote_of(&node))
        {
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        if let Some(text) = self.local.facts.state.would_change_keys(&node) {
            return self.reply(&origin, refused(RefusalKind::Other, text));
        }
        let id = member.member.raft_id;
        match self.disconnect(&node) {
            Ok(true) => {}
            // The caller repeats its request.
            Ok(false) => return self.forget_accepted(&origin.request_id),
            Err(text) => return self.reply(&origin, refused(RefusalKind::Other, text)),
        }
        let proposal = self.propose(Entry::MemberRemoved { node });
        self.remember(proposal, Purpose::Removal(origin, id));
    }

    pub(in crate::lead) fn answer_waiters(&mut self) {
        for (origin, id) in std::mem::take(&mut self.c.work.removals) {
            // The voters do not change until the feature level has risen.
            let facts = &self.local.facts;
            match facts.raft.may_vote(id) && facts.permits().may_manage() {
                true => self.c.work.removals.push((origin, id)),
                false => self.reply(&origin, Response::Done),
            }
        }
        if !self.c.is_idle(self.local) {
            return;
        }
        for origin in std::mem::take(&mut self.c.work.waiting) {
            self.reply(&origin, Response::Done);
        }
    }
}
