//! The scores and capacities that a run records on request, in the order in which they were decided.

use std::{collections::BTreeMap, fmt, sync::Arc};

use cib::Element;

use crate::value::score;

/// The step to which the use of a capacity is ascribed.
const ASSIGNING: &str = "pcmk__assign_resource";

/// What a run has recorded. A part that was not requested is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// The scores for placement and promotion.
    pub scores: Vec<TraceLine>,
    /// The free capacity of the nodes, and what uses it.
    pub utilization: Vec<TraceLine>,
}

/// One recorded fact. It is displayed as `crm_simulate` prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceLine(pub(crate) Fact);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    /// The score of a resource for a node at a step of the placement.
    Allocation {
        step: &'static str,
        resource: String,
        node: String,
        score: i32,
    },
    /// The score of an instance for its promotion. An inactive instance has no node.
    Promotion {
        instance: String,
        node: Option<String>,
        score: i32,
    },
    /// What a node has free before or after the placement.
    Capacity {
        when: &'static str,
        node: String,
        amounts: BTreeMap<String, i64>,
    },
    /// What a resource takes from its node.
    Use {
        resource: String,
        node: String,
        amounts: Arc<BTreeMap<String, i64>>,
    },
}

impl TraceLine {
    /// Returns its element in the XML output of `crm_simulate`.
    #[must_use]
    pub fn to_xml(&self) -> Element {
        match &self.0 {
            Fact::Allocation {
                step,
                resource,
                node,
                score,
            } => Element::new("node_weight")
                .with_attr("function", *step)
                .with_attr("node", node)
                .with_attr("score", score::show(*score))
                .with_attr("id", resource),
            Fact::Promotion {
                instance,
                node,
                score,
            } => {
                let element = Element::new("promotion_score")
                    .with_attr("id", instance)
                    .with_attr("score", score::show(*score));
                match node {
                    Some(node) => element.with_attr("node", node),
                    None => element,
                }
            }
            Fact::Capacity {
                when,
                node,
                amounts,
            } => {
                let element = Element::new("capacity")
                    .with_attr("node", node)
                    .with_attr("comment", *when);
                with_amounts(element, amounts)
            }
            Fact::Use {
                resource,
                node,
                amounts,
            } => {
                let element = Element::new("utilization")
                    .with_attr("resource", resource)
                    .with_attr("node", node)
                    .with_attr("function", ASSIGNING);
                with_amounts(element, amounts)
            }
        }
    }
}

impl fmt::Display for TraceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Fact::Allocation {
                step,
                resource,
                node,
                score,
            } => {
                let score = score::show(*score);
                write!(f, "{step}: {resource} allocation score on {node}: {score}")
            }
            Fact::Promotion {
                instance,
                node,
                score,
            } => {
                let score = score::show(*score);
                match node {
                    Some(node) => write!(f, "{instance} promotion score on {node}: {score}"),
                    None => write!(f, "{instance} promotion score (inactive): {score}"),
                }
            }
            Fact::Capacity {
                when,
                node,
                amounts,
            } => {
                write!(f, "{when}: {node} capacity:")?;
                write_amounts(f, amounts)
            }
            Fact::Use {
                resource,
                node,
                amounts,
            } => {
                write!(f, "{ASSIGNING}: {resource} utilization on {node}:")?;
                write_amounts(f, amounts)
            }
        }
    }
}

fn with_amounts(element: Element, amounts: &BTreeMap<String, i64>) -> Element {
    amounts.iter().fold(element, |element, (name, amount)| {
        element.with_attr(name.as_str(), amount.to_string())
    })
}

fn write_amounts(f: &mut fmt::Formatter<'_>, amounts: &BTreeMap<String, i64>) -> fmt::Result {
    amounts
        .iter()
        .try_for_each(|(name, amount)| write!(f, " {name}={amount}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_looks_like_a_separator_stays_whole_in_xml() {
        let line = TraceLine(Fact::Use {
            resource: "vm:0".to_owned(),
            node: "2001:db8::1".to_owned(),
            amounts: Arc::new([("cpu".to_owned(), 2)].into()),
        });
        assert_eq!(
            line.to_string(),
            "pcmk__assign_resource: vm:0 utilization on 2001:db8::1: cpu=2"
        );
        assert_eq!(
            line.to_xml().to_xml_compact(),
            r#"<utilization resource="vm:0" node="2001:db8::1" function="pcmk__assign_resource" cpu="2"/>"#
        );
    }
}
