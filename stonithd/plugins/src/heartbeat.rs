//! Heartbeat's own plugins (`external/…`; Debian: cluster-glue), called as their README.external describes. Each is a program
//! that reads its parameters from its environment. None of them can report whether a node has power.

use super::{
    PATH, ParameterError, Plugin, Until, VALIDATE, failed, last_words,
    secret::{Secret, first_line, hidden_in},
};
use crate::fault::Fault;
use cib::{Element, suggest, value::boolean};
use futures::future::BoxFuture;
use process::{End, Finished, Program};
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use stonithd_core::{Call, CallResult, Verb, is_heartbeats};
use tokio::sync::Mutex;

/// Directory of the plugins on SUSE, and on Debian.
const DIRS: [&str; 2] = [
    "usr/lib64/stonith/plugins/external",
    "usr/lib/stonith/plugins/external",
];

/// Directory of programs that they call by name (`ha_log.sh`).
const HELPERS: &str = "/usr/share/cluster-glue";

/// Prefix of the lines that they log, instead of the time.
const SAYS: &str = "says:";

/// Mode bits that let users other than the owner change a program.
const OTHERS_WRITE: u32 = 0o022;

/// Suffix of parameters that name a file with the value: `passwd_file` sets `passwd`.
const FILE: &str = "_file";

/// Actions that the plugins understand.
const ACTIONS: [&str; 8] = [
    "on", "off", "reset", "status", "gethosts", "monitor", "metadata", VALIDATE,
];

/// The Heartbeat plugins of this machine.
#[derive(Debug)]
pub(super) struct Heartbeat {
    dir: PathBuf,
    /// For each plugin asked so far: the names of its parameters, and whether they are required.
    known: Mutex<BTreeMap<String, Arc<Names>>>,
}

type Names = BTreeMap<String, bool>;

fn dir() -> PathBuf {
    dir_below(Path::new("/"))
}

fn dir_below(root: &Path) -> PathBuf {
    let [wide, usual] = DIRS.map(|dir| root.join(dir));
    if wide.is_dir() { wide } else { usual }
}

/// Returns the device types of all installed Heartbeat plugins.
pub fn installed() -> Vec<String> {
    let files = fs::read_dir(dir()).into_iter().flatten().flatten();
    let names = files.filter_map(|file| file.file_name().into_string().ok());
    let kinds = names.map(|name| format!("external/{name}"));
    kinds
        .filter(|kind| is_heartbeats(kind) && find(&dir(), kind).is_ok())
        .collect()
}

/// Returns a plugin's metadata in the format of fence agents.
///
/// # Errors
/// There is no plugin of that name, or it prints no metadata.
pub async fn metadata(kind: &str, limit: Duration) -> Result<String, String> {
    let path = find(&dir(), kind)?;
    let parameters = parameters(kind, &path, limit).await?;
    let [summary, text, site] = [
        said(kind, &path, "getinfo-devid", limit).await?,
        said(kind, &path, "getinfo-devdescr", limit).await?,
        said(kind, &path, "getinfo-devurl", limit).await?,
    ];
    let text = format!(
        "{text}\n{site}\n\nA parameter NAME can be read from the first line of a file that only root may read: NAME{FILE}.\n\n\
         What it proves: its success counts, although many plugins only send the order."
    );
    let long = Element::new("longdesc")
        .with_attr("lang", "en")
        .with_text(text.as_str());
    let actions = ACTIONS.map(|action| Element::new("action").with_attr("name", action));
    let actions = actions
        .into_iter()
        .fold(Element::new("actions"), Element::with_child);
    let agent = Element::new("resource-agent")
        .with_attr("name", kind)
        .with_attr("shortdesc", &summary)
        .with_child(long)
        .with_child(parameters)
        .with_child(actions);
    Ok(format!("<?xml version=\"1.0\"?>\n{}", agent.to_xml()))
}

/// Returns the mistakes in a device's parameters that can be found without asking the device.
///
/// # Errors
/// There is no such plugin, or it does not list its parameters.
pub async fn check(
    kind: &str,
    given: &BTreeMap<String, String>,
    limit: Duration,
) -> Result<Vec<ParameterError>, String> {
    let path = find(&dir(), kind)?;
    let names = names(&parameters(kind, &path, limit).await?);
    Ok(wrong(kind, given, &names))
}

fn wrong(kind: &str, given: &BTreeMap<String, String>, names: &Names) -> Vec<ParameterError> {
    let is_set = |name: &str| {
        let own = given.get(name);
        let value = own.or_else(|| given.get(&format!("{name}{FILE}")));
        value.is_some_and(|value| !value.trim().is_empty())
    };
    let missing = names
        .iter()
        .filter(|(name, needed)| **needed && !is_set(name));
    let missing = missing.map(|(name, _)| ParameterError {
        parameter: name.clone(),
        text: format!("{kind} needs the parameter '{name}'"),
        expected: "add it".to_owned(),
    });
    // The plugins accept more parameters than they list, so only a probable typo is reported.
    let unknown = given.keys().filter(|name| {
        let plain = name.strip_suffix(FILE).unwrap_or(name);
        !names.contains_key(*name) && !names.contains_key(plain)
    });
    let slips = unknown.filter_map(|name| {
        Some(ParameterError {
            parameter: name.clone(),
            text: format!("{kind} does not list a parameter '{name}'"),
            expected: suggest(name, names.keys().map(String::as_str))?,
        })
    });
    missing.chain(slips).collect()
}

/// Finds the program for a device type.
fn find(dir: &Path, kind: &str) -> Result<PathBuf, Fault> {
    let name = kind.strip_prefix("external/").unwrap_or_default();
    if name.is_empty() || name.starts_with('.') || name.contains(['/', '\0']) {
        return Err(Fault::lasting(format!(
            "'{kind}' is not the name of a Heartbeat plugin"
        )));
    }
    let path = dir.join(name);
    let meta = fs::metadata(&path).map_err(|e| {
        Fault::lasting(format!(
            "{kind} is not installed on this node (Debian: cluster-glue): {}: {e}",
            path.display()
        ))
    })?;
    match meta.is_file() && meta.permissions().mode() & OTHERS_WRITE == 0 {
        true => Ok(path),
        false => Err(Fault::lasting(format!(
            "{} is not used: it must be a file that only its owner can change (chmod go-w)",
            path.display()
        ))),
    }
}

/// Returns the `<parameters>` of a plugin.
async fn parameters(kind: &str, path: &Path, limit: Duration) -> Result<Element, Fault> {
    let text = said(kind, path, "getinfo-xml", limit).await?;
    if let Ok(parsed) = Element::parse(&text)
        && parsed.name() == "parameters"
    {
        return Ok(parsed);
    }
    let names = said(kind, path, "getconfignames", limit).await?;
    let words = names.split_whitespace();
    let elements = words.map(|name| Element::new("parameter").with_attr("name", name));
    Ok(elements.fold(Element::new("parameters"), Element::with_child))
}

fn names(parameters: &Element) -> Names {
    let found = parameters.children_named("parameter").filter_map(|p| {
        let needed = p.attr("required").and_then(boolean);
        Some((p.attr("name")?.to_owned(), needed == Some(true)))
    });
    found.collect()
}

async fn said(kind: &str, path: &Path, what: &str, limit: Duration) -> Result<String, Fault> {
    let done = program(kind, path, limit).arg(what).run().await;
    let done = done.map_err(Fault::passing)?;
    match done.end {
        End::Exited(0) => Ok(done.stdout.text_by(cib::decode::text).trim().to_owned()),
        _ => Err(complaint(kind, what, &done, &BTreeMap::new())),
    }
}

fn program(kind: &str, path: &Path, limit: Duration) -> Program {
    super::program(path, limit)
        .env("PATH", format!("{HELPERS}:{PATH}"))
        // Makes the plugins log to standard error, which we read.
        .env("HA_LOGTAG", kind)
        .env("HA_LOGFACILITY", "none")
        .env("HA_LOGFILE", "/dev/stderr")
        .env("HA_LOGD", "no")
        .env("HA_DATEFMT", SAYS)
}

/// Describes a failure, with the plugin's last line of output.
fn complaint(
    kind: &str,
    what: &str,
    done: &Finished,
    parameters: &BTreeMap<String, String>,
) -> Fault {
    let how = match done.end {
        End::Exited(code) => format!("exited with code {code}"),
        End::TimedOut => return Fault::uncertain(format!("{kind} {what} timed out")),
        End::Signalled(signal) => format!("was killed by signal {signal}"),
        End::Cancelled => "was cancelled".to_owned(),
    };
    let said = hidden_in(&done.stderr.text(), parameters);
    let last = last_words(&said);
    let last = last.strip_prefix(SAYS).unwrap_or(last).trim();
    Fault::uncertain(format!("{kind} {what} {how}: {last}"))
}

/// Translates a fence agent's action into Heartbeat's name for it.
fn word(action: &str) -> &str {
    match action {
        "reboot" => "reset",
        "monitor" => "status",
        "list" => "gethosts",
        other => other,
    }
}

/// Whether a parameter may be set as an environment variable. Names with capitals control shells, interpreters and Heartbeat's
/// own scripts, so they are passed only if the plugin declares them.
fn is_variable(name: &str, known: &Names) -> bool {
    let usual = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    let is_declared = known.contains_key(name.strip_suffix(FILE).unwrap_or(name));
    let is_usual = !name.is_empty() && name.chars().all(usual);
    let steers = name.contains(|c: char| c.is_ascii_uppercase()) && !is_declared;
    is_usual && !steers && !name.starts_with("LD_") && name != "PATH"
}

impl Heartbeat {
    pub(super) fn new() -> Self {
        Self {
            dir: dir(),
            known: Mutex::default(),
        }
    }

    async fn run(&self, call: &Call) -> Result<CallResult, Fault> {
        // The plugins report the status of the device, not of a node.
        if call.verb == Verb::Status {
            return Ok(CallResult::Unsupported);
        }
        let until = Until::after(call.timeout_ms);
        let path = find(&self.dir, &call.kind)?;
        let known = self.names(&call.kind, &path, until).await?;
        if call.action == VALIDATE {
            let wrong = wrong(&call.kind, &call.parameters, &known);
            return match wrong.first() {
                None => Ok(CallResult::Done),
                Some(first) => Err(Fault::lasting(format!(
                    "{} ({})",
                    first.text, first.expected
                ))),
            };
        }
        let what = word(&call.action);
        let program = program(&call.kind, &path, until.left());
        let mut program = program.arg(what);
        if !call.port.is_empty() {
            program = program.arg(&call.port);
        }
        for (name, value) in environment(&call.parameters, &known)? {
            program = program.env(name, value.reveal());
        }
        let done = program.run().await.map_err(Fault::passing)?;
        match (done.end, call.verb) {
            (End::Exited(0), Verb::List) => Ok(CallResult::Targets(hosts(&done.stdout.text()))),
            (End::Exited(0), _) => Ok(CallResult::Done),
            _ => Err(complaint(&call.kind, what, &done, &call.parameters)),
        }
    }

    /// Returns the plugin's parameter names, which are read once.
    async fn names(&self, kind: &str, path: &Path, until: Until) -> Result<Arc<Names>, Fault> {
        if let Some(names) = self.known.lock().await.get(kind) {
            return Ok(Arc::clone(names));
        }
        let parameter_names = Arc::new(names(&parameters(kind, path, until.left()).await?));
        let mut known = self.known.lock().await;
        known.insert(kind.to_owned(), Arc::clone(&parameter_names));
        Ok(parameter_names)
    }
}

/// Returns the parameters as the plugin expects them. Values that are kept in files are read.
fn environment<'a>(
    given: &'a BTreeMap<String, String>,
    known: &Names,
) -> Result<BTreeMap<&'a str, Secret>, Fault> {
    let mut all = BTreeMap::new();
    for (name, value) in given.iter().filter(|(name, _)| is_variable(name, known)) {
        let plain = name
            .strip_suffix(FILE)
            .filter(|_| !known.contains_key(name));
        match plain.filter(|plain| known.contains_key(*plain)) {
            Some(plain) => all.insert(plain, first_line(name, value)?),
            None => all.insert(name, Secret::of(value)),
        };
    }
    if known.contains_key("passwd_method") {
        // Otherwise everybody on the machine could see the password in the process list.
        all.entry("passwd_method")
            .or_insert_with(|| Secret::of("env"));
    }
    Ok(all)
}

fn hosts(text: &str) -> Vec<String> {
    let names = text.split(|c: char| c.is_whitespace() || c == ',');
    let names = names.filter(|name| !name.is_empty());
    names.map(str::to_owned).collect()
}

impl Plugin for Heartbeat {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move { self.run(call).await.unwrap_or_else(failed) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records its arguments if the password is right.
    const PLUGIN: &str = r#"#!/bin/sh
case "$1" in
getinfo-xml) echo '<parameters><parameter name="hostlist" required="1"/><parameter name="passwd" required="1"/></parameters>' ;;
getinfo-*) echo "A device" ;;
gethosts) echo $hostlist ;;
status) exit 0 ;;
reset) [ "$passwd" = secret ] || { ha_log.sh err "it does not let me in"; echo "Usage: read the manual" >&2; exit 1; }; echo "$*" >> "$told" ;;
*) exit 1 ;;
esac
"#;

    struct Place {
        dir: tempfile::TempDir,
        plugins: Heartbeat,
    }

    impl Place {
        fn new() -> Self {
            let dir = tempfile::TempDir::new().unwrap();
            let path = dir.path().join("thing");
            fs::write(&path, PLUGIN).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
            let plugins = Heartbeat {
                dir: dir.path().to_owned(),
                ..Heartbeat::new()
            };
            Self { dir, plugins }
        }

        fn file(&self, name: &str) -> String {
            self.dir.path().join(name).display().to_string()
        }

        async fn ask(&self, verb: Verb, more: &[(&str, &str)]) -> CallResult {
            let record_file = self.file("told");
            let usual = [("hostlist", "n1 n2"), ("told", record_file.as_str())];
            let pairs = usual.iter().chain(more);
            let call = Call {
                device: "d".into(),
                kind: "external/thing".into(),
                verb,
                action: verb.word().into(),
                target: "n2".into(),
                port: match verb {
                    Verb::List | Verb::Monitor => String::new(),
                    _ => "n2".into(),
                },
                host_argument: String::new(),
                parameters: pairs.map(|(n, v)| ((*n).into(), (*v).into())).collect(),
                known: BTreeMap::new(),
                timeout_ms: 5_000,
            };
            self.plugins.call(&call).await
        }
    }

    #[tokio::test]
    async fn it_is_told_in_its_environment() {
        let place = Place::new();
        let hosts = vec!["n1".to_owned(), "n2".to_owned()];
        assert_eq!(place.ask(Verb::List, &[]).await, CallResult::Targets(hosts));
        assert_eq!(place.ask(Verb::Monitor, &[]).await, CallResult::Done);
        // The plugin would report the status of the device.
        assert_eq!(place.ask(Verb::Status, &[]).await, CallResult::Unsupported);
        let right = [("passwd", "secret")];
        assert_eq!(place.ask(Verb::Reboot, &right).await, CallResult::Done);
        assert_eq!(
            fs::read_to_string(place.file("told")).unwrap(),
            "reset n2\n"
        );
    }

    #[tokio::test]
    async fn a_password_may_be_in_a_file_of_ours() {
        let place = Place::new();
        let file = place.file("passwd");
        fs::write(&file, "secret\n").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        let given = [("passwd_file", file.as_str())];
        assert_eq!(place.ask(Verb::Reboot, &given).await, CallResult::Done);
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        match place.ask(Verb::Reboot, &given).await {
            CallResult::Failed(said) => assert!(said.contains("is not private"), "{said}"),
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    #[ignore = "needs cluster-glue"]
    async fn it_is_quoted_when_it_fails() {
        if !Path::new(HELPERS).join("ha_log.sh").exists() {
            println!("skipped: words of Heartbeat's plugins: cluster-glue is not installed");
            return;
        }
        let place = Place::new();
        let said = "external/thing reset exited with code 1: it does not let me in";
        let wrong = place.ask(Verb::Reboot, &[("passwd", "guess")]).await;
        assert_eq!(wrong, CallResult::Failed(said.to_owned()));
    }

    #[test]
    fn names_lead_nowhere_else_and_slips_are_named() {
        for kind in [
            "external/../../bin/sh",
            "external/",
            "external/.x",
            "reboot",
        ] {
            assert!(find(Path::new("/usr/bin"), kind).is_err(), "{kind}");
        }
        let place = Place::new();
        let path = place.file("thing");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o777)).unwrap();
        let said = find(place.dir.path(), "external/thing")
            .unwrap_err()
            .to_string();
        assert!(said.contains("only its owner"), "{said}");

        let names = [("hostlist", true), ("passwd", true), ("port", false)];
        let names = names.map(|(name, needed)| (name.to_owned(), needed)).into();
        let given = [("hostlst", "n1"), ("passwd_file", "/x"), ("other", "1")];
        let given = given.map(|(n, v)| (n.to_owned(), v.to_owned())).into();
        let said = wrong("external/thing", &given, &names);
        let said: Vec<&str> = said.iter().map(|w| w.parameter.as_str()).collect();
        assert_eq!(said, ["hostlist", "hostlst"]);
    }

    #[test]
    fn the_plugins_may_be_below_lib64() {
        let root = tempfile::tempdir().unwrap();
        for lib in ["lib", "lib64"] {
            let dir = root
                .path()
                .join(format!("usr/{lib}/stonith/plugins/external"));
            fs::create_dir_all(&dir).unwrap();
            assert_eq!(dir_below(root.path()), dir);
        }
    }
}
