---
# A token makes its holder root on every node, so the tasks that see it log nothing, and another one shows their errors.
- name: Add {{ systole_newcomer }}
  when: inventory_hostname == systole_newcomer
  block:
    - name: Make a token
      ansible.builtin.command: systole cluster token --valid 5min --json
      delegate_to: "{{ systole_first }}"
      register: systole_token
      changed_when: systole_token.rc == 0
      failed_when: false
      no_log: true

    - name: Join the cluster
      ansible.builtin.command:
        argv: >-
          {{ ['systole', 'cluster', 'join', (systole_token.stdout | from_json).member, '--token=-', '--json']
             + systole_place + (['--witness'] if systole_state.witness else []) }}
        stdin: "{{ (systole_token.stdout | from_json).token }}"
      register: systole_join
      changed_when: systole_join.rc == 0
      failed_when: false
      no_log: true
      when: systole_token.rc == 0

    - name: Say why the node has not joined
      ansible.builtin.fail:
        msg: "{{ ((systole_join if systole_token.rc == 0 else systole_token).stdout | from_json).error }}"
      when: systole_token.rc != 0 or systole_join.rc != 0

    - name: Start the new node
      ansible.builtin.import_tasks: start.yml
