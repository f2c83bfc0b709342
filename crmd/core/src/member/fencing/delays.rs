//! For how long the configuration delays the fencing of each node. That is how an administrator says which node of a pair is to
//! survive a race, and how much of a head start its devices need (safety.md, 19).
//!
//! It reads nothing but the configuration, so that every member finds the same.

use crate::evaluate;
use cib::{
    Element,
    fencing::{self, AGENTS_DELAY, Kind, pairs_of, settings_of},
    options::{
        fencing::{HOST_CHECK, HOST_LIST, HOST_MAP},
        resource::{PRIORITY, TARGET_ROLE},
    },
    pattern::Pattern,
    value,
};
use protocol::ids::NodeName;
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap};

/// A longer delay counts as this one, so that no sum of times overflows.
const LONGEST_MS: u64 = 86_400_000;

/// For each node and each of its levels that can fence it, the delays up to that level. Empty if nothing is delayed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Delays(BTreeMap<NodeName, Vec<Delay>>);

/// The two differ if a part of the delay is random.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Delay {
    least_ms: u64,
    most_ms: u64,
}

/// A fence device that is not stopped.
struct Device<'a> {
    id: &'a str,
    kind: Kind,
    priority: i64,
    parameters: BTreeMap<String, String>,
}

impl Delays {
    pub(crate) fn of(cib: &Element) -> Self {
        let devices = devices(cib);
        let nodes = section(cib, "nodes").filter(|node| !evaluate::is_remote(node));
        let nodes: BTreeMap<&str, &Element> = nodes
            .filter_map(|node| Some((node.attr("uname")?, node)))
            .collect();
        let is_delayed = |node: &&str| devices.iter().any(|d| d.delay(node).most_ms > 0);
        if !nodes.keys().any(is_delayed) {
            return Self::default();
        }
        let delays = nodes.iter().map(|(name, node)| {
            let mut levels = configured_levels(cib, name, node, &devices);
            if levels.is_empty() {
                let others = Vec::from_iter(nodes.keys().copied().filter(|other| other != name));
                levels = implied_levels(cib, name, &others, &devices);
            }
            ((*name).into(), added_up(name, &levels))
        });
        Self(delays.collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The one of two nodes whose fencing is always delayed longer, and by how much at least. The first level in which they differ
    /// decides.
    pub(crate) fn head_start<'n>(
        &self,
        one: &'n NodeName,
        other: &'n NodeName,
    ) -> Option<(&'n NodeName, u64)> {
        let mut levels = self.0.get(one)?.iter().zip(self.0.get(other)?);
        let (of_one, of_other) = levels.find(|(a, b)| a != b)?;
        let lead = |node, own: &Delay, rival: &Delay| {
            (own.least_ms > rival.most_ms).then(|| (node, own.least_ms - rival.most_ms))
        };
        lead(one, of_one, of_other).or_else(|| lead(other, of_other, of_one))
    }
}

impl Delay {
    fn plus(self, other: Self) -> Self {
        let add = |a: u64, b| a.saturating_add(b).min(LONGEST_MS);
        Self {
            least_ms: add(self.least_ms, other.least_ms),
            most_ms: add(self.most_ms, other.most_ms),
        }
    }
}

impl Device<'_> {
    /// The cluster's delay, and that of the agent itself.
    fn delay(&self, target: &str) -> Delay {
        let (least_ms, most_ms) = fencing::delay_ms(&self.parameters, target);
        let own = self.parameters.get(AGENTS_DELAY);
        let own_ms = own.and_then(|text| value::duration_ms(text)).unwrap_or(0);
        Delay { least_ms, most_ms }.plus(Delay {
            least_ms: own_ms,
            most_ms: own_ms,
        })
    }

    /// Whether it serves a node. `None`: only the device itself can tell.
    fn serves(&self, target: &str) -> Option<bool> {
        let text = |option: cib::options::Setting| option.text(&self.parameters).unwrap_or("");
        let mapped = value::host_map(text(HOST_MAP)).0;
        let mut listed = words(text(HOST_LIST)).peekable();
        let is_static = match &*text(HOST_CHECK).to_lowercase() {
            "" => listed.peek().is_some() || !mapped.is_empty(),
            "dynamic-list" | "status" | "none" => false,
            _ => true,
        };
        let is_named = mapped.contains(target) || listed.any(|n| n.eq_ignore_ascii_case(target));
        (is_static || is_named).then_some(is_named)
    }

    fn is_banned_from(&self, cib: &Element, node: &str) -> bool {
        section(cib, "constraints").any(|ban| {
            ban.name() == "rsc_location"
                && ban.attr("rsc") == Some(self.id)
                && ban.attr("node") == Some(node)
                && ban.attr("score").and_then(value::score) == Some(-value::INFINITY)
        })
    }
}

fn devices(cib: &Element) -> Vec<Device<'_>> {
    let resources = cib.child("configuration");
    let resources = resources.and_then(|c| c.child("resources"));
    let all = resources.into_iter().flat_map(Element::descendants);
    let templates = section(cib, "resources").filter(|e| e.name() == "template");
    let templates: BTreeMap<_, _> = templates.filter_map(|t| Some((t.id()?, t))).collect();
    let devices = all.filter(|e| e.name() == "primitive").filter_map(|own| {
        let template = own
            .attr("template")
            .and_then(|id| templates.get(id).copied());
        let attr = |name| own.attr(name).or_else(|| template?.attr(name));
        attr("class").filter(|class| *class == "stonith")?;
        let meta = settings_of(cib, "meta_attributes", own, template);
        let parameters = settings_of(cib, "instance_attributes", own, template);
        (TARGET_ROLE.word(&meta) != "Stopped").then_some(Device {
            id: own.id()?,
            kind: Kind::of(attr("type")?, &parameters, &meta),
            priority: PRIORITY.score(&meta).into(),
            parameters,
        })
    });
    devices.collect()
}

/// The levels of the topology for a node. Those that name it win over patterns, and patterns over attributes.
fn configured_levels<'d>(
    cib: &Element,
    name: &str,
    node: &Element,
    devices: &'d [Device<'d>],
) -> Vec<Vec<&'d Device<'d>>> {
    let attributes = pairs_of(cib, node, "instance_attributes");
    let rank = |level: &Element| match (level.attr("target"), level.attr("target-pattern")) {
        (Some(target), _) => target.eq_ignore_ascii_case(name).then_some(0),
        (None, Some(pattern)) => Pattern::new(pattern).ok()?.is_match(name).then_some(1),
        (None, None) => {
            let wanted = (level.attr("target-attribute")?, level.attr("target-value")?);
            let mut all = attributes.iter();
            all.any(|(name, value)| (&**name, &**value) == wanted)
                .then_some(2)
        }
    };
    let best = section(cib, "fencing-topology").filter_map(rank).min();
    let mut levels: BTreeMap<Option<u32>, Vec<&Device<'_>>> = BTreeMap::new();
    for level in section(cib, "fencing-topology").filter(|l| best.is_some() && rank(l) == best) {
        let ids = words(level.attr("devices").unwrap_or(""));
        let found = ids.filter_map(|id| devices.iter().find(|device| device.id == id));
        let index = level.attr("index").and_then(|index| index.parse().ok());
        levels.entry(index).or_default().extend(found);
    }
    levels.into_values().collect()
}

/// Without a topology, each device that one of the `others` may use against a node is a level.
fn implied_levels<'d>(
    cib: &Element,
    name: &str,
    others: &[&str],
    devices: &'d [Device<'d>],
) -> Vec<Vec<&'d Device<'d>>> {
    let is_usable = |device: &&Device<'_>| {
        device.serves(name) != Some(false)
            && !others.iter().all(|node| device.is_banned_from(cib, node))
    };
    let mut usable = Vec::from_iter(devices.iter().filter(is_usable));
    usable.sort_by_key(|d| (d.serves(name).is_none(), Reverse(d.priority), d.id));
    usable.into_iter().map(|device| vec![device]).collect()
}

/// The devices wait one after the other. A level that only looks at the node passes its delay on to the next.
fn added_up(name: &str, levels: &[Vec<&Device<'_>>]) -> Vec<Delay> {
    let (mut sum, mut sums) = (Delay::default(), Vec::new());
    for level in levels {
        sum = level.iter().fold(sum, |sum, d| sum.plus(d.delay(name)));
        let fences = |d: &&Device<'_>| !matches!(d.kind, Kind::Evidence | Kind::Heuristic);
        sums.extend(level.iter().any(fences).then_some(sum));
    }
    sums
}

fn section<'a>(cib: &'a Element, name: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
    let section = cib.child("configuration").and_then(|c| c.child(name));
    section.into_iter().flat_map(Element::children)
}

fn words(list: &str) -> impl Iterator<Item = &str> {
    let words = list.split([',', ';', ' ', '\t', '\n']);
    words.filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A device, from `ID TYPE NAME=VALUE…`.
    fn device(text: &str) -> String {
        let words = Vec::from_iter(text.split(' '));
        let pairs = words[2..].iter().map(|pair| {
            let (name, value) = pair.split_once('=').unwrap();
            format!(r#"<nvpair name="{name}" value="{value}"/>"#)
        });
        format!(
            r#"<primitive id="{}" class="stonith" type="{}"><instance_attributes>{}</instance_attributes></primitive>"#,
            words[0],
            words[1],
            pairs.collect::<String>()
        )
    }

    /// The node with a head start, and its seconds.
    fn lead_in(resources: &str, rest: &str) -> String {
        let cib = format!(
            r#"<cib><configuration><nodes><node uname="a"><instance_attributes><nvpair name="rack" value="1"/></instance_attributes>
            </node><node uname="b"/></nodes><resources>{resources}</resources>{rest}</configuration></cib>"#
        );
        let (delays, a, b) = (
            Delays::of(&Element::parse(&cib).unwrap()),
            "a".into(),
            "b".into(),
        );
        assert_eq!(delays.head_start(&a, &b), delays.head_start(&b, &a));
        let lead = delays.head_start(&a, &b);
        lead.map_or("nobody".into(), |(node, ms)| {
            format!("{node} {}", ms / 1_000)
        })
    }

    fn lead(devices: &[&str], rest: &str) -> String {
        lead_in(
            &devices.iter().map(|text| device(text)).collect::<String>(),
            rest,
        )
    }

    #[test]
    fn one_device_for_both_nodes() {
        for (parameters, expected) in [
            ("pcmk_delay_base=a:30s;b:0s", "a 30"),
            ("pcmk_delay_base=B:1min", "b 60"),
            ("pcmk_delay_base=a=5;b=PT20S", "b 15"),
            ("pcmk_delay_base=a:30;b:0 pcmk_delay_max=10", "a 20"),
            ("pcmk_delay_base=a:10;b:0 pcmk_delay_max=15", "nobody"),
            ("pcmk_delay_base=30", "nobody"),
            ("pcmk_delay_base=a:soon", "nobody"),
            ("pcmk_delay_max=30", "nobody"),
            (
                "pcmk_delay_base=a:18446744073709551615ms delay=1",
                "a 86399",
            ),
        ] {
            assert_eq!(
                lead(&[&format!("d fence_x {parameters}")], ""),
                expected,
                "{parameters}"
            );
        }
    }

    #[test]
    fn a_device_for_each_node() {
        let of_a = "x fence_x pcmk_host_list=a";
        for (parameters, expected) in [
            ("pcmk_host_list=b pcmk_delay_base=15", "b 15"),
            ("pcmk_host_map=b:2 delay=15", "b 15"),
            (
                "pcmk_host_list=b delay=5 pcmk_delay_base=15 pcmk_delay_max=30",
                "b 20",
            ),
            ("pcmk_host_list=b pcmk_delay_max=30", "nobody"),
        ] {
            assert_eq!(
                lead(&[of_a, &format!("y fence_x {parameters}")], ""),
                expected,
                "{parameters}"
            );
        }
        let bans = r#"<constraints><rsc_location rsc="x" node="a" score="-INFINITY"/>
            <rsc_location rsc="y" node="b" score="-INFINITY"/></constraints>"#;
        assert_eq!(
            lead(&["x fence_x", "y fence_x pcmk_delay_base=9"], bans),
            "b 9"
        );
    }

    #[test]
    fn levels_are_followed() {
        let devices = [
            "dump fence_kdump",
            "bmc fence_x",
            "p1 fence_x pcmk_delay_base=a:10",
            "p2 fence_x pcmk_delay_base=a:5",
            "unused fence_x pcmk_delay_base=b:99",
        ];
        let (all, a, rack) = (
            r#"target-pattern=".""#,
            r#"target="A""#,
            r#"target-attribute="rack" target-value="1""#,
        );
        for (levels, expected) in [
            (&[(all, 1, "p1,p2")][..], "a 15"),
            (&[(all, 2, "p1"), (all, 1, "bmc")], "a 10"),
            (&[(a, 1, "dump"), (a, 2, "p2"), (all, 1, "p1")], "a 5"),
            (&[(rack, 1, "p1"), (r#"target="b""#, 1, "bmc")], "a 10"),
            (&[(all, 1, "bmc")], "nobody"),
        ] {
            let levels = levels.iter().map(|(target, index, ids)| {
                format!(r#"<fencing-level {target} index="{index}" devices="{ids}"/>"#)
            });
            let topology = format!(
                "<fencing-topology>{}</fencing-topology>",
                levels.collect::<String>()
            );
            assert_eq!(lead(&devices, &topology), expected, "{topology}");
        }
    }

    #[test]
    fn a_template_counts_and_a_stopped_device_does_not() {
        let template = device("t fence_x pcmk_delay_base=b:7").replace("primitive", "template");
        let with = |meta: &str| {
            lead_in(
                &format!(r#"{template}<primitive id="d" template="t">{meta}</primitive>"#),
                "",
            )
        };
        assert_eq!(with(""), "b 7");
        let stopped =
            r#"<meta_attributes><nvpair name="target-role" value="Stopped"/></meta_attributes>"#;
        assert_eq!(with(stopped), "nobody");
    }
}
