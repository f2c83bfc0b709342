//! What a type of device can do, as its metadata says.

use crate::device::{METHOD, POWER_TIMEOUT, Verb};
use std::collections::{BTreeMap, BTreeSet};

/// The actions of a type of device. Until they are known, a device is assumed to have all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Abilities {
    verbs: BTreeSet<Verb>,
    /// Its "on" gives a node access back instead of booting it (`automatic`), so it is no part of a reboot.
    pub on_gives_access: bool,
    /// Only the node itself can carry out its "on" (`on_target`).
    pub on_runs_on_target: bool,
    /// The defaults of the parameters that change how a device is used.
    pub(crate) defaults: BTreeMap<&'static str, String>,
}

impl Abilities {
    /// Those of a power switch that has every action.
    #[must_use]
    pub fn all() -> Self {
        Self::of(|_| true)
    }

    /// Those of a power switch. `has` is asked about the usual name of each action.
    #[must_use]
    pub fn of(has: impl Fn(&str) -> bool) -> Self {
        let verbs = [Verb::Off, Verb::On, Verb::Reboot, Verb::Status];
        Self {
            verbs: verbs.into_iter().filter(|verb| has(verb.word())).collect(),
            on_gives_access: false,
            on_runs_on_target: false,
            defaults: BTreeMap::new(),
        }
    }

    /// Adds the defaults of its parameters. `default_of` is asked about those that change how a device is used.
    #[must_use]
    pub fn with_defaults(mut self, default_of: impl Fn(&str) -> Option<String>) -> Self {
        let names = [METHOD, POWER_TIMEOUT].into_iter();
        self.defaults = names
            .filter_map(|name| Some((name, default_of(name)?)))
            .collect();
        self
    }

    pub(crate) fn has(&self, verb: Verb) -> bool {
        self.verbs.contains(&verb)
    }
}
