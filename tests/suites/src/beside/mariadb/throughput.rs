//! Counts the commits per second of a pair under Systole, and of a lone server on the same machine and disk.

use super::{SETUP, up};
use crate::beside::{
    data::{
        ADDRESS, Database,
        mariadb::CONFIG,
        on_guest,
        writer::{Pace, Writer},
    },
    now_ms,
    side::{NODES, Setup, Side, wait},
};
use ::tests::mariadb::{SCHEMA, Server};
use std::{net::SocketAddr, path::Path, thread::sleep, time::Duration};

/// The name by which `--only` chooses this measurement.
pub(super) const NAME: &str = "commits per second";

const CONNECTIONS: [usize; 2] = [1, 16];
const WARM_UP: Duration = Duration::from_secs(1);
const LENGTH: Duration = Duration::from_secs(4);
const PACE: Pace = Pace {
    after_write: Duration::ZERO,
    after_error: Duration::from_millis(50),
};

/// The lone servers, each with its port and its options beyond the defaults. By default, InnoDB syncs every commit.
const LONE: [(&str, u16, &str); 2] = [
    ("a lone server", 3307, ""),
    (
        "a lone server with a synced binary log",
        3308,
        "--log-bin=binary --binlog-format=ROW --sync-binlog=1",
    ),
];

/// Prints the table. The servers take turns, so that a change in the machine's speed affects all of them.
pub(super) fn measure(program: &Path, runs: u32) -> Result<(), String> {
    let setup = Setup {
        nodes: &NODES[..2],
        ..SETUP
    };
    let (side, database) = up(program, setup)?;
    let replicates = || on_guest(side.dir(), || database.all_replicate()).unwrap_or(false);
    let mut servers = Vec::new();
    for (name, port, options) in LONE {
        servers.push((name, start_lone_server(&side, port, options)?));
    }
    let service = Server::at(ADDRESS).map_err(|e| e.to_string())?;
    servers.push(("a primary that waits for its replica", service));
    let writer = Writer::default();
    let mut rates = vec![CONNECTIONS.map(|_| Vec::new()); servers.len()];
    for _ in 0..runs {
        for ((_, server), rates) in servers.iter().zip(&mut rates) {
            for (connections, rates) in CONNECTIONS.into_iter().zip(rates) {
                if !wait(Duration::from_secs(60), replicates) {
                    return Err("the primary does not wait for its replica".to_owned());
                }
                rates.push(rate(&side, &writer, server, connections)?);
            }
        }
    }
    let [few, many] = CONNECTIONS;
    println!(
        "| {NAME}: median, worst and best | {few} connection | {many} connections |\n|---|---|---|"
    );
    for ((name, _), rates) in servers.iter().zip(rates) {
        println!("| {name} | {} |", rates.map(cell).join(" | "));
    }
    println!();
    Ok(())
}

/// Starts a server beside the service on the first node.
fn start_lone_server(side: &Side, port: u16, options: &str) -> Result<Server, String> {
    let own = format!("/run/node/mariadb/lone-{port}");
    let server =
        format!("--defaults-file={CONFIG} --user=mysql --datadir={own} --log-error={own}.log");
    let client = format!("mariadb --no-defaults --socket {own}.sock --execute");
    let start = format!(
        "set -e; mariadb-install-db {server} --skip-test-db
        setsid -f mariadbd {server} --port={port} --socket={own}.sock {options} >/dev/null 2>&1
        until {client} 'select 1'; do sleep 0.2; done
        {client} '{SCHEMA}'"
    );
    side.run(NODES[0], &start).output("start a lone server")?;
    Ok(Server(SocketAddr::from(([192, 0, 2, 1], port))))
}

fn rate(side: &Side, writer: &Writer, server: &Server, connections: usize) -> Result<u64, String> {
    let rate = writer.during_with(connections, side.dir(), server, PACE, || {
        sleep(WARM_UP);
        let began_ms = now_ms();
        sleep(LENGTH);
        writer.answers_since(began_ms) as u64 * 1_000 / (now_ms() - began_ms)
    });
    match writer.last_error() {
        error if error.is_empty() => Ok(rate),
        error => Err(format!("a commit has failed: {error}")),
    }
}

fn cell(mut rates: Vec<u64>) -> String {
    rates.sort_unstable();
    let at = |index: usize| rates.get(index).copied().unwrap_or_default();
    let (median, best) = (at(rates.len() / 2), at(rates.len().saturating_sub(1)));
    format!("{median} ({} to {best})", at(0))
}
