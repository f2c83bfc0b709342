//! Turns a current copy into a plain directory when its mirror is removed. The volume of an outdated copy is left as it is.

use super::{directory, first_copy, instance::stored_record, rules, volume::Volume};
use crate::{call::Call, cluster::Cluster, replicated::log};
use client::time::now_s;

/// What follows the id of the primitive in the name of the node attribute that says that the files are in their directory.
pub const RELEASED: &str = "-released";
/// A removal that has been given up must not take effect at a later probe, as after a boot.
const ORDER_LASTS_S: i64 = 300;

/// Does that if the stopped mirror is being removed.
pub(super) fn at_probe(call: &Call) -> Result<(), String> {
    let Ok(mut cluster) = Cluster::connect(call) else {
        return Ok(());
    };
    let is_ordered = cluster
        .removal()
        .and_then(|it| it.parse().ok())
        .is_some_and(|at_s: i64| (now_s() - at_s).abs() < ORDER_LASTS_S);
    let Some(record) = stored_record(&cluster, &call.id).filter(|_| is_ordered) else {
        return Ok(());
    };
    match Volume::noted(&call.id)? {
        Some(volume) if rules::is_first(&record) && volume.lineage == record.lineage => {
            volume.delete()?
        }
        Some(_) if rules::is_first(&record) || !record.holds(&cluster.me) => return Ok(()),
        Some(mut volume) => {
            // An attempt that has failed, as on a full disk, is taken up where it has ended.
            if !volume.is_being_released {
                if let Some(place) = directory::set_aside(&volume.directory, now_s())? {
                    log(cluster.tell_history(&directory::whereabouts(&volume.directory, &place)));
                }
                volume.is_being_released = true;
                volume.save()?;
            }
            directory::staged(&volume.path, &first_copy::stage(call), |from| {
                directory::require_room(from, &volume.directory)?;
                directory::copy(from, &volume.directory)
            })?;
            volume.delete()?;
        }
        None => {}
    }
    cluster.set(&format!("{}{RELEASED}", call.id), Some("true"))
}
