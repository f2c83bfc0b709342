//! Finds what `crm_verify -V` would say after a change and does not say before it.

use crate::report::Report;
use cib::{
    Element,
    schema::{self, Problem},
};
use client::{Failure, exit, time};
use diagnosis::verification::{
    advice::{self, Advice},
    data_loss, mistakes,
};
use std::collections::BTreeSet;

/// What is wrong with a change.
#[derive(Default)]
pub(crate) struct Checks {
    /// Errors, and settings that the cluster would ignore.
    pub(crate) problems: Vec<String>,
    /// What is valid but hardly meant, such as a misspelt name. It counts as a problem.
    slips: Vec<String>,
    /// What may well be meant.
    pub(crate) advice: Vec<String>,
    /// See [`Self::tolerate_slips`].
    pub(super) is_tolerant: bool,
}

impl Checks {
    pub(crate) fn of(before: &Element, after: &Element) -> Self {
        let mut checks = Self::default();
        if before.child("configuration") == after.child("configuration") {
            return checks;
        }
        checks
            .problems
            .extend(&mistakes_in(after) - &mistakes_in(before));
        checks
            .problems
            .extend(crate::pgsql::lost_addresses(before, after));
        let [old, new] =
            [before, after].map(|document| BTreeSet::from_iter(mistakes::outdated(document)));
        checks.advice.extend(&new - &old);
        let (choices, slips) = new_advice(before, after);
        // The document is made of several files, so its line numbers would mislead.
        let words = |found| Problem { line: 0, ..found }.to_string();
        let advice = new_risks(before, after).into_iter().chain(choices);
        checks.advice.extend(advice.map(words));
        checks.slips.extend(slips.into_iter().map(words));
        checks
    }

    /// For a configuration that has been in use: what looks like a slip in it must not stand in the way back.
    pub(crate) fn tolerate_slips(&mut self) {
        self.is_tolerant = true;
        self.advice.append(&mut self.slips);
    }

    pub(crate) fn tell(&self, report: &mut Report) {
        report.list("advice", "Advice", &self.advice);
        report.list(
            "problems",
            "PROBLEMS",
            &[&self.problems[..], &self.slips].concat(),
        );
    }

    /// # Errors
    /// There are problems, and the user has not chosen to go on.
    pub(super) fn pass(&self, force: bool) -> Result<(), Failure> {
        if force || self.problems.is_empty() && self.slips.is_empty() {
            return Ok(());
        }
        Err(refusal())
    }
}

pub(super) fn refusal() -> Failure {
    let text = "nothing was changed: correct the problems above, or go on with --force";
    Failure::new(exit::CONFIG, text)
}

/// The advice that applies only after a change: on what may be meant, and on slips. Every warning of the schema is a slip.
pub(crate) fn new_advice(before: &Element, after: &Element) -> (Vec<Problem>, Vec<Problem>) {
    let (mut choices, mut slips) = (Vec::new(), Vec::new());
    for Advice {
        problem, is_choice, ..
    } in only_new(advice::classified, |it| &it.problem, before, after)
    {
        match is_choice {
            true => choices.push(problem),
            false => slips.push(problem),
        }
    }
    let mut of_schema = only_new(schema::check, |it| it, before, after);
    of_schema.retain(|found| slips.iter().all(|slip| slip.id != found.id));
    slips.append(&mut of_schema);
    (choices, slips)
}

/// The ways to lose data that a change brings. They never stop it: the data may be a cache that nobody misses.
pub(crate) fn new_risks(before: &Element, after: &Element) -> Vec<Problem> {
    only_new(data_loss::find, |it| it, before, after)
}

/// Returns the findings after a change whose problems were not found before it.
fn only_new<T>(
    find: fn(&Element) -> Vec<T>,
    problem: fn(&T) -> &Problem,
    before: &Element,
    after: &Element,
) -> Vec<T> {
    let key = |found: &T| (problem(found).id.clone(), problem(found).text.clone());
    let mut new = find(after);
    if !new.is_empty() {
        let known: BTreeSet<_> = find(before).iter().map(key).collect();
        new.retain(|found| !known.contains(&key(found)));
    }
    new
}

fn mistakes_in(document: &Element) -> BTreeSet<String> {
    let ignored = scheduler::schedule(document, time::now_s()).problems;
    mistakes::find(document)
        .into_iter()
        .chain(ignored)
        .collect()
}
