//! Breaks only the replication's connection, while the nodes still see each other, and tests what becomes of the commits that wait.

use super::{ADDRESS, Database, Fault, Kind, SCHEMA, WAIT, address_of, as_root, lab};
use tests::{
    mariadb::{PORT, Server, Session},
    writer::on_guest,
};

pub(super) const TUNNEL_PORT: u16 = 14306;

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
            format!("ip daddr {primary} tcp dport {{ {PORT}, {TUNNEL_PORT} }}"),
            format!("ip saddr {primary} tcp sport {{ {PORT}, {TUNNEL_PORT} }}"),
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

    /// Returns the ports from which a replica's node is connected to this port of the primary.
    fn connections(&self, replica: &str, port: u16) -> Vec<String> {
        let primary = address_of(self.primary());
        let list = format!("ss -Htn state established dst {primary} dport = :{port}");
        let own_port = |line: &str| {
            Some(
                line.split_whitespace()
                    .nth(2)?
                    .rsplit_once(':')?
                    .1
                    .to_owned(),
            )
        };
        self.site
            .cluster
            .on(replica, &list)
            .lines()
            .filter_map(own_port)
            .collect()
    }

    /// Returns the port from which a replica has connected to the primary. The agent's own connections are brief.
    fn replication_port(&self, replica: &str) -> String {
        WAIT.find("the replica has one connection through the tunnel", || {
            let mut ports = self.connections(replica, TUNNEL_PORT);
            ports.pop().filter(|_| ports.is_empty())
        })
    }

    /// Sends a statement to the primary, and returns when its commit waits for a replica.
    pub(super) fn begin_waiting_commit(&self, session: &mut Session, statement: &str) {
        session.begin(statement).unwrap();
        let question = "show status like 'Rpl_semi_sync_master_wait_sessions'";
        WAIT.every_ms(20).until("the commit waits", || {
            self.ask_locally(self.primary(), question).ends_with("\t1")
        });
    }
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_running_replica_changes_to_the_tunnel_and_loses_no_commit() {
    let test = "the tunnel of MariaDB";
    let Some(cluster) = lab(test, 2) else {
        return;
    };
    let block = format!(
        "nft 'add table inet cut; add chain inet cut in {{ type filter hook input priority 0; }}; \
         add rule inet cut in tcp dport {TUNNEL_PORT} drop'"
    );
    for node in ["alpha", "beta"] {
        cluster.on(node, &block);
    }
    let database = Database::add(test, cluster, 2, "");
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    as_root(cluster, primary, SCHEMA).succeeds();
    database.wait_until_whole();
    database.wait_for_status(primary, "is NOT ENCRYPTED");
    assert!(!database.connections(replica, PORT).is_empty());

    // The replica has acknowledged rows that are only in its relay log when it is told to change.
    let mut reader = database.session(replica);
    reader.query("lock tables app.written read").unwrap();
    database.under_load(|| {
        for node in [primary, replica] {
            cluster.on(node, "nft delete table inet cut");
        }
        WAIT.until("the direct connection has ended", || {
            database.connections(replica, PORT).is_empty()
        });
        drop(reader);
        database.wait_until_whole();
        database.replication_port(replica);
        database.wait_for_status(primary, "Nothing is wrong");
        database.play(Fault::until_served(Kind::PowerLoss, primary));
    });
    database.assert_recovers();
    database.assert_no_copy_was_replaced();
}

/// Without the daemons, the agent does not stop waiting for the replica. So only that replica can end the hold.
#[test]
#[ignore = "slow: needs a lab"]
fn a_cancelled_commit_is_answered_only_when_the_replica_has_it() {
    let Some(database) = Database::up("a held answer of MariaDB", 2) else {
        return;
    };
    let (cluster, (primary, replica)) = (&database.site.cluster, database.roles());
    cluster.run("crm_attribute --name maintenance-mode --update true && crm_resource --wait");
    cluster.on(primary, "systole cluster stop");
    let log_in = || Server::at(ADDRESS)?.log_in_as_writer();
    let mut session = on_guest(&cluster.lab.dir(), log_in).unwrap();
    let id = session.query("select connection_id()").unwrap().remove(0);
    database.signal_server(replica, "STOP");
    database.begin_waiting_commit(&mut session, INSERT);
    WAIT.every_ms(20).until("the answers are held", || {
        cluster
            .on(primary, "nft list tables")
            .contains("systole-hold")
    });
    database.ask_locally(primary, &format!("kill query {id}"));
    WAIT.until("the primary has made the commit", || {
        database.ask_locally(primary, LOOK_UP) == "1"
    });
    assert!(session.finish().is_err(), "the answer has arrived");

    database.signal_server(replica, "CONT");
    WAIT.until("the answer arrives", || session.finish().is_ok());
    database.wait_for_answer(replica, LOOK_UP, "1");
    cluster.on(primary, "systole cluster start");
    cluster.run("crm_attribute --name maintenance-mode --delete");
    database.assert_recovers();
    database.assert_no_copy_was_replaced();
}

/// MariaDB reports success for such a commit, although no replica has it.
#[test]
#[ignore = "slow: needs a lab"]
fn a_replica_that_lacks_a_cancelled_commit_is_not_promoted() {
    let Some(database) = Database::up("a cancelled commit of MariaDB", 2) else {
        return;
    };
    let (primary, replica) = database.roles();
    let mut session = database.log_in(ADDRESS, "writer").unwrap();
    let id = session.query("select connection_id()").unwrap().remove(0);
    database.break_link(replica, Loss::Everything);
    database.begin_waiting_commit(&mut session, INSERT);
    database.ask_locally(primary, &format!("kill query {id}"));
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
    let port = database.replication_port(replica);
    let dump = "select id from information_schema.processlist where command = 'Binlog Dump'";
    let thread = database.query(primary, dump).remove(0);
    let mut session = database.log_in(ADDRESS, "writer").unwrap();
    database.break_link(replica, Loss::Acknowledgements);
    database.begin_waiting_commit(&mut session, INSERT);
    database.wait_for_answer(replica, LOOK_UP, "1");

    // The connection ends on both sides, and the acknowledgement in its queue with it.
    database.ask_locally(primary, &format!("kill {thread}"));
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
