//! Summaries of histories, so that each history is read only once.
//!
//! Large clusters have a history for every resource on every node, and hardly any of them change between two decisions.
//! [`History`] stores what a plain history says. It also holds the history's element, so that the same piece of memory
//! always means the same history.
//!
//! Must never: say anything about a history that reading its entries one by one would not say.

use cib::{Element, options::cluster};

use crate::{
    ledger::actions,
    model::{
        Cluster, Kind, NodeIx, OnFail, Role, RscIx, Task,
        recall::{History, Meaning, NodeHistories, Plain, PlainRole},
    },
    read::{
        failures,
        histories::{
            self, Entry, active_since, by_age, exec, find, ocf, read_entries, skipping, state, word,
        },
    },
};

impl History {
    /// Reads a history.
    pub(super) fn of(xml: &Element) -> Self {
        Self {
            xml: xml.clone(),
            meaning: meaning(xml),
            rsc: None,
            same_agent: false,
            same_operations: false,
        }
    }

    /// Forgets what depended on the previous configuration.
    pub(crate) fn forget_configuration(&mut self) {
        self.rsc = None;
        self.same_agent = false;
        self.same_operations = false;
    }

    /// Whether comparing it with the configuration is known to have no effect.
    pub(crate) fn is_settled(&self, c: &Cluster, node: NodeIx) -> bool {
        let Some(rsc) = self.rsc.filter(|_| self.same_agent) else {
            return false;
        };
        let r = &c.rscs[rsc];
        if !r.running_on.contains(&node) {
            return true;
        }
        self.same_operations && is_comparable(c, rsc, node)
    }

    /// Records that the agent matches the configuration and, with `operations`, that the operations match too.
    pub(crate) fn settle(&mut self, c: &Cluster, node: NodeIx, operations: bool) {
        self.same_agent = true;
        let comparable = |rsc| is_comparable(c, rsc, node) && !c.is_bundled(rsc);
        self.same_operations = operations && self.rsc.is_some_and(comparable);
    }

    /// Whether all operations succeeded as expected, if there were any.
    pub(super) fn is_plain(&self) -> bool {
        !matches!(self.meaning, Meaning::Other)
    }

    /// Whether it only says that the resource is not running there, and the agent matches the configuration.
    pub(super) fn is_quiet(&self) -> bool {
        self.same_agent && matches!(&self.meaning, Meaning::Plain(plain) if plain.is_quiet())
    }

    /// Returns the resource it belongs to, if that follows from the configuration alone.
    pub(crate) fn resource(&self) -> Option<RscIx> {
        self.rsc
    }
}

/// Whether only the configuration matters when operations are compared.
fn is_comparable(c: &Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &c.rscs[rsc];
    !r.is_in_maintenance()
        && !c.nodes[node].maintenance
        && !r.is_connection()
        && r.monitors_to_renew.is_empty()
        && !c.secrets_masked
}

fn meaning(xml: &Element) -> Meaning {
    if xml.attr(cluster::SHUTDOWN_LOCK.name).is_some() || xml.attr("container").is_some() {
        return Meaning::Other;
    }
    let entries = read_entries(xml);
    if entries.is_empty() {
        return Meaning::Nothing;
    }
    if !entries.iter().all(is_plain) {
        return Meaning::Other;
    }
    let entries = by_age(entries);
    let mut plain = Plain {
        role: PlainRole::Unknown,
        clears: false,
        monitors_ms: Vec::new(),
    };
    for entry in &entries {
        plain.add(entry);
    }
    let (start, stop) = active_since(&entries);
    if start >= stop {
        let live = entries.iter().enumerate().filter(|(at, entry)| {
            let recurs = entry.interval_ms > 0 && entry.task == Task::Monitor;
            recurs && *at as i64 >= start
        });
        plain.monitors_ms = live.map(|(_, entry)| entry.interval_ms).collect();
    }
    Meaning::Plain(plain)
}

/// Whether an operation is complete and had the expected result, so that nothing else in the entry matters.
fn is_plain(entry: &Entry) -> bool {
    let expected = match entry.task {
        Task::Monitor if entry.interval_ms == 0 => {
            matches!(entry.rc, ocf::OK | ocf::NOT_RUNNING | ocf::PROMOTED)
        }
        Task::Monitor => matches!(entry.rc, ocf::OK | ocf::PROMOTED),
        Task::Start | Task::Stop | Task::Promote | Task::Demote => entry.rc == ocf::OK,
        _ => false,
    };
    expected
        && entry.status == exec::DONE
        && entry.rc == entry.target_rc
        && !entry.is_last_failure()
        && entry.xml.get(word::OP_STATUS) != Some("-1")
}

impl Plain {
    /// Whether the resource is not running there and has no active monitors.
    fn is_quiet(&self) -> bool {
        self.role == PlainRole::Stopped && self.monitors_ms.is_empty()
    }

    fn add(&mut self, entry: &Entry) {
        let set = match (entry.task, entry.rc) {
            (Task::Monitor, ocf::NOT_RUNNING) | (Task::Stop, _) => PlainRole::Stopped,
            (Task::Monitor, ocf::PROMOTED) | (Task::Promote, _) => PlainRole::Promoted,
            (Task::Monitor, _) => {
                // A resource that is known to be active keeps its role: that it is running adds nothing.
                self.role = match self.role {
                    PlainRole::Unknown | PlainRole::Stopped => PlainRole::Active,
                    known => known,
                };
                return;
            }
            (Task::Demote, _) => {
                self.role = PlainRole::Unpromoted;
                return;
            }
            _ => PlainRole::Started,
        };
        self.role = set;
        self.clears |= !(entry.task == Task::Monitor && entry.rc == ocf::PROMOTED);
    }

    fn role(&self, c: &Cluster, rsc: RscIx) -> Role {
        match self.role {
            PlainRole::Unknown => Role::Unknown,
            PlainRole::Stopped => Role::Stopped,
            PlainRole::Started => Role::Started,
            PlainRole::Unpromoted => Role::Unpromoted,
            PlainRole::Promoted => Role::Promoted,
            PlainRole::Active if c.rscs[c.top_parent(rsc, false)].traits.promotable => {
                Role::Unpromoted
            }
            PlainRole::Active => Role::Started,
        }
    }
}

/// Reads the histories of a node. Unchanged ones are taken from what is known.
pub(crate) fn unpack_node(
    c: &mut Cluster,
    node: NodeIx,
    resources: &Element,
    mut known: NodeHistories,
) -> NodeHistories {
    known.read(resources);
    skipping::pass_over(c, node, &mut known);
    let skipped = c.recall.as_ref().and_then(|recall| recall.skipped.as_ref());
    let fails = failures::has_failures(c, node);
    let mut removed_containers = Vec::new();
    for at in known.to_look_at(skipped) {
        let Some(history) = known.get_mut(at) else {
            continue;
        };
        if let Some(rsc) = unpack(c, node, history, fails)
            && c.rscs[rsc].is_removed()
            && history.xml.attr("container").is_some()
        {
            removed_containers.push((rsc, history.xml.clone()));
        }
    }
    for (rsc, xml) in removed_containers {
        histories::link_removed_filler(c, rsc, &xml);
    }
    known
}

/// Returns the histories in an element, reusing what is `known` about unchanged ones.
pub(crate) fn read_again(resources: &Element, mut known: Vec<History>) -> Vec<History> {
    let mut all = resources.children().peekable();
    let mut same = 0;
    // Almost always all of them are unchanged: they stay in place, and their elements are not read.
    while let (Some(xml), Some(history)) = (all.peek(), known.get(same))
        && history.xml.ptr_eq(xml)
    {
        same += 1;
        all.next();
    }
    let mut rest = Known::new(known.split_off(same));
    known.extend(
        all.filter(|x| x.is(word::LRM_RESOURCE))
            .map(|xml| rest.take(xml)),
    );
    known
}

/// The known histories of a node, in the order of the previous document.
struct Known {
    all: Vec<Option<History>>,
    at: usize,
}

impl Known {
    /// The maximum number of removed histories that are skipped; beyond that, all following ones count as new.
    const AHEAD: usize = 64;

    fn new(all: Vec<History>) -> Self {
        let all = all.into_iter().map(Some).collect();
        Self { all, at: 0 }
    }

    /// Returns what is known about a history, which is almost always the next one in the list.
    fn take(&mut self, xml: &Element) -> History {
        let same = |known: &Option<History>| known.as_ref().is_some_and(|k| k.xml.ptr_eq(xml));
        let mut ahead = self.all.iter().skip(self.at).take(Self::AHEAD);
        if let Some(gone) = ahead.position(same) {
            self.at += gone + 1;
            if let Some(known) = self.all.get_mut(self.at - 1).and_then(Option::take) {
                return known;
            }
        }
        let mut new = History::of(xml);
        let next = self.all.get_mut(self.at);
        let replaced = next.and_then(|n| n.take_if(|old| old.xml.id() == xml.id()));
        if let Some(old) = replaced {
            self.at += 1;
            new.rsc = old.rsc;
        }
        new
    }
}

/// Applies a history, using its summary if there is one. Returns the resource it belongs to.
fn unpack(c: &mut Cluster, node: NodeIx, history: &mut History, fails: bool) -> Option<RscIx> {
    let plain = match &history.meaning {
        Meaning::Nothing => return None,
        Meaning::Other => return histories::unpack_resource(c, node, &history.xml),
        Meaning::Plain(plain) => plain,
    };
    let found = match history.rsc {
        Some(rsc) => Some(rsc),
        None => {
            let found = find::resource(c, node, history.xml.id()?);
            history.rsc = found.filter(|rsc| follows_from_configuration(c, *rsc));
            found
        }
    };
    let Some(rsc) = found.filter(|rsc| !(fails && failures::can_expire(c, *rsc))) else {
        let entries = read_entries(&history.xml);
        return histories::unpack_entries(c, node, &history.xml, entries, found);
    };
    if plain.is_quiet() && rests(c, rsc, node) {
        return Some(rsc);
    }
    let saved_role = c.rscs[rsc].role;
    c.rscs[rsc].role = plain.role(c, rsc);
    if plain.clears {
        c.rscs[rsc].next_role = Role::Unknown;
    }
    if c.nodes[node].online {
        for interval_ms in &plain.monitors_ms {
            actions::action(c, rsc, Task::Monitor, *interval_ms, Some(node), true);
        }
    }
    histories::conclude(c, rsc, node, OnFail::Ignore, saved_role);
    Some(rsc)
}

/// Handles a history of a resource that is not running on the node and to which nothing else applies: only records that
/// its state there is known. Returns whether this was the case.
fn rests(c: &mut Cluster, rsc: RscIx, node: NodeIx) -> bool {
    let r = &mut c.rscs[rsc];
    let more = r.traits.has_target_role
        || r.has_failed()
        || r.history_id.is_some()
        || r.partial_source.is_some()
        || r.tasks.contains(&Task::Stop);
    if more {
        return false;
    }
    r.next_role = Role::Unknown;
    r.role = r.role.max(Role::Stopped);
    state::note_known_on(c, rsc, node);
    true
}

/// Whether an id refers to this resource in every history, as long as the configuration is unchanged.
fn follows_from_configuration(c: &Cluster, rsc: RscIx) -> bool {
    let configured = c.recall.as_ref().map_or(0, |r| r.configured);
    let top = c.top_parent(rsc, false);
    let shared = c.rscs[top].kind == Kind::Clone && !c.rscs[top].traits.unique;
    let is_alone = !shared && c.has_own_name(rsc);
    usize::from(rsc) < configured && c.rscs[rsc].kind == Kind::Primitive && is_alone
}
