//! A guest with its BMC, and the commands that root types there.

use super::{
    Result,
    bmc::Bmc,
    image::Image,
    network::{self, NAMES},
    process::{Background, output, tied},
    qemu::Qemu,
    repeat::{PATIENCE, ensure, until},
    run_folder,
};
use crate::run::{self, Outcome};
use std::{
    fs,
    path::{Path, PathBuf},
};

pub(super) fn ssh_config() -> PathBuf {
    run_folder().join("ssh_config")
}

/// Removes the files of the previous run, and tells ssh about the guests.
pub(super) fn prepare(image: &Image) -> Result {
    if run_folder().exists() {
        fs::remove_dir_all(run_folder())?;
    }
    fs::create_dir_all(run_folder())?;
    let host = |(name, number)| format!("Host {name}\nHostName {}\n", network::address(number));
    let hosts: String = NAMES.into_iter().zip(1..).map(host).collect();
    // The default key exchange takes an emulated processor seconds.
    let text = format!(
        "{hosts}Host *\nUser root\nIdentityFile \"{}\"\nIdentitiesOnly yes\nBatchMode yes\nStrictHostKeyChecking no\n\
         UserKnownHostsFile /dev/null\nLogLevel ERROR\nKexAlgorithms curve25519-sha256\nConnectTimeout 60\n\
         ServerAliveInterval 15\n",
        image.key().display()
    );
    Ok(fs::write(ssh_config(), text)?)
}

/// A machine that runs until this is dropped.
pub(super) struct Guest {
    pub(super) name: &'static str,
    pub(super) machine: Qemu,
    pub(super) bmc: Bmc,
    _qemu: Background,
}

impl Guest {
    /// Switches on the guest at this place in [`NAMES`].
    pub(super) fn switch_on(place: u8, image: &Image) -> Result<Self> {
        let (name, machine) = (NAMES[usize::from(place)], Qemu(place + 1));
        let files = run_folder().join(name);
        network::add_port(name)?;
        let bmc = Bmc::start(machine)?;
        let qemu = machine.start(name, image, &files.to_string_lossy())?;
        Ok(Self {
            name,
            machine,
            bmc,
            _qemu: qemu,
        })
    }

    /// Runs a shell line, which may fail.
    pub(super) fn attempt(&self, line: &str) -> Outcome {
        let mut ssh = tied("ssh");
        ssh.arg("-F").arg(ssh_config()).args([self.name, line]);
        run::quietly(&mut ssh, PATIENCE)
    }

    /// Runs a shell line that must succeed, and returns what it has printed.
    pub(super) fn ask(&self, line: &str) -> Result<String> {
        let Outcome { ok, output } = self.attempt(line);
        let said = output.trim();
        ensure(ok, format!("'{line}' failed on {}: {said}", self.name))?;
        Ok(said.to_owned())
    }

    /// Like [`Self::ask`], for a line that changes something. It is shown.
    pub(super) fn types(&self, line: &str) -> Result {
        println!("{}# {line}", self.name);
        self.ask(line).map(drop)
    }

    /// Copies a package to `/tmp/systole.deb`.
    pub(super) fn fetch(&self, package: &Path) -> Result {
        let mut scp = tied("scp");
        scp.arg("-F").arg(ssh_config()).arg(package);
        output(scp.arg(format!("{}:/tmp/systole.deb", self.name)), PATIENCE).map(drop)
    }

    /// Installs a package, or upgrades to it.
    pub(super) fn install(&self, package: &Path) -> Result {
        self.fetch(package)?;
        self.types("apt-get -qq --reinstall install /tmp/systole.deb")
    }

    /// Waits until the guest answers, and returns the kernel's id of this boot.
    pub(super) fn boot_id(&self) -> Result<String> {
        until(&format!("{} is up", self.name), || {
            self.ask("cat /proc/sys/kernel/random/boot_id")
        })
    }

    /// Waits until the guest is up, and makes its name the page of its web server.
    pub(super) fn serves_its_name(&self) -> Result {
        self.boot_id()?;
        self.ask("hostname >/var/www/html/index.html").map(drop)
    }

    /// Waits until the guest is up in a later boot than this one.
    pub(super) fn boots_after(&self, boot_id: &str) -> Result {
        until(&format!("{} has booted", self.name), || {
            ensure(self.boot_id()? != boot_id, "it is still up")
        })
    }

    /// Returns what the kernel has printed in all boots.
    pub(super) fn console(&self) -> Result<String> {
        let bytes = fs::read(run_folder().join(self.name).with_extension("console"))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Copies the journal of all boots to the run's folder, or the reason why that fails.
    pub(super) fn save_journal(&self) {
        let journal =
            self.attempt("journalctl --merge --output short-precise | grep -v ' sshd\\['");
        let file = run_folder().join(self.name).with_extension("journal");
        let _ = fs::write(file, journal.output);
    }
}
