//! The forms in which Raft's data is stored and sent, as JSON. They are ours, so that no version of openraft changes a byte of
//! them: openraft is built without serde.
//!
//! Must never rename, remove or reorder a field (`crmd/releases/README.md`).

use crate::raft_types::{self as raft, Fact, PeerNode, TypeConfig};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use protocol::ids::{Index, RaftId, Term};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{BTreeMap, BTreeSet};

/// A value that is stored or sent.
pub(crate) trait HasForm: Sized {
    /// How it is stored or sent.
    type Form: Serialize + DeserializeOwned;

    fn to_form(&self) -> Self::Form;

    fn from_form(form: Self::Form) -> Self;
}

/// Returns the JSON of a value.
pub(crate) fn encode<T: HasForm>(value: &T) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&value.to_form())
}

/// Reads a value from its JSON.
pub(crate) fn decode<T: HasForm>(json: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(json).map(T::from_form)
}

impl<T: HasForm> HasForm for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn from_form(form: Self::Form) -> Self {
        form.map(T::from_form)
    }
}

impl<T: HasForm> HasForm for Vec<T> {
    type Form = Vec<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.iter().map(T::to_form).collect()
    }

    fn from_form(form: Self::Form) -> Self {
        form.into_iter().map(T::from_form).collect()
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LogId {
    leader_id: Term,
    index: Index,
}

impl HasForm for raft::LogId {
    type Form = LogId;

    fn to_form(&self) -> LogId {
        LogId {
            leader_id: self.committed_leader_id().term,
            index: self.index,
        }
    }

    fn from_form(form: LogId) -> Self {
        Self::new_term_index(form.leader_id, form.index)
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Vote {
    leader_id: LeaderId,
    committed: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct LeaderId {
    term: Term,
    voted_for: RaftId,
}

impl HasForm for raft::Vote {
    type Form = Vote;

    fn to_form(&self) -> Vote {
        let (term, voted_for) = (self.leader_id.term, self.leader_id.voted_for);
        Vote {
            leader_id: LeaderId { term, voted_for },
            committed: self.committed,
        }
    }

    fn from_form(form: Vote) -> Self {
        let LeaderId { term, voted_for } = form.leader_id;
        match form.committed {
            true => Self::new_committed(term, voted_for),
            false => Self::new(term, voted_for),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Membership {
    configs: Vec<BTreeSet<RaftId>>,
    nodes: BTreeMap<RaftId, PeerNode>,
}

impl HasForm for raft::Membership {
    type Form = Membership;

    fn to_form(&self) -> Membership {
        Membership {
            configs: self.get_joint_config().clone(),
            nodes: self.nodes().map(|(id, n)| (*id, n.clone())).collect(),
        }
    }

    /// A voter that is not among the nodes still counts, and has no address.
    fn from_form(Membership { configs, mut nodes }: Membership) -> Self {
        for voter in configs.iter().flatten() {
            nodes.entry(*voter).or_default();
        }
        // Only such a voter is refused.
        Self::new(configs, nodes).unwrap_or_default()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LogEntry {
    log_id: LogId,
    payload: EntryPayload,
}

#[derive(Debug, Serialize, Deserialize)]
enum EntryPayload {
    Blank,
    Normal(Fact),
    Membership(Membership),
}

impl HasForm for raft::LogEntry {
    type Form = LogEntry;

    fn to_form(&self) -> LogEntry {
        let payload = match &self.payload {
            openraft::EntryPayload::Blank => EntryPayload::Blank,
            openraft::EntryPayload::Normal(fact) => EntryPayload::Normal(fact.clone()),
            openraft::EntryPayload::Membership(m) => EntryPayload::Membership(m.to_form()),
        };
        let log_id = self.log_id.to_form();
        LogEntry { log_id, payload }
    }

    fn from_form(form: LogEntry) -> Self {
        let payload = match form.payload {
            EntryPayload::Blank => openraft::EntryPayload::Blank,
            EntryPayload::Normal(fact) => openraft::EntryPayload::Normal(fact),
            EntryPayload::Membership(m) => {
                openraft::EntryPayload::Membership(HasForm::from_form(m))
            }
        };
        let log_id = HasForm::from_form(form.log_id);
        Self { log_id, payload }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotMeta {
    last_log_id: Option<LogId>,
    last_membership: StoredMembership,
    /// Always empty.
    #[serde(default)]
    snapshot_id: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredMembership {
    log_id: Option<LogId>,
    membership: Membership,
}

impl HasForm for raft::SnapshotMeta {
    type Form = SnapshotMeta;

    fn to_form(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last_log_id.to_form(),
            last_membership: StoredMembership {
                log_id: self.last_membership.log_id().to_form(),
                membership: self.last_membership.membership().to_form(),
            },
            snapshot_id: String::new(),
        }
    }

    fn from_form(form: SnapshotMeta) -> Self {
        let StoredMembership { log_id, membership } = form.last_membership;
        Self {
            last_log_id: HasForm::from_form(form.last_log_id),
            last_membership: raft::StoredMembership::new(
                HasForm::from_form(log_id),
                HasForm::from_form(membership),
            ),
        }
    }
}

/// Sent before the bytes of a snapshot: the sender's vote, and what the snapshot covers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotHead {
    vote: Vote,
    meta: SnapshotMeta,
}

impl HasForm for (raft::Vote, raft::SnapshotMeta) {
    type Form = SnapshotHead;

    fn to_form(&self) -> SnapshotHead {
        SnapshotHead {
            vote: self.0.to_form(),
            meta: self.1.to_form(),
        }
    }

    fn from_form(form: SnapshotHead) -> Self {
        (HasForm::from_form(form.vote), HasForm::from_form(form.meta))
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotReply {
    vote: Vote,
}

impl HasForm for SnapshotResponse<TypeConfig> {
    type Form = SnapshotReply;

    fn to_form(&self) -> SnapshotReply {
        let vote = self.vote.to_form();
        SnapshotReply { vote }
    }

    fn from_form(form: SnapshotReply) -> Self {
        Self::new(HasForm::from_form(form.vote))
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Append {
    vote: Vote,
    prev_log_id: Option<LogId>,
    entries: Vec<LogEntry>,
    leader_commit: Option<LogId>,
}

impl HasForm for AppendEntriesRequest<TypeConfig> {
    type Form = Append;

    fn to_form(&self) -> Append {
        Append {
            vote: self.vote.to_form(),
            prev_log_id: self.prev_log_id.to_form(),
            entries: self.entries.to_form(),
            leader_commit: self.leader_commit.to_form(),
        }
    }

    fn from_form(form: Append) -> Self {
        Self {
            vote: HasForm::from_form(form.vote),
            prev_log_id: HasForm::from_form(form.prev_log_id),
            entries: HasForm::from_form(form.entries),
            leader_commit: HasForm::from_form(form.leader_commit),
        }
    }
}

/// The answer to entries. It does not repeat what the leader knows from its request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum AppendReply {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl AppendReply {
    /// A member takes all entries of a request or none.
    pub(crate) fn of(result: &AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.to_form()),
        }
    }

    /// Returns what it says about this request; `None` for a conflict before the first entry, which cannot be.
    pub(crate) fn about(
        self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult<TypeConfig>> {
        let last = request.entries.last().map(|entry| entry.log_id);
        Some(match self {
            Self::Success => Ok(last.or(request.prev_log_id)),
            Self::PartialSuccess(last) => Ok(HasForm::from_form(last)),
            Self::Conflict => Err(AppendError::Conflict {
                log_id: request.prev_log_id?,
                hint: None,
            }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(HasForm::from_form(vote))),
        })
    }
}

impl HasForm for AppendReply {
    type Form = Self;

    fn to_form(&self) -> Self {
        *self
    }

    fn from_form(form: Self) -> Self {
        form
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Candidacy {
    vote: Vote,
    last_log_id: Option<LogId>,
    /// It overrules the lease of whichever leader the voter follows.
    #[serde(default)]
    leadership_transfer: bool,
}

impl HasForm for VoteRequest<TypeConfig> {
    type Form = Candidacy;

    fn to_form(&self) -> Candidacy {
        Candidacy {
            vote: self.vote.to_form(),
            last_log_id: self.last_log_id.to_form(),
            leadership_transfer: self.leadership_transfer_from.is_some(),
        }
    }

    /// The candidate stands in for the leader that is overruled, until [`crate::takeover::vote`] names that.
    fn from_form(form: Candidacy) -> Self {
        let vote = HasForm::from_form(form.vote);
        Self {
            vote,
            last_log_id: HasForm::from_form(form.last_log_id),
            leadership_transfer_from: form.leadership_transfer.then_some(vote),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteReply {
    vote: Vote,
    vote_granted: bool,
    last_log_id: Option<LogId>,
}

impl HasForm for VoteResponse<TypeConfig> {
    type Form = VoteReply;

    fn to_form(&self) -> VoteReply {
        VoteReply {
            vote: self.vote.to_form(),
            vote_granted: self.vote_granted,
            last_log_id: self.last_log_id.to_form(),
        }
    }

    fn from_form(form: VoteReply) -> Self {
        Self {
            vote: HasForm::from_form(form.vote),
            vote_granted: form.vote_granted,
            last_log_id: HasForm::from_form(form.last_log_id),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Transfer {
    from_leader: Vote,
    to_node_id: RaftId,
    last_log_id: Option<LogId>,
}

impl HasForm for TransferLeaderRequest<TypeConfig> {
    type Form = Transfer;

    fn to_form(&self) -> Transfer {
        Transfer {
            from_leader: self.from_leader().to_form(),
            to_node_id: *self.to_node_id(),
            last_log_id: self.last_log_id().copied().to_form(),
        }
    }

    fn from_form(form: Transfer) -> Self {
        let from = HasForm::from_form(form.from_leader);
        Self::new(from, form.to_node_id, HasForm::from_form(form.last_log_id))
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum TransferRefusal {
    VoteChanged {
        expected: Vote,
        actual: Vote,
    },
    LogNotFlushed {
        expected: Option<LogId>,
        actual: Option<LogId>,
    },
}

impl HasForm for TransferLeaderResponse<TypeConfig> {
    type Form = Result<(), TransferRefusal>;

    fn to_form(&self) -> Self::Form {
        self.clone().map_err(|error| match error {
            TransferLeaderError::VoteChanged { expected, actual } => TransferRefusal::VoteChanged {
                expected: expected.to_form(),
                actual: actual.to_form(),
            },
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                TransferRefusal::LogNotFlushed {
                    expected: expected.to_form(),
                    actual: actual.to_form(),
                }
            }
        })
    }

    fn from_form(form: Self::Form) -> Self {
        form.map_err(|refusal| match refusal {
            TransferRefusal::VoteChanged { expected, actual } => TransferLeaderError::VoteChanged {
                expected: HasForm::from_form(expected),
                actual: HasForm::from_form(actual),
            },
            TransferRefusal::LogNotFlushed { expected, actual } => {
                TransferLeaderError::LogNotFlushed {
                    expected: HasForm::from_form(expected),
                    actual: HasForm::from_form(actual),
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = r#"{"leader_id":3,"index":4}"#;
    const VOTE: &str = r#"{"leader_id":{"term":5,"voted_for":2},"committed":true}"#;
    const MEMBERS: &str = r#"{"configs":[[1]],"nodes":{"1":{"node":"a","addresses":["192.0.2.1"],"ports":{"crmd":1,"stonithd":2,"join":3,"witness":4}}}}"#;

    fn is_kept<T: HasForm>(json: &str) {
        let json = json.replace("ID", ID).replace("VOTE", VOTE);
        let json = json.replace("MEMBERS", MEMBERS);
        let again = encode(&decode::<T>(json.as_bytes()).unwrap()).unwrap();
        assert_eq!(String::from_utf8(again).unwrap(), json);
    }

    /// The samples of the releases have their fields sorted, and so say nothing about the order.
    #[test]
    fn every_form_is_written_byte_for_byte_as_the_releases_do() {
        is_kept::<AppendEntriesRequest<TypeConfig>>(
            r#"{"vote":VOTE,"prev_log_id":null,"entries":[{"log_id":ID,"payload":"Blank"},{"log_id":ID,"payload":{"Membership":MEMBERS}},{"log_id":ID,"payload":{"Normal":"Blank"}}],"leader_commit":ID}"#,
        );
        is_kept::<(raft::Vote, raft::SnapshotMeta)>(
            r#"{"vote":VOTE,"meta":{"last_log_id":ID,"last_membership":{"log_id":ID,"membership":MEMBERS},"snapshot_id":""}}"#,
        );
        for transfer in [false, true] {
            is_kept::<VoteRequest<TypeConfig>>(&format!(
                r#"{{"vote":VOTE,"last_log_id":ID,"leadership_transfer":{transfer}}}"#
            ));
        }
        is_kept::<VoteResponse<TypeConfig>>(
            r#"{"vote":VOTE,"vote_granted":true,"last_log_id":ID}"#,
        );
        is_kept::<TransferLeaderRequest<TypeConfig>>(
            r#"{"from_leader":VOTE,"to_node_id":3,"last_log_id":ID}"#,
        );
        for reply in [
            r#"{"Ok":null}"#,
            r#"{"Err":{"VoteChanged":{"expected":VOTE,"actual":VOTE}}}"#,
            r#"{"Err":{"LogNotFlushed":{"expected":ID,"actual":null}}}"#,
        ] {
            is_kept::<TransferLeaderResponse<TypeConfig>>(reply);
        }
    }

    #[test]
    fn a_reply_is_about_the_entries_of_its_request() {
        let id = |index| raft::LogId::new_term_index(1, index);
        let mut request = AppendEntriesRequest {
            vote: raft::Vote::new_committed(1, 1),
            prev_log_id: Some(id(4)),
            entries: Vec::new(),
            leader_commit: None,
        };
        assert_eq!(AppendReply::Success.about(&request), Some(Ok(Some(id(4)))));
        request.entries.push(raft::LogEntry {
            log_id: id(5),
            payload: openraft::EntryPayload::Blank,
        });
        assert_eq!(AppendReply::Success.about(&request), Some(Ok(Some(id(5)))));
        let (log_id, hint) = (id(4), None);
        let conflict = Err(AppendError::Conflict { log_id, hint });
        assert_eq!(AppendReply::Conflict.about(&request), Some(conflict));
    }
}
