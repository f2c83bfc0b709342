//! `crm_rule`: checks whether a rule based on time is in effect.

use cib::{
    Element,
    dates::{Duration, Fields},
};
use clap::Parser;
use client::{
    CommonArguments, Failure, Tool, exit,
    output::Output,
    source::{self, Source},
    time::Moment,
};
use std::{ffi::OsString, process::ExitCode};

/// Checks rules based on time.
#[derive(Debug, Parser)]
#[command(name = "crm_rule", version, disable_version_flag = true)]
pub struct Arguments {
    /// Check whether a rule is in effect.
    #[arg(short = 'c', long)]
    check: bool,
    /// The rule; may be repeated.
    #[arg(short = 'r', long, value_name = "ID")]
    rule: Vec<String>,
    /// Check for this time (default: now).
    #[arg(short = 'd', long, value_name = "DATE")]
    date: Option<String>,
    /// Use this configuration ("-": from standard input).
    #[arg(short = 'X', long, value_name = "XML", allow_hyphen_values = true)]
    xml_text: Option<String>,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `crm_rule`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crm_rule";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if !self.check {
            return Err(Failure::usage("No mode operation given"));
        }
        if self.rule.is_empty() {
            return Err(Failure::usage("--check requires use of --rule="));
        }
        let document = self.document()?;
        let at = match &self.date {
            None => Moment::now(),
            Some(text) => Moment::parse(text).ok_or_else(|| {
                Failure::new(exit::DATA, format!("Invalid date specified: '{text}'"))
            })?,
        };
        let mut code = exit::OK;
        for id in &self.rule {
            let one = tell(&document, id, at, output);
            code = if code == exit::OK { one } else { code };
        }
        Ok(code)
    }
}

impl Arguments {
    fn document(&self) -> Result<Element, Failure> {
        let data = |text: String| Failure::new(exit::DATA, text);
        match self.xml_text.as_deref() {
            None => Source::from_environment()?.document(),
            Some("-") => source::read_standard_input()
                .map(source::as_document)
                .map_err(|failure| match failure.code {
                    exit::CONFIG => data("Couldn't parse input from STDIN".to_owned()),
                    _ => failure,
                }),
            Some(text) => source::parse(text, "the given XML")
                .map(source::as_document)
                .map_err(|_| data(format!("Couldn't parse input string: {text}"))),
        }
    }
}

/// The state of a rule at a certain time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    NotYet,
    /// The time is within the range.
    InEffect,
    /// The time matches the calendar fields.
    Satisfied,
    Expired,
}

/// Why the state of a rule cannot be determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unclear {
    NotFound,
    NoDate,
    SeveralDates,
    NoYears,
    Operation,
}

impl Unclear {
    fn text(self) -> &'static str {
        match self {
            Self::NotFound => "Rule not found",
            Self::NoDate => "Rule does not have a date expression",
            Self::SeveralDates => "Rule has more than one date expression",
            Self::NoYears => "Rule must either not use date_spec, or use date_spec with years=",
            Self::Operation => "Rule has a date expression that cannot be understood",
        }
    }

    fn code(self) -> u8 {
        match self {
            Self::NotFound => exit::NO_SUCH,
            _ => exit::UNIMPLEMENTED,
        }
    }
}

fn tell(document: &Element, id: &str, at: Moment, output: &mut Output) -> u8 {
    let code = match check(document, id, at) {
        Ok(standing) => {
            let (code, words) = match standing {
                Standing::NotYet => (exit::NOT_YET_IN_EFFECT, "has not yet taken effect"),
                Standing::InEffect => (exit::OK, "is still in effect"),
                Standing::Satisfied => (exit::OK, "satisfies conditions"),
                Standing::Expired => (exit::EXPIRED, "is expired"),
            };
            output.line(&format!("Rule {id} {words}"));
            code
        }
        Err(unclear) => {
            let why = unclear.text();
            output.message(format!(
                "Could not determine whether rule {id} is in effect: {why}"
            ));
            unclear.code()
        }
    };
    output.element(
        Element::new("rule-check")
            .with_attr("rule-id", id)
            .with_attr("rc", code.to_string()),
    );
    code
}

fn check(document: &Element, id: &str, at: Moment) -> Result<Standing, Unclear> {
    let mut rules = document.descendants().filter(|e| e.name() == "rule");
    let rule = rules
        .find(|r| r.id() == Some(id))
        .ok_or(Unclear::NotFound)?;
    let mut dates = rule.descendants().filter(|e| e.name() == "date_expression");
    let date = dates.next().ok_or(Unclear::NoDate)?;
    if dates.next().is_some() {
        return Err(Unclear::SeveralDates);
    }
    standing(date, at)
}

fn standing(date: &Element, at: Moment) -> Result<Standing, Unclear> {
    let moment = |name| date.attr(name).and_then(Moment::parse);
    let (start, end) = (moment("start"), moment("end"));
    let at_s = at.epoch_s();
    match date.attr("operation").unwrap_or("in_range") {
        "gt" => {
            let start = start.ok_or(Unclear::Operation)?;
            let begun = at_s > start.epoch_s();
            Ok(if begun {
                Standing::InEffect
            } else {
                Standing::NotYet
            })
        }
        "lt" => {
            let end = end.ok_or(Unclear::Operation)?;
            let over = at_s >= end.epoch_s();
            Ok(if over {
                Standing::Expired
            } else {
                Standing::InEffect
            })
        }
        "in_range" => {
            let end = end.or_else(|| start?.after(&duration(date.child("duration")?)));
            if start.is_none() && end.is_none() {
                return Err(Unclear::Operation);
            }
            Ok(if start.is_some_and(|s| at_s < s.epoch_s()) {
                Standing::NotYet
            } else if end.is_some_and(|e| at_s > e.epoch_s()) {
                Standing::Expired
            } else {
                Standing::InEffect
            })
        }
        "date_spec" => {
            let spec = date.child("date_spec").ok_or(Unclear::Operation)?;
            spec.attr("years").ok_or(Unclear::NoYears)?;
            Ok(by_calendar(spec, at.fields()))
        }
        _ => Err(Unclear::Operation),
    }
}

fn duration(xml: &Element) -> Duration {
    let n = |name: &str| xml.attr(name).and_then(|v| v.parse().ok()).unwrap_or(0_i64);
    Duration {
        years: n("years"),
        months: n("months"),
        days: n("days").saturating_add(n("weeks").saturating_mul(7)),
        seconds: n("hours")
            .saturating_mul(3600)
            .saturating_add(n("minutes").saturating_mul(60))
            .saturating_add(n("seconds")),
    }
}

/// Checks the calendar fields in order; the first one that does not match decides whether the time is past or still to
/// come.
fn by_calendar(spec: &Element, at: Fields) -> Standing {
    let fields = [
        ("years", at.year),
        ("months", at.month),
        ("monthdays", at.day),
        ("hours", at.hour),
        ("minutes", at.minute),
        ("seconds", at.second),
        ("yeardays", at.yearday),
        ("weekyears", at.weekyear),
        ("weeks", at.week),
        ("weekdays", at.weekday),
    ];
    for (name, value) in fields {
        let Some(ranges) = spec.attr(name) else {
            continue;
        };
        let ranges: Vec<(i64, i64)> = ranges.split(',').map(range).collect();
        if ranges
            .iter()
            .any(|(low, high)| (*low..=*high).contains(&value))
        {
            continue;
        }
        let to_come = ranges.iter().any(|(low, _)| value < *low);
        return if to_come {
            Standing::NotYet
        } else {
            Standing::Expired
        };
    }
    Standing::Satisfied
}

fn range(text: &str) -> (i64, i64) {
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let low = low.trim().parse().unwrap_or(i64::MIN);
    (low, high.trim().parse().unwrap_or(i64::MAX))
}
