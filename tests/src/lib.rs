//! Common code of the black-box tests: the executable under test, commands with a deadline, labs that end with the test, and
//! checks for leftovers.
//!
//! The tests are ignored by plain `cargo test`. One that is started but cannot run here prints a line `skipped: REASON`,
//! which `cargo xtask test` counts.

pub mod cluster;
pub mod data_disk;
pub mod debian;
pub mod fence_agents;
pub mod hosts;
pub mod lab;
pub mod mariadb;
mod memory;
pub mod namespaces;
pub mod reader;
pub mod sshd;
mod wait;
pub mod writer;

pub(crate) use memory::folder_in_memory;
pub use wait::Wait;

use lab::Lab;
use std::{
    env,
    fs::{self, File},
    io::{Read, Seek},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// Returns the executable under test: `SYSTOLE_BIN`, or else the one that cargo has built for tests.
///
/// Prints the reason and returns `None` if namespaces are not allowed.
///
/// # Panics
/// Panics if there is no such executable.
pub fn executable(test: &str) -> Option<PathBuf> {
    let path = executable_anywhere();
    // What a lab does first. Root can be refused too, for example in a container.
    let mut unshare = Command::new("unshare");
    unshare.args((!is_root()).then_some("--map-root-user"));
    unshare.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--mount-proc",
        "true",
    ]);
    let namespaces = run(&mut unshare, Duration::from_secs(10));
    // A busy machine may miss the deadline, which is no refusal.
    if namespaces.code.is_some_and(|code| code != 0) {
        println!(
            "skipped: {test}: namespaces are not allowed here: {}",
            namespaces.text.trim()
        );
        return None;
    }
    Some(path)
}

/// Like [`executable`], for a test that needs no namespaces.
///
/// # Panics
/// Panics if there is no such executable.
pub fn executable_anywhere() -> PathBuf {
    let built = || xtask::programs::executable("dev");
    let path = env::var_os("SYSTOLE_BIN").map_or_else(built, PathBuf::from);
    assert!(
        path.is_file(),
        "there is no executable {}: build it, or name it in SYSTOLE_BIN",
        path.display()
    );
    path
}

/// Returns whether we are root.
pub fn is_root() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let uid = status.lines().find_map(|l| l.strip_prefix("Uid:"));
    uid.and_then(|l| l.split_whitespace().nth(1)) == Some("0")
}

/// Result of a command.
#[derive(Clone, Debug)]
pub struct Ended {
    /// Exit code, or `None` if it was ended by a signal or the deadline.
    pub code: Option<i32>,
    /// Standard output and error together.
    pub text: String,
    timed_out: bool,
}

impl Ended {
    /// The exit code of `timeout` for a command that it has ended.
    pub const TIMED_OUT: i32 = 124;

    /// Returns the exit code. Without one, returns [`Self::TIMED_OUT`] if the deadline has passed, and 128 otherwise.
    pub fn exit_code(&self) -> i32 {
        let otherwise = if self.timed_out { Self::TIMED_OUT } else { 128 };
        self.code.unwrap_or(otherwise)
    }

    /// Returns the output if the command has succeeded, or else an error that says what has failed.
    pub fn output(self, what: &str) -> Result<String, String> {
        let how = match self.exit_code() {
            0 => return Ok(self.text),
            _ if self.timed_out => "did not end in time".to_owned(),
            code => format!("failed with exit code {code}"),
        };
        Err(format!("{what} {how}: {}", self.text.trim()))
    }

    /// Returns the output of a command that must have succeeded.
    #[track_caller]
    pub fn succeeds(&self) -> String {
        self.ends(0, &[])
    }

    /// Returns the output of a command that must have ended with this code, and printed all these words.
    #[track_caller]
    pub fn ends(&self, code: i32, words: &[&str]) -> String {
        assert_eq!(self.code, Some(code), "{}", self.text);
        for part in words {
            assert_has(&self.text, part);
        }
        self.text.clone()
    }
}

/// Fails the test unless the text contains this part.
#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "'{part}' is not in:\n{text}");
}

/// Runs a command until it ends. At the deadline its process group is killed.
pub fn run(command: &mut Command, limit: Duration) -> Ended {
    let nothing = |text: String| Ended {
        code: None,
        text,
        timed_out: false,
    };
    let (mut output, out, err) = match outputs() {
        Ok(files) => files,
        Err(e) => return nothing(format!("cannot keep output: {e}")),
    };
    let child = command
        .stdin(Stdio::null())
        .stdout(out)
        .stderr(err)
        .process_group(0)
        .spawn();
    let mut child = match child {
        Ok(child) => child,
        Err(e) => return nothing(format!("cannot start {command:?}: {e}")),
    };
    let deadline = Instant::now() + limit;
    let code = loop {
        match child.try_wait() {
            Ok(Some(status)) => break status.code(),
            Ok(None) if Instant::now() < deadline => thread::sleep(Duration::from_millis(5)),
            _ => {
                let group = format!("-{}", child.id());
                let _ = Command::new("kill").args(["-KILL", "--", &group]).status();
                let _ = child.wait();
                break None;
            }
        }
    };
    let mut text = Vec::new();
    let _ = output.rewind();
    let _ = output.read_to_end(&mut text);
    Ended {
        code,
        text: String::from_utf8_lossy(&text).into_owned(),
        timed_out: code.is_none() && Instant::now() >= deadline,
    }
}

fn outputs() -> std::io::Result<(File, File, File)> {
    let file = tempfile::tempfile()?;
    Ok((file.try_clone()?, file.try_clone()?, file))
}

/// Time limit for a command of a test's lab.
const LAB_LIMIT: Duration = Duration::from_secs(120);

/// A [`Lab`] for a test: it has a temporary directory, and fails the test where a [`Lab`] returns an error.
pub struct CommandLab {
    lab: Lab,
    /// Declared after the lab, so that it is removed after the lab has ended.
    _parent: tempfile::TempDir,
}

impl CommandLab {
    /// Runs `systole lab up` with these arguments, in its own directory.
    ///
    /// # Panics
    /// Panics with the output if the lab does not start.
    #[allow(clippy::expect_used)] // only tests call this
    pub fn up(program: &Path, args: &[&str]) -> Self {
        let parent = folder_in_memory().expect("a directory for the lab");
        let lab = Self {
            lab: Lab::new(program, &parent.path().join("lab")).expect("a lab"),
            _parent: parent,
        };
        let up = lab.lab.up(args, LAB_LIMIT);
        assert!(up.is_ok(), "{}", up.err().unwrap_or_default());
        lab
    }

    /// Returns the executable that created the lab.
    pub fn program(&self) -> &Path {
        self.lab.program()
    }

    /// Returns its directory.
    pub fn dir(&self) -> PathBuf {
        self.lab.dir().to_owned()
    }

    /// Runs `systole lab VERB --dir … ARGS`.
    pub fn lab(&self, verb: &str, args: &[&str]) -> Ended {
        self.lab.run(verb, args, LAB_LIMIT)
    }

    /// Runs a shell command in a node.
    pub fn sh(&self, node: &str, command: &str) -> Ended {
        self.lab.sh(node, command, LAB_LIMIT)
    }

    /// Runs a shell command that must succeed in a node, and returns its output.
    #[track_caller]
    pub fn on(&self, node: &str, command: &str) -> String {
        let ended = self.sh(node, command);
        assert_eq!(ended.code, Some(0), "{node}: {command}: {}", ended.text);
        ended.text
    }

    /// Runs a verb of `systole lab` that must succeed.
    #[track_caller]
    pub fn must(&self, verb: &str, args: &[&str]) {
        self.lab(verb, args).succeeds();
    }

    /// Returns what the daemons of a node have logged so far.
    pub fn log(&self, node: &str) -> String {
        let file = self.dir().join(format!("nodes/{node}/log/systole.log"));
        String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
    }

    /// Writes an executable file that all machines see, and returns its path there.
    pub fn share(&self, name: &str, content: &str) -> String {
        let file = self.dir().join("shared").join(name);
        hosts::put(&file, content.as_bytes(), 0o755);
        format!("/run/lab/{name}")
    }

    /// Sends a line to the fencing socket from inside a node.
    pub fn fence(&self, node: &str, request: &str) -> String {
        let talk = format!(
            "use IO::Socket::UNIX; my $s=IO::Socket::UNIX->new(Peer=>'/run/lab/fence.sock') or die $!; \
             print $s '{request}'.\"\\n\"; print scalar <$s>"
        );
        self.lab("exec", &[node, "perl", "-e", &talk]).text
    }

    /// Runs `systole lab audit`.
    pub fn audit(&self) -> Ended {
        self.lab("audit", &[])
    }

    /// Runs the agent of a resource by hand in a node.
    pub fn agent(&self, node: &str, resource: &str, action: &str) -> Ended {
        self.sh(
            node,
            &format!(
                "OCF_RESOURCE_INSTANCE={resource} exec /run/lab/agents/systole/Audited {action}"
            ),
        )
    }

    /// Runs a drill once in this lab.
    pub fn drill(&self, drill: &str, more: &[&str]) -> Ended {
        let mut command = Command::new(self.program());
        command
            .args(["drill", drill, "--lab"])
            .arg(self.dir())
            .args(more);
        run(&mut command, Duration::from_secs(240))
    }
}

impl Drop for CommandLab {
    fn drop(&mut self) {
        if thread::panicking() {
            show_logs(&self.dir());
        }
    }
}

/// Prints the end of each node's log, which goes with the lab.
fn show_logs(lab: &Path) {
    for node in fs::read_dir(lab.join("nodes"))
        .into_iter()
        .flatten()
        .flatten()
    {
        let log = fs::read(node.path().join("log/systole.log")).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        let last = lines[lines.len().saturating_sub(60)..].join("\n");
        println!("The log of {} ends:\n{last}\n", node.file_name().display());
    }
}

/// Returns everything that still mentions a word after a lab has ended: processes, mounts, files below a folder.
pub fn leftovers(word: &str, folder: &Path) -> Vec<String> {
    let mut left = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line).replace('\0', " ");
        if line.contains(word)
            && entry.file_name().to_string_lossy() != std::process::id().to_string()
        {
            left.push(format!(
                "process {}: {line}",
                entry.file_name().to_string_lossy()
            ));
        }
    }
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    left.extend(
        mounts
            .lines()
            .filter(|l| l.contains(word))
            .map(|l| format!("mount {l}")),
    );
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        left.push(format!("file {}", entry.path().display()));
    }
    left
}
