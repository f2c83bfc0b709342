//! Ends the processes of a web server or proxy that hangs. Its own stop would wait for minutes, or leave workers behind that keep the port.

use crate::programs::{self, signal};
use host::sockets::{self, Protocol};
use process::remains::Process;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// Asks the processes with this name that listen on a port to end, and kills those that have not within `patience`.
pub(super) fn end(name: &str, port: u16, patience: Duration) {
    let mut left = find(name, port);
    for kinds in [&[Signal::TERM, Signal::CONT][..], &[Signal::KILL]] {
        for process in &left {
            kinds.iter().for_each(|kind| signal(process.id(), *kind));
        }
        programs::wait(Instant::now() + patience, || {
            left.retain(|process| process.is_alive());
            left.is_empty()
        });
    }
}

/// Apache is `apache2` on Debian, `httpd` on Red Hat, and `httpd-prefork` or the like on SUSE.
fn is_same_server(one: &str, other: &str) -> bool {
    let is_apache =
        |name: &str| matches!(name.split('-').next(), Some("apache2" | "httpd" | "httpd2"));
    one == other || is_apache(one) && is_apache(other)
}

fn find(name: &str, port: u16) -> Vec<Process> {
    let listeners = Protocol::Tcp.listeners().into_iter().flatten();
    let own = listeners.filter(|it| it.local.port() == port);
    let inodes = own.map(|it| it.inode).collect();
    let owners = sockets::owners(&inodes);
    let servers = owners.filter(|it| it.name().is_some_and(|own| is_same_server(&own, name)));
    servers
        .filter_map(|it| Process::with_id(it.pid()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apache_has_another_name_in_each_distribution() {
        assert!(is_same_server("httpd", "apache2") && is_same_server("httpd-prefork", "apache2"));
        assert!(!is_same_server("nginx", "apache2"));
    }
    use std::{fs, net::TcpListener};

    #[test]
    fn a_process_is_found_only_with_both_the_name_and_the_port() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let name = fs::read_to_string("/proc/self/comm").unwrap();
        let own = Process::with_id(std::process::id().cast_signed()).unwrap();
        assert!(find(name.trim_end(), port).contains(&own));
        assert_eq!(find("nginx", port), []);
        drop(listener);
        assert!(!find(name.trim_end(), 0).contains(&own));
    }
}
