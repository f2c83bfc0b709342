//! `systole service promote`: lets a database or a mirror go on with a copy that may lack acknowledged commits.

use super::subject::Subject;
use crate::{
    configuration as config,
    inspection::database::{self, Database},
    order::{Manner, Order},
    report::Report,
};
use cib::{
    Element,
    agents::{Agent, Capability},
};
use clap::Args;
use client::{Failure, exit, nodes::Node, source::Source, time};
use diagnosis::copies;
use ocf_agents::{
    mirror,
    replicated::{self, RECORD},
};
use scheduler::view::View;
use serde_json::json;

#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("3min")))]
pub(super) struct Promote {
    /// A service of PostgreSQL, Redis or MariaDB, or a mirror.
    name: String,
    /// The node whose data is to count.
    node: String,
    #[command(flatten)]
    manner: Manner,
}

/// Returns the name of a node whose copy is to become the primary.
///
/// # Errors
/// It is a remote node.
pub(super) fn on_member(node: Node) -> Result<String, Failure> {
    match node.is_remote() {
        true => Err(Failure::usage(format!(
            "{} is a remote node, whose copy cannot be promoted: copy its data directory to a member, and name that member",
            node.name
        ))),
        false => Ok(node.name),
    }
}

impl Promote {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let (mut source, name) = (Source::from_environment()?, &self.name);
        let document = source.document()?;
        let subject = Subject::find(&document, name)?;
        let node = on_member(source.meant_node(&document, Some(&self.node))?)?;
        let (id, database) = self.server(&document)?;
        let view = View::of(&document, time::now_s());
        let property = format!("{id}{RECORD}");
        let mut pairs = config::section(&document, "crm_config").flat_map(Element::children);
        let present = pairs.find(|pair| pair.attr("name") == Some(&property));
        let present = present.and_then(|pair| pair.attr("value"));
        let complete = present.map(replicated::current_copies).unwrap_or_default();
        if let Ok(primary) = subject.only_node(&view) {
            let text = format!(
                "{name} has a primary on {primary}, so nothing was changed\nTo move it without a loss: systole service move {name} {node}"
            );
            return Err(Failure::new(exit::UNSAFE, text));
        }
        if !source.is_file() {
            report.line(&self.check_need(
                database,
                &subject.tops(&view),
                &node,
                &document,
                &view,
            )?);
        }
        let others = Vec::from_iter(complete.into_iter().filter(|other| *other != node));
        let fate = match Agent::named(database.map_or(mirror::AGENT, Database::agent))
            .has(Capability::SetsOldDataAside)
        {
            true => "set aside and replaced",
            false => "replaced",
        };
        report.line(&match others.is_empty() {
            true => format!("The data on {node} will count, and replace all other copies."),
            false => format!(
                "The commits that {node} lacks will be LOST to {name}. They are on {}, whose data will be {fate}.",
                others.join(" and ")
            ),
        });
        let mut after = document.clone();
        let options = after
            .child_or_insert("configuration")
            .child_or_insert("crm_config");
        config::prune(options, &|e| e.attr("name") == Some(&property));
        options.push(replicated::choice(id, &node, present, time::now_s()));
        database
            .iter()
            .for_each(|it| it.note_promotion(options, id, &node));
        let order = Order::between(&source, &document, Some(after.clone()));
        self.manner.insist_on_consent(report)?;
        if !order.is_agreed(&self.manner, Some(&format!("Promote {node}?")), report)? {
            return Ok(exit::OK);
        }
        let write = |source: &mut Source, _: &mut Report| {
            config::send_difference(source, &document, &after)
        };
        let goal = |view: &View| subject.has_started(view);
        if let Some((document, view)) = order.act(&mut source, &self.manner, report, write, goal)? {
            subject.conclude(&document, &view, goal(&view), report)?;
        }
        Ok(exit::OK)
    }

    /// The id of the primitive, and its database unless it is a mirror.
    fn server<'d>(
        &self,
        document: &'d Element,
    ) -> Result<(&'d str, Option<&'static dyn Database>), Failure> {
        let resource = document
            .child("configuration")
            .and_then(|c| c.find_id(&self.name));
        let mut inside = resource.into_iter().flat_map(config::with_descendants);
        let server = inside.find_map(|e| {
            let (agent, id) = (config::agent(e), e.id()?);
            let database = database::of_own_agent(&agent);
            (database.is_some() || agent == mirror::AGENT).then_some((id, database))
        });
        server.ok_or_else(|| {
            let (name, agents) = (&self.name, database::ALL.map(Database::agent).join(" or "));
            Failure::usage(format!(
                "{name} does not use the agent {agents}; to see what keeps it from having a primary: systole status"
            ))
        })
    }

    /// Nothing is given up while a complete copy is at hand, or for a copy that nobody can see. Returns which copy is the newest.
    fn check_need(
        &self,
        database: Option<&dyn Database>,
        tops: &[String],
        node: &str,
        document: &Element,
        view: &View,
    ) -> Result<String, Failure> {
        let name = &self.name;
        let all = copies::all(document, view).into_iter();
        let mut own = all.filter(|copy| tops.contains(&copy.resource) && copy.node == node);
        let text = match own.next().map(|copy| copy.report) {
            None => format!("{name} does not run on {node}, so nothing was changed"),
            Some(report) => match &report.problem {
                Some(problem) if database.map_or_else(|| mirror::has_data(&report), |it| it.can_be_chosen(&report)) => {
                    return Ok(format!("{}.", problem.what));
                }
                Some(_) => format!("{node} has no copy of the database of {name}, so nothing was changed\nTo see which nodes have one: systole status"),
                None => "a copy with every acknowledged commit is at hand, so nothing was changed\nTo see what keeps it from being promoted: systole status".to_owned(),
            },
        };
        Err(Failure::new(exit::UNSAFE, text))
    }
}
