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
        let target = OptsBuilder::default().socket(Some(socket.to_string_lossy()));
        let mut session = Self::open(target.user(Some(user)).pass(password), until)?;
        session.run(&PREPARATION, until).map(|()| session)
    }

    /// Logs in to the server on another node.
    pub(super) fn remote(
        (host, port): (&str, u16),
        user: &str,
        password: &str,
        until: Instant,
    ) -> Result<Self, Mishap> {
        let target = OptsBuilder::default().ip_or_hostname(host).tcp_port(port);
        Self::open(target.user(Some(user)).pass(Some(password)), until)
    }

    fn open(target: OptsBuilder, until: Instant) -> Result<Self, Mishap> {
        // Without these values, the library would ask the server for them, and might switch to a local socket.
        let target = target.prefer_socket(false).wait_timeout(Some(3_600));
        let target = target.max_allowed_packet(Some(LARGEST_PACKET_BYTES));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.map_err(|error| Mishap::Failed(error.to_string()))?;
        match within(&runtime, until, Conn::new(target)) {
            Ok(connection) => Ok(Self {
                connection: Some(connection),
                runtime,
            }),
            Err(mishap) => {
                // A lookup of the host's name may still be running.
                runtime.shutdown_background();
                Err(mishap)
            }
        }
    }

    /// Lets a local session read every event of the server's logs. A session gets its limit from the server's default when it begins, and
    /// cannot change it. So the default is raised for a moment, and the session begins anew.
    pub(super) fn admit_largest_events(&mut self, until: Instant) -> Result<(), Mishap> {
        let set = |bytes: &str| format!("SET GLOBAL max_allowed_packet={bytes}");
        let rows = self.rows("SELECT @@global.max_allowed_packet AS bytes", until)?;
        let usual = rows.first().map_or("DEFAULT", |it| it.text("bytes"));
        self.run(&[&set(&LARGEST_PACKET_BYTES.to_string())], until)?;
        let connection = self.connection.as_mut().ok_or(Mishap::Late)?;
        let reset = within(&self.runtime, until, connection.reset());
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
) -> Result<T, Mishap> {
    match runtime.block_on(async { timeout_at(until.into(), work).await }) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(mysql_async::Error::Server(error))) => Err(Mishap::Failed(error.message)),
        Ok(Err(mysql_async::Error::Io(mysql_async::IoError::Io(error)))) => {
            Err(Mishap::Failed(error.to_string()))
        }
        Ok(Err(error)) => Err(Mishap::Failed(error.to_string())),
        Err(_) => Err(Mishap::Late),
    }
}

/// A text as SQL writes it.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The name of a database or of an event as SQL writes it.
pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
