---
- name: Install a file with apt
  ansible.builtin.apt:
    deb: "{{ systole_package }}"
  when: systole_package.endswith('.deb')

- name: Install with the host's package manager
  ansible.builtin.package:
    name: "{{ systole_package }}"
  when: not systole_package.endswith('.deb')
