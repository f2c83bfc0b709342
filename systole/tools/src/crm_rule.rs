//! `crm_rule`: checks whether a rule based on time is in effect.

use cib::{
    Element,
    dates::{Expression, Standing},
};
use clap::Parser;
use client::{
    CommonArguments, Failure, Tool, exit,
    output::Output,
    source::{self, Source},
    time::{self, Moment},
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
        Ok((code, words)) => {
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

/// Returns the exit code for the state of a rule, and that state in words.
fn check(document: &Element, id: &str, at: Moment) -> Result<(u8, &'static str), Unclear> {
    let mut rules = document.descendants().filter(|e| e.name() == "rule");
    let rule = rules
        .find(|r| r.id() == Some(id))
        .ok_or(Unclear::NotFound)?;
    let mut dates = rule.descendants().filter(|e| e.name() == "date_expression");
    let date = dates.next().ok_or(Unclear::NoDate)?;
    if dates.next().is_some() {
        return Err(Unclear::SeveralDates);
    }
    let is_calendar = date.attr("operation") == Some("date_spec");
    if is_calendar {
        let spec = date.child("date_spec").ok_or(Unclear::Operation)?;
        spec.attr("years").ok_or(Unclear::NoYears)?;
    }
    let expression = Expression::read(date, time::now_s()).ok_or(Unclear::Operation)?;
    Ok(match expression.standing(at.epoch_s()) {
        Standing::NotYet => (exit::NOT_YET_IN_EFFECT, "has not yet taken effect"),
        Standing::Expired => (exit::EXPIRED, "is expired"),
        _ if is_calendar => (exit::OK, "satisfies conditions"),
        _ => (exit::OK, "is still in effect"),
    })
}
