//! Asks a server of Redis.

use super::{
    config::{Config, Login},
    info::Info,
    settings::{Settings, USUAL_PORT},
};
use crate::programs::in_seconds;
use ::redis::{
    Cmd, Connection, ConnectionAddr, FromRedisValue, IntoConnectionInfo as _, RedisConnectionInfo,
    RedisError, Value,
};
use std::{
    cell::RefCell,
    iter::once,
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, Instant},
};

/// How the refusal of every login begins, and what to do about it.
pub(super) const NO_LOGIN: &str = "the agent cannot log in";
pub(super) const LOGIN_REMEDY: &str = "put the present password into the configuration file, or set the parameters admin_user and admin_password";

/// The code with which a server denies a user a command.
const DENIED: &str = "NOPERM";
/// How long a server has to say what a login may do.
const TRIAL: Duration = Duration::from_millis(200);

/// Why a server has given no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    Late,
    /// It runs a long script.
    Busy,
    /// It takes no connection, no login or not this command. That is no sign of a dead server.
    Refused(String),
}

/// The answer to the last command, and the login that has worked.
type Answer = Result<(Value, Login), Trouble>;

/// A question whose answer may never come.
pub(super) struct Question(Receiver<Answer>);

#[derive(Clone, Debug)]
pub(crate) struct Client {
    place: ConnectionAddr,
    config: Config,
    /// In the order in which they are tried.
    logins: RefCell<Vec<Login>>,
}

impl From<Trouble> for String {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Late | Trouble::Busy => super::silence::SILENT.to_owned(),
            Trouble::Refused(text) => text,
        }
    }
}

impl From<RedisError> for Trouble {
    fn from(error: RedisError) -> Self {
        match (error.code(), error.detail()) {
            (Some("BUSY"), _) => Self::Busy,
            (Some(code), Some(detail)) => Self::Refused(format!("{code} {detail}")),
            _ => Self::Refused(error.to_string()),
        }
    }
}

impl Client {
    /// A client of the server on this node. `last` is the login that has worked last: the files may already have the next password.
    pub(crate) fn of(settings: &Settings, last: Option<Login>) -> Self {
        let given = settings.login.clone().into_iter().chain(last);
        let mut logins = Vec::new();
        for login in given.chain(settings.directives.logins()) {
            if !logins.contains(&login) {
                logins.push(login);
            }
        }
        Self {
            place: ConnectionAddr::Unix(settings.socket.clone()),
            config: settings.directives.clone(),
            logins: logins.into(),
        }
    }

    /// A client of another copy, which is taken to have the same logins.
    pub(crate) fn at(&self, (host, port): (String, u16)) -> Self {
        Self {
            place: ConnectionAddr::Tcp(host, port),
            ..self.clone()
        }
    }

    /// A client of a server on this node that has only what its configuration gives it.
    pub(super) fn as_configured(&self, settings: &Settings) -> Self {
        let value = |name| self.config.value(name).filter(|it| !it.is_empty());
        let host = match value("bind").map(|it| it.trim_start_matches('-')) {
            None | Some("*" | "0.0.0.0") => "127.0.0.1",
            Some("::*" | "::") => "::1",
            Some(first) => first,
        };
        let port = value("port").and_then(|it| it.parse().ok());
        let place = match (port.unwrap_or(USUAL_PORT), value("unixsocket")) {
            (0, Some(socket)) => ConnectionAddr::Unix(settings.data.join(socket)),
            (port, _) => ConnectionAddr::Tcp(host.to_owned(), port),
        };
        Self {
            place,
            ..self.clone()
        }
    }

    /// A client that tries no other login.
    pub(super) fn only_as(&self, login: Login) -> Self {
        Self {
            logins: vec![login].into(),
            ..self.clone()
        }
    }

    /// Tries this login first from now on.
    pub(super) fn prefer(&self, login: Login) {
        let others = self.logins.take().into_iter().filter(|it| *it != login);
        self.logins
            .replace(once(login.clone()).chain(others).collect());
    }

    /// The login that has worked last, or else the most likely one.
    pub(super) fn login(&self) -> Option<Login> {
        self.logins.borrow().first().cloned()
    }

    pub(crate) fn info(&self, until: Instant) -> Result<Info, Trouble> {
        self.info_from(&self.begin(&[]), until)
    }

    /// Waits for the answer to a question without commands.
    pub(super) fn info_from(&self, question: &Question, until: Instant) -> Result<Info, Trouble> {
        let text: Option<String> = ::redis::from_redis_value(self.wait(question, until)?).ok();
        let info = text.as_deref().and_then(Info::read);
        info.ok_or_else(|| Trouble::Refused("its answer to INFO cannot be read".to_owned()))
    }

    /// Runs commands in one connection, up to the first that is refused.
    pub(super) fn run(&self, commands: &[&[&str]], until: Instant) -> Result<(), Trouble> {
        self.wait(&self.begin(commands), until).map(drop)
    }

    /// Runs a command, and returns its answer.
    pub(super) fn ask<T: FromRedisValue>(
        &self,
        command: &[&str],
        until: Instant,
    ) -> Result<T, Trouble> {
        let value = self.wait(&self.begin(&[command]), until)?;
        ::redis::from_redis_value(value).map_err(|error| Trouble::Refused(error.to_string()))
    }

    /// The value that a setting has on the running server.
    pub(super) fn setting(&self, name: &str) -> Result<String, Trouble> {
        let answer = self.ask(&["config", "get", name], in_seconds(2));
        answer.map(|(_, value): (String, String)| value)
    }

    pub(super) fn set(&self, name: &str, value: &str) -> Result<(), Trouble> {
        self.run(&[&["config", "set", name, value]], in_seconds(5))
    }

    /// Has the server follow this host and port, or `no one`.
    pub(super) fn follow(&self, host: &str, port: &str, until: Instant) -> Result<(), Trouble> {
        self.run(&[&[self.follow_command(), host, port]], until)
    }

    fn follow_command(&self) -> &'static str {
        let older = self.config.command("slaveof");
        older.map_or("replicaof", |_| "slaveof")
    }

    /// Returns the server's words if it denies every login a command of a failover. It judges the rights before the arguments, which
    /// make no sense here.
    pub(super) fn denied_failover(&self) -> Option<String> {
        let follow = [self.follow_command(), "nowhere", "no port"];
        let pause = ["client", "pause", "no time"];
        let denial = |commands: &[&[&str]]| match self.run(commands, Instant::now() + TRIAL) {
            Err(Trouble::Refused(text)) if text.starts_with(DENIED) => Some(text),
            _ => None,
        };
        // Commands that are only queued add nothing to the server's statistics of errors. But a login may lack just MULTI.
        denial(&[&["multi"], &follow, &pause])?;
        denial(&[&follow]).or_else(|| denial(&[&pause]))
    }

    /// Sends `INFO` and then the commands. A thread does that, because even connecting to a frozen server can take for ever.
    pub(super) fn begin(&self, commands: &[&[&str]]) -> Question {
        let command = |words: &[&str]| {
            let (name, rest) = words.split_first().unwrap_or((&"", &[]));
            let name = self.config.command(name).unwrap_or((*name).to_owned());
            let mut command = ::redis::cmd(&name);
            command.arg(rest);
            command
        };
        let (info, commands) = (
            command(&["info"]),
            Vec::from_iter(commands.iter().map(|it| command(it))),
        );
        let (place, logins) = (self.place.clone(), self.logins.borrow().clone());
        let (sender, receiver) = mpsc::channel();
        let ask = move || -> Answer {
            let plain = RedisConnectionInfo::default().set_skip_set_lib_name();
            let place = place.into_connection_info()?.set_redis_settings(plain);
            as_first_allowed(&::redis::Client::open(place)?, logins, &info, &commands)
        };
        // Without a thread, the sender is dropped, and the question counts as refused.
        let _ = thread::Builder::new().spawn(move || sender.send(ask()));
        Question(receiver)
    }

    fn wait(&self, question: &Question, until: Instant) -> Result<Value, Trouble> {
        let left = until.saturating_duration_since(Instant::now());
        let (value, login) = question
            .0
            .recv_timeout(left)
            .map_err(|error| match error {
                mpsc::RecvTimeoutError::Timeout => Trouble::Late,
                mpsc::RecvTimeoutError::Disconnected => {
                    Trouble::Refused("this node can start no thread".to_owned())
                }
            })??;
        self.prefer(login);
        Ok(value)
    }
}

/// Runs `INFO` and the commands with the first login that may run them all. Returns that with the last answer.
fn as_first_allowed(
    server: &::redis::Client,
    logins: Vec<Login>,
    info: &Cmd,
    commands: &[Cmd],
) -> Answer {
    let (mut no_login, mut no_right) = (None, None);
    for login in logins {
        // The last login may have left a transaction open.
        let mut connection = server.get_connection()?;
        let first = match log_in(&mut connection, &login, info) {
            Err(error) if is_denial(&error) => {
                no_login.get_or_insert(String::from(Trouble::from(error)));
                continue;
            }
            other => other?,
        };
        match commands
            .iter()
            .try_fold(first, |_, it| it.query(&mut connection))
        {
            Err(error) if error.code() == Some(DENIED) => _ = no_right.get_or_insert(error.into()),
            other => return Ok((other?, login)),
        }
    }
    let no_login = no_login.unwrap_or_default();
    Err(no_right.unwrap_or_else(|| Trouble::Refused(format!("{NO_LOGIN} ({no_login})"))))
}

fn log_in(connection: &mut Connection, login: &Login, info: &Cmd) -> Result<Value, RedisError> {
    if login.password.is_some() {
        let mut command = ::redis::cmd("auth");
        command
            .arg(&login.user)
            .arg(&login.password)
            .exec(connection)?;
    }
    info.query(connection)
}

fn is_denial(error: &RedisError) -> bool {
    let is_needless = error.detail().is_some_and(|it| it.contains("AUTH"));
    is_needless || matches!(error.code(), Some("NOAUTH" | "WRONGPASS" | DENIED))
}
