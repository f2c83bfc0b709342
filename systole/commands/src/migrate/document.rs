//! Converts the other cluster's `cib.xml` to one that Systole accepts.

use super::{
    elements::{self, element},
    found::{Found, Pinger},
    report::{self, Fate, Report},
    scripts::{self, Scripts},
};
use cib::{
    Element,
    options::{self, CLUSTER, RESOURCE, cluster},
    upgrade::{self, NoteKind},
};
use protocol::unfenced::Choice;

/// Options that the other cluster manager wrote for itself.
const GENERATED: [&str; 4] = [
    cluster::HAVE_WATCHDOG.name,
    "last-lrm-refresh",
    "last-config-change",
    "short-resource-names",
];

/// The attributes that the root element keeps.
const KEPT: [&str; 4] = ["validate-with", "admin_epoch", "epoch", "num_updates"];

const OWN_STATE: (Fate, &str) = (
    Fate::Changed,
    "the old cluster wrote this about itself; the new one finds out what runs",
);

/// Returns the document in the current schema, without data that the other cluster manager wrote itself, with the settings that
/// it kept in other files, and with maintenance mode on.
pub(super) fn taken_over(old: &Element, scripts: &Scripts, found: &mut Found) -> Element {
    let mut new = upgraded(old, &mut found.report);
    without_state(&mut new, &mut found.report);
    let configuration = new.child_or_insert("configuration");
    let resources = configuration.child_or_insert("resources");
    with_agents(resources, scripts, &mut found.report);
    pings(resources, found);
    without_equal(configuration, &mut found.report);
    found.report.taken(counted(configuration));
    if let Some((_, setting)) = found.failback.take() {
        let text = "this applied only to haresources; resource-stickiness decides";
        found.report.about(setting, (Fate::Changed, text));
    }
    if let Some((ms, setting)) = found.tolerance.take() {
        tolerate(configuration, ms, &setting, &mut found.report);
    }
    if found.last_man_standing {
        set_option(configuration, cluster::LAST_MAN_STANDING.name, "true");
    }
    // Nothing is started or stopped before an administrator has seen what is running.
    let option = cluster::MAINTENANCE_MODE.name;
    set_option(configuration, option, "true");
    let text = format!("{option} is on until you turn it off");
    found.report.changed(text);
    new
}

/// Sets `takeover-without-fencing`, unless the document has it from an earlier time under Systole.
pub(super) fn choose_takeover(document: &mut Element, choice: Option<Choice>) {
    let name = cluster::TAKEOVER_WITHOUT_FENCING.name;
    if let Some(choice) = choice.filter(|_| option(document, name).is_none()) {
        set_option(
            document.child_or_insert("configuration"),
            name,
            choice.word(),
        );
    }
}

/// The value of a cluster option as it is written.
pub(super) fn option<'d>(document: &'d Element, name: &str) -> Option<&'d str> {
    let options = document.child("configuration")?.child("crm_config")?;
    let mut pairs = options.descendants();
    pairs.find(|e| e.attr("name") == Some(name))?.attr("value")
}

fn upgraded(old: &Element, report: &mut Report) -> Element {
    let converted = upgrade::convert(old);
    let before = old.attr("validate-with").unwrap_or("Heartbeat 2");
    let after = converted.document.attr("validate-with");
    if let Some(after) = after.filter(|after| *after != before) {
        report.changed(format!(
            "names that have changed between {before} and {after}"
        ));
    }
    for note in converted.notes {
        match note.kind {
            NoteKind::Changed => report.changed(format!("cib.xml, {}", note.text)),
            NoteKind::NoEquivalent => report.open(format!("cib.xml, {}", note.text)),
        }
    }
    converted.document
}

fn without_state(document: &mut Element, report: &mut Report) {
    for (name, _) in document.attrs() {
        if name.starts_with("remote-") {
            report.about(name, (Fate::Open, "the tools work only on a node; use ssh"));
        } else if !KEPT.contains(&name) {
            report.about(name, OWN_STATE);
        }
    }
    document.retain_attrs(|name, _| KEPT.contains(&name));
    if let Some(status) = document.child("status").filter(|status| !status.is_empty()) {
        report.about("<status>", OWN_STATE);
        let tickets = status.descendants().filter(|e| e.name() == "ticket_state");
        for ticket in tickets.filter(|ticket| ticket.attr("granted") == Some("true")) {
            let subject = format!("the ticket {}", ticket.id().unwrap_or_default());
            let text = "'systole migrate --finish' grants it again; or use crm_ticket before maintenance ends";
            report.about(subject, (Fate::Open, text));
        }
    }
    document.retain_children(|child| child.name() != "status");
    let configuration = document.child_or_insert("configuration");
    for set in configuration.child_or_insert("crm_config").children_mut() {
        set.retain_children(|pair| {
            let name = pair.attr("name").unwrap_or_default();
            let is_generated = GENERATED.contains(&name.replace('_', "-").as_str());
            if is_generated {
                report.about(name, OWN_STATE);
            }
            !is_generated
        });
        for (name, value) in protocol::software::OF_COORDINATOR {
            for pair in set.children_mut().filter(|p| p.attr("name") == Some(name)) {
                pair.set_attr("value", value);
                report.about(name, OWN_STATE);
            }
        }
    }
}

/// Replaces the scripts of the class `heartbeat`, whose arguments are the parameters `1`, `2` and so on.
fn with_agents(parent: &mut Element, scripts: &Scripts, report: &mut Report) {
    for child in parent.children_mut() {
        with_agents(child, scripts, report);
    }
    if parent.name() != "primitive" || parent.attr("class") != Some("heartbeat") {
        return;
    }
    let position = |pair: &Element| pair.attr("name")?.parse::<u32>().ok();
    let old = parent.clone();
    let sets = old.children_named("instance_attributes");
    let pairs = sets.flat_map(Element::children);
    let numbered = pairs.filter_map(|pair| Some((position(pair)?, pair.attr("value")?)));
    let mut numbered: Vec<(u32, &str)> = numbered.collect();
    numbered.sort_by_key(|(position, _)| *position);
    // Rules may choose between several values, which one agent's parameters cannot express.
    if numbered.windows(2).any(|two| two[0].0 == two[1].0) {
        return;
    }
    let arguments: Vec<&str> = numbered.into_iter().map(|(_, value)| value).collect();
    let script = old.attr("type").unwrap_or_default();
    let subject = format!("{} (heartbeat:{script})", old.id().unwrap_or_default());
    let Some(agent) = scripts::agent(&subject, (script, &arguments), scripts, report) else {
        return;
    };
    let is_set = |e: &Element| e.name() == "instance_attributes";
    for set in parent.children_mut().filter(|e| is_set(e)) {
        set.retain_children(|pair| position(pair).is_none());
    }
    parent.retain_children(|e| !is_set(e) || !e.is_empty() || e.attr("id-ref").is_some());
    parent.remove_attr("provider");
    agent.put_into(parent);
}

/// Accounts for the hosts that `ha.cf` had pinged.
fn pings(resources: &mut Element, found: &mut Found) {
    if found.pinged.is_empty() {
        return;
    }
    let hosts = found.pinged.join(" ");
    if let Some(Pinger::Pingd(options)) = &found.pinger {
        resources.push(elements::ping(&found.pinged, options));
        let options = options
            .iter()
            .map(|(name, value)| format!(" {name}={value}"));
        let options: String = options.collect();
        let text = format!("ping {hosts}, as a clone of ocf:systole:ping{options}");
        return found.report.taken(text);
    }
    found.report.open(format!(
        "ping {hosts}: for resources to follow these hosts, use a clone of ocf:systole:ping with host_list='{hosts}' and a \
         rule (docs/agents.md)"
    ));
}

fn counted(configuration: &Element) -> String {
    let below = |section: &str, name: &str| {
        let all = configuration.child(section).into_iter();
        let all = all.flat_map(Element::descendants);
        all.filter(|e| e.name() == name).count()
    };
    let constraints = configuration.child("constraints");
    let constraints = constraints.map_or(0, |c| c.children().count());
    format!(
        "{} resources, {constraints} constraints, {} options",
        below("resources", "primitive"),
        below("crm_config", "nvpair")
    )
}

/// Sets the stall tolerance to the time that this setting of the other installation stands for.
fn tolerate(configuration: &mut Element, ms: u64, setting: &str, report: &mut Report) {
    let used_ms = closest_tolerance_ms(ms);
    let (option, value) = (cluster::STALL_TOLERANCE.name, format!("{used_ms}ms"));
    set_option(configuration, option, &value);
    match used_ms == ms {
        true => report.taken(format!("{setting}, as {option}={value}")),
        false => report.changed(format!("{setting}: {option}={value} comes closest")),
    }
}

pub(super) fn closest_tolerance_ms(ms: u64) -> u64 {
    let range = scheduler::STALL_TOLERANCE_MS;
    ms.clamp(*range.start(), *range.end())
}

/// Sets an option so that no rule limits it.
pub(super) fn set_option(configuration: &mut Element, option: &str, value: &str) {
    let options = configuration.child_or_insert("crm_config");
    for set in options.children_mut() {
        set.retain_children(|pair| pair.attr("name") != Some(option));
    }
    let id = format!("migrated-{option}");
    let pair = element("nvpair", &[("id", &id), ("name", option), ("value", value)]);
    let id = match options.find_id(options::BOOTSTRAP) {
        Some(_) => "migrated-options",
        None => options::BOOTSTRAP,
    };
    let is_plain = |set: &&mut Element| set.id().is_some() && set.child("rule").is_none();
    let plain = options.children_mut().find(is_plain);
    match plain {
        Some(set) => set.push(pair),
        None => options.push(element("cluster_property_set", &[("id", id)]).with_child(pair)),
    }
}

/// Reports options that Systole ignores, and resources that it cannot run.
fn without_equal(configuration: &Element, report: &mut Report) {
    for pair in configuration.descendants().filter(|e| e.name() == "nvpair") {
        let (Some(name), Some(value)) = (pair.attr("name"), pair.attr("value")) else {
            continue;
        };
        let known = options::find(&[CLUSTER, RESOURCE], name).filter(|o| o.default != value);
        if let Some(instead) = known.and_then(|o| o.ignored_because) {
            report.open(format!("{name}={value}: {instead}"));
        } else if cluster::FENCING_WATCHDOG_TIMEOUT.is_called(name) && value != "0" {
            report.about(format!("{name}={value}"), report::WATCHDOG);
        }
    }
    for definition in definitions(configuration) {
        if let Some(fate) = why_not(definition) {
            report.about(definition.id().unwrap_or_default(), fate);
        }
    }
}

/// The elements that name an agent.
pub(super) fn definitions(configuration: &Element) -> impl Iterator<Item = &Element> {
    let all = configuration.descendants();
    all.filter(|e| matches!(e.name(), "primitive" | "template"))
}

/// Why an agent cannot run here, beyond what `crm_verify` says. A fence device can be replaced later; a service would be lost.
pub(super) fn why_not(definition: &Element) -> Option<(Fate, &'static str)> {
    let of = |name| definition.attr(name).unwrap_or_default();
    Some(match (of("class"), of("provider"), of("type")) {
        ("stonith", _, "fence_watchdog") => report::WATCHDOG,
        ("stonith", _, kind) if !kind.starts_with("fence_") && !kind.starts_with("external/") => (
            Fate::Open,
            "fence plugins of cluster-glue that are libraries are not supported: use a fence agent; to list them: \
             'stonith_admin --list-installed'",
        ),
        ("heartbeat" | "upstart" | "nagios", _, _) => (
            Fate::Wrong,
            "this class is not supported: use an agent (class ocf) or the service itself (class service)",
        ),
        _ => return None,
    })
}
