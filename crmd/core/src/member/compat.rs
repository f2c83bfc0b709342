//! Converts released types, which cannot grow, into their successors.

use super::fencing::devices::Devices;
use crate::{
    confirmation::Confirmation,
    entry::{Entry, Grade},
    ids::Index,
    state::Replicated,
};
use cib::{Element, fencing::Action};
use serde::{
    Deserialize as _,
    de::value::{Error, StrDeserializer},
};

impl Confirmation {
    /// What a grade means if it comes from these devices of this configuration. `devices` is as in a fencing record. A device
    /// that is not configured is taken to switch power.
    #[must_use]
    pub fn of(grade: Grade, action: Action, devices: &str, cib: &Element) -> Self {
        Self::by(grade, action, devices, &Devices::of(cib))
    }

    /// The same for devices that have been read.
    pub(crate) fn by(grade: Grade, action: Action, devices: &str, configured: &Devices) -> Self {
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

impl Replicated {
    /// The released form of [`Self::apply_entry`].
    pub fn apply(&mut self, index: Index, entry: &Entry) -> bool {
        self.apply_entry(index, &entry.clone().into())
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
