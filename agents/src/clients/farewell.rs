//! Answers the TCP packets for a virtual IP address that this node has just removed. Clients keep sending their packets to this node until
//! the next node has announced the address.
//!
//! If the address is expected to return to this node, its connections are kept open, so that the sessions of a server that is still running
//! survive the restart of the address. Such a connection is still reset if its server closes it, if another node takes the address, or if
//! the address does not return in time.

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

/// How long this node keeps sending TCP resets. For new connections, the time counts from the removal of the address. For existing
/// connections, it counts from when the last of them was ended.
const SEND_RESETS_FOR: Duration = Duration::from_secs(5);
/// How long TCP connections are kept open while their removed IP address is expected to return to this node. After that, they are reset.
const MAX_WAIT_FOR_ADDRESS_RETURN: Duration = Duration::from_secs(5 * 60);
/// The interval at which the connections that are kept open are examined, to see whether any must now be reset.
const LOOK_EVERY: Duration = Duration::from_millis(250);

pub(super) struct RemovedAddressResponder<'f> {
    place: &'f Place<'f>,
    /// The marker file that the stop has written, held open. A start on this node deletes the file before it adds the address, so a deleted
    /// file means that the address is back. A later stop writes a new file, which this handle does not see.
    note: File,
    tap: Tap,
    sender: Sender,
    began: Instant,
    /// `Some`: new connections are refused with a reset, except on the listed ports. `None`: no new connection is refused.
    spared: Option<Vec<u16>>,
}

impl<'f> RemovedAddressResponder<'f> {
    /// Answers packets for the removed address until the address is back or no connection is left to reset. `note` is the path of the
    /// marker file, which lists the connections that were still open when the address was removed.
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
        let (mut ended, mut until) = (BTreeSet::new(), self.began + SEND_RESETS_FOR);
        thread::scope(|scope| {
            loop {
                let is_back = !self.is_away();
                let due = self.end_connections_no_longer_kept(&kept);
                kept.retain(|it| !due.contains(it));
                if !due.is_empty() {
                    until = Instant::now() + SEND_RESETS_FOR;
                    ended.extend(&due);
                    // Send each client an ACK that provokes a reply, which can then be answered with a reset. This goes on even if the
                    // address returns meanwhile, because the kernel then sends those resets itself.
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

    /// Selects the connections in `kept` that must not stay open any longer, and removes them from the kernel. Returns them, so that the
    /// caller can reset their clients.
    fn end_connections_no_longer_kept(&self, kept: &BTreeSet<Connection>) -> BTreeSet<Connection> {
        // If the address is moving to another node, the stop has already removed the connections from the kernel. Only their clients remain
        // to be reset.
        if kept.is_empty() || !self.place.returns() {
            return kept.clone();
        }
        let Ok(snapshot) = self.place.snapshot() else {
            return kept.clone();
        };
        let is_elsewhere = self.place.store().has_list(self.place.address);
        let due = match self.is_away()
            && (is_elsewhere || self.began.elapsed() >= MAX_WAIT_FOR_ADDRESS_RETURN)
        {
            true => kept.clone(),
            false => kept - &snapshot.in_use(),
        };
        // An error is ignored, because the clients must be reset even if the kernel fails to destroy a socket.
        let _ = snapshot.end(&due);
        due
    }

    /// For one polling interval, replies with a TCP reset to each packet of the `ended` connections. If this node is to refuse new
    /// connections, their SYN packets get a reset too.
    fn answer(&self, ended: &BTreeSet<Connection>) {
        let spared = self
            .spared
            .as_ref()
            .filter(|_| self.began.elapsed() < SEND_RESETS_FOR);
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
        // The packet capture above also returns early on an error. Sleep for the rest of the interval, so that the caller's loop does not spin.
        if self.is_away() {
            thread::sleep(until.saturating_duration_since(Instant::now()));
        }
    }

    fn is_away(&self) -> bool {
        rustix::fs::fstat(&self.note).is_ok_and(|it| it.st_nlink > 0)
    }
}
