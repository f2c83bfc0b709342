//! A remote node's turn in a rolling maintenance.
//!
//! Such a node may not change the configuration, so the coordinator's worker takes its steps. The node's own worker only runs the
//! command and reboots, each under its [permit](super::permit), and says in an attribute how that has ended.

use super::{
    permit::{Operation, Permit},
    plan::{Phase, Plan, tell},
    worker,
};
use crate::inspection::survey;
use client::{Failure, source::Source, unit};

const WORD: &str = "systole-rolling-outcome";

/// What the node says of an operation: which plan and phase it belongs to, then the reason if it has failed.
fn prefix(plan: &Plan) -> String {
    format!("{} {:?} {}:", plan.token, plan.phase, plan.since_s)
}

/// How the operation of the present phase has ended on this node, once it has.
pub(super) fn outcome(
    source: &mut Source,
    plan: &Plan,
    node: &str,
) -> Result<Option<Result<(), String>>, Failure> {
    let (words, prefix) = (survey::private_attributes(source)?, prefix(plan));
    let mut words = words.iter().filter(|(of, id, _)| of == node && id == WORD);
    let said = words.find_map(|(_, _, word)| word.strip_prefix(&prefix));
    Ok(said.map(|why| match why {
        "" => Ok(()),
        why => Err(why.to_owned()),
    }))
}

/// Does what the plan asks of this remote node, which is in its boot with this number.
pub(super) fn serve(source: &mut Source, plan: &Plan, life: u64) -> Result<(), Failure> {
    let own = source.own_node();
    if plan.halt.is_some() || plan.turn() != Some(&own) {
        return Ok(());
    }
    // The node reads the configuration without passwords, and the command may have one.
    let plan = &Plan {
        command: Permit::command(source, &plan.token)?,
        ..plan.clone()
    };
    let operation = match plan.phase {
        Phase::Running => Operation::Run,
        Phase::Rebooting if life == plan.life => Operation::Reboot,
        Phase::Returning | Phase::Settling => return Permit::revoke(source, &plan.order()),
        _ => return Ok(()),
    };
    if outcome(source, plan, &own)?.is_some() {
        return Ok(());
    }
    let ended = match operation {
        Operation::Reboot if unit::stays_down_at_boot() => Err(worker::stays_down(&own)),
        _ => worker::shell(source, plan, operation),
    };
    let word = prefix(plan) + &cib::text::one_line(&ended.err().unwrap_or_default());
    // The command may have restarted the daemons.
    worker::persistently(|| tell(source, WORD, &own, Some(&word)))
}
