//! Runs the commands of `docs/first-steps.md` as written there.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::path::Path;
use tests::{
    cluster::eventually,
    executable, is_root,
    reader::{Reader, steps},
};

/// The expected words in the output of each step.
const SEEN: [&[&str]; 7] = [
    &["2 of 2 online: alpha, beta", "Nothing is wrong"],
    &[
        "2 of 2 nodes can be fenced",
        "beta is back",
        "alpha is back",
    ],
    &["4 of 4 run", "HTTP/1.1 200 OK"],
    &["site runs on beta"],
    &["HTTP/1.1 200 OK", "alpha lost contact with beta"],
    &["site is not on beta", "resource-stickiness"],
    &[
        "http://192.0.2.100/  clients ",
        "failover proved: site-address, site-check, site-server",
        "every expectation held",
    ],
];

#[test]
#[ignore = "needs a lab"]
fn a_reader_gets_to_a_web_server_and_through_its_failover() {
    let Some(program) = executable("first steps") else {
        return;
    };
    for file in [
        "/usr/sbin/nginx",
        "/usr/bin/curl",
        "/usr/lib/ocf/resource.d/heartbeat/nginx",
    ] {
        if !Path::new(file).exists() || !is_root() {
            println!("skipped: first steps: they are taken as root, with {file} installed");
            return;
        }
    }
    let reader = Reader::new(&program);
    let steps = steps("docs/first-steps.md");
    assert_eq!(steps.len(), SEEN.len());
    for (commands, seen) in steps.iter().zip(SEEN) {
        let output = reader.types(commands);
        println!("{commands}\n{output}");
        for words in seen {
            assert!(output.contains(words), "'{words}' is not in:\n{output}");
        }
        // Typing is slower than a node that boots.
        eventually("all is well before the next step", || {
            let status = reader.types("systole lab exec alpha systole status");
            status.contains("2 of 2 online") && status.contains("Nothing is wrong")
        });
    }
}
