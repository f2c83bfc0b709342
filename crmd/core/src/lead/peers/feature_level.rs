//! Raises the feature level once every member supports a higher one (safety.md, 30).
//!
//! Must never propose a level while a member, or a node that is just becoming one, may be unable to decode the entry.

use crate::{command::Severity, entry::Entry, lead::Lead, member::Facts};
use cib::options::cluster::HOLD_FEATURE_LEVEL;
use protocol::{
    level::{Level, TooLow},
    request::{RefusalKind, Request, Response, refused},
};

impl Lead<'_> {
    /// Proposes the highest level that all members support, if that is more than the cluster uses and nobody holds it. The founder
    /// of a cluster calls this before it adds itself, so a new cluster has its level from the start.
    pub(in crate::lead) fn raise_level(&mut self) {
        let (used, own) = (self.local.facts.state.level(), Level::SUPPORTED);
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

/// What keeps the level below those that this program serves, if it is.
pub(in crate::lead) fn too_low(facts: &Facts) -> Option<TooLow> {
    let is_held = HOLD_FEATURE_LEVEL.is_on(facts.options.values());
    let members = facts.state.members.keys();
    let members = members.map(|node| (node, facts.levels().supported_by(node)));
    TooLow::of(facts.state.level(), is_held, members)
}

/// Refuses a request that must wait until the level has risen.
pub(in crate::lead) fn refusal(facts: &Facts, request: &Request) -> Option<Response> {
    let is_served = matches!(
        request,
        Request::Attribute { .. }
            | Request::Cib(_)
            | Request::CibFor(..)
            | Request::ConfirmDown { .. }
            | Request::Record { .. }
            | Request::RemoveMember { .. }
            | Request::TakeOver { .. }
    );
    // A new cluster has no members until its first entries are committed.
    if is_served || facts.permits().may_manage() || facts.state.members.is_empty() {
        return None;
    }
    let low = too_low(facts).filter(|low| low.lasts() || *request != Request::WaitIdle)?;
    let text = format!("{}: {}", low.what(), low.remedy());
    Some(refused(RefusalKind::Other, text))
}
