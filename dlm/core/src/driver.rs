//! Makes the kernel's lockspaces follow the log (safety.md, 49 to 51).
//!
//! For each epoch, a member stops the lockspace, tells the kernel the members' addresses, and reports the stop. Once the log has the stops of
//! all members, it lists the members and starts the lockspace again. The kernels then recover the locks among themselves.

mod space;
mod step;

pub use step::Step;

use crate::plocks::Running;
use crmd_core::broken::{self, Omission};
use protocol::{
    ids::NodeName,
    lockspaces::{Epoch, Lockspace, NodeId, Presence, Report, Serial, Stop, Troubles, View},
    wire::End,
};
use serde::{Deserialize, Serialize};
use space::{Space, Wish};
use std::collections::BTreeMap;

/// What the kernel shows of one lockspace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// Its id, which is 0 until the first start.
    pub id: u32,
    /// A recovery has begun since the last stop.
    pub is_started: bool,
    /// The node whose answer that recovery is waiting for, or 0.
    pub awaits: NodeId,
}

/// The lockspaces that the kernel has, by name.
pub type Kernel = BTreeMap<String, Shown>;

/// Another node, as the kernel has been told of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Peer {
    boot: String,
    address: String,
}

/// What this node has told its kernel. The daemon keeps it in a file for as long as the machine runs, so a later release must read it too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Driver {
    node: NodeName,
    id: NodeId,
    address: String,
    serial: Serial,
    /// The kernel's number of the last event that has been handled.
    last_event: u64,
    /// The place in the log that has been followed last.
    position: Epoch,
    spaces: BTreeMap<String, Space>,
    peers: BTreeMap<NodeId, Peer>,
    troubles: Troubles,
    end: Option<End>,
}

impl Driver {
    /// Begins a run of the daemon. `saved` is the state of its last run in this boot. Handle the events that are waiting next, and then call
    /// [`Self::resume`].
    #[must_use]
    pub fn begin(
        saved: Option<Self>,
        node: NodeName,
        id: NodeId,
        address: String,
        kernel: &Kernel,
        uptime_us: u64,
    ) -> (Self, Vec<Step>) {
        // The kernel keeps its address for as long as it has a lockspace. One may be about to appear, so the address is replaced only if
        // it has changed.
        let is_kept = |it: &Self| {
            (&it.node, it.id, &it.address) == (&node, id, &address) || !it.spaces.is_empty()
        };
        // crmd may have a report from before the run directory was emptied, and would ignore those with a lower serial.
        let (serial, last_event) = saved
            .as_ref()
            .map_or((uptime_us, 0), |it| (it.serial, it.last_event));
        let is_first = saved.is_none();
        let mut steps = Vec::new();
        let mut driver = saved.filter(is_kept).unwrap_or_else(|| {
            steps.push(Step::RemoveAllPeers);
            Self {
                node,
                id,
                address,
                serial: serial + 1,
                last_event,
                position: Epoch::default(),
                spaces: BTreeMap::new(),
                peers: BTreeMap::new(),
                troubles: Troubles::default(),
                end: None,
            }
        });
        if driver.spaces.is_empty() {
            // The node may be in another cluster by now, whose log is shorter.
            driver.position = Epoch::default();
        }
        if is_first && kernel.values().any(|it| it.id != 0) {
            let reason = "the kernel has lockspaces of which dlm_controld has no record";
            return (driver, reset(kernel.keys(), reason));
        }
        steps.push(driver.save());
        steps.push(Step::AddOwnAddress(driver.id, driver.address.clone()));
        let peers = driver.peers.iter();
        steps.extend(peers.map(|(id, peer)| Step::AddPeer(*id, peer.address.clone())));
        (driver, steps)
    }

    /// Finishes what the last run has left half done, and takes up the joins whose events were lost.
    pub fn resume(&mut self, kernel: &Kernel) -> Vec<Step> {
        let mut steps = self.forget_vanished(kernel);
        for (name, shown) in kernel {
            match self.spaces.get_mut(name) {
                None if shown.id == 0 => {
                    steps.extend(self.join(name, true));
                }
                // The kernel stops every lockspace when the last process closes dlm-monitor, and the last run may have ended just before a
                // start. A second start in one epoch is not safe, so all members recover once more.
                Some(space) if space.is_running() && !shown.is_started => {
                    steps.extend(self.stop_again(name))
                }
                Some(space) if space.is_running() && space.wish == Wish::Join => {
                    space.wish = Wish::Stay;
                    steps.extend([Step::Acknowledge(name.clone()), self.save()]);
                }
                _ => {}
            }
        }
        steps
    }

    /// Handles the kernel's event that a lockspace has been created, or is being released. `number` is the event's `SEQNUM`.
    pub fn event(&mut self, number: u64, name: &str, is_created: bool) -> Vec<Step> {
        if number <= self.last_event {
            return Vec::new();
        }
        self.last_event = number;
        match (self.spaces.get_mut(name), is_created) {
            (Some(space), true) if space.lacks_event => space.lacks_event = false,
            (_, true) => return self.join(name, false),
            (Some(space), false) => {
                (space.wish, space.lacks_event) = (Wish::Leave, false);
                self.serial += 1;
            }
            (None, false) => return vec![Step::Acknowledge(name.to_owned()), self.save()],
        }
        vec![self.save()]
    }

    fn join(&mut self, name: &str, lacks_event: bool) -> Vec<Step> {
        self.serial += 1;
        let space = Space::new(self.serial, lacks_event);
        self.spaces.insert(name.to_owned(), space);
        vec![Step::RemoveAllMembers(name.to_owned()), self.save()]
    }

    /// Forgets the lockspaces that the kernel has released without waiting for this daemon.
    pub fn forget_vanished(&mut self, kernel: &Kernel) -> Vec<Step> {
        let gone = self
            .spaces
            .keys()
            .filter(|name| !kernel.contains_key(*name));
        let mut steps = Vec::new();
        for name in Vec::from_iter(gone.cloned()) {
            steps.extend([Step::RemoveAllMembers(name.clone()), self.forget(&name)]);
        }
        steps
    }

    fn forget(&mut self, name: &str) -> Step {
        self.spaces.remove(name);
        self.serial += 1;
        self.save()
    }

    /// Stops a running lockspace, which makes all its members recover in a new epoch.
    pub fn stop_again(&mut self, name: &str) -> Vec<Step> {
        let running = self.spaces.get(name).filter(|it| it.is_running());
        match running.and_then(|it| it.stop) {
            Some(stop) => self.stop(name, stop.epoch),
            None => Vec::new(),
        }
    }

    fn stop(&mut self, name: &str, epoch: Epoch) -> Vec<Step> {
        self.serial += 1;
        let mut stop = Stop::default();
        (stop.epoch, stop.serial) = (epoch, self.serial);
        if let Some(space) = self.spaces.get_mut(name) {
            space.stop = Some(stop);
        }
        vec![Step::Stop(name.to_owned()), self.save()]
    }

    /// Does what the log asks for. Call it with the latest view after every other change too.
    pub fn follow(&mut self, view: &View) -> Vec<Step> {
        let is_outdated = view.position.generation == self.position.generation
            && view.position.index < self.position.index;
        if is_outdated && !view.is_expelled {
            return Vec::new();
        }
        if let Some(reason) = self.reason_to_reset(view) {
            return reset(self.spaces.keys(), &reason);
        }
        self.position = view.position;
        let mut steps = Vec::new();
        let mut joined = Vec::new();
        for (name, space) in self.spaces.clone() {
            let logged = self.logged(view, &name, &space);
            let is_alone = logged.is_none_or(|it| it.members.len() == 1);
            let refusal = view.refusal.as_ref().filter(|_| logged.is_none());
            // A sole member needs no quorum to leave, because a node that joins meanwhile waits for the departure.
            if space.wish == Wish::Leave && is_alone {
                let done = [Step::Stop, Step::RemoveAllMembers, Step::Acknowledge];
                steps.extend(done.map(|step| step(name.clone())));
                steps.push(self.forget(&name));
            } else if let Some(reason) = refusal {
                steps.extend([
                    Step::Refuse(name.clone(), reason.clone()),
                    self.forget(&name),
                ]);
            } else if let Some(logged) = logged {
                if space.stop.is_none_or(|it| it.epoch != logged.epoch) {
                    steps.extend(self.stop(&name, logged.epoch));
                }
                joined.push((name, logged));
            }
        }
        steps.extend(self.update_peers(view, joined.iter().map(|(_, it)| *it)));
        for (name, logged) in joined {
            steps.extend(self.start_if_all_have_stopped(&name, logged));
        }
        steps
    }

    /// Returns the log's lockspace, if this very mount is a member of it.
    fn logged<'v>(&self, view: &'v View, name: &str, space: &Space) -> Option<&'v Lockspace> {
        view.spaces.get(name).filter(|it| {
            let own = it.members.get(&self.node);
            own.is_some_and(|own| own.life == view.life && own.instance == space.instance)
        })
    }

    /// The kernel keeps the locks that it has, and writes under them even while a lockspace is stopped. Only a reset ends that.
    fn reason_to_reset(&self, view: &View) -> Option<String> {
        let mut used = self.spaces.iter().filter(|(_, it)| it.wish != Wish::Leave);
        let reason = if view.is_expelled {
            // A file system that has withdrawn has left its lockspace, but unmounting it is not safe either.
            let name = used
                .next()
                .map(|(name, _)| name)
                .or(self.troubles.withdrawn.first())?;
            format!(
                "the cluster has declared this node down while it was using the shared storage {name}"
            )
        } else {
            let (name, _) = used
                .find(|(name, it)| it.started.is_some() && self.logged(view, name, it).is_none())?;
            format!(
                "the log no longer has this node in the lockspace {name}, so other nodes may have its locks"
            )
        };
        (!broken::omits(Omission::ExpelledNodeRunsOn)).then_some(reason)
    }

    /// The kernel takes a member for failed, and has its journal replayed, only if the member's address is missing or new at the next start.
    /// It also refuses connections from unknown addresses, so the addresses must be there before this node reports its stop.
    fn update_peers<'v>(
        &mut self,
        view: &View,
        joined: impl Iterator<Item = &'v Lockspace>,
    ) -> Vec<Step> {
        let members = joined.flat_map(|it| it.members.values());
        let wanted = members.filter(|it| it.id != self.id).map(|it| {
            let (boot, address) = (it.life.id.clone(), it.address.clone());
            (it.id, Peer { boot, address })
        });
        let wanted = BTreeMap::from_iter(wanted);
        let is_outdated = |id: &NodeId, peer: &Peer| {
            view.living.get(id) != Some(&peer.boot) || wanted.get(id).is_some_and(|it| it != peer)
        };
        let outdated = self.peers.iter().filter(|(id, peer)| is_outdated(id, peer));
        let mut steps = Vec::new();
        for id in Vec::from_iter(outdated.map(|(id, _)| *id)) {
            self.peers.remove(&id);
            steps.extend(
                (!broken::omits(Omission::FailureLooksLikeLeaving)).then_some(Step::RemovePeer(id)),
            );
            steps.push(self.save());
        }
        for (id, peer) in wanted {
            if self.peers.insert(id, peer.clone()).is_none() {
                steps.extend([self.save(), Step::AddPeer(id, peer.address)]);
            }
        }
        steps
    }

    fn start_if_all_have_stopped(&mut self, name: &str, logged: &Lockspace) -> Vec<Step> {
        let committed = logged.members.get(&self.node).and_then(|it| it.stop);
        let have_all_stopped =
            logged.awaited().next().is_none() || broken::omits(Omission::StartsBeforeAllStopped);
        let is_ready = |it: &Space| {
            !it.is_running() && it.stop.is_some_and(|stop| Some(stop.serial) == committed)
        };
        let Some(mut space) = self
            .spaces
            .get(name)
            .filter(|it| have_all_stopped && is_ready(it))
            .cloned()
        else {
            return Vec::new();
        };
        let changes = space.begin_listing(name, logged);
        let mut steps = vec![self.save_with(name, &space)];
        steps.extend(changes);
        space.note_start(logged);
        steps.push(Step::SetId(name.to_owned(), logged.id));
        steps.extend([self.save_with(name, &space), Step::Start(name.to_owned())]);
        if space.wish == Wish::Join {
            space.wish = Wish::Stay;
            steps.extend([
                Step::Acknowledge(name.to_owned()),
                self.save_with(name, &space),
            ]);
        }
        steps
    }

    /// Takes note of what blocks this node's locks, for the next report.
    pub fn note(&mut self, troubles: Troubles) -> Vec<Step> {
        if troubles == self.troubles {
            return Vec::new();
        }
        self.troubles = troubles;
        self.serial += 1;
        vec![self.save()]
    }

    /// Takes note of this node's end of the tunnels, for the next report.
    pub fn note_end(&mut self, end: Option<End>) -> Vec<Step> {
        self.end = end;
        self.serial += 1;
        vec![self.save()]
    }

    fn save_with(&mut self, name: &str, space: &Space) -> Step {
        self.spaces.insert(name.to_owned(), space.clone());
        self.save()
    }

    fn save(&self) -> Step {
        Step::Save(Box::new(self.clone()))
    }

    /// Returns what the cluster is to be told. Send it only once all steps have been carried out.
    #[must_use]
    pub fn report(&self) -> Report {
        let staying = self.spaces.iter().filter(|(_, it)| it.wish != Wish::Leave);
        let spaces = staying.map(|(name, space)| {
            let mut presence = Presence::default();
            (presence.instance, presence.stop) = (space.instance, space.stop);
            (name.clone(), presence)
        });
        Report {
            serial: self.serial,
            address: self.address.clone(),
            spaces: spaces.collect(),
            troubles: self.troubles.clone(),
            end: self.end.clone(),
        }
    }

    /// Returns every lockspace by its name, as it was started last, and whether it still runs.
    pub fn lockspaces(&self) -> impl Iterator<Item = (&str, Option<&Lockspace>, bool)> {
        let all = self.spaces.iter();
        all.map(|(name, it)| {
            (
                &**name,
                it.started.as_ref().map(|(_, logged)| logged),
                it.is_running(),
            )
        })
    }

    /// Returns the lockspaces in which programs may take `fcntl` locks.
    #[must_use]
    pub fn running(&self) -> Running {
        let started = self.lockspaces().filter_map(|(_, started, _)| started);
        started.map(|it| (it.id, it.clone())).collect()
    }

    /// This node's name.
    #[must_use]
    pub fn node(&self) -> &NodeName {
        &self.node
    }
}

fn reset<'a>(names: impl Iterator<Item = &'a String>, reason: &str) -> Vec<Step> {
    let stops = names.cloned().map(Step::Stop);
    stops.chain([Step::Reset(reason.to_owned())]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(saved: Option<Driver>) -> Driver {
        Driver::begin(
            saved,
            "a".into(),
            1,
            "192.0.2.1".to_owned(),
            &Kernel::new(),
            1,
        )
        .0
    }

    fn view_at(index: u64) -> View {
        let mut view = View::default();
        (view.position.index, view.refusal) = (index, Some("no fencing".to_owned()));
        view
    }

    fn resets(steps: &[Step]) -> bool {
        matches!(steps.last(), Some(Step::Reset(_)))
    }

    #[test]
    fn an_outdated_view_is_ignored_but_that_of_a_new_cluster_is_not() {
        let mut driver = begin(None);
        driver.follow(&view_at(5_000));
        let mut restarted = begin(Some(driver.clone()));
        driver.event(1, "fs", true);
        assert_eq!(driver.follow(&view_at(40)), []);
        restarted.event(1, "fs", true);
        assert!(matches!(
            restarted.follow(&view_at(40))[0],
            Step::Refuse(..)
        ));
    }

    #[test]
    fn an_expelled_node_resets_if_it_is_joining_or_has_withdrawn() {
        let (mut driver, mut view) = (begin(None), View::default());
        view.is_expelled = true;
        assert!(!resets(&driver.follow(&view)));
        let mut joining = driver.clone();
        joining.event(1, "fs", true);
        assert!(resets(&joining.follow(&view)));
        let mut troubles = Troubles::default();
        troubles.withdrawn.insert("lab:fs".to_owned());
        driver.note(troubles);
        assert!(resets(&driver.follow(&view)));
    }

    #[test]
    fn a_lockspace_without_a_record_resets_the_machine() {
        let kernel = [(
            "fs".to_owned(),
            Shown {
                id: 7,
                ..Shown::default()
            },
        )]
        .into();
        assert!(resets(
            &Driver::begin(None, "a".into(), 1, String::new(), &kernel, 1).1
        ));
    }
}
