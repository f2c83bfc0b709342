//! The programs that have the names, options, output and exit codes of Pacemaker's and Corosync's, one module each.
//!
//! It must never import `commands`: what both need belongs in `client` or `diagnosis`.

// Unlike those of the standard library, these do not panic when the reader of a pipe is gone.
#[macro_use(eprintln, println)]
extern crate anstream;

pub mod attrd_updater;
pub mod cibadmin;
pub mod cibsecret;
pub mod corosync;
pub mod crm_attribute;
pub mod crm_diff;
pub mod crm_error;
pub mod crm_failcount;
pub mod crm_master;
pub mod crm_mon;
pub mod crm_node;
pub mod crm_report;
pub mod crm_resource;
pub mod crm_rule;
pub mod crm_shadow;
pub mod crm_simulate;
pub mod crm_standby;
pub mod crm_ticket;
pub mod crm_verify;
pub mod crmadmin;
pub mod iso8601;
pub mod pacemaker;
pub mod stonith_admin;
mod utilization;
