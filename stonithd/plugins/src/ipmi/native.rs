//! One order to a BMC with the crate ipmi-rs: IPMI 2.0 with cipher suite 3 or 17, in a session of its own.
//!
//! The crate blocks the calling thread, so each call has a thread of its own.

use super::{
    Order,
    session::{Failure, Link},
    settings::Settings,
    suite::{Accepted, Suite},
};
use crate::{THREADS, Until, fault::Fault};
use ipmi_rs::{
    Ipmi, IpmiError,
    connection::{CompletionErrorCode, IpmiCommand, Message, NetFn},
};
use std::{
    collections::VecDeque,
    convert::Infallible,
    io::ErrorKind,
    sync::{Arc, Weak},
    thread::sleep,
    time::Duration,
};
use stonithd_core::Power;
use tokio::{sync::oneshot, time::timeout};

/// Command numbers (IPMI 2.0, tables G-1 and 28-1).
const CHASSIS_STATUS: u8 = 0x01;
const CHASSIS_CONTROL: u8 = 0x02;
const SET_PRIVILEGE: u8 = 0x3b;

/// Chassis control: power off at once. (5 would be a soft shutdown, which a node may ignore.)
const DOWN: u8 = 0;
const UP: u8 = 1;
const CYCLE: u8 = 0x02;

/// How many logins may go unanswered.
const LOGINS: u8 = 3;

/// How long a login or a command is repeated while the BMC is busy, and the pause in between.
const BUSY_MS: u64 = 10_000;
const PAUSE: Duration = Duration::from_millis(500);

type Answer = Result<Power, Fault>;

/// Carries out one order.
///
/// # Errors
/// The reason, and whether `ipmitool` could do better.
pub(super) async fn ask(
    settings: &Settings,
    accepted: &Accepted,
    address: &str,
    order: Order,
    until: Until,
) -> Answer {
    let accepted = accepted.clone();
    in_thread(settings, address, until, move |caller, answer| {
        // The answer is sent before the session is closed. Its receiver may be gone by now.
        match caller.log_in(&accepted) {
            Ok(mut ipmi) => {
                let _ = answer.send(caller.carry_out(&mut ipmi, order));
                ipmi.release().close();
            }
            Err(fault) => drop(answer.send(Err(fault))),
        }
    })
    .await
}

/// Checks without a login that a BMC answers.
///
/// # Errors
/// The reason.
pub(super) async fn greet(settings: &Settings, address: &str, until: Until) -> Result<(), Fault> {
    let greeted = in_thread(settings, address, until, |caller, answer| {
        let _ = answer.send(caller.greet().map(drop));
    });
    greeted.await
}

async fn in_thread<T: Send + 'static>(
    settings: &Settings,
    address: &str,
    until: Until,
    work: impl FnOnce(Caller, oneshot::Sender<Result<T, Fault>>) + Send + 'static,
) -> Result<T, Fault> {
    let (answer, answered) = oneshot::channel();
    let waits = Arc::new(());
    let caller = Caller {
        settings: settings.clone(),
        address: address.to_owned(),
        until,
        waits: Arc::downgrade(&waits),
    };
    THREADS.run(move || work(caller, answer));
    match timeout(until.left(), answered).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) | Err(_) => Err(Fault::uncertain(explain(
            settings,
            address,
            Failure::Silence,
        ))),
    }
}

struct Caller {
    settings: Settings,
    address: String,
    until: Until,
    waits: Weak<()>,
}

impl Caller {
    fn greet(&self) -> Result<(Link, Option<bool>), Fault> {
        let (settings, address) = (&self.settings, &self.address);
        let link = Link::to(settings, address, self.until, self.waits.clone());
        let greeted = link.and_then(|link| link.greet(settings.level()));
        // No login is involved yet, so another one would not help.
        greeted.map_err(|failure| Fault::passing(explain(settings, address, failure)))
    }

    /// Logs in, and tries again for a while if the BMC has no free session. Some give that status for a suite that they lack.
    fn log_in(&self, accepted: &Accepted) -> Result<Ipmi<Link>, Fault> {
        let (settings, address) = (&self.settings, &self.address);
        let limit = self.until.within(BUSY_MS);
        loop {
            let mut refusals = Vec::new();
            if let Some(link) = self.try_suites(accepted, &mut refusals)? {
                return Ok(Ipmi::new(link));
            }
            if !refusals.iter().any(|(_, f)| matches!(f, Failure::Full)) {
                let explained = refusals.into_iter().map(|(suite, failure)| {
                    let fault = explain(settings, address, failure);
                    format!("{fault} (with cipher suite {suite})")
                });
                return Err(Fault::of_login(explained.collect::<Vec<_>>().join("; ")));
            }
            if limit.left() <= 2 * PAUSE {
                return Err(explain(settings, address, Failure::Full));
            }
            sleep(PAUSE);
        }
    }

    /// Logs in with the first suite for which the BMC opens a session. Until then no user is named, so nobody is locked out.
    /// A login whose answer is lost is begun anew. `None`: every suite is among the refusals.
    fn try_suites(
        &self,
        accepted: &Accepted,
        refusals: &mut Vec<(Suite, Failure)>,
    ) -> Result<Option<Link>, Fault> {
        let (settings, address) = (&self.settings, &self.address);
        let mut suites = VecDeque::from(accepted.to_try(settings, address));
        let mut unanswered = 0;
        while let Some(suite) = suites.pop_front() {
            match self.link()?.open(suite, settings.level()) {
                Ok(opened) => {
                    accepted.note(settings, address, suite);
                    match opened.log_in(settings) {
                        Ok(link) => return Ok(Some(link)),
                        Err(Failure::Silence) => suites.push_front(suite),
                        Err(failure) => return Err(explain(settings, address, failure)),
                    }
                }
                // Silence may be its way of refusing a suite.
                Err(Failure::Silence) => suites.push_back(suite),
                Err(failure @ Failure::Network(_)) => {
                    return Err(explain(settings, address, failure));
                }
                Err(refusal) => {
                    refusals.push((suite, refusal));
                    continue;
                }
            }
            unanswered += 1;
            if unanswered == LOGINS {
                return Err(explain(settings, address, Failure::Silence));
            }
        }
        Ok(None)
    }

    /// Returns a new link to a BMC that has IPMI 2.0, on which no late answer to an earlier login can arrive.
    fn link(&self) -> Result<Link, Fault> {
        match self.greet()? {
            (_, Some(false)) => Err(Fault::lasting(format!(
                "the BMC at {} reports that it supports only IPMI 1.5: set lanplus=0, but only if you trust the network path",
                self.address
            ))),
            (link, _) => Ok(link),
        }
    }

    fn carry_out(&self, ipmi: &mut Ipmi<Link>, order: Order) -> Answer {
        if order != Order::Status {
            let level = vec![self.settings.level().into()];
            match self.send(ipmi, &Raw(NetFn::App, SET_PRIVILEGE, level)) {
                // The user or the channel does not have that level.
                Err(IpmiError::Failed {
                    completion_code: CompletionErrorCode::CommandSpecific(0x80 | 0x81),
                    ..
                }) => return Err(self.not_privileged()),
                raised => raised.map_err(|e| self.failed(e))?,
            };
        }
        let (word, wanted) = match order {
            Order::Status | Order::Rehearse => return self.status(ipmi),
            Order::Switch(Power::Off) => (DOWN, Power::Off),
            Order::Switch(Power::On) => (UP, Power::On),
            Order::Cycle => (CYCLE, Power::On),
        };
        match self.send(ipmi, &Raw(NetFn::Chassis, CHASSIS_CONTROL, vec![word])) {
            Ok(_) => Ok(wanted),
            // Some BMCs report an error if the machine is already in the wanted state.
            Err(e @ IpmiError::Failed { .. }) => match self.status(ipmi) {
                Ok(power) if power == wanted => Ok(wanted),
                _ => Err(self.failed(e)),
            },
            Err(e) => Err(self.failed(e)),
        }
    }

    fn status(&self, ipmi: &mut Ipmi<Link>) -> Answer {
        let state = self.send(ipmi, &Raw(NetFn::Chassis, CHASSIS_STATUS, Vec::new()));
        match state.map_err(|e| self.failed(e))?.first().map(|s| s & 1) {
            Some(0) => Ok(Power::Off),
            Some(_) => Ok(Power::On),
            None => Err(Fault::of_login(format!(
                "the BMC at {} reports no power state",
                self.address
            ))),
        }
    }

    /// Sends a command, and repeats it for a while if the BMC is busy.
    fn send(
        &self,
        ipmi: &mut Ipmi<Link>,
        command: &Raw,
    ) -> Result<Vec<u8>, IpmiError<Failure, Infallible>> {
        let limit = self.until.within(BUSY_MS);
        loop {
            match ipmi.send_recv(command.clone()) {
                Err(IpmiError::Failed {
                    completion_code, ..
                }) if is_busy(completion_code) && limit.left() > 2 * PAUSE => sleep(PAUSE),
                answer => return answer,
            }
        }
    }

    /// Explains why a command was not carried out.
    fn failed(&self, error: IpmiError<Failure, Infallible>) -> Fault {
        let address = &self.address;
        match error {
            IpmiError::Connection(failure) => explain(&self.settings, address, failure),
            IpmiError::Failed {
                completion_code: CompletionErrorCode::InsufficientPrivilege,
                ..
            } => self.not_privileged(),
            IpmiError::Failed {
                completion_code, ..
            } => Fault::lasting(format!(
                "the BMC at {address} refuses the command: {completion_code:?}"
            )),
            e => Fault::of_login(format!(
                "the BMC at {address} sent an unexpected answer: {e:?}"
            )),
        }
    }

    fn not_privileged(&self) -> Fault {
        Fault::lasting(format!(
            "user '{}' of the BMC at {} may not switch the power: it needs at least operator privileges",
            self.settings.user, self.address
        ))
    }
}

/// Whether a completion code (table 5-2) says that the command was not carried out, and may succeed in a moment.
fn is_busy(code: CompletionErrorCode) -> bool {
    matches!(
        code,
        CompletionErrorCode::NodeBusy | CompletionErrorCode::ResponseUnavailable { .. }
    )
}

fn explain(settings: &Settings, address: &str, failure: Failure) -> Fault {
    let bmc = format!("the BMC at {address}");
    match failure {
        Failure::Network(e) if e.kind() == ErrorKind::ConnectionRefused => Fault::lasting(format!(
            "{address} answers, but not to IPMI: enable IPMI over LAN in the BMC"
        )),
        Failure::Network(e) => Fault::passing(format!("{bmc} cannot be reached: {e}")),
        Failure::Silence => Fault::of_login(format!("{bmc} does not answer")),
        Failure::Full => Fault::passing(format!(
            "{bmc} has no free session: something else is logged in to it too often"
        )),
        Failure::Rejected => Fault::refused_login(format!(
            "{bmc} rejects user '{}': the name or password is wrong, or the user is no {} there (see privlvl)",
            settings.user, settings.privilege
        )),
        Failure::WrongKey => Fault::of_login(format!(
            "{bmc} accepts the password, but has another key Kg (see hexadecimal_kg)"
        )),
        Failure::Weakened => Fault::of_login(format!(
            "{bmc} offers less protection than was asked for, so its answers could be forged"
        )),
        Failure::Refused(status) => {
            Fault::of_login(format!("{bmc} refuses a session with status {status:#04x}"))
        }
    }
}

/// A command that the crate does not provide.
#[derive(Clone)]
struct Raw(NetFn, u8, Vec<u8>);

impl From<Raw> for Message {
    fn from(Raw(function, command, data): Raw) -> Self {
        Self::new_request(function, command, data)
    }
}

impl IpmiCommand for Raw {
    type Output = Vec<u8>;
    type Error = Infallible;

    fn parse_success_response(data: &[u8]) -> Result<Self::Output, Self::Error> {
        Ok(data.to_vec())
    }
}
