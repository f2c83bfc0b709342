//! Keeps certain cluster options, such as `takeover-without-fencing`, visible in the CIB.
//!
//! These options stay in effect even if somebody deletes them ([`cib::lasting`]). The coordinator therefore inserts them into the
//! configuration again, so that the configuration always shows the values in effect.

use crate::{command::Severity, lead::Lead, state::Replicated};
use cib::{
    Element,
    edit::Operation,
    lasting::{self, Manner},
    options::{
        Setting,
        cluster::{LAST_MAN_STANDING, TAKEOVER_WITHOUT_FENCING},
    },
};
use protocol::request::{CibChange, Refusal, RefusalKind};

/// Restores in the CIB `new` the cluster options that `change` has deleted or overwritten, but whose values from the CIB `old` stay in
/// effect.
///
/// # Errors
/// The change directly sets such an option to an invalid value. It is refused, because its author would otherwise believe that the old
/// value no longer applies.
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
    /// Submits a configuration change that restores a cluster option which is still in effect but missing from the CIB. An old log may
    /// have deleted it.
    pub(in crate::lead) fn restore_deleted_options_still_in_effect(&mut self) {
        let Some((option, value)) = effective_option_missing_from_cib(&self.local.facts.state)
        else {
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

/// Returns a cluster option that is in effect with a non-default value but is missing from the CIB, together with that value.
fn effective_option_missing_from_cib(state: &Replicated) -> Option<(Setting, &'static str)> {
    let configuration = state.cib.child("configuration")?;
    let choice = state.without_fencing;
    // Restore `last-man-standing=true` only if an administrator must have set it. That is so in every cluster from
    // level 5 on, where the option starts as false. In an older cluster, the status asks the administrator to choose.
    let was_asked = state.is_from_level_5 && !state.plain_majority;
    let in_force = [
        (!choice.is_wait()).then(|| (TAKEOVER_WITHOUT_FENCING, choice.word())),
        was_asked.then_some((LAST_MAN_STANDING, "true")),
    ];
    let mut in_force = in_force.into_iter().flatten();
    in_force.find(|(option, _)| lasting::value(configuration, option).is_none())
}
