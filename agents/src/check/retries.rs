//! Decides when the other nodes are tried again after a check has failed on all of them.
//!
//! The number of retries so far is the value of the nodes' attribute [`super::FAILED`], because the service moves between them.

use cib::data::Keeps;
use scheduler::view::{Kind, ResourceIndex, View};
use std::time::Duration;

/// The value of the attribute before the first retry.
const NONE_YET: &str = "true";
/// The pause grows no further. A longer first pause stays as it is.
const LONGEST_PAUSE: Duration = Duration::from_secs(30 * 60);

/// The number of retries that these values of the attribute tell of.
pub(super) fn count<'v>(values: impl IntoIterator<Item = &'v str>) -> u32 {
    let numbers = values.into_iter().filter_map(|value| value.parse().ok());
    numbers.max().unwrap_or(0)
}

pub(super) fn value(count: u32) -> String {
    match count {
        0 => NONE_YET.to_owned(),
        _ => count.to_string(),
    }
}

pub(super) fn pause(first: Duration, count: u32) -> Duration {
    let grown = first.saturating_mul(2_u32.saturating_pow(count));
    grown.min(LONGEST_PAUSE).max(first)
}

/// Whether a move of this server would move something that is known to keep data. Every start of that is a risk.
pub(super) fn moves_data(view: &View, server: ResourceIndex) -> bool {
    let stays = |top: &ResourceIndex| {
        let resource = view.resources.get(*top);
        resource.is_some_and(|it| it.kind == Kind::Clone && !it.promotable)
    };
    let (mut moved, mut next) = (vec![view.top_of(server)], 0);
    while let Some(&top) = moved.get(next) {
        for bond in view.colocations.iter().filter(|it| it.score > 0) {
            let both = [bond.dependent, bond.primary].map(|it| view.top_of(it));
            let new = both.iter().find(|it| !moved.contains(it) && !stays(it));
            moved.extend(new.filter(|_| both.contains(&top)));
        }
        next += 1;
    }
    let parts = moved.into_iter().flat_map(|top| view.primitives(top));
    let mut parts = parts.filter_map(|at| view.resources.get(at));
    parts.any(|it| it.in_promotable || Keeps::of(&it.agent) == Keeps::Data)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cib::Element;

    #[test]
    fn the_pauses_double_up_to_half_an_hour() {
        let first = Duration::from_secs(30);
        let after = |values: &[&str]| pause(first, count(values.iter().copied())).as_secs();
        assert_eq!(after(&[&value(0)]), 30);
        assert_eq!(after(&[&value(0), &value(2)]), 120);
        assert_eq!(after(&["4000000000"]), 1_800);
    }

    #[test]
    fn data_counts_in_the_service_and_in_what_moves_with_it() {
        let unit =
            |id: &str, name: &str| format!("<primitive id='{id}' class='systemd' type='{name}'/>");
        let bond = "<rsc_colocation id='c' rsc='db' with-rsc='g' score='INFINITY'/>";
        for (member, constraints, expected) in [
            ("app", "", false),
            ("mariadb", "", true),
            ("app", bond, true),
        ] {
            let text = format!(
                "<cib><configuration><resources><group id='g'>{}{}</group>{}</resources><constraints>{constraints}</constraints></configuration></cib>",
                unit("member", member),
                unit("web", "haproxy"),
                unit("db", "postgresql"),
            );
            let view = View::of(&Element::parse(&text).unwrap(), 0);
            assert_eq!(
                moves_data(&view, view.find("web").unwrap()),
                expected,
                "{text}"
            );
        }
    }
}
