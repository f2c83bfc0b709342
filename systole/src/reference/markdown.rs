//! Writes Markdown. Every block begins with an empty line, so that blocks can simply be joined.

/// Returns a table, or nothing if there are no rows.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |row: [String; N]| {
        format!(
            "| {} |\n",
            row.map(|cell| cell.replace('|', "\\|")).join(" | ")
        )
    };
    let body: String = rows.into_iter().map(line).collect();
    if body.is_empty() {
        return body;
    }
    format!(
        "\n| {} |\n|{}\n{body}",
        header.join(" | "),
        "---|".repeat(N)
    )
}

/// Returns a list of terms with their meanings, or nothing if there are none.
pub(super) fn list(rows: impl IntoIterator<Item = [String; 2]>) -> String {
    let items = rows.into_iter();
    let body = String::from_iter(items.map(|[term, meaning]| format!("- {term}: {meaning}\n")));
    match body.is_empty() {
        true => body,
        false => format!("\n{body}"),
    }
}

/// Returns the words as code, separated by commas. Empty words are left out.
pub(super) fn code(words: impl IntoIterator<Item = impl ToString>) -> String {
    let words = words.into_iter().map(|word| word.to_string());
    let spans = words
        .filter(|word| !word.is_empty())
        .map(|word| format!("`{word}`"));
    spans.collect::<Vec<_>>().join(", ")
}

/// Returns a description as one line with a full stop. Outside of backticks, what would be taken for markup is escaped.
pub(super) fn sentence(text: &str) -> String {
    let (mut line, mut is_code) = (String::new(), false);
    for character in text
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
    {
        is_code ^= character == '`';
        if !is_code && "<*\\".contains(character) {
            line.push('\\');
        }
        line.push(character);
    }
    if !line.is_empty() && !line.ends_with(['.', '?']) {
        line.push('.');
    }
    line
}

#[test]
fn a_description_cannot_break_its_table() {
    let row = [sentence("A <node>,\n  `<node>` or a|b")];
    assert_eq!(
        table(["x"], [row]),
        "\n| x |\n|---|\n| A \\<node>, `<node>` or a\\|b. |\n"
    );
}
