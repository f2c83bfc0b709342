//! Connects this node's `dlm_controld` with the cluster: says what the log has, and whether the node may join a lockspace (safety.md, 51).

mod blockers;

pub(crate) use blockers::{Blockers, Fault};

use super::{Facts, Outbox, log::state::node_id};
use crate::{
    attributes::Attribute,
    broken::{self, Omission},
    input::ClientId,
};
use protocol::{
    ids::NodeName,
    level::Level,
    lockspaces::{Report, View},
    request::Response,
    wire::Tunnels,
};
use std::collections::BTreeMap;

/// The callers that wait until the view differs from the one that they have.
#[derive(Clone, Debug, Default)]
pub(crate) struct LockWatchers(Vec<(ClientId, Option<View>)>);

impl LockWatchers {
    pub(crate) fn add(&mut self, client: ClientId, seen: Option<View>) {
        self.0.push((client, seen));
    }

    pub(crate) fn forget(&mut self, client: ClientId) {
        self.0.retain(|(waiting, _)| *waiting != client);
    }

    /// Answers the callers for whom there is news.
    pub(crate) fn answer(&mut self, facts: &Facts, out: &mut Outbox) {
        let Some(now) = (!self.0.is_empty()).then(|| view(facts)).flatten() else {
            return;
        };
        for (client, _) in self
            .0
            .extract_if(.., |(_, seen)| seen.as_ref() != Some(&now))
        {
            out.reply(client, Response::Lockspaces(now.clone()));
        }
    }
}

/// Returns the attribute that publishes a report, unless a later report has overtaken it.
pub(crate) fn published(facts: &Facts, report: Report) -> Option<Attribute> {
    let last = facts.own.status().published().locks();
    last.is_none_or(|last| last.serial < report.serial)
        .then_some(Attribute::Locks(report))
}

/// Returns whether this node's `dlm_controld` has reported a lockspace. A crmd whose life has ended must then stay, because that daemon may
/// just be restarting, and has yet to learn that it must reset the machine.
pub(crate) fn are_open(facts: &Facts) -> bool {
    let report = facts.own.status().published().locks();
    report.is_some_and(|it| !it.spaces.is_empty())
}

/// Returns the report that a node has made in the life in which it is admitted.
pub(crate) fn report_of(facts: &Facts, node: &NodeName) -> Option<Report> {
    let status = facts.status_of(node)?;
    let report = status.published().locks()?;
    let member = facts.state.members.get(node)?;
    member.is_active_in(&status.stamp.life).then_some(report)
}

/// Returns the reports of all nodes that have made one.
pub(crate) fn reports(facts: &Facts) -> BTreeMap<&NodeName, Report> {
    let nodes = facts.state.full_members().keys();
    nodes
        .filter_map(|it| Some((it, report_of(facts, it)?)))
        .collect()
}

/// Returns the tunnels with the ends of the nodes that count, or `None` if the feature level allows no tunnel.
pub(crate) fn tunnels(facts: &Facts, counts: impl Fn(&NodeName) -> bool) -> Option<Tunnels> {
    let lockspaces = &facts.state.lockspaces;
    let counting = reports(facts).into_iter().filter(|(node, _)| counts(node));
    let members = lockspaces.all().values().flat_map(|it| it.members.keys());
    (facts.state.level() >= Level::ENCRYPTED_LOCKS).then(|| Tunnels {
        ends: counting
            .filter_map(|(node, report)| Some((node.clone(), report.end?)))
            .collect(),
        members: members.cloned().collect(),
        are_required: lockspaces.are_encrypted,
    })
}

/// Returns `None` while this node's copy of the log may be old or wrong.
fn view(facts: &Facts) -> Option<View> {
    let state = &facts.state;
    let is_expelled = !facts.permits().may_lock();
    let is_read = facts.raft.has_started() && !state.is_untrusted();
    if !is_read && !is_expelled && !facts.identity.is_remote() {
        return None;
    }
    let admitted = state.full_members().values().filter(|it| it.is_active());
    let admitted =
        admitted.filter_map(|it| Some((node_id(it.member.raft_id)?, it.admitted.clone()?.id)));
    let spaces = state.lockspaces.all().clone();
    let locking = spaces.values().flat_map(|it| it.members.values());
    let tunnels = tunnels(facts, |it| facts.is_present(it));
    // The agent asks for a refusal before there is a daemon that could make the tunnel.
    let bar = || {
        tunnels
            .as_ref()
            .filter(|_| are_open(facts))?
            .bar(facts.me())
    };
    let refusal = refusal(facts, facts.me()).or_else(|| Some(bar()?.to_string()));
    Some(View {
        tunnels,
        position: state.position(),
        life: facts.identity.life.clone(),
        refusal,
        is_expelled,
        living: admitted
            .chain(locking.map(|it| (it.id, it.life.id.clone())))
            .collect(),
        spaces,
    })
}

/// Returns why a node may join no lockspace.
pub(crate) fn refusal(facts: &Facts, node: &NodeName) -> Option<String> {
    let state = &facts.state;
    let is_remote = state.is_remote(node) || node == facts.me() && facts.identity.is_remote();
    if is_remote || facts.is_witness(node) {
        return Some(format!(
            "{node} is a remote node or a witness, and only full nodes can use the lock manager"
        ));
    }
    if broken::omits(Omission::LocksWithoutFencing) {
        return None;
    }
    if !facts.options.fencing {
        return Some(
            "the lock manager needs fencing, but stonith-enabled is false: set up fencing with 'systole fence setup'".to_owned(),
        );
    }
    let has_watchdog = state
        .members
        .get(node)
        .is_some_and(|it| it.watchdog_ms.is_some());
    if !has_watchdog && !facts.devices.any_may_serve(node) {
        return Some(format!(
            "the lock manager needs fencing, but no fence device is configured for {node}: add one with 'systole fence setup'"
        ));
    }
    // A node that this generation has left out without a proof may have created the same lockspace in a log of its own.
    let mut left_out = state.lineage.left_out();
    let absent = left_out.find(|it| state.members.get(*it).is_some_and(|m| m.is_active()))?;
    Some(format!(
        "the cluster has gone on without {absent}, which may still use the shared disk: bring {absent} back, or confirm that it is off \
         with 'stonith_admin --confirm {absent}'"
    ))
}

/// Returns why this node may not leave the cluster, if it has a lockspace open.
pub(crate) fn obstacle_to_leaving(facts: &Facts) -> Option<String> {
    let names = Vec::from_iter(facts.state.lockspaces.of(facts.me())).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "{} cannot leave the cluster while it uses the lock manager ({names}), because the other nodes would wait for its locks: \
             first unmount those file systems and stop those volume groups, or end the maintenance",
            facts.me()
        )
    })
}
