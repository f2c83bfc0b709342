//! Decides which servers and configurations the agent can run without breaking its promise.

use super::super::options::Options;
use std::path::Path;

/// The first release of each series in which only `--init-rpl-role` truncates the binary log (MDEV-33465).
const FIRST_RELEASES: [[u32; 3]; 2] = [[10, 11, 9], [11, 4, 3]];
/// Every release from this one on behaves like that.
const FIRST_OF_ALL_LATER: [u32; 3] = [11, 5, 2];

/// The options with which a replica would not get every write.
const FILTERS: &str = "binlog-do-db binlog-ignore-db replicate-do-db replicate-ignore-db replicate-do-table replicate-ignore-table \
                       replicate-wild-do-table replicate-wild-ignore-table replicate-rewrite-db";
/// The options that name a folder for files which a new copy has to replace.
const FOLDERS: &str =
    "innodb-data-home-dir innodb-log-group-home-dir innodb-undo-directory aria-log-dir-path";

/// Reads the output of `mariadbd --version`. Returns the release, or why the agent refuses it.
pub(crate) fn release(output: &str) -> Result<String, String> {
    let mut words = output.split_whitespace().skip_while(|word| *word != "Ver");
    let full = words.nth(1).unwrap_or_default();
    let release = full.split('-').next().unwrap_or_default();
    if !full.contains("MariaDB") {
        return Err(format!(
            "the server is MySQL {release}, and the agent runs only MariaDB; use the agent ocf:heartbeat:mysql for MySQL"
        ));
    }
    let numbers = Vec::from_iter(release.split('.').filter_map(|it| it.parse::<u32>().ok()));
    let is_in = |first: &[u32; 3]| numbers.starts_with(&first[..2]) && numbers[..] >= first[..];
    match FIRST_RELEASES.iter().any(is_in) || numbers[..] >= FIRST_OF_ALL_LATER[..] {
        true => Ok(release.to_owned()),
        false => Err(format!(
            "MariaDB {release} can drop acknowledged commits when it restarts; install MariaDB 10.11.9, 11.4.3 or a later long-term release"
        )),
    }
}

/// Fails with the first option that the agent cannot work with.
pub(crate) fn check(options: &Options, datadir: &Path) -> Result<(), String> {
    if options.is_on("wsrep-on") {
        return Err("the option wsrep_on makes the server a member of a Galera cluster, which has its own failover; use the agent ocf:heartbeat:galera for Galera".to_owned());
    }
    if options.is_on("require-secure-transport") {
        return Err("the option require_secure_transport would refuse the agents of the other nodes; remove the option, and give the application's accounts REQUIRE SSL".to_owned());
    }
    let is_outside = |name: &&str| {
        options
            .value(name)
            .is_some_and(|it| datadir.join(it) != datadir)
    };
    match FOLDERS.split_whitespace().find(is_outside) {
        Some(name) => Err(format!(
            "the option {name} puts files outside {}, where a new copy cannot replace them; move those files into the data directory, and remove the option",
            datadir.display()
        )),
        None => Ok(()),
    }
}

/// Fails with the first option that keeps writes from a replica.
pub(crate) fn check_filters(options: &Options) -> Result<(), String> {
    const SKIPPED_ERRORS: &str = "slave-skip-errors";
    let skips = options
        .value(SKIPPED_ERRORS)
        .is_some_and(|it| !it.eq_ignore_ascii_case("off"));
    let filter = FILTERS
        .split_whitespace()
        .find(|name| options.has_any_value(name));
    match filter.or(skips.then_some(SKIPPED_ERRORS)) {
        Some(name) => Err(format!(
            "with the option {name}, a replica could lack acknowledged commits; remove the option"
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mysql_and_releases_that_truncate_by_themselves_are_refused_by_name() {
        let of = |it| {
            release(&format!(
                "mariadbd  Ver {it}-MariaDB-0+deb12u1 for debian-linux-gnu"
            ))
        };
        for good in ["10.11.9", "10.11.19", "11.4.3", "11.8.3", "12.3.1"] {
            assert_eq!(of(good).as_deref(), Ok(good));
        }
        for old in ["10.5.29", "10.6.22", "10.11.8", "11.2.2", "11.4.2"] {
            assert!(of(old).unwrap_err().contains(old));
        }
        let mysql =
            release("/usr/sbin/mysqld  Ver 8.0.36 for Linux on x86_64 (Source distribution)");
        assert!(mysql.unwrap_err().contains("MySQL 8.0.36"));
    }

    #[test]
    fn a_filter_is_named_in_whichever_spelling() {
        let of = |line| check_filters(&Options::parse(line));
        assert_eq!(
            of("--slave-skip-errors=OFF --binlog_ignore_db= --binlog_format=ROW"),
            Ok(())
        );
        for line in [
            "--binlog_ignore_db=off",
            "--Binlog_Ignore_DB=archive",
            "--loose-binlog-ign=archive",
            "--binlog_ignore_db=archive --binlog_ignore_db=",
        ] {
            assert!(of(line).unwrap_err().contains("binlog-ignore-db"), "{line}");
        }
        assert!(
            of("--Slave_Skip_Err=1062")
                .unwrap_err()
                .contains("slave-skip-errors")
        );
    }

    #[test]
    fn an_option_that_would_break_the_promise_is_named() {
        let of = |line| check(&Options::parse(line), Path::new("/var/lib/mysql"));
        assert_eq!(
            of("--wsrep_on=OFF --innodb_undo_directory=./ --innodb=FORCE"),
            Ok(())
        );
        assert!(of("--wsrep_on=ON").unwrap_err().contains("Galera"));
        assert!(
            of("--innodb_data_home_dir=/srv")
                .unwrap_err()
                .contains("innodb-data-home-dir")
        );
    }
}
