//! Tests that a copy with changes that the primary lacks is replaced by a new one, and that its old data is kept.

use super::{
    DATA, Database, WAIT,
    adoption::change_by_hand,
    as_root,
    faults::{Fault, Kind, switch_off},
    links::{INSERT, LOOK_UP, Loss},
};

impl Database {
    /// Asserts that the service recovers, and that only this node has set its data aside. A file in that data must have this word in
    /// its name or its content.
    #[track_caller]
    pub(super) fn assert_gets_new_copy(&self, node: &str, word: &str) {
        self.assert_recovers();
        let set_aside = self.set_aside(node);
        assert_eq!(set_aside.len(), 1, "{set_aside:?}");
        let search = format!(
            "cd {}; ls app | grep {word} || grep -rl {word} .",
            set_aside[0]
        );
        self.site.cluster.on(node, &search);
        assert_eq!(self.set_aside(self.others(node)[0]), [""; 0]);
    }

    /// Loses the primary while a statement waits for the replica, and returns the node of that primary once it is switched on again.
    fn lose_primary_during(&self, statement: &str) -> &'static str {
        let (primary, replica) = self.roles();
        let mut session = self.session(primary);
        self.break_link(replica, Loss::Everything);
        self.begin_waiting_commit(&mut session, statement);
        // The disk keeps even what the server has not synced.
        switch_off(&self.site.cluster.lab, &[primary]);
        assert_eq!(self.primary(), replica);
        self.mend_link(replica);
        self.write(10);
        self.site.switch_on(&[primary]);
        primary
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_on_which_root_has_insisted_on_writing_gets_a_new_copy() {
    let Some(database) = Database::up("a write on a replica of MariaDB", 2) else {
        return;
    };
    let replica = database.roles().1;
    let insist = "set session transaction read write; create table app.stray (n int)";
    as_root(&database.site.cluster, replica, insist).succeeds();
    database.write(10);
    database.assert_gets_new_copy(replica, "stray");
    assert_eq!(database.query(replica, "show tables from app"), ["written"]);
    database.wait_for_status(replica, "That copy could not follow the primary");
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_former_primary_with_an_unreplicated_write_to_aria_gets_a_new_copy() {
    let options = "-p accept_loss=true";
    let Some(database) = Database::with_options("an Aria table of MariaDB", 2, options) else {
        return;
    };
    let create = "create table app.notes (note text) engine=Aria";
    database.query(database.primary(), create);
    let former = database.lose_primary_during("insert into app.notes values ('stray')");
    database.assert_gets_new_copy(former, "stray");
    assert_eq!(
        database.query(former, "select count(*) from app.notes"),
        ["0"]
    );
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_former_primary_with_an_unreplicated_table_gets_a_new_copy() {
    let Some(database) = Database::up("unreplicated DDL of MariaDB", 2) else {
        return;
    };
    let former = database.lose_primary_during("create table app.stray (n int)");
    database.assert_gets_new_copy(former, "stray");
    assert_eq!(database.query(former, "show tables from app"), ["written"]);
}

/// The server cannot truncate such a log, and refuses to start.
#[test]
#[ignore = "slow: needs a lab"]
fn a_former_primary_with_a_new_table_behind_a_waiting_commit_gets_a_new_copy() {
    let Some(database) = Database::up("DDL behind a waiting commit of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let [mut first, mut second] = [(); 2].map(|()| database.session(primary));
    database.break_link(replica, Loss::Everything);
    database.begin_waiting_commit(&mut first, INSERT);
    let position = || database.ask_locally(primary, "select @@gtid_binlog_pos");
    let before = position();
    second.begin("create table app.stray (n int)").unwrap();
    let wait = WAIT.every_ms(20);
    wait.until("the table is in the log", || position() != before);
    switch_off(&database.site.cluster.lab, &[primary]);
    assert_eq!(database.primary(), replica);
    database.mend_link(replica);
    database.write(10);
    database.site.switch_on(&[primary]);
    database.assert_gets_new_copy(primary, "stray");
    assert_eq!(database.query(primary, "show tables from app"), ["written"]);
}

#[test]
#[ignore = "slow: needs a lab"]
fn changes_by_a_server_that_was_started_by_hand_lead_to_a_new_copy() {
    let Some(database) = Database::up("MariaDB that is started by hand", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    for (node, row, copies) in [(replica, "0", 1), (primary, "1", 2)] {
        database.service("stop db");
        change_by_hand(&database.site.cluster, node, INSERT);
        database.service("start db");
        database.assert_recovers();
        assert_eq!(database.query(replica, LOOK_UP), [row]);
        assert_eq!(database.set_aside(replica).len(), copies);
    }
    assert_eq!(database.set_aside(primary), [""; 0]);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_is_given_a_filter_gets_a_new_copy() {
    let Some(database) = Database::up("a filter of MariaDB", 2) else {
        return;
    };
    let replica = database.roles().1;
    let filter =
        "stop slave sql_thread; set global replicate_ignore_db = 'app'; start slave sql_thread";
    as_root(&database.site.cluster, replica, filter).succeeds();
    database.write(10);
    database.assert_gets_new_copy(replica, "written");
}

/// The server goes on answering, from the files that it has open.
#[test]
#[ignore = "slow: needs a lab"]
fn a_primary_whose_files_are_deleted_is_replaced() {
    let Some(database) = Database::up("deleted files of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    database.write(10);
    database
        .site
        .cluster
        .on(primary, &format!("rm -rf {DATA}/*"));
    WAIT.until("the replica has taken over", || {
        database.address_holder() == Some(replica)
    });
    database.assert_recovers();
}

/// The server logs the commit before it makes it, and does not make it after a crash.
#[test]
#[ignore = "slow: needs a lab"]
fn a_former_primary_that_has_not_finished_an_xa_commit_gets_a_new_copy() {
    let Some(database) = Database::up("an XA transaction of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let prepare = format!("xa start 'order'; {INSERT}; xa end 'order'; xa prepare 'order'");
    as_root(&database.site.cluster, primary, &prepare).succeeds();
    let mut session = database.session(primary);
    database.break_link(replica, Loss::Acknowledgements);
    database.begin_waiting_commit(&mut session, "xa commit 'order'");
    database.wait_for_answer(replica, LOOK_UP, "1");
    database.cut_power(&[primary]);
    assert_eq!(database.primary(), replica);
    database.mend_link(replica);
    database.site.switch_on(&[primary]);
    database.assert_recovers();
    assert_eq!(database.query(primary, LOOK_UP), ["1"]);
    assert_eq!(database.query(primary, "xa recover"), [""; 0]);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_prepared_xa_transaction_survives_a_failover_without_a_new_copy() {
    let Some(database) = Database::up("an open XA transaction of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let prepare = format!("xa start 'order'; {INSERT}; xa end 'order'; xa prepare 'order'");
    as_root(&database.site.cluster, primary, &prepare).succeeds();
    database.cut_power(&[primary]);
    assert_eq!(database.primary(), replica);
    database.query(replica, "xa commit 'order'");
    database.site.switch_on(&[primary]);
    database.assert_recovers();
    database.assert_no_copy_was_replaced();
}

/// The primary's position passes that of the replica again before the agent can look.
#[test]
#[ignore = "slow: needs a lab"]
fn a_reset_of_the_binary_log_leads_to_a_new_copy() {
    let Some(database) = Database::up("a reset log of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let reset = "reset master; set global rpl_semi_sync_master_enabled = 0; \
                 set gtid_seq_no = 1000; insert into app.written values (0)";
    as_root(&database.site.cluster, primary, reset).succeeds();
    database.assert_gets_new_copy(replica, "written");
    assert_eq!(database.query(replica, LOOK_UP), ["1"]);
    database.under_load(|| database.play(Fault::until_served(Kind::PowerLoss, primary)));
    database.assert_recovers();
}
