//! The parts of a storm on a site, in their order. An error ends the story, and says what the site has not done.

use super::{
    Stage,
    advice::{QUESTIONS, REMEDIES},
    checks::spare::promises,
    plan::{Chore, GUEST_NODE},
    record::{Disturbance, Loss, Target},
    repeating,
};
use crate::beside::{
    data::on_guest,
    now_ms,
    side::wait,
    storms::{
        plan::{Fault, Node, Plan},
        play::play_until,
    },
};
use std::{
    thread::{self, sleep},
    time::Duration,
};

/// Time after the last fault in which the site must be whole. It is enough for a fencing, the boots of a host and of its guest, the
/// slow start, and a `failure-timeout`.
const RECOVERY_MS: u64 = 240_000;
/// Time after a loss or a command in which the site must settle.
const SETTLE_LIMIT: Duration = Duration::from_secs(150);
/// A loss is watched at least until the survivor of a pair has waited and fenced.
const LOSS_WATCHED_MS: u64 = 50_000;
/// A site has settled if its clients are served, and nothing has changed, for this long.
const CALM_MS: u64 = 4_000;

impl Stage<'_> {
    pub(super) fn tell_story(&self, prove: bool) -> Result<(), String> {
        let victims = if prove {
            vec![self.sabotage()?]
        } else {
            self.weather_faults()?;
            self.tidy_up()?;
            self.do_chore(self.site.chore)?;
            self.site.victims.clone()
        };
        let lost = self.lose_one_of(&victims)?;
        self.tidy_up()?;
        self.remove(lost)
    }

    /// Waits until the cluster is idle and serves all clients.
    pub(super) fn settle(&self) -> Result<(), String> {
        let mut unrest = None;
        wait(SETTLE_LIMIT, || {
            sleep(Duration::from_secs(1));
            unrest = self.unrest();
            unrest.is_none()
        });
        self.record()
            .settled_ms
            .extend(unrest.is_none().then(now_ms));
        unrest.map_or(Ok(()), |why| {
            Err(format!("the site does not settle: {why}"))
        })
    }

    fn weather_faults(&self) -> Result<(), String> {
        let ask_around = || {
            for node in self.cluster.awake_nodes(self.plan) {
                self.follow_advice(node, &QUESTIONS, "");
            }
        };
        let trouble = repeating(10_000, ask_around, || {
            thread::scope(|scope| {
                let deeds = Vec::from_iter(self.site.deeds.iter().map(|&(at_s, deed)| {
                    scope.spawn(move || {
                        sleep(Duration::from_secs(at_s));
                        self.carry_out(deed);
                    })
                }));
                self.play(self.plan, RECOVERY_MS, |_| {
                    match deeds.iter().all(|it| it.is_finished()) {
                        true => self.unrest().or_else(|| self.gap()),
                        false => Some("a chore cannot be taken back".to_owned()),
                    }
                })
            })
        })?;
        let limit_s = RECOVERY_MS / 1_000;
        trouble.map_or(Ok(()), |why| {
            Err(format!(
                "a person is needed {limit_s} s after the last fault: {why}"
            ))
        })
    }

    fn tidy_up(&self) -> Result<(), String> {
        self.follow_advice(self.member()?, &[&QUESTIONS[..], &REMEDIES].concat(), "");
        self.settle()
    }

    /// Returns the machine that is lost, which is none if *Spare* says that all are needed.
    fn lose_one_of(&self, victims: &[Node]) -> Result<Option<Node>, String> {
        let status = self.answer(self.member()?, "systole status").text;
        let spare = status.lines().find_map(|line| line.strip_prefix("Spare"));
        let spare = spare
            .ok_or("the status has no line Spare")?
            .trim()
            .to_owned();
        let running = self.cluster.nodes_that_are("running", self.plan)?;
        let Some(node) = victims
            .iter()
            .copied()
            .find(|it| running.contains(it) && promises(&spare, it))
        else {
            return Ok(None);
        };
        let lost_ms = now_ms();
        let unrest = self.play(
            &self.plan.losing(node),
            SETTLE_LIMIT.as_secs() * 1_000,
            |since_ms| match since_ms < LOSS_WATCHED_MS {
                true => Some("it is too early to tell".to_owned()),
                false => self.unrest(),
            },
        )?;
        if let Chore::Move(service, GUEST_NODE) = self.site.chore {
            let events = self.cluster.events();
            self.record().note_return(service, lost_ms, &events);
        }
        self.record().loss = Some(Loss {
            spare,
            node,
            during_ms: lost_ms..now_ms(),
        });
        unrest.map_or(Ok(Some(node)), |why| {
            Err(format!("the site does not settle without {node}: {why}"))
        })
    }

    /// Removes the lost machine, unless that is the guest, which its host has started again. Then removes a service.
    fn remove(&self, lost: Option<Node>) -> Result<(), String> {
        if let Some(node) = lost.filter(|it| *it != GUEST_NODE) {
            let answer = self.answer(
                self.member()?,
                &format!("systole cluster leave --node {node}"),
            );
            if answer.code != 0 {
                return Err(format!("{node} cannot be removed: {}", answer.text.trim()));
            }
            self.settle()?;
        }
        let service = self.site.removed;
        self.clients
            .iter()
            .filter(|it| it.service == service)
            .for_each(|client| self.count_writes(client));
        self.removed_ms.get_or_init(now_ms);
        self.order(&format!("systole service remove {service}"), || ())
    }

    /// Plays the faults of a plan until `trouble`, which is told the time since their beginning, finds none. Returns what is left.
    fn play(
        &self,
        plan: &Plan,
        limit_ms: u64,
        trouble: impl Fn(u64) -> Option<String>,
    ) -> Result<Option<String>, String> {
        let began_ms = now_ms();
        self.record()
            .disturbances
            .extend(plan.steps.iter().map(|step| Disturbance {
                target: match step.fault {
                    Fault::Reboot => Target::Reboot(step.node),
                    Fault::Cut(other) => Target::Machines(vec![step.node, other]),
                    _ => Target::Machines(vec![step.node]),
                },
                during_ms: began_ms + step.from_s * 1_000..began_ms + step.until_s * 1_000,
            }));
        play_until(self.cluster, plan, limit_ms, |moment| {
            let trouble = trouble(now_ms() - began_ms);
            self.record()
                .settled_ms
                .extend(trouble.is_none().then(now_ms));
            (moment.is_over || trouble.is_none()).then_some(trouble)
        })
    }

    /// Returns what shows that the site has not settled.
    fn unrest(&self) -> Option<String> {
        let mut wanted = self.clients.iter().filter(|it| self.is_wanted(it.service));
        if let Some(client) = wanted.find(|it| !it.writer.is_served_since(now_ms() - CALM_MS / 2)) {
            return Some(format!(
                "the client of {} fails: {}",
                client.service,
                client.writer.last_error()
            ));
        }
        let is_idle = |node| {
            self.cluster
                .side
                .run(node, "timeout 5 crm_resource --wait")
                .exit_code()
                == 0
        };
        if !self.member().is_ok_and(is_idle) {
            return Some("the cluster is not idle".to_owned());
        }
        let (present, record) = (self.last_look(), self.record());
        let mut recent = record
            .looks
            .iter()
            .rev()
            .take_while(|it| it.at_ms + CALM_MS > present.at_ms);
        recent
            .any(|it| it.instances != present.instances)
            .then(|| "resources still start or stop".to_owned())
    }

    /// Returns what shows that the site is not whole.
    fn gap(&self) -> Option<String> {
        let lagging = self.clients.iter().find(|client| {
            client
                .database()
                .is_some_and(|it| !on_guest(self.lab(), || it.all_replicate()).unwrap_or(false))
        });
        match lagging {
            Some(client) => Some(format!("not all members replicate {}", client.service)),
            None => (!super::is_whole(self.cluster, self.plan))
                .then(|| "not all machines are online".to_owned()),
        }
    }
}
