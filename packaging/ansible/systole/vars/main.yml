---
systole_dry_run: "{{ ['--dry-run'] if ansible_check_mode else [] }}"
systole_place: >-
  {{ (['--node', systole_node_name] if systole_node_name else [])
     + (['--address', [systole_addresses] | flatten | join(',')] if systole_addresses else []) }}

# What the hosts of this cluster have said about themselves at the beginning of this run.
systole_seen: >-
  {{ systole_nodes | map('extract', hostvars) | selectattr('systole_state', 'defined') | map(attribute='systole_state') | list }}
systole_members: "{{ systole_seen | selectattr('configured') | list }}"

# The host that creates the cluster or is a member already. It makes the tokens and applies the configuration.
systole_first: "{{ ((systole_members or systole_seen) | sort(attribute='witness') | first).host }}"
systole_newcomers: "{{ systole_seen | rejectattr('configured') | map(attribute='host') | reject('eq', systole_first) | list }}"
