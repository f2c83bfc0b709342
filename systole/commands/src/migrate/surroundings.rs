//! Names what the other cluster relies on outside its configuration: agents that go with its packages, secrets, and its daemons' settings.

use super::{
    document,
    report::{Fate, Report},
};
use cib::{
    Element,
    agents::{Agent, Capability},
    secrets,
};

/// Where the daemons of Pacemaker get their environment from.
pub(super) const SETTINGS: [&str; 2] = ["etc/sysconfig/pacemaker", "etc/default/pacemaker"];

pub(super) fn of_resources(document: &Element, report: &mut Report) {
    for definition in document::definitions(document) {
        let of = |name| definition.attr(name).unwrap_or_default();
        let (id, kind) = (of("id"), of("type"));
        if (of("class"), of("provider")) == ("ocf", "pacemaker")
            && !ocf_runner::STAND_INS.contains(&kind)
            && !Agent::of(definition).has(Capability::IsLockManager)
        {
            let text = "in RPM distributions this agent goes with Pacemaker's packages: keep a copy in /usr/lib/ocf/resource.d/pacemaker, or choose another";
            report.about(format!("{id} (ocf:pacemaker:{kind})"), (Fate::Open, text));
        }
        let pairs = definition
            .children_named("instance_attributes")
            .flat_map(Element::children);
        for pair in pairs.filter(|pair| pair.attr("value") == Some(secrets::PREFIX)) {
            let text = "this secret is still read from /var/lib/pacemaker/lrm/secrets on each node; 'cibsecret stash' takes it over";
            let name = pair.attr("name").unwrap_or_default();
            report.about(format!("{name} of {id}"), (Fate::Changed, text));
        }
    }
    for it in diagnosis::passwords::in_clear(document) {
        let text = "this secret is in the file in clear text; 'cibsecret stash' moves it out of the new cluster's configuration";
        report.about(
            format!("{} of {}", it.name, it.owner_id()),
            (Fate::Changed, text),
        );
    }
}

/// `text`: the content of one of [`SETTINGS`]. The values are not shown, because they may be secret.
pub(super) fn of_daemons(file: &str, text: &str, report: &mut Report) {
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with('#'));
    let names =
        lines.filter_map(|line| Some(line.trim_start_matches("export ").split_once('=')?.0.trim()));
    // A remote node reads its port itself.
    let names = names.filter(|name| *name != "PCMK_remote_port");
    for name in names.filter(|name| name.starts_with("PCMK_") || name.starts_with("HA_")) {
        let text =
            "settings of Pacemaker's daemons are not read; ours are in docs/reference/settings.md";
        report.about(format!("{name} (/{file})"), (Fate::Open, text));
    }
}
