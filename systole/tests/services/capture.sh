#!/bin/sh
# Prints what a release makes of each request. Usage, in a checkout of that release: capture.sh PROGRAM
set -eu
here="$(cd "$(dirname "$0")" && pwd)"
work="$(mktemp -d)"
trap 'rm -r "$work"' EXIT
export CIB_file="$work/cib.xml" SYSTOLE_CONFIG="$work/systole.toml"
cp "$here/cluster.xml" "$CIB_file"
cat >"$SYSTOLE_CONFIG" <<END
[cluster]
name = 'shop'
id = '3f6c1d0a8b7e4c52'
[node]
name = 'alpha'
raft_id = 1
addresses = ['192.0.2.1']
[paths]
run_dir = '$work/run'
agents_dirs = ['$here/../../../agents/ocf']
END

while read -r options; do
	# shellcheck disable=SC2086 # these are several words
	"$1" service add new $options --xml --force --dry-run >"$work/said" </dev/null
	echo "\$ service add new $options"
	sed -n '/^<configuration>/,/^<\/configuration>/s/^ *//p' "$work/said" | tr -d '\n'
	echo
done <"$here/requests.txt"
