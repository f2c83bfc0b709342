//! The Debian packages that tests need, and their installation.

use crate::{
    run::{self, Show},
    tally::Tally,
};
use std::{collections::BTreeSet, fs, path::Path, process::Command, time::Duration};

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
    "firewalld",
    "gfs2-utils",
    "ipmitool",
    "iproute2",
    "iputils-ping",
    "keepalived",
    "kmod",
    "libnfs-utils",
    "libxml2-utils",
    "mariadb-backup",
    "mariadb-server",
    "mypy",
    "nfs-ganesha",
    "nfs-ganesha-vfs",
    "nftables",
    "nginx",
    "openipmi",
    "openssh-client",
    "pgbackrest",
    "postgresql",
    "procps",
    "pyflakes3",
    "redis-server",
    "redis-tools",
    "resource-agents",
    "rpm",
    "rpmlint",
    "rsync",
    "systemd",
];

/// What `test` also installs, each group only where it exists and replaces no other package.
const WHERE_POSSIBLE: [&[&str]; 2] = [
    // Debian 13 has split these off from `fence-agents`.
    &["fence-agents-ipmilan", "fence-agents-sbd"],
    // Their qemu conflicts with the tools of another version, such as a backport.
    &[
        "libvirt-clients",
        "libvirt-daemon",
        "libvirt-daemon-driver-qemu",
        "qemu-system-x86",
    ],
];

/// What `test --full` also installs, to test the signed repositories.
pub(crate) const FOR_SIGNING: &[&str] = &["apt-utils", "createrepo-c", "dnf", "gnupg"];

/// Where a package enables its servers.
const ENABLED: [&str; 2] = [
    "/etc/systemd/system/multi-user.target.wants",
    "/etc/systemd/system/sockets.target.wants",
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
    println!(
        "Installing these Debian packages, without starting or enabling their services: {names}"
    );
    update();
    let enabled_before = enabled_servers();
    let keeps_database_away = missing.contains(&"postgresql");
    if keeps_database_away {
        let file = Path::new(NO_DATABASE);
        let written = fs::create_dir_all(file.parent().unwrap_or(file))
            .and_then(|()| fs::write(file, "create_main_cluster = false\n"));
        if let Err(error) = written {
            return tally.fail(&format!("cannot write {NO_DATABASE}: {error}"));
        }
    }
    let done = run::run(
        apt(&["install"]).args(&missing),
        Show::OnlyFailure,
        DEADLINE,
    );
    if keeps_database_away && let Err(error) = fs::remove_file(NO_DATABASE) {
        tally.fail(&format!("cannot remove {NO_DATABASE}: {error}"));
    }
    tally.require(done.ok, "the packages could not be installed");
    let enabled = enabled_servers();
    let new = Vec::from_iter(enabled.difference(&enabled_before));
    if !new.is_empty() {
        let mut disable = Command::new("systemctl");
        disable.arg("disable").args(new).env("SYSTEMD_OFFLINE", "1");
        let disabled = run::run(&mut disable, Show::OnlyFailure, DEADLINE);
        tally.require(disabled.ok, "the new servers could not be disabled");
    }
}

fn enabled_servers() -> BTreeSet<String> {
    let links = ENABLED
        .into_iter()
        .flat_map(fs::read_dir)
        .flatten()
        .flatten();
    let units = links.filter_map(|link| link.file_name().into_string().ok());
    units
        .filter(|unit| unit.ends_with(".service") || unit.ends_with(".socket"))
        .collect()
}

/// Installs all that `test` needs.
pub(crate) fn install_for_tests(tally: &mut Tally) {
    install(TOOLS, tally);
    for group in WHERE_POSSIBLE {
        let mut trial = apt(&["install", "--simulate", "--no-remove"]);
        if !group.iter().all(|it| installed(it)) && run::output(trial.args(group)).is_ok() {
            install(group, tally);
        }
    }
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
