//! Serves `systole cluster rejoin`, whose calls are greetings with nothing but a header (safety.md, 21).
//!
//! Must never obey anybody but a full member in this node's own list. So a removed node cannot let itself in, and cannot make a
//! survivor join another cluster.

use crate::{events::Event, join::Admissions, local_server::Client, machine::Work};
use crmd_core::sides::{INVITATION_FILE, INVITATION_HEADER, TOKEN_HEADER};
use rustix::process::{Pid, Signal, kill_process};
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::{Status, metadata::MetadataMap};
use transport::{
    config::Paths,
    corosync::Tokens,
    durable,
    identity::{Named, files},
    lock,
};

/// How long a token is valid that a member has asked for.
const VALID: Duration = Duration::from_secs(300);

/// Does what the headers ask for, if anything. `own` is this node's name.
pub(crate) async fn serve(
    client: &Client,
    paths: &Paths,
    work: Work,
    own: &str,
    caller: &Named,
    headers: &MetadataMap,
) -> Result<(), Status> {
    let text = |name: &str| Some(headers.get(name)?.to_str().ok()?.to_owned());
    let (invitation, digest) = (text(INVITATION_HEADER), text(TOKEN_HEADER));
    if invitation.is_none() && digest.is_none() {
        return Ok(());
    }
    client.members.admit_full(caller)?;
    client.members.listed(caller)?;
    let done = match (invitation, digest) {
        (Some(invitation), _) => accept(client, paths, work, own, invitation).await,
        (_, Some(digest)) if paths.identity_dir.join(files::CA_KEY).exists() => {
            Admissions::new(client.calls.clone())
                .record(digest, VALID)
                .await
        }
        _ => Err(format!("{own} does not have the key of the cluster's CA")),
    };
    done.map_err(Status::failed_precondition)
}

/// Leaves the invitation to the supervisor, which starts anew, finds it, and replaces the membership and the daemons.
async fn accept(
    client: &Client,
    paths: &Paths,
    work: Work,
    own: &str,
    mut invitation: String,
) -> Result<(), String> {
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
    let written = work.start(move || durable::write(&file, invitation.as_bytes(), 0o600));
    written
        .await
        .map_err(|e| e.to_string())?
        .map_err(|e| e.to_string())?;
    kill_process(supervisor, Signal::USR1).map_err(|e| format!("the supervisor of {own}: {e}"))
}
