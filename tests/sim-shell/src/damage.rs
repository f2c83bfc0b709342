//! Damages what a machine has stored: flips a bit, zeroes a part, cuts the end off, or loses the last write.
//!
//! Must never damage the only copy of a change, because nothing could bring that back.

use crate::{
    harness::{Event, Harness},
    network::MachineId,
    world::Program,
};
use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

/// The unit in which a disk loses data.
const BLOCK: usize = 4_096;

/// The different contents that each file was seen to have, oldest first.
#[derive(Default)]
pub(crate) struct EarlierFiles(BTreeMap<PathBuf, Vec<Vec<u8>>>);

impl EarlierFiles {
    fn note(&mut self, file: PathBuf) {
        let content = fs::read(&file).unwrap_or_default();
        let seen = self.0.entry(file).or_default();
        seen.push(content);
        seen.dedup();
    }

    /// Gives a file the content that it had before, or removes it if none is known.
    fn lose_write(&self, file: &Path) -> io::Result<()> {
        match self.0.get(file).and_then(|seen| seen.iter().nth_back(1)) {
            Some(content) => fs::write(file, content),
            None => fs::remove_file(file),
        }
    }
}

impl Harness<'_> {
    /// Ends a machine or its crmd, and damages its log, another of its files, or both. Returns whether it could.
    pub(crate) fn damage(&mut self) -> bool {
        for machine in 0..self.count {
            for file in self.files(machine) {
                self.earlier.note(file);
            }
        }
        let one = self.random.random_range(0..self.count);
        if !self.may_lose_log(one) {
            return false;
        }
        if self.random.random_bool(0.5) {
            self.happen(Event::KillDaemon(one, Program::Crmd));
        } else {
            let off_ms = self.random.random_range(300..5_000);
            self.happen(Event::PowerOff(one));
            self.plan(Duration::from_millis(off_ms), Event::PowerOn(one));
        }
        let kind = self.random.random_range(0..4);
        if kind > 0 {
            let mut world = self.world.lock();
            world.count("logs damaged");
            let machine = &mut world.machines[one];
            machine.is_damaged = true;
            let how = machine.disk.damage(|bytes| spoil(bytes, &mut self.random));
            tracing::info!("harness: the log of {} {how}", machine.name);
        }
        if kind < 2 {
            self.damage_file(one, kind == 1);
        }
        true
    }

    /// Whether all members serve, another one votes, and a majority would be left with whole logs. Of two nodes, one would.
    fn may_lose_log(&self, one: MachineId) -> bool {
        let world = self.world.lock();
        let is_whole = world.machines.iter().all(|m| m.alive && !m.is_damaged);
        let name = &world.machines[one].name;
        let serves = |view: &protocol::view::NodeView| {
            let mut others = view.members.iter().filter(|m| *m.node != **name);
            view.quorate && others.any(|m| m.votes && m.state == "online")
        };
        is_whole && world.views.iter().all(|v| v.as_ref().is_some_and(serves))
    }

    /// Returns the files in a machine's state directory.
    fn files(&self, one: MachineId) -> Vec<PathBuf> {
        let directory = self.world.lock().machines[one].base.join("lib");
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        // The earlier versions of the configuration are many, and no daemon goes by them.
        files.retain(|file| file.is_file() && !file.to_string_lossy().contains(".raw"));
        files.sort();
        files
    }

    /// Damages one of these files.
    fn damage_file(&mut self, one: MachineId, with_log: bool) {
        let mut files = self.files(one);
        // With both of these gone, one of two nodes cannot know whether it has gone on alone (safety.md, 41).
        let is_needed =
            |file: &PathBuf| with_log && self.count == 2 && file.ends_with("raft.terms");
        files.retain(|file| !is_needed(file));
        let Some(file) = files.choose(&mut self.random) else {
            return;
        };
        if !with_log && self.random.random_bool(0.4) && self.earlier.lose_write(file).is_ok() {
            self.world.lock().count("writes of other files lost");
            return tracing::info!("harness: {} has lost its last write", file.display());
        }
        let mut bytes = fs::read(file).unwrap_or_default();
        let how = spoil(&mut bytes, &mut self.random);
        // This is what a later version writes, and is refused as documented.
        let is_later_format = file.ends_with("format") && bytes == b"7\n";
        if !is_later_format && fs::write(file, bytes).is_ok() {
            self.world.lock().count("other files damaged");
            tracing::info!("harness: {} {how}", file.display());
        }
    }
}

/// Damages a file where it has data, and says how.
fn spoil(bytes: &mut Vec<u8>, random: &mut StdRng) -> String {
    let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
    let Some(&at) = used.choose(random) else {
        return "is empty already".to_owned();
    };
    match random.random_range(0..8) {
        0..3 => {
            bytes[at] ^= 1 << random.random_range(0..8);
            format!("has a bit flipped in byte {at}")
        }
        3 | 4 => {
            let (begin, length) = (at - at % BLOCK, bytes.len());
            bytes[begin..length.min(begin + BLOCK)].fill(0);
            format!("has the block at {begin} zeroed")
        }
        5 => {
            bytes.fill(0);
            "is zeroed".to_owned()
        }
        6 => {
            bytes.truncate(at);
            format!("is cut off at {at}")
        }
        _ => {
            bytes.clear();
            "is emptied".to_owned()
        }
    }
}
