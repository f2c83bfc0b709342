//! `crm_diff`: compares two documents, or applies a patch to one.

use cib::{
    Element,
    patch::{self, Style},
};
use clap::{ArgGroup, Parser};
use client::{
    Failure, exit,
    output::{Output, OutputArguments},
    source,
};
use std::{ffi::OsString, path::PathBuf, process::ExitCode};

/// Compares two configurations, or applies a patch to one.
#[derive(Debug, Parser)]
#[command(name = "crm_diff", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("first").args(["original", "original_string"]))]
#[command(group = ArgGroup::new("second").args(["new", "new_string", "patch"]))]
pub struct Arguments {
    /// Read the original from this file.
    #[arg(short = 'o', long, value_name = "FILE")]
    original: Option<PathBuf>,
    /// The original as XML.
    #[arg(short = 'O', long, value_name = "XML")]
    original_string: Option<String>,
    /// Compare with this file.
    #[arg(short = 'n', long, value_name = "FILE")]
    new: Option<PathBuf>,
    /// Compare with this XML.
    #[arg(short = 'N', long, value_name = "XML")]
    new_string: Option<String>,
    /// Apply the patch in this file.
    #[arg(short = 'p', long, value_name = "FILE")]
    patch: Option<PathBuf>,
    /// Read a document that is not given as XML from standard input.
    #[arg(short = 's', long, conflicts_with_all = ["original", "new"])]
    stdin: bool,
    /// Compare or patch as the cluster does (with digest, ignoring the order of attributes).
    #[arg(short = 'c', long)]
    cib: bool,
    /// Omit versions.
    #[arg(short = 'u', long)]
    no_version: bool,
    /// Print more.
    #[arg(short = 'V', long, action = clap::ArgAction::Count)]
    verbose: u8,
    /// Print the version.
    #[arg(short = '$', long, action = clap::ArgAction::Version)]
    version: Option<bool>,
    #[command(flatten)]
    output: OutputArguments,
}

/// Runs `crm_diff`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    match client::parse::<Arguments>("crm_diff", &args) {
        Ok(arguments) => {
            let mut output = Output::new("crm_diff", &args, &arguments.output);
            let result = run(&arguments, &mut output);
            output.finish(result)
        }
        Err(code) => code,
    }
}

fn run(arguments: &Arguments, output: &mut Output) -> Result<u8, Failure> {
    if arguments.cib && arguments.no_version {
        return Err(Failure::usage("-u/--no-version incompatible with -c/--cib"));
    }
    let old = read(
        arguments.original.as_ref(),
        arguments.original_string.as_deref(),
        arguments.stdin,
    )?;
    match &arguments.patch {
        Some(file) => apply(&old, &source::read_file(file)?, output),
        None => {
            let new = read(
                arguments.new.as_ref(),
                arguments.new_string.as_deref(),
                arguments.stdin && arguments.original_string.is_some(),
            )?;
            Ok(compare(&old, &new, arguments, output))
        }
    }
}

fn read(file: Option<&PathBuf>, text: Option<&str>, stdin: bool) -> Result<Element, Failure> {
    match (file, text) {
        (Some(file), _) => source::read_file(file),
        (None, Some(text)) => source::parse(text, "the given XML"),
        (None, None) if stdin => source::read_standard_input(),
        (None, None) => Err(Failure::usage(
            "two documents are needed, or one and a patch: --original FILE with --new FILE or --patch FILE",
        )),
    }
}

fn apply(old: &Element, patch: &Element, output: &mut Output) -> Result<u8, Failure> {
    let new = patch::apply(old, patch).map_err(|error| {
        // The message in the output is fixed, because programs compare it; the reason goes to standard error.
        eprintln!("crm_diff: {error}");
        Failure::new(
            exit::ERROR,
            "Could not apply patch: Application of update diff failed",
        )
    })?;
    output.document("updated", &new.to_xml());
    Ok(exit::OK)
}

/// Like `diff`, returns exit code 1 if there is a difference.
fn compare(old: &Element, new: &Element, arguments: &Arguments, output: &mut Output) -> u8 {
    let style = match (arguments.cib, arguments.no_version) {
        (true, _) => Style::CIB,
        (_, true) => Style::UNVERSIONED,
        _ => Style::FILES,
    };
    match patch::diff(old, new, style) {
        None => exit::OK,
        Some(patch) => {
            output.document("patchset", &patch.to_xml());
            exit::ERROR
        }
    }
}
