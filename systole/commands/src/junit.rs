//! Reports as JUnit XML.

use cib::Element;

/// Returns a test case. It has passed unless its `outcome` says otherwise.
pub(crate) fn case(class: &str, name: &str, outcome: Option<Element>) -> Element {
    let case = Element::new("testcase")
        .with_attr("classname", class)
        .with_attr("name", name);
    outcome.into_iter().fold(case, Element::with_child)
}

/// Returns the outcome of a case that has failed.
pub(crate) fn failure(message: &str) -> Element {
    Element::new("failure").with_attr("message", message)
}

/// Returns a suite that counts its cases and their failures.
pub(crate) fn suite(name: &str, cases: Vec<Element>) -> Element {
    let failures = cases.iter().filter_map(|case| case.child("failure"));
    let suite = Element::new("testsuite")
        .with_attr("name", name)
        .with_attr("tests", cases.len().to_string())
        .with_attr("failures", failures.count().to_string());
    cases.into_iter().fold(suite, Element::with_child)
}
