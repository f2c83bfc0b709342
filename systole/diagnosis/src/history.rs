//! `systole history`: what happened, in one timeline for the whole cluster, with effects linked to their causes.

mod configuration;
mod line;
mod remembered;
mod story;
mod times;

pub(crate) use configuration::{
    before_failures, deletion, of_cluster, shortly_before, since_failure,
};
pub(crate) use line::is_requested;
pub(crate) use remembered::requests;
pub(crate) use story::recorded;
pub use story::{Past, Story};
pub use times::{moment_ms, moment_s, shown};

use cib::Element;
use clap::Parser;
use client::{
    CommonArguments, Failure, Tool, exit, output::Output, source::Source, terminal::has_colour,
};
use dashboard::{
    model::{Entry, Timeline, Tone},
    terminal::paint,
};
use recorder::{ledger::LOOK_BACK_MS, search::Query};
use scheduler::view::View;
use std::{ffi::OsString, process::ExitCode};
use story::Filter;

const HOUR_MS: f64 = 3_600_000.0;

/// Shows what happened in the cluster and why: nodes lost and fenced, decisions, what started, stopped and failed, and who
/// changed what. Any node has all of it, even while its daemon is down.
#[derive(Debug, Parser)]
#[command(name = "systole history", version, disable_version_flag = true)]
pub struct Arguments {
    /// How many hours to look back. Fractions are allowed (0.5).
    #[arg(long, value_name = "HOURS", default_value_t = 24.0)]
    hours: f64,
    /// Show events since then: '02:50', '2026-12-21 01:30', '20 minutes ago', 'today' or 'yesterday'.
    #[arg(long, value_name = "WHEN", conflicts_with = "hours")]
    since: Option<String>,
    /// Show events until then.
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// Show only what happened to this resource, group or clone, and what caused it.
    #[arg(long, short)]
    resource: Option<String>,
    /// The same as --resource.
    #[arg(value_name = "RESOURCE", conflicts_with = "resource")]
    named: Option<String>,
    /// Show only what happened to or on this node, and what caused it.
    #[arg(long, short = 'N')]
    node: Option<String>,
    /// Show only the latest events, this many.
    #[arg(long, value_name = "NUMBER")]
    last: Option<usize>,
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
    const NAME: &'static str = "systole history";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if self.json && output.is_xml() {
            return Err(Failure::usage(
                "--json and --output-as=xml exclude each other",
            ));
        }
        let (timeline, caveat) = self.timeline(&jiff::ZonedDateTime::now())?;
        if self.json {
            output.json(&timeline)?;
        } else if output.is_xml() {
            let events = timeline.events.iter().map(xml);
            output.element(events.fold(Element::new("history"), Element::with_child));
        } else {
            output.verbatim();
            lines(&timeline, has_colour())
                .iter()
                .for_each(|line| output.line(line));
            caveat
                .iter()
                .for_each(|text| output.line(&format!("({text})")));
        }
        Ok(exit::OK)
    }
}

impl Arguments {
    fn resource(&self) -> Option<&String> {
        self.resource.as_ref().or(self.named.as_ref())
    }

    /// Returns the events, and a sentence on the services whose hangs would not be among them.
    fn timeline(&self, now: &jiff::ZonedDateTime) -> Result<(Timeline, Option<String>), Failure> {
        let until_ms = self
            .until
            .as_ref()
            .map(|text| moment_ms(text, now))
            .transpose()?;
        let since_ms = self.since_ms(now, until_ms)?;
        if let Some(until_ms) = until_ms.filter(|until_ms| *until_ms < since_ms) {
            let (since, until) = (shown(since_ms), shown(until_ms));
            return Err(Failure::usage(format!(
                "the period would end ({until}) before it begins ({since})"
            )));
        }
        let mut source = Story::source()?;
        let document = source.as_mut().map(Source::document).transpose()?;
        let view = document
            .as_ref()
            .map(|document| View::of(document, now.timestamp().as_second()));
        let filter = Filter {
            since_ms,
            resources: self
                .resource()
                .map_or_else(Vec::new, |id| family(id, view.as_ref())),
            node: self.node.clone(),
        };
        let query = Query {
            until_ms: until_ms.unwrap_or(i64::MAX),
            resources: filter.resources.clone(),
            ..Query::since(since_ms.saturating_sub(LOOK_BACK_MS))
        };
        let story = Story::read(&query, source.as_mut(), view.as_ref());
        let mut timeline = story.timeline(&filter);
        let hidden = self
            .last
            .map_or(0, |last| timeline.events.len().saturating_sub(last));
        if hidden > 0 {
            timeline.events.drain(..hidden);
            timeline
                .gaps
                .push(format!("{hidden} earlier events are not shown."));
        }
        if timeline.events.is_empty() {
            view.map_or(Ok(()), |view| self.check_names(&view))?;
        }
        let mut unchecked = document
            .as_ref()
            .map(crate::checks::unchecked)
            .unwrap_or_default();
        unchecked.retain(|name| self.resource().is_none_or(|id| id == name));
        Ok((timeline, crate::checks::caveat(&unchecked)))
    }

    /// "Nothing happened" must not be the answer to a misspelt name.
    fn check_names(&self, view: &View) -> Result<(), Failure> {
        let resources = view.resources.iter().map(|r| r.name.as_str()).collect();
        let nodes: Vec<&str> = view.nodes.iter().map(|n| n.name.as_str()).collect();
        for (kind, name, known) in [
            ("resource", self.resource(), resources),
            ("node", self.node.as_ref(), nodes),
        ] {
            if let Some(name) = name
                .map(String::as_str)
                .filter(|name| !known.contains(name))
            {
                let meant = cib::suggest(name, known);
                let meant = meant.map_or_else(String::new, |meant| format!("; {meant}"));
                return Err(Failure::no_such(format!(
                    "there is no {kind} '{name}', and none in that period{meant}"
                )));
            }
        }
        Ok(())
    }

    /// The start of the period, in milliseconds since the epoch.
    fn since_ms(&self, now: &jiff::ZonedDateTime, until_ms: Option<i64>) -> Result<i64, Failure> {
        if let Some(text) = &self.since {
            return moment_ms(text, now);
        }
        if !self.hours.is_finite() || self.hours < 0.0 {
            return Err(Failure::usage("--hours takes a number of at least 0"));
        }
        let end_ms = until_ms.unwrap_or_else(|| now.timestamp().as_millisecond());
        Ok(end_ms.saturating_sub((self.hours * HOUR_MS) as i64))
    }
}

/// The names under which things happen to a resource: its own and those of its parts.
fn family(id: &str, view: Option<&View>) -> Vec<String> {
    let parts = view.and_then(|view| Some((view, view.find(id)?)));
    let parts = parts.into_iter().flat_map(|(view, at)| {
        let parts = view.primitives(at).into_iter();
        parts.filter_map(|part| view.resources.get(part))
    });
    let names = parts.map(|part| scheduler::base_name(&part.name).to_owned());
    let mut names: Vec<String> = names.chain([id.to_owned()]).collect();
    names.sort();
    names.dedup();
    names
}

/// An effect has an arrow. If something else came between it and its cause, it names the cause's time, too.
fn lines(timeline: &Timeline, colour: bool) -> Vec<String> {
    let (mut lines, mut incident) = (Vec::new(), None);
    for entry in &timeline.events {
        let text = paint(if colour { entry.tone } else { Tone::Plain }, &entry.text);
        let follows = incident.replace(entry.incident()) == Some(entry.incident());
        lines.push(match &entry.cause {
            None => format!("{}  {text}", entry.time),
            Some(_) if follows => format!("{}  → {text}", entry.time),
            Some(cause) => format!("{}  → {text} (cause at {})", entry.time, cause.clock),
        });
        let indent = entry.time.len() + 4;
        lines.extend(
            entry
                .output
                .iter()
                .map(|line| format!("{:indent$}| {line}", "")),
        );
    }
    if lines.is_empty() {
        lines.push("Nothing happened.".to_owned());
    }
    lines.extend(timeline.gaps.iter().map(|gap| format!("({gap})")));
    lines
}

fn xml(entry: &Entry) -> Element {
    let event = Element::new("event")
        .with_attr("id", entry.id.to_string())
        .with_attr("time", &entry.time)
        .with_attr("kind", &entry.kind)
        .with_attr("text", &entry.text);
    match &entry.cause {
        Some(cause) => event.with_attr("cause", cause.id.to_string()),
        None => event,
    }
}
