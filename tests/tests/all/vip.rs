//! Tests the agent `vip` on a network of three machines. That needs no root, but a kernel that allows user network namespaces.
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::{os::unix::fs::symlink, path::Path, process::Command};
use tempfile::TempDir;

#[test]
#[ignore = "needs namespaces, iproute2 and nftables"]
fn an_address_moves_and_is_announced() {
    let scratch = TempDir::new().unwrap();
    let program = tests::executable_anywhere().canonicalize().unwrap();
    symlink(program, scratch.path().join("systole")).unwrap();
    let apart = |words: &[&str]| {
        let mut command = Command::new("unshare");
        if !tests::is_root() {
            command.args(["--user", "--map-root-user"]);
        }
        command.arg("--net").args(words);
        command
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .env("HA_SBIN_DIR", scratch.path())
            .env("HA_RSCTMP", scratch.path());
        command.output()
    };
    if !apart(&["sh", "-c", "ip link && nft list ruleset"]).is_ok_and(|o| o.status.success()) {
        println!(
            "skipped: user network namespaces are not allowed here, or iproute2 or nftables is missing"
        );
        return;
    }
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let script = here.join("tests/all/vip.sh").display().to_string();
    let agent = here.join("../agents/ocf/systole/vip").display().to_string();
    let output = apart(&["sh", &script, &agent]).unwrap();
    assert!(output.status.success(), "{output:?}");
    print!("{}", String::from_utf8_lossy(&output.stdout));
}
