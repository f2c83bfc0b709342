//! Has the copy on this node follow the record's primary, or offers it for promotion while there is none.

use replication::{Nodes, Record, Score, Step, score::Candidate};

use super::{
    info::{Info, Position},
    instance::{CONNECTION, Instance},
    rules::{
        Hints,
        heirs::{Copy, Histories as _, Obstacle, Scene},
    },
    server::NOWHERE,
};
use crate::{
    programs::{MOMENT, in_seconds},
    replicated::{Shell as _, wall_ms},
    scratch::now_ms,
};
use client::time;
use protocol::copies::{Advice, Report, State};
use scheduler::view::{NodeKind, View};
use std::{
    thread,
    time::{Duration, Instant},
};

/// How long a copy waits before a promotion for the others to say how much they have.
const COMPARISON: Duration = Duration::from_secs(1);
/// How long a replica may take to connect while clients wait. Otherwise its next monitor reports that.
const HURRY: Duration = Duration::from_millis(50);
/// After this time, a replica that the primary does not count, or whose link is down, is not about to follow.
const HOPELESS_S: u64 = 10;

/// Why the agent looks at its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Monitor,
    Start,
    /// Copies have been started.
    AfterStart,
    /// Copies have been demoted, stopped or lost.
    AfterLoss,
    BeforePromotion,
    AfterPromotion,
}

impl Occasion {
    /// Whether clients wait for the service's address, which comes after this notification. A new service has none yet.
    pub(super) fn keeps_clients_waiting(self, record: &Record) -> bool {
        self == Self::AfterPromotion && record.timeline > 1
    }
}

impl Instance {
    pub(super) fn follow(&mut self, mut info: Info, occasion: Occasion) -> Result<(), String> {
        let (me, began) = (self.me()?, Instant::now());
        let is_hurried = occasion.keeps_clients_waiting(&self.record_or_stand_in()?);
        let until = began + if is_hurried { HURRY } else { CONNECTION };
        let may_act = self.may_act(occasion);
        loop {
            if info.is_loading {
                let hints = Hints {
                    is_loading: true,
                    ..Hints::default()
                };
                let state = if info.is_syncing {
                    State::Copying
                } else {
                    State::CatchingUp
                };
                if occasion == Occasion::Monitor || !info.is_syncing || Instant::now() >= until {
                    return self.publish(Score::Never, Report::of(state), hints);
                }
                thread::sleep(MOMENT);
                info = self.client.info(in_seconds(1))?;
                continue;
            }
            self.state.has_had_keys |= info.has_keys;
            let mut record = self.record_or_stand_in()?;
            let Some(hints) = self.hints_of_primary(&record, occasion)? else {
                if may_act && !info.is_linked && !info.aims_at(&(NOWHERE[0].to_owned(), 0)) {
                    // Whatever starts on that node next may be empty.
                    self.client.follow(NOWHERE[0], NOWHERE[1], in_seconds(1))?;
                }
                return self.offer(&info, occasion).map(drop);
            };
            if self.replace_if_different(&info, &record, &hints, occasion)? {
                return Ok(());
            }
            let way = self.way_for_replica(&record.primary, &info);
            if may_act && !info.aims_at(&way) {
                if let Err(why) = self.keep_surplus(&info, &record) {
                    return self.report_unkept(&why);
                }
                self.client
                    .follow(&way.0, &way.1.to_string(), in_seconds(2))?;
            }
            let is_linked = info.is_linked && info.aims_at(&way);
            if !hints.keeps_record && !self.is_on_remote_node()? {
                record = self.enter_itself(record, &info, is_linked)?;
            }
            let is_done = match occasion {
                Occasion::Monitor | Occasion::AfterLoss | Occasion::BeforePromotion => true,
                Occasion::Start => is_linked,
                Occasion::AfterStart | Occasion::AfterPromotion => {
                    is_linked && (record.holds(&me) || self.is_on_remote_node()?)
                }
            };
            if is_done || !may_act || Instant::now() >= until {
                return self.report_replica(&record, &info, [is_linked, is_hurried], &hints);
            }
            thread::sleep(if is_hurried { MOMENT / 4 } else { 2 * MOMENT });
            self.fresh_cluster()?;
            info = self.client.info(in_seconds(1))?;
        }
    }

    fn report_unkept(&mut self, why: &str) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let problem = Advice::new(
            format!(
                "The copy of {service} on {me} does not follow the primary, which may lack some of its data, because that data cannot be set aside: {why}"
            ),
            "mend that, or stop that copy and move its data files away",
        );
        let report = Report::of(State::Disconnected).with_problem(problem);
        self.publish(Score::Never, report, Hints::default())
    }

    /// What the record's primary says, if it serves. A notification may be newer than its report.
    fn hints_of_primary(
        &mut self,
        record: &Record,
        occasion: Occasion,
    ) -> Result<Option<Hints>, String> {
        let (is_named, me) = (
            |list| self.call.named(list).contains(&record.primary),
            self.call.meta("on_node"),
        );
        let has_ended = match occasion {
            Occasion::BeforePromotion => true,
            Occasion::AfterLoss => is_named("demote") || is_named("stop"),
            _ => false,
        };
        let has_begun = occasion == Occasion::AfterPromotion
            && is_named("promote")
            && me != Some(&record.primary);
        let cluster = self.cluster()?;
        let report = cluster.reports().remove(&record.primary);
        let serves = report.as_ref().is_some_and(|it| it.state == State::Primary);
        if has_ended || record.primary == cluster.me || !(serves || has_begun) {
            return Ok(None);
        }
        let mut hints = report.as_ref().map(Hints::of).unwrap_or_default();
        hints.keeps_record |= !serves && !record.chooses(&record.primary);
        Ok(Some(hints))
    }

    /// Keeps the record for a primary that cannot: one on a remote node, or one that refuses its agent.
    fn enter_itself(
        &mut self,
        old: Record,
        info: &Info,
        is_linked: bool,
    ) -> Result<Record, String> {
        let me = self.me()?;
        let mut new = old.begun(&old.primary, wall_ms());
        if is_linked {
            new.standbys.insert(me);
            new.note_history(&info.position);
        } else if info.unlinked_s >= Some(HOPELESS_S) && self.is_online(&old.primary)? {
            new.standbys.remove(&me);
        }
        if new == old {
            return Ok(old);
        }
        new.serial = wall_ms().max(old.serial + 1);
        // Another replica may just have changed it. The next look then tries again.
        Ok(self
            .take_steps(vec![Step::Store(new.clone())])
            .map_or(old, |_| new))
    }

    fn is_online(&mut self, node: &str) -> Result<bool, String> {
        let view = View::of_status(&self.cluster()?.document()?, time::now_s());
        Ok(view
            .nodes
            .iter()
            .any(|it| it.name == node && it.online && !it.unclean))
    }

    fn report_replica(
        &mut self,
        record: &Record,
        info: &Info,
        [is_linked, is_hurried]: [bool; 2],
        primary: &Hints,
    ) -> Result<(), String> {
        let (me, is_remote) = (self.me()?, self.is_on_remote_node()?);
        let is_recorded = record.holds(&me) && !is_remote;
        let is_counted = is_recorded || is_remote;
        let since_ms = self.state.unrecorded_ms.unwrap_or(now_ms());
        self.state.unrecorded_ms = (is_linked && !is_counted).then_some(since_ms);
        let is_hopeless = now_ms() >= since_ms + HOPELESS_S * 1_000;
        let mut report = match () {
            () if is_linked && is_counted => {
                let lag = primary.lags.get(&me).copied().unwrap_or(0);
                let state = match primary.awaits && is_recorded {
                    true => State::Synchronous,
                    false => State::Asynchronous,
                };
                Report::of(state).with_lag(lag)
            }
            () if is_linked && !is_hopeless => Report::of(State::CatchingUp),
            () if info.is_syncing => Report::of(State::Copying),
            () if is_hurried => Report::of(State::CatchingUp),
            () => Report::of(State::Disconnected)
                .with_problem(self.cluster()?.cut_off_from(&record.primary)),
        };
        if is_linked {
            // Whatever it has been before, it is a replica now.
            (self.state.followed, self.state.served) = (Some(info.run_id.clone()), None);
            self.state.has_yielded = false;
            self.note_following(record);
        }
        if is_linked && is_recorded {
            self.note_record(record);
            let access = self.other_access(primary.is_open);
            report.problem = access
                .or_else(|| self.deafness(info))
                .or_else(|| self.lack_of_rights());
        }
        let has_lasted =
            self.is_live(info) && self.position(info).is_some_and(|it| record.knows(&it));
        let score = if is_recorded && has_lasted {
            Score::of(Candidate::default())
        } else {
            Score::Never
        };
        let hints = Hints {
            is_linked,
            ..Hints::default()
        };
        self.publish(score, report, hints)
    }

    /// Whether this process has followed a primary, or has been one.
    pub(super) fn is_live(&self, info: &Info) -> bool {
        info.is_linked
            || info.unlinked_s.is_some()
            || self.state.served.as_ref() == Some(&info.run_id)
    }

    /// Whether this process has dropped its data for a full synchronization that has not ended.
    fn is_emptied(&self, info: &Info) -> bool {
        info.is_blank && (self.is_live(info) || self.state.has_had_keys || info.position.offset > 0)
    }

    /// How much the copy has, if that is known. What a server has loaded from its log is not described by its offset.
    pub(super) fn position(&self, info: &Info) -> Option<Position> {
        match self.has_loaded_log() && !self.is_live(info) {
            _ if self.is_tainted(info) => None,
            _ if info.is_loading || self.state.has_yielded || self.is_emptied(info) => None,
            true => self.note()?.end,
            false => Some(info.position.clone()),
        }
    }

    /// Tells the others how much this copy has, and gives it a score if it may be promoted. Returns what that was decided on.
    pub(super) fn offer(&mut self, info: &Info, occasion: Occasion) -> Result<Scene, String> {
        let (me, until) = (self.me()?, Instant::now() + COMPARISON);
        loop {
            let scene = self.scene(info)?;
            let heirs = scene.heirs();
            let score = match heirs.as_ref().is_ok_and(|all| all.contains(&me)) {
                true => Score::of(Candidate {
                    was_primary: scene.record.primary == me,
                    ..Candidate::default()
                }),
                false => Score::Never,
            };
            let mut report = Report::of(State::Waiting);
            // The cluster may still hold this copy, if the primary was lost right after the first synchronization.
            report.has_followed = score != Score::Never && self.is_live(info) && info.has_keys;
            let service = self.cluster()?.service();
            // Copies that are starting or loading settle by themselves.
            let reports = self.cluster()?.reports();
            let is_loading = reports.values().any(|it| Hints::of(it).is_loading);
            let is_told = |it: &Obstacle| {
                occasion == Occasion::Monitor && !is_loading
                    || !matches!(it, Obstacle::Unsettled(_))
            };
            report.problem = heirs
                .err()
                .filter(is_told)
                .map(|it| scene.advice(&service, &it));
            let hints = Hints {
                copy: scene.copies.get(&me).cloned(),
                ..Hints::default()
            };
            self.publish(score, report, hints)?;
            let waits = matches!(
                occasion,
                Occasion::BeforePromotion | Occasion::AfterLoss | Occasion::AfterStart
            );
            if !waits || self.has_heard_all()? || Instant::now() >= until {
                return Ok(scene);
            }
            thread::sleep(MOMENT);
            self.fresh_cluster()?;
        }
    }

    /// Whether every other copy that will say how much it has has said it.
    fn has_heard_all(&mut self) -> Result<bool, String> {
        let lists = ["active", "stop", "start"].map(|list| self.call.named(list));
        let cluster = self.cluster()?;
        let mut others = cluster.reports();
        others.retain(|node, it| {
            *node != cluster.me && will_report(node, &lists) && it.state.is_current()
        });
        Ok(others.is_empty())
    }

    fn scene(&mut self, info: &Info) -> Result<Scene, String> {
        let (record, me) = (self.record_or_stand_in()?, self.me()?);
        let noted = self.note().and_then(|it| it.record.parse::<Record>().ok());
        let own = Copy {
            position: self.position(info),
            is_live: self.is_live(info),
            is_remembered: noted
                .is_some_and(|it| (it.lineage, it.timeline) == (record.lineage, record.timeline)),
            is_saved: self.settings.is_saved(),
            is_logged: self.settings.asks_for_log() || self.state.is_from_log,
            has_keys: info.has_keys && !self.is_tainted(info),
            is_emptied: self.is_emptied(info) || self.is_tainted(info),
            written_ms: self.state.written_ms,
            is_remote: self.is_on_remote_node()?,
        };
        let is_sure = own.is_live && record.holds(&me) && !record.is_sealed;
        let waits = self.call.parameter("wait_last_known_master");
        let mut scene = Scene {
            record,
            copies: [(me.clone(), own)].into(),
            waits_for_last: waits
                .is_none_or(|it| it == "ja" || cib::value::boolean(it) == Some(true)),
            ..Scene::default()
        };
        let mut reports = self.cluster()?.reports();
        reports.remove(&me);
        for (node, report) in &reports {
            match Hints::of(report).copy {
                Some(copy) => _ = scene.copies.insert(node.clone(), copy),
                None => _ = scene.unsettled.insert(node.clone()),
            }
        }
        if !is_sure {
            let reported = reports.into_keys().chain([me]).collect();
            self.survey(&mut scene, &reported)?;
        }
        Ok(scene)
    }

    /// Whether a copy that is going to stay on another member has every write that all current replicas have confirmed.
    pub(super) fn has_complete_peer(&mut self) -> Result<bool, String> {
        let cluster = self.fresh_cluster()?;
        let view = View::of_status(&cluster.document()?, time::now_s());
        let stays = |node: &String| {
            let mut usable = view.nodes.iter().filter(|it| it.online && !it.unclean);
            usable.any(|it| it.name == *node && !it.standby && !it.shutdown)
        };
        let others = cluster.reports().into_iter();
        let others = others.filter(|(node, _)| *node != cluster.me && stays(node));
        let copies = others.filter_map(|(node, report)| Some((node, Hints::of(&report).copy?)));
        let scene = Scene {
            copies: copies.filter(|(_, copy)| !copy.is_remote).collect(),
            record: self.record_or_stand_in()?,
            ..Scene::default()
        };
        Ok(!scene.lasting().is_empty())
    }

    /// Adds what only the whole document says.
    fn survey(&mut self, scene: &mut Scene, reported: &Nodes) -> Result<(), String> {
        let id = self.call.id.clone();
        let cluster = self.cluster()?;
        let (service, view) = (
            cluster.service(),
            View::of(&cluster.document()?, time::now_s()),
        );
        let own = view
            .resources
            .iter()
            .filter(|it| scheduler::base_name(&it.id) == id && !it.failed);
        let running = own
            .flat_map(|it| &it.running_on)
            .filter_map(|at| view.nodes.get(*at));
        let running = running.filter(|it| it.online && !it.unclean && !reported.contains(&it.name));
        scene.unsettled.extend(running.map(|it| it.name.clone()));
        let is_kept_off = |node| {
            let mut bans = view.bans.iter().filter(|ban| ban.node == node);
            bans.any(|ban| {
                let top = view.resources.get(view.top_of(ban.resource));
                // The bans of `crm_resource` and the cluster's holds come and go.
                let is_lasting = !ban.id.starts_with("cli-") && !protocol::holds::is_hold(&ban.id);
                is_lasting
                    && ban.score <= -cib::value::INFINITY
                    && top.is_some_and(|top| top.name == service)
            })
        };
        for (_, node) in view.nodes.indexed().filter(|(at, _)| !is_kept_off(*at)) {
            scene.is_any_away |= !node.online;
            scene
                .rivals
                .extend((node.kind != NodeKind::Member).then(|| node.name.clone()));
        }
        Ok(())
    }
}

/// Whether the copy on a node is going to report again, according to the lists of a notification. A replica whose stop began earlier is
/// in none of the lists, and its last report stays until that stop has ended. Without any list, every copy may report.
fn will_report(node: &str, [active, stopping, starting]: &[Nodes; 3]) -> bool {
    let runs = active.is_empty() || active.contains(node);
    starting.contains(node) || runs && !stopping.contains(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reporters(lists: [&str; 3]) -> Vec<&'static str> {
        let lists = lists.map(|it| it.split_whitespace().map(str::to_owned).collect());
        let all = ["a", "b", "c"].into_iter();
        all.filter(|node| will_report(node, &lists)).collect()
    }

    #[test]
    fn a_promotion_awaits_no_report_from_a_replica_that_is_being_stopped() {
        assert_eq!(reporters(["a b", "a", ""]), ["b"]);
        assert_eq!(reporters(["a b c", "a", ""]), ["b", "c"]);
        assert_eq!(reporters(["a b", "a", "a c"]), ["a", "b", "c"]);
        assert_eq!(reporters(["", "", ""]), ["a", "b", "c"]);
    }
}
