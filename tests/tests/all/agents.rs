//! Tests what agents can rely on: the cluster answers all their commands, even while all daemons are being replaced, and they
//! inherit only standard input and outputs.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, thread};
use tests::{
    cluster::{Cluster, FENCE, NODES, eventually},
    executable,
    hosts::put,
};

/// An agent that fails if a command is not answered, and logs everything unexpected.
const ASKING: &str = r#"#!/bin/bash
name=$OCF_RESOURCE_INSTANCE state=/run/resource-agents/Asking-$OCF_RESOURCE_INSTANCE me=$(uname -n) action=$1
note() { echo "$me $name $action: $*" >>/run/lab/notes; }
for open in /proc/$$/fd/*; do
	# Bash has its script at 255.
	case ${open##*/} in 0|1|2|255) ;; *) [ ! -e "$open" ] || note "inherits ${open##*/}: $(readlink "$open")" ;; esac
done
ask() { said=$("$@" 2>&1) || { note "$*: $? $said"; exit 1; }; }
talk() {
	ask crm_node -n
	ask crm_attribute --node "$me" --name "seen-$name" --update "$$" --lifetime reboot
	ask crm_attribute --node "$me" --name "kept-$name" --update "$$" --lifetime forever
	ask crm_attribute --node "$me" --name "kept-$name" --delete --lifetime forever
	ask crm_resource --resource "$name" --locate
	[ "$name" = single ] || ask crm_master -v 10 -l reboot
	[ "$name" = single ] || ask crm_attribute --promotion --update 10 --node "$me"
}
case $name in many*) talk() { :; } ;; esac
case $action in
start) note is done; talk; echo 0 >"$state" ;;
stop) [ ! -e "$state" ] || note is done; talk; rm -f "$state" ;;
promote) note is done; talk; echo 8 >"$state" ;;
demote) note is done; talk; echo 0 >"$state" ;;
monitor) [ -e "$state" ] || exit 7; talk; exit "$(cat "$state")" ;;
meta-data) echo '<?xml version="1.0"?><resource-agent name="Asking" version="1"><version>1.1</version><longdesc lang="en">Asking</longdesc><shortdesc lang="en">Asking</shortdesc><parameters/><actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="promote" timeout="20s"/><action name="demote" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/><action name="meta-data" timeout="5s"/></actions></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

fn asking(id: &str, monitors: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="test" type="Asking"><operations>{monitors}</operations></primitive>"#
    )
}

fn monitor(id: &str, interval: &str, role: &str) -> String {
    format!(
        r#"<op id="{id}-monitor-{role}" name="monitor" interval="{interval}" timeout="20s" role="{role}"/>"#
    )
}

#[test]
#[ignore = "needs a lab"]
fn an_agent_is_answered_while_every_daemon_is_replaced() {
    let Some(program) = executable("agents that ask the cluster") else {
        return;
    };
    // The process that starts the nodes leaves a file open, as shells and service managers do.
    let careless = tempfile::tempdir().unwrap();
    let careless = careless.path().join("systole");
    let script = format!(
        "#!/bin/sh\nexec 7</dev/null\nexec {} \"$@\"\n",
        program.display()
    );
    put(&careless, script.as_bytes(), 0o755);
    let cluster = Cluster::with(&careless, &[], "", "");
    let shared = cluster.lab.dir().join("shared");
    put(&shared.join("agents/test/Asking"), ASKING.as_bytes(), 0o755);
    let notes = || fs::read_to_string(shared.join("notes")).unwrap_or_default();

    let many = (0..8).map(|n| asking(&format!("many{n}"), ""));
    let meta = r#"<meta_attributes id="roles-meta"><nvpair id="roles-promotable" name="promotable" value="true"/></meta_attributes>"#;
    // This keeps the agent busy for about a third of the time.
    let role = monitor("role", "200ms", "Unpromoted") + &monitor("role", "300ms", "Promoted");
    let resources = format!(
        r#"{FENCE}{}{}<clone id="roles">{meta}{}</clone>"#,
        many.collect::<String>(),
        asking("single", &monitor("single", "200ms", "Started")),
        asking("role", &role)
    );
    cluster.configure(&resources, "");
    eventually("one is promoted", || notes().contains(" promote: "));
    cluster.rest();
    let before = notes();
    let unexpected = before.lines().find(|l| !l.ends_with(": is done"));
    assert_eq!(unexpected, None, "{before}");
    assert_eq!(before.lines().count(), 8 + 1 + 3 + 1, "{before}");

    for _ in 0..3 {
        thread::scope(|scope| {
            for node in NODES {
                scope.spawn(|| cluster.on(node, "systole cluster restart"));
            }
        });
    }
    cluster.rest();
    let shown = cluster.on(NODES[0], "crm_mon -1r");
    assert_eq!(notes(), before, "{shown}");
    assert!(!shown.contains("Failed Resource Actions"), "{shown}");
    assert_eq!(cluster.fenced(), 0, "{shown}");
}

#[test]
#[ignore = "needs a lab"]
fn an_agent_reports_the_capacity_of_its_node() {
    let Some(program) = executable("transient capacities") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], "", "");
    let on = |command: &str| cluster.on("alpha", command);
    on("crm_attribute --name placement-strategy --update utilization");
    cluster.add(r#"<primitive id="big" class="ocf" provider="systole" type="Audited"><utilization id="needs"><nvpair id="cpu" name="cpu" value="4"/></utilization></primitive>"#);
    let for_beta = "OCF_RESKEY_CRM_meta_on_node=beta attrd_updater --name cpu";
    on(&format!("{for_beta} --update 8 --utilization"));
    cluster.rest();
    assert_eq!(cluster.place("big"), "beta");
    assert_eq!(
        on(&format!("{for_beta} --query")),
        "name=\"cpu\" host=\"beta\" value=\"8\"\n"
    );
    on("crm_attribute --node gamma --lifetime reboot --utilization --name cpu --update 4");
    on(&format!("{for_beta} --update 2"));
    cluster.rest();
    assert_eq!(cluster.place("big"), "gamma");
    on(&format!("{for_beta} --delete"));
    eventually("it is deleted", || {
        cluster.lab.sh("alpha", &format!("{for_beta} --query")).code == Some(105)
    });
}
