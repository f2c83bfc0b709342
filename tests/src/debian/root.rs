//! Installs Debian into a folder, so that a test can have servers which this machine must not get.

use crate::run;
use std::{env, error::Error, fs, path::Path, process::Command, time::Duration};

type Result = std::result::Result<(), Box<dyn Error + Send + Sync>>;

const DOWNLOAD: Duration = Duration::from_secs(30 * 60);

/// Runs first in every new root. It keeps the packages from starting their servers.
const BEGIN: &str = "\
export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
add() { eatmydata apt-get install -y --no-install-recommends \"$@\"; }
add systemd systemd-sysv dbus iproute2 procps
";

/// Runs last. It disables what would only slow down a boot.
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

/// Installs a release of Debian with these files, and runs a script there, in which `add` installs packages.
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

/// Returns a command whose children and mounts end with it. It ends with the thread that has started it.
fn enclosed(program: &str) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    command.args(["--pid", "--mount-proc", "--kill-child", program]);
    command
}
