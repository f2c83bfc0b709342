//! The options of the cluster and its resources, from the table in `cib::options`.

use super::{
    markdown::{code, sentence, table},
    page,
};
use cib::options::{self, Kind, Setting};

#[test]
fn of_the_cluster() {
    let sections = [
        section("The cluster", options::CLUSTER),
        section("Nodes", options::NODE),
    ];
    page::check("cluster-options.md", &sections.concat());
}

#[test]
fn of_resources() {
    let sections = [
        section("Every resource", options::RESOURCE),
        section("Groups", options::GROUP),
        section("Clones", options::CLONE),
        section("Operations", options::OPERATION),
    ];
    page::check("resource-options.md", &sections.concat());
}

/// Returns a table of the options that have an effect, and another of those that have none.
pub(super) fn section(title: &str, options: &[Setting]) -> String {
    let effective = options
        .iter()
        .filter(|option| option.ignored_because.is_none());
    let ignored = options
        .iter()
        .filter_map(|option| Some([code(option.names()), sentence(option.ignored_because?)]));
    format!(
        "\n## {title}\n{}{}",
        table(["name", "value", "default", "meaning"], effective.map(row)),
        table(["accepted, but ignored", "because"], ignored)
    )
}

fn row(option: &Setting) -> [String; 4] {
    let value = match option.kind {
        Kind::OneOf(words) => code(words),
        other => other.name().replace('_', " "),
    };
    [
        code(option.names()),
        value,
        code([option.default]),
        sentence(option.about),
    ]
}
