//! Reads processes and process groups from `/proc`.

use std::{
    fs::{self, File},
    io::{self, Read},
    thread,
    time::Duration,
};

/// How often to read an empty environment before believing that it is empty.
const EMPTY_LOOKS: u32 = 100;
/// Bytes of an environment to read in one call.
const ENVIRONMENT_BYTES: usize = 128 << 10;
/// Pause between two such reads.
const BETWEEN_LOOKS: Duration = Duration::from_millis(1);
/// `PF_KTHREAD` in the flags of a process.
const KERNEL_THREAD: u32 = 0x0020_0000;

/// The fields of `/proc/PID/stat` that we need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stat {
    pub(crate) pid: i32,
    pub(crate) state: char,
    pub(crate) parent: i32,
    pub(crate) group: i32,
    pub(crate) session: i32,
    pub(crate) is_kernel_thread: bool,
    threads: u32,
    pub(crate) start_time: u64,
}

impl Stat {
    /// Returns whether the process has ended, even if its parent has not reaped it yet. The state is only that of the
    /// first thread; another may still hang in a write.
    pub(crate) fn is_dead(&self) -> bool {
        matches!(self.state, 'Z' | 'X') && self.threads <= 1
    }
}

/// Returns when a process started, in clock ticks since boot; `None` if there is no such process.
pub fn start_time(pid: i32) -> Option<u64> {
    stat(pid).map(|s| s.start_time)
}

pub(crate) fn stat(pid: i32) -> Option<Stat> {
    let text = fs::read(format!("/proc/{pid}/stat")).ok()?;
    parse(pid, &String::from_utf8_lossy(&text))
}

/// Lists all processes. One that ends meanwhile may be missing.
pub(crate) fn all() -> Vec<Stat> {
    let Ok(entries) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    entries
        .filter_map(|e| e.ok()?.file_name().to_str()?.parse().ok())
        .filter_map(stat)
        .collect()
}

/// Returns the living descendants of a process, each with its start time.
pub fn below(pid: i32) -> Vec<(i32, u64)> {
    let all = all();
    let mut found = vec![pid];
    let mut at = 0;
    while let Some(parent) = found.get(at).copied() {
        let children = all.iter().filter(|s| s.parent == parent && !s.is_dead());
        found.extend(children.map(|s| s.pid));
        at += 1;
    }
    let living = all
        .iter()
        .filter(|s| s.pid != pid && found.contains(&s.pid));
    living.map(|s| (s.pid, s.start_time)).collect()
}

/// Returns the living processes of a group.
pub(crate) fn members(pgid: i32) -> Vec<Stat> {
    all()
        .into_iter()
        .filter(|s| s.group == pgid && !s.is_dead())
        .collect()
}

/// Returns whether the process was started with this environment variable set to this value.
///
/// During `exec` the environment is empty for a moment, so an empty one of a living process is read
/// several times before it is believed.
pub(crate) fn has_variable(pid: i32, name: &str, value: &str) -> bool {
    let wanted = format!("{name}={value}");
    let shown = (0..EMPTY_LOOKS).find_map(|look| {
        if look > 0 {
            thread::sleep(BETWEEN_LOOKS);
        }
        let shown = environment(pid);
        let nothing = match &shown {
            Ok(bytes) => bytes.is_empty(),
            Err(e) => e.kind() != io::ErrorKind::PermissionDenied,
        };
        let again = nothing && stat(pid).is_some_and(|s| !s.is_dead());
        (!again).then_some(shown)
    });
    let Some(Ok(environment)) = shown else {
        return false;
    };
    let mut variables = environment.split(|b| *b == 0);
    variables.any(|v| v == wanted.as_bytes())
}

/// Reads the environment in a single system call wherever it fits. If the process called `exec` between two
/// reads, we would get only the beginning.
fn environment(pid: i32) -> io::Result<Vec<u8>> {
    let mut file = File::open(format!("/proc/{pid}/environ"))?;
    let mut shown = vec![0; ENVIRONMENT_BYTES];
    let length = file.read(&mut shown)?;
    shown.truncate(length);
    if length == ENVIRONMENT_BYTES {
        file.read_to_end(&mut shown)?;
    }
    Ok(shown)
}

/// Parses `/proc/PID/stat`. The name in parentheses may contain anything, so fields are counted after the last `)`.
fn parse(pid: i32, text: &str) -> Option<Stat> {
    let (_, rest) = text.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    Some(Stat {
        pid,
        state: fields.first()?.chars().next()?,
        parent: fields.get(1)?.parse().ok()?,
        group: fields.get(2)?.parse().ok()?,
        session: fields.get(3)?.parse().ok()?,
        is_kernel_thread: fields.get(6)?.parse::<u32>().ok()? & KERNEL_THREAD != 0,
        threads: fields.get(17)?.parse().ok()?,
        start_time: fields.get(19)?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_parentheses_and_spaces_is_skipped() {
        let line = "7 (a) b) S 1 7 3 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0 0";
        assert_eq!(
            parse(7, line),
            Some(Stat {
                pid: 7,
                state: 'S',
                parent: 1,
                group: 7,
                session: 3,
                is_kernel_thread: false,
                threads: 1,
                start_time: 4711
            })
        );
    }

    #[test]
    fn a_process_lives_until_its_last_thread_ends() {
        let zombie =
            |threads| format!("7 (a) Z 1 7 3 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 4711");
        assert!(parse(7, &zombie(1)).unwrap().is_dead());
        assert!(!parse(7, &zombie(2)).unwrap().is_dead());
    }

    #[test]
    fn this_process_is_found() {
        let me = std::process::id() as i32;
        assert!(start_time(me).is_some());
        assert!(all().iter().any(|s| s.pid == me));
        let parent = stat(me).unwrap().parent;
        assert!(below(parent).iter().any(|(pid, _)| *pid == me));
        assert!(!below(me).iter().any(|(pid, _)| *pid == parent));
    }
}
