//! The one source of every forecast for a running cluster. The status, `explain --if`, the web page and the drills all ask it.
//!
//! The scheduler assumes that every fencing and every start succeeds, and knows nothing of votes. This module adds what the cluster knows
//! better: who keeps the quorum, which nodes would not be fenced, and where a start would fail.

use super::{
    background::{self, Background},
    devices::{self, Checked},
    failed_starts::{self, FailedStart},
    fencing::Fencing,
    lost_voters, pauses,
    quorum::{self, QuorumEffect},
    votes::Votes,
};
use crate::{
    settled_state::{self, Limit},
    trials::{Trials, Verdict, Weight},
    what_if::Edit,
};
use cib::Element;
use client::{Failure, daemon::Daemon, source::Source};
use protocol::{electorate::Rules, view::NodeView};
use scheduler::view::{NodeKind, View};
use std::{
    borrow::Cow,
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// How the ids of the constraints begin that keep a resource from a node on which its start would fail. The number of the bar follows.
const BAR: &str = "systole-unfit-";

/// What decides whether a takeover succeeds, and is not in the document.
#[derive(Clone, Debug, Default)]
pub struct Prospects {
    votes: Votes,
    /// The nodes that would not be fenced if they were lost now.
    hindrances: BTreeMap<String, Hindrance>,
    bars: Vec<Bar>,
    /// The option by which the cluster acts although the document does not set it.
    acts_as_if: Option<Edit>,
}

/// Why a lost node would not be fenced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// Fencing is paused, or the node's device is out of service. The lines say until when, and why.
    Pause(Vec<String>),
    /// No working device covers the node.
    NoDevice,
    /// Its devices cannot prove that it is off.
    NoProof,
}

/// A resource that would not start on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bar {
    /// The name by which a constraint refers to it.
    pub(crate) resource: String,
    pub(crate) node: String,
    pub(crate) cause: String,
}

/// A document with assumed changes.
#[derive(Debug)]
pub(crate) struct Supposition {
    pub(crate) document: Element,
    /// The changes, and those that follow from a lost quorum.
    pub(crate) edits: Vec<Edit>,
    pub(crate) quorum: Option<QuorumEffect>,
}

impl Prospects {
    /// `fencing` has been asked and settled, and the starts are those that the document has forgotten.
    pub(super) fn of(
        view: &View,
        (live, rules): (Option<&NodeView>, Option<Rules>),
        fencing: &Fencing,
        (starts, verdicts): (&[FailedStart], &[Verdict]),
    ) -> Self {
        let pauses = live.map_or(&[][..], |it| &it.pauses);
        let silent = live.map_or_else(Vec::new, |it| devices::silent(it, fencing));
        let hindrance = |node: &str| {
            let is_barred = live.is_some_and(|it| it.barred_devices(node).next().is_some());
            if pauses::covers(pauses, node) {
                Some(Hindrance::Pause(pauses.iter().map(pauses::line).collect()))
            } else if fencing.can(node) {
                (is_barred || silent.contains(&node)).then_some(Hindrance::NoDevice)
            } else if fencing.reaches(node) {
                Some(Hindrance::NoProof)
            } else if fencing.resting.is_empty() {
                Some(Hindrance::NoDevice)
            } else {
                let lines = fencing.resting.iter().map(pauses::resting_line);
                Some(Hindrance::Pause(lines.collect()))
            }
        };
        // A guest is fenced by the stop of its machine.
        let fenced = view.nodes.iter();
        let fenced = fenced.filter(|it| fencing.enabled && it.kind != NodeKind::Guest);
        let hindrances = fenced.filter_map(|it| Some((it.name.clone(), hindrance(&it.name)?)));
        let halves_fence = fencing.parts_halves() && pauses.iter().all(|it| it.node.is_some());
        let unfit = verdicts.iter().filter(|it| it.weight == Weight::Unfit);
        let unfit = unfit.map(|it| Bar {
            resource: it.resource.clone(),
            node: it.node.clone(),
            cause: it.cause.clone(),
        });
        Self {
            votes: Votes::of(view, live, rules.unwrap_or_default(), halves_fence),
            hindrances: hindrances.collect(),
            bars: starts.iter().map(FailedStart::bar).chain(unfit).collect(),
            acts_as_if: live.and_then(quorum::acts_as_if),
        }
    }

    /// For a file or a moment of the past. Every online node votes, and every fencing and start succeeds.
    pub(crate) fn of_document(cib: &Element, now_s: i64) -> Self {
        let view = View::of_status(cib, now_s);
        Self {
            votes: Votes::of(&view, None, Rules::default(), view.summary.options.fencing),
            ..Self::default()
        }
    }

    /// For a daemon's document and view, if the named fence devices do not answer and all others do. It asks nobody.
    #[must_use]
    pub fn given(cib: &Element, live: &NodeView, broken_devices: &[String], now_s: i64) -> Self {
        let view = View::of(cib, now_s);
        let mut fencing = Fencing::of(&view);
        let answers = fencing.devices.iter().map(|device| Checked {
            device: device.clone(),
            problem: broken_devices.contains(device).then(String::new),
        });
        fencing.checked = answers.collect();
        fencing.settle(&view);
        let rules = live.reports.as_ref().map(|it| it.rules);
        Self::of(&view, (Some(live), rules), &fencing, (&[], &[]))
    }

    /// Asks the running cluster and its fence devices, and has the nodes try afresh.
    pub fn ask(source: &mut Source, cib: &Element, now_s: i64) -> Self {
        Self::ask_about(source, cib, true, now_s)
    }

    /// Asks what a forecast for these changes needs. Without a running cluster, only the document counts.
    pub(crate) fn for_changes(
        source: Option<&mut Source>,
        cib: &Element,
        edits: &[Edit],
        now_s: i64,
    ) -> Self {
        let Some(source) = source.filter(|it| !it.is_file() && !edits.is_empty()) else {
            return Self::of_document(cib, now_s);
        };
        Self::ask_about(source, cib, edits.iter().any(Edit::is_of_a_node), now_s)
    }

    /// The fence devices are asked only if a node is to be lost, or is lost already.
    fn ask_about(source: &mut Source, cib: &Element, is_of_a_node: bool, now_s: i64) -> Self {
        let view = Arc::new(View::of(cib, now_s));
        // Reading the document shows whether a part of it is hidden.
        let is_limited = source.document().is_ok() && source.is_partial();
        let trying = try_afresh(view.clone(), is_limited || source.is_file());
        let until = Instant::now() + background::BRIEFLY;
        let live = super::state(source, None).ok().flatten();
        let mut fencing = Fencing::of(&view);
        if is_of_a_node || view.nodes.iter().any(|it| it.unclean) {
            fencing.ask(&view, source);
        }
        let trials = Trials::latest(source, trying.wait(until).flatten());
        let settled = settled_state::of(cib, &|_| true, Limit::new(now_s));
        fencing.settle(settled.as_ref().unwrap_or(&*view));
        let is_whole = !source.is_partial();
        let starts = source
            .live()
            .ok()
            .filter(|_| is_whole)
            .map(failed_starts::read);
        let starts = failed_starts::forgotten(starts.unwrap_or_default(), &view);
        let known = (live.as_ref(), lost_voters::rules(source));
        Self::of(
            &view,
            known,
            &fencing,
            (&starts, &trials.verdicts(cib, &view, now_s)),
        )
    }

    /// The nodes that count towards the quorum now.
    #[must_use]
    pub fn votes(&self) -> &Votes {
        &self.votes
    }

    /// Returns why a node would not be fenced if it were lost now.
    #[must_use]
    pub fn hindrance(&self, node: &str) -> Option<&Hindrance> {
        self.hindrances.get(node)
    }

    pub(super) fn can_fence(&self, node: &str) -> bool {
        self.hindrance(node).is_none()
    }

    pub(super) fn has_bars(&self) -> bool {
        !self.bars.is_empty()
    }

    /// Returns the document in which no resource may go where its start would fail.
    #[must_use]
    pub fn barred<'d>(&self, cib: &'d Element) -> Cow<'d, Element> {
        let mut cib = Cow::Borrowed(cib);
        for (number, bar) in self.bars.iter().enumerate() {
            let ban = Element::new("rsc_location")
                .with_attr("id", format!("{BAR}{number}"))
                .with_attr("rsc", &bar.resource)
                .with_attr("node", &bar.node)
                .with_attr("score", "-INFINITY");
            let configuration = cib.to_mut().child_or_insert("configuration");
            configuration.child_or_insert("constraints").push(ban);
        }
        cib
    }

    /// Returns what a constraint of [`Self::barred`] stands for.
    pub(crate) fn bar(&self, constraint: &str) -> Option<&Bar> {
        self.bars
            .get(constraint.strip_prefix(BAR)?.parse::<usize>().ok()?)
    }

    /// Makes changes on a copy of the document, with their effect on the quorum.
    ///
    /// # Errors
    /// The document does not contain what a change names.
    pub(crate) fn suppose(
        &self,
        cib: &Element,
        mut edits: Vec<Edit>,
        now_s: i64,
    ) -> Result<Supposition, Failure> {
        let mut document = self.barred(cib).into_owned();
        if let Some(edit) = &self.acts_as_if {
            edit.apply(&mut document, now_s)?;
        }
        let quorum = quorum::left(&document, &self.votes, &edits, now_s);
        if let Some(effect) = &quorum {
            effect.suppose(&mut edits);
        }
        for edit in &edits {
            edit.apply(&mut document, now_s)?;
        }
        Ok(Supposition {
            document,
            edits,
            quorum,
        })
    }

    /// Returns the state in which the cluster would come to rest, or `None` if that takes too long to find.
    pub(crate) fn outcome(&self, supposed: &Element, now_s: i64) -> Option<View> {
        settled_state::of(supposed, &|node| self.can_fence(node), Limit::new(now_s))
    }

    /// Returns the state at rest after a change as `explain --if` takes it, or `None` if that takes longer than `patience` to find.
    ///
    /// # Errors
    /// The text is no change, or the document does not contain what it names.
    pub fn after(
        &self,
        cib: &Element,
        change: &str,
        now_s: i64,
        patience: Duration,
    ) -> Result<Option<View>, Failure> {
        let supposed = self.suppose(cib, vec![Edit::parse(change)?], now_s)?;
        let limit = Limit::within(now_s, patience);
        Ok(settled_state::of(
            &supposed.document,
            &|node| self.can_fence(node),
            limit,
        ))
    }
}

/// Asks the nodes for fresh trials in another thread. A user who may not read all resources may not ask.
pub(super) fn try_afresh(view: Arc<View>, is_limited: bool) -> Background<Option<Trials>> {
    Background::start(move || {
        let mut daemon = (!is_limited).then(Daemon::connect)?.ok()?;
        Trials::fresh(&mut daemon, &view)
    })
}

impl Hindrance {
    /// Says in whole sentences what the loss of the node would mean.
    #[must_use]
    pub fn warning(&self, node: &str) -> String {
        let until = format!(
            "it has rebooted or you confirm that it is off (stonith_admin --confirm {node})"
        );
        match self {
            Self::Pause(lines) => format!(
                "{node} WOULD NOT BE FENCED: its resources would wait until fencing resumes, {until}. {}.",
                lines.join(". ")
            ),
            Self::NoDevice => {
                format!("NOTHING CAN FENCE {node}: its resources would wait until {until}.")
            }
            Self::NoProof => format!(
                "NOTHING CAN PROVE THAT {node} IS OFF: its resources would wait until {until}."
            ),
        }
    }

    /// Gives the cause as a part of a sentence.
    pub(crate) fn cause(&self, node: &str) -> String {
        match self {
            Self::Pause(_) => format!("the fencing of {node} is paused"),
            Self::NoDevice => format!("no working fence device covers {node}"),
            Self::NoProof => format!("no fence device can prove that {node} is off"),
        }
    }
}
