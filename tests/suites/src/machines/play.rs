//! The list of plays, and what is checked around each: who has booted, who was fenced, and that no mail is missing.

use super::{
    Result,
    cluster::{Cluster, on_each},
    guest::Guest,
    mail::Writer,
    plays::{self, gfs2::Step},
    web,
};
use crate::tally::Tally;
use clap::ValueEnum;
use std::fmt::Debug;

/// They run in this order, and neighbours share their guests if the [`Ground`] allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Play {
    /// Upgrade the package from the last release, one node after the other
    Upgrade,
    /// Run `systole fence test` for the standby of the mail store
    FenceTest,
    /// Pause each node for 4 s
    Pause,
    /// Reboot the node of the mail store
    Reboot,
    /// Let its kernel panic
    Panic,
    /// Cut the power of both nodes
    PowerLoss,
    /// Balance load with IPVS, lose a real server, and move the balancer
    Ipvs,
    /// Add a witness and watchdogs, and cut off the node of the mail store with its BMC
    Watchdog,
    /// Cut off a node that writes to an iSCSI disk, and fence it with fence_scsi
    Scsi,
    /// Do the same with SBD, and then take its disks away
    Sbd,
    /// Replace a serving Pacemaker with the manual's steps, and go back
    Migration,
    /// Build a fenced pair with pcs alone, cut a node's power, add and remove a node, and destroy the cluster
    Pcs,
    /// Build a pair twice as configuration management does, with Debian's own Pacemaker on offer
    Role,
    /// Replace a Pacemaker that serves a GFS2, and measure both
    Gfs2Migration,
    /// Write to a GFS2 on three nodes, through every --step
    Gfs2,
    /// Write to a GFS2 on two nodes, through every --step
    Gfs2Pair,
    /// Cut off the node that has an exclusive volume of a shared volume group
    Lvmlockd,
    /// Write to an OCFS2 on two nodes, and cut the power of one
    Ocfs2,
    /// Take a running WordPress to a pair with the tutorial's commands, and put it through every outage
    Wordpress,
    /// Mirror the files of four applications with the commands that the status prints, and cut the power
    Applications,
}

/// What a play finds when it begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ground {
    /// A cluster with BMCs, a web server and a mail store.
    Services,
    /// A cluster without BMCs, and a disk from a third guest.
    SharedDisks,
    /// Hosts in namespaces, without a cluster. The play ends with one.
    Bare,
    /// Guests with BMCs and shared disks. The first play makes a cluster, and each leaves it without services.
    Locks,
    /// Guests with BMCs, applications and the package. The play makes a cluster.
    Applications,
}

/// What a play has led to, apart from what it checks itself. Nodes are in alphabetical order.
#[derive(Default)]
pub(super) struct Expected {
    pub(super) booted: Vec<&'static str>,
    /// The nodes that the fencing history has gained.
    pub(super) fenced: Vec<&'static str>,
    /// The nodes that their BMC has switched off.
    pub(super) shot: Vec<&'static str>,
}

#[derive(Clone, Copy)]
enum Script {
    /// The play is checked as a whole.
    Whole(fn(&mut Stage) -> Result<Expected>),
    /// The play has each of its steps checked, with [`Stage::step`].
    InSteps(fn(&mut Stage) -> Result),
}

/// A play in progress.
pub(super) struct Stage<'s> {
    pub(super) cluster: &'s Cluster,
    /// The chosen steps, or none for all.
    pub(super) steps: &'s [Step],
    name: String,
    tally: &'s mut Tally,
}

impl Play {
    pub(super) fn chosen(only: &[Self]) -> Vec<Self> {
        let all = Self::value_variants().iter().copied();
        all.filter(|play| only.is_empty() || only.contains(play))
            .collect()
    }

    pub(super) fn ground(self) -> Ground {
        match self {
            Self::Scsi | Self::Sbd => Ground::SharedDisks,
            Self::Migration | Self::Pcs | Self::Role => Ground::Bare,
            Self::Gfs2Migration | Self::Gfs2 | Self::Lvmlockd | Self::Ocfs2 | Self::Gfs2Pair => {
                Ground::Locks
            }
            Self::Wordpress | Self::Applications => Ground::Applications,
            _ => Ground::Services,
        }
    }

    /// Returns whether the next play uses the same guests. The play after the migration needs a cluster that has not switched to WireGuard.
    pub(super) fn leaves_guests_to(self, next: Self) -> bool {
        self != Self::Gfs2Migration
            && self.ground() == next.ground()
            && matches!(next.ground(), Ground::Services | Ground::Locks)
    }

    fn script(self) -> (&'static str, Script) {
        use Script::{InSteps, Whole};
        match self {
            Self::Upgrade => ("upgrade", Whole(plays::upgrade::play)),
            Self::FenceTest => ("fence-test", Whole(plays::outages::fence_test)),
            Self::Pause => ("pause", Whole(plays::outages::pause)),
            Self::Reboot => ("reboot", Whole(plays::outages::reboot)),
            Self::Panic => ("panic", Whole(plays::outages::panic)),
            Self::PowerLoss => ("power-loss", Whole(plays::outages::power_loss)),
            Self::Ipvs => ("ipvs", Whole(plays::ipvs::play)),
            Self::Watchdog => ("watchdog", Whole(plays::watchdog::play)),
            Self::Scsi => ("scsi", Whole(plays::scsi::play)),
            Self::Sbd => ("sbd", Whole(plays::sbd::play)),
            Self::Migration => ("migration", Whole(plays::migration::play)),
            Self::Pcs => ("pcs", Whole(plays::pcs::play)),
            Self::Role => ("role", Whole(plays::role::play)),
            Self::Gfs2Migration => ("gfs2-migration", InSteps(plays::gfs2_migration::play)),
            Self::Gfs2 => ("gfs2", InSteps(plays::gfs2::three)),
            Self::Lvmlockd => ("lvmlockd", InSteps(plays::lvmlockd::play)),
            Self::Ocfs2 => ("ocfs2", InSteps(plays::ocfs2::play)),
            Self::Gfs2Pair => ("gfs2-pair", InSteps(plays::gfs2::pair)),
            Self::Wordpress => ("wordpress", InSteps(plays::wordpress::play)),
            Self::Applications => ("applications", InSteps(plays::applications::play)),
        }
    }
}

/// Runs the plays. If one cannot be finished, the state of the cluster is unknown, and the rest is skipped.
pub(super) fn all(plays: &[Play], steps: &[Step], cluster: &Cluster, tally: &mut Tally) -> Result {
    let (mut so_far, mut has_mail) = (Ok(()), false);
    for play in plays {
        let ((name, script), ground) = (play.script(), play.ground());
        // The last release has no template for the mail store.
        if so_far.is_ok() && *play != Play::Upgrade && ground == Ground::Services && !has_mail {
            tally.group("set-up of the mail store");
            (so_far, has_mail) = (cluster.add_mail_store(), true);
        }
        if so_far.is_err() {
            tally.skip(&format!("{name}: an earlier step has failed"));
            continue;
        }
        tally.group(name);
        let mut stage = Stage {
            cluster,
            steps,
            name: name.into(),
            tally,
        };
        so_far = match script {
            Script::Whole(script) => stage.run(script, ground, has_mail.then_some(name)),
            Script::InSteps(script) => script(&mut stage),
        };
        so_far = so_far.map_err(|error| format!("{name}: {error}").into());
    }
    so_far
}

impl Stage<'_> {
    /// Records whether something is true, and else what was found.
    pub(super) fn check(&mut self, what: &str, holds: bool, found: impl Debug) {
        let line = match holds {
            true => format!("{}: {what}", self.name),
            false => format!("{}: {what}; found {found:?}", self.name),
        };
        self.tally.check(&line, holds);
    }

    pub(super) fn same<T: Debug + PartialEq<W>, W>(&mut self, what: &str, found: T, wanted: W) {
        self.check(what, found == wanted, found);
    }

    /// Runs a part of a play, with the checks that other plays get as a whole.
    pub(super) fn step(
        &mut self,
        name: &str,
        script: impl FnOnce(&mut Stage) -> Result<Expected>,
    ) -> Result {
        let mut step = Stage {
            name: format!("{}, {name}", self.name),
            tally: self.tally,
            ..*self
        };
        let ran = step.run(script, Ground::Locks, None);
        ran.map_err(|error| format!("{name}: {error}").into())
    }

    fn run(
        &mut self,
        script: impl FnOnce(&mut Stage) -> Result<Expected>,
        ground: Ground,
        mailbox: Option<&'static str>,
    ) -> Result {
        let before = match ground {
            Ground::Bare => Record::of_machines(self.cluster)?,
            _ => Record::of(self.cluster)?,
        };
        let writer = mailbox.map(Writer::start);
        writer.iter().try_for_each(Writer::makes_progress)?;
        let expected = script(self)?;
        self.cluster.settle()?;
        if ground == Ground::Services {
            web::node()?;
        }
        if let Some(writer) = writer {
            self.check_mails(writer)?;
        }
        self.compare(&before, &Record::of(self.cluster)?, expected);
        if ground != Ground::Bare {
            self.finds_nothing_wrong();
        }
        Ok(())
    }

    pub(super) fn finds_nothing_wrong(&mut self) {
        let status = self.cluster.alpha().attempt("systole status");
        self.check("status finds nothing wrong", status.ok, &status.output);
    }

    fn check_mails(&mut self, writer: Writer) -> Result {
        writer.makes_progress()?;
        let deliveries = writer.stop()?;
        let (count, missing) = (deliveries.accepted.len(), deliveries.missing()?);
        let gap_s = deliveries.longest_gap().as_secs();
        let what = format!("none of {count} accepted mails is missing (longest wait: {gap_s} s)");
        self.check(&what, missing.is_empty(), missing);
        Ok(())
    }

    fn compare(&mut self, before: &Record, after: &Record, expected: Expected) {
        let (mut booted, mut shot) = (Vec::new(), Vec::new());
        for (at, node) in self.cluster.members().iter().enumerate() {
            booted.extend((before.boot_ids[at] != after.boot_ids[at]).then_some(node.name));
            shot.extend((before.shots[at]..after.shots[at]).map(|_| node.name));
        }
        let what = |nodes: &[&str], verb| match nodes {
            [] => format!("nobody {verb}"),
            _ => format!("{} {verb}", nodes.join(" and ")),
        };
        self.same(&what(&expected.booted, "booted"), booted, expected.booted);
        let by_bmc = what(&expected.shot, "was switched off by a BMC");
        self.same(&by_bmc, shot, expected.shot);
        let earlier = before.fenced.iter().map(String::as_str);
        let mut fenced: Vec<&str> = earlier.chain(expected.fenced.iter().copied()).collect();
        fenced.sort_unstable();
        let in_history = what(&expected.fenced, "is new in the fencing history");
        self.same(&in_history, after.fenced.clone(), fenced);
    }
}

/// What is compared before and after a play.
struct Record {
    boot_ids: Vec<String>,
    shots: Vec<usize>,
    fenced: Vec<String>,
}

impl Record {
    fn of(cluster: &Cluster) -> Result<Self> {
        Ok(Self {
            fenced: cluster.fenced()?,
            ..Self::of_machines(cluster)?
        })
    }

    fn of_machines(cluster: &Cluster) -> Result<Self> {
        Ok(Self {
            boot_ids: on_each(&cluster.members(), Guest::boot_id)?,
            shots: on_each(&cluster.members(), |node| node.hardware.shots())?,
            fenced: Vec::new(),
        })
    }
}
