//! What the cluster refuses and reports while a lost member may be serving on its own, behind a cut of the network (safety.md, 33).
//!
//! It refuses what would lose data meanwhile, and what would keep the two sides from meeting again. It never refuses fencing,
//! because fencing ends the doubt.

use crate::{
    ids::NodeName,
    member::{
        findings::{CERTAIN_MS, Finding, finding},
        peers::roster::Roster,
    },
    state::Replicated,
    unfenced::{Ground, Stakes, waived},
};
use cib::Element;
use scheduler::{NoQuorum, Options, view::View};

/// A member that may be serving on its own.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OtherSide<'a> {
    pub(crate) node: &'a NodeName,
    ground: Ground,
}

impl<'a> OtherSide<'a> {
    /// Returns all such members.
    pub(crate) fn all(
        log: &'a Replicated,
        roster: Roster<'a>,
        options: &'a Options,
    ) -> impl Iterator<Item = Self> {
        // A generation that has begun without a proof is not always followed by a record: the lost host may still answer, and
        // below feature level 7 there are no records.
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

    /// Returns the text of a refusal. `refused` says what is refused, and `risk` what would happen otherwise.
    pub(crate) fn refusal(self, refused: &str, risk: &str) -> String {
        let (node, remedy) = (self.node, self.remedy());
        format!("{refused} while {node} may be serving on its own, because {risk}: {remedy}")
    }

    /// Returns why a configuration is refused, if it adds a resource with which the cluster would not have taken over.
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

    /// Returns the problem that the status shows once the resources of the member have been taken over.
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
