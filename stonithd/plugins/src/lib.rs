//! Plugins: how fence devices are controlled. A plugin does what it is told and reports what it knows. The core decides whether
//! a node counts as fenced.

mod agent;
mod declaration;
#[cfg(test)]
mod example;
pub mod fault;
pub mod heartbeat;
mod hetzner;
mod ipmi;
mod lab;
mod sbd_disks;
mod secret;
mod ssh;
mod web;

#[doc(hidden)]
pub use agent::understand;
use cib::routes::{Attempt, Outcome};
pub use declaration::{Declaration, Parameter, ParameterError};
use fault::Fault;
use futures::future::BoxFuture;
pub use ipmi::own_controller;
use process::Program;
use std::{
    fmt::Debug,
    net::IpAddr,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use stonithd_core::{Abilities, Call, CallResult, is_heartbeats};

/// The threads of plugins whose libraries block. There may be one for every call, so that dead devices hold up no other.
static THREADS: process::threads::ThreadPool = process::threads::ThreadPool::new("devices", 512);

/// Starts the threads with which built-in devices keep working when the host can create no more.
///
/// # Errors
/// The host cannot create a thread.
pub fn reserve_threads() -> std::io::Result<()> {
    THREADS.reserve(4)
}

/// Directories that contain fence agents.
pub const AGENT_DIRS: &[&str] = &["/usr/sbin", "/usr/local/sbin"];

/// `PATH` for the programs that plugins start.
const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin";

tokio::task_local! {
    /// The mark of all programs that a call starts.
    static MARK: String;
}

/// Action that only checks the parameters (`pcmk_monitor_action=validate-all`).
const VALIDATE: &str = "validate-all";

/// A built-in plugin: its declaration and its constructor.
type BuiltIn = (&'static Declaration, fn() -> Box<dyn Plugin>);

/// All built-in plugins. A new one needs a file of its own (copy `example.rs`) and a line here.
const BUILT_IN: &[BuiltIn] = &[
    (&hetzner::CLOUD, || Box::new(hetzner::Cloud::new())),
    (&hetzner::ROBOT, || Box::new(hetzner::Robot::new())),
    (&ipmi::DECLARATION, || Box::<ipmi::Ipmi>::default()),
    (&lab::DECLARATION, || Box::new(lab::Lab)),
    (&ssh::DECLARATION, || Box::new(ssh::Ssh)),
];

/// Device types whose provider has failover addresses. Unless a device is named, an earlier type is preferred.
pub fn routing() -> &'static [&'static str] {
    &["hetzner-robot", "hetzner-cloud"]
}

/// The declarations of all built-in plugins.
pub fn declarations() -> impl Iterator<Item = &'static Declaration> {
    BUILT_IN.iter().map(|(declaration, _)| *declaration)
}

/// Returns the declaration of the plugin for this device type. An installed fence agent with the same name takes precedence.
pub fn declaration(kind: &str) -> Option<&'static Declaration> {
    declarations().find(|d| d.names.contains(&kind))
}

/// One way to control devices. Every call must end within its `timeout_ms`.
pub trait Plugin: Debug + Send + Sync {
    /// Carries out one call. A device needs `Off`, `On` and `Status`, and `Monitor` or `List`; for any other verb it may answer
    /// [`CallResult::Unsupported`]. The order "off, verify, on" is the core's.
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult>;

    /// Returns what devices of a type can do; `None` if that cannot be found out now. The default suits a power switch.
    fn describe<'a>(&'a self, kind: &'a str) -> BoxFuture<'a, Option<Abilities>> {
        let abilities = Abilities::all().with_defaults(|name| declaration(kind)?.default_of(name));
        Box::pin(std::future::ready(Some(abilities)))
    }

    /// Returns the id that the firmware gives the target's machine, if the device can report it.
    fn machine<'a>(&'a self, _call: &'a Call) -> BoxFuture<'a, Option<String>> {
        Box::pin(std::future::ready(None))
    }

    /// Logs in once, with the call of a monitor. Returns the reason if the device refuses the credentials; `None` if it accepts
    /// them, fails in another way, or is of a type whose failures cannot be told apart.
    fn refused_login<'a>(&'a self, _call: &'a Call) -> BoxFuture<'a, Option<String>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns the server that a failover address is routed to, after routing it to another one if `route.to` is set. Only the
    /// device and the time-out of the call matter.
    fn route<'a>(
        &'a self,
        call: &'a Call,
        _route: &'a Route,
    ) -> BoxFuture<'a, Result<String, String>> {
        let text = format!(
            "device {}: {} has no failover addresses",
            call.device, call.kind
        );
        Box::pin(std::future::ready(Err(text)))
    }

    /// Makes one attempt at the same, and says when another may follow. The default leaves all attempts to [`Self::route`].
    fn try_route<'a>(&'a self, call: &'a Call, attempt: &'a Attempt) -> BoxFuture<'a, Outcome> {
        let (address, to) = (attempt.address, attempt.to);
        Box::pin(async move { Outcome::of(self.route(call, &Route { address, to }).await) })
    }

    /// Reads what an earlier run of the daemon has left in this folder, and keeps there what a later one has to know.
    fn remember_in(&mut self, _dir: &Path) {}
}

/// A failover address, which its provider routes to one of several servers.
#[derive(Clone, Debug)]
pub struct Route {
    /// The address.
    pub address: IpAddr,
    /// Main address of the server to route it to; `None`: only look it up.
    pub to: Option<IpAddr>,
}

/// All plugins, built in and external.
#[derive(Debug)]
pub struct Plugins {
    mark: String,
    built_in: Vec<(&'static Declaration, Box<dyn Plugin>)>,
    heartbeat: heartbeat::Heartbeat,
    agents: agent::Agents,
}

impl Plugins {
    /// Fence agents are searched in these directories, in this order. Every program that a plugin starts carries
    /// the mark, as do its child processes.
    pub fn new(agent_dirs: Vec<PathBuf>, mark: &str) -> Self {
        let made = BUILT_IN.iter().map(|(of, make)| (*of, make()));
        Self {
            mark: mark.to_owned(),
            built_in: made.collect(),
            heartbeat: heartbeat::Heartbeat::new(),
            agents: agent::Agents::new(agent_dirs),
        }
    }

    /// Marks all programs that this work starts.
    fn marked<'a, T: 'a>(&'a self, work: BoxFuture<'a, T>) -> BoxFuture<'a, T> {
        Box::pin(MARK.scope(self.mark.clone(), work))
    }

    fn speaks(&self, kind: &str) -> &dyn Plugin {
        let mut built_in = self.built_in.iter();
        match built_in.find(|(of, _)| of.names.contains(&kind)) {
            // An installed fence agent takes precedence over the built-in plugin of the same name.
            Some((_, plugin)) if !self.agents.has(kind) => &**plugin,
            _ if is_heartbeats(kind) => &self.heartbeat,
            _ => &self.agents,
        }
    }
}

impl Plugin for Plugins {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        let is_ipmi =
            ipmi::AGENTS.contains(&&*call.kind) && call.verb == stonithd_core::Verb::Monitor;
        if is_ipmi && let Err(reason) = ipmi::check_privilege(call) {
            return Box::pin(std::future::ready(failed(reason)));
        }
        self.marked(self.speaks(&call.kind).call(call))
    }

    fn describe<'a>(&'a self, kind: &'a str) -> BoxFuture<'a, Option<Abilities>> {
        self.marked(self.speaks(kind).describe(kind))
    }

    fn machine<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Option<String>> {
        match ipmi::AGENTS.contains(&&*call.kind) {
            // The IPMI agents use the same parameter names as our plugin.
            true => self.marked(Box::pin(ipmi::machine(call))),
            false => self.marked(self.speaks(&call.kind).machine(call)),
        }
    }

    fn refused_login<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Option<String>> {
        // Of the IPMI agents, only this one speaks IPMI 1.5 by default, which may have other users.
        let is_older = call.kind == "fence_ipmilan" && !call.parameters.contains_key("lanplus");
        match ipmi::AGENTS.contains(&&*call.kind) && !is_older {
            true => self.marked(Box::pin(ipmi::refused_login(call))),
            false => self.marked(self.speaks(&call.kind).refused_login(call)),
        }
    }

    fn route<'a>(
        &'a self,
        call: &'a Call,
        route: &'a Route,
    ) -> BoxFuture<'a, Result<String, String>> {
        self.marked(self.speaks(&call.kind).route(call, route))
    }

    fn try_route<'a>(&'a self, call: &'a Call, attempt: &'a Attempt) -> BoxFuture<'a, Outcome> {
        self.marked(self.speaks(&call.kind).try_route(call, attempt))
    }

    fn remember_in(&mut self, dir: &Path) {
        for (_, plugin) in &mut self.built_in {
            plugin.remember_in(dir);
        }
    }
}

/// Prepares a program for a plugin, with a clean environment. The mark lets the next daemon find and end it: a late command could
/// hit the node after its restart.
fn program(path: impl AsRef<Path>, limit: Duration) -> Program {
    let bare = Program::new(path)
        .mark(MARK.try_with(String::clone).unwrap_or_default())
        .clear_env();
    // systemd gives a service no HOME. The agents for clouds find their credentials there.
    let home = std::env::home_dir().map(|home| ("HOME".into(), home.into_os_string()));
    let inherited = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_inherited));
    inherited
        .chain(home)
        .fold(bare, |program, (name, value)| program.env(name, value))
        .env("PATH", PATH)
        .env("LC_ALL", "C")
        // By this the fence agents know that the caller enforces time-outs, and switch off their own shorter ones.
        .env("PCMK_service", "pacemaker-fenced")
        .directory("/")
        .deadline(limit)
}

/// Whether agents get this variable of the daemon: it says how to reach a cloud, or how to log in there.
fn is_inherited(name: &str) -> bool {
    let prefixes = [
        "AWS_",
        "AZURE_",
        "GOOGLE_",
        "CLOUDSDK_",
        "OS_",
        "SSL_CERT_",
        "KUBECONFIG",
    ];
    name.to_lowercase().ends_with("_proxy")
        || name.ends_with("_CA_BUNDLE")
        || prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// Turns a reason into a failed call.
fn failed(reason: impl std::fmt::Display) -> CallResult {
    CallResult::Failed(reason.to_string())
}

/// Returns the reason of a failure if that is a refused login.
fn refusal<T>(result: Result<T, Fault>) -> Option<String> {
    let fault = result.err().filter(Fault::is_refused_login);
    fault.map(String::from)
}

/// Returns the last line of a program's output, without its log prefix. Usage hints are skipped.
fn last_words(said: &str) -> &str {
    let is_help = |line: &&str| {
        let line = line.to_lowercase();
        line.contains("for usage") || line.starts_with("usage:")
    };
    let lines = said.lines().rev().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty() && !is_help(line));
    match lines.next() {
        None => "no error message",
        Some(line) => line.split_once("ERROR: ").map_or(line, |(_, text)| text),
    }
}

/// Checks that a host can be passed to a program as an argument and is nothing but a host.
///
/// # Errors
/// The text is not a host name or address.
fn check_host(host: &str) -> Result<(), Fault> {
    let usual = |c: char| c.is_ascii_alphanumeric() || ".-_:%".contains(c);
    match !host.is_empty() && host.chars().all(usual) && !host.starts_with('-') {
        true => Ok(()),
        false => Err(Fault::lasting(format!(
            "'{host}' is not the name or address of a host"
        ))),
    }
}

/// What a time-out of 0 stands for: more than any action has.
const NO_LIMIT_MS: u64 = 24 * 3_600_000;

/// The time by which a call must have ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Until(Instant);

impl Until {
    fn after(ms: u64) -> Self {
        Self(Instant::now() + Duration::from_millis(ms))
    }

    /// Returns the earlier of this time and `ms` from now.
    fn within(self, ms: u64) -> Self {
        Self(self.0.min(Self::after(ms).0))
    }

    fn left(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt};
    use stonithd_core::Verb;

    #[tokio::test]
    async fn what_a_plugin_starts_carries_the_mark_and_nothing_of_the_daemon() {
        let dir = tempfile::TempDir::new().unwrap();
        let (agent, seen) = (dir.path().join("fence_t"), dir.path().join("seen"));
        let script = format!("#!/bin/sh\n/usr/bin/env >{}\n", seen.display());
        fs::write(&agent, script).unwrap();
        fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).unwrap();
        let plugins = Plugins::new(vec![dir.path().to_owned()], "of this daemon");
        let call = Call {
            device: "d".to_owned(),
            kind: "fence_t".to_owned(),
            verb: Verb::Off,
            action: Verb::Off.word().to_owned(),
            target: "n2".to_owned(),
            port: "2".to_owned(),
            host_argument: String::new(),
            parameters: BTreeMap::new(),
            known: BTreeMap::new(),
            timeout_ms: 5_000,
        };
        assert_eq!(plugins.call(&call).await, CallResult::Done);
        let seen = fs::read_to_string(seen).unwrap();
        // The shell adds PWD.
        let is_passed_on = |line: &str| line.split('=').next().is_some_and(is_inherited);
        let mut seen: Vec<&str> = seen
            .lines()
            .filter(|l| !l.starts_with("PWD") && !is_passed_on(l))
            .collect();
        seen.sort_unstable();
        let mark = format!("{}=of this daemon", process::MARK_VARIABLE);
        let service = "PCMK_service=pacemaker-fenced";
        let home = format!("HOME={}", std::env::home_dir().unwrap().display());
        assert_eq!(
            seen,
            [&home, "LC_ALL=C", &format!("PATH={PATH}"), service, &mark]
        );
    }
}
