#!/bin/bash
# The lesser of two nodes is lost: it runs `mail`, the other runs everything else. usage: lesser-node.sh DRILL RUNS
set -eu
lab=$(mktemp -d)/lab
systole lab up --nodes 2 --dir "$lab" >/dev/null
trap 'systole lab down --dir "$lab" >/dev/null' EXIT
on() { systole lab exec --dir "$lab" alpha "$@" >/dev/null; }
nodes=(alpha beta)
for run in $(seq "$2"); do
    for place in "web ${nodes[run % 2]}" "database ${nodes[run % 2]}" "mail ${nodes[(run + 1) % 2]}"; do
        set -- "$1" "$2" $place
        on crm_resource --move -r "$3" -N "$4" 2>/dev/null || true # it may be there already
    done
    on crm_resource --wait
    for resource in web database mail; do on crm_resource --clear -r $resource; done
    sleep 1
    systole drill "$1" --lab "$lab" | grep -E '^Run|failover|expectation|FAILED' | tr -s ' \n' ' '
    echo
done
