//! Judges Redis's own settings and files: does a boot lose the data, or a failover the password?

use crate::inspection::{findings::Finding, inventory::Remark};
use ocf_agents::redis::{EMPTY_SNAPSHOT_BYTES, Persistence};

/// Some packages of Valkey have `dir ./`, and leave the folder to their unit. The agent starts the server in the folder of its socket.
pub(super) fn in_memory(persistence: &Persistence) -> Option<Remark> {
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

/// Refuses copies of which only some ask for a password. Each node comes with whether its copy admits clients without one.
pub(super) fn unequal_access(nodes: &[(&str, bool)]) -> Option<Finding> {
    let those = |is_open| Vec::from_iter(nodes.iter().filter(|it| it.1 == is_open).map(|it| it.0));
    let (open, closed) = (those(true), those(false));
    (!open.is_empty() && !closed.is_empty()).then(|| {
        let what = format!(
            "Redis admits clients without a password on {}, but not on {}.",
            open.join(", "),
            closed.join(", ")
        );
        let next = "give all nodes the same requirepass, masterauth and users, in the files and on the servers that run";
        Finding {
            nodes: open.into_iter().map(str::to_owned).collect(),
            ..Finding::failure(what, next)
        }
    })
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

    #[test]
    fn only_a_cache_may_keep_its_data_where_a_boot_empties_it() {
        let with = |text: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let config = file.path().display().to_string();
            let parameters = [("config", &*config), ("user", "nobody at all")];
            let parameters = parameters.map(|(name, it)| (name.to_owned(), it.to_owned()));
            in_memory(&Persistence::of(&parameters.into()).unwrap()).map(|it| it.fails)
        };
        assert_eq!(with("dir /var/lib/redis"), None);
        assert_eq!(with("dir ./"), Some(true));
        assert_eq!(with("dir ./\nsave ''"), Some(false));
    }

    #[test]
    fn all_copies_ask_for_a_password_or_none_does() {
        let open = |a, b| unequal_access(&[("a", a), ("b", b)]).map(|it| it.nodes.join(" "));
        assert_eq!([open(true, true), open(false, false)], [None, None]);
        assert_eq!(open(false, true).as_deref(), Some("b"));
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
