//! Takes back a change that breaks a working fence device. A typo must not leave the cluster without fencing.

use crate::{fence::evaluation, forecast::listed, report::Report};
use cib::{
    Element,
    edit::{Action, Operation},
};
use client::{
    Failure, exit,
    fencing::Fencing,
    source::{Source, of_daemon},
};
use proto::fencing::KeepRequest;
use serde_json::json;
use std::collections::BTreeSet;

/// A device before it is changed.
pub(super) struct Earlier {
    device: Element,
    /// The nodes that it could fence.
    targets: BTreeSet<String>,
}

impl Earlier {
    pub(super) fn of(device: &Element, check: &evaluation::Report) -> Self {
        Self {
            device: device.clone(),
            targets: targets(device.id().unwrap_or_default(), check),
        }
    }

    /// Brings the device and its `secrets` back if it now fails for a node that it could fence.
    ///
    /// # Errors
    /// It does fail. The message says whether everything was brought back.
    pub(super) fn restore_if_better(
        self,
        check: &evaluation::Report,
        secrets: Vec<KeepRequest>,
        source: &mut Source,
        fencing: &mut Fencing,
        output: &mut Report,
    ) -> Result<(), Failure> {
        let left = targets(self.device.id().unwrap_or_default(), check);
        let lost = &self.targets - &left;
        let is_narrowed_on_purpose = check.ok && !left.is_empty();
        if lost.is_empty() || is_narrowed_on_purpose {
            return Ok(());
        }
        source
            .apply(&Operation::new(Action::Replace, Some(self.device)).in_section("resources"))?;
        let mut text = format!(
            "with this change the device could no longer fence {}, so the change was undone\nTo keep such a change: --no-undo",
            listed(&lost)
        );
        for secret in secrets {
            let kept = fencing.keep(secret).map_err(of_daemon)?;
            for file in kept.iter().filter(|file| !file.problem.is_empty()) {
                text += &format!(
                    "\nThe earlier secret was NOT RESTORED on {}: {}",
                    file.node, file.problem
                );
            }
        }
        output.set("undone", json!(true));
        Err(Failure::new(exit::ERROR, text))
    }
}

/// The nodes for which a level with this device works.
pub(super) fn targets(id: &str, check: &evaluation::Report) -> BTreeSet<String> {
    let works = |level: &evaluation::Level| level.works && level.devices.contains_key(id);
    let found = check
        .targets
        .iter()
        .filter(|target| target.levels.iter().any(works));
    found.map(|target| target.node.clone()).collect()
}
