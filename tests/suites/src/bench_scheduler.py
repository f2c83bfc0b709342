#!/usr/bin/python3 -ES
"""Prints the cluster that `bench scheduler` measures: bench_scheduler.py NODES RESOURCES SEED

All nodes are online and have no history, so every probe is due. Each resource is a Dummy with a monitor. A quarter of them are in
groups of four, and up to ten are cloned. For every 100 groups, clones and single resources, there are 10 preferred nodes,
2 location rules, 5 colocations and 5 orderings.

The same arguments give the same document, which Pacemaker 2.1.5 reads too. A change to the order in which random numbers are drawn
gives other clusters, and the figures in docs/results/performance.md must then be measured again.
"""

import random
import sys

GROUP_SIZE = 4
OPTIONS = {
    "have-watchdog": "false",
    "cluster-infrastructure": "corosync",
    "cluster-name": "bench",
    "stonith-enabled": "false",
    "no-quorum-policy": "stop",
}


def main():
    node_count, resource_count, seed = map(int, sys.argv[1:])
    dice = random.Random(seed)
    nodes = [f"node{number + 1}" for number in range(node_count)]
    print(
        '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"'
        ' have-quorum="1" dc-uuid="1" cib-last-written="Wed Jul  1 00:00:00 2026">'
    )
    print(' <configuration>\n  <crm_config>\n   <cluster_property_set id="cib-bootstrap-options">')
    for name, value in OPTIONS.items():
        print(f'    <nvpair id="cib-bootstrap-options-{name}" name="{name}" value="{value}"/>')
    print("   </cluster_property_set>\n  </crm_config>\n  <nodes>")
    for number, node in enumerate(nodes, 1):
        print(f'   <node id="{number}" uname="{node}"/>')
    print("  </nodes>\n  <resources>")
    ids = print_resources(dice, resource_count)
    print("  </resources>\n  <constraints>")
    print_locations(dice, ids, nodes)
    print_relations(dice, ids)
    print('  </constraints>\n  <rsc_defaults>\n   <meta_attributes id="rsc-options">')
    print('    <nvpair id="rsc-options-resource-stickiness" name="resource-stickiness" value="1"/>')
    print("   </meta_attributes>\n  </rsc_defaults>\n </configuration>\n <status>")
    for number, node in enumerate(nodes, 1):
        print(
            f'  <node_state id="{number}" uname="{node}" in_ccm="true" crmd="online" join="member" expected="member"'
            f' crm-debug-origin="gen"><lrm id="{number}"><lrm_resources/></lrm></node_state>'
        )
    print(" </status>\n</cib>")


def print_resources(dice, count):
    """Returns the ids of the groups, the clones and the single resources."""
    groups = count // 4 // GROUP_SIZE
    clones = min(10, max(1, count // 50))
    kinds = ["group"] * groups + ["clone"] * clones + ["single"] * (count - groups * GROUP_SIZE - clones)
    dice.shuffle(kinds)
    names = (f"rsc{number}" for number in range(count))
    ids = []
    for kind in kinds:
        if kind == "group":
            ids.append(f"grp{len(ids)}")
            print(f'   <group id="{ids[-1]}">')
            for _ in range(GROUP_SIZE):
                print_primitive(next(names), "    ")
            print("   </group>")
        elif kind == "clone":
            is_everywhere = sum(map(is_clone, ids)) % 2 == 0
            ids.append(print_clone(next(names), is_everywhere))
        else:
            ids.append(next(names))
            print_primitive(ids[-1], "   ")
    return ids


def print_clone(name, is_everywhere):
    """Returns the id of the clone."""
    clone = f"{name}-clone"
    print(f'   <clone id="{clone}">\n    <meta_attributes id="{clone}-meta">')
    print(f'     <nvpair id="{clone}-meta-interleave" name="interleave" value="true"/>')
    if not is_everywhere:
        print(f'     <nvpair id="{clone}-meta-clone-max" name="clone-max" value="2"/>')
    print("    </meta_attributes>")
    print_primitive(name, "    ")
    print("   </clone>")
    return clone


def print_primitive(name, indent):
    print(f'{indent}<primitive id="{name}" class="ocf" provider="pacemaker" type="Dummy">\n{indent} <operations>')
    print(f'{indent}  <op id="{name}-monitor-10s" name="monitor" interval="10s" timeout="20s"/>')
    for action in ("start", "stop"):
        print(f'{indent}  <op id="{name}-{action}-0" name="{action}" interval="0s" timeout="20s"/>')
    print(f"{indent} </operations>\n{indent}</primitive>")


def print_locations(dice, ids, nodes):
    for number in range(max(1, len(ids) // 10)):
        resource, node, score = dice.choice(ids), dice.choice(nodes), dice.randrange(50, 201)
        print(f'   <rsc_location id="loc{number}" rsc="{resource}" node="{node}" score="{score}"/>')
    for number in range(max(1, len(ids) // 50)):
        resource, node = dice.choice(ids), dice.choice(nodes)
        print(
            f'   <rsc_location id="locr{number}" rsc="{resource}"><rule id="locr{number}-r" score="-50">'
            f'<expression id="locr{number}-e" attribute="#uname" operation="eq" value="{node}"/></rule></rsc_location>'
        )


def print_relations(dice, ids):
    """A resource depends only on earlier ones, so there is no cycle."""
    pairs = distinct_pairs(dice, [id for id in ids if not is_clone(id)])
    count = max(1, len(ids) // 20)
    for number in range(count):
        earlier, later = next(pairs)
        score = ("INFINITY", dice.randrange(10, 500), -dice.randrange(10, 500))[number % 3]
        print(f'   <rsc_colocation id="col{number}" rsc="{later}" with-rsc="{earlier}" score="{score}"/>')
    for number in range(count):
        earlier, later = next(pairs)
        kind = ("Mandatory", "Optional")[number % 2]
        print(f'   <rsc_order id="ord{number}" first="{earlier}" then="{later}" kind="{kind}"/>')


def distinct_pairs(dice, ids):
    seen = set()
    while True:
        earlier, later = sorted(dice.sample(range(len(ids)), 2))
        if (earlier, later) not in seen:
            seen.add((earlier, later))
            yield ids[earlier], ids[later]


def is_clone(id):
    return id.endswith("-clone")


main()
