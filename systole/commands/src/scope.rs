//! What a command waits for: its own resources and those related to them, or the whole cluster.

use crate::{configuration as config, parts::PAUSE};
use cib::Element;
use client::{Failure, source::Source, time};
use diagnosis::waiting;
use scheduler::{
    Memory, base_name,
    view::{Probes, View},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Instant,
};

/// The ids of some resources. By default, it is the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope(Option<BTreeSet<String>>);

/// The cluster at one moment of a wait.
pub(crate) struct Look {
    pub(crate) document: Element,
    pub(crate) view: View,
    /// Nothing is left to do within the scope.
    pub(crate) rests: bool,
    began: Instant,
}

impl Scope {
    pub(crate) fn of(ids: impl IntoIterator<Item = String>) -> Self {
        Self(Some(ids.into_iter().collect()))
    }

    /// The resources that a change edits or constrains, those that run or are to be probed on the nodes that it edits, and the
    /// `affected` ones. A change of anything else, such as an option, concerns the whole cluster.
    pub(crate) fn of_change(
        before: &Element,
        after: &Element,
        (view, probes): (&View, &Probes),
        affected: impl IntoIterator<Item = String>,
    ) -> Self {
        let changed = changed(before, after);
        if changed.is_empty() || before.child("status") != after.child("status") {
            return Self::default();
        }
        let mut ids = BTreeSet::from_iter(affected);
        for (section, element) in changed {
            let parts = config::with_descendants(element);
            match section {
                "resources" => ids.extend(element.id().map(str::to_owned)),
                // Values that are no ids of resources are ignored later.
                "constraints" => ids.extend(
                    parts
                        .flat_map(|part| NAMING.iter().filter_map(|it| part.attr(it)))
                        .map(str::to_owned),
                ),
                "nodes" => ids.extend(may_run_on(view, probes, element.attr("uname"))),
                _ => return Self::default(),
            }
        }
        Self::of(ids)
    }

    /// Adds the resources that are related to those within the scope in any of these documents.
    pub(crate) fn with_relatives(mut self, documents: [&Element; 2]) -> Self {
        let Some(ids) = &mut self.0 else {
            return self;
        };
        let (memory, now_s) = (&mut Memory::default(), time::now_s());
        for document in documents {
            let (_, causes) = scheduler::schedule_with_causes(document, now_s, memory);
            let relations = causes.relations;
            let own = BTreeSet::from_iter(ids.iter().filter_map(|id| relations.family_of(id)));
            let related = relations.resources().filter(|(_, of)| own.contains(of));
            ids.extend(related.map(|(name, _)| name.to_owned()));
        }
        self
    }

    pub(crate) fn covers(&self, name: &str) -> bool {
        self.0.as_ref().is_none_or(|ids| ids.contains(name))
    }

    /// Looks at the cluster once it is idle, or after a [`PAUSE`].
    ///
    /// # Errors
    /// The cluster cannot be asked.
    pub(crate) fn look(&self, source: &mut Source) -> Result<Look, Failure> {
        let began = Instant::now();
        let is_idle = config::is_idle(source, PAUSE)?;
        let (document, now_s) = (source.document()?, time::now_s());
        let view = View::of(&document, now_s);
        let ids = self.0.as_ref().filter(|_| !is_idle);
        let resting = ids.and_then(|ids| waiting::rest_beside_others(&document, &view, ids, now_s));
        Ok(Look {
            rests: is_idle || resting.is_some(),
            document,
            view,
            began,
        })
    }
}

impl Look {
    /// Sleeps until the next look is due.
    pub(crate) fn pause(&self) {
        thread::sleep(PAUSE.saturating_sub(self.began.elapsed()));
    }
}

/// The attributes with which a constraint, or a member of its sets, names a resource.
const NAMING: [&str; 5] = ["rsc", "with-rsc", "first", "then", "id"];

/// The children of the sections that only one of two configurations has in this form, each with the name of its section.
fn changed<'e>(before: &'e Element, after: &'e Element) -> Vec<(&'e str, &'e Element)> {
    let [old, new] = [before, after].map(|document| {
        let sections = document.child("configuration").into_iter();
        let children = sections.flat_map(Element::children).flat_map(|section| {
            let children = section.children();
            children.map(|child| ((section.name(), child.id()), child))
        });
        BTreeMap::from_iter(children)
    });
    let only = |of: &BTreeMap<_, &'e Element>, other: &BTreeMap<_, &'e Element>| {
        let differing = of.iter().filter(|(key, it)| other.get(*key) != Some(*it));
        Vec::from_iter(differing.map(|(key, it): (&(&'e str, Option<&'e str>), _)| (key.0, *it)))
    };
    [only(&old, &new), only(&new, &old)].concat()
}

fn may_run_on(view: &View, probes: &Probes, node: Option<&str>) -> Vec<String> {
    let nodes = view.nodes.iter().filter(|it| Some(&*it.name) == node);
    let running = nodes.flat_map(|it| &it.running);
    let running = running.filter_map(|at| view.resources.get(*at));
    let unprobed = probes.all().filter(|(_, at)| Some(*at) == node);
    let names = running.map(|it| base_name(&it.id));
    let names = names.chain(unprobed.map(|(name, _)| name));
    names.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(options: &str, web: &str, constraints: &str) -> Element {
        let xml = format!(
            r#"<cib><configuration><crm_config>{options}</crm_config><nodes/><resources>
            <primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/>
            <primitive id="web" class="ocf" provider="heartbeat" type="{web}"/>
            </resources><constraints>{constraints}</constraints></configuration><status/></cib>"#
        );
        Element::parse(&xml).unwrap()
    }

    #[test]
    fn a_change_concerns_the_resources_that_it_names() {
        let before = document("", "Dummy", "");
        let view = View::of(&before, 0);
        let known = (&view, &Probes::default());
        let scope = |after: &Element| Scope::of_change(&before, after, known, None);
        let of = |ids: &[&str]| Scope::of(ids.iter().map(|id| (*id).to_owned()));
        assert_eq!(scope(&document("", "nginx", "")), of(&["web"]));
        let ban = r#"<rsc_location id="ban" rsc="db" node="a" score="-INFINITY"/>"#;
        assert_eq!(scope(&document("", "Dummy", ban)), of(&["ban", "db"]));
        let option = r#"<cluster_property_set id="options"/>"#;
        assert_eq!(scope(&document(option, "nginx", "")), Scope::default());
        assert_eq!(scope(&before), Scope::default());
    }
}
