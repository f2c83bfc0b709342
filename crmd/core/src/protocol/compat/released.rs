//! The released types that have a successor in [`v2`]. They never change.

use crate::{
    agents::{AgentName, Declared},
    command::{AgentAction, Call, ExecId, FenceOrder, Progress, ProposalId, RunId, Severity},
    entry::{FenceTime, Grade, Keys, Member, Miswiring, Ports, SbdDaemon, Worth},
    generation::{Continuation, Founding, Position},
    ids::{Index, Life, NodeName, RaftId, RequestId, Stamp, Term},
    input::{AgentOutcome, ClientId, DeviceSays, FenceOutcome, HostFinding, ProposeError},
    journal::JournalRecord,
    level::Level,
    message::{Beat, NodeStatus, Order, PeerIdentity, Proof},
    pause::PauseChange,
    record::{History, Record, RecordKind},
    request::{CibChange, Refusal, TokenView, User},
    tolerance::Tolerance,
    v2,
};
use cib::Element;
use scheduler::Decision;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The released form of [`v2::Entry`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Entry {
    Blank,
    Cib {
        requests: Vec<RequestId>,
        patch: String,
        digest: String,
        #[serde(default)]
        records: Vec<Record>,
        origin: String,
    },
    MemberAdded(Member),
    MemberRemoved {
        node: NodeName,
    },
    Admitted {
        node: NodeName,
        life: Life,
    },
    Left {
        node: NodeName,
        life: Life,
        detached: Vec<String>,
    },
    FenceIntent {
        intent: String,
        target: NodeName,
        life_number: u64,
        action: String,
        deadline_s: i64,
        origin: String,
    },
    FenceResult {
        intent: String,
        target: NodeName,
        life_number: u64,
        result: Result<Grade, String>,
        device: String,
        by: Option<NodeName>,
        at_s: i64,
    },
    FenceCalledOff {
        intent: String,
        target: NodeName,
        reason: String,
    },
    FencingSeen {
        target: Option<NodeName>,
        at_s: i64,
    },
    FencingPause {
        pause: String,
        change: PauseChange,
    },
    Preferred {
        node: NodeName,
        slowest_ms: u64,
        #[serde(default)]
        worth: BTreeMap<NodeName, Worth>,
    },
    Watchdog {
        node: NodeName,
        life_number: u64,
        within_ms: Option<u64>,
    },
    TokenMade {
        digest: String,
        expires_s: i64,
    },
    TokenUsed {
        digest: String,
        node: NodeName,
        #[serde(default)]
        key: String,
        #[serde(default)]
        raft_id: RaftId,
        #[serde(default)]
        witness: bool,
    },
    TokenEnds {
        digest: String,
        at_s: Option<i64>,
    },
    KeysChanged {
        node: NodeName,
        from: Keys,
        to: Keys,
    },
    Recorded {
        request: RequestId,
        record: Record,
    },
    FeatureLevel {
        level: Level,
    },
    Tolerance {
        after: Index,
        tolerance: Tolerance,
    },
    Miswired(Miswiring),
    FenceTook(FenceTime),
    MemberMoved(Member),
    Continued(Continuation),
    PromotionsHeld,
    Sbd {
        node: NodeName,
        life_number: u64,
        daemon: Option<SbdDaemon>,
    },
}

/// The released form of [`v2::Message`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Message {
    Beat(Beat),
    StatusDelta {
        from: Stamp,
        to: Stamp,
        changes: Vec<JournalRecord>,
    },
    StatusFull(NodeStatus),
    StatusPull,
    Ask {
        term: Term,
        next_order: u64,
    },
    Answer {
        term: Term,
        status: NodeStatus,
    },
    StatusOf {
        node: NodeName,
        status: NodeStatus,
    },
    Order {
        term: Term,
        life: Life,
        order: Order,
    },
    OrderRefused {
        term: Term,
        number: u64,
        reason: String,
    },
    OrderTaken {
        term: Term,
        number: u64,
    },
    OrderDone {
        term: Term,
        number: u64,
        stamp: Stamp,
    },
    Forward {
        id: u64,
        request_id: RequestId,
        request: Request,
    },
    ForwardReply {
        id: u64,
        response: Response,
    },
    StatePull,
    State {
        snapshot: String,
    },
    Restarting {
        back_in_ms: u64,
    },
    Down(Proof),
    WhenHeard {
        node: NodeName,
    },
    LastHeard {
        node: NodeName,
        life_number: u64,
        silent_ms: u64,
    },
    Position(Box<Position>),
}

/// The released form of [`v2::Request`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Request {
    Cib(CibChange),
    CibFor(CibChange, User),
    Attribute {
        node: NodeName,
        name: String,
        value: Option<String>,
    },
    DampenedAttribute {
        node: NodeName,
        name: String,
        value: Option<String>,
        delay_ms: u64,
    },
    Cleanup {
        resource: Option<String>,
        node: Option<NodeName>,
        failed_only: bool,
    },
    Fence {
        target: NodeName,
        action: String,
        timeout_ms: u64,
        origin: String,
    },
    ConfirmDown {
        target: NodeName,
        origin: String,
    },
    TakeOver {
        origin: String,
    },
    FenceHistory {
        target: Option<NodeName>,
    },
    ForgetFencing {
        target: Option<NodeName>,
    },
    PauseFencing {
        node: Option<NodeName>,
        for_ms: u64,
        refuses: bool,
        reason: String,
        origin: String,
    },
    ResumeFencing {
        node: Option<NodeName>,
        origin: String,
    },
    CancelFencing {
        target: NodeName,
    },
    FencingPauses,
    PrivateAttributes,
    DampenedAttributes,
    Leave,
    Stay,
    MakeToken {
        digest: String,
        valid_s: u64,
    },
    Tokens,
    CancelToken {
        digest: String,
    },
    ChangeKeys {
        node: NodeName,
        from: Keys,
        to: Keys,
    },
    Record {
        origin: String,
        kind: RecordKind,
        what: String,
    },
    History,
    Join {
        digest: String,
        #[serde(default)]
        key: String,
        node: NodeName,
        addresses: Vec<String>,
        #[serde(default)]
        ports: Ports,
        #[serde(default)]
        witness: bool,
    },
    RemoveMember {
        node: NodeName,
    },
    WaitIdle,
}

/// The released form of [`v2::Response`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    Done,
    Cib {
        version: (u32, u32, u32),
    },
    Joined {
        member: Member,
        members: Vec<Member>,
    },
    Fenced {
        grade: crate::entry::Grade,
        device: String,
        by: Option<NodeName>,
        #[serde(default)]
        tried: String,
    },
    FenceHistory(Vec<crate::entry::FenceRecord>),
    FencingPauses(Vec<crate::pause::PauseEvent>),
    History(History),
    Tokens(Vec<TokenView>),
    PrivateAttributes(Vec<(NodeName, String, String)>),
    Refused(Refusal),
}

/// The released form of [`v2::Input`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug)]
pub enum Input {
    Tick,
    Received {
        from: NodeName,
        message: Message,
    },
    Greeted {
        from: NodeName,
        daemon: PeerIdentity,
        member: Option<Member>,
    },
    LinkClosed {
        peer: NodeName,
    },
    LogsDiverged,
    LogIsDistrusted,
    Disowned {
        by: NodeName,
    },
    HostProbed {
        peer: NodeName,
        finding: HostFinding,
    },
    PowerSaid {
        peer: NodeName,
        said: Vec<DeviceSays>,
    },
    Leader {
        term: Term,
        leader: Option<NodeName>,
    },
    LeaderReady {
        term: Term,
    },
    RaftMembers {
        voters: Vec<BTreeSet<RaftId>>,
        learners: BTreeSet<RaftId>,
    },
    VotersInLog {
        voters: Vec<BTreeSet<RaftId>>,
    },
    Storage {
        trouble: Option<String>,
    },
    Applied {
        index: Index,
        entry: Entry,
    },
    SnapshotInstalled {
        snapshot: Vec<u8>,
        index: Index,
    },
    Proposed {
        proposal: ProposalId,
        result: Result<Index, ProposeError>,
    },
    Scheduled {
        run: RunId,
        decision: Box<Decision>,
    },
    AgentDeclares {
        agent: AgentName,
        declared: Declared,
    },
    AgentDone {
        exec: ExecId,
        outcome: AgentOutcome,
    },
    FenceDone {
        intent: String,
        outcome: FenceOutcome,
    },
    FenceGoesOn {
        intent: String,
        within_ms: u64,
    },
    Client {
        client: ClientId,
        request: Request,
    },
    ClientGone {
        client: ClientId,
    },
    Restarting,
    WatchdogRuns,
    Load(f64),
    LogEnds {
        term: Term,
        index: Index,
    },
    SetAside {
        patches: Vec<String>,
    },
    Sbd(Option<crate::entry::SbdDaemon>),
}

/// The released form of [`v2::Command`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    Send {
        to: NodeName,
        message: Message,
    },
    ProbeHost {
        peer: NodeName,
        deadline_ms: u64,
    },
    AskPower {
        target: NodeName,
        in_doubt: bool,
        timeout_ms: u64,
    },
    Propose {
        proposal: ProposalId,
        entry: Entry,
    },
    Campaign,
    TransferLeadership {
        to: RaftId,
    },
    ChangeVoters {
        voters: BTreeSet<RaftId>,
        learners: BTreeSet<RaftId>,
    },
    TakeOver(Takeover),
    FeedWatchdog {
        until_ms: u64,
        is_promised: bool,
    },
    StopWatchdog,
    Journal(JournalRecord),
    JournalRewrite(Vec<JournalRecord>),
    RunAgent {
        exec: ExecId,
        record: JournalRecord,
        action: AgentAction,
    },
    KillAgent {
        exec: ExecId,
    },
    Schedule {
        run: RunId,
        cib: Element,
        now_s: i64,
    },
    Transition(Progress),
    Fence(FenceOrder),
    FenceWithout {
        order: FenceOrder,
        devices: Vec<String>,
    },
    Reply {
        client: ClientId,
        response: Response,
    },
    Changed {
        configuration: bool,
    },
    Alert(Vec<Call>),
    DistrustLog,
    TrustLog,
    RenumberLife {
        number: u64,
    },
    Exit {
        reason: String,
    },
    Log {
        severity: Severity,
        text: String,
    },
    FoundGeneration(Founding),
    AdoptLog {
        from: NodeName,
        term: Term,
    },
}

/// The released form of [`v2::Takeover`], which describes the fields.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq)]
pub struct Takeover {
    pub with: BTreeSet<RaftId>,
    pub down: BTreeSet<RaftId>,
    pub facts: Vec<Entry>,
    pub by_person: bool,
}

impl Takeover {
    /// See [`v2::Takeover::is_allowed`].
    #[must_use]
    pub fn is_allowed(&self, own: RaftId, sets: &[BTreeSet<RaftId>]) -> bool {
        v2::Takeover::from(self.clone()).is_allowed(own, sets)
    }

    /// See [`v2::Takeover::voters`].
    #[must_use]
    pub fn voters(&self, own: RaftId) -> Vec<BTreeSet<RaftId>> {
        v2::Takeover::from(self.clone()).voters(own)
    }
}

impl Founding {
    /// The released form of [`Self::takeover_by`].
    #[must_use]
    pub fn into_takeover(self, own: RaftId) -> Takeover {
        self.takeover_by(own).released()
    }
}

impl Request {
    /// The released form of [`v2::Request::Depart`].
    #[must_use]
    pub fn departure(node: NodeName) -> Self {
        let (name, value) = super::forms::departure();
        Self::Attribute { node, name, value }
    }
}
