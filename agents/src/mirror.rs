//! The agent `ocf:systole:mirror`, which mirrors a directory between two nodes with DRBD.
//!
//! The cluster's record names the copies that have every write, and no other copy is promoted. When the primary loses its peer, DRBD holds
//! all writes until the record no longer names that peer. [`rules`] decides, and the other modules carry that out.

mod directory;
mod drbd;
mod first_copy;
mod instance;
mod release;
mod report;
mod rules;
mod settings;
pub mod site;
mod tunnel;
mod upkeep;
mod volume;

pub use {
    release::RELEASED,
    report::has_data,
    rules::{first_node, first_record},
    settings::{DEVICE, DIRECTORY, FLUSHES, MOST_MIRRORS, NODES, NUMBER, SIZE, size},
};

use crate::call::{Call, Failure};
use instance::Instance;
use ocf_runner::OcfCode;
use settings::Settings;

/// The name of the agent.
pub const AGENT: &str = "ocf:systole:mirror";

/// Carries out one action.
pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    if action == drbd::HANDLER {
        return upkeep::go_on_alone(call);
    }
    let settings = match Settings::of(call) {
        // Nothing can have been started with such parameters.
        Err(_) if action == "stop" => return Ok(OcfCode::Success),
        settings => settings?,
    };
    let instance = || Instance::open(call, &settings);
    let done = match action {
        "monitor" => return instance().monitor(),
        "start" => instance().start(),
        "stop" => instance().stop(),
        "promote" => instance().promote(),
        "demote" => instance().demote(),
        // The next monitor follows the new parameters.
        "reload-agent" | "validate-all" => Ok(()),
        first_copy::WORKER => first_copy::work(call, &settings),
        _ => {
            let text = format!("there is no action '{action}'");
            return Err(Failure::new(OcfCode::ErrUnimplemented, text));
        }
    };
    Ok(done.map(|()| OcfCode::Success)?)
}
