//! The command lines of `ocf-runner`.

use clap::{ArgAction, Args, CommandFactory as _, Parser};
use client::values::overrides;
use std::path::PathBuf;

const MORE: &str = "\
Other commands, each with --help:
  ocf-runner test RESOURCE|AGENT     test whether an agent does what clusters rely on
  ocf-runner list                    list the agents on this machine
  ocf-runner info AGENT              describe an agent and its parameters
  ocf-runner compare FILE            compare agents and their programs with those of another machine

Examples:
  ocf-runner monitor web --cib /tmp/cib.xml --node alpha
  ocf-runner start ocf:heartbeat:IPaddr2 -p ip=192.0.2.1 -p nic=lo
  ocf-runner start web --env

The exit code is the agent's. Codes from 64 on are ocf-runner's own: 64 invalid command line, 105 not found, 107 unsafe.";

/// Run one operation of a resource agent as the cluster would, and show how the cluster would react to the result
#[derive(Debug, Parser)]
#[command(name = "ocf-runner", version, after_help = MORE)]
pub(crate) struct RunArguments {
    /// Operation: start, stop, monitor, probe (a one-time monitor), promote, demote, notify, migrate_to,
    /// migrate_from, reload, validate-all, meta-data, ...
    #[arg(value_name = "ACTION", required_unless_present = "old_action")]
    action: Option<String>,
    /// Resource of the configuration, or an agent such as ocf:heartbeat:IPaddr2, systemd:nginx or ./my-agent
    #[arg(value_name = "RESOURCE|AGENT", required_unless_present = "old_agent")]
    target: Option<String>,
    #[command(flatten)]
    pub(super) subject: SubjectArguments,
    /// Timeout (20s, 500ms, 2min; 0 for none) instead of the configured one
    #[arg(long, value_parser = client::values::duration_ms)]
    pub(super) timeout: Option<u64>,
    /// Run the monitor with this interval
    #[arg(long, value_parser = client::values::duration_ms)]
    pub(super) interval: Option<u64>,
    /// With notify: pre- or post-, then start, stop, promote or demote, for example pre-promote
    #[arg(long, value_name = "WHEN-WHAT")]
    pub(super) notify: Option<String>,
    /// Only print the environment that the agent would get
    #[arg(long)]
    pub(super) env: bool,
    /// Only open a shell with that environment
    #[arg(long, conflicts_with = "env")]
    pub(super) shell: bool,
    /// Print everything as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Print only what the agent prints
    #[arg(short, long)]
    pub(super) quiet: bool,
    /// Run even if a cluster manages the resource here
    #[arg(long)]
    pub(super) force: bool,
    #[arg(long = "action", hide = true)]
    old_action: Option<String>,
    #[arg(long = "agent", hide = true)]
    old_agent: Option<String>,
    #[arg(long, hide = true, default_value = "ocf")]
    class: String,
    #[arg(long, hide = true)]
    provider: Option<String>,
}

impl RunArguments {
    /// The operation.
    pub(super) fn action(&self) -> &str {
        let given = self.old_action.as_deref().or(self.action.as_deref());
        given.unwrap_or_default()
    }

    /// The resource, or the agent as `class:provider:type`.
    pub(super) fn target(&self) -> String {
        match (&self.old_agent, &self.provider) {
            (Some(agent), Some(provider)) => format!("{}:{provider}:{agent}", self.class),
            (Some(agent), None) => format!("{}:{agent}", self.class),
            (None, _) => self.target.clone().unwrap_or_default(),
        }
    }
}

/// Selects the resource and the node.
#[derive(Clone, Debug, Args)]
pub(super) struct SubjectArguments {
    /// Set a parameter, or replace a configured one. Can be repeated
    #[arg(short = 'p', long = "param", short_alias = 'o', alias = "option", value_name = "NAME=VALUE", value_parser = pair)]
    pub(super) parameters: Vec<(String, String)>,
    /// Configuration: a cib.xml of Systole, Pacemaker or Heartbeat 2 (default: that of the running cluster, or the last one
    /// stored on this machine)
    #[arg(long, value_name = "FILE")]
    pub(super) cib: Option<PathBuf>,
    /// Run as if on this node (default: this machine if it is in the configuration, otherwise the first node)
    #[arg(long)]
    pub(super) node: Option<String>,
    /// With an agent: the name of the resource
    #[arg(long, alias = "resource", default_value = "test")]
    pub(super) name: String,
    /// Also look for PROVIDER/AGENT in this directory. Can be repeated
    #[arg(long, value_name = "DIR")]
    pub(super) agents: Vec<PathBuf>,
    /// OCF root directory
    #[arg(long, env = "OCF_ROOT", value_name = "DIR")]
    pub(super) ocf_root: Option<PathBuf>,
}

/// Test whether an agent does what clusters rely on
///
/// The resource is started, monitored, stopped, killed and restarted on this machine. Do not run this where it is in use.
#[derive(Debug, Parser)]
#[command(name = "ocf-runner test", bin_name = "ocf-runner test", version)]
pub(crate) struct TestArguments {
    /// Resource of the configuration, or an agent such as ocf:heartbeat:IPaddr2 or ./my-agent
    #[arg(value_name = "RESOURCE|AGENT")]
    pub(super) target: String,
    #[command(flatten)]
    pub(super) subject: SubjectArguments,
    /// Use separate network, process and mount namespaces, with the address 192.0.2.254/24 on eth0. This machine's own
    /// addresses are not touched
    #[arg(long)]
    pub(super) isolated: bool,
    /// Print everything as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Write the findings as JUnit XML, for build servers
    #[arg(long, value_name = "FILE", value_parser = client::report_file::junit)]
    pub(super) junit: Option<PathBuf>,
    /// Print only warnings and failures
    #[arg(short, long)]
    pub(super) quiet: bool,
    /// Run even if a cluster manages the resource here
    #[arg(long)]
    pub(super) force: bool,
}

/// List the agents on this machine
#[derive(Debug, Parser)]
#[command(name = "ocf-runner list", bin_name = "ocf-runner list", version)]
pub(crate) struct ListArguments {
    /// List only agents with this word in their name or description
    pub(super) word: Option<String>,
    /// Print only names, which is much faster
    #[arg(long)]
    pub(super) names: bool,
    /// Print everything as JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) place: PlaceArguments,
}

/// Where to look for agents.
#[derive(Clone, Debug, Args)]
pub(super) struct PlaceArguments {
    /// Also look for PROVIDER/AGENT in this directory. Can be repeated
    #[arg(long, value_name = "DIR")]
    pub(super) agents: Vec<PathBuf>,
    /// OCF root directory
    #[arg(long, env = "OCF_ROOT", value_name = "DIR")]
    pub(super) ocf_root: Option<PathBuf>,
}

/// Describe an agent and its parameters
#[derive(Debug, Parser)]
#[command(name = "ocf-runner info", bin_name = "ocf-runner info", version)]
pub(crate) struct InfoArguments {
    /// Name such as ocf:heartbeat:IPaddr2, or only its last part
    pub(super) agent: String,
    /// Show the full descriptions of parameters
    #[arg(short = 'a', long, action = ArgAction::SetTrue)]
    pub(super) all: bool,
    #[command(flatten)]
    pub(super) place: PlaceArguments,
}

/// Compare agents, their metadata and the programs they call with those of another machine
///
/// Both steps at once: ssh beta ocf-runner compare --save - | ocf-runner compare -
#[derive(Debug, Parser)]
#[command(name = "ocf-runner compare", bin_name = "ocf-runner compare", version)]
pub(crate) struct CompareArguments {
    /// List that --save wrote on the other machine; - for standard input
    #[arg(required_unless_present = "save")]
    pub(super) file: Option<PathBuf>,
    /// Write this machine's list; - for standard output
    #[arg(long, value_name = "FILE", conflicts_with = "file", value_parser = client::report_file::json("agents"))]
    pub(super) save: Option<PathBuf>,
    /// Compare only the agents that this configuration uses
    #[arg(long, value_name = "FILE")]
    pub(super) cib: Option<PathBuf>,
    #[command(flatten)]
    pub(super) place: PlaceArguments,
}

/// The whole command line, for man pages and completions. The commands `test`, `list`, `info` and `compare` are handled
/// before these arguments are parsed.
pub fn whole() -> clap::Command {
    let more = [
        ("test", TestArguments::command()),
        ("list", ListArguments::command()),
        ("info", InfoArguments::command()),
        ("compare", CompareArguments::command()),
    ];
    let more = more.map(|(name, command)| command.name(name));
    RunArguments::command().subcommands(more)
}

fn pair(text: &str) -> Result<(String, String), String> {
    let pairs = overrides(&[text.to_owned()]).map_err(|failure| failure.text)?;
    pairs.into_iter().next().ok_or_else(String::new)
}
