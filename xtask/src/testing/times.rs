//! How long each test takes, and how much processor time it needs.

use crate::run;
use std::{collections::BTreeMap, fmt, fs, io, path::Path};

/// The times by which runs are scheduled. They have no effect on a verdict, so it does no harm if some are out of date.
const EXPECTED: &str = "tests/times.tsv";

const HEAD: &str = "seconds\tprocessor seconds\tname\n";

/// What ends sooner is neither printed nor scheduled by its times.
const NOTABLE_S: f64 = 2.0;

/// How many of the costliest tests a run names at its end.
const COSTLIEST: usize = 10;

/// The cost of a test or check.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Cost {
    pub(super) duration_s: f64,
    /// The time of all processes that it has started, or `None` if that could not be measured.
    pub(super) processor_s: Option<f64>,
}

impl Cost {
    pub(super) fn is_notable(self) -> bool {
        self.duration_s >= NOTABLE_S
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} s", self.duration_s)?;
        match self.processor_s {
            Some(seconds) => write!(f, ", {seconds:.1} processor s"),
            None => Ok(()),
        }
    }
}

/// The costs by name.
#[derive(Default, PartialEq, Debug)]
pub(super) struct Times(BTreeMap<String, Cost>);

impl Times {
    pub(super) fn expected() -> Self {
        Self::parse(&fs::read_to_string(run::root().join(EXPECTED)).unwrap_or_default())
    }

    fn parse(text: &str) -> Self {
        let row = |line: &str| {
            let mut fields = line.splitn(3, '\t');
            let cost = Cost {
                duration_s: fields.next()?.parse().ok()?,
                processor_s: fields.next()?.parse().ok(),
            };
            Some((fields.next()?.to_owned(), cost))
        };
        Self(text.lines().filter_map(row).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<Cost> {
        self.0.get(name).copied()
    }

    pub(super) fn insert(&mut self, name: String, cost: Cost) {
        self.0.insert(name, cost);
    }

    pub(super) fn write(&self, file: &Path) -> io::Result<()> {
        fs::write(file, self.to_string())
    }

    /// Rewrites the expected times with those of a run. If that has run everything, other names are dropped.
    pub(super) fn record(&mut self, measured: Self, is_everything: bool) -> io::Result<()> {
        if measured.0.values().all(|cost| cost.processor_s.is_none()) {
            let reason = "processor times are measured only where a control group can be created";
            return Err(io::Error::other(reason));
        }
        if is_everything {
            self.0.clear();
        }
        self.0.extend(measured.0);
        self.0.retain(|_, cost| cost.is_notable());
        self.write(&run::root().join(EXPECTED))
    }

    /// Prints the sum of the processor times, and who has needed most.
    pub(super) fn print_summary(&self) {
        let measured = self.0.iter();
        let mut rows = Vec::from_iter(measured.filter_map(|(n, c)| Some((c.processor_s?, n))));
        if rows.len() <= COSTLIEST {
            return;
        }
        rows.sort_by(|a, b| b.0.total_cmp(&a.0));
        let sum: f64 = rows.iter().map(|(seconds, _)| seconds).sum();
        println!("\n{sum:6.0} processor seconds in all, of which:");
        for (seconds, name) in &rows[..COSTLIEST] {
            println!("{seconds:6.0} {name}");
        }
    }
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HEAD)?;
        for (name, cost) in &self.0 {
            let processor = cost.processor_s.map(|seconds| format!("{seconds:.1}"));
            let processor = processor.unwrap_or_default();
            writeln!(f, "{:.1}\t{processor}\t{name}", cost.duration_s)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_they_were_written() {
        let text = format!("{HEAD}31.0\t4.5\tsim::--runs 8\n0.5\t\ttests::a\n");
        let times = Times::parse(&text);
        assert_eq!(times.to_string(), text);
        let cost = times.get("sim::--runs 8").map(|cost| cost.to_string());
        assert_eq!(cost.as_deref(), Some("31 s, 4.5 processor s"));
    }
}
