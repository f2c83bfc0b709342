//! Tests the package on booted machines: Debian with systemd and a BMC. They run in namespaces, or in qemu for DRBD, IPVS, iSCSI,
//! watchdogs and the lock manager.
//!
//! The suite moves into a network namespace without a way out, and the kernel ends all that it starts there when the suite
//! ends. So even after ^C only files below `target/machines` are left.

mod bmc;
mod cluster;
mod debian;
mod debs;
mod guest;
mod hardware;
mod image;
mod locks;
mod mail;
mod network;
mod play;
mod plays;
mod process;
mod qemu;
mod redis;
mod repeat;
mod storage;
mod web;

use crate::{run, tally::Tally};
use clap::Args;
use cluster::Cluster;
use debs::Debs;
use guest::Guest;
use hardware::Site;
use play::{Ground, Play};
use std::{fs, io, path::PathBuf, thread};
use xtask::packages;

pub(crate) use bmc::{BmcArgs, answer_bmc};

/// What this machine needs. None of them starts a server.
const PACKAGES: &[&str] = &["binutils", "debootstrap", "iproute2", "openipmi"];

/// What it also needs for the plays in qemu.
const FOR_QEMU: &[&str] = &[
    "e2fsprogs",
    "openssh-client",
    "qemu-system-x86",
    "xz-utils",
    "zstd",
];

/// An error means that the suite cannot go on as planned. It says why.
type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// What to play, and with which packages.
#[derive(Args)]
pub(crate) struct MachinesArgs {
    /// Run only these plays.
    #[arg(long, value_name = "PLAY", value_delimiter = ',')]
    only: Vec<Play>,
    /// Of the plays gfs2 and gfs2-pair, run only these steps.
    #[arg(long, value_name = "STEP", value_delimiter = ',')]
    step: Vec<plays::gfs2::Step>,
    /// Run the plays with applications on Debian 13 instead of Debian 12.
    #[arg(long)]
    debian_13: bool,
    /// Leave the guests up at the end, until ^C.
    #[arg(long)]
    keep: bool,
    /// Set this cluster option, on a machine that is too busy for the default.
    #[arg(long, value_name = "TIME")]
    stall_tolerance: Option<String>,
    /// Add these lines to the section `timing` of each node, for a program that is not optimised.
    #[arg(long, value_name = "NAME=MS", value_delimiter = ',')]
    timing: Vec<String>,
    #[command(flatten)]
    sources: debs::Sources,
}

/// Runs the suite.
pub(crate) fn machines(args: &MachinesArgs, tally: &mut Tally) {
    if !run::is_root() || !cfg!(target_arch = "x86_64") {
        return tally.skip("machines: it needs root, on x86-64");
    }
    if let Err(error) = boot_and_play(args, tally) {
        tally.check(&format!("machines: {error}"), false);
    }
}

fn boot_and_play(args: &MachinesArgs, tally: &mut Tally) -> Result {
    tally.group("packages");
    let _lock = lock()?;
    packages::install(PACKAGES, tally);
    let mut plays = Play::chosen(&args.only);
    if plays.iter().any(|play| play.ground() != Ground::Bare) {
        packages::install(FOR_QEMU, tally);
    }
    let debs = Debs::get(&args.sources, plays.contains(&Play::Upgrade), tally)?;
    if debs.old.is_none() && plays.contains(&Play::Upgrade) {
        tally.skip("upgrade: it needs the last release, from the git history or --old-package");
        plays.retain(|play| *play != Play::Upgrade);
    }
    let groups = Vec::from_iter(plays.chunk_by(|play, next| play.leaves_guests_to(*next)));
    let mut played = Ok(());
    for (number, group) in (1..).zip(&groups) {
        let is_last = number == groups.len();
        let old = debs.old.clone().filter(|_| group.contains(&Play::Upgrade));
        let debs = Debs {
            old,
            new: debs.new.clone(),
        };
        played = played.and(on_new_guests(
            group,
            debs,
            args,
            args.keep && is_last,
            tally,
        ));
        if !is_last {
            set_run_aside(number)?;
        }
    }
    played
}

/// Runs plays that all need the same kind of cluster.
fn on_new_guests(
    plays: &[Play],
    debs: Debs,
    args: &MachinesArgs,
    keeps: bool,
    tally: &mut Tally,
) -> Result {
    tally.group("boot and set-up");
    let ground = plays.first().map_or(Ground::Bare, |play| play.ground());
    let site = match ground {
        Ground::Bare => Site::namespaces(&debs.new)?,
        Ground::Locks => Site::qemu(&image::LOCK_USERS)?,
        Ground::Applications if args.debian_13 => Site::qemu(&image::APPLICATIONS_13)?,
        Ground::Applications => Site::qemu(&image::APPLICATIONS)?,
        _ => Site::qemu(&image::SERVERS)?,
    };
    let cluster = Cluster::switch_on(
        site,
        debs,
        args.stall_tolerance.clone(),
        args.timing.clone(),
    )?;
    let played = match ground {
        Ground::Services => cluster.set_up().and_then(|()| cluster.add_bmcs_and_web()),
        Ground::SharedDisks => cluster.set_up().and_then(|()| storage::set_up(&cluster)),
        Ground::Bare => cluster.on_both(Guest::serves_its_name).map(drop),
        Ground::Locks => Ok(()),
        Ground::Applications => cluster.install(),
    };
    let played = played.and_then(|()| play::all(plays, &args.step, &cluster, tally));
    tally.end_group();
    cluster.save_journals();
    println!("Consoles and journals: {}", run_folder().display());
    if keeps || args.keep && played.is_err() {
        keep(&played, &cluster.site);
    }
    played
}

/// Returns the folder for everything that the suite writes.
fn folder() -> PathBuf {
    run::root().join(run::target()).join("machines")
}

/// Returns the folder with the files of the latest run.
fn run_folder() -> PathBuf {
    folder().join("run")
}

/// Keeps the files of a cluster, because the next has guests of the same names.
fn set_run_aside(number: usize) -> Result {
    let aside = folder().join(format!("run-{number}"));
    let _ = fs::remove_dir_all(&aside);
    println!("Moving them to {}", aside.display());
    Ok(fs::rename(run_folder(), aside)?)
}

fn lock() -> Result<fs::File> {
    fs::create_dir_all(folder())?;
    let file = fs::File::create(folder().join("lock"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(fs::TryLockError::WouldBlock) => {
            Err(format!("another run is using {}", folder().display()).into())
        }
        Err(error) => Err(io::Error::from(error).into()),
    }
}

fn keep(played: &Result, site: &Site) -> ! {
    if let Err(error) = played {
        println!("FAILED machines: {error}");
    }
    println!("The guests stay up until ^C. To log in: {}", site.login());
    loop {
        thread::park();
    }
}
