//! The cluster of one storm: its configuration, the lab's controls, and its logs.

use super::{
    host::{DISK_MIB, Host},
    measure::{self, Change, Event, SERVICES},
    plan::{Fault, Node, Plan},
};
use crate::beside::{
    data::ADDRESS,
    namespaces, now_ms,
    sequence::Item,
    side::{Kind, Setup, Side, are_online, wait},
};
use ::tests::data_disk;
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(120);
/// Time in which a cluster comes to rest, and learns that its fence device works.
const CALM: Duration = Duration::from_secs(5);
/// The logs in a node's folder.
const LOGS: [&str; 3] = [
    "log/systole.log",
    "peer/log/pacemaker/pacemaker.log",
    "peer/log/corosync/corosync.log",
];

pub(super) struct Cluster {
    pub(super) side: Side,
}

impl Cluster {
    pub(super) fn up(kind: Kind, plan: &Plan, program: &Path, dir: &Path) -> Result<Self, String> {
        let setup = Setup {
            nodes: plan.nodes,
            disk_mib: Some(DISK_MIB),
            guests: plan.guests().len(),
            remotes: plan.site.iter().len(),
            ..Setup::USUAL
        };
        Side::up_with(kind, program, dir, false, setup).map(|side| Self { side })
    }

    /// Prepares disks and fencing. Unless the storm has data, it also adds the services and returns when they run.
    pub(super) fn configure(&self, plan: &Plan) -> Result<(), String> {
        if plan.data.is_some() {
            self.add_data_disks(plan)?;
        }
        for node in plan
            .nodes
            .iter()
            .filter(|node| plan.has(Fault::DiskHangs, node))
        {
            self.replace_disk(node, plan)?;
        }
        if plan.data.is_some() {
            return self.side.load(&Item::fencing());
        }
        self.side.add_agent("Storm", include_str!("service.sh"))?;
        self.side.load(&configuration(plan))?;
        if !wait(LIMIT, || {
            measure::measure(plan, &self.events(), 0..now_ms()).serves
        }) {
            return Err("the services did not start".into());
        }
        Ok(())
    }

    /// Returns when a cluster whose services run is ready for the first fault.
    pub(super) fn arm(&self, plan: &Plan) -> Result<(), String> {
        for node in plan.nodes {
            self.ask(json!({"op": "hold-boot", "node": node, "hold": true}))?;
        }
        sleep(CALM);
        Ok(())
    }

    /// A node sees only the disks that it has booted with.
    pub(super) fn add_data_disks(&self, plan: &Plan) -> Result<(), String> {
        for node in plan.nodes {
            self.tell("off", node)?;
        }
        for node in plan.nodes {
            for folder in plan.data_disks() {
                let added = data_disk::add(self.side.dir(), node, folder);
                added.map_err(|e| format!("give {node} a disk: {e}"))?;
            }
        }
        plan.nodes.iter().try_for_each(|node| self.boot(node))?;
        self.wait_until_whole(plan)
    }

    fn replace_disk(&self, node: Node, plan: &Plan) -> Result<(), String> {
        self.side.service(node, false)?;
        self.tell("off", node)?;
        self.host(node)
            .use_ext4()
            .map_err(|e| format!("give {node} a disk: {e}"))?;
        self.boot(node)?;
        self.wait_until_whole(plan)
    }

    fn wait_until_whole(&self, plan: &Plan) -> Result<(), String> {
        let is_back = wait(LIMIT, || {
            sleep(CALM / 2);
            self.is_whole(plan.nodes)
        });
        is_back
            .then_some(())
            .ok_or_else(|| "a node did not return with its new disk".to_owned())
    }

    pub(super) fn host(&self, node: Node) -> Host<'_> {
        Host {
            lab: self.side.dir(),
            node,
        }
    }

    /// Boots a node at once. Its daemons start, even if they were stopped before.
    pub(super) fn boot(&self, node: Node) -> Result<(), String> {
        self.side.service(node, true)?;
        self.tell("on", node)?;
        let is_up = wait(LIMIT, || {
            self.side.run_of(node).join("lab-init.sock").exists()
        });
        is_up
            .then_some(())
            .ok_or_else(|| format!("{node} did not boot"))
    }

    /// Sends the lab a request that names only a node.
    pub(super) fn tell(&self, op: &str, node: Node) -> Result<(), String> {
        self.ask(json!({"op": op, "node": node})).map(drop)
    }

    /// Sends a request to the lab's daemon. Unlike `systole lab`, this starts no process, so faults come on time.
    pub(super) fn ask(&self, request: Value) -> Result<Value, String> {
        let exchange = || -> io::Result<Value> {
            let mut stream = UnixStream::connect(self.side.dir().join("lab.sock"))?;
            stream.set_read_timeout(Some(LIMIT))?;
            stream.write_all(format!("{request}\n").as_bytes())?;
            let mut line = String::new();
            BufReader::new(stream).read_line(&mut line)?;
            Ok(serde_json::from_str(&line)?)
        };
        match exchange() {
            Ok(answer) if answer["ok"] == true => Ok(answer),
            Ok(answer) => Err(format!("{request}: {}", answer["error"])),
            Err(e) => Err(format!("{request}: {e}")),
        }
    }

    /// Returns the nodes that are `running`, `crashed`, `booting` or `off`.
    pub(super) fn nodes_that_are(&self, state: &str, plan: &Plan) -> Result<Vec<Node>, String> {
        let answer = self.ask(json!({"op": "describe"}))?;
        let machines = answer["machines"]
            .as_array()
            .ok_or("the lab lists no machines")?;
        let is_so = |node: &Node| {
            machines
                .iter()
                .any(|machine| machine["node"] == *node && machine["state"] == state)
        };
        Ok(plan.machines().into_iter().filter(is_so).collect())
    }

    /// Returns the nodes that are running and not paused.
    pub(super) fn awake_nodes(&self, plan: &Plan) -> Vec<Node> {
        let (mut nodes, events) = (
            self.nodes_that_are("running", plan).unwrap_or_default(),
            self.events(),
        );
        let paused = measure::Condition::Paused;
        nodes.retain(|node| {
            let mut changes = events
                .iter()
                .rev()
                .filter(|it| it.node == *node)
                .map(|it| it.change);
            let last = changes.find(|it| {
                [Change::Booted, Change::Begins(paused), Change::Ends(paused)].contains(it)
            });
            last != Some(Change::Begins(paused))
        });
        nodes
    }

    /// Returns the node that has the floating address of a storm with data.
    pub(super) fn address_holder(&self) -> Option<Node> {
        let has_it = |node: &Node| namespaces::has_address(self.side.dir(), node, ADDRESS);
        self.side.nodes().iter().copied().find(has_it)
    }

    /// Whether each of these nodes sees all of them online.
    pub(super) fn is_whole(&self, nodes: &[Node]) -> bool {
        nodes
            .iter()
            .all(|node| are_online(&self.side.run(node, "timeout 5 crm_mon -1").text, nodes))
    }

    /// The log of the services and of the player.
    fn journal(&self) -> PathBuf {
        self.side.exchange_dir().join("storm.jsonl")
    }

    /// Logs something that the lab does not know of.
    pub(super) fn log(&self, event: &str, node: Node) -> Result<(), String> {
        let line = json!({"wall_ms": now_ms(), "event": event, "node": node});
        let file = File::options()
            .append(true)
            .create(true)
            .open(self.journal());
        file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()))
            .map_err(|e| format!("{}: {e}", self.journal().display()))
    }

    /// Returns everything that has happened, in order.
    pub(super) fn events(&self) -> Vec<Event> {
        let mut events: Vec<_> = self
            .event_lines()
            .lines()
            .filter_map(Event::parse)
            .collect();
        events.sort_by_key(|event| event.at_ms);
        events
    }

    fn event_lines(&self) -> String {
        read(&self.side.events()) + &read(&self.journal())
    }

    pub(super) fn has_panicked(&self, node: Node) -> bool {
        self.node_log(node).contains("panicked")
    }

    fn node_log(&self, node: Node) -> String {
        LOGS.map(|log| read(&self.side.dir().join("nodes").join(node).join(log)))
            .concat()
    }

    /// Returns what the database server of a node has logged. PostgreSQL begins a new file at each start.
    fn server_log(&self, node: Node) -> String {
        let own = self.side.dir().join("nodes").join(node);
        let files = fs::read_dir(own.join("server-log")).into_iter().flatten();
        let mut logs = Vec::from_iter(files.flatten().map(|file| file.path()));
        logs.sort();
        logs.iter().map(|log| read(log)).collect()
    }

    /// Saves the timeline, and the log and status of each node.
    pub(super) fn save_logs(&self, plan: &Plan, to: &Path) -> io::Result<()> {
        fs::create_dir_all(to)?;
        fs::write(
            to.join("timeline.txt"),
            format!("{plan}\n{}", timeline(&self.event_lines())),
        )?;
        fs::copy(self.side.dir().join("lab.log"), to.join("lab.log"))?;
        let status = match self.side.kind {
            Kind::Peer => "timeout 5 crm_mon -1rf",
            Kind::Ours if !plan.data_disks().is_empty() => {
                "timeout 10 systole status; ls -l /run/node/postgresql 2>/dev/null; timeout 5 cibadmin --query"
            }
            Kind::Ours => "timeout 10 systole status",
        };
        for node in plan.machines() {
            fs::write(to.join(format!("{node}.log")), self.node_log(node))?;
            if !plan.data_disks().is_empty() {
                fs::write(to.join(format!("{node}.server.log")), self.server_log(node))?;
            }
            // A storm that was broken off may have left the node paused.
            if self
                .ask(json!({"op": "pause", "node": node, "paused": false}))
                .is_ok()
            {
                fs::write(
                    to.join(format!("{node}.status")),
                    self.side.run(node, status).text,
                )?;
                if plan.site.is_some() {
                    self.save_scheduler_inputs(node, to);
                }
            }
        }
        Ok(())
    }

    /// A node that has never coordinated has none.
    fn save_scheduler_inputs(&self, node: Node, to: &Path) {
        let name = format!("{node}.pengine.tar");
        let pack = format!(
            "cd $SYSTOLE_ROOT/var/lib/systole && ls pengine/* && tar -cf /run/lab/told/{name} pengine"
        );
        self.side.run(node, &pack);
        let _ = fs::copy(self.side.exchange_dir().join(&name), to.join(&name));
    }
}

/// Returns the text of a log, which is empty if nothing was logged yet.
fn read(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

/// Returns events as text, in order and with the time of day in UTC.
fn timeline(lines: &str) -> String {
    let mut events: Vec<Value> = lines.lines().flat_map(serde_json::from_str).collect();
    events.sort_by_key(|event| event["wall_ms"].as_u64());
    let line = |event: &Value| {
        let time = time_of_day(event["wall_ms"].as_u64().unwrap_or(0));
        let words = ["node", "event", "resource", "detail"]
            .iter()
            .filter_map(|key| event[key].as_str());
        format!("{time} {}\n", Vec::from_iter(words).join(" "))
    };
    events.iter().map(line).collect()
}

/// Returns the time of day in UTC for milliseconds since the epoch.
pub(super) fn time_of_day(ms: u64) -> String {
    let (hour, minute) = (ms / 3_600_000 % 24, ms / 60_000 % 60);
    format!("{hour:02}:{minute:02}:{:06.3}", (ms % 60_000) as f64 / 1e3)
}

/// The services begin on the same nodes in both clusters, and do not move back. Their failures expire.
fn configuration(plan: &Plan) -> Vec<Item> {
    let block = |kind: &str, pairs: &[(&str, &str)]| {
        let pair = |(name, value): &(&str, &str)| {
            format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#)
        };
        format!(
            r#"<{kind} id="storm-{kind}">{}</{kind}>"#,
            String::from_iter(pairs.iter().map(pair))
        )
    };
    let mut items = Vec::new();
    let mut add = |section, xml| {
        items.push(Item {
            section,
            id: String::new(),
            xml,
        })
    };
    add(
        "rsc_defaults",
        block(
            "meta_attributes",
            &[("resource-stickiness", "100"), ("failure-timeout", "30s")],
        ),
    );
    if plan.fencing {
        for item in Item::fencing() {
            add(item.section, item.xml);
        }
    } else {
        add(
            "crm_config",
            block(
                "cluster_property_set",
                &[("stonith-enabled", "false"), ("no-quorum-policy", "ignore")],
            ),
        );
    }
    for (id, node) in SERVICES.iter().zip(plan.nodes.iter().cycle()) {
        let monitor = format!(
            r#"<operations><op id="{id}-check" name="monitor" interval="5s"/></operations>"#
        );
        add(
            "resources",
            format!(
                r#"<primitive id="{id}" class="ocf" provider="beside" type="Storm">{monitor}</primitive>"#
            ),
        );
        add(
            "constraints",
            format!(r#"<rsc_location id="{id}-home" rsc="{id}" node="{node}" score="50"/>"#),
        );
    }
    items
}
