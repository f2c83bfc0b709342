//! Predicts the scores that our agents for databases give to the address for readers once another copy has been promoted.

use crate::successors::set_attribute;
use cib::{
    Element,
    agents::{Agent, Capability},
};
use replication::readers::{self, ATTRIBUTE, Copy};
use scheduler::view::{Role, View};

/// Gives each copy that has such a score the one for its role in this document.
pub(crate) fn follow_roles(cib: &mut Element, now_s: i64) {
    let is_score = |it: &Element| {
        it.attr("name")
            .is_some_and(|name| name.ends_with(ATTRIBUTE))
    };
    // Reading a large document takes a while.
    if !cib
        .child("status")
        .is_some_and(|it| it.descendants().any(is_score))
    {
        return;
    }
    let view = View::of_status(cib, now_s);
    let copies = view
        .resources
        .iter()
        .filter(|it| Agent::named(&it.agent).has(Capability::ReportsCopies));
    for copy in copies {
        let name = format!("{}{ATTRIBUTE}", copy.name);
        let score = readers::score(match copy.role {
            Role::Promoted => Copy::Primary,
            // A copy that has a score is up to date.
            _ => Copy::Standby { lag_bytes: 0 },
        });
        for node in copy.running_on.iter().filter_map(|at| view.nodes.get(*at)) {
            if node
                .attributes
                .iter()
                .any(|it| it.name == name && Some(&*it.value) != score)
            {
                set_attribute(cib, &node.name, &name, score);
            }
        }
    }
}
