//! What PostgreSQL has around it in a storm: an archive of its log, a backup, and a reader on a standby.

use super::{cluster::Cluster, plan::Data};
use crate::beside::{
    data::{
        ADDRESS, GUEST, SERVICE, on_guest,
        postgresql::{Additions, DATA, Postgresql},
    },
    side::wait,
};
use std::{collections::BTreeSet, thread::sleep, time::Duration};

/// All machines see this folder. It never fails.
const STORE: &str = "/run/lab/told/store";
const READ_ADDRESS: &str = "192.0.2.101";
/// Time in which the archive must catch up after the storm. An archiver that has failed sleeps for a minute.
const ARCHIVE_LIMIT: Duration = Duration::from_secs(75);

/// Like a backup tool, it refuses to replace a file with another. It is slow, so that a failover finds it behind.
const ARCHIVE: &str = "sleep 0.7; cd $STORE/archive && if [ -e %f ]; then cmp %f $DATA/%p; \
                       else t=$(mktemp .XXXXXX) && cp $DATA/%p $t && mv $t %f; fi";

/// The reader keeps a table locked on a standby while the primary empties that, which holds the replay up.
const READER: &str = r#"
export PGUSER=postgres PGCONNECT_TIMEOUT=2
while :; do
	timeout 12 psql -h $READ_ADDRESS -XAtq -c begin -c 'select pg_is_in_recovery() from written limit 1' -c 'table report' -c 'select pg_sleep(8)' >>$STORE/read &
	sleep 2
	timeout 5 psql -h $ADDRESS -Xq -c "set lock_timeout = '1s'" -c 'truncate report'
	wait
done"#;

/// What a backup tool leaves behind. An interruption leaves either directory whole, or none.
const RESTORE: &str = r#"runuser -u postgres -- sh -ec '
cd $DATA/..; rm -rf restored replaced; cp -a $STORE/backup restored
touch restored/recovery.signal; echo "recovery_target_name = '\''start'\''" >>restored/postgresql.auto.conf; sync -f restored
mv data replaced; mv restored data; rm -rf replaced; sync -f data'"#;

/// Brings the backup up to date with the archive, on another machine, and prints its numbers.
const RECOVER: &str = r#"runuser -u postgres -- sh -ec '
cd $STORE; cp -a backup trial; touch trial/recovery.signal; : >trial/postgresql.auto.conf
trap "$PROGRAMS/pg_ctl -s -D trial -m immediate stop" EXIT
$PROGRAMS/pg_ctl -s -D trial -l trial.log -o "-k $STORE --archive_mode=off --logging_collector=off --max_connections=150 --fsync=off" start
ask() { psql -h $STORE -XAt -c "$1"; }
while [ "$(ask "select pg_is_in_recovery()")" = t ]; do sleep 0.3; done
ask "select n from written"' || { tail -n 5 $STORE/trial.log; exit 1; }"#;

fn filled(script: &str) -> String {
    let values = [
        ("$STORE", STORE),
        ("$DATA", DATA),
        ("$READ_ADDRESS", READ_ADDRESS),
        ("$ADDRESS", ADDRESS),
    ];
    values
        .iter()
        .fold(script.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        })
}

/// Returns the shell line that replaces the data of a node with the backup, and aims it at the moment before the client's first write.
pub(super) fn restore_script() -> String {
    filled(RESTORE)
}

/// The surroundings of one service.
pub(super) struct Surroundings<'a> {
    cluster: &'a Cluster,
    pub(super) database: Postgresql,
}

impl<'a> Surroundings<'a> {
    /// Adds the service.
    pub(super) fn add(cluster: &'a Cluster, data: Data) -> Result<Self, String> {
        let folders = format!("install -d -o postgres {STORE} {STORE}/archive");
        cluster.side.run(GUEST, &folders).output(&folders)?;
        let waiting = if data.commits_wait {
            "wait"
        } else {
            "continue"
        };
        let additions = Additions {
            initdb_options: "--wal-segsize=1",
            settings: filled(&format!(
                "archive_mode = on\narchive_timeout = 1\narchive_command = '{ARCHIVE}'\nrestore_command = 'cp $STORE/archive/%f %p'"
            )),
            options: format!("--without-standby {waiting} --read-address {READ_ADDRESS}"),
        };
        let database = Postgresql::add(&cluster.side, &additions)?;
        Ok(Self { cluster, database })
    }

    /// Takes the backup. The client's table must exist.
    pub(super) fn back_up(&self) -> Result<(), String> {
        self.query("create table report (n int);")?;
        let programs = self.database.programs.display();
        self.run(GUEST, &format!("cd /; runuser -u postgres -- {programs}/pg_basebackup -h {ADDRESS} -c fast -N -D {STORE}/backup"))?;
        self.query("select pg_create_restore_point('start');")
            .map(drop)
    }

    /// Restores the whole service in the manual's steps.
    pub(super) fn restore(&self) -> Result<(), String> {
        self.query("drop table written;")?;
        self.wait_for_archive()?;
        let nodes = self.cluster.side.nodes();
        let service = |words: &str| format!("systole service {words} --yes --hold 0");
        self.run(nodes[0], &service(&format!("stop {SERVICE}")))?;
        self.run(nodes[0], &restore_script())?;
        for node in &nodes[1..] {
            self.run(node, &format!("mv {DATA} {DATA}.before"))?;
        }
        // It fails, because it finds no primary.
        self.cluster
            .side
            .run(nodes[0], &service(&format!("start {SERVICE}")));
        self.run(
            nodes[0],
            &service(&format!("promote {SERVICE} {}", nodes[0])),
        )
        .map(drop)
    }

    /// The reader ends with the lab.
    pub(super) fn start_reader(&self) -> Result<(), String> {
        let start = format!(
            "cat >{STORE}/reader <<'END'{}\nEND\nsetsid bash {STORE}/reader >/dev/null 2>&1 </dev/null &",
            filled(READER)
        );
        self.run(GUEST, &start)?;
        let is_on_standby = || {
            sleep(Duration::from_secs(1));
            self.run(GUEST, &format!("grep -x t {STORE}/read")).is_ok()
        };
        wait(ARCHIVE_LIMIT, is_on_standby)
            .then_some(())
            .ok_or_else(|| "the reader reaches no standby".to_owned())
    }

    /// Returns the numbers that the backup and the archive have together.
    pub(super) fn archived_numbers(&self) -> Result<BTreeSet<u64>, String> {
        self.wait_for_archive()?;
        let programs = self.database.programs.display().to_string();
        let text = self.run(GUEST, &filled(RECOVER).replace("$PROGRAMS", &programs))?;
        Ok(text.lines().filter_map(|line| line.parse().ok()).collect())
    }

    /// Waits until the primary has archived all that it has written so far.
    fn wait_for_archive(&self) -> Result<(), String> {
        let file = self
            .query("select pg_walfile_name(pg_switch_wal());")?
            .concat();
        let older = format!(
            "select count(*) from pg_ls_archive_statusdir() where name ~ 'ready$' and left(name, 24) <= '{file}';"
        );
        let is_archived = || {
            sleep(Duration::from_secs(1));
            self.query(&older).is_ok_and(|count| count == ["0"])
        };
        wait(ARCHIVE_LIMIT, is_archived)
            .then_some(())
            .ok_or_else(|| format!("{file} is not archived"))
    }

    fn query(&self, statements: &str) -> Result<Vec<String>, String> {
        on_guest(self.cluster.side.dir(), || self.database.query(statements))
            .map_err(|e| format!("{statements} {e}"))
    }

    fn run(&self, machine: &str, line: &str) -> Result<String, String> {
        let first_line = line.lines().next().unwrap_or_default();
        self.cluster.side.run(machine, line).output(first_line)
    }
}
