//! One node's part in the copying of a service's files.

use super::{
    PATHS, PROBLEM, TEST,
    merge::{self, Changes, Content, Snapshot},
    store::{Note, Stamp, Store, Summary, Version, digest_of, hex},
    tree,
    words::{Situation, named},
};
use crate::{call::Call, cluster::Cluster, programs, replicated::log, scratch};
use cib::notes::OF_FILES;
use client::time::now_s;
use proto::tasks::{Files, task::Kind};
use protocol::request::PRIVATE;
use scheduler::view::{NodeKind, Values, View};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::PathBuf, thread, time::Duration};

/// Changed files must stay the same for this long, so that a certificate is not copied without its key.
const SETTLING: Duration = Duration::from_millis(500);
/// How often the other nodes look for edits, and try again after a failure.
const LOOK_EVERY_MS: u64 = 20_000;
const TEST_LIMIT_S: u64 = 20;
/// What a task asks of a node.
#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Catch up, because the service runs on another node.
    Follow,
    /// Answer with the text of the recorded version.
    Send,
    /// Answer with the summaries of the versions that the node has.
    List,
    /// Make the node's present files the newest version.
    Take,
    /// Set the node's edits aside, and write the newest version in their place.
    Reset,
    /// Make the content of this earlier version the newest version.
    Restore(u64),
}

pub(super) struct Copy {
    call: Call,
    cluster: Cluster,
    store: Store,
    roots: Vec<String>,
    test: Option<String>,
    /// The name by which people know the files.
    service: String,
    /// The other members that are online. A witness is not among them.
    others: Vec<String>,
}

/// When the other nodes were last told to follow, and to which version.
#[derive(Default, Serialize, Deserialize)]
struct Round {
    at_ms: u64,
    stamp: Stamp,
    nodes: Vec<String>,
    /// A node that could not report its own problem, and the reason.
    silent: Option<(String, String)>,
}

impl Order {
    /// Returns the task that gives this order for a resource.
    #[must_use]
    pub fn task(&self, resource: &str) -> Kind {
        Kind::Files(Files {
            resource: resource.to_owned(),
            order: serde_json::json!(self).to_string(),
        })
    }
}

/// Performs a task on this node, and returns the answer.
///
/// # Errors
/// The reason why it was not done.
pub fn perform(task: &Files) -> Result<String, String> {
    let order = serde_json::from_str(&task.order)
        .map_err(|_| "this version of Systole does not know the order")?;
    let mut call = Call::from_environment();
    call.id.clone_from(&task.resource);
    let mut copy = Copy::open(call)?;
    let record = copy.record();
    match order {
        Order::Send => copy
            .store
            .text(&record)
            .ok_or_else(|| format!("it lacks version {}", record.number)),
        Order::List => Ok(serde_json::json!(Vec::from_iter(
            copy.store.versions(record.series).map(|it| it.summary)
        ))
        .to_string()),
        // The node has told the status of its failure, so the caller need not.
        Order::Follow => copy
            .with_note(|copy, note| copy.obey(&order, note))
            .map(|_| String::new()),
        order => copy
            .with_note(|copy, note| copy.obey(&order, note))?
            .map(|()| String::new()),
    }
}

pub(super) fn roots(value: Option<&str>) -> Result<Vec<String>, String> {
    super::paths(value.ok_or("paths must name a file or a directory")?)
        .map(super::movable)
        .collect()
}

impl Copy {
    /// The paths come from this node's own configuration, and never from the node that sends a version.
    pub(super) fn open(call: Call) -> Result<Self, String> {
        let mut cluster = Cluster::connect(&call)?;
        let document = cluster.document()?;
        let is_ours = document
            .find_id(&call.id)
            .is_some_and(|it| it.attr("type") == Some("files"));
        let values = Values::of(&document, now_s(), &call.id, None).filter(|_| is_ours);
        let mut values = values.ok_or_else(|| format!("{} copies no files", call.id))?;
        let members = View::of_status(&document, now_s())
            .nodes
            .iter()
            .filter(|it| it.kind == NodeKind::Member)
            .map(|it| (it.name.clone(), it.online))
            .collect::<BTreeMap<_, _>>();
        if !members.contains_key(&cluster.me) {
            return Err("a witness and a remote node get no files".to_owned());
        }
        Ok(Self {
            store: Store::open(&cluster.state_dir()?, &call.id)?,
            roots: roots(values.parameters.get(PATHS).map(String::as_str))?,
            test: values.parameters.remove(TEST).filter(|it| !it.is_empty()),
            service: values
                .meta
                .remove(scheduler::SERVICE)
                .unwrap_or_else(|| call.id.clone()),
            others: members
                .into_iter()
                .filter(|(name, is_online)| *is_online && *name != cluster.me)
                .map(|(name, _)| name)
                .collect(),
            cluster,
            call,
        })
    }

    fn property(&self) -> String {
        format!("{}{OF_FILES}", self.call.id)
    }

    fn record(&self) -> Stamp {
        self.cluster
            .property(&self.property())
            .and_then(|it| it.parse().ok())
            .unwrap_or_default()
    }

    fn scan(&self) -> Result<Snapshot, String> {
        Ok(Snapshot {
            roots: self.roots.clone(),
            tree: tree::scan(&self.roots)?,
        })
    }

    /// Does some work under the lock, saves the note, and tells the status what is wrong on this node. Returns the result of the work,
    /// unless the status could not be told.
    fn with_note(
        &mut self,
        work: impl FnOnce(&mut Self, &mut Note) -> Result<(), String>,
    ) -> Result<Result<(), String>, String> {
        let mut note = Note::default();
        let result = self.store.lock().and_then(|_lock| {
            self.cluster.refresh()?;
            note = self.store.note()?;
            let (before, result) = (note.clone(), work(self, &mut note));
            if note != before {
                self.store.save_note(&note)?;
            }
            result
        });
        let round: Round = scratch::read(&self.round_file());
        let situation = Situation {
            service: &self.service,
            me: &self.cluster.me,
            roots: &self.roots,
            record: &self.record(),
            note: &note,
            error: result.as_ref().err(),
            silent: round.silent.filter(|_| note.is_author),
        };
        let problem = situation
            .problem()
            .map(|it| serde_json::json!(it).to_string());
        self.cluster.set_private(
            &format!("{PRIVATE}{PROBLEM}{}", self.call.id),
            problem.as_deref(),
        )?;
        Ok(result)
    }

    fn round_file(&self) -> PathBuf {
        self.call
            .scratch_dir
            .join(format!("files-{}.round", self.call.id))
    }

    /// Catches up before the service starts here.
    pub(super) fn take_over(mut self) -> Result<(), String> {
        let record = self.record();
        if record.number == 0 && self.others.contains(&record.node) {
            self.cluster
                .dispatch(Order::Follow.task(&self.call.id), &[record.node])?;
        }
        self.with_note(|copy, note| {
            let was_author =
                std::mem::replace(&mut note.is_author, true) && note.stamp == copy.record();
            match was_author {
                true => Ok(()),
                false => copy.follow(note),
            }
        })?
    }

    /// Passes on the changes of the node that runs the service, and has the other nodes follow.
    pub(super) fn serve(mut self) -> Result<(), String> {
        log(self.with_note(|copy, note| {
            note.is_author = true;
            if copy.record() == Stamp::default() && note.stamp == Stamp::default() {
                return copy.publish_present(note);
            }
            copy.catch_up(note)?;
            copy.pass_on(note)
        })?);
        let (last, stamp, at_ms): (Round, _, _) = (
            scratch::read(&self.round_file()),
            self.record(),
            scratch::now_ms(),
        );
        if last.stamp == stamp && last.nodes == self.others && at_ms < last.at_ms + LOOK_EVERY_MS {
            return Ok(());
        }
        let answers = self
            .cluster
            .dispatch(Order::Follow.task(&self.call.id), &self.others)?;
        let silent = answers
            .into_iter()
            .find_map(|(node, answer)| Some((node, answer.err()?)));
        scratch::write(
            &self.round_file(),
            &Round {
                at_ms,
                stamp,
                nodes: self.others,
                silent,
            },
        )
    }

    fn obey(&mut self, order: &Order, note: &mut Note) -> Result<(), String> {
        match order {
            Order::Follow => {
                note.is_author = false;
                self.follow(note)
            }
            Order::Take => {
                self.publish_present(note)?;
                note.kept.clear();
                Ok(())
            }
            Order::Reset => {
                self.catch_up(note)?;
                self.write(&self.scan()?, &Snapshot::default(), &note.base)?;
                note.kept.clear();
                Ok(())
            }
            Order::Restore(number) => {
                let old = self
                    .store
                    .versions(self.record().series)
                    .find(|it| it.summary.number == *number);
                let old = old
                    .ok_or_else(|| format!("it lacks version {number}"))?
                    .snapshot;
                self.catch_up(note)?;
                // What is wrong on the service's node has often not been passed on, because it fails the test.
                let base = if note.is_author {
                    Snapshot::default()
                } else {
                    note.base.clone()
                };
                self.write(&self.scan()?, &base, &old)?;
                self.publish(note, old)
            }
            Order::Send | Order::List => Ok(()),
        }
    }

    /// Catches up on a node whose own edits are not meant for the others.
    fn follow(&mut self, note: &mut Note) -> Result<(), String> {
        let caught_up = self.catch_up(note);
        note.kept = note.base.changes_to(&self.scan()?);
        caught_up
    }

    fn catch_up(&mut self, note: &mut Note) -> Result<(), String> {
        let record = self.record();
        if note.stamp.is_newer_than(&record) {
            // An old configuration has come back.
            return self
                .cluster
                .swap_property(&self.property(), &note.stamp.to_string());
        }
        if record.number == 0 {
            return match record.node == self.cluster.me {
                true => self.publish_present(note),
                false => Err(format!("{} has yet to send the first version", record.node)),
            };
        }
        if record == note.stamp {
            return Ok(());
        }
        let version: Version = serde_json::from_str(&self.fetch(&record)?)
            .map_err(|error| format!("version {} cannot be read: {error}", record.number))?;
        let (present, new) = (self.scan()?, version.snapshot);
        let mut base = Snapshot::default();
        if note.stamp.series == record.series {
            // A write that was interrupted has left parts of a later version, which are nobody's edits.
            let later = self
                .store
                .versions(record.series)
                .take_while(|it| it.summary.number > note.stamp.number);
            base = later.fold(note.base.clone(), |base, it| {
                merge::with_arrived(base, &present, &it.snapshot)
            });
        }
        self.write(&present, &base, &new)?;
        note.kept.extend(merge::conflicts(&present, &base, &new));
        self.store.settle(&record);
        (note.stamp, note.base) = (record, new);
        Ok(())
    }

    /// Returns the text of the recorded version, from this node or from any other.
    fn fetch(&mut self, record: &Stamp) -> Result<String, String> {
        if let Some(text) = self.store.text(record) {
            return Ok(text);
        }
        let mut nodes = self.others.clone();
        nodes.sort_by_key(|it| *it != record.node);
        for node in nodes {
            let answer = self
                .cluster
                .dispatch(Order::Send.task(&self.call.id), &[node])?
                .pop_first()
                .and_then(|(_, it)| it.ok());
            if let Some(text) = answer.filter(|it| digest_of(it) == record.digest) {
                return self.store.add(record, &text).map(|()| text);
            }
        }
        Err(format!(
            "no node that can be reached has version {}, which {} has made",
            record.number, record.node
        ))
    }

    /// Goes from one version to another. What no version has is set aside first.
    fn write(&mut self, present: &Snapshot, base: &Snapshot, new: &Snapshot) -> Result<(), String> {
        let changes: Changes = merge::taken(present, base, new);
        changes
            .values()
            .flatten()
            .try_for_each(|it| tree::owners(it).map(drop))?;
        let unknown = Vec::from_iter(changes.keys().filter(|it| !base.covers(it)));
        if let Some(folder) = self.store.set_aside(present, &unknown)? {
            log(self.cluster.tell_history(&format!(
                "the replaced files of {} are now in {}",
                self.service,
                folder.display()
            )));
        }
        let is_folder = |entry: &merge::Entry| entry.content == Content::Folder;
        for (path, entry) in changes.iter().rev() {
            if entry.as_ref().map(is_folder) != present.tree.get(path).map(is_folder) {
                tree::delete(path)?;
            }
        }
        for (path, entry) in changes
            .iter()
            .filter_map(|(path, entry)| Some((path, entry.as_ref()?)))
        {
            if self.roots.contains(path) {
                tree::make_parents(path)?;
            }
            tree::write(path, entry)?;
        }
        Ok(())
    }

    fn pass_on(&mut self, note: &mut Note) -> Result<(), String> {
        let present = self.scan()?;
        note.kept.retain(|path, entry| {
            present.covers(path)
                && present.tree.get(path) == entry.as_ref()
                && note.base.tree.get(path) != entry.as_ref()
        });
        let next = merge::passed_on(&present, &note.base, &note.kept).without_new_gaps(&note.base);
        if next == note.base {
            return Ok(());
        }
        thread::sleep(SETTLING);
        let tested = self.run_test();
        match self.scan()? == present {
            true => tested.and_then(|()| self.publish(note, next)),
            false => Ok(()),
        }
    }

    fn publish_present(&mut self, note: &mut Note) -> Result<(), String> {
        self.run_test()?;
        let present = self.scan()?.without_new_gaps(&note.base);
        self.publish(note, present)
    }

    fn run_test(&self) -> Result<(), String> {
        let mut failures = self.test.iter().filter_map(|it| {
            programs::run(&["sh", "-c", it], TEST_LIMIT_S)
                .err()
                .map(|said| (it, said))
        });
        // Its words may quote a secret from a file, so they go only to this node's log.
        failures.next().map_or(Ok(()), |(test, said)| {
            eprintln!("{said}");
            Err(format!("they fail the test '{test}'"))
        })
    }

    /// Stores a new version, and then records it.
    fn publish(&mut self, note: &mut Note, snapshot: Snapshot) -> Result<(), String> {
        let record = self.record();
        let newest = if note.stamp.is_newer_than(&record) {
            &note.stamp
        } else {
            &record
        };
        let changes = note.base.changes_to(&snapshot);
        let changed = match changes.is_empty() || newest.number == 0 {
            true => named(snapshot.roots.iter()),
            false => named(changes.keys()),
        };
        let (number, node) = (newest.number + 1, self.cluster.me.clone());
        let salt: [u8; 16] = ring::rand::generate(&ring::rand::SystemRandom::new())
            .map_err(|_| "there are no random numbers")?
            .expose();
        // The record may not have taken an earlier attempt yet, and may still do so.
        let mut drafts = self
            .store
            .versions(newest.series)
            .take_while(|it| it.summary.number >= number);
        let version = drafts
            .find(|it| it.summary.number == number && it.snapshot == snapshot)
            .unwrap_or_else(|| Version {
                summary: Summary {
                    number,
                    node: node.clone(),
                    made_s: now_s(),
                    changed,
                },
                salt: hex(&salt),
                snapshot,
            });
        let text = serde_json::json!(version).to_string();
        let stamp = Stamp {
            series: newest.series,
            number,
            node,
            digest: digest_of(&text),
        };
        self.store.add(&stamp, &text)?;
        self.cluster
            .swap_property(&self.property(), &stamp.to_string())?;
        self.store.settle(&stamp);
        log(self.cluster.tell_history(&format!(
            "version {number} of the files of {}: {}",
            self.service, version.summary.changed
        )));
        (note.stamp, note.base) = (stamp, version.snapshot);
        Ok(())
    }
}
