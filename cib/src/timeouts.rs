//! The time-outs that a node's core takes from `systole.toml`, each with its meaning and default.
//!
//! The file's `Timing` and the core's `Settings` both have them as public fields. Neither crate depends on the other, so both
//! declare their struct with the macro below.

/// Declares a struct with the core's time-outs and further fields, each written as `pub NAME: TYPE = DEFAULT,`.
#[doc(hidden)]
#[macro_export]
macro_rules! with_core_timeouts {
    ($(#[$about:meta])* $visible:vis struct $name:ident { $($further:tt)* }) => {
        $crate::with_core_timeouts! {
            @declare $(#[$about])* $visible struct $name,
            /// Interval between two heartbeats.
            pub heartbeat_interval_ms: u64 = 200,
            /// A member gets more time, up to this, if its heartbeats or this node's own timers have been late.
            pub failure_timeout_max_ms: u64 = 6_000,
            /// How long a crashed daemon may take to return while its host is up.
            pub daemon_grace_ms: u64 = 10_000,
            /// How long a member that is still heard may leave a coordinator's question unanswered before it counts as lost.
            /// Without a quorum, a request also fails after this time.
            pub answer_timeout_ms: u64 = 10_000,
            /// Longest time that a returning machine waits for another node to take over its promoted role. It then serves, but its
            /// copy of that resource stays stopped for as long as the promotion is in progress.
            pub promotion_patience_ms: u64 = 20_000,
            /// How long a node must have been silent if a trusted device has only acknowledged its fencing, not verified it,
            /// or if it was still heard after a device reported it off. A node is not admitted for as long after such an acknowledgement.
            pub acknowledged_silence_ms: u64 = 5_000,
            /// How long a node can rely on having quorum without confirming it again. This time is called its lease.
            pub lease_ms: u64 = 1_200,
            /// How long after its lease ended a node waits for a new coordinator before it applies
            /// `no-quorum-policy`. The stall tolerance is added, unless this setting is changed.
            pub quorum_grace_ms: u64 = 3_000,
            /// Longest time a node without quorum needs to stop everything.
            pub stop_budget_ms: u64 = 20_000,
            /// When two nodes lose each other, the one that is not preferred waits this long before it fences the other, unless nothing
            /// answers there any more. It must be longer than a fence device takes to switch a node off.
            /// `priority-fencing-delay` replaces it.
            pub takeover_delay_ms: u64 = 10_000,
            /// How long a fenced voter out of three keeps its vote, because it may boot again, unless the fence devices report power.
            /// After that, the other two form a cluster of two. It applies only with `last-man-standing=true`.
            pub return_timeout_ms: u64 = 300_000,
            /// Interval at which fence devices are asked whether a node that is still heard has power; 0: never, so that a power loss is
            /// recognised by silence alone.
            pub power_check_ms: u64 = 60_000,
            /// How long a fence device may take to report whether a node has power.
            pub power_timeout_ms: u64 = 5_000,
            /// Time between a device's first "off" for a silent node and the question that confirms it. A virtual machine that is being
            /// moved to another host is silent for a moment, and off at its old host.
            pub power_confirm_ms: u64 = 150,
            /// How long a node that keeps being fenced for failed resources waits before it gets any again; doubled each time.
            pub fence_loop_delay_ms: u64 = 30_000,
            /// How long after its lease has ended a node that runs resources still feeds its watchdog. The stall tolerance is added,
            /// unless this setting is changed.
            pub watchdog_grace_ms: u64 = 3_000,
            /// Wait after a cold start before nodes that were never seen are fenced, unless `dc-deadtime` is longer.
            pub startup_grace_ms: u64 = 10_000,
            /// Time limit for probing a host's ports.
            pub probe_deadline_ms: u64 = 250,
            /// Time after which an unacknowledged order is sent again.
            pub order_resend_ms: u64 = 500,
            /// How long a request may wait for a coordinator.
            pub request_timeout_ms: u64 = 60_000,
            /// If more nodes than this are lost at once, an alarm is raised and fencing waits for `mass_loss_delay_ms`.
            pub mass_loss_threshold: u32 = 2,
            /// Delay before fencing when more than `mass_loss_threshold` nodes are lost at once.
            pub mass_loss_delay_ms: u64 = 2_000,
            $($further)*
        }
    };
    (
        @declare $(#[$about:meta])* $visible:vis struct $name:ident,
        $($(#[$meaning:meta])* pub $field:ident: $kind:ty = $default:expr,)*
    ) => {
        $(#[$about])*
        $visible struct $name {
            $($(#[$meaning])* pub $field: $kind,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }
    };
}
