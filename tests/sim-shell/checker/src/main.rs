//! `checker FILE…`: decides with Porcupine whether each history of `sim-shell --histories` is linearizable. The exit code is 1 if
//! one is not.

use porcupine_rs::{Model, Operation};
use std::{collections::BTreeSet, error::Error, fs, process::ExitCode};

/// The registers with their version, counted from the first one that a client has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Registers {
    version: u64,
    values: [u64; 3],
}

/// An attempt to set a register if everything is still as it was read.
#[derive(Clone, Debug)]
struct CompareAndSet {
    read: Registers,
    register: usize,
    value: u64,
    is_refused: bool,
}

impl Model for Registers {
    type State = Self;
    type Op = CompareAndSet;
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    fn step(state: &Self, op: &CompareAndSet) -> (bool, Self) {
        let mut next = state.clone();
        if op.is_refused {
            return (state.version != op.read.version, next);
        }
        next.version += 1;
        next.values[op.register] = op.value;
        (*state == op.read, next)
    }
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut code = ExitCode::SUCCESS;
    for file in std::env::args().skip(1) {
        let text = fs::read_to_string(&file)?;
        let history = history(&text).ok_or_else(|| format!("{file} is not a history"))?;
        let refused = history.iter().filter(|o| o.op.is_refused).count();
        let counts = format!("{} changes, {refused} refusals", history.len() - refused);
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

/// Parses a history. An operation without an answer took effect, at any time after its call, if somebody has read its value;
/// otherwise it is left out. Nobody reads the very last value, so the earliest attempt at it stays.
fn history(text: &str) -> Option<Vec<Operation<Registers>>> {
    let all: Vec<_> = text.lines().map(operation).collect::<Option<_>>()?;
    let last = all.iter().map(|o| o.op.read.version).max()?;
    let seen: BTreeSet<u64> = all.iter().flat_map(|o| o.op.read.values).collect();
    let (mut known, unknown): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|o| o.return_time < i64::MAX || seen.contains(&o.op.value));
    let changes = known.iter().filter(|o| !o.op.is_refused);
    let changed: BTreeSet<u64> = changes.map(|o| o.op.read.version).collect();
    if !changed.contains(&last) {
        let attempts = unknown.into_iter().filter(|o| o.op.read.version == last);
        known.extend(attempts.min_by_key(|o| o.call_time));
    }
    // A slow member may still show an earlier version, from the set-up of the cluster. That equals no later one.
    let first = *changed.first()?;
    for operation in &mut known {
        let read = &mut operation.op.read;
        read.version = read.version.wrapping_sub(first);
    }
    Some(known)
}

fn operation(line: &str) -> Option<Operation<Registers>> {
    let words: Vec<&str> = line.split(' ').collect();
    let [called, returned, outcome, numbers @ ..] = &words[..] else {
        return None;
    };
    let numbers: Vec<u64> = numbers
        .iter()
        .map(|n| n.parse().ok())
        .collect::<Option<_>>()?;
    let [version, register, value, a, b, c] = numbers[..] else {
        return None;
    };
    Some(Operation {
        client_id: None,
        call_time: called.parse().ok()?,
        return_time: match *outcome {
            "unknown" => i64::MAX,
            _ => returned.parse().ok()?,
        },
        op: CompareAndSet {
            read: Registers {
                version,
                values: [a, b, c],
            },
            register: usize::try_from(register).ok().filter(|r| *r < 3)?,
            value,
            is_refused: *outcome == "refused",
        },
        metadata: None,
    })
}
