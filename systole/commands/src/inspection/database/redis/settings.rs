//! Judges Redis's own settings and files: does a killed process or a blackout lose acknowledged writes?

use crate::inspection::{durability::warning, inventory::Remark};
use ocf_agents::redis::Persistence;

/// A snapshot without keys has only a few fields about the server, and is shorter than this.
const EMPTY_SNAPSHOT_BYTES: usize = 256;

/// Judges how Redis is set up to write to its disk.
pub(super) fn risks(persistence: &Persistence) -> Vec<Remark> {
    let remarks = [in_memory(persistence), unflushed(persistence)];
    remarks.into_iter().flatten().collect()
}

/// Some packages of Valkey have `dir ./`, and leave the folder to their unit. The agent starts the server in the folder of its socket.
fn in_memory(persistence: &Persistence) -> Option<Remark> {
    let folder = persistence.folder.display().to_string();
    let name = folder.trim_end_matches('/').strip_prefix("/run/redis")?;
    (!name.contains('/')).then(|| Remark {
        fails: persistence.is_logged,
        what: format!("Redis would keep its data in {folder}, which a boot empties"),
        next: format!(
            "put the absolute path of its data into {}, such as 'dir /var/lib/valkey'",
            persistence.config.display()
        ),
    })
}

fn unflushed(persistence: &Persistence) -> Option<Remark> {
    let lost = match (persistence.is_logged, persistence.is_flushed) {
        (true, true) => return None,
        (true, false) => "a blackout loses the last writes to Redis",
        (false, _) => {
            "a blackout, or a crash while no replica runs, loses all writes to Redis since its last snapshot"
        }
    };
    let next = format!(
        "unless it is only a cache, put 'appendonly yes' and 'appendfsync always' into {}, and restart the service if it runs",
        persistence.config.display()
    );
    Some(warning(lost, next))
}

/// Whether a data file of Redis that begins like this holds any key. Even a server that was never used leaves a snapshot.
pub(super) fn has_keys(beginning: &[u8]) -> bool {
    // In a snapshot, the keys of a database follow the codes for "select database" and for its size.
    let selects = |codes: &[u8]| matches!(codes, [0xFE, _, 0xFB]);
    match (beginning.strip_prefix(b"REDIS")).or(beginning.strip_prefix(b"VALKEY")) {
        Some(snapshot) => snapshot.len() > EMPTY_SNAPSHOT_BYTES || snapshot.windows(3).any(selects),
        // The manifest of the append-only files only lists them.
        None => !beginning.is_empty() && !beginning.starts_with(b"file "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(remarks: Vec<Remark>) -> String {
        remarks.into_iter().map(|it| it.what + "\n").collect()
    }

    #[test]
    fn redis_must_write_each_command_to_its_disk() {
        let with = |text: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let config = file.path().display().to_string();
            let parameters = [("config", &*config), ("user", "nobody at all")];
            let parameters = parameters.map(|(name, it)| (name.to_owned(), it.to_owned()));
            said(risks(&Persistence::of(&parameters.into()).unwrap()))
        };
        assert!(with("appendfsync always").contains("last snapshot"));
        assert!(with("appendonly yes").contains("the last writes"));
        let flushed = "appendonly yes\nappendfsync always";
        assert_eq!(with(&format!("{flushed}\ndir /var/lib/redis")), "");
        assert!(with(&format!("{flushed}\ndir ./")).contains("which a boot empties"));
    }

    #[test]
    fn an_unused_server_has_no_keys_in_its_snapshot() {
        for magic in ["REDIS0010", "VALKEY080"] {
            let snapshot =
                |keys: &[u8]| [magic.as_bytes(), b"\xfa\x01a\x01b", keys, b"\xff"].concat();
            assert!(!has_keys(&snapshot(b"")), "{magic}");
            assert!(
                has_keys(&snapshot(b"\xfe\x00\xfb\x01\x00\x00\x01k\x01v")),
                "{magic}"
            );
        }
    }
}
