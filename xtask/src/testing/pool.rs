//! Runs jobs side by side, so that the processors are busy and yet no daemon has to wait long for one.
//!
//! Labs mostly wait. They start by their weight, which is the share of a processor that they have needed before. What only computes
//! runs beside them at the lowest priority, and so fills the gaps.

use super::{
    meter::Meter,
    times::{Cost, Times},
    verdict::Kind,
};
use crate::run::{self, Ending, Show};
use std::{
    collections::VecDeque,
    process::Command,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// The share of the processors that timed jobs may need on average. The rest is for their peaks, such as the boot of a lab, and for
/// a machine that is slower than the one whose times were recorded.
const TIMED_SHARE: f64 = 0.65;

/// No timed job counts for less than this share of a processor.
const LEAST_WEIGHT: f64 = 0.125;

/// The weight of a timed job whose times are not known. Most of those are short unit tests.
const USUAL_WEIGHT: f64 = 0.5;

/// How a job shares the machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    /// It has deadlines in real time.
    Timed,
    /// It only computes, and gets the processor time that nobody else needs.
    Idle,
    /// Nothing runs beside it.
    Alone,
}

/// A test, or a check such as the lints.
pub(crate) struct Job {
    pub(crate) name: String,
    pub(crate) command: Command,
    pub(crate) lane: Lane,
    pub(crate) kind: Kind,
}

/// What a job has done.
pub(super) struct Report {
    pub(super) ending: Ending,
    pub(super) output: String,
    pub(super) cost: Cost,
}

impl Job {
    fn run(&self) -> Report {
        let meter = Meter::new();
        let mut command = meter
            .as_ref()
            .map_or_else(|| Command::new("env"), Meter::launcher);
        let (niceness, deadline_min) = match self.lane {
            Lane::Idle => ("19", 120),
            Lane::Timed | Lane::Alone => ("0", 20),
        };
        command.args(["nice", "-n", niceness]);
        let began = Instant::now();
        let deadline = Duration::from_secs(deadline_min * 60);
        append(&mut command, &self.command);
        let (ending, output) = run::until_end(&mut command, Show::Nothing, deadline);
        let cost = Cost {
            duration_s: began.elapsed().as_secs_f64(),
            processor_s: meter.and_then(|meter| meter.processor_s()),
        };
        Report {
            ending,
            output,
            cost,
        }
    }
}

/// Gives a launcher the program that it is to run, with its arguments, variables and folder.
fn append(launcher: &mut Command, program: &Command) {
    for (name, value) in program.get_envs() {
        match value {
            Some(value) => launcher.env(name, value),
            None => launcher.env_remove(name),
        };
    }
    if let Some(folder) = program.get_current_dir() {
        launcher.current_dir(folder);
    }
    launcher.arg(program.get_program()).args(program.get_args());
}

/// Runs all jobs, and reports each when it has ended.
pub(super) fn run(jobs: Vec<Job>, expected: &Times, mut ended: impl FnMut(Job, Report)) {
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    let jobs = jobs.into_iter().map(|job| {
        let (lane, cost) = (job.lane, expected.get(&job.name));
        (job, lane, cost)
    });
    let mut queue = Queue::new(jobs.collect(), cores as f64);
    let (sender, reports) = mpsc::channel();
    thread::scope(|scope| {
        loop {
            while let Some((job, slot)) = queue.start_next() {
                let sender = sender.clone();
                scope.spawn(move || {
                    let report = job.run();
                    let _ = sender.send((job, slot, report));
                });
            }
            if queue.running.is_empty() {
                return;
            }
            if let Ok((job, slot, report)) = reports.recv() {
                queue.end(slot);
                ended(job, report);
            }
        }
    });
}

/// The part of the machine that a running job has.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Slot {
    lane: Lane,
    /// In processors.
    weight: f64,
}

/// Decides which job starts next. Within a lane the longest is first, and none overtakes it, so that no long job is left for the end.
struct Queue<T> {
    cores: f64,
    timed: VecDeque<(T, Slot)>,
    idle: VecDeque<(T, Slot)>,
    alone: VecDeque<(T, Slot)>,
    running: Vec<Slot>,
}

impl<T> Queue<T> {
    fn new(mut jobs: Vec<(T, Lane, Option<Cost>)>, cores: f64) -> Self {
        // The duration of an idle job says only how busy the machine was.
        let length = |(_, lane, cost): &(T, Lane, Option<Cost>)| match (lane, cost) {
            (Lane::Idle, Some(cost)) => cost.processor_s.unwrap_or_default(),
            (_, cost) => cost.map_or(0.0, |cost| cost.duration_s),
        };
        jobs.sort_by(|a, b| length(b).total_cmp(&length(a)));
        let (mut timed, mut idle, mut alone) = <(VecDeque<_>, VecDeque<_>, VecDeque<_>)>::default();
        for (job, lane, cost) in jobs {
            let measured = cost.and_then(|cost| Some(cost.processor_s? / cost.duration_s));
            let (line, weight) = match lane {
                Lane::Timed => (&mut timed, measured.unwrap_or(USUAL_WEIGHT)),
                Lane::Idle => (&mut idle, 1.0),
                Lane::Alone => (&mut alone, cores),
            };
            let weight = weight.max(LEAST_WEIGHT);
            line.push_back((job, Slot { lane, weight }));
        }
        Self {
            cores,
            timed,
            idle,
            alone,
            running: Vec::new(),
        }
    }

    /// Returns a job that may start now, and counts it as running.
    fn start_next(&mut self) -> Option<(T, Slot)> {
        let next = if self.has_room(&self.timed, self.cores * TIMED_SHARE) {
            self.timed.pop_front()
        } else if self.has_room(&self.idle, self.cores) {
            self.idle.pop_front()
        } else if self.running.is_empty() {
            self.alone.pop_front()
        } else {
            None
        }?;
        self.running.push(next.1);
        Some(next)
    }

    /// A job that is heavier than the whole room starts when its lane is empty.
    fn has_room(&self, line: &VecDeque<(T, Slot)>, room: f64) -> bool {
        line.front().is_some_and(|(_, next)| {
            let beside = self.running.iter().filter(|slot| slot.lane == next.lane);
            let load: f64 = beside.map(|slot| slot.weight).sum();
            load == 0.0 || load + next.weight <= room
        })
    }

    fn end(&mut self, slot: Slot) {
        if let Some(place) = self.running.iter().position(|it| *it == slot) {
            self.running.swap_remove(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::iter;

    fn cost(duration_s: f64, processor_s: f64) -> Option<Cost> {
        Some(Cost {
            duration_s,
            processor_s: Some(processor_s),
        })
    }

    /// Returns the jobs that start together, if all that run always end together.
    fn waves(jobs: Vec<(&'static str, Lane, Option<Cost>)>) -> Vec<Vec<&'static str>> {
        let mut queue = Queue::new(jobs, 2.0);
        let wave = || {
            let (names, slots): (Vec<_>, Vec<_>) = iter::from_fn(|| queue.start_next()).unzip();
            slots.into_iter().for_each(|slot| queue.end(slot));
            Some(names).filter(|names| !names.is_empty())
        };
        iter::from_fn(wave).collect()
    }

    #[test]
    fn the_longest_start_first_as_far_as_their_weights_allow() {
        let jobs = vec![
            ("unknown", Lane::Timed, None),
            ("heavy", Lane::Timed, cost(20.0, 40.0)),
            ("light", Lane::Timed, cost(30.0, 3.0)),
            ("long", Lane::Timed, cost(90.0, 90.0)),
        ];
        let expected = [vec!["long", "light"], vec!["heavy"], vec!["unknown"]];
        assert_eq!(waves(jobs), expected);
    }

    #[test]
    fn computing_runs_beside_labs_and_nothing_beside_a_storm() {
        let jobs = vec![
            ("storm", Lane::Alone, cost(200.0, 100.0)),
            ("measurement", Lane::Alone, None),
            ("unit", Lane::Idle, cost(900.0, 1.0)),
            ("seeds", Lane::Idle, cost(50.0, 50.0)),
            ("lints", Lane::Idle, cost(300.0, 400.0)),
            ("lab", Lane::Timed, cost(10.0, 15.0)),
        ];
        let first = vec!["lab", "lints", "seeds"];
        let expected = [first, vec!["unit"], vec!["storm"], vec!["measurement"]];
        assert_eq!(waves(jobs), expected);
    }

    #[test]
    fn every_job_runs_once_with_its_variables_and_its_folder() {
        let job = |number: usize| {
            let mut command = Command::new("sh");
            command.args(["-c", r#"echo "$NUMBER $PWD"; [ "$NUMBER" != 3 ]"#]);
            command
                .env("NUMBER", number.to_string())
                .current_dir("/usr");
            Job {
                name: number.to_string(),
                command,
                lane: [Lane::Timed, Lane::Idle, Lane::Alone][number % 3],
                kind: Kind::Check,
            }
        };
        let mut reported = Vec::new();
        let jobs = (0..10).map(job).collect();
        run(jobs, &Times::default(), |job, report| {
            assert_eq!(report.output, format!("{} /usr\n", job.name));
            assert_eq!(report.ending, Ending::Exit((job.name == "3").into()));
            reported.push(job.name);
        });
        reported.sort();
        assert_eq!(reported.concat(), "0123456789");
    }
}
