//! Makes a node without a cluster a member of the one in `corosync.conf`, by `init` or `join` (safety.md, 42).

use super::{
    Failure,
    init::{Init, Place, obstacles},
    join::Join,
    pacemaker,
};
use crate::{inspection::machine::host_addresses, migrate, report::Report};
use cib::Element;
use client::unit::UNIT;
use std::{
    net::IpAddr,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tracing::{info, warn};
use transport::{
    config::{self, Timing},
    corosync::{self, Files, Gate, Listed, Plan, Reply},
};

/// The pause between two rounds of questions.
const ROUND: Duration = Duration::from_secs(1);

/// The longest pause after the cluster has refused a join. Each attempt leaves a token in its log.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// The time for a connection. No failover waits for it, and machines that are being set up are busy.
const CONNECT_MS: u64 = 5_000;

/// The time in which the daemons of a new cluster start, on a busy machine.
const FIRST_START: Duration = Duration::from_secs(120);

/// This node, as `corosync.conf` has it.
#[derive(PartialEq, Eq)]
struct Own {
    listed: Listed,
    name: String,
    addresses: Vec<IpAddr>,
}

/// Returns once this node has a cluster, or at once if it has no `corosync.conf`. systemd is told meanwhile that the unit has
/// started, because automation starts the next node only then.
///
/// # Errors
/// The files are of no use, or a real Pacemaker runs. Waiting would not help.
pub(super) fn form(path: &Path) -> Result<(), Failure> {
    let files = Files::here();
    if path.exists() || !files.conf().exists() {
        return Ok(());
    }
    pacemaker::fail_if_pacemaker_is_running()?;
    let (plan, own) = read(&files)?;
    obstacles(path, &place(&own).paths()?, false)?;
    refuse_to_replace_pacemaker(&files)?;
    let _alone = files.begin_forming()?;
    let timing = Timing {
        connect_timeout_ms: CONNECT_MS,
        handshake_timeout_ms: CONNECT_MS,
        ..Timing::default()
    };
    info!(
        "forming the cluster {} from {}",
        plan.list.summary(),
        files.conf().display()
    );
    for setting in migrate::corosync_conf(&plan.text).lost {
        warn!("corosync.conf has no effect here in: {setting}");
    }
    supervise::meanwhile(async |tell| {
        let listed = own.listed.to_string();
        let gate = Gate::while_forming(&files, listed, &own.addresses, path, &timing)?;
        tell("asking the listed nodes");
        tokio::select! {
            ended = gate => Err(format!("cannot answer the other nodes: {ended:?}").into()),
            formed = until_formed(&files, &own, path, &timing, tell) => formed,
        }
    })?
}

fn read(files: &Files) -> Result<(Plan, Own), Failure> {
    let plan = files.read()?;
    if let Some((what, next)) = files.exposed_key() {
        return Err(format!("{what}: run `{next}`").into());
    }
    let host = nix::unistd::gethostname()?.to_string_lossy().into_owned();
    let Some(listed) = plan.list.find(&host, &host_addresses()?).cloned() else {
        let (conf, list) = (files.conf(), plan.list.summary());
        return Err(format!(
            "{}: no node of {list} has the name of this host, '{host}', or one of its addresses",
            conf.display()
        )
        .into());
    };
    let own = Own {
        name: listed.name.clone().unwrap_or(host),
        addresses: listed.addresses()?,
        listed,
    };
    Ok((plan, own))
}

fn place(own: &Own) -> Place {
    Place::of(&own.name, &own.addresses)
}

/// An empty cluster would know nothing of the services that Pacemaker has left running.
fn refuse_to_replace_pacemaker(files: &Files) -> Result<(), Failure> {
    let file = files.pacemaker_cib();
    let text = cib::store::read_text(&file).unwrap_or_default();
    let has_resources = |cib: Element| cib.descendants().any(|e| e.name() == "primitive");
    if !Element::parse(&text).is_ok_and(has_resources) {
        return Ok(());
    }
    Err(format!(
        "{} has the resources of a Pacemaker cluster: take them over with `systole migrate`, or move that file away to begin without them",
        file.display()
    )
    .into())
}

/// Fails while this node is waiting for a cluster that it may be needed in.
pub(super) fn refuse_another_cluster() -> Result<(), Failure> {
    match Files::here().waiting() {
        Some(waiting) => Err(format!(
            "{waiting}\nTo create another cluster instead, first run `systemctl stop {UNIT}`."
        )
        .into()),
        None => Ok(()),
    }
}

/// What a round of questions has led to.
enum Round {
    Formed,
    Waiting(String),
    Refused(String),
}

async fn until_formed(
    files: &Files,
    own: &Own,
    path: &Path,
    timing: &Timing,
    tell: &dyn Fn(&str),
) -> Result<(), Failure> {
    let (mut told, mut pause) = (String::new(), ROUND);
    // A person may run `init` or `join` meanwhile.
    while !path.exists() {
        // The files are read again, so that a correction needs no restart.
        let round = match read(files) {
            Ok((plan, now)) if now == *own => round(&plan, own, path, timing).await?,
            Ok(_) => {
                return Err(
                    "this node's entry in corosync.conf has changed: start the node again".into(),
                );
            }
            Err(error) => Round::Waiting(error.to_string()),
        };
        let reason;
        (reason, pause) = match round {
            Round::Formed => break,
            Round::Waiting(reason) => (reason, ROUND),
            Round::Refused(reason) => (reason, LONGEST_PAUSE.min(2 * pause)),
        };
        if reason != told {
            warn!("this node has no cluster yet: {reason}");
            files.tell(&reason);
            tell(&reason);
            told = reason;
        }
        sleep(pause).await;
    }
    Ok(())
}

/// Joins through the first member that allows it. Creates the cluster only if every other node says that it has none.
async fn round(plan: &Plan, own: &Own, path: &Path, timing: &Timing) -> Result<Round, Failure> {
    pacemaker::fail_if_pacemaker_is_running()?;
    let present = host_addresses()?;
    let mut addresses = own.addresses.iter();
    if let Some(lacking) = addresses.find(|it| !it.is_loopback() && !present.contains(it)) {
        return Ok(Round::Waiting(format!(
            "this host does not have the address {lacking}, which corosync.conf gives it"
        )));
    }
    let mut unknown = Vec::new();
    for other in plan.list.nodes.iter().filter(|it| **it != own.listed) {
        match corosync::ask(plan, other, &own.name, &own.addresses, timing).await {
            Reply::NoCluster => {}
            Reply::Invited(member, token) => {
                let join = Join::of(member, &token, place(own));
                return Ok(match join.run(path, &mut Report::silent()).await {
                    Ok(()) => {
                        info!("joined the cluster '{}' through {other}", plan.list.cluster);
                        Round::Formed
                    }
                    Err(error) => Round::Refused(format!("{other}: {error}")),
                });
            }
            Reply::Unknown(reason) => unknown.push(format!("{other}: {reason}")),
        }
    }
    Ok(match plan.list.nodes.first() {
        _ if !unknown.is_empty() => Round::Waiting(unknown.join("; ")),
        Some(first) if *first != own.listed => {
            Round::Waiting(format!("{first} has yet to create it"))
        }
        _ if path.exists() => Round::Formed,
        _ => create(plan, own, path).await?,
    })
}

async fn create(plan: &Plan, own: &Own, path: &Path) -> Result<Round, Failure> {
    let cluster = &plan.list.cluster;
    Init::of(cluster, place(own))
        .run(path, &mut Report::silent())
        .await?;
    for (option, value) in migrate::corosync_conf(&plan.text).options {
        let path = path.to_owned();
        thread::Builder::new().spawn(move || set_option(&path, option, &value))?;
    }
    info!("created the cluster '{cluster}', because no listed node has one");
    Ok(Round::Formed)
}

/// Sets an option as soon as the daemons of the new cluster take changes.
fn set_option(path: &Path, option: &str, value: &str) {
    let mut set = Command::new("/proc/self/exe");
    set.args(["crm_attribute", "--name", option, "--update", value]);
    set.env(config::PATH_VARIABLE, path);
    let until = Instant::now() + FIRST_START;
    while !set.output().is_ok_and(|ended| ended.status.success()) {
        if Instant::now() >= until {
            return warn!(
                "a setting of corosync.conf has no effect: set the cluster option {option} to {value}"
            );
        }
        thread::sleep(ROUND / 4);
    }
}
