//! `checker FILE…`: decides with Porcupine whether each history of `sim-shell --histories` is linearizable. The exit code is 1 if
//! one is not.

#[cfg(test)]
mod tests;

use porcupine_rs::{Model, Operation};
use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fs,
    process::ExitCode,
};

/// The registers with their version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Registers {
    version: i64,
    values: [u64; 3],
}

/// A line of a history: a client has read the registers, and tries to set one if everything is still as it was read.
struct Attempt {
    called: i64,
    returned: i64,
    outcome: Outcome,
    read: Registers,
    register: usize,
    value: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Set,
    Refused,
    Unknown,
}

/// What must have happened at one instant. Versions are counted from the first one that a client has changed.
#[derive(Clone, Debug)]
enum Step {
    /// The registers were as a client has read them.
    Read(Registers),
    /// They were still as read, and one was set.
    Set {
        read: Registers,
        register: usize,
        value: u64,
    },
    /// They had a later version than the one that was read.
    Refuse { version: i64 },
}

impl Model for Registers {
    type State = Self;
    type Op = Step;
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    fn step(state: &Self, step: &Step) -> (bool, Self) {
        match *step {
            Step::Read(read) => (*state == read, *state),
            Step::Refuse { version } => (state.version > version, *state),
            Step::Set {
                read,
                register,
                value,
            } => {
                let mut next = *state;
                next.version += 1;
                next.values[register] = value;
                (*state == read, next)
            }
        }
    }
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let files: Vec<String> = std::env::args().skip(1).collect();
    if files.is_empty() {
        return Err("name at least one history".into());
    }
    let mut code = ExitCode::SUCCESS;
    for file in files {
        let text = fs::read_to_string(&file)?;
        let history = history(&text).ok_or_else(|| format!("{file} is not a history"))?;
        let count = |is: fn(&Step) -> bool| history.iter().filter(|o| is(&o.op)).count();
        let changes = count(|step| matches!(step, Step::Set { .. }));
        let refusals = count(|step| matches!(step, Step::Refuse { .. }));
        let counts = format!("{changes} changes, {refusals} refusals");
        match porcupine_rs::check_operations(&history) {
            true => println!("{file}: linearizable: {counts}"),
            false => {
                println!("{file}: NOT LINEARIZABLE: {counts}");
                code = ExitCode::FAILURE;
            }
        }
    }
    Ok(code)
}

/// Parses a history. Returns `None` if a line is malformed, or if no change is known to have taken effect.
fn history(text: &str) -> Option<Vec<Operation<Registers>>> {
    let mut all: Vec<_> = text.lines().map(attempt).collect::<Option<_>>()?;
    let seen: BTreeSet<u64> = all.iter().flat_map(|a| a.read.values).collect();
    // An attempt without an answer took effect, at any time after its call, if somebody has read its value.
    let took_effect = |attempt: &Attempt| match attempt.outcome {
        Outcome::Set => true,
        Outcome::Refused => false,
        Outcome::Unknown => seen.contains(&attempt.value),
    };
    let changes = all.iter().filter(|a| took_effect(a));
    let first = changes.map(|a| a.read.version).min()?;
    for attempt in &mut all {
        attempt.read.version -= first;
    }
    let last = all.iter().map(|a| a.read.version).max()?;
    let (changes, others): (Vec<_>, Vec<_>) = all.iter().partition(|a| took_effect(a));
    let (refusals, unanswered): (Vec<_>, Vec<_>) = others
        .into_iter()
        .partition(|a| a.outcome == Outcome::Refused);
    let mut history: Vec<_> = changes.iter().copied().map(change).collect();
    // Nobody reads the very last value, so the earliest attempt at it may have taken effect as well.
    if changes.iter().all(|a| a.read.version != last) {
        let attempts = unanswered.into_iter().filter(|a| a.read.version == last);
        history.extend(attempts.min_by_key(|a| a.called).map(change));
    }
    history.extend(refusals.into_iter().map(refusal));
    history.extend(reads(&all));
    Some(history)
}

fn change(attempt: &Attempt) -> Operation<Registers> {
    let returned = match attempt.outcome {
        Outcome::Unknown => i64::MAX,
        _ => attempt.returned,
    };
    let step = Step::Set {
        read: attempt.read,
        register: attempt.register,
        value: attempt.value,
    };
    operation(attempt.called, returned, step)
}

fn refusal(attempt: &Attempt) -> Operation<Registers> {
    let version = attempt.read.version;
    operation(attempt.called, attempt.returned, Step::Refuse { version })
}

/// Returns the reads of all attempts, whatever their outcome. A read may be behind by any time, but the registers must have been
/// like that at some time before the call. Of equal reads only the earliest is returned, which keeps the search small.
fn reads(attempts: &[Attempt]) -> impl Iterator<Item = Operation<Registers>> {
    let mut earliest = BTreeMap::new();
    for attempt in attempts {
        // A slow member may still show a version from the set-up of the cluster, which has the same values as the first one.
        let mut read = attempt.read;
        read.version = read.version.max(0);
        let called = earliest.entry(read).or_insert(attempt.called);
        *called = attempt.called.min(*called);
    }
    earliest
        .into_iter()
        .map(|(read, called)| operation(i64::MIN, called, Step::Read(read)))
}

fn operation(call_time: i64, return_time: i64, op: Step) -> Operation<Registers> {
    Operation {
        client_id: None,
        call_time,
        return_time,
        op,
        metadata: None,
    }
}

/// Parses a line: `CALLED RETURNED OUTCOME VERSION REGISTER VALUE READ READ READ`.
fn attempt(line: &str) -> Option<Attempt> {
    let words: Vec<&str> = line.split(' ').collect();
    let [called, returned, outcome, version, register, value, a, b, c] = words[..] else {
        return None;
    };
    let called = called.parse().ok()?;
    Some(Attempt {
        called,
        returned: returned.parse().ok().filter(|at| *at >= called)?,
        outcome: match outcome {
            "set" => Outcome::Set,
            "refused" => Outcome::Refused,
            "unknown" => Outcome::Unknown,
            _ => return None,
        },
        read: Registers {
            version: version.parse().ok().filter(|version| *version >= 0)?,
            values: [a.parse().ok()?, b.parse().ok()?, c.parse().ok()?],
        },
        register: register.parse().ok().filter(|register| *register < 3)?,
        value: value.parse().ok()?,
    })
}
