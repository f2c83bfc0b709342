//! Passes the record on to the other members: this node's own lines as they are written, and everything else that they lack
//! when they connect, when a node is lost, and once a minute. In a large cluster, only the nodes near a lost one tell all others.

use super::writer::{News, Scope, Tape, Theirs};
use crate::{links::Links, peer_link::Latest};
use proto::peer::{Lines, recorder_client::RecorderClient};
use recorder::store::Holdings;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tokio_util::task::AbortOnDropHandle;
use transport::{members::Members, tls::Connection};

/// New lines wait this long for more, unless they tell of a failure.
const GATHER: Duration = Duration::from_millis(200);

/// So many members get new lines without a further delay.
const NEAR: usize = 4;

/// Each further member gets them this much later, so that in a large cluster the calls do not compete with a failover.
const STAGGER: Duration = Duration::from_millis(150);

/// How often all tapes are compared.
const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// The pause after a call has failed.
const RETRY_AFTER: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    tape: Tape,
    links: Links,
    members: Members,
}

impl Exchange {
    pub(crate) fn new(tape: Tape, links: Links, members: Members) -> Self {
        Self {
            tape,
            links,
            members,
        }
    }

    /// Keeps one task for each other member, as long as the daemon runs.
    pub(crate) async fn run(self) {
        let (mut lists, mut tasks) = (self.members.lists(), BTreeMap::new());
        loop {
            let peers = self.peers();
            tasks.retain(|peer, _| peers.contains(peer));
            for peer in peers {
                let start = |peer: &String| process::spawn(self.clone().serve(peer.clone()));
                tasks
                    .entry(peer)
                    .or_insert_with_key(|peer| AbortOnDropHandle::new(start(peer)));
            }
            if lists.changed().await.is_err() {
                return;
            }
        }
    }

    /// Writes what still waits, before the daemon exits.
    pub(crate) async fn flush(&self) {
        self.tape.flush().await;
    }

    /// Passes on the last lines of a node that leaves.
    pub(crate) async fn finish(&self) {
        let each = self.peers().into_iter().map(|peer| async move {
            Peer::new(&self.tape, self.links.main_to(&peer))
                .sweep()
                .await
        });
        futures::future::join_all(each).await;
    }

    /// The other full members. The record holds past configurations, so remote nodes only add to it.
    fn peers(&self) -> Vec<String> {
        let mut everybody = self.members.everybody();
        everybody.retain(|name, member| *name != self.tape.node && !member.is_remote());
        everybody.into_keys().collect()
    }

    async fn serve(self, peer: String) {
        loop {
            let mut main = self.links.main_to(&peer);
            if main.wait_for(Option::is_some).await.is_err() {
                sleep(GATHER).await;
                continue;
            }
            let delay = || delay(&self.tape.node, &peer, &self.peers());
            let spreads = |lost: &str| spreads(&self.tape.node, &peer, lost, &self.peers());
            let mut peer = Peer::new(&self.tape, main.clone());
            let follow = async {
                peer.follow(delay, spreads).await;
                sleep(RETRY_AFTER).await;
            };
            tokio::select! {
                () = follow => {}
                _ = main.changed() => {}
            }
        }
    }
}

/// Another member, for as long as one connection lasts.
struct Peer<'t> {
    tape: &'t Tape,
    /// Read for every call: when keys are renewed, the connection is replaced without notice.
    main: Latest<Connection>,
    theirs: Arc<Theirs>,
}

impl<'t> Peer<'t> {
    fn new(tape: &'t Tape, main: Latest<Connection>) -> Self {
        Self {
            tape,
            main,
            theirs: Arc::default(),
        }
    }

    /// Returns when a call fails. `spreads` says whether the loss of a node is a reason to compare all tapes with this member.
    async fn follow(
        &mut self,
        delay: impl Fn() -> Duration,
        spreads: impl Fn(&str) -> bool,
    ) -> Option<()> {
        let mut news = self.tape.news.clone();
        loop {
            let mut seen = news.borrow().clone();
            let (mut must_sweep, due) = (false, Instant::now() + SWEEP_EVERY);
            self.sweep().await?;
            while !must_sweep && Instant::now() < due {
                let next = tokio::select! {
                    next = gather(&mut news, &seen) => next?,
                    () = sleep_until(due) => break,
                };
                let losses = next.losses - seen.losses;
                must_sweep = losses > 1 || losses == 1 && spreads(&next.lost);
                if must_sweep || next.written != seen.written {
                    sleep(delay()).await;
                    self.catch_up(Scope::Own).await?;
                }
                seen = next;
            }
        }
    }

    async fn sweep(&mut self) -> Option<()> {
        let question = Lines {
            everything: true,
            ..Lines::default()
        };
        self.send(question).await?;
        self.catch_up(Scope::All).await
    }

    async fn catch_up(&mut self, scope: Scope) -> Option<()> {
        loop {
            let lines = self.tape.offer(self.theirs.clone(), scope).await?;
            let bytes = lines.events.len() + lines.states.len();
            if bytes > 0 {
                self.send(lines).await?;
            }
            if bytes < super::writer::OFFER_BYTES {
                return Some(());
            }
        }
    }

    async fn send(&mut self, lines: Lines) -> Option<()> {
        let mut client = RecorderClient::new(self.main.borrow().as_ref()?.channel.clone());
        // No time limit would suit every link. The call ends with its connection.
        let held = client.offer(lines).await.ok()?.into_inner();
        let theirs = Arc::make_mut(&mut self.theirs);
        theirs
            .events
            .merge(&Holdings(held.events.into_iter().collect()));
        theirs
            .states
            .merge(&Holdings(held.states.into_iter().collect()));
        Some(())
    }
}

/// Waits until there is something new to pass on. `None`: the writer has ended.
async fn gather(news: &mut watch::Receiver<News>, seen: &News) -> Option<News> {
    let failures = news.wait_for(|now| now != seen).await.ok()?.failures;
    if failures == seen.failures {
        // Either way it is time to send.
        let _ = timeout(GATHER, news.wait_for(|now| now.failures != seen.failures)).await;
    }
    Some(news.borrow().clone())
}

/// Returns how long new lines wait before they go to this peer. The names form a ring, so each node is near to some others.
fn delay(own: &str, peer: &str, peers: &[String]) -> Duration {
    let places = peers
        .iter()
        .map(|name| (name.as_str() < own, name.as_str()));
    let distance = places.filter(|place| *place <= (peer < own, peer)).count();
    STAGGER * distance.saturating_sub(NEAR) as u32
}

/// Whether this node tells a peer of a loss at once: the peer is near, or this node was among the first to get the lost node's lines.
fn spreads(own: &str, peer: &str, lost: &str, peers: &[String]) -> bool {
    let survivors = peers.iter().filter(|name| *name != lost).cloned();
    let survivors: Vec<String> = survivors.chain([own.to_owned()]).collect();
    delay(own, peer, peers).is_zero() || delay(lost, own, &survivors).is_zero()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_four_after_a_lost_node_tell_everybody() {
        let all = ["a", "b", "c", "d", "e", "f", "g", "h"].map(str::to_owned);
        let told = ["a", "b", "c", "d", "e", "g", "h"].map(|own| {
            let peers = Vec::from_iter(all.iter().filter(|name| *name != own).cloned());
            let told = peers.iter().filter(|peer| spreads(own, peer, "f", &peers));
            told.count()
        });
        assert_eq!(told, [7, 7, 4, 4, 4, 7, 7]);
    }

    #[test]
    fn only_members_beyond_the_next_four_wait() {
        let peers = ["a", "b", "c", "d", "f", "g"].map(str::to_owned);
        let delays_ms = peers.each_ref().map(|p| delay("e", p, &peers).as_millis());
        assert_eq!(delays_ms, [0, 0, 150, 300, 0, 0]);
    }
}
