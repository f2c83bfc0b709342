//! Finds and starts the process of the server on this node.

use super::{
    instance::{CONNECTION, Instance},
    settings::Settings,
};
use crate::{
    call::Failure,
    programs::{self, MOMENT, Owner, in_seconds},
    redis::client::Trouble,
    selinux,
};
use process::remains::Process;
use rustix::fs::{Access, MemfdFlags, access, memfd_create};
use std::{
    fs,
    io::{self, Read as _, Seek as _},
    os::unix::{
        fs::{MetadataExt as _, lchown},
        process::CommandExt as _,
    },
    path::Path,
    process::Stdio,
    thread,
    time::Instant,
};

/// What a replica follows while there is no primary. Nothing listens there, and no name has to be looked up.
pub(super) const NOWHERE: [&str; 2] = ["127.0.0.1", "0"];

/// The kernel keeps this many bytes of a program's name.
const NAME_BYTES: usize = 15;
/// How much of the end of the server's log is searched for the reason of a failed start.
const LOG_BYTES: u64 = 16 << 10;

impl Instance {
    /// The process in the pid file, or the one that the agent has last seen, or the one that answers.
    pub(super) fn process(&mut self) -> Option<Process> {
        let settings = &self.settings;
        let in_file = cib::store::read_text(&settings.pid_file).ok();
        let in_file = in_file.and_then(|text| text.trim().parse().ok());
        let known = || self.state.process.filter(|it| it.is_alive());
        let answering = || server(settings, self.client.info(in_seconds(1)).ok()?.pid?);
        let found = in_file.and_then(|pid| server(settings, pid));
        let found = found.or_else(known).or_else(answering)?;
        self.state.process = Some(found);
        Some(found)
    }

    /// Starts the server. A copy may go on loading its data afterwards, because a failover would have to wait for its start.
    pub(super) fn launch(&mut self) -> Result<(), Failure> {
        let relay_options = self.relay_options();
        self.forget_crash();
        let settings = &self.settings;
        let owner = settings.owner.clone()?;
        prepare(settings, &owner)
            .map_err(|error| format!("cannot prepare {}: {error}", settings.folder.display()))?;
        let cannot = |error: io::Error| format!("cannot start Redis: {error}");
        let complaints = memfd_create("complaints", MemfdFlags::CLOEXEC).map_err(io::Error::from);
        let complaints = fs::File::from(complaints.map_err(cannot)?);
        let mut command = owner.command(&settings.program);
        command.arg(&settings.config).args(["--daemonize", "no"]);
        command.arg("--unixsocket").arg(&settings.socket);
        command.arg("--pidfile").arg(&settings.pid_file);
        if self.is_replicated() {
            command.arg("--replicaof").args(NOWHERE);
        }
        command.args(self.log_options()).args(relay_options);
        command.current_dir(&settings.folder).process_group(0);
        command
            .stdout(Stdio::null())
            .stderr(complaints.try_clone().map_err(cannot)?);
        let mut child = owner.spawn(&mut command)?;
        self.state.process = Process::with_id(child.id().cast_signed());
        self.state.save()?;
        let may_load_on = self.is_replicated();
        let patient_until = Instant::now() + CONNECTION;
        while matches!(child.try_wait(), Ok(None)) {
            match self.client.info(in_seconds(1)) {
                Ok(info) if !info.is_loading => return Ok(()),
                Ok(_) if may_load_on && Instant::now() >= patient_until => return Ok(()),
                Err(Trouble::Refused(text)) if text.contains(super::client::NO_LOGIN) => {
                    return Err(format!("{text}: {}", super::client::LOGIN_REMEDY).into());
                }
                _ if Instant::now() >= self.call.after_percent(95) => {
                    return Err("Redis has not loaded its data in time".to_owned().into());
                }
                _ => thread::sleep(2 * MOMENT),
            }
        }
        let reason = complaint(complaints, &self.settings, &owner);
        Err(format!("Redis does not start: {reason}").into())
    }
}

/// The process with this id, unless that is another program by now.
pub(super) fn server(settings: &Settings, pid: i32) -> Option<Process> {
    let program = settings.program.file_name()?;
    let expected = program.as_encoded_bytes().iter().take(NAME_BYTES);
    let name = host::proc::Entry::of(pid).name()?;
    Process::with_id(pid).filter(|_| expected.eq(name.as_bytes()))
}

/// Creates the folder for the socket, which a boot removes.
pub(super) fn create_folder(settings: &Settings, owner: &Owner) -> io::Result<()> {
    let folder = owner.resolve_others_links(&settings.given_folder);
    let is_new = !folder.exists();
    let as_owner = owner.run(|| {
        fs::create_dir_all(&folder)?;
        Ok(access(&folder, Access::WRITE_OK)?)
    });
    // Root must not hand over a folder to which that user could have led the path.
    let above = folder.ancestors().skip(1).find(|it| it.exists());
    if as_owner.is_err() && above.is_some_and(|it| owner.is_shut_out_of(it)) {
        fs::create_dir_all(&folder)?;
        lchown(&folder, Some(owner.uid), Some(owner.gid))?;
    } else {
        as_owner?;
    }
    owner.run(|| {
        if is_new {
            selinux::label_by_policy(&folder);
        }
        Ok(())
    })
}

/// Creates that folder, and removes what would keep the server from starting.
fn prepare(settings: &Settings, owner: &Owner) -> io::Result<()> {
    create_folder(settings, owner)?;
    owner.run(|| {
        let is_empty =
            |file: &&Path| fs::metadata(file).is_ok_and(|it| it.is_file() && it.size() == 0);
        let snapshot = Some(&*settings.snapshot).filter(is_empty);
        // Usually, none of them exists.
        snapshot
            .into_iter()
            .chain([&*settings.pid_file])
            .for_each(|file| _ = fs::remove_file(file));
        Ok(())
    })
}

/// Why a server has ended. It prints a mistake in its configuration, and logs any other reason as a warning.
fn complaint(mut printed: fs::File, settings: &Settings, owner: &Owner) -> String {
    let mut text = String::new();
    // Without it, the log may still say something.
    let _ = printed
        .rewind()
        .and_then(|()| printed.read_to_string(&mut text));
    // The line that it quotes may have a password.
    let lines = text.lines().filter(|line| !line.starts_with(['*', '>']));
    let text = programs::in_one_line(&Vec::from_iter(lines).join(" "));
    if !text.is_empty() {
        return text;
    }
    let Some(log) = settings
        .directives
        .value("logfile")
        .filter(|it| !it.is_empty())
    else {
        return "to see why, give it a logfile".to_owned();
    };
    let (log, mut end) = (settings.data.join(log), Vec::new());
    let _ = owner.run(|| {
        let mut file = fs::File::open(&log)?;
        file.seek(io::SeekFrom::Start(
            file.metadata()?.len().saturating_sub(LOG_BYTES),
        ))?;
        file.read_to_end(&mut end)
    });
    let end = String::from_utf8_lossy(&end);
    let warning = end.lines().rev().find_map(|line| line.split_once(" # "));
    let warning = warning.map(|(_, text)| format!("{}; ", programs::in_one_line(text)));
    format!("{}see {}", warning.unwrap_or_default(), log.display())
}
