//! Problems of the cluster as a whole and of its nodes, each with what to do about it.

use super::{Cluster, pauses, pending, undoing};
use crate::drill::claim::Claim;
pub(super) use crate::view::in_service::is_device;
use crate::{verification::advice, view::in_service, waiver, what_if::Edit};
use cib::{
    Element,
    options::{self, cluster, node, resource},
};
use protocol::{
    electorate::Majority,
    view::{Alone, Concern},
};
use scheduler::view::{Kind, Node, NodeIndex, NodeKind, Resource, ResourceIndex, Role, View};
use serde::Serialize;
use std::fmt;

const END_PAUSE: &str = "to end the pause: systole fence enable";

/// Something wrong, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// What is wrong, with what, and why it matters.
    pub what: String,
    /// The next step: a command to run or something to check.
    pub(super) next: String,
    /// The configuration changes that the command makes. They are tried on a copy first.
    #[serde(skip)]
    pub(super) changes: Vec<Edit>,
}

impl Problem {
    /// Records a change that the command makes.
    pub(super) fn by(mut self, change: Edit) -> Self {
        self.changes.push(change);
        self
    }
}

/// Returns a problem: what is wrong, and what to do next.
pub fn problem(what: impl Into<String>, next: impl Into<String>) -> Problem {
    Problem {
        what: what.into(),
        next: next.into(),
        changes: Vec::new(),
    }
}

/// A problem in the words of a daemon.
pub(super) fn of_concern(concern: &Concern) -> Problem {
    problem(format!("{}.", concern.what), &concern.next)
}

fn option(name: &str, value: &str) -> Edit {
    Edit::Setting(name.to_owned(), value.to_owned())
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n   -> {}", self.what, self.next)
    }
}

/// The cluster options that keep resources stopped.
fn stopped_by_options<'a>(cib: &'a Element, view: &'a View) -> impl Iterator<Item = Problem> {
    let options = || view.resources.iter().map(|r| Some(r.stopped_by?.name));
    let mut names: std::collections::BTreeSet<&str> = options().flatten().collect();
    // This one is worth a warning before the first resource is added.
    names.extend(
        view.summary
            .options
            .stop_all
            .then_some(cluster::STOP_ALL_RESOURCES.name),
    );
    let settings = names.into_iter();
    let settings = settings.filter_map(|name| options::find(&[options::CLUSTER], name));
    settings.map(move |setting| {
        let name = setting.name;
        let which = if options().all(|o| o == Some(name)) {
            "All"
        } else {
            "Some"
        };
        problem(
            format!("{which} resources are configured to be stopped ({name})."),
            format!(
                "to let them run again: {}",
                undoing::delete_option_command(cib, setting)
            ),
        )
    })
}

/// Problems of the cluster as a whole. `of_pair` takes the place of the general words for a missing quorum.
pub(super) fn whole(
    cib: &Element,
    view: &View,
    cluster: &Cluster,
    of_pair: Option<Problem>,
) -> Vec<Problem> {
    let mut found = Vec::new();
    let quorum = of_pair.or_else(|| quorum(view, cluster));
    found.extend(quorum.filter(|_| !cluster.is_absence_explained));
    found.extend(witnesses(cluster));
    let options = &view.summary.options;
    if options.maintenance {
        let finding = problem(
            "The whole cluster is in maintenance mode: failures are neither detected nor recovered.",
            format!(
                "when the work is done: {}",
                undoing::delete_option_command(cib, &cluster::MAINTENANCE_MODE)
            ),
        );
        found.push(finding.by(option(cluster::MAINTENANCE_MODE.name, "false")));
    }
    found.extend(stopped_by_options(cib, view));
    if !options.fencing && !waiver::holds(cib, view) {
        found.push(fencing_disabled(cib, view));
    }
    if starts_nothing(view) && !view.resources.is_empty() && !cluster.is_limited {
        let effect = match cluster.is_last {
            true => "once a second node joins, nothing more is started",
            false => "nothing is started",
        };
        found.push(problem(
            format!(
                "No fence device is configured: {effect}, because a lost node could not be fenced."
            ),
            "configure one; to see which suits your machines: systole fence setup",
        ));
    }
    found
}

/// The problem of disabled fencing, with the reason if a declaration that none is needed has lapsed.
fn fencing_disabled(cib: &Element, view: &View) -> Problem {
    let device = match has_fence_device(view) {
        true => "",
        false => "configure a fence device, then: ",
    };
    let name = name_in_use(cib, &cluster::FENCING_ENABLED);
    let mut finding = problem(
        "Fencing is disabled: nothing proves that a lost node is down, so its resources have to wait or may run twice.",
        format!("{device}crm_attribute -n {name} -v true"),
    );
    if let Some(obstacle) = waiver::lapses(cib, view).first() {
        finding.what += &format!(" The declaration that none is needed has lapsed: {obstacle}.");
        if obstacle.is_only_undeclared() {
            finding.next += "; or, if no service has data: systole fence waive";
        }
    }
    finding.by(option(name, "true"))
}

/// Returns the name under which a cluster option is already set. Using its other name would set the option twice.
pub(super) fn name_in_use(cib: &Element, option: &'static options::Setting) -> &'static str {
    let configuration = cib.child("configuration");
    let config = configuration.and_then(|c| c.child("crm_config"));
    let pairs = config.into_iter().flat_map(Element::descendants);
    let set: Vec<&str> = pairs.filter_map(|e| e.attr("name")).collect();
    let mut names = option.names();
    names.find(|name| set.contains(name)).unwrap_or(option.name)
}

/// One call of `stonith_admin` for each node, ready to be typed.
fn for_each(option: &str, nodes: &[&str]) -> String {
    let calls = nodes.iter().map(|n| format!("stonith_admin {option} {n}"));
    calls.collect::<Vec<_>>().join(" && ")
}

/// The problem of a node that hears no other voter.
fn problem_when_alone(view: &View, cluster: &Cluster, own: &str, alone: Alone) -> Problem {
    let members = view.nodes.iter().filter(|n| n.kind == NodeKind::Member);
    let mut names: Vec<&str> = members.map(|n| &*n.name).filter(|n| *n != own).collect();
    if matches!(alone, Alone::FencesIn(_) | Alone::ForPerson) && !cluster.unaccounted.is_empty() {
        names = cluster.unaccounted.iter().map(String::as_str).collect();
    }
    let (others, confirm) = (names.join(" and "), for_each("--confirm", &names));
    match alone {
        Alone::FencesIn(_) if !cluster.fencing_pauses.is_empty() => problem(
            format!(
                "{own} hears no other node and is half of the cluster. Fencing is paused, so {own} does not fence {others}. \
                 {own} keeps its running resources but starts nothing."
            ),
            format!("{END_PAUSE}; or, once you have seen that it is off: {confirm}"),
        ),
        Alone::FencesIn(ms) => problem(
            format!(
                "{own} hears no other node and is half of the cluster: it is fencing {others}, or will within {} s, and then continues alone. \
                 If the other member is alive, it will fence {own} first.",
                ms.div_ceil(1_000)
            ),
            format!("wait; or, once you have seen that it is off: {confirm}"),
        ),
        Alone::ForPerson => problem(
            format!(
                "{own} hears no other node, and nothing has proven that {others} is down: {own} keeps its running resources \
                 but starts nothing. {others} may still be serving."
            ),
            format!(
                "look at {others} first, then check the cable and the fence device (systole fence check; systole fence setup \
                 corrects its login even now); to fence it now: {}; \
                 once you have seen that it is off: {confirm}",
                for_each("--reboot", &names)
            ),
        ),
        Alone::Disowned => problem(
            format!(
                "{others} continues without {own}, which is no longer a member there: there are two clusters with the same \
                 name. {own} starts nothing."
            ),
            format!(
                "on {own}: systole cluster leave, then join again; only if {others} should go instead, stop it there, then: systole cluster takeover"
            ),
        ),
        Alone::ForOthers => problem(
            format!(
                "{own} hears no other node and has no quorum: {others} may have continued without it and have a newer \
                 configuration. {own} starts nothing."
            ),
            format!(
                "start {others} (on that node: systole cluster start) or repair the network; only if what is missing is gone \
                 for good: systole cluster takeover"
            ),
        ),
    }
}

/// The problem of a node whose half of the voters has lost the other.
fn problem_of_half(view: &View, cluster: &Cluster, own: &str, alone: Alone) -> Option<Problem> {
    let lost = view
        .nodes
        .iter()
        .filter(|n| n.kind == NodeKind::Member && n.unclean);
    let lost: Vec<&str> = lost.map(|n| n.name.as_str()).collect();
    let is_open = |node: &&str| cluster.unaccounted.iter().any(|n| n == node);
    let (open, off): (Vec<&str>, Vec<&str>) = lost.iter().copied().partition(is_open);
    if open.is_empty() {
        return None;
    }
    let seen = match off.is_empty() {
        true => "once you have seen that they are off".to_owned(),
        false => format!(
            "{} is known to be off; once you have seen the same of {}",
            off.join(" and "),
            open.join(" and ")
        ),
    };
    let confirm = format!("{seen}: {}", for_each("--confirm", &open));
    let what = format!(
        "The half with {own} has lost {}, and has no quorum",
        lost.join(" and ")
    );
    match alone {
        Alone::FencesIn(_) if !cluster.fencing_pauses.is_empty() => Some(problem(
            format!(
                "{what}. Fencing is paused, so this half does not fence the other half. Resources keep running here, but nothing starts."
            ),
            format!("{END_PAUSE}; or, {confirm}"),
        )),
        Alone::FencesIn(ms) => Some(problem(
            format!(
                "{what}: it is fencing the other half, or will within {} s, and then takes over. If that half is alive, it fences first.",
                ms.div_ceil(1_000)
            ),
            format!("wait; or, {confirm}"),
        )),
        Alone::ForPerson => Some(problem(
            format!(
                "{what}. Nothing has proven that they are down: resources keep running here, but nothing starts."
            ),
            format!(
                "check the network and the fence devices (their answers are in the log); {confirm}"
            ),
        )),
        Alone::ForOthers | Alone::Disowned => None,
    }
}

/// The problem of an unreachable witness. It does no harm until a node is lost as well.
fn witnesses(cluster: &Cluster) -> Option<Problem> {
    let away = cluster
        .witnesses
        .iter()
        .find(|w| w.state == "unreachable")?;
    let name = &away.name;
    let check = format!("check {name} and the network to it");
    if !cluster.quorum {
        let what = format!("Witness {name} is unreachable, and its vote is missing for a quorum.");
        return Some(problem(what, check));
    }
    Some(problem(
        format!(
            "Witness {name} is unreachable. That stops nothing, but the other nodes no longer have its vote to help them \
             when one is lost."
        ),
        format!("{check}; to remove it for good: systole cluster leave --node {name}"),
    ))
}

/// The problem of a node whose majority was shut down, where only a majority of all members is a quorum.
fn no_majority(view: &View, cluster: &Cluster, own: &str) -> Option<Problem> {
    let all = cluster.members.as_ref()?.len();
    let stopped = cluster.stopped.iter().map(String::as_str);
    let (needed, stopped) = (
        Majority::of(all).needed(),
        Vec::from_iter(stopped.filter(|n| *n != own)),
    );
    let to_start = match (needed + stopped.len()).saturating_sub(all) {
        0 if cluster.hears_nobody && !stopped.is_empty() => {
            format!("{} of the other members", needed - 1)
        }
        0 => return None,
        count => format!("{count} of them"),
    };
    (cluster.keeps_votes && !cluster.quorum).then(|| {
        let (policy, names) = (view.summary.options.no_quorum_policy, stopped.join(", "));
        problem(
            format!(
                "{own} has no quorum: {needed} of the {all} members must run, and these were shut down: {names}. {own} starts \
                 nothing, and follows no-quorum-policy={policy}."
            ),
            format!(
                "start {to_start} (on that node: systole cluster start), or repair the network if they run; only if they are \
                 gone for good: systole cluster takeover"
            ),
        )
    })
}

/// The problem of a cluster without quorum or coordinator. What to do depends on which nodes are missing.
fn quorum(view: &View, cluster: &Cluster) -> Option<Problem> {
    let policy = view.summary.options.no_quorum_policy;
    let own = cluster.node.as_deref().unwrap_or("This node");
    if cluster.cannot_commit {
        return Some(problem(
            "A node was lost while the voters were being changed: without it, nothing can be changed, fenced or recovered.",
            format!(
                "bring that node back; if it is gone for good, on {own}: systole cluster takeover"
            ),
        ));
    }
    if let Some(finding) = no_majority(view, cluster, own) {
        return Some(finding);
    }
    if let (Some(alone), true) = (cluster.alone, cluster.hears_nobody) {
        return Some(problem_when_alone(view, cluster, own, alone));
    }
    if let Some(finding) = cluster
        .alone
        .and_then(|alone| problem_of_half(view, cluster, own, alone))
    {
        return Some(finding);
    }
    if cluster.hears_nobody && cluster.stopped.iter().any(|node| node == own) {
        return Some(problem(
            format!(
                "{own} is alone and has no quorum. The cluster went on after {own} was shut down, so {own} starts nothing alone."
            ),
            "run systole status on the node that ran last, and start it or repair the network; if it is gone for good: \
             docs/missing-node.md, \"A node is gone for good\"",
        ));
    }
    if cluster.hears_nobody && !cluster.stopped.is_empty() {
        let stopped = cluster.stopped.join(", ");
        return Some(problem(
            format!(
                "{own} is alone and has no quorum. Shut down before: {stopped}. {own} follows no-quorum-policy={policy}."
            ),
            format!(
                "on {stopped}: systole cluster start; if {own} still hears no other node, check its cables, switch and firewall"
            ),
        ));
    }
    if cluster.hears_nobody {
        return Some(problem(
            format!(
                "{own} hears no other node: it does not know what runs elsewhere, and follows no-quorum-policy={policy}."
            ),
            format!(
                "check the cables, switch and firewall of {own}, and ask another node: systole status; start nothing here \
                 by hand, it may be running there"
            ),
        ));
    }
    if !cluster.missed.is_empty() && cluster.continues && !cluster.keeps_votes {
        let missed = cluster.missed.join(" and ");
        return Some(problem(
            format!(
                "Most nodes are online, but not the one that ran last. They go on once a fence device or a person has confirmed that {missed} is off; its watchdog proves nothing here."
            ),
            format!(
                "wait, or start {missed} (on that node: systole cluster start); if nothing happens, run systole status on the other \
                 online nodes: the one that fences says why"
            ),
        ));
    }
    if !cluster.missed.is_empty() && !cluster.keeps_votes {
        let missed = cluster.missed.join(" or ");
        return Some(problem(
            format!(
                "Most nodes are online, but there is no quorum: {missed} ran last and may be the only one with the newest \
                 configuration. Nothing starts without it."
            ),
            format!(
                "start {missed} first (on that node: systole cluster start); if it is gone for good: docs/missing-node.md, \
                 \"A node is gone for good\""
            ),
        ));
    }
    if !cluster.quorum {
        return Some(problem(
            format!(
                "This part of the cluster has no quorum: resources follow no-quorum-policy={policy}."
            ),
            "bring back the missing nodes or repair the network between them: systole cluster status; if they are \
             gone for good: systole cluster takeover",
        ));
    }
    cluster.coordinator.is_none().then(|| {
        problem(
            "The cluster has no coordinator: nothing is started, stopped or recovered.",
            "wait a few seconds; if this persists, check the log of crmd on each node",
        )
    })
}

/// A warning about `no-quorum-policy=ignore`, which is safe only as long as the other nodes can fence.
pub(super) fn ignores_quorum(cib: &Element, view: &View) -> Option<Problem> {
    let options = &view.summary.options;
    (options.no_quorum_policy == "ignore").then(|| {
        problem(
            "A node that is cut off from the others keeps its resources running (no-quorum-policy=ignore): until it is \
             fenced, they may run twice.",
            format!("to make it stop everything, as by default: {}", undoing::delete_option_command(cib, &cluster::NO_QUORUM_POLICY)),
        )
    })
}

/// A note that fenced nodes stay off (`fencing-action=off`).
pub(super) fn stays_off(view: &View, cib: &Element) -> Option<Problem> {
    let options = &view.summary.options;
    let devices = view.resources.iter().any(is_device);
    (options.fencing && options.fencing_action == "off" && devices).then(|| {
        let option = name_in_use(cib, &cluster::FENCING_ACTION);
        problem(
            format!("A node that is fenced stays off until somebody powers it on ({option}=off)."),
            format!(
                "to make it reboot, as by default: {}",
                undoing::delete_option_command(cib, &cluster::FENCING_ACTION)
            ),
        )
    })
}

/// The first step in an empty cluster. A node without a quorum may not know its latest configuration.
pub(super) fn first_step(view: &View) -> Option<Problem> {
    (view.resources.is_empty() && view.summary.quorate).then(|| {
        problem(
            "Nothing is configured yet: there is no fence device and no resource.",
            "start with a fence device, nothing runs without one: systole fence setup",
        )
    })
}

/// The first probable mistake in the configuration that `crm_verify` finds.
pub(super) fn probable_mistake(cib: &Element) -> Option<Problem> {
    let found = advice::on_names_and_values(cib);
    let first = found.first()?;
    let more = match found.len() {
        1 => String::new(),
        all => format!(" (and {} more)", all - 1),
    };
    Some(problem(
        format!(
            "The configuration probably contains a mistake: {}; {}{more}.",
            first.text, first.expected
        ),
        "see all: crm_verify -L -V",
    ))
}

/// Whether the cluster fences lost nodes by itself: fencing is enabled, and there is a device or a watchdog.
pub(crate) fn can_fence(view: &View) -> bool {
    view.summary.options.fencing && !starts_nothing(view)
}

/// Whether the cluster starts nothing because it must be able to fence, and cannot.
pub fn starts_nothing(view: &View) -> bool {
    // The scheduler also starts resources if only a watchdog is configured.
    view.summary.options.fencing && !view.summary.options.has_fence_device
}

fn has_fence_device(view: &View) -> bool {
    view.resources.iter().any(is_device)
}

/// The note on a drill that is running, or was not finished.
pub fn of_drill(claim: &Claim, now_s: i64) -> Problem {
    let Claim { what, node, .. } = claim;
    let until = scheduler::show_moment(claim.until_s);
    match now_s < claim.until_s {
        true => problem(
            format!("A drill was begun on {node}: {what}. It is over by {until} at the latest."),
            "nothing to do; to end it now: systole drill end --live",
        ),
        false => problem(
            format!("A drill on {node} was not finished: {what}. It has no effect any more."),
            "to remove it from the configuration: systole drill end --live",
        ),
    }
}

/// The problem of a lost node, with what its resources wait for.
fn unclean(view: &View, cluster: &Cluster, name: &str, running: &[&str]) -> Problem {
    let doubted = cluster.may_have_started.get(name).into_iter().flatten();
    let doubted = doubted.filter(|r| !running.contains(&r.as_str()));
    let certain = running.iter().map(|r| (*r).to_owned());
    let running: Vec<String> = certain
        .chain(doubted.map(|r| format!("perhaps {r}")))
        .collect();
    let waiting = match &running[..] {
        [] => "its resources wait".to_owned(),
        names => format!("its resources ({}) wait", names.join(", ")),
    };
    let seen = format!("once you have seen that it is off: stonith_admin --confirm {name}");
    if let Some(in_s) = cluster.freed_in_s.get(name) {
        return problem(
            format!(
                "Node {name} is UNCLEAN and fencing is disabled: {waiting} for another {in_s} s. By then they must have \
                 stopped there, and they start elsewhere."
            ),
            format!("wait; or, {seen}"),
        );
    }
    if !view.summary.options.fencing && running.is_empty() {
        return problem(
            format!(
                "Node {name} is UNCLEAN and fencing is disabled: nothing waits for it, but what it ran may still be running \
                 there."
            ),
            seen,
        );
    }
    if !view.summary.options.fencing {
        return problem(
            format!(
                "Node {name} is UNCLEAN and fencing is disabled: what it ran may still be running there, and {waiting}."
            ),
            seen,
        );
    }
    if view.summary.options.maintenance {
        return problem(
            format!(
                "Node {name} is UNCLEAN, and no node is fenced in maintenance mode: {waiting} until that ends."
            ),
            format!("when the work is done: crm_attribute -n maintenance-mode -D; {seen}"),
        );
    }
    if pauses::covers(&cluster.fencing_pauses, name) {
        // A node that is running cannot be confirmed off.
        let is_online = view.nodes.iter().any(|n| n.name == name && n.online);
        let mut pending = pending::unclean(view).into_iter();
        if let Some(pending) = pending.find(|p| is_online && p.node == name) {
            return problem(
                format!(
                    "Node {name} is UNCLEAN, and fencing is out of service: {waiting} until that ends or the failure is cleaned up."
                ),
                pending.harmless,
            );
        }
        return problem(
            format!(
                "Node {name} is UNCLEAN, and fencing is out of service: {waiting} until that ends or the node is confirmed off."
            ),
            seen,
        );
    }
    // The last online member needs different advice. The cluster never fences it (safety.md, 48), and the user cannot confirm that it is off
    // either, because it is still running.
    let mut members = view
        .nodes
        .iter()
        .filter(|n| n.online && n.kind == NodeKind::Member);
    if members.clone().any(|n| n.name == name)
        && members.nth(1).is_none()
        && let Some(pending) = pending::unclean(view).into_iter().find(|p| p.node == name)
    {
        return problem(
            format!(
                "Node {name} must be fenced, but no other member would stay running: what has failed there waits for you."
            ),
            pending.harmless,
        );
    }
    if starts_nothing(view) {
        return problem(
            format!(
                "Node {name} is UNCLEAN and cannot be fenced, because no fence device is configured: {waiting}."
            ),
            format!("{seen}; then configure a fence device"),
        );
    }
    problem(
        format!(
            "Node {name} is UNCLEAN: it is unknown what runs there, and {waiting} until it is fenced."
        ),
        format!(
            "see why fencing does not succeed: stonith_admin --history {name}; only if you have seen yourself that it is \
             off: stonith_admin --confirm {name}"
        ),
    )
}

/// Whether the node is in the configuration but not a member of the cluster.
fn is_stranger(node: &Node, cluster: &Cluster) -> bool {
    let members = cluster.members.as_ref();
    node.kind == NodeKind::Member && members.is_some_and(|all| !all.contains(&node.name))
}

fn stranger(name: &str) -> Problem {
    problem(
        format!("Node {name} is in the configuration but not a member of this cluster."),
        format!(
            "to remove it: crm_node --remove {name} --force; to let it join: systole cluster token"
        ),
    )
}

/// Problems of nodes that are lost or left resources running: those wait until somebody acts.
pub(super) fn lost_nodes(cib: &Element, view: &View, cluster: &Cluster) -> Vec<Problem> {
    nodes(cib, view, cluster, &|node, running| {
        node.unclean || !node.online && !running.is_empty()
    })
}

/// Problems of all other nodes that are not simply online.
pub(super) fn other_nodes(cib: &Element, view: &View, cluster: &Cluster) -> Vec<Problem> {
    nodes(cib, view, cluster, &|node, running| {
        !node.unclean && (node.online || running.is_empty())
    })
}

fn nodes(
    cib: &Element,
    view: &View,
    cluster: &Cluster,
    is_meant: &dyn Fn(&Node, &[&str]) -> bool,
) -> Vec<Problem> {
    let is_own = |node: &Node| cluster.node.as_ref() == Some(&node.name);
    // A node that hears no other knows nothing of them. Nodes missed for quorum have a problem of their own.
    let known =
        |node: &Node| is_own(node) || !cluster.hears_nobody && !cluster.missed.contains(&node.name);
    // No node can join without quorum.
    let waits = |node: &Node| node.pending && !cluster.quorum;
    let all = view.nodes.indexed();
    let all = all.filter(|(_, n)| known(n) && !waits(n));
    let problems = all.filter_map(|(at, n)| {
        let running = view.resources.iter().filter(|r| r.running_on.contains(&at));
        let running: Vec<&str> = running.map(|r| r.name.as_str()).collect();
        if !is_meant(n, &running) {
            return None;
        }
        match is_stranger(n, cluster) {
            true => Some(stranger(&n.name)),
            false => node(cib, view, cluster, n, &running),
        }
    });
    problems.collect()
}

/// A promotable resource that runs, but has no primary.
fn without_primary(view: &View) -> Option<&str> {
    view.top.iter().find_map(|top| {
        let resource = view.resources.get(*top).filter(|it| it.promotable)?;
        (in_service::role(view, *top)? < Role::Promoted).then_some(&*resource.name)
    })
}

fn node(
    cib: &Element,
    view: &View,
    cluster: &Cluster,
    node: &Node,
    running: &[&str],
) -> Option<Problem> {
    let name = &node.name;
    let is_here = |at: NodeIndex| view.nodes.get(at).is_some_and(|n| n.name == *name);
    let locked = view
        .resources
        .iter()
        .filter(|r| r.locked_to.is_some_and(is_here));
    let locked: Vec<&str> = locked.map(|r| r.name.as_str()).collect();
    Some(match node {
        n if n.unclean && cluster.unseen.contains(name) => super::remotes::never_joined(view, name),
        n if n.unclean => unclean(view, cluster, name, running),
        n if !n.online && !running.is_empty() => problem(
            format!(
                "Node {name} has left and {} keeps running there, as requested: it is not started elsewhere.",
                running.join(", ")
            ),
            format!(
                "start systole on {name} again, or, if it is off: stonith_admin --confirm {name}"
            ),
        ),
        n if n.pending => problem(
            match without_primary(view) {
                Some(resource) => format!(
                    "Node {name} is joining and not ready yet: it may wait for the promotion of {resource} on another node."
                ),
                None => format!("Node {name} is joining and not ready yet."),
            },
            format!("wait a few seconds; if this persists, check the log of crmd on {name}"),
        ),
        n if !n.online && !locked.is_empty() => problem(
            format!(
                "Node {name} was shut down, and these stay stopped until it is back (shutdown-lock): {}.",
                locked.join(", ")
            ),
            format!(
                "on that node: systole cluster start; to start one elsewhere: crm_resource --refresh -N {name} -r RESOURCE"
            ),
        ),
        n if !n.online && cluster.stopped.contains(name) => problem(
            format!("Node {name} was shut down cleanly: it runs nothing."),
            "to use it again, on that node: systole cluster start",
        ),
        n if !n.online && n.kind != NodeKind::Guest && cluster.rebooting.contains(name) => problem(
            format!("Node {name} is offline: the cluster has rebooted it, and it is not back yet."),
            "wait for its boot; if that takes too long, look at its console, and see that systole runs there (systole \
             cluster start)",
        ),
        n if !n.online && n.kind == NodeKind::Guest => problem(
            format!("The guest node {name} is offline."),
            format!(
                "if that is not intended, see why its machine or its connection does not run: systole explain {name}"
            ),
        ),
        n if !n.online && n.kind == NodeKind::Remote => problem(
            format!("The remote node {name} is offline."),
            format!(
                "if that is not intended: check that its connection runs (systole explain {name}), that it has power \
                 (stonith_admin --on {name}), and that systole runs there (systole cluster start); if it was reinstalled, \
                 invite it again: crm_resource --restart -r {name}"
            ),
        ),
        n if !n.online => problem(
            format!("Node {name} is offline."),
            format!(
                "if that is not intended: check that it has power (stonith_admin --on {name}), that its network works, and \
                 that systole runs there (systole cluster start)"
            ),
        ),
        n if n.shutdown => problem(
            format!("Node {name} is shutting down, as requested: it stops its resources first."),
            format!("nothing, if that is intended; to keep it, on {name}: systole cluster start"),
        ),
        n if n.standby_onfail => problem(
            format!("Node {name} is in standby because something failed there."),
            format!("once that is fixed: systole service cleanup --node {name}"),
        ),
        n if n.standby && running.is_empty() && cluster.unprobed.is_due_on(name) => problem(
            format!("Node {name} is in standby: its probes have yet to show whether it still runs anything."),
            format!("wait before you work on it; to use it again: crm_standby -N {name} -D"),
        )
        .by(Edit::Standby(name.clone(), false)),
        n if n.standby && cluster.is_rolling => problem(
            format!("Node {name} is in standby during a rolling maintenance: it runs nothing."),
            "that ends when its work is done",
        ),
        n if n.standby => problem(
            match running {
                [] => format!("Node {name} is in standby: it runs nothing."),
                _ => format!(
                    "Node {name} is in standby: it has yet to stop {}.",
                    running.join(", ")
                ),
            },
            format!("to use it again: crm_standby -N {name} -D"),
        )
        .by(Edit::Standby(name.clone(), false)),
        n if n.maintenance => problem(
            format!("Node {name} is in maintenance: failures there are not detected."),
            format!(
                "when the work is done: {}",
                undoing::delete_node_attribute_command(cib, name, node::MAINTENANCE.name)
            ),
        )
        .by(Edit::Attribute(
            name.clone(),
            node::MAINTENANCE.name.to_owned(),
            None,
        )),
        n if n.health_counts && n.health < 0 => problem(
            format!("Node {name} reports bad health."),
            format!("see its attributes: crm_mon -1A --node {name}"),
        ),
        _ => return None,
    })
}

/// Capitalises the first letter.
pub(super) fn capital(text: &str) -> String {
    let mut chars = text.chars();
    let first = chars.next().map(|c| c.to_uppercase().to_string());
    first.unwrap_or_default() + chars.as_str()
}

/// Resources that the cluster does not manage. A group that is unmanaged as a whole counts once.
pub(super) fn unmanaged(cib: &Element, view: &View) -> Vec<Problem> {
    if view.summary.options.maintenance {
        return Vec::new();
    }
    let is_alone = |at: ResourceIndex| {
        view.resources
            .get(at)
            .is_some_and(|r| !r.managed && !r.blocked)
    };
    let all = view
        .top
        .iter()
        .flat_map(|top| match view.resources.get(*top) {
            Some(r) if r.kind == Kind::Group && r.managed => r.children.clone(),
            _ => vec![*top],
        });
    // If its node is offline or in maintenance, the node's own problem says so.
    let is_explained = |at: ResourceIndex| {
        let nodes = view.locations(at);
        let is_node_away = |at: &NodeIndex| {
            view.nodes
                .get(*at)
                .is_some_and(|n| !n.online || n.maintenance)
        };
        !nodes.is_empty() && nodes.iter().all(is_node_away)
    };
    let alone = all.filter(|at| is_alone(*at) && !is_explained(*at));
    let alone = alone.filter_map(|at| view.resources.get(at));
    alone.map(|it| left_alone(cib, it)).collect()
}

fn left_alone(cib: &Element, r: &Resource) -> Problem {
    let (name, is_managed) = (&r.name, resource::IS_MANAGED.name);
    let mut settings = Vec::from_iter(
        r.maintenance
            .then_some((resource::MAINTENANCE.name, "false")),
    );
    // A resource in maintenance always appears as unmanaged, so its status does not show whether `is-managed` is false too. In that case, advise
    // `is-managed=true` only if the configuration sets that meta attribute.
    if !r.maintenance || undoing::is_meta_attribute_configured(cib, name, is_managed) {
        settings.push((is_managed, "true"));
    }
    let commands = settings.iter();
    let commands = commands
        .map(|(option, value)| undoing::set_meta_attribute_command(cib, name, option, value));
    let finding = problem(
        format!("{name} is not managed: the cluster neither starts, stops nor recovers it."),
        format!(
            "to have it managed again: {}",
            Vec::from_iter(commands).join(" && ")
        ),
    );
    settings.iter().fold(finding, |finding, (option, value)| {
        finding.by(Edit::Meta(
            name.clone(),
            (*option).to_owned(),
            (*value).to_owned(),
        ))
    })
}
