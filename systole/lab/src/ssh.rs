//! An ssh server on every node (`systole lab up --ssh`), for programs that log in to other machines by name: crmsh, Ansible.
//!
//! The keys are made for each lab and end with it. Every node has its own changes to `/root`, so that nothing of the host's
//! `/root/.ssh` is used or changed.

use crate::{
    environment::Inside,
    error::{LabError, While, said},
    isolate,
    layout::{IN_NODE_OWN, IN_NODE_SHARED, Layout, Spec},
};
use std::{
    fs, io,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Command,
};

/// The server, unless `SYSTOLE_SSHD` names another.
const SSHD: &str = "/usr/sbin/sshd";
const KEYGEN: &str = "/usr/bin/ssh-keygen";

/// The words that start a node's server.
pub(crate) fn server() -> Vec<String> {
    let config = format!("{IN_NODE_OWN}/etc/sshd_config");
    let program = format!("{IN_NODE_SHARED}/ssh/sshd");
    [&*program, "-D", "-e", "-f", &config]
        .map(str::to_owned)
        .into()
}

/// Creates the keys of a new lab and the configuration of each node's server.
pub(crate) fn prepare(layout: &Layout, spec: &Spec) -> Result<(), LabError> {
    let sshd = std::env::var("SYSTOLE_SSHD").unwrap_or_else(|_| SSHD.to_owned());
    check_host(&sshd)?;
    let shared = layout.shared().join("ssh");
    fs::create_dir(&shared).during(|| format!("make {}", shared.display()))?;
    symlink(&sshd, shared.join("sshd")).during(|| format!("link to {sshd}"))?;
    let host_key = make_key(&shared.join("host"))?;
    let user_key = make_key(&shared.join("id_ed25519"))?;
    let known = spec.machines().map(|node| {
        let addresses = spec.addresses(node)?;
        let names = addresses.iter().map(|a| format!(",{a}"));
        Ok(format!("{node}{} {host_key}", names.collect::<String>()))
    });
    let known = known.collect::<Result<String, LabError>>()?;
    write(&shared.join("known_hosts"), &known)?;
    write(&shared.join("authorized_keys"), &user_key)?;
    for node in spec.machines() {
        let file = layout.node(node).join("etc/sshd_config");
        write(&file, &configuration(node))?;
    }
    let file = layout.ssh_config();
    write(&file, &from_outside(layout))
}

fn check_host(sshd: &str) -> Result<(), LabError> {
    if !rustix::process::geteuid().is_root() {
        return said("--ssh needs root, because sshd changes its user");
    }
    if !Path::new(sshd).exists() || !Path::new(KEYGEN).exists() {
        return said("--ssh needs sshd (Debian: apt-get install openssh-server openssh-client)");
    }
    let users = fs::read_to_string("/etc/shadow").unwrap_or_default();
    match users.lines().any(|line| line.starts_with("root:!")) {
        true => said(
            "--ssh: root's account is locked on this machine, and sshd lets no locked user in. To unlock it without giving it a password: usermod -p '*' root",
        ),
        false => Ok(()),
    }
}

/// Creates a pair of keys and returns the public one.
fn make_key(path: &Path) -> Result<String, LabError> {
    let mut command = Command::new(KEYGEN);
    command.args(["-q", "-t", "ed25519", "-N", "", "-C", "lab", "-f"]);
    let made = command.arg(path).output();
    let made = made.during(|| format!("start {KEYGEN}"))?;
    if !made.status.success() {
        let text = String::from_utf8_lossy(&made.stderr);
        return said(format!("{KEYGEN}: {}", text.trim()));
    }
    let public = path.with_extension("pub");
    fs::read_to_string(&public).during(|| format!("read {}", public.display()))
}

fn write(file: &Path, text: &str) -> Result<(), LabError> {
    fs::write(file, text)
        .and_then(|()| fs::set_permissions(file, fs::Permissions::from_mode(0o600)))
        .during(|| format!("write {}", file.display()))
}

/// Returns the configuration of a node's server. Commands get the same environment as with `systole lab exec`.
fn configuration(node: &str) -> String {
    let environment = Inside::mounted().environment(node).into_iter();
    let environment = environment.filter(|(name, _)| *name != "HOME");
    let environment = environment.map(|(name, value)| format!(" {name}={value}"));
    format!(
        "HostKey {IN_NODE_SHARED}/ssh/host\nPidFile none\nUsePAM no\nPermitRootLogin yes\nPasswordAuthentication no\n\
         KbdInteractiveAuthentication no\nStrictModes no\nUseDNS no\nSubsystem sftp internal-sftp\nSetEnv{}\n",
        environment.collect::<String>()
    )
}

/// Returns a client configuration for the host, which has no network to the nodes: `ssh -F DIR/ssh_config alpha`.
fn from_outside(layout: &Layout) -> String {
    let dir = layout.dir().display();
    let program = layout.program();
    format!(
        "Host *\nUser root\nIdentityFile {dir}/shared/ssh/id_ed25519\nUserKnownHostsFile {dir}/shared/ssh/known_hosts\n\
         ProxyCommand {} lab exec --dir {dir} %h {}\n",
        program.display(),
        server().join(" ").replace("-D -e", "-i -q")
    )
}

/// Gives a node that is booting its own changes to `/root`, and the lab's keys in `/root/.ssh`.
pub(crate) fn home() -> Result<(), LabError> {
    let root = Path::new("/root");
    let layer = Path::new("/run/root-layer");
    fs::create_dir_all(layer).during(|| format!("make {}", layer.display()))?;
    isolate::layer(root, layer)?;
    let keys = root.join(".ssh");
    let own = layer.join("ssh");
    fs::create_dir_all(&keys).during(|| format!("make {}", keys.display()))?;
    copy_keys(&own).during(|| format!("write {}", own.display()))?;
    isolate::bind(&own, &keys)?;
    // The server's own folder, which it needs to start.
    let run = Path::new("/run/sshd");
    fs::create_dir_all(run).during(|| format!("make {}", run.display()))
}

fn copy_keys(to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    fs::set_permissions(to, fs::Permissions::from_mode(0o700))?;
    let shared = Path::new(IN_NODE_SHARED).join("ssh");
    for file in [
        "id_ed25519",
        "id_ed25519.pub",
        "known_hosts",
        "authorized_keys",
    ] {
        fs::copy(shared.join(file), to.join(file))?;
    }
    Ok(())
}
