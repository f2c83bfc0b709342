//! Every option of the configuration: its names, the kind of its values, its default and its purpose.
//!
//! Based on the chapters "Cluster-Wide Configuration", "Resources", "Collective Resources" and "Resource Operations" of Pacemaker
//! Explained. All code that reads, lists or checks an option uses its constant from one of these modules: `cluster`, `node`,
//! `resource`, `group`, `clone`, `operation` and `fencing`.

use crate::value;
use std::collections::BTreeMap;

/// The kind of an option's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Yes or no.
    Boolean,
    /// A whole number.
    Integer,
    /// A whole number, not negative.
    Count,
    /// A time with its unit.
    Duration,
    /// The same, or a negative time for "automatic".
    DurationOrAutomatic,
    /// A whole number or INFINITY, with or without sign.
    Score,
    /// Like a score, but not negative.
    Limit,
    /// A percentage.
    Percentage,
    /// A network port.
    Port,
    /// Any text.
    Text,
    /// One of these words.
    OneOf(&'static [&'static str]),
}

impl Kind {
    /// Returns the name of this type in the metadata schema of agents.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Count => "nonnegative_integer",
            Self::Duration | Self::DurationOrAutomatic => "duration",
            Self::Score | Self::Limit => "score",
            Self::Percentage => "percentage",
            Self::Port => "port",
            Self::Text => "string",
            Self::OneOf(_) => "enum",
        }
    }

    /// Describes valid values.
    #[must_use]
    pub fn example(self) -> String {
        let text = match self {
            Self::Boolean => "true or false",
            Self::Integer => "a whole number",
            Self::Count => "a whole number, 0 or more",
            Self::Duration => "a number with a unit, like 30s, 5min or 500ms",
            Self::DurationOrAutomatic => "a number with a unit, like 30s, or -1 for automatic",
            Self::Score => "a whole number, INFINITY or -INFINITY",
            Self::Limit => "a whole number, 0 or more, or INFINITY",
            Self::Percentage => "a percentage, like 80%",
            Self::Port => "a number from 1 to 65535",
            Self::Text => "any text",
            Self::OneOf(words) => return format!("one of {}", words.join(", ")),
        };
        text.to_owned()
    }

    /// Returns the allowed word that a text stands for, regardless of case.
    #[must_use]
    pub fn word(self, text: &str) -> Option<&'static str> {
        let Self::OneOf(words) = self else {
            return None;
        };
        let mut words = words.iter().copied();
        words.find(|word| word.eq_ignore_ascii_case(text))
    }

    /// Whether the code that reads the option can interpret the value.
    #[must_use]
    pub fn reads(self, text: &str) -> bool {
        match self {
            Self::Boolean => value::boolean(text).is_some(),
            Self::Integer | Self::Count | Self::Port => value::integer(text).is_some(),
            Self::Duration => value::duration_ms(text).is_some(),
            Self::DurationOrAutomatic => Self::Duration.reads(text.trim_start_matches('-')),
            Self::Score | Self::Limit => value::score(text).is_some(),
            Self::Percentage | Self::Text => true,
            Self::OneOf(_) => self.word(text).is_some(),
        }
    }

    /// Whether the value means what its author intended: `5x` can be read, but only as 5. Whitespace around a word is part of it.
    #[must_use]
    pub fn accepts(self, text: &str) -> bool {
        let trimmed = text.trim();
        let number = trimmed.parse::<i64>();
        let is_whole = match self {
            Self::Integer => number.is_ok(),
            Self::Count => number.is_ok_and(|n| n >= 0),
            Self::Score => number.is_ok() || trimmed.ends_with("INFINITY"),
            Self::Limit => {
                number.is_ok_and(|n| n >= 0) || trimmed.trim_start_matches('+') == "INFINITY"
            }
            Self::Percentage => trimmed.trim_end_matches('%').parse::<f64>().is_ok(),
            Self::Port => trimmed.parse::<u16>().is_ok_and(|port| port > 0),
            Self::Boolean
            | Self::Duration
            | Self::DurationOrAutomatic
            | Self::Text
            | Self::OneOf(_) => true,
        };
        is_whole && self.reads(text)
    }
}

/// What it takes to reset a cluster option that is protected from being reset by accident. [`crate::lasting`] enforces this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionPersistence {
    /// The value stays until another valid value is set, even if the option is deleted. In Pacemaker such a setting is in `corosync.conf`,
    /// where no change of the CIB can affect it.
    UntilSet,
    /// The value stays until somebody deliberately deletes or changes this option. Loading another configuration does not reset it, because
    /// the effects of a reset cannot be undone.
    UntilEnded,
}

/// An option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Its name.
    pub name: &'static str,
    /// An alternative name.
    pub other: Option<&'static str>,
    /// The kind of its values.
    pub kind: Kind,
    /// The default; empty: it depends on other things.
    pub default: &'static str,
    /// Description in one line.
    pub about: &'static str,
    /// Whether it is meant for experts.
    pub is_advanced: bool,
    /// Set if this cluster manager ignores the option, which is known from others: what applies instead.
    pub ignored_because: Option<&'static str>,
    /// Name of its constant, as the code writes it.
    #[cfg(test)]
    constant: &'static str,
}

impl Setting {
    /// Whether this is one of its names.
    #[must_use]
    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.other == Some(name)
    }

    /// Returns how this option is protected from being reset by accident, or `None` if any deletion simply restores its default.
    #[must_use]
    pub fn lasts(&self) -> Option<OptionPersistence> {
        let mut all = cluster::LASTING.iter();
        all.find_map(|(name, lasts)| (*name == self.name).then_some(*lasts))
    }

    /// Returns its names.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        std::iter::once(self.name).chain(self.other)
    }

    /// Returns the configured value, under either name.
    #[must_use]
    pub fn text<'v>(&self, values: &'v BTreeMap<String, String>) -> Option<&'v str> {
        let other = || self.other.and_then(|name| values.get(name));
        values.get(self.name).or_else(other).map(String::as_str)
    }

    /// If the option is set under both names with different values: returns the second name, and the value that takes precedence.
    #[must_use]
    pub fn hidden<'v>(
        &self,
        values: &'v BTreeMap<String, String>,
    ) -> Option<(&'static str, &'v str)> {
        let name = self.other?;
        let (first, other) = (values.get(self.name)?, values.get(name)?);
        (first != other).then_some((name, first))
    }

    /// Returns the configured value, or the default if there is none or it cannot be parsed.
    fn read<T: Default>(
        &self,
        values: &BTreeMap<String, String>,
        parse: impl Fn(&str) -> Option<T>,
    ) -> T {
        let set = self.text(values).and_then(&parse);
        set.or_else(|| parse(self.default)).unwrap_or_default()
    }

    /// Returns a boolean option.
    #[must_use]
    pub fn is_on(&self, values: &BTreeMap<String, String>) -> bool {
        self.read(values, value::boolean)
    }

    /// Returns the value as a score.
    #[must_use]
    pub fn score(&self, values: &BTreeMap<String, String>) -> i32 {
        self.read(values, value::score)
    }

    /// Returns the value as a whole number.
    #[must_use]
    pub fn number(&self, values: &BTreeMap<String, String>) -> i64 {
        self.read(values, value::integer)
    }

    /// Returns the value as one of the allowed words.
    #[must_use]
    pub fn word(&self, values: &BTreeMap<String, String>) -> &'static str {
        self.read(values, |text| self.kind.word(text))
    }

    /// Returns a time in milliseconds that may be negative.
    #[must_use]
    pub fn signed_ms(&self, values: &BTreeMap<String, String>) -> i64 {
        let ms = |text: &str| i64::try_from(value::duration_ms(text)?).ok();
        self.read(values, |text| match text.strip_prefix('-') {
            Some(rest) => ms(rest).map(|ms| -ms),
            None => ms(text),
        })
    }

    /// Returns a time in milliseconds.
    #[must_use]
    pub fn ms(&self, values: &BTreeMap<String, String>) -> u64 {
        self.read(values, value::duration_ms)
    }

    /// The same with its fraction: `1.5s` is 1,500.
    #[must_use]
    pub fn exact_ms(&self, values: &BTreeMap<String, String>) -> u64 {
        self.read(values, value::exact_duration_ms)
    }
}

/// Declares options: a constant for each, and the list of them all.
macro_rules! options {
    (
        #[doc = $doc:literal]
        $list:ident in $module:ident:
        $($constant:ident = $name:literal $(or $other:literal)?, $kind:expr, $default:literal $(, $advanced:ident)?: $about:literal $(, lasts: $lasts:ident)? $(, unread: $instead:expr)?;)*
    ) => {
        #[doc = $doc]
        pub mod $module {
            use super::{Kind::*, Setting};

            #[allow(dead_code, reason = "only cluster options can outlast their deletion")]
            pub(super) const LASTING: &[(&str, super::OptionPersistence)] = &[$($(($name, super::OptionPersistence::$lasts),)?)*];

            $(
                #[doc = $about]
                pub const $constant: Setting = Setting {
                    name: $name,
                    other: options!(@first $(Some($other),)? None),
                    kind: $kind,
                    default: $default,
                    about: concat!($about $(, options!(@$lasts))?),
                    is_advanced: options!(@first $(options!(@$advanced),)? false),
                    ignored_because: options!(@first $(Some($instead),)? None),
                    #[cfg(test)]
                    constant: concat!(stringify!($module), "::", stringify!($constant)),
                };
            )*
        }

        #[doc = $doc]
        pub const $list: &[Setting] = &[$($module::$constant),*];
    };
    (@first $first:expr $(, $rest:expr)?) => { $first };
    (@advanced) => { true };
    (@UntilSet) => { ". Only another valid value changes it: if it is deleted, or a new configuration lacks it, the cluster writes it back. A rollback restores its earlier value" };
    (@UntilEnded) => { ". It ends only when it is itself deleted or set to false: a replaced configuration, a restore and a rollback keep it" };
}

/// The meta attribute that says until when a fence device is out of service.
pub const OUT_OF_SERVICE_UNTIL: &str = "out-of-service-until";

/// The id of the set in which tools expect cluster options, and which takes precedence over other sets.
pub const BOOTSTRAP: &str = "cib-bootstrap-options";

const JOIN: &str = "a node that joins and does not answer counts as lost within seconds";

options! {
    /// Cluster options.
    CLUSTER in cluster:
    BATCH_LIMIT = "batch-limit", Integer, "0": "How many actions may run at once in the whole cluster; 0: as the load allows";
    CLUSTER_IPC_LIMIT = "cluster-ipc-limit", Count, "500": "How many messages for a local client may be queued",
        unread: "slow clients are not disconnected";
    CLUSTER_NAME = "cluster-name", Text, "": "Name of the cluster, for people";
    CLUSTER_DELAY = "cluster-delay", Duration, "60s", advanced: "How long an answer over the network may take on top of an action's own time";
    CLUSTER_RECHECK_INTERVAL = "cluster-recheck-interval", Duration, "15min": "How often rules and time-outs are checked when nothing else happens";
    CONCURRENT_FENCING = "concurrent-fencing", Boolean, "true": "Whether several nodes may be fenced at the same time";
    DC_DEADTIME = "dc-deadtime", Duration, "20s", advanced: "How long a starting cluster waits for a node before it fences it. While this has its default, it waits 1 to 2 min for a node that has power, and 3 min if it needs the vote of that node";
    ELECTION_TIMEOUT = "election-timeout", Duration, "2min", advanced: "How long the election of a coordinator may take",
        unread: "raft_election_max_ms in systole.toml sets how soon another node takes over as coordinator";
    ENABLE_ACL = "enable-acl", Boolean, "false", advanced: "Whether access control lists are enforced";
    ENABLE_STARTUP_PROBES = "enable-startup-probes", Boolean, "true": "Whether a node is probed for running resources when it joins";
    FENCE_REACTION = "fence-reaction", OneOf(&["stop", "panic"]), "stop": "What a node does when it learns that it was fenced: stop or panic",
        unread: "a node that learns that it was fenced stops its resources";
    FENCING_ACTION = "fencing-action" or "stonith-action", OneOf(&["reboot", "off", "poweroff"]), "reboot": "How a node is fenced: reboot or off";
    FENCING_ENABLED = "fencing-enabled" or "stonith-enabled", Boolean, "true": "Whether nodes may be fenced; without fencing, data is at risk";
    FENCING_MAX_ATTEMPTS = "fencing-max-attempts" or "stonith-max-attempts", Score, "10": "How often fencing a node may fail before it is no longer retried at once",
        unread: "fencing is retried until it succeeds, at least every 30 s";
    FENCING_TIMEOUT = "fencing-timeout" or "stonith-timeout", Duration, "60s": "How long one fencing attempt may take";
    FENCING_WATCHDOG_TIMEOUT = "fencing-watchdog-timeout" or "stonith-watchdog-timeout", DurationOrAutomatic, "0": "How long at least until a node with a watchdog counts as reset; negative: as long as that node says; 0: watchdogs prove nothing";
    HAVE_WATCHDOG = "have-watchdog", Boolean, "false", advanced: "Whether nodes have a watchdog (detected by the cluster)";
    HOLD_FEATURE_LEVEL = "hold-feature-level", Boolean, "false", advanced: "Whether the feature level stays as it is after an upgrade, so that the previous version can still be installed again", lasts: UntilEnded;
    LAST_MAN_STANDING = "last-man-standing", Boolean, "false": "Whether nodes that stop lose their votes, so that the last one can serve alone. A cluster that was created before this option existed keeps true until it is set", lasts: UntilSet;
    LOAD_THRESHOLD = "load-threshold", Percentage, "80%": "Load above which a node runs fewer actions at once",
        unread: "node-action-limit and batch-limit limit how many actions run at once";
    LOST_VOTER_POLICY = "lost-voter-policy", OneOf(&["continue", "wait"]), "continue": "Whether members go on by themselves without a voter that they would need: continue or wait. A cluster that was created before this option existed waits until it is set";
    MAINTENANCE_MODE = "maintenance-mode", Boolean, "false": "Whether the cluster leaves every resource alone";
    MIGRATION_LIMIT = "migration-limit", Integer, "-1": "How many live migrations a node may take part in at once; -1: any";
    NO_QUORUM_POLICY = "no-quorum-policy", OneOf(&["stop", "freeze", "ignore", "demote", "fence", "suicide"]), "stop": "What a partition without quorum does: stop, freeze, ignore, demote or fence";
    NODE_ACTION_LIMIT = "node-action-limit", Integer, "0": "How many actions may run at once on a node; 0: twice the coordinator's cores";
    NODE_HEALTH_BASE = "node-health-base", Score, "0", advanced: "Initial health score of every node (strategy progressive)";
    NODE_HEALTH_GREEN = "node-health-green", Score, "0", advanced: "Score of a green health attribute (strategies custom and progressive)";
    NODE_HEALTH_RED = "node-health-red", Score, "-INFINITY", advanced: "Score of a red health attribute";
    NODE_HEALTH_STRATEGY = "node-health-strategy", OneOf(&["none", "migrate-on-red", "only-green", "progressive", "custom"]), "none": "How health attributes affect resources: none, migrate-on-red, only-green, progressive or custom";
    NODE_HEALTH_YELLOW = "node-health-yellow", Score, "0", advanced: "Score of a yellow health attribute";
    NODE_PENDING_TIMEOUT = "node-pending-timeout", Duration, "0": "How long a node may take to join before it is fenced; 0: no limit",
        unread: "nothing runs on a node before it has joined, so it is not fenced for that";
    PE_ERROR_SERIES_MAX = "pe-error-series-max", Integer, "-1": "How many scheduler inputs that led to errors are kept; -1: all",
        unread: "invalid parts of a configuration are skipped, and such inputs are kept among the others";
    PE_INPUT_SERIES_MAX = "pe-input-series-max", Integer, "4000": "How many scheduler inputs are kept in /var/lib/pacemaker/pengine; -1: all";
    PE_WARN_SERIES_MAX = "pe-warn-series-max", Integer, "5000": "How many scheduler inputs that led to fencing are kept; -1: all";
    PLACEMENT_STRATEGY = "placement-strategy", OneOf(&["default", "utilization", "minimal", "balanced"]), "default": "How utilization affects placement: default, utilization, minimal or balanced";
    PRIORITY_FENCING_DELAY = "priority-fencing-delay", Duration, "0": "Delay before the more important side of a split may be fenced";
    JOIN_FINALIZATION_TIMEOUT = "join-finalization-timeout", Duration, "30min", advanced: "How long the last step of a join may take",
        unread: super::JOIN;
    JOIN_INTEGRATION_TIMEOUT = "join-integration-timeout", Duration, "3min", advanced: "How long answering a join may take",
        unread: super::JOIN;
    SHUTDOWN_ESCALATION = "shutdown-escalation", Duration, "20min": "How long a node may take to shut down before it stops anyway";
    SHUTDOWN_LOCK = "shutdown-lock", Boolean, "false": "Whether the resources of a node that was shut down wait for it to return";
    SHUTDOWN_LOCK_LIMIT = "shutdown-lock-limit", Duration, "0": "How long they wait; 0: forever";
    STALL_TOLERANCE = "stall-tolerance", Duration, "6s": "How long a node or the network may stand still before anything is fenced or stopped; from 0.5s to 1h";
    START_FAILURE_IS_FATAL = "start-failure-is-fatal", Boolean, "true": "Whether one failed start bans a resource from that node";
    STARTUP_FENCING = "startup-fencing", Boolean, "true": "Whether nodes that have not been seen yet are fenced when the cluster starts",
        unread: "a lost member is fenced, a node that never was a member is not; only crm_simulate uses this, for nodes without \
                 a status in its input";
    STOP_ALL_RESOURCES = "stop-all-resources", Boolean, "false": "Whether to stop all resources";
    STOP_ORPHAN_ACTIONS = "stop-orphan-actions" or "cancel-removed-actions", Boolean, "true": "Whether operations that were removed from the configuration are cancelled";
    STOP_ORPHAN_RESOURCES = "stop-orphan-resources" or "stop-removed-resources", Boolean, "true": "Whether resources that were removed from the configuration are stopped";
    SYMMETRIC_CLUSTER = "symmetric-cluster", Boolean, "true": "Whether resources may run anywhere unless a constraint forbids it";
    TAKEOVER_WAIT_LIMIT = "takeover-wait-limit", Duration, "0": "The longest that a majority waits for the stops of a lost node while fencing is disabled; 0: no limit. It does not apply while the cluster has a fence device or a watchdog. If that node is only cut off and stops more slowly, its resources run twice, which can destroy data";
    TAKEOVER_WITHOUT_FENCING = "takeover-without-fencing", OneOf(&["wait", "majority", "two-node"]), "wait": "Who takes over soon from a lost node while there is no fencing, fence device or data: nobody (wait), a majority, or also one node of a pair (two-node). Resources can then run twice", lasts: UntilSet;
    TRANSITION_DELAY = "transition-delay", Duration, "0", advanced: "How long to wait for more events before a decision",
        unread: "decisions are made at once, and again whenever something changes";
}

options! {
    /// Meta-attributes of every kind of resource.
    RESOURCE in resource:
    ALLOW_MIGRATE = "allow-migrate", Boolean, "": "Whether it may be migrated live";
    ALLOW_UNHEALTHY_NODES = "allow-unhealthy-nodes", Boolean, "false": "Whether it may run on nodes that are not healthy";
    CRITICAL = "critical", Boolean, "true": "Whether it may influence where the resources that it is colocated with run";
    FAILURE_TIMEOUT = "failure-timeout", Duration, "0": "How long until a failure expires; 0: never. For a service without a primary, the default is 2min";
    IS_MANAGED = "is-managed", Boolean, "true": "Whether the cluster may start and stop it";
    MAINTENANCE = "maintenance", Boolean, "false": "Whether the cluster leaves it alone completely";
    MIGRATION_THRESHOLD = "migration-threshold", Limit, "INFINITY": "How many failures ban it from a node";
    MOVE_AFTER_FAILURES = "move-after-failures", Limit, "0": "After how many failures on a node it prefers the others, without being banned there. A copy of PostgreSQL or Redis stays stopped until another has taken over, if one can. 0: never. With Debian's agent for Redis, the default is 1";
    MULTIPLE_ACTIVE = "multiple-active", OneOf(&["block", "stop_only", "stop_start", "stop_unexpected"]), "stop_start": "What happens when it is found active on two nodes: block, stop_only, stop_start or stop_unexpected";
    PRIORITY = "priority", Score, "0": "If not all resources can run, those with the highest priority do";
    REQUIRES = "requires", OneOf(&["nothing", "quorum", "fencing", "unfencing"]), "": "What is required before it starts: nothing, quorum, fencing or unfencing";
    RESOURCE_STICKINESS = "resource-stickiness", Score, "": "How strongly it prefers to stay on its current node";
    RETRY_COPIES = "retry-copies", Boolean, "false": "Whether the failure-timeout also applies to a promotable service of your own agents, which may then promote old data";
    TARGET_ROLE = "target-role", OneOf(&["Stopped", "Started", "Unpromoted", "Promoted", "Slave", "Master"]), "Started": "The role it should have: Stopped, Started, Unpromoted or Promoted";
    REMOTE_NODE = "remote-node", Text, "": "The name of the guest node that this resource is";
    REMOTE_ADDR = "remote-addr", Text, "": "The address at which the guest is invited (default: the name of the node)";
    REMOTE_PORT = "remote-port", Port, "3121": "The port at which the guest is invited; it listens on 3121";
    REMOTE_CONNECT_TIMEOUT = "remote-connect-timeout", Duration, "60s": "How long the guest may take to boot and come online";
    REMOTE_ALLOW_MIGRATE = "remote-allow-migrate", Boolean, "true": "Whether the connection may move with the guest",
        unread: "a guest stays online wherever its connection runs";
}

options! {
    /// Additional meta-attributes of groups.
    GROUP in group:
    ORDERED = "ordered", Boolean, "true": "Whether members start one after another";
    COLLOCATED = "collocated", Boolean, "true": "Whether members run on the same node";
}

options! {
    /// Additional meta-attributes of clones.
    CLONE in clone:
    CLONE_MAX = "clone-max", Count, "": "How many instances there are; by default one for each node";
    CLONE_NODE_MAX = "clone-node-max", Count, "1": "How many instances one node may run";
    CLONE_MIN = "clone-min", Count, "0": "How many instances must run before resources that depend on the clone start";
    GLOBALLY_UNIQUE = "globally-unique", Boolean, "": "Whether instances differ from each other";
    INTERLEAVE = "interleave", Boolean, "false": "Whether dependent resources wait only for the instance on their own node";
    NOTIFY = "notify", Boolean, "false": "Whether instances are notified of actions on the others";
    ORDERED = "ordered", Boolean, "false": "Whether instances start one after another";
    PROMOTABLE = "promotable", Boolean, "false": "Whether instances can be promoted";
    PROMOTED_MAX = "promoted-max" or "master-max", Count, "1": "How many instances are promoted";
    PROMOTED_NODE_MAX = "promoted-node-max" or "master-node-max", Count, "1": "How many promoted instances one node may run";
}

options! {
    /// Node attributes that are options.
    NODE in node:
    MAINTENANCE = "maintenance", Boolean, "false": "Whether the cluster leaves all resources on the node alone";
    STANDBY = "standby", Boolean, "false": "Whether the node is on standby and may not run resources";
}

options! {
    /// Options of operations.
    OPERATION in operation:
    ENABLED = "enabled", Boolean, "true": "Whether it is run at all";
    INTERVAL = "interval", Duration, "0": "How often it is run; 0: once";
    INTERVAL_ORIGIN = "interval-origin", Text, "": "The time from which intervals are counted";
    ON_FAIL = "on-fail", OneOf(&["ignore", "block", "stop", "restart", "standby", "fence", "restart-container", "demote"]), "": "What happens when it fails";
    RECORD_PENDING = "record-pending", Boolean, "true": "Whether its start is recorded",
        unread: "the start of every operation is recorded";
    ROLE = "role", OneOf(&["Stopped", "Started", "Unpromoted", "Promoted", "Slave", "Master"]), "": "The role of the resource in which it is run";
    START_DELAY = "start-delay", Duration, "0": "How long after the start of the resource it begins";
    TIMEOUT = "timeout", Duration, "20s": "How long it may take";
}

options! {
    /// Parameters of every fence device, in addition to those of its agent.
    FENCING in fencing:
    HOST_ARGUMENT = "pcmk_host_argument", Text, "port", advanced: "Name of the agent's parameter that takes the node";
    HOST_MAP = "pcmk_host_map", Text, "": "The device's names for the nodes: node1:1;node2:2,3";
    HOST_LIST = "pcmk_host_list", Text, "": "Nodes that the device can fence";
    HOST_CHECK = "pcmk_host_check", OneOf(&["dynamic-list", "static-list", "status", "none"]), "": "How the nodes that it can fence are determined: dynamic-list, static-list, status or none";
    DELAY_MAX = "pcmk_delay_max", Duration, "0": "Maximum random delay before fencing";
    DELAY_BASE = "pcmk_delay_base", Text, "0": "Delay before fencing, for all nodes or for each: node1:1s;node2:5s";
    ACTION_LIMIT = "pcmk_action_limit", Integer, "": "How many calls the device may get at once; -1: any. Without it, the device gets one order at a time, and monitors and queries besides";
    REBOOT_ACTION = "pcmk_reboot_action", Text, "reboot", advanced: "The agent's action for reboot";
    REBOOT_TIMEOUT = "pcmk_reboot_timeout", Duration, "60s", advanced: "How long a reboot may take, instead of fencing-timeout";
    REBOOT_RETRIES = "pcmk_reboot_retries", Integer, "2", advanced: "How often a failed reboot is retried within its time";
    OFF_ACTION = "pcmk_off_action", Text, "off", advanced: "The agent's action for off";
    OFF_TIMEOUT = "pcmk_off_timeout", Duration, "60s", advanced: "How long switching off may take";
    OFF_RETRIES = "pcmk_off_retries", Integer, "2", advanced: "How often a failed off is retried within its time";
    ON_ACTION = "pcmk_on_action", Text, "on", advanced: "The agent's action for on";
    ON_TIMEOUT = "pcmk_on_timeout", Duration, "60s", advanced: "How long switching on may take";
    ON_RETRIES = "pcmk_on_retries", Integer, "2", advanced: "How often a failed on is retried within its time";
    LIST_ACTION = "pcmk_list_action", Text, "list", advanced: "The agent's action for listing nodes";
    LIST_RETRIES = "pcmk_list_retries", Integer, "", advanced: "How often a failed list is retried at once. Without it, the list is asked for again when it is needed";
    LIST_TIMEOUT = "pcmk_list_timeout", Duration, "10s", advanced: "How long listing nodes may take";
    MONITOR_ACTION = "pcmk_monitor_action", Text, "monitor", advanced: "The agent's action for a check of the device";
    MONITOR_RETRIES = "pcmk_monitor_retries", Integer, "2", advanced: "How often a failed check of the device is retried within its time";
    MONITOR_TIMEOUT = "pcmk_monitor_timeout", Duration, "", advanced: "How long a check of the device may take, instead of the time-outs of its start and monitor operations";
    STATUS_ACTION = "pcmk_status_action", Text, "status", advanced: "The agent's action for checking a node's power";
    STATUS_RETRIES = "pcmk_status_retries", Integer, "", advanced: "How often a failed check of a node's power is retried. Without it, that goes on until the time is over";
    STATUS_TIMEOUT = "pcmk_status_timeout", Duration, "60s", advanced: "How long checking a node's power may take";
}

/// All lists of options.
pub const ALL: &[&[Setting]] = &[CLUSTER, NODE, RESOURCE, GROUP, CLONE, OPERATION, FENCING];

/// Returns the option with this name from some of the lists.
#[must_use]
pub fn find<'o>(lists: &[&'o [Setting]], name: &str) -> Option<&'o Setting> {
    lists
        .iter()
        .flat_map(|l| l.iter())
        .find(|o| o.is_called(name))
}

#[cfg(test)]
mod source_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_is_a_value_of_its_option() {
        for option in ALL.iter().flat_map(|list| list.iter()) {
            let (name, default) = (option.name, option.default);
            assert!(
                default.is_empty() || option.kind.accepts(default),
                "{name}: {default}"
            );
        }
    }

    #[test]
    fn what_nobody_can_read_leaves_the_default() {
        let set = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
        let enabled = cluster::FENCING_ENABLED;
        assert!(enabled.is_on(&BTreeMap::new()));
        assert!(enabled.is_on(&set("stonith-enabled", "ture")));
        assert!(!enabled.is_on(&set("stonith-enabled", "No")));
        let timeout = cluster::FENCING_TIMEOUT;
        assert_eq!(timeout.ms(&set("fencing-timeout", "2 minutes")), 120_000);
        assert_eq!(timeout.ms(&set("fencing-timeout", "soon")), 60_000);
    }
}
