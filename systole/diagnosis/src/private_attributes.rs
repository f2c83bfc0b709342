//! Asks the daemon for what the nodes tell each other, which is in no document.

use client::source::Source;
use crmd_core::{
    ids::NodeName,
    request::{Request, Response},
};
use std::time::Duration;

/// The time that the daemon has for its answer.
pub(crate) const LIMIT: Duration = Duration::from_millis(1200);

/// The private attributes of all nodes: node, name and value. `None` for a file, and if the daemon does not tell.
pub(crate) fn ask(source: &mut Source) -> Option<Vec<(NodeName, String, String)>> {
    if source.is_file() {
        return None;
    }
    match source
        .live()
        .ok()?
        .call(&Request::PrivateAttributes, Some(LIMIT))
    {
        Ok(Response::PrivateAttributes(all)) => Some(all),
        _ => None,
    }
}
