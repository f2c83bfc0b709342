//! Installations of Heartbeat.

use super::*;

/// Migrates the nodes oak and elm with further directives.
fn pair(directives: &str, groups: &str) -> Done {
    migrated(&[
        (HA_CF, format!("node oak,elm\n{directives}").as_str()),
        (HARESOURCES, groups),
        ("etc/ha.d/resource.d/billing", ""),
    ])
}

fn heartbeat_2(resources: &str, constraints: &str) -> String {
    format!(
        r#"<cib admin_epoch="0" epoch="7" num_updates="2" num_peers="2"><configuration><crm_config/><nodes>
<node id="u1" uname="oak" type="normal"/><node id="u2" uname="elm" type="normal"/><node id="u3" uname="gate" type="ping"/>
</nodes><resources>{resources}</resources><constraints>{constraints}</constraints></configuration><status/></cib>"#
    )
}

#[test]
fn a_pair_of_heartbeat_1() {
    let done = pair(
        "keepalive 2\ndeadtime 12.5\nucast eth0 192.0.2.1 # oak\nping 192.0.2.254\n",
        "# the shop\nELM 192.0.2.90/24 drbddisk::r0 \\\n    Filesystem::/dev/drbd0::/srv::ext3 apache2\n",
    );
    let expected = [
        "drbd drbd_resource=r0",
        "IPaddr2 ip=192.0.2.90 cidr_netmask=24",
        "Filesystem device=/dev/drbd0 directory=/srv fstype=ext3",
        "apache2",
    ];
    assert_eq!(done.agents(), expected);
    assert_eq!(done.value("stall-tolerance"), Some("12500ms"));
    assert_eq!(done.value("stonith-enabled"), Some("false"));
    let order = done
        .migration
        .document
        .find_id("group-1-after-drbd-1-clone");
    assert_eq!(order.unwrap().attr("then-action"), Some("start"));
    done.passes(&[
        "on elm: drbd-1 (promoted), group-1-1-address, group-1-2-Filesystem, group-1-3-apache2",
        "on oak: drbd-1\n",
        "service heartbeat stop",
        "systole fence setup",
        "no other takes its services over",
        "slower than under Heartbeat",
    ])
    .tells(Fate::Open, &["ping 192.0.2.254", "fencing is off"]);
}

#[test]
fn every_spelling_of_failback() {
    for (directives, stickiness) in [
        ("", "0"),
        ("auto_failback legacy", "0"),
        ("auto_failback Yes", "0"),
        ("auto_failback\t1", "0"),
        ("nice_failback off", "0"),
        ("auto_failback on\nauto_failback no", "INFINITY"),
        ("auto_failback FALSE # stay", "INFINITY"),
        ("nice_failback on", "INFINITY"),
    ] {
        let done = pair(directives, "oak exim");
        let value = done.passes(&[]).value("resource-stickiness");
        assert_eq!(value, Some(stickiness), "{directives}");
    }
    pair("auto_failback maybe", "oak exim").fails("line 2: auto_failback maybe");
}

#[test]
fn deadtime_has_units_and_a_default() {
    for (directive, tolerance) in [("", "30000ms"), ("deadtime 1500ms", "1500ms")] {
        let done = pair(directive, "oak exim");
        assert_eq!(done.value("stall-tolerance"), Some(tolerance));
    }
}

#[test]
fn every_directive_is_reported() {
    let changed = [
        "apiauth ipfail uid=hacluster",
        "autojoin none",
        "bcast eth0 eth1",
        "compression bz2",
        "deadping 20",
        "initdead 60",
        "logfacility local0",
        "mcast6 eth0 ff12::1 694 1 0",
        "udpport 695",
        "use_logd yes",
    ];
    let open = [
        "baud 19200",
        "hbaping qla0",
        "respawn root /opt/watch",
        "serial /dev/ttyS0",
        "watchdog /dev/watchdog",
    ];
    pair(&[&changed[..], &open].concat().join("\n"), "oak exim")
        .passes(&[])
        .tells(Fate::Changed, &changed)
        .tells(Fate::Open, &open);
}

#[test]
fn nor_does_a_wrapped_line_or_an_address_show_a_password() {
    pair(
        "stonith_host elm wti_nps 192.0.2.9 \\\n  opensesame",
        "oak Filesystem:://bob:opensesame@nas/a::/a::cifs",
    )
    .tells(Fate::Open, &["ha.cf, line 3"])
    .hides(&["opensesame"]);
}

#[test]
fn passwords_stay_out_of_the_report() {
    let done = pair(
        "stonith_host elm wti_nps 192.0.2.9 opensesame\nstonith_hots * x opensesame\nenv TOKEN=opensesame\n\
         respawn root /opt/watch opensesame",
        "oak billing::opensesame Filesystem:://nas/a::/a::cifs::user=a,password=opensesame",
    );
    done.passes(&[])
        .tells(
            Fate::Open,
            &[
                "stonith_host elm wti_nps",
                "stonith_hots (ha.cf, line 3)",
                "env TOKEN",
            ],
        )
        .hides(&["opensesame"]);
    assert_eq!(done.value("arguments"), Some("opensesame"));
}

#[test]
fn scripts_become_agents() {
    for (word, agent) in [
        (
            "192.0.2.5/28/eth0.100/192.0.2.15",
            "IPaddr2 ip=192.0.2.5 cidr_netmask=28 nic=eth0.100 broadcast=192.0.2.15",
        ),
        (
            "IPaddr::192.0.2.5/24/192.0.2.99",
            "IPaddr2 ip=192.0.2.5 cidr_netmask=24 broadcast=192.0.2.99",
        ),
        (
            "IPaddr::192.0.2.5/255.255.254.0/bond0:2",
            "IPaddr2 ip=192.0.2.5 cidr_netmask=23 nic=bond0 iflabel=2",
        ),
        (
            "IPaddr2::192.0.2.5/eth1",
            "IPaddr2 ip=192.0.2.5 nic=eth1 lvs_support=true",
        ),
        (
            "IPv6addr::2001:db8::5/64/eth0",
            "IPv6addr ipv6addr=2001:db8::5 cidr_netmask=64 nic=eth0",
        ),
        ("2001:db8::5/64", "IPaddr2 ip=2001:db8::5 cidr_netmask=64"),
        ("SendArp::192.0.2.5/eth0", "SendArp ip=192.0.2.5 nic=eth0"),
        ("LVM::data", "LVM volgrpname=data"),
        (
            "Raid1::/etc/mdadm.conf::/dev/md0",
            "Raid1 raidconf=/etc/mdadm.conf raiddev=/dev/md0",
        ),
        (
            "portblock::tcp::80,443::block",
            "portblock protocol=tcp portno=80,443 action=block",
        ),
        ("WAS::9080", "WAS port=9080"),
        ("WAS::/etc/was.xml", "WAS config=/etc/was.xml"),
        ("Delay::5::0", "Delay startdelay=5 stopdelay=0 mondelay=0"),
        ("AudibleAlarm::oak::elm", "AudibleAlarm nodelist=oak elm"),
        ("db2::db2inst1", "db2 instance=db2inst1"),
        ("3proxy", "3proxy"),
        ("IPaddrWatch", "IPaddrWatch"),
        ("billing", "haresource script=/etc/ha.d/resource.d/billing"),
        (
            "ldirectord::a.cf::::b",
            "haresource script=ldirectord arguments=a.cf b",
        ),
        ("drbddisk::all", "haresource script=drbddisk arguments=all"),
    ] {
        let done = pair("", &format!("oak {word}"));
        assert_eq!(done.passes(&[]).agents(), [agent]);
    }
}

#[test]
fn wrong_groups_fail_the_check() {
    for (groups, reason) in [
        ("oak exim\nash named", "line 2: 'ash' is not a node"),
        ("oak 192.0.2.300", "'192.0.2.300' is not an address"),
        ("oak 192.0.2.3/255.0.255.0", "is not a netmask"),
        ("oak 192.0.2.3/24/eth0/more", "'more' does not fit"),
        ("oak Filesystem::/dev/sdb", "the number of arguments is 1"),
        ("oak LVM::a::b", "the number of arguments is 2"),
        ("oak exim\nelm exim", "listed twice"),
        ("oak ../exim", "not the name of a script"),
        ("# nothing", "nothing would start"),
    ] {
        pair("", groups).fails(reason);
    }
    pair(
        "ping 192.0.2.254\nrespawn hacluster /usr/lib/heartbeat/ipfail",
        "",
    )
    .fails("nothing would start");
    migrated(&[(HA_CF, ""), (HARESOURCES, "oak exim")]).fails("ha.cf names no node");
}

#[test]
fn comments_and_continuations() {
    for groups in [
        "oak exim \\\n\tnamed",
        "oak exim \\ \n named \\",
        "oak exim \\ # mail\n named # names",
        "oak exim \\\n# squid \\\n named",
        "# oak squid \\\noak ex\\\nim named",
    ] {
        let done = pair("", groups);
        let done = done.passes(&["on oak: group-1-1-exim, group-1-2-named\n"]);
        assert_eq!(done.agents().len(), 2, "{groups}");
    }
}

#[test]
fn files_are_read_however_they_were_saved() {
    let saved = migrated(&[
        (HA_CF, &b"\xef\xbb\xbfnode oak\r\nnode elm\r\n"[..]),
        (HARESOURCES, &b"# K\xf6ln\r\noak exim \\\r\n named\r\n"[..]),
    ]);
    let plain = pair("", "oak exim named");
    assert_eq!(
        saved.passes(&[]).migration.document,
        plain.migration.document
    );
}

#[test]
fn pings_outweigh_stickiness_with_ipfail() {
    let done = pair(
        "auto_failback off\nping_group uplink 192.0.2.8 192.0.2.9\nping 192.0.2.8\nrespawn hacluster /usr/lib64/heartbeat/ipfail",
        "oak exim named",
    );
    assert_eq!(
        done.passes(&["uplink"]).value("host_list"),
        Some("192.0.2.8 192.0.2.9")
    );
    let score = |name| done.value(name).unwrap().parse::<u32>().unwrap();
    assert!(score("resource-stickiness") > 100);
    assert!(score("multiplier") > 100 + 2 * score("resource-stickiness"));
    assert!(done.migration.document.find_id("group-1-pings").is_some());
}

#[test]
fn volumes_alone_stay_together_on_their_home_node() {
    pair("", "elm drbddisk::a drbddisk::b")
        .passes(&["on elm: drbd-1 (promoted), drbd-2 (promoted)"]);
}

#[test]
fn nodes_that_joined_by_themselves_are_found() {
    let done = migrated(&[
        ("etc/heartbeat/ha.cf", "autojoin any\ncluster shop"),
        ("etc/heartbeat/haresources", "oak exim"),
        (
            "var/lib/heartbeat/hostcache",
            "elm\t1-2-3\t100\noak\t4-5-6\t100\n",
        ),
    ]);
    done.passes(&["--name shop --node elm", "--node oak"]);
}

#[test]
fn ha_cf_says_which_file_has_the_resources() {
    let cib = heartbeat_2(r#"<primitive id="p" class="lsb" type="named"/>"#, "");
    for (directive, agent, aside) in [("crm respawn", "named", HARESOURCES), ("", "exim", CIBS[1])]
    {
        let done = migrated(&[
            (HA_CF, format!("node oak elm\n{directive}").as_str()),
            (HARESOURCES, "oak exim"),
            (CIBS[1], &cib),
            (COROSYNC, "nodelist { node { name: node1 } }"),
        ]);
        assert_eq!(done.agents(), [agent]);
        done.passes(&["which stops the services"])
            .tells(Fate::Changed, &[aside, COROSYNC])
            .hides(&["--node gate", "node1"]);
    }
    pair("pacemaker on", "oak exim").fails("cib.xml, which is missing");
}

#[test]
fn heartbeat_2_keeps_its_scripts_and_pings() {
    let resources = r#"<primitive id="fs" class="heartbeat" provider="heartbeat" type="Filesystem">
<instance_attributes id="i"><attributes><nvpair id="a2" name="2" value="/srv"/><nvpair id="a1" name="1" value="/dev/sdb"/>
</attributes></instance_attributes></primitive>"#;
    let rule = r#"<rsc_location id="l" rsc="fs"><rule id="r" score="-INFINITY">
<expression id="e" attribute="uplink" operation="not_defined"/></rule></rsc_location>"#;
    let settings = "node oak elm\ncrm on\nauto_failback on\nping 192.0.2.9\n\
        respawn root /usr/lib/heartbeat/pingd -m100 -d 5s --attr-name=uplink -z";
    let done = migrated(&[(HA_CF, settings), (CIBS[1], &heartbeat_2(resources, rule))]);
    let expected = [
        "Filesystem device=/dev/sdb directory=/srv",
        "ping host_list=192.0.2.9 multiplier=100 dampen=5s name=uplink",
    ];
    assert_eq!(done.agents(), expected);
    done.passes(&[])
        .tells(
            Fate::Changed,
            &["stonith-enabled=false is added", "auto_failback on"],
        )
        .tells(Fate::Open, &["pingd -z"])
        .hides(&["nowhere"]);
}

#[test]
fn services_of_pacemaker_on_heartbeat_keep_running() {
    let cib = r#"<cib validate-with="pacemaker-1.2" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>
<nodes><node id="u1" uname="oak"/></nodes><resources/><constraints/></configuration></cib>"#;
    let cib = cib.replace(
        "<crm_config/>",
        r#"<crm_config><cluster_property_set id="s"><nvpair id="n" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>"#,
    );
    migrated(&[(HA_CF, "node oak\npacemaker respawn"), (CIBS[0], &cib)])
        .passes(&["keep running", "service heartbeat stop"])
        .hides(&["corosync"]);
}
