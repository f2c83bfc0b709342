#!/bin/sh
# Tests the agent 'vip' on a network of three machines: this one, a neighbour, and another node that had the address
# before.
# Run it in its own network namespace: unshare --user --map-root-user --net sh vip.sh AGENT
agent="$1"
export OCF_RESKEY_arp_count=2

fail() {
	echo "$*"
	exit 1
}

# expect CODE WORDS ACTION: the agent must return this code and print these words.
expect() {
	said="$("$agent" "$3" 2>&1)"
	code=$?
	[ $code = "$1" ] || fail "$OCF_RESKEY_ip: $3 answered $code instead of $1: $said"
	case "$said" in
	*"$2"*) ;;
	*) fail "$OCF_RESKEY_ip: $3 did not say '$2': $said" ;;
	esac
}

until_true() {
	tries=50
	until "$@"; do
		tries=$((tries - 1))
		[ $tries -gt 0 ] || fail "still not so: $*"
		sleep 0.1
	done
}

# A machine exists as long as a process holds its network namespace.
unshare --net sleep 600 &
neighbour=$!
unshare --net sleep 600 &
other=$!
trap 'kill $neighbour $other' EXIT

on() {
	machine="$1"
	shift
	nsenter --target "$machine" --net "$@"
}

is_apart() {
	[ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]
}

connect() {
	ip link add "net$2" type veth peer name "port$2"
	ip link set "port$2" master switch up
	[ "$1" = here ] || ip link set "net$2" netns "$1"
	where="$1" number="$2"
	set -- ip
	[ "$where" = here ] || set -- on "$where" ip
	"$@" link set "net$number" up
	"$@" address add "192.0.2.25$number/24" dev "net$number"
	"$@" address add "2001:db8::25$number/64" dev "net$number" nodad
}

until_true is_apart $neighbour
until_true is_apart $other
ip link set lo up
ip link add switch type bridge
ip link set switch up
connect here 1
connect $neighbour 2
connect $other 3

# Checks the neighbour's entry for the address.
knows() {
	on $neighbour ip neighbour show to "$OCF_RESKEY_ip" dev net2 | grep -q "$1"
}

asks() {
	on $neighbour ip neighbour replace "$OCF_RESKEY_ip" dev net2 use
	knows lladdr
}

is_settled() {
	! on $other ip address show dev net3 | grep -q tentative
}

mac="$(ip -o link show dev net1 | sed 's/.*link.ether \([^ ]*\) .*/\1/')"
# An address is announced even if the usual programs for that do not work.
ln -s /bin/false "$HA_SBIN_DIR/send_arp"
ln -s /bin/false "$HA_SBIN_DIR/arping"
for address in 192.0.2.1/24 2001:db8::1/64; do
	export OCF_RESKEY_ip="${address%/*}"
	on $other ip address add "$address" dev net3
	until_true is_settled
	until_true asks
	expect 7 '' monitor
	expect 1 'in use by another machine' start
	expect 7 '' monitor

	on $other ip address delete "$address" dev net3
	! knows "$mac" || fail 'the neighbour knows too early'
	expect 0 '' start
	until_true knows "$mac"
	ip address show dev net1 | grep -q " $address " || fail "$address has another mask: $(ip address show dev net1)"
	expect 0 '' start
	expect 0 '' monitor
	ip link set port1 down
	expect 1 'no carrier' monitor
	ip link set port1 up
	ip address delete "$address" dev net1
	OCF_RESKEY_CRM_meta_interval=10000 expect 7 'is gone' monitor
	expect 0 '' start
	expect 0 '' stop
	expect 0 '' stop
	expect 7 '' monitor
done
rm "$HA_SBIN_DIR/send_arp" "$HA_SBIN_DIR/arping"

# The first of several addresses probes the others too. A note that one is free serves one start, and a duplicate gets none.
on $other ip address add 192.0.2.3/24 dev net3
OCF_RESKEY_ip=192.0.2.1 OCF_RESKEY_CRM_meta_next_addresses='192.0.2.2%net1 192.0.2.3 2001:db8::2' expect 0 '' start
OCF_RESKEY_ip=192.0.2.3 expect 1 'in use by another machine' start
on $other ip address add 192.0.2.2/24 dev net3
OCF_RESKEY_ip=192.0.2.2 expect 0 '' start
OCF_RESKEY_ip=192.0.2.2 expect 0 '' stop
OCF_RESKEY_ip=192.0.2.2 expect 1 'in use by another machine' start
[ -e "$HA_RSCTMP/vip-2001:db8::2-net1.free" ] || fail 'the IPv6 address was not probed'
OCF_RESKEY_ip=2001:db8::2 expect 0 '' start
[ "$(cat /proc/sys/net/ipv6/conf/net1/accept_dad)" = 1 ] || fail 'the kernel no longer checks IPv6 addresses'

# The network is not asked about an address that the cluster knows to be free.
OCF_RESKEY_ip=192.0.2.3 OCF_RESKEY_CRM_meta_address_is_free=true expect 0 '' start
for address in 192.0.2.1 192.0.2.3 2001:db8::2; do
	OCF_RESKEY_ip=$address expect 0 '' stop
done

# A list is taken at once, even from another machine. Its monitor puts an address back if it may, but not for ever.
has() { ip -o address show dev net1 | grep -q "$1"; }
(
	export OCF_RESKEY_ip=192.0.2.2 OCF_RESKEY_options='label net1:a' OCF_RESKEY_assume_free=true
	export OCF_RESKEY_more_addresses='192.0.2.3/24 dev net1, 2001:db8::9/128 dev net1 preferred_lft 0'
	OCF_RESKEY_more_addresses=192.0.2.3 expect 6 'dev eth0' start
	expect 0 '' start
	has '192.0.2.2/24 .*net1:a' && has 192.0.2.3/24 && has '::9/128 .*deprecated' || fail "$(ip address show dev net1)"
	expect 0 '' monitor
	for _ in 1 2 3 4 5; do
		ip address delete 192.0.2.3/24 dev net1
		expect 1 'one of more_addresses is gone' monitor
		OCF_RESKEY_CRM_meta_may_restore=true expect 0 'has been put back' monitor
	done
	ip address delete 192.0.2.2/24 dev net1
	OCF_RESKEY_CRM_meta_may_restore=true expect 1 '192.0.2.2 is gone' monitor
	expect 0 '' stop
	expect 7 '' monitor
	has 192.0.2.251 && ! has 192.0.2.3/ && ! has ::9/ || fail "$(ip address show dev net1)"
) || exit

# An interface is found under another of its names, and IPaddr2's label, lifetime and dotted mask are taken.
ip link property add dev net1 altname a-long-name-of-net1 || fail 'the kernel has no alternative names'
(
	export OCF_RESKEY_nic=a-long-name-of-net1 OCF_RESKEY_iflabel=web OCF_RESKEY_preferred_lft=0
	for place in '192.0.2.7 255.255.255.128 192.0.2.7/25.*net1:web' '2001:db8::7 64 ::7/64.*deprecated'; do
		set -f -- $place
		export OCF_RESKEY_ip="$1" OCF_RESKEY_cidr_netmask="$2"
		expect 0 '' start
		has "$3" || fail "$(ip address show dev net1)"
		expect 0 '' monitor
		expect 0 '' stop
		! has " $1/" || fail "$1 is left after its stop"
	done
	export OCF_RESKEY_ip=192.0.2.7 OCF_RESKEY_nic=net1:old OCF_RESKEY_iflabel= OCF_RESKEY_cidr_netmask=24
	OCF_RESKEY_cidr_netmask=255.0.255.0 expect 6 'cidr_netmask must be' start
	expect 0 '' start
	has '192.0.2.7/24.*net1:old' || fail "$(ip address show dev net1)"
	expect 0 '' stop
	! has 192.0.2.7/ || fail 'an address with a label is left after its stop'
) || exit

# An IPv6 address is announced as often as is configured, even if the kernel would not announce it.
advertisements() { on $neighbour awk '/^Icmp6InNeighborAdv/ { print $2 }' /proc/net/dev_snmp6/net2; }
is_announced_thrice() { [ "$(advertisements)" -ge $((before + 3)) ]; }
export OCF_RESKEY_ip=2001:db8::8
before=$(advertisements)
OCF_RESKEY_options=nodad OCF_RESKEY_nodad=true OCF_RESKEY_arp_count=3 expect 0 '' start
until_true is_announced_thrice
expect 0 '' stop

# Nothing that a start has begun outlasts the stop, whichever program announces the address.
for program in send_arp arping systole; do
	printf '%s\n' '#!/bin/sh' "[ $program = send_arp ] && exit" '[ "$1" = -V ] && echo iputils || exec sleep 60' >"$HA_SBIN_DIR/announcer"
	chmod +x "$HA_SBIN_DIR/announcer"
	for name in send_arp arping; do
		[ $name = $program ] && ln -s announcer "$HA_SBIN_DIR/$name" || ln -s /bin/false "$HA_SBIN_DIR/$name"
	done
	for address in 192.0.2.9 2001:db8::a; do
		MARK_OF_START=$$ OCF_RESKEY_ip=$address OCF_RESKEY_arp_interval=60000 expect 0 '' start
		left() { grep -lsxz "MARK_OF_START=$$" /proc/[0-9]*/environ; }
		[ -n "$(left)" ] || fail "$address is not announced again by $program"
		OCF_RESKEY_ip=$address expect 0 '' stop
		[ -z "$(left)" ] || fail "$address is still announced by $program after its stop: $(left)"
	done
	rm "$HA_SBIN_DIR/send_arp" "$HA_SBIN_DIR/arping"
done

# An address that the kernel has given up for a duplicate is not running well.
on $other ip address add 2001:db8::8/64 dev net3 nodad
ip address add 2001:db8::8/64 dev net1
until_true has '::8/64.*dadfailed'
expect 1 'another machine had it' monitor
OCF_RESKEY_ip=192.0.2.251 OCF_RESKEY_more_addresses='2001:db8::8/64 dev net1' expect 1 'another machine had it' monitor
expect 0 '' stop
expect 7 '' monitor

# Real servers have the address of the virtual service on lo, and do not announce it.
export OCF_RESKEY_ip=192.0.2.1 OCF_RESKEY_nic=lo
expect 5 'arp_ignore=1' start
echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
expect 0 '' start
expect 0 '' monitor
ip address show dev lo | grep -q ' 192.0.2.1/32 ' || fail 'no host mask on lo'
on $neighbour ip neighbour flush dev net2
! asks || fail 'a real server answers for the address'
OCF_RESKEY_nic='' expect 7 '' monitor
OCF_RESKEY_nic='' expect 0 '' start
OCF_RESKEY_nic='' expect 0 '' stop
expect 0 '' monitor
expect 0 '' stop
expect 7 '' monitor

# Clients learn that their connections have ended, but not those of other addresses, of the cluster or of NFS.
clients="$(dirname "$0")/clients.pl" log="$HA_RSCTMP/client"
says() { grep -qs "$2" "$log-$1"; }
# Starts a program on a machine, in the background and with this name.
behind() {
	name="$1" machine="$2"
	shift 2
	rm -f "$log-$name"
	nsenter --target "$machine" --net perl "$clients" "$@" >"$log-$name" 2>&1 &
	started="$started $!"
	until_true says "$name" 'listening\|open'
}
started=
trap 'kill $neighbour $other $started 2>/dev/null' EXIT
behind here $$ serve 7000 5560 2049
behind other $other serve 7000
unset OCF_RESKEY_nic OCF_RESKEY_cidr_netmask
echo 0 >/proc/sys/net/ipv4/conf/net1/forwarding
for addresses in '192.0.2.7/24 192.0.2.251' '2001:db8::7/64 2001:db8::251'; do
	address="${addresses% *}"
	export OCF_RESKEY_ip="${address%/*}" OCF_RESKEY_reset_connections=true OCF_RESKEY_refuse_during_move=true
	expect 0 '' start
	behind own $neighbour wait "${addresses#* }" 7000
	behind cluster $neighbour wait "$OCF_RESKEY_ip" 5560
	behind nfs $neighbour wait "$OCF_RESKEY_ip" 2049
	behind eager $neighbour wait "$OCF_RESKEY_ip" 7000
	expect 0 '' stop
	until_true says eager refused
	# The address is back while the process that refuses is still there.
	expect 0 '' start
	behind again $neighbour wait "$OCF_RESKEY_ip" 7000 once
	for name in own cluster nfs again; do
		! says $name ended || fail "$OCF_RESKEY_ip: the connection '$name' was reset"
	done
	expect 0 '' stop
	until_true says again ended

	# The other node is lost, and its daemon has listed a connection.
	on $other ip address add "$address" dev net3 nodad 2>/dev/null
	on $neighbour ip neighbour flush to "$OCF_RESKEY_ip"
	behind lost $neighbour wait "$OCF_RESKEY_ip" 7000 once
	ip neighbour flush to "$OCF_RESKEY_ip"
	behind lost-here $$ wait "$OCF_RESKEY_ip" 7000 once
	on $other ip address delete "$address" dev net3
	mkdir -p "$HA_RSCTMP/connections/$OCF_RESKEY_ip"
	client="${addresses#* }"
	sed "s/open from/${client%1}2 7000/" "$log-lost" >"$HA_RSCTMP/connections/$OCF_RESKEY_ip/members"
	sed "s/open from/$client 7000/" "$log-lost-here" >>"$HA_RSCTMP/connections/$OCF_RESKEY_ip/members"
	OCF_RESKEY_assume_free=true expect 0 '' start
	until_true says lost ended
	until_true says lost-here ended

	# Restarting the IP address on the same node must keep a client's TCP connection open. The connection must still end if its server closes
	# it, or if another node turns out to have taken the address.
	behind brief $$ serve 7001
	server=$!
	behind session $neighbour wait "$OCF_RESKEY_ip" 7000 once
	behind served $neighbour wait "$OCF_RESKEY_ip" 7001 once
	behind served-here $$ wait "$OCF_RESKEY_ip" 7001 once
	OCF_RESKEY_CRM_meta_returning_address="$OCF_RESKEY_ip" expect 0 '' stop
	kill $server
	until_true says served ended
	until_true says served-here ended
	expect 0 '' start
	OCF_RESKEY_CRM_meta_returning_address="$OCF_RESKEY_ip" expect 0 '' stop
	! says session ended || fail "$OCF_RESKEY_ip: a restart has ended a session"
	: >"$HA_RSCTMP/connections/$OCF_RESKEY_ip/members"
	until_true says session ended
	expect 0 '' start
	behind renamed $neighbour wait "$OCF_RESKEY_ip" 7000 once
	OCF_RESKEY_CRM_meta_returning_address=192.0.2.8 expect 0 '' stop
	until_true says renamed ended
	expect 0 '' start

	# Without the right to send packets of its own, it still starts and stops.
	for action in stop start stop; do
		setpriv --bounding-set -net_raw --inh-caps -net_raw "$agent" $action 2>/dev/null || fail "$action needs CAP_NET_RAW"
	done
	expect 7 '' monitor
done
unset OCF_RESKEY_refuse_during_move

# When the IP address stops, connections to a container's published (DNAT) port must be reset too, for remote and for local clients.
unshare --net sleep 600 &
container=$!
started="$started $container"
until_true is_apart $container
ip link add outer up type veth peer name inner netns $container
on $container ip link set inner up
for network in '172.17.0. 24' 'fd00:: 64'; do
	set -- $network
	ip address add "${1}1/$2" dev outer nodad 2>/dev/null
	on $container ip address add "${1}2/$2" dev inner nodad 2>/dev/null
	on $container ip route add default via "${1}1"
done
echo 1 | tee /proc/sys/net/ipv4/conf/all/forwarding /proc/sys/net/ipv6/conf/all/forwarding >/dev/null
for hook in prerouting output; do
	echo "table inet published { chain $hook { type nat hook $hook priority -100;
		fib daddr type local tcp dport 8000 dnat ip to 172.17.0.2:7000; fib daddr type local tcp dport 8000 dnat ip6 to [fd00::2]:7000; }; }"
done | nft -f - || fail 'cannot publish a port'
behind container $container serve 7000
for addresses in '192.0.2.7 192.0.2.251' '2001:db8::7 2001:db8::251'; do
	export OCF_RESKEY_ip="${addresses% *}"
	expect 0 '' start
	behind own $neighbour wait "${addresses#* }" 8000 once
	behind far $neighbour wait "$OCF_RESKEY_ip" 8000 once
	behind near $$ wait "$OCF_RESKEY_ip" 8000 once
	expect 0 '' stop
	until_true says far ended
	until_true says near ended
	! says own ended || fail "$OCF_RESKEY_ip: a connection to the node's own address was reset"
done
nft delete table inet published
unset OCF_RESKEY_reset_connections

# A UDP server that listens on all addresses must answer from the address to which the request was sent.
# Usage: answers MACHINE SOURCES ADDRESS…
# Sends a UDP request from MACHINE to each ADDRESS, and fails unless the replies come from the addresses in SOURCES.
answers() {
	machine="$1" sources="$2"
	shift 2
	said="$(on "$machine" perl "$clients" ask 7000 "$@")"
	[ "$said" = "$sources " ] || fail "'$*' have answered from '$said' instead of '$sources'"
}
behind echo $$ echo 7000
for addresses in '192.0.2.7 192.0.2.251' '2001:db8::7 2001:db8::251'; do
	if ! grep -q 4294967295 /proc/self/uid_map; then
		echo 'skipped: the source of UDP answers: in a user namespace, the kernel may refuse to change packets'
		break
	fi
	own="${addresses#* }"
	export OCF_RESKEY_ip="${addresses% *}" OCF_RESKEY_preferred_lft=0 OCF_RESKEY_correct_udp_source=true
	expect 0 '' start
	answers $neighbour "$addresses $addresses" $addresses $addresses
	answers $$ "$addresses" $addresses
	nft flush ruleset
	answers $neighbour "$own" "$OCF_RESKEY_ip"
	OCF_RESKEY_CRM_meta_interval=10000 expect 0 '' monitor
	answers $neighbour "$OCF_RESKEY_ip" "$OCF_RESKEY_ip"
	# nft must be able to load its own listing of the agent's rules, because an administrator may save the ruleset for the next boot.
	saved="$(nft list ruleset)"
	OCF_RESKEY_correct_udp_source=false expect 0 '' reload-agent
	answers $neighbour "$own" "$OCF_RESKEY_ip"
	echo "$saved" | nft -f - || fail "nft cannot read its own listing: $saved"
	expect 0 '' reload-agent
	answers $neighbour "$OCF_RESKEY_ip" "$OCF_RESKEY_ip"
	expect 0 '' stop
	[ -z "$(nft list ruleset)" ] || fail "a stop has left $(nft list ruleset)"
done
unset OCF_RESKEY_preferred_lft OCF_RESKEY_correct_udp_source

# On an interface without an address of its own, removing the first address keeps the others.
ip link add bare type veth peer name port4
ip link set bare up
ip link set port4 up
export OCF_RESKEY_nic=bare OCF_RESKEY_cidr_netmask=24 OCF_RESKEY_nodad=true OCF_RESKEY_arp_count=1
OCF_RESKEY_ip=198.51.100.1 expect 0 '' start
OCF_RESKEY_ip=198.51.100.2 expect 0 '' start
OCF_RESKEY_ip=198.51.100.1 expect 0 '' stop
OCF_RESKEY_ip=198.51.100.2 expect 0 '' monitor

unset OCF_RESKEY_cidr_netmask OCF_RESKEY_nic
OCF_RESKEY_ip=203.0.113.1 expect 2 'set the interface with nic' start
OCF_RESKEY_ip=192.0.2.1/24 expect 6 'ip must be an address' start
OCF_RESKEY_ip=192.0.2.1/24 expect 0 '' stop
OCF_RESKEY_ip=fe80::1 expect 6 'set the interface with nic' start
OCF_RESKEY_nic=none expect 2 'no interface none' start
OCF_RESKEY_nic=none expect 7 '' monitor
OCF_RESKEY_nic=none expect 0 '' stop
echo 'all as it should be'
