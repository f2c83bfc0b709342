//! The parameters of a check.

use crate::probe::{Probe, TestDatagram};
use client::values;
use reqwest::Url;
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

/// The parameter with a URL to get.
pub const URL: &str = "url";
/// The parameter with a TCP port to connect to.
pub const PORT: &str = "port";
/// The name of the parameter that gives a UDP port to check. The check passes if the server reads the datagrams that are sent to that port.
pub const UDP_PORT: &str = "udp_port";
/// The name of the parameter that gives the UDP port of a DNS server. The check sends a DNS query to that port.
pub const DNS_PORT: &str = "dns_port";
/// The names of the parameters that select what a service's check tests: a URL, a port or a command. A check has exactly one of them.
pub const QUESTIONS: &[&str] = &[URL, PORT, UDP_PORT, DNS_PORT, COMMAND];
/// The name of the parameter that gives the time between two real tests of a port while the kernel shows no symptom of trouble, such as a
/// waiting client. The monitors in between do not contact the server.
pub const ATTEMPT_INTERVAL_WHILE_HEALTHY: &str = "calm_interval";
/// The name of the parameter that shortens the stop of a systemd unit after a failed check. The stop kills the server once the server has
/// shown no activity for the given time.
pub const KILL_HUNG_SERVER_AFTER: &str = "kill_after";
/// The parameter with a shell command to run.
pub const COMMAND: &str = "command";
/// The parameter with the user for the command.
pub const USER: &str = "user";
/// The parameter with a network interface that must have a carrier.
pub const INTERFACE: &str = "interface";
/// The parameter that reverses the result of every attempt.
pub const REVERSE: &str = "reverse";
/// The parameter with the first pause before the other nodes are tried again.
pub const RETRY_AFTER: &str = "retry_after";
/// The parameter with the time between the attempts that a tracker makes in the background.
pub const EVERY: &str = "every";
/// The parameter with the time after a recovery for which such a tracker's attribute is not yet 1.
pub const HOLD_OFF: &str = "hold_off";
/// The parameter with the address of this node at which a URL or port is asked.
pub const IP: &str = "ip";
/// The parameter with the time for one attempt.
pub const TIMEOUT: &str = "answer_timeout";
/// The parameter with the number of attempts that must fail in a row.
pub const FAILURES: &str = "failures";
/// The parameter with the number of attempts that must succeed in a row.
pub const SUCCESSES: &str = "successes";
/// The parameter with the time that a server has for its first answer.
pub const GRACE: &str = "grace";
/// The parameter with the name of the server's processes, if they have no data and may be killed.
pub const PROGRAM: &str = "stateless_program";
/// The parameter with the node attribute that gets the result. A check that has it restarts nothing.
pub const ATTRIBUTE: &str = "attribute";
/// The parameter that keeps the failures of such a check out of the status.
pub const QUIET: &str = "quiet";

/// The most attempts in a row that can be asked for.
const MOST_ATTEMPTS: u32 = 100;
/// What an operation needs besides its attempts: to start, and to ask the cluster.
const RESERVE: Duration = Duration::from_secs(20);

/// What a check asks, and when it believes the answers.
#[derive(Clone, Debug)]
pub struct Settings {
    pub(super) probe: Probe,
    pub(super) timeout: Duration,
    pub(super) failures: u32,
    pub(super) successes: u32,
    pub(super) grace: Duration,
    pub(super) is_reversed: bool,
    pub(super) retry_after: Option<Duration>,
    pub(super) every: Option<Duration>,
    pub(super) hold_off: Duration,
    pub(super) calm_interval: Option<Duration>,
    pub(super) kill_after: Option<Duration>,
}

impl Settings {
    /// Reads the parameters.
    ///
    /// # Errors
    /// One of them is wrong; the text names it.
    pub fn of<'p>(parameter: impl Fn(&str) -> Option<&'p str>) -> Result<Self, String> {
        let time = |name, usual_s: u64| {
            let ms = parameter(name).map_or(Ok(usual_s * 1_000), values::time_ms);
            ms.map(Duration::from_millis)
                .map_err(|expected| format!("{name}: {expected}"))
        };
        let count = |name, usual| {
            let number = parameter(name).map_or(Ok(usual), attempts);
            number.map_err(|expected| format!("{name}: {expected}"))
        };
        let optional = |name| parameter(name).map(|_| time(name, 0)).transpose();
        let unless_never = |name, usual_s| {
            let is_wanted = parameter(name) != Some("never");
            is_wanted.then(|| time(name, usual_s)).transpose()
        };
        Ok(Self {
            probe: probe(&parameter)?,
            timeout: time(TIMEOUT, 2)?,
            failures: count(FAILURES, 3)?,
            successes: count(SUCCESSES, 1)?,
            grace: time(GRACE, 10)?,
            is_reversed: parameter(REVERSE).and_then(cib::value::boolean) == Some(true),
            retry_after: unless_never(RETRY_AFTER, 30)?,
            every: optional(EVERY)?,
            hold_off: optional(HOLD_OFF)?.unwrap_or_default(),
            calm_interval: optional(ATTEMPT_INTERVAL_WHILE_HEALTHY)?,
            kill_after: unless_never(KILL_HUNG_SERVER_AFTER, 10)?,
        })
    }

    /// Returns what is asked.
    #[must_use]
    pub fn probe(&self) -> &Probe {
        &self.probe
    }

    /// Returns the timeouts that the start and a monitor with this interval need.
    #[must_use]
    pub fn timeouts(&self, interval: Duration) -> [Duration; 2] {
        let row = |attempts| interval.max(self.timeout).saturating_mul(attempts);
        let start = self.grace.saturating_add(row(self.successes));
        [start, row(self.failures.max(self.successes))].map(|time| time.saturating_add(RESERVE))
    }
}

/// Parses a number of attempts.
///
/// # Errors
/// It is none, or too large.
pub fn attempts(text: &str) -> Result<u32, String> {
    let number = text
        .parse()
        .ok()
        .filter(|n| (1..=MOST_ATTEMPTS).contains(n));
    number.ok_or_else(|| format!("expected a number from 1 to {MOST_ATTEMPTS}"))
}

/// Returns the address that a URL has for its host, if it has no name there.
#[must_use]
pub fn address_in(url: &str) -> Option<IpAddr> {
    match Url::parse(url).ok()?.host_str()? {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        host => host.trim_matches(['[', ']']).parse().ok(),
    }
}

fn probe<'p>(parameter: &impl Fn(&str) -> Option<&'p str>) -> Result<Probe, String> {
    let ip = parameter(IP).map(str::parse::<IpAddr>).transpose();
    let ip = ip.map_err(|_| format!("{IP}: expected an address such as 192.0.2.100"))?;
    let or_loopback = |ip: Option<IpAddr>| ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let address = |name: &str, port: &str| {
        let port = port.parse().ok().filter(|port| *port > 0);
        let port = port.ok_or(format!("{name}: expected a number from 1 to 65535"))?;
        Ok::<_, String>(SocketAddr::new(or_loopback(ip), port))
    };
    let names = QUESTIONS.iter().chain(&[INTERFACE]);
    match Vec::from_iter(names.filter_map(|name| Some((*name, parameter(name)?))))[..] {
        [(URL, text)] => {
            let url = Url::parse(text)
                .ok()
                .filter(|url| ["http", "https"].contains(&url.scheme()));
            let mut url = url.ok_or(format!(
                "{URL}: expected http://HOST/PATH or https://HOST/PATH"
            ))?;
            let named = address_in(text);
            let ip = or_loopback(named.filter(IpAddr::is_loopback).or(ip).or(named));
            if named.is_some_and(|named| named != ip) {
                // A URL for HTTP can always have a host.
                let _ = url.set_ip_host(ip);
            }
            Ok(Probe::of_url_at(url, ip))
        }
        [(PORT, port)] => Ok(Probe::of_port(address(PORT, port)?)),
        [(UDP_PORT, port)] => Ok(Probe::new_udp_probe(
            TestDatagram::Empty,
            address(UDP_PORT, port)?,
        )),
        [(DNS_PORT, port)] => Ok(Probe::new_udp_probe(
            TestDatagram::DnsQuery,
            address(DNS_PORT, port)?,
        )),
        [(COMMAND, line)] => Ok(Probe::of_command_as(line, parameter(USER))),
        [(INTERFACE, name)] => Ok(Probe::of_interface(name)),
        _ => Err(format!(
            "a check needs exactly one of the parameters {} and {INTERFACE}",
            QUESTIONS.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(words: &str) -> Result<Settings, String> {
        let pairs = || words.split(' ').filter_map(|word| word.split_once('='));
        Settings::of(|name| pairs().find(|pair| pair.0 == name).map(|pair| pair.1))
    }

    #[test]
    fn a_check_asks_the_address_of_its_service_or_loopback() {
        for (words, asked) in [
            (
                "url=https://shop.example/ ip=192.0.2.100",
                "192.0.2.100:443",
            ),
            ("url=http://192.0.2.7:81/ ip=192.0.2.100", "192.0.2.100:81"),
            ("url=http://localhost/ ip=192.0.2.100", "127.0.0.1:80"),
            ("url=http://[::1]/ ip=192.0.2.100", "[::1]:80"),
            ("url=http://shop.example/", "127.0.0.1:80"),
            ("port=25 ip=2001:db8::100", "[2001:db8::100]:25"),
        ] {
            let address = of(words).unwrap().probe.address().unwrap();
            assert_eq!(address.to_string(), asked, "{words}");
        }
    }

    #[test]
    fn a_wrong_parameter_is_named() {
        for (words, says) in [
            ("", "exactly one"),
            ("port=80 command=true", "exactly one"),
            ("url=ftp://a/", "url: "),
            ("port=0", "port: "),
            ("udp_port=tftp", "udp_port: "),
            ("port=53 dns_port=53", "exactly one"),
            ("port=80 ip=shop", "ip: "),
            ("port=80 failures=0", "failures: "),
            ("port=80 grace=soon", "grace: "),
        ] {
            assert!(of(words).unwrap_err().contains(says), "{words}");
        }
    }
}
