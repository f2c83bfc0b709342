//! Finds the services that end the declaration that a cluster needs no fencing.

use super::advice::problem;
use crate::waiver::{self, Obstacle, Waiver};
use cib::{Element, schema::Problem};
use scheduler::view::View;

/// Returns a risk for each such service.
pub(super) fn find(document: &Element, now_s: i64) -> Vec<Problem> {
    // Reading a large document takes a while.
    if Waiver::find(document).is_none() {
        return Vec::new();
    }
    let lapses = waiver::lapses(document, &View::of_status(document, now_s));
    lapses.iter().map(|it| risk(document, it)).collect()
}

fn risk(document: &Element, obstacle: &Obstacle) -> Problem {
    let service = obstacle.service();
    let text = format!(
        "{obstacle}: the declaration that this cluster needs no fencing lapses, and the missing fencing is a problem again"
    );
    let remedy = match obstacle.is_only_undeclared() {
        true => format!(
            "set up fencing (systole fence setup); or, if {service} has no data, declare that once it is configured: systole fence waive"
        ),
        false => "set up fencing: systole fence setup".to_owned(),
    };
    problem(document.find_id(service).unwrap_or(document), text, remedy)
}
