//! A page of the reference: an introduction that is edited in place, a marker, and the generated tables.

use super::source;
use expect_test::expect_file;

const MARKER: &str =
    "<!-- The rest of this page is generated from the code: see CONTRIBUTING.md. -->\n";

/// Compares the generated part of a page with what it should be.
pub(super) fn check(name: &str, generated: &str) {
    let path = source::path("docs/reference").join(name);
    let page = source::read(&path);
    let Some((introduction, _)) = page.split_once(MARKER) else {
        panic!("{name} lacks the line {MARKER}");
    };
    expect_file![path].assert_eq(&format!("{introduction}{MARKER}{generated}"));
}
