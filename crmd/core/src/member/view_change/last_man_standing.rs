//! What a change of view needs only while members lose their votes when they are away, as with `last-man-standing=true`
//! (safety-generations.md).
//!
//! `larger_half` lets half of four or six voters act as one node of a pair does. `outsiders` fences the members outside a group. In
//! other clusters, the first has nobody to agree with, and the second only hands on what people and successors have said.

pub(super) mod larger_half;
pub(super) mod outsiders;
