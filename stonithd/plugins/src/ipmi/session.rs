//! The connection over which the crate ipmi-rs reaches a BMC: a session of IPMI 2.0 with cipher suite 3 or 17. It blocks the calling
//! thread. Sections are those of the IPMI specification, version 2.0.
//!
//! It replaces the crate's own `Rmcp`, which in version 0.6 logs in only as administrator and without a key Kg, accepts a session
//! without integrity, misreads the status of a login, never resends a packet, and panics on some answers.
//!
//! A BMC has about four sessions, and frees one that was left open after a minute. So whatever is begun here is ended here.
//! There is no login with IPMI 1.5 and none with weaker algorithms, whatever the other side offers.

use super::{
    settings::Settings,
    suite::Suite,
    wire::{self, Keys},
};
use crate::{NO_LIMIT_MS, Until, secret::Secret};
use ipmi_rs::{
    Ipmi, IpmiError,
    app::auth::{GetChannelAuthenticationCapabilities, PrivilegeLevel},
    connection::{Channel, CompletionErrorCode, IpmiConnection, Message, NetFn, Request, Response},
};
use std::{
    io::{self, ErrorKind},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket},
    sync::Weak,
    time::{Duration, Instant},
};

/// The time after which a command is first repeated. It doubles with each repetition.
const PATIENCE: Duration = Duration::from_secs(1);
/// The longest wait for the end of a session, for which no caller waits.
const CLOSE_MS: u64 = 5_000;

const CLOSE_SESSION: u8 = 0x3c;

/// Payload types of the login (13.27.3). The answer to each has the next number.
const OPEN: u8 = 0x10;
const RAKP_1: u8 = 0x12;
const RAKP_3: u8 = 0x14;

/// In a role: look up the user by name alone, who may have a higher privilege than is asked for.
const BY_NAME: u8 = 0x10;
/// The status with which a login is given up (13.24): the integrity check is invalid.
const GIVEN_UP: u8 = 0x0f;

/// Why a session failed.
#[derive(Debug)]
pub(super) enum Failure {
    Network(io::Error),
    Silence,
    /// It has no free session.
    Full,
    /// It does not know the user, has another password, or does not allow the privilege.
    Rejected,
    /// It derives other keys from the same password.
    WrongKey,
    /// It has chosen other algorithms than were asked for.
    Weakened,
    /// It refuses the login with another status.
    Refused(u8),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Network(error)
    }
}

impl Failure {
    /// Translates a status of the login (13.24), in answer to this step.
    fn of_status(step: u8, status: u8) -> Self {
        match (step, status) {
            (_, 0x01 | 0x0b) => Self::Full,
            (RAKP_1 | RAKP_3, 0x09 | 0x0a | 0x0c | 0x0d | 0x0f) => Self::Rejected,
            _ => Self::Refused(status),
        }
    }
}

/// A session that a BMC has opened, in which no user has been named yet.
pub(super) struct Opened {
    link: Link,
    suite: Suite,
    /// Our id for the session, and the BMC's.
    ours: [u8; 4],
    theirs: [u8; 4],
}

/// The way to a BMC. Before the login it carries only what needs no session.
pub(super) struct Link {
    socket: UdpSocket,
    patience: Duration,
    /// How many requests were repeated and may still be answered twice.
    repetitions: u8,
    /// How long it may take over one answer.
    timeout_ms: u64,
    until: Until,
    /// Lives while somebody waits for the result. No request is sent after that: a late order could hit the node's next life.
    caller: Option<Weak<()>>,
    keys: Option<Keys>,
    /// The request that is not answered yet.
    open: Option<Message>,
    /// The number of the last message.
    number: u8,
}

impl IpmiConnection for Link {
    type SendError = Failure;
    type RecvError = Failure;
    type Error = Failure;

    fn send(&mut self, request: &mut Request) -> Result<(), Failure> {
        let data = request.data().to_vec();
        self.begin(Message::new_request(request.netfn(), request.cmd(), data))
    }

    /// Repeats the request until it is answered.
    fn recv(&mut self) -> Result<Response, Failure> {
        let request = self.open.take().ok_or(Failure::Silence)?;
        let mut limit = self.until.within(self.timeout_ms);
        loop {
            let answer = self.wait(&mut limit, Some(self.patience), |link, packet| {
                let bytes = match &link.keys {
                    Some(keys) => keys.open(packet)?,
                    None => wire::from_sessionless(packet)?.to_vec(),
                };
                wire::response(&request, link.number, &bytes)
            });
            match answer? {
                Some(response) => return Ok(response),
                None if limit.left().is_zero() => return Err(Failure::Silence),
                None => self.transmit(&request)?,
            }
            self.patience = self.patience.saturating_mul(2);
            self.repetitions = self.repetitions.saturating_add(1);
        }
    }

    fn send_recv(&mut self, request: &mut Request) -> Result<Response, Failure> {
        self.send(request)?;
        self.recv()
    }
}

impl Link {
    pub(super) fn to(
        settings: &Settings,
        host: &str,
        until: Until,
        caller: Weak<()>,
    ) -> Result<Self, Failure> {
        let address = (host, settings.port).to_socket_addrs()?.next();
        let address = address.ok_or_else(|| io::Error::other("the name has no address"))?;
        let socket = match address {
            SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?,
            SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))?,
        };
        socket.connect(address)?;
        Ok(Self {
            socket,
            patience: PATIENCE,
            repetitions: 0,
            timeout_ms: settings.login_timeout_ms,
            until,
            caller: Some(caller),
            keys: None,
            open: None,
            number: 0,
        })
    }

    /// Asks whether the BMC has IPMI 2.0 (22.13). `None`: it answers, but does not say.
    pub(super) fn greet(self, level: PrivilegeLevel) -> Result<(Self, Option<bool>), Failure> {
        let mut ipmi = Ipmi::new(self);
        let question = GetChannelAuthenticationCapabilities::new(Channel::Current, level);
        let has_version_2 = match ipmi.send_recv(question) {
            Ok(capabilities) => Some(capabilities.ipmi2_connections_supported),
            Err(IpmiError::Connection(failure)) => return Err(failure),
            Err(IpmiError::Failed {
                completion_code: CompletionErrorCode::InvalidDataFieldInRequest,
                ..
            }) => Some(false),
            Err(_) => None,
        };
        Ok((ipmi.release(), has_version_2))
    }

    /// Asks for a session with this suite (13.17).
    pub(super) fn open(mut self, suite: Suite, level: PrivilegeLevel) -> Result<Opened, Failure> {
        let ours = rand::random_range(1..=u32::MAX).to_le_bytes();
        let mut request = [&[u8::from(level), 0, 0], &ours[..]].concat();
        for (kind, algorithm) in (0..).zip(suite.algorithms()) {
            request.extend([kind, 0, 0, 8, algorithm, 0, 0, 0]);
        }
        let (theirs, chosen) = self.step(OPEN, &request, ours, |rest| {
            let (theirs, chosen) = rest.split_first_chunk::<4>()?;
            let algorithm = |at: usize| chosen.get(8 * at + 4).map(|number| number & 0x3f);
            Some((*theirs, [algorithm(0)?, algorithm(1)?, algorithm(2)?]))
        })?;
        let opened = Opened {
            link: self,
            suite,
            ours,
            theirs,
        };
        match chosen == suite.algorithms() {
            true => Ok(opened),
            false => Err(opened.give_up(Failure::Weakened)),
        }
    }

    /// One step of the login. Each request begins with a tag; each answer with that tag, a status, and our id of the session.
    /// OpenBMC refuses with the tag 0. A step is never repeated, because the BMC would choose another random number.
    fn step<T>(
        &mut self,
        kind: u8,
        request: &[u8],
        ours: [u8; 4],
        read: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<T, Failure> {
        let tag = self.next_number();
        let packet = wire::login(kind, &[&[tag], request].concat());
        let read = |_: &Self, packet: &[u8]| match wire::payload(kind + 1, packet)? {
            [of, 0, _, _, rest @ ..] if *of == tag => read(rest.strip_prefix(&ours)?).map(Ok),
            [of, status @ 1..=u8::MAX, ..] if [tag, 0].contains(of) => {
                Some(Err(Failure::of_status(kind, *status)))
            }
            _ => None,
        };
        let mut limit = self.until.within(self.timeout_ms);
        self.socket.send(&packet)?;
        // Without a limit of its own, a step whose answer is lost leaves time for another login.
        let patience = (self.timeout_ms == NO_LIMIT_MS).then(|| self.until.left() / 2);
        let answer = self.wait(&mut limit, patience, read)?;
        answer.unwrap_or(Err(Failure::Silence))
    }

    /// Closes the session, also when the call is over.
    pub(super) fn close(mut self) {
        let Some(request) = self.keys.as_ref().map(closing) else {
            return;
        };
        (self.until, self.caller) = (Until::after(self.timeout_ms.min(CLOSE_MS)), None);
        if let Err(failure) = self.begin(request).and_then(|()| self.recv()) {
            tracing::debug!("a BMC did not close a session, which will time out: {failure:?}");
        }
    }

    fn begin(&mut self, request: Message) -> Result<(), Failure> {
        self.next_number();
        self.transmit(&request)?;
        self.open = Some(request);
        Ok(())
    }

    fn transmit(&mut self, request: &Message) -> Result<(), Failure> {
        let is_abandoned = self.caller.as_ref().is_some_and(|c| c.strong_count() == 0);
        if is_abandoned || self.until.left().is_zero() {
            return Err(Failure::Silence);
        }
        let bytes = wire::request(request, self.number);
        let packet = match &mut self.keys {
            Some(keys) => keys.seal(&bytes),
            None => wire::sessionless(&bytes),
        };
        self.socket.send(&packet)?;
        Ok(())
    }

    /// Waits for a packet that `read` accepts, until the limit or the end of its patience. `None`: it has not come so far.
    /// The time that a slow BMC spends on our repetitions of earlier requests does not count towards the limit.
    fn wait<T>(
        &mut self,
        limit: &mut Until,
        patience: Option<Duration>,
        read: impl Fn(&Self, &[u8]) -> Option<T>,
    ) -> Result<Option<T>, Failure> {
        use ErrorKind::{Interrupted, TimedOut, WouldBlock};
        let (begun, patience) = (Instant::now(), patience.unwrap_or(Duration::MAX));
        let mut buffer = [0; 1024];
        loop {
            let left = limit.left().min(patience.saturating_sub(begun.elapsed()));
            if left.is_zero() {
                return Ok(None);
            }
            self.socket.set_read_timeout(Some(left))?;
            match self.socket.recv(&mut buffer) {
                Ok(length) => {
                    if let Some(answer) = read(self, &buffer[..length]) {
                        return Ok(Some(answer));
                    }
                    if let Some(fewer) = self.repetitions.checked_sub(1) {
                        (self.repetitions, *limit) = (fewer, self.until.within(self.timeout_ms));
                    }
                }
                Err(e) if matches!(e.kind(), WouldBlock | TimedOut | Interrupted) => {}
                Err(e) => return Err(e.into()),
            }
        }
    }

    fn next_number(&mut self) -> u8 {
        self.number = self.number.wrapping_add(1);
        self.number
    }
}

impl Opened {
    /// Logs in, and returns the link with the keys of the session.
    pub(super) fn log_in(mut self, settings: &Settings) -> Result<Link, Failure> {
        match self.challenge(settings) {
            Ok(challenge) => self.prove(challenge),
            Err(failure) => Err(self.give_up(failure)),
        }
    }

    /// Frees the BMC's place for the session.
    fn give_up(self, failure: Failure) -> Failure {
        let given_up = [&[0, GIVEN_UP, 0, 0], &self.theirs[..]].concat();
        let _ = self.link.socket.send(&wire::login(RAKP_3, &given_up));
        failure
    }

    /// RAKP messages 1 and 2: the BMC shows that it knows the password (13.31).
    fn challenge(&mut self, settings: &Settings) -> Result<Challenge, Failure> {
        let (suite, ours, theirs) = (self.suite, self.ours, self.theirs);
        let password = settings.password.as_ref().map_or("", Secret::reveal);
        let (password, name) = (password.as_bytes(), settings.user.as_bytes());
        let role = match settings.level() {
            highest @ PrivilegeLevel::Administrator => u8::from(highest),
            lower => BY_NAME | u8::from(lower),
        };
        let length = name.len() as u8;
        let random: [u8; 16] = rand::random();
        let request = [&[0; 3], &theirs[..], &random, &[role, 0, 0, length], name].concat();
        let read = |rest: &[u8]| Some(rest.get(..32 + suite.signature_length())?.to_vec());
        let answer = self.link.step(RAKP_1, &request, ours, read)?;
        let (their_random, machine, check) = (&answer[..16], &answer[16..32], &answer[32..]);
        let user = [&[role, length], name].concat();
        let signed: [&[u8]; 6] = [&ours, &theirs, &random, their_random, machine, &user];
        if !suite.is_signed(check, password, &signed) {
            return Err(Failure::Rejected);
        }
        let key = settings.kg.as_ref().map_or(password, |key| &key.0);
        Ok(Challenge {
            proof: suite.sign(password, &[their_random, &ours, &user]),
            session_key: suite.sign(key, &[&random, their_random, &user]),
            to_be_signed: [&random[..], &theirs, machine].concat(),
        })
    }

    /// RAKP messages 3 and 4: we show the same, and the BMC that it has the session's key.
    fn prove(self, challenge: Challenge) -> Result<Link, Failure> {
        let (mut link, suite) = (self.link, self.suite);
        let mut keys = Keys::new(suite, self.ours, self.theirs, &challenge.session_key);
        let request = [&[0; 3], &self.theirs[..], &challenge.proof].concat();
        let read = |rest: &[u8]| Some(rest.get(..suite.check_length())?.to_vec());
        let check = link.step(RAKP_3, &request, self.ours, read);
        if matches!(check, Err(Failure::Silence)) {
            // Perhaps only the answer was lost.
            let close = wire::request(&closing(&keys), 0);
            let close = keys.seal(&close);
            let _ = link.socket.send(&close);
        }
        if !suite.is_signed(&check?, &challenge.session_key, &[&challenge.to_be_signed]) {
            return Err(Failure::WrongKey);
        }
        link.keys = Some(keys);
        Ok(link)
    }
}

fn closing(keys: &Keys) -> Message {
    Message::new_request(NetFn::App, CLOSE_SESSION, keys.theirs.to_vec())
}

/// What follows from the BMC's challenge.
struct Challenge {
    /// Shows that we know the password.
    proof: Vec<u8>,
    session_key: Vec<u8>,
    /// What the BMC has to sign with the session's key.
    to_be_signed: Vec<u8>,
}
