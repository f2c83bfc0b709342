//! What each node has found when it tried what it would need in its next role. [`verdicts`] says what follows from that.
//!
//! A trial changes forecasts and the status, and never a decision of the cluster.

mod comparison;
mod verdicts;

pub use verdicts::{Verdict, Weight};

use cib::Element;
use client::{daemon::Daemon, source::Source};
use proto::tasks::{Nothing, Task, outcome, task};
use protocol::request::{Request, Response};
use scheduler::view::View;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

/// The result of one node's trial. A node publishes only its obstacles and its failure, so the rest is known only from a fresh trial.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trial {
    /// What is wrong on this node, whatever the others have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<Obstacle>,
    /// Why the trial could not be made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// By primitive, what it uses. Each thing is named as in a sentence, such as `the file /etc/shop.conf`.
    pub things: BTreeMap<String, BTreeMap<String, Thing>>,
    /// The primitives that run on this node, with the sockets on which they listen.
    pub running: BTreeMap<String, BTreeSet<Listener>>,
    /// All sockets of this node that listen.
    pub listeners: BTreeSet<Listener>,
    /// The firewall's rules for incoming packets that name a port, and the policies of their chains.
    pub firewall: BTreeSet<String>,
}

/// Something that is wrong on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// The id of the primitive.
    pub resource: String,
    /// What follows from it.
    pub kind: Kind,
    /// The cause, as a part of a sentence.
    pub what: String,
    /// What a person does about it on that node.
    pub next: String,
}

/// The kind of an [`Obstacle`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The resource's own agent or unit is missing.
    Absence,
    /// Something else would make its start fail.
    FailingStart,
    /// Its start may fail.
    Risk,
    /// It is a check whose command cannot be run.
    UnrunnableCheck,
    /// Its copy cannot log in to the copy on this other node.
    Login(String),
    /// Its server runs a program that has since been replaced.
    ReplacedProgram,
}

/// The state of a file, a folder, a unit or a network on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Thing {
    /// What follows if only a spare lacks it.
    pub weight: Weight,
    /// A digest, which is empty if only its presence matters. It is `None` if the thing is missing.
    pub content: Option<String>,
    /// The parts of its path that not everybody may use, each with a digest of its owners and its mode.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub access: BTreeMap<String, String>,
    /// What it must contain on a spare too, such as the files of a folder.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub members: BTreeSet<String>,
}

/// A socket that waits for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Listener {
    /// It is one of TCP, and not of UDP.
    pub is_tcp: bool,
    /// Its address and port.
    pub address: SocketAddr,
    /// The nodes of a lab may share a network, and then see the same socket.
    pub inode: u64,
}

/// The trials by node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trials(pub BTreeMap<String, Trial>);

impl Trials {
    /// Returns what the nodes have published of their last trials. A file has no trials.
    fn published(source: &mut Source) -> Self {
        let (request, limit) = (Request::PrivateAttributes, Some(crate::reports::LIMIT));
        let answer = source.live().ok().map(|it| it.request(&request, limit));
        let Some(Ok(Response::PrivateAttributes(all))) = answer else {
            return Self::default();
        };
        let own = all.into_iter().filter(|it| it.1 == ocf_runner::OBSTACLES);
        let read = own.filter_map(|(node, _, text)| {
            Some((node.to_string(), serde_json::from_str(&text).ok()?))
        });
        Self(read.collect())
    }

    /// Has the online nodes try afresh, and waits for all of them. Returns `None` if the daemon does not pass the request on. A node that
    /// does not answer, or whose version makes no trials, is left out.
    pub fn fresh(daemon: &mut Daemon, view: &View) -> Option<Self> {
        let online = view.nodes.iter().filter(|it| it.online && !it.unclean);
        let online = Vec::from_iter(online.map(|it| it.name.clone()));
        if !view.resources.iter().any(verdicts::is_tried) {
            return Some(Self::default());
        }
        let kind = Some(task::Kind::Trial(Nothing {}));
        let outcomes = daemon.dispatch(Task { kind }, &online).ok()?.outcomes;
        let read = outcomes
            .into_iter()
            .filter_map(|(node, it)| match it.kind? {
                outcome::Kind::Done(text) => Some((node, serde_json::from_str(&text).ok()?)),
                _ => None,
            });
        Some(Self(read.collect()))
    }

    /// Returns the published trials, replaced by `fresh` ones where there are any.
    pub fn latest(source: &mut Source, fresh: Option<Self>) -> Self {
        let mut all = Self::published(source);
        all.0.extend(fresh.unwrap_or_default().0);
        all
    }

    /// Returns what follows from the trials for the present state of the cluster, the worst first.
    pub fn verdicts(&self, cib: &Element, view: &View, now_s: i64) -> Vec<Verdict> {
        verdicts::of(self, cib, view, now_s)
    }

    /// Returns the nodes whose trial could not be made, each with the reason.
    pub fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.0.iter();
        all.filter_map(|(node, it)| Some((&**node, it.failure.as_deref()?)))
    }
}
