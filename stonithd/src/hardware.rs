//! Finds out what kind of machine this is, as far as that decides how it can be fenced. Nothing is changed.

use proto::fencing::Machine;
use std::{fs, path::Path};
use stonithd_plugins::own_controller;

/// File in which simulated machines describe themselves instead, one `name=value` per line.
const SUPPLIED: &str = "supplied-machine";

/// Paths of which at least one exists if the machine has a management controller: kernel devices, and a firmware table.
const CONTROLLER: &[&str] = &[
    "dev/ipmi0",
    "dev/ipmi/0",
    "dev/ipmidev/0",
    "sys/firmware/dmi/entries/38-0",
];

/// File that Hetzner's installer leaves on a dedicated server.
const INSTALLER: &str = "installimage.conf";

/// Describes the machine. `root` is `/`, except in tests.
pub(crate) async fn look(node: &str, root: &Path, run_dir: &Path) -> Machine {
    let node = node.to_owned();
    if let Ok(contents) = fs::read_to_string(run_dir.join(SUPPLIED)) {
        return supplied(node, &contents);
    }
    let read = |path: &str| {
        let text = fs::read_to_string(root.join(path)).unwrap_or_default();
        text.trim().to_owned()
    };
    let has_controller = CONTROLLER.iter().any(|path| root.join(path).exists());
    let controller = match has_controller {
        true => own_controller().await.unwrap_or_default(),
        false => String::new(),
    };
    Machine {
        node,
        vendor: read("sys/class/dmi/id/sys_vendor"),
        product: read("sys/class/dmi/id/product_name"),
        is_virtual: transport::hardware::is_virtual_machine(root),
        has_controller,
        controller,
        is_rented: root.join(INSTALLER).exists() || read("etc/hosts").contains("Hetzner Online"),
        problem: String::new(),
    }
}

fn supplied(node: String, contents: &str) -> Machine {
    let value = |wanted: &str| {
        let mut pairs = contents.lines().filter_map(|line| line.split_once('='));
        let found = pairs.find(|(name, _)| *name == wanted);
        found.map(|(_, value)| value.to_owned()).unwrap_or_default()
    };
    let controller = value("controller");
    Machine {
        node,
        vendor: value("vendor"),
        product: value("product"),
        is_virtual: value("virtual") == "1",
        has_controller: !controller.is_empty(),
        controller,
        is_rented: value("rented") == "1",
        problem: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_a_machine_is_stands_in_its_files() {
        let root = tempfile::TempDir::new().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let look = || look("n1", root.path(), Path::new("/nowhere"));
        assert_eq!(look().await.vendor, "");
        write("sys/class/dmi/id/sys_vendor", "QEMU\n");
        write("proc/cpuinfo", "flags : fpu hypervisor lahf_lm\n");
        write("etc/hosts", "### Hetzner Online GmbH installimage\n");
        let seen = look().await;
        assert_eq!(seen.vendor, "QEMU");
        assert!(seen.is_virtual && seen.is_rented && !seen.has_controller);
        write("sys/firmware/dmi/entries/38-0/raw", "");
        assert!(look().await.has_controller);

        let seen = supplied("n1".into(), "vendor=A lab\ncontroller=192.0.2.101\n");
        assert!(seen.has_controller && !seen.is_virtual);
        assert_eq!((&*seen.vendor, &*seen.controller), ("A lab", "192.0.2.101"));
    }
}
