//! `systole node rolling`: empties one node after the other, runs a command there or reboots it, and waits until it is back.
//!
//! The command writes a [`plan`] into the configuration, has the daemons give each node its [`permit`], and watches. Each node does
//! its own part in a [`worker`], so the work outlasts the command and the reboot of any node.

pub(crate) mod full_stop;
pub(crate) mod permit;
mod plan;
mod recovery;
mod remote;
mod steering;
mod worker;

use crate::{
    configuration as config,
    forecast::{self, Forecast, Goal},
    inspection::survey,
    parts::PAUSE,
    progress::Progress,
    report::Report,
    tasks, upgrade,
};
use cib::Element;
use clap::{ArgGroup, Args};
use client::{
    Failure, exit,
    source::{Source, of_daemon},
    time, values,
};
use plan::{ID, Phase, Plan, SECTION};
use proto::tasks::task;
use recovery::Checkpoint;
use scheduler::view::{Kind, Node, NodeKind, View};
use serde_json::json;
use std::{thread, time::Duration};

/// The time in which a daemon that the command has restarted is a member again.
const REJOINING: Duration = Duration::from_secs(15);
const FOLLOW: &str = "systole node rolling";

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("work").multiple(true).args(["run", "reboot"]))]
pub(crate) struct Rolling {
    /// The nodes, in this order [default: all but witnesses, the emptiest first].
    #[arg(requires = "work")]
    nodes: Vec<String>,
    /// Run this shell command as root on each node. Whoever can read the configuration sees it.
    #[arg(long, value_name = "COMMAND", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    run: Option<String>,
    /// Reboot each node, after the command if there is one.
    #[arg(long)]
    reboot: bool,
    /// Halt if one step on one node takes longer than this.
    #[arg(long, value_name = "TIME", default_value = "30min", value_parser = values::time_ms, requires = "work")]
    timeout: u64,
    /// Empty a node even if something then runs nowhere.
    #[arg(long, requires = "work")]
    force: bool,
    /// Only show the order of the nodes, and check that each can be emptied.
    #[arg(short = 'n', long, requires = "work")]
    dry_run: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    /// Go on after a halt. A node that was not done begins again, also with the command.
    #[arg(long, conflicts_with = "work")]
    resume: bool,
    /// Give up. A command or reboot in progress goes on, and its node stays in standby.
    #[arg(long, conflicts_with_all = ["work", "resume"])]
    cancel: bool,
}

impl Rolling {
    pub(crate) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        source.live()?;
        let document = source.document()?;
        let begins = self.run.is_some() || self.reboot;
        match Plan::of(&document) {
            Some(_) if begins => {
                let text = format!("a rolling maintenance is already under way; see: {FOLLOW}");
                return Err(Failure::new(exit::EXISTS, text));
            }
            Some(plan) if self.cancel => return cancel(&mut source, &plan, report),
            Some(plan) if self.resume => resume(&mut source, plan)?,
            Some(_) => {}
            None if begins => {
                if !self.begin(&mut source, &document, report)? {
                    return Ok(exit::OK);
                }
            }
            None => {
                let text =
                    "no rolling maintenance is under way; to begin one: --reboot or --run COMMAND";
                return Err(Failure::no_such(text));
            }
        }
        follow(&mut source, report)
    }

    /// Returns false after a dry run.
    fn begin(
        &self,
        source: &mut Source,
        document: &Element,
        report: &mut Report,
    ) -> Result<bool, Failure> {
        upgrade::check(source, "nothing was begun")?;
        let view = View::of(document, time::now_s());
        let plan = Plan {
            nodes: self.order(source, document, &view)?,
            command: self.run.clone(),
            reboots: self.reboot,
            is_forced: self.force,
            limit_s: i64::try_from(self.timeout.div_ceil(1_000)).unwrap_or(i64::MAX),
            ..Plan::default()
        };
        report.set("nodes", json!(plan.nodes));
        report.line(&format!("One after the other: {}.", plan.nodes.join(", ")));
        if source.is_partial() {
            report.line(
                "The check may be wrong: access control lists hide a part of the cluster from you.",
            );
        }
        check(source, &plan, document, &view, report)?;
        if self.dry_run {
            report.line("Nothing was changed (--dry-run).");
            return Ok(false);
        }
        let all = view.nodes.iter().filter(|n| n.kind == NodeKind::Member);
        let all: Vec<String> = all.map(|node| node.name.clone()).collect();
        tasks::check_ready(source, &all)?;
        if !self.yes {
            report.confirm("Begin?")?;
        }
        launch(source, plan)?;
        report.line(&format!(
            "It goes on without this command. To follow it from any node: {FOLLOW}"
        ));
        Ok(true)
    }

    /// What leaves the emptiest node has the fewest moves ahead.
    fn order(
        &self,
        source: &mut Source,
        document: &Element,
        view: &View,
    ) -> Result<Vec<String>, Failure> {
        let members = source.live()?.view().map_err(of_daemon)?.members;
        let runs_agents = |name: &str| members.iter().any(|m| *m.node == *name && !m.witness);
        let mut names: Vec<String> = Vec::new();
        for name in &self.nodes {
            let name = source.meant_node(document, Some(name))?.name;
            if !runs_agents(&name) || names.contains(&name) {
                let text =
                    format!("{name} is named twice, or is a witness, which is simply rebooted");
                return Err(Failure::usage(text));
            }
            names.push(name);
        }
        if names.is_empty() {
            // A remote node that is not in use has no daemon that could take its turn.
            let is_in_use = |n: &&Node| n.online || n.kind == NodeKind::Member;
            let all = view.nodes.iter().filter(is_in_use);
            let mut all: Vec<&Node> = all.filter(|n| runs_agents(&n.name)).collect();
            all.sort_by_key(|node| load(view, node));
            names.extend(all.into_iter().map(|node| node.name.clone()));
        }
        Ok(names)
    }
}

/// The number of services that would have to move. Fence devices and instances of clones do not count.
fn load(view: &View, node: &Node) -> usize {
    let moves = node.running.iter().filter(|at| {
        let (Some(part), Some(top)) = (
            view.resources.get(**at),
            view.resources.get(view.top_of(**at)),
        ) else {
            return false;
        };
        let is_single = top.kind != Kind::Clone || part.role == scheduler::view::Role::Promoted;
        is_single && !part.agent.starts_with("stonith:")
    });
    moves.count()
}

fn check(
    source: &mut Source,
    plan: &Plan,
    document: &Element,
    view: &View,
    report: &Report,
) -> Result<(), Failure> {
    let mut votes = plan.nodes.iter();
    let vote = votes.find_map(|node| worker::need_of_vote(source, node).transpose());
    let vote = vote.transpose()?;
    let mut ours = view.nodes.iter().filter(|n| plan.nodes.contains(&n.name));
    let standby = ours.find(|node| node.standby);
    let standby = standby.map(|node| format!("{} is in standby", node.name));
    if let Some(why) = worker::failure(view)
        .or_else(|| worker::unrest(view))
        .or(vote)
        .or_else(|| worker::incomplete_copy(document, view).filter(|_| !plan.is_forced))
        .or(standby)
    {
        let text = format!("nothing was begun: {why}\nTo see what to do: systole status");
        return Err(Failure::new(exit::UNSATISFIED, text));
    }
    let instances = crate::instances::of(view);
    let ends = |_: &str, id: &str| {
        let on = |node: &String| instances.get(&(id.to_owned(), node.clone()));
        plan.nodes.iter().filter_map(on).any(|it| it.is_promoted)
    };
    for warning in crate::pgsql::warnings(document, ends) {
        report.line(&warning);
    }
    for node in &plan.nodes {
        let forecast = worker::emptying(document, node)?;
        if let Some(end) = &forecast.end {
            for warning in crate::inspection::spares::warnings(source, document, end) {
                report.line(&format!("Warning: {warning}"));
            }
        }
        match worker::cost_of_emptying(document, node, forecast) {
            Some(cost) if plan.is_forced => report.line(&format!("Forced: {cost}.")),
            Some(cost) => {
                let text = format!("nothing was begun: {cost}; to accept that: --force");
                return Err(Failure::new(exit::UNSAFE, text));
            }
            None => {}
        }
    }
    Ok(())
}

/// The worker that crmd starts.
pub(crate) fn work() -> Result<u8, Failure> {
    worker::run(&mut Source::from_environment()?).map(|()| exit::OK)
}

/// Stores the plan, which keeps out any other. It is halted until every node has shown that it can do its part.
fn launch(source: &mut Source, mut plan: Plan) -> Result<(), Failure> {
    plan.token = format!("{}-{}", time::now_s(), std::process::id());
    let waiting = plan.in_phase(Phase::Checking, time::now_s());
    let waiting = waiting
        .halted("it was interrupted before it began")
        .element();
    config::change(source, |c| c.child_or_insert(SECTION).push(waiting))?;
    let outcomes = tasks::request(source, task::Kind::Begin(plan.order()), &plan.nodes);
    if let Err(failure) = outcomes.and_then(|outcomes| outcomes.check("nothing was begun")) {
        return withdraw(source, &plan).and(Err(failure));
    }
    plan.in_phase(Phase::Checking, time::now_s()).save(source)
}

fn resume(source: &mut Source, plan: Plan) -> Result<(), Failure> {
    let is_halted = plan.halt.is_some() || plan.lateness(time::now_s()).is_some();
    let members = source.live()?.view().map_err(of_daemon)?.members;
    let turn = members.iter().find(|m| Some(&*m.node) == plan.turn());
    let life = turn.filter(|m| m.is_here()).map(|m| m.life);
    let resumed = plan.resumed(life, time::now_s());
    let needs_permit = is_halted && resumed.phase == Phase::Checking;
    let nodes = Vec::from_iter(plan.turn().filter(|_| needs_permit).map(str::to_owned));
    tasks::request(source, task::Kind::Resume(plan.order()), &nodes)?.check("it stays halted")?;
    match is_halted {
        true => resumed.save(source),
        false => Ok(()),
    }
}

/// A node that is down keeps its permit, which is void without the plan.
fn withdraw(source: &mut Source, plan: &Plan) -> Result<(), Failure> {
    let members = source.live()?.view().map_err(of_daemon)?.members;
    let mut nodes = plan.nodes.clone();
    nodes.retain(|node| members.iter().any(|m| *m.node == **node && m.is_here()));
    tasks::request(source, task::Kind::Cancel(plan.order()), &nodes)?;
    Plan::remove(source)
}

fn cancel(source: &mut Source, plan: &Plan, report: &Report) -> Result<u8, Failure> {
    withdraw(source, plan)?;
    report.line(&format!("Cancelled at: {}.", plan.step()));
    let view = View::of_status(&source.document()?, time::now_s());
    let is_in_standby = |name: &&str| view.nodes.iter().any(|n| n.name == *name && n.standby);
    if let Some(node) = plan.turn().filter(is_in_standby) {
        report.line(&format!(
            "{node} is still in standby. To end that: systole node online {node}"
        ));
    }
    Ok(exit::OK)
}

/// Prints each step until the plan is halted or gone.
fn follow(source: &mut Source, report: &mut Report) -> Result<u8, Failure> {
    let mut last: Option<Plan> = None;
    let (mut progress, mut checkpoint) = (None, Checkpoint::default());
    loop {
        let document = worker::await_document(source, REJOINING).map_err(lost_sight)?;
        let Some(plan) = Plan::of(&document) else {
            break;
        };
        checkpoint = Checkpoint::of(document);
        if last.as_ref().is_none_or(|last| last.step() != plan.step()) {
            drop(progress.take());
            report.set("step", json!(plan.step()));
            report.line(&plan.step());
            progress =
                std::io::IsTerminal::is_terminal(&std::io::stderr()).then(|| Progress::begin("  "));
        }
        // If no worker is left, nobody else notices that.
        if let Some(why) = plan
            .halt
            .clone()
            .or_else(|| plan.lateness(time::now_s() - 5))
        {
            return Err(Failure::new(
                exit::ERROR,
                format!(
                    "HALTED: {why}\nTo go on: {FOLLOW} --resume\nTo give up: {FOLLOW} --cancel"
                ),
            ));
        }
        last = Some(plan);
        thread::sleep(PAUSE);
    }
    drop(progress);
    let words = survey::private_attributes(source)?;
    let is_done = |plan: &Plan| {
        let mut words = words.iter();
        words.any(|(node, id, word)| {
            Some(node) == plan.nodes.last() && id == ID && *word == plan.last_word()
        })
    };
    let Some(plan) = last.filter(is_done) else {
        return Err(Failure::new(
            exit::ERROR,
            "it was cancelled; see: systole history",
        ));
    };
    // The cluster's own preferences apply again, and may move services once more.
    Forecast::default().wait(source, plan.limit(), &|_| Goal::Reached)?;
    checkpoint.watch(source, &plan)?;
    report.set("done", json!(plan.nodes));
    let done = forecast::listed(&plan.nodes.iter().cloned().collect());
    report.line(&format!("Done with {done}."));
    let Some(failure) = worker::failure(&View::of(&source.document()?, time::now_s())) else {
        return Ok(exit::OK);
    };
    let restored = checkpoint
        .restore(source, &plan)
        .map(|result| format!("; {result}"));
    Err(Failure::new(
        exit::ERROR,
        format!("afterwards, {failure}{}", restored.unwrap_or_default()),
    ))
}

fn lost_sight(failure: Failure) -> Failure {
    let text = format!(
        "{}\nThe work goes on. To follow it from another node: {FOLLOW}",
        failure.text
    );
    Failure::new(failure.code, text)
}
