//! Tests `systole explain` on small clusters: its answers, and that its remedies really change the outcome.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use expect_test::expect_file;
use serde_json::Value;

/// A cluster, a question, and what the answer must contain.
struct Case {
    name: &'static str,
    resource: &'static str,
    on: Option<&'static str>,
    /// Whether the question is why it is (not) promoted.
    promoted: bool,
    /// Scores by node.
    scores: &'static [(&'static str, &'static str)],
    /// The reason that blocks it, the node (`None`: everywhere), and the id it names.
    blocker: (&'static str, Option<&'static str>, Option<&'static str>),
    /// The first remedy, in the form of `--if`.
    remedy: &'static [&'static str],
    /// Where the resource runs after that.
    after: &'static [&'static str],
}

const CASES: &[Case] = &[
    Case {
        name: "location-rule",
        resource: "web",
        on: Some("beta"),
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "-INFINITY")],
        blocker: ("location", Some("beta"), Some("web-needs-a-fast-disk")),
        remedy: &["without web-needs-a-fast-disk"],
        after: &["beta"],
    },
    Case {
        name: "ban-for-a-while",
        resource: "web",
        on: Some("alpha"),
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "-INFINITY")],
        blocker: ("location", Some("alpha"), Some("cli-ban-web-on-alpha")),
        remedy: &["without cli-ban-web-on-alpha"],
        after: &["alpha"],
    },
    Case {
        name: "migration-threshold",
        resource: "web",
        on: Some("alpha"),
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "0")],
        blocker: ("fail-count", Some("alpha"), Some("fail-count-web")),
        remedy: &["forget-failures web alpha"],
        after: &["alpha"],
    },
    Case {
        name: "anti-colocation",
        resource: "cache",
        on: None,
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "0")],
        blocker: ("colocation", Some("alpha"), Some("cache-not-with-db")),
        remedy: &["without cache-not-with-db"],
        after: &["alpha"],
    },
    Case {
        name: "colocation-with-stopped",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "-INFINITY")],
        blocker: ("colocation", Some("beta"), Some("web-with-db")),
        remedy: &["meta db target-role=Started"],
        after: &["alpha"],
    },
    Case {
        name: "stickiness",
        resource: "web",
        on: Some("beta"),
        promoted: false,
        scores: &[("alpha", "200"), ("beta", "100")],
        blocker: ("lower-score", Some("beta"), None),
        remedy: &["move web beta"],
        after: &["beta"],
    },
    Case {
        name: "standby",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "-INFINITY")],
        blocker: ("node-standby", Some("alpha"), None),
        remedy: &["unstandby alpha"],
        after: &["alpha"],
    },
    Case {
        name: "ordering",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "0")],
        blocker: ("ordering", None, Some("db-then-web")),
        remedy: &["without db-needs-storage"],
        after: &["beta"],
    },
    Case {
        name: "group-stopped",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "-INFINITY")],
        blocker: ("target-role", None, Some("target-role")),
        remedy: &["meta shop target-role=Started"],
        after: &["alpha"],
    },
    Case {
        name: "too-little-room",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "-INFINITY")],
        blocker: ("utilization", Some("beta"), None),
        remedy: &["capacity alpha memory=4096"],
        after: &["alpha"],
    },
    Case {
        name: "ticket",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "-INFINITY")],
        blocker: ("ticket", None, Some("web-needs-site")),
        remedy: &["ticket-grant site"],
        after: &["alpha"],
    },
    Case {
        name: "no-quorum",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "0"), ("gamma", "0")],
        blocker: ("no-quorum", None, Some("no-quorum-policy")),
        remedy: &["node-online beta", "quorum yes"],
        after: &["alpha"],
    },
    Case {
        name: "stop-failed",
        resource: "db",
        on: Some("beta"),
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "100")],
        blocker: ("failure-block", None, None),
        remedy: &["cleanup db alpha"],
        after: &["beta"],
    },
    Case {
        name: "clone-max",
        resource: "cache-clone",
        on: Some("gamma"),
        promoted: false,
        scores: &[("alpha", "1"), ("beta", "1"), ("gamma", "-INFINITY")],
        blocker: ("clone-max", Some("gamma"), Some("clone-max")),
        remedy: &["meta cache-clone clone-max=3"],
        after: &["alpha", "beta", "gamma"],
    },
    Case {
        name: "two-things",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "-INFINITY")],
        blocker: ("location", Some("beta"), Some("web-not-on-beta")),
        remedy: &["unstandby alpha", "capacity alpha memory=4096"],
        after: &["alpha"],
    },
    Case {
        name: "fencing",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "0")],
        blocker: ("node-unclean", Some("alpha"), None),
        remedy: &["fenced alpha"],
        after: &["beta"],
    },
    Case {
        name: "promotable",
        resource: "db-clone",
        on: Some("beta"),
        promoted: true,
        scores: &[("alpha", "21"), ("beta", "11"), ("gamma", "1")],
        blocker: ("promoted-max", Some("beta"), Some("promoted-max")),
        remedy: &["promote db-clone beta"],
        after: &["alpha", "beta", "gamma"],
    },
    Case {
        name: "health",
        resource: "web",
        on: Some("alpha"),
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "0")],
        blocker: ("node-health", Some("alpha"), Some("node-health-strategy")),
        remedy: &["no-attribute alpha #health-disk"],
        after: &["alpha"],
    },
    Case {
        name: "unmanaged",
        resource: "web",
        on: None,
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "0")],
        blocker: ("unmanaged", None, Some("is-managed")),
        remedy: &["meta web is-managed=true"],
        after: &["alpha"],
    },
    Case {
        name: "wrong-address",
        resource: "server",
        on: None,
        promoted: false,
        scores: &[("alpha", "-INFINITY"), ("beta", "-INFINITY")],
        blocker: ("group-member", Some("beta"), None),
        remedy: &["cleanup address alpha"],
        after: &["alpha"],
    },
    Case {
        name: "group-member",
        resource: "server",
        on: Some("beta"),
        promoted: false,
        scores: &[("alpha", "0"), ("beta", "-INFINITY")],
        blocker: ("group-member", Some("beta"), None),
        remedy: &["move address beta"],
        after: &["beta"],
    },
];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/explain")
}

fn document(name: &str) -> PathBuf {
    folder().join(format!("{name}.xml"))
}

/// Runs one of our programs; returns exit code and output.
fn run(tool: &str, args: &[&str], cib: &Path) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_systole"))
        .arg(tool)
        .args(args)
        .env_clear()
        .env("TZ", "UTC")
        .env("CIB_file", cib)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    (output.status.code(), stdout)
}

impl Case {
    fn question(&self) -> Vec<&'static str> {
        let mut args = vec![self.resource];
        args.extend(self.on.iter().flat_map(|node| ["--on", node]));
        args.extend(self.promoted.then_some("--promoted"));
        args
    }

    fn ask(&self, cib: &Path) -> Value {
        let mut args = self.question();
        args.push("--json");
        let (code, output) = run("explain", &args, cib);
        assert_eq!(code, Some(0), "{}: {output}", self.name);
        serde_json::from_str(&output).unwrap()
    }
}

fn texts(value: &Value, key: &str) -> Vec<String> {
    let all = value.as_array().into_iter().flatten();
    all.filter_map(|v| v[key].as_str().map(str::to_owned))
        .collect()
}

#[test]
fn answers_for_people() {
    for case in CASES {
        let (code, output) = run("explain", &case.question(), &document(case.name));
        assert_eq!(code, Some(0), "{}", case.name);
        expect_file![folder().join(format!("{}.txt", case.name))].assert_eq(&output);
    }
}

#[test]
fn answers_name_ids_nodes_scores_and_the_blocker() {
    for case in CASES {
        let answer = case.ask(&document(case.name));
        let nodes = answer["nodes"].as_array().unwrap();
        let scores: Vec<(&str, &str)> = nodes
            .iter()
            .map(|n| (n["node"].as_str().unwrap(), n["score"].as_str().unwrap()))
            .collect();
        assert_eq!(scores, case.scores, "{}", case.name);
        let (why, node, id) = case.blocker;
        let blockers = match node {
            None => &answer["blockers"],
            Some(node) => {
                let rows = if case.promoted { "promotion" } else { "nodes" };
                let rows = answer[rows].as_array().unwrap();
                &rows.iter().find(|n| n["node"] == node).unwrap()["blockers"]
            }
        };
        let found = blockers
            .as_array()
            .unwrap()
            .iter()
            .find(|b| b["why"] == why);
        let found = found.unwrap_or_else(|| panic!("{}: {blockers:#}", case.name));
        assert_eq!(found["id"].as_str(), id, "{}", case.name);
        let first = &answer["remedies"][0];
        assert_eq!(texts(&first["steps"], "if"), case.remedy, "{}", case.name);
        assert_eq!(texts(&first["after"], "node"), case.after, "{}", case.name);
    }
}

/// Applies a remedy: with its commands if they all work on a file, otherwise with `--if`. Returns whether it used commands.
fn carry_out(remedy: &Value, cib: &Path) -> bool {
    let steps = remedy["steps"].as_array().unwrap();
    let on_file = steps.iter().all(|step| step["works_on_file"] == true);
    if on_file {
        for step in steps {
            let words: Vec<&str> = step["command"]
                .as_array()
                .unwrap()
                .iter()
                .map(|word| word.as_str().unwrap())
                .collect();
            let (code, output) = run(words[0], &words[1..], cib);
            assert_eq!(code, Some(0), "{words:?}: {output}");
        }
    } else {
        let mut args: Vec<String> = Vec::new();
        for supposed in texts(&remedy["steps"], "if") {
            args.extend(["--if".to_owned(), supposed]);
        }
        let file = cib.display().to_string();
        args.extend(["--save-input".to_owned(), file.clone()]);
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let (code, output) = run("explain", &args, cib);
        assert_eq!(code, Some(0), "{output}");
    }
    on_file
}

/// Returns the state of a resource after the transition, according to `crm_simulate`.
fn simulated(cib: &Path, resource: &str) -> String {
    let file = cib.display().to_string();
    let (code, output) = run("crm_simulate", &["-x", &file, "-S"], cib);
    assert_eq!(code, Some(0), "{output}");
    let (_, revised) = output.split_once("Revised Cluster Status:").unwrap();
    let name = resource.trim_end_matches("-clone");
    let mut lines = revised.lines().skip_while(|line| !line.contains(name));
    let own = lines.next().unwrap_or_default();
    if own.contains("Clone Set") {
        let below: Vec<&str> = lines.take(2).collect();
        below.join(" ")
    } else {
        own.to_owned()
    }
}

#[test]
fn every_remedy_changes_the_outcome() {
    let mut with_commands = 0;
    for case in CASES {
        let before = document(case.name);
        let answer = case.ask(&before);
        let remedies = answer["remedies"].as_array().unwrap();
        assert!(!remedies.is_empty(), "{}", case.name);
        for remedy in remedies {
            let dir = tempfile::tempdir().unwrap();
            let copy = dir.path().join("cib.xml");
            std::fs::copy(&before, &copy).unwrap();
            with_commands += usize::from(carry_out(remedy, &copy));
            let after = case.ask(&copy);
            let decided = &after["decided"];
            let expected = texts(&remedy["after"], "node");
            assert_eq!(
                texts(decided, "node"),
                expected,
                "{}: {remedy:#}",
                case.name
            );
            let places = |all: &Value| (texts(all, "node"), texts(all, "role"));
            let changed = places(decided) != places(&answer["decided"]);
            let waited = answer["waits"] != after["waits"];
            assert!(changed || waited, "{}: {remedy:#}", case.name);
            // Let `crm_simulate` confirm the outcome independently.
            let (was, is) = (
                simulated(&before, case.resource),
                simulated(&copy, case.resource),
            );
            assert!(was != is || waited, "{}: {is}", case.name);
            for node in &expected {
                assert!(is.contains(node.as_str()), "{}: {is}", case.name);
            }
        }
    }
    assert!(
        with_commands >= 15,
        "only {with_commands} remedies were typed"
    );
}

#[test]
fn suppositions() {
    let asked: &[(&str, &str, &[&str])] = &[
        (
            "stickiness",
            "if-node-offline",
            &["web", "--if", "node-offline alpha"],
        ),
        (
            "migration-threshold",
            "if-it-fails-again",
            &[
                "web",
                "--if",
                "resource-fail web beta",
                "--if",
                "meta web migration-threshold=1",
            ],
        ),
        (
            "ticket",
            "if-granted",
            &["web", "--if", "ticket-grant site"],
        ),
        (
            "anti-colocation",
            "if-standby",
            &["db", "--if", "standby alpha", "--if", "unstandby beta"],
        ),
        ("ordering", "everything", &[]),
        (
            "promotable",
            "promoted-there",
            &["db-clone", "--on", "alpha", "--promoted"],
        ),
    ];
    for (name, golden, args) in asked {
        let (code, output) = run("explain", args, &document(name));
        assert_eq!(code, Some(0), "{name}: {output}");
        expect_file![folder().join(format!("{golden}.txt"))].assert_eq(&output);
    }
    // `--if` only changes a copy.
    let text = std::fs::read_to_string(document("stickiness")).unwrap();
    assert!(!text.contains("crm_simulate"));
}

#[test]
fn what_a_lost_node_ran_is_not_said_to_run() {
    for name in [
        "lost-in-maintenance",
        "lost-without-device",
        "lost-without-fencing",
    ] {
        let (_, output) = run("explain", &["web"], &document(name));
        expect_file![folder().join(format!("{name}.txt"))].assert_eq(&output);
        let (_, all) = run("explain", &[], &document(name));
        let line = output.lines().next().unwrap();
        assert!(all.contains(line), "{name}: {all}");
        assert!(!all.contains("Every resource runs"), "{name}: {all}");
    }
}

#[test]
fn what_runs_needs_no_change() {
    let (_, output) = run("explain", &["server"], &document("group-member"));
    assert!(output.contains("site-likes-alpha"), "{output}");
    assert!(!output.contains("No single change"), "{output}");
}

#[test]
fn what_is_asked_wrongly_is_told() {
    let cib = document("standby");
    for (args, code) in [
        (&["nothing"][..], 105),
        (&["web", "--on", "delta"], 105),
        (&["web", "--if", "explode alpha"], 64),
        (&["web", "--if", "node-offline delta"], 105),
        (&["web", "--if", "without nothing"], 105),
        (&["--on", "alpha"], 64),
        (&["web", "-t", "yesterday-ish"], 64),
    ] {
        let (got, output) = run("explain", args, &cib);
        assert_eq!(got, Some(code), "{args:?}: {output}");
    }
}

#[test]
fn for_programs_and_in_the_field_s_tool() {
    let cib = document("standby");
    let (_, output) = run("explain", &["web", "--output-as=xml"], &cib);
    let result = cib::Element::parse(&output).unwrap();
    let explanation = result.child("explanation").unwrap();
    assert_eq!(explanation.attr("resource"), Some("web"));
    let row = explanation.children_named("node").next().unwrap();
    let blocker = row.child("blocker").unwrap();
    assert_eq!(
        (row.attr("name"), blocker.attr("why")),
        (Some("alpha"), Some("node-standby"))
    );
    let remedy = explanation.child("remedy").unwrap();
    let step = remedy.child("step").unwrap();
    assert_eq!(step.attr("command"), Some("crm_standby -N alpha -D"));

    let answer = CASES
        .iter()
        .find(|c| c.name == "promotable")
        .unwrap()
        .ask(&document("promotable"));
    let rows = answer["promotion"].as_array().unwrap();
    let describe = |row: &Value| {
        let parts = row["contributions"].as_array().unwrap().iter();
        let parts = parts.map(|p| {
            let id = p["id"].as_str().unwrap_or_default();
            format!("{} {id}", p["amount"].as_str().unwrap())
        });
        let score = row["score"].as_str().unwrap();
        let parts = parts.collect::<Vec<_>>().join(", ");
        format!("{}: {score} = {parts}", row["node"].as_str().unwrap())
    };
    let lines: Vec<String> = rows.iter().map(describe).collect();
    assert_eq!(lines[0], "alpha: 20 = 20 master-db");
    assert_eq!(lines[1], "beta: 15 = 10 master-db, 5 db-promoted-on-beta");

    let (_, plain) = run("crm_resource", &["--why", "-r", "web"], &cib);
    assert_eq!(plain, "Resource web is not running\n");
    let (_, more) = run("crm_resource", &["--why", "-r", "web", "-V"], &cib);
    assert!(more.starts_with(&plain), "{more}");
    assert!(
        more.contains("web-not-on-beta: location constraint"),
        "{more}"
    );
    assert!(more.contains("crm_standby -N alpha -D"), "{more}");
}

#[test]
fn a_promotion_in_progress_is_not_called_done() {
    let text = std::fs::read_to_string(document("promotable")).unwrap();
    let lines = text.lines().filter(|line| !line.contains(r#"rc-code="8""#));
    let lines = lines.map(|line| match line.contains("db_promote_0") {
        true => line
            .replace(
                r#"call-id="6" rc-code="0" op-status="0""#,
                r#"call-id="-1" rc-code="193" op-status="-1""#,
            )
            .replace(r#"transition-magic="0:0;"#, r#"transition-magic="-1:193;"#),
        false => line.to_owned(),
    });
    let place = crate::place::Place::with(&String::from_iter(lines));
    for (question, words) in [
        (
            "explain db-clone",
            "not yet promoted on alpha. But it is being promoted on alpha",
        ),
        (
            "explain db-clone --promoted",
            "db-clone will be promoted on alpha.",
        ),
        (
            "explain db-clone --promoted --on alpha",
            "db-clone will be promoted on alpha.",
        ),
    ] {
        let answer = crate::place::Answer::of(&mut place.command(question)).out;
        let first = answer.lines().next().unwrap();
        assert!(
            first.contains(words) && !first.contains("(promoted)"),
            "{answer}"
        );
    }
}

#[test]
fn nobody_is_told_to_give_a_copy_of_a_database_a_score() {
    let text = std::fs::read_to_string(document("promotable")).unwrap();
    let unscored = String::from_iter(text.lines().filter(|line| !line.contains("master-db")));
    let answer = |document: &str| {
        let question = "explain db-clone --promoted --on beta";
        let place = crate::place::Place::with(document);
        let output = place.command(question).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let advice = "-n master-db -v 10";
    let of_dummy = answer(&unscored.replace(r#"score="5""#, r#"score="0""#));
    assert!(of_dummy.contains(advice), "{of_dummy}");
    let redis = r#"provider="heartbeat" type="redis""#;
    let of_redis = answer(&unscored.replace(r#"provider="systole" type="Dummy""#, redis));
    assert!(of_redis.contains("no promotion score"), "{of_redis}");
    assert!(!of_redis.contains(advice), "{of_redis}");
}
