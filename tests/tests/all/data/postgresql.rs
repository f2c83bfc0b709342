//! Tests the agent `ocf:systole:postgresql` with Debian's server.

mod archive;
mod changes;
mod content;
mod durability;
mod layouts;
mod manual;
mod owners;
mod privileges;
mod replay;
mod restarts;
mod short_copies;
mod sickness;
mod site_upgrade;
mod trials;
mod tunnel;

use super::{ADDRESS, Site, WAIT};
use std::time::Duration;
use tests::{
    assert_has,
    cluster::{Cluster, NODES, other},
    debian::postgresql_programs,
    executable, is_root, run,
};

const FIRST_DATA: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../examples/postgresql/first-data"
);
const DATA: &str = "/run/node/postgresql/data";

struct Database {
    site: Site,
    /// How many rows were acknowledged.
    written: u32,
}

fn lab(test: &str) -> Option<Cluster> {
    let programs = postgresql_programs();
    Site::empty(test, [&format!("{programs}/pg_ctl"), "/usr/bin/psql"])
}

/// The client itself. Debian's `psql` is a script in Perl, which costs more than most questions.
fn psql() -> String {
    format!("{}/psql", postgresql_programs())
}

impl Database {
    fn up(test: &str, options: &str) -> Option<Self> {
        Self::prepared(test, options, |_| ())
    }

    /// `prepare` gets the lab when alpha has a database, and no service uses that yet.
    fn prepared(test: &str, options: &str, prepare: impl FnOnce(&Cluster)) -> Option<Self> {
        let cluster = lab(test)?;
        cluster.run(FIRST_DATA);
        prepare(&cluster);
        let site = Site::add(cluster, &format!("--data {DATA} {options}"));
        assert_has(&site.added, "with standbys on beta, gamma");
        Some(Self::with_table(site))
    }

    /// A service of Debian's agent.
    fn with_pgsql(test: &str) -> Option<Self> {
        let programs = postgresql_programs();
        let agent = "/usr/lib/ocf/resource.d/heartbeat/pgsql";
        let cluster = Site::empty(test, [&format!("{programs}/pg_ctl"), agent])?;
        cluster.run(&format!(
            "{FIRST_DATA} && tar -C /run/node -cf /run/lab/data.tar postgresql"
        ));
        for node in &NODES[1..] {
            cluster.on(node, "tar -C /run/node -xf /run/lab/data.tar");
        }
        let site = Site::add(cluster, &format!("--data {DATA} -p rep_mode=sync"));
        let database = Self::with_table(site);
        database.wait_until_pgsql_can_fail_over();
        Some(database)
    }

    fn with_table(site: Site) -> Self {
        let database = Self { site, written: 0 };
        assert_eq!(database.sql("create table written (n int)"), "CREATE TABLE");
        database
    }

    fn wait_until_pgsql_can_fail_over(&self) {
        WAIT.until("a standby may take over", || {
            let shown = self
                .site
                .cluster
                .lab
                .sh(self.site.primary(), "crm_mon -1A")
                .text;
            shown.contains("HS:sync") && self.synchronous() == "1"
        });
    }

    fn sql(&self, statement: &str) -> String {
        let server = format!("host={ADDRESS} user=postgres connect_timeout=2");
        let psql = format!("timeout 30 {} '{server}' -Atc \"{statement}\"", psql());
        self.site.client(&psql).trim().to_owned()
    }

    /// Asks the server on one node.
    fn ask(&self, node: &str, statement: &str) -> String {
        let psql = format!("timeout 3 {} -U postgres -Atc \"{statement}\"", psql());
        self.site.cluster.lab.sh(node, &psql).text.trim().to_owned()
    }

    fn service(&self, words: &str) -> String {
        self.site
            .cluster
            .run(&format!("systole service {words} --yes --hold 0"))
    }

    fn synchronous(&self) -> String {
        self.sql("select count(*) from pg_stat_replication where sync_state = 'sync'")
    }

    /// Waits until so many standbys could take over.
    fn wait_for_standbys(&self, count: usize) {
        let list = || {
            self.site
                .cluster
                .lab
                .sh(self.site.primary(), "systole service list")
                .text
        };
        WAIT.until_or_show(
            "the standbys are synchronous",
            || {
                self.synchronous() == count.to_string()
                    && list().matches(", synchronous").count() == count
            },
            || self.site.status(self.site.primary()),
        );
    }

    fn wait_for_status(&self, node: &str, words: &str) -> String {
        let status = || self.site.status(node);
        WAIT.until_or_show(words, || status().contains(words), status);
        status()
    }

    fn write(&mut self) {
        let insert = "insert into written select generate_series(1, 100)";
        assert_eq!(self.sql(insert), "INSERT 0 100");
        self.written += 100;
    }

    #[track_caller]
    fn assert_nothing_is_lost(&self) {
        WAIT.until("a primary answers", || {
            self.sql("select pg_is_in_recovery()") == "f"
        });
        assert_eq!(
            self.sql("select count(*) from written"),
            self.written.to_string()
        );
    }

    fn set_aside(&self, node: &str) -> Vec<String> {
        let names = self.site.cluster.on(node, "ls /run/node/postgresql");
        let names = names
            .lines()
            .filter(|name| name.starts_with("data.set-aside-"));
        names.map(str::to_owned).collect()
    }

    fn standby(&self, nodes: &[&str], state: &str) {
        for node in nodes {
            let command = format!("crm_standby -N {node} -v {state} && crm_resource --wait");
            self.site.cluster.on(node, &command);
        }
    }

    fn signal_receivers(&self, nodes: &[&str], signal: &str) {
        for node in nodes {
            self.site.cluster.on(
                node,
                &format!("pkill -{signal} -f '^postgres: .*walreceiver'"),
            );
        }
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn every_copy_follows_after_planned_work_and_a_loss() {
    let Some(mut database) = Database::up("planned work on PostgreSQL", "") else {
        return;
    };
    let again = database.site.cluster.run(&database.site.add_command);
    assert_has(&again, "db is unchanged");
    for words in ["move db gamma", "move db --clear", "restart db"] {
        database.write();
        database.service(words);
        database.wait_for_standbys(2);
        assert_eq!(database.site.primary(), "gamma");
    }
    assert_eq!(NODES.map(|node| database.set_aside(node).len()), [0; 3]);

    // The primary is left with a commit that no standby has, and that is therefore not acknowledged.
    database.write();
    database
        .site
        .cluster
        .on("gamma", "pkill -STOP -f '^postgres: .*walsender'");
    assert_eq!(database.ask("gamma", "insert into written values (0)"), "");
    database.site.switch_off(&["gamma"]);
    database.assert_nothing_is_lost();
    database.write();
    database.site.switch_on(&["gamma"]);
    database.wait_for_standbys(2);
    assert!(matches!(&database.set_aside("gamma")[..], [log] if log.ends_with("-wal")));
    database.service("move db gamma");
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "needs a lab"]
fn a_frozen_primary_is_named_and_replaced_unless_it_has_the_only_copy() {
    let Some(mut database) = Database::up("frozen PostgreSQL", "--meta failure-timeout=1h") else {
        return;
    };
    let signal = |kind| {
        format!(
            "pid=$(head -n 1 {DATA}/postmaster.pid); kill -{kind} $pid $(pgrep -P $pid) || true"
        )
    };
    database.wait_for_standbys(2);
    database.write();
    let words = ["failed on alpha", "PostgreSQL does not answer"];
    database.site.hang("alpha", &signal("STOP"), &words);
    database.assert_nothing_is_lost();

    database.wait_for_standbys(2);
    let last = database.site.primary();
    database.standby(
        &Vec::from_iter(NODES.into_iter().filter(|node| *node != last)),
        "on",
    );
    database.write();
    let started = || database.sql("select pg_postmaster_start_time()");
    let before = started();
    database.site.hang(
        last,
        &signal("STOP"),
        &[&format!("db HANGS on {last}"), "left alone"],
    );
    database.site.cluster.rest();
    database.site.cluster.on(last, &signal("CONT"));
    database.assert_nothing_is_lost();
    assert_eq!((started(), database.site.cluster.fenced()), (before, 0));
}

#[test]
#[ignore = "needs a lab"]
fn an_old_copy_is_promoted_only_by_a_person() {
    let programs = postgresql_programs();
    let Some(mut database) = Database::up("PostgreSQL without its newest copy", "") else {
        return;
    };
    database.standby(&["gamma"], "on");
    database.write();
    database.standby(&["beta"], "on");
    database.wait_for_status("alpha", "acknowledged with a single copy");
    database.write();
    database.standby(&["alpha"], "on");
    database.site.cluster.run(
        r#"cibadmin --create -o constraints -X '<rsc_location id="wish" rsc="db" role="Promoted" node="gamma" score="INFINITY"/>'"#,
    );
    database.standby(&["beta", "gamma"], "off");
    let status = database.wait_for_status("beta", "beta has the newest");
    assert_has(
        &status,
        "only alpha is known to have every acknowledged commit",
    );
    assert_has(&status, "systole service promote db beta");
    assert_eq!(database.ask("gamma", "select pg_is_in_recovery()"), "t");
    database
        .site
        .cluster
        .run(r#"cibadmin --delete -X '<rsc_location id="wish"/>'"#);

    database
        .site
        .cluster
        .refused("systole service promote db beta", 107);
    assert_has(&database.service("promote db beta"), "They are on alpha");
    database.written = 100;
    database.assert_nothing_is_lost();
    database.standby(&["alpha"], "off");
    database.wait_for_standbys(2);
    // The commits that were given up can still be read.
    let kept = format!("/run/node/postgresql/{}", database.set_aside("alpha")[0]);
    let read = format!(
        "cd /; rm -f {kept}/standby.signal && echo 'select count(*) from written' | runuser -u postgres -- {programs}/postgres --single -D {kept} postgres"
    );
    database.site.cluster.tells(&read, &[r#"count = "200""#]);
}

#[test]
#[ignore = "slow: needs a lab"]
fn the_agent_passes_the_conformance_test() {
    let programs = postgresql_programs();
    let test = "conformance of the agent for PostgreSQL";
    let Some(program) = executable(test) else {
        return;
    };
    if !is_root() || !std::path::Path::new(&programs).exists() {
        return println!("skipped: {test}: needs root and {programs}");
    }
    let dir = tempfile::tempdir().unwrap();
    let script = format!(
        "chown postgres \"$1\" && runuser -u postgres -- {programs}/initdb -N \"$1/data\" && \
         \"$0\" ocf-runner test ocf:systole:postgresql -p pgdata=\"$1/data\" --agents \"$2\" --isolated"
    );
    let mut command = std::process::Command::new("sh");
    command.args(["-c", &script]).arg(program).arg(dir.path());
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../agents/ocf"));
    let ended = run(command.current_dir("/"), Duration::from_secs(600));
    ended.ends(0, &["ok  it can be promoted", "0 with a warning, 0 failed"]);
}

#[test]
#[ignore = "needs a lab"]
fn commits_survive_killed_servers_and_a_blackout() {
    let Some(mut database) = Database::up("killed PostgreSQL", "") else {
        return;
    };
    for _ in 0..2 {
        database.write();
        database
            .site
            .cluster
            .on(database.site.primary(), "pkill -9 -x postgres");
        database.assert_nothing_is_lost();
    }
    database.write();
    database.site.switch_off(&NODES);
    database.site.switch_on(&NODES);
    database.assert_nothing_is_lost();
    database.wait_for_standbys(2);
}

#[test]
#[ignore = "slow: needs a lab"]
fn commits_wait_for_the_last_standby_if_that_is_chosen() {
    let Some(mut database) = Database::up("PostgreSQL that waits", "--without-standby wait") else {
        return;
    };
    // One standby that hangs is dropped, but not the last.
    database.signal_receivers(&["beta"], "STOP");
    database.write();
    database.standby(&["gamma"], "on");
    database.wait_for_status("alpha", "COMMITS WAIT");
    assert_eq!(database.ask("alpha", "create table unconfirmed ()"), "");
    database.service("set db without_standby=continue");
    database.write();
    database.signal_receivers(&["beta"], "CONT");
    database.wait_for_standbys(1);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_standby_that_is_locked_out_is_reported_and_returns() {
    let Some(database) = Database::up("PostgreSQL without replication", "") else {
        return;
    };
    let cluster = &database.site.cluster;
    cluster.run(
        r#"cibadmin --create -o configuration -X '<alerts><alert id="log" path="/run/lab/alert"/></alerts>'"#,
    );
    cluster.lab.share(
        "alert",
        "#!/bin/sh\necho \"$CRM_alert_concern $CRM_alert_desc\" >>/run/lab/alerts\n",
    );
    cluster.run("chmod 755 /run/lab/alert && install -m 666 /dev/null /run/lab/alerts");
    let edit = |expression: &str| {
        cluster.run(&format!("sed -i '{expression}' {DATA}/pg_hba.conf"));
        database.sql("select pg_reload_conf(), pg_sleep(0.5)");
    };
    edit("s/^host replication all samenet/#&/");
    database.sql("select pg_terminate_backend(pid) from pg_stat_replication");
    let status = database.wait_for_status("alpha", "acknowledged with a single copy");
    assert_has(&status, "no pg_hba.conf entry");
    assert_has(
        &cluster.run("systole service list"),
        "beta: standby, NOT REPLICATING",
    );
    WAIT.until("an alert is sent", || {
        cluster
            .run("cat /run/lab/alerts")
            .contains("copy waiting for a person: The standby of db on beta")
    });
    edit("s/^#host replication all samenet/host replication all samenet/");
    database.wait_for_standbys(2);
    database.wait_for_status("alpha", "Nothing is wrong");
}

#[test]
#[ignore = "slow: needs a lab"]
fn nothing_is_overwritten_and_a_full_disk_is_named() {
    let programs = postgresql_programs();
    let Some(mut database) = Database::up("PostgreSQL beside other data", "") else {
        return;
    };
    database.write();
    database.standby(&["beta"], "on");
    let cluster = &database.site.cluster;
    let disk = "/run/node/postgresql";
    cluster.on("beta", &format!("mount -t tmpfs -o size=110m none {disk} && cd / && {FIRST_DATA} && \
         runuser -u postgres -- sh -c '{programs}/pg_ctl -D {DATA} -l {disk}/log start && createdb other && {programs}/pg_ctl -D {DATA} stop'"));
    let sums = format!("find {DATA} -type f | sort | xargs cat | cksum");
    let before = cluster.on("beta", &sums);
    database.standby(&["beta"], "off");
    database.wait_for_status("alpha", "holds something other than its database");
    assert_eq!(cluster.on("beta", &sums), before);

    cluster.on("beta", &format!("mv {DATA} {disk}/other"));
    database.wait_for_status("alpha", "there is no room in /run/node/postgresql");
    cluster.on("beta", &format!("mount -o remount,size=400m {disk}"));
    database.service("cleanup db");
    database.wait_for_standbys(2);
}

#[test]
#[ignore = "slow: needs a lab"]
fn an_absent_standby_does_not_fill_the_disk() {
    let Some(mut database) = Database::up("PostgreSQL with an absent standby", "") else {
        return;
    };
    assert_ne!(database.sql("show max_slot_wal_keep_size"), "-1");
    let limits = "max_slot_wal_keep_size = 32MB\nwal_keep_size = 0\nmax_wal_size = 48MB\nmin_wal_size = 32MB\nmax_connections = 50";
    for node in NODES {
        database
            .site
            .cluster
            .on(node, &format!("echo '{limits}' >>{DATA}/postgresql.conf"));
    }
    database.service("restart db");
    database.wait_for_standbys(2);
    assert_eq!(database.sql("show max_connections"), "50");
    database.standby(&["gamma"], "on");
    for _ in 0..12 {
        database.write();
        database.sql("select pg_switch_wal(); checkpoint");
    }
    let files: u32 = database
        .sql("select count(*) from pg_ls_waldir() where length(name) = 24")
        .parse()
        .unwrap();
    assert!(files < 9, "{files}");
    database.standby(&["gamma"], "off");
    database.wait_for_standbys(2);
    database.service("move db gamma");
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_backup_on_one_node_does_not_replace_the_other_copies() {
    let programs = postgresql_programs();
    let Some(mut database) = Database::up("PostgreSQL with a restored copy", "") else {
        return;
    };
    let backup = "/run/node/postgresql/backup";
    database.site.cluster.run(&format!(
        "cd /; runuser -u postgres -- {programs}/pg_basebackup -c fast -N -D {backup}"
    ));
    database.write();
    database.service("stop db");
    let restore = format!("rm -r {DATA} && mv {backup} {DATA}");
    database.site.cluster.run(&restore);
    let number = |command| -> u64 { database.site.cluster.run(command).trim().parse().unwrap() };
    let before_s = number("date +%s");
    database.service("start db");
    database.assert_nothing_is_lost();
    database.wait_for_standbys(2);
    // The time of a promotion decides between two records.
    let serial = "crm_attribute -q -G -n db-server-copies | grep -oP 'serial=\\K[0-9]+'";
    assert!(number(serial) >= before_s * 1_000);
}

#[test]
#[ignore = "slow: needs a lab"]
fn commits_that_were_unblocked_by_hand_in_maintenance_are_kept() {
    let programs = postgresql_programs();
    let Some(mut database) = Database::up("PostgreSQL in maintenance", "") else {
        return;
    };
    let pg_ctl = |database: &Database, nodes: &[&str], action: &str| {
        let command = format!(
            "cd /; runuser -u postgres -- {programs}/pg_ctl -D {DATA} -l /run/node/postgresql/by-hand.log {action}"
        );
        for node in nodes {
            database.site.cluster.on(node, &command);
        }
    };
    let maintenance =
        |value| format!("crm_attribute -n maintenance-mode -v {value} && crm_resource --wait");
    database.site.cluster.run(&maintenance(true));
    pg_ctl(&database, &NODES[1..], "stop");
    database.sql("alter system set synchronous_standby_names = ''");
    database.sql("select pg_reload_conf()");
    database.write();
    pg_ctl(&database, &NODES[..1], "stop");
    pg_ctl(&database, &NODES[1..], "start");
    database.site.cluster.run(&maintenance(false));
    database.assert_nothing_is_lost();
    database.wait_for_standbys(2);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_former_copy_is_not_added_while_a_node_is_away() {
    let Some(database) = Database::up("PostgreSQL added again", "") else {
        return;
    };
    database.service("remove db");
    database.site.cluster.on("beta", "systole cluster stop");
    let add = format!(
        "systole service add db --template postgresql --address {ADDRESS} --data {DATA} --yes"
    );
    let refusal = database.site.cluster.lab.sh("alpha", &add).text;
    assert_has(&refusal, "beta may have a newer copy");
    database
        .site
        .cluster
        .refused("crm_resource -r db --query-xml", 105);
}

#[test]
#[ignore = "slow: needs a lab"]
fn an_old_configuration_does_not_get_an_old_copy_promoted() {
    let Some(mut database) = Database::up("PostgreSQL with an old record", "") else {
        return;
    };
    let old = database
        .site
        .cluster
        .run("crm_attribute -q -G -n db-server-copies");
    database.standby(&["gamma"], "on");
    database.write();
    database.service("stop db");
    database.site.cluster.run(&format!(
        "crm_attribute -n db-server-copies -v '{}'",
        old.trim()
    ));
    database.standby(&["gamma"], "off");
    database.site.cluster.run(
        r#"cibadmin --create -o constraints -X '<rsc_location id="wish" rsc="db" role="Promoted" node="gamma" score="INFINITY"/>'"#,
    );
    database.service("start db");
    database.wait_for_standbys(2);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_rolling_maintenance_and_a_new_address_leave_every_copy_replicating() {
    let Some(mut database) = Database::up("PostgreSQL in a rolling maintenance", "") else {
        return;
    };
    database.write();
    let cluster = &database.site.cluster;
    cluster.run("systole node rolling --run true --yes");
    assert_eq!(database.synchronous(), "2");
    assert_has(
        &cluster.refused("systole service set db ip=192.0.2.2 --yes", 78),
        "in use",
    );
    database.service("set db ip=192.0.2.111");
    database.service(&format!("set db ip={ADDRESS}"));
    database.wait_for_standbys(2);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn debians_agent_keeps_the_commits_of_killed_servers() {
    let Some(mut database) = Database::with_pgsql("killed PostgreSQL with pgsql") else {
        return;
    };
    for _ in 0..2 {
        database.wait_until_pgsql_can_fail_over();
        database.write();
        database
            .site
            .cluster
            .on(database.site.primary(), "pkill -9 -x postgres");
        database.assert_nothing_is_lost();
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn debians_agent_keeps_its_commits_in_a_blackout() {
    let Some(mut database) = Database::with_pgsql("PostgreSQL with pgsql in a blackout") else {
        return;
    };
    database.write();
    database.site.switch_off(&NODES);
    database.site.switch_on(&NODES);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_service_of_debians_agent_is_warned_of_and_converted() {
    let Some(mut database) = Database::with_pgsql("PostgreSQL that is converted") else {
        return;
    };
    database.write();
    let (cluster, first) = (&database.site.cluster, database.site.primary());
    database.wait_for_status("alpha", &format!("{}: standby, asynchronous", other(first)));
    for command in [
        "service move db",
        "service restart db",
        "node rolling --run true",
        "drill move db --live --force",
    ] {
        cluster.tells(
            &format!("systole {command} --dry-run"),
            &["THIS COSTS db A STANDBY"],
        );
    }
    assert_has(
        &cluster.refused("systole service set db ip=192.0.2.111 --yes", 78),
        "master_ip",
    );
    // The former primary does not start again with that agent.
    database.service("move db");
    database.service("convert db");
    database.wait_for_standbys(2);
    database.assert_nothing_is_lost();
    database.service("move db --clear");
    WAIT.until("the copy that could not start is no longer held", || {
        let constraints = database.site.cluster.run("cibadmin -Q -o constraints");
        !constraints.contains("systole-old-copies")
    });
    database.service(&format!("move db {first}"));
    database.wait_for_standbys(2);
    database.assert_nothing_is_lost();
}

#[test]
#[ignore = "needs a lab"]
fn the_writers_address_leads_to_no_standby_in_a_move() {
    let Some(database) = Database::up("clients of PostgreSQL", "") else {
        return;
    };
    database.wait_for_standbys(2);
    let ask = format!("{} -h {ADDRESS} -U postgres -Atc", psql());
    let ask = format!("{ask} \"select 'standby: ' || pg_is_in_recovery()\"");
    // A stop that takes long gives the former primary the time to start again.
    let site = &database.site;
    let slow = site.cluster.lab.share(
        "slow-ip",
        "#!/bin/sh\ncase $* in *'address delete'*) sleep 1 ;; esac\nexec /run/ip \"$@\"\n",
    );
    site.cluster.on(
        site.primary(),
        &format!(
            "ip=$(readlink -f $(command -v ip)); touch /run/ip; chmod +x {slow}; \
             mount --bind $ip /run/ip && mount --bind {slow} $ip"
        ),
    );
    let said = site.said_during_move(&ask);
    assert!(
        said.contains("standby: f") && !said.contains("standby: t"),
        "{said}"
    );
    database.wait_for_standbys(2);
}
