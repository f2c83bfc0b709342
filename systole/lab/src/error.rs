//! Errors of the lab. Each names what it happened to.

use nix::errno::Errno;
use std::io;

/// An operating error of the lab.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// A system call failed.
    #[error("{what}: {source}")]
    Io {
        /// The attempted action and its object.
        what: String,
        /// Why it failed.
        source: io::Error,
    },
    /// A program of the node or of the host failed, or the request is invalid.
    #[error("{0}")]
    Message(String),
    /// Namespaces are not allowed here.
    #[error(
        "namespaces are not allowed here: {0}. A lab needs them: a container must be privileged, and an ordinary user needs the sysctl user.max_user_namespaces above 0, and on Ubuntu kernel.apparmor_restrict_unprivileged_userns=0"
    )]
    NoNamespaces(String),
    /// Something did not happen in time.
    #[error("{what} within {limit_ms} ms")]
    TooLate {
        /// What did not happen.
        what: String,
        /// The time limit in milliseconds.
        limit_ms: u64,
    },
}

impl LabError {
    /// The kernel has refused to create these namespaces.
    pub(crate) fn refused(namespaces: &str, cause: Errno) -> Self {
        Self::NoNamespaces(match cause {
            // Its usual text speaks of a full disk.
            Errno::ENOSPC => format!("{namespaces}: the limit on their number is reached"),
            _ => format!("{namespaces}: {cause}"),
        })
    }
}

impl From<::client::Failure> for LabError {
    fn from(failure: ::client::Failure) -> Self {
        Self::Message(failure.text)
    }
}

/// Adds the attempted action to an error.
pub(crate) trait While<T> {
    /// Adds the action if this is an error.
    fn during(self, what: impl FnOnce() -> String) -> Result<T, LabError>;
}

impl<T, E: Into<io::Error>> While<T> for Result<T, E> {
    fn during(self, what: impl FnOnce() -> String) -> Result<T, LabError> {
        self.map_err(|source| LabError::Io {
            what: what(),
            source: source.into(),
        })
    }
}

/// Returns an error with this text.
pub(crate) fn said<T>(text: impl Into<String>) -> Result<T, LabError> {
    Err(LabError::Message(text.into()))
}
