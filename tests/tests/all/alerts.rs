//! Tests alerts and metrics of a cluster: which events agents receive, that a hanging agent delays nothing, and the metrics
//! before and after a failure.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tests::{
    cluster::{Cluster, NODES, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations><op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;

/// Writes its variables as a line to a file of its node. It uses a single write, because several agents may write at once.
const TELLS: &str = "line=$(env | grep '^CRM_alert_\\|^mood=' | sort | tr '\\n' '|')\necho \"$line\" >> /run/lab/agents/told.$(hostname)";

/// The variables of an event as an agent received them.
type Alert = BTreeMap<String, String>;

struct Alerted {
    cluster: Cluster,
}

impl Alerted {
    fn up(program: &Path, agents: &[(&str, &str)], alerts: &str) -> Self {
        let alerted = Self {
            cluster: Cluster::with(program, &[], WEB, ""),
        };
        for (name, body) in agents {
            let path = alerted.shared(name);
            fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        // Agents run as a user that must not create files there.
        let files = NODES.map(|node| format!("told.{node}"));
        for name in files.iter().map(String::as_str).chain(["alerts.log"]) {
            let path = alerted.shared(name);
            fs::write(&path, "").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o666)).unwrap();
        }
        alerted.on(
            "alpha",
            &format!(
                "cibadmin --create --scope configuration --xml-text '<alerts>{alerts}</alerts>'"
            ),
        );
        alerted
    }

    fn shared(&self, name: &str) -> PathBuf {
        self.cluster.lab.dir().join("shared/agents").join(name)
    }

    fn on(&self, node: &str, command: &str) -> String {
        self.cluster.on(node, command)
    }

    fn log(&self, node: &str) -> String {
        self.cluster.lab.log(node)
    }

    /// Returns the events that the agents of a node received.
    fn received(&self, node: &str) -> Vec<Alert> {
        let text = fs::read_to_string(self.shared(&format!("told.{node}"))).unwrap_or_default();
        let lines = text.lines().filter(|l| !l.is_empty());
        let variable = |v: &str| {
            let (name, value) = v.split_once('=')?;
            let name = name.strip_prefix("CRM_alert_").unwrap_or(name);
            Some((name.to_owned(), value.to_owned()))
        };
        lines
            .map(|l| l.split('|').filter_map(variable).collect())
            .collect()
    }

    /// Returns the events with these values, each as `name=value`.
    fn about(&self, node: &str, wanted: &[(&str, &str)]) -> Vec<Alert> {
        let fits = |t: &Alert| {
            let has = |(name, value): &(&str, &str)| t.get(*name).is_some_and(|v| v == value);
            wanted.iter().all(has)
        };
        let mut alerts = self.received(node);
        alerts.retain(fits);
        alerts
    }

    /// Waits until a node has received this event exactly once, and returns it.
    fn once(&self, node: &str, wanted: &[(&str, &str)]) -> Alert {
        eventually(&format!("{node} is told {wanted:?}"), || {
            !self.about(node, wanted).is_empty()
        });
        let alerts = self.about(node, wanted);
        assert_eq!(alerts.len(), 1, "{alerts:?}");
        alerts.into_iter().next().unwrap()
    }

    fn coordinator(&self) -> &'static str {
        let text = self.on("alpha", "crmadmin -D");
        let named = NODES.into_iter().find(|n| text.contains(n));
        named.unwrap_or_else(|| panic!("{text}"))
    }

    fn others(&self, than: &str) -> [&'static str; 2] {
        let others: Vec<&'static str> = NODES.into_iter().filter(|n| *n != than).collect();
        others.try_into().unwrap()
    }
}

const ALL: &str = r#"<alert id="all" path="/run/lab/agents/tells">
    <select><select_attributes><attribute id="sel-ping" name="ping"/></select_attributes><select_fencing/><select_nodes/><select_resources/></select>
    <instance_attributes id="all-i"><nvpair id="all-mood" name="mood" value="calm"/></instance_attributes>
    <recipient id="all-r" value="ops"/></alert>
    <alert id="file" path="/run/lab/agents/alert_file.sh"><recipient id="file-r" value="/run/lab/agents/alerts.log"/></alert>"#;

/// Returns the agent that we ship.
fn file_agent() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../agents/alerts/alert_file.sh");
    fs::read_to_string(path).unwrap()
}

// Long: all checks share one cluster, which takes seconds to start.
#[test]
#[ignore = "needs a lab"]
fn every_node_is_told_what_concerns_it_and_once() {
    let Some(program) = executable("alerts") else {
        return;
    };
    let agents = [("tells", TELLS), ("alert_file.sh", &file_agent())];
    let alerted = Alerted::up(&program, &agents, ALL);
    let home = alerted.cluster.place("web");
    let others = alerted.others(&home);

    alerted.on("alpha", "attrd_updater -n ping -U 42 -N beta");
    alerted.on("alpha", "attrd_updater -n silence -U 42 -N beta");
    let coordinator = alerted.coordinator();
    let alert = alerted.once(coordinator, &[("kind", "attribute")]);
    let expected = [
        ("attribute_name", "ping"),
        ("attribute_value", "42"),
        ("node", "beta"),
        ("recipient", "ops"),
        ("mood", "calm"),
    ];
    for (name, value) in expected {
        assert_eq!(alert[name], value, "{alert:?}");
    }
    for node in alerted.others(coordinator) {
        assert!(alerted.about(node, &[("kind", "attribute")]).is_empty());
    }

    // Stop the service without the cluster's knowledge.
    alerted.cluster.lab.agent(&home, "web", "stop").succeeds();
    let failed = [("kind", "resource"), ("task", "monitor"), ("rc", "7")];
    let alert = alerted.once(&home, &failed);
    assert_eq!(alert["rsc"], "web");
    assert_eq!(alert["interval"], "1000");
    assert_eq!(alert["target_rc"], "0");
    assert_eq!(alert["status"], "0");
    assert_eq!(alert["desc"], "not running");
    assert_eq!(alert["node"], home);
    let epoch: u64 = alert["timestamp_epoch"].parse().unwrap();
    assert!(epoch > 1_700_000_000, "{alert:?}");
    assert_eq!(alert["timestamp_usec"].len(), 6);
    assert_eq!(
        alert["timestamp"].len(),
        "12:34:56.123456".len(),
        "{alert:?}"
    );
    alerted.once(&home, &[("kind", "resource"), ("task", "stop")]);
    alerted.once(&home, &[("kind", "resource"), ("task", "start")]);
    alerted.cluster.rest();
    for node in others {
        let alerts = alerted.about(node, &[("kind", "resource")]);
        assert!(alerts.is_empty(), "{node} ran nothing: {alerts:?}");
    }

    alerted.cluster.lab.must("kill", &[&home, "--keep"]);
    for node in others {
        let alert = alerted.once(node, &[("kind", "fencing")]);
        assert_eq!(alert["node"], home);
        assert_eq!(alert["task"], "reboot");
        assert_eq!(alert["rc"], "0");
        assert!(
            alert["desc"].contains(&format!("reboot of {home}")),
            "{alert:?}"
        );
        let lost = [("kind", "node"), ("node", home.as_str()), ("desc", "lost")];
        alerted.once(node, &lost);
    }
    eventually("the service runs elsewhere", || {
        let saw_start = |node: &&str| {
            !alerted
                .about(node, &[("task", "start"), ("rsc", "web")])
                .is_empty()
        };
        others.iter().any(saw_start)
    });
    alerted.cluster.lab.must("on", &[&home]);
    for node in others {
        let back = [
            ("kind", "node"),
            ("node", home.as_str()),
            ("desc", "member"),
        ];
        alerted.once(node, &back);
    }
    alerted.cluster.rest();
    for node in others {
        assert_eq!(alerted.about(node, &[("kind", "fencing")]).len(), 1);
        let alerts = alerted.received(node);
        let numbers: Vec<u64> = alerts
            .iter()
            .map(|t| t["node_sequence"].parse().unwrap())
            .collect();
        let mut sorted = numbers.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!(
            sorted.len(),
            numbers.len(),
            "each event has its own number: {alerts:?}"
        );
    }
    let fenced = alerted.about(&home, &[("kind", "fencing")]);
    assert!(
        fenced.is_empty(),
        "its own fencing is no news to it: {fenced:?}"
    );

    let file = fs::read_to_string(alerted.shared("alerts.log")).unwrap();
    for part in [
        format!("monitor every 1000 ms of web on {home} FAILED: not running"),
        format!("node {home} is lost"),
        format!("fencing of {home}, exit code 0"),
    ] {
        assert!(file.contains(&part), "{part} in {file}");
    }
}

const HANGS: &str = r#"<alert id="hangs" path="/run/lab/agents/hangs"><meta_attributes id="h-m"><nvpair id="h-t" name="timeout" value="2s"/></meta_attributes></alert>
    <alert id="gone" path="/run/lab/agents/nowhere"/>
    <alert id="tells" path="/run/lab/agents/tells"/>"#;

#[test]
#[ignore = "needs a lab"]
fn a_hung_agent_is_ended_at_its_time_and_delays_nothing() {
    let Some(program) = executable("hung alert agents") else {
        return;
    };
    let hangs = "trap '' TERM\necho 'dialling the modem' >&2\nsleep 876543 &\nsleep 876543";
    let agents = [("hangs", hangs), ("tells", TELLS)];
    let alerted = Alerted::up(&program, &agents, HANGS);
    let home = alerted.cluster.place("web");
    let before = Instant::now();
    alerted.cluster.lab.agent(&home, "web", "stop");
    alerted.once(&home, &[("task", "monitor"), ("rc", "7")]);
    alerted.once(&home, &[("task", "start")]);
    let took = before.elapsed();
    // This is enough for a monitor's interval, a stop and a start. Several calls of the hanging agent are still running.
    assert!(took < Duration::from_secs(6), "{took:?}");
    assert_eq!(alerted.cluster.place("web"), home);
    eventually("the hung agent is ended and named", || {
        let log = alerted.log(&home);
        log.lines().any(|l| {
            l.contains("alert hangs")
                && l.contains("did not end within 2000 ms")
                && l.contains("dialling the modem")
        })
    });
    eventually("nothing of it is left", || {
        let left = alerted.cluster.lab.sh(&home, "pgrep -f '[s]leep 876543'");
        left.code == Some(1)
    });
    let log = alerted.log(&home);
    let missing: Vec<&str> = log
        .lines()
        .filter(|l| l.contains("alert gone") && l.contains("nowhere"))
        .collect();
    assert_eq!(missing.len(), 1, "logged once: {missing:?}");
    let lost = NODES.iter().any(|n| alerted.log(n).contains(": lost"));
    assert!(!lost, "no node was considered lost");
}

const FLOODED: &str = r#"<alert id="hangs" path="/run/lab/agents/hangs"><select><select_attributes/></select></alert>
    <alert id="tells" path="/run/lab/agents/tells"/>"#;

#[test]
#[ignore = "needs a lab"]
fn more_events_than_an_agent_can_take_are_dropped_and_said() {
    let Some(program) = executable("a flood of alerts") else {
        return;
    };
    let agents = [("hangs", "sleep 765432"), ("tells", TELLS)];
    let alerted = Alerted::up(&program, &agents, FLOODED);
    let home = alerted.cluster.place("web");
    let others = alerted.others(&home);
    let flood = "for i in $(seq 300); do attrd_updater -n flood -U $i || exit 1; done";
    alerted.on(others[0], flood);
    let coordinator = alerted.coordinator();
    eventually("the coordinator says that it drops events", || {
        let log = alerted.log(coordinator);
        log.lines()
            .any(|l| l.contains("events are dropped") && l.contains("hangs"))
    });
    for node in NODES {
        let lost = alerted.log(node).contains(": lost");
        assert!(!lost, "{node} considered no node lost");
    }
    let before = Instant::now();
    alerted.cluster.lab.must("kill", &[&home, "--keep"]);
    eventually("the service runs elsewhere and that is told", || {
        let saw_start = |node: &&str| {
            !alerted
                .about(node, &[("task", "start"), ("rsc", "web")])
                .is_empty()
        };
        others.iter().any(saw_start)
    });
    let took = before.elapsed();
    assert!(took < Duration::from_secs(8), "{took:?}");
    for node in others {
        alerted.once(node, &[("kind", "fencing"), ("node", &home)]);
    }
}

/// Returns the value of a sample, if it exists.
fn figure(text: &str, sample: &str) -> Option<f64> {
    let line = text.lines().find_map(|l| l.strip_prefix(sample));
    line.and_then(|rest| rest.trim().parse().ok())
}

#[test]
#[ignore = "needs a lab"]
fn a_scrape_shows_a_failure() {
    let Some(program) = executable("metrics") else {
        return;
    };
    let alerted = Alerted::up(&program, &[("tells", TELLS)], ALL_TELLS);
    let home = alerted.cluster.place("web");
    let off = alerted
        .cluster
        .lab
        .sh(&home, "curl -sS http://127.0.0.1:9664/metrics");
    assert_ne!(off.code, Some(0), "off unless asked for: {}", off.text);
    for node in NODES {
        let config = "/run/node/etc/systole.toml";
        alerted.on(
            node,
            &format!("printf '\\n[metrics]\\nlisten = \"127.0.0.1:9664\"\\n' >> {config}"),
        );
        // Its supervisor restarts it.
        alerted.on(node, "kill -KILL $(pgrep -f '^crmd --config')");
        eventually("metrics", || scrape(&alerted, node).is_some());
    }
    let online = |node: &&str| format!("systole_member{{node=\"{node}\",state=\"online\"}}");
    eventually("every member is shown", || {
        let text = scrape(&alerted, &home).unwrap_or_default();
        let shown = |node| figure(&text, &online(node)) == Some(1.0);
        NODES.iter().all(shown) && figure(&text, "systole_quorate") == Some(1.0)
    });
    alerted.cluster.rest();
    let before = scrape(&alerted, &home).unwrap();
    let value = |text: &str, sample: &str| {
        figure(text, sample).unwrap_or_else(|| panic!("{sample} is missing in\n{text}"))
    };
    assert_eq!(value(&before, "systole_quorate"), 1.0);
    assert!(value(&before, "systole_raft_term") >= 1.0);
    assert!(value(&before, "systole_raft_applied_index") >= 1.0);
    let started = format!("systole_resources{{node=\"{home}\",state=\"started\"}}");
    assert!(value(&before, &started) >= 1.0);
    let failures = format!("systole_fail_count{{node=\"{home}\",resource=\"web\"}}");
    assert_eq!(figure(&before, &failures), None);

    alerted.cluster.lab.agent(&home, "web", "stop");
    alerted.once(&home, &[("task", "monitor"), ("rc", "7")]);
    alerted.once(&home, &[("task", "start")]);
    alerted.cluster.rest();
    let after = scrape(&alerted, &home).unwrap();
    assert_eq!(value(&after, &failures), 1.0);
    let failed = "systole_operations_total{operation=\"monitor\",result=\"failed\"}";
    assert!(value(&after, failed) >= 1.0);
    let starts = "systole_operations_total{operation=\"start\",result=\"ok\"}";
    assert!(value(&after, starts) >= 1.0);
    assert!(value(&after, "systole_alerts_total{alert=\"tells\"}") >= 3.0);
    let head = alerted.on(
        &home,
        "curl -sS -i http://127.0.0.1:9664/metrics | head -20",
    );
    assert!(head.contains("text/plain; version=0.0.4"), "{head}");
    let refused = "curl -sS -o /dev/null -w '%{http_code}' ";
    let post = alerted.on(
        &home,
        &format!("{refused} -d x http://127.0.0.1:9664/metrics"),
    );
    assert_eq!(post, "405");
    let other = alerted.on(&home, &format!("{refused} http://127.0.0.1:9664/"));
    assert_eq!(other, "404");

    alerted.cluster.lab.must("kill", &[&home]);
    let others = alerted.others(&home);
    for node in others {
        eventually("the fencing is counted", || {
            let text = scrape(&alerted, node).unwrap_or_default();
            let sample = "systole_fencing_total{action=\"reboot\",result=\"confirmed\"}";
            figure(&text, sample) == Some(1.0)
        });
    }
    // A node that reads of the fencing before it has noticed the loss itself counts none.
    let noticed = others.iter().any(|node| {
        let text = scrape(&alerted, node).unwrap_or_default();
        value(&text, "systole_member_losses_total") >= 1.0
    });
    assert!(noticed, "the coordinator has noticed the loss");
    let committed = others.iter().any(|node| {
        let text = scrape(&alerted, node).unwrap_or_default();
        value(&text, "systole_commit_duration_seconds_count") >= 2.0
    });
    assert!(
        committed,
        "the coordinator has committed an intent and a result"
    );
}

const ALL_TELLS: &str = r#"<alert id="tells" path="/run/lab/agents/tells"/>"#;

fn scrape(alerted: &Alerted, node: &str) -> Option<String> {
    let curl = "curl -sSf --max-time 5 http://127.0.0.1:9664/metrics";
    let ended = alerted.cluster.lab.sh(node, curl);
    (ended.code == Some(0)).then_some(ended.text)
}
