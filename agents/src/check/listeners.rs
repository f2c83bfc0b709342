//! Ends the processes of a web server or proxy that hangs. Its own stop would wait for minutes, or leave workers behind that keep the port.

use crate::{
    listening::LISTENS,
    programs::{self, signal},
};
use process::remains::Process;
use rustix::process::Signal;
use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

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
    let tables = ["tcp", "tcp6"]
        .map(|file| fs::read_to_string(format!("/proc/net/{file}")).unwrap_or_default());
    let sockets = sockets(&tables.concat(), port);
    let is_meant = |pid: &i32| {
        let has_name = fs::read_to_string(format!("/proc/{pid}/comm"))
            .is_ok_and(|it| is_same_server(it.trim_end(), name));
        let files = || {
            fs::read_dir(format!("/proc/{pid}/fd"))
                .into_iter()
                .flatten()
                .flatten()
        };
        has_name
            && files().any(|file| fs::read_link(file.path()).is_ok_and(|it| sockets.contains(&it)))
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(is_meant).filter_map(Process::with_id).collect()
}

/// The sockets that listen on a port, as a process's file descriptors name them.
fn sockets(table: &str, port: u16) -> BTreeSet<PathBuf> {
    let end = format!(":{port:04X}");
    let socket = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [_, local, _, LISTENS, _, _, _, _, _, inode, ..] if local.ends_with(&end) => {
            Some(format!("socket:[{inode}]").into())
        }
        _ => None,
    };
    table.lines().filter_map(socket).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apache_has_another_name_in_each_distribution() {
        assert!(is_same_server("httpd", "apache2") && is_same_server("httpd-prefork", "apache2"));
        assert!(!is_same_server("nginx", "apache2"));
    }
    use std::net::TcpListener;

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
