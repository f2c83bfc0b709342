//! Fence devices as the configuration describes them.

use crate::{
    abilities::Abilities,
    command::Call,
    input::Grade,
    text::{host_list, host_map},
};
use cib::{
    ByNode, dates,
    fencing::{Kind, Mode, SSH_TYPES, VERIFY},
    options::{Setting, fencing, resource},
    value,
};
use std::{collections::BTreeMap, fmt};

/// Device types that can only reset most machines: there is no "off" to verify.
const RESETTING_KINDS: &[&str] = &["hetzner-robot"];

/// Device types that cut a node off from storage and only that node can undo, whatever `provides` says.
const UNFENCING_KINDS: &[&str] = &["fence_scsi", "fence_mpath"];

/// The parameter of fence agents that says how they reboot, and its value for doing that in one step.
pub(crate) const METHOD: &str = "method";
const CYCLE: &str = "cycle";

/// The parameter of fence agents that says how long a machine may take to go off.
pub(crate) const POWER_TIMEOUT: &str = "power_timeout";

/// Actions that end with the node switched on.
const RESETS: &[&str] = &["reboot", "reset", "cycle"];

/// Actions that say nothing about a node's power.
const ABOUT_THE_DEVICE: &[&str] = &["monitor", "metadata", "list"];

/// Prefix of the types that use Heartbeat's own plugins. Their `status` is about the device, so it cannot prove a node off.
const HEARTBEAT: &str = "external/";

/// Whether devices of this type use one of Heartbeat's plugins.
pub fn is_heartbeats(kind: &str) -> bool {
    kind.starts_with(HEARTBEAT) && !SSH_TYPES.contains(&kind)
}

/// Parameters of ssh devices that name the hypervisor, the usual one first.
const HYPERVISOR_NAMES: &[&str] = &["hypervisor", "ip", "ipaddr"];

/// Returns the hypervisor that an ssh device logs in to, or `None` if it logs in to the node itself.
pub fn hypervisor(parameters: &BTreeMap<String, String>) -> Option<&str> {
    let mut values = HYPERVISOR_NAMES.iter().filter_map(|n| parameters.get(*n));
    let value = values.find(|value| !value.trim().is_empty())?;
    Some(value.trim())
}

/// Meta attribute: the time until which a device is out of service.
pub const OUT_UNTIL: &str = cib::options::OUT_OF_SERVICE_UNTIL;
/// Meta attribute: why a device is out of service.
pub const OUT_REASON: &str = "out-of-service-reason";

/// A device that is not used for a while because somebody works on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutOfService {
    /// When it is back in service, in seconds since the epoch.
    pub until_s: i64,
    /// The reason a person gave.
    pub reason: String,
}

impl fmt::Display for OutOfService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let until = dates::show(self.until_s);
        write!(f, "out of service until {until}: {}", self.reason)
    }
}

/// What a device can be told to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// Cut the power.
    Off,
    /// Restore the power.
    On,
    /// Off and on in one action, without proof that the node was off.
    Reboot,
    /// Report whether the target has power.
    Status,
    /// List the targets.
    List,
    /// Check that the device itself works.
    Monitor,
}

impl Verb {
    /// The usual name of the action.
    pub fn word(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::On => "on",
            Self::Reboot => "reboot",
            Self::Status => "status",
            Self::List => "list",
            Self::Monitor => "monitor",
        }
    }
}

/// How the targets of a device are determined (`pcmk_host_check`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostCheck {
    /// From `pcmk_host_list` and `pcmk_host_map`.
    StaticList,
    /// By asking the device.
    DynamicList,
    /// Any node: what the device answers for a target decides.
    Any,
}

/// One `<primitive class="stonith">`, with templates and references resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// Resource id.
    pub id: String,
    /// Type: the plugin, or the name of the fence agent.
    pub kind: String,
    /// All parameters as configured.
    pub parameters: BTreeMap<String, String>,
    /// How its targets are determined.
    pub host_check: HostCheck,
    /// Targets named in `pcmk_host_list` and `pcmk_host_map`.
    pub static_targets: ByNode<()>,
    /// The device's names for its targets.
    pub ports: ByNode<String>,
    /// Devices with a higher priority are tried first (meta attribute `priority`).
    pub priority: i64,
    /// Its acknowledgement alone counts as proof (meta attribute `trusted`; safety.md, rule 24).
    pub trusted: bool,
    /// It guards storage instead of power (meta attribute `provides=unfencing`). Only the node itself switches it on,
    /// once it is a member again.
    pub unfences: bool,
    /// Set while the device is out of service.
    pub out: Option<OutOfService>,
    /// Nodes where it must not be used (location constraints with -INFINITY).
    pub banned_on: ByNode<()>,
    /// What it does to a node.
    effect: Kind,
    /// Who decides that it has done its work.
    mode: Mode,
    /// It is in the configuration, so crmd checks that a node would obey its message.
    pub(crate) is_configured: bool,
    /// Set once the metadata of its type has been read.
    abilities: Option<Abilities>,
}

/// Old parameter for a time-out of the device's own.
const FENCING_TIMEOUT: &str = "stonith-timeout";

/// Parameters meant for stonithd, not for the agent.
const OURS: &[&str] = &["pcmk_", FENCING_TIMEOUT, resource::PRIORITY.name];

impl Device {
    /// Builds a device. Also returns what is wrong with its configuration.
    pub(crate) fn new(
        id: &str,
        kind: &str,
        parameters: BTreeMap<String, String>,
        meta: &BTreeMap<String, String>,
    ) -> (Self, Vec<String>) {
        let mut problems = Vec::new();
        let get = |option: Setting| option.text(&parameters).unwrap_or_default();
        let (ports, wrong) = host_map(get(fencing::HOST_MAP));
        for pair in wrong {
            problems.push(format!(
                "pcmk_host_map: '{pair}' is not NODE:PORT (write n1:1;n2:2)"
            ));
        }
        let listed = host_list(get(fencing::HOST_LIST));
        let mapped = ports.iter().map(|(name, _)| name.to_owned());
        let static_targets: ByNode<()> =
            listed.into_iter().chain(mapped).map(|n| (n, ())).collect();
        let effect = Kind::of(kind, &parameters, meta);
        let host_check = match get(fencing::HOST_CHECK).to_lowercase().as_str() {
            // Its list would lack every node that starts sbd later, and crmd knows which nodes run it.
            "" if static_targets.is_empty() && effect == Kind::Message => HostCheck::Any,
            "" if static_targets.is_empty() => HostCheck::DynamicList,
            "" | "static-list" => HostCheck::StaticList,
            "dynamic-list" => HostCheck::DynamicList,
            "status" | "none" => HostCheck::Any,
            other => {
                problems.push(format!(
                    "pcmk_host_check: '{other}' is not one of static-list, dynamic-list, status, none"
                ));
                HostCheck::StaticList
            }
        };

        let device = Self {
            id: id.to_owned(),
            kind: kind.to_owned(),
            host_check,
            static_targets,
            ports,
            priority: resource::PRIORITY.score(meta).into(),
            trusted: meta
                .get("trusted")
                .is_some_and(|t| value::boolean(t) == Some(true)),
            unfences: UNFENCING_KINDS.contains(&kind)
                || meta.get("provides").is_some_and(|p| p == "unfencing"),
            out: out_of_service(meta, &mut problems),
            banned_on: ByNode::default(),
            effect,
            mode: Mode::of(kind, &parameters, meta),
            is_configured: false,
            abilities: None,
            parameters,
        };
        if let Some(text) = meta.get(VERIFY).filter(|t| value::boolean(t).is_none()) {
            problems.push(format!("{VERIFY}: '{text}' is neither true nor false"));
        }
        if device.asks_the_node() {
            problems.push(
                "asks the node itself to shut down (ssh), which proves nothing: its resources wait until it is seen to have rebooted or a person confirms that it is down, and a node that hangs cannot be asked; add another device, or set 'hypervisor'"
                    .to_owned(),
            );
            if device.trusted {
                problems.push(
                    "the meta attribute 'trusted' has no effect here: a node's own word never proves that it is down"
                        .to_owned(),
                );
            }
        }
        (device, problems)
    }

    /// Returns why the device is out of service at this time, or `None` if it is in use.
    pub fn out_of_service(&self, now_s: i64) -> Option<&OutOfService> {
        self.out.as_ref().filter(|out| out.until_s > now_s)
    }

    /// Whether all it can do is ask the node itself to shut down: ssh without a hypervisor.
    pub(crate) fn asks_the_node(&self) -> bool {
        SSH_TYPES.contains(&self.kind.as_str()) && hypervisor(&self.parameters).is_none()
    }

    /// The best proof it can give once it has done its work.
    pub fn proves(&self) -> Grade {
        match self.asks_the_node() || self.own_reboot() || !self.verifies() {
            true => self.unverified_grade(),
            false => Grade::VerifiedOff,
        }
    }

    /// Returns why a node cannot go on without a majority after its success, as the rest of a sentence that begins with its id.
    #[must_use]
    pub fn weakness(&self) -> Option<String> {
        let renamed = [Verb::Reboot, Verb::Off, Verb::Status].into_iter();
        let mut renamed = renamed.filter(|verb| self.action(*verb) != verb.word());
        let renamed = renamed.find(|verb| (*verb, self.action(*verb)) != (Verb::Reboot, "off"));
        Some(match (self.effect, renamed) {
            _ if self.proves() == Grade::VerifiedOff => return None,
            _ if self.asks_the_node() => {
                "only asks the node, because it has no 'hypervisor'".to_owned()
            }
            (Kind::Evidence, _) => "only looks for a crash".to_owned(),
            (Kind::Heuristic, _) => "only checks a condition".to_owned(),
            (_, Some(verb)) => format!(
                "cannot be verified with pcmk_{}_action={}",
                verb.word(),
                self.action(verb)
            ),
            _ => format!("({}) only accepts orders", self.kind),
        })
    }

    /// What it proves for a target whose power it reports. Such a target is switched off instead of being reset.
    pub(crate) fn proves_with_status(&self) -> Grade {
        match RESETTING_KINDS.contains(&self.kind.as_str()) {
            true => Grade::VerifiedOff,
            false => self.proves(),
        }
    }

    /// What it proves by accepting an order, without a status check afterwards.
    pub(crate) fn unverified_grade(&self) -> Grade {
        match self.effect {
            _ if self.asks_the_node() => Grade::Asked,
            _ if self.is_delegated() => Grade::VerifiedOff,
            Kind::Message if self.is_configured => Grade::VerifiedOff,
            Kind::Power | Kind::Access if self.trusted => Grade::AcknowledgedTrusted,
            _ => Grade::Acknowledged,
        }
    }

    /// Whether "reboot" is the device's own action instead of off, verify, on: it is delegated, or `pcmk_reboot_action` names
    /// another action than "off". A node that is asked over ssh has to reboot by itself, because nobody could switch it on again.
    /// A hypervisor always gets off, status and on.
    pub(crate) fn own_reboot(&self) -> bool {
        if SSH_TYPES.contains(&self.kind.as_str()) {
            return self.asks_the_node() && !self.reboot_means_off();
        }
        if RESETTING_KINDS.contains(&self.kind.as_str())
            || is_heartbeats(&self.kind)
            || self.effect == Kind::Message
        {
            return !self.reboot_means_off();
        }
        // The reboot of an agent whose "on" gives access back might do that, too.
        let is_asked_for = self.is_delegated() && !self.gives_access()
            || self.action(Verb::Reboot) != Verb::Reboot.word();
        (is_asked_for || self.only_resets()) && !self.reboot_means_off()
    }

    /// Whether a reboot is only an "off": because the configuration says so, because the agent has no reboot, or because
    /// access to storage must not be given back to a node that may still be running.
    pub(crate) fn reboot_means_off(&self) -> bool {
        // Older configurations say it with the agent's own parameter.
        let older = self
            .parameters
            .get("action")
            .filter(|a| *a == Verb::Off.word());
        let configured = fencing::REBOOT_ACTION.text(&self.parameters);
        let guards = self.effect == Kind::Access || self.unfences && self.effect != Kind::Message;
        guards
            || configured.or(older.map(String::as_str)) == Some(Verb::Off.word())
            || !self.has(Verb::Reboot)
    }

    /// Whether a reboot never tells it "on".
    pub(crate) fn stays_off(&self) -> bool {
        let switches_nothing = matches!(self.effect, Kind::Evidence | Kind::Heuristic);
        self.reboot_means_off() || self.gives_access() || switches_nothing || !self.has(Verb::On)
    }

    /// Whether it cannot keep a node off.
    pub(crate) fn only_resets(&self) -> bool {
        let by_type = RESETTING_KINDS.contains(&self.kind.as_str())
            || self.asks_the_node()
            || self.effect == Kind::Message;
        by_type || !self.has(Verb::Off) || RESETS.contains(&self.action(Verb::Off))
    }

    /// Whether its status is worth asking for after an "off".
    pub(crate) fn verifies(&self) -> bool {
        let tells =
            self.has(Verb::Status) && !ABOUT_THE_DEVICE.contains(&self.action(Verb::Status));
        tells
            && self.has_true_status()
            && !self.is_delegated()
            && !RESETS.contains(&self.action(Verb::Off))
    }

    /// Who decides that it has done its work.
    #[must_use]
    pub fn mode(&self) -> Mode {
        self.mode
    }

    pub(crate) fn is_delegated(&self) -> bool {
        self.mode == Mode::Delegated
    }

    /// Whether its list of targets may be out of date at any time: the guests of a hypervisor come and go.
    pub(crate) fn has_changing_list(&self) -> bool {
        self.is_delegated() && self.host_check == HostCheck::DynamicList
    }

    /// Whether its agent is told to report success for a machine that the device does not have.
    pub(crate) fn calls_missing_off(&self) -> bool {
        let value = self.parameters.get("missing_as_off");
        value.is_some_and(|text| cib::value::boolean(text) != Some(false))
    }

    /// What it does to a node.
    #[must_use]
    pub fn effect(&self) -> Kind {
        self.effect
    }

    /// Whether a node needs its "on" before resources can start there.
    pub(crate) fn gives_access(&self) -> bool {
        self.unfences
            || self.effect == Kind::Access
            || self.abilities.as_ref().is_some_and(|a| a.on_gives_access)
    }

    /// Whether its status says anything about the node. That of a message only reads the message back.
    pub(crate) fn has_true_status(&self) -> bool {
        matches!(self.effect, Kind::Power | Kind::Access)
    }

    /// Whether it could be verified, but is told to reboot a machine in one step (`method=cycle`, also as its agent's default).
    pub(crate) fn cycles(&self) -> bool {
        let method = self.parameter(METHOD);
        method.is_some_and(|method| method.eq_ignore_ascii_case(CYCLE))
            && self.effect == Kind::Power
            && !self.is_delegated()
            && !self.reboot_means_off()
    }

    /// What the success of an order proves, without a status check afterwards.
    pub(crate) fn grade_of(&self, order: Verb) -> Grade {
        match (self.effect, order) {
            (Kind::Evidence, Verb::Off | Verb::Reboot) => Grade::VerifiedOff,
            (_, Verb::On) if self.is_delegated() => Grade::Acknowledged,
            (_, Verb::Reboot) if self.cycles() && !self.asks_the_node() => {
                Grade::AcknowledgedTrusted
            }
            _ => self.unverified_grade(),
        }
    }

    /// Whether it only checks whether the rest of its level may fence.
    pub(crate) fn is_condition(&self) -> bool {
        self.effect == Kind::Heuristic
    }

    /// Whether it stands between the node and neither power nor storage.
    pub(crate) fn cuts_nothing(&self) -> bool {
        matches!(self.effect, Kind::Evidence | Kind::Heuristic) || self.asks_the_node()
    }

    /// Whether its configuration rules a node out.
    pub(crate) fn is_not_for(&self, target: &str) -> bool {
        self.host_check == HostCheck::StaticList && !self.static_targets.contains(target)
    }

    /// What it is asked before an order, to find out whether it has the target now. An agent may report success for a machine
    /// that it does not have.
    pub(crate) fn probe(&self) -> Option<Verb> {
        let check = fencing::HOST_CHECK.text(&self.parameters);
        if check.is_some_and(|check| check.eq_ignore_ascii_case("status")) {
            return Some(Verb::Status);
        }
        // A list says nothing about an outlet that the configuration names itself.
        let argument = fencing::HOST_ARGUMENT.text(&self.parameters);
        let mut outlets = ["plug", "port"].into_iter().chain(argument);
        let is_fixed = argument == Some("none")
            || outlets.any(|name| self.parameters.get(name).is_some_and(|v| v != "dynamic"));
        (self.has_changing_list() && !is_fixed).then_some(Verb::List)
    }

    /// Whether the metadata of its type has been read.
    #[must_use]
    pub fn is_described(&self) -> bool {
        self.abilities.is_some()
    }

    pub(crate) fn describe(&mut self, abilities: &Abilities) {
        self.unfences |= abilities.on_runs_on_target;
        self.abilities = Some(abilities.clone());
    }

    /// An action that the configuration names is taken to exist: metadata does not list them all.
    fn has(&self, verb: Verb) -> bool {
        self.action(verb) != verb.word() || self.abilities.as_ref().is_none_or(|a| a.has(verb))
    }

    /// The device's word for a verb.
    fn action(&self, verb: Verb) -> &str {
        self.setting(&[verb], "action").unwrap_or(verb.word())
    }

    /// How many calls of any kind may run at the same time, monitors and checks included. `None` unless `pcmk_action_limit`
    /// is set: by default, fencing does not wait for those.
    #[must_use]
    pub fn strict_limit(&self) -> Option<usize> {
        fencing::ACTION_LIMIT.text(&self.parameters)?;
        self.limit()
    }

    /// How many times a call is tried in total (`pcmk_off_retries` and so on; 2 retries by default). With several verbs, the
    /// first one that has a setting counts.
    pub fn attempts(&self, verbs: &[Verb]) -> u32 {
        self.retries(verbs).unwrap_or(2).saturating_add(1)
    }

    /// The configured number of retries.
    pub(crate) fn retries(&self, verbs: &[Verb]) -> Option<u32> {
        self.setting(verbs, "retries")?.trim().parse().ok()
    }

    /// Time-out of an action with all its tries (`pcmk_off_timeout` and so on). Verbs work as in [`Device::attempts`].
    pub(crate) fn timeout_ms(&self, verbs: &[Verb]) -> Option<u64> {
        let configured = self.setting(verbs, "timeout").and_then(value::duration_ms);
        configured.filter(|ms| *ms > 0)
    }

    /// How long the device may keep reporting "on" after it accepted "off". 0 leaves that to the action's time-out.
    pub(crate) fn power_timeout_ms(&self) -> Option<u64> {
        value::duration_ms(self.parameter(POWER_TIMEOUT)?)
    }

    /// A parameter of its agent, or the default in the agent's metadata.
    fn parameter(&self, name: &str) -> Option<&str> {
        let default = || self.abilities.as_ref()?.defaults.get(name);
        self.parameters
            .get(name)
            .or_else(default)
            .map(String::as_str)
    }

    /// How many calls may run at the same time (`pcmk_action_limit`); `None`: no limit.
    pub(crate) fn limit(&self) -> Option<usize> {
        match fencing::ACTION_LIMIT.number(&self.parameters) {
            -1 => None,
            limit => Some(usize::try_from(limit).unwrap_or_default().max(1)),
        }
    }

    /// Returns `pcmk_delay_base` plus a random part, `pcmk_delay_max` at most.
    pub(crate) fn delay_ms(&self, target: &str, random: u64) -> u64 {
        let (least, most) = cib::fencing::delay_ms(&self.parameters, target);
        least + random % (most - least).saturating_add(1)
    }

    /// Builds a call of this device.
    pub fn call(&self, verb: Verb, target: &str, timeout_ms: u64) -> Call {
        Call {
            device: self.id.clone(),
            kind: self.kind.clone(),
            verb,
            action: self.action(verb).to_owned(),
            target: target.to_owned(),
            port: self.ports.get(target).map_or(target, |p| p).to_owned(),
            host_argument: fencing::HOST_ARGUMENT
                .text(&self.parameters)
                .unwrap_or_default()
                .to_owned(),
            parameters: self.agent_parameters(),
            known: self.known(),
            timeout_ms,
        }
    }

    /// Targets that the configuration names, with the device's names for them.
    fn known(&self) -> BTreeMap<String, String> {
        let targets = self.static_targets.iter().map(|(target, ())| {
            let port = self.ports.get(target).map_or(target, |port| port);
            (target.to_owned(), port.to_owned())
        });
        targets.collect()
    }

    fn setting(&self, verbs: &[Verb], what: &str) -> Option<&str> {
        let mut names = verbs.iter().map(|v| format!("pcmk_{}_{what}", v.word()));
        let is_said = |value: &&String| !value.trim().is_empty();
        let set = names.find_map(|name| self.parameters.get(&name).filter(is_said));
        set.map(String::as_str)
    }

    fn agent_parameters(&self) -> BTreeMap<String, String> {
        self.parameters
            .iter()
            .filter(|(name, _)| !OURS.iter().any(|ours| name.starts_with(ours)))
            .map(|(name, value)| match self.effect {
                // Otherwise the agent takes a message that it finds for obeyed, and clears it at once.
                Kind::Message if name == METHOD => (name.clone(), CYCLE.to_owned()),
                _ => (name.clone(), value.clone()),
            })
            .collect()
    }
}

fn out_of_service(
    meta: &BTreeMap<String, String>,
    problems: &mut Vec<String>,
) -> Option<OutOfService> {
    let until = meta.get(OUT_UNTIL)?;
    let Some(until_s) = dates::parse_moment(until, 0) else {
        problems.push(format!(
            "{OUT_UNTIL}: '{until}' is not a date and time, so the device stays in use; write 2026-01-31 12:00:00Z"
        ));
        return None;
    };
    let reason = meta.get(OUT_REASON).cloned().unwrap_or_default();
    Some(OutOfService { until_s, reason })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(parameters: &[(&str, &str)]) -> (Device, Vec<String>) {
        let parameters = parameters
            .iter()
            .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()))
            .collect();
        Device::new("d", "fence_x", parameters, &BTreeMap::new())
    }

    #[test]
    fn the_host_check_follows_from_what_is_set() {
        assert_eq!(device(&[]).0.host_check, HostCheck::DynamicList);
        let mapped = device(&[("pcmk_host_map", "n1:7")]).0;
        assert_eq!(mapped.host_check, HostCheck::StaticList);
        assert_eq!(mapped.call(Verb::Off, "n1", 1).port, "7");
        assert_eq!(
            device(&[("pcmk_host_check", "none")]).0.host_check,
            HostCheck::Any
        );
        assert_eq!(device(&[("pcmk_host_check", "statik")]).1.len(), 1);
    }

    #[test]
    fn delays_may_differ_by_node() {
        let d = device(&[("pcmk_delay_base", "n1:5s;n2:1"), ("pcmk_delay_max", "3s")]).0;
        assert_eq!(d.delay_ms("n1", 77), 5_000);
        assert_eq!(d.delay_ms("n2", 0), 1_000);
        assert_eq!(d.delay_ms("n2", 2_000), 3_000);
        assert_eq!(
            device(&[("pcmk_delay_base", "4s")]).0.delay_ms("n9", 1),
            4_000
        );
    }

    #[test]
    fn ssh_proves_something_through_a_hypervisor_only() {
        let ssh = |parameters: &[(&str, &str)], trusted: &str| {
            let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
            let parameters = parameters.iter().map(pair).collect();
            let meta = BTreeMap::from([("trusted".to_owned(), trusted.to_owned())]);
            Device::new("d", "ssh", parameters, &meta)
        };
        let (asks, problems) = ssh(&[], "true");
        assert_eq!(asks.unverified_grade(), Grade::Asked);
        assert!(asks.own_reboot());
        assert_eq!(asks.proves(), Grade::Asked);
        assert_eq!(problems.len(), 2, "{problems:?}");
        assert!(!ssh(&[("pcmk_reboot_action", "off")], "").0.own_reboot());
        let (proves, problems) = ssh(&[("ip", "kvm1"), ("pcmk_reboot_action", "reboot")], "");
        assert_eq!(proves.unverified_grade(), Grade::Acknowledged);
        assert!(!proves.own_reboot(), "off, verify, on");
        assert_eq!(proves.proves(), Grade::VerifiedOff);
        assert_eq!(problems, Vec::<String>::new());
    }

    #[test]
    fn what_can_only_reset_is_asked_for_that() {
        let of = |kind| Device::new("d", kind, BTreeMap::new(), &BTreeMap::new()).0;
        assert!(of("hetzner-robot").own_reboot());
        assert!(!of("hetzner-robot").proves().frees_resources());
        assert!(!of("hetzner-cloud").own_reboot(), "off, verify, on");
        assert!(of("external/ipmi").own_reboot());
        assert_eq!(of("external/ipmi").proves(), Grade::VerifiedOff);
        let meta = [(VERIFY.to_owned(), "true".to_owned())].into();
        let doubted = Device::new("d", "external/ipmi", BTreeMap::new(), &meta).0;
        assert!(!doubted.proves().frees_resources());
    }

    #[test]
    fn the_agent_gets_its_own_parameters_only() {
        let d = device(&[("ip", "192.0.2.1"), ("pcmk_off_action", "kill")]).0;
        let call = d.call(Verb::Off, "n1", 1);
        assert_eq!(call.action, "kill");
        assert_eq!(call.parameters.len(), 1);
    }
}
