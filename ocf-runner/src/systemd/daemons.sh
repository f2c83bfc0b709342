# Finds the daemons of a systemd unit, and notices when one of several has ended. A daemon is a tree of processes. It is identified by its
# top process, and recognised by the ports on which it listens and by its PID files.
#
# A closed port alone is never a failure, because servers open and close ports as they work. A daemon counts as missing only if its top
# process has ended too. This file is concatenated with servers.sh and systemd.sh, and shares their functions and variables.
# shellcheck shell=sh disable=SC2034,SC2086,SC2154

# Prints INODE=STATE/ADDRESS:PORT, in the hexadecimal notation of /proc/net/tcp, for each listening TCP or UDP socket. UDP sockets with a
# port above 32767 are left out, because such ephemeral ports usually belong to clients.
print_listening_sockets() {
	grep -hsE '^ *[0-9]+: [0-9A-F:]+ [0-9A-F:]+ 0A |^ *[0-9]+: [0-9A-F]+:[0-7]... 0+:0000 07 ' \
		/proc/net/tcp /proc/net/tcp6 /proc/net/udp /proc/net/udp6 |
		while read -r _ address _ state _ _ _ _ _ inode _; do printf '%s ' "$inode=$state/$address"; done
}

# Prints a line "PID INODE" for each socket in the list of inodes $1 that a process in the list of PIDs $2 has open.
print_socket_holders() {
	[ -n "$1" ] && [ -n "$2" ] || return 0
	# grep reads the socket inodes from a pipe, because a busy server has too many connections to fit into a command-line argument.
	# shellcheck disable=SC2046
	printf '[%s]\n' $1 | {
		find $(printf '/proc/%s/fd ' $2) -lname 'socket:*' -printf '%h %l\n' 2>/dev/null | grep -Ff /dev/fd/3 | tr -cd '0-9 \n'
	} 3<&0
}

# Finds out which of the unit's processes own listening sockets and PID files, and sets two lists:
#   $holdings    PID=INODE for each listening socket that one of the processes has open
#   $ownerships  PID,INODE,STATE/ADDRESS:PORT for each such socket that the process's parent does not have open too,
#                and PID,,PATH for each PID file that names one of the processes
find_socket_and_pid_file_owners() {
	listening=" $(print_listening_sockets)" ownerships=''
	holdings=$(print_socket_holders "$(echo "$listening" | sed 's/=[^ ]*//g; s/^ //')" "$unit_pids" | tr ' \n' '= ')
	for holding in $holdings; do
		inode=${holding#*=}
		if ! inspect "${holding%=*}" || is_among "$parent=$inode" "$holdings"; then continue; fi
		port_or_file=${listening#* "$inode"=}
		ownerships="$ownerships ${holding%=*},$inode,${port_or_file%% *}"
	done
	for file in /run/*.pid /run/*/*.pid; do
		read_id_from_pid_file "$file" && is_among "$id" "$unit_pids" && ownerships="$ownerships $id,,$file"
	done
}

# Sets $id to the PID in the PID file $1. Fails if the file is missing or does not begin with a number.
read_id_from_pid_file() {
	id=
	[ -f "$1" ] && { read -r id _ <"$1"; } 2>/dev/null
	case $id in ''|*[!0-9]*) return 1 ;; esac
}

# Prints the PIDs of the unit's processes that have exactly one client connection on the server's TCP ports ($ports).
print_pids_with_one_client() {
	[ -n "$ports" ] || return 0
	connections=$(grep -hsE "^ *[0-9]+: [0-9A-F]+:($(alternatives $ports)) [^ ]+ 0[1-9] " /proc/net/tcp /proc/net/tcp6 |
		sed -E 's/^( *[^ ]+ ){9} *([0-9]+).*/\2/')
	print_socket_holders "$connections" "$unit_pids" | sort -u | cut -d ' ' -f 1 | uniq -u
}

alternatives() {
	echo "$@" | tr ' ' '|'
}

# Sets $sessions to the unit's processes that serve a single client and accept no others, like the child that sshd forks for a login. Some
# sessions keep the listening socket that they inherited from the server. If that server has ended, the session is also added to
# $listening_sessions, the socket's inode to $abandoned_sockets, and its address and port to $abandoned_ports.
find_client_sessions() {
	sessions='' listening_sessions='' abandoned_sockets='' abandoned_ports=''
	for unit_pid in $(print_pids_with_one_client); do
		inspect "$unit_pid" || continue
		case "$daemons $ownerships" in *" $unit_pid:$born,"*|*" $unit_pid,,"*) continue ;; esac
		case $ownerships in *" $unit_pid,"*) ! has_opened_server_port_itself "$unit_pid" || continue ;; esac
		sessions="$sessions $unit_pid"
	done
}

# Whether the process $1 has itself opened a listening socket on one of the server's TCP ports ($ports). $parent must be its parent's PID. If
# it has only inherited the socket from a server that has ended, the process is added to $listening_sessions, and the socket to
# $abandoned_sockets and $abandoned_ports.
has_opened_server_port_itself() {
	for ownership in $ownerships; do
		case $ownership in "$1",*,0A/*) parse_ownership_entry "$ownership" ;; *) continue ;; esac
		is_among "${port_or_file#*:}" "$ports" || continue
		is_among "$inode" "$sockets" && ! is_among "$parent" "$unit_pids" || return 0
		listening_sessions="$listening_sessions $1"
		is_among "$inode" "$abandoned_sockets" || abandoned_sockets="$abandoned_sockets $inode" abandoned_ports="$abandoned_ports $port_or_file"
	done
	return 1
}

# Splits $1, an entry of $ownerships in the form PID,INODE,PORT_OR_FILE, and sets $inode and $port_or_file.
parse_ownership_entry() {
	port_or_file=${1#*,*,} inode=${1#*,}
	inode=${inode%%,*}
}

# Whether a process in $listening_sessions, which has one client and an inherited listening socket, may really be a replacement server rather
# than a leftover client session. It is no server if the old server's PID file is stale, or if a client waits unaccepted in the socket's
# queue.
session_may_be_new_server() {
	[ -n "$listening_sessions" ] || return 1
	for entry in $ended; do
		case $entry in *,/*) ! read_id_from_pid_file "${entry#*,}" || inspect "$id" || return 1 ;; esac
	done
	! grep -qsE " 0A [0-9A-F]+:0*[1-9A-F][0-9A-F]*( +[^ ]+){4} +($(alternatives $abandoned_sockets)) " /proc/net/tcp /proc/net/tcp6
}

# Sets $lineage to the process $1 and its ancestors within the unit, such as a wrapper that restarts it. Sets $first to the topmost of them,
# as PID:START_TIME. Fails if one of these processes serves a single client (is in $sessions).
trace_lineage() {
	lineage='' ancestor=$1
	while is_among "$ancestor" "$unit_pids" && inspect "$ancestor"; do
		! is_among "$ancestor" "$sessions" || return 1
		lineage="$lineage $ancestor" first=$ancestor:$born ancestor=$parent
	done
}

# Removes from $servers the processes that serve a single client ($sessions) and their descendants, because they can outlive a dead server.
remove_sessions_from_servers() {
	recorded=$servers servers=''
	for entry in $recorded; do
		! trace_lineage "${entry%:*}" || servers="$servers $entry"
	done
}

# Whether the process $first (PID:START_TIME), which has the port or PID file $1, is one of the unit's daemons rather than a program that a
# user has left running in the background. Sets $has_successor to true if the process may have replaced a daemon that has ended.
is_daemon() {
	case "$daemons " in *" $first,"*) return 0 ;; esac
	start=${first#*:}
	case "$ended " in *",$1 "*) has_successor=true; return 0 ;; esac
	if [ "$start" -ge "$unchanged_at" ] && [ "$start" -le $((changed_at + server_age_ticks)) ] ||
		{ [ -n "$ended" ] && [ "$start" -ge "$seen_at" ]; }; then
		has_successor=true
		return 0
	fi
	$takes_any || is_among "$first" "$servers"
}

# Whether the process $first (PID:START_TIME) can be expected to keep running: it is at least $server_age_ticks old, or has both a port and a
# PID file. Any other process may be only a short-lived step of the unit's start.
is_long_running_daemon() {
	[ $((now - ${first#*:})) -lt $server_age_ticks ] || return 0
	case $ownerships in *" ${first%:*},"[0-9]*" ${first%:*},,"*) return 0 ;; esac
	return 1
}

# Sets $ended to the entries of the recorded daemons ($daemons) whose top process no longer runs.
find_ended_daemons() {
	ended=
	for entry in $daemons; do
		process_still_runs "${entry%%,*}" || ended="$ended $entry"
	done
}

# Removes the ports and PID files from the entries of $daemons, and drops the daemons that have ended. This is needed after a start or a
# reload of the unit, which may legitimately change its daemons and their ports.
forget_ports_and_pid_files() {
	recorded=$daemons daemons=''
	for entry in $recorded; do
		! process_still_runs "${entry%%,*}" || daemons="$daemons ${entry%%,*},"
	done
}

# Whether the unit's processes must be scanned for daemons again, because the saved list of daemons may be incomplete or out of date. The
# scan reads the sockets of every process, which is too slow to do in every monitor.
needs_daemon_scan() {
	case "$daemons " in *', '*) return 0 ;; esac
	[ "$evidence" != proven ] || [ -z "$servers" ] || [ -n "$ended" ] || [ $((now - changed_at)) -lt $starting_ticks ]
}

# Scans the unit's processes for daemons, which have a listening socket or a PID file. Updates $daemons, and adds the daemons' processes to
# $servers. Sets $missing to the entries of the daemons that have ended without a replacement.
scan_unit_for_daemons() {
	set_unit_pids
	[ -n "$unit_pids" ] || return 0
	find_socket_and_pid_file_owners
	find_client_sessions
	if session_may_be_new_server; then
		add_server_processes $listening_sessions
		return 0
	fi
	remove_sessions_from_servers
	found='' found_sockets='' found_ports='' has_successor=false takes_any=false
	[ "$evidence" = proven ] && [ -n "$servers" ] || takes_any=true
	for ownership in $ownerships; do
		parse_ownership_entry "$ownership"
		if ! trace_lineage "${ownership%%,*}" || [ -z "$lineage" ] || ! is_daemon "$port_or_file"; then continue; fi
		[ "$evidence" = proven ] || servers='' evidence=proven
		add_server_processes $lineage
		found_sockets="$found_sockets${inode:+ $inode}"
		case $port_or_file in 0A/*) found_ports="$found_ports ${port_or_file#*:}" ;; esac
		is_long_running_daemon || port_or_file=
		is_among "$first,$port_or_file" "$found" || found="$found $first,$port_or_file"
	done
	for holding in $holdings; do
		! is_among "${holding#*=}" "$found_sockets" || add_server_processes "${holding%=*}"
	done
	$has_successor || find_missing_daemons
	# Keep the entry of a daemon that has ended while this scan was running, so that the next scan decides whether it is missing.
	for entry in $daemons; do
		is_among "$entry" "$ended$found" || process_still_runs "${entry%%,*}" || found="$found $entry"
	done
	daemons=$found$missing
	# While a daemon is missing, keep the old ports and sockets. They are needed to recognise its leftover client sessions and workers.
	[ -z "$found" ] || [ -n "$missing" ] || sockets=$found_sockets ports=$found_ports
}

# Sets $missing to the entries of the daemons that have ended and left a closed port or a stale PID file behind. A daemon is not missing if
# another process has taken over any of its ports or PID files.
find_missing_daemons() {
	vacant='' replaced=''
	for entry in $ended; do
		port_or_file=${entry#*,}
		case $port_or_file in
		'') continue ;;
		/*) read_id_from_pid_file "$port_or_file" || continue; inspect "$id" ;;
		*) case $listening in *"=$port_or_file "*) ! is_among "$port_or_file" "$abandoned_ports" ;; *) false ;; esac ;;
		esac && replaced="$replaced ${entry%%,*}" || vacant="$vacant $entry"
	done
	for entry in $vacant; do
		is_among "${entry%%,*}" "$replaced" || missing="$missing $entry"
	done
}

# Whether one of the unit's processes may be a replacement server that does not listen yet, as after a reload, an upgrade or a restart. Such
# a process is given only a limited time to begin listening.
replacement_may_be_starting() {
	for unit_pid in $unit_pids; do
		if ! is_new_top_level_process "$unit_pid" || is_among "$unit_pid" "$sessions"; then continue; fi
		if [ "$changed_at" -gt "$seen_at" ]; then
			[ $((now - changed_at)) -lt $starting_ticks ]
		else
			[ $((now - missed_at)) -lt $replacing_ticks ] && [ $((now - born)) -lt $replacing_ticks ]
		fi && return 0
	done
	return 1
}

# Whether the process $1 was started after the unit's server was last seen running, and its parent is not one of the unit's processes.
is_new_top_level_process() {
	inspect "$1" && [ "$born" -ge "$seen_at" ] && ! is_among "$parent" "$unit_pids"
}

# Prints the failure reason for a missing daemon, naming its port or PID file. $1 is the daemon's entry in $missing; other arguments are
# ignored.
print_missing_daemon_reason() {
	port_or_file=${1#*,}
	case $port_or_file in
	/*) echo "the process that $port_or_file names has ended" ;;
	0A/*) echo "the process that listened on TCP port $((0x${port_or_file#*:})) has ended" ;;
	*) echo "the process that listened on UDP port $((0x${port_or_file#*:})) has ended" ;;
	esac
}
