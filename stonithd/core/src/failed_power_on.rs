//! The released form of the report that a fenced node cannot be switched on again. Its successor is `LeftOff` in crmd-core.

use std::fmt;

/// The name of the attribute, before the name of the fenced node.
const PREFIX: &str = "systole-left-off-";

/// A node that a reboot has switched off, and has failed to switch on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedPowerOn {
    /// The node.
    pub node: String,
    /// The life that was ended. The report is outdated once the node has another.
    pub life: u64,
    /// Another attempt will follow.
    pub is_retried: bool,
    /// Why the last attempt failed.
    pub reason: String,
}

impl FailedPowerOn {
    /// Returns the name of the attribute about a node.
    #[must_use]
    pub fn attribute(node: &str) -> String {
        format!("{PREFIX}{node}")
    }

    /// Returns the value of that attribute.
    #[must_use]
    pub fn value(life: u64, is_retried: bool, reason: &str) -> String {
        format!("{life} {is_retried} {reason}")
    }

    /// Reads an attribute; `None` if it is about something else.
    #[must_use]
    pub fn read(name: &str, value: &str) -> Option<Self> {
        let mut words = value.splitn(3, ' ');
        Some(Self {
            node: name.strip_prefix(PREFIX)?.to_owned(),
            life: words.next()?.parse().ok()?,
            is_retried: words.next()?.parse().ok()?,
            reason: words.next()?.to_owned(),
        })
    }
}

impl fmt::Display for FailedPowerOn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, reason, .. } = self;
        let next = match self.is_retried {
            true => "The cluster keeps trying for ten minutes.",
            false => "The cluster has given up.",
        };
        write!(
            f,
            "{node} was fenced, but could not be switched on again: {reason}. {next}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let value = FailedPowerOn::value(7, false, "bmc: no answer");
        let read = FailedPowerOn::read(&FailedPowerOn::attribute("beta"), &value).unwrap();
        assert_eq!(read.life, 7);
        assert_eq!(
            read.to_string(),
            "beta was fenced, but could not be switched on again: bmc: no answer. The cluster has given up."
        );
        assert_eq!(FailedPowerOn::read("load", &value), None);
    }
}
