//! Types the commands of the pages on PostgreSQL, on nodes that have what Debian's packages set up.

use super::{WAIT, lab};
use std::path::Path;
use tests::{
    Ended, assert_has,
    cluster::{Cluster, NODES},
    debian::postgresql_version,
    reader::steps,
};

struct Debian(Cluster);

impl Debian {
    fn tries(&self, node: &str, commands: &str) -> Ended {
        let version = postgresql_version();
        // A lab has no systemd.
        let commands = commands
            .replace(
                "systemctl stop postgresql",
                &format!("pg_ctlcluster {version} main stop"),
            )
            .replace("/15/", &format!("/{version}/"));
        self.0.lab.sh(node, &format!("set -e; cd /; {commands}"))
    }

    #[track_caller]
    fn types(&self, node: &str, commands: &str) -> String {
        self.tries(node, commands).output(commands).unwrap()
    }

    fn everywhere(&self, commands: &str) {
        for node in NODES {
            self.types(node, commands);
        }
    }

    fn sql(&self, node: &str, statement: &str) -> String {
        let psql = format!("runuser -u postgres -- psql -XAtqc \"{statement}\"");
        self.types(node, &psql).trim().to_owned()
    }

    fn wait_until_well(&self) {
        let status = || self.0.lab.sh("alpha", "systole status");
        WAIT.until_or_show("all is well", || status().code == Some(0), || status().text);
    }

    /// Takes the first three steps of the page, for a database with a table `old`.
    fn with_service(test: &str) -> Option<Self> {
        let debian = Self(lab(test)?);
        debian.everywhere(&format!(
            "for dir in /etc/postgresql /var/lib/postgresql /var/log/postgresql; do mount -t tmpfs -o uid=postgres,mode=755 none $dir; done; \
             pg_createcluster --start {} main -- --no-sync",
            postgresql_version()
        ));
        debian.sql("alpha", "create table old as select 'kept'");
        let page = steps("docs/postgresql.md");
        debian.types("alpha", &page[0]);
        debian.everywhere(&page[1]);
        assert_has(
            &debian.types("alpha", &page[2]),
            "with standbys on beta, gamma",
        );
        Some(debian)
    }
}

#[test]
#[ignore = "needs a lab"]
fn the_manual_leads_from_a_database_to_a_drill() {
    let Some(debian) = Debian::with_service("the page on PostgreSQL") else {
        return;
    };
    let [_, _, _, list, drill, set]: [String; 6] = steps("docs/postgresql.md").try_into().unwrap();
    assert_has(
        &debian.types("alpha", &list),
        "gamma: standby, synchronous, lag under 1 MiB",
    );
    debian.wait_until_well();
    assert_has(&debian.types("alpha", &drill), "every expectation held");
    debian.types("alpha", &set);
    for node in NODES {
        let shown =
            "select *, current_setting('max_connections'), current_setting('work_mem') from old";
        assert_eq!(debian.sql(node, shown), "kept|200|8MB");
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_manual_leads_from_a_backup_to_a_point_in_time() {
    let test = "the page on backups";
    if !Path::new("/usr/bin/pgbackrest").exists() {
        return println!("skipped: {test}: needs pgbackrest");
    }
    let Some(debian) = Debian::with_service(test) else {
        return;
    };
    let [
        configure,
        set_up,
        back_up,
        stop,
        set_aside,
        restore,
        promote,
    ]: [String; 7] = steps("docs/postgresql-backup.md").try_into().unwrap();
    debian.everywhere(
        "install -d -o postgres /run/lab/srv/backup; mount --bind /run/lab/srv /srv; mount -t tmpfs -o uid=postgres none /var/log/pgbackrest; \
         touch /run/node/pgbackrest.conf; mount --bind /run/node/pgbackrest.conf /etc/pgbackrest.conf",
    );
    debian.everywhere(&configure);
    debian.types("alpha", &set_up);
    debian.everywhere(&back_up);
    // The commits that are wanted are on two timelines.
    debian.sql("alpha", "insert into old values ('on alpha')");
    debian.types("alpha", "systole service move db beta --yes --hold 0; systole service move db --clear --yes --hold 0");
    debian.sql("beta", "insert into old values ('on beta')");
    let time = debian.sql("beta", "select clock_timestamp()");
    debian.sql("beta", "delete from old");

    debian.types("alpha", &stop);
    debian.everywhere(&set_aside);
    let restore = restore.replace("2027-01-01 03:00:00+00", &time);
    debian
        .tries("alpha", &restore)
        .ends(1, &["systole service promote db alpha"]);
    assert_eq!(debian.sql("alpha", "table old"), "kept\non alpha\non beta");
    debian.types("alpha", &promote);
    debian.wait_until_well();
    debian.sql("alpha", "insert into old values ('after')");
    debian.types("alpha", "systole service move db gamma --yes --hold 0");
    assert_eq!(debian.sql("gamma", "select count(*) from old"), "4");
    debian.everywhere(&back_up);
}
