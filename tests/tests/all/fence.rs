//! Tests `systole fence`: checks without any effect, a test that really fences a node, a pause of fencing, and labs with
//! management controllers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::ssh_cluster::STUCK;
use cib::fencing::Kind;
use std::{
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::Duration,
};
use tests::{
    CommandLab, Wait,
    cluster::{Cluster, NODES, eventually, other},
    executable, run,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations><op id="web-m" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;

/// Returns the lab's switch with a map of node names.
fn device(map: &str) -> String {
    format!(
        r#"<primitive id="power" class="stonith" type="lab"><instance_attributes id="power-p"><nvpair id="power-s" name="socket" value="/run/lab/fence.sock"/><nvpair id="power-m" name="pcmk_host_map" value="{map}"/></instance_attributes></primitive>"#
    )
}

#[test]
#[ignore = "needs a lab"]
fn every_way_is_looked_at_and_none_is_taken() {
    let Some(program) = executable("looking at fence devices") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let check = |node: &str| cluster.lab.sh(node, "systole fence check");
    check("alpha").ends(0, &["3 of 3 nodes can be fenced"]);

    // Beta is mapped to gamma's outlet, gamma's own does not exist, and alpha may not use the device.
    let ban = r#"<rsc_location id="ban" rsc="power" node="alpha" score="-INFINITY"/>"#;
    let map = device("alpha:alpha;beta:gamma;gamma:delta");
    cluster.configure(&format!("{map}{WEB}"), ban);
    cluster.rest();
    let ill = cluster.lab.sh("beta", "systole fence check --json");
    assert_eq!(ill.code, Some(1), "{}", ill.text);
    let report: serde_json::Value = serde_json::from_str(&ill.text).unwrap();
    let can = |at: usize| report["targets"][at]["can_be_fenced"].as_bool().unwrap();
    assert_eq!(
        [can(0), can(1), can(2)],
        [true, true, false],
        "{}",
        ill.text
    );
    let output = check("gamma").text;
    assert!(output.contains("NOTHING can fence gamma"), "{output}");
    assert!(output.contains("there is no node 'delta'"), "{output}");

    let both = device("alpha:alpha;beta:gamma;gamma:gamma");
    cluster.configure(&format!("{both}{WEB}"), "");
    cluster.rest();
    let output = check("alpha").text;
    assert!(
        output.contains("one outlet for both beta and gamma"),
        "{output}"
    );
    assert_eq!(cluster.fenced(), 0, "nothing was switched");
}

#[test]
#[ignore = "needs a lab"]
fn a_node_is_ended_for_a_test_where_that_hurts_nobody() {
    let Some(program) = executable("a test of fencing") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let from = "alpha";
    let refused = cluster.lab.sh(from, "systole fence test beta");
    assert!(refused.text.contains("--yes-really"), "{}", refused.text);
    assert_eq!(cluster.fenced(), 0);
    cluster
        .lab
        .sh(from, "systole fence test beta --yes-really")
        .ends(0, &["beta was off after", "beta is back after"]);
    assert_eq!(cluster.fenced(), 1);

    let pinned = r#"<rsc_location id="pin" rsc="web" node="beta" score="INFINITY"/><rsc_location id="a" rsc="web" node="alpha" score="-INFINITY"/><rsc_location id="c" rsc="web" node="gamma" score="-INFINITY"/>"#;
    cluster.configure(&format!("{}{WEB}", tests::cluster::FENCE), pinned);
    cluster.rest();
    cluster
        .lab
        .sh(from, "systole fence test beta --yes-really")
        .ends(107, &["web would run nowhere else"]);
    assert_eq!(cluster.fenced(), 1);
}

#[test]
#[ignore = "needs a lab"]
fn fencing_out_of_service_comes_back_by_itself() {
    let Some(program) = executable("fencing out of service") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let before = cluster.place("web");
    let from = other(&before);
    let disable = "systole fence disable --for 30s --reason 'new switches'";
    cluster.on(from, disable);
    assert!(cluster.on(from, "crm_mon -1").contains("OUT OF SERVICE"));
    cluster.lab.must("kill", &[&before, "--keep"]);
    // A process that is killed with unread data resets its connections. Its node is then lost only after the stall tolerance.
    let unclean = format!("Node {before} is UNCLEAN, and fencing is out of service");
    eventually(&unclean, || {
        let status = cluster.lab.sh(from, "systole status");
        status.text.contains(&unclean)
    });
    // All daemons restart and still know it.
    let third = NODES
        .into_iter()
        .find(|n| *n != from && *n != before)
        .unwrap();
    for node in [from, third] {
        cluster.on(node, "systole cluster restart");
    }
    sleep(Duration::from_secs(4));
    assert_eq!(cluster.fenced(), 0);
    assert_eq!(cluster.places().get("web"), None, "it waits");
    eventually("web runs elsewhere", || {
        cluster.places().get("web").is_some_and(|p| *p != before)
    });
    assert_eq!(cluster.fenced(), 1);
    let history = cluster.on(from, "systole history --hours 1");
    assert!(
        history.contains("OUT OF SERVICE for 30 s: new switches"),
        "{history}"
    );
    assert!(
        history.contains("came back: the pause expired"),
        "{history}"
    );
}

/// Returns a lab with management controllers as the first level, and the lab's switch as the second.
fn two_levels(test: &str) -> Option<Cluster> {
    let cluster = Cluster {
        lab: CommandLab::up(&with(test, &["/usr/bin/ipmi_sim"])?, &["--power", "ipmi"]),
    };
    cluster.add(&device("alpha:alpha;beta:beta;gamma:gamma"));
    let level = |index, device| {
        format!(
            r#"<fencing-level id="l{index}" target-pattern=".*" index="{index}" devices="{device}"/>"#
        )
    };
    let levels = format!(
        "<fencing-topology>{}{}</fencing-topology>",
        level(1, "fence-lab"),
        level(2, "power")
    );
    cluster.on(
        "alpha",
        &format!("cibadmin --create -o configuration --allow-create --xml-text '{levels}'"),
    );
    cluster.rest();
    Some(cluster)
}

/// Crashes the node of web, waits until web runs elsewhere, and returns the fencing history.
fn crash(cluster: &Cluster) -> String {
    let before = cluster.place("web");
    cluster.fail_over("web");
    cluster.on(
        other(&before),
        &format!("stonith_admin --history {before} -V"),
    )
}

#[test]
#[ignore = "needs a lab"]
fn a_second_level_takes_over_from_a_disabled_plugin_and_from_a_dead_controller() {
    let Some(cluster) = two_levels("two levels") else {
        return;
    };
    cluster.on(
        "alpha",
        "systole fence disable --plugin ipmi --for 1h --reason firmware",
    );
    cluster.rest();
    let history = crash(&cluster);
    assert!(
        history.contains("power") && history.contains("verified-off"),
        "{history}"
    );
    eventually("all are back", || {
        cluster
            .lab
            .sh("alpha", "crm_mon -1")
            .text
            .contains("[ alpha beta gamma ]")
    });
    cluster.on("alpha", "systole fence enable --plugin ipmi");
    cluster.rest();

    let target = cluster.place("web");
    assert_eq!(cluster.lab.lab("break-device", &[&target]).code, Some(0));
    let output = cluster.on(other(&target), &format!("stonith_admin --reboot {target}"));
    assert!(
        output.contains("power") && output.contains("verified-off"),
        "{output}"
    );
    assert!(
        output.contains("fence-lab") && output.contains("does not answer"),
        "what was tried before: {output}"
    );
    eventually("web runs elsewhere", || {
        cluster.places().get("web").is_some_and(|p| *p != target)
    });
}

/// The first level never answers. On the second, a condition and a delay come before the switch, and together they take longer
/// than the cluster's time-out.
#[test]
#[ignore = "needs a lab"]
fn a_level_that_hangs_takes_no_time_from_the_next() {
    const HEURISTICS: &str = "/usr/sbin/fence_heuristics_ping";
    let Some(program) = with("a level that hangs", &[HEURISTICS, "/usr/bin/ping"]) else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let ping = |id: &str, more: &[(&str, &str)]| {
        let usual = [
            ("pcmk_host_list", "alpha beta gamma"),
            ("ping_targets", "127.0.0.1"),
            ("ping_count", "1"),
            ("ping_good_count", "1"),
        ];
        let pair = |(name, value): &(&str, &str)| {
            format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
        };
        let pairs: String = usual.iter().chain(more).map(pair).collect();
        format!(
            r#"<primitive id="{id}" class="stonith" type="fence_heuristics_ping"><instance_attributes id="{id}-p">{pairs}</instance_attributes></primitive>"#
        )
    };
    let uplink = ping(
        "uplink",
        &[("pcmk_delay_base", "6s"), ("pcmk_off_timeout", "60s")],
    );
    let power = device("alpha:alpha;beta:beta;gamma:gamma");
    let hangs = ping("hangs", &[("delay", "600")]);
    cluster.configure(&format!("{power}{uplink}{hangs}{WEB}"), "");
    let levels = r#"<fencing-topology><fencing-level id="l1" target-pattern=".*" index="1" devices="hangs,power"/><fencing-level id="l2" target-pattern=".*" index="2" devices="uplink,power"/></fencing-topology>"#;
    cluster.on(
        "alpha",
        &format!("cibadmin --create -o configuration --allow-create --xml-text '{levels}'"),
    );
    cluster.on("alpha", "crm_attribute -n stonith-timeout -v 4s");
    cluster.rest();
    cluster.on("alpha", "systole fence check");
    let before = cluster.place("web");
    assert_eq!(cluster.lab.lab("silence", &[&before]).code, Some(0));
    eventually("the second level has fenced it", || {
        let command = format!("stonith_admin --history {before} -V");
        let history = cluster.lab.sh(other(&before), &command).text;
        assert!(!history.contains("did not answer"), "{history}");
        history.contains("uplink,power") && history.contains("verified-off")
    });
    eventually("it is back", || {
        let shown = cluster.lab.sh("alpha", "crm_mon -1").text;
        shown.contains("Online: [ alpha beta gamma ]")
    });
    let said = cluster.on(
        other(&before),
        &format!("stonith_admin --off {before} --timeout 3"),
    );
    assert!(said.contains("with uplink,power: verified-off"), "{said}");
}

/// Stands in for `snmpget` and `snmpset`. The state of each port is the last line of a file: 1 is up, 2 is down.
const SNMP: &str = r#"#!/bin/sh
for word; do case $word in .1.*) oid=$word ;; esac; done
port=/run/lab/switch/${oid##*.}
[ -e "$port" ] || exit 1
[ "$word" = "$oid" ] || echo "$word" >>"$port"
echo "$oid $(tail -n 1 "$port")"
"#;

/// Creates a switch whose three ports are up. Returns the folder with their files, and its device.
fn switch(cluster: &Cluster) -> (std::path::PathBuf, String) {
    let dir = cluster.lab.dir().join("shared/switch");
    std::fs::create_dir_all(&dir).unwrap();
    for (name, text) in [("snmp", SNMP), ("1", "1\n"), ("2", "1\n"), ("3", "1\n")] {
        std::fs::write(dir.join(name), text).unwrap();
    }
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(dir.join("snmp"), executable).unwrap();
    let pairs = [
        ("pcmk_host_map", "alpha:1;beta:2;gamma:3"),
        ("pcmk_monitor_action", "metadata"),
        ("ip", "127.0.0.1"),
        ("community", "private"),
        ("snmpget_path", "/run/lab/switch/snmp"),
        ("snmpset_path", "/run/lab/switch/snmp"),
    ];
    let pairs = pairs
        .map(|(name, value)| format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#));
    let switch = format!(
        r#"<primitive id="switch" class="stonith" type="fence_ifmib"><instance_attributes id="switch-p">{}</instance_attributes></primitive>"#,
        pairs.concat()
    );
    (dir, switch)
}

#[test]
#[ignore = "needs a lab"]
fn a_node_that_cannot_be_unfenced_holds_up_no_other_and_is_tried_again() {
    let Some(program) = with("a failed unfencing", &["/usr/sbin/fence_ifmib"]) else {
        return;
    };
    let cluster = Cluster::with(&program, &[], "", "");
    let (dir, switch) = switch(&cluster);
    std::fs::remove_file(dir.join("3")).unwrap();
    let unfences = r#"<meta_attributes id="m"><nvpair id="provides" name="provides" value="unfencing"/></meta_attributes></primitive>"#;
    let home = r#"<rsc_location id="home" rsc="web" node="gamma" score="INFINITY"/>"#;
    cluster.configure(&(switch.replace("</primitive>", unfences) + WEB), home);
    eventually("web runs", || cluster.places().contains_key("web"));
    assert_ne!(cluster.place("web"), "gamma");
    eventually("status says why", || {
        cluster
            .lab
            .sh("alpha", "systole status")
            .text
            .contains("its unfencing has failed")
    });
    std::fs::write(dir.join("3"), "2\n").unwrap();
    // The next attempt comes half a minute after the last.
    Wait::up_to(Duration::from_secs(55)).until("web moves", || {
        cluster
            .places()
            .get("web")
            .is_some_and(|node| node == "gamma")
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_switch_port_stays_down_and_its_node_gets_nothing_until_it_is_unfenced() {
    let Some(program) = with("a switch port", &["/usr/sbin/fence_ifmib"]) else {
        return;
    };
    let cluster = Cluster::with(&program, &[], "", "");
    let (dir, switch) = switch(&cluster);
    // It is not audited: the fenced node stops it at the same time as the other starts it, but can no longer write.
    let web = r#"<primitive id="web" class="ocf" provider="systole" type="Dummy"/>"#;
    cluster.configure(&format!("{switch}{web}"), "");
    cluster.rest();
    let locate = "crm_resource --locate -Q -r web";
    let before = cluster.on("alpha", locate).trim().to_owned();
    // The port leads to the storage, so the node is still heard.
    let says = |command: &str| cluster.lab.sh(other(&before), command).text;
    cluster.on(other(&before), &format!("crm_resource --move -r web -N {0} && crm_resource --wait && crm_resource --move -r web -N {before} && crm_resource --wait", other(&before)));
    let fenced = cluster.on(other(&before), &format!("stonith_admin --reboot {before}"));
    let port = NODES.iter().position(|node| *node == before).unwrap() + 1;
    let states = || std::fs::read_to_string(dir.join(port.to_string())).unwrap();
    eventually("the port goes down", || states() != "1\n");
    eventually("web runs elsewhere", || {
        let place = says(locate);
        NODES.contains(&place.trim()) && place.trim() != before
    });
    let told = [
        "systole history",
        "systole status",
        "stonith_admin --history '*'",
    ]
    .map(says);
    for text in told.iter().chain([&fenced]) {
        assert!(
            text.contains("not switched off") && !text.contains("verified"),
            "{text}"
        );
    }
    assert_eq!(cluster.lab.lab("off", &[&before, "--keep"]).code, Some(0));
    assert_eq!(cluster.lab.lab("on", &[&before]).code, Some(0));
    let unfence = format!("stonith_admin --unfence {before}");
    eventually("status names the next step", || {
        says("systole status").contains(&unfence)
    });
    cluster.rest();
    assert_ne!(says(locate).trim(), before);
    assert_eq!(states(), "1\n2\n");
    cluster.on(other(&before), &unfence);
    eventually("web returns", || says(locate).trim() == before);
    let check = cluster.on(&before, "systole fence check");
    assert!(check.contains("access"), "{check}");
    // The record knows what the device was.
    cluster.configure(&format!("{}{web}", tests::cluster::FENCE), "");
    let history = says("systole history");
    let lines = [
        "was fenced by switch, cut off",
        "was given its access back by switch",
    ];
    assert!(lines.iter().all(|line| history.contains(line)), "{history}");
    let history = says("stonith_admin --history '*'");
    assert!(
        history.contains("not switched off") && !history.contains("verified"),
        "{history}"
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_check_finds_a_broken_device_a_wrong_password_and_a_silent_controller() {
    let Some(program) = with("three faults", &["/usr/bin/ipmi_sim"]) else {
        return;
    };
    let cluster = Cluster::with(&program, &["--power", "ipmi"], WEB, "");
    let bmcs = |beta_password: &str| {
        let bmc = |(node, number): (&str, u8)| {
            let password = if node == "beta" {
                beta_password
            } else {
                "open-sesame"
            };
            let pairs = [
                ("pcmk_host_list", node),
                ("ip", &format!("192.0.2.{number}")),
                ("username", "admin"),
                ("password", password),
                ("cipher", "3"),
            ];
            let pairs = pairs
                .map(|(n, v)| format!(r#"<nvpair id="{node}-{n}" name="{n}" value="{v}"/>"#))
                .concat();
            format!(
                r#"<primitive id="bmc-{node}" class="stonith" type="ipmi"><instance_attributes id="{node}-p">{pairs}</instance_attributes></primitive>"#
            )
        };
        NODES.into_iter().zip(101..).map(bmc).collect::<String>()
    };
    let problems = |devices: String| {
        cluster.configure(&devices, "");
        cluster.rest();
        let output = cluster
            .lab
            .sh("alpha", "systole fence check --json --timeout 5s")
            .text;
        let report: serde_json::Value = serde_json::from_str(&output).unwrap();
        let problems = report["problems"].as_array().unwrap().iter();
        problems
            .map(|p| p["what"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        problems(bmcs("open-sesame") + &device("alpha:alpha;beta:beta;gamma:gamma")),
        [""; 0]
    );
    assert_eq!(cluster.lab.lab("break-device", &["gamma"]).code, Some(0));
    let found = problems(bmcs("wrong") + &device("alpha:nothing;beta:beta;gamma:gamma"));
    let expected = [
        ("bmc-beta", "rejects"),
        ("bmc-gamma", "does not answer"),
        ("power cannot fence alpha", "no node 'nothing'"),
    ];
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (found, (device, reason)) in found.iter().zip(expected) {
        assert!(
            found.starts_with(device) && found.contains(reason),
            "{found}"
        );
    }
    assert_eq!(cluster.fenced(), 0, "no controller was told to switch");
}

#[test]
#[ignore = "needs a lab"]
fn watchdogs_fence_without_a_device() {
    let Some(program) = executable("watchdogs") else {
        return;
    };
    let lab = CommandLab::up(&program, &["--power", "watchdog"]);
    let status = lab.sh("alpha", "systole status").text;
    assert!(
        status.contains("watchdogs on alpha, beta, gamma"),
        "{status}"
    );
    // `cluster restart` must refuse if the new daemons would reject the watchdog that is already armed. That can happen when an upgrade newly
    // detects a virtual machine; setting `allow_virtual = false` has the same effect.
    let allow = |from: &str, to: &str| {
        let edit = format!("s/^allow_virtual = {from}/allow_virtual = {to}/");
        lab.on("alpha", &format!("sed -i '{edit}' $SYSTOLE_CONFIG"));
    };
    allow("true", "false");
    let refusal = lab.sh("alpha", "systole cluster restart");
    refusal.ends(1, &["nothing was restarted", "allow_virtual = true"]);
    allow("false", "true");
    // Only its watchdog ends a suspended node.
    lab.drill("pause", &[]).ends(0, &["by its watchdog"]);
    // The daemon may feed for 3 s without a lease, and the kernel once more when it dies 5 s later.
    let log = |node: &str| lab.dir().join(format!("nodes/{node}/log/systole.log"));
    let logs = NODES.map(|node| std::fs::read_to_string(log(node)).unwrap());
    let (logs, words) = (logs.concat(), "watchdog once it has been silent for ");
    let wait = logs.split_once(words).unwrap().1.split(' ').next().unwrap();
    assert!(wait.parse::<u64>().unwrap() > 3_000 + 2 * 5_000, "{wait}");
}

#[test]
#[ignore = "needs a lab"]
fn every_installed_agent_describes_itself_through_us() {
    let Some(program) = with("fence agents", &["/usr/sbin/fence_ipmilan"]) else {
        return;
    };
    let admin = |words: &[&str]| {
        run(
            Command::new(&program).arg("stonith_admin").args(words),
            Duration::from_secs(60),
        )
    };
    let listed = admin(&["--list-installed"]).text;
    let agents: Vec<&str> = listed
        .lines()
        .map(str::trim)
        .filter(|l| l.starts_with("fence_"))
        .collect();
    assert!(agents.len() > 50, "{listed}");
    // Each is a program in Python. All of them take a minute.
    let step = if std::env::var_os("SYSTOLE_RUNS").is_some() {
        1
    } else {
        12
    };
    let is_mute = |agent: &&&str| {
        !admin(&["--metadata", "--agent", agent])
            .text
            .contains("</resource-agent>")
    };
    assert_eq!(
        agents
            .iter()
            .step_by(step)
            .filter(is_mute)
            .collect::<Vec<_>>(),
        [&""; 0]
    );
    println!("{} agents", agents.len());
    for agent in agents {
        let source = std::fs::read(format!("/usr/sbin/{agent}")).unwrap_or_default();
        let guards = String::from_utf8_lossy(&source).contains("\"fabric_fencing\"");
        assert!(
            !guards || Kind::of(agent, &[].into(), &[].into()) != Kind::Power,
            "{agent}"
        );
    }
}

/// Returns our executable if these files are installed.
fn with(test: &str, needs: &[&str]) -> Option<PathBuf> {
    match needs.iter().find(|file| !Path::new(file).is_file()) {
        Some(missing) => {
            println!("skipped: {test}: there is no {missing}");
            None
        }
        None => executable(test),
    }
}

/// Runs drills with fencing over the network by IPMI.
fn drilled(test: &str, power: &str, needs: &[&str], drills: &[&str]) {
    let Some(program) = with(test, needs) else {
        return;
    };
    let lab = CommandLab::up(&program, &["--power", power]);
    // A busy machine needs time to start a program in Python.
    lab.on("alpha", "systole fence check --timeout 1min");
    for drill in drills {
        let ended = lab.drill(drill, &[]);
        assert_eq!(ended.code, Some(0), "{drill}:\n{}", ended.text);
        assert!(
            ended.text.contains("every expectation held"),
            "{drill}:\n{}",
            ended.text
        );
    }
    let history = lab.sh("alpha", "stonith_admin --history '*' -V").text;
    assert!(history.contains("verified-off"), "{history}");
}

#[test]
#[ignore = "needs a lab"]
fn nodes_are_fenced_by_their_management_controllers() {
    let drills = ["node-crash", "partition"];
    drilled("fencing by ipmi", "ipmi", &["/usr/bin/ipmi_sim"], &drills);
}

#[test]
#[ignore = "needs a lab"]
fn nodes_are_fenced_by_fence_ipmilan() {
    let needs = [
        "/usr/bin/ipmi_sim",
        "/usr/sbin/fence_ipmilan",
        "/usr/bin/ipmitool",
    ];
    let drills = ["node-crash", "partition"];
    drilled("fencing by fence_ipmilan", "fence_ipmilan", &needs, &drills);
}

/// Runs a command on a terminal, types an answer, and returns all that the terminal shows.
fn on_a_terminal(cluster: &Cluster, command: &str, answer: &str) -> String {
    let typed = format!("echo {answer} | script -qc '{command}' /dev/null");
    cluster.lab.sh("alpha", &typed).text
}

#[test]
#[ignore = "needs a lab"]
fn the_maintenance_switch_says_what_it_will_fire() {
    let Some(program) = with("the maintenance switch", &["/usr/bin/script"]) else {
        return;
    };
    let on_beta = r#"<rsc_location id="l" rsc="web" node="beta" score="100"/>"#;
    let cluster = Cluster::with(&program, &[], WEB, on_beta);
    let says = |command: &str| cluster.lab.sh("alpha", command).text;
    let has = |text: String, part: &str| assert!(text.contains(part), "{part}: {text}");

    has(
        says("systole fence disable --plugin lab --for 1d --reason firmware"),
        "the last device",
    );
    has(
        says("stonith_admin --reboot beta"),
        "is out of service until",
    );
    has(
        cluster.on("alpha", "systole fence enable"),
        "is back in service",
    );
    cluster.rest();

    cluster.on(
        "alpha",
        "systole fence disable --node beta --for 1d --reason upgrade",
    );
    has(
        says("stonith_admin --reboot beta"),
        "systole fence cancel beta",
    );
    has(
        says("systole fence status"),
        "WILL FENCE beta (as requested)",
    );
    let asked = on_a_terminal(&cluster, "systole fence enable --node beta", "n");
    has(asked.clone(), "This FENCES beta");
    has(asked, "fencing stays out of service");
    cluster.on("alpha", "systole fence cancel beta");
    let resumed = cluster.on("alpha", "systole fence enable --node beta");
    assert!(!resumed.contains("FENCES"), "{resumed}");
    cluster.rest();
    assert_eq!(cluster.fenced(), 0);

    // A stop fails, and the operator follows the first advice.
    cluster.on(
        "alpha",
        "systole fence disable --node beta --for 1h --reason upgrade",
    );
    cluster.lab.share("agents/systole/Stuck", STUCK);
    let stuck = WEB.replace("Audited", "Stuck");
    cluster.run(&format!("cibadmin --replace -o resources -X '{stuck}'"));
    cluster.rest();
    cluster.on(
        "alpha",
        "crm_resource -r web --meta -p target-role -v Stopped",
    );
    for command in ["systole status", "systole fence status"] {
        eventually("the pending fencing is shown", || {
            says(command).contains("WILL FENCE beta")
        });
        has(
            says(command),
            "first: repair web on beta, then: systole service cleanup --node beta",
        );
    }
    has(
        on_a_terminal(&cluster, "systole fence enable", "n"),
        "This FENCES beta",
    );
    cluster.on("beta", "rm /run/stuck");
    cluster.on("alpha", "systole service cleanup --node beta");
    cluster.rest();
    cluster.on("alpha", "systole fence enable --node beta");
    cluster.rest();
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_device_of_the_wrong_machine_is_fired_once_and_the_next_level_is_used() {
    let Some(program) = executable("a miswired device") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    cluster.add(&device("alpha:alpha;beta:gamma;gamma:gamma"));
    let levels = r#"<fencing-topology><fencing-level id="l1" target="beta" index="1" devices="power"/>
        <fencing-level id="l2" target="beta" index="2" devices="fence-lab"/></fencing-topology>"#;
    let create = format!("cibadmin --create -o configuration --allow-create --xml-text '{levels}'");
    cluster.on("alpha", &create);
    cluster.rest();
    let says = |command: &str| cluster.lab.sh("alpha", command).text;
    let first = says("stonith_admin --reboot beta");
    assert!(first.contains("beta is still up"), "{first}");
    for command in ["systole status", "systole fence status"] {
        eventually("the device is named", || {
            says(command)
                .contains("Fence device power has reported beta as off, but beta kept running")
        });
    }
    eventually("all are back", || {
        says("crm_mon -1").contains("[ alpha beta gamma ]")
    });
    cluster.rest();
    let second = cluster.on("alpha", "stonith_admin --reboot beta");
    assert!(
        second.contains("fence-lab") && !second.contains("power"),
        "{second}"
    );
}

/// One of the nodes coordinates, and so reaches its own fencing daemon in another way than the others.
#[test]
#[ignore = "needs a lab"]
fn an_unfencing_waits_for_a_fencing_daemon_that_is_starting() {
    let Some(program) = executable("a late fencing daemon") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], "", "");
    let unfences = r#"<meta_attributes id="m"><nvpair id="provides" name="provides" value="unfencing"/></meta_attributes></primitive>"#;
    let device = device("alpha:alpha;beta:beta;gamma:gamma").replace("</primitive>", unfences);
    cluster.configure(&(device + WEB), "");
    cluster.rest();
    for node in NODES {
        // An order that still reaches the dying daemon rightly fails, so its last thread must have ended.
        let restart_late = "cd /run/systole && supervisor=$(cat supervise.lock) && kill -STOP $supervisor && \
            daemon=$(cat stonithd.lock) && kill -KILL $daemon && \
            until [ $(grep -c -e '^State:.Z' -e '^Threads:.1$' /proc/$daemon/status) = 2 ]; do sleep 0.01; done && (setsid sh -c \"sleep 2; kill -CONT $supervisor\" >/dev/null 2>&1 &)";
        cluster.on(node, restart_late);
        cluster.on(other(node), &format!("stonith_admin --unfence {node}"));
    }
    let history = cluster.run("stonith_admin --history '*'");
    assert!(!history.contains("failed"), "{history}");
}
