//! Text from agents, devices and users. It may hold anything, and must stay text in XML, in logs and on terminals.
//!
//! A character that cannot be shown is replaced by its picture (`␛` for an escape), so that a reader still sees that
//! it was there.

use std::borrow::Cow;

const ESCAPE: char = '\u{1b}';

/// Longest result of [`one_line`], in characters. A reason is sent to every member, and to alert agents in their
/// environment.
pub(crate) const LINE_CHARACTERS: usize = 2_000;

/// Whether XML can hold a character (XML 1.0, 2.2). The others cannot even be written as references.
#[must_use]
pub(crate) fn fits_xml(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r') || (c >= ' ' && !matches!(c, '\u{fffe}' | '\u{ffff}'))
}

/// Returns what stands for a character that cannot be shown.
#[must_use]
pub fn picture(c: char) -> char {
    let picture = match c {
        '\0'..' ' => char::from_u32(0x2400 + u32::from(c)),
        '\u{7f}' => Some('\u{2421}'),
        _ => None,
    };
    picture.unwrap_or(char::REPLACEMENT_CHARACTER)
}

/// Returns a text with pictures for the characters that XML cannot hold. Everything else is unchanged.
#[must_use]
pub fn for_xml(text: &str) -> Cow<'_, str> {
    with_pictures(text.into(), fits_xml)
}

/// Returns a text that does nothing to a terminal: without colours and cursor movements, and with pictures for the other
/// control characters but tabs and line feeds.
#[must_use]
pub fn for_terminal(text: &str) -> Cow<'_, str> {
    let is_shown = |c: char| matches!(c, '\t' | '\n') || fits_xml(c) && !c.is_control();
    with_pictures(without_sequences(text), is_shown)
}

/// Returns a reason or remark as one line that fits XML, logs and terminals.
///
/// ```
/// assert_eq!(cib::text::one_line("\x1b[31mno disk\x1b[0m\r\n\0"), "no disk ␀");
/// ```
#[must_use]
pub fn one_line(text: &str) -> String {
    let lines = text.split(['\r', '\n']).filter(|line| !line.is_empty());
    let joined = Vec::from_iter(lines).join(" ").replace('\t', " ");
    let line = for_terminal(&joined);
    let mut characters = line.chars();
    let mut kept: String = characters.by_ref().take(LINE_CHARACTERS).collect();
    if characters.next().is_some() {
        kept.pop();
        kept.push('…');
    }
    kept
}

fn with_pictures(text: Cow<'_, str>, stays: impl Fn(char) -> bool) -> Cow<'_, str> {
    if text.chars().all(&stays) {
        return text;
    }
    let shown = text.chars().map(|c| if stays(c) { c } else { picture(c) });
    shown.collect()
}

/// Removes complete control sequences (ECMA-48, 5.4), and `ESC ( B`, with which `tput sgr0` ends a colour. Other escapes
/// are left, because where they end is a guess, and a wrong one would swallow the message.
fn without_sequences(text: &str) -> Cow<'_, str> {
    let mut parts = text.split(ESCAPE);
    let mut kept = Cow::from(parts.next().unwrap_or_default());
    for part in parts {
        let sequence = part.strip_prefix('[').and_then(|rest| {
            let rest = rest.trim_start_matches(|c| (' '..='?').contains(&c));
            rest.strip_prefix(|c| ('@'..='~').contains(&c))
        });
        let rest = sequence.or_else(|| part.strip_prefix("(B"));
        if rest.is_none() {
            kept.to_mut().push(ESCAPE);
        }
        kept.to_mut().push_str(rest.unwrap_or(part));
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn colours_go_and_the_words_stay() {
        let said = "\x1b[1;31mFATAL\x1b(B\x1b[m: kein Gerät\x1b[K";
        assert_eq!(one_line(said), "FATAL: kein Gerät");
        assert_eq!(one_line("\x1b]0;title\x07 rest"), "␛]0;title␇ rest");
        assert_eq!(one_line("cut off \x1b[3"), "cut off ␛[3");
        assert_eq!(for_terminal("a\tb\nc\rd\u{9b}2J"), "a\tb\nc␍d\u{fffd}2J");
        assert_eq!(for_xml("a\r\n\x1b[0m\u{ffff}"), "a\r\n␛[0m\u{fffd}");
    }

    #[test]
    fn a_long_line_is_cut_and_says_so() {
        let fits = "ü".repeat(LINE_CHARACTERS);
        assert_eq!(one_line(&fits), fits);
        let cut = one_line(&(fits + "x"));
        assert_eq!(cut.chars().count(), LINE_CHARACTERS);
        assert!(cut.ends_with("ü…"));
    }

    proptest! {
        #[test]
        fn any_text_becomes_one_harmless_line(bytes in any::<Vec<u8>>()) {
            let line = one_line(&String::from_utf8_lossy(&bytes));
            prop_assert!(line.chars().all(|c| fits_xml(c) && !c.is_control()));
            prop_assert_eq!(one_line(&line), line);
        }
    }
}
