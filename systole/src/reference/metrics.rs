//! The metrics, from the code that writes them. A scrape would need a running cluster in which every series has a sample.

use super::{
    markdown::{code, sentence, table},
    page, source,
};
use std::collections::BTreeSet;

/// The beginning of every name.
const PREFIX: &str = "systole_";

#[test]
fn are_current() {
    let text = ["gather", "copies"]
        .map(|name| source::read(format!("crmd/src/metrics/{name}.rs")))
        .concat();
    let mut rows: Vec<_> = text
        .split(&format!("\"{PREFIX}"))
        .skip(1)
        .map(row)
        .collect();
    rows.sort();
    page::check(
        "metrics.md",
        &table(["metric", "type", "labels", "meaning"], rows),
    );
}

/// Reads the code from one metric's name up to the next metric, or the end of the function.
fn row(text: &str) -> [String; 4] {
    let text = text.split("\n}").next().unwrap();
    let [[name, kind, help]] =
        source::matches::<3>(r#"^(\w+)",\s*(?:Kind::)?(\w*),?\s*"(.+?)""#, text)[..]
    else {
        panic!("expected the name, kind and help of a metric: {text}");
    };
    // Histograms have a method of their own, which takes no kind.
    let kind = if kind.is_empty() { "histogram" } else { kind };
    let lists = source::matches::<1>(r"(?:&|labels = )\[([^\]]*)\]", text)
        .concat()
        .concat();
    let labels = BTreeSet::from_iter(source::matches::<1>(r#"\("(\w+)","#, &lists).concat());
    [
        code([format!("{PREFIX}{name}")]),
        kind.to_lowercase(),
        code(labels),
        sentence(help),
    ]
}
