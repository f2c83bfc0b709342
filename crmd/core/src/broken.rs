//! Safety rules that a simulation can switch off, one per run, to prove that the checkers notice.
//!
//! A rule can be switched off only with the feature `breakages`, which only the simulators enable. Without it `is` is
//! the constant `false`, and the broken variants are compiled out.

#[cfg(any(test, feature = "breakages"))]
use std::cell::Cell;

/// Defines a list of rules: `cargo xtask sim --mutations` tries every entry.
macro_rules! breakages {
    ($(#[$about:meta])+ $list:ident: $($(#[doc = $loss:literal])+ $name:ident,)+) => {
        $(#[$about])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $list {
            $($(#[doc = $loss])+ $name,)+
        }

        impl $list {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];
        }
    };
}

breakages! {
    /// A rule that is deliberately broken, named after what goes wrong. Random runs must notice it.
    Breakage:
    /// A fencing step counts as complete as soon as it is ordered.
    StartBeforeFencing,
    /// A step does not wait for the steps it depends on.
    DoubleStart,
    /// A write is acknowledged before it is committed.
    ForgetAcknowledged,
    /// A fenced node is never admitted again.
    NeverConverge,
    /// A stop runs with the currently configured parameters, not with those the resource was started with.
    StopAsConfigured,
    /// A higher life number ends the old life even while that is still heard.
    NewerLifeIsBelieved,
    /// A cloned machine ends the original's life as soon as the original falls silent.
    CopyIsABoot,
    /// Resources that a node deliberately left running are started elsewhere.
    DetachedIsForgotten,
    /// A device's confirmation counts although its target is still heard.
    ClaimIsProof,
    /// The first input after a long pause is handled under the lease from before the pause.
    LeaseOutlivesAPause,
    /// A coordinator whose copy of the configuration differs keeps deciding.
    QuarantinedLeads,
    /// A coordinator waits for ever for a member that is heard but does not answer.
    WaitForAnswersForEver,
    /// A resource that an unanswered order may have started is started elsewhere.
    DecideWithoutAnswer,
    /// With fencing switched off, a silent daemon's resources count as stopped although its host is still up.
    LivingHostIsForgotten,
    /// A new machine that joins under an old member's name is taken for the old one.
    NameIsIdentity,
    /// A machine that comes back joins at once, even while its former promoted instance is about to be replaced
    /// elsewhere.
    ReturnBreaksOff,
    /// A reload is recorded as a start, even for a promoted instance.
    ReloadHidesTheRole,
    /// A probe that cannot run because the program is missing counts as proof that nothing runs.
    MissingProgramIsProof,
    /// A resource that was deleted while its node was away keeps running there unnoticed.
    DeletedIsForgotten,
    /// Half of the voters take over without proof that the other half is down.
    AloneWithoutProof,
    /// A node leads alone even if it has booted since it was last a member; the other may have led alone meanwhile.
    AloneAfterABoot,
    /// A device's "off" ends a silent node although the device has never reported that node "on".
    AnyOffIsProof,
    /// A caller whose request could not be served in time gets no answer.
    AskersAreForgotten,
    /// A node is fenced although fencing is disabled.
    PauseIsForgotten,
    /// A node without a quorum keeps feeding its watchdog, whatever runs there.
    FedWithoutALease,
    /// A node counts as reset by its watchdog as soon as its lease has ended.
    WatchdogIsNotAwaited,
    /// A silent node is lost before the stall tolerance has passed.
    StallIsALoss,
    /// A node without a lease stops its resources before the stall tolerance has passed.
    StallEndsTheQuorum,
    /// A device's "off" counts although another member hears the target.
    HearsayIsIgnored,
    /// A device whose target has kept running is fired again.
    MiswiredIsFiredAgain,
    /// A majority of the members goes on without its voters, and does not fence them.
    AbsentAreNotFenced,
    /// Voters that have booted serve although they are a minority of the members.
    MinorityServesAfterABoot,
    /// A message on a shared disk counts although its target does not run sbd.
    UnreadMessageIsProof,
}

breakages! {
    /// A rule that is deliberately left out, and that only a script of several outages notices.
    Omission:
    /// A new generation holds neither promotions nor tickets.
    NothingIsHeld,
    /// A primary that serves while most members are away does not outdate their copies.
    CopiesAreNotOutdated,
    /// What a returning node knows about the copies is set aside with the rest of its configuration.
    NotesAreSetAside,
    /// A member that is still running shows that nobody has served without it, although it may only have lost its storage.
    UptimeVouches,
    /// The only voter leads after a boot without having compared its log with another.
    OwnDiskIsBelieved,
    /// Members without a quorum ignore the entries that they do not know to be committed.
    PendingIsIgnored,
    /// A Raft call reaches whichever machine has the name now. The rule is the shell's, so the simulator leaves it out itself.
    CallsGoByName,
    /// A member's disk that boots on another machine proves that the former machine is down.
    OtherMachineIsReboot,
    /// The coordinator decides nothing while an operation is in progress.
    UnrelatedWait,
    /// Actions do not wait for the starts and notifications of related resources that an earlier decision has ordered.
    RelatedDoNotWait,
    /// Every instance of a clone waits for the operations of all other instances.
    InstancesWaitTogether,
    /// The locks of a lost node are released when its resources are taken over without fencing.
    EstimateReleasesLocks,
    /// The locks of a node are released when it has only been cut off from the network.
    NetworkCutReleasesLocks,
    /// A node may join a lockspace although nothing could fence it.
    LocksWithoutFencing,
    /// A node may leave the cluster while it is a member of a lockspace.
    LeavesWithLocks,
    /// A node that is heard but blocks a lockspace is not fenced.
    BlockersAreNotFenced,
    /// A node starts a lockspace without waiting until all members have stopped it. The rule is that of `dlm_controld`.
    StartsBeforeAllStopped,
    /// A node does not tell its kernel that a removed member has failed. The rule is that of `dlm_controld`.
    FailureLooksLikeLeaving,
    /// A node that the cluster has declared down keeps its lockspaces running. The rule is that of `dlm_controld`.
    ExpelledNodeRunsOn,
    /// An arbiter grants `fcntl` locks before every member has reported those that it holds. The rule is that of `dlm_controld`.
    GrantsBeforeAllReported,
}

#[cfg(any(test, feature = "breakages"))]
thread_local! {
    static CHOSEN: Cell<Option<Breakage>> = const { Cell::new(None) };
    static OMITTED: Cell<Option<Omission>> = const { Cell::new(None) };
}

/// Breaks this rule in every core on this thread from now on; `None` restores normal behaviour.
#[cfg(any(test, feature = "breakages"))]
pub fn choose(breakage: Option<Breakage>) {
    CHOSEN.set(breakage);
}

/// Whether this rule is switched off.
#[cfg(any(test, feature = "breakages"))]
pub(crate) fn is(breakage: Breakage) -> bool {
    CHOSEN.get() == Some(breakage)
}

/// Always `false`: compiled without the feature `breakages`.
#[cfg(not(any(test, feature = "breakages")))]
pub(crate) const fn is(_: Breakage) -> bool {
    false
}

/// Leaves this rule out in every core on this thread from now on; `None` restores normal behaviour.
#[cfg(any(test, feature = "breakages"))]
pub fn omit(omission: Option<Omission>) {
    OMITTED.set(omission);
}

/// Whether this rule is left out.
#[cfg(any(test, feature = "breakages"))]
pub fn omits(omission: Omission) -> bool {
    OMITTED.get() == Some(omission)
}

/// Always `false`: compiled without the feature `breakages`.
#[cfg(not(any(test, feature = "breakages")))]
pub fn omits(_: Omission) -> bool {
    false
}
