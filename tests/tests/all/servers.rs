//! Adds Debian's own servers with one command each, and judges them by their clients after a kill, a freeze and a move. The servers
//! are installed in a root of their own. The outages are printed, for the table in docs/results/performance.md.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod table;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};
use table::{SERVERS, Server};
use tests::{
    Wait,
    cluster::NODES,
    debian::{self, root},
    executable,
    hosts::Hosts,
    is_root, run,
};

/// Less than the timeout of a unit's stop, so a server that is left to hang until then fails the test.
const RECOVERY: Wait = Wait::up_to(Duration::from_secs(60)).every_ms(100);
/// Less than a client needs to notice by itself that an address has moved.
const MOVE: Duration = Duration::from_secs(15);

#[test]
#[ignore = "slow: needs the machine to itself, root and debootstrap"]
fn packaged_servers_survive_a_kill_a_freeze_a_move_and_a_boot() {
    let Some(site) = Site::boot("packaged servers") else {
        return;
    };
    let rows = SERVERS.each_ref().map(|server| site.try_out(server));
    println!("| server | check | kill | freeze | move |\n|---|---|---|---|---|");
    println!("{}", rows.join("\n"));
    assert_eq!(site.hosts.fenced(), Vec::<String>::new());
    site.nothing_starts_at_a_boot();
}

/// Returns the root with all servers, which are disabled as the manual says. Prints the reason if there can be none.
fn root_with_servers(test: &str) -> Option<PathBuf> {
    let mut look = Command::new("debootstrap");
    let has_tool = run(look.arg("--version"), Duration::from_secs(10)).code == Some(0);
    let Some(release) = debian::release().filter(|_| has_tool && is_root()) else {
        println!("skipped: {test}: it needs Debian, root and debootstrap");
        return None;
    };
    let packages = SERVERS.each_ref().map(|it| it.packages).join(" ");
    let set_up = SERVERS.each_ref().map(|it| it.set_up).join("\n");
    let units = SERVERS.each_ref().map(|it| it.unit).join(" ");
    // The nodes have neither arping nor the package resource-agents, so the moves also show that an address is announced without them.
    let script = format!("add {packages}\n{set_up}\nsystemctl disable {units}\n");
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("servers-{release}"));
    let at = dir.join("root");
    root::keep(&dir, &script, || root::install(&at, &release, &[], &script)).unwrap();
    Some(at)
}

struct Site {
    hosts: Hosts,
    root: PathBuf,
}

impl Site {
    fn boot(test: &str) -> Option<Self> {
        let program = executable(test)?;
        let root = root_with_servers(test)?;
        let hosts = Hosts::boot_debian(test, &program, &root)?;
        fs::copy(&program, hosts.lab.dir().join("shared/systole")).unwrap();
        for node in NODES {
            hosts.on(node, "/run/lab/systole install");
        }
        hosts.form_cluster("servers");
        hosts.configure("");
        Some(Self { hosts, root })
    }

    /// Returns the server's row of the table.
    fn try_out(&self, server: &Server) -> String {
        let (unit, address, check) = (server.unit, server.address, server.check);
        self.types(&format!(
            "add {unit} --address {address} --unit {unit} --check {check} --yes"
        ));
        self.until_served(server, "its start", || true);
        let outages = [
            self.outage_after("KILL", server),
            self.outage_after("STOP", server),
            self.outage_of_move(server),
        ];
        self.types(&format!("stop {unit} --yes"));
        for node in NODES {
            assert_eq!(self.processes(node, server), "", "{unit} on {node}");
        }
        // The status would name a stopped service as a problem.
        self.types(&format!("remove {unit} --yes"));
        let seconds = outages.map(|it| format!("{:.1} s", it.as_secs_f64()));
        format!("| {unit} | `{check}` | {} |", seconds.join(" | "))
    }

    /// Sends a signal to all processes of the server, and returns how long its client has to wait.
    fn outage_after(&self, signal: &str, server: &Server) -> Duration {
        let home = self.home(server);
        let processes = self.freeze(home, server);
        self.hosts.sh(home, &format!("kill -{signal} {processes}"));
        let began = Instant::now();
        // A stop continues the frozen processes, and an answer that they give then does not end the outage.
        let left = format!("ps -o stat= -p '{processes}' | grep -v Z");
        self.until_served(server, signal, || {
            self.hosts.sh(home, &left).text.is_empty()
        });
        let outage = began.elapsed();
        self.hosts.on(home, "crm_resource --wait");
        self.types(&format!("cleanup {}", server.unit));
        self.hosts.on(home, "crm_resource --wait");
        outage
    }

    /// Freezes all processes of the server, including those that it forks meanwhile, and returns their ids.
    fn freeze(&self, node: &str, server: &Server) -> String {
        Wait::USUAL.find("every process is frozen", || {
            let processes = self.processes(node, server);
            assert_ne!(processes, "", "{} runs on {node}", server.unit);
            // A worker may have ended by itself meanwhile.
            self.hosts.sh(node, &format!("kill -STOP {processes}"));
            (self.processes(node, server) == processes).then_some(processes)
        })
    }

    /// Returns the time from the command until the client is served by the next node.
    fn outage_of_move(&self, server: &Server) -> Duration {
        let home = self.home(server);
        let next = NODES.into_iter().find(|node| *node != home).unwrap();
        let began = Instant::now();
        let outage = thread::scope(|scope| {
            scope.spawn(|| self.types(&format!("move {} {next} --yes", server.unit)));
            self.until_served(server, "the move", || self.has_address(next, server));
            began.elapsed()
        });
        assert!(outage < MOVE, "{} moves in {outage:?}", server.unit);
        assert_eq!(self.processes(home, server), "", "{}", server.unit);
        let status = self.hosts.on(next, "systole status");
        assert!(status.contains("Nothing is wrong"), "{status}");
        outage
    }

    /// The cluster runs no service any more, so whatever runs after a boot has started by itself.
    fn nothing_starts_at_a_boot(&self) {
        let node = NODES[1];
        self.hosts.sh(node, "systemctl reboot");
        RECOVERY.until("it has shut down", || self.hosts.reboots(node) > 0);
        self.hosts.wait_up(node);
        for server in &SERVERS {
            assert_eq!(self.processes(node, server), "", "{}", server.unit);
        }
    }

    fn types(&self, words: &str) {
        let command = format!("systole service {words}");
        self.hosts.on(NODES[0], &command);
    }

    fn until_served(&self, server: &Server, after: &str, is_there: impl Fn() -> bool) {
        let (root, address, client) = (self.root.display(), server.address, server.client);
        let ask = format!("to={address} chroot {root} sh -c '{client}'");
        let is_served = || is_there() && self.hosts.lab.sh("guest1", &ask).code == Some(0);
        let show = || {
            let log = "systole status; journalctl --no-pager -n 40";
            let logs = NODES.map(|node| self.hosts.sh(node, log).text).concat();
            logs + &self.hosts.lab.sh("guest1", &ask).text
        };
        let what = format!("{} serves after {after}", server.unit);
        RECOVERY.until_or_show(&what, is_served, show);
    }

    fn has_address(&self, node: &str, server: &Server) -> bool {
        let show = format!("ip address show to {}", server.address);
        !self.hosts.on(node, &show).is_empty()
    }

    fn home(&self, server: &Server) -> &'static str {
        let mut nodes = NODES.into_iter();
        nodes.find(|node| self.has_address(node, server)).unwrap()
    }

    /// Returns the ids of all processes in the control groups of whatever listens on the server's port.
    fn processes(&self, node: &str, server: &Server) -> String {
        let port = server.port;
        let list = format!(
            r"for id in $(ss -Hltunp 'sport = :{port}' | grep -oP 'pid=\K\d+'); do
                cat /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$id/cgroup)/cgroup.procs
            done 2>/dev/null | sort -u | xargs"
        );
        self.hosts.on(node, &list).trim().to_owned()
    }
}
