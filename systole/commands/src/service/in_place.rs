//! Restarts the servers of a PostgreSQL service one after the other, so that the primary stays where it is and is away only once.

use crate::{configuration as config, order, parts::PAUSE, progress::Progress, report::Report};
use cib::Element;
use client::{Failure, exit, source::Source, time};
use crmd_core::copies::State;
use dashboard::commands::Command;
use diagnosis::copies::{self, Copy};
use ocf_agents::postgresql::{AGENT, Remarks};
use scheduler::view::View;
use std::{
    thread,
    time::{Duration, Instant},
};

/// The restart of one service.
pub(super) struct Restart<'r> {
    /// The id of its clone.
    name: &'r str,
    until: Instant,
}

/// Returns the copies of the clone with this id, if our agent for PostgreSQL runs them and they have a primary, which comes first.
pub(super) fn copies_of(document: &Element, name: &str) -> Option<Vec<Copy>> {
    let clone = config::section(document, "resources").find(|it| it.id() == Some(name))?;
    let mut servers = clone.children_named("primitive");
    servers.find(|it| super::outline::agent(it) == AGENT)?;
    let mut all = copies::all(document, &View::of(document, time::now_s()));
    all.retain(|copy| copy.resource == name);
    (all.first()?.report.state == State::Primary).then_some(all)
}

pub(super) fn is_pending(copy: &Copy) -> bool {
    !Remarks::of(&copy.report).pending.is_empty()
}

impl<'r> Restart<'r> {
    pub(super) fn of(name: &'r str, limit: Duration) -> Self {
        let until = Instant::now() + limit;
        Self { name, until }
    }

    /// Restarts the servers that are `wanted`. A standby needs a higher limit before its primary has it, and a lower one after that.
    ///
    /// # Errors
    /// A server does not come back. The others are then left alone.
    pub(super) fn run(
        &self,
        source: &mut Source,
        report: &mut Report,
        wanted: impl Fn(&Copy) -> bool,
    ) -> Result<(), Failure> {
        let all = self.wait(source, "its primary", |_| true)?;
        let (primaries, standbys): (Vec<Copy>, Vec<Copy>) = all
            .into_iter()
            .partition(|it| it.report.state == State::Primary);
        // A copy that is being repaired has no server.
        let has_server = |it: &&Copy| !matches!(it.report.state, State::Copying | State::Rewinding);
        let standbys = Vec::from_iter(standbys.iter().filter(has_server).filter(|it| wanted(it)));
        for standby in standbys
            .iter()
            .filter(|it| !Remarks::of(&it.report).restarts_last)
        {
            self.standby(source, standby, report)?;
        }
        for primary in primaries.iter().filter(|it| wanted(it)) {
            self.primary(source, primary, report)?;
        }
        let is_back = |all: &[Copy]| standbys.iter().all(|it| is_as_before(it, all));
        let all = self.wait(source, "its standbys", is_back)?;
        let is_left = |it: &&Copy| {
            let before = standbys.iter().find(|before| before.node == it.node);
            before.is_some_and(|before| is_pending(it) || Remarks::of(&before.report).restarts_last)
        };
        all.iter()
            .filter(is_left)
            .try_for_each(|standby| self.standby(source, standby, report))
    }

    fn standby(
        &self,
        source: &mut Source,
        copy: &Copy,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let (node, limit) = (&copy.node, format!("{}ms", self.left().as_millis()));
        let step = Command::of(&["crm_resource", "--restart"]).with("resource", self.name);
        order::run(&step.with("node", node).with("timeout", &limit), None)?;
        self.wait(source, &format!("the standby on {node}"), |all| {
            is_as_before(copy, all)
        })?;
        report.line(&format!("The standby on {node} was restarted."));
        Ok(())
    }

    /// A demotion stops the server, and a promotion starts it. The last primary is preferred to all other copies.
    fn primary(
        &self,
        source: &mut Source,
        copy: &Copy,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let ban = self.ban_on_promotions();
        let add = |it: &mut Element| {
            config::prune(it, &|old| old.id() == ban.id());
            it.child_or_insert("constraints").push(ban.clone());
        };
        config::change(source, add)?;
        let demoted = config::is_idle(source, self.left());
        config::change(source, |it| config::prune(it, &|old| old.id() == ban.id()))?;
        demoted?;
        let all = self.wait(source, "its primary", |_| true)?;
        match all.first().map(|primary| &primary.node) {
            Some(node) if *node != copy.node => Err(Failure::new(
                exit::ERROR,
                format!(
                    "the primary on {} DID NOT START AGAIN, and {node} has taken over\nTo see why: systole status",
                    copy.node
                ),
            )),
            _ => {
                report.line(&format!("The primary on {} was restarted.", copy.node));
                Ok(())
            }
        }
    }

    /// It ends by itself if this command is killed.
    fn ban_on_promotions(&self) -> Element {
        let id = format!("cli-ban-{}-restart", self.name);
        let end_s = time::now_s().saturating_add_unsigned(self.left().as_secs() + 1);
        let end = config::element("date_expression", &format!("{id}-end"))
            .with_attr("operation", "lt")
            .with_attr("end", scheduler::show_moment(end_s));
        let rule = config::element("rule", &format!("{id}-rule"))
            .with_attr("role", "Promoted")
            .with_attr("score", "-INFINITY");
        let ban = config::element("rsc_location", &id).with_attr("rsc", self.name);
        ban.with_child(rule.with_child(end))
    }

    fn left(&self) -> Duration {
        self.until
            .saturating_duration_since(Instant::now())
            .max(Duration::from_secs(1))
    }

    /// Waits until the cluster is idle, the service has a primary, and its copies are as wanted.
    fn wait(
        &self,
        source: &mut Source,
        what: &str,
        is_done: impl Fn(&[Copy]) -> bool,
    ) -> Result<Vec<Copy>, Failure> {
        let (name, mut untroubled) = (self.name, Instant::now());
        let _progress = Progress::begin(format!("Waiting for {what}"));
        loop {
            let is_idle = config::is_idle(source, PAUSE)?;
            let all = copies_of(&source.document()?, name).unwrap_or_default();
            if is_idle && !all.is_empty() && is_done(&all) {
                return Ok(all);
            }
            if !is_idle || all.iter().any(|it| it.report.state == State::CatchingUp) {
                untroubled = Instant::now();
            }
            let code = match untroubled.elapsed() >= order::copies::LASTING {
                true => exit::ERROR,
                false if Instant::now() >= self.until => exit::TIMEOUT,
                false => {
                    thread::sleep(PAUSE / 4);
                    continue;
                }
            };
            let text = format!(
                "the restart of {name} was NOT FINISHED: it waits for {what}\nTo see why: systole status"
            );
            return Err(Failure::new(code, text));
        }
    }
}

/// Whether a standby follows again, unless it has not done so before.
fn is_as_before(before: &Copy, all: &[Copy]) -> bool {
    let now = all.iter().find(|it| it.node == before.node);
    now.is_some_and(|now| now.report.state.is_current() || !before.report.state.is_current())
}
