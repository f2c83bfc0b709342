//! Work on nodes that is no resource's: an inventory, a part in a rolling maintenance, a stop.
//!
//! The caller's daemon authorises a task ([`policy`]), records it, and passes it to the nodes. There a [`TaskRunner`] hands it
//! to a process. No task may reach a node before it has been authorised and recorded.

mod policy;
mod runner;
mod trials;

pub(crate) use runner::TaskRunner;
pub(crate) use trials::keep_trying;

use crate::{
    acl::{self, Bound},
    calls::ending,
    links::Links,
    local_server::{Client, signed},
    threads,
};
use futures::future::join_all;
use proto::tasks::{
    DispatchReply, DispatchRequest, Nothing, Outcome, Task, dispatcher_server::Dispatcher, outcome,
    performer_client::PerformerClient, task::Kind,
};
use protocol::{
    record::RecordKind,
    request::{RefusalKind, Request as CoreRequest, Response as CoreResponse},
};
use std::{collections::BTreeSet, error::Error as _, time::Duration};
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Response, Status};
use transport::local::Caller;

/// How long a task waits for the connection to a member whose daemon is being restarted.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// How often a task that changes nothing is sent if the connection breaks under it, and the pause in which the link notices that.
const ATTEMPTS: usize = 3;
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(500);

/// The most nodes in one request. Each costs this daemon a copy of the task.
const MOST_NODES: usize = 256;

/// Serves the tools of this node.
#[derive(Clone, Debug)]
pub(crate) struct TaskDispatcher {
    pub(crate) own: String,
    pub(crate) client: Client,
    pub(crate) links: Links,
    pub(crate) runner: TaskRunner,
}

#[tonic::async_trait]
impl Dispatcher for TaskDispatcher {
    async fn dispatch(
        &self,
        request: Request<DispatchRequest>,
    ) -> Result<Response<DispatchReply>, Status> {
        let caller = transport::local::caller(request.extensions())?;
        let request = request.into_inner();
        let kind = request.task.and_then(|task| task.kind);
        let kind =
            kind.ok_or_else(|| Status::unimplemented("this version does not know the task"))?;
        let origin = match transport::local::is_free(&caller) {
            true => request.origin,
            false => signed(&request.origin, &acl::user(caller).await.name),
        };
        self.authorise(caller, &origin, &kind).await?;
        let nodes: BTreeSet<String> = request.nodes.into_iter().collect();
        if nodes.len() > MOST_NODES {
            return Err(Status::invalid_argument(
                "the task names more nodes than a cluster can have",
            ));
        }
        for line in policy::history(&kind, &nodes) {
            self.record(&origin, line).await?;
        }
        let task = Task { kind: Some(kind) };
        let outcomes = join_all(nodes.iter().map(|node| self.pass_to(node, task.clone()))).await;
        let outcomes = nodes.into_iter().zip(outcomes).collect();
        Ok(Response::new(DispatchReply { outcomes }))
    }
}

impl TaskDispatcher {
    async fn authorise(&self, caller: Caller, origin: &str, kind: &Kind) -> Result<(), Status> {
        let document = self.client.snapshot_for(caller).await.document;
        let Some(bound) = Bound::find(caller, &document).await? else {
            return Ok(());
        };
        let turn = self.client.bound_readers.clone().lock_owned().await;
        let asked = kind.clone();
        // The lists may take long to evaluate, and heartbeats must not wait for that.
        let checking = self.client.work.compute(&threads::TOOLS, move || {
            let _turn = turn;
            policy::check(&asked, &bound.subject(), &document)
        });
        checking.await.map_err(|_| ending())?.map_err(|reason| {
            self.client.audit_trail.refused(origin, reason.clone());
            Status::permission_denied(reason)
        })
    }

    /// Waits until the line is committed.
    async fn record(&self, origin: &str, what: String) -> Result<(), Status> {
        let request = CoreRequest::Record {
            origin: origin.to_owned(),
            kind: RecordKind::Done,
            what,
        };
        let CoreResponse::Refused(refusal) = self.client.calls.call(request, None).await? else {
            return Ok(());
        };
        let code = match refusal.kind {
            RefusalKind::NoQuorum => Code::FailedPrecondition,
            RefusalKind::TimedOut => Code::DeadlineExceeded,
            _ => Code::Aborted,
        };
        let text = format!(
            "nothing was done, because the history cannot be written: {}",
            refusal.text
        );
        Err(Status::new(code, text))
    }

    async fn pass_to(&self, node: &str, task: Task) -> Outcome {
        let answer = async {
            let known = self.client.members.everybody().remove(node);
            // A node that is not known yet may be a remote one by the time that it is connected.
            let task = match node == self.own || known.is_some_and(|it| !it.is_remote()) {
                true => task,
                false => crate::remote::task_for(&self.client, node, task).await?,
            };
            match node == self.own {
                true => self.runner.perform(task).await,
                false => despite_broken_connections(&task, || self.call(node, task.clone())).await,
            }
        };
        let kind = match timeout(CONNECT_LIMIT + runner::LIMIT, answer).await {
            Ok(Ok(outcome)) => return outcome,
            Ok(Err(status)) if status.code() == Code::Unimplemented => {
                outcome::Kind::Unsupported(Nothing {})
            }
            Ok(Err(status)) => outcome::Kind::Failed(status.message().to_owned()),
            Err(_) => outcome::Kind::Failed("it did not answer in time".to_owned()),
        };
        Outcome { kind: Some(kind) }
    }

    async fn call(&self, node: &str, task: Task) -> Result<Outcome, Status> {
        let mut main = self.links.main_to(node);
        let connected = async {
            Some(
                main.wait_for(Option::is_some)
                    .await
                    .ok()?
                    .as_ref()?
                    .channel
                    .clone(),
            )
        };
        let channel = timeout(CONNECT_LIMIT, connected).await.ok().flatten();
        let channel = channel
            .ok_or_else(|| Status::unavailable(format!("{} has no connection to it", self.own)))?;
        let mut peer =
            PerformerClient::new(channel).max_decoding_message_size(2 * runner::ANSWER_BYTES);
        Ok(peer.perform(task).await?.into_inner())
    }
}

/// Sends a task again if its connection has broken, as happens when a busy node changes its link. A task that changes something is
/// sent once, because it may have arrived.
async fn despite_broken_connections<F: Future<Output = Result<Outcome, Status>>>(
    task: &Task,
    send: impl Fn() -> F,
) -> Result<Outcome, Status> {
    let may_repeat = matches!(task.kind, Some(Kind::Inventory(_) | Kind::Ready(_)));
    for _ in 1..ATTEMPTS {
        match send().await {
            // Only an error of the transport has a cause. One that the other node has sent has none.
            Err(status) if may_repeat && status.source().is_some() => sleep(BETWEEN_ATTEMPTS).await,
            answer => return answer,
        }
    }
    send().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, io};

    /// Whether a task succeeds whose first calls fail like this, and how often it is sent.
    async fn sent(kind: Kind, failures: usize, error: fn() -> Status) -> (bool, usize) {
        let calls = Cell::new(0);
        let send = || async {
            match calls.replace(calls.get() + 1) < failures {
                true => Err(error()),
                false => Ok(Outcome::default()),
            }
        };
        let answer = despite_broken_connections(&Task { kind: Some(kind) }, send).await;
        (answer.is_ok(), calls.get())
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_task_that_changes_nothing_is_sent_again_and_only_over_a_new_connection() {
        let broken = || Status::from_error(Box::new(io::Error::from(io::ErrorKind::BrokenPipe)));
        let refused = || Status::unavailable("the daemon is ending");
        let (ready, stop) = (|| Kind::Ready(Nothing {}), Kind::Stop(Nothing {}));
        assert_eq!(sent(ready(), 1, broken).await, (true, 2));
        assert_eq!(sent(ready(), 9, broken).await, (false, ATTEMPTS));
        assert_eq!(sent(ready(), 1, refused).await, (false, 1));
        assert_eq!(sent(stop, 1, broken).await, (false, 1));
    }
}
