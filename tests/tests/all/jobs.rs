//! Tests that a job's run is made once, whichever node has the job.

#![allow(clippy::unwrap_used)] // nothing here but tests

use std::{
    fs,
    time::{SystemTime, UNIX_EPOCH},
};
use tests::{
    Wait,
    cluster::{Cluster, eventually, other},
    executable,
};

/// A run lasts until it is given its exit code.
const COMMAND: &str = "uname -n >>/run/lab/runs; until [ -s /run/lab/code ]; do sleep 0.1; done; exit $(cat /run/lab/code)";
/// A record from long ago, so that a run has been missed.
const OLD_RECORD: &str = r#"<cluster_property_set id="report-systole-last-run">
    <nvpair id="old" name="report-systole-last-run" value="until=1000"/></cluster_property_set>"#;

#[test]
#[ignore = "needs a lab"]
fn an_interrupted_run_is_repeated_and_one_that_has_ended_is_not() {
    let Some(program) = executable("the runs of a job") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], "", "");
    let runs = || {
        let text = fs::read_to_string(cluster.lab.dir().join("shared/runs"));
        Vec::from_iter(text.unwrap_or_default().lines().map(str::to_owned))
    };
    let has_record = || cluster.run("cibadmin --query").contains("systole-last-run");
    let shows = |words: &str| {
        let status = || cluster.lab.sh("alpha", "systole status").text;
        Wait::USUAL.until_or_show(words, || status().contains(words), status);
    };
    // Many times of this interval have passed, and the next is weeks away.
    let now_s = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs();
    let every_s = now_s / 100 - 1;
    cluster.run(&format!(
        "cibadmin --create --scope crm_config --xml-text '{OLD_RECORD}'"
    ));
    cluster.on(
        "gamma",
        &format!("systole service add report --every {every_s}s --command '{COMMAND}' --op monitor.interval=1s --yes --hold 0"),
    );
    eventually("the missed run is made up", || runs() == ["gamma"]);

    cluster.crash("gamma", "the run is repeated", || runs().len() == 2);
    cluster.wait_all_online("alpha");
    let second = runs().remove(1);
    cluster.lab.share("code", "3");
    shows("exit code 3");
    let third = other(&second);
    cluster.run(&format!(
        "systole service move report {third} --yes --hold 0"
    ));
    shows(&format!("the last run has failed on {second}"));

    cluster.run("systole service stop report --yes");
    assert!(!has_record());
    cluster.run("systole service start report --yes --hold 0");
    eventually("the record begins anew", has_record);
    cluster.run("crm_attribute -n maintenance-mode -v true");
    cluster
        .lab
        .sh("alpha", "systole service remove report --yes")
        .ends(113, &["would not stop, and nothing was changed"]);
    cluster.run("crm_attribute -n maintenance-mode -D && systole service remove report --yes");
    assert!(!has_record());
    assert_eq!(runs(), ["gamma", &second]);
}
