//! `cibsecret`: agents and fence devices get a secret, and nothing else shows it.

use super::{IDENTITY, Site, assert_has, assert_refused};
use std::fs;
use tests::cluster::eventually;

/// Notes the password of every start and stop, and gives it away when it is asked to fail.
const AGENT: &str = r#"#!/bin/sh
state=/run/teller
case $1 in
meta-data) echo '<resource-agent name="Teller"><parameters><parameter name="password"/></parameters></resource-agent>' ;;
start) echo "start $(hostname) $OCF_RESKEY_password" >> /run/lab/given; touch $state ;;
stop) echo "stop $(hostname) $OCF_RESKEY_password" >> /run/lab/given; rm -f $state ;;
monitor)
    if rm /run/fail 2> /dev/null; then echo "ocf-exit-reason:$OCF_RESKEY_password is wrong" >&2; exit 1; fi
    test -e $state || exit 7 ;;
esac
"#;

// Long: all checks share one cluster, which takes seconds to start.
#[test]
#[ignore = "needs a lab"]
fn a_secret_reaches_agents_and_devices_on_every_node_and_shows_nowhere() {
    let Some(site) = Site::up("secrets") else {
        return;
    };
    site.lab.share("agents/systole/Teller", AGENT);
    let given = || fs::read_to_string(site.lab.dir().join("shared/given")).unwrap();
    site.on("gamma", "systole cluster stop");
    site.add(r#"<primitive id="teller" class="ocf" provider="systole" type="Teller"><operations><op id="teller-m" name="monitor" interval="1s"/></operations></primitive>"#);
    site.on(
        "alpha",
        "crm_resource -r teller --ban --node alpha && crm_resource --wait",
    );
    site.on(
        "alpha",
        "echo sesame-one | cibsecret set teller password && crm_resource --wait",
    );
    site.on(
        "alpha",
        "cibsecret set teller password sesame-two && cibsecret set teller password sesame-two && crm_resource --wait",
    );
    assert!(
        given().ends_with("start beta sesame-one\nstop beta sesame-one\nstart beta sesame-two\n"),
        "{}",
        given()
    );
    assert_eq!(
        site.on(
            "beta",
            "cibsecret check teller password && cibsecret get teller password"
        ),
        "sesame-two\n"
    );
    let kept = || {
        site.on(
            "beta",
            &format!("cat {IDENTITY}/secrets/* | grep -c sesame"),
        )
    };
    assert_eq!(kept(), "2\n", "for an earlier configuration");
    site.on("alpha", "cibsecret prune");
    assert_eq!(kept(), "1\n");

    site.on("alpha", &format!("rm {IDENTITY}/secrets/*"));
    eventually("a deleted file comes back", || {
        site.lab.sh("alpha", "cibsecret check teller password").code == Some(0)
    });

    site.on("beta", "touch /run/fail");
    eventually("the failure is shown", || {
        site.on("alpha", "crm_mon -1").contains("(secret) is wrong")
    });
    site.on("gamma", "systole cluster start");
    site.all_are_online();
    site.on(
        "alpha",
        "crm_resource -r teller --move --node gamma && crm_resource --wait",
    );
    assert!(
        given().ends_with("start gamma sesame-two\n"),
        "it was away: {}",
        given()
    );
    site.on("alpha", "crm_resource -r teller --force-stop --force");
    assert!(given().ends_with("stop alpha sesame-two\n"), "{}", given());
    for node in ["alpha", "beta", "gamma"] {
        let shown = site.on(
            node,
            "cibadmin -Q; systole history; systole status; crm_mon -1 -A -o; true",
        );
        assert!(
            !shown.contains("sesame") && !site.log(node).contains("sesame"),
            "{shown}"
        );
        // Temporary files may vanish while they are searched.
        let files = site
            .lab
            .sh(node, "grep -rls sesame /run/node/root /run/systole")
            .text;
        let is_kept = |file: &str| file.starts_with(&format!("{IDENTITY}/secrets/"));
        assert!(files.lines().all(is_kept), "{files}");
        assert_ne!(files, "", "the secret itself is found");
    }

    site.on(
        "alpha",
        "cibsecret stash fence-lab socket && crm_resource --wait",
    );
    assert!(
        !site
            .on("alpha", "cibadmin -Q -o resources")
            .contains("fence.sock")
    );
    site.on("alpha", "stonith_admin --reboot beta");
    site.all_are_online();
    site.on(
        "alpha",
        "cibsecret unstash fence-lab socket && cibsecret sync && cibsecret delete teller password && cibsecret prune",
    );
    assert_has(&site.on("alpha", "cibadmin -Q -o resources"), "fence.sock");
    assert_eq!(site.on("gamma", &format!("ls {IDENTITY}/secrets")), "");
    assert_refused(
        &site.lab.sh("alpha", "cibsecret get teller password"),
        "has no parameter",
    );
}

#[test]
#[ignore = "slow: it goes through all commands that write parameters"]
fn our_own_commands_write_no_secret_into_the_configuration() {
    let Some(site) = Site::up("stashing") else {
        return;
    };
    site.lab.share("agents/systole/Teller", AGENT);
    let given = || fs::read_to_string(site.lab.dir().join("shared/given")).unwrap();
    let run = |command: &str| site.on("alpha", command);
    let was_started_with =
        |value: &str| assert!(given().ends_with(&format!(" {value}\n")), "{}", given());

    let add =
        "systole service add teller --yes --hold 0 --agent ocf:systole:Teller password=sesame-one";
    run(add);
    was_started_with("sesame-one");
    assert_has(&run(add), "teller is unchanged");
    let set = "systole service set teller --yes --hold 0 password=sesame-two";
    run(set);
    was_started_with("sesame-two");
    assert_has(&run(set), "teller is unchanged");

    let pager = site.lab.share(
        "pager",
        "#!/bin/sh\necho \"$token $pin\" >>/run/lab/paged\n",
    );
    let alerts = format!(
        r#"<alerts><alert id="page" path="{pager}"><instance_attributes id="page-set"><nvpair id="page-token" name="token" value="sesame-alert"/></instance_attributes><recipient id="me" value="me"/></alert></alerts>"#
    );
    run("touch /run/lab/paged && chmod 666 /run/lab/paged");
    run(&format!(
        "systole config show | sed 's|lrm://[0-9a-f]*|sesame-three|; s|</resources>|&{alerts}|' >/tmp/git.xml"
    ));
    run("systole config apply --yes --hold 0 /tmp/git.xml");
    was_started_with("sesame-three");
    assert_has(&run("systole config diff /tmp/git.xml"), "No difference");
    run(
        "cibsecret set me pin sesame-pin && cibsecret set teller password sesame-four && crm_resource --wait",
    );
    eventually("the alert agent has got its secrets", || {
        run("cat /run/lab/paged").contains("sesame-alert sesame-pin")
    });
    run("systole config apply --yes /tmp/git.xml");
    was_started_with("sesame-four");

    for node in ["alpha", "beta", "gamma"] {
        let files = site
            .lab
            .sh(node, "grep -rls sesame /run/node/root /run/systole")
            .text;
        let is_kept = |file: &str| file.starts_with(&format!("{IDENTITY}/secrets/"));
        assert!(files.lines().all(is_kept) && !files.is_empty(), "{files}");
    }
    assert!(!run("cibadmin -Q; systole status; true").contains("clear text"));

    // What another tool has written stays as that tool expects to read it, and nothing restarts.
    run("crm_resource -r teller -p password -v barley && crm_resource --wait");
    let calls = given();
    run("systole service set teller --yes --hold 0 password=barley --meta priority=5");
    assert_eq!(run("crm_resource -r teller -g password"), "barley\n");
    assert_has(
        &run("systole status; true"),
        "cibsecret stash teller password",
    );
    assert_eq!(given(), calls);

    // No BMC answers there, so the check of the device fails.
    let setup = "echo sesame-bmc | systole fence setup ipmi --no-undo --timeout 1s -o username=admin -o hexadecimal_kg=5e5a3e \
                 --map 'alpha:127.0.0.1;beta:127.0.0.2;gamma:127.0.0.3'; true";
    assert_has(&run(setup), "ipmi is now in the configuration");
    assert_has(&run("crm_resource -r ipmi -g hexadecimal_kg"), "lrm://");
    assert_eq!(run("cibsecret get ipmi hexadecimal_kg"), "5e5a3e\n");
    assert_has(&run(setup), "ipmi is unchanged");
}
