//! What the coordinator commits before a change of view.

mod preference;
