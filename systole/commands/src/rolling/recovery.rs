//! Keeps a step of a rolling maintenance from costing a service: it watches what the step has started, and before a halt it sends
//! what has come to harm back to where it last worked.

use super::plan::{ID, Phase, Plan};
use crate::{
    failures,
    forecast::{self, Forecast, Goal},
    order,
    scope::Scope,
};
use cib::Element;
use client::{Failure, source::Source, time};
use scheduler::view::View;

/// The cluster before the last step that has moved resources. A worker that has just been started knows none.
#[derive(Default)]
pub(super) struct Checkpoint {
    document: Option<Element>,
    is_watched: bool,
}

impl Checkpoint {
    pub(super) fn of(document: Element) -> Self {
        Self {
            document: Some(document),
            is_watched: false,
        }
    }

    /// Waits for the next monitor of what has been started since, unless that has been done. Returns whether it has waited.
    pub(super) fn watch(&mut self, source: &mut Source, plan: &Plan) -> Result<bool, Failure> {
        let Some(document) = self.document.as_ref().filter(|_| !self.is_watched) else {
            return Ok(false);
        };
        let now_s = time::now_s();
        // The wait must not make the step overdue. What fails meanwhile is in the status afterwards.
        order::hold(
            source,
            &View::of(document, now_s),
            order::LONGEST_HOLD.min(plan.time_left(now_s) / 2),
            || false,
        )?;
        self.is_watched = true;
        Ok(true)
    }

    /// Halts the plan on the node whose turn it is, once the services are back.
    pub(super) fn halt(&self, source: &mut Source, plan: &Plan, why: &str) -> Result<(), Failure> {
        // The other nodes would otherwise report an overdue step before that.
        let plan = plan.in_phase(plan.phase, time::now_s());
        plan.save(source)?;
        let mut words = vec![why.to_owned()];
        let mut unsettled = None;
        match release_node(source, &plan) {
            Ok(None) => {}
            Ok(Some(forecast)) => {
                words.push(format!("{} has left standby", source.own_node()));
                unsettled = forecast
                    .wait(source, plan.limit(), &|_| Goal::Reached)
                    .err();
            }
            Err(failure) => words.push(format!("STILL WRONG: {}", failure.text)),
        }
        let unsettled = unsettled.map(|failure| format!("STILL WRONG: {}", failure.text));
        words.extend(self.restore(source, &plan).or(unsettled));
        if let Some(before) = &self.document {
            failures::note_recovery(source, before);
        }
        plan.halted(&words.join("; ")).save(source)
    }

    /// Sends the resources back if one has come to harm, and returns the result in words.
    pub(super) fn restore(&self, source: &mut Source, plan: &Plan) -> Option<String> {
        let before = self
            .document
            .as_ref()
            .filter(|before| order::is_harmed(source, before))?;
        let wrong = order::bring_back(source, before, &Scope::default(), ID, plan.limit());
        Some(
            match wrong
                .unwrap_or_else(|failure| vec![failure.text])
                .as_slice()
            {
                [] => "everything runs where it last worked".to_owned(),
                wrong => format!("STILL WRONG: {}", wrong.join(", and ")),
            },
        )
    }
}

/// Ends this node's standby if no work has been done on it yet, or if a service can run nowhere else. If it does, returns what follows.
fn release_node(source: &mut Source, plan: &Plan) -> Result<Option<Forecast>, Failure> {
    let (own, document) = (source.own_node(), source.document()?);
    let view = View::of(&document, time::now_s());
    // In these phases a standby is somebody else's.
    let is_ours = !matches!(plan.phase, Phase::Checking | Phase::Settling);
    if !is_ours || !view.nodes.iter().any(|n| n.name == own && n.standby) {
        return Ok(None);
    }
    let step = order::Step::EndStandby(own);
    // Without a copy, as with a full disk, the node may be needed.
    let forecast = order::on_a_copy(std::slice::from_ref(&step), &document)
        .map(|online| Forecast::of(&document, &online));
    let forecast = forecast.unwrap_or_default();
    let [with, without] = [&forecast, &Forecast::of(&document, &document)]
        .map(|f| f.end.as_ref().map(forecast::in_service));
    let is_needed = with
        .zip(without)
        .is_none_or(|(with, without)| !with.is_subset(&without));
    if plan.phase != Phase::Emptying && !is_needed {
        return Ok(None);
    }
    step.apply(source)?;
    Ok(Some(forecast))
}
