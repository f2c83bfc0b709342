//! Says what a cluster does about a stop that succeeds too early.

use crate::leftovers::Treatment;

pub(super) const RUNS_TWICE: &str = "the cluster starts it on another node while it still runs here: data is written from two nodes";

const IS_ENDED: &str = "the cluster ends the processes that are left before it starts the resource again, first with SIGTERM and then with \
                        SIGKILL; the stop takes longer, and the server may not get to save its data";

const FAILS: &str = "the cluster sends no signal to a FUSE daemon, a virtual machine or a container; if that does not end by itself, \
                     the stop fails, and the node is fenced";

const IS_SPARED: &str = "the cluster takes what is left for a helper that others share, and leaves it running on this node";

/// Takes the treatments of the processes that the stop has left. Without any, the cluster cannot see that something is left.
pub(super) fn of_leftovers(treatments: &[Treatment]) -> &'static str {
    let by_weight = [
        (Treatment::Await, FAILS),
        (Treatment::End, IS_ENDED),
        (Treatment::Spare, IS_SPARED),
    ];
    let first = by_weight.iter().find(|it| treatments.contains(&it.0));
    first.map_or(RUNS_TWICE, |it| it.1)
}

#[cfg(test)]
mod tests {
    use super::{Treatment::*, *};

    #[test]
    fn the_worst_treatment_is_named() {
        assert_eq!(of_leftovers(&[Spare, End, Await]), FAILS);
        assert_eq!(of_leftovers(&[Spare, End]), IS_ENDED);
        assert_eq!(of_leftovers(&[Spare]), IS_SPARED);
        assert_eq!(of_leftovers(&[]), RUNS_TWICE);
    }
}
