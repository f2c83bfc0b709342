//! `crm_verify`: checks a configuration for errors before a cluster uses it.

use cib::{
    Element,
    schema::{self, Problem, Severity},
};
use clap::{ArgGroup, Parser};
use client::{
    Failure, exit,
    output::{Output, OutputArguments},
    source::{self, Source},
    time,
};
use diagnosis::{
    status,
    verification::{advice, data_loss, mistakes},
};
use std::{collections::BTreeSet, ffi::OsString, path::PathBuf, process::ExitCode};

/// Checks that a configuration is well-formed, valid, and free of common mistakes.
#[derive(Debug, Parser)]
#[command(name = "crm_verify", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("source").required(true).args([
    "live_check", "xml_file", "xml_pipe", "xml_text",
]))]
pub struct Arguments {
    /// Check the configuration of the running cluster.
    #[arg(short = 'L', long)]
    live_check: bool,
    /// Check this file.
    #[arg(short = 'x', long, value_name = "FILE")]
    xml_file: Option<PathBuf>,
    /// Check standard input.
    #[arg(short = 'p', long)]
    xml_pipe: bool,
    /// Check this XML.
    #[arg(short = 'X', long, value_name = "XML")]
    xml_text: Option<String>,
    /// Save the checked configuration to this file.
    #[arg(short = 'S', long, value_name = "FILE")]
    save_xml: Option<PathBuf>,
    /// Print nothing; only return the exit code.
    #[arg(short = 'q', long)]
    quiet: bool,
    /// Print more.
    #[arg(short = 'V', long, action = clap::ArgAction::Count)]
    verbose: u8,
    /// Print the version.
    #[arg(short = '$', long, action = clap::ArgAction::Version)]
    version: Option<bool>,
    #[command(flatten)]
    output: OutputArguments,
}

/// Runs `crm_verify`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    match client::parse::<Arguments>("crm_verify", &args) {
        Ok(arguments) => {
            let mut output = Output::new("crm_verify", &args, &arguments.output);
            let result = run(&arguments, &mut output);
            output.finish(result)
        }
        Err(code) => code,
    }
}

fn run(arguments: &Arguments, output: &mut Output) -> Result<u8, Failure> {
    let document = read(arguments)
        .map(source::as_document)
        .inspect(source::warn_of_heartbeat)?;
    if let Some(file) = &arguments.save_xml {
        source::write_document(file, &document)?;
    }
    let name = name(arguments);
    let of_schema = schema::check(&document);
    let mut said = Said::default();
    if !arguments.quiet && !output.is_xml() {
        // Unlike other advice, a risk to the data is shown without being asked for.
        for risk in data_loss::find(&document) {
            output.line(&format!("advice: {name}: {risk}"));
        }
        if arguments.verbose > 0 {
            said = advise(&document, &of_schema, &name, output);
        }
    }
    if arguments.live_check && arguments.verbose > 1 && !arguments.quiet && !output.is_xml() {
        let mut source = Source::from_environment()?;
        let prospects = status::Prospects::ask(&mut source, &document, time::now_s());
        output.line(&format!("quorum: {}", prospects.votes().survives()));
    }
    let ignored_settings = ignored_settings(&document);
    let is_new = |text: &&String| !said.covers(text);
    let new: Vec<&String> = ignored_settings.iter().filter(is_new).collect();
    let errors = errors(&document, &of_schema, &name, &new);
    if !arguments.quiet {
        for error in &errors {
            output.message(error.as_str());
        }
    }
    Ok(if errors.is_empty() && ignored_settings.is_empty() {
        exit::OK
    } else {
        exit::CONFIG
    })
}

/// Returns the parts of the configuration that the scheduler ignores.
fn ignored_settings(document: &Element) -> Vec<String> {
    let now_s = jiff::Timestamp::now().as_second();
    let mut said = BTreeSet::new();
    let mut problems = scheduler::schedule(document, now_s).problems;
    problems.retain(|text| said.insert(text.clone()));
    problems
}

fn read(arguments: &Arguments) -> Result<Element, Failure> {
    if let Some(file) = &arguments.xml_file {
        source::read_file(file)
    } else if let Some(text) = &arguments.xml_text {
        source::parse(text, "the given XML")
    } else if arguments.xml_pipe {
        source::read_standard_input()
    } else {
        Source::from_environment()?.document()
    }
}

fn name(arguments: &Arguments) -> String {
    match &arguments.xml_file {
        Some(file) => file.display().to_string(),
        None if arguments.xml_pipe => "standard input".to_owned(),
        None if arguments.live_check => "the cluster's configuration".to_owned(),
        None => "the given XML".to_owned(),
    }
}

/// Prints advice on settings that Pacemaker accepts silently although they are probably mistakes. It does not affect
/// the exit code, and goes to standard output because programs treat standard error as errors. Returns the values it
/// has named, so that less helpful messages about them can be omitted.
fn advise(document: &Element, of_schema: &[Problem], name: &str, output: &mut Output) -> Said {
    let mut said = Said::default();
    for problem in advice::find(document) {
        output.line(&format!("advice: {name}: {problem}"));
        said.add(&problem.text);
    }
    for problem in of_schema {
        if problem.severity == Severity::Warning && !said.covers(&problem.text) {
            output.line(&format!("advice: {name}: {problem}"));
        }
        said.add(&problem.text);
    }
    said
}

/// The values that messages were about: the first that each of them quotes.
#[derive(Default)]
struct Said(BTreeSet<String>);

impl Said {
    fn add(&mut self, text: &str) {
        self.0.extend(text.split('\'').nth(1).map(str::to_owned));
    }

    /// Whether a text quotes any of the values.
    fn covers(&self, text: &str) -> bool {
        let mut between_quotes = text.split('\'');
        between_quotes.next();
        between_quotes.next_back();
        between_quotes.any(|value| self.0.contains(value))
    }
}

/// Returns everything that makes the configuration invalid: first its structure, then its meaning, then what is
/// `ignored_settings`.
fn errors(
    document: &Element,
    of_schema: &[Problem],
    name: &str,
    ignored_settings: &[&String],
) -> Vec<String> {
    let mut errors: Vec<String> = of_schema
        .iter()
        .filter(|p| p.severity == Severity::Error)
        .map(|p| format!("error: {name}: {p}"))
        .collect();
    let mistakes = mistakes::find(document);
    errors.extend(mistakes.into_iter().map(|text| format!("error: {text}")));
    if errors.is_empty() {
        let outdated = mistakes::outdated(document).into_iter();
        errors.extend(outdated.map(|text| format!("warning: {text}")));
        let ignored_settings = ignored_settings.iter();
        errors.extend(ignored_settings.map(|text| format!("warning: {name}: {text}")));
        if !errors.is_empty() {
            errors.push("Configuration may need attention".to_owned());
        }
    } else {
        errors.push("error: CIB did not pass schema validation".to_owned());
        errors.push("Configuration invalid".to_owned());
    }
    errors
}
