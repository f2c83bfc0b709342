//! Tests `systole cluster` and `systole supervise` with the real daemons, each node on its own address.
#![allow(clippy::unwrap_used, clippy::panic)] // helpers of tests

mod availability;
mod setup;

use serde_json::Value;
use std::{
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Output},
    thread::sleep,
    time::{Duration, Instant},
};
use tests::Wait;
use transport::lock;

/// It looks often, because the restart of a daemon is timed.
const WAIT: Wait = Wait::USUAL.every_ms(2);

const DAEMONS: [&str; 3] = ["supervise", "crmd", "stonithd"];

/// A node in its own directory; its processes end when it is dropped.
struct Host {
    dir: PathBuf,
    name: &'static str,
    address: &'static str,
}

impl Host {
    fn new(dir: &Path, name: &'static str, address: &'static str) -> Self {
        Self {
            dir: dir.join(name),
            name,
            address,
        }
    }

    fn config(&self) -> PathBuf {
        self.dir.join("systole.toml")
    }

    fn run(&self, args: &[&str]) -> Output {
        Command::new(env!("CARGO_BIN_EXE_systole"))
            .arg("cluster")
            .args(args)
            .arg("--config")
            .arg(self.config())
            .output()
            .unwrap()
    }

    /// Runs a command that must succeed; returns its output.
    fn does(&self, args: &[&str]) -> String {
        let output = self.run(args);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.success(),
            "{args:?}: {stderr}\n{}",
            self.log()
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command that must fail; returns its error message.
    fn refuses(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(!output.status.success(), "{args:?} succeeded");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Runs a command with `--json` that must end with this exit code.
    fn json(&self, args: &[&str], code: i32) -> Value {
        json_of(&self.run(&[args, &["--json"]].concat()), code)
    }

    /// Returns the history as this node knows it.
    fn history(&self) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
        command.arg("history").env("SYSTOLE_CONFIG", self.config());
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    }

    fn log(&self) -> String {
        let path = self.dir.join("var/log/systole/systole.log");
        std::fs::read_to_string(path).unwrap_or_default()
    }

    fn init(&self) {
        let root = self.dir.to_str().unwrap();
        self.does(&[
            "init",
            "--name",
            "prod",
            "--node",
            self.name,
            "--address",
            self.address,
            "--root",
            root,
        ]);
    }

    fn join(&self, line: &str) -> Vec<String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let ["systole", "cluster", "join", member, "--token", token] = *words else {
            panic!("not a line to type: {line}");
        };
        let root = self.dir.to_str().unwrap();
        let args = [
            "join",
            member,
            "--token",
            token,
            "--node",
            self.name,
            "--address",
            self.address,
            "--root",
            root,
        ];
        args.map(str::to_owned).to_vec()
    }

    fn pid(&self, daemon: &str) -> Option<u32> {
        let path = self.dir.join("run/systole").join(format!("{daemon}.lock"));
        lock::holder(&path).unwrap()
    }

    fn kill(&self, daemon: &str) -> u32 {
        let pid = self.pid(daemon).unwrap();
        kill(pid);
        pid
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        for daemon in DAEMONS {
            if let Some(pid) = self.pid(daemon) {
                kill(pid);
            }
        }
    }
}

#[track_caller]
fn json_of(output: &Output, code: i32) -> Value {
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[track_caller]
fn assert_error(printed: &Value, part: &str) {
    let error = printed["error"].as_str().unwrap_or_default();
    assert!(error.contains(part), "{printed:#}");
}

fn kill(pid: u32) {
    let pid = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
}

fn texts(args: &[String]) -> Vec<&str> {
    args.iter().map(String::as_str).collect()
}

#[test]
fn a_cluster_is_made_entered_and_left() {
    let dir = tempfile::tempdir().unwrap();
    let one = Host::new(dir.path(), "n1", "127.77.1.1");
    let two = Host::new(dir.path(), "n2", "127.77.1.2");
    let three = Host::new(dir.path(), "n3", "127.77.1.3");
    assert!(one.refuses(&["start"]).contains("systole cluster init"));
    one.init();
    let twice = one.refuses(&["init", "--root", one.dir.to_str().unwrap()]);
    assert!(twice.contains("already has files of a cluster"), "{twice}");
    assert!(one.refuses(&["token"]).contains("crmd is not running"));
    one.does(&["start"]);

    let line = WAIT.find("a coordinator that makes tokens", || {
        let output = one.run(&["token"]);
        output
            .status
            .success()
            .then(|| String::from_utf8(output.stdout).unwrap())
    });
    let join = two.join(&line);
    two.does(&texts(&join));
    let used = three.refuses(&texts(&three.join(&line)));
    assert!(used.contains("used already"), "{used}");
    let expired = one.does(&["token", "--valid", "1s"]);
    sleep(Duration::from_millis(2_100));
    let late = three.refuses(&texts(&three.join(&expired)));
    assert!(late.contains("expired"), "{late}");
    assert!(!three.config().exists(), "a refused join leaves nothing");

    two.does(&["start"]);
    WAIT.find("both online", || {
        let status = two.does(&["status"]);
        (status.matches(" online ").count() == 2).then_some(())
    });
    two.does(&["leave", "--timeout", "30"]);
    assert!(!two.config().exists());
    WAIT.find("one member", || {
        let status = one.does(&["status"]);
        (!status.contains("n2")).then_some(())
    });
    let history = one.history();
    assert!(history.contains("node n2 started"), "{history}");
    assert!(history.contains("node n2 was stopped"), "{history}");
    one.does(&["stop", "--timeout", "30"]);
    for host in [&one, &two] {
        for daemon in DAEMONS {
            assert_eq!(host.pid(daemon), None, "{daemon} on {}", host.name);
        }
    }
}

#[test]
fn a_repeated_request_is_unchanged_or_says_what_differs() {
    let dir = tempfile::tempdir().unwrap();
    let one = Host::new(dir.path(), "n1", "127.77.11.1");
    let two = Host::new(dir.path(), "n2", "127.77.11.2");
    assert_eq!(one.json(&["status"], 1)["configured"], false);
    assert_error(&one.json(&["init", "--ports=0"], 64), "--ports");
    // An interrupted `init` has written everything but its last file.
    one.init();
    std::fs::remove_file(one.config()).unwrap();
    one.init();
    assert_eq!(one.json(&["start", "--dry-run"], 0)["would_change"], true);
    assert_eq!(one.json(&["start"], 0)["changed"], true);
    assert!(
        one.does(&["init", "--name=prod", "--node=n1"])
            .contains("unchanged")
    );
    let other = one.json(
        &["init", "--name=test", "--node=n1", "--address=127.77.11.9"],
        1,
    );
    let expected = [
        "its cluster is 'prod', not 'test'",
        "its addresses are '127.77.11.1', not '127.77.11.9'",
    ];
    assert_eq!(other["differences"], serde_json::json!(expected));

    WAIT.find("all daemons", || one.pid("stonithd"));
    WAIT.find("online", || {
        (one.json(&["start"], 0)["online"] == true).then_some(())
    });
    assert!(one.does(&["start"]).contains("unchanged"));
    let line = one.does(&["token"]);
    let join = |host: &Host, more: &[&str], code| {
        host.json(&[&*texts(&host.join(&line)), more].concat(), code)
    };
    assert_eq!(join(&two, &["--dry-run"], 0)["would_change"], true);
    assert_eq!(join(&two, &[], 0)["changed"], true);
    assert_eq!(join(&two, &[], 0)["changed"], false);
    assert_error(&join(&two, &["--witness"], 1), "not a witness");
    let namesake = Host::new(dir.path(), "n3", "127.77.11.3");
    namesake.init();
    assert_error(&join(&namesake, &[], 1), "another cluster of the same name");
    one.does(&["leave", "--node=n2"]);
    WAIT.find("the removal is in effect", || {
        (!two.run(&texts(&two.join(&line))).status.success()).then_some(())
    });
    assert_error(&join(&two, &[], 1), "'n1' no longer accepts it");
}

#[test]
fn daemons_come_back_and_outlive_their_supervisor() {
    let dir = tempfile::tempdir().unwrap();
    let host = Host::new(dir.path(), "n1", "127.77.2.1");
    host.init();
    host.does(&["start"]);
    let witness: SocketAddr = format!("{}:5563", host.address).parse().unwrap();
    TcpStream::connect(witness).unwrap();

    let start = Instant::now();
    let old = host.kill("crmd");
    let new = WAIT.find("another crmd", || {
        host.pid("crmd").filter(|pid| *pid != old)
    });
    let took = start.elapsed();
    assert!(took < Duration::from_secs(2), "{took:?}");
    TcpStream::connect(witness).unwrap();

    // The daemons outlive their supervisor.
    host.kill("supervise");
    WAIT.find("no supervisor", || {
        host.pid("supervise").is_none().then_some(())
    });
    assert_eq!(host.pid("crmd"), Some(new));
    host.does(&["start"]);
    // `start` returns when the supervisor runs, which then checks the daemons.
    WAIT.find("adopted", || host.log().contains("adopted").then_some(()));
    assert_eq!(host.pid("crmd"), Some(new), "adopted, not started twice");
    // An adopted daemon is restarted like any other.
    host.kill("crmd");
    WAIT.find("a third crmd", || {
        host.pid("crmd").filter(|pid| *pid != new)
    });
    WAIT.find("an end in order", || {
        host.run(&["stop", "--timeout", "30"])
            .status
            .success()
            .then_some(())
    });
    assert_eq!(host.pid("supervise").or(host.pid("crmd")), None);
}

#[test]
fn a_log_that_takes_nothing_ends_no_program() {
    for program in DAEMONS {
        let full = std::fs::File::create("/dev/full").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
        command.args([program, "--config", "/nowhere/systole.toml"]);
        let status = command.stderr(full).status().unwrap();
        let panicked = 101;
        assert!(
            status.code().is_some_and(|c| c != panicked),
            "{program}: {status}"
        );
    }
}

#[test]
fn a_removed_node_does_not_start_successfully() {
    let dir = tempfile::tempdir().unwrap();
    let one = Host::new(dir.path(), "n1", "127.77.31.1");
    let two = Host::new(dir.path(), "n2", "127.77.31.2");
    let is_online = |host: &Host| (host.json(&["start"], 0)["online"] == true).then_some(());
    one.init();
    WAIT.find("n1 is online", || is_online(&one));
    two.does(&texts(&two.join(&one.does(&["token"]))));
    WAIT.find("n2 is online", || is_online(&two));
    two.does(&["stop", "--timeout", "30"]);
    WAIT.until("n2 is removed", || {
        one.run(&["leave", "--node=n2"]).status.success()
    });
    WAIT.until("the start fails", || !two.run(&["start"]).status.success());
    let printed = two.json(&["start"], 1);
    assert_eq!(printed["online"], false);
    assert_error(&printed, "n2 was removed");
    assert_error(&printed, "systole cluster leave");
}
