//! Judges whether some machines can form one cluster. It only compares what they have reported.

use super::remote::Facts;
use std::{collections::BTreeSet, net::IpAddr, ops::RangeInclusive};

/// By how much the clocks of two nodes may differ.
const CLOCK_TOLERANCE_MS: i64 = 5_000;

/// What is known about a machine before anything is changed.
pub(super) struct Machine {
    pub(super) facts: Facts,
    pub(super) is_witness: bool,
    /// How far its clock is ahead of this machine's. It is a range because the answer takes time.
    pub(super) clock_offset_ms: RangeInclusive<i64>,
}

/// Returns the reasons not to go on. For each machine, only the first one that it does not fit is named.
pub(super) fn problems(machines: &[&Machine]) -> Vec<String> {
    let mut all = Vec::new();
    for (index, machine) in machines.iter().enumerate() {
        let mut earlier = machines[..index]
            .iter()
            .map(|other| mismatches(machine, other));
        let mismatches = earlier.find(|found| !found.is_empty()).unwrap_or_default();
        let found = machine.facts.problems.iter().chain(&mismatches);
        all.extend(found.map(|problem| format!("{}: {problem}", machine.facts.node)));
    }
    all
}

/// Returns a problem for each member of the cluster that is not among the machines.
pub(super) fn members_left_out(machines: &[&Machine]) -> Vec<String> {
    // A stopped node may not have heard of a removal, so a member counts only if every list has it.
    let is_any_running = machines.iter().any(|m| m.facts.is_running);
    let informed = machines
        .iter()
        .filter(|m| m.facts.is_running == is_any_running);
    let lists = informed
        .map(|m| m.facts.members.clone())
        .filter(|list| !list.is_empty());
    let members = lists.reduce(|a, b| &a & &b).unwrap_or_default().into_iter();
    members
        .filter(|name| machines.iter().all(|m| m.facts.node != *name))
        .map(|name| format!("{name}: it is a member too; name it, or remove it with `systole cluster leave --node {name}`"))
        .collect()
}

pub(super) fn warnings(machines: &[&Machine]) -> Vec<String> {
    let facts = || machines.iter().map(|machine| &machine.facts);
    let mut all: Vec<String> = facts()
        .filter(|facts| facts.stays_down_at_boot)
        .map(|facts| {
            format!(
                "{}: the cluster will not start at boot; run `systemctl enable systole` there",
                facts.node
            )
        })
        .collect();
    if facts()
        .map(|facts| &facts.version)
        .collect::<BTreeSet<_>>()
        .len()
        > 1
    {
        let builds: Vec<String> = facts()
            .map(|facts| format!("{} has {}", facts.node, facts.version))
            .collect();
        all.push(format!(
            "the programs are built from different commits: {}",
            builds.join(", ")
        ));
    }
    all
}

fn mismatches(machine: &Machine, other: &Machine) -> Vec<String> {
    let (own, theirs, name) = (&machine.facts, &other.facts, &other.facts.node);
    let mut found = Vec::new();
    if own.node.eq_ignore_ascii_case(name) {
        found.push("two machines have this name".to_owned());
    }
    if let Some(shared) = own
        .sockets()
        .find(|socket| theirs.sockets().any(|s| s == *socket))
    {
        found.push(format!(
            "{name} has the address {} too; choose others with addr=",
            shared.ip()
        ));
    }
    let is_other_family = |(a, b): (&IpAddr, &IpAddr)| a.is_ipv4() != b.is_ipv4();
    // A witness often has only the first network.
    let is_short =
        own.addresses.len() != theirs.addresses.len() && !machine.is_witness && !other.is_witness;
    match (&own.cluster_id, &theirs.cluster_id) {
        (Some(a), Some(b)) if a != b => found.push(format!(
            "it belongs to another cluster (id {a}) than {name} (id {b}); run `systole cluster leave` on the one that is wrong"
        )),
        (Some(_), Some(_)) => {}
        _ if is_short || own.addresses.iter().zip(&theirs.addresses).any(is_other_family) => found.push(format!(
            "its links do not match those of {name}; give each node one addr= for each network, in the same order"
        )),
        _ => {}
    }
    for (early, late, word) in [(machine, other, "ahead of"), (other, machine, "behind")] {
        let at_least_ms = early
            .clock_offset_ms
            .start()
            .saturating_sub(*late.clock_offset_ms.end());
        if at_least_ms > CLOCK_TOLERANCE_MS {
            let seconds = at_least_ms.saturating_add(500) / 1_000;
            found.push(format!("its clock is {seconds} s {word} that of {name}; synchronise them, for example with chrony"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(node: &str, number: u8) -> Machine {
        let facts = Facts {
            node: node.to_owned(),
            addresses: vec![[192, 0, 2, number].into()],
            ..Facts::default()
        };
        Machine {
            facts,
            is_witness: false,
            clock_offset_ms: 0..=0,
        }
    }

    /// Returns the problems of a member `a` and a changed machine `b`.
    fn with(change: impl FnOnce(&mut Machine)) -> String {
        let (mut a, mut b) = (machine("a", 1), machine("b", 2));
        a.facts.cluster_id = Some("1".into());
        change(&mut b);
        problems(&[&a, &b]).join("\n")
    }

    #[test]
    fn a_slow_answer_is_not_a_wrong_clock() {
        assert_eq!(with(|b| b.clock_offset_ms = -1_000..=20_000), "");
        assert!(with(|b| b.clock_offset_ms = 59_990..=60_010).contains("60 s ahead of that of a"));
        assert!(with(|b| b.clock_offset_ms = -7_010..=-6_990).contains("7 s behind"));
    }

    #[test]
    fn machines_must_be_distinct_and_fit_together() {
        assert!(with(|b| *b = machine("A", 2)).contains("two machines"));
        assert!(with(|b| *b = machine("b", 1)).contains("192.0.2.1 too"));
        assert!(with(|b| b.facts.cluster_id = Some("2".into())).contains("another cluster"));
        assert!(with(|b| b.facts.addresses.push([198, 51, 100, 2].into())).contains("links"));
        assert!(
            with(|b| b.facts.addresses = vec!["2001:db8::2".parse().unwrap()]).contains("links")
        );
    }

    #[test]
    fn the_list_of_a_running_member_counts() {
        let (mut a, mut b) = (machine("a", 1), machine("b", 2));
        a.facts.members = ["a", "b", "new"].map(String::from).into();
        b.facts.members = ["a", "b", "removed"].map(String::from).into();
        a.facts.is_running = true;
        let found = members_left_out(&[&a, &b]);
        assert!(
            found.len() == 1 && found[0].starts_with("new: "),
            "{found:?}"
        );
    }
}
