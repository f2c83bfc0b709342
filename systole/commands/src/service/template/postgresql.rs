//! The template `postgresql`: a primary with standbys, and addresses for writers and for readers.

use super::{Made, Maker, Part, part::ip_and_bits};
use crate::{configuration as config, pgsql, service::postgresql::Layout};
use cib::Element;
use client::Failure;
use ocf_agents::{hang, postgresql, replicated};
use scheduler::view::NodeKind;
use std::path::Path;

/// The parameter of Debian's agent with the names of all members.
pub(in crate::service) const NODE_LIST: &str = "node_list";
/// Makes a standby notice within seconds that its primary is gone.
const KEEPALIVES: &str =
    "connect_timeout=2 keepalives_idle=2 keepalives_interval=1 keepalives_count=3";

pub(super) fn make(maker: &Maker<'_>) -> Result<Made, Failure> {
    Ok((maker.postgresql()?, maker.around_database()))
}

/// Returns the primitive of a PostgreSQL service with these parameters. Of two with one name, the later counts.
pub(in crate::service) fn postgresql_primitive<'p>(
    id: &str,
    parameters: impl Iterator<Item = (&'p str, &'p str)>,
) -> Element {
    let part = parameters.fold(Part::postgresql(), |part, (name, value)| {
        part.with(name, value)
    });
    part.primitive(id, true)
}

impl Part {
    /// Commits wait for a standby that hangs until a monitor of the primary has noticed that.
    fn postgresql() -> Self {
        Self {
            intervals: ["2s", "1s"].map(str::to_owned),
            ..Self::new("server", postgresql::AGENT)
        }
    }
}

impl Maker<'_> {
    fn postgresql(&self) -> Result<Vec<Element>, Failure> {
        let pg_ctl = self
            .wish
            .parameter
            .iter()
            .rfind(|(name, _)| name == "pgctl");
        // On SUSE, earlier releases took this link to the newest version. A service that exists keeps it.
        let own = self
            .existing_server()
            .and_then(|it| crate::configuration::parameter(it, "pgctl"));
        let kept = own.filter(|own| *own == "/usr/bin/pg_ctl");
        let layout = Layout::find(
            self.wish.data.as_deref(),
            pg_ctl.map(|(_, path)| &**path).or(kept),
        )?;
        let config = self.wish.config.as_deref().or(layout.config.as_deref());
        let server = |part: Part| {
            part.with("pgctl", &layout.pg_ctl)
                .with("pgdata", &layout.data)
                .with_any("config", config)
        };
        if self.needs_pgsql() || self.keeps_pgsql() {
            let server = self.pgsql(server(Part::new("server", pgsql::AGENT)), &layout);
            return Ok(self.replicated(&server, self.addresses(), &[]));
        }
        let server = server(Part::postgresql())
            .with(hang::TIMEOUT, &format!("{}s", hang::USUAL_TIMEOUT_S))
            .with_any("logfile", layout.log.as_deref())
            .with_any("without_standby", self.wish.without_standby.as_deref())
            .with_any(
                replicated::READERS,
                self.wish.read_address.as_ref().map(|_| "true"),
            )
            .with_all(self.wish);
        Ok(self.with_addresses(&server))
    }

    /// Whether a parameter was given that only Debian's agent has.
    fn needs_pgsql(&self) -> bool {
        let has = |agent: &str, name: &str| {
            let known = config::metadata(agent).unwrap_or_default().parameters;
            known.iter().any(|parameter| parameter.name == name)
        };
        let mut given = self.wish.parameter.iter();
        given.any(|(name, _)| !has(postgresql::AGENT, name) && has(pgsql::AGENT, name))
    }

    /// Whether the service exists with Debian's agent, and no option was given that only ours has.
    fn keeps_pgsql(&self) -> bool {
        let wish = self.wish;
        let options = [&wish.from, &wish.without_standby, &wish.read_address];
        self.has_agent(pgsql::AGENT) && options.iter().all(|it| it.is_none())
    }

    fn pgsql(&self, server: Part, layout: &Layout) -> Part {
        let data = Path::new(&layout.data);
        let members = self
            .view
            .nodes
            .iter()
            .filter(|n| n.kind == NodeKind::Member);
        let nodes: Vec<String> = members.map(|n| n.name.to_lowercase()).collect();
        server
            .with("tmpdir", &data.with_file_name("cluster").to_string_lossy())
            .with("logfile", &data.with_file_name("log").to_string_lossy())
            .with("socketdir", "/run/postgresql")
            .with("rep_mode", "sync")
            .with(NODE_LIST, &nodes.join(" "))
            .with_any(
                "master_ip",
                self.wish.address.first().map(|it| ip_and_bits(it).0),
            )
            .with("primary_conninfo_opt", KEEPALIVES)
            .with_all(self.wish)
    }
}
