//! Parsers for options that name a file for a report. A slip in that name must not destroy anything, so a report only replaces
//! another of its kind.

use std::path::PathBuf;

/// Returns the parser for a JSON report, which is recognised by this field.
pub fn json(field: &'static str) -> impl Fn(&str) -> Result<PathBuf, String> + Clone {
    move |name| {
        replaceable(name, |old| {
            serde_json::from_str::<serde_json::Value>(old).is_ok_and(|old| old.get(field).is_some())
        })
    }
}

/// Parses the name of a JUnit report.
///
/// # Errors
/// A file of another kind has that name.
pub fn junit(name: &str) -> Result<PathBuf, String> {
    replaceable(name, |old| {
        cib::Element::parse(old).is_ok_and(|old| matches!(old.name(), "testsuite" | "testsuites"))
    })
}

fn replaceable(name: &str, is_report: impl Fn(&str) -> bool) -> Result<PathBuf, String> {
    let file = PathBuf::from(name);
    let is_stream = ["/dev/stdout", "/dev/stderr", "/dev/fd"]
        .iter()
        .any(|stream| file.starts_with(stream));
    let is_dispensable = |old: String| old.trim().is_empty() || is_report(&old);
    match is_stream || !file.is_file() || cib::store::read_text(&file).is_ok_and(is_dispensable) {
        true => Ok(file),
        false => Err("this file exists and is not such a report: choose another name".to_owned()),
    }
}
