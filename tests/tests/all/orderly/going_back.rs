//! A program that cannot read a node's data never replaces the one that runs.

use tests::{
    cluster::{Cluster, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"/>"#;

/// It answers as release 0.4.0 does, and can do nothing else.
const EARLIER: &str = "#!/bin/sh\n[ \"$1\" = --version ] && echo 'systole 0.4.0 (60233f9a)'\n";

#[test]
#[ignore = "needs a lab"]
fn the_supervisor_runs_on_if_an_earlier_program_is_installed_too_late() {
    let Some(program) = executable("a late downgrade") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let earlier = cluster.lab.share("earlier", EARLIER);
    let (before, process) = (cluster.events(0), |name| {
        format!("$(cat /run/systole/{name}.lock)")
    });
    let (supervisor, crmd) = (process("supervise"), process("crmd"));
    let first = cluster.on("beta", &format!("echo {crmd}"));
    // No command runs on this node while that program is installed, because the lab needs the real one for it.
    let downgrade = format!(
        "chmod +x {earlier} && mount --bind {earlier} /run/lab/bin/systole && kill -USR1 {supervisor} && \
         timeout 20 sh -c 'until grep -q \"cannot switch\" /run/node/log/systole.log; do sleep 0.1; done' && kill {crmd} && \
         timeout 20 sh -c 'until [ {crmd} != {0} ]; do sleep 0.1; done'; code=$?; umount -l /run/lab/bin/systole; exit $code",
        first.trim()
    );
    cluster.on("beta", &downgrade);
    let log = cluster.lab.log("beta");
    assert!(
        log.contains("it is systole 0.4.0 (60233f9a), which cannot read this node's data"),
        "{log}"
    );
    eventually("the new crmd of beta has a quorum", || {
        cluster
            .lab
            .sh("beta", "systole cluster status")
            .text
            .contains("with quorum")
    });
    assert_eq!((cluster.events(0), cluster.fenced()), (before, 0));
}
