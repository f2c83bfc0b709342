//! Starts the scripts for a state, and notes those that fail or do not end. None is ever killed, because it may have become a server.

use super::{ANY, GROUP, NAME, SCRIPTS, states::State, user_of};
use crate::{call::Call, programs, script::Script};
use process::shell::typed;
use std::{
    collections::BTreeMap,
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// How long the script for all states waits for that of the one state.
const TURN: Duration = Duration::from_millis(200);
/// A script that runs for longer counts as hanging.
const HANG: Duration = Duration::from_secs(10);

/// What is wrong with each script, by the name of its parameter.
pub(super) type Troubles = BTreeMap<String, String>;

/// The scripts that have not been seen to end.
#[derive(Default)]
pub(super) struct Running {
    scripts: Vec<(&'static str, Child, Instant)>,
    /// When the state BACKUP was announced, if it was the last.
    backup_since: Option<Instant>,
}

impl Running {
    /// Waits for the scripts of the last state, unless they have run for `script_wait`. A backup waits all that time before it is
    /// called the master, as under keepalived, because the other scripts of a sync group may still be running.
    pub(super) fn settle(&mut self, next: State, script_wait: Duration) {
        for (_, child, began) in &mut self.scripts {
            programs::wait(*began + script_wait, || {
                !matches!(child.try_wait(), Ok(None))
            });
        }
        if let Some(since) = self.backup_since.filter(|_| next == State::Master) {
            thread::sleep(script_wait.saturating_sub(since.elapsed()));
        }
    }

    pub(super) fn announce(
        &mut self,
        call: &Call,
        state: State,
        priority: i64,
        troubles: &mut Troubles,
    ) {
        self.backup_since = (state == State::Backup).then(Instant::now);
        let word = format!("{state:?}").to_uppercase();
        let (kind, priority) = match is_group(call) {
            true => ("GROUP", 0),
            false => ("INSTANCE", priority),
        };
        let subject = typed(call.parameter(NAME).unwrap_or(&call.id));
        let own = SCRIPTS
            .into_iter()
            .filter(|it| it.ends_with(&word.to_lowercase()));
        let arguments = format!(" {kind} {subject} {word} {priority}");
        for (name, arguments) in own.map(|it| (it, "")).chain([(ANY, &*arguments)]) {
            let Some(line) = call.parameter(name) else {
                continue;
            };
            let script = Script {
                line: format!("{line}{arguments}"),
                user: user_of(name)
                    .and_then(|it| call.parameter(it))
                    .map(str::to_owned),
            };
            match spawn(&script) {
                Ok(mut child) => {
                    let began = Instant::now();
                    programs::wait(began + TURN, || !matches!(child.try_wait(), Ok(None)));
                    self.scripts.push((name, child, began));
                }
                Err(why) => drop(troubles.insert(name.to_owned(), format!("cannot be run: {why}"))),
            }
        }
        self.look(troubles);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.scripts.is_empty()
    }

    pub(super) fn look(&mut self, troubles: &mut Troubles) {
        self.scripts.retain_mut(|(name, child, began)| {
            let ended = child.try_wait().ok().flatten();
            let trouble = match ended.map(|it| (it.code(), it)) {
                None if began.elapsed() < HANG => return true,
                None => Some(format!("has not ended; to end it: kill -- -{}", child.id())),
                Some((Some(0), _)) => None,
                Some((Some(code), _)) => Some(format!("has failed with exit code {code}")),
                Some((None, status)) => Some(format!("was ended by {status}")),
            };
            match trouble {
                Some(trouble) => troubles.insert((*name).to_owned(), trouble),
                None => troubles.remove(*name),
            };
            ended.is_none()
        });
    }
}

/// The scripts of a sync group follow those of its instances.
pub(super) fn let_instances_go_first(call: &Call) {
    if is_group(call) {
        thread::sleep(TURN * 2);
    }
}

fn is_group(call: &Call) -> bool {
    call.parameter(GROUP).and_then(cib::value::boolean) == Some(true)
}

/// Its output is dropped, as by keepalived: a server that it starts would end when a pipe is closed.
fn spawn(script: &Script) -> Result<Child, String> {
    let invocation = script.in_shell()?;
    let mut command = Command::new(invocation.program);
    let command = command
        .args(invocation.arguments)
        .env_clear()
        .envs(invocation.environment);
    let command = command.env_remove(process::MARK_VARIABLE).process_group(0);
    let quiet = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    quiet.spawn().map_err(|error| error.to_string())
}
