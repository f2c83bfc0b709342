//! Finds the way to the servers on other nodes, and asks them how far they are.

use super::{
    account,
    facts::Facts,
    instance::Instance,
    rules::{advice::Hints, gtid::Position},
    sql::{Error, Session},
};
use crate::programs::{MOMENT, Mishap};
use crate::replicated::{
    Shell as _,
    trial::Refusal,
    ways::{self, Way},
};
use replication::{Nodes, Position as _, Record, wait_any::Survey};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// The number of the error with which a server refuses an account or its password.
const ACCESS_DENIED: u16 = 1045;
/// How long a login may take while nothing waits for it.
const TRIAL: Duration = Duration::from_secs(5);

/// The server on another node.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    node: String,
    way: Way,
    /// The port that a firewall of that node must leave open for this way.
    open_port: u16,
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
    ) -> Result<Answer, Error> {
        let (host, mut session) = self.connect(patience)?;
        let until = Instant::now() + patience;
        loop {
            let facts = session.attempt(|it| Facts::ask(it, Instant::now() + patience))?;
            if suffices(&facts) || Instant::now() >= until {
                let port = self.way.port;
                return Ok(Answer { host, port, facts });
            }
            thread::sleep(MOMENT);
        }
    }

    /// Tries the node's links in turn. A refusal by the server tells more than the silence of another link.
    pub(super) fn connect(&self, patience: Duration) -> Result<(String, Session), Error> {
        let mut telling = Error {
            mishap: Mishap::Failed("its address is not known".to_owned()),
            code: None,
        };
        for host in &self.way.hosts {
            let until = Instant::now() + patience;
            match Session::remote((host, self.way.port), account::USER, &self.password, until) {
                Ok(session) => return Ok((host.clone(), session)),
                Err(error) if telling.code.is_none() => telling = error,
                Err(_) => {}
            }
        }
        Err(telling)
    }

    pub(super) fn try_login(&self) -> Result<(), Refusal> {
        self.connect(TRIAL).map(drop).map_err(|error| Refusal {
            is_of_password: error.code == Some(ACCESS_DENIED),
            text: error.into(),
        })
    }

    /// Whether a replica with this source takes the present way to the server.
    pub(super) fn is_at(&self, (host, port): &(String, u16)) -> bool {
        *port == self.way.port && self.way.hosts.contains(host)
    }

    /// What a person does about an error that the agent on the node `me` has got.
    pub(super) fn remedy(&self, me: &str, error: &Error) -> String {
        let (node, port, user) = (&self.node, self.open_port, account::USER);
        match error.code {
            Some(_) => format!("let the server on {node} take the login of the account {user}"),
            None => format!(
                "let {me} reach port {port} on {node} and log in within a moment, which may need the option skip_name_resolve"
            ),
        }
    }
}

/// Asks several servers at once, and returns the answers of those that give one.
pub(super) fn ask_all(
    peers: &BTreeMap<String, Peer>,
    patience: Duration,
    suffices: impl Fn(&Facts) -> bool + Sync,
) -> BTreeMap<String, Answer> {
    let all = ask_each(peers, patience, suffices).into_iter();
    all.filter_map(|(node, it)| Some((node, it.ok()?)))
        .collect()
}

/// The same, with the errors of the others.
pub(super) fn ask_each(
    peers: &BTreeMap<String, Peer>,
    patience: Duration,
    suffices: impl Fn(&Facts) -> bool + Sync,
) -> BTreeMap<String, Result<Answer, Error>> {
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
            .filter_map(|(node, it)| Some((node, it.join().ok()?)));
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
        let direct = self.direct(node, port)?;
        let way = ways::to(self, node, &direct);
        Ok(self.peer_by(node, &direct, way))
    }

    pub(super) fn peer_by(&self, node: &str, direct: &Way, way: Way) -> Peer {
        Peer {
            node: node.to_owned(),
            open_port: match way == *direct {
                true => direct.port,
                false => ways::exit_port(&self.call, direct.port),
            },
            way,
            password: self.settings.password.clone(),
        }
    }

    /// Where the server of a node listens, if it has this port.
    pub(super) fn direct(&mut self, node: &str, port: u16) -> Result<Way, String> {
        let given = self.call.parameter("addresses").map(str::to_owned);
        let hosts = self
            .cluster()?
            .replication_addresses(given.as_deref(), node);
        Ok(Way { hosts, port })
    }

    /// The address from which the primary that has given this answer sends new copies.
    pub(super) fn sender(
        &mut self,
        record: &Record,
        answer: Answer,
    ) -> Result<(String, u16), String> {
        let (direct, port) = (
            self.direct(&record.primary, record.port)?,
            self.settings.copy_port,
        );
        let Way { hosts, port } = ways::to_port(self, &record.primary, &direct, port);
        match hosts.contains(&answer.host) {
            true => Ok((answer.host, port)),
            false => Ok((hosts.into_iter().next().unwrap_or_default(), port)),
        }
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
