#!/bin/bash
# Runs Debian's Corosync and Pacemaker on a node of a lab, as a service of the node's first process.
# SIGTERM stops them cleanly, as 'systemctl stop corosync' does. The exit code is then 0, so they are not restarted.
own=/run/node/peer
# The configuration is on the same disk as ours would be.
data=/run/node/root/var/pacemaker
if ! [ -e /run/peer ]; then
	mkdir -p /run/peer /run/crm "$data"/{cib,pengine,cores,blackbox} "$own"/{corosync,log/{pacemaker,corosync},etc}
	cp /run/lab/peer/corosync.conf "$own/etc/"
	# First start: do not wait twenty seconds for nodes that are already there.
	[ -e "$data/cib/cib.xml" ] || cp /run/lab/peer/cib.xml "$data/cib/"
	chown -R hacluster:haclient /run/crm "$data" "$own/log/pacemaker"
	chmod 750 "$data"/*
	# A Pacemaker that panics must not reset the machine that carries the lab.
	[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
	mount -t tmpfs -o mode=1777 shm /dev/shm
	mount --bind "$data" /var/lib/pacemaker
	mount --bind "$own/corosync" /var/lib/corosync
	mount --bind "$own/log" /var/log
	mount --bind "$own/etc" /etc/corosync
	# The machine's own folders, with one additional file in each.
	for at in /usr/sbin /usr/lib/ocf/resource.d; do
		real=/run/peer/real$at with=/run/peer/with$at
		mkdir -p "$real" "$with"
		mount --bind "$at" "$real"
		cp -as "$real/." "$with/"
		cp -a "/run/lab/peer/add$at/." "$with/"
		mount --bind "$with" "$at"
	done
fi
cd /
# Otherwise the daemons, and with them the agents, would ignore SIGINT and SIGQUIT.
set -m
clean=(env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8)
"${clean[@]}" corosync -f >/var/log/corosync/said 2>&1 &
corosync=$!
until corosync-cmapctl -g totem.cluster_name >/dev/null 2>&1; do
	kill -0 $corosync || exit 1
	sleep 0.1
done
"${clean[@]}" PCMK_logfile=/var/log/pacemaker/pacemaker.log pacemakerd -f >/var/log/pacemaker/said 2>&1 &
pacemaker=$!
trap 'stopping=1; kill $pacemaker' TERM
echo $$ >/run/peer/pid
while kill -0 $pacemaker 2>/dev/null; do wait $pacemaker; done
kill $corosync
wait $corosync
[ -n "$stopping" ]
