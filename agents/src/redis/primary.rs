//! Promotes and demotes the copy on this node, and keeps the record in step with the primary's replicas.

use replication::{Nodes, Record, Score, Step, asynchronous, hang::Verdict, wait_all};

use super::{
    client::Trouble,
    info::Info,
    instance::{CONNECTION, Instance},
    replica::Occasion,
    rules::{
        Hints,
        divergence::Restart,
        heirs::Histories as _,
        standing::{self, Replica, Replicas},
    },
    server::NOWHERE,
    synchronous::Look,
};
use crate::{
    call::Failure,
    cluster::Cluster,
    programs::{MOMENT, in_seconds},
    replicated::{Shell as _, silence, wall_ms},
    scratch::now_ms,
};
use process::remains::Process;
use protocol::copies::{Advice, Report, State};
use std::{
    thread,
    time::{Duration, Instant},
};

/// A replica confirms its offset once a second, so a newcomer needs this long to show that it has caught up.
const CONFIRMATION: Duration = Duration::from_millis(1_500);
/// How long a demotion waits for replicas that get no further.
const HANDOVER: Duration = Duration::from_secs(3);
/// How long a primary that has lost its link leaves the record as it is. Its address moves within that time, if it can.
const UNPLUGGED_MS: u64 = 30_000;
/// How long a replica that is about to be stopped does not count, even if it still follows.
const STOPPING_MS: u64 = 10_000;
/// How long a replica has to say how far it is. Its confirmation counts too, but comes later.
const QUESTION: Duration = Duration::from_millis(100);

impl Instance {
    pub(super) fn take_over(&mut self) -> Result<(), Failure> {
        let server = self.process().ok_or("Redis is not running".to_owned())?;
        let info = self.look_in_promotion(server)?;
        if info.is_primary {
            return Ok(self.lead(info, Occasion::Monitor)?);
        }
        let last = self.record_or_stand_in()?;
        self.close_like_last_primary(&last)?;
        let mut record = self.claim(&info)?;
        (self.state.served, self.state.has_yielded) = (Some(info.run_id.clone()), false);
        self.state.promoted_ms = Some(now_ms());
        self.state.save()?;
        self.await_log(server, info)?;
        let info = self.end_replication(server)?;
        self.state.refuses_replicas = false;
        record.note_history(&info.position);
        let told = self.report_primary(&info, &Replicas::new());
        let told = told.and_then(|()| self.store_own(record.next()));
        // The next look at this primary does the same.
        told.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    /// Makes the server a primary, and returns what it says then. A busy server is told again, and one that hangs is given up.
    fn end_replication(&mut self, server: Process) -> Result<Info, String> {
        while Instant::now() < self.call.after_percent(80) {
            if let Err(Trouble::Refused(text)) = self.client.follow("no", "one", in_seconds(1)) {
                return Err(text);
            }
            let info = self.look_in_promotion(server)?;
            if info.is_primary {
                return Ok(info);
            }
            thread::sleep(MOMENT);
        }
        Err("Redis has not become the primary".to_owned())
    }

    /// Makes this node the primary of the record, if its copy may be promoted.
    fn claim(&mut self, info: &Info) -> Result<Record, String> {
        let (me, until) = (self.me()?, in_seconds(10).min(self.call.after_percent(50)));
        let claimed = self.take_steps_anew(until, |it| {
            let scene = it.offer(info, Occasion::BeforePromotion)?;
            if !scene.heirs().is_ok_and(|all| all.contains(&me)) {
                return Err(format!("the copy on {me} may lack writes that another has"));
            }
            let mut new = scene.claim(&me, &info.position, wall_ms());
            if !it.is_live(info) {
                new.restart = Restart::with(&new, &it.past(info)).to_string();
            }
            Ok(match it.is_behind_relay() {
                true => wait_all::before_promotion(new),
                false => asynchronous::before_promotion(new),
            })
        })?;
        claimed.ok_or_else(|| "the promotion has not been recorded".to_owned())
    }

    /// Stores a record in which this copy is the primary.
    fn store_own(&mut self, record: Record) -> Result<(), String> {
        self.take_steps(Step::record(record)).map(drop)
    }

    /// Returns the record for this primary, unless it rightly names another.
    fn own_record(&mut self, info: &Info) -> Result<Option<Record>, String> {
        let (record, me) = (self.record_or_stand_in()?, self.me()?);
        let led = self
            .state
            .led
            .as_ref()
            .and_then(|it| it.parse::<Record>().ok());
        let led = led.filter(|it| it.serial > record.serial);
        if record.primary == me && led.is_none() {
            return Ok(Some(record));
        }
        // A report may be old, because nothing is monitored during a maintenance.
        let may_serve = |instance: &mut Self, node: &String| {
            let way = instance.way_to(node);
            let said = instance.client.at(way).info(Instant::now() + 5 * QUESTION);
            !said.is_ok_and(|it| !it.is_primary)
        };
        let mut rivals = self
            .cluster
            .as_ref()
            .map(Cluster::primaries)
            .unwrap_or_default();
        rivals.retain(|node| *node != me);
        if rivals.iter().any(|node| may_serve(self, node)) {
            return Ok(None);
        }
        let has_followed = self.state.followed.as_ref() == Some(&info.run_id);
        Ok(match led {
            // An old configuration has come back.
            Some(led) => Some(led),
            None if record.is_stand_in() => Some(record),
            // A person has promoted this replica, and it may have taken writes since.
            None if has_followed
                && record.knows(&info.position)
                && !record.chooses(&record.primary) =>
            {
                let mut next = record.begun(&me, wall_ms()).with_standbys(Nodes::new());
                next.timeline += 1;
                Some(next.at(wall_ms()))
            }
            None => None,
        })
    }

    /// Sees to a running primary.
    pub(super) fn lead(&mut self, mut info: Info, occasion: Occasion) -> Result<(), String> {
        let me = self.me()?;
        if self.is_on_remote_node()? {
            // It serves until a member has caught up.
            self.state.served = Some(info.run_id);
            let score = match silence::judge::<Self>(&self.call, true) {
                Verdict::Failed => Score::Never,
                Verdict::LeftAlone => Score::PRIMARY,
            };
            return self.publish(score, Report::of(State::Primary), Hints::default());
        }
        let Some(old) = self.own_record(&info)? else {
            return self.publish(Score::Never, Report::of(State::Primary), Hints::default());
        };
        self.state.served = Some(info.run_id.clone());
        if occasion.keeps_clients_waiting(&old) {
            // The first monitor waits for the replicas instead.
            return Ok(());
        }
        let since_ms = self.state.unplugged_ms.unwrap_or(now_ms());
        self.state.unplugged_ms = self.state.addresses.is_unplugged().then_some(since_ms);
        let mut new = Record {
            is_volatile: !self.settings.is_saved() && !info.is_logging,
            needs_password: self.state.is_open.map_or(old.needs_password, |it| !it),
            // A primary that serves without a record counts as the first promotion.
            timeline: old.timeline.max(old.is_stand_in().into()),
            ..old.begun(&me, wall_ms())
        };
        new.note_history(&info.position);
        let replicas = self.replicas(occasion)?;
        let kept = self.keep_record(&old, new, &mut info, &replicas, occasion);
        self.report_primary(&info, &replicas).and(kept)
    }

    /// Stores the `new` record with the replicas that are current. It stays for those that are about to be.
    fn keep_record(
        &mut self,
        old: &Record,
        mut new: Record,
        info: &mut Info,
        replicas: &Replicas,
        occasion: Occasion,
    ) -> Result<(), String> {
        let dated = |mut new: Record| {
            if new != *old {
                new.serial = wall_ms().max(old.serial + 1);
            }
            new
        };
        let is_synchronous = self.is_behind_relay();
        if is_synchronous {
            new = dated(new);
            self.take_own_steps(Step::record(new.clone()))?;
        }
        let unplugged_ms = self.state.unplugged_ms;
        let mut look = Look {
            first: info.position.offset,
            barrier: None,
            barred: self.barred(occasion)?,
            is_leaving: unplugged_ms.is_some_and(|ms| now_ms() < ms + UNPLUGGED_MS),
        };
        let since_promotion = self.state.promoted_ms.map(|ms| now_ms() - ms);
        let are_coming = matches!(occasion, Occasion::AfterStart | Occasion::AfterPromotion)
            || since_promotion.is_some_and(|ms| Duration::from_millis(ms) < CONNECTION);
        let (began, mut counted) = (Instant::now(), old.standbys.clone());
        loop {
            let heard = standing::heard(info, replicas);
            for node in &(&heard - &counted) - &look.barred {
                look.barred
                    .extend(self.count_keys_with(&node).map(|_| node.clone()));
                counted.insert(node);
            }
            if is_synchronous {
                // A replica that connects just now has not been counted.
                let known = replicas.iter().filter(|(node, _)| counted.contains(*node));
                let known = known.map(|(node, it)| (node.clone(), it.clone())).collect();
                new = self.keep_in_step(new, &known, &mut look)?;
            } else if !look.is_leaving {
                let current = standing::current(info, replicas, &old.standbys, look.first);
                new.standbys = &current - &look.barred;
                new.note_history(&info.position);
            }
            let is_missing = |it: &String| !new.standbys.contains(it) && !look.barred.contains(it);
            let limit = match () {
                () if are_coming && replicas.keys().any(is_missing) => CONNECTION,
                () if heard.iter().any(is_missing) => CONFIRMATION,
                () => Duration::ZERO,
            };
            if began.elapsed() >= limit {
                break;
            }
            thread::sleep(2 * MOMENT);
            // The cluster is not read again, so that the record is replaced only if nobody else has changed it.
            *info = self.client.info(in_seconds(1))?;
        }
        match is_synchronous {
            true => Ok(()),
            false => self.store_own(dated(new)),
        }
    }

    /// The replicas that do not count, whatever they have.
    fn barred(&mut self, occasion: Occasion) -> Result<Nodes, String> {
        let started = (occasion == Occasion::AfterStart).then(|| self.call.named("start"));
        let (started, stopping) = (started.unwrap_or_default(), &mut self.state.stopping);
        stopping.retain(|node, ms| now_ms() < *ms + STOPPING_MS && !started.contains(node));
        let mut barred = Nodes::from_iter(stopping.keys().cloned());
        let cluster = self.cluster()?;
        let reports = cluster.reports().into_iter();
        let different = reports.filter(|(_, it)| Hints::of(it).differs);
        barred.extend(different.map(|(node, _)| node).chain(cluster.remotes()));
        Ok(barred)
    }

    /// The other copies that run.
    fn replicas(&mut self, occasion: Occasion) -> Result<Replicas, String> {
        let started = (occasion == Occasion::AfterStart).then(|| self.call.named("start"));
        let (hosts, is_synchronous) = (self.state.hosts.clone(), self.is_behind_relay());
        let cluster = self.cluster()?;
        let own = hosts.get(&cluster.me).cloned().unwrap_or_default();
        let (mut addresses, mut reports) = (cluster.all_addresses(), cluster.reports());
        let mut nodes = &started.unwrap_or_default() | &reports.keys().cloned().collect();
        nodes.remove(&cluster.me);
        let replicas = nodes.into_iter().map(|node| {
            let mut addresses = addresses.remove(&node).unwrap_or_default();
            let named = hosts.get(&node).into_iter().flatten();
            let named = named.filter(|it| !own.contains(it));
            addresses.extend(named.map(ToString::to_string).chain([node.clone()]));
            let replica = Replica {
                addresses,
                report: reports.remove(&node).filter(|_| !is_synchronous),
            };
            (node, replica)
        });
        Ok(replicas.collect())
    }

    fn report_primary(&mut self, info: &Info, replicas: &Replicas) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let refusal = self.refusal_of_writes().map(|text| {
            Advice::new(
                format!("The primary of {service} on {me} REFUSES WRITES: {text}"),
                "mend that; if another node is better off, move the service there",
            )
        });
        let mut report = Report::of(State::Primary);
        report.problem = self
            .deafness(info)
            .or(refusal)
            .or_else(|| self.other_access(None))
            .or_else(|| self.lack_of_rights());
        let hints = Hints {
            keeps_record: true,
            is_volatile: !self.settings.is_saved(),
            is_open: self.state.is_open,
            lags: standing::lags(info, replicas),
            ..Hints::default()
        };
        self.publish(Score::PRIMARY, report, hints)
    }

    /// Why the server would refuse a write. It says that when the write is queued, so nothing has to be written.
    fn refusal_of_writes(&mut self) -> Option<&'static str> {
        let trial: [&[&str]; 3] = [&["multi"], &["set", "systole", ""], &["discard"]];
        let answer = self.client.run(&trial, Instant::now() + 2 * QUESTION);
        let since_ms = self.state.paused_ms.unwrap_or(now_ms());
        self.state.paused_ms = (answer == Err(Trouble::Late)).then_some(since_ms);
        let text = match answer {
            Err(Trouble::Refused(text)) => text,
            Err(Trouble::Late)
                if Duration::from_millis(now_ms() - since_ms) >= self.hang_timeout =>
            {
                return Some("they get no answer, as after CLIENT PAUSE");
            }
            _ => return None,
        };
        match text.split(' ').next()? {
            "MISCONF" => Some("it cannot write to its disk"),
            "OOM" => Some("it has reached its maxmemory"),
            "NOREPLICAS" => Some("it has fewer replicas than min-replicas-to-write"),
            _ => None,
        }
    }

    /// Writes end first, whatever the cluster answers. A server that cannot be told to stop taking them is shut down.
    pub(super) fn step_down(&mut self) -> Result<(), Failure> {
        let Some(server) = self.process() else {
            self.withdraw();
            return Ok(());
        };
        let handed = match self.look(server) {
            Ok(info) if info.is_primary && self.state.served.as_ref() != Some(&info.run_id) => {
                // The record must name a replica that a person has promoted, or the others would replace its writes.
                self.lead(info, Occasion::Monitor)
                    .unwrap_or_else(|text| eprintln!("{text}"));
                self.hand_over()
            }
            Ok(info) if info.is_primary => self.hand_over(),
            other => other,
        };
        let Ok(info) = handed else {
            self.end(server)?;
            self.withdraw();
            return Ok(());
        };
        let told = self
            .seal(&info)
            .and_then(|()| self.offer(&info, Occasion::Start));
        told.map(drop).unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    /// Pauses the writes until the successor has them all, and makes the server a replica. Returns what it says then.
    fn hand_over(&mut self) -> Result<Info, Trouble> {
        let until = self.call.after_percent(50);
        let pause_ms = self
            .call
            .after_percent(100)
            .duration_since(Instant::now())
            .as_millis()
            .to_string();
        self.drain_relay();
        // Before version 6.2, writes cannot be paused. They then end only with the change of the role.
        let _ = self
            .client
            .run(&[&["client", "pause", &pause_ms, "write"]], until);
        let paused = self.client.info(until)?;
        let has_delivered = self.deliver(&paused, HANDOVER, until);
        self.state.has_yielded = !has_delivered && self.state.addresses.is_unplugged();
        self.client
            .follow(NOWHERE[0], NOWHERE[1], self.call.after_percent(70))?;
        // The clients must connect anew, and would otherwise get errors from a replica.
        let _ = self.client.run(
            &[
                &["client", "kill", "type", "normal"],
                &["client", "unpause"],
            ],
            in_seconds(1),
        );
        let last = self.client.info(self.call.after_percent(80))?;
        if has_delivered && last.position.offset > paused.position.offset {
            // It pings its replicas even during a pause, and that counts as a write.
            self.deliver(&last, CONFIRMATION, until);
        }
        self.dismiss_clients().map_err(Trouble::Refused)?;
        // Its shutdown would wait for a replica that is dead.
        let _ = self
            .client
            .run(&[&["client", "kill", "type", "slave"]], in_seconds(1));
        Ok(last)
    }

    /// Waits until the successor has reached this position, or else all current replicas. It gives up after `patience` without progress.
    fn deliver(&mut self, end: &Info, patience: Duration, until: Instant) -> bool {
        let (Ok(replicas), Ok(record)) =
            (self.replicas(Occasion::Monitor), self.record_or_stand_in())
        else {
            return false;
        };
        let successors = &self.call.named("promote") & &record.standbys;
        let mut awaited = if successors.is_empty() {
            record.standbys
        } else {
            successors
        };
        let count = awaited.len();
        awaited.retain(|node| {
            replicas
                .get(node)
                .is_some_and(|it| it.confirmed(end, &replicas).is_some())
        });
        let are_connected = awaited.len() == count;
        let (mut best, mut progressed) = (0, Instant::now());
        while let Some(node) = awaited.first() {
            let own = self
                .client
                .info(Instant::now() + QUESTION)
                .unwrap_or_default();
            let confirmed = replicas
                .get(node)
                .and_then(|it| it.confirmed(&own, &replicas));
            let way = self.way_to(node);
            let said = self.client.at(way).info(Instant::now() + QUESTION);
            let said = said
                .ok()
                .filter(|it| it.position.history == end.position.history);
            let reached = confirmed
                .max(said.map(|it| it.position.offset))
                .unwrap_or(0);
            if reached >= end.position.offset {
                (best, _) = (0, awaited.pop_first());
                continue;
            }
            if reached > best {
                (best, progressed) = (reached, Instant::now());
            }
            if progressed.elapsed() >= patience || Instant::now() >= until {
                return false;
            }
            thread::sleep(MOMENT);
        }
        are_connected
    }

    /// Records where the writes have ended, unless this copy stays to tell a successor. A replica that has them all can then take over
    /// even after its own restart, as when the whole cluster stops.
    fn seal(&mut self, last: &Info) -> Result<(), String> {
        let me = self.me()?;
        let stays =
            !self.call.named("stop").contains(&me) && !self.call.named("promote").is_empty();
        self.fresh_cluster()?;
        let record = self.record_or_stand_in()?;
        let is_own = record.primary == me && self.state.served.as_ref() == Some(&last.run_id);
        if stays
            || self.state.has_yielded
            || !is_own
            || record.is_sealed
            || record.is_stand_in()
            || self.is_on_remote_node()?
        {
            return Ok(());
        }
        let mut sealed = record.next();
        sealed.note_history(&last.position);
        (sealed.is_sealed, sealed.position) = (true, last.position.offset);
        self.store_own(sealed)
    }
}
