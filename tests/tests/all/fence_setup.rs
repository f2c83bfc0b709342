//! Runs the commands of `docs/fencing-first-steps.md` as written there, and checks that the password is not leaked.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, path::Path};
use tests::{
    cluster::eventually,
    executable,
    reader::{Reader, steps},
};

const PAGE: &str = "docs/fencing-first-steps.md";
const PASSWORD: &str = "open-sesame";

/// Runs these steps of the page and checks that the output of each contains the expected words.
fn read(reader: &Reader, steps: &[String], seen: &[&[&str]]) {
    assert_eq!(steps.len(), seen.len(), "{steps:?}");
    for (commands, seen) in steps.iter().zip(seen) {
        let output = reader.types(commands);
        println!("{commands}\n{output}");
        for words in *seen {
            assert!(output.contains(words), "'{words}' is not in:\n{output}");
        }
        if commands.contains("lab down") {
            return;
        }
        // Typing is slower than a node that boots.
        eventually("both are there before the next step", || {
            let status = reader.types("systole lab exec alpha crm_mon -1");
            status.contains("Online: [ alpha beta ]")
        });
    }
}

/// Collects files below a directory that contain the password but should not.
fn leaks(dir: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        let kind = entry.file_type().unwrap();
        let name = path.display().to_string();
        // The lab's own BMCs need it, and the executable contains too many words.
        if kind.is_symlink()
            || ["/bmc", "/bin", "/etc/systole/secrets"]
                .iter()
                .any(|e| name.ends_with(e))
        {
            continue;
        }
        if kind.is_dir() {
            leaks(&path, found);
        } else if kind.is_file() {
            let text = fs::read(&path).unwrap_or_default();
            let has = |window: &[u8]| window == PASSWORD.as_bytes();
            if text.windows(PASSWORD.len()).any(has) {
                found.push(name);
            }
        }
    }
}

#[test]
#[ignore = "needs a lab"]
fn two_with_controllers_are_made_safe() {
    let Some(program) = executable("setting up fencing by BMCs") else {
        return;
    };
    if !Path::new("/usr/bin/ipmi_sim").exists() {
        println!("skipped: setting up fencing by BMCs: there is no /usr/bin/ipmi_sim");
        return;
    }
    let reader = Reader::new(&program);
    let all = steps(PAGE);
    read(
        &reader,
        &all[..2],
        &[
            &[],
            &["its BMC is at 192.0.2.101", "systole fence setup ipmi"],
        ],
    );
    let typo = reader.types(&all[2].replace(PASSWORD, "open-sesam"));
    tests::assert_has(&typo, "the device was not created");
    let cib = reader.types("systole lab exec alpha cibadmin --query");
    assert!(!cib.contains(r#"type="ipmi""#), "{cib}");
    read(
        &reader,
        &all[2..4],
        &[
            &["2 of 2 nodes can be fenced", "a BMC loses power"],
            &["2 of 2 nodes can be fenced", "being fenced"],
        ],
    );
    let cib = reader.types("systole lab exec alpha cibadmin --query");
    assert!(cib.contains("secrets/ipmi.password"), "{cib}");
    assert!(cib.contains(r#"name="failure-timeout""#), "{cib}");
    let again = reader.types("systole lab exec alpha systole fence setup ipmi --json </dev/null");
    assert!(
        again.contains(r#""changed": false"#) && again.contains(r#""ok": true"#),
        "{again}"
    );
    let slip = "systole lab exec alpha systole fence setup ipmi --map 'alpha:1;bta:2' </dev/null";
    assert!(reader.types(slip).contains("no node 'bta'"));
    for typo in [
        "ipmi --new-password",
        "lab --name outlets -o socket=/run/none",
    ] {
        let command = format!("echo wrong | systole lab exec alpha systole fence setup {typo}");
        tests::assert_has(&reader.types(&command), "the change was undone");
    }
    let check = reader
        .types("systole lab exec alpha sh -c 'crm_resource --wait; systole fence check --json'");
    assert!(
        check.contains(r#""works": true"#) && !check.contains(r#""works": false"#),
        "{check}"
    );
    let test = "systole lab exec alpha systole fence test beta --yes-really";
    let output = reader.types(test);
    // If the coordinator changes meanwhile, the new one lacks the answer of the device, and takes the reboot as proof.
    let proofs = ["switched it off and confirmed that", "beta rebooted within"];
    assert!(proofs.iter().any(|p| output.contains(p)), "{output}");
    let log = reader.types("systole lab exec alpha cat /run/node/root/var/log/systole/systole.log");
    tests::assert_has(&log, "from alpha, verified-off");
    let mut found = Vec::new();
    leaks(&reader.lab(), &mut found);
    assert_eq!(found, Vec::<String>::new());
    read(
        &reader,
        &all[4..5],
        &[&["beta is back", "2 of 2 nodes can be fenced"]],
    );
}

#[test]
#[ignore = "needs a lab"]
fn two_rented_ones_need_a_third() {
    let Some(program) = executable("setting up fencing of rented servers") else {
        return;
    };
    let reader = Reader::new(&program);
    read(
        &reader,
        &steps(PAGE)[5..],
        &[
            &[],
            &["2 of 2 nodes can be fenced", "need a witness", "--witness"],
            &[],
            &["beta is back", "2 of 2 nodes can be fenced"],
        ],
    );
}
