//! The clients of the mail store: one delivers numbered mails with LMTP, the other reads them back with POP3.
//!
//! Dovecot accepts a mail only after `fsync`. So every accepted mail must be there afterwards, whatever has happened.

use super::{
    Result, network,
    repeat::{Repeated, ensure, until},
};
use std::{
    collections::BTreeSet,
    io::{BufRead, BufReader, Write},
    net::{Ipv4Addr, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

/// The address of the service `mail`.
pub(super) const ADDRESS: Ipv4Addr = network::address(120);
const LMTP: u16 = 24;
const POP3: u16 = 110;
/// As in `examples/mail-store/dovecot.conf`.
const PASSWORD: &str = "open-sesame";
/// The writer gives up early, so that it notices soon when another node serves.
const WRITE_LIMIT: Duration = Duration::from_secs(10);
const READ_LIMIT: Duration = Duration::from_secs(120);

/// Waits until the store answers, and returns the node that it names in its greeting.
pub(super) fn node() -> Result<String> {
    until("the mail store answers", greeter)
}

/// Returns the node that answers now.
pub(super) fn greeter() -> Result<String> {
    let greeting = Dialogue::open(LMTP, WRITE_LIMIT)?.expect("220 ")?;
    Ok(greeting.split(' ').nth(1).unwrap_or_default().to_owned())
}

/// Delivers mails to one mailbox in the background.
pub(super) struct Writer {
    accepted: Arc<AtomicUsize>,
    deliveries: Repeated<Deliveries>,
}

/// What a writer has done.
pub(super) struct Deliveries {
    mailbox: &'static str,
    session: Option<Dialogue>,
    sent: u64,
    /// The mails that the store has accepted, and when.
    pub(super) accepted: Vec<(u64, Instant)>,
}

impl Writer {
    pub(super) fn start(mailbox: &'static str) -> Self {
        let accepted = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&accepted);
        let deliveries = Deliveries {
            mailbox,
            session: None,
            sent: 0,
            accepted: Vec::new(),
        };
        let step = move |deliveries: &mut Deliveries| {
            if deliveries.deliver().is_ok() {
                count.fetch_add(1, Ordering::Relaxed);
            }
        };
        Self {
            accepted,
            deliveries: Repeated::start(Duration::from_millis(250), deliveries, step),
        }
    }

    /// Waits until some more mails are accepted.
    pub(super) fn makes_progress(&self) -> Result {
        let count = || self.accepted.load(Ordering::Relaxed);
        let wanted = count() + 10;
        until("mails are accepted", || {
            ensure(count() >= wanted, format!("{} of {wanted}", count()))
        })
    }

    pub(super) fn stop(self) -> Result<Deliveries> {
        let mut deliveries = self.deliveries.stop()?;
        deliveries.session = None;
        Ok(deliveries)
    }
}

impl Deliveries {
    /// Returns the accepted mails that the store does not have, or not as they were sent.
    pub(super) fn missing(&self) -> Result<Vec<u64>> {
        let stored = until("the mails are read", || bodies(self.mailbox))?;
        let numbers = self.accepted.iter().map(|(number, _)| *number);
        Ok(numbers.filter(|n| !stored.contains(&body(*n))).collect())
    }

    /// Returns the longest time in which no mail was accepted.
    pub(super) fn longest_gap(&self) -> Duration {
        let gaps = self.accepted.windows(2).map(|pair| pair[1].1 - pair[0].1);
        gaps.max().unwrap_or_default()
    }

    /// Sends the next mail. After an error, the next one gets a new session.
    fn deliver(&mut self) -> Result {
        let mut session = self.session.take().map_or_else(lmtp_session, Ok)?;
        self.sent += 1;
        session.say("MAIL FROM:<suite@example.org>", "250 ")?;
        session.say(&format!("RCPT TO:<{}@example.org>", self.mailbox), "250 ")?;
        session.say("DATA", "354 ")?;
        let mail = format!("Subject: test\r\n\r\n{}.", body(self.sent));
        session.say(&mail, "250 ")?;
        self.accepted.push((self.sent, Instant::now()));
        self.session = Some(session);
        Ok(())
    }
}

/// Fills more than one block of the disk.
fn body(number: u64) -> String {
    let line = |line| format!("This is line {line} of the mail with the number {number}.\r\n");
    (1..=100).map(line).collect()
}

fn lmtp_session() -> Result<Dialogue> {
    let mut session = Dialogue::open(LMTP, WRITE_LIMIT)?;
    session.expect("220 ")?;
    let mut line = session.say("LHLO suite", "250")?;
    while line.starts_with("250-") {
        line = session.expect("250")?;
    }
    Ok(session)
}

fn bodies(mailbox: &str) -> Result<BTreeSet<String>> {
    let mut session = Dialogue::open(POP3, READ_LIMIT)?;
    session.expect("+OK")?;
    session.say(&format!("USER {mailbox}@example.org"), "+OK")?;
    session.say(&format!("PASS {PASSWORD}"), "+OK")?;
    let totals = session.say("STAT", "+OK")?;
    let count: u64 = totals.split(' ').nth(1).unwrap_or_default().parse()?;
    let read = |place| {
        session.say(&format!("RETR {place}"), "+OK")?;
        let mail = session.text()?;
        Ok(mail.split_once("\r\n\r\n").unwrap_or_default().1.to_owned())
    };
    (1..=count).map(read).collect()
}

/// A connection with lines as questions and answers.
struct Dialogue(BufReader<TcpStream>);

impl Dialogue {
    fn open(port: u16, limit: Duration) -> Result<Self> {
        let stream = TcpStream::connect_timeout(&(ADDRESS, port).into(), Duration::from_secs(2))?;
        stream.set_read_timeout(Some(limit))?;
        Ok(Self(BufReader::new(stream)))
    }

    fn say(&mut self, text: &str, answer: &str) -> Result<String> {
        let line = format!("{text}\r\n");
        self.0.get_mut().write_all(line.as_bytes())?;
        self.expect(answer)
    }

    /// Reads a line that must begin in this way.
    fn expect(&mut self, beginning: &str) -> Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let is_expected = line.starts_with(beginning) && line.ends_with('\n');
        ensure(is_expected, format!("the store said '{}'", line.trim()))?;
        Ok(line)
    }

    /// Reads up to a line with a dot.
    fn text(&mut self) -> Result<String> {
        let mut text = String::new();
        loop {
            match self.expect("")?.as_str() {
                ".\r\n" => return Ok(text),
                line => text.push_str(line),
            }
        }
    }
}
