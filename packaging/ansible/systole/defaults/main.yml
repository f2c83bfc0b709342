---
# meta/argument_specs.yml describes these variables.
systole_nodes: "{{ groups['systole'] }}"
systole_node_name: ""
systole_addresses: []
systole_witness: false
systole_package: ""
systole_firewalld_zone: ""
systole_configuration: ""
systole_overwrite: false
