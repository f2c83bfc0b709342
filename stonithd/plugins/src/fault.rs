//! Why something failed, and whether trying again can help. Whoever meets a failure says which it is; nothing is decided
//! from its text afterwards.
//!
//! This steers the repetitions within one call of a device. The core gets only the text, and repeats every failed call as often
//! as `pcmk_off_retries` and the like say: a node that has to be fenced is worth another try, whatever the reason.

use std::fmt::Display;

/// A failure, with its message for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Fault {
    /// Whether to try again.
    pub retry: Retry,
    text: String,
    /// The other side was reached, and does not accept the credentials.
    is_refused_login: bool,
}

/// Whether to try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The configuration is wrong, or the other side has refused. A wrong password that is repeated locks its user out.
    No,
    /// The other side is busy or out of reach.
    Later,
    /// It may have been carried out, so it is repeated only if doing it twice does no harm.
    IfHarmless,
    /// Another way of logging in may work.
    OtherLogin,
}

impl Fault {
    /// Creates a fault.
    pub fn new(retry: Retry, text: impl Display) -> Self {
        let text = text.to_string();
        Self {
            retry,
            text,
            is_refused_login: false,
        }
    }

    /// The other side does not accept the credentials.
    pub(crate) fn refused_login(text: impl Display) -> Self {
        Self {
            is_refused_login: true,
            ..Self::lasting(text)
        }
    }

    pub(crate) fn is_refused_login(&self) -> bool {
        self.is_refused_login
    }

    /// See [`Retry::No`].
    pub fn lasting(text: impl Display) -> Self {
        Self::new(Retry::No, text)
    }

    /// See [`Retry::Later`].
    pub fn passing(text: impl Display) -> Self {
        Self::new(Retry::Later, text)
    }

    /// See [`Retry::IfHarmless`].
    pub fn uncertain(text: impl Display) -> Self {
        Self::new(Retry::IfHarmless, text)
    }

    /// See [`Retry::OtherLogin`].
    pub(crate) fn of_login(text: impl Display) -> Self {
        Self::new(Retry::OtherLogin, text)
    }

    /// Returns the same fault, with the subject that it happened to before its message.
    pub fn about(self, subject: impl Display) -> Self {
        let text = format!("{subject}: {self}");
        Self { text, ..self }
    }
}

/// Public signatures and the wire carry only the message. There is no way back, because a text does not say whether to retry.
impl From<Fault> for String {
    fn from(fault: Fault) -> Self {
        fault.text
    }
}
