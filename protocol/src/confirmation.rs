//! What a fencing has shown about its node (safety.md, 24 and 39).

use crate::{devices::Devices, fencing::Grade};
use cib::{Element, fencing::Action};
use serde::{
    Deserialize, Serialize,
    de::value::{Error, StrDeserializer},
};
use std::fmt;

/// What people are told. Unlike a [`Grade`], it tells a node that is off from one that has only lost its
/// access. Decisions go by the grade, because the same may follow from both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Confirmation {
    /// The machine was switched off, reset or seen to have crashed, and a device has verified that.
    VerifiedOff,
    /// The agent of a [delegated](cib::fencing::Mode::Delegated) device has reported that it switched the machine off or reset it.
    ReportedByAgent,
    /// A device has verified that the node has lost its storage or its network. The node may still be running.
    CutOff,
    /// A device has given the node its storage or its network back.
    AccessRestored,
    /// The node came back in a new life.
    NewLife,
    /// The device only accepted the command.
    Acknowledged,
    /// The device only accepted the command, but the configuration declares it trusted.
    AcknowledgedTrusted,
    /// The node's watchdog must have reset it by now.
    WatchdogElapsed,
    /// The node was only asked to shut down (ssh).
    Asked,
    /// An operator confirmed that the node is down.
    Human,
}

impl Confirmation {
    /// What a grade means if it comes from these devices of this configuration. `devices` is as in a fencing record. A device
    /// that is not configured is taken to switch power.
    #[must_use]
    pub fn of(grade: Grade, action: Action, devices: &str, cib: &Element) -> Self {
        Self::by(grade, action, devices, &Devices::of(cib))
    }

    /// The same for devices that have been read.
    pub fn by(grade: Grade, action: Action, devices: &str, configured: &Devices) -> Self {
        let is_of_access = configured.guard_only_access(devices);
        match (action, grade) {
            (Action::On, _) if is_of_access => Self::AccessRestored,
            (_, Grade::VerifiedOff) if is_of_access => Self::CutOff,
            (_, Grade::VerifiedOff) if configured.is_delegated(devices) => Self::ReportedByAgent,
            _ => grade.into(),
        }
    }

    /// The same for a grade as the fencing daemon names it. `None` if that is no grade.
    #[must_use]
    pub fn of_name(grade: &str, action: Action, devices: &str, cib: &Element) -> Option<Self> {
        let grade = Grade::deserialize(StrDeserializer::<Error>::new(grade)).ok()?;
        Some(Self::of(grade, action, devices, cib))
    }

    /// Whether it is about the node's access, and says nothing about its power.
    #[must_use]
    pub fn is_of_access(self) -> bool {
        matches!(self, Self::CutOff | Self::AccessRestored)
    }
}

/// For people.
impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::VerifiedOff => "verified off",
            Self::ReportedByAgent => "as its agent reports",
            Self::CutOff => "cut off from its storage or network, not switched off",
            Self::AccessRestored => "access given back",
            Self::NewLife => "came back with a new life",
            Self::Acknowledged => "acknowledged by the device only",
            Self::AcknowledgedTrusted => "acknowledged by a trusted device",
            Self::WatchdogElapsed => "its watchdog has reset it",
            Self::Asked => "asked only",
            Self::Human => "a person said so",
        })
    }
}

/// Takes the devices to switch power. [`Confirmation::of`] finds out whether they do.
impl From<Grade> for Confirmation {
    fn from(grade: Grade) -> Self {
        match grade {
            Grade::VerifiedOff => Self::VerifiedOff,
            Grade::NewLife => Self::NewLife,
            Grade::Acknowledged => Self::Acknowledged,
            Grade::AcknowledgedTrusted => Self::AcknowledgedTrusted,
            Grade::WatchdogElapsed => Self::WatchdogElapsed,
            Grade::Asked => Self::Asked,
            Grade::Human => Self::Human,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_level_that_leaves_the_machine_alone_cuts_off() {
        use Confirmation::{
            AccessRestored, AcknowledgedTrusted, CutOff, ReportedByAgent, VerifiedOff,
        };
        let cib = r#"<cib><configuration><resources><primitive id="disk" class="stonith" type="fence_scsi"/>
            <primitive id="bmc" class="stonith" type="ipmi"/><primitive id="sbd" class="stonith" type="fence_sbd"/>
            <primitive id="guests" class="stonith" type="fence_xvm"/>
            <primitive id="ping" class="stonith" type="fence_heuristics_ping"/></resources></configuration></cib>"#;
        let cib = Element::parse(cib).unwrap();
        for (grade, action, devices, expected) in [
            ("verified-off", Action::Reboot, "disk", Some(CutOff)),
            ("verified-off", Action::Off, "ping,disk", Some(CutOff)),
            ("verified-off", Action::On, "disk", Some(AccessRestored)),
            ("verified-off", Action::Off, "disk,bmc", Some(VerifiedOff)),
            ("verified-off", Action::Off, "disk,sbd", Some(VerifiedOff)),
            ("verified-off", Action::Off, "unknown", Some(VerifiedOff)),
            (
                "acknowledged-trusted",
                Action::Off,
                "disk",
                Some(AcknowledgedTrusted),
            ),
            (
                "verified-off",
                Action::Reboot,
                "guests",
                Some(ReportedByAgent),
            ),
            ("", Action::Off, "disk", None),
        ] {
            let read = Confirmation::of_name(grade, action, devices, &cib);
            assert_eq!(read, expected, "{grade} for {action} by {devices}");
        }
    }
}
