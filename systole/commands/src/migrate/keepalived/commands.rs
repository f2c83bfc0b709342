//! Turns the scripts of a file into shell commands with their users, and finds those that depend on keepalived.

use super::{
    files::Given,
    router::Router,
    syntax::{self, Statement},
};
use crate::migrate::report::{Fate, Report};
use ocf_agents::script::{OR_ROOT, obstacles};
use process::shell::typed;

/// The user for a script that has none, if the node has this user.
pub(super) const USUAL_USER: &str = "keepalived_script";

/// A shell command. It is never shown, because it may have a password.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Command {
    pub(super) line: String,
    /// As the agents take it; `None`: root.
    pub(super) user: Option<String>,
}

impl Command {
    /// `user` has a name and perhaps a group, or is empty.
    pub(super) fn new(line: String, user: &[String]) -> Self {
        let user = match user {
            [] => Some(format!("{USUAL_USER}{OR_ROOT}")),
            names if names.iter().all(|name| name == "root") => None,
            [user] => Some(user.clone()),
            [user, group, ..] => Some(format!("{user}:{group}")),
        };
        Self { line, user }
    }
}

/// Refuses the scripts of a node that start, stop or look for keepalived, as far as its copy has them.
pub(super) fn check(router: &Router, node: &Given, report: &mut Report) {
    for instance in &router.instances {
        let tracked = instance
            .tracked
            .iter()
            .filter_map(|it| Some((it.tracker.name.as_str(), it.tracker.command()?)));
        let scripts = instance.scripts.0.iter().chain(&instance.group_scripts.0);
        for (name, command) in tracked.chain(scripts.map(|(keyword, it)| (*keyword, it))) {
            if let Some(place) =
                obstacles::use_of_keepalived(&command.line, |file| node.text_of(file))
            {
                let text = format!("{place} {}", obstacles::OF_KEEPALIVED);
                report.about_once(&format!("{name} on {}", node.name), (Fate::Wrong, &text));
            }
        }
    }
}

/// Returns the shell command for the first value of a statement. Since version 2, keepalived runs a script without a shell.
pub(super) fn line(script: &Statement, subject: &str, report: &mut Report) -> Option<String> {
    let line = syntax::unescaped(script.value());
    let words = syntax::arguments(&line).filter(|words| !words.is_empty())?;
    let is_for_shell = |word: &String| {
        let is_operator = word
            .trim_start_matches(['1', '2'])
            .starts_with(['|', '&', ';', '<', '>']);
        let is_one_word = !word.contains(char::is_whitespace);
        let joins = word.ends_with([';', '|']) || word.contains('`') || word.contains("$(");
        is_one_word && (is_operator || joins)
    };
    let is_shell = |word: &String| word.ends_with("sh") && words.iter().any(|word| word == "-c");
    if words.iter().any(is_for_shell) && !words.first().is_some_and(is_shell) {
        let text = "its script is written for a shell, and /bin/sh runs it, as under keepalived 1; keepalived 2 used no shell";
        report.about_once(subject, (Fate::Changed, text));
        return Some(line);
    }
    Some(Vec::from_iter(words.iter().map(|word| typed(word))).join(" "))
}
