//! Hosts that run a real systemd, each in a node of a lab. They boot within seconds, and reboot and power off with the usual
//! commands. They have this machine's programs with our files on top, or a Debian of their own.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc
)] // only tests call this

use crate::{
    CommandLab, Ended, LAB_LIMIT,
    cluster::{FENCE, NODES, eventually},
    is_root, run,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
    thread::{self, JoinHandle, sleep},
    time::{Duration, Instant},
};

/// The parent process of each boot.
const BOOT: &str = include_str!("host.sh");

/// The first two networks of a lab.
const NETWORKS: [&str; 2] = ["192.0.2", "198.51.100"];

/// Path of systemd in Debian and most other distributions.
const SYSTEMD: &str = "/usr/lib/systemd/systemd";

/// Units of the machine that a host without hardware and consoles does not need or must not have.
const MASKED: [&str; 17] = [
    "dev-hugepages.mount",
    "dev-mqueue.mount",
    "getty.target",
    "kmod-static-nodes.service",
    "proc-sys-fs-binfmt_misc.automount",
    "sys-fs-fuse-connections.mount",
    "sys-kernel-config.mount",
    "sys-kernel-debug.mount",
    "sys-kernel-tracing.mount",
    "systemd-binfmt.service",
    "systemd-firstboot.service",
    "systemd-modules-load.service",
    "systemd-networkd.service",
    "systemd-random-seed.service",
    "systemd-remount-fs.service",
    "systemd-sysctl.service",
    "systemd-udevd.service",
];

/// Files that a host copies from the machine's `/etc` if they exist.
const TAKEN_OVER: [&str; 10] = [
    "alternatives",
    "dbus-1",
    "group",
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "nsswitch.conf",
    "pam.d",
    "passwd",
    "security",
];

/// The commands that a package's maintainer script runs after new files have been installed.
pub const CONFIGURE: &str = "systemd-sysusers systole.conf && systemd-tmpfiles --create systole.conf && systemctl daemon-reload && systole cluster restart";

/// Exit code of `host.sh` if the host is to reboot.
const REBOOTS: Option<i32> = Some(129);
const IS_OFF: Option<i32> = Some(130);

/// What is on the disk of a new host.
#[derive(Clone, Copy)]
enum System<'a> {
    /// This machine's `/usr`, with our package and these files on top.
    Borrowed(&'a [(&'a str, &'a str, u32)]),
    /// The root of a Debian, which is never written to.
    Debian(&'a Path),
}

/// The hosts of a lab.
pub struct Hosts {
    /// The lab, with their network, their power switches and the shared folder `/run/lab`.
    pub lab: Arc<CommandLab>,
    /// Hosts that should be off.
    off: Arc<Mutex<BTreeSet<String>>>,
    /// How often each host has shut down for a reboot.
    reboots: Arc<Mutex<BTreeMap<String, u32>>>,
    ending: Arc<Mutex<bool>>,
    nodes: &'static [&'static str],
    links: usize,
    machines: Vec<JoinHandle<()>>,
    groups: String,
}

impl Hosts {
    /// Boots the hosts with our package and `more` files (path below `/usr`, content, mode) installed, but without a cluster.
    /// Prints the reason and returns `None` if systemd is missing or cannot run.
    pub fn boot(test: &str, program: &Path, more: &[(&str, &str, u32)]) -> Option<Self> {
        Self::boot_some(test, program, System::Borrowed(more), &NODES, 1)
    }

    /// The same for two hosts with this many networks between them.
    pub fn boot_pair(
        test: &str,
        program: &Path,
        more: &[(&str, &str, u32)],
        links: usize,
    ) -> Option<Self> {
        Self::boot_some(test, program, System::Borrowed(more), &NODES[..2], links)
    }

    /// Boots three hosts with BMCs from the root of a Debian. The program only runs the lab, and is not installed.
    pub fn boot_debian(test: &str, program: &Path, root: &Path) -> Option<Self> {
        Self::boot_some(test, program, System::Debian(root), &NODES, 1)
    }

    fn boot_some(
        test: &str,
        program: &Path,
        system: System,
        nodes: &'static [&'static str],
        links: usize,
    ) -> Option<Self> {
        if let Some(reason) = hindrance() {
            println!("skipped: {test}: {reason}");
            return None;
        }
        let mut shape = format!("--bare --guests 1 --nodes {} --links {links}", nodes.len());
        if let System::Debian(_) = system {
            shape.push_str(" --power ipmi");
        }
        let lab = Arc::new(CommandLab::up(program, &Vec::from_iter(shape.split(' '))));
        let shared = lab.dir().join("shared");
        // Several tests of one process may have hosts at the same time.
        static LABS: AtomicU32 = AtomicU32::new(0);
        let number = LABS.fetch_add(1, Ordering::Relaxed);
        let groups = format!("systole-test-{}-{number}", std::process::id());
        fs::write(shared.join("groups"), &groups).unwrap();
        put(&shared.join("host.sh"), BOOT.as_bytes(), 0o755);
        match system {
            System::Borrowed(more) => {
                package(&shared.join("pkg"), program);
                for (path, content, mode) in more {
                    put(&shared.join("pkg").join(path), content.as_bytes(), *mode);
                }
            }
            System::Debian(root) => symlink(root, shared.join("debian")).unwrap(),
        }
        let mut hosts = Self {
            off: Arc::default(),
            reboots: Arc::default(),
            ending: Arc::default(),
            nodes,
            links,
            machines: Vec::new(),
            groups,
            lab,
        };
        for node in nodes {
            let disk = hosts.lab.dir().join("nodes").join(node).join("host");
            match system {
                System::Borrowed(_) => borrow(&disk, node),
                System::Debian(_) => layer(&disk, node, &shared),
            }
            hosts.machines.push(hosts.machine(node));
        }
        for node in nodes {
            hosts.wait_up(node);
        }
        Some(hosts)
    }

    /// Boots a host whenever it should be on, like a machine's firmware.
    fn machine(&self, node: &'static str) -> JoinHandle<()> {
        let (lab, off, ending) = (self.lab.clone(), self.off.clone(), self.ending.clone());
        let reboots = self.reboots.clone();
        thread::spawn(move || {
            while !*ending.lock().unwrap() {
                if off.lock().unwrap().contains(node) {
                    sleep(Duration::from_millis(50));
                    continue;
                }
                let day = Duration::from_secs(24 * 3600);
                let ended = lab.lab.run("exec", &[node, "/run/lab/host.sh"], day);
                if *ending.lock().unwrap() {
                    return;
                }
                match ended.code {
                    // Its links are dead until it boots again, as with a real machine.
                    REBOOTS => {
                        lab.lab("off", &[node]);
                        lab.lab("on", &[node]);
                        *reboots.lock().unwrap().entry(node.to_owned()).or_default() += 1;
                    }
                    IS_OFF => {
                        // In this order: whoever sees that it is off may switch it on at once.
                        lab.lab("off", &[node]);
                        off.lock().unwrap().insert(node.to_owned());
                    }
                    // The host was switched off from outside.
                    _ => sleep(Duration::from_millis(200)),
                }
            }
        })
    }

    /// Creates a cluster with the usual commands.
    pub fn form_cluster(&self, name: &str) {
        let (first, others) = self.nodes.split_first().unwrap();
        let addresses = |number: u8| {
            let networks = NETWORKS[..self.links].iter();
            String::from_iter(networks.map(|network| format!(" --address {network}.{number}")))
        };
        for node in self.nodes {
            self.on(node, CONFIGURE);
        }
        let init = format!("systole cluster init --name {name}{}", addresses(1));
        self.on(first, &init);
        self.on(first, "systemctl enable --now systole");
        for (number, node) in (2..).zip(others) {
            let token = "systole cluster token >/run/lab/token";
            eventually("the cluster answers", || {
                self.sh(first, token).code == Some(0)
            });
            let token = fs::read_to_string(self.lab.dir().join("shared/token")).unwrap();
            let join = token.lines().find(|l| l.contains("systole cluster join"));
            let join = join.unwrap().trim().to_owned() + &addresses(number);
            self.on(node, &join);
            self.on(node, "systemctl enable --now systole");
        }
        eventually("all are members", || {
            self.nodes.iter().all(|n| self.sees_all(n))
        });
    }

    /// Configures these resources and the lab's fencing, and nothing else.
    pub fn configure(&self, resources: &str) {
        let old = self.on(NODES[0], "cibadmin --query --scope configuration");
        let head = &old[..old.find("<resources").unwrap()];
        let new = format!(
            "{head}<resources>{FENCE}{resources}</resources><constraints/></configuration>"
        );
        fs::write(self.lab.dir().join("shared/new.xml"), new).unwrap();
        let replace = "cibadmin --replace --scope configuration --xml-file /run/lab/new.xml";
        self.on(NODES[0], replace);
    }

    /// Returns whether this node sees every node as a member that is not leaving.
    pub fn sees_all(&self, node: &str) -> bool {
        let status = self.sh(node, "crm_mon -1").text;
        status.contains(&format!("Online: [ {} ]", self.nodes.join(" ")))
    }

    /// Runs a shell command on a host.
    ///
    /// This can hold up a host that is shutting down: systemd does not notice the end of a process that came from outside.
    pub fn sh(&self, node: &str, command: &str) -> Ended {
        self.sh_within(node, command, LAB_LIMIT)
    }

    /// The same with another time limit.
    pub fn sh_within(&self, node: &str, command: &str, limit: Duration) -> Ended {
        // Only a child enters the process namespace; `timeout 0` is there to be its parent. `nsenter` would suspend itself for
        // good when its child is suspended, as every process is at the end of a shutdown, and the host could never end.
        let inside = "exec nsenter -t $(pgrep -P $(cat /run/host.pid)) -a --no-fork timeout --foreground 0 env -i PATH=/usr/sbin:/usr/bin HOME=/root bash -c \"$0\"";
        let words = [node, "bash", "-c", inside, command];
        self.lab.lab.run("exec", &words, limit)
    }

    /// Runs a shell command on a host and returns its output. The command must succeed.
    pub fn on(&self, node: &str, command: &str) -> String {
        let ended = self.sh(node, command);
        assert_eq!(ended.code, Some(0), "{node}: {command}: {}", ended.text);
        ended.text
    }

    /// Returns whether a host is off because it was shut down.
    pub fn is_off(&self, node: &str) -> bool {
        self.off.lock().unwrap().contains(node)
    }

    /// Returns how often a host has finished shutting down for a reboot.
    pub fn reboots(&self, node: &str) -> u32 {
        self.reboots.lock().unwrap().get(node).copied().unwrap_or(0)
    }

    /// Presses the power button.
    pub fn switch_on(&self, node: &str) {
        assert_eq!(self.lab.lab("on", &[node]).code, Some(0));
        self.off.lock().unwrap().remove(node);
    }

    /// Waits until systemd has started everything on a host that is booting.
    pub fn wait_up(&self, node: &str) {
        let until = Instant::now() + Duration::from_secs(60);
        loop {
            let state = self.sh(node, "systemctl is-system-running --wait");
            if ["running", "degraded"].contains(&state.text.trim()) {
                return;
            }
            assert!(Instant::now() < until, "{node} does not boot: {state:?}");
            sleep(Duration::from_millis(100));
        }
    }

    /// Returns the log lines about fenced nodes.
    pub fn fenced(&self) -> Vec<String> {
        let events = fs::read_to_string(self.lab.dir().join("events.jsonl")).unwrap_or_default();
        let fenced = |l: &&str| l.contains("\"fence-request\"") && !l.contains("by operator");
        events.lines().filter(fenced).map(str::to_owned).collect()
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        *self.ending.lock().unwrap() = true;
        self.lab.lab("down", &[]);
        for machine in self.machines.drain(..) {
            let _ = machine.join();
        }
        // Control groups remain after their processes have ended.
        let clean = format!(
            "d=$(mktemp -d); mount -t cgroup2 cgroup2 $d && find $d$(sed -n 's/^0:://p' /proc/self/cgroup)/{}-* -depth -type d -exec rmdir {{}} +; umount $d; rmdir $d",
            self.groups
        );
        let mut clean_up = Command::new("unshare");
        clean_up.args(["--mount", "bash", "-c", &clean]);
        let cleaned = run(&mut clean_up, Duration::from_secs(10));
        if cleaned.code != Some(0) {
            println!("control groups were not removed: {}", cleaned.text);
        }
    }
}

/// Returns why hosts cannot run here, if so.
fn hindrance() -> Option<String> {
    if !Path::new(SYSTEMD).exists() {
        return Some(format!("{SYSTEMD} is not installed"));
    }
    if !is_root() {
        return Some("systemd as a first process needs root".to_owned());
    }
    let mut possible = Command::new("unshare");
    let groups = "d=$(mktemp -d); trap 'rmdir $d' EXIT; mount -t cgroup2 cgroup2 $d && rmdir $(mktemp -d $d/systole-test-XXXXXX); r=$?; umount $d; exit $r";
    possible.args([
        "--mount", "--cgroup", "--pid", "--fork", "bash", "-c", groups,
    ]);
    let tried = run(&mut possible, Duration::from_secs(10));
    (tried.code != Some(0)).then(|| format!("cannot create control groups: {}", tried.text.trim()))
}

/// Creates the package's files, to be copied over `/usr`.
fn package(at: &Path, program: &Path) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let sbin = at.join("sbin");
    fs::create_dir_all(&sbin).unwrap();
    fs::copy(program, sbin.join("systole")).unwrap();
    for tool in [
        "cibadmin",
        "crm_attribute",
        "crm_mon",
        "crm_resource",
        "crmd",
        "stonithd",
    ] {
        symlink("systole", sbin.join(tool)).unwrap();
    }
    // On Debian these belong to systemd-sysv, which the machine need not have.
    for command in ["poweroff", "reboot", "shutdown"] {
        symlink("../bin/systemctl", sbin.join(command)).unwrap();
    }
    let parts = [
        (
            "packaging/systemd/systole.service",
            "lib/systemd/system/systole.service",
        ),
        (
            "packaging/tmpfiles.d/systole.conf",
            "lib/tmpfiles.d/systole.conf",
        ),
        (
            "packaging/sysusers.d/systole.conf",
            "lib/sysusers.d/systole.conf",
        ),
    ];
    for (from, to) in parts {
        put(&at.join(to), &fs::read(source.join(from)).unwrap(), 0o644);
    }
}

/// Creates the `/etc` and `/var` of a host that has this machine's programs.
fn borrow(disk: &Path, node: &str) {
    let etc = disk.join("etc");
    name_and_mask(disk, node);
    for name in TAKEN_OVER {
        let from = Path::new("/etc").join(name);
        if from.exists() {
            let copied = Command::new("cp")
                .arg("-a")
                .args([&from, &etc])
                .status()
                .unwrap();
            assert!(copied.success(), "{}", from.display());
        }
    }
    // Do not start the machine's own services.
    let preset = etc.join("systemd/system-preset/00-none.preset");
    put(&preset, b"disable *\n", 0o644);
}

/// Creates the layer that takes a host's changes to its Debian.
fn layer(disk: &Path, node: &str, shared: &Path) {
    name_and_mask(&disk.join("layer"), node);
    fs::copy(shared.join("hosts"), disk.join("layer/etc/hosts")).unwrap();
    fs::create_dir(disk.join("work")).unwrap();
}

/// Gives a host its identity, and a systemd that leaves the machine alone.
fn name_and_mask(root: &Path, node: &str) {
    let (etc, units) = (root.join("etc"), root.join("etc/systemd/system"));
    for dir in [&units, &root.join("var/log/journal")] {
        fs::create_dir_all(dir).unwrap();
    }
    let id = format!(
        "{:032x}\n",
        0x5e0_0000 + node.len() as u128 * 256 + u128::from(node.as_bytes()[0])
    );
    fs::write(etc.join("machine-id"), id).unwrap();
    fs::write(etc.join("hostname"), format!("{node}\n")).unwrap();
    for unit in MASKED {
        symlink("/dev/null", units.join(unit)).unwrap();
    }
    let target = units.join("default.target");
    symlink("/usr/lib/systemd/system/multi-user.target", target).unwrap();
}

/// Writes a file and creates its directories.
pub fn put(path: &Path, content: &[u8], mode: u32) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}
