//! Has the addresses of a service tell their clients when they move. `add` does that for every template, and `set` on request.

use super::{
    relations::{self, order},
    settings::{self, PARAMETERS},
};
use crate::configuration::{self as config, SERVICE};
use cib::Element;
use client::Failure;

/// The parameters that an address gets.
pub(super) const RESETS: &str = "reset_connections";
pub(super) const REFUSES: &str = "refuse_during_move";
pub(super) const CORRECT_UDP_SOURCE_PARAMETER: &str = "correct_udp_source";
pub(super) const LIFETIME: &str = "preferred_lft";

/// Changes the service with this name. Returns whether any of its addresses now resets connections.
///
/// # Errors
/// The parameters of an address depend on a rule.
pub(super) fn apply(configuration: &mut Element, name: &str) -> Result<bool, Failure> {
    let before = configuration.clone();
    let section = |name| before.children_named(name).flat_map(Element::children);
    let is_own = |it: &&Element| it.id() == Some(name) || config::meta(it, SERVICE) == Some(name);
    let tops = Vec::from_iter(section("resources").filter(is_own));
    let untold = diagnosis::connections::untold(&tops);
    for (id, switch) in &untold {
        settings::put(configuration, id, PARAMETERS, switch, Some("true"))?;
        let own = || section("constraints").filter(|it| relations::ends(it) == Some((id, name)));
        if !own().any(|it| matches!(it.attr("with-rsc-role"), Some("Promoted" | "Master"))) {
            continue;
        }
        // Its clients are about to get an error anyway, and should get the new primary as soon as there is one.
        settings::put(configuration, id, PARAMETERS, REFUSES, Some("true"))?;
        if !own().any(|it| it.attr("first-action") == Some("promote")) {
            let mut new = after_promotion(name, id);
            let unused = settings::unused_id(configuration, new.id().unwrap_or_default());
            new.set_attr("id", unused);
            configuration.child_or_insert("constraints").push(new);
        }
    }
    let mut parts = tops.into_iter().flat_map(config::with_descendants);
    let resets = |it| config::parameter(it, RESETS).and_then(cib::value::boolean) == Some(true);
    Ok(!untold.is_empty() || parts.any(resets))
}

/// The address comes after the promotion and goes before the demotion, so it never leads to a copy that refuses writes.
pub(super) fn after_promotion(service: &str, address: &str) -> Element {
    order((service, "promote"), (address, "start"))
}
