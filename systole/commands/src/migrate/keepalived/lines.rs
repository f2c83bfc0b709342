//! Turns the files of a node into the lines that count there: without comments, and with `include`, `$NAME` and `@ID` resolved.

use crate::migrate::report::Report;
use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
    rc::Rc,
};

/// How deep includes and definitions may be nested. More is taken for a circle.
const DEEPEST: usize = 16;
/// The most work for one node, in lines and replacements.
const MOST_STEPS: usize = 200_000;
/// The longest line after its replacements, in bytes.
const LONGEST: usize = 1 << 16;
const INCLUDES: [&str; 6] = [
    "include", "includer", "includem", "includew", "includeb", "includea",
];

/// A file that was read.
pub(super) struct File {
    /// Where it is on this machine.
    pub(super) path: PathBuf,
    /// Its directory on its node.
    pub(super) directory: PathBuf,
    pub(super) text: String,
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
    main: &File,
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
        result: Expanded::default(),
    };
    if let Err(text) = expander.file(main, 0) {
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
    result: Expanded,
}

/// These return an error if the reading cannot go on.
impl Expander<'_, '_> {
    fn file(&mut self, file: &File, depth: usize) -> Result<(), String> {
        self.result.files.push(file.path.clone());
        let path: Rc<Path> = file.path.as_path().into();
        let text = file.text.replace("\r\n", "\n");
        let mut lines = (1..).zip(text.split(['\n', '\r']).map(without_comment));
        while let Some((line, text)) = lines.next() {
            let mut text = text.to_owned();
            let is_definition = text
                .split_whitespace()
                .take(2)
                .any(|w| definition(w).is_some());
            while is_definition && text.ends_with('\\') {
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
        self.steps += 1;
        if depth > DEEPEST || self.steps > MOST_STEPS {
            return Err(endless(place));
        }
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
        let mut is_changed = false;
        while let Some(replaced) = self.replace_one(&text, from) {
            (text, is_changed) = (replaced, true);
            self.steps += 1;
            if self.steps > MOST_STEPS || text.len() > LONGEST {
                return Err(endless(place));
            }
            // The later lines of a definition may depend on definitions in the earlier ones.
            if text.contains('\n') {
                break;
            }
        }
        if is_changed {
            let mut lines = text.lines();
            return lines.try_for_each(|line| self.line(line, place, from, depth + 1));
        }
        if INCLUDES.contains(&first) {
            return self.include(rest.trim().trim_matches('"'), place, from, depth);
        }
        self.result.lines.push((place.clone(), text));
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
        match (self.include)(pattern, from) {
            Err(why) => self.report.wrong(format!("{subject}: {why}")),
            Ok(files) if !files.is_empty() => {
                return files.iter().try_for_each(|file| self.file(file, depth + 1));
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
            let (name, after) = match after.strip_prefix('{') {
                Some(inside) => inside.split_once('}')?,
                None => after.split_at(after.find(char::is_whitespace).unwrap_or(after.len())),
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
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    (is_name && !name.is_empty()).then_some((name, value))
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
