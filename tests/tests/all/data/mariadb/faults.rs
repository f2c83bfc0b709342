//! The kinds of fault, and how each is injected and ended.

use super::{DISK, Database, WAIT};
use std::{thread::sleep, time::Duration};
use tests::{CommandLab, data_disk};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The server is killed.
    Crash,
    /// The server is frozen.
    Hang,
    /// The node is switched off, and its disk forgets what was not synced.
    PowerLoss,
    /// The node loses its links to the other nodes. The client still reaches it.
    Cut,
    /// All nodes lose their power at once.
    Blackout,
    /// An administrator moves the primary to another node.
    Switchover,
}

impl Kind {
    pub(super) const ALL: [Self; 6] = [
        Self::Crash,
        Self::Hang,
        Self::PowerLoss,
        Self::Cut,
        Self::Blackout,
        Self::Switchover,
    ];
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    /// The node that is hit. A switchover goes to this node, or away from it if it has the primary.
    pub(super) node: &'static str,
    /// The shortest time for which the fault lasts.
    pub(super) length: Duration,
    /// Whether the fault then goes on until the client is served in spite of it. A blackout never does.
    pub(super) lasts_until_served: bool,
}

impl Fault {
    pub(super) fn until_served(kind: Kind, node: &'static str) -> Self {
        Self {
            kind,
            node,
            length: Duration::ZERO,
            lasts_until_served: true,
        }
    }
}

/// Switches nodes off until they are switched on by hand.
pub(super) fn switch_off(lab: &CommandLab, nodes: &[&str]) {
    // A node that still ran could fence the others. One that is already off cannot be paused.
    for node in nodes {
        lab.lab("pause", &[node]);
    }
    for node in nodes {
        lab.must("off", &[node, "--keep"]);
    }
}

impl Database {
    /// Injects a fault and ends it. The client must be running.
    pub(super) fn play(&self, fault: Fault) {
        let (lab, node) = (&self.site.cluster.lab, fault.node);
        let last = || {
            sleep(fault.length);
            if fault.lasts_until_served {
                self.wait_until_served();
            }
        };
        match fault.kind {
            Kind::Crash => {
                self.signal_server(node, "KILL");
                last();
            }
            Kind::Hang => {
                let pid = self.signal_server(node, "STOP");
                last();
                // The cluster may have killed the server by now.
                lab.sh(node, &format!("kill -CONT {pid}"));
            }
            Kind::PowerLoss => {
                self.cut_power(&[node]);
                last();
                self.site.switch_on(&[node]);
            }
            Kind::Cut => {
                for other in self.others(node) {
                    lab.must("cut", &[node, other]);
                }
                last();
                lab.must("heal", &[]);
            }
            Kind::Blackout => {
                self.cut_power(self.nodes);
                sleep(fault.length);
                self.site.switch_on(self.nodes);
            }
            Kind::Switchover => {
                let (primary, replica) = self.roles();
                self.switch_over(if node == primary { replica } else { node });
            }
        }
    }

    /// Sends a signal to the server of a node, once there is one, and returns its process id.
    pub(super) fn signal_server(&self, node: &str, signal: &str) -> String {
        let send =
            format!("pid=$(pgrep --newest --exact mariadbd) && kill -{signal} $pid && echo $pid");
        WAIT.find("the node runs a server", || {
            let sent = self.site.cluster.lab.sh(node, &send);
            (sent.code == Some(0)).then(|| sent.text.trim().to_owned())
        })
    }

    /// Switches nodes off, and lets their disks forget what was not synced.
    pub(super) fn cut_power(&self, nodes: &[&str]) {
        let lab = &self.site.cluster.lab;
        switch_off(lab, nodes);
        for node in nodes {
            data_disk::forget_unsynced(&lab.dir(), node, DISK).unwrap();
        }
    }

    /// Moves the primary, and leaves no constraint that would bring it back after a later fault.
    pub(super) fn switch_over(&self, to: &str) {
        self.service(&format!("move db {to}"));
        assert_eq!(self.primary(), to);
        self.service("move db --clear");
    }
}
