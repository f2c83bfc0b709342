//! A shared volume group with Debian's agents. One volume has a GFS2 on both nodes, and another is active on only one node.

use crate::machines::{
    Result,
    cluster::{Cluster, on_each},
    guest::Guest,
    locks::{self, MANAGER, faults::Victim, workload::Workload},
    play::{Expected, Stage},
    repeat::until,
};

const SETTINGS: &str = "global { use_lvmlockd = 1 } activation { monitoring = 0 }";
const SHARED: &str = "/dev/pool/files";
const EXCLUSIVE: &str = "/dev/pool/single";

pub(in crate::machines) fn play(stage: &mut Stage) -> Result {
    let cluster = stage.cluster;
    locks::cluster_of(cluster, 2)?;
    let workload = Workload::on(&cluster.members())?;
    stage.step("set-up", |_| {
        set_up(cluster)?;
        workload.goes_on()?;
        Ok(Expected::default())
    })?;
    stage.step("cut", |stage| cut(stage, &workload))?;
    workload.check_files(stage, cluster.alpha())?;
    locks::remove(
        stage,
        &["single", "writer", "shared", "volume", "lvmlockd", MANAGER],
    )
}

/// Returns the agent that activates a volume, with its parameters.
fn agent(volume: &str, mode: &str) -> String {
    format!(
        "--agent ocf:heartbeat:LVM-activate vgname=pool lvname={volume} vg_access_mode=lvmlockd activation_mode={mode}"
    )
}

/// Follows the tutorial.
fn set_up(cluster: &Cluster) -> Result {
    let add = |words: String| locks::add_service(cluster, &words);
    on_each(&cluster.members(), |node| {
        node.types(&format!("echo '{SETTINGS}' >/etc/lvm/lvm.conf"))
    })?;
    locks::add_manager(cluster)?;
    add(format!(
        "lvmlockd --agent ocf:heartbeat:lvmlockd --clone --with {MANAGER}"
    ))?;
    cluster.alpha().types(&format!(
        "vgcreate --shared pool {} && lvcreate --activate n --size 160M --name files pool && \
         lvcreate --activate n --size 4M --name single pool",
        locks::disk("lvm")
    ))?;
    add(format!(
        "volume --clone --with lvmlockd {}",
        agent("files", "shared")
    ))?;
    locks::make_gfs2(cluster, SHARED)?;
    locks::add_gfs2(cluster, SHARED, "--with volume")?;
    locks::add_writer(cluster)?;
    add(format!(
        "single --with lvmlockd {}",
        agent("single", "exclusive")
    ))
}

/// The node with the exclusive volume keeps running, and could still write to it.
fn cut(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let cluster = stage.cluster;
    let holder = cluster.member(&cluster.alpha().ask("crm_resource --locate -Q -r single")?)?;
    holder.types(&format!("hostname | dd of={EXCLUSIVE} conv=fsync"))?;
    let victim = Victim::new(cluster, workload, holder)?;
    let heir = victim.survivors[0];
    heir.types(&format!(
        r#"cibadmin --create --scope constraints --xml-text '<rsc_location id="heir" rsc="single" node="{}" score="50"/>'"#,
        heir.name
    ))?;
    let second = heir.attempt("lvchange -aey pool/single");
    let is_refused = !second.ok && second.output.contains("locked by other host");
    stage.check("a second activation is refused", is_refused, second.output);

    let is_active = |node: &Guest| node.attempt(&format!("test -e {EXCLUSIVE}")).ok;
    let expected = victim.is_lost_in_a_pause(stage, |stage| {
        // The cluster itself would wait for the fencing, so a person asks the lock manager.
        heir.attempt("timeout -s KILL 20 lvchange -aey pool/single");
        let what = "the volume cannot be activated before the proof";
        stage.check(
            what,
            !victim.survivors.iter().any(|it| is_active(it)),
            "it is active",
        );
        Ok(())
    })?;
    let note = until("the volume has moved", || {
        heir.ask(&format!("head -n 1 {EXCLUSIVE}"))
    })?;
    stage.same("the volume has moved with its data", note, holder.name);
    Ok(expected)
}
