//! Pieces of configuration, as an administrator writes them.

use protocol::request::{CibChange, Request};

/// Returns `crm_config` with fencing and its timeouts.
#[must_use]
pub fn options(no_quorum_policy: &str) -> String {
    let options = [
        ("stonith-enabled", "true"),
        ("no-quorum-policy", no_quorum_policy),
        ("stonith-timeout", "10s"),
        ("cluster-delay", "10s"),
        // Short, so that most faults outlast it.
        ("stall-tolerance", "1500ms"),
        // These machines boot within seconds.
        ("dc-deadtime", "5s"),
    ];
    let nvpairs: String = options
        .iter()
        .map(|(n, v)| format!(r#"<nvpair id="opt-{n}" name="{n}" value="{v}"/>"#))
        .collect();
    format!(
        r#"<crm_config><cluster_property_set id="cib-bootstrap-options">{nvpairs}</cluster_property_set></crm_config>"#
    )
}

/// Returns `resources` with these fence devices and one primitive for each name.
#[must_use]
pub fn all(devices: &str, names: &[String]) -> String {
    let primitives: String = names
        .iter()
        .map(|id| {
            let operations = operations(id, START, 6, "");
            format!(r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy">{operations}</primitive>"#)
        })
        .collect();
    format!("<resources>{devices}{primitives}</resources>")
}

/// Returns a fence device. Without `hosts` the device itself reports which nodes it can fence.
#[must_use]
pub fn device(id: &str, kind: &str, hosts: &[String]) -> String {
    let list = match hosts {
        [] => String::new(),
        hosts => format!(
            r#"<nvpair id="{id}-hosts" name="pcmk_host_list" value="{}"/>"#,
            hosts.join(" ")
        ),
    };
    let meta = match kind {
        "fence_scsi" | "fence_ifmib" => format!(
            r#"<meta_attributes id="{id}-meta"><nvpair id="{id}-provides" name="provides" value="unfencing"/></meta_attributes>"#
        ),
        _ => String::new(),
    };
    format!(
        r#"<primitive id="{id}" class="stonith" type="{kind}">{meta}<instance_attributes id="{id}-params">{list}</instance_attributes>{}</primitive>"#,
        operations(id, START, 20, ""),
    )
}

/// Usual timeout of starts, in seconds.
pub(crate) const START_S: u64 = 5;

/// How resources start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// Timeout, in seconds.
    pub timeout_s: u64,
    /// What to do if it fails (`on-fail`).
    pub on_fail: &'static str,
}

/// The usual way.
pub(crate) const START: Start = Start {
    timeout_s: START_S,
    on_fail: "restart",
};

/// Returns the operations start, stop, a monitor with this interval in seconds, and `more`.
pub(crate) fn operations(id: &str, start: Start, monitor_s: u64, more: &str) -> String {
    let op = |name: &str, interval_s: u64, timeout_s: u64, on_fail: &str| {
        let on_fail = match on_fail {
            "restart" => String::new(),
            _ => format!(r#" on-fail="{on_fail}""#),
        };
        format!(
            r#"<op id="{id}-{name}-{interval_s}" name="{name}" interval="{interval_s}s" timeout="{timeout_s}s"{on_fail}/>"#
        )
    };
    let is_slow = start.timeout_s == crate::slow::TIMEOUT_S;
    let probe = is_slow.then(|| op("monitor", 0, start.timeout_s, "restart"));
    let list = [
        op("start", 0, start.timeout_s, start.on_fail),
        op(
            "stop",
            0,
            if is_slow { start.timeout_s } else { 5 },
            "restart",
        ),
        op("monitor", monitor_s, 4, "restart"),
        probe.unwrap_or_default(),
    ];
    format!("<operations>{}{more}</operations>", list.concat())
}

/// Returns a request that changes a section.
#[must_use]
pub fn change(action: &str, section: &str, xml: String) -> Request {
    Request::Cib(CibChange {
        action: action.to_owned(),
        section: Some(section.to_owned()),
        xpath: None,
        xml,
        allow_create: true,
        origin: "root/sim".to_owned(),
    })
}
