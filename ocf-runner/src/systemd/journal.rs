//! Chooses the lines of a unit's journal that say why it has failed. systemd's own messages only say that it has.

/// How the script marks a line of the journal in its output.
const PREFIX: &str = "Journal=";
/// Parts of the words that servers use for an error, in lower case.
const ERROR_WORDS: &str = "error fail fatal emerg crit panic cannot can't couldn't unable denied refused invalid unknown missing \
                           exception abort";
const ERROR_PHRASES: [&str; 5] = ["could not", "no such", "not found", "in use", "no space"];
/// The reason has to fit into a line of the status.
const MOST_LINES: usize = 3;
const MOST_CHARACTERS: usize = 200;

/// Adds the last lines that tell of an error to a reason, or else the very last line.
pub(crate) fn with_cause(reason: String, output: &str) -> String {
    let lines = output.lines().filter_map(|line| line.strip_prefix(PREFIX));
    let mut lines = Vec::from_iter(lines.map(str::trim).filter(|line| !line.is_empty()));
    let last = lines.last().copied();
    lines.retain(|line| tells_of_error(line));
    let mut chosen = Vec::new();
    for line in lines.into_iter().rev() {
        if chosen.len() < MOST_LINES && !chosen.contains(&line) {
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

fn tells_of_error(line: &str) -> bool {
    let line = line.to_lowercase();
    let mut all = ERROR_WORDS.split(' ').chain(ERROR_PHRASES);
    all.any(|word| line.contains(word))
}

/// More people read the status than the journal. A secret is hidden before the line is cut, which could make it unrecognisable.
fn quote(line: &str) -> String {
    let line = cib::secrets::hidden_in(&line.replace(char::is_control, " "), []);
    let shown = String::from_iter(line.chars().take(MOST_CHARACTERS));
    let more = if shown.len() < line.len() { "…" } else { "" };
    format!("\"{shown}{more}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(lines: &[&str]) -> String {
        let output = format!("Result=exit-code\n{PREFIX}{}", lines.join("\nJournal="));
        with_cause("It failed.".to_owned(), &output)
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
