---
galaxy_info:
  role_name: systole
  namespace: systole
  author: The Systole developers
  description: Makes some hosts a Systole cluster, and applies its configuration.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [all]
dependencies: []
