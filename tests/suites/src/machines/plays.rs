//! What is done to the cluster. Each play begins and ends with all services running.

pub(super) mod applications;
pub(super) mod gfs2;
pub(super) mod gfs2_migration;
pub(super) mod ipvs;
pub(super) mod lvmlockd;
pub(super) mod migration;
mod mirrored;
pub(super) mod ocfs2;
pub(super) mod outages;
pub(super) mod pcs;
pub(super) mod role;
pub(super) mod sbd;
pub(super) mod scsi;
pub(super) mod upgrade;
pub(super) mod watchdog;
pub(super) mod wordpress;

use super::{
    Result,
    cluster::Cluster,
    guest::Guest,
    mail,
    repeat::{ensure, until},
};

/// Waits until clients reach the mail store on this node.
fn mail_moves_to(node: &Guest) -> Result {
    until(&format!("{} serves the mail", node.name), || {
        let serves = mail::greeter()?;
        ensure(serves == node.name, format!("{serves} does"))
    })
}

/// Returns systemd's ids of the servers' latest starts.
fn starts_of_servers(cluster: &Cluster) -> Result<[String; 2]> {
    cluster.on_both(|node| node.ask("systemctl show --property InvocationID nginx dovecot"))
}
