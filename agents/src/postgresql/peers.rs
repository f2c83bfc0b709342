//! Says how this node connects to the servers of the other nodes.
//!
//! Through the tunnel, `host` still names the other node, so that its certificate and its line in a password file still fit. Only
//! `hostaddr` and `port` lead to the entrance.

use super::{
    instance::Instance,
    rules::connection::{self, Options},
    server::Server,
};
use crate::{
    programs::in_seconds,
    replicated::{
        Shell as _,
        trial::Refusal,
        ways::{Endpoint, Way},
    },
};
use std::path::PathBuf;

/// Makes a standby notice within seconds that its primary is gone.
const KEEPALIVES: &str =
    "connect_timeout=2 keepalives_idle=2 keepalives_interval=1 keepalives_count=3";
/// The tunnel gives up on a silent node by itself, and opens a connection slowly while it carries a new copy.
const TUNNEL_TIMEOUT: &str = "connect_timeout=9";
/// What a connection string needs to be that of a standby.
pub(super) const AS_STANDBY: &str = "dbname=replication replication=true";

/// What libpq says if the server admits a login, and wants a password for it.
const NO_PASSWORD: &str = "no password supplied";

impl Server {
    /// Returns the connection string for the server at `direct`, without any secret.
    pub(super) fn connection_to(&self, direct: &Way, way: &Way) -> String {
        let (hosts, port) = (way.hosts.join(","), way.port.to_string());
        let user = ("user", &*self.settings.replication_user);
        let options = self.settings.connection_options.as_ref();
        let options = options.map(Options::public).unwrap_or_default();
        match direct.hosts.first().filter(|_| way != direct) {
            Some(name) => {
                let server = connection::written([("host", &**name), user]);
                let entrance = connection::written([("hostaddr", &*hosts), ("port", &port)]);
                format!("{server} {KEEPALIVES} {TUNNEL_TIMEOUT} {options} {entrance}")
            }
            None => {
                let server = connection::written([("host", &*hosts), ("port", &port), user]);
                format!("{server} {KEEPALIVES} {options}")
            }
        }
    }

    /// Has the following connections use the password that the password file has for this host and port. libpq would look for the
    /// port of the entrance.
    pub(super) fn look_up_password(&mut self, behind_tunnel: Option<(&str, u16)>) {
        let settings = &mut self.settings;
        let Ok(options) = &mut settings.connection_options else {
            return;
        };
        options.filed_password = behind_tunnel.and_then(|(host, port)| {
            let usual = || settings.owner.home.join(".pgpass");
            let file = options.get("passfile").map_or_else(usual, PathBuf::from);
            let text = settings.owner.read(&settings.data.join(file)).ok()?;
            let user = options.get("user").unwrap_or(&settings.replication_user);
            connection::password_for_port(&String::from_utf8_lossy(&text), host, port, user)
        });
    }

    fn try_login(&self, connection: &str) -> Result<(), String> {
        let answer = self.ask(connection, &["SHOW port"], in_seconds(3));
        answer
            .map(drop)
            .map_err(|it| String::from(it).replace("psql: error: ", ""))
    }

    /// Logs in to another node's server exactly as a standby does.
    pub(super) fn log_in_as_standby(mut self, direct: &Way, way: &Way) -> Result<(), Refusal> {
        self.look_up_password(behind_tunnel(direct, way));
        let connection = format!("{} {AS_STANDBY}", self.connection_to(direct, way));
        self.try_login(&connection).map_err(|text| Refusal {
            is_of_password: text.contains("authentication failed"),
            text,
        })
    }

    /// Tries the direct way without a password, which the server could ask for in clear text.
    fn try_login_without_password(&self, connection: &str) -> Result<(), String> {
        let mut server = self.clone();
        if let Ok(options) = &mut server.settings.connection_options {
            (options.password, options.filed_password) = (None, None);
        }
        server.try_login(&format!("{connection} passfile=/nonexistent"))
    }
}

/// The host and the port that a password file names for a server, if the way to that server is the tunnel.
pub(super) fn behind_tunnel<'w>(direct: &'w Way, way: &Way) -> Option<(&'w str, u16)> {
    let host = direct.hosts.first().filter(|_| way != direct)?;
    Some((host, direct.port))
}

impl Instance {
    pub(super) fn own_endpoint(&mut self) -> Option<Endpoint> {
        let is_known = |port: &u16| *port != 0;
        let running = self.server.postmaster().map(|it| it.port).filter(is_known);
        let port = running
            .or_else(|| Some(self.directory().remembered()?.port).filter(is_known))
            .or_else(|| self.server.configured("port")?.parse().ok())
            .or_else(|| Some(self.record().ok()??.port).filter(is_known))?;
        Some(Endpoint {
            port,
            other_ports: Vec::new(),
            uid: self.server.settings.owner.uid,
        })
    }

    /// Where a node's server listens, if it has this port.
    pub(super) fn way_to(&mut self, node: &str, port: u16) -> Result<Way, String> {
        let given = self.call.parameter("addresses").map(str::to_owned);
        let hosts = self
            .cluster()?
            .replication_addresses(given.as_deref(), node);
        match hosts.is_empty() {
            true => Err(format!("the address of {node} is not known")),
            false => Ok(Way { hosts, port }),
        }
    }

    /// Tries the logins of a standby. The one to the database `postgres` is optional, so it fails only if the direct way has it.
    pub(super) fn try_logins(&mut self, direct: &Way, way: &Way) -> Result<(), String> {
        let mut server = self.server.clone();
        server.look_up_password(behind_tunnel(direct, way));
        let works_directly = |kind: &str, is_password_wrong: bool| {
            let connection = format!("{} {kind}", server.connection_to(direct, direct));
            match server.try_login_without_password(&connection) {
                Err(text) if text.contains(NO_PASSWORD) && !is_password_wrong => Ok(()),
                result => result,
            }
        };
        if way == direct {
            return works_directly(AS_STANDBY, self.is_password_wrong);
        }
        let log_in =
            |kind: &str| server.try_login(&format!("{} {kind}", server.connection_to(direct, way)));
        let is_about_password = |text: &String| {
            text.contains(NO_PASSWORD) || text.contains("password authentication failed")
        };
        let as_standby = log_in(AS_STANDBY);
        self.is_password_wrong = as_standby.as_ref().is_err_and(is_about_password);
        as_standby?;
        match log_in("dbname=postgres") {
            Err(text) if works_directly("dbname=postgres", false).is_ok() => Err(text),
            _ => Ok(()),
        }
    }
}
