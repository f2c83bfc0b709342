//! The agent `ocf:systole:redis`: has `ocf:heartbeat:redis` do the work, and steps in when the server hangs.
//!
//! Every action of that agent begins with a question to the server, so each would wait for its whole timeout, and the stop would get
//! the node fenced. This one must never kill a server that has the only current copy.

pub(crate) mod client;

use self::client::Client;
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    hang::{self, Activity},
    programs::{self, MOMENT, Mishap, in_seconds, signal},
};
use crmd_core::copies::State;
use ocf_runner::OcfCode;
use process::remains::Process;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process::{Child, Command},
    thread,
    time::{Duration, Instant},
};

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:redis";

/// The agent that does the work.
pub const INNER_AGENT: &str = "ocf:heartbeat:redis";

const SILENT: &str = "Redis does not answer";
/// The host that the inner agent gives a replica while there is no primary.
const NO_PRIMARY: &str = "no-such-master";
/// The time between two looks at a server for which an action waits.
const LOOK: Duration = Duration::from_millis(250);
/// The kernel keeps this many bytes of a program's name.
const NAME_BYTES: usize = 15;

/// What an earlier action has found out about a silent server. It is forgotten when the server answers.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Silence {
    activity: Option<Activity>,
    /// Another copy was current when the server fell silent. Its link breaks later, but it misses no write by that.
    has_heir: bool,
}

struct Instance<'c> {
    call: &'c Call,
    hang_timeout: Duration,
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let hang_timeout = match call.time(hang::TIMEOUT) {
        Err(failure) if ["start", "validate-all"].contains(&action) => return Err(failure),
        given => given.ok().flatten(),
    };
    let instance = Instance {
        call,
        hang_timeout: hang_timeout.unwrap_or(Duration::from_secs(hang::USUAL_TIMEOUT_S)),
    };
    if action == "reload-agent" {
        return Ok(OcfCode::Success);
    }
    if let Some(code) = instance.delegate(action)? {
        return Ok(code);
    }
    match action {
        "monitor" => Err(instance.verdict()),
        "notify" => Ok(OcfCode::Success),
        "demote" => instance.end().map(|()| OcfCode::Success),
        "stop" => {
            instance.end()?;
            instance.delegate(action)?.ok_or(SILENT.to_owned().into())
        }
        _ => Err(SILENT.to_owned().into()),
    }
}

impl Instance<'_> {
    /// Runs an action of the inner agent. Returns `None` if the server hangs, or stays busy for most of the action's time.
    fn delegate(&self, action: &str) -> Result<Option<OcfCode>, Failure> {
        // A server that starts may load its data for as long as the timeout allows.
        let is_watched = !["start", "validate-all"].contains(&action);
        if is_watched && self.still_hangs() {
            return Ok(None);
        }
        loop {
            let Some(mut child) = spawn(action)? else {
                return Ok(Some(OcfCode::Success));
            };
            let ended = match action {
                "start" => self.wait_for_start(&mut child).map(Some),
                _ => self.wait(&mut child, is_watched),
            };
            if !matches!(ended, Ok(Some(_))) {
                kill_with_descendants(child.id().cast_signed());
            }
            let Some(code) = ended? else {
                self.note(self.silence().has_heir);
                return Ok(None);
            };
            // While a long script runs, the server refuses the inner agent's question.
            let is_busy = is_watched && code == OcfCode::ErrGeneric && !self.answers();
            if !is_busy {
                let _ = fs::remove_file(self.file());
                return Ok(Some(code));
            }
            if self.is_late() {
                return Ok(None);
            }
            thread::sleep(2 * LOOK);
        }
    }

    fn wait(&self, child: &mut Child, is_watched: bool) -> Result<Option<OcfCode>, String> {
        let (mut before, mut still) = (None, Duration::ZERO);
        loop {
            if let Some(code) = result_within(child, LOOK)? {
                return Ok(Some(code));
            }
            let now = self.activity();
            // The looks are counted, because the clock also runs while the whole machine is paused.
            still = match Activity::stands_still(before, now) {
                true => still + LOOK,
                false => Duration::ZERO,
            };
            before = now;
            let is_suspect = still >= self.hang_timeout || self.is_late();
            if is_watched && is_suspect && !self.answers() {
                return Ok(None);
            }
        }
    }

    /// The inner agent lets a replica wait for a silent primary until the timeout, and the cluster recovers nothing meanwhile.
    fn wait_for_start(&self, child: &mut Child) -> Result<OcfCode, String> {
        let mut heard = Instant::now();
        loop {
            if let Some(code) = result_within(child, 4 * LOOK)? {
                return Ok(code);
            }
            match self.silent_primary() {
                None => heard = Instant::now(),
                Some(host) if heard.elapsed() >= self.hang_timeout => {
                    return Err(format!(
                        "the primary on {host} does not answer this replica"
                    ));
                }
                Some(_) => {}
            }
        }
    }

    /// Returns the host that a replica has been told to follow, if nothing answers there.
    fn silent_primary(&self) -> Option<String> {
        let client = Client::of(self.call);
        // The inner agent pauses all clients for 2 s at a time.
        let info = client.ask(&["info", "replication"], in_seconds(5)).ok()?;
        let field = |name: &str| {
            let value = info.lines().find_map(|line| line.strip_prefix(name));
            value.map(str::trim)
        };
        let host = field("master_host:").filter(|host| *host != NO_PRIMARY)?;
        let place = ["-h", host, "-p", field("master_port:")?];
        let is_silent = match client.ask_at(&place, &["ping"], in_seconds(1)) {
            Err(Mishap::Late) => true,
            // A primary that wants TLS accepts the connection, and then ends it.
            Err(Mishap::Failed(text)) => text.contains("Could not connect"),
            Ok(_) => false,
        };
        is_silent.then(|| host.to_owned())
    }

    /// Whether an earlier action has given the server up or found it standing still, and nothing has changed since.
    fn still_hangs(&self) -> bool {
        let Silence { activity, has_heir } = self.silence();
        (has_heir || Activity::stands_still(activity, self.activity())) && !self.answers()
    }

    fn is_late(&self) -> bool {
        Instant::now() >= self.call.after_percent(85)
    }

    /// A server that refuses the connection does not keep anybody waiting either.
    fn answers(&self) -> bool {
        match Client::of(self.call).ask(&["ping"], Instant::now() + 2 * LOOK) {
            Ok(text) | Err(Mishap::Failed(text)) => !text.starts_with("BUSY "),
            Err(Mishap::Late) => false,
        }
    }

    /// The result of a monitor for a silent server.
    fn verdict(&self) -> Failure {
        let is_primary = self.is_primary();
        let has_heir = hang::heir(self.call, is_primary).is_some_and(State::is_current);
        self.note(has_heir);
        match (has_heir, is_primary) {
            (false, _) => hang::left_alone(SILENT, is_primary),
            (true, true) => Failure::new(OcfCode::FailedPromoted, SILENT),
            (true, false) => Failure::new(OcfCode::ErrGeneric, SILENT),
        }
    }

    /// A probe is not told the role.
    fn is_primary(&self) -> bool {
        if self.call.is_recurring() {
            return matches!(self.call.meta("role"), Some("Promoted" | "Master"));
        }
        let own = |cluster: Cluster| cluster.reports().remove(&cluster.me);
        let report = Cluster::connect(self.call).ok().and_then(own);
        report.is_some_and(|report| report.state == State::Primary)
    }

    /// Asks a silent server to shut down, and kills it if that takes too long and another copy has the data.
    fn end(&self) -> Result<(), Failure> {
        let Some(server) = self.server() else {
            return Ok(());
        };
        signal(server.id(), Signal::TERM);
        signal(server.id(), Signal::CONT);
        let (mut next_look, until) = (
            Instant::now() + self.hang_timeout / 2,
            self.call.after_percent(95),
        );
        while server.is_alive() {
            if Instant::now() >= until {
                return Err(format!("{SILENT}, and has not shut down").into());
            }
            if Instant::now() >= next_look {
                if self.is_dispensable() {
                    kill_with_descendants(server.id());
                }
                next_look = in_seconds(1);
            }
            thread::sleep(MOMENT);
        }
        Ok(())
    }

    fn is_dispensable(&self) -> bool {
        let has_heir = self.silence().has_heir;
        Cluster::connect(self.call).is_ok_and(|cluster| {
            let mut others = cluster
                .reports()
                .into_iter()
                .filter(|(node, _)| *node != cluster.me);
            others.any(|(_, copy)| {
                copy.state.is_current() || has_heir && copy.state != State::Copying
            })
        })
    }

    /// The process in the server's file, unless its id is that of another program by now.
    fn server(&self) -> Option<Process> {
        let file = self::client::run_file(self.call, "pidfile_name", "redis-server.pid");
        let pid: i32 = cib::store::read_text(&file).ok()?.trim().parse().ok()?;
        let program =
            Path::new(self.call.parameter("bin").unwrap_or("redis-server")).file_name()?;
        let expected = program.as_encoded_bytes().iter().take(NAME_BYTES);
        let name = fs::read(format!("/proc/{pid}/comm")).ok()?;
        Process::with_id(pid).filter(|_| expected.eq(name.trim_ascii_end()))
    }

    fn activity(&self) -> Option<Activity> {
        Activity::of(self.server()?.id())
    }

    fn file(&self) -> PathBuf {
        let name = format!("redis-{}.silence", self.call.id);
        self.call.scratch_dir.join(name)
    }

    fn silence(&self) -> Silence {
        serde_json::from_slice(&fs::read(self.file()).unwrap_or_default()).unwrap_or_default()
    }

    fn note(&self, has_heir: bool) {
        let activity = self.activity();
        let text = serde_json::to_vec(&Silence { activity, has_heir }).unwrap_or_default();
        // Without the file, the next action only takes longer to find the same.
        let _ =
            fs::create_dir_all(&self.call.scratch_dir).and_then(|()| fs::write(self.file(), text));
    }
}

/// Starts the inner agent. Returns `None` for a stop on a node that lacks it, because nothing can have been started there.
fn spawn(action: &str) -> Result<Option<Child>, Failure> {
    let root = env::var_os("OCF_ROOT").unwrap_or("/usr/lib/ocf".into());
    let script = Path::new(&root).join("resource.d/heartbeat/redis");
    match Command::new(&script).arg(action).spawn() {
        Ok(child) => Ok(Some(child)),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("cannot run {}: {error}", script.display()).into())
        }
        Err(_) if action == "stop" => Ok(None),
        Err(_) => Err(Failure::new(
            OcfCode::ErrInstalled,
            format!("{INNER_AGENT} is missing: install the package resource-agents"),
        )),
    }
}

fn result_within(child: &mut Child, time: Duration) -> Result<Option<OcfCode>, String> {
    programs::wait(Instant::now() + time, || {
        !matches!(child.try_wait(), Ok(None))
    });
    let status = child.try_wait().map_err(|error| error.to_string())?;
    let code = status.map(|status| status.code().and_then(OcfCode::from_number));
    Ok(code.map(|code| code.unwrap_or(OcfCode::ErrGeneric)))
}

fn kill_with_descendants(pid: i32) {
    let below = process::below(pid).into_iter().map(|(pid, _)| pid);
    for pid in [pid].into_iter().chain(below) {
        signal(pid, Signal::KILL);
    }
}
