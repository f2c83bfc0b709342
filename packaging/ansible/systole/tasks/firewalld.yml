---
- name: Ask firewalld for the service
  ansible.builtin.command: firewall-cmd {{ item }} --zone={{ systole_firewalld_zone | quote }} --list-services
  loop: ["--permanent", ""]
  register: systole_firewall
  changed_when: false
  check_mode: false

- name: Allow the service
  when: systole_firewall.results | map(attribute='stdout') | map('split') | reject('contains', 'systole') | list | length > 0
  block:
    # The reload makes firewalld read the file of the service.
    - name: Add the service to the zone
      ansible.builtin.command: firewall-cmd {{ item }}
      loop:
        - --reload
        - --permanent --zone={{ systole_firewalld_zone | quote }} --add-service=systole
        - --zone={{ systole_firewalld_zone | quote }} --add-service=systole
      changed_when: true

    - name: Report that the service would be added
      ansible.builtin.debug:
        msg: The service systole would be allowed in the zone {{ systole_firewalld_zone }}.
      changed_when: true
      when: ansible_check_mode
