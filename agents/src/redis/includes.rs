//! Finds and reads the files that a name in the configuration of Redis stands for.

use crate::programs::Owner;
use cib::store::{Includes, MAX_INCLUDES};
use glob::{GlobResult, MatchOptions, Pattern};
use std::{
    io,
    path::{Path, PathBuf},
};

/// As in the shell, a wildcard matches neither a slash nor the dot of a hidden file.
const AS_IN_THE_SHELL: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// Returns the text of a file, or of each that a name with wildcards matches, or why it cannot be read. The server's user may say
/// which files those are, so they are read with that user's rights.
pub(super) fn texts_of(
    name: &Path,
    owner: Option<&Owner>,
    includes: &mut Includes,
) -> Vec<Result<String, String>> {
    let cannot =
        |file: &Path, error: &io::Error| format!("cannot read {}: {error}", file.display());
    let found = match owner.map_or_else(|| matches(name), |it| it.run(|| matches(name))) {
        Ok(found) => found,
        Err(error) => return vec![Err(cannot(name, &error))],
    };
    let texts = found.into_iter().map(|file| {
        let file = file.map_err(|folder| cannot(folder.path(), folder.error()))?;
        let text = match owner.map(|it| it.run(|| includes.read_bytes(&file))) {
            Some(bytes) => bytes.map(|it| String::from_utf8_lossy(&it).into_owned()),
            None => includes.read_text(&file),
        };
        text.map_err(|error| cannot(&file, &error))
    });
    texts.collect()
}

/// The files in the order in which the server reads them, after the folders that cannot be searched.
fn matches(name: &Path) -> io::Result<Vec<GlobResult>> {
    let has_wildcard = |text: &&str| text.contains(['*', '?', '[']) && !name.exists();
    let plain = PathBuf::from_iter(name.components());
    let Some(text) = plain.to_str().filter(has_wildcard) else {
        return Ok(vec![Ok(name.to_owned())]);
    };
    // The server uses glob(3), which has no `**`, and two ways to negate a set.
    let mut text = text.replace("[^", "[!");
    while text.contains("**") {
        text = text.replace("**", "*");
    }
    if text.contains('\\') || text.contains("[:") {
        let unknown = "a pattern can have no backslash and no character class";
        return Err(io::Error::other(unknown));
    }
    let pattern = Pattern::new(&text).map_err(io::Error::other)?;
    // Given these options, the search itself would panic at a name that is not UTF-8.
    let is_other = |it: &PathBuf| it.is_dir() || !pattern.matches_path_with(it, AS_IN_THE_SHELL);
    let all = glob::glob(&text).map_err(io::Error::other)?;
    let all = all.filter(|it| !it.as_ref().is_ok_and(is_other));
    let mut found = Vec::from_iter(all.take(MAX_INCLUDES + 1));
    if found.len() > MAX_INCLUDES {
        let text = format!("it matches more than the limit of {MAX_INCLUDES} files");
        return Err(io::Error::other(text));
    }
    found.sort_by_key(|it| it.as_ref().ok().map(|file| file.as_os_str().to_owned()));
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn wildcards_are_those_of_the_shell() {
        let folder = tempfile::tempdir().unwrap();
        for name in [
            "a/2.conf",
            "a/1.conf",
            "a/.3.conf",
            "a/1.conf.old",
            "b/1.conf",
        ] {
            let file = folder.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, name).unwrap();
        }
        let text_of = |name| {
            let texts =
                texts_of(&folder.path().join(name), None, &mut Includes::default()).into_iter();
            texts.collect::<Result<Vec<_>, _>>().map(|it| it.join("\n"))
        };
        for (pattern, expected) in [
            ("*", ""),
            ("a/*.conf", "a/1.conf\na/2.conf"),
            ("./a//**.conf", "a/1.conf\na/2.conf"),
            ("*/1.conf", "a/1.conf\nb/1.conf"),
            ("b/../b/?.c*f", "b/1.conf"),
            ("a/[^1].conf", "a/2.conf"),
            ("a/.*.conf", "a/.3.conf"),
            ("missing/*.conf", ""),
        ] {
            assert_eq!(text_of(pattern).as_deref(), Ok(expected), "{pattern}");
        }
        for name in ["a/missing.conf", "a/[[:digit:]].conf"] {
            let error = text_of(name).unwrap_err();
            assert!(error.contains(name), "{error}");
        }
    }
}
