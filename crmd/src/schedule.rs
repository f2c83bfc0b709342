//! Runs the scheduler beside the driver, so that heartbeats continue meanwhile.

use crate::{
    events::{Event, Events},
    machine::Work,
    threads,
};
use cib::Element;
use crmd_core::command::RunId;
use scheduler::{Causes, Decision, Memory};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, PoisonError},
};

/// What one scheduler run keeps for the next; clones share it. Documents with and without a quorum have a memory each, because
/// a coordinator's decisions and its forecasts for a loss of the quorum would keep replacing each other's.
#[derive(Clone, Debug, Default)]
pub(crate) struct Remembered(Arc<Mutex<[Memory; 2]>>);

impl Remembered {
    /// Exchanges the memory for such a document. A run takes it out, so that one that does not finish leaves nothing behind.
    fn replace(&self, cib: &Element, memory: Memory) -> Memory {
        let [with_quorum, without] = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match cib.attr("have-quorum") {
            Some("1") => std::mem::replace(with_quorum, memory),
            _ => std::mem::replace(without, memory),
        }
    }
}

/// Runs the scheduler and always returns a decision: a coordinator that gets no answer would never decide again. If the
/// scheduler panics, it runs once more without the memory of earlier runs, in case that is the cause.
fn decide(cib: &Element, now_s: i64, remembered: &Remembered) -> (Decision, Causes) {
    let again = || {
        let mut memory = remembered.replace(cib, Memory::default());
        let decision = scheduler::schedule_with_causes(cib, now_s, &mut memory);
        remembered.replace(cib, memory);
        decision
    };
    let anew = || scheduler::schedule_with_causes(cib, now_s, &mut Memory::default());
    catch_unwind(AssertUnwindSafe(again))
        .or_else(|_| {
            tracing::error!("the scheduler failed, which is a bug; running it again from scratch");
            catch_unwind(AssertUnwindSafe(anew))
        })
        .unwrap_or_else(|_| {
            tracing::error!(
                "the scheduler failed again: nothing will be started or stopped until something changes; please report this \
                 bug with the output of 'cibadmin --query'"
            );
            (Decision::default(), Causes::default())
        })
}

/// Runs the scheduler for `cib` at `now_s` on a thread that may block. The decision arrives as an event, together with its
/// input if there is something to do.
pub(crate) fn run(
    work: Work,
    events: Events,
    remembered: Remembered,
    run: RunId,
    cib: Element,
    now_s: i64,
) {
    work.compute(&threads::SCHEDULER, move || {
        let (decision, causes) = decide(&cib, now_s, &remembered);
        let is_kept = !decision.graph.synapses.is_empty();
        let input = is_kept.then(|| cib.with_attr("execution-date", now_s.to_string()));
        // A closed queue means that the daemon is stopping.
        let _ = events.send(Event::Decided {
            run,
            decision: Box::new(decision),
            causes,
            input,
        });
    });
}
