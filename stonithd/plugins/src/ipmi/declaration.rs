//! The declaration of this plugin. Its parameters have the same names as those of `fence_ipmilan`, so an existing device only has
//! to change its type.

use crate::declaration::{Declaration, Kind, parameter};

/// See [`Declaration`].
pub(crate) static DECLARATION: Declaration = Declaration {
    names: &[
        "ipmi",
        "fence_ipmilan",
        "fence_ipmilanplus",
        "fence_idrac",
        "fence_ilo3",
        "fence_ilo4",
        "fence_ilo5",
        "fence_imm",
    ],
    summary: "Fences a node through the management controller (BMC) of its machine, over IPMI",
    text: "Needs a BMC user who may switch the power, and IPMI over LAN enabled in the BMC.

A BMC belongs to one machine: a device with 'ip' is for one node, set in pcmk_host_list. For one device that fences all nodes, leave out 'ip' and set the BMC of each node in pcmk_host_map (\"node1:192.0.2.1;node2:192.0.2.2\").

A BMC loses power together with its machine and then does not answer: add a second level to the fencing-topology.

IPMI 2.0 with cipher suite 3 or 17 needs no other program. For all other settings, and for a BMC that accepts neither suite, ipmitool is used if it is installed. A reboot is always off, a check that the machine is off, then on.",
    proves: "that the node is off: the BMC reports it in a status check afterwards.",
    map: "the address of its BMC",
    alone: "a BMC loses power together with its machine and then does not answer",
    parameters: &[
        parameter(
            &["ip", "ipaddr"],
            Kind::Text,
            "Address or name of the BMC; several addresses of the same BMC, separated by spaces, are tried together",
        ),
        parameter(&["username", "login"], Kind::Text, "BMC user"),
        parameter(
            &["password", "passwd"],
            Kind::Text,
            "Password; visible to everybody who may read the configuration: password_file is safer",
        ),
        parameter(
            &["password_file"],
            Kind::Text,
            "File with the password in its first line, the same path on every node, readable by its owner only",
        ),
        parameter(
            &["password_script", "passwd_script"],
            Kind::Text,
            "Command that prints the password",
        ),
        parameter(&["ipport", "ip_port"], Kind::Port, "UDP port of the BMC").default("623"),
        parameter(
            &["lanplus"],
            Kind::Flag,
            "IPMI 2.0 (RMCP+); 0 is for old BMCs that support only IPMI 1.5, where anybody on the network path can fake an \"off\"",
        )
        .default("1"),
        parameter(
            &["cipher"],
            Kind::Text,
            "Cipher suite, as for the option -C of ipmitool; by default 3, or 17 if the BMC refuses that",
        ),
        parameter(
            &["hexadecimal_kg"],
            Kind::Text,
            "Kg key in hexadecimal digits, if one is set in the BMC",
        ),
        parameter(
            &["privlvl"],
            Kind::Word(&["callback", "user", "operator", "administrator"]),
            "Privilege level of the login; switching needs at least operator",
        )
        .default("administrator"),
        parameter(
            &["auth"],
            Kind::Word(&["md5", "password", "none"]),
            "Authentication type for IPMI 1.5",
        ),
        parameter(
            &["target"],
            Kind::Text,
            "Address on the IPMB behind the BMC, if the BMC switches other machines (option -t of ipmitool)",
        ),
        parameter(
            &["method"],
            Kind::Word(&["onoff", "cycle"]),
            "How a machine is rebooted; a cycle cannot be verified",
        )
        .default("onoff"),
        parameter(
            &["power_wait"],
            Kind::Time,
            "How long a machine stays without power before it is switched on; this does not delay recovery",
        )
        .default("2s"),
        parameter(
            &["power_timeout"],
            Kind::Time,
            "How long a machine may take to switch off or on; 0 leaves the limit to the action",
        )
        .default("20s"),
        parameter(
            &["login_timeout"],
            Kind::Time,
            "How long the BMC may take over each answer; 0 leaves the limit to the action",
        )
        .default("5s"),
        parameter(
            &["delay"],
            Kind::Time,
            "How long it waits before it switches off: set it for the node that should survive when two nodes fence each other",
        )
        .default("0s"),
        parameter(
            &["plug", "port"],
            Kind::Never,
            "set the BMC in 'ip', or the BMCs of several nodes in pcmk_host_map",
        ),
        parameter(
            &[
                "action",
                "debug",
                "debug_file",
                "disable_timeout",
                "ipmitool_path",
                "ipmitool_timeout",
                "plug_separator",
                "port_as_ip",
                "quiet",
                "retry_on",
                "shell_timeout",
                "stonith_status_sleep",
                "sudo",
                "sudo_path",
                "use_sudo",
                "verbose",
                "verbose_level",
            ],
            Kind::Unused,
            "",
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
