//! Decides which holds a configuration needs.
//!
//! A new generation awaits the members that may have served without it. A primary that serves while most members are away outdates
//! the other copies. When an awaited member returns, it brings that knowledge along, and the wait ends.

use super::first_sync::FirstSync;
use crate::{
    broken::{self, Omission},
    member::holds::{self, Hold, Holds, Kind, Promotable, carried::Carried, tickets},
};
use cib::Element;
use protocol::ids::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// A cluster, as far as holds depend on it.
pub(super) struct Cluster<'a> {
    pub(super) cib: &'a Element,
    pub(super) holds: &'a Holds,
    pub(super) generation: u64,
    /// The members that can run resources.
    pub(super) members: BTreeMap<NodeName, Member<'a>>,
    /// One of two nodes is away; or those that serve could be left out of a later generation, or have left others out.
    pub(super) is_exposed: bool,
    /// The resources whose primary is on a remote node, which cannot record that. They are exposed in any cluster.
    pub(super) led_remotely: BTreeSet<&'a str>,
    /// A member has been reinstalled, and is not admitted yet.
    pub(super) has_replacements: bool,
    /// The resources for which everything that was decided is done, so every instance has been started and monitored.
    pub(super) at_rest: BTreeSet<&'a str>,
}

#[derive(Clone, Default)]
pub(super) struct Member<'a> {
    pub(super) is_present: bool,
    /// It is admitted, and has told its status.
    pub(super) is_back: bool,
    /// It has never been admitted, so it has no data.
    pub(super) is_new: bool,
    /// What it has brought along from other generations, in JSON.
    pub(super) carried: Option<&'a str>,
    /// What is known of its held copies, by resource.
    pub(super) first_syncs: BTreeMap<&'a str, FirstSync>,
    /// Its running instances, by resource.
    pub(super) roles: BTreeMap<&'a str, Role>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Replica,
    Primary,
}

/// The configuration that the holds need.
#[derive(Default)]
pub(super) struct Draft {
    /// `None`: the present one.
    pub(super) changed: Option<Element>,
    /// What people are told.
    pub(super) news: Vec<String>,
}

impl Member<'_> {
    /// `None`: it has not said, or did not know the resource in question under this name.
    pub(super) fn brings(&self, resource: Option<&str>) -> Option<Vec<Carried>> {
        let all: Vec<Carried> = serde_json::from_str(self.carried?).ok()?;
        let knows = |carried: &Carried| resource.is_none_or(|id| carried.notes.contains_key(id));
        all.iter().all(knows).then_some(all)
    }
}

impl Cluster<'_> {
    /// Holds every promotion and every ticket for these nodes. A ticket that is in use is left alone, because its loss may get a
    /// node fenced.
    pub(super) fn awaiting(
        &self,
        ahead: &BTreeSet<NodeName>,
        is_in_use: impl Fn(&str) -> bool,
    ) -> Draft {
        let mut draft = Draft::default();
        if broken::omits(Omission::NothingIsHeld) {
            return draft;
        }
        for resource in &self.holds.promotables {
            if let Some(hold) =
                self.holds
                    .widened(resource, Kind::Awaits, self.generation, ahead.iter())
            {
                holds::write(self.edit(&mut draft), &hold);
            }
        }
        for ticket in tickets::all(self.cib).filter(|ticket| tickets::is_granted(ticket)) {
            let awaited = tickets::awaited(ticket);
            if let Some(id) = ticket
                .id()
                .filter(|id| !ahead.is_subset(&awaited) && !is_in_use(id))
            {
                tickets::hold(self.edit(&mut draft), id, &(ahead | &awaited));
            }
        }
        draft
    }

    /// Ends the waits for nodes that are back, and follows the primaries.
    pub(super) fn followed(&self) -> Draft {
        let mut draft = Draft::default();
        for resource in &self.holds.promotables {
            if let Some(hold) = self.outdating_new_members(resource) {
                holds::write(self.edit(&mut draft), &hold);
                continue;
            }
            match self.holds.on(&resource.id, Kind::Awaits).next() {
                Some(_) => self.end_waits(&resource.id, &mut draft),
                None => self.follow_primary(resource, &mut draft),
            }
        }
        self.release_tickets(&mut draft);
        draft
    }

    pub(super) fn role(&self, resource: &str, node: &NodeName) -> Option<Role> {
        self.members.get(node)?.roles.get(resource).copied()
    }

    pub(super) fn first_sync(&self, resource: &str, node: &NodeName) -> Option<FirstSync> {
        self.members.get(node)?.first_syncs.get(resource).copied()
    }

    pub(super) fn is_unsynced(&self, resource: &str, node: &NodeName) -> bool {
        self.first_sync(resource, node)
            .is_some_and(|sync| matches!(sync, FirstSync::Unreported | FirstSync::UnderWay))
    }

    /// While other copies are forbidden, an empty one could be the only one that is not. A reinstalled member also inherits whatever
    /// the configuration says in favour of its name.
    fn outdating_new_members(&self, resource: &Promotable) -> Option<Hold> {
        let mut holds = self.holds.all.iter();
        if !self.has_replacements && !holds.any(|hold| hold.resource == resource.id) {
            return None;
        }
        let new = self.members.iter().filter(|(_, member)| member.is_new);
        self.holds
            .widened_for_new(resource, self.generation, new.map(|(node, _)| node))
    }

    fn edit<'d>(&self, draft: &'d mut Draft) -> &'d mut Element {
        draft.changed.get_or_insert_with(|| self.cib.clone())
    }

    fn end(&self, hold: &Hold, draft: &mut Draft) {
        let nodes = BTreeSet::new();
        holds::write(
            self.edit(draft),
            &Hold {
                nodes,
                ..hold.clone()
            },
        );
    }

    /// What these members have brought along, once they are all back.
    fn brought_by(
        &self,
        resource: Option<&str>,
        nodes: BTreeSet<NodeName>,
    ) -> Option<Vec<(NodeName, Carried)>> {
        let members = nodes
            .iter()
            .map(|node| self.members.get(node).filter(|m| m.is_back));
        let members: Vec<&Member<'_>> = members
            .collect::<Option<_>>()
            .filter(|_| !nodes.is_empty())?;
        let mut all = Vec::new();
        for (node, member) in nodes.iter().zip(members) {
            all.extend(
                member
                    .brings(resource)?
                    .into_iter()
                    .map(|carried| (node.clone(), carried)),
            );
        }
        Some(all)
    }

    /// Puts the notes of the awaited nodes in force. Unless those say which copies are old, the agents first get the chance to
    /// compare them.
    fn end_waits(&self, resource: &str, draft: &mut Draft) {
        let holds = self.holds;
        let Some(mut brought) =
            self.brought_by(Some(resource), holds.named(resource, Kind::Awaits))
        else {
            return;
        };
        // A person has given that data up, and a primary has served here since.
        brought.retain(|(node, carried)| {
            let mut later = holds
                .on(resource, Kind::Outdates)
                .filter(|hold| hold.generation > carried.generation && !hold.is_for_new_nodes());
            carried.rivals.contains(resource) || !later.any(|hold| hold.nodes.contains(node))
        });
        brought.sort_by_key(|(_, carried)| carried.version);
        let newest: BTreeMap<u64, Carried> = brought
            .into_iter()
            .map(|(_, c)| (c.generation, c))
            .collect();
        let mut cib = draft.changed.as_ref().unwrap_or(self.cib).clone();
        if !broken::omits(Omission::NotesAreSetAside) {
            newest
                .values()
                .for_each(|carried| carried.apply(resource, &mut cib));
        }
        let outdated = |holds: &Holds| holds.named(resource, Kind::Outdates);
        if self.at_rest.contains(resource)
            || !outdated(&Holds::of(&cib)).is_subset(&outdated(holds))
        {
            draft.changed = Some(cib);
            holds
                .on(resource, Kind::Awaits)
                .for_each(|hold| self.end(hold, draft));
        }
    }

    /// Outdates the copies that an exposed primary serves without. A copy counts again once it has run beside a primary.
    ///
    /// One that is reported to follow does not wait for the rest of the transition, and counts even if the primary has been lost
    /// since. Otherwise that would be promoted again after its boot, although a database in memory is empty then.
    fn follow_primary(&self, resource: &Promotable, draft: &mut Draft) {
        let (id, holds) = (&resource.id, self.holds);
        let is_primary = |node: &NodeName| self.role(id, node) == Some(Role::Primary);
        let has_primary = self.members.keys().any(is_primary);
        let is_stopped =
            |node: &NodeName| self.members.contains_key(node) && self.role(id, node).is_none();
        let stopped = self.members.keys().filter(|node| is_stopped(node));
        let wider = holds.widened(resource, Kind::Outdates, self.generation, stopped);
        let is_exposed = has_primary && (self.is_exposed || self.led_remotely.contains(&**id));
        if let Some(hold) =
            wider.filter(|_| is_exposed && !broken::omits(Omission::CopiesAreNotOutdated))
        {
            return holds::write(self.edit(draft), &hold);
        }
        let stays = |node: &NodeName| match self.first_sync(id, node) {
            _ if is_stopped(node) => true,
            Some(FirstSync::Connected) => !has_primary,
            Some(sync) => sync != FirstSync::Done,
            None => !has_primary || !self.at_rest.contains(&**id),
        };
        for hold in holds
            .on(id, Kind::Outdates)
            .filter(|hold| !super::failed_starts::owns(hold))
            .filter(|hold| !hold.nodes.iter().all(stays))
        {
            let nodes = hold
                .nodes
                .iter()
                .filter(|node| stays(node))
                .cloned()
                .collect();
            holds::write(
                self.edit(draft),
                &Hold {
                    nodes,
                    ..hold.clone()
                },
            );
        }
        let served = holds
            .on(id, Kind::Allows)
            .filter(|hold| hold.nodes.iter().any(is_primary));
        served.for_each(|hold| self.end(hold, draft));
    }

    /// Grants a held ticket again when the awaited nodes are back, unless one of them has revoked it.
    fn release_tickets(&self, draft: &mut Draft) {
        for ticket in tickets::all(self.cib) {
            let Some((id, brought)) = ticket
                .id()
                .zip(self.brought_by(None, tickets::awaited(ticket)))
            else {
                continue;
            };
            let revoker = brought
                .iter()
                .find(|(_, carried)| carried.revoked.contains(id));
            tickets::release(self.edit(draft), id, revoker.is_none());
            let told = revoker.map(|(node, _)| {
                format!("ticket {id} was revoked or put in standby on {node} while that was away, so it is revoked")
            });
            draft.news.extend(told);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::holds::tests::configuration;

    const DB: &str = "db-clone";

    /// The configuration after a step in a cluster of a, b and c, in which these instances run and c has brought this along.
    fn after(
        cib: &Element,
        (generation, is_exposed, rests): (u64, bool, bool),
        roles: [Option<Role>; 3],
        carried: Option<&str>,
        step: impl Fn(&Cluster<'_>) -> Draft,
    ) -> Element {
        let members = ["a", "b", "c"].into_iter().zip(roles).map(|(name, role)| {
            let roles = role.map(|role| (DB, role)).into_iter().collect();
            (
                name.into(),
                Member {
                    is_present: true,
                    is_back: true,
                    is_new: false,
                    carried,
                    first_syncs: BTreeMap::new(),
                    roles,
                },
            )
        });
        let (holds, members) = (&Holds::of(cib), members.collect());
        let cluster = Cluster {
            cib,
            holds,
            generation,
            members,
            is_exposed,
            led_remotely: BTreeSet::new(),
            has_replacements: false,
            at_rest: rests.then_some(DB).into_iter().collect(),
        };
        step(&cluster).changed.unwrap_or_else(|| cib.clone())
    }

    fn named(cib: &Element, kind: Kind) -> String {
        String::from_iter(Holds::of(cib).named(DB, kind).iter().map(|node| &**node))
    }

    /// The configuration of c after it has served alone in a generation.
    fn served_alone(generation: u64) -> Element {
        let roles = [None, None, Some(Role::Primary)];
        after(
            &configuration("", ""),
            (generation, true, false),
            roles,
            None,
            |c| c.followed(),
        )
    }

    fn awaiting_c(cib: &Element, generation: u64) -> Element {
        let step = |c: &Cluster<'_>| c.awaiting(&["c".into()].into(), |_| false);
        after(cib, (generation, false, false), [None; 3], None, step)
    }

    /// The configuration after c has returned from this one, in which it was in that generation.
    fn reunited(cib: &Element, of_c: &Element, generation: u64, rests: bool) -> Element {
        let carried = Carried::of(of_c, &configuration("", ""), generation, |g| g == 0);
        let carried = serde_json::to_string(&[carried]).unwrap();
        after(cib, (9, false, rests), [None; 3], Some(&carried), |c| {
            c.followed()
        })
    }

    #[test]
    fn a_copy_is_outdated_until_it_has_run_beside_a_primary() {
        let (cib, replica) = (served_alone(0), Some(Role::Replica));
        let old = |rests, of_c| {
            named(
                &after(&cib, (0, false, rests), [replica, None, of_c], None, |c| {
                    c.followed()
                }),
                Kind::Outdates,
            )
        };
        assert_eq!(old(true, replica), "ab");
        assert_eq!(old(false, Some(Role::Primary)), "ab");
        assert_eq!(old(true, Some(Role::Primary)), "b");
    }

    #[test]
    fn a_primary_on_a_remote_node_outdates_the_copies_that_do_not_run() {
        let roles = [None, Some(Role::Replica), Some(Role::Primary)];
        for (led_remotely, outdated) in [(Some(DB), "a"), (None, "")] {
            let cib = after(&configuration("", ""), (0, false, true), roles, None, |c| {
                let cluster = Cluster {
                    members: c.members.clone(),
                    at_rest: c.at_rest.clone(),
                    led_remotely: led_remotely.into_iter().collect(),
                    ..*c
                };
                cluster.followed()
            });
            assert_eq!(named(&cib, Kind::Outdates), outdated);
        }
    }

    #[test]
    fn a_copy_stays_outdated_until_it_has_the_data() {
        let roles = [Role::Replica, Role::Replica, Role::Primary].map(Some);
        let cib = after(&served_alone(0), (0, false, true), roles, None, |c| {
            let (mut members, at_rest) = (c.members.clone(), c.at_rest.clone());
            members
                .get_mut("b")
                .unwrap()
                .first_syncs
                .insert(DB, FirstSync::UnderWay);
            Cluster {
                members,
                at_rest,
                led_remotely: BTreeSet::new(),
                ..*c
            }
            .followed()
        });
        assert_eq!(named(&cib, Kind::Outdates), "b");
    }

    #[test]
    fn a_wait_ends_at_once_for_a_former_primary_and_otherwise_after_the_agents_have_compared() {
        let (fresh, held) = (configuration("", ""), awaiting_c(&configuration("", ""), 3));
        let cib = reunited(&held, &served_alone(0), 0, false);
        assert_eq!(
            [Kind::Awaits, Kind::Outdates].map(|kind| named(&cib, kind)),
            ["", "ab"]
        );
        assert_eq!(reunited(&held, &fresh, 0, false), held);
        assert_eq!(reunited(&held, &fresh, 0, true), fresh);
    }

    #[test]
    fn a_node_that_cannot_say_what_it_did_stays_awaited() {
        let held = awaiting_c(&configuration("", ""), 3);
        assert_eq!(
            after(&held, (3, false, true), [None; 3], None, |c| c.followed()),
            held
        );
    }

    #[test]
    fn a_node_that_knew_the_resource_by_another_name_stays_awaited() {
        let held = awaiting_c(&configuration("", ""), 3);
        let renamed =
            Element::parse(&served_alone(0).to_xml_compact().replace(DB, "other")).unwrap();
        assert_eq!(reunited(&held, &renamed, 0, true), held);
    }

    #[test]
    fn a_new_member_is_outdated_while_others_are_or_if_it_was_reinstalled() {
        for (cib, has_replacements, expected) in [
            (served_alone(0), false, "abd"),
            (configuration("", ""), false, ""),
            (configuration("", ""), true, "d"),
        ] {
            let new = Member {
                is_new: true,
                ..Member::default()
            };
            let cluster = Cluster {
                cib: &cib,
                holds: &Holds::of(&cib),
                generation: 0,
                members: [("d".into(), new)].into(),
                is_exposed: false,
                led_remotely: BTreeSet::new(),
                has_replacements,
                at_rest: BTreeSet::new(),
            };
            assert_eq!(
                named(
                    cluster.followed().changed.as_ref().unwrap_or(&cib),
                    Kind::Outdates
                ),
                expected
            );
        }
    }

    #[test]
    fn the_advice_to_give_data_up_keeps_an_empty_copy_from_being_promoted() {
        let mut cib = awaiting_c(&configuration("", ""), 3);
        let holds = Holds::of(&cib);
        let new = holds.widened_for_new(&holds.promotables[0], 3, ["c".into()].iter());
        holds::write(&mut cib, &new.unwrap());
        let roles = [Some(Role::Replica); 3];
        after(&cib, (3, false, true), roles, None, |cluster| {
            let advice = format!("{:?}", cluster.concerns(&"a".into()));
            assert_eq!(advice.matches("cibadmin --delete").count(), 1, "{advice}");
            assert!(advice.contains("anywhere but on the newly installed c"));
            Draft::default()
        });
    }

    #[test]
    fn the_advice_ends_every_hold_if_all_nodes_are_new() {
        let mut cib = awaiting_c(&configuration("", ""), 3);
        let (holds, all) = (Holds::of(&cib), ["a".into(), "b".into(), "c".into()]);
        let new = holds.widened_for_new(&holds.promotables[0], 3, all.iter());
        holds::write(&mut cib, &new.unwrap());
        let roles = [Some(Role::Replica); 3];
        after(&cib, (3, false, true), roles, None, |cluster| {
            let advice = format!("{:?}", cluster.concerns(&"a".into()));
            assert_eq!(advice.matches("cibadmin --delete").count(), 2, "{advice}");
            assert!(advice.contains("may be EMPTY"), "{advice}");
            Draft::default()
        });
    }

    #[test]
    fn data_that_was_given_up_stays_so_unless_it_was_written_later() {
        let roles = [Some(Role::Primary), Some(Role::Replica), None];
        let ours = after(&configuration("", ""), (3, true, true), roles, None, |c| {
            c.followed()
        });
        let old = |generation| {
            named(
                &reunited(
                    &awaiting_c(&ours, 6),
                    &served_alone(generation),
                    generation,
                    true,
                ),
                Kind::Outdates,
            )
        };
        assert_eq!(old(0), "c");
        assert_eq!(old(2), "abc");
    }
}
