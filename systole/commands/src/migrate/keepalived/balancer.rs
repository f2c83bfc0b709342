//! Turns a `virtual_server` into the parameters of the agent `ipvs`.

use super::{fates, syntax::Statement};
use crate::migrate::{
    elements::Agent,
    report::{Fate, Report},
};
use std::net::{IpAddr, SocketAddr};

const PORTS: std::ops::RangeInclusive<i64> = 1..=65_535;
const CHECKERS: [&str; 10] = [
    "TCP_CHECK",
    "HTTP_GET",
    "SSL_GET",
    "SMTP_CHECK",
    "DNS_CHECK",
    "MISC_CHECK",
    "BFD_CHECK",
    "UDP_CHECK",
    "PING_CHECK",
    "FILE_CHECK",
];
const NEEDS_PORT: &str = "the agent ipvs needs single addresses, each with a port; it knows no firewall marks and no ranges";

/// A virtual service.
#[derive(Debug)]
pub(super) struct Balancer {
    pub(super) address: IpAddr,
    /// Its address, port and protocol.
    pub(super) name: String,
    pub(super) agent: Agent,
    /// The time between two checks of its real servers.
    pub(super) interval_ms: u64,
    /// The longest that such a check takes.
    pub(super) check_s: u64,
}

/// The settings that a real server takes from its virtual server, and a checker from its real server.
#[derive(Clone, Copy)]
struct Inherited<'s> {
    forwarding: &'static str,
    interval_ms: u64,
    timeout_ms: u64,
    retries: u64,
    virtual_host: Option<&'s str>,
}

/// What a real server is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Question {
    kind: &'static str,
    /// `None` stands for the port to which its traffic goes.
    port: Option<u16>,
    path: Option<String>,
}

struct Real<'s> {
    address: SocketAddr,
    weight: i64,
    question: Question,
    settings: Inherited<'s>,
}

/// Returns one balancer for each address of a `virtual_server`. `file` has the groups that it may refer to.
pub(super) fn read(server: &Statement, file: &[Statement], report: &mut Report) -> Vec<Balancer> {
    let mut addresses: Vec<(&Statement, &str, &str)> = Vec::new();
    match server.values.as_slice() {
        [kind, name] if kind == "group" => {
            let is_it =
                |it: &&Statement| it.keyword == "virtual_server_group" && it.value() == name;
            let Some(group) = file.iter().find(is_it) else {
                server.refuse(&format!("there is no virtual_server_group {name}"), report);
                return Vec::new();
            };
            addresses.extend(group.block.iter().map(|it| (it, &*it.keyword, it.value())));
        }
        values => addresses.push((server, server.value(), values.get(1).map_or("", |it| it))),
    }
    let balancers = addresses.into_iter().filter_map(|(line, ip, port)| {
        let Some((ip, port @ 1..)) = ip.parse::<IpAddr>().ok().zip(port.parse::<u16>().ok()) else {
            line.refuse(NEEDS_PORT, report);
            return None;
        };
        balancer(server, SocketAddr::new(ip, port), report)
    });
    balancers.collect()
}

fn balancer(server: &Statement, address: SocketAddr, report: &mut Report) -> Option<Balancer> {
    let mut settings = Inherited {
        forwarding: "nat",
        interval_ms: 60_000,
        timeout_ms: 5_000,
        retries: 1,
        virtual_host: None,
    };
    let (mut protocol, mut scheduler, mut persistence) = ("tcp".to_owned(), "wlc", Some(0));
    let mut reals = Vec::new();
    for it in &server.block {
        match it.keyword.as_str() {
            "lb_algo" | "lvs_sched" => scheduler = it.value(),
            "protocol" if ["TCP", "UDP", "SCTP"].contains(&&*it.value().to_uppercase()) => {
                protocol = it.value().to_lowercase();
            }
            "protocol" => it.refuse("expected TCP, UDP or SCTP", report),
            "persistence_timeout" if it.values.is_empty() => persistence = Some(360),
            "persistence_timeout" => persistence = it.number(0..=999_999, report),
            "real_server" => reals.push(it),
            _ => settings.take(it, report),
        }
    }
    let subject = format!("virtual_server {address}");
    let reals = reals.into_iter();
    let reals = Vec::from_iter(reals.filter_map(|it| real(it, address, settings, report)));
    let Some(first) = reals.first() else {
        let text = "it has no real server, so it is left out";
        report.about_once(&subject, (Fate::Open, text));
        return None;
    };
    let settings = first.settings;
    if reals
        .iter()
        .any(|it| it.settings.forwarding != settings.forwarding)
    {
        server.refuse(
            "the agent ipvs forwards to all real servers in the same way",
            report,
        );
    }
    let mut question = first.question.clone();
    if reals.iter().any(|it| it.question != question) {
        let text = "its real servers had different checks; now each only has to accept a connection at its own port";
        report.about_once(&subject, (Fate::Open, text));
        question = Question::of("connect");
    }
    if protocol != "tcp" && question == Question::of("connect") {
        let text = "its real servers are not checked, because the agent ipvs asks only over TCP";
        report.about_once(&subject, (Fate::Open, text));
        question = Question::of("none");
    }
    let times = |it: &Real<'_>| {
        (
            it.settings.interval_ms,
            it.settings.timeout_ms,
            it.settings.retries,
        )
    };
    if reals.iter().any(|it| times(it) != times(first)) {
        let text = "all its real servers are checked with the times of the first";
        report.about_once(&subject, (Fate::Changed, text));
    }
    let list = Vec::from_iter(
        reals
            .iter()
            .map(|it| format!("{},{}", it.address, it.weight)),
    );
    let (timeout_s, attempts) = (
        settings.timeout_ms.div_ceil(1000).max(1),
        settings.retries + 1,
    );
    let mut parameters = vec![
        ("address", address.ip().to_string()),
        ("port", address.port().to_string()),
        ("protocol", protocol.clone()),
        ("realservers", list.join(" ")),
        ("scheduler", scheduler.to_owned()),
        ("forwarding", settings.forwarding.to_owned()),
        ("persistence", persistence.unwrap_or_default().to_string()),
        ("check", question.kind.to_owned()),
        ("check_timeout", timeout_s.to_string()),
        ("attempts", attempts.to_string()),
    ];
    parameters.extend(question.port.map(|port| ("check_port", port.to_string())));
    parameters.extend(question.path.map(|path| ("check_path", path)));
    Some(Balancer {
        address: address.ip(),
        name: format!("{subject}/{protocol}"),
        agent: Agent::ocf("systole", "ipvs", parameters),
        interval_ms: settings.interval_ms.max(1000),
        check_s: (timeout_s + 1) * attempts,
    })
}

fn real<'s>(
    block: &'s Statement,
    service: SocketAddr,
    mut settings: Inherited<'s>,
    report: &mut Report,
) -> Option<Real<'s>> {
    let ip: IpAddr = block.parsed(block.value(), "an address", report)?;
    let written = match block.values.get(1).filter(|port| *port != "0") {
        Some(port) => block.parsed(port, "a port", report)?,
        None => service.port(),
    };
    let (mut weight, mut checkers) = (1, Vec::new());
    for it in &block.block {
        match it.keyword.as_str() {
            "weight" => weight = it.number(0..=65_535, report)?,
            name if CHECKERS.contains(&name) => checkers.push(it),
            _ => settings.take(it, report),
        }
    }
    let mut question = Question::of("none");
    if let Some((checker, others)) = checkers.split_first() {
        question = asked(checker, written, &mut settings, report);
        for other in others {
            let subject = format!("{} ({})", other.keyword, other.place);
            let text = "left out, because a real server has only one check";
            report.about_once(&subject, (Fate::Open, text));
        }
    }
    // Only NAT can change the port of a packet.
    let port = if settings.forwarding == "nat" {
        written
    } else {
        service.port()
    };
    question.port = question.port.filter(|asked| *asked != port);
    Some(Real {
        address: SocketAddr::new(ip, port),
        weight,
        question,
        settings,
    })
}

/// Where the agent cannot ask the same, it only connects: another question might remove every real server.
fn asked<'s>(
    checker: &'s Statement,
    port: u16,
    settings: &mut Inherited<'s>,
    report: &mut Report,
) -> Question {
    let mut question = Question::of(match checker.keyword.as_str() {
        "HTTP_GET" => "http",
        "SSL_GET" => "https",
        _ => "connect",
    });
    let mut is_same = ["TCP_CHECK", "HTTP_GET", "SSL_GET"].contains(&&*checker.keyword);
    let (mut port, mut urls) = (Some(port), Vec::new());
    for it in &checker.block {
        match it.keyword.as_str() {
            "connect_port" => port = it.number(PORTS, report).and_then(|n| n.try_into().ok()),
            "url" => urls.push(it),
            _ if is_same => settings.take(it, report),
            _ => {}
        }
    }
    for other in urls.iter().skip(1) {
        let text = "left out, because a real server has only one check";
        report.about_once(&format!("url ({})", other.place), (Fate::Open, text));
    }
    for it in urls.iter().take(1).flat_map(|url| &url.block) {
        match it.keyword.as_str() {
            "path" => question.path = Some(it.value().to_owned()),
            "status_code" => {
                is_same &= it.values.iter().all(|code| code.starts_with(['2', '3']));
                let text = "any status below 400 passes";
                report.about_once("status_code", (Fate::Changed, text));
            }
            _ => settings.take(it, report),
        }
    }
    if !is_same || question.kind != "connect" && settings.virtual_host.is_some() {
        let text = "the agent ipvs cannot ask this (it sends no virtualhost, and takes a status from 400 for a failure), so the real \
                    server only has to accept a connection";
        let text = match question.kind {
            "connect" => {
                "the agent ipvs has no such check, so the real server only has to accept a connection"
            }
            _ => text,
        };
        report.about_once(
            &format!("{} ({})", checker.keyword, checker.place),
            (Fate::Open, text),
        );
        question = Question::of("connect");
    }
    Question { port, ..question }
}

impl Question {
    fn of(kind: &'static str) -> Self {
        Self {
            kind,
            port: None,
            path: None,
        }
    }
}

impl<'s> Inherited<'s> {
    /// Reads a statement that may be on any level, and reports any other.
    fn take(&mut self, it: &'s Statement, report: &mut Report) {
        match it.keyword.as_str() {
            "lb_kind" | "lvs_method" => match it.value() {
                "NAT" => self.forwarding = "nat",
                "DR" => self.forwarding = "direct",
                "TUN" if it.after("type").is_none_or(|kind| kind == "ipip") => {
                    self.forwarding = "tunnel";
                }
                _ => it.refuse(
                    "the agent ipvs knows NAT, DR, and TUN of the type ipip",
                    report,
                ),
            },
            "delay_loop" => self.interval_ms = it.time_ms(report).unwrap_or(self.interval_ms),
            "connect_timeout" => self.timeout_ms = it.time_ms(report).unwrap_or(self.timeout_ms),
            "retry" | "nb_get_retry" => {
                self.retries = it.number(0..=1000, report).map_or(1, i64::unsigned_abs);
            }
            "virtualhost" => self.virtual_host = Some(it.value()),
            _ => fates::leave(it, report),
        }
    }
}
