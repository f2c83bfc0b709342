//! Names the control groups of resources, and reads them. They lie below the daemon's own group in version 2 of cgroups(7), and have no
//! controllers. `systole agent enter` creates one whenever it is needed, so an empty group may be removed at any time.

use crate::threads;
use host::proc::{self, Entry};
use ocf_runner::Action;
use ring::digest::{SHA256, digest};
use rustix::fs::{Access, access};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Where version 2 is mounted: beside version 1, or alone.
const MOUNTS: [&str; 2] = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"];

/// The file that lists the processes of a group, and takes new ones.
const PROCESSES: &str = "cgroup.procs";

/// Keeps a name apart from the kernel's files and from systemd's units.
const ENDING: &str = ".resource";

/// The daemon's own group.
#[derive(Debug)]
pub(super) struct ControlGroups {
    mount: &'static str,
    /// Its path within the hierarchy, without a final slash.
    own: String,
}

/// The group of one resource, which need not exist.
#[derive(Clone, Debug)]
pub(super) struct ControlGroup {
    /// Its path within the hierarchy.
    path: String,
    folder: PathBuf,
}

impl ControlGroups {
    /// Returns `None` if the daemon cannot create groups. Removes the empty groups of resources, which a lab's nodes leave when they end.
    pub(super) fn below_own() -> Option<Self> {
        let text = Entry::own().text("cgroup")?;
        let own = text.lines().find_map(|line| line.strip_prefix("0::"))?;
        let own = own.trim_end_matches('/').to_owned();
        let folder = |mount: &str| PathBuf::from(format!("{mount}{own}"));
        let is_usable = |folder: PathBuf| {
            let places = [
                folder.join("cgroup.subtree_control"),
                folder.join(PROCESSES),
                folder,
            ];
            places.iter().all(|it| access(it, Access::WRITE_OK).is_ok())
        };
        let mount = MOUNTS.into_iter().find(|it| is_usable(folder(it)))?;
        let below = fs::read_dir(folder(mount)).ok()?;
        drop(threads::PROCESSES.run(move || {
            let groups = below.flatten().map(|it| it.path());
            for group in groups.filter(|it| it.to_string_lossy().ends_with(ENDING)) {
                let _ = fs::remove_dir(group);
            }
        }));
        Some(Self { mount, own })
    }

    pub(super) fn group(&self, name: &str) -> ControlGroup {
        let path = format!("{}/{name}", self.own);
        let folder = format!("{}{path}", self.mount).into();
        ControlGroup { path, folder }
    }
}

impl ControlGroup {
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the ids of its processes, and of those in groups that they have made below it. A process of another namespace has no id here.
    pub(super) fn processes(&self) -> Vec<i32> {
        let mut all = proc::in_control_group(&self.path);
        all.retain(|pid| *pid > 0);
        all
    }

    /// Kills all its processes at once, also one that forks faster than it can be listed. Linux before 5.14 cannot do that.
    pub(super) fn kill(&self) {
        let _ = fs::write(self.folder.join("cgroup.kill"), "1");
    }

    /// Moves a process to the daemon's own group.
    pub(super) fn release(&self, pid: i32) {
        // The process may have ended. One that stays is spared again at the next look.
        let _ = fs::write(self.folder.with_file_name(PROCESSES), pid.to_string());
    }
}

/// Returns the name of the group of an action's resource. The instances of an anonymous clone swap their numbers, so they have one name.
/// A resource that has replaced one with another agent does not inherit its processes.
pub(super) fn name(action: &Action, node_tag: &str) -> String {
    let is_unique = action.parameters.get("CRM_meta_globally_unique");
    let resource = match is_unique.map(String::as_str) {
        Some("false") => scheduler::base_name(&action.resource),
        _ => &action.resource,
    };
    format!("{resource}@{}@{node_tag}{ENDING}", action.kind).replace('/', "_")
}

/// Returns what tells this node's groups from those of other nodes on the same kernel. Those nodes differ in their namespace of processes
/// or in their directories, but two of them may have the same `life`.
pub(super) fn node_tag(life: &str, scratch_dir: &Path) -> String {
    let namespace = Entry::own().namespace("pid").unwrap_or_default();
    let identity = format!("{life} {namespace} {}", scratch_dir.display());
    let hash = digest(&SHA256, identity.as_bytes());
    hash.as_ref()
        .iter()
        .take(6)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_instances_of_an_anonymous_clone_share_a_group() {
        let of = |unique: &str| {
            let action = Action {
                resource: "web:1".to_owned(),
                kind: "nginx".to_owned(),
                parameters: [("CRM_meta_globally_unique".into(), unique.into())].into(),
                ..Action::default()
            };
            name(&action, "ab")
        };
        assert_eq!(of("false"), "web@nginx@ab.resource");
        assert_eq!(of("true"), "web:1@nginx@ab.resource");
    }

    #[test]
    fn two_nodes_with_one_life_have_different_groups() {
        let tag = |dir: &str| node_tag("boot", Path::new(dir));
        assert_ne!(tag("/alpha"), tag("/beta"));
        assert_eq!(tag("/alpha"), tag("/alpha"));
    }
}
