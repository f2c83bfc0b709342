//! Tests that the tools report common mistakes with their place and what would be right.
//!
//! Each case is one mistake in an otherwise valid configuration (`mistakes/sound.xml`), or one command on it.
//! This test also writes `mistakes/answers.md`: `UPDATE_EXPECT=1 cargo test -p systole mistakes`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::{
    fmt::Write as _,
    fs,
    path::Path,
    process::{Command, Stdio},
};

use expect_test::expect_file;

const SOUND: &str = include_str!("../mistakes/sound.xml");
const VERIFY: &str = "crm_verify -V -x cib.xml";

struct Mistake {
    what: &'static str,
    /// A part of the valid configuration, and the mistake that replaces it.
    slip: (&'static str, &'static str),
    command: &'static str,
    /// What the answer must contain: the place of the mistake, and what would be right.
    names: [&'static str; 2],
}

const fn slip(
    what: &'static str,
    right: &'static str,
    wrong: &'static str,
    names: [&'static str; 2],
) -> Mistake {
    Mistake {
        what,
        slip: (right, wrong),
        command: VERIFY,
        names,
    }
}

const fn typed(what: &'static str, command: &'static str, names: [&'static str; 2]) -> Mistake {
    Mistake {
        what,
        slip: ("", ""),
        command,
        names,
    }
}

const MISTAKES: &[Mistake] = &[
    slip(
        "a cluster option is misspelt",
        r#"name="stonith-enabled""#,
        r#"name="stonith-enable""#,
        ["options-fencing", "'stonith-enabled'"],
    ),
    slip(
        "its value is misspelt",
        r#"name="stonith-enabled" value="true""#,
        r#"name="stonith-enabled" value="ture""#,
        ["options-fencing", "true or false"],
    ),
    slip(
        "a policy that does not exist",
        r#"name="no-quorum-policy" value="stop""#,
        r#"name="no-quorum-policy" value="ignored""#,
        ["options-quorum", "ignore"],
    ),
    slip(
        "a duration in words",
        r#"value="5min""#,
        r#"value="five minutes""#,
        ["options-recheck", "5min"],
    ),
    slip(
        "an option that other cluster managers have",
        r#"name="cluster-recheck-interval" value="5min""#,
        r#"name="election-timeout" value="5min""#,
        ["options-recheck", "raft_election_max_ms"],
    ),
    slip(
        "a meta-attribute with underscores",
        r#"name="resource-stickiness""#,
        r#"name="resource_stickiness""#,
        ["web-stickiness", "'resource-stickiness'"],
    ),
    slip(
        "stickiness as text",
        r#"name="resource-stickiness" value="100""#,
        r#"name="resource-stickiness" value="high""#,
        ["web-stickiness", "a whole number, INFINITY or -INFINITY"],
    ),
    slip(
        "a target-role that does not exist",
        r#"name="target-role" value="Started""#,
        r#"name="target-role" value="Running""#,
        ["web-role", "Started"],
    ),
    slip(
        "a meta-attribute among the parameters",
        r#"<nvpair id="mail-address-ip""#,
        r#"<nvpair id="mail-address-role" name="target-role" value="Stopped"/><nvpair id="mail-address-ip""#,
        ["mail-address-role", "meta-attribute"],
    ),
    slip(
        "a parameter among the meta-attributes",
        r#"<nvpair id="web-threshold" name="migration-threshold" value="3"/>"#,
        r#"<nvpair id="web-state" name="state" value="/run/web"/>"#,
        ["web-state", "instance_attributes"],
    ),
    slip(
        "a parameter is misspelt",
        r#"name="cidr_netmask""#,
        r#"name="cidr_netmsk""#,
        ["address-netmask", "'cidr_netmask'"],
    ),
    slip(
        "a parameter that the agent needs is missing",
        r#"<nvpair id="mail-address-ip" name="ip" value="192.0.2.11"/>"#,
        "",
        ["mail-address", "'ip'"],
    ),
    slip(
        "an agent is misspelt",
        r#"<primitive id="mail-address" class="ocf" provider="heartbeat" type="IPaddr2">"#,
        r#"<primitive id="mail-address" class="ocf" provider="heartbeat" type="IPadr2">"#,
        ["mail-address", "'IPaddr2'"],
    ),
    slip(
        "a provider is misspelt",
        r#"<primitive id="mail-address" class="ocf" provider="heartbeat""#,
        r#"<primitive id="mail-address" class="ocf" provider="hearbeat""#,
        ["mail-address", "'heartbeat'"],
    ),
    slip(
        "an agent's class is misspelt",
        r#"<primitive id="mail-address" class="ocf""#,
        r#"<primitive id="mail-address" class="ofc""#,
        ["mail-address", "ocf"],
    ),
    slip(
        "an address that another resource already uses",
        r#"value="192.0.2.11""#,
        r#"value="192.0.2.10""#,
        ["mail-address-ip", "give every resource its own"],
    ),
    slip(
        "an operation is misspelt",
        r#"id="web-monitor" name="monitor""#,
        r#"id="web-monitor" name="montior""#,
        ["web-monitor", "'monitor'"],
    ),
    slip(
        "a monitor without interval",
        r#"id="web-monitor" name="monitor" interval="10s""#,
        r#"id="web-monitor" name="monitor""#,
        ["web-monitor", "like 30s"],
    ),
    slip(
        "a monitor with interval 0, which never runs again",
        r#"id="web-monitor" name="monitor" interval="10s""#,
        r#"id="web-monitor" name="monitor" interval="0""#,
        ["web-monitor", "10s"],
    ),
    slip(
        "monitors of both roles with one interval",
        r#"interval="9s""#,
        r#"interval="10s""#,
        ["db-monitor-promoted", "change its interval"],
    ),
    slip(
        "a timeout in milliseconds without a unit",
        r#"name="start" interval="0s" timeout="40s""#,
        r#"name="start" interval="0s" timeout="40000""#,
        ["web-start", "40000ms"],
    ),
    slip(
        "a timeout shorter than the agent needs",
        r#"id="address-monitor" name="monitor" interval="10s" timeout="20s""#,
        r#"id="address-monitor" name="monitor" interval="10s" timeout="2s""#,
        ["address-monitor", "20 s"],
    ),
    slip(
        "the value of on-fail is misspelt",
        r#"on-fail="restart""#,
        r#"on-fail="restrat""#,
        ["web-start", "restart"],
    ),
    slip(
        "a role is misspelt",
        r#"timeout="20s" role="Promoted""#,
        r#"timeout="20s" role="Promotd""#,
        ["db-monitor-promoted", "Promoted"],
    ),
    slip(
        "fencing is on and there is no device",
        r#"<primitive id="fence"…</primitive>"#,
        "",
        ["fencing-enabled", "configure some"],
    ),
    slip(
        "a fence agent that does not exist",
        r#"class="stonith" type="ssh""#,
        r#"class="stonith" type="shh""#,
        ["fence", "'ssh'"],
    ),
    slip(
        "a fence device whose map misses a node",
        "alpha:vm-alpha;beta:vm-beta",
        "alpha:vm-alpha;beta1:vm-beta",
        ["'beta'", "pcmk_host_list"],
    ),
    slip(
        "a fence device's map with commas",
        "alpha:vm-alpha;beta:vm-beta",
        "alpha:vm-alpha,beta:vm-beta",
        ["'beta'", "node1:1;node2:2"],
    ),
    slip(
        "a parameter of all fence devices is misspelt",
        r#"name="pcmk_delay_max""#,
        r#"name="pcmk_dealy_max""#,
        ["fence-delay", "'pcmk_delay_max'"],
    ),
    slip(
        "a parameter of one fence device is misspelt",
        r#"<nvpair id="fence-delay""#,
        r#"<nvpair id="fence-user" name="logn" value="root"/><nvpair id="fence-delay""#,
        ["fence-user", "'login'"],
    ),
    slip(
        "two resources with one id",
        r#"<primitive id="mail-address" "#,
        r#"<primitive id="web" "#,
        ["web", "choose another"],
    ),
    slip(
        "a group with a member named twice",
        "</group>",
        r#"<primitive id="web" class="ocf" provider="systole" type="Dummy"/></group>"#,
        ["web", "choose another"],
    ),
    slip(
        "several identical instances on one node",
        r#"name="clone-max" value="2"/>"#,
        r#"name="clone-node-max" value="2"/><nvpair id="db-clone-same" name="globally-unique" value="false"/>"#,
        ["db-clone-max", "globally-unique"],
    ),
    slip(
        "promoted-max for a clone that cannot be promoted",
        r#"name="promotable" value="true""#,
        r#"name="promoted-max" value="1""#,
        ["db-clone-promotable", "promotable=true"],
    ),
    slip(
        "a constraint on a resource that does not exist",
        r#"rsc="site" node="alpha""#,
        r#"rsc="sites" node="alpha""#,
        ["site-likes-alpha", "'site'"],
    ),
    slip(
        "a constraint on a node that does not exist",
        r#"rsc="site" node="alpha""#,
        r#"rsc="site" node="aplha""#,
        ["site-likes-alpha", "'alpha'"],
    ),
    slip(
        "infinity in lowercase",
        r#"with-rsc-role="Promoted" score="INFINITY""#,
        r#"with-rsc-role="Promoted" score="infinity""#,
        ["site-with-db", "INFINITY"],
    ),
    slip(
        "a forgotten ban",
        r#"<rsc_location id="site-likes-alpha" rsc="site" node="alpha" score="50"/>"#,
        r#"<rsc_location id="cli-ban-site-on-alpha" rsc="site" node="alpha" score="-INFINITY"/>"#,
        [
            "cli-ban-site-on-alpha",
            "crm_resource --clear --resource site",
        ],
    ),
    slip(
        "a colocation without an ordering",
        r#"<rsc_order…/>"#,
        "",
        ["site-with-db", "rsc_order"],
    ),
    slip(
        "a kind of ordering that does not exist",
        r#"kind="Mandatory""#,
        r#"kind="Required""#,
        ["db-before-site", "Mandatory"],
    ),
    slip(
        "two orderings that contradict each other",
        "</constraints>",
        r#"<rsc_order id="site-before-db" first="site" then="db-clone" then-action="promote"/></constraints>"#,
        ["site-before-db", "db-before-site"],
    ),
    slip(
        "a tag that is not closed",
        r#"value="192.0.2.11"/>"#,
        r#"value="192.0.2.11">"#,
        ["line 4", "nvpair"],
    ),
    slip(
        "fencing is set under both of its names",
        r#"<nvpair id="options-quorum""#,
        r#"<nvpair id="options-other" name="fencing-enabled" value="false"/><nvpair id="options-quorum""#,
        ["'stonith-enabled'", "fencing-enabled"],
    ),
    slip(
        "a threshold below zero",
        r#"name="migration-threshold" value="3""#,
        r#"name="migration-threshold" value="-1""#,
        ["web-threshold", "0 or more"],
    ),
    slip(
        "a cluster option among the meta-attributes",
        r#"name="resource-stickiness" value="100""#,
        r#"name="no-quorum-policy" value="ignore""#,
        ["web-stickiness", "crm_attribute -n no-quorum-policy"],
    ),
    slip(
        "an operation option among the meta-attributes",
        r#"name="resource-stickiness" value="100""#,
        r#"name="on-fail" value="block""#,
        ["web-stickiness", r#"on-fail="block""#],
    ),
    slip(
        "a clone option on a plain resource",
        r#"name="resource-stickiness" value="100""#,
        r#"name="clone-max" value="2""#,
        ["web-stickiness", "<clone>"],
    ),
    slip(
        "a start with an interval",
        r#"name="start" interval="0s""#,
        r#"name="start" interval="30s""#,
        ["'web'", "only monitors"],
    ),
    slip(
        "a plain resource with a promoted role",
        r#"name="target-role" value="Started""#,
        r#"name="target-role" value="Master""#,
        ["'web'", "promotable clones only"],
    ),
    slip(
        "a disabled monitor",
        r#"id="web-monitor" name="monitor""#,
        r#"id="web-monitor" enabled="false" name="monitor""#,
        ["web-monitor", "enabled=false"],
    ),
    slip(
        "a blank after a word",
        r#"name="target-role" value="Started""#,
        r#"name="target-role" value="Stopped ""#,
        ["web-role", "one of Stopped"],
    ),
    typed(
        "an option is misspelt",
        "crm_attribute --name stonith-enable --update false",
        ["stonith-enable", "'stonith-enabled'"],
    ),
    typed(
        "a target-role that does not exist",
        "crm_resource --resource web --meta --set-parameter target-role --parameter-value Running",
        ["target-role", "Started"],
    ),
    typed(
        "a resource that does not exist",
        "crm_resource --resource wbe --locate",
        ["'wbe'", "'web'"],
    ),
    typed(
        "a node that does not exist",
        "crm_resource --resource site --ban --node aplha",
        ["'aplha'", "'alpha'"],
    ),
    typed(
        "standby for a node that does not exist",
        "crm_standby --node aplha --update on",
        ["'aplha'", "'alpha'"],
    ),
    typed(
        "XML with an id that is already used",
        r#"cibadmin --create --scope resources --xml-text '<primitive id="web" class="ocf" provider="systole" type="Dummy"/>'"#,
        ["web", "choose another"],
    ),
];

/// Returns the valid configuration with one part replaced. `…` in `right` matches anything.
fn slipped(right: &str, wrong: &str) -> String {
    let (start, end) = right.split_once('…').unwrap_or((right, ""));
    let (before, rest) = SOUND.split_once(start).expect(right);
    let (_, after) = rest.split_once(end).expect(right);
    match right {
        "" => SOUND.to_owned(),
        _ => format!("{before}{wrong}{after}"),
    }
}

/// Runs a command with this configuration and returns its output.
fn output_of(cib: &str, command: &str) -> String {
    let place = tempfile::tempdir().unwrap();
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = |name: &str| place.path().join(name);
    fs::write(file("cib.xml"), cib).unwrap();
    let node = format!(
        "[cluster]\nname = 'shop'\nid = '3f6c1d0a8b7e4c52'\n\
         [node]\nname = 'alpha'\nraft_id = 1\naddresses = ['192.0.2.1']\n\
         [paths]\nocf_root = '{root}'\nrun_dir = '{root}/run'\nagents_dirs = ['{ours}', '{stubs}']\n",
        root = place.path().display(),
        ours = tests.join("../agents/ocf").display(),
        stubs = tests.join("tests/mistakes/ocf").display(),
    );
    fs::write(file("systole.toml"), node).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_systole"))
        .args(words(command))
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("TZ", "UTC")
        .env("CIB_file", "cib.xml")
        .env("SYSTOLE_CONFIG", file("systole.toml"))
        .current_dir(place.path())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Splits a command into words like a shell. Supports only single quotes.
fn words(command: &str) -> Vec<&str> {
    let parts = command.split('\'').enumerate();
    let words = parts.flat_map(|(at, part)| match at % 2 {
        0 => part.split_whitespace().collect(),
        _ => vec![part],
    });
    words.collect()
}

#[test]
fn nothing_is_said_of_what_is_sound() {
    assert_eq!(output_of(SOUND, VERIFY), "");
}

#[test]
fn who_slips_is_told_where_and_what_would_be_right() {
    let mut page = "# Mistakes\n\n\
        Each row is one mistake in an otherwise valid configuration, or one command on it, and the tool's answer.\n\
        [systole/tests/all/mistakes.rs](../all/mistakes.rs) checks that the answer names the place and what would be \
        correct, and writes this page.\n\n\
        | mistake | written | command | answer |\n|---|---|---|---|\n"
        .to_owned();
    let mut poor = String::new();
    for mistake in MISTAKES {
        let (right, wrong) = mistake.slip;
        let output = output_of(&slipped(right, wrong), mistake.command);
        if mistake.names.iter().any(|name| !output.contains(name)) {
            writeln!(poor, "{}: {:?}\n{output}", mistake.what, mistake.names).unwrap();
        }
        let cell = |text: &str| {
            text.trim()
                .replace('|', "\\|")
                .replace('<', "&lt;")
                .replace('\n', "<br>")
        };
        let written = match (right, wrong) {
            ("", _) => String::new(),
            (_, "") => "(left out)".to_owned(),
            _ => format!("`{wrong}`"),
        };
        writeln!(
            page,
            "| {} | {written} | `{}` | {} |",
            mistake.what,
            mistake.command,
            cell(&output)
        )
        .unwrap();
    }
    assert!(poor.is_empty(), "{poor}");
    expect_file!["../mistakes/answers.md"].assert_eq(&page);
}
