//! Tells the relay's guard whether the replicas have the primary's commits. No question here waits for the binary log's lock.

use super::{
    binary_log::NOTHING,
    facts::Counters,
    instance::Instance,
    rules::confirmations::{Counts, Tally},
    sql::Session,
};
use crate::{
    programs::in_seconds,
    replicated::{guard, log},
};
use protocol::copies::Advice;
use replication::hold::Sample;
use serde::{Deserialize, Serialize};
use std::{
    path::PathBuf,
    thread::{self, JoinHandle},
};

const ANSWER_S: u64 = 3;
/// How long the sensor's own commit may wait for a replica before another is tried.
const COMMIT_S: u64 = 3_600;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Access {
    socket: PathBuf,
    user: String,
    password: Option<String>,
    /// The server has this id for as long as it is the primary.
    server_id: u32,
}

pub(crate) struct Sensor {
    access: Access,
    session: Session,
    tally: Tally,
    /// The thread that has made the sensor's last commit.
    committer: Option<JoinHandle<()>>,
}

impl Instance {
    /// Has the relay guard the primary with this `server_id`. Returns the problem if it cannot.
    pub(super) fn guard(&mut self, server_id: u32) -> Result<Option<Advice>, String> {
        let server = self.server().ok_or("MariaDB has ended")?;
        let access = Access {
            socket: server.socket(),
            user: self.settings.admin_user.clone(),
            password: self.settings.admin_password.clone(),
            server_id,
        };
        guard::begin(self, access, server.port().ok_or("MariaDB has ended")?)
    }

    /// Ends the guard of a server that takes no more commits.
    pub(super) fn end_guard(&self) {
        guard::end::<Self, _>(&self.call);
    }
}

impl guard::Sensor for Sensor {
    type Access = Access;

    fn open(access: &Access) -> Result<Self, String> {
        let (password, until) = (access.password.as_deref(), in_seconds(ANSWER_S));
        let mut session = Session::local(&access.socket, &access.user, password, until)?;
        session.check_room(until)?;
        Ok(Self {
            access: access.clone(),
            session,
            tally: Tally::default(),
            committer: None,
        })
    }

    fn sample(&mut self) -> Result<Sample, String> {
        // The server reads its counters one by one, so the commit that waits may be counted already. One that waits later is not.
        let first = self.count()?;
        let second = first.is_waiting.then(|| self.count()).transpose()?;
        let counts = second.filter(|it| !it.is_waiting).unwrap_or(first);
        // This comes last, because a demoted server stops waiting although no replica may have its last commits.
        let query = "SELECT @@global.server_id AS id";
        let rows = self.session.rows(query, in_seconds(ANSWER_S))?;
        if rows.first().map(|it| it.number("id")) != Some(self.access.server_id) {
            return Err("the server is not the primary".to_owned());
        }
        let sample = self.tally.note(counts);
        if self.tally.needs_commit() && self.committer.iter().all(JoinHandle::is_finished) {
            let access = self.access.clone();
            let committer = thread::Builder::new().spawn(move || log(commit_nothing(&access)));
            self.committer = committer.ok();
        }
        Ok(sample)
    }
}

impl Sensor {
    fn count(&mut self) -> Result<Counts, String> {
        let until = in_seconds(ANSWER_S);
        let counters = Counters::ask(&mut self.session, "Rpl_semi_sync_master_", until)?;
        Ok(Counts {
            commits_wait: counters.get("status") == 1,
            releases: counters.get("no_times"),
            acknowledged: counters.get("yes_tx"),
            unacknowledged: counters.get("no_tx"),
            is_waiting: counters.get("wait_sessions") > 0,
        })
    }
}

/// Makes a commit that changes nothing, and that a replica acknowledges. A demotion shuts it out like that of any client.
fn commit_nothing(access: &Access) -> Result<(), String> {
    let (password, until) = (access.password.as_deref(), in_seconds(COMMIT_S));
    let mut session = Session::as_client(&access.socket, &access.user, password, until)?;
    Ok(session.run(&[NOTHING], until)?)
}
