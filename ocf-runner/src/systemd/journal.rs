//! Picks the lines of a failed unit's journal that explain the failure, for the reason that users see. systemd's own messages only say that
//! the unit has failed, not why.

/// The prefix that `systemd.sh` puts before each journal line that it prints.
const PREFIX: &str = "Journal=";
/// A journal line counts as an error message if, in lower case, it contains one of these space-separated words or word stems.
const ERROR_KEYWORDS: &str = "error fail fatal emerg crit panic cannot can't couldn't unable denied refused invalid unknown missing \
                           exception abort";
const ERROR_PHRASES: [&str; 5] = ["could not", "no such", "not found", "in use", "no space"];
/// The most journal lines to quote in a failure reason. The limit is low because the reason must fit on one line of `systole status`.
const MAX_QUOTED_LINES: usize = 3;
const MAX_QUOTED_LINE_CHARS: usize = 200;

/// Appends quotes from the unit's journal to the failure `reason`. `output` is the output of `systemd.sh`, which contains the journal lines.
/// Quotes the last few lines that look like error messages, or the very last line if none does.
pub(crate) fn append_journal_errors(reason: String, output: &str) -> String {
    let lines = output.lines().filter_map(|line| line.strip_prefix(PREFIX));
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
        let output = format!("Result=exit-code\n{PREFIX}{}", lines.join("\nJournal="));
        append_journal_errors("It failed.".to_owned(), &output)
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
