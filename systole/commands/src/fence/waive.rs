//! `systole fence waive`: declares that the cluster has no fencing on purpose, or takes that back. It changes no option.

use crate::{configuration as config, report::Report};
use cib::{
    Element,
    options::cluster::{FENCING_ENABLED, NO_QUORUM_POLICY},
};
use clap::Args;
use client::{Failure, exit, source::Source, time};
use diagnosis::{
    status::{self, Now, takeover},
    waiver::{PROPERTY, Waiver},
};
use scheduler::view::View;
use serde_json::json;

/// Declare that this cluster needs no fencing, because no service has data. No option is changed.
#[derive(Debug, Args)]
pub(super) struct Waive {
    /// Take the declaration back.
    #[arg(long)]
    undo: bool,
    /// Do not ask whether the servers that Systole does not know are without data.
    #[arg(short, long, conflicts_with = "undo")]
    yes: bool,
    /// Print JSON, for programs. Nothing is asked.
    #[arg(long)]
    pub(super) json: bool,
}

impl Waive {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let document = source.document()?;
        if source.is_partial() {
            let text =
                "nothing was changed: access control lists hide a part of the cluster from you";
            return Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text));
        }
        match self.undo {
            true => undo(&mut source, &document, report)?,
            false => self.declare(&mut source, &document, report)?,
        }
        Ok(exit::OK)
    }

    fn declare(
        &self,
        source: &mut Source,
        document: &Element,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let view = View::of_status(document, time::now_s());
        let waiver = Waiver::of(&view);
        refuse_unfit(&waiver, &view)?;
        let servers = Vec::from_iter(waiver.servers().map(str::to_owned));
        let title =
            "Systole cannot tell whether these have data, and takes your word that they have none";
        report.list("servers", title, &servers);
        if Waiver::find(document).as_ref() != Some(&waiver) {
            if !servers.is_empty() && !self.yes {
                report.confirm("Can each of them run on two nodes at once without harm?")?;
            }
            config::change(source, |configuration| write(configuration, &waiver))?;
            report.set("changed", json!(true));
        }
        report.line(
            "This cluster has no fencing on purpose. That lapses when a service with data is added. \
             To take it back: systole fence waive --undo",
        );
        report.line(&forecast(source).unwrap_or_else(|| after_a_loss(&view)));
        Ok(())
    }
}

fn undo(source: &mut Source, document: &Element, report: &mut Report) -> Result<(), Failure> {
    if Waiver::find(document).is_none() {
        report.line("Nothing was changed: fencing has not been waived.");
        return Ok(());
    }
    config::change(source, erase)?;
    report.set("changed", json!(true));
    report.line("The declaration is taken back: disabled fencing counts as a problem again.");
    Ok(())
}

fn refuse_unfit(waiver: &Waiver, view: &View) -> Result<(), Failure> {
    let obstacles = waiver.obstacles(view);
    if !obstacles.is_empty() {
        let lines = String::from_iter(obstacles.iter().map(|it| format!("\n  {it}")));
        let text = format!(
            "nothing was changed: without fencing, two nodes may write the same data{lines}\nTo set up fencing: systole fence setup"
        );
        return Err(Failure::new(exit::UNSAFE, text));
    }
    if view.summary.options.fencing {
        let text = format!(
            "nothing was changed: fencing is enabled, and this command changes no option\nTo disable it: crm_attribute -n {} -v false",
            FENCING_ENABLED.name
        );
        return Err(Failure::new(exit::CONFIG, text));
    }
    Ok(())
}

/// What a running cluster now does if a node is lost.
fn forecast(source: &mut Source) -> Option<String> {
    let Now { cib, view, live } = Now::look(source).ok()?;
    let rules = status::quorum_rules(source)?;
    let forecast = takeover::of_cluster(&cib, &view, &live, rules, time::now_s())?;
    Some(forecast.note().to_string())
}

/// What the options of a file mean if a node is lost.
fn after_a_loss(view: &View) -> String {
    let option = NO_QUORUM_POLICY.name;
    match view.summary.options.no_quorum_policy {
        "ignore" => format!(
            "With {option}=ignore, every service can run twice while the network between the nodes is down."
        ),
        policy => format!(
            "With {option}={policy}, only a majority takes over from a lost node, and one node of a pair waits for you. \
             To let it take over, at the risk that services run twice: crm_attribute -n {option} -v ignore"
        ),
    }
}

fn write(configuration: &mut Element, waiver: &Waiver) {
    erase(configuration);
    let id = config::unused_id("systole-waiver", |id| configuration.find_id(id).is_some());
    let set = config::set("cluster_property_set", &id, &[(PROPERTY, &waiver.value())]);
    configuration.child_or_insert("crm_config").push(set);
}

fn erase(configuration: &mut Element) {
    let properties = configuration.child_or_insert("crm_config");
    config::prune(properties, &|pair| pair.attr("name") == Some(PROPERTY));
}
