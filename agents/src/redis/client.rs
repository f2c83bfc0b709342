//! Asks a Redis server with `redis-cli`.

use super::{info::Info, settings::Settings};
use crate::{
    call::Call,
    programs::{self, Mishap},
};
use std::{path::Path, process::Command, time::Instant};

pub(crate) struct Client<'c> {
    call: &'c Call,
    socket: &'c Path,
    password: Option<String>,
}

impl<'c> Client<'c> {
    pub(crate) fn of(call: &'c Call, settings: &'c Settings) -> Self {
        Self {
            call,
            socket: &settings.socket,
            password: password(&settings.config),
        }
    }

    /// What the server on this node says about itself, if it answers.
    pub(crate) fn info(&self, until: Instant) -> Option<Info> {
        Info::read(&self.ask(&["info"], until).ok()?)
    }

    /// Asks the server on this node.
    pub(crate) fn ask(&self, words: &[&str], until: Instant) -> Result<String, Mishap> {
        self.ask_at(&["-s", &self.socket.to_string_lossy()], words, until)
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

fn password(config: &Path) -> Option<String> {
    let text = cib::store::read_text(config).ok()?;
    let mut lines = text.lines().rev();
    let word = lines.find_map(|line| line.trim().strip_prefix("requirepass"))?;
    Some(word.trim().trim_matches(['"', '\'']).to_owned())
}
