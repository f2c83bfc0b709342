//! Detects whether this host is a virtual machine. Only x86 processors have a `hypervisor` flag for that, so the firmware's data (DMI, ACPI
//! and the device tree) is examined too.

use std::{fs, path::Path};

/// Paths, relative to `/`, that exist only in a virtual machine. They come from Xen, from the hypervisor entry in the device tree, and from
/// QEMU's firmware configuration device.
const PATHS_ONLY_IN_VMS: [&str; 4] = [
    "sys/hypervisor/type",
    "sys/firmware/devicetree/base/hypervisor",
    "sys/firmware/qemu_fw_cfg",
    "sys/bus/acpi/devices/QEMU0002:00",
];

/// A machine is virtual if its DMI vendor name or product name starts with one of these strings.
const HYPERVISOR_DMI_PREFIXES: [&str; 15] = [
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

/// Prefixes of the DMI vendor or product names of cloud providers. These providers use the same names for their bare-metal machines, so a
/// match alone does not prove that the machine is virtual.
const CLOUD_PROVIDER_DMI_PREFIXES: [&str; 3] =
    ["Alibaba Cloud", "Amazon EC2", "Google Compute Engine"];

/// A machine is virtual if an entry of the `compatible` property at the root of its device tree starts with one of these strings.
const VM_DEVICE_TREE_PREFIXES: [&str; 4] = ["linux,dummy-virt", "qemu,", "riscv-virtio", "xen,"];

/// The byte offset and the bit mask of the "virtual machine" flag in the SMBIOS structure "BIOS Information".
const SMBIOS_VM_FLAG_OFFSET_AND_MASK: (usize, u8) = (0x13, 1 << 4);

/// Returns whether this host is a virtual machine. `root` is the directory that contains `proc` and `sys`: it is `/`, except in tests.
#[must_use]
pub fn is_virtual_machine(root: &Path) -> bool {
    let bytes = |path: &str| fs::read(root.join(path)).unwrap_or_default();
    let text = |path: &str| String::from_utf8_lossy(&bytes(path)).into_owned();
    let processors = text("proc/cpuinfo");
    let is_x86 = processors.lines().any(|line| line.starts_with("flags"));
    let names = ["sys_vendor", "product_name"].map(|it| text(&format!("sys/class/dmi/id/{it}")));
    let is_named = |known: &[&str]| names.iter().any(|name| starts_with_any(name, known));
    let is_metal = names.iter().any(|name| name.contains("metal"));
    let boards = text("sys/firmware/devicetree/base/compatible");
    processors.split_whitespace().any(|it| it == "hypervisor")
        || PATHS_ONLY_IN_VMS
            .iter()
            .any(|path| root.join(path).exists())
        || is_named(&HYPERVISOR_DMI_PREFIXES)
        || is_named(&CLOUD_PROVIDER_DMI_PREFIXES) && !is_x86 && !is_metal
        || boards
            .split('\0')
            .any(|it| starts_with_any(it, &VM_DEVICE_TREE_PREFIXES))
        || !is_x86 && has_smbios_vm_flag(&bytes("sys/firmware/dmi/entries/0-0/raw"))
}

fn starts_with_any(text: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|it| text.starts_with(it))
}

/// Returns whether a raw SMBIOS structure "BIOS Information" has the "virtual machine" flag set. The structure's length, in its second
/// byte, is checked first: an older structure ends before the flag, and has unrelated text at that offset.
fn has_smbios_vm_flag(structure: &[u8]) -> bool {
    let (at, bit) = SMBIOS_VM_FLAG_OFFSET_AND_MASK;
    let is_long_enough = structure.get(1).is_some_and(|it| usize::from(*it) > at);
    is_long_enough && structure.get(at).is_some_and(|it| it & bit != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARM_CPUINFO: &str =
        "processor : 0\nFeatures : fp asimd evtstrm aes\nCPU implementer : 0x41\n";
    const X86_CPUINFO: &str = "processor : 0\nflags : fpu vme lahf_lm\n";
    const DMI_VENDOR_PATH: &str = "sys/class/dmi/id/sys_vendor";
    const DMI_PRODUCT_PATH: &str = "sys/class/dmi/id/product_name";
    const DEVICE_TREE_COMPATIBLE_PATH: &str = "sys/firmware/devicetree/base/compatible";
    const SMBIOS_BIOS_INFO_PATH: &str = "sys/firmware/dmi/entries/0-0/raw";

    fn is_virtual(processor: &str, files: &[(&str, &str)]) -> bool {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files.iter().chain(&[("proc/cpuinfo", processor)]) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        is_virtual_machine(root.path())
    }

    fn fake_smbios_bios_info(length: char, flags: char) -> String {
        format!("\0{length}{}{flags}\0\0\0\0", "\0".repeat(17))
    }

    #[test]
    fn an_arm_guest_is_recognised_by_its_firmware() {
        for files in [
            &[(DEVICE_TREE_COMPATIBLE_PATH, "linux,dummy-virt\0")][..],
            &[
                (DMI_VENDOR_PATH, "QEMU\n"),
                (DMI_PRODUCT_PATH, "QEMU Virtual Machine\n"),
            ],
            &[
                (DMI_VENDOR_PATH, "Hetzner\n"),
                (DMI_PRODUCT_PATH, "vServer\n"),
            ],
            &[
                (DMI_VENDOR_PATH, "Microsoft Corporation\n"),
                (DMI_PRODUCT_PATH, "Virtual Machine\n"),
            ],
            &[
                (DMI_VENDOR_PATH, "Amazon EC2\n"),
                (DMI_PRODUCT_PATH, "m7g.large\n"),
            ],
            &[("sys/bus/acpi/devices/QEMU0002:00/hid", "QEMU0002\n")],
            &[
                (DMI_VENDOR_PATH, "A provider\n"),
                (
                    SMBIOS_BIOS_INFO_PATH,
                    &fake_smbios_bios_info('\x18', '\x1c'),
                ),
            ],
        ] {
            assert!(is_virtual(ARM_CPUINFO, files), "{files:?}");
        }
    }

    #[test]
    fn an_x86_guest_is_recognised_also_if_it_hides_its_flag() {
        assert!(is_virtual("flags : fpu hypervisor\n", &[]));
        assert!(is_virtual(X86_CPUINFO, &[(DMI_VENDOR_PATH, "QEMU\n")]));
    }

    #[test]
    fn real_machines_are_not_taken_for_guests() {
        for (processor, files) in [
            (
                ARM_CPUINFO,
                &[(
                    DEVICE_TREE_COMPATIBLE_PATH,
                    "raspberrypi,5-model-b\0brcm,bcm2712\0",
                )][..],
            ),
            (
                ARM_CPUINFO,
                &[
                    (DMI_VENDOR_PATH, "GIGABYTE\n"),
                    (
                        SMBIOS_BIOS_INFO_PATH,
                        &fake_smbios_bios_info('\x18', '\x0c'),
                    ),
                ],
            ),
            (
                ARM_CPUINFO,
                &[(SMBIOS_BIOS_INFO_PATH, &fake_smbios_bios_info('\x12', 'x'))],
            ),
            (
                ARM_CPUINFO,
                &[
                    (DMI_VENDOR_PATH, "Amazon EC2\n"),
                    (DMI_PRODUCT_PATH, "m7g.metal\n"),
                ],
            ),
            (
                X86_CPUINFO,
                &[(DMI_PRODUCT_PATH, "Google Compute Engine\n")],
            ),
            (
                X86_CPUINFO,
                &[
                    (DMI_VENDOR_PATH, "Microsoft Corporation\n"),
                    (DMI_PRODUCT_PATH, "Surface Pro\n"),
                ],
            ),
        ] {
            assert!(!is_virtual(processor, files), "{files:?}");
        }
    }
}
