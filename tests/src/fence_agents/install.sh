#!/bin/bash
# Puts the agents in /run/lab/fence/sbin into /usr/sbin of this node of a lab, until it boots again.
set -e
[ -S /run/lab/fence.sock ]
[ ! -e /run/fence ] || exit 0
mkdir -p /run/fence/real /run/fence/with
mount --bind /usr/sbin /run/fence/real
cp -as /run/fence/real/. /run/fence/with/
cp -R --remove-destination /run/lab/fence/sbin/. /run/fence/with/
mount --bind /run/fence/with /usr/sbin
[ -e /run/lab/fence/services.py ] || exit 0
# It returns when it listens.
/run/lab/fence/services.py serve </dev/null >/run/fence/said 2>&1
