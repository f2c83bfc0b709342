//! Tests the everyday verbs on a cluster that is made by hand, as in `docs/first-steps.md`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use tests::{CommandLab, cluster::eventually, executable};

const FENCING: &str = include_str!("../../../examples/web-server/fencing.xml");

/// It fails to start on beta.
const FRAGILE: &str = r#"<primitive id="fragile" class="ocf" provider="systole" type="Dummy">
  <instance_attributes id="fragile-params"><nvpair id="fragile-on" name="fail_start_on" value="beta"/></instance_attributes>
</primitive>"#;

const ROLES: &str = r#"<clone id="roles">
  <meta_attributes id="roles-meta"><nvpair id="roles-promotable" name="promotable" value="true"/></meta_attributes>
  <primitive id="role" class="ocf" provider="systole" type="Stateful"/>
</clone>"#;

/// Runs a command that must end with this code and say these words. Returns all that it said.
pub(crate) fn expect(lab: &CommandLab, node: &str, line: &str, code: i32, words: &str) -> String {
    let ended = lab.sh(node, line);
    println!("{node}$ {line}\n{}", ended.text);
    assert_eq!(ended.code, Some(code), "{line}: {}", ended.text);
    assert!(ended.text.contains(words), "{line}: {}", ended.text);
    ended.text
}

/// Creates a cluster of alpha and beta. `more` are further options of `init` and `join`.
pub(crate) fn form(lab: &CommandLab, more: &str) {
    let init = format!("systole cluster init {more} && systole cluster start");
    expect(lab, "alpha", &init, 0, "");
    let join = expect(lab, "alpha", "systole cluster token 2>/dev/null", 0, "join");
    let join = format!("{} {more} && systole cluster start", join.trim());
    expect(lab, "beta", &join, 0, "");
    eventually("both are online", || {
        let status = lab.sh("alpha", "crm_mon -1").text;
        status.contains("Online: [ alpha beta ]")
    });
}

pub(crate) fn add_fencing(lab: &CommandLab) {
    let add = format!("cibadmin --modify --xml-text '{FENCING}' && crm_resource --wait");
    expect(lab, "alpha", &add, 0, "");
}

#[test]
#[ignore = "needs a lab"]
fn verbs_wait_for_their_effect_and_say_what_it_was() {
    let Some(program) = executable("everyday verbs") else {
        return;
    };
    let lab = CommandLab::up(&program, &["--bare", "--nodes", "2"]);
    form(&lab, "");
    add_fencing(&lab);
    let says =
        |line: &str, code, words| expect(&lab, "alpha", &format!("systole {line}"), code, words);
    let add = |xml: &str| {
        says(&format!("cibadmin -C -o resources -X '{xml}'"), 0, "");
        says("crm_resource --wait", 0, "");
    };

    says(
        "node standby beta",
        0,
        "beta is in standby and runs nothing",
    );
    let tick = "service add tick --template job --command true --every 1h";
    says(tick, 0, "Checked on alpha, beta");
    add(FRAGILE);
    says("crm_resource --move -r fragile -N beta", 0, "");
    add(ROLES);
    says("service start roles", 0, "with its primary on alpha");
    says(
        "node online beta",
        0,
        "Meanwhile, start of fragile failed on beta",
    );
    says("service move role beta", 0, "with its primary on beta");

    says("service move tick beta", 0, "on beta.");
    says("service restart tick", 0, "tick runs on beta");
    says("service stop tick", 0, "tick is stopped");
    says("node maintenance beta", 0, "beta is in maintenance");
    says("service stop roles", 1, "roles runs on beta");
    says("node online beta", 0, "beta is online");
    says("service start tick", 0, "tick runs on beta");

    says("service cleanup fragile --node alpha", 0, "runs on alpha");
    says(
        "service cleanup fragile",
        1,
        "start of fragile failed on beta",
    );
    says("crm_resource -r fragile -d fail_start_on", 0, "");
    says("service cleanup", 0, "forgotten");

    let forget = "sed -i '/^agents_dirs/d' $SYSTOLE_CONFIG && systole cluster restart";
    if !std::path::Path::new("/usr/lib/ocf/resource.d/systole").exists() {
        says("node standby beta", 0, "");
        expect(&lab, "beta", forget, 0, "");
        says("crm_resource --wait", 0, "");
        says("compare", 1, "ocf:systole:job is missing on beta");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_node_without_a_quorum_lists_no_service_as_running_elsewhere() {
    let Some(program) = executable("a list without a quorum") else {
        return;
    };
    let lab = CommandLab::up(&program, &[]);
    let add = "systole service add tick --template job --command true --every 1h --hold 0 --yes";
    expect(&lab, "alpha", add, 0, "");
    let ban = "crm_resource --ban -r tick -N alpha && crm_resource --wait";
    expect(&lab, "alpha", ban, 0, "");
    eventually("tick runs", || {
        lab.sh("alpha", "systole service list").code == Some(0)
    });
    lab.must("silence", &["beta"]);
    lab.must("silence", &["gamma"]);
    eventually("alpha has no quorum", || {
        let document = lab.on("alpha", "cibadmin --query");
        document.contains(r#"have-quorum="0""#)
    });
    let list = expect(&lab, "alpha", "systole service list", 1, "has no quorum");
    assert!(!list.contains("runs on beta") && !list.contains("runs on gamma"));
}
