//! Gives the socket of a server a second name among the agent's own files, and uses the socket by that name.
//!
//! The usual `rundir` is the runtime directory of the package's unit. systemd deletes it whenever that unit ends, also after a start
//! that has failed because the agent's server has the port. A monitor then puts the socket and the pid file back for those who expect them there.

use super::{instance::Instance, server, state::State};
use crate::{call::Call, replicated::log, scratch};
use socket2::SockAddr;
use std::{
    fs,
    os::unix::fs::{FileTypeExt as _, MetadataExt as _},
    path::PathBuf,
};

/// The agent's own name for the socket of the server that runs, if it has one.
pub(super) fn own_socket(call: &Call, state: &State) -> Option<PathBuf> {
    let is_valid = state.socket_of.is_some_and(|it| it.is_alive());
    is_valid.then(|| second_name(call))
}

fn second_name(call: &Call) -> PathBuf {
    scratch::file::<State>(call, "socket")
}

impl Instance {
    /// Sees to the files of a server that has just answered, and has this process id.
    pub(super) fn tend_run_files(&mut self, pid: Option<i32>) {
        let server = self.state.process.filter(|it| Some(it.id()) == pid);
        let (Some(server), Ok(owner)) = (server, &self.settings.owner) else {
            return;
        };
        let (settings, own) = (&self.settings, second_name(&self.call));
        if self.state.is_adopted || SockAddr::unix(&own).is_err() {
            return;
        }
        if self.state.socket_of != Some(server) {
            // Only an earlier server has left one.
            let _ = fs::remove_file(&own);
            // This fails for a `rundir` on another file system, which is then not the package's.
            let linked = fs::hard_link(&settings.socket, &own);
            let about = linked.and_then(|()| fs::symlink_metadata(&own));
            match about.is_ok_and(|it| it.file_type().is_socket() && it.uid() == owner.uid) {
                true => self.state.socket_of = Some(server),
                false => _ = fs::remove_file(&own),
            }
        } else if !settings.socket.exists() {
            let restored = server::create_folder(settings, owner).and_then(|()| {
                owner.run(|| {
                    fs::write(&settings.pid_file, format!("{}\n", server.id()))?;
                    fs::hard_link(&own, &settings.socket)
                })
            });
            let folder = settings.folder.display();
            log(restored.map_err(|error| format!("cannot restore the files in {folder}: {error}")));
        }
    }
}
