//! The note on a quorum device in `corosync.conf`, whose vote people count on.

use super::{Problem, problems::problem};
use protocol::view::MemberView;
use transport::corosync::syntax;

/// Says if the text of a `corosync.conf` has a device, and no witness has taken its place.
pub(super) fn note(conf: &str, members: &[MemberView]) -> Option<Problem> {
    let mut settings = syntax::settings(conf, &mut Vec::new());
    settings.retain(|it| matches!(&*it.section, "quorum.device" | "quorum.device.net"));
    if settings.is_empty() || members.iter().any(|member| member.witness) {
        return None;
    }
    let host = settings.iter().rfind(|it| it.name == "host");
    let host = host.map_or("its host".to_owned(), |it| {
        it.value.escape_debug().to_string()
    });
    let nodes = members.iter().filter(|member| !member.is_remote()).count();
    let next = match nodes % 2 {
        0 => format!(
            "to give that machine a vote, install Systole on {host}, and run there what 'systole cluster token' prints here, with \
             --witness; then: systole cluster start"
        ),
        _ => "take it out of the file: a witness does not help an odd number of nodes; for the last node to go on, see \
              last-man-standing in docs/quorum.md"
            .to_owned(),
    };
    let mut what =
        format!("corosync.conf has a quorum device on {host}, but it has no vote in this cluster.");
    if nodes > 2
        && settings
            .iter()
            .any(|it| it.name == "algorithm" && it.value == "lms")
    {
        what += " With lms, it let a single node keep the quorum, which a witness cannot do.";
    }
    Some(problem(what, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_named_until_a_witness_has_joined() {
        let device = "quorum {\ndevice {\nmodel: net\nnet {\nhost: arbiter\n}\n}\n}";
        let said = |conf, witnesses: &[bool]| {
            let members = witnesses.iter().map(|&witness| MemberView {
                witness,
                ..MemberView::default()
            });
            note(conf, &Vec::from_iter(members)).map(|it| format!("{it:?}"))
        };
        let pair = said(device, &[false; 2]).unwrap();
        assert!(pair.contains("on arbiter, but it has no vote") && pair.contains("--witness"));
        assert!(said(device, &[false; 3]).unwrap().contains("odd number"));
        assert_eq!(said(device, &[false, false, true]), None);
        assert_eq!(said("quorum {\ntwo_node: 1\n}", &[false; 2]), None);
    }
}
