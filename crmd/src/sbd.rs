//! Watches whether the sbd daemon of this node would obey a message, and keeps systemd from stopping it too early.

use crate::events::{Event, Events};
use ::sbd::{Listener, NEEDED_FILE, PID_FILE, Probe};
use crmd_core::{entry::SbdDaemon, input::Input};
use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};
use transport::config::Config;

/// The time between two looks.
const INTERVAL: Duration = Duration::from_secs(1);
/// A look lists all processes. On a host without any sign of sbd, only one in so many is taken.
const RARELY: u64 = 30;
/// How long one look waits for the disks.
const DISK_LIMIT: Duration = Duration::from_secs(2);

type Found = Result<Option<Listener>, String>;

/// Tells the core whether sbd would obey: at once, and then whenever that changes.
pub(crate) fn watch(config: &Config, events: Events) {
    let (probe, own) = (
        Probe::new(&config.node.name, &config.paths.run_dir),
        events.clone(),
    );
    let watcher = thread::Builder::new().name("sbd-watch".to_owned());
    if let Err(error) = watcher.spawn(move || keep_looking(probe, &own)) {
        tell(&events, &Err(format!("cannot look for sbd: {error}")));
    }
}

fn keep_looking(mut probe: Probe, events: &Events) {
    let mut told = probe.look(DISK_LIMIT);
    tell(events, &told);
    let mut seen = Instant::now();
    for round in (1..).take_while(|_| !events.is_closed()) {
        thread::sleep(INTERVAL);
        let is_likely = told != Ok(None) || Path::new(PID_FILE).exists();
        if !is_likely && round % RARELY != 0 {
            continue;
        }
        let found = probe.look(DISK_LIMIT);
        match (&told, &found) {
            (_, Ok(Some(_))) => seen = Instant::now(),
            (Ok(Some(last)), _) if is_reset_coming(last, seen) => continue,
            _ => {}
        }
        if found != told {
            if found == Ok(None) {
                tracing::warn!("sbd has ended; a message cannot fence this node");
            }
            tell(events, &found);
            told = found;
        }
    }
}

/// Whether sbd was killed, and so has not stopped its watchdog. That resets this host within the message wait, as a message would.
fn is_reset_coming(last: &Listener, seen: Instant) -> bool {
    let mut watchdogs = fs::read_dir("/sys/class/watchdog")
        .into_iter()
        .flatten()
        .flatten();
    let runs = |watchdog: fs::DirEntry| {
        fs::read(watchdog.path().join("state")).is_ok_and(|state| state == b"active\n")
    };
    // sbd removes that file when it ends in good order, and systemd does so in any case.
    let was_killed = Path::new(PID_FILE).exists() || watchdogs.any(runs);
    was_killed && seen.elapsed() < Duration::from_millis(last.message_wait_ms)
}

fn tell(events: &Events, found: &Found) {
    let daemon = match found {
        Ok(Some(listener)) => {
            tracing::info!("sbd obeys messages on {}", listener.disks.join(", "));
            Some(SbdDaemon::new(
                listener.disks.clone(),
                listener.message_wait_ms,
            ))
        }
        Ok(None) => None,
        Err(reason) => {
            tracing::warn!("{reason}; a message cannot fence this node");
            None
        }
    };
    // The queue is closed only when crmd ends.
    let _ = events.send(Event::Input(Input::Sbd(daemon)));
}

/// Keeps sbd running from now on, even if Systole's unit fails or stops. The other nodes would then fence this one.
pub(crate) fn hold(config: &Config) {
    let file = config.paths.run_dir.join(NEEDED_FILE);
    if let Err(error) = fs::write(&file, "") {
        let file = file.display();
        tracing::error!("cannot create {file}: {error}; sbd may be stopped while resources run");
    }
}

/// Lets sbd stop, because the node has left the cluster.
pub(crate) fn release(config: &Config) {
    // If the file stays, sbd keeps running, which is safe.
    let _ = fs::remove_file(config.paths.run_dir.join(NEEDED_FILE));
}
