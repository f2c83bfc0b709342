//! Asks for a user name, a password or consent: on a terminal with a prompt, otherwise by reading a line from standard input.

use crate::{Failure, exit};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use std::io::{self, BufRead, IsTerminal, Write};

/// Asks for a user name. Returns `None` if there is no terminal or the answer is empty.
///
/// # Errors
/// The terminal fails.
pub fn name(what: &str) -> Result<Option<String>, Failure> {
    if !io::stdin().is_terminal() {
        return Ok(None);
    }
    let answer = line(&format!("{what} (press Enter for none): ")).map_err(failed)?;
    Ok(Some(answer).filter(|answer| !answer.is_empty()))
}

/// Asks whether to go on. Without a terminal nobody is asked, and the answer is yes.
///
/// # Errors
/// The terminal fails.
pub fn consent(question: &str) -> Result<bool, Failure> {
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return Ok(true);
    }
    let answer = line(&format!("{question} [y/N] ")).map_err(failed)?;
    Ok(["y", "yes"]
        .iter()
        .any(|yes| answer.trim().eq_ignore_ascii_case(yes)))
}

/// Asks for a password without showing it.
///
/// # Errors
/// No password was given.
pub fn secret(what: &str) -> Result<String, Failure> {
    let stdin = io::stdin();
    let answer = match stdin.is_terminal() {
        false => line(""),
        true => {
            let _silence = Silence::begin().map_err(failed)?;
            let answer = line(&format!("{what} (not shown): "));
            println!();
            answer
        }
    };
    match answer.map_err(failed)? {
        nothing if nothing.is_empty() => Err(Failure::new(
            exit::NO_INPUT,
            format!("no {what} given: type it when asked, or pass it on standard input"),
        )),
        answer => Ok(answer),
    }
}

fn failed(error: io::Error) -> Failure {
    Failure::new(exit::IO, format!("cannot read the answer: {error}"))
}

fn line(question: &str) -> io::Result<String> {
    if !question.is_empty() {
        print!("{question}");
        io::stdout().flush()?;
    }
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line)?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

/// Keeps the terminal from showing what is typed until this is dropped.
struct Silence(Termios);

impl Silence {
    fn begin() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Flush, &silent)?;
        Ok(Self(before))
    }
}

impl Drop for Silence {
    fn drop(&mut self) {
        // The terminal may be gone. Then there is nothing to restore.
        let _ = tcsetattr(io::stdin(), OptionalActions::Flush, &self.0);
    }
}
