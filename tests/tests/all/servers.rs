//! Makes each of several servers from Debian's packages a cluster service with one command. Then checks that a real client is served again
//! after the server is killed, frozen with SIGSTOP, and moved. The servers are installed in a chroot. The test prints the length of each
//! outage, for the table in docs/results/performance.md.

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

/// How long to wait for a server to recover. This is shorter than a unit's stop timeout, so the test fails if the cluster waits out that
/// timeout instead of killing a hung server.
const RECOVERY_WAIT: Wait = Wait::up_to(Duration::from_secs(60)).every_ms(100);
/// The longest outage that a move may cause. A client's ARP cache takes longer to expire, so the test fails unless the new node announces
/// the service's IP address.
const MOVE: Duration = Duration::from_secs(15);

#[test]
#[ignore = "slow: needs the machine to itself, root and debootstrap"]
fn packaged_servers_survive_a_kill_a_freeze_a_move_and_a_boot() {
    let Some(site) = Site::boot("packaged servers") else {
        return;
    };
    let rows = SERVERS
        .each_ref()
        .map(|server| site.measure_outages_as_table_row(server));
    println!("| server | check | kill | freeze | move |\n|---|---|---|---|---|");
    println!("{}", rows.join("\n"));
    assert_eq!(site.hosts.fenced(), Vec::<String>::new());
    site.assert_no_server_starts_at_boot();
}

/// Builds or reuses a Debian chroot with all tested servers installed, and returns its path. Their units are disabled, as Systole's manual
/// tells users to do. If this machine cannot build a chroot, prints why the test is skipped and returns `None`.
fn build_chroot_with_servers(test: &str) -> Option<PathBuf> {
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
        let root = build_chroot_with_servers(test)?;
        let hosts = Hosts::boot_debian(test, &program, &root)?;
        fs::copy(&program, hosts.lab.dir().join("shared/systole")).unwrap();
        for node in NODES {
            hosts.on(node, "/run/lab/systole install");
        }
        hosts.form_cluster("servers");
        hosts.configure("");
        Some(Self { hosts, root })
    }

    /// Adds the server as a service, measures its outage after a kill, a freeze and a move, and removes the service again. Returns the
    /// results as a row of a Markdown table.
    fn measure_outages_as_table_row(&self, server: &Server) -> String {
        let (unit, address, check) = (server.unit, server.address, server.check);
        self.types(&format!(
            "add {unit} --address {address} --unit {unit} --check {check} --yes"
        ));
        self.wait_until_client_is_served(server, "its start", || true);
        let outages = [
            self.measure_outage_after_signal("KILL", server),
            self.measure_outage_after_signal("STOP", server),
            self.measure_outage_of_move(server),
        ];
        self.types(&format!("stop {unit} --yes"));
        for node in NODES {
            assert_eq!(self.processes(node, server), "", "{unit} on {node}");
        }
        // Remove the service, because `systole status` would report a stopped service as a problem while the next server is tested.
        self.types(&format!("remove {unit} --yes"));
        let seconds = outages.map(|it| format!("{:.1} s", it.as_secs_f64()));
        format!("| {unit} | `{check}` | {} |", seconds.join(" | "))
    }

    /// Sends `signal` to all processes of the server, and returns the time until a new server process answers a client.
    fn measure_outage_after_signal(&self, signal: &str, server: &Server) -> Duration {
        let home = self.home(server);
        let processes = self.freeze(home, server);
        self.hosts.sh(home, &format!("kill -{signal} {processes}"));
        let began = Instant::now();
        // Stopping the unit sends SIGCONT to the frozen processes, which may then answer briefly. So only an answer that comes after all the
        // old processes have ended counts as the end of the outage.
        let left = format!("ps -o stat= -p '{processes}' | grep -v Z");
        self.wait_until_client_is_served(server, signal, || {
            self.hosts.sh(home, &left).text.is_empty()
        });
        let outage = began.elapsed();
        self.hosts.on(home, "crm_resource --wait");
        self.types(&format!("cleanup {}", server.unit));
        self.hosts.on(home, "crm_resource --wait");
        outage
    }

    /// Sends SIGSTOP to all processes of the server, repeating until no newly forked process appears. Returns their PIDs, separated by
    /// spaces.
    fn freeze(&self, node: &str, server: &Server) -> String {
        Wait::USUAL.find("every process is frozen", || {
            let processes = self.processes(node, server);
            assert_ne!(processes, "", "{} runs on {node}", server.unit);
            // The exit code of `kill` is ignored, because a worker process may have exited since the processes were listed.
            self.hosts.sh(node, &format!("kill -STOP {processes}"));
            (self.processes(node, server) == processes).then_some(processes)
        })
    }

    /// Moves the service to another node, and returns the time from the `move` command until that node answers a client.
    fn measure_outage_of_move(&self, server: &Server) -> Duration {
        let home = self.home(server);
        let next = NODES.into_iter().find(|node| *node != home).unwrap();
        let began = Instant::now();
        let outage = thread::scope(|scope| {
            scope.spawn(|| self.types(&format!("move {} {next} --yes", server.unit)));
            self.wait_until_client_is_served(server, "the move", || self.has_address(next, server));
            began.elapsed()
        });
        assert!(outage < MOVE, "{} moves in {outage:?}", server.unit);
        assert_eq!(self.processes(home, server), "", "{}", server.unit);
        let status = self.hosts.on(next, "systole status");
        assert!(status.contains("Nothing is wrong"), "{status}");
        outage
    }

    /// Reboots a node, and asserts that none of the servers runs there. All services have been removed from the cluster by now, so a running
    /// server would have been started by systemd.
    fn assert_no_server_starts_at_boot(&self) {
        let node = NODES[1];
        self.hosts.sh(node, "systemctl reboot");
        RECOVERY_WAIT.until("it has shut down", || self.hosts.reboots(node) > 0);
        self.hosts.wait_up(node);
        for server in &SERVERS {
            assert_eq!(self.processes(node, server), "", "{}", server.unit);
        }
    }

    fn types(&self, words: &str) {
        let command = format!("systole service {words}");
        self.hosts.on(NODES[0], &command);
    }

    fn wait_until_client_is_served(
        &self,
        server: &Server,
        after: &str,
        is_there: impl Fn() -> bool,
    ) {
        let (root, address, client) = (self.root.display(), server.address, server.client);
        let ask = format!("to={address} chroot {root} sh -c '{client}'");
        let is_served = || is_there() && self.hosts.lab.sh("guest1", &ask).code == Some(0);
        let show = || {
            let log = "systole status; journalctl --no-pager -n 40";
            let logs = NODES.map(|node| self.hosts.sh(node, log).text).concat();
            logs + &self.hosts.lab.sh("guest1", &ask).text
        };
        let what = format!("{} serves after {after}", server.unit);
        RECOVERY_WAIT.until_or_show(&what, is_served, show);
    }

    fn has_address(&self, node: &str, server: &Server) -> bool {
        let show = format!("ip address show to {}", server.address);
        !self.hosts.on(node, &show).is_empty()
    }

    fn home(&self, server: &Server) -> &'static str {
        let mut nodes = NODES.into_iter();
        nodes.find(|node| self.has_address(node, server)).unwrap()
    }

    /// Returns the PIDs of the server's processes on `node`, separated by spaces. These are all processes that share a control group with a
    /// process that listens on the server's port.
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
