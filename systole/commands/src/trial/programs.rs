//! Finds out whether a server's program could be run, and whether the server accepts its configuration.

use super::{Brought, Finding};
use crate::{inspection::need::Need, validation};
use nix::unistd::{User, geteuid};
use std::{
    collections::BTreeMap,
    fs::File,
    io::Read as _,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

/// The seconds that one test may take.
const LIMIT_S: &str = "10";
/// How servers say that a file is missing.
const MISSING: [&str; 3] = ["No such file", "does not exist", "file not found"];

/// A server that can test its configuration without starting.
struct Test {
    /// How the names of its programs begin.
    servers: &'static [&'static str],
    /// The command, in which the first word is empty if the server's own program makes the test.
    command: &'static [&'static str],
    /// The options of the server that say where its configuration is, each with the test's option for that, if it needs one.
    options: &'static [(&'static str, &'static str)],
}

#[rustfmt::skip]
const TESTS: [Test; 8] = [
    Test { servers: &["nginx"], command: &["", "-t", "-q"], options: &[("-c", "-c"), ("-p", "-p")] },
    Test { servers: &["apachectl", "apache2ctl"], command: &["", "-t"], options: &[("-f", "-f"), ("-d", "-d")] },
    Test { servers: &["haproxy"], command: &["", "-c"], options: &[("-f", "-f")] },
    Test { servers: &["php-fpm"], command: &["", "-t"], options: &[("--fpm-config", "-y"), ("-y", "-y")] },
    Test { servers: &["lighttpd"], command: &["", "-t"], options: &[("-f", "-f")] },
    Test { servers: &["named"], command: &["named-checkconf"], options: &[("-t", "-t"), ("-c", "")] },
    Test { servers: &["unbound"], command: &["unbound-checkconf"], options: &[("-c", "")] },
    Test { servers: &["dovecot"], command: &["doveconf", "-n"], options: &[("-c", "-c")] },
];

/// How a server is started.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Start {
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
    /// It is empty for root.
    pub(super) user: String,
    /// The server gets rights that its user does not have, and that a test would lack.
    pub(super) has_more_rights: bool,
    /// Another program runs before the server, and may create files that it needs.
    pub(super) is_prepared: bool,
}

/// Returns the start of a resource whose agent runs a program that its parameters name.
pub(super) fn command_of(need: &Need) -> Option<Start> {
    let words = |name| {
        need.parameter(name)
            .into_iter()
            .flat_map(str::split_whitespace)
    };
    let (program, arguments) = match need.kind() {
        "anything" => (
            need.parameter("binfile")?,
            Vec::from_iter(words("cmdline_options")),
        ),
        "nginx" => (
            need.parameter("httpd").unwrap_or("/usr/sbin/nginx"),
            Vec::from_iter(words("configfile").flat_map(|file| ["-c", file])),
        ),
        _ => return None,
    };
    need.agent.starts_with("ocf:heartbeat:").then(|| Start {
        program: program.into(),
        arguments: arguments.into_iter().map(str::to_owned).collect(),
        user: need.parameter("user").unwrap_or_default().to_owned(),
        ..Start::default()
    })
}

/// Tries programs. Many resources may have the same one, so it remembers the results.
pub(super) struct Tester<'b> {
    brought: &'b Brought,
    loaded: BTreeMap<PathBuf, Option<Finding>>,
}

impl<'b> Tester<'b> {
    pub(super) fn new(brought: &'b Brought) -> Self {
        let loaded = BTreeMap::new();
        Self { brought, loaded }
    }

    pub(super) fn of_agent(&mut self, need: &Need) -> Option<Finding> {
        let start = command_of(need)?;
        self.unrunnable(&start).or_else(|| self.refusal(&start))
    }

    /// Says why the kernel or the loader would not run a program.
    pub(super) fn unrunnable(&mut self, start: &Start) -> Option<Finding> {
        let program = &start.program;
        if !program.is_absolute() || self.brought.has(program) {
            return None;
        }
        let known = self.loaded.entry(program.clone());
        known
            .or_insert_with(|| unrunnable(start, self.brought))
            .clone()
    }

    /// Returns the complaint of a server about its configuration.
    pub(super) fn refusal(&self, start: &Start) -> Option<Finding> {
        let words = test_of(start).filter(|_| !self.brought.has(&start.program))?;
        let ended = run(start, &words)?;
        let said = String::from_utf8_lossy_owned([ended.stderr, ended.stdout].concat());
        // The shell's codes from 124 on say that the test itself could not be run to its end.
        let has_failed = ended
            .status
            .code()
            .is_some_and(|it| !matches!(it, 0 | 124..=127));
        let is_excused = self.brought.is_named_in(&said)
            || validation::lacked_address(&said).is_some()
            || start.has_more_rights && said.contains("Permission denied")
            || start.is_prepared && MISSING.iter().any(|it| said.contains(it));
        let name = start.program.file_name()?.display();
        (has_failed && !is_excused).then(|| {
            let typed = Vec::from_iter(words.iter().map(|it| process::shell::typed(it)));
            Finding::failing(
                format!("{name} refuses its configuration: {}", complaint(&said)),
                format!("correct that, until this succeeds: {}", typed.join(" ")),
            )
        })
    }
}

/// Returns the first line of a test's output that says what is wrong. It leaves out the time and the process, because the same fault must
/// give the same text in every trial.
fn complaint(said: &str) -> String {
    let is_aside = |line: &str| {
        let marks = ["[notice]", "[warn", "ah00558"];
        line.trim().is_empty() || marks.iter().any(|it| line.to_lowercase().contains(it))
    };
    let is_stamp = |word: &&str| {
        word.ends_with(']') || !word.starts_with(|c: char| c.is_alphabetic() || "/\"'".contains(c))
    };
    let line = said.lines().find(|it| !is_aside(it)).unwrap_or_default();
    let line = line.strip_prefix("nginx: ").unwrap_or(line);
    let words = Vec::from_iter(line.split_whitespace().skip_while(is_stamp));
    words.join(" ").trim_end_matches(['.', ':']).to_owned()
}

fn test_of(start: &Start) -> Option<Vec<String>> {
    let name = start.program.file_name()?.to_str()?;
    // php-fpm has its version in its name.
    let name = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let test = TESTS.iter().find(|it| it.servers.contains(&name))?;
    let mut words = Vec::from_iter(test.command.iter().map(|it| (*it).to_owned()));
    if words[0].is_empty() {
        words[0] = start.program.to_str()?.to_owned();
    }
    for [option, value] in start.arguments.array_windows() {
        if let Some((_, own)) = test.options.iter().find(|it| it.0 == option) {
            words.extend((!own.is_empty()).then(|| (*own).to_owned()));
            words.push(value.clone());
        }
    }
    Some(words)
}

fn unrunnable(start: &Start, brought: &Brought) -> Option<Finding> {
    let (program, shown) = (&start.program, start.program.display());
    let failing = |what| Some(Finding::failing(what, "install it as on the other nodes"));
    let Ok(about) = program.metadata() else {
        return failing(format!("the program {shown} is missing"));
    };
    if !about.is_file() || about.permissions().mode() & 0o111 == 0 {
        return failing(format!("the program {shown} is not executable"));
    }
    let mut beginning = Vec::new();
    File::open(program)
        .ok()?
        .take(256)
        .read_to_end(&mut beginning)
        .ok()?;
    if let Some(line) = beginning.strip_prefix(b"#!") {
        let line = String::from_utf8_lossy(line);
        let interpreter = Path::new(line.split_whitespace().next()?);
        let is_missing = !interpreter.exists() && !brought.has(interpreter);
        return failing(format!(
            "the interpreter {} of {shown} is missing",
            interpreter.display()
        ))
        .filter(|_| is_missing);
    }
    let listed = run(start, &["ldd".to_owned(), program.to_str()?.to_owned()])?.stdout;
    let listed = String::from_utf8_lossy(&listed);
    let library = listed
        .lines()
        .find_map(|it| it.strip_suffix(" => not found"))?;
    failing(format!(
        "the library {} of {shown} is missing",
        library.trim()
    ))
}

/// Runs a command with the server's environment and as its user, because that user may be able to change what the command reads.
fn run(start: &Start, words: &[String]) -> Option<Output> {
    let mut command = Command::new("timeout");
    command.args(["--kill-after=1", LIMIT_S]);
    if !start.user.is_empty() {
        let user = user_named(&start.user)?;
        if user.uid != geteuid() {
            let ids = [
                format!("--reuid={}", user.uid),
                format!("--regid={}", user.gid),
            ];
            command.arg("setpriv").args(ids).arg("--init-groups");
        }
    }
    // The variables take effect only after the change of the user.
    let variables = start.environment.iter();
    command.args(["env", "--"]);
    command.args(variables.map(|(name, value)| format!("{name}={value}")));
    command.args(words).stdin(Stdio::null()).output().ok()
}

/// Finds a user by the name or the number that a unit gives.
pub(super) fn user_named(name: &str) -> Option<User> {
    match name.parse::<u32>() {
        Ok(number) => User::from_uid(number.into()).ok()?,
        Err(_) => User::from_name(name).ok()?,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn start(line: &str) -> Start {
        let mut words = line.split(' ').map(str::to_owned);
        Start {
            program: words.next().unwrap().into(),
            arguments: words.collect(),
            ..Start::default()
        }
    }

    #[test]
    fn a_test_reads_the_configuration_that_the_server_is_started_with() {
        let test = |line| test_of(&start(line)).map(|it| it.join(" "));
        assert_eq!(
            test("/usr/sbin/haproxy -Ws -f /etc/a.cfg -f /etc/b.cfg -p /run/h.pid").unwrap(),
            "/usr/sbin/haproxy -c -f /etc/a.cfg -f /etc/b.cfg"
        );
        assert_eq!(
            test("/usr/sbin/php-fpm8.2 --nodaemonize --fpm-config /etc/fpm.conf").unwrap(),
            "/usr/sbin/php-fpm8.2 -t -y /etc/fpm.conf"
        );
        assert_eq!(
            test("/usr/sbin/named -f -u bind -c /etc/second.conf").unwrap(),
            "named-checkconf /etc/second.conf"
        );
        assert_eq!(test("/usr/bin/nginx-exporter -c /etc/x"), None);
    }

    #[test]
    fn a_complaint_has_no_time_and_no_process() {
        for said in [
            "2027/01/10 03:02:02 [emerg] 4928#4928: unknown word\nnginx: test failed",
            "[NOTICE]   (9492) : version 2.6\n[ALERT]    (9492) : unknown word.",
            "[10-Jan-2027 03:03:58] unknown word",
            "[1799550259] unbound-checkconf[11155:0] unknown word",
        ] {
            assert_eq!(complaint(said), "unknown word");
        }
    }

    #[test]
    fn a_program_needs_its_file_its_mode_and_its_interpreter() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("shop");
        let why =
            || unrunnable(&start(program.to_str().unwrap()), &Brought::default()).map(|it| it.what);
        assert!(why().unwrap().ends_with("shop is missing"));
        fs::write(&program, "#!/nonexistent/python3 -u\n").unwrap();
        assert!(why().unwrap().ends_with("shop is not executable"));
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        assert!(
            why()
                .unwrap()
                .starts_with("the interpreter /nonexistent/python3 of")
        );
        fs::write(&program, "#!/bin/sh\n").unwrap();
        assert_eq!(why(), None);
    }
}
