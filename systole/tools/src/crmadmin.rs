//! `crmadmin`: shows the coordinator, the nodes, and the state of a node's daemon.

use cib::Element;
use clap::{ArgGroup, Parser};
use client::{
    CommonArguments, Failure, Tool, exit,
    nodes::{self, Kind},
    output::Output,
    source::{self, Source},
};
use protocol::{ids::Term, request::Request, view::NodeView};
use std::{
    ffi::OsString,
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

/// Queries the daemons of the cluster.
#[derive(Debug, Parser)]
#[command(name = "crmadmin", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("command").required(true).args([
    "dc_lookup", "nodes", "status", "pacemakerd",
]))]
pub struct Arguments {
    /// Show the coordinator.
    #[arg(short = 'D', long = "dc_lookup", visible_alias = "dc-lookup")]
    dc_lookup: bool,
    /// Show the names of all nodes, or only of these kinds: all, cluster, guest, remote.
    #[arg(short = 'N', long, num_args = 0..=1, value_name = "KINDS", default_missing_value = "all")]
    nodes: Option<String>,
    /// Show the state of the daemon on this node; fails unless that is heard now.
    #[arg(short = 'S', long, value_name = "NODE")]
    status: Option<String>,
    /// Show whether the daemons of this node are running.
    #[arg(short = 'P', long)]
    pacemakerd: bool,
    /// With --nodes: print shell commands.
    #[arg(short = 'B', long)]
    bash_export: bool,
    /// Wait at most this long for an answer.
    #[arg(short = 't', long, value_name = "TIME")]
    timeout: Option<String>,
    /// The IPC name of the client (ignored).
    #[arg(short = 'i', long, value_name = "NAME", hide = true)]
    ipc_name: Option<String>,
    /// Print only the essential part.
    #[arg(short = 'q', long)]
    quiet: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `crmadmin`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crmadmin";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        if let Some(kinds) = &self.nodes {
            return self.nodes(&source.document()?, kinds, output);
        }
        let view = source.live()?.view().map_err(source::of_daemon)?;
        if self.pacemakerd {
            output.line("running");
            let element = Element::new("pacemakerd").with_attr("state", "running");
            output.element(element.with_attr("sys_from", "systole"));
            return Ok(exit::OK);
        }
        if let Some(node) = &self.status {
            let limit_ms = self.timeout.as_deref().and_then(cib::value::duration_ms);
            let limit = limit_ms
                .filter(|ms| *ms > 0)
                .map_or(LIMIT, Duration::from_millis);
            let mut state = reach(node, limit, || {
                source.live()?.view().map_err(source::of_daemon)
            })?;
            // Only the coordinator knows whether it is idle.
            if state == BUSY
                && *node != *view.node
                && source
                    .live()?
                    .request(&Request::WaitIdle, Some(IDLE_LIMIT.min(limit)))
                    .is_ok()
            {
                state = IDLE;
            }
            output.line(&match self.quiet {
                true => state.to_owned(),
                false => format!("Controller on {node} in state {state}: ok"),
            });
            let element = Element::new("crmd")
                .with_attr("node_name", node)
                .with_attr("state", state);
            output.element(element.with_attr("result", "ok"));
            return Ok(exit::OK);
        }
        let Some(node) = &view.coordinator else {
            output.line("Designated Controller is: not yet elected");
            return Ok(NO_DC);
        };
        // Scripts take the last word as the node.
        output.line(&match self.quiet {
            true => node.to_string(),
            false => format!("Designated Controller is: {node}"),
        });
        output.element(Element::new("dc").with_attr("node_name", node));
        Ok(exit::OK)
    }
}

/// How long `--status` waits for a sign of life by default.
const LIMIT: Duration = Duration::from_secs(30);

/// The pause between two looks for it.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// How long another node waits for the coordinator to say that it is idle.
const IDLE_LIMIT: Duration = Duration::from_millis(200);

/// The states of a coordinator.
const IDLE: &str = "S_IDLE";
const BUSY: &str = "S_TRANSITION_ENGINE";

/// Returns the state of a node's daemon once it has been heard after this question. Callers such as DRBD's handler take
/// an answer as proof that the node is alive now, and a node that has just died still counts as online.
fn reach(
    node: &str,
    limit: Duration,
    mut look: impl FnMut() -> Result<NodeView, Failure>,
) -> Result<&'static str, Failure> {
    let began = Instant::now();
    let mut asked: Option<(Term, Instant)> = None;
    loop {
        let waited = asked.map(|(term, at)| (term, at.elapsed()));
        let view = look()?;
        let member = |name: &str| view.members.iter().find(|m| *m.node == *name);
        let found = member(node)
            .ok_or_else(|| Failure::no_such(format!("no node '{node}' is known to the cluster")))?;
        // A new coordinator begins to count silence anew.
        let waited = waited.filter(|(term, _)| *term == view.term);
        let is_heard = node == view.node
            || waited.is_some_and(|(_, time)| Duration::from_millis(found.silent_ms + 1) < time)
            || member(&view.node).is_some_and(|own| own.unheard.iter().any(|other| other == node));
        let leads = view.coordinator.as_deref() == Some(node);
        let why = match found.state.as_str() {
            "online" if is_heard && leads && view.idle => return Ok(IDLE),
            "online" if is_heard && leads => return Ok(BUSY),
            "online" if is_heard => return Ok("S_NOT_DC"),
            state if node == view.node || is_heard && state == "joining" => return Ok("S_PENDING"),
            "lost" => Some("it is lost".to_owned()),
            "off" => Some("it is down".to_owned()),
            "left" => Some("it has left the cluster".to_owned()),
            _ => (began.elapsed() >= limit)
                .then(|| format!("nothing was heard for {} ms", limit.as_millis())),
        };
        if let Some(why) = why {
            let text = format!("no reply from the controller on {node}: {why}");
            return Err(Failure::new(exit::TIMEOUT, text));
        }
        if waited.is_none() {
            asked = Some((view.term, Instant::now()));
        }
        thread::sleep(LOOK_EVERY);
    }
}

/// The exit code if there is no coordinator yet.
const NO_DC: u8 = 114;

impl Arguments {
    fn nodes(&self, document: &Element, kinds: &str, output: &mut Output) -> Result<u8, Failure> {
        let kinds = read_kinds(kinds)?;
        let mut list = Element::new("nodes");
        for node in nodes::all(document)
            .iter()
            .filter(|n| kinds.contains(&n.kind))
        {
            let kind = node.kind.word();
            output.line(&if self.bash_export {
                format!("export {}={}", node.name, node.id)
            } else if self.quiet {
                node.name.clone()
            } else {
                format!("{kind} node: {} ({})", node.name, node.id)
            });
            list.push(
                Element::new("node")
                    .with_attr("type", kind)
                    .with_attr("name", &node.name)
                    .with_attr("id", &node.id),
            );
        }
        output.element(list);
        Ok(exit::OK)
    }
}

fn read_kinds(text: &str) -> Result<Vec<Kind>, Failure> {
    let all = [Kind::Cluster, Kind::Guest, Kind::Remote];
    let mut kinds = Vec::new();
    for word in text.split(',').map(str::trim) {
        match all.iter().find(|k| k.word() == word) {
            Some(kind) => kinds.push(*kind),
            None if word == "all" => kinds.extend(all),
            None => {
                let text =
                    format!("'{word}' is not a kind of node; use all, cluster, guest or remote");
                return Err(Failure::usage(text));
            }
        }
    }
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::view::MemberView;

    /// Asks for beta, which is in this state and was last heard this long before the question, or is heard all the time.
    fn ask(state: &str, silent_ms: Option<u64>) -> Result<&'static str, u8> {
        let began = Instant::now();
        let look = || {
            let beta = MemberView {
                node: "beta".into(),
                state: state.to_owned(),
                silent_ms: silent_ms.map_or(0, |ms| {
                    ms + u64::try_from(began.elapsed().as_millis()).unwrap()
                }),
                ..MemberView::default()
            };
            let mut view = NodeView::default();
            (view.node, view.members) = ("alpha".to_owned(), vec![beta]);
            Ok(view)
        };
        reach(
            "beta",
            Duration::from_millis(silent_ms.map_or(60_000, |_| 100)),
            look,
        )
        .map_err(|f| f.code)
    }

    #[test]
    fn only_a_node_that_is_heard_after_the_question_is_ok() {
        assert_eq!(ask("online", None), Ok("S_NOT_DC"));
        assert_eq!(ask("joining", None), Ok("S_PENDING"));
        for state in ["online", "daemon-down", "lost", "off", "left"] {
            assert_eq!(ask(state, Some(5)), Err(exit::TIMEOUT), "{state}");
        }
    }
}
