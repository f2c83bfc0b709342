//! The rules by which every drill is judged. A lab observes from outside and a live drill through the cluster, but both compare
//! their observations with the forecast here.

use super::{Forecast, Placement};
use std::collections::{BTreeMap, BTreeSet};

/// What a drill has observed.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The placement once the cluster had dealt with the fault.
    pub during: Placement,
    /// The placement at the end.
    pub after: Placement,
    /// New failed operations, as [`super::failures`] returns them.
    pub failures: BTreeSet<(String, String)>,
    /// The resources that were started or stopped, or had an outage.
    pub disturbed: BTreeSet<String>,
    /// The nodes that were fenced or went down.
    pub fenced: BTreeSet<String>,
}

/// How the observations depart from the forecast. A lack is a [`super::Place::lack`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Breaches<'d> {
    /// The resources that did not survive the fault, each with its lack.
    pub lost_during: BTreeMap<&'d str, &'static str>,
    /// The resources that are not in service at the end, each with its lack.
    pub lost_after: BTreeMap<&'d str, &'static str>,
    /// The resources that should have been left alone.
    pub disturbed: Vec<&'d str>,
    /// The nodes that should not have gone down.
    pub fenced: Vec<&'d str>,
    /// The nodes that should have been fenced.
    pub spared: Vec<&'d str>,
}

impl Observed {
    /// Compares these observations with the forecast.
    pub fn breaches<'d>(&'d self, forecast: &'d Forecast) -> Breaches<'d> {
        let before = &forecast.before;
        // A node that is back at once hides a loss that a real failure would show.
        let mut lost_during = forecast.lost();
        lost_during.extend(before.lost_in(&self.during));
        let lost_after = before.0.iter().filter_map(|(name, place)| {
            let after = self.after.get(name);
            let lack = place
                .lack(&after)
                .or(after.is_missing().then_some("runs nowhere"));
            Some((name.as_str(), lack?))
        });
        let mut disturbed = beyond(&self.disturbed, &forecast.touched);
        disturbed.retain(|name| forecast.during.get(name) == before.get(name));
        Breaches {
            lost_during,
            lost_after: lost_after.collect(),
            disturbed,
            fenced: beyond(&self.fenced, &forecast.fenced),
            spared: beyond(&forecast.fenced, &self.fenced),
        }
    }
}

fn beyond<'d>(all: &'d BTreeSet<String>, allowed: &'d BTreeSet<String>) -> Vec<&'d str> {
    all.difference(allowed).map(String::as_str).collect()
}
