---
argument_specs:
  main:
    short_description: Makes some hosts a Systole cluster, and applies its configuration.
    options:
      systole_cluster_name:
        description: The name of the cluster.
        type: str
        required: true
      systole_nodes:
        description: All hosts of the cluster. The default is the inventory group "systole".
        type: list
        elements: str
      systole_node_name:
        description: The name of this node. The default is the host's own name.
        type: str
      systole_addresses:
        description: The addresses of this node, one for each link. By default, Systole chooses one.
        type: list
        elements: str
      systole_witness:
        description: Whether this node joins as a witness, which votes but runs no resources.
        type: bool
      systole_package:
        description: The package to install, as a name, a URL or a path on the host. By default, nothing is installed.
        type: str
      systole_firewalld_zone:
        description: The zone of firewalld in which to open the cluster's ports. By default, the firewall is left alone.
        type: str
      systole_configuration:
        description: The XML for "systole config apply". By default, the configuration is left alone.
        type: str
      systole_overwrite:
        description: Whether that XML wins over what others have changed in the cluster.
        type: bool
