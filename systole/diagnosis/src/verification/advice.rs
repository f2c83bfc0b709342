//! Advice on settings that are valid but probably mistakes: misspelled names, values without effect, forgotten bans,
//! addresses used by two resources, and parameters that the agent does not know.

mod agents;
mod constraints;
mod fencing;
mod locks;
mod remotes;
mod resources;

use cib::{
    Element,
    options::{self, Kind, Setting},
    schema::{Problem, Severity},
    suggest, value,
};
use client::output::Output;
use std::collections::{BTreeMap, BTreeSet};

/// A piece of advice, and how seriously to take it.
#[derive(Clone, Debug)]
pub struct Advice {
    /// What was found.
    pub problem: Problem,
    /// Whether it may well be meant, as a ban or a short timeout may. Otherwise it is a slip, such as a misspelt name.
    pub is_choice: bool,
}

/// Returns all advice, in document order.
pub fn find(document: &Element) -> Vec<Problem> {
    let all = classified(document).into_iter();
    all.map(|advice| advice.problem).collect()
}

/// Like [`find`], but tells choices from slips.
pub fn classified(document: &Element) -> Vec<Advice> {
    let Some(configuration) = document.child("configuration") else {
        return Vec::new();
    };
    let mut found = Vec::new();
    option_names(configuration, &mut found);
    hidden(document, &mut found);
    constraints::find(configuration, &mut found);
    resources::find(configuration, &mut found);
    // The agent's message about a name is less helpful than one already found.
    let problems = found.iter().map(|advice| &advice.problem);
    let pairs = problems.filter(|p| p.element == "nvpair");
    let known: BTreeSet<_> = pairs.map(|p| (p.line, p.id.as_deref())).collect();
    let mut of_agents = agents::find(document);
    of_agents.retain(|Advice { problem: p, .. }| !known.contains(&(p.line, p.id.as_deref())));
    found.extend(of_agents);
    found.extend(fencing::find(document));
    found.extend(locks::find(document));
    found.extend(remotes::find(document));
    found.sort_by_key(|advice| advice.problem.line);
    found
}

/// Returns only the advice on unknown names and values; no agent is called.
pub(crate) fn on_names_and_values(document: &Element) -> Vec<Problem> {
    let Some(configuration) = document.child("configuration") else {
        return Vec::new();
    };
    let mut found = Vec::new();
    option_names(configuration, &mut found);
    hidden(document, &mut found);
    constraints::names(configuration, &mut found);
    found.sort_by_key(|advice| advice.problem.line);
    found.into_iter().map(|advice| advice.problem).collect()
}

fn hidden(document: &Element, found: &mut Vec<Advice>) {
    let options = hidden_options(document).into_iter();
    found.extend(options.map(|(pair, text, expected)| slip(pair, text, expected)));
}

/// Returns advice on something that is hardly meant.
fn slip(element: &Element, text: String, expected: String) -> Advice {
    Advice {
        problem: problem(element, text, expected),
        is_choice: false,
    }
}

/// Returns advice on something that may well be meant.
fn choice(element: &Element, text: String, expected: String) -> Advice {
    Advice {
        is_choice: true,
        ..slip(element, text, expected)
    }
}

pub(super) fn problem(element: &Element, text: String, expected: String) -> Problem {
    Problem {
        line: element.line(),
        element: element.name().to_owned(),
        id: element.id().map(str::to_owned),
        severity: Severity::Warning,
        text,
        expected,
    }
}

/// A name for a group of options, and the lists that define them.
type Options = (&'static str, &'static [&'static [Setting]]);

/// Options of the cluster.
pub const OF_CLUSTER: Options = ("cluster option", &[options::CLUSTER]);
/// Meta-attributes of resources.
pub const OF_RESOURCE: Options = (
    "meta-attribute",
    &[options::RESOURCE, options::GROUP, options::CLONE],
);
/// Attributes of nodes.
pub const OF_NODE: Options = ("node attribute", &[options::NODE]);
const OF_OPERATION: Options = ("operation option", &[options::OPERATION]);
const OF_DEVICE: Options = ("parameter of fence devices", &[options::FENCING]);

/// Where misplaced options should be set.
const PLACES: [(Options, &str); 3] = [
    (
        OF_CLUSTER,
        "set it for the cluster: crm_attribute -n NAME -v VALUE",
    ),
    (
        OF_RESOURCE,
        "set it in <meta_attributes> of a resource or of <rsc_defaults>",
    ),
    (
        OF_OPERATION,
        "set it for the operation, for example <op name=\"monitor\" NAME=\"VALUE\" …/>",
    ),
];

/// Reports an option that belongs to something else. Where custom names are common (`own`), only names with a hyphen
/// count.
fn misplaced(here: &str, name: &str, value: &str, own: bool) -> Option<(String, String)> {
    let is_clear = name.contains('-') || !own;
    let mut places = PLACES
        .iter()
        .filter(|((what, _), _)| is_clear && *what != here);
    let ((what, _), place) = places.find(|((_, lists), _)| options::find(lists, name).is_some())?;
    let text = format!("'{name}' has no effect here: it is one of the {what}s");
    let expected = place.replace("NAME", name).replace("VALUE", value);
    Some((text, expected))
}

/// Reports options of clones on resources that are not clones.
fn of_no_clone(configuration: &Element, found: &mut Vec<Advice>) {
    let is_clone = |e: &&Element| ["clone", "master"].contains(&e.name());
    let clones = configuration.descendants().filter(is_clone);
    let cloned: BTreeSet<&str> = clones
        .flat_map(Element::descendants)
        .filter_map(Element::id)
        .collect();
    let others = configuration.descendants().filter(|e| {
        let id = e.id().unwrap_or_default();
        ["primitive", "group"].contains(&e.name()) && !cloned.contains(&id)
    });
    let sets = others.flat_map(|e| e.children_named("meta_attributes"));
    for pair in sets.flat_map(|set| set.children_named("nvpair")) {
        let name = pair.attr("name").unwrap_or_default();
        let is_other = options::find(&[options::RESOURCE, options::GROUP], name).is_some();
        if !is_other && options::find(&[options::CLONE], name).is_some() {
            let text = format!("'{name}' has no effect: this is not a clone");
            let expected = "remove it, or put the resource into a <clone> and set it there";
            found.push(slip(pair, text, expected.to_owned()));
        }
    }
}

fn option_names(configuration: &Element, found: &mut Vec<Advice>) {
    of_no_clone(configuration, found);
    for element in configuration.descendants() {
        let of = match element.name() {
            "cluster_property_set" => OF_CLUSTER,
            "primitive" | "template" | "group" | "clone" | "master" | "bundle" | "rsc_defaults" => {
                OF_RESOURCE
            }
            "op" | "op_defaults" => OF_OPERATION,
            "node" => OF_NODE,
            _ => continue,
        };
        let pairs = |sets| {
            let sets = element.children_named(sets);
            sets.flat_map(|set| set.children_named("nvpair"))
        };
        let own = element.children_named("nvpair");
        let of_nodes = pairs("instance_attributes").filter(|_| element.name() == "node");
        for pair in own.chain(pairs("meta_attributes")).chain(of_nodes) {
            found.extend(option(pair, of));
        }
        if element.attr("class") == Some("stonith") {
            let all = pairs("instance_attributes");
            let ours = all.filter(|p| p.attr("name").is_some_and(|n| n.starts_with("pcmk_")));
            found.extend(ours.filter_map(|pair| option(pair, OF_DEVICE)));
        }
        if ["primitive", "template", "group", "clone", "master"].contains(&element.name()) {
            let wrong = pairs("instance_attributes").filter_map(|pair| {
                let (name, value) = (pair.attr("name")?, pair.attr("value")?);
                let (text, expected) = misplaced("parameter", name, value, true)?;
                Some(slip(pair, text, expected))
            });
            found.extend(wrong);
        }
        if element.name() == "op" {
            // The schema checks names and keywords; only look for values without effect.
            let attributes = element.attrs().filter_map(|(name, value)| {
                let known = options::find(of.1, name)?;
                never_read(known, of.0, value).or_else(|| without_unit(known, of.0, value))
            });
            found.extend(attributes.map(|(text, expected)| choice(element, text, expected)));
        }
    }
}

fn option(pair: &Element, of: Options) -> Option<Advice> {
    let (name, value) = (pair.attr("name")?, pair.attr("value")?);
    if let Some((text, expected)) = wrong_option(of, name, value) {
        return Some(slip(pair, text, expected));
    }
    let (text, expected) = never_read(options::find(of.1, name)?, of.0, value)?;
    Some(choice(pair, text, expected))
}

/// Returns what there is to say about an option, and what would be correct.
fn on_option(of: Options, name: &str, value: &str) -> Option<(String, String)> {
    wrong_option(of, name, value).or_else(|| never_read(options::find(of.1, name)?, of.0, value))
}

/// Returns what is wrong with the name or the value of an option, and what would be correct. Custom names are allowed; only a
/// name that is nearly an option is reported.
fn wrong_option((what, lists): Options, name: &str, value: &str) -> Option<(String, String)> {
    if let Some(known) = options::find(lists, name) {
        if known.kind.accepts(value) {
            return without_unit(known, what, value).filter(|_| known.ignored_because.is_none());
        }
        let mut text = format!("'{value}' is not a valid value for the {what} '{name}'");
        if known.lasts().is_some() {
            text = format!("{text}, so the value in force stays");
        } else if !known.kind.reads(value) && !known.default.is_empty() {
            text = format!("{text}, so the default applies: {}", known.default);
        }
        return Some((text, format!("use {}", known.kind.example())));
    }
    let own = what == OF_NODE.0;
    if let Some(wrong) = misplaced(what, name, value, own) {
        return Some(wrong);
    }
    let names = lists.iter().flat_map(|list| list.iter());
    let expected = suggest(name, names.flat_map(Setting::names))?;
    let text = format!("there is no {what} '{name}', so it is ignored");
    Some((text, expected))
}

/// Prints advice on an option that was just set.
pub fn tell(of: Options, name: &str, value: &str, output: &mut Output) {
    if let Some((text, expected)) = on_option(of, name, value) {
        output.line_to_error(&format!("advice: {text}; {expected}"));
    }
}

/// Prints advice on a parameter that was just set for a resource.
pub fn tell_of_parameter(primitive: &Element, name: &str, output: &mut Output) {
    if let Some((text, expected)) = agents::on_parameter(primitive, name) {
        output.line_to_error(&format!("advice: {text}; {expected}"));
    }
}

/// Prints advice if the cluster option that was just set is overridden by its other name.
pub fn tell_hidden(document: &Element, name: &str, output: &mut Output) {
    let hidden = hidden_options(document).into_iter();
    for (_, text, expected) in hidden.filter(|(pair, ..)| pair.attr("name") == Some(name)) {
        output.line_to_error(&format!("advice: {text}; {expected}"));
    }
}

/// Returns options that are set under both of their names with different values: only one of them is used.
fn hidden_options(document: &Element) -> Vec<(&Element, String, String)> {
    let configuration = document.child("configuration").into_iter();
    let elements = configuration.flat_map(Element::descendants);
    let all = elements.filter_map(|owner| {
        let (sets, of) = match owner.name() {
            "crm_config" => ("cluster_property_set", OF_CLUSTER),
            "clone" | "master" | "rsc_defaults" => ("meta_attributes", OF_RESOURCE),
            _ => return None,
        };
        let pairs = owner.children_named(sets);
        let pairs = pairs.flat_map(|set| set.children_named("nvpair"));
        Some(hidden_among(&pairs.collect::<Vec<_>>(), of))
    });
    all.flatten().collect()
}

fn hidden_among<'e>(
    pairs: &[&'e Element],
    (what, lists): Options,
) -> Vec<(&'e Element, String, String)> {
    let values = pairs.iter().rev().filter_map(|pair| {
        let (name, value) = (pair.attr("name")?, pair.attr("value")?);
        Some((name.to_owned(), value.to_owned()))
    });
    let values: BTreeMap<String, String> = values.collect();
    let options = lists.iter().copied().flatten();
    let hidden = options.filter_map(|option| {
        let (name, value) = option.hidden(&values)?;
        let pair = pairs.iter().find(|pair| pair.attr("name") == Some(name))?;
        let text = format!(
            "'{name}' has no effect: the same option is set as '{}', to '{value}'",
            option.name
        );
        let expected = match what == OF_CLUSTER.0 {
            true => format!("set that one: crm_attribute -n {} -v VALUE", option.name),
            false => "remove one of them".to_owned(),
        };
        Some((*pair, text, expected))
    });
    hidden.collect()
}

/// Reports an option that only Pacemaker reads, unless it has its default.
fn never_read(known: &Setting, what: &str, value: &str) -> Option<(String, String)> {
    let instead = known.ignored_because.filter(|_| value != known.default)?;
    let text = format!(
        "the {what} '{}' has no effect on a running cluster",
        known.name
    );
    Some((text, instead.to_owned()))
}

/// Reports a time that was probably meant in milliseconds.
fn without_unit(known: &Setting, what: &str, value: &str) -> Option<(String, String)> {
    // No operation takes hours, but a failure may be remembered for a day.
    let is_time = what == OF_OPERATION.0 && known.kind == Kind::Duration;
    let is_bare = is_time && value.bytes().all(|b| b.is_ascii_digit());
    let seconds = value::integer(value).filter(|s| is_bare && *s >= 10_000)?;
    let text = format!(
        "'{value}' without a unit means seconds: {} hours",
        seconds / 3600
    );
    Some((text, format!("use {value}ms if you mean milliseconds")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(crm_config: &str, resources: &str, constraints: &str) -> String {
        let text = format!(
            "<cib><configuration><crm_config><cluster_property_set id='o'>{crm_config}</cluster_property_set>\
             </crm_config><nodes><node id='1' uname='alpha'/></nodes><resources>{resources}</resources>\
             <constraints>{constraints}</constraints></configuration></cib>"
        );
        let found = find(&Element::parse(&text).unwrap());
        found
            .iter()
            .map(|p| format!("{}; {}\n", p.text, p.expected))
            .collect()
    }

    #[test]
    fn what_is_nearly_right_is_named() {
        let said = advice(
            "<nvpair id='a' name='stonith-enable' value='false'/>",
            "",
            "",
        );
        assert!(said.contains("did you mean 'stonith-enabled'?"), "{said}");
        let said = advice(
            "",
            "",
            "<rsc_location id='l' rsc='r' node='alhpa' score='5'/>",
        );
        assert!(said.contains("did you mean 'alpha'?"), "{said}");
        let own = advice("<nvpair id='a' name='hana_site_mode' value='x'/>", "", "");
        assert_eq!(own, "", "people may have names of their own");
    }

    #[test]
    fn choices_are_told_from_slips() {
        let ignored = options::CLUSTER
            .iter()
            .find(|o| o.ignored_because.is_some() && o.kind.accepts("7") && o.default != "7");
        let text = format!(
            "<cib><configuration><crm_config><cluster_property_set id='o'>
            <nvpair id='misspelt' name='stonith-enable' value='false'/>
            <nvpair id='ignored' name='{}' value='7'/></cluster_property_set></crm_config>
            <nodes><node id='1' uname='alpha'/></nodes><resources><primitive id='a'/><primitive id='b'><operations>
            <op id='once' name='monitor' interval='0'/>
            <op id='long' name='start' interval='0' timeout='20000'/></operations></primitive></resources><constraints>
            <rsc_location id='cli-ban-a-on-alpha' rsc='a' node='alpha' score='-INFINITY'/>
            <rsc_location id='nowhere' rsc='a' node='alhpa' score='5'/>
            <rsc_colocation id='unordered' rsc='a' with-rsc='b' score='INFINITY'/></constraints></configuration></cib>",
            ignored.unwrap().name
        );
        let found = classified(&Element::parse(&text).unwrap());
        let ids = |is_choice| {
            let meant = found.iter().filter(|advice| advice.is_choice == is_choice);
            Vec::from_iter(meant.filter_map(|advice| advice.problem.id.as_deref()))
        };
        assert_eq!(ids(false), ["misspelt", "nowhere"]);
        assert_eq!(
            ids(true),
            ["ignored", "once", "long", "cli-ban-a-on-alpha", "unordered"]
        );
    }

    #[test]
    fn an_option_under_both_its_names_is_named() {
        let set = |name: &str, value: &str| {
            format!("<nvpair id='{name}' name='{name}' value='{value}'/>")
        };
        let said = |new: &str| {
            let both = set("stonith-enabled", "true") + &set("fencing-enabled", new);
            advice(&both, "", "")
        };
        let output = said("false");
        assert!(
            output.contains("'stonith-enabled' has no effect"),
            "{output}"
        );
        assert!(output.contains("-n fencing-enabled"), "{output}");
        assert!(!said("true").contains("no effect"));
    }

    #[test]
    fn values_without_effect_are_named() {
        let meta = |name: &str, value: &str| {
            let pair = format!("<nvpair id='n' name='{name}' value='{value}'/>");
            let set = format!("<meta_attributes id='m'>{pair}</meta_attributes>");
            advice("", &format!("<group id='g'>{set}</group>"), "")
        };
        assert!(meta("migration-threshold", "three").contains("INFINITY"));
        assert!(meta("failure-timeout", "soon").contains("30s"));
        assert!(meta("target-role", "Stoped").contains("one of Stopped"));
        assert_eq!(meta("migration-threshold", "3"), "");
    }

    #[test]
    fn a_node_that_nobody_would_fence_is_named() {
        let web = "<primitive id='web'><operations><op id='m' name='monitor' interval='10s' on-fail='fence'/></operations>\
                   </primitive>";
        let said = |enabled: &str| {
            let option = format!("<nvpair id='a' name='stonith-enabled' value='{enabled}'/>");
            advice(&option, web, "")
        };
        assert!(said("false").contains("-n fencing-enabled -v true"));
        assert_eq!(said("true"), "");
    }

    /// The value `true` followed by a blank is not `true`.
    #[test]
    fn blanks_are_part_of_a_word() {
        let standby = |value: &str| {
            let text = format!(
                "<cib><configuration><nodes><node id='1' uname='alpha'><instance_attributes id='i'>\
                 <nvpair id='s' name='standby' value='{value}'/></instance_attributes></node></nodes></configuration></cib>"
            );
            find(&Element::parse(&text).unwrap()).len()
        };
        assert_eq!((standby("true "), standby("true")), (1, 0));
    }

    #[test]
    fn what_nothing_reads_is_named() {
        for of in [OF_CLUSTER, OF_RESOURCE, OF_OPERATION, OF_DEVICE] {
            for option in of.1.iter().copied().flatten() {
                let mut values = ["7", "false", "true", "panic"].into_iter();
                let value = values.find(|v| option.kind.accepts(v) && *v != option.default);
                let advice = on_option(of, option.name, value.unwrap_or("7"));
                let advice = advice.map(|(_, expected)| expected);
                if option.ignored_because.is_some() {
                    assert_eq!(advice.as_deref(), option.ignored_because, "{}", option.name);
                }
            }
        }
    }

    #[test]
    fn a_colocation_needs_one_ordering_that_names_both() {
        let resources =
            "<primitive id='a'/><group id='g'><primitive id='b'/></group><primitive id='c'/>";
        let is_advised = |orders: &str| {
            let colocation = "<rsc_colocation id='x' rsc='a' with-rsc='b' score='INFINITY'/>";
            advice("", resources, &format!("{colocation}{orders}")).contains("may start before it")
        };
        assert!(is_advised(""));
        assert!(is_advised(
            "<rsc_order id='o' first='a' then='c'/><rsc_order id='p' first='b' then='c'/>"
        ));
        assert!(!is_advised("<rsc_order id='o' first='g' then='a'/>"));
        assert!(!is_advised(
            "<rsc_order id='o'><resource_set id='s'><resource_ref id='b'/><resource_ref id='a'/></resource_set></rsc_order>"
        ));
    }

    #[test]
    fn an_address_is_shared_in_any_notation() {
        let address = |id: &str, ip: &str| {
            format!(
                "<primitive id='{id}' type='IPv6addr'><instance_attributes id='{id}i'>\
                 <nvpair id='{id}n' name='ipv6addr' value='{ip}'/></instance_attributes></primitive>"
            )
        };
        let all = address("a", "2001:db8::1")
            + &address("b", "2001:db8::2")
            + &address("c", "2001:DB8:0::1");
        assert_eq!(
            advice("", &all, ""),
            "a already brings up the address 2001:DB8:0::1; give every resource its own address\n"
        );
    }

    #[test]
    fn forgotten_bans_and_shared_addresses() {
        let ban =
            "<rsc_location id='cli-ban-web-on-alpha' rsc='web' node='alpha' score='-INFINITY'/>";
        assert!(advice("", "", ban).contains("crm_resource --clear --resource web"));
        let address = |id: &str| {
            format!(
                "<primitive id='{id}' class='ocf' provider='none' type='IPaddr2'><instance_attributes id='{id}i'>\
                 <nvpair id='{id}n' name='ip' value='192.0.2.1'/></instance_attributes></primitive>"
            )
        };
        let twice = address("a") + &address("b");
        assert!(advice("", &twice, "").contains("a already brings up the address 192.0.2.1"));
        assert_eq!(advice("", &address("a"), ""), "");
    }
}
