//! `systole service convert`: changes a PostgreSQL service from Debian's agent `pgsql` to ours. The data stays where it is.

use super::{copies, subject::Subject, template};
use crate::{
    configuration as config,
    inspection::{findings::Finding, survey},
    order::{Manner, Order},
    pgsql, removal,
    report::Report,
};
use cib::Element;
use clap::Args;
use client::{Failure, exit, source::Source, time};
use ocf_agents::{postgresql::AGENT, replicated};
use scheduler::view::View;
use serde_json::json;

/// The parameters that mean the same to both agents.
const SHARED: [&str; 7] = [
    "pgdata",
    "config",
    "pgctl",
    "pgdba",
    "logfile",
    "repuser",
    "primary_conninfo_opt",
];

/// The parameters that ours does not need. `restore_command` and the like stay in the file that `pgsql` has included.
const NEEDLESS: [&str; 16] = [
    "rep_mode",
    "node_list",
    "master_ip",
    "tmpdir",
    "socketdir",
    "psql",
    "pghost",
    "pgdb",
    "restart_on_promote",
    "stop_escalate",
    "stop_escalate_in_slave",
    "xlog_check_count",
    "crm_attr_timeout",
    "check_wal_receiver",
    "restore_command",
    "archive_cleanup_command",
];

#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("5min")))]
pub(super) struct Convert {
    /// A service, or a promotable clone, that uses ocf:heartbeat:pgsql.
    name: String,
    /// Go on even if the checks find problems, or parameters would be dropped.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    manner: Manner,
}

impl Convert {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let (mut source, name) = (Source::from_environment()?, &self.name);
        source.live()?;
        let document = source.document()?;
        let subject = Subject::find(&document, name)?;
        let Some((top, old)) = pgsql::servers(&document).find(|(top, _)| top.id() == Some(name))
        else {
            let text = format!(
                "{name} does not replicate with {}, so there is nothing to convert",
                pgsql::AGENT
            );
            return Err(Failure::usage(text));
        };
        let id = old.id().unwrap_or_default();
        let new = converted(old);
        let primary = last_primary(&document, id)?;
        let findings = check(&mut source, &document, top, old, &new)?;
        Finding::tell_all(&findings, report);
        if findings.iter().any(|finding| finding.fails) && !self.force {
            let text = "nothing was changed: correct the problems above, or go on with --force";
            return Err(Failure::new(exit::CONFIG, text));
        }
        report.line(&format!(
            "{name} will be stopped, and start again with the agent {AGENT} from the data on {primary}."
        ));
        let order = Order::between(&source, &document, None);
        if !order.is_agreed(&self.manner, Some(&format!("Convert {name}?")), report)? {
            return Ok(exit::OK);
        }
        let convert = |source: &mut Source, _: &mut Report| {
            removal::stop(source, std::slice::from_ref(name), self.manner.limit())?;
            // There may have been a failover meanwhile.
            let primary = last_primary(&source.document()?, id)?;
            let notes = removal::kept_by_agents(top);
            config::change(source, |configuration| {
                config::prune(configuration, &|e| {
                    e.attr("name").is_some_and(|n| notes.contains(n))
                });
                let choice = replicated::choice(id, &primary, None, time::now_s());
                configuration.child_or_insert("crm_config").push(choice);
                replace(configuration, &with_replaced(top, &new));
            })?;
            removal::erase_attributes(source, |name| {
                notes.contains(name) && !name.starts_with("master-")
            })
        };
        let goal = |view: &View| subject.has_started(view);
        if let Some((document, view)) =
            order.act(&mut source, &self.manner, report, convert, goal)?
        {
            subject.conclude(&document, &view, goal(&view), report)?;
            copies::wait(&mut source, name, self.manner.limit(), report)?;
        }
        Ok(exit::OK)
    }
}

fn converted(old: &Element) -> Element {
    let parameters = config::pairs(old, "instance_attributes");
    // Debian's agent has its own default for the data directory.
    let usual = [("pgdata", "/var/lib/pgsql/data")].into_iter();
    let parameters = usual.chain(parameters.filter(|(name, _)| SHARED.contains(name)));
    let mut new = template::postgresql_primitive(old.id().unwrap_or_default(), parameters);
    let kept = old
        .children()
        .filter(|e| ["meta_attributes", "utilization"].contains(&e.name()));
    kept.for_each(|set| new.push(set.clone()));
    new
}

/// The node that Debian's agent has marked as having the latest data.
fn last_primary(document: &Element, id: &str) -> Result<String, Failure> {
    let status = format!("{id}-data-status");
    let nodes = config::section(document, "nodes");
    let latest = nodes.filter(|node| {
        config::pairs(node, "instance_attributes").any(|pair| pair == (&status, "LATEST"))
    });
    match Vec::from_iter(latest.filter_map(|node| node.attr("uname")))[..] {
        [only] => Ok(only.to_owned()),
        _ => Err(Failure::new(
            exit::UNSAFE,
            format!(
                "it is not known which node has the latest data of {id}: let it get a primary first"
            ),
        )),
    }
}

fn check(
    source: &mut Source,
    document: &Element,
    top: &Element,
    old: &Element,
    new: &Element,
) -> Result<Vec<Finding>, Failure> {
    let id = old.id().unwrap_or_default();
    let parameters = config::pairs(old, "instance_attributes");
    let is_known = |name: &str, value: &str| {
        SHARED.contains(&name) || NEEDLESS.contains(&name) || (name, value) == ("pgport", "5432")
    };
    let dropped = parameters.filter(|(name, value)| !is_known(name, value));
    let mut findings = Vec::from_iter(dropped.map(|(name, _)| {
        Finding::failure(
            format!("{AGENT} has no parameter '{name}'."),
            "if you need what it does, set that in postgresql.conf on every node; then go on with --force",
        )
    }));
    let view = View::of(document, time::now_s());
    if view
        .resources
        .iter()
        .any(|r| r.name == id && (!r.managed || r.maintenance))
    {
        findings.push(Finding::failure(
            format!("{id} is not managed, so it would not stop."),
            "end the maintenance",
        ));
    }
    if config::meta(top, "notify").and_then(cib::value::boolean) != Some(true) {
        findings.push(Finding::warning(
            "The clone has no notify=true, so failovers take longer.",
            "set that meta attribute",
        ));
    }
    // The nodes are asked about a resource with another id, which they do not have yet.
    let parameters = config::pairs(new, "instance_attributes");
    let trial = template::postgresql_primitive(&format!("{id}-converted"), parameters);
    let additions =
        Element::new("configuration").with_child(Element::new("resources").with_child(trial));
    let of_nodes = survey::ask(source, Some(&additions))?.findings.into_iter();
    findings.extend(of_nodes.filter(|finding| finding.fails));
    Ok(findings)
}

/// Replaces the descendant that has the id of this element.
fn replace(parent: &mut Element, new: &Element) {
    for child in parent.children_mut() {
        match child.name() == new.name() && child.id() == new.id() {
            true => *child = new.clone(),
            false => replace(child, new),
        }
    }
}

fn with_replaced(top: &Element, new: &Element) -> Element {
    let mut top = top.clone();
    replace(&mut top, new);
    top
}
