//! The administrator of a script, who reads the status and does nothing that it does not ask for.

use super::play::{Play, ticket};
use crate::{admin::offered_lifts, configuration::change, host::Power, world::World};
use protocol::view::{Alone, NodeView, STALE_DATA};

impl World<'_> {
    /// Returns what the status shows on each member whose daemon runs.
    pub(crate) fn views(&self) -> impl Iterator<Item = (usize, NodeView)> {
        let hosts = self.members().map(|n| (n, &self.hosts[n]));
        hosts.filter_map(|(n, h)| Some((n, h.daemon.as_ref()?.core.view(h.now(self.now)))))
    }

    /// Returns the machines that are off and that the status asks to confirm, each with the node on which that is to be done.
    pub(crate) fn confirmations(&self) -> Vec<(usize, usize)> {
        let hosts = &self.hosts;
        let mut asked: Vec<(usize, usize)> = Vec::new();
        for (node, view) in self.views() {
            let advice = view
                .concerns
                .iter()
                .filter(|c| c.next.contains("stonith_admin --confirm"));
            let text = String::from_iter(advice.map(|c| format!("{} {} ", c.what, c.next)));
            let words = Vec::from_iter(text.split(|c: char| !c.is_alphanumeric()));
            // The status of a node that waits alone for a person names all others.
            let is_named = |n: &usize| {
                view.alone == Some(Alone::ForPerson)
                    && view.members.iter().any(|m| m.node == hosts[*n].name)
                    || words.contains(&&*hosts[*n].name)
            };
            let is_place =
                |n: &usize| text.contains(&format!("on {}: stonith_admin", hosts[*n].name));
            let node = [node]
                .into_iter()
                .chain(self.members())
                .find(is_place)
                .unwrap_or(node);
            for off in (0..hosts.len()).filter(is_named) {
                if hosts[off].power == Power::Off && asked.iter().all(|(_, known)| *known != off) {
                    asked.push((node, off));
                }
            }
        }
        asked
    }
}

impl Play<'_> {
    pub(super) fn confirm(&mut self) {
        let asked = self.world.confirmations();
        self.interventions += u64::from(!asked.is_empty());
        for (node, off) in asked {
            self.world.confirm_off(node, off);
        }
    }

    /// Returns a node whose status offers to delete constraints that hold promotions back, and their ids.
    pub(super) fn lifts_on_offer(&self) -> Option<(usize, Vec<String>)> {
        let mut offers = self
            .world
            .views()
            .map(|(node, view)| (node, offered_lifts(&view.concerns)));
        offers.find(|(_, ids)| !ids.is_empty())
    }

    /// Returns whether a hold waits for a machine whose records the administrator has destroyed (safety.md, 36).
    pub(super) fn awaits_lost_records(&self) -> bool {
        let mut lost = self.world.hosts.iter().filter(|h| h.has_lost_records);
        lost.any(|host| {
            let concerns = self.world.views().flat_map(|(_, view)| view.concerns);
            let mut holds = concerns.filter(|c| c.kind == STALE_DATA);
            holds.any(|c| c.node == host.name || c.next.contains("is no longer a member"))
        })
    }

    /// Grants the ticket again if the status offers that, and the administrator has not revoked it.
    pub(super) fn grant_held_ticket(&mut self) {
        let offers = |view: &NodeView| {
            view.concerns
                .iter()
                .any(|c| c.next.contains("--grant --force"))
        };
        let node = self.world.views().find(|(_, view)| offers(view));
        if let Some((node, _)) = node.filter(|_| !self.is_revoked()) {
            self.interventions += 1;
            self.ask(Some(node), ticket(true));
        }
    }

    pub(super) fn lift(&mut self) {
        let Some((node, ids)) = self.lifts_on_offer() else {
            return;
        };
        (self.interventions, self.lifts) = (self.interventions + 1, self.lifts + 1);
        for (database, _) in self.world.databases() {
            if ids.iter().any(|id| id.contains(&database)) {
                self.world.forfeit(node, &database);
            }
        }
        for id in ids {
            let xml = format!(r#"<rsc_location id="{id}"/>"#);
            self.ask(Some(node), change("delete", "constraints", xml));
        }
    }
}
