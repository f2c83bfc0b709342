//! Installs Debian 12 into a folder, and keeps the root from which hosts in namespaces boot.

use super::{
    Result, folder,
    process::{announced, enclosed},
};
use std::{
    env, fs,
    path::{Path, PathBuf},
    time::Duration,
};

const DOWNLOAD: Duration = Duration::from_secs(30 * 60);

/// Runs first in every new root.
const BEGIN: &str = "\
export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
add() { eatmydata apt-get install -y --no-install-recommends \"$@\"; }
add systemd systemd-sysv dbus iproute2 iputils-ping iputils-arping procps psmisc curl nginx-light ipmitool fence-agents \
  resource-agents pacemaker-resource-agents
";

/// Runs last. It disables what the cluster starts, and what would only slow down a boot.
const END: &str = "\
apt-get clean
systemctl disable nginx logd
systemctl mask timers.target getty.target e2scrub_reap.service
rm -f /usr/sbin/policy-rc.d /etc/hostname /etc/resolv.conf
: >/etc/machine-id
";

/// What the hosts have besides. Their only repository has Debian's own Pacemaker, whose libraries are already installed.
const FOR_HOSTS: &str = "\
old='corosync pacemaker pacemaker-cli-utils pacemaker-common'
add apt-utils python3-apt pcs redis-server $old
dpkg --purge --force-depends $old
mkdir /srv/packages
cd /srv/packages
apt-get download $old
apt-ftparchive packages . >Packages
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
apt-get update
systemctl disable pcsd pcsd-ruby redis-server
";

/// Returns the root of the hosts, without Systole. It is made if there is none yet.
pub(super) fn root_of_hosts() -> Result<PathBuf> {
    let dir = folder().join("hosts");
    let root = dir.join("root");
    keep(&dir, FOR_HOSTS, || install(&root, &[], FOR_HOSTS))?;
    Ok(root)
}

/// Fills a folder anew, unless it was made by the same recipe before.
pub(super) fn keep(dir: &Path, recipe: &str, make: impl FnOnce() -> Result) -> Result {
    let (stamp, recipe) = (dir.join("recipe"), format!("{BEGIN}{recipe}{END}"));
    if fs::read_to_string(&stamp).is_ok_and(|known| known == recipe) {
        return Ok(());
    }
    println!("Downloading Debian 12 into {}", dir.display());
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    make()?;
    Ok(fs::write(stamp, recipe)?)
}

/// Installs Debian with these files, and runs a script there, in which `add` installs packages.
pub(super) fn install(root: &Path, files: &[(String, String)], script: &str) -> Result {
    fs::create_dir_all(root)?;
    let mut base = enclosed("debootstrap");
    base.args(["--variant=minbase", "--include=eatmydata", "bookworm"]);
    base.arg(root).args(env::var_os("MIRROR"));
    announced(&mut base, "download Debian", DOWNLOAD)?;
    for (path, text) in files {
        put(&root.join(path), text)?;
    }
    let mut rest = enclosed("chroot");
    let script = format!("{BEGIN}{script}{END}");
    rest.arg(root).args(["sh", "-ec", &script]);
    announced(&mut rest, "install the guests' packages", DOWNLOAD)
}

pub(super) fn put(file: &Path, text: &str) -> Result {
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    Ok(fs::write(file, text)?)
}
