//! What the status takes from the history and from files. Reading them may hang with a disk.

use super::{FailedStart, Problem, boot, failed_starts, problems::problem, quorum_device};
use crate::{drill::record, history};
use client::daemon::Daemon;
use protocol::record::Record;
use scheduler::view::View;
use transport::corosync::Files;

#[derive(Clone, Debug, Default)]
pub(super) struct Recorded {
    /// Configuration changes made before something failed.
    pub(super) revisions: Vec<Record>,
    pub(super) failed_starts: Vec<FailedStart>,
    /// On failed drills, on a key that others can read, on a quorum device, and on a unit that will not start at boot.
    pub(super) notes: Vec<Problem>,
}

impl Recorded {
    /// Returns nothing if the daemon has ended meanwhile.
    pub(super) fn read(view: &View, is_limited: bool) -> Self {
        let Ok(mut daemon) = Daemon::connect() else {
            return Self::default();
        };
        let next = "mend the cause, and repeat the drill; to see what happened: systole history";
        let drills = record::Results::of_latest(&mut daemon, view);
        let mut notes = Vec::from_iter(drills.failures().map(|what| problem(what, next)));
        let files = Files::of(&daemon.config().paths);
        let conf = files
            .as_ref()
            .and_then(|it| cib::store::read_text(it.conf()).ok());
        notes.extend(conf.and_then(|it| quorum_device::note(&it, &daemon.view().ok()?.members)));
        let key = files.and_then(|files| files.exposed_key());
        notes.extend(key.map(|(what, next)| {
            problem(
                format!("{what}. With that key, they can join a machine to the cluster."),
                format!("replace the key on all nodes, and run: {next}"),
            )
        }));
        notes.extend(boot::note(&daemon.config().node.name));
        Self {
            revisions: history::before_failures(&mut daemon, view),
            failed_starts: match is_limited {
                true => Vec::new(),
                false => failed_starts::read(&mut daemon),
            },
            notes,
        }
    }
}
