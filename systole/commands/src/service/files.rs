//! `systole service files`: lists the versions of a service's copied files, and chooses which files count.

use super::data;
use crate::{configuration as config, report::Report, tasks};
use clap::Args;
use client::{Failure, exit, source::Source, time};
use ocf_agents::files::{self, Order, Summary};
use scheduler::view::{NodeKind, View};
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Debug, Args)]
pub(super) struct Files {
    /// A service whose files are copied.
    name: String,
    /// Go back to this version, which then becomes the newest.
    #[arg(long, value_name = "VERSION", group = "change")]
    restore: Option<u64>,
    /// Make the files that this node has now the newest version.
    #[arg(long, value_name = "NODE", group = "change")]
    take: Option<String>,
    /// Set the edits on this node aside, and give it the newest version.
    #[arg(long, value_name = "NODE", group = "change")]
    reset: Option<String>,
}

/// Each version by its number, with the nodes that have it.
type Versions = BTreeMap<u64, (Summary, Vec<String>)>;

impl Files {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let (mut source, name, id) = (
            Source::from_environment()?,
            &self.name,
            data::files_id(&self.name),
        );
        let document = source.document()?;
        if !config::section(&document, "resources")
            .any(|it| it.id() == Some(&id) && config::agent(it) == files::AGENT)
        {
            return Err(Failure::no_such(format!(
                "no files of '{name}' are copied. To begin that: systole service set {name} --copy PATH"
            )));
        }
        let view = View::of(&document, time::now_s());
        let members = view
            .nodes
            .iter()
            .filter(|it| it.online && it.kind == NodeKind::Member);
        let members = Vec::from_iter(members.map(|it| it.name.clone()));
        let named = |node: &str| Ok::<_, Failure>(source.meant_node(&document, Some(node))?.name);
        let change = match (&self.take, &self.reset, self.restore) {
            (Some(node), ..) => Some((Order::Take, named(node)?)),
            (_, Some(node), _) => Some((Order::Reset, named(node)?)),
            (.., Some(number)) => {
                let (_, nodes) = versions(&mut source, &id, &members)?
                    .remove(&number)
                    .unzip();
                let running = crate::instances::of(&view);
                let node = nodes
                    .into_iter()
                    .flatten()
                    .max_by_key(|node| running.contains_key(&(id.clone(), node.clone())));
                let missing = || {
                    Failure::no_such(format!(
                        "no node that is online has version {number}. To list the versions: systole service files {name}"
                    ))
                };
                Some((Order::Restore(number), node.ok_or_else(missing)?))
            }
            _ => None,
        };
        if let Some((order, node)) = &change {
            tasks::request(&mut source, order.task(&id), std::slice::from_ref(node))?
                .check("the files were not changed")?;
            // The service's node follows at its next monitor. The status names any other that cannot.
            let running = crate::instances::of(&view);
            let idle = members
                .iter()
                .filter(|it| *it != node && !running.contains_key(&(id.clone(), (*it).clone())));
            tasks::request(
                &mut source,
                Order::Follow.task(&id),
                &Vec::from_iter(idle.cloned()),
            )?;
            report.line(&format!(
                "{node} has the newest version now. No server was reloaded."
            ));
        }
        let versions = versions(&mut source, &id, &members)?;
        for (
            Summary {
                number,
                node,
                made_s,
                changed,
            },
            nodes,
        ) in versions.values()
        {
            let ago = time::lasting((time::now_s() - made_s).max(0).unsigned_abs() * 1_000);
            report.line(&format!(
                "Version {number}, made {ago} ago by {node} and kept on {}: {changed}",
                nodes.join(", ")
            ));
        }
        if versions.is_empty() {
            report.line("There is no version yet. To see why: systole status");
        }
        let listed = versions.values().map(|(it, nodes)| json!({"version": it.number, "node": it.node, "made_s": it.made_s, "changed": it.changed, "kept_on": nodes}));
        report.set("versions", listed.collect());
        Ok(exit::OK)
    }
}

fn versions(source: &mut Source, id: &str, nodes: &[String]) -> Result<Versions, Failure> {
    let mut all = Versions::new();
    for (node, answer) in tasks::request(source, Order::List.task(id), nodes)?.done {
        for summary in serde_json::from_str::<Vec<Summary>>(&answer).unwrap_or_default() {
            all.entry(summary.number)
                .or_insert((summary, Vec::new()))
                .1
                .push(node.clone());
        }
    }
    Ok(all)
}
