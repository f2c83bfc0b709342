//! Machines rented from Hetzner: cloud servers, which report whether they are off, and dedicated servers, most of which the
//! webservice Robot can only reset.

mod budget;
mod cloud;
mod errors;
mod failover;
mod robot;
mod server;

pub(super) use cloud::{Cloud, DECLARATION as CLOUD};
pub(super) use robot::{DECLARATION as ROBOT, Robot};
