//! One login to a machine, which lasts for the whole of `setup`. Its other end is [`super::remote`].
//!
//! It must never put a token on a command line, nor weaken ssh's check of host keys.

use super::{
    remote::{self, Question},
    target::Target,
};
use crate::{cluster::Failure, version};
use clap::Args;
use process::shell::typed;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, IsTerminal as _, Read as _, Seek as _, Write as _},
    ops::RangeInclusive,
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
    time::Duration,
};

/// With these options, ssh gives up on a machine that has fallen silent.
const SSH_TIMEOUTS: [&str; 2] = ["-oConnectTimeout=10", "-oServerAliveInterval=5"];

/// The exit code of a shell that has not found a command.
const NOT_FOUND: i32 = 127;

/// What it means if a session ends before its first line.
const NO_LOGIN: &str = "cannot log in";

/// How to become root on the nodes.
#[derive(Debug, Args)]
pub(super) struct Login {
    /// An option for ssh, such as Port=2222 or IdentityFile=FILE. Can be repeated.
    #[arg(short = 'o', long, value_name = "NAME=VALUE")]
    ssh_option: Vec<String>,
    /// The configuration file for ssh.
    #[arg(short = 'F', long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
    /// Become root on the nodes with sudo, which must not ask for a password.
    #[arg(long)]
    sudo: bool,
}

impl Login {
    /// Returns the command that prints a machine's version, which every release can do, and then answers questions.
    fn command(&self, target: &Target, options: &[String]) -> io::Result<Command> {
        let is_local = nix::unistd::gethostname()? == *target.destination;
        let (mut command, program) = if is_local {
            let mut shell = Command::new("sh");
            shell.arg("-c");
            (shell, typed(&std::env::current_exe()?.to_string_lossy()))
        } else {
            (self.ssh(&target.destination), "systole".to_owned())
        };
        let sudo = if self.sudo { "sudo -n " } else { "" };
        let options: Vec<String> = options.iter().map(|word| typed(word)).collect();
        command.arg(format!(
            "{sudo}{program} --version && exec {sudo}{program} cluster setup-remote {}",
            options.join(" ")
        ));
        Ok(command)
    }

    fn ssh(&self, destination: &str) -> Command {
        let mut ssh = Command::new("ssh");
        if let Some(file) = &self.ssh_config {
            ssh.arg("-F").arg(file);
        }
        // The first value of an option counts, so the user's come before ours.
        ssh.args(self.ssh_option.iter().flat_map(|option| ["-o", option]));
        ssh.args((!io::stdin().is_terminal()).then_some("-oBatchMode=yes"));
        ssh.args(SSH_TIMEOUTS).args(["-T", "--", destination]);
        ssh
    }
}

/// Every error of a session begins with the name of its host.
pub(super) struct Session {
    host: String,
    destination: String,
    child: Child,
    lines: Receiver<String>,
    stderr: File,
    limit: Duration,
}

impl Session {
    /// Logs in, and checks that the machine has this version.
    pub(super) fn open(
        target: &Target,
        login: &Login,
        options: &[String],
        limit: Duration,
    ) -> Result<Self, Failure> {
        let host = target.host.clone();
        let mut command = login.command(target, options)?;
        let stderr = tempfile::tempfile()?;
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr.try_clone()?);
        let child = command.spawn();
        let mut child = child.map_err(|error| {
            format!(
                "{host}: cannot run {}: {error}",
                command.get_program().display()
            )
        })?;
        let stdout = BufReader::new(child.stdout.take().ok_or("ssh has no output")?);
        let (sender, lines) = mpsc::channel();
        let mut session = Self {
            host,
            destination: target.destination.clone(),
            child,
            lines,
            stderr,
            limit,
        };
        thread::Builder::new().spawn(move || {
            let mut lines = stdout.split(b'\n').map_while(Result::ok);
            lines.try_for_each(|line| sender.send(String::from_utf8_lossy_owned(line)))
        })?;
        session.check_version()?;
        Ok(session)
    }

    pub(super) fn ask<T: DeserializeOwned>(&mut self, question: &Question) -> Result<T, Failure> {
        if let Some(stdin) = &mut self.child.stdin {
            // If the other end is gone, reading finds out why.
            let _ = writeln!(stdin, "{}", serde_json::to_string(question)?);
        }
        let answer = serde_json::from_str(&self.line("the connection was lost")?);
        let answer: Result<T, String> = answer.map_err(|error| {
            self.failure(&format!(
                "cannot read its answer ({error}); install the same build everywhere"
            ))
        })?;
        answer.map_err(|reason| self.failure(&reason))
    }

    /// Runs `systole cluster WORDS --json` there, and returns what it has printed.
    pub(super) fn run(&mut self, words: &[impl ToString], input: &str) -> Result<Value, Failure> {
        self.ask(&Question::Run {
            words: words.iter().map(ToString::to_string).collect(),
            input: input.to_owned(),
        })
    }

    /// Returns the least and the most by which the machine's clock can be ahead of ours.
    pub(super) fn clock_offset_ms(&mut self) -> Result<RangeInclusive<i64>, Failure> {
        let before_ms = remote::now_ms();
        let theirs_ms: i64 = self.ask(&Question::Time)?;
        Ok(theirs_ms.saturating_sub(remote::now_ms())..=theirs_ms.saturating_sub(before_ms))
    }

    fn check_version(&mut self) -> Result<(), Failure> {
        loop {
            let line = self.line(NO_LOGIN)?;
            let number = line
                .rsplit_once("systole ")
                .and_then(|(_, rest)| rest.split(' ').next());
            match number.filter(|number| number.starts_with(|c: char| c.is_ascii_digit())) {
                Some(version::NUMBER) => return Ok(()),
                Some(other) => {
                    return Err(self.failure(&format!(
                        "it has version {other}, and this machine has {}; install the same version everywhere",
                        version::NUMBER
                    )));
                }
                // The start-up files of a shell may print anything.
                None => {}
            }
        }
    }

    /// Returns the next line. `if_ended` says what it means if there is none.
    fn line(&mut self, if_ended: &str) -> Result<String, Failure> {
        let reason = match self.lines.recv_timeout(self.limit) {
            Ok(line) => return Ok(line),
            Err(RecvTimeoutError::Timeout) => {
                format!("no answer within {} s", self.limit.as_secs())
            }
            Err(RecvTimeoutError::Disconnected) => match self.child.wait()?.code() {
                Some(NOT_FOUND) => {
                    "install Systole there, and log in as root or add --sudo".to_owned()
                }
                _ => if_ended.to_owned(),
            },
        };
        let mut said = Vec::new();
        self.stderr.rewind()?;
        self.stderr.read_to_end(&mut said)?;
        Err(match String::from_utf8_lossy(&said).trim().lines().last() {
            Some(last) if reason == NO_LOGIN => {
                let remedy = remedy(last, &self.destination);
                self.failure(&format!("{reason} ({last}); {remedy}"))
            }
            Some(last) => self.failure(&format!("{reason} ({last})")),
            None => self.failure(&reason),
        })
    }

    fn failure(&self, reason: &str) -> Failure {
        format!("{}: {reason}", self.host).into()
    }
}

/// What to do about a login that has failed with these words.
fn remedy(said: &str, destination: &str) -> String {
    let destination = typed(destination);
    if said.contains("Host key verification failed") {
        format!(
            "run 'ssh {destination}' here once, and accept its host key if the fingerprint is that machine's"
        )
    } else if said.contains("Permission denied (") {
        format!("let it accept your key: ssh-copy-id {destination}")
    } else if said.starts_with("sudo:") {
        "let sudo run systole there without a password, or log in as root".to_owned()
    } else {
        format!("check that 'ssh {destination}' works from here")
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // At the end of its input, the other end frees the ports and exits. The next command may need them at once.
        drop(self.child.stdin.take());
        let _ = self.lines.recv_timeout(Duration::from_secs(2));
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_that_fails_has_a_remedy() {
        for (said, next) in [
            ("Host key verification failed.", "run 'ssh beta' here once"),
            ("beta: Permission denied (publickey).", "ssh-copy-id beta"),
            ("sudo: a password is required", "without a password"),
            ("No route to host", "check that 'ssh beta' works"),
        ] {
            assert!(remedy(said, "beta").contains(next), "{said}");
        }
    }
}
