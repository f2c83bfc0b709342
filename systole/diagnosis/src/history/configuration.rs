//! Finds the changes of the configuration that concern a resource, in the history that every member holds.

use crate::view::in_service::ended_s;
use client::daemon::Daemon;
use protocol::{
    record::{History, Record, RecordKind},
    request::{Request, Response},
};
use recorder::says_deleted;
use scheduler::view::{ResourceIndex, View};

/// A configuration change at most this long before a failure may be its cause.
const SHORTLY_S: i64 = 300;

/// The configuration changes that may be related to current failures.
pub(crate) fn before_failures(daemon: &mut Daemon, view: &View) -> Vec<Record> {
    match view.failures.is_empty() {
        true => Vec::new(),
        false => changes(daemon),
    }
}

/// The last revision that changed a resource shortly before it, or a part of it, failed.
pub(crate) fn shortly_before(
    revisions: &[Record],
    view: &View,
    at: ResourceIndex,
) -> Option<Record> {
    last_change(revisions, view, at, |before_s| {
        (0..SHORTLY_S).contains(&before_s)
    })
}

/// The last revision that changed the resource since it failed. It may have fixed the cause.
pub(crate) fn since_failure(
    revisions: &[Record],
    view: &View,
    at: ResourceIndex,
) -> Option<Record> {
    last_change(revisions, view, at, |before_s| before_s < 0)
}

/// The last revision of the resource for which `when` accepts the number of seconds between it and the last failure.
fn last_change(
    revisions: &[Record],
    view: &View,
    at: ResourceIndex,
    when: impl Fn(i64) -> bool,
) -> Option<Record> {
    let parts = view.primitives(at);
    let failures = view.failures.iter().filter(|f| parts.contains(&f.resource));
    let failed_s = failures.filter_map(|f| ended_s(f.last_change_s, f.exec_ms.as_deref()));
    let failed_s = failed_s.max()?;
    let named = parts.iter().chain([&at]);
    let named = named.filter_map(|part| view.resources.get(*part));
    let names: Vec<&str> = named.map(|r| r.name.as_str()).collect();
    // What came before a deletion concerns an earlier resource of the same name.
    let own = revisions.iter().rev().take_while(|r| !deletes(r, &names));
    let recent = own.filter(|r| when(failed_s - r.at_s));
    recent.filter_map(|r| concerning(r, &names)).next()
}

fn deletes(record: &Record, names: &[&str]) -> bool {
    let says_so = |what: &String| names.iter().any(|name| says_deleted(what, name));
    record.what.iter().any(says_so)
}

/// Returns who did what; `None` if the access control lists do not let this user know.
pub(crate) fn of_cluster(daemon: &mut Daemon) -> Option<History> {
    match daemon.request(&Request::History, None) {
        Ok(Response::History(history)) => Some(history),
        _ => None,
    }
}

/// Returns the changes of the configuration, oldest first.
fn changes(daemon: &mut Daemon) -> Vec<Record> {
    let mut records = of_cluster(daemon).unwrap_or_default().records;
    records.retain(|record| record.kind == RecordKind::Configured);
    records
}

/// Returns the part of a change that concerns one of these resources.
fn concerning(record: &Record, names: &[&str]) -> Option<Record> {
    only(record, |what| {
        let owner = what.split_once(": ").map(|(owner, _)| owner);
        owner.is_some_and(|owner| names.contains(&owner))
    })
}

/// Returns the last change that deleted this resource.
pub(crate) fn deletion(daemon: &mut Daemon, resource: &str) -> Option<Record> {
    let is_wanted = |what: &str| says_deleted(what, resource);
    let changes = changes(daemon);
    changes
        .iter()
        .rev()
        .find_map(|record| only(record, is_wanted))
}

fn only(record: &Record, is_wanted: impl Fn(&str) -> bool) -> Option<Record> {
    let mut part = Record {
        more: 0,
        ..record.clone()
    };
    part.what.retain(|what| is_wanted(what));
    (!part.what.is_empty()).then_some(part)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cib::Element;

    /// A failure is reported with the last change of the resource itself in the minutes before it.
    #[test]
    fn what_may_have_made_it_fail() {
        const FAILED_S: i64 = 1_000_400;
        let history = format!(
            r#"<status><node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1">
            <lrm_resources><lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">
            <lrm_rsc_op id="web_last_failure_0" operation_key="web_monitor_10000" operation="monitor" call-id="7"
              transition-key="1:1:0:a" transition-magic="0:7;1:1:0:a" rc-code="7" op-status="0" interval="10000"
              last-rc-change="{FAILED_S}"/></lrm_resource></lrm_resources></lrm></node_state></status>"#
        );
        let text = format!(
            r#"<cib><configuration><crm_config/><nodes><node id="1" uname="alpha"/></nodes><resources><group id="site">
            <primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></group></resources><constraints/>
            </configuration>{history}</cib>"#
        );
        let view = View::of(&Element::parse(&text).unwrap(), FAILED_S + 60);
        assert_eq!(view.failures.len(), 1, "{text}");
        let web = view.find("web").unwrap();
        let changed = |before_s: i64, what: &str| {
            let (at_s, node) = (FAILED_S - before_s, "beta".into());
            Record::new(
                at_s,
                "root/crm",
                &node,
                RecordKind::Configured,
                &[what.to_owned()],
            )
        };
        let suspects = |revisions: &[Record]| {
            let before = shortly_before(revisions, &view, web);
            let since = since_failure(revisions, &view, web);
            [before, since].map(|r| r.map(|r| r.to_string()))
        };
        let cause =
            Some("root changed the configuration with crm on beta: web: port 81".to_owned());
        assert_eq!(
            suspects(&[changed(200, "web: port 81")]),
            [cause.clone(), None]
        );
        assert_eq!(
            suspects(&[changed(400, "web: port 81")]),
            [None, None],
            "too long before"
        );
        assert_eq!(
            suspects(&[changed(20, "db: port 81")]),
            [None, None],
            "another resource"
        );
        assert_eq!(
            suspects(&[changed(-20, "web: port 81")]),
            [None, cause.clone()]
        );
        let several = [
            changed(250, "web: port 80"),
            changed(100, "web: port 81"),
            changed(50, "db: port 82"),
        ];
        assert_eq!(suspects(&several), [cause, None], "the last one");
        let of_a_predecessor = [
            changed(30, "web: target-role Stopped"),
            changed(20, "web deleted"),
            changed(10, "site created"),
        ];
        assert_eq!(suspects(&of_a_predecessor), [None, None]);
        let of_its_own = [changed(20, "web deleted"), changed(10, "web: port 81")];
        assert!(suspects(&of_its_own)[0].is_some());
    }
}
