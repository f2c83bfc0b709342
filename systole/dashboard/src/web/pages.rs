//! The templates and what each is given. Everything that they insert is escaped.

use super::{
    plots::{Bars, Lanes},
    routes::Asked,
};
use crate::{
    commands::Command,
    model::{Availability, Drill, Entry, Picture, Resource, Scene, Timeline},
};
use askama::Template;
use std::{cmp::Reverse, collections::BTreeMap};

pub(super) const STYLE: &str = include_str!("../../templates/style.css");
pub(super) const SCRIPT: &str = include_str!("../../templates/live.js");

/// What surrounds every page.
#[derive(Debug, Default)]
pub(super) struct Frame {
    pub(super) title: String,
    pub(super) cluster: String,
    pub(super) node: String,
    /// Empty if nobody is logged in.
    pub(super) user: String,
    pub(super) token: String,
}

/// A command, and what it printed.
#[derive(Debug)]
pub(super) struct Shown {
    pub(super) command: Command,
    pub(super) output: String,
}

#[derive(Template)]
#[template(path = "login.html")]
pub(super) struct Login<'a> {
    pub(super) frame: Frame,
    pub(super) refusal: &'a str,
}

/// An action that a visitor can agree to.
#[derive(Debug)]
pub(super) struct Offer {
    pub(super) command: Command,
    pub(super) ticket: String,
}

/// Why a request has led nowhere.
#[derive(Template)]
#[template(path = "notice.html")]
pub(super) struct Notice<'a> {
    pub(super) frame: Frame,
    pub(super) text: &'a str,
}

#[derive(Template)]
#[template(path = "overview.html")]
pub(super) struct Overview<'a> {
    pub(super) frame: Frame,
    pub(super) scene: Scene,
    /// The time that is visited; empty for the present.
    pub(super) at: &'a str,
}

/// The part of the overview that is replaced when something changes.
#[derive(Template)]
#[template(path = "glance.html")]
pub(super) struct Glance<'a> {
    pub(super) scene: Scene,
    pub(super) at: &'a str,
}

#[derive(Template)]
#[template(path = "timeline.html")]
pub(super) struct History<'a> {
    frame: Frame,
    lanes: Lanes,
    timeline: Timeline,
    asked: &'a Asked,
}

impl<'a> History<'a> {
    pub(super) fn new(frame: Frame, timeline: Timeline, asked: &'a Asked) -> Self {
        Self {
            frame,
            lanes: Lanes::of(&timeline.events),
            timeline,
            asked,
        }
    }

    /// The events by day, the newest day and its newest incident first. The effects of a cause follow it in their order.
    fn days(&self) -> Vec<(&str, Vec<&Entry>)> {
        let days = self.timeline.events.chunk_by(|a, b| a.day() == b.day());
        let days = days.rev().filter_map(|day| {
            let places = day.iter().enumerate();
            let last: BTreeMap<usize, usize> = places.map(|(at, e)| (e.incident(), at)).collect();
            let mut entries: Vec<&Entry> = day.iter().collect();
            entries.sort_by_key(|entry| Reverse(last.get(&entry.incident())));
            Some((day.first()?.day(), entries))
        });
        days.collect()
    }
}

#[derive(Template)]
#[template(path = "why.html")]
pub(super) struct Why<'a> {
    pub(super) frame: Frame,
    pub(super) shown: Shown,
    pub(super) resource: &'a str,
    pub(super) at: &'a str,
}

#[derive(Template)]
#[template(path = "what_if.html")]
pub(super) struct WhatIf<'a> {
    pub(super) frame: Frame,
    pub(super) now: Picture,
    pub(super) then: Picture,
    pub(super) shown: Shown,
    /// What would make it so, if the page offers that.
    pub(super) offer: Option<Offer>,
    pub(super) asked: &'a Asked,
}

impl WhatIf<'_> {
    /// Says what would be new about a resource on a node.
    fn change(&self, node: &str, resource: &Resource) -> Option<&'static str> {
        match self
            .now
            .on(node)
            .into_iter()
            .find(|it| it.id == resource.id)
        {
            None => Some("comes here"),
            Some(now) => (resource.is_primary_on(node) && !now.is_primary_on(node))
                .then_some("is promoted here"),
        }
    }

    /// Says which resources would be out of service, or would lose their primary.
    fn losses(&self) -> Vec<String> {
        let losses = self.now.resources.iter().filter_map(|now| {
            let then = self.then.resources.iter().find(|it| it.id == now.id)?;
            let lack = match then {
                it if it.nodes.is_empty() && !now.nodes.is_empty() => "run nowhere",
                it if it.primaries.is_empty() && !now.primaries.is_empty() => "have no primary",
                _ => return None,
            };
            Some(format!("{} would {lack}.", now.id))
        });
        losses.collect()
    }
}

/// The nodes to which a resource might be moved. The prediction says whether it would run there.
#[derive(Template)]
#[template(path = "destinations.html")]
pub(super) struct Destinations<'a> {
    pub(super) frame: Frame,
    pub(super) now: Picture,
    pub(super) resource: &'a str,
}

#[derive(Template)]
#[template(path = "prediction.html")]
pub(super) struct Prediction<'a> {
    pub(super) frame: Frame,
    pub(super) shown: Shown,
    pub(super) offer: Offer,
    pub(super) asked: &'a Asked,
}

#[derive(Template)]
#[template(path = "outcome.html")]
pub(super) struct Outcome {
    pub(super) frame: Frame,
    pub(super) shown: Shown,
    pub(super) is_running: bool,
}

#[derive(Template)]
#[template(path = "availability.html")]
pub(super) struct Ledger<'a> {
    pub(super) frame: Frame,
    pub(super) report: &'a Availability,
    pub(super) month: &'a str,
}

#[derive(Template)]
#[template(path = "printable.html")]
struct Printable<'a> {
    report: &'a Availability,
    style: &'a str,
}

/// Returns the report as a page that needs no other file.
#[must_use]
pub fn printable(report: &Availability) -> String {
    let style = STYLE;
    Printable { report, style }.to_string()
}

#[derive(Template)]
#[template(path = "drills.html")]
pub(super) struct Drills<'a> {
    frame: Frame,
    drills: Vec<(&'a Drill, Bars)>,
}

impl<'a> Drills<'a> {
    pub(super) fn new(frame: Frame, report: &'a Availability) -> Self {
        let mut drills: Vec<_> = report
            .drills
            .iter()
            .map(|drill| (drill, Bars::of(drill)))
            .collect();
        drills.sort_by_key(|(drill, _)| Reverse(drill.began.clone()));
        Self { frame, drills }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Cause;

    #[test]
    fn the_timeline_begins_with_the_newest_incident() {
        let event = |id: usize, day: &str, cause: Option<usize>| Entry {
            id,
            time: format!("2026-12-{day} 03:12:0{id}.000+01:00"),
            cause: cause.map(|id| Cause {
                id,
                clock: String::new(),
                text: String::new(),
            }),
            ..Entry::default()
        };
        let events = vec![
            event(0, "25", None),
            event(1, "26", None),
            event(2, "26", None),
            event(3, "26", Some(2)),
        ];
        let timeline = Timeline {
            events,
            ..Timeline::default()
        };
        let page = History::new(Frame::default(), timeline, &Asked::default()).to_string();
        let ids = page.split("<a id=\"event-").skip(1);
        let ids: String = ids.filter_map(|rest| rest.chars().next()).collect();
        assert_eq!(ids, "2310");
    }
}
