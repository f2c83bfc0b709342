//! Carries out the steps of a script, and lets the cluster settle.

use super::{
    Played,
    steps::{Script, Step},
};
use crate::{
    actual_events::ActualEvent,
    character::{Course, Twist, Universe, Wish},
    checkers::Violation,
    chores::Chore,
    clients::Purpose,
    configuration::{START, change},
    days::option,
    host::Host,
    rng::Rng,
    trace::{Keep, Trace},
    wanted::{Keeping, Kind, Resource},
    world::{Schedule, World},
};
use protocol::request::Request;

/// The ordinary service.
const SERVICE: &str = "web";
/// The service that needs the ticket.
const TICKETED: &str = "shop";
/// The database whose agent would promote any copy.
const COMPARED: &str = "compared";
/// A cluster has settled when nothing has changed for longer than any of its timers.
const QUIET_MS: u64 = 13_000;
/// The same while a daemon has no quorum.
const QUIET_WITHOUT_QUORUM_MS: u64 = 20_000;
/// It must settle within this time.
const SETTLES_MS: u64 = 180_000;

/// A cluster in the middle of a script.
#[derive(Clone)]
pub(super) struct Play<'a> {
    pub(super) world: World<'a>,
    pub(super) interventions: u64,
    /// The number of times that a person has given up data.
    pub(super) lifts: u64,
    /// What the administrator has done, and has to undo at the end.
    pub(super) standby: Vec<usize>,
    pub(super) is_maintained: bool,
    pub(super) has_changed: bool,
    pub(super) has_set: bool,
    pub(super) cut: Vec<usize>,
    /// Whether the cluster has settled since the last step.
    is_settled: bool,
    /// Whether the last chore was completed.
    is_chore_done: bool,
}

impl<'a> Play<'a> {
    /// Returns a cluster that is configured and has settled.
    pub(super) fn new(script: &Script, schedule: Schedule<'a>, keep: Keep) -> Self {
        let mut rng = Rng::new(script.seed);
        let mut world = World::new(universe(script, &mut rng), rng, schedule, Trace::new(keep));
        world.wanted = vec![
            resource(SERVICE, None),
            resource(TICKETED, None),
            resource(COMPARED, Some(Keeping::Compares)),
            resource("recorded", Some(Keeping::Records)),
        ];
        let needs = format!(r#"<rsc_ticket id="needs" rsc="{TICKETED}" ticket="site"/>"#);
        world.steps = world.configure();
        let more = [ticket(true), change("modify", "constraints", needs)];
        world.steps.extend(more.map(crate::admin::Step::Ask));
        world.begin();
        world.tell(ActualEvent::Disturbed);
        let mut play = Self {
            world,
            interventions: 0,
            lifts: 0,
            standby: Vec::new(),
            is_maintained: false,
            has_changed: false,
            has_set: false,
            cut: Vec::new(),
            is_settled: true,
            is_chore_done: false,
        };
        play.settle();
        play
    }

    /// Takes a step, and lets this time pass or the cluster settle.
    pub(super) fn take(&mut self, step: &Step, pause_ms: Option<u64>) {
        self.world.note(None, format_args!("STEP {step}"));
        self.world.write_everywhere();
        // A machine that is reset while it serves may be hit while it boots.
        let resets =
            matches!(step, Step::Chore(Chore::Reimage, n) if self.world.hosts[*n].daemon.is_some());
        let asks_for_it = matches!(step, Step::Fence { .. });
        let shots = (self.is_settled && self.is_orderly() && !resets && !asks_for_it)
            .then_some(self.world.statistics.shots);
        match step {
            Step::Shutdown(nodes) => nodes.iter().for_each(|node| {
                self.world.stop_cluster(*node);
                self.world.unplug(*node);
                self.pass(2_000);
            }),
            Step::Stop(node) => self.world.stop_cluster(*node),
            Step::Crash(nodes) => nodes.iter().for_each(|node| self.world.unplug(*node)),
            Step::Kill(node) => self.world.kill_all(*node, "by the script"),
            Step::Boot(nodes) => nodes.iter().for_each(|node| self.world.bring_up(*node)),
            Step::Clone(node) => self.world.boot_copy(*node, false),
            Step::Transplant(nodes) => nodes.iter().for_each(|node| {
                self.world.unplug(*node);
                self.world.hosts[*node].change_machine();
            }),
            Step::Chore(Chore::Rollback, node) if self.world.hosts[*node].image.is_none() => {
                self.fail("expectation", "a rollback needs a snapshot".to_owned());
            }
            Step::Chore(chore, node) => self.is_chore_done = self.world.do_chore(*chore, *node),
            Step::Cut(nodes) => self.set_cut(nodes.clone()),
            Step::Age(_) if self.world.hosts.iter().any(|host| host.daemon.is_some()) => {
                self.fail(
                    "expectation",
                    "only stopped machines can be aged".to_owned(),
                );
            }
            Step::Age(level) => self
                .world
                .hosts
                .iter_mut()
                .for_each(|host| host.store.age(*level)),
            Step::Heal => self.set_cut(Vec::new()),
            Step::Standby(node, on) => self.set_standby(*node, *on),
            Step::Maintain(on) => self.maintain(*on),
            Step::Change(node) => {
                (self.has_changed, self.world.clients) = (true, true);
                self.world.write(node.or_else(|| self.world.quorate()));
                self.world.clients = false;
            }
            Step::Revoke => self.revoke(),
            Step::Set(name, value) => self.set(name, value.as_deref()),
            Step::Slow => self.world.is_device_slow = true,
            Step::Neglect => self.world.neglects_next_order = true,
            Step::Fence { target, from } => {
                let request = self.world.request_to_fence(*target);
                self.world.ask_at(*from, request, Purpose::Noise);
            }
            Step::Wait => {}
            Step::AwaitOrder => return self.await_order(),
            Step::Confirm => self.confirm(),
            Step::ConfirmOne { target, from } => {
                let (target, origin) = (
                    self.world.hosts[*target].name.clone(),
                    "root/sim".to_owned(),
                );
                self.is_chore_done = self.ask(Some(*from), Request::ConfirmDown { target, origin });
            }
            Step::Lift => self.lift(),
            Step::ExpectPrimary(_)
            | Step::ExpectService(_)
            | Step::ExpectDone(_)
            | Step::ExpectFencing(..)
            | Step::ExpectShots(_)
            | Step::ExpectCasualties(_) => {
                return self.expect(step);
            }
        }
        self.is_settled = pause_ms.is_none();
        match pause_ms {
            Some(ms) => self.pass(ms),
            None => {
                self.settle();
                self.check_promises(shots);
            }
        }
    }

    /// Repairs everything, and checks that the cluster serves. A person may be needed only after two have given up data, because
    /// there may then be two histories, or if a hold waits for a disk that is gone.
    pub(super) fn finish(mut self) -> Played {
        self.world.note(None, format_args!("STEP the repairs"));
        self.set_cut(Vec::new());
        self.world.bring_up_members();
        self.settle();
        if self.world.complete_chores() {
            self.settle();
        }
        if self.is_maintained || self.has_set || !self.standby.is_empty() {
            if self.has_set {
                self.set("stonith-enabled", Some("true"));
                self.set("is-managed", Some("true"));
            }
            self.maintain(false);
            for node in self.standby.clone() {
                self.set_standby(node, false);
            }
            self.settle();
        }
        if (self.lifts > 1 || self.awaits_lost_records()) && self.lacking().is_some() {
            self.lift();
            self.grant_held_ticket();
            self.settle();
        }
        match self.lacking() {
            Some(what) => self.fail("convergence", format!("after all repairs: {what}")),
            None => self.world.judge(),
        }
        Played {
            violation: self.world.violation,
            interventions: self.interventions,
            tail: self.world.trace.into_tail(),
        }
    }

    /// Returns what is still wrong. A monitor may just be keeping the coordinator busy, so it looks for a few seconds.
    fn lacking(&mut self) -> Option<String> {
        let end_ms = self.world.now + 3_000;
        while self.world.lacking(true).is_some() && self.world.now < end_ms && self.world.tick() {}
        self.world.lacking(true)
    }

    pub(super) fn is_revoked(&self) -> bool {
        self.world.wanted.iter().any(|r| !r.present)
    }

    /// Sends a request, and waits for the answer. Returns whether it was carried out.
    pub(super) fn ask(&mut self, node: Option<usize>, request: Request) -> bool {
        node.is_some_and(|node| self.world.call(node, request).is_some())
    }

    fn set_cut(&mut self, nodes: Vec<usize>) {
        let before = std::mem::replace(&mut self.cut, nodes);
        for (side, is_cut) in [(&before, false), (&self.cut, true)] {
            for other in (0..self.world.hosts.len()).filter(|n| !side.contains(n)) {
                for node in side {
                    self.world.set_cut(*node, other, is_cut);
                    self.world.set_cut(other, *node, is_cut);
                }
            }
        }
    }

    // A change may be set aside later, so the end undoes whatever was ever done.
    fn set_standby(&mut self, node: usize, on: bool) {
        if on && !self.standby.contains(&node) {
            self.standby.push(node);
        }
        if let Some(request) = self.world.attribute_of(node, "standby", on) {
            self.ask(self.world.quorate(), request);
        }
    }

    fn maintain(&mut self, on: bool) {
        self.is_maintained |= on;
        self.ask(
            self.world.quorate(),
            option("maintenance-mode", &on.to_string()),
        );
    }

    fn set(&mut self, name: &str, value: Option<&str>) {
        self.has_set = true;
        if (name, value) == ("stonith-enabled", Some("false")) {
            self.world.allow_unproven_starts();
        }
        let request = match (name, value) {
            (_, None) => change(
                "delete",
                "crm_config",
                format!(r#"<nvpair id="opt-{name}"/>"#),
            ),
            ("is-managed", Some(value)) => {
                let pair = format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#);
                change(
                    "modify",
                    "rsc_defaults",
                    format!(r#"<meta_attributes id="rsc-options">{pair}</meta_attributes>"#),
                )
            }
            (_, Some(value)) => option(name, value),
        };
        if !self.ask(self.world.quorate(), request) {
            self.fail("expectation", format!("{name} cannot be set"));
        }
    }

    fn await_order(&mut self) {
        let end_ms = self.world.now + SETTLES_MS;
        while self.world.shots.is_empty() && self.world.now < end_ms && self.world.tick() {}
    }

    fn revoke(&mut self) {
        if self.ask(self.world.quorate(), ticket(false)) {
            self.pass(1_000);
            let wanted = self.world.wanted.iter_mut();
            wanted
                .filter(|r| r.id == TICKETED)
                .for_each(|r| r.present = false);
            self.world.tell(ActualEvent::Revoked(TICKETED.to_owned()));
        }
    }

    fn expect(&mut self, step: &Step) {
        let world = &self.world;
        let is = |resource: &str, role| {
            (0..world.hosts.len()).any(|n| world.role(n, resource) == Some(role))
        };
        let holds = match step {
            Step::ExpectPrimary(has) => is(COMPARED, true) == *has,
            Step::ExpectService(runs) => is(SERVICE, false) == *runs,
            Step::ExpectFencing(has_succeeded, words) => {
                let daemons = world.hosts.iter().filter_map(|host| host.daemon.as_ref());
                let mut records = daemons.flat_map(|it| &it.core.replicated().fencing);
                records.any(|record| match &record.result {
                    Some(Ok(_)) => *has_succeeded && record.origin.contains(words),
                    Some(Err(reason)) => !has_succeeded && reason.contains(words),
                    None => false,
                })
            }
            Step::ExpectShots(count) => world.statistics.shots == *count,
            Step::ExpectCasualties(count) => world.statistics.casualties == *count,
            Step::ExpectDone(is) => self.is_chore_done == *is,
            _ => true,
        };
        if !holds {
            self.fail("expectation", format!("'{step}' does not hold"));
        }
    }

    pub(super) fn fail(&mut self, checker: &'static str, saw: String) {
        let at_ms = self.world.now;
        let violation = Violation {
            checker,
            at_ms,
            saw,
        };
        self.world.violation.get_or_insert(violation);
    }

    fn pass(&mut self, for_ms: u64) {
        let end_ms = self.world.now + for_ms;
        while self.world.now < end_ms && self.world.tick() {}
    }

    fn settle(&mut self) {
        let began_ms = self.world.now;
        let (mut last, mut since_ms) = (self.motion(), began_ms);
        while self.world.tick() {
            let (now_ms, motion) = (self.world.now, self.motion());
            if motion != last || !self.world.shots.is_empty() {
                (last, since_ms) = (motion, now_ms);
            }
            if now_ms > began_ms + SETTLES_MS {
                self.fail("convergence", "the cluster does not settle".to_owned());
            }
            if now_ms >= since_ms + QUIET_WITHOUT_QUORUM_MS
                || now_ms == since_ms + QUIET_MS && self.world.views().all(|(_, view)| view.quorate)
            {
                return;
            }
        }
    }

    /// Returns figures of which one changes whenever something happens.
    fn motion(&self) -> Vec<[u64; 4]> {
        let of = |h: &Host| {
            let active = h.active.values().map(|a| 1 + u64::from(a.promoted));
            [
                h.boots,
                h.epoch().unwrap_or(0),
                h.log().last().1,
                active.sum(),
            ]
        };
        self.world.hosts.iter().map(of).collect()
    }
}

/// Returns a universe without faults of its own.
fn universe(&Script { size, device, .. }: &Script, rng: &mut Rng) -> Universe {
    let wish = Wish {
        nodes: Some(size.machines()),
        course: Some(Course::Storm),
        twist: Some(Twist::Usual),
        ..Wish::default()
    };
    let mut universe = Universe {
        is_scripted: true,
        witness: size.witness,
        continues: true,
        plain_majority: size.plain_majority,
        follows_tolerance: false,
        start: START,
        device,
        no_quorum_policy: "stop",
        stickiness: 100,
        ..Universe::new(0, &wish, rng)
    };
    (
        universe.network.loss_permille,
        universe.network.twice_permille,
    ) = (0, 0);
    universe
}

fn resource(id: &str, keeping: Option<Keeping>) -> Resource {
    Resource {
        id: id.to_owned(),
        kind: keeping.map_or(Kind::Single, |_| Kind::Database),
        keeping,
        address: 1,
        reloads: false,
        present: true,
        start: START,
        most: None,
        node: None,
    }
}

pub(super) fn ticket(is_granted: bool) -> Request {
    let xml = format!(r#"<tickets><ticket_state id="site" granted="{is_granted}"/></tickets>"#);
    change("modify", "status", xml)
}
