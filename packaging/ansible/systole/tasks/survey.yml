---
- name: Ask each host for its membership
  ansible.builtin.command: systole cluster status --json
  register: systole_status
  changed_when: false
  failed_when: false
  check_mode: false

- name: Look for systemd
  ansible.builtin.stat:
    path: /run/systemd/system
  register: systole_systemd

- name: Remember the answer
  ansible.builtin.set_fact:
    systole_state: >-
      {{ systole_answer | combine({'host': inventory_hostname, 'witness': systole_witness | bool,
                                   'configured': systole_answer.configured | default('id' in systole_answer)}) }}
  vars:
    systole_answer: "{{ systole_status.stdout | default('{}', true) | from_json }}"

- name: Check that the hosts can form one cluster
  ansible.builtin.fail:
    msg: "{{ item.problem }}"
  when: item.found | bool
  loop_control:
    label: "{{ item.name }}"
  loop:
    - name: program
      found: "{{ systole_state.version is not defined and not (ansible_check_mode and systole_package | length > 0) }}"
      problem: Install Systole 0.2.0 or later on this host, or set systole_package.
    - name: inventory
      found: "{{ inventory_hostname not in systole_nodes }}"
      problem: This host is not in systole_nodes.
    - name: one cluster
      found: "{{ systole_members | selectattr('id', 'defined') | map(attribute='id') | unique | list | length > 1 }}"
      problem: The hosts belong to different clusters. Run "systole cluster leave" on those that are in the wrong one.
    - name: no second cluster
      found: "{{ not systole_members and systole_seen | length < systole_nodes | length }}"
      problem: A host that is left out of this run may have the cluster already. Include a member, or all of systole_nodes.
    - name: not only witnesses
      found: "{{ not systole_members and not systole_seen | rejectattr('witness') | list }}"
      problem: A cluster needs a node that is not a witness.
