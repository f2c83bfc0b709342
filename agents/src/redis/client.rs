//! Asks a server of Redis.

use super::{
    barrier::{Access, Place},
    config::{Config, Login},
    info::Info,
    run_files,
    server::NOWHERE,
    settings::{Settings, USUAL_PORT},
    state::State,
};
use crate::{call::Call, listening, programs::in_seconds};
use ::redis::{
    Cmd, Connection, ConnectionAddr, FromRedisValue, IntoConnectionInfo as _, RedisConnectionInfo,
    RedisError, ToRedisArgs, Value,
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

/// A connection that stays open. Only a worker has one, because it waits for as long as the server takes.
pub(super) struct Session {
    connection: Connection,
    config: Config,
}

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

    /// A client of the server that this state describes.
    pub(super) fn of_server(call: &Call, settings: &Settings, state: &State) -> Self {
        let mut client = Self::of(settings, state.login.clone());
        if state.is_adopted {
            client = client.as_configured(settings);
            // The first address of its file may now be the relay's.
            if let (ConnectionAddr::Tcp(host, port), Some(bind)) = (&mut client.place, &state.bind)
                && !host.starts_with("127.")
                && listening::bound(*port).is_some_and(|it| it.contains(&bind.mark().into()))
            {
                *host = bind.mark().to_string();
            }
        } else if let Some(socket) = run_files::own_socket(call, state) {
            client.place = ConnectionAddr::Unix(socket);
        }
        client
    }

    /// What the relay needs to ask the same server.
    pub(super) fn access(&self) -> Option<Access> {
        let name = |usual: &str| self.config.command(usual).unwrap_or(usual.to_owned());
        Some(Access {
            place: match &self.place {
                ConnectionAddr::Unix(path) => Place::Socket(path.clone()),
                ConnectionAddr::Tcp(host, port) => Place::Tcp(host.clone(), *port),
                _ => return None,
            },
            logins: self.logins.borrow().clone(),
            role: name("role"),
            wait: name("wait"),
            publish: name("spublish"),
        })
    }

    /// Connects with the first login that may read the keys.
    pub(super) fn session(&self) -> Result<Session, Trouble> {
        self.run(&[&["scan", "0", "count", "1"]], in_seconds(10))?;
        let mut connection = server_at(self.place.clone())?.get_connection()?;
        let login = self.login().unwrap_or_default();
        log_in(&mut connection, &login, &named(&self.config, "info"))?;
        Ok(Session {
            connection,
            config: self.config.clone(),
        })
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

    /// Has a replica follow nobody, with a new replication id. It takes no write in between.
    pub(super) fn begin_history(&self) -> Result<(), Trouble> {
        let follow = self.follow_command();
        let (lead, rest) = ([follow, "no", "one"], [follow, NOWHERE[0], NOWHERE[1]]);
        self.run(&[&["multi"], &lead, &rest, &["exec"]], in_seconds(2))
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
            let mut command = named(&self.config, name);
            command.arg(rest);
            command
        };
        let (info, commands) = (
            command(&["info"]),
            Vec::from_iter(commands.iter().map(|it| command(it))),
        );
        let (place, logins) = (self.place.clone(), self.logins.borrow().clone());
        let (sender, receiver) = mpsc::channel();
        let ask = move || as_first_allowed(&server_at(place)?, logins, &info, &commands);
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

impl Session {
    /// A command by the name that it has on this server.
    pub(super) fn command(&self, name: &str) -> Cmd {
        named(&self.config, name)
    }

    pub(super) fn ask<T: FromRedisValue>(
        &mut self,
        name: &str,
        arguments: &[impl ToRedisArgs],
    ) -> Result<T, Trouble> {
        let mut command = self.command(name);
        arguments.iter().for_each(|it| _ = command.arg(it));
        Ok(command.query(&mut self.connection)?)
    }

    /// Sends the commands at once. A key of the wrong type gives an answer like any other, but a denial is an error.
    pub(super) fn ask_all(&mut self, commands: Vec<Cmd>) -> Result<Vec<Value>, Trouble> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let packed = Vec::from_iter(commands.iter().flat_map(Cmd::get_packed_command));
        let answers = ::redis::ConnectionLike::req_packed_commands(
            &mut self.connection,
            &packed,
            0,
            commands.len(),
        )?;
        let refusal = answers.iter().find_map(|it| match it {
            Value::ServerError(error) if error.code() != "WRONGTYPE" => Some(error.to_string()),
            _ => None,
        });
        refusal.map_or(Ok(answers), |text| Err(Trouble::Refused(text)))
    }
}

fn named(config: &Config, name: &str) -> Cmd {
    ::redis::cmd(&config.command(name).unwrap_or(name.to_owned()))
}

fn server_at(place: ConnectionAddr) -> Result<::redis::Client, RedisError> {
    let plain = RedisConnectionInfo::default().set_skip_set_lib_name();
    ::redis::Client::open(place.into_connection_info()?.set_redis_settings(plain))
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
