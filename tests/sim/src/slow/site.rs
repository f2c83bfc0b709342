//! The resources and constraints of the slow site, and what the checkers expect of them.

use crate::{
    actual_events::{ActualEvent, Relation},
    character::Universe,
    configuration::{START, Start, change},
    wanted::{Kind, Resource},
};
use protocol::{ids::NodeName, request::Request};

/// The timeout of a slow resource's operations, in seconds.
pub(crate) const TIMEOUT_S: u64 = 180;

/// The resources that need nothing which is slow, and are never slow themselves.
pub(super) const QUICK: [&str; 2] = ["quick1", "quick2"];

/// A plain clone that is slow, and that is related to no other resource.
pub(super) const PLAIN_CLONE: &str = "cache";

/// Two databases that are related to no other resource. Each has the name and the capabilities of one of our own agents.
pub(crate) const OUR_DATABASES: [&str; 2] = ["postgresql", "redis"];

/// The first ones prefer the remote nodes, if there are any.
const SLOW: [(&str, Kind); 12] = [
    ("front", Kind::Single),
    ("user", Kind::Single),
    ("rival", Kind::Single),
    ("disk", Kind::Member),
    ("server", Kind::Member),
    ("net", Kind::Clone),
    ("db", Kind::Database),
    ("address", Kind::Single),
    ("mover", Kind::Migrates),
    (PLAIN_CLONE, Kind::Clone),
    (OUR_DATABASES[0], Kind::Database),
    (OUR_DATABASES[1], Kind::Database),
];

const CONSTRAINTS: &str = r#"
    <rsc_order id="group-front" first="group" then="front"/>
    <rsc_order id="net-user" first="net-clone" then="user"/>
    <rsc_colocation id="user-with-net" rsc="user" with-rsc="net-clone" score="INFINITY"/>
    <rsc_order id="address-after-db" first="db-clone" first-action="promote" then="address" then-action="start"/>
    <rsc_colocation id="address-with-db" rsc="address" with-rsc="db-clone" with-rsc-role="Promoted" score="INFINITY"/>
    <rsc_colocation id="rival-apart" rsc="rival" with-rsc="mover" score="-INFINITY"/>"#;

/// The resources that need the storage clone, which is quick.
const STORED: [&str; 4] = ["quick1", "user", "front", "address"];

/// The resources that need capacity. Each node has enough for all.
const SIZED: [&str; 5] = ["quick1", "quick2", "front", "user", "mover"];

/// A label that keeps `quick2` off a node. Every node has it with the value `false`.
pub(super) const LABEL: &str = "closed";

/// Whether the quick resources share a storage clone, a label and capacity with the slow ones. A clone is ordered as a whole, so
/// its instance on a remote node would make them wait for that node's slow connection.
pub(super) fn shares(universe: &Universe) -> bool {
    universe.remotes == 0
}

pub(crate) fn resources(universe: &Universe) -> Vec<Resource> {
    let patient = Start {
        timeout_s: TIMEOUT_S,
        ..START
    };
    let slow = SLOW.map(|(id, kind)| (id, kind, patient));
    let quick = QUICK.map(|id| (id, Kind::Single, START));
    let store = shares(universe).then_some(("store", Kind::Clone, START));
    let all = slow.into_iter().chain(quick).chain(store);
    let resource = |(id, kind, start): (&str, _, _)| Resource {
        id: id.to_owned(),
        kind,
        keeping: None,
        address: 1,
        reloads: false,
        present: true,
        start,
        most: None,
        node: None,
    };
    all.map(resource).collect()
}

pub(super) fn is_slow(resource: &Resource) -> bool {
    resource.start.timeout_s == TIMEOUT_S
}

/// What runs on a guest waits for its machine, so the quick resources keep off the guests.
pub(super) fn configuration(guests: &[NodeName]) -> [Request; 2] {
    let bans = guests.iter().flat_map(|guest| {
        QUICK.map(|id| {
            format!(r#"<rsc_location id="{id}-not-{guest}" rsc="{id}" node="{guest}" score="-INFINITY"/>"#)
        })
    });
    let constraints = format!(
        "<constraints>{CONSTRAINTS}{}</constraints>",
        String::from_iter(bans)
    );
    let timeout = format!(
        r#"<op_defaults><meta_attributes id="op-options"><nvpair id="op-timeout" name="timeout" value="{TIMEOUT_S}s"/></meta_attributes></op_defaults>"#
    );
    [
        change("replace", "constraints", constraints),
        change("replace", "op_defaults", timeout),
    ]
}

/// What the services share, on members with these names. They were the first, so their ids count from 1.
pub(super) fn shared(members: &[NodeName]) -> [Request; 4] {
    let cpu = |id: &str, amount: usize| {
        format!(
            r#"<utilization id="{id}-size"><nvpair id="{id}-cpu" name="cpu" value="{amount}"/></utilization>"#
        )
    };
    let sizes = SIZED.map(|id| format!(r#"<primitive id="{id}">{}</primitive>"#, cpu(id, 1)));
    let nodes = members.iter().zip(1..).map(|(name, id)| {
        format!(
            r#"<node id="{id}" uname="{name}">{}</node>"#,
            cpu(name, SIZED.len())
        )
    });
    let stored = STORED.map(|id| {
        format!(
            r#"<rsc_order id="{id}-after-store" first="store-clone" then="{id}"/><rsc_colocation id="{id}-with-store" rsc="{id}" with-rsc="store-clone" score="INFINITY"/>"#
        )
    });
    let rule = format!(
        r#"<rsc_location id="open" rsc="quick2"><rule id="open-rule" score="-INFINITY"><expression id="open-if" attribute="{LABEL}" operation="eq" value="true"/></rule></rsc_location>"#
    );
    let modify =
        |section, xml: String| change("modify", section, format!("<{section}>{xml}</{section}>"));
    [
        modify("nodes", nodes.collect()),
        modify("resources", sizes.concat()),
        change(
            "create",
            "constraints",
            format!("<constraints>{}{rule}</constraints>", stored.concat()),
        ),
        crate::days::option("placement-strategy", "utilization"),
    ]
}

fn front_after_server() -> Relation {
    Relation::After {
        first: "server",
        then: "front",
        is_local: false,
    }
}

/// What the constraints mean.
pub(super) fn promises(universe: &Universe) -> Vec<ActualEvent> {
    let beside = |first, then| Relation::After {
        first,
        then,
        is_local: true,
    };
    let relations = [
        beside("disk", "server"),
        front_after_server(),
        beside("net", "user"),
        Relation::WithPrimary {
            clone: "db",
            then: "address",
        },
        Relation::Apart("rival", "mover"),
    ];
    let stored = STORED.into_iter().filter(|_| shares(universe));
    let relations = relations
        .into_iter()
        .chain(stored.map(|id| beside("store", id)));
    let related = relations.map(ActualEvent::Related);
    let mut all = Vec::from_iter(related.chain(QUICK.map(ActualEvent::Unrelated)));
    all.extend(OUR_DATABASES.map(ActualEvent::FailsOverWhileReplicaStops));
    all.push(ActualEvent::IndependentInstances(PLAIN_CLONE));
    all
}

/// Gives a database this score on a node. Each database has only one such constraint.
pub(super) fn locate_database(database: &str, node: &str, score: &str) -> Request {
    let xml = format!(
        r#"<rsc_location id="{database}-ban" rsc="{database}-clone" node="{node}" score="{score}"/>"#
    );
    change("modify", "constraints", xml)
}

/// Deletes an ordering.
pub(super) fn deletion() -> (ActualEvent, Request) {
    let xml = r#"<rsc_order id="group-front"/>"#.to_owned();
    let event = ActualEvent::NoLongerRelated(front_after_server());
    (event, change("delete", "constraints", xml))
}

pub(super) fn prefer_primary(node: &str) -> Request {
    let xml = format!(
        r#"<rsc_location id="primary" rsc="db-clone" role="Promoted" node="{node}" score="5000"/>"#
    );
    change("modify", "constraints", xml)
}
