//! The Debian packages that tests need, and their installation.

use crate::{
    run::{self, Show},
    tally::Tally,
};
use std::{fs, path::Path, process::Command, time::Duration};

const DEADLINE: Duration = Duration::from_secs(20 * 60);

/// While this file exists, installing PostgreSQL creates no database, so no server is left to start at a boot.
const NO_DATABASE: &str = "/etc/postgresql-common/createcluster.d/systole-tests.conf";

/// What `test` installs: tools, agents and the programs of servers. None of them is set up to listen on a port.
pub const TOOLS: &[&str] = &[
    "ansible-lint",
    "curl",
    "e2fsprogs",
    "faketime",
    "fence-agents",
    "ipmitool",
    "iproute2",
    "iputils-ping",
    "keepalived",
    "libxml2-utils",
    "nftables",
    "openipmi",
    "openssh-client",
    "pgbackrest",
    "postgresql",
    "procps",
    "redis-tools",
    "resource-agents",
    "rpm",
    "rpmlint",
];

/// Installs those that are missing, as root on Debian, and says so first. Tests that miss one are skipped.
pub fn install(packages: &[&str], tally: &mut Tally) {
    let missing: Vec<&str> = packages.iter().copied().filter(|p| !installed(p)).collect();
    if missing.is_empty() {
        return;
    }
    let names = missing.join(" ");
    if !can_install() {
        return println!("Some tests will be skipped without these Debian packages: {names}");
    }
    println!("Installing these Debian packages, without starting their services: {names}");
    update();
    let keeps_database_away = missing.contains(&"postgresql");
    if keeps_database_away {
        let file = Path::new(NO_DATABASE);
        let written = fs::create_dir_all(file.parent().unwrap_or(file))
            .and_then(|()| fs::write(file, "create_main_cluster = false\n"));
        if let Err(error) = written {
            return tally.check(&format!("{NO_DATABASE} is written: {error}"), false);
        }
    }
    let done = run::run(apt(&["install"]).args(missing), Show::OnlyFailure, DEADLINE);
    if keeps_database_away {
        tally.check(
            &format!("{NO_DATABASE} is removed"),
            fs::remove_file(NO_DATABASE).is_ok(),
        );
    }
    tally.check("the packages are installed", done.ok);
}

pub(crate) fn can_install() -> bool {
    run::is_root() && run::exists("apt-get")
}

/// Fetches the lists of packages. If that fails, the old ones may do.
pub(crate) fn update() {
    run::run(&mut apt(&["update"]), Show::OnlyFailure, DEADLINE);
}

pub(crate) fn apt(args: &[&str]) -> Command {
    let mut apt = Command::new("env");
    // With this setting the services of the packages do not start.
    apt.args(["DEBIAN_FRONTEND=noninteractive", "SYSTEMD_OFFLINE=1"])
        .args(["apt-get", "-qq", "-y", "-oAPT::Install-Recommends=false"])
        .args(args);
    apt
}

fn installed(package: &str) -> bool {
    let query = Command::new("dpkg-query")
        .args(["-W", "-f", "${db:Status-Status}", package])
        .output();
    query.is_ok_and(|o| o.stdout == b"installed")
}
