#!/bin/bash
# installed.sh DIST COMMAND…: completes an installation after the tests' `world` has put the programs into /usr/sbin.
# Adds the files of `xtask dist` for /usr/lib/pacemaker and /usr/share/pacemaker, and the links of tmpfiles.d.
set -eu
dist=$1
shift
for part in lib/pacemaker share/pacemaker; do
	mkdir -p "/usr/$part"
	mount --bind "$dist/$part" "/usr/$part"
done
systemd-tmpfiles --create "$dist"/lib/tmpfiles.d/*.conf
# The daemon of a lab keeps no copies here. Corosync's package may have left its example.
ln -sf /var/lib/systole/corosync.conf /etc/corosync/corosync.conf
ln -sf /var/lib/systole/cib.xml /var/lib/pacemaker/cib/cib.xml
# Without systemd's journal, a node logs to a file. People and crmsh look for it here.
if [ -e /run/node/log/systole.log ]; then
	mount -t tmpfs log /var/log/pacemaker
	ln -s /run/node/log/systole.log /var/log/pacemaker/pacemaker.log
fi
# crmsh keeps reports and errors of earlier runs, also of those with other clusters.
for kept in /var/cache/crm /var/log/crmsh; do
	mkdir -p $kept
	mount -t tmpfs crmsh $kept
done
exec "$@"
