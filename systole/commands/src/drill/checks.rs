//! Turns the checks of the services into probes, for a drill that was given none.

use super::probe;
use crate::configuration as config;
use cib::Element;
use diagnosis::checks;
use ocf_agents::{check::settings::Settings, probe::Probe};

/// Returns the checks that get an answer from this node now. A command, or a question to loopback, is meant for the service's node only.
pub(super) fn probes(document: &Element) -> Vec<Probe> {
    let all = config::section(document, "resources").flat_map(config::with_descendants);
    let settings = all
        .filter(|it| checks::is_check(it))
        .filter_map(|check| Settings::of(|name| config::parameter(check, name)).ok());
    let is_usable = |it: &Probe| {
        it.address()
            .is_some_and(|address| !address.ip().is_loopback())
            && !is_routed(document, it)
            && probe::check(std::slice::from_ref(it)).is_ok()
    };
    settings
        .map(|it| it.probe().clone())
        .filter(is_usable)
        .collect()
}

/// Whether a probe asks an address that Hetzner routes.
pub(super) fn is_routed(document: &Element, probe: &Probe) -> bool {
    let mut routed = document
        .child("configuration")
        .into_iter()
        .flat_map(cib::addresses::routed);
    probe
        .address()
        .is_some_and(|asked| routed.any(|it| it.is_of(&asked.ip().to_string())))
}
