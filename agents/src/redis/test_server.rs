//! Real servers on loopback, for the tests of the parts that talk to one.

use super::{client::Client, settings::Settings};
use crate::programs::{in_seconds, wait};
use ::redis::FromRedisValue;
use std::{
    fs,
    net::TcpListener,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};

/// Debian's `redis-server` is a link to this program, whose package starts no service.
const DEBIANS: &str = "/usr/bin/redis-check-rdb";

pub(super) struct Server {
    pub(super) process: Child,
    pub(super) port: u16,
    pub(super) client: Client,
    _folder: tempfile::TempDir,
}

impl Server {
    /// Returns nothing on a machine without Redis.
    pub(super) fn start(lines: &str) -> Option<Self> {
        if !Path::new(DEBIANS).exists() {
            println!("skipped: needs {DEBIANS}");
            return None;
        }
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        let (folder, port) = (
            tempfile::tempdir().unwrap(),
            free.local_addr().unwrap().port(),
        );
        drop(free);
        let (place, config) = (
            folder.path().display().to_string(),
            folder.path().join("conf"),
        );
        let usual = format!(
            "port {port}\nbind 127.0.0.1\ndir {place}\nunixsocket {place}/redis.sock\nrepl-diskless-sync-delay 0"
        );
        fs::write(&config, format!("{usual}\n{lines}")).unwrap();
        let mut command = Command::new(DEBIANS);
        command
            .arg0("redis-server")
            .arg(&config)
            .stdout(Stdio::null());
        let process = command.spawn().unwrap();
        let config = config.display().to_string();
        let settings = Settings::on_this_node(|name| match name {
            "config" => Some(&config),
            "rundir" => Some(&place),
            "user" => Some("nobody at all"),
            _ => None,
        });
        let client = Client::of(&settings, None);
        assert!(wait(in_seconds(30), || client.info(in_seconds(5)).is_ok()));
        Some(Self {
            process,
            port,
            client,
            _folder: folder,
        })
    }

    /// Starts a replica that announces this name, and waits until it has the data.
    pub(super) fn replica(&self, name: &str) -> Self {
        let port = self.port;
        let lines = format!("replicaof 127.0.0.1 {port}\nreplica-announce-ip {name}");
        let replica = Self::start(&lines).unwrap();
        let is_listed = || {
            let links = self.client.info(in_seconds(5)).unwrap().links;
            links
                .iter()
                .any(|it| it.address == name && it.confirmed > 0)
        };
        assert!(wait(in_seconds(30), || {
            self.ask::<()>("publish start now");
            is_listed()
        }));
        replica
    }

    pub(super) fn ask<T: FromRedisValue>(&self, command: &str) -> T {
        let words = Vec::from_iter(command.split(' '));
        self.client.ask(&words, in_seconds(30)).unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
