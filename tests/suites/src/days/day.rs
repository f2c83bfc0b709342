//! One day: its steps are determined by a seed, run in a lab, and reduced if there is a problem.

use super::{
    dice::Dice,
    kinds::Kind,
    lab,
    model::Model,
    play::{LabSession, Wrong},
    steps::{self, Step},
};
use std::{path::PathBuf, time::Instant};

/// The place for the labs. A lab is used again as long as it has no problem.
pub(super) struct LabPool {
    pub(super) program: PathBuf,
    pub(super) dir: PathBuf,
    pub(super) session: Option<LabSession>,
}

impl LabPool {
    /// Returns a lab without problems.
    pub(super) fn open(&mut self) -> Result<&mut LabSession, String> {
        let session = match self.session.take() {
            Some(session) => session,
            None => LabSession::open(lab::up(&self.program, &self.dir)?)?,
        };
        Ok(self.session.insert(session))
    }
}

/// A day: the steps for a seed.
pub(super) struct Day {
    pub(super) seed: u64,
    pub(super) steps: Vec<Step>,
}

/// The problems, and the step after which they were found.
pub(super) struct Found {
    pub(super) number: usize,
    pub(super) wrong: Vec<Wrong>,
}

impl Found {
    /// Returns the name of the first violated condition.
    fn promise(&self) -> Option<&str> {
        self.wrong.first().map(|(promise, _)| *promise)
    }
}

impl Day {
    /// Creates a day with an initial configuration and this number of steps.
    pub(super) fn draw(seed: u64, count: usize, kinds: &[Kind]) -> Self {
        let mut dice = Dice::new(seed);
        let mut model = Model::default();
        let mut steps = vec![steps::first(&mut dice, &mut model, kinds)];
        while steps.len() <= count {
            let last = steps.last().and_then(|s| s.plan(&model));
            model = last.map_or(model, |plan| plan.after);
            steps.push(steps::draw(&mut dice, &mut model));
        }
        Self { seed, steps }
    }

    /// Runs these steps, then cleans up: every node returns and the configuration is emptied.
    pub(super) fn play(&self, pool: &mut LabPool, numbers: &[usize], aloud: bool) -> Option<Found> {
        let session = match pool.open() {
            Ok(session) => session,
            Err(error) => {
                return Some(Found {
                    number: 0,
                    wrong: vec![("a lab comes up", error)],
                });
            }
        };
        session.begin(self.seed);
        let mut number = 0;
        let mut of_day = numbers.iter().copied();
        loop {
            let next = of_day
                .next()
                .and_then(|n| Some((n, self.steps.get(n)?.clone())));
            let next = next.or_else(|| Some((number + 1, steps::home(&session.model)?)));
            let (at, step) = next?;
            number = at;
            let began = Instant::now();
            let Some(wrong) = session.play(&step) else {
                continue;
            };
            if aloud {
                let took = began.elapsed().as_secs_f64();
                println!("  {number:2} {took:5.1} s  {step}");
            }
            if !wrong.is_empty() {
                return Some(Found { number, wrong });
            }
        }
    }

    /// Removes as many steps as possible while the same condition is still violated.
    pub(super) fn reduce(
        &self,
        pool: &mut LabPool,
        numbers: &[usize],
        found: &Found,
    ) -> Vec<usize> {
        let mut fewest: Vec<usize> = numbers.to_vec();
        fewest.retain(|n| *n <= found.number);
        let mut size = fewest.len() / 2;
        while size > 0 {
            // The first step is the configuration.
            let mut at = 1;
            while at < fewest.len() {
                let mut fewer = fewest.clone();
                fewer.drain(at..(at + size).min(fewest.len()));
                let again = self.play(pool, &fewer, false);
                if again.is_some() {
                    pool.session = None;
                }
                match again {
                    Some(again) if again.promise() == found.promise() => {
                        fewer.retain(|n| *n <= again.number);
                        println!("  still fails with {fewer:?}: {:?}", again.wrong.first());
                        fewest = fewer;
                    }
                    _ => at += size,
                }
            }
            size /= 2;
        }
        fewest
    }
}
