//! Tests `systole service add --check` with Debian's nginx on a pair, from the side of a client.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use serde_json::Value;
use std::{
    fs,
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};
use tests::{Wait, assert_has, cluster::Cluster, debian, executable, hosts::put, is_root};

const WAIT: Wait = Wait::up_to(Duration::from_secs(90)).every_ms(300);
/// The time within which the status must name a server that hangs.
const NOTICED: Duration = Duration::from_secs(15);

const NEEDS: [&str; 2] = ["/usr/lib/ocf/resource.d/heartbeat/nginx", "/usr/bin/curl"];
const URL: &str = "http://192.0.2.100/";
const ADD: &str = "systole service add web --address 192.0.2.100 --server nginx --config /run/lab/nginx.conf \
                   -p httpd=/run/lab/nginx --yes --hold 0";

/// It answers with the node's name, unless a file says that the backend of all nodes, or of this one, is down.
const CONFIG: &str = "pid /run/nginx.pid;
error_log /run/node/nginx.log;
events {}
http {
    access_log off;
    client_body_temp_path /run/body; proxy_temp_path /run/proxy; fastcgi_temp_path /run/fastcgi;
    uwsgi_temp_path /run/uwsgi; scgi_temp_path /run/scgi;
    server {
        listen 127.0.0.1:80;
        listen 192.0.2.100:80;
        if (-e /run/lab/down) { return 503; }
        if (-e /run/down) { return 503; }
        location = / { return 200 $hostname; }
        location / { return 404; }
    }
}
";

/// Waits for a status with these words, which must stay true. A status that is asked for after [`NOTICED`] may not lack them.
#[track_caller]
pub(crate) fn assert_noticed(status: impl Fn() -> String, words: &[&str]) {
    let began = Instant::now();
    WAIT.until("the status names the server", || {
        let (is_due, text) = (began.elapsed() >= NOTICED, status());
        let is_named = words.iter().all(|it| text.contains(it));
        assert!(is_named || !is_due, "{words:?} is not in:\n{text}");
        is_named
    });
}

struct Site(Cluster);

impl Site {
    fn up(test: &str, options: &str) -> Option<Self> {
        let program = executable(test)?;
        if !is_root() || !NEEDS.iter().all(|file| Path::new(file).exists()) {
            println!("skipped: {test}: needs root and {NEEDS:?}");
            return None;
        }
        let scratch = tempfile::tempdir().unwrap();
        let nginx = debian::file(test, "nginx", "/usr/sbin/nginx", scratch.path())?;
        let cluster = Cluster::with(&program, &["--nodes", "2", "--guests", "1"], "", "");
        put(
            &cluster.lab.dir().join("shared/nginx"),
            &fs::read(nginx).unwrap(),
            0o755,
        );
        cluster.lab.share("nginx.conf", CONFIG);
        cluster.run(&format!("{ADD} {options}"));
        Some(Self(cluster))
    }

    /// Returns the HTTP status that a client gets, and the node that has served it.
    fn get(&self) -> (String, String) {
        let curl = format!("curl -s --noproxy '*' -m 2 -w ' %{{http_code}}' {URL}");
        let answer = self.0.lab.sh("guest1", &curl).text;
        let (body, code) = answer.trim_end().rsplit_once(' ').unwrap_or_default();
        (code.to_owned(), body.to_owned())
    }

    /// Waits until a client is served and the cluster is idle, and returns the node.
    fn server(&self) -> String {
        let serves = || Some(self.get()).filter(|(code, _)| code == "200");
        WAIT.until_or_show(
            "a client is served",
            || serves().is_some(),
            || self.status(),
        );
        self.0.rest();
        WAIT.find("a client is still served", serves).1
    }

    fn status(&self) -> String {
        self.0.lab.sh("alpha", "systole status").text
    }

    fn wait_for_status(&self, words: &str) -> String {
        WAIT.until_or_show(words, || self.status().contains(words), || self.status());
        self.status()
    }

    fn freeze(&self, node: &str) {
        self.0.on(
            node,
            "pid=$(cat /run/nginx.pid); kill -STOP $pid $(pgrep -P $pid)",
        );
    }

    /// Returns the node that runs nginx, and the PID of that nginx. Tests detect a restart by this PID rather than by `systole history`,
    /// because the history shows a start on another node only after a short delay.
    fn process(&self) -> (String, String) {
        let node = self.server();
        let id = self.0.on(&node, "cat /run/nginx.pid");
        (node, id)
    }

    fn starts(&self) -> usize {
        self.0
            .run("systole history")
            .matches("web-server started")
            .count()
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_frozen_web_server_is_named_and_restarted_and_then_moved() {
    let options = format!("--check {URL} --meta failure-timeout=1h");
    let Some(site) = Site::up("a frozen web server", &options) else {
        return;
    };
    let home = site.server();
    site.freeze(&home);
    assert_noticed(
        || site.status(),
        &[
            &format!("monitor failed on {home}"),
            &format!("{URL}: no answer"),
        ],
    );
    assert_eq!(site.server(), home);

    site.freeze(&home);
    assert_ne!(site.server(), home);
    let left = site.0.lab.sh(&home, "pgrep -x nginx").text;
    assert_eq!((left.trim(), site.0.fenced()), ("", 0));

    assert_has(&site.0.run("systole history"), "web-check: monitor FAILED");
    let report: Value =
        serde_json::from_str(&site.0.run("systole availability web --json")).unwrap();
    // Each hang has lasted for at least three attempts of two seconds.
    assert!(
        report["services"][0]["unplanned_ms"].as_i64() >= Some(12_000),
        "{report}"
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_check_that_fails_everywhere_leaves_the_server_up() {
    let options = "--check http://shop.invalid/ --check-interval 500ms --check-grace 1s --meta failure-timeout=2s";
    let Some(site) = Site::up("a backend that is down", options) else {
        return;
    };
    site.0
        .run("crm_resource -r web-check -p retry_after -v never && crm_resource --wait");
    site.0.run("touch /run/lab/down");
    let status = site.wait_for_status("new starts on alpha, beta have not helped");
    assert_has(&status, "HTTP status 503");
    WAIT.until("the failures have expired", || {
        !site.0.run("cibadmin -Q -o status").contains("fail-count")
    });
    site.0.rest();
    let starts = site.starts();
    // Both nodes are free again, and several checks fail in this time.
    sleep(Duration::from_secs(5));
    assert_eq!((site.get().0, site.starts()), ("503".to_owned(), starts));
    assert_has(&site.status(), "stays up without a restart");
    site.0
        .lab
        .sh("alpha", "systole service list")
        .ends(1, &["DOES NOT ANSWER"]);
    assert_has(
        &site.0.run("systole availability web --json"),
        r#""end_ms": null"#,
    );

    site.0.lab.sh("alpha", "systole service cleanup web");
    WAIT.until("a clean-up has the server tried again", || {
        site.starts() > starts
    });
    site.wait_for_status("new starts on alpha, beta have not helped");
    site.0.rest();
    let starts = site.starts();

    site.0.run("rm /run/lab/down");
    site.wait_for_status("Nothing is wrong");
    assert_eq!(site.starts(), starts);

    // The nodes are no longer known as hopeless, so a fault of one alone moves the service.
    let home = site.server();
    site.0.on(&home, "touch /run/down");
    WAIT.until("the other node serves", || {
        let (code, node) = site.get();
        code == "200" && node != home
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_service_returns_to_a_node_that_works_again_and_keeps_its_server_when_its_address_is_removed() {
    let options = format!(
        "--check '{URL}?token=sesame' --check-interval 500ms --check-grace 1s --meta failure-timeout=1h"
    );
    let Some(site) = Site::up("a backend that returns", &options) else {
        return;
    };
    site.0.run("crm_resource -r web-check -p retry_after -v 3s");
    let home = site.server();
    let other = if home == "alpha" { "beta" } else { "alpha" };
    for node in [other, &home] {
        site.0.on(node, "touch /run/down");
    }
    let status = site.wait_for_status("have not helped");
    assert!(!(status + &site.0.run("systole history")).contains("sesame"));
    site.0.on(&home, "rm /run/down");
    assert_eq!(site.server(), home);

    let before = site.process();
    site.0
        .on(&home, "ip address delete 192.0.2.100/24 dev link0");
    assert_eq!(site.process(), before);
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_running_service_gets_a_check_that_drills_use_and_loses_it() {
    let Some(site) = Site::up("a check for a running service", "") else {
        return;
    };
    let (cluster, unnoticed) = (&site.0, "web has no check");
    let drill = "systole drill move web --live --yes";
    for command in [
        "systole status",
        "systole history",
        "systole availability",
        &format!("{drill} -n"),
    ] {
        cluster.tells(command, &[unnoticed]);
    }
    let misplaced = ADD
        .replace("web", "other")
        .replace("192.0.2.100", "192.0.2.102");
    cluster.run("sed s/192.0.2.100/192.0.2.103/ /run/lab/nginx.conf >/run/lab/other.conf");
    assert_has(
        &cluster.refused(&misplaced.replace("nginx.conf", "other.conf"), 78),
        "other-server cannot start",
    );
    let before = site.process();
    let set = |words: &str| format!("systole service set web {words} --yes --hold 0");
    assert_has(
        &cluster.refused(&set("--check http://localhost/helth"), 78),
        "404",
    );
    assert_has(&cluster.refused(&set("--check 81"), 78), "refused");
    assert_has(
        &cluster.refused(&set("--check 'echo \"it'\\''s off\" >&2; false'"), 78),
        "it's off",
    );
    for check in ["'curl -sf --noproxy \"*\" http://localhost/'", "80", URL] {
        cluster.run(&set(&format!("--check {check}")));
    }
    assert_eq!(site.process(), before);
    let report = cluster.tells(drill, &[URL]);
    assert!(!(report + &site.status()).contains(unnoticed));

    cluster.run("sed -i s/192.0.2.100:80/80/ /run/lab/nginx.conf");
    cluster.run(&set("ip=192.0.2.101"));
    cluster.tells("systole status", &["Nothing is wrong"]);
    let servers = || ["alpha", "beta"].map(|node| cluster.lab.sh(node, "pgrep -x nginx").text);
    let before = servers();
    assert_ne!(before.concat(), "");
    cluster.run(&set("--no-check"));
    cluster.tells("systole status", &["Nothing is wrong", unnoticed]);
    assert!(!cluster.run("cibadmin -Q").contains("web-check"));
    assert_eq!(servers(), before);
}
