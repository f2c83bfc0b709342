//! The commands behind every key, button and everyday verb. Keys and buttons show theirs.
//!
//! Names and times may come from a browser, so each is passed in a form that cannot be taken for an option.

use ::process::shell::quoted;
use std::{fmt, os::unix::process::CommandExt as _, process};

/// A command line of one of our programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command(Vec<String>);

impl Command {
    /// A program and its first arguments.
    #[must_use]
    pub fn of(words: &[&str]) -> Self {
        Self(words.iter().map(|word| (*word).to_owned()).collect())
    }

    /// Adds an option, unless its value is empty.
    #[must_use]
    pub fn with(mut self, option: &str, value: &str) -> Self {
        if !value.is_empty() {
            self.0.push(format!("--{option}={value}"));
        }
        self
    }

    /// Adds an option without a value.
    #[must_use]
    pub fn flag(mut self, option: &str) -> Self {
        self.0.push(format!("--{option}"));
        self
    }

    /// Adds the arguments that are not options. Nothing can be added after them.
    pub(crate) fn on(mut self, operands: &[&str]) -> Self {
        if operands.iter().any(|operand| operand.starts_with('-')) {
            self.0.push("--".to_owned());
        }
        self.0.extend(operands.iter().map(|it| (*it).to_owned()));
        self
    }

    /// Prepares to run it. All our programs are this one executable under different names.
    #[must_use]
    pub fn process(&self) -> process::Command {
        let mut command = process::Command::new("/proc/self/exe");
        if let Some((program, arguments)) = self.0.split_first() {
            command.arg0(program).args(arguments);
        }
        command.stdin(process::Stdio::null());
        command
    }
}

/// As one would type it into a shell.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_=.:+/".contains(c);
        let typed = |word: &String| match word.split_once('=') {
            _ if word.chars().all(is_plain) => word.clone(),
            Some((option, value)) if option.chars().all(is_plain) => {
                format!("{option}={}", quoted(value))
            }
            _ => quoted(word),
        };
        f.write_str(&self.0.iter().map(typed).collect::<Vec<_>>().join(" "))
    }
}

/// The cluster as it is, again after every change.
#[must_use]
pub fn watch() -> Command {
    Command::of(&["systole", "watch"])
}

/// What has happened.
#[must_use]
pub fn history() -> Command {
    Command::of(&["systole", "history"])
}

/// How available the services have been.
#[must_use]
pub fn availability() -> Command {
    Command::of(&["systole", "availability"])
}

/// Why a resource is where it is; with a time, where it was.
#[must_use]
pub fn why(resource: &str, at: &str) -> Command {
    Command::of(&["systole", "explain"])
        .with("at", at)
        .on(&[resource])
}

/// What the cluster would do after a change such as `standby beta`.
#[must_use]
pub fn what_if(change: &str) -> Command {
    Command::of(&["systole", "explain"]).with("if", change)
}

/// Puts a node into standby, or takes it out.
#[must_use]
pub fn standby(node: &str, on: bool) -> Command {
    let value = if on { "on" } else { "off" };
    Command::of(&["crm_standby"])
        .with("node", node)
        .with("update", value)
}

/// The constraints of a resource, among them what moving it has left.
#[must_use]
pub fn constraints(resource: &str) -> Command {
    Command::of(&["crm_resource", "--constraints"]).with("resource", resource)
}

/// Moves a resource away by banning it from its node.
#[must_use]
pub fn move_away(resource: &str) -> Command {
    Command::of(&["crm_resource", "--move"]).with("resource", resource)
}

/// Removes what moving a resource has left.
#[must_use]
pub fn clear(resource: &str) -> Command {
    Command::of(&["crm_resource", "--clear"]).with("resource", resource)
}
