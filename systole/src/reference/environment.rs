//! Checks that the page of environment variables is complete. The code has no description of them, so the page is not generated.
//!
//! A name often reaches `env::var` through a list or a closure. So in a file that reads the environment, every string that looks like
//! the name of a variable counts as one.

use super::source;
use std::collections::BTreeSet;

/// The ways to read the environment: directly, through an import, through a library, and through clap.
const READS: [&str; 5] = ["env::var", "env::{", "from_env(", " env = ", "(env = "];

#[test]
fn every_variable_is_described() {
    let page = source::read("docs/reference/environment.md");
    let sources = source::below("");
    let mut names = variables(&sources);
    assert!(names.contains(transport::config::PATH_VARIABLE));
    // A name that ends in an underscore is a prefix.
    names.retain(|name| {
        !page.contains(&format!("`{name}`")) && !page.contains(&format!("`{name}*`"))
    });
    assert!(
        names.is_empty(),
        "docs/reference/environment.md lacks {names:?}"
    );
}

#[test]
fn every_way_of_reading_is_noticed() {
    let sources = [
        r#"std::env::var("lower_case")"#,
        r#"["IN_A_LIST"].map(env::var_os)"#,
        r#"#[arg(value_name = "DIR", env = "BY_CLAP")]"#,
        r#"env::var_os(other::NAME)"#,
        r#"const NAME: &str = "ELSEWHERE"; const WORD: &str = "UNREAD";"#,
    ]
    .map(str::to_owned);
    assert_eq!(
        variables(&sources),
        ["BY_CLAP", "ELSEWHERE", "IN_A_LIST", "lower_case"].into()
    );
}

fn variables(sources: &[String]) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for text in sources
        .iter()
        .filter(|text| READS.iter().any(|read| text.contains(read)))
    {
        names.extend(source::matches::<1>(r#"\bvar(?:_os)?\(\s*"(\w+)"#, text).concat());
        for [constant] in source::matches::<1>(
            r"(?:\bvar\(|\bvar_os\(|\benv = )(?:\w+::)*([A-Z_]+)\b",
            text,
        ) {
            let definition = format!("const {constant}: &str = \"");
            let mut own_first = [text].into_iter().chain(sources);
            names.extend(
                own_first.find_map(|text| text.split_once(&definition)?.1.split('"').next()),
            );
        }
        for [placeholder, name] in
            source::matches::<2>(r#"(value_name = |)"([A-Z][A-Z0-9]+(?:_\w*)?)["{]"#, text)
        {
            if placeholder.is_empty() && !is_lookalike(name) {
                names.insert(name);
            }
        }
    }
    names
}

/// Whether a string only looks like a variable that the running program uses.
fn is_lookalike(name: &str) -> bool {
    name.starts_with("CARGO_") || name.starts_with("CRM_meta_") || ["OCF", "README"].contains(&name)
}
