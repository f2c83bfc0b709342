//! This crate's integration tests, as one program: each further one would have to be linked too.

mod alerting;
mod cold_start;
mod confirmations;
mod coordinator;
mod cores;
mod departures;
mod device_kinds;
mod fencing;
mod halves;
mod in_progress;
mod joins;
mod migrations;
mod minority;
mod options;
mod ordinary_days;
mod overlaps;
mod pairs;
mod pauses;
mod races;
mod reinstalled;
mod remote_rights;
mod removed_nodes;
mod stage;
mod stories;
mod tickets;
mod witness;
