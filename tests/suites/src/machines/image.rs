//! The disk from which the guests in qemu boot: Debian with servers and agents, but without Systole. It is kept for the next run.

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

/// What an image has, and the disks that its guests share.
pub(super) struct Recipe {
    folder: &'static str,
    /// The code name of Debian's release.
    release: &'static str,
    /// Runs in the new root.
    install: &'static str,
    /// The serial numbers of the disks that all machines share.
    pub(super) shared_disks: [&'static str; 3],
    pub(super) shared_bytes: u64,
    /// Whether commands share one connection of ssh, which saves a second each. A guest that resets itself would leave it hanging.
    pub(super) keeps_connection: bool,
}

pub(super) const SERVERS: Recipe = Recipe {
    folder: "image",
    release: debian::BOOKWORM,
    install: "\
add linux-image-amd64 zstd udev kmod openssh-server ipvsadm drbd-utils dovecot-lmtpd dovecot-pop3d sbd sg3-utils open-iscsi \
  targetcli-fb nftables
systemctl enable systemd-networkd systemd-networkd-wait-online
systemctl disable dovecot ipvsadm open-iscsi iscsid rtslib-fb-targetctl
rm -f /var/lib/apt/lists/*_*
",
    shared_disks: ["shared1", "shared2", "shared3"],
    shared_bytes: 1 << 20,
    keeps_connection: false,
};

/// The users of the lock manager. The only repository has Debian's Pacemaker and dlm_controld, whose libraries are already installed.
pub(super) const LOCK_USERS: Recipe = Recipe {
    folder: "image-locks",
    release: debian::BOOKWORM,
    install: "\
old='corosync pacemaker pacemaker-cli-utils pacemaker-common dlm-controld'
add linux-image-amd64 zstd udev kmod openssh-server nftables wireguard-tools gfs2-utils lvm2-lockd ocfs2-tools apt-utils $old
dpkg --purge --force-depends $old
mkdir /srv/packages
cd /srv/packages
apt-get download $old
apt-ftparchive packages . >Packages
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
apt-get update
systemctl enable systemd-networkd systemd-networkd-wait-online
systemctl disable lvmlockd lvmlocks lvm2-monitor blk-availability o2cb ocfs2
",
    shared_disks: ["gfs2", "lvm", "ocfs2"],
    shared_bytes: 256 << 20,
    keeps_connection: true,
};

/// Applications that keep files, as their packages install them.
pub(super) const APPLICATIONS: Recipe = Recipe {
    folder: "image-applications",
    release: debian::BOOKWORM,
    install: "\
add linux-image-amd64 zstd udev kmod openssh-server nftables drbd-utils wireguard-tools lvm2 rsync e2fsprogs openssl acl attr fio \
  mariadb-server mariadb-backup php-fpm php-mysql php-cli wordpress dovecot-lmtpd dovecot-pop3d dnsmasq busybox cups cups-client pdns-server pdns-backend-sqlite3 sqlite3
systemctl enable systemd-networkd systemd-networkd-wait-online
systemctl disable mariadb dovecot dnsmasq cups pdns lvm2-monitor blk-availability $(cd /lib/systemd/system; echo php*-fpm.service)
# On an emulated processor, these would add seconds to every reload of systemd.
find /lib/systemd/system-generators -type f ! -name '*fstab*' ! -name '*debug*' -delete
rm -f /var/lib/apt/lists/*_*
",
    shared_disks: ["shared1", "shared2", "shared3"],
    shared_bytes: 1 << 20,
    keeps_connection: true,
};

/// The same on Debian 13.
pub(super) const APPLICATIONS_13: Recipe = Recipe {
    folder: "image-applications-13",
    release: "trixie",
    ..APPLICATIONS
};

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
pub(super) struct Image {
    dir: PathBuf,
    pub(super) recipe: &'static Recipe,
}

impl Image {
    /// Makes the image, unless it was made in the same way before.
    pub(super) fn get(recipe: &'static Recipe) -> Result<Self> {
        let dir = folder().join(recipe.folder);
        let image = Self { dir, recipe };
        let steps = format!("{}{:?}", recipe.install, files());
        debian::keep(&image.dir, &steps, || image.make())?;
        Ok(image)
    }

    pub(super) fn disk(&self) -> PathBuf {
        self.dir.join("disk")
    }

    pub(super) fn kernel(&self) -> PathBuf {
        self.dir.join("vmlinux")
    }

    pub(super) fn initrd(&self) -> PathBuf {
        self.dir.join("initrd.img")
    }

    /// The private key with which root logs in.
    pub(super) fn key(&self) -> PathBuf {
        self.dir.join("key")
    }

    fn make(&self) -> Result {
        let root = self.dir.join("root");
        debian::install(&root, self.recipe.release, &files(), self.recipe.install)?;
        let mut keygen = tied("ssh-keygen");
        keygen.args(["-t", "ed25519", "-N", "", "-f"]);
        output(keygen.arg(self.key()), BRIEF)?;
        let public = fs::read_to_string(self.key().with_extension("pub"))?;
        put(&root.join("root/.ssh/authorized_keys"), &public)?;
        unpack_kernel(&root.join("vmlinuz"), &self.kernel())?;
        fs::copy(root.join("initrd.img"), self.initrd())?;
        let mut pack = tied("mke2fs");
        pack.args(["-q", "-t", "ext4", "-d"]).arg(&root);
        announced(pack.arg(self.disk()).arg("5G"), "make the disk", BRIEF)?;
        Ok(fs::remove_dir_all(root)?)
    }
}

/// qemu can boot the bare kernel, which saves the emulated processor from unpacking it at every boot.
fn unpack_kernel(packed: &Path, bare: &Path) -> Result {
    /// How a stream begins, and the command that unpacks it. Debian 12 uses the first, and Debian 13 the second.
    const PACKERS: [(&[u8], &str); 2] = [
        (b"\xfd7zXZ\0\0", "xz --decompress --single-stream"),
        (b"\x28\xb5\x2f\xfd", "zstd --decompress"),
    ];
    let (bytes, stream) = (fs::read(packed)?, bare.with_extension("packed"));
    let found = PACKERS.iter().filter_map(|(magic, command)| {
        let start = bytes.windows(magic.len()).position(|bytes| bytes == *magic);
        Some((start?, command))
    });
    let (start, command) = found
        .min()
        .ok_or("the kernel is packed with neither xz nor zstd")?;
    fs::write(&stream, &bytes[start..])?;
    // zstd complains of the bytes that follow its stream.
    let script = format!("{command} <\"$0\" >\"$1\"; test -s \"$1\"");
    output(
        tied("sh").args(["-c", &script]).args([&stream, bare]),
        BRIEF,
    )
    .map(drop)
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
