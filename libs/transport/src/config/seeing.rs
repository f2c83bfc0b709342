//! Settings of the flight recorder and the web page.

use serde::{Deserialize, Serialize};
use std::{net::SocketAddr, path::PathBuf};

/// The record of everything that has happened in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Recorder {
    /// The disk space for the record on this node, in MiB. Beyond it, the oldest entries are deleted. 0 switches recording off.
    pub size_mib: u32,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { size_mib: 64 }
    }
}

/// The web page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Web {
    /// Where it is served, with TLS.
    pub listen: SocketAddr,
    /// The addresses or networks that may connect, such as `192.0.2.0/24`. Empty: all.
    pub allow: Vec<super::Addresses>,
    /// The certificate chain in PEM. Without one, the node signs its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<PathBuf>,
    /// The key of the certificate in PEM, if it is not in the same file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// A session ends when no page was opened for this many seconds. A page that updates itself does not count.
    pub session_idle_s: u64,
    /// A session ends this many seconds after the log-in, in any case.
    pub session_max_s: u64,
    /// How long a browser may take for a request, and a command for its answer, in milliseconds.
    pub request_timeout_ms: u64,
}

impl Default for Web {
    fn default() -> Self {
        Self {
            listen: ([0, 0, 0, 0], 5564).into(),
            allow: Vec::new(),
            certificate: None,
            key: None,
            session_idle_s: 3_600,
            session_max_s: 43_200,
            request_timeout_ms: 30_000,
        }
    }
}
