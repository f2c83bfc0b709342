//! Serves the calls of [`ToFencer`], which only programs on this node may make.

use super::{Callers, Service};
use proto::{
    calls::{Body, calls_server::Calls},
    fencing::FenceRequest,
};
use protocol::{
    calls::{Answer, ToFencer},
    fencing::FenceOrder,
};
use stonithd_core::Job;
use tonic::{Request, Response, Status};
use transport::calls;

#[tonic::async_trait]
impl Calls for Service {
    async fn call(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let extensions = request.extensions();
        self.authorise(extensions)?;
        if self.callers == Callers::Peers {
            return Err(Status::permission_denied(
                "only programs on the same node may request this",
            ));
        }
        let answer = match calls::read(request.get_ref())? {
            ToFencer::Execute {
                order,
                without,
                is_resumed,
                extension,
                ..
            } => {
                let order = extension.completes(order);
                let (purpose, ends_reboot) = (order.purpose, order.ends_reboot.clone());
                let with_purpose = |request| Job::new(request, purpose, ends_reboot);
                let reply = self
                    .carry_out(
                        extensions,
                        request_of(order, &without),
                        with_purpose,
                        is_resumed,
                    )
                    .await?;
                Answer::Fenced {
                    grade: reply.done.then_some(reply.grade),
                    device: reply.device,
                    by: reply.by_node,
                    failures: reply.reason,
                }
            }
            ToFencer::CorrectCredentials {
                device, changes, ..
            } => {
                let caller = self.authorise_to_change(extensions).await?;
                self.correct_credentials(caller, device, changes).await?;
                Answer::Done
            }
            ToFencer::Route {
                device,
                attempt,
                timeout_ms,
                ..
            } => {
                self.authorise_to_act(extensions).await?;
                let call = self.routing_login(&device, timeout_ms).await?;
                Answer::Routed {
                    outcome: self.plugin.try_route(&call, &attempt).await,
                }
            }
        };
        calls::answer(&answer)
    }
}

/// An order in the form in which the fencing daemons pass it among each other.
fn request_of(order: FenceOrder, without: &[String]) -> FenceRequest {
    FenceRequest {
        intent: order.intent,
        target: order.target.to_string(),
        life_number: order.life_number,
        action: order.action,
        timeout_ms: order.timeout_ms,
        delay_ms: order.delay_ms,
        term: order.term,
        relayed: false,
        origin: order.origin,
        device: without.iter().flat_map(|id| ["!", id]).collect(),
        at_once: order.at_once,
    }
}
