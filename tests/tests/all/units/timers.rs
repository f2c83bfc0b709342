//! A timer's run is made once, whichever node has the timer.

use super::Units;
use std::fs;
use tests::{Wait, cluster::eventually, executable, hosts::Hosts};

/// A run lasts until it is given its exit code.
const SERVICE: &str = "[Service]\nType=oneshot\n\
    ExecStart=/bin/sh -c 'uname -n >>/run/lab/runs; until [ -s /run/lab/code ]; do sleep 0.1; done; exit $$(cat /run/lab/code)'\n";
/// Its only times are long past, and far ahead.
const TIMER: &str = "[Timer]\\nOnCalendar=2001-01-01\\nOnCalendar=2099-01-01\\nAccuracySec=1s\\n";
/// A record from before the first time, so that a run has been missed.
const OLD_RECORD: &str = r#"<cluster_property_set id="bills-systole-last-run">
    <nvpair id="old" name="bills-systole-last-run" value="until=1000"/></cluster_property_set>"#;

#[test]
#[ignore = "slow: boots three hosts, and moves a timer twice"]
fn an_interrupted_run_of_a_timer_is_repeated_and_one_that_has_ended_is_not() {
    let test = "the runs of a timer";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("timers");
    hosts.configure("");
    let units = Units(hosts);
    units.install("bills", SERVICE);
    units.everywhere(&format!(
        "printf '{TIMER}' >/etc/systemd/system/bills.timer"
    ));
    let (hosts, shared) = (&units.0, units.0.lab.dir().join("shared"));
    let runs = || fs::read_to_string(shared.join("runs")).unwrap_or_default();
    let order = |words: &str| hosts.on("alpha", &format!("systole service {words} --yes --hold 0"));
    let is_reported = || {
        let status = || hosts.sh("alpha", "systole status").text;
        let words = "the last run has failed on beta: see 'journalctl -u bills.service' there";
        Wait::USUAL.until_or_show(words, || status().contains(words), status);
    };
    hosts.on(
        "alpha",
        &format!("cibadmin --create --scope crm_config --xml-text '{OLD_RECORD}'"),
    );
    order("add bills --template job --unit bills.timer --op monitor.interval=1s");
    eventually("the missed run is made up", || runs() == "alpha\n");

    order("move bills beta");
    eventually("the run is repeated", || runs() == "alpha\nbeta\n");
    let state = hosts.on("alpha", "systemctl show --value -p MainPID bills.service");
    assert_eq!(state.trim(), "0", "the first run goes on");
    fs::write(shared.join("code"), "3").unwrap();
    is_reported();
    order("move bills alpha");
    is_reported();

    order("stop bills");
    let configuration = hosts.on("alpha", "cibadmin --query");
    assert!(!configuration.contains("last-run"), "{configuration}");
    assert_eq!(runs(), "alpha\nbeta\n");
}
