//! Compares the keys of a replica with those of the primary, a hundred at a time, first as the primary lists them and then as the
//! replica does.
//!
//! Two digests of a key that differ prove nothing under writes. So the primary watches such a key, reads it again, and says afterwards
//! whether anybody has written it before the replica had caught up and read it too. A key that is being written is left out.

use super::{
    client::{Client, Session},
    info::Info,
    settings::Settings,
    state::State,
};
use crate::{
    call::Call,
    programs::{self, in_seconds},
    replicated::comparison::{Content, Primary},
    scratch,
};
use ::redis::Value;
use replication::comparison::Finding;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const KEYS_PER_PIECE: &str = "100";
/// Of a key that takes more memory, only the type and the length are compared. Reading all of it would hold up the server.
const MOST_BYTES: u64 = 256 << 10;
/// A replica hides a key as soon as its own clock says that the key has expired, and clocks may differ by this much.
const EXPIRING_MS: i64 = 3_600_000;
/// So many keys that differ are looked at again in one piece.
const MOST_SUSPECTS: usize = 100;

type Key = Vec<u8>;

pub(crate) struct Keys {
    session: Session,
    is_cache: bool,
    /// How long it has waited for the replica since the shell last asked.
    waited_ms: u64,
    /// The difference that the last attempt has found. One that does not stay the same comes from fields that expire.
    last: Option<(Key, [Digest; 2])>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Cursor {
    database: u32,
    is_replicas_turn: bool,
    scan: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Question {
    Databases,
    Scan(u32, u64),
    Digests(u32, Vec<Key>),
    /// Watches a key, and then reads it. The watch ends with the connection.
    Watch(u32, Key),
    Unwatch,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    Databases(BTreeSet<u32>),
    Keys(u64, Vec<Key>),
    /// The digests, and the replication id and the offset after they were read.
    Digests(Vec<Digest>, String, u64),
    IsUntouched(bool),
}

/// What a key holds, whatever encoding the server has chosen for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest {
    /// It is `none` for a key that does not exist.
    kind: String,
    length: u64,
    expires: bool,
    expires_soon: bool,
    value: Option<Vec<u8>>,
}

impl Content for Keys {
    type Cursor = Cursor;
    type Question = Question;
    type Answer = Answer;

    fn open(call: &Call) -> Result<Self, String> {
        let settings = Settings::of_call(call);
        let state: State = scratch::read(&scratch::file::<State>(call, "state"));
        let mut session = Client::of_server(call, &settings, &state).session()?;
        // The comparison is no use of a key that should keep it from being evicted. Servers before version 7.2 lack this.
        let _ = session.ask::<()>("client", &["no-touch", "on"]);
        Ok(Self {
            session,
            is_cache: settings.cache.is_some(),
            waited_ms: 0,
            last: None,
        })
    }

    fn compare(
        &mut self,
        cursor: &Cursor,
        primary: &mut Primary<Self>,
    ) -> Result<(Finding, Option<Cursor>), String> {
        self.compare_with(cursor, &mut |question| primary.ask(&question))
    }

    fn take_waited_ms(&mut self) -> u64 {
        std::mem::take(&mut self.waited_ms)
    }

    fn answer(&mut self, question: Question) -> Result<Answer, String> {
        let answer = match question {
            Question::Databases => Answer::Databases(self.info()?.keys.into_keys().collect()),
            Question::Scan(database, cursor) => self.scan(database, cursor)?,
            Question::Digests(database, keys) => self.digests_at(database, &keys)?,
            Question::Watch(database, key) => {
                self.session.ask::<()>("select", &[database])?;
                self.session.ask::<()>("watch", &[&key])?;
                self.digests_at(database, &[key])?
            }
            Question::Unwatch => {
                self.session.ask::<()>("multi", &[""; 0])?;
                Answer::IsUntouched(self.session.ask::<Value>("exec", &[""; 0])? != Value::Nil)
            }
        };
        match self.info()?.is_primary {
            true => Ok(answer),
            false => Err("the server is not the primary".to_owned()),
        }
    }
}

type Ask<'a> = dyn FnMut(Question) -> Result<Answer, String> + 'a;

const UNEXPECTED: &str = "the answer does not fit the question";

impl Keys {
    fn compare_with(
        &mut self,
        cursor: &Cursor,
        ask: &mut Ask,
    ) -> Result<(Finding, Option<Cursor>), String> {
        if self.is_cache {
            return Ok((Finding::Unsettled, None));
        }
        let database = cursor.database;
        let listed = match cursor.is_replicas_turn {
            true => self.scan(database, cursor.scan)?,
            false => ask(Question::Scan(database, cursor.scan))?,
        };
        let Answer::Keys(scan, keys) = listed else {
            return Err(UNEXPECTED.to_owned());
        };
        let finding = self.judge(database, keys, ask)?;
        let (mut next, is_done) = (cursor.clone(), scan == 0 && cursor.is_replicas_turn);
        (next.scan, next.is_replicas_turn) = (scan, cursor.is_replicas_turn != (scan == 0));
        if is_done {
            let Answer::Databases(mut all) = ask(Question::Databases)? else {
                return Err(UNEXPECTED.to_owned());
            };
            all.extend(self.info()?.keys.into_keys());
            match all.into_iter().find(|it| *it > database) {
                Some(later) => next.database = later,
                None => return Ok((finding, None)),
            }
        }
        Ok((finding, Some(next)))
    }

    fn judge(&mut self, database: u32, keys: Vec<Key>, ask: &mut Ask) -> Result<Finding, String> {
        let last = self.last.take();
        let answer = ask(Question::Digests(database, keys.clone()))?;
        let Some(pairs) = self.beside_own(answer, database, &keys)? else {
            return Ok(Finding::Unsettled);
        };
        let suspects = keys.into_iter().zip(pairs);
        let suspects = suspects.filter(|(_, [one, other])| one.differs_from(other));
        for (key, _) in suspects.take(MOST_SUSPECTS) {
            let answer = ask(Question::Watch(database, key.clone()))?;
            let pair = self.beside_own(answer, database, std::slice::from_ref(&key))?;
            let is_untouched = matches!(ask(Question::Unwatch)?, Answer::IsUntouched(true));
            let Some(pair) = pair.and_then(|mut it| it.pop()) else {
                return Ok(Finding::Unsettled);
            };
            if is_untouched && pair[0].differs_from(&pair[1]) {
                self.last = Some((key, pair));
                return Ok(match self.last == last {
                    true => Finding::Different(format!("a key of database {database}")),
                    false => Finding::Unsettled,
                });
            }
        }
        Ok(Finding::Equal)
    }

    /// Pairs the primary's digests with the replica's. Returns nothing unless the replica has had every write before the primary's.
    fn beside_own(
        &mut self,
        answer: Answer,
        database: u32,
        keys: &[Key],
    ) -> Result<Option<Vec<[Digest; 2]>>, String> {
        let Answer::Digests(others, history, offset) = answer else {
            return Err(UNEXPECTED.to_owned());
        };
        let has_caught_up = |keys: &mut Self| {
            keys.info().is_ok_and(|it| {
                it.is_linked && it.position.history == history && it.position.offset >= offset
            })
        };
        let began_ms = scratch::now_ms();
        let is_ready = programs::wait(in_seconds(1), || has_caught_up(self));
        self.waited_ms += scratch::now_ms() - began_ms;
        if !is_ready {
            return Ok(None);
        }
        let own = self.digests(database, keys)?;
        let pairs = others.into_iter().zip(own).map(<[Digest; 2]>::from);
        Ok(has_caught_up(self).then(|| pairs.collect()))
    }

    fn info(&mut self) -> Result<Info, String> {
        let text: String = self.session.ask("info", &[""; 0])?;
        Info::read(&text).ok_or_else(|| "its answer to INFO cannot be read".to_owned())
    }

    fn scan(&mut self, database: u32, cursor: u64) -> Result<Answer, String> {
        self.session.ask::<()>("select", &[database])?;
        let words = [&cursor.to_string(), "count", KEYS_PER_PIECE];
        let (next, keys) = self.session.ask("scan", &words)?;
        Ok(Answer::Keys(next, keys))
    }

    fn digests_at(&mut self, database: u32, keys: &[Key]) -> Result<Answer, String> {
        let (digests, position) = (self.digests(database, keys)?, self.info()?.position);
        Ok(Answer::Digests(digests, position.history, position.offset))
    }

    fn digests(&mut self, database: u32, keys: &[Key]) -> Result<Vec<Digest>, String> {
        self.session.ask::<()>("select", &[database])?;
        let questions = keys.iter().flat_map(|key| {
            let usage = self.session.command("memory").arg("usage").arg(key).clone();
            let [kind, expiry] =
                ["type", "pttl"].map(|it| self.session.command(it).arg(key).clone());
            [kind, expiry, usage]
        });
        let facts = self.session.ask_all(questions.collect())?;
        let (mut digests, mut questions) = (Vec::new(), Vec::new());
        for (key, [kind, expiry, usage]) in keys.iter().zip(facts.as_chunks().0) {
            let (kind, left_ms) = (text(kind)?, number(expiry).unwrap_or(-1));
            let is_small = number(usage).is_some_and(|it| it.unsigned_abs() <= MOST_BYTES);
            let readers = readers(&kind);
            if let Some((length, (read, words))) = readers {
                questions.push(self.session.command(length).arg(key).clone());
                let read = self.session.command(read).arg(key).arg(words).clone();
                questions.extend(is_small.then_some(read));
            }
            let digest = Digest {
                kind,
                expires: left_ms >= 0,
                expires_soon: (0..EXPIRING_MS).contains(&left_ms),
                ..Digest::default()
            };
            digests.push((digest, readers.is_some(), is_small));
        }
        let mut values = self.session.ask_all(questions)?.into_iter();
        let whole = digests.into_iter().map(|(mut digest, is_known, is_small)| {
            let mut next = |is_asked: bool| is_asked.then(|| values.next()).flatten();
            let length = next(is_known).as_ref().and_then(number);
            digest.length = length.unwrap_or(0).unsigned_abs();
            let value = next(is_known && is_small);
            digest.value = value.and_then(|it| hash(&digest.kind, &it));
            digest
        });
        Ok(whole.collect())
    }
}

impl Digest {
    fn differs_from(&self, other: &Self) -> bool {
        let is_gone = |it: &Self| it.kind == "none" || it.length == 0;
        let may_have_expired = |one: &Self, other| one.expires_soon && is_gone(other);
        let values = self.value.as_ref().zip(other.value.as_ref());
        let differs = (&self.kind, self.length, self.expires)
            != (&other.kind, other.length, other.expires)
            || values.is_some_and(|(one, other)| one != other);
        differs && !may_have_expired(self, other) && !may_have_expired(other, self)
    }
}

/// The command for the length of a key of this type, and the one for its value. The types of modules have none.
fn readers(kind: &str) -> Option<(&'static str, (&'static str, &'static [&'static str]))> {
    Some(match kind {
        "string" => ("strlen", ("get", &[])),
        "list" => ("llen", ("lrange", &["0", "-1"])),
        "set" => ("scard", ("smembers", &[])),
        "hash" => ("hlen", ("hgetall", &[])),
        "zset" => ("zcard", ("zrange", &["0", "-1", "withscores"])),
        "stream" => ("xlen", ("xrange", &["-", "+"])),
        _ => return None,
    })
}

/// Returns nothing for a value that need not be equal.
fn hash(kind: &str, value: &Value) -> Option<Vec<u8>> {
    let mut words = Vec::new();
    flatten(value, &mut words)?;
    match kind {
        // A reader of a replica changes the count that a HyperLogLog keeps.
        "string" if words.first()?.starts_with(b"HYLL") => return None,
        "set" => words.sort(),
        "hash" => words.as_chunks_mut::<2>().0.sort(),
        // Versions print the same score differently.
        "zset" => {
            for [_, score] in words.as_chunks_mut().0 {
                let number: f64 = str::from_utf8(score).ok()?.parse().ok()?;
                *score = (number + 0.0).to_be_bytes().into();
            }
        }
        _ => {}
    }
    let mut context = Context::new(&SHA256);
    for word in words {
        context.update(&(word.len() as u64).to_be_bytes());
        context.update(&word);
    }
    Some(context.finish().as_ref()[..16].to_owned())
}

/// Fails for a key that has got another type, or has gone, since its type was read.
fn flatten(value: &Value, words: &mut Vec<Vec<u8>>) -> Option<()> {
    match value {
        Value::BulkString(bytes) => words.push(bytes.clone()),
        Value::Array(all) => all.iter().try_for_each(|it| flatten(it, words))?,
        _ => return None,
    }
    Some(())
}

fn number(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        _ => None,
    }
}

fn text(value: &Value) -> Result<String, String> {
    match value {
        Value::SimpleString(text) => Ok(text.clone()),
        Value::ServerError(error) => Err(error.to_string()),
        _ => Err(UNEXPECTED.to_owned()),
    }
}

#[cfg(test)]
mod tests;
