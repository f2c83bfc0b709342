//! Runs one operation on a systemd unit, in a process of its own that the caller kills when the timeout expires.
//!
//! So nothing here gives up by itself. Whatever waits says on standard error what it waits for, because users see the last such line
//! after a timeout.
//!
//! [`mod@unit`], [`record`], [`server`] and [`daemons`] are pure. They judge what [`manager`] hears from systemd, and what [`machine`]
//! reads from the kernel. [`guards`] keeps everybody else from starting the units.

mod bus;
mod daemons;
mod drop_ins;
pub mod guards;
mod hang;
mod health;
mod init_script;
mod journal;
mod machine;
mod manager;
mod record;
mod server;
mod stall;
mod stop;
mod timer;
mod unit;

use crate::{
    call::{Call, Failure},
    learning::{self, Moment},
};
use manager::{Job, Manager};
use ocf_runner::{
    OcfCode,
    systemd::{Request, Verb},
};
use std::{
    thread::sleep,
    time::{Duration, Instant},
};
use unit::Unit;

/// The pause between two looks at something that has not happened yet.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a unit must stay up if systemd calls it started before it has proved anything.
const FIRST_MOMENTS: Duration = Duration::from_millis(500);
/// How far before a monitor the quotes from the journal may begin.
const JOURNAL_OF_A_MONITOR: Duration = Duration::from_secs(30);

/// How far the dependencies of a unit are searched for the one that has failed.
const MOST_DEPENDENCY_LEVELS: usize = 4;

/// One operation on one unit.
#[derive(Clone, Debug)]
struct Operation {
    request: Request,
    call: Call,
    manager: Manager,
    began: Instant,
}

/// Runs `systole agent systemd WORDS…`.
pub(crate) fn run(words: &[&str], call: &Call) -> Result<OcfCode, Failure> {
    let wrong = || Failure::new(OcfCode::ErrArgs, "to operate a unit, use ocf-runner");
    let request = Request::parse(words).ok_or_else(wrong)?;
    let operation = Operation {
        manager: Manager::at(&request.systemd_dir),
        request,
        call: call.clone(),
        began: Instant::now(),
    };
    operation.run().map(|()| OcfCode::Success)
}

impl Operation {
    fn run(&self) -> Result<(), Failure> {
        let verb = self.request.verb;
        if !self.manager.runs() {
            let code = match verb {
                // Without systemd, no unit can be running.
                Verb::Monitor | Verb::Adopt => OcfCode::ErrInstalled,
                _ => OcfCode::ErrGeneric,
            };
            return Err(Failure::new(code, manager::ABSENT));
        }
        match verb {
            Verb::Monitor | Verb::Adopt => self.monitor(),
            Verb::Start => self.start(),
            Verb::Stop => stop::run(self),
            Verb::Reload => self.manager.run(Job::Reload, self.name()),
            Verb::Keep => Ok(drop_ins::keep(self)?),
            Verb::LoadDropIns => Ok(drop_ins::load_in_turn(self)?),
            Verb::Learn => Ok(learning::watch(&self.call, || {
                self.is_resource(self.name())
            })?),
        }
    }

    fn name(&self) -> &str {
        &self.request.unit
    }

    fn monitor(&self) -> Result<(), Failure> {
        let (unit, loss) = health::confirmed_loss(self, self.settled()?)?;
        let since = self.began.elapsed() + JOURNAL_OF_A_MONITOR;
        if let Some(loss) = loss {
            let text = format!("unit is active without its server: {}", loss.reason);
            return Err(journal::quoted_in(text.into(), &loss.unit, since));
        }
        let left = match unit.is_down() {
            true => machine::left_over(&unit),
            false => Vec::new(),
        };
        let Some((code, text)) = unit.failure(&left) else {
            if self.request.verb == Verb::Adopt {
                drop_ins::adopt(self, &unit);
                self.learn(Moment::Monitor, &unit);
                if let Some(text) = timer::is_job(self)
                    .then(|| timer::follow(self, &unit))
                    .flatten()
                {
                    return Err(Failure::new(OcfCode::Degraded, text));
                }
            }
            return stall::failure(self, &unit).map_or(Ok(()), |text| Err(text.into()));
        };
        let has_ended = unit.is("deactivating")
            || unit.is("failed")
            || unit.is("inactive") && self.is_resource(self.name());
        // No stop may follow, as after a move by hand in maintenance. The unit must not keep its permit then. But if the cluster takes no
        // action on a failure, the resource stays on this node, and only the administrator can start it again.
        let stays = self.call.is_recurring()
            && matches!(self.call.meta("on_fail"), Some("ignore" | "block"));
        if self.request.verb == Verb::Adopt && code == OcfCode::NotRunning && !stays {
            drop_ins::withdraw_permit(self);
        }
        Err(match has_ended && left.is_empty() {
            true => journal::quoted_in(Failure::new(code, text), &unit.id, since),
            false => Failure::new(code, text),
        })
    }

    fn start(&self) -> Result<(), Failure> {
        let explained =
            |failure, unit: &str| journal::quoted_in(failure, unit, self.began.elapsed());
        drop_ins::protect(self);
        let unit = drop_ins::load(self);
        self.learn(Moment::Start, &unit);
        self.open_sockets(&unit);
        if timer::is_job(self) && unit.is_down() {
            timer::take_over(self, &unit)?;
        }
        if let Err(failure) = self.manager.run(Job::Start, self.name()) {
            let unit = self.manager.look_or_guess(self.name());
            return Err(
                match self.failed_dependency(&unit, MOST_DEPENDENCY_LEVELS) {
                    Some((cause, defect)) => {
                        let text = format!(
                            "the start of {} has failed, because it needs {}, which {defect}",
                            unit.name, cause.name
                        );
                        explained(Failure::new(failure.code, text), &cause.id)
                    }
                    None => explained(failure, &unit.id),
                },
            );
        }
        // Only now has systemd loaded the units that this one pulls in, with their order.
        if drop_ins::protect(self) {
            drop_ins::load(self);
        }
        let mut unit = self.settled()?;
        if unit.is_started_on_trust() {
            sleep(FIRST_MOMENTS);
            unit = self.settled()?;
        }
        let (unit, loss) = health::confirmed_loss(self, unit)?;
        if let Some(loss) = loss {
            let text = format!("the unit has started without a server: {}", loss.reason);
            return Err(explained(text.into(), &loss.unit));
        }
        let failure = unit.failure_after_start();
        failure.map_or(Ok(()), |text| Err(explained(text.into(), &unit.id)))
    }

    /// Returns a unit that a failed start has needed and has not got, with what is wrong with it.
    fn failed_dependency(&self, unit: &Unit, levels: usize) -> Option<(Unit, String)> {
        let names = unit.required.iter().filter(|_| levels > 0);
        let required = names.map(|name| self.manager.look_or_guess(name));
        required.filter(Unit::is_down).find_map(|needed| {
            let deeper = self.failed_dependency(&needed, levels - 1);
            deeper.or_else(|| needed.defect().map(|defect| (needed, defect)))
        })
    }

    /// Has the files of the unit watched, and those of the units that stop with it.
    fn learn(&self, moment: Moment, unit: &Unit) {
        let related = unit.grouped().chain(&unit.triggers).chain([&unit.id]);
        let request = Request {
            verb: Verb::Learn,
            ..self.request.clone()
        };
        learning::begin(
            &self.call,
            moment,
            related.cloned().collect(),
            &request.arguments(),
        );
    }

    /// Opens the sockets that the boot would have opened without their guards. The unit may get its connections in no other way.
    fn open_sockets(&self, unit: &Unit) {
        for name in unit.sockets().filter(|_| unit.is_down()) {
            let socket = self.manager.look_or_guess(name);
            if socket.knows_drop_in(guards::GUARD)
                && socket.is_pulled_in
                && let Err(failure) = self.manager.run(Job::Start, name)
            {
                eprintln!("{}", failure.text);
            }
        }
    }

    /// Waits until the unit is no longer starting or stopping. A unit that stops without a job has lost its main process. Its other
    /// processes get only a moment, because they may stay for as long as `TimeoutStopSec=` allows.
    fn settled(&self) -> Result<Unit, String> {
        let mut moments = 0;
        loop {
            let unit = self.manager.look(self.name())?;
            moments += u32::from(unit.is("deactivating") && !unit.has_job);
            if unit.is("activating") || unit.is("deactivating") && moments < 3 {
                eprintln!("the unit is still starting or stopping: {}", unit.summary());
            } else if unit.is_down() && unit.has_job {
                eprintln!("the unit is waiting for its turn to start");
            } else {
                return Ok(unit);
            }
            sleep(PAUSE);
        }
    }

    /// Whether the cluster manages a unit. Such a unit has its own monitor and its own stop.
    fn is_resource(&self, unit: &str) -> bool {
        drop_ins::is_managed(&self.manager, unit)
    }
}
