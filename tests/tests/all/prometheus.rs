//! Tests the shipped alerting rules, and what a daemon serves, with Prometheus's own `promtool`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, process::Command, time::Duration};
use tests::{
    cluster::{Cluster, eventually},
    debian, executable, run,
};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/prometheus");

#[test]
#[ignore = "needs a lab"]
fn the_rules_report_the_first_fencing() {
    let (test, scratch) = ("rules for Prometheus", tempfile::tempdir().unwrap());
    let promtool = debian::file(
        test,
        "promtool prometheus",
        "/usr/bin/promtool",
        scratch.path(),
    );
    let Some((program, promtool)) = executable(test).zip(promtool) else {
        return;
    };
    let passes = |words: &str| {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("\"$0\" {words}")])
            .arg(&promtool);
        let ended = run(command.current_dir(EXAMPLE), Duration::from_secs(60));
        assert_eq!(ended.code, Some(0), "{words}: {}", ended.text);
    };
    passes("check rules --lint-fatal systole.rules.yml");
    passes("test rules systole.test.yml");

    let cluster = Cluster::with(&program, &[], "", "");
    cluster.on("alpha", r#"printf '[metrics]\nlisten = "127.0.0.1:9664"\n' >>"$SYSTOLE_CONFIG" && systole cluster restart"#);
    cluster.on("alpha", r#"cibadmin --create -o configuration -X '<alerts><alert id="mail" path="/bin/true"/></alerts>'"#);
    let scrape = || {
        cluster
            .lab
            .sh(
                "alpha",
                "curl -s --noproxy '*' http://127.0.0.1:9664/metrics",
            )
            .text
    };
    eventually("an alert that was never called has a counter", || {
        scrape().contains(r#"systole_alerts_dropped_total{alert="mail"} 0"#)
    });
    let before = scrape();
    let fencings = r#"systole_fencing_total{action="off",result="confirmed"}"#;
    assert!(before.contains(&format!("{fencings} 0")), "{before}");
    cluster.rest();
    cluster.on("alpha", "stonith_admin --off gamma");
    eventually("it is counted", || {
        scrape().contains(&format!("{fencings} 1"))
    });

    cluster.add(r#"<primitive id="nowhere" class="ocf" provider="systole" type="Missing"/>"#);
    cluster.on(
        "alpha",
        "systole fence disable --node beta --for 1h --reason work",
    );
    eventually("a pause and an outage are shown", || {
        let text = scrape();
        text.contains(r#"systole_fencing_paused{node="beta"} 1"#)
            && text.contains(r#"systole_resource_down{resource="nowhere"} 1"#)
    });

    let rules = fs::read_to_string(format!("{EXAMPLE}/systole.rules.yml")).unwrap();
    let words = rules.split(|c: char| !c.is_alphabetic() && c != '_');
    for metric in words.filter(|word| word.starts_with("systole_")) {
        assert!(before.contains(&format!("# TYPE {metric} ")), "{metric}");
    }
}
