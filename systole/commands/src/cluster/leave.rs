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
use protocol::{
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
    join::{self, JoinError},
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
    match (
        unmanaged.is_empty(),
        others.members.is_empty() || others.are_away,
    ) {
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
    let stopped = stop::stop(config, path, Some(limit)).await;
    // Go on even if crmd cannot start, for example because its state files are damaged. Such a node must still be able to leave the cluster and
    // delete those files.
    let stopped = stopped.or_else(|error| match error.downcast_ref() {
        Some(LeaveError::CannotStart) => {
            say(error);
            Ok(())
        }
        _ => Err(error),
    });
    stopped.map_err(|error| match error.downcast_ref() {
        Some(LeaveError::Stays) => format!(
            "'{own}' stays a member, because too few of the others run now to record its removal, \
             or `systole cluster start` was run in the meantime: see `systole status`"
        )
        .into(),
        _ => error,
    })?;
    let is_recorded = struck_off(config, &identity, &others).await?;
    forget_everything(path, &config.paths, report)?;
    let cluster = &config.cluster.name;
    say(match is_recorded {
        true => format!("'{own}' is no longer a member of cluster '{cluster}'."),
        false => format!(
            "'{own}' has forgotten cluster '{cluster}', but NO other member has recorded that. Unless they have removed it before, \
             they still count its vote. To remove it, run this on one of them: systole cluster leave --node {own}"
        ),
    });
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

/// The members that can record the removal of this node.
#[derive(Debug, Default)]
struct Others {
    members: Vec<(String, SocketAddr)>,
    /// crmd hears none of them. They may have removed this node while it was away, so it can leave without their answer.
    are_away: bool,
}

/// Returns the running members as crmd sees them, or all if none runs; without crmd, those that it knew last, or else those of the
/// configuration file.
async fn others(config: &Config) -> Others {
    let own = &config.node.name;
    if let Ok(view) = call::state(config).await {
        // Those that were removed with this node can record nothing. A survivor that gives way is not removed on the side that goes on.
        if view.alone == Some(Alone::Disowned) {
            let removed = rejoin::memory(config).unwrap_or_default().removed;
            return Others {
                members: Vec::new(),
                are_away: !removed.is_empty(),
            };
        }
        let mut all = view.members;
        all.retain(|member| !member.is_remote() && *member.node != **own);
        let runs = |member: &MemberView| member.state == "online";
        let are_away = !all.is_empty() && !all.iter().any(runs);
        all.retain(|member| are_away || runs(member));
        let known = |m: MemberView| {
            let address: IpAddr = m.addresses.first()?.parse().ok()?;
            Some((m.node.to_string(), SocketAddr::new(address, m.ports.join)))
        };
        let members = all.into_iter().filter_map(known).collect();
        return Others { members, are_away };
    }
    let saved = List::saved(config).ok().filter(|l| !l.members.is_empty());
    let mut members = saved.unwrap_or_else(|| List::configured(config)).members;
    members.retain(|node, member| node != own && !member.is_remote());
    let known = |(node, m): (String, Member)| {
        Some((node, SocketAddr::new(*m.addresses.first()?, m.ports.join)))
    };
    Others {
        members: members.into_iter().filter_map(known).collect(),
        are_away: false,
    }
}

/// Returns whether the removal is recorded; without other members, there is no list to be removed from. Retries, because the others
/// may need a while to see that this node's daemons have exited.
async fn struck_off(
    config: &Config,
    identity: &Identity,
    others: &Others,
) -> Result<bool, Failure> {
    let timing = &config.timing;
    let limit_ms = timing.fixed_timeout_ms() + timing.daemon_grace_ms + timing.join_timeout_ms;
    let until = Instant::now() + Duration::from_millis(limit_ms);
    loop {
        let (mut reasons, mut is_reached) = (Vec::new(), false);
        for (node, address) in &others.members {
            let Err(error) = join::leave(*address, node, identity, timing).await else {
                return Ok(true);
            };
            is_reached |= !matches!(error, JoinError::Connect(_));
            reasons.push(format!("'{node}': {error}"));
        }
        if reasons.is_empty() || others.are_away && !is_reached {
            return Ok(!others.are_away);
        }
        if Instant::now() >= until {
            return Err(format!(
                "this node has stopped but is still listed as a member ({}); try again, or run \
                 `systole cluster leave --node {}` on another member; if the others have no quorum without this node, first run \
                 `systole cluster start` here",
                reasons.join("; "),
                config.node.name
            )
            .into());
        }
        sleep(AGAIN).await;
    }
}
