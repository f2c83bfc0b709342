//! Recognises a virtual machine. Only x86 has a flag of the processor for that, so the firmware is asked too.

use std::{fs, path::Path};

/// Paths that exist only in a guest: Xen's, a hypervisor's node in the device tree, and QEMU's device for its firmware.
const OF_GUESTS: [&str; 4] = [
    "sys/hypervisor/type",
    "sys/firmware/devicetree/base/hypervisor",
    "sys/firmware/qemu_fw_cfg",
    "sys/bus/acpi/devices/QEMU0002:00",
];

/// How the vendor or the product in the DMI tables begins on the machines of a hypervisor.
const HYPERVISORS: [&str; 15] = [
    "Apple Virtualization",
    "BHYVE",
    "Bochs",
    "Cloud Hypervisor",
    "KVM",
    "KubeVirt",
    "OpenStack",
    "Parallels",
    "QEMU",
    "VMware",
    "Virtual Machine",
    "VirtualBox",
    "Xen",
    "oVirt",
    "vServer",
];

/// The same for providers that also rent out real machines under these names.
const CLOUDS: [&str; 3] = ["Alibaba Cloud", "Amazon EC2", "Google Compute Engine"];

/// How an entry of `compatible` begins at the root of a guest's device tree.
const BOARDS: [&str; 4] = ["linux,dummy-virt", "qemu,", "riscv-virtio", "xen,"];

/// The byte of the SMBIOS structure "BIOS Information", and the bit in it, that says "virtual machine".
const SMBIOS_FLAG: (usize, u8) = (0x13, 1 << 4);

/// Returns whether the machine is virtual. `root` is `/`, except in tests.
#[must_use]
pub fn is_virtual_machine(root: &Path) -> bool {
    let bytes = |path: &str| fs::read(root.join(path)).unwrap_or_default();
    let text = |path: &str| String::from_utf8_lossy(&bytes(path)).into_owned();
    let processors = text("proc/cpuinfo");
    let is_x86 = processors.lines().any(|line| line.starts_with("flags"));
    let names = ["sys_vendor", "product_name"].map(|it| text(&format!("sys/class/dmi/id/{it}")));
    let is_named = |known: &[&str]| names.iter().any(|name| begins_with_any(name, known));
    let is_metal = names.iter().any(|name| name.contains("metal"));
    let boards = text("sys/firmware/devicetree/base/compatible");
    processors.split_whitespace().any(|it| it == "hypervisor")
        || OF_GUESTS.iter().any(|path| root.join(path).exists())
        || is_named(&HYPERVISORS)
        || is_named(&CLOUDS) && !is_x86 && !is_metal
        || boards.split('\0').any(|it| begins_with_any(it, &BOARDS))
        || !is_x86 && has_smbios_flag(&bytes("sys/firmware/dmi/entries/0-0/raw"))
}

fn begins_with_any(text: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|it| text.starts_with(it))
}

/// The second byte of a structure is its length. Texts follow a short one.
fn has_smbios_flag(structure: &[u8]) -> bool {
    let (at, bit) = SMBIOS_FLAG;
    let is_long_enough = structure.get(1).is_some_and(|it| usize::from(*it) > at);
    is_long_enough && structure.get(at).is_some_and(|it| it & bit != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARM: &str = "processor : 0\nFeatures : fp asimd evtstrm aes\nCPU implementer : 0x41\n";
    const X86: &str = "processor : 0\nflags : fpu vme lahf_lm\n";
    const VENDOR: &str = "sys/class/dmi/id/sys_vendor";
    const PRODUCT: &str = "sys/class/dmi/id/product_name";
    const BOARD: &str = "sys/firmware/devicetree/base/compatible";
    const BIOS: &str = "sys/firmware/dmi/entries/0-0/raw";

    fn is_virtual(processor: &str, files: &[(&str, &str)]) -> bool {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files.iter().chain(&[("proc/cpuinfo", processor)]) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        is_virtual_machine(root.path())
    }

    fn bios(length: char, flags: char) -> String {
        format!("\0{length}{}{flags}\0\0\0\0", "\0".repeat(17))
    }

    #[test]
    fn an_arm_guest_is_recognised_by_its_firmware() {
        for files in [
            &[(BOARD, "linux,dummy-virt\0")][..],
            &[(VENDOR, "QEMU\n"), (PRODUCT, "QEMU Virtual Machine\n")],
            &[(VENDOR, "Hetzner\n"), (PRODUCT, "vServer\n")],
            &[
                (VENDOR, "Microsoft Corporation\n"),
                (PRODUCT, "Virtual Machine\n"),
            ],
            &[(VENDOR, "Amazon EC2\n"), (PRODUCT, "m7g.large\n")],
            &[("sys/bus/acpi/devices/QEMU0002:00/hid", "QEMU0002\n")],
            &[(VENDOR, "A provider\n"), (BIOS, &bios('\x18', '\x1c'))],
        ] {
            assert!(is_virtual(ARM, files), "{files:?}");
        }
    }

    #[test]
    fn an_x86_guest_is_recognised_also_if_it_hides_its_flag() {
        assert!(is_virtual("flags : fpu hypervisor\n", &[]));
        assert!(is_virtual(X86, &[(VENDOR, "QEMU\n")]));
    }

    #[test]
    fn real_machines_are_not_taken_for_guests() {
        for (processor, files) in [
            (ARM, &[(BOARD, "raspberrypi,5-model-b\0brcm,bcm2712\0")][..]),
            (
                ARM,
                &[(VENDOR, "GIGABYTE\n"), (BIOS, &bios('\x18', '\x0c'))],
            ),
            (ARM, &[(BIOS, &bios('\x12', 'x'))]),
            (ARM, &[(VENDOR, "Amazon EC2\n"), (PRODUCT, "m7g.metal\n")]),
            (X86, &[(PRODUCT, "Google Compute Engine\n")]),
            (
                X86,
                &[
                    (VENDOR, "Microsoft Corporation\n"),
                    (PRODUCT, "Surface Pro\n"),
                ],
            ),
        ] {
            assert!(!is_virtual(processor, files), "{files:?}");
        }
    }
}
