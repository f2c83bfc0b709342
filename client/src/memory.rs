//! Finds out beforehand whether a large document fits into the memory that this process may use. A failed allocation would abort
//! the program, and a control group would have it killed, both without a word about the cause.

use rustix::process::{Resource, getrlimit};
use std::{fs, hint::black_box, io, path::Path};

/// Less than this many bytes are taken for granted.
const LITTLE: usize = 32 << 20;

/// Checks that about this many further bytes can be had.
pub(crate) fn require(bytes: usize) -> io::Result<()> {
    if bytes <= LITTLE || can_reserve(bytes) && of_control_group().is_none_or(|all| bytes < all) {
        return Ok(());
    }
    let text = format!(
        "it needs about {} MiB more memory, which is above the limit for this process; see ulimit -v and the control group",
        bytes >> 20
    );
    Err(io::Error::new(io::ErrorKind::OutOfMemory, text))
}

/// Whether the address space is limited. Each thread reserves much more of it than it uses.
pub(crate) fn is_address_space_limited() -> bool {
    getrlimit(Resource::As).current.is_some()
}

/// The pages are never touched, so this costs nothing.
fn can_reserve(bytes: usize) -> bool {
    let mut probe = Vec::<u8>::new();
    let is_reserved = probe.try_reserve_exact(bytes).is_ok();
    black_box(probe);
    is_reserved
}

fn of_control_group() -> Option<usize> {
    let groups = host::proc::Entry::own().text("cgroup")?;
    lowest_limit(&groups, Path::new("/sys/fs/cgroup"))
}

/// Returns the lowest limit of the listed control groups and those around them, in either version of cgroups(7).
fn lowest_limit(groups: &str, mounted: &Path) -> Option<usize> {
    let of_line = |line: &str| {
        let (controller, group) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controller {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };
        let limits = Path::new(group).ancestors().filter_map(|group| {
            let text = fs::read_to_string(mounted.join(controller).join(group).join(file));
            text.ok()?.trim().parse::<usize>().ok()
        });
        limits.min()
    };
    groups.lines().filter_map(of_line).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_on_the_way_to_the_root_counts() {
        let mounted = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("batch/memory.max", "7000\n"),
            ("batch/job/memory.max", "max\n"),
            ("memory/old/memory.limit_in_bytes", "9000\n"),
        ] {
            let file = mounted.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, limit).unwrap();
        }
        let limit = |groups| lowest_limit(groups, mounted.path());
        assert_eq!(limit("0::/batch/job\n"), Some(7000));
        assert_eq!(limit("5:cpu:/batch\n4:memory:/old\n0::/\n"), Some(9000));
        assert_eq!(limit("0::/other\n"), None);
    }
}
