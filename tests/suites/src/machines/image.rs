//! The disk from which all guests boot: Debian 12 with servers and agents, but without Systole. It is kept for the next run.

use super::{
    Result, folder,
    network::{self, NAMES},
    process::{announced, enclosed, output, tied},
};
use std::{
    env, fs,
    path::{Path, PathBuf},
    time::Duration,
};

const DOWNLOAD: Duration = Duration::from_secs(30 * 60);
const BRIEF: Duration = Duration::from_secs(10 * 60);

/// Runs in the new root. It disables what the cluster starts, and what would only slow down a boot. Pacemaker's packages
/// are left in `/root/pacemaker`, with their libraries installed.
const INSTALL: &str = "\
export DEBIAN_FRONTEND=noninteractive
chmod +x /usr/sbin/policy-rc.d
eatmydata apt-get install -y --no-install-recommends linux-image-amd64 zstd systemd systemd-sysv udev dbus kmod \
  iproute2 iputils-ping iputils-arping procps psmisc curl openssh-server resource-agents ipmitool ipvsadm drbd-utils \
  nginx-light dovecot-lmtpd dovecot-pop3d sbd fence-agents sg3-utils open-iscsi targetcli-fb nftables pcs redis-server
old='corosync pacemaker pacemaker-cli-utils pacemaker-common'
eatmydata apt-get install -y --no-install-recommends $old
mkdir /root/pacemaker
(cd /root/pacemaker && apt-get download $old)
dpkg --purge --force-depends $old
apt-get clean
systemctl enable systemd-networkd systemd-networkd-wait-online
systemctl disable nginx dovecot ipvsadm logd open-iscsi iscsid rtslib-fb-targetctl pcsd pcsd-ruby redis-server
systemctl mask timers.target getty.target e2scrub_reap.service
rm -f /usr/sbin/policy-rc.d /var/lib/apt/lists/*_* /etc/hostname /etc/resolv.conf
: >/etc/machine-id
";

/// What is written before the packages are installed.
const FILES: [(&str, &str); 5] = [
    ("usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n"),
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
        let (stamp, recipe) = (image.0.join("recipe"), format!("{INSTALL}{:?}", files()));
        if !fs::read_to_string(&stamp).is_ok_and(|known| known == recipe) {
            println!("Downloading Debian 12 into {}", image.0.display());
            image.make()?;
            fs::write(stamp, recipe)?;
        }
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
        if self.0.exists() {
            fs::remove_dir_all(&self.0)?;
        }
        let root = self.0.join("root");
        fs::create_dir_all(&root)?;
        install_debian(&root)?;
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

fn install_debian(root: &Path) -> Result {
    let mut base = enclosed("debootstrap");
    base.args(["--variant=minbase", "--include=eatmydata", "bookworm"]);
    base.arg(root).args(env::var_os("MIRROR"));
    announced(&mut base, "download Debian", DOWNLOAD)?;
    for (path, text) in files() {
        put(&root.join(path), &text)?;
    }
    let mut rest = enclosed("chroot");
    rest.arg(root).args(["sh", "-ec", INSTALL]);
    announced(&mut rest, "install the guests' packages", DOWNLOAD)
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

fn put(file: &Path, text: &str) -> Result {
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    Ok(fs::write(file, text)?)
}
