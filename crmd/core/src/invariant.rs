//! What always holds between two inputs. Each part states that in a method `check`, beside its data.
//!
//! The simulator and the tests check after every input. A daemon does not, because a panic would get its node fenced.

/// The error is the sentence that does not hold.
pub(crate) type Checked = Result<(), &'static str>;

pub(crate) fn ensure(holds: bool, invariant: &'static str) -> Checked {
    holds.then_some(()).ok_or(invariant)
}
