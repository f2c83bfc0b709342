//! Among nodes with the same score, a resource prefers one on which the clones that it needs already run.

use crate::small::{DUMMY, NOW_S, STATEFUL, Small, UUID, digest, history};

const WITH_STORAGE: &str =
    r#"<rsc_colocation id="needs" rsc="web" with-rsc="storage" score="INFINITY"/>"#;

fn primitive(id: &str) -> String {
    format!(r#"<primitive id="{id}" {DUMMY}/>"#)
}

fn started(id: &str) -> String {
    history(id, DUMMY, "start", 0, &digest())
}

fn starting(history: &str) -> String {
    history
        .replace(
            r#"rc-code="0" op-status="0""#,
            r#"rc-code="193" op-status="-1""#,
        )
        .replace(r#""0:0;"#, r#""-1:193;"#)
}

/// The storage and mail run on beta. alpha is emptier and comes first by name. Each node also has the given history.
fn cluster(resources: &str, constraints: &str, [alpha, beta]: [&str; 2]) -> cib::Element {
    let (disk, mail) = (primitive("disk"), primitive("mail"));
    let pin = r#"<rsc_location id="pin" rsc="mail" node="beta" score="INFINITY"/>"#;
    let beta = format!("{beta}{}{}", started("disk"), started("mail"));
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["alpha", "beta"],
        resources: &format!(r#"<clone id="storage">{disk}</clone>{mail}{resources}"#),
        constraints: &format!("{pin}{constraints}"),
        status: &[("alpha", alpha.to_owned()), ("beta", beta)],
        ..Small::default()
    };
    small.cib()
}

/// Returns the node on which an operation of a primitive is planned.
fn node_of(cib: &cib::Element, operation: &str, name: &str) -> Option<String> {
    let synapses = scheduler::schedule(cib, NOW_S).graph.synapses;
    let mut actions = synapses.into_iter().flat_map(|it| it.actions);
    let is_meant = |id: &str| scheduler::base_name(id) == name;
    let found = actions.find(|it| {
        it.operation == operation && it.resource.as_ref().is_some_and(|it| is_meant(&it.id))
    });
    found?.node
}

fn start_of_web(resources: &str, constraints: &str, on_alpha: &str) -> Option<String> {
    let cib = cluster(resources, constraints, [on_alpha, ""]);
    node_of(&cib, "start", "web")
}

#[test]
fn a_resource_starts_where_its_storage_runs() {
    let start = |on_alpha: &str| start_of_web(&primitive("web"), WITH_STORAGE, on_alpha).unwrap();
    assert_eq!(start(&started("disk")), "alpha");
    assert_eq!(start(&starting(&started("disk"))), "beta");
    assert_eq!(start(""), "beta");
    assert_eq!(
        start(&history("disk", DUMMY, "promote", 1, &digest())),
        "beta"
    );
}

#[test]
fn the_resource_that_chooses_the_node_looks_at_what_the_others_need() {
    let (address, web) = (primitive("address"), primitive("web"));
    let group = format!(r#"<group id="site">{address}{web}</group>"#);
    assert_eq!(start_of_web(&group, WITH_STORAGE, "").unwrap(), "beta");
    let beside = r#"<rsc_colocation id="beside" rsc="web" with-rsc="address" score="INFINITY"/>"#;
    let start = start_of_web(&(address + &web), &format!("{WITH_STORAGE}{beside}"), "");
    assert_eq!(start.unwrap(), "beta");
}

#[test]
fn any_score_counts_for_more() {
    let prefers = r#"<rsc_location id="l" rsc="web" node="alpha" score="1"/>"#;
    let start = start_of_web(&primitive("web"), &format!("{WITH_STORAGE}{prefers}"), "");
    assert_eq!(start.unwrap(), "alpha");
}

#[test]
fn a_resource_that_works_neither_leaves_its_node_nor_goes_to_one_that_is_not_ready() {
    let (web, runs) = (primitive("web"), started("web"));
    for histories in [[&*runs, ""], ["", &*runs]] {
        let cib = cluster(&web, WITH_STORAGE, histories);
        assert_eq!(node_of(&cib, "start", "web"), None);
    }
}

#[test]
fn of_two_copies_with_one_score_the_one_that_can_serve_is_promoted() {
    let db = format!(
        r#"<clone id="dbs"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes><primitive id="db" {STATEFUL}/></clone>"#
    );
    let score = r#"<nvpair id="s" name="master-db" value="10"/>|"#;
    let copy = score.to_owned() + &history("db", STATEFUL, "start", 0, &digest());
    let follows = r#"<rsc_colocation id="f" rsc="web" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>"#;
    let promoted = |on_alpha: &str| {
        let (resources, constraints) = (
            db.clone() + &primitive("web"),
            format!("{WITH_STORAGE}{follows}"),
        );
        node_of(
            &cluster(&resources, &constraints, [on_alpha, &copy]),
            "promote",
            "db",
        )
        .unwrap()
    };
    assert_eq!(promoted(&(copy.clone() + &started("disk"))), "alpha");
    assert_eq!(promoted(&copy), "beta");
    assert_eq!(promoted(&(starting(&copy) + &started("disk"))), "beta");
}

#[test]
fn a_document_of_pacemaker_gives_its_decision() {
    let text = cluster(&primitive("web"), WITH_STORAGE, ["", ""]).to_xml();
    let text = text.replace(UUID, "2668bbeb-06d5-40f9-936d-24cb7f87006a");
    let cib = cib::Element::parse(&text).unwrap();
    assert_eq!(node_of(&cib, "start", "web").unwrap(), "alpha");
}
