//! Corrects the credentials of a device on this node alone. One node of a pair needs that device to get a quorum, and needs a quorum
//! to change the configuration. No fencing is ordered here, so the nodes keep their turns (safety.md, 19).

use super::device::Parameters;
use cib::Element;
use client::{
    Failure, exit,
    fencing::Fencing,
    source::{Source, of_daemon},
};
use proto::fencing::{CheckRequest, KeepRequest};
use protocol::view::NodeView;
use std::{
    thread::sleep,
    time::{Duration, Instant},
};
use stonithd_core::{Registry, is_credential};

/// How long the quorum is waited for: by a node that is alone, which now has to fence, and by any other.
const AFTER_FENCING: Duration = Duration::from_secs(35);
const AFTER_ELECTION: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(200);

/// Returns the id of the device that is meant if only a type is given: the `usual` one, or else the only device of that type,
/// because none can be created now.
///
/// # Errors
/// Several could be meant.
pub(super) fn device_of(document: &Element, kind: &str, usual: String) -> Result<String, Failure> {
    let devices = Registry::read(document).0.devices.into_values();
    let mut ids: Vec<String> = devices.filter(|d| d.kind == kind).map(|d| d.id).collect();
    if ids.contains(&usual) {
        return Ok(usual);
    }
    if ids.len() > 1 {
        let text = format!(
            "there is no quorum, so only an existing device can be corrected: choose one with --name ({})",
            ids.join(", ")
        );
        return Err(Failure::new(exit::QUORUM, text));
    }
    Ok(ids.pop().unwrap_or(usual))
}

/// The parameters that differ. One that is removed has an empty value.
fn changes(present: &Parameters, given: &Parameters) -> Parameters {
    let names = present.keys().chain(given.keys());
    let changed = names.filter(|name| present.get(*name) != given.get(*name));
    changed
        .map(|name| (name.clone(), given.get(name).cloned().unwrap_or_default()))
        .collect()
}

/// Whether nothing but credentials differs.
pub(super) fn is_possible(present: &Parameters, given: &Parameters) -> bool {
    changes(present, given).keys().all(|n| is_credential(n))
}

/// A correction of one device.
pub(super) struct Correction<'a> {
    pub(super) fencing: &'a mut Fencing,
    pub(super) id: &'a str,
}

impl Correction<'_> {
    /// Has the fencing daemon of this node use these parameters.
    ///
    /// # Errors
    /// It refuses.
    pub(super) fn make(&mut self, present: &Parameters, given: &Parameters) -> Result<(), Failure> {
        let changes = changes(present, given);
        self.fencing
            .correct_credentials(self.id, changes)
            .map_err(of_daemon)
    }

    /// Takes the correction back, with the earlier `secrets`, if the device now fails for all of these nodes.
    ///
    /// # Errors
    /// It does fail.
    pub(super) fn undo_if_useless(
        &mut self,
        targets: &[String],
        timeout_ms: u64,
        secrets: Vec<KeepRequest>,
    ) -> Result<(), Failure> {
        let request = CheckRequest {
            targets: targets.to_vec(),
            timeout_ms,
            everywhere: false,
        };
        let looks = self.fencing.check(request).map_err(of_daemon)?;
        let ways = looks.iter().flat_map(|look| &look.ways);
        let (failed, others): (Vec<_>, Vec<_>) = ways
            .filter(|way| way.device == self.id && way.answer != "unused")
            .partition(|way| way.answer == "failed");
        let Some(way) = failed.first().filter(|_| others.is_empty()) else {
            return Ok(());
        };
        self.make(&Parameters::new(), &Parameters::new())?;
        for secret in secrets {
            self.fencing.keep(secret).map_err(of_daemon)?;
        }
        let text = format!(
            "the device fails with these credentials, so the change was undone: {}\nTo keep such a change: --no-undo",
            way.reason
        );
        Err(Failure::new(exit::ERROR, text))
    }
}

/// Waits a while for a quorum, and returns the state of the cluster if it has one.
///
/// # Errors
/// The daemon does not answer.
pub(super) fn wait_for_quorum(source: &mut Source) -> Result<Option<NodeView>, Failure> {
    let (begun, mut limit) = (Instant::now(), AFTER_ELECTION);
    while begun.elapsed() < limit {
        let live = source.live()?.view().map_err(of_daemon)?;
        if live.quorate {
            return Ok(Some(live));
        }
        if live.alone.is_some() {
            limit = AFTER_FENCING;
        }
        sleep(POLL);
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(text: &str) -> Parameters {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(n, v)| (n.to_owned(), v.to_owned())).collect()
    }

    #[test]
    fn the_only_device_of_a_type_needs_no_name() {
        let meant = |ids: &[&str]| {
            let device = |id| format!(r#"<primitive id="{id}" class="stonith" type="ipmi"/>"#);
            let devices: String = ids.iter().map(device).collect();
            let text = format!(
                "<cib><configuration><resources>{devices}</resources></configuration></cib>"
            );
            device_of(&Element::parse(&text).unwrap(), "ipmi", "ipmi".to_owned()).ok()
        };
        assert_eq!(meant(&["bmc"]).as_deref(), Some("bmc"));
        assert_eq!(meant(&["bmc", "ipmi"]).as_deref(), Some("ipmi"));
        assert_eq!(meant(&["one", "two"]), None);
    }

    #[test]
    fn only_credentials_can_be_corrected() {
        let present = parameters("ip=1 login=old passwd=x");
        let corrected = parameters("ip=1 login=new password_file=/f");
        assert_eq!(
            changes(&present, &corrected),
            parameters("login=new passwd= password_file=/f")
        );
        assert!(is_possible(&present, &corrected));
        for other in ["ip=2 login=new", "login=new", "ip=1 pcmk_delay_base=0"] {
            assert!(!is_possible(&present, &parameters(other)), "{other}");
        }
    }
}
