//! The trace of a run, line by line. It is kept only if somebody wants to read it, because a seed can be run again.

use std::{collections::VecDeque, fmt};

/// How much of the trace is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Nothing.
    Nothing,
    /// The hash and this many last lines.
    Tail(usize),
    /// Everything, printed immediately.
    Print,
}

/// The trace of a run.
#[derive(Clone, Debug)]
pub(crate) struct Trace {
    keep: Keep,
    tail: VecDeque<String>,
    hash: u64,
}

/// Longest line kept, in bytes.
const LINE: usize = 420;

impl Trace {
    /// Creates an empty trace.
    pub(crate) fn new(keep: Keep) -> Self {
        Self {
            keep,
            tail: VecDeque::new(),
            hash: 0xcbf2_9ce4_8422_2325,
        }
    }

    /// Returns whether lines are needed.
    pub(crate) fn is_on(&self) -> bool {
        self.keep != Keep::Nothing
    }

    /// Adds a line.
    pub(crate) fn line(&mut self, now_ms: u64, who: &str, what: fmt::Arguments<'_>) {
        let mut text = format!("{:>8.3} {who:<3} {what}", now_ms as f64 / 1000.0);
        self.digest(&text);
        match self.keep {
            Keep::Nothing => {}
            Keep::Print => println!("{text}"),
            Keep::Tail(lines) => {
                if text.len() > LINE {
                    let end = (0..=LINE).rev().find(|i| text.is_char_boundary(*i));
                    text.truncate(end.unwrap_or(0));
                    text.push('…');
                }
                self.tail.push_back(text);
                if self.tail.len() > lines {
                    self.tail.pop_front();
                }
            }
        }
    }

    /// Returns the FNV-1a hash of all lines.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the lines that were kept.
    pub(crate) fn into_tail(self) -> Vec<String> {
        self.tail.into()
    }

    fn digest(&mut self, text: &str) {
        for byte in text.bytes() {
            self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
}
