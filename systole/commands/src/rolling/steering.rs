//! Where services go during a rolling maintenance, so that none moves more than twice.
//!
//! A service is held where it is. If it must leave its home, the node on which it began, it prefers a node that is done. If it must
//! leave another node, it goes home, which is done by then. So what has moved twice is at home. When the cluster's own preferences
//! apply again, they may move what has moved once. If they would move anything else, the others go home first: with everything at
//! home, the cluster was at rest.
//!
//! Agents choose what is promoted. No location here names a clone, or what is colocated with a promotable one.

use super::plan::ID;
use crate::configuration as config;
use cib::{Element, marks, options::resource::RESOURCE_STICKINESS};
use diagnosis::{status::settled_document, view::in_service};
use scheduler::view::{Kind, ResourceIndex, View};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// A kind of mark, and its score. These are more than usual preferences, and less than a move.
type Tie = (&'static str, &'static str);
const HOME: Tie = ("home", "50000");
const STAY: Tie = ("stay", "100000");
/// The same as stickiness, for what no location names.
const HOLD: Tie = ("hold", STAY.1);
const PREFER: Tie = ("prefer", "1");

/// The time for finding the services that need not go home.
const THINKING: Duration = Duration::from_secs(20);

/// The node of each service.
pub(super) type Places = BTreeMap<String, String>;

/// Keeps services where they are now. The first time, that is their home.
pub(super) fn hold(configuration: &mut Element, view: &View) {
    let places = places(configuration, view);
    if !is_held(configuration) {
        let set = config::set(
            "meta_attributes",
            &owner(HOLD),
            &[(RESOURCE_STICKINESS.name, HOLD.1)],
        );
        let defaults = configuration.child_or_insert("rsc_defaults");
        defaults.insert_child(0, set.with_attr("score", "INFINITY"));
        tie(configuration, HOME, &places);
    }
    tie(configuration, STAY, &places);
}

/// Makes what has to leave its home go to a node that is done, from which it need not move again.
pub(super) fn prefer(configuration: &mut Element, node: &str) {
    let location = location(PREFER, node, ".*");
    let constraints = configuration.child_or_insert("constraints");
    if !constraints.children().any(|c| c.id() == location.id()) {
        constraints.push(location);
    }
}

/// If the end of the steering would move a service for the third time: those that may stay while all others go home.
pub(super) fn staying(document: &Element, now_s: i64) -> Option<Places> {
    let configuration = document.child("configuration").filter(|c| is_held(c))?;
    let after = |document: &Element, edit: &dyn Fn(&mut Element)| {
        let mut document = document.clone();
        edit(document.child_or_insert("configuration"));
        settled_document(&document, now_s)
    };
    let places = |document: &Element| places(configuration, &View::of(document, now_s));
    let (now, homes) = (places(document), homes(configuration));
    let is_home = |service: &String| homes.get(service) == now.get(service);
    let may_end = |steered: &Element| {
        let ended = after(steered, &|configuration| remove(configuration, ID))?;
        let (then, end) = (places(steered), places(&ended));
        Some(now.iter().all(|(service, node)| {
            let moves = [
                Some(node) != then.get(service),
                then.get(service) != end.get(service),
            ];
            moves.iter().filter(|moves| **moves).count() <= usize::from(!is_home(service))
        }))
    };
    let works = |staying: &Places| {
        let steered = after(document, &|configuration| send_home(configuration, staying));
        steered.and_then(|steered| may_end(&steered)) == Some(true)
    };
    let (mut staying, began) = (Places::new(), Instant::now());
    if may_end(document)? || !works(&staying) {
        return None;
    }
    let away = now.iter().filter(|(service, _)| !is_home(service));
    for (service, node) in away.take_while(|_| began.elapsed() < THINKING) {
        staying.insert(service.clone(), node.clone());
        if !works(&staying) {
            staying.remove(service);
        }
    }
    Some(staying)
}

/// Makes all services go home but these.
pub(super) fn send_home(configuration: &mut Element, staying: &Places) {
    remove(configuration, &owner(HOLD));
    remove(configuration, &owner(PREFER));
    tie(configuration, STAY, staying);
}

/// Removes the marks of this owner.
pub(super) fn remove(configuration: &mut Element, owner: &str) {
    let stays = |e: &Element| !marks::is_of(owner, e.id().unwrap_or_default());
    let sections = configuration.children_mut();
    sections.for_each(|section| section.retain_children(stays));
}

fn owner((kind, _): Tie) -> String {
    format!("{ID}-{kind}")
}

fn is_held(configuration: &Element) -> bool {
    let defaults = configuration.child("rsc_defaults");
    defaults.is_some_and(|defaults| defaults.find_id(&owner(HOLD)).is_some())
}

fn location(kind: Tie, node: &str, pattern: &str) -> Element {
    let id = format!("{}-{}", owner(kind), client::names::sanitized(node));
    config::element("rsc_location", &id)
        .with_attr("rsc-pattern", pattern)
        .with_attr("node", node)
        .with_attr("score", kind.1)
}

/// Replaces the locations of this kind. They name services by a pattern, so that one can still be deleted.
fn tie(configuration: &mut Element, kind: Tie, places: &Places) {
    remove(configuration, &owner(kind));
    let mut by_node: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (service, node) in places {
        by_node
            .entry(node)
            .or_default()
            .push(service.replace('.', "[.]"));
    }
    let constraints = configuration.child_or_insert("constraints");
    for (node, services) in by_node {
        constraints.push(location(kind, node, &format!("^({})$", services.join("|"))));
    }
}

fn homes(configuration: &Element) -> Places {
    let constraints = configuration
        .children_named("constraints")
        .flat_map(Element::children);
    let ours = constraints.filter(|c| marks::is_of(&owner(HOME), c.id().unwrap_or_default()));
    let lists = ours.filter_map(|location| {
        let list = location
            .attr("rsc-pattern")?
            .strip_prefix("^(")?
            .strip_suffix(")$")?;
        let node = location.attr("node")?;
        Some(
            list.split('|')
                .map(move |service| (service.replace("[.]", "."), node.to_owned())),
        )
    });
    lists.flatten().collect()
}

/// Where the primitives and groups are that may be steered. Fence devices are among them: the scheduler spreads all alike.
fn places(configuration: &Element, view: &View) -> Places {
    let left_alone = with_promotables(configuration, view);
    let tops = view.top.iter().filter(|at| !left_alone.contains(at));
    let places = tops.filter_map(|at| {
        let top = view
            .resources
            .get(*at)
            .filter(|r| matches!(r.kind, Kind::Primitive | Kind::Group) && !r.removed)?;
        let first = view.resources.get(*view.primitives(*at).first()?)?;
        let node = in_service::serves_on(view, first).next()?;
        Some((top.name.clone(), node.name.clone()))
    });
    places.collect()
}

/// The promotable clones, and all that is colocated with them, also through others.
fn with_promotables(configuration: &Element, view: &View) -> BTreeSet<ResourceIndex> {
    let constraints = configuration.children_named("constraints");
    let colocations = constraints.flat_map(|all| all.children_named("rsc_colocation"));
    let mut rest: Vec<Vec<ResourceIndex>> = colocations
        .map(|colocation| {
            let listed = colocation
                .descendants()
                .filter(|e| e.name() == "resource_ref")
                .map(Element::id);
            let names = listed.chain([colocation.attr("rsc"), colocation.attr("with-rsc")]);
            names
                .filter_map(|name| Some(view.top_of(view.find(name?)?)))
                .collect()
        })
        .collect();
    let is_promotable = |at: &ResourceIndex| view.resources.get(*at).is_some_and(|r| r.promotable);
    let mut found: BTreeSet<ResourceIndex> =
        view.top.iter().copied().filter(is_promotable).collect();
    while let Some(at) = rest
        .iter()
        .position(|tops| tops.iter().any(|top| found.contains(top)))
    {
        found.extend(rest.swap_remove(at));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

    /// A cluster whose scheduler runs after every change.
    struct Cluster {
        document: Element,
        moves: BTreeMap<String, usize>,
    }

    impl Cluster {
        fn new(nodes: &[&str], resources: &str, constraints: &str) -> Self {
            let each =
                |entry: fn(&str) -> String| nodes.iter().map(|n| entry(n)).collect::<String>();
            let text = format!(
                r#"<cib have-quorum="1"><configuration><crm_config/><nodes>{}</nodes><resources>
                <primitive id="power" class="stonith" type="lab"/>{resources}</resources><constraints>{constraints}</constraints>
                <rsc_defaults/></configuration><status>{}</status></cib>"#,
                each(|n| format!(r#"<node id="{n}" uname="{n}"/>"#)),
                each(|n| format!(
                    r#"<node_state id="{n}" uname="{n}" in_ccm="true" crmd="online" join="member" expected="member"/>"#
                )),
            );
            Self {
                document: settled_document(&Element::parse(&text).unwrap(), 0).unwrap(),
                moves: BTreeMap::new(),
            }
        }

        fn places(&self) -> Places {
            places(
                self.document.child("configuration").unwrap(),
                &View::of(&self.document, 0),
            )
        }

        fn configure(&mut self, edit: impl FnOnce(&mut Element)) {
            let before = self.places();
            edit(self.document.child_or_insert("configuration"));
            self.document = settled_document(&self.document, 0).unwrap();
            for (service, node) in self.places() {
                *self.moves.entry(service.clone()).or_default() +=
                    usize::from(before[&service] != node);
            }
        }

        /// Takes the steps of the workers, and returns how often each service has moved.
        fn roll(mut self, order: &[&str]) -> Vec<usize> {
            let constraints = |c: &Self| {
                config::section(&c.document, "constraints")
                    .cloned()
                    .collect::<Vec<_>>()
            };
            let before = constraints(&self);
            for (done, node) in order.iter().enumerate() {
                for standby in ["on", "off"] {
                    let view = View::of(&self.document, 0);
                    self.configure(|c| hold(c, &view));
                    self.configure(|c| {
                        let entry = c
                            .child_or_insert("nodes")
                            .children_mut()
                            .find(|n| n.id() == Some(node))
                            .unwrap();
                        entry.retain_children(|_| false);
                        entry.push(config::set(
                            "instance_attributes",
                            &format!("{node}-set"),
                            &[("standby", standby)],
                        ));
                    });
                }
                if done + 1 < order.len() {
                    self.configure(|c| prefer(c, node));
                }
            }
            if let Some(staying) = staying(&self.document, 0) {
                self.configure(|c| send_home(c, &staying));
            }
            assert_eq!(staying(&self.document, 0), None);
            self.configure(|c| remove(c, ID));
            assert_eq!(constraints(&self), before);
            self.moves.remove("power");
            self.moves.into_values().collect()
        }
    }

    fn service(id: &str, stickiness: Option<&str>) -> String {
        let primitive = config::primitive(id, "ocf:test:Echo", &[], Vec::new());
        let meta = stickiness.map(|value| (RESOURCE_STICKINESS.name, value));
        config::with_meta(primitive, meta.as_slice()).to_xml_compact()
    }

    #[test]
    fn no_service_moves_more_than_twice() {
        // Each digit of a case says what one service is like.
        let stickiness = [None, Some("0"), Some("100")];
        let preference = [
            None,
            Some((0, "50")),
            Some((1, "500")),
            Some((0, "INFINITY")),
        ];
        for case in (0..12_usize.pow(4))
            .step_by(431)
            .chain([0, 1 + 12 + 144 + 1_728])
        {
            let (mut resources, mut constraints) = (String::new(), String::new());
            for at in 0..4 {
                let (id, digit) = (format!("s.{at}"), case / 12_usize.pow(at) % 12);
                resources += &service(&id, stickiness[digit % 3]);
                if let Some((node, score)) = preference[digit / 3] {
                    let node = NODES[node];
                    constraints += &format!(
                        r#"<rsc_location id="l{at}" rsc="{id}" node="{node}" score="{score}"/>"#
                    );
                }
            }
            for order in [
                &NODES[..2],
                &["beta", "alpha"],
                &NODES,
                &["gamma", "alpha", "beta"],
            ] {
                let moves =
                    Cluster::new(&NODES[..order.len()], &resources, &constraints).roll(order);
                assert!(
                    moves.len() == 4 && moves.iter().all(|count| *count <= 2),
                    "case {case}, {order:?}: {moves:?}"
                );
            }
        }
    }

    #[test]
    fn what_is_sticky_moves_only_when_it_must() {
        let resources = ["a", "b", "c"].map(|id| service(id, Some("100"))).concat();
        let mut moves = Cluster::new(&NODES, &resources, "").roll(&NODES);
        moves.sort_unstable();
        assert_eq!(moves, [1, 1, 2]);
    }

    #[test]
    fn nothing_pulls_at_a_promoted_role() {
        let [db, near, far, free] = ["db", "near", "far", "free"].map(|id| service(id, None));
        let clone = config::with_meta(config::element("clone", "roles"), &[("promotable", "true")]);
        let clone = clone
            .with_child(Element::parse(&db).unwrap())
            .to_xml_compact();
        let colocations = r#"<rsc_colocation id="1" rsc="far" with-rsc="near" score="100"/>
            <rsc_colocation id="2" rsc="near" with-rsc="roles" score="100"/>"#;
        let places = Cluster::new(&NODES, &[clone, near, far, free].concat(), colocations).places();
        assert_eq!(places.keys().collect::<Vec<_>>(), ["free", "power"]);
    }
}
