//! Keeps the [terms](protocol::unfenced) on which this cluster takes over without fencing, and tells the tools of them.

use super::possible_starts::PossibleStarts;
use crate::{
    member::{Facts, Local, quorum::chosen},
    state::Replicated,
};
use cib::{Element, options::cluster::TAKEOVER_WITHOUT_FENCING};
use protocol::unfenced::{Choice, Stakes, Terms, Times, Told};
use scheduler::{Options, view::View};

/// What is kept for a recovery without fencing.
#[derive(Clone, Debug, Default)]
pub(crate) struct WithoutFencing {
    pub(crate) possible_starts: PossibleStarts,
    /// The result of [`Replicated::stakes_in`] for the present configuration.
    pub(crate) stakes: Option<Stakes>,
}

impl Replicated {
    /// The choice that is in force with this configuration. It stands for a part of `corosync.conf`, so it outlasts a configuration
    /// that is replaced as a whole.
    pub(crate) fn choice_with(&self, cib: &Element) -> Choice {
        let named = chosen(cib, TAKEOVER_WITHOUT_FENCING.name).and_then(Choice::named);
        let named = named.filter(|_| self.rules().has_takeover_choice);
        named.unwrap_or(self.without_fencing)
    }

    /// Looks at the resources of a configuration, unless nothing can depend on them: that takes a while.
    pub(crate) fn stakes_in(&self, cib: &Element, options: &Options, now_s: i64) -> Option<Stakes> {
        let has_limit = Terms::new(options, Choice::Wait, None).limit_ms().is_some();
        let is_chosen = has_limit
            || !self.without_fencing.is_wait()
            || chosen(cib, TAKEOVER_WITHOUT_FENCING.name).is_some();
        (is_chosen && !options.fencing)
            .then(|| Stakes::of(cib, options, &View::of_status(cib, now_s)))
    }
}

impl Facts {
    pub(crate) fn terms(&self) -> Terms<'_> {
        let stakes = self.without_fencing.stakes.as_ref();
        Terms::new(&self.options, self.state.without_fencing, stakes)
    }

    pub(crate) fn takeover_times(&self) -> Times {
        let s = &self.settings;
        Times {
            loss_ms: self.membership.failure_timeout_ms(),
            quiet_ms: s.lease_ms + s.quorum_grace_ms + self.timeouts().others_tolerance_ms(),
            stop_budget_ms: s.stop_budget_ms,
        }
    }

    fn is_plain_pair(&self) -> bool {
        self.state.members.len() == 2
            && self.state.full_members().len() == 2
            && self.state.witnesses.is_empty()
    }

    /// Whether the cluster is a pair whose nodes take over from each other without a proof.
    pub(crate) fn pair_goes_on(&self) -> bool {
        self.terms().lets_pair_go_on() && self.is_plain_pair()
    }
}

impl Local {
    /// Returns, for the tools, the settings and times that govern a takeover from a lost node without fencing. Returns `None` if fencing is
    /// enabled.
    pub(crate) fn unfenced_takeover_settings(&self) -> Option<Told> {
        let facts = &self.facts;
        (!facts.options.fencing).then(|| Told {
            choice: facts.state.without_fencing,
            times: facts.takeover_times(),
            pair_goes_on: facts.pair_goes_on(),
        })
    }
}
