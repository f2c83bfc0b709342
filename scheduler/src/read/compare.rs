//! Compares operations in a resource's history with its current parameters.

use std::{collections::BTreeMap, sync::Arc};

use cib::{Element, value};

use crate::{
    ledger::{actions, params},
    model::{Cluster, NodeIx, OpMeta, RscIx, Task, replicas},
    value::digest::{self, is_for_cluster, older_than_3_16},
};

pub(crate) fn interval_ms(op: &Element) -> u32 {
    op.attr("interval")
        .and_then(value::integer)
        .and_then(|n| u32::try_from(n).ok())
        .unwrap_or(0)
}

pub(crate) struct Digests {
    pub(crate) all_changed: bool,
    pub(crate) restart_changed: bool,
    pub(crate) reloadable: bool,
}

pub(crate) fn compare(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    op: &Element,
    name: &str,
    interval_ms: u32,
) -> Option<Digests> {
    // Without a digest, the operation may have used any parameters: they count as changed.
    let recorded = op.attr("op-digest");
    let params = digest_params(c, rsc, node, name, interval_ms);
    let all = digest::of_parameters(params.iter().map(|(n, v)| (n.as_str(), v.as_str())));
    let restart = op.attr("op-restart-digest").map(|known| {
        let listed = op.attr("op-force-restart");
        let names: Option<Vec<&str>> = listed.map(|l| l.split_whitespace().collect());
        let counts = |n: &str| names.as_ref().is_none_or(|names| names.contains(&n));
        let kept = params.iter().filter(|(n, _)| counts(n));
        digest::of_parameters(kept.map(|(n, v)| (n.as_str(), v.as_str()))) != known
    });
    let all_changed = recorded != Some(all.as_str());
    // The operation's own parameters take effect only when it runs again.
    let extra =
        recorded.is_some() && all_changed && !settings(c, rsc, name, interval_ms).params.is_empty();
    if recorded.is_some()
        && c.secrets_masked
        && (all_changed || restart == Some(true))
        && !public_changed(c, rsc, op, &params)
    {
        return None;
    }
    Some(Digests {
        all_changed,
        restart_changed: restart == Some(true) || interval_ms == 0 && extra,
        reloadable: restart.is_some(),
    })
}

/// Whether any non-private parameters differ, as far as the history entry shows.
fn public_changed(
    c: &Cluster,
    rsc: RscIx,
    op: &Element,
    params: &BTreeMap<String, String>,
) -> bool {
    let Some(recorded) = op.attr("op-secure-digest") else {
        return true;
    };
    let private: Vec<&str> = op
        .attr("op-secure-params")
        .map_or_else(Vec::new, |list| list.split_whitespace().collect());
    // Old executors included neither the cluster's own parameters nor timeouts.
    let old = op.attr("crm_feature_set").is_some_and(older_than_3_16);
    let device = c.rscs[rsc].is_fence_device();
    let counts = |name: &str| {
        let clusters = device && is_for_cluster(name);
        !private.contains(&name) && !(old && (clusters || name == "CRM_meta_timeout"))
    };
    let kept = params.iter().filter(|(name, _)| counts(name));
    digest::of_parameters(kept.map(|(n, v)| (n.as_str(), v.as_str()))) != recorded
}

/// Whether a resource's parameters are known to differ from those an operation used.
pub(crate) fn params_changed(c: &mut Cluster, rsc: RscIx, node: NodeIx, op: &Element) -> bool {
    let name = op.attr("operation").unwrap_or("");
    let known = op.attr("op-digest").is_some();
    compare(c, rsc, node, op, name, interval_ms(op))
        .is_some_and(|d| known && d.all_changed || d.restart_changed)
}

/// Returns the settings of an operation named in a history.
fn settings(c: &mut Cluster, rsc: RscIx, name: &str, interval_ms: u32) -> Arc<OpMeta> {
    let task = Task::parse(name);
    // The default `on-fail` of a connection depends on whether it is managed, which may still change.
    if task.text() == name && !c.rscs[rsc].is_connection() {
        return actions::op_meta(c, rsc, task, interval_ms);
    }
    let found = actions::find_op(c, rsc, name, interval_ms, true);
    Arc::new(actions::read_op_meta(c, rsc, found, name, interval_ms))
}

/// Returns the parameters that go into an operation's digest.
pub(crate) fn digest_params(
    c: &mut Cluster,
    rsc: RscIx,
    node: NodeIx,
    name: &str,
    interval_ms: u32,
) -> BTreeMap<String, String> {
    let op = settings(c, rsc, name, interval_ms);
    let mut out = (*params::params(c, rsc, Some(node))).clone();
    for (name, value) in &op.params {
        out.insert(name.clone(), value.clone());
    }
    out.retain(|name, _| !digest::is_meta(name));
    if out.get("addr").is_some_and(|addr| addr == "#uname")
        && let Some(host) = replicas::remote_address(c, rsc)
    {
        out.insert("addr".to_owned(), c.nodes[host].name.clone());
    }
    if interval_ms > 0 {
        out.insert("CRM_meta_timeout".to_owned(), op.timeout_ms.to_string());
    }
    out
}
