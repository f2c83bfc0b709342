//! The lab's daemon: the first process in the lab's namespaces. It owns the nodes, the links and the power switches, and logs
//! every request with its time. When it ends, everything in the lab ends.

use crate::{
    bmc,
    error::{LabError, While, said},
    events::Event,
    isolate,
    layout::{Layout, Power, Spec},
    network::{self, Cut, Faults},
    power::Machine,
    wire::{self, Answer, Ask, Slowness},
};
use rustix::net::RecvFlags;
use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read},
    ops::Range,
    os::unix::{
        fs::PermissionsExt,
        net::{UnixListener, UnixStream},
    },
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

/// Interval between two checks of crashed nodes.
const TICK: Duration = Duration::from_millis(50);
/// How often, and how far apart, a busy node is asked whether a caller runs in it.
const LOCK_ATTEMPTS: u32 = 10;
const LOCK_PAUSE: Duration = Duration::from_millis(5);
/// Time limit for a client to send its request, so that a silent one does not block a thread forever.
const CLIENT_LIMIT: Duration = Duration::from_secs(5);

struct Lab {
    layout: Layout,
    spec: Spec,
    machines: BTreeMap<String, Mutex<Machine>>,
    faults: Mutex<Faults>,
    slowness: Mutex<Slowness>,
}

/// Runs the lab until it is told to end. If `tied`, it also ends when standard input is closed.
pub(crate) fn run(layout: Layout, tied: bool) -> Result<(), LabError> {
    isolate::die_with_parent()?;
    let spec = layout.read_spec()?;
    let has_links = !layout.is_on_loopback();
    if has_links {
        isolate::own_mounts()?;
        isolate::mount_proc()?;
        network::lay(&spec)?;
    }
    if let Some(mib) = spec.disk_mib {
        for node in spec.machines() {
            isolate::disk(&layout.node(node).join("root/var"), mib)?;
        }
    }
    let mut machines = BTreeMap::new();
    for node in spec.machines() {
        machines.insert(
            node.clone(),
            Mutex::new(Machine::new(node, spec.number(node)?, has_links)),
        );
    }
    let inside = listen(&layout.fence())?;
    let outside = listen(&layout.control())?;
    let lab = Arc::new(Lab {
        layout,
        spec,
        machines,
        faults: Mutex::default(),
        slowness: Mutex::default(),
    });
    for node in lab.spec.machines() {
        lab.on(node)?;
    }
    let _controllers = bmc::start(&lab.layout, &lab.spec)?;
    if tied {
        thread::spawn(end_with_input);
    }
    let ticking = Arc::clone(&lab);
    thread::spawn(move || ticking.tick_for_ever());
    let fencing = Arc::clone(&lab);
    thread::spawn(move || serve(&fencing, &inside, false));
    serve(&lab, &outside, true);
    Ok(())
}

fn listen(at: &Path) -> Result<UnixListener, LabError> {
    let listener = UnixListener::bind(at).during(|| format!("listen at {}", at.display()))?;
    fs::set_permissions(at, fs::Permissions::from_mode(0o600))
        .during(|| format!("protect {}", at.display()))?;
    Ok(listener)
}

fn end_with_input() {
    let mut rest = Vec::new();
    let _ = io::stdin().lock().read_to_end(&mut rest);
    std::process::exit(0);
}

fn serve(lab: &Arc<Lab>, listener: &UnixListener, outside: bool) {
    for stream in listener.incoming() {
        match stream {
            Ok(stream) => {
                let lab = Arc::clone(lab);
                thread::spawn(move || lab.client(stream, outside));
            }
            Err(e) => {
                eprintln!("lab: a client could not connect: {e}");
                thread::sleep(TICK);
            }
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Lab {
    fn client(&self, mut stream: UnixStream, outside: bool) {
        let _ = stream.set_read_timeout(Some(CLIENT_LIMIT));
        let by = if outside {
            "operator".to_owned()
        } else {
            self.caller(&stream)
        };
        let answer = match wire::receive_line::<Ask>(&stream) {
            Ok(ask) if outside => self.answer(&ask, &by),
            Ok(ask) if for_nodes(&ask) => self
                .take_time(&ask, &stream)
                .and_then(|()| self.answer(&ask, &by)),
            Ok(_) => Err(LabError::Message(
                "a node may only ask for off, on, status and list".into(),
            )),
            Err(e) => Err(LabError::Message(format!("invalid request: {e}"))),
        };
        let answer = answer.unwrap_or_else(|e| Answer {
            error: Some(e.to_string()),
            ..Answer::default()
        });
        if let Err(e) = wire::send_line(&mut stream, &answer) {
            eprintln!("lab: {by} did not wait for its answer: {e}");
        }
        if answer.ok && answer.power.as_deref() == Some("down") {
            std::process::exit(0);
        }
    }

    /// Takes as long over a node's request as its fence device would.
    fn take_time(&self, ask: &Ask, stream: &UnixStream) -> Result<(), LabError> {
        let slowness = *locked(&self.slowness);
        if slowness.login_ms > 0 {
            thread::sleep(Duration::from_millis(slowness.login_ms));
            if has_hung_up(stream) {
                return said("the caller ended during its login");
            }
        }
        if matches!(ask, Ask::Off { .. }) {
            thread::sleep(Duration::from_millis(slowness.off_ms));
        }
        Ok(())
    }

    /// Returns the node that a caller runs in, identified by its network namespace or, on loopback, by its ancestors.
    fn caller(&self, stream: &UnixStream) -> String {
        let Ok(peer) = rustix::net::sockopt::socket_peercred(stream) else {
            return "unknown".into();
        };
        let pid = peer.pid.as_raw_nonzero().get();
        // A node that is being fenced keeps its lock, and cannot be the caller. Any other request holds a lock only briefly.
        let mut open = Vec::from_iter(&self.machines);
        for _ in 0..LOCK_ATTEMPTS {
            let mut busy = Vec::new();
            for (name, machine) in open {
                match machine.try_lock() {
                    Ok(machine) if machine.runs(pid) => return name.clone(),
                    Ok(_) => {}
                    Err(_) => busy.push((name, machine)),
                }
            }
            if busy.is_empty() {
                break;
            }
            open = busy;
            thread::sleep(LOCK_PAUSE);
        }
        "unknown".into()
    }

    fn answer(&self, ask: &Ask, by: &str) -> Result<Answer, LabError> {
        let done = Answer {
            ok: true,
            ..Answer::default()
        };
        match ask {
            Ask::Off { node } | Ask::On { node } | Ask::Status { node }
                if by != "operator" && self.has_broken_switch(node) =>
            {
                said(format!("the switch of {node} does not answer"))
            }
            Ask::Off { node } => self.fence(node, by),
            Ask::On { node } => self.switch_on(node, by),
            Ask::Status { node } => Ok(self.power(node)?),
            Ask::List => Ok(Answer {
                nodes: Some(
                    self.spec
                        .nodes
                        .iter()
                        .chain(self.spec.remotes())
                        .cloned()
                        .collect(),
                ),
                ..done
            }),
            Ask::Describe => Ok(self.describe()),
            Ask::Kill { node } => self.kill(node).map(|()| done),
            Ask::Silence { node } => self.silence(node).map(|()| done),
            Ask::KeepOff { node, keep } => {
                locked(self.machine(node)?).keep_off = *keep;
                Ok(done)
            }
            Ask::HoldBoot { node, hold } => {
                if locked(self.machine(node)?).hold_boot(*hold) {
                    self.on(node)?;
                }
                Ok(done)
            }
            Ask::Cut {
                from,
                to,
                both,
                link,
            } => self.cut(from, to, *both, *link).map(|()| done),
            Ask::Unplug { nodes, link } => self.unplug(nodes, *link).map(|()| done),
            Ask::Pause { node, paused } => self.pause(node, *paused).map(|()| done),
            Ask::Lose { percent } => {
                let event = Event::now("loss").detail(format!("of {percent} % of all packets"));
                self.change_faults(event, |f| f.loss_percent = *percent)
                    .map(|()| done)
            }
            Ask::BreakDevice { node } => {
                let event =
                    Event::now("device-broken").node(node, locked(self.machine(node)?).life());
                let broken = |f: &mut Faults| f.broken_devices.extend([node.clone()]);
                self.change_faults(event, broken).map(|()| done)
            }
            Ask::Slow(slowness) => {
                *locked(&self.slowness) = *slowness;
                Ok(done)
            }
            Ask::Heal => {
                let healed = |f: &mut Faults| *f = Faults::default();
                self.change_faults(Event::now("heal"), healed)
                    .map(|()| done)
            }
            Ask::Down => {
                self.log(Event::now("down"));
                Ok(Answer {
                    power: Some("down".into()),
                    ..done
                })
            }
        }
    }

    fn machine(&self, node: &str) -> Result<&Mutex<Machine>, LabError> {
        self.spec.number(node)?;
        self.machines
            .get(node)
            .ok_or_else(|| LabError::Message(format!("there is no node '{node}'")))
    }

    fn power(&self, node: &str) -> Result<Answer, LabError> {
        let power = locked(self.machine(node)?).power();
        Ok(Answer {
            ok: true,
            power: Some(power.into()),
            ..Answer::default()
        })
    }

    fn fence(&self, node: &str, by: &str) -> Result<Answer, LabError> {
        let asked = Event::now("fence-request").detail(format!("by {by}"));
        let mut machine = locked(self.machine(node)?);
        let life = machine.life();
        self.log(asked.node(node, life));
        let result = machine.off(&self.spec);
        let outcome = match &result {
            Ok(()) => Event::now("fence-done")
                .detail(format!("by {by}: off, nothing of it is left running")),
            Err(e) => Event::now("fence-failed").detail(format!("by {by}: {e}")),
        };
        self.log(outcome.node(node, life));
        drop(machine);
        result?;
        self.power(node)
    }

    fn switch_on(&self, node: &str, by: &str) -> Result<Answer, LabError> {
        let kept = by != "operator" && locked(self.machine(node)?).keep_off;
        if kept {
            return said(format!("{node} is kept off by the operator of the lab"));
        }
        let boot = Duration::from_millis(locked(&self.slowness).boot_ms);
        if by == "operator" || !locked(self.machine(node)?).waits_in_firmware(&self.layout, boot)? {
            self.on(node)?;
        }
        self.power(node)
    }

    fn on(&self, node: &str) -> Result<(), LabError> {
        let mut machine = locked(self.machine(node)?);
        let before = machine.life();
        let result = machine.on(&self.layout, &self.spec);
        if machine.life() != before {
            let event = if result.is_ok() {
                "boot"
            } else {
                "boot-failed"
            };
            let reason = result
                .as_ref()
                .err()
                .map(ToString::to_string)
                .unwrap_or_default();
            self.log(Event::now(event).node(node, machine.life()).detail(reason));
        }
        result
    }

    fn kill(&self, node: &str) -> Result<(), LabError> {
        let mut machine = locked(self.machine(node)?);
        self.log(
            Event::now("crash")
                .node(node, machine.life())
                .detail("SIGKILL for everything on it"),
        );
        machine.kill()?;
        self.log(
            Event::now("crashed")
                .node(node, machine.life())
                .detail("no process is left"),
        );
        Ok(())
    }

    fn silence(&self, node: &str) -> Result<(), LabError> {
        let mut machine = locked(self.machine(node)?);
        self.log(
            Event::now("silence")
                .node(node, machine.life())
                .detail("its links are dead, then everything on it"),
        );
        machine.silence(&self.spec)?;
        self.log(
            Event::now("crashed")
                .node(node, machine.life())
                .detail("no process is left"),
        );
        Ok(())
    }

    fn cut(&self, from: &str, to: &str, both: bool, link: Option<usize>) -> Result<(), LabError> {
        self.spec.number(from)?;
        self.spec.number(to)?;
        let links = self.links(link)?;
        let ways = [(from, to)].into_iter().chain(both.then_some((to, from)));
        let cuts = links.flat_map(|link| {
            ways.clone().map(move |(from, to)| Cut {
                from: from.into(),
                to: to.into(),
                link,
            })
        });
        let arrow = if both { "<->" } else { "->" };
        let event = Event::now("cut").detail(format!("{from} {arrow} {to}"));
        self.change_faults(event, |f| f.cuts.extend(cuts))
    }

    fn unplug(&self, nodes: &[String], link: Option<usize>) -> Result<(), LabError> {
        let mut cables = Vec::new();
        for node in nodes {
            let number = self.spec.number(node)?;
            cables.extend(self.links(link)?.map(|link| (number, link)));
        }
        let event = Event::now("unplug").detail(nodes.join(", "));
        self.change_faults(event, |f| f.pulled_cables.extend(cables))
    }

    /// The numbers of all links, or only this one.
    fn links(&self, only: Option<usize>) -> Result<Range<usize>, LabError> {
        match only {
            None => Ok(0..self.spec.links),
            Some(link) if link < self.spec.links => Ok(link..link + 1),
            Some(_) => said(format!(
                "this lab's links are numbered 0 to {}",
                self.spec.links.saturating_sub(1)
            )),
        }
    }

    fn change_faults(
        &self,
        event: Event,
        change: impl FnOnce(&mut Faults),
    ) -> Result<(), LabError> {
        let mut faults = locked(&self.faults);
        let mut wanted = faults.clone();
        change(&mut wanted);
        network::change(&self.spec, &faults, &wanted)?;
        *faults = wanted;
        self.log(event);
        Ok(())
    }

    /// Whether a node's switch is its broken fence device. Where there are management controllers, those are.
    fn has_broken_switch(&self, node: &str) -> bool {
        !self.spec.power.is_ipmi() && locked(&self.faults).broken_devices.contains(node)
    }

    fn pause(&self, node: &str, paused: bool) -> Result<(), LabError> {
        let machine = locked(self.machine(node)?);
        machine.pause(paused)?;
        let event = if paused { "pause" } else { "resume" };
        self.log(Event::now(event).node(node, machine.life()));
        Ok(())
    }

    fn describe(&self) -> Answer {
        let machines = self
            .machines
            .values()
            .map(|m| locked(m).describe(&self.spec))
            .collect();
        let cuts = locked(&self.faults)
            .cuts
            .iter()
            .map(|c| format!("{} -> {} (link {})", c.from, c.to, c.link))
            .collect();
        Answer {
            ok: true,
            machines: Some(machines),
            cuts: Some(cuts),
            ..Answer::default()
        }
    }

    fn tick_for_ever(&self) {
        loop {
            thread::sleep(TICK);
            for (name, machine) in &self.machines {
                if let Err(e) = locked(machine).tick(&self.spec) {
                    eprintln!("lab: the network of {name} could not be removed: {e}");
                }
                let is_due = locked(machine).leaves_firmware();
                if is_due && let Err(e) = self.on(name) {
                    eprintln!("lab: {name} could not boot: {e}");
                }
                if self.has_starved(name)
                    && let Err(e) = self
                        .fence(name, "its watchdog")
                        .and_then(|_| self.switch_on(name, "its watchdog"))
                {
                    eprintln!("lab: the watchdog of {name}: {e}");
                }
            }
        }
    }

    /// Whether a node's watchdog is running and was not fed in time. It is a file with its time-out in milliseconds.
    fn has_starved(&self, node: &str) -> bool {
        let file = self.layout.watchdog(node);
        let text = || fs::read_to_string(&file).ok();
        let age = || fs::metadata(&file).ok()?.modified().ok()?.elapsed().ok();
        let starves = || Some(age()? > Duration::from_millis(text()?.trim().parse().ok()?));
        self.spec.power == Power::Watchdog
            && self.machine(node).is_ok_and(|m| locked(m).power() == "on")
            && starves() == Some(true)
    }

    fn log(&self, event: Event) {
        let file = self.layout.events();
        if let Err(e) = event.append(&file) {
            eprintln!("lab: {}: {e}", file.display());
        }
    }
}

/// Whether the other end has closed a connection on which it has nothing more to send.
fn has_hung_up(stream: &UnixStream) -> bool {
    let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
    matches!(rustix::net::recv(stream, &mut [0_u8], flags), Ok((0, _)))
}

/// Whether a fence device inside a node may make this request.
fn for_nodes(ask: &Ask) -> bool {
    matches!(
        ask,
        Ask::Off { .. } | Ask::On { .. } | Ask::Status { .. } | Ask::List
    )
}
