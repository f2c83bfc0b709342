//! `systole cluster stop --all`: stops every resource where it runs, and then the other nodes.
//!
//! The resources stop while all nodes are still there, so that a failed stop can be fenced. The standby that does it ends when a
//! node leaves, so the next start needs no clean-up.

use super::plan::Plan;
use crate::{
    configuration as config,
    forecast::{self, Forecast, Goal},
    parts::PAUSE,
    progress::Progress,
    tasks,
};
use client::{
    Failure, ask, exit,
    output::print,
    source::{Source, of_daemon},
    time,
};
use proto::tasks::{Nothing, task::Kind};
use scheduler::view::View;
use std::{
    thread,
    time::{Duration, Instant},
};

/// Stops all resources, and the daemons of all other nodes but witnesses. `limit` holds for each of the two.
///
/// # Errors
/// If the resources do not stop, they are started again.
pub(crate) fn others(source: &mut Source, limit: Duration) -> Result<(), Failure> {
    if Plan::of(&source.document()?).is_some() {
        let text = "a rolling maintenance is under way; first: systole node rolling --cancel";
        return Err(Failure::new(exit::EXISTS, text));
    }
    let (own, members) = (
        source.own_node(),
        source.live()?.view().map_err(of_daemon)?.members,
    );
    let here = members.iter().filter(|m| m.is_here() && !m.witness);
    let nodes: Vec<String> = here.map(|m| m.node.to_string()).collect();
    let document = source.document()?;
    // A guest ends with its machine.
    let others = nodes
        .iter()
        .filter(|n| **n != own && !cib::remote::is_guest(&document, n));
    let others: Vec<String> = others.cloned().collect();
    tasks::check_ready(source, &nodes)?;
    if !ask::consent(&format!(
        "Stop EVERY service, and the cluster on {}?",
        nodes.join(", ")
    ))? {
        return Err(Failure::new(exit::ERROR, "nothing was changed"));
    }
    stop_resources(source, &nodes, limit)?;
    let outcomes = tasks::request(source, Kind::Stop(Nothing {}), &others)?;
    outcomes.check("the resources have stopped, but not every node has")?;
    wait_until_gone(source, &others, limit)?;
    for witness in members
        .iter()
        .filter(|m| m.is_here() && m.witness && *m.node != *own)
    {
        print(&format!(
            "The witness {} keeps running; stop it there.\n",
            witness.node
        ));
    }
    let continues = source
        .live()?
        .view()
        .map_err(of_daemon)?
        .continues_without_voters;
    let takes_any_majority =
        continues == Some(true) || diagnosis::status::has_plain_majority(source) == Some(true);
    print(
        &match takes_any_majority && members.iter().filter(|m| !m.is_remote()).count() > 2 {
            true => "The resources start again when more than half of the nodes are started.\n"
                .to_owned(),
            false => format!(
                "'{own}' stops last, so start it first, or all together. After a boot, it waits for another member.\n"
            ),
        },
    );
    Ok(())
}

fn stop_resources(source: &mut Source, nodes: &[String], limit: Duration) -> Result<(), Failure> {
    let view = View::of(&source.document()?, time::now_s());
    let mut busy: Vec<_> = view
        .nodes
        .iter()
        .filter(|n| nodes.contains(&n.name) && !n.standby)
        .collect();
    // The nodes to which something could move go first.
    busy.sort_by_key(|node| node.running.len());
    let set = |source: &mut Source, value: Option<&str>| {
        let mut nodes = busy.iter();
        nodes.try_for_each(|n| {
            config::set_transient(source, &n.name, "standby", value.map(str::to_owned))
        })
    };
    print(
        "Stopping all resources. If you interrupt this, each node needs: systole node online NODE\n",
    );
    let stopped = set(source, Some("on")).and_then(|()| {
        let goal = |view: &View| Goal::from(still_running(view).is_empty());
        let (_, view) = Forecast::default().wait(source, limit, &goal)?;
        match still_running(&view) {
            none if none.is_empty() => Ok(()),
            some => Err(Failure::new(
                exit::ERROR,
                format!("this has not stopped: {some}"),
            )),
        }
    });
    let stopped = stopped.and_then(|()| announce(source));
    stopped.or_else(|Failure { code, text }| {
        set(source, None)?;
        let text = format!("{text}\nNo node was stopped, and the resources start again.");
        Err(Failure::new(code, text))
    })
}

/// Tells the coordinator that all nodes are about to leave, so that they keep their votes.
fn announce(source: &mut Source) -> Result<(), Failure> {
    let (own, until_s) = (source.own_node(), time::now_s() + 60);
    config::set_transient(
        source,
        &own,
        protocol::request::FULL_STOP,
        Some(until_s.to_string()),
    )
}

/// What is unmanaged keeps running, as in any stop of a node.
fn still_running(view: &View) -> String {
    let all = view.resources.iter();
    let running = all.filter(|r| (r.managed || r.failed) && !r.running_on.is_empty());
    forecast::listed(&running.map(|r| r.name.clone()).collect())
}

fn wait_until_gone(source: &mut Source, nodes: &[String], limit: Duration) -> Result<(), Failure> {
    let (progress, began) = (Progress::begin("Stopping the other nodes"), Instant::now());
    let mut left: Vec<&String> = nodes.iter().collect();
    while let Some(first) = left.first() {
        if began.elapsed() >= limit {
            let text = format!(
                "{first} has not stopped, so this node has not either; see: systole status"
            );
            return Err(Failure::new(exit::TIMEOUT, text));
        }
        thread::sleep(PAUSE);
        let members = source.live()?.view().map_err(of_daemon)?.members;
        left.retain(|node| {
            members
                .iter()
                .any(|m| *m.node == ***node && m.state != "left")
        });
    }
    drop(progress);
    nodes
        .iter()
        .for_each(|node| print(&format!("Stopped on '{node}'.\n")));
    Ok(())
}
