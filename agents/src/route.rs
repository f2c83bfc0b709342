//! The part of the agent `hetzner-failover-ip` that asks the fencing daemon, and keeps the cluster's record of where the address leads.
//!
//! Every action prints the server to which the address is routed. The record must name an order before that is sent, because
//! the node may die with it. An action never fails because the record cannot be written.

mod notes;

use crate::call::Call;
use cib::routes::{Attempt, Outcome, Purpose, Record, UNSETTLED_S, is_same_server};
use client::{daemon::DaemonError, exit, fencing::Fencing, time};
use notes::Notes;
use std::{
    error::Error as _,
    net::IpAddr,
    thread::sleep,
    time::{Duration, Instant},
};

/// The time for a question without whose answer the action can do.
const BRIEFLY: Duration = Duration::from_secs(3);
/// The part of a start's time that is kept for the record.
const FOR_RECORD: Duration = Duration::from_secs(1);
/// The first and the longest pause between two attempts, unless the daemon names one.
const PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// How often a start that waits looks whether the cluster still wants it.
const BETWEEN_LOOKS: Duration = Duration::from_secs(3);
/// How long a fencing daemon that restarts is waited for.
const RESTART: Duration = Duration::from_secs(10);

struct Route<'c> {
    call: &'c Call,
    address: IpAddr,
    /// The main address of this node's server.
    server: IpAddr,
    until: Instant,
    notes: Notes,
}

/// Takes the action, its seconds, an option that tells the agent's stand-in what to do, and this node's server.
pub(crate) fn run(words: &[&str], call: &Call) -> Result<(), String> {
    let [action, seconds, _, server] = *words else {
        return Err("expected: ACTION SECONDS --to|--on SERVER".to_owned());
    };
    let read = |text: &str| {
        text.parse::<IpAddr>()
            .map_err(|_| format!("'{text}' is not an address"))
    };
    let ip = call.parameter("ip").unwrap_or_default();
    let mut route = Route {
        call,
        address: read(ip)?,
        server: read(server)?,
        until: Instant::now()
            + Duration::from_secs(seconds.parse::<u32>().unwrap_or(0).max(1).into()),
        notes: Notes::read(call, ip),
    };
    let server = match action {
        "start" => route.start(),
        "monitor" => route.monitor(),
        "probe" => route.probe(),
        _ => route.look(Purpose::Routine, route.left()),
    }?;
    println!("{}", if server.is_empty() { "none" } else { &server });
    Ok(())
}

impl Route<'_> {
    fn start(&mut self) -> Result<String, String> {
        let before = self.notes.record();
        if before.order.is_none() && before.node.as_deref() == Some(self.notes.me()) {
            // Somebody may have switched it while nothing was watching.
            match self.look(Purpose::Change, BRIEFLY) {
                Ok(server) if !self.is_own(&server, &before) => {}
                Ok(server) => return Ok(server),
                Err(_) => return Ok(before.server.unwrap_or_else(|| self.server.to_string())),
            }
            self.notes.claim();
            return self.switch(&self.notes.record());
        }
        self.notes.claim();
        self.switch(&before)
    }

    /// Makes attempts until the address leads here. `before` is the record that holds if no order has an effect.
    fn switch(&mut self, before: &Record) -> Result<String, String> {
        let former = Vec::from_iter(before.home().into_iter().chain(before.node.as_deref()));
        let purpose = match self.notes.has_lost(&former) {
            true => Purpose::Failover,
            false => Purpose::Change,
        };
        let mut attempt = Attempt::new(self.address, Some(self.server), purpose);
        let (mut pause, mut ordered, mut answered) = (PAUSE, None, Instant::now());
        let mut course = Course::default();
        loop {
            attempt.insists = is_recent(before) && before.home() != Some(self.notes.me());
            let began = Instant::now();
            let outcome = match self.attempt(&attempt, self.left().saturating_sub(FOR_RECORD)) {
                Ok(outcome) => {
                    answered = Instant::now();
                    outcome
                }
                // A long attempt shows that the daemon has only just gone.
                Err(error) if began.elapsed() > BRIEFLY => {
                    answered = Instant::now();
                    unanswered(&error, true)
                }
                Err(error) => unanswered(&error, answered.elapsed() < RESTART),
            };
            ordered = outcome.has_ordered.then_some(began).or(ordered);
            course.add(&outcome);
            let Some(problem) = outcome.problem else {
                let server = outcome.server.unwrap_or_default();
                let is_switch = ordered.filter(|_| !attempt.insists);
                self.notes
                    .confirm(&server, is_switch.map(|at| at.elapsed()), outcome.is_open);
                return Ok(server);
            };
            if outcome.has_ordered || course.problem.is_empty() {
                course.problem.clone_from(&problem);
            }
            let fallback = course.record_after_failure(before, self.notes.me());
            let wait = outcome.retry_ms.map(|ms| match ms {
                0 => pause,
                ms => Duration::from_millis(ms),
            });
            // A pause that the daemon has asked for is no sign of its absence.
            let slept = wait.filter(|it| *it > PAUSE).unwrap_or_default();
            if !wait.is_some_and(|wait| self.waits(wait, fallback.as_ref())) {
                if let Some(record) = &fallback {
                    self.notes.write(record);
                }
                return Err(match course.problem == problem {
                    true => problem,
                    false => format!("{}; {problem}", course.problem),
                });
            }
            (pause, answered) = (LONGEST_PAUSE.min(2 * pause), answered + slept);
        }
    }

    /// Waits for the next attempt. Returns false if the time is up, or if the service can return to the node that has its traffic.
    fn waits(&mut self, pause: Duration, fallback: Option<&Record>) -> bool {
        let due = Instant::now() + pause;
        loop {
            let usable = self.left().saturating_sub(2 * FOR_RECORD);
            if usable.is_zero() || fallback.is_some_and(|it| self.notes.would_return(it)) {
                return false;
            }
            let rest = due.saturating_duration_since(Instant::now());
            sleep(rest.min(usable).min(BETWEEN_LOOKS));
            if rest <= usable.min(BETWEEN_LOOKS) {
                return true;
            }
        }
    }

    fn monitor(&mut self) -> Result<String, String> {
        let record = self.notes.record();
        let purpose = match record.order {
            Some(_) => Purpose::Change,
            None => Purpose::Routine,
        };
        let server = self.look(purpose, self.left())?;
        if !self.is_own(&server, &record) {
            // The service stays, and the next start must not trust the record.
            self.notes.claim();
        } else if !is_recent(&record) {
            self.notes.confirm(&server, None, false);
        }
        Ok(server)
    }

    /// Finds out whether the address of a route that runs nowhere leads here.
    fn probe(&mut self) -> Result<String, String> {
        let record = self.notes.record();
        if !self.notes.is_followed() || is_recent(&record) || self.notes.runs_somewhere() {
            return Ok(String::new());
        }
        let server = self.look(Purpose::Change, BRIEFLY)?;
        if is_same_server(&server, &self.server.to_string()) {
            self.notes.confirm(&server, None, false);
        }
        Ok(server)
    }

    /// The provider may know this node's server by a name that only an earlier answer has told.
    fn is_own(&self, server: &str, record: &Record) -> bool {
        let is_mine = record.node.as_deref() == Some(self.notes.me());
        is_same_server(server, &self.server.to_string())
            || is_mine && record.server.as_deref() == Some(server)
    }

    fn look(&mut self, purpose: Purpose, limit: Duration) -> Result<String, String> {
        let attempt = Attempt::new(self.address, None, purpose);
        let outcome = self.attempt(&attempt, limit.min(self.left()));
        outcome
            .map_err(|error| client::source::of_daemon(error).text)?
            .result()
    }

    fn attempt(&mut self, attempt: &Attempt, limit: Duration) -> Result<Outcome, DaemonError> {
        let device = self.call.parameter("device").unwrap_or_default();
        let outcome = Fencing::connect()?.try_route(device, attempt, limit.max(PAUSE))?;
        self.notes.tell(outcome.shortage);
        Ok(outcome)
    }

    fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

/// What the attempts of one start have shown so far.
#[derive(Default)]
struct Course {
    /// The server that was last seen to have the address.
    server: Option<String>,
    /// An order may have taken effect unseen.
    is_open: bool,
    /// What went wrong with the last order.
    problem: String,
}

impl Course {
    fn add(&mut self, outcome: &Outcome) {
        self.is_open = outcome.is_open || self.is_open && outcome.server.is_none();
        self.server = outcome.server.clone().or(self.server.take());
    }

    /// The record if the start ends now. `None`: the address may have moved, so the note of this node's order has to stay.
    fn record_after_failure(&self, before: &Record, me: &str) -> Option<Record> {
        // What has become of an earlier order of this node, its daemon knows.
        let is_own = before.order.as_ref().is_some_and(|(node, _)| node == me);
        let mut record = before.clone();
        match (&self.server, &before.server) {
            _ if self.is_open => return None,
            (Some(seen), Some(known)) if seen != known => return None,
            (Some(_), Some(_)) if is_own || !is_recent(before) => record.order = None,
            _ => {}
        }
        Some(record)
    }
}

/// Whether the order in a record may still take effect.
fn is_recent(record: &Record) -> bool {
    let age_s = record
        .order
        .as_ref()
        .map(|(_, at_s)| time::now_s().saturating_sub(*at_s));
    age_s.is_some_and(|s| s.saturating_abs() < UNSETTLED_S)
}

/// A start outlasts a restart of the fencing daemon, which may have sent an order before.
fn unanswered(error: &DaemonError, has_patience: bool) -> Outcome {
    let (text, is_away, is_open) = match error {
        // The daemon's own answers have no source; a broken connection has one.
        DaemonError::Status(status) => {
            (status.message().to_owned(), status.source().is_some(), true)
        }
        other => (
            other.to_string(),
            other.exit_code() == exit::DISCONNECTED,
            false,
        ),
    };
    let mut outcome = Outcome::of(Err(text));
    outcome.is_open = is_open;
    outcome.retry_ms = (is_away && has_patience).then_some(PAUSE.as_millis() as u64);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_start_takes_its_order_back_only_if_the_address_cannot_have_moved() {
        const SURE: &str = "203.0.113.7 node=a server=192.0.2.1";
        let doubtful = format!("{SURE} ordered-by=b at=5");
        let after = |before: &str, attempts: &[(Option<&str>, bool)]| {
            let mut course = Course::default();
            for (server, is_open) in attempts {
                let mut outcome = Outcome::default();
                (outcome.server, outcome.is_open) = (server.map(str::to_owned), *is_open);
                course.add(&outcome);
            }
            let record = course.record_after_failure(&Record::read(before), "c");
            record.map(|it| it.to_string())
        };
        let (unmoved, sure) = ((Some("192.0.2.1"), false), Some(SURE.to_owned()));
        assert_eq!(after(SURE, &[(None, false)]), sure, "nothing has arrived");
        assert_eq!(after(SURE, &[(None, true), (None, false)]), None);
        assert_eq!(after(SURE, &[(None, true), unmoved]), sure);
        assert_eq!(after(SURE, &[(Some("192.0.2.9"), false)]), None);
        assert_eq!(after(&doubtful, &[unmoved]), sure);
        let recent = |node| format!("{SURE} ordered-by={node} at={}", time::now_s());
        assert_eq!(after(&recent("c"), &[unmoved]), sure);
        assert_ne!(after(&recent("b"), &[unmoved]), sure);
        assert_eq!(after(&doubtful, &[(None, false)]), Some(doubtful.clone()));
    }
}
