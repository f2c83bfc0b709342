//! The ways in which a node is lost while it holds locks.

use super::{fsck, workload::Workload};
use crate::machines::{
    Result,
    cluster::Cluster,
    guest::Guest,
    network,
    play::{Expected, Stage},
    repeat::{ensure, until},
};
use std::{thread, time::Duration};

/// For how long nothing may be released while fencing is paused.
const BLOCKED: Duration = Duration::from_secs(15);

/// A node that is about to be lost.
pub(in crate::machines) struct Victim<'c> {
    pub(in crate::machines) node: &'c Guest,
    pub(in crate::machines) survivors: Vec<&'c Guest>,
    workload: &'c Workload<'c>,
    /// The run of its writer.
    run: u64,
    boot_id: String,
    shots: usize,
}

/// Returns the first node that is not the coordinator. The first node of all decides on fcntl locks.
pub(in crate::machines) fn follower(cluster: &Cluster) -> Result<&Guest> {
    let coordinator = cluster.coordinator()?;
    Ok(cluster.others(coordinator)[0])
}

impl<'c> Victim<'c> {
    pub(in crate::machines) fn new(
        cluster: &'c Cluster,
        workload: &'c Workload<'c>,
        node: &'c Guest,
    ) -> Result<Self> {
        // Only the shared file system is to lose data.
        node.ask("sync -f /")?;
        workload.forbid_new_files(node)?;
        Ok(Self {
            node,
            survivors: cluster.others(node),
            workload,
            run: workload.run_of(node)?,
            boot_id: node.boot_id()?,
            shots: node.hardware.shots()?,
        })
    }

    pub(in crate::machines) fn is_shot(&self) -> Result<bool> {
        Ok(self.node.hardware.shots()? > self.shots)
    }

    /// Waits until the survivors have its locks, and write. Returns how long that took.
    pub(in crate::machines) fn is_replaced(&self) -> Result<Duration> {
        let time = self.workload.recovers(self.run, &self.survivors)?;
        fsck::save_totals_after_replay(&self.survivors)?;
        Ok(time)
    }

    /// Like [`Self::is_replaced`], for a node that keeps running until its BMC switches it off.
    pub(in crate::machines) fn is_shot_and_replaced(&self, stage: &mut Stage) -> Result {
        let is_early = until("the node is switched off", || {
            let is_freed = self.workload.is_freed(self.run)?;
            let is_shot = self.is_shot()?;
            ensure(is_freed || is_shot, "it runs")?;
            Ok(!is_shot)
        })?;
        let what = "its locks were kept until it was switched off";
        stage.check(what, !is_early, "another node has one");
        self.is_replaced().map(drop)
    }

    /// Waits until the node has booted, and writes again.
    pub(in crate::machines) fn returns(&self) -> Result {
        self.workload.goes_on()?;
        self.node.boots_after(&self.boot_id)
    }

    /// What is expected if its BMC has switched it off.
    pub(in crate::machines) fn shot(&self) -> Expected {
        Expected {
            booted: vec![self.node.name],
            fenced: vec![self.node.name],
            shot: vec![self.node.name],
        }
    }

    /// Cuts the power. Returns the time until the survivors wrote again.
    pub(in crate::machines) fn loses_power(&self) -> Result<(Duration, Expected)> {
        println!("{} loses its power", self.node.name);
        self.node.hardware.switch_off()?;
        let time = self.is_replaced()?;
        println!("the survivors write again after {time:.1?}");
        self.node.hardware.switch_on()?;
        self.returns()?;
        let expected = Expected {
            shot: Vec::new(),
            ..self.shot()
        };
        Ok((time, expected))
    }

    /// Cuts the node off from the network, but not from its disks.
    pub(in crate::machines) fn is_cut_off(&self) -> Result {
        println!("{} loses its network", self.node.name);
        network::unplug(self.node.name)
    }

    /// Waits for the fencing of a node that is cut off, and for its return.
    pub(in crate::machines) fn is_fenced(&self, stage: &mut Stage) -> Result<Expected> {
        self.is_shot_and_replaced(stage)?;
        network::plug(self.node.name)?;
        self.returns()?;
        Ok(self.shot())
    }

    /// Pauses fencing, and cuts the node off. `meanwhile` runs once the survivors wait for it.
    pub(in crate::machines) fn is_lost_in_a_pause(
        &self,
        stage: &mut Stage,
        meanwhile: impl FnOnce(&mut Stage) -> Result,
    ) -> Result<Expected> {
        let (name, survivor) = (self.node.name, self.survivors[0]);
        survivor.types("systole fence disable --for 1h --reason test")?;
        self.is_cut_off()?;
        let status = until("the status names the node that the locks wait for", || {
            thread::sleep(Duration::from_secs(3));
            let status = survivor.attempt("systole status");
            let says_it = |line: &str| {
                ["locks", "wait for", name, "lost", "paused"]
                    .iter()
                    .all(|word| line.contains(word))
            };
            ensure(status.output.lines().any(says_it), &status.output)?;
            Ok(status)
        })?;
        println!("{}", status.output);
        let is_content = status.ok || status.output.contains("Nothing is wrong");
        stage.check("the status reports a problem", !is_content, status.output);
        meanwhile(stage)?;
        thread::sleep(BLOCKED);
        let has_gone_on = self.workload.is_freed(self.run)? || self.is_shot()?;
        let what = "nothing is fenced or released in the pause";
        stage.check(what, !has_gone_on, "the survivors have gone on");
        survivor.types("systole fence enable")?;
        self.is_fenced(stage)
    }
}
