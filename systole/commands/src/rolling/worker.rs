//! One node's part in a rolling maintenance: it waits for its turn, takes its own steps, and halts a plan that is overdue.
//!
//! The coordinator's worker also takes the steps of a [remote node](remote).
//!
//! It must never act on anything but the plan as it has just read it: it may be the successor of a worker that was killed.

use super::{
    permit::{Operation, Permit},
    plan::{ID, Phase, Plan, tell},
    recovery::Checkpoint,
    remote, steering,
};
use crate::{
    configuration as config,
    forecast::{self, Forecast},
    order,
    parts::{self, PAUSE},
    quorum,
};
use cib::Element;
use client::unit;
use client::{
    Failure, exit,
    source::{Source, of_daemon},
    time,
};
use protocol::electorate::Rules;
use scheduler::view::{NodeKind, View};
use std::{
    fs::OpenOptions,
    os::unix::fs::OpenOptionsExt as _,
    process, thread,
    time::{Duration, Instant},
};
use transport::lock;

const LOOK: Duration = Duration::from_millis(500);
/// After this time without a daemon the worker ends. The next daemon starts another.
const ORPHANED: Duration = Duration::from_secs(120);

/// What a worker sees.
#[derive(Clone, Debug, Default)]
struct Sight {
    now_s: i64,
    /// The node whose turn it is.
    node: String,
    /// It is a remote node, which runs the command and reboots by itself.
    is_remote: bool,
    /// How that has ended there.
    outcome: Option<Result<(), String>>,
    /// The number of the node's boot.
    life: u64,
    /// An operation that has failed.
    failure: Option<String>,
    /// Why the cluster cannot spare this node yet.
    obstacle: Option<String>,
    is_idle: bool,
    is_online: bool,
    is_standby: bool,
    is_empty: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Wait,
    Halt(String),
    /// Go into standby.
    Empty,
    Run,
    /// Note that a remote node's command has succeeded.
    Ran,
    Reboot,
    /// Leave standby.
    Return,
    /// Hand over to the next node.
    Pass,
}

/// The next step of the node whose turn it is.
fn decide(plan: &Plan, sight: &Sight) -> Step {
    if let Some(late) = plan.lateness(sight.now_s) {
        let why = sight.obstacle.as_ref().map(|why| format!(": {why}"));
        return Step::Halt(late + &why.unwrap_or_default());
    }
    let is_calm = sight.is_idle && sight.obstacle.is_none();
    if let Some(Err(why)) = &sight.outcome {
        return Step::Halt(why.clone());
    }
    match (plan.phase, &sight.failure) {
        (Phase::Running, _) if sight.outcome.is_some() => Step::Ran,
        (Phase::Running, _) if sight.is_remote && sight.life == plan.life => Step::Wait,
        (Phase::Running, _) => Step::Halt("the command was interrupted".to_owned()),
        (_, Some(failure)) => Step::Halt(failure.clone()),
        (Phase::Checking, _) if is_calm => Step::Empty,
        (Phase::Emptying | Phase::Ran, _) if is_calm && !sight.is_standby => {
            Step::Halt("somebody has ended its standby".to_owned())
        }
        (Phase::Emptying, _) if is_calm && sight.is_empty => match plan.command {
            Some(_) => Step::Run,
            None => Step::Reboot,
        },
        (Phase::Ran, _) if is_calm && sight.is_empty => Step::Reboot,
        (Phase::Rebooting, _) if sight.life != plan.life && sight.is_online => Step::Return,
        (Phase::Returning, _) if sight.is_online => Step::Return,
        (Phase::Settling, _) if is_calm => Step::Pass,
        _ => Step::Wait,
    }
}

pub(super) fn run(source: &mut Source) -> Result<(), Failure> {
    let file = source.live()?.config().paths.lock_file(ID);
    let _alone = lock::acquire(&file).map_err(|e| Failure::new(exit::EXISTS, e.to_string()))?;
    let (mut heard, mut checkpoint) = (Instant::now(), Checkpoint::default());
    while heard.elapsed() < ORPHANED || source.document().is_ok() {
        if let Ok(Some(document)) = current_document(source) {
            heard = Instant::now();
            let Some(plan) = Plan::of(&document) else {
                break;
            };
            // What fails, as during an election, is tried again until the plan is overdue.
            let _ = look_at(source, &plan, &mut checkpoint);
        }
        thread::sleep(LOOK);
    }
    Ok(())
}

/// Returns this node's document if it is the cluster's. After a restart of the daemon, it shows earlier plans for a while.
fn current_document(source: &mut Source) -> Result<Option<Element>, Failure> {
    let incarnation = |source: &mut Source| -> Result<Option<u64>, Failure> {
        let state = source.live()?.view().map_err(of_daemon)?;
        let own = state.members.iter().find(|m| *m.node == *state.node);
        Ok(own
            .filter(|m| state.keeps_up && m.state == "online")
            .map(|m| m.incarnation))
    };
    let (before, document, after) = (
        incarnation(source)?,
        source.document()?,
        incarnation(source)?,
    );
    Ok((before.is_some() && before == after).then_some(document))
}

/// Waits for a [current document](current_document). A node without a quorum has none, and returns what it knows after `limit`.
pub(super) fn await_document(source: &mut Source, limit: Duration) -> Result<Element, Failure> {
    let began = Instant::now();
    while began.elapsed() < limit {
        match current_document(source)? {
            Some(document) => return Ok(document),
            None => thread::sleep(PAUSE),
        }
    }
    source.document()
}

fn look_at(source: &mut Source, plan: &Plan, checkpoint: &mut Checkpoint) -> Result<(), Failure> {
    let state = source.live()?.view().map_err(of_daemon)?;
    let member = |name: Option<&str>| state.members.iter().find(|m| Some(&*m.node) == name);
    if let Some(own) = member(Some(&state.node)).filter(|own| own.is_remote()) {
        return remote::serve(source, plan, own.life);
    }
    if plan.halt.is_some() || plan.phase == Phase::Checking {
        *checkpoint = Checkpoint::default();
    }
    if plan.halt.is_some() {
        return Ok(());
    }
    let actor = match member(plan.turn()) {
        Some(turn) if turn.is_remote() => state.coordinator.as_deref(),
        _ => plan.turn(),
    };
    if actor != Some(&*state.node) {
        // The node itself knows better why it is late, so it has a head start.
        let late = plan.lateness(time::now_s() - 3);
        return late.map_or(Ok(()), |why| plan.halted(&why).save(source));
    }
    let is_idle = config::is_idle(source, PAUSE)?;
    let document = source.document()?;
    if Plan::of(&document).as_ref() != Some(plan) {
        return Ok(());
    }
    let sight = Sight {
        is_idle,
        ..see(source, &document, plan)?
    };
    let step = decide(plan, &sight);
    if matches!(step, Step::Run | Step::Reboot | Step::Pass) && checkpoint.watch(source, plan)? {
        return Ok(());
    }
    if matches!(step, Step::Empty | Step::Return | Step::Pass) {
        *checkpoint = Checkpoint::of(document.clone());
    }
    if matches!(step, Step::Empty | Step::Run | Step::Reboot | Step::Return) {
        config::change(source, |configuration| {
            steering::hold(configuration, &View::of(&document, sight.now_s))
        })?;
    }
    take(source, plan, step, &sight, checkpoint)
}

fn see(source: &mut Source, document: &Element, plan: &Plan) -> Result<Sight, Failure> {
    let (own, now_s) = (plan.turn().unwrap_or_default().to_owned(), time::now_s());
    let view = View::of(document, now_s);
    let state = source.live()?.view().map_err(of_daemon)?;
    let member = state.members.iter().find(|m| *m.node == *own);
    let node = view.nodes.iter().find(|n| n.name == own);
    let cost = match plan.phase == Phase::Checking && !plan.is_forced {
        true => cost_of_emptying(document, &own, emptying(document, &own)?),
        false => None,
    };
    let is_between_nodes = matches!(plan.phase, Phase::Checking | Phase::Settling);
    let copy = incomplete_copy(document, &view).filter(|_| is_between_nodes && !plan.is_forced);
    // A member may go away at any time, so this is asked up to the command, and again up to the reboot.
    let vote = match plan.phase {
        Phase::Checking | Phase::Emptying | Phase::Ran => need_of_vote(source, &own)?,
        _ => None,
    };
    let is_remote = member.is_some_and(|m| m.is_remote());
    let stays_down = (plan.reboots && plan.phase == Phase::Checking && !is_remote)
        .then(|| unit::stays_down_at_boot().then(|| stays_down(&own)))
        .flatten();
    Ok(Sight {
        now_s,
        is_remote,
        outcome: match is_remote {
            true => remote::outcome(source, plan, &own)?,
            false => None,
        },
        life: member.map_or(plan.life, |m| m.life),
        failure: failure(&view).or(stays_down),
        obstacle: unrest(&view).or(vote).or(copy).or(cost),
        is_idle: false,
        is_online: state.quorate && node.is_some_and(|n| n.online && !n.shutdown),
        is_standby: node.is_some_and(|n| n.standby),
        is_empty: node.is_some_and(|n| n.running.is_empty()),
        node: own,
    })
}

pub(super) fn stays_down(node: &str) -> String {
    format!("{node} would not start the cluster at boot: systemctl enable systole")
}

fn take(
    source: &mut Source,
    plan: &Plan,
    step: Step,
    sight: &Sight,
    checkpoint: &Checkpoint,
) -> Result<(), Failure> {
    let own = sight.node.clone();
    let next = |phase| Plan {
        life: sight.life,
        ..plan.in_phase(phase, time::now_s())
    };
    match step {
        Step::Wait => Ok(()),
        Step::Halt(why) => checkpoint.halt(source, plan, &why),
        Step::Empty => {
            order::Step::Standby(own).apply(source)?;
            next(Phase::Emptying).save(source)
        }
        Step::Run if sight.is_remote => next(Phase::Running).save(source),
        Step::Reboot if sight.is_remote => next(Phase::Rebooting).save(source),
        Step::Ran => after_success(plan).save(source),
        Step::Run => {
            next(Phase::Running).save(source)?;
            let ended = shell(source, plan, Operation::Run);
            after_the_command(source, ended, checkpoint)
        }
        Step::Reboot => {
            let plan = next(Phase::Rebooting);
            plan.save(source)?;
            shell(source, &plan, Operation::Reboot)
                .or_else(|why| checkpoint.halt(source, &plan, &why))
        }
        Step::Return => {
            order::Step::EndStandby(own).apply(source)?;
            Permit::revoke(source, &plan.order())?;
            next(Phase::Settling).save(source)
        }
        Step::Pass if plan.is_last() => {
            let document = source.document()?;
            if let Some(staying) = steering::staying(&document, sight.now_s) {
                config::change(source, |configuration| {
                    steering::send_home(configuration, &staying)
                })?;
                return next(Phase::Settling).save(source);
            }
            tell(source, ID, &own, Some(&plan.last_word()))?;
            Plan::remove(source)
        }
        Step::Pass => {
            // Where resources run only on the nodes that are named for them, a preference would name one.
            if View::of_status(&source.document()?, sight.now_s)
                .summary
                .options
                .symmetric
            {
                config::change(source, |configuration| {
                    steering::prefer(configuration, &own)
                })?;
            }
            let done = plan.done + 1;
            Plan {
                done,
                ..next(Phase::Checking)
            }
            .save(source)
        }
    }
}

/// Records how the command has ended. It may have restarted the daemons, and the plan may have been halted or cancelled meanwhile.
fn after_the_command(
    source: &mut Source,
    ended: Result<(), String>,
    checkpoint: &Checkpoint,
) -> Result<(), Failure> {
    let own = source.own_node();
    persistently(|| {
        let document = await_document(source, ORPHANED)?;
        let Some(plan) = Plan::of(&document).filter(|plan| plan.turn() == Some(&own)) else {
            return Ok(());
        };
        match &ended {
            // A plan that was resumed meanwhile begins this node again; one that was begun anew has not got here yet.
            _ if plan.phase != Phase::Running => Ok(()),
            Err(why) => checkpoint.halt(source, &plan, why),
            Ok(()) => after_success(&plan).save(source),
        }
    })
}

fn after_success(plan: &Plan) -> Plan {
    let phase = match plan.reboots {
        true => Phase::Ran,
        false => Phase::Returning,
    };
    plan.in_phase(phase, time::now_s())
}

/// Tries something until it succeeds, for as long as a daemon may take to restart.
pub(super) fn persistently(
    mut attempt: impl FnMut() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let began = Instant::now();
    loop {
        let outcome = attempt();
        if outcome.is_ok() || began.elapsed() > ORPHANED {
            return outcome;
        }
        thread::sleep(LOOK);
    }
}

/// Runs a command to its end, however long that takes: a package manager must not be killed.
pub(super) fn shell(source: &mut Source, plan: &Plan, operation: Operation) -> Result<(), String> {
    let own = source.own_node();
    let command = match operation {
        Operation::Run => plan.command.as_deref().unwrap_or_default(),
        Operation::Reboot => "reboot",
    };
    // The reason for a halt reaches the status and the history.
    let named = match cib::secrets::must_hide("command", command) {
        true => "the command".to_owned(),
        false => format!("'{command}'"),
    };
    Permit::spend(source, plan, operation)
        .map_err(|refusal| format!("{own} does not run {named}: {}", refusal.text))?;
    let daemon = source.live().map_err(|failure| failure.text)?;
    let file = daemon.config().paths.log_dir.join("rolling.log");
    let mut options = OpenOptions::new();
    let log = options.create(true).append(true).mode(0o600).open(&file);
    let status = log.and_then(|log| {
        let mut shell = process::Command::new("/bin/sh");
        shell.args(["-c", command]).current_dir("/");
        shell.stdout(log.try_clone()?).stderr(log).status()
    });
    let file = file.display();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!(
            "{named} has failed on {own} ({status}); its output is in {file} there"
        )),
        Err(error) => Err(format!(
            "{own} cannot run {named} with its output in {file}: {error}"
        )),
    }
}

/// The first operation that has failed since the last clean-up.
pub(super) fn failure(view: &View) -> Option<String> {
    let first = parts::all_failed_operations(view).into_iter().next()?;
    Some(format!(
        "{first}; once that is repaired: systole service cleanup"
    ))
}

/// Why no node can be spared.
pub(super) fn unrest(view: &View) -> Option<String> {
    if view.summary.options.maintenance {
        return Some("the cluster is in maintenance".to_owned());
    }
    let mut members = view.nodes.iter().filter(|n| n.kind == NodeKind::Member);
    let node = members.find(|n| !n.online || n.unclean || n.shutdown || n.maintenance);
    let unmanaged = || {
        let left = view
            .resources
            .iter()
            .find(|r| !r.managed && !r.running_on.is_empty());
        left.map(|r| format!("{} is unmanaged, so it would not move", r.id))
    };
    let state = node.map(|node| match node.maintenance {
        true => format!("{} is in maintenance", node.name),
        false => format!("{} is not online", node.name),
    });
    state.or_else(unmanaged)
}

/// Why the quorum needs this node. A witness counts too, although the scheduler does not know it.
pub(super) fn need_of_vote(source: &mut Source, node: &str) -> Result<Option<String>, Failure> {
    let daemon = source.live()?;
    let view = daemon.view().map_err(of_daemon)?;
    let rules = match daemon.reports(None) {
        Ok(reports) => reports.rules,
        // The stricter quorum promises nothing that would not hold.
        _ => {
            let mut rules = Rules::default();
            rules.has_plain_majority = true;
            rules
        }
    };
    Ok(quorum::needs(&view, rules, node))
}

/// A copy that has not caught up yet. Without the next node, its service would have one copy too few.
pub(super) fn incomplete_copy(document: &Element, view: &View) -> Option<String> {
    let mut all = diagnosis::copies::all(document, view).into_iter();
    let late = all.find(|copy| !copy.report.state.is_current())?;
    Some(format!(
        "a copy of {} has not caught up ({late})",
        late.resource
    ))
}

/// Predicts the standby of a node.
pub(super) fn emptying(document: &Element, node: &str) -> Result<Forecast, Failure> {
    let standby = format!("standby {node}");
    let (mut held, now_s) = (document.clone(), time::now_s());
    steering::hold(
        held.child_or_insert("configuration"),
        &View::of(document, now_s),
    );
    let after = diagnosis::explain::suppose(held, &standby, now_s)?;
    Ok(Forecast::of(document, &after))
}

/// What would run nowhere while this node is in standby.
pub(super) fn cost_of_emptying(
    document: &Element,
    node: &str,
    forecast: Forecast,
) -> Option<String> {
    let mut stops = forecast.stops;
    // A fence device is used whether or not it runs.
    stops.retain(|id| document.find_id(id).and_then(|r| r.attr("class")) != Some("stonith"));
    let stops = forecast::listed(&stops);
    (!stops.is_empty()).then(|| format!("without {node}, this would run nowhere: {stops}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calm() -> Sight {
        Sight {
            now_s: 1_010,
            life: 3,
            is_idle: true,
            is_online: true,
            is_standby: true,
            is_empty: true,
            ..Sight::default()
        }
    }

    fn step(phase: Phase, change: impl FnOnce(&mut Sight)) -> Step {
        let plan = Plan {
            nodes: vec!["alpha".to_owned()],
            reboots: true,
            limit_s: 60,
            life: 3,
            ..Plan::default()
        };
        let mut sight = calm();
        change(&mut sight);
        decide(&plan.in_phase(phase, 1_000), &sight)
    }

    #[test]
    fn a_node_reboots_only_when_it_is_empty_and_all_else_is_well() {
        assert_eq!(step(Phase::Emptying, |_| ()), Step::Reboot);
        assert_eq!(step(Phase::Emptying, |s| s.is_empty = false), Step::Wait);
        assert_eq!(step(Phase::Emptying, |s| s.is_idle = false), Step::Wait);
        let lost = |s: &mut Sight| s.obstacle = Some("beta is not online".to_owned());
        assert_eq!(step(Phase::Emptying, lost), Step::Wait);
        let failed = |s: &mut Sight| s.failure = Some("start".to_owned());
        assert_eq!(
            step(Phase::Emptying, failed),
            Step::Halt("start".to_owned())
        );
    }

    #[test]
    fn a_node_returns_only_in_its_next_life() {
        assert_eq!(step(Phase::Rebooting, |_| ()), Step::Wait);
        assert_eq!(step(Phase::Rebooting, |s| s.life = 4), Step::Return);
    }

    #[test]
    fn a_remote_node_is_awaited_until_it_says_how_its_command_has_ended() {
        let said = |outcome: Option<Result<(), &str>>, life| {
            let outcome = outcome.map(|ended| ended.map_err(str::to_owned));
            step(Phase::Running, |s| {
                (s.is_remote, s.outcome, s.life) = (true, outcome, life);
            })
        };
        assert_eq!(said(None, 3), Step::Wait);
        assert_eq!(said(Some(Ok(())), 3), Step::Ran);
        assert_eq!(said(Some(Err("no")), 3), Step::Halt("no".to_owned()));
        assert!(matches!(said(None, 4), Step::Halt(_)));
    }

    #[test]
    fn what_is_overdue_or_was_interrupted_does_not_go_on() {
        assert!(matches!(
            step(Phase::Emptying, |s| s.now_s = 1_061),
            Step::Halt(_)
        ));
        assert!(matches!(step(Phase::Running, |_| ()), Step::Halt(_)));
    }
}
