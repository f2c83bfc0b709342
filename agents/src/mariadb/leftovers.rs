//! Leaves the data of a service that is removed to its owner.

use super::{
    instance::{Found, Instance},
    server::Server,
};
use crate::{programs, replicated::Shell as _};

/// InnoDB deletes this file when it shuts down.
const TEMPORARY_TABLESPACE: &str = "ibtmp1";

impl Instance {
    /// Lets a stopped copy recover from its crash, if its service is being removed. Only the binary log decides the commits that the crash
    /// has interrupted, so a server without the agent's options would refuse to start.
    pub(super) fn release(&mut self) -> Result<(), String> {
        let has_crashed = self.settings.datadir.join(TEMPORARY_TABLESPACE).exists()
            && self.directory().notes().is_some()
            && Server::find(&self.settings, None).is_none();
        if !has_crashed || !self.cluster()?.is_being_removed() {
            return Ok(());
        }
        self.launch(false)?;
        programs::wait(self.call.after_percent(60), || {
            !matches!(self.glance(), Found::Starting)
        });
        if let Some(server) = self.server()
            && !server.shut_down(self.call.after_percent(85))
        {
            server.kill(self.call.after_percent(95))?;
        }
        self.forget_server();
        Ok(())
    }
}
