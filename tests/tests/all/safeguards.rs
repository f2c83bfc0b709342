//! Tests that the unsafe settings of DRBD and of virtual machines are corrected or reported, with stand-ins for their programs.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::time::Duration;
use tests::{CommandLab, Wait, assert_has, cluster::Cluster, executable};

/// Runs with a copy of its definition, as libvirt does. As the agent of DRBD, it has none.
const AGENT: &str = r#"#!/bin/sh
state=/run/$OCF_RESOURCE_INSTANCE.xml
case $1 in
meta-data) echo '<resource-agent name="stand-in"><parameters/></resource-agent>' ;;
start) cp "${OCF_RESKEY_config:-/dev/null}" $state && cp $state /run/lab/started-$OCF_RESOURCE_INSTANCE ;;
stop) rm -f $state ;;
monitor) test -e $state || exit 7 ;;
esac
"#;

const DEFINITION: &str = "<domain><name>guest</name><devices><disk><driver cache='unsafe'/><target dev='vda'/></disk></devices></domain>";

fn primitive(id: &str, kind: &str, name: &str, value: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="systole" type="{kind}"><instance_attributes id="{id}-set"><nvpair id="{id}-pair" name="{name}" value="{value}"/></instance_attributes></primitive>"#
    )
}

#[test]
#[ignore = "slow: it waits for the regular rechecks"]
fn an_unsafe_setting_is_overridden_at_a_start_or_reported_while_it_lasts() {
    let Some(program) = executable("unsafe settings") else {
        return;
    };
    let cluster = Cluster {
        lab: CommandLab::up(&program, &[]),
    };
    let (lab, run) = (&cluster.lab, |command: &str| cluster.on("alpha", command));
    lab.share("agents/systole/VirtualDomain", AGENT);
    lab.share("agents/systole/drbd", AGENT);
    lab.share("bin/virsh", "#!/bin/sh\ncat /run/guest.xml\n");
    lab.share("bin/drbdadm", "#!/bin/sh\ncat /run/lab/mail.res\n");
    let safe = include_str!("../../../examples/mail-store/mail.res");
    lab.share("mail.res", safe);
    let definition = lab.share("guest.xml", DEFINITION);
    cluster.add(&primitive("guest", "VirtualDomain", "config", &definition));
    cluster.add(&primitive("mirror", "drbd", "drbd_resource", "mail"));
    run("crm_resource --wait");
    assert_has(&run("cat /run/lab/started-guest"), "cache='writeback'");
    assert_eq!(run("cat /run/lab/guest.xml"), DEFINITION);

    let status = || lab.sh("beta", "systole status").text;
    let shows = |words: &[&str], is_shown: bool| {
        let is_so = || {
            let text = status();
            words.iter().all(|it| text.contains(it) == is_shown)
        };
        Wait::up_to(Duration::from_secs(60)).until_or_show(words[0], is_so, status);
    };
    lab.share("mail.res", &safe.replace("protocol C", "protocol A"));
    run(
        "systole service set guest --yes --hold 0 --meta accept_loss=true && systole service restart guest --yes --hold 0",
    );
    assert_has(&run("cat /run/lab/started-guest"), "cache='unsafe'");
    shows(
        &["mirror is unsafe on alpha, beta, gamma", "protocol A"],
        true,
    );
    assert!(!status().contains("guest is unsafe"));
    assert_has(&lab.sh("alpha", "systole compare").text, "protocol A");
    run("systole service set guest --yes --hold 0 --unset-meta accept_loss");
    shows(&["guest is unsafe", "the disk vda"], true);

    // Nothing is refused meanwhile.
    run(
        "systole service move mirror --yes --hold 0 && systole service restart guest --yes --hold 0",
    );
    lab.share("mail.res", safe);
    shows(&["is unsafe"], false);
}
