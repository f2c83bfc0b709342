//! Reads and judges PostgreSQL's own settings: with which of them are commits lost, or can no standby follow?

use crate::inspection::{durability::warning, inventory::Remark, machine};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// Returns what would end the replication with these values of the settings.
pub(crate) fn objections(setting: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let remarks = against_replication(setting).into_iter();
    remarks
        .map(|it| it.what.replacen(" has ", " would have ", 1))
        .collect()
}

/// Judges the configuration of a server with Debian's agent. `setting` returns the value that the server would use.
pub(super) fn risks(setting: impl Fn(&str) -> Option<String>) -> Vec<Remark> {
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
pub(super) fn against_replication(setting: impl Fn(&str) -> Option<String>) -> Vec<Remark> {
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

/// The value that PostgreSQL would use for a setting. `config` is its configuration file, unless that is in the data directory.
pub(super) fn read(
    pg_ctl: &Path,
    data: &Path,
    config: Option<&PathBuf>,
    name: &str,
) -> Result<String, String> {
    let mut postgres = Command::new(pg_ctl.with_file_name("postgres"));
    // The server's user can read the environment of this process.
    postgres.env_clear().current_dir("/");
    // With `-C` as its first option, the server only prints the value.
    postgres.args(["-C", name, "-D"]).arg(data);
    postgres.args(config.map(|file| format!("--config-file={}", file.display())));
    Ok(machine::answer(&mut postgres)?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(remarks: Vec<Remark>) -> String {
        remarks.into_iter().map(|it| it.what + "\n").collect()
    }

    #[test]
    fn postgresql_must_flush_and_wait_for_its_standby() {
        let with = |commit: &str, other: &str| {
            said(risks(|name| {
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
}
