//! The instances that are in service, in a form that can be compared between two states of the cluster.

use cib::Element;
use diagnosis::view::in_service;
use scheduler::view::{Operation, ResourceHistory, Role, View};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a primitive, and of a node.
pub(crate) type Place = (String, String);

/// A primitive that is in service on a node.
pub(crate) struct Instance {
    /// The id of the outermost resource around it.
    pub(crate) top: String,
    pub(crate) is_promoted: bool,
    /// The shortest interval of its monitors.
    pub(crate) interval_ms: Option<u64>,
    /// The call id and time of the operation that has brought it into its role, unless a probe has found it so.
    began: Option<(String, Option<i64>)>,
}

/// All instances, except those of fence devices, which serve nobody where they run.
pub(crate) fn of(view: &View) -> BTreeMap<Place, Instance> {
    let histories: BTreeMap<_, _> = histories(view).collect();
    let mut all = BTreeMap::new();
    for top in &view.top {
        let parts = view
            .primitives(*top)
            .into_iter()
            .filter_map(|at| view.resources.get(at));
        for part in parts.filter(|part| !part.agent.starts_with("stonith:")) {
            for node in in_service::serves_on(view, part) {
                let place = (scheduler::base_name(&part.id).to_owned(), node.name.clone());
                let operations = histories.get(&place).map_or(&[][..], |h| &h.operations);
                let begins =
                    |o: &&Operation| matches!(&*o.task, "start" | "promote" | "migrate_from");
                let instance = Instance {
                    top: view.resources[*top].id.clone(),
                    is_promoted: in_service::role_of(part) == Role::Promoted,
                    interval_ms: operations
                        .iter()
                        .map(|o| o.interval_ms)
                        .filter(|ms| *ms > 0)
                        .min(),
                    began: operations
                        .iter()
                        .rfind(begins)
                        .map(|o| (o.call.clone(), o.last_change_s)),
                };
                all.insert(place, instance);
            }
        }
    }
    all
}

/// The instances that were started, reloaded or promoted between two states.
pub(crate) fn started(before: &View, after: &View) -> BTreeMap<Place, Instance> {
    let (old, mut new) = (of(before), of(after));
    new.retain(|place, new| {
        old.get(place)
            .is_none_or(|old| new.began.is_some() && old.began != new.began)
    });
    new
}

/// The primitives whose primary has ended between two states, even if it has been promoted again.
pub(crate) fn demoted(before: &View, after: &View) -> BTreeSet<String> {
    let (again, now) = (started(before, after), of(after));
    let stays = |place: &Place| {
        now.get(place).is_some_and(|it| it.is_promoted) && !again.contains_key(place)
    };
    let ended = of(before)
        .into_iter()
        .filter(|(place, old)| old.is_promoted && !stays(place));
    ended.map(|((name, _), _)| name).collect()
}

/// Whether every primary is on the same node in both states.
pub(crate) fn keep_primaries(before: &View, after: &View) -> bool {
    let primaries = |view| {
        let promoted = of(view).into_iter().filter(|(_, it)| it.is_promoted);
        promoted.map(|(place, _)| place)
    };
    primaries(before).eq(primaries(after))
}

/// The primitives in service whose children of this name, such as `operations`, differ between two documents.
pub(crate) fn edited(
    view: &View,
    before: &Element,
    after: &Element,
    child: &str,
) -> BTreeSet<String> {
    let [old, new] = [before, after].map(|document| {
        let all = document
            .child("configuration")
            .into_iter()
            .flat_map(Element::descendants);
        let primitives = all.filter(|e| e.name() == "primitive");
        BTreeMap::from_iter(primitives.filter_map(|e| Some((e.id()?, e))))
    });
    let is_edited = |name: &String| {
        let both = old.get(name.as_str()).zip(new.get(name.as_str()));
        both.is_some_and(|(old, new)| old.children_named(child).ne(new.children_named(child)))
    };
    of(view)
        .into_keys()
        .map(|(name, _)| name)
        .filter(is_edited)
        .collect()
}

/// By how much fail counts have risen between two states.
pub(crate) fn new_failures(before: &View, after: &View) -> BTreeMap<Place, i32> {
    let old: BTreeMap<_, _> = histories(before).collect();
    let counts = |history: &ResourceHistory| {
        after
            .resources
            .get(history.resource)
            .is_some_and(|r| !r.failure_ignored)
    };
    let rises = histories(after)
        .filter(|(_, new)| counts(new))
        .map(|(place, new)| {
            let rise = new
                .fail_count
                .saturating_sub(old.get(&place).map_or(0, |old| old.fail_count));
            (place, rise)
        });
    rises.filter(|(_, rise)| *rise > 0).collect()
}

fn histories(view: &View) -> impl Iterator<Item = (Place, &ResourceHistory)> {
    view.histories.iter().flat_map(|on| {
        on.resources.iter().filter_map(|history| {
            let name = scheduler::base_name(&view.resources.get(history.resource)?.id);
            Some((
                (name.to_owned(), view.nodes.get(on.node)?.name.clone()),
                history,
            ))
        })
    })
}
