//! Restarts the servers of a PostgreSQL service one after the other, so that the primary stays where it is and is away only once.

use crate::{
    configuration as config,
    parts::{LASTING, PAUSE},
    progress::Progress,
    report::Report,
    scope::Scope,
};
use cib::Element;
use client::{Failure, exit, source::Source, time};
use diagnosis::copies::{self, Copy};
use ocf_agents::postgresql::{AGENT, RESTART, Remarks};
use protocol::copies::State;
use scheduler::view::View;
use std::{
    thread,
    time::{Duration, Instant},
};

/// The action in which the agent restarts a server, and its time for the last checkpoints.
const RELOAD: &str = "reload-agent";
const RESTART_TIMEOUT: &str = "300s";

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
    servers.find(|it| config::agent(it) == AGENT)?;
    let mut all = copies::all(document, &View::of(document, time::now_s()));
    all.retain(|copy| copy.resource == name);
    // The agent of an earlier release names no server.
    let primary = all.first().filter(|it| it.report.state == State::Primary)?;
    Remarks::of(&primary.report).server.map(|_| all)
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
            self.server(source, standby, report)?;
        }
        for primary in primaries.iter().filter(|it| wanted(it)) {
            self.server(source, primary, report)?;
        }
        let is_back = |all: &[Copy]| standbys.iter().all(|it| is_as_before(it, all));
        let all = self.wait(source, "its standbys", is_back)?;
        let is_left = |it: &&Copy| {
            let before = standbys.iter().find(|before| before.node == it.node);
            before.is_some_and(|before| is_pending(it) || Remarks::of(&before.report).restarts_last)
        };
        all.iter()
            .filter(is_left)
            .try_for_each(|standby| self.server(source, standby, report))
    }

    fn server(&self, source: &mut Source, copy: &Copy, report: &mut Report) -> Result<(), Failure> {
        let (node, is_primary) = (&copy.node, copy.report.state == State::Primary);
        let what = format!(
            "{} on {node}",
            if is_primary { "primary" } else { "standby" }
        );
        let server_in =
            |all: &[Copy]| Remarks::of(&all.iter().find(|it| it.node == *node)?.report).server;
        let Some(old) = server_in(&self.wait(source, "its primary", |_| true)?) else {
            return Ok(());
        };
        config::change(source, |it| self.ask_for_restart(it, &old))?;
        let is_back = |all: &[Copy]| match is_primary {
            true => {
                server_in(all).is_some_and(|new| new != old)
                    || all.first().is_some_and(|it| it.node != *node)
            }
            false => server_in(all).is_some_and(|new| new != old) && is_as_before(copy, all),
        };
        let restarted = self.wait(source, &format!("the {what}"), is_back);
        config::change(source, |it| self.withdraw_request(it))?;
        if let Some(heir) = restarted?
            .first()
            .filter(|it| is_primary && it.node != *node)
        {
            let text = format!(
                "the primary on {node} DID NOT START AGAIN, and {} has taken over\nTo see why: systole status",
                heir.node
            );
            return Err(Failure::new(exit::ERROR, text));
        }
        report.line(&format!("The {what} was restarted."));
        Ok(())
    }

    /// If this command is killed, the request stays without any effect, because it names a server that has ended.
    fn ask_for_restart(&self, configuration: &mut Element, server: &str) {
        self.withdraw_request(configuration);
        let id = |ending: &str| format!("{}-{ending}", self.request_id());
        let clone = configuration
            .child_or_insert("resources")
            .children_mut()
            .find(|it| it.id() == Some(self.name));
        let Some(primitive) = clone.and_then(|it| it.child_mut("primitive")) else {
            return;
        };
        let pair = config::element("nvpair", &id("server"))
            .with_attr("name", RESTART)
            .with_attr("value", server);
        primitive.push(config::element("instance_attributes", &id("params")).with_child(pair));
        let operations = primitive.child_or_insert("operations");
        if !operations
            .children()
            .any(|it| it.attr("name") == Some(RELOAD))
        {
            let operation = config::element("op", &id("op"))
                .with_attr("name", RELOAD)
                .with_attr("interval", "0s");
            operations.push(operation.with_attr("timeout", RESTART_TIMEOUT));
        }
    }

    fn withdraw_request(&self, configuration: &mut Element) {
        let ids = ["params", "op"].map(|ending| format!("{}-{ending}", self.request_id()));
        config::prune(configuration, &|it| {
            ids.iter().any(|id| it.id() == Some(id))
        });
    }

    fn request_id(&self) -> String {
        format!("cli-restart-{}", self.name)
    }

    /// Waits until the service is at rest and has a primary, and its copies are as wanted.
    fn wait(
        &self,
        source: &mut Source,
        what: &str,
        is_done: impl Fn(&[Copy]) -> bool,
    ) -> Result<Vec<Copy>, Failure> {
        let (name, mut untroubled) = (self.name, Instant::now());
        let _progress = Progress::begin(format!("Waiting for {what}"));
        let scope = Scope::of([name.to_owned()]);
        loop {
            let look = scope.look(source)?;
            let (is_idle, all) = (look.rests, copies_of(&look.document, name));
            let all = all.unwrap_or_default();
            if is_idle && !all.is_empty() && is_done(&all) {
                return Ok(all);
            }
            if !is_idle || all.iter().any(|it| it.report.state == State::CatchingUp) {
                untroubled = Instant::now();
            }
            let code = match untroubled.elapsed() >= LASTING {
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
