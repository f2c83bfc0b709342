//! The environment of the programs in a node, however they are started.

use crate::{
    layout::{IN_NODE_OWN, IN_NODE_ROOT, IN_NODE_SHARED},
    network,
};

/// Returns the environment of every program in a node.
pub(crate) fn of(node: &str) -> [(&'static str, String); 8] {
    [
        ("PATH", format!("{IN_NODE_SHARED}/bin:{}", network::PATH)),
        ("HOME", IN_NODE_OWN.into()),
        ("LANG", "C.UTF-8".into()),
        ("SYSTOLE_CONFIG", config()),
        // Makes `systole cluster init` and `join` write nothing to the host's own folders.
        ("SYSTOLE_ROOT", IN_NODE_ROOT.into()),
        ("SYSTOLE_AGENTS", format!("{IN_NODE_SHARED}/agents")),
        ("SYSTOLE_LAB_NODE", node.into()),
        ("OCF_ROOT", format!("{IN_NODE_SHARED}/ocf")),
    ]
}

/// Returns the path of a node's settings.
pub(crate) fn config() -> String {
    format!("{IN_NODE_OWN}/etc/systole.toml")
}
