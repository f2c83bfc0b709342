//! The part of the replicated state that tells which generations this log has been through, and whether it may begin another.

use crate::{
    entry::Entry,
    evaluate,
    generation::Continuation,
    member::{
        holds::{Hold, Holds, Kind, carried::Carried, tickets},
        quorum,
    },
    state::Replicated,
    stored::{rules::Rules, snapshots::lacks_old_copies},
};
use cib::{
    Element,
    options::cluster::LOST_VOTER_POLICY,
    patch::{self, Style},
};
use protocol::ids::{NodeName, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The number of forks that are kept. Each holds a whole configuration.
const FORKS: usize = 4;
/// The number of requests that a fork keeps: more than one entry can hold.
const REQUESTS: usize = 160;

/// The generations of a log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Lineage {
    /// The cluster was created at a feature level that has generations.
    continues_by_default: bool,
    /// Some member may act on `lost-voter-policy=continue`: that is in force, or was when a member went away.
    may_continue: bool,
    generation: u64,
    /// Oldest first.
    forks: VecDeque<Fork>,
    /// The members without which a generation began, until they are admitted again.
    left_out: BTreeSet<NodeName>,
    /// Those that may have newer data, until constraints hold the promotions back.
    ahead: BTreeSet<NodeName>,
    /// For each member that is away: how many members were removed since, which it still counts.
    #[serde(default)]
    missed_removals: BTreeMap<NodeName, usize>,
    /// The members that have taken the place of a machine that has served, until they are admitted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    replacements: BTreeSet<NodeName>,
}

/// The point at which this log left a generation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Fork {
    from: u64,
    /// The configuration at that point, in XML.
    cib: String,
    /// The one before, if the fork has committed changes that were still on their way.
    committed_cib: Option<String>,
    /// The last requests. A log that has them all also has those changes.
    requests: Vec<RequestId>,
}

impl Lineage {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn may_continue(&self) -> bool {
        self.may_continue
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// The generations that this log has been in, as far as it remembers, the latest first.
    fn generations(&self) -> impl Iterator<Item = u64> {
        let earlier = self.forks.iter().rev().map(|fork| fork.from);
        std::iter::once(self.generation).chain(earlier)
    }

    pub(crate) fn left_out(&self) -> impl Iterator<Item = &NodeName> {
        self.left_out.iter()
    }

    pub(crate) fn has_left_out(&self, node: &NodeName) -> bool {
        self.left_out.contains(node)
    }

    pub(crate) fn note_replacement(&mut self, node: &NodeName) {
        self.replacements.insert(node.clone());
    }

    pub(crate) fn is_replacement(&self, node: &NodeName) -> bool {
        self.replacements.contains(node)
    }

    pub(crate) fn has_replacements(&self) -> bool {
        !self.replacements.is_empty()
    }

    pub(crate) fn removals_missed_by(&self, node: &NodeName) -> usize {
        self.missed_removals.get(node).copied().unwrap_or(0)
    }

    /// The members that may have newer data, while nothing keeps the others from being promoted yet.
    pub(crate) fn ahead(&self) -> &BTreeSet<NodeName> {
        &self.ahead
    }
}

impl Replicated {
    /// Whether `lost-voter-policy` is `continue`.
    pub(crate) fn continues(&self) -> bool {
        let by_default = self.lineage.continues_by_default;
        self.rules().has_generations
            && self
                .chosen_policy()
                .map_or(by_default, |word| word == "continue")
    }

    fn chosen_policy(&self) -> Option<&'static str> {
        LOST_VOTER_POLICY
            .kind
            .word(quorum::chosen(&self.cib, LOST_VOTER_POLICY.name)?)
    }

    /// Updates the lineage after an entry has been applied to everything else. `keeps_members`: the node that it has removed was no full member.
    pub(crate) fn trace_lineage(&mut self, entry: &Entry, keeps_members: bool) {
        match entry {
            Entry::FeatureLevel { level } if self.last_raft_id == 0 => {
                self.lineage.continues_by_default = Rules::at(*level).has_generations;
            }
            Entry::Continued(continuation) => self.fork(continuation),
            Entry::PromotionsHeld => self.lineage.ahead.clear(),
            Entry::Admitted { node, .. } | Entry::MemberRemoved { node } => {
                self.lineage.left_out.remove(node);
                self.lineage.replacements.remove(node);
                self.lineage.missed_removals.remove(node);
            }
            _ => {}
        }
        if matches!(entry, Entry::MemberRemoved { .. })
            && !keeps_members
            && self.lineage.may_continue
        {
            for (node, _) in self
                .members
                .iter()
                .filter(|(_, m)| !m.is_active() && !m.is_remote())
            {
                *self
                    .lineage
                    .missed_removals
                    .entry(node.clone())
                    .or_default() += 1;
            }
        }
        let is_one_away = self.full_members().values().any(|m| !m.is_active());
        self.lineage.may_continue = self.continues() || self.lineage.may_continue && is_one_away;
    }

    fn fork(&mut self, next: &Continuation) {
        let absent = next.absent.iter().filter_map(|node| self.members.get(node));
        let absent = absent.filter(|m| !self.witnesses.contains(&m.member.raft_id));
        let could_lead = next.had_quorum || absent.clone().any(|m| m.is_active());
        let (cib, requests) = (self.cib.to_xml_compact(), self.last_requests(REQUESTS));
        let lineage = &mut self.lineage;
        if could_lead && !next.is_unbroken {
            lineage.ahead.extend(absent.map(|m| m.member.node.clone()));
        }
        lineage.left_out.extend(next.absent.iter().cloned());
        if lineage.forks.len() == FORKS {
            lineage.forks.pop_front();
        }
        lineage.forks.push_back(Fork {
            from: std::mem::replace(&mut lineage.generation, next.generation),
            committed_cib: Some(next.committed_cib.clone()).filter(|before| *before != cib),
            cib,
            requests,
        });
    }

    /// Returns the changes of this configuration that another log has never had, as a patch without versions. If the two
    /// no longer know where they parted, that is the whole difference between them. Holds are left out, and so is what
    /// [`Self::carried_into`] keeps in force.
    #[must_use]
    pub fn changes_missing_from(&self, other: &Self) -> Option<Element> {
        let (mut shared, holds) = (self.shared_with(other), Holds::of(&other.cib));
        let (mut own, mut theirs) = (self.cib.clone(), other.cib.clone());
        let mut held = BTreeSet::new();
        if let Some(carried) = self.carried(other) {
            let will_hold = !other.lineage.ahead.is_empty();
            let awaiting = holds
                .promotables
                .iter()
                .filter(|r| will_hold || holds.on(&r.id, Kind::Awaits).next().is_some());
            for resource in awaiting {
                for cib in [&mut shared, &mut own, &mut theirs] {
                    carried.apply(&resource.id, cib);
                }
            }
            let tickets = tickets::all(&other.cib)
                .filter(|t| tickets::is_held(t) || will_hold && tickets::is_granted(t));
            held.extend(tickets.filter_map(Element::id));
        }
        let [shared, own, theirs] = [shared, own, theirs].map(|cib| without_holds(&cib, &held));
        patch::diff(&shared, &own, Style::UNVERSIONED).filter(|_| own != theirs)
    }

    /// Returns what this node takes along when it gives way to another log, for [`crate::Node::take_along`]. `earlier` is what
    /// it still carries.
    #[must_use]
    pub fn carried_into(&self, other: &Self, earlier: Option<&str>) -> Option<String> {
        let earlier = earlier.and_then(|text| serde_json::from_str(text).ok());
        let mut all: VecDeque<Carried> = earlier.unwrap_or_default();
        let new = self.carried(other)?;
        all.retain(|old| (old.generation, old.version) != (new.generation, new.version));
        if all.len() == FORKS {
            all.pop_front();
        }
        all.push_back(new);
        serde_json::to_string(&all).ok()
    }

    /// `None` if this configuration does not say which copies are old.
    fn carried(&self, other: &Self) -> Option<Carried> {
        if lacks_old_copies(&self.cib) {
            return None;
        }
        let is_shared = |generation| other.lineage.generations().any(|g| g == generation);
        Some(Carried::of(
            &self.cib,
            &self.shared_with(other),
            self.lineage.generation,
            is_shared,
        ))
    }

    /// The last configuration that both logs have had, or the other one's if they no longer know.
    fn shared_with(&self, other: &Self) -> Element {
        let mut generations = self.lineage.generations();
        match generations.find_map(|g| self.last_in(g, other).zip(other.last_in(g, self))) {
            Some((own, theirs)) if evaluate::version(&own) < evaluate::version(&theirs) => own,
            Some((_, theirs)) => theirs,
            None => other.cib.clone(),
        }
    }

    /// The last configuration that this log has of a generation, without changes that never reached the other log.
    fn last_in(&self, generation: u64, other: &Self) -> Option<Element> {
        if generation == self.lineage.generation {
            return Some(self.cib.clone());
        }
        let fork = self
            .lineage
            .forks
            .iter()
            .find(|fork| fork.from == generation)?;
        let is_shared = fork.requests.iter().all(|request| other.is_done(request));
        let before = fork.committed_cib.as_ref().filter(|_| !is_shared);
        Element::parse(before.unwrap_or(&fork.cib)).ok()
    }
}

/// The configuration without its holds, and whether the tickets are granted, apart from these.
fn without_holds(cib: &Element, held: &BTreeSet<&str>) -> Element {
    let mut configuration = cib
        .child("configuration")
        .cloned()
        .unwrap_or_else(|| Element::new("configuration"));
    if let Some(constraints) = configuration.child_mut("constraints") {
        constraints.retain_children(|constraint| Hold::read(constraint).is_none());
    }
    let states = tickets::all(cib).filter_map(|ticket| {
        let id = ticket.id().filter(|id| !held.contains(id))?;
        let state = Element::new("ticket_state").with_attr("id", id);
        Some(state.with_attr("granted", tickets::is_granted(ticket).to_string()))
    });
    let states = states.fold(Element::new("tickets"), Element::with_child);
    let status = (!states.is_empty()).then(|| Element::new("status").with_child(states));
    status.into_iter().fold(
        Element::new("cib").with_child(configuration),
        Element::with_child,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{
        ids::Life,
        member::{Member, Ports},
    };

    const RAISED: Entry = Entry::FeatureLevel {
        level: protocol::level::Level::SUPPORTED,
    };

    fn after(mut state: Replicated, entries: &[Entry]) -> Replicated {
        for entry in entries {
            state.apply_entry(state.applied + 1, entry);
        }
        Replicated::restore(&state.snapshot()).unwrap()
    }

    fn added() -> Entry {
        Entry::MemberAdded(Member {
            node: "c".into(),
            raft_id: 3,
            addresses: Vec::new(),
            ports: Ports::default(),
        })
    }

    fn admitted() -> Entry {
        let life = Life {
            number: 1,
            id: "boot".to_owned(),
        };
        Entry::Admitted {
            node: "c".into(),
            life,
        }
    }

    fn created() -> Replicated {
        after(Replicated::default(), &[RAISED, added()])
    }

    fn continued(generation: u64, had_quorum: bool, is_unbroken: bool) -> Entry {
        Entry::Continued(Continuation {
            generation,
            absent: ["c".into()].into(),
            had_quorum,
            is_unbroken,
            committed_cib: created().cib.to_xml_compact(),
        })
    }

    fn with_option(mut state: Replicated, name: &str, value: &str) -> Replicated {
        let pair = Element::new("nvpair")
            .with_attr("id", name)
            .with_attr("name", name)
            .with_attr("value", value);
        let set = Element::new("cluster_property_set").with_attr("id", format!("set-{name}"));
        let epoch = evaluate::version(&state.cib).1 + 1;
        state.cib.set_attr("epoch", epoch.to_string());
        let configuration = state.cib.child_mut("configuration").unwrap();
        configuration
            .child_mut("crm_config")
            .unwrap()
            .push(set.with_child(pair));
        after(state, &[Entry::Blank])
    }

    #[test]
    fn an_upgraded_cluster_waits_until_it_is_told_otherwise() {
        assert!(created().continues());
        let old = after(Replicated::default(), &[added()]);
        assert!(!with_option(old.clone(), "lost-voter-policy", "continue").continues());
        let upgraded = after(old, &[RAISED]);
        assert!(!upgraded.continues());
        assert!(with_option(upgraded, "lost-voter-policy", "continue").continues());
    }

    #[test]
    fn a_member_that_is_away_may_still_follow_the_former_policy() {
        let state = with_option(created(), "lost-voter-policy", "wait");
        assert!(!state.continues() && state.lineage.may_continue());
        assert!(!after(state, &[admitted()]).lineage.may_continue());
    }

    #[test]
    fn an_absent_member_is_ahead_only_if_it_could_have_served_alone() {
        let is_ahead = |entries: &[Entry]| !after(created(), entries).lineage.ahead().is_empty();
        assert!(is_ahead(&[continued(1, true, false)]));
        assert!(is_ahead(&[admitted(), continued(1, false, false)]));
        assert!(!is_ahead(&[continued(1, false, false)]));
        assert!(!is_ahead(&[admitted(), continued(1, true, true)]));
    }

    #[test]
    fn a_change_that_only_the_fork_has_committed_is_missing_too() {
        let new = with_option(created(), "late", "1").cib;
        let late = Entry::Cib {
            requests: vec![RequestId {
                node: "c".to_owned(),
                unique: "1".to_owned(),
            }],
            patch: evaluate::patch(&created().cib, &new).unwrap(),
            digest: evaluate::digest(&new),
            records: Vec::new(),
            origin: String::new(),
        };
        let loser = after(created(), &[late.clone(), continued(1, false, true)]);
        let going_on = |state| with_option(with_option(state, "one", "1"), "two", "1");
        assert!(
            loser
                .changes_missing_from(&going_on(created()))
                .unwrap()
                .find_id("late")
                .is_some()
        );
        assert_eq!(
            loser.changes_missing_from(&going_on(after(created(), &[late]))),
            None
        );
    }

    #[test]
    fn the_missing_changes_apply_to_the_other_side_and_undo_nothing_there() {
        let shared = with_option(created(), "shared", "1");
        let winner = with_option(
            after(shared.clone(), &[continued(2, true, false)]),
            "won",
            "1",
        );
        assert_eq!(
            created().changes_missing_from(&winner),
            None,
            "it is only behind"
        );
        for loser in [shared.clone(), after(shared, &[continued(1, true, false)])] {
            assert_eq!(loser.changes_missing_from(&winner), None);
            let changes = with_option(loser, "lost", "1")
                .changes_missing_from(&winner)
                .unwrap();
            let both = patch::apply(&winner.cib, &changes).unwrap();
            assert!(
                ["shared", "won", "lost"]
                    .iter()
                    .all(|id| both.find_id(id).is_some())
            );
        }
    }
}
