//! Compares the data of a replica with the primary's in the background. The engine's module `comparison` decides when, and what counts.
//!
//! A worker on the replica's node leads a round. Through the tunnel it asks a worker on the primary's node. So each server is read
//! only on its own node, and the replication's account needs no right to read the data.

use super::{Driver, Shell as _, log, tunnel::Destination, ways, worker};
use crate::{
    call::{Call, Failure},
    scratch::{self, now_ms},
};
use process::remains::Process;
use protocol::copies::{Advice, Report, State};
use replication::comparison::{Difference, Finding, Next, Outcome, Round, Rounds};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    marker::PhantomData,
    net::{SocketAddrV4, TcpStream},
    os::{fd::AsFd as _, unix::net::UnixStream},
    thread,
    time::Duration,
};

/// The actions of the workers on the replica's node and on the primary's.
pub(super) const COMPARE: &str = "compare";
pub(super) const ANSWER: &str = "answer";

/// How long the primary's worker may take for an answer.
const PATIENCE: Duration = Duration::from_secs(120);

/// A connection to the server on this node, for one round. It must not keep the lock of the operations.
///
/// After an upgrade, the workers of two releases talk to each other. A question that the primary's does not know fails the round.
pub(crate) trait Content: Sized {
    /// Which piece of the data is next. The default is the first.
    type Cursor: Default;
    type Question: Serialize + DeserializeOwned;
    type Answer: Serialize + DeserializeOwned;

    fn open(call: &Call) -> Result<Self, String>;

    /// On the replica's node: compares one piece, which is a fraction of a second of work. Returns the cursor of the next piece, if any.
    fn compare(
        &mut self,
        cursor: &Self::Cursor,
        primary: &mut Primary<Self>,
    ) -> Result<(Finding, Option<Self::Cursor>), String>;

    /// How long [`Self::compare`] has only waited for the replica since this was last asked. That is no work, so no rest follows it.
    fn take_waited_ms(&mut self) -> u64 {
        0
    }

    /// On the primary's node. It must fail if the server is no primary. The replica's node may go silent after any answer, so
    /// whatever an answer leaves open in the server must end by itself.
    fn answer(&mut self, question: Self::Question) -> Result<Self::Answer, String>;
}

/// The worker on the primary's node. Each question and each answer is one line of JSON.
pub(crate) struct Primary<C> {
    stream: BufReader<TcpStream>,
    content: PhantomData<C>,
}

impl<C: Content> Primary<C> {
    pub(crate) fn ask(&mut self, question: &C::Question) -> Result<C::Answer, String> {
        let mut exchange = || -> io::Result<Result<C::Answer, String>> {
            self.stream
                .get_mut()
                .write_all(format!("{}\n", serde_json::to_string(question)?).as_bytes())?;
            let mut line = String::new();
            match self.stream.read_line(&mut line)? {
                0 => Err(io::Error::other("the connection has ended")),
                _ => Ok(serde_json::from_str(&line)?),
            }
        };
        let answer =
            exchange().map_err(|error| format!("the primary's node does not answer: {error}"))?;
        answer.map_err(|text| format!("on the primary: {text}"))
    }
}

/// It is written by the worker while one runs, and otherwise by the operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Progress {
    rounds: Rounds,
    /// Where the next worker reaches the primary's agent.
    entrance: Option<SocketAddrV4>,
}

/// Returns the difference that a round has found. The replica must then leave the record, and get a new copy.
pub(crate) fn difference<D: Driver>(call: &Call) -> Option<Difference> {
    progress::<D>(call).rounds.difference()
}

/// Notes that the data on this node has been replaced by a new copy.
pub(crate) fn note_new_copy<D: Driver>(call: &Call) {
    cancel::<D>(call);
    change::<D, _>(call, |it| it.rounds.note_new_copy());
}

pub(super) fn note_stop<D: Driver>(call: &Call) {
    cancel::<D>(call);
    change::<D, _>(call, |it| it.rounds.note_stop());
}

pub(super) fn note_cleanup<D: Driver>(call: &Call) {
    cancel::<D>(call);
    change::<D, _>(call, |it| it.rounds.note_cleanup());
}

/// Forgets what the rounds have found, because this copy has become the one that the others must equal.
pub(super) fn forget<D: Driver>(call: &Call) {
    cancel::<D>(call);
    change::<D, _>(call, |it| *it = Progress::default());
}

pub(super) fn cancel<D: Driver>(call: &Call) {
    worker::cancel(running::<D>(call));
}

/// Begins a round if one is due, and ends that of a copy that no longer follows the primary.
pub(super) fn tend<D: Driver>(driver: &mut D) -> Result<(), String> {
    let (call, me) = (driver.call().clone(), driver.me()?);
    let cluster = driver.cluster()?;
    let follows = matches!(
        cluster.reports().get(&me).map(|it| it.state),
        Some(State::Synchronous | State::Asynchronous)
    );
    let primaries = cluster.primaries();
    let (true, [primary]) = (follows, &primaries[..]) else {
        cancel::<D>(&call);
        return Ok(());
    };
    if running::<D>(&call).is_some() || !change::<D, _>(&call, |it| it.rounds.is_due(now_ms())) {
        return Ok(());
    }
    let direct = driver.direct_way(primary);
    let Some(entrance) =
        direct.and_then(|it| ways::through_tunnel(driver, primary, &it, Destination::Agent))
    else {
        return Ok(());
    };
    change::<D, _>(&call, |it| it.entrance = Some(entrance));
    scratch::write(
        &scratch::file::<D::State>(&call, COMPARE),
        &worker::spawn::<D>(&call, COMPARE)?,
    )
}

/// Adds what the rounds have found to the report of a replica.
pub(super) fn complete_report<D: Driver>(
    driver: &mut D,
    report: &mut Report,
) -> Result<(), String> {
    if !matches!(report.state, State::Synchronous | State::Asynchronous) {
        return Ok(());
    }
    let rounds = progress::<D>(driver.call()).rounds;
    let cluster = driver.cluster()?;
    report.equal_at_s = rounds.equal_at_s();
    report.problem = report.problem.take().or_else(|| {
        let (service, me, cause) = (cluster.service(), &cluster.me, rounds.failure()?);
        let what =
            format!("The data of {service} on {me} cannot be compared with the primary's: {cause}");
        Some(Advice::new(
            what,
            "correct that; the comparison is tried again by itself",
        ))
    });
    Ok(())
}

/// The worker on the replica's node.
pub(super) fn compare<D: Driver>(call: &Call) -> Result<(), Failure> {
    let (began_at_s, began_ms) = (client::time::now_s(), now_ms());
    let outcome = lead_round::<D>(call).unwrap_or_else(Outcome::Failed);
    change::<D, _>(call, |it| {
        it.rounds
            .note_end(outcome, began_at_s, now_ms() - began_ms, now_ms())
    });
    Ok(())
}

fn lead_round<D: Driver>(call: &Call) -> Result<Outcome, String> {
    let connect = || {
        let stream = TcpStream::connect(
            progress::<D>(call)
                .entrance
                .ok_or(io::ErrorKind::NotFound)?,
        )?;
        stream.set_nodelay(true)?;
        stream
            .set_read_timeout(Some(PATIENCE))
            .map(|()| BufReader::new(stream))
    };
    let stream = connect().map_err(|error| format!("cannot reach the tunnel: {error}"))?;
    let (mut primary, mut content) = (
        Primary {
            stream,
            content: PhantomData,
        },
        D::Content::open(call)?,
    );
    let (mut round, mut cursor) = (Round::default(), Default::default());
    loop {
        let began_ms = now_ms();
        let (finding, next) = content.compare(&cursor, &mut primary)?;
        let worked_ms = (now_ms() - began_ms).saturating_sub(content.take_waited_ms());
        let pause_ms = match (round.note(finding, worked_ms), next) {
            (Next::Differ(what), _) => return Ok(Outcome::Different(what)),
            (Next::Advance(_), None) => return Ok(round.end()),
            (Next::Advance(ms), Some(next)) => {
                cursor = next;
                ms
            }
            (Next::Repeat(ms), _) => ms,
        };
        thread::sleep(Duration::from_millis(pause_ms));
    }
}

/// The worker on the primary's node. Its standard input is a socket.
pub(super) fn answer<D: Driver>(call: &Call) -> Result<(), Failure> {
    let serve = || -> io::Result<()> {
        let mut stream = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut content = D::Content::open(call);
        for line in io::stdin().lines() {
            let question = serde_json::from_str(&line?)
                .map_err(|error| format!("the question is not understood: {error}"));
            let answer = content
                .as_mut()
                .map_err(|text| text.clone())
                .and_then(|it| it.answer(question?));
            stream.write_all(format!("{}\n", serde_json::to_string(&answer)?).as_bytes())?;
        }
        Ok(())
    };
    Ok(serve().map_err(|error| error.to_string())?)
}

fn running<D: Driver>(call: &Call) -> Option<Process> {
    scratch::read::<Option<Process>>(&scratch::file::<D::State>(call, COMPARE))
        .filter(|it| it.is_alive())
}

fn progress<D: Driver>(call: &Call) -> Progress {
    scratch::read(&scratch::file::<D::State>(call, "compared"))
}

fn change<D: Driver, T>(call: &Call, change: impl FnOnce(&mut Progress) -> T) -> T {
    let before = progress::<D>(call);
    let mut after = before.clone();
    let result = change(&mut after);
    if after != before {
        log(scratch::write(
            &scratch::file::<D::State>(call, "compared"),
            &after,
        ));
    }
    result
}
