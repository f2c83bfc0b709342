//! Breaks only the replication's connection, while the nodes still see each other, and tests what becomes of the commits that wait.

use super::{ADDRESS, Database, Fault, Kind, WAIT, address_of};
use tests::mariadb::{PORT, Session};

/// Stands for a commit that the counting client does not make.
pub(super) const INSERT: &str = "insert into app.written values (0)";
pub(super) const LOOK_UP: &str = "select count(*) from app.written where n = 0";

/// Which packets between a replica and its primary are dropped.
#[derive(Clone, Copy)]
pub(super) enum Loss {
    /// All packets of the replication, also those of new connections.
    Everything,
    /// What the replica sends, so that the replica gets a commit but the primary no acknowledgement.
    Acknowledgements,
    /// All packets of the present connection, as by a firewall that has forgotten it.
    Connection,
}

impl Database {
    /// Drops packets on the replica's node, until [`Self::mend_link`] or that node's next boot.
    pub(super) fn break_link(&self, replica: &str, loss: Loss) {
        let primary = address_of(self.primary());
        let (sent, received) = (
            format!("ip daddr {primary} tcp dport {PORT}"),
            format!("ip saddr {primary} tcp sport {PORT}"),
        );
        let (sent, received) = match loss {
            Loss::Everything => (format!("{sent} drop"), format!("{received} drop")),
            Loss::Acknowledgements => (format!("{sent} drop"), received),
            Loss::Connection => {
                let port = self.replication_port(replica);
                (
                    format!("{sent} tcp sport {port} drop"),
                    format!("{received} tcp dport {port} drop"),
                )
            }
        };
        let rules = format!(
            "table ip link {{
                chain sent {{ type filter hook postrouting priority 0; {sent}; }}
                chain received {{ type filter hook input priority 0; {received}; }}
            }}"
        );
        let load = format!("nft -f - <<'END'\n{rules}\nEND");
        self.site.cluster.on(replica, &load);
    }

    pub(super) fn mend_link(&self, replica: &str) {
        self.site.cluster.on(replica, "nft delete table ip link");
    }

    /// Returns the port from which a replica has connected to the primary.
    fn replication_port(&self, replica: &str) -> String {
        let host = self.dump_thread(replica, "host");
        host.rsplit(':').next().unwrap().to_owned()
    }

    /// Returns a column of the primary's thread that serves a replica.
    fn dump_thread(&self, replica: &str, column: &str) -> String {
        let question = format!(
            "select {column} from information_schema.processlist where command = 'Binlog Dump' and host like '{}:%'",
            address_of(replica)
        );
        self.query(self.primary(), &question).remove(0)
    }

    /// Sends a statement to the primary, and returns when its commit waits for a replica.
    pub(super) fn begin_waiting_commit(&self, session: &mut Session, statement: &str) {
        session.begin(statement).unwrap();
        self.wait_for_answer(
            self.primary(),
            "show status like 'Rpl_semi_sync_master_wait_sessions'",
            "Rpl_semi_sync_master_wait_sessions\t1",
        );
    }
}

/// MariaDB reports success for such a commit, although no replica has it.
#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_lacks_a_cancelled_commit_is_not_promoted() {
    let Some(database) = Database::up("a cancelled commit of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let [mut session, mut canceller] =
        [(); 2].map(|()| database.log_in(ADDRESS, "writer").unwrap());
    let id = session.query("select connection_id()").unwrap().remove(0);
    database.break_link(replica, Loss::Everything);
    database.begin_waiting_commit(&mut session, INSERT);
    canceller.query(&format!("kill query {id}")).unwrap();
    session.finish().unwrap();

    // No commit waits any more, and the replica believes that it is connected.
    WAIT.until("the replica no longer counts as synchronous", || {
        let list = database.site.cluster.on(primary, "systole service list");
        !list.contains(", synchronous")
    });
    database.cut_power(&[primary]);
    database.wait_for_status(replica, &format!("may be only on {primary}"));
    database.mend_link(replica);
    database.site.switch_on(&[primary]);
    database.assert_recovers();
    assert_eq!(database.query(replica, LOOK_UP), ["1"]);
}

/// A server that is shut down commits the waiting transactions and reports success.
#[test]
#[ignore = "slow: needs a lab"]
fn a_stop_acknowledges_no_commit_that_it_may_lose() {
    let Some(database) = Database::up("waiting commits in a stop of MariaDB", 2) else {
        return;
    };
    for empties_node in [false, true] {
        let (primary, replica) = database.roles();
        let cluster = &database.site.cluster;
        let (stop, start) = match empties_node {
            false => {
                ["stop", "start"].map(|verb| format!("systole service {verb} db --yes --hold 0"))
            }
            true => ["on", "off"]
                .map(|it| format!("crm_standby -N {primary} -v {it} && crm_resource --wait")),
        }
        .into();
        database.query(primary, "delete from app.written where n = 0");
        let mut session = database.log_in(ADDRESS, "writer").unwrap();
        database.break_link(replica, Loss::Everything);
        database.begin_waiting_commit(&mut session, INSERT);
        cluster.run(&stop);
        let is_acknowledged = session.finish().is_ok();
        database.mend_link(replica);
        cluster.run(&start);
        database.assert_recovers();
        if is_acknowledged {
            assert_eq!(database.query(database.primary(), LOOK_UP), ["1"]);
        }
        database.assert_no_copy_was_replaced();
    }
}

/// A replica does not repeat an acknowledgement after it has reconnected, so the commit would wait for ever.
#[test]
#[ignore = "slow: needs a lab"]
fn a_commit_returns_although_its_acknowledgement_is_lost() {
    let Some(database) = Database::up("a lost acknowledgement of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let fenced = database.site.cluster.fenced();
    let (port, thread) = (
        database.replication_port(replica),
        database.dump_thread(replica, "id"),
    );
    let mut session = database.log_in(ADDRESS, "writer").unwrap();
    database.break_link(replica, Loss::Acknowledgements);
    database.begin_waiting_commit(&mut session, INSERT);
    database.wait_for_answer(replica, LOOK_UP, "1");

    // The connection ends on both sides, and the acknowledgement in its queue with it.
    database.query(primary, &format!("kill {thread}"));
    let cluster = &database.site.cluster;
    cluster.on(replica, &format!("ss --kill sport = {port}"));
    database.mend_link(replica);
    session.finish().unwrap();
    database.assert_recovers();
    assert_eq!((database.primary(), cluster.fenced()), (primary, fenced));
}

/// The primary stops answering if a replica connects while its old connection is dead but not closed.
#[test]
#[ignore = "slow: needs a lab"]
fn the_primary_does_not_hang_when_a_replica_returns_from_a_cut() {
    let Some(database) = Database::up("a cut replication of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let server = database.signal_server(primary, "0");
    for replica_notices in [false, true] {
        let port = database.replication_port(replica);
        database.break_link(replica, Loss::Connection);
        if replica_notices {
            let reset = format!("ss --kill sport = {port}");
            database.site.cluster.on(replica, &reset);
        }
        database.assert_recovers();
        assert_ne!(database.replication_port(replica), port);
        database.mend_link(replica);
    }
    assert_eq!(database.signal_server(primary, "0"), server);
    assert_eq!(database.primary(), primary);
}

/// The same hang, if the replica's node loses its power and so closes no connection. Nobody writes meanwhile.
#[test]
#[ignore = "slow: needs a lab"]
fn the_primary_does_not_hang_when_a_replica_returns_from_a_reboot() {
    let Some(database) = Database::up("a rebooted replica of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let server = database.signal_server(primary, "0");
    database.play(Fault {
        lasts_until_served: false,
        ..Fault::until_served(Kind::PowerLoss, replica)
    });
    WAIT.until("the replica has connected again", || {
        let status = database.try_query(replica, "show status like 'Slave_running'");
        status.is_ok_and(|rows| rows == ["Slave_running\tON"])
    });
    database.assert_recovers();
    assert_eq!(database.signal_server(primary, "0"), server);
    assert_eq!(database.primary(), primary);
}
