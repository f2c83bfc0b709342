//! Turns the files of a node into the lines that count there: without comments, and with `include`, `$NAME` and `@ID` resolved.

use crate::migrate::report::Report;
use cib::store::{Includes, MAX_INCLUDED_BYTES, MAX_INCLUDES};
use std::{
    collections::BTreeMap,
    fmt, io,
    path::{Path, PathBuf},
    rc::Rc,
};

/// How deep includes and definitions may be nested. More is taken for a circle.
const DEEPEST: usize = 16;
/// The most replacements in one line. More are taken for a circle too.
const MOST_REPLACEMENTS: usize = 1_000;
/// The most work for one node, in lines and replacements.
const MOST_STEPS: usize = 200_000;
/// The longest line, before and after its replacements, in bytes.
const LONGEST: usize = 1 << 16;
const INCLUDES: [&str; 6] = [
    "include", "includer", "includem", "includew", "includeb", "includea",
];

/// A file of a node.
pub(super) struct File {
    /// Where it is on this machine.
    pub(super) path: PathBuf,
    /// Its directory on its node.
    pub(super) directory: PathBuf,
}

impl File {
    /// Returns the text that `read` finds, or else a sentence that names the file.
    pub(super) fn text(
        &self,
        read: impl FnOnce(&Path) -> io::Result<String>,
    ) -> Result<String, String> {
        let refused =
            |reason: &dyn fmt::Display| format!("cannot read {}: {reason}", self.path.display());
        let text = read(&self.path).map_err(|error| refused(&error))?;
        match text.contains('\0') {
            true => Err(refused(
                &"it is not text, or is UTF-16 without a byte order mark; save it as UTF-8",
            )),
            false => Ok(text),
        }
    }
}

/// Where something is written.
#[derive(Clone, Debug)]
pub(super) struct Place {
    file: Rc<Path>,
    line: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}", self.file.display(), self.line)
    }
}

/// Returns the files for the pattern of an `include`, which is relative to this directory of the node.
pub(super) type Include<'a> = dyn FnMut(&str, &Path) -> Result<Vec<File>, String> + 'a;

/// What counts on one node.
#[derive(Default)]
pub(super) struct Expanded {
    pub(super) lines: Vec<(Place, String)>,
    pub(super) files: Vec<PathBuf>,
    /// The ids that conditions name, each with its first use.
    pub(super) config_ids: BTreeMap<String, Place>,
}

pub(super) fn expand(
    (main, text): &(File, String),
    config_id: &str,
    include: &mut Include<'_>,
    report: &mut Report,
) -> Expanded {
    let fixed = [("_INSTANCE", config_id), ("_HASH", "#"), ("_BANG", "!")];
    let mut expander = Expander {
        config_id,
        include,
        report,
        definitions: fixed.map(|(n, v)| (n.to_owned(), v.to_owned())).into(),
        steps: 0,
        bytes: 0,
        patterns: 0,
        files: Includes::default(),
        result: Expanded::default(),
    };
    if let Err(text) = expander.file(main, text, 0) {
        expander.report.wrong(text);
    }
    expander.result
}

struct Expander<'a, 'i> {
    config_id: &'a str,
    include: &'a mut Include<'i>,
    report: &'a mut Report,
    definitions: BTreeMap<String, String>,
    steps: usize,
    /// The length of all lines so far, and of what their replacements have made of them.
    bytes: usize,
    /// The number of `include` lines so far.
    patterns: usize,
    files: Includes,
    result: Expanded,
}

/// These return an error if the reading cannot go on.
impl Expander<'_, '_> {
    fn file(&mut self, file: &File, text: &str, depth: usize) -> Result<(), String> {
        self.result.files.push(file.path.clone());
        let path: Rc<Path> = file.path.as_path().into();
        let mut lines = (1..).zip(text.split(['\n', '\r']).map(without_comment));
        while let Some((line, text)) = lines.next() {
            let mut text = text.to_owned();
            let is_definition = text
                .split_whitespace()
                .take(2)
                .any(|w| definition(w).is_some());
            while is_definition && text.ends_with('\\') && text.len() <= LONGEST {
                text.pop();
                text.push('\n');
                text.push_str(lines.next().unwrap_or_default().1);
            }
            let place = Place {
                file: path.clone(),
                line,
            };
            self.line(&text, &place, &file.directory, depth)?;
        }
        Ok(())
    }

    fn line(&mut self, text: &str, place: &Place, from: &Path, depth: usize) -> Result<(), String> {
        if depth > DEEPEST {
            return Err(endless(place));
        }
        if text.len() > LONGEST {
            return Err(format!(
                "{place}: the line is longer than the limit of {} KiB",
                LONGEST >> 10
            ));
        }
        self.count(text, place)?;
        let text = text.trim();
        let (first, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        if let Some(condition) = first.strip_prefix('@') {
            let id = condition.trim_start_matches('^');
            let ids = &mut self.result.config_ids;
            ids.entry(id.to_owned()).or_insert_with(|| place.clone());
            return match (id == self.config_id) != condition.starts_with('^') {
                true => self.line(rest, place, from, depth + 1),
                false => Ok(()),
            };
        }
        if let Some((name, value)) = definition(text) {
            self.definitions.insert(name.to_owned(), value.to_owned());
            return Ok(());
        }
        if first.starts_with('~') {
            self.report.wrong(format!(
                "{place}: ~SEQ and ~LST are not expanded; write out the lines that they stand for"
            ));
            return Ok(());
        }
        let mut text = text.to_owned();
        let mut replacements = 0;
        while let Some(replaced) = self.replace_one(&text, from) {
            (text, replacements) = (replaced, replacements + 1);
            if replacements > MOST_REPLACEMENTS || text.len() > LONGEST {
                return Err(endless(place));
            }
            self.count(&text, place)?;
            // The later lines of a definition may depend on definitions in the earlier ones.
            if text.contains('\n') {
                break;
            }
        }
        if replacements > 0 {
            let mut lines = text.lines();
            return lines.try_for_each(|line| self.line(line, place, from, depth + 1));
        }
        if INCLUDES.contains(&first) {
            return self.include(rest.trim().trim_matches('"'), place, from, depth);
        }
        self.result.lines.push((place.clone(), text));
        Ok(())
    }

    /// Counts a line or a replacement.
    fn count(&mut self, text: &str, place: &Place) -> Result<(), String> {
        self.steps += 1;
        self.bytes += text.len();
        if self.steps > MOST_STEPS || self.bytes > MAX_INCLUDED_BYTES {
            return Err(format!(
                "{place}: with its includes and definitions, the configuration exceeds the limit of {MOST_STEPS} lines or {} MiB",
                MAX_INCLUDED_BYTES >> 20
            ));
        }
        Ok(())
    }

    fn include(
        &mut self,
        pattern: &str,
        place: &Place,
        from: &Path,
        depth: usize,
    ) -> Result<(), String> {
        let subject = format!("{place}: include {pattern}");
        self.patterns += 1;
        if self.patterns > MAX_INCLUDES {
            return Err(format!(
                "{subject}: there are more than the limit of {MAX_INCLUDES} includes"
            ));
        }
        match (self.include)(pattern, from) {
            Err(why) => self.report.wrong(format!("{subject}: {why}")),
            Ok(files) if !files.is_empty() => {
                for file in files {
                    let text = file.text(|path| self.files.read_text(path));
                    let text = text.map_err(|why| format!("{subject}: {why}"))?;
                    self.file(&file, &text, depth + 1)?;
                }
            }
            Ok(_) if pattern.contains(['*', '?', '[']) => self.report.open(format!(
                "{subject}: no file matches; see that the copy has all of the node's files"
            )),
            Ok(_) => self.report.wrong(format!(
                "{subject}: there is no such file; copy it too, or remove the line"
            )),
        }
        Ok(())
    }

    /// Replaces the first `${NAME}`, or `$NAME` at the end of a word, that is defined.
    fn replace_one(&self, text: &str, directory: &Path) -> Option<String> {
        text.match_indices('$').find_map(|(at, _)| {
            let (before, after) = (&text[..at], &text[at + 1..]);
            let inside = after.strip_prefix('{');
            let rest = inside.unwrap_or(after);
            let (name, after) = rest.split_at(rest.find(|c| !is_of_name(c)).unwrap_or(rest.len()));
            let after = match inside {
                Some(_) => after.strip_prefix('}')?,
                None if after.chars().next().is_none_or(char::is_whitespace) => after,
                None => return None,
            };
            let value = match name {
                "_PWD" => directory.to_str()?,
                _ => self.definitions.get(name)?,
            };
            Some(format!("{before}{value}{after}"))
        })
    }
}

fn endless(place: &Place) -> String {
    format!("{place}: this has no end; a file includes itself, or a definition contains itself")
}

/// Splits `$NAME=VALUE`.
fn definition(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.strip_prefix('$')?.split_once('=')?;
    (name.chars().all(is_of_name) && !name.is_empty()).then_some((name, value))
}

fn is_of_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// A comment begins at any `#` or `!` outside double quotes.
fn without_comment(line: &str) -> &str {
    let (mut is_quoted, mut characters) = (false, line.char_indices());
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' if is_quoted => drop(characters.next()),
            '"' => is_quoted = !is_quoted,
            '#' | '!' if !is_quoted => return line[..at].trim(),
            _ => {}
        }
    }
    line.trim()
}
