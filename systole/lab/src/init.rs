//! The first process of a node. It reaps orphans, keeps the node's service running, and runs commands from outside. When it ends,
//! the kernel ends every process of the node.

use crate::{
    environment::Inside,
    error::{LabError, While, said},
    exec::{self, ExecAnswer, ExecAsk},
    hetzner, isolate,
    layout::Layout,
    loopback, ssh, wire,
};
use rustix::{
    io::Errno,
    net::{RecvFlags, recv},
    process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, kill_process_group, wait},
};
use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io,
    os::unix::{
        net::{UnixListener, UnixStream},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    thread,
    time::Duration,
};

/// Socket for commands from outside, in the node's `run`.
const SOCKET: &str = "lab-init.sock";
/// Delay before a failed service is restarted.
const RESTART: Duration = Duration::from_millis(500);
/// Interval between checks whether the service should run or a caller has hung up.
const POLL: Duration = Duration::from_millis(20);

/// The file that defines the service, one word per line. If it does not exist, there is no service.
pub(crate) fn service_file(node_dir: &Path) -> PathBuf {
    node_dir.join("etc/service")
}

#[derive(Clone)]
struct Init {
    /// The node's own folder.
    own: PathBuf,
    /// Channels for the exit codes of processes, by process id. Locked while a process is started, so that its end cannot be
    /// missed.
    waiting: Arc<Mutex<BTreeMap<u32, mpsc::Sender<i32>>>>,
}

/// Runs as process 1 of a node, with the simulated web service of a provider if the node is `rented`, and with an ssh server if
/// `ssh`. A lab without namespaces is named as `on_loopback`. Returns only if it could not start.
pub(crate) fn run(
    node: &str,
    on_loopback: Option<&Layout>,
    rented: bool,
    ssh: bool,
) -> Result<(), LabError> {
    let (inside, run) = match on_loopback {
        Some(layout) => {
            loopback::adopt_orphans()?;
            (Inside::of(layout, node), layout.run(node))
        }
        None => {
            isolate::mount_proc()?;
            (Inside::mounted(), PathBuf::from("/run"))
        }
    };
    let socket = run.join(SOCKET);
    // Others take the file as the sign that the node has booted, so it gets its name only once it accepts connections.
    let unready = socket.with_extension("new");
    let listener = UnixListener::bind(&unready)
        .and_then(|listener| fs::rename(&unready, &socket).map(|()| listener))
        .during(|| format!("listen at {}", socket.display()))?;
    if rented {
        thread::spawn(hetzner::serve);
    }
    enable_service(&inside);
    let init = Init {
        own: inside.own.into(),
        waiting: Arc::default(),
    };
    let reaper = init.clone();
    thread::spawn(move || reaper.reap_for_ever());
    let keeper = init.clone();
    thread::spawn(move || keeper.keep_service());
    if ssh {
        let keeper = init.clone();
        thread::spawn(move || keeper.keep_ssh());
    }
    for stream in listener.incoming() {
        match stream {
            Ok(stream) => {
                let init = init.clone();
                thread::spawn(move || init.client(stream));
            }
            Err(e) => {
                eprintln!("init: {e}");
                thread::sleep(POLL);
            }
        }
    }
    Ok(())
}

impl Init {
    fn waiting(&self) -> MutexGuard<'_, BTreeMap<u32, mpsc::Sender<i32>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reaps every process that ends, and passes the exit code to whoever waits for it.
    fn reap_for_ever(&self) {
        loop {
            match wait(WaitOptions::empty()) {
                Ok(Some((pid, status))) => {
                    let waiting = self
                        .waiting()
                        .remove(&pid.as_raw_nonzero().get().unsigned_abs());
                    if let Some(waiting) = waiting {
                        let _ = waiting.send(exit_code(status));
                    }
                }
                Err(Errno::INTR) | Ok(None) => {}
                // There are no children yet.
                Err(_) => thread::sleep(POLL / 10),
            }
        }
    }

    /// Starts a process that [`Init::reap_for_ever`] will reap.
    fn start(&self, command: &mut Command) -> io::Result<(u32, mpsc::Receiver<i32>)> {
        let (ended, end) = mpsc::channel();
        let mut waiting = self.waiting();
        let pid = command.process_group(0).spawn()?.id();
        waiting.insert(pid, ended);
        Ok((pid, end))
    }

    /// Starts the service when it is wanted, and restarts it if it fails, as a service manager does.
    fn keep_service(&self) {
        loop {
            match service_words(&self.own) {
                Some(words) => {
                    let code = self.run_service(&words, "systole.log");
                    eprintln!(
                        "init: the service '{}' ended with exit code {code}",
                        words.join(" ")
                    );
                    if code == 0 {
                        let _ = fs::remove_file(service_file(&self.own));
                    }
                    thread::sleep(RESTART);
                }
                None => thread::sleep(POLL),
            }
        }
    }

    fn keep_ssh(&self) {
        loop {
            let code = self.run_service(&ssh::server(), "sshd.log");
            eprintln!("init: sshd ended with exit code {code}");
            thread::sleep(RESTART);
        }
    }

    /// Runs a service until it ends, and appends its output to this log of the node.
    fn run_service(&self, words: &[String], log: &str) -> i32 {
        let Some((program, args)) = words.split_first() else {
            return 0;
        };
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::null());
        match service_log(&self.own, log).and_then(|log| Ok((log.try_clone()?, log))) {
            Ok((out, err)) => command.stdout(out).stderr(err),
            Err(_) => command.stdout(Stdio::null()).stderr(Stdio::null()),
        };
        match self.start(&mut command) {
            Ok((_, end)) => end.recv().unwrap_or(1),
            Err(e) => {
                eprintln!("init: {program}: {e}");
                127
            }
        }
    }

    /// Runs one command with the caller's own input and outputs.
    fn client(&self, mut stream: UnixStream) {
        let answer = match self.execute(&stream) {
            Ok(code) => ExecAnswer { code, error: None },
            Err(e) => ExecAnswer {
                code: 127,
                error: Some(e.to_string()),
            },
        };
        let _ = wire::send_line(&mut stream, &answer);
    }

    fn execute(&self, stream: &UnixStream) -> io::Result<i32> {
        let (ask, [input, out, err]) = exec::receive::<ExecAsk>(stream)?;
        let mut words = ask.words.iter();
        let program = words.next().ok_or(io::ErrorKind::InvalidInput)?;
        let mut command = Command::new(program);
        command
            .args(words)
            .envs(ask.environment.iter().map(|(k, v)| (k, v)));
        command.stdin(input).stdout(out).stderr(err);
        let (pid, end) = self
            .start(&mut command)
            .map_err(|e| io::Error::new(e.kind(), format!("{program}: {e}")))?;
        // Closes our copies of the caller's descriptors; now only the command has them.
        drop(command);
        loop {
            match end.recv_timeout(POLL * 5) {
                Ok(code) => return Ok(code),
                Err(mpsc::RecvTimeoutError::Timeout) if gone(stream) => {
                    if let Some(group) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
                        let _ = kill_process_group(group, Signal::KILL);
                    }
                    return Ok(137);
                }
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    return Err(io::ErrorKind::BrokenPipe.into());
                }
            }
        }
    }
}

/// Returns whether the caller has hung up.
fn gone(stream: &UnixStream) -> bool {
    let mut byte = [0_u8; 1];
    let peeked = recv(
        stream,
        byte.as_mut_slice(),
        RecvFlags::PEEK | RecvFlags::DONTWAIT,
    );
    matches!(peeked, Ok((_, 0)))
}

fn exit_code(status: WaitStatus) -> i32 {
    let killed = status.terminating_signal().map(|signal| 128 + signal);
    status.exit_status().or(killed).unwrap_or(1)
}

/// Lets a node that is a cluster member start its daemons at boot, like a machine with the unit enabled.
fn enable_service(inside: &Inside) {
    let own = Path::new(&inside.own);
    let file = service_file(own);
    if own.join("etc/systole.toml").exists()
        && !file.exists()
        && let Err(e) = fs::write(&file, inside.service())
    {
        eprintln!("init: {}: {e}", file.display());
    }
}

fn service_words(own: &Path) -> Option<Vec<String>> {
    let text = fs::read_to_string(service_file(own)).ok()?;
    // The file is empty for a moment while it is being written.
    (!text.is_empty()).then(|| text.lines().map(str::to_owned).collect())
}

fn service_log(own: &Path, name: &str) -> io::Result<File> {
    OpenOptions::new()
        .append(true)
        .create(true)
        .open(own.join("log").join(name))
}

/// Kills the processes of this node that run one of our programs, either under its own name or as the first word after `systole`.
pub(crate) fn crash_program(name: &str) -> Result<(), LabError> {
    let mut killed = 0;
    for process in host::proc::all() {
        let Some(pid) = Pid::from_raw(process.pid()).filter(|_| runs(&process, name)) else {
            continue;
        };
        kill_process(pid, Signal::KILL)
            .during(|| format!("kill {name} (process {})", pid.as_raw_nonzero()))?;
        killed += 1;
    }
    if killed == 0 {
        said(format!("{name} is not running on this node"))
    } else {
        Ok(())
    }
}

fn runs(process: &host::proc::Entry, name: &str) -> bool {
    let words = process.arguments();
    let program = words.first().and_then(|it| Path::new(it).file_name());
    let program = program.unwrap_or_default();
    program == name || (program == "systole" && words.get(1).is_some_and(|it| it == name))
}
