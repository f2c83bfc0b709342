//! `stonith_admin`: fences nodes, and shows fence devices and the fencing history.

mod register;
mod show;

use clap::{ArgAction, ArgGroup, Parser, ValueEnum};
use client::{
    Failure,
    daemon::{Daemon, DaemonError},
    exit,
    fencing::{ANSWER_LIMIT, Fencing, runtime},
    nodes,
    output::{Output, OutputArguments, print, print_error},
    source,
    values::{parameter, time_ms},
};
use diagnosis::fence_agents;
use proto::fencing::AskRequest;
use protocol::{
    request::{Request, Response},
    view::Alone,
};
use show::{CommandResult, Event};
use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

/// Query and control the fencing of nodes.
#[derive(Debug, Parser)]
#[command(
    name = "stonith_admin",
    version,
    disable_version_flag = true,
    disable_help_flag = true
)]
#[command(override_usage = "stonith_admin --COMMAND [OPTIONS]")]
#[command(group = ArgGroup::new("command").required(true).multiple(false))]
pub struct Arguments {
    /// Register a fence device with this node's fencing daemon only (with --agent and --option). It is not stored in the
    /// configuration and is gone when the daemon ends.
    #[arg(
        short = 'R',
        long,
        value_name = "DEVICE",
        group = "command",
        requires = "agent"
    )]
    register: Option<String>,
    /// Remove a device that was added with --register.
    #[arg(short = 'D', long, value_name = "DEVICE", group = "command")]
    deregister: Option<String>,
    /// Register a topology level for NAME, @PATTERN or ATTRIBUTE=VALUE with this node's fencing daemon only (with --index
    /// and --device).
    #[arg(
        short = 'r',
        long,
        value_name = "TARGET",
        group = "command",
        requires = "index",
        requires = "device"
    )]
    register_level: Option<String>,
    /// Remove a level that was added with --register-level (with --index).
    #[arg(
        short = 'd',
        long,
        value_name = "TARGET",
        group = "command",
        requires = "index"
    )]
    deregister_level: Option<String>,
    /// List the devices of the configuration, and those added with --register.
    #[arg(short = 'L', long, group = "command")]
    list_registered: bool,
    /// List all fence agents that can be used on this node.
    #[arg(short = 'I', long, group = "command")]
    list_installed: bool,
    /// List the devices that can fence this node.
    #[arg(short = 'l', long, value_name = "NODE", group = "command")]
    list: Option<String>,
    /// List the nodes that this device can fence.
    #[arg(short = 's', long, value_name = "DEVICE", group = "command")]
    list_targets: Option<String>,
    /// Check whether this device works.
    #[arg(short = 'Q', long, value_name = "DEVICE", group = "command")]
    query: Option<String>,
    /// Show what was fenced: one node, or '*' for all (with --quiet: only when last, in seconds
    /// since 1970).
    #[arg(short = 'H', long, value_name = "NODE", group = "command")]
    history: Option<String>,
    /// With --history: delete finished events.
    #[arg(short = 'c', long, requires = "history")]
    cleanup: bool,
    /// Show when a node was last fenced.
    #[arg(short = 'h', long, value_name = "NODE", group = "command")]
    last: Option<String>,
    /// Show the metadata of a fence agent (with --agent).
    #[arg(short = 'M', long, group = "command")]
    metadata: bool,
    /// Let a fence agent validate parameters (with --agent and --option).
    #[arg(short = 'K', long, group = "command", requires = "agent")]
    validate: bool,
    /// Reboot a node through its fence devices.
    #[arg(short = 'B', long, value_name = "NODE", group = "command")]
    reboot: Option<String>,
    /// Power off a node and leave it off.
    #[arg(
        short = 'F',
        long,
        alias = "fence",
        value_name = "NODE",
        group = "command"
    )]
    off: Option<String>,
    /// Power on a node.
    #[arg(
        short = 'U',
        long,
        alias = "unfence",
        value_name = "NODE",
        group = "command"
    )]
    on: Option<String>,
    /// Confirm to the cluster that a node is off. Only use this if you have checked it yourself.
    #[arg(short = 'C', long, value_name = "NODE", group = "command")]
    confirm: Option<String>,
    /// With --register, --metadata and --validate: the fence agent.
    #[arg(short = 'a', long, value_name = "AGENT")]
    agent: Option<String>,
    /// With --register and --validate: a parameter. Can be repeated.
    #[arg(short = 'o', long, value_name = "NAME=VALUE", value_parser = parameter)]
    option: Vec<(String, String)>,
    /// With --register and --validate: a parameter whose value is in the environment variable
    /// OCF_RESKEY_NAME. Can be repeated.
    #[arg(short = 'e', long, value_name = "NAME", value_parser = parameter_of_environment)]
    env_option: Vec<(String, String)>,
    /// With --register-level: a device of the level. Can be repeated.
    #[arg(short = 'v', long, value_name = "DEVICE")]
    device: Vec<String>,
    /// With --register-level and --deregister-level: the level, from 1 to 9.
    #[arg(short = 'i', long, value_name = "LEVEL")]
    index: Option<u32>,
    /// With --last: NODE is the number of a node.
    #[arg(short = 'n', long, requires = "last")]
    as_node_id: bool,
    /// Wait this long before fencing the node, in addition to the delays of its devices.
    #[arg(short = 'y', long, value_name = "TIME", default_value = "0", value_parser = delay,
          allow_hyphen_values = true)]
    delay: Duration,
    /// Do nothing if the same action succeeded on the node within this time.
    #[arg(long, value_name = "TIME", default_value = "0", value_parser = delay)]
    tolerance: Duration,
    /// Ask all nodes for their history. Always on.
    #[arg(short = 'b', long)]
    broadcast: bool,
    /// Time limit for each device (120s, 2min).
    #[arg(short = 't', long, value_name = "TIME", default_value = "120s", value_parser = time_ms)]
    timeout: u64,
    /// The name of the requester, for the history.
    #[arg(
        short = 'T',
        long = "tag",
        alias = "client",
        value_name = "NAME",
        default_value = "stonith_admin"
    )]
    client: String,
    /// The reason, for the history.
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Print more details. Can be repeated.
    #[arg(short = 'V', long, action = ArgAction::Count)]
    verbose: u8,
    /// Print only errors.
    #[arg(short = 'q', long)]
    quiet: bool,
    /// Print this help.
    #[arg(short = '?', long, action = ArgAction::Help)]
    help: Option<bool>,
    /// Print the version.
    #[arg(short = '$', long, action = ArgAction::Version)]
    version: Option<bool>,
    /// The format of the output.
    #[arg(long, value_name = "FORM", default_value = "text")]
    output_as: Form,
    /// Write to this file ("-": standard output).
    #[arg(long, value_name = "DEST")]
    output_to: Option<PathBuf>,
    /// Has no effect; scripts use it.
    #[arg(long, hide = true)]
    text_fancy: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Form {
    Text,
    Xml,
    None,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments = match client::parse::<Arguments>("stonith_admin", &args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let result = run(&arguments);
    if arguments.output_as == Form::Xml {
        let form = OutputArguments::of(true, arguments.output_to);
        let mut output = Output::new("stonith_admin", &args, &form);
        let result = result.inspect(|shown| shown.xml(&mut output));
        let result = result.map_err(|error| Failure::new(error.exit_code(), error.to_string()));
        return output.finish(result.map(|shown| shown.code()));
    }
    let form = match arguments.quiet {
        true => Form::None,
        false => arguments.output_as,
    };
    let (code, problem) = match &result {
        Ok(shown) => (shown.code(), String::new()),
        Err(error) => (error.exit_code(), error.to_string()),
    };
    let text = match (form, &result) {
        (Form::Text, Ok(shown)) => shown.text(arguments.verbose > 0),
        (Form::None, Ok(shown)) if arguments.quiet => shown.in_short(),
        _ => String::new(),
    };
    if let Err(failure) = deliver(arguments.output_to.as_deref(), &text) {
        print_error(&format!("stonith_admin: {}", failure.text));
        return failure.code.into();
    }
    if !problem.is_empty() {
        eprintln!("stonith_admin: {problem}");
    }
    if arguments.confirm.is_some()
        && code == exit::OK
        && let Some(text) = confirmed_in_vain()
    {
        eprintln!("stonith_admin: {text}");
    }
    code.into()
}

/// Says what else is needed if no confirmation lets this node go on, because the missing voters may know more than it does.
fn confirmed_in_vain() -> Option<String> {
    let view = Daemon::connect().and_then(|mut d| d.view()).ok()?;
    let own = &view.node;
    let voters = view.members.iter().filter(|m| m.votes && *m.node != **own);
    let voters = Vec::from_iter(voters.map(|m| &*m.node)).join(" and ");
    (view.alone == Some(Alone::ForOthers) && !voters.is_empty()).then(|| {
        format!(
            "{own} still starts nothing, because {voters} may have continued without it and have a newer configuration. \
             Start {voters}; only if what is missing is gone for good: systole cluster takeover"
        )
    })
}

/// Writes the output to a file or, by default and for "-", to standard output.
fn deliver(to: Option<&Path>, text: &str) -> Result<(), Failure> {
    match to.filter(|to| to.as_os_str() != "-") {
        Some(file) => source::write_file(file, text),
        None => {
            print(text);
            Ok(())
        }
    }
}

fn run(arguments: &Arguments) -> Result<CommandResult, DaemonError> {
    if arguments.list_installed {
        return Ok(CommandResult::Names {
            title: "Installed fence devices",
            names: fence_agents::names(),
            what: "fence device",
        });
    }
    if arguments.validate {
        return validate(arguments);
    }
    if arguments.metadata {
        return metadata(arguments);
    }
    if let Some(target) = &arguments.history {
        if arguments.cleanup {
            return forget(target);
        }
        return history(target);
    }
    if let Some(node) = &arguments.last {
        return last(node, arguments.as_node_id);
    }
    let mut fencing = Fencing::connect()?;
    if let Some(request) = register::wanted(arguments) {
        fencing.register(request)?;
        return Ok(CommandResult::Text(String::new()));
    }
    if arguments.list_registered {
        return Ok(CommandResult::Devices(fencing.devices()?));
    }
    if let Some(target) = &arguments.list {
        return Ok(CommandResult::Names {
            title: "Fence devices for this node",
            names: fencing.devices_for(target)?,
            what: "fence device",
        });
    }
    if let Some(device) = &arguments.list_targets {
        return targets(&mut fencing, device);
    }
    if let Some(device) = &arguments.query {
        let answer = fencing.monitor(device, arguments.timeout)?;
        return Ok(CommandResult::Checked {
            device: device.clone(),
            problem: answer,
        });
    }
    act(&mut fencing, arguments)
}

fn act(fencing: &mut Fencing, arguments: &Arguments) -> Result<CommandResult, DaemonError> {
    let choices = [
        ("reboot", &arguments.reboot),
        ("off", &arguments.off),
        ("on", &arguments.on),
        ("confirm", &arguments.confirm),
    ];
    let chosen = choices.iter().find_map(|(a, t)| Some((*a, t.as_ref()?)));
    let Some((action, target)) = chosen else {
        return Err(DaemonError::Answer("no command was given".to_owned()));
    };
    std::thread::sleep(arguments.delay);
    let done = match arguments.tolerance {
        Duration::ZERO => None,
        tolerance => done_within(tolerance, action, target)?,
    };
    if let Some(event) = done {
        return Ok(CommandResult::Text(format!(
            "nothing to do, this was done recently (--tolerance): {}\n",
            event.timed_line().1
        )));
    }
    let reply = fencing.ask(AskRequest {
        target: target.clone(),
        action: action.to_owned(),
        timeout_ms: arguments.timeout,
        client: format!("{}.{}", arguments.client, std::process::id()),
        reason: arguments.reason.clone(),
    })?;
    let access =
        document().and_then(|cib| show::of_access(&reply.grade, action, &reply.device, &cib));
    Ok(CommandResult::Fenced {
        access,
        action,
        target: target.clone(),
        reply,
    })
}

/// The last time this action succeeded on the node, if that was within `tolerance`.
fn done_within(
    tolerance: Duration,
    action: &str,
    target: &str,
) -> Result<Option<Event>, DaemonError> {
    let now_s = jiff::Timestamp::now().as_second();
    // A time that is far ahead is from before a clock was set back, and may be of any age.
    let is_recent = |e: &Event| e.at_s().abs_diff(now_s) < tolerance.as_secs();
    let (events, _) = events(target)?;
    Ok(events
        .into_iter()
        .find(|e| e.is_done(action) && is_recent(e)))
}

/// When a node was last fenced.
fn last(node: &str, is_number: bool) -> Result<CommandResult, DaemonError> {
    let name = match is_number {
        false => node.to_owned(),
        true => name_of(node)?,
    };
    let (events, _) = events(&name)?;
    let mut fenced = events
        .iter()
        .filter(|e| e.is_done("off") || e.is_done("reboot"));
    Ok(CommandResult::Last {
        at_s: fenced.next().map(Event::at_s),
        node: name,
    })
}

fn name_of(number: &str) -> Result<String, DaemonError> {
    let document = Daemon::connect()?.document()?;
    let found = nodes::all(&document).into_iter().find(|n| n.id == number);
    found
        .map(|node| node.name)
        .ok_or_else(|| DaemonError::Missing(format!("no node has the number {number}")))
}

/// The nodes that a device can fence.
fn targets(fencing: &mut Fencing, device: &str) -> Result<CommandResult, DaemonError> {
    let all = fencing.devices()?;
    let Some(known) = all.into_iter().find(|d| d.id == device) else {
        return Ok(CommandResult::Missing(format!(
            "there is no fence device '{device}' (see --list-registered)"
        )));
    };
    let mut names = known.targets;
    if names.is_empty() {
        let document = Daemon::connect()?.document()?;
        for node in nodes::all(&document) {
            if fencing.devices_for(&node.name)?.contains(&known.id) {
                names.push(node.name);
            }
        }
    }
    Ok(CommandResult::Names {
        title: "Fence targets",
        names,
        what: "fence target",
    })
}

fn validate(arguments: &Arguments) -> Result<CommandResult, DaemonError> {
    let agent = arguments.agent.clone().unwrap_or_default();
    let parameters: Vec<_> = [&arguments.env_option[..], &arguments.option].concat();
    let limit = Duration::from_millis(arguments.timeout);
    match runtime()?.block_on(fence_agents::validate(&agent, &parameters, limit)) {
        Ok((valid, said)) => Ok(CommandResult::Validated { agent, valid, said }),
        Err(reason) => Ok(CommandResult::Missing(reason)),
    }
}

fn metadata(arguments: &Arguments) -> Result<CommandResult, DaemonError> {
    let agent = arguments.agent.as_deref().unwrap_or_default();
    let runtime = runtime()?;
    let limit = Duration::from_millis(arguments.timeout);
    match runtime.block_on(fence_agents::metadata(agent, limit)) {
        Ok(text) => Ok(CommandResult::Metadata(text)),
        Err(reason) => Ok(CommandResult::Missing(reason)),
    }
}

fn forget(target: &str) -> Result<CommandResult, DaemonError> {
    let one = (target != "*").then(|| target.into());
    let request = Request::ForgetFencing { target: one };
    Daemon::connect()?.request(&request, Some(ANSWER_LIMIT))?;
    let whom = match target {
        "*" => "all nodes",
        node => node,
    };
    Ok(CommandResult::Text(format!(
        "cleaning up fencing-history for {whom}\n"
    )))
}

fn history(target: &str) -> Result<CommandResult, DaemonError> {
    let (mut events, complete) = events(target)?;
    if let Some(cib) = complete.then(document).flatten() {
        events.iter_mut().for_each(|e| e.look_up_devices(&cib));
    }
    Ok(CommandResult::History { events, complete })
}

/// The document that says what kind each device is. A result is shown without it, too.
fn document() -> Option<cib::Element> {
    Daemon::connect().and_then(|mut d| d.document()).ok()
}

/// Returns the fencing history, and whether it is that of the whole cluster. While crmd does not answer, it is only
/// that of this node.
fn events(target: &str) -> Result<(Vec<Event>, bool), DaemonError> {
    let target = (target != "*").then(|| target.to_owned());
    let request = Request::FenceHistory {
        target: target.as_deref().map(Into::into),
    };
    let answer = Daemon::connect().and_then(|mut d| d.request(&request, Some(ANSWER_LIMIT)));
    match answer {
        Ok(Response::FenceHistory(records)) => {
            Ok((records.into_iter().map(Event::from).collect(), true))
        }
        Ok(other) => Err(DaemonError::Answer(format!("{other:?}"))),
        Err(error) => {
            let entries = Fencing::connect()
                .and_then(|mut f| f.history(target.unwrap_or_default()))
                .map_err(|_| error)?;
            Ok((entries.into_iter().map(Event::from).collect(), false))
        }
    }
}

/// Parses a delay. As in Pacemaker, -1 means none.
fn delay(text: &str) -> Result<Duration, String> {
    if text == "-1" {
        return Ok(Duration::ZERO);
    }
    let ms = cib::value::duration_ms(text);
    ms.map(Duration::from_millis)
        .ok_or_else(|| "expected a time such as 15s or 2min".to_owned())
}

fn parameter_of_environment(name: &str) -> Result<(String, String), String> {
    let variable = format!("OCF_RESKEY_{name}");
    std::env::var(&variable)
        .map(|value| (name.to_owned(), value))
        .map_err(|_| format!("{variable} is not set"))
}

impl CommandResult {
    fn code(&self) -> u8 {
        match self {
            Self::Fenced { reply, .. } if !reply.done => exit::ERROR,
            Self::Checked {
                problem: Some(_), ..
            } => exit::ERROR,
            Self::Validated { valid: false, .. } => exit::ERROR,
            Self::Missing(_) => exit::NO_SUCH,
            _ => exit::OK,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_options_fit_together() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn one_command_is_needed() {
        let parse = |words: &[&str]| Arguments::try_parse_from(words);
        assert!(parse(&["stonith_admin", "-V"]).is_err());
        assert!(parse(&["stonith_admin", "-B", "n1", "-F", "n1"]).is_err());
        let words = [
            "stonith_admin",
            "-V",
            "--fence",
            "n1",
            "-t",
            "2min",
            "--output-as=xml",
        ];
        let arguments = parse(&words).unwrap();
        assert_eq!(arguments.timeout, 120_000);
    }

    #[test]
    fn delays_and_parameters_are_read() {
        let parse = |line: &str| Arguments::try_parse_from(line.split(' '));
        let asked = parse("stonith_admin -B n1 --delay -1 --tolerance 5min -T controld").unwrap();
        assert_eq!(asked.delay, Duration::ZERO);
        assert_eq!(asked.tolerance, Duration::from_secs(300));
        assert_eq!(asked.client, "controld");
        let asked = parse("stonith_admin -K -a fence_x -o key=a=b").unwrap();
        assert_eq!(asked.option, [("key".to_owned(), "a=b".to_owned())]);
        assert!(parse("stonith_admin -K").is_err());
        assert!(parse("stonith_admin -K -a fence_x -o key").is_err());
    }
}
