//! The declaration of this plugin.

use super::{hypervisor, node, settings};
use crate::declaration::{Declaration, Kind, parameter};

/// See [`Declaration`].
pub(crate) static DECLARATION: Declaration = Declaration {
    names: &["ssh", "external/ssh", "fence_ssh"],
    summary: "Fences over ssh: through the node's hypervisor, or by asking the node itself",
    text: "Logs in with a key, using the OpenSSH client of the node that does the fencing, with strict checking of host keys.

With 'hypervisor': the commands run there, by default those of libvirt. The virtual machine must stay on that hypervisor: one that migrates needs another device.

Without 'hypervisor': the node itself is asked to shut down. THIS PROVES NOTHING. A node that hangs cannot be asked, and one that no longer answers may still be running. So, whatever is configured, its resources do not start elsewhere until it is seen to have rebooted or a person confirms that it is down. Never use this as the only device of a cluster that matters.

pcmk_host_map (\"node1:vm-1;node2:vm-2\") translates node names: into virtual machines of the hypervisor, or without a hypervisor into addresses of the nodes.",
    proves: "through the hypervisor, that the node is off: its status command reports it afterwards. On the node, nothing.",
    map: "",
    alone: "a hypervisor that fails together with the node cannot report its state",
    parameters: &[
        parameter(
            &["hypervisor", "ip", "ipaddr"],
            Kind::Text,
            "Host that runs the node's virtual machine; without it the node itself is asked, which proves nothing",
        ),
        parameter(
            &["hostlist"],
            Kind::Text,
            "Nodes it can fence, each with its name on the hypervisor if that differs: \"node1 node2:vm-2\"; pcmk_host_list and pcmk_host_map do the same",
        ),
        parameter(&["login", "user", "username"], Kind::Text, "User to log in as").default("root"),
        parameter(
            &["identity_file"],
            Kind::Text,
            "File with the private key, the same path on every node, readable by its owner only; by default the keys of root are tried",
        ),
        parameter(&["ip_port", "ipport", "port"], Kind::Port, "Port of sshd").default("22"),
        parameter(
            &["ssh_options"],
            Kind::Text,
            "More options for ssh: \"-o UserKnownHostsFile=/etc/systole/known_hosts -4\"; with StrictHostKeyChecking=no any machine that answers at the address could report \"off\"",
        ),
        parameter(&["login_timeout"], Kind::Time, "How long connecting may take; 0 leaves the limit to the action").default("5s"),
        parameter(
            &["power_timeout"],
            Kind::Time,
            "How long a machine may stay on, or a node may keep answering, after it was told to shut down; 0 leaves the limit to the action",
        )
        .default("20s"),
        parameter(
            &["hypervisor_uri"],
            Kind::Text,
            "libvirt connection URI on the hypervisor, {uri} in commands",
        )
        .default("qemu:///system"),
        parameter(
            &["off_command"],
            Kind::Text,
            "Command that switches off; {domain}, {node} and {uri} are replaced with quoted values. On the node: echo o > /proc/sysrq-trigger",
        )
        .default(hypervisor::OFF),
        parameter(&["on_command"], Kind::Text, "Command that switches on; only for a hypervisor")
            .default(hypervisor::ON),
        parameter(
            &["status_command"],
            Kind::Text,
            "Command that prints the machine's state in its last line; only for a hypervisor",
        )
        .default(hypervisor::STATUS),
        parameter(
            &["list_command"],
            Kind::Text,
            "Command that lists all machines, one per line; only for a hypervisor",
        )
        .default(hypervisor::LIST),
        parameter(
            &["reboot_command"],
            Kind::Text,
            "Command that resets; only on the node itself (a hypervisor gets off, status and on)",
        )
        .default(node::REBOOT),
        parameter(
            &["off_states"],
            Kind::Text,
            "States that mean \"off\" in the output of the status command, separated by commas",
        )
        .default(settings::OFF_STATES),
        parameter(
            &["on_states"],
            Kind::Text,
            "States that mean \"on\", separated by commas",
        )
        .default(settings::ON_STATES),
        parameter(&["livedangerously"], Kind::Unused, ""),
        parameter(
            &["password", "passwd", "password_script", "passwd_script"],
            Kind::Never,
            "log in with a key: identity_file",
        ),
    ],
    actions: &[
        "on",
        "off",
        "reboot",
        "status",
        "list",
        "monitor",
        "metadata",
        "validate-all",
    ],
};
