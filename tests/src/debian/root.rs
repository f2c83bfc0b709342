//! Installs Debian into a chroot directory, so that tests can use server packages that must not be installed on the test machine itself.

use crate::run;
use std::{env, error::Error, fs, path::Path, process::Command, time::Duration};

type Result = std::result::Result<(), Box<dyn Error + Send + Sync>>;

const DOWNLOAD: Duration = Duration::from_secs(30 * 60);

/// The shell commands that run first in every new chroot. They stop packages from starting their servers during installation, define the
/// function `add` that installs packages, and install systemd.
const BEGIN: &str = "\
export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
add() { eatmydata apt-get install -y --no-install-recommends \"$@\"; }
add systemd systemd-sysv dbus iproute2 procps
";

/// The shell commands that run last in every new chroot. They clean up after the installation, and mask units that would only slow a boot.
const END: &str = "\
apt-get clean
systemctl mask timers.target getty.target e2scrub_reap.service
rm -f /usr/sbin/policy-rc.d /etc/hostname /etc/resolv.conf
: >/etc/machine-id
";

/// Fills a folder anew, unless it was made by the same recipe before.
pub fn keep(dir: &Path, recipe: &str, make: impl FnOnce() -> Result) -> Result {
    let (stamp, recipe) = (dir.join("recipe"), format!("{BEGIN}{recipe}{END}"));
    if fs::read_to_string(&stamp).is_ok_and(|known| known == recipe) {
        return Ok(());
    }
    println!("Downloading Debian into {}", dir.display());
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    make()?;
    Ok(fs::write(stamp, recipe)?)
}

/// Installs the Debian `release` into the directory `root` with debootstrap, and writes `files` (path and content) there. Then runs `script`
/// in that chroot. The script can call the shell function `add` to install packages.
pub fn install(root: &Path, release: &str, files: &[(String, String)], script: &str) -> Result {
    fs::create_dir_all(root)?;
    let mut base = enclosed("debootstrap");
    base.args(["--variant=minbase", "--include=eatmydata", release]);
    base.arg(root).args(env::var_os("MIRROR"));
    run(&mut base, DOWNLOAD).output("debootstrap")?;
    for (path, text) in files {
        put(&root.join(path), text)?;
    }
    let mut rest = enclosed("chroot");
    let script = format!("{BEGIN}{script}{END}");
    rest.arg(root).args(["sh", "-ec", &script]);
    run(&mut rest, DOWNLOAD).output("the installation of packages")?;
    Ok(())
}

/// Writes a file and creates its directories.
pub fn put(file: &Path, text: &str) -> Result {
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    Ok(fs::write(file, text)?)
}

/// Returns a command that runs `program` in new PID and mount namespaces, so that none of its child processes or mounts outlive it. The
/// program is killed if the thread that has started it ends.
fn enclosed(program: &str) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    command.args(["--pid", "--mount-proc", "--kill-child", program]);
    command
}
