# Judges a unit by its processes where systemd does not. A unit that is made from an init script stays active when its server has
# ended, and its stop leaves that server running. A unit that only groups others stays active when they have failed.
#
# Not every process is a server: a unit may leave a job in the background, which ends in due course. So a server is recognised
# while it runs, and recorded until its stop. These functions are part of systemd.sh, and read its last answer, $said.
# shellcheck shell=sh disable=SC2034,SC2086,SC2154

# After this many clock ticks, any process of a forking unit is taken for its server.
lasting_ticks=500
# A server has this many clock ticks to listen again after a start or a reload of its unit.
starting_ticks=30000
# A server that replaces its own process has this many.
replacing_ticks=1000
# A server that its unit has left running gets SIGTERM after this many clock ticks.
term_ticks=300

# Whether a property of the last answer has this value.
is() {
	property "$1"
	[ "$value" = "$2" ]
}

# Whether the word $1 is in the list $2.
is_among() {
	case " $2 " in *" $1 "*) return 0 ;; esac
	return 1
}

# Sets $parent, $born and $cpu_ticks for the process $1. Fails if that has ended.
inspect() {
	{ read -r fields <"/proc/$1/stat"; } 2>/dev/null || return 1
	set -- ${fields##*) }
	# The first thread of a process is a zombie while the others end.
	[ "$1" != Z ] || [ "${18}" -gt 1 ] || return 1
	parent=$2 born=${20} cpu_ticks=$((${12} + ${13} + ${14} + ${15}))
}

# Prints the clock ticks since the boot. In a container, /proc/uptime may be another clock than that of the processes.
ticks() {
	(inspect self; echo "$born")
}

# Sets $members to the processes in the unit's control group.
list_members() {
	members=
	property ControlGroup
	[ -n "$value" ] || return 0
	for root in /sys/fs/cgroup/unified /sys/fs/cgroup/systemd /sys/fs/cgroup; do
		[ -d "$root$value" ] || continue
		members=$(find "$root$value" -name cgroup.procs -exec cat {} + 2>/dev/null | paste -sd ' ' -)
		break
	done
}

# Whether the process $1, which is given as ID:START, still runs.
still_runs() {
	inspect "${1%:*}" && [ "$born" = "${1#*:}" ]
}

# The record of the unit $1 has these lines. Times are in clock ticks.
#   $evidence   "proven" if the server has a port or a PID file, "lasting" if it has only stayed, and "main" for any other main process
#   $seen_at    when the whole server was last seen; then $missed_at, when a part of it was first missed
#   $servers    its processes, each as ID:START, because an id is used again
#   $sockets    the sockets on which they listen
#   $ports      the TCP ports of those sockets
#   $daemons    ID:START,MARK for each mark of each daemon; a young daemon has the empty mark
#   $change     systemd's stamp of the unit's last start or reload; then $unchanged_at and $changed_at, between which that took place
record_of() {
	record=/run/systemd/system/$1.d/systole.server
}

# Reads the record of the unit $1, and keeps only the processes that still run.
recall() {
	record_of "$1"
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
		! still_runs "$entry" || servers="$servers $entry"
	done
}

# Writes the record, unless a tool only looks at the unit.
remember() {
	[ "$verb" != monitor ] && [ -d /run/systemd/system ] || return 0
	(
		umask 022
		mkdir -p "${record%/*}" && printf '%s\n' "$evidence" "$seen_at $missed_at" "$servers" "$sockets" "$ports" "$daemons" \
			"${change:-none} $unchanged_at $changed_at" >"$record.$$" && mv "$record.$$" "$record"
	) 2>/dev/null
}

add_servers() {
	for id; do
		inspect "$id" && ! is_among "$id:$born" "$servers" && servers="$servers $id:$born"
	done
}

server_ids() {
	for entry in $servers; do printf '%s ' "${entry%:*}"; done
}

# Whether a stop of the unit leaves processes running. For an init script, that is not the choice of its author.
spares_children() {
	is KillMode process || is KillMode none
}

is_init_script() {
	! is SourcePath '' && is Type forking
}

# Whether the unit's server can end, or outlive a stop, without systemd's knowledge.
is_unwatched() {
	is RemainAfterExit yes || is_init_script || { is Type forking && is ExecMainPID 0; }
}

# Looks for the server of the active unit $1. Fails if it has none; $evidence then says whether it had one. Also fails if only one of its
# daemons is gone, and then sets $lost_daemon to the reason.
has_server() {
	recall "$1"
	now=$(ticks) missing='' lost_daemon=''
	property StateChangeTimestampMonotonic
	if [ "$change" != "${value:-0}" ]; then
		change=${value:-0} unchanged_at=$seen_at changed_at=$now missed_at=''
		forget_marks
	fi
	list_ended_daemons
	! needs_search || search_daemons
	[ -n "$servers" ] || [ "$evidence" = proven ] || add_lasting_servers
	is_unwatched || missing=
	if [ -n "$servers" ] && [ -z "$missing" ]; then
		seen_at=$now missed_at=''
		remember
		return 0
	fi
	[ "$evidence" = proven ] || return 1
	missed_at=${missed_at:-$now}
	remember
	! awaits_successor || return 0
	[ -n "$servers" ] || return 1
	# One of the other daemons may be about to start the missing one again.
	[ $((now - missed_at)) -ge $lasting_ticks ] || return 0
	lost_daemon=$(describe_missing $missing)
	return 1
}

# Takes the members that have stayed for the server of a unit without a port or a PID file, or those that have replaced such a server.
add_lasting_servers() {
	if [ "$evidence" = lasting ]; then
		for member in $members; do
			! is_new_orphan "$member" || add_servers "$member"
		done
	elif is_init_script || { is Type forking && ! spares_children; }; then
		for member in $members; do
			inspect "$member" && [ $((now - born)) -ge $lasting_ticks ] && add_servers "$member" && evidence=lasting
		done
	fi
}

has_main_process() {
	! is MainPID 0 && ! is MainPID ''
}

had_server() {
	[ "$evidence" = proven ] || [ "$evidence" = lasting ]
}

# Sets $lost if the unit's init script tells that its server does not run. Only a script that deals with a process is asked, because
# the status of any other, such as a firewall's, means something else.
ask_init_script() {
	property SourcePath
	script=$value
	grep -v '^[[:space:]]*#' "$script" 2>/dev/null | grep -v '^DAEMON=.\?none' |
		grep -qiE '^DAEMON=|pid_?file|\.pid|pidof|pgrep|start.stop.daemon|status_of_proc|(start|check|kill)proc' || return 0
	if grep -qE '^[^#]*\bstatus\b[^#]*\)|^[^#]*init-d-script' "$script"; then
		# Without these variables, the libraries of the distributions would pass the question on to systemd.
		answer=$(cd / && SYSTEMCTL_SKIP_REDIRECT=1 _SYSTEMCTL_SKIP_REDIRECT=1 SYSTEMD_NO_WRAP=1 \
			timeout -s KILL 3 "$script" status 2>&1 </dev/null)
		# With LSB's codes 1 to 3, the server is not running. But scripts also use them to refuse an action.
		case $?,$answer in
		0,*) return 0 ;;
		*[Uu]sage*) ;;
		[123],*) lost="'$script status' says that the server is not running"; return 0 ;;
		esac
	fi
	file=$(declared PIDFILE | sed "s|\${\?NAME}\?|$(declared NAME)|")
	read_pid_file "$file" || return 0
	inspect "$id" || lost="the process that $file names has ended"
}

# Prints the value that the init script $script gives its variable $1.
declared() {
	sed -n "s/^$1=\([^ ;|]*\).*/\1/Ip" "$script" | tail -n 1 | tr -d "\"'"
}

# Adds to $parts the units that the unit both starts and stops. A part that is a resource is judged by its own monitor.
add_parts() {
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

# Calls the function $1 with each part of the unit, and with their parts, while $said is the answer about that part.
each_part() {
	of_unit=$said parts='' visited=''
	add_parts
	while [ "$parts" != "$visited" ]; do
		unvisited=${parts#"$visited"} visited=$parts
		for part in $unvisited; do
			look "$part"
			add_parts
			"$1" "$part"
		done
	done
	said=$of_unit code=0
}

# A part has failed if it had run and has crashed, or if its server has ended in any way. One that systemd starts on demand may end.
judge_part() {
	case $1 in *.target) return 0 ;; esac
	recall "$1"
	if has_job || is ActiveState reloading || { is ActiveState activating && is Result success; }; then
		has_running_part=true
	elif is ActiveState active; then
		if has_server "$1"; then
			has_running_part=true
		elif [ -n "$lost_daemon" ]; then
			lost="in $1, $lost_daemon" lost_unit=$1
		elif has_main_process; then
			has_running_part=true
			[ -n "$evidence" ] || { evidence=main; remember; }
		elif had_server; then
			lost="the server of $1 has ended" lost_unit=$1
		fi
	elif ! is Result success; then
		if [ -n "$evidence" ]; then
			property Result
			lost="$1 has ended with the result '$value'" lost_unit=$1
		elif ! is Type oneshot; then
			unstarted=$1
		fi
	elif had_server && is TriggeredBy ''; then
		lost="$1 has stopped" lost_unit=$1
	fi
}

# Sets $lost to the reason if the unit is active although its server is gone, and $lost_unit to the unit of that server.
judge() {
	lost='' lost_unit=$unit
	case $unit in *.service|*.target) ;; *) return 0 ;; esac
	is ActiveState active && ! has_job || return 0
	if is_unwatched; then
		! has_server "$unit" || return 0
		had_server && ! has_main_process && lost='no process of the server is left'
		lost=${lost_daemon:-$lost}
		[ -n "$lost$members" ] || [ "$verb" = stop ] || ! is_init_script || ask_init_script
	fi
	[ -z "$lost" ] && ! has_main_process || return 0
	has_running_part=false unstarted=''
	each_part judge_part
	[ -n "$lost" ] || [ -z "$unstarted" ] || $has_running_part || lost="$unstarted has failed to start" lost_unit=$unstarted
}

# The same after `settle`. Somebody's restart may begin between systemd's answer and the look at the processes, so a loss must last.
judge_calmly() {
	for _ in 1 2; do
		judge
		[ -n "$lost" ] || return 0
		sleep 0.2
		settle
	done
	judge
}

# Ends the server that the stop of the unit $1 has left running, with the workers that share its sockets. Other children stay.
# The server may still be writing its data, so it is killed only shortly before the timeout would get the node fenced.
end_server() {
	is Type forking && spares_children && is_unwatched || return 0
	recall "$1"
	had_server || return 0
	term_at=$(($(ticks) + term_ticks)) signal=CONT
	while :; do
		list_members
		# shellcheck disable=SC2046
		add_servers $(open_sockets "$sockets" "$members" | cut -d ' ' -f 1 | uniq)
		left=$(server_ids)
		[ -n "$left" ] || return 0
		remember
		echo "systemd has stopped $1, but its server still runs: $left" >&2
		now=$(ticks)
		[ -z "$term_at" ] || [ "$now" -lt "$term_at" ] || signal=TERM term_at=''
		inspect $$
		[ $((now - born)) -lt $((timeout_ms * 8 / 100)) ] || is SendSIGKILL no || signal=KILL
		[ -z "$signal" ] || is KillMode none || kill -s $signal $left 2>/dev/null
		signal=''
		sleep 0.2
		recall "$1"
	done
}

# Keeps the record of the unit $1 beyond its stop. No process that exists now can be the server that the next start must bring back.
expect_server() {
	recall "$1"
	seen_at=$(ticks)
	remember
}

forget_server() {
	record_of "$1"
	[ ! -e "$record" ] || rm -f "$record"
}
