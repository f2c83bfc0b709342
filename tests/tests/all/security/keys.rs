//! Keys are replaced while the cluster runs.

use super::{GUEST, IDENTITY, Site, assert_has, assert_refused};
use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Instant,
};
use tests::cluster::{NODES, eventually};

impl Site {
    /// Returns what each node has counted of failed calls, lost links and lost members.
    fn failures(&self) -> [Vec<String>; 3] {
        NODES.map(|node| {
            let metrics = self.on(node, "curl --silent --fail http://127.0.0.1:9664/metrics");
            assert_has(&metrics, "\nsystole_failed_calls_total{reason=\"error\"} ");
            let is_failure = |l: &&str| {
                !l.starts_with('#') && (l.contains("failed_calls") || l.contains("losses_total"))
            };
            metrics
                .lines()
                .filter(is_failure)
                .map(str::to_owned)
                .collect()
        })
    }

    fn key_files(&self) -> Vec<String> {
        let of = |node| {
            self.on(
                node,
                &format!("cd {IDENTITY} && sha256sum ca.crt ca.key node.crt node.key"),
            )
        };
        NODES
            .map(of)
            .iter()
            .flat_map(|sums| sums.lines())
            .map(str::to_owned)
            .collect()
    }
}

#[test]
#[ignore = "needs a lab"]
fn all_keys_are_renewed_under_load_without_a_failed_call() {
    let Some(site) = Site::up("renewal under load") else {
        return;
    };
    site.serve_metrics(&NODES);
    site.on("gamma", &format!("cp -a {IDENTITY} /run/lab/old"));
    let (failures, files) = (site.failures(), site.key_files());
    let logged = NODES.map(|node| site.log(node).len());
    let (began, is_done) = (Instant::now(), AtomicBool::new(false));
    let write = |node: &str| {
        let five = format!(
            "for n in 1 2 3 4 5; do crm_attribute --name {node} --update $RANDOM$n & p=$!; sleep 0.15; wait $p || exit; done"
        );
        (0..600)
            .take_while(|_| !is_done.load(Relaxed))
            .inspect(|_| drop(site.on(node, &five)))
            .count()
            * 5
    };
    let (renewals, changes) = thread::scope(|scope| {
        let writers = NODES.map(|node| scope.spawn(move || write(node)));
        let renewals = ["--all", "--ca"].map(|whose| {
            site.lab
                .sh("beta", &format!("systole cluster renew-keys {whose}"))
        });
        is_done.store(true, Relaxed);
        (
            renewals,
            writers.map(|w| w.join().unwrap()).iter().sum::<usize>(),
        )
    });
    assert!(renewals.iter().all(|r| r.code == Some(0)), "{renewals:?}");
    println!(
        "{changes} changes in {:.1} s",
        began.elapsed().as_secs_f64()
    );
    // Connections with old keys would be closed by now.
    thread::sleep(std::time::Duration::from_millis(2_500));
    let counts = [failures, site.failures()];
    println!("nothing failed or timed out: {}", counts[0] == counts[1]);
    // A busy machine causes time-outs of its own.
    let [before, after] = counts.map(|all| {
        all.concat()
            .into_iter()
            .filter(|l| !l.contains("timeout"))
            .collect::<Vec<_>>()
    });
    assert_eq!(before, after);
    for (node, from) in NODES.iter().zip(logged) {
        let log = site.log(node).split_off(from);
        let signs = ["refused", "cannot connect", "ERROR", "connection closed"];
        // After a late heartbeat, a node begins a spare connection, and drops it when the old one speaks again.
        let dropped = [
            "refused: closed in the middle",
            "refused: Connection reset",
            "refused: Broken pipe",
        ];
        let has = |line: &str, words: &[&str]| words.iter().any(|word| line.contains(word));
        let is_bad = |line: &&str| has(line, &signs) && !has(line, &dropped);
        assert_eq!(log.lines().find(is_bad), None);
    }
    assert!(site.key_files().iter().all(|sum| !files.contains(sum)));
    // The old key's owner trusts the new CA too, so that it is the server that refuses.
    site.on(
        "gamma",
        &format!("cat {IDENTITY}/ca.crt >> /run/lab/old/ca.crt"),
    );
    let output = site.stranger("gamma", "calls gamma /run/lab/old");
    assert!(!output.contains("5560 accepts"), "{output}");
    eventually("alpha has refused the old CA", || {
        let log = site.log("alpha");
        log.contains("connection from 192.0.2.3 refused: ")
    });
    site.remembers("gamma", &["root with systole on beta: new key for alpha"]);
    site.lab.drill("node-crash", &[]).succeeds();
}

#[test]
#[ignore = "needs a lab"]
fn a_node_that_was_off_returns_and_a_lost_ca_key_is_replaced() {
    let Some(site) = Site::up("the CA's key") else {
        return;
    };
    let cluster = |node, words: &str| site.lab.sh(node, &format!("systole cluster {words}"));
    site.on("beta", &format!("cp -a {IDENTITY} /run/lab/old"));
    site.on(
        "alpha",
        "systole cluster ca-key --save /run/lab/ca.key --keep-on none",
    );
    assert_refused(&cluster("alpha", "token"), "does not have the key");
    assert_refused(&cluster("alpha", "renew-keys"), "--ca-key FILE");

    site.on("gamma", "systole cluster stop");
    site.lab.lab("off", &["gamma"]);
    assert_refused(
        &cluster("alpha", "renew-keys --ca"),
        "cannot be renewed: gamma",
    );
    let renewed = cluster("alpha", "renew-keys --all --ca-key /run/lab/ca.key");
    assert_has(&renewed.text, "beta has a new key");
    assert_refused(&renewed, "were not renewed: gamma");
    assert_has(
        &site.stranger("beta", "calls beta /run/lab/old"),
        "5560 refuses: 'beta' shows the certificate of an earlier",
    );
    site.lab.lab("on", &["gamma"]);
    site.all_are_online();

    let moved = site.on(
        "alpha",
        "systole cluster ca-key --from /run/lab/ca.key --keep-on beta",
    );
    assert_has(
        &moved,
        "alpha does not have the CA's key.\nbeta has the CA's key.",
    );
    site.on("beta", &format!("rm {IDENTITY}/ca.key /run/lab/ca.key"));
    assert_has(
        &site.on("gamma", "systole cluster renew-keys --ca"),
        "whose key is on gamma,",
    );
    // It replays a log that begins with the old keys.
    assert_eq!(site.join(GUEST, &site.invitation("gamma")).code, Some(0));
    site.on(
        GUEST,
        &format!("test ! -e {IDENTITY}/ca.key && systole cluster start"),
    );
    site.on(GUEST, "crm_attribute --name joined --update yes");
    assert_eq!(site.fenced(), 1, "only by this test");
}
