//! `systole service start`, `stop`, `restart`, `move` and `cleanup`: each makes the change that `crm_resource` would, waits for
//! its effect and says what it was. They also take any other resource.

use super::{data, in_place, routes, subject::Subject};
use crate::{
    configuration as config,
    forecast::{Forecast, Goal},
    inspection::spares,
    instances,
    order::{self, Manner, Order, Step},
    parts,
    report::Report,
    slow_stops,
};
use cib::{
    Element,
    agents::{Agent, Capability},
    options::resource::TARGET_ROLE,
};
use clap::Args;
use client::{Failure, exit, nodes, source::Source, time, values};
use dashboard::commands::Command;
use diagnosis::{
    copies::{self, Copy},
    drill::Placement,
};
use scheduler::view::View;
use serde_json::json;

#[derive(Debug, Args)]
pub(super) struct Switch {
    /// A service, or any other resource.
    name: String,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
pub(super) struct Restart {
    /// A service, or any other resource.
    name: String,
    /// Of a resource that runs on several nodes, restart only the instance on this one.
    #[arg(long)]
    node: Option<String>,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
pub(super) struct Move {
    /// A service, or any other resource. Of one with a primary, the primary is moved.
    name: String,
    /// Where to [default: any other node].
    node: Option<String>,
    /// End the move by itself after this time (2h, 90min, 1d).
    #[arg(long = "for", value_name = "TIME", value_parser = values::time_ms)]
    for_ms: Option<u64>,
    /// End earlier moves: the cluster chooses the node again.
    #[arg(long, conflicts_with_all = ["node", "for_ms"])]
    clear: bool,
    /// Move it even if the other node has failed its trial, or lacks files that it reads.
    #[arg(long, conflicts_with = "clear")]
    force: bool,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
pub(super) struct Cleanup {
    /// A service, or any other resource [default: all].
    name: Option<String>,
    /// Only on this node.
    #[arg(long)]
    node: Option<String>,
    #[command(flatten)]
    manner: Manner,
}

impl Switch {
    pub(super) fn run(&self, starts: bool, report: &mut Report) -> Result<u8, Failure> {
        let (mut source, mut document, subject) = look(&self.name, report)?;
        if starts
            && !self.manner.dry_run
            && routes::probe_stopped(&mut source, &document, &self.name)?
        {
            document = source.document()?;
        }
        let role = if starts { "Started" } else { "Stopped" };
        // A route stops with its group, so that any tool can start both again.
        let configuration = document.child("configuration").filter(|_| !starts);
        let following = configuration.map(|it| routes::detached(it, &self.name));
        let mut following = following.unwrap_or_default();
        // So do the copied files, which must be started in the same step as their service.
        following.extend(configuration.and_then(|it| data::copier_of(it, &self.name)));
        let ids = subject.ids.iter().filter(|id| !following.contains(id));
        let steps = ids.map(|id| set_role(id, role));
        let goal = |view: &View| match starts {
            true => subject.has_started(view),
            false => subject.has_stopped(view).into(),
        };
        let meant = subject.parts(&View::of(&document, time::now_s()));
        let order = Order::of_steps(&source, &document, steps.collect(), &self.manner)?;
        if let Some((document, view)) =
            order.carry_out(&mut source, &self.manner, report, &meant, goal)?
        {
            subject.conclude(&document, &view, goal(&view), report)?;
        }
        Ok(exit::OK)
    }
}

impl Restart {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let (mut source, document, subject) = look(&self.name, report)?;
        source.live()?;
        if self.node.is_none() && in_place::copies_of(&document, &self.name).is_some() {
            return self.in_place(&mut source, &document, &subject, report);
        }
        let limit = format!("{}ms", self.manner.limit().as_millis());
        let step = tool("--restart", self.restarted(&document)).with("timeout", &limit);
        let step = Step::CrmResource(step.with("node", self.node.as_deref().unwrap_or_default()));
        let mut order = Order::between(&source, &document, Some(document.clone())).by(vec![step]);
        let (forecast, end) = order
            .forecast
            .and_then(|_| self.forecast(&document))
            .unzip();
        order.forecast = forecast;
        if let Some(end) = end.flatten() {
            let anyway = format!(
                "After its stop, it would start on that node. To restart it anyway: crm_resource --restart --resource {}",
                self.restarted(&document)
            );
            let doubts = spares::admit(&mut source, (&document, &end), &self.name, &anyway)?;
            order.warnings.extend(doubts);
        }
        let goal = |view: &View| subject.has_started(view);
        if let Some((document, view)) =
            order.carry_out(&mut source, &self.manner, report, &[], goal)?
        {
            report.line(&format!("{} was restarted.", self.name));
            subject.conclude(&document, &view, goal(&view), report)?;
        }
        Ok(exit::OK)
    }

    fn in_place(
        &self,
        source: &mut Source,
        document: &Element,
        subject: &Subject,
        report: &mut Report,
    ) -> Result<u8, Failure> {
        let order = Order::between(source, document, Some(document.clone()));
        report.line(
            "The servers are restarted one after the other, and the primary stays where it is.",
        );
        if !order.is_agreed(&self.manner, None, report)? {
            return Ok(exit::OK);
        }
        let restart = |source: &mut Source, report: &mut Report| {
            in_place::Restart::of(&self.name, self.manner.limit()).run(source, report, |_| true)
        };
        let goal = |view: &View| subject.has_started(view);
        if let Some((document, view)) = order.act(source, &self.manner, report, restart, goal)? {
            report.line(&format!("{} was restarted.", self.name));
            subject.conclude(&document, &view, goal(&view), report)?;
        }
        Ok(exit::OK)
    }

    /// Of a service whose routes move alone, the servers are meant.
    fn restarted<'a>(&'a self, document: &'a Element) -> &'a str {
        let configuration = document.child("configuration");
        let servers = configuration.and_then(|it| routes::servers_of(it, &self.name));
        servers.unwrap_or(&self.name)
    }

    /// Whatever would stop with it is restarted with it. Also returns the state after the restart.
    fn forecast(&self, document: &Element) -> Option<(Forecast, Option<View>)> {
        let stop = match &self.node {
            Some(node) => Step::Ban {
                resource: self.restarted(document).to_owned(),
                node: nodes::find(document, node)?.name,
            },
            None => set_role(self.restarted(document), "Stopped"),
        };
        let stopped = order::on_a_copy(&[stop], document).ok()?;
        let left = instances::of(&Forecast::of(document, &stopped).end?);
        let present = instances::of(&View::of(document, time::now_s())).into_keys();
        let names = present
            .filter(|place| !left.contains_key(place))
            .map(|(name, _)| name);
        Some(Forecast::of_restart(document, &stopped, names.collect()))
    }
}

impl Move {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let (mut source, document, subject) = look(&self.name, report)?;
        let present = View::of(&document, time::now_s());
        let id = subject.moved(&present);
        if self.clear {
            let order = Order::of_steps(&source, &document, vec![Step::Clear(id)], &self.manner)?;
            let goal = |_: &View| Goal::Reached;
            if let Some((document, view)) =
                order.carry_out(&mut source, &self.manner, report, &[], goal)?
            {
                subject.conclude(&document, &view, Goal::Reached, report)?;
            }
            return Ok(exit::OK);
        }
        let from = subject.only_node(&present)?;
        let to = self.node.as_deref();
        let to = to.map(|to| source.meant_node(&document, Some(to)));
        let to = to.transpose()?.map(|node| node.name);
        if to.as_ref() == Some(&from) {
            report.line(&format!("{} is already on {from}.", self.name));
            return Ok(exit::OK);
        }
        let goal = |view: &View| {
            let is_wanted = |node: String| node != from && to.as_ref().is_none_or(|to| *to == node);
            Goal::from(subject.only_node(view).is_ok_and(is_wanted))
        };
        let step = Step::Move {
            resource: id.clone(),
            to: to.clone(),
            only_promoted: subject.has_primary(&present),
            lasts_ms: self.for_ms,
        };
        let mut order = Order::of_steps(&source, &document, vec![step], &self.manner)?;
        order.needs_goal = true;
        let end = order.forecast.as_ref().and_then(|f| f.end.as_ref());
        if end.is_some_and(|end| goal(end) != Goal::Reached) {
            return Err(self.hopeless(&id, to.as_deref()));
        }
        let demotes = |_: &str, id: &str| order.forecast.iter().any(|it| it.demotes.contains(id));
        if let Some(loss) = crate::pgsql::lost_slots(&document, demotes).first() {
            let text = format!(
                "nothing was changed. {loss}\nLet the consumers finish, and drop these slots with pg_drop_replication_slot. \
                 To accept the loss: systole node standby {from}"
            );
            return Err(Failure::new(exit::UNSAFE, text));
        }
        let next = end.unwrap_or(&present);
        let doubts = match self.force {
            true => spares::warnings(&mut source, &document, next),
            false => {
                let anyway = "To move it anyway: --force";
                spares::admit(&mut source, (&document, next), &self.name, anyway)?
            }
        };
        let [before, after] = [&present, end.unwrap_or(&present)].map(Placement::of);
        let switches = crate::routes::switches(&document, &before, &after);
        order.warnings = crate::routes::obstacles(&source, &present, &switches);
        order.warnings.extend(doubts);
        if let Some((document, view)) =
            order.carry_out(&mut source, &self.manner, report, &[], goal)?
        {
            subject.conclude(&document, &view, goal(&view), report)?;
            for (name, took) in slow_stops::since(&before, &view) {
                report.line(&format!(
                    "The move had to wait for {name}: {took}. To shorten the outage, have that server end sooner when it is stopped."
                ));
            }
            report.line(&self.what_remains(&from, to.as_deref()));
        }
        Ok(exit::OK)
    }

    /// A move that cannot take place would stop the service, or surprise somebody later.
    fn hopeless(&self, id: &str, to: Option<&str>) -> Failure {
        let (place, on) = match to {
            Some(to) => (format!("on {to}"), format!(" --on {to}")),
            None => ("on any other node".to_owned(), String::new()),
        };
        let text = format!(
            "{} would not run {place}, so nothing was changed\nTo see why: systole explain {id}{on}",
            self.name
        );
        Failure::new(exit::UNSATISFIED, text)
    }

    fn what_remains(&self, from: &str, to: Option<&str>) -> String {
        let effect = match to {
            Some(to) => format!("It returns to {to} whenever it can"),
            None => format!("It stays off {from}, EVEN IF NO OTHER NODE IS LEFT"),
        };
        let lasting = self
            .for_ms
            .map(|ms| format!("for {} or ", time::lasting(ms)));
        format!(
            "{effect}, {}until: systole service move {} --clear",
            lasting.unwrap_or_default(),
            self.name
        )
    }
}

impl Cleanup {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        source.live()?;
        let document = source.document()?;
        let subject = self.name.as_ref();
        let subject = subject.map(|name| Subject::find_by_name_in_failure_report(&document, name));
        let subject = subject.transpose()?;
        let everything = [String::new()];
        let ids = subject.as_ref().map_or(&everything[..], |s| &s.ids);
        let node = self.node.as_deref().unwrap_or_default();
        let steps = ids
            .iter()
            .map(|id| tool("--cleanup", id).with("node", node));
        let after = self.without_failures(&document, subject.as_ref());
        // Our agents forget the problems of a copy at a probe, and without a failure a clean-up causes none.
        let is_meant = |it: &Copy| {
            (subject.is_none() || ids.contains(&it.resource)) && ["", &it.node].contains(&node)
        };
        let is_ours = |it: &Copy| {
            let mut parts = document
                .find_id(&it.resource)
                .into_iter()
                .flat_map(Element::children);
            parts.any(|part| Agent::named(&config::agent(part)).has(Capability::ReportsCopies))
        };
        let copies = copies::all(&document, &View::of(&document, time::now_s())).into_iter();
        let troubled =
            copies.filter(|it| it.report.problem.is_some() && is_meant(it) && is_ours(it));
        let steps =
            steps.chain(troubled.map(|it| tool("--refresh", &it.resource).with("node", &it.node)));
        let order = Order::between(&source, &document, Some(after))
            .by(steps.map(Step::CrmResource).collect());
        let failures = |view: &View| self.failures(view, subject.as_ref());
        let goal = |view: &View| Goal::from(failures(view).is_empty());
        let Some((document, view)) =
            order.carry_out(&mut source, &self.manner, report, &[], goal)?
        else {
            return Ok(exit::OK);
        };
        if let failures @ [_, ..] = failures(&view).as_slice() {
            let text = format!(
                "the failures were forgotten, but it has FAILED AGAIN:\n  {}",
                failures.join("\n  ")
            );
            return Err(Failure::new(exit::ERROR, text));
        }
        report.line("The failures are forgotten.");
        if let Some(subject) = subject.filter(|it| Subject::find(&document, &it.name).is_ok()) {
            subject.conclude(&document, &view, Goal::Reached, report)?;
        }
        Ok(exit::OK)
    }

    /// The document after the clean-up, if the probes find each resource as it is known now.
    fn without_failures(&self, document: &Element, subject: Option<&Subject>) -> Element {
        let view = View::of(document, time::now_s());
        let ids = subject.map_or_else(|| parts::tops(&view), |s| s.tops(&view));
        crate::failures::without(document, &view, |resource, node| {
            ids.contains(&view.resources[view.top_of(resource)].id)
                && self
                    .node
                    .as_ref()
                    .is_none_or(|only| only.eq_ignore_ascii_case(node))
        })
    }

    fn failures(&self, view: &View, subject: Option<&Subject>) -> Vec<String> {
        let tops = subject.map_or_else(|| parts::tops(view), |s| s.tops(view));
        parts::failed_operations_on(view, &tops, self.node.as_deref())
    }
}

fn set_role(id: &str, role: &str) -> Step {
    let command = tool("--meta", id)
        .with("set-parameter", TARGET_ROLE.name)
        .with("parameter-value", role);
    Step::CrmResource(command)
}

fn tool(option: &str, id: &str) -> Command {
    Command::of(&["crm_resource", option]).with("resource", id)
}

fn look(name: &str, report: &mut Report) -> Result<(Source, Element, Subject), Failure> {
    report.set("changed", json!(false));
    let mut source = Source::from_environment()?;
    let document = source.document()?;
    let subject = Subject::find(&document, name)?;
    Ok((source, document, subject))
}
