//! Configuration changes on their way into the log. They are evaluated one after another, each on the result of the
//! previous one, and all changes that waited while an entry was being committed go into the next entry together.
//!
//! Only one entry is in flight at any time, so no change is ever evaluated on top of one that may still fail.

use crate::{
    broken::{self, Breakage},
    command::Severity,
    entry::Entry,
    evaluate,
    lead::{
        Lead,
        log::{proposals::Purpose, work::Origin},
    },
    member::{
        holds::{self, Hold},
        isolation::other_side::PossiblyActiveLostNode,
        peers::remote_rights,
    },
    state::MemberState,
};
use cib::{
    Element,
    patch::{self, Style},
};
use protocol::{
    ids::{NodeName, RequestId},
    record::{self, Record, RecordKind},
    request::{CibChange, Refusal, RefusalKind, Response, User},
};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of changes in one entry.
const MOST: usize = 128;
/// Maximum number of configuration elements to process for one entry. The larger the configuration, the fewer changes
/// are combined, so that the daemon has time for its other work in between.
const ELEMENTS: usize = 20_000;

/// Somebody who changes notes again within this time is taken for an agent.
const REPEATS_WITHIN_S: u64 = 150;

/// Changes that wait, and those in the log that are not committed yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes {
    waiting: VecDeque<Change>,
    under_way: Vec<(Option<Origin>, RequestId)>,
    note_writers: NoteWriters,
}

/// For each node and origin, when it has last changed nothing but the notes of agents, in seconds since the epoch.
#[derive(Clone, Debug, Default)]
struct NoteWriters(BTreeMap<(NodeName, String), i64>);

impl NoteWriters {
    /// Takes such a change into account, and returns whether an agent has made it. A script that an agent has left running is
    /// known only by repeating itself.
    fn is_agent(&mut self, author: &Author, at_s: i64) -> bool {
        self.0
            .retain(|_, last_s| at_s.abs_diff(*last_s) < REPEATS_WITHIN_S);
        let last = self
            .0
            .insert((author.node.clone(), author.origin.clone()), at_s);
        last.is_some() || author.origin.contains(record::FOR_AGENT)
    }
}

#[derive(Clone, Debug)]
struct Change {
    origin: Option<Origin>,
    id: RequestId,
    change: CibChange,
    /// The user, if access control lists may apply.
    user: Option<User>,
}

/// The changes that go into one entry.
struct Batch {
    cib: Element,
    members: Vec<(Option<Origin>, RequestId)>,
    /// Who has made the changes, in order.
    authors: Vec<Author>,
    refused: Vec<(Option<Origin>, Refusal)>,
}

/// Somebody who has made one change, or several in a row.
struct Author {
    /// `USER/TOOL`.
    origin: String,
    node: NodeName,
    /// The configuration before them.
    before: Element,
}

impl Batch {
    /// Notes who makes the next change.
    fn continued_by(&mut self, origin: String, node: &NodeName) {
        if self
            .authors
            .last()
            .is_none_or(|last| last.origin != origin || last.node != *node)
        {
            let (node, before) = (node.clone(), self.cib.clone());
            self.authors.push(Author {
                origin,
                node,
                before,
            });
        }
    }

    /// Says who has changed what. The notes of agents are left out: they would push people's changes out of the history, and be
    /// taken for the cause of whatever happens next.
    fn records(&self, at_s: i64, note_writers: &mut NoteWriters) -> Vec<Record> {
        let after = self.authors.iter().skip(1).map(|next| &next.before);
        let made = self.authors.iter().zip(after.chain([&self.cib]));
        let made = made.filter(|(author, after)| {
            !(cib::notes::are_all_that_differs(&author.before, after)
                && note_writers.is_agent(author, at_s))
        });
        let records = made.map(|(author, after)| {
            let mut what = cib::describe::changes(&author.before, after, record::DETAILS);
            if what.is_empty() {
                what.push("attributes of the document itself, such as its version".to_owned());
            }
            Record::new(
                at_s,
                &author.origin,
                &author.node,
                RecordKind::Configured,
                &what,
            )
        });
        records.collect()
    }
}

impl Changes {
    /// Queues a change of the coordinator's own.
    pub(in crate::lead) fn queue(&mut self, id: RequestId, change: CibChange) {
        self.waiting.push_back(Change {
            origin: None,
            id,
            change,
            user: None,
        });
    }

    /// Whether changes wait and no entry is in flight.
    fn may_go_on(&self) -> bool {
        self.under_way.is_empty() && !self.waiting.is_empty()
    }

    pub(in crate::lead) fn is_in_flight(&self) -> bool {
        !self.under_way.is_empty()
    }

    pub(in crate::lead) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.under_way.is_empty()
    }

    fn next(&mut self) -> Option<Change> {
        self.waiting.pop_front()
    }
}

impl Lead<'_> {
    /// Takes up a requested change; `origin` is answered when it is committed.
    pub(in crate::lead) fn change_for(
        &mut self,
        origin: Origin,
        change: CibChange,
        user: Option<User>,
    ) {
        let (id, origin) = (origin.request_id.clone(), Some(origin));
        self.c.work.changes.waiting.push_back(Change {
            origin,
            id,
            change,
            user,
        });
        self.pump_changes();
    }

    /// Turns the configuration into this one on the coordinator's own account, before the changes that wait.
    pub(in crate::lead) fn change_first(&mut self, new: &Element) {
        let (old, me) = (&self.local.facts.state.cib, self.local.facts.me());
        let Some(patch) = patch::diff(old, new, Style::UNVERSIONED) else {
            return;
        };
        let id = RequestId {
            node: me.to_string(),
            unique: format!("own-{}-{}", self.term, self.local.facts.state.applied),
        };
        let change = CibChange {
            action: "patch".to_owned(),
            section: None,
            xpath: None,
            xml: patch.to_xml_compact(),
            allow_create: false,
            origin: format!("coordinator/{me}"),
        };
        self.c.work.changes.queue(id, change);
        self.c.work.changes.waiting.rotate_right(1);
        self.pump_changes();
    }

    /// Evaluates waiting changes, unless an entry is in flight.
    pub(in crate::lead) fn pump_changes(&mut self) {
        if !self.c.work.changes.may_go_on()
            || self
                .local
                .view_change
                .regroup
                .needs_still_log(&self.local.facts.for_regroup())
        {
            return;
        }
        let elements = self.local.facts.state.cib.descendants().count().max(1);
        let most = (ELEMENTS / elements).clamp(1, MOST);
        while self.c.work.changes.may_go_on() {
            let batch = self.gather(most);
            self.commit(batch);
        }
    }

    fn gather(&mut self, most: usize) -> Batch {
        let mut batch = Batch {
            cib: self.local.facts.state.cib.clone(),
            members: Vec::new(),
            authors: Vec::new(),
            refused: Vec::new(),
        };
        while batch.members.len() < most
            && let Some(next) = self.next_change()
        {
            if self.local.facts.state.is_done(&next.id) {
                self.reply_version(next.origin);
                continue;
            }
            match self.evaluated(&batch.cib, &next) {
                Ok(mut new) => {
                    if new != batch.cib {
                        let at = next
                            .origin
                            .as_ref()
                            .map_or(self.local.facts.me(), |o| &o.node);
                        let by = next.change.origin;
                        evaluate::sign(&mut new, &by, at, self.local.facts.now.wall_s);
                        batch.continued_by(by, at);
                    }
                    batch.cib = new;
                    batch.members.push((next.origin, next.id));
                }
                Err(refusal) => {
                    let by = next.change.origin;
                    let text = format!("configuration change by {by} rejected: {}", refusal.text);
                    // A denial goes into the history, which limits how many are logged.
                    if refusal.kind != RefusalKind::Denied {
                        self.log(Severity::Warning, text);
                    }
                    batch.refused.push((next.origin, refusal));
                }
            }
        }
        batch
    }

    fn evaluated(&self, cib: &Element, next: &Change) -> Result<Element, Refusal> {
        let mut new = evaluate::changed(cib, &next.change, next.user.as_ref())?;
        let author = next.origin.as_ref().map(|origin| &origin.node);
        let remote = author.filter(|node| self.local.facts.state.is_remote(node));
        if let Some(text) = remote.and_then(|node| remote_rights::oversteps(node, cib, &new)) {
            return Err(Refusal {
                kind: RefusalKind::Denied,
                text,
            });
        }
        super::lasting_options::keep(cib, &mut new, &next.change)?;
        let is_restored = evaluate::version(&new).0 != evaluate::version(cib).0;
        let dropped = self.local.facts.holds.dropped_by(&new);
        if let Some(Hold { id, resource, .. }) =
            dropped.filter(|hold| !is_restored && cib.find_id(&hold.id).is_some())
        {
            let text = format!(
                "{resource} waits for a node that may have newer data, and that would be forgotten if it were deleted or renamed: \
                 bring that node back first; or give its data up: cibadmin --delete --xml-text '<rsc_location id=\"{id}\"/>'"
            );
            return Err(Refusal {
                kind: RefusalKind::Invalid,
                text,
            });
        }
        if next.change.action == "replace" && !is_restored {
            holds::keep(cib, &mut new);
        }
        if let Some(unsupported) =
            protocol::unsupported::added(cib, &new, self.local.facts.state.obstacle_to_remotes())
        {
            return Err(Refusal {
                kind: RefusalKind::Invalid,
                text: unsupported.to_string(),
            });
        }
        let obstacle = self.local.facts.quorum().obstacle_to_switch(cib, &new);
        let obstacle = obstacle.or_else(|| {
            let facts = &self.local.facts;
            PossiblyActiveLostNode::all(&facts.state, facts.roster(), &facts.options)
                .find_map(|side| side.objection_to(cib, &new, facts.now.wall_s))
        });
        if let Some(text) = obstacle.or_else(|| self.objection_to_connections(cib, &new)) {
            return Err(Refusal {
                kind: RefusalKind::Invalid,
                text,
            });
        }
        let listed = self.listable_members();
        evaluate::keep_members_listed(
            cib,
            &mut new,
            listed.map(|(name, m)| (name, m.member.raft_id)),
        );
        evaluate::leaves_members_their_addresses(cib, &new, |claim| {
            let mut members = self
                .local
                .facts
                .state
                .members
                .iter()
                .filter(|(_, m)| !m.left);
            let own = |m: &MemberState| m.member.addresses.iter().any(|a| claim.is_of(a));
            members.find(|(_, m)| own(m)).map(|(name, _)| name.clone())
        })?;
        Ok(new)
    }

    fn next_change(&mut self) -> Option<Change> {
        self.c.work.changes.next()
    }

    /// Proposes the batch. Refusals may depend on changes in the same batch, so they are answered after it.
    fn commit(&mut self, mut batch: Batch) {
        let records = batch.records(
            self.local.facts.now.wall_s,
            &mut self.c.work.changes.note_writers,
        );
        let refused = batch.refused.into_iter();
        let refused = refused.map(|(origin, refusal)| (origin, Response::Refused(refusal)));
        let old = &self.local.facts.state.cib;
        let answer = match evaluate::patch(old, &batch.cib) {
            None => Some(Response::Cib {
                version: evaluate::version(old),
            }),
            Some(patch) => {
                let digest = evaluate::digest(&batch.cib);
                match evaluate::rehearse(old, &patch, &digest) {
                    Ok(()) => {
                        let members = std::mem::take(&mut batch.members);
                        self.propose_changes(members, &batch.cib, (patch, digest), records);
                        None
                    }
                    Err(refusal) => Some(Response::Refused(refusal)),
                }
            }
        };
        let members = batch.members.into_iter();
        let answered = members.filter_map(|(origin, _)| Some((origin, answer.clone()?)));
        for (origin, response) in answered.chain(refused) {
            self.reply_if_still_leading(origin, response);
        }
    }

    fn propose_changes(
        &mut self,
        mut members: Vec<(Option<Origin>, RequestId)>,
        new: &Element,
        (patch, digest): (String, String),
        records: Vec<Record>,
    ) {
        let origins: Vec<&str> = records.iter().map(|r| r.origin.as_str()).collect();
        let entry = Entry::Cib {
            requests: members.iter().map(|(_, id)| id.clone()).collect(),
            patch,
            digest,
            origin: origins.join(", "),
            records,
        };
        let proposal = self.propose(entry);
        if broken::is(Breakage::ForgetAcknowledged) {
            let version = evaluate::version(new);
            for origin in members.iter_mut().filter_map(|(origin, _)| origin.take()) {
                self.reply(&origin, Response::Cib { version });
            }
        }
        self.c.work.changes.under_way = members;
        self.c.proposals.remember(proposal, Purpose::Changes);
    }

    /// Sends an answer that is based on this node's copy alone. Another coordinator may already have changed the
    /// configuration; committing an entry of its own first proves that none has (safety.md, 7).
    pub(in crate::lead) fn reply_if_still_leading(
        &mut self,
        origin: Option<Origin>,
        response: Response,
    ) {
        if let Some(origin) = origin {
            let proposal = self.propose(Entry::Blank);
            self.remember(proposal, Purpose::Reply(origin, response));
        }
    }

    fn reply_version(&mut self, origin: Option<Origin>) {
        let version = evaluate::version(&self.local.facts.state.cib);
        if let Some(origin) = origin {
            self.reply(&origin, Response::Cib { version });
        }
    }

    /// A change entry is committed: answers its requesters if it is this node's entry in flight.
    pub(in crate::lead) fn changes_applied(&mut self, requests: &[RequestId]) {
        let mine = self.c.work.changes.under_way.iter().map(|(_, id)| id);
        if !mine.eq(requests) {
            return;
        }
        for (origin, _) in std::mem::take(&mut self.c.work.changes.under_way) {
            self.reply_version(origin);
        }
        // While changes keep coming, this is the only moment without one in flight.
        self.holds_step();
        self.pump_changes();
    }

    /// The entry in flight will not be committed by this node. Its requesters get this refusal; without one another
    /// node leads now, and they resend their requests there.
    pub(in crate::lead) fn changes_failed(&mut self, refusal: Option<Response>) {
        for (origin, id) in std::mem::take(&mut self.c.work.changes.under_way) {
            self.forget_accepted(&id);
            if let (Some(origin), Some(response)) = (origin, &refusal) {
                self.reply(&origin, response.clone());
            }
        }
    }
}
