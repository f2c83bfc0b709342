//! A cluster in a lab with the resources for a test. It is queried and changed with the usual tools.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc
)] // only tests call this

use crate::{CommandLab, Wait};
use std::{collections::BTreeMap, fs, path::Path};

/// The nodes of the cluster.
pub const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

/// The lab's own fence device.
pub const FENCE: &str = r#"<primitive id="fence-lab" class="stonith" type="lab"><instance_attributes id="fence-lab-params"><nvpair id="fence-lab-socket" name="socket" value="/run/lab/fence.sock"/></instance_attributes></primitive>"#;

/// A lab whose cluster runs only the given resources.
pub struct Cluster {
    /// The lab it runs in.
    pub lab: CommandLab,
}

impl Cluster {
    /// Boots the lab and returns when the cluster is idle.
    ///
    /// # Panics
    /// Panics with the output if the cluster does not start.
    pub fn with(program: &Path, lab: &[&str], resources: &str, constraints: &str) -> Self {
        let lab = CommandLab::up(program, lab);
        let cluster = Self { lab };
        cluster.configure(&format!("{FENCE}{resources}"), constraints);
        cluster.rest();
        cluster
    }

    /// Lets nodes that stop lose their votes, so that the last one serves alone.
    pub fn let_last_man_stand(&self) {
        self.run("crm_attribute -n last-man-standing -v true");
    }

    /// Adds a resource.
    pub fn add(&self, resource: &str) {
        self.on(
            NODES[0],
            &format!("cibadmin --create --scope resources --xml-text '{resource}'"),
        );
    }

    /// Replaces resources and constraints in a single change, so that nothing is placed without its constraints.
    pub fn configure(&self, resources: &str, constraints: &str) {
        let old = self.on(NODES[0], "cibadmin --query --scope configuration");
        let head = &old[..old.find("<resources").unwrap()];
        let xml = format!(
            "{head}<resources>{resources}</resources><constraints>{constraints}</constraints></configuration>"
        );
        self.on(
            NODES[0],
            &format!("cibadmin --replace --scope configuration --xml-text '{xml}'"),
        );
    }

    /// Runs a shell command in a node and returns its output. The command must succeed.
    pub fn on(&self, node: &str, command: &str) -> String {
        self.lab.on(node, command)
    }

    /// Runs a command on the first node. It must succeed.
    pub fn run(&self, command: &str) -> String {
        self.on(NODES[0], command)
    }

    /// Runs a command on the first node. It must end with this exit code.
    #[track_caller]
    pub fn refused(&self, command: &str, code: i32) -> String {
        self.lab.sh(NODES[0], command).ends(code, &[])
    }

    /// Runs a command on the first node. It must succeed and print these words.
    #[track_caller]
    pub fn tells(&self, command: &str, words: &[&str]) -> String {
        self.lab.sh(NODES[0], command).ends(0, words)
    }

    /// Waits until this node sees all three online.
    pub fn wait_all_online(&self, asked: &str) {
        eventually("all are members", || {
            let shown = self.lab.sh(asked, "crm_mon -1").text;
            shown.contains("Online: [ alpha beta gamma ]")
        });
    }

    /// Crashes a node, and lets it boot only when `is_recovered` holds. A lab's machine boots within a tenth of a second, so it
    /// could otherwise be back in time to get its own services again.
    #[track_caller]
    pub fn crash(&self, node: &str, what: &str, is_recovered: impl FnMut() -> bool) {
        self.lab.must("kill", &[node, "--keep"]);
        eventually(what, is_recovered);
        self.lab.must("on", &[node]);
    }

    /// Crashes the node of a service, and waits until another node runs it.
    #[track_caller]
    pub fn fail_over(&self, resource: &str) {
        let home = self.place(resource);
        self.crash(&home, "the service runs elsewhere", || {
            self.places().get(resource).is_some_and(|n| *n != home)
        });
    }

    /// Waits until the cluster is idle.
    pub fn rest(&self) {
        self.on(NODES[0], "crm_resource --wait");
    }

    /// Returns where every audited service is active. The audit must not have found double activity.
    pub fn places(&self) -> BTreeMap<String, String> {
        let audit = self.lab.audit();
        assert_eq!(audit.code, Some(0), "{}", audit.text);
        let lines = audit.text.lines();
        let pairs = lines.filter_map(|l| l.split_once(" is active on "));
        pairs
            .map(|(resource, node)| (resource.to_owned(), node.to_owned()))
            .collect()
    }

    /// Returns where this service is active.
    pub fn place(&self, resource: &str) -> String {
        let places = self.places();
        let place = places.get(resource).cloned();
        place.unwrap_or_else(|| panic!("{resource} is not active anywhere: {places:?}"))
    }

    /// Returns how often a node was fenced.
    pub fn fenced(&self) -> usize {
        let events = fs::read_to_string(self.lab.dir().join("events.jsonl")).unwrap();
        events.matches("fence-request").count()
    }

    /// Returns the events of the services since then: `start` or `stop`, the resource, the node.
    pub fn events(&self, since: usize) -> Vec<(String, String, String)> {
        let path = self.lab.dir().join("shared/audit/events");
        let text = fs::read_to_string(path).unwrap();
        let all = text.lines().map(|line| {
            let event: serde_json::Value = serde_json::from_str(line).unwrap();
            let field = |name: &str| event[name].as_str().unwrap_or_default().to_owned();
            (field("event"), field("resource"), field("node"))
        });
        let events = all.filter(|(event, ..)| event == "start" || event == "stop");
        events.skip(since).collect()
    }
}

/// Returns the first node that is not this one.
pub fn other(node: &str) -> &'static str {
    NODES.into_iter().find(|n| *n != node).unwrap()
}

/// Waits up to half a minute for a condition.
#[track_caller]
pub fn eventually(what: &str, look: impl FnMut() -> bool) {
    Wait::USUAL.until(what, look);
}
