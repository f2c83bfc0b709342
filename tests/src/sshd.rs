//! A real `sshd` on loopback that pretends to be another machine: a hypervisor with virtual machines, or a node that can be asked
//! to reboot. All commands go to a script of the test, and none ever affects this machine's own power.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc
)] // only tests call this

use crate::run;
use std::{
    fs::{self, File},
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

/// Path in Debian.
const SSHD: &str = "/usr/sbin/sshd";
const LIMIT: Duration = Duration::from_secs(10);

/// A fake `virsh`. Each machine is a file with its state. With `stuck` machines do not go off, with `hang` the command does not
/// return, and with `image` a machine has a managed save image.
const VIRSH: &str = r#"#!/bin/sh
[ "$1" = -c ] && [ "$2" = qemu:///system ] || { echo "error: no connection $2" >&2; exit 1; }
shift 2
verb=$1
for name; do :; done
machine=$DIR/machines/$name
if [ "$verb" = list ]; then ls "$DIR/machines"; echo; exit 0; fi
[ -f "$machine" ] || { echo "error: failed to get domain '$name'" >&2; exit 1; }
case "$verb" in
domstate) cat "$machine"; echo ;;
destroy)
  if [ -e "$DIR/hang" ]; then echo $$ > "$DIR/hung"; exec sleep 60; fi
  grep -q '^shut off' "$machine" && { echo "error: Requested operation is not valid: domain is not running" >&2; exit 1; }
  [ -e "$DIR/stuck" ] || echo 'shut off (destroyed)' > "$machine"
  echo "Domain '$name' destroyed" ;;
dominfo) [ -e "$DIR/image" ] && echo 'Managed save:   yes' || echo 'Managed save:   no' ;;
managedsave-remove)
  if [ -e "$DIR/image" ]; then rm "$DIR/image"; echo "Removed managedsave image for domain '$name'"
  else echo "Domain '$name' has no manage save image; removal skipped"; fi ;;
start)
  case " $* " in *' --force-boot '*) rm -f "$DIR/image" ;; esac
  if [ -e "$DIR/image" ]; then rm "$DIR/image"; echo 'running (restored)'; else echo 'running (booted)'; fi > "$machine" ;;
*) echo "error: unknown command: '$verb'" >&2; exit 1 ;;
esac
"#;

/// Logs the requested command and runs it with our `virsh`, but never anything that affects this machine's power.
const HYPERVISOR: &str = r#"#!/bin/sh
echo "$SSH_ORIGINAL_COMMAND" >> "$DIR/asked"
case "$SSH_ORIGINAL_COMMAND" in *sysrq*|*reboot*|*poweroff*) exit 99 ;; esac
PATH=$DIR/bin:/usr/bin:/bin
# Without ours, a real virsh on this machine must not be found.
[ -e "$DIR/bin/virsh" ] || PATH=$DIR/bin
export PATH DIR
exec /bin/sh -c "$SSH_ORIGINAL_COMMAND"
"#;

/// A node: returns its boot id, and reacts to any other command according to the file `fate`.
const NODE: &str = r#"#!/bin/sh
echo "$SSH_ORIGINAL_COMMAND" >> "$DIR/asked"
[ "$SSH_ORIGINAL_COMMAND" = 'cat /proc/sys/kernel/random/boot_id' ] && exec cat "$DIR/life"
case "$(cat "$DIR/fate")" in
goes) kill -9 "$(cat "$DIR/pid")" $PPID ;;
returns) echo 00000000-0000-4000-8000-000000000002 > "$DIR/life" ;;
refuses) echo 'Permission denied by the test' >&2; exit 1 ;;
*) exit 0 ;;
esac
"#;

/// A running `sshd`.
pub struct Sshd {
    dir: tempfile::TempDir,
    child: Child,
    /// Port on 127.0.0.1.
    pub port: u16,
}

/// What the `sshd` pretends to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pretends {
    /// A hypervisor with `virsh` and the running machine `vm-2`.
    Hypervisor,
    /// A node that can be asked to reboot.
    Node,
}

/// Returns the path of the server: `SYSTOLE_SSHD`, which labs use too, or else the installed one.
pub fn program() -> String {
    std::env::var("SYSTOLE_SSHD").unwrap_or_else(|_| SSHD.to_owned())
}

/// Returns whether an OpenSSH server and client are installed, and prints what is missing.
pub fn is_installed(test: &str) -> bool {
    let missing = [&*program(), "/usr/bin/ssh", "/usr/bin/ssh-keygen"];
    let missing: Vec<&str> = missing
        .into_iter()
        .filter(|p| !Path::new(p).is_file())
        .collect();
    if !missing.is_empty() {
        println!(
            "skipped: {test}: {} is missing (Debian: openssh-server, openssh-client)",
            missing.join(", ")
        );
    }
    missing.is_empty()
}

impl Sshd {
    /// Starts `sshd` and waits until it answers.
    pub fn start(pretends: Pretends) -> Self {
        let dir = tempfile::Builder::new().prefix("sshd").tempdir().unwrap();
        for key in ["host", "key", "other"] {
            make_key(&dir.path().join(key));
        }
        let port = free_port();
        prepare(dir.path(), pretends);
        fs::copy(dir.path().join("key.pub"), dir.path().join("authorized")).unwrap();
        let config = configuration(dir.path(), port);
        fs::write(dir.path().join("config"), config).unwrap();
        // Debian's sshd needs this directory, however it is started.
        let _ = fs::create_dir_all("/run/sshd");
        // From OpenSSH 9.8 on, an address is shut out after a few failed logins, and tests fail them on purpose.
        let no_penalties = Some("-oPerSourcePenalties=no").filter(|option| {
            let mut check = Command::new(program());
            check
                .args([option, "-t", "-f"])
                .arg(dir.path().join("config"));
            check.output().unwrap().status.success()
        });
        let log = File::create(dir.path().join("log")).unwrap();
        let child = Command::new(program())
            .args(no_penalties)
            .args(["-D", "-e", "-f"])
            .arg(dir.path().join("config"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        let sshd = Self { dir, child, port };
        sshd.known(&format!(
            "[127.0.0.1]:{port} {}",
            fs::read_to_string(sshd.path("host.pub")).unwrap()
        ));
        let until = Instant::now() + LIMIT;
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            let log = || fs::read_to_string(sshd.path("log")).unwrap_or_default();
            assert!(Instant::now() < until, "sshd does not answer: {}", log());
            sleep(Duration::from_millis(10));
        }
        sshd
    }

    /// Returns the path of one of its files.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes one of its files.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Sets the content of the clients' `known_hosts`.
    pub fn known(&self, text: &str) {
        self.write("known_hosts", text);
    }

    /// Returns the commands it was asked to run.
    pub fn asked(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path("asked")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Returns the parameters for a device that logs in here.
    pub fn login(&self) -> Vec<(String, String)> {
        let known = self.path("known_hosts");
        let options = format!(
            "-o UserKnownHostsFile={} -o GlobalKnownHostsFile=/dev/null -F /dev/null",
            known.display()
        );
        let pairs = [
            ("login", whoami()),
            ("identity_file", self.path("key").display().to_string()),
            ("ip_port", self.port.to_string()),
            ("ssh_options", options),
        ];
        pairs.map(|(n, v)| (n.to_owned(), v)).into()
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // Kill the command that hung on purpose, if its process id still belongs to it.
        let hung = fs::read_to_string(self.path("hung")).unwrap_or_default();
        let pid = hung.trim();
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        if !pid.is_empty() && line == b"sleep\x0060\x00" {
            let _ = Command::new("kill").arg(pid).status();
        }
    }
}

fn prepare(dir: &Path, pretends: Pretends) {
    let set_dir = format!("#!/bin/sh\nDIR={}\n", dir.display());
    let script = |name: &str, text: &str| {
        let path = dir.join(name);
        fs::write(&path, text.replacen("#!/bin/sh\n", &set_dir, 1)).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    };
    match pretends {
        Pretends::Hypervisor => {
            fs::create_dir(dir.join("bin")).unwrap();
            fs::create_dir(dir.join("machines")).unwrap();
            fs::write(dir.join("machines/vm-2"), "running (booted)\n").unwrap();
            script("bin/virsh", VIRSH);
            script("forced", HYPERVISOR);
        }
        Pretends::Node => {
            let life = "00000000-0000-4000-8000-000000000001\n";
            fs::write(dir.join("life"), life).unwrap();
            fs::write(dir.join("fate"), "goes").unwrap();
            script("forced", NODE);
        }
    }
}

/// The login shell gets another home, because the user's own start-up files may be slow, or wait for a lock.
fn configuration(dir: &Path, port: u16) -> String {
    let d = dir.display();
    format!(
        "Port {port}\nListenAddress 127.0.0.1\nHostKey {d}/host\nPidFile {d}/pid\n\
         AuthorizedKeysFile {d}/authorized\nStrictModes no\nUsePAM no\nPasswordAuthentication no\n\
         KbdInteractiveAuthentication no\nPermitRootLogin yes\nUseDNS no\nForceCommand {d}/forced\n\
         SetEnv HOME={d}\n"
    )
}

fn make_key(path: &Path) {
    let mut command = Command::new("/usr/bin/ssh-keygen");
    command
        .args(["-q", "-t", "ed25519", "-N", "", "-f"])
        .arg(path);
    let made = run(&mut command, LIMIT);
    assert_eq!(made.code, Some(0), "ssh-keygen: {}", made.text);
}

fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().port()
}

fn whoami() -> String {
    let id = run(Command::new("id").arg("-un"), LIMIT);
    id.text.trim().to_owned()
}
