//! Converts `haresources` of Heartbeat 1. It has one line for each group: the home node, then the resources in starting order.

use super::{
    elements::{self, Agent, INTERVAL, element, monitor, monitored, set},
    found::{Found, Pinger},
    report::Report,
    scripts::{self, Scripts},
};
use cib::{
    Element,
    options::{self, cluster, resource},
};
use std::collections::{BTreeMap, BTreeSet};

/// The score with which a group prefers its home node.
const HOME: usize = 100;
/// A stickiness that outweighs [`HOME`], but that pings can outweigh.
const STICKY: usize = 2 * HOME;
/// The time limit of starts and stops.
const TIMEOUT: &str = "300s";

/// Creates the configuration that corresponds to the file.
pub(super) fn document(text: &str, scripts: &Scripts, found: &mut Found) -> Element {
    let lines = lines(text, &mut found.report);
    let takes_any_home = found.machines.is_empty() || found.admits_others;
    let mut builder = Builder {
        follows_pings: found.pinger == Some(Pinger::Ipfail) && !found.pinged.is_empty(),
        scripts,
        found,
        resources: Element::new("resources"),
        constraints: Element::new("constraints"),
        volumes: BTreeMap::new(),
        exclusive: BTreeSet::new(),
    };
    for (number, (line, text)) in (1..).zip(&lines) {
        let mut words = text.split_whitespace();
        let home = words.next().unwrap_or_default();
        if takes_any_home {
            builder.found.list(home);
        }
        builder.group(&format!("group-{number}"), *line, home, words);
    }
    builder.finish()
}

/// The lines without comments, each with the number at which it begins. A backslash at the end continues a line.
fn lines(text: &str, report: &mut Report) -> Vec<(usize, String)> {
    let mut lines = Vec::new();
    let mut unfinished: Option<(usize, String)> = None;
    for (number, whole) in (1..).zip(text.lines()) {
        let content = whole.split('#').next().unwrap_or_default();
        let is_commented_out = content.trim().is_empty() && whole.trim_end().ends_with('\\');
        let continued = content.trim_end().strip_suffix('\\');
        if continued.is_some() && !content.ends_with('\\') {
            report.changed(format!(
                "haresources, line {number}: it is taken as continued, although the backslash is not at its very end"
            ));
        }
        if is_commented_out {
            continue;
        }
        let (_, line) = unfinished.get_or_insert((number, String::new()));
        line.push_str(continued.unwrap_or(content));
        if continued.is_none() {
            lines.extend(unfinished.take());
        }
    }
    lines.extend(unfinished);
    lines.retain(|(_, line)| !line.trim().is_empty());
    lines
}

/// Splits a resource such as `Filesystem::/dev/sdb1::/srv` into script and arguments. An address needs no script.
fn script_and_arguments(word: &str) -> (&str, Vec<&str>) {
    let begins_with_digit = |part: &str| part.starts_with(|c: char| c.is_ascii_digit());
    let first = word.split(['/', ':']).next().unwrap_or_default();
    let is_ipv4 = first.split('.').filter(|p| begins_with_digit(p)).count() >= 3;
    let bare = word.split('/').next().unwrap_or_default();
    // Names such as db2 and dead::beef are scripts, although they look like IPv6.
    let is_ipv6 = begins_with_digit(bare) && bare.parse::<std::net::Ipv6Addr>().is_ok();
    match word.split_once("::") {
        _ if is_ipv4 || is_ipv6 => ("IPaddr", vec![word]),
        Some((script @ ("IPaddr" | "IPaddr2" | "IPv6addr"), address)) => (script, vec![address]),
        // Heartbeat passed the arguments through a shell, where empty ones vanish.
        Some((script, rest)) => (script, rest.split("::").filter(|a| !a.is_empty()).collect()),
        None => (word, Vec::new()),
    }
}

/// Collects resources and constraints.
struct Builder<'a> {
    scripts: &'a Scripts,
    found: &'a mut Found,
    /// Groups move to the node that reaches more hosts (`ipfail`).
    follows_pings: bool,
    resources: Element,
    constraints: Element,
    /// The clone of each DRBD volume.
    volumes: BTreeMap<String, String>,
    /// Resources of which a second one would look like the first running twice.
    exclusive: BTreeSet<Agent>,
}

impl Builder<'_> {
    fn group<'w>(
        &mut self,
        id: &str,
        line: usize,
        home: &str,
        words: impl Iterator<Item = &'w str>,
    ) {
        let (mut members, mut volumes) = (Vec::new(), BTreeSet::new());
        for word in words {
            let (script, arguments) = script_and_arguments(word);
            match (script, arguments.as_slice()) {
                ("drbddisk", [volume]) if *volume != "all" => {
                    volumes.insert(self.volume(volume));
                }
                (_, arguments) => {
                    let prefix = format!("{id}-{}", members.len() + 1);
                    members.extend(self.member(&prefix, line, script, arguments));
                }
            }
        }
        let Some(home) = self.found.listed(home).map(str::to_owned) else {
            // The word may be a resource whose line was meant to continue the one before.
            let home = home.split("::").next().unwrap_or_default();
            return self.found.report.wrong(format!(
                "haresources, line {line}: '{home}' is not a node of ha.cf, so this group is left out"
            ));
        };
        if members.is_empty() && volumes.is_empty() {
            let text = format!("haresources, line {line}: nothing is left to run on {home}");
            return self.found.report.open(text);
        }
        if members.is_empty() {
            // An empty group cannot bind its volumes to each other and to a node.
            let anchor = Agent::ocf("systole", "Dummy", Vec::new());
            members.push(anchor.primitive(&format!("{id}-anchor")));
        }
        let names: Vec<&str> = members.iter().filter_map(Element::id).collect();
        self.found.report.taken(format!(
            "{}, in this order, as group {id} with home node {home}",
            names.join(", ")
        ));
        let group = element("group", &[("id", id)]);
        let group = members.into_iter().fold(group, Element::with_child);
        self.resources.push(group);
        self.place(id, &home);
        volumes.iter().for_each(|clone| self.bind(id, clone));
    }

    fn member(
        &mut self,
        prefix: &str,
        line: usize,
        script: &str,
        arguments: &[&str],
    ) -> Option<Element> {
        let report = &mut self.found.report;
        let subject = format!("{script} (haresources, line {line})");
        let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let is_name = script.chars().all(|c| fits(c) || "@+:".contains(c));
        if !is_name || !script.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_') {
            report.wrong(format!("{subject}: this is not the name of a script"));
            return None;
        }
        let agent = scripts::agent(&subject, (script, arguments), self.scripts, report)?;
        let is_address = matches!(agent.kind.as_str(), "IPaddr2" | "IPv6addr");
        let is_exclusive = is_address || agent.provider.is_none() || agent.kind == "Filesystem";
        if is_exclusive && !self.exclusive.insert(agent.clone()) {
            report.wrong(format!(
                "{subject}: it is listed twice, and the cluster would stop one for the other; list it once"
            ));
        }
        let id = match is_address {
            true => format!("{prefix}-address"),
            false => format!("{prefix}-{}", script.replace(|c| !fits(c), ".")),
        };
        let primitive = agent.primitive(&id);
        // Heartbeat did not depend on the status of such a script, so it may be wrong.
        Some(match agent.kind == scripts::WRAPPER {
            true => primitive,
            false => monitored(primitive),
        })
    }

    /// Returns the id of the promotable clone of a DRBD volume.
    fn volume(&mut self, volume: &str) -> String {
        if let Some(clone) = self.volumes.get(volume) {
            return clone.clone();
        }
        let id = format!("drbd-{}", self.volumes.len() + 1);
        let clone = format!("{id}-clone");
        let promoted = monitor(&format!("{id}-monitor-promoted"), INTERVAL);
        let unpromoted = monitor(&format!("{id}-monitor-unpromoted"), "20s");
        let monitors = Element::new("operations")
            .with_child(promoted.with_attr("role", "Promoted"))
            .with_child(unpromoted.with_attr("role", "Unpromoted"));
        let agent = Agent::ocf("linbit", "drbd", vec![("drbd_resource", volume.to_owned())]);
        let options = [
            ("promotable", "true"),
            (options::clone::CLONE_MAX.name, "2"),
            ("notify", "true"),
        ];
        let options = set(
            "meta_attributes",
            &format!("{clone}-meta"),
            &clone,
            &options,
        );
        self.resources.push(
            element("clone", &[("id", &clone)])
                .with_child(options)
                .with_child(agent.primitive(&id).with_child(monitors)),
        );
        self.found.report.changed(format!(
            "drbddisk::{volume}: now {clone}, a promotable clone of ocf:linbit:drbd that is promoted before its group \
             starts; the cluster starts DRBD, so no longer start it at boot"
        ));
        self.volumes.insert(volume.to_owned(), clone.clone());
        clone
    }

    fn place(&mut self, group: &str, home: &str) {
        let location = |suffix: &str| {
            let id = format!("{group}-{suffix}");
            element("rsc_location", &[("id", &id), ("rsc", group)])
        };
        let at_home = location("home").with_attr("node", home);
        let at_home = at_home.with_attr("score", HOME.to_string());
        self.constraints.push(at_home);
        if self.follows_pings {
            let (rule, test) = (format!("{group}-pings"), format!("{group}-pings-known"));
            let test = element("expression", &[("id", &test), ("attribute", "pingd")]);
            let rule = element("rule", &[("id", &rule), ("score-attribute", "pingd")]);
            let rule = rule.with_child(test.with_attr("operation", "defined"));
            let connected = location("connected").with_child(rule);
            self.constraints.push(connected);
        }
    }

    /// Lets a group run only where and after a volume is promoted.
    fn bind(&mut self, group: &str, clone: &str) {
        let id = format!("{group}-with-{clone}");
        let with = element("rsc_colocation", &[("id", &id), ("rsc", group)])
            .with_attr("with-rsc", clone)
            .with_attr("with-rsc-role", "Promoted")
            .with_attr("score", "INFINITY");
        let id = format!("{group}-after-{clone}");
        let after = element("rsc_order", &[("id", &id), ("first", clone)])
            .with_attr("first-action", "promote")
            .with_attr("then", group)
            .with_attr("then-action", "start");
        self.constraints.push(with);
        self.constraints.push(after);
    }

    fn finish(mut self) -> Element {
        if self.follows_pings {
            self.ping();
        }
        let stickiness = [(resource::RESOURCE_STICKINESS.name, self.stickiness())];
        let stickiness = set("meta_attributes", "defaults", "defaults", &stickiness);
        let timeout = [("timeout", TIMEOUT)];
        let timeout = set("meta_attributes", "op-defaults", "op-defaults", &timeout);
        self.found.report.changed(format!(
            "a start or stop may take {TIMEOUT}; agents and services are monitored every {INTERVAL}, and restarted when they fail"
        ));
        let fencing = cluster::FENCING_ENABLED;
        let fencing = [(fencing.other.unwrap_or(fencing.name), "false")];
        let options = set(
            "cluster_property_set",
            options::BOOTSTRAP,
            "option",
            &fencing,
        );
        self.found.report.changed(format!(
            "{}=false is added, because nothing would start without a fence device",
            fencing[0].0
        ));
        let configuration = Element::new("configuration")
            .with_child(Element::new("crm_config").with_child(options))
            .with_child(Element::new("nodes"))
            .with_child(self.resources)
            .with_child(self.constraints)
            .with_child(Element::new("rsc_defaults").with_child(stickiness))
            .with_child(Element::new("op_defaults").with_child(timeout));
        elements::document(configuration)
    }

    /// Adds the clone that replaces `ipfail`. One host outweighs the home and the stickiness of everything together.
    fn ping(&mut self) {
        let all = self.resources.descendants();
        let count = all.filter(|e| e.name() == "primitive").count();
        let multiplier = [("multiplier", ((count + 1) * STICKY).to_string())];
        let hosts = std::mem::take(&mut self.found.pinged);
        self.resources.push(elements::ping(&hosts, &multiplier));
        self.found.report.taken(format!(
            "ping {}: groups move to the node that reaches more of these hosts",
            hosts.join(" ")
        ));
    }

    /// Converts `auto_failback` to a default stickiness.
    fn stickiness(&mut self) -> String {
        let default = || (true, "auto_failback legacy, the default".to_owned());
        let (goes_back, setting) = self.found.failback.take().unwrap_or_else(default);
        let (value, effect) = match (goes_back, self.follows_pings) {
            (true, _) => ("0".to_owned(), "return to their home nodes"),
            (false, true) => (STICKY.to_string(), "stay where they run"),
            (false, false) => (
                "INFINITY".to_owned(),
                "stay where they run; to move one, name no node: systole service move GROUP",
            ),
        };
        let text = format!("{setting}: groups {effect} (resource-stickiness={value})");
        self.found.report.taken(text);
        value
    }
}
