//! The agent `ocf:systole:check`: asks a server on this node what its clients would ask.
//!
//! Its meta attribute `container` names the server, so the cluster counts the check's failures as the server's. A failed monitor
//! restarts the server, and a failed start moves it. The agent must never fail if that would leave the service without a node, or send
//! it to a node on which the check has failed since it last passed anywhere. It then calls itself degraded, which changes nothing.
//! It does the same while the server is not to blame: its address is gone, or somebody else has just restarted it.
//!
//! In a cloned group, every node has its own server and check. A node then gives up only while the check passes on another.
//!
//! With the parameter `attribute`, it has no server, and is a `tracker`.

mod calm;
mod fitting;
mod instances;
mod listeners;
mod queue;
mod restart;
mod retries;
pub mod settings;
mod tracker;
mod watched;

pub use fitting::suggest_check_for_server;

use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    outlook::{Outlook, Weight},
    probe::Trier,
    scratch::{self, now_ms},
    watcher,
};
use client::time;
use ocf_runner::OcfCode;
use scheduler::view::View;
use serde::{Deserialize, Serialize};
use settings::Settings;
use std::{
    env, fs, io,
    net::{IpAddr, UdpSocket},
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};
use tokio::runtime::Runtime;

/// The agent's name in a configuration.
pub const AGENT: &str = "ocf:systole:check";

/// The meta attribute that names the server.
pub const SERVER: &str = "container";

/// What follows the id of a check in the name of its node attribute. A node has that attribute if a newly started server has failed the
/// check there, and the check has neither passed on any node since nor had that node tried again.
pub const FAILED: &str = "-failed";

/// The pause between two attempts of a start.
const START_PAUSE: Duration = Duration::from_millis(250);
/// The time from one attempt of a probe to the next.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The time that a server without data has for its shutdown after a failed check.
const LAST_MOMENTS: Duration = Duration::from_secs(2);

/// The contents of the file that a started check has.
const PASSING: &str = "passing";
const FAILING: &str = "failing";

/// The file name extensions of the extra files in which a check keeps data between operations, next to its main state file.
const TIMES: &str = "times";
const INCONCLUSIVE_UDP_FILE_EXTENSION: &str = "doubt";
const LAST_PASS_FILE_EXTENSION: &str = "calm";

/// What a check with a server remembers, in milliseconds since the boot.
#[derive(Default, Serialize, Deserialize)]
struct Times {
    passed_ms: u64,
    /// Since when it has been waiting to have the other nodes tried again.
    waits_ms: Option<u64>,
}

struct Check<'c> {
    call: &'c Call,
    settings: Settings,
    trier: Trier,
    runtime: Runtime,
}

pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let state = fs::read_to_string(file(call)).ok();
    let done = match (action, state.as_deref()) {
        ("start", _) => Check::of(call)?.start(),
        ("stop", state) => stop(call, state == Some(FAILING)),
        ("monitor", None) => return Ok(OcfCode::NotRunning),
        ("monitor", Some(state)) => Check::of(call)?.monitor(state == FAILING),
        (watcher::ACTION, Some(_)) => Check::of(call).map(|it| it.watch()),
        // Every member of a cloned group is notified if one asks for that.
        ("notify", _) => Ok(()),
        ("validate-all", _) => Check::of(call)?.validate(),
        _ => Err(Failure::new(
            OcfCode::ErrUnimplemented,
            format!("there is no action '{action}'"),
        )),
    };
    done.map(|()| OcfCode::Success)
}

/// The server's own stop comes next.
fn stop(call: &Call, has_failed: bool) -> Result<(), Failure> {
    if let Some(attribute) = call.parameter(settings::ATTRIBUTE) {
        watched::stop(call);
        tracker::stop(call, attribute);
    }
    for extension in [
        TIMES,
        INCONCLUSIVE_UDP_FILE_EXTENSION,
        LAST_PASS_FILE_EXTENSION,
    ] {
        // A check creates only the files that it needs, so a missing file is no error.
        let _ = fs::remove_file(file(call).with_extension(extension));
    }
    if has_failed && let Ok(settings) = Settings::of(|name| call.parameter(name)) {
        shorten_stop_of_hung_server(call, &settings);
    }
    match fs::remove_file(file(call)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("cannot delete {}: {error}", file(call).display()).into())
        }
        _ => Ok(()),
    }
}

/// Keeps the coming stop of a server that has failed its check from using up the whole stop timeout. A stateless server is ended right
/// away. With the parameter `kill_after`, a marker file tells the stop of the systemd unit to kill the server if it hangs.
fn shorten_stop_of_hung_server(call: &Call, settings: &Settings) {
    let stateless = call
        .parameter(settings::PROGRAM)
        .zip(settings.probe.address());
    if stateless.is_none() && settings.kill_after.is_none() || !is_server_stopping(call) {
        return;
    }
    if let Some((program, address)) = stateless {
        listeners::end(program, address.port(), LAST_MOMENTS);
    }
    if let Some((time, note)) = settings.kill_after.zip(server_hang_marker_path(call)) {
        // A failed write is harmless: without the marker file, the server's stop just waits for its full timeout.
        let _ = fs::write(note, format!("{}\n", time.as_millis()));
    }
}

fn server_hang_marker_path(call: &Call) -> Option<PathBuf> {
    Some(ocf_runner::hang_marker_path(
        &call.scratch_dir,
        call.meta(SERVER)?,
    ))
}

/// A check is also stopped alone, as when it is changed.
fn is_server_stopping(call: &Call) -> bool {
    let Ok(mut cluster) = Cluster::connect(call) else {
        return false;
    };
    let (document, me) = (cluster.document(), cluster.me);
    let plan = document.map(|it| scheduler::schedule(&it, time::now_s()).graph.synapses);
    let mut actions = plan
        .into_iter()
        .flatten()
        .flat_map(|synapse| synapse.actions);
    actions.any(|it| {
        it.operation == "stop"
            && it
                .resource
                .is_some_and(|it| Some(scheduler::base_name(&it.id)) == call.meta(SERVER))
            && it.node.as_deref() == Some(&me)
    })
}

fn file(call: &Call) -> PathBuf {
    call.scratch_dir.join(format!("check-{}.state", call.id))
}

fn times_file(call: &Call) -> PathBuf {
    file(call).with_extension(TIMES)
}

impl<'c> Check<'c> {
    fn of(call: &'c Call) -> Result<Self, Failure> {
        let settings = Settings::of(|name| call.parameter(name));
        let settings = settings.map_err(|text| Failure::new(OcfCode::ErrConfigured, text))?;
        Ok(Self {
            trier: settings.probe.prepare("systole-check", settings.timeout)?,
            runtime: client::agents::runtime().map_err(|failure| failure.text)?,
            call,
            settings,
        })
    }

    /// Waits for the server's first answers.
    fn start(&self) -> Result<(), Failure> {
        if let Some(attribute) = self.call.parameter(settings::ATTRIBUTE) {
            return match self.settings.every {
                Some(_) => watched::start(self),
                None => tracker::start(self, attribute),
            };
        }
        // Delete a leftover marker file that tells the server's next stop to kill it early. The stop for which it was written may never
        // have run, and a later stop of the healthy server must get its full timeout.
        let _ = server_hang_marker_path(self.call).map(fs::remove_file);
        let until = Instant::now() + self.settings.grace;
        let why = loop {
            match self.passes_in_a_row(START_PAUSE) {
                Ok(()) => return self.has_passed(),
                // The monitor of the address has it recovered, which this start must not hold up.
                Err(_) if self.missing_address().is_some() => return self.note(FAILING),
                Err(why) if Instant::now() >= until || self.is_late() => break why,
                Err(_) => thread::sleep(START_PAUSE),
            }
        };
        self.note(FAILING)?;
        let moves = Cluster::connect(self.call).and_then(|mut cluster| {
            let value = retries::value(self.retries(&cluster));
            cluster.set(&self.attribute(), Some(&value))?;
            self.has_untried_node(&mut cluster)
        });
        match moves {
            Ok(true) => Err(why.into()),
            // The first monitor reports it.
            Ok(false) | Err(_) => Ok(()),
        }
    }

    fn monitor(&self, was_failing: bool) -> Result<(), Failure> {
        let interval_ms = self.call.meta("interval").and_then(|ms| ms.parse().ok());
        let interval = interval_ms
            .filter(|ms| *ms > 0)
            .map_or(PROBE_INTERVAL, Duration::from_millis);
        if let Some(attribute) = self.call.parameter(settings::ATTRIBUTE) {
            return match self.settings.every {
                Some(_) => watched::monitor(self.call, attribute),
                None => tracker::monitor(self, attribute, was_failing, interval),
            };
        }
        if was_failing && !self.call.is_recurring() {
            // A clean-up ends with a probe: somebody wants every node to be tried again.
            self.forget_failures();
        }
        if !was_failing && self.call.is_recurring() && self.can_skip_attempt() {
            return Ok(());
        }
        let why = match was_failing {
            true => match self.passes_in_a_row(interval) {
                Ok(()) => return self.has_passed(),
                Err(why) => why,
            },
            false => match self.fails_in_a_row(interval) {
                Some(why) => why,
                None => {
                    self.note_pass();
                    return Ok(());
                }
            },
        };
        self.note(FAILING)?;
        match self
            .reason_to_stay()
            .unwrap_or_else(|text| Some(format!("the cluster cannot be asked: {text}")))
        {
            Some(reason) => Err(Failure::new(OcfCode::Degraded, format!("{reason}; {why}"))),
            None => Err(why.into()),
        }
    }

    fn watch(&self) {
        let attribute = self.call.parameter(settings::ATTRIBUTE);
        if let Some((attribute, every)) = attribute.zip(self.settings.every) {
            watched::watch(self, attribute, every);
        }
    }

    /// A thorough validation tries a server that runs here already, so that a wrong check does not get it restarted.
    fn validate(&self) -> Result<(), Failure> {
        if !env::var("OCF_CHECK_LEVEL").is_ok_and(|level| level != "0") || !self.server_runs_here()
        {
            return Ok(());
        }
        match self.fails_in_a_row(START_PAUSE) {
            Some(why) => Err(format!("the running server does not pass it: {why}").into()),
            None => Ok(()),
        }
    }

    fn server_runs_here(&self) -> bool {
        let runs = |mut cluster: Cluster| {
            let view = View::of(&cluster.document().ok()?, time::now_s());
            let server = self.call.meta(SERVER)?;
            let instances = view
                .resources
                .iter()
                .filter(|it| scheduler::base_name(&it.id) == server);
            let nodes = instances.flat_map(|it| &it.running_on);
            let mut nodes = nodes.filter_map(|at| view.nodes.get(*at));
            Some(nodes.any(|node| node.name == cluster.me))
        };
        Cluster::connect(self.call).ok().and_then(runs) == Some(true)
    }

    /// The address at which the server is asked, if this node does not have it.
    fn missing_address(&self) -> Option<IpAddr> {
        let ip = self.settings.probe.address()?.ip();
        let error = UdpSocket::bind((ip, 0)).err()?;
        (error.kind() == io::ErrorKind::AddrNotAvailable).then_some(ip)
    }

    fn attempt(&self) -> Result<(), String> {
        let probe = &self.settings.probe;
        let result = match self.missing_address() {
            Some(ip) => Err(format!("{ip} is not an address of this node")),
            None => match probe.udp_datagram_and_target() {
                Some((datagram, address)) => {
                    let file = file(self.call).with_extension(INCONCLUSIVE_UDP_FILE_EXTENSION);
                    queue::attempt(datagram, address, self.settings.timeout, &file)
                }
                None => self.runtime.block_on(self.trier.attempt()),
            },
        };
        let result = match (result, self.settings.is_reversed) {
            (Ok(()), true) => Err("it succeeds, and is meant to fail".to_owned()),
            (Err(_), true) => Ok(()),
            (result, false) => result,
        };
        // A command may have a password in it, and more people read the status than the configuration.
        result.map_err(|why| match probe.is_command() {
            true => format!("the command: {why}"),
            false => format!("{probe}: {why}"),
        })
    }

    /// Makes so many attempts, which begin an `interval` apart. It makes fewer if the operation's timeout is too short for them.
    fn attempts(&self, count: u32, interval: Duration) -> impl Iterator<Item = Result<(), String>> {
        let mut next = Instant::now();
        (0..count).map_while(move |number| {
            let is_in_time =
                next.max(Instant::now()) + self.settings.timeout < self.call.after_percent(90);
            (number == 0 || is_in_time).then(|| {
                thread::sleep(next.saturating_duration_since(Instant::now()));
                next = Instant::now() + interval;
                self.attempt()
            })
        })
    }

    fn passes_in_a_row(&self, interval: Duration) -> Result<(), String> {
        self.attempts(self.settings.successes, interval).collect()
    }

    /// Returns the last reason if all attempts fail.
    fn fails_in_a_row(&self, interval: Duration) -> Option<String> {
        let reasons = self
            .attempts(self.settings.failures, interval)
            .map(Result::err);
        reasons.collect::<Option<Vec<String>>>()?.pop()
    }

    fn is_late(&self) -> bool {
        Instant::now() + self.settings.timeout >= self.call.after_percent(85)
    }

    /// Says why a failed monitor would do no good, if so.
    fn reason_to_stay(&self) -> Result<Option<String>, String> {
        if self.missing_address().is_some() {
            return Ok(Some("the server is not to blame".to_owned()));
        }
        let mut cluster = Cluster::connect(self.call)?;
        let view = View::of_status(&cluster.document()?, time::now_s());
        let server = self.call.meta(SERVER).and_then(|name| view.find(name));
        let times: Times = scratch::read(&times_file(self.call));
        if let Some(server) = server.and_then(|at| view.resources.get(at))
            && restart::has_grace(&server.agent, times.passed_ms, self.settings.grace)
        {
            let grace_s = self.settings.grace.as_secs();
            return Ok(Some(format!(
                "the server was restarted, and has {grace_s} s for its first answer"
            )));
        }
        let tried = self.tried(&cluster);
        if !tried.contains(&cluster.me) {
            let is_homeless = match instances::is_cloned(&view, &self.call.id) {
                true => !self.others_serve(&mut cluster, Weight::One)?,
                false => self.next_node(&mut cluster, Weight::One)?.is_none(),
            };
            return Ok(is_homeless.then(|| {
                "the next restart has to wait, and no other node can take over".to_owned()
            }));
        }
        let stays = !self.has_untried_node(&mut cluster)?;
        if stays && tried.len() > 1 && server.is_some_and(|it| !retries::moves_data(&view, it)) {
            self.retry_if_due(&mut cluster, times)?;
        }
        Ok(stays.then(|| format!("new starts on {} have not helped", tried.join(", "))))
    }

    /// Opens the other nodes to the service again, once a pause is over. The next monitor then fails.
    fn retry_if_due(&self, cluster: &mut Cluster, mut times: Times) -> Result<(), String> {
        let Some(first) = self.settings.retry_after else {
            return Ok(());
        };
        let count = self.retries(cluster);
        let since_ms = *times.waits_ms.get_or_insert_with(now_ms);
        if Duration::from_millis(now_ms().saturating_sub(since_ms)) >= retries::pause(first, count)
        {
            let (attribute, me) = (self.attribute(), cluster.me.clone());
            for node in self.tried(cluster).iter().filter(|it| **it != me) {
                cluster.clean_up(node)?;
                cluster.set_on(node, &attribute, None)?;
            }
            cluster.set(&attribute, Some(&retries::value(count.saturating_add(1))))?;
            times.waits_ms = None;
        }
        scratch::write(&times_file(self.call), &times)
    }

    fn retries(&self, cluster: &Cluster) -> u32 {
        retries::count(cluster.attribute(&self.attribute()).into_values())
    }

    fn has_untried_node(&self, cluster: &mut Cluster) -> Result<bool, String> {
        let view = View::of_status(&cluster.document()?, time::now_s());
        if instances::is_cloned(&view, &self.call.id) {
            return self.others_serve(cluster, Weight::Barring);
        }
        let next = self.next_node(cluster, Weight::Barring)?;
        Ok(next.is_some_and(|node| node != cluster.me && !self.tried(cluster).contains(&node)))
    }

    /// Whether the service of a cloned check would go on after its failure: here after a restart, or on a node where it passes.
    fn others_serve(&self, cluster: &mut Cluster, weight: Weight) -> Result<bool, String> {
        cluster.refresh()?;
        let (document, tried) = (cluster.document()?, self.tried(cluster));
        Ok(instances::goes_on(
            &document,
            (&self.call.id, &cluster.me),
            weight,
            &tried,
        ))
    }

    /// Where this check would run after its failure, and so the server.
    fn next_node(&self, cluster: &mut Cluster, weight: Weight) -> Result<Option<String>, String> {
        let document = cluster.document()?;
        let outlook = Outlook::after(&document, &self.call.id, &cluster.me, weight, time::now_s());
        Ok(outlook.node_of(&self.call.id))
    }

    fn attribute(&self) -> String {
        format!("{}{FAILED}", self.call.id)
    }

    fn tried(&self, cluster: &Cluster) -> Vec<String> {
        let nodes = cluster.attribute(&self.attribute()).into_keys();
        nodes.map(str::to_owned).collect()
    }

    /// Returns the checked port and the parameter `calm_interval`, if monitors may skip their test connection while the kernel shows that
    /// the server is healthy. The interval is the longest time between two real tests. Returns `None` if every monitor must test.
    fn skippable_port_check(&self) -> Option<(calm::Port, Duration)> {
        let (protocol, address) = self.settings.probe.target_if_port_only_probe()?;
        let interval = self
            .settings
            .calm_interval
            .filter(|_| !self.settings.is_reversed)?;
        let file = file(self.call).with_extension(LAST_PASS_FILE_EXTENSION);
        Some((
            calm::Port {
                protocol,
                address,
                file,
            },
            interval,
        ))
    }

    fn can_skip_attempt(&self) -> bool {
        self.missing_address().is_none()
            && self
                .skippable_port_check()
                .is_some_and(|(port, interval)| port.can_skip_attempt(interval))
    }

    fn note_pass(&self) {
        if let Some((port, _)) = self.skippable_port_check() {
            port.note_pass();
        }
        let (passed_ms, waits_ms) = (now_ms(), None);
        // Without the file, a restarted server gets its grace even if it has answered since.
        let _ = scratch::write(
            &times_file(self.call),
            &Times {
                passed_ms,
                waits_ms,
            },
        );
    }

    fn has_passed(&self) -> Result<(), Failure> {
        self.note_pass();
        // If the cluster does not answer now, the next monitor tells it.
        self.note(if self.forget_failures() {
            PASSING
        } else {
            FAILING
        })
    }

    /// Deletes the attribute on all nodes that have no check of their own. Returns whether that has worked.
    fn forget_failures(&self) -> bool {
        let forgotten = Cluster::connect(self.call).and_then(|mut cluster| {
            let mut nodes = self.tried(&cluster);
            if !nodes.is_empty()
                && instances::is_cloned(
                    &View::of_status(&cluster.document()?, time::now_s()),
                    &self.call.id,
                )
            {
                nodes.retain(|node| *node == cluster.me);
            }
            nodes
                .into_iter()
                .try_for_each(|node| cluster.set_on(&node, &self.attribute(), None))
        });
        forgotten.inspect_err(|text| eprintln!("{text}")).is_ok()
    }

    fn note(&self, state: &str) -> Result<(), Failure> {
        let file = file(self.call);
        let written =
            fs::create_dir_all(&self.call.scratch_dir).and_then(|()| fs::write(&file, state));
        Ok(written.map_err(|error| format!("cannot write {}: {error}", file.display()))?)
    }
}
