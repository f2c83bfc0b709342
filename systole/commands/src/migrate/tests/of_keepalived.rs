//! Converts the files of keepalived, and asks the scheduler where the addresses go.

use super::*;
use crate::configuration as config;
use diagnosis::what_if::status::{NodeChange, change_node};
use scheduler::view::View;

const NOW_S: i64 = 1_800_000_000;
const SCRIPT: &str = "vrrp_script up {\n script \"/bin/up --token hunter2\"\n}\n";

/// An instance with an address and these lines.
fn instance(lines: &str) -> String {
    format!(
        "vrrp_instance web {{\n interface eth0\n virtual_router_id 7\n virtual_ipaddress {{\n 192.0.2.100/24\n }}\n{lines}\n}}\n"
    )
}

/// Each file is below the directory of its node, which stands for `/etc/keepalived`.
fn of_files(nodes: &[&str], files: &[(&str, &str)]) -> Done {
    let root = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let file = root.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, content).unwrap();
    }
    let given = |node: &&str| {
        let directory = root.path().join(node.split('@').next().unwrap());
        keepalived::given(&format!("{node}={}", directory.display())).unwrap()
    };
    let old = keepalived::read(&Vec::from_iter(nodes.iter().map(given)), root.path());
    Done::of(old.unwrap(), root.path())
}

fn pair(oak: &str, elm: &str) -> Done {
    let files = [("oak/keepalived.conf", oak), ("elm/keepalived.conf", elm)];
    of_files(&["oak", "elm"], &files)
}

fn same(text: &str) -> Done {
    pair(text, text)
}

/// A pair with the priorities 110 and 100, which tracks the script with this weight.
fn tracking(weight: &str, oak: &str, elm: &str) -> Done {
    let file = |own: &str| {
        SCRIPT.to_owned() + &instance(&format!("{own}\ntrack_script {{\n up {weight}\n}}"))
    };
    pair(&file(&format!("priority 110\n{oak}")), &file(elm))
}

impl Done {
    /// Where `web` is after each of these states. A state names the nodes on which the script `up` succeeds.
    fn moves(&self, states: &[&str]) -> String {
        let mut cib = self
            .migration
            .document
            .clone()
            .with_attr("have-quorum", "1");
        document::set_option(
            cib.child_or_insert("configuration"),
            "maintenance-mode",
            "false",
        );
        for node in ["oak", "elm"] {
            change_node(&mut cib, NodeChange::Up, node);
        }
        let mut places = Vec::new();
        for state in states {
            for node in cib
                .child_or_insert("configuration")
                .child_or_insert("nodes")
                .children_mut()
            {
                let name = node.attr("uname").unwrap().to_owned();
                let [up, not_up] = if state.contains(&name) {
                    ["1", "0"]
                } else {
                    ["0", "1"]
                };
                let is_ready = !state.contains(&format!("{name}:joining"));
                let pairs = [
                    ("web-notify-ready", if is_ready { "1" } else { "0" }),
                    ("up-passes", up),
                    ("not-up-passes", not_up),
                    ("not-again-passes", not_up),
                    ("link-eth0-passes", "1"),
                ];
                node.retain_children(|_| false);
                node.push(elements::set("instance_attributes", &name, &name, &pairs));
            }
            cib = scheduler::simulate(&cib, &scheduler::schedule(&cib, NOW_S).graph, NOW_S).cib;
            let view = View::of(&cib, NOW_S);
            let web = view.resources.get(view.find("web").unwrap()).unwrap();
            let node = web
                .running_on
                .first()
                .map(|at| view.nodes.get(*at).unwrap());
            places.push(node.map_or("-".to_owned(), |node| node.name.clone()));
        }
        places.join(" ")
    }

    fn element(&self, id: &str) -> &Element {
        self.migration.document.find_id(id).unwrap()
    }

    fn command(&self, check: &str) -> &str {
        config::parameter(self.element(&format!("{check}-check")), "command").unwrap()
    }
}

#[test]
fn a_pair_becomes_an_address_service_without_fencing() {
    let done = pair(
        &instance(
            "priority 150\nadvert_int 2\nunicast_src_ip 192.0.2.1/24\nunicast_peer {\n192.0.2.2\n}",
        ),
        &instance("advert_int 2\nunicast_peer {\n192.0.2.1\n}").replace("web", "backup"),
    );
    done.passes(&[
        "on oak: web,",
        "150 on oak, 100 on elm",
        "disable --now keepalived",
    ]);
    done.hides(&["fence setup", "Heartbeat"]);
    assert_eq!(
        done.agents()[0],
        "vip ip=192.0.2.100 cidr_netmask=24 nic=eth0 assume_free=true"
    );
    assert_eq!(
        config::meta(done.element("web"), config::TEMPLATE),
        Some("address")
    );
    assert_eq!(
        done.members(),
        [
            "--node oak --address 192.0.2.1",
            "--node elm --address 192.0.2.2"
        ]
    );
    let options =
        ["stall-tolerance", "stonith-enabled", "no-quorum-policy"].map(|it| done.value(it));
    assert_eq!(options, [Some("4600ms"), Some("false"), Some("ignore")]);
}

#[test]
fn the_address_goes_where_keepalived_would_have_put_it() {
    let states = ["oak elm", "elm", "oak elm", "", "oak"];
    for (weight, oak, elm, places) in [
        ("", "", "", "oak elm oak - oak"),
        ("weight -20", "", "", "oak elm oak oak oak"),
        ("weight 20", "", "", "oak elm oak oak oak"),
        ("weight -200", "", "", "oak elm oak oak oak"),
        // Equal priorities move nothing.
        ("weight -10", "", "", "oak oak oak oak oak"),
        ("", "priority 100", "priority 99", "oak elm oak - oak"),
        ("", "nopreempt", "nopreempt", "oak elm elm - oak"),
        (
            "weight -20",
            "nopreempt",
            "nopreempt",
            "oak oak oak oak oak",
        ),
        ("weight -20", "nopreempt", "", "oak elm elm elm oak"),
        ("weight -20", "", "nopreempt", "oak oak oak oak oak"),
        (
            "",
            "nopreempt\nstate MASTER",
            "nopreempt",
            "oak elm oak - oak",
        ),
        ("weight 0 reverse", "", "", "- oak - oak elm"),
        ("weight 20 reverse", "", "", "oak oak oak oak elm"),
    ] {
        let done = tracking(weight, oak, elm);
        assert_eq!(
            done.passes(&[]).moves(&states),
            places,
            "{weight}, {oak}, {elm}"
        );
    }
    tracking("weight -10", "", "").tells(Fate::Open, &["never moves web"]);
    tracking("weight -11", "", "").hides(&["never moves", "hunter2"]);
}

#[test]
fn the_only_node_that_preempts_takes_the_address_back_when_its_priority_is_higher() {
    for route in ["", "virtual_routes {\n198.51.100.0/24 via 192.0.2.9\n}\n"] {
        // `up` bars a node, and `again` costs its weight where `up` passes.
        let file = |own: &str, weight: &str| {
            let tracked = format!("track_script {{\nup\nagain weight {weight} reverse\n}}");
            let again = SCRIPT.replace("script up", "script again");
            format!(
                "{SCRIPT}{again}{}",
                instance(&format!("{route}{own}\n{tracked}"))
            )
        };
        let elm = file("nopreempt", "1");
        for (weight, places) in [("20", "oak elm elm"), ("5", "oak elm oak")] {
            let done = pair(&file("priority 110", weight), &elm);
            assert_eq!(
                done.moves(&["oak elm", "elm", "oak elm"]),
                places,
                "{route}"
            );
        }
    }
}

#[test]
fn instances_on_two_interfaces_need_two_links() {
    let other = instance("").replace("web", "back").replace("id 7", "id 8");
    let other = other.replace("192.0.2", "198.51.100");
    same(&(instance("") + &other)).hides(&["a link on each"]);
    let apart = instance("") + &other.replace("eth0", "eth1");
    same(&apart).tells(
        Fate::Open,
        &["eth0 and eth1, so give the cluster a link on each"],
    );
    same(&(apart + "vrrp_sync_group all {\ngroup {\nweb\nback\n}\n}\n")).hides(&["a link on each"]);
}

#[test]
fn what_only_one_node_has_holds_only_there() {
    let oak = SCRIPT.to_owned() + &instance("priority 110\ntrack_script {\nup\n}");
    let done = pair(&oak, &instance(""));
    assert_eq!(done.passes(&[]).moves(&["oak", ""]), "oak elm");
    assert_eq!(
        done.element("up-not-on-elm").attr("score"),
        Some("-INFINITY")
    );

    let done = pair(&instance(""), &instance("").replace("eth0", "ens3"));
    done.passes(&["192.0.2.100 has its own nic on elm", "link-ens3-check"]);
    for (node, nic) in [("oak", "eth0"), ("elm", "ens3")] {
        let values =
            scheduler::view::Values::of(&done.migration.document, NOW_S, "web", Some(node));
        assert_eq!(values.unwrap().parameters["nic"], nic);
    }
}

#[test]
fn scripts_and_processes_become_shell_commands() {
    for (block, command) in [
        (
            r#"script "/bin/up 'a b' $HOME #1 x&y""#,
            "/bin/up 'a b' '$HOME' '#1' 'x&y'",
        ),
        (r#"script "/bin/sh -c 'a || b'""#, "/bin/sh -c 'a || b'"),
        (r#"script "ss -ltn | grep ':80 '""#, "ss -ltn | grep ':80 '"),
        (r#"script "/bin/up \"a b\"""#, "/bin/up 'a b'"),
        ("script /bin/up ignored ! comment", "/bin/up"),
        (
            "process php8.2",
            r#"n=$(pgrep -c -x -- 'php8\.2'); [ "$n" -ge 1 ]"#,
        ),
        (
            "process a b\nquorum_max 0",
            r#"n=$(pgrep -c -f -x -- 'a b'); [ "$n" -ge 0 ] && [ "$n" -le 0 ]"#,
        ),
    ] {
        let (keyword, list) = match block.starts_with("script") {
            true => ("vrrp_script", "track_script"),
            false => ("vrrp_track_process", "track_process"),
        };
        let done = same(
            &(format!("{keyword} up {{\n{block}\n}}\n") + &instance(&format!("{list} {{ up }}"))),
        );
        assert_eq!(done.passes(&[]).command("up"), command);
    }
    let script = "vrrp_script up {\nscript /bin/up\ninterval 5\nfall 3\nrise 2\n}\n".to_owned();
    let done = same(&(script + &instance("track_script { up }")));
    let check = done.element("up-check");
    let names = ["every", "answer_timeout", "failures", "successes", "user"];
    let values = names.map(|it| config::parameter(check, it).unwrap());
    assert_eq!(values, ["5s", "5s", "3", "2", "keepalived_script?"]);
}

#[test]
fn no_script_falls_back_to_root_under_script_security() {
    let secure = "global_defs {\nenable_script_security\n}\n".to_owned();
    let done = same(&(secure + SCRIPT + &instance("track_script { up }")));
    let user = config::parameter(done.element("up-check"), "user");
    assert_eq!(user, Some("keepalived_script"));
}

#[test]
fn an_address_is_known_by_its_interface() {
    let second = instance("").replace("web", "inner").replace("eth0", "eth1");
    let done = same(&(instance("") + &second));
    let nics = ["web", "inner"].map(|it| config::parameter(done.passes(&[]).element(it), "nic"));
    assert_eq!(nics, [Some("eth0"), Some("eth1")]);
    same(&instance("virtual_ipaddress { 192.0.2.100/24 dev eth1 }")).passes(&[]);
    same(&instance("virtual_ipaddress { 192.0.2.100/24 }")).fails("192.0.2.100 twice");
}

#[test]
fn notify_scripts_keep_their_users_and_what_each_node_has() {
    let scripts =
        "notify_master \"/bin/tell up\" www web\nnotify /bin/all\ntrack_script {\nup weight -20\n}";
    let file = |own: &str| {
        format!(
            "global_defs {{\nscript_user root\n}}\n{SCRIPT}{}",
            instance(&format!("{scripts}\n{own}"))
        )
    };
    let done = pair(&file("priority 110"), &file("notify_stop /bin/bye"));
    done.passes(&[
        "notify_master of web, notify of web, notify_stop of web: the service web-notify runs",
    ]);
    let on = |node| {
        let values = scheduler::view::Values::of(
            &done.migration.document,
            NOW_S,
            "web-notify-scripts",
            Some(node),
        );
        let pairs = values
            .unwrap()
            .parameters
            .into_iter()
            .map(|(name, value)| format!("{name}={value}"));
        Vec::from_iter(pairs).join("; ")
    };
    let expected = "name=web; notify=/bin/all; notify_master=/bin/tell up; notify_master_user=www:web; priority=110; \
                    ready_attribute=web-notify-ready; script_wait=4s; service=web; trackers=link-eth0-passes:0 up-passes:-20";
    assert_eq!(on("oak"), expected);
    assert_eq!(
        on("elm"),
        expected.replace("priority=110", "notify_stop=/bin/bye; priority=100")
    );
}

#[test]
fn a_node_that_returns_takes_the_addresses_only_when_its_scripts_are_ready() {
    let file = |own: &str| SCRIPT.to_owned() + &instance(&format!("track_script {{ up }}\n{own}"));
    for other in ["notify /bin/all", "notify /bin/all\nnopreempt", ""] {
        let done = pair(&file("priority 110\nnotify /bin/all"), &file(other));
        let states = ["elm", "elm oak:joining", "elm oak", "elm", "oak:joining"];
        assert_eq!(
            done.passes(&[]).moves(&states),
            "elm elm oak elm oak",
            "{other}"
        );
    }
}

#[test]
fn the_own_interface_bars_a_node_whatever_its_weight_and_for_a_while_after_it_is_back() {
    let done = same(&instance(
        "advert_int 2\ntrack_interface {\neth0 weight 50\n}",
    ));
    done.passes(&["link-eth0: web does not run on a node where this fails"]);
    let document = &done.migration.document;
    let values = scheduler::view::Values::of(document, NOW_S, "link-eth0-check", Some("oak"));
    let mut parameters = values.unwrap().parameters.into_iter();
    assert!(parameters.any(|(name, value)| name == "hold_off" && value == "6s"));
}

#[test]
fn an_instance_with_only_scripts_has_a_master_too() {
    let bare = |lines: &str| {
        format!(
            "{SCRIPT}vrrp_instance web {{\ninterface eth0\ntrack_script {{ up }}\n{lines}\n}}\n"
        )
    };
    let done = pair(
        &bare("priority 110\nnotify /bin/all"),
        &bare("notify /bin/all"),
    );
    assert_eq!(done.passes(&[]).moves(&["oak elm", "elm"]), "oak elm");
    same(&bare("")).fails("no file has a vrrp_instance");
}

#[test]
fn a_script_that_stops_keepalived_is_an_obstacle() {
    let file = "vrrp_script up {\nscript /etc/keepalived/up.sh\n}\n".to_owned()
        + &instance("track_script { up }");
    let files = [
        ("oak/keepalived.conf", &*file),
        ("elm/keepalived.conf", &*file),
        (
            "elm/up.sh",
            "#!/bin/sh\npidof haproxy || systemctl stop keepalived\n",
        ),
    ];
    of_files(&["oak", "elm"], &files)
        .fails("up on elm: line 2 of /etc/keepalived/up.sh names keepalived");
    same(&instance(
        "notify_fault \"/bin/systemctl restart keepalived\"",
    ))
    .fails("notify_fault on oak");
}

#[test]
fn a_sync_group_is_one_service_with_its_routes() {
    let inner = "vrrp_instance inner {\ninterface eth1\nvirtual_ipaddress_excluded {\n2001:db8::1 dev eth2 label eth2:1\n}\n\
                 virtual_routes {\n0.0.0.0/0 via 192.0.2.254 table 5\nblackhole 198.51.100.0/24\n}\ntrack_script {\nup weight 5\n}\n}\n";
    let done = same(&format!(
        "{SCRIPT}vrrp_sync_group both {{\ngroup {{\nweb\ninner\n}}\n}}\n{}{inner}",
        instance("")
    ));
    assert_eq!(
        done.passes(&["vrrp_sync_group both"]).agents()[..2],
        [
            "vip ip=192.0.2.100 cidr_netmask=24 nic=eth0 more_addresses=2001:db8::1/128 dev eth2 label eth2:1 preferred_lft 0 \
             assume_free=true",
            "Route destination=default gateway=192.0.2.254 table=5 family=ip4",
        ]
    );
    assert_eq!(done.element("both").children_named("primitive").count(), 2);
    done.tells(Fate::Open, &["virtual_routes"]);
    done.tells(Fate::Changed, &["up of inner: keepalived ignored"]);
}

#[test]
fn a_virtual_server_runs_with_its_address() {
    let server = |address: &str, checker: &str| {
        let real = |n| format!("real_server 192.0.2.{n} 8080 {{\nweight {n}\n{checker}\n}}\n");
        let head = "lb_algo rr\nlb_kind NAT\npersistence_timeout 50\nsorry_server 192.0.2.9 80";
        same(&format!(
            "{}virtual_server {address} {{\n{head}\n{}{}}}",
            instance(""),
            real(5),
            real(6)
        ))
    };
    let get =
        |more| format!("HTTP_GET {{\nurl {{\npath /ok\n{more}\n}}\nconnect_timeout 3\nretry 2\n}}");
    let done = server("192.0.2.100 80", &get(""));
    assert_eq!(
        done.passes(&["web-balancer, web-address"]).agents()[0],
        "ipvs address=192.0.2.100 port=80 protocol=tcp realservers=192.0.2.5:8080,5 192.0.2.6:8080,6 scheduler=rr forwarding=nat \
         persistence=50 check=http check_timeout=3 attempts=3 check_path=/ok"
    );
    done.tells(Fate::Open, &["sorry_server"]);
    for checker in [
        &*get("status_code 401"),
        &get("virtualhost shop"),
        "MISC_CHECK {\nmisc_path /x\n}",
    ] {
        let done = server("192.0.2.100 80", checker);
        assert_eq!(
            done.tells(Fate::Open, &["accept a connection"])
                .value("check"),
            Some("connect")
        );
    }
    assert_eq!(server("192.0.2.100 80", "").value("check"), Some("none"));
    server("192.0.2.7 80", "").passes(&["so it runs on every node"]);
    server("fwmark 1", "").fails("no firewall marks");
}

#[test]
fn one_file_serves_all_nodes_with_includes_definitions_and_conditions() {
    let main = "\u{feff}! shared\r\n@main $PRIORITY=120\r\n@^main $PRIORITY=90\r\n$NET=192.0.2\r\ninclude /etc/keepalived/conf.d/*.{conf,vrrp}\r\n";
    let body = "$BODY= \\\n interface eth0 \\\n $LAST=100 \\\n virtual_ipaddress { ${NET}.${LAST}/24 }\n\
                vrrp_instance web\n{\n$BODY\ninclude ../priority # own\n}";
    let files = ["oak", "elm"].map(|node| {
        [
            ("keepalived.conf", main),
            ("conf.d/a.vrrp", body),
            ("conf.d/a.bak", "}"),
            ("priority", "priority $PRIORITY"),
        ]
        .map(|(name, text)| (format!("{node}/{name}"), text))
    });
    let files = Vec::from_iter(
        files
            .iter()
            .flatten()
            .map(|(name, text)| (name.as_str(), *text)),
    );
    of_files(&["oak", "elm@main"], &files).passes(&["90 on oak, 120 on elm", "with 192.0.2.100"]);
    of_files(&["oak", "elm"], &files).fails("line 2: no node is called 'main'");
}

#[test]
fn what_is_left_out_is_named_without_its_secrets() {
    let done = same(&instance(
        "authentication {\nauth_type PASS\nauth_pass hunter2\"{\n}\nnotify_deleted \"/bin/tell hunter2\"\npreempt_delay 30\nauth_pas hunter2",
    ));
    done.passes(&["authentication: nodes always speak TLS"])
        .hides(&["hunter2"]);
    done.tells(
        Fate::Open,
        &[
            "notify_deleted /bin/tell: ",
            "preempt_delay: ",
            "auth_pas (",
        ],
    );
    assert!(!done.migration.document.to_xml().contains("hunter2"));
}

#[test]
fn a_mistake_is_named_with_its_line() {
    for (line, reason) in [
        ("use_vmac", "line 7: use_vmac: virtual MAC"),
        ("priority {{ prio }}", "line 7: this is a template"),
        ("{", "line 7: no keyword comes before"),
        ("priority high", "line 7: priority: expected a number"),
        ("advert_int 1,5", "line 7: advert_int: expected"),
        (
            "virtual_ipaddress { 192.0.2.300 }",
            "line 7: 192.0.2.300: expected an address",
        ),
        (
            "virtual_ipaddress { 192.0.2.7 192.0.2.8 }",
            "one address on each line",
        ),
        ("notify \"/bin/tell", "line 7: a quote is not closed"),
        (
            "track_script {",
            "line 1: the '{' of vrrp_instance is not closed",
        ),
        ("}", "line 8: this '}' closes nothing"),
        ("include keepalived.conf", "this has no end"),
        ("$A=${A}${A}\n$A", "line 8: this has no end"),
        (
            "include other.conf",
            "line 7: include other.conf: there is no such file",
        ),
        (
            &"x".repeat(70_000),
            "line 7: the line is longer than the limit of 64 KiB",
        ),
        (
            &format!("$A={}\n{}", "x".repeat(60_000), "$A y\n".repeat(300)),
            "the limit of 200000 lines or 16 MiB",
        ),
        (
            &"include none*\n".repeat(10_001),
            "the limit of 10000 includes",
        ),
        ("include /opt/*.conf", "outside /etc/keepalived"),
        ("~SEQ(N, 1, 3) priority $N", "line 7: ~SEQ"),
        (
            "unicast_peer {\n192.0.2.1\n192.0.2.2\n192.0.2.3\n}",
            "more nodes than were given",
        ),
    ] {
        same(&instance(line)).fails(reason);
    }
    same("").fails("no file has a vrrp_instance");
    pair(
        &instance("virtual_ipaddress { 192.0.2.101 }"),
        &instance(""),
    )
    .fails("192.0.2.101 on oak, but not on elm");
    of_files(&["oak"], &[("oak/keepalived.conf", &instance(""))]).fails("only the file of oak");
}

#[test]
fn without_the_option_it_reads_this_node_and_asks_for_the_others() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("etc/keepalived")).unwrap();
    fs::write(root.path().join("etc/hostname"), "oak.example\n").unwrap();
    fs::write(
        root.path().join(installation::KEEPALIVED),
        instance("@oak priority 7"),
    )
    .unwrap();
    let old = Arguments::parse_from(["migrate", "--from", root.path().to_str().unwrap()]).read();
    let done = Done::of(old.unwrap(), root.path());
    done.tells(Fate::Taken, &["7 on oak.example"]);
    done.fails("--keepalived oak.example=DIR --keepalived NODE=DIR");
}

#[test]
fn an_include_is_read_only_when_its_turn_comes_and_within_a_limit() {
    let large = "#".repeat(cib::store::MAX_INCLUDED_BYTES + 1);
    let beside = |name| {
        let files = [("oak/keepalived.conf", "include *"), (name, &*large)];
        of_files(&["oak"], &files)
    };
    beside("oak/old.log").fails("a file includes itself");
    beside("oak/big.log")
        .fails("big.log: with it, the configuration and its includes exceed the limit of 16 MiB");
}
