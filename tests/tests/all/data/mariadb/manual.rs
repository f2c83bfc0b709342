//! Types the commands of the page on backups.

use super::{DATA, Database, WAIT, as_root};
use std::{thread::sleep, time::Duration};
use tests::{Ended, reader::steps};

impl Database {
    /// The lab's option file and directories take the place of Debian's.
    fn tries(&self, node: &str, commands: &str) -> Ended {
        let commands = commands
            .replace("/var/lib/mysql", DATA)
            .replace("/srv/backup", "/run/node/backup");
        let line = format!("set -e; export MARIADB_HOME=/run/lab; cd /; {commands}");
        self.site.cluster.lab.sh(node, &line)
    }

    #[track_caller]
    fn types(&self, node: &str, commands: &str) -> String {
        self.tries(node, commands).output(commands).unwrap()
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_manual_leads_from_a_backup_to_a_point_in_time() {
    let Some(database) = Database::with_options("backups of MariaDB", 2, "--from beta") else {
        return;
    };
    let [
        back_up,
        stop,
        set_aside,
        restore,
        replay,
        shut_down,
        start,
        promote,
    ]: [String; 8] = steps("docs/mariadb-backup.md").try_into().unwrap();
    let cluster = &database.site.cluster;
    let move_to = |node| {
        database.switch_over(node);
        database.wait_until_whole();
    };
    move_to("alpha");
    for node in database.nodes {
        database.types(node, &format!("mkdir /srv/backup; {back_up}"));
    }
    assert_eq!(database.types("beta", "ls /srv/backup"), "");
    let backup = database.types("alpha", "ls /srv/backup");
    // The commits that are wanted come from two primaries, and are in two files of the log.
    database.write(5);
    as_root(cluster, "alpha", "flush local binary logs").succeeds();
    move_to("beta");
    database.write(5);
    // The log has whole seconds.
    sleep(Duration::from_millis(1_100));
    let time = database.types("alpha", "date '+%F %T'");
    database.query("beta", "delete from app.written");
    database.wait_for_answer("alpha", "select count(*) from app.written", "0");

    database.types("alpha", &stop);
    for node in database.nodes {
        database.types(node, &set_aside);
    }
    for commands in [restore, replay, shut_down] {
        let commands = commands.replace("alpha-20270101-030000", backup.trim());
        database.types(
            "alpha",
            &commands.replace("2027-01-01 09:30:00", time.trim()),
        );
    }
    database
        .tries("alpha", &start)
        .ends(1, &["systole service promote db alpha"]);
    database.types("alpha", &promote);
    WAIT.until("alpha serves", || {
        database.address_holder() == Some("alpha")
    });
    database.assert_recovers();
    move_to("beta");
    database.assert_recovers();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_dump_with_accounts_loads_with_the_options_of_the_manual() {
    let Some(database) = Database::up("a dump of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let page = include_str!("../../../../../docs/mariadb.md");
    let options = page.split('`').find(|it| it.starts_with("--system="));
    let options = options.unwrap();
    database.types(
        primary,
        &format!(
            "mariadb-dump {options} --databases app >/run/node/dump.sql; \
             mariadb -e 'drop database app; drop user writer'; mariadb </run/node/dump.sql"
        ),
    );
    database.assert_recovers();
    database.switch_over(replica);
    database.assert_recovers();
}
