//! The template `mariadb`: a primary with replicas, and addresses for writers and for readers.

use super::{Made, Maker, Part};
use crate::configuration as config;
use ocf_agents::{hang, mariadb, replicated::READERS};

/// Commits wait for a replica that hangs until a monitor of the primary has noticed that.
const INTERVALS: [&str; 2] = ["2s", "1s"];

pub(super) fn make(maker: &Maker<'_>) -> Made {
    (
        maker.with_addresses(&maker.mariadb()),
        maker.around_database(),
    )
}

impl Maker<'_> {
    /// The password of a new service is made when the service is added. A service that exists keeps its password.
    fn mariadb(&self) -> Part {
        let existing = self.existing_server();
        let password = existing.and_then(|it| config::parameter(it, mariadb::PASSWORD));
        let server = Part {
            intervals: INTERVALS.map(str::to_owned),
            ..Part::new("server", mariadb::AGENT)
        };
        let server = server
            .with_any("datadir", self.wish.data.as_deref())
            .with_any("config", self.wish.config.as_deref())
            .with(hang::TIMEOUT, &format!("{}s", hang::USUAL_TIMEOUT_S))
            .with_any(READERS, self.wish.read_address.as_ref().map(|_| "true"))
            .with_any(mariadb::PASSWORD, password)
            .with_all(self.wish);
        if server.parameters.contains_key("datadir") {
            return server;
        }
        // The survey reads the option files of this node.
        match mariadb::survey(&server.parameters).datadir {
            unknown if unknown.is_empty() => server.with("datadir", mariadb::USUAL_DATADIR),
            datadir => server.with("datadir", &datadir),
        }
    }
}
