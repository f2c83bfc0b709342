#!/bin/bash
# Runs the unpacked agent of this name, and writes down each order that it gets.
root=/run/lab/fence/debian
agent=$root/usr/sbin/${0##*/}
given=
[ $# -gt 0 ] || given=$(cat)
value() { sed -En "s/^($1)=//p" <<<"$given" | tail -n 1; }
case $(value action) in
on | off | reboot) echo "$(value action) $(value 'plug|port')" >>/run/lab/fence/orders ;;
esac
export PYTHONPATH=$root/usr/share/fence no_proxy='*'
if [ "$(head -c 2 "$agent")" = '#!' ]; then
	exec "$agent" "$@" <<<"$given"
fi
# A compiled agent needs the C library of its own release.
loader=$(echo "$root"/usr/lib/*/ld-linux*)
exec "$loader" --library-path "${loader%/*}" "$agent" "$@" <<<"$given"
