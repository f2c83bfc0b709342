//! Describes what a transition will do to each resource and node, with reasons.

use std::fmt;

use crate::{
    ledger::{actions::NO_NODE, ordering::actions_for},
    model::{ActIx, Cluster, Kind, NodeIx, Role, RscIx, Task, replicas},
};

/// What a transition does to a resource or node. It is displayed as in a transition summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlannedAction {
    /// A stopped resource starts.
    Start,
    /// A resource stops on one node.
    Stop,
    /// A resource stops and starts on another node.
    Move,
    /// A resource moves while it keeps running.
    Migrate,
    /// A failed resource stops and starts again, on the same node or another.
    Recover,
    /// A healthy resource stops and starts again on the same node.
    Restart,
    /// An agent takes over changed parameters.
    Reload,
    /// An instance is promoted.
    Promote,
    /// An instance is demoted.
    Demote,
    /// An instance is demoted and promoted again.
    Repromote,
    /// A node is fenced with this action: `reboot`, `off` or `on`.
    Fence(String),
}

impl fmt::Display for PlannedAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Start => "Start",
            Self::Stop => "Stop",
            Self::Move => "Move",
            Self::Migrate => "Migrate",
            Self::Recover => "Recover",
            Self::Restart => "Restart",
            Self::Reload => "Reload",
            Self::Promote => "Promote",
            Self::Demote => "Demote",
            Self::Repromote => "Re-promote",
            Self::Fence(action) => return f.pad(&format!("Fence ({action})")),
        })
    }
}

/// A planned change. It is displayed as a line of a transition summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// What happens.
    pub action: PlannedAction,
    /// The resource, or the node to be fenced.
    pub subject: String,
    /// Roles and nodes, as shown to users; for a guest node that is fenced, its container.
    pub place: String,
    /// The node that the resource leaves or stays on.
    pub source: Option<String>,
    /// The node that the resource moves to.
    pub dest: Option<String>,
    /// The role before, if roles matter.
    pub role: Option<&'static str>,
    /// The role after, if it changes.
    pub next_role: Option<&'static str>,
    /// The reason.
    pub reason: Option<String>,
    /// Something prevents the change.
    pub blocked: bool,
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line(0, 0))
    }
}

impl Planned {
    /// Whether the subject is a node that is fenced, not a resource.
    #[must_use]
    pub fn is_fencing(&self) -> bool {
        matches!(self.action, PlannedAction::Fence(_))
    }

    /// Whether its reason is that the resource has got no node. That is also the reason if somebody has stopped the resource.
    #[must_use]
    pub fn is_for_lack_of_a_node(&self) -> bool {
        self.reason.as_deref() == Some(NO_NODE)
    }

    /// Returns the change as one line without padding, for use in a sentence or a log.
    #[must_use]
    pub fn short_line(&self) -> String {
        let line = self.to_string();
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Returns the change as one line, with the subject and place padded to these widths, in characters.
    #[must_use]
    pub fn line(&self, subject_width: usize, place_width: usize) -> String {
        let reason = self.reason.as_deref();
        if self.is_fencing() {
            let container = match self.place.as_str() {
                "" => String::new(),
                container => format!(" (resource: {container})"),
            };
            let reason = reason.map_or(String::new(), |r| format!(" '{r}'"));
            return format!("{} {}{container}{reason}", self.action, self.subject);
        }
        let mut line = format!(
            "{:<10} {:<subject_width$} ( {:>place_width$} )",
            self.action, self.subject, self.place
        );
        if let Some(reason) = reason {
            line.push_str(&format!("  due to {reason}"));
        }
        line.push_str(match (self.blocked, reason) {
            (true, Some(_)) => " (blocked)",
            (true, None) => " blocked",
            (false, _) => "",
        });
        line
    }
}

/// Lists every planned fencing and every change of a resource.
pub(crate) fn transition(c: &Cluster) -> Vec<Planned> {
    let mut out = Vec::new();
    for ix in c.acts.indices().rev() {
        fencing_line(c, ix, &mut out);
    }
    for at in 0..c.top.len() {
        resource(c, c.top[at], &mut out);
    }
    out
}

fn fencing_line(c: &Cluster, ix: ActIx, out: &mut Vec<Planned>) {
    let a = &c.acts[ix];
    let Some(node) = a.node.filter(|_| a.task == Task::Fence && !a.optional) else {
        return;
    };
    let name = &c.nodes[node].name;
    let op = a
        .extra
        .iter()
        .find(|(n, _)| *n == "stonith_action")
        .map_or("", |(_, v)| v.as_str());
    if op == "on" && a.reason.is_none() {
        // The node is unfenced only because its devices changed.
        return;
    }
    let container = if a.pseudo && c.is_guest(node) {
        container_name(c, node)
    } else {
        String::new()
    };
    out.push(Planned {
        action: PlannedAction::Fence(op.to_owned()),
        subject: name.clone(),
        place: container,
        reason: a.reason.as_ref().map(|reason| reason.text(c)),
        source: None,
        dest: None,
        role: None,
        next_role: None,
        blocked: false,
    });
}

fn container_name(c: &Cluster, node: NodeIx) -> String {
    c.nodes[node]
        .connection
        .and_then(|r| c.rscs[r].container)
        .map_or(String::new(), |r| c.rscs[r].id.clone())
}

fn resource(c: &Cluster, rsc: RscIx, out: &mut Vec<Planned>) {
    match c.rscs[rsc].kind {
        Kind::Primitive => primitive(c, rsc, out),
        Kind::Bundle => {
            for part in replicas::parts(c, rsc) {
                resource(c, part, out);
            }
        }
        _ => {
            for child in &c.rscs[rsc].children {
                resource(c, *child, out);
            }
        }
    }
}

/// A change of a primitive, before it is put into words.
struct Change {
    action: PlannedAction,
    origin: Option<NodeIx>,
    target: Option<NodeIx>,
    from: Role,
    to: Role,
    /// The action whose reason is shown. Without one, the change is never shown as blocked.
    reason: Option<ActIx>,
    /// The action that decides whether the change is blocked, if it is another one.
    runnable: Option<ActIx>,
}

/// Where a primitive is, where it goes, and the actions that get it there.
struct Course<'c, 'a> {
    c: &'c Cluster<'a>,
    rsc: RscIx,
    current: Option<NodeIx>,
    next: Option<NodeIx>,
    role: Role,
    next_role: Role,
    /// An abandoned migration has left it on the node where it should start.
    is_unfinished: bool,
    start: Option<ActIx>,
    stop: Option<ActIx>,
    migrate: Option<ActIx>,
    promote: Option<ActIx>,
    demote: Option<ActIx>,
}

fn on_node(c: &Cluster, rsc: RscIx, task: Task, node: Option<NodeIx>) -> Option<ActIx> {
    actions_for(c, rsc, task, 0).find(|ix| {
        let at = c.acts[*ix].node;
        node.is_none() || at.is_none() || at == node
    })
}

fn primitive(c: &Cluster, rsc: RscIx, out: &mut Vec<Planned>) {
    let Some(course) = Course::of(c, rsc) else {
        return;
    };
    let describe = |change: Change| describe(c, rsc, change);
    if course.role == course.next_role {
        out.extend(course.in_same_role().map(describe));
    } else if course.only_stops() {
        let nodes = c.rscs[rsc].running_on.iter();
        let stop = |node: &NodeIx| on_node(c, rsc, Task::Stop, Some(*node));
        out.extend(nodes.map(|node| describe(course.stop_on(Some(*node), stop(node)))));
    } else {
        out.extend(course.in_new_role().map(describe));
    }
}

impl<'c, 'a> Course<'c, 'a> {
    /// Returns `None` for a resource that is unmanaged, or stopped and stays so.
    fn of(c: &'c Cluster<'a>, rsc: RscIx) -> Option<Self> {
        let r = &c.rscs[rsc];
        let (recorded, next) = (c.current_node(rsc), r.assigned);
        let migrate = on_node(c, rsc, Task::MigrateFrom, next)
            .filter(|ix| c.acts[*ix].runnable && !c.acts[*ix].optional);
        let role = match r.role {
            // A migrating resource keeps its role, even if its history does not show that it was running.
            Role::Stopped if migrate.is_some() => r.next_role,
            role => role,
        };
        // A resource that is not running has no node, whatever its history says.
        let current = recorded.filter(|_| role != Role::Stopped);
        if !r.managed || current.is_none() && next.is_none() {
            return None;
        }
        let start = on_node(c, rsc, Task::Start, next);
        let starts = start.is_some_and(|ix| c.acts[ix].runnable);
        // It may keep running where it should be, and be stopped on the other nodes.
        let elsewhere = || on_node(c, rsc, Task::Stop, None).filter(|_| r.due.stop_unexpected);
        Some(Self {
            c,
            rsc,
            current,
            next,
            role,
            next_role: r.next_role,
            is_unfinished: r.role == Role::Stopped && recorded.is_some() && recorded == next,
            start,
            stop: on_node(c, rsc, Task::Stop, current.filter(|_| starts)).or_else(elsewhere),
            migrate,
            promote: on_node(c, rsc, Task::Promote, next),
            demote: on_node(c, rsc, Task::Demote, next),
        })
    }

    fn in_same_role(&self) -> Option<Change> {
        let r = &self.c.rscs[self.rsc];
        Some(if self.migrate.is_some() {
            self.change(PlannedAction::Migrate, self.start.or(self.migrate))
        } else if r.due.reload {
            self.change(PlannedAction::Reload, None)
        } else if !self.is_required(self.start) && !self.moves() {
            if !(self.is_required(self.demote) && self.is_required(self.promote)) {
                return None;
            }
            Change {
                runnable: self.demote,
                ..self.change(PlannedAction::Repromote, self.promote)
            }
        } else if self.cannot_start() {
            self.stop_on(self.current, self.stop)
        } else if r.has_failed() {
            self.change(PlannedAction::Recover, self.stop)
        } else if self.moves() {
            self.change(PlannedAction::Move, self.stop)
        } else {
            self.change(PlannedAction::Restart, self.start)
        })
    }

    fn in_new_role(&self) -> Option<Change> {
        let r = &self.c.rscs[self.rsc];
        let is_active = self.role > Role::Stopped;
        let stops_first = is_active && self.is_required(self.stop);
        Some(if stops_first && r.has_failed() {
            self.change(PlannedAction::Recover, self.stop)
        } else if self.moves() {
            self.change(PlannedAction::Move, self.stop)
        } else if r.due.reload && is_active {
            self.change(PlannedAction::Reload, None)
        } else if stops_first {
            Change {
                runnable: self.stop,
                ..self.change(PlannedAction::Restart, self.start)
            }
        } else if self.role == Role::Promoted {
            self.change(PlannedAction::Demote, self.demote)
        } else if self.next_role == Role::Promoted {
            self.change(PlannedAction::Promote, self.promote)
        } else if self.role != Role::Stopped || self.next_role <= Role::Stopped {
            return None;
        } else if self.is_unfinished {
            self.change(PlannedAction::Restart, self.start)
        } else {
            self.change(PlannedAction::Start, self.start)
        })
    }

    fn only_stops(&self) -> bool {
        self.stop.is_some() && (self.next_role == Role::Stopped || self.cannot_start())
    }

    fn moves(&self) -> bool {
        self.current.is_some() && self.next.is_some() && self.current != self.next
    }

    fn cannot_start(&self) -> bool {
        self.start.is_some_and(|ix| !self.c.acts[ix].runnable)
    }

    fn is_required(&self, action: Option<ActIx>) -> bool {
        action.is_some_and(|ix| !self.c.acts[ix].optional)
    }

    fn change(&self, action: PlannedAction, reason: Option<ActIx>) -> Change {
        Change {
            action,
            origin: self.current,
            target: self.next,
            from: self.role,
            to: self.next_role,
            reason,
            runnable: None,
        }
    }

    /// A stop without a reason of its own has that of the start.
    fn stop_on(&self, node: Option<NodeIx>, stop: Option<ActIx>) -> Change {
        let own_reason = stop.filter(|ix| self.c.acts[*ix].reason.is_some());
        Change {
            origin: node,
            target: None,
            to: Role::Stopped,
            runnable: stop,
            ..self.change(PlannedAction::Stop, own_reason.or(self.start))
        }
    }
}

fn describe(c: &Cluster, rsc: RscIx, change: Change) -> Planned {
    // Also if it stops although it should have been promoted.
    let to_be_promoted = c.rscs[rsc].next_role == Role::Promoted;
    let need_role = change.from > Role::Started || change.to > Role::Started || to_be_promoted;
    let (from, to) = (change.from.text(), change.to.text());
    let name = |node: Option<NodeIx>| node.map_or("", |n| c.nodes[n].name.as_str());
    let (origin, target) = (name(change.origin), name(change.target));
    let same_host = change.origin == change.target;
    let same_role = change.from == change.to;
    let plain_start = change.from == Role::Stopped && change.to == Role::Unpromoted;
    let roles_matter = need_role && !(change.origin.is_none() && plain_start);
    let place = match (change.origin, change.target) {
        (None, _) if roles_matter => format!("{from} -> {to} {target}"),
        (None, _) => target.to_owned(),
        (_, None) if need_role => format!("{from} {origin}"),
        (_, None) => origin.to_owned(),
        _ if need_role && same_role && same_host => format!("{from} {origin}"),
        _ if same_role && same_host => origin.to_owned(),
        _ if need_role && same_role => format!("{origin} -> {target} {from}"),
        _ if same_role => format!("{origin} -> {target}"),
        _ if same_host => format!("{from} -> {to} {origin}"),
        _ => format!("{from} {origin} -> {to} {target}"),
    };
    let reason = change.reason.and_then(|ix| c.acts[ix].reason.as_ref());
    let decisive = change.reason.map(|ix| change.runnable.unwrap_or(ix));
    let blocked = decisive.is_some_and(|ix| !c.acts[ix].runnable);
    let named = |node: Option<NodeIx>| node.map(|n| c.nodes[n].name.clone());
    Planned {
        action: change.action,
        subject: c.rscs[rsc].id.clone(),
        place,
        source: named(change.origin),
        dest: named(change.target),
        role: roles_matter.then_some(from),
        next_role: (roles_matter && change.target.is_some() && !same_role).then_some(to),
        reason: reason.map(|reason| reason.text(c)),
        blocked,
    }
}
