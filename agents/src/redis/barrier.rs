//! Finds out for the [proxy](super::proxy) when the awaited replicas have every write that the primary has made so far.
//!
//! Redis counts a write in its offset before it sends the answer. So an answer may be released once the replicas have confirmed an offset
//! that was read after that answer. Only the offsets in `ROLE` decide. `WAIT` counts any replica, and serves only to have the replicas
//! confirm at once. All answers that wait when a round begins share that round.

use super::{config::Login, proxy::Shared};
use crate::{replicated::relay::locked, scratch::now_ms};
use replication::Nodes;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::{TcpStream, UnixStream},
    sync::{mpsc, oneshot},
    task::yield_now,
    time::{sleep, timeout},
};

/// From version 7.2 on, `WAIT` waits only for what its own connection has added to the replication. A message on a shard channel adds
/// something, and reaches neither the disk nor a subscriber of a pattern.
const CHANNEL: &str = "__systole__:barrier";
/// What a `WAIT` that blocks adds to the offset: `REPLCONF GETACK *`.
const GETACK_BYTES: u64 = 37;
/// The timeout of a `WAIT`, in milliseconds.
const WAIT_MS: &str = "50";
/// A round that takes longer may be held up by `CLIENT PAUSE`. It is given up, so that reads go on.
const STALL: Duration = Duration::from_millis(500);
const RETRY: Duration = Duration::from_millis(50);

/// The names and addresses under which the primary may list each replica, by its node.
pub(super) type Awaited = BTreeMap<String, Vec<String>>;

/// How the barrier reaches the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) place: Place,
    pub(super) logins: Vec<Login>,
    /// The names that the commands have on this server.
    pub(super) role: String,
    pub(super) wait: String,
    pub(super) publish: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Place {
    Socket(PathBuf),
    Tcp(String, u16),
}

/// What a primary answers to `ROLE`.
#[derive(Debug)]
struct Offsets {
    own: u64,
    /// The name or the address of each replica that is online, and what it has confirmed.
    links: Vec<(String, u64)>,
}

/// The strings and numbers of a reply, or the server's error.
type Reply = Result<Vec<String>, String>;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    access: Access,
    /// The server has not refused the message yet.
    may_publish: bool,
    /// Between these two offsets lies only what the barrier itself has added.
    padding: (u64, u64),
    /// The last round has met new writes, so the next one probably will.
    is_busy: bool,
}

struct Barrier {
    shared: Arc<Shared>,
    connection: Option<Connection>,
    /// The last round has found a replica, and no connection is older than that.
    is_demoted: bool,
}

/// Releases the answers that wait, round after round.
pub(super) async fn run(
    shared: Arc<Shared>,
    mut answers: mpsc::UnboundedReceiver<oneshot::Sender<()>>,
) {
    let (mut orders, mut batch) = (shared.order.subscribe(), Vec::new());
    let mut barrier = Barrier {
        shared,
        connection: None,
        is_demoted: false,
    };
    loop {
        // A connection is kept ready, because the server may later refuse new ones.
        if barrier.connection.is_none() && orders.borrow().awaited.is_some() {
            barrier.connect().await;
        }
        let is_ready = barrier.connection.is_some() || orders.borrow().awaited.is_none();
        tokio::select! {
            biased;
            first = answers.recv() => batch.extend(first),
            _ = orders.changed() => continue,
            () = sleep(4 * RETRY), if !is_ready => continue,
        }
        // The other answers that have arrived join this round.
        yield_now().await;
        batch.extend(std::iter::from_fn(|| answers.try_recv().ok()));
        barrier.confirm().await;
        *locked(&barrier.shared.lagging) = None;
        // A client may have left.
        batch.drain(..).for_each(|it| _ = it.send(()));
    }
}

impl Barrier {
    /// Returns when the answers that were read before may be sent, or when their connections have been ended.
    async fn confirm(&mut self) {
        let mut target = None;
        while self.shared.order.borrow().awaited.iter().flatten().count() > 0 {
            let Some(connection) = &mut self.connection else {
                if !self.connect().await {
                    sleep(RETRY).await;
                }
                continue;
            };
            match connection.confirm(&self.shared, &mut target).await {
                Ok(is_primary) => {
                    // Somebody else has demoted the server. It answers as a replica until the agent has seen that.
                    if !is_primary && !self.is_demoted {
                        self.shared.end_connections();
                    }
                    self.is_demoted = !is_primary;
                    return;
                }
                // The next login finds out whether that lasts.
                Err(_) => (self.connection, self.is_demoted) = (None, false),
            }
        }
    }

    async fn connect(&mut self) -> bool {
        let order = self.shared.order.borrow().clone();
        let opened = Connection::open(&order.access).await;
        let mut trouble = locked(&self.shared.trouble);
        let since_ms = trouble.take().map_or_else(now_ms, |it| it.0);
        match opened {
            // Another server may have taken the place of the one that has made the writes.
            Ok(connection) => self.connection = order.server.is_alive().then_some(connection),
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
            Err(error) => *trouble = Some((since_ms, error.to_string())),
        }
        self.connection.is_some()
    }
}

impl Connection {
    /// Takes the first login that may run `ROLE` and `WAIT`.
    async fn open(access: &Access) -> io::Result<Self> {
        let mut refusal = None;
        for login in &access.logins {
            match Self::log_in(access, login).await {
                Ok(connection) => return Ok(connection),
                Err(error) => _ = refusal.get_or_insert(error),
            }
        }
        Err(refusal.unwrap_or_else(|| io::Error::other("there is no login")))
    }

    async fn log_in(access: &Access, login: &Login) -> io::Result<Self> {
        let stream: Box<dyn Stream> = match &access.place {
            Place::Socket(path) => Box::new(UnixStream::connect(path).await?),
            Place::Tcp(host, port) => {
                let stream = TcpStream::connect((&**host, *port)).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
        };
        let mut connection = Self {
            stream: BufReader::new(stream),
            access: access.clone(),
            may_publish: true,
            padding: (0, 0),
            is_busy: false,
        };
        if let Some(password) = &login.password {
            let words = ["auth"].into_iter().chain(login.user.as_deref());
            let words = Vec::from_iter(words.chain([&**password]));
            connection.send(&[&words]).await?;
            connection.reply().await?.map_err(refused)?;
        }
        let commands: [&[&str]; 2] = [&[&access.role], &[&access.wait, "0", "1"]];
        connection.send(&commands).await?;
        connection.reply().await?.map_err(refused)?;
        match connection.reply().await? {
            // A replica has no `WAIT`, and says so after it has judged the rights.
            Err(text) if !text.starts_with("ERR WAIT") => Err(refused(text)),
            _ => Ok(connection),
        }
    }

    /// Waits until the awaited replicas have reached the `target`, which is the present offset unless it is given. Returns whether the
    /// server is a primary.
    async fn confirm(&mut self, shared: &Shared, target: &mut Option<u64>) -> io::Result<bool> {
        let awaited = || shared.order.borrow().awaited.iter().flatten().count();
        let mut seen = match self.is_busy {
            true => self.prompt(awaited(), target).await?,
            false => {
                let role = self.access.role.clone();
                self.send(&[&[&role]]).await?;
                self.offsets().await?
            }
        };
        let mut is_prompted = self.is_busy;
        while let Some(offsets) = seen {
            let target = *target.get_or_insert(self.last_write(offsets.own));
            let lagging = offsets.lagging(shared.order.borrow().awaited.as_ref(), target);
            if lagging.is_empty() {
                return Ok(true);
            }
            // Replicas that are not awaited may have confirmed already.
            let reached = offsets.links.iter().filter(|it| it.1 >= target).count();
            let count = reached + lagging.len();
            {
                let mut noted = locked(&shared.lagging);
                *noted = Some((noted.take().map_or_else(now_ms, |it| it.0), lagging));
            }
            seen = match std::mem::replace(&mut is_prompted, true) {
                false => self.prompt(count, &mut Some(target)).await?,
                true => self.wait(count, &offsets).await?,
            };
        }
        Ok(false)
    }

    /// Has the replicas confirm at once, and waits a moment for so many. The server runs the commands before `WAIT` without a break.
    async fn prompt(
        &mut self,
        count: usize,
        target: &mut Option<u64>,
    ) -> io::Result<Option<Offsets>> {
        let (access, count) = (&self.access, count.to_string());
        let (role, wait) = ([&*access.role], [&*access.wait, &count, WAIT_MS]);
        let request = match self.may_publish {
            true => encode(&[&role, &[&access.publish, CHANNEL, ""], &role, &wait, &role]),
            false => encode(&[&role, &wait, &role]),
        };
        let round = async {
            self.stream.write_all(&request).await?;
            let Some(before) = self.offsets().await? else {
                return Err(io::ErrorKind::Interrupted.into());
            };
            let mut published = before.own;
            if self.may_publish {
                self.may_publish = self.reply().await?.is_ok();
                published = self.offsets().await?.map_or(0, |it| it.own);
            }
            // It fails if the server is demoted meanwhile, which the next reply shows.
            let _ = self.reply().await?;
            let after = self.offsets().await?;
            let last_write = self.last_write(before.own);
            target.get_or_insert(last_write);
            self.is_busy = last_write != self.padding.0;
            self.padding = match &after {
                Some(it) if it.own == published + GETACK_BYTES => (last_write, it.own),
                _ => (last_write, published),
            };
            Ok(after)
        };
        timeout(STALL, round).await?
    }

    /// Waits a moment for more confirmations.
    async fn wait(&mut self, count: usize, last: &Offsets) -> io::Result<Option<Offsets>> {
        // Without the message, `WAIT` may block only if it cannot succeed.
        let (count, ms) = match self.may_publish {
            true => (count.to_string(), WAIT_MS),
            false => ((last.links.len() + 1).to_string(), "1"),
        };
        let request = encode(&[&[&self.access.wait, &count, ms], &[&self.access.role]]);
        self.stream.write_all(&request).await?;
        self.reply().await?.map_err(refused)?;
        self.offsets().await
    }

    /// The offset that the replicas must reach while the primary is at this one.
    fn last_write(&self, offset: u64) -> u64 {
        let (start, end) = self.padding;
        if offset == end { start } else { offset }
    }

    async fn send(&mut self, commands: &[&[&str]]) -> io::Result<()> {
        self.stream.write_all(&encode(commands)).await
    }

    /// Reads the reply to `ROLE`. Returns nothing for a replica.
    async fn offsets(&mut self) -> io::Result<Option<Offsets>> {
        let words = self.reply().await?.map_err(refused)?;
        let number = |word: &String| word.parse().map_err(io::Error::other);
        match &words[..] {
            [role, own, links @ ..] if role == "master" => {
                let links = links.as_chunks().0.iter();
                let links =
                    links.map(|[name, _, confirmed]| Ok((name.clone(), number(confirmed)?)));
                Ok(Some(Offsets {
                    own: number(own)?,
                    links: links.collect::<io::Result<_>>()?,
                }))
            }
            _ => Ok(None),
        }
    }

    /// None of the strings that these commands return has a line break.
    async fn reply(&mut self) -> io::Result<Reply> {
        let (mut words, mut line, mut missing) = (Vec::new(), String::new(), 1);
        let mut is_string = false;
        while missing > 0 {
            line.clear();
            self.stream.read_line(&mut line).await?;
            let text = line.strip_suffix("\r\n");
            let text =
                text.ok_or_else(|| io::Error::other("the server has closed the connection"))?;
            match text.split_at_checked(1) {
                _ if std::mem::take(&mut is_string) => words.push(text.to_owned()),
                Some(("$", _)) => (is_string, missing) = (true, missing + 1),
                Some(("*", count)) => {
                    missing += count.parse::<usize>().map_err(io::Error::other)?
                }
                Some(("-", error)) => return Ok(Err(error.to_owned())),
                other => words.extend(other.map(|(_, word)| word.to_owned())),
            }
            missing -= 1;
        }
        Ok(Ok(words))
    }
}

impl Offsets {
    /// The awaited replicas that have not confirmed the target. One that is not connected never has, because a primary without
    /// replicas may stop counting its writes.
    fn lagging(&self, awaited: Option<&Awaited>, target: u64) -> Nodes {
        let has_it = |names: &[String]| {
            let mut links = self.links.iter();
            links.any(|(name, confirmed)| *confirmed >= target && names.contains(name))
        };
        let all = awaited.into_iter().flatten();
        let lagging = all.filter(|(_, names)| !has_it(names));
        lagging.map(|(node, _)| node.clone()).collect()
    }
}

fn encode(commands: &[&[&str]]) -> Vec<u8> {
    let mut all = ::redis::pipe();
    for words in commands {
        all.add_command(::redis::Cmd::new()).arg(words);
    }
    all.get_packed_pipeline()
}

/// A server that runs a long script or loads its data will answer later.
fn refused(text: String) -> io::Error {
    match text.starts_with("BUSY") || text.starts_with("LOADING") {
        true => io::Error::new(io::ErrorKind::ResourceBusy, text),
        false => io::Error::other(text),
    }
}
