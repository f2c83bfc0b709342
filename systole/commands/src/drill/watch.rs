//! Watches the cluster during and after a fault, gathers what the verdict needs, and sends a service back that has come to harm.
//! A cluster that does not answer for a while is no error.

use super::{
    plan::{Act, Plan},
    probe::Probing,
    verdict::Seen,
};
use crate::{
    configuration, interruption, order,
    parts::{IDLE_LOOKS, PAUSE},
    progress::Progress,
    scope::Scope,
    slow_stops,
};
use cib::Element;
use client::{
    Failure,
    source::{Source, of_daemon},
    time,
};
use dashboard::model::Entry;
use diagnosis::{
    drill::{Forecast, Placement, failures},
    history::Story,
    status,
};
use protocol::view::{MemberView, NodeView};
use recorder::{Deed, DrillStage, ledger::LOOK_BACK_MS, search::Query};
use scheduler::view::View;
use std::{
    collections::BTreeSet,
    thread::sleep,
    time::{Duration, Instant},
};

/// How long an idle cluster gets for a promotion, and a started service to answer, without `--max-downtime`.
const PATIENCE: Duration = Duration::from_secs(30);

/// A link stays cut for twice the stall tolerance and this, so that a node that depends on it would be lost.
const LINK_MARGIN: Duration = Duration::from_secs(3);

/// The time in which the other nodes' events reach this node's record.
const RECORDING: Duration = Duration::from_millis(1_500);

/// The time in which a node that has just joined reports a link that does not work.
const LINK_REPORTING: Duration = Duration::from_secs(5);

/// The part of a time limit that is not spent waiting for monitors, so that the last of them still runs under the fault.
const HOLD_MARGIN: Duration = Duration::from_secs(3);

pub(super) struct Watch<'d> {
    plan: &'d Plan,
    forecast: &'d Forecast,
    probing: &'d Probing,
    patience: Duration,
    /// The longest interval of a monitor that is waited for.
    longest_hold: Duration,
    /// The last document in which everything is known to have worked.
    last_good: Element,
    began: Instant,
    began_ms: i64,
    /// The members and the failures before the fault.
    first: NodeView,
    old_failures: BTreeSet<(String, String)>,
    /// What the last look has shown.
    live: NodeView,
    placement: Placement,
    seen: Seen,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The fault lasts. Only then does a signal end the waiting.
    Fault,
    AfterFault,
    AfterInterruption,
}

impl<'d> Watch<'d> {
    pub(super) fn begin(
        source: &mut Source,
        plan: &'d Plan,
        forecast: &'d Forecast,
        probing: &'d Probing,
        max_downtime_ms: Option<u64>,
        hold_ms: Option<u64>,
    ) -> Result<Self, Failure> {
        let first = source.live()?.view().map_err(of_daemon)?;
        let document = source.document()?;
        Ok(Self {
            plan,
            forecast,
            probing,
            patience: max_downtime_ms.map_or(PATIENCE, Duration::from_millis),
            began: Instant::now(),
            began_ms: jiff::Timestamp::now().as_millisecond(),
            old_failures: failures(&View::of(&document, time::now_s())),
            longest_hold: hold_ms.map_or(Duration::MAX, Duration::from_millis),
            last_good: document,
            live: first.clone(),
            first,
            placement: forecast.before.clone(),
            seen: Seen::default(),
            stage: Stage::Fault,
        })
    }

    /// Causes the fault, and watches until the cluster has dealt with it, for at most `limit`.
    pub(super) fn during(
        &mut self,
        source: &mut Source,
        limit: Duration,
        strike: impl FnOnce(&mut Source) -> Result<(), Failure>,
    ) {
        let progress = Progress::begin("Waiting for the cluster to deal with the fault");
        self.began = Instant::now();
        let until = self.began + limit;
        if let Err(failure) = strike(source) {
            self.seen.troubles.push(failure.text);
        } else if !self.settle(source, until, &self.forecast.during, Self::has_struck)
            && !self.is_cut_short()
        {
            let text = "the cluster had not dealt with the fault when its time was up (--limit)";
            self.seen.troubles.push(text.to_owned());
        }
        self.seen.cluster.during = self.placement.clone();
        if let Ok(document) = source.document() {
            let view = View::of(&document, time::now_s());
            self.seen.slow_stops = slow_stops::since(&self.forecast.before, &view);
        }
        drop(progress);
        if !self.is_cut_short() {
            self.seen.silent_during = self.verify(source, until, &self.forecast.during);
        }
        if self.is_cut_short() {
            self.longest_hold = self.longest_hold.min(order::LONGEST_HOLD);
            self.stage = Stage::AfterInterruption;
            return;
        }
        self.stage = Stage::AfterFault;
        if !self.has_failed()
            && let Ok(document) = source.document()
        {
            self.last_good = document;
        }
    }

    /// Watches until all nodes are back and the cluster is idle, for at most `limit`. The ids of the constraints that bring a
    /// service back begin with `owner`.
    pub(super) fn after(&mut self, source: &mut Source, limit: Duration, owner: &str) {
        let progress = Progress::begin("Waiting for every node, and for the cluster to be idle");
        let until = Instant::now() + limit;
        if !self.settle(source, until, &self.forecast.before, |w| {
            w.absent().is_empty()
        }) {
            self.seen.troubles.push(match self.absent().join(", ") {
                none if none.is_empty() => "the cluster is still busy (--wait)".to_owned(),
                nodes => format!("{nodes} did not come back in time (--wait)"),
            });
        }
        drop(progress);
        let expected = &self.forecast.before;
        // Clients that have had no answer during the fault are not kept waiting for a second verdict.
        if self.seen.silent_during.is_empty() {
            self.seen.silent_after = self.verify(source, until, expected);
        }
        if self.has_silent_probes() || order::is_harmed(source, &self.last_good) {
            self.seen.brought_back = true;
            let silent = self.seen.silent_after.iter();
            self.seen.troubles.extend(silent.map(|(probe, why)| {
                format!("{probe} did not work once the fault was lifted: {why}")
            }));
            let wrong = order::bring_back(source, &self.last_good, &Scope::default(), owner, limit);
            self.seen.still_wrong = wrong.unwrap_or_else(|failure| vec![failure.text]);
            let _ = self.look(source);
            self.seen.silent_after = self.silent_probes(source, Instant::now() + limit, expected);
        }
        if !self.seen.cluster.failures.is_empty() {
            crate::failures::note_recovery(source, &self.last_good);
        }
        self.seen.cluster.after = self.placement.clone();
    }

    /// Tries the probes, waits for the next monitor of all that has been started, and tries them again. Returns the silent ones.
    fn verify(
        &mut self,
        source: &mut Source,
        until: Instant,
        expected: &Placement,
    ) -> Vec<(String, String)> {
        let silent = self.silent_probes(source, until, expected);
        if !silent.is_empty() || self.has_failed() {
            return silent;
        }
        let left = until.saturating_duration_since(Instant::now() + HOLD_MARGIN);
        let before = View::of(&self.last_good, time::now_s());
        let failed = order::hold(source, &before, left.min(self.longest_hold), || {
            self.is_cut_short()
        });
        let _ = self.look(source);
        if self.seen.cluster.failures.is_empty() {
            self.seen
                .troubles
                .extend(failed.unwrap_or_else(|failure| vec![failure.text]));
        }
        match self.is_cut_short() {
            true => Vec::new(),
            false => self.silent_probes(source, until, expected),
        }
    }

    fn is_cut_short(&self) -> bool {
        self.stage == Stage::Fault && interruption::has_arrived()
    }

    /// A drill that was interrupted can fail, but it cannot pass.
    pub(super) fn has_verdict(&self) -> bool {
        self.stage == Stage::AfterFault || self.seen.brought_back || self.has_failed()
    }

    fn has_silent_probes(&self) -> bool {
        !self.seen.silent_during.is_empty() || !self.seen.silent_after.is_empty()
    }

    fn has_failed(&self) -> bool {
        let is_flawless = self.seen.cluster.failures.is_empty() && self.seen.troubles.is_empty();
        !is_flawless || self.has_silent_probes() || !self.serves(&self.forecast.before)
    }

    /// The problems that `systole status` finds besides the `known` ones. If all else has gone well, they get time to pass.
    fn new_problems(&self, source: &mut Source, known: &[String]) -> Vec<String> {
        // Counts and times change while a problem stays the same.
        let gist = |text: &String| text.replace(|c: char| c.is_ascii_digit(), "");
        let known: BTreeSet<String> = known.iter().map(gist).collect();
        if !self.seen.cluster.fenced.is_empty()
            && self.live.members.iter().any(|m| m.addresses.len() > 1)
        {
            sleep(LINK_REPORTING);
        }
        let until = Instant::now() + PATIENCE;
        loop {
            let found = source
                .document()
                .and_then(|cib| status::unintended_problems(&cib, &View::of(&cib, time::now_s())));
            let mut new = found.map_or_else(
                |failure| vec![failure.text],
                |all| all.into_iter().map(|p| p.what).collect(),
            );
            new.retain(|what| !known.contains(&gist(what)));
            if new.is_empty() || self.has_failed() || Instant::now() >= until {
                return new;
            }
            sleep(RECORDING);
        }
    }

    /// Adds what is still wrong and what the flight recorder knows, and returns the events since the fault.
    pub(super) fn end(
        mut self,
        source: &mut Source,
        known_problems: &[String],
    ) -> (Seen, Vec<Entry>) {
        if self.stage == Stage::AfterInterruption {
            self.seen
                .troubles
                .push("the drill was interrupted".to_owned());
        }
        let problems = self.new_problems(source, known_problems);
        self.seen.still_wrong.extend(problems);
        let until = Instant::now() + self.patience;
        // The next drill must not find a link still down.
        let (story, began_ms, events) = loop {
            sleep(RECORDING);
            let (story, began_ms) = self.story(source);
            let events = story.latest(began_ms, usize::MAX);
            let is_whole = count(&events, "link-up") >= count(&events, "link-down");
            if is_whole || !self.cuts_link() {
                break (story, began_ms, events);
            }
            if Instant::now() >= until {
                self.seen
                    .troubles
                    .push("the link does not work again".to_owned());
                break (story, began_ms, events);
            }
        };
        if story.unreadable.is_some() {
            return (self.seen, events);
        }
        let downtimes = self.seen.downtime_ms.insert(Default::default());
        for ((name, _), account) in &story.ledger {
            let outages = account.outages.iter().filter(|o| o.latest_ms >= began_ms);
            let lengths = outages.filter_map(|o| Some(o.end?.0 - o.earliest_ms.max(began_ms)));
            if let Some(longest_ms) = lengths.max() {
                let known_ms = downtimes.entry(name.clone()).or_default();
                *known_ms = longest_ms.max(*known_ms);
            }
        }
        if self.cuts_link() && count(&events, "link-down") == 0 {
            self.seen
                .troubles
                .push("no node noticed that the link was cut".to_owned());
        }
        (self.seen, events)
    }

    /// The record, and when the drill began by its clock, which is the coordinator's.
    fn story(&self, source: &mut Source) -> (Story, i64) {
        let query = Query::since(self.began_ms - LOOK_BACK_MS);
        let story = Story::read(&query, Some(source), None);
        let start = Deed::Drill(DrillStage::Began, self.plan.what.clone());
        let began = story.done().filter(|(_, deed)| **deed == start).last();
        let began_ms = began.map_or(self.began_ms, |(at_ms, _)| at_ms);
        (story, began_ms)
    }

    fn cuts_link(&self) -> bool {
        matches!(self.plan.act, Act::CutLink(_))
    }

    /// Waits until the cluster `is_ready`, idle, and serves what is `expected` or will not come to that. Returns whether it did.
    fn settle(
        &mut self,
        source: &mut Source,
        until: Instant,
        expected: &Placement,
        is_ready: impl Fn(&Self) -> bool,
    ) -> bool {
        let (mut looks, mut busy) = (0, Instant::now());
        while Instant::now() < until && !self.is_cut_short() {
            let is_idle = configuration::is_idle(source, PAUSE).unwrap_or(false);
            if self.look(source).is_ok() && is_idle && is_ready(self) {
                looks += 1;
            } else {
                (looks, busy) = (0, Instant::now());
            }
            let is_final = self.serves(expected) || busy.elapsed() > self.patience;
            // A resource that keeps failing never leaves the cluster idle for long.
            let has_failed = looks > 0 && !self.seen.cluster.failures.is_empty();
            if has_failed || looks >= IDLE_LOOKS && is_final {
                return true;
            }
            sleep(PAUSE);
        }
        false
    }

    /// Gives the probes time to get an answer, unless it is known that they will not. Returns those that got none.
    fn silent_probes(
        &mut self,
        source: &mut Source,
        until: Instant,
        expected: &Placement,
    ) -> Vec<(String, String)> {
        let since = Instant::now();
        let has_hope = self.serves(expected) && self.serves(&self.forecast.before);
        let patience = if has_hope { self.patience } else { PAUSE * 5 };
        let until = until.min(since + patience).max(since + PAUSE * 5);
        loop {
            let silent = self.probing.silent_since(since);
            let is_over =
                Instant::now() >= until || self.is_cut_short() && since.elapsed() >= PAUSE * 5;
            if silent.is_empty() || is_over {
                return silent;
            }
            sleep(PAUSE);
            let _ = self.look(source);
        }
    }

    fn serves(&self, expected: &Placement) -> bool {
        expected.lost_in(&self.placement).is_empty()
    }

    fn look(&mut self, source: &mut Source) -> Result<(), Failure> {
        self.live = source.live()?.view().map_err(of_daemon)?;
        let view = View::of(&source.document()?, time::now_s());
        self.placement = Placement::of(&view);
        let new = failures(&view)
            .into_iter()
            .filter(|f| !self.old_failures.contains(f));
        self.seen.cluster.failures.extend(new);
        let down = self
            .members()
            .filter(|(then, now)| now.life > then.life || now.state == "off");
        let down: Vec<String> = down.map(|(_, now)| now.node.to_string()).collect();
        self.seen.cluster.fenced.extend(down);
        Ok(())
    }

    /// The members that were online before the fault: then and now.
    fn members(&self) -> impl Iterator<Item = (&MemberView, &MemberView)> {
        let online = self.first.members.iter().filter(|m| m.state == "online");
        online.filter_map(|then| {
            Some((
                then,
                self.live.members.iter().find(|m| m.node == then.node)?,
            ))
        })
    }

    fn absent(&self) -> Vec<String> {
        let absent = self.members().filter(|(_, now)| now.state != "online");
        absent.map(|(_, now)| now.node.to_string()).collect()
    }

    /// Whether the fault has had its time to take effect.
    fn has_struck(&self) -> bool {
        match &self.plan.act {
            Act::Ban(_) | Act::Fail { .. } => true,
            Act::Crash => self.members().any(|(then, now)| {
                *now.node == *self.live.node
                    && now.incarnation > then.incarnation
                    && now.state == "online"
            }),
            Act::CutLink(_) => {
                let tolerance = self.first.stall_tolerance_ms.unwrap_or(5_000);
                self.began.elapsed() > Duration::from_millis(2 * tolerance) + LINK_MARGIN
            }
            Act::Isolate { node, .. } | Act::Fence(node) => self.seen.cluster.fenced.contains(node),
        }
    }
}

fn count(events: &[Entry], kind: &str) -> usize {
    events.iter().filter(|event| event.kind == kind).count()
}
