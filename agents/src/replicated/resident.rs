//! The resident process of a copy, which recurring monitors merely ask, and its keeper.
//!
//! The resident process looks at the copy only while a monitor waits for the answer, with that monitor's parameters, and under the lock
//! that every operation takes. So it rests without the daemons, and never acts beside another operation or beside the agent of another
//! release. In maintenance, only the [stand-in](stand_in) for a monitor asks it. Nothing is lost with it, because it saves what it knows as
//! any operation does.
//!
//! The keeper replaces a resident process or a relay that has died or hangs, and the resident process does the same for the keeper. A process is
//! killed before it is replaced, so it never wakes up again.

use super::{
    Driver,
    folder::{Folder, KEEP, SERVE, START_S, TICK, accept},
    named_server, relay, silence, stand_in,
};
use crate::{
    call::{self, Call, Failure},
    hang,
    programs::{self, in_seconds},
};
use ocf_runner::OcfCode;
use replication::hang::Verdict;
use rustix::process::{Signal, WaitOptions, getpid, kill_process_group, wait};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::net::UnixStream,
    sync::{
        Mutex, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

/// During a look, the resident process shows so often that it is alive. A look whose monitor has gone has as long again to end.
const BEAT: Duration = Duration::from_millis(100);
/// How often one monitor replaces the resident process.
const REPLACEMENTS: usize = 3;
/// The processes end when no monitor has asked for so long, and neither a server nor a relay runs.
const UNUSED: Duration = Duration::from_secs(60);

/// An answer is what the look has logged, with any number of `ALIVE` in it, then `RESULT`, and then one byte with the result.
const ALIVE: u8 = 1;
const RESULT: u8 = 0;

/// What a monitor does for a copy.
type Look = fn(&Call) -> Result<OcfCode, Failure>;

/// It is held during a look, so that only a look waits for the processes that it has started.
static LOOKING: Mutex<()> = Mutex::new(());

/// One line of JSON on a new connection.
#[derive(Serialize, Deserialize)]
enum Request {
    Ping,
    Monitor {
        call: call::Sent,
        /// The asker's executable and environment. A process with others does not answer.
        identity: String,
    },
}

/// Has the resident process carry out a recurring monitor. The first monitor of a running copy starts that process.
pub(super) fn monitor<D: Driver>(call: &Call, look: Look) -> Result<OcfCode, Failure> {
    let is_copy = call.meta("promoted_max").is_some();
    if !call.is_recurring() || !is_copy || client::source::file_from_environment().is_some() {
        return look(call);
    }
    let Ok(folder) = Folder::open::<D>(call, SERVE) else {
        let code = look(call)?;
        if code != OcfCode::NotRunning
            && let Err(error) = Folder::create::<D>(call, SERVE, KEEP)
        {
            eprintln!("cannot start the resident process: {error}");
        }
        return Ok(code);
    };
    let mut answer = ask(&folder, call);
    for _ in 0..REPLACEMENTS {
        let Some(error) = answer
            .as_ref()
            .err()
            .filter(|_| folder.has_installed_program())
        else {
            break;
        };
        eprintln!("the resident process is replaced: {error}");
        end::<D>(call);
        answer = Folder::create::<D>(call, SERVE, KEEP).and_then(|folder| {
            programs::wait(in_seconds(START_S), || folder.connect().is_ok());
            ask(&folder, call)
        });
    }
    answer.or_else(|error| {
        if !folder.has_installed_program() {
            // An upgrade has come in between, and the next monitor is that of the new executable.
            return look(call);
        }
        end::<D>(call);
        let text = format!("the resident process of the agent cannot be replaced: {error}");
        let is_primary = matches!(call.meta("role"), Some("Promoted" | "Master"));
        if is_primary && silence::judge::<D>(call, true) == Verdict::Failed {
            return Err(silence::result(Verdict::Failed, &text, true));
        }
        eprintln!("{text}");
        look(call)
    })
}

/// Ends the resident process and its keeper.
pub(super) fn end<D: Driver>(call: &Call) {
    if let Ok(folder) = Folder::open::<D>(call, SERVE) {
        folder.remove();
    }
}

/// A resident process that was suspended during a look would keep every operation waiting for its lock.
pub(super) fn kill_if_suspended<D: Driver>(call: &Call) {
    if let Ok(folder) = Folder::open::<D>(call, SERVE)
        && folder.holder(SERVE).is_some_and(hang::is_process_suspended)
    {
        folder.kill(SERVE);
    }
}

fn ask(folder: &Folder, call: &Call) -> io::Result<OcfCode> {
    let request = Request::Monitor {
        call: call.sent(),
        identity: folder.identity(),
    };
    let code = OcfCode::from_number(exchange(folder, &request)?.into());
    code.ok_or_else(|| io::Error::other("its result is unknown"))
}

/// Sends a request, passes on what the resident process logs, and returns its result.
fn exchange(folder: &Folder, request: &Request) -> io::Result<u8> {
    let answer = folder.exchange(request)?;
    let [logged @ .., RESULT, number] = &answer[..] else {
        return Err(io::Error::other("it has ended without an answer"));
    };
    let logged = Vec::from_iter(logged.iter().copied().filter(|byte| *byte != ALIVE));
    // The result counts even if nobody reads the log.
    let _ = io::stderr().write_all(&logged);
    Ok(*number)
}

/// The keeper.
pub(super) fn keep<D: Driver>(call: &Call) -> Result<(), Failure> {
    let folder = Folder::open::<D>(call, SERVE).map_err(|error| error.to_string())?;
    let lock = folder.lock(KEEP).map_err(|error| error.to_string())?;
    while folder.exists() && folder.has_installed_program() {
        if exchange(&folder, &Request::Ping).is_err() && folder.replace(SERVE).is_ok() {
            programs::wait(in_seconds(START_S), || {
                !folder.exists() || folder.connect().is_ok()
            });
        }
        if let Some(monitor) = relay::keep::<D>(call).and_then(stand_in::monitor) {
            // The cluster finds out about a failure when it manages the copy again.
            let _ = ask(&folder, &monitor);
        }
        thread::sleep(TICK);
        reap();
    }
    drop(lock);
    if folder.exists() {
        // The new executable takes over, even in maintenance. One that has no resident process only exits.
        folder.kill(SERVE);
        folder.spawn(KEEP).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// The resident process.
pub(super) fn serve<D: Driver>(call: &Call, look: Look) -> Result<(), Failure> {
    let folder = Folder::open::<D>(call, SERVE).map_err(|error| error.to_string())?;
    let _lock = folder.lock(SERVE).map_err(|error| error.to_string())?;
    let listener = folder.listen().map_err(|error| error.to_string())?;
    let (identity, mut used) = (folder.identity(), Instant::now());
    while folder.exists() && folder.has_installed_program() {
        match accept(&listener) {
            Some((mut stream, Request::Ping)) => _ = stream.write_all(&[RESULT, 0]),
            Some((
                stream,
                Request::Monitor {
                    call: sent,
                    identity: asker,
                },
            )) if asker == identity => {
                let call = call.with(sent);
                // Without a thread, the monitor gets no answer, and replaces this process.
                let _ = thread::Builder::new().spawn(move || answer(stream, &call, look));
                used = Instant::now();
            }
            _ => {}
        }
        if folder.holder(KEEP).is_none_or(hang::is_process_suspended) {
            // The next tick tries again.
            let _ = folder.replace(KEEP);
        }
        if let Ok(_idle) = LOOKING.try_lock() {
            reap();
            let is_needed =
                || relay::exists::<D>(call) || named_server(call).is_some_and(|it| it.is_alive());
            if used.elapsed() >= UNUSED && !is_needed() {
                folder.dissolve();
            }
        }
    }
    abandon_look()
}

/// Looks at the copy for a monitor. A monitor that is cancelled takes its look with it, as if it had done the work itself.
fn answer(mut stream: UnixStream, call: &Call, look: Look) {
    let _looking = LOOKING.lock().unwrap_or_else(PoisonError::into_inner);
    // The request may have waited while this process was suspended.
    if stream.write_all(&[ALIVE]).is_err() || nix::unistd::dup2_stderr(&stream).is_err() {
        return;
    }
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        let looking = thread::Builder::new()
            .spawn_scoped(scope, move || sender.send(call::conclude(look(call))));
        let mut is_awaited = looking.is_ok();
        let number = loop {
            match receiver.recv_timeout(BEAT) {
                Ok(number) => break number,
                Err(RecvTimeoutError::Timeout) if is_awaited => {
                    is_awaited = stream.write_all(&[ALIVE]).is_ok()
                }
                Err(_) => abandon_look(),
            }
        };
        if let Ok(nowhere) = File::create("/dev/null") {
            let _ = nix::unistd::dup2_stderr(nowhere);
        }
        // The monitor may have gone just now.
        let _ = stream.write_all(&[RESULT, number]);
    });
}

/// Kills this process with the programs that a look is waiting for. Servers and workers have process groups of their own.
fn abandon_look() -> ! {
    // This fails only if somebody has started the process by hand, in another group.
    let _ = kill_process_group(getpid(), Signal::KILL);
    std::process::exit(1)
}

/// Collects the children that have ended, such as a server that a look has started.
fn reap() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}
