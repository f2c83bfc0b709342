//! Finds, starts and ends the server's process.

use super::{
    directory::{Directory, RELAY_LOG, SOURCE_FILE},
    options::Options,
    rules::durability,
    settings::{Settings, option},
    sql::Session,
};
use crate::{
    programs::{self, Mishap, in_seconds},
    selinux,
};
use host::proc::Entry;
use nix::libc;
use process::remains::Process;
use ring::rand::{SystemRandom, generate};
use rustix::process::Signal;
use std::{
    fs,
    io::{Read as _, Seek as _, SeekFrom},
    net::IpAddr,
    os::unix::fs::{OpenOptionsExt as _, fchown},
    path::{Path, PathBuf},
    process::Stdio,
    time::Instant,
};

/// The options that override the option files, besides those of [`durability::list`].
const FIXED: &[&str] = &[
    // A server starts as a replica of nobody. `read_only` does not bind administrators, but the second option does.
    "--read-only",
    "--transaction-read-only",
    "--skip-slave-start",
    "--event-scheduler=OFF",
    "--init-file=/dev/null",
    "--skip-networking=0",
    // A running server does not show these two. They switch all syncs off, and decide unfinished commits without the binary log.
    "--skip-debug-no-sync",
    "--tc-heuristic-recover=OFF",
    // A probe of the port counts as an error, and a host with too many errors is locked out, with its replica.
    "--max-connect-errors=4294967295",
    "--rpl-semi-sync-master-enabled=0",
    "--rpl-semi-sync-slave-enabled=0",
    "--rpl-semi-sync-slave-kill-conn-timeout=1",
    // The relay log must be quick to search after a crash.
    "--max-relay-log-size=16M",
    // A replica that reconnects by itself after a silence can hang the primary. The agent reconnects it instead.
    "--slave-net-timeout=31536000",
];

/// A server that runs on the data directory.
#[derive(Clone, Debug)]
pub(super) struct Server {
    pub(super) process: Process,
    /// The options on its command line.
    arguments: Options,
}

impl Server {
    /// Finds the server by the process that the agent has started, or else by its lock on the data directory.
    pub(super) fn find(settings: &Settings, started: Option<Process>) -> Option<Self> {
        let process = started
            .filter(|it| it.is_alive())
            .or_else(|| lock_holder(settings))?;
        let line = Entry::of(process.id())
            .text("cmdline")
            .unwrap_or_default()
            .replace('\0', " ");
        Some(Self {
            process,
            arguments: Options::parse(&line),
        })
    }

    /// Whether the server has the agent's options. Any other one was started by its package or by a person.
    pub(super) fn is_agents(&self) -> bool {
        self.arguments.value("relay-log") == Some(RELAY_LOG)
    }

    pub(super) fn port(&self) -> Option<u16> {
        self.arguments.value("port")?.parse().ok()
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.arguments.value("socket").unwrap_or_default().into()
    }

    pub(super) fn session(&self, settings: &Settings, until: Instant) -> Result<Session, Mishap> {
        let password = settings.admin_password.as_deref();
        Session::local(&self.socket(), &settings.admin_user, password, until)
    }

    /// Asks for a clean shutdown, and returns whether it has ended in time.
    pub(super) fn shut_down(&self, until: Instant) -> bool {
        self.signal(Signal::TERM, until)
    }

    pub(super) fn kill(&self, until: Instant) -> Result<(), String> {
        let pid = self.process.id();
        // Most waits for a disk end in a moment. A process that the kernel holds for longer runs none of its own code again.
        let is_over = || !self.process.is_alive() || programs::is_doomed(pid);
        match self.signal(Signal::KILL, until.min(in_seconds(3))) || programs::wait(until, is_over)
        {
            true => Ok(()),
            false => Err(format!("MariaDB's process {pid} has survived SIGKILL")),
        }
    }

    fn signal(&self, signal: Signal, until: Instant) -> bool {
        if self.process.is_alive() {
            programs::signal(self.process.id(), signal);
        }
        programs::wait(until, || !self.process.is_alive())
    }
}

/// Every server locks Aria's control file, however it was started.
fn lock_holder(settings: &Settings) -> Option<Process> {
    let holder = settings.owner.run(|| {
        let mut options = fs::OpenOptions::new();
        let options = options.read(true).custom_flags(libc::O_NONBLOCK);
        let file = options.open(settings.datadir.join("aria_log_control"))?;
        Ok(programs::lock_holder(&file))
    });
    let pid = holder.ok()??;
    // The server's user could have linked that file to one that another user's process locks.
    let is_owners = Entry::of(pid).owner()? == settings.owner.uid;
    Process::with_id(pid).filter(|_| is_owners && !programs::is_doomed(pid))
}

/// Returns a `server_id` that no server has had before, as far as chance allows.
pub(super) fn new_id() -> Result<u32, String> {
    let random = generate::<[u8; 4]>(&SystemRandom::new());
    let bytes = random
        .map_err(|_| "the kernel gives no random numbers")?
        .expose();
    // People number their servers from 1.
    Ok(u32::from_le_bytes(bytes) | 1 << 31)
}

/// Starts the server of the node `me`, and does not wait for it. If it `truncates`, it drops the commits that it had not finished.
pub(super) fn launch(settings: &Settings, me: &str, truncates: bool) -> Result<Process, String> {
    let options = Options::read(settings)?;
    let socket = settings.socket(&options);
    let pid_file = options
        .value("pid-file")
        .map(|it| settings.datadir.join(it));
    let files = [Some(&socket), pid_file.as_ref()];
    // The packaged unit would create these folders, which vanish at a boot.
    for folder in files
        .iter()
        .flatten()
        .filter_map(|it| it.parent())
        .filter(|it| !it.exists())
    {
        Directory::at(settings, folder).create(0o755)?;
    }
    let mut command = settings.command(&settings.program()?);
    command.args([
        option("datadir", &settings.datadir),
        option("socket", &socket),
    ]);
    let durability = durability::list(settings.accepts_loss, None);
    command
        .args(FIXED)
        .args(durability.iter().filter_map(|it| it.option(&options)));
    command.args([
        format!("--port={}", settings.port(&options)),
        format!("--server-id={}", new_id()?),
        format!("--report-host={me}"),
        format!("--master-info-file={SOURCE_FILE}"),
        format!("--relay-log={RELAY_LOG}"),
        format!("--relay-log-index={RELAY_LOG}.index"),
        format!(
            "--init-rpl-role={}",
            if truncates { "SLAVE" } else { "MASTER" }
        ),
    ]);
    // With any other spelling, existing copies have this log, and would lose their position with another.
    if !options.has_plainly("log-bin") {
        command.arg("--log-bin=systole-bin");
    }
    if options.value("bind-address").is_some_and(is_loopback) {
        command.arg("--bind-address=*");
    }
    let log = settings.log(&options);
    let messages = open_log(settings, &log)?;
    // With the file's name, the server opens it anew after a rotation. If it could not open the file, it would lose all messages.
    let append = || fs::OpenOptions::new().append(true).open(&log);
    match settings.owner.run(append) {
        Ok(_) => command.arg(option("log-error", &log)),
        Err(_) => command.arg("--skip-log-error"),
    };
    command.stdout(Stdio::null()).stderr(messages);
    let child = settings
        .owner
        .spawn(programs::in_own_session(&mut command))?;
    Process::with_id(child.id().cast_signed()).ok_or_else(|| why_ended(settings))
}

/// Debian's package listens only on loopback, where neither clients nor replicas would reach the server.
fn is_loopback(addresses: &str) -> bool {
    let is_local =
        |it: &str| it == "localhost" || it.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    addresses.split(',').all(is_local)
}

fn open_log(settings: &Settings, log: &Path) -> Result<fs::File, String> {
    let (mut opened, owner) = (None, &settings.owner);
    Directory::at(settings, log).change("open", || {
        let mut options = fs::OpenOptions::new();
        let options = options.append(true).create(true).mode(0o640);
        let file = options.custom_flags(libc::O_NOFOLLOW).open(log)?;
        if file.metadata()?.len() == 0 {
            // Only root can do this, and only root needs to.
            let _ = fchown(&file, Some(owner.uid), Some(owner.gid));
        }
        if log == settings.beside("log") {
            // At every start, because `restorecon` gives this file the label of its directory.
            selinux::label_like(log, &settings.datadir);
        }
        opened = Some(file);
        Ok(())
    })?;
    opened.ok_or_else(|| format!("cannot open {}", log.display()))
}

/// Creates the system tables of a new database.
pub(super) fn install(settings: &Settings, until: Instant) -> Result<(), String> {
    Directory::of(settings).create(0o700)?;
    let mut command =
        settings.command(&settings.tool(&["mariadb-install-db", "mysql_install_db"])?);
    command.arg(option("datadir", &settings.datadir));
    // Without `--force`, the script fails if it cannot look up the host's name.
    command.args([
        "--skip-test-db",
        "--skip-name-resolve",
        "--skip-log-bin",
        "--force",
    ]);
    let cannot = |why| format!("cannot create a database: {}", String::from(why));
    settings.owner.output(&mut command, until).map_err(cannot)?;
    Directory::of(settings).sync()
}

/// Says that the server has ended, with the first error that it has logged since its start.
pub(super) fn why_ended(settings: &Settings) -> String {
    let log = settings.log(&Options::read(settings).unwrap_or_default());
    let tail = settings.owner.run(|| {
        let mut options = fs::OpenOptions::new();
        let mut file = options
            .read(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(&log)?;
        let (start, mut bytes) = (file.metadata()?.len().saturating_sub(8_192), Vec::new());
        file.seek(SeekFrom::Start(start))?;
        file.read_to_end(&mut bytes).map(|_| bytes)
    });
    let tail = String::from_utf8_lossy(&tail.unwrap_or_default()).into_owned();
    let since_start = tail
        .rsplit("[Note] Starting MariaDB")
        .next()
        .unwrap_or_default();
    let errors = since_start
        .lines()
        .filter(|_| !since_start.contains("ready for connections"));
    let error = errors.filter_map(|line| line.split_once("[ERROR] ")).next();
    let error = error.map(|(_, text)| format!(" with the error \"{text}\""));
    format!(
        "MariaDB has ended{}; see {}",
        error.unwrap_or_default(),
        log.display()
    )
}

/// Shuts down a server that the agent has not started. It is never killed, because its settings may not make its commits durable.
pub(super) fn end_packaged(server: &Server) -> Result<(), String> {
    match server.shut_down(in_seconds(PACKAGED_SHUTDOWN_S)) {
        true => Ok(()),
        false => Err(format!(
            "the server with the process id {}, which the cluster has not started, is still shutting down",
            server.process.id()
        )),
    }
}

/// How long one attempt waits for such a server.
const PACKAGED_SHUTDOWN_S: u64 = 10;
