//! `systole compare`: finds what the resources need and is missing or different on some node, before a failover does.

mod schedule;

use crate::{
    inspection::{findings, spares, survey},
    report::{self, Report},
};
use clap::Parser;
use client::{Failure, exit, source::Source, values};
use serde_json::json;
use std::{ffi::OsString, process::ExitCode};

const NAME: &str = "systole compare";

/// Show what differs between the nodes and would fail at a failover: agents, packages, units, configuration files.
///
/// Only what the configured resources need is compared. The exit code is 1 if anything is found.
#[derive(Debug, Parser)]
#[command(name = NAME, version)]
pub struct Arguments {
    /// From now on, let the cluster compare this often (1h). Differences appear in 'systole status'.
    #[arg(long, value_name = "TIME", value_parser = values::time_ms)]
    every: Option<u64>,
    /// With --every: the alert agent to run when a difference appears or goes away.
    #[arg(long, value_name = "PROGRAM", requires = "every")]
    alert: Option<String>,
    /// The recipient that is passed to the alert agent.
    #[arg(long, value_name = "TEXT", requires = "alert")]
    recipient: Option<String>,
    /// Undo --every and --alert.
    #[arg(long, conflicts_with = "every")]
    never: bool,
    /// Print JSON, for programs.
    #[arg(long)]
    json: bool,
    /// For the agent: publish this node's inventory in this private attribute.
    #[arg(long, hide = true)]
    answer: Option<String>,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    match client::arguments::<Arguments>(NAME, args) {
        Ok(arguments) => report::run(NAME, arguments.json, |report| arguments.run(report)),
        Err(code) => code,
    }
}

impl Arguments {
    fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        match (&self.answer, self.every) {
            (Some(name), _) => schedule::look(&mut source, name, report)?,
            (None, Some(every_ms)) => {
                let (alert, recipient) = (self.alert.as_deref(), self.recipient.as_deref());
                schedule::begin(&mut source, every_ms, alert, recipient)?;
                report.set("every_ms", json!(every_ms));
                report.line("From now on the cluster compares its nodes. 'systole status' shows what it finds twice in a row.");
            }
            _ if self.never => {
                schedule::end(&mut source)?;
                report.set("every_ms", json!(null));
                report.line("The cluster no longer compares its nodes.");
            }
            _ => return now(&mut source, report),
        }
        Ok(exit::OK)
    }
}

fn now(source: &mut Source, report: &mut Report) -> Result<u8, Failure> {
    let (mut survey, document) = (survey::ask(source, None)?, source.document()?);
    survey.findings.extend(spares::findings(source, &document));
    survey.findings.sort_by_key(|it| !it.fails);
    report.set("nodes", json!(survey.nodes));
    findings::Finding::tell_all(&survey.findings, report);
    if !survey.findings.is_empty() {
        return Ok(exit::ERROR);
    }
    report.line(&format!(
        "What the resources need is present and the same on {}.",
        survey.nodes.join(", ")
    ));
    Ok(exit::OK)
}
