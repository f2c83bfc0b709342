//! Compares a replica's tables with the primary's, piece by piece. It writes nothing, locks no row of InnoDB, and keeps no transaction open.

use super::{
    directory::Directory,
    facts::Counters,
    rules::{
        checksums::{Catalog, KeyColumn, Limit, Range, Table},
        suspects::{Digest, Suspects},
    },
    server::Server,
    settings::Settings,
    shape::{self, ABSENT, LOCKED, Shape},
    sql::{Error, Session, literal},
};
use crate::{
    call::Call,
    programs::{MOMENT, in_seconds},
    replicated::comparison::{self, Primary},
    scratch::now_ms,
};
use replication::comparison::Finding;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, thread, time::Instant};

/// A piece has at most so many rows, and about so many bytes.
const PIECE_ROWS: u64 = 10_000;
const PIECE_BYTES: u64 = 8 << 20;
/// A table that no key divides is one piece. A larger one is not compared.
const LARGEST_UNDIVIDED_BYTES: u64 = 128 << 20;
/// A part differs if it has not changed in so many readings of each copy.
const READINGS: usize = 8;
/// How long the replica may take to apply what the primary had at a reading.
const LAG_S: u64 = 5;
const ANSWER_S: u64 = 60;

/// Both servers must write values alike, whatever their defaults are.
const PREPARATION: [&str; 2] = [
    "SET NAMES utf8mb4, SESSION time_zone='+00:00', max_statement_time=10, sql_big_selects=1, sql_select_limit=18446744073709551615, \
     system_versioning_asof=DEFAULT, wait_timeout=86400",
    "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
];

/// The errors of a reading that others have disturbed: a column is gone, a deadlock, a changed table, and the time limit.
const DISTURBED: [u16; 4] = [1054, 1213, 1412, 1969];

pub(crate) struct Content {
    session: Session,
    /// The `server_id` of the primary that this copy is, or follows.
    primary: String,
    /// The tables that either copy had when the round began.
    tables: Option<Vec<Table>>,
    waited_ms: u64,
}

#[derive(Default)]
pub(crate) struct Cursor {
    /// The catalogs come first, and then the tables.
    place: usize,
    /// The key that divides the table, and the end of its last piece.
    after: Option<(Vec<KeyColumn>, Limit)>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Question {
    /// The `server_id` of the primary that the replica follows.
    primary: String,
    request: Request,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Tables,
    /// The piece of a table after the last one.
    Piece(Table, Option<(Vec<KeyColumn>, Limit)>),
    /// A digest with one part, and one with many.
    Sum(Subject),
    Digest(Subject),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    Tables(BTreeSet<Table>),
    /// A table that is absent, or whose rows need not be equal, has none.
    Piece(Option<Range>),
    /// The digest, and a GTID position that is not before the commits which the digest reflects.
    Digest(Digest, String),
    /// The question cannot be answered now, or not at a bounded cost.
    Unsettled,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Subject {
    Catalog(Catalog),
    /// Whether a table exists.
    Existence(Table),
    /// The names and the types of its columns.
    Columns(Table),
    Rows(Range),
}

/// Why a piece is not judged.
enum Stop {
    Unsettled,
    Failed(String),
}

impl comparison::Content for Content {
    type Cursor = Cursor;
    type Question = Question;
    type Answer = Answer;

    fn open(call: &Call) -> Result<Self, String> {
        let (settings, until) = (
            Settings::of(call).map_err(|it| it.text)?,
            in_seconds(ANSWER_S),
        );
        let server = Server::find(&settings, None).ok_or("MariaDB has ended")?;
        let mut session = server.session(&settings, until)?;
        session.check_room(until)?;
        session.run(&PREPARATION, until)?;
        let record = Directory::of(&settings).notes().and_then(|it| it.record());
        Ok(Self {
            session,
            primary: record.ok_or("the copy has no record")?.history,
            tables: None,
            waited_ms: 0,
        })
    }

    fn compare(
        &mut self,
        cursor: &Cursor,
        primary: &mut Primary<Self>,
    ) -> Result<(Finding, Option<Cursor>), String> {
        if self.tables.is_none() {
            let Answer::Tables(mut all) = self.ask(primary, Request::Tables)? else {
                return Err("the primary does not list its tables".to_owned());
            };
            all.extend(shape::list(&mut self.session, in_seconds(ANSWER_S))?);
            self.tables = Some(Vec::from_iter(all));
        }
        let tables = self.tables.as_deref().unwrap_or_default();
        let count = Catalog::ALL.len() + tables.len();
        let table = cursor
            .place
            .checked_sub(Catalog::ALL.len())
            .and_then(|it| tables.get(it));
        let mut after = None;
        let finding = match (Catalog::ALL.get(cursor.place), table.cloned()) {
            (Some(catalog), _) => self.judge(primary, &Subject::Catalog(*catalog)),
            (_, Some(table)) => self.judge_piece(primary, table, cursor, &mut after),
            (None, None) => Ok(Finding::Equal),
        };
        let place = cursor.place + usize::from(after.is_none());
        let next = (place < count).then_some(Cursor { place, after });
        match finding {
            Ok(finding) => Ok((finding, next)),
            Err(Stop::Unsettled) => Ok((Finding::Unsettled, next)),
            Err(Stop::Failed(text)) => Err(text),
        }
    }

    fn take_waited_ms(&mut self) -> u64 {
        std::mem::take(&mut self.waited_ms)
    }

    fn answer(&mut self, question: Question) -> Result<Answer, String> {
        if self.variable("server_id")? != question.primary {
            return Err("the server is not the replica's primary".to_owned());
        }
        match self.serve(question.request) {
            Ok(answer) => Ok(answer),
            Err(Stop::Unsettled) => Ok(Answer::Unsettled),
            Err(Stop::Failed(text)) => Err(text),
        }
    }
}

/// The replica's side.
impl Content {
    /// Compares the next piece of a table, and notes in `end` where that piece ends unless it is the last.
    fn judge_piece(
        &mut self,
        primary: &mut Primary<Self>,
        table: Table,
        cursor: &Cursor,
        end: &mut Option<(Vec<KeyColumn>, Limit)>,
    ) -> Result<Finding, Stop> {
        let range = match self.ask(primary, Request::Piece(table.clone(), cursor.after.clone()))? {
            Answer::Piece(Some(range)) => range,
            Answer::Piece(None) => return self.judge(primary, &Subject::Existence(table)),
            _ => {
                return match self.judge(primary, &Subject::Columns(table))? {
                    Finding::Equal => Err(Stop::Unsettled),
                    finding => Ok(finding),
                };
            }
        };
        *end = range.until.clone().map(|it| (range.key.clone(), it));
        if range.after.is_none() {
            match self.judge(primary, &Subject::Columns(table))? {
                Finding::Equal => {}
                finding => return Ok(finding),
            }
        }
        self.judge(primary, &Subject::Rows(range))
    }

    fn judge(&mut self, primary: &mut Primary<Self>, subject: &Subject) -> Result<Finding, Stop> {
        // Most pieces are equal at once. An error here may be due to the replica's lag, and otherwise comes again.
        let (sum, _) = self.ask_digest(primary, Request::Sum(subject.clone()))?;
        if self.digest(subject, false).is_ok_and(|own| own == sum) {
            return Ok(Finding::Equal);
        }
        let request = || Request::Digest(subject.clone());
        let (first, position) = self.ask_digest(primary, request())?;
        let are_rows = !matches!(subject, Subject::Rows(range) if range.key.is_empty());
        let mut suspects =
            Suspects::between(&first, &self.digest_after(&position, subject)?, are_rows);
        for _ in 0..READINGS {
            if suspects.is_empty() {
                break;
            }
            let (digest, position) = self.ask_digest(primary, request())?;
            suspects.note_primary(&digest);
            if !suspects.is_empty() {
                suspects.note_replica(&self.digest_after(&position, subject)?);
            }
        }
        Ok(match (suspects.is_empty(), suspects.has_lasting()) {
            (true, _) => Finding::Equal,
            (false, true) => Finding::Different(subject.name()),
            (false, false) => Finding::Unsettled,
        })
    }

    fn ask(&self, primary: &mut Primary<Self>, request: Request) -> Result<Answer, String> {
        primary.ask(&Question {
            primary: self.primary.clone(),
            request,
        })
    }

    fn ask_digest(
        &self,
        primary: &mut Primary<Self>,
        request: Request,
    ) -> Result<(Digest, String), Stop> {
        match self.ask(primary, request)? {
            Answer::Digest(digest, position) => Ok((digest, position)),
            _ => Err(Stop::Unsettled),
        }
    }

    /// Reads a digest once the replica has applied the transactions up to this position.
    fn digest_after(&mut self, position: &str, subject: &Subject) -> Result<Digest, Stop> {
        let query = format!(
            "SELECT MASTER_GTID_WAIT({}, {LAG_S}) AS outcome",
            literal(position)
        );
        let began_ms = now_ms();
        let rows = self
            .session
            .attempt(|it| it.rows(&query, in_seconds(ANSWER_S)));
        self.waited_ms += now_ms() - began_ms;
        match rows?.iter().any(|it| it.text("outcome") == "0") {
            true => self.digest(subject, true),
            false => Err(Stop::Unsettled),
        }
    }
}

/// The primary's side, and what both sides do.
impl Content {
    fn serve(&mut self, request: Request) -> Result<Answer, Stop> {
        let digest = match request {
            Request::Tables => {
                let all = self
                    .session
                    .attempt(|it| shape::list(it, in_seconds(ANSWER_S)))?;
                return Ok(Answer::Tables(all));
            }
            Request::Piece(table, after) => return self.piece(table, after).map(Answer::Piece),
            Request::Sum(subject) => self.digest(&subject, false)?,
            Request::Digest(subject) => {
                self.await_commit()?;
                self.digest(&subject, true)?
            }
        };
        Ok(Answer::Digest(digest, self.variable("gtid_binlog_pos")?))
    }

    fn piece(
        &mut self,
        table: Table,
        after: Option<(Vec<KeyColumn>, Limit)>,
    ) -> Result<Option<Range>, Stop> {
        let layout = match shape::of(&mut self.session, &table, in_seconds(ANSWER_S))? {
            Shape::Absent | Shape::Opaque => return Ok(None),
            Shape::Stored(it) if !it.key.is_empty() || it.bytes <= LARGEST_UNDIVIDED_BYTES => it,
            Shape::Changing | Shape::Stored(_) => return Err(Stop::Unsettled),
        };
        let mut range = Range {
            table,
            columns: layout.columns.into_iter().map(|(name, _)| name).collect(),
            // A table that has got another key is compared from its start.
            after: after
                .filter(|(key, _)| *key == layout.key)
                .map(|(_, limit)| limit),
            key: layout.key,
            until: None,
        };
        if !range.key.is_empty() {
            let query =
                range.limit_query((PIECE_BYTES / layout.row_bytes.max(1)).clamp(1, PIECE_ROWS));
            let last = self
                .session
                .attempt(|it| it.rows(&query, in_seconds(ANSWER_S)))?
                .pop();
            let places = 0..range.key.len();
            let limit = last
                .map(|row| Limit::from_iter(places.map(|it| row.text(&it.to_string()).to_owned())));
            range.until = limit.filter(|it| Some(it) != range.after.as_ref());
        }
        Ok(Some(range))
    }

    /// A commit that waits for its acknowledgement may be visible on the replica, but is not on the primary.
    fn await_commit(&mut self) -> Result<(), Stop> {
        let (mut first, until) = (None, in_seconds(1));
        while Instant::now() < until {
            let counters = self
                .session
                .attempt(|it| Counters::ask(it, "Rpl_semi_sync_master_", in_seconds(ANSWER_S)))?;
            let acknowledged = counters.get("yes_tx");
            if counters.get("wait_sessions") == 0
                || *first.get_or_insert(acknowledged) != acknowledged
            {
                return Ok(());
            }
            thread::sleep(MOMENT / 5);
        }
        Err(Stop::Unsettled)
    }

    fn digest(&mut self, subject: &Subject, is_detailed: bool) -> Result<Digest, Stop> {
        let until = in_seconds(ANSWER_S);
        let query = match subject {
            Subject::Catalog(catalog) => catalog.digest_query(is_detailed),
            Subject::Rows(range) => range.digest_query(is_detailed),
            Subject::Existence(table) | Subject::Columns(table) => {
                let columns = match (shape::of(&mut self.session, table, until)?, subject) {
                    (Shape::Absent, _) => return Ok(Digest::new()),
                    (Shape::Changing, _) => return Err(Stop::Unsettled),
                    (Shape::Stored(layout), Subject::Columns(_)) => layout.columns,
                    _ => Vec::new(),
                };
                let columns = columns.iter().map(|(name, kind)| format!("{name} {kind},"));
                let columns = literal(&String::from_iter(columns));
                format!("SELECT 0 AS systole_label, CRC32({columns}) AS systole_sum")
            }
        };
        let rows = match self.session.attempt(|it| it.rows(&query, until)) {
            // A table that has been dropped meanwhile has no rows.
            Err(error) if error.code.is_some_and(|it| ABSENT.contains(&it)) => Vec::new(),
            rows => rows?,
        };
        Ok(rows
            .iter()
            .map(|it| (it.number("systole_label"), it.number("systole_sum")))
            .collect())
    }

    fn variable(&mut self, name: &str) -> Result<String, String> {
        let query = format!("SELECT @@global.{name} AS value");
        let row = self.session.rows(&query, in_seconds(ANSWER_S))?.pop();
        Ok(row.unwrap_or_default().text("value").to_owned())
    }
}

impl Subject {
    fn name(&self) -> String {
        match self {
            Self::Catalog(Catalog::Accounts) => "the accounts".to_owned(),
            Self::Catalog(Catalog::DatabaseRights) => "the rights on databases".to_owned(),
            Self::Catalog(Catalog::Routines) => "the list of stored routines".to_owned(),
            Self::Existence(table) | Self::Columns(table) => {
                format!("the definition of the table {table}")
            }
            Self::Rows(range) => format!("the rows of the table {}", range.table),
        }
    }
}

impl From<String> for Stop {
    fn from(text: String) -> Self {
        Self::Failed(text)
    }
}

/// Any error that is not known to pass ends the round with the server's words, and proves no difference.
impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        let passes = |code| code == LOCKED || ABSENT.contains(&code) || DISTURBED.contains(&code);
        match error.code.is_some_and(passes) {
            true => Self::Unsettled,
            false => Self::Failed(error.into()),
        }
    }
}
