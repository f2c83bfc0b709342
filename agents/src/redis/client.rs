//! Asks a Redis server with `redis-cli`, and finds its files from the parameters of `ocf:heartbeat:redis`.

use crate::{
    call::Call,
    programs::{self, Mishap},
};
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

/// Where the agent looks for the configuration.
const CONFIGS: [&str; 2] = ["/etc/redis.conf", "/etc/redis/redis.conf"];

pub(crate) struct Client<'c> {
    call: &'c Call,
    password: Option<String>,
}

impl<'c> Client<'c> {
    pub(crate) fn of(call: &'c Call) -> Self {
        let password = password(call);
        Self { call, password }
    }

    /// Asks the server on this node.
    pub(crate) fn ask(&self, words: &[&str], until: Instant) -> Result<String, Mishap> {
        let socket = run_file(self.call, "socket_name", "redis.sock");
        self.ask_at(&["-s", &socket.to_string_lossy()], words, until)
    }

    /// Asks the server that the options in `place` name.
    pub(crate) fn ask_at(
        &self,
        place: &[&str],
        words: &[&str],
        until: Instant,
    ) -> Result<String, Mishap> {
        let program = self.call.parameter("client_bin");
        let mut client = Command::new(program.unwrap_or("/usr/bin/redis-cli"));
        client.envs(self.password.iter().map(|word| ("REDISCLI_AUTH", word)));
        programs::output(client.args(place).args(words), until)
    }
}

/// The file in the server's `rundir` whose name is in this parameter.
pub(super) fn run_file(call: &Call, parameter: &str, usual: &str) -> PathBuf {
    let folder = call.parameter("rundir").unwrap_or("/var/run/redis");
    Path::new(folder).join(call.parameter(parameter).unwrap_or(usual))
}

fn password(call: &Call) -> Option<String> {
    let mut files = call.parameter("config").into_iter().chain(CONFIGS);
    let text = files.find_map(|file| cib::store::read_text(Path::new(file)).ok())?;
    let mut lines = text.lines().rev();
    let word = lines.find_map(|line| line.trim().strip_prefix("requirepass"))?;
    Some(word.trim().trim_matches(['"', '\'']).to_owned())
}
