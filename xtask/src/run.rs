//! Runs other programs with a deadline and captures their output.

use crate::interrupt::{self, Group};
use serde_json::Value;
use std::{
    fmt,
    io::{self, BufRead, BufReader, Read},
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{LazyLock, mpsc},
    thread,
    time::{Duration, Instant},
};

/// Result of a program.
pub struct Outcome {
    /// Whether it ended by itself with exit code 0.
    pub ok: bool,
    /// Standard output and error, in the order in which the lines arrived.
    pub output: String,
}

/// How a program has ended.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Ending {
    Exit(i32),
    Signal(i32),
    TimedOut,
    NotRun,
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exit(code) => write!(f, "ended with exit code {code}"),
            Self::Signal(signal) => write!(f, "was killed by {}", interrupt::signal_name(*signal)),
            Self::TimedOut => f.write_str("timed out and was killed"),
            Self::NotRun => f.write_str("could not be run"),
        }
    }
}

/// Which lines of a program are shown while it is running.
#[derive(Clone, Copy)]
pub enum Show {
    /// All lines.
    Everything,
    /// Nothing, or everything if it fails.
    OnlyFailure,
    /// Nothing, even if it fails, because that is a valid answer.
    Nothing,
}

/// Returns the workspace's folder.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().unwrap_or(here).to_path_buf()
}

/// Returns cargo's folder for build results. Nothing can be built or found without it, so the program ends if cargo does not name it.
pub fn target() -> PathBuf {
    static TARGET: LazyLock<PathBuf> = LazyLock::new(|| {
        ask_for_target().unwrap_or_else(|error| {
            eprintln!("xtask: cannot find cargo's folder for build results: {error}");
            std::process::exit(1)
        })
    });
    TARGET.clone()
}

fn ask_for_target() -> io::Result<PathBuf> {
    let mut metadata = cargo(&["metadata", "--no-deps", "--format-version=1"]);
    let ended = metadata
        .current_dir(root())
        .stderr(Stdio::inherit())
        .output()?;
    let mut answer: Value = serde_json::from_slice(&ended.stdout)?;
    Ok(serde_json::from_value(answer["target_directory"].take())?)
}

/// Returns a cargo command.
pub fn cargo(args: &[&str]) -> Command {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(args).env("CARGO_TERM_COLOR", "never");
    // `cargo run` has described this program's own package in these. The build script of ring watches them, so half of the
    // workspace would be rebuilt whenever cargo is called from somewhere else.
    for (name, _) in std::env::vars_os() {
        let begins = |prefix: &str| name.as_encoded_bytes().starts_with(prefix.as_bytes());
        if begins("CARGO_PKG_") || begins("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// Runs a program until it ends. At the deadline its process group is killed.
pub fn run(command: &mut Command, show: Show, deadline: Duration) -> Outcome {
    println!("$ {}", in_words(command));
    let started = Instant::now();
    let outcome = start(command, show, deadline);
    if !outcome.ok && matches!(show, Show::OnlyFailure) {
        print!("{}", outcome.output);
    }
    println!("  {:.1} s", started.elapsed().as_secs_f64());
    outcome
}

/// Like [`run`], but prints nothing at all.
pub fn quietly(command: &mut Command, deadline: Duration) -> Outcome {
    start(command, Show::Nothing, deadline)
}

/// Runs a program that ends by itself, and returns its standard output without the last line break. An error has its message.
pub(crate) fn output(command: &mut Command) -> io::Result<String> {
    let ended = spawn(command).and_then(|(child, _group)| child.wait_with_output());
    let reason = match ended {
        Ok(ended) if ended.status.success() => {
            return Ok(String::from_utf8_lossy(&ended.stdout).trim_end().to_owned());
        }
        Ok(ended) => format!(
            "{}: {}",
            ended.status,
            String::from_utf8_lossy(&ended.stderr).trim()
        ),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!(
        "`{}`: {reason}",
        in_words(command)
    )))
}

fn start(command: &mut Command, show: Show, deadline: Duration) -> Outcome {
    let (ending, output) = until_end(command, show, deadline);
    let ok = ending == Ending::Exit(0);
    Outcome { ok, output }
}

/// Runs a program, and returns how it has ended and its output.
pub(crate) fn until_end(command: &mut Command, show: Show, deadline: Duration) -> (Ending, String) {
    match spawn(command) {
        Ok((child, group)) => watch(child, &group, show, Instant::now() + deadline),
        Err(e) => (Ending::NotRun, format!("cannot start {command:?}: {e}\n")),
    }
}

fn spawn(command: &mut Command) -> io::Result<(Child, Group)> {
    command.stdin(Stdio::null());
    Group::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()))
}

fn in_words(command: &Command) -> String {
    let name = Path::new(command.get_program())
        .file_name()
        .unwrap_or_default();
    let args = command.get_args().map(|a| a.to_string_lossy());
    let words: Vec<_> = std::iter::once(name.to_string_lossy())
        .chain(args)
        .collect();
    words.join(" ")
}

fn watch(mut child: Child, group: &Group, show: Show, deadline: Instant) -> (Ending, String) {
    let (lines, incoming) = mpsc::channel();
    if let Some(out) = child.stdout.take() {
        read_lines(out, lines.clone());
    }
    if let Some(err) = child.stderr.take() {
        read_lines(err, lines);
    }
    let mut output = String::new();
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        match incoming.recv_timeout(left) {
            Ok(line) => {
                if matches!(show, Show::Everything) {
                    println!("  {line}");
                }
                output.push_str(&line);
                output.push('\n');
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => break,
            Err(mpsc::RecvTimeoutError::Timeout) => {
                group.kill();
                output.push_str("xtask: timed out and was killed\n");
                let _ = child.wait();
                return (Ending::TimedOut, output);
            }
        }
    }
    let ending = child.wait().ok().and_then(|status| {
        let signal = status.signal().map(Ending::Signal);
        status.code().map(Ending::Exit).or(signal)
    });
    (ending.unwrap_or(Ending::NotRun), output)
}

fn read_lines(from: impl Read + Send + 'static, to: mpsc::Sender<String>) {
    thread::spawn(move || {
        for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
            if to
                .send(String::from_utf8_lossy(&line).into_owned())
                .is_err()
            {
                return;
            }
        }
    });
}

/// Returns whether a program is installed.
pub fn exists(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// Returns whether we are root.
pub fn is_root() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let uid = status.lines().find_map(|l| l.strip_prefix("Uid:"));
    uid.and_then(|l| l.split_whitespace().nth(1)) == Some("0")
}
