//! The agent `ocf:systole:redis`: has `ocf:heartbeat:redis` do the work, keeps old copies from being promoted, and steps in when the server hangs.
//!
//! Every action of that agent begins with a question to the server, so each would wait for its whole timeout, and the stop would get
//! the node fenced. This one must never kill a server that has the only current copy.

pub(crate) mod client;
pub(crate) mod info;
mod neighbours;
pub(crate) mod rules;
pub(crate) mod settings;
pub(crate) mod succession;

pub use self::settings::directives;
use self::{client::Client, settings::Settings, succession::Succession};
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

/// What follows the id of the primitive in the name of the cluster property that says that the record of the last primary accounts
/// for remote nodes. Earlier releases promoted a copy there without recording it.
pub const CHECKED: &str = "-primary-checked";

/// What precedes the id of the primitive in the names of the node attributes with a copy's bar and with its position.
const BAR: &str = "#barred-";
const POSITION: &str = "#position-";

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
    settings: Settings,
    hang_timeout: Duration,
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let hang_timeout = match call.time(hang::TIMEOUT) {
        Err(failure) if ["start", "validate-all"].contains(&action) => return Err(failure),
        given => given.ok().flatten(),
    };
    let instance = Instance {
        call,
        settings: Settings::of_call(call),
        hang_timeout: hang_timeout.unwrap_or(Duration::from_secs(hang::USUAL_TIMEOUT_S)),
    };
    match action {
        "reload-agent" => Ok(OcfCode::Success),
        "validate-all" => {
            neighbours::check(call, &instance.settings, true)?;
            instance.supervise(action)
        }
        _ => match instance.occupant() {
            Some(other) => instance.keep_off(action, &other),
            None if call.meta("promoted_max").is_some() => instance.replicate(action),
            None => instance.supervise(action),
        },
    }
}

impl Instance<'_> {
    /// Runs an action of an instance in a promotable clone, and sees to it that only a current copy can be promoted.
    fn replicate(&self, action: &str) -> Result<OcfCode, Failure> {
        let call = self.call;
        let succession = || Succession::of(call, &self.settings);
        let event = call.meta("notify_type").zip(call.meta("notify_operation"));
        let event = event.filter(|_| action == "notify");
        let names_me = |list: &str| {
            let mut nodes = call.meta(list).unwrap_or_default().split_whitespace();
            nodes.any(|node| Some(node) == call.meta("on_node"))
        };
        match action {
            "start" => {
                neighbours::check(call, &self.settings, false)?;
                succession()?.before_start()?;
            }
            "promote" => succession()?.claim()?,
            _ => {}
        }
        let code = match event {
            // The inner agent does nothing then, and a failover waits for several of these.
            Some(("pre", "promote")) => OcfCode::Success,
            _ => self.supervise(action)?,
        };
        if self.is_silent() {
            return Ok(code);
        }
        let tend = |mut it: Succession| match (action, event, code) {
            ("stop", ..) => it.forget(),
            ("promote", _, OcfCode::Success) => it.after_promotion(),
            ("monitor", _, OcfCode::RunningPromoted) if self.is_monitor_of_primary() => it.lead(),
            ("monitor", _, OcfCode::Success) => it.follow(false),
            ("start", _, OcfCode::Success) | (_, Some(("post", "promote")), _) => it.follow(true),
            (_, Some(("pre", "promote")), _) => {
                it.before_promotion(names_me("notify_promote_uname"))
            }
            (_, Some(("pre", "demote")), _) if names_me("notify_demote_uname") => {
                it.before_demotion()
            }
            _ => Ok(()),
        };
        // A cluster that does not answer is no fault of the server.
        let tended = succession().and_then(tend);
        tended.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(code)
    }

    /// Returns the other resource whose server answers in place of this one's.
    fn occupant(&self) -> Option<String> {
        (!self.is_silent()).then(|| neighbours::occupant(self.call, &self.settings))?
    }

    /// The result of an action that must not touch the server of that other resource.
    fn keep_off(&self, action: &str, other: &str) -> Result<OcfCode, Failure> {
        match action {
            "monitor" => Ok(OcfCode::NotRunning),
            "notify" | "demote" => Ok(OcfCode::Success),
            "stop" => {
                let withdraw = |mut it: Cluster| it.set_score(&it.me.clone(), None);
                let withdrawn = Cluster::connect(self.call).and_then(withdraw);
                withdrawn.unwrap_or_else(|text| eprintln!("{text}"));
                Ok(OcfCode::Success)
            }
            _ => {
                let socket = self.settings.socket.display();
                let text = format!("{other} uses {socket} too: give each its own parameter rundir");
                Err(Failure::new(OcfCode::ErrArgs, text))
            }
        }
    }

    /// Has the inner agent do an action, and finishes it if the server hangs.
    fn supervise(&self, action: &str) -> Result<OcfCode, Failure> {
        if let Some(code) = self.delegate(action)? {
            return Ok(code);
        }
        match action {
            "monitor" => Err(self.verdict()),
            "notify" => Ok(OcfCode::Success),
            "demote" => self.end().map(|()| OcfCode::Success),
            "stop" => {
                self.end()?;
                self.delegate(action)?.ok_or(SILENT.to_owned().into())
            }
            _ => Err(SILENT.to_owned().into()),
        }
    }

    /// Runs an action of the inner agent. Returns `None` if the server hangs, or stays busy for most of the action's time.
    fn delegate(&self, action: &str) -> Result<Option<OcfCode>, Failure> {
        // A server that starts may load its data for as long as the timeout allows.
        let is_watched = !["start", "validate-all"].contains(&action);
        if is_watched && self.still_hangs() {
            return Ok(None);
        }
        loop {
            let Some(mut child) = spawn(action, self.settings.port)? else {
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
        let client = self.client();
        // The inner agent pauses all clients for 2 s at a time.
        let upstream = client.info(in_seconds(5))?.upstream;
        let (host, port) = upstream.filter(|(host, _)| host != NO_PRIMARY)?;
        let place = ["-h", &host, "-p", &port.to_string()];
        let is_silent = match client.ask_at(&place, &["ping"], in_seconds(1)) {
            Err(Mishap::Late) => true,
            // A primary that wants TLS accepts the connection, and then ends it.
            Err(Mishap::Failed(text)) => text.contains("Could not connect"),
            Ok(_) => false,
        };
        is_silent.then_some(host)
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
        match self.client().ask(&["ping"], Instant::now() + 2 * LOOK) {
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

    fn is_monitor_of_primary(&self) -> bool {
        self.call.is_recurring() && matches!(self.call.meta("role"), Some("Promoted" | "Master"))
    }

    /// A probe is not told the role.
    fn is_primary(&self) -> bool {
        if self.call.is_recurring() {
            return self.is_monitor_of_primary();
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
        let text = cib::store::read_text(&self.settings.pid_file).ok()?;
        let pid: i32 = text.trim().parse().ok()?;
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

    fn client(&self) -> Client<'_> {
        Client::of(self.call, &self.settings)
    }

    /// Whether the server has not answered the last action that asked it.
    fn is_silent(&self) -> bool {
        self.file().exists()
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
fn spawn(action: &str, port: u16) -> Result<Option<Child>, Failure> {
    let root = env::var_os("OCF_ROOT").unwrap_or("/usr/lib/ocf".into());
    let script = Path::new(&root).join("resource.d/heartbeat/redis");
    let mut inner = Command::new(&script);
    // It would have the replicas follow the usual port, whatever the configuration says.
    inner.env("OCF_RESKEY_port", port.to_string());
    match inner.arg(action).spawn() {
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
