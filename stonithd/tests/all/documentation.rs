//! Tests the example devices in the documentation: every `xml` block of these pages must be a valid configuration.
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use cib::Element;
use stonithd_core::{Registry, Verb};

const PAGES: [&str; 4] = [
    include_str!("../../../docs/fencing-ipmi.md"),
    include_str!("../../../docs/fencing-ssh.md"),
    include_str!("../../../docs/fencing-hetzner.md"),
    include_str!("../../../docs/fencing-levels.md"),
];

#[test]
fn every_example_is_understood() {
    let blocks = PAGES.iter().flat_map(|page| page.split("```xml\n").skip(1));
    let blocks: Vec<&str> = blocks.map(|b| b.split("```").next().unwrap()).collect();
    let (levels, devices): (Vec<&str>, Vec<&str>) = blocks
        .iter()
        .partition(|b| b.contains("<fencing-topology>"));
    let text = format!(
        "<cib><configuration><resources>{}</resources>{}</configuration></cib>",
        devices.concat(),
        levels.concat()
    );
    let (registry, problems) = Registry::read(&Element::parse(&text).unwrap());
    // Except for the example that is described as proving nothing.
    let problems: Vec<_> = problems.iter().filter(|p| p.id != "ask").collect();
    assert!(problems.is_empty(), "{problems:?}");
    assert_eq!(registry.devices.len(), devices.len());
    for device in registry.devices.values() {
        let parameters = device.call(Verb::Monitor, "", 0).parameters;
        let wrong = match stonithd::declaration(&device.kind) {
            Some(declaration) => declaration.check(&parameters),
            None => Vec::new(),
        };
        assert!(wrong.is_empty(), "{}: {wrong:?}", device.id);
    }
}

/// Proxmox's `qm` for a machine that a backup has locked, as qm(1) describes it.
const LOCKED_QM: &str = r#"state=running
qm() {
	case "$*" in
	"status 101") echo "status: $state" ;;
	"stop 101 --skiplock"*) state=stopped ;;
	"start 101 --skiplock"*) state=running ;;
	*) echo "VM is locked (backup)"; return 255 ;;
	esac
}"#;

#[test]
fn the_recipe_for_proxmox_switches_a_machine_during_its_backup() {
    let mut lines = PAGES[1].lines();
    let row = lines.find(|l| l.starts_with("| Proxmox")).unwrap();
    let row = row.replace("{domain}", "101");
    let commands: Vec<&str> = row.split('`').skip(1).step_by(2).collect();
    let (off, on, status) = (commands[0], commands[1], commands[2]);
    let script = format!("{LOCKED_QM}\n{off}; {status}; {on}; {status}");
    let mut shell = std::process::Command::new("sh");
    let said = shell.args(["-c", &script]).output().unwrap().stdout;
    let said = String::from_utf8_lossy(&said);
    assert_eq!(said, "status: stopped\nstatus: running\n");
}
