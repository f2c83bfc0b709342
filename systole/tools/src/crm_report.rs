//! `crm_report`: collects in one archive what is needed to find out what happened on this node.

mod destination;
mod log;

use cib::{Element, secrets};
use clap::Parser;
use client::{CommonArguments, Failure, Tool, exit, output::Output, source::Source};
use destination::Destination;
use diagnosis::history;
use log::Log;
use std::{
    cmp::Reverse,
    env,
    ffi::OsString,
    path::PathBuf,
    process::{Command, ExitCode},
};

const MASK: &str = "****";

/// Collects configuration, state, history and log of this node in an archive. Passwords in the configuration are
/// masked.
#[derive(Debug, Parser)]
#[command(name = "crm_report", version, disable_version_flag = true)]
pub struct Arguments {
    /// Start of the period: a time ('2026-12-21 01:30'), '20 minutes ago', 'today' or 'yesterday'.
    #[arg(short = 'f', long, value_name = "WHEN", default_value = "yesterday")]
    from: String,
    /// End of the period (ignored: the log is always included to its end).
    #[arg(short = 't', long = "to", value_name = "WHEN", hide = true)]
    _until: Option<String>,
    /// Collect only from this node (always the case here: run it on each node).
    #[arg(short = 'S', long)]
    single_node: bool,
    /// Create a directory instead of an archive.
    #[arg(short = 'd', long)]
    as_directory: bool,
    /// Name of the archive, to which .tar.bz2 is appended, or a directory to put it in. Nothing is overwritten
    /// [default: systole-report, with a number if that exists].
    #[arg(value_name = "DEST")]
    dest: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `crm_report`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crm_report";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let now = jiff::ZonedDateTime::now();
        let since_s = history::moment_s(&self.from, &now)
            .ok_or_else(|| Failure::usage(format!("'{}' is not a valid time", self.from)))?;
        let destination = Destination::choose(self.dest.as_deref(), self.as_directory)?;
        let mut source = Source::from_environment()?;
        let mut document = source.document()?;
        let passwords = hide_passwords(&mut document);
        let log = Log::of(source.live()?.config()).text(since_s);
        let texts = [
            ("systole.log", log),
            (
                "crm_mon.txt",
                said(&["crm_mon", "-1", "-r", "-R", "-A", "-f", "-o"]),
            ),
            ("status.txt", said(&["status"])),
            ("history.txt", said(&["history", "--since", &self.from])),
        ];
        let mut files = vec![("cib.xml", document.to_xml())];
        files.extend(texts.map(|(name, text)| (name, masked(text, &passwords))));
        let made = destination.write(&source.own_node(), &files)?;
        output.line(&format!("The report is in {}", made.display()));
        Ok(exit::OK)
    }
}

/// Returns the output of another of our programs, including its errors.
fn said(words: &[&str]) -> String {
    let answer = env::current_exe().and_then(|own| Command::new(own).args(words).output());
    match answer {
        Ok(answer) => {
            String::from_utf8_lossy(&[answer.stdout, answer.stderr].concat()).into_owned()
        }
        Err(error) => format!("{}: {error}\n", words.join(" ")),
    }
}

/// Masks the secret values, and returns the texts that would give them away. Comments are dropped, because old settings are often kept in them.
fn hide_passwords(element: &mut Element) -> Vec<String> {
    element
        .nodes_mut()
        .retain(|node| node.as_element().is_some());
    let mut hidden: Vec<String> = element.children_mut().flat_map(hide_passwords).collect();
    let name = element.attr("name").unwrap_or_default();
    if let Some(value) = element
        .attr("value")
        .filter(|value| secrets::must_hide(name, value))
    {
        let parts = secrets::revealing(name, value);
        hidden.extend(parts.into_iter().map(str::to_owned));
        element.set_attr("value", MASK);
    }
    hidden
}

/// Masks the passwords that an agent has printed, or that an old log contains.
fn masked(text: String, passwords: &[String]) -> String {
    let mut distinct: Vec<&String> = passwords.iter().collect();
    // One password may be a part of another.
    distinct.sort_by_key(|value| Reverse((value.len(), *value)));
    distinct.dedup();
    distinct
        .into_iter()
        .fold(text, |text, value| text.replace(value, MASK))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_fit_together() {
        use clap::CommandFactory as _;
        Arguments::command().debug_assert();
    }

    #[test]
    fn secrets_of_any_name_are_masked_in_the_log_too() {
        for name in ["db_pass", "api_key", "community", "hexadecimal_kg"] {
            let mut pair = Element::new("nvpair")
                .with_attr("name", name)
                .with_attr("value", "sesame");
            let passwords = hide_passwords(&mut pair);
            assert_eq!(pair.attr("value"), Some(MASK));
            assert_eq!(
                masked("sesame is wrong".to_owned(), &passwords),
                "**** is wrong"
            );
        }
    }

    #[test]
    fn a_report_holds_no_passwords() {
        let xml = r#"<a><nvpair id="1" name="Password" value="x"/><nvpair id="2" name="ip" value="y"/></a>"#;
        let mut document = Element::parse(xml).unwrap();
        hide_passwords(&mut document);
        let value = |id: &str| document.find_id(id).and_then(|e| e.attr("value"));
        assert_eq!((value("1"), value("2")), (Some("****"), Some("y")));
    }
}
