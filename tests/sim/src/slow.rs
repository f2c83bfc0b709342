//! A site whose services take minutes to start, stop, promote, demote and migrate, beside two quick ones that need none of them.
//!
//! People work on the slow ones while machines fail, one at a time, and while orders and reports are delayed.

mod site;

pub(crate) use site::{OUR_DATABASES, TIMEOUT_S, resources};

use crate::{
    actual_events::{ActualEvent, Call, Role},
    admin::Step,
    character::Twist,
    clients::Purpose,
    configuration::change,
    faults::Undo,
    host::Power,
    omissions,
    wanted::Kind,
    world::{Event, World},
};
use protocol::{action::AgentAction, request::Request};

/// How long the faults and the work last.
pub(crate) const LASTS_MS: u64 = 200_000;
/// The shortest and the longest time of a slow operation.
const SLOW_MS: (u64, u64) = (15_000, 150_000);
/// The longest delay of orders and reports. The coordinator does not give up on a node for that.
const DELAY_MS: u64 = 1_100;

/// Something that happens to the site.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Incident {
    /// Somebody works on a slow service, or it fails.
    Work,
    /// A quick service fails, or news makes the last decision out of date.
    News,
    /// A machine or its daemon fails.
    Loss,
    /// An instance of one of the clones that are related to nothing crashes.
    InstanceCrash,
    /// One of our own databases is banned from a node until the faults end.
    Ban(&'static str),
}

impl World<'_> {
    pub(crate) fn has_slow_site(&self) -> bool {
        self.universe.twist == Twist::SlowOperations
    }

    /// Adds the constraints to the administrator's first steps.
    pub(crate) fn set_up_slow_site(&mut self) {
        if !self.has_slow_site() {
            return;
        }
        // With a rule left out, the site might never get as far as its incidents.
        omissions::omit_in_cores(None);
        let guests = self.hosts.iter().filter(|host| host.is_guest());
        let guests = Vec::from_iter(guests.map(|host| host.name.clone()));
        // Nothing may start before its constraints are there.
        let held = |on| Step::Ask(crate::days::option("stop-all-resources", on));
        let resumes = |step: &Step| matches!(step, Step::Ask(Request::Cib(it)) if it.xml.contains("stop-all-resources"));
        self.steps.retain(|step| !resumes(step));
        self.steps.push_front(held("true"));
        // They replace the preferences for the remote nodes, which are set afterwards.
        let locates = |step: &Step| matches!(step, Step::Ask(Request::Cib(it)) if it.section.as_deref() == Some("constraints"));
        let at = self
            .steps
            .iter()
            .position(locates)
            .unwrap_or(self.steps.len());
        for request in site::configuration(&guests) {
            self.steps.insert(at, Step::Ask(request));
        }
        if site::shares(&self.universe) {
            let members = Vec::from_iter(self.hosts.iter().map(|host| host.name.clone()));
            let labels = (0..members.len()).map(|node| Step::Set(node, site::LABEL, false));
            self.steps.extend(labels);
            self.steps.extend(site::shared(&members).map(Step::Ask));
        }
        self.steps.push_back(held("false"));
    }

    /// Tells the checkers what must hold from now on, and plans the incidents.
    pub(crate) fn plan_incidents(&mut self) {
        omissions::omit_in_cores(omissions::omitted());
        for event in site::promises(&self.universe) {
            self.tell(event);
        }
        // Otherwise their writes would lead to all the decisions that the coordinator must think of by itself.
        self.clients = self.rng.chance(300);
        let pauses = [
            (Incident::Work, 4_000, 25_000),
            (Incident::News, 3_000, 30_000),
            (Incident::Loss, 45_000, 90_000),
            (Incident::InstanceCrash, 4_000, 25_000),
        ];
        for database in OUR_DATABASES {
            let at_ms = self.rng.below(LASTS_MS / 2);
            self.after(at_ms, Event::Incident(Incident::Ban(database)));
        }
        for (incident, least_ms, most_ms) in pauses {
            let mut at_ms = self.rng.below(most_ms / 2);
            while at_ms < LASTS_MS - 20_000 {
                self.after(at_ms, Event::Incident(incident));
                at_ms += self.rng.range(least_ms, most_ms);
            }
        }
    }

    pub(crate) fn incident(&mut self, incident: Incident) {
        self.statistics.faults += 1;
        self.note(None, format_args!("incident: {incident:?}"));
        if self.rng.chance(400) {
            self.delay_messages();
        }
        match incident {
            Incident::Work => self.work_on_slow_service(),
            Incident::News => self.bring_news(),
            Incident::Loss => self.lose_machine(),
            Incident::InstanceCrash => {
                let clones = [site::PLAIN_CLONE, OUR_DATABASES[0], OUR_DATABASES[1]];
                let clone = clones[self.rng.index(clones.len())];
                self.crash_anywhere(clone);
            }
            Incident::Ban(database) => {
                let node = self.hosts[self.rng.index(self.universe.nodes)].name.clone();
                self.ask(
                    site::locate_database(database, &node, "-INFINITY"),
                    Purpose::Noise,
                );
                let resource = database.to_owned();
                self.tell(ActualEvent::Banned { resource, node });
            }
        }
    }

    /// Delays the orders to some nodes and the reports from some, but no heartbeat.
    fn delay_messages(&mut self) {
        let lasts_ms = self.rng.range(2_000, 8_000);
        let count = self.hosts.len();
        for (from, to) in (0..count).flat_map(|from| (0..count).map(move |to| (from, to))) {
            if self.rng.chance(500) {
                let by_ms = self.rng.range(100, DELAY_MS);
                self.net.hold_back(from, to, by_ms, self.now + lasts_ms);
            }
        }
    }

    fn work_on_slow_service(&mut self) {
        // Our own databases have incidents of their own.
        let slow = self
            .wanted
            .iter()
            .filter(|r| site::is_slow(r) && !OUR_DATABASES.contains(&&*r.id));
        let slow = Vec::from_iter(slow.cloned());
        let Some(resource) = self.rng.pick(&slow).cloned() else {
            return;
        };
        let node = self.rng.index(self.universe.machines());
        match self.rng.below(10) {
            _ if resource.node.is_some() || resource.kind == Kind::Migrates => {
                let member = self.rng.index(self.universe.nodes);
                self.ask(self.preferred(&resource.id, member), Purpose::Noise);
            }
            0..3 => self.crash_anywhere(&resource.id),
            3..6 if resource.kind == Kind::Database => {
                let request = site::prefer_primary(&self.hosts[node].name);
                self.ask(request, Purpose::Noise);
            }
            3..6 => self.ask(self.preferred(&resource.id, node), Purpose::Noise),
            6 => {
                let (event, request) = site::deletion();
                self.tell(event);
                self.ask(request, Purpose::Noise);
            }
            _ => {
                let which = self.wanted.iter_mut().find(|r| r.id == resource.id);
                let restart = which.map(|it| {
                    it.address += 1;
                    it.readdress()
                });
                restart
                    .into_iter()
                    .for_each(|it| self.ask(it, Purpose::Noise));
            }
        }
    }

    fn bring_news(&mut self) {
        let quick = site::QUICK[self.rng.index(site::QUICK.len())];
        let node = self.rng.index(self.universe.nodes);
        match self.rng.below(4) {
            0 | 1 => self.crash_anywhere(quick),
            2 => self.ask(self.preferred(quick, node), Purpose::Noise),
            _ => {
                let pair = format!(r#"<nvpair id="news" name="news" value="{}"/>"#, self.now);
                let set =
                    format!(r#"<cluster_property_set id="all-news">{pair}</cluster_property_set>"#);
                self.ask(change("modify", "crm_config", set), Purpose::Noise);
            }
        }
    }

    fn crash_anywhere(&mut self, resource: &str) {
        let all = self.hosts.iter().enumerate().flat_map(|(node, host)| {
            let here = host.active.keys().filter(|(id, _)| id == resource);
            here.map(move |service| (node, service.clone()))
        });
        let idle = |(node, _): &(usize, _)| {
            let mut execs = self.hosts[*node].execs.values();
            !execs.any(|exec| exec.action.resource == resource)
        };
        let all = Vec::from_iter(all.filter(idle));
        if let Some((node, service)) = self.rng.pick(&all).cloned() {
            self.note(Some(node), format_args!("{resource} dies"));
            let (place, resource) = (self.hosts[node].place(), service.0.clone());
            self.tell(ActualEvent::Crashed { place, resource });
            self.crash_resource(node, service);
        }
    }

    /// Lets a machine fail if all others run, so that the cluster keeps its quorum.
    fn lose_machine(&mut self) {
        let node = self.victim();
        let mut members = self.hosts.iter().filter(|host| !host.is_remote());
        let host = &self.hosts[node];
        if !members.all(|it| it.daemon.is_some()) || host.power == Power::Off || host.is_guest() {
            return;
        }
        self.tell(ActualEvent::Fails(host.name.clone()));
        if self.rng.chance(300) {
            return self.crash_daemon(node, "fault");
        }
        self.power_off(node, "power loss");
        self.after(20_000, Event::Undo(Undo::SwitchOn(node)));
    }

    /// Returns how long an action takes, if it is a slow one.
    pub(crate) fn slow_ms(&mut self, action: &AgentAction) -> Option<u64> {
        if !self.has_slow_site() || self.healed {
            return None;
        }
        let mut wanted = self.wanted.iter();
        let resource = wanted.find(|r| r.id == action.resource && site::is_slow(r))?;
        let permille = match &*action.operation {
            // The stop of a machine is the fencing of its guest, for which all starts wait.
            "stop" if resource.node.is_some() => 0,
            "monitor" if action.interval_ms > 0 || resource.node.is_some() => 0,
            // Every start of a clone waits for the clone's probes on all nodes.
            "monitor" if resource.id == site::PLAIN_CLONE => 0,
            "monitor" | "notify" => 40,
            "stop" if OUR_DATABASES.contains(&&*resource.id) => 600,
            _ if OUR_DATABASES.contains(&&*resource.id) => 50,
            _ => 300,
        };
        self.rng.chance(permille).then(|| {
            let most_ms = self.rng.range(SLOW_MS.0, SLOW_MS.1);
            self.rng.range(SLOW_MS.0, most_ms)
        })
    }

    /// Has the administrator lift the bans of our own databases.
    pub(crate) fn lift_database_bans(&mut self) {
        let node = &self.hosts[0].name;
        let requests = OUR_DATABASES.map(|database| site::locate_database(database, node, "0"));
        self.steps.extend(requests.map(Step::Ask));
    }

    /// Lets the slow operations end soon.
    pub(crate) fn hurry_agents(&mut self) {
        for node in 0..self.hosts.len() {
            let (boots, runs) = (self.hosts[node].boots, self.hosts[node].execs.keys());
            for run in Vec::from_iter(runs.copied()) {
                let took_ms = self.rng.below(3_000);
                self.after(took_ms, Event::AgentEnds { node, boots, run });
            }
        }
    }

    /// Tells the checkers that an agent is called, or has returned with or without success.
    pub(crate) fn tell_call(&mut self, node: usize, action: &AgentAction, result: Option<bool>) {
        if !self.has_slow_site() || action.interval_ms > 0 {
            return;
        }
        let meta = |name: &str| action.parameters.get(&format!("CRM_meta_notify_{name}"));
        let operation = match meta("type").zip(meta("operation")) {
            Some((when, what)) if action.operation == "notify" => format!("{when}-{what}"),
            _ => action.operation.clone(),
        };
        let host = &self.hosts[node];
        let call = Call {
            place: host.place(),
            resource: action.resource.clone(),
            operation,
        };
        let Some(has_succeeded) = result else {
            return self.tell(ActualEvent::Called(call));
        };
        let mut active = host.active.iter();
        let role = match active.find(|((id, _), _)| *id == action.resource) {
            Some((_, activity)) if activity.promoted => Role::Promoted,
            Some(_) => Role::Started,
            None => Role::Stopped,
        };
        self.tell(ActualEvent::Returned {
            call,
            role,
            has_succeeded,
        });
    }
}
