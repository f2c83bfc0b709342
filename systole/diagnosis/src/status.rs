//! `systole status`: the state of the cluster, what is wrong and what to do about it, on one screen.

mod advice_cost;
mod background;
mod boot;
mod by_hand;
mod causes;
mod checks;
mod connections;
mod converted;
mod copies;
mod device_times;
mod devices;
mod doubles;
mod failed_starts;
pub mod feature_level;
pub mod fence_faults;
mod fencing;
mod files;
pub mod glance;
mod limited;
mod loss;
mod lost_voters;
mod monitors;
mod network;
mod pair;
mod passwords;
pub mod pauses;
pub mod pending;
mod problems;
mod prospects;
pub(crate) mod quorum;
mod quorum_device;
mod recorded;
mod remotes;
mod rooms;
mod routes;
mod services;
mod spares;
mod split_address;
mod staleness;
pub mod takeover;
mod undoing;
mod unprobed;
mod unsafe_settings;
mod votes;
pub mod watchdogs;

pub use crate::settled_state::{settled, settled_document};
use crate::{
    drill::{claim::Claim, record},
    history,
    settled_state::{self, Detail, Limit},
    trials::Trials,
    view::in_service::is_disabled,
    view::{
        Lookup,
        in_service::{self, Change},
    },
    waiting,
};
use background::Background;
use cib::Element;
use clap::Parser;
use client::{
    CommonArguments, Failure, Tool, exit,
    output::Output,
    source::{self, Source},
    time,
};
use failed_starts::FailedStart;
use fencing::Fencing;
pub use fencing::{Fenceable, Now, cost_of_losing, loss_costs, wiring};
use loss::Loss;
pub use loss::LossCost;
pub use loss::proves_too_little;
pub use lost_voters::{has_plain_majority, rules as quorum_rules};
pub use network::is_cut;
use network::{Cut, DownLink, Link};
use pair::Pair;
pub(crate) use problems::can_fence;
pub use problems::{Problem, of_drill, problem, starts_nothing};
pub(crate) use prospects::Supposition;
pub use prospects::{Hindrance, Prospects};
use protocol::view::ABSENT;
use protocol::{
    electorate::Rules,
    view::{Alone, Awaited, NodeView, PauseView, Waits},
};
use recorded::Recorded;
use scheduler::{
    Memory,
    view::{Kind, Node, NodeIndex, NodeKind, Resource, ResourceIndex, Role, View},
};
use serde::Serialize;
use services::Services;
pub use staleness::may_lack_changes;
use std::{
    borrow::Cow,
    collections::BTreeMap,
    ffi::OsString,
    net::IpAddr,
    process::ExitCode,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};
use unprobed::Unprobed;
pub use votes::Votes;

/// Shows the state of the cluster and its problems. The exit code is 1 if something is wrong.
#[derive(Debug, Parser)]
#[command(name = "systole status", version, disable_version_flag = true)]
pub struct Arguments {
    /// Show the state at this time, from the flight recorder: '03:12', '2026-12-21 03:12:05.250', '20 minutes ago'.
    #[arg(long, value_name = "WHEN")]
    at: Option<String>,
    /// Show only when a drill last proved the failover of each resource.
    #[arg(long, conflicts_with = "at")]
    drills: bool,
    /// Print JSON, for programs.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "systole status";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if self.drills {
            let results = record::Results::of_record()?;
            match self.json {
                true => output.json(&results.proofs)?,
                false => results.lines().iter().for_each(|l| output.line(l)),
            }
            return Ok(exit::OK);
        }
        let answer = match &self.at {
            Some(time) => {
                let past = history::Past::at(time)?;
                if !self.json {
                    output.line(&format!("{}\n", past.headline()));
                }
                let asked = Asked::of_view(past.view);
                Answer::at(&past.document, asked, past.at_s).0
            }
            None => {
                process::memory::share_one_heap();
                background::while_crmd_answers(|| Answer::now(background::BRIEFLY))?
            }
        };
        if self.json {
            output.json(&answer)?;
        } else {
            answer.lines().iter().for_each(|line| output.line(line));
        }
        Ok(if answer.problems.is_empty() {
            exit::OK
        } else {
            exit::ERROR
        })
    }
}

/// What is wrong with the cluster now, except for the stops and bans that somebody has asked for.
///
/// # Errors
/// The cluster cannot be asked.
pub fn unintended_problems(cib: &Element, view: &View) -> Result<Vec<Problem>, Failure> {
    let stops = by_hand::stops(cib, view).into_iter().map(|it| it.problem);
    let others = by_hand::demotions(cib, view).chain(by_hand::bans(cib, view));
    let intended = Vec::from_iter(stops.chain(others));
    let mut all = Answer::now(background::PATIENTLY)?.problems;
    all.retain(|problem| !intended.iter().any(|i| i.what == problem.what));
    Ok(all)
}

/// The time after which all members hear a node that has just booted.
const BOOTED: Duration = Duration::from_millis(1_500);

/// The time after which the state of the cluster is read again.
const OUTDATED: Duration = Duration::from_secs(1);

/// The document, and whether a part of it is hidden from this user or node.
fn visible_document(
    source: &mut Source,
    live: Option<&NodeView>,
) -> Result<(Element, bool), Failure> {
    let document = source.document()?;
    Ok(match limited::applies(source, live) {
        true => (limited::without_hidden(&document), true),
        false => (document, false),
    })
}

/// The cluster as this node's daemon sees it. `None` if the source is a file. `before`: the same, read a while ago.
fn state(source: &mut Source, before: Option<&NodeView>) -> Result<Option<NodeView>, Failure> {
    if source.is_file() {
        return Ok(None);
    }
    let mut state = source.live()?.view().map_err(source::of_daemon)?;
    // A node that has just booted is not heard by all others yet, which is no broken path.
    if let Some(before) = before {
        network::keep_lasting(&mut state, before);
    } else if !network::cuts(&state).is_empty() {
        thread::sleep(BOOTED);
        let first = state;
        state = source.live()?.view().map_err(source::of_daemon)?;
        network::keep_lasting(&mut state, &first);
    }
    Ok(Some(state))
}

/// For each lost node that is waited for with fencing disabled, the resources that it may have been told to start.
fn may_have_started(live: &NodeView) -> BTreeMap<String, Vec<String>> {
    let waited_for = live.members.iter().filter(|m| m.waits.is_some());
    let doubts = waited_for.filter_map(|m| live.doubts.get_key_value(&m.node));
    doubts
        .map(|(node, names)| (node.to_string(), names.iter().cloned().collect()))
        .collect()
}

fn unaccounted(live: &NodeView) -> Vec<String> {
    let missing = live.members.iter().filter(|m| m.state == "lost");
    let open = missing.filter(|m| !m.known_off && !m.witness);
    open.map(|m| m.node.to_string()).collect()
}

/// For each lost node the seconds until its resources start elsewhere, if that happens without a person.
fn freed_in_s(live: &NodeView) -> BTreeMap<String, u64> {
    let waits = live.members.iter().filter_map(|m| match m.waits? {
        Waits::ForMs(ms) => Some((m.node.to_string(), ms.div_ceil(1_000))),
        Waits::ForPerson => None,
    });
    waits.collect()
}

/// Whether this node has no quorum and hears no other. One of a pair knows that sooner, because a silence costs it the quorum.
fn hears_nobody(live: &NodeView, links: &[Link]) -> bool {
    let is_stalled = Pair::of(live, None).is_some_and(Pair::waits_out_stall);
    network::hears_nobody(live, links) || is_stalled && network::others(live).count() == 1
}

/// Marks nodes offline that have just gone: the document still shows them online for a moment. If this node hears no other,
/// all others are offline to it.
fn mark_offline(view: &mut View, live: &NodeView, links: &[Link]) {
    let hears_nobody = hears_nobody(live, links);
    for node in view.nodes.iter_mut().filter(|n| n.online) {
        let member = live.members.iter().find(|m| *m.node == *node.name);
        let state = member.map_or("", |m| m.state.as_str());
        let is_own = node.name == live.node;
        node.online = !matches!(state, "left" | "off" | "lost") && (is_own || !hears_nobody);
        node.unclean |= state == "lost";
    }
}

/// The answers of daemons and other nodes.
#[derive(Debug, Default)]
struct Asked {
    /// Access control lists hide a part of the document.
    is_limited: bool,
    /// None of these answers has changed the view of the document.
    is_view_as_read: bool,
    live: Option<NodeView>,
    links: Vec<Link>,
    /// Links that other nodes report as down.
    down_links: Vec<DownLink>,
    /// Whether `last-man-standing` is false, if that is known.
    rules: Option<Rules>,
    /// `None`: only what the document says is known.
    fencing: Option<Fencing>,
    recorded: Recorded,
    waits: waiting::Waits,
    /// The nodes that the cluster has rebooted a moment ago.
    rebooting: Vec<String>,
    /// This node's addresses and ports according to `systole.toml`.
    in_file: Vec<IpAddr>,
    ports_in_file: Option<transport::config::Ports>,
    /// The feature level is too low. It is only said of the present, because this version did not run at an earlier time.
    low_level: Option<Problem>,
    /// What the nodes have found in the settings of their servers.
    unsafe_settings: Vec<Problem>,
    /// What the nodes lack for their next roles.
    trials: Trials,
}

impl Asked {
    /// Nothing is known but a daemon's view.
    fn of_view(live: NodeView) -> Self {
        Self {
            live: Some(live),
            ..Self::default()
        }
    }
}

/// The whole report, as shown or written as JSON.
#[derive(Debug, Serialize)]
struct Answer {
    cluster: Cluster,
    nodes: Vec<NodeState>,
    links: Vec<Link>,
    /// Links that are down between two other nodes.
    links_elsewhere: Vec<DownLink>,
    fencing: Fencing,
    /// What the loss of a node would cost. `None` if there is nothing to lose.
    loss: Option<Loss>,
    /// Which nodes can be lost at the same time.
    at_once: Option<String>,
    /// The rooms of the nodes, if there are several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    rooms: Vec<rooms::Room>,
    /// Members that do not hear each other.
    cuts: Vec<Cut>,
    resources: Vec<ResourceState>,
    /// What is wrong now.
    problems: Vec<Problem>,
    /// Not wrong now, but worth knowing before it matters.
    notes: Vec<Problem>,
    /// Something did not answer in time. The first notes say what.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_incomplete: bool,
}

#[derive(Debug, Serialize)]
struct Cluster {
    /// The node that answered. `None` if the source is a file.
    node: Option<String>,
    version: Option<String>,
    quorum: bool,
    /// The node that answered is the only one that could run anything, so no other node has to be fenced.
    is_last: bool,
    /// The node that answered hears no other, so what it reports of them is outdated.
    hears_nobody: bool,
    /// A member answers, but does not accept the node that answered.
    is_rejected: bool,
    /// Access control lists hide a part of the cluster from the user.
    is_limited: bool,
    /// Nodes one of which ran last. Quorum may need it even though most nodes are online.
    missed: Vec<String>,
    /// A majority of the members goes on without them, once they are fenced.
    #[serde(skip)]
    continues: bool,
    /// Only a majority of all members is a quorum.
    #[serde(skip)]
    keeps_votes: bool,
    /// A daemon says in its own words whose absence keeps the cluster from a quorum.
    #[serde(skip)]
    is_absence_explained: bool,
    /// The node that answered coordinates, but can commit nothing.
    cannot_commit: bool,
    /// Members that are missing and not known to be off.
    unaccounted: Vec<String>,
    /// Without quorum: how this node gets it back.
    alone: Option<Alone>,
    coordinator: Option<String>,
    /// Whether the coordinator has nothing left to do. `None` if this node is not the coordinator.
    at_rest: Option<bool>,
    /// `None` if the source is a file.
    members: Option<Vec<String>>,
    /// Members that vote but run no resources.
    witnesses: Vec<NodeState>,
    /// Nodes that were shut down cleanly.
    stopped: Vec<String>,
    /// Fencing that is temporarily out of service.
    fencing_pauses: Vec<PauseView>,
    /// With fencing disabled: lost nodes, with the seconds until their resources start elsewhere.
    freed_in_s: BTreeMap<String, u64>,
    /// Lost nodes, with the resources that wait because they may have been started there.
    may_have_started: BTreeMap<String, Vec<String>>,
    /// There is a rolling maintenance.
    #[serde(skip)]
    is_rolling: bool,
    /// The remote nodes that have never joined.
    #[serde(skip)]
    unseen: Vec<String>,
    /// The nodes that the cluster has rebooted a moment ago.
    #[serde(skip)]
    rebooting: Vec<String>,
    /// The line that names the remote and guest nodes.
    #[serde(skip)]
    remotes: Option<String>,
    /// What the cluster is about to probe. A file has nothing of the kind.
    #[serde(skip)]
    unprobed: Unprobed,
}

impl Cluster {
    /// What the daemon says counts for more than the document.
    fn of(view: &View, live: Option<&NodeView>, links: &[Link]) -> Self {
        let dc = view.summary.dc.and_then(|dc| view.nodes.get(dc));
        let coordinator = match live {
            // A remote node has no election that would make it forget one.
            Some(live) if limited::is_remote(live) && !live.quorate => None,
            Some(live) => live.coordinator.as_ref().map(ToString::to_string),
            None => dc.map(|n| n.name.clone()),
        };
        let is_coordinator = live.is_some_and(|l| coordinator.as_deref() == Some(&*l.node));
        Self {
            node: live.map(|l| l.node.clone()),
            version: live.map(|l| l.version.clone()),
            quorum: live.map_or(view.summary.quorate, |l| l.quorate),
            hears_nobody: live.is_some_and(|l| hears_nobody(l, links)),
            is_rejected: live.is_some_and(|l| {
                l.concerns
                    .iter()
                    .any(|c| c.kind == transport::local::REJECTED)
            }),
            is_limited: false,
            missed: live.map_or_else(Vec::new, |l| network::missed(l, links)),
            continues: live.is_some_and(|l| l.continues_without_voters == Some(true)),
            keeps_votes: false,
            is_absence_explained: live.is_some_and(|l| {
                l.concerns
                    .iter()
                    .any(|c| c.kind == protocol::view::ABSENT || c.kind == "quorum" && c.is_hidden)
            }),
            cannot_commit: live.is_some_and(|l| l.cannot_commit),
            unaccounted: live.map_or_else(Vec::new, unaccounted),
            alone: live.and_then(|l| l.alone),
            is_last: live.is_some_and(|l| l.is_last),
            coordinator,
            at_rest: live.filter(|_| is_coordinator).map(|l| l.idle),
            members: live.map(|l| votes::full_members(l).map(|m| m.node.to_string()).collect()),
            witnesses: live.map_or_else(Vec::new, witnesses),
            stopped: live.map_or_else(Vec::new, stopped),
            fencing_pauses: live.map_or_else(Vec::new, |l| l.pauses.clone()),
            freed_in_s: live.map_or_else(BTreeMap::new, freed_in_s),
            may_have_started: live.map_or_else(BTreeMap::new, may_have_started),
            is_rolling: false,
            rebooting: Vec::new(),
            unseen: live
                .filter(|l| !limited::is_remote(l))
                .map_or_else(Vec::new, |l| remotes::unseen(view, l)),
            remotes: remotes::line(view),
            unprobed: Unprobed::default(),
        }
    }

    fn node_states(&self, view: &View) -> Vec<NodeState> {
        let is_unheard = |n: &Node| self.hears_nobody && self.node.as_ref() != Some(&n.name);
        let nodes = view.nodes.iter().map(|n| NodeState {
            name: n.name.clone(),
            kind: kind_of(n),
            state: match node_state(n) {
                _ if is_unheard(n) => "unreachable",
                "offline" if self.stopped.contains(&n.name) => "shut down",
                state => state,
            },
        });
        nodes.collect()
    }
}

#[derive(Debug, Serialize)]
struct NodeState {
    name: String,
    state: &'static str,
    /// `remote` or `guest`; `None`: it is a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
}

#[derive(Debug, Serialize)]
struct ResourceState {
    id: String,
    role: String,
    /// Where it runs. Nodes on which it is only starting or stopping are in `changes`.
    nodes: Vec<String>,
    changes: Vec<Change>,
    /// What its next start, stop or move waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    waits_for: Option<Awaited>,
    /// It is in service.
    serves: bool,
    /// It is unknown whether it is in service, because it has yet to be probed on these nodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unprobed_on: Vec<String>,
    /// It is unknown whether it runs, because its node is offline.
    uncertain: bool,
    /// It is in maintenance and not monitored. It ran when maintenance began.
    unwatched: bool,
    /// It is no longer in the configuration.
    removed: bool,
    /// It is configured to be stopped.
    disabled: bool,
    failed: bool,
    /// It is the connection of a remote node that is lost.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    node_is_lost: bool,
    /// The copies of its data, if their nodes report on them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    copies: Vec<crate::copies::Copy>,
}

impl Answer {
    /// Asks the cluster. Devices, other nodes and files are asked side by side, and get the time of `patience`.
    fn now(patience: Duration) -> Result<Self, Failure> {
        let mut source = Source::from_environment()?;
        let Source::Live(daemon) = &mut source else {
            let (document, is_limited) = visible_document(&mut source, None)?;
            let asked = Asked {
                is_limited,
                rules: lost_voters::rules(&mut source),
                waits: waiting::Waits::ask(&mut source, None),
                ..Asked::default()
            };
            return Ok(Self::at(&document, asked, time::now_s()).0);
        };
        let (in_file, ports) = (
            daemon.config().node.addresses.clone(),
            daemon.config().ports,
        );
        let mut live = daemon.view().map_err(source::of_daemon)?;
        let (begun, first) = (Instant::now(), live.clone());
        let links = Background::start(move || network::ask(&first));
        let (mut document, is_limited) = visible_document(&mut source, Some(&live))?;
        let mut now_s = time::now_s();
        let view = Arc::new(View::of(&document, now_s));
        let (until, shared) = (Instant::now() + patience, view.clone());
        let trials = prospects::try_afresh(view.clone(), is_limited);
        let recorded = Background::start(move || Recorded::read(&shared, is_limited));
        let mut fencing = Fencing::of(&view);
        let as_given = match is_limited {
            true => source.document().ok(),
            false => Some(document.clone()),
        };
        fencing.ask_until(&view, as_given, &mut source, until);
        let (links, recorded) = (links.wait(until), recorded.wait(until));
        // A trial that ends later is published, so the next status has it.
        let trials = trials.wait(until).flatten();
        let mut unknown = fencing.unknown.clone();
        unknown.extend(links.is_none().then(|| {
            background::unknown("whether the links to the other nodes work", "ask again")
        }));
        unknown.extend(recorded.is_none().then(|| {
            background::unknown(
                "what the history says about failed starts and drills",
                "check the disks of this node; to wait for it: systole history",
            )
        }));
        let (mut links, recorded) = (links.unwrap_or_default(), recorded.unwrap_or_default());
        // A node that has just booted is not heard by all others yet, which is no broken path.
        if !network::cuts(&live).is_empty() {
            thread::sleep(BOOTED.saturating_sub(begun.elapsed()));
        }
        let mut view = Arc::unwrap_or_clone(view);
        if begun.elapsed() > OUTDATED {
            // Nodes may have been declared lost meanwhile.
            live = state(&mut source, Some(&live))?.unwrap_or(live);
            (document, now_s) = (visible_document(&mut source, Some(&live))?.0, time::now_s());
            view = View::of(&document, now_s);
        }
        network::note_states(&mut links, &live);
        let nodes_as_read = view.nodes.clone();
        mark_offline(&mut view, &live, &links);
        let asked = Asked {
            is_limited,
            is_view_as_read: view.nodes == nodes_as_read,
            down_links: network::reported_down_links(&mut source),
            rules: lost_voters::rules(&mut source),
            links,
            recorded,
            waits: waiting::Waits::ask(&mut source, (!is_limited).then_some(&live)),
            in_file,
            ports_in_file: Some(ports),
            rebooting: devices::rebooting(&mut source, &live, now_s),
            low_level: feature_level::too_low(&live, feature_level::is_held(&document, now_s)),
            unsafe_settings: unsafe_settings::problems(&mut source, (&document, &view), now_s),
            trials: Trials::latest(&mut source, trials),
            live: Some(live),
            fencing: Some(fencing),
        };
        let mut answer = Self::of(&document, &view, asked, now_s);
        answer.is_incomplete = !unknown.is_empty();
        answer.notes.splice(..0, unknown);
        Ok(answer)
    }

    /// The report on a document, without asking anything further. Returns its view, too.
    fn at(document: &Element, asked: Asked, now_s: i64) -> (Self, View) {
        let mut view = View::of(document, now_s);
        if let Some(live) = &asked.live {
            mark_offline(&mut view, live, &[]);
        }
        (Self::of(document, &view, asked, now_s), view)
    }

    fn of(cib: &Element, view: &View, asked: Asked, now_s: i64) -> Self {
        let Asked {
            is_limited,
            is_view_as_read,
            live,
            links,
            down_links,
            rules,
            fencing,
            recorded,
            waits,
            in_file,
            ports_in_file,
            mut rebooting,
            low_level,
            unsafe_settings,
            trials,
        } = asked;
        let mut fencing = fencing.unwrap_or_else(|| Fencing::of(view));
        fencing.waived = crate::waiver::holds(cib, view);
        let live = live.as_ref();
        let rolling = by_hand::rolling(cib, now_s);
        let keeps_votes = rules
            .zip(live)
            .is_some_and(|(rules, live)| rules.keeps_votes(live));
        // A node that could not be switched on again does not boot.
        rebooting.retain(|_| fencing.left_off.is_empty());
        let cluster = Cluster {
            keeps_votes,
            rebooting,
            is_rolling: rolling.is_some(),
            is_limited,
            unprobed: match live.is_some_and(|it| it.quorate) && !is_limited {
                true => Unprobed::of(cib, view, now_s),
                false => Unprobed::default(),
            },
            ..Cluster::of(view, live, &links)
        };
        let (limit, memory) = (Limit::new(now_s), &mut Memory::default());
        let at_rest = settled_state::course_again(cib, &|_| true, Detail::All, limit, memory);
        let at_rest = at_rest.filter(|_| !is_limited).map(|(then, _)| {
            match is_view_as_read && then.ptr_eq(cib) {
                true => Cow::Borrowed(view),
                false => Cow::Owned(View::of(&then, now_s)),
            }
        });
        let settled = at_rest.as_deref().unwrap_or(view);
        fencing.settle(settled);
        let paused = &cluster.fencing_pauses;
        let silent = live.map_or_else(Vec::new, |live| devices::silent(live, &fencing));
        let cuts = live.map_or_else(Vec::new, network::cuts);
        let own = cluster.node.as_deref().unwrap_or_default();
        let services = Services::of(cib, view, &recorded.revisions, &cluster, &waits, now_s);
        // Worst first: problems of the whole cluster, then what is down, then what is only a restriction.
        let partner = live.and_then(|live| Pair::of(live, rules));
        let of_pair = partner.and_then(|pair| pair.problem(view, &fencing));
        let awaits_level =
            low_level.is_some() && live.is_some_and(feature_level::runs_this_version);
        let mut problems = Vec::from_iter(low_level);
        problems.extend(problems::whole(cib, view, &cluster, of_pair));
        problems.extend(live.and_then(|live| network::edited(live, &in_file, ports_in_file?)));
        let concerns = live.iter().flat_map(|live| &live.concerns);
        let (hidden, apparent): (Vec<_>, Vec<_>) = concerns.partition(|c| c.is_hidden);
        problems.extend(hidden.into_iter().map(problems::of_concern));
        problems.extend(pauses::with_pending(paused, view));
        problems.extend(doubles::problems(cib, view));
        problems.extend(problems::lost_nodes(cib, view, &cluster));
        problems.extend(copies::awaited(cib, settled, now_s).filter(|_| cluster.quorum));
        let reported = match cluster.quorum {
            true => crate::copies::all(cib, view),
            false => Vec::new(),
        };
        problems.extend(copies::without_primary(&reported));
        problems.extend(copies::undropped(cib, view, &reported, cluster.quorum));
        problems.extend(checks::silent(cib, view));
        problems.extend(converted::problems(cib, view));
        problems.extend(services.down);
        problems.extend(cluster.unprobed.problem(view));
        let routed = crate::routes::all(cib);
        problems.extend(routes::problems(&routed, view, now_s));
        problems.extend(copies::incomplete(&reported));
        problems.extend(copies::held_and_starting(view));
        problems.extend(unsafe_settings);
        if !is_limited {
            problems.extend(fencing.problems(view, &cluster.stopped));
        }
        problems.extend(devices::silence(&silent));
        if let Some(live) = live {
            problems.extend(watchdogs::problems(cib, live));
            problems.extend(fencing::loops(live));
        }
        problems.extend(cuts.iter().map(Cut::problem));
        problems.extend(live.and_then(|live| network::stalling(live, &cuts)));
        let uncut: Vec<Link> = links
            .iter()
            .filter(|l| !cuts.iter().any(|c| c.is_between(own, &l.node)))
            .cloned()
            .collect();
        problems.extend(network::problems(own, &uncut));
        problems.extend(network::blocked_fencing(own, &uncut));
        // Unless this node has tried its own links, their reports count like any other.
        let links_elsewhere =
            network::elsewhere(if links.is_empty() { "" } else { own }, down_links);
        problems.extend(links_elsewhere.iter().map(DownLink::problem));
        problems.extend(live.into_iter().flat_map(network::unused));
        let (exposed_passwords, plain_passwords) = passwords::problem_or_note(cib);
        problems.extend(exposed_passwords);
        problems.extend(rolling);
        problems.extend(problems::other_nodes(cib, view, &cluster));
        problems.extend(services.failed_before);
        let failed_starts = failed_starts::forgotten(recorded.failed_starts, view);
        let untold = failed_starts
            .iter()
            .filter(|it| !it.is_of_failing_check(view));
        problems.extend(untold.map(FailedStart::problem));
        let verdicts = match cluster.quorum && !is_limited {
            true => trials.verdicts(cib, view, now_s),
            false => Vec::new(),
        };
        problems.extend(spares::problems(&verdicts, &failed_starts));
        problems.extend(
            at_rest
                .as_deref()
                .and_then(|it| services::unwatched(cib, it)),
        );
        let seen = at_rest.as_deref();
        problems.extend(seen.and_then(|then| services::not_seen_yet(view, then, now_s)));
        problems.extend(problems::unmanaged(cib, view));
        problems.extend(services.stopped);
        problems.extend(by_hand::demotions(cib, view));
        problems.extend(by_hand::bans(cib, view));
        let prospects = Prospects::of(view, (live, rules), &fencing, (&failed_starts, &verdicts));
        let votes = prospects.votes();
        let loss = loss::find(cib, view, cluster.quorum, &prospects, (limit, memory))
            .filter(|_| !is_limited)
            .map(|it| it.without(cluster.unprobed.names(view)));
        let is_paused = !paused.is_empty() || !fencing.resting.is_empty();
        let pair = loss.as_ref().and_then(Loss::helpless_pair);
        let weakness = fencing.weakness(pair).filter(|_| !is_paused && !is_limited);
        let is_weakness_told = weakness.is_some();
        problems.extend(weakness);
        if problems.is_empty() {
            // The above have better words for these, but another node may know what this one does not see.
            problems.extend(apparent.into_iter().map(problems::of_concern));
        }
        let policy = view.summary.options.no_quorum_policy;
        let forecast = live.filter(|_| loss.as_ref().is_some_and(Loss::invites_forecast));
        let forecast =
            forecast.and_then(|live| takeover::of_cluster(cib, view, live, rules?, now_s));
        let is_told = is_paused || (is_weakness_told || forecast.is_some()) && pair.is_some();
        let mut notes = loss
            .as_ref()
            .map_or_else(Vec::new, |l| l.notes(policy, is_told, &fencing.unproven));
        notes.extend(forecast.map(takeover::Forecast::note));
        notes.splice(..0, copies::risks(cib));
        // A file does not say who votes, and knows no witness.
        let rooms = match live.is_some() && cluster.quorum && !is_limited {
            true => rooms::of(cib, votes),
            false => Vec::new(),
        };
        notes.extend(rooms::note(&rooms));
        notes.extend(live.into_iter().flat_map(fencing::past_loops));
        notes.extend(live.and_then(|live| fencing.unknown_times(live)));
        notes.extend(live.and_then(network::late));
        notes.extend(live.and_then(network::near_misses));
        if !fencing.waived {
            let runs_twice = live.and_then(|live| lost_voters::runs_twice(cib, view, live));
            notes.extend(runs_twice.or_else(|| problems::ignores_quorum(cib, view)));
        }
        notes.extend(live.and_then(|live| lost_voters::waits_unasked(cib, live, now_s)));
        notes.extend(live.and_then(|live| {
            lost_voters::shrinks_unasked(cib, live, rules.map(|r| r.has_plain_majority), now_s)
        }));
        notes.extend(problems::stays_off(view, cib));
        notes.extend(problems::first_step(view).filter(|_| !fencing.waived));
        notes.extend(fencing::notes(cib, settled, cluster.quorum));
        notes.extend(copies::notes(&reported));
        notes.extend(spares::notes(&verdicts, &trials));
        notes.extend(checks::note(cib));
        notes.extend(plain_passwords);
        notes.extend(converted::note(cib));
        notes.extend(split_address::notes(view));
        notes.extend(connections::notes(view));
        notes.extend(routes::notes(&routed, view, now_s));
        notes.extend(by_hand::notes(cib, view));
        notes.extend(Claim::find(cib).map(|claim| of_drill(&claim, now_s)));
        notes.extend(problems::probable_mistake(cib));
        if cluster.is_rejected {
            // All else that this node knows is outdated, and advice from it would harm the cluster that goes on without it.
            let concerns = live.iter().flat_map(|live| &live.concerns);
            problems = concerns
                .filter(|c| c.is_hidden)
                .map(problems::of_concern)
                .collect();
            notes.clear();
        } else if awaits_level {
            // Most other advice is to wait for a start or a fencing, which will not come.
            let concerns = live.iter().flat_map(|live| &live.concerns);
            let lasting = concerns.filter(|c| c.is_hidden && c.kind != ABSENT);
            problems.truncate(1);
            problems.extend(lasting.map(problems::of_concern));
            problems.extend(network::problems(own, &uncut));
            notes.clear();
        } else if live.is_some_and(|live| limited::is_remote(live) && !live.quorate) {
            (problems, notes) = (vec![remotes::cut_off(view, own)], Vec::new());
            problems.extend(copies::undropped(cib, view, &[], false));
        } else if is_limited {
            notes = vec![limited::note(live)];
        } else {
            let advice = problems.iter_mut().chain(&mut notes);
            advice_cost::on_a_copy(advice, cib, view, cluster.quorum, limit);
        }
        if !cluster.is_rejected && !partner.is_some_and(Pair::is_deciding) {
            notes.splice(..0, live.and_then(may_lack_changes));
        }
        notes.splice(..0, recorded.notes);
        Self {
            nodes: cluster.node_states(view),
            links,
            links_elsewhere,
            fencing,
            at_once: loss.as_ref().and(live).and_then(|_| votes.at_once()),
            loss,
            rooms,
            resources: resources(view, &reported, &waits, &cluster.unprobed, now_s),
            cuts,
            problems,
            notes,
            is_incomplete: false,
            cluster,
        }
    }

    /// The lines above the resources.
    fn summary(&self) -> Vec<String> {
        let mut lines = vec![self.cluster_line(), self.nodes_line()];
        lines.extend(self.cluster.remotes.clone());
        let nodes = self.nodes.iter().chain(&self.cluster.witnesses);
        let absent = nodes
            .filter(|n| matches!(n.state, "unreachable" | "offline" | "shut down" | "unclean"));
        let absent: Vec<&str> = absent.map(|n| n.name.as_str()).collect();
        lines.extend(network::line(
            &self.links,
            &self.cuts,
            &self.links_elsewhere,
            &absent,
        ));
        let pauses = &self.cluster.fencing_pauses;
        lines.extend((!self.cluster.is_limited).then(|| self.fencing.line(pauses)));
        lines.extend(
            pauses
                .iter()
                .map(|pause| format!("           {}", pauses::line(pause))),
        );
        let online = self.nodes.iter().filter(|n| n.state == "online").count();
        lines.extend(self.loss.as_ref().map(|loss| loss.line(online)));
        let spare = self
            .at_once
            .clone()
            .into_iter()
            .chain(rooms::line(&self.rooms));
        lines.extend(spare.map(|text| format!("           {text}")));
        lines
    }

    /// Whether the node that answered does not know what runs on others.
    fn is_partial(&self) -> bool {
        let cluster = &self.cluster;
        cluster.node.is_some() && !cluster.quorum && cluster.missed.is_empty()
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = self.summary();
        let (seen, serving): (Vec<_>, Vec<_>) = self
            .resources
            .iter()
            .filter(|r| r.serves)
            .partition(|r| r.unwatched);
        let (all, serving) = (self.resources.len(), serving.len());
        let seen = match seen.len() {
            0 => String::new(),
            seen => format!(", {seen} more when last seen"),
        };
        let is_partial = self.is_partial();
        let here = if is_partial { " here" } else { "" };
        let unprobed = self.resources.iter().filter(|r| !r.unprobed_on.is_empty());
        let open = match unprobed.count() {
            0 => String::new(),
            count => format!(", {count} not probed yet"),
        };
        lines.push(format!(
            "Resources  {serving} of {all} running{here}{seen}{open}"
        ));
        let width = self.resources.iter().map(|r| r.id.chars().count()).max();
        for r in &self.resources {
            let width = width.unwrap_or(0);
            lines.push(r.line(width, is_partial));
            lines.extend(
                r.copies
                    .iter()
                    .map(|copy| format!("  {:width$}    {copy}", "")),
            );
        }
        lines.push(String::new());
        if self.problems.is_empty() {
            lines.push(match self.resources.is_empty() {
                _ if self.cluster.is_limited => "Nothing is wrong in what you may see.".to_owned(),
                _ if self.is_incomplete => "Nothing is wrong in what is known.".to_owned(),
                true => "Nothing is wrong, but no resources are configured.".to_owned(),
                false => "Nothing is wrong.".to_owned(),
            });
        }
        lines.extend(numbered(&self.problems));
        if !self.notes.is_empty() {
            lines.push("\nGood to know:".to_owned());
            lines.extend(numbered(&self.notes));
        }
        lines
    }

    fn cluster_line(&self) -> String {
        let Cluster {
            version,
            quorum,
            coordinator,
            at_rest,
            ..
        } = &self.cluster;
        let quorum = if *quorum { "quorum" } else { "NO QUORUM" };
        let coordinator = match coordinator {
            Some(node) => format!("coordinator {node}"),
            None => "NO COORDINATOR".to_owned(),
        };
        let work = match at_rest {
            Some(true) => ", idle",
            Some(false) => ", busy",
            None => "",
        };
        let version = version.as_ref().map(|v| format!(", version {v}"));
        format!(
            "Cluster    {quorum}, {coordinator}{work}{}",
            version.unwrap_or_default()
        )
    }

    fn nodes_line(&self) -> String {
        let shown = |n: &NodeState| match n.state {
            "online" => n.name.clone(),
            state => format!("{} {}", n.name, state.to_uppercase()),
        };
        let states = self.nodes.iter().map(shown);
        let online = self.nodes.iter().filter(|n| n.state == "online").count();
        let states: Vec<String> = states.collect();
        let witnesses = self.cluster.witnesses.iter();
        let witnesses: String = witnesses
            .map(|w| format!("; witness {}", shown(w)))
            .collect();
        format!(
            "Nodes      {online} of {} online: {}{witnesses}",
            self.nodes.len(),
            states.join(", ")
        )
    }
}

fn witnesses(live: &NodeView) -> Vec<NodeState> {
    let witnesses = live.members.iter().filter(|m| m.witness);
    let shown = witnesses.map(|m| NodeState {
        name: m.node.to_string(),
        kind: None,
        state: match m.state.as_str() {
            "online" | "joining" => "online",
            "left" => "shut down",
            _ => "unreachable",
        },
    });
    shown.collect()
}

/// Nodes that were shut down cleanly and have not come back.
fn stopped(live: &NodeView) -> Vec<String> {
    let left = votes::full_members(live).filter(|m| m.state == "left");
    left.map(|m| m.node.to_string()).collect()
}

/// Formats problems as a numbered list.
pub fn numbered(problems: &[Problem]) -> impl Iterator<Item = String> {
    let all = problems.iter().enumerate();
    all.map(|(number, problem)| format!("{}. {problem}", number + 1))
}

impl ResourceState {
    /// The line on the screen. `is_partial`: this node does not know what runs on others.
    fn line(&self, width: usize, is_partial: bool) -> String {
        format!("  {:width$}  {}", self.id, self.describe(is_partial))
    }

    fn describe(&self, is_partial: bool) -> String {
        let changes: Vec<String> = self.changes.iter().map(ToString::to_string).collect();
        let changes = changes.join("; ");
        let mut words = match self.nodes.as_slice() {
            [] if !changes.is_empty() => problems::capital(&changes),
            [] if is_partial && !self.disabled => "Not running here, unknown elsewhere".to_owned(),
            [] => self.role.clone(),
            nodes if self.uncertain => format!("Waiting, was on {}", nodes.join(", ")),
            nodes if changes.is_empty() => format!("{} on {}", self.role, nodes.join(", ")),
            nodes => format!("{} on {}; {changes}", self.role, nodes.join(", ")),
        };
        if !self.unprobed_on.is_empty() {
            let nodes = self.unprobed_on.join(", ");
            words.push_str(&format!("; not probed yet on {nodes}"));
        }
        if self.failed {
            words.push_str(", FAILED");
        }
        if self.node_is_lost {
            words.push_str(", but its node is LOST");
        }
        if self.unwatched {
            words.push_str(" when last seen (maintenance)");
        }
        if self.removed {
            words.push_str("; deleted from the configuration, will be stopped");
        }
        if self.disabled && self.unprobed_on.is_empty() {
            words.push_str(" (as configured)");
        }
        if let Some(awaited) = &self.waits_for {
            words.push_str(&format!("; waits for {}", waiting::words(awaited)));
        }
        words
    }
}

fn kind_of(node: &Node) -> Option<&'static str> {
    match node.kind {
        NodeKind::Member => None,
        NodeKind::Guest => Some("guest"),
        _ => Some("remote"),
    }
}

fn node_state(node: &Node) -> &'static str {
    match node {
        n if n.unclean && n.online => "unclean but online",
        n if n.unclean => "unclean",
        n if n.pending => "joining",
        n if !n.online => "offline",
        n if n.shutdown => "leaving",
        n if n.standby || n.standby_onfail => "standby",
        n if n.maintenance => "maintenance",
        _ => "online",
    }
}

/// Primitives, members of groups, and clones and bundles as a whole, in the order of the configuration.
fn resources(
    view: &View,
    copies: &[crate::copies::Copy],
    waits: &waiting::Waits,
    unprobed: &Unprobed,
    now_s: i64,
) -> Vec<ResourceState> {
    let (all, lookup) = (in_service::configured(view), Lookup::of(view));
    all.filter_map(|place| resource(&lookup, place, copies, waits, unprobed, now_s))
        .collect()
}

fn resource(
    lookup: &Lookup,
    place: ResourceIndex,
    copies: &[crate::copies::Copy],
    waits: &waiting::Waits,
    unprobed: &Unprobed,
    now_s: i64,
) -> Option<ResourceState> {
    let view = lookup.view;
    let r = view.resources.get(place)?;
    let parts = view.primitives(place).into_iter();
    let parts: Vec<&Resource> = parts.filter_map(|at| view.resources.get(at)).collect();
    let is_settled = |part: &&&Resource| !["Starting", "Stopping"].contains(&&*part.shown_role);
    let mut nodes = Vec::new();
    for part in parts.iter().filter(is_settled) {
        for node in part.running_on.iter().filter_map(|n| view.nodes.get(*n)) {
            let name = match in_service::role_of(part) {
                // Other instances may have been started there since.
                _ if !node.online && r.kind != Kind::Primitive => {
                    format!("{} (offline: unknown)", node.name)
                }
                Role::Promoted => format!("{} (promoted)", node.name),
                _ => node.name.clone(),
            };
            if !nodes.contains(&name) {
                nodes.push(name);
            }
        }
    }
    let role = match r.kind {
        _ if nodes.is_empty() && unprobed.covers(place) => "Unknown".to_owned(),
        Kind::Primitive => r.shown_role.clone(),
        _ if nodes.is_empty() => "Stopped".to_owned(),
        _ => "Started".to_owned(),
    };
    let is_there = |at: &NodeIndex| view.nodes.get(*at).is_some_and(|n| n.online);
    let is_lost =
        |n: &Node| n.kind != NodeKind::Member && n.name == r.name && n.unclean && !n.online;
    Some(ResourceState {
        node_is_lost: !nodes.is_empty() && view.nodes.iter().any(is_lost),
        unwatched: lookup.is_as_last_seen(place),
        removed: r.removed,
        id: r.name.clone(),
        uncertain: !nodes.is_empty() && !view.locations(place).iter().any(is_there),
        role,
        nodes,
        changes: in_service::changes(view, place, now_s),
        waits_for: waits.of_resource(view, place).cloned(),
        serves: unprobed::serves(view, place),
        unprobed_on: unprobed.nodes_of(place),
        copies: copies
            .iter()
            .filter(|copy| copy.resource == r.name)
            .cloned()
            .collect(),
        disabled: is_disabled(view, r),
        failed: parts.iter().any(|part| {
            in_service::has_failed(view, part) || crate::checks::silent_on(view, part).is_some()
        }),
    })
}

#[cfg(test)]
mod tests;
