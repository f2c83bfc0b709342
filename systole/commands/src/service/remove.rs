//! `systole service remove`: stops a service, and removes its resources, what refers to them, and what their agents have
//! stored in the cluster. A mirrored directory becomes a plain one, and no other data on the nodes is touched.

use super::{list, locks};
use crate::{
    forecast::Goal,
    mirrors::{self, ending::Ending},
    order::{Manner, Order},
    removal,
    report::Report,
};
use cib::suggest;
use clap::Args;
use client::{Failure, exit, source::Source, time};
use scheduler::view::View;
use serde_json::json;

/// Stop a service and remove everything that the cluster knows about it. Its data is kept.
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("5min")))]
pub(super) struct Remove {
    /// The name of the service, or of one of its mirrors.
    name: String,
    /// Remove it even if other resources depend on it. They stop with it, and then run without it. The files of a mirror whose node is away stay in their volume.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    manner: Manner,
}

impl Remove {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let (mut source, name) = (Source::from_environment()?, &self.name);
        let document = source.document()?;
        let services = list::all(&document, &View::of(&document, time::now_s()));
        let own = services
            .iter()
            .find(|service| service.name == *name)
            .map(|it| it.resources.clone());
        let is_mirror =
            |service: &list::Service| mirrors::of(&document, &service.name).contains(name);
        let Some(own) = own.or_else(|| services.iter().any(is_mirror).then(|| vec![name.clone()]))
        else {
            let hint = suggest(name, services.iter().map(|service| service.name.as_str()));
            let is_other =
                crate::configuration::section(&document, "resources").any(|r| r.id() == Some(name));
            let by_file = "'service add' has not made that resource, so delete it with 'systole config apply'";
            let hint = is_other.then(|| by_file.to_owned()).or(hint);
            let hint = hint.unwrap_or_else(|| "see 'systole service list'".to_owned());
            return Err(Failure::no_such(format!(
                "there is no service '{name}'; {hint}"
            )));
        };
        let manager = locks::left_over(&document, &own);
        if let Some(manager) = &manager {
            report.line(&format!(
                "Nothing else needs {manager}, so that service is removed too."
            ));
        }
        let resources = Vec::from_iter(own.into_iter().chain(manager));
        let mirrors = Ending::among(&document, &resources);
        for mirror in &mirrors {
            if !self.force && !source.is_file() {
                mirror.check_node(&View::of(&document, time::now_s()))?;
            }
            mirror.consequence().iter().for_each(|it| report.line(it));
        }
        let after = removal::rehearse(&document, &resources, self.force)?;
        let order = Order::between(&source, &document, Some(after));
        order.show(&source, report);
        if !order.is_agreed(
            &self.manner,
            Some(&format!("Stop and remove {name}?")),
            report,
        )? {
            return Ok(exit::OK);
        }
        let remove = |source: &mut Source, _: &mut Report| {
            removal::resources(source, &resources, self.force, self.manner.limit())
        };
        order.act(&mut source, &self.manner, report, remove, |_| Goal::Reached)?;
        report.set("removed", json!(name));
        report.line(&format!(
            "{name} was stopped and removed. Its files and data are still there."
        ));
        if !self.force && !source.is_file() {
            mirrors.iter().for_each(|it| report.line(&it.whereabouts()));
        }
        Ok(exit::OK)
    }
}
