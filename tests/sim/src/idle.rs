//! Checks whether a cluster is idle and in the state that the administrator wants, and if not, why. Permanently lost nodes are
//! ignored, but resources that run there are not.

use crate::{
    host::{Host, Standing},
    wanted::{Kind, Resource},
    world::World,
};
use cib::Element;
use protocol::view::NodeView;

impl World<'_> {
    /// Returns what is still wrong after all repairs. With `idle` the coordinator must also have nothing to do.
    pub(crate) fn lacking(&self, idle: bool) -> Option<String> {
        let mut hosts = self.hosts.iter().enumerate();
        if !hosts.any(|(node, h)| h.serves() && !self.universe.is_witness(node)) {
            // Only a witness is left, so nothing can be expected.
            return None;
        }
        if self.now <= self.acts_until_ms {
            return Some("a fence device has not yet carried out an order".to_owned());
        }
        if let Some(host) = self.hosts.iter().find(|h| h.standing == Standing::Wiped) {
            return Some(format!("{} cannot join", host.name));
        }
        self.daemon_lacks()
            .or_else(|| self.coordinator_lacks(idle))
            .or_else(|| self.resource_lacks())
            .or_else(|| self.locks_lack().filter(|_| idle))
            // Checked only with `idle`: later something may be restarted, and its monitor begins a moment after that.
            .or_else(|| self.monitor_lacks().filter(|_| idle))
    }

    /// Returns a running resource without a recurring monitor.
    fn monitor_lacks(&self) -> Option<String> {
        let document = self.serving().find_map(|h| h.daemon.as_ref())?;
        let document = document.core.document();
        let states = document.child("status")?.children_named("node_state");
        let histories = states.flat_map(|state| {
            let all = state.child("lrm").and_then(|l| l.child("lrm_resources"));
            let all = all.into_iter().flat_map(Element::children);
            all.map(move |history| (state.attr("uname"), history))
        });
        let recurs = |e: &Element| e.attr("interval").is_some_and(|i| i != "0");
        let unwatched =
            |(_, h): &(_, &Element)| scheduler::history::is_running(h) && !h.children().any(recurs);
        let serves = |name: &str| self.serving().any(|h| *h.name == *name);
        let (node, history) = histories
            .filter(|(node, _)| node.is_some_and(serves))
            .find(unwatched)?;
        let (node, resource) = (node.unwrap_or_default(), history.id().unwrap_or_default());
        Some(format!("{resource} is not monitored on {node}"))
    }

    fn serving(&self) -> impl Iterator<Item = &Host> + Clone {
        self.hosts
            .iter()
            .filter(|h| h.serves() || self.is_in_use(h))
    }

    fn daemon_lacks(&self) -> Option<String> {
        let without = self.serving().find(|h| h.daemon.is_none())?;
        Some(format!("{} has no running daemon", without.name))
    }

    fn coordinator_lacks(&self, idle: bool) -> Option<String> {
        let views: Vec<NodeView> = self
            .serving()
            .filter_map(|h| Some(h.daemon.as_ref()?.core.view(h.now(self.now))))
            .collect();
        let Some(coordinator) = views.first().and_then(|v| v.coordinator.clone()) else {
            return Some("there is no coordinator".to_owned());
        };
        for view in &views {
            if view.coordinator.as_ref() != Some(&coordinator) {
                return Some(format!(
                    "{} follows {:?} and not {coordinator}",
                    view.node, view.coordinator
                ));
            }
            if !view.quorate {
                return Some(format!("{} has no quorum", view.node));
            }
        }
        let is_witness = |name: &str| {
            self.index(name)
                .is_some_and(|n| self.universe.is_witness(n))
        };
        if is_witness(&coordinator) && views.len() > 1 {
            return Some(format!("the witness {coordinator} has not handed over"));
        }
        let Some(leader) = views.iter().find(|v| *v.node == *coordinator) else {
            return Some(format!("{coordinator} is coordinator although it is lost"));
        };
        let serves = |name: &str| self.serving().any(|h| *h.name == *name);
        let mut members = leader.members.iter().filter(|m| serves(&m.node));
        if let Some(member) = members.find(|m| m.state != "online") {
            return Some(format!(
                "{} is {} for the coordinator {coordinator}",
                member.node, member.state
            ));
        }
        let nodes = self.members().count() + self.remotes().count();
        if !(nodes - self.given_up..=nodes).contains(&leader.members.len()) {
            return Some(format!(
                "{coordinator} knows {} members",
                leader.members.len()
            ));
        }
        if !self.shots.is_empty() {
            return Some("a fence device is still carrying out an order".to_owned());
        }
        if let Some(pause) = leader.pauses.iter().find(|p| !p.held.is_empty()) {
            return Some(format!("{:?} will be fenced after a pause", pause.held));
        }
        if let Some((node, resources)) = leader.doubts.iter().find(|(node, _)| serves(node)) {
            return Some(format!(
                "{coordinator} still suspects that {node} has started {resources:?}"
            ));
        }
        if let Some(concern) = leader.concerns.iter().find(|c| c.kind == "unfence") {
            return Some(concern.what.clone());
        }
        (idle && !leader.idle).then(|| format!("{coordinator} is not idle"))
    }

    fn resource_lacks(&self) -> Option<String> {
        self.wanted.iter().find_map(|r| match r.kind {
            Kind::Clone => self.clone_lacks(r),
            Kind::Database => self.clone_lacks(r).or_else(|| self.promotion_lacks(r)),
            _ => self.primitive_lacks(r),
        })
    }

    fn clone_lacks(&self, resource: &Resource) -> Option<String> {
        let service = (resource.id.clone(), resource.form());
        let witness = self.hosts.iter().enumerate();
        let witness = witness.filter(|(node, _)| self.universe.is_witness(*node));
        let witness = witness.map(|(_, h)| &h.name).next();
        let mut nodes = self.serving().filter(|h| Some(&h.name) != witness);
        if let Some(most) = resource.most {
            let expected = most.min(nodes.clone().count());
            let count = nodes.filter(|h| h.active.contains_key(&service)).count();
            return (count != expected)
                .then(|| format!("{} runs on {count} nodes, not {expected}", resource.id));
        }
        let without = nodes.find(|h| !h.active.contains_key(&service))?;
        Some(format!(
            "{} is not running on {}",
            resource.id, without.name
        ))
    }

    fn promotion_lacks(&self, resource: &Resource) -> Option<String> {
        let service = (resource.id.clone(), resource.form());
        let promoted = |h: &&Host| h.active.get(&service).is_some_and(|a| a.promoted);
        let count = self.hosts.iter().filter(promoted).count();
        (count != 1).then(|| format!("{} is promoted on {count} nodes", resource.id))
    }

    fn primitive_lacks(&self, resource: &Resource) -> Option<String> {
        let id = &resource.id;
        let places = self.hosts.iter().flat_map(|h| {
            let here = h.active.keys().filter(|(r, _)| r == id);
            here.map(|(_, form)| (&*h.name, form))
        });
        let places: Vec<(&str, &String)> = places.collect();
        match places.as_slice() {
            [(_, form)] if resource.present && **form == resource.form() => None,
            [] if !resource.present => None,
            [] => Some(format!("{id} is not running anywhere")),
            found => Some(format!(
                "{id} should be {}, but found {found:?}",
                if resource.present {
                    resource.form()
                } else {
                    "gone".to_owned()
                }
            )),
        }
    }
}
