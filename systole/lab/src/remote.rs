//! A handle for a running lab, for use from outside.

use crate::{
    audit::{self, Verdict},
    error::LabError,
    events::{self, Event},
    exec::{self, CommandOutput},
    layout::{Layout, Spec},
    wire::{self, Answer, Ask, MachineState, Slowness},
};
use std::time::Duration;

/// Time limit for any request to the lab's daemon.
const LIMIT: Duration = Duration::from_secs(20);

/// A handle for a running lab. Dropping it changes nothing.
#[derive(Clone, Debug)]
pub struct Lab {
    layout: Layout,
    spec: Spec,
}

impl Lab {
    /// Opens the lab in a directory.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn open(layout: Layout) -> Result<Self, LabError> {
        let spec = layout.read_spec()?;
        Ok(Self { layout, spec })
    }

    /// Returns the paths of the lab.
    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Returns what the lab consists of.
    pub(crate) fn spec(&self) -> &Spec {
        &self.spec
    }

    fn ask(&self, ask: &Ask) -> Result<Answer, LabError> {
        wire::ask(&self.layout.control(), ask, LIMIT)
    }

    /// Returns the states of the nodes, and the cut links.
    pub fn describe(&self) -> Result<(Vec<MachineState>, Vec<String>), LabError> {
        let answer = self.ask(&Ask::Describe)?;
        Ok((
            answer.machines.unwrap_or_default(),
            answer.cuts.unwrap_or_default(),
        ))
    }

    /// Kills every process of a node. Its kernel closes the connections, then its addresses disappear.
    pub fn kill(&self, node: &str) -> Result<(), LabError> {
        self.ask(&Ask::Kill { node: node.into() }).map(drop)
    }

    /// Kills every process of a node after disabling its links, as in a power failure.
    pub(crate) fn silence(&self, node: &str) -> Result<(), LabError> {
        self.ask(&Ask::Silence { node: node.into() }).map(drop)
    }

    /// Switches a node off, like pulling the plug.
    pub fn off(&self, node: &str) -> Result<(), LabError> {
        self.ask(&Ask::Off { node: node.into() }).map(drop)
    }

    /// Switches a node on, which begins a new life.
    pub fn on(&self, node: &str) -> Result<(), LabError> {
        self.ask(&Ask::On { node: node.into() }).map(drop)
    }

    /// Sets whether a node stays off after fencing.
    pub(crate) fn keep_off(&self, node: &str, keep: bool) -> Result<(), LabError> {
        self.ask(&Ask::KeepOff {
            node: node.into(),
            keep,
        })
        .map(drop)
    }

    /// Sets whether a node that its fence device switches on waits in its firmware. If not, a waiting node boots.
    pub(crate) fn hold_boot(&self, node: &str, hold: bool) -> Result<(), LabError> {
        let node = node.into();
        self.ask(&Ask::HoldBoot { node, hold }).map(drop)
    }

    /// Drops what `from` sends to `to` (and back, if `both`), on one link or all.
    pub fn cut(
        &self,
        from: &str,
        to: &str,
        both: bool,
        link: Option<usize>,
    ) -> Result<(), LabError> {
        self.ask(&Ask::Cut {
            from: from.into(),
            to: to.into(),
            both,
            link,
        })
        .map(drop)
    }

    /// Takes the carrier from one link of these nodes, or from all.
    pub(crate) fn unplug(&self, nodes: Vec<String>, link: Option<usize>) -> Result<(), LabError> {
        self.ask(&Ask::Unplug { nodes, link }).map(drop)
    }

    /// Suspends every process of a node, or lets them continue.
    pub fn pause(&self, node: &str, paused: bool) -> Result<(), LabError> {
        let node = node.into();
        self.ask(&Ask::Pause { node, paused }).map(drop)
    }

    /// Drops this share of all packets between nodes.
    pub fn lose(&self, percent: u8) -> Result<(), LabError> {
        self.ask(&Ask::Lose { percent }).map(drop)
    }

    /// Lets a node's fence device stop answering: its management controller if it has one, else its switch.
    pub(crate) fn break_device(&self, node: &str) -> Result<(), LabError> {
        self.ask(&Ask::BreakDevice { node: node.into() }).map(drop)
    }

    /// Sets how long the fence devices and the boots take.
    pub(crate) fn slow(&self, slowness: Slowness) -> Result<(), LabError> {
        self.ask(&Ask::Slow(slowness)).map(drop)
    }

    /// Restores all links and fence devices.
    pub(crate) fn heal(&self) -> Result<(), LabError> {
        self.ask(&Ask::Heal).map(drop)
    }

    /// Runs a command in a node and returns its output.
    pub fn exec(
        &self,
        node: &str,
        words: &[&str],
        limit: Duration,
    ) -> Result<CommandOutput, LabError> {
        exec::capture(&self.layout, node, words, &[], limit)
    }

    /// Prints the end of the nodes' logs after an error, because the directory with the logs may be about to be removed.
    pub(crate) fn print_logs(&self) {
        eprintln!("\nThe last log lines of each node:");
        for node in &self.spec.nodes {
            let text = std::fs::read_to_string(self.layout.node_log(node)).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            for line in lines.iter().skip(lines.len().saturating_sub(15)) {
                eprintln!("  {node}: {line}");
            }
        }
    }

    /// Returns the lab's events so far.
    pub fn events(&self) -> Result<Vec<Event>, LabError> {
        events::read(&self.layout.events())
    }

    /// Returns the events of the audited agents so far.
    pub(crate) fn audit_events(&self) -> Result<Vec<Event>, LabError> {
        events::read(&self.layout.audit_events())
    }

    /// Finds out what is active, and whether anything was ever active twice.
    pub fn audit(&self) -> Result<Verdict, LabError> {
        Ok(audit::judge(&self.audit_events()?, &self.events()?))
    }
}
