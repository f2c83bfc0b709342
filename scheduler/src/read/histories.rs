//! Reads operation histories: what each resource is doing on a node, and what failed there.

mod entry;
mod find;
mod migration;
pub(crate) mod recovery;
pub(crate) mod skipping;
mod state;
mod summaries;

use std::cmp::Ordering;

use cib::{
    Element,
    options::{cluster, resource},
    value,
};

use crate::{
    ledger::{actions, scores},
    model::{Cluster, Kind, NodeIx, OnFail, Presence, Role, RscIx, Task},
    read::resources,
    value::{merge_sort, score::INFINITY},
};

/// Execution states of operations.
mod exec {
    pub(super) const PENDING: i64 = -1;
    pub(super) const DONE: i64 = 0;
    pub(super) const CANCELLED: i64 = 1;
    pub(super) const NOT_SUPPORTED: i64 = 3;
    pub(super) const ERROR: i64 = 4;
    pub(super) const ERROR_HARD: i64 = 5;
    pub(super) const ERROR_FATAL: i64 = 6;
    pub(super) const NOT_INSTALLED: i64 = 7;
    pub(super) const NO_FENCE_DEVICE: i64 = 10;
    pub(super) const NO_SECRETS: i64 = 12;
}

/// Exit codes of agents.
mod ocf {
    pub(super) const OK: i64 = 0;
    pub(super) const INVALID_PARAM: i64 = 2;
    pub(super) const UNIMPLEMENTED: i64 = 3;
    pub(super) const INSUFFICIENT: i64 = 4;
    pub(super) const NOT_INSTALLED: i64 = 5;
    pub(super) const NOT_CONFIGURED: i64 = 6;
    pub(super) const NOT_RUNNING: i64 = 7;
    pub(super) const PROMOTED: i64 = 8;
    pub(super) const FAILED_PROMOTED: i64 = 9;
    pub(super) const DEGRADED: i64 = 190;
    pub(super) const DEGRADED_PROMOTED: i64 = 191;
    /// Probe results that mean that the resource cannot run here, and so is not running.
    pub(super) const CANNOT_RUN: &[i64] = &[NOT_INSTALLED, INVALID_PARAM];
}

/// Monitor results that mean that the resource is active, in whatever state.
pub(crate) const FOUND: &[i64] = &[
    ocf::OK,
    ocf::PROMOTED,
    ocf::FAILED_PROMOTED,
    ocf::DEGRADED,
    ocf::DEGRADED_PROMOTED,
];

/// Monitor results that mean that the resource is promoted, in whatever state.
pub(crate) const PROMOTED: &[i64] = &[ocf::PROMOTED, ocf::FAILED_PROMOTED, ocf::DEGRADED_PROMOTED];

/// Results that mean that the resource works but is degraded.
pub(crate) const DEGRADED: &[i64] = &[ocf::DEGRADED, ocf::DEGRADED_PROMOTED];

/// Whether the exit code of a probe tells the state of the resource.
pub(crate) fn can_tell(rc: i64) -> bool {
    rc == ocf::NOT_RUNNING || FOUND.contains(&rc) && rc != ocf::FAILED_PROMOTED
}

/// Whether an entry is a probe that found that the resource cannot run on the node.
pub(crate) fn says_cannot_run(entry: &Element) -> bool {
    let number = |word| entry.get(word).and_then(value::integer);
    let is_probe =
        entry.get(word::OPERATION) == Some("monitor") && number(word::INTERVAL).unwrap_or(0) == 0;
    let missing = number(word::OP_STATUS) == Some(exec::NOT_INSTALLED);
    let answer = number(word::RC_CODE);
    is_probe && (missing || answer.is_some_and(cannot_run))
}

/// Whether the exit code of a probe means that the resource cannot run on the node.
pub(crate) fn cannot_run(rc: i64) -> bool {
    ocf::CANNOT_RUN.contains(&rc)
}

/// Whether an entry is the separate record of the last failure.
pub(crate) fn is_last_failure(entry: &Element) -> bool {
    entry.id().is_some_and(|id| id.ends_with("_last_failure_0"))
}

/// The attribute names in histories, which make up most of a large document.
pub(crate) mod word {
    use cib::Word;

    pub(crate) const CALL_ID: Word = Word::new("call-id");
    pub(crate) const CLASS: Word = Word::new("class");
    pub(crate) const INTERVAL: Word = Word::new("interval");
    pub(crate) const LAST_RC_CHANGE: Word = Word::new("last-rc-change");
    pub(crate) const LAST_RUN: Word = Word::new("last-run");
    pub(crate) const LRM_RESOURCE: Word = Word::new("lrm_resource");
    pub(crate) const LRM_RSC_OP: Word = Word::new("lrm_rsc_op");
    pub(crate) const ON_NODE: Word = Word::new("on_node");
    pub(crate) const OPERATION: Word = Word::new("operation");
    pub(crate) const OP_STATUS: Word = Word::new("op-status");
    pub(crate) const PROVIDER: Word = Word::new("provider");
    pub(crate) const RC_CODE: Word = Word::new("rc-code");
    pub(crate) const TRANSITION_KEY: Word = Word::new("transition-key");
    pub(crate) const TRANSITION_MAGIC: Word = Word::new("transition-magic");
    pub(crate) const TYPE: Word = Word::new("type");
}

/// A history entry that has been read.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'e> {
    pub(crate) xml: &'e Element,
    pub(crate) task: Task,
    pub(crate) name: &'e str,
    pub(crate) interval_ms: u32,
    pub(crate) status: i64,
    pub(crate) rc: i64,
    pub(crate) target_rc: i64,
    pub(crate) changed_s: Option<i64>,
}

impl Entry<'_> {
    /// Whether this is the separate record of the last failure.
    pub(crate) fn is_last_failure(&self) -> bool {
        is_last_failure(self.xml)
    }

    /// Whether the agent is missing on the node.
    pub(crate) fn agent_missing(&self) -> bool {
        self.status == exec::NOT_INSTALLED
    }

    /// Whether this is a probe that found the agent missing: the resource is not running there.
    fn is_masked_probe(&self) -> bool {
        let rc = || self.xml.get(word::RC_CODE).and_then(value::integer);
        self.is_probe() && (self.status == exec::NOT_INSTALLED || rc() == Some(ocf::NOT_INSTALLED))
    }

    pub(crate) fn is_probe(&self) -> bool {
        self.task == Task::Monitor && self.interval_ms == 0
    }

    fn key(&self) -> String {
        format!("{}_{}", self.name, self.interval_ms)
    }
}

/// The state accumulated over the entries of one resource on one node.
struct State<'e> {
    on_fail: OnFail,
    last_failure: Option<&'e Element>,
    last_failure_key: String,
}

/// Reads the histories of all resources on a node.
pub(crate) fn unpack_node(c: &mut Cluster, node: NodeIx, state: &Element) {
    let Some(resources) = histories_in(state) else {
        return;
    };
    if let Some(recall) = &mut c.recall {
        let key = state.id().unwrap_or("");
        let known = recall.histories.remove(key);
        let known = known.unwrap_or_else(|| recall.known_before(key));
        let known = summaries::unpack_node(c, node, resources, known);
        if let Some(recall) = &mut c.recall {
            recall.histories.insert(key.to_owned(), known);
        }
        return;
    }
    let mut removed_containers = Vec::new();
    for xml in resources.children().filter(|x| x.is(word::LRM_RESOURCE)) {
        if let Some(rsc) = unpack_resource(c, node, xml)
            && xml.attr("container").is_some()
            && c.rscs[rsc].is_removed()
        {
            removed_containers.push((rsc, xml));
        }
    }
    for (rsc, xml) in removed_containers {
        link_removed_filler(c, rsc, xml);
    }
}

/// Returns the element that contains all histories of a node.
pub(crate) fn histories_in(state: &Element) -> Option<&Element> {
    state.child("lrm")?.child("lrm_resources")
}

/// Finds the history with this id on a node.
pub(crate) fn on_node<'a>(c: &Cluster<'a>, node: NodeIx, id: &str) -> Option<&'a Element> {
    let states = c.cib.child("status")?.children_named("node_state");
    let own = states.filter(|state| state.id() == Some(&c.nodes[node].id));
    own.filter_map(histories_in)
        .flat_map(|all| all.children_named("lrm_resource"))
        .find(|history| history.id() == Some(id))
}

/// Links a removed connection to the container named in its history.
fn link_removed_filler(c: &mut Cluster, rsc: RscIx, xml: &Element) {
    let container = xml
        .attr("container")
        .and_then(|id| c.rsc_ids.get(id))
        .copied();
    if let Some(container) = container {
        c.rscs[rsc].presence = Presence::RemovedGuest;
        if c.rscs[container].is_removed() && c.rscs[rsc].container.is_none() {
            resources::attach_guest(c, container, rsc);
        }
    }
}

fn unpack_resource(c: &mut Cluster, node: NodeIx, xml: &Element) -> Option<RscIx> {
    let id = xml.id()?;
    let entries = read_entries(xml);
    let lock = xml
        .attr(cluster::SHUTDOWN_LOCK.name)
        .and_then(value::integer);
    if entries.is_empty() && lock.is_none() {
        return None;
    }
    let found = find::resource(c, node, id);
    unpack_entries(c, node, xml, entries, found)
}

/// Applies the entries of a history to the resource that was `found` for it, if any. Returns the resource.
fn unpack_entries(
    c: &mut Cluster,
    node: NodeIx,
    xml: &Element,
    mut entries: Vec<Entry>,
    found: Option<RscIx>,
) -> Option<RscIx> {
    if entries.is_empty() && found.is_none() {
        return None;
    }
    let lock = xml
        .attr(cluster::SHUTDOWN_LOCK.name)
        .and_then(value::integer);
    let rsc = match found {
        Some(rsc) => rsc,
        None => find::create_removed(c, xml),
    };
    if let Some(at_s) = lock {
        read_lock(c, rsc, node, at_s);
    }
    if entries.iter().any(|e| is_leftover(e, &entries)) {
        let kept = entries.iter().filter(|e| !is_leftover(e, &entries));
        entries = kept.copied().collect();
    }
    let mut entries = by_age(entries);
    let saved_role = c.rscs[rsc].role;
    c.rscs[rsc].role = Role::Unknown;
    let mut state = State {
        on_fail: OnFail::Ignore,
        last_failure: None,
        last_failure_key: String::new(),
    };
    for entry in &mut entries {
        entry::unpack(c, rsc, node, entry, &mut state);
    }
    let (start, stop) = active_since(&entries);
    process_recurring(c, rsc, node, &entries, start, stop);
    conclude(c, rsc, node, state.on_fail, saved_role);
    Some(rsc)
}

/// Updates a resource from a history whose `role` and `next_role` have been determined.
fn conclude(c: &mut Cluster, rsc: RscIx, node: NodeIx, on_fail: OnFail, saved_role: Role) {
    state::process(c, rsc, node, on_fail);
    if let Some(wanted) = target_role(c, rsc) {
        let next = c.rscs[rsc].next_role;
        if next == Role::Unknown || wanted < next {
            c.rscs[rsc].next_role = wanted;
        }
    }
    if saved_role > c.rscs[rsc].role {
        c.rscs[rsc].role = saved_role;
    }
}

pub(crate) fn read_entries(resource: &Element) -> Vec<Entry<'_>> {
    let entries = resource.children().filter(|x| x.is(word::LRM_RSC_OP));
    entries.filter_map(read_entry).collect()
}

/// Reads an entry in one pass over its attributes: entries make up most of a large document.
fn read_entry(xml: &Element) -> Option<Entry<'_>> {
    let mut name = None;
    let (mut key, mut magic) = (None, None);
    let (mut interval, mut status, mut rc) = (None, None, None);
    let (mut changed, mut run) = (None, None);
    for (word, value) in xml.words() {
        let Some(word) = word else {
            continue;
        };
        match word {
            word::OPERATION => name = Some(value),
            word::TRANSITION_KEY => key = Some(value),
            word::TRANSITION_MAGIC => magic = Some(value),
            word::INTERVAL => interval = value::integer(value),
            word::OP_STATUS => status = value::integer(value),
            word::RC_CODE => rc = value::integer(value),
            word::LAST_RC_CHANGE => changed = value::integer(value),
            word::LAST_RUN => run = value::integer(value),
            _ => {}
        }
    }
    let name = name?;
    let key = key.or_else(|| magic?.split_once(';').map(|(_, key)| key));
    Some(Entry {
        xml,
        task: Task::parse(name),
        name,
        interval_ms: interval.and_then(|ms| u32::try_from(ms).ok()).unwrap_or(0),
        status: status.unwrap_or(exec::DONE),
        rc: rc.unwrap_or(0),
        target_rc: key.and_then(target_rc).unwrap_or(-1),
        changed_s: changed.or(run).filter(|at| *at > 0),
    })
}

/// Returns the exit code that was expected according to a key `ACTION:TRANSITION:RC:MAKER`.
fn target_rc(key: &str) -> Option<i64> {
    let mut parts = key.splitn(4, ':');
    let rc = parts.nth(2)?;
    parts.next()?;
    value::integer(rc)
}

/// Whether a recurring operation still counts as pending although its failure is known: only the failure was recorded.
fn is_leftover(entry: &Entry, all: &[Entry]) -> bool {
    let its_failure = |e: &Entry| {
        e.is_last_failure()
            && (e.name, e.interval_ms) == (entry.name, entry.interval_ms)
            && e.xml.get(word::TRANSITION_KEY) == entry.xml.get(word::TRANSITION_KEY)
    };
    // An entry with a call id was started again since.
    let has_call = entry
        .xml
        .get(word::CALL_ID)
        .is_some_and(|call| call != "-1");
    let is_pending = entry.status == exec::PENDING && !has_call;
    is_pending && entry.interval_ms > 0 && all.iter().any(its_failure)
}

/// Sorts entries from oldest to newest. Of equal entries, the later one in the document comes first.
fn by_age(mut entries: Vec<Entry>) -> Vec<Entry> {
    entries.reverse();
    merge_sort::sort_by(entries, &mut |a, b| newer(a.xml, b.xml, true))
}

/// Compares the age of two entries; the newer one is greater. Entries of one node are compared by call id, those of
/// different nodes by time, and pending ones by transition.
fn newer(a: &Element, b: &Element, same_node: bool) -> Ordering {
    use Ordering::{Equal, Greater, Less};
    // The entries of two nodes may have the same id, as after a migration there and back.
    if a.id() == b.id()
        && (a.get(word::ON_NODE) == b.get(word::ON_NODE) || !is_ours(a) || !is_ours(b))
    {
        return Equal;
    }
    let same_node = match (a.get(word::ON_NODE), b.get(word::ON_NODE)) {
        (Some(x), Some(y)) => x == y,
        _ => same_node,
    };
    let call = |e: &Element| {
        let id = e.get(word::CALL_ID).and_then(value::integer);
        id.unwrap_or(-1)
    };
    let (x, y) = (call(a), call(b));
    if x == -1 && y == -1 {
        return Equal;
    }
    if same_node && x >= 0 && y >= 0 && x != y {
        return x.cmp(&y);
    }
    if let Some(order) = decided(a, b).filter(|_| !same_node) {
        return order;
    }
    if x >= 0 && y >= 0 {
        let when = |e: &Element| e.attr("last-rc-change").and_then(value::integer);
        return match (when(a), when(b)) {
            (Some(x), Some(y)) => x.cmp(&y),
            _ => Equal,
        };
    }
    let (Some((number_a, maker_a)), Some((number_b, maker_b))) = (transition(a), transition(b))
    else {
        return Equal;
    };
    if maker_a != maker_b || number_a == number_b {
        // Entries from different coordinators or from the same transition: the pending one is newer.
        return match (x == -1, y == -1) {
            (_, true) => Less,
            (true, false) => Greater,
            _ => Equal,
        };
    }
    match (number_a, number_b) {
        (_, -1) => Less,
        (-1, _) => Greater,
        (x, y) => x.cmp(&y),
    }
}

/// Compares which of two operations on different nodes was scheduled later, since their clocks may differ. Recurring
/// ones are compared like this only if our own coordinators ordered them: those end before their resource migrates.
fn decided(a: &Element, b: &Element) -> Option<Ordering> {
    let once = |e: &Element| e.get(word::INTERVAL).is_none_or(|interval| interval == "0");
    let ((number_a, maker_a), (number_b, maker_b)) = (transition(a)?, transition(b)?);
    let order = match maker_a == maker_b {
        true => number_a.cmp(&number_b),
        false => {
            let (a, b) = (term(maker_a)?, term(maker_b)?);
            cib::term::same_generation(a, b).then(|| a.cmp(&b))?
        }
    };
    let known = number_a >= 0 && number_b >= 0 && order.is_ne();
    let are_ours = term(maker_a).is_some() && term(maker_b).is_some();
    (known && (are_ours || once(a) && once(b))).then_some(order)
}

/// Returns the term of one of our coordinators, which is part of the id it gives its transitions.
fn term(maker: &str) -> Option<u64> {
    let (_, rest) = maker.split_once('-')?;
    u64::from_str_radix(rest.strip_prefix("0000-4000-8000-")?, 16).ok()
}

/// Whether one of our coordinators has ordered the operation of an entry.
fn is_ours(xml: &Element) -> bool {
    transition(xml).is_some_and(|(_, maker)| term(maker).is_some())
}

/// Returns the number of the transition that an entry comes from, and the id of the coordinator that created it.
fn transition(xml: &Element) -> Option<(i64, &str)> {
    let magic = xml.attr("transition-magic")?;
    let key = magic.split_once(';').map_or(magic, |(_, key)| key);
    let mut parts = key.split(':');
    let number = parts.nth(1).and_then(value::integer)?;
    Some((number, parts.nth(1)?))
}

fn read_lock(c: &mut Cluster, rsc: RscIx, node: NodeIx, at_s: i64) {
    let limit_s = c.options.shutdown_lock_limit_ms / 1000;
    if limit_s > 0 && c.now_s > at_s.saturating_add(limit_s) {
        clear_history(c, rsc, node);
    } else {
        c.rscs[rsc].lock_node = Some(node);
        c.rscs[rsc].lock_time_s = at_s;
        if limit_s > 0 {
            let until = at_s.saturating_add(limit_s).saturating_add(1);
            c.recheck.note(c.now_s, until);
        }
    }
}

/// Schedules erasing a resource's history on a node.
pub(crate) fn clear_history(c: &mut Cluster, rsc: RscIx, node: NodeIx) {
    let key = format!("{}_lrm_delete_0", c.rscs[rsc].id);
    let ix = actions::keyed_action(c, rsc, Task::LrmDelete, key, Some(node), false);
    if !c.acts[ix].on_dc {
        c.acts[ix].extra.push(("on_fail", "ignore".to_owned()));
    }
    c.acts[ix].on_dc = true;
    c.acts[ix].optional = false;
    c.acts[ix].runnable = true;
}

/// Creates the active recurring operations, as optional actions.
fn process_recurring(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    entries: &[Entry],
    start: i64,
    stop: i64,
) {
    if !c.nodes[node].online {
        return;
    }
    for (at, entry) in entries.iter().enumerate() {
        let recurs = entry.interval_ms > 0 && entry.task == Task::Monitor;
        // After a stop, only a monitor for the role `Stopped` is active.
        let is_current = match start < stop {
            true => at as i64 > stop && entry.target_rc == ocf::NOT_RUNNING,
            false => at as i64 >= start,
        };
        let live = recurs && is_current && entry.xml.get(word::OP_STATUS) != Some("-1");
        if live {
            actions::action(c, rsc, Task::Monitor, entry.interval_ms, Some(node), true);
        }
    }
}

/// Bans a resource, and everything inside it, from one node or from all.
pub(crate) fn ban(c: &mut Cluster, rsc: RscIx, node: Option<NodeIx>, id: &str) {
    scores::add_node_score(c, rsc, node, -INFINITY, id);
}

/// Returns the positions of the last start and the last stop: later recurring operations are active.
fn active_since(entries: &[Entry]) -> (i64, i64) {
    let mut stop: i64 = -1;
    let mut start: i64 = -1;
    let mut implied_start: i64 = -1;
    let mut implied_promoted: i64 = -1;
    for (at, entry) in entries.iter().enumerate() {
        let at = at as i64;
        match entry.task {
            Task::Stop if entry.xml.get(word::OP_STATUS) == Some("0") => stop = at,
            Task::Start | Task::MigrateFrom => start = at,
            _ if implied_start <= stop
                && entry.task == Task::Monitor
                && (entry.rc == ocf::OK || entry.rc == ocf::PROMOTED) =>
            {
                implied_start = at;
            }
            Task::Promote | Task::Demote => implied_promoted = at,
            _ => {}
        }
    }
    if start == -1 {
        start = if implied_promoted != -1 {
            implied_promoted
        } else {
            implied_start
        };
    }
    (start, stop)
}

fn target_role(c: &mut Cluster, rsc: RscIx) -> Option<Role> {
    if !c.rscs[rsc].traits.has_target_role {
        return None;
    }
    let text = resource::TARGET_ROLE.text(&c.rscs[rsc].meta)?.to_owned();
    if text.eq_ignore_ascii_case("started") || text.eq_ignore_ascii_case("default") {
        return None;
    }
    let Some(role) = Role::parse(&text) else {
        let text = format!("target-role '{text}' is not a valid role; using Started");
        c.problem_of(rsc, &text);
        return None;
    };
    if role > Role::Started {
        let top = c.top_parent(rsc, false);
        if !c.rscs[top].traits.promotable {
            let text = format!("target-role '{text}' is for promotable clones only; using Started");
            c.problem_of(rsc, &text);
            return None;
        }
        if role > Role::Unpromoted {
            return None;
        }
    }
    Some(role)
}

/// Applies the target roles of resources that have no history on any node.
pub(crate) fn apply_target_roles(c: &mut Cluster) {
    for rsc in c.rscs.indices() {
        if c.rscs[rsc].kind == Kind::Primitive
            && c.rscs[rsc].next_role == Role::Unknown
            && let Some(role) = target_role(c, rsc)
        {
            c.rscs[rsc].next_role = role;
        }
    }
}

/// Returns the entries since the last start, oldest first, or none if the resource stopped since.
pub(crate) fn live(xml: &Element) -> Vec<&Element> {
    let entries = by_age(read_entries(xml));
    let (start, stop) = active_since(&entries);
    if start < stop {
        return Vec::new();
    }
    let from = usize::try_from(start).unwrap_or(0);
    entries.into_iter().skip(from).map(|e| e.xml).collect()
}

/// Whether the resource is or may be running, according to the newest relevant entry.
pub(crate) fn is_running(history: &Element) -> bool {
    let mut running = false;
    for entry in by_age(read_entries(history)) {
        let stopped = entry.rc == ocf::NOT_RUNNING
            || says_cannot_run(entry.xml)
            || entry.status == exec::DONE
                && entry.rc == ocf::OK
                && matches!(entry.task, Task::Stop | Task::MigrateTo);
        running = match entry.task {
            Task::Notify => running,
            Task::Monitor if entry.status == exec::PENDING => running,
            _ if entry.status == exec::CANCELLED => running,
            _ => !stopped,
        };
    }
    running
}

/// Whether the resource is promoted, according to the newest relevant entry.
pub(crate) fn is_promoted(history: &Element) -> bool {
    let mut promoted = false;
    for entry in by_age(read_entries(history)) {
        promoted = match (entry.task, entry.rc) {
            _ if entry.status == exec::PENDING => promoted,
            // A promotion that failed may still have taken effect.
            (Task::Promote, _) => true,
            (Task::Monitor, rc) if PROMOTED.contains(&rc) => true,
            (Task::Monitor, ocf::OK) if entry.interval_ms == 0 => false,
            (Task::Monitor, ocf::NOT_RUNNING)
            | (Task::Start | Task::Stop | Task::Demote | Task::MigrateTo, ocf::OK) => false,
            _ => promoted,
        };
    }
    promoted
}
