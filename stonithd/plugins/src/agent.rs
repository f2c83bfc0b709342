//! Fence agents (`fence_*`), called as their API specifies. Parameters are passed as `name=value` lines on standard input,
//! never in argv or the environment, where others could read a password.

use super::{Declaration, Plugin, Until, declarations, failed, last_words, secret::hidden_in};
use crate::{fault::Fault, sbd_disks};
use cib::{Element, fencing::Kind, value::boolean};
use futures::future::BoxFuture;
use process::{End, Finished, Program};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    pin::pin,
    sync::Arc,
    time::Duration,
};
use stonithd_core::{Abilities, Call, CallResult, Power, Verb};
use tokio::{sync::Mutex, time::sleep};

/// Maximum output to keep, in bytes: lists of targets can be long.
const CAPTURE: usize = 256 * 1024;

/// Exit code of `status` that means "off".
const STATUS_OFF: i32 = 2;

/// Time-out for reading metadata ahead of a call.
const METADATA_LIMIT: Duration = Duration::from_secs(20);

/// Time-out for reading a message back, and the pause between two tries.
const READ_BACK_LIMIT_MS: u64 = 5_000;
const READ_BACK_PAUSE: Duration = Duration::from_millis(500);

/// Value of a parameter that stands for the target, as if the parameter were not set.
const DYNAMIC: &str = "dynamic";

/// The fence agents of this machine.
#[derive(Debug)]
pub(super) struct Agents {
    dirs: Vec<PathBuf>,
    /// Metadata of the agents asked so far.
    known: Mutex<BTreeMap<String, Arc<About>>>,
}

/// The parts of an agent's metadata that matter here.
#[derive(Debug, Default)]
struct About {
    parameters: BTreeSet<String>,
    /// The defaults of those that have one.
    defaults: BTreeMap<String, String>,
    actions: BTreeSet<String>,
    /// Attributes of the action `on` that are true.
    on: BTreeSet<String>,
}

impl About {
    /// An agent that lists no actions is assumed to support all.
    fn has(&self, action: &str) -> bool {
        self.actions.is_empty() || self.actions.contains(action)
    }

    fn abilities(&self) -> Abilities {
        let mut abilities = Abilities::of(|action| self.has(action));
        abilities.on_gives_access = self.on.contains("automatic") || self.on.contains("required");
        abilities.on_runs_on_target = self.on.contains("on_target");
        abilities.with_defaults(|name| self.defaults.get(name).cloned())
    }
}

impl Agents {
    pub(super) fn new(dirs: Vec<PathBuf>) -> Self {
        Self {
            dirs,
            known: Mutex::default(),
        }
    }

    /// Whether an agent of this name is installed.
    pub(super) fn has(&self, kind: &str) -> bool {
        self.find(kind).is_ok()
    }

    fn find(&self, kind: &str) -> Result<PathBuf, Fault> {
        if !kind.starts_with("fence_") || kind.contains(['/', '\0']) {
            let built_in: Vec<_> = declarations().map(Declaration::name).collect();
            return Err(Fault::lasting(format!(
                "unknown device type '{kind}' (built in: {}; fence agents are named fence_..., Heartbeat plugins external/...)",
                built_in.join(", ")
            )));
        }
        let tried: Vec<PathBuf> = self.dirs.iter().map(|dir| dir.join(kind)).collect();
        let found = tried.iter().find(|path| path.is_file()).cloned();
        found.ok_or_else(|| {
            Fault::lasting(format!("fence agent {kind} is not installed on this node"))
        })
    }

    async fn run(&self, call: &Call) -> Result<CallResult, Fault> {
        let path = self.find(&call.kind)?;
        let until = Until::after(call.timeout_ms);
        // Without its metadata, nobody would know whether its "on" undoes the fencing.
        let Some(about) = self.about(&call.kind, &path, until.left()).await else {
            return Err(Fault::passing(timed_out(call)));
        };
        // Agents understand more actions than they list, so one that the configuration names is tried.
        if call.action == call.verb.word() && !about.has(&call.action) {
            return Ok(CallResult::Unsupported);
        }
        let done = program(&path, until.left())
            .stdin(input(call, &about))
            .run()
            .await
            .map_err(Fault::passing)?;
        Ok(result(call, &done))
    }

    /// Runs an order that writes a message, and reads that back: sbd also succeeds if the disk refused the write. It is read while
    /// the agent waits, because the target clears it when it has booted. The status fails if one of several disks does.
    async fn send_message(&self, call: &Call) -> Result<CallResult, Fault> {
        let status = Call {
            verb: Verb::Status,
            action: Verb::Status.word().to_owned(),
            timeout_ms: READ_BACK_LIMIT_MS,
            ..call.clone()
        };
        let says = async |power| self.run(&status).await == Ok(CallResult::Status(power));
        let appears = async {
            while !says(Power::Off).await {
                sleep(READ_BACK_PAUSE).await;
            }
        };
        let mut order = pin!(self.run(call));
        tokio::select! {
        () = appears => order.await,
        result = &mut order => match result? {
        CallResult::Done if says(Power::On).await => Ok(failed("the message is not on the disk: check that this node may write there")),
        other => Ok(other),
        },
        }
    }

    /// Returns an agent's metadata, which is read once; `None` if it does not come in time. An agent without metadata is
    /// assumed to support every action.
    async fn about(&self, kind: &str, path: &PathBuf, limit: Duration) -> Option<Arc<About>> {
        // The lock is not held while an agent runs: one that hangs must not block the others.
        if let Some(about) = self.known.lock().await.get(kind) {
            return Some(Arc::clone(about));
        }
        let asked = program(path, limit).stdin("action=metadata\n").run().await;
        let about = match asked {
            Ok(done) if done.end == End::Exited(0) => read(&done.stdout.text_by(cib::decode::text)),
            Ok(done) if done.end == End::TimedOut => return None,
            _ => None,
        };
        let Some(about) = about.map(Arc::new) else {
            tracing::warn!(
                agent = kind,
                "cannot read the fence agent's metadata; assuming that it supports every action"
            );
            return Some(Arc::default());
        };
        let mut known = self.known.lock().await;
        known.insert(kind.to_owned(), Arc::clone(&about));
        Some(about)
    }
}

impl Plugin for Agents {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let call = &match sbd_disks::add(call).await {
                Ok(call) => call,
                Err(fault) => return failed(fault),
            };
            let result = match (
                Kind::of(&call.kind, &call.parameters, &BTreeMap::new()),
                call.verb,
            ) {
                (Kind::Message, Verb::Reboot) => self.send_message(call).await,
                _ => self.run(call).await,
            };
            result.unwrap_or_else(failed)
        })
    }

    fn describe<'a>(&'a self, kind: &'a str) -> BoxFuture<'a, Option<Abilities>> {
        Box::pin(async move {
            let path = self.find(kind).ok()?;
            let about = self.about(kind, &path, METADATA_LIMIT).await?;
            (!about.actions.is_empty()).then(|| about.abilities())
        })
    }
}

fn program(path: &PathBuf, limit: Duration) -> Program {
    super::program(path, limit).capture_bytes(CAPTURE)
}

fn timed_out(call: &Call) -> String {
    format!("{} timed out after {} ms", call.kind, call.timeout_ms)
}

fn input(call: &Call, about: &About) -> String {
    let mut lines = vec![("action", call.action.as_str())];
    let port_name = match call.host_argument.as_str() {
        // Configurations and tools write `port` as the default, whichever of the two names an agent has.
        "" | "port" if about.parameters.contains("plug") => "plug",
        "" => "port",
        other => other,
    };
    let is_for_port = |name: &str| {
        let both = ["plug", "port"];
        // Most agents have two names for it.
        name == port_name || both.contains(&port_name) && both.contains(&name)
    };
    let configured = call
        .parameters
        .iter()
        .map(|(n, v)| (n.as_str(), v.as_str()));
    let configured: Vec<(&str, &str)> = configured
        .filter(|(name, value)| *name != "action" && !(is_for_port(name) && *value == DYNAMIC))
        .collect();
    // A configured parameter overrides our value.
    if !call.port.is_empty() {
        if !call.parameters.contains_key("nodename") {
            lines.push(("nodename", &call.target));
        }
        let is_said = configured.iter().any(|(name, _)| is_for_port(name));
        if port_name != "none" && !is_said {
            lines.push((port_name, &call.port));
        }
    }
    lines.extend(configured);
    let usable =
        |(name, value): &(&str, &str)| !name.contains(['\n', '=']) && !value.contains('\n');
    let text = lines.into_iter().filter(usable);
    text.map(|(name, value)| format!("{name}={value}\n"))
        .collect()
}

fn result(call: &Call, done: &Finished) -> CallResult {
    let code = match done.end {
        End::Exited(code) => code,
        End::TimedOut => return failed(timed_out(call)),
        End::Signalled(signal) => {
            return failed(format!("{} was killed by signal {signal}", call.kind));
        }
        End::Cancelled => return failed(format!("{} was cancelled", call.kind)),
    };
    match (call.verb, code) {
        (Verb::Status, 0) => CallResult::Status(Power::On),
        (Verb::Status, STATUS_OFF) => CallResult::Status(Power::Off),
        (Verb::List, 0) => CallResult::Targets(targets(&done.stdout.text())),
        (_, 0) => CallResult::Done,
        (_, code) => failed(format!(
            "{} {} exited with code {code}: {}",
            call.kind,
            call.action,
            last_words(&hidden_in(&done.stderr.text(), &call.parameters))
        )),
    }
}

/// Parses a list of targets. Agents print names, aliases and power states, separated by commas, semicolons or blanks. Every name is
/// valid, and so is a whole field between commas, because the name of a machine may contain blanks.
fn targets(text: &str) -> Vec<String> {
    let names = text.lines().flat_map(|line| {
        let fields = line.split(',').filter(|_| line.contains(','));
        let words = line.split(|c: char| c.is_whitespace() || ",;".contains(c));
        fields.map(str::trim).chain(words)
    });
    let is_state = |name: &str| ["on", "off"].iter().any(|s| s.eq_ignore_ascii_case(name));
    let mut seen = BTreeSet::new();
    names
        .filter(|name| !name.is_empty() && !is_state(name) && seen.insert(*name))
        .map(str::to_owned)
        .collect()
}

fn read(metadata: &str) -> Option<About> {
    let root = Element::parse(metadata.trim_start()).ok()?;
    let names = |section: &str, item: &'static str| -> BTreeSet<String> {
        root.child(section)
            .into_iter()
            .flat_map(|s| s.children_named(item).filter_map(|e| e.attr("name")))
            .map(str::to_owned)
            .collect()
    };
    let actions = root.child("actions").into_iter();
    let actions = actions.flat_map(|all| all.children_named("action"));
    let on = actions.filter(|action| action.attr("name") == Some("on"));
    let on = on.flat_map(Element::attrs);
    let on = on.filter(|(_, value)| boolean(value) == Some(true));
    let parameters = root.child("parameters").into_iter();
    let defaults = parameters.flat_map(Element::children).filter_map(|p| {
        let default = p.child("content")?.attr("default")?;
        Some((p.attr("name")?.to_owned(), default.to_owned()))
    });
    Some(About {
        defaults: defaults.collect(),
        on: on.map(|(name, _)| name.to_owned()).collect(),
        parameters: names("parameters", "parameter"),
        actions: names("actions", "action"),
    })
}

/// Reads a text as everything that an agent can print, and returns what the agent would then be given for this call. For fuzzing.
#[doc(hidden)]
#[must_use]
pub fn understand(said: &str, call: &Call) -> (Vec<String>, String, String) {
    let input = input(call, &read(said).unwrap_or_default());
    (targets(said), last_words(said).to_owned(), input)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::PermissionsExt};

    /// An agent that keeps its state in a file.
    const AGENT: &str = r#"#!/bin/sh
while IFS= read -r line; do
  case "$line" in
  action=*) action=${line#action=} ;;
  plug=*) plug=${line#plug=} ;;
  password=*) password=${line#password=} ;;
  state=*) state=${line#state=} ;;
  esac
done
case "$action" in
metadata) echo '<?xml version="1.0" ?><resource-agent name="fence_t"><parameters><parameter name="plug"/></parameters><actions><action name="off"/><action name="on"/><action name="status"/><action name="list"/></actions></resource-agent>' ;;
off) [ "$password" = secret ] || { printf "%s\n\n" "2026-12-24 09:41:03,944 ERROR: Login failed with $password" "2026-12-24 09:41:03,945 ERROR: Please use '-h' for usage" >&2; exit 1; }; echo "$plug" > "$state" ;;
on) rm -f "$state" ;;
disable) ;;
status) [ -f "$state" ] && exit 2; exit 0 ;;
list) echo "1,n1"; echo "2,n2" ;;
*) exit 1 ;;
esac
"#;

    fn call(verb: Verb, password: &str, state: &str) -> Call {
        let parameters = [("password", password), ("state", state)];
        Call {
            device: "d".into(),
            kind: "fence_t".into(),
            verb,
            action: verb.word().into(),
            target: "n2".into(),
            port: "2".into(),
            host_argument: String::new(),
            parameters: parameters
                .iter()
                .map(|(n, v)| ((*n).into(), (*v).into()))
                .collect(),
            known: BTreeMap::new(),
            timeout_ms: 5_000,
        }
    }

    #[test]
    fn who_is_configured_by_the_older_name_is_not_named_again() {
        let mut call = call(Verb::Off, "secret", "");
        let about = About {
            parameters: ["plug".to_owned()].into(),
            ..About::default()
        };
        assert!(input(&call, &about).contains("plug=2\n"));
        call.parameters.insert("port".into(), "vm-b".into());
        let said = input(&call, &about);
        assert!(
            said.contains("port=vm-b\n") && !said.contains("plug="),
            "{said}"
        );
    }

    #[test]
    fn the_default_host_argument_may_be_written_out() {
        let about = About {
            parameters: ["plug".to_owned()].into(),
            ..About::default()
        };
        let unsaid = call(Verb::Off, "", "");
        let said = Call {
            host_argument: cib::options::fencing::HOST_ARGUMENT.default.to_owned(),
            ..unsaid.clone()
        };
        assert_eq!(input(&said, &about), input(&unsaid, &about));
    }

    #[test]
    fn a_list_is_read_whatever_separates_its_names() {
        for (text, expected) in [
            ("n1      0-1 on\nn2\t0-2 off\r\n", "n1|0-1|n2|0-2"),
            ("1;n1\n2;n2;ON", "1|n1|2|n2"),
            ("n1 n2,n3", "n1 n2|n3|n1|n2"),
            ("n1,\n\nmy guest,", "n1|my guest|my|guest"),
        ] {
            assert_eq!(targets(text).join("|"), expected);
        }
    }

    #[test]
    fn the_default_method_is_read_from_the_metadata() {
        let text = r#"<resource-agent><parameters><parameter name="method"><content default="cycle"/></parameter></parameters></resource-agent>"#;
        let cycles =
            Abilities::all().with_defaults(|name| (name == "method").then(|| "cycle".to_owned()));
        assert_eq!(read(text).unwrap().abilities(), cycles);
    }

    #[test]
    fn dynamic_stands_for_the_target_and_a_configured_nodename_is_kept() {
        let mut call = call(Verb::Off, "", "");
        call.parameters = [("port", "dynamic"), ("nodename", "own")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let said = input(&call, &About::default());
        assert_eq!(said, "action=off\nport=2\nnodename=own\n");
    }

    #[tokio::test]
    #[ignore = "needs fence-agents"]
    async fn what_debians_agents_can_do_is_read_from_their_metadata() {
        let agents = Agents::new(vec!["/usr/sbin".into()]);
        if !agents.has("fence_ifmib") || !agents.has("fence_scsi") {
            return println!("skipped: fence-agents is not installed");
        }
        let default = |name: &str| (name == "power_timeout").then(|| "20".to_owned());
        let mut fabric = Abilities::of(|action| action != "reboot").with_defaults(default);
        fabric.on_gives_access = true;
        assert_eq!(agents.describe("fence_ifmib").await.as_ref(), Some(&fabric));
        fabric.on_runs_on_target = true;
        assert_eq!(agents.describe("fence_scsi").await, Some(fabric));
    }

    #[tokio::test]
    async fn a_message_must_reach_the_disk_and_an_agent_has_a_home() {
        let dir = tempfile::TempDir::new().unwrap();
        let path = dir.path().join("fence_sbd");
        let script = AGENT
            .replace("disable)", r#"reboot) echo >"$state"; test -n "$HOME""#)
            .replace(r#""list""#, r#""reboot""#);
        fs::write(&path, script).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        let agents = Agents::new(vec![dir.path().into()]);
        for (slot, said) in [
            ("slot", "Done"),
            ("missing/slot", "the message is not on the disk"),
        ] {
            let mut call = call(Verb::Reboot, "", dir.path().join(slot).to_str().unwrap());
            call.kind = "fence_sbd".into();
            let result = format!("{:?}", agents.call(&call).await);
            assert!(result.contains(said), "{result}");
        }
        assert_eq!(
            ["https_proxy", "NO_PROXY", "LD_PRELOAD"].map(crate::is_inherited),
            [true, true, false]
        );
    }

    #[tokio::test]
    async fn an_agent_is_spoken_to_on_its_input() {
        let dir = tempfile::TempDir::new().unwrap();
        let path = dir.path().join("fence_t");
        fs::write(&path, AGENT).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        let agents = Agents::new(vec![dir.path().to_owned()]);
        let state = dir.path().join("state").display().to_string();
        let run = async |verb, password: &str| agents.call(&call(verb, password, &state)).await;
        assert_eq!(
            run(Verb::List, "").await,
            CallResult::Targets(vec!["1".into(), "n1".into(), "2".into(), "n2".into()])
        );
        assert_eq!(
            run(Verb::Off, "wrong").await,
            CallResult::Failed("fence_t off exited with code 1: Login failed with (secret)".into())
        );
        assert_eq!(run(Verb::Status, "").await, CallResult::Status(Power::On));
        assert_eq!(run(Verb::Off, "secret").await, CallResult::Done);
        assert_eq!(fs::read_to_string(&state).unwrap(), "2\n");
        assert_eq!(run(Verb::Status, "").await, CallResult::Status(Power::Off));
        assert_eq!(run(Verb::On, "").await, CallResult::Done);
        assert_eq!(run(Verb::Reboot, "").await, CallResult::Unsupported);
        let unlisted = Call {
            action: "disable".into(),
            ..call(Verb::Off, "secret", &state)
        };
        assert_eq!(agents.call(&unlisted).await, CallResult::Done);
    }

    /// An agent that hangs, leaves a child process holding its output, and floods it.
    const BAD: &str = r#"#!/bin/sh
while IFS= read -r line; do
  case "$line" in action=*) action=${line#action=} ;; esac
done
case "$action" in
off) sleep 30 ;;
on) sleep 5 & exit 0 ;;
status) yes "no such plug" | head -c 50000000 >&2; echo "ERROR: out of words" >&2; exit 1 ;;
*) exit 1 ;;
esac
"#;

    #[tokio::test]
    async fn a_bad_agent_holds_up_nobody() {
        let dir = tempfile::TempDir::new().unwrap();
        let path = dir.path().join("fence_t");
        fs::write(&path, BAD).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        let agents = Agents::new(vec![dir.path().to_owned()]);
        let run = async |verb, timeout_ms| {
            let call = Call {
                timeout_ms,
                ..call(verb, "", "")
            };
            match agents.call(&call).await {
                CallResult::Failed(said) => said,
                other => format!("{other:?}"),
            }
        };
        let begun = std::time::Instant::now();
        let said = run(Verb::Off, 300).await;
        assert_eq!(said, "fence_t timed out after 300 ms");
        assert_eq!(run(Verb::On, 4_000).await, "Done");
        assert!(begun.elapsed() < Duration::from_secs(4));
        let said = run(Verb::Status, 20_000).await;
        assert!(said.len() < 200, "{} bytes", said.len());
    }

    #[tokio::test]
    async fn names_cannot_lead_elsewhere() {
        let agents = Agents::new(vec!["/usr/sbin".into()]);
        let mut other = call(Verb::Off, "", "");
        for kind in ["fence_/../../bin/sh", "reboot", "fence_not_there"] {
            other.kind = kind.into();
            assert!(matches!(agents.call(&other).await, CallResult::Failed(_)));
        }
    }
}
