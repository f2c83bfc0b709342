#!/bin/bash
# One boot of a host with systemd as its first process, inside a node of a lab. Exit code 129: reboot; 130: power off
# (from the signals by which the kernel informs the parent of a process namespace).
#
# If /run/lab/debian leads to the root of a Debian, the host has that below a layer of its own. Otherwise it keeps its own /etc and
# /var across boots, and /usr is the machine's, with our package on top.
set -eu
name=$(uname -n) own=/run/node/host pkg=/run/lab/pkg
if [ "${1:-}" != inside ]; then
	# A separate control group, which systemd uses as the root. It lies below the test's, which counts the processor time.
	groups=$(mktemp -d)
	mount -t cgroup2 cgroup2 "$groups"
	group=$groups$(sed -n 's/^0:://p' /proc/self/cgroup)/$(cat /run/lab/groups)-$name
	[ ! -d "$group" ] || find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || true
	mkdir -p "$group"
	echo $$ >"$group/cgroup.procs"
	umount "$groups"
	echo $$ >/run/host.pid
	exec unshare --mount --uts --ipc --cgroup --pid --fork --kill-child "$0" inside
fi

root=$own/root
mkdir -p "$root"
if [ -e /run/lab/debian ]; then
	mount -t overlay -o "lowerdir=/run/lab/debian,upperdir=$own/layer,workdir=$own/work" overlay "$root"
else
	mount -t tmpfs -o mode=755 root "$root"
	mkdir -p "$root"/{usr,etc,var,proc,sys,dev,run/lab,tmp,root,srv,old}
	for link in bin sbin lib lib64; do [ ! -e "/usr/$link" ] || ln -s "usr/$link" "$root/$link"; done
	# Files written by an upgrade last until the next boot.
	mkdir "$root/old/upper" "$root/old/work"
	mount -t overlay -o "lowerdir=$pkg:/usr,upperdir=$root/old/upper,workdir=$root/old/work" overlay "$root/usr"
	mount --bind "$own/etc" "$root/etc"
	mount --bind "$own/var" "$root/var"
fi
mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 run "$root/run"
mkdir "$root/run/lab"
mount --bind /run/lab "$root/run/lab"
mount -t tmpfs -o mode=1777 tmp "$root/tmp"
mount -t tmpfs -o mode=755 dev "$root/dev"
for device in null zero full random urandom tty; do
	touch "$root/dev/$device"
	mount --bind "/dev/$device" "$root/dev/$device"
done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
ln -s /proc/self/fd "$root/dev/fd"
mount -t tmpfs -o mode=1777 shm "$root/dev/shm"
# This host must not change settings of the machine's kernel.
mount --bind "$root/proc/sys" "$root/proc/sys"
mount -o remount,bind,ro "$root/proc/sys"
cat /proc/sys/kernel/random/uuid >"$root/run/boot_id"
mount --bind "$root/run/boot_id" "$root/proc/sys/kernel/random/boot_id"
cd "$root"
mkdir -p run/before
pivot_root . run/before
umount -l /run/before
exec env -i container=lab PATH=/usr/sbin:/usr/bin /usr/lib/systemd/systemd --log-target=console --show-status=no
