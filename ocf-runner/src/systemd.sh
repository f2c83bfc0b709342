# Runs one operation on a systemd unit. The arguments are:
#   $0  the path of systemctl
#   $1  the operation: start, stop, reload, monitor, adopt (the daemon's monitor, which also puts a running unit under the cluster's
#       control) or keep (at shutdown, stop the unit only after the cluster)
#   $2  the unit
#   $3  the timeout in milliseconds
#   $4  the path of the file that a failed health check writes if the unit's server hangs
# The caller kills the script when the timeout expires. The last line on standard error is shown to users as the reason for a failure.
export LC_ALL=C
verb=$1 unit=$2 timeout_ms=$3 hang_marker=$4
drop_in=/run/systemd/system/$unit.d/50-systole.conf
needed_drop_in=/run/systemd/system/$unit.d/50-systole-needed.conf

# Calls systemctl until systemd answers; the result is in $said and $code. While systemd re-executes itself (on every
# upgrade of its package), connections are lost, which says nothing about the unit.
ask() {
	while :; do
		said=$("$systemctl" --no-pager "$@" 2>&1); code=$?
		# Without systemd there is nothing to wait for.
		case $said in *'Failed to connect to bus'*) [ -d /run/systemd/system ] || return ;; esac
		case $said in
		*'not been booted with systemd'*) return ;;
		*'onnection reset'*|*'onnection refused'*|*'onnection timed out'*|*'onnection terminated'*|*'not connected'*|\
		*'disconnected'*|*'Broken pipe'*|*'Failed to wait for response'*|*'Failed to connect to bus'*|\
		*'Failed to activate service'*) echo "systemd does not answer: ${said%%"$line"See *}" >&2 ;;
		*) return ;;
		esac
		sleep 0.2
	done
}

# Asks for the state of the unit, or of the unit $1.
look() {
	ask show --property=LoadState,ActiveState,Type,Result,ExecMainStatus,DropInPaths,NeedDaemonReload,Job \
		--property=ControlGroup,KillMode,ExecMainPID,ConsistsOf,BoundBy,TriggeredBy,Triggers,Requires,Wants,BindsTo \
		--property=Id,MainPID,RemainAfterExit,SourcePath,SendSIGKILL,StateChangeTimestampMonotonic -- "${1:-$unit}"
}

# Sets $value to the property $1 of the last answer.
property() {
	value=$line$said
	case $value in
	*"$line$1="*) value=${value#*"$line$1="}; value=${value%%"$line"*} ;;
	*) value= ;;
	esac
}

# Prints the units in the value of a property. systemctl quotes a name that has a backslash, and doubles that.
names() {
	printf '%s\n' "$1" | sed 's/"//g; s/\\\\/\\/g'
}

is_down() {
	case $said in *ActiveState=inactive*|*ActiveState=failed*) return 0 ;; esac
	return 1
}

has_job() {
	case $said in *Job=[1-9]*) return 0 ;; esac
	return 1
}

# Whether the unit of the last answer has processes that a stop should have ended; their ids are in $left. systemd gives
# up on them when its own timeout has passed, and calls the unit failed or inactive (safety.md, 38).
has_processes() {
	left= wanted=any
	case $said in
	# Such a unit leaves all but its main process running on purpose, as sshd does with its sessions.
	*KillMode=process*|*KillMode=none*) property ExecMainPID; wanted=$value ;;
	*ExecMainPID=*|*ActiveState=failed*) ;;
	# It is no service. A mount may have started helpers that serve other mounts too.
	*) return 1 ;;
	esac
	set_unit_pids
	for unit_pid in $unit_pids; do
		[ "$wanted" != any ] && [ "$wanted" != "$unit_pid" ] || left="${left:+$left }$unit_pid"
	done
	[ -n "$left" ]
}

# Waits until nothing is left of the unit $1, for which a stop has been ordered.
drain() {
	while :; do
		look "$1"
		if is_down; then
			terminate_leftover_server "$1"
			has_processes || return 0
			echo "systemd has given up stopping $1, but its processes still run: $left" >&2
		else
			has_job || return 0
			echo "waiting for systemd to stop $1" >&2
		fi
		sleep 0.2
	done
}

is_resource() {
	[ -e "/run/systemd/system/$1.d/${drop_in##*/}" ]
}

# Sets $triggers to the units that can start this one and that its start opens, such as its socket. Left open, they would
# start it again after it has moved. One that is a resource has a stop of its own.
# If this unit is itself a socket, $listeners is the service that it has started, which would go on accepting connections.
find_triggers() {
	look
	listeners=
	property Triggers
	for listener in ${value:+$(names "$value")}; do
		case $unit in *.socket) is_resource "$listener" || listeners="$listeners $listener" ;; esac
	done
	needed= triggers=
	for kind in Requires Wants BindsTo; do
		property $kind
		needed="$needed $value"
	done
	property TriggeredBy
	[ -n "$value" ] || return 0
	needed=$(names "$needed")
	for trigger in $(names "$value"); do
		case "$needed " in *" $trigger "*) is_resource "$trigger" || triggers="$triggers $trigger" ;; esac
	done
}

# Stops these units at once. In its usual order, systemd would keep a socket or a path unit open for the unit that needs it,
# and during a shutdown for the cluster, which waits for this stop.
close() {
	[ $# = 0 ] || ask stop --job-mode=ignore-dependencies -- "$@"
}

# Prepares the stop for a shutdown. Returns whether it has closed the unit, for which an ordinary job would wait for ever.
make_way() {
	renew no
	case $unit in *.socket|*.path) close "$unit" && return ;; esac
	return 1
}

# systemd stops the units that are PartOf= this one or BindsTo= it, and theirs in turn, but does not wait for them.
drain_parts() {
	property ConsistsOf
	parts=$value
	property BoundBy
	for part in $(names "$parts") $(names "$value"); do
		case " $unit ${drained-} " in *" $part "*) continue ;; esac
		drained="${drained-} $part"
		# A part that is a resource has a stop of its own.
		! is_resource "$part" || continue
		drain "$part"
		delete_server_record "$part"
		drain_parts
	done
}

# Whether the unit is ordered after the cluster, directly or through other units.
follows_cluster() {
	ask show --property=After --value -- "$unit"
	earlier=" $(names "$said") " seen=' shutdown.target ' found=systole.service
	while :; do
		set --
		for name in $found; do
			case $earlier in *" $name "*) return 0 ;; esac
			case $seen in *" $name "*) ;; *) seen="$seen$name "; set -- "$@" "$name" ;; esac
		done
		[ $# -gt 0 ] || return 1
		ask show --property=Before --value -- "$@"
		[ "$code" = 0 ] || return 1
		found=$(names "$said")
	done
}

# Writes the settings by which systemd leaves the unit to the cluster: it neither restarts the unit, nor stops it at
# shutdown while the cluster runs. Units stop in the reverse of their order. If that order would form a cycle, which
# systemd may break by not stopping the cluster, the unit is taken out of the shutdown instead.
protect() {
	# Without systemd, the directory would make programs think that it runs.
	[ -d /run/systemd/system ] || return 0
	settings="[Unit]${line}Before=systole.service"
	! follows_cluster || settings="[Unit]${line}DefaultDependencies=no"
	case $unit in *.service) settings="$settings${line}[Service]${line}Restart=no" ;; esac
	[ "$(cat "$drop_in" 2>/dev/null)" != "$settings" ] || return 0
	# Under the daemon's umask, systemd would warn of the file's mode whenever it loads the unit.
	(umask 022; mkdir -p "${drop_in%/*}" && echo "$settings" >"$drop_in")
}

# Protects a running unit that somebody else has started. A reload can take longer than a monitor may, so the monitor
# does not wait for it. With the lock, one reload serves all units that are found together.
adopt() {
	case $said in *"${drop_in##*/}"*) [ ! -e "$drop_in" ] || return 0 ;; esac
	protect
	[ -e "$drop_in" ] || return 0
	(flock -w 60 9 && renew yes) 9</run/systemd/system >/dev/null 2>&1 &
}

# Waits until the unit is no longer starting or stopping. One that stops without a job has lost its main process, and its
# other processes get only a moment: they may stay for as long as TimeoutStopSec allows.
settle() {
	moments=
	while :; do
		look
		case $said in
		*ActiveState=activating*) echo "the unit is still starting or stopping: $(state)" >&2 ;;
		*ActiveState=deactivating*)
			echo "the unit is still starting or stopping: $(state)" >&2
			has_job || moments=x$moments
			[ "$moments" != xxx ] || return 0 ;;
		*)
			is_down && has_job || return 0
			echo 'the unit is waiting for its turn to start' >&2 ;;
		esac
		sleep 0.2
	done
}

state() {
	echo "$said" | grep -E '^(LoadState|ActiveState|Result|ExecMainStatus)=' | tr '\n' ' '
}

# Makes systemd reload changed units. $1 (yes, no): whether it must know that the cluster manages this unit.
renew() {
	look
	known=no
	case $said in *"${drop_in##*/}"*) known=yes ;; esac
	case $known,$said in
	"$1",*NeedDaemonReload=yes*) ;;
	"$1",*) return ;;
	esac
	echo 'waiting for systemd to reload its units' >&2
	ask daemon-reload
}

# Whether systemd is about to stop the cluster, as when the host shuts down.
cluster_ends() {
	ask show --property=Job -- systole.service
	has_job
}

# Runs a systemd job, and repeats it if somebody else's job for the unit cancelled it.
job() {
	while :; do
		echo "waiting for systemd to $1 $unit" >&2
		ask "$1" -- "$unit"
		case $said in
		*' canceled.'*) echo "$said" >&2 ;;
		*) return ;;
		esac
		sleep 0.2
	done
}

# Prints the journal lines that the processes of the unit $1 have logged since $2 seconds before this script began. Each line gets the prefix
# "Journal=", by which journal.rs finds it.
print_unit_journal() {
	inspect $$
	timeout 2 journalctl --quiet --no-pager --output=cat --lines=40 --since="-$((($(ticks) - born) / 100 + 1 + $2))s" \
		"_SYSTEMD_UNIT=$1" 2>/dev/null | sed 's/^/Journal=/'
}

# Prints the recent journal lines of the unit that `systemctl show` was last asked about, from $1 seconds before this script began. It uses
# the unit's Id property, because $unit may be an alias, under which the journal has no entries.
print_queried_unit_journal() {
	property Id
	print_unit_journal "${value:-$unit}" "$1"
}

fail() {
	[ -z "$said" ] || echo "${said%%"$line"See *}" >&2
	exit "$code"
}

line='
'
systemctl=$0
case $1 in
monitor|adopt)
	settle
	check_for_lost_server_with_retries
	printf '%s\n' "$said"
	[ "$code" = 0 ] || exit "$code"
	if [ -n "$lost" ]; then
		echo Lost=yes
		echo "$lost" >&2
		print_unit_journal "$lost_unit" 30
	elif is ActiveState deactivating; then
		print_queried_unit_journal 30
	elif ! is_down; then
		[ "$1" = monitor ] || adopt
	elif has_processes; then
		echo "Left=$left"
		echo "its processes still run: $left" >&2
	elif is ActiveState failed || is_resource "$unit"; then
		print_queried_unit_journal 30
	fi ;;
start)
	protect
	renew yes
	job start
	[ "$code" = 0 ] || { (look; print_queried_unit_journal 0) 2>/dev/null; fail; }
	# Only now has systemd loaded the units that this one pulls in, with their order.
	before=$settings
	protect
	[ "$settings" = "$before" ] || renew yes
	settle
	# Units of these types count as started once they are executed, even if they fail right away.
	case $said in
	*Type=simple*|*Type=exec*|*Type=idle*) sleep 0.5; settle ;;
	# A unit made from an init script also counts as started if its background server fails right away, so wait and look again.
	*) if is_init_script_unit; then sleep 0.5; settle; fi ;;
	esac
	check_for_lost_server_with_retries
	[ -z "$lost" ] || { echo "the unit has started without a server: $lost" >&2; print_unit_journal "$lost_unit" 0; exit 1; }
	case $said in
	*ActiveState=inactive*Type=oneshot*|*Type=oneshot*ActiveState=inactive*)
		echo 'the unit has finished and exited; as a resource it needs RemainAfterExit=yes' >&2 ;;
	*ActiveState=inactive*|*ActiveState=failed*|*ActiveState=deactivating*)
		echo "the unit ended as soon as it was started: $(state)" >&2 ;;
	*) exit 0 ;;
	esac
	print_queried_unit_journal 0
	exit 1 ;;
stop)
	rm -f "$drop_in" "$needed_drop_in"
	# While systemd is stopping the cluster, it holds back the stop of a unit that it knows as the cluster's. Only then
	# is a reload worth its time, which is seconds on a small machine. That may also begin just after this look.
	is_closed=false helpers=
	trap 'kill $helpers 2>/dev/null' EXIT
	if cluster_ends; then
		! make_way || is_closed=true
	else
		(while sleep 1 && kill -0 $$; do cluster_ends && { make_way; exit; }; done) >/dev/null 2>&1 &
		helpers=$!
	fi
	find_triggers
	# Update the files that record the unit's server processes before stopping it. If a server with a port or a PID file has died, its record
	# is kept after the stop, so that the next start fails unless it brings up a server again.
	check_for_lost_server
	[ -n "$lost" ] && [ "$lost_unit" = "$unit" ] && [ "$evidence" = proven ] && expects_server=true || expects_server=false
	start_hung_server_watcher
	while :; do
		close $triggers
		if $is_closed; then close "$unit"; else job stop; fi
		why=$said why_code=$code
		look
		if is_down; then
			drain_parts
			close $listeners
			for listener in $listeners; do drain "$listener"; done
			drain "$unit"
			if is_down; then
				if $expects_server; then require_server_at_next_start "$unit"; else delete_server_record "$unit"; fi
				exit 0
			fi
		fi
		said=$why code=$why_code
		[ "$code" = 0 ] || fail
		# Somebody started it again.
		sleep 0.2
	done ;;
keep)
	# An OCF agent needs this unit to stop its resource, so a drop-in makes systemd stop the unit after the cluster at shutdown. Putting
	# After= into systole.service instead could deadlock: if the needed unit is itself a resource, systemd would delay its stop until the
	# cluster has stopped, while the cluster waits for that stop.
	settings="[Unit]${line}Before=systole.service"
	! follows_cluster || settings=
	(umask 022; mkdir -p "${needed_drop_in%/*}" && echo "$settings" >"$needed_drop_in") || exit 1
	(flock -w 60 9 && ask daemon-reload) 9</run/systemd/system >/dev/null 2>&1 & ;;
*)
	ask "$1" -- "$unit"
	[ "$code" = 0 ] || fail ;;
esac
