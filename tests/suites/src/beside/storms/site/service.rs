//! The services of a site, and how each is found from outside.

use crate::beside::data::{
    ADDRESS, SERVICE, postgresql,
    redis::{self, Instance},
};
use std::fmt;

/// How long the slow service takes to start and to stop.
pub(super) const SLOW_START_S: u64 = 35;
pub(super) const SLOW_STOP_S: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Service {
    pub(super) name: &'static str,
    pub(super) address: &'static str,
    pub(super) kind: Kind,
    pub(super) pid_file: &'static str,
    pub(super) program: &'static str,
    /// How much longer than others it needs for a restart.
    pub(super) slowness_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Postgresql,
    Redis { port: u16, folder: &'static str },
    Http { port: u16 },
}

pub(super) const DB: Service = Service {
    name: SERVICE,
    address: ADDRESS,
    kind: Kind::Postgresql,
    pid_file: postgresql::PID_FILE,
    program: postgresql::PROGRAM,
    slowness_ms: 0,
};
pub(super) const CACHE: Service = Service {
    name: "cache",
    address: "192.0.2.102",
    kind: Kind::Redis {
        port: 6379,
        folder: "/run/node/redis/cache",
    },
    pid_file: redis::PID_FILE,
    program: redis::PROGRAM,
    slowness_ms: 0,
};
pub(super) const QUEUE: Service = Service {
    name: "queue",
    address: "192.0.2.103",
    kind: Kind::Redis {
        port: 6380,
        folder: "/run/node/redis/queue",
    },
    pid_file: "/run/redis-queue/redis-server.pid",
    ..CACHE
};
pub(super) const WEB: Service = Service {
    name: "web",
    address: "192.0.2.104",
    kind: Kind::Http { port: 80 },
    pid_file: "/run/nginx.pid",
    program: "nginx",
    slowness_ms: 0,
};
pub(super) const SLOW: Service = Service {
    name: "slow",
    address: "192.0.2.105",
    kind: Kind::Http { port: 8080 },
    pid_file: "/run/slow.pid",
    program: "perl",
    slowness_ms: (SLOW_START_S + SLOW_STOP_S) * 1_000,
};
pub(super) const ALL: [Service; 5] = [DB, CACHE, QUEUE, WEB, SLOW];

impl Service {
    pub(super) fn is_database(&self) -> bool {
        !matches!(self.kind, Kind::Http { .. })
    }

    pub(super) fn redis(&self) -> Option<Instance> {
        let Self { name, address, .. } = *self;
        match self.kind {
            Kind::Redis { port, folder } => Some(Instance {
                name,
                address,
                port,
                folder,
            }),
            _ => None,
        }
    }

    /// Whether `systole service add` has made this resource for it.
    pub(super) fn owns(&self, resource: &str) -> bool {
        resource.split('-').next() == Some(self.name)
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
