//! Compares how both clusters came through a storm, and prints the results.

use super::measure::Figures;
use std::fmt;

/// How much longer than Pacemaker's our outage may be before the logs are kept.
const NOISE_MS: u64 = 5_000;

/// How one cluster came through a storm.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outcome {
    pub(super) figures: Figures,
    /// Whether all surviving nodes see each other online at the end.
    pub(super) is_whole: bool,
    pub(super) has_panicked: bool,
}

impl Outcome {
    fn needs_a_person(&self) -> bool {
        !self.figures.serves || !self.is_whole
    }
}

pub(super) struct Comparison {
    pub(super) fencing: bool,
    pub(super) peer: Outcome,
    pub(super) ours: Outcome,
}

impl Comparison {
    /// Returns why the storm fails, if it does.
    pub(super) fn failure(&self) -> Option<&'static str> {
        let (peer, ours) = (self.peer.figures, self.ours.figures);
        let is_safe = |figures: Figures| !self.fencing || figures.double_runs == 0;
        if !is_safe(ours) {
            Some("Systole ran a service twice despite fencing")
        } else if self.ours.has_panicked {
            Some("a daemon of Systole panicked")
        } else if is_safe(peer) && peer.serves && !ours.serves {
            Some("Pacemaker serves, and Systole does not")
        } else if is_safe(peer) && !self.peer.needs_a_person() && self.ours.needs_a_person() {
            Some("Pacemaker has all its nodes back, and Systole has not")
        } else {
            None
        }
    }

    /// Whether our logs are worth reading, even if the storm passes.
    pub(super) fn is_bad(&self) -> bool {
        let is_slower = self.ours.figures.down_ms > self.peer.figures.down_ms + NOISE_MS;
        let has_flaw = self.ours.needs_a_person() || self.ours.figures.needless_fencings > 0;
        self.failure().is_some() || is_slower || has_flaw
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "       Systole   {}\n       Pacemaker {}",
            self.ours, self.peer
        )?;
        self.failure()
            .map_or(Ok(()), |why| writeln!(f, "       {why}"))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Figures {
            fencings,
            needless_fencings,
            double_runs,
            ..
        } = self.figures;
        let (down_s, with_node_s) = (
            seconds(self.figures.down_ms),
            seconds(self.figures.down_with_node_ms),
        );
        let end = match (self.figures.serves, self.is_whole) {
            (true, true) => "recovered",
            (true, false) => "needs a person for a node",
            (false, _) => "needs a person for a service",
        };
        write!(
            f,
            "down {down_s:5.1} s ({with_node_s:5.1} with a fit node), fencings {fencings} ({needless_fencings} needless), double runs {double_runs}: {end}"
        )
    }
}

pub(super) fn print_totals(all: &[Comparison]) {
    println!(
        "\n| {} storms | Systole | Pacemaker |\n|---|---|---|",
        all.len()
    );
    let row = |name: &str, counts: fn(&&Comparison) -> bool, of: fn(&Outcome) -> f64| {
        let sums =
            |(ours, peer), storm: &Comparison| (ours + of(&storm.ours), peer + of(&storm.peer));
        let (ours, peer) = all.iter().filter(counts).fold((0.0, 0.0), sums);
        println!("| {name} | {ours:.0} | {peer:.0} |");
    };
    let every: fn(&&Comparison) -> bool = |_| true;
    row("seconds without service", every, |o| {
        seconds(o.figures.down_ms)
    });
    row("of these, while a node was fit to serve", every, |o| {
        seconds(o.figures.down_with_node_ms)
    });
    row("calls for a person", every, |o| o.needs_a_person().into());
    row("of these, for a service", every, |o| {
        (!o.figures.serves).into()
    });
    row("fencings", every, |o| o.figures.fencings as f64);
    row("needless fencings", every, |o| {
        o.figures.needless_fencings as f64
    });
    row(
        "double runs with fencing",
        |storm| storm.fencing,
        |o| o.figures.double_runs as f64,
    );
    row(
        "double runs without fencing",
        |storm| !storm.fencing,
        |o| o.figures.double_runs as f64,
    );
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_fails_only_where_pacemaker_serves_safely() {
        let outcome = |(serves, double_runs)| Outcome {
            figures: Figures {
                serves,
                double_runs,
                ..Figures::default()
            },
            ..Outcome::default()
        };
        let fails = |fencing, peer, ours| {
            Comparison {
                fencing,
                peer: outcome(peer),
                ours: outcome(ours),
            }
            .failure()
            .is_some()
        };
        let (serves, waits, doubles) = ((true, 0), (false, 0), (true, 1));
        assert!(fails(true, serves, waits));
        assert!(!fails(true, waits, waits));
        assert!(!fails(true, doubles, waits));
        assert!(fails(true, doubles, doubles));
        assert!(!fails(false, serves, doubles));
    }
}
