//! The administrator works through a list of steps, and repeats each one until it is done.

use crate::{
    actual_events::ActualEvent,
    character::{Course, Device, Twist},
    clients::Purpose,
    configuration::{self, change},
    days::{option, refresh},
    host::{Host, Lost, Power},
    real_devices::SLOW_TIMEOUT_MS,
    wanted::{Kind, section},
    world::World,
};
use protocol::{
    ids::NodeName,
    request::{Request, Response},
    view::{ABSENT, Alone, Concern, STALE_DATA, TakeoverView, Waits},
};
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

/// Time after which every machine that can has booted and communicates.
const TAKEOVER_AFTER_MS: u64 = 25_000;

/// How much earlier a fencing pause may end than agreed: the machines' clocks differ by up to four seconds, and are read in
/// whole seconds.
const CLOCKS_DIFFER_MS: u64 = 5_000;

/// A step on the list.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Send a request to any node.
    Ask(Request),
    /// Send a request to this node.
    AskAt(usize, Request),
    /// Send a request to any other node.
    AskBeside(usize, Request),
    /// Delete the `<node>` entry of a node.
    Unlist(usize),
    /// Load a backup in which the `<node>` entry of this node is missing, or those of all nodes.
    Restore(Backup),
    /// Set an attribute of this node, with the identity that it has then: its name, and whether it is on.
    Set(usize, &'static str, bool),
    /// Do something by hand.
    Do(Deed),
    /// Wait for this many milliseconds.
    Wait(u64),
    /// Wait until this time.
    Until(u64),
}

/// A backup of the configuration, written before a node joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backup {
    /// The node that is missing in it, or `None` if all are.
    pub without: Option<usize>,
    /// Whether it is loaded as a whole document with a higher `admin_epoch`. Otherwise only the section `configuration` is.
    pub is_whole: bool,
}

/// Something done at a machine itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deed {
    /// Lets a node that is being stopped stay stopped until the administrator starts it again.
    KeepStopped(usize),
    /// Starts the daemon of a node that was stopped.
    Start(usize),
    /// Restarts the daemon, as in an upgrade.
    Restart(usize),
    /// Cuts the power.
    PowerOff(usize),
    /// Cuts the power permanently.
    TakeAway(usize),
    /// Switches the machine on.
    PowerOn(usize),
    /// Replaces the machine, or reinstalls it: nothing of the old one is left.
    Replace(usize),
    /// Empties the run directory under a running daemon, then restarts the daemon.
    EmptyRun(usize),
    /// Boots a copy of the machine next to it.
    BootCopy(usize),
    /// Switches the copy off.
    EndCopy,
    /// Flips a bit in this node's memory, so that its configuration differs from the others'.
    FlipBit(usize),
    /// Gives up the lost nodes as members, together with everything that only they knew.
    GiveUpLost,
    /// Cuts off a node for this time. That is a fault, but it happens between two steps.
    CutOff(usize, u64),
    /// Removes the resources' programs, or installs them again. Running resources keep running.
    Purge(usize, bool),
}

/// Returns the ids of the constraints that these items of a status offer to delete.
pub(crate) fn offered_lifts(concerns: &[Concern]) -> Vec<String> {
    let advice = concerns.iter().filter(|c| c.kind == STALE_DATA);
    let commands = advice.flat_map(|c| c.next.split("<rsc_location id=\"").skip(1));
    let ids = commands.filter_map(|rest| rest.split('"').next());
    ids.map(str::to_owned).collect()
}

// Steps that are put on the list.
impl World<'_> {
    /// Returns steps that load the whole configuration from scratch.
    pub(crate) fn configure(&self) -> VecDeque<Step> {
        let defaults = format!(
            r#"<rsc_defaults><meta_attributes id="rsc-options"><nvpair id="rsc-options-stickiness" name="resource-stickiness" value="{}"/></meta_attributes></rsc_defaults>"#,
            self.universe.stickiness
        );
        let options = configuration::options(self.universe.no_quorum_policy);
        let mut requests = vec![change("modify", "crm_config", options)];
        if !self.universe.is_fencing() {
            requests.push(option("stonith-enabled", "false"));
        }
        if self.universe.twist == Twist::Takeovers {
            requests.push(self.request_to_enable_takeover_without_fencing());
        }
        if self.universe.twist == Twist::SlowFencing {
            requests.push(option("stonith-timeout", "60s"));
        }
        if self.universe.twist == Twist::SlowMachines {
            requests.push(option("stonith-timeout", &format!("{SLOW_TIMEOUT_MS}ms")));
        }
        if self.universe.twist == Twist::Watchdogs {
            requests.push(option("stonith-watchdog-timeout", "1s"));
        }
        if !self.universe.twist.probes() {
            requests.push(option("enable-startup-probes", "false"));
        }
        requests.extend([
            option("maintenance-mode", "false"),
            option("stop-all-resources", "false"),
            change("replace", "rsc_defaults", defaults),
            section(
                &self.names(),
                self.universe.configured_fence_device(),
                &self.wanted,
            ),
        ]);
        requests.into_iter().map(Step::Ask).collect()
    }

    /// Pauses fencing of all nodes or of one, as during work on the network or on the fence devices.
    pub(crate) fn pause_fencing(&mut self) {
        let one = self.rng.chance(300);
        let node = self.rng.index(self.universe.machines());
        let request = Request::PauseFencing {
            node: one.then(|| self.hosts[node].name.clone()),
            for_ms: self.rng.range(20_000, 30_000),
            refuses: self.rng.chance(500),
            reason: "work".to_owned(),
            origin: "root/sim".to_owned(),
        };
        let begins_ms = self.rng.below(20_000);
        self.steps.push_back(Step::Wait(begins_ms));
        self.steps.push_back(Step::Ask(request));
    }

    /// Lists the final repairs, once every fault that can be repaired has ended and a daemon knows the nodes: restore the
    /// configuration, end standby and maintenance, clear failures. For nodes that are permanently down without the cluster
    /// knowing it, the administrator checks on site and confirms that they are down.
    fn list_repairs(&mut self) {
        if !self.repairs_due || self.is_somebody_waiting() || self.something_will_fail() {
            return;
        }
        self.hosts.iter_mut().for_each(|h| h.purged = false);
        let all = self.members().filter(|n| !self.universe.is_witness(*n));
        let awake = all
            .chain(self.remotes())
            .flat_map(|node| ["standby", "maintenance"].map(|name| (node, name)));
        let awake: Option<Vec<Request>> = awake
            .map(|(node, name)| self.attribute_of(node, name, false))
            .collect();
        let Some(awake) = awake else {
            return;
        };
        let unsure = match self.universe.is_fencing() {
            true => self.universe.device != Device::Sure,
            false => self.universe.no_quorum_policy != "stop",
        };
        let Some(awaited) = self.waiting_for_him() else {
            return;
        };
        self.repairs_due = false;
        for node in Vec::from_iter(self.members().chain(self.remotes())) {
            let is_lost = self.hosts[node].lost.is_some();
            let name = &self.hosts[node].name;
            if is_lost && (unsure || awaited.contains(name) || self.has_detached(name)) {
                self.steps.push_back(Step::Do(Deed::TakeAway(node)));
                self.confirm_down(node);
            }
        }
        let moves = self.wanted.iter().filter(|r| r.kind != Kind::Database);
        let moves = moves.map(|r| format!(r#"<rsc_location id="sim-prefers-{}"/>"#, r.id));
        let undone =
            Vec::from_iter(moves.map(|xml| Step::Ask(change("delete", "constraints", xml))));
        self.steps.extend(undone);
        self.steps.extend(self.configure());
        self.steps.extend(awake.into_iter().map(Step::Ask));
        self.steps.push_back(Step::Ask(refresh(None)));
        // A node that is fenced repeatedly for a failed stop is kept in standby. Clearing the fencing history ends that standby
        // (fencing-failures.md).
        if self.universe.stops_fail {
            let forget = Request::ForgetFencing { target: None };
            self.steps.push_back(Step::Ask(forget));
        }
    }
}

impl World<'_> {
    /// Handles a permanent loss of quorum: switches the lost nodes off for good, and lets the node with the newest log lead
    /// alone.
    pub(crate) fn take_over_by_hand(&mut self) {
        let serving = self.hosts.iter().enumerate();
        let serving = serving.filter(|(n, h)| h.serves() && !self.universe.is_witness(*n));
        let Some((best, _)) = serving.max_by_key(|(_, h)| (h.log().committed, h.log().last()))
        else {
            // Only a witness is left, so nothing can be done.
            self.repairs_due = false;
            return;
        };
        let newest = self.hosts[best].log().committed;
        for node in 0..self.universe.nodes {
            // Only a witness can be ahead. The takeover is refused while it is there.
            if self.hosts[node].serves() && self.hosts[node].log().committed > newest {
                self.hosts[node].lost = Some(Lost::Dead);
            }
            if self.hosts[node].lost.is_some() {
                self.steps.push_back(Step::Do(Deed::TakeAway(node)));
                self.given_up += 1;
            }
        }
        // Wait until the other surviving nodes have booted and are heard.
        self.steps.push_back(Step::Wait(TAKEOVER_AFTER_MS));
        self.steps.push_back(Step::Do(Deed::GiveUpLost));
        let origin = "root/sim".to_owned();
        let request = Request::TakeOver { origin };
        self.steps.push_back(Step::AskAt(best, request));
        // If that node leads by now, it gives up nobody.
        for node in 0..self.universe.nodes {
            if self.hosts[node].lost.is_some() {
                self.confirm_down(node);
            }
        }
    }

    /// Switches off the only voter if it is deaf for good. The others do not go on while they hear it serve (safety.md, 33).
    pub(crate) fn take_away_deaf_voter(&mut self) {
        let deaf = self.hosts.iter().position(|host| {
            let alone = [BTreeSet::from([host.member.raft_id])];
            host.lost == Some(Lost::Deaf) && host.log().config().1.voters == alone
        });
        if let Some(node) = deaf {
            self.steps.push_back(Step::Do(Deed::TakeAway(node)));
        }
    }

    /// Returns whether a node has left with resources running. Nobody fences it for that (safety.md, 14).
    fn has_detached(&self, node: &NodeName) -> bool {
        let at_work = self.hosts.iter().filter(|h| h.serves());
        at_work
            .filter_map(|h| h.daemon.as_ref()?.core.replicated().members.get(node))
            .any(|member| !member.detached.is_empty())
    }

    /// Returns the lost nodes that need a person's confirmation, or `None` if the cluster says that it will soon know itself.
    fn waiting_for_him(&self) -> Option<Vec<NodeName>> {
        let at_work = self.hosts.iter().filter(|h| h.serves());
        let views = at_work.filter_map(|h| Some(h.daemon.as_ref()?.core.view(h.now(self.now))));
        let views = views.filter(|v| v.coordinator.as_ref().is_some_and(|c| **c == *v.node));
        let mut waiting = views
            .flat_map(|v| v.members)
            .filter_map(|m| Some((m.node, m.waits?)));
        waiting.try_fold(Vec::new(), |mut nodes, (node, waits)| {
            nodes.push(node);
            (waits == Waits::ForPerson).then_some(nodes)
        })
    }
}

// How the steps are carried out.
impl World<'_> {
    /// Continues with the list.
    pub(crate) fn next_step(&mut self) {
        self.see_who_went_on();
        self.list_repairs();
        self.help_the_lonely();
        self.take_over_from_the_replaced();
        self.allow_promotions();
        self.reboot_the_cut_off();
        self.forgive_the_device();
        while let Some(step) = self.steps.front().cloned() {
            match step {
                // Wait until a node that was just switched on has started.
                Step::Do(Deed::KeepStopped(node)) if self.hosts[node].daemon.is_none() => return,
                Step::Do(deed) => {
                    self.step_over();
                    self.note(None, format_args!("by hand: {deed:?}"));
                    self.by_hand(deed);
                }
                Step::Wait(ms) => {
                    self.steps.pop_front();
                    self.steps.push_front(Step::Until(self.now + ms));
                }
                Step::Until(at_ms) if at_ms <= self.now => self.step_over(),
                Step::Until(_) => return,
                // The node has been removed since this work was planned.
                Step::Ask(Request::PauseFencing {
                    node: Some(name), ..
                }) if self
                    .hosts
                    .iter()
                    .any(|h| h.name == name && !h.is_member() && !h.is_remote()) =>
                {
                    self.step_over()
                }
                Step::Ask(request) => return self.ask_for_step(None, request),
                Step::Set(node, name, on) => {
                    if let Some(request) = self.attribute_of(node, name, on) {
                        return self.ask_for_step(None, request);
                    }
                    return;
                }
                Step::Unlist(node) => {
                    if let Some(request) = self.unlisted(node) {
                        return self.ask_for_step(None, request);
                    }
                    return;
                }
                Step::Restore(backup) => {
                    if let Some(request) = self.restored(backup) {
                        self.tell(ActualEvent::Overwritten);
                        return self.ask_for_step(None, request);
                    }
                    return;
                }
                Step::AskAt(node, request @ Request::TakeOver { .. }) => {
                    let stuck = (0..self.hosts.len()).find(|n| self.cannot_commit(*n));
                    return self
                        .ask_for_step(stuck.or(self.ahead_of(node)).or(Some(node)), request);
                }
                Step::AskAt(node, request) => return self.ask_for_step(Some(node), request),
                Step::AskBeside(node, request) => {
                    return self.ask_for_step(self.beside(node), request);
                }
            }
        }
    }

    /// Returns whether a node says that it coordinates but can commit nothing, and that a takeover is to be run there.
    fn cannot_commit(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        let view = host
            .daemon
            .as_ref()
            .map(|d| d.core.view(host.now(self.now)));
        host.serves() && !self.universe.is_witness(node) && view.is_some_and(|v| v.cannot_commit)
    }

    /// Returns the node that a refused takeover on this one would name.
    fn ahead_of(&self, node: usize) -> Option<usize> {
        let applied = |n: &usize| {
            let daemon = self.hosts[*n].daemon.as_ref();
            daemon.map(|d| d.core.replicated().applied)
        };
        let own = applied(&node)?;
        let may_lead = |n: &usize| self.hosts[*n].serves() && !self.universe.is_witness(*n);
        let newest = (0..self.hosts.len()).filter(may_lead).max_by_key(applied);
        newest.filter(|n| applied(n) > Some(own))
    }

    /// Returns another working node. If one of them asks for a person, that is where the person goes.
    fn beside(&self, node: usize) -> Option<usize> {
        let others = self
            .hosts
            .iter()
            .enumerate()
            .filter(|(n, h)| *n != node && h.serves());
        let views =
            others.filter_map(|(n, h)| Some((n, h.daemon.as_ref()?.core.view(h.now(self.now)))));
        views
            .min_by_key(|(_, view)| view.alone != Some(Alone::ForPerson))
            .map(|(n, _)| n)
    }

    /// Of two machines that are cut off from each other for good, either may have gone on; the other one is lost.
    fn see_who_went_on(&mut self) {
        let mut full = self.hosts.iter().filter(|h| !h.is_remote());
        let is_pair = full.clone().count() == 2;
        let cut_off = full.position(|h| h.lost == Some(Lost::CutOff));
        let Some(lost) = cut_off.filter(|_| self.healed && is_pair) else {
            return;
        };
        let leads = |host: &Host| {
            let view = host
                .daemon
                .as_ref()
                .map(|d| d.core.view(host.now(self.now)));
            view.is_some_and(|v| v.quorate && v.coordinator.is_some_and(|c| *c == *host.name))
        };
        if leads(&self.hosts[lost]) && !leads(&self.hosts[1 - lost]) {
            self.hosts[1 - lost].lost = self.hosts[lost].lost.take();
            self.move_remotes(1 - lost, lost);
        }
    }

    /// Helps a node that is alone and reports that only a person can tell whether the others are down: switches every lost
    /// voter off for good, and confirms that it is down.
    fn help_the_lonely(&mut self) {
        let at_work = self.hosts.iter().filter(|h| h.serves());
        let mut views = at_work.filter_map(|h| Some(h.daemon.as_ref()?.core.view(h.now(self.now))));
        let takes_over = |s: &Step| matches!(s, Step::AskAt(_, Request::TakeOver { .. }));
        let has_decided = self.steps.iter().any(takes_over);
        if !self.healed || has_decided {
            return;
        }
        let absent = (0..self.hosts.len())
            .find(|node| self.hosts[*node].lost.is_some() && self.concerned(ABSENT).contains(node));
        if absent.is_none() && !views.any(|v| v.alone == Some(Alone::ForPerson)) {
            return;
        }
        let at_work = self.hosts.iter().filter(|h| h.serves());
        let votes = |h: &Host| {
            at_work
                .clone()
                .any(|w| w.log().config().1.votes(h.member.raft_id))
        };
        let is_meant = |node: &usize| {
            let host = &self.hosts[*node];
            host.lost.is_some() && !host.is_remote() && (absent.is_some() || votes(host))
        };
        let lost: Vec<usize> = (0..self.hosts.len()).filter(is_meant).collect();
        let is_at_it = |s: &Step| match s {
            Step::AskBeside(whom, Request::ConfirmDown { .. }) | Step::Do(Deed::TakeAway(whom)) => {
                lost.contains(whom)
            }
            _ => false,
        };
        if self.steps.front().is_some_and(is_at_it) {
            return;
        }
        let later = std::mem::take(&mut self.steps);
        for node in lost {
            self.steps.push_back(Step::Do(Deed::TakeAway(node)));
            self.confirm_down(node);
        }
        self.steps.extend(later);
    }

    /// Orders the takeover that the status advises, once routine work has destroyed the disks of half of the voters. That happens
    /// if a second machine is replaced before the first has its vote, and no rule lets the others go on then (safety.md, 17).
    fn take_over_from_the_replaced(&mut self) {
        let universe = &self.universe;
        let takes_over = |s: &Step| matches!(s, Step::AskAt(_, Request::TakeOver { .. }));
        let may_happen =
            universe.course == Course::Days && universe.plain_majority && universe.nodes > 2;
        if !may_happen || self.steps.iter().any(takes_over) {
            return;
        }
        if let Some(node) = self.advised_takeover() {
            let origin = "root/sim".to_owned();
            // The answer to the step that is put off must not be taken for the takeover's.
            self.asked.retain(|_, asked| asked.purpose != Purpose::Step);
            self.steps
                .push_front(Step::AskAt(node, Request::TakeOver { origin }));
            self.given_up += 1;
            // The takeover holds promotions for the machines that it removes, and their disks can no longer tell.
            for host in self.hosts.iter_mut().filter(|h| !h.is_remote()) {
                host.has_lost_records |= host.log().last().1 == 0;
            }
        }
    }

    /// Returns the node whose status advises a takeover, if the disks of half of its voters are gone.
    pub(crate) fn advised_takeover(&self) -> Option<usize> {
        let lacks_half = |voters: &BTreeSet<_>| {
            let disks = self.hosts.iter().filter(|h| h.log().last().1 > 0);
            2 * disks.filter(|h| voters.contains(&h.member.raft_id)).count() <= voters.len()
        };
        let is_advised = |host: &Host| {
            let mut views = host.daemon.iter().map(|d| d.core.view(host.now(self.now)));
            host.serves()
                && host.log().config().1.voters.iter().any(lacks_half)
                && views.any(|view| matches!(view.takeover, Some(TakeoverView::Removes(_))))
        };
        let node = self.hosts.iter().position(is_advised)?;
        self.ahead_of(node).or(Some(node))
    }

    /// Returns the request that deletes the `<node>` entry of a node, if there is one.
    fn unlisted(&self, node: usize) -> Option<Request> {
        let id = self.entry_of(node)?;
        let xml = format!(r#"<node id="{id}"/>"#);
        Some(change("delete", "nodes", xml))
    }

    /// Returns the request that loads a backup. Apart from the nodes it is the present configuration, so that the administrator
    /// need not write all changes since again.
    fn restored(&self, backup: Backup) -> Option<Request> {
        let leads = self.hosts.iter().find(|h| h.coordinates())?;
        let mut cib = leads.daemon.as_ref()?.core.configuration().clone();
        let without = backup.without.map(|node| &*self.hosts[node].name);
        let nodes = cib.child_mut("configuration")?.child_mut("nodes")?;
        nodes.retain_children(|n| without.is_some_and(|w| n.attr("uname") != Some(w)));
        let section = if backup.is_whole {
            "all"
        } else {
            "configuration"
        };
        if backup.is_whole {
            let before: u32 = cib.attr("admin_epoch")?.parse().ok()?;
            cib.set_attr("admin_epoch", (before + 1).to_string());
        }
        Some(change("replace", section, cib.to_xml_compact()))
    }

    fn ask_for_step(&mut self, node: Option<usize>, request: Request) {
        if self.asked.values().any(|a| a.purpose == Purpose::Step) {
            return;
        }
        if let Some(node) = node.or_else(|| self.any_at_work()) {
            self.ask_at(node, request, Purpose::Step);
        }
    }

    /// Returns a node for the next request that is not known to be lost.
    fn any_at_work(&mut self) -> Option<usize> {
        let hosts = self.hosts.iter().enumerate();
        let at_work = hosts.filter(|(_, h)| h.daemon.is_some() && h.serves());
        let at_work: Vec<usize> = at_work.map(|(node, _)| node).collect();
        self.rng.pick(&at_work).copied()
    }

    /// Removes the first step. The next one gets its own time limit.
    fn step_over(&mut self) {
        self.steps.pop_front();
        self.tell(ActualEvent::Healed);
    }

    /// Handles the acknowledgement of the first step, which was requested at `asked_ms`.
    pub(crate) fn step_done(&mut self, asked_ms: u64, response: &Response) {
        if let Some(Step::Ask(Request::PauseFencing { node, for_ms, .. })) = self.steps.front() {
            let until_ms = (asked_ms + for_ms).saturating_sub(CLOCKS_DIFFER_MS);
            self.fencing_pause = Some((node.clone(), until_ms));
        }
        if let Some(Step::Restore(_)) = self.steps.front() {
            self.tell(ActualEvent::Overwritten);
        }
        if let Response::Joined {
            member, members, ..
        } = response
            && let Some(Step::AskBeside(node, Request::Join { key, .. })) = self.steps.front()
        {
            let node = *node;
            self.take_identity(node, member.clone(), key.clone());
            self.hosts[node].note_members(members);
            // As a real join does, this brings the members' keys along. The log may arrive in pieces that do not have them yet.
            let logs = self.hosts.iter().filter(|h| h.is_member()).map(Host::log);
            let list = logs.max_by_key(|log| log.last()).map(|log| log.state());
            self.hosts[node].credentials.first = list.map(Arc::new);
        }
        self.step_over();
    }

    fn by_hand(&mut self, deed: Deed) {
        match deed {
            Deed::KeepStopped(node) => self.hosts[node].away = true,
            Deed::Start(node) => {
                self.hosts[node].away = false;
                self.start_soon(node, 500);
            }
            Deed::Restart(node) => self.crash_daemon(node, "restarted"),
            Deed::PowerOff(node) => self.power_off(node, "by hand"),
            Deed::TakeAway(node) => {
                self.hosts[node].lost = Some(Lost::Dead);
                self.power_off(node, "taken away");
                // The machine is not confirmed as down, because nobody has checked that.
                let place = self.hosts[node].place();
                self.tell(ActualEvent::ProvenDown(place));
            }
            Deed::PowerOn(node) => {
                self.hosts[node].away = false;
                self.switch_on(node);
            }
            Deed::Replace(node) => {
                if self.hosts[node].power == Power::On {
                    self.power_off(node, "taken away");
                }
                let place = self.hosts[node].place();
                self.tell(ActualEvent::ProvenDown(place));
                self.hosts[node].forget_everything();
            }
            Deed::EmptyRun(node) => {
                self.crash_daemon(node, "its run directory was emptied");
                self.hosts[node].empty_run();
            }
            Deed::BootCopy(node) => self.boot_copy(node, !self.now.is_multiple_of(3)),
            Deed::EndCopy => {
                if let Some(copy) = self.hosts.iter().position(|h| h.copy) {
                    self.power_off(copy, "the copy is switched off");
                }
            }
            Deed::GiveUpLost => {
                self.tell(ActualEvent::GivenUp);
            }
            // Never flip bits on two nodes for the same entry: no node might be left with the right configuration.
            Deed::FlipBit(node) => {
                let hosts = self.hosts.iter_mut().enumerate();
                hosts.for_each(|(n, host)| host.flips = n == node);
            }
            Deed::CutOff(node, lasts_ms) => self.isolate(node, lasts_ms),
            Deed::Purge(node, purged) => self.hosts[node].purged = purged,
        }
    }
}
