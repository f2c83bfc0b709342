//! The output of `crm_simulate`, as text and as XML.

use cib::Element;
use scheduler::{Executed, Planned, PlannedAction, Run, Step, Trace, TraceLine, view::View};

use super::{ShownParts, inject::Injected, options::Options};
use client::output::Output;
use diagnosis::{
    view::{self, Filter, Scene, Section, Sections, Show},
    what_if::status::{NodeChange, TicketChange},
};

/// Returns which sections of a state are shown.
pub(super) fn how_much(options: &Options) -> Show {
    let mut sections = Sections::of(&[Section::Nodes, Section::Resources]);
    if options.show_attrs {
        sections.add(Section::Attributes);
    }
    if options.show_failcounts {
        sections.add(Section::FailCounts);
    }
    Show {
        sections,
        inactive: true,
        ..Show::default()
    }
}

/// Shows the state before the transition.
pub(super) fn before(parts: &ShownParts, view: &View, now_s: i64, output: &mut Output) {
    if parts.prose
        && view.summary.options.maintenance
        && let Some(text) = view::management_text(&view.summary.options)
    {
        text.lines().for_each(|line| output.line(line));
        output.line("");
    }
    let counts = view.summary.counts;
    if parts.prose && counts.disabled + counts.blocked > 0 {
        output.line(&format!(
            "{} of {} resource instances DISABLED and {} BLOCKED from further action due to failure\n",
            counts.disabled, counts.all, counts.blocked
        ));
    }
    state(
        parts,
        view,
        now_s,
        ("Current cluster status:", "cluster_status"),
        output,
    );
}

/// Shows the state after the transition.
pub(super) fn after(parts: &ShownParts, view: &View, now_s: i64, output: &mut Output) {
    let names = ("Revised Cluster Status:", "revised_cluster_status");
    state(parts, view, now_s, names, output);
}

fn state(parts: &ShownParts, view: &View, now_s: i64, names: (&str, &str), output: &mut Output) {
    let filter = Filter::default();
    let scene = Scene {
        view,
        live: None,
        now_s,
        show: &parts.show,
        filter: &filter,
    };
    if parts.xml {
        let mut sections = view::status_xml(&scene);
        // The schema has a history only before the transition.
        sections.retain(|section| section.name() != "node_history" || names.1 == "cluster_status");
        output.element(
            sections
                .into_iter()
                .fold(Element::new(names.1), Element::with_child),
        );
    }
    if parts.prose {
        output.line(names.0);
        view::status_text(&scene, 1)
            .lines()
            .for_each(|line| output.line(line));
        output.line("");
    }
}

/// Shows the synthetic events.
pub(super) fn modifications(parts: &ShownParts, all: &[Injected], output: &mut Output) {
    if parts.xml {
        output.element(Element::new("modifications"));
        all.iter().for_each(|i| output.element(modification(i)));
    }
    if parts.prose {
        output.line("Performing Requested Modifications:");
        all.iter()
            .for_each(|i| output.line(&format!("  * {}", in_words(i))));
        output.line("");
    }
}

fn in_words(injected: &Injected) -> String {
    match injected {
        Injected::Setting(name, value) => format!("Setting {name}: {value}"),
        Injected::Node(NodeChange::Up, name) => format!("Bringing node {name} online"),
        Injected::Node(NodeChange::Down, name) => format!("Taking node {name} offline"),
        Injected::Node(NodeChange::Fail, name) => format!("Failing node {name}"),
        Injected::Ticket(TicketChange::Grant, name) => format!("Granting ticket {name}"),
        Injected::Ticket(TicketChange::Revoke, name) => format!("Revoking ticket {name}"),
        Injected::Ticket(TicketChange::Standby, name) => format!("Making ticket {name} standby"),
        Injected::Ticket(TicketChange::Activate, name) => format!("Activating ticket {name}"),
        Injected::Operation(spec) => format!("Injecting {spec} into the configuration"),
    }
}

fn modification(injected: &Injected) -> Element {
    match injected {
        Injected::Setting(name, value) => Element::new("modify_config").with_attr(name, value),
        Injected::Node(change, name) => {
            let action = match change {
                NodeChange::Up => "Online",
                NodeChange::Down => "Offline",
                NodeChange::Fail => "Failing",
            };
            Element::new("modify_node")
                .with_attr("action", action)
                .with_attr("node", name)
        }
        Injected::Ticket(change, name) => {
            let action = match change {
                TicketChange::Grant => "Granting",
                TicketChange::Revoke => "Revoking",
                TicketChange::Standby => "Standby",
                TicketChange::Activate => "Activating",
            };
            Element::new("modify_ticket")
                .with_attr("action", action)
                .with_attr("ticket", name)
        }
        Injected::Operation(spec) => Element::new("inject_spec").with_attr("spec", spec),
    }
}

/// Shows scores and utilization, if requested.
pub(super) fn scores(parts: &ShownParts, trace: &Trace, output: &mut Output) {
    let (scores, room) = (&trace.scores, &trace.utilization);
    if scores.is_empty() && room.is_empty() {
        return;
    }
    if parts.xml {
        let name = match (scores.is_empty(), room.is_empty()) {
            (false, true) => "allocations",
            (true, _) => "utilizations",
            _ => "allocations_utilizations",
        };
        let all = scores.iter().chain(room).map(TraceLine::to_xml);
        output.element(all.fold(Element::new(name), Element::with_child));
    }
    if parts.prose {
        output.line(match (scores.is_empty(), room.is_empty()) {
            (false, true) => "Assignment Scores:",
            (true, _) => "Utilization Information:",
            _ => "Assignment Scores and Utilization Information:",
        });
    }
    if !parts.xml {
        let mark = if parts.prose { "  * " } else { "" };
        let all = scores.iter().chain(room);
        all.for_each(|line| output.line(&format!("{mark}{line}")));
        if parts.prose {
            output.line("");
        }
    }
}

/// Shows the planned actions.
pub(super) fn plan(parts: &ShownParts, run: &Run, output: &mut Output) {
    if parts.xml {
        let all = run.plan.iter().map(planned);
        output.element(all.fold(Element::new("actions"), Element::with_child));
    }
    if parts.prose && parts.plan {
        output.line("Transition Summary:");
        let width = |of: &dyn Fn(&Planned) -> usize| {
            let resources = run.plan.iter().filter(|p| !p.is_fencing());
            resources.map(of).max().unwrap_or(0)
        };
        let subjects = width(&|p| p.subject.chars().count()) + 4;
        let places = width(&|p| p.place.chars().count());
        for planned in &run.plan {
            output.line(&format!("  * {}", planned.line(subjects, places)));
        }
        output.line("");
    }
}

fn planned(p: &Planned) -> Element {
    let mut element = if p.is_fencing() {
        Element::new("node_action")
            .with_attr("task", p.action.to_string())
            .with_attr("node", &p.subject)
    } else {
        Element::new("rsc_action")
            .with_attr("action", p.action.to_string().to_lowercase())
            .with_attr("resource", &p.subject)
    };
    for (name, role) in [("role", p.role), ("next-role", p.next_role)] {
        if let Some(role) = role {
            element.set_attr(name, role);
        }
    }
    match (&p.source, &p.dest) {
        (None, Some(node)) if p.role.is_some() => element.set_attr("dest", node),
        (None, Some(node)) | (Some(node), None) => element.set_attr("node", node),
        // A resource that recovers in place has one node; anything else has a source.
        (Some(node), Some(dest))
            if node == dest && p.action == PlannedAction::Recover && p.next_role.is_none() =>
        {
            element.set_attr("node", node);
        }
        (Some(source), Some(dest)) => {
            element.set_attr("source", source);
            if source != dest {
                element.set_attr("dest", dest);
            }
        }
        (None, None) => {}
    }
    if let Some(reason) = &p.reason {
        element.set_attr("reason", reason);
    }
    if p.blocked {
        element.set_attr("blocked", "true");
    }
    element
}

/// Shows the simulated actions.
pub(super) fn steps(parts: &ShownParts, executed: &Executed, output: &mut Output) {
    if parts.xml {
        let all = executed.steps.iter().map(step);
        output.element(all.fold(Element::new("transition"), Element::with_child));
    }
    if parts.prose {
        output.line("Executing Cluster Transition:");
        for step in &executed.steps {
            let indent = match step {
                Step::Failed { .. } => "    ",
                _ => "  * ",
            };
            output.line(&format!("{indent}{}", step.line()));
        }
        output.line("");
    }
}

fn step(step: &Step) -> Element {
    match step {
        Step::Pseudo { task, node } => {
            let element = Element::new("pseudo_action").with_attr("task", task);
            match node {
                Some(node) => element.with_attr("node", node),
                None => element,
            }
        }
        Step::Fence { target, op } => Element::new("fencing_action")
            .with_attr("target", target)
            .with_attr("op", op),
        Step::Cluster {
            task,
            node,
            resource,
        } => {
            let element = Element::new("cluster_action")
                .with_attr("task", task)
                .with_attr("node", node);
            match resource {
                Some(resource) => element.with_attr("id", resource),
                None => element,
            }
        }
        Step::Resource {
            resource,
            op,
            node,
            interval_ms,
        } => {
            let element = Element::new("rsc_action")
                .with_attr("resource", resource)
                .with_attr("op", op)
                .with_attr("node", node);
            match interval_ms {
                0 => element,
                ms => element.with_attr("interval", ms.to_string()),
            }
        }
        Step::Failed { action, rc } => Element::new("failed_action")
            .with_attr("action", action.to_string())
            .with_attr("rc", rc.to_string()),
    }
}
