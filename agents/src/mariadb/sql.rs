//! A connection to a server, on which every statement has a deadline.

use crate::programs::Mishap;
use mysql_async::{Conn, OptsBuilder, Value, prelude::Queryable as _};
use std::{
    collections::BTreeMap,
    path::Path,
    str::FromStr,
    time::{Duration, Instant},
};
use tokio::{runtime::Runtime, time::timeout_at};

/// The agent's changes are for one server only, so they stay out of the binary log. [`literal`] relies on the mode.
const PREPARATION: [&str; 2] = [
    "SET SESSION autocommit=1, sql_log_bin=0, lock_wait_timeout=1, max_statement_time=0, sql_mode='NO_BACKSLASH_ESCAPES'",
    "SET SESSION TRANSACTION READ WRITE",
];

/// The largest packet that MariaDB can send. An event of the relay log may be that large.
pub(super) const LARGEST_PACKET_BYTES: usize = 1 << 30;

pub(super) struct Session {
    /// It is `None` after a statement was given up, because its answer might still arrive.
    connection: Option<Conn>,
    runtime: Runtime,
    /// The number of the error, if the server has refused the last statement.
    last_code: Option<u16>,
}

/// Why a login or a statement has failed.
#[derive(Debug)]
pub(super) struct Error {
    pub(super) mishap: Mishap,
    /// The number of the error, if the words are the server's own.
    pub(super) code: Option<u16>,
}

impl From<Error> for Mishap {
    fn from(error: Error) -> Self {
        error.mishap
    }
}

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.mishap.into()
    }
}

/// One row of a result. `NULL` reads as an empty text.
#[derive(Debug, Default)]
pub(super) struct Row(BTreeMap<String, String>);

impl Row {
    pub(super) fn text(&self, column: &str) -> &str {
        self.0.get(column).map_or("", String::as_str)
    }

    pub(super) fn number<T: FromStr + Default>(&self, column: &str) -> T {
        self.text(column).parse().unwrap_or_default()
    }

    fn of(row: mysql_async::Row) -> Self {
        let columns = row.columns();
        let names = columns.iter().map(|it| it.name_str().into_owned());
        let values = row.unwrap_raw().into_iter().map(|value| match value {
            Some(Value::Bytes(bytes)) => String::from_utf8_lossy(&bytes).into_owned(),
            _ => String::new(),
        });
        Self(names.zip(values).collect())
    }
}

impl Session {
    /// Logs in to the server on this node as its administrator.
    pub(super) fn local(
        socket: &Path,
        user: &str,
        password: Option<&str>,
        until: Instant,
    ) -> Result<Self, Mishap> {
        let mut session = Self::as_client(socket, user, password, until)?;
        session.run(&PREPARATION, until).map(|()| session)
    }

    /// The same, but with the server's defaults. So the session is read-only unless the server was a primary at the login.
    pub(super) fn as_client(
        socket: &Path,
        user: &str,
        password: Option<&str>,
        until: Instant,
    ) -> Result<Self, Mishap> {
        let target = OptsBuilder::default().socket(Some(socket.to_string_lossy()));
        Ok(Self::open(target.user(Some(user)).pass(password), until)?)
    }

    /// Logs in to the server on another node.
    pub(super) fn remote(
        (host, port): (&str, u16),
        user: &str,
        password: &str,
        until: Instant,
    ) -> Result<Self, Error> {
        let target = OptsBuilder::default().ip_or_hostname(host).tcp_port(port);
        Self::open(target.user(Some(user)).pass(Some(password)), until)
    }

    fn open(target: OptsBuilder, until: Instant) -> Result<Self, Error> {
        // Without these values, the library would ask the server for them, and might switch to a local socket.
        let target = target.prefer_socket(false).wait_timeout(Some(3_600));
        let target = target.max_allowed_packet(Some(LARGEST_PACKET_BYTES));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.map_err(|error| Error {
            mishap: Mishap::Failed(error.to_string()),
            code: None,
        })?;
        match within(&runtime, until, Conn::new(target)) {
            Ok(connection) => Ok(Self {
                connection: Some(connection),
                runtime,
                last_code: None,
            }),
            Err(error) => {
                // A lookup of the host's name may still be running.
                runtime.shutdown_background();
                Err(error)
            }
        }
    }

    /// Fails if this session has taken the one connection that the server reserves for administrators. A session that stays would keep
    /// the monitor out.
    pub(super) fn check_room(&mut self, until: Instant) -> Result<(), Mishap> {
        let query = "SELECT 1 FROM information_schema.global_status WHERE variable_name = 'THREADS_CONNECTED' \
                     AND variable_value > @@global.max_connections";
        match self.rows(query, until)?.is_empty() {
            true => Ok(()),
            false => Err(Mishap::Failed(
                "the server has reached max_connections".to_owned(),
            )),
        }
    }

    /// Does some work, and tells the number of the error with which the server has ended it.
    pub(super) fn attempt<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, Mishap>,
    ) -> Result<T, Error> {
        self.last_code = None;
        work(self).map_err(|mishap| Error {
            mishap,
            code: self.last_code,
        })
    }

    /// Lets a local session read every event of the server's logs. A session gets its limit from the server's default when it begins, and
    /// cannot change it. So the default is raised for a moment, and the session begins anew.
    pub(super) fn admit_largest_events(&mut self, until: Instant) -> Result<(), Mishap> {
        let set = |bytes: &str| format!("SET GLOBAL max_allowed_packet={bytes}");
        let rows = self.rows("SELECT @@global.max_allowed_packet AS bytes", until)?;
        let usual = rows.first().map_or("DEFAULT", |it| it.text("bytes"));
        self.run(&[&set(&LARGEST_PACKET_BYTES.to_string())], until)?;
        let connection = self.connection.as_mut().ok_or(Mishap::Late)?;
        let reset = within(&self.runtime, until, connection.reset()).map_err(Mishap::from);
        if reset == Err(Mishap::Late) {
            self.connection = None;
        }
        self.run(&[&set(usual)], until)?;
        self.run(&PREPARATION, until).and(reset.map(drop))
    }

    /// Runs statements in turn, until one fails.
    pub(super) fn run(&mut self, statements: &[&str], until: Instant) -> Result<(), Mishap> {
        let mut all = statements.iter();
        all.try_for_each(|statement| self.each_row(statement, until, drop))
    }

    pub(super) fn rows(&mut self, query: &str, until: Instant) -> Result<Vec<Row>, Mishap> {
        let mut rows = Vec::new();
        self.each_row(query, until, |row| rows.push(row))
            .map(|()| rows)
    }

    /// Visits the rows as they arrive, so that those before an error are seen.
    pub(super) fn each_row(
        &mut self,
        query: &str,
        until: Instant,
        mut visit: impl FnMut(Row),
    ) -> Result<(), Mishap> {
        let connection = self.connection.as_mut().ok_or(Mishap::Late)?;
        let outcome = within(&self.runtime, until, async {
            let result = connection.query_iter(query).await?;
            result.for_each_and_drop(|row| visit(Row::of(row))).await
        });
        self.last_code = outcome.as_ref().err().and_then(|it| it.code);
        let outcome = outcome.map_err(Mishap::from);
        if outcome == Err(Mishap::Late) {
            self.connection = None;
        }
        outcome
    }
}

/// A connection that merely closes would put a warning into the server's log at every monitor.
impl Drop for Session {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take() {
            let until = Instant::now() + Duration::from_millis(200);
            // The server may be gone.
            let _ = within(&self.runtime, until, connection.disconnect());
        }
    }
}

fn within<T>(
    runtime: &Runtime,
    until: Instant,
    work: impl Future<Output = mysql_async::Result<T>>,
) -> Result<T, Error> {
    let (mishap, code) = match runtime.block_on(async { timeout_at(until.into(), work).await }) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(mysql_async::Error::Server(error))) => {
            (Mishap::Failed(error.message), Some(error.code))
        }
        Ok(Err(mysql_async::Error::Io(mysql_async::IoError::Io(error)))) => {
            (Mishap::Failed(error.to_string()), None)
        }
        Ok(Err(error)) => (Mishap::Failed(error.to_string()), None),
        Err(_) => (Mishap::Late, None),
    };
    Err(Error { mishap, code })
}

/// A text as SQL writes it.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The name of a database or of an event as SQL writes it.
pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
