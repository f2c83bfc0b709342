//! Sends the actions of a transition to the nodes that execute them, and matches the results.

use crate::{
    attributes::NOTIFYING,
    command::{NO_RESULT, Severity},
    executor::{FAIL_OFFSET, LOCK, REPLICA_STOP, start_delay_ms},
    history,
    journal::JournalRecord,
    lead::Lead,
    message::{Message, OrderKind},
};
use cib::Element;
use cib::fencing::Action as Fence;
use protocol::{
    action::{AgentAction, agent_action, fail_offset},
    cause::THE_CLUSTER,
    ids::{NodeName, Stamp, Term},
    request::{PRIVATE, UTILIZATION},
    standing::Standing,
};
use scheduler::{
    News,
    graph::{Action, ActionKind},
};
use std::collections::BTreeMap;

/// Time-out for fencing if the transition graph gives none.
const DEFAULT_FENCING_MS: u64 = 60_000;

impl Lead<'_> {
    /// Starts every action that may start now.
    pub(in crate::lead) fn dispatch(&mut self) {
        let now_ms = self.local.facts.ms();
        while let Some(turn) = self.c.planner.next_turn(now_ms, &|it| self.may_begin(it)) {
            if let Some((transition, action)) = self.c.planner.take_turn(now_ms, turn) {
                if let Some(t) = self.c.planner.transition(transition) {
                    self.c.announcements.note_order(&action, t.graph());
                }
                self.carry_out(transition, &action);
            }
        }
    }

    /// Completes or fails an action.
    pub(in crate::lead) fn end_step(&mut self, step: (u64, u32), is_done: bool) {
        let now_ms = self.local.facts.ms();
        if let Some(action) = self
            .c
            .planner
            .transition(step.0)
            .and_then(|t| t.action(step.1))
        {
            self.c.notified.note_end(action, is_done);
        }
        self.c.planner.end_step(now_ms, step, is_done);
    }

    fn carry_out(&mut self, transition: u64, action: &Action) {
        let step = Some((transition, action.id));
        let node: NodeName = action.node.as_deref().unwrap_or_default().into();
        let resource = action
            .resource
            .as_ref()
            .map(|r| r.id.clone())
            .unwrap_or_default();
        match (action.kind, action.operation.as_str()) {
            (ActionKind::Pseudo, "stonith") => match self.machine_behind(action).map(str::to_owned)
            {
                Some(machine) => self.end_guest(step, &node, machine),
                None => self.end_step((transition, action.id), true),
            },
            (_, "stonith") => self.fence_step(step, action, &node),
            (_, "clear_failcount") => self.clear_failcount(transition, action.id, &node, &resource),
            (_, "delete" | "lrm_delete") if self.has_left(&node) => {
                self.end_wait_for(&node, &resource);
                self.end_step((transition, action.id), true);
            }
            (_, "delete" | "lrm_delete") => {
                self.order(
                    &node,
                    OrderKind::Forget { resource },
                    String::new(),
                    step,
                    None,
                );
            }
            (_, "cancel") => self.cancel_step(step, action, &node, resource),
            (ActionKind::Resource, _) if !self.c.notified.has(action) => {
                self.run_step(transition, action, &node);
            }
            _ => {
                self.end_step((transition, action.id), true);
            }
        }
    }

    fn fence_step(&mut self, step: Option<(u64, u32)>, action: &Action, node: &NodeName) {
        let timeout_ms = self
            .c
            .planner
            .current()
            .map_or(0, |t| t.graph().fencing_timeout_ms);
        let timeout_ms = if timeout_ms == 0 {
            DEFAULT_FENCING_MS
        } else {
            timeout_ms
        };
        let what = Fence::of(action.fencing());
        let reason = match what {
            Fence::On => "unfencing: it needs access to what its fence devices guard before resources can start there".to_owned(),
            _ => self.reason_to_fence(node),
        };
        let origin = format!("{THE_CLUSTER}: {reason}");
        self.fence(node, what, timeout_ms, &origin, step, None);
    }

    /// Clears the fail counts and the record of the last failure. That record may ban the resource everywhere, although
    /// it belongs to old parameters.
    fn clear_failcount(&mut self, transition: u64, action: u32, node: &NodeName, resource: &str) {
        for name in self.local.facts.fail_counts(node, resource) {
            let kind = OrderKind::SetAttribute { name, value: None };
            self.order(node, kind, String::new(), None, None);
        }
        let failures = self
            .local
            .facts
            .status_of(node)
            .and_then(|k| k.resources.get(resource));
        if failures.is_some_and(|h| h.children().any(history::is_last_failure)) {
            let kind = OrderKind::ForgetFailure {
                resource: resource.to_owned(),
            };
            self.order(node, kind, String::new(), None, None);
        }
        self.end_step((transition, action), true);
    }

    fn cancel_step(
        &mut self,
        step: Option<(u64, u32)>,
        action: &Action,
        node: &NodeName,
        resource: String,
    ) {
        let get = |name: &str| action.attributes.get(name).cloned();
        let kind = OrderKind::CancelRecurring {
            resource,
            operation: get("CRM_meta_operation").unwrap_or_else(|| "monitor".to_owned()),
            interval_ms: get("CRM_meta_interval")
                .and_then(|v| v.parse().ok())
                .unwrap_or(0),
        };
        self.order(node, kind, String::new(), step, None);
    }

    /// A migrated resource keeps the parameters it had on its source node (safety.md, 13a), which the target may not
    /// know.
    fn as_it_left(&self, agent: AgentAction) -> AgentAction {
        let source = agent.parameters.get("CRM_meta_migrate_source");
        let source = source.filter(|_| agent.operation == "migrate_from");
        let moves = source
            .and_then(|source| self.local.facts.status_of(source))
            .map(|k| &k.moves);
        match moves.and_then(|moves| moves.get(&agent.resource)) {
            Some(with) => agent.with_identity_of(with),
            None => agent,
        }
    }

    fn run_step(&mut self, transition: u64, action: &Action, node: &NodeName) {
        let Some(agent) = agent_action(action) else {
            self.end_step((transition, action.id), true);
            return;
        };
        let mut agent = self.as_it_left(agent);
        let number = |name: &str| {
            action
                .attributes
                .get(name)
                .and_then(|v| v.parse::<i32>().ok())
        };
        let target_rc = number("CRM_meta_op_target_rc").unwrap_or(0);
        let Some(t) = self.c.planner.transition(transition) else {
            return;
        };
        self.local.add_address_hints(t, action, &mut agent);
        let key = format!("{}:{transition}:{target_rc}:{}", action.id, self.uuid());
        let offset = fail_offset(t.graph(), action).to_owned();
        let delay_ms = t.graph().cluster_delay_ms;
        let mut record = BTreeMap::new();
        let digest = scheduler::history::params_digest(action);
        record.insert("op-digest".to_owned(), digest);
        record.insert(FAIL_OFFSET.to_owned(), offset);
        let lock = action
            .shutdown_lock_s
            .map(|s| (LOCK.to_owned(), s.to_string()));
        record.extend(lock);
        if t.relations()
            .is_some_and(|it| it.is_replica_stop(action.id))
        {
            record.insert(REPLICA_STOP.to_owned(), "true".to_owned());
        }
        // The result may be held up by a stall that is ridden out.
        let delay_ms = delay_ms + self.local.facts.membership.tolerance_ms().unwrap_or(0);
        let deadline_ms =
            self.local.facts.ms() + agent.timeout_ms + delay_ms + start_delay_ms(&agent);
        if let Some(t) = self.c.planner.transition_mut(transition) {
            t.set_deadline(action.id, deadline_ms);
        }
        self.log(Severity::Info, format!("{} on {node}", action.key));
        let kind = OrderKind::Run {
            action: agent,
            target_rc,
            record,
        };
        self.order(node, kind, key, Some((transition, action.id)), None);
    }

    /// Sends an order to a node, which may be this one.
    pub(in crate::lead) fn order(
        &mut self,
        node: &NodeName,
        kind: OrderKind,
        transition_key: String,
        step: Option<(u64, u32)>,
        work: Option<u64>,
    ) {
        let number = self
            .c
            .orders
            .add(&self.local.facts, node, kind, transition_key, step, work);
        self.send_order(number);
    }

    fn send_order(&mut self, number: u64) {
        let Some(sent) = self.c.orders.get(number) else {
            return;
        };
        let (node, order) = (sent.node.clone(), sent.order.clone());
        let Some(identity) = self.local.facts.identity_of(&node) else {
            return;
        };
        let (term, life) = (self.term, identity.life);
        if node == *self.local.facts.me() {
            self.local.order(&node, term, &life, order);
        } else {
            self.local
                .out
                .send(&node, Message::Order { term, life, order });
        }
    }

    pub(in crate::lead) fn order_leave(&mut self, node: &NodeName) {
        self.order(node, OrderKind::Leave, String::new(), None, None);
    }

    /// Resends orders that were not acknowledged.
    pub(in crate::lead) fn resend_orders(&mut self) {
        let (due, deaf) = self.c.orders.take_due(&self.local.facts);
        // A node that acknowledges nothing is queried: if it does not answer that either, it counts as lost.
        for node in deaf {
            if node != *self.local.facts.me() && self.is_ready(&node) {
                self.ask(&node);
            }
        }
        for number in due {
            self.send_order(number);
        }
    }

    fn was_sent(&self, to: &NodeName, term: Term, number: u64) -> bool {
        self.term == term && self.c.orders.get(number).is_some_and(|s| s.node == *to)
    }

    /// An order was accepted.
    pub(in crate::lead) fn order_taken(&mut self, from: &NodeName, term: Term, number: u64) {
        if self.was_sent(from, term, number) {
            self.c.orders.acknowledge(number, None);
        }
    }

    pub(in crate::lead) fn order_refused(
        &mut self,
        from: &NodeName,
        term: Term,
        number: u64,
        reason: &str,
    ) {
        if !self.was_sent(from, term, number) {
            return;
        }
        let text = format!("order {number} to {from} was rejected or dropped: {reason}");
        self.log(Severity::Warning, text.clone());
        self.end_order(number, Err(&text));
    }

    /// An order was executed. It counts as done once the coordinator holds the resulting status.
    pub(in crate::lead) fn order_done(
        &mut self,
        from: &NodeName,
        term: Term,
        number: u64,
        stamp: Stamp,
    ) {
        if self.was_sent(from, term, number) {
            self.c.orders.acknowledge(number, Some(stamp));
            self.settle_orders(from);
        }
    }

    fn settle_orders(&mut self, node: &NodeName) {
        let Some(held) = self.local.facts.status_of(node).map(|k| k.stamp.clone()) else {
            return;
        };
        for number in self.c.orders.done_by(node, &held) {
            self.end_order(number, Ok(()));
        }
    }

    fn end_order(&mut self, number: u64, result: Result<(), &str>) {
        self.end_order_with(number, result, None);
    }

    /// Ends an order. Its failure concerns all plans, unless it is only `news` of one resource.
    fn end_order_with(&mut self, number: u64, result: Result<(), &str>, news: Option<News>) {
        let Some(sent) = self.c.orders.remove(number) else {
            return;
        };
        if let Some(step) = sent.step {
            self.end_step(step, result.is_ok());
        }
        if let Err(reason) = result
            && sent.step.is_some()
        {
            match news {
                Some(news) => self.c.planner.note_news(news, reason),
                None => self.c.dirty(reason),
            }
        }
        if let Some(work) = sent.work {
            self.work_order_over(work, result);
        }
    }

    /// Fails every order to a node; no result is expected any more.
    pub(crate) fn fail_orders_to(&mut self, node: &NodeName, reason: &str) {
        let text = format!("{node}: {reason}");
        self.c.notified.forget(node);
        for number in self.c.orders.numbers(|s| s.node == *node) {
            self.doubt_order(number);
            self.end_order(number, Err(&text));
        }
    }

    /// Notes that an abandoned order may have started a resource; it is not started elsewhere until the node has
    /// answered.
    fn doubt_order(&mut self, number: u64) {
        if let Some(sent) = self.c.orders.get(number)
            && let Some(resource) = sent.brings_up()
        {
            self.c.doubts.doubt(&self.local.facts, &sent.node, resource);
        }
    }

    /// Fails actions that have timed out, and queries their nodes: orders that have not started there must not start
    /// after a new decision.
    pub(in crate::lead) fn overdue(&mut self) {
        let ms = self.local.facts.ms();
        let late = self.c.planner.transitions().iter().flat_map(|t| {
            let ids = t.overdue(ms).into_iter();
            ids.filter_map(|id| Some((t.id, t.action(id)?.clone())))
        });
        for (id, action) in Vec::from_iter(late) {
            self.log(Severity::Error, format!("{}: {NO_RESULT}", action.key));
            self.end_step((id, action.id), false);
            for number in self.c.orders.numbers(|s| s.step == Some((id, action.id))) {
                self.doubt_order(number);
                self.c.orders.remove(number);
            }
            self.c.dirty("an action timed out");
            if let Some(node) = action.node {
                self.give_up_orders_to(&node.as_str().into());
            }
        }
    }

    fn give_up_orders_to(&mut self, node: &NodeName) {
        if node != self.local.facts.me() {
            self.ask(node);
        } else {
            self.local
                .facts
                .executor
                .void(self.term, self.c.orders.next_number());
        }
    }

    /// Handles a change of a node's status. Results of actions are recognised by their transition key; any other change
    /// makes the last decision out of date. `whole`: this status replaces the one held before.
    pub(crate) fn status_changed(
        &mut self,
        node: &NodeName,
        changes: &[JournalRecord],
        whole: bool,
    ) {
        for change in changes {
            let expected = match change {
                JournalRecord::Resource { resource, xml: Some(_) } => {
                    let awaited = self.c.planner.awaits(resource);
                    self.results_of(node, resource) && !awaited
                }
                // If the resource is still configured, it was redefined: it is probed again before it starts.
                JournalRecord::Resource { resource, xml: None } => {
                    !self.local.facts.names().is_configured(resource) && self.c.orders.is_ordered(node, |k| matches!(k, OrderKind::Forget { resource: r } if r == resource))
                }
                // A notification of an earlier coordinator has ended.
                JournalRecord::Attribute { name, .. } if name == NOTIFYING => false,
                // A node that was ordered to stay gets resources again.
                JournalRecord::Attribute { name, .. } if name == "shutdown" => false,
                JournalRecord::Attribute { name, .. } if name.starts_with(PRIVATE) => continue,
                JournalRecord::Attribute { name, value } => self.c.orders.is_ordered(node, |k| {
                    value.is_none() && matches!(k, OrderKind::SetAttribute { name: n, value: None } if n == name)
                }),
                _ => true,
            };
            if (!expected || whole) && self.local.facts.standing(node) != Standing::Offline {
                let what = format!("has a new status: {}", described(change));
                match news_in(change).filter(|_| !whole) {
                    Some(news) => self.news_of(node, news, &what),
                    None => self.node_changed(node, &what),
                }
            }
        }
        self.settle_orders(node);
    }

    /// Whether the history of this resource contains a result that an action waits for.
    fn results_of(&mut self, node: &NodeName, resource: &str) -> bool {
        let Some(element) = self
            .local
            .facts
            .status_of(node)
            .and_then(|k| k.resources.get(resource))
            .cloned()
        else {
            return false;
        };
        let cancelling = self.c.orders.is_ordered(
            node,
            |k| matches!(k, OrderKind::CancelRecurring { resource: r, .. } if r == resource),
        );
        let mut expected = cancelling;
        for entry in element.children_named("lrm_rsc_op") {
            expected |= self.result_in(node, resource, entry);
        }
        expected
    }

    fn result_in(&mut self, node: &NodeName, resource: &str, entry: &Element) -> bool {
        let Some(key) = entry.attr("transition-key") else {
            return false;
        };
        let mut parts = key.splitn(4, ':');
        let mut number = || parts.next().and_then(|p| p.parse::<u64>().ok());
        let (Some(action), Some(transition), Some(target_rc)) = (number(), number(), number())
        else {
            return false;
        };
        if parts.next() != Some(self.uuid().as_str()) {
            return false;
        }
        let is_step = |(t, a): (u64, u32)| t == transition && u64::from(a) == action;
        let sent = self.c.orders.with_key(node, key);
        let Some(sent) = sent.filter(|s| s.step.is_some_and(is_step)) else {
            return false;
        };
        let number = sent.order.number;
        let code = |name: &str| {
            entry
                .attr(name)
                .and_then(|v| v.parse::<i64>().ok())
                .unwrap_or(0)
        };
        match code("op-status") {
            -1 => {
                self.order_taken(node, self.local.facts.executor.term(), number);
            }
            0 if u64::try_from(code("rc-code")) == Ok(target_rc) => self.end_order(number, Ok(())),
            _ => {
                let text = history::failure_line(resource, entry, target_rc);
                // A probe that finds the resource running has not failed.
                let is_probe = entry.attr("operation") == Some("monitor")
                    && entry.attr("interval") == Some("0");
                if node != self.local.facts.me() && !is_probe {
                    self.log(Severity::Warning, text.clone());
                }
                let news = News::Resource(resource.to_owned());
                self.end_order_with(number, Err(&text), Some(news));
            }
        }
        true
    }
}

/// Returns `None` if the change may concern any resource.
fn news_in(change: &JournalRecord) -> Option<News> {
    match change {
        JournalRecord::Resource {
            resource,
            xml: Some(_),
        } => Some(News::Resource(resource.clone())),
        JournalRecord::Attribute { name, .. } => {
            let is_plain = !name.starts_with(PRIVATE) && !name.starts_with(UTILIZATION);
            is_plain.then(|| News::Attribute(name.clone()))
        }
        _ => None,
    }
}

fn described(change: &JournalRecord) -> String {
    match change {
        JournalRecord::Resource { resource, .. } => format!("history of {resource}"),
        JournalRecord::Attribute { name, value } => {
            format!("{name}={}", value.as_deref().unwrap_or("(none)"))
        }
        _ => "its records".to_owned(),
    }
}
