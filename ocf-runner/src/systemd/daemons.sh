# Finds the daemons of a unit, and notices when one of several has ended. A daemon is a tree of processes, and is named after the first
# of them. Its marks are its ports and its PID files.
#
# A closed port alone is never a failure, because servers open and close ports as they work. A daemon is missing only if its first process
# has ended too. These functions are part of systemd.sh, and use those of servers.sh.
# shellcheck shell=sh disable=SC2034,SC2086,SC2154

# Prints INODE=STATE/ADDRESS:PORT, in the kernel's notation, for each socket that waits for clients. A UDP socket with a port above 32767
# is taken for a client's own.
listening_sockets() {
	grep -hsE '^ *[0-9]+: [0-9A-F:]+ [0-9A-F:]+ 0A |^ *[0-9]+: [0-9A-F]+:[0-7]... 0+:0000 07 ' \
		/proc/net/tcp /proc/net/tcp6 /proc/net/udp /proc/net/udp6 |
		while read -r _ address _ state _ _ _ _ _ inode _; do printf '%s ' "$inode=$state/$address"; done
}

# Prints "PROCESS SOCKET" for each of the sockets $1 that one of the processes $2 has open.
open_sockets() {
	[ -n "$1" ] && [ -n "$2" ] || return 0
	# The connections of a busy server would not fit into an argument.
	# shellcheck disable=SC2046
	printf '[%s]\n' $1 | {
		find $(printf '/proc/%s/fd ' $2) -lname 'socket:*' -printf '%h %l\n' 2>/dev/null | grep -Ff /dev/fd/3 | tr -cd '0-9 \n'
	} 3<&0
}

# Sets $holdings to PROCESS=SOCKET for the listening sockets of the members, and $claims to PROCESS,SOCKET,MARK for their PID files and for
# the sockets that they do not share with their parents.
list_claims() {
	listening=" $(listening_sockets)" claims=''
	holdings=$(open_sockets "$(echo "$listening" | sed 's/=[^ ]*//g; s/^ //')" "$members" | tr ' \n' '= ')
	for holding in $holdings; do
		inode=${holding#*=}
		if ! inspect "${holding%=*}" || is_among "$parent=$inode" "$holdings"; then continue; fi
		mark=${listening#* "$inode"=}
		claims="$claims ${holding%=*},$inode,${mark%% *}"
	done
	for file in /run/*.pid /run/*/*.pid; do
		read_pid_file "$file" && is_among "$id" "$members" && claims="$claims $id,,$file"
	done
}

# Sets $id to the process that the file $1 names.
read_pid_file() {
	id=
	[ -f "$1" ] && { read -r id _ <"$1"; } 2>/dev/null
	case $id in ''|*[!0-9]*) return 1 ;; esac
}

# Prints the members that have exactly one connection from a client of the recorded ports.
members_with_one_client() {
	[ -n "$ports" ] || return 0
	connections=$(grep -hsE "^ *[0-9]+: [0-9A-F]+:($(alternatives $ports)) [^ ]+ 0[1-9] " /proc/net/tcp /proc/net/tcp6 |
		sed -E 's/^( *[^ ]+ ){9} *([0-9]+).*/\2/')
	open_sockets "$connections" "$members" | sort -u | cut -d ' ' -f 1 | uniq -u
}

alternatives() {
	echo "$@" | tr ' ' '|'
}

# Sets $sessions to the members that serve one client, and accept no others. Some sessions keep the listening socket of their server
# open. Once the server has ended, such a socket is in $abandoned_sockets, its mark in $abandoned_marks, and its session in $heirs.
list_sessions() {
	sessions='' heirs='' abandoned_sockets='' abandoned_marks=''
	for member in $(members_with_one_client); do
		inspect "$member" || continue
		case "$daemons $claims" in *" $member:$born,"*|*" $member,,"*) continue ;; esac
		case $claims in *" $member,"*) ! opened_port "$member" || continue ;; esac
		sessions="$sessions $member"
	done
}

# Whether the process $1, whose parent is $parent, has opened one of the recorded ports. Notes the sockets that it has only inherited.
opened_port() {
	for claim in $claims; do
		case $claim in "$1",*,0A/*) split_claim "$claim" ;; *) continue ;; esac
		is_among "${mark#*:}" "$ports" || continue
		is_among "$inode" "$sockets" && ! is_among "$parent" "$members" || return 0
		heirs="$heirs $1"
		is_among "$inode" "$abandoned_sockets" || abandoned_sockets="$abandoned_sockets $inode" abandoned_marks="$abandoned_marks $mark"
	done
	return 1
}

# Sets $inode and $mark to those of the claim $1.
split_claim() {
	mark=${1#*,*,} inode=${1#*,}
	inode=${inode%%,*}
}

# Whether one of $heirs may be a new server that happens to have one client. A stale PID file disproves that, and so does a client who waits.
may_have_heir() {
	[ -n "$heirs" ] || return 1
	for entry in $ended; do
		case $entry in *,/*) ! read_pid_file "${entry#*,}" || inspect "$id" || return 1 ;; esac
	done
	! grep -qsE " 0A [0-9A-F]+:0*[1-9A-F][0-9A-F]*( +[^ ]+){4} +($(alternatives $abandoned_sockets)) " /proc/net/tcp /proc/net/tcp6
}

# Sets $lineage to the process $1 and the members that have started it, such as a supervisor, and $first to the first of them as
# ID:START. Fails if one of them is a session.
trace_lineage() {
	lineage='' ancestor=$1
	while is_among "$ancestor" "$members" && inspect "$ancestor"; do
		! is_among "$ancestor" "$sessions" || return 1
		lineage="$lineage $ancestor" first=$ancestor:$born ancestor=$parent
	done
}

# Takes the sessions and their children out of $servers.
drop_sessions() {
	recorded=$servers servers=''
	for entry in $recorded; do
		! trace_lineage "${entry%:*}" || servers="$servers $entry"
	done
}

# Whether the process $first, which has the mark $1, is a daemon of the unit. A program that a user has left in the background is not.
# Sets $has_successor if the process may have replaced a daemon that has ended.
is_daemon() {
	case "$daemons " in *" $first,"*) return 0 ;; esac
	start=${first#*:}
	case "$ended " in *",$1 "*) has_successor=true; return 0 ;; esac
	if [ "$start" -ge "$unchanged_at" ] && [ "$start" -le $((changed_at + lasting_ticks)) ] ||
		{ [ -n "$ended" ] && [ "$start" -ge "$seen_at" ]; }; then
		has_successor=true
		return 0
	fi
	$takes_any || is_among "$first" "$servers"
}

# Whether the process $first is meant to stay. A young one may only be a step of the start, unless it has both a port and a PID file.
is_established() {
	[ $((now - ${first#*:})) -lt $lasting_ticks ] || return 0
	case $claims in *" ${first%:*},"[0-9]*" ${first%:*},,"*) return 0 ;; esac
	return 1
}

# Sets $ended to those entries of $daemons whose process has ended.
list_ended_daemons() {
	ended=
	for entry in $daemons; do
		still_runs "${entry%%,*}" || ended="$ended $entry"
	done
}

# Forgets the marks, and the daemons that have ended, because a start or a reload may bring other daemons and ports.
forget_marks() {
	recorded=$daemons daemons=''
	for entry in $recorded; do
		! still_runs "${entry%%,*}" || daemons="$daemons ${entry%%,*},"
	done
}

# Whether the members may differ from the record. Looking at all their sockets is too costly for every monitor.
needs_search() {
	case "$daemons " in *', '*) return 0 ;; esac
	[ "$evidence" != proven ] || [ -z "$servers" ] || [ -n "$ended" ] || [ $((now - changed_at)) -lt $starting_ticks ]
}

# Records the daemons among the members, and adds their processes to $servers. Sets $missing to the entries of the daemons that are gone.
search_daemons() {
	list_members
	[ -n "$members" ] || return 0
	list_claims
	list_sessions
	if may_have_heir; then
		add_servers $heirs
		return 0
	fi
	drop_sessions
	found='' found_sockets='' found_ports='' has_successor=false takes_any=false
	[ "$evidence" = proven ] && [ -n "$servers" ] || takes_any=true
	for claim in $claims; do
		split_claim "$claim"
		if ! trace_lineage "${claim%%,*}" || [ -z "$lineage" ] || ! is_daemon "$mark"; then continue; fi
		[ "$evidence" = proven ] || servers='' evidence=proven
		add_servers $lineage
		found_sockets="$found_sockets${inode:+ $inode}"
		case $mark in 0A/*) found_ports="$found_ports ${mark#*:}" ;; esac
		is_established || mark=
		is_among "$first,$mark" "$found" || found="$found $first,$mark"
	done
	for holding in $holdings; do
		! is_among "${holding#*=}" "$found_sockets" || add_servers "${holding%=*}"
	done
	$has_successor || list_missing_daemons
	# The next search judges a daemon that has ended during this one.
	for entry in $daemons; do
		is_among "$entry" "$ended$found" || still_runs "${entry%%,*}" || found="$found $entry"
	done
	daemons=$found$missing
	# The ports of a daemon that is gone still tell its sessions, and its sockets tell its workers.
	[ -z "$found" ] || [ -n "$missing" ] || sockets=$found_sockets ports=$found_ports
}

# Sets $missing to the entries of the ended daemons that have left a closed port or a stale PID file, and none of whose marks is in use.
list_missing_daemons() {
	vacant='' replaced=''
	for entry in $ended; do
		mark=${entry#*,}
		case $mark in
		'') continue ;;
		/*) read_pid_file "$mark" || continue; inspect "$id" ;;
		*) case $listening in *"=$mark "*) ! is_among "$mark" "$abandoned_marks" ;; *) false ;; esac ;;
		esac && replaced="$replaced ${entry%%,*}" || vacant="$vacant $entry"
	done
	for entry in $vacant; do
		is_among "${entry%%,*}" "$replaced" || missing="$missing $entry"
	done
}

# Whether a member may be a new server that does not listen yet. A reload, an upgrade or a restart leaves such a process.
awaits_successor() {
	for member in $members; do
		if ! is_new_orphan "$member" || is_among "$member" "$sessions"; then continue; fi
		if [ "$changed_at" -gt "$seen_at" ]; then
			[ $((now - changed_at)) -lt $starting_ticks ]
		else
			[ $((now - missed_at)) -lt $replacing_ticks ] && [ $((now - born)) -lt $replacing_ticks ]
		fi && return 0
	done
	return 1
}

# Whether the process $1 has begun since the server was last seen, and has no parent in the unit.
is_new_orphan() {
	inspect "$1" && [ "$born" -ge "$seen_at" ] && ! is_among "$parent" "$members"
}

# Prints why the first of the entries $1… counts as missing.
describe_missing() {
	mark=${1#*,}
	case $mark in
	/*) echo "the process that $mark names has ended" ;;
	0A/*) echo "the process that listened on TCP port $((0x${mark#*:})) has ended" ;;
	*) echo "the process that listened on UDP port $((0x${mark#*:})) has ended" ;;
	esac
}
