//! Accessors that borrow selected fields of [`Facts`], a node's whole knowledge of the cluster, as small structs.
//!
//! Each lower-level module receives such a struct, so that it does not depend on `Facts` itself. This file contains no decisions.

use super::Facts;
use crate::member::{
    Restraint,
    cycle::{migrations::LiveMigrationContext, remotes::Remotes, renamed::Names, unseen::Unseen},
    fencing::{
        access::Access,
        evidence::Proofs,
        fence_loop::FenceLoops,
        history::FenceHistory,
        open_orders,
        own_orders::Sender,
        pauses::ActivePauses,
        policy::Policy,
        power::{self, Power, Scope},
        reboots,
        sbd::Sbd,
        watchdog, wiring,
    },
    peers::{
        addresses, clocks::Dates, feature_level::Levels, leaving::Leaving, roster::Roster,
        timeouts::MembershipTimeouts,
    },
    quarantine,
    quorum::Quorum,
    requests,
    view_change::{
        decide::{Gathering, Observation},
        founding, hung_disk,
        own_state::OwnState,
        pending::{self, Change, Pending},
        regroup::{self, Means, Restraints},
        sides, spared,
        takeover::{Half, Race, RivalDevices},
    },
};
use cib::fencing::Action;
use protocol::ids::NodeName;
use scheduler::NoQuorum;

impl Facts {
    #[inline]
    pub(crate) fn roster(&self) -> Roster<'_> {
        Roster {
            identity: &self.identity,
            settings: &self.settings,
            now_ms: self.now.mono_ms,
            woke_ms: self.woke_ms,
            members: self.state.full_members(),
            nodes: &self.state.members,
            witnesses: &self.state.witnesses,
            membership: &self.membership,
            hearsay: &self.hearsay,
        }
    }

    #[inline]
    pub(crate) fn quorum(&self) -> Quorum<'_> {
        Quorum {
            roster: self.roster(),
            log: &self.state,
            raft: &self.raft,
            every_side_serves: !self.options.fencing && self.options.no_quorum == NoQuorum::Ignore,
            may_heed_quorum_soon: self
                .change_in_doubt()
                .is_some_and(|change| change.heeds_quorum),
            pair_goes_on: self.pair_goes_on()
                && self.change_in_doubt().is_none_or(|it| it.lets_pair_go_on),
        }
    }

    /// What the end of the log would change, if that has been read and is not applied yet.
    fn pending(&self) -> Option<&Pending> {
        pending::indexes(&self.raft, self.state.applied)?;
        Some(&self.pending).filter(|pending| pending.is_current(&self.raft))
    }

    /// The change of the configuration in that, if it may have been acknowledged. A coordinator acknowledges only what it has applied.
    fn change_in_doubt(&self) -> Option<&Change> {
        self.pending().filter(|_| self.leads.is_none())?.change()
    }
}

// These accessors borrow the fields that the modules `peers`, `requests` and `quarantine` need.
impl Facts {
    pub(crate) fn timeouts(&self) -> MembershipTimeouts<'_> {
        MembershipTimeouts {
            roster: self.roster(),
            log: &self.state,
            options: &self.options,
        }
    }

    pub(crate) fn dates(&self) -> Dates<'_> {
        Dates {
            clocks: &self.clocks,
            others: &self.others,
            log: &self.state,
            obeyed: self.obeyed.as_ref().map(|(_, node)| node),
            wall_s: self.now.wall_s,
        }
    }

    pub(crate) fn levels(&self) -> Levels<'_> {
        Levels {
            roster: self.roster(),
            statuses: self.statuses(),
        }
    }

    #[inline]
    pub(crate) fn leaving(&self) -> Leaving<'_> {
        Leaving {
            roster: self.roster(),
            statuses: self.statuses(),
        }
    }

    pub(crate) fn peer_address_context(&self) -> addresses::Observed<'_> {
        addresses::Observed {
            roster: self.roster(),
            log: &self.state,
        }
    }

    pub(crate) fn request_timeout_context(&self) -> requests::Observed<'_> {
        requests::Observed {
            roster: self.roster(),
            log: &self.state,
            has_lease: self.has_lease(),
            answer_timeout_ms: self.timeouts().answer_timeout_ms(),
        }
    }

    pub(crate) fn quarantine_context(&self) -> quarantine::Observed<'_> {
        quarantine::Observed {
            roster: self.roster(),
            log: &self.state,
            leader: self.raft.leader.as_ref(),
            wall_s: self.now.wall_s,
        }
    }
}

// These accessors borrow the fields that the modules in `member::cycle`, which run resources, need.
impl Facts {
    pub(crate) fn migrations(&self) -> LiveMigrationContext<'_> {
        LiveMigrationContext {
            roster: self.roster(),
            statuses: self.statuses(),
            executor: &self.executor,
            answer_timeout_ms: self.timeouts().answer_timeout_ms(),
        }
    }

    pub(crate) fn remotes(&self) -> Remotes<'_> {
        Remotes {
            log: &self.state,
            statuses: self.statuses(),
            connected: &self.connected,
        }
    }

    pub(crate) fn names(&self) -> Names<'_> {
        Names {
            log: &self.state,
            statuses: self.statuses(),
            primitives: &self.primitives,
            wall_s: self.now.wall_s,
        }
    }

    pub(crate) fn unseen(&self) -> Unseen<'_> {
        Unseen {
            migrations: self.migrations(),
            names: self.names(),
            own: &self.own,
            options: &self.options,
            is_leaving: self.is_leaving(self.me()),
            is_exiting: self.exiting,
        }
    }
}

// For fencing.
impl Facts {
    pub(crate) fn fencing_policy(&self) -> Policy {
        let options = &self.options;
        Policy {
            is_enabled: options.fencing,
            may_fence_alone: self.unmanaged.lets_fence(options)
                && self
                    .change_in_doubt()
                    .is_none_or(|change| change.allows_shots),
            relies_on_watchdogs: options.fencing && options.watchdog_timeout_ms != 0,
            watchdog_timeout_ms: u64::try_from(options.watchdog_timeout_ms).unwrap_or(0),
            action: Action::of(options.fencing_action),
            timeout_ms: u64::try_from(options.fencing_timeout_ms).unwrap_or(0),
        }
    }

    #[inline]
    pub(crate) fn proofs(&self) -> Proofs<'_> {
        Proofs {
            roster: self.roster(),
            evidence: &self.evidence,
            devices: &self.devices,
        }
    }

    #[inline]
    pub(crate) fn pauses(&self) -> ActivePauses<'_> {
        ActivePauses {
            now_ms: self.ms(),
            logged: &self.state.pauses,
            ends: &self.pause_ends,
        }
    }

    pub(crate) fn fence_history(&self) -> FenceHistory<'_> {
        FenceHistory::new(&self.state, &self.clocks, self.now.wall_s)
    }

    pub(crate) fn fence_loops(&self) -> FenceLoops<'_> {
        FenceLoops {
            history: self.fence_history(),
            delay_ms: self.settings.fence_loop_delay_ms,
        }
    }

    pub(crate) fn access(&self) -> Access<'_> {
        Access {
            roster: self.roster(),
            devices: &self.devices,
            statuses: self.statuses(),
            history: self.fence_history(),
            cut_off: &self.state.cut_off,
            is_own_lost: self.own_access.is_lost(),
        }
    }

    /// Whether a device could take this node's access away.
    pub(crate) fn has_access_to_lose(&self) -> bool {
        self.options.fencing && self.access().has_access_to_lose()
    }

    pub(crate) fn sbd(&self) -> Sbd<'_> {
        Sbd {
            roster: self.roster(),
            devices: &self.devices,
            statuses: self.statuses(),
            logged: &self.state.sbd,
        }
    }

    pub(crate) fn sender(&self) -> Sender<'_> {
        Sender {
            roster: self.roster(),
            term: self.executor.term(),
            timeout_ms: self.fencing_policy().timeout_ms,
        }
    }

    /// The reboots that have switched their target off, and not yet on.
    pub(crate) fn open_reboots(&self) -> Vec<reboots::Reboot> {
        let seen = reboots::Observed {
            roster: self.roster(),
            history: self.fence_history(),
            open: &self.state.reboots,
        };
        seen.reboots()
    }

    pub(crate) fn for_wiring(&self) -> wiring::Observed<'_> {
        wiring::Observed {
            roster: self.roster(),
            devices: &self.devices,
            logged: &self.state.blamed,
        }
    }

    /// The coordinator watches the power of all nodes. Other voters watch the coordinator's, or that of all if they may find
    /// themselves in a half.
    pub(crate) fn for_power(&self) -> power::Observed<'_> {
        let scope = match &self.obeyed {
            _ if self.leads.is_some() => Scope::Everybody,
            _ if !self.raft.may_vote(self.identity.member.raft_id) => Scope::Nobody,
            Some((_, name)) if name != self.me() && !self.raft.is_even() => {
                Scope::Coordinator(name)
            }
            // A node that has just handed over the lead does not obey anyone yet.
            _ => Scope::Everybody,
        };
        power::Observed {
            proofs: self.proofs(),
            sbd: self.sbd(),
            pauses: self.pauses(),
            policy: self.fencing_policy(),
            scope,
        }
    }

    pub(crate) fn for_watchdog(&self) -> watchdog::Observed<'_> {
        let (quorum, life) = (self.quorum(), &self.identity.life);
        let intent = self.state.intent_against(self.me());
        watchdog::Observed {
            roster: self.roster(),
            published: self.own.status().published(),
            is_declared_down: self.permits().has(Restraint::LifeEnded),
            is_being_fenced: self.fencing_policy().relies_on_watchdogs
                && intent.is_some_and(|(_, intent)| intent.life_number >= life.number),
            fed_until_ms: self.lease_until().unwrap_or(0) + self.timeouts().watchdog_grace_ms(),
            may_be_taken_for_reset: !quorum.votes_alone()
                && !watchdog::is_released_from_promise(&quorum, self.me(), life)
                && !self.is_one_of_pair(),
        }
    }
}

// For the change of view.
impl Facts {
    pub(crate) fn own_state(&self) -> OwnState {
        let (permits, has_lease) = (self.permits(), self.has_lease());
        let doubts_own_log = permits.has(Restraint::DoubtsOwnLog);
        OwnState {
            has_lease,
            is_stuck: self.is_stuck(),
            leads: self.leads.is_some(),
            is_fit: self.is_fit(),
            is_leaving: self.is_leaving(self.me()),
            has_storage_trouble: self.storage_trouble.is_some(),
            is_held_back: doubts_own_log || permits.has(Restraint::MayBeLeftOut),
            doubts_own_log,
            distrusts_log: self.split_brain.distrusts_log(),
        }
    }

    /// `is_gathered`: this node is ready to go on with those that it hears.
    pub(crate) fn for_view_change(&self, power: &Power, is_gathered: bool) -> Observation<'_> {
        let (has_lease, mut members) = (self.has_lease(), self.state.full_members().keys());
        let has_failing_disk = members.any(|node| self.storage_fails(node));
        let replaced_partner = || {
            let seen = self.for_regroup();
            let proof = self.successors.proof_of_replaced_partner(
                &seen.quorum,
                seen.state,
                &self.proofs(),
                seen.reported_off,
            );
            Some((proof?, seen.state))
        };
        Observation {
            quorum: self.quorum(),
            proofs: self.proofs(),
            pauses: self.pauses(),
            published: self.own.status().published(),
            has_lease,
            half: (!has_lease).then(|| self.half()).flatten(),
            race: self
                .parted_half()
                .map(|half| (self.race(half, power), self.own_state())),
            gathering: (is_gathered && !self.exiting).then(|| Gathering {
                seen: self.for_regroup(),
                restraints: self.restraints(),
                means: Means {
                    proofs: self.proofs(),
                    successors: &self.successors,
                    policy: self.fencing_policy(),
                    boot_ms: self.timeouts().boot_ms(),
                },
            }),
            hung_disk: has_failing_disk.then(|| self.for_hung_disk(self.own_state())),
            replaced_partner: (!self.successors.is_empty())
                .then(replaced_partner)
                .flatten(),
            wall_s: self.now.wall_s,
        }
    }

    pub(crate) fn race(&self, half: Half, power: &Power) -> Race<'_> {
        let (roster, seen) = (self.roster(), self.for_power());
        let devices = half.rivals.iter().map(|node| {
            let devices = RivalDevices {
                readiness: power.readiness(&seen, node),
                are_deaf: power.is_device_deaf(&seen, node),
            };
            (node.clone(), devices)
        });
        Race {
            roster,
            quorum: self.quorum(),
            statuses: self.statuses(),
            proofs: seen.proofs,
            pauses: seen.pauses,
            policy: seen.policy,
            priority_delay_ms: self.options.priority_fencing_delay_ms,
            devices: devices.collect(),
            was_unplugged: self
                .carriers
                .was_unplugged_since(half.last_heard_ms(&roster)),
            has_access_to_lose: self.has_access_to_lose(),
            own_access: &self.own_access,
            half,
        }
    }

    pub(crate) fn for_regroup(&self) -> regroup::Observed<'_> {
        let (quorum, state, has_fencing) = (self.quorum(), self.own_state(), self.options.fencing);
        let may_believe_devices =
            |node: &NodeName| has_fencing && !self.pauses().is_paused(node, Action::Off);
        let missing_partner =
            self.boot_guard
                .missing_partner(&quorum, state, &self.successors, may_believe_devices);
        regroup::Observed {
            roster: quorum.roster,
            quorum,
            state,
            coordinator: self.coordinator(),
            confirmed: self.proofs().confirmations(),
            missing_partner,
            reported_off: self.boot_guard.reported_off(self.ms(), missing_partner),
            cannot_be_left_running: founding::cannot_be_left_running(
                &quorum,
                has_fencing,
                &self.devices,
            ),
            grace_ms: self.timeouts().grace_ms(),
            answer_timeout_ms: self.timeouts().answer_timeout_ms(),
            wall_s: self.now.wall_s,
        }
    }

    #[inline]
    pub(crate) fn for_sides(&self) -> sides::Observed<'_> {
        sides::Observed {
            roster: self.roster(),
            takeovers: &self.state.takeovers,
        }
    }

    pub(crate) fn restraints(&self) -> Restraints {
        let configured = |node: &NodeName| {
            spared::spared_by(&self.state.cib, &self.options, self.unmanaged, node)
        };
        Restraints {
            spares: spared::spared(&self.roster(), self.pauses(), self.pending(), configured),
            under_order: open_orders::under_order(&self.roster(), self.statuses()),
        }
    }

    pub(crate) fn for_hung_disk(&self, state: OwnState) -> hung_disk::Observed<'_> {
        let coordinator = self
            .coordinator()
            .map(|node| self.statuses().published(node));
        hung_disk::Observed {
            voter: hung_disk::blocking_voter(&self.quorum(), state, |node| {
                self.storage_fails(node)
            }),
            blocked: coordinator.unwrap_or_default().blocked_fencing(),
            has_lease: state.has_lease,
            election_ms: self.membership.failure_timeout_ms() + self.timeouts().answer_timeout_ms(),
            policy: self.fencing_policy(),
            pauses: self.pauses(),
            proofs: self.proofs(),
        }
    }
}
