//! The rule that is left out on this thread, in the cores and in the model of their shell.

use crmd_core::broken::Omission;
use std::cell::Cell;

thread_local! {
    static OMITTED: Cell<Option<Omission>> = const { Cell::new(None) };
}

/// Leaves a rule out on this thread, and in the searches that it starts. `None` restores normal behaviour.
pub fn omit(omission: Option<Omission>) {
    OMITTED.set(omission);
    omit_in_cores(omission);
}

/// Leaves a rule out in the cores alone, until the next call.
pub(crate) fn omit_in_cores(omission: Option<Omission>) {
    #[cfg(feature = "breakages")]
    crmd_core::broken::omit(omission);
    #[cfg(not(feature = "breakages"))]
    let _ = omission;
}

pub(crate) fn omitted() -> Option<Omission> {
    OMITTED.get()
}
