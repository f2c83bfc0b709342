# Checks a unit's processes in the cases where systemd's state is misleading. A unit that is generated from an init script stays active when
# its server has died, and its stop can leave the server running. A unit that only groups other units stays active when those have failed.
#
# Not every process is a server: a unit may leave a job in the background, whose end is no failure. So the server's processes are identified
# while they run, and saved in a file (the unit's "record") until the unit is stopped. This file is concatenated with systemd.sh, and its
# functions read $said, which holds the latest output of `systemctl show`.
# shellcheck shell=sh disable=SC2034,SC2086,SC2154

# A process of a Type=forking unit counts as the unit's server once it has run for this many clock ticks (1/100 s), even without a port or a
# PID file. A daemon that has ended is given the same time to come back, if other daemons of the unit still run.
server_age_ticks=500
# After a start or a reload of its unit, a server has this many clock ticks (1/100 s) to listen again before it counts as failed.
starting_ticks=30000
# When a server replaces itself with a new process, without a reload of its unit, the new process has this many clock ticks (1/100 s) to
# begin listening before the server counts as failed.
replacing_ticks=1000
# If a server still runs after systemd has stopped its unit, it gets SIGTERM after this many clock ticks (1/100 s).
term_ticks=300

# Whether the unit property $1 has the value $2 in the latest output of `systemctl show`.
is() {
	property "$1"
	[ "$value" = "$2" ]
}

# Whether the word $1 is in the space-separated list $2.
is_among() {
	case " $2 " in *" $1 "*) return 0 ;; esac
	return 1
}

# Reads /proc/$1/stat, and sets $parent to the parent's PID, $born to the start time in clock ticks since boot, and $cpu_ticks to the
# processor time used. Fails if the process $1 has ended.
inspect() {
	{ read -r fields <"/proc/$1/stat"; } 2>/dev/null || return 1
	set -- ${fields##*) }
	# The main thread can be a zombie while other threads are still exiting, so state Z means dead only if one thread is left (${18}).
	[ "$1" != Z ] || [ "${18}" -gt 1 ] || return 1
	parent=$2 born=${20} cpu_ticks=$((${12} + ${13} + ${14} + ${15}))
}

# Prints the current time in clock ticks since boot, by reading the start time of a new subshell. /proc/uptime is not used, because in a
# container it may count from another moment than the start times of processes do.
ticks() {
	(inspect self; echo "$born")
}

# Sets $unit_pids to the PIDs of all processes in the unit's control group, including nested groups.
set_unit_pids() {
	unit_pids=
	property ControlGroup
	[ -n "$value" ] || return 0
	for root in /sys/fs/cgroup/unified /sys/fs/cgroup/systemd /sys/fs/cgroup; do
		[ -d "$root$value" ] || continue
		unit_pids=$(find "$root$value" -name cgroup.procs -exec cat {} + 2>/dev/null | paste -sd ' ' -)
		break
	done
}

# Whether the process $1, given as PID:START_TIME, still runs. The start time tells it from a later process that reuses the PID.
process_still_runs() {
	inspect "${1%:*}" && [ "$born" = "${1#*:}" ]
}

# Sets $record to the path of the file that saves, between operations, what is known about the server of the unit $1. The lines of that file
# hold these variables, with times in clock ticks since boot:
#   $evidence   how the server was identified: "proven" by a port or a PID file, "lasting" only by having run for some time,
#               or "main" by being systemd's main process of the unit
#   $seen_at    when all daemons of the server were last seen running; then $missed_at, when one was first found missing
#   $servers    the server's processes, each as PID:START_TIME, because PIDs are reused
#   $sockets    the inodes of the sockets on which those processes listen
#   $ports      the TCP ports of those sockets, in hexadecimal
#   $daemons    PID:START_TIME,PORT_OR_FILE for each port and PID file of each daemon; the last part is empty for a newly started daemon
#   $change     systemd's timestamp of the unit's last start or reload; then $unchanged_at and $changed_at, between which that happened
set_record_path() {
	record=/run/systemd/system/$1.d/systole.server
}

# Loads the saved state of the server of the unit $1 into variables, or defaults if nothing is saved. Processes that have ended since are
# left out of $servers.
read_server_record() {
	set_record_path "$1"
	evidence='' seen_at=0 missed_at='' recorded='' servers='' sockets='' ports='' daemons='' change=none unchanged_at=0 changed_at=0
	[ -r "$record" ] || return 0
	{
		read -r evidence
		read -r seen_at missed_at
		read -r recorded
		read -r sockets
		read -r ports
		read -r daemons
		read -r change unchanged_at changed_at
	} <"$record"
	daemons=${daemons:+ $daemons}
	for entry in $recorded; do
		! process_still_runs "$entry" || servers="$servers $entry"
	done
}

# Saves the state of the unit's server in the file $record. Does nothing in the operation "monitor", which only command-line tools use and
# which must not change the host. (The daemon's monitor is the operation "adopt".)
write_server_record() {
	[ "$verb" != monitor ] && [ -d /run/systemd/system ] || return 0
	(
		umask 022
		mkdir -p "${record%/*}" && printf '%s\n' "$evidence" "$seen_at $missed_at" "$servers" "$sockets" "$ports" "$daemons" \
			"${change:-none} $unchanged_at $changed_at" >"$record.$$" && mv "$record.$$" "$record"
	) 2>/dev/null
}

add_server_processes() {
	for id; do
		inspect "$id" && ! is_among "$id:$born" "$servers" && servers="$servers $id:$born"
	done
}

print_server_pids() {
	for entry in $servers; do printf '%s ' "${entry%:*}"; done
}

# Whether the unit's KillMode makes systemd leave child processes running at a stop. For an init script, systemd's generator sets that mode,
# so it does not mean that the script's author wants the server to survive.
stop_leaves_children_running() {
	is KillMode process || is KillMode none
}

is_init_script_unit() {
	! is SourcePath '' && is Type forking
}

# Whether the unit is of a kind whose server can die, or keep running after a stop, without systemd noticing.
systemd_cannot_track_server() {
	is RemainAfterExit yes || is_init_script_unit || { is Type forking && is ExecMainPID 0; }
}

# Whether the server of the active unit $1 is running. Also updates the saved state of that server. Fails if no server process is left;
# $evidence then says whether the unit ever had a server. Also fails if one of several daemons has ended, and then sets $lost_daemon to the
# failure reason.
has_server() {
	read_server_record "$1"
	now=$(ticks) missing='' lost_daemon=''
	property StateChangeTimestampMonotonic
	if [ "$change" != "${value:-0}" ]; then
		change=${value:-0} unchanged_at=$seen_at changed_at=$now missed_at=''
		forget_ports_and_pid_files
	fi
	find_ended_daemons
	! needs_daemon_scan || scan_unit_for_daemons
	[ -n "$servers" ] || [ "$evidence" = proven ] || add_long_running_processes_as_server
	systemd_cannot_track_server || missing=
	if [ -n "$servers" ] && [ -z "$missing" ]; then
		seen_at=$now missed_at=''
		write_server_record
		return 0
	fi
	[ "$evidence" = proven ] || return 1
	missed_at=${missed_at:-$now}
	write_server_record
	! replacement_may_be_starting || return 0
	[ -n "$servers" ] || return 1
	# Wait a while before reporting a missing daemon, because another daemon of the unit may be about to restart it.
	[ $((now - missed_at)) -ge $server_age_ticks ] || return 0
	lost_daemon=$(print_missing_daemon_reason $missing)
	return 1
}

# Identifies the server of a unit that has neither a port nor a PID file: adds to $servers the unit's processes that are at least
# $server_age_ticks old. If a server was identified by its age before and has ended, adds the new processes that have replaced it.
add_long_running_processes_as_server() {
	if [ "$evidence" = lasting ]; then
		for unit_pid in $unit_pids; do
			! is_new_top_level_process "$unit_pid" || add_server_processes "$unit_pid"
		done
	elif is_init_script_unit || { is Type forking && ! stop_leaves_children_running; }; then
		for unit_pid in $unit_pids; do
			inspect "$unit_pid" && [ $((now - born)) -ge $server_age_ticks ] && add_server_processes "$unit_pid" && evidence=lasting
		done
	fi
}

unit_has_main_pid() {
	! is MainPID 0 && ! is MainPID ''
}

has_recorded_server() {
	[ "$evidence" = proven ] || [ "$evidence" = lasting ]
}

# Sets $lost to a failure reason if the status action or the PID file of the unit's init script shows that its server is not running. Scripts
# that do not appear to manage a process are skipped, because their status, such as a firewall's, means something else.
check_init_script_status() {
	property SourcePath
	script=$value
	grep -v '^[[:space:]]*#' "$script" 2>/dev/null | grep -v '^DAEMON=.\?none' |
		grep -qiE '^DAEMON=|pid_?file|\.pid|pidof|pgrep|start.stop.daemon|status_of_proc|(start|check|kill)proc' || return 0
	if grep -qE '^[^#]*\bstatus\b[^#]*\)|^[^#]*init-d-script' "$script"; then
		# Without these variables, the distributions' init script libraries would redirect the status action to systemctl.
		answer=$(cd / && SYSTEMCTL_SKIP_REDIRECT=1 _SYSTEMCTL_SKIP_REDIRECT=1 SYSTEMD_NO_WRAP=1 \
			timeout -s KILL 3 "$script" status 2>&1 </dev/null)
		# The LSB exit codes 1 to 3 mean that the server is not running, unless the script only printed its usage because it has no status
		# action.
		case $?,$answer in
		0,*) return 0 ;;
		*[Uu]sage*) ;;
		[123],*) lost="'$script status' says that the server is not running"; return 0 ;;
		esac
	fi
	file=$(declared PIDFILE | sed "s|\${\?NAME}\?|$(declared NAME)|")
	read_id_from_pid_file "$file" || return 0
	inspect "$id" || lost="the process that $file names has ended"
}

# Prints the value that the text of the init script $script assigns to the shell variable named $1, without running the script.
declared() {
	sed -n "s/^$1=\([^ ;|]*\).*/\1/Ip" "$script" | tail -n 1 | tr -d "\"'"
}

# Adds to $parts the units that the last queried unit groups: those that it pulls in at its start and that also stop with it (PartOf= or
# BindsTo=). Units that are cluster resources themselves are left out, because they have their own monitors.
add_grouped_units() {
	pulled=
	for kind in Requires Wants BindsTo; do
		property $kind
		pulled="$pulled $value"
	done
	property ConsistsOf
	bound=$value
	property BoundBy
	[ -n "$bound$value" ] || return 0
	pulled=$(names "$pulled")
	for name in $(names "$bound $value"); do
		case $name in *.service|*.target) ;; *) continue ;; esac
		is_among "$name" "$pulled" && ! is_among "$name" "$unit $parts" && ! is_resource "$name" && parts="$parts $name"
	done
}

# Calls the function $1 with the name of each unit that starts and stops together with $unit, recursively. During each call, $said holds the
# output of `systemctl show` for that unit. Afterwards $said is restored.
for_each_grouped_unit() {
	of_unit=$said parts='' visited=''
	add_grouped_units
	while [ "$parts" != "$visited" ]; do
		unvisited=${parts#"$visited"} visited=$parts
		for part in $unvisited; do
			look "$part"
			add_grouped_units
			"$1" "$part"
		done
	done
	said=$of_unit code=0
}

# Checks the unit $1, one of those that start and stop together with $unit, and sets $lost and $lost_unit if it has failed. It has failed if
# it ran earlier and then crashed, or if its server has ended, even cleanly. A unit that systemd starts on demand may stop cleanly.
check_grouped_unit() {
	case $1 in *.target) return 0 ;; esac
	read_server_record "$1"
	if has_job || is ActiveState reloading || { is ActiveState activating && is Result success; }; then
		has_running_part=true
	elif is ActiveState active; then
		if has_server "$1"; then
			has_running_part=true
		elif [ -n "$lost_daemon" ]; then
			lost="in $1, $lost_daemon" lost_unit=$1
		elif unit_has_main_pid; then
			has_running_part=true
			[ -n "$evidence" ] || { evidence=main; write_server_record; }
		elif has_recorded_server; then
			lost="the server of $1 has ended" lost_unit=$1
		fi
	elif ! is Result success; then
		if [ -n "$evidence" ]; then
			property Result
			lost="$1 has ended with the result '$value'" lost_unit=$1
		elif ! is Type oneshot; then
			unstarted=$1
		fi
	elif has_recorded_server && is TriggeredBy ''; then
		lost="$1 has stopped" lost_unit=$1
	fi
}

# If systemd calls $unit active although its server has died, sets $lost to the failure reason. Sets $lost_unit to the unit that ran the dead
# server, which is $unit or one of the units that it groups.
check_for_lost_server() {
	lost='' lost_unit=$unit
	case $unit in *.service|*.target) ;; *) return 0 ;; esac
	is ActiveState active && ! has_job || return 0
	if systemd_cannot_track_server; then
		! has_server "$unit" || return 0
		has_recorded_server && ! unit_has_main_pid && lost='no process of the server is left'
		lost=${lost_daemon:-$lost}
		[ -n "$lost$unit_pids" ] || [ "$verb" = stop ] || ! is_init_script_unit || check_init_script_status
	fi
	[ -z "$lost" ] && ! unit_has_main_pid || return 0
	has_running_part=false unstarted=''
	for_each_grouped_unit check_grouped_unit
	[ -n "$lost" ] || [ -z "$unstarted" ] || $has_running_part || lost="$unstarted has failed to start" lost_unit=$unstarted
}

# Checks whether the unit's server has died, and leaves $lost set only if three checks in a row say so. One check can be wrong, because
# somebody may restart the unit between the query to systemd and the look at the processes. The caller must have called `settle`.
check_for_lost_server_with_retries() {
	for _ in 1 2; do
		check_for_lost_server
		[ -n "$lost" ] || return 0
		sleep 0.2
		settle
	done
	check_for_lost_server
}

# Terminates a server that still runs after systemd has stopped the unit $1, and the workers that share its sockets. Other child processes
# are left running. The server may still be writing its data, so it gets SIGKILL only after 80% of the operation's timeout, shortly before
# the failed stop would get the node fenced.
terminate_leftover_server() {
	is Type forking && stop_leaves_children_running && systemd_cannot_track_server || return 0
	read_server_record "$1"
	has_recorded_server || return 0
	term_at=$(($(ticks) + term_ticks)) signal=CONT
	while :; do
		set_unit_pids
		# shellcheck disable=SC2046
		add_server_processes $(print_socket_holders "$sockets" "$unit_pids" | cut -d ' ' -f 1 | uniq)
		left=$(print_server_pids)
		[ -n "$left" ] || return 0
		write_server_record
		echo "systemd has stopped $1, but its server still runs: $left" >&2
		now=$(ticks)
		[ -z "$term_at" ] || [ "$now" -lt "$term_at" ] || signal=TERM term_at=''
		inspect $$
		[ $((now - born)) -lt $((timeout_ms * 8 / 100)) ] || is SendSIGKILL no || signal=KILL
		[ -z "$signal" ] || is KillMode none || kill -s $signal $left 2>/dev/null
		signal=''
		sleep 0.2
		read_server_record "$1"
	done
}

# Keeps the saved server state of the unit $1 after its stop, so that the next start fails unless it brings up a server. Sets $seen_at to
# now, so that no process left over from before the stop is mistaken for a new server that is still starting.
require_server_at_next_start() {
	read_server_record "$1"
	seen_at=$(ticks)
	write_server_record
}

delete_server_record() {
	set_record_path "$1"
	[ ! -e "$record" ] || rm -f "$record"
}
