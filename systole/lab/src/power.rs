//! A node as the lab's daemon sees it: power switch, lives, and the proof that none of its processes is left.

use crate::{
    error::{LabError, While, said},
    layout::{Layout, Spec},
    loopback, network, wire,
};
use host::proc::{self, Entry};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Write},
    os::unix::fs::MetadataExt,
    process::{Child, ChildStdout, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// Time limit for a booting node until its first process runs.
const BOOT_LIMIT: Duration = Duration::from_secs(10);
/// How long the kernel of a killed node keeps answering (with resets) before its addresses disappear.
const KERNEL_SURVIVES: Duration = Duration::from_secs(1);

/// One node.
pub(crate) struct Machine {
    name: String,
    number: u8,
    life: u64,
    state: State,
    /// Whether it has its own network. A node on loopback has none.
    has_links: bool,
    /// Its links still have to be removed. They are dead already, but removing them takes a while.
    plugged: bool,
    /// Stays off after fencing until the operator of the lab switches it on.
    pub(crate) keep_off: bool,
    /// Gets no further than its firmware when a device switches it on.
    boot_is_held: bool,
}

enum State {
    Off,
    /// Power is on. The boot goes on at this moment, unless it is held.
    Firmware {
        until: Instant,
    },
    Running(Running),
    /// Power is on but no process is running. The network stays until this moment, if there is one.
    Crashed {
        network: Option<(File, Instant)>,
    },
}

struct Running {
    booter: Child,
    _said: BufReader<ChildStdout>,
    first: Pid,
    network: File,
}

impl Machine {
    /// Creates a node that is off.
    pub(crate) fn new(name: &str, number: u8, has_links: bool) -> Self {
        Self {
            name: name.to_owned(),
            number,
            life: 0,
            state: State::Off,
            has_links,
            plugged: false,
            keep_off: false,
            boot_is_held: false,
        }
    }

    /// Returns how often it was booted.
    pub(crate) fn life(&self) -> u64 {
        self.life
    }

    /// Returns the power state that fence devices see. A crashed machine is still on.
    pub(crate) fn power(&self) -> &'static str {
        match self.state {
            State::Off => "off",
            State::Firmware { .. } | State::Running(_) | State::Crashed { .. } => "on",
        }
    }

    /// Returns whether a process runs in the node.
    pub(crate) fn runs(&self, pid: i32) -> bool {
        match &self.state {
            State::Running(running) if !self.has_links => {
                loopback::is_below(pid, running.booter.id())
            }
            _ => Entry::of(pid)
                .namespace("net")
                .is_some_and(|it| self.owns_network(it)),
        }
    }

    /// Returns whether this network namespace belongs to the node. On loopback, it is the whole machine's.
    fn owns_network(&self, inode: u64) -> bool {
        match &self.state {
            State::Running(running) if self.has_links => {
                running.network.metadata().is_ok_and(|m| m.ino() == inode)
            }
            _ => false,
        }
    }

    /// Returns the state for `lab status`.
    pub(crate) fn describe(&self, spec: &Spec) -> wire::MachineState {
        let (state, pid) = match &self.state {
            State::Off => ("off", 0),
            State::Firmware { .. } => ("booting", 0),
            State::Running(running) => ("running", running.booter.id() + 1),
            State::Crashed { .. } => ("crashed", 0),
        };
        let addresses = spec.addresses(&self.name).unwrap_or_default();
        wire::MachineState {
            node: self.name.clone(),
            state: state.into(),
            life: self.life,
            addresses: addresses.iter().map(ToString::to_string).collect(),
            pid,
        }
    }

    /// Sets whether the boot is held. Returns whether the node has waited for this, and is to boot now.
    pub(crate) fn hold_boot(&mut self, hold: bool) -> bool {
        self.boot_is_held = hold;
        self.leaves_firmware()
    }

    /// Whether the node has spent its time in the firmware, and is to boot now.
    pub(crate) fn leaves_firmware(&self) -> bool {
        let is_due = matches!(self.state, State::Firmware { until } if until <= Instant::now());
        is_due && !self.boot_is_held
    }

    /// Switches the power on if the boot is held or takes time, and returns whether it does.
    pub(crate) fn waits_in_firmware(
        &mut self,
        layout: &Layout,
        boot: Duration,
    ) -> Result<bool, LabError> {
        let waits = self.boot_is_held || !boot.is_zero();
        if waits && matches!(self.state, State::Off) {
            self.stop_watchdog(layout)?;
            let until = Instant::now() + boot;
            self.state = State::Firmware { until };
        }
        Ok(waits)
    }

    fn stop_watchdog(&self, layout: &Layout) -> Result<(), LabError> {
        let watchdog = layout.watchdog(&self.name);
        fs::write(&watchdog, "").during(|| format!("write {}", watchdog.display()))
    }

    /// Switches the power on, which begins a new life. Does nothing if the node is running.
    pub(crate) fn on(&mut self, layout: &Layout, spec: &Spec) -> Result<(), LabError> {
        match self.state {
            State::Running(_) => return Ok(()),
            State::Crashed { .. } => self.off(spec)?,
            State::Off | State::Firmware { .. } => {}
        }
        self.unplug(spec)?;
        self.life += 1;
        let life = layout.node(&self.name).join("life");
        fs::write(&life, self.life.to_string()).during(|| format!("write {}", life.display()))?;
        self.stop_watchdog(layout)?;
        self.plugged = self.has_links;
        self.state = State::Running(self.start(layout, spec)?);
        Ok(())
    }

    fn unplug(&mut self, spec: &Spec) -> Result<(), LabError> {
        if std::mem::take(&mut self.plugged) {
            network::unplug(spec, self.number)?;
        }
        Ok(())
    }

    fn start(&self, layout: &Layout, spec: &Spec) -> Result<Running, LabError> {
        let mut booter = Command::new(layout.program())
            .args(["lab", "boot", "--dir"])
            .arg(layout.dir())
            .args(["--node", &self.name])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .during(|| format!("boot {}", self.name))?;
        match self.lead(&mut booter, spec) {
            Ok((said, first, network)) => Ok(Running {
                booter,
                _said: said,
                first,
                network,
            }),
            Err(e) => {
                let _ = booter.kill();
                let _ = booter.wait();
                Err(e)
            }
        }
    }

    /// Guides the booting process through its steps. It ends with this daemon, and its end ends the node.
    fn lead(
        &self,
        booter: &mut Child,
        spec: &Spec,
    ) -> Result<(BufReader<ChildStdout>, Pid, File), LabError> {
        let (Some(mut input), Some(output)) = (booter.stdin.take(), booter.stdout.take()) else {
            return said(format!("boot {}: no pipes", self.name));
        };
        let mut output = BufReader::new(output);
        self.expect(&mut output, "ready")?;
        if self.has_links {
            network::plug(spec, self.number, booter.id())?;
        }
        let namespace = format!("/proc/{}/ns/net", booter.id());
        let network = File::open(&namespace).during(|| format!("hold {namespace}"))?;
        input
            .write_all(b"go\n")
            .during(|| format!("boot {}", self.name))?;
        let pid = self.expect(&mut output, "pid ")?;
        match pid.parse().ok().and_then(Pid::from_raw) {
            Some(first) => Ok((output, first, network)),
            None => said(format!("boot {}: invalid process id '{pid}'", self.name)),
        }
    }

    fn expect(&self, output: &mut BufReader<ChildStdout>, word: &str) -> Result<String, LabError> {
        let mut line = String::new();
        output
            .read_line(&mut line)
            .during(|| format!("boot {}", self.name))?;
        match line.trim_end().strip_prefix(word) {
            Some(rest) => Ok(rest.to_owned()),
            None => said(format!(
                "node {} did not boot (a lab that is running has the reason in its lab.log)",
                self.name
            )),
        }
    }

    /// Suspends every process, or lets them continue. The kernel keeps answering.
    pub(crate) fn pause(&self, paused: bool) -> Result<(), LabError> {
        let State::Running(running) = &self.state else {
            return said(format!("{} is not running", self.name));
        };
        let signal = if paused { Signal::STOP } else { Signal::CONT };
        let is_inside = |process: &Entry| {
            process.pid() != running.booter.id().cast_signed()
                && process
                    .namespace("net")
                    .is_some_and(|it| self.owns_network(it))
        };
        // The second round finds processes that were started during the first.
        for _ in 0..2 {
            for pid in proc::all()
                .filter(is_inside)
                .filter_map(|it| Pid::from_raw(it.pid()))
            {
                // It may have ended since.
                let _ = kill_process(pid, signal);
            }
        }
        Ok(())
    }

    /// Kills every process with SIGKILL. The network stays for a moment, so that the others receive the kernel's last packets
    /// (FIN, RST); [`Machine::tick`] then removes it.
    pub(crate) fn kill(&mut self) -> Result<(), LabError> {
        let State::Running(running) = std::mem::replace(&mut self.state, State::Off) else {
            self.state = State::Crashed { network: None };
            return Ok(());
        };
        let network = running.end(&self.name)?;
        self.state = State::Crashed {
            network: Some((network, Instant::now() + KERNEL_SURVIVES)),
        };
        Ok(())
    }

    /// Kills every process after disabling the links. The others hear nothing at all, as in a power failure.
    pub(crate) fn silence(&mut self, spec: &Spec) -> Result<(), LabError> {
        self.off(spec)?;
        self.state = State::Crashed { network: None };
        self.unplug(spec)
    }

    /// Switches the power off. The links are disabled first, because a machine without power sends no last packets. Returns when
    /// no process of the node is left.
    pub(crate) fn off(&mut self, spec: &Spec) -> Result<(), LabError> {
        if let State::Running(running) = std::mem::replace(&mut self.state, State::Off) {
            if self.has_links {
                network::silence(spec, self.number)?;
            }
            running.end(&self.name)?;
        }
        Ok(())
    }

    /// Removes the network of a node that is off, or of a crashed one after [`KERNEL_SURVIVES`].
    pub(crate) fn tick(&mut self, spec: &Spec) -> Result<(), LabError> {
        match &self.state {
            State::Off | State::Firmware { .. } => self.unplug(spec),
            State::Crashed {
                network: Some((_, until)),
            } if *until <= Instant::now() => {
                self.unplug(spec)?;
                self.state = State::Crashed { network: None };
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

impl Running {
    /// Ends the first process, and with it the kernel ends all others. The booting process is its parent and sees its end only
    /// when no process is left.
    fn end(mut self, name: &str) -> Result<File, LabError> {
        let _ = kill_process(self.first, Signal::KILL);
        let deadline = Instant::now() + BOOT_LIMIT;
        loop {
            match self
                .booter
                .try_wait()
                .during(|| format!("wait for the end of {name}"))?
            {
                Some(_) => return Ok(self.network),
                None if Instant::now() > deadline => {
                    return Err(LabError::TooLate {
                        what: format!("the processes of {name} did not end"),
                        limit_ms: BOOT_LIMIT.as_millis() as u64,
                    });
                }
                None => thread::sleep(Duration::from_micros(300)),
            }
        }
    }
}
