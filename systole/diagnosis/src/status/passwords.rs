//! Names the passwords that are in the configuration.

use super::problems::{Problem, problem};
use crate::passwords;
use cib::Element;

/// The most parameters that are named.
const NAMED: usize = 3;

/// Returns a problem if a user with restricted rights can read a password, and otherwise a note. Every other reader has the rights of root.
pub(super) fn problem_or_note(cib: &Element) -> (Option<Problem>, Option<Problem>) {
    let all = passwords::in_clear(cib);
    let Some(first) = all.first() else {
        return (None, None);
    };
    let names = all.iter().take(NAMED);
    let mut names = Vec::from_iter(names.map(|it| format!("{} of {}", it.name, it.owner_id())));
    names.extend((all.len() > NAMED).then(|| format!("{} more", all.len() - NAMED)));
    let what = format!(
        "The configuration has secrets in clear text ({})",
        names.join(", ")
    );
    let next = format!(
        "move each into a file, which restarts a resource, and then change the secret: {}",
        first.stash_command()
    );
    match passwords::restricted_reader(cib, &all) {
        Some(reader) => {
            let what = format!("{what}, and the access control lists let {reader} read them.");
            (Some(problem(what, next)), None)
        }
        None => (None, Some(problem(format!("{what}."), next))),
    }
}
