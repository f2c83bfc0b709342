//! `systole availability`: how much of the time each resource was in service, and what cost most.

mod drills;
mod interruptions;

use crate::table::aligned;
use clap::Parser;
use client::{CommonArguments, Failure, Tool, exit, output::Output, source::Source};
use dashboard::model::{Availability, Outage, Service, span};
use diagnosis::{
    checks,
    drill::record,
    history::{self, Story},
    view::plural,
};
use jiff::{ToSpan as _, ZonedDateTime, civil::Date};
use recorder::{
    event::Role,
    ledger::{self, Account, LOOK_BACK_MS, Reason},
    search::Query,
};
use scheduler::view::{Kind, ResourceIndex, View};
use std::{
    collections::BTreeSet,
    ffi::OsString,
    ops::{Range, RangeInclusive},
    path::PathBuf,
    process::ExitCode,
};

/// Shows how available each resource has been, as the cluster itself has measured it: by default in the last 30 days.
#[derive(Debug, Parser)]
#[command(name = "systole availability", version, disable_version_flag = true)]
pub struct Arguments {
    /// Only this resource, group or clone, with each of its outages.
    resource: Option<String>,
    /// A calendar month; without a value, this one.
    #[arg(long, value_name = "YYYY-MM", num_args = 0..=1, default_missing_value = "")]
    month: Option<String>,
    /// Begin then: '02:50', '2026-12-21', '7 days ago'.
    #[arg(
        long,
        value_name = "WHEN",
        conflicts_with = "month",
        default_value = "30 days ago"
    )]
    since: String,
    /// Compare with this report of `systole drill --json`, besides those in /etc/systole/drills; may be repeated.
    #[arg(long, value_name = "FILE")]
    drill: Vec<PathBuf>,
    /// Print JSON, for programs.
    #[arg(long)]
    json: bool,
    /// Print a web page, to keep or to put on paper.
    #[arg(long, conflicts_with = "json")]
    html: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "systole availability";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if output.is_xml() {
            return Err(Failure::usage(
                "there is no XML form of this report; use --json",
            ));
        }
        let report = self.report(&ZonedDateTime::now())?;
        if self.json {
            output.json(&report)?;
        } else if self.html {
            output.line(&dashboard::web::printable(&report));
        } else {
            lines(&report, self.resource.is_some())
                .iter()
                .for_each(|line| output.line(line));
        }
        Ok(exit::OK)
    }
}

impl Arguments {
    fn report(&self, now: &ZonedDateTime) -> Result<Availability, Failure> {
        let period = self.period(now)?;
        let mut source = Source::from_environment()?;
        let config = source.live()?.config().clone();
        let document = source.document()?;
        let view = View::of_status(&document, now.timestamp().as_second());
        let since_ms = period.start.saturating_sub(LOOK_BACK_MS);
        let story = Story::read(&Query::since(since_ms), Some(&mut source), None);
        if let Some(failure) = story.unreadable {
            return Err(failure);
        }
        let books = Books {
            story: &story,
            view: &view,
            period: period.clone(),
            drills: record::periods_of(story.done()),
        };
        let tops = match &self.resource {
            Some(id) => vec![
                view.find(id)
                    .ok_or_else(|| Failure::no_such(format!("there is no resource '{id}'")))?,
            ],
            None => view.top.clone(),
        };
        // What was down when the period began may have been so for any time, so its own events are read from the beginning.
        let late = Vec::from_iter(tops.iter().flat_map(|at| books.first_seen_late(*at)));
        let earlier = (!late.is_empty() && story.reaches_before(since_ms)).then(|| {
            let query = Query {
                resources: late.iter().flat_map(|(top, _)| books.names(*top)).collect(),
                ..Query::since(i64::MIN)
            };
            Story::read(&query, Some(&mut source), None)
        });
        let rows = |at: ResourceIndex| {
            let is_older = |earlier: &&Story| {
                let mut own = late.iter().filter(|(top, _)| *top == at);
                own.any(|(_, key)| books.is_known_at_start(earlier, key))
            };
            let story = earlier.as_ref().filter(is_older).unwrap_or(&story);
            Books {
                story,
                ..books.clone()
            }
            .services(at)
        };
        let services: Vec<Service> = tops.iter().copied().flat_map(rows).collect();
        let interruptions = interruptions::of(&services, &period);
        let mut report = Availability {
            cluster: config.cluster.name,
            from: in_seconds(period.start),
            to: in_seconds(period.end),
            gaps: story.gaps(period.start),
            costs: interruptions::costs(&interruptions),
            drills: Vec::new(),
            services,
        };
        // A damaged file from before the period may have held the beginning of an outage.
        for gap in earlier
            .iter()
            .flat_map(|earlier| earlier.gaps(period.start))
        {
            if !report.gaps.contains(&gap) {
                report.gaps.push(gap);
            }
        }
        let mut unchecked = checks::unchecked(&document);
        unchecked.retain(|name| report.services.iter().any(|service| service.id == *name));
        report.gaps.extend(checks::caveat(&unchecked));
        for file in &self.drill {
            let drill = drills::of_file(file, &interruptions);
            report
                .drills
                .push(drill.map_err(|text| Failure::new(exit::DATA, text))?);
        }
        for file in drills::kept(&config.paths.drills_dir()) {
            match drills::of_file(&file, &interruptions) {
                Ok(drill) => report.drills.push(drill),
                Err(text) => report.gaps.push(text),
            }
        }
        report
            .drills
            .extend(drills::of_history(&story, &period, &interruptions));
        Ok(report)
    }

    /// In milliseconds since the epoch. It ends now at the latest.
    fn period(&self, now: &ZonedDateTime) -> Result<Range<i64>, Failure> {
        let now_ms = now.timestamp().as_millisecond();
        let Some(month) = &self.month else {
            return Ok(history::moment_ms(&self.since, now)?.min(now_ms)..now_ms);
        };
        let begins_ms = |day: Date| {
            Some(
                day.to_zoned_datetime(now.time_zone().clone())
                    .ok()?
                    .timestamp()
                    .as_millisecond(),
            )
        };
        let first = match month.as_str() {
            "" => Some(now.date().first_of_month()),
            month => format!("{month}-01").parse::<Date>().ok(),
        };
        let period = first.and_then(|first| {
            Some(begins_ms(first)?..begins_ms(first.checked_add(1.month()).ok()?)?.min(now_ms))
        });
        period
            .filter(|period| period.start <= now_ms)
            .ok_or_else(|| {
                Failure::usage(format!(
                    "'{month}' is not a month that has begun: write it like {}",
                    now.strftime("%Y-%m")
                ))
            })
    }
}

fn in_seconds(at_ms: i64) -> String {
    let time = history::shown(at_ms);
    [time.get(..19), time.get(23..)]
        .into_iter()
        .flatten()
        .collect()
}

/// Makes the figures of a period from the ledger.
#[derive(Clone)]
struct Books<'a> {
    story: &'a Story,
    view: &'a View,
    period: Range<i64>,
    /// When drills ran on this cluster.
    drills: Vec<RangeInclusive<i64>>,
}

impl Books<'_> {
    /// The names under which the record has the parts of a resource.
    fn names(&self, at: ResourceIndex) -> BTreeSet<String> {
        let parts = self.view.primitives(at).into_iter();
        let parts = parts.filter_map(|part| self.view.resources.get(part));
        let parts = parts.filter(|part| !part.agent.starts_with("stonith:"));
        parts
            .map(|part| scheduler::base_name(&part.name).to_owned())
            .collect()
    }

    /// The parts of a resource, with their roles, that the story does not show in service before the period.
    fn first_seen_late(&self, at: ResourceIndex) -> Vec<(ResourceIndex, (String, Role))> {
        let is_promotable = self.view.resources.get(at).is_some_and(|r| r.promotable);
        let roles = [Some(Role::Started), is_promotable.then_some(Role::Promoted)];
        let names = self.names(at).into_iter();
        let keys = names.flat_map(|name| {
            roles
                .into_iter()
                .flatten()
                .map(move |role| (name.clone(), role))
        });
        let late = keys.filter(|key| !self.is_known_at_start(self.story, key));
        late.map(|key| (at, key)).collect()
    }

    fn is_known_at_start(&self, story: &Story, key: &(String, Role)) -> bool {
        let account = story.ledger.get(key);
        account.is_some_and(|account| account.first_ms <= self.period.start)
    }

    /// The rows of a resource: itself, its promoted instance, the members of a group. A fence device is no service.
    fn services(&self, at: ResourceIndex) -> Vec<Service> {
        let resource = self.view.resources.get(at);
        let Some(resource) = resource.filter(|r| !r.agent.starts_with("stonith:")) else {
            return Vec::new();
        };
        // Standbys alone serve nobody. Programs may read either row.
        let promoted = resource
            .promotable
            .then(|| self.service(at, Role::Promoted));
        let whole = match promoted.clone().filter(|promoted| promoted.measured_ms > 0) {
            Some(promoted) => Service {
                is_promoted: false,
                ..promoted
            },
            None => self.service(at, Role::Started),
        };
        let mut rows = vec![whole];
        rows.extend(promoted);
        let members = resource
            .children
            .iter()
            .filter(|_| resource.kind == Kind::Group);
        rows.extend(members.map(|member| Service {
            is_member: true,
            ..self.service(*member, Role::Started)
        }));
        rows
    }

    fn service(&self, at: ResourceIndex, role: Role) -> Service {
        let parts = self
            .view
            .primitives(at)
            .into_iter()
            .filter_map(|part| self.view.resources.get(part));
        let accounts = parts.filter_map(|part| {
            self.story
                .ledger
                .get(&(scheduler::base_name(&part.name).to_owned(), role))
        });
        let account = Account::of_all(&accounts.collect::<Vec<_>>());
        let first_ms = account
            .as_ref()
            .map_or(i64::MAX, |account| account.first_ms.max(self.period.start));
        let outages = account.iter().flat_map(|account| &account.outages);
        let outages: Vec<Outage> = outages.filter_map(|outage| self.outage(outage)).collect();
        let down_ms = |planned| {
            outages
                .iter()
                .filter(|o| o.planned == planned)
                .map(|o| o.at_most_ms)
                .sum()
        };
        Service {
            id: self
                .view
                .resources
                .get(at)
                .map(|r| r.name.clone())
                .unwrap_or_default(),
            is_promoted: role == Role::Promoted,
            is_member: false,
            measured_ms: self.period.end.saturating_sub(first_ms).max(0),
            planned_ms: down_ms(true),
            unplanned_ms: down_ms(false),
            outages,
        }
    }

    fn outage(&self, outage: &ledger::Outage) -> Option<Outage> {
        let end_ms = outage.end.map(|(ms, _)| ms);
        let within_ms = |from_ms: i64| {
            end_ms.unwrap_or(i64::MAX).min(self.period.end) - from_ms.max(self.period.start)
        };
        // What outlasts a drill is a real outage.
        let is_drill = self.drills.iter().any(|drill| {
            drill.contains(&outage.latest_ms) && end_ms.is_some_and(|ms| drill.contains(&ms))
        });
        (within_ms(outage.earliest_ms) > 0).then(|| Outage {
            time: in_seconds(outage.earliest_ms),
            last_good_ms: outage.earliest_ms,
            first_bad_ms: outage.latest_ms,
            end_ms,
            at_most_ms: within_ms(outage.earliest_ms),
            at_least_ms: within_ms(outage.latest_ms).max(0),
            planned: is_drill || outage.reason.is_planned(),
            reason: if is_drill {
                "drill"
            } else {
                name(outage.reason)
            }
            .to_owned(),
            cause: self.story.text(outage.cause),
        })
    }
}

fn name(reason: Reason) -> &'static str {
    match reason {
        Reason::LostNode => "lost node",
        Reason::Failure => "failed resource",
        Reason::FailedChange => "change that went wrong",
        Reason::Change => "planned change",
        Reason::Shutdown => "planned shutdown of a node",
        Reason::Rebalancing => "move by the cluster itself",
    }
}

fn lines(report: &Availability, every_outage: bool) -> Vec<String> {
    let mut lines = vec![format!("From {} to {}\n", report.from, report.to)];
    lines.extend(table(&report.services));
    if !report.costs.is_empty() {
        lines.push("\nWhat cost most:".to_owned());
        let costs = report.costs.iter();
        lines.extend(costs.map(|c| {
            format!(
                "  {}: {} in {}",
                c.reason,
                span(c.down_ms),
                plural(c.outages, "outage")
            )
        }));
    }
    for service in report
        .services
        .iter()
        .filter(|s| !s.is_member && !s.outages.is_empty())
    {
        let (title, outages): (_, Vec<&Outage>) = match every_outage {
            true => ("Outages", service.outages.iter().collect()),
            false => (
                "Longest outage",
                service
                    .outages
                    .iter()
                    .max_by_key(|o| o.at_most_ms)
                    .into_iter()
                    .collect(),
            ),
        };
        lines.push(format!("\n{title} of {}:", service.name()));
        lines.extend(
            outages
                .iter()
                .map(|o| format!("  {}  {}, {}: {}", o.time, o.length(), o.reason, o.cause)),
        );
    }
    if !report.drills.is_empty() {
        lines.push("\nWhat drills promised:".to_owned());
        for drill in &report.drills {
            lines.push(format!("  {}: {}", drill.name, drill.verdict()));
            lines.extend(drill.failures.iter().map(|it| format!("    FAILED {it}")));
        }
    }
    lines.push("\nAn outage counts from the last good sign until the agent reports a start. Outages that no monitor sees are not counted.".to_owned());
    lines.extend(report.gaps.iter().cloned());
    lines
}

fn table(services: &[Service]) -> Vec<String> {
    let head = [
        "RESOURCE",
        "AVAILABLE",
        "NINES",
        "UNPLANNED",
        "PLANNED",
        "OUTAGES",
        "MEASURED",
    ]
    .map(str::to_owned);
    let row = |s: &Service| {
        let name = format!("{}{}", if s.is_member { "  " } else { "" }, s.name());
        [
            name,
            s.percent(),
            s.nines(),
            span(s.unplanned_ms),
            span(s.planned_ms),
            s.outages.len().to_string(),
            span(s.measured_ms),
        ]
    };
    let rows: Vec<[String; 7]> = [head].into_iter().chain(services.iter().map(row)).collect();
    aligned(&rows)
}
