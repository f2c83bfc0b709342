//! Compares the trial of a spare with that of the node on which a resource serves. That node shows what the resource needs.

use super::{Listener, Trial, Weight};
use std::collections::{BTreeMap, BTreeSet};

/// The most things that one sentence names.
const NAMED: usize = 3;

/// One finding about the spare.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) weight: Weight,
    pub(super) what: String,
    pub(super) next: String,
    /// It is about files or units, which `systole compare` lists too.
    pub(super) is_of_things: bool,
}

/// Returns how `spare` differs for a primitive from `active`, which is the trial of the node with that name.
pub(super) fn of(id: &str, (node, active): (&str, &Trial), spare: &Trial) -> Vec<Difference> {
    let mut found = of_things(id, (node, active), spare);
    let own = active.running.get(id).into_iter().flatten();
    if !spare.running.contains_key(id) {
        found.extend(own.clone().find_map(|it| taken_port(it, active, spare)));
    }
    let ports = own.filter(|it| !it.address.ip().is_loopback());
    let ports = BTreeSet::from_iter(ports.map(|it| it.address.port()));
    let mut closed = ports.into_iter();
    found.extend(closed.find_map(|port| closed_port(port, (node, active), spare)));
    found
}

fn of_things(id: &str, (node, active): (&str, &Trial), spare: &Trial) -> Vec<Difference> {
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum Flaw {
        Missing(Weight),
        Content,
        Access(Weight),
    }
    let mut names = BTreeMap::<Flaw, BTreeSet<String>>::new();
    for (name, used) in active.things.get(id).into_iter().flatten() {
        let Some(own) = spare.things.get(id).and_then(|it| it.get(name)) else {
            continue;
        };
        let mut add = |flaw, name: String| names.entry(flaw).or_default().extend([name]);
        let lacking = Vec::from_iter(used.members.difference(&own.members));
        match (&used.content, &own.content) {
            (None, _) => continue,
            (_, None) => add(Flaw::Missing(used.weight), name.clone()),
            _ if !lacking.is_empty() => {
                for member in lacking {
                    add(Flaw::Missing(used.weight), format!("{member} in {name}"));
                }
            }
            (theirs, ours) if theirs != ours => add(Flaw::Content, name.clone()),
            _ => {}
        }
        for (part, access) in &own.access {
            match used.access.get(part) {
                // The server may well rely on what is open to everybody where it runs.
                None => add(Flaw::Access(used.weight), part.clone()),
                Some(theirs) if theirs != access => add(Flaw::Access(Weight::Note), part.clone()),
                Some(_) => {}
            }
        }
    }
    let found = names.into_iter().map(|(flaw, names)| {
        let mut listed = Vec::from_iter(names.iter().take(NAMED).map(String::as_str)).join(", ");
        if names.len() > NAMED {
            listed += &format!(" and {} more", names.len() - NAMED);
        }
        let (weight, what) = match flaw {
            Flaw::Missing(weight) => (weight, format!("it lacks {listed}, which {node} has")),
            Flaw::Content => (Weight::Note, format!("it differs from {node} in {listed}")),
            Flaw::Access(weight) => (
                weight,
                format!("it has other owners or permissions than {node} for {listed}"),
            ),
        };
        Difference {
            weight,
            what,
            next: format!("make it the same as on {node}"),
            is_of_things: !matches!(flaw, Flaw::Access(_)),
        }
    });
    found.collect()
}

/// A socket that the active node has too is evidently not in the way.
fn taken_port(wanted: &Listener, active: &Trial, spare: &Trial) -> Option<Difference> {
    let is_alike = |one: &Listener, other: &Listener| {
        one.is_tcp == other.is_tcp && one.address.port() == other.address.port()
    };
    let is_in_the_way = |it: &&Listener| {
        let (ours, theirs) = (wanted.address.ip(), it.address.ip());
        let mut beside = active.listeners.iter().filter(|other| {
            !active.running.values().any(|own| own.contains(other)) || other.inode == it.inode
        });
        is_alike(it, wanted)
            && (ours == theirs || ours.is_unspecified() || theirs.is_unspecified())
            && !beside.any(|other| is_alike(other, it))
    };
    spare.listeners.iter().find(is_in_the_way)?;
    let (port, (protocol, flag)) = (
        wanted.address.port(),
        if wanted.is_tcp {
            ("TCP", 't')
        } else {
            ("UDP", 'u')
        },
    );
    Some(Difference {
        weight: Weight::Unfit,
        what: format!("another program listens on its {protocol} port {port}"),
        next: format!("find that program with 'ss -lnp{flag} sport = :{port}', and stop it"),
        is_of_things: false,
    })
}

/// Rules can be written in many ways, so this finds only the plain cases: a port that the spare alone drops, or does not accept.
fn closed_port(port: u16, (node, active): (&str, &Trial), spare: &Trial) -> Option<Difference> {
    let has = |trial: &Trial, verdicts: &[&str]| {
        trial.firewall.iter().any(|rule| {
            let ports = rule.split_once(" dport ").map_or("", |it| it.1);
            let words = || ports.split([' ', ',']);
            words().any(|it| it.parse() == Ok(port)) && words().any(|it| verdicts.contains(&it))
        })
    };
    let drops_others = |trial: &Trial| trial.firewall.iter().any(|it| it.contains("policy drop"));
    let is_closed =
        |it: &Trial| has(it, &["drop", "reject"]) || drops_others(it) && !has(it, &["accept"]);
    (is_closed(spare) && !is_closed(active)).then(|| Difference {
        weight: Weight::Note,
        what: format!("its firewall seems to close the port {port}, unlike that of {node}"),
        next: "compare the output of 'nft list ruleset' on both nodes".to_owned(),
        is_of_things: false,
    })
}

#[cfg(test)]
mod tests {
    use super::{super::Thing, *};

    fn tcp(address: &str, inode: u64) -> Listener {
        Listener {
            is_tcp: true,
            address: address.parse().unwrap(),
            inode,
        }
    }

    fn serving(listener: Listener) -> Trial {
        Trial {
            running: [("web".to_owned(), [listener].into())].into(),
            listeners: [listener].into(),
            ..Trial::default()
        }
    }

    fn told(active: &Trial, spare: &Trial) -> Vec<String> {
        Vec::from_iter(
            of("web", ("alpha", active), spare)
                .into_iter()
                .map(|it| it.what),
        )
    }

    #[test]
    fn a_port_is_taken_only_by_a_socket_that_the_active_node_does_not_have() {
        let mut active = serving(tcp("0.0.0.0:53", 1));
        let spare = |listener| Trial {
            listeners: [listener].into(),
            ..Trial::default()
        };
        let resolver = spare(tcp("127.0.0.53:53", 2));
        assert_eq!(
            told(&active, &resolver),
            ["another program listens on its TCP port 53"]
        );
        assert_eq!(told(&active, &spare(tcp("0.0.0.0:54", 2))), [""; 0]);
        // The nodes share their network.
        assert_eq!(told(&active, &spare(tcp("0.0.0.0:53", 1))), [""; 0]);
        active.listeners.insert(tcp("127.0.0.53:53", 3));
        assert_eq!(told(&active, &resolver), [""; 0]);
    }

    #[test]
    fn a_firewall_counts_only_if_the_spare_alone_closes_the_port() {
        let is_told = |active: &[&str], spare: &[&str]| {
            let with = |rules: &[&str], trial| Trial {
                firewall: rules.iter().map(|it| (*it).to_owned()).collect(),
                ..trial
            };
            let active = with(active, serving(tcp("0.0.0.0:443", 1)));
            !told(&active, &with(spare, Trial::default())).is_empty()
        };
        let (policy, open) = ("hook input; policy drop;", "tcp dport { 80, 443 } accept");
        assert!(is_told(&[], &["tcp dport 443 drop"]));
        assert!(is_told(&[policy, open], &[policy, "tcp dport 80 accept"]));
        assert!(!is_told(&[], &[policy, open]));
        assert!(!is_told(&[policy], &[policy]));
        assert!(!is_told(&[], &["tcp dport 4430 drop"]));
    }

    #[test]
    fn only_what_the_active_node_has_can_be_missed() {
        let with = |content: Option<&str>, access: &str| {
            let thing = Thing {
                weight: Weight::Problem,
                content: content.map(str::to_owned),
                access: BTreeMap::from_iter(
                    (!access.is_empty()).then(|| ("/".to_owned(), access.to_owned())),
                ),
                members: content
                    .iter()
                    .flat_map(|it| it.split(' ').skip(1))
                    .map(str::to_owned)
                    .collect(),
            };
            Trial {
                things: [("web".to_owned(), [("the file /a".to_owned(), thing)].into())].into(),
                ..Trial::default()
            }
        };
        let (public, private) = (with(Some("1"), ""), with(Some("1"), "root 700"));
        assert_eq!(
            told(&public, &with(None, "")),
            ["it lacks the file /a, which alpha has"]
        );
        assert_eq!(
            told(&public, &with(Some("2"), "")),
            ["it differs from alpha in the file /a"]
        );
        assert_eq!(
            told(&public, &private),
            ["it has other owners or permissions than alpha for /"]
        );
        assert_eq!(
            told(&with(Some("1 shop blog"), ""), &with(Some("1 blog"), "")),
            ["it lacks shop in the file /a, which alpha has"]
        );
        assert_eq!(told(&private, &public), [""; 0]);
        assert_eq!(told(&with(None, ""), &public), [""; 0]);
    }
}
