//! The commands and their options, from the definitions of their command lines.

use super::{
    markdown::{code, list, sentence},
    page,
};
use crate::manual;
use clap::{Arg, Args as _, Command};

/// An argument as it is typed, and its description.
type Row = [String; 2];

/// An option that this many verbs of a command have is described once, above them.
const SHARED_BY: usize = 2;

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
    page::check("commands.md", &sections("systole ", all));
}

#[test]
fn of_the_other_programs() {
    let programs = manual::programs().map(|(_, command)| command);
    page::check("programs.md", &sections("", programs));
}

/// Returns the options that many commands have.
fn common() -> Vec<Row> {
    let mut common = client::CommonArguments::augment_args(
        Command::new("common")
            .version("")
            .disable_version_flag(true),
    );
    common.build();
    rows(&common)
}

/// Returns a list of links, a section for each command, and one for the common options.
fn sections(prefix: &str, commands: impl Iterator<Item = Command>) -> String {
    let common = common();
    let (mut links, mut text) = (Vec::new(), String::new());
    for mut command in commands {
        command.build();
        let title = format!("{prefix}{}", command.get_name());
        links.push(format!(
            "[{}](#{})",
            command.get_name(),
            title.replace(' ', "-")
        ));
        text += &section(&title, &command, &common);
    }
    let (links, common) = (links.join(",\n"), list(common));
    format!("\n{links}\n{text}\n## Common options\n{common}")
}

/// Returns the section of a command, with one for each of its verbs.
fn section(title: &str, command: &Command, common: &[Row]) -> String {
    let verbs = Vec::from_iter(verbs(title, command).into_iter().map(|(title, verb)| {
        let (about, own) = description(verb, common);
        (title, about, own)
    }));
    let shared = shared(&Vec::from_iter(verbs.iter().map(|(.., own)| &own[..])));
    let is_for_all = |row: &&Row| verbs.iter().all(|(.., own)| own.contains(row));
    let (of_all, of_some): (Vec<&Row>, Vec<&Row>) = shared.iter().partition(is_for_all);
    let (about, mut own) = description(command, common);
    own.retain(|row| !of_all.contains(&row));
    let mut text = format!("\n## {title}\n{about}\n{}", list(own));
    for (lead, rows) in [
        ("All its forms take", &of_all),
        ("Some of its forms take", &of_some),
    ] {
        if !rows.is_empty() {
            text += &format!("\n{lead}:\n{}", list(rows.iter().copied().cloned()));
        }
    }
    for (title, mut about, mut own) in verbs {
        let taken = code(
            of_some
                .iter()
                .filter(|row| own.contains(row))
                .map(|row| name(row)),
        );
        if !taken.is_empty() {
            about += &format!(" It takes {taken}.");
        }
        own.retain(|row| !shared.contains(row));
        text += &format!("\n### {title}\n{about}\n{}", list(own));
    }
    text
}

/// Returns the verbs of a command and theirs in turn, with their titles.
fn verbs<'c>(title: &str, command: &'c Command) -> Vec<(String, &'c Command)> {
    let mut all = Vec::new();
    for verb in command.get_subcommands() {
        if !verb.is_hide_set() && verb.get_name() != "help" {
            let title = format!("{title} {}", verb.get_name());
            all.push((title.clone(), verb));
            all.extend(verbs(&title, verb));
        }
    }
    all
}

/// Returns what a command does, and its arguments without the common options.
fn description(command: &Command, common: &[Row]) -> (String, Vec<Row>) {
    let mut about = sentence(&command.get_about().unwrap_or_default().to_string());
    if let Some(first) = about.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let mut own = rows(command);
    if common.iter().all(|row| own.contains(row)) {
        own.retain(|row| !common.contains(row));
        about += " It takes the [common options](#common-options).";
    }
    (about, own)
}

/// Returns the options that enough verbs have. If a name has several meanings, only the most frequent is shared.
fn shared(verbs: &[&[Row]]) -> Vec<Row> {
    let count = |row: &Row| verbs.iter().filter(|own| own.contains(row)).count();
    let options = verbs.iter().copied().flatten();
    let mut shared: Vec<Row> = Vec::new();
    for row in options.filter(|row| name(row).starts_with('-') && count(row) >= SHARED_BY) {
        match shared.iter_mut().find(|known| name(known) == name(row)) {
            Some(known) if count(known) < count(row) => known.clone_from(row),
            Some(_) => {}
            None => shared.push(row.clone()),
        }
    }
    shared
}

/// Returns the long name of an argument, without its value.
fn name([spelling, _]: &Row) -> &str {
    let long = spelling.rsplit("`, `").next().unwrap_or_default();
    let mut words = long.trim_matches('`').split([' ', '[', '=', '.']);
    words.next().unwrap_or_default()
}

#[test]
fn an_option_is_shared_in_one_meaning_only() {
    let row = |spelling: &str, meaning: &str| [spelling, meaning].map(str::to_owned);
    let (flag, file) = (
        row("`-j`, `--json`", "Print."),
        row("`--json <FILE>`", "Write."),
    );
    let node = row("`<NODE>`", "The node.");
    let writes = [node, file, row("`--force`", "Go on.")];
    let prints = std::slice::from_ref(&flag);
    assert_eq!(
        shared(&[&writes, &writes[..2], prints, prints, prints]),
        prints
    );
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
