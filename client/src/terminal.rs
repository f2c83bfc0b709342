//! The terminal: single keys, and whether to use colours.
//!
//! The crate crossterm (0.29) does not serve here. Its event reader retries a terminal that has gone away for ever, where our
//! programs end; and its raw mode also stops the translation of line ends, on which `crm_mon`'s text relies.

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
    termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr},
};
use std::{io::IsTerminal as _, time::Duration};

/// The byte that Ctrl-C sends.
const INTERRUPT: u8 = 3;

/// Whether standard output is a terminal whose user has not asked for plain text (no-color.org).
pub fn has_colour() -> bool {
    let is_unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
    std::io::stdout().is_terminal() && !is_unwanted && !is_dumb
}

/// A terminal that delivers each key immediately; its settings are restored on drop.
pub struct Keyboard {
    before: Termios,
}

impl Keyboard {
    /// `None` unless input and output are terminals.
    pub fn take() -> Option<Self> {
        let input = std::io::stdin();
        if !input.is_terminal() || !std::io::stdout().is_terminal() {
            return None;
        }
        let before = tcgetattr(&input).ok()?;
        let mut now = before.clone();
        // Ctrl-C is read as a key, so that the terminal is restored before the program ends.
        now.local_modes
            .remove(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
        tcsetattr(&input, OptionalActions::Now, &now).ok()?;
        Some(Self { before })
    }

    /// Waits for keys, at most for `limit`. Returns their bytes; `None` after Ctrl-C, or if the terminal is gone.
    pub fn read(&self, limit: Duration) -> Option<Vec<u8>> {
        let input = std::io::stdin();
        let mut fds = [PollFd::new(&input, PollFlags::IN)];
        match poll(&mut fds, Timespec::try_from(limit).ok().as_ref()) {
            Ok(0) | Err(Errno::INTR) => return Some(Vec::new()),
            result => result.ok()?,
        };
        // As much as a terminal holds back, so that no key's sequence is cut in two.
        let mut bytes = [0_u8; 4096];
        let count = rustix::io::read(&input, &mut bytes).ok()?;
        let keys = bytes.get(..count)?;
        (count > 0 && !keys.contains(&INTERRUPT)).then(|| keys.to_vec())
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        // If the terminal is gone, nothing can be done.
        let _ = tcsetattr(std::io::stdin(), OptionalActions::Now, &self.before);
    }
}
