//! Says where the clients of an address would not notice that it has moved.

use super::problems::{Problem, problem};
use scheduler::view::View;

pub(super) fn notes(view: &View) -> Vec<Problem> {
    let lacks = view.nodes.iter().filter_map(|node| {
        let mut attributes = node.attributes.iter();
        let lack = attributes.find(|it| it.name == connections::LACK)?;
        Some(problem(
            format!(
                "Clients may not notice that an address has left {}, which {}.",
                node.name, lack.value
            ),
            "boot a kernel that has this, or give the clients short TCP keepalives",
        ))
    });
    lacks.collect()
}
