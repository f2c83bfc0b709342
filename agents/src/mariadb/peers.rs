//! Asks the servers on other nodes how far they are.

use super::{
    account,
    facts::Facts,
    instance::Instance,
    prepared,
    rules::{advice::Hints, gtid::Position, prepared::Xids},
    sql::Session,
};
use crate::programs::{MOMENT, Mishap};
use crate::replicated::Shell as _;
use replication::{Nodes, Position as _, wait_any::Survey};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// The server on another node.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    hosts: Vec<String>,
    pub(super) port: u16,
    password: String,
}

/// What another server has said, and the address at which it has answered.
pub(super) struct Answer {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) facts: Facts,
}

impl Peer {
    /// Asks until the answer `suffices`, or the time is over. Returns the last answer.
    pub(super) fn ask(
        &self,
        patience: Duration,
        suffices: impl Fn(&Facts) -> bool,
    ) -> Result<Answer, Mishap> {
        let (host, mut session) = self.connect(patience)?;
        let until = Instant::now() + patience;
        loop {
            let facts = Facts::ask(&mut session, Instant::now() + patience)?;
            if suffices(&facts) || Instant::now() >= until {
                let port = self.port;
                return Ok(Answer { host, port, facts });
            }
            thread::sleep(MOMENT);
        }
    }

    /// Returns the prepared XA transactions, and what the server says after it has listed them.
    pub(super) fn prepared(&self, patience: Duration) -> Result<(Xids, Facts), Mishap> {
        let ((_, mut session), until) = (self.connect(patience)?, Instant::now() + patience);
        let xids = prepared::list(&mut session, until)?;
        Ok((xids, Facts::ask(&mut session, until)?))
    }

    /// Tries the node's links in turn.
    fn connect(&self, patience: Duration) -> Result<(String, Session), Mishap> {
        let mut last = Mishap::Failed("its address is not known".to_owned());
        for host in &self.hosts {
            let until = Instant::now() + patience;
            match Session::remote((host, self.port), account::USER, &self.password, until) {
                Ok(session) => return Ok((host.clone(), session)),
                Err(mishap) => last = mishap,
            }
        }
        Err(last)
    }
}

/// Asks several servers at once, and returns the answers of those that give one.
pub(super) fn ask_all(
    peers: &BTreeMap<String, Peer>,
    patience: Duration,
    suffices: impl Fn(&Facts) -> bool + Sync,
) -> BTreeMap<String, Answer> {
    thread::scope(|scope| {
        let ask = |(node, peer): (&String, &Peer)| {
            let (peer, suffices) = (peer.clone(), &suffices);
            let asking =
                thread::Builder::new().spawn_scoped(scope, move || peer.ask(patience, suffices));
            Some((node.clone(), asking.ok()?))
        };
        let all = Vec::from_iter(peers.iter().filter_map(ask));
        let answers = all
            .into_iter()
            .filter_map(|(node, it)| Some((node, it.join().ok()?.ok()?)));
        answers.collect()
    })
}

/// Waits until these servers have received all transactions up to the barrier, or the time is over. Returns how far they are then.
pub(super) fn survey(
    peers: &BTreeMap<String, Peer>,
    barrier: Position,
    patience: Duration,
) -> Survey<Position> {
    let has_reached = |facts: &Facts| facts.received().is_some_and(|it| it.covers(&barrier));
    let received = received(&ask_all(peers, patience, has_reached));
    Survey { barrier, received }
}

/// The positions of the servers that know theirs.
pub(super) fn received(answers: &BTreeMap<String, Answer>) -> BTreeMap<String, Position> {
    let known = |(node, it): (&String, &Answer)| Some((node.clone(), it.facts.received()?.clone()));
    answers.iter().filter_map(known).collect()
}

impl Instance {
    /// The server of a node, if it listens on this port.
    pub(super) fn peer(&mut self, node: &str, port: u16) -> Result<Peer, String> {
        let given = self.call.parameter("addresses").map(str::to_owned);
        let hosts = self
            .cluster()?
            .replication_addresses(given.as_deref(), node);
        let password = self.settings.password.clone();
        Ok(Peer {
            hosts,
            port,
            password,
        })
    }

    /// The servers of those of these nodes that report one.
    pub(super) fn peers(&mut self, nodes: &Nodes) -> Result<BTreeMap<String, Peer>, String> {
        let reports = self.cluster()?.reports();
        let ports = nodes
            .iter()
            .filter_map(|node| Some((node, Hints::of(reports.get(node)?).port?)));
        ports
            .map(|(node, port)| Ok((node.clone(), self.peer(node, port)?)))
            .collect()
    }
}
