//! Carries out the core's commands to Raft, and reports changes in Raft's state to the core.

use crate::{
    events::{Ending, Event, Events},
    generations::Generations,
    histogram::Histogram,
    log_store::LogStore,
    raft_net::RaftNets,
    raft_timers::{Pace, Rhythm},
    raft_types::{Fact, TypeConfig},
    state_machine::Raft,
    takeover,
};
use crmd_core::{
    command::{ProposalId, Takeover},
    entry::Entry,
    generation::Founding,
    input::{Input, ProposeError},
};
use openraft::{
    RaftMetrics, ServerState,
    async_runtime::watch::WatchReceiver,
    errors::{ClientWriteError, Fatal, ForwardToLeader},
    impls::ProgressResponder,
    raft::TransferLeaderRequest,
    type_config::alias::WatchReceiverOf,
    vote::RaftLeaderId,
};
use protocol::ids::{Index, NodeName, RaftId, Term};
use std::{
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The driver's handle on Raft. It exists slightly before Raft does, because Raft's recovery needs the driver.
#[derive(Clone, Debug)]
pub(crate) struct RaftControl {
    raft: Arc<OnceLock<Raft>>,
    store: Arc<OnceLock<LogStore>>,
    closed: Arc<AtomicBool>,
    ending: CancellationToken,
    events: Events,
    proposals: mpsc::UnboundedSender<Proposal>,
    leading: Term,
    pace: Pace,
    generations: Generations,
    latency: Arc<Histogram>,
}

/// Raft's own state in numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RaftFigures {
    /// The current term.
    pub(crate) term: Term,
    /// Last index in the log.
    pub(crate) last_index: Index,
    /// Last index applied.
    pub(crate) applied_index: Index,
    /// Last index in the newest snapshot.
    pub(crate) snapshot_index: Index,
}

/// A proposal in the queue. Proposals enter the log in the order of the commands.
#[derive(Debug)]
struct Proposal {
    id: ProposalId,
    entry: Entry,
    /// Valid only while this node leads in this term: in a later one the entry might no longer fit the state.
    term: Term,
    since: Instant,
}

impl RaftControl {
    /// Creates a handle that is not connected yet.
    pub(crate) fn new(events: Events, rhythm: Rhythm) -> Self {
        let raft = Arc::<OnceLock<Raft>>::default();
        let (proposals, queue) = mpsc::unbounded_channel();
        let latency = Arc::<Histogram>::default();
        let observer = latency.clone();
        process::spawn(propose_all(raft.clone(), events.clone(), queue, observer));
        Self {
            raft,
            store: Arc::default(),
            closed: Arc::default(),
            ending: CancellationToken::new(),
            events,
            proposals,
            leading: 0,
            pace: Pace::new(rhythm),
            generations: Generations::default(),
            latency,
        }
    }

    /// Connects the handle once Raft has started; from now on changes in Raft's state become events.
    pub(crate) fn connect(&self, raft: Raft, store: LogStore, me: NodeName) {
        let log = store.clone();
        process::spawn(watch(
            raft.metrics(),
            me,
            move || log.end(),
            self.events.clone(),
        ));
        self.spawn(self.pace.clone().keep(raft.clone()));
        // Called once, by the daemon's start.
        let _ = self.store.set(store);
        let _ = self.raft.set(raft);
    }

    /// Returns the log, once connected.
    pub(crate) fn store(&self) -> Option<&LogStore> {
        self.store.get()
    }

    /// Returns the Raft instance, once connected and until this daemon stops.
    pub(crate) fn raft(&self) -> Option<&Raft> {
        let closed = self.closed.load(Ordering::Relaxed);
        self.raft.get().filter(|_| !closed)
    }

    /// Cuts Raft off from calls by others, because this daemon is stopping.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }

    /// Stops all waiting for Raft's answers, because Raft stops next.
    pub(crate) fn end(&self) {
        self.ending.cancel();
    }

    /// Runs `work` and returns its result; `None` if Raft stops first. Raft logs an ERROR for callers still waiting then.
    pub(crate) fn until_end<W: Future>(
        &self,
        work: W,
    ) -> impl Future<Output = Option<W::Output>> + use<W> {
        let ending = self.ending.clone();
        async move {
            tokio::select! {
                biased;
                () = ending.cancelled() => None,
                result = work => Some(result),
            }
        }
    }

    /// Runs work with Raft in the background.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        process::spawn(self.until_end(work));
    }

    /// Returns what is known about the leader's heartbeats.
    pub(crate) fn pace(&self) -> &Pace {
        &self.pace
    }

    /// Returns Raft's state in numbers, once connected.
    pub(crate) fn figures(&self) -> Option<RaftFigures> {
        let metrics = self.raft.get()?.metrics();
        let now = metrics.borrow_watched();
        Some(RaftFigures {
            term: now.current_term,
            last_index: now.last_log_index.unwrap_or(0),
            applied_index: now.last_applied.map_or(0, |id| id.index),
            snapshot_index: now.snapshot.map_or(0, |id| id.index),
        })
    }

    /// Returns how long this node's proposals took to be committed.
    pub(crate) fn latency(&self) -> &Histogram {
        &self.latency
    }

    /// Notes that the core knows it leads in this term. Its proposals from now on belong to this term.
    pub(crate) fn leads_in(&mut self, term: Term) {
        self.leading = term;
    }

    /// Appends an entry to the log; the result arrives as an event.
    pub(crate) fn propose(&self, id: ProposalId, entry: Entry) {
        let proposal = Proposal {
            id,
            entry,
            term: self.leading,
            since: Instant::now(),
        };
        // The queue is only closed when the runtime ends.
        let _ = self.proposals.send(proposal);
    }

    /// Stands for election at once. The followers would refuse to vote while the lost leader's lease is
    /// still valid, so the request is sent as a leadership transfer, which overrules the lease.
    /// (No reads depend on the lease here, so this is safe: safety.md, 7.)
    pub(crate) fn campaign(&self) {
        let Some(raft) = self.raft.get().filter(|_| self.pace.may_stand()).cloned() else {
            return;
        };
        self.spawn(async move {
            if let Err(error) = stand(&raft).await {
                tracing::warn!(%error, "cannot stand for election");
            }
        });
    }

    /// Makes this node lead its half of the voters, because the others are proven down.
    pub(crate) fn take_over(&self, takeover: Takeover, nets: RaftNets) {
        let Some(raft) = self.raft.get().cloned() else {
            return;
        };
        self.spawn(async move {
            if let Err(error) = takeover::take_over(&raft, takeover, nets).await {
                tracing::warn!(%error, "this node cannot take over");
            }
        });
    }

    /// Makes this node lead a new generation.
    pub(crate) fn found(&self, founding: Founding, nets: RaftNets) {
        let Some(raft) = self.raft.get().cloned() else {
            return;
        };
        self.spawn(async move {
            if let Err(error) = takeover::found(&raft, founding, nets).await {
                tracing::warn!(%error, "this node cannot begin a new generation");
            }
        });
    }

    /// Returns what keeps other generations out.
    pub(crate) fn generations(&self) -> &Generations {
        &self.generations
    }

    /// Transfers the leadership to another member.
    pub(crate) fn transfer(&self, to: RaftId) {
        let Some(raft) = self.raft.get().cloned() else {
            return;
        };
        let pace = self.pace.clone();
        self.spawn(async move {
            if let Err(error) = pace.transfer(&raft, to).await {
                tracing::warn!(%error, to, "cannot transfer the leadership");
            }
        });
    }
}

async fn stand(raft: &Raft) -> Result<(), Fatal<TypeConfig>> {
    let vote = raft.metrics().borrow_watched().vote;
    let own = *raft.node_id();
    if vote.is_committed() && vote.leader_id().node_id() != &own {
        let request = TransferLeaderRequest::new(vote, own, None);
        if let Err(error) = raft.handle_transfer_leader(request).await? {
            tracing::info!(%error, "the vote changed while standing for election");
        }
        return Ok(());
    }
    raft.trigger().elect(false).await
}

async fn propose_all(
    raft: Arc<OnceLock<Raft>>,
    events: Events,
    mut queue: mpsc::UnboundedReceiver<Proposal>,
    latency: Arc<Histogram>,
) {
    while let Some(proposal) = queue.recv().await {
        let (id, since) = (proposal.id, proposal.since);
        let outcome = match raft.get() {
            Some(raft) => submit(raft, proposal).await,
            None => Err(ProposeError::NotLeader(None)),
        };
        match outcome {
            Ok(answer) => {
                let (events, latency) = (events.clone(), latency.clone());
                process::spawn(async move {
                    if report(events, id, answer).await {
                        latency.observe(since.elapsed());
                    }
                });
            }
            Err(error) => send_outcome(&events, id, Err(error)),
        }
    }
}

type Answer = openraft::type_config::alias::OneshotReceiverOf<
    TypeConfig,
    Result<openraft::raft::ClientWriteResponse<TypeConfig>, ClientWriteError<TypeConfig>>,
>;

async fn submit(raft: &Raft, proposal: Proposal) -> Result<Answer, ProposeError> {
    let (responder, answer) = ProgressResponder::complete_only();
    raft.write(Fact(proposal.entry))
        .with_leader(proposal.term)
        .responder(responder)
        .await
        .map_err(|e| ProposeError::Failed(e.to_string()))?;
    Ok(answer)
}

/// Reports the result of a proposal as an event. Returns whether it was committed.
async fn report(events: Events, id: ProposalId, answer: Answer) -> bool {
    let result = match answer.await {
        Ok(Ok(response)) => Ok(response.log_id.index),
        Ok(Err(error)) => Err(explain(error)),
        Err(_) => Err(ProposeError::Failed("Raft has stopped".to_owned())),
    };
    let committed = result.is_ok();
    send_outcome(&events, id, result);
    committed
}

fn explain(error: ClientWriteError<TypeConfig>) -> ProposeError {
    let leader = |f: ForwardToLeader<TypeConfig>| f.leader_node.map(|n| NodeName::from(n.node));
    match error {
        ClientWriteError::ForwardToLeader(forward) => ProposeError::NotLeader(leader(forward)),
        other => ProposeError::Failed(other.to_string()),
    }
}

fn send_outcome(events: &Events, proposal: ProposalId, result: Result<Index, ProposeError>) {
    // A closed queue means that the daemon is stopping.
    let _ = events.send(Event::Input(Input::Proposed { proposal, result }));
}

/// What the core was last told.
#[derive(Debug, Default, PartialEq)]
struct LastReported {
    term: Term,
    leader: Option<NodeName>,
    ready: Term,
    /// The voters according to the last entry that changes them.
    voters: Vec<BTreeSet<RaftId>>,
}

/// Reports changes in Raft's metrics as events. When Raft stops, so does the daemon.
async fn watch(
    mut metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    me: NodeName,
    log_end: impl Fn() -> (Term, Index),
    events: Events,
) {
    let mut last = LastReported::default();
    let mut reported_end = (0, 0);
    let fatal = loop {
        {
            let now = metrics.borrow_and_update();
            if let Err(fatal) = &now.running_state {
                break fatal.clone();
            }
            let end @ (term, index) = log_end();
            let has_moved = std::mem::replace(&mut reported_end, end) != end;
            let moved = has_moved.then_some(Input::LogEnds { term, index });
            for input in moved.into_iter().chain(news(&mut last, &now, &me)) {
                let _ = events.send(Event::Input(input));
            }
        }
        if metrics.changed().await.is_err() {
            // It has ended without a last report.
            break Fatal::Panicked;
        }
    };
    let ending = Ending::Broken(format!("Raft has stopped: {fatal}"));
    let _ = events.send(Event::Stop(ending));
}

fn news(last: &mut LastReported, now: &RaftMetrics<TypeConfig>, me: &NodeName) -> Vec<Input> {
    let mut inputs = Vec::new();
    let voters = now.membership_config.get_joint_config();
    if *voters != last.voters {
        last.voters.clone_from(voters);
        let voters = voters.clone();
        inputs.push(Input::VotersInLog { voters });
    }
    let (term, leader) = (now.current_term, leader_name(now, me));
    if (term, &leader) != (last.term, &last.leader) {
        last.term = term;
        last.leader = leader.clone();
        inputs.push(Input::Leader { term, leader });
    }
    // A new leader's first entry has its term. Once that is applied, so is everything before it.
    let applied_own = now
        .last_applied
        .is_some_and(|id| id.committed_leader_id().term == term);
    let leads = now.state == ServerState::Leader && now.current_leader == Some(now.id);
    if !leads {
        // If it leads again in the same term, the core must be told again.
        last.ready = 0;
    }
    if leads && applied_own && last.ready != term {
        last.ready = term;
        inputs.push(Input::LeaderReady { term });
    }
    inputs
}

/// Returns the leader's name. To the core, a leader without a name is no leader: it would step down and could not coordinate
/// again in the same term. So a node always uses its own name, whatever the membership says.
fn leader_name(metrics: &RaftMetrics<TypeConfig>, me: &NodeName) -> Option<NodeName> {
    let leader = metrics.current_leader?;
    if leader == metrics.id {
        return Some(me.clone());
    }
    let node = metrics.membership_config.get_node(&leader)?;
    Some(NodeName::from(node.node.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::LogId;
    use std::time::Duration;

    #[tokio::test]
    async fn nobody_waits_for_raft_when_it_ends() {
        let rhythm = Rhythm {
            heartbeat: Duration::from_millis(100),
            patience_min: Duration::from_millis(500),
            patience_max: Duration::from_millis(1_000),
        };
        let control = RaftControl::new(mpsc::unbounded_channel().0, rhythm);
        assert_eq!(control.until_end(async { 7 }).await, Some(7));
        let call = tokio::spawn(control.until_end(std::future::pending::<()>()));
        control.end();
        assert_eq!(call.await.unwrap(), None);
        // By now Raft would answer with an error.
        assert_eq!(control.until_end(async { 7 }).await, None);
    }

    #[tokio::test]
    async fn the_daemon_does_not_outlive_a_panic_of_raft() {
        use openraft::type_config::TypeConfigExt;
        let (raft, metrics) = TypeConfig::watch_channel(RaftMetrics::new_initial(1));
        let (events, mut queue) = mpsc::unbounded_channel();
        drop(raft);
        watch(metrics, NodeName::from("alpha"), || (0, 0), events).await;
        let last = std::iter::from_fn(|| queue.try_recv().ok()).last();
        assert!(matches!(last, Some(Event::Stop(Ending::Broken(_)))));
    }

    #[test]
    fn a_leader_knows_its_own_name() {
        let id: RaftId = 1;
        let mut leader = RaftMetrics::new_initial(id);
        leader.current_term = 3;
        leader.state = ServerState::Leader;
        leader.current_leader = Some(id);
        leader.last_applied = Some(LogId::new_term_index(3, 1));
        let (mut last, me) = (LastReported::default(), NodeName::from("alpha"));
        let inputs = news(&mut last, &leader, &me);
        // The membership has no names yet.
        assert_eq!(last.leader, Some(me));
        assert!(matches!(
            inputs[..],
            [Input::Leader { .. }, Input::LeaderReady { term: 3, .. }]
        ));
    }
}
