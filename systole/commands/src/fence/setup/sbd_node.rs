//! Prepares this node for an SBD device: initialises new disks, names them in the settings of sbd, and starts the daemon.

use super::{device::Parameters, sbd_disks::Disks};
use crate::{fence::sbd_unit, report::Report};
use cib::options::fencing;
use client::unit;
use client::{
    Failure, exit,
    source::{Source, of_daemon},
};
use diagnosis::status::{Problem, problem};
use sbd::{
    Probe,
    daemon::Daemon,
    settings::{self, FILES, Settings},
};
use serde_json::json;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};
use transport::{
    config::{self, Config},
    durable,
};

/// The agent gets this much time to reach the disks, beyond their message wait.
const AGENT_S: u64 = 60;

/// Everything is checked, and nothing is changed yet.
pub(super) struct SbdNode {
    config: Config,
    paths: Vec<String>,
    disks: Disks,
    /// The file of settings with its new text, if that has to change.
    new_settings: Option<(PathBuf, String)>,
    limit: Duration,
}

impl SbdNode {
    /// Checks the disks in `parameter`, or else those in the settings of sbd, and completes the device's parameters.
    ///
    /// # Errors
    /// sbd could not run with them on this node.
    pub(super) fn plan(
        parameter: &str,
        present: &Parameters,
        given: &mut Parameters,
        limit: Duration,
    ) -> Result<Self, Failure> {
        let config = Config::load(&config::path(None))
            .map_err(|error| Failure::new(exit::CONFIG, error.to_string()))?;
        let mut files = settings_files()?;
        let texts: Vec<&str> = files.iter().map(|(_, text)| text.as_str()).collect();
        let settings = Settings::parse(&texts.join("\n"));
        let named = |of: &Parameters| {
            of.get(parameter)
                .map(|list| settings::disks_of_device(list))
        };
        let paths = named(given).unwrap_or_else(|| settings.disks());
        let disks = Disks::inspect(&paths, &named(present).unwrap_or_default(), limit)?;
        let (file, text) = files.pop().ok_or_else(|| {
            Failure::no_such("sbd is not installed: install the package sbd on every node")
        })?;
        let new_settings = (!are_same(&settings.disks(), &paths))
            .then(|| (file, settings::with_disks(&text, &paths)));
        if new_settings
            .as_ref()
            .is_some_and(|(_, text)| Settings::parse(text).disks() != paths)
        {
            return Err(Failure::new(
                exit::CONFIG,
                "SBD_OPTS names other disks: remove its options -d",
            ));
        }
        check_host(&config, &settings).map_err(|text| Failure::new(exit::CONFIG, text))?;

        let separator = if parameter == settings::AGENT_PARAMETER {
            ","
        } else {
            ";"
        };
        given.insert(parameter.to_owned(), paths.join(separator));
        for option in [fencing::REBOOT_TIMEOUT, fencing::OFF_TIMEOUT] {
            let enough = format!("{}s", 2 * disks.message_wait_s() + AGENT_S);
            given.entry(option.name.to_owned()).or_insert(enough);
        }
        Ok(Self {
            config,
            paths,
            disks,
            new_settings,
            limit,
        })
    }

    /// Returns whether anything had to be done.
    ///
    /// # Errors
    /// A step has failed. Running the command again continues from there.
    pub(super) fn carry_out(&self, report: &mut Report) -> Result<bool, Failure> {
        let mut has_changed = false;
        let mut begins = |step: &str| {
            has_changed = true;
            report.set("changed", json!(true));
            report.line(step);
        };
        for disk in &self.disks.blank {
            begins(&format!("Initialising the blank disk {disk}."));
            run(Command::new("sbd")
                .args(self.disks.timeout_options())
                .args(["-d", disk, "create"]))?;
        }
        if let Some((file, text)) = &self.new_settings {
            begins(&format!("Setting SBD_DEVICE in {}.", file.display()));
            durable::write(file, text.as_bytes(), 0o644)
                .map_err(|error| Failure::new(exit::IO, error.to_string()))?;
        }
        if Daemon::find().is_none() {
            begins("Starting sbd on this node.");
            // The daemon would do this too, but gives up if a slow disk needs longer for it than the watchdog's time-out.
            for disk in &self.paths {
                run(Command::new("sbd").args(["-d", disk, "allocate", &self.config.node.name]))?;
            }
            run(Command::new("systemctl").args(["enable", "sbd.service"]))?;
            // sbd refuses a start by hand. Starting a unit that is active starts only what it requires.
            run(Command::new("systemctl").args(["start", unit::UNIT]))?;
        }
        Ok(has_changed)
    }

    /// Gives the cluster time to learn that sbd runs here. If it does not, the check of the device says so.
    ///
    /// # Errors
    /// crmd does not answer.
    pub(super) fn wait_until_known(
        &self,
        source: &mut Source,
        device: &str,
    ) -> Result<(), Failure> {
        let began = Instant::now();
        loop {
            let live = source.live()?.view().map_err(of_daemon)?;
            let is_barred = live.barred_devices(&live.node).any(|id| id == device);
            if !is_barred || began.elapsed() > self.limit {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(500));
        }
    }

    /// Lists what is left to do on this node and on the others. `command` sets up the same device again.
    pub(super) fn gaps(&self, nodes: &[String], command: &str) -> Vec<Problem> {
        let own = &self.config.node.name;
        let reason = match Probe::new(own, &self.config.paths.run_dir).look(self.limit) {
            Ok(Some(listener)) if are_same(&listener.disks, &self.paths) => None,
            Ok(Some(_)) => Some("sbd still watches the disks that it was started with".to_owned()),
            Ok(None) => Some("sbd does not run (see 'journalctl -u sbd')".to_owned()),
            Err(reason) => Some(reason),
        };
        let here = reason.map(|reason| {
            problem(
                format!("On {own}, {reason}."),
                "to start sbd anew, which moves the resources away: systemctl restart systole",
            )
        });
        let others = nodes
            .iter()
            .filter(|node| *node != own && !self.disks.have_slot_of(node));
        let others = others.map(|node| {
            problem(
                format!("{node} does not run sbd with these disks yet."),
                format!("on {node}: {command}"),
            )
        });
        here.into_iter().chain(others).collect()
    }
}

fn are_same(these: &[String], those: &[String]) -> bool {
    BTreeSet::from_iter(these) == BTreeSet::from_iter(those)
}

fn settings_files() -> Result<Vec<(PathBuf, String)>, Failure> {
    let files = FILES.map(|file| Path::new("/").join(file));
    let read = |file: PathBuf| match cib::store::read_text(&file) {
        Ok(text) => Ok((file, text)),
        Err(error) => Err(Failure::new(
            exit::NO_INPUT,
            format!("cannot read {}: {error}", file.display()),
        )),
    };
    files
        .into_iter()
        .filter(|file| file.exists())
        .map(read)
        .collect()
}

fn check_host(config: &Config, settings: &Settings) -> Result<(), String> {
    if !unit::runs_this_node() && Daemon::find().is_none() {
        return Err(format!(
            "sbd is started with {}, which does not run this node: start sbd yourself (docs/shared-storage.md)",
            unit::UNIT
        ));
    }
    match settings.watchdog() {
        None => Err("the settings of sbd switch its watchdog off, so a node that hangs would not be reset: set SBD_WATCHDOG_DEV".to_owned()),
        Some(device) if !Path::new(device).exists() => Err(format!("sbd needs a watchdog, and there is no {device}: load its driver, also at boot")),
        Some(device) if sbd_unit::crmd_has_the_watchdog(config, settings) => Err(format!(
            "sbd needs {device}, which Systole uses itself: run 'systole cluster stop', remove [watchdog] from systole.toml, and start again"
        )),
        Some(_) => Ok(()),
    }
}

fn run(command: &mut Command) -> Result<(), Failure> {
    let reason = match command.output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(
        exit::ERROR,
        format!("{command:?} failed: {reason}"),
    ))
}
