//! Tests existing clients (crmsh, pcs, an exporter, people's scripts, resource agents) without changes on a machine that has only
//! our programs: every command must behave as with Pacemaker.
//!
//! The tests are next to the workspace, in `../shared/clients`. Their `world` hides Debian's Pacemaker from a node of a lab and
//! replaces it by an installation of ours.

mod expected;

use crate::{
    dist,
    programs::executable,
    run::{self, Show},
    tally::Tally,
};
use clap::Args;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tests::lab::Lab;

const DEADLINE: Duration = Duration::from_secs(20 * 60);
/// Programs that are required for these tests.
const CLIENTS: [&str; 4] = ["crm", "pcs", "ha_cluster_exporter", "xmlstarlet"];
/// The test scripts by name. Each begins in a fresh lab, because they leave a lot behind.
const TRIALS: [&str; 5] = ["exporter", "folklore", "live-agents", "pcs", "crmsh"];
/// Our own: the first steps from the guides of crmsh, pcs and PostgreSQL clusters, configurations from older clusters,
/// and the command lines of Hawk, ansible, puppet and agents.
const OURS: [&str; 3] = ["vendors", "migrated", "callers"];
/// Programs for the test `nfs`, which runs in a kernel of its own, and their packages.
const FOR_NFS: [(&str, &str); 4] = [
    ("linux.uml", "user-mode-linux"),
    ("rpc.nfsd", "nfs-kernel-server"),
    ("lvm", "lvm2"),
    ("mkfs.xfs", "xfsprogs"),
];
/// Scripts that complete the installation, and our own tests.
const SCRIPTS: [(&str, &str); 7] = [
    ("installed.sh", include_str!("clients/installed.sh")),
    ("few.sh", include_str!("clients/few.sh")),
    ("vendors.sh", include_str!("clients/vendors.sh")),
    ("migrated.sh", include_str!("clients/migrated.sh")),
    ("callers.sh", include_str!("clients/callers.sh")),
    ("guest.sh", include_str!("clients/guest.sh")),
    ("nfs.sh", include_str!("clients/nfs.sh")),
];

/// Which tests to run.
#[derive(Args)]
pub(crate) struct ClientsArgs {
    /// Run only these (exporter, folklore, live-agents, pcs, crmsh, vendors, migrated, callers, nfs).
    trials: Vec<String>,
    /// Run only the few commands that are part of `cargo xtask test`.
    #[arg(long, conflicts_with = "trials")]
    few: bool,
    /// The program `systole` [default: that of the release build].
    #[arg(long)]
    program: Option<PathBuf>,
}

/// Runs complete test scripts.
pub(crate) fn clients(args: &ClientsArgs, tally: &mut Tally) {
    let Some(house) = House::open(args.program.clone(), tally) else {
        return;
    };
    if args.few {
        return house.few(tally);
    }
    let is_wanted = |name: &&str| args.trials.is_empty() || args.trials.iter().any(|t| t == name);
    for name in TRIALS.into_iter().chain(OURS).filter(is_wanted) {
        let trial = match OURS.contains(&name) {
            true => house.dist.join(format!("{name}.sh")),
            false => house.trials.join(name),
        };
        house.in_lab(tally, |lab, tally| house.play(lab, &trial, name, tally));
    }
    if is_wanted(&"nfs") {
        house.nfs(tally);
    }
}

/// Runs a few commands of each client.
pub(crate) fn few(tally: &mut Tally) {
    if let Some(house) = House::open(None, tally) {
        house.few(tally);
    }
}

/// An installation, and the lab in which it is tested.
struct House {
    trials: PathBuf,
    dist: PathBuf,
    lab: PathBuf,
}

impl House {
    /// Creates the installation, or returns `None` if the tests cannot run here.
    fn open(program: Option<PathBuf>, tally: &mut Tally) -> Option<Self> {
        let trials = run::root().join("../shared/clients");
        if !trials.join("world").is_file() {
            tally.skip("clients: no ../shared/clients next to the workspace");
            return None;
        }
        let mut missing: Vec<&str> = CLIENTS.into_iter().filter(|p| !run::exists(p)).collect();
        missing.extend((!Path::new(&tests::sshd::program()).exists()).then_some("sshd"));
        if !run::is_root() || !missing.is_empty() {
            let missing = missing.join(", ");
            tally.skip(&format!(
                "clients: they need root and these programs: {missing}"
            ));
            return None;
        }
        // Not below /tmp, because a node of a lab has its own.
        let dist = run::target().join("clients");
        let program = program.unwrap_or_else(|| executable("release"));
        let laid = dist::lay_out(&dist, &program).and_then(|()| scripts(&dist));
        if let Err(error) = laid {
            tally.check(&format!("clients: {}: {error}", dist.display()), false);
            return None;
        }
        let lab = std::env::temp_dir().join(format!("systole-clients-{}", std::process::id()));
        Some(Self { trials, dist, lab })
    }

    fn few(&self, tally: &mut Tally) {
        self.in_lab(tally, |lab, tally| {
            self.play(lab, &self.dist.join("few.sh"), "few", tally);
            for name in ["exporter", "folklore"] {
                self.play(lab, &self.trials.join(name), name, tally);
            }
        });
    }

    /// Runs the NFS example in User-Mode Linux, so that this machine's kernel needs no NFS server.
    fn nfs(&self, tally: &mut Tally) {
        if let Some((_, package)) = FOR_NFS.iter().find(|(program, _)| !run::exists(program)) {
            return tally.skip(&format!("clients: nfs needs the package {package}"));
        }
        let mut command = Command::new(self.dist.join("guest.sh"));
        command.args([&self.dist, &self.trials, &self.dist.join("nfs.sh")]);
        count(&mut command, "nfs", tally);
    }

    fn in_lab(&self, tally: &mut Tally, what: impl FnOnce(&Lab, &mut Tally)) {
        // crmsh and some trials log in to the other nodes.
        let lab = Lab::new(&self.dist.join("sbin/systole"), &self.lab);
        match lab.and_then(|lab| lab.up(&["--ssh"], DEADLINE).map(|()| lab)) {
            Ok(lab) => what(&lab, tally),
            Err(error) => tally.check(&format!("clients: their lab starts: {error}"), false),
        }
    }

    /// Runs a test script on a node. Each line it prints is a client's command and its result.
    fn play(&self, lab: &Lab, trial: &Path, name: &str, tally: &mut Tally) {
        if name == "exporter" {
            // One of its metrics counts such constraints.
            let ban = "crm_resource --ban --resource fence-lab --node gamma";
            tally.check(ban, lab.sh("alpha", ban, DEADLINE).code == Some(0));
        }
        let mut command = lab.command("exec", &["alpha"]);
        command
            .args(["env", "CLIENT=inside", "EDITOR=true", "WITHIN=8"])
            .arg(format!("LOG=/var/tmp/{name}.log"))
            .arg(self.trials.join("world"))
            .arg(&self.dist)
            .arg(self.dist.join("installed.sh"))
            .arg(&self.dist)
            .arg(trial)
            .arg(&self.trials);
        count(&mut command, name, tally);
    }
}

/// Runs a test script and counts the results that it prints.
fn count(command: &mut Command, name: &str, tally: &mut Tally) {
    let played = run::run(command, Show::Nothing, DEADLINE);
    expected::judge(name, &played.output, tally);
}

fn scripts(dist: &Path) -> std::io::Result<()> {
    for (name, text) in SCRIPTS {
        let file = dist.join(name);
        fs::write(&file, text)?;
        dist::make_executable(&file)?;
    }
    Ok(())
}
