//! The closed list of the server's variables on which the guarantee rests, and what a wrong value of each may have done.
//!
//! The agent passes them at every start, and reads them from the running server at every monitor, in both roles. Two things are not in
//! the list, because they have no one right value to set: `rpl_semi_sync_master_enabled` follows the record, and a filter is refused.

use super::super::{options::Options, sql::literal};

/// A global variable of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) value: &'static str,
    pub(crate) harm: Harm,
    /// Other values that are as safe. A setting that has some has a safe default, too.
    alternatives: &'static [&'static str],
    /// The first release that has the variable, as a versioned comment writes it.
    since: u32,
}

/// What may have happened while a setting had another value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    /// Nothing that outlasts the wrong value.
    None,
    /// The same, and the setting concerns only tables that are not InnoDB.
    ToOtherEngines,
    /// Commits are in the copy's files, but not on its disk.
    Unsynced,
    /// A primary has acknowledged commits that no replica has.
    Unreplicated,
    /// A primary has logged statements, from which a replica can compute other rows.
    LoggedStatements,
    /// A replica has left out or altered writes, or has passed over signs that its data differs.
    Skipped,
    /// A replica acknowledges although the record does not say so, or the other way round.
    WrongAcknowledgements,
}

const fn setting(name: &'static str, value: &'static str, harm: Harm) -> Setting {
    Setting {
        name,
        value,
        harm,
        alternatives: &[],
        since: 0,
    }
}

const ALL: &[Setting] = &[
    setting("sync_binlog", "1", Harm::Unsynced),
    setting("innodb_flush_log_at_trx_commit", "1", Harm::Unsynced),
    Setting {
        alternatives: &["fsync", "O_DSYNC"],
        ..setting("innodb_flush_method", "O_DIRECT", Harm::None)
    },
    setting("innodb_doublewrite", "ON", Harm::None),
    setting("innodb_force_recovery", "0", Harm::None),
    setting("sync_frm", "ON", Harm::None),
    // Accounts, routines and events are in Aria tables. With these two, Aria syncs its log before a statement returns.
    setting("aria_group_commit", "none", Harm::Unsynced),
    Setting {
        alternatives: &["ALWAYS"],
        ..setting("aria_sync_log_dir", "NEWFILE", Harm::None)
    },
    // MyISAM then syncs its files before a statement returns.
    setting("flush", "ON", Harm::ToOtherEngines),
    // A replica takes its own default for a table whose definition names no engine.
    setting("default_storage_engine", "InnoDB", Harm::ToOtherEngines),
    setting("binlog_format", "ROW", Harm::LoggedStatements),
    setting("log_slave_updates", "ON", Harm::None),
    setting(
        "rpl_semi_sync_master_wait_point",
        "AFTER_SYNC",
        Harm::Unreplicated,
    ),
    // With these two, a commit never gives up waiting for a replica by itself.
    setting(
        "rpl_semi_sync_master_wait_no_slave",
        "ON",
        Harm::Unreplicated,
    ),
    setting(
        "rpl_semi_sync_master_timeout",
        "18446744073709551615",
        Harm::Unreplicated,
    ),
    // The relay log has acknowledged commits, so it must outlast a crash.
    setting("relay_log_recovery", "OFF", Harm::None),
    setting("sync_master_info", "1", Harm::None),
    setting("sync_relay_log_info", "1", Harm::None),
    // The server's default is read-only. Any other statement here could change what the replica applies or logs.
    setting(
        "init_slave",
        "SET SESSION TRANSACTION READ WRITE",
        Harm::Skipped,
    ),
    setting(
        "replicate_events_marked_for_skip",
        "REPLICATE",
        Harm::Skipped,
    ),
    Setting {
        alternatives: &[""],
        ..setting("slave_skip_errors", "OFF", Harm::Skipped)
    },
    setting("slave_exec_mode", "STRICT", Harm::Skipped),
    Setting {
        alternatives: &["ALL_NON_LOSSY"],
        ..setting("slave_type_conversions", "", Harm::Skipped)
    },
    setting("slave_run_triggers_for_rbr", "NO", Harm::Skipped),
    setting("slave_sql_verify_checksum", "ON", Harm::None),
    setting("gtid_strict_mode", "ON", Harm::Skipped),
    setting("gtid_ignore_duplicates", "OFF", Harm::Skipped),
    // A replica must take the largest event that a primary can send.
    setting("slave_max_allowed_packet", "1073741824", Harm::None),
    // Otherwise a binary log does not expire until a replica has read it, and nobody reads that of a replica or of a lone primary.
    Setting {
        since: 11_04_00,
        ..setting("slave_connections_needed_for_purge", "0", Harm::None)
    },
];

/// The settings of a server. `acknowledges` is present while the server receives from a primary.
pub(crate) fn list(accepts_loss: bool, acknowledges: Option<bool>) -> Vec<Setting> {
    const SWITCH: &str = "rpl_semi_sync_slave_enabled";
    let of_connection: &[Setting] = match acknowledges {
        Some(true) => &[
            setting(SWITCH, "ON", Harm::WrongAcknowledgements),
            setting("sync_relay_log", "1", Harm::Unsynced),
        ],
        Some(false) => &[setting(SWITCH, "OFF", Harm::WrongAcknowledgements)],
        None => &[],
    };
    let all = ALL.iter().chain(of_connection).copied();
    Vec::from_iter(all.filter(|it| !accepts_loss || it.harm != Harm::ToOtherEngines))
}

/// A query whose one row has the settings that the server knows, each under its name.
pub(crate) fn query(settings: &[Setting]) -> String {
    let column = |Setting { name, since, .. }: &Setting| match since {
        0 => format!(", @@global.{name} AS `{name}`"),
        _ => format!(" /*M!{since} , @@global.{name} AS `{name}` */"),
    };
    let columns = String::from_iter(settings.iter().map(column));
    format!("SELECT @@version AS version{columns}")
}

impl Setting {
    /// Whether the server shows an unsafe value. A variable that its release lacks reads as empty.
    pub(crate) fn is_weakened(&self, shown: &str) -> bool {
        let is_unknown = self.since != 0 && shown.is_empty();
        let is_shown = |value: &&str| match *value {
            "ON" if shown == "1" => true,
            "OFF" if shown == "0" => true,
            value => value.eq_ignore_ascii_case(shown),
        };
        !is_unknown && !self.alternatives.iter().chain([&self.value]).any(is_shown)
    }

    /// The statement that restores it.
    pub(crate) fn statement(&self) -> String {
        match self.value.parse::<u64>() {
            Ok(number) => format!("SET GLOBAL {}={number}", self.name),
            Err(_) => format!("SET GLOBAL {}={}", self.name, literal(self.value)),
        }
    }

    /// The option for the server's command line, unless the option files have made a safe choice among several.
    pub(in super::super) fn option(&self, options: &Options) -> Option<String> {
        let name = self.name.replace('_', "-");
        let is_left = !self.alternatives.is_empty()
            && options.value(&name).is_none_or(|it| !self.is_weakened(it));
        let prefix = if self.since == 0 { "" } else { "loose-" };
        (!is_left).then(|| format!("--{prefix}{name}={}", self.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Setting {
        *ALL.iter().find(|it| it.name == name).unwrap()
    }

    #[test]
    fn a_value_is_read_as_either_release_shows_it() {
        let doublewrite = named("innodb_doublewrite");
        assert!(!doublewrite.is_weakened("1") && !doublewrite.is_weakened("ON"));
        assert!(doublewrite.is_weakened("0") && doublewrite.is_weakened("fast"));
        let purge = named("slave_connections_needed_for_purge");
        assert!(!purge.is_weakened("") && purge.is_weakened("1"));
        assert!(named("init_slave").is_weakened(""));
    }

    #[test]
    fn only_a_safe_choice_of_the_option_files_is_left_alone() {
        let option = |name, line| named(name).option(&Options::parse(line));
        assert_eq!(option("innodb_flush_method", ""), None);
        assert_eq!(
            option("innodb_flush_method", "--innodb_flush_method=fsync"),
            None
        );
        assert_eq!(
            option("innodb_flush_method", "--Innodb_Flush_Meth=nosync").as_deref(),
            Some("--innodb-flush-method=O_DIRECT")
        );
        assert_eq!(
            option("sync_binlog", "").as_deref(),
            Some("--sync-binlog=1")
        );
    }

    #[test]
    fn accepting_a_loss_frees_only_the_other_engines() {
        let (strict, lenient) = (list(false, Some(true)), list(true, Some(true)));
        let freed = strict.iter().filter(|it| !lenient.contains(it));
        assert_eq!(
            Vec::from_iter(freed.map(|it| it.name)),
            ["flush", "default_storage_engine"]
        );
    }
}
