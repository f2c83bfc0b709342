//! Installations of Pacemaker on Corosync.

use super::*;

const THREE: &str = "\
totem {
    version: 2
    cluster_name: web
    token: 5000 # for slow machines
    crypto_cipher: aes256
    key: opensesame
    tokken: 9
}
nodelist {
    node {
        ring2_addr: 198.51.100.1
        ring0_addr: 192.0.2.1
        name: oak
        nodeid: 1
    }
    # node {
    node { # the other one
        ring0_addr: 192.0.2.2
        ring2_addr: 198.51.100.2
        name: elm
        nodeid: 2
        quorum_votes: 2
    }
}
quorum {
    provider: corosync_votequorum
    two_node: 1
    wait_for_all: 1
    device { net { host: arbiter } }
}
";

const NO_FENCING: &str = r#"<nvpair id="off" name="stonith-enabled" value="false"/>"#;
const APP: &str = r#"<primitive id="app" class="systemd" type="app"/>"#;

/// A CIB with nodes as ids and names, and the content of its options, resources and constraints.
fn cib(nodes: &[(&str, &str)], [options, resources, constraints]: [&str; 3]) -> String {
    let node = |(id, name): &(&str, &str)| format!(r#"<node id="{id}" uname="{name}"/>"#);
    let nodes: String = nodes.iter().map(node).collect();
    format!(
        r#"<cib validate-with="pacemaker-3.7" epoch="9" num_updates="4" admin_epoch="0" have-quorum="1" dc-uuid="1">
<configuration><crm_config><cluster_property_set id="options">{options}</cluster_property_set></crm_config>
<nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints></configuration><status/></cib>"#
    )
}

fn with_nodes(corosync: &str, nodes: &[(&str, &str)], hosts: &str) -> Done {
    let cib = cib(nodes, [NO_FENCING, APP, ""]);
    migrated(&[(COROSYNC, corosync), (CIBS[0], &cib), ("etc/hosts", hosts)])
}

const PAIR: &[(&str, &str)] = &[("1", "oak"), ("2", "elm")];

fn with_content(content: [&str; 3]) -> Done {
    migrated(&[(COROSYNC, THREE), (CIBS[0], &cib(PAIR, content))])
}

/// A nodelist. The settings of a node are separated by commas.
fn nodelist(nodes: &[&str]) -> String {
    let node = |node: &&str| format!("node {{\n{}\n}}\n", node.replace(',', "\n"));
    let nodes: String = nodes.iter().map(node).collect();
    format!("nodelist {{\n{nodes}}}\n")
}

#[test]
fn a_cluster_without_fencing_keeps_its_takeover_or_is_told_that_it_is_slower() {
    let nodes = [
        "name: oak,ring0_addr: 192.0.2.1",
        "name: elm,ring0_addr: 192.0.2.2",
    ];
    let address = r#"<primitive id="a" class="ocf" provider="heartbeat" type="Dummy"/>"#;
    let pair = |quorum: &str, resources| {
        let corosync = format!("{}quorum {{\n{quorum}\n}}\n", nodelist(&nodes));
        migrated(&[
            (COROSYNC, corosync),
            (CIBS[0], cib(PAIR, [NO_FENCING, resources, ""])),
        ])
    };
    let done = pair("two_node: 1", address);
    assert_eq!(done.value("takeover-without-fencing"), Some("two-node"));
    done.passes(&["after about 8 s"]).hides(&["slower"]);
    let disk = r#"<primitive id="a" class="ocf" provider="heartbeat" type="Filesystem"/>"#;
    for (quorum, resources) in [
        ("two_node: 1", APP),
        ("two_node: 0", APP),
        ("two_node: 1", disk),
    ] {
        assert_eq!(
            pair(quorum, resources).value("takeover-without-fencing"),
            None
        );
    }
    pair("two_node: 1", APP).passes(&[
        "only you know whether app",
        "slower than under Pacemaker, which takes over after about 7 s",
        "takeover-without-fencing -v two-node && systole fence waive",
    ]);
    let done = pair("two_node: 0", address);
    assert_eq!(done.value("takeover-without-fencing"), Some("majority"));
    done.passes(&["no other takes"]).hides(&["slower"]);
}

#[test]
fn the_command_of_a_heuristic_is_not_shown() {
    let heuristic = "quorum {\ndevice {\nheuristics {\nexec_db: mysql -popensesame\n}\n}\n}\n";
    let corosync = format!("{THREE}\n{heuristic}");
    migrated(&[(COROSYNC, corosync), (CIBS[0], cib(PAIR, ["", "", ""]))])
        .tells(Fate::Open, &["heuristics.exec_db"])
        .hides(&["opensesame"]);
}

#[test]
fn a_cluster_of_pacemaker() {
    let done = with_content([
        r#"<nvpair id="o1" name="dc-version" value="2.1.5"/><nvpair id="o0" name="cluster-name" value="shop"/>
        <nvpair id="o2" name="stonith-watchdog-timeout" value="10s"/><nvpair id="o3" name="maintenance-mode" value="false"/>"#,
        &format!(r#"<primitive id="power" class="stonith" type="apcmastersnmp"/>{APP}"#),
        r#"<rsc_location id="l" rsc="app" node="elm" score="50"/><rsc_location id="m" rsc="app" node="ash" score="5"/>"#,
    ]);
    assert_eq!(done.value("maintenance-mode"), Some("true"));
    assert_eq!(done.value("stall-tolerance"), Some("5000ms"));
    let version = protocol::software::DC_VERSION;
    assert_eq!(done.value("dc-version"), Some(version));
    assert_eq!(done.value("cluster-name"), Some("shop"), "rules may use it");
    assert!(done.migration.document.child("status").is_none());
    done.passes(&[
        "2 resources, 2 constraints",
        "on elm: power, app",
        "systole cluster init --name web --node oak --address 192.0.2.1,198.51.100.1",
        "--node elm --address 192.0.2.2,198.51.100.2",
        "systemctl stop pacemaker corosync",
        "systole fence setup",
    ])
    .tells(
        Fate::Changed,
        &["two_node", "host: arbiter", "totem.key", "dc-uuid"],
    )
    .tells(
        Fate::Open,
        &["stonith-watchdog-timeout=10s", "power: fence plugins"],
    )
    .tells(
        Fate::Open,
        &["totem.tokken (corosync.conf, line 7)", "quorum_votes: 2"],
    )
    .tells(Fate::Open, &["wait_for_all", "m: there is no node ash"])
    .hides(&["opensesame", "dc-uuid, dc-uuid"]);
}

#[test]
fn every_setting_of_version_1_is_known() {
    let text = "compatibility: whitetank\naisexec {\nuser: root\n}\nservice {\nname: pacemaker\nver: 0\n}\n\
        amf {\nmode: disabled\n}\nlogging {\nto_syslog: yes\nlogger_subsys {\nsubsys: AMF\n}\n}\n\
        totem {\nsecauth: off\nthreads: 0\nrrp_mode: passive\nvsftype: none\nconsensus: 3600\nfail_recv_const: 9\n\
        interface {\nringnumber: 0\nbindnetaddr: 192.0.2.0\nmcastaddr: 239.1.2.3\nmcastport: 5405\nttl: 1\n}\n}\n";
    let done = with_nodes(text, PAIR, "192.0.2.7 oak");
    let settings: Vec<&str> = text.lines().filter(|line| line.contains(':')).collect();
    done.passes(&["multicast"]).tells(Fate::Changed, &settings);
    let members = [
        "--node oak --address 192.0.2.7",
        "--node elm --address ITS-ADDRESS",
    ];
    assert_eq!(done.members(), members);
}

#[test]
fn nodes_keep_the_names_of_the_cib() {
    let expected = [
        "--node oak --address 192.0.2.1",
        "--node elm --address 192.0.2.2",
    ];
    let plain = ["ring0_addr: 192.0.2.2", "ring0_addr: 192.0.2.1"];
    let named = "192.0.2.1 oak.example.org oak-sync\n192.0.2.2 elm.example.org elm-sync";
    for (nodes, ids, hosts) in [
        (
            [
                "ring0_addr: 192.0.2.2,nodeid: 9",
                "ring0_addr: 192.0.2.1,nodeid: 4",
            ],
            ["4", "9"],
            "",
        ),
        (
            [
                "ring0_addr: elm-sync,nodeid: 9",
                "ring0_addr: oak-sync,nodeid: 4",
            ],
            ["4", "9"],
            named,
        ),
        (
            ["ring0_addr: elm.example.org", "ring0_addr: oak.example.org"],
            ["4", "9"],
            named,
        ),
        (
            [
                "name: ELM,ring0_addr: 192.0.2.2",
                "name: Oak,ring1_addr: 192.0.2.1",
            ],
            ["4", "9"],
            "",
        ),
        // Ids that are made of the address: as it is, without the highest bit, and reversed.
        (plain, ["3221225985", "3221225986"], ""),
        (plain, ["1073742337", "1073742338"], ""),
        (plain, ["16908480", "33685696"], ""),
        (plain, ["oak", "elm"], "127.0.1.1 oak\n192.0.2.1 oak"),
    ] {
        let done = with_nodes(
            &nodelist(&nodes),
            &[(ids[0], "oak"), (ids[1], "elm")],
            hosts,
        );
        // They join in the order of the node list.
        let mut members = done.passes(&[]).members();
        if nodes[0].contains("192.0.2.2") || nodes[0].contains("elm") {
            members.reverse();
        }
        assert_eq!(members, expected, "{nodes:?} {ids:?}");
    }
}

#[test]
fn addresses_are_not_guessed() {
    let text = nodelist(&["ring0_addr: 192.0.2.2", "ring0_addr: 192.0.2.1"]);
    with_nodes(&text, PAIR, "")
        .passes(&["--node oak --address ITS-ADDRESS"])
        .tells(Fate::Open, &["192.0.2.2 and 192.0.2.1: nothing says"]);
}

#[test]
fn members_of_rings_are_nodes() {
    let ring = |number: u8, net: &str| {
        let members = [1, 2].map(|n| format!("member {{\nmemberaddr: {net}.{n}\n}}\n"));
        format!(
            "interface {{\n{}ringnumber: {number}\n}}\n",
            members.concat()
        )
    };
    let rings = [ring(1, "198.51.100"), ring(0, "192.0.2")].concat();
    let text = format!("totem {{\ntransport: udpu\n{rings}}}\n");
    with_nodes(&text, PAIR, "192.0.2.1 elm\n192.0.2.2 oak")
        .passes(&["--node oak --address 192.0.2.2,198.51.100.2"])
        .hides(&["multicast"]);
}

#[test]
fn ip_version_chooses_among_addresses() {
    let text = nodelist(&["ring0_addr: oak"]) + "totem {\nip_version: ipv6\n}";
    with_nodes(&text, &[], "192.0.2.1 oak\n2001:db8::1 oak")
        .passes(&["--node oak --address 2001:db8::1"]);
}

#[test]
fn the_token_grows_with_the_nodelist() {
    let nodes = nodelist(&["name: a", "name: b", "name: c", "name: d"]);
    for (totem, tolerance) in [
        ("token: 1\ntoken: 3000", Some("4300ms")),
        ("token: 3000\ntoken_coefficient: 0", Some("3000ms")),
        ("token: soon", None),
        ("", None),
    ] {
        let done = with_nodes(&format!("totem {{\n{totem}\n}}\n{nodes}"), &[], "");
        assert_eq!(done.passes(&["token"]).value("stall-tolerance"), tolerance);
    }
}

#[test]
fn last_man_standing_becomes_the_option() {
    let nodes = nodelist(&["name: a", "name: b", "name: c"]);
    for (value, option) in [("1", Some("true")), ("0", None)] {
        let done = with_nodes(
            &format!("quorum {{\nlast_man_standing: {value}\n}}\n{nodes}"),
            &[],
            "",
        );
        assert_eq!(
            done.passes(&["last_man_standing"])
                .value("last-man-standing"),
            option
        );
    }
}

#[test]
fn a_quorum_device_becomes_a_witness_where_its_vote_helps() {
    let with = |names: &[&str], host: &str| {
        let device =
            format!("quorum {{\ndevice {{\nmodel: net\nnet {{\nhost: {host}\n}}\n}}\n}}\n");
        let hosts = "192.0.2.1 oak\n2001:db8::9 arbiter\n192.0.2.9 arbiter";
        with_nodes(&(nodelist(names) + &device), &[], hosts)
    };
    let pair = ["name: oak", "name: elm"];
    let done = with(&pair, "arbiter");
    let in_order = [
        "on each node and on arbiter:",
        "firewall-cmd --add-port=5560-5563/tcp",
        "check-ports 192.0.2.1 ITS-ADDRESS 192.0.2.9",
        "systemctl stop pacemaker corosync",
        "systemctl disable --now corosync-qdevice",
        "On elm:",
        "On arbiter, install Systole",
        "--witness --address 192.0.2.9",
        "cibadmin --replace",
    ];
    done.passes(&in_order).hides(&["no other takes"]);
    assert!(in_order.map(|it| done.summary.find(it)).is_sorted());
    with(&pair, "unknown").passes(&["--witness --address ITS-ADDRESS"]);
    for (done, reason) in [
        (with(&pair, "oak"), "runs on a node"),
        (
            with(&["name: a", "name: b", "name: c"], "arbiter"),
            "odd number",
        ),
    ] {
        done.passes(&["disable --now corosync-qdevice"])
            .tells(Fate::Open, &[reason])
            .hides(&["--witness"]);
    }
}

#[test]
fn a_witness_does_not_let_the_last_node_go_on() {
    let with = |names: &[&str], algorithm: &str| {
        let device = format!(
            "quorum {{\ndevice {{\nnet {{\nalgorithm: {algorithm}\nhost: 192.0.2.9\n}}\n}}\n}}\n"
        );
        with_nodes(&(nodelist(names) + &device), &[], "")
    };
    let names = ["name: a", "name: b", "name: c", "name: d"];
    with(&names, "lms").tells(Fate::Open, &["algorithm: lms", "2 of the 4 nodes must run"]);
    with(&names[..3], "lms").tells(Fate::Open, &["2 of the 3 nodes must run"]);
    with(&names, "ffsplit").hides(&["single node"]);
    with(&names[..2], "lms").hides(&["single node"]);
}

#[test]
fn a_pair_without_fencing_takes_over_only_if_it_ignores_the_quorum() {
    let with = |option: &str| {
        let cib = cib(PAIR, [&format!("{NO_FENCING}{option}"), APP, ""]);
        migrated(&[
            (COROSYNC, nodelist(&["name: oak", "name: elm"])),
            (CIBS[0], cib),
        ])
    };
    with("").passes(&["no other takes"]).hides(&["qdevice"]);
    with(r#"<nvpair id="q" name="no-quorum-policy" value="ignore"/>"#)
        .passes(&["they run twice"])
        .hides(&["no other takes"]);
}

#[test]
fn wrong_nodes_fail_the_check() {
    for (nodes, in_cib, reason) in [
        (["name: oak", "name: ash"], PAIR, "the nodes disagree: elm"),
        (
            ["name: oak", "ring0_addr: 192.0.2.2"],
            &[],
            "'192.0.2.2' has no name",
        ),
        (["name: oak", "name: Oak"], &[], "listed twice"),
        (["name: oak", "name: $(elm)"], &[], "the name of a node"),
        (
            [
                "name: oak,ring0_addr: 192.0.2.1",
                "name: elm,ring0_addr: 192.0.2.1",
            ],
            PAIR,
            "another node",
        ),
    ] {
        with_nodes(&nodelist(&nodes), in_cib, "").fails(reason);
    }
}

#[test]
fn broken_syntax_is_named_with_its_line() {
    for (text, reason) in [
        ("\ntotem {\n", "line 2: the section totem has no '}'"),
        ("# lost", "corosync.conf has no settings"),
        ("totem {\n}\n}", "line 3: this '}' ends no section"),
        ("totem {\ntoken 3000\n}", "line 2: write 'name: value'"),
        (
            "totem {\ncluster_name: {{ name }}\n}",
            "line 2: write the name",
        ),
        (
            "nodelist { node { name: oak nodeid: 1 } }",
            "line 1: write one value",
        ),
        (&"a {\n".repeat(100_000), "line 9: more than 8 sections"),
    ] {
        with_nodes(text, PAIR, "").fails(reason);
    }
}

#[test]
fn what_would_not_work_fails_the_check() {
    let lock = r#"<primitive id="dlm" class="systemd" type="dlm"/>"#;
    let own = r#"<primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="i">
        <nvpair id="p" name="ip" value="192.0.2.2"/></instance_attributes></primitive>"#;
    with_content(["", APP, ""]).fails("no fencing resources");
    with_content([NO_FENCING, lock, ""]).fails("dlm: the service dlm works only with Corosync");
    with_content([NO_FENCING, own, ""]).fails("the address of the node elm");
    with_content([NO_FENCING, "<primitive id='p'/>", ""]).fails("fix this by hand");
}

#[test]
fn a_working_device_needs_no_step_and_what_stays_down_is_shown() {
    let device = format!(r#"<primitive id="bmc" class="stonith" type="fence_ipmilan"/>{APP}"#);
    let bans = ["oak", "elm"].map(|node| {
        format!(r#"<rsc_location id="not-{node}" rsc="app" node="{node}" score="-INFINITY"/>"#)
    });
    with_content(["", &device, &bans.concat()])
        .passes(&["nowhere: app"])
        .hides(&["fence setup"]);
}

#[test]
fn no_rule_limits_maintenance() {
    let past = r#"<rule id="r" score="0"><date_expression id="d" operation="lt" end="2001-01-01"/></rule>"#;
    let done = with_content([&format!("{past}{NO_FENCING}"), "", ""]);
    assert!(scheduler::Options::of(&done.migration.document, 1_800_000_000).maintenance);
}

#[test]
fn sbd_is_taken_over_if_its_daemon_watches_the_disks_of_the_device() {
    let agent = r#"<primitive id="pill" class="stonith" type="fence_sbd"><instance_attributes id="i">
        <nvpair id="d" name="devices" value="/dev/b,/dev/a"/></instance_attributes></primitive>"#;
    let plugin = r#"<primitive id="pill" class="stonith" type="external/sbd"/>"#;
    let both = "SBD_DEVICE=\"/dev/a;/dev/b\"\nSBD_PACEMAKER=yes\n";
    for file in sbd::settings::FILES {
        let with = |device: &str, settings: &str| {
            let cib = cib(PAIR, ["", device, ""]);
            migrated(&[(COROSYNC, THREE), (CIBS[0], &cib), (file, settings)])
        };
        for device in [agent, plugin] {
            with(device, both)
                .passes(&["pill: SBD on /dev/a, /dev/b", "resets itself"])
                .hides(&["no fence device works"]);
            with(device, "").fails("one to three disks");
        }
        with(agent, "SBD_DEVICE=/dev/a").fails("but sbd watches /dev/a");
        with(agent, &format!("{both}SBD_WATCHDOG_DEV=/dev/null")).fails("without a watchdog");
        with(APP, "").tells(Fate::Open, &["sbd without a disk"]);
    }
    with_content(["", agent, ""]).tells(Fate::Open, &["settings of sbd are missing"]);
}

#[test]
fn nodes_join_in_the_order_that_keeps_their_keys() {
    let scsi = r#"<primitive id="disk" class="stonith" type="fence_scsi"/>"#;
    let cib = cib(&[PAIR[1], PAIR[0]], ["", scsi, ""]);
    migrated(&[(COROSYNC, THREE), (CIBS[0], &cib)])
        .passes(&["disk: the nodes keep their keys", "4. On oak:"]);
}

#[test]
fn the_wrapper_that_restarts_a_replicated_mariadb_is_named() {
    let with = |parameter: &str| {
        let clone = format!(
            r#"<clone id="db"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>
            <primitive id="server" class="ocf" provider="heartbeat" type="mariadb">
            <instance_attributes id="i">{parameter}</instance_attributes></primitive></clone>"#
        );
        with_content([NO_FENCING, &clone, ""])
    };
    with("").hides(&["mysqld_safe"]);
    with(r#"<nvpair id="b" name="binary" value="/usr/bin/mysqld_safe"/>"#)
        .passes(&["mysqld_safe restarts", "binary=/usr/sbin/mariadbd"]);
    with(r#"<nvpair id="b" name="binary" value="/usr/sbin/mariadbd"/>"#).hides(&["mysqld_safe"]);
}

const LOCK_MANAGER: &str = r#"<clone id="locking"><primitive id="dlm" class="ocf" provider="pacemaker" type="controld">
    <instance_attributes id="a"><nvpair id="args" name="args" value="-s 0"/></instance_attributes></primitive></clone>"#;
const GFS2: &str = r#"<clone id="shared"><primitive id="disk" class="ocf" provider="heartbeat" type="Filesystem">
    <instance_attributes id="b"><nvpair id="kind" name="fstype" value="gfs2"/></instance_attributes></primitive></clone>"#;

#[test]
fn the_lock_manager_stops_first_and_cannot_start_before_the_last_step() {
    let resources = format!(
        r#"<primitive id="bmc" class="stonith" type="fence_ipmilan"/><primitive id="web" class="systemd" type="web"/>{APP}{LOCK_MANAGER}{GFS2}"#
    );
    let order = r#"<rsc_order id="o" first="shared" then="web"/>"#;
    let done = migrated(&[
        (COROSYNC, THREE),
        (CIBS[0], &cib(PAIR, ["", &resources, order])),
        (
            locks::SETTINGS,
            "# a comment\nprotocol=sctp\ndevice pdu /usr/sbin/fence_apc password=opensesame\n",
        ),
    ]);
    let in_order = [
        "and 21064 and 21065 for the lock manager",
        "--add-port=21064-21065/tcp",
        "check-ports --lock-manager 192.0.2.1",
        "INTERRUPTS disk, dlm, web until",
        "--resource shared --meta --set-parameter target-role --parameter-value Stopped",
        "crm_resource --wait",
        "--resource locking --meta",
        "ls /sys/kernel/dlm",
        "systemctl stop pacemaker corosync",
        "starts the lock manager again",
    ];
    done.passes(&in_order)
        .tells(
            Fate::Open,
            &["protocol (/etc/dlm/dlm.conf), device (", "args of dlm"],
        )
        .hides(&["opensesame", "goes with Pacemaker's packages", "nowhere"]);
    assert!(in_order.map(|it| done.summary.find(it)).is_sorted());

    // Even if somebody ends maintenance by hand, only the other resources start.
    let mut document = done.migration.document;
    let stopped = |document: &Element| {
        check::placed(
            &crate::first_start::simulate(document, &["oak", "elm"], 0),
            0,
        )
        .stopped
    };
    assert_eq!(stopped(&document), ["web", "dlm", "disk"]);
    crate::migration_bans::remove(document.child_or_insert("configuration"));
    assert_eq!(stopped(&document), [""; 0]);
}

#[test]
fn shared_file_systems_need_the_lock_manager_and_the_name_of_their_cluster() {
    with_content([NO_FENCING, GFS2, ""])
        .fails("shared: GFS2 needs a clone of ocf:pacemaker:controld");
    let renamed = THREE.replace("cluster_name: web", "cluster_name: a+b");
    migrated(&[
        (COROSYNC, renamed),
        (CIBS[0], cib(PAIR, [NO_FENCING, LOCK_MANAGER, ""])),
    ])
    .fails("cannot keep its name");
}
