//! The Debian packages that tests need, and their installation.

use crate::{
    run::{self, Show},
    tally::Tally,
};
use std::{fs, path::Path, process::Command, time::Duration};

const DEADLINE: Duration = Duration::from_secs(20 * 60);

/// While this file exists, installing PostgreSQL creates no database, so no server is left to start at a boot.
const NO_DATABASE: &str = "/etc/postgresql-common/createcluster.d/systole-tests.conf";

/// What `test` installs: tools, agents and the programs of servers. None of them is left to listen on a port.
pub const TOOLS: &[&str] = &[
    "ansible-lint",
    "apache2",
    "curl",
    "dbus",
    "e2fsprogs",
    "faketime",
    "fence-agents",
    "ipmitool",
    "iproute2",
    "iputils-ping",
    "keepalived",
    "libxml2-utils",
    "nftables",
    "nginx",
    "openipmi",
    "openssh-client",
    "pgbackrest",
    "postgresql",
    "procps",
    "redis-tools",
    "resource-agents",
    "rpm",
    "rpmlint",
    "systemd",
];

/// Packages that Debian 13 has split off from `fence-agents`. They are installed where they exist.
pub(crate) const FENCE_AGENTS: &[&str] = &["fence-agents-ipmilan", "fence-agents-sbd"];

/// Packages that enable a server of the same name. It is disabled again if we have installed it.
const SERVERS: [&str; 2] = ["apache2", "nginx"];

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
    let done = run::run(
        apt(&["install"]).args(&missing),
        Show::OnlyFailure,
        DEADLINE,
    );
    if keeps_database_away {
        tally.check(
            &format!("{NO_DATABASE} is removed"),
            fs::remove_file(NO_DATABASE).is_ok(),
        );
    }
    tally.check("the packages are installed", done.ok);
    let is_new = |server: &&str| missing.contains(server) && installed(server);
    for server in SERVERS.into_iter().filter(is_new) {
        let disabled = run::output(Command::new("update-rc.d").args([server, "disable"]));
        tally.check(
            &format!("{server} does not start at a boot"),
            disabled.is_ok(),
        );
    }
}

/// Returns those of the packages that this release of Debian has.
pub(crate) fn available<'a>(packages: &[&'a str]) -> Vec<&'a str> {
    let exists = |package: &&str| {
        let shown = run::output(Command::new("apt-cache").args(["show", package]));
        installed(package) || shown.is_ok_and(|text| !text.is_empty())
    };
    packages.iter().copied().filter(exists).collect()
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
