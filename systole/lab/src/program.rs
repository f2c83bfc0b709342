//! What `lab`, `drill`, `bench` and `demo` share as programs: usage errors, exit codes and JSON files.

use crate::error::{LabError, While};
use std::{ffi::OsString, fs, io, iter, path::Path, process::ExitCode};

/// Parses a command line and does the work, or prints the help or a usage error.
pub(crate) fn run<C: clap::Parser>(
    name: &str,
    args: Vec<OsString>,
    work: impl FnOnce(C) -> ExitCode,
) -> ExitCode {
    match C::try_parse_from(iter::once(name.into()).chain(args)) {
        Ok(command) => work(command),
        Err(e) => {
            let _ = e.print();
            ExitCode::from(if e.use_stderr() { 64 } else { 0 })
        }
    }
}

/// Returns success if every expectation held. An error is printed after the name of the command.
pub(crate) fn exit_code(name: &str, held: Result<bool, LabError>) -> ExitCode {
    match held.inspect_err(|e| eprintln!("{name}: {e}")) {
        Ok(true) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

pub(crate) fn write_json(file: &Path, value: &impl serde::Serialize) -> Result<(), LabError> {
    let text = serde_json::to_vec_pretty(value).map_err(io::Error::from);
    text.and_then(|text| fs::write(file, text))
        .during(|| format!("write {}", file.display()))
}
