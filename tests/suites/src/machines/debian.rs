//! Installs Debian for the test machines, and builds the root file system for the test hosts that boot in Linux namespaces.

use super::{Result, folder};
use std::path::{Path, PathBuf};
use tests::debian::root;

/// The code name of Debian 12.
pub(super) const BOOKWORM: &str = "bookworm";

/// The setup script that runs in every test machine's Debian; `add` installs packages. It disables the systemd units of services that only the
/// cluster should start.
const COMMON_SETUP_SCRIPT: &str = "\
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
    keep(&dir, FOR_HOSTS, || install(&root, BOOKWORM, &[], FOR_HOSTS))?;
    Ok(root)
}

/// Fills a folder anew, unless it was made by the same recipe before.
pub(super) fn keep(dir: &Path, recipe: &str, make: impl FnOnce() -> Result) -> Result {
    root::keep(dir, &format!("{COMMON_SETUP_SCRIPT}{recipe}"), make)
}

/// Installs a release of Debian into the directory `root`, and adds `files` to it. Then runs the common setup script and `script` inside that system. The
/// scripts can call the shell function `add` to install packages.
pub(super) fn install(
    root: &Path,
    release: &str,
    files: &[(String, String)],
    script: &str,
) -> Result {
    root::install(
        root,
        release,
        files,
        &format!("{COMMON_SETUP_SCRIPT}{script}"),
    )
}
