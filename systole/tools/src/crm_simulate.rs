//! `crm_simulate`: shows what the cluster would do, and its state afterwards.

mod inject;
pub mod options;
mod show;

use std::{
    ffi::OsString,
    fs::{File, OpenOptions},
    io::Write as _,
    mem::ManuallyDrop,
    os::unix::fs::OpenOptionsExt as _,
    process::ExitCode,
};

use cib::{Element, schema};
use scheduler::{Reading, RunOptions, view::View};

use client::{
    Failure, exit,
    output::{self, Output},
    source::{self, Source},
    time,
};
use options::{From, Options};

/// Runs `crm_simulate`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let options = match options::read(&args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let mut output = Output::new("crm_simulate", &args, &options.output);
    let result = match &options.profile {
        Some(directory) => profile(&options, directory, &mut output),
        None => work(&options, &mut output),
    };
    output.finish(result)
}

fn work(options: &Options, output: &mut Output) -> Result<u8, Failure> {
    // The program ends after this, so freeing large tables would only cost time.
    let mut input = ManuallyDrop::new(read_input(options)?);
    checked(&input)?;
    let parts = ShownParts::new(options, output);
    let now_s = moment(options, &input, &parts, output)?;
    let found = ManuallyDrop::new(Element::clone(&input));
    let reading = Reading::of(&found, now_s);
    let before = ManuallyDrop::new(match options.show_failcounts {
        true => View::of(&found, now_s),
        false => reading.view(),
    });
    show::before(&parts, &before, now_s, output);
    let injected = inject::all(options, &mut input, &before, now_s)?;
    let changed = injected.is_some();
    if let Some(injected) = injected {
        show::modifications(&parts, &injected, output);
        if output.is_xml() {
            // As in Pacemaker, the modifications are the last part of XML output.
            store(options, &input)?;
            return Ok(exit::OK);
        }
        moment(options, &input, &parts, output)?;
    }
    save(options.save_input.as_deref(), || input.to_xml())?;
    let asked = RunOptions {
        scores: options.show_scores,
        utilization: options.show_utilization,
        reasons: false,
        secrets_masked: true,
        no_actions: !options.simulates()
            && options.save_graph.is_none()
            && options.save_dotfile.is_none(),
    };
    if !options.decides() {
        return Ok(exit::OK);
    }
    let reading = match changed {
        true => Reading::of(&input, now_s),
        false => reading,
    };
    let (run, trace) = reading.decide_with_trace(asked);
    let (run, trace) = (ManuallyDrop::new(run), ManuallyDrop::new(trace));
    show::scores(&parts, &trace, output);
    show::plan(&parts, &run, output);
    save(options.save_graph.as_deref(), || {
        closed_if_empty(run.graph.to_xml(1))
    })?;
    save(options.save_dotfile.as_deref(), || run.graph.to_dot())?;
    if options.simulates() {
        let failing = inject::failing(&options.op_fail)?;
        // Results of the simulation must be newer than anything recorded.
        let done_s = now_s.max(jiff::Timestamp::now().as_second());
        let executed = scheduler::simulate_with(&input, &run.graph, done_s, &failing);
        let executed = ManuallyDrop::new(executed);
        show::steps(&parts, &executed, output);
        save(options.save_output.as_deref(), || executed.cib.to_xml())?;
        moment(options, &input, &parts, output)?;
        let mut after = match options.show_failcounts {
            true => View::of(&executed.cib, now_s),
            false => View::of_status(&executed.cib, now_s),
        };
        after.forget_pending();
        show::after(&parts, &after, now_s, output);
        store(options, &executed.cib)?;
    }
    Ok(exit::OK)
}

/// Which parts of the output are shown.
#[derive(Debug)]
struct ShownParts {
    /// Text for people, beyond what was requested by name.
    prose: bool,
    /// XML for programs.
    xml: bool,
    /// The plan; hidden with --quiet.
    plan: bool,
    show: diagnosis::view::Show,
}

impl ShownParts {
    fn new(options: &Options, output: &Output) -> Self {
        Self {
            prose: !options.quiet && !output.is_xml(),
            xml: output.is_xml(),
            plan: !options.quiet,
            show: show::how_much(options),
        }
    }
}

fn read_input(options: &Options) -> Result<Element, Failure> {
    match &options.from {
        From::File(file) => source::read_document(file),
        From::Pipe => source::read_standard_input().map(source::as_document),
        From::Live => Source::from_environment()?.document(),
        From::Past(time) => Ok(diagnosis::history::Past::at(time)?.document),
    }
}

/// Checks that a document is valid under the schema it names or a newer one.
fn checked(input: &Element) -> Result<(), Failure> {
    source::warn_of_heartbeat(input);
    let named = input.attr("validate-with");
    if named == Some("none") {
        eprintln!(
            "Schema validation of configuration is disabled (support for validate-with set to \
             \"none\" is deprecated and will be removed in a future release)"
        );
    }
    let errors = |document: &Element| {
        let problems = schema::check(document).into_iter();
        let errors = problems.filter(|p| p.severity == schema::Severity::Error);
        errors.map(|p| p.to_string()).collect::<Vec<_>>()
    };
    let wrong = errors(input);
    let known = named.and_then(schema::SchemaVersion::from_name);
    if wrong.is_empty()
        || known.is_some_and(|v| newer(v).any(|v| errors(&as_of(input, v)).is_empty()))
    {
        return Ok(());
    }
    let text = format!("the configuration is invalid: {}", wrong.join("; "));
    Err(Failure::new(exit::CONFIG, text))
}

fn newer(version: schema::SchemaVersion) -> impl Iterator<Item = schema::SchemaVersion> {
    schema::SchemaVersion::all().filter(move |v| *v > version)
}

fn as_of(input: &Element, version: schema::SchemaVersion) -> Element {
    input
        .clone()
        .with_attr("validate-with", version.to_string())
}

fn save(file: Option<&std::path::Path>, text: impl FnOnce() -> String) -> Result<(), Failure> {
    let Some(file) = file else {
        return Ok(());
    };
    if file.as_os_str() == "-" {
        output::print(&text());
        return Ok(());
    }
    // The parameters of resources may be passwords.
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let write = |mut open: File| open.write_all(text().as_bytes());
    options.open(file).and_then(write).map_err(|error| {
        let text = format!("cannot write {}: {error}", file.display());
        Failure::new(exit::CANNOT_CREATE, text)
    })
}

/// Turns a graph without actions into a single tag, by which Hawk knows that nothing would happen.
fn closed_if_empty(graph: String) -> String {
    match graph.split_once(">\n") {
        Some((head, "</transition_graph>\n")) => format!("{head}/>\n"),
        _ => graph,
    }
}

/// Returns whether a transition is simulated in a shadow. As in Pacemaker, the shadow keeps the result: Hawk reads it there.
fn simulates_in_shadow(options: &Options) -> bool {
    let is_in_shadow = std::env::var_os("CIB_shadow").is_some_and(|name| !name.is_empty());
    is_in_shadow && options.simulates() && matches!(options.from, From::Live)
}

/// Writes the result back to where the input came from, if requested or if that is a shadow.
fn store(options: &Options, result: &Element) -> Result<(), Failure> {
    if !options.in_place && !simulates_in_shadow(options) {
        return Ok(());
    }
    let file = match &options.from {
        From::File(file) => file.clone(),
        From::Pipe | From::Past(_) => {
            return Err(Failure::usage(
                "--in-place needs an input that can be written to",
            ));
        }
        From::Live => source::file_from_environment().ok_or_else(|| {
            Failure::usage("--in-place does not change a running cluster: use a shadow or a file")
        })?,
    };
    source::write_document(&file, result)
}

/// Returns the time to decide for, and prints it unless it is the current time.
fn moment(
    options: &Options,
    cib: &Element,
    parts: &ShownParts,
    output: &mut Output,
) -> Result<i64, Failure> {
    if let Some(text) = &options.set_datetime {
        let at_s = scheduler::parse_moment(text, time::now_s())
            .ok_or_else(|| Failure::usage(format!("'{text}' is not a date")))?;
        if parts.prose {
            output.line(&format!("Setting effective cluster time: {text}"));
        }
        return Ok(at_s);
    }
    let recorded = cib
        .attr("execution-date")
        .and_then(|t| t.parse::<i64>().ok());
    if let Some(at_s) = recorded {
        if parts.prose {
            let shown = scheduler::show_moment(at_s);
            output.line(&format!("Using the original execution date of: {shown}"));
        }
        return Ok(at_s);
    }
    Ok(jiff::Timestamp::now().as_second())
}

/// Runs the scheduler on every document in a directory and shows how long each took.
fn profile(
    options: &Options,
    directory: &std::path::Path,
    output: &mut Output,
) -> Result<u8, Failure> {
    let entries = std::fs::read_dir(directory).map_err(|error| {
        Failure::new(
            exit::NO_INPUT,
            format!("cannot read {}: {error}", directory.display()),
        )
    })?;
    let mut files: Vec<_> = entries.filter_map(|e| Some(e.ok()?.path())).collect();
    files.retain(|f| f.extension().is_some_and(|e| e == "xml"));
    files.sort();
    for file in files {
        let input = source::read_document(&file)?;
        let now_s = jiff::Timestamp::now().as_second();
        let began = std::time::Instant::now();
        for _ in 0..options.repeat.max(1) {
            let _ = scheduler::schedule(&input, now_s);
        }
        let took_s = began.elapsed().as_secs_f64();
        output.line(&format!("* Testing {}: {took_s:.2} secs", file.display()));
        output.element(
            Element::new("timing")
                .with_attr("file", file.display().to_string())
                .with_attr("duration", format!("{took_s:.6}")),
        );
    }
    Ok(exit::OK)
}
