//! Parses lines into statements and blocks, and reads their values. Passwords end here: no statement has one.

use super::lines::Place;
use crate::migrate::report::Report;
use std::{ops::RangeInclusive, str::FromStr};

/// The keywords whose value is a password.
const SECRET: [&str; 2] = ["auth_pass", "password"];
/// How deep blocks may be nested. The deepest that keepalived knows is on the fourth level.
const DEEPEST: usize = 16;

/// The words of a line, and the block that follows them.
#[derive(Debug)]
pub(super) struct Statement {
    pub(super) place: Place,
    pub(super) keyword: String,
    /// These have no quotes around them, but still have their backslashes.
    pub(super) values: Vec<String>,
    pub(super) block: Vec<Statement>,
}

enum Token {
    Word(String),
    Open,
    Close,
}

pub(super) fn parse(lines: &[(Place, String)], report: &mut Report) -> Vec<Statement> {
    let mut tree = Tree::default();
    for (place, text) in lines {
        let Some(tokens) = tokens(text) else {
            report.wrong(format!("{place}: a quote is not closed"));
            continue;
        };
        if tokens
            .windows(2)
            .any(|two| matches!(two, [Token::Open, Token::Open]))
        {
            report.wrong(format!(
                "{place}: this is a template; use the file that was made of it for the node"
            ));
            continue;
        }
        let mut is_first = true;
        for token in tokens {
            let continues = matches!(token, Token::Word(_));
            if let Err(why) = tree.take(token, is_first, place) {
                report.wrong(format!("{place}: {why}"));
            }
            is_first = !continues;
        }
    }
    while let Some(Statement { place, keyword, .. }) = tree.open.last() {
        report.wrong(format!("{place}: the '{{' of {keyword} is not closed"));
        tree.close();
    }
    tree.top
}

#[derive(Default)]
struct Tree {
    top: Vec<Statement>,
    /// The statements whose blocks have begun, from the outermost.
    open: Vec<Statement>,
}

impl Tree {
    fn current(&mut self) -> &mut Vec<Statement> {
        let innermost = self.open.last_mut();
        innermost.map_or(&mut self.top, |owner| &mut owner.block)
    }

    fn take(&mut self, token: Token, is_first: bool, place: &Place) -> Result<(), &'static str> {
        match token {
            Token::Word(keyword) if is_first => self.current().push(Statement {
                place: place.clone(),
                keyword,
                values: Vec::new(),
                block: Vec::new(),
            }),
            Token::Word(word) => {
                if let Some(statement) = self.current().last_mut() {
                    statement.values.push(word);
                }
            }
            Token::Open if self.open.len() >= DEEPEST => return Err("too many blocks are open"),
            Token::Open => {
                let owner = self.current().pop_if(|last| last.block.is_empty());
                self.open
                    .push(owner.ok_or("no keyword comes before this '{'")?);
            }
            Token::Close if self.open.is_empty() => return Err("this '}' closes nothing"),
            Token::Close => self.close(),
        }
        Ok(())
    }

    fn close(&mut self) {
        let closed = self.open.pop();
        self.current().extend(closed);
    }
}

/// Returns `None` if a double quote is not closed.
fn tokens(line: &str) -> Option<Vec<Token>> {
    let (mut tokens, mut rest) = (Vec::new(), line.trim_start());
    while let Some(first) = rest.chars().next() {
        let follows_secret =
            matches!(tokens.last(), Some(Token::Word(w)) if SECRET.contains(&&**w));
        let (token, after) = match first {
            // A password may have any character, and only a brace that stands alone ends it.
            _ if follows_secret => {
                let braces = rest
                    .split_whitespace()
                    .rev()
                    .take_while(|word| *word == "}");
                tokens.extend(braces.map(|_| Token::Close));
                break;
            }
            '{' => (Token::Open, &rest[1..]),
            '}' => (Token::Close, &rest[1..]),
            _ => word(rest, &['{', '}']).map(|(word, after)| (Token::Word(word), after))?,
        };
        tokens.push(token);
        rest = after.trim_start();
    }
    Some(tokens)
}

/// Splits off the first word, which ends at a space or one of `ends` outside quotes. Returns `None` if a double quote is not closed.
fn word<'t>(text: &'t str, ends: &[char]) -> Option<(String, &'t str)> {
    let (mut word, mut quote, mut characters) = (String::new(), None, text.char_indices());
    while let Some((at, character)) = characters.next() {
        match (character, quote) {
            ('\\', _) => {
                word.push('\\');
                word.extend(characters.next().map(|(_, escaped)| escaped));
            }
            (_, Some(open)) if open == character => quote = None,
            ('"', None) => quote = Some(character),
            ('\'', None) if text[at + 1..].contains('\'') => quote = Some(character),
            (_, None) if character.is_whitespace() || ends.contains(&character) => {
                return Some((word, &text[at..]));
            }
            _ => word.push(character),
        }
    }
    quote.is_none().then_some((word, ""))
}

/// Splits the line of a script into its program and arguments. Returns `None` if a quote is not closed.
pub(super) fn arguments(line: &str) -> Option<Vec<String>> {
    let (mut words, mut rest) = (Vec::new(), line.trim_start());
    while !rest.is_empty() {
        let (word, after) = word(rest, &[])?;
        words.push(unescaped(&word));
        rest = after.trim_start();
    }
    Some(words)
}

/// Replaces each backslash and the character behind it with what they stand for.
pub(super) fn unescaped(word: &str) -> String {
    let (mut result, mut characters) = (String::new(), word.chars());
    while let Some(character) = characters.next() {
        result.push(match character {
            '\\' => match characters.next() {
                Some('n') => '\n',
                Some('r') => '\r',
                Some('t') => '\t',
                other => other.unwrap_or('\\'),
            },
            plain => plain,
        });
    }
    result
}

impl Statement {
    /// The first value, or an empty text.
    pub(super) fn value(&self) -> &str {
        self.values.first().map_or("", String::as_str)
    }

    pub(super) fn has(&self, value: &str) -> bool {
        self.values.iter().any(|own| own == value)
    }

    /// The value that follows this one.
    pub(super) fn after(&self, name: &str) -> Option<&str> {
        let mut values = self.values.iter().map(String::as_str);
        values.find(|value| *value == name)?;
        Some(values.next().unwrap_or_default())
    }

    /// Reports a mistake in this statement.
    pub(super) fn refuse(&self, why: &str, report: &mut Report) {
        report.wrong(format!("{}: {}: {why}", self.place, self.keyword));
    }

    /// Parses one of its words, or reports what was expected.
    pub(super) fn parsed<T: FromStr>(
        &self,
        word: &str,
        expected: &str,
        report: &mut Report,
    ) -> Option<T> {
        let parsed = word.parse().ok();
        if parsed.is_none() {
            self.refuse(&format!("expected {expected}, not '{word}'"), report);
        }
        parsed
    }

    /// Parses one of its words as a whole number, or reports that it is none.
    pub(super) fn number_in(
        &self,
        word: &str,
        range: RangeInclusive<i64>,
        report: &mut Report,
    ) -> Option<i64> {
        let number = word.parse().ok().filter(|number| range.contains(number));
        if number.is_none() {
            let (least, most) = range.into_inner();
            let why = format!("expected a number from {least} to {most}, not '{word}'");
            self.refuse(&why, report);
        }
        number
    }

    pub(super) fn number(&self, range: RangeInclusive<i64>, report: &mut Report) -> Option<i64> {
        self.number_in(self.value(), range, report)
    }

    /// The first value, which is in seconds, as milliseconds.
    pub(super) fn time_ms(&self, report: &mut Report) -> Option<u64> {
        let seconds = self.value().parse::<f64>().ok();
        let seconds = seconds.filter(|seconds| (0.0..=86_400.0).contains(seconds));
        if seconds.is_none() {
            let why = format!("expected up to 86400 seconds, not '{}'", self.value());
            self.refuse(&why, report);
        }
        seconds.map(|seconds| (seconds * 1000.0).round() as u64)
    }
}
