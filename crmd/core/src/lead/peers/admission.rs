//! Membership: admits nodes, declares ended lives over, and keeps the `<nodes>` section.
//!
//! It decides nothing about resources, and every change goes through the log.

use crate::{
    broken::{self, Breakage},
    command::Severity,
    entry::Entry,
    evaluate, history,
    lead::{
        Lead,
        cycle::{planner::Planner, queries::Queries},
        log::proposals::Purpose,
    },
    member::{Facts, Outbox, cycle::remotes::is_connected, fencing::watchdog, holds::Kind},
    state::MemberState,
    status::HeldStatus,
};
use cib::Element;
use protocol::{
    confirmation::Confirmation,
    fencing::Grade,
    ids::{Life, NodeName, RequestId},
    request::CibChange,
    standing::Standing,
};
use std::collections::{BTreeMap, BTreeSet};

/// Name prefix of the attributes in which agents publish promotion scores.
pub(in crate::lead) const SCORE: &str = "master-";

/// The nodes that are back but do not serve yet.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Admissions {
    /// Machines that are back but not admitted yet, and since when.
    back: BTreeMap<NodeName, u64>,
    /// Remote nodes that are not admitted yet, and since when they are connected.
    connected: BTreeMap<NodeName, u64>,
    /// Remote nodes that wait for a promotion in standby. They cannot wait for their admission, because the start of their
    /// connection ends only with that.
    standing_by: BTreeSet<NodeName>,
    /// Members that have waited for a promotion for some time. The scheduler takes them for off, because it would start nothing
    /// that it cannot probe there.
    kept_out: BTreeSet<NodeName>,
    /// Nodes that are in standby because they keep being fenced.
    looping: BTreeSet<NodeName>,
    /// Nodes of which it was logged that they outlive their declared end.
    warned: BTreeSet<NodeName>,
}

impl Admissions {
    /// The machines that wait for a promotion before they are admitted, and since when.
    pub(in crate::lead) fn waiting(&self) -> &BTreeMap<NodeName, u64> {
        &self.back
    }

    /// How a node stands in the document for a decision.
    pub(in crate::lead) fn standing(&self, facts: &Facts, node: &NodeName) -> Standing {
        match facts.standing(node) {
            Standing::Joining if self.kept_out.contains(node) => Standing::Offline,
            standing => standing,
        }
    }

    /// Puts the remote nodes that wait for a promotion into standby, in the document for a decision.
    pub(in crate::lead) fn stand_by(&self, document: &mut Element) {
        for node in &self.standing_by {
            crate::document::set_for_decision(
                document,
                node,
                "awaits-promotion",
                ("standby", "on"),
            );
        }
    }

    /// Ends the wait of a node that is admitted or lost.
    pub(in crate::lead) fn forget(&mut self, node: &NodeName) {
        self.back.remove(node);
        self.connected.remove(node);
        self.kept_out.remove(node);
    }

    /// Notes that a member is still waiting for a promotion. Returns whether the scheduler takes it for off from now on.
    fn keep_out(&mut self, facts: &Facts, node: &NodeName) -> bool {
        let brief_ms = 4 * facts.settings.heartbeat_interval_ms;
        let since_ms = self.back.get(node);
        since_ms.is_some_and(|ms| ms + brief_ms <= facts.ms()) && self.kept_out.insert(node.clone())
    }

    /// Whether a remote node has answered a heartbeat since its connection began to start. A guest whose machine has just been
    /// restarted still counts as up in its old life.
    fn has_answered_connection(&mut self, facts: &Facts, node: &NodeName) -> bool {
        if !is_connected(facts.remotes(), node) {
            self.connected.remove(node);
            return false;
        }
        let since_ms = *self.connected.entry(node.clone()).or_insert(facts.ms());
        let beat = facts.membership.peer(node).and_then(|p| p.beat.as_ref());
        beat.is_some_and(|beat| beat.echo_ms >= Some(since_ms))
    }

    /// A machine that comes back brings empty instances. If one were present before a replacement for the lost promoted
    /// instance is promoted, it might be promoted instead of an instance that has the data, and the others would copy
    /// its emptiness. So the machine waits as long as another instance can be promoted. If that outlasts the
    /// patience, only its instance goes on waiting (`holds::vanished`).
    pub(in crate::lead) fn waits_for_promotion(
        &mut self,
        facts: &Facts,
        planner: &Planner,
        queries: &Queries,
        name: &NodeName,
    ) -> bool {
        let (ms, limit_ms) = (facts.ms(), facts.settings.promotion_patience_ms);
        if broken::is(Breakage::ReturnBreaksOff) {
            return false;
        }
        // A new coordinator may not yet know what the others know.
        let open = queries.unanswered(facts);
        if open.iter().any(|n| facts.membership.is_up(n)) {
            return true;
        }
        let waited_ms = ms - *self.back.entry(name.clone()).or_insert(ms);
        if waited_ms >= limit_ms {
            return false;
        }
        let members = facts.state.members.iter().filter(|(_, m)| m.is_active());
        let members: Vec<&NodeName> = members.map(|(name, _)| name).collect();
        let unseen = members.iter().flat_map(|n| facts.unseen().on(n));
        let unseen: BTreeSet<&str> = unseen.collect();
        let known: Vec<&HeldStatus> = members.iter().filter_map(|n| facts.status_of(n)).collect();
        let is = |resource: &str, so: fn(&Element) -> bool| {
            known
                .iter()
                .any(|k| k.resources.get(resource).is_some_and(so))
        };
        let scored = known.iter().flat_map(|k| k.attributes.keys());
        let mut may_be = scored.filter_map(|name| name.strip_prefix(SCORE));
        let lost = known.iter().flat_map(|k| k.published().lost_promotions());
        let awaited: BTreeSet<&str> = lost.chain(planner.promotions().map(|(id, _)| id)).collect();
        let is_served = |resource: &str| {
            is(resource, |history| {
                scheduler::history::is_promoted(history) && history::open_failure(history).is_none()
            })
        };
        // The data may be on a member that is silent at the moment.
        if !open.is_empty() && awaited.iter().any(|resource| !is_served(resource)) {
            return true;
        }
        // This node does not know what it ran itself before it booted, and the others may only just be noticing that a
        // life ended.
        let unsure = name == facts.me() || waited_ms < 2 * facts.settings.heartbeat_interval_ms;
        // No promotion comes that is held for this very machine, or forbidden on all that are here.
        let is_held = |resource: &str| {
            let mut all = facts.holds.promotables.iter();
            all.any(|promotable| {
                let named = |kind| facts.holds.named(&promotable.id, kind);
                let are_all_outdated = || {
                    let outdated = named(Kind::Outdates);
                    let mut members = members.iter();
                    members.all(|node| outdated.contains(*node) || facts.is_witness(node))
                };
                promotable.primitives.iter().any(|id| id == resource)
                    && (named(Kind::Awaits).contains(name) || are_all_outdated())
            })
        };
        may_be.any(|resource| {
            (unsure || awaited.contains(resource))
                && !is_held(resource)
                && (is(resource, scheduler::history::is_running) || unseen.contains(resource))
                && !is_served(resource)
        })
    }

    /// Logs which nodes have begun their time in standby. Returns whether any has begun or ended it.
    pub(in crate::lead) fn note_loops(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        let names = facts.state.members.keys();
        let waiting = names.filter(|name| {
            facts.fence_loops().waits_out_loop(name) || facts.access().rests_from_unfencing(name)
        });
        let waiting: BTreeSet<NodeName> = waiting.cloned().collect();
        let before = std::mem::replace(&mut self.looping, waiting.clone());
        for name in waiting
            .difference(&before)
            .filter(|name| facts.fence_loops().waits_out_loop(name))
        {
            let text = format!(
                "{name} is fenced again and again, so it stays in standby for a while: find the cause with 'systole \
                 history', then run: stonith_admin --cleanup --history {name}"
            );
            out.log(Severity::Warning, text);
        }
        waiting != before
    }

    pub(in crate::lead) fn warn_once(&mut self, node: &NodeName, text: String, out: &mut Outbox) {
        if self.warned.insert(node.clone()) {
            out.log(Severity::Error, text);
        }
    }
}

impl Lead<'_> {
    /// Admits nodes that have come, and declares lives over that a newer life has replaced.
    pub(in crate::lead) fn lives(&mut self) {
        let names: Vec<NodeName> = self.local.facts.state.members.keys().cloned().collect();
        for name in names {
            if self
                .local
                .facts
                .successors
                .proof(&self.local.facts.proofs(), &name)
                .is_some()
                && self.local.facts.state.may_run_on(&name)
                && let Some(old) = self
                    .local
                    .facts
                    .state
                    .members
                    .get(&name)
                    .and_then(|m| m.admitted.clone())
            {
                self.old_life_over(&name, &old);
            }
            let (Some(identity), true) = (
                self.local.facts.identity_of(&name),
                self.local.facts.is_present(&name),
            ) else {
                continue;
            };
            self.life_of(&name, &identity.life);
        }
        self.end_standby_of_remotes();
        self.fence_loops();
    }

    fn waits_for_promotion(&mut self, name: &NodeName) -> bool {
        let (c, facts) = (&mut *self.c, &self.local.facts);
        c.admissions
            .waits_for_promotion(facts, &c.planner, &c.queries, name)
    }

    fn end_standby_of_remotes(&mut self) {
        for name in self.c.admissions.standing_by.clone() {
            if !self.waits_for_promotion(&name) {
                self.c.admissions.standing_by.remove(&name);
                self.c.admissions.back.remove(&name);
                self.c
                    .dirty(&format!("{name} no longer waits for a promotion"));
            }
        }
    }

    fn life_of(&mut self, name: &NodeName, life: &Life) {
        let Some(member) = self.local.facts.state.members.get(name) else {
            return;
        };
        // `is_back`: the node has returned without rebooting or being fenced, after the cluster had continued without it. The node still
        // counts as admitted, but it is admitted once more so that the log records its return.
        let (log, is_in) = (&self.local.facts.state, member.is_active_in(life));
        let is_back = is_in
            && (log.lineage.has_left_out(name)
                || self.c.unproven.are_resource_starts_blocked_on(log, name));
        if is_in && !is_back {
            return;
        }
        if life.number <= member.ended {
            self.c.admissions.warn_once(name,
                format!(
                    "{name}: it was declared down (life {life}) but still sends heartbeats: restart that host"
                ), &mut self.local.out);
            return;
        }
        if let (true, Some(old)) = (member.is_active() && !is_back, member.admitted.clone()) {
            if old.number < life.number {
                self.old_life_over(name, &old);
            }
            return;
        }
        // The admission would end what it has left running. But that needs its connection, which does not start if it is to be fenced.
        let left_in = (member.admitted.clone()).filter(|old| old.number < life.number);
        if let Some(old) = left_in.filter(|_| member.is_remote() && !member.detached.is_empty()) {
            return self.old_life_over(name, &old);
        }
        // A restored node takes another number as soon as it has the log, and would then be ignored (safety.md, 17).
        let is_taken = |old: &Life| old.id != life.id && old.number >= life.number;
        if member.admitted.as_ref().is_some_and(is_taken) {
            return;
        }
        if member.is_remote()
            && !self
                .c
                .admissions
                .has_answered_connection(&self.local.facts, name)
        {
            return;
        }
        if self.local.facts.state.intent_against(name).is_some()
            || self.local.facts.leads_in_vain()
            || self.c.fencing.may_still_hit(self.local.facts.ms(), name)
            || self.local.is_under_order(name)
            || !self.is_ready(name)
            || self.local.facts.is_leaving(name)
            || self.c.full_stop.ends_quorum()
            || watchdog::may_yet_drop_promise(
                &self.local.facts.quorum(),
                self.local.facts.statuses().published(name),
                name,
                life,
            )
        {
            return;
        }
        if broken::is(Breakage::NeverConverge) && member.ended > 0 {
            return;
        }
        let id = member.member.raft_id;
        if !self.local.facts.raft.votes(id)
            && self
                .c
                .voters
                .wanted(&self.local.facts, &self.local.power)
                .contains(&id)
        {
            return;
        }
        let is_remote = member.is_remote();
        if member.ended > 0 && !is_back && self.waits_for_promotion(name) {
            if !is_remote {
                if self.c.admissions.keep_out(&self.local.facts, name) {
                    self.c.dirty(&format!("{name} waits for a promotion"));
                }
                return;
            }
            self.c.admissions.standing_by.insert(name.clone());
        }
        if self.once(name, "admit") {
            self.log(Severity::Info, format!("{name} is admitted in life {life}"));
            let proposal = self.propose(Entry::Admitted {
                node: name.clone(),
                life: life.clone(),
            });
            self.remember(proposal, Purpose::Admitted(name.clone()));
        }
    }

    /// Decides again when a node that keeps being fenced begins or ends its time in standby.
    fn fence_loops(&mut self) {
        if self.local.facts.state.fencing.is_empty() || !self.once("", "fence loops") {
            return;
        }
        if self
            .c
            .admissions
            .note_loops(&self.local.facts, &mut self.local.out)
        {
            self.c.dirty("a node is fenced again and again");
        }
    }

    /// A new life proves that the old one has ended.
    pub(in crate::lead) fn old_life_over(&mut self, name: &NodeName, old: &Life) {
        let open = self
            .local
            .facts
            .state
            .intent_against(name)
            .map(|(id, _)| id.clone());
        if let Some(intent) = open.as_ref()
            && self.c.fencing.is_claimed(intent)
        {
            // A device reported it off; the new life confirms that.
            let (operations, cx) = &mut self.operations();
            return operations.weigh_outcome(cx, &intent.clone());
        }
        let shooting = open.as_ref().is_some_and(|i| self.c.fencing.is_fired(i));
        if shooting || !self.once(name, "new life") {
            return;
        }
        let member = self
            .local
            .facts
            .state
            .members
            .get(name)
            .map_or(0, |m| m.member.raft_id);
        let intent = open.unwrap_or_else(|| format!("life-{member}-{old}"));
        self.log(
            Severity::Info,
            format!("{name} has rebooted: its life {old} has ended"),
        );
        self.propose(Entry::FenceResult {
            intent,
            target: name.clone(),
            life_number: old.number,
            result: Ok(Grade::NewLife),
            device: String::new(),
            by: None,
            at_s: self.local.facts.now.wall_s,
            proven: Some(Confirmation::NewLife),
            is_takeover: false,
        });
    }

    /// Recalculates, but not during a promotion: a returning node gets its vote without interrupting it.
    pub(crate) fn voters_changed(&mut self) {
        if !self.c.planner.promotes() {
            self.c.dirty("the voters changed");
        }
    }

    /// Witnesses that the configuration lists as nodes because it was written elsewhere. The scheduler would have them
    /// fenced.
    pub(in crate::lead) fn listed_witnesses(&self) -> Vec<NodeName> {
        let witnesses = self.local.facts.state.witnesses.iter();
        let names = witnesses.filter_map(|id| self.local.facts.state.name_of(*id));
        let cib = &self.local.facts.state.cib;
        names
            .filter(|n| evaluate::listed(cib, n).is_some())
            .cloned()
            .collect()
    }

    /// Every member except witnesses must be listed under `<nodes>`.
    pub(in crate::lead) fn listable_members(
        &self,
    ) -> impl Iterator<Item = (&NodeName, &MemberState)> {
        let members = self.local.facts.state.members.iter();
        members.filter(|(name, _)| !self.local.facts.is_witness(name))
    }

    /// Members that are not listed, although they must be.
    pub(in crate::lead) fn unlisted_members(&self) -> Vec<NodeName> {
        let cib = &self.local.facts.state.cib;
        let members = self.listable_members();
        let unlisted =
            members.filter(|(name, m)| !evaluate::is_listed_as(cib, name, m.member.raft_id));
        unlisted.map(|(name, _)| name.clone()).collect()
    }

    /// Lists new members under `<nodes>`, and removes witnesses from it.
    pub(in crate::lead) fn nodes_section(&mut self) {
        for witness in self.listed_witnesses() {
            if self.once(&witness, "node entry") {
                self.unlist(&witness);
            }
        }
        for name in self.unlisted_members() {
            if self.once(&name, "node entry") {
                let id = self.local.facts.node_id(&name);
                let is_remote = self.local.facts.state.is_remote(&name);
                let entry = match evaluate::listed(&self.local.facts.state.cib, &name) {
                    Some(entry) if is_remote => entry
                        .clone()
                        .with_attr("uname", &name)
                        .with_attr("type", "remote"),
                    None if is_remote => evaluate::as_remote(Element::new("node"), &name),
                    Some(entry) => entry
                        .clone()
                        .with_attr("uname", &name)
                        .with_attr("type", "member"),
                    None => evaluate::node_entry(&self.local.facts.state.cib, &name, &id),
                };
                self.change_own(&name, "nodes", "modify", &entry);
            }
        }
    }

    /// Removes a node that is no longer a member from `<nodes>`.
    pub(in crate::lead) fn unlist(&mut self, name: &NodeName) {
        let element = cib::Element::new("node").with_attr("id", self.local.facts.node_id(name));
        if evaluate::listed(&self.local.facts.state.cib, name).is_some() {
            self.change_own(name, "nodes", "delete", &element);
        }
    }

    /// Changes the configuration on the coordinator's own account, because of this node.
    pub(in crate::lead) fn change_own(
        &mut self,
        name: &NodeName,
        section: &str,
        action: &str,
        element: &Element,
    ) {
        let (admin_epoch, epoch, _) = evaluate::version(&self.local.facts.state.cib);
        let request_id = RequestId {
            node: name.to_string(),
            unique: format!("{section}-{action}-{admin_epoch}.{epoch}"),
        };
        let change = CibChange {
            action: action.to_owned(),
            section: Some(section.to_owned()),
            xpath: None,
            xml: element.to_xml_compact(),
            allow_create: true,
            origin: format!("coordinator/{}", self.local.facts.me()),
        };
        self.c.work.changes.queue(request_id, change);
    }
}
