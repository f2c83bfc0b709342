//! The administrator of a script, who reads the status and does nothing that it does not ask for.

use super::play::Play;
use crate::{actual_events::ActualEvent, admin::offered_lifts, configuration::change, host::Power};
use crmd_core::{request::Request, view::Alone};

impl Play<'_> {
    /// Returns the machines that are off and that the status asks to confirm, each with the node that shows this.
    pub(super) fn confirmations(&self) -> Vec<(usize, usize)> {
        let hosts = &self.world.hosts;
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
                view.alone == Some(Alone::ForPerson) || words.contains(&&*hosts[*n].name)
            };
            for off in (0..hosts.len()).filter(is_named) {
                if hosts[off].power == Power::Off && asked.iter().all(|(_, known)| *known != off) {
                    asked.push((node, off));
                }
            }
        }
        asked
    }

    pub(super) fn confirm(&mut self) {
        let asked = self.confirmations();
        self.interventions += u64::from(!asked.is_empty());
        for (node, off) in asked {
            let place = self.world.hosts[off].place();
            let target = place.0.clone();
            self.world.tell(ActualEvent::ProvenDown(place));
            let origin = "root/sim".to_owned();
            self.ask(Some(node), Request::ConfirmDown { target, origin });
        }
    }

    /// Returns a node whose status offers to delete constraints that hold promotions back, and their ids.
    pub(super) fn lifts_on_offer(&self) -> Option<(usize, Vec<String>)> {
        let mut offers = self
            .views()
            .map(|(node, view)| (node, offered_lifts(&view.concerns)));
        offers.find(|(_, ids)| !ids.is_empty())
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
