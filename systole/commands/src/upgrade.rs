//! Keeps this version from replacing daemons that manage a cluster which it would not manage.

use client::{Failure, exit, source::Source, time};
use diagnosis::status::feature_level;

/// Refuses an upgrade of this node while its cluster runs at too low a feature level. A node without a running daemon passes.
/// `consequence` begins the refusal: "nothing was changed".
///
/// # Errors
/// The level is too low.
pub fn check_this_node(consequence: &str) -> Result<(), Failure> {
    match client::daemon::Daemon::connect() {
        Ok(daemon) => check(&mut Source::Live(daemon.into()), consequence),
        Err(_) => Ok(()),
    }
}

/// The same for the daemon behind `source`.
pub(crate) fn check(source: &mut Source, consequence: &str) -> Result<(), Failure> {
    let Ok(live) = source.live()?.view() else {
        return Ok(());
    };
    let is_held = source
        .document()
        .is_ok_and(|cib| feature_level::is_held(&cib, time::now_s()));
    feature_level::obstacle_to_upgrade(&live, is_held).map_or(Ok(()), |obstacle| {
        Err(Failure::new(
            exit::UNSATISFIED,
            format!("{consequence}. {obstacle}"),
        ))
    })
}
