---
- name: Start the daemons
  ansible.builtin.command:
    argv: "{{ ['systole', 'cluster', 'start', '--json'] + systole_dry_run }}"
  register: systole_start
  changed_when: (systole_start.stdout | from_json).changed or (systole_start.stdout | from_json).would_change | default(false)
  check_mode: false

- name: Wait until the node is online
  ansible.builtin.command: systole cluster start --json
  register: systole_wait
  until: (systole_wait.stdout | from_json).online | default(false)
  retries: 20
  delay: 1
  changed_when: false
  when: not ansible_check_mode and not (systole_start.stdout | from_json).online
