//! Decides which settled clusters are alike, so that an enumeration goes on from only one of them.
//!
//! They are alike if they differ only in numbers that grow, such as terms and lives, in where the ordinary services run, and in the
//! names of the machines. That is a judgement and no proof: what is left out here is only tried by sampling.

use super::play::Play;
use crate::{
    certificates::{has_removals, shows},
    host::{Host, Power},
};
use cib::Element;
use crmd_core::{generation, state::Replicated};
use std::collections::BTreeSet;

impl Play<'_> {
    /// Returns a text that is the same for clusters that are alike.
    pub(super) fn likeness(&self) -> String {
        let hosts = &self.world.hosts;
        let states: Vec<Replicated> = hosts.iter().map(|h| h.log().state()).collect();
        let nodes = (0..self.world.universe.nodes).filter(|n| !self.world.universe.is_witness(*n));
        let nodes: Vec<usize> = nodes.collect();
        let texts = orders(&nodes).into_iter().map(|mut order| {
            order.extend(nodes.len()..hosts.len());
            let each = order.iter().map(|n| self.describe(*n, &states[*n], &order));
            Vec::from_iter(each).join("\n")
        });
        let past = (self.has_changed, self.is_revoked(), self.lifts.min(2));
        format!("{past:?}\n{}", texts.min().unwrap_or_default())
    }

    /// Describes a machine, its disk and its log, with the machines in this order.
    fn describe(&self, node: usize, state: &Replicated, order: &[usize]) -> String {
        let (world, host) = (&self.world, &self.world.hosts[node]);
        let others = || order.iter().map(|n| &world.hosts[*n]);
        let rank = |of: &dyn Fn(&Host) -> (u64, u64)| {
            BTreeSet::from_iter(world.hosts.iter().map(of))
                .range(..of(host))
                .count()
        };
        let machine = (
            (host.power == Power::On, host.daemon.is_some()),
            self.cut.contains(&node),
            (host.standing, host.is_restored, has_removals(state)),
            host.credentials.generation.min(1),
            rank(&|h| (generation::of(h.log().term), 0)),
            rank(&|h| h.log().last()),
        );
        let members = Vec::from_iter(others().map(|other| {
            let member = state.members.get(&other.name)?;
            let votes = host.log().config().1.votes(other.member.raft_id);
            let has_booted = member.admitted.as_ref() != Some(&other.life);
            let is_stale = member.is_active() && has_booted;
            Some((
                votes,
                shows(state, other),
                member.is_active(),
                is_stale,
                member.ended_by_word,
                member.detached.is_empty(),
            ))
        }));
        let data = Vec::from_iter(world.databases().iter().map(|(id, _)| {
            let version = |h: &Host| Some(*h.replicas.get(id)?.writes.last()?);
            (
                world.role(node, id),
                rank(&|h| (version(h).unwrap_or(0), 0)),
            )
        }));
        let renamed = |word: &str| match others().position(|h| *h.name == *word) {
            Some(place) => place.to_string(),
            None => word.replace(|c: char| c.is_ascii_digit(), ""),
        };
        let mut settings: Vec<String> = settings(&state.cib)
            .map(|setting| {
                let words = setting.split(' ').map(renamed);
                Vec::from_iter(BTreeSet::from_iter(words)).join(" ")
            })
            .collect();
        settings.sort();
        let image = host.image.as_ref().map(|image| {
            let votes = others().map(|h| image.store.config().1.votes(h.member.raft_id));
            let is_foreign = generation::is_foreign(image.store.term, host.log().term);
            let is_present = (
                image.store.last() == host.log().last(),
                image.life == host.life,
            );
            (Vec::from_iter(votes), is_foreign, is_present)
        });
        format!("{machine:?} {image:?} {members:?} {data:?} {settings:?}")
    }
}

/// Returns what steps, agents and the cluster itself change in a configuration, each as a list of words.
fn settings(cib: &Element) -> impl Iterator<Item = String> {
    let values =
        |e: &Element, name| Vec::from_iter(e.descendants().filter_map(|d| d.attr(name))).join(" ");
    cib.descendants()
        .filter_map(move |e| match (e.name(), e.attr("name")) {
            ("node", _) if values(e, "value") == "true" => {
                Some(format!("standby {}", e.attr("uname")?))
            }
            ("nvpair", Some(name @ ("maintenance-mode" | "recorded-current"))) => {
                Some(format!("{name} {}", e.attr("value")?))
            }
            ("rsc_location", _) => Some(format!(
                "{} {} {}",
                e.id()?,
                values(e, "operation"),
                values(e, "value")
            )),
            ("ticket_state", _) => Some(format!("ticket {}", e.attr("granted")?)),
            _ => None,
        })
}

/// Returns every order of these machines.
pub(super) fn orders(nodes: &[usize]) -> Vec<Vec<usize>> {
    if nodes.is_empty() {
        return vec![Vec::new()];
    }
    let beginning_with = |first: &usize| {
        let rest = Vec::from_iter(nodes.iter().copied().filter(|n| n != first));
        let mut all = orders(&rest);
        all.iter_mut().for_each(|order| order.insert(0, *first));
        all
    };
    nodes.iter().flat_map(beginning_with).collect()
}
