//! Reads the pieces that the [comparison](super::rules::content) judges. Unlogged and temporary tables are not replicated, and are left out.
//!
//! Each reading has a short session of its own, so no lock, snapshot or connection is held during the pauses of a round.

use super::{
    rules::content::{self, Reading, Span, Trouble},
    server::Server,
    settings::{self, Settings},
};
use crate::{
    call::Call,
    programs::{self, MOMENT, Mishap, in_seconds},
    replicated::comparison::{self, Primary},
    scratch::now_ms,
};
use replication::comparison::Finding;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{io::Seek as _, thread};

/// How long a standby has to replay what the primary had.
const REPLAY_S: u64 = 2;
/// How long a session may take. Its statements have much shorter limits of their own.
const SESSION_S: u64 = 30;
/// The first version that reads a range of pages by itself.
const RANGE_SCANS: u32 = 14;

/// With these settings, a value is printed in the same way on every node, and no query keeps a client or the replay waiting for long.
/// A table's owner must not get code run by putting a view in its place.
const OPENING: &str = r"select count(set_config(name, value, false)) as settings from pg_settings join (values
        ('TimeZone', 'UTC'), ('IntervalStyle', 'postgres'), ('extra_float_digits', '3'), ('bytea_output', 'hex'), ('lc_monetary', 'C'),
        ('lc_messages', 'C'), ('quote_all_identifiers', 'off'), ('lock_timeout', '100ms'), ('statement_timeout', '2s'),
        ('enable_seqscan', 'off'), ('enable_tidscan', 'on'), ('max_parallel_workers_per_gather', '0'), ('row_security', 'off'),
        ('restrict_nonsystem_relation_kind', 'view, foreign-table')) own (name, value) using (name) \gset
    select current_setting('block_size') as page_bytes, setting as file_pages from pg_settings where name = 'segment_size' \gset";

/// The next database. Those of users, and their tables, have the greater OIDs and come first.
const DATABASE: &str = "select coalesce((select json_build_array(oid::int8, datname) from pg_database
    where oid <= :last and datallowconn and datconnlimit <> -2 order by oid desc limit 1), 'null');";

/// The next relations of a database. Their sizes are those of their files, because any other way would need a lock.
const RELATIONS: &str = "select coalesce(json_agg(json_build_object('relation', oid::int8, 'start', 0, 'end', (
        with recursive file (number, size) as (select 0, (pg_stat_file(path, true)).size
            union all select number + 1, (pg_stat_file(path || '.' || number + 1, true)).size
            from file where size / :page_bytes = :file_pages)
        select coalesce(sum(size / :page_bytes), 0) from file)) order by oid desc), '[]')
    from (select oid, pg_relation_filepath(oid) path from pg_class
        where oid <= :last and relpersistence = 'p' and (relkind = 'i' or relkind in ('r', 'm', 't') and relam = 2)
            and (not relisshared or current_database() = 'postgres')
        order by oid desc limit 64) next;";

/// Prints a [`content::Part`] for each of the `:spans`. A long value is left out, because the pages of its TOAST table are compared too.
/// `concat` calls only output functions, whereas a cast could be a function of a table's owner.
const PARTS: &str = r#"select format($$select json_build_object('relation', %1$s, 'name', %2$L,
        'layout', concat(pg_relation_filenode(%1$s), ' ', %3$s),
        'is_file_sound', (select (bytes is not null or %4$s > 0) and not exists (select from generate_series(0, length(bytes) - %5$s, %5$s) page
                where get_byte(bytes, page + 18) + get_byte(bytes, page + 19) not in (0, %5$s / 256 + 4))
            from pg_read_binary_file(pg_relation_filepath(%1$s) || coalesce('.' || nullif(%4$s, 0), ''), %6$s, %7$s, true) bytes),
        'rows', coalesce(%8$s, ''))$$,
        oid, format('%s of the database %I', oid::regclass, current_database()), hashtext(columns), start / :file_pages, :page_bytes,
        start % :file_pages * :page_bytes, ("end" - start) * :page_bytes,
        case when relkind = 'i' then 'null' else format(
            $$(select string_agg(concat(ctid, ' ', xmin, ' ', hashtextextended(concat(row(%1$s)) collate "C", 0), ' ', xmax, ';'), '')
                from only %2$s where $$ || :'pages' || ')', columns, oid::regclass, start, "end") end)
    from json_to_recordset(:'spans') span (relation oid, start int8, "end" int8) join pg_class class on oid = relation,
        lateral (select coalesce(string_agg(format(case when attlen = -1 and reltoastrelid <> 0
                then 'case when pg_column_size(%1$I) <= 2000 then %1$I end' else '%I' end, attname), ', ' order by attnum), '') columns
            from pg_attribute join pg_type type on type.oid = atttypid
            where attrelid = class.oid and attnum > 0 and typtype <> 'p') list \gexec"#;
/// The conditions for the rows on the pages from `%3$s` up to `%4$s`.
const IN_RANGE: &str = "ctid >= '(%3$s,0)' and ctid < '(%4$s,0)'";
const IN_LIST: &str = "ctid = any(array(select tidin(textout(concat('(', page, ',', line, ')'))) \
    from generate_series(%3$s, %4$s - 1) page, generate_series(1, current_setting('block_size')::int / 28) line))";

const HORIZON: &str = "select pg_snapshot_xmin(pg_current_snapshot())::text::numeric % 4294967296;";
/// This is null on a primary.
const REPLAYED: &str =
    "select case when pg_is_in_recovery() then pg_last_wal_replay_lsn() - '0/0' end;";
/// The end of the last record. The position for the next one may lie behind the header of a page. This fails on a standby.
const WRITTEN: &str = "select at - case when rest <= 40 then rest else 0 end
    from (select pg_current_wal_insert_lsn() - '0/0' as at) log, mod(at, current_setting('wal_block_size')::int) rest;";

pub(crate) struct Content {
    server: Server,
    /// How long it has waited for the replay since the shell last asked.
    waited_ms: u64,
}

/// What is left of a round.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cursor {
    database: String,
    spans: Vec<Span>,
    /// Where the listing goes on when the spans are used up.
    next: Place,
}

/// The greatest OIDs that have not been listed yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Place {
    database: u32,
    relation: u32,
}

impl Default for Place {
    fn default() -> Self {
        Self {
            database: u32::MAX,
            relation: u32::MAX,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Question {
    List(Place),
    Read(String, Vec<Span>),
    /// An idle primary keeps the end of its log to itself for a while, unless a commit follows.
    Flush,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    /// A database, some of its relations, and the place after these.
    Listed(String, Vec<Span>, Place),
    Read(Reading),
    /// There is no further database, or no longer the one in question.
    Nothing,
    /// Something was in the way for the moment.
    Busy,
}

impl comparison::Content for Content {
    type Cursor = Cursor;
    type Question = Question;
    type Answer = Answer;

    fn open(call: &Call) -> Result<Self, String> {
        let settings = Settings::of(call).map_err(|failure| failure.text)?;
        Ok(Self {
            server: Server { settings },
            waited_ms: 0,
        })
    }

    fn compare(
        &mut self,
        cursor: &Cursor,
        primary: &mut Primary<Self>,
    ) -> Result<(Finding, Option<Cursor>), String> {
        if cursor.spans.is_empty() {
            return match primary.ask(&Question::List(cursor.next))? {
                Answer::Listed(database, spans, next) => Ok((
                    Finding::Equal,
                    Some(Cursor {
                        database,
                        spans,
                        next,
                    }),
                )),
                Answer::Nothing => Ok((Finding::Equal, None)),
                _ => Ok((Finding::Unsettled, Some(cursor.clone()))),
            };
        }
        let (piece, rest) = content::split(&cursor.spans);
        let (finding, spans) =
            match primary.ask(&Question::Read(cursor.database.clone(), piece.clone()))? {
                Answer::Read(before) => (
                    self.judge(&cursor.database, &piece, &before, primary)?,
                    rest,
                ),
                Answer::Nothing => (Finding::Equal, Vec::new()),
                _ => (Finding::Unsettled, rest),
            };
        Ok((
            finding,
            Some(Cursor {
                spans,
                ..cursor.clone()
            }),
        ))
    }

    fn take_waited_ms(&mut self) -> u64 {
        std::mem::take(&mut self.waited_ms)
    }

    fn answer(&mut self, question: Question) -> Result<Answer, String> {
        let answer = match question {
            Question::List(place) => self.list(place),
            Question::Read(database, piece) => {
                self.read(&database, &piece, false).map(Answer::Read)
            }
            Question::Flush => {
                self.server
                    .sql(&["select pg_current_xact_id()"], in_seconds(SESSION_S))?;
                Ok(Answer::Nothing)
            }
        };
        answer.or_else(|text| match content::trouble(&text) {
            Trouble::Gone => Ok(Answer::Nothing),
            Trouble::Passing => Ok(Answer::Busy),
            Trouble::Damage | Trouble::Unknown => Err(text),
        })
    }
}

impl Content {
    /// Reads the standby, and the primary once more if that is needed.
    fn judge(
        &mut self,
        database: &str,
        piece: &[Span],
        before: &Reading,
        primary: &mut Primary<Self>,
    ) -> Result<Finding, String> {
        let mut own = self.read(database, piece, true);
        if own.as_ref().is_ok_and(|it| before.is_matched_by(it)) {
            return Ok(Finding::Equal);
        }
        if !own.as_ref().is_ok_and(|it| it.position >= before.position) {
            let began_ms = now_ms();
            let has_replayed = self.await_replay(before.position, primary)?;
            self.waited_ms += now_ms() - began_ms;
            if !has_replayed {
                return Ok(Finding::Unsettled);
            }
            own = self.read(database, piece, true);
        }
        let Answer::Read(after) =
            primary.ask(&Question::Read(database.to_owned(), piece.to_vec()))?
        else {
            return Ok(Finding::Unsettled);
        };
        match own.map_err(|text| (content::trouble(&text), text)) {
            Ok(own) => Ok(content::judge(before, &own, &after)),
            Err((Trouble::Damage, text)) => {
                let words = text.split(" LOCATION:").next().unwrap_or_default();
                let words = words.rsplit("ERROR: ").next().unwrap_or_default();
                Ok(Finding::Different(format!(
                    "the database {database} ({words})"
                )))
            }
            Err((Trouble::Gone | Trouble::Passing, _)) => Ok(Finding::Unsettled),
            Err((Trouble::Unknown, text)) => Err(text),
        }
    }

    /// Returns whether the standby has reached a position in time.
    fn await_replay(&self, position: u64, primary: &mut Primary<Self>) -> Result<bool, String> {
        let has_reached = || -> Result<bool, String> {
            let replayed = self.server.sql(&[REPLAYED], in_seconds(SESSION_S))?;
            Ok(parsed::<u64>(&replayed)? >= position)
        };
        if has_reached()? {
            return Ok(true);
        }
        primary.ask(&Question::Flush)?;
        Ok(programs::wait(in_seconds(REPLAY_S), || {
            thread::sleep(5 * MOMENT);
            has_reached() == Ok(true)
        }))
    }

    fn list(&self, place: Place) -> Result<Answer, String> {
        let script = format!("{WRITTEN}\n{DATABASE}");
        let said = self.run(
            "postgres",
            &script,
            &[("last", &place.database.to_string())],
        )?;
        let Some((oid, name)) =
            parsed::<Option<(u32, String)>>(said.lines().nth(1).unwrap_or_default())?
        else {
            return Ok(Answer::Nothing);
        };
        let last = if oid == place.database {
            place.relation
        } else {
            u32::MAX
        };
        let mut spans: Vec<Span> = match self.run(&name, RELATIONS, &[("last", &last.to_string())])
        {
            Err(text) if content::trouble(&text) == Trouble::Gone => Vec::new(),
            said => parsed(&said?)?,
        };
        let (database, relation) = spans
            .last()
            .map_or((oid - 1, u32::MAX), |it| (oid, it.relation - 1));
        spans.retain(|it| it.end > 0);
        Ok(Answer::Listed(name, spans, Place { database, relation }))
    }

    fn read(&self, database: &str, piece: &[Span], is_standby: bool) -> Result<Reading, String> {
        let script = match is_standby {
            true => format!("{HORIZON}\n{REPLAYED}\n{PARTS}"),
            false => format!("{HORIZON}\n{PARTS}\n{WRITTEN}"),
        };
        let has_ranges = settings::version(&self.server.settings.data) >= Some(RANGE_SCANS);
        let spans = serde_json::to_string(piece).map_err(|error| error.to_string())?;
        let variables = [
            ("spans", &*spans),
            ("pages", if has_ranges { IN_RANGE } else { IN_LIST }),
        ];
        let said = self.run(database, &script, &variables)?;
        let (parts, numbers): (Vec<&str>, Vec<&str>) =
            said.lines().partition(|it| it.starts_with('{'));
        let number = |place: usize| numbers.get(place).copied().unwrap_or_default();
        Ok(Reading {
            horizon: parsed(number(0))?,
            position: parsed(number(1)).map_err(|_| "the server is no standby")?,
            parts: parts.into_iter().map(parsed).collect::<Result<_, _>>()?,
        })
    }

    /// Runs a script for `psql`, and returns what it prints.
    fn run(
        &self,
        database: &str,
        script: &str,
        variables: &[(&str, &str)],
    ) -> Result<String, String> {
        let mut psql = self.server.session(database, "")?;
        for (name, value) in [("VERBOSITY", "verbose")].iter().chain(variables) {
            psql.arg(format!("--set={name}={value}"));
        }
        let script = format!("{OPENING}\n{script}\n");
        let mut input = self.server.private_input("psql", script.as_bytes())?;
        input.rewind().map_err(|error| error.to_string())?;
        let said = self
            .server
            .settings
            .owner
            .output(psql.stdin(input), in_seconds(SESSION_S));
        said.map_err(Mishap::into)
    }
}

fn parsed<T: DeserializeOwned>(line: &str) -> Result<T, String> {
    serde_json::from_str(line)
        .map_err(|error| format!("the server's answer is not understood: {error}"))
}
