//! old-disk: a node crashes, and boots from a backup of its disk that is older than what the cluster has acknowledged since.

use super::{Baseline, EFFECT_LIMIT, POLL, at_once, node_loss::rejoin, report::Run};
use crate::{
    clock::Moment,
    error::{LabError, While},
    remote::Lab,
    wait::wait_for,
};
use std::{fs, path::PathBuf};

/// What must hold.
pub(super) const EXPECTATIONS: [&str; 4] = [
    "the resources of the crashed node start elsewhere",
    "a change made after the backup is not lost, and reaches the restored node",
    "no other node is fenced",
    "the restored node rejoins the cluster",
];

/// The files of a node's state directory, with their contents.
type Backup = Vec<(PathBuf, Vec<u8>)>;

pub(super) fn play(before: &mut Baseline<'_>, number: u32) -> Result<Run, LabError> {
    let (lab, victims) = (before.lab(), before.struck.clone());
    let backups = victims.iter().map(|node| back_up(lab, node));
    let backup: Backup = backups.collect::<Result<Vec<_>, _>>()?.concat();
    if number.is_multiple_of(2) {
        // This time the backup is of an earlier boot, too.
        for node in &victims {
            lab.kill(node)?;
            rejoin(before, node)?;
            before.cluster.settle()?;
        }
        *before = Baseline {
            struck: victims.clone(),
            ..Baseline::look(before.cluster, number, victims.len() > 1, None)?
        };
    }
    let mark = format!("{}", Moment::now().wall_ms);
    let pair = format!(r#"<nvpair id="drill-mark" name="drill-mark" value="{mark}"/>"#);
    let set = format!(r#"<cluster_property_set id="drill">{pair}</cluster_property_set>"#);
    before
        .cluster
        .coordinator()?
        .modify("crm_config", &set, EFFECT_LIMIT)?;
    victims
        .iter()
        .try_for_each(|node| lab.keep_off(node, true))?;
    let began_ms = Moment::now().boottime_ms;
    at_once(&victims, |node| lab.kill(node))?;
    let served = wait_for("the recovery of every resource", EFFECT_LIMIT, POLL, || {
        let is_off = before
            .power()?
            .iter()
            .filter(|e| e.event == "fence-done")
            .count()
            >= victims.len();
        let is_served = is_off && before.is_served(&lab.audit()?.active);
        Ok(is_served.then(|| Moment::now().boottime_ms))
    });
    for (file, content) in &backup {
        fs::write(file, content).during(|| format!("restore {}", file.display()))?;
    }
    for node in &victims {
        lab.keep_off(node, false)?;
        lab.on(node)?;
    }
    let served_ms = served?;
    let back = victims.iter().map(|node| rejoin(before, node));
    let back = back.collect::<Result<Vec<_>, _>>()?;
    before.cluster.same_digest()?;
    let mut run = Run {
        began_ms,
        ..before.run()?
    };
    run.events.extend(back);
    run.span("failover_ms", began_ms, served_ms);
    let cib = before.cluster.coordinator()?.cib(EFFECT_LIMIT)?;
    let kept = cib
        .find_id("drill-mark")
        .and_then(|pair| pair.attr("value"));
    run.expect(kept == Some(&mark), || {
        "the change made after the backup is lost".into()
    });
    before.allow_any_move(&victims);
    before.cluster.change(
        "delete",
        "crm_config",
        r#"<cluster_property_set id="drill"/>"#,
    )?;
    Ok(run)
}

/// Reads a node's state while it stands still, like a snapshot of a virtual machine's disk.
fn back_up(lab: &Lab, node: &str) -> Result<Backup, LabError> {
    let dir = lab.layout().node(node).join("root/var/lib/systole");
    let files = fs::read_dir(&dir).during(|| format!("read {}", dir.display()))?;
    lab.pause(node, true)?;
    let files = files.flatten().map(|entry| entry.path());
    let backup = files
        .filter_map(|file| Some((file.clone(), fs::read(file).ok()?)))
        .collect();
    lab.pause(node, false)?;
    Ok(backup)
}
