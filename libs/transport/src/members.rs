//! Checks whether the node at the other end of a connection is a member of the cluster now.
//!
//! A certificate proves a name for ever, but membership changes. So it is checked at every call, for every message of
//! a stream, and for every node that we call. The member list is the replicated one: crmd gets it from its log, stonithd
//! from its crmd. Until then, the list known last applies.
//!
//! Nodes are identified by what is never reused: their key and their Raft id. An outdated list (on a new member, or one
//! that was away) does not contain nodes that joined later. The Raft ids in their certificates show that they
//! did, and the generations show keys that were renewed later. Whoever has the CA's key can write any number into a
//! certificate, so they are believed only while this node may be behind ([`List::is_current`]). A removed node may have kept
//! that key: after a removal, a member that is known here must also have the caller's key in its list ([`vouching`]).
//!
//! ```
//! use transport::{identity::Named, members::{List, Member, Members}};
//! let members = Members::new(List::default());
//! let only = Member { raft_id: 4, ..Member::default() };
//! members.learn(List { members: [("n1".to_owned(), only)].into(), last_raft_id: 7, ..List::default() });
//! let named = |node: &str, raft_id| Named { node: node.into(), raft_id, ..Named::default() };
//! assert!(members.check(&named("n1", Some(4))).is_ok());
//! assert!(members.check(&named("n1", Some(2))).is_err(), "that was another machine");
//! assert!(members.check(&named("n2", Some(5))).is_err(), "it was removed");
//! assert!(members.check(&named("n3", Some(8))).is_err(), "one of the removed nodes may have made that");
//! ```
//!
//! Must never make anybody a member, or confuse an empty list with an unknown one.

pub mod vouching;

use crate::{
    checked,
    config::{Config, Ports},
    corosync::Files,
    identity::{IdentityError, Named, files},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::sync::{Notify, watch};
use tonic::Status;
use tracing::warn;

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Its Raft id.
    pub raft_id: u64,
    /// SHA-256 of the public key it must present; `None` for members from before keys were recorded.
    pub key: Option<String>,
    /// A second key that is accepted during a renewal: first the next one, then the previous one.
    pub other_key: Option<String>,
    /// How often its key has been renewed.
    pub generation: u64,
    /// It votes but runs no resources.
    pub witness: bool,
    /// One address per link.
    pub addresses: Vec<IpAddr>,
    /// Its ports.
    pub ports: Ports,
}

impl Member {
    /// Returns whether it is a remote node.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        cib::remote::is_id(self.raft_id)
    }

    fn shows(&self, named: &Named) -> bool {
        match &self.key {
            Some(key) => *key == named.key || self.other_key.as_ref() == Some(&named.key),
            None => named.raft_id.is_none_or(|id| id == self.raft_id),
        }
    }

    fn is_older_than(&self, named: &Named) -> bool {
        named.raft_id == Some(self.raft_id) && named.generation > self.generation
    }
}

/// The members at a certain point of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct List {
    /// Members by name.
    pub members: BTreeMap<String, Member>,
    /// Highest Raft id given so far: a higher one joined later.
    pub last_raft_id: u64,
    /// Digests of join tokens, and until when each is valid, in seconds since the epoch.
    pub tokens: BTreeMap<String, i64>,
    /// This node follows a coordinator and has caught up: nobody has joined or changed a key without its knowledge.
    pub is_current: bool,
    /// The cluster's feature level: a program that supports less is refused. 0 if it is not known.
    pub feature_level: u32,
}

impl List {
    /// Returns the members in the configuration file, which are those from when this node joined.
    #[must_use]
    pub fn configured(config: &Config) -> Self {
        let named = config.members.iter().map(|m| {
            let member = Member {
                raft_id: m.raft_id,
                addresses: m.addresses.clone(),
                ports: m.ports,
                ..Member::default()
            };
            (m.node.clone(), member)
        });
        let members: BTreeMap<String, Member> = named.collect();
        let ids = members
            .values()
            .map(|m| m.raft_id)
            .chain([config.node.raft_id]);
        Self {
            last_raft_id: ids.filter(|id| !cib::remote::is_id(*id)).max().unwrap_or(0),
            members,
            ..Self::default()
        }
    }

    /// Reads the list that was saved for programs that start without crmd; it is empty if none was.
    ///
    /// # Errors
    /// The file cannot be read; the text names it.
    pub fn saved(config: &Config) -> Result<Self, String> {
        Self::read(&config.paths.members_file())
    }

    /// Returns whether a member has ever been removed. Raft ids are given in sequence, and never again.
    #[must_use]
    pub fn has_removals(&self) -> bool {
        self.removals() > 0
    }

    /// Returns how many members have been removed, or replaced by another of the same name.
    pub(crate) fn removals(&self) -> u64 {
        let given = |m: &&Member| m.raft_id <= self.last_raft_id;
        self.last_raft_id
            .saturating_sub(self.members.values().filter(given).count() as u64)
    }

    /// Returns the members from when this node joined: with their keys if they were saved then.
    #[must_use]
    pub fn first(config: &Config) -> Self {
        let saved = Self::read(&first_list_file(config));
        let saved = saved.inspect_err(|reason| warn!("{reason}; using the configuration file"));
        let saved = saved.ok().filter(|list| !list.members.is_empty());
        let list = saved.unwrap_or_else(|| Self::configured(config));
        Self {
            last_raft_id: match cib::remote::is_id(config.node.raft_id) {
                true => list.last_raft_id,
                false => config.node.raft_id,
            },
            is_current: false,
            ..list
        }
    }

    fn read(path: &Path) -> Result<Self, String> {
        let list = match checked::read(path) {
            Ok(json) => serde_json::from_slice(&json).map_err(|e| e.to_string()),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(e) => Err(e.to_string()),
        };
        list.map_err(|reason| format!("cannot read {}: {reason}", path.display()))
    }

    /// Returns whether this node has renewed the key in `named`, and uses the new one for new connections.
    fn has_replaced(&self, named: &Named) -> bool {
        let member = self.members.get(&named.node);
        member.is_some_and(|m| m.generation > named.generation)
    }

    fn valid_tokens(&self) -> impl Iterator<Item = &String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now_s = now.map_or(0, |d| i64::try_from(d.as_secs()).unwrap_or(i64::MAX));
        let valid = self.tokens.iter().filter(move |(_, end_s)| **end_s > now_s);
        valid.map(|(digest, _)| digest)
    }

    fn shows(&self, named: &Named) -> bool {
        let member = self.members.get(&named.node);
        member.is_some_and(|m| m.shows(named))
    }
}

/// Checks the Raft id in this node's settings, which have no checksum, against its certificate or else the saved list.
///
/// # Errors
/// They differ, so this node would vote in the place of another.
pub fn check_own_id(config: &Config, own: &Named) -> Result<(), IdentityError> {
    let saved = || {
        let member = List::saved(config).ok()?.members.remove(&own.node)?;
        (member.key? == own.key).then_some(member.raft_id)
    };
    let configured = config.node.raft_id;
    match own.raft_id.or_else(saved) {
        Some(id) if id != configured => Err(IdentityError::Unusable {
            path: config.paths.identity_dir.join(files::NODE_CERTIFICATE),
            reason: format!(
                "belongs to member {id}, but systole.toml has raft_id = {configured}: set raft_id = {id} under [node], and \
                 check that file for other damage"
            ),
        }),
        _ => Ok(()),
    }
}

fn first_list_file(config: &Config) -> PathBuf {
    config.paths.state_dir.join("joined.json")
}

/// Why a node with a certificate of this cluster is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAMember {
    /// It is not in the list.
    #[error("'{0}' is not among the members that this node knows: it was removed, or never joined")]
    Unknown(String),
    /// Another node has that name in the list.
    #[error(
        "'{0}' shows the certificate of an earlier membership: another node has that name now, or its key was \
         renewed; run `systole cluster join` to make this one a member"
    )]
    Earlier(String),
    /// Its certificate claims to be newer than the list, but the list is current, or no member has confirmed it.
    #[error("'{0}' shows a certificate that the cluster has not recorded")]
    Unrecorded(String),
    /// This daemon has just started.
    #[error("this node is starting and does not know the members yet")]
    Starting,
}

impl From<NotAMember> for Status {
    fn from(stranger: NotAMember) -> Self {
        match stranger {
            // It may have been recorded a moment ago.
            NotAMember::Starting | NotAMember::Unrecorded(_) => {
                Self::unavailable(stranger.to_string())
            }
            _ => Self::permission_denied(stranger.to_string()),
        }
    }
}

/// Maximum number of strangers whose refusal is logged; they call again and again.
const STRANGERS: usize = 100;

/// Maximum number of addresses that are remembered for one member besides its configured ones.
const OTHER_ADDRESSES: usize = 4;

/// The current member list. Clones share it.
#[derive(Clone, Debug)]
pub struct Members {
    /// The list from before this start, for nodes that the current list does not cover yet.
    before: Arc<List>,
    /// The list from when this node joined. It applies while the log, which arrives in pieces, is older.
    first: Arc<List>,
    now: watch::Sender<Option<List>>,
    /// The lists of other members, by their names. They are forgotten once this node's own is current.
    heard: Arc<Mutex<BTreeMap<String, List>>>,
    /// Notified when a node is refused that another member may know.
    doubt: Arc<Notify>,
    /// Keys of nodes whose refusal was logged.
    strangers: Arc<Mutex<BTreeSet<String>>>,
    /// The addresses from which each member has called last; routes and NAT may choose others than the configured ones.
    sources: Arc<Mutex<BTreeMap<String, Vec<IpAddr>>>>,
    /// While this file exists, machines may come and prove that they know it.
    authkey: Option<Arc<Path>>,
}

impl Members {
    /// `before` is what was known when this daemon started; it is used from the first [`Self::learn`] on.
    #[must_use]
    pub fn new(before: List) -> Self {
        Self {
            before: Arc::new(before),
            first: Arc::default(),
            now: watch::Sender::new(None),
            heard: Arc::default(),
            doubt: Arc::default(),
            strangers: Arc::default(),
            sources: Arc::default(),
            authkey: None,
        }
    }

    /// Does the same for a daemon of this node.
    #[must_use]
    pub fn of(config: &Config) -> Self {
        Self {
            first: Arc::new(List::first(config)),
            ..Self::new(List::configured(config))
        }
        .open_to(Files::of(&config.paths).as_ref())
    }

    /// Expects newcomers whenever these files include a key.
    pub(crate) fn open_to(self, files: Option<&Files>) -> Self {
        let authkey = files.map(|files| files.key().into());
        Self { authkey, ..self }
    }

    /// Replaces the current list.
    pub fn learn(&self, list: List) {
        if list.is_current {
            self.heard().clear();
        }
        self.now.send_if_modified(|now| {
            let news = now.as_ref() != Some(&list);
            *now = Some(list);
            news
        });
    }

    /// Checks whether this node is a member now.
    ///
    /// # Errors
    /// The reason why not, for the logs of both sides.
    pub fn check(&self, named: &Named) -> Result<(), NotAMember> {
        match &*self.now.borrow() {
            Some(now) => self.judge(now, named),
            None => Err(NotAMember::Starting),
        }
    }

    /// Does the same for the caller of a service; logs each stranger once.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub fn admit(&self, caller: &Named) -> Result<(), Status> {
        let Err(stranger) = self.check(caller) else {
            return Ok(());
        };
        let strangers = self.strangers.lock();
        let mut strangers = strangers.unwrap_or_else(PoisonError::into_inner);
        if strangers.len() < STRANGERS && strangers.insert(caller.key.clone()) {
            warn!("refused: {stranger} (logged once)");
        }
        Err(stranger.into())
    }

    /// Does the same for a service that remote nodes may not use (safety.md, 45).
    ///
    /// # Errors
    /// As [`Self::check`], or the caller is a remote node.
    pub fn admit_full(&self, caller: &Named) -> Result<(), Status> {
        self.admit(caller)?;
        match caller.is_remote() {
            true => Err(Status::permission_denied(format!(
                "{} is a remote node: run this on a member",
                caller.node
            ))),
            false => Ok(()),
        }
    }

    /// Returns the caller's entry. Unlike [`Self::admit`], this never believes that it joined later.
    ///
    /// # Errors
    /// It is not in the list.
    pub fn listed(&self, caller: &Named) -> Result<Member, Status> {
        if caller.node.is_empty() {
            return Err(Status::unauthenticated("only members may request this"));
        }
        self.admit(caller)?;
        let now = self.now.borrow();
        let member = now.as_ref().and_then(|now| now.members.get(&caller.node));
        let member = member.filter(|m| m.shows(caller)).cloned();
        member.ok_or_else(|| NotAMember::Unrecorded(caller.node.clone()).into())
    }

    /// Returns whether this is a member that has renewed its key in another log, as the survivor of a takeover may have. That is
    /// believed only if nobody was ever removed, because only members can then have the CA's key.
    #[must_use]
    pub fn has_renewed_unseen(&self, named: &Named) -> bool {
        let now = self.now.borrow();
        let list = now.as_ref().filter(|list| !list.has_removals());
        let member = list.and_then(|list| list.members.get(&named.node));
        member.is_some_and(|member| member.is_older_than(named))
    }

    /// Returns the feature level that a member's program must support.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        let now = self.now.borrow();
        now.as_ref().map_or(0, |now| now.feature_level)
    }

    /// Returns whether any join token is valid.
    #[must_use]
    pub(crate) fn expects_newcomers(&self) -> bool {
        self.now
            .borrow()
            .iter()
            .flat_map(List::valid_tokens)
            .next()
            .is_some()
            || self.authkey.as_ref().is_some_and(|file| file.exists())
    }

    /// Returns whether the join token with this digest may be valid. The coordinator decides.
    #[must_use]
    pub fn expects(&self, digest: &str) -> bool {
        let now = self.now.borrow();
        now.iter().flat_map(List::valid_tokens).any(|d| d == digest)
    }

    /// Notes the address from which a caller has presented its certificate, if it is a member.
    pub(crate) fn called_from(&self, address: IpAddr, caller: &Named) {
        if !self
            .now
            .borrow()
            .as_ref()
            .is_some_and(|now| now.shows(caller))
        {
            return;
        }
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        let own = sources.entry(caller.node.clone()).or_default();
        own.retain(|known| *known != address);
        own.insert(0, address);
        own.truncate(OTHER_ADDRESSES);
    }

    /// Returns the addresses that members use. An address proves nothing; it only decides who is served first.
    #[must_use]
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        let everybody = self.everybody();
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        sources.retain(|node, _| everybody.contains_key(node));
        let configured = everybody.values().flat_map(|m| &m.addresses);
        configured
            .chain(sources.values().flatten())
            .copied()
            .collect()
    }

    /// Returns whether an end of a connection has switched to a new key since it was opened. It has to be replaced before the old
    /// key is retired.
    #[must_use]
    pub fn is_outdated(&self, ends: [&Named; 2]) -> bool {
        let now = self.now.borrow();
        now.iter()
            .any(|now| ends.iter().any(|end| now.has_replaced(end)))
    }

    /// Waits until [`Self::is_outdated`].
    pub async fn outdated(&self, ends: [&Named; 2]) {
        let mut lists = self.now.subscribe();
        while !self.is_outdated(ends) {
            // This cannot fail, because we hold the sender.
            let _ = lists.changed().await;
        }
    }

    /// Returns all members known here.
    #[must_use]
    pub fn everybody(&self) -> BTreeMap<String, Member> {
        let now = self.now.borrow().clone().unwrap_or_default();
        let later = |m: &Member| m.raft_id > now.last_raft_id && !m.is_remote();
        let before = self.before.members.iter().filter(|(_, m)| later(m));
        let mut all: BTreeMap<_, _> = before.map(|(n, m)| (n.clone(), m.clone())).collect();
        all.extend(now.members);
        all
    }

    /// Waits until there is a list, which takes a daemon a moment after its start.
    pub async fn wait_for_list(&self) {
        // This cannot fail, because we hold the sender.
        let _ = self.now.subscribe().wait_for(Option::is_some).await;
    }

    /// Waits until this node is no longer a member.
    pub async fn dismissed(&self, named: &Named) {
        let mut now = self.now.subscribe();
        let gone = |now: &Option<List>| {
            let now = now.as_ref();
            now.is_some_and(|now| self.judge(now, named).is_err())
        };
        let _ = now.wait_for(gone).await;
    }

    /// Returns the list as it changes; `None` until it is known.
    #[must_use]
    pub fn lists(&self) -> watch::Receiver<Option<List>> {
        self.now.subscribe()
    }

    fn heard(&self) -> MutexGuard<'_, BTreeMap<String, List>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hear(&self, node: String, list: List) {
        self.heard().insert(node, list);
    }

    /// Returns the members whose word counts.
    fn vouchers(&self) -> BTreeMap<String, Member> {
        let now = self.now.borrow();
        let known = now.as_ref().map(|now| self.newest(now).members.clone());
        let mut known = known.unwrap_or_default();
        known.retain(|_, member| !member.is_remote());
        known
    }

    fn is_vouched_for(&self, now: &List, named: &Named) -> bool {
        let has_key = |list: &List| {
            let member = list.members.get(&named.node);
            member.is_some_and(|m| m.key.is_some() && m.shows(named))
        };
        let heard = self.heard();
        let mut lists = heard.iter();
        lists.any(|(voucher, list)| now.members.contains_key(voucher) && has_key(list))
    }

    fn newest<'a>(&'a self, now: &'a List) -> &'a List {
        match now.last_raft_id < self.first.last_raft_id {
            true => &self.first,
            false => now,
        }
    }

    fn judge(&self, now: &List, named: &Named) -> Result<(), NotAMember> {
        if named.is_remote() {
            return judge_remote(now, named);
        }
        let now = self.newest(now);
        // Old stored certificates do not contain the Raft id; the configuration file may have it.
        let configured = self.before.members.get(&named.node);
        let configured = configured.filter(|m| m.shows(named)).map(|m| m.raft_id);
        let joined = named.raft_id.or(configured);
        // A member that was introduced by hand is none if the current list lacks it: this node went on from a restored disk.
        let is_final = now.is_current && now.has_removals();
        let file = (!is_final).then_some(&*self.before);
        for list in [now].into_iter().chain(file) {
            if list.shows(named) {
                return Ok(());
            }
            if list
                .members
                .get(&named.node)
                .is_some_and(|m| m.is_older_than(named))
            {
                break;
            }
            if joined.is_none_or(|id| id <= list.last_raft_id) {
                let name = named.node.clone();
                return Err(match list.members.contains_key(&name) {
                    true => NotAMember::Earlier(name),
                    false => NotAMember::Unknown(name),
                });
            }
        }
        if !now.is_current {
            if !now.has_removals() || self.is_vouched_for(now, named) {
                return Ok(());
            }
            self.doubt.notify_one();
        }
        Err(NotAMember::Unrecorded(named.node.clone()))
    }
}

/// No member needs a remote node to catch up with the log, so one that the list lacks is never believed.
fn judge_remote(now: &List, named: &Named) -> Result<(), NotAMember> {
    let name = named.node.clone();
    let listed = now
        .members
        .get(&name)
        .filter(|member| Some(member.raft_id) == named.raft_id);
    match listed {
        Some(member) if member.shows(named) => Ok(()),
        Some(member) if !member.is_older_than(named) => Err(NotAMember::Earlier(name)),
        None if now.is_current => Err(NotAMember::Unknown(name)),
        _ => Err(NotAMember::Unrecorded(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(node: &str, raft_id: Option<u64>, key: &str) -> Named {
        Named {
            node: node.into(),
            raft_id,
            key: key.into(),
            ..Named::default()
        }
    }

    fn list(members: &[(&str, u64, Option<&str>)], last_raft_id: u64) -> List {
        let members = members.iter().map(|(node, raft_id, key)| {
            let member = Member {
                raft_id: *raft_id,
                key: key.map(str::to_owned),
                ..Member::default()
            };
            ((*node).to_owned(), member)
        });
        List {
            members: members.collect(),
            last_raft_id,
            ..List::default()
        }
    }

    /// A removed node has kept the CA's key and certifies itself.
    #[test]
    fn after_a_removal_a_certificate_needs_the_word_of_a_member() {
        let members = Members::new(List::default());
        members.learn(list(&[("a", 1, Some("ka")), ("b", 2, Some("kb"))], 3));
        let joined = |key| named("d", Some(4), key);
        let renewed = |key| Named {
            generation: 1,
            ..named("b", Some(2), key)
        };
        let accepted = || {
            let callers = [joined("kd"), renewed("kb2"), joined("x"), renewed("x")];
            callers.map(|caller| members.check(&caller).is_ok())
        };
        assert_eq!(accepted(), [false; 4]);
        let later = list(&[("b", 2, Some("kb2")), ("d", 4, Some("kd"))], 4);
        members.hear("a".into(), later);
        assert_eq!(accepted(), [true, true, false, false]);
        members.learn(list(&[("b", 2, Some("kb"))], 3));
        assert_eq!(accepted(), [false; 4], "a was removed too");
    }

    #[test]
    fn the_configuration_file_can_name_a_member_until_the_list_is_current() {
        let members = Members::new(list(&[("d", 4, None)], 4));
        let (mut log, d) = (list(&[("a", 1, Some("ka"))], 3), named("d", Some(4), "kd"));
        members.learn(log.clone());
        assert_eq!(members.check(&d), Ok(()));
        log.is_current = true;
        members.learn(log);
        assert_eq!(members.check(&d), Err(NotAMember::Unrecorded("d".into())));
    }

    #[test]
    fn a_newcomer_goes_by_the_keys_of_its_join_while_its_log_is_older() {
        let members = Members {
            first: Arc::new(list(&[("a", 1, Some("new")), ("d", 3, Some("kd"))], 3)),
            ..Members::new(list(&[("a", 1, None), ("d", 3, None)], 3))
        };
        let old = list(&[("a", 1, Some("old")), ("b", 2, Some("kb"))], 2);
        for log in [List::default(), old] {
            members.learn(log);
            assert_eq!(members.check(&named("a", Some(1), "new")), Ok(()));
            for (node, id, key) in [
                ("a", 1, "old"),
                ("a", 1, "x"),
                ("b", 2, "kb"),
                ("x", 9, "x"),
            ] {
                assert!(members.check(&named(node, Some(id), key)).is_err(), "{key}");
            }
        }
    }

    #[test]
    fn numbers_in_a_certificate_count_only_while_this_node_may_be_behind() {
        let members = Members::new(List::default());
        let mut known = list(&[("a", 1, Some("ka"))], 1);
        let joined_later = named("x", Some(99), "kx");
        let renewed_later = Named {
            generation: 1,
            ..named("a", Some(1), "kx")
        };
        for is_current in [false, true] {
            known.is_current = is_current;
            members.learn(known.clone());
            for caller in [&joined_later, &renewed_later] {
                assert_eq!(members.check(caller).is_err(), is_current);
                assert!(members.listed(caller).is_err());
            }
        }
    }

    #[test]
    fn two_keys_during_a_renewal_and_one_after_it() {
        let members = Members::new(List::default());
        let old = named("a", Some(1), "old");
        let new = Named {
            generation: 1,
            ..named("a", Some(1), "new")
        };
        let step = |key: &str, other_key: Option<&str>, generation| {
            let mut known = list(&[("a", 1, Some(key))], 1);
            known.is_current = true;
            let member = known.members.get_mut("a").unwrap();
            (member.other_key, member.generation) = (other_key.map(str::to_owned), generation);
            members.learn(known);
            let accepts = |named| members.check(named).is_ok();
            (
                accepts(&old),
                accepts(&new),
                members.is_outdated([&old, &new]),
            )
        };
        assert_eq!(step("old", None, 0), (true, false, false));
        assert_eq!(step("old", Some("new"), 0), (true, true, false));
        assert_eq!(step("new", Some("old"), 1), (true, true, true));
        assert_eq!(step("new", None, 1), (false, true, true));
    }

    #[test]
    fn the_last_member_is_alone_and_not_open_to_everybody() {
        let members = Members::new(list(&[("a", 1, None), ("b", 2, None)], 2));
        members.learn(list(&[("a", 1, None)], 2));
        for stranger in [
            named("b", None, "k"),
            named("x", None, "k"),
            named("b", Some(2), "k"),
        ] {
            let refusal = members.check(&stranger).unwrap_err();
            assert_eq!(refusal, NotAMember::Unknown(stranger.node));
        }
    }

    #[test]
    fn one_name_and_two_machines() {
        let members = Members::new(List::default());
        members.learn(list(&[("a", 1, Some("ka")), ("b", 5, Some("new"))], 5));
        assert_eq!(members.check(&named("b", Some(5), "new")), Ok(()));
        for old in [named("b", Some(2), "old"), named("b", None, "old")] {
            assert_eq!(members.check(&old), Err(NotAMember::Earlier("b".into())));
        }
    }

    /// Until its log has arrived, a newcomer knows the members from when it joined; later ones are recognised by their Raft id.
    #[test]
    fn a_newcomer_listens_to_members_and_not_to_who_was_removed_before() {
        let members = Members::new(list(&[("a", 1, None), ("d", 4, None)], 4));
        assert_eq!(
            members.check(&named("a", None, "k")),
            Err(NotAMember::Starting)
        );
        let (a, e) = (named("a", None, "k"), named("e", Some(5), "k"));
        let removed = [named("c", Some(3), "k"), named("c", None, "k")];
        // The log arrives in pieces.
        let whole = list(&[("a", 1, None), ("d", 4, None)], 4);
        for log in [List::default(), list(&[("a", 1, None)], 1), whole] {
            members.learn(log.clone());
            assert_eq!(members.check(&a), Ok(()), "{log:?}");
            assert_eq!(members.check(&e).is_err(), log.has_removals(), "{log:?}");
            for c in &removed {
                assert!(members.check(c).is_err(), "{log:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_removal_is_noticed_at_once() {
        let members = Members::new(List::default());
        let b = named("b", None, "k");
        let (first, later) = (members.clone(), members.clone());
        let greeted = tokio::spawn(async move {
            first.wait_for_list().await;
            first.check(&named("b", None, "k"))
        });
        tokio::task::yield_now().await;
        members.learn(list(&[("b", 2, None)], 2));
        assert_eq!(greeted.await.unwrap(), Ok(()));
        let dismissed = tokio::spawn(async move { later.dismissed(&b).await });
        tokio::task::yield_now().await;
        assert!(!dismissed.is_finished());
        members.learn(list(&[], 2));
        dismissed.await.unwrap();
    }
}
