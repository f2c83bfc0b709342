//! Serves the calls between the two sides of a takeover, and those of `systole cluster rejoin` (safety.md, 21).
//!
//! Must never obey anybody but a full member in this node's own list. So a removed node cannot let itself in, and cannot make a
//! survivor join another cluster.

use crate::{events::Event, join::Admissions, peer_host::Host};
use protocol::{
    calls::{Answer, ToMember},
    sides::INVITATION_FILE,
};
use rustix::process::{Pid, Signal, kill_process};
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::Status;
use transport::{
    corosync::Tokens,
    durable,
    identity::{Named, files},
    lock,
};

/// How long a token is valid that a member has asked for.
const VALID: Duration = Duration::from_secs(300);

/// Answers a call from a node that has a certificate of the cluster's CA.
pub(crate) async fn serve(host: &Host, caller: &Named, call: ToMember) -> Result<Answer, Status> {
    let members = &host.client.members;
    members.wait_for_list().await;
    if let ToMember::ExchangeSides { report, .. } = call {
        host.sides.hear(caller, report);
        return Ok(Answer::Side {
            report: host.sides.report(),
        });
    }
    if let ToMember::KeepConnections { address, list, .. } = call {
        return crate::connection_lists::keep(host, caller, address, list).await;
    }
    members.admit_full(caller)?;
    members.listed(caller)?;
    let done = match call {
        ToMember::Invite { address, token, .. } => accept(host, format!("{address} {token}")).await,
        ToMember::MakeToken { digest, .. } => make_token(host, digest).await,
        _ => return Err(transport::calls::unknown()),
    };
    done.map(|()| Answer::Done)
        .map_err(Status::failed_precondition)
}

async fn make_token(host: &Host, digest: String) -> Result<(), String> {
    if !host.paths.identity_dir.join(files::CA_KEY).exists() {
        let own = &host.hello.node;
        return Err(format!("{own} does not have the key of the cluster's CA"));
    }
    let admissions = Admissions::new(host.client.calls.clone());
    admissions.record(digest, VALID).await
}

/// Leaves the invitation to the supervisor, which starts anew, finds it, and replaces the membership and the daemons.
async fn accept(host: &Host, mut invitation: String) -> Result<(), String> {
    let (client, paths, own) = (&host.client, &host.paths, &host.hello.node);
    let (reply, answer) = oneshot::channel();
    // If the queue is closed, so is the channel for the answer.
    let _ = client.calls.send(Event::MayRejoin { reply });
    answer.await.map_err(|_| format!("{own} is stopping"))??;
    if client
        .members
        .everybody()
        .get(own)
        .is_some_and(|m| m.witness)
    {
        invitation.push_str(" witness");
    }
    let holder = lock::holder(&paths.lock_file("supervise")).map_err(|e| e.to_string())?;
    let supervisor = holder.and_then(|pid| Pid::from_raw(pid.try_into().ok()?));
    let supervisor = supervisor.ok_or_else(|| format!("no supervisor is running on {own}"))?;
    let file = paths.run_dir.join(INVITATION_FILE);
    let written = host
        .work
        .start(move || durable::write(&file, invitation.as_bytes(), 0o600));
    written
        .await
        .map_err(|e| e.to_string())?
        .map_err(|e| e.to_string())?;
    kill_process(supervisor, Signal::USR1).map_err(|e| format!("the supervisor of {own}: {e}"))
}
