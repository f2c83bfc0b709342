//! Raises the feature level once every member supports a higher one (safety.md, 30).
//!
//! Must never propose a level while a member, or a node that is just becoming one, may be unable to decode the entry.

use crate::{command::Severity, lead::Lead, level::Level, v2::Entry};
use cib::options::cluster::HOLD_FEATURE_LEVEL;

impl Lead<'_> {
    /// Proposes the highest level that all members support, if that is more than the cluster uses and nobody holds it. The founder
    /// of a cluster calls this before it adds itself, so a new cluster has its level from the start.
    pub(in crate::lead) fn raise_level(&mut self) {
        let (used, own) = (self.local.facts.state.level(), self.local.facts.supports);
        let is_held = || HOLD_FEATURE_LEVEL.is_on(self.local.facts.options.values());
        if used >= own || self.c.work.has_newcomers() || is_held() {
            return;
        }
        let lowest =
            |lowest: u32, node| Some(lowest.min(self.local.facts.levels().supported_by(node)?));
        let common = (self.local.facts.state.members.keys()).try_fold(own.number(), lowest);
        let common = common.and_then(|number| Level::try_from(number).ok());
        if let Some(level) = common.filter(|level| *level > used)
            && self.once("", "feature level")
        {
            if !self.local.facts.state.members.is_empty() {
                let text = format!(
                    "every member supports feature level {level}: the cluster uses it from now on, and older versions \
                     can no longer take part"
                );
                self.log(Severity::Info, text);
            }
            self.propose(Entry::FeatureLevel { level });
        }
    }
}
