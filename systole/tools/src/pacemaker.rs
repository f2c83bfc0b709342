//! Stand-ins for Pacemaker's daemons. Other programs (pcs, crmsh, Hawk) call them to find out the available options
//! (`pacemaker-schedulerd metadata`) and the version. They only answer these queries.

use cib::{
    Element,
    options::{self, Kind, Setting, cluster},
};
use client::{
    Failure,
    compatible::{FEATURE_SET, LIKE},
    exit,
    output::text_element,
};
use std::{ffi::OsString, io::Write as _, process::ExitCode};

/// What other programs can ask of a daemon.
struct Daemon {
    name: &'static str,
    about: &'static str,
    options: fn() -> Vec<&'static Setting>,
}

/// Cluster options that two of Pacemaker's other daemons read. The scheduler has all others.
const OF_BASED: &[Setting] = &[cluster::ENABLE_ACL];
const OF_CONTROLD: &[Setting] = &[
    cluster::CLUSTER_NAME,
    cluster::DC_DEADTIME,
    cluster::CLUSTER_RECHECK_INTERVAL,
    cluster::LOAD_THRESHOLD,
    cluster::NODE_ACTION_LIMIT,
    cluster::FENCE_REACTION,
    cluster::ELECTION_TIMEOUT,
    cluster::SHUTDOWN_ESCALATION,
    cluster::JOIN_INTEGRATION_TIMEOUT,
    cluster::JOIN_FINALIZATION_TIMEOUT,
    cluster::TRANSITION_DELAY,
    cluster::FENCING_WATCHDOG_TIMEOUT,
    cluster::FENCING_MAX_ATTEMPTS,
    cluster::STALL_TOLERANCE,
    cluster::LAST_MAN_STANDING,
    cluster::LOST_VOTER_POLICY,
    cluster::TAKEOVER_WAIT_LIMIT,
    cluster::TAKEOVER_WITHOUT_FENCING,
    cluster::HOLD_FEATURE_LEVEL,
];

const DAEMONS: [Daemon; 6] = [
    Daemon {
        name: "pacemaker-based",
        about: "Options of the cluster for access to its configuration",
        options: || OF_BASED.iter().collect(),
    },
    Daemon {
        name: "pacemaker-controld",
        about: "Options of the cluster for its nodes and their coordinator",
        options: || OF_CONTROLD.iter().collect(),
    },
    Daemon {
        name: "pacemaker-schedulerd",
        about: "Options of the cluster for what runs where",
        options: || {
            let of_others = [OF_BASED, OF_CONTROLD].concat();
            let all = options::CLUSTER.iter();
            all.filter(|option| !of_others.contains(option)).collect()
        },
    },
    Daemon {
        name: "pacemaker-fenced",
        about: "Parameters of every fence device, besides those of its agent",
        options: || options::FENCING.iter().collect(),
    },
    Daemon {
        name: "pacemaker-attrd",
        about: "Attributes of nodes have no options",
        options: Vec::new,
    },
    Daemon {
        name: "pacemaker-execd",
        about: "Running agents has no options of the cluster",
        options: Vec::new,
    },
];

/// The program of this name.
pub fn daemon(name: &str, args: &[OsString]) -> ExitCode {
    match DAEMONS.iter().find(|daemon| daemon.name == name) {
        Some(daemon) => answer(args, daemon),
        None => refuse(name),
    }
}

/// `pacemakerd`.
pub fn pacemakerd(args: Vec<OsString>) -> ExitCode {
    let mut output = client::output::unparsed("pacemakerd", &args);
    if output.is_xml() {
        let result = description(&args).map(|element| output.element(element));
        return output.finish(result.map(|()| exit::OK));
    }
    match args.first().and_then(|word| word.to_str()) {
        Some("-$" | "--version") => say(&format!("Pacemaker {LIKE}\n{}\n", ours())),
        Some("-F" | "--features") => say(&format!(
            "Pacemaker {LIKE} (Build: {})\n Supporting v{}: \n",
            ours(),
            FEATURE_SET
        )),
        _ => refuse("pacemakerd"),
    }
}

/// The answer of `pacemakerd` in XML.
fn description(args: &[OsString]) -> Result<Element, Failure> {
    let found = args.iter().find_map(|word| match word.to_str()? {
        "-$" | "--version" => Some(client::compatible::version()),
        "-F" | "--features" => Some(
            Element::new("pacemakerd")
                .with_attr("version", LIKE)
                .with_attr("build", ours())
                .with_attr("feature_set", FEATURE_SET),
        ),
        _ => None,
    });
    found.ok_or_else(|| Failure::usage("this program only answers --features and --version"))
}

/// `cibadmin -!`: the version and the optional features. Hawk offers access control only if it finds `acls`.
pub(crate) fn features() -> ExitCode {
    say(&format!("Pacemaker {LIKE} (Build: {}): acls\n", ours()))
}

fn answer(args: &[OsString], daemon: &Daemon) -> ExitCode {
    match args.first().and_then(|word| word.to_str()) {
        Some("metadata") => say(&metadata(daemon)),
        Some("version") => say(&format!("CRM Version: {LIKE} ({})\n", ours())),
        Some("-$" | "--version") => say(&format!("Pacemaker {LIKE}\n{}\n", ours())),
        _ => refuse(daemon.name),
    }
}

fn ours() -> String {
    format!("Systole {}", env!("CARGO_PKG_VERSION"))
}

fn say(text: &str) -> ExitCode {
    // Ignore a closed standard output.
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

fn refuse(name: &str) -> ExitCode {
    eprintln!(
        "{name}: this program only answers queries of other programs. To start the cluster on this node: systemctl start \
         systole"
    );
    ExitCode::from(exit::USAGE)
}

/// Formats the options as the metadata of an OCF 1.1 agent.
fn metadata(daemon: &Daemon) -> String {
    let mut parameters = Element::new("parameters");
    for option in (daemon.options)() {
        for name in option.names() {
            parameters.push(parameter(option, name));
        }
    }
    let agent = Element::new("resource-agent")
        .with_attr("name", daemon.name)
        .with_attr("version", LIKE)
        .with_child(text_element("version", "1.1"))
        .with_child(about("longdesc", daemon.about))
        .with_child(about("shortdesc", daemon.about))
        .with_child(parameters);
    format!("<?xml version=\"1.0\"?>\n{}", agent.to_xml())
}

fn parameter(option: &Setting, name: &str) -> Element {
    let mut long = option.about.to_owned();
    if let Some(instead) = option.ignored_because {
        long.push_str(&format!(". Systole ignores it: {instead}"));
    }
    if name != option.name {
        long.push_str(&format!(". Another name for {}", option.name));
    }
    // pcs recognises advanced options by these words and hides them by default.
    let short = match option.is_advanced {
        true => format!("*** Advanced Use Only *** {}", option.about),
        false => option.about.to_owned(),
    };
    let mut content = Element::new("content").with_attr("type", type_of(option.kind));
    if !option.default.is_empty() {
        content.set_attr("default", option.default);
    }
    if let Kind::OneOf(words) = option.kind {
        for word in words {
            content.push(Element::new("option").with_attr("value", word));
        }
    }
    Element::new("parameter")
        .with_attr("name", name)
        .with_child(about("longdesc", &long))
        .with_child(about("shortdesc", &short))
        .with_child(content)
}

fn about(name: &str, words: &str) -> Element {
    text_element(name, words).with_attr("lang", "en")
}

/// The type names that other programs can check.
fn type_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Boolean => "boolean",
        Kind::Integer | Kind::Count | Kind::Score | Kind::Limit | Kind::Port => "integer",
        Kind::Duration | Kind::DurationOrAutomatic => "time",
        Kind::Percentage => "percentage",
        Kind::Text => "string",
        Kind::OneOf(_) => "select",
    }
}
