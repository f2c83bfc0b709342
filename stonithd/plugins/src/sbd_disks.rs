//! The disks of a `fence_sbd` device that names none. Agents since 4.17 would take them from their environment, and older ones only
//! from the parameter, which suits all of them.

use crate::{THREADS, fault::Fault};
use sbd::{
    daemon::Daemon,
    settings::{AGENT_PARAMETER, Settings, disks_parameter},
};
use std::{path::Path, time::Duration};
use stonithd_core::Call;
use tokio::time::timeout;

/// Returns the call with the disks of this node's sbd, if it is for such a device.
///
/// # Errors
/// They cannot be found out in time: a process that waits for its disk may block whoever looks at it.
pub(crate) async fn add(call: &Call) -> Result<Call, Fault> {
    let mut call = call.clone();
    let named = call.parameters.get(AGENT_PARAMETER);
    if disks_parameter(&call.kind) != Some(AGENT_PARAMETER)
        || named.is_some_and(|disks| !disks.trim().is_empty())
    {
        return Ok(call);
    }
    let found = THREADS.run(|| {
        let watched = Daemon::find().map(|daemon| daemon.disks());
        choose(Path::new("/"), watched.unwrap_or_default())
    });
    let Ok(Ok(disks)) = timeout(Duration::from_millis(call.timeout_ms), found).await else {
        return Err(Fault::passing(format!(
            "cannot find out which disks sbd watches: name them in the parameter '{AGENT_PARAMETER}'"
        )));
    };
    if !disks.is_empty() {
        call.parameters
            .insert(AGENT_PARAMETER.to_owned(), disks.join(","));
    }
    Ok(call)
}

/// Returns the disks in the settings, unless those were changed after the daemon had started: nobody reads the new disks yet.
fn choose(root: &Path, watched: Vec<String>) -> Vec<String> {
    let configured = Settings::installed(root).disks();
    match watched.iter().all(|disk| configured.contains(disk)) {
        true => configured,
        false => watched,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_settings_count_unless_the_daemon_watches_other_disks() {
        let root = tempfile::TempDir::new().unwrap();
        let disks = |watched: &[&str]| {
            let watched = watched.iter().map(|disk| (*disk).to_owned());
            choose(root.path(), watched.collect()).join(",")
        };
        assert_eq!(disks(&[]), "");
        for (file, disk) in sbd::settings::FILES.into_iter().zip(["/dev/a", "/dev/b"]) {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, format!("SBD_DEVICE=\"{disk};/dev/c\"")).unwrap();
            assert_eq!(disks(&[]), format!("{disk},/dev/c"));
        }
        assert_eq!(disks(&["/dev/c"]), "/dev/b,/dev/c");
        assert_eq!(disks(&["/dev/old"]), "/dev/old");
    }
}
