//! Answers for an address that this node has just removed. Clients send their packets here until the next node has announced it.
//!
//! If the address is expected back, its connections are kept, so that a session of a server that has not stopped outlasts the restart.
//! A kept connection is reset after all when its server closes it, when another node has the address, or when the address stays away.

use super::{
    Place,
    segment::Segment,
    wire::{Sender, Tap},
};
use connections::{Connection, List};
use std::{
    collections::BTreeSet,
    fs::File,
    io,
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// How long the node refuses new connections, and how long it answers a client after the end of its connection.
const ANSWERING: Duration = Duration::from_secs(5);
/// How long connections are kept for an address that is expected back.
const KEEPING: Duration = Duration::from_secs(5 * 60);
/// The pause between two looks at the kept connections.
const LOOK_EVERY: Duration = Duration::from_millis(250);

pub(super) struct Farewell<'f> {
    place: &'f Place<'f>,
    /// A start on this node removes this file before it adds the address. The next stop writes another.
    note: File,
    tap: Tap,
    sender: Sender,
    began: Instant,
    /// The ports on which new connections are not refused; `None`: none is refused.
    spared: Option<Vec<u16>>,
}

impl<'f> Farewell<'f> {
    /// `note` lists the connections that were left when the address was removed.
    pub(super) fn run(place: &'f Place<'f>, note: &Path) -> io::Result<()> {
        let farewell = Self {
            place,
            note: File::open(note)?,
            tap: Tap::from_input()?,
            sender: Sender::open(place.address, place.interface)?,
            began: Instant::now(),
            spared: place.refuses().then(|| place.spared()),
        };
        let left = List::read(&io::read_to_string(&farewell.note)?);
        farewell.tell(left.all().clone())
    }

    fn tell(&self, mut kept: BTreeSet<Connection>) -> io::Result<()> {
        let (mut ended, mut until) = (BTreeSet::new(), self.began + ANSWERING);
        thread::scope(|scope| {
            loop {
                let is_back = !self.is_away();
                let due = self.end_due(&kept);
                kept.retain(|it| !due.contains(it));
                if !due.is_empty() {
                    until = Instant::now() + ANSWERING;
                    ended.extend(&due);
                    // Once the address is back, the kernel resets the answers.
                    let tickle = move || self.place.tickle(&Vec::from_iter(due), || true);
                    thread::Builder::new().spawn_scoped(scope, tickle)?;
                }
                if is_back || kept.is_empty() && Instant::now() >= until {
                    return Ok(());
                }
                self.answer(&ended);
            }
        })
    }

    /// Returns those of the connections that are not to be kept any longer, and has the kernel forget them.
    fn end_due(&self, kept: &BTreeSet<Connection>) -> BTreeSet<Connection> {
        // In a move, the stop has already ended them.
        if kept.is_empty() || !self.place.returns() {
            return kept.clone();
        }
        let Ok(snapshot) = self.place.snapshot() else {
            return kept.clone();
        };
        let is_elsewhere = self.place.store().has_list(self.place.address);
        let due = match self.is_away() && (is_elsewhere || self.began.elapsed() >= KEEPING) {
            true => kept.clone(),
            false => kept - &snapshot.in_use(),
        };
        // The clients are told even if a socket stays.
        let _ = snapshot.end(&due);
        due
    }

    /// Resets the packets of these connections, and refuses new ones, until the next look.
    fn answer(&self, ended: &BTreeSet<Connection>) {
        let spared = self
            .spared
            .as_ref()
            .filter(|_| self.began.elapsed() < ANSWERING);
        let is_meant = |it: &Segment| {
            let is_refused = spared.is_some_and(|all| !all.contains(&it.connection.port));
            ended.contains(&it.connection) || it.opens() && is_refused
        };
        let until = Instant::now() + LOOK_EVERY;
        while let Some(packet) = self.tap.next(until).filter(|_| self.is_away()) {
            let segment = Segment::read(&packet, self.place.address).filter(is_meant);
            if let Some(reset) = segment.and_then(Segment::reset) {
                self.sender.send(&reset);
            }
        }
        // The tap also returns early if it fails.
        if self.is_away() {
            thread::sleep(until.saturating_duration_since(Instant::now()));
        }
    }

    fn is_away(&self) -> bool {
        rustix::fs::fstat(&self.note).is_ok_and(|it| it.st_nlink > 0)
    }
}
