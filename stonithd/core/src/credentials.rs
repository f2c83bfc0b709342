//! Credentials of configured devices that a person has corrected on this node, because the configuration could not be changed
//! without a quorum. A correction ends with the daemon, or when the configuration gives the device other credentials.
//!
//! It must never change which machine is switched, or when (safety.md, 19 and 20).

use crate::{device::Device, registry::Registry};
use std::collections::BTreeMap;

type Parameters = BTreeMap<String, String>;

/// Parameters that say who logs in.
const IDENTITIES: [&str; 5] = ["username", "userid", "login", "user", "identity_file"];

/// Parameters of the SCSI agents that sound secret, but choose the node.
const RESERVATION_KEYS: [&str; 2] = ["key", "key_value"];

/// Whether a parameter of a fence device says who logs in, or gives a password, token or key for that.
#[must_use]
pub fn is_credential(name: &str) -> bool {
    IDENTITIES.contains(&name)
        || cib::secrets::is_sensitive(name) && !RESERVATION_KEYS.contains(&name)
}

/// The corrections, by the id of the device.
#[derive(Debug, Default)]
pub(crate) struct Corrections(BTreeMap<String, Correction>);

#[derive(Debug)]
struct Correction {
    /// The credentials in the configuration when it was made.
    replaced: Parameters,
    /// An empty value removes its parameter.
    changes: Parameters,
}

impl Corrections {
    /// Replaces the correction of a device.
    pub(crate) fn set(
        &mut self,
        configured: &Registry,
        id: &str,
        changes: Parameters,
    ) -> Result<(), String> {
        let device = configured.devices.get(id);
        let device = device.ok_or_else(|| format!("no fence device '{id}' is configured"))?;
        if let Some(name) = changes.keys().find(|name| !is_credential(name)) {
            return Err(format!(
                "'{name}' is no credential: it can be changed only in the configuration"
            ));
        }
        let replaced = credentials(device);
        let correction = Correction { replaced, changes };
        self.0.insert(id.to_owned(), correction);
        Ok(())
    }

    /// Corrects the configured devices, and forgets what is outdated.
    pub(crate) fn apply(&mut self, configured: &mut Registry) {
        self.0.retain(|id, correction| {
            let device = configured.devices.get_mut(id);
            let Some(device) = device.filter(|d| credentials(d) == correction.replaced) else {
                return false;
            };
            for (name, value) in &correction.changes {
                match value.as_str() {
                    "" => device.parameters.remove(name),
                    _ => device.parameters.insert(name.clone(), value.clone()),
                };
            }
            true
        });
    }
}

fn credentials(device: &Device) -> Parameters {
    let mut parameters = device.parameters.clone();
    parameters.retain(|name, _| is_credential(name));
    parameters
}
