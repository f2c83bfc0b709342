//! The disk from which the guests in qemu boot: Debian 12 with servers and agents, but without Systole. It is kept for the next run.

use super::{
    Result, debian, folder,
    network::{self, NAMES},
    process::{announced, output, tied},
};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tests::debian::root::put;

const BRIEF: Duration = Duration::from_secs(10 * 60);

/// Runs in the new root.
const INSTALL: &str = "\
add linux-image-amd64 zstd udev kmod openssh-server ipvsadm drbd-utils dovecot-lmtpd dovecot-pop3d sbd sg3-utils open-iscsi \
  targetcli-fb nftables
systemctl enable systemd-networkd systemd-networkd-wait-online
systemctl disable dovecot ipvsadm open-iscsi iscsid rtslib-fb-targetctl
rm -f /var/lib/apt/lists/*_*
";

/// What is written before the packages are installed.
const FILES: [(&str, &str); 4] = [
    ("etc/fstab", "/dev/vda / ext4 defaults 0 1\n"),
    (
        "etc/initramfs-tools/conf.d/small",
        "MODULES=list\nCOMPRESS=zstd\nRESUME=none\n",
    ),
    (
        "etc/initramfs-tools/modules",
        "virtio_pci\nvirtio_blk\next4\ncrc32c_generic\n",
    ),
    // A session of logind for each command would take seconds.
    ("etc/ssh/sshd_config.d/quick.conf", "UsePAM no\n"),
];

#[derive(Clone)]
pub(super) struct Image(PathBuf);

impl Image {
    /// Makes the image, unless it was made in the same way before.
    pub(super) fn get() -> Result<Self> {
        let image = Self(folder().join("image"));
        let recipe = format!("{INSTALL}{:?}", files());
        debian::keep(&image.0, &recipe, || image.make())?;
        Ok(image)
    }

    pub(super) fn disk(&self) -> PathBuf {
        self.0.join("disk")
    }

    pub(super) fn kernel(&self) -> PathBuf {
        self.0.join("vmlinux")
    }

    pub(super) fn initrd(&self) -> PathBuf {
        self.0.join("initrd.img")
    }

    /// The private key with which root logs in.
    pub(super) fn key(&self) -> PathBuf {
        self.0.join("key")
    }

    fn make(&self) -> Result {
        let root = self.0.join("root");
        debian::install(&root, &files(), INSTALL)?;
        let mut keygen = tied("ssh-keygen");
        keygen.args(["-t", "ed25519", "-N", "", "-f"]);
        output(keygen.arg(self.key()), BRIEF)?;
        let public = fs::read_to_string(self.key().with_extension("pub"))?;
        put(&root.join("root/.ssh/authorized_keys"), &public)?;
        unpack_kernel(&root.join("vmlinuz"), &self.kernel())?;
        fs::copy(root.join("initrd.img"), self.initrd())?;
        let mut pack = tied("mke2fs");
        pack.args(["-q", "-t", "ext4", "-d"]).arg(&root);
        announced(pack.arg(self.disk()).arg("3G"), "make the disk", BRIEF)?;
        Ok(fs::remove_dir_all(root)?)
    }
}

/// qemu can boot the bare kernel, which saves the emulated processor from unpacking it at every boot.
fn unpack_kernel(packed: &Path, bare: &Path) -> Result {
    const XZ: &[u8] = b"\xfd7zXZ\0";
    let (bytes, stream) = (fs::read(packed)?, bare.with_extension("xz"));
    let start = bytes.windows(XZ.len()).position(|bytes| bytes == XZ);
    fs::write(
        &stream,
        &bytes[start.ok_or("the kernel is not packed with xz")?..],
    )?;
    output(tied("unxz").arg("--single-stream").arg(stream), BRIEF).map(drop)
}

/// A guest gets its name from the kernel's command line, and its address by that name.
fn files() -> Vec<(String, String)> {
    let mut files = FILES
        .map(|(path, text)| (path.into(), text.into()))
        .to_vec();
    let mut hosts = "127.0.0.1 localhost\n".to_owned();
    for (name, number) in NAMES.into_iter().zip(1..) {
        let address = network::address(number);
        hosts.push_str(&format!("{address} {name}\n"));
        files.push((
            format!("etc/systemd/network/{name}.network"),
            format!(
                "[Match]\nHost={name}\nName=eth0\n[Network]\nAddress={address}/24\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n"
            ),
        ));
    }
    files.push(("etc/hosts".into(), hosts));
    files
}
