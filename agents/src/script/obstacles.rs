//! Finds out why a user's command would not work in a cluster. It only reads files, because the command may stop a server.

use super::switch_to;
use nix::unistd::{AccessFlags, access};
use std::{
    collections::BTreeSet,
    env, fs,
    io::Read as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// What is said after the place that [`use_of_keepalived`] returns. The remedy follows the colon.
pub const OF_KEEPALIVED: &str = "names keepalived, to stop it, start it or look for it, which does not work in a cluster: take that \
    out on every node. To give the addresses away, a tracked script must exit with 1, and have no weight";

/// How much of a file is read.
const MOST_BYTES: u64 = 1 << 20;
/// How many files are followed from one command.
const MOST_FILES: usize = 20;

/// The programs with which a script starts, stops or looks for a daemon.
const CONTROLS: &str = "systemctl service invoke-rc.d rc-service start-stop-daemon init.d monit supervisorctl sv docker \
                        kill pkill killall pidof pgrep ps";
/// The words after which a shell expects a command.
const LEADERS: &str = "if then else elif while until do ! exec command time sudo nohup";
/// The programs that scripts often use, and that a small installation lacks.
const TOOLS: &str = "killall pidof pgrep pkill ps curl wget nc ncat netstat ss lsof nmap ping arping dig nslookup ifconfig \
                     mysql mysqladmin mariadb psql pg_isready redis-cli socat jq mail python python3 aws hcloud ipvsadm";

/// Returns where a command, or a script that it names, starts, stops or looks for keepalived. `read` returns the text of a file.
///
/// Such a script no longer does what it was written for, or starts keepalived beside the cluster.
pub fn use_of_keepalived(line: &str, read: impl Fn(&Path) -> Option<String>) -> Option<String> {
    texts(line, read).into_iter().find_map(|(file, text)| {
        let number = (1..).zip(text.lines()).find(|it| controls_keepalived(it.1));
        let (number, _) = number?;
        Some(file.map_or("its command".to_owned(), |file| {
            format!("line {number} of {}", file.display())
        }))
    })
}

/// Returns why a command cannot be run on this node, as root or as `user`.
#[must_use]
pub fn on_this_node(line: &str, user: Option<&str>) -> Vec<String> {
    let switch = match switch_to(user) {
        Ok(words) => words,
        Err(why) => return vec![why],
    };
    let mut found = BTreeSet::new();
    for (file, text) in texts(line, text_of) {
        let is_shell = text
            .lines()
            .next()
            .is_none_or(|it| !it.starts_with("#!") || it.contains("sh"));
        let all = Vec::from_iter(text.lines().filter(|_| is_shell).flat_map(programs));
        for (number, program) in all.into_iter().enumerate() {
            // A script may have other programs that it runs only where they exist, or that it makes itself.
            let is_first = file.is_none() && number == 0;
            let is_tool = TOOLS
                .split(' ')
                .any(|tool| Some(tool) == program.rsplit('/').next());
            if is_tool || is_first && (program.starts_with('/') || !is_builtin(program)) {
                let caller = file
                    .as_ref()
                    .map(|it| format!(" ({} uses it)", it.display()));
                let why = unusable(program, &switch);
                found.extend(why.map(|why| why + &caller.unwrap_or_default()));
            }
        }
    }
    found.into_iter().collect()
}

/// Returns the text of a file on this node, unless it is a compiled program.
#[must_use]
pub fn text_of(file: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    let opened = fs::File::open(Some(file).filter(|it| it.is_file())?).ok()?;
    opened.take(MOST_BYTES).read_to_end(&mut bytes).ok()?;
    (!bytes.contains(&0)).then(|| String::from_utf8_lossy_owned(bytes))
}

/// The command itself, and the scripts that it names by their paths, and those that these name.
fn texts(line: &str, read: impl Fn(&Path) -> Option<String>) -> Vec<(Option<PathBuf>, String)> {
    let (mut all, mut next) = (vec![(None, line.to_owned())], 0);
    while let Some((_, text)) = all.get(next).filter(|_| all.len() < MOST_FILES) {
        let first = (next == 0).then(|| text.split(' ').next()).flatten();
        let paths = text
            .lines()
            .flat_map(words)
            .filter(|it| it.starts_with('/'));
        let named = Vec::from_iter(paths.map(|it| (PathBuf::from(it), Some(it) == first)));
        for (file, is_run) in named {
            // What the system's own scripts may do says nothing about this command.
            let is_system = [
                "/bin",
                "/sbin",
                "/usr/bin",
                "/usr/sbin",
                "/lib",
                "/etc/init.d",
            ]
            .iter()
            .any(|it| file.starts_with(it));
            let is_new = all.iter().all(|(known, _)| known.as_ref() != Some(&file));
            let is_script = |text: &String| {
                is_run || text.starts_with("#!") || file.extension().is_some_and(|it| it == "sh")
            };
            let text = (is_new && (is_run || !is_system)).then(|| read(&file));
            all.extend(
                text.flatten()
                    .filter(is_script)
                    .map(|it| (Some(file.clone()), it)),
            );
        }
        next += 1;
    }
    all
}

fn without_comment(line: &str) -> &str {
    let code = line.split(" #").next().unwrap_or_default().trim();
    if code.starts_with('#') { "" } else { code }
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    let is_gap = |c: char| c.is_whitespace() || "\"'`;|&()<>[],=".contains(c);
    let all = without_comment(line).split(is_gap);
    all.filter(|word| !word.is_empty())
}

/// The simple commands of a line of a shell script, each from its program on.
fn commands(line: &str) -> impl Iterator<Item = Vec<&str>> {
    let parts = without_comment(line).split([';', '|', '&', '(', '`', '{']);
    parts.map(|part| {
        let leads = |word: &&str| word.contains('=') || LEADERS.split(' ').any(|it| it == *word);
        let all = part.split_whitespace().skip_while(leads);
        Vec::from_iter(all.map(|word| word.trim_matches(['"', '\''])))
    })
}

fn programs(line: &str) -> impl Iterator<Item = &str> {
    commands(line).filter_map(|words| words.first().copied())
}

fn controls_keepalived(line: &str) -> bool {
    let is_message = |words: &Vec<&str>| {
        let program = words.first().and_then(|it| it.rsplit('/').next());
        program.is_some_and(|it| ["echo", "printf", "logger", "mail"].contains(&it))
    };
    let code = commands(line).filter(|it| !is_message(it)).flatten();
    let all = Vec::from_iter(code.flat_map(words));
    let names_it = |word: &&str| {
        let name = word.rsplit('/').next().unwrap_or_default();
        ["keepalived", "keepalived.service", "keepalived.pid"].contains(&name)
            && !word.ends_with("etc/keepalived")
            && !word.contains("/log/")
    };
    let controls = |word: &&str| {
        let is_control = |part: &str| CONTROLS.split_whitespace().any(|it| it == part);
        word.split('/').any(is_control)
            || word.ends_with("sbin/keepalived")
            || word.ends_with(".pid")
    };
    all.iter().any(names_it) && all.iter().any(controls)
}

fn is_builtin(program: &str) -> bool {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let knows = |mut shell: Command| {
        let asked = shell.args(["-c", "command -v -- \"$0\"", program]);
        asked
            .stdout(Stdio::null())
            .status()
            .is_ok_and(|it| it.success())
    };
    !program.chars().all(is_name) || knows(Command::new("/bin/sh"))
}

/// Says why a program cannot be started by the user to whom these words switch.
fn unusable(program: &str, switch: &[String]) -> Option<String> {
    if !program.contains('/') {
        let path = env::var_os("PATH").unwrap_or_default();
        let usual = [
            "/usr/sbin",
            "/usr/bin",
            "/sbin",
            "/bin",
            "/usr/local/sbin",
            "/usr/local/bin",
        ];
        let mut folders = env::split_paths(&path).chain(usual.map(PathBuf::from));
        let is_installed = folders.any(|folder| folder.join(program).is_file());
        return (!is_installed).then(|| format!("{program} is not installed"));
    }
    let file = Path::new(program);
    if !file.is_file() {
        return Some(format!("{program} does not exist"));
    }
    if access(file, AccessFlags::X_OK).is_err() {
        return Some(format!("{program} is not executable"));
    }
    if let [setpriv, options @ ..] = switch {
        let mut test = Command::new(setpriv);
        let tested = test.args(options).args(["test", "-x", program]).status();
        if tested.is_ok_and(|it| !it.success()) {
            return Some(format!("{program} is not executable for its user"));
        }
    }
    let text = text_of(file)?;
    let first = text.split('\n').next()?.strip_prefix("#!")?;
    if first.ends_with('\r') {
        return Some(format!("the lines of {program} end as on Windows (CR LF)"));
    }
    let interpreter = match Vec::from_iter(first.split_whitespace())[..] {
        [env, name, ..] if env.ends_with("/env") && !name.starts_with('-') => name,
        [path, ..] if path != program => path,
        _ => return None,
    };
    let is_missing = match interpreter.contains('/') {
        true => !Path::new(interpreter).is_file(),
        false => unusable(interpreter, &[]).is_some(),
    };
    is_missing.then(|| format!("{program} needs {interpreter}, which is not installed"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_script_that_controls_keepalived_is_told_from_one_that_only_has_its_name() {
        let found = |code: &str| {
            let read = |file: &Path| match file.to_str()? {
                "/etc/keepalived/a.sh" => Some("#!/bin/sh\n. /opt/b.sh\n".to_owned()),
                "/opt/b.sh" => Some(format!("# one\n{code}\n")),
                _ => None,
            };
            use_of_keepalived("/bin/bash /etc/keepalived/a.sh", read)
        };
        for code in [
            "pidof haproxy >/dev/null || systemctl stop keepalived",
            "  /etc/init.d/keepalived stop",
            "service keepalived restart",
            "kill -9 $(cat /run/keepalived.pid)",
            "ps -ef | grep keepalived | awk '{print $2}' | xargs kill",
            "os.system('/usr/bin/killall keepalived')",
            "echo down; sudo systemctl stop keepalived.service",
        ] {
            assert_eq!(found(code).unwrap(), "line 2 of /opt/b.sh", "{code}");
        }
        for code in [
            "# systemctl stop keepalived",
            "exit 1 # killall keepalived",
            "systemctl restart nginx >>/var/log/keepalived",
            "cd /etc/keepalived && systemctl reload haproxy",
            "logger -t keepalived 'the service is down'",
            "echo \"kill keepalived\"",
        ] {
            assert_eq!(found(code), None, "{code}");
        }
        assert!(use_of_keepalived("killall -0 keepalived", |_| None).is_some());
    }

    #[test]
    fn what_cannot_be_run_is_named_and_nothing_is_run() {
        let dir = tempfile::tempdir().unwrap();
        let (file, proof) = (dir.path().join("check"), dir.path().join("ran"));
        let why = |first: &str, mode| {
            fs::write(&file, format!("{first}\ntouch {}\n", proof.display())).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
            on_this_node(&format!("{} now", file.display()), None).join("; ")
        };
        assert_eq!(why("#!/bin/sh", 0o755), "");
        for (first, mode, says) in [
            ("#!/bin/sh", 0o644, "check is not executable"),
            ("#!/bin/sh\r", 0o755, "CR LF"),
            ("#!/usr/bin/env nosuch", 0o755, "needs nosuch"),
            (
                "if ! /nosuch/killall -0 a; then :; fi",
                0o755,
                "killall does not exist",
            ),
        ] {
            assert!(
                why(first, mode).contains(says),
                "{first}: {}",
                why(first, mode)
            );
        }
        assert!(!proof.exists());
        assert_eq!(on_this_node("nosuch -x", None), ["nosuch is not installed"]);
        assert_eq!(on_this_node("exit 0", None), [""; 0]);
        assert_eq!(
            on_this_node("true", Some("nosuch")),
            ["there is no user nosuch"]
        );
    }
}
