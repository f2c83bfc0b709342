//! The client of `bench keepalived`, and the outages in what it has seen.

use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    process::ExitCode,
    thread::{self, sleep},
    time::{Duration, SystemTime},
};

/// The address of the service.
pub(super) const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 100);
/// The time from one request to the next. None waits for the one before.
const INTERVAL: Duration = Duration::from_millis(25);
const TIMEOUT: Duration = Duration::from_millis(500);
/// A shorter time between two answers is no outage.
const LEAST_OUTAGE_MS: u64 = 150;

/// Prints the time and the server's name for every answer, until it is killed.
pub(crate) fn ask() -> ExitCode {
    loop {
        thread::spawn(|| {
            if let Ok(Some(server)) = request() {
                println!("{} {server}", now_ms());
            }
        });
        sleep(INTERVAL);
    }
}

fn request() -> io::Result<Option<String>> {
    let mut stream = TcpStream::connect_timeout(&SocketAddr::from((ADDRESS, 80)), TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let parts = answer.split_once("\r\n\r\n");
    Ok(parts
        .filter(|(head, _)| head.contains(" 200 "))
        .map(|(_, body)| body.to_owned()))
}

/// The time in milliseconds since the epoch.
pub(super) fn now_ms() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// The time and the server of each answer in the client's output.
pub(super) fn answers(output: &str) -> impl DoubleEndedIterator<Item = (u64, &str)> {
    let lines = output.lines().filter_map(|line| line.split_once(' '));
    lines.filter_map(|(ms, server)| Some((ms.parse().ok()?, server)))
}

/// The sum of all outages between two times.
pub(super) fn outage_ms(output: &str, from_ms: u64, until_ms: u64) -> u64 {
    let all = answers(output).map(|(ms, _)| ms);
    let mut times = Vec::from_iter(all.filter(|ms| (from_ms..until_ms).contains(ms)));
    times.extend([from_ms, until_ms]);
    times.sort_unstable();
    let gaps = times
        .iter()
        .zip(times.iter().skip(1))
        .map(|(one, next)| next - one);
    gaps.filter(|ms| *ms >= LEAST_OUTAGE_MS).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outage_counts_and_so_does_one_that_has_not_ended() {
        let output = "900 alpha\n1050 alpha\n3050 beta\n3100 beta\n3600 beta\n";
        assert_eq!(outage_ms(output, 1_000, 3_650), 2_500);
        assert_eq!(outage_ms(output, 1_000, 4_600), 3_500);
    }
}
