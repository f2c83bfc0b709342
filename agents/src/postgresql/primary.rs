//! Promotes the copy on this node, and keeps the primary's standbys and the record in step.

use replication::{Nodes, Record, Score, Step, wait_all};

use super::{
    control::Control,
    instance::{Instance, Look},
    rules::{
        advice::Hints,
        copy,
        replay::{self, Wait},
        slots,
        synchronous::{self, Sender, Sight},
    },
    sensor::Access,
    server::Facts,
    slots::AWAITED_SLOTS,
    state::{Phase, now_ms},
};
use crate::{
    call::Failure,
    hang::Activity,
    programs::{MOMENT, in_seconds},
    replicated::{Driver as _, Shell as _, guard, log, silence, wall_ms},
};
use protocol::copies::{Advice, Report, State};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// How long one operation waits for new standbys to confirm, before it leaves them to the next monitor.
const CONFIRMATION: Duration = Duration::from_millis(500);
/// A new standby is recorded at the third look at the earliest: one sees the setting in force, one sets the barrier, and one uses it.
const LOOKS: u32 = 3;

/// What an operation has learned in its earlier looks.
#[derive(Default)]
struct Progress {
    /// The setting that was in force at the last look, in all of the server's processes.
    settled: Option<String>,
    /// See [`wait_all::Observation::barrier`].
    barrier: Option<u64>,
}

impl Instance {
    pub(super) fn take_over(&mut self) -> Result<(), Failure> {
        self.directory().check_tablespaces()?;
        let resumes = self.server.postmaster().is_none();
        self.is_promotion = true;
        if resumes {
            let (old, _) = self.take_record()?;
            self.resume()?;
            self.keep_log_for(&old)?;
        } else if let Err(text) = self.promote_standby() {
            // No other copy is promoted until this server is gone, so a silent one gets no time for a clean shutdown.
            self.state.has_crashed |= self.state.is_silent;
            return Err(text.into());
        }
        self.directory().end_restore()?;
        let state = &mut self.state;
        (state.replay, state.replay_waits) = Default::default();
        (state.has_crashed, state.is_promoting, state.bounded_ms) = (false, false, None);
        (state.waits, state.demoted_ms) = Default::default();
        let led = self.lead(&Nodes::new(), Duration::ZERO);
        led.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    /// Makes this node the primary of the record, if its copy is complete, and has its commits wait for its standbys. Returns the record
    /// before that, and the position that the promotion has to reach.
    fn take_record(&mut self) -> Result<(Record, u64), String> {
        let (until, mut claimed) = (
            in_seconds(10).min(self.call.after_percent(50)),
            Default::default(),
        );
        self.take_steps_anew(until, |it| {
            let (old, new, due) = it.claim()?;
            claimed = (old, due);
            Ok(wait_all::before_promotion(new))
        })?;
        self.note_archived(&claimed.0)?;
        self.server
            .set(&[("primary_conninfo", Some("")), (AWAITED_SLOTS, None)])?;
        self.state.is_promoting = true;
        self.state.save()?;
        Ok(claimed)
    }

    fn promote_standby(&mut self) -> Result<(), String> {
        if self.is_primary() {
            return Ok(());
        }
        self.finish_replay()?;
        let (old, due) = self.take_record()?;
        self.keep_log_for(&old)?;
        let mut pg_ctl = self.server.command("pg_ctl");
        pg_ctl.args(["promote", "--no-wait", "-D"]);
        pg_ctl.arg(&self.server.settings.data);
        self.server
            .settings
            .owner
            .output(&mut pg_ctl, in_seconds(10))?;
        self.await_promotion()?;
        self.check_end(&old, due)
    }

    /// Waits until a standby that was told to become the primary has done so. Fails as soon as it has ended or hangs.
    fn await_promotion(&mut self) -> Result<(), String> {
        let (until, mut next_look) = (self.call.after_percent(85), in_seconds(1));
        while self.server.postmaster().is_some() && Instant::now() < until {
            let is_primary = self.is_primary();
            if is_primary || Instant::now() >= next_look {
                match self.ask()? {
                    Ok(facts) if is_primary && !facts.is_standby => return Ok(()),
                    // An archive may have more of the log than the standby had.
                    Ok(facts) if facts.replay_wait == Wait::Readers => self.server.end_readers(),
                    _ => {}
                }
                next_look = in_seconds(1);
            }
            thread::sleep(MOMENT);
        }
        let log = self.server.settings.log.display();
        Err(format!("PostgreSQL has not become the primary; see {log}"))
    }

    /// Lets the standby replay all that it has confirmed. If it cannot, it leaves the record with its files as they are.
    fn finish_replay(&mut self) -> Result<(), String> {
        let (me, until) = (self.me()?, self.call.after_percent(80));
        if self.record()?.is_some_and(|record| record.chooses(&me)) {
            // A person has accepted whatever this copy lacks.
            self.state.replay = Default::default();
        }
        let mut was_restarted = false;
        while !self.directory().is_being_restored() {
            let look = self.look()?;
            let is_ready = self
                .server
                .postmaster()
                .is_some_and(|it| it.status == "ready");
            let step = match look.replay {
                Some(replay) => replay.before_promotion(was_restarted),
                // It refuses a promotion until it has recovered from its own crash.
                None if look.control.as_ref().is_some_and(|it| !it.is_of_standby())
                    && !is_ready =>
                {
                    replay::Step::Wait
                }
                // Its readers may have used up the connections.
                None if is_ready && !was_restarted => replay::Step::Restart,
                None => replay::Step::Promote,
            };
            match step {
                replay::Step::Promote => break,
                _ if Instant::now() >= until => {
                    return Err(format!("the copy on {me} has not replayed its log in time"));
                }
                replay::Step::Wait => thread::sleep(2 * MOMENT),
                replay::Step::EndReaders => self.server.end_readers(),
                replay::Step::Restart => {
                    self.restart_for_promotion()?;
                    was_restarted = true;
                }
                replay::Step::GiveUp => {
                    let due = self
                        .state
                        .replay
                        .confirmed(look.copy.map_or(0, |it| it.timeline));
                    return self.give_up(None, due);
                }
            }
        }
        Ok(())
    }

    /// Stops a new primary that lacks acknowledged commits, before it gets the address or a standby. `old`: the record before its claim.
    fn check_end(&mut self, old: &Record, due: u64) -> Result<(), String> {
        let copy = self.directory().copy()?;
        if !copy.is_none_or(|(copy, _)| copy::has_ended_short(&copy, due)) {
            return Ok(());
        }
        self.server.stop(in_seconds(2))?;
        (self.state.phase, self.state.is_promoting) = (Phase::Idle, false);
        self.give_up(Some(old), due)
    }

    /// Fails the promotion, and takes this copy out of the record, or out of the `old` one that it has claimed.
    fn give_up(&mut self, old: Option<&Record>, due: u64) -> Result<(), String> {
        let (me, until) = (self.me()?, in_seconds(10));
        self.publish(Score::Never, Report::of(State::Waiting), Hints::default())?;
        self.take_steps_anew(until, |it| {
            let without = |now: Record| {
                wait_all::without_short_copy(old.unwrap_or(&now), &me, due).at(now.serial + 1)
            };
            Ok(Vec::from_iter(it.record()?.map(without).map(Step::Store)))
        })?;
        let log = self.server.settings.log.display();
        Err(format!(
            "the replay on {me} ends before the last acknowledged commit; see {log}"
        ))
    }

    /// Returns the record before and after the promotion of this copy, and the position that the promotion has to reach. Fails unless the
    /// copy is complete.
    fn claim(&mut self) -> Result<(Record, Record, u64), String> {
        let me = self.me()?;
        let (mut look, record) = (self.look()?, self.record()?);
        if let Some(record) = &record {
            self.judge_resumption(record, &mut look)?;
        }
        let last_port = record.as_ref().filter(|_| look.resumes).map(|it| it.port);
        let port = self.server.postmaster().map(|it| it.port).or(last_port);
        let complete = record.filter(|record| look.is_complete(&me, record));
        let (Some(old), Some(copy), Some(port)) = (complete, &look.copy, port) else {
            self.follow(false, Duration::ZERO)?;
            return Err(format!(
                "the copy on {me} is not known to hold every acknowledged commit"
            ));
        };
        let mut present = self.cluster()?.reports();
        present.retain(|_, report| {
            let hints = Hints::of(report);
            !hints.is_remote && (report.state != State::Waiting || hints.is_candidate)
        });
        let present = present.into_keys().collect();
        let new = copy::claim(&me, &old, copy, &present, port, wall_ms());
        let due = old.position.max(self.state.replay.confirmed(copy.timeline));
        Ok((old, new, due))
    }

    /// Creates the slots of the copies that were complete, so that an absent one finds its log later. Without one, a standby
    /// creates its own.
    fn keep_log_for(&mut self, old: &Record) -> Result<(), String> {
        let me = self.me()?;
        let slots = old
            .copies()
            .filter(|node| **node != me)
            .map(|node| synchronous::slot(node));
        let create = format!(
            "select pg_create_physical_replication_slot(name, true) from unnest('{{{}}}'::name[]) name \
             where name not in (select slot_name from pg_replication_slots)",
            Vec::from_iter(slots).join(",")
        );
        let _ = self.server.sql(&[&create], in_seconds(5));
        Ok(())
    }

    /// Sees to a running primary. `stopped`: the standbys that the cluster has stopped or lost. `patience`: how long to stay for
    /// the standbys that commits are waiting for.
    pub(super) fn lead(&mut self, stopped: &Nodes, patience: Duration) -> Result<(), String> {
        let (began, mut progress, mut looks) = (Instant::now(), Progress::default(), 0);
        log(self.guard());
        loop {
            // The record comes first: a standby that changes its data after the look has changed the record too.
            let (me, record, look) = (self.me()?, self.record()?, self.look()?);
            let facts = match &look.facts {
                Ok(facts) => facts,
                Err(refusal) => return self.lead_refused(record, &look, refusal, stopped),
            };
            log(self.uphold(facts));
            let port = self.server.postmaster().ok_or("PostgreSQL has ended")?.port;
            let own = record.as_ref().zip(look.copy.as_ref());
            let Some(own) = own.and_then(|(record, copy)| copy::confirm(&me, record, copy, port))
            else {
                return self.publish(Score::Never, Report::of(State::Primary), Hints::default());
            };
            if record.as_ref() != Some(&own) {
                self.take_steps(vec![Step::Store(own.clone())])?;
            }
            self.remember(&own)?;
            self.directory().end_restore()?;
            log(self.accept_own_data());
            let checkpoint = look.control.as_ref().map_or(0, |it| it.checkpoint().1);
            let stepped = match self.state.has_weak_commits {
                true => {
                    progress = Progress::default();
                    self.distrust_standbys(&own, facts).map(|()| (false, true))
                }
                false => self.step(&own, (facts, checkpoint), stopped, &mut progress),
            };
            // A standby may have changed the record since it was read.
            let (is_served, is_busy) = stepped.unwrap_or_else(|text| {
                eprintln!("{text}");
                progress = Progress::default();
                (false, true)
            });
            let limit = match is_served {
                true => Duration::ZERO,
                false => patience,
            };
            let limit = limit + CONFIRMATION * u32::from(is_busy);
            // A standby is recorded only after several looks, however long they take on a busy machine.
            looks += 1;
            let needs_look = is_busy && progress.settled.is_some() && looks < LOOKS;
            if began.elapsed() >= limit && !needs_look {
                self.watch_stall(
                    facts.position,
                    &facts.disk_waiters,
                    "PostgreSQL cannot commit, because its disk does not answer",
                );
                return self.report(&look, facts);
            }
            thread::sleep(2 * MOMENT);
            self.cluster()?.refresh()?;
        }
    }

    /// Has the relay hold back the server's answers whenever the standbys are silent.
    fn guard(&mut self) -> Result<(), String> {
        let port = self.server.postmaster().ok_or("PostgreSQL has ended")?.port;
        let problem = guard::begin(self, Access::to(&self.server.settings), port)?;
        self.problems.extend(problem);
        Ok(())
    }

    /// Takes the next step, given what the server says and where its last checkpoint is. Returns whether all required standbys are streaming, and whether more steps are to come.
    fn step(
        &mut self,
        record: &Record,
        (facts, checkpoint): (&Facts, u64),
        stopped: &Nodes,
        progress: &mut Progress,
    ) -> Result<(bool, bool), String> {
        let waits_alone = self.server.settings.waits_alone;
        let nodes = &Nodes::from_iter(self.cluster()?.nodes()) | &record.standbys;
        let senders = senders(facts, &nodes);
        let required = synchronous::required(&facts.required, &nodes, waits_alone);
        let sight = Sight {
            recorded: &record.standbys,
            required: required.as_ref(),
            senders: &senders,
            position: facts.position,
        };
        let mut lost = &self.state.waits.overdue(&sight, now_ms()) | stopped;
        lost.extend(
            self.state
                .replay_waits
                .overdue(&sight, &facts.waiting_commits, now_ms()),
        );
        let mut unwanted = &lost | &self.asynchronous()?;
        let reports = self.cluster()?.reports().into_iter();
        unwanted.extend(reports.filter_map(|(node, it)| Hints::of(&it).is_unfit.then_some(node)));
        let mut seen = sight.for_engine(record, &unwanted, waits_alone, checkpoint);
        seen.barrier = progress.barrier;
        let steps = wait_all::next(&seen);
        let required = required.iter().flatten();
        let streams = |node| senders.get(node).is_some_and(|sender| sender.is_streaming);
        let is_served = required.clone().all(streams);
        let has_newcomers = required
            .clone()
            .any(|n| streams(n) && !record.standbys.contains(n));
        let is_settled = facts.is_checkpointer_asleep || !record.standbys.is_empty();
        let settled = is_settled.then(|| facts.required.clone());
        progress.barrier = match settled.is_some() && settled == progress.settled {
            true => progress.barrier.or(Some(facts.position)),
            false => None,
        };
        progress.settled = settled;
        if steps.is_empty() {
            self.take_steps(wait_all::advance(&seen, wall_ms()))?;
            return Ok((is_served, has_newcomers));
        }
        let releases = matches!(steps[..], [Step::Store(_), .., Step::Await(_)]);
        self.take_steps(steps)?;
        if releases {
            self.disconnect(&lost);
        }
        *progress = Progress::default();
        Ok((is_served, true))
    }

    /// Records how far the copies are when the primary is stopped, so that none passes for complete after a restore from a backup.
    /// `last`: what the server has said before it ended, if it was asked. The next primary also learns how far the archive is.
    pub(super) fn mark_end(&mut self, last: Option<&Facts>) -> Result<(), String> {
        if last.is_none() && self.directory().notes().archive.is_none() {
            return Ok(());
        }
        let me = self.me()?;
        let Some(record) = self.record()?.filter(|record| record.primary == me) else {
            return Ok(());
        };
        let senders = last
            .map(|it| senders(it, &record.standbys))
            .unwrap_or_default();
        let control = self.directory().control()?;
        let reached = synchronous::reached(&record, &senders, control.checkpoint().1);
        let last = Record {
            archived: self.archived_at_end(&control).unwrap_or(0),
            ..wait_all::advanced(&record, record.standbys.clone(), &reached)
        };
        self.take_steps(Step::record(last)).map(drop)
    }

    /// The connection of a node without power would look alive for a minute. And commits that were waiting go on only when a standby
    /// confirms something, which the transaction makes them do.
    fn disconnect(&self, lost: &Nodes) {
        let names = Vec::from_iter(lost.iter().map(|node| synchronous::quoted(node)));
        let end = format!(
            "select pg_terminate_backend(pid) from pg_stat_replication where application_name = any('{{{}}}')",
            names.join(",")
        );
        let _ = self
            .server
            .sql(&[&end, "select pg_current_xact_id()"], in_seconds(5));
    }

    /// Without a connection to the server, releases the standbys that are stopped, or say themselves that they do not follow.
    fn release_unseen(&mut self, record: &Record, stopped: &Nodes) -> Result<(), String> {
        let waits_alone = self.server.settings.waits_alone;
        let nodes = &Nodes::from_iter(self.cluster()?.nodes()) | &record.standbys;
        let value = self.directory().overriding("synchronous_standby_names");
        let required = synchronous::required(&value, &nodes, waits_alone);
        let reports = self.cluster()?.reports();
        let may_confirm = |node: &String| {
            let state = reports.get(node).map(|report| report.state);
            matches!(
                state,
                Some(State::Synchronous | State::CatchingUp | State::Waiting)
            ) && !stopped.contains(node)
        };
        let lost = nodes
            .iter()
            .filter(|node| !may_confirm(node))
            .cloned()
            .collect();
        let sight = Sight {
            recorded: &record.standbys,
            required: required.as_ref(),
            senders: &BTreeMap::new(),
            position: 0,
        };
        let steps = wait_all::next(&sight.for_engine(record, &lost, waits_alone, 0));
        self.take_steps(steps).map(drop)
    }

    /// Notes whether these processes have stood still for the `hang_timeout`, while the log has stayed at this position.
    fn watch_stall(&mut self, position: u64, pids: &[i32], effect: &'static str) {
        let waiters = Vec::from_iter(pids.iter().filter_map(|pid| Activity::of(*pid)));
        let stuck_ms = self.state.stall.judge(position, &waiters, now_ms());
        self.stuck = (stuck_ms >= silence::timeout_ms(&self.call)).then_some(effect);
    }

    /// Sees to the slots and the archive, and reports.
    fn report(&mut self, look: &Look, facts: &Facts) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let record = self.record()?.unwrap_or_default();
        let segments = look.control.as_ref().map(|c| self.directory().segments(c));
        // A node that does not run the service has nobody to tell.
        let running = self.cluster()?.reports().into_keys().collect();
        let mut hints = Hints {
            lags: slots::lags(
                facts.position,
                &running,
                &senders(facts, &running),
                &facts.idle_slots,
            ),
            oldest: segments.into_iter().flatten().map(|s| s.position).min(),
            log_place: self.directory().log_place(),
            ..Hints::default()
        };
        self.bound_slots(look, facts)?;
        hints.archived = self.lead_archive(&record, look)?;
        self.lead_logical_slots(&record, facts, &mut hints)?;
        self.tell_pending(look, &mut hints)?;
        self.tell_weakened(facts)?;
        let (standbys, asynchronous) = (record.standbys, self.asynchronous()?);
        let has_others = self
            .cluster()?
            .nodes()
            .iter()
            .any(|node| *node != me && !asynchronous.contains(node));
        let is_overdue = |node: &String| {
            self.state.waits.is_long(node, now_ms()) || self.state.replay_waits.is_behind(node)
        };
        let may_have_standbys = self.call.meta("clone_max") != Some("1") && has_others;
        let effect = match self.server.settings.waits_alone {
            true if standbys.iter().all(is_overdue) => {
                Some("COMMITS WAIT until one is back, and after the first commit so do reads")
            }
            false if standbys.is_empty() && may_have_standbys => Some(
                "commits are acknowledged with a single copy, and no other node could take over",
            ),
            _ => None,
        };
        let mut report = Report::of(State::Primary);
        report.problem = effect.map(|effect| {
            Advice::new(
                format!("The primary of {service} on {me} has no synchronous standby: {effect}"),
                format!("bring a standby back, or wait for one that is catching up; see where they run: systole explain {service}"),
            )
        });
        if facts.is_read_only {
            report.problem = Some(Advice::new(
                format!(
                    "The primary of {service} on {me} REFUSES WRITES, because default_transaction_read_only is on"
                ),
                format!(
                    "if that is not intended: systole service set {service} default_transaction_read_only=off"
                ),
            ));
        }
        if let Some(mistake) = self.ignored_configuration(look) {
            report.problem = Some(Advice::new(
                format!(
                    "The primary of {service} on {me} cannot reload its configuration, so COMMITS MAY WAIT for a standby that is gone: {mistake}"
                ),
                "correct that; the agent then goes on by itself",
            ));
        }
        if let Err(text) = self.directory().check_tablespaces() {
            report.problem = Some(Advice::new(
                format!("The primary of {service} on {me} LACKS DATA: {text}"),
                format!("mount its disk, or run: systole service move {service}"),
            ));
        }
        if let Some(effect) = self.stuck {
            let what = format!("The primary of {service} on {me} is stuck: {effect}");
            report.problem = Some(Advice::new(
                what,
                format!("look at that disk, or run: systole service move {service}"),
            ));
        }
        self.publish(Score::PRIMARY, report, hints)
    }

    /// Returns the mistake that keeps the agent's choice of standbys from taking effect.
    fn ignored_configuration(&self, look: &Look) -> Option<String> {
        let wanted = self.directory().overriding("synchronous_standby_names");
        let differs = look.facts.as_ref().is_ok_and(|it| it.required != wanted);
        differs.then(|| self.server.unreadable_setting())?
    }

    /// Sees to a primary that refuses the agent. It may serve its clients well, or be recovering from a crash.
    fn lead_refused(
        &mut self,
        record: Option<Record>,
        look: &Look,
        refusal: &str,
        stopped: &Nodes,
    ) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let own = record.filter(|record| record.primary == me);
        if let Some(record) = &own {
            self.release_unseen(record, stopped)?;
        }
        let recovery = Vec::from_iter(self.server.process("startup"));
        self.watch_stall(
            0,
            &recovery,
            "PostgreSQL makes no progress with its recovery from a crash",
        );
        let is_recovering = !recovery.is_empty()
            || look
                .control
                .as_ref()
                .is_some_and(Control::is_in_crash_recovery);
        let problem = match is_recovering {
            true => Advice::new(
                format!(
                    "The primary of {service} on {me} is recovering from a crash, and takes no connections yet"
                ),
                "wait; it has as long as it makes progress",
            ),
            false => Advice::new(
                format!(
                    "The primary of {service} on {me} refuses its agent, which therefore cannot add standbys or see a slow one: {refusal}"
                ),
                "keep a connection free, and let the server's own user log in to the database postgres through the socket, as a superuser",
            ),
        };
        // What the standbys were told last still holds.
        let hints = self
            .cluster()?
            .reports()
            .get(&me)
            .map(Hints::of)
            .filter(|it| it.oldest.is_some());
        let report = Report::of(State::Primary).with_problem(problem);
        self.publish(
            if own.is_some() {
                Score::PRIMARY
            } else {
                Score::Never
            },
            report,
            hints.unwrap_or_default(),
        )
    }
}

/// Only a connection with both the slot and the name of a node is that node's standby.
fn senders(facts: &Facts, nodes: &Nodes) -> BTreeMap<String, Sender> {
    let connected = nodes.iter().filter_map(|node| {
        let names = [synchronous::slot(node), synchronous::application_name(node)];
        Some((node.clone(), *facts.senders.get(&names.join(" "))?))
    });
    connected.collect()
}
