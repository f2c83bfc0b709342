//! The paths and the environment of the programs in a node, however they are started.

use crate::{
    layout::{IN_NODE_OWN, IN_NODE_SHARED, Layout},
    network,
};

/// The lab's folders as a node sees them.
#[derive(Clone, Debug)]
pub(crate) struct Inside {
    /// The folder that all nodes share.
    pub(crate) shared: String,
    /// The node's own folder.
    pub(crate) own: String,
}

impl Inside {
    /// Where they are mounted in a node with namespaces.
    pub(crate) fn mounted() -> Self {
        Self {
            shared: IN_NODE_SHARED.into(),
            own: IN_NODE_OWN.into(),
        }
    }

    /// Where they are for a node of this lab.
    pub(crate) fn of(layout: &Layout, node: &str) -> Self {
        match layout.is_on_loopback() {
            true => Self {
                shared: layout.shared().display().to_string(),
                own: layout.node(node).display().to_string(),
            },
            false => Self::mounted(),
        }
    }

    /// The executable.
    pub(crate) fn program(&self) -> String {
        format!("{}/bin/systole", self.shared)
    }

    /// The root of the daemons' files.
    pub(crate) fn root(&self) -> String {
        format!("{}/root", self.own)
    }

    /// The node's settings.
    pub(crate) fn config(&self) -> String {
        format!("{}/etc/systole.toml", self.own)
    }

    /// The content of the node's service file for Systole's daemons.
    pub(crate) fn service(&self) -> String {
        format!("{}\nsupervise\n", self.program())
    }

    /// Returns the environment of every program in the node.
    pub(crate) fn environment(&self, node: &str) -> [(&'static str, String); 8] {
        let shared = &self.shared;
        [
            ("PATH", format!("{shared}/bin:{}", network::PATH)),
            ("HOME", self.own.clone()),
            ("LANG", "C.UTF-8".into()),
            ("SYSTOLE_CONFIG", self.config()),
            // Makes `systole cluster init` and `join` write nothing to the host's own folders.
            ("SYSTOLE_ROOT", self.root()),
            ("SYSTOLE_AGENTS", format!("{shared}/agents")),
            ("SYSTOLE_LAB_NODE", node.into()),
            ("OCF_ROOT", format!("{shared}/ocf")),
        ]
    }
}
