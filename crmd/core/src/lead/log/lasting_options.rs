//! Keeps the options that outlast their deletion in the configuration ([`cib::lasting`]), so that it shows what is in force.

use crate::{
    command::Severity,
    lead::Lead,
    request::{CibChange, Refusal, RefusalKind},
    state::Replicated,
};
use cib::{
    Element,
    edit::Operation,
    lasting::{self, Manner},
    options::{
        Setting,
        cluster::{LAST_MAN_STANDING, TAKEOVER_WITHOUT_FENCING},
    },
};

/// Writes back into the result of a change what stays in force.
///
/// # Errors
/// The change sets nothing but an invalid value, so its author would believe that the old one has ended.
pub(super) fn keep(old: &Element, new: &mut Element, change: &CibChange) -> Result<(), Refusal> {
    let Some(present) = old.child("configuration") else {
        return Ok(());
    };
    let wanted = new.child_or_insert("configuration");
    let is_at_stake = |option| {
        lasting::non_default_value(present, option)
            .is_some_and(|it| lasting::value(wanted, option) != Some(it))
    };
    if !lasting::options().any(is_at_stake) {
        return Ok(());
    }
    let operation = Operation::from_parts(&change.action, None, None, &change.xml, false);
    let manner = operation.map_or(Manner::Replaced, |it| Manner::of(&it, old));
    let mut kept = lasting::keep(present, wanted, manner).into_iter();
    match kept.find(|it| it.invalid.is_some() && manner == Manner::Direct) {
        Some(kept) => Err(Refusal {
            kind: RefusalKind::Invalid,
            text: kept.to_string(),
        }),
        None => Ok(()),
    }
}

impl Lead<'_> {
    /// Writes back an option that was deleted while release 0.6.0 or an earlier one was coordinating.
    pub(in crate::lead) fn show_lasting_options(&mut self) {
        let Some((option, value)) = unshown(&self.local.facts.state) else {
            return;
        };
        if !self.c.work.changes.is_idle() || !self.once("", "lasting option") {
            return;
        }
        let mut cib = self.local.facts.state.cib.clone();
        let configuration = cib.child_or_insert("configuration");
        lasting::set(&configuration.clone(), configuration, &option, value);
        let name = option.name;
        let text =
            format!("{name}={value} is still in force: writing it back into the configuration");
        self.log(Severity::Info, text);
        self.change_first(&cib);
    }
}

/// An option whose value in force is neither its default nor in the configuration.
fn unshown(state: &Replicated) -> Option<(Setting, &'static str)> {
    let configuration = state.cib.child("configuration")?;
    let choice = state.without_fencing;
    // Only a cluster that began with a plain majority must have been asked for the other quorum. The status asks the older ones.
    let was_asked = state.waits_out_deadtime && !state.plain_majority;
    let in_force = [
        (!choice.is_wait()).then(|| (TAKEOVER_WITHOUT_FENCING, choice.word())),
        was_asked.then_some((LAST_MAN_STANDING, "true")),
    ];
    let mut in_force = in_force.into_iter().flatten();
    in_force.find(|(option, _)| lasting::value(configuration, option).is_none())
}
