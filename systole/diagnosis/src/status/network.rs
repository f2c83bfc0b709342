//! Checks whether the other members can be reached from this node, on each network between them.

use super::votes::full_members;
use crate::status::problems::{Problem, problem};
use client::{source::Source, time::lasting};
use protocol::{
    electorate::Majority,
    view::{ADDRESSES_WAIT, MemberView, NodeView},
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    io::ErrorKind,
    net::{IpAddr, SocketAddr, TcpStream},
    thread,
    time::Duration,
};
use transport::config::Ports;

/// The time after which an address counts as silent. By then the kernel has tried twice.
const LIMIT: Duration = Duration::from_millis(1200);

/// The silence after which a member counts as unreachable. Members send several heartbeats a second.
const SILENCE_MS: u64 = 5_000;

/// The silence after which a member that is not lost yet is reported.
const STALL_MS: u64 = 3_000;

/// A single late heartbeat causes less extra time than this.
const NOTABLE_SLACK_MS: u64 = 3_000;

/// The link from this node to another on one network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Link {
    /// Number of the network, from 0, as in the log.
    pub(super) number: usize,
    /// The other node.
    pub(super) node: String,
    pub(super) address: String,
    pub(super) answers: bool,
    /// The port of its fencing daemon does not answer, although the address does.
    pub(super) blocks_fencing: bool,
    /// The cluster considers the node online.
    pub(super) online: bool,
}

/// Two members that do not hear each other, in at least one direction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Cut {
    /// The node that does not hear the other.
    pub(super) deaf: String,
    pub(super) unheard: String,
    /// The other node does not hear this one either.
    pub(super) mutual: bool,
}

/// Tries to connect to every address of the other members.
pub(super) fn ask(live: &NodeView) -> Vec<Link> {
    let with_port = |m: &MemberView| {
        let port = m.ports.stonithd;
        addresses(m)
            .into_iter()
            .map(move |(link, socket)| (link, [socket, SocketAddr::new(socket.ip(), port)]))
    };
    thread::scope(|scope| {
        let asking = others(live).flat_map(with_port);
        let asking = asking
            .map(|(link, sockets)| (link, sockets.map(|at| scope.spawn(move || answers(at)))));
        // All addresses are tried at once.
        let asking: Vec<_> = asking.collect();
        let checked = asking.into_iter().map(|(link, asked)| {
            let [answers, fences] = asked.map(|answer| answer.join().unwrap_or(true));
            Link {
                answers,
                blocks_fencing: answers && !fences,
                ..link
            }
        });
        checked.collect()
    })
}

/// The problem of nodes whose fencing daemon cannot be reached.
pub(super) fn blocked_fencing(own: &str, links: &[Link]) -> Option<Problem> {
    let blocked = links.iter().filter(|l| l.online && l.blocks_fencing);
    let blocked: Vec<String> = blocked
        .map(|l| format!("{} ({})", l.node, l.address))
        .collect();
    (!blocked.is_empty()).then(|| {
        problem(
            format!(
                "{own} cannot reach the fencing daemon of {}: it can neither delegate fencing to that node nor share passwords with it.",
                blocked.join(", ")
            ),
            "open TCP ports 5560 to 5563 between the nodes (or those under [ports] in systole.toml); if its addresses were \
             edited, there: systole cluster restart",
        )
    })
}

/// The note on members whose heartbeats have been so late that they get the longer time before they count as lost.
pub(super) fn late(live: &NodeView) -> Option<Problem> {
    let late = others(live).filter(|m| m.state == "online" && m.slack_ms >= NOTABLE_SLACK_MS);
    let (names, slacks_ms): (Vec<&str>, Vec<u64>) = late.map(|m| (&*m.node, m.slack_ms)).unzip();
    let most_ms = slacks_ms.iter().max()?;
    Some(problem(
        format!(
            "Heartbeats from {} have been late in the last minutes: a failure would be noticed up to {most_ms} ms later than usual.",
            names.join(", ")
        ),
        "check the network for lost packets and flapping links, and the load of the nodes",
    ))
}

/// The problem of members that are silent now, for less time than makes them lost. A frozen node's kernel may still answer.
pub(super) fn stalling(live: &NodeView, cuts: &[Cut]) -> Option<Problem> {
    let is_cut = |m: &MemberView| cuts.iter().any(|c| c.is_between(&live.node, &m.node));
    let silent = others(live).filter(|m| m.state == "online" && m.silent_ms >= STALL_MS);
    let silent = silent.filter(|m| !is_cut(m));
    let silent = silent.map(|m| format!("{} for {}", m.node, lasting(m.silent_ms)));
    let silent: Vec<String> = silent.collect();
    let allowed = lasting(live.stall_tolerance_ms.filter(|_| live.quorate)?);
    (!silent.is_empty()).then(|| {
        problem(
            format!(
                "Nothing is heard from {}: what runs there may not serve. The cluster rides out {allowed} before it fences.",
                silent.join(", ")
            ),
            "check the machine and its network; not to wait: stonith_admin --reboot NODE",
        )
    })
}

/// The note on members that have stood still and come back in time: the longest stall of each.
pub(super) fn near_misses(live: &NodeView) -> Option<Problem> {
    let longest = live.members.iter().filter_map(|m| {
        let stall = m.stalls.iter().max_by_key(|s| s.ms)?;
        Some(format!(
            "{} {stall}, {} ago",
            m.node,
            lasting(stall.ago_ms.max(1_000))
        ))
    });
    let longest: Vec<String> = longest.collect();
    (!longest.is_empty()).then(|| {
        problem(
            format!("Near misses in the last hour: {}.", longest.join("; ")),
            format!(
                "look for snapshots, live migration, load or an outage of the network; to allow more: crm_attribute \
                 --name {} --update TIME",
                cib::options::cluster::STALL_TOLERANCE.name
            ),
        )
    })
}

/// Updates which nodes the cluster considers online now.
pub(super) fn note_states(links: &mut [Link], live: &NodeView) {
    for link in links {
        let mut members = live.members.iter();
        let member = members.find(|m| *m.node == *link.node);
        link.online = member.is_some_and(|m| m.state == "online");
    }
}

/// A link between two nodes that one of them reports as down.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct DownLink {
    /// Number of the network, from 0.
    pub(super) number: usize,
    /// The node that reports it.
    pub(super) node: String,
    pub(super) other: String,
}

/// The links that members report as down.
pub(super) fn reported_down_links(source: &mut Source) -> Vec<DownLink> {
    let reports = crate::reports::ask(source).unwrap_or_default();
    let links = reports.links_down.into_iter().map(|down| DownLink {
        number: down.link,
        node: down.node.to_string(),
        other: down.peer.to_string(),
    });
    links.collect()
}

/// Keeps the reported links between two other nodes, once for each pair.
pub(super) fn elsewhere(own: &str, mut links: Vec<DownLink>) -> Vec<DownLink> {
    links.retain(|l| l.node != own && l.other != own);
    for link in &mut links {
        if link.other < link.node {
            std::mem::swap(&mut link.node, &mut link.other);
        }
    }
    links.sort();
    links.dedup();
    links
}

impl DownLink {
    pub(super) fn problem(&self) -> Problem {
        let Self {
            number,
            node,
            other,
        } = self;
        problem(
            format!("Link {number} is down between {node} and {other}."),
            "check cables, switch and firewall there; the other links carry the traffic meanwhile",
        )
    }
}

/// The problem of members that have fewer addresses than others: they cannot fall back on every network.
pub(super) fn unused(live: &NodeView) -> Option<Problem> {
    let most = full_members(live).map(|m| m.addresses.len()).max()?;
    let poor = full_members(live).filter(|m| m.addresses.len() < most);
    let poor: Vec<String> = poor.map(|m| m.node.to_string()).collect();
    let first = poor.first()?;
    Some(problem(
        format!(
            "Not every network can serve as a fallback for {}: the others have {most} addresses.",
            poor.join(", ")
        ),
        format!(
            "on {first}: list an address on each network under [node] in systole.toml, then: systole cluster restart"
        ),
    ))
}

/// The problem of addresses or ports in this node's `systole.toml` that its daemon has not read. Once it has, it reports by
/// itself if they wait.
pub(super) fn edited(live: &NodeView, addresses: &[IpAddr], ports: Ports) -> Option<Problem> {
    let own = live.members.iter().find(|m| *m.node == *live.node)?;
    let mut concerns = live.concerns.iter();
    let waits = concerns.any(|c| c.kind == ADDRESSES_WAIT && c.node == own.node);
    if waits || addresses.is_empty() || own.addresses.is_empty() {
        return None;
    }
    let addresses: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
    let numbers = |ports: [u16; 4]| ports.map(|port| port.to_string()).join(", ");
    let (new, old) = (ports, own.ports);
    let settings = [
        ("addresses", addresses.join(", "), own.addresses.join(", ")),
        (
            "ports",
            numbers([new.crmd, new.stonithd, new.join, new.witness]),
            numbers([old.crmd, old.stonithd, old.join, old.witness]),
        ),
    ];
    let (what, new, old) = settings.into_iter().find(|(_, new, old)| new != old)?;
    Some(problem(
        format!(
            "systole.toml gives {} the {what} {new}, which has no effect yet: the cluster uses {old}.",
            own.node
        ),
        format!("on {}: systole cluster restart", own.node),
    ))
}

pub(super) fn others(live: &NodeView) -> impl Iterator<Item = &MemberView> {
    live.members.iter().filter(|m| *m.node != *live.node)
}

/// Whether a member is heard now. Just after a start no member has been silent for long, so its addresses must answer too.
fn is_heard(member: &MemberView, links: &[Link]) -> bool {
    let mut own = links.iter().filter(|l| *l.node == *member.node).peekable();
    member.silent_ms < SILENCE_MS && (own.peek().is_none() || own.any(|l| l.answers))
}

/// Whether this node has no quorum and hears no other. Then it knows nothing about the others.
pub(super) fn hears_nobody(live: &NodeView, links: &[Link]) -> bool {
    !live.quorate && others(live).next().is_some() && !others(live).any(|m| is_heard(m, links))
}

/// The missing members when most members hear each other but have no quorum. One of the missing ones kept running when the
/// others had been stopped, and only that one knows what was decided then.
pub(super) fn missed(live: &NodeView, links: &[Link]) -> Vec<String> {
    let (heard, missed): (Vec<_>, Vec<_>) = others(live)
        .filter(|m| !m.is_remote())
        .partition(|m| is_heard(m, links));
    if live.quorate || !Majority::of(full_members(live).count()).is_met_by(heard.len() + 1) {
        return Vec::new();
    }
    missed.iter().map(|m| m.node.to_string()).collect()
}

/// Whether these two members report that one does not hear the other.
pub fn is_cut(live: &NodeView, one: &str, other: &str) -> bool {
    cuts(live).iter().any(|cut| cut.is_between(one, other))
}

/// Keeps only the silence between members that was there before, too.
pub(super) fn keep_lasting(live: &mut NodeView, before: &NodeView) {
    for member in &mut live.members {
        let known = before.members.iter().find(|m| m.node == member.node);
        let known = known.map_or(&[][..], |m| &m.unheard);
        member.unheard.retain(|other| known.contains(other));
    }
}

/// Pairs of members that do not hear each other, as they report themselves. Every node gives the same answer.
pub(super) fn cuts(live: &NodeView) -> Vec<Cut> {
    let all = live.members.iter().flat_map(|m| {
        let unheard = m.unheard.iter();
        unheard.map(|other| (m.node.to_string(), other.clone()))
    });
    let all: BTreeSet<(String, String)> = all.collect();
    let is_mutual =
        |(deaf, unheard): &(String, String)| all.contains(&(unheard.clone(), deaf.clone()));
    let once = all.iter().filter(|cut| cut.0 < cut.1 || !is_mutual(cut));
    let cuts = once.map(|cut| Cut {
        deaf: cut.0.clone(),
        unheard: cut.1.clone(),
        mutual: is_mutual(cut),
    });
    cuts.collect()
}

impl Cut {
    /// Whether it is between these two.
    pub(super) fn is_between(&self, one: &str, other: &str) -> bool {
        (&*self.deaf, &*self.unheard) == (one, other)
            || (&*self.deaf, &*self.unheard) == (other, one)
    }

    pub(super) fn problem(&self) -> Problem {
        let (deaf, unheard) = (&self.deaf, &self.unheard);
        problem(
            format!("{self}. Both are up: other nodes hear them."),
            format!(
                "check cables, switch and firewall between {deaf} and {unheard}; if all nodes that hear both were lost, neither \
                 would have quorum"
            ),
        )
    }
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (deaf, unheard) = (&self.deaf, &self.unheard);
        match self.mutual {
            true => write!(f, "{deaf} and {unheard} do not hear each other"),
            // The other direction may be broken as well but not reported yet, so nothing is said about it.
            false => write!(f, "{deaf} does not hear {unheard}"),
        }
    }
}

pub(super) fn addresses(member: &MemberView) -> Vec<(Link, SocketAddr)> {
    let all = member.addresses.iter().enumerate();
    all.filter_map(|(number, address)| {
        let ip: IpAddr = address.parse().ok()?;
        let link = Link {
            number,
            node: member.node.to_string(),
            address: address.clone(),
            answers: false,
            blocks_fencing: false,
            online: member.state == "online",
        };
        Some((link, SocketAddr::new(ip, member.ports.witness)))
    })
    .collect()
}

/// Whether something answers at the address. A refused connection is an answer, too.
fn answers(socket: SocketAddr) -> bool {
    match TcpStream::connect_timeout(&socket, LIMIT) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::ConnectionRefused,
    }
}

/// The line on the screen. `None` if there is no other node. `absent`: the nodes that are shown as gone. A host answers
/// even if its daemons do not run.
pub(super) fn line(
    links: &[Link],
    cuts: &[Cut],
    elsewhere: &[DownLink],
    absent: &[&str],
) -> Option<String> {
    let networks = links.iter().map(|l| l.number).max()? + 1;
    let networks = match networks {
        1 => "1 link".to_owned(),
        more => format!("{more} links"),
    };
    let silent = silent(links);
    let mut hosts = absent.to_vec();
    hosts.retain(|node| links.iter().any(|l| l.node == *node));
    let answers = match silent.as_slice() {
        [] => match hosts.as_slice() {
            [] => "all other nodes answer".to_owned(),
            [one] => format!("the host of {one} answers, but takes no part in the cluster"),
            more => format!(
                "the hosts of {} answer, but take no part in the cluster",
                more.join(", ")
            ),
        },
        _ if links.iter().all(|l| !l.answers) => "NO other node answers".to_owned(),
        names => format!("NO ANSWER from {}", names.join(", ")),
    };
    let cuts: String = cuts.iter().map(|cut| format!("; {cut}")).collect();
    let down = elsewhere.iter().map(|l| {
        let (number, node, other) = (l.number, &l.node, &l.other);
        format!("; link {number} is DOWN between {node} and {other}")
    });
    let down: String = down.collect();
    Some(format!("Network    {networks}, {answers}{cuts}{down}"))
}

/// The nodes that do not answer, with the link if they answer on another one.
fn silent(links: &[Link]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for link in links.iter().filter(|l| !l.answers) {
        let name = match links.iter().any(|l| l.node == link.node && l.answers) {
            true => format!("{} on link {}", link.node, link.number),
            false => link.node.clone(),
        };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// One problem for each network on which a node is silent that should be online.
pub(super) fn problems(own: &str, links: &[Link]) -> Vec<Problem> {
    let mut silent: BTreeMap<usize, Vec<&Link>> = BTreeMap::new();
    for link in links.iter().filter(|l| l.online && !l.answers) {
        silent.entry(link.number).or_default().push(link);
    }
    let found = silent.into_iter().map(|(number, there)| {
        let names: Vec<String> = there
            .iter()
            .map(|l| format!("{} ({})", l.node, l.address))
            .collect();
        let whole = |l: &&Link| links.iter().any(|o| o.node == l.node && o.answers);
        let effect = match there.iter().all(whole) {
            true => "the other links carry the traffic meanwhile",
            false => "there is no other link between them",
        };
        problem(
            format!(
                "Link {number} is down from {own} to {}: nothing answers there.",
                names.join(", ")
            ),
            format!("check its cables, switch and firewall; {effect}"),
        )
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    fn link(number: usize, node: &str, answers: bool) -> Link {
        Link {
            number,
            node: node.to_owned(),
            address: format!("198.51.{number}.{}", node.len()),
            answers,
            blocks_fencing: false,
            online: true,
        }
    }

    #[test]
    fn only_a_path_that_stays_broken_is_reported() {
        let live = |unheard: &[&str]| NodeView {
            members: vec![MemberView {
                node: "alpha".into(),
                unheard: unheard.iter().map(|node| (*node).to_owned()).collect(),
                ..MemberView::default()
            }],
            ..NodeView::default()
        };
        let mut now = live(&["beta", "gamma"]);
        keep_lasting(&mut now, &live(&["beta", "delta"]));
        assert_eq!(now, live(&["beta"]));
    }

    #[test]
    fn an_edit_of_the_addresses_is_reported() {
        let live = NodeView {
            node: "alpha".to_owned(),
            members: vec![MemberView {
                node: "alpha".into(),
                addresses: vec!["192.0.2.1".to_owned()],
                ..MemberView::default()
            }],
            ..NodeView::default()
        };
        let (old, new) = ([192, 0, 2, 1].into(), [198, 51, 100, 1].into());
        let usual = Ports::default();
        assert!(edited(&live, &[old], usual).is_none());
        let moved = edited(&live, &[old], Ports { crmd: 80, ..usual });
        assert!(moved.unwrap().what.contains("the ports 80, 5561"));
        for in_file in [&[old, new][..], &[new]] {
            let what = edited(&live, in_file, usual).unwrap().what;
            assert!(what.contains("198.51.100.1, which has no effect"), "{what}");
        }
    }

    #[test]
    fn a_dead_network_is_one_problem() {
        let links = [
            link(0, "beta", true),
            link(1, "beta", false),
            link(0, "gamma", true),
            link(1, "gamma", false),
        ];
        let messages = problems("alpha", &links);
        let messages: Vec<String> = messages.iter().map(ToString::to_string).collect();
        let text = format!(
            "{}\n{}",
            line(&links, &[], &[], &[]).unwrap(),
            messages.join("\n")
        );
        expect![[r#"
            Network    2 links, NO ANSWER from beta on link 1, gamma on link 1
            Link 1 is down from alpha to beta (198.51.1.4), gamma (198.51.1.5): nothing answers there.
               -> check its cables, switch and firewall; the other links carry the traffic meanwhile"#]].assert_eq(&text);
        let whole = [link(0, "beta", true)];
        expect!["Network    1 link, all other nodes answer"]
            .assert_eq(&line(&whole, &[], &[], &[]).unwrap());
        assert!(problems("alpha", &whole).is_empty());
        assert_eq!(line(&[], &[], &[], &[]), None);
    }

    #[test]
    fn a_link_between_two_others_is_told_once() {
        let down = |node: &str, other: &str| DownLink {
            number: 1,
            node: node.to_owned(),
            other: other.to_owned(),
        };
        let reported = vec![
            down("beta", "alpha"),
            down("alpha", "beta"),
            down("beta", "gamma"),
        ];
        let seen = elsewhere("gamma", reported);
        assert_eq!(seen, [down("alpha", "beta")]);
        expect!["Network    1 link, all other nodes answer; link 1 is DOWN between alpha and beta"]
            .assert_eq(&line(&[link(0, "beta", true)], &[], &seen, &[]).unwrap());
    }

    #[test]
    fn a_refusal_is_an_answer() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = listener.local_addr().unwrap();
        assert!(answers(socket));
        drop(listener);
        assert!(answers(socket));
    }
}
