//! The Debian 12 of the machines, and the root from which hosts in namespaces boot.

use super::{Result, folder};
use std::path::{Path, PathBuf};
use tests::debian::root;

/// What every machine has. What the cluster starts is disabled.
const COMMON: &str = "\
add iputils-ping iputils-arping psmisc curl nginx-light ipmitool fence-agents resource-agents pacemaker-resource-agents
systemctl disable nginx logd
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
    root::keep(dir, &format!("{COMMON}{recipe}"), make)
}

/// Installs a machine's Debian with these files, and runs a script there, in which `add` installs packages.
pub(super) fn install(root: &Path, files: &[(String, String)], script: &str) -> Result {
    root::install(root, "bookworm", files, &format!("{COMMON}{script}"))
}
