//! Guards for the time in which a lost node may still be running resources in another network partition (safety.md, 33).
//!
//! During that time, the cluster shows a warning. It refuses changes that could lose data, or that would prevent the two partitions from
//! reuniting. It never refuses fencing, because fencing makes certain that the lost node is down.

use crate::{
    member::{
        findings::{CERTAIN_MS, Finding, finding},
        peers::roster::Roster,
    },
    state::Replicated,
};
use cib::Element;
use protocol::{
    ids::NodeName,
    unfenced::{Ground, Stakes, waived},
};
use scheduler::{NoQuorum, Options, view::View};

/// A lost node that has not been fenced, and that may still be running resources in another network partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PossiblyActiveLostNode<'a> {
    pub(crate) node: &'a NodeName,
    ground: Ground,
}

impl<'a> PossiblyActiveLostNode<'a> {
    /// Returns every lost node that the cluster has continued without, and that may still be running resources in another partition.
    pub(crate) fn all(
        log: &'a Replicated,
        roster: Roster<'a>,
        options: &'a Options,
    ) -> impl Iterator<Item = Self> {
        // The log does not always have an `UnprovenTakeover` entry for a node that the cluster has continued without. The entry is missing
        // while the lost host still answers probes, and below feature level 7. For such a node, derive the reason from the cluster options.
        let unrecorded = move |node: &NodeName| {
            let is_active = roster.members.get(node).is_some_and(|it| it.is_active());
            let is_left_out = !options.fencing && is_active && log.lineage.has_left_out(node);
            is_left_out.then_some(match options.no_quorum {
                NoQuorum::Ignore => Ground::QuorumIgnored,
                _ => Ground::TwoNode,
            })
        };
        let members = roster.members.keys();
        members.filter_map(move |node| {
            let recorded = log.unproven.ground(node).filter(|it| *it != Ground::Waited);
            let ground = recorded.or_else(|| unrecorded(node))?;
            (!roster.is_present(node) && !roster.is_witness(node)).then_some(Self { node, ground })
        })
    }

    /// Builds the error message for a request that is refused because this lost node may still be running resources. `refused` says what is
    /// refused, and `risk` says what could happen if it were allowed.
    pub(crate) fn refusal(self, refused: &str, risk: &str) -> String {
        let (node, remedy) = (self.node, self.remedy());
        format!("{refused} while {node} may be serving on its own, because {risk}: {remedy}")
    }

    /// Returns an error message if the change from the CIB `old` to the CIB `new` must be refused.
    ///
    /// After a takeover under `takeover-without-fencing=two-node`, no resource that may store data can be added, because both nodes could
    /// then run that resource.
    pub(crate) fn objection_to(self, old: &Element, new: &Element, now_s: i64) -> Option<String> {
        if self.ground != Ground::TwoNode {
            return None;
        }
        let [before, after] = [old, new]
            .map(|cib| Stakes::of(cib, &Options::of(cib, now_s), &View::of_status(cib, now_s)));
        let risk = "both nodes could then run it";
        let mut with_data = after.with_data.iter();
        if let Some(service) = with_data.find(|it| !before.with_data.contains(it)) {
            let refused = format!("{service} counts as having data, and is refused");
            return Some(self.refusal(&refused, risk));
        }
        let declared = waived(old).unwrap_or_default();
        let mut new_servers = after.undeclared.difference(&before.undeclared);
        let entry = new_servers.find(|it| !declared.contains(*it))?;
        let server = entry.split_once('=').map_or(&**entry, |(id, _)| id);
        let refused = format!("{server} may have data, and is refused");
        Some(self.refusal(&refused, risk))
    }

    /// Returns the warning for the cluster status that this lost node is not proven to be off, so that its resources may be running twice.
    pub(crate) fn concern(self) -> Finding {
        let node = self.node;
        let what = format!(
            "Nothing has proven that {node} is off. If {node} is only cut off, both sides are serving, and the services run twice"
        );
        finding("unproven", node, CERTAIN_MS, what, self.remedy()).hidden()
    }

    fn remedy(self) -> String {
        let node = self.node;
        format!(
            "bring {node} back; or, once you have seen that it is off: stonith_admin --confirm {node}"
        )
    }
}
