//! The commands and their options, from the definitions of their command lines.

use super::{
    markdown::{code, sentence, table},
    page,
};
use crate::manual;
use clap::{Arg, Args as _, Command};

/// An argument as it is typed, and its description.
type Row = [String; 2];

const HEADER: [&str; 2] = ["argument", "meaning"];

#[test]
fn of_systole() {
    let systole = manual::front();
    // The commands for experiments are only names there, because they have no man pages.
    let defined = systole
        .get_subcommands()
        .filter(|c| c.has_subcommands() || c.get_arguments().next().is_some());
    let experiments = [
        lab::bench::definition().name("bench"),
        lab::demo::definition().name("demo"),
        lab::drill::definition().name("drill"),
        commands::drill::definition().name("drill --live"),
        lab::definition().name("lab"),
    ];
    let all = defined.cloned().chain(experiments);
    page::check("commands.md", &sections("systole ", all, &[]));
}

#[test]
fn of_the_other_programs() {
    let mut common = client::CommonArguments::augment_args(
        Command::new("common")
            .version("")
            .disable_version_flag(true),
    );
    common.build();
    let common = rows(&common);
    let programs = sections("", manual::programs().map(|(_, command)| command), &common);
    page::check(
        "programs.md",
        &format!("{programs}\n## Common options\n{}", table(HEADER, common)),
    );
}

/// Returns a list of links, and a section for each command.
fn sections(prefix: &str, commands: impl Iterator<Item = Command>, common: &[Row]) -> String {
    let (mut links, mut text) = (Vec::new(), String::new());
    for mut command in commands {
        command.build();
        let title = format!("{prefix}{}", command.get_name());
        links.push(format!(
            "[{}](#{})",
            command.get_name(),
            title.replace(' ', "-")
        ));
        text += &section("##", &title, &command, common);
    }
    format!("\n{}\n{text}", links.join(",\n"))
}

fn section(level: &str, title: &str, command: &Command, common: &[Row]) -> String {
    let mut about = sentence(&command.get_about().unwrap_or_default().to_string());
    if let Some(first) = about.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let mut own = rows(command);
    if !common.is_empty() && common.iter().all(|row| own.contains(row)) {
        own.retain(|row| !common.contains(row));
        about += " It takes the [common options](#common-options).";
    }
    let mut text = format!("\n{level} {title}\n{about}\n{}", table(HEADER, own));
    for verb in command.get_subcommands() {
        if !verb.is_hide_set() && verb.get_name() != "help" {
            text += &section("###", &format!("{title} {}", verb.get_name()), verb, common);
        }
    }
    text
}

fn rows(command: &Command) -> Vec<Row> {
    let is_listed =
        |arg: &&Arg| !arg.is_hide_set() && !matches!(arg.get_long(), Some("help" | "version"));
    let mut listed: Vec<_> = command.get_arguments().filter(is_listed).collect();
    listed.sort_by_key(|arg| !arg.is_positional());
    listed
        .into_iter()
        .map(|arg| [spelling(arg), meaning(arg)])
        .collect()
}

fn spelling(arg: &Arg) -> String {
    let short = arg
        .get_long()
        .and(arg.get_short())
        .map(|letter| format!("-{letter}"));
    code(short.into_iter().chain([arg.to_string()]))
}

fn meaning(arg: &Arg) -> String {
    let mut text = sentence(&arg.get_help().unwrap_or_default().to_string());
    if !arg.get_action().takes_values() {
        return text;
    }
    let choices = arg.get_possible_values();
    let choices = code(
        choices
            .iter()
            .filter(|c| !c.is_hide_set())
            .map(|c| c.get_name()),
    );
    let defaults = code(arg.get_default_values().iter().map(|value| value.display()));
    for (label, values) in [("One of", choices), ("Default", defaults)] {
        if !values.is_empty() {
            text += &format!(" {label}: {values}.");
        }
    }
    if arg.is_required_set() && !arg.is_positional() {
        text += " Required.";
    }
    text
}
