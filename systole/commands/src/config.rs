//! `systole config`: makes the cluster's configuration that of a file, an earlier version or a backup.

mod backup;
mod baseline;
mod change;
mod earlier;
mod protections;
mod standing;

use crate::{
    report::{self, Report},
    stash::Stash,
};
use baseline::Shown;
use change::{Change, Consent, Origin, Reach};
use cib::Element;
use clap::{Args, Parser, Subcommand};
use client::{
    Failure, exit,
    source::{self, Source},
};
use serde_json::json;
use std::{ffi::OsString, path::PathBuf, process::ExitCode};

const NAME: &str = "systole config";

/// Keep the configuration in a file, undo changes, back up and restore.
///
/// No file changes the members, standby, the maintenance of nodes and of the cluster, or pauses of fencing.
#[derive(Debug, Parser)]
#[command(name = NAME, version)]
pub struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    /// Print JSON, for programs. Nothing is asked.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Print the configuration, as a file to keep in git.
    Show,
    /// Show what a file would change, and what would restart or move. The exit code is 1 if it differs.
    Diff(File),
    /// Make the changes of a file. What others have changed since it was shown or applied stays.
    Apply(Apply),
    /// Go back to an earlier configuration. Running it again undoes that.
    Rollback(earlier::Rollback),
    /// Save all that is needed to rebuild the cluster. It also works while the cluster is stopped.
    Backup(backup::Save),
    /// Bring back the configuration and the secrets of a backup, in this cluster or a new one.
    Restore(backup::Restore),
}

#[derive(Debug, Args)]
struct File {
    /// A `<configuration>`, a whole `<cib>` or a backup ("-": standard input).
    file: PathBuf,
    /// Let the file win over what others have changed, except for what guards data.
    #[arg(long)]
    overwrite: bool,
}

#[derive(Debug, Args)]
struct Apply {
    #[command(flatten)]
    file: File,
    /// Refuse unless the configuration still has this version, which 'diff' has shown.
    #[arg(long, value_name = "VERSION")]
    if_version: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match client::arguments(NAME, args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    report::run(NAME, arguments.json, |report| match arguments.verb {
        Verb::Show => show(report),
        Verb::Diff(file) => file.diff(report),
        Verb::Apply(apply) => apply.run(report),
        Verb::Rollback(rollback) => rollback.run(report),
        Verb::Backup(save) => save.run(report),
        Verb::Restore(restore) => restore.run(report),
    })
}

fn show(report: &mut Report) -> Result<u8, Failure> {
    let mut source = Source::from_environment()?;
    let document = source.document()?;
    if source.is_partial() {
        eprintln!(
            "warning: access control lists hide a part of the cluster from you, so this may be incomplete"
        );
    }
    let present = configuration(&document, "the cluster")?;
    let mut file = standing::without(present);
    file.push_node(Shown::of(&cluster_id(&mut source), present).comment());
    let xml = file.to_xml();
    report.set("version", json!(change::version(&document)));
    report.set("configuration", json!(xml));
    report.line(xml.trim_end());
    Ok(exit::OK)
}

impl File {
    fn reach(&self) -> Reach {
        if self.overwrite {
            Reach::AllButProtectionsAndSecrets
        } else {
            Reach::Own
        }
    }

    fn change(
        &self,
        source: &mut Source,
        reach: Reach,
        report: &mut Report,
    ) -> Result<Change, Failure> {
        let name = self.file.display().to_string();
        let (file, present) = (source::read_file(&self.file)?, source.document()?);
        let wanted = in_schema_of(&present, &file, report);
        let wanted = configuration(&wanted, &name)?;
        if file.name() == backup::ROOT {
            backup::verify(file, &name)?;
            let reach = reach.max(Reach::AllButProtectionsAndSecrets);
            return Ok(Change::to(wanted, present, &Origin::Past, reach));
        }
        let cluster = cluster_id(source);
        let shown = Shown::read(&cluster, wanted).map_err(|_| {
            let text = format!("the comment 'systole-shown' in {name} is damaged: take it from an earlier copy of the file, or delete it");
            Failure::new(exit::DATA, text)
        })?;
        let original = earlier::original_of(&file, &present, source);
        let shown = original
            .map(|original| Shown::of(&cluster, &original))
            .or(shown)
            .map(|shown| shown.at(&self.file));
        Change::to_file(wanted, present, shown, reach, Stash::of(source))
    }

    fn diff(&self, report: &mut Report) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        let change = self.change(&mut source, self.reach(), report)?;
        change.show(&mut source, &[], report)?;
        Ok(match change.is_in_place() {
            true => exit::OK,
            false => exit::ERROR,
        })
    }
}

impl Apply {
    fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let change =
            self.file
                .change(&mut source, self.consent.widen(self.file.reach()), report)?;
        if self
            .if_version
            .as_ref()
            .is_some_and(|v| *v != change.version() && !earlier::is_unchanged_since(v, &mut source))
        {
            return Err(change::outdated());
        }
        change.make(&mut source, &self.consent, report)
    }
}

/// A file (`CIB_file`) has no id.
fn cluster_id(source: &mut Source) -> String {
    source
        .live()
        .map(|daemon| daemon.config().cluster.id.clone())
        .unwrap_or_default()
}

/// Converts the document in a file if it has an older schema than the cluster, under which it would mean something else.
fn in_schema_of(present: &Element, file: &Element, report: &mut Report) -> Element {
    let document = file.child("cib").unwrap_or(file);
    if document.name() != "cib" || document.attr("validate-with") == present.attr("validate-with") {
        return document.clone();
    }
    let converted = cib::upgrade::convert(document);
    let notes: Vec<String> = converted.notes.iter().map(ToString::to_string).collect();
    report.list("converted", "Converted from an older schema", &notes);
    converted.document
}

/// Finds the configuration in a file. A part of one is refused: everything else would be deleted.
fn configuration<'e>(file: &'e Element, name: &str) -> Result<&'e Element, Failure> {
    let document = file.child("cib").unwrap_or(file);
    let found = document.child("configuration").unwrap_or(document);
    let sections = ["crm_config", "resources", "constraints"];
    let missing = match found.name() {
        "configuration" => sections.into_iter().find(|s| found.child(s).is_none()),
        _ => Some("configuration"),
    };
    match missing {
        None => Ok(found),
        Some(missing) => Err(Failure::new(
            exit::CONFIG,
            format!(
                "{name} is not a whole configuration: it has no <{missing}>\n\
                 To get one: systole config show\nTo add a part: cibadmin --modify --xml-file {name}"
            ),
        )),
    }
}
