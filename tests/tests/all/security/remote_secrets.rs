//! What a remote node learns of the cluster's secrets, and what it deletes (safety.md, 44).

use super::{IDENTITY, assert_has};
use std::{collections::BTreeSet, fs};
use tests::{
    CommandLab,
    cluster::{Cluster, FENCE, eventually},
    executable,
};

const LAB: [&str; 4] = ["--nodes", "2", "--remotes", "1"];

/// Notes each call with its password, outside the nodes.
const AGENT: &str = r#"#!/bin/sh
state=/run/teller.$OCF_RESOURCE_INSTANCE
echo "$1 $OCF_RESOURCE_INSTANCE $(hostname) $OCF_RESKEY_password" >> /run/lab/given
case $1 in
meta-data) echo '<resource-agent name="Teller"><parameters><parameter name="password"/></parameters></resource-agent>' ;;
start) touch $state ;;
stop) rm -f $state ;;
monitor) test -e $state || exit 7 ;;
esac
"#;

/// Everything that a user of the remote node can ask.
const TOOLS: &str = "cibadmin -Q; crm_mon -1 -A -r -f -o; systole status; systole history; systole config show; \
    attrd_updater -n hushed_token -Q -A; stonith_admin --history '*' -V; \
    for r in db by-rule by-pattern in-set with-role sibling; do cibsecret get $r password; cibsecret get $r text; done; true";

/// A set of the given kind with one pair.
fn set(kind: &str, id: &str, name: &str, value: &str) -> String {
    format!(
        r#"<{kind} id="{id}-set"><nvpair id="{id}-pair" name="{name}" value="{value}"/></{kind}>"#
    )
}

fn password(id: &str, value: &str) -> String {
    set("instance_attributes", id, "password", value)
}

fn teller(id: &str, inside: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="systole" type="Teller">{inside}</primitive>"#
    )
}

fn ban(id: &str) -> String {
    format!(
        r#"<rsc_location id="ban-{id}" rsc="{id}" node="remote1" score="-INFINITY" resource-discovery="never"/>"#
    )
}

fn prefers(id: &str, node: &str) -> String {
    format!(r#"<rsc_location id="home-{id}" rsc="{id}" node="{node}" score="1000"/>"#)
}

/// Two members and remote1, with these resources, a fence device that works, and one whose token `fence setup` has stored.
fn cluster(lab: CommandLab, resources: &str, constraints: &str) -> Cluster {
    lab.share("agents/systole/Teller", AGENT);
    let cluster = Cluster { lab };
    let connection = r#"<primitive id="remote1" class="ocf" provider="pacemaker" type="remote"/>"#;
    cluster.configure(&format!("{FENCE}{connection}{resources}"), constraints);
    eventually("remote1 is in use", || {
        cluster
            .run("crm_mon -1")
            .contains("RemoteOnline: [ remote1 ]")
    });
    // Nothing listens there, so the check at the end of the command fails.
    let setup = "echo MARK-device-file | systole fence setup hetzner-cloud -o api=http://127.0.0.1:8090/v1 \
        --map 'alpha:1;beta:2' --no-undo --timeout 1s";
    let said = cluster.lab.sh("alpha", setup).text;
    assert_has(&said, "now in the configuration");
    assert!(stored(&cluster, "beta").contains("device-file"));
    cluster.run(
        "crm_resource -r hetzner-cloud --meta -p target-role -v Stopped && crm_resource --wait",
    );
    cluster
}

/// What follows `MARK-` in the output of a command.
fn marks(cluster: &Cluster, node: &str, command: &str) -> BTreeSet<String> {
    let found = cluster.on(
        node,
        &format!("({command}) 2>&1 | grep -ao 'MARK-[a-z-]*'; true"),
    );
    found.lines().map(|it| it.replace("MARK-", "")).collect()
}

/// The marks in the folder with a node's secrets.
fn stored(cluster: &Cluster, node: &str) -> BTreeSet<String> {
    marks(cluster, node, &format!("grep -rh MARK {IDENTITY}/secrets"))
}

fn words(text: &str) -> BTreeSet<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn given(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.lab.dir().join("shared/given")).unwrap()
}

// Long: a secret is planted in every place, and all share one cluster.
#[test]
#[ignore = "needs a lab"]
fn a_remote_node_learns_only_the_secrets_that_it_needs() {
    let Some(program) = executable("the secrets of a remote node") else {
        return;
    };
    let on_alpha = r##"<rule id="alpha-r" score="1"><expression id="alpha-e" attribute="#uname" operation="eq" value="alpha"/></rule><nvpair"##;
    let of_alpha = set("instance_attributes", "alpha", "token", "MARK-other-node")
        .replace("<nvpair", on_alpha);
    let of_monitor = format!(
        r#"<operations><op id="monitor" name="monitor" interval="60s">{}</op></operations>"#,
        password("monitor", "MARK-operation")
    );
    let resources = [
        format!(
            r#"<group id="g"><!-- password=MARK-comment -->{}{}{}</group>"#,
set("meta_attributes", "apart", "collocated", "false"),
            teller("db", &(password("db", "MARK-runs") + &of_alpha)),
            teller("sibling", &password("sibling", "MARK-sibling"))
        ),
        teller("probed", &password("probed", "MARK-probed")),
        teller("by-rule", &(password("by-rule", "MARK-banned") + &of_monitor)),
        teller("by-pattern", &set("instance_attributes", "url", "url", "https://me:MARK-url@host/")),
        teller("in-set", &set("meta_attributes", "meta", "token", "MARK-meta")),
        teller("with-role", "").replace("type=", r#"description="password=MARK-description" type="#),
        teller("later", ""),
        format!(
            r#"<template id="model" class="ocf" provider="systole" type="Teller">{}</template>"#,
            password("model", "MARK-template")
        ),
        format!(
            r#"<primitive id="bmc" class="stonith" type="ipmi">{}{}</primitive>"#,
            password("bmc", "MARK-device"),
            set("meta_attributes", "idle", "target-role", "Stopped")
        )
        .replace("</instance_attributes>", r#"<nvpair id="bmc-hosts" name="pcmk_host_list" value="nobody"/></instance_attributes>"#),
    ];
    let never = r#"resource-discovery="never""#;
    let there = format!(r#"node="remote1" score="-INFINITY" {never}"#);
    let constraints = [
        prefers("db", "remote1").replace("1000", "INFINITY"),
        prefers("probed", "alpha"),
        prefers("later", "alpha"),
        ban("sibling"),
        ban("later"),
        format!(
            r##"<rsc_location id="b1" rsc="by-rule" {never}><rule id="b1-r" score="-INFINITY"><expression id="b1-e" attribute="#kind" operation="eq" value="remote"/></rule></rsc_location>"##
        ),
        format!(r#"<rsc_location id="b2" rsc-pattern="^by-pat" {there}/>"#),
        format!(
            r#"<rsc_location id="b3" {there}><resource_set id="b3-s"><resource_ref id="in-set"/></resource_set></rsc_location>"#
        ),
        format!(r#"<rsc_location id="b4" rsc="with-role" role="Started" {there}/>"#),
    ];
    let cluster = cluster(
        CommandLab::up(&program, &LAB),
        &resources.concat(),
        &constraints.concat(),
    );
    let alert = cluster.lab.share(
        "alert",
        "#!/bin/sh\necho \"cannot log in with $password\" >&2; exit 1\n",
    );
    let alert = format!(
        r#"<alerts><alert id="page" path="{alert}">{}</alert></alerts>"#,
        password("page", "MARK-alert")
    );
    for command in [
        &format!(
            "cibadmin --modify --allow-create --scope configuration --xml-text '<configuration>{alert}</configuration>'"
        ),
        "crm_attribute --name api_token --update MARK-option",
        "crm_attribute --type rsc_defaults --name api_token --update MARK-default",
        "crm_attribute --node alpha --lifetime forever --name bmc_password --update MARK-permanent",
        "crm_attribute --node remote1 --lifetime forever --name bmc_password --update MARK-own-permanent",
        "attrd_updater --name api_token --update MARK-transient",
        "attrd_updater --private --name hushed_token --update MARK-private",
        "for r in by-rule by-pattern in-set with-role sibling bmc probed; do cibsecret set $r text MARK-file-$r || exit; done",
        "cibsecret set page token MARK-file-alert",
        "cibsecret set later password MARK-file-later && cibsecret sync",
        "systole config backup --with-secrets /tmp/backup && systole config restore --yes /tmp/backup",
        "crm_resource --wait",
    ] {
        cluster.run(command);
    }
    assert_has(&given(&cluster), "start db remote1 MARK-runs");
    assert_eq!(stored(&cluster, "remote1"), words("file-alert file-probed"));
    // The folder that all machines of the lab share is not the node's.
    let files = "grep -rah --exclude-dir=lab MARK- /run/node";
    eventually("the node is briefed", || {
        marks(&cluster, "remote1", files).contains("alert")
    });
    assert_eq!(
        marks(&cluster, "remote1", files),
        words("alert file-alert file-probed probed runs")
    );
    assert_eq!(marks(&cluster, "remote1", TOOLS), words(""));
    assert_has(&cluster.on("remote1", TOOLS), "hushed_token");

    // Without the ban, the first probe needs the secret, although no command has sent it.
    cluster.run(
        "cibadmin --delete --xml-text '<rsc_location id=\"ban-later\"/>' && crm_resource --wait",
    );
    let calls = given(&cluster);
    let first = calls
        .lines()
        .find(|it| it.starts_with("monitor later remote1"));
    assert_eq!(first, Some("monitor later remote1 MARK-file-later"));

    eventually("the alert has failed", || {
        cluster.lab.log("alpha").contains("cannot log in with")
    });
    assert_has(&cluster.lab.log("alpha"), "cannot log in with (secret)");
}

/// Gives remote1 all the files of a member, and expects that it deletes the right ones after a restart.
#[test]
#[ignore = "needs a lab"]
fn a_remote_node_deletes_the_secrets_that_it_does_not_need() {
    let Some(program) = executable("the clean-up of a remote node") else {
        return;
    };
    let lab = CommandLab::up(&program, &LAB);
    let resources = ["db", "spare", "away"].map(|id| teller(id, ""));
    let constraints = prefers("db", "remote1") + &prefers("spare", "alpha") + &ban("away");
    let cluster = cluster(lab, &resources.concat(), &constraints);
    cluster.run("cibsecret set db password MARK-former && crm_resource --wait");
    cluster.run("for r in db spare away; do cibsecret set $r password MARK-$r || exit; done; crm_resource --wait");
    // db goes on running with a value that the configuration no longer has, on a node from which it is banned.
    cluster.run("crm_resource -r db --meta -p is-managed -v false && crm_resource --wait");
    cluster.run(&format!(
        "cibadmin --create --scope constraints --xml-text '{}'",
        ban("db")
    ));
    cluster.run("cibsecret set db password MARK-next && crm_resource --wait");
    cluster.run(&format!("cp -r {IDENTITY}/secrets /run/lab/sent"));
    let all = cluster.on(
        "remote1",
        &format!("echo MARK-by-hand > /run/lab/sent/app.password; cp -vn /run/lab/sent/* {IDENTITY}/secrets; cat /run/lab/sent/*"),
    );
    assert_eq!(all.matches("MARK-").count(), 7, "{all}");

    cluster.on("remote1", "systole cluster restart");
    let only = |expected: &str| {
        let now = || stored(&cluster, "remote1");
        tests::Wait::USUAL.until_or_show(
            expected,
            || now() == words(expected),
            || format!("{:?}", now()),
        );
    };
    only("by-hand db spare");
    cluster.run("crm_resource -r db --meta -d is-managed && crm_resource --wait");
    let calls = given(&cluster);
    let last = calls.lines().rfind(|it| it.starts_with("stop db remote1"));
    assert_eq!(last, Some("stop db remote1 MARK-db"));
    only("by-hand spare");
    assert_eq!(
        stored(&cluster, "beta"),
        words("away db device-file former next spare")
    );
    assert_eq!(cluster.fenced(), 0);
}
