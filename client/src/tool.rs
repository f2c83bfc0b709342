//! Takes a tool from its command line to its exit code.

use crate::{
    Failure, exit,
    output::{self, Output, OutputArguments},
};
use std::{ffi::OsString, process::ExitCode};

/// Options that every tool has.
#[derive(Clone, Debug, clap::Args)]
pub struct CommonArguments {
    /// Print more; may be repeated.
    #[arg(short = 'V', long, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Print the version.
    #[arg(short = '$', long, action = clap::ArgAction::Version)]
    version: Option<bool>,
    /// The format and the destination of the output.
    #[command(flatten)]
    pub output: OutputArguments,
}

/// A tool: its command line, and its work.
pub trait Tool: clap::Parser {
    /// The name of the command.
    const NAME: &'static str;

    /// Returns the options that every tool has.
    fn common(&self) -> &CommonArguments;

    /// Does the work and writes its output to `output`.
    ///
    /// # Errors
    /// The exit code and the reason.
    fn run(&self, output: &mut Output) -> Result<u8, Failure>;
}

/// Runs a tool from its command line to its exit code.
pub fn main<T: Tool>(args: Vec<OsString>) -> ExitCode {
    match parse::<T>(T::NAME, &args) {
        Ok(tool) => {
            let mut output = Output::new(T::NAME, &args, &tool.common().output);
            let result = tool.run(&mut output);
            output.finish(result)
        }
        Err(code) => code,
    }
}

/// Parses a tool's command line; prints an error (or help) and returns it as an exit code. With `--json`, the error is
/// also the field `error` on standard output.
///
/// # Errors
/// The exit code to end with.
pub fn arguments<A: clap::Parser>(tool: &str, args: Vec<OsString>) -> Result<A, ExitCode> {
    A::try_parse_from(command_line(tool, &args)).map_err(|error| {
        print_parsing(tool, &error);
        if error.use_stderr() && args.iter().any(|word| word == "--json") {
            let text = error.to_string();
            let reason = text.split("\n\n").next().unwrap_or_default();
            let fields = serde_json::json!({"error": reason.trim_start_matches("error: ")});
            output::print(&format!("{fields:#}\n"));
        }
        let code = if error.use_stderr() {
            exit::USAGE
        } else {
            exit::OK
        };
        code.into()
    })
}

/// Programs read Pacemaker's version from the first line that one of its tools prints.
fn print_parsing(tool: &str, error: &clap::Error) {
    if error.kind() == clap::error::ErrorKind::DisplayVersion && crate::compatible::is_tool(tool) {
        output::print(&format!("Pacemaker {}\n", crate::compatible::LIKE));
    }
    // If standard output is closed, nothing can be done about it.
    let _ = error.print();
}

/// Returns a command line with the tool's name in front. `--help-all`, which programs use to find out what a tool
/// supports, is the same as `--help`, which always lists everything. So is `-?`.
pub fn command_line(tool: &str, args: &[OsString]) -> Vec<OsString> {
    let all = args.iter().map(|word| match word.to_str() {
        Some("--help-all" | "-?") => OsString::from("--help"),
        _ => word.clone(),
    });
    std::iter::once(tool.into()).chain(all).collect()
}

/// Parses the command line of a tool that has `--output-as`. Reports errors in the format that was requested.
///
/// # Errors
/// The exit code to end with.
pub fn parse<A: clap::Parser>(tool: &'static str, args: &[OsString]) -> Result<A, ExitCode> {
    A::try_parse_from(command_line(tool, args)).map_err(|error| report_parsing(tool, args, &error))
}

/// Prints a usage error, the help or the version, in the format that was requested, and returns the exit code.
pub fn report_parsing(tool: &'static str, args: &[OsString], error: &clap::Error) -> ExitCode {
    let mut output = output::unparsed(tool, args);
    if output.is_xml() && error.kind() == clap::error::ErrorKind::DisplayVersion {
        output.element(crate::compatible::version());
        return output.finish(Ok(exit::OK));
    }
    if output.is_xml() && error.use_stderr() {
        let text = error.to_string();
        let lines = text.lines().take_while(|line| !line.is_empty());
        let reason = lines.map(str::trim).collect::<Vec<_>>().join(" ");
        return output.finish(Err(Failure::usage(reason.trim_start_matches("error: "))));
    }
    print_parsing(tool, error);
    match error.use_stderr() {
        true => exit::USAGE.into(),
        false => exit::OK.into(),
    }
}
