//! Decides whether the host of Corosync's quorum device becomes a witness.

use super::{
    found::Found,
    nodes::{Member, Resolver},
    report::Fate,
};
use protocol::electorate::Majority;
use std::net::IpAddr;

/// The machine that joins with `--witness`.
#[derive(Debug)]
pub(super) struct Witness {
    /// What people call it.
    pub(super) host: String,
    pub(super) address: Option<IpAddr>,
}

/// Reports on the quorum device, and returns the witness that takes its place.
pub(super) fn of(
    found: &mut Found,
    members: &[Member],
    resolver: &Resolver<'_>,
) -> Option<Witness> {
    if found.quorum_device.is_empty() {
        return None;
    }
    // The members call a witness over their first link.
    let first_link = members.iter().find_map(|it| *it.addresses.first()?);
    let host = found.quorum_host.as_deref();
    let address = host.and_then(|it| resolver.address(it, first_link.map(|ip| ip.is_ipv6())));
    let is_member = |it: &Member| address.is_some() && it.addresses.contains(&address);
    let fate = if members.iter().any(is_member) {
        (
            Fate::Open,
            "the quorum device runs on a node, which has one vote; a witness needs a machine of its own (docs/two-nodes.md)",
        )
    } else if members.len() % 2 == 1 {
        (
            Fate::Open,
            "left out, because the one vote of a witness does not help an odd number of nodes; for the last node to go on, see \
             last-man-standing (docs/quorum.md)",
        )
    } else {
        (
            Fate::Changed,
            "the host of the quorum device becomes a witness, which has one vote and runs no resources",
        )
    };
    let has_witness = fate.0 == Fate::Changed;
    let voters = members.len() + usize::from(has_witness);
    let needed = Majority::of(voters).needed() - usize::from(has_witness);
    let lost = found.quorum_for_last_node.as_ref().filter(|_| needed > 1);
    let why = format!(
        "the device let a single node keep the quorum, and a witness cannot, because it has only one vote: {needed} of the {} nodes must \
         run now. With last-man-standing=true, the last node goes on if the others stop or fail one after the other (docs/quorum.md)",
        members.len()
    );
    for setting in &found.quorum_device {
        match Some(setting) == lost {
            true => found.report.about(setting, (Fate::Open, &why)),
            false => found.report.about(setting, fate),
        }
    }
    has_witness.then(|| Witness {
        host: host.unwrap_or("its host").to_owned(),
        address,
    })
}
