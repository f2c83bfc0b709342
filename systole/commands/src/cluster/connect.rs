//! `connect`, the start of a remote node's connection: it waits until the node can be used, and invites one that has not joined.

use super::{
    Failure, call,
    invitation::{GREETING, Invitation, JOINED, Key, read_line},
    join,
};
use clap::Args;
use std::time::Duration;
use tokio::{
    io::{AsyncWriteExt, BufReader},
    net::TcpStream,
    time::{Instant, sleep, timeout, timeout_at},
};
use transport::{config::Config, corosync::Files};

/// The pause between two looks at the node.
const AGAIN: Duration = Duration::from_millis(100);
/// The pause between two invitations.
const INVITE_AGAIN: Duration = Duration::from_secs(1);
/// How long a machine may take to accept a connection and to send its challenge.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// How long the token of an invitation is valid.
const VALID: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(super) struct Connect {
    /// Name of the remote node.
    node: String,
    /// Address or name of the machine.
    #[arg(long)]
    server: String,
    /// The port on which it waits for an invitation.
    #[arg(long)]
    port: u16,
    /// Give up after this many milliseconds.
    #[arg(long)]
    within_ms: u64,
    /// It is a guest whose machine has been started, so it is waited for even if it is known to be down.
    #[arg(long)]
    guest: bool,
}

impl Connect {
    pub(super) async fn run(&self, config: &Config) -> Result<(), Failure> {
        let mut reason = "the daemon of this node does not answer".to_owned();
        let until = Instant::now() + Duration::from_millis(self.within_ms);
        match timeout_at(until, self.wait(config, until, &mut reason)).await {
            Ok(outcome) => outcome,
            Err(_) => Err(reason.into()),
        }
    }

    /// Keeps in `reason` what it is waiting for.
    async fn wait(
        &self,
        config: &Config,
        until: Instant,
        reason: &mut String,
    ) -> Result<(), Failure> {
        let (node, mut next_invitation) = (&self.node, Instant::now());
        loop {
            let Ok(view) = call::state(config).await else {
                sleep(AGAIN).await;
                continue;
            };
            let member = view.members.iter().find(|member| *member.node == **node);
            match member {
                Some(member) if !member.is_remote() => {
                    return Err(format!(
                        "{node} is a full member, and needs no connection: delete this resource"
                    )
                    .into());
                }
                Some(member) if member.state == "online" => return Ok(()),
                // The cluster knows what it runs, and uses it when it returns.
                Some(member) if !self.guest && member.life > 0 && member.state != "joining" => {
                    // It waits for an invitation only if it has been reinstalled.
                    let _ = timeout_at(until, self.invite(config)).await;
                    return Ok(());
                }
                Some(_) => {
                    *reason = format!(
                        "{node} has joined, but is not online: start its daemons, and open its firewall for the members"
                    )
                }
                None => {}
            }
            // A machine that has lost its keys, or was made anew from an image, waits for an invitation too.
            if member.is_none_or(|member| !member.is_here()) && next_invitation <= Instant::now() {
                let invited = self.invite(config).await;
                if let (Err(error), None) = (invited, member) {
                    *reason = format!(
                        "{node} has not joined, and cannot be invited at {}: {error}",
                        self.server
                    );
                }
                next_invitation = Instant::now() + INVITE_AGAIN;
            }
            sleep(AGAIN).await;
        }
    }

    async fn invite(&self, config: &Config) -> Result<(), Failure> {
        let key = Key::read(
            &Files::of(&config.paths)
                .unwrap_or_else(Files::here)
                .pacemaker_key(),
        )?;
        let greeting = async {
            let mut stream = BufReader::new(TcpStream::connect((&*self.server, self.port)).await?);
            Ok::<_, Failure>((read_line(&mut stream).await?, stream))
        };
        let silent = || "it does not answer; Pacemaker's own pacemaker-remoted cannot be used, so install Systole there";
        let (challenge, mut stream) = timeout(ANSWER_LIMIT, greeting)
            .await
            .map_err(|_| silent())??;
        if !challenge.starts_with(GREETING) {
            return Err("another program answers there".into());
        }
        let (member, token) = join::new_token(config).await?;
        let (line, token) = key.seal(&challenge, &Invitation::new(&self.node, member, token))?;
        join::record(config, &token, VALID).await?;
        stream.write_all(format!("{line}\n").as_bytes()).await?;
        match read_line(&mut stream).await? {
            outcome if outcome == JOINED => Ok(()),
            outcome => Err(cib::text::one_line(&outcome).into()),
        }
    }
}
