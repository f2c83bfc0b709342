//! Reads a stored configuration in the place of a cluster that does not run here.

use cib::{
    Element,
    store::{Finding, Store},
};
use client::{Failure, exit, source};
use transport::config::Paths;

/// Returns this node's `cib.xml`, unless it is damaged.
pub(crate) fn read(paths: &Paths) -> Result<Element, Failure> {
    let document = source::read_file(&paths.cib())?;
    let findings = Store::new(&paths.state_dir)
        .load()
        .map(|loaded| loaded.findings);
    match findings.unwrap_or_default().first() {
        Some(damage @ Finding::Damaged { .. }) => Err(Failure::new(
            exit::IO,
            format!("{damage}; start the cluster here, or use another node"),
        )),
        _ => Ok(document),
    }
}
