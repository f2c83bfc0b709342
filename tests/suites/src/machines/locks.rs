//! What the plays on the lock manager share: a cluster with BMCs, resources on all its nodes, and writers on a shared file system.

pub(super) mod encryption;
pub(super) mod faults;
pub(super) mod fsck;
pub(super) mod workload;

use super::{
    Result, bmc,
    cluster::{Cluster, on_each},
    guest::Guest,
    play::Stage,
    storage::PATIENT,
};

/// Where the shared file system is mounted.
pub(super) const DIRECTORY: &str = "/srv/shared";
pub(super) const CLUSTER_NAME: &str = "shop";

/// What an emulated guest needs to start agents, and what keeps a service from moving back.
pub(super) const DEFAULTS: &str = "crm_attribute -n stonith-timeout -v 3min && crm_attribute -t op_defaults -n timeout -v 4min && \
    crm_attribute -t rsc_defaults -n resource-stickiness -v 100";
pub(super) const FREEZE: &str = "crm_attribute -n no-quorum-policy -v freeze";

/// The service of the lock manager.
pub(super) const MANAGER: &str = "lock-manager";
/// Emulated guests would spend much of their time in monitors, and miss the agents' usual timeouts.
const SLOW: &str = "--op monitor.interval=5min --op monitor.timeout=5min --op start.timeout=5min --op stop.timeout=5min --timeout 9min";

/// Returns the path of the shared disk with this serial number.
pub(super) fn disk(serial: &str) -> String {
    format!("/dev/disk/by-id/virtio-{serial}")
}

/// Boots this many nodes, and gives them the writer.
pub(super) fn boot(cluster: &Cluster, size: usize) -> Result {
    cluster.set_size(size)?;
    let prepare = |node: &Guest| {
        node.serves_its_name()?;
        workload::install(node)
    };
    on_each(&cluster.members(), prepare).map(drop)
}

/// Makes a fenced cluster of this size, or uses that of the play before.
pub(super) fn cluster_of(cluster: &Cluster, size: usize) -> Result {
    let alpha = cluster.alpha();
    if cluster.members().len() > size {
        let gamma = cluster.gamma()?;
        gamma.types("systole cluster leave")?;
        gamma.save_journal();
        gamma.hardware.switch_off()?;
        cluster.set_size(size)?;
        alpha.types("crm_attribute -n no-quorum-policy -D")?;
        return cluster.settle();
    }
    if cluster.is_founded() {
        return Ok(());
    }
    boot(cluster, size)?;
    let members = cluster.members();
    on_each(&members, |node| node.install(&cluster.debs.new))?;
    cluster.found(CLUSTER_NAME)?;
    for node in &members[1..] {
        cluster.join(node, "")?;
    }
    alpha.types(DEFAULTS)?;
    // Only a node that is online can be asked for the address of its BMC.
    cluster.settle()?;
    let (user, password) = (bmc::USER, bmc::PASSWORD);
    alpha.types(&format!(
        "echo {password} | systole fence setup ipmi -o username={user} -o cipher=3 {PATIENT}"
    ))?;
    cluster.settle()
}

/// Types `systole service add` with these words.
pub(super) fn add_service(cluster: &Cluster, words: &str) -> Result {
    let line = format!("systole service add {words} {SLOW} --yes --hold 0");
    cluster.alpha().types(&line)
}

/// Adds the lock manager for services that have no template.
pub(super) fn add_manager(cluster: &Cluster) -> Result {
    add_service(
        cluster,
        &format!("{MANAGER} --agent ocf:pacemaker:controld --clone"),
    )
}

/// Adds the service `shared` with the template. `more` are further words of the command.
pub(super) fn add_gfs2(cluster: &Cluster, device: &str, more: &str) -> Result {
    let option = fsck::MOUNT_OPTION;
    add_service(
        cluster,
        &format!(
            "shared --template gfs2 --device {device} --directory {DIRECTORY} -p options={option} {more}"
        ),
    )
}

/// Runs the writer wherever the service `shared` runs.
pub(super) fn add_writer(cluster: &Cluster) -> Result {
    add_service(
        cluster,
        "writer --agent systemd:writer --clone --with shared",
    )
}

/// Gives these resources the role `Started` or `Stopped`, and waits for the cluster.
pub(super) fn set_role(cluster: &Cluster, ids: &[&str], role: &str) -> Result {
    for id in ids {
        cluster.alpha().types(&format!(
            "crm_resource -r {id} --meta --set-parameter target-role --parameter-value {role}"
        ))?;
    }
    cluster.settle()
}

/// Stops these resources, among them the lock manager, and deletes them with all constraints.
pub(super) fn remove(stage: &mut Stage, ids: &[&str]) -> Result {
    let cluster = stage.cluster;
    set_role(cluster, ids, "Stopped")?;
    let left = on_each(&cluster.members(), |node| {
        node.ask("ls /sys/kernel/dlm; ! pgrep -x dlm_controld")
    })?;
    stage.same("no lockspace and no daemon is left", left.concat(), "");
    let delete = |id| format!(r#" && cibadmin --delete --xpath '//resources/*[@id="{id}"]'"#);
    cluster.alpha().ask(&format!(
        "cibadmin --replace --scope constraints --xml-text '<constraints/>'{}",
        String::from_iter(ids.iter().map(delete))
    ))?;
    cluster.settle()
}

/// Makes a GFS2 with three small journals.
pub(super) fn make_gfs2(cluster: &Cluster, device: &str) -> Result {
    cluster.alpha().types(&format!(
        "mkfs.gfs2 -O -q -K -p lock_dlm -t {CLUSTER_NAME}:shared -j 3 -J 8 {device}"
    ))?;
    // A node may have cached the file system of an earlier play.
    let forget = |node: &Guest| {
        node.ask(&format!(
            "! test -e {device} || blockdev --flushbufs {device}"
        ))
    };
    on_each(&cluster.members(), forget).map(drop)
}
