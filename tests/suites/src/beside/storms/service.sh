#!/bin/bash
# The service of a storm. It only logs its starts and stops, in the format of the lab's events.
read -r node </proc/sys/kernel/hostname
state=/run/storm-$OCF_RESOURCE_INSTANCE
log() {
	printf '{"wall_ms":%s,"event":"%s","node":"%s","resource":"%s"}\n' \
		$((${EPOCHREALTIME/./} / 1000)) "$1" "$node" "$OCF_RESOURCE_INSTANCE" >>/run/lab/told/storm.jsonl
}
case $1 in
start)
	[ ! -e /run/disk-hangs ] || exit 1
	log start
	echo running >"$state" ;;
stop)
	[ -s "$state" ] || exit 0
	[ ! -e /run/disk-hangs ] || exit 1
	log stop
	: >"$state" ;;
monitor)
	[ -s "$state" ] || exit 7
	[ ! -e /run/disk-hangs ] ;;
meta-data) echo '<resource-agent name="Storm" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
