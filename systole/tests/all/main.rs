//! This crate's integration tests, as one program: each further one would have to be linked too.

mod advice;
mod cib_files;
mod clients;
mod cluster;
mod config;
mod everyday;
mod explain;
mod forecasts;
mod gfs2;
mod habits;
mod install;
mod mariadb;
mod mistakes;
mod ocf_runner;
mod outlook;
mod place;
mod released_services;
mod routed_services;
mod services;
mod units;
mod users_files;
mod views;
mod waiver;
