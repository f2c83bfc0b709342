//! Finds and reads the files of a node, which are usually in a copy of its `/etc/keepalived`.

use super::lines::File;
use crate::migrate::installation::KEEPALIVED as CONF;
use cib::store::{Includes, MAX_INCLUDES};
use client::{Failure, exit};
use ocf_agents::script::obstacles;
use std::path::{Component, Path, PathBuf};

const DIRECTORY: &str = "/etc/keepalived";
/// The most patterns that the braces of one `include` may stand for.
const MOST_PATTERNS: usize = 1000;

/// A node and its files, as the user has named them.
#[derive(Clone, Debug)]
pub(in crate::migrate) struct Given {
    pub(super) name: String,
    /// What the conditions `@ID` in its files are compared with.
    pub(super) config_id: String,
    /// Its main file, or a directory with that file.
    path: PathBuf,
}

/// Parses `NODE[@ID]=PATH`.
pub(in crate::migrate) fn given(text: &str) -> Result<Given, String> {
    let is_whole = |(node, path): &(&str, &str)| !node.is_empty() && !path.is_empty();
    let (node, path) = text.split_once('=').filter(is_whole).ok_or(
        "expected the host name of a node and its file or directory, such as alpha=/etc/keepalived",
    )?;
    Ok(Given::new(node, path.into()))
}

/// The installation below a directory, as the only node.
pub(in crate::migrate) fn of_this_node(root: &Path) -> Given {
    let written = cib::store::read_text(root.join("etc/hostname")).unwrap_or_default();
    let name = written.split_whitespace().next().unwrap_or("this-node");
    Given::new(name, root.join(CONF))
}

impl Given {
    fn new(node: &str, path: PathBuf) -> Self {
        let short = node.split('.').next().unwrap_or(node);
        let (name, config_id) = node.split_once('@').unwrap_or((node, short));
        Self {
            name: name.to_owned(),
            config_id: config_id.to_owned(),
            path,
        }
    }

    fn main_path(&self) -> PathBuf {
        match (self.path.is_dir(), self.path.join(CONF).exists()) {
            (true, true) => self.path.join(CONF),
            (true, false) => self.path.join("keepalived.conf"),
            (false, _) => self.path.clone(),
        }
    }

    /// Returns the main file and its text. A file that the user has named may be a pipe.
    pub(super) fn main(&self) -> Result<(File, String), Failure> {
        let (path, directory) = (self.main_path(), DIRECTORY.into());
        let file = File { path, directory };
        let text = file.text(|path| match path == self.path {
            true => cib::store::read_text(path),
            false => Includes::default().read_text(path),
        });
        Ok((
            file,
            text.map_err(|text| Failure::new(exit::NO_INPUT, text))?,
        ))
    }

    /// Returns the files that an `include` names. `from` is the directory of the including file on the node.
    pub(super) fn included(&self, pattern: &str, from: &Path) -> Result<Vec<File>, String> {
        let mut files = Vec::new();
        for pattern in alternatives(pattern)? {
            let wanted = normal(&from.join(pattern));
            let (copy, original) = self.copy_of(&wanted)?;
            let below = wanted.strip_prefix(original).unwrap_or(&wanted);
            let escaped = glob::Pattern::escape(&copy.to_string_lossy());
            let options = glob::MatchOptions {
                require_literal_leading_dot: true,
                ..glob::MatchOptions::new()
            };
            let paths =
                glob::glob_with(&Path::new(&escaped).join(below).to_string_lossy(), options);
            for path in paths.map_err(|error| error.msg)? {
                let path = path.map_err(|error| error.to_string())?;
                let on_node = Path::new(original).join(path.strip_prefix(&copy).unwrap_or(&path));
                if let Some(directory) = on_node.parent().filter(|_| !path.is_dir()) {
                    let directory = directory.to_owned();
                    files.push(File { path, directory });
                }
                if files.len() > MAX_INCLUDES {
                    return Err(format!(
                        "it matches more than the limit of {MAX_INCLUDES} files"
                    ));
                }
            }
        }
        Ok(files)
    }

    /// Returns the text of a file of the node, if the copy has it.
    pub(super) fn text_of(&self, file: &Path) -> Option<String> {
        let file = normal(file);
        let (copy, original) = self.copy_of(&file).ok()?;
        obstacles::text_of(&copy.join(file.strip_prefix(original).ok()?))
    }

    /// Returns the directory here in which to look for a path of the node, and the node's directory of which it is a copy.
    fn copy_of(&self, wanted: &Path) -> Result<(PathBuf, &'static str), String> {
        let main = self.main_path();
        let levels = Path::new(CONF).components().count();
        let (copy, original) = match wanted.starts_with(DIRECTORY) {
            true => (main.parent(), DIRECTORY),
            false => (
                main.ancestors()
                    .nth(levels)
                    .filter(|_| main.ends_with(CONF)),
                "/",
            ),
        };
        let copy = copy.ok_or(format!(
            "it is outside {DIRECTORY}: copy the files of {} below a directory that stands for its /, and name that directory",
            self.name
        ))?;
        Ok((copy.strip_prefix(".").unwrap_or(copy).to_owned(), original))
    }
}

/// Resolves `..` without asking the file system, because the path is one of another machine.
fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => drop(normal.pop()),
            other => normal.push(other),
        }
    }
    normal
}

/// Expands braces as a shell does: `{a,b}.conf` stands for `a.conf` and `b.conf`.
fn alternatives(pattern: &str) -> Result<Vec<String>, String> {
    let (mut open, mut done) = (vec![pattern.to_owned()], Vec::new());
    while let Some(pattern) = open.pop() {
        let innermost = pattern
            .split_once('}')
            .and_then(|(before, tail)| Some((before.rsplit_once('{')?, tail)));
        match innermost {
            Some(((head, list), tail)) => {
                open.extend(list.rsplit(',').map(|one| format!("{head}{one}{tail}")));
            }
            None => done.push(pattern),
        }
        if open.len() + done.len() > MOST_PATTERNS {
            return Err("its braces stand for too many files".to_owned());
        }
    }
    let mut seen = std::collections::BTreeSet::new();
    done.retain(|pattern| seen.insert(pattern.clone()));
    Ok(done)
}
