//! Only members get in, users get only what they may, and nobody outside can slow the cluster down (docs/security.md).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod flood;
mod keys;
mod outsiders;
mod remote_secrets;
mod secrets;
mod stranger;
mod users;

use std::{fs, ops::Deref};
use tests::{
    CommandLab, Ended, assert_has,
    cluster::{Cluster, NODES, eventually},
    executable,
};

/// Root of the daemons' files, as seen in a node.
const ROOT: &str = "/run/node/root";
/// The directory of a node's keys.
const IDENTITY: &str = "/run/node/root/etc/systole";
/// A node's configuration file.
const CONFIG: &str = "/run/node/etc/systole.toml";
/// The machine that is in the lab's network but not in the cluster.
const GUEST: &str = "guest1";

/// Three members with the lab's usual services, and a guest.
struct Site(Cluster);

impl Deref for Site {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl Site {
    fn up(test: &str) -> Option<Self> {
        let lab = CommandLab::up(&executable(test)?, &["--guests", "1"]);
        let program = lab.dir().join("shared/bin/stranger");
        fs::copy(std::env::current_exe().unwrap(), program).unwrap();
        Some(Self(Cluster { lab }))
    }

    /// Adds to the configuration file of these nodes, and restarts their daemons.
    fn set(&self, nodes: &[&str], more: &str) {
        for node in nodes {
            self.on(
                node,
                &format!("printf '\\n{more}\\n' >> {CONFIG} && systole cluster restart"),
            );
        }
        self.all_are_online();
    }

    fn serve_metrics(&self, nodes: &[&str]) {
        self.set(nodes, r#"[metrics]\nlisten = "0.0.0.0:9664""#);
    }

    fn log(&self, node: &str) -> String {
        let path = self
            .lab
            .dir()
            .join("nodes")
            .join(node)
            .join("log/systole.log");
        String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()
    }

    /// Waits for these words in a node's log, which a thread of its own writes, and returns the log.
    fn log_with(&self, node: &str, words: &str) -> String {
        tests::cluster::eventually(words, || self.log(node).contains(words));
        self.log(node)
    }

    /// Returns the shell command that runs [`stranger::acts`] with these words.
    fn stranger_command(&self, words: &str) -> String {
        let config = self.on(NODES[0], &format!("cat {CONFIG}"));
        let id = config
            .lines()
            .find_map(|l| l.strip_prefix("id = "))
            .unwrap();
        format!(
            "{}={id}' {words}' /run/lab/bin/stranger --ignored --exact security::stranger::acts --nocapture",
            stranger::WORDS
        )
    }

    fn stranger(&self, machine: &str, words: &str) -> String {
        let output = self.on(machine, &self.stranger_command(words));
        println!("{words}: {output}");
        output
    }

    /// Returns the command with which one machine can join at this node.
    fn invitation(&self, node: &str) -> String {
        self.on(node, "systole cluster token").trim().to_owned()
    }

    fn join(&self, machine: &str, invitation: &str) -> Ended {
        self.lab
            .sh(machine, &format!("{invitation} --force --root {ROOT}"))
    }

    /// Waits until a node's history has a line with all these parts.
    fn remembers(&self, node: &str, parts: &[&str]) {
        let mut history = String::new();
        let has = |history: &str| history.lines().any(|l| parts.iter().all(|p| l.contains(p)));
        for _ in 0..600 {
            history = self.on(node, "systole history");
            if has(&history) {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        panic!("{parts:?} is not in the history of {node}: {history}");
    }

    /// Returns the most memory that a node's crmd has had, in KiB.
    fn memory_kib(&self, node: &str) -> u64 {
        let status = self.on(
            node,
            "grep VmHWM /proc/$(head -1 /run/systole/crmd.lock)/status",
        );
        status.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    fn all_are_online(&self) {
        eventually("all members are online", || {
            let status = self.lab.sh(NODES[0], "systole cluster status").text;
            status.matches("online").count() >= NODES.len()
        });
        self.rest();
    }
}

#[track_caller]
fn assert_refused(ended: &Ended, part: &str) {
    assert!(ended.code.is_some_and(|code| code != 0), "{ended:?}");
    assert_has(&ended.text, part);
}
