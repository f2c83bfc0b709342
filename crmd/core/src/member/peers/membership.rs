//! Tracks which members are up: heartbeats, silence, closed connections, lives, and how long a quorum is assured.
//!
//! Only evidence from the peer's side (a closed or refused connection, confirmed by probing its host) makes a peer lost
//! at once. Silence counts only after the failure time-out, and only while this node itself was running (safety.md, 3,
//! 4, 10). Nothing here decides about fencing.

mod beats;
mod lateness;
mod restored;
mod stalls;

use crate::{
    broken::{self, Breakage},
    command::{Command, Severity},
    input::HostFinding,
    invariant::{Checked, ensure},
    message::{Beat, MachineId, Message, PeerIdentity},
    tolerance::Tolerance,
};
use lateness::Lateness;
use protocol::{
    ids::{Life, NodeName, RaftId, Stamp, Term},
    settings::Settings,
};
use stalls::Stalls;
use std::collections::{BTreeMap, BTreeSet};

/// This node reports a peer as heard for this many heartbeat intervals. That is less than the failure time-out, so that
/// soon nobody reports a dead node as heard.
pub(crate) const HEARD_BEATS: u64 = 3;

/// Whether a peer can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Not heard since this node started to listen, or became coordinator; its silence is being timed.
    Unknown,
    /// Heard recently.
    Up,
    /// Its daemon is gone but its host is up.
    DaemonDown {
        /// Deadline for the daemon to come back, by the monotonic clock.
        until_ms: u64,
    },
    /// Lost.
    Lost {
        /// Proven by its host or a fence device, and not only by silence.
        proven: bool,
    },
}

/// Tracks whether a peer's host has left every probe unanswered since the peer's last heartbeat. A host that was silent for long enough,
/// and then refuses connections, has probably rebooted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Silence {
    /// The host has answered no probe since the last heartbeat, but its silence has not yet been confirmed for the whole failure timeout.
    Unbroken,
    /// The host stayed silent for the whole failure timeout: a probe went unanswered even after the peer had been declared lost.
    Confirmed,
    /// There is no evidence that the host went down. It answered a probe before its silence was confirmed, or the peer's daemon announced a
    /// restart, or the peer has never sent a heartbeat.
    Broken,
}

/// What this node knows about one peer.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    /// Whether it can be reached.
    pub reach: Reach,
    /// Its life and incarnation, if it was ever heard.
    pub identity: Option<PeerIdentity>,
    /// When it was last heard, or when the timing of its silence was restarted.
    pub heard_ms: u64,
    /// From when its silence counts. The same, except that a new coordinator does not grant the whole tolerance anew.
    pub silent_since_ms: u64,
    /// When it was last heard.
    pub spoke_ms: u64,
    /// Its last heartbeat.
    pub beat: Option<Beat>,
    /// The sending time of this node's last heartbeat that it acknowledged as a follower in this term.
    acked: Option<(Term, u64)>,
    /// When a closed connection was reported; cleared when it is heard again.
    closed_ms: Option<u64>,
    /// Its Raft id: a node that joins under the name of a removed member is a different one.
    raft_id: RaftId,
    /// Last heartbeat of a newer life that appeared while the older one was still being heard.
    rival: Option<Beat>,
    /// The boot id of that life, and when it was first heard.
    rival_since: Option<(String, u64)>,
    /// The boot id of a cloned machine: it was heard, and the older life has acknowledged a heartbeat since. After
    /// that, silence of the older life proves nothing.
    copy: Option<String>,
    /// Another life has greeted since the last heartbeat that was accepted, so other messages may be from that one.
    is_greeted_by_other: bool,
    /// The life that has last greeted this node. It may send no heartbeats, because a daemon without a log knows no peers.
    pub(crate) greeter: Option<Life>,
    /// The last life whose heartbeats were reported as ignored.
    ignored: Option<Life>,
    /// It is heard but did not answer a query: it counts as up again only when it has answered.
    owes_answer: bool,
    /// When it was last heard while it owed an answer.
    unproven_ms: Option<u64>,
    /// The result of probing its host since it was lost.
    host: Option<HostFinding>,
    /// When its host was last probed.
    asked_ms: Option<u64>,
    /// Its host has answered without its daemon: nobody stops anything there, even if the host is silent later. Only a
    /// heartbeat or the proven end of its life takes that back.
    unattended: bool,
    /// Whether the peer's host has left every probe unanswered since the peer's last heartbeat.
    silence: Silence,
    lateness: Lateness,
    /// The id of another boot whose life number is not higher, and since when only that boot has sent heartbeats.
    restored: Option<(String, u64)>,
}

/// A change in the reachability of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// It is up (again).
    Up(NodeName),
    /// Its daemon was restarted within the same life.
    NewIncarnation(NodeName),
    /// Its host has rebooted.
    NewLife(NodeName),
    /// Its daemon is gone and may come back.
    DaemonDown(NodeName),
    /// It is lost.
    Lost(NodeName),
}

/// The peers of this node, and its heartbeats to them.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    me: NodeName,
    settings: Settings,
    peers: BTreeMap<NodeName, Peer>,
    next_beat_ms: u64,
    last_seen_ms: u64,
    /// When this run of the daemon started.
    began_ms: u64,
    /// End of the lease granted by a coordinator.
    lease_end_ms: Option<u64>,
    /// Of this node's own heartbeats.
    lateness: Lateness,
    /// Load of this host, sent in heartbeats.
    pub load: f64,
    /// The members that have left in order: their end is expected, and nothing to warn of.
    pub left: BTreeSet<NodeName>,
    /// The committed stall tolerance.
    pub tolerance: Tolerance,
    stalls: Stalls,
    /// A stall has been noted that the view did not show before.
    pub has_news: bool,
}

/// The content of this node's heartbeats that is the same for every peer.
#[derive(Clone, Debug)]
pub(crate) struct BeatContent {
    /// Highest term obeyed.
    pub term: Term,
    /// The node that this node regards as coordinator.
    pub coordinator: Option<NodeName>,
    /// Its own status.
    pub stamp: Stamp,
    /// How much longer the coordinator's quorum is assured.
    pub lease_ms: u64,
    /// This node's disk accepts no more writes.
    pub storage_failing: bool,
    /// This node's machine.
    pub machine: Option<MachineId>,
}

impl Membership {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let holds = !self.peers.contains_key(&self.me);
        ensure(holds, "a node is not its own peer")
    }

    /// Creates a membership without peers.
    pub(crate) fn new(me: NodeName, settings: Settings, now_ms: u64) -> Self {
        Self {
            me,
            settings,
            peers: BTreeMap::new(),
            next_beat_ms: now_ms,
            last_seen_ms: now_ms,
            began_ms: now_ms,
            lease_end_ms: None,
            lateness: Lateness::default(),
            load: 0.0,
            left: BTreeSet::new(),
            tolerance: Tolerance::default(),
            stalls: Stalls::default(),
            has_news: false,
        }
    }

    /// Updates the list of peers to the members in the log. Returns those that are no longer members, or that were
    /// replaced by another machine under the same name.
    pub(crate) fn set_peers<'a>(
        &mut self,
        now_ms: u64,
        members: impl Iterator<Item = (&'a NodeName, RaftId)>,
    ) -> Vec<NodeName> {
        let others = members.filter(|(name, _)| **name != self.me);
        let wanted: BTreeMap<NodeName, RaftId> =
            others.map(|(name, id)| (name.clone(), id)).collect();
        let stays = |name: &NodeName, p: &Peer| match wanted.get(name) {
            Some(id) => *id == p.raft_id || broken::is(Breakage::NameIsIdentity),
            None => false,
        };
        let gone = self.peers.iter().filter(|(name, p)| !stays(name, p));
        let gone = gone.map(|(name, _)| name.clone()).collect();
        self.peers.retain(|name, p| stays(name, p));
        self.forget_stalls_of_strangers();
        for (name, raft_id) in wanted {
            self.peers
                .entry(name)
                .or_insert_with(|| Peer::unknown(now_ms, raft_id));
        }
        gone
    }

    /// All peers.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&NodeName, &Peer)> {
        self.peers.iter()
    }

    /// The peers that are no remote nodes.
    pub(crate) fn full_peers(&self) -> impl Iterator<Item = (&NodeName, &Peer)> + Clone {
        self.peers.iter().filter(|(_, peer)| !peer.is_remote())
    }

    /// A peer by name.
    pub(crate) fn peer(&self, node: &str) -> Option<&Peer> {
        self.peers.get(node)
    }

    /// Whether a node is currently heard.
    pub(crate) fn is_up(&self, node: &str) -> bool {
        *self.me == *node || self.peer(node).is_some_and(|p| p.reach == Reach::Up)
    }

    /// Whether any peer is lost.
    pub(crate) fn has_lost_any(&self) -> bool {
        self.peers
            .values()
            .any(|p| matches!(p.reach, Reach::Lost { .. }))
    }

    /// The peers that this node currently hears.
    pub(crate) fn heard(&self, now_ms: u64) -> BTreeSet<NodeName> {
        let peers = self.peers.iter().filter(|(_, p)| self.hears(now_ms, p));
        peers.map(|(name, _)| name.clone()).collect()
    }

    /// The peers that another node says it hears. A dead node is reported as heard for some beats more, so against a proof
    /// only a later report counts.
    pub(crate) fn heard_by(&self, other: &str) -> impl Iterator<Item = &NodeName> {
        let stale_ms = (HEARD_BEATS + 2) * self.settings.heartbeat_interval_ms;
        self.peer(other).into_iter().flat_map(move |other| {
            let is_stale = move |peer: &Peer| {
                peer.reach == (Reach::Lost { proven: true })
                    && other.spoke_ms < peer.spoke_ms + stale_ms
            };
            let heard = other.beat.iter().flat_map(|beat| &beat.heard);
            heard.filter(move |name| !self.peer(name).is_some_and(is_stale))
        })
    }

    fn hears(&self, now_ms: u64, peer: &Peer) -> bool {
        let fresh_ms = HEARD_BEATS * self.settings.heartbeat_interval_ms;
        peer.reach == Reach::Up && now_ms < peer.heard_ms + fresh_ms
    }

    /// Detects that this node itself was suspended for longer than a lease (safety.md, 10), and restarts the timing of
    /// silence. Returns for how long it was suspended.
    pub(crate) fn notice_gap(&mut self, now_ms: u64) -> Option<u64> {
        self.note_own_lateness(now_ms);
        let gap_ms = now_ms.saturating_sub(self.last_seen_ms);
        self.last_seen_ms = self.last_seen_ms.max(now_ms);
        self.note_own_stall(now_ms, gap_ms);
        if gap_ms <= self.settings.lease_ms {
            return None;
        }
        let peers = self.peers.values_mut();
        peers.for_each(|p| p.listen_anew(now_ms, 0));
        Some(gap_ms)
    }

    /// Restarts the timing of silence, because this node has become the coordinator. A life that another has followed
    /// gets no more time: its node cannot be admitted until it has run out. Nor does a lost peer that `is_given_up`.
    pub(crate) fn restart_silence_clocks(
        &mut self,
        now_ms: u64,
        is_given_up: impl Fn(&NodeName) -> bool,
    ) {
        let counted_ms = self.failure_timeout_ms() - self.listening_ms();
        for (name, peer) in &mut self.peers {
            let stays_lost = matches!(peer.reach, Reach::Lost { .. }) && is_given_up(name);
            if !peer.has_booted() && !stays_lost {
                peer.listen_anew(now_ms, counted_ms);
            }
        }
    }

    /// Notes which life has opened a connection under a peer's name.
    pub(crate) fn greeted(&mut self, from: &str, life: &Life) {
        if let Some(peer) = self.peers.get_mut(from) {
            peer.is_greeted_by_other |= peer.identity.as_ref().is_some_and(|i| i.life != *life);
            peer.greeter = Some(life.clone());
        }
    }

    /// Counts any authenticated message from a peer that is up as a sign of life (safety.md, 6).
    pub(crate) fn message_from(&mut self, now_ms: u64, from: &str) {
        if let Some(peer) = self.peers.get_mut(from)
            && peer.is_sole_speaker()
        {
            let silent_ms = now_ms.saturating_sub(peer.heard_ms);
            peer.lateness.note(now_ms, silent_ms, &self.settings);
            peer.speaks(now_ms);
            peer.closed_ms = None;
        }
    }

    /// Handles a heartbeat. `ended_life`: the sender's lives up to this number are proven over; heartbeats from them
    /// are late, or a device was wrong.
    // Long: each check may drop the heartbeat, and their order matters.
    pub(crate) fn beat(
        &mut self,
        now_ms: u64,
        from: &NodeName,
        beat: Beat,
        ended_life: u64,
        out: &mut Vec<Command>,
    ) -> Vec<Event> {
        let Some(peer) = self.peers.get_mut(from) else {
            return Vec::new();
        };
        let life = &beat.stamp.life;
        if life.number <= ended_life {
            return Vec::new();
        }
        let known = peer.identity.as_ref();
        let same =
            known.is_some_and(|i| (&i.life, i.incarnation) == (life, beat.stamp.incarnation));
        if peer.owes_answer && same {
            peer.unproven_ms = Some(now_ms);
            return Vec::new();
        }
        let mut events = Vec::new();
        if let Some(known) = &peer.identity {
            if life.number < known.life.number
                || (life.number == known.life.number && beat.stamp.incarnation < known.incarnation)
            {
                return Vec::new();
            }
            if life.number == known.life.number && life.id != known.life.id {
                let text = format!(
                    "{from}: a second machine uses the same life {life} (a clone?): ignoring its heartbeats; give it \
                     its own state directory"
                );
                peer.ignore(life, Severity::Error, text, out);
                return Vec::new();
            }
            // Without a reboot in between, the old life has not ended; nor has it while it is still heard.
            let has_booted = life.id != known.life.id;
            let over = has_booted && peer.is_silent() && !peer.is_copy(life);
            let over = over
                || known.life.number <= ended_life
                || broken::is(Breakage::NewerLifeIsBelieved);
            if life.number > known.life.number && !over {
                let text = newer_life_beside_older(from, life, &known.life);
                peer.ignore(life, Severity::Warning, text, out);
                peer.rival = Some(beat.clone());
                let since = peer.rival_since.take().filter(|(id, _)| *id == life.id);
                peer.rival_since = since.or_else(|| Some((life.id.clone(), now_ms)));
                return Vec::new();
            }
            if life.number > known.life.number {
                events.push(Event::NewLife(from.clone()));
                peer.acked = None;
            } else if beat.stamp.incarnation > known.incarnation {
                events.push(Event::NewIncarnation(from.clone()));
                peer.acked = None;
            }
        }
        let silent_ms = now_ms.saturating_sub(peer.heard_ms);
        if same {
            peer.lateness.note(now_ms, silent_ms, &self.settings);
        } else {
            peer.lateness = Lateness::default();
            peer.identity = Some(PeerIdentity {
                life: life.clone(),
                incarnation: beat.stamp.incarnation,
            });
        }
        if same {
            self.note_silence(now_ms, from, out);
        }
        let Some(peer) = self.peers.get_mut(from) else {
            return events;
        };
        if peer.reach != Reach::Up {
            peer.reach = Reach::Up;
            events.push(Event::Up(from.clone()));
        }
        peer.speaks(now_ms);
        peer.closed_ms = None;
        (peer.rival, peer.is_greeted_by_other) = (None, false);
        let heard_since = |(_, since_ms): &(String, u64)| beat.echo_ms > Some(*since_ms);
        if let Some((copy, _)) = peer.rival_since.take_if(|r| heard_since(r)) {
            peer.copy = Some(copy).filter(|id| *id != life.id);
        }
        peer.owes_answer = false;
        peer.unproven_ms = None;
        peer.host = None;
        peer.asked_ms = None;
        peer.unattended = false;
        peer.silence = Silence::Unbroken;
        if beat.coordinator.as_ref() == Some(from)
            && self.next_beat_ms <= now_ms + self.settings.heartbeat_interval_ms / 2
        {
            self.next_beat_ms = now_ms;
        }
        // An echo from before this daemon started refers to a clock that a reboot has since reset.
        let echo_ms = beat.echo_ms;
        let echo_ms = echo_ms.filter(|ms| (self.began_ms..=now_ms).contains(ms));
        if beat.coordinator.as_ref() == Some(&self.me)
            && let Some(sent_ms) = echo_ms
        {
            let acked = (beat.term, sent_ms);
            peer.acked = peer.acked.max(Some(acked));
        }
        if beat.coordinator.as_ref() == Some(from)
            && beat.lease_ms > 0
            && let Some(sent_ms) = echo_ms
        {
            let lease_ms = beat.lease_ms.min(self.settings.lease_ms);
            self.lease_end_ms = self.lease_end_ms.max(Some(sent_ms + lease_ms));
        }
        let newer = peer.beat.as_ref().is_none_or(|b| {
            (&b.stamp.life, b.stamp.incarnation, b.sent_ms)
                < (&beat.stamp.life, beat.stamp.incarnation, beat.sent_ms)
        });
        if newer {
            peer.beat = Some(beat);
        }
        events
    }

    /// Handles the loss of all connections to a peer, closed by its side: probes its host.
    pub(crate) fn link_closed(&mut self, now_ms: u64, node: &NodeName, out: &mut Vec<Command>) {
        let Some(peer) = self.peers.get_mut(node) else {
            return;
        };
        if !matches!(peer.reach, Reach::Up | Reach::Unknown) {
            return;
        }
        peer.closed_ms = Some(now_ms);
        out.push(Command::ProbeHost {
            peer: node.clone(),
            deadline_ms: self.settings.probe_deadline_ms,
        });
    }

    /// Handles the result of a probe. It counts only if the peer was not heard in the meantime. A message may still
    /// have been in transit when the connections closed, so if only the daemon seems to be gone the host is probed
    /// again; that alone never gets a node fenced.
    pub(crate) fn probed(
        &mut self,
        now_ms: u64,
        node: &NodeName,
        finding: HostFinding,
        out: &mut Vec<Command>,
    ) -> Option<Event> {
        let grace_ms = self.settings.daemon_grace_ms;
        let peer = self.peers.get_mut(node)?;
        peer.host = Some(finding);
        // The port of a daemon that hangs still accepts connections.
        let hangs = finding == HostFinding::DaemonBack && matches!(peer.reach, Reach::Lost { .. });
        peer.unattended |= finding == HostFinding::HostLives || hangs;
        peer.record_host_probe_result(finding);
        if peer.closed_ms.take().is_none() {
            if finding == HostFinding::HostLives && peer.reach == Reach::Up {
                self.link_closed(now_ms, node, out);
            }
            return None;
        }
        let (reach, event, text) = match finding {
            HostFinding::Silent | HostFinding::Reset => return None,
            HostFinding::AllRefused => (
                Reach::Lost { proven: true },
                Event::Lost(node.clone()),
                format!("{node}: its connections closed and nothing on its host answers: lost"),
            ),
            HostFinding::HostLives | HostFinding::DaemonBack => (
                Reach::DaemonDown {
                    until_ms: now_ms + grace_ms,
                },
                Event::DaemonDown(node.clone()),
                format!(
                    "{node}: its daemon is gone but its host is up: waiting {grace_ms} ms for it to come back"
                ),
            ),
        };
        peer.reach = reach;
        out.push(self.line_about_end(node, text));
        Some(event)
    }

    /// Handles a peer's announcement that its daemon is restarting.
    pub(crate) fn restarting(
        &mut self,
        now_ms: u64,
        node: &NodeName,
        back_in_ms: u64,
    ) -> Option<Event> {
        let peer = self.peers.get_mut(node)?;
        let wait_ms = back_in_ms.min(self.settings.daemon_grace_ms);
        peer.silence = Silence::Broken;
        peer.reach = Reach::DaemonDown {
            until_ms: now_ms + wait_ms,
        };
        Some(Event::DaemonDown(node.clone()))
    }

    /// Marks a peer as lost that is heard but has not answered for too long; it stays lost until it answers.
    /// Acknowledged heartbeats do not suffice: a broken path may carry short messages and drop long ones.
    pub(crate) fn unanswering(&mut self, now_ms: u64, node: &NodeName) -> Option<Event> {
        let peer = self.peers.get_mut(node)?;
        peer.reach = Reach::Lost { proven: false };
        peer.owes_answer = true;
        peer.unproven_ms = Some(now_ms);
        Some(Event::Lost(node.clone()))
    }

    /// Whether a query may reach a peer: it is not lost, or only because it left a query unanswered.
    pub(crate) fn may_answer(&self, node: &str) -> bool {
        let peer = self.peer(node);
        peer.is_some_and(|p| p.owes_answer || !matches!(p.reach, Reach::Lost { .. }))
    }

    /// Whether a peer counts as lost only because it left a query unanswered: it may well still send heartbeats.
    pub(crate) fn is_lost_for_not_answering(&self, node: &str) -> bool {
        self.peer(node).is_some_and(|p| p.unproven_ms.is_some())
    }

    /// Notes that a peer has answered: its next heartbeat makes it count as up again.
    pub(crate) fn has_answered(&mut self, node: &str) {
        if let Some(peer) = self.peers.get_mut(node) {
            peer.owes_answer = false;
        }
    }

    /// Forgets all unanswered queries, because this node no longer coordinates.
    pub(crate) fn expect_no_answers(&mut self) {
        for peer in self.peers.values_mut() {
            peer.owes_answer = false;
        }
    }

    /// When the current life of a peer was last heard, whether it hears this node or not (restarting the timing of its
    /// silence counts, too). A device's report that it ended that life can be believed only if it is later.
    pub(crate) fn spoke_ms(&self, node: &str) -> u64 {
        self.peer(node)
            .map_or(0, |p| p.heard_ms.max(p.unproven_ms.unwrap_or(0)))
    }

    /// When the last heartbeat of a peer was accepted. Unlike [`Self::last_word_ms`], this is never later than the peer's death.
    pub(crate) fn heartbeat_ms(&self, node: &str) -> u64 {
        self.peer(node).map_or(0, |p| p.spoke_ms)
    }

    /// When a peer was really last heard, whether it hears this node or not.
    pub(crate) fn last_word_ms(&self, node: &str) -> u64 {
        self.peer(node)
            .map_or(0, |p| p.spoke_ms.max(p.unproven_ms.unwrap_or(0)))
    }

    /// Whether a peer had been silent at that time for so long that every member had lost it, as far as this run of
    /// the daemon has listened.
    pub(crate) fn was_silent_until(&self, node: &str, until_ms: u64) -> bool {
        let heard_ms = self.last_word_ms(node).max(self.began_ms);
        heard_ms + self.longest_timeout_ms() + self.settings.failure_timeout_ms <= until_ms
    }

    /// Whether this run of the daemon has listened long enough to know which peers are silent.
    pub(crate) fn has_listened(&self, now_ms: u64) -> bool {
        now_ms >= self.began_ms + self.settings.failure_timeout_ms
    }

    /// Whether the host of a lost peer did not answer at all when it was probed at `since_ms` or later. As long as
    /// anything on the host answers, its resources may still be running, and so they may if it answered without its
    /// daemon before.
    pub(crate) fn is_host_silent(&self, node: &str, since_ms: u64) -> bool {
        self.peer(node).is_none_or(|p| {
            !p.unattended
                && p.asked_ms.is_some_and(|at| at >= since_ms)
                && p.host == Some(HostFinding::Silent)
        })
    }

    /// Whether the host of a lost peer seems to have rebooted without starting the cluster daemons.
    ///
    /// That is assumed if the host stopped answering while its daemons ran, stayed silent for the failure timeout, and then refused
    /// connections on every cluster port in a probe made at `since_ms` or later.
    pub(crate) fn host_seems_rebooted(&self, node: &str, since_ms: u64) -> bool {
        self.peer(node).is_some_and(|p| {
            !p.unattended
                && p.silence == Silence::Confirmed
                && p.asked_ms.is_some_and(|at| at >= since_ms)
                && matches!(p.host, Some(HostFinding::AllRefused | HostFinding::Reset))
        })
    }

    /// Marks a peer whose reachability is still unknown as lost, without waiting for its timeout. A peer in any other state, such as online
    /// or restarting its daemon, is left unchanged.
    pub(crate) fn mark_lost_if_reachability_unknown(&mut self, node: &str) {
        let peer = self.peers.get_mut(node);
        if let Some(peer) = peer.filter(|p| p.reach == Reach::Unknown) {
            peer.reach = Reach::Lost { proven: false };
        }
    }

    /// Probes the host of a lost peer, and repeats that after a while.
    pub(crate) fn ask_host(&mut self, now_ms: u64, node: &NodeName, out: &mut Vec<Command>) {
        let again_ms = self.settings.failure_timeout_ms;
        let Some(peer) = self.peers.get_mut(node) else {
            return;
        };
        if peer.asked_ms.is_none_or(|at| at + again_ms <= now_ms) {
            peer.asked_ms = Some(now_ms);
            peer.host = None;
            out.push(Command::ProbeHost {
                peer: node.clone(),
                deadline_ms: self.settings.probe_deadline_ms,
            });
        }
    }

    /// Notes that a peer's lives up to this number are proven over. Returns whether that includes its current one.
    pub(crate) fn end_life(&mut self, node: &str, life_number: u64) -> bool {
        let Some(peer) = self.peers.get_mut(node) else {
            return false;
        };
        let ended = peer
            .identity
            .as_ref()
            .is_none_or(|i| i.life.number <= life_number);
        if ended {
            peer.reach = Reach::Lost { proven: true };
            peer.rival = None;
            peer.rival_since = None;
            peer.copy = None;
            peer.unattended = false;
        }
        ended
    }

    /// Waits anew for a peer that this daemon has never heard. What was concluded about it is out of date.
    pub(crate) fn expect_anew(&mut self, now_ms: u64, node: &str) {
        if let Some(peer) = self.peers.get_mut(node).filter(|p| p.identity.is_none()) {
            *peer = Peer {
                unattended: peer.unattended,
                ..Peer::unknown(now_ms, peer.raft_id)
            };
        }
    }

    /// Marks a peer as lost because it has no power. Returns an event if it was not lost before.
    pub(crate) fn found_off(&mut self, node: &NodeName) -> Option<Event> {
        let peer = self.peers.get_mut(node)?;
        let known = matches!(peer.reach, Reach::Lost { .. });
        peer.reach = Reach::Lost { proven: true };
        (!known).then(|| Event::Lost(node.clone()))
    }

    /// When a peer will count as lost, if it has missed heartbeats and is still waited for.
    pub(crate) fn stall_ends_ms(&self, now_ms: u64, node: &str) -> Option<u64> {
        let peer = self.peer(node)?;
        let has_missed = peer.silent_since_ms + 3 * self.settings.heartbeat_interval_ms <= now_ms;
        let is_waited_for = matches!(peer.reach, Reach::Up | Reach::DaemonDown { .. });
        (has_missed && is_waited_for).then(|| self.silence_deadline(peer, 0))
    }

    /// When a peer's silence becomes a loss. The slack is zero unless heartbeats have been late recently (safety.md, 3).
    fn silence_deadline(&self, peer: &Peer, first_contact_ms: u64) -> u64 {
        match peer.reach {
            Reach::Unknown => peer.silent_since_ms + first_contact_ms,
            Reach::Up => peer.silent_since_ms + self.timeout_of(peer) + self.slack_ms(peer),
            Reach::DaemonDown { until_ms } => until_ms,
            Reach::Lost { .. } => u64::MAX,
        }
    }

    /// A newer life is no mere silence, so the old one is not given the stall tolerance.
    fn timeout_of(&self, peer: &Peer) -> u64 {
        match peer.has_booted() {
            true => self.brief_timeout_ms(),
            false => self.failure_timeout_ms(),
        }
    }

    /// Checks for silent peers. `first_contact_ms`: how long a peer that was never heard may stay silent.
    pub(crate) fn tick(
        &mut self,
        now_ms: u64,
        first_contact_ms: u64,
        out: &mut Vec<Command>,
    ) -> Vec<Event> {
        let expired: Vec<NodeName> = self
            .peers
            .iter()
            .filter(|(_, p)| now_ms >= self.silence_deadline(p, first_contact_ms))
            .map(|(name, _)| name.clone())
            .collect();
        let mut events = Vec::new();
        for name in expired {
            if self.heard_by_others(now_ms, &name) {
                continue;
            }
            if self.asks_first(now_ms, &name, out) {
                continue;
            }
            let Some(peer) = self.peers.get_mut(&name) else {
                continue;
            };
            let has_booted = peer.has_booted();
            if let Some(newer) = peer.rival.take().filter(|_| has_booted) {
                // The older life has finally fallen silent: it has ended, and the node is up in its new life.
                peer.reach = Reach::Lost { proven: true };
                events.extend(self.beat(now_ms, &name, newer, 0, out));
                continue;
            }
            let silent_ms = now_ms.saturating_sub(peer.silent_since_ms);
            let text = match peer.reach {
                Reach::DaemonDown { .. } => {
                    format!("{name}: its daemon did not return in time: lost")
                }
                _ => format!("{name}: silent for {silent_ms} ms: lost"),
            };
            peer.reach = Reach::Lost { proven: false };
            // A silent peer owes no answer; it is queried again when it is heard.
            peer.owes_answer = false;
            out.push(self.line_about_end(&name, text));
            events.push(Event::Lost(name));
        }
        events
    }

    /// The log line for a peer that is no longer heard.
    fn line_about_end(&self, node: &NodeName, text: String) -> Command {
        let (severity, text) = match self.left.contains(node) {
            true => (
                Severity::Info,
                format!("{node} is away, as it has announced"),
            ),
            false => (Severity::Warning, text),
        };
        Command::Log { severity, text }
    }

    /// Probes a peer's host before the peer counts as lost, if this run of the daemon has never heard it: like this
    /// daemon, it may just be starting late. If the host is up, the peer gets the grace period of a crashed daemon.
    fn asks_first(&mut self, now_ms: u64, node: &NodeName, out: &mut Vec<Command>) -> bool {
        let deadline_ms = self.settings.probe_deadline_ms;
        let Some(peer) = self.peers.get_mut(node) else {
            return false;
        };
        if peer.reach != Reach::Unknown || peer.identity.is_some() {
            return false;
        }
        if let Some(asked_ms) = peer.asked_ms {
            return peer.host.is_none() && now_ms < asked_ms + 2 * deadline_ms;
        }
        peer.asked_ms = Some(now_ms);
        peer.host = None;
        peer.closed_ms = Some(now_ms);
        out.push(Command::ProbeHost {
            peer: node.clone(),
            deadline_ms,
        });
        true
    }

    /// Whether another member that is up still hears this peer; counts only for a while after the failure time-out
    /// (safety.md, 4). One broken path does not make a node lost.
    fn heard_by_others(&self, now_ms: u64, node: &NodeName) -> bool {
        let timeout_ms = self.settings.failure_timeout_ms;
        let Some(peer) = self.peers.get(node) else {
            return false;
        };
        // A new coordinator may never have heard the peer although the others do.
        let may_be_heard = matches!(peer.reach, Reach::Up | Reach::Unknown);
        let most_ms = self.timeout_of(peer) + 2 * timeout_ms + self.slack_ms(peer);
        if !may_be_heard || now_ms >= peer.heard_ms + most_ms {
            return false;
        }
        self.peers.iter().any(|(other, p)| {
            other != node
                && p.reach == Reach::Up
                && now_ms < p.heard_ms + timeout_ms
                && p.beat.as_ref().is_some_and(|b| b.heard.contains(node))
        })
    }

    /// Finds a node that should lead instead: it hears all members that this node no longer hears although others do.
    ///
    /// For the sake of remote nodes alone, it must also hear all that this node hears. Otherwise two nodes that each miss another
    /// one would hand the leadership back and forth.
    pub(crate) fn better_placed(
        &self,
        now_ms: u64,
        candidates: impl FnOnce() -> BTreeSet<NodeName>,
    ) -> Option<NodeName> {
        let timeout_ms = self.settings.failure_timeout_ms;
        let (remotes, members): (Vec<_>, Vec<_>) = self
            .peers
            .iter()
            .filter(|(_, p)| matches!(p.reach, Reach::Up | Reach::Unknown))
            .filter(|(_, p)| now_ms >= p.heard_ms + timeout_ms)
            .partition(|(_, p)| p.is_remote());
        if remotes.is_empty() && members.is_empty() {
            return None;
        }
        let (heard, candidates) = (self.heard(now_ms), candidates());
        let hears_them = |name: &NodeName| {
            let beat = self.peers.get(name).and_then(|p| p.beat.as_ref());
            let hears =
                |node: &NodeName| node == name || beat.is_some_and(|b| b.heard.contains(node));
            match members.is_empty() {
                true => remotes.iter().any(|(node, _)| hears(node)) && heard.iter().all(hears),
                false => members.iter().all(|(node, _)| hears(node)),
            }
        };
        let mut able = heard.iter().filter(|n| candidates.contains(*n));
        able.find(|n| hears_them(n)).cloned()
    }

    /// Pairs of members that are both up but do not hear each other in at least one direction.
    pub(crate) fn broken_paths(&self, now_ms: u64) -> BTreeSet<[NodeName; 2]> {
        let up = self.full_peers().filter(|(_, p)| p.reach == Reach::Up);
        let up = up.filter_map(|(name, p)| Some((name, p, &p.beat.as_ref()?.heard)));
        let mut broken = BTreeSet::new();
        for (one, peer, heard) in up.clone() {
            let others = up.clone().map(|(name, ..)| name).chain([&self.me]);
            let unheard = others.filter(|n| !heard.contains(*n) && *n != one);
            for other in unheard.chain((!self.hears(now_ms, peer)).then_some(&self.me)) {
                broken.insert([one.min(other).clone(), one.max(other).clone()]);
            }
        }
        broken
    }
}

impl Peer {
    fn is_remote(&self) -> bool {
        cib::remote::is_id(self.raft_id)
    }

    /// Whether the peer's kernel closed every connection and refuses new ones, so that nothing of Systole runs there.
    /// If silence came first and refusals only later, it may be a firewall.
    pub(crate) fn refuses(&self) -> bool {
        self.reach == Reach::Lost { proven: true } && self.host == Some(HostFinding::AllRefused)
    }

    /// Whether it is up, and a message under its name can only be from the known life.
    fn is_sole_speaker(&self) -> bool {
        self.reach == Reach::Up && self.rival.is_none() && !self.is_greeted_by_other
    }

    /// Whether the known life has ended, as far as can be seen: the peer is lost, or all its connections are closed.
    fn is_silent(&self) -> bool {
        matches!(self.reach, Reach::Lost { .. } | Reach::DaemonDown { .. })
            || self.closed_ms.is_some()
    }

    /// Whether a newer life is heard that will count as a boot once the known one has been silent for long enough.
    fn has_booted(&self) -> bool {
        let known = self.identity.as_ref().map(|i| &i.life.id);
        let newer = self.rival.as_ref().map(|b| &b.stamp.life);
        newer.is_some_and(|life| Some(&life.id) != known && !self.is_copy(life))
    }

    fn record_host_probe_result(&mut self, finding: HostFinding) {
        // A peer can also be declared lost because it ignores a query while it still sends heartbeats (`unproven_ms` is then set). Such a
        // loss does not show that the host has been silent.
        let is_lost = self.reach == (Reach::Lost { proven: false }) && self.unproven_ms.is_none();
        self.silence = match (self.silence, finding) {
            (Silence::Unbroken, HostFinding::Silent) if is_lost => Silence::Confirmed,
            (known, HostFinding::Silent) | (known @ Silence::Confirmed, _) => known,
            _ => Silence::Broken,
        };
    }

    fn speaks(&mut self, now_ms: u64) {
        (self.heard_ms, self.spoke_ms, self.silent_since_ms) = (now_ms, now_ms, now_ms);
    }

    /// Restarts the timing of its silence, of which at most `counted_ms` still count. A peer that is proven to be gone
    /// stays lost.
    fn listen_anew(&mut self, now_ms: u64, counted_ms: u64) {
        self.heard_ms = now_ms;
        self.silent_since_ms = self.silent_since_ms.max(now_ms.saturating_sub(counted_ms));
        if self.reach == (Reach::Lost { proven: false }) {
            self.reach = Reach::Unknown;
        }
    }

    /// Logs that the heartbeats of a life are ignored, unless that is known: they come several times a second.
    fn ignore(&mut self, life: &Life, severity: Severity, text: String, out: &mut Vec<Command>) {
        if self.ignored.replace(life.clone()).as_ref() != Some(life) {
            out.push(Command::Log { severity, text });
        }
    }

    fn is_copy(&self, life: &Life) -> bool {
        self.copy.as_ref() == Some(&life.id) && !broken::is(Breakage::CopyIsABoot)
    }

    fn unknown(now_ms: u64, raft_id: RaftId) -> Self {
        Self {
            reach: Reach::Unknown,
            identity: None,
            heard_ms: now_ms,
            silent_since_ms: now_ms,
            spoke_ms: 0,
            beat: None,
            acked: None,
            closed_ms: None,
            raft_id,
            rival: None,
            rival_since: None,
            copy: None,
            is_greeted_by_other: false,
            greeter: None,
            ignored: None,
            owes_answer: false,
            unproven_ms: None,
            host: None,
            asked_ms: None,
            unattended: false,
            silence: Silence::Broken,
            restored: None,
            lateness: Lateness::default(),
        }
    }
}

fn newer_life_beside_older(node: &NodeName, newer: &Life, older: &Life) -> String {
    if newer.id == older.id {
        return format!(
            "{node}: ignoring heartbeats of life {newer}: its host has not rebooted since life {older}"
        );
    }
    format!(
        "{node}: life {newer} has appeared while life {older} is still heard: ignoring it until the older one is \
         silent; if both stay up, one machine is a clone of the other: give it its own name and state directory"
    )
}

#[cfg(test)]
mod tests;
