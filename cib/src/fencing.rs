//! What both daemons need for fencing: its words as types, which are stored and sent as text, and how a device's settings are read.

use crate::{Element, options::fencing, value};
use std::{collections::BTreeMap, fmt};

/// What is to happen to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It is fenced, and may boot again.
    Reboot,
    /// It is fenced, and stays off.
    Off,
    /// It gets its power or its access back.
    On,
}

impl Action {
    /// Reads what somebody has asked for.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        [Self::Reboot, Self::Off, Self::On]
            .into_iter()
            .find(|action| action.word() == word)
    }

    /// Reads the word of an order or a record. Any other word, such as that for a person's confirmation, leaves the node off.
    #[must_use]
    pub fn of(word: &str) -> Self {
        Self::parse(word).unwrap_or(Self::Off)
    }

    /// The word for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Reboot => "reboot",
            Self::Off => "off",
            Self::On => "on",
        }
    }

    /// Whether it ends the node's present life.
    #[must_use]
    pub fn fences(self) -> bool {
        self != Self::On
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// What a fence device does to a node, and so what its success proves (safety.md, 39).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It switches the machine off or resets it.
    Power,
    /// It cuts the node off from its storage or its network. The node runs on.
    Access,
    /// It leaves a message on a shared disk, which a daemon on the node must obey.
    Message,
    /// It does nothing to the node, and succeeds if it sees that the node has crashed.
    Evidence,
    /// It proves nothing, and only decides whether the rest of its level may fence.
    Heuristic,
}

impl Kind {
    /// The kind of a configured device. Every agent of fence-agents 4.12 and cluster-glue that is not named here switches power.
    #[must_use]
    pub fn of(
        agent: &str,
        parameters: &BTreeMap<String, String>,
        meta: &BTreeMap<String, String>,
    ) -> Self {
        let said = |pairs: &BTreeMap<String, String>, name: &str| value::boolean(pairs.get(name)?);
        // The last four only pass word to another program.
        let is_heuristic = agent.contains("heuristic")
            || matches!(
                agent,
                "fence_compute" | "fence_evacuate" | "fence_ack_manual" | "fence_watchdog"
            );
        let blocks_network = ["network_fencing", "network-fencing"]
            .iter()
            .any(|name| said(parameters, name) == Some(true));
        match agent {
            _ if said(meta, "condition").unwrap_or(is_heuristic) => Self::Heuristic,
            "fence_sbd" | "external/sbd" => Self::Message,
            "fence_kdump" | "fence_crosslink" | "external/kdumpcheck" => Self::Evidence,
            "fence_scsi" | "fence_mpath" | "fence_brocade" | "fence_cisco_mds"
            | "fence_sanbox2" | "fence_ifmib" | "fence_aws_vpc_net" => Self::Access,
            "fence_azure_arm" if blocks_network => Self::Access,
            _ if meta.get("provides").is_some_and(|what| what == "unfencing") => Self::Access,
            _ => Self::Power,
        }
    }

    /// The word for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Power => "power",
            Self::Access => "access",
            Self::Message => "message",
            Self::Evidence => "evidence",
            Self::Heuristic => "heuristic",
        }
    }
}

/// Device types that log in over ssh. All of them are built in.
pub const SSH_TYPES: &[&str] = &["ssh", "external/ssh", "fence_ssh"];

/// Meta attribute of a device with an outside agent: `true` for [`Mode::Verified`], `false` for [`Mode::Delegated`].
pub const VERIFY: &str = "verify";

/// The outside agents that are verified unless the configuration says otherwise. The source of each (fence-agents 4.16) shows that
/// its `status` says "off" only if the device has said so, that its target cannot move to another device, and that its `reboot`,
/// if it has one, is nothing but its `off` and its `on`.
const SOUND_AGENTS: &[&str] = &[
    // One program under seven names. It passes on the BMC's "Chassis Power is off", and fails on any other answer but "on".
    "fence_ipmilan",
    "fence_ipmilanplus",
    "fence_idrac",
    "fence_ilo3",
    "fence_ilo4",
    "fence_ilo5",
    "fence_imm",
    // Only the `PowerState` "Off" of the BMC's own system is off. A request that fails is an error.
    "fence_redfish",
    // Off means that no disk has the node's key. A disk that cannot be read is an error.
    "fence_scsi",
    "fence_mpath",
];

/// Who decides that a device has done its work (safety.md, 39).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The cluster does, by the rules of the device's [`Kind`]. A reboot is "off", "status" and "on", and a silent node that the
    /// status calls off is down.
    Verified,
    /// The agent does. It gets one order, and its success is the proof. Its status proves nothing.
    Delegated,
}

impl Mode {
    /// The mode of a configured device.
    #[must_use]
    pub fn of(
        agent: &str,
        parameters: &BTreeMap<String, String>,
        meta: &BTreeMap<String, String>,
    ) -> Self {
        let is_outside = (agent.starts_with("fence_") || agent.starts_with("external/"))
            && !SSH_TYPES.contains(&agent);
        let switches = matches!(
            Kind::of(agent, parameters, meta),
            Kind::Power | Kind::Access
        );
        // What an agent does under another name, its source was not read for.
        let is_renamed = |action: &str| {
            let name = parameters.get(&format!("pcmk_{action}_action"));
            let name = name.map_or("", |name| name.trim());
            !["", action].contains(&name) && (action, name) != ("reboot", "off")
        };
        let is_sound = SOUND_AGENTS.contains(&agent)
            && !["reboot", "off", "status"].into_iter().any(is_renamed);
        let is_wanted = meta.get(VERIFY).and_then(|text| value::boolean(text));
        match is_outside && switches && !is_wanted.unwrap_or(is_sound) {
            true => Self::Delegated,
            false => Self::Verified,
        }
    }

    /// The word for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Verified => "verified",
            Self::Delegated => "delegated",
        }
    }
}

/// The reason why a node is fenced or switched on.
///
/// A fencing order carries its purpose in a field. The purpose is also encoded in the id of the fencing intent (the log entry that
/// announces the fencing), as a prefix or a suffix. That is needed because neither the replicated log nor the calls between
/// fencing daemons have a field for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    /// A person or a program has asked for it.
    Request,
    /// The cluster has lost the node.
    Loss,
    /// The cluster hears the node, but a resource failed there or needs it unfenced.
    Resources,
    /// crmd switches on a node that was only to be rebooted.
    EndOfReboot,
    /// stonithd switches on what an earlier run of it has left off.
    LeftOff,
    /// The sender of the fencing order gave no purpose, or gave one that only a later version of Systole knows.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Purpose {
    /// What stands before and after the unique part of an id.
    fn marks(self) -> (&'static str, &'static str) {
        match self {
            Self::Request => ("asked-", ""),
            Self::Loss => ("", ":loss"),
            Self::Resources => ("", ":resources"),
            Self::EndOfReboot => ("", "-on"),
            Self::LeftOff => ("owed-", ""),
            Self::Unknown => ("", ""),
        }
    }

    /// Makes the id of an intent.
    #[must_use]
    pub fn id(self, unique: &str) -> String {
        let (before, after) = self.marks();
        format!("{before}{unique}{after}")
    }

    /// Reads the id of an intent. The oldest stored ones may not say it.
    #[must_use]
    pub fn of(id: &str) -> Option<Self> {
        // Endings count first, because the unique part begins with a node's name.
        let all = [
            Self::Loss,
            Self::Resources,
            Self::EndOfReboot,
            Self::LeftOff,
            Self::Request,
        ];
        all.into_iter().find(|purpose| {
            let (before, after) = purpose.marks();
            id.starts_with(before) && id.ends_with(after)
        })
    }
}

/// The parameter with which an agent waits by itself before it fences.
pub const AGENTS_DELAY: &str = "delay";

/// The shortest and the longest time for which the cluster waits before a device fences a node: `pcmk_delay_base`, and a random time
/// up to `pcmk_delay_max`. The second is never below the first.
#[must_use]
pub fn delay_ms(parameters: &BTreeMap<String, String>, target: &str) -> (u64, u64) {
    let of_target = |text| value::duration_ms(value::host_map(text).0.get(target)?);
    let base = fencing::DELAY_BASE.text(parameters);
    let base_ms = base.and_then(|text| value::duration_ms(text).or_else(|| of_target(text)));
    let base_ms = base_ms.unwrap_or(0);
    (base_ms, base_ms.max(fencing::DELAY_MAX.ms(parameters)))
}

/// Returns the pairs of all blocks with this name, a primitive's own before its template's. The first value of a name counts.
#[must_use]
pub fn settings_of(
    cib: &Element,
    block: &str,
    primitive: &Element,
    template: Option<&Element>,
) -> BTreeMap<String, String> {
    let mut pairs = BTreeMap::new();
    for holder in std::iter::once(primitive).chain(template) {
        for (name, value) in pairs_of(cib, holder, block) {
            pairs.entry(name).or_insert(value);
        }
    }
    pairs
}

/// Returns the pairs of an element's blocks with this name. Blocks with a higher score go first, and those with a rule are skipped.
#[must_use]
pub fn pairs_of(cib: &Element, holder: &Element, block: &str) -> Vec<(String, String)> {
    let mut blocks: Vec<&Element> = holder
        .children_named(block)
        .map(|b| resolve(cib, b))
        .filter(|b| b.child("rule").is_none())
        .collect();
    blocks.sort_by_key(|b| {
        std::cmp::Reverse(b.attr("score").and_then(value::score).unwrap_or_default())
    });
    let pairs = blocks
        .iter()
        .flat_map(|b| b.children_named("nvpair"))
        .map(|pair| {
            let target = resolve(cib, pair);
            let name = pair.attr("name").or_else(|| target.attr("name"));
            (name, target.attr("value"))
        })
        .filter_map(|(name, value)| Some((name?.to_owned(), value?.to_owned())));
    pairs.collect()
}

fn resolve<'a>(cib: &'a Element, element: &'a Element) -> &'a Element {
    element
        .attr("id-ref")
        .and_then(|id| cib.find_id(id))
        .unwrap_or(element)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ids_of_earlier_releases_keep_their_meaning() {
        let ids = [
            ("asked-a-1", "a-1", Purpose::Request),
            ("asked-2-1:loss", "asked-2-1", Purpose::Loss),
            ("owed-2-1:resources", "owed-2-1", Purpose::Resources),
            ("a-2-1:loss-on", "a-2-1:loss", Purpose::EndOfReboot),
            ("owed-b-7", "b-7", Purpose::LeftOff),
        ];
        for (id, unique, purpose) in ids {
            assert_eq!(
                (Purpose::of(id), purpose.id(unique).as_str()),
                (Some(purpose), id)
            );
        }
        assert_eq!(Purpose::of("a-2-1"), None);
    }

    #[test]
    fn only_a_sound_agent_is_verified_unasked() {
        use Mode::{Delegated, Verified};
        for (agent, name, value, expected) in [
            ("fence_xvm", "", "", Delegated),
            ("external/libvirt", "", "", Delegated),
            ("fence_aws_vpc_net", "", "", Delegated),
            ("fence_xvm", "verify", "true", Verified),
            ("fence_redfish", "", "", Verified),
            ("fence_redfish", "verify", "false", Delegated),
            ("fence_ipmilan", "pcmk_reboot_action", "reboot", Verified),
            ("fence_ipmilan", "pcmk_reboot_action", "off", Verified),
            ("fence_ipmilan", "pcmk_off_action", "reboot", Delegated),
            ("ipmi", "verify", "false", Verified),
            ("external/ssh", "verify", "false", Verified),
            ("fence_sbd", "verify", "false", Verified),
        ] {
            let pairs = [(name.to_owned(), value.to_owned())].into();
            assert_eq!(Mode::of(agent, &pairs, &pairs), expected, "{agent} {name}");
        }
    }

    #[test]
    fn the_configuration_can_change_a_kind() {
        let kind = |agent, name: &str, value: &str| {
            let pairs = [(name.to_owned(), value.to_owned())].into();
            Kind::of(agent, &pairs, &pairs)
        };
        assert_eq!(kind("fence_own", "", ""), Kind::Power);
        assert_eq!(kind("fence_own", "provides", "unfencing"), Kind::Access);
        assert_eq!(kind("fence_own", "condition", "yes"), Kind::Heuristic);
        assert_eq!(
            kind("fence_azure_arm", "network_fencing", "on"),
            Kind::Access
        );
        assert_eq!(kind("fence_sbd", "provides", "unfencing"), Kind::Message);
    }
}
