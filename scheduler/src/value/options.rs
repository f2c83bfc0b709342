//! Cluster options: their names in both spellings, defaults and values.

use std::{collections::BTreeMap, fmt};

use cib::{
    Element,
    options::{self, Setting, cluster},
};

use crate::value::{
    document::section,
    nvpairs::{self, Ids},
    rules::{Context, Recheck},
    score,
};

/// What happens in a partition without quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoQuorum {
    /// All resources are stopped.
    Stop,
    /// The partition continues as if it had quorum.
    Ignore,
    /// Running resources keep running; nothing is started.
    Freeze,
    /// Promoted resources are demoted; everything else is stopped.
    Demote,
    /// The nodes of the partition are fenced.
    Fence,
}

impl fmt::Display for NoQuorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Stop => "stop",
            Self::Ignore => "ignore",
            Self::Freeze => "freeze",
            Self::Demote => "demote",
            Self::Fence => "fence",
        })
    }
}

/// How resources are distributed over nodes (`placement-strategy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    Default,
    Utilization,
    Balanced,
    Minimal,
}

/// The values that `stall-tolerance` can have, in milliseconds.
pub const STALL_TOLERANCE_MS: std::ops::RangeInclusive<u64> = 500..=3_600_000;

/// The options that affect scheduling, with units in the names.
#[derive(Clone, Debug)]
pub struct Options {
    /// What happens in a partition without quorum.
    pub no_quorum: NoQuorum,
    /// Whether nodes may be fenced.
    pub fencing: bool,
    /// The interval after which everything is recalculated even if nothing happened, in milliseconds; 0: never. Needed
    /// because changes by date rules are not predicted.
    pub recheck_ms: i64,
    /// The maximum number of agent operations in progress on one node; 0: not set.
    pub node_action_limit: i64,
    /// The configured values, for options that need no field: `cluster::NAME.is_on(&options.raw)`.
    pub(crate) raw: BTreeMap<String, String>,
    pub(crate) symmetric: bool,
    /// Nothing is managed (`maintenance-mode`).
    pub maintenance: bool,
    pub(crate) start_failure_fatal: bool,
    /// Whether resources are probed on nodes that join, before they are started anywhere.
    pub probes: bool,
    pub(crate) shutdown_lock: bool,
    pub(crate) shutdown_lock_limit_ms: i64,
    /// How a node is fenced: `reboot` or `off`.
    pub fencing_action: &'static str,
    /// The timeout for fencing, in milliseconds.
    pub fencing_timeout_ms: i64,
    pub(crate) concurrent_fencing: bool,
    pub(crate) startup_fencing: bool,
    /// The delay before the more important side of a split may be fenced, in milliseconds; 0: not set.
    pub priority_fencing_delay_ms: i64,
    pub(crate) node_pending_timeout_ms: i64,
    pub(crate) cluster_delay_ms: i64,
    pub(crate) batch_limit: i64,
    pub(crate) migration_limit: i64,
    pub(crate) stop_all: bool,
    /// Whether running resources that are no longer configured are stopped (`stop-orphan-resources`).
    pub stop_removed: bool,
    pub(crate) cancel_removed: bool,
    pub(crate) remove_after_stop: bool,
    /// What unhealthy nodes mean for resources (`node-health-strategy`).
    pub health_strategy: &'static str,
    pub(crate) health_base: i32,
    pub(crate) health_green: i32,
    pub(crate) health_yellow: i32,
    pub(crate) health_red: i32,
    pub(crate) placement: Placement,
    /// Whether nodes have a watchdog (`have-watchdog`).
    pub have_watchdog: bool,
    /// How long a node's watchdog is given at least, in milliseconds; 0: watchdogs prove nothing
    /// (`fencing-watchdog-timeout`).
    pub watchdog_timeout_ms: i64,
    /// The silence that is ridden out, in milliseconds (`stall-tolerance`).
    pub stall_tolerance_ms: u64,
}

impl Options {
    /// Returns the options of a configuration that apply at `now_s` (seconds since the epoch).
    #[must_use]
    pub fn of(cib: &Element, now_s: i64) -> Self {
        Self::in_document(
            &Ids::new(cib),
            cib,
            now_s,
            &mut Recheck::default(),
            &mut Vec::new(),
        )
    }

    /// Returns the configured values, by name.
    #[must_use]
    pub fn values(&self) -> &BTreeMap<String, String> {
        &self.raw
    }

    /// Like [`Options::of`], but also records when to recheck and which problems were found.
    pub(crate) fn in_document(
        ids: &Ids,
        cib: &Element,
        now_s: i64,
        recheck: &mut Recheck,
        problems: &mut Vec<String>,
    ) -> Self {
        let mut raw = BTreeMap::new();
        if let Some(config) = section(cib, "crm_config") {
            let ctx = Context {
                now_s,
                ..Context::default()
            };
            let first = Some(cib::options::BOOTSTRAP);
            nvpairs::unpack(
                ids,
                config,
                "cluster_property_set",
                first,
                &ctx,
                recheck,
                &mut raw,
            );
        }
        Self::read(raw, problems)
    }

    /// Reads the options. An invalid value is reported and the default is used.
    fn read(raw: BTreeMap<String, String>, problems: &mut Vec<String>) -> Self {
        for option in options::CLUSTER {
            let set = option.text(&raw);
            if let Some(text) = set.filter(|text| !option.kind.reads(text)) {
                let instead = match option.lasts() {
                    Some(_) => "the value in force stays",
                    None => "using the default",
                };
                problems.push(format!(
                    "cluster option {}: '{text}' is not a valid value; {instead}",
                    option.name
                ));
            }
            if let Some((name, value)) = option.hidden(&raw) {
                problems.push(format!(
                    "cluster option '{name}' is ignored: the same option is set as '{}' to '{value}'",
                    option.name
                ));
            }
        }
        let fencing = cluster::FENCING_ENABLED.is_on(&raw);
        let ms = |option: Setting| i64::try_from(option.ms(&raw)).unwrap_or(i64::MAX);
        Self {
            no_quorum: no_quorum(&raw, fencing, problems),
            recheck_ms: ms(cluster::CLUSTER_RECHECK_INTERVAL),
            node_action_limit: cluster::NODE_ACTION_LIMIT.number(&raw),
            symmetric: cluster::SYMMETRIC_CLUSTER.is_on(&raw),
            maintenance: cluster::MAINTENANCE_MODE.is_on(&raw),
            start_failure_fatal: cluster::START_FAILURE_IS_FATAL.is_on(&raw),
            probes: cluster::ENABLE_STARTUP_PROBES.is_on(&raw),
            shutdown_lock: cluster::SHUTDOWN_LOCK.is_on(&raw),
            shutdown_lock_limit_ms: ms(cluster::SHUTDOWN_LOCK_LIMIT),
            fencing,
            fencing_action: match cluster::FENCING_ACTION.word(&raw) {
                "off" | "poweroff" => "off",
                _ => "reboot",
            },
            fencing_timeout_ms: ms(cluster::FENCING_TIMEOUT),
            concurrent_fencing: cluster::CONCURRENT_FENCING.is_on(&raw),
            startup_fencing: cluster::STARTUP_FENCING.is_on(&raw),
            priority_fencing_delay_ms: ms(cluster::PRIORITY_FENCING_DELAY),
            node_pending_timeout_ms: ms(cluster::NODE_PENDING_TIMEOUT),
            cluster_delay_ms: ms(cluster::CLUSTER_DELAY),
            batch_limit: cluster::BATCH_LIMIT.number(&raw),
            migration_limit: cluster::MIGRATION_LIMIT.number(&raw),
            stop_all: cluster::STOP_ALL_RESOURCES.is_on(&raw),
            stop_removed: cluster::STOP_ORPHAN_RESOURCES.is_on(&raw),
            // Still found in configurations, though Pacemaker no longer lists it.
            remove_after_stop: score::is_true(raw.get("remove-after-stop").map(String::as_str)),
            cancel_removed: cluster::STOP_ORPHAN_ACTIONS.is_on(&raw),
            health_strategy: cluster::NODE_HEALTH_STRATEGY.word(&raw),
            health_base: cluster::NODE_HEALTH_BASE.score(&raw),
            health_green: cluster::NODE_HEALTH_GREEN.score(&raw),
            health_yellow: cluster::NODE_HEALTH_YELLOW.score(&raw),
            health_red: cluster::NODE_HEALTH_RED.score(&raw),
            placement: match cluster::PLACEMENT_STRATEGY.word(&raw) {
                "utilization" => Placement::Utilization,
                "balanced" => Placement::Balanced,
                "minimal" => Placement::Minimal,
                _ => Placement::Default,
            },
            have_watchdog: cluster::HAVE_WATCHDOG.is_on(&raw),
            watchdog_timeout_ms: cluster::FENCING_WATCHDOG_TIMEOUT.signed_ms(&raw),
            stall_tolerance_ms: stall_tolerance_ms(&raw, problems),
            raw,
        }
    }
}

fn stall_tolerance_ms(raw: &BTreeMap<String, String>, problems: &mut Vec<String>) -> u64 {
    let option = cluster::STALL_TOLERANCE;
    let set_ms = option.exact_ms(raw);
    let used_ms = set_ms.clamp(*STALL_TOLERANCE_MS.start(), *STALL_TOLERANCE_MS.end());
    if used_ms != set_ms {
        problems.push(format!(
            "cluster option {}: {set_ms} ms is not between 0.5s and 1h; using {used_ms} ms",
            option.name
        ));
    }
    used_ms
}

fn no_quorum(
    raw: &BTreeMap<String, String>,
    fencing: bool,
    problems: &mut Vec<String>,
) -> NoQuorum {
    match cluster::NO_QUORUM_POLICY.word(raw) {
        "ignore" => NoQuorum::Ignore,
        "freeze" => NoQuorum::Freeze,
        "demote" => NoQuorum::Demote,
        "fence" | "suicide" if fencing => NoQuorum::Fence,
        "fence" | "suicide" => {
            problems.push(
                "cluster option no-quorum-policy: 'fence' needs fencing, which is disabled; resources are stopped instead"
                    .to_owned(),
            );
            NoQuorum::Stop
        }
        _ => NoQuorum::Stop,
    }
}
