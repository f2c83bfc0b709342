//! `leave`: removes a node from the cluster for good.

use super::{
    Failure,
    call::{self, call},
    drain::LeaveError,
    init::forget_everything,
    majority,
    output::say,
    rejoin, stop,
    waiting::Active,
};
use crate::report::Report;
use clap::Args;
use crmd_core::{
    electorate::Majority,
    request::Request,
    view::{Alone, MemberView},
};
use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use transport::{
    config::Config,
    identity::Identity,
    join,
    members::{List, Member},
};

/// The pause between two attempts to be removed from the member list.
const AGAIN: Duration = Duration::from_millis(200);

/// Remove a node from the cluster for good.
#[derive(Debug, Args)]
pub(super) struct Leave {
    /// Remove this node instead of the local one; it must be stopped.
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Remove that node although most members are away. It must never be started again with its present disk.
    #[arg(long, requires = "node")]
    force: bool,
    /// How many seconds the resources may take to stop.
    #[arg(long, value_name = "TIME", value_parser = client::values::duration_s, default_value_t = 1_200)]
    timeout: u64,
}

impl Leave {
    pub(super) async fn run(
        &self,
        config: &Config,
        path: &Path,
        report: &Report,
    ) -> Result<(), Failure> {
        let limit = Duration::from_secs(self.timeout);
        match &self.node {
            Some(node) if *node != config.node.name => {
                if !self.force {
                    is_not_undone(config, node).await?;
                }
                warn_of_forgetting(config, node);
                remove(config, node, limit).await
            }
            _ => remove_self(config, path, limit, report).await,
        }
    }
}

/// Members that are away would not know of a removal. If they are a majority, they could go on with the removed node.
async fn is_not_undone(config: &Config, node: &str) -> Result<(), Failure> {
    let Some(view) = call::state(config).await.ok().filter(|view| view.quorate) else {
        return Ok(());
    };
    let full = view.members.iter().filter(|m| !m.is_remote());
    let away = full.clone().filter(|m| m.life > 0 && !m.is_here());
    let away = Vec::from_iter(away.map(|m| &*m.node));
    let may_go_on = view.continues_without_voters == Some(true)
        && Majority::of(full.count()).is_met_by(away.len());
    if !may_go_on || !away.iter().any(|name| name.eq_ignore_ascii_case(node)) {
        return Ok(());
    }
    Err(format!("'{node}' stays a member, because most members are away ({}), and could go on together without knowing of the \
         removal: start the others first; or make sure that {node} never starts again with its present disk, and add --force", away.join(", ")).into())
}

/// A survivor gives way only to the removed nodes that it remembers (safety.md, 21).
fn warn_of_forgetting(config: &Config, node: &str) {
    let removed = rejoin::memory(config).unwrap_or_default().removed;
    if (removed.iter()).any(|it| it.member.node.eq_ignore_ascii_case(node)) {
        eprintln!(
            "warning: a takeover has removed '{node}'. If it boots where it cannot reach this side, it may start the services a second \
             time, and once it is forgotten, this side no longer stops for that. Keep it off, or wipe its disk."
        );
    }
}

async fn remove(config: &Config, node: &str, limit: Duration) -> Result<(), Failure> {
    let members = call::state(config)
        .await
        .map(|view| view.members)
        .unwrap_or_default();
    let request = Request::RemoveMember { node: node.into() };
    call(config, &request, limit).await?;
    say(format_args!("'{node}' is no longer a member."));
    if members
        .iter()
        .any(|m| m.is_remote() && m.node.eq_ignore_ascii_case(node))
    {
        say(
            "Its disk may hold the passwords of resources. Unless it is in safe hands or wiped, change them.",
        );
        return Ok(());
    }
    say(
        "Its disk may hold the CA's key and the cluster's passwords. Unless it is in safe hands or wiped, run `systole cluster \
         renew-keys --ca` and change the passwords.",
    );
    Ok(())
}

/// Gets the coordinator's consent, stops this node cleanly, then has another member remove it from the member list.
async fn remove_self(
    config: &Config,
    path: &Path,
    limit: Duration,
    report: &Report,
) -> Result<(), Failure> {
    let own = &config.node.name;
    let others = others(config).await;
    let identity = Identity::load(&config.paths.identity_dir, own, &config.cluster.id)?;
    let unmanaged = unmanaged(config).await;
    match (unmanaged.is_empty(), others.is_empty()) {
        (true, _) => {}
        (false, true) => eprintln!(
            "warning: these resources are not managed, so they stay running here until you stop them: {unmanaged}"
        ),
        // The others do not remove a node that has left something running. That is better said while its daemons still run.
        (false, false) => {
            return Err(format!("'{own}' stays a member, because it would leave {unmanaged} running: first end the maintenance, or make \
                 that managed again").into());
        }
    }
    majority::may_depart(config, limit).await?;
    let stopped = stop::stop(config, Some(limit)).await;
    stopped.map_err(|error| match error.downcast_ref() {
        Some(LeaveError::Stays) => format!(
            "'{own}' stays a member, because too few of the others run now to record its removal, \
             or `systole cluster start` was run in the meantime: see `systole status`"
        )
        .into(),
        _ => error,
    })?;
    struck_off(config, &identity, &others).await?;
    forget_everything(path, &config.paths, report)?;
    say(format_args!(
        "'{own}' is no longer a member of cluster '{}'.",
        config.cluster.name
    ));
    Ok(())
}

/// Returns the names of the resources that run here, and that a stop of the cluster leaves running.
async fn unmanaged(config: &Config) -> String {
    let Ok(document) = call::document(config).await else {
        return String::new();
    };
    let (own, now_s) = (&config.node.name, jiff::Timestamp::now().as_second());
    Active::on(&document, own, now_s).unmanaged.join(", ")
}

/// Returns the running members as crmd sees them; without crmd, those that it knew last, or else those of the
/// configuration file.
async fn others(config: &Config) -> Vec<(String, SocketAddr)> {
    let own = &config.node.name;
    let seen = |member: MemberView| {
        let address: IpAddr = member.addresses.first()?.parse().ok()?;
        let runs = member.state == "online" && !member.is_remote() && *member.node != **own;
        runs.then(|| {
            (
                member.node.to_string(),
                SocketAddr::new(address, member.ports.join),
            )
        })
    };
    if let Ok(view) = call::state(config).await {
        // The cluster has removed this node already, and those that were removed with it can record nothing.
        if view.alone == Some(Alone::Disowned) {
            return Vec::new();
        }
        return view.members.into_iter().filter_map(seen).collect();
    }
    let saved = List::saved(config).ok().filter(|l| !l.members.is_empty());
    let mut members = saved.unwrap_or_else(|| List::configured(config)).members;
    members.retain(|node, member| node != own && !member.is_remote());
    let known = |(node, m): (String, Member)| {
        Some((node, SocketAddr::new(*m.addresses.first()?, m.ports.join)))
    };
    members.into_iter().filter_map(known).collect()
}

/// Retries, because the others may need a while to see that this node's daemons have exited.
async fn struck_off(
    config: &Config,
    identity: &Identity,
    others: &[(String, SocketAddr)],
) -> Result<(), Failure> {
    let timing = &config.timing;
    let limit_ms = timing.fixed_timeout_ms() + timing.daemon_grace_ms + timing.join_timeout_ms;
    let until = Instant::now() + Duration::from_millis(limit_ms);
    loop {
        let Err(reasons) = struck_off_once(config, identity, others).await else {
            return Ok(());
        };
        if Instant::now() >= until {
            return Err(format!(
                "this node has stopped but is still listed as a member ({reasons}); try again, or run \
                 `systole cluster leave --node {}` on another member; if the others have no quorum without this node, first run \
                 `systole cluster start` here",
                config.node.name
            )
            .into());
        }
        sleep(AGAIN).await;
    }
}

/// Asks one member after the other; without other members there is no list to be removed from.
async fn struck_off_once(
    config: &Config,
    identity: &Identity,
    others: &[(String, SocketAddr)],
) -> Result<(), String> {
    let mut errors = Vec::new();
    for (node, address) in others {
        match join::leave(*address, node, identity, &config.timing).await {
            Ok(()) => return Ok(()),
            Err(error) => errors.push(format!("'{node}': {error}")),
        }
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(errors.join("; "))
}
