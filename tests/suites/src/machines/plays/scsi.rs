//! Cuts off a node that keeps running and writing, so that only the disk itself can refuse its writes.

use crate::machines::{
    Result,
    cluster::Cluster,
    play::{Expected, Stage},
    repeat::until,
    storage::{self, PATIENT},
};

pub(in crate::machines) fn play(stage: &mut Stage) -> Result<Expected> {
    let (cluster, disk) = (stage.cluster, storage::disk());
    cluster.alpha().types(&format!(
        "systole fence setup fence_scsi -o devices={disk} {PATIENT}"
    ))?;
    let (first, second) = storage::add_writer(cluster)?;
    let (boot_id, both) = (first.boot_id()?, keys(cluster)?);
    stage.check("each node has a key", both.lines().count() == 2, &both);

    let at_cut = storage::cut_from_members(cluster, first)?;
    storage::writes(cluster, second)?;
    until("the disk refuses a write", || {
        first.ask("ls /run/writer.refused")
    })?;
    stage.same(
        "only the survivor has a key",
        keys(cluster)?,
        second.ask("cat /run/cluster.key")?,
    );

    first.types("nft delete table ip cut")?;
    until("the fenced node has stopped its writer", || {
        first.ask("! systemctl is-active writer")
    })?;
    // The connection may end before the answer.
    first.attempt("systemctl reboot");
    first.boots_after(&boot_id)?;
    cluster.settle()?;
    let last = storage::last_write(cluster, first)?;
    stage.check("the node wrote after it was cut off", last != at_cut, &last);
    stage.same(
        "no write of it followed the other's first",
        last,
        storage::last_write_before(second)?,
    );
    first.types(&format!(
        "crm_resource --move -r writer --node {}",
        first.name
    ))?;
    storage::writes(cluster, first)?;
    stage.same("it has its key again after its boot", keys(cluster)?, both);
    first.types("crm_resource --clear -r writer")?;
    Ok(Expected {
        booted: vec![first.name],
        fenced: vec![first.name],
        shot: Vec::new(),
    })
}

/// Returns the registered keys, one on each line.
fn keys(cluster: &Cluster) -> Result<String> {
    let disk = storage::disk();
    // The first command after a change only gets the notice of that change.
    cluster.alpha().ask(&format!(
        "sg_turs {disk} >/dev/null 2>&1; sg_persist --no-inquiry --read-keys {disk} | sed -n 's/^ *0x//p' | sort -u"
    ))
}
