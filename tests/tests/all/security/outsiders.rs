//! Machines that are not members, or no longer, and one member that misbehaves.

use super::{GUEST, IDENTITY, ROOT, Site, assert_has, assert_refused};
use std::thread;
use tests::cluster::eventually;

/// Where a removed node has kept its keys, the CA's among them.
const KEPT: &str = "/run/lab/kept";

impl Site {
    /// Removes a node, which keeps a copy of its keys.
    fn remove(&self, node: &str) {
        let copy = format!("rm -rf {KEPT}; cp -a {IDENTITY} {KEPT}");
        self.on(node, &format!("{copy} && systole cluster stop"));
        eventually("the node is removed", || {
            self.lab
                .sh("alpha", &format!("systole cluster leave --node {node}"))
                .code
                == Some(0)
        });
    }

    /// Each daemon learns by itself who the members are, so this waits for all of them.
    fn refuses_everywhere(&self, machine: &str, words: &str, reason: &str) {
        let mut output = String::new();
        eventually("every port refuses", || {
            output = self.stranger(machine, words);
            let refuses = |port| output.contains(&format!("{port} refuses: {reason}"));
            [5560, 5561, 5562].into_iter().all(refuses) && !output.contains("accepts")
        });
        assert_has(&output, "9664 refuses: this address is neither a member's");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_removed_node_is_refused_on_every_port_even_by_the_last_member() {
    let Some(site) = Site::up("a removed node") else {
        return;
    };
    site.serve_metrics(&["alpha"]);
    site.remove("gamma");
    let removed = "'gamma' is not among the members";
    site.refuses_everywhere("gamma", &format!("calls gamma {KEPT}"), removed);
    site.refuses_everywhere(
        "gamma",
        &format!("certifies-itself {KEPT}"),
        "'omega' shows a certificate that",
    );
    let log = site.log_with("alpha", "metrics refused to 192.0.2.3");
    assert_eq!(
        log.matches(removed).count(),
        2,
        "one line of each daemon: {log}"
    );
    site.remembers("beta", &["root with systole on alpha: removal of gamma"]);

    site.remove("beta");
    site.refuses_everywhere(
        "beta",
        &format!("calls beta {KEPT}"),
        "'beta' is not among the members",
    );
    assert_eq!(site.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_member_that_was_away_believes_a_newcomer_but_not_a_removed_node() {
    let Some(site) = Site::up("a kept CA key") else {
        return;
    };
    let join = |machine| {
        let joined = site.join(machine, &site.invitation("beta"));
        assert!(
            joined.code == Some(0) && !joined.text.contains("WARNING"),
            "{joined:?}"
        );
        site.on(machine, "systole cluster start");
    };
    let has_quorum = |node| {
        eventually("a change is committed", || {
            let change = format!("crm_attribute --name seen --update {node}$RANDOM");
            site.lab.sh(node, &change).code == Some(0)
        });
    };
    site.on(
        "alpha",
        "crm_attribute --name stonith-enabled --update false",
    );
    site.on(
        "alpha",
        "crm_attribute --name last-man-standing --update true",
    );
    site.remove("gamma");
    join(GUEST);
    has_quorum(GUEST);
    site.on("alpha", "systole cluster stop");
    join("gamma");
    has_quorum("gamma");

    for node in ["gamma", GUEST, "beta"] {
        site.on(node, "systole cluster stop");
    }
    site.on("alpha", "systole cluster start");
    let forged = site.stranger("gamma", &format!("certifies-itself {KEPT}"));
    for port in [5560, 5561] {
        assert_has(
            &forged,
            &format!("{port} refuses: 'omega' shows a certificate that"),
        );
    }

    // The log of alpha says that gamma was removed.
    for node in ["gamma", "beta"] {
        site.on(node, "systole cluster start");
    }
    has_quorum("alpha");
    site.all_are_online();
    assert_refused(
        &site.lab.sh("beta", "systole cluster renew-keys"),
        "no key is renewed",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_member_neither_fences_by_itself_nor_ends_all_fencing() {
    let Some(site) = Site::up("a member's orders") else {
        return;
    };
    let output = site.stranger("gamma", &format!("calls gamma {IDENTITY}"));
    assert_has(
        &output,
        "5561 refuses: the cluster has not decided to fence beta",
    );
    assert_has(
        &site.lab.lab("status", &[]).text,
        "beta     running  life 1",
    );
    assert_has(&output, "5561 accepts: on");
    // Only alpha can do this, and it has seen the highest term that there is.
    site.on(
        "alpha",
        "crm_resource --resource fence-lab --ban --node gamma && crm_resource --wait",
    );
    assert_has(
        &site.on(
            "alpha",
            "stonith_admin --reboot beta && stonith_admin --history beta",
        ),
        "alpha",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_token_is_for_one_key_and_the_port_is_closed_without_one() {
    let Some(site) = Site::up("tokens") else {
        return;
    };
    let first = site.invitation("alpha");
    let from_file =
        format!("echo {first} > /tmp/t; systole cluster join 192.0.2.1 --token-file /tmp/t");
    assert_eq!(site.join(GUEST, &from_file).code, Some(0));
    assert_refused(&site.join(GUEST, &first), "used already");
    eventually("another node knows that the token is used", || {
        let listed = site.on("beta", "systole cluster token --list");
        listed.contains("used by guest1")
    });
    site.remembers("gamma", &["another machine on alpha: join of guest1"]);
    site.remembers("gamma", &["was REFUSED", "join of guest1", "used already"]);
    site.on("alpha", "systole cluster leave --node guest1");
    assert_refused(&site.join(GUEST, &first), "used already");
    assert!(
        !site
            .on("alpha", "systole cluster token --list")
            .contains("guest1")
    );

    let second = site.invitation("alpha");
    let listed = site.on("alpha", "systole cluster token --list");
    let id = listed
        .lines()
        .find_map(|l| l.split_once("  valid until"))
        .unwrap()
        .0;
    site.on("alpha", &format!("systole cluster token --cancel {id}"));
    assert_refused(&site.join(GUEST, &second), "cancelled");
    site.on("alpha", "systole cluster token --cancel all");
    assert_refused(&site.join(GUEST, &second), "cancelled");
    eventually("the handshake itself is refused", || {
        site.join(GUEST, &second);
        site.log("alpha")
            .contains("refused: it presented no certificate")
    });
    let asked = format!(
        "echo {} | systole cluster join 192.0.2.1",
        site.invitation("alpha")
    );
    assert_eq!(
        site.lab
            .sh(GUEST, &format!("{asked} --force --root {ROOT}"))
            .code,
        Some(0)
    );
}

#[test]
#[ignore = "needs a lab"]
fn the_open_join_port_costs_neither_log_nor_memory_nor_descriptors() {
    let Some(site) = Site::up("the join port") else {
        return;
    };
    let invitation = site.invitation("alpha");
    let memory_kib = site.memory_kib("alpha");
    site.stranger(
        GUEST,
        &format!("forges-names {}", invitation.rsplit(' ').next().unwrap()),
    );
    let log = site.log_with("alpha", "refused, for node 'x?2026");
    let is_forged =
        |l: &&str| l.starts_with("2026-01-01") || l.len() > 4_001 || l.contains('\u{1b}');
    assert_eq!(log.lines().filter(is_forged).count(), 0);
    assert!(
        !site
            .on("alpha", "systole history")
            .contains("gamma was stopped")
    );

    let descriptors = || {
        let count = site.on(
            "alpha",
            "ls /proc/$(head -1 /run/systole/crmd.lock)/fd | wc -l",
        );
        count.trim().parse::<usize>().unwrap()
    };
    let (before, mut most) = (descriptors(), 0);
    thread::scope(|scope| {
        let stranger = scope.spawn(|| {
            site.on(
                GUEST,
                &format!("ulimit -n 4096; {}", site.stranger_command("holds")),
            )
        });
        while !stranger.is_finished() {
            most = most.max(descriptors());
            thread::sleep(std::time::Duration::from_millis(200));
        }
    });
    assert!(most < before + 100, "{before} descriptors became {most}");
    let grown_kib = site.memory_kib("alpha").saturating_sub(memory_kib);
    assert!(grown_kib < 16 * 1024, "crmd grew by {grown_kib} KiB");
    assert_eq!(site.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_daemon_returns_while_silent_connections_are_held() {
    let Some(site) = Site::up("silent connections") else {
        return;
    };
    site.under("is-silent", || {
        let holding = site.lab.dir().join("shared/holding");
        eventually("the connections are open", || holding.exists());
        site.lab.drill("daemon-crash", &[]).succeeds();
    });
    assert_eq!(site.fenced(), 0);
    let barred = "too many connections to port 5560 from 192.0.2.";
    site.log_with("alpha", barred);
}
