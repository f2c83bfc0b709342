//! Asks a server of Redis.

use super::{
    config::{Config, Login},
    info::Info,
    settings::Settings,
};
use ::redis::{
    Connection, ConnectionAddr, IntoConnectionInfo as _, RedisConnectionInfo, RedisError, Value,
};
use std::{
    cell::RefCell,
    iter::once,
    sync::mpsc::{self, Receiver},
    thread,
    time::Instant,
};

/// How the refusal of every login begins, and what to do about it.
pub(super) const NO_LOGIN: &str = "the agent cannot log in";
pub(super) const LOGIN_REMEDY: &str = "put the present password into the configuration file, or set the parameters admin_user and admin_password";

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
        let given = last.into_iter().chain(settings.login.clone());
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

    /// Has the server follow this host and port, or `no one`.
    pub(super) fn follow(&self, host: &str, port: &str, until: Instant) -> Result<(), Trouble> {
        let name = self
            .config
            .command("slaveof")
            .map_or("replicaof", |_| "slaveof");
        self.run(&[&[name, host, port]], until)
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
            let mut connection = ::redis::Client::open(place)?.get_connection()?;
            let (mut value, login) = log_in(&mut connection, logins, &info)?;
            for command in commands {
                value = command.query(&mut connection)?;
            }
            Ok((value, login))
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
        let others = self.logins.take().into_iter().filter(|it| *it != login);
        self.logins
            .replace(once(login.clone()).chain(others).collect());
        Ok(value)
    }
}

/// Takes the first login that may run `INFO`, and returns it with that answer.
fn log_in(connection: &mut Connection, logins: Vec<Login>, info: &::redis::Cmd) -> Answer {
    let mut denial = None;
    for login in logins {
        let mut attempt = || -> Result<Value, RedisError> {
            if login.password.is_some() {
                let mut command = ::redis::cmd("auth");
                command
                    .arg(&login.user)
                    .arg(&login.password)
                    .exec(connection)?;
            }
            info.query(connection)
        };
        match attempt() {
            Ok(value) => return Ok((value, login)),
            Err(error) if is_denial(&error) => {
                _ = denial.get_or_insert(String::from(Trouble::from(error)))
            }
            Err(error) => return Err(error.into()),
        }
    }
    let denial = denial.unwrap_or_default();
    Err(Trouble::Refused(format!("{NO_LOGIN} ({denial})")))
}

fn is_denial(error: &RedisError) -> bool {
    let is_needless = error.detail().is_some_and(|it| it.contains("AUTH"));
    is_needless || matches!(error.code(), Some("NOAUTH" | "WRONGPASS" | "NOPERM"))
}
