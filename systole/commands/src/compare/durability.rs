//! Judges a server's own settings: with which of them does a killed process, a second failure or a blackout lose acknowledged writes?
//!
//! What only risks data is a warning, because a user may prefer speed. Nothing here reads a file or runs a program.

use super::inventory::Remark;
use cib::Element;
use ocf_agents::redis::Persistence;

/// A snapshot without keys has only a few fields about the server, and is shorter than this.
const EMPTY_SNAPSHOT_BYTES: usize = 256;

pub(super) fn warning(what: impl Into<String>, next: impl Into<String>) -> Remark {
    Remark {
        fails: false,
        what: what.into(),
        next: next.into(),
    }
}

/// Judges how Redis is set up to write to its disk.
pub(super) fn redis(persistence: &Persistence) -> Vec<Remark> {
    let remarks = [redis_in_memory(persistence), redis_unflushed(persistence)];
    remarks.into_iter().flatten().collect()
}

/// Some packages of Valkey have `dir ./`, and leave the folder to their unit. The agent starts the server in the folder of its socket.
fn redis_in_memory(persistence: &Persistence) -> Option<Remark> {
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

fn redis_unflushed(persistence: &Persistence) -> Option<Remark> {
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

/// Judges PostgreSQL's configuration. `setting` returns the value that the server would use.
pub(super) fn postgresql(setting: impl Fn(&str) -> Option<String>) -> Vec<Remark> {
    let (damage, failover) = (
        "a blackout can damage the database",
        "a failover loses the last commits",
    );
    let unsafe_values = [
        ("fsync", "off", damage),
        ("full_page_writes", "off", damage),
        ("synchronous_commit", "off", failover),
        ("synchronous_commit", "local", failover),
        (
            "synchronous_commit",
            "remote_write",
            "a blackout can lose the last commits",
        ),
    ];
    let found = unsafe_values
        .into_iter()
        .filter(|(name, value, _)| setting(name).as_deref() == Some(value));
    found
        .map(|(name, value, effect)| {
            warning(
                format!("PostgreSQL has {name} = {value}, so {effect}"),
                format!("set {name} = on"),
            )
        })
        .collect()
}

/// Finds the settings with which no standby can follow PostgreSQL.
pub(super) fn postgresql_replication(setting: impl Fn(&str) -> Option<String>) -> Vec<Remark> {
    let useless_values = [
        ("listen_addresses", "localhost", "'*'"),
        ("wal_level", "minimal", "replica"),
        ("max_wal_senders", "0", "10"),
        ("max_replication_slots", "0", "10"),
    ];
    let found = useless_values
        .into_iter()
        .filter(|(name, value, _)| setting(name).as_deref() == Some(value));
    let remarks = found.map(|(name, value, better)| Remark {
        fails: true,
        what: format!("PostgreSQL has {name} = {value}, so no standby can follow it"),
        next: format!("set {name} = {better} in postgresql.conf"),
    });
    remarks.collect()
}

/// Judges a resource in the output of `drbdadm dump`. What it does not set comes from the common section.
pub(super) fn drbd(resource: &str, dump: &str) -> Result<Vec<Remark>, String> {
    let section = |head: &str| {
        let lines = dump
            .lines()
            .skip_while(|line| line.replace('"', "") != format!("{head} {{"));
        lines.take_while(|line| *line != "}").collect::<Vec<_>>()
    };
    let (common, own) = (section("common"), section(&format!("resource {resource}")));
    if own.is_empty() {
        return Err(format!("'drbdadm dump' shows no resource {resource}"));
    }
    let option = |name: &str| {
        let lines = common.iter().chain(&own);
        let mut options = lines.filter_map(|line| line.trim().split_once(char::is_whitespace));
        let (_, value) = options.rfind(|(known, _)| *known == name)?;
        Some(value.trim().trim_end_matches(';'))
    };
    let mut found = Vec::new();
    if let Some(protocol @ ("A" | "B")) = option("protocol") {
        found.push(warning(
            format!("the DRBD resource {resource} has protocol {protocol}, so a failover can lose the last writes"),
            "set 'protocol C'",
        ));
    }
    let is_fenced = option("fencing").is_some_and(|policy| policy != "dont-care");
    if !is_fenced || option("fence-peer").is_none() {
        found.push(warning(
            format!(
                "the DRBD resource {resource} does not fence its peer, so after a second failure the node with old data can become the primary"
            ),
            "set 'fencing resource-and-stonith', and the handlers crm-fence-peer.sh and crm-unfence-peer.sh",
        ));
    }
    Ok(found)
}

/// Judges the exports of the kernel's NFS server.
pub(super) fn exports(text: &str) -> Vec<Remark> {
    let joined = text.replace("\\\r\n", " ").replace("\\\n", " ");
    let lines = joined.lines().filter_map(|line| {
        line.split('#')
            .next()?
            .trim()
            .split_once(char::is_whitespace)
    });
    let is_async = |clients: &str| {
        let mut options = clients.split([' ', '\t', '(', ')', ',']);
        options.any(|option| matches!(option, "async" | "-async"))
    };
    lines
        .filter(|(_, clients)| is_async(clients))
        .map(|(path, _)| {
            warning(
                format!("{path} is exported with 'async', so the loss of its node loses writes that clients have committed"),
                "export it with 'sync'",
            )
        })
        .collect()
}

/// Whether a virtual machine writes to this `<disk>` of its definition.
pub(super) fn is_written(disk: &Element) -> bool {
    disk.attr("device") != Some("cdrom") && disk.child("readonly").is_none()
}

/// Judges a `<disk>` to which a virtual machine writes.
pub(super) fn virtual_disk(disk: &Element) -> Option<Remark> {
    disk.child("driver")
        .filter(|driver| driver.attr("cache") == Some("unsafe"))?;
    let name = disk
        .child("target")
        .and_then(|target| target.attr("dev"))
        .unwrap_or("of the machine");
    Some(warning(
        format!(
            "the disk {name} has cache='unsafe', so the loss of its node loses writes that the guest has flushed"
        ),
        "set cache='none' in the machine's definition",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(remarks: impl IntoIterator<Item = Remark>) -> String {
        remarks
            .into_iter()
            .map(|remark| remark.what + "\n")
            .collect()
    }

    #[test]
    fn redis_must_write_each_command_to_its_disk() {
        let with = |text: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let config = file.path().display().to_string();
            let parameters = [("config", &*config), ("user", "nobody at all")];
            let parameters = parameters.map(|(name, it)| (name.to_owned(), it.to_owned()));
            said(redis(&Persistence::of(&parameters.into()).unwrap()))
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

    #[test]
    fn postgresql_must_flush_and_wait_for_its_standby() {
        let with = |commit: &str, other: &str| {
            said(postgresql(|name| {
                Some(
                    if name == "synchronous_commit" {
                        commit
                    } else {
                        other
                    }
                    .to_owned(),
                )
            }))
        };
        assert_eq!(with("on", "on") + &with("remote_apply", "on"), "");
        assert!(with("local", "on").contains("synchronous_commit = local, so a failover"));
        assert_eq!(with("on", "off").matches("damage the database").count(), 2);
    }

    #[test]
    fn drbd_must_be_synchronous_and_fence_its_peer() {
        let example = include_str!("../../../../examples/mail-store/mail.res");
        assert!(drbd("post", example).is_err());
        let drbd = |resource, dump: &str| drbd(resource, dump).unwrap();
        assert_eq!(said(drbd("mail", example)), "");
        let in_common = format!("common {{\n net {{\n  protocol   A;\n }}\n}}\n{example}");
        assert_eq!(said(drbd("mail", &in_common)), "");
        let inherited =
            in_common.replace("protocol C;", "") + "resource other {\n protocol C;\n}\n";
        assert!(said(drbd("mail", &inherited)).contains("protocol A"));
        assert!(
            said(drbd("mail", &example.replace("protocol C", "protocol A"))).contains("protocol A")
        );
        for (safe, other) in [
            ("resource-and-stonith", "dont-care"),
            ("fencing r", "# "),
            ("fence-peer \"", "# "),
        ] {
            assert!(
                said(drbd("mail", &example.replace(safe, other))).contains("old data"),
                "{safe}"
            );
        }
    }

    #[test]
    fn exports_must_be_synchronous() {
        let text = "/srv/async a(rw,sync) # async\n#/old *(async)\n/b x(ro) \\\n y(rw,async)\n/c -async z\n";
        let found = exports(text);
        let paths: Vec<_> = found
            .iter()
            .filter_map(|r| r.what.split(' ').next())
            .collect();
        assert_eq!(paths, ["/b", "/c"]);
    }

    #[test]
    fn a_virtual_disk_must_pass_on_flushes() {
        let disk = |cache: &str| {
            let text = format!("<disk><driver cache='{cache}'/><target dev='vda'/></disk>");
            said(virtual_disk(&Element::parse(&text).unwrap()))
        };
        assert!(disk("unsafe").contains("the disk vda"));
        assert_eq!(disk("writeback"), "");
        assert!(!is_written(
            &Element::parse("<disk device='cdrom'/>").unwrap()
        ));
    }
}
