//! Picks the lines of a failed unit's journal that explain the failure, for the reason that users see. systemd's own messages only say that
//! the unit has failed, not why.

use crate::call::Failure;
use std::{
    process::{Command, Stdio},
    thread::sleep,
    time::Duration,
};

/// The time that the journal gets to store a unit's last lines, which may reach it later than the unit's end reaches us.
const LAG: Duration = Duration::from_millis(50);
/// How long reading the journal may take, in seconds.
const LIMIT_S: &str = "2";
/// A journal line counts as an error message if, in lower case, it contains one of these space-separated words or word stems.
const ERROR_KEYWORDS: &str = "error fail fatal emerg crit panic cannot can't couldn't unable denied refused invalid unknown missing \
                           exception abort";
const ERROR_PHRASES: [&str; 5] = ["could not", "no such", "not found", "in use", "no space"];
/// The most journal lines to quote in a failure reason. The limit is low because the reason must fit on one line of `systole status`.
const MAX_QUOTED_LINES: usize = 3;
const MAX_QUOTED_LINE_CHARS: usize = 200;

/// Adds quotes to a failure, from what the processes of a unit have logged `within` the last seconds.
pub(super) fn quoted_in(failure: Failure, unit: &str, within: Duration) -> Failure {
    sleep(LAG);
    let mut command = Command::new("timeout");
    command.args([
        LIMIT_S,
        "journalctl",
        "--quiet",
        "--no-pager",
        "--output=cat",
        "--lines=40",
    ]);
    command.arg(format!("--since=-{}s", (within + LAG).as_secs() + 1));
    command.arg(format!("_SYSTEMD_UNIT={unit}"));
    let output = command.stdin(Stdio::null()).output();
    let journal = String::from_utf8_lossy_owned(output.map(|it| it.stdout).unwrap_or_default());
    Failure::new(failure.code, append_errors(failure.text, &journal))
}

/// Quotes the last few lines that look like error messages, or the very last line if none does.
fn append_errors(reason: String, journal: &str) -> String {
    let lines = journal.lines();
    let mut lines = Vec::from_iter(lines.map(str::trim).filter(|line| !line.is_empty()));
    let last = lines.last().copied();
    lines.retain(|line| looks_like_error_message(line));
    let mut chosen = Vec::new();
    for line in lines.into_iter().rev() {
        if chosen.len() < MAX_QUOTED_LINES && !chosen.contains(&line) {
            chosen.insert(0, line);
        }
    }
    chosen.extend(last.filter(|_| chosen.is_empty()));
    match &*Vec::from_iter(chosen.into_iter().map(quote)).join(", ") {
        "" => reason,
        quotes => format!(
            "{}; its journal says: {quotes}",
            reason.trim_end_matches('.')
        ),
    }
}

fn looks_like_error_message(line: &str) -> bool {
    let line = line.to_lowercase();
    let mut all = ERROR_KEYWORDS.split(' ').chain(ERROR_PHRASES);
    all.any(|word| line.contains(word))
}

/// Returns a journal line in quotation marks, shortened and with secrets hidden, because more people can read the cluster's status than the
/// journal. Secrets are hidden before the line is shortened, because a truncated secret might no longer be recognised.
fn quote(line: &str) -> String {
    let line = cib::secrets::hidden_in(&line.replace(char::is_control, " "), []);
    let shown = String::from_iter(line.chars().take(MAX_QUOTED_LINE_CHARS));
    let more = if shown.len() < line.len() { "…" } else { "" };
    format!("\"{shown}{more}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(lines: &[&str]) -> String {
        append_errors("It failed.".to_owned(), &lines.join("\n"))
    }

    #[test]
    fn errors_are_preferred_to_later_lines() {
        assert_eq!(cause(&[]), "It failed.");
        assert_eq!(
            cause(&["starting", "bye"]),
            r#"It failed; its journal says: "bye""#
        );
        assert_eq!(
            cause(&["Cannot bind", "Cannot bind", "FATAL: no port", "bye"]),
            r#"It failed; its journal says: "Cannot bind", "FATAL: no port""#
        );
    }

    #[test]
    fn a_quote_has_no_secret_and_no_control_character() {
        let told = cause(&[
            "cannot reach postgres://app:sesame@db/shop",
            "login failed with password=sesame",
            &format!("\u{1b}[31merror {}", "x ".repeat(500)),
        ]);
        assert!(
            !told.contains("sesame") && !told.contains('\u{1b}'),
            "{told}"
        );
        assert!(told.contains("cannot reach") && told.len() < 400, "{told}");
    }
}
