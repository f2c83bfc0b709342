//! The generation that is part of a coordinator's term. Terms appear in transition keys and in orders to the daemons.
//!
//! Members that go on without their voters begin a new generation (safety.md, 33). Within one generation, the higher term is
//! the later one. Terms of different generations say nothing about which came first.

/// The lower bits of a term count elections and takeovers, and the others are its generation.
const COUNTER_BITS: u32 = 36;

/// Returns the generation of a term. Every cluster begins in generation 0.
#[must_use]
pub const fn generation(term: u64) -> u64 {
    term >> COUNTER_BITS
}

/// Returns the lowest term of a generation.
#[must_use]
pub const fn first_of(generation: u64) -> u64 {
    generation << COUNTER_BITS
}

/// Returns whether two terms can be compared.
#[must_use]
pub const fn same_generation(one: u64, other: u64) -> bool {
    generation(one) == generation(other)
}

/// Returns the term to obey when this node's own daemon reports `seen` after `known`.
#[must_use]
pub fn latest(known: u64, seen: u64) -> u64 {
    match same_generation(known, seen) {
        true => known.max(seen),
        false => seen,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_falls_only_with_a_change_of_the_generation() {
        let second = first_of(2);
        assert_eq!(generation(second - 1), 1);
        assert_eq!(latest(second + 9, second + 5), second + 9);
        assert_eq!(latest(second + 9, 5), 5);
        assert_eq!(latest(5, second), second);
    }
}
