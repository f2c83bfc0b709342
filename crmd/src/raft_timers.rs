//! Decides when a Raft leader sends heartbeats and when a follower stands for election. openraft's own timer, which
//! checks for both many times a second, is switched off, so that an idle member wakes up only for messages.
//!
//! A leader's heartbeats go out together with the core's beats, so that one wake-up serves both. If a follower hears
//! no leader for a random time between the two configured limits, it first asks the others (pre-vote); those that
//! still hear the leader refuse. A node that has just promised its vote lets that candidate finish. A candidate that
//! was refused once asks again soon. So when two members stand at the same moment, or one notices the loss of the
//! leader slightly before the other, it costs only a fraction of an election time-out.
//!
//! Must never stand for election without asking first, while the disk is in trouble, or before the core allows it.

use crate::{raft_types::TypeConfig, state_machine::Raft};
use openraft::{RaftMetrics, ServerState, async_runtime::watch::WatchReceiver, errors::Fatal};
use protocol::ids::RaftId;
use rand::RngExt as _;
use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep_until, timeout, timeout_at},
};
use tracing::{debug, info};

/// The configured times.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rhythm {
    /// Interval between two heartbeats of the leader.
    pub(crate) heartbeat: Duration,
    /// Shortest silence of the leader after which a follower stands for election.
    pub(crate) patience_min: Duration,
    /// Longest such silence.
    pub(crate) patience_max: Duration,
}

/// When other members were last heard.
#[derive(Clone, Copy, Debug, Default)]
struct Signs {
    /// When the leader was last heard.
    leader: Option<Instant>,
    /// When a candidate was last promised this node's vote.
    candidate: Option<Instant>,
}

/// A follower's wait before it stands for election.
#[derive(Clone, Copy, Debug)]
struct ElectionWait {
    began: Instant,
    /// How long the leader may stay silent.
    patience: Duration,
    /// How much time a candidate that was promised a vote gets.
    grace: Duration,
    /// Whether it follows an unsuccessful candidacy.
    repeated: bool,
}

/// The state of heartbeats and elections on this node; clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Pace {
    rhythm: Rhythm,
    signs: Arc<Mutex<Signs>>,
    held: Arc<AtomicBool>,
    distrusted: Arc<AtomicBool>,
    /// What the core has last answered to [`crmd_core::Node::may_stand_for_election`].
    allowed: watch::Sender<bool>,
    beaten: Arc<Notify>,
    hurried: Arc<Notify>,
    heard: Arc<Notify>,
}

impl Pace {
    /// Creates it with nothing heard yet.
    pub(crate) fn new(rhythm: Rhythm) -> Self {
        Self {
            rhythm,
            signs: Arc::default(),
            held: Arc::default(),
            distrusted: Arc::default(),
            allowed: watch::Sender::new(false),
            beaten: Arc::default(),
            hurried: Arc::default(),
            heard: Arc::default(),
        }
    }

    /// Notes that the leader was heard.
    pub(crate) fn heard(&self) {
        self.signs().leader = Some(Instant::now());
        self.heard.notify_one();
    }

    /// Notes that a candidate was promised or given this node's vote.
    pub(crate) fn promised(&self) {
        self.signs().candidate = Some(Instant::now());
    }

    /// Notes that the core is sending beats: a heartbeat that is almost due goes out with them.
    pub(crate) fn beaten(&self) {
        self.beaten.notify_one();
    }

    /// Sends the next heartbeat at once, because the last one may have been lost.
    pub(crate) fn hurry(&self) {
        self.hurried.notify_one();
    }

    /// While held, this node sends no heartbeats and does not stand for election, so that another node is elected.
    pub(crate) fn hold(&self, held: bool) {
        self.held.store(held, Ordering::Relaxed);
    }

    /// Does the same while this node's log is not trusted: if it led, the others would copy that log.
    pub(crate) fn distrust(&self, distrusted: bool) {
        self.distrusted.store(distrusted, Ordering::Relaxed);
    }

    /// Notes whether the core lets this node stand for election.
    pub(crate) fn allow(&self, allowed: bool) {
        self.allowed
            .send_if_modified(|known| std::mem::replace(known, allowed) != allowed);
    }

    /// Returns whether this node may stand for election now.
    pub(crate) fn may_stand(&self) -> bool {
        *self.allowed.borrow() && !self.is_held()
    }

    /// Transfers the leadership. From then on openraft's leader accepts no entry, and only its own election timer brings it out of
    /// that state. So the timer is switched on if nobody takes over, as when this node has the only complete log.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn transfer(&self, raft: &Raft, to: RaftId) -> Result<(), Fatal<TypeConfig>> {
        let mut server = raft.server_metrics();
        // The vote in the metrics is the one on the disk, which may still change after the election has been won.
        let term = || raft.metrics().borrow_watched().current_term;
        let led = term();
        raft.trigger().transfer_leader(to).await?;
        let others_had_their_turn = Instant::now() + 2 * self.rhythm.patience_max;
        while raft.is_leader() && term() == led {
            if Instant::now() >= others_had_their_turn {
                raft.runtime_config().elect(self.may_stand());
                // Raft reads the switch when it next wakes up.
                raft.trigger().heartbeat().await?;
            }
            if let Ok(Err(_)) = timeout(self.rhythm.heartbeat, server.changed()).await {
                break;
            }
        }
        raft.runtime_config().elect(false);
        Ok(())
    }

    fn signs(&self) -> MutexGuard<'_, Signs> {
        // Each change is a single assignment, so a panic cannot leave it half changed.
        self.signs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether this node's log is not trusted.
    pub(crate) fn is_distrusted(&self) -> bool {
        self.distrusted.load(Ordering::Relaxed)
    }

    /// Returns whether another node should be elected.
    pub(crate) fn is_held(&self) -> bool {
        self.held.load(Ordering::Relaxed) || self.is_distrusted()
    }

    /// Runs until Raft stops.
    pub(crate) async fn keep(self, raft: Raft) {
        let mut server = raft.server_metrics();
        // At first no leader is known, so wait only for the random time that keeps candidates apart.
        let mut patience = self.rhythm.apart();
        loop {
            let leads = server.borrow_watched().state == ServerState::Leader;
            tokio::select! {
                changed = server.changed() => if changed.is_err() {
                    return;
                },
                _ = self.lead(&raft), if leads => return,
                _ = self.follow(&raft, patience), if !leads => return,
            }
            patience = self.rhythm.patience();
        }
    }

    /// Sends heartbeats until Raft stops.
    async fn lead(&self, raft: &Raft) -> Result<(), Fatal<TypeConfig>> {
        let heartbeat = self.rhythm.heartbeat;
        let mut due = Instant::now();
        loop {
            // The core's beats have the same interval but a timer of their own, so allow them to be a little late.
            let late = due + heartbeat / 8;
            tokio::select! {
                () = self.beaten.notified() => if Instant::now() + heartbeat / 2 < due {
                    continue;
                },
                () = self.hurried.notified() => {}
                () = sleep_until(late) => {}
            }
            due = Instant::now() + heartbeat;
            if !self.is_held() {
                raft.trigger().heartbeat().await?;
            }
        }
    }

    /// Stands for election whenever nothing was heard for long enough, until Raft stops.
    async fn follow(&self, raft: &Raft, mut patience: Duration) -> Result<(), Fatal<TypeConfig>> {
        if is_alone(&raft.metrics().borrow_watched()) {
            patience = Duration::ZERO;
        }
        let mut wait = ElectionWait {
            began: Instant::now(),
            patience,
            grace: self.rhythm.again(),
            repeated: false,
        };
        let mut allowed = self.allowed.subscribe();
        loop {
            // This cannot fail, because we hold the sender.
            drop(allowed.wait_for(|allowed| *allowed).await);
            let due = wait.due(*self.signs());
            if due > Instant::now() {
                // Moving the timer while the thread is awake costs less than letting it expire.
                let _ = timeout_at(due, self.heard.notified()).await;
                continue;
            }
            if self.may_stand() {
                wait.tell(*self.signs());
                raft.trigger().elect(true).await?;
            }
            wait = wait.after(*self.signs(), Instant::now(), self.rhythm);
        }
    }
}

impl ElectionWait {
    /// Returns when this node stands for election if nothing more is heard until then.
    fn due(self, signs: Signs) -> Instant {
        let silent = signs.leader.map_or(self.began, |at| at.max(self.began)) + self.patience;
        let undecided = signs.candidate.map(|at| at + self.grace);
        undecided.map_or(silent, |until| until.max(silent))
    }

    /// Logs that this node stands for election: once per silence, because without a majority it continues for ever.
    fn tell(self, signs: Signs) {
        let silence = signs.leader.map_or("there is no leader".to_owned(), |at| {
            let ms = at.elapsed().as_millis();
            format!("the leader has been silent for {ms} ms")
        });
        if self.repeated {
            debug!("{silence}: standing for election again");
        } else {
            info!("{silence}: standing for election");
        }
    }

    /// Returns the wait after a candidacy. Only the first candidacy is repeated soon, so that elections can still
    /// finish on a disk or network where they take longer.
    fn after(self, signs: Signs, now: Instant, rhythm: Rhythm) -> Self {
        let first = !self.repeated || signs.leader.is_some_and(|at| at > self.began);
        let patience = if first {
            rhythm.again()
        } else {
            rhythm.patience()
        };
        Self {
            began: now,
            patience,
            grace: rhythm.again(),
            repeated: true,
        }
    }
}

/// Returns whether this node is the only voter and needs to ask nobody.
fn is_alone(metrics: &RaftMetrics<TypeConfig>) -> bool {
    let mut voters = metrics.membership_config.voter_ids();
    voters.next() == Some(metrics.id) && voters.next().is_none()
}

impl Rhythm {
    fn patience(&self) -> Duration {
        self.patience_min + self.apart()
    }

    /// Returns how much time an election gets that should end at once.
    fn again(&self) -> Duration {
        self.patience_max.saturating_sub(self.patience_min) / 2 + self.apart()
    }

    /// Returns a random time that keeps candidates apart.
    fn apart(&self) -> Duration {
        let range = self.patience_max.saturating_sub(self.patience_min);
        range.mul_f64(rand::rng().random_range(0.0..1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RHYTHM: Rhythm = Rhythm {
        heartbeat: Duration::from_millis(200),
        patience_min: Duration::from_millis(400),
        patience_max: Duration::from_millis(600),
    };

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn wait(began: Instant) -> ElectionWait {
        ElectionWait {
            began,
            patience: ms(500),
            grace: ms(150),
            repeated: false,
        }
    }

    #[test]
    fn a_leader_that_is_heard_postpones_the_candidacy() {
        let began = Instant::now();
        let mut signs = Signs::default();
        assert_eq!(wait(began).due(signs), began + ms(500));
        signs.leader = Some(began + ms(200));
        assert_eq!(wait(began).due(signs), began + ms(700));
    }

    #[test]
    fn what_was_heard_before_the_wait_began_does_not_shorten_it() {
        let heard = Instant::now();
        let signs = Signs {
            leader: Some(heard),
            ..Signs::default()
        };
        assert_eq!(wait(heard + ms(300)).due(signs), heard + ms(800));
    }

    #[test]
    fn a_candidate_that_was_promised_a_vote_is_let_finish() {
        let began = Instant::now();
        let at = |promised| Signs {
            leader: None,
            candidate: Some(began + ms(promised)),
        };
        // The other node stands slightly before this one would have.
        assert_eq!(wait(began).due(at(490)), began + ms(640));
        // Long over without a result, so this node waits no longer than it would have.
        assert_eq!(wait(began).due(at(100)), began + ms(500));
    }

    #[test]
    fn only_the_first_candidacy_is_repeated_soon() {
        let began = Instant::now();
        let none = Signs::default();
        for _ in 0..100 {
            let second = wait(began).after(none, began + ms(500), RHYTHM);
            assert!((ms(100)..=ms(300)).contains(&second.patience));
            let third = second.after(none, began + ms(700), RHYTHM);
            assert!((ms(400)..=ms(600)).contains(&third.patience));
        }
    }

    #[test]
    fn a_leader_heard_since_makes_the_next_candidacy_a_first_one() {
        let began = Instant::now();
        let second = wait(began).after(Signs::default(), began + ms(500), RHYTHM);
        let signs = Signs {
            leader: Some(began + ms(600)),
            ..Signs::default()
        };
        let third = second.after(signs, began + ms(1200), RHYTHM);
        assert!(third.patience <= ms(300));
    }
}
