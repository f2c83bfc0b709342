//! A failure does not expire while the cluster is dealing with it.

use crate::small::{DUMMY, NO_PARAMETERS, NOW_S, Small, UUID};

const TIMEOUT_S: i64 = 30;
const POWER: &str = r#"<primitive id="power" class="stonith" type="lab"/>"#;
const MONITOR: &str = r#"<op id="m" name="monitor" interval="1s"/>"#;
/// The digest of its timeout.
const OF_MONITOR: &str = "4811cef7f7f94e3a35a70be7916cb2fd";

/// An operation on `web`: its name, interval, exit code, and how many seconds ago it began and ended.
type Call = (&'static str, u32, u8, [i64; 2]);

const FAILED_MONITOR: Call = ("monitor", 1000, 1, [110, 100]);
const STARTED: Call = ("start", 0, 0, [900, 900]);

/// The history of `web` on alpha. A failure gets the separate entry and, unless it is a probe, a fail count.
fn status(calls: &[Call], maker: &str) -> String {
    let (mut attributes, mut entries) = (String::new(), String::new());
    for (call, (operation, interval, rc, [began, ended])) in calls.iter().enumerate() {
        let is_probe = (*operation, *interval) == ("monitor", 0);
        let id = match (rc, interval) {
            (0, 0) => "last_0".to_owned(),
            (0, _) => format!("{operation}_{interval}"),
            _ => "last_failure_0".to_owned(),
        };
        let key = format!("{call}:1:{}:{maker}", if is_probe { 7 } else { 0 });
        let (at_s, took_ms) = (NOW_S - began, (began - ended) * 1000);
        let digest = if *interval == 0 {
            NO_PARAMETERS
        } else {
            OF_MONITOR
        };
        entries += &format!(
            r#"<lrm_rsc_op id="web_{id}" operation="{operation}" interval="{interval}" call-id="{call}" rc-code="{rc}" op-status="0"
            transition-key="{key}" transition-magic="0:{rc};{key}" last-rc-change="{at_s}" exec-time="{took_ms}" op-digest="{digest}"/>"#
        );
        if *rc != 0 && !is_probe {
            let (name, at_s) = (format!("web#{operation}_{interval}"), NOW_S - ended);
            attributes += &format!(
                r#"<nvpair id="f" name="fail-count-{name}" value="1"/><nvpair id="l" name="last-failure-{name}" value="{at_s}"/>"#
            );
        }
    }
    format!(r#"{attributes}|<lrm_resource id="web" {DUMMY}>{entries}</lrm_resource>"#)
}

/// Whether the failure is cleared, stopped or fenced, and in how many seconds the scheduler wants to look again.
fn decided(meta: &str, operations: &str, history: String) -> (Vec<String>, Option<i64>) {
    let pairs = format!("failure-timeout={TIMEOUT_S}s {meta}");
    let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
    let pairs =
        String::from_iter(pairs.map(|(name, value)| {
            format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#)
        }));
    let small = Small {
        nodes: &["alpha", "beta"],
        resources: &format!(
            r#"<primitive id="web" {DUMMY}><meta_attributes id="meta">{pairs}</meta_attributes><operations>{operations}</operations></primitive>{POWER}"#
        ),
        status: &[("alpha", history)],
        ..Small::default()
    };
    let decision = scheduler::schedule(&small.cib(), NOW_S);
    let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
    let mut done = Vec::from_iter(actions.map(|action| action.operation.clone()));
    done.retain(|operation| ["clear_failcount", "stop", "stonith"].contains(&&**operation));
    done.sort();
    (done, decision.recheck_at_s.map(|at_s| at_s - NOW_S))
}

fn done(meta: &str, operations: &str, calls: &[Call]) -> Vec<String> {
    decided(meta, operations, status(calls, UUID)).0
}

#[test]
fn an_old_failure_is_still_recovered() {
    assert_eq!(done("", MONITOR, &[STARTED, FAILED_MONITOR]), ["stop"]);
    assert_eq!(done("", MONITOR, &[("start", 0, 1, [110, 100])]), ["stop"]);
    assert_eq!(done("", "", &[("monitor", 0, 1, [110, 100])]), ["stop"]);
    let demoted = ("demote", 0, 0, [90, 90]);
    assert_eq!(done("", MONITOR, &[FAILED_MONITOR, demoted]), ["stop"]);
}

#[test]
fn an_old_failure_still_gets_its_node_fenced() {
    let failed_stop = ("stop", 0, 1, [110, 100]);
    assert_eq!(done("", "", &[STARTED, failed_stop]), ["stonith", "stop"]);
    let fences = MONITOR.replace("/>", r#" on-fail="fence"/>"#);
    let calls = [STARTED, FAILED_MONITOR];
    assert_eq!(done("", &fences, &calls), ["stonith", "stop"]);
}

#[test]
fn a_start_in_progress_does_not_expire() {
    let began = status(&[("start", 0, 0, [100, 100])], UUID);
    let pending = began.replace(
        r#"call-id="0" rc-code="0" op-status="0""#,
        r#"call-id="-1" rc-code="193" op-status="-1""#,
    );
    let pending = pending.replace(r#"magic="0:0;"#, r#"magic="-1:193;"#);
    assert_eq!(decided("target-role=Stopped", "", pending).0, ["stop"]);
}

#[test]
fn no_timer_interrupts_a_recovery() {
    let calls = [STARTED, ("monitor", 1000, 1, [1, 1])];
    let stopped = (vec!["stop".to_owned()], None);
    assert_eq!(decided("", MONITOR, status(&calls, UUID)), stopped);
}

#[test]
fn a_node_is_barred_for_the_whole_time_after_a_slow_stop() {
    let after = |meta, ended| {
        let calls = [FAILED_MONITOR, ("stop", 0, 0, [99, ended])];
        decided(meta, MONITOR, status(&calls, UUID))
    };
    let (bars, cleared) = ("migration-threshold=1", ["clear_failcount"]);
    assert_eq!(after(bars, 5), (vec![], Some(TIMEOUT_S - 5 + 1)));
    assert_eq!(after(bars, TIMEOUT_S + 1).0, cleared);
    assert_eq!(after("migration-threshold=2", 5).0, cleared);
}

#[test]
fn a_failure_expires_if_it_is_over_or_nothing_is_done_about_it() {
    let (cleared, failed) = (["clear_failcount"], [STARTED, FAILED_MONITOR]);
    let restarted = [FAILED_MONITOR, ("start", 0, 0, [5, 5])];
    assert_eq!(done("", MONITOR, &restarted), cleared);
    let fresh = status(&[STARTED, ("monitor", 1000, 1, [1, 1])], UUID);
    let unmanaged = decided("is-managed=false", MONITOR, fresh);
    assert_eq!(unmanaged, (vec![], Some(TIMEOUT_S)));
    let ignores = MONITOR.replace("/>", r#" on-fail="ignore"/>"#);
    assert_eq!(done("", &ignores, &failed), cleared);
}

#[test]
fn a_history_of_pacemaker_expires_as_it_does_there() {
    let maker = "0d9f6c1e-7a52-4c0b-9a55-3f1f6a1c2b77";
    let history = status(&[STARTED, FAILED_MONITOR], maker);
    assert_eq!(decided("", MONITOR, history).0, ["clear_failcount"]);
}
