---
- name: Report a configuration that cannot be compared yet
  ansible.builtin.debug:
    msg: The configuration would be applied once all nodes are running.
  register: systole_postponed
  changed_when: true
  when: ansible_check_mode and (systole_newcomers | length > 0 or not systole_state.quorate | default(false))

- name: Compare and apply
  when: systole_postponed is skipped
  vars:
    # The cluster knows a file by its path, so this must be the same in every run, also in check mode.
    systole_file: /run/systole-ansible.xml
  block:
    - name: Copy the configuration, which may hold passwords
      ansible.builtin.copy:
        content: "{{ systole_configuration }}"
        dest: "{{ systole_file }}"
        mode: "0600"
      changed_when: false
      check_mode: false
      no_log: true

    - name: Apply the configuration
      ansible.builtin.command:
        argv: "{{ ['systole', 'config', 'apply', systole_file, '--json'] + (['--overwrite'] if systole_overwrite | bool else []) + systole_dry_run }}"
      register: systole_apply
      changed_when: (systole_apply.stdout | from_json).changes | default([]) | length > 0
      check_mode: false

    - name: Show the changes
      ansible.builtin.debug:
        msg: "{{ systole_apply.stdout | from_json }}"
      when: (systole_apply.stdout | from_json).changes | length > 0
  always:
    - name: Remove the copy
      ansible.builtin.file:
        path: "{{ systole_file }}"
        state: absent
      changed_when: false
      check_mode: false
