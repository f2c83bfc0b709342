#!/bin/sh
# A machine of the lab as a virtual one. It has power while this resource runs, and the lab's switch is as slow as for any other.
power() {
	perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(Peer => "/run/lab/fence.sock") or die $!;
		print $s qq({"op":"$ARGV[0]","node":"$ARGV[1]"}\n); exit(<$s> !~ /"ok":true/)' "$1" "${OCF_RESKEY_CRM_meta_remote_node:?}"
}
case $1 in
start) : >/run/machine && power on ;;
stop) [ ! -e /run/machine ] || { power off && rm /run/machine; } ;;
monitor) [ -e /run/machine ] || exit 7 ;;
meta-data) echo '<resource-agent name="Machine" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
