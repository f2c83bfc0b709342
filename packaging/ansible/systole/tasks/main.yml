---
- name: Make the hosts a cluster
  any_errors_fatal: true
  block:
    - name: Install the package
      ansible.builtin.include_tasks: package.yml
      when: systole_package | length > 0

    - name: Find out what exists
      ansible.builtin.import_tasks: survey.yml

    - name: Open the ports
      ansible.builtin.include_tasks: firewalld.yml
      when: systole_firewalld_zone | length > 0 and systole_state.version is defined

    - name: Create the cluster, or compare a member with the inventory
      ansible.builtin.command:
        argv: "{{ ['systole', 'cluster', 'init', '--json', '--name', systole_cluster_name] + systole_place + systole_dry_run }}"
      register: systole_init
      changed_when: (systole_init.stdout | from_json).changed or (systole_init.stdout | from_json).would_change | default(false)
      check_mode: false
      when: inventory_hostname not in systole_newcomers and systole_state.version is defined

    - name: Start the members
      ansible.builtin.include_tasks: start.yml
      when:
        - systole_state.version is defined
        - systole_state.configured or (inventory_hostname == systole_first and not ansible_check_mode)

    # No node can join while most members are away, so each is started before the next one joins.
    - name: Add the other nodes, one after the other
      ansible.builtin.include_tasks: join.yml
      loop: "{{ systole_newcomers }}"
      loop_control:
        loop_var: systole_newcomer
      when: not ansible_check_mode

    - name: Report the nodes that would join
      ansible.builtin.debug:
        msg: This node would join the cluster through {{ systole_first }}.
      changed_when: true
      when: ansible_check_mode and inventory_hostname in systole_newcomers

    - name: Start the cluster at boot
      ansible.builtin.systemd:
        name: systole
        enabled: true
      when: systole_systemd.stat.exists and systole_state.version is defined

    - name: Configure the cluster
      ansible.builtin.include_tasks: configure.yml
      when: systole_configuration | length > 0 and inventory_hostname == systole_first
