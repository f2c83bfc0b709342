//! All nodes write to one GFS2 and count under fcntl locks, through one fault after the other.

use super::upgrade::{daemon, runs_installed_program};
use crate::machines::{
    Result,
    cluster::on_each,
    guest::Guest,
    locks::{
        self, DIRECTORY, MANAGER, encryption,
        faults::{Victim, follower},
        workload::{Workload, allow_new_files},
    },
    play::{Expected, Stage},
    repeat::{ensure, until},
};
use clap::ValueEnum;

/// The steps run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(in crate::machines) enum Step {
    /// Block WireGuard on a node before it mounts
    NoTunnel,
    /// Kill dlm_controld and crmd on each node
    Kills,
    /// Install the package again on each node
    Upgrade,
    /// Try to stop a node in maintenance mode
    Maintenance,
    /// Cut the power of a node that is not the coordinator
    PowerLoss,
    /// Cut the power of the coordinator
    Coordinator,
    /// Cut a node off from the network
    Cut,
    /// Reset a node, which is back before it counts as lost
    QuickReboot,
    /// Cut a node off while fencing is paused
    Paused,
    /// Cut only the connections of a node's kernel
    KernelCut,
    /// Try to mount without fencing
    Unfenced,
    /// Stop the whole cluster, check the file system, and start again
    Restart,
    /// Let a node's file system withdraw
    Withdraw,
}

type Script = fn(&mut Stage, &Workload) -> Result<Expected>;

impl Step {
    fn script(self) -> (&'static str, Script) {
        match self {
            Self::NoTunnel => ("no-tunnel", encryption::stays_out),
            Self::Kills => ("kills", kills),
            Self::Upgrade => ("upgrade", upgrade),
            Self::Maintenance => ("maintenance", maintenance),
            Self::PowerLoss => ("power-loss", power_loss),
            Self::Coordinator => ("coordinator", coordinator),
            Self::Cut => ("cut", cut),
            Self::QuickReboot => ("quick-reboot", quick_reboot),
            Self::Paused => ("paused", paused),
            Self::KernelCut => ("kernel-cut", kernel_cut),
            Self::Unfenced => ("unfenced", unfenced),
            Self::Restart => ("restart", restart),
            Self::Withdraw => ("withdraw", withdraw),
        }
    }
}

pub(in crate::machines) fn three(stage: &mut Stage) -> Result {
    play(stage, 3)
}

pub(in crate::machines) fn pair(stage: &mut Stage) -> Result {
    play(stage, 2)
}

fn play(stage: &mut Stage, size: usize) -> Result {
    let (cluster, disk) = (stage.cluster, locks::disk("gfs2"));
    let is_new = !cluster.is_founded();
    locks::cluster_of(cluster, size)?;
    locks::make_gfs2(cluster, &disk)?;
    let workload = Workload::on(&cluster.members())?;
    stage.step("mount", |stage| {
        // A cluster switches to WireGuard only once.
        if is_new {
            encryption::block(cluster.alpha())?;
        }
        locks::add_gfs2(cluster, &disk, "")?;
        locks::add_writer(cluster)?;
        workload.goes_on()?;
        let listed = cluster.alpha().ask("dlm_tool ls")?;
        let is_named = |line: &str| line.split_whitespace().eq(["name", "shared"]);
        let what = "dlm_tool lists the lockspace";
        stage.check(what, listed.lines().any(is_named), &listed);
        if is_new {
            encryption::switch(stage, &workload)?;
        }
        Ok(Expected::default())
    })?;
    let chosen = stage.steps;
    for step in Step::value_variants() {
        if chosen.is_empty() || chosen.contains(step) {
            let (name, script) = step.script();
            stage.step(name, |stage| {
                let expected = script(stage, &workload)?;
                workload.goes_on()?;
                workload.check_locks(stage)?;
                let plain = encryption::plain_packets(cluster)?;
                stage.same("no lock has travelled unencrypted", plain, 0);
                Ok(expected)
            })?;
        }
    }
    workload.check_files(stage, cluster.alpha())?;
    locks::remove(stage, &["writer", "shared", MANAGER])?;
    locks::fsck::check(stage, &disk);
    Ok(())
}

/// Checks that something leaves all writers running, and so all file systems mounted.
fn undisturbed(stage: &mut Stage, workload: &Workload, work: impl Fn(&Guest) -> Result) -> Result {
    let members = stage.cluster.members();
    let runs = || on_each(&members, |node| workload.run_of(node));
    let before = runs()?;
    for node in &members {
        work(node)?;
        workload.goes_on()?;
        stage.cluster.settle()?;
    }
    stage.same("no writer was restarted", runs()?, before);
    Ok(())
}

fn kills(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let kill = |node: &Guest, pid: &dyn Fn() -> Result<String>| {
        let old = pid()?;
        node.types(&format!("kill -KILL {old}"))?;
        until("the daemon is back", || ensure(pid()? != old, "it is not"))
    };
    undisturbed(stage, workload, |node| {
        for _ in 0..3 {
            kill(node, &|| node.ask("pgrep -x dlm_controld"))?;
            workload.goes_on()?;
        }
        kill(node, &|| daemon(node, "crmd"))
    })?;
    Ok(Expected::default())
}

fn upgrade(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let package = &stage.cluster.debs.new;
    undisturbed(stage, workload, |node| {
        node.install(package)?;
        until("the new daemons run", || {
            runs_installed_program(node)?;
            node.ask("test /proc/$(pgrep -x dlm_controld)/exe -ef /usr/sbin/systole")
        })
        .map(drop)
    })?;
    Ok(Expected::default())
}

/// The file system would stay mounted, with nobody to stop its lockspace for the others.
fn maintenance(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let node = stage.cluster.alpha();
    let run = workload.run_of(node)?;
    node.types("crm_attribute -n maintenance-mode -v true")?;
    let stop = node.attempt("systole cluster stop");
    println!("{}", stop.output);
    let is_refused = !stop.ok && stop.output.contains("shared");
    let what = "the stop is refused, and names the lockspace";
    stage.check(what, is_refused, stop.output);
    node.types("crm_attribute -n maintenance-mode -D")?;
    stage.cluster.settle()?;
    workload.goes_on()?;
    stage.same("the writer runs on", workload.run_of(node)?, run);
    Ok(Expected::default())
}

fn power_loss(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let victim = Victim::new(stage.cluster, workload, follower(stage.cluster)?)?;
    Ok(victim.loses_power()?.1)
}

fn coordinator(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let victim = Victim::new(stage.cluster, workload, stage.cluster.coordinator()?)?;
    Ok(victim.loses_power()?.1)
}

fn cut(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let victim = Victim::new(stage.cluster, workload, stage.cluster.coordinator()?)?;
    victim.is_cut_off()?;
    victim.is_fenced(stage)
}

/// Only the node's new boot proves that its locks are free.
fn quick_reboot(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let cluster = stage.cluster;
    let victim = Victim::new(cluster, workload, follower(cluster)?)?;
    let (node, survivor) = (victim.node, victim.survivors[0]);
    // An emulated guest boots too slowly to be back before its fencing.
    survivor.types("systole fence disable --for 1h --reason test")?;
    println!("{} is reset", node.name);
    node.emulated()?.machine.reset()?;
    victim.is_replaced()?;
    victim.returns()?;
    survivor.types("systole fence enable")?;
    Ok(Expected {
        booted: vec![node.name],
        ..Expected::default()
    })
}

fn paused(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let victim = Victim::new(stage.cluster, workload, follower(stage.cluster)?)?;
    victim.is_lost_in_a_pause(stage, |_| Ok(()))
}

/// The daemons still hear each other. In a pair, neither side is the smaller one.
fn kernel_cut(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let cluster = stage.cluster;
    let (node, members) = (follower(cluster)?, cluster.members());
    let candidates = members.iter().map(|it| Victim::new(cluster, workload, it));
    let candidates = candidates.collect::<Result<Vec<_>>>()?;
    let chain = |hook| {
        format!(
            "chain {hook} {{ type filter hook {hook} priority 0; tcp sport 21064 drop; tcp dport 21064 drop; }};"
        )
    };
    let chains = ["input", "output"].map(chain).concat();
    node.types(&format!("nft 'table ip cut {{ {chains} }}'"))?;
    let victim = until("a node is switched off", || {
        let shot = candidates.iter().find(|it| it.is_shot().unwrap_or(false));
        Ok(shot.ok_or("all run")?)
    })?;
    if victim.node.name != node.name {
        let what = "only in a pair, the other side may be fenced";
        stage.check(what, members.len() == 2, victim.node.name);
        node.types("nft delete table ip cut")?;
    }
    on_each(&victim.survivors, allow_new_files)?;
    victim.is_replaced()?;
    victim.returns()?;
    Ok(victim.shot())
}

fn unfenced(stage: &mut Stage, _: &Workload) -> Result<Expected> {
    let (cluster, alpha) = (stage.cluster, stage.cluster.alpha());
    locks::set_role(cluster, &[MANAGER], "Stopped")?;
    alpha.types("crm_attribute -n stonith-enabled -v false")?;
    locks::set_role(cluster, &[MANAGER], "Started")?;
    let mounted = on_each(&cluster.members(), |node| {
        node.ask(&format!("ls /sys/kernel/dlm; findmnt {DIRECTORY} || true"))
    })?;
    stage.same("nothing is mounted", mounted.concat(), "");
    let status = alpha.attempt("systole status").output;
    println!("{status}");
    let says_it = |line: &str| line.contains("lock manager") && line.contains("fencing");
    let what = "the status names the cause";
    stage.check(what, status.lines().any(says_it), &status);
    alpha.types("crm_attribute -n stonith-enabled -D && crm_resource --cleanup")?;
    Ok(Expected::default())
}

fn restart(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let cluster = stage.cluster;
    cluster.alpha().types("systole cluster stop --all")?;
    locks::fsck::check(stage, &locks::disk("gfs2"));
    on_each(&cluster.members(), |node| {
        node.types("systole cluster start --wait 120")
    })?;
    workload.goes_on()?;
    workload.check_files(stage, cluster.alpha())?;
    Ok(Expected::default())
}

fn withdraw(stage: &mut Stage, workload: &Workload) -> Result<Expected> {
    let victim = Victim::new(stage.cluster, workload, follower(stage.cluster)?)?;
    victim
        .node
        .types("echo 1 | tee /sys/fs/gfs2/*/withdraw >/dev/null 2>&1 &")?;
    until("the node is switched off", || {
        ensure(victim.is_shot()?, "it runs")
    })?;
    victim.is_replaced()?;
    victim.returns()?;
    Ok(victim.shot())
}
