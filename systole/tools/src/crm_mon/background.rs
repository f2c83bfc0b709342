//! `--daemonize`: writes the state to a file continuously, in the background.

use std::{
    env,
    ffi::OsString,
    fs,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, ExitCode, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use super::{Picture, agent::EventNotifier, draw, fresh_output, options::Wanted};
use client::{Failure, exit, source};

/// How long the background process may take to start.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause between two checks whether it has started.
const PAUSE: Duration = Duration::from_millis(10);

/// Starts the background process, and returns when it is running.
///
/// # Errors
/// One is already running, or it cannot be started or cannot write its files.
pub(super) fn begin(wanted: &Wanted, args: &[OsString]) -> Result<ExitCode, Failure> {
    let pid_file = &wanted.pid_file;
    if let Some(pid) = running(pid_file) {
        let text = format!(
            "already running as process {pid} ({}): stop it, or use another --pid-file",
            pid_file.display()
        );
        return Err(Failure::new(exit::EXISTS, text));
    }
    if written(pid_file).is_none()
        && pid_file
            .metadata()
            .is_ok_and(|old| old.is_file() && old.len() > 1)
    {
        let text = format!(
            "{} exists and is not a pid file: use another --pid-file",
            pid_file.display()
        );
        return Err(Failure::new(exit::CANNOT_CREATE, text));
    }
    wanted.to.as_deref().map_or(Ok(()), check_writable)?;
    check_writable(pid_file)?;
    let mut child = start(args)?;
    let until = Instant::now() + PATIENCE;
    while written(pid_file) != Some(child.id()) {
        let ended = child.try_wait().is_ok_and(|status| status.is_some());
        if ended || Instant::now() > until {
            let text = "the background process did not start: run the command without --daemonize \
                        to see why";
            return Err(Failure::new(exit::ERROR, text));
        }
        sleep(PAUSE);
    }
    Ok(exit::OK.into())
}

fn start(args: &[OsString]) -> Result<Child, Failure> {
    let failure = |e| {
        Failure::new(
            exit::ERROR,
            format!("cannot start a background process: {e}"),
        )
    };
    let program = env::current_exe().map_err(failure)?;
    Command::new(program)
        .arg0("crm_mon")
        .args(args)
        .arg("--in-background")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(failure)
}

/// Creates the file if it does not exist, without changing its content.
fn check_writable(file: &Path) -> Result<(), Failure> {
    let opened = fs::File::options().append(true).create(true).open(file);
    opened.map(drop).map_err(|error| {
        let text = format!("cannot write {}: {error}", file.display());
        Failure::new(exit::CANNOT_CREATE, text)
    })
}

fn written(pid_file: &Path) -> Option<u32> {
    fs::read_to_string(pid_file).ok()?.trim().parse().ok()
}

/// Returns the process in the file, if it is still a `crm_mon`.
fn running(pid_file: &Path) -> Option<u32> {
    let pid = written(pid_file)?;
    let words = host::proc::Entry::of(pid.cast_signed()).arguments();
    let is_ours = words
        .iter()
        .any(|it| it.to_string_lossy().contains("crm_mon"));
    is_ours.then_some(pid)
}

/// Writes the state and reports events until a signal ends it.
///
/// # Errors
/// The pid file cannot be written.
pub(super) fn run(wanted: &Wanted, args: &[OsString]) -> Result<ExitCode, Failure> {
    // Start a new session, so that this process survives when the caller's processes are killed. This fails if the
    // process already leads a session.
    let _ = nix::unistd::setsid();
    source::write_file(&wanted.pid_file, &format!("{}\n", std::process::id()))?;
    let mut notifier = EventNotifier::new(wanted.agent.clone());
    loop {
        write(wanted, args, &mut notifier);
        sleep(wanted.interval);
    }
}

/// Writes the state, or why it is unknown: an outdated state would be taken for the current one.
fn write(wanted: &Wanted, args: &[OsString], notifier: &mut EventNotifier) {
    let mut output = fresh_output(wanted, args);
    let code = match Picture::take(wanted) {
        Ok(picture) => {
            draw(&picture, wanted, &mut output);
            notifier
                .see(&picture)
                .map_or_else(|f| f.code, |()| exit::OK)
        }
        Err(failure) => {
            output.line(&format!("crm_mon: {}", failure.text));
            failure.code
        }
    };
    if wanted.to.is_some() {
        // If the file cannot be written now, the next update may succeed.
        let _ = output.finish(Ok(code));
    }
}
