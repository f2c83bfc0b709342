# Shortens the stop of a server that has failed its check. A command such as `rndc stop` would wait for it until the unit's timeout.
#
# The check may have failed because the server is overloaded. So the server is killed only if it shows no sign of work, and
# otherwise has its whole timeout. These functions are part of systemd.sh, and use those of servers.sh. The variable $stand_ins names the
# programs that only wait for a server elsewhere. Killing them would end the unit, and leave that server running.
# shellcheck shell=sh disable=SC2034,SC2086,SC2154

# A server works if it uses this many clock ticks of processor time. The timers of an idle one need fewer.
working_ticks=10

# Adds the processes of the unit $1 to $watched, and those that its stop is meant to end to $doomed.
add_victims() {
	list_members
	own=$members
	if spares_children; then
		recall "$1"
		property MainPID
		own="$(server_ids) ${value#0}"
	fi
	for id in $own; do
		inspect "$id" || continue
		watched="$watched $id"
		read -r name <"/proc/$id/comm"
		is_among "$name" "$stand_ins" && is_protected=true
		is KillMode none || is SendSIGKILL no || doomed="$doomed $id:$born"
	done
}

# Prints these processes and all their descendants.
with_descendants() {
	while [ $# -gt 0 ]; do
		echo "$@"
		# shellcheck disable=SC2046
		set -- $(grep -lsE "^PPid:.($(echo "$@" | tr ' ' '|'))\$" /proc/[0-9]*/status | tr -cd '0-9\n')
	done
}

# Sets $used_ticks and $moved_bytes to the totals of the watched processes, and $is_busy to whether one of their threads computes,
# or waits for a processor or a disk.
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

# Sends the signal $1 to the doomed processes. Fails if none is left.
signal_doomed() {
	left=
	for entry in $doomed; do
		still_runs "$entry" && left="$left ${entry%:*}"
	done
	[ -n "$left" ] || return 1
	kill -s "$1" $left
	return 0
}

# Kills the server once it has been idle for $1 clock ticks. The unit's own stop may not have got as far as sending SIGTERM, so the
# server gets that first.
kill_when_idle() {
	idle_since='' has_term=false
	while signal_doomed 0 && kill -0 $$; do
		measure
		now=$(ticks)
		if [ -z "$idle_since" ] || $is_busy || [ "$moved_bytes" != "$idle_bytes" ] || [ $((used_ticks - idle_ticks)) -ge $working_ticks ]; then
			idle_since=$now idle_bytes=$moved_bytes idle_ticks=$used_ticks
		elif ! $has_term && [ $((now - idle_since)) -ge $(($1 / 2)) ]; then
			has_term=true
			signal_doomed TERM
		elif [ $((now - idle_since)) -ge "$1" ]; then
			signal_doomed KILL
		fi
		sleep 0.5
	done
}

# Begins to watch the server if its check has left a note with the time in milliseconds. The watcher's id is then in $helpers.
watch_for_hang() {
	[ -f "$hang_note" ] || return 0
	read -r patience_ms <"$hang_note"
	rm -f "$hang_note"
	watched='' doomed='' is_protected=false
	case $unit in *.service) add_victims "$unit" ;; esac
	each_part add_victims
	# A server that was only suspended can still shut down cleanly.
	signal_doomed CONT 2>/dev/null && ! $is_protected || return 0
	kill_when_idle $((patience_ms / 10)) >/dev/null 2>&1 &
	helpers="$helpers $!"
}
