//! The error of a tool: an exit code and a message.

use crate::exit;

/// Why a tool could not do what it was asked.
#[derive(Debug)]
pub struct Failure {
    /// The exit code, one of [`exit`].
    pub code: u8,
    /// The message, without the tool's name; empty if there is none.
    pub text: String,
}

impl Failure {
    /// Returns a failure with this exit code.
    pub fn new(code: u8, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
        }
    }

    /// Returns the failure for something that does not exist.
    pub fn no_such(text: impl Into<String>) -> Self {
        Self::new(exit::NO_SUCH, text)
    }

    /// Returns the failure for a wrong command line.
    pub fn usage(text: impl Into<String>) -> Self {
        Self::new(exit::USAGE, text)
    }
}
