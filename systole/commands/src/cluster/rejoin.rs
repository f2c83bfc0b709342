//! `rejoin`: moves a node from the side of a takeover that has given way to the side that goes on (safety.md, 21).
//!
//! The command always runs on a survivor of the takeover, because the survivors obey no removed node. It gets a token, and sends
//! that to the crmd of the node that is to move. The supervisor there joins with it, like a node that was reinstalled.

use super::{
    Failure, call,
    init::{create_dirs, obstacles, put_aside, save},
    join::{new_token, record, resolve},
    output::say,
    stop,
};
use crate::report::Report;
use clap::Args;
use protocol::{
    calls::{Answer, ToMember},
    sides::{INVITATION_FILE, MEMORY_FILE, Memory, Removed},
};
use rustix::process::{Pid, WaitOptions, waitpid};
use std::{
    io::ErrorKind,
    net::{IpAddr, SocketAddr},
    path::Path,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};
use transport::{
    calls, checked,
    config::Config,
    durable, identity,
    join::{Newcomer, Token, join},
    lock,
    members::vouching,
    tls::{Connection, Connector, Target},
};

/// The time in which a node must have joined and be online.
const LIMIT: Duration = Duration::from_secs(90);

/// The pause between two looks.
const LOOK: Duration = Duration::from_millis(200);

/// What to do if this command cannot help.
const OTHERWISE: &str =
    "otherwise run `systole cluster leave` on that node, and join it with a token";

/// Bring back a node that a takeover has removed, with its copies of databases held.
#[derive(Debug, Args)]
pub(super) struct Rejoin {
    /// The removed node, which must be running. Without it, this node joins the removed nodes, if it has given way to them.
    #[arg(value_name = "NODE")]
    node: Option<String>,
}

impl Rejoin {
    pub(super) async fn run(&self, config: &Config, path: &Path) -> Result<(), Failure> {
        let own = &config.node.name;
        let node = self.node.as_ref().unwrap_or(own);
        let memory = memory(config)?;
        let mut removed = memory.removed.iter();
        let removed = removed.find(|r| r.member.node.eq_ignore_ascii_case(node));
        let node = removed.map_or(&**node, |r| &*r.member.node);
        let was_online = is_online(config, node).await?;
        match removed {
            Some(removed) => invite(config, removed).await?,
            None if was_online && self.node.is_some() => {
                say(format_args!("'{node}' is already a member: unchanged."));
                return Ok(());
            }
            None if node != own => {
                return Err(format!(
                    "no takeover in this node's log has removed '{node}'; {}",
                    hint(&memory)
                )
                .into());
            }
            None if was_online || memory.gave_up.is_none() => {
                return Err(
                    format!("'{own}' has not given up a takeover; {}", hint(&memory)).into(),
                );
            }
            None => go_over(config, &memory.removed).await?,
        }
        let until = Instant::now() + LIMIT;
        // The file is missing for a moment, and the daemons restart, if this node is the one that moves.
        let is_back = async || match Config::load(path) {
            Ok(config) => is_online(&config, node).await.unwrap_or(false),
            Err(_) => false,
        };
        while !is_back().await {
            if Instant::now() >= until {
                let limit_s = LIMIT.as_secs();
                return Err(format!(
                    "'{node}' is not online after {limit_s} s: the log of its supervisor says why; it must have a version that this cluster accepts"
                )
                .into());
            }
            sleep(LOOK).await;
        }
        say(format_args!(
            "'{node}' is a member again. Its copies of databases are not promoted until they have run beside a primary. Its former \
             configuration is in the folder `earlier` of its state directory."
        ));
        Ok(())
    }
}

pub(super) fn memory(config: &Config) -> Result<Memory, Failure> {
    let file = config.paths.state_dir.join(MEMORY_FILE);
    match checked::read(&file).and_then(|json| Ok(serde_json::from_slice(&json)?)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Memory::default()),
        read => read.map_err(|error| format!("cannot read {}: {error}", file.display()).into()),
    }
}

fn hint(memory: &Memory) -> String {
    let names = Vec::from_iter(memory.removed.iter().map(|r| &*r.member.node));
    match names.is_empty() {
        true => "run `systole cluster rejoin NODE` on a node that has taken over".to_owned(),
        false => format!("name one of the removed nodes: {}", names.join(", ")),
    }
}

/// Whether a node is online in a cluster with a quorum.
async fn is_online(config: &Config, node: &str) -> Result<bool, Failure> {
    let view = call::state(config).await?;
    let mut online = view.members.iter().filter(|m| m.state == "online");
    Ok(view.quorate && online.any(|m| m.node.eq_ignore_ascii_case(node)))
}

/// Lets a removed node join this side.
async fn invite(config: &Config, removed: &Removed) -> Result<(), Failure> {
    if !call::state(config).await?.quorate {
        return Err("this node has no quorum, so nobody can join: see `systole status`".into());
    }
    let node = &removed.member.node;
    let connection = reach(config, removed).await;
    let connection = connection.map_err(|e| format!("{e}: start '{node}'; {OTHERWISE}"))?;
    let (address, token) = new_token(config).await?;
    record(config, &token, LIMIT).await?;
    let call = ToMember::Invite {
        address: address.to_string(),
        token: token.to_string(),
    };
    let sent = send(config, &connection, &call).await;
    sent.map_err(|e| format!("'{node}' does not accept the invitation ({e}); {OTHERWISE}").into())
}

/// Makes this node join the removed nodes, for which it is still a member.
async fn go_over(config: &Config, removed: &[Removed]) -> Result<(), Failure> {
    let mut reasons = Vec::new();
    for other in removed {
        match token_of(config, other).await {
            Ok(invitation) => {
                let own = config
                    .node
                    .addresses
                    .first()
                    .ok_or("this node has no address")?;
                let own = SocketAddr::new(*own, config.ports.crmd);
                let connection = connect(config, &config.node.name, own).await?;
                return send(config, &connection, &invitation).await;
            }
            Err(reason) => reasons.push(format!("{}: {reason}", other.member.node)),
        }
    }
    Err(format!(
        "no node of the other side lets this one in ({}): try again when that side has a quorum, or run `systole cluster leave` \
         here and join with a token",
        reasons.join("; ")
    )
    .into())
}

/// Has a removed node make a token valid in its cluster. Returns the invitation.
async fn token_of(config: &Config, other: &Removed) -> Result<ToMember, Failure> {
    let connection = reach(config, other).await?;
    let (_, authorities) = identity::public_part(&config.paths.identity_dir)?;
    let authority = authorities.first().ok_or("this node trusts no CA")?;
    let token = Token::generate(authority, &config.cluster.name).at(&connection.0.peer);
    send(
        config,
        &connection,
        &ToMember::MakeToken {
            digest: token.digest(),
        },
    )
    .await?;
    let address = SocketAddr::new(connection.1, other.member.ports.join);
    Ok(ToMember::Invite {
        address: address.to_string(),
        token: token.to_string(),
    })
}

/// Connects to the crmd of a removed node, which must still have its key. Also returns the address that has answered.
async fn reach(config: &Config, removed: &Removed) -> Result<(Connection, IpAddr), Failure> {
    let member = &removed.member;
    let mut failure: Failure = format!("'{}' has no address", member.node).into();
    for address in &member.addresses {
        let address = SocketAddr::new(address.parse()?, member.ports.crmd);
        failure = match connect(config, &member.node, address).await {
            Ok(found) if removed.keys.contains(&found.0.peer.key) => return Ok(found),
            Ok(_) => format!("the node at {address} has another key than the removed one").into(),
            Err(error) => error,
        };
    }
    Err(failure)
}

async fn connect(
    config: &Config,
    node: &str,
    address: SocketAddr,
) -> Result<(Connection, IpAddr), Failure> {
    let connector = Connector::new(&config.identity_files().identity()?, &config.timing)?;
    let from = None;
    let target = Target {
        address,
        node,
        from,
    };
    Ok((connector.connect(&target).await?, address.ip()))
}

async fn send(
    config: &Config,
    (connection, _): &(Connection, IpAddr),
    call: &ToMember,
) -> Result<(), Failure> {
    let sending = async {
        match calls::call::<Answer>(connection.channel.clone(), call).await? {
            Some(_) => Ok(()),
            None => Err(calls::unknown()),
        }
    };
    let limit = Duration::from_millis(config.timing.request_timeout_ms);
    let answer = timeout(limit, sending).await?;
    answer.map_err(|status| status.message().into())
}

/// Joins with the invitation that crmd has left for the supervisor, if there is one, and ends the daemons of the former membership.
/// The node's own settings stay.
pub(super) fn follow_invitation(path: &Path) -> Result<(), Failure> {
    // The supervisor itself reports a file that it cannot read.
    let Ok(config) = Config::load(path) else {
        return Ok(());
    };
    let file = config.paths.run_dir.join(INVITATION_FILE);
    let Ok(invitation) = std::fs::read_to_string(&file) else {
        return Ok(());
    };
    durable::remove(&file)?;
    supervise::meanwhile(async |_| join_anew(config, path, &invitation).await)?
}

async fn join_anew(mut config: Config, path: &Path, invitation: &str) -> Result<(), Failure> {
    let mut words = invitation.split(' ');
    let member = resolve(words.next().unwrap_or_default())?;
    let token: Token = words.next().unwrap_or_default().parse()?;
    let newcomer = Newcomer {
        node: config.node.name.clone(),
        addresses: config.node.addresses.clone(),
        ports: config.ports,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        feature_level: proto::FEATURE_LEVEL,
        witness: words.next().is_some(),
    };
    let joined = join(member, &token, &newcomer, &config.timing).await?;
    end_daemons(&config).await?;
    let traces = obstacles(path, &config.paths, true)?;
    put_aside(&traces, &config.paths, &Report::of_lines())?;
    create_dirs(&config.paths)?;
    joined.save_identity(&config.paths.identity_dir)?;
    (config.node.raft_id, config.members) = (joined.raft_id, joined.members);
    save(&config, path)?;
    info!(
        "rejoined the cluster '{}' through {member}",
        config.cluster.name
    );
    if let Some(key) = &token.member_key
        && let Err(reason) = vouching::save_first_list(&config, key).await
    {
        warn!(
            "{reason}, so this node knows the members only by their certificates until it has started once"
        );
    }
    Ok(())
}

/// They may be children of this process, which nobody else waits for.
async fn end_daemons(config: &Config) -> Result<(), Failure> {
    let holders =
        super::status::DAEMONS.map(|daemon| lock::holder(&config.paths.lock_file(daemon)));
    stop::end(config).await?;
    for pid in holders.into_iter().flatten().flatten() {
        if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
            // This fails at once if it is no child.
            let _ = waitpid(Some(pid), WaitOptions::empty());
        }
    }
    Ok(())
}
