//! Recognises the processes of a resource that are not in its control group: a server that an earlier release, Pacemaker or a person has
//! started, and every server on a node without control groups. What is found here may be killed, so a process in doubt is left out.

use host::proc::{self, Entry, TICKS_PER_SECOND};
use ocf_runner::{Action, PidFile};
use process::{MARK_VARIABLE, remains::Process};
use std::{
    collections::BTreeSet,
    fs::{File, Metadata},
    io::Read as _,
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

/// The agents' own default for `HA_RSCTMP`. Pacemaker does not set that variable.
const USUAL_SCRATCH_DIR: &str = "/run/resource-agents";

/// The units in which Pacemaker runs agents.
const PACEMAKER_UNITS: [&str; 2] = ["pacemaker.service", "pacemaker_remote.service"];

/// How much of a pid file or a configuration is read, in bytes.
const TEXT_BYTES: u64 = 1 << 20;

/// By how much a pid file may seem older than its process, in seconds. A script may write the file just before it becomes the server.
const CLOCK_SLACK_S: u64 = 2;

/// What the processes of a resource are known by.
#[derive(Debug)]
pub(super) struct Query {
    resource: String,
    kind: String,
    /// The mark of the operation, if it may have started the server. An init script has no other sign in its environment.
    mark: Option<String>,
    scratch_dir: PathBuf,
    pid_files: Vec<PidFile>,
    /// Whether the pid file is certain to name the resource's own server, and not a daemon that the agent only talks to.
    is_pid_file_known: bool,
}

/// Where systemd has put a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// In the unit of a cluster manager, or in none.
    Cluster,
    LoginSession,
    OtherUnit,
}

impl Query {
    pub(super) fn new(action: &Action, scratch_dir: &Path) -> Self {
        let may_start = super::STARTING.contains(&&*action.operation);
        Self {
            resource: action.resource.clone(),
            kind: action.kind.clone(),
            mark: may_start.then(|| action.mark.clone()),
            scratch_dir: scratch_dir.to_owned(),
            pid_files: PidFile::of(action, scratch_dir),
            is_pid_file_known: PidFile::is_known(action),
        }
    }

    pub(super) fn has_pid_file(&self) -> bool {
        !self.pid_files.is_empty()
    }

    /// Returns the processes that have inherited the environment of the resource's agent. Many servers overwrite theirs.
    pub(super) fn by_environment(&self) -> Vec<Process> {
        let is_trusted = |it: &Entry| match place(it) {
            Place::Cluster => true,
            // Any user can make up an environment.
            Place::LoginSession => it.status().is_some_and(|it| it.uid == 0),
            Place::OtherUnit => false,
        };
        let own = proc::all().filter(|it| self.is_in_environment(it) && is_trusted(it));
        own.filter_map(|it| candidate(it.pid())).collect()
    }

    /// Returns the process that the pid file names.
    pub(super) fn by_pid_file(&self) -> Option<Process> {
        let (text, file) = self.pid_files.iter().find_map(|place| match place {
            PidFile::At(path) => read(path),
            PidFile::Configured(path) => read(&PidFile::named_in(&read(path)?.0)?),
        })?;
        let server = candidate(text.lines().next()?.trim().parse().ok()?)?;
        let entry = Entry::of(server.id());
        // A user who can write the file must not get another user's process killed.
        let is_writers = [0, entry.status()?.uid].contains(&file.uid());
        let age_s = proc::now_ticks().saturating_sub(entry.stat()?.start_time) / TICKS_PER_SECOND;
        let file_age_s = file
            .modified()
            .ok()?
            .elapsed()
            .unwrap_or_default()
            .as_secs();
        let is_id_reused = age_s + CLOCK_SLACK_S < file_age_s;
        let may_be_shared = !self.is_pid_file_known && place(&entry) == Place::OtherUnit;
        (is_writers && !is_id_reused && !may_be_shared).then_some(server)
    }

    fn is_in_environment(&self, process: &Entry) -> bool {
        let get = |name| process.variable(name).and_then(|it| it.into_string().ok());
        let Some(resource) = get("OCF_RESOURCE_INSTANCE") else {
            return self.mark.is_some() && get(MARK_VARIABLE) == self.mark;
        };
        let is_from_monitor = || {
            get("OCF_RESKEY_CRM_meta_interval").is_some_and(|it| it != "0")
                || get("OCF_RESKEY_CRM_meta_name").is_some_and(|it| it == "monitor")
        };
        resource == self.resource
            && get("OCF_RESOURCE_TYPE").is_some_and(|it| it == self.kind)
            && self.scratch_dir
                == Path::new(get("HA_RSCTMP").as_deref().unwrap_or(USUAL_SCRATCH_DIR))
            && !is_from_monitor()
    }
}

/// Returns the descendants of these processes, except those that have moved to another control group, such as a container or a login.
pub(super) fn descendants(ancestors: &BTreeSet<Process>) -> Vec<Process> {
    if ancestors.is_empty() {
        return Vec::new();
    }
    let pids = Vec::from_iter(ancestors.iter().map(|it| it.id()));
    let groups = |pid| Entry::of(pid).text("cgroup");
    let theirs = BTreeSet::from_iter(pids.iter().copied().map(groups));
    let all = proc::descendants(&pids).into_iter();
    let stayed = all.filter(|it| theirs.contains(&groups(it.pid)));
    stayed.filter_map(|it| Process::with_id(it.pid)).collect()
}

/// Returns the process, unless it cannot be a server of this node: it is in another namespace, or this daemon descends from it.
fn candidate(pid: i32) -> Option<Process> {
    let (own, entry) = (Entry::own(), Entry::of(pid));
    let parent = |pid: &i32| Some(Entry::of(*pid).stat()?.parent);
    let is_ancestor = std::iter::successors(Some(own.pid()), parent).any(|it| it == pid);
    let is_here = entry.namespace("pid") == own.namespace("pid");
    let is_program = entry.stat().is_some_and(|it| !it.is_kernel_thread);
    Process::with_id(pid).filter(|_| is_here && is_program && !is_ancestor && pid != 1)
}

fn place(process: &Entry) -> Place {
    let groups = |it: &Entry| it.text("cgroup").unwrap_or_default();
    place_among(&groups(process), &groups(&Entry::own()))
}

/// Takes the file `cgroup` of a process, and that of this daemon.
fn place_among(groups: &str, own: &str) -> Place {
    fn unit(groups: &str) -> Option<&str> {
        let mut names = groups.rsplit(['/', '\n']);
        names.find(|it| it.ends_with(".service") || it.ends_with(".scope"))
    }
    match unit(groups) {
        None => Place::Cluster,
        Some(name) if Some(name) == unit(own) || PACEMAKER_UNITS.contains(&name) => Place::Cluster,
        Some(name) if name.starts_with("session-") => Place::LoginSession,
        Some(_) => Place::OtherUnit,
    }
}

/// Reads the beginning of a regular file. Opening a FIFO in its place does not block.
fn read(path: &Path) -> Option<(String, Metadata)> {
    let mut options = File::options();
    let file = options
        .read(true)
        .custom_flags(nix::libc::O_NONBLOCK)
        .open(path)
        .ok()?;
    let about = file.metadata().ok().filter(Metadata::is_file)?;
    let mut bytes = Vec::new();
    file.take(TEXT_BYTES).read_to_end(&mut bytes).ok()?;
    Some((String::from_utf8_lossy_owned(bytes), about))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        fs,
        process::{Child, Command},
        time::{Duration, SystemTime},
    };

    struct Server(Child);

    impl Server {
        fn start(environment: &[(&str, &str)]) -> Self {
            let mut command = Command::new("sleep");
            command.env("IS_LOADED", "yes");
            let server = Self(
                command
                    .arg("600")
                    .envs(environment.iter().copied())
                    .spawn()
                    .unwrap(),
            );
            // The environment cannot be read until the program has been loaded.
            assert!(Entry::of(server.process().id()).has_variable("IS_LOADED", "yes"));
            server
        }

        fn process(&self) -> Process {
            Process::with_id(self.0.id().cast_signed()).unwrap()
        }
    }

    impl Drop for Server {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    fn query(dir: &Path) -> Query {
        let action = Action {
            resource: "web".to_owned(),
            kind: "Mine".to_owned(),
            parameters: [("pidfile".into(), dir.join("pid").display().to_string())].into(),
            ..Action::default()
        };
        Query::new(&action, dir)
    }

    #[test]
    fn the_environment_must_be_of_this_resource_on_this_node_and_of_no_monitor() {
        let dir = tempfile::tempdir().unwrap();
        let own = [
            ("OCF_RESOURCE_INSTANCE", "web"),
            ("OCF_RESOURCE_TYPE", "Mine"),
            ("HA_RSCTMP", dir.path().to_str().unwrap()),
        ];
        let _others = [
            ("OCF_RESOURCE_INSTANCE", "web2"),
            ("OCF_RESOURCE_TYPE", "Other"),
            ("HA_RSCTMP", "/another/node"),
            ("OCF_RESKEY_CRM_meta_interval", "10000"),
        ]
        .map(|change| Server::start(&[&own[..], &[change]].concat()));
        let server = Server::start(&own);
        assert_eq!(query(dir.path()).by_environment(), [server.process()]);
    }

    #[test]
    fn a_pid_file_names_neither_a_later_process_nor_this_daemon() {
        let dir = tempfile::tempdir().unwrap();
        let (file, query) = (dir.path().join("pid"), query(dir.path()));
        let server = Server::start(&[]);
        fs::write(&file, format!("{}\n/data\n", server.process().id())).unwrap();
        assert_eq!(query.by_pid_file(), Some(server.process()));
        let long_ago = SystemTime::now() - Duration::from_secs(3_600);
        File::open(&file).unwrap().set_modified(long_ago).unwrap();
        assert_eq!(query.by_pid_file(), None);
        for pid in [1, std::process::id()] {
            fs::write(&file, pid.to_string()).unwrap();
            assert_eq!(query.by_pid_file(), None);
        }
    }

    #[test]
    fn a_unit_of_its_own_is_not_the_clusters() {
        let of = |group: &str| {
            place_among(
                &format!("0::{group}\n"),
                "0::/system.slice/systole.service\n",
            )
        };
        assert_eq!(
            of("/system.slice/systole.service/web@nginx@ab.resource"),
            Place::Cluster
        );
        assert_eq!(of("/system.slice/pacemaker.service"), Place::Cluster);
        assert_eq!(
            of("/user.slice/user-0.slice/session-c1.scope"),
            Place::LoginSession
        );
        assert_eq!(of("/machine.slice/libpod-conmon-1.scope"), Place::OtherUnit);
        assert_eq!(of("/system.slice/haproxy.service"), Place::OtherUnit);
    }
}
