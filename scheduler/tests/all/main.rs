//! This crate's integration tests, as one program: each further one would have to be linked too.

mod again;
mod blocked_instances;
mod bounds;
mod changing;
mod detached;
mod explained;
mod generated;
mod generator;
mod heard;
mod local_time;
mod mutated;
mod observed;
mod observed_actions;
mod observed_colocations;
mod observed_instances;
mod options;
mod properties;
mod purged;
mod reach;
mod recorded;
mod recoveries;
mod retries;
mod small;
mod spellings;
mod stated_defaults;
mod unannounced;
