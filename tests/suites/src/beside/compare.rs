//! Finds the differences between two runs of a sequence.

use super::{calls::Call, play::Played};
use std::collections::{BTreeMap, BTreeSet};

/// Shorter waits can be caused by a busy machine. In microseconds.
const AT_ONCE_US: u64 = 1_500_000;
/// Stands for something that one side does not have.
pub(crate) const NONE: &str = "(none)";

/// The kind of a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// Exit codes of commands.
    Exit,
    /// The calls for a resource on a node, and their results.
    Calls,
    /// Which call waits for the end of which other one.
    Order,
    /// How long a call waits without a visible reason.
    Delay,
    /// Which nodes were to be fenced.
    Fencing,
    /// The output of `crm_mon`: where resources are, and what has failed.
    Status,
    /// An agent's environment.
    Environment,
}

impl Part {
    /// Returns whether this can be caused by random timing, as the order in which parallel actions end. Fencing and failed
    /// commands cannot, however rare they are.
    pub(crate) fn may_be_chance(self) -> bool {
        !matches!(self, Self::Fencing | Self::Exit)
    }
}

/// A difference.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Difference {
    /// Number of the step.
    pub(crate) step: usize,
    pub(crate) part: Part,
    /// The variable, or the resource and its node.
    pub(crate) what: String,
    /// The call, or the step.
    pub(crate) of: String,
    pub(crate) peer: String,
    pub(crate) ours: String,
}

/// Returns all differences, step by step.
pub(crate) fn compare(peer: &[Played], ours: &[Played]) -> Vec<Difference> {
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    for (step, (peer, ours)) in peer.iter().zip(ours).enumerate() {
        let mut here = Found {
            step,
            found: &mut found,
        };
        if peer.code != ours.code {
            here.add(
                Part::Exit,
                "exit code",
                "",
                &peer.code.to_string(),
                &ours.code.to_string(),
            );
        }
        if peer.fenced != ours.fenced {
            here.add(
                Part::Fencing,
                "fenced",
                &peer.line,
                &peer.fenced.join(" "),
                &ours.fenced.join(" "),
            );
        }
        here.calls(&peer.line, &peer.calls, &ours.calls);
        here.status(&peer.line, &peer.status, &ours.status, &mut seen);
    }
    found
}

/// The same call on both sides.
type Pair<'a> = (&'a Call, &'a Call);

struct Found<'a> {
    step: usize,
    found: &'a mut Vec<Difference>,
}

impl Found<'_> {
    fn add(&mut self, part: Part, what: &str, of: &str, peer: &str, ours: &str) {
        let text = |side: &str| if side.is_empty() { NONE } else { side }.to_owned();
        self.found.push(Difference {
            step: self.step,
            part,
            what: what.to_owned(),
            of: of.to_owned(),
            peer: text(peer),
            ours: text(ours),
        });
    }

    fn calls(&mut self, line: &str, peer: &[Call], ours: &[Call]) {
        // Our `crm_resource --set-parameter` asks the agent to validate the parameters first, which changes nothing.
        let asked =
            |call: &&Call| line.contains("--set-parameter") && call.action == "validate-all";
        let ours: Vec<Call> = ours.iter().filter(|call| !asked(call)).cloned().collect();
        let ours = ours.as_slice();
        let (theirs, mine) = (by_place(peer), by_place(ours));
        let places: BTreeSet<_> = theirs.keys().chain(mine.keys()).collect();
        let mut pairs = Vec::new();
        for place in places {
            let calls = |all: &BTreeMap<_, Vec<_>>| all.get(place).cloned().unwrap_or_default();
            let (theirs, mine) = (calls(&theirs), calls(&mine));
            if describe_calls(&theirs) != describe_calls(&mine) {
                self.add(
                    Part::Calls,
                    place,
                    line,
                    &describe_calls(&theirs),
                    &describe_calls(&mine),
                );
            }
            pairs.extend(same(&theirs, &mine));
        }
        for (theirs, mine) in &pairs {
            self.environment(theirs, mine);
            let waited = |all: &[Call], call: &Call| waited_us(all, call) / AT_ONCE_US > 0;
            let (late, later) = (waited(peer, theirs), waited(ours, mine));
            if late != later {
                let text = |all: &[Call], call: &Call| {
                    format!("after {:.0} s", waited_us(all, call) as f64 / 1e6)
                };
                let (peer, ours) = (text(peer, theirs), text(ours, mine));
                self.add(Part::Delay, &named(theirs), line, &peer, &ours);
            }
        }
        self.order(&pairs);
    }

    fn environment(&mut self, peer: &Call, ours: &Call) {
        let names: BTreeSet<_> = peer
            .environment
            .keys()
            .chain(ours.environment.keys())
            .collect();
        for name in names {
            let (theirs, mine) = (peer.environment.get(name), ours.environment.get(name));
            if theirs != mine {
                let text = |value: Option<&String>| {
                    value.map_or_else(|| NONE.to_owned(), |v| format!("'{v}'"))
                };
                let (theirs, mine) = (text(theirs), text(mine));
                self.add(Part::Environment, name, &named(peer), &theirs, &mine);
            }
        }
    }

    /// Finds calls that waited for the end of another one on one side only. One difference per call is enough.
    fn order(&mut self, pairs: &[Pair<'_>]) {
        let ended = |a: &Call, b: &Call| a.end_us.is_some_and(|end| end <= b.begin_us);
        let once: Vec<_> = pairs
            .iter()
            .filter(|(p, o)| !p.recurs && !o.recurs)
            .collect();
        for (theirs, mine) in &once {
            let differs = once.iter().find_map(|(first, ours_first)| {
                let waits = (ended(first, theirs), ended(ours_first, mine));
                (waits.0 != waits.1 && !ended(theirs, first) || waits == (true, false))
                    .then_some((first, waits))
            });
            if let Some((first, (peer, ours))) = differs {
                let text = |waits| if waits { "waits" } else { "does not wait" };
                let what = format!(
                    "{} on {} for {} on {}",
                    named(theirs),
                    theirs.node,
                    named(first),
                    first.node
                );
                self.add(Part::Order, &what, "", text(peer), text(ours));
            }
        }
    }

    /// Compares the output of `crm_mon`, matching lines about the same thing. A difference is only reported where it first
    /// occurs.
    fn status(
        &mut self,
        line: &str,
        peer: &[String],
        ours: &[String],
        seen: &mut BTreeSet<(String, String)>,
    ) {
        let only = |lines: &[String], others: &[String]| -> Vec<String> {
            lines
                .iter()
                .filter(|l| !others.contains(l))
                .cloned()
                .collect()
        };
        let (theirs, mut mine) = (only(peer, ours), only(ours, peer));
        let mut differ = Vec::new();
        for their in theirs {
            // Match the same operation on the same node, otherwise the same resource.
            let same = [5, 2].into_iter().find_map(|words| {
                let about = |l: &String| begins(l, words) == begins(&their, words);
                mine.iter().position(about)
            });
            let same = same.map(|at| mine.remove(at));
            differ.push((their, same.unwrap_or_default()));
        }
        differ.extend(mine.into_iter().map(|line| (String::new(), line)));
        for (peer, ours) in differ {
            if seen.insert((peer.clone(), ours.clone())) {
                self.add(Part::Status, "crm_mon", line, peer.trim(), ours.trim());
            }
        }
    }
}

/// Returns the calls for each `RESOURCE on NODE`, in order.
fn by_place(calls: &[Call]) -> BTreeMap<String, Vec<&Call>> {
    let mut places: BTreeMap<String, Vec<&Call>> = BTreeMap::new();
    for call in calls {
        let place = format!("{} on {}", call.resource, call.node);
        places.entry(place).or_default().push(call);
    }
    places
}

/// Describes the calls in order. Recurring monitors may come in any order.
fn describe_calls(calls: &[&Call]) -> String {
    let text = |c: &&Call| match c.answer.as_str() {
        "0" => c.action.clone(),
        answer => format!("{} ({answer})", c.action),
    };
    let runs = calls.chunk_by(|a, b| a.recurs && b.recurs);
    let sorted = runs.flat_map(|run| {
        let mut run: Vec<String> = run.iter().map(text).collect();
        run.sort();
        run
    });
    sorted.collect::<Vec<_>>().join(", ")
}

fn begins(line: &str, words: usize) -> Vec<&str> {
    line.split_whitespace().take(words).collect()
}

fn named(call: &Call) -> String {
    format!("{} {}", call.resource, call.action)
}

/// Matches the first call of an action with the first call of that action on the other side, and so on.
fn same<'a>(peer: &[&'a Call], ours: &[&'a Call]) -> Vec<Pair<'a>> {
    let mut left = ours.to_vec();
    let pair = |call: &&'a Call| {
        let at = left.iter().position(|c| c.action == call.action)?;
        Some((*call, left.remove(at)))
    };
    peer.iter().filter_map(pair).collect()
}

/// Returns the time between the end of the last call before this one and its begin.
fn waited_us(all: &[Call], call: &Call) -> u64 {
    let ends = all.iter().filter_map(|c| c.end_us);
    let before = ends.filter(|end| *end <= call.begin_us).max();
    before.map_or(0, |end| call.begin_us - end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(resource: &str, action: &str, begin_us: u64, end_us: u64) -> Call {
        Call {
            begin_us,
            end_us: Some(end_us),
            node: "alpha".into(),
            resource: resource.into(),
            action: action.into(),
            answer: "0".into(),
            ..Call::default()
        }
    }

    fn played(calls: Vec<Call>) -> Vec<Played> {
        vec![Played {
            calls,
            ..Played::default()
        }]
    }

    fn parts(peer: Vec<Call>, ours: Vec<Call>) -> Vec<Part> {
        let found = compare(&played(peer), &played(ours));
        found.into_iter().map(|d| d.part).collect()
    }

    #[test]
    fn side_by_side_is_a_set() {
        let one = vec![call("a", "start", 0, 100), call("b", "start", 5, 105)];
        let other = vec![call("b", "start", 0, 100), call("a", "start", 5, 105)];
        assert_eq!(parts(one, other), []);
    }

    #[test]
    fn one_that_waits_does_so_on_both_sides() {
        let waits = || vec![call("a", "start", 0, 100), call("b", "start", 105, 205)];
        let beside = vec![call("a", "start", 0, 100), call("b", "start", 5, 105)];
        let reversed = vec![call("b", "start", 0, 100), call("a", "start", 105, 205)];
        assert_eq!(parts(waits(), waits()), []);
        assert_eq!(parts(waits(), beside.clone()), [Part::Order]);
        assert_eq!(parts(beside, waits()), [Part::Order]);
        assert!(parts(waits(), reversed).contains(&Part::Order));
    }

    #[test]
    fn what_is_asked_and_with_what() {
        let mut other = call("a", "start", 0, 100);
        other.environment.insert("X".into(), "1".into());
        let one = call("a", "start", 0, 100);
        assert_eq!(parts(vec![one.clone()], vec![other]), [Part::Environment]);
        assert_eq!(parts(vec![one.clone()], vec![]), [Part::Calls]);
        let late = call("a", "monitor", 4_000_000, 4_000_100);
        let soon = call("a", "monitor", 200, 300);
        assert_eq!(
            parts(vec![one.clone(), late], vec![one, soon]),
            [Part::Delay]
        );
    }
}
