//! What systemd says about a unit at one moment, and what follows from that alone.

use ocf_runner::OcfCode;
use std::path::Path;

/// The properties of a unit. Words such as `active` and `forking` are those of systemd's D-Bus interface.
#[derive(Clone, Debug, Default)]
pub(super) struct Unit {
    /// The name under which it was asked for, which may be an alias. Our files are kept under this name.
    pub(super) name: String,
    /// Its real name, under which the journal has its lines.
    pub(super) id: String,
    pub(super) load_state: String,
    pub(super) active_state: String,
    /// When its state last changed, as at a start or a reload, by the monotonic clock.
    pub(super) changed_us: u64,
    pub(super) has_job: bool,
    /// `Type=`.
    pub(super) kind: String,
    /// How its last run has ended, such as `success` or `signal`.
    pub(super) result: String,
    pub(super) exit_status: Option<i32>,
    /// Its main process, while it has one.
    pub(super) main_pid: Option<i32>,
    /// Its last main process, or 0 if it had none. Only a service has this property.
    pub(super) exec_main_pid: Option<i32>,
    pub(super) control_group: String,
    pub(super) kill_mode: String,
    pub(super) forbids_sigkill: bool,
    pub(super) remains_after_exit: bool,
    /// The file from which a generator has made the unit; empty for other units.
    pub(super) source_path: String,
    pub(super) fragment_path: String,
    pub(super) is_enabled: bool,
    /// Another unit starts it, as `sockets.target` starts an enabled socket.
    pub(super) is_pulled_in: bool,
    pub(super) drop_in_paths: Vec<String>,
    /// The arguments of its conditions, such as a path.
    pub(super) conditions: Vec<String>,
    /// Its files have changed since systemd has read them.
    pub(super) needs_reload: bool,
    /// The units that start with it: `Requires=`, `Wants=` and `BindsTo=`.
    pub(super) pulled_in: Vec<String>,
    /// The units without which it does not start: `Requires=`, `Requisite=` and `BindsTo=`.
    pub(super) required: Vec<String>,
    /// The units that stop with it, because they are `PartOf=` it or `BindsTo=` it.
    pub(super) parts: Vec<String>,
    /// The sockets, timers and path units that can start it.
    pub(super) triggered_by: Vec<String>,
    /// The units that it can start.
    pub(super) triggers: Vec<String>,
    /// The next time in the calendar of a timer, in microseconds since the epoch; 0 if there is none.
    pub(super) next_elapse_us: u64,
}

/// Whether a name is that of a service or a target. Only those can have a server or group other units.
pub(super) fn is_service_or_target(name: &str) -> bool {
    name.ends_with(".service") || name.ends_with(".target")
}

impl Unit {
    pub(super) fn is(&self, active_state: &str) -> bool {
        self.active_state == active_state
    }

    pub(super) fn is_down(&self) -> bool {
        self.is("inactive") || self.is("failed")
    }

    pub(super) fn is_forking(&self) -> bool {
        self.kind == "forking"
    }

    pub(super) fn is_init_script(&self) -> bool {
        self.is_forking() && !self.source_path.is_empty()
    }

    /// Whether systemd calls it started even if its server fails right away.
    pub(super) fn is_started_on_trust(&self) -> bool {
        matches!(&*self.kind, "simple" | "exec" | "idle") || self.is_init_script()
    }

    /// Whether systemd leaves all but the main process running at a stop. For an init script, systemd's generator chooses that, so it
    /// does not mean that the script's author wants the server to survive.
    pub(super) fn leaves_children(&self) -> bool {
        matches!(&*self.kill_mode, "process" | "none")
    }

    pub(super) fn forbids_signals(&self) -> bool {
        self.kill_mode == "none"
    }

    /// Whether its server can die, or keep running after a stop, without systemd noticing.
    pub(super) fn hides_its_server(&self) -> bool {
        let has_no_main_process = self.is_forking() && self.exec_main_pid == Some(0);
        self.remains_after_exit || self.is_init_script() || has_no_main_process
    }

    /// Whether systemd has read a drop-in of this name.
    pub(super) fn knows_drop_in(&self, name: &str) -> bool {
        let mut paths = self.drop_in_paths.iter();
        paths.any(|path| Path::new(path).ends_with(name))
    }

    /// Returns the units that it groups, which both start and stop with it.
    pub(super) fn grouped(&self) -> impl Iterator<Item = &String> {
        let all = self.parts.iter();
        all.filter(|it| is_service_or_target(it) && self.pulled_in.contains(it))
    }

    /// Returns the sockets that can start it.
    pub(super) fn sockets(&self) -> impl Iterator<Item = &String> {
        self.triggered_by
            .iter()
            .filter(|it| it.ends_with(".socket"))
    }

    /// Whether a process in the control group of this stopped unit should have ended. systemd gives up on a process when its own
    /// timeout has passed, and calls the unit failed or inactive (safety.md, 38).
    pub(super) fn should_have_ended(&self, pid: i32) -> bool {
        match self.leaves_children() {
            // Such a unit leaves all but its main process running on purpose, as sshd does with its sessions.
            true => self.exec_main_pid == Some(pid),
            // A unit that is no service, such as a mount, may have started helpers that serve other mounts too.
            false => self.exec_main_pid.is_some() || self.is("failed"),
        }
    }

    /// Returns the result of a monitor for a unit that does not run. `left` are its processes that should have ended.
    pub(super) fn failure(&self, left: &[i32]) -> Option<(OcfCode, String)> {
        let (load, active) = (&*self.load_state, &*self.active_state);
        Some(match (load, active) {
            (_, "active" | "reloading" | "refreshing") => return None,
            _ if !left.is_empty() => (
                OcfCode::ErrGeneric,
                format!("unit is {active}: its processes still run: {}", list(left)),
            ),
            (_, "deactivating") => (
                OcfCode::ErrGeneric,
                format!(
                    "unit has ended with the result '{}'{}: {}",
                    self.result,
                    self.killing(),
                    self.summary()
                ),
            ),
            ("not-found" | "bad-setting" | "error", _) => {
                (OcfCode::ErrInstalled, format!("unit is {load}"))
            }
            (_, "inactive" | "failed" | "maintenance") => (
                OcfCode::NotRunning,
                format!("unit is {active}{}", self.killing()),
            ),
            _ => (
                OcfCode::ErrGeneric,
                format!("systemd reports an unknown state: {}", self.summary()),
            ),
        })
    }

    /// Returns why a start has failed although its job has succeeded.
    pub(super) fn failure_after_start(&self) -> Option<String> {
        if self.is("inactive") && self.kind == "oneshot" {
            let text =
                "the unit has finished and exited; as a resource it needs RemainAfterExit=yes";
            return Some(text.to_owned());
        }
        (self.is_down() || self.is("deactivating")).then(|| {
            format!(
                "the unit ended as soon as it was started{}: {}",
                self.killing(),
                self.summary()
            )
        })
    }

    /// Describes a job that has just ended with this result.
    pub(super) fn job_failure(&self, verb: &str, result: &str) -> String {
        let failed = format!("the {verb} of {} has failed", self.name);
        match result {
            "dependency" => format!("{failed}, because a unit that it needs has failed"),
            "invalid" => format!("{failed}, because the unit is not active"),
            "failed" if matches!(&*self.result, "" | "success") => failed,
            "failed" => format!(
                "{failed} with the result '{}'{}",
                self.result,
                self.killing()
            ),
            _ => format!("{failed} with the result '{result}'"),
        }
    }

    /// Returns the end of a sentence that says what has killed its server. It is empty if nothing has.
    pub(super) fn killing(&self) -> String {
        match (&*self.result, self.exit_status.filter(|it| *it > 0)) {
            ("oom-kill", _) => ", because the kernel has killed it for lack of memory".to_owned(),
            ("signal" | "core-dump" | "watchdog", Some(number)) => {
                format!(
                    ", because {} has killed its server",
                    crate::programs::signal_name(number)
                )
            }
            _ => String::new(),
        }
    }

    /// Says why a start of this unit cannot have succeeded just now, if that is so.
    pub(super) fn defect(&self) -> Option<String> {
        match &*self.load_state {
            "loaded" if self.is("failed") => Some(format!(
                "has failed with the result '{}'{}",
                self.result,
                self.killing()
            )),
            "loaded" if self.name.ends_with(".device") && self.is("inactive") => {
                Some("has not appeared".to_owned())
            }
            "loaded" | "" => None,
            state => Some(format!("is {state}")),
        }
    }

    /// Returns the properties that tell people most about its state.
    pub(super) fn summary(&self) -> String {
        let status = self.exit_status.map(|it| it.to_string());
        let all = [
            ("Result", &*self.result),
            ("ExecMainStatus", status.as_deref().unwrap_or_default()),
            ("LoadState", &self.load_state),
            ("ActiveState", &self.active_state),
        ];
        let known = all.into_iter().filter(|(_, value)| !value.is_empty());
        list(known.map(|(name, value)| format!("{name}={value}")))
    }
}

/// Joins words with spaces.
pub(super) fn list(words: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(words.into_iter().map(|it| it.to_string())).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_monitor_goes_by_the_state_and_by_the_processes_that_are_left() {
        let code = |load: &str, active: &str, left: &[i32]| {
            let unit = Unit {
                load_state: load.to_owned(),
                active_state: active.to_owned(),
                ..Unit::default()
            };
            unit.failure(left).map_or(OcfCode::Success, |it| it.0)
        };
        assert_eq!(code("loaded", "active", &[]), OcfCode::Success);
        assert_eq!(code("not-found", "active", &[]), OcfCode::Success);
        assert_eq!(code("loaded", "failed", &[]), OcfCode::NotRunning);
        assert_eq!(code("loaded", "failed", &[7]), OcfCode::ErrGeneric);
        assert_eq!(code("loaded", "deactivating", &[]), OcfCode::ErrGeneric);
        assert_eq!(code("not-found", "inactive", &[]), OcfCode::ErrInstalled);
        assert_eq!(code("", "nonsense", &[]), OcfCode::ErrGeneric);
    }

    #[test]
    fn a_failure_names_the_signal() {
        let unit = Unit {
            active_state: "failed".to_owned(),
            result: "core-dump".to_owned(),
            exit_status: Some(11),
            ..Unit::default()
        };
        let told = "unit is failed, because SIGSEGV has killed its server";
        assert_eq!(unit.failure(&[]).unwrap().1, told);
    }

    #[test]
    fn a_stop_spares_the_helpers_of_a_mount_and_the_sessions_of_a_server() {
        let ended = |kill_mode: &str, exec_main_pid| {
            let unit = Unit {
                active_state: "inactive".to_owned(),
                kill_mode: kill_mode.to_owned(),
                exec_main_pid,
                ..Unit::default()
            };
            [7, 8].map(|pid| unit.should_have_ended(pid))
        };
        assert_eq!(ended("control-group", Some(7)), [true, true]);
        assert_eq!(ended("process", Some(7)), [true, false]);
        assert_eq!(ended("control-group", None), [false, false]);
    }
}
