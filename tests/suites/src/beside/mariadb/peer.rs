//! MariaDB under Pacemaker, with Debian's agent `ocf:heartbeat:mariadb`.

use crate::beside::{
    data::{
        ADDRESS,
        contest::Contender,
        mariadb::{self, AS_ROOT, CONFIG, DATA, Mariadb},
    },
    sequence::Item,
    side::{Side, wait},
};
use ::tests::mariadb::SCHEMA;
use std::time::Duration;

/// The agent switches semi-synchronous replication on by itself.
const SETTINGS: &str = "log_bin = binary\nrelay_log = relay\nbinlog_format = ROW\nserver_id = $(hostname | cksum | cut -c 1-8)";
const ACCOUNTS: &str = "create user copier identified by \"secret\"; grant all on *.* to copier";
const LIMIT: Duration = Duration::from_secs(180);

/// Gives all nodes the same database, and configures the clone and its address.
pub(super) fn add(side: &Side) -> Result<Mariadb, String> {
    mariadb::configure(side, SETTINGS)?;
    // The agent promotes only a copy that has a position.
    let create = format!(
        "set -e; mariadb-install-db --defaults-file={CONFIG} --user=mysql --skip-test-db
        mariadbd --defaults-file={CONFIG} --user=mysql &
        until {AS_ROOT} 'select 1'; do sleep 0.2; done
        {AS_ROOT} '{SCHEMA}; {ACCOUNTS}; set global gtid_slave_pos = @@gtid_binlog_pos; shutdown'
        wait; tar -C {DATA}/.. -cf /run/lab/data.tar data"
    );
    let nodes = side.nodes();
    side.run(nodes[0], &create).output("create the database")?;
    for node in &nodes[1..] {
        side.run(node, "tar -C /run/node/mariadb -xf /run/lab/data.tar")
            .output("copy the database")?;
    }
    side.load(&[&Item::fencing()[..], &configuration(nodes)].concat())?;
    Ok(Mariadb {
        replicas: nodes.len() - 1,
    })
}

/// The agent gives no replica a promotion score while there is a primary, so Pacemaker cannot move the role. An administrator empties
/// the primary's node instead.
pub(super) fn switch_over(contender: &Contender, primary: &str) -> Result<(), String> {
    contender.run(primary, "crm_standby --update on")?;
    let has_moved = || mariadb::primary(contender.side).is_ok_and(|node| node != primary);
    if !wait(LIMIT, has_moved) {
        return Err("the primary has not moved".to_owned());
    }
    contender.wait_for_a_successor()?;
    contender.run(primary, "crm_standby --delete")
}

/// The primary has the monitor that the agent suggests. The replicas choose a successor in theirs, which is more frequent than suggested.
fn configuration(nodes: &[&str]) -> [Item; 2] {
    let pairs = |owner: &str, pairs: &[(&str, &str)]| {
        String::from_iter(pairs.iter().map(|(name, value)| {
            format!(r#"<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>"#)
        }))
    };
    let parameters = pairs(
        "server",
        &[
            ("binary", "/usr/sbin/mariadbd"),
            ("config", CONFIG),
            ("datadir", DATA),
            ("log", "/run/node/server-log/mariadb.log"),
            ("node_list", &nodes.join(" ")),
            ("replication_user", "copier"),
            ("replication_passwd", "secret"),
        ],
    );
    let clone = pairs("db", &[("promotable", "true"), ("notify", "true")]);
    let address = pairs("address", &[("ip", ADDRESS), ("cidr_netmask", "24")]);
    let timeouts = String::from_iter(["start", "stop", "promote", "demote", "notify"].map(
        |name| format!(r#"<op id="server-{name}" name="{name}" interval="0" timeout="120s"/>"#),
    ));
    let resources = format!(
        r#"<clone id="db"><meta_attributes id="db-meta">{clone}</meta_attributes>
            <primitive id="server" class="ocf" provider="heartbeat" type="mariadb">
                <instance_attributes id="server-parameters">{parameters}</instance_attributes>
                <operations>{timeouts}
                    <op id="server-primary" name="monitor" role="Promoted" interval="10s" timeout="30s"/>
                    <op id="server-replica" name="monitor" role="Unpromoted" interval="11s" timeout="30s"/>
                </operations>
            </primitive>
        </clone>
        <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
            <instance_attributes id="address-parameters">{address}</instance_attributes>
        </primitive>"#
    );
    let constraints = r#"<rsc_colocation id="with-primary" rsc="address" with-rsc="db" with-rsc-role="Promoted" score="INFINITY"/>
        <rsc_order id="after-promotion" first="db" first-action="promote" then="address" then-action="start"/>"#;
    [
        ("resources", resources),
        ("constraints", constraints.to_owned()),
    ]
    .map(|(section, xml)| Item {
        section,
        id: String::new(),
        xml,
    })
}
