//! The guard: a process of its own that waits for the end of a drill, and undoes what that has left.
//!
//! Root's guard waits for the drill's lock. Other users can write neither that nor the state directory, so theirs waits for the end
//! of a pipe. If the node dies, the supervisor starts a guard at the next boot.

use super::{
    rights,
    traces::{RETRY, Traces, abandon, file, io_failure, lock_file, retry},
};
use client::{
    Failure, exit,
    source::{self, Source, of_daemon},
};
use diagnosis::drill::claim::Claim;
use std::{
    fs,
    io::{self, PipeWriter, Write as _},
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};
use transport::{
    config::{self, Config},
    lock::{self, LockError},
};

/// How long a guard tries to reach the cluster. The next start of the supervisor tries again.
const LIMIT: Duration = Duration::from_secs(3_600);

/// Follows the traces in the pipe if the drill has undone them itself.
const DISMISSED: &str = "\ndismissed";

/// The pipe to the guard of a user who is not root.
#[derive(Debug)]
pub(super) struct Leash(PipeWriter);

impl Leash {
    /// Starts a guard for these traces.
    pub(super) fn new(traces: &[u8]) -> io::Result<Self> {
        let (reader, mut writer) = io::pipe()?;
        start(&config::path(None), reader.into())?;
        writer.write_all(traces)?;
        Ok(Self(writer))
    }

    pub(super) fn dismiss(&self) {
        // A guard that is gone need not be told.
        let _ = (&self.0).write_all(DISMISSED.as_bytes());
    }
}

/// The guard itself.
pub(super) fn guard() -> Result<u8, Failure> {
    let undo = |traces: Traces| retry(LIMIT, || traces.undo(&mut Source::behind_shadow()?));
    if !rights::is_root() {
        let unreadable = |error| io_failure("read what the drill does", error);
        let text = io::read_to_string(io::stdin()).map_err(unreadable)?;
        if !text.ends_with(DISMISSED) {
            undo(serde_json::from_str(&text).map_err(|error| unreadable(error.into()))?)?;
        }
        return Ok(exit::OK);
    }
    let config = Config::load(&config::path(None)).map_err(|error| of_daemon(error.into()))?;
    if let Some(claim) = orphaned(&config).filter(|_| !file(&config).exists()) {
        retry(LIMIT, || remove(&claim, &mut Source::behind_shadow()?))?;
    }
    let _lock = loop {
        match lock::acquire(&lock_file(&config)) {
            Ok(lock) => break lock,
            Err(LockError::Held { .. }) => {}
            Err(LockError::File(_)) if !file(&config).exists() => return Ok(exit::OK),
            // At a boot, the supervisor has yet to make the directory.
            Err(LockError::File(_)) => thread::sleep(RETRY),
        }
    };
    Traces::read(&config)?.map(undo).transpose()?;
    Ok(exit::OK)
}

/// Starts a guard if a drill on the node with this configuration file was not finished.
pub(crate) fn guard_again(config_file: &Path) {
    let is_unfinished = |config: Config| file(&config).exists() || orphaned(&config).is_some();
    if !Config::load(config_file).is_ok_and(is_unfinished) {
        return;
    }
    let reaped = start(config_file, Stdio::null())
        .and_then(|mut guard| thread::Builder::new().spawn(move || guard.wait()));
    if let Err(error) = reaped {
        tracing::warn!("cannot tidy up after a drill ({error}): run 'systole drill end --live'");
    }
}

/// In a process group of its own and without the terminal, so that neither ^C nor a hang-up reaches it.
pub(super) fn start(config_file: &Path, input: Stdio) -> io::Result<Child> {
    Command::new("/proc/self/exe")
        .arg0("systole")
        .args(["drill", "guard", "--live"])
        .env(config::PATH_VARIABLE, config_file)
        .process_group(0)
        .stdin(input)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
}

/// The claim, in this node's last copy of the configuration, of a drill that ran here and whose process is gone.
fn orphaned(config: &Config) -> Option<Claim> {
    // The supervisor must not parse a large file at every start.
    let copy = config.paths.cib();
    fs::read_to_string(&copy)
        .ok()
        .filter(|text| text.contains(cib::marks::DRILL))?;
    let claim = Claim::find(&source::read_file(&copy).ok()?)?;
    let (_, pid) = claim.token.split_once('-')?;
    let process = pid.parse().map(host::proc::Entry::of);
    let words = process.map(|it| it.arguments()).unwrap_or_default();
    let has = |word: &str| words.iter().any(|known| known == word);
    let is_running = has("drill") && !has("guard");
    (claim.node == config.node.name && !is_running).then_some(claim)
}

/// Removes a claim with its constraint, unless somebody else has done that.
fn remove(claim: &Claim, source: &mut Source) -> Result<(), Failure> {
    if !source.live()?.view().map_err(of_daemon)?.keeps_up {
        return Err(Failure::new(
            exit::ERROR,
            "this node's configuration may be outdated",
        ));
    }
    match Claim::find(&source.document()?).as_ref() == Some(claim) {
        true => abandon(source, claim),
        false => Ok(()),
    }
}
