#!/bin/bash
# trial.sh: tests packages 1 and 2 of systole, which are in its directory. Prints a line for each check. The fresh Debian is
# kept for the next time. FORMAT is deb or rpm, SUITE the release of Debian, and VERSION ours.
set -u
here=$(dirname "$(readlink -f "$0")")
if [ "${1:-}" != inside ]; then
	if [ ! -e "$here/base.ready" ]; then
		rm -rf "$here/base"
		debootstrap --variant=minbase --include=systemd,dbus,iproute2,procps "$SUITE" "$here/base" \
			"${MIRROR:-http://deb.debian.org/debian}" || exit
		# Download the other packages now, because there is no network later.
		chroot "$here/base" apt-get -y --no-install-recommends --download-only install \
			crmsh pcs resource-agents pacemaker-resource-agents resource-agents-paf rpm || exit
		touch "$here/base.ready"
	fi
	exec unshare --mount --pid --fork --kill-child --mount-proc --net --uts --ipc "$0" inside
fi
hostname one
ip link set lo up
ip address add 192.0.2.1/24 dev lo
root=$here/root

# fresh: restores the original Debian, in a separate layer.
fresh() {
	umount -R "$root" 2>/dev/null
	rm -rf "$here/layer"
	mkdir -p "$root" "$here/layer/up" "$here/layer/work"
	mount -t overlay -o "lowerdir=$here/base,upperdir=$here/layer/up,workdir=$here/layer/work" overlay "$root"
	mount -t proc proc "$root/proc"
	mount --rbind /dev "$root/dev"
	mount -t tmpfs run "$root/run"
	# crmsh 5 leaves a node out of its history unless it can ping it by name.
	echo "192.0.2.1 one" >>"$root/etc/hosts"
	mkdir -p "$root/deb"
	cp "$here"/*."$FORMAT" "$root/deb"
}
inside() {
	chroot "$root" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}
# t WHAT COMMAND…: checks that a command succeeds within five minutes, and prints its last output if not.
t() {
	local what=$1 said
	shift
	if said=$(timeout 300 bash -c '"$@"' - "$@" 2>&1); then echo "ok $what"; else echo "FAIL $what: $(tail -n 3 <<<"$said" | tr '\n' ' ')"; fi
}
until_true() {
	for _ in $(seq 100); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 0.2
	done
	"$@"
}
packages() { inside apt-get -y --no-install-recommends "$@"; }
served() { inside python3 -c 'import urllib.request; urllib.request.urlopen("http://192.0.2.1:8000/", timeout=1)'; }
# add REVISION [DEBIAN'S PACKAGES…]: installs our package, or upgrades to it. erase: removes it.
beside='crmsh pcs resource-agents pacemaker-resource-agents resource-agents-paf'
if [ "$FORMAT" = deb ]; then
	add() { packages install "/deb/$(basename "$root"/deb/systole_"$VERSION-$1"_*.deb)" "${@:2}"; }
	erase() { packages remove systole; }
	stand_in() { packages install corosync pacemaker; }
else
	# Debian's crmsh would bring Pacemaker, because apt does not know what rpm has installed.
	beside='pcs resource-agents'
	add() { packages install "${@:2}" && inside rpm --upgrade --nodeps "/deb/systole-$VERSION-$1.$(uname -m).rpm"; }
	erase() { inside sh -c 'rpm --erase systole $(rpm --query --whatrequires systole | grep -v "^no package")'; }
	stand_in() { inside sh -c "rpm --upgrade /deb/systole-$VERSION-1.as-*.rpm"; }
fi
# with FORMAT COMMAND…: runs a command only in the trial of that format.
with() { [ "$FORMAT" != "$1" ] || "${@:2}"; }
export root
export -f inside packages served until_true add erase stand_in

fresh
with rpm t "rpm is there" packages install rpm
t "installs with $beside" add 1 $beside
with deb t "dpkg finds nothing wrong" inside sh -c 'test -z "$(dpkg --audit)"'
with rpm t "rpm finds nothing wrong" inside rpm --verify --nodeps systole
t "no other Pacemaker" inside sh -c '! dpkg -s pacemaker-cli-utils corosync 2>/dev/null | grep -q "ok installed"'
with deb t "crm" inside crm --version
t "pcs" inside pcs --version
t "users" inside id hacluster
t "starts when the host boots" inside systemctl is-enabled systole
t "answers to pacemaker.service and corosync.service" inside systemctl cat pacemaker corosync
t "man pages" inside sh -c 'ls /usr/share/man/man8/systole-cluster-init.8* /usr/share/man/man8/crm_mon.8*'
t "completions" inside bash -c '. /usr/share/bash-completion/completions/crm_resource && complete -p crm_resource'

t "makes a cluster" inside systole cluster init --name shop --node one --address 192.0.2.1
t "starts" inside systole cluster start
t "a user in haclient sees it" until_true inside setpriv --reuid nobody --regid haclient --clear-groups crm_mon -1
t "but no key" inside sh -c '! setpriv --reuid nobody --regid haclient --clear-groups grep -rs "PRIVATE KEY" /etc/systole | grep .'
cat >"$root/web.crm" <<'X'
property stonith-enabled=false
primitive web ocf:heartbeat:anything params binfile=/usr/bin/python3 cmdline_options="-m http.server 8000 --directory /etc/systole" op monitor interval=2s timeout=20s
X
with deb t "crm configure load update" inside crm configure load update /web.crm
t "pcs property set" inside pcs property set stonith-enabled=false
with rpm t "pcs resource create" inside pcs resource create web ocf:heartbeat:anything binfile=/usr/bin/python3 \
	cmdline_options="-m http.server 8000 --directory /etc/systole" op monitor interval=2s timeout=20s
t "pcs creates a resource with an agent of Pacemaker" inside pcs resource create dummy ocf:pacemaker:Dummy --wait=60
t "pcs constraint" inside pcs constraint order web then dummy
t "pcs status" inside sh -c 'pcs status | grep "dummy.*Started one"'
t "pcs config" inside sh -c 'pcs config | grep "Resource: dummy"'
t "pcs resource delete" inside pcs resource delete dummy
with deb t "crm status" inside sh -c 'crm status | grep "web.*Started one"'
cat >"$root/ask.py" <<'X'
import os, time, urllib.request
asked = lost = 0
while not os.path.exists("/run/enough"):
    asked += 1
    try:
        urllib.request.urlopen("http://192.0.2.1:8000/", timeout=1).read()
    except OSError:
        lost += 1
    time.sleep(0.01)
print(asked, lost)
X
t "a service runs" until_true served
t "service add" inside systole service add tick --every 1s --command "touch /run/ticked" --yes
t "that service works" until_true test -e "$root/run/ticked"
t "pcs config backup holds the configuration" until_true inside sh -c 'pcs config backup | python3 -c "import sys, tarfile; tar = tarfile.open(fileobj=sys.stdin.buffer, mode=\"r|bz2\"); sys.exit(not any(f.name == \"cib.xml\" and f.isfile() for f in tar))"'
before=$(inside crm_resource --locate -r web; pgrep -f http.server)
inside python3 /ask.py >"$root/asked" &
asking=$!
t "stays when Pacemaker is asked for" stand_in
t "upgrades" add 2
t "it still starts when the host boots" inside systemctl is-enabled systole
t "the new daemons run" until_true inside sh -c '! ls -l /proc/$(cat /run/systole/crmd.lock)/exe | grep deleted'
sleep 3
touch "$root/run/enough"
wait $asking
read -r asked lost <"$root/asked"
t "no request of $asked is lost by the upgrade" test "$lost" = 0 -a "$asked" -gt 50
t "the service was not touched" test "$before" = "$(inside crm_resource --locate -r web; pgrep -f http.server)"
# crmsh 5 reads the journal instead of our log file, and a system that has not booted has none.
if [ "$SUITE" = bookworm ]; then
	with deb t "crm history peinputs" inside sh -c 'crm history peinputs | grep /one/pengine/pe-input-'
	# It collects a new report each time. That failed once in about a hundred times, for a reason that it did not print.
	with deb t "crm history transition" until_true inside sh -c 'crm history transition nograph | grep "Transition one:pe-input"'
fi
t "crm_simulate replays a decision" inside sh -c 'crm_simulate -S -x "$(ls -t /var/lib/pacemaker/pengine/pe-input-*.bz2 | tail -n 1)" | grep "execution date"'
inside sh -c 'umask 077; seq 100 >/etc/corosync/authkey; echo "# mine" >/etc/corosync/corosync.conf'
t "is removed" bash -c 'erase >"$root/removal" 2>&1'
with deb t "and says truly what stops" sh -c 'grep -q "stopping the cluster" "$root/removal" && ! grep "stops nothing" "$root/removal"'
t "but not a node list that somebody has written" grep -q mine "$root/etc/corosync/corosync.conf"
t "nothing of it runs" sh -c '! pgrep -x systole && ! pgrep -f "[h]ttp.server"'

fresh
with rpm t "rpm is there again" packages install rpm
files() { (cd "$root" && find etc usr var run -xdev \( -path var/cache -o -path var/lib/apt -o -path var/lib/dpkg -o -path var/lib/rpm -o -path var/log/apt \) -prune -o -print | sort); }
files >"$here/before"
t "installs alone" add 1
t "the demo runs" inside systole demo
inside systole cluster init --name shop --node one --address 192.0.2.1 >/dev/null
t "is removed again" erase
kept='^(etc/systole|var/lib/systole|var/log/systole|etc/needrestart|var/log/dpkg.log|etc/(passwd|group|shadow|gshadow)-)'
files | comm -13 "$here/before" - | grep -vE "$kept" >"$here/left"
t "leaves nothing but its configuration ($(tr '\n' ' ' <"$here/left"))" test ! -s "$here/left"
with deb t "is purged" packages purge systole
with deb t "then that is gone, too" inside sh -c '! ls -d /etc/systole /var/lib/systole /var/log/systole /etc/needrestart 2>/dev/null'
umount -R "$root"
rm -rf "$here/layer"
