//! Resource agents: how long they take, whether they fail, and what is really active.
//!
//! Like real agents, they identify what is running by their parameters: stopping with another address than the one used for the
//! start finds nothing to do and succeeds.

use crate::{
    actual_events::{ActualEvent, Place},
    clients::Purpose,
    host::{Host, Power},
    wanted::{CONNECTS, Kind, RELOADS},
    world::{Event, World},
};
use crmd_core::{
    command::ExecId,
    input::{AgentOutcome, ExecStatus, Input},
};
use protocol::{
    action::AgentAction,
    copies::{self, Report, State},
    request::Request,
};

/// A running service: a resource, and the address it was started with.
pub(crate) type Service = (String, String);

/// The state of a running service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Activity {
    /// Whether it is promoted.
    pub promoted: bool,
    /// Whether it has the data that was written to the promoted instance. A new instance is empty.
    pub full: bool,
}

/// A running agent.
#[derive(Clone, Debug)]
pub(crate) struct Exec {
    exec: ExecId,
    /// Run of the daemon that waits for it.
    epoch: u64,
    pub action: AgentAction,
    began_ms: u64,
    end: End,
    /// For a migration: its target, in the life that it had at the beginning.
    target: Option<Place>,
}

/// How an action will end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Well,
    Failing,
    AtDeadline,
    Killed,
    /// The resource was stopped at the migration target.
    SentBack,
}

const OCF_NOT_INSTALLED: i32 = 5;
const OCF_NOT_RUNNING: i32 = 7;
const OCF_RUNNING_PROMOTED: i32 = 8;

/// Time after its start within which a daemon learns what the others are running.
const LEARNS_MS: u64 = 1_000;

/// The pause between two looks of a connection at its node.
const LOOKS_AGAIN_MS: u64 = 100;

impl World<'_> {
    /// Starts an agent's action.
    pub(crate) fn run_agent(&mut self, node: usize, exec: ExecId, action: AgentAction) {
        let Some(epoch) = self.hosts[node].epoch() else {
            return;
        };
        let (end, took_ms) = match self.slow_ms(&action) {
            Some(took_ms) => (End::Well, took_ms),
            None => self.fate(&action),
        };
        let end = match self.meets_broken_agent(node, &action)
            || self.is_probe_or_stop_that_must_fail(&action)
        {
            true => End::Failing,
            false => end,
        };
        self.tell_call(node, &action, None);
        if self.is_alone(&action.resource) {
            self.begins(node, &action);
        }
        if action.operation == "start" && action.kind != CONNECTS {
            self.set_active(node, service(&action), true);
            self.follow_machines();
        }
        self.score(node, &action);
        let starts = action.operation == "start" && self.is_alone(&action.resource);
        let started = starts.then(|| action.resource.clone());
        let run = self.fresh();
        let began_ms = self.now;
        let running = Exec {
            target: self.target_of(&action).map(|n| self.hosts[n].place()),
            exec,
            epoch,
            action,
            began_ms,
            end,
        };
        self.hosts[node].execs.insert(run, running);
        let boots = self.hosts[node].boots;
        self.after(took_ms, Event::AgentEnds { node, boots, run });
        if let Some(resource) = started {
            self.forget_start(node, &resource);
            self.cut_start(node);
        }
    }

    /// Sets the promotion score like real database agents do: every running instance gets the same one.
    fn score(&mut self, node: usize, action: &AgentAction) {
        let value = match action.operation.as_str() {
            "start" => Some("100".to_owned()),
            "monitor" if self.hosts[node].active.contains_key(&service(action)) => {
                Some("100".to_owned())
            }
            "stop" => None,
            _ => return,
        };
        let (resource, _) = service(action);
        let value = value.filter(|_| !self.knows_its_copy_is_empty(node, &resource));
        if self.keeping(&resource).is_some() {
            self.set_score(node, &resource, &action.operation);
        } else if self.is_database(&resource) {
            let request = Request::Attribute {
                node: self.hosts[node].name.clone(),
                name: format!("master-{resource}"),
                value,
            };
            self.ask_at(node, request, Purpose::Agent);
        }
    }

    /// Whether this is one of our own databases, and its copy on `node` lacks the data that a running copy on another node has. Our
    /// agents compare their copies, and give such a copy no promotion score.
    fn knows_its_copy_is_empty(&self, node: usize, resource: &str) -> bool {
        let has_data = |host: &Host| {
            let mut active = host.active.iter();
            active.any(|((id, _), copy)| id == resource && copy.full)
        };
        crate::slow::OUR_DATABASES.contains(&resource)
            && !has_data(&self.hosts[node])
            && self.hosts.iter().any(has_data)
    }

    fn is_database(&self, resource: &str) -> bool {
        self.wanted
            .iter()
            .any(|r| r.kind == Kind::Database && r.id == resource)
    }

    /// Tells the checkers about an action that may start a resource.
    fn begins(&mut self, node: usize, action: &AgentAction) {
        let (place, resource) = (self.hosts[node].place(), action.resource.clone());
        let silent_ms = self.now - self.hosts[node].heard_ms;
        let brings_up = ["start", "promote", "migrate_from"].contains(&action.operation.as_str());
        if brings_up && self.universe.is_witness(node) {
            let what = format!("{} is started on a witness", action.resource);
            let node = place.0.clone();
            self.tell(ActualEvent::Panicked { node, what });
        }
        if brings_up && silent_ms > self.universe.longest_silence_ms() && self.needs_others(node) {
            self.tell(ActualEvent::BroughtUpUnheard {
                place: place.clone(),
                resource: resource.clone(),
                silent_ms,
            });
        }
        if let Some(to) = self.destination(node, action) {
            let resource = resource.clone();
            self.tell(ActualEvent::Moves { to, resource });
        }
        self.tell(ActualEvent::Began {
            place,
            resource,
            operation: action.operation.clone(),
        });
    }

    /// Returns whether this node needs others for a majority, according to the committed voters.
    fn needs_others(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        let raft = host.daemon.as_ref().map(|d| &d.raft);
        raft.is_some_and(|r| {
            let store = r.store();
            let agreed = store.config_at(store.committed);
            !agreed.is_quorum(|id| id == host.member.raft_id)
        })
    }

    fn target_of(&self, action: &AgentAction) -> Option<usize> {
        let target = action.parameters.get("CRM_meta_migrate_target")?;
        self.index(target)
            .filter(|_| action.operation == "migrate_to")
    }

    /// Returns the node that a resource is migrating to, if it can be reached.
    fn destination(&self, from: usize, action: &AgentAction) -> Option<Place> {
        let node = self.target_of(action)?;
        let reached = self.net.both_ways(from, node);
        reached.then(|| self.hosts[node].place())
    }

    fn fate(&mut self, action: &AgentAction) -> (End, u64) {
        let usual_ms = match action.operation.as_str() {
            "monitor" => self.rng.range(5, 60),
            _ if !self.healed && self.rng.chance(self.universe.agent_slow_permille) => {
                self.rng.range(1_500, 12_000).min(3 * action.timeout_ms / 4)
            }
            "stop" => self.rng.range(20, 400),
            _ => self.rng.range(20, 700),
        };
        let may_fail = action.class != "stonith" && !self.healed;
        let hangs = self.rng.chance(self.universe.agent_hangs_permille);
        let fails = self.rng.chance(self.universe.agent_fails_permille);
        if may_fail && hangs {
            return (End::AtDeadline, action.timeout_ms);
        }
        if may_fail && fails {
            return (End::Failing, usual_ms);
        }
        if usual_ms > action.timeout_ms {
            return (End::AtDeadline, action.timeout_ms);
        }
        (End::Well, usual_ms)
    }

    /// Returns whether a running agent will fail. Failures cleared before that have to be cleared again.
    pub(crate) fn something_will_fail(&self) -> bool {
        let mut running = self.hosts.iter().flat_map(|h| h.execs.values());
        running.any(|e| e.end != End::Well)
    }

    /// Kills a running action with its process group.
    pub(crate) fn kill_agent(&mut self, node: usize, exec: ExecId) {
        let host = &mut self.hosts[node];
        let epoch = host.epoch();
        let mut running = host.execs.iter_mut();
        let found = running.find(|(_, e)| e.exec == exec && Some(e.epoch) == epoch);
        if let Some((run, running)) = found {
            running.end = End::Killed;
            let (run, boots) = (*run, host.boots);
            self.after(2, Event::AgentEnds { node, boots, run });
        }
    }

    /// Handles agents of an earlier run as the shell does before it starts the core: kills some, and waits for the others.
    pub(crate) fn end_orphans(&mut self, node: usize) {
        let runs: Vec<u64> = self.hosts[node].execs.keys().copied().collect();
        for run in runs {
            if self.rng.chance(500) {
                if let Some(exec) = self.hosts[node].execs.get_mut(&run) {
                    exec.end = End::Killed;
                }
                self.agent_ends(node, run);
            }
        }
    }

    /// Ends an agent's action.
    pub(crate) fn agent_ends(&mut self, node: usize, run: u64) {
        let Some(mut running) = self.hosts[node].execs.remove(&run) else {
            return;
        };
        if self.is_connecting(node, &running) {
            // The next daemon would end it.
            let is_orphan = self.hosts[node].epoch() != Some(running.epoch);
            if !is_orphan && self.now < running.began_ms + running.action.timeout_ms * 9 / 10 {
                let boots = self.hosts[node].boots;
                self.hosts[node].execs.insert(run, running);
                return self.after(LOOKS_AGAIN_MS, Event::AgentEnds { node, boots, run });
            }
            running.end = End::Failing;
        }
        let (rc, status) = self.effect(node, &running);
        self.follow_machines();
        let Exec {
            exec,
            epoch,
            action,
            began_ms,
            ..
        } = running;
        let heard = self.hosts[node].epoch() == Some(epoch);
        self.tell_call(node, &action, Some(heard && rc == 0));
        self.failed_starts += u64::from(action.operation == "start" && rc != 0);
        let observed = (heard && self.is_in_memory(&action.resource)).then(|| action.clone());
        if self.is_alone(&action.resource) {
            let place = self.hosts[node].place();
            self.tell(ActualEvent::Ended {
                place,
                resource: action.resource,
                operation: action.operation,
                rc: (heard && status == ExecStatus::Done).then_some(rc),
            });
        }
        if !heard {
            return;
        }
        let outcome = AgentOutcome {
            rc,
            status,
            reason: crate::odd_text::reason(self.now),
            started_wall_s: self.hosts[node].now(began_ms).wall_s,
            exec_ms: self.now - began_ms,
            queue_ms: 0,
        };
        self.input(node, Input::AgentDone { exec, outcome });
        if let Some(action) = observed {
            self.observe(node, &action, rc);
        }
    }

    /// Returns whether an action is the start of a connection that still waits for its node.
    fn is_connecting(&mut self, node: usize, running: &Exec) -> bool {
        let action = &running.action;
        action.kind == CONNECTS
            && action.operation == "start"
            && running.end == End::Well
            && !self.connects(node, action)
    }

    /// Reports the state of a copy after the same operations as crmd does for Redis.
    fn observe(&mut self, node: usize, action: &AgentAction, rc: i32) {
        let service = self.meant(node, action);
        let told = |name| action.parameters.get(name).map(String::as_str);
        let is_told_of_a_primary = told("CRM_meta_notify_type") == Some("post")
            && told("CRM_meta_notify_operation") == Some("promote");
        let state = match (&*action.operation, rc) {
            ("stop", _) => None,
            ("notify", _) if !is_told_of_a_primary => return,
            ("start" | "monitor" | "promote" | "demote", 0 | OCF_RUNNING_PROMOTED)
            | ("notify", _) => {
                self.hosts[node]
                    .active
                    .get(&service)
                    .map(|copy| match copy.promoted {
                        true => State::Primary,
                        false if copy.full && self.reaches_primary(node, &service) => {
                            State::Asynchronous
                        }
                        false => State::Waiting,
                    })
            }
            _ => return,
        };
        let request = Request::Attribute {
            node: self.hosts[node].name.clone(),
            name: copies::attribute(&service.0),
            value: state.map(|state| Report::of(state).to_value()),
        };
        self.ask_at(node, request, Purpose::Agent);
    }

    /// Whether an instance belongs to a database that keeps nothing on disk.
    fn is_in_memory(&self, instance: &str) -> bool {
        let resource = instance.split(':').next().unwrap_or(instance);
        self.is_database(resource) && self.keeping(resource).is_none()
    }

    /// Applies the effect of an action to the resource, and returns its result.
    fn effect(&mut self, node: usize, running: &Exec) -> (i32, ExecStatus) {
        let action = &running.action;
        let well = running.end == End::Well;
        let done = well || running.end != End::SentBack && self.rng.chance(500);
        let probes = action.operation == "monitor" && action.interval_ms == 0;
        // A connection's agent is our own. A machine whose probe fails has failed, which is no routine work for its guest.
        let is_purged = self.hosts[node].purged
            && action.kind != CONNECTS
            && !self.is_machine(&action.resource);
        if probes && is_purged {
            return (OCF_NOT_INSTALLED, ExecStatus::Done);
        }
        let service = self.meant(node, action);
        if probes
            && self.is_database(&service.0)
            && !action.parameters.contains_key("CRM_meta_promoted_max")
        {
            // As Debian's agent for PostgreSQL does if it is not told that it is promotable.
            return (OCF_NOT_RUNNING, ExecStatus::Done);
        }
        // A connection is only a file on its member.
        let is_file = action.kind == CONNECTS;
        match action.operation.as_str() {
            "start" | "migrate_from" if is_file && well => self.set_active(node, service, true),
            "migrate_to" if is_file && done => self.set_active(node, service, false),
            "start" if !done => self.set_active(node, service, false),
            "start" | "notify" => self.copy(node, &service),
            "stop" if done => {
                self.send_back(node, &service);
                self.set_active(node, service, false);
            }
            "reload" | "reload-agent" if well => self.reload(node, self::service(action)),
            "migrate_to" if done => {
                // What was received so far does not survive a boot of the target.
                let target = self.target_of(action).map(|n| self.hosts[n].place());
                let moved = target == running.target && self.migrate(node, &service, action);
                if !moved {
                    return (1, ExecStatus::Done);
                }
            }
            "promote" | "demote" if !self.hosts[node].active.contains_key(&service) => {
                return (OCF_NOT_RUNNING, ExecStatus::Done);
            }
            "promote" if !self.is_promotable(node, &service.0) => return (1, ExecStatus::Done),
            "promote" if well => self.promote(node, &service),
            "demote" if well => {
                if let Some(a) = self.hosts[node].active.get_mut(&service) {
                    a.promoted = false;
                }
                self.tell_promoted(node, &service, false);
            }
            "migrate_from" | "monitor" if well => {
                let requested = self::service(action);
                if probes && service != requested && self.hosts[node].active.contains_key(&service)
                {
                    // Probing with another address means that the administrator has given the running service that address by
                    // hand.
                    self.reload(node, requested.clone());
                }
                let service = self.meant(node, action);
                self.copy(node, &service);
                return (self.monitor(node, &service), ExecStatus::Done);
            }
            _ => {}
        }
        match running.end {
            End::Well => (0, ExecStatus::Done),
            End::Failing | End::SentBack => (1, ExecStatus::Done),
            End::AtDeadline => (1, ExecStatus::TimedOut),
            End::Killed => (1, ExecStatus::Cancelled),
        }
    }

    /// Returns the service that an action applies to. An agent that can reload finds the running service although its address was
    /// changed.
    fn meant(&self, node: usize, action: &AgentAction) -> Service {
        let service = service(action);
        let mut active = self.hosts[node].active.keys();
        let same = |t: &&Service| t.0 == service.0 && action.kind == RELOADS;
        active.find(same).cloned().unwrap_or(service)
    }

    /// Promotes an instance. From now on it is written to, and the others copy its data.
    fn promote(&mut self, node: usize, service: &Service) {
        let others = self.hosts.iter().enumerate().filter(|(n, _)| *n != node);
        let mut others =
            others.filter(|(n, h)| h.power == Power::On && self.net.both_ways(node, *n));
        let full = others.find(|(_, h)| h.active.get(service).is_some_and(|a| a.full));
        let full = full.map(|(_, h)| h.name.clone());
        let lost_ms = self.hosts[node].lost_promotions.get(&service.0);
        let heard = self.hosts.iter().enumerate();
        // A remote node gets no statuses, so it knows of no promotion elsewhere.
        let heard = heard.filter(|(n, h)| !h.is_remote() && self.net.both_ways(node, *n));
        let mut daemons = heard.filter_map(|(_, h)| h.daemon.as_ref());
        // This counts only if a daemon is still running that knew about the promotion and can report it.
        let was_lost =
            lost_ms.is_some_and(|lost_ms| daemons.any(|d| d.since_ms + LEARNS_MS < *lost_ms));
        for host in &mut self.hosts {
            host.lost_promotions.remove(&service.0);
        }
        let Some(a) = self.hosts[node].active.get_mut(service) else {
            return;
        };
        // All running instances have the same score, so a clean-up during the faults may get any of them promoted, as with
        // Pacemaker.
        let is_empty = was_lost && !a.full && !self.healed;
        (a.promoted, a.full) = (true, true);
        self.tell_promoted(node, service, true);
        if self.keeping(&service.0).is_some() {
            self.tell_primary(node, &service.0);
        }
        if let Some(full) = full.filter(|_| is_empty) {
            let (resource, place) = (service.0.clone(), self.hosts[node].place());
            self.tell(ActualEvent::EmptyPromoted {
                place,
                resource,
                full,
            });
        }
    }

    /// Copies the data of the promoted instance, if it can be reached.
    fn copy(&mut self, node: usize, service: &Service) {
        let source = self.reaches_primary(node, service);
        if let Some(a) = self.hosts[node].active.get_mut(service).filter(|_| source) {
            a.full = true;
        }
    }

    fn reaches_primary(&self, node: usize, service: &Service) -> bool {
        self.hosts.iter().enumerate().any(|(n, h)| {
            let promoted = h.active.get(service).is_some_and(|a| a.promoted);
            promoted && n != node && h.power == Power::On && self.net.both_ways(node, n)
        })
    }

    fn monitor(&self, node: usize, service: &Service) -> i32 {
        match self.hosts[node].active.get(service) {
            None => OCF_NOT_RUNNING,
            Some(a) if a.promoted => OCF_RUNNING_PROMOTED,
            Some(_) => 0,
        }
    }

    /// Reports a promotion like an active resource, because only one instance may be promoted.
    fn tell_promoted(&mut self, node: usize, (resource, _): &Service, promoted: bool) {
        let resource = format!("the promoted {resource}");
        self.tell_active(node, (resource, String::new()), promoted);
    }

    /// Changes the parameters of a running service. It keeps its role.
    fn reload(&mut self, node: usize, new: Service) {
        let active = self.hosts[node].active.iter();
        let old = active.filter(|((resource, _), _)| *resource == new.0);
        let old: Vec<_> = old.map(|(service, a)| (service.clone(), *a)).collect();
        for (service, _) in &old {
            self.set_active(node, service.clone(), false);
        }
        self.set_active(node, new.clone(), true);
        let promoted = old.iter().any(|(_, a)| a.promoted);
        if let (Some(a), Some((_, before))) = (self.hosts[node].active.get_mut(&new), old.first()) {
            *a = *before;
        }
        if promoted {
            self.tell_promoted(node, &new, true);
        }
    }

    /// Migrates a service, if it is running here and the target can be reached.
    fn migrate(&mut self, node: usize, service: &Service, action: &AgentAction) -> bool {
        let target = action.parameters.get("CRM_meta_migrate_target");
        let target = target.and_then(|t| self.index(t));
        // The migration uses the same network.
        let there =
            target.filter(|t| self.hosts[*t].power == Power::On && self.net.both_ways(node, *t));
        let here = self.hosts[node].active.contains_key(service);
        let (Some(there), true) = (there, here) else {
            return false;
        };
        self.set_active(node, service.clone(), false);
        self.set_active(there, service.clone(), true);
        self.pause_migrated(&service.0);
        true
    }

    /// Stops a service at the target of a running migration. As with hypervisors, this cancels the migration, and it keeps
    /// running at the source.
    fn send_back(&mut self, node: usize, service: &Service) {
        let name = self.hosts[node].name.clone();
        for exec in self.hosts.iter_mut().flat_map(|h| h.execs.values_mut()) {
            let target = exec.action.parameters.get("CRM_meta_migrate_target");
            let comes =
                exec.action.operation == "migrate_to" && target.is_some_and(|t| **t == *name);
            if comes && exec.action.kind != CONNECTS && self::service(&exec.action).0 == service.0 {
                exec.end = End::SentBack;
            }
        }
    }

    fn set_active(&mut self, node: usize, service: Service, active: bool) {
        let was = self.hosts[node].active.contains_key(&service);
        if active {
            let activity = self.hosts[node].active.entry(service.clone());
            activity.or_default();
        } else if let Some(a) = self.hosts[node].active.remove(&service)
            && a.promoted
        {
            self.tell_promoted(node, &service, false);
        }
        if active != was && self.is_alone(&service.0) {
            self.tell_active(node, service, active);
        }
    }

    /// Reports starts and ends of services that may be active in one place only.
    fn tell_active(&mut self, node: usize, (resource, form): Service, active: bool) {
        let place = self.hosts[node].place();
        self.tell(match active {
            true => ActualEvent::Active {
                place,
                resource,
                form,
            },
            false => ActualEvent::Inactive {
                place,
                resource,
                form,
            },
        });
    }

    /// Tells the checkers what runs on a machine that can write again.
    pub(crate) fn tell_all_active(&mut self, node: usize) {
        for (service, activity) in self.hosts[node].active.clone() {
            if activity.promoted {
                self.tell_promoted(node, &service, true);
            }
            if self.is_alone(&service.0) {
                self.tell_active(node, service, true);
            }
        }
    }

    /// Lets a resource fail by itself.
    pub(crate) fn crash_resource(&mut self, node: usize, service: Service) {
        self.set_active(node, service, false);
        self.follow_machines();
    }

    /// Returns whether a resource may be active in one place only. Not for a fence device: its "start" only registers it.
    /// Nor for a connection, which is only a file, and so does not wait for the fencing of its member.
    pub(crate) fn is_alone(&self, resource: &str) -> bool {
        let mut wanted = self.wanted.iter();
        wanted.any(|r| r.id == resource && !r.kind.is_everywhere() && r.kind != Kind::Connection)
    }
}

/// Returns the service that an action names: the resource and the address.
fn service(action: &AgentAction) -> Service {
    let address = action.parameters.get("address");
    let resource = action.resource.split(':').next().unwrap_or_default();
    (resource.to_owned(), address.cloned().unwrap_or_default())
}
