//! Tells people why something is held, and what ends that.

use super::{
    first_sync::FirstSync,
    upkeep::{Cluster, Member, Role},
};
use crate::member::{
    findings::{CERTAIN_MS, Finding, LASTING_MS, SLOW_MS, finding},
    holds::{Kind, Promotable, tickets},
    view_change::takeover::names,
};
use cib::Element;
use protocol::{ids::NodeName, view::STALE_DATA};
use std::collections::BTreeSet;

/// What a hold is waiting for.
struct Wait {
    nodes: BTreeSet<NodeName>,
    /// What a person can do without giving anything up.
    remedy: String,
    /// After how long that is said.
    after_ms: u64,
}

impl Cluster<'_> {
    /// The promotions and tickets that are held.
    pub(super) fn concerns(&self, me: &NodeName) -> Vec<Finding> {
        let promotions = self
            .holds
            .promotables
            .iter()
            .filter_map(|resource| self.of_promotion(resource, me));
        let tickets = tickets::all(self.cib).filter_map(|ticket| self.of_ticket(ticket));
        promotions.chain(tickets).map(Finding::hidden).collect()
    }

    fn of_promotion(&self, resource: &Promotable, me: &NodeName) -> Option<Finding> {
        let id = &resource.id;
        let holds = Vec::from_iter(self.holds.all.iter().filter(|hold| hold.resource == *id));
        let highest = self
            .members
            .keys()
            .filter_map(|node| self.role(id, node))
            .max();
        let wait = match highest {
            _ if holds.is_empty() => return None,
            Some(Role::Primary) => return self.of_unreported_copy(id),
            _ if holds.iter().any(|hold| hold.kind == Kind::Awaits) => {
                self.for_return(Some(id), &self.holds.named(id, Kind::Awaits))
            }
            Some(Role::Replica) => self.for_newest(resource),
            None => return None,
        };
        let why = match wait.nodes.is_empty() {
            true => "no node is known to have the newest data".to_owned(),
            false => format!(
                "{} may have run alone and have newer data",
                names(&wait.nodes)
            ),
        };
        // An empty copy that is promoted erases all others, so its hold is the last to be offered.
        let (new, others): (Vec<_>, Vec<_>) =
            holds.into_iter().partition(|hold| hold.is_for_new_nodes());
        let empty = BTreeSet::from_iter(new.iter().flat_map(|hold| hold.nodes.clone()));
        let mut members = self.members.keys();
        let has_older =
            members.any(|node| !empty.contains(node) && !resource.banned.contains(node));
        let empty = names(&empty);
        let (holds, place) = match (new.is_empty(), has_older && !others.is_empty()) {
            (true, _) => (others, "anywhere".to_owned()),
            (_, true) => (
                others,
                format!("anywhere but on the newly installed {empty}"),
            ),
            (_, false) => (
                [others, new].concat(),
                format!("on the newly installed {empty} too, whose copy may be EMPTY"),
            ),
        };
        let commands = holds.iter().map(|hold| {
            format!(
                "cibadmin --delete --xml-text '<rsc_location id=\"{}\"/>'",
                hold.id
            )
        });
        let commands = Vec::from_iter(commands).join(" && ");
        let next = format!(
            "{}; to allow a promotion {place}, which may lose that data: {commands}",
            wait.remedy
        );
        let what = format!("{id} is not promoted, because {why}");
        Some(finding(
            STALE_DATA,
            wait.nodes.first().unwrap_or(me),
            wait.after_ms,
            what,
            next,
        ))
    }

    /// A copy that stays held beside its primary, although nothing else shows a fault.
    fn of_unreported_copy(&self, id: &str) -> Option<Finding> {
        let node = self.members.keys().find(|node| {
            self.role(id, node) == Some(Role::Replica)
                && self.first_sync(id, node) == Some(FirstSync::Unreported)
        })?;
        let resource = self.holds.promotables.iter().find(|it| it.id == id)?;
        let question = resource.credulous.as_ref()?.question;
        let what = format!(
            "The copy of {id} on {node} cannot take over, because {node} cannot find out whether it has received the data"
        );
        let next = format!(
            "see whether root can run '{question}' on the server's socket there, and upgrade {node} if it has an earlier version"
        );
        Some(finding(STALE_DATA, node, SLOW_MS, what, next))
    }

    fn of_ticket(&self, ticket: &Element) -> Option<Finding> {
        let id = ticket.id().filter(|_| tickets::is_held(ticket))?;
        let Wait {
            nodes,
            remedy,
            after_ms,
        } = self.for_return(None, &tickets::awaited(ticket));
        let what = format!(
            "Ticket {id} does not count, because {} may have run alone and revoked it",
            names(&nodes)
        );
        let next = format!(
            "{remedy}; or make sure that no other site has it, then run: crm_ticket --ticket {id} --grant --force"
        );
        Some(finding(STALE_DATA, nodes.first()?, after_ms, what, next))
    }

    fn for_return(&self, resource: Option<&str>, awaited: &BTreeSet<NodeName>) -> Wait {
        let those = |is: &dyn Fn(Option<&Member<'_>>) -> bool| {
            let nodes = awaited.iter().filter(|node| is(self.members.get(*node)));
            Some(BTreeSet::from_iter(nodes.cloned())).filter(|nodes| !nodes.is_empty())
        };
        let (remedy, nodes, after_ms) = if let Some(removed) = those(&|m| m.is_none()) {
            (
                format!(
                    "the cluster can no longer ask {}, so look there yourself",
                    names(&removed)
                ),
                removed,
                CERTAIN_MS,
            )
        } else if let Some(away) = those(&|m| m.is_some_and(|m| !m.is_present)) {
            (format!("start {}", names(&away)), away, CERTAIN_MS)
        } else if let Some(silent) =
            those(&|m| m.is_some_and(|m| m.is_back && m.brings(resource).is_none()))
        {
            let names = names(&silent);
            (
                format!(
                    "{names} cannot say what happened there, after a new installation, with an earlier version or under another name of the resource, so look there yourself"
                ),
                silent,
                LASTING_MS,
            )
        } else if awaited.is_empty() {
            let remedy = "start the other nodes, and make sure that the one with the newest data has the highest promotion score";
            (remedy.to_owned(), BTreeSet::new(), CERTAIN_MS)
        } else {
            (
                "see what the cluster is still doing: crm_resource --wait".to_owned(),
                awaited.clone(),
                SLOW_MS,
            )
        };
        Wait {
            nodes,
            remedy,
            after_ms,
        }
    }

    fn for_newest(&self, resource: &Promotable) -> Wait {
        let id = &resource.id;
        let (old, allowed) = (
            self.holds.named(id, Kind::Outdates),
            self.holds.named(id, Kind::Allows),
        );
        let newest = self.members.iter().filter(|(node, _)| {
            !old.contains(*node)
                && !resource.banned.contains(*node)
                && (allowed.is_empty() || allowed.contains(*node))
        });
        let nodes: BTreeSet<NodeName> = newest.clone().map(|(node, _)| node.clone()).collect();
        let remedy = match newest.map(|(_, member)| member.is_present).max() {
            None if self.holds.on(id, Kind::Outdates).filter(|hold| !hold.is_for_new_nodes()).count() < 2 => "the node that had it is no longer a member, so look there yourself".to_owned(),
            None => "compare the copies, and delete only the constraints that name the node whose data you want".to_owned(),
            Some(false) => format!("start {}", names(&nodes)),
            Some(true) => format!("see what keeps it from being promoted there: systole explain {id}"),
        };
        Wait {
            nodes,
            remedy,
            after_ms: LASTING_MS,
        }
    }
}
