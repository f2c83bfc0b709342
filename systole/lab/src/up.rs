//! Starts and ends labs from outside.

use crate::{
    error::{LabError, While, said},
    layout::{Isolation, Layout, Spec},
    loopback,
    remote::Lab,
    ssh,
    wire::{self, Ask},
};
use rustix::fs::{StatVfsMountFlags, statvfs};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// Time limit for the nodes to boot.
const BOOT_LIMIT: Duration = Duration::from_secs(20);
/// Time limit for a lab to end.
const DOWN_LIMIT: Duration = Duration::from_secs(20);
/// Programs that agents and people call by their own names.
const PROGRAMS: &[&str] = &[
    "attrd_updater",
    "cibadmin",
    "cibsecret",
    "crm_attribute",
    "crm_diff",
    "crm_error",
    "crm_failcount",
    "crm_master",
    "crm_mon",
    "crm_node",
    "crm_report",
    "crm_resource",
    "crm_rule",
    "crm_shadow",
    "crm_simulate",
    "crm_standby",
    "crm_ticket",
    "crm_verify",
    "crmadmin",
    "iso8601",
    "ocf-runner",
    "stonith_admin",
];
const POLL: Duration = Duration::from_millis(5);

/// A lab that ends when this is dropped, or when this process ends for any reason.
#[derive(Debug)]
pub(crate) struct TiedLab {
    lab: Lab,
    keeper: Child,
}

impl TiedLab {
    /// Boots a lab in a directory, which is removed when the lab ends.
    pub(crate) fn up_with(
        layout: &Layout,
        spec: &Spec,
        isolation: Isolation,
    ) -> Result<Self, LabError> {
        let (lab, keeper) = boot(layout, spec, isolation, true)?;
        Ok(Self { lab, keeper })
    }

    /// Returns a handle for the lab.
    pub(crate) fn lab(&self) -> &Lab {
        &self.lab
    }
}

impl Drop for TiedLab {
    fn drop(&mut self) {
        // Closing the keeper's input ends the daemon; then the keeper removes the directory.
        drop(self.keeper.stdin.take());
        let _ = self.keeper.wait();
    }
}

/// Boots a lab that runs until [`down`].
pub(crate) fn up(layout: Layout, spec: &Spec) -> Result<Lab, LabError> {
    boot(&layout, spec, Isolation::Namespaces, false).map(|(lab, _)| lab)
}

/// Boots a lab and returns it with its keeper. If it does not come up, nothing of it is left.
fn boot(
    layout: &Layout,
    spec: &Spec,
    isolation: Isolation,
    tied: bool,
) -> Result<(Lab, Child), LabError> {
    layout.make(spec, isolation)?;
    start(layout, spec, isolation, tied).inspect_err(|_| {
        let _ = layout.remove();
    })
}

fn start(
    layout: &Layout,
    spec: &Spec,
    isolation: Isolation,
    tied: bool,
) -> Result<(Lab, Child), LabError> {
    if isolation == Isolation::Loopback {
        loopback::choose(layout)?;
    }
    if spec.ssh {
        ssh::prepare(layout, spec)?;
    }
    layout.write_spec(spec)?;
    install(layout)?;
    // The keeper of a tied lab removes the directory when it fails, so everything that is read later is opened first.
    let lab = Lab::open(layout.clone())?;
    let path = layout.log();
    let writer = File::create(&path).during(|| format!("write {}", path.display()))?;
    let reader = File::open(&path).during(|| format!("read {}", path.display()))?;
    let mut keeper = keeper(layout, writer, tied)?;
    if let Err(e) = wait_up(&lab, &mut keeper, &reader) {
        let _ = keeper.kill();
        let _ = keeper.wait();
        return Err(e);
    }
    Ok((lab, keeper))
}

fn keeper(layout: &Layout, log: File, tied: bool) -> Result<Child, LabError> {
    let mut command = Command::new(layout.program());
    command.args(["lab", "keep", "--dir"]).arg(layout.dir());
    if tied {
        command.arg("--tied").stdin(Stdio::piped());
    } else {
        command.stdin(Stdio::null());
    }
    let log2 = log
        .try_clone()
        .during(|| format!("write {}", layout.log().display()))?;
    command.stdout(log2).stderr(log).current_dir("/");
    command
        .spawn()
        .during(|| format!("start {}", layout.program().display()))
}

/// Installs the executable. The lab keeps its own link to it, so that rebuilding the original does not change a running lab.
fn install(layout: &Layout) -> Result<(), LabError> {
    if statvfs(layout.dir()).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::NOEXEC)) {
        return said(format!(
            "{} is on a file system that is mounted with noexec: choose another place with XDG_RUNTIME_DIR or --dir",
            layout.dir().display()
        ));
    }
    let own = std::env::current_exe().during(|| "find our own program (needs /proc)".into())?;
    let program = layout.program();
    if fs::hard_link(&own, &program).is_err() {
        fs::copy(&own, &program)
            .during(|| format!("copy {} to {}", own.display(), program.display()))?;
    }
    link_programs(layout)?;
    for (path, text) in ocf_runner::SHIPPED {
        let file = layout.agents().join(path);
        unpack(&file, text).during(|| format!("write {}", file.display()))?;
    }
    Ok(())
}

/// Writes an executable file.
pub(crate) fn unpack(file: &Path, text: &str) -> io::Result<()> {
    if let Some(dir) = file.parent() {
        fs::create_dir_all(dir)?;
    }
    fs::write(file, text)?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o755))
}

/// Creates links for the programs that are called by their own names.
fn link_programs(layout: &Layout) -> Result<(), LabError> {
    let bin = layout.shared().join("bin");
    for name in PROGRAMS {
        let link = bin.join(name);
        match symlink("systole", &link) {
            Err(e) if e.kind() != io::ErrorKind::AlreadyExists => {
                return Err(e).during(|| format!("make {}", link.display()));
            }
            _ => {}
        }
    }
    Ok(())
}

fn wait_up(lab: &Lab, keeper: &mut Child, log: &File) -> Result<(), LabError> {
    let deadline = Instant::now() + BOOT_LIMIT;
    let layout = lab.layout();
    loop {
        // The control socket exists before the nodes boot, but answers only when they have booted.
        if layout.control().exists()
            && let Ok((machines, _)) = lab.describe()
            && machines
                .iter()
                .all(|m| m.state == "running" && booted(layout, &m.node))
        {
            return Ok(());
        }
        let ended = keeper
            .try_wait()
            .during(|| "watch the lab's daemon".into())?;
        if let Some(status) = ended {
            return said(logged(log).unwrap_or_else(|| format!("the lab ended with {status}")));
        }
        if Instant::now() > deadline {
            let reason = logged(log).unwrap_or_else(|| awaited(lab));
            return Err(LabError::TooLate {
                what: format!("the lab did not come up ({reason})"),
                limit_ms: BOOT_LIMIT.as_millis() as u64,
            });
        }
        thread::sleep(POLL);
    }
}

fn booted(layout: &Layout, node: &str) -> bool {
    layout.run(node).join("lab-init.sock").exists()
}

/// Says what a lab that has logged no error still waits for.
fn awaited(lab: &Lab) -> String {
    match lab
        .spec()
        .machines()
        .find(|node| !booted(lab.layout(), node))
    {
        Some(node) => format!("{node} has not booted"),
        None => "its daemon does not answer".into(),
    }
}

/// Returns the errors that the lab's processes have logged: the cause, then what followed from it.
fn logged(log: &File) -> Option<String> {
    let text = io::read_to_string(log).ok()?;
    let mut lines: Vec<&str> = text
        .lines()
        .map(|line| line.trim_start_matches("systole lab: "))
        .filter(|line| !line.is_empty())
        .collect();
    lines.dedup();
    (!lines.is_empty()).then(|| lines.join("\n  "))
}

/// Ends the lab in a directory and removes its files. Also removes what is left of a lab whose daemon is gone, for example
/// after a power failure of the host.
pub(crate) fn down(layout: &Layout) -> Result<(), LabError> {
    layout.read_spec()?;
    if wire::ask(&layout.control(), &Ask::Down, DOWN_LIMIT).is_ok() {
        let deadline = Instant::now() + DOWN_LIMIT;
        while answers(&layout.control()) {
            if Instant::now() > deadline {
                return said(format!("the lab in {} did not end", layout.dir().display()));
            }
            thread::sleep(POLL);
        }
    }
    layout.remove()?;
    if fs::read_dir(layout.dir()).is_ok_and(|mut left| left.next().is_some()) {
        println!(
            "{} stays, because it has files that the lab did not create.",
            layout.dir().display()
        );
    }
    Ok(())
}

fn answers(socket: &Path) -> bool {
    std::os::unix::net::UnixStream::connect(socket).is_ok()
}
