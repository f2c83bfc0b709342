# Speeds up the stop of a unit whose server has failed its health check. If the server hangs, a stop command such as `rndc stop` would
# otherwise wait for it until the unit's timeout.
#
# The health check may have failed only because the server is overloaded. So the server is killed early only if it uses almost no processor
# time and does no I/O. A busy server gets the whole stop timeout.
#
# This file is concatenated with servers.sh and systemd.sh, and shares their functions and variables. The environment variable
# $stand_in_names lists programs, such as `docker`, that are only clients of a server running elsewhere. A unit with such a process is never
# killed early, because that would end the unit and leave the real server running.
# shellcheck shell=sh disable=SC2034,SC2086,SC2154

# A server counts as busy once it has used this many clock ticks (1/100 s) of processor time. An idle server's timers use less.
working_ticks=10

# Adds the server processes of the unit $1 to $watched, the list whose activity is measured. Also adds them to $to_kill, unless the unit's
# settings forbid SIGKILL. Sets $is_protected if one of them is only a client of a server elsewhere, and so must not be killed.
add_processes_to_watch_and_kill() {
	set_unit_pids
	own=$unit_pids
	if stop_leaves_children_running; then
		read_server_record "$1"
		property MainPID
		own="$(print_server_pids) ${value#0}"
	fi
	for id in $own; do
		inspect "$id" || continue
		watched="$watched $id"
		read -r name <"/proc/$id/comm"
		is_among "$name" "$stand_in_names" && is_protected=true
		is KillMode none || is SendSIGKILL no || to_kill="$to_kill $id:$born"
	done
}

# Prints the PIDs that are given as arguments, and the PIDs of all their descendants.
with_descendants() {
	while [ $# -gt 0 ]; do
		echo "$@"
		# shellcheck disable=SC2046
		set -- $(grep -lsE "^PPid:.($(echo "$@" | tr ' ' '|'))\$" /proc/[0-9]*/status | tr -cd '0-9\n')
	done
}

# Measures the activity of the processes in $watched and their descendants. Sets $used_ticks to their total processor time, $moved_bytes to
# their total I/O, and $is_busy to whether any of their threads is runnable or waits for a disk (state R or D).
measure() {
	used_ticks=0 moved_bytes=0 is_busy=false
	for id in $(with_descendants $watched); do
		inspect "$id" || continue
		used_ticks=$((used_ticks + cpu_ticks))
		while read -r name count; do
			case $name in wchar:|read_bytes:|write_bytes:) moved_bytes=$((moved_bytes + count)) ;; esac
		done <"/proc/$id/io"
		! grep -qsE '\) [RD] [^)]*$' /proc/"$id"/task/*/stat || is_busy=true
	done
}

# Sends the signal $1 to those processes in $to_kill that still run. Fails if all of them have ended.
signal_processes_to_kill() {
	left=
	for entry in $to_kill; do
		process_still_runs "$entry" && left="$left ${entry%:*}"
	done
	[ -n "$left" ] || return 1
	kill -s "$1" $left
	return 0
}

# Sends SIGKILL to the server once it has been idle for $1 clock ticks. After half that time it sends SIGTERM, because the unit's own stop
# command may be stuck before the point at which systemd would send SIGTERM.
kill_server_when_idle() {
	idle_since='' has_term=false
	while signal_processes_to_kill 0 && kill -0 $$; do
		measure
		now=$(ticks)
		if [ -z "$idle_since" ] || $is_busy || [ "$moved_bytes" != "$idle_bytes" ] || [ $((used_ticks - idle_ticks)) -ge $working_ticks ]; then
			idle_since=$now idle_bytes=$moved_bytes idle_ticks=$used_ticks
		elif ! $has_term && [ $((now - idle_since)) -ge $(($1 / 2)) ]; then
			has_term=true
			signal_processes_to_kill TERM
		elif [ $((now - idle_since)) -ge "$1" ]; then
			signal_processes_to_kill KILL
		fi
		sleep 0.5
	done
}

# If a failed health check has written the file $hang_marker, starts a background process that kills the server once it has been idle for the
# number of milliseconds in that file. Adds the PID of the background process to $helpers, which are killed when the script exits.
start_hung_server_watcher() {
	[ -f "$hang_marker" ] || return 0
	read -r patience_ms <"$hang_marker"
	rm -f "$hang_marker"
	watched='' to_kill='' is_protected=false
	case $unit in *.service) add_processes_to_watch_and_kill "$unit" ;; esac
	for_each_grouped_unit add_processes_to_watch_and_kill
	# Send SIGCONT first, because a server that was only suspended with SIGSTOP can then shut down cleanly.
	signal_processes_to_kill CONT 2>/dev/null && ! $is_protected || return 0
	kill_server_when_idle $((patience_ms / 10)) >/dev/null 2>&1 &
	helpers="$helpers $!"
}
