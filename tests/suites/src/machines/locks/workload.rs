//! The writers on a shared file system, and what they have acknowledged.
//!
//! A writer reports on a serial port, so that its reports outlast both a cut of the network and a loss of power.

use super::DIRECTORY;
use crate::machines::{
    Result,
    guest::Guest,
    play::Stage,
    repeat::{PATIENCE, ensure, until},
    run_folder,
};
use std::{
    collections::BTreeMap,
    fs, thread,
    time::{Duration, Instant},
};

const PROGRAM: &str = include_str!("workload.py");
const RUN: &str = "/usr/bin/python3 -S /root/workload.py";
const RATE_SECONDS: u32 = 5;
/// While a node has this file, its writer creates no files. A boot removes it.
const NO_NEW_FILES: &str = "/run/no-new-files";

/// Installs the unit `writer`.
pub(super) fn install(node: &Guest) -> Result {
    let unit =
        format!("[Service]\nExecStart={RUN} write {DIRECTORY} {NO_NEW_FILES} alpha beta gamma");
    node.ask(&format!(
        "cat >/root/workload.py <<'END'\n{PROGRAM}END\n\
         echo '{unit}' >/etc/systemd/system/writer.service && mkdir -p {DIRECTORY} && sync"
    ))
    .map(drop)
}

/// Takes back [`Workload::forbid_new_files`] for a node that was not lost after all.
pub(in crate::machines) fn allow_new_files(node: &Guest) -> Result {
    node.ask(&format!("rm {NO_NEW_FILES}")).map(drop)
}

/// Returns how often a second the node takes and releases the lock on a file.
pub(in crate::machines) fn lock_rate(node: &Guest, file: &str) -> Result<u32> {
    let rate = node.ask(&format!("{RUN} rate {DIRECTORY}/{file} {RATE_SECONDS}"))?;
    Ok(rate.parse()?)
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// The file with this number is synced.
    File,
    /// The counter is synced with this number.
    Count,
    /// The lock that the run with this number held all the time is free.
    Freed,
    /// Another node has got the lock that this run still holds.
    Robbed,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Report {
    kind: Kind,
    /// Tells the starts of the writers apart.
    run: u64,
    number: u64,
}

impl Report {
    fn parse(line: &str) -> Option<Self> {
        let [kind, run, number, "end"] = Vec::from_iter(line.split_whitespace())[..] else {
            return None;
        };
        let kind = match kind {
            "file" => Kind::File,
            "count" => Kind::Count,
            "freed" => Kind::Freed,
            "robbed" => Kind::Robbed,
            _ => return None,
        };
        Some(Self {
            kind,
            run: run.parse().ok()?,
            number: number.parse().ok()?,
        })
    }
}

fn all_reports(node: &Guest) -> Result<Vec<Report>> {
    let bytes = fs::read(run_folder().join(node.name).with_extension("reports"))?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.lines().filter_map(Report::parse).collect())
}

/// The writers of one file system.
pub(in crate::machines) struct Workload<'c> {
    /// Each node, and how many of its reports are about earlier file systems.
    nodes: Vec<(&'c Guest, usize)>,
}

impl<'c> Workload<'c> {
    /// Begins to listen. The cluster starts the writers.
    pub(in crate::machines) fn on(nodes: &[&'c Guest]) -> Result<Self> {
        let earlier = |node: &&'c Guest| Ok((*node, all_reports(node)?.len()));
        let nodes = nodes.iter().map(earlier).collect::<Result<_>>()?;
        Ok(Self { nodes })
    }

    fn reports(&self, kind: Kind, from: impl Fn(&Guest) -> bool) -> Result<Vec<Report>> {
        let mut reports = Vec::new();
        for (node, earlier) in self.nodes.iter().filter(|(node, _)| from(node)) {
            let own = all_reports(node)?.into_iter().skip(*earlier);
            reports.extend(own.filter(|report| report.kind == kind));
        }
        Ok(reports)
    }

    fn counts(&self, node: &Guest) -> Result<Vec<Report>> {
        self.reports(Kind::Count, |other| other.name == node.name)
    }

    /// Waits until every node has counted twice more, so that a whole round lies in between.
    pub(in crate::machines) fn goes_on(&self) -> Result {
        let so_far = self.nodes.iter().map(|(node, _)| self.counts(node));
        let so_far = so_far.collect::<Result<Vec<_>>>()?;
        for ((node, _), before) in self.nodes.iter().zip(so_far) {
            self.counts_twice_after(node, before.len())?;
        }
        Ok(())
    }

    fn counts_twice_after(&self, node: &Guest, before: usize) -> Result {
        until(&format!("{} writes", node.name), || {
            ensure(self.counts(node)?.len() > before + 1, "it does not")
        })
    }

    /// Has the node's writer create no more files in this boot, and waits until it has synced the last one. The writer then renames and
    /// fills spare files. If those run out, it only counts.
    ///
    /// GFS2 reserves the block of a new file, fills that block and links it in three transactions. If the node is lost while its journal
    /// has only the first, `fsck.gfs2` finds an invalid inode, and therefore wrong totals. With the first two, it finds an unlinked inode.
    pub(super) fn forbid_new_files(&self, node: &Guest) -> Result {
        node.ask(&format!("touch {NO_NEW_FILES}"))?;
        self.counts_twice_after(node, self.counts(node)?.len())
    }

    /// Returns the latest run of a node's writer.
    pub(in crate::machines) fn run_of(&self, node: &Guest) -> Result<u64> {
        let last = self.counts(node)?.pop();
        Ok(last.ok_or("the node has not written yet")?.run)
    }

    /// Returns whether another node has got the lock that this run held.
    pub(in crate::machines) fn is_freed(&self, run: u64) -> Result<bool> {
        let freed = self.reports(Kind::Freed, |_| true)?;
        Ok(freed.iter().any(|report| report.number == run))
    }

    /// Waits until the locks of a run that was just lost are free, and the survivors write. Returns when the last of them had ended its
    /// longest pause.
    pub(in crate::machines) fn recovers(&self, run: u64, survivors: &[&Guest]) -> Result<Duration> {
        let (began, mut freed) = (Instant::now(), None);
        let mut writes = Vec::new();
        for node in survivors {
            writes.push((self.counts(node)?.len(), vec![Duration::ZERO]));
        }
        while freed.is_none() || writes.iter().any(|(_, at)| at.last() <= freed.as_ref()) {
            let late = "waited in vain until the survivors write again";
            ensure(began.elapsed() < PATIENCE, late)?;
            thread::sleep(Duration::from_millis(100));
            for (node, (known, times)) in survivors.iter().zip(&mut writes) {
                let count = self.counts(node)?.len();
                times.extend((count > *known).then(|| began.elapsed()));
                *known = count;
            }
            if freed.is_none() && self.is_freed(run)? {
                freed = Some(began.elapsed());
            }
        }
        let ends = writes.iter().map(|(_, times)| end_of_longest_pause(times));
        Ok(ends.max().unwrap_or_default())
    }

    /// Checks the reports so far: no two writers have held the same lock.
    pub(in crate::machines) fn check_locks(&self, stage: &mut Stage) -> Result {
        let counts = self.reports(Kind::Count, |_| true)?;
        let what = format!("none of {} increments is lost", counts.len());
        let twice = repeated(&counts);
        stage.check(&what, twice.is_empty() && !counts.is_empty(), twice);
        let robbed = self.reports(Kind::Robbed, |_| true)?;
        let what = "no writer has lost a lock that it held";
        stage.check(what, robbed.is_empty(), robbed.first());
        Ok(())
    }

    /// Checks that a node finds all that was acknowledged.
    pub(in crate::machines) fn check_files(&self, stage: &mut Stage, reader: &Guest) -> Result {
        let files = self.reports(Kind::File, |_| true)?;
        let last = BTreeMap::from_iter(files.iter().map(|file| (file.run, file.number)));
        let runs = String::from_iter(last.iter().map(|(run, count)| format!(" {run}:{count}")));
        let counts = self.reports(Kind::Count, |_| true)?;
        let highest = counts.iter().map(|count| count.number).max();
        let wrong = reader.ask(&format!("{RUN} verify {DIRECTORY}{runs}"))?;
        let what = format!("all {} synced files read back", files.len());
        stage.check(&what, wrong.is_empty() && !files.is_empty(), wrong);
        let stored: u64 = reader.ask(&format!("cat {DIRECTORY}/counter"))?.parse()?;
        let what = "the counter has every increment";
        stage.check(what, Some(stored) >= highest, (stored, highest));
        self.check_locks(stage)
    }
}

/// Returns the numbers that were reported more than once.
fn repeated(counts: &[Report]) -> Vec<u64> {
    let mut numbers = Vec::from_iter(counts.iter().map(|count| count.number));
    numbers.sort_unstable();
    let same = numbers.windows(2).filter(|pair| pair[0] == pair[1]);
    same.map(|pair| pair[0]).collect()
}

fn end_of_longest_pause(times: &[Duration]) -> Duration {
    let longest = times.windows(2).max_by_key(|pair| pair[1] - pair[0]);
    longest.map_or(Duration::ZERO, |pair| pair[1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_increment_is_found_and_a_cut_line_is_not_counted() {
        let port = "count 7 1 end\r\n\r\ncount 7 1\ncount 8 2 end\ncount 9 2 end\ncount 9 3 end";
        let counts = Vec::from_iter(port.lines().filter_map(Report::parse));
        assert_eq!(repeated(&counts), [2]);
    }

    #[test]
    fn a_write_just_after_the_loss_is_no_recovery() {
        let times = [0, 1, 9, 10].map(Duration::from_secs);
        assert_eq!(end_of_longest_pause(&times), Duration::from_secs(9));
    }
}
