//! How much a configuration may hold. Tools refuse a file beyond these limits, and the cluster refuses a change that crosses one.
//!
//! The parser and the store do not know them: what a cluster has stored must always open.

pub mod instances;

use crate::{
    Element,
    schema::{Problem, Severity},
};

/// The most `<node>` elements.
pub const MAX_NODES: usize = 10_000;
/// The most `<primitive>` elements.
pub(crate) const MAX_RESOURCES: usize = 100_000;
/// The most primitives in all instances of clones and replicas of bundles together.
const MAX_ALL_INSTANCES: usize = 200_000;
/// The longest value of an attribute, in bytes.
pub(crate) const MAX_VALUE_BYTES: usize = 16 << 20;

/// Returns an error for each limit that a document, or a part of one, exceeds. The status is not looked at.
#[must_use]
pub fn check(document: &Element) -> Vec<Problem> {
    let parts = document.children().filter(|part| part.name() != "status");
    let inside = parts.flat_map(|part| std::iter::once(part).chain(part.descendants()));
    let (mut nodes, mut resources, mut problems) = (0, 0, Vec::new());
    for element in std::iter::once(document).chain(inside) {
        match element.name() {
            "node" => nodes += 1,
            "primitive" => resources += 1,
            _ => {}
        }
        for (name, _) in element.attrs().filter(|a| a.1.len() > MAX_VALUE_BYTES) {
            let limit = MAX_VALUE_BYTES >> 20;
            let text = format!("the attribute '{name}' is longer than the limit of {limit} MiB");
            problems.push(error(element, text, "keep its content in a file"));
        }
    }
    for (count, limit, what) in [
        (nodes, MAX_NODES, "nodes"),
        (resources, MAX_RESOURCES, "resources"),
        (
            instances::count(document),
            MAX_ALL_INSTANCES,
            "instances in its clones and bundles",
        ),
    ] {
        // The text has no count, so that an edit that removes some is not taken for a new error.
        if count > limit {
            let text = format!("it has more than the limit of {limit} {what}");
            problems.push(error(document, text, "divide them among several clusters"));
        }
    }
    problems
}

/// Estimates the memory that parsing a text takes, with room to write the document out again.
#[must_use]
pub fn memory_bytes(text: &[u8]) -> usize {
    const FOR_A_TAG: usize = 160;
    const FOR_AN_ATTRIBUTE: usize = 48;
    let of_chunk = |chunk: &[u8]| {
        // Counting in a byte lets the compiler use vector instructions.
        let count = |wanted| {
            chunk
                .iter()
                .fold(0, |n: u8, b| n.wrapping_add(u8::from(*b == wanted)))
        };
        let (tags, attributes) = (usize::from(count(b'<')), usize::from(count(b'=')));
        2 * chunk.len() + FOR_A_TAG * tags + FOR_AN_ATTRIBUTE * attributes
    };
    text.chunks(128)
        .map(of_chunk)
        .fold(0, usize::saturating_add)
}

fn error(at: &Element, text: String, expected: &str) -> Problem {
    Problem {
        line: at.line(),
        element: at.name().to_owned(),
        id: at
            .id()
            .filter(|id| id.len() <= MAX_VALUE_BYTES)
            .map(str::to_owned),
        severity: Severity::Error,
        text,
        expected: expected.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edit;

    fn document(section: &str, name: &str, count: usize) -> Element {
        let many = (0..count).map(|_| Element::new(name));
        let section = many.fold(Element::new(section), Element::with_child);
        let cib = Element::new("cib").with_attr("validate-with", "none");
        cib.with_child(Element::new("configuration").with_child(section))
    }

    fn texts(document: &Element) -> Vec<String> {
        check(document).into_iter().map(|p| p.text).collect()
    }

    #[test]
    fn the_limit_is_allowed_and_one_more_is_named() {
        for (section, name, limit) in [
            ("nodes", "node", MAX_NODES),
            ("resources", "primitive", MAX_RESOURCES),
        ] {
            assert!(check(&document(section, name, limit)).is_empty());
            assert_eq!(
                texts(&document(section, name, limit + 1)),
                [format!("it has more than the limit of {limit} {section}")]
            );
        }
        let pair = |bytes| Element::new("nvpair").with_attr("value", "x".repeat(bytes));
        assert!(check(&pair(MAX_VALUE_BYTES)).is_empty());
        assert_eq!(
            texts(&pair(MAX_VALUE_BYTES + 1)),
            ["the attribute 'value' is longer than the limit of 16 MiB"]
        );
    }

    #[test]
    fn the_instances_of_all_clones_count_together() {
        let with = |clones: usize| {
            let clone = |n| {
                format!(
                    r#"<clone id="c{n}"><meta_attributes><nvpair name="clone-max" value="2000"/></meta_attributes><primitive/></clone>"#
                )
            };
            let all = String::from_iter((0..clones).map(clone));
            let text = format!(
                r#"<cib validate-with="none"><configuration><resources>{all}</resources></configuration></cib>"#
            );
            Element::parse(&text).unwrap()
        };
        assert!(check(&with(100)).is_empty());
        let refused = edit::checked(&with(100), with(101))
            .unwrap_err()
            .to_string();
        assert!(
            refused.contains("the limit of 200000 instances"),
            "{refused}"
        );
        assert!(edit::checked(&with(102), with(101)).is_ok());
    }

    #[test]
    fn an_edit_may_not_cross_a_limit_but_may_lead_back() {
        let with = |more| document("nodes", "node", MAX_NODES + more);
        let refused = edit::checked(&with(0), with(1)).unwrap_err().to_string();
        assert!(refused.contains("the limit of 10000 nodes"), "{refused}");
        assert!(edit::checked(&with(2), with(1)).is_ok());
    }
}
