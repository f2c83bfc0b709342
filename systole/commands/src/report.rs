//! The output of a command: lines that are printed as the work goes on, or one JSON object at its end.

use client::{
    Failure, exit,
    output::{print, print_error},
};
use serde_json::{Map, Value, json};
use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
};

pub(crate) struct Report {
    json: Option<Map<String, Value>>,
}

/// Does the work of a command and returns its exit code. In JSON, a failure is the field `error`.
pub(crate) fn run(
    command: &str,
    json: bool,
    work: impl FnOnce(&mut Report) -> Result<u8, Failure>,
) -> ExitCode {
    let mut report = Report {
        json: json.then(Map::new),
    };
    let code = work(&mut report).unwrap_or_else(|failure| {
        match json {
            true => report.set("error", json!(failure.text)),
            false => print_error(&format!("{command}: {}", failure.text)),
        }
        failure.code
    });
    if let Some(fields) = report.json {
        print(&format!("{:#}\n", Value::Object(fields)));
    }
    crate::interruption::take_effect();
    code.into()
}

impl Report {
    /// Returns a report that nobody reads.
    pub(crate) fn silent() -> Self {
        Self {
            json: Some(Map::new()),
        }
    }

    /// Returns a report of lines, for a program that has no JSON.
    pub(crate) fn of_lines() -> Self {
        Self { json: None }
    }

    /// Prints a line for people.
    pub(crate) fn line(&self, text: &str) {
        if self.json.is_none() {
            print(&format!("{text}\n"));
        }
    }

    /// Sets a field for programs.
    pub(crate) fn set(&mut self, name: &str, value: Value) {
        if let Some(fields) = &mut self.json {
            fields.insert(name.to_owned(), value);
        }
    }

    /// Sets a field, and prints its lines under a title if there are any.
    pub(crate) fn list(&mut self, field: &str, title: &str, lines: &[String]) {
        self.set(field, json!(lines));
        if !lines.is_empty() {
            self.line(&format!("{title}:\n  {}", lines.join("\n  ")));
        }
    }

    pub(crate) fn can_ask(&self) -> bool {
        self.json.is_none() && io::stdin().is_terminal()
    }

    /// Asks a question and returns the answer, which may be empty. `None` if nobody is there to ask.
    pub(crate) fn ask(&self, question: &str) -> Result<Option<String>, Failure> {
        if !self.can_ask() {
            return Ok(None);
        }
        eprint!("{question} ");
        match io::stdin().lines().next() {
            Some(Ok(answer)) => Ok(Some(answer.trim().to_owned())),
            _ => Err(Failure::new(
                exit::NO_INPUT,
                "no answer; nothing was changed",
            )),
        }
    }

    /// Fails unless the person at the terminal agrees, or there is none.
    pub(crate) fn confirm(&self, question: &str) -> Result<(), Failure> {
        let answer = self.ask(&format!("{question} [y/N]"))?;
        match answer.map(|answer| answer.to_lowercase()).as_deref() {
            None | Some("y" | "yes") => Ok(()),
            Some(_) => Err(Failure::new(exit::ERROR, "nothing was changed")),
        }
    }
}
