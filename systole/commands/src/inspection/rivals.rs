//! Names the units as which Debian, Red Hat and SUSE would start the server of a resource agent.

use super::need::Need;
use ocf_runner::KnownProgram;
use std::{fs, path::Path};

/// The directory in which `systemctl enable` creates its symbolic links.
pub(crate) const LINKS: &str = "/etc/systemd/system";
/// The names of the OCF agent parameters that hold the path of the server's configuration file or directory.
const CONFIGURATION: [&str; 2] = ["config", "config_dir"];
/// The OCF agents, other than those of databases, whose server is configured by a whole directory and not by a single file. That directory
/// should be the same on all nodes.
pub(super) const AGENTS_WITH_CONFIG_DIR: [&str; 2] = ["apache", "nginx"];

/// Returns the units for a resource. A node has only some of the units, and one may be an alias of an earlier one.
pub(super) fn of(need: &Need) -> Vec<String> {
    let configuration = CONFIGURATION.into_iter().find_map(|it| need.parameter(it));
    let usual = KnownProgram::named(need.kind()).packaged_units_for_same_server(configuration);
    let others = need.database().into_iter().flat_map(|it| it.units(need));
    usual.into_iter().map(str::to_owned).chain(others).collect()
}

/// Returns the enabled units whose names `is_meant` accepts. `folder` is the directory in which `systemctl enable` creates its links.
pub(crate) fn enabled(folder: &Path, is_meant: fn(&str) -> bool) -> Vec<String> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let wants = entries(folder).map(|it| it.path());
    let wants = wants.filter(|it| {
        it.extension()
            .is_some_and(|end| end == "wants" || end == "requires")
    });
    let files = wants.flat_map(|it| entries(&it)).map(|it| it.file_name());
    let units = files.filter_map(|it| Some(it.to_str()?.strip_suffix(".service")?.to_owned()));
    let mut found = Vec::from_iter(units.filter(|it| is_meant(it)));
    found.sort();
    found.dedup();
    found
}
