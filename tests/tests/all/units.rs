//! Tests resources that are systemd units, on hosts with a real systemd. Systemd re-executes itself and reloads its units while
//! they start, run and stop; a unit's file is deleted; a unit cannot start. Failures must be reported, nothing may wait forever,
//! and no node may be fenced. Other units leave processes behind, are ordered after the cluster, or are running already.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod copied_files;
mod daemons;
mod guards;
mod nfs;
mod reads;
mod spares;
mod stalls;
mod timers;

use std::{
    fs,
    thread::sleep,
    time::{Duration, Instant},
};
use tests::{
    Wait,
    cluster::{NODES, eventually},
    executable,
    hosts::Hosts,
};

/// A unit that is slow to start and to stop, and logs both.
const SLOW: &str = r#"[Service]
ExecStartPre=/bin/sleep 0.7
ExecStart=/bin/sleep infinity
ExecStartPost=/bin/sh -c 'echo "$(uname -n) started" >>/run/lab/calls'
ExecStop=/bin/sleep 0.7
ExecStopPost=/bin/sh -c 'echo "$(uname -n) stopped" >>/run/lab/calls'
"#;

/// For systemd this unit has started as soon as it is executed.
const DIES: &str = "[Service]\nExecStart=/bin/sh -c 'sleep 0.1; exit 3'\n";

/// This unit never reports that it is ready, so systemd would wait forever.
const NEVER: &str =
    "[Service]\nType=notify\nExecStart=/bin/sleep infinity\nTimeoutStartSec=infinity\n";

/// A process that ignores SIGTERM, and ends when `/run/hold` is removed.
const HOLDS: &str = "ExecStart=/bin/sh -c 'trap \"\" TERM; while [ -e /run/hold ]; do sleep 0.1; done'\nTimeoutStopSec=0.2\n";

/// Upgrades of systemd or D-Bus, and packages with units, cause this.
const UNREST: &str = "touch /run/unrest /run/goes-on; (while [ -e /run/goes-on ]; do systemctl daemon-reexec; sleep 0.2; \
    systemctl daemon-reload; systemctl restart dbus; sleep 0.2; done; rm /run/unrest) >/dev/null 2>&1 &";

/// Ends [`UNREST`] and returns when it is over.
const CALM: &str = "rm /run/goes-on; while [ -e /run/unrest ]; do sleep 0.05; done";

fn unit(name: &str, start_timeout: &str) -> String {
    format!(
        r#"<primitive id="{name}" class="systemd" type="{name}"><operations><op id="{name}-start" name="start" interval="0" timeout="{start_timeout}"/><op id="{name}-monitor" name="monitor" interval="1s" timeout="20s"/></operations></primitive>"#
    )
}

struct Units(Hosts);

impl Units {
    fn rest(&self) -> String {
        let waited = self.0.sh(NODES[0], "crm_resource --wait --timeout=60s");
        let shown = self.0.on(NODES[0], "crm_mon -1r");
        assert_eq!(waited.code, Some(0), "{}\n{shown}", waited.text);
        assert_eq!(self.0.fenced(), Vec::<String>::new(), "{shown}");
        shown
    }

    /// Waits until `slow` has logged this many events.
    fn runs(&self, calls: usize) {
        let until = Instant::now() + Duration::from_secs(30);
        while self.calls(0).len() < calls {
            let log = "crm_mon -1r; journalctl -u systole -u slow --no-pager -n 40";
            let logs = || NODES.map(|node| self.0.sh(node, log).text).concat();
            assert!(Instant::now() < until, "{:?}\n{}", self.calls(0), logs());
            sleep(Duration::from_millis(50));
        }
    }

    fn everywhere(&self, command: &str) {
        for node in NODES {
            self.0.on(node, command);
        }
    }

    /// Returns the events of `slow` since then.
    fn calls(&self, since: usize) -> Vec<String> {
        let text = fs::read_to_string(self.0.lab.dir().join("shared/calls")).unwrap_or_default();
        text.lines().skip(since).map(str::to_owned).collect()
    }

    fn place(&self) -> String {
        let last = self.calls(0).pop().unwrap();
        last.strip_suffix(" started").unwrap().to_owned()
    }

    fn systemd_is_renewed_all_the_time(&self) {
        self.everywhere(UNREST);
        self.0.configure(&unit("slow", "20s"));
        self.runs(1);
        let first = self.place();
        // Time for its monitor.
        sleep(Duration::from_millis(1500));
        let ban = format!("crm_resource --resource slow --ban --node {first}");
        self.0.on(NODES[0], &ban);
        self.runs(3);
        let shown = self.rest();
        self.everywhere(CALM);
        let second = self.place();
        let expected = [
            format!("{first} started"),
            format!("{first} stopped"),
            format!("{second} started"),
        ];
        assert_eq!(self.calls(0), expected, "{shown}");
        assert!(!shown.contains("Failed Resource Actions"), "{shown}");
    }

    /// Together with units that cannot start, and so run nowhere in the end.
    fn its_file_is_gone(&self) {
        let hopeless = unit("dies", "20s") + &unit("never", "1s");
        self.0.configure(&(unit("slow", "20s") + &hopeless));
        let (home, since) = (self.place(), self.calls(0).len());
        let remove = "rm /usr/lib/systemd/system/slow.service && systemctl daemon-reload";
        self.0.on(&home, remove);
        sleep(Duration::from_millis(1500));
        assert_eq!(self.calls(since), [""; 0], "it keeps running");
        let role = "crm_resource --resource slow --meta --set-parameter target-role";
        self.0
            .on(NODES[0], &format!("{role} --parameter-value Stopped"));
        let shown = self.rest();
        assert!(
            !shown.contains("slow start on") && !shown.contains("slow stop on"),
            "{shown}"
        );
        let state = self.0.sh(&home, "pgrep -x sleep -a | grep infinity");
        assert_eq!(state.text, "", "nothing of it is left: {shown}");
        self.0
            .on(NODES[0], &format!("{role} --parameter-value Started"));
        let shown = self.rest();
        assert_ne!(self.place(), home, "{shown}");
    }

    fn it_cannot_live(&self) {
        let shown = self.rest();
        for (name, why) in [
            ("dies", "the unit ended as soon as it was started"),
            ("never", "did not end within 1000 ms"),
        ] {
            let all_tried = NODES
                .iter()
                .all(|n| shown.contains(&format!("{name} start on {n}")));
            assert!(all_tried && shown.contains(why), "{name}: {shown}");
            let state = self.0.sh(NODES[0], &format!("systemctl is-active {name}"));
            assert!(
                ["inactive\n", "failed\n"].contains(&&*state.text),
                "{shown}"
            );
        }
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_unit_of_the_cluster_does_what_systemd_can_do() {
    let test = "resources that are units";
    let Some(program) = executable(test) else {
        return;
    };
    let package = [
        ("lib/systemd/system/slow.service", SLOW, 0o644),
        ("lib/systemd/system/dies.service", DIES, 0o644),
        ("lib/systemd/system/never.service", NEVER, 0o644),
    ];
    let Some(hosts) = Hosts::boot(test, &program, &package) else {
        return;
    };
    hosts.form_cluster("units");
    let units = Units(hosts);
    units.systemd_is_renewed_all_the_time();
    units.its_file_is_gone();
    units.it_cannot_live();
}

impl Units {
    fn install(&self, name: &str, text: &str) {
        fs::write(self.0.lab.dir().join("shared/unit"), text).unwrap();
        self.everywhere(&format!(
            "cp /run/lab/unit /etc/systemd/system/{name}.service"
        ));
    }

    /// Runs one operation on the first node, without the cluster.
    fn force(&self, operation: &str, name: &str, timeout: &str) -> tests::Ended {
        self.force_unit(operation, name, name, timeout)
    }

    fn force_unit(&self, operation: &str, name: &str, kind: &str, timeout: &str) -> tests::Ended {
        let cib = format!(
            r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes/><resources>{}</resources><constraints/></configuration><status/></cib>"#,
            unit(name, timeout).replace(&format!(r#"type="{name}""#), &format!(r#"type="{kind}""#))
        );
        fs::write(self.0.lab.dir().join("shared/unit.xml"), cib).unwrap();
        let command = format!(
            "CIB_file=/run/lab/unit.xml crm_resource --force-{operation} -r {name} --timeout {timeout}"
        );
        self.0.sh(NODES[0], &command)
    }

    fn a_stop_waits_for_the_processes(&self) {
        self.install("spared", &format!("[Service]\n{HOLDS}SendSIGKILL=no\n"));
        self.install("ignored", &format!("[Service]\n{HOLDS}KillMode=none\n"));
        self.install("part", "[Unit]\nPartOf=whole.service\nBefore=whole.service\nWants=bound.service\n[Service]\nExecStart=/bin/sleep 4711\n");
        self.install("bound", &format!("[Unit]\nBindsTo=part.service\nBefore=part.service\n[Service]\n{HOLDS}TimeoutStopSec=1h\n"));
        self.install(
            "whole",
            "[Unit]\nWants=part.service\n[Service]\nExecStart=/bin/sleep 4711\n",
        );
        for (name, why) in [
            ("spared", "its processes still run"),
            ("ignored", "its processes still run"),
            ("whole", "waiting for systemd to stop"),
        ] {
            self.0.on(NODES[0], "touch /run/hold");
            let start = self.force("start", name, "20s");
            assert_eq!(start.code, Some(0), "{name}: {}", start.text);
            let stop = self.force("stop", name, "1s");
            assert_ne!(stop.code, Some(0), "{name}: {}", stop.text);
            let told = match name {
                "whole" => stop,
                _ => self.force("check", name, "20s"),
            };
            assert!(told.text.contains(why), "{name}: {}", told.text);
            self.0.on(NODES[0], "rm /run/hold");
            assert_eq!(self.force("stop", name, "20s").code, Some(0), "{name}");
        }
    }

    fn sessions_may_outlive_their_server(&self) {
        self.install(
            "server",
            "[Service]\nExecStart=/bin/sh -c 'sleep 4712 & exec sleep 4711'\nKillMode=process\n",
        );
        for (operation, code) in [("start", 0), ("stop", 0), ("check", 7)] {
            let ended = self.force(operation, "server", "20s");
            assert_eq!(ended.code, Some(code), "{operation}: {}", ended.text);
        }
        self.0.on(NODES[0], "kill $(pgrep -fx 'sleep 4712')");
    }

    /// The units are found running on the first node, which then reboots.
    fn running_units_are_adopted_whatever_their_order(&self) {
        let service = "[Service]\nExecStart=/bin/sleep infinity\nRestart=always\nExecStopPost=/bin/sh -c 'echo %N >>/run/lab/stops'\n";
        self.install(
            "between",
            "[Unit]\nAfter=systole.service\n[Service]\nExecStart=/bin/sleep infinity\n",
        );
        let mut members = String::new();
        for (name, after) in [
            ("direct", "systole.service"),
            ("indirect", "between.service"),
            ("late", "multi-user.target"),
        ] {
            self.install(name, &format!("[Unit]\nAfter={after}\n{service}"));
            members += &unit(name, "20s");
        }
        self.0
            .on(NODES[0], "systemctl start between direct indirect late");
        assert_eq!(self.force("check", "late", "20s").code, Some(0));
        self.0
            .on(NODES[0], "test ! -e /run/systemd/system/late.service.d");
        let stays = r#"<meta_attributes id="meta"><nvpair id="stays" name="resource-stickiness" value="100"/></meta_attributes>"#;
        self.0
            .configure(&format!(r#"<group id="all">{stays}{members}</group>"#));
        eventually("systemd leaves restarts to the cluster", || {
            !self
                .0
                .on(NODES[0], "systemctl show -p Restart direct indirect late")
                .contains("always")
        });
        self.rest();
        self.0.on(
            NODES[0],
            "systemctl show -p Before late | grep systole.service",
        );
        self.0.on(
            NODES[0],
            "systemctl start --no-block --job-mode=replace-irreversibly reboot.target",
        );
        eventually("it has shut down", || self.0.reboots(NODES[0]) > 0);
        let stops = fs::read_to_string(self.0.lab.dir().join("shared/stops")).unwrap();
        assert_eq!(stops, "late\nindirect\ndirect\n");
        self.0.wait_up(NODES[0]);
        eventually("it is back", || self.0.sees_all(NODES[0]));
        self.rest();
    }
}

#[test]
#[ignore = "needs a lab"]
fn units_work_as_people_write_them() {
    let test = "units as people write them";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("units");
    let units = Units(hosts);
    units.a_stop_waits_for_the_processes();
    units.sessions_may_outlive_their_server();
    units.running_units_are_adopted_whatever_their_order();
}

impl Units {
    fn is_active(&self, node: &str, unit: &str) -> bool {
        self.0
            .sh(node, &format!("systemctl -q is-active {unit}"))
            .code
            == Some(0)
    }

    /// `app` requires one socket, and knows nothing of the other.
    fn a_stop_closes_the_socket_that_the_unit_needs(&self) {
        self.install(
            "app",
            "[Unit]\nRequires=app.socket\nAfter=app.socket\n[Service]\nExecStart=/bin/sleep 4711\n",
        );
        for name in ["app", "other"] {
            self.everywhere(&format!(
                "printf '[Socket]\\nListenStream=/run/{name}.socket\\nService=app.service\\n' >/etc/systemd/system/{name}.socket"
            ));
        }
        let node = NODES[0];
        self.0.on(
            node,
            "systemctl daemon-reload && systemctl start other.socket",
        );
        assert_eq!(self.force("start", "app", "20s").code, Some(0));
        assert!(self.is_active(node, "app.socket"));
        for opened_by in ["the start", "a person"] {
            assert_eq!(self.force("stop", "app", "20s").code, Some(0));
            assert!(!self.is_active(node, "app.socket"), "{opened_by}");
            assert!(self.is_active(node, "other.socket"), "{opened_by}");
            self.0.on(node, "systemctl start app.socket");
        }
        self.0.on(node, "systemctl start app");
        assert_eq!(
            self.force_unit("stop", "other", "other.socket", "20s").code,
            Some(0)
        );
        assert!(!self.is_active(node, "app"), "it still has the socket");
        self.0.on(
            node,
            "systemctl stop app.socket && systemctl start other.socket",
        );
    }

    fn the_other_socket_gets_a_guard_too(&self) {
        let add = "systole service add app --agent systemd:app --yes --hold 0 --force";
        let said = self.0.sh(NODES[0], add).text;
        tests::assert_has(&said, "other.socket");
        let stop = "systole service stop app --yes --hold 0";
        self.0.on(NODES[0], stop);
        eventually("it is closed", || !self.is_active(NODES[0], "other.socket"));
    }

    /// systemd orders the end of every socket after that of the cluster.
    fn a_shutdown_does_not_wait_for_the_socket(&self) {
        let socket = r#"<primitive id="other" class="systemd" type="other.socket"/>"#;
        self.0.configure(&format!(
            r#"<group id="both">{socket}{}</group>"#,
            unit("app", "20s")
        ));
        self.rest();
        let runs = |node: &&str| self.is_active(node, "app");
        let home = NODES.into_iter().find(runs).unwrap();
        self.0.on(
            home,
            "systemctl start --no-block --job-mode=replace-irreversibly reboot.target",
        );
        let log = "systemctl list-jobs; journalctl -u systole --no-pager -n 40";
        let jobs = || NODES.map(|node| self.0.sh(node, log).text).concat();
        Wait::USUAL.until_or_show("it has shut down", || self.0.reboots(home) > 0, jobs);
        self.0.wait_up(home);
        eventually("it is back", || self.0.sees_all(home));
        self.rest();
    }

    fn a_crash_counts_while_a_child_lingers(&self) {
        let child =
            "(trap \"\" TERM; while [ -e /run/hold ]; do sleep 0.1; done) & exec sleep 4711";
        self.install(
            "crashes",
            &format!("[Service]\nExecStart=/bin/sh -c '{child}'\nTimeoutStopSec=infinity\n"),
        );
        self.everywhere("touch /run/hold");
        self.0.configure(&unit("crashes", "20s").replace(
            r#"interval="1s" timeout="20s""#,
            r#"interval="1h" timeout="1h""#,
        ));
        self.rest();
        let runs = |node: &&str| self.is_active(node, "crashes");
        let home = NODES.into_iter().find(runs).unwrap();
        self.0
            .on(home, "kill -9 $(systemctl show --value -p MainPID crashes)");
        eventually("the crash counts", || {
            self.0
                .on(NODES[0], "crm_mon -1rf")
                .contains("ended with the result 'signal'")
        });
        assert_eq!(NODES.into_iter().find(runs), None);
        self.everywhere("rm /run/hold");
        self.rest();
    }

    fn a_template_gets_nobody_fenced(&self) {
        self.install("tunnel@", "[Service]\nExecStart=/bin/sleep 4711\n");
        self.0
            .configure(r#"<primitive id="tunnel" class="systemd" type="tunnel@"/>"#);
        let shown = self.rest();
        assert!(shown.contains("Stopped (Not installed)"), "{shown}");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_stop_means_stopped() {
    let test = "stops of units";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("units");
    let units = Units(hosts);
    units.a_stop_closes_the_socket_that_the_unit_needs();
    units.the_other_socket_gets_a_guard_too();
    units.a_shutdown_does_not_wait_for_the_socket();
    units.a_crash_counts_while_a_child_lingers();
    units.a_template_gets_nobody_fenced();
}

#[test]
#[ignore = "needs a lab"]
fn status_names_a_cluster_unit_that_will_not_start_at_boot() {
    let test = "a cluster unit that will not start at boot";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("boot");
    let is_named = || {
        let status = hosts.sh("beta", "systole status").text;
        status.contains("systole.service will not start at boot on beta")
    };
    assert!(!is_named());
    hosts.on("beta", "systemctl disable systole");
    eventually("the status names the unit", is_named);
}

/// Returns the text of an init script whose start runs `command` in the background, unless `/run/broken` exists. Its stop does nothing.
fn init_script_that_starts(command: &str) -> String {
    format!("#!/bin/sh\n[ $1 != start ] || [ -e /run/broken ] || {{ {command} & }} >/dev/null\n")
}

/// Returns the command line of a minimal server that listens on this TCP port.
fn listener(port: u16) -> String {
    format!("/usr/bin/systemd-socket-activate --accept --listen 127.0.0.1:{port} /bin/true")
}

impl Units {
    fn install_init_script(&self, name: &str, text: &str) {
        fs::write(self.0.lab.dir().join("shared/script"), text).unwrap();
        self.everywhere(&format!(
            "install -D /run/lab/script /etc/init.d/{name} && systemctl daemon-reload"
        ));
    }

    #[track_caller]
    fn expect(&self, operation: &str, name: &str, code: i32) -> String {
        let ended = self.force(operation, name, "20s");
        assert_eq!(ended.code, Some(code), "{operation} {name}: {}", ended.text);
        ended.text
    }

    fn signal(&self, signal: &str, command: &str) {
        let kill = format!("kill -{signal} $(pgrep -fx '{command}')");
        self.0.on(NODES[0], &kill);
    }

    fn is_command_running(&self, command: &str) -> bool {
        self.0.sh(NODES[0], &format!("pgrep -fx '{command}'")).code == Some(0)
    }

    /// Besides its server, the init script starts a `sleep` process. That process must survive a stop, and must not hide the server's death.
    fn an_init_script_unit_fails_when_its_server_dies(&self) {
        let server = listener(4701);
        self.install_init_script(
            "old",
            &init_script_that_starts(&format!("sleep 4713 & {server} & sleep 0.3; :")),
        );
        self.expect("start", "old", 0);
        self.expect("check", "old", 0);
        self.signal("STOP", &server);
        self.expect("stop", "old", 0);
        assert!(!self.is_command_running(&server) && self.is_command_running("sleep 4713"));

        self.expect("start", "old", 0);
        self.signal("KILL", &server);
        let told = self.expect("check", "old", 1);
        assert!(told.contains("no process of the server is left"), "{told}");
        self.expect("stop", "old", 0);
        self.signal("KILL", "sleep 4713");
        self.0.on(NODES[0], "touch /run/broken");
        let told = self.expect("start", "old", 1);
        assert!(told.contains("started without a server"), "{told}");
        self.0.on(NODES[0], "rm /run/broken");
        self.expect("stop", "old", 0);
    }

    /// None of these init scripts starts a server that the cluster could see running. So only the script's status action or its PID file can
    /// show that a server has died.
    fn init_script_status_or_pid_file_reveals_a_dead_server(&self) {
        let (dies, lsb) = (
            "start) sleep 0.1 & echo $! >/run/died.pid ;;",
            "NAME=died\nPIDFILE=\"/run/$NAME.pid\"\n",
        );
        for (name, head, cases, code) in [
            (
                "asked",
                "",
                "start) false & ;;\nstatus) pidof absent || exit 3 ;;",
                1,
            ),
            ("died", lsb, dies, 1),
            ("marks", lsb, &format!("{dies}\nstatus) ;;"), 0),
            (
                "terse",
                "PIDFILE=/run/terse.pid\n",
                "start|stop) ;;\nstatus|*) echo 'Usage: start|stop'; exit 3 ;;",
                0,
            ),
            ("rules", "", "status) echo no rules; exit 3 ;;", 0),
        ] {
            self.install_init_script(
                name,
                &format!("#!/bin/sh\n{head}case $1 in\n{cases}\nesac\n"),
            );
            let told = self.expect("start", name, code);
            assert_eq!(told.contains("without a server"), code == 1, "{told}");
            self.expect("check", name, code);
            self.expect("stop", name, 0);
        }
    }

    /// The unit's reload kills its server and starts a `sleep` process, which plays a new server that does not listen yet. The monitor must
    /// succeed while that process runs, and fail once it has ended.
    fn replacing_the_server_by_a_reload_or_restart_is_no_failure(&self) {
        let server = listener(4702);
        self.install("renewed", &format!(
            "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c '{server} & sleep 0.3'\n\
             ExecReload=/bin/sh -c 'pkill -fx \"{server}\"; sleep 4714 &'\n"
        ));
        self.expect("start", "renewed", 0);
        for change in ["restart", "reload"] {
            self.0.on(NODES[0], &format!("systemctl {change} renewed"));
            self.expect("check", "renewed", 0);
        }
        self.signal("KILL", "sleep 4714");
        self.expect("check", "renewed", 1);
        self.expect("stop", "renewed", 0);
    }

    fn a_unit_stays_healthy_when_its_one_off_job_ends(&self) {
        self.install_init_script("job", &init_script_that_starts("sleep 4715"));
        for (name, start) in [
            (
                "background",
                "Type=oneshot\nExecStart=/bin/sh -c 'sleep 4715 &'",
            ),
            ("foreground", "ExecStart=sleep 4715"),
            ("job", ""),
        ] {
            if !start.is_empty() {
                self.install(name, &format!("[Service]\nRemainAfterExit=yes\n{start}\n"));
            }
            self.expect("start", name, 0);
            self.signal("TERM", "sleep 4715");
            self.expect("check", name, 0);
            self.expect("stop", name, 0);
        }
    }

    fn a_grouping_unit_fails_when_one_of_its_units_fails(&self) {
        let (part, server) = (
            "[Unit]\nPartOf=all.service\nBefore=all.service\n[Service]\n",
            listener(4703),
        );
        self.install("serves", &format!("{part}ExecStart={server}\n"));
        self.install("works", &format!("{part}ExecStart=/bin/sleep 4716\n"));
        self.install("never", &format!("{part}ExecStart=/bin/false\n"));
        self.install("all", "[Unit]\nWants=serves.service works.service never.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 0.3\n");
        for (signal, command, code) in [
            ("TERM", "/bin/sleep 4716", 0),
            ("KILL", "/bin/sleep 4716", 1),
            ("TERM", &server, 1),
        ] {
            self.expect("start", "all", 0);
            self.signal(signal, command);
            self.expect("check", "all", code);
            self.expect("stop", "all", 0);
        }
        self.install("all", "[Unit]\nWants=never.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 0.3\n");
        let told = self.expect("start", "all", 1);
        assert!(told.contains("never.service has failed to start"), "{told}");
        self.expect("stop", "all", 0);
    }

    /// The monitor interval is set to an hour, so the killed servers are restarted in time only if the cluster notices their exit directly.
    fn a_killed_server_is_restarted_before_the_next_monitor(&self) {
        self.install_init_script(
            "old",
            &init_script_that_starts(&format!("{} & sleep 0.3; :", listener(4701))),
        );
        self.install("all", "[Unit]\nWants=serves.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 0.3\n");
        let both = unit("old", "20s") + &unit("all", "20s");
        self.0
            .configure(&both.replace(r#"interval="1s""#, r#"interval="1h""#));
        self.rest();
        for server in [listener(4701), listener(4703)] {
            let find = format!("pgrep -fx '{server}'");
            let ids = || NODES.map(|node| self.0.sh(node, &find).text);
            let before = ids();
            let home = before.iter().position(|it| !it.is_empty()).unwrap();
            self.0.on(NODES[home], &format!("kill -9 {}", before[home]));
            eventually("the server runs again", || {
                let now = ids();
                now != before && !now.concat().is_empty()
            });
            self.rest();
        }
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_unit_is_judged_by_its_processes() {
    let test = "the processes of units";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("units");
    let units = Units(hosts);
    units.an_init_script_unit_fails_when_its_server_dies();
    units.init_script_status_or_pid_file_reveals_a_dead_server();
    units.replacing_the_server_by_a_reload_or_restart_is_no_failure();
    units.a_unit_stays_healthy_when_its_one_off_job_ends();
    units.a_grouping_unit_fails_when_one_of_its_units_fails();
    units.a_killed_server_is_restarted_before_the_next_monitor();
}

/// The script of a server that ignores SIGTERM. It is idle until `/run/work` appears, and then keeps writing to a file. When `/run/work` is
/// removed again, it creates `/run/has-ended` and exits.
const SIGTERM_IGNORING_SERVER_SCRIPT: &str = "#!/bin/sh
trap '' TERM
rm -f /run/hangs
until [ -e /run/work ]; do sleep 0.5; done
while [ -e /run/work ]; do echo >>/run/written; sleep 0.2; done
touch /run/has-ended
";

impl Units {
    fn node_running_unit(&self, unit: &str) -> &'static str {
        let runs = |node: &&str| self.is_active(node, unit);
        NODES.into_iter().find(runs).unwrap()
    }

    fn the_status_quotes_the_journal_after_a_failed_start(&self) {
        self.install("typo", "[Service]\nExecStartPre=/bin/sh -c 'echo cannot log in with password=sesame; echo bye; sleep 0.3; exit 1'\nExecStart=/bin/true\n");
        self.0.configure(&unit("typo", "20s"));
        self.rest();
        for command in ["systole status", "systole explain typo"] {
            let said = self.0.sh(NODES[0], command).text;
            assert!(
                said.contains("cannot log in") && !said.contains("sesame"),
                "{said}"
            );
        }
    }

    fn add_suggests_a_port_check_and_move_reports_a_slow_stop(&self) {
        let server = listener(4704);
        self.install(
            "port",
            &format!("[Service]\nExecStart={server}\nExecStop=/bin/sleep 3\n"),
        );
        let add = "systole service add port --agent systemd:port --yes --hold 0";
        let said = self.0.on(NODES[0], add);
        assert!(
            said.contains("systole service set port --check 4704"),
            "{said}"
        );
        let said = self
            .0
            .on(NODES[0], "systole service move port --yes --hold 0");
        assert!(said.contains("The move had to wait for port"), "{said}");
    }

    fn only_an_idle_server_is_killed_after_a_failed_check(&self) {
        self.install_init_script("stubborn-server", SIGTERM_IGNORING_SERVER_SCRIPT);
        self.install(
            "stubborn",
            "[Service]\nExecStart=/etc/init.d/stubborn-server\nTimeoutStopSec=1h\n",
        );
        self.0.on(NODES[0], "systole service add stubborn --agent systemd:stubborn --check 'test ! -e /run/hangs' --check-interval 200ms \
            --meta migration-threshold=9 --yes --hold 0 && systole service set stubborn-check kill_after=1s --yes --hold 0");
        let home = self.node_running_unit("stubborn");
        let exists = |file: &str| self.0.sh(home, &format!("test -e {file}")).code == Some(0);
        self.0.on(home, "touch /run/hangs");
        eventually("the idle server is replaced", || !exists("/run/hangs"));
        self.rest();

        self.0.on(home, "touch /run/work /run/hangs");
        eventually("the stop has begun", || !self.is_active(home, "stubborn"));
        // Wait longer than `kill_after`, so that the cluster would kill the server now if it mistook it for idle.
        sleep(Duration::from_secs(3));
        self.0.on(home, "rm /run/work");
        eventually("the working server ends by itself", || {
            exists("/run/has-ended")
        });
        self.rest();
    }

    fn docker_is_ordered_to_stop_after_the_cluster(&self) {
        self.install("docker", "[Service]\nExecStart=/bin/sleep infinity\n");
        let agent = "#!/bin/sh\ncase $1 in start) touch /run/box ;; stop) rm -f /run/box ;; monitor) [ -e /run/box ] || exit 7 ;; esac\n";
        self.install_init_script("box", agent);
        self.everywhere("install -D /etc/init.d/box /usr/lib/ocf/resource.d/own/docker && systemctl start docker");
        self.0
            .configure(r#"<primitive id="box" class="ocf" provider="own" type="docker"/>"#);
        eventually("Docker is ordered before the cluster", || {
            let orders = NODES.map(|node| self.0.on(node, "systemctl show -p Before docker"));
            orders.concat().contains("systole.service")
        });
    }
}

#[test]
#[ignore = "needs a lab"]
fn the_cluster_knows_the_servers_in_its_units() {
    let test = "the servers in units";
    let check = include_str!("../../../agents/ocf/systole/check");
    let package = [("lib/ocf/resource.d/systole/check", check, 0o755)];
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &package))
    else {
        return;
    };
    hosts.form_cluster("units");
    let units = Units(hosts);
    units.the_status_quotes_the_journal_after_a_failed_start();
    units.docker_is_ordered_to_stop_after_the_cluster();
    units.add_suggests_a_port_check_and_move_reports_a_slow_stop();
    units.only_an_idle_server_is_killed_after_a_failed_check();
}

#[test]
#[ignore = "needs a lab"]
fn only_the_packaged_instances_that_rival_a_resource_are_named() {
    let test = "packaged instances";
    let package = [
        (
            "lib/ocf/resource.d/systole/redis",
            include_str!("../../../agents/ocf/systole/redis"),
            0o755,
        ),
        (
            "lib/ocf/resource.d/systole/postgresql",
            include_str!("../../../agents/ocf/systole/postgresql"),
            0o755,
        ),
    ];
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &package))
    else {
        return;
    };
    hosts.form_cluster("instances");
    let (units, version) = (Units(hosts), tests::debian::postgresql_version());
    let at_boot = "[Install]\nWantedBy=multi-user.target\n";
    let redis = format!("[Service]\nExecStart=/bin/cat /etc/packaged.conf\n{at_boot}");
    units.install("redis-server", &redis);
    let group = format!(
        "[Unit]\nWants=postgresql@{version}-one.service postgresql@{version}-two.service\n[Service]\nExecStart=/bin/true\n{at_boot}"
    );
    units.install("postgresql", &group);
    let cluster = "[Unit]\nPartOf=postgresql.service\n[Service]\nExecStart=/bin/sleep 1\n";
    units.install("postgresql@", cluster);
    let clusters = format!("/etc/postgresql/{version}");
    units.everywhere(&format!(
        "printf 'port 6380\\ndir /srv/shop' >/etc/shop.conf; echo 'dir /srv/other' >/etc/packaged.conf
         for it in one:5441 two:5442; do name=${{it%:*}}; mkdir -p {clusters}/$name /srv/$name
             printf \"data_directory='/srv/$name'\\nport=${{it#*:}}\\n\" >{clusters}/$name/postgresql.conf
         done; systemctl enable redis-server postgresql"
    ));
    let config = format!("{clusters}/two/postgresql.conf");
    let guarded = |agent: &str| {
        let add = format!("systole service add db --agent ocf:systole:{agent} --dry-run --force");
        let told = units.0.sh(NODES[0], &add).text;
        tests::assert_has(&told, "Checked on");
        let units = told
            .lines()
            .find_map(|it| it.split_once("a second server with "));
        units.map_or("", |it| it.1).to_owned()
    };
    let agents = [
        "redis config=/etc/shop.conf",
        &format!("postgresql pgdata=/srv/two config={config}"),
    ];
    let instance = |name| format!("postgresql@{version}-{name}.service");
    assert_eq!(agents.map(guarded), ["", &format!("{}.", instance("two"))]);
    units.everywhere(&format!(
        "printf '\\nport 6380' >>/etc/packaged.conf; echo port=5442 >>{clusters}/one/postgresql.conf"
    ));
    assert_eq!(
        agents.map(guarded),
        [
            "redis-server.service.",
            &format!("{}, {}.", instance("one"), instance("two"))
        ]
    );
}
