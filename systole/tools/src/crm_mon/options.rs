//! The command line of `crm_mon`.

use std::{ffi::OsString, io::IsTerminal as _, path::PathBuf, process::ExitCode, time::Duration};

use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, ValueEnum};

use super::{INTERVAL, agent::Agent};
use client::{command_line, exit};
use diagnosis::view::{Filter, Reader, Section, Sections, Show};

/// Shows the state of the cluster.
#[derive(Debug, Parser)]
#[command(
    name = "crm_mon",
    version,
    disable_help_flag = true,
    disable_version_flag = true
)]
pub struct Arguments {
    /// Show this help.
    #[arg(short = '?', long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    /// Show the version.
    #[arg(short = '$', long, action = clap::ArgAction::Version)]
    version: Option<bool>,
    /// The output format.
    #[arg(long = "output-as", value_name = "FORMAT")]
    output_as: Option<OutputAs>,
    /// Write to this file ("-": standard output).
    #[arg(long = "output-to", value_name = "DEST")]
    output_to: Option<PathBuf>,
    /// Start an HTML page with HTTP headers, for a web server.
    #[arg(long = "html-cgi")]
    html_cgi: bool,
    /// Style sheet of an HTML page.
    #[arg(long = "html-stylesheet", value_name = "URI")]
    html_stylesheet: Option<String>,
    /// Title of an HTML page.
    #[arg(long = "html-title", value_name = "TITLE")]
    html_title: Option<String>,
    /// Print as XML, once (like --output-as=xml, but the root element is `crm_mon`).
    #[arg(short = 'X', long = "as-xml")]
    as_xml: bool,
    /// Write an HTML page to this file (same as --output-as=html --output-to=FILE).
    #[arg(short = 'h', long = "as-html", value_name = "FILE")]
    as_html: Option<PathBuf>,
    /// Print an HTML page for a web server (same as --output-as=html --html-cgi).
    #[arg(short = 'w', long = "web-cgi")]
    web_cgi: bool,
    /// Print as text (same as --output-as=text).
    #[arg(short = 'N', long = "disable-ncurses")]
    disable_ncurses: bool,
    /// Sections to show, separated by commas; "list" lists them.
    #[arg(short = 'I', long, value_name = "SECTION(s)")]
    include: Vec<String>,
    /// Sections to omit, separated by commas; "list" lists them.
    #[arg(short = 'U', long, value_name = "SECTION(s)")]
    exclude: Vec<String>,
    /// Show only this node, or the nodes with this tag.
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Show only this resource, or the resources with this tag.
    #[arg(long, value_name = "RSC")]
    resource: Option<String>,
    /// Group resources by the nodes they run on.
    #[arg(short = 'n', long = "group-by-node")]
    group_by_node: bool,
    /// Show resources that do not run, too.
    #[arg(short = 'r', long)]
    inactive: bool,
    /// Show fail counts of resources.
    #[arg(short = 'f', long)]
    failcounts: bool,
    /// Show the operation history.
    #[arg(short = 'o', long)]
    operations: bool,
    /// Show the operation history with times.
    #[arg(short = 't', long = "timing-details")]
    timing_details: bool,
    /// Show tickets.
    #[arg(short = 'c', long)]
    tickets: bool,
    /// Show fencing actions: 0 none, 1 failed and pending, 2 also successful, 3 every single one.
    #[arg(short = 'm', long = "fence-history", value_name = "LEVEL", num_args = 0..=1,
          default_missing_value = "2", value_parser = clap::value_parser!(u8).range(0..=3))]
    fence_history: Option<u8>,
    /// Show location constraints that ban resources (only those whose ids start with PREFIX).
    #[arg(short = 'L', long = "neg-locations", value_name = "PREFIX", num_args = 0..=1,
          default_missing_value = "")]
    neg_locations: Option<String>,
    /// Show node attributes.
    #[arg(short = 'A', long = "show-node-attributes")]
    show_node_attributes: bool,
    /// Hide the summary.
    #[arg(short = 'D', long = "hide-headers")]
    hide_headers: bool,
    /// Show node ids and every instance of a clone.
    #[arg(short = 'R', long = "show-detail")]
    show_detail: bool,
    /// Show counts instead of names.
    #[arg(short = 'b', long)]
    brief: bool,
    /// Show operations in progress (always shown).
    #[arg(short = 'j', long)]
    pending: bool,
    /// Show the state in one line.
    #[arg(short = 's', long = "simple-status")]
    simple_status: bool,
    /// Time between two updates: seconds, or a number with a unit (ms, s, min, h).
    #[arg(short = 'i', long, value_name = "TIMESPEC", value_parser = span)]
    interval: Option<Duration>,
    /// Show the state once and exit.
    #[arg(short = '1', long = "one-shot")]
    one_shot: bool,
    /// Run in the background (with --output-to, --as-html or --external-agent).
    #[arg(short = 'd', long)]
    daemonize: bool,
    /// With --daemonize: the file for the process id.
    #[arg(
        short = 'p',
        long,
        value_name = "FILE",
        default_value = "/tmp/ClusterMon.pid"
    )]
    pid_file: PathBuf,
    /// Run this program for every resource operation that has ended since the last update.
    #[arg(short = 'E', long, value_name = "FILE")]
    external_agent: Option<PathBuf>,
    /// The recipient that is passed to the program.
    #[arg(short = 'e', long, value_name = "RCPT", requires = "external_agent")]
    external_recipient: Option<String>,
    /// Run the program for fencing actions, too.
    #[arg(short = 'W', long, requires = "external_agent")]
    watch_fencing: bool,
    /// Show the cluster once, as it was at this time, from the flight recorder: '03:12', '2026-12-21 03:12:05.250', '20 minutes ago'.
    #[arg(long, value_name = "WHEN", conflicts_with = "xml_file")]
    at: Option<String>,
    /// Read the configuration from this file, as with the variable CIB_file.
    #[arg(short = 'x', long, value_name = "FILE", hide = true)]
    xml_file: Option<PathBuf>,
    /// Has no effect; scripts use it.
    #[arg(long, hide = true)]
    text_fancy: bool,
    /// Marks the background process.
    #[arg(long, hide = true, requires = "daemonize")]
    in_background: bool,
    /// Print more.
    #[arg(short = 'V', long, action = clap::ArgAction::Count)]
    verbose: u8,
    /// Print less.
    #[arg(short = 'Q', long)]
    quiet: bool,
    /// Extra words are ignored, as in Pacemaker: crmsh passes some.
    #[arg(hide = true)]
    _passed_over: Vec<String>,
}

/// Values of `--output-as`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OutputAs {
    /// Text, refreshed continuously.
    Console,
    /// An HTML page.
    Html,
    /// Nothing.
    None,
    /// Text.
    Text,
    /// XML for programs.
    Xml,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// Text for people.
    Text,
    /// An HTML page.
    Html,
    /// XML for programs.
    Xml,
    /// Nothing.
    None,
}

/// The requests from the command line.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) form: Form,
    /// Whether the root of XML output is `<crm_mon>`.
    pub(super) old_root: bool,
    pub(super) to: Option<PathBuf>,
    /// The file to read the configuration from, instead of the cluster.
    pub(super) from: Option<PathBuf>,
    /// The time in the past to show, instead of the present.
    pub(super) at: Option<String>,
    /// The head of an HTML page.
    pub(super) page: String,
    pub(super) cgi: bool,
    pub(super) show: Show,
    node: Option<String>,
    resource: Option<String>,
    /// Whether to show every fencing action, not only the newest of its kind.
    pub(super) every_fencing: bool,
    /// Whether to print one line only.
    pub(super) simple: bool,
    /// Whether to refresh continuously.
    pub(super) again: bool,
    pub(super) interval: Duration,
    pub(super) background: Background,
    pub(super) pid_file: PathBuf,
    /// The program to run for events.
    pub(super) agent: Option<Agent>,
    /// The list of section names, if requested.
    pub(super) list: Option<String>,
}

impl Wanted {
    /// The nodes and resources to show.
    pub(super) fn filter(&self, view: &scheduler::view::View) -> Filter {
        Filter::new(view, self.node.as_deref(), self.resource.as_deref())
    }
}

/// Whether to run in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Background {
    /// Run in the foreground.
    No,
    /// Start a background process.
    Begin,
    /// This is the background process.
    Here,
}

/// Parses the command line; prints an error (or help) and returns it as an exit code.
///
/// # Errors
/// The exit code to end with.
pub(super) fn read(args: &[OsString]) -> Result<Wanted, ExitCode> {
    let report = |error| client::report_parsing("crm_mon", args, &error);
    let matches = Arguments::command()
        .try_get_matches_from(command_line("crm_mon", args))
        .map_err(report)?;
    let arguments = Arguments::from_arg_matches(&matches).map_err(report)?;
    wanted(arguments, &matches).map_err(|text| {
        client::output::unparsed("crm_mon", args)
            .finish(Err(client::Failure::new(exit::USAGE, text)))
    })
}

fn wanted(arguments: Arguments, matches: &ArgMatches) -> Result<Wanted, String> {
    let form = form(&arguments);
    let listed = arguments.include.iter().chain(&arguments.exclude);
    let list = listed
        .into_iter()
        .any(|l| l == "list")
        .then(Sections::names);
    let (sections, ban_prefix) = match list {
        Some(_) => Default::default(),
        None => sections(&arguments, matches, form)?,
    };
    let watched = std::io::stdout().is_terminal() || arguments.interval.is_some();
    let text = form == Form::Text && !arguments.simple_status;
    let refresh = (!arguments.one_shot).then_some(arguments.interval.unwrap_or(INTERVAL));
    let background = background(&arguments)?;
    Ok(Wanted {
        form,
        old_root: arguments.as_xml,
        to: arguments.output_to.or(arguments.as_html),
        from: arguments.xml_file,
        page: page(&arguments.html_title, &arguments.html_stylesheet, refresh),
        cgi: arguments.html_cgi || arguments.web_cgi,
        show: Show {
            bare: false,
            sections,
            inactive: arguments.inactive || form == Form::Xml,
            by_node: arguments.group_by_node,
            brief: arguments.brief && form != Form::Xml,
            detail: arguments.show_detail,
            timing: arguments.timing_details || form == Form::Xml,
            ban_prefix,
        },
        node: arguments.node,
        resource: arguments.resource,
        every_fencing: arguments.fence_history == Some(3),
        simple: arguments.simple_status,
        again: text && !arguments.one_shot && watched && arguments.at.is_none(),
        at: arguments.at,
        interval: arguments.interval.unwrap_or(INTERVAL),
        background,
        pid_file: arguments.pid_file,
        agent: arguments.external_agent.map(|program| Agent {
            program,
            recipient: arguments.external_recipient.unwrap_or_default(),
            fencing: arguments.watch_fencing,
        }),
        list,
    })
}

fn background(arguments: &Arguments) -> Result<Background, String> {
    let has_reader = arguments.output_to.is_some()
        || arguments.as_html.is_some()
        || arguments.external_agent.is_some();
    match (arguments.daemonize, arguments.in_background) {
        (false, _) => Ok(Background::No),
        (true, _) if !has_reader => Err(
            "--daemonize has no destination: add --output-to FILE or --external-agent FILE"
                .to_owned(),
        ),
        (true, false) => Ok(Background::Begin),
        (true, true) => Ok(Background::Here),
    }
}

fn form(arguments: &Arguments) -> Form {
    match arguments.output_as {
        Some(OutputAs::Xml) => Form::Xml,
        Some(OutputAs::Html) => Form::Html,
        Some(OutputAs::None) => Form::None,
        _ if arguments.as_xml => Form::Xml,
        _ if arguments.as_html.is_some() || arguments.web_cgi => Form::Html,
        _ => Form::Text,
    }
}

/// Returns the head of an HTML page; with `refresh`, browsers reload it after that time.
fn page(title: &Option<String>, stylesheet: &Option<String>, refresh: Option<Duration>) -> String {
    let escaped = |text: &str| {
        text.replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('"', "&quot;")
    };
    let title = title.as_deref().unwrap_or("Cluster status");
    let mut head = format!("<title>{}</title>\n", escaped(title));
    if let Some(refresh) = refresh {
        let seconds = refresh.as_secs().max(1);
        head.push_str(&format!(
            "<meta http-equiv=\"refresh\" content=\"{seconds}\">\n"
        ));
    }
    if let Some(uri) = stylesheet {
        let uri = escaped(uri);
        head.push_str(&format!("<link rel=\"stylesheet\" href=\"{uri}\">\n"));
    }
    head
}

/// Applies the options that add or remove sections, in the order in which they were typed.
fn sections(
    arguments: &Arguments,
    matches: &ArgMatches,
    form: Form,
) -> Result<(Sections, String), String> {
    let reader = match form {
        Form::Xml => Reader::Program,
        _ => Reader::Person,
    };
    let mut sections = Sections::default_of(reader);
    let mut prefix = arguments.neg_locations.clone().unwrap_or_default();
    let mut changes: Vec<(usize, &str, &str)> = Vec::new();
    for (id, values) in [
        ("include", &arguments.include),
        ("exclude", &arguments.exclude),
    ] {
        let places = matches.indices_of(id).into_iter().flatten();
        changes.extend(places.zip(values).map(|(at, list)| (at, id, list.as_str())));
    }
    for (id, section) in [
        ("failcounts", "failcounts"),
        ("operations", "operations"),
        ("timing_details", "operations"),
        ("tickets", "tickets"),
        ("neg_locations", "bans"),
        ("show_node_attributes", "attributes"),
    ] {
        if typed(matches, id) {
            changes.push((place(matches, id), "include", section));
        }
    }
    if arguments.hide_headers {
        changes.push((place(matches, "hide_headers"), "exclude", "summary"));
    }
    changes.sort_by_key(|(at, _, _)| *at);
    for (_, verb, list) in changes {
        let result = match verb {
            "include" => sections.include(list, reader).map(|found| {
                prefix = found.unwrap_or_else(|| std::mem::take(&mut prefix));
            }),
            _ => sections.exclude(list),
        };
        result.map_err(|error| error.to_string())?;
    }
    if let Some(level) = arguments.fence_history {
        sections.set_fencing(level);
    }
    Ok((sections, prefix))
}

fn typed(matches: &ArgMatches, id: &str) -> bool {
    matches.value_source(id) == Some(clap::parser::ValueSource::CommandLine)
}

fn place(matches: &ArgMatches, id: &str) -> usize {
    matches
        .indices_of(id)
        .and_then(|mut places| places.next())
        .unwrap_or(0)
}

/// Parses a duration: seconds, or a number with a unit.
fn span(text: &str) -> Result<Duration, String> {
    let ms = cib::value::duration_ms(text).ok_or_else(|| {
        format!("'{text}' is not a duration; use seconds, or a number with ms, s, min or h")
    })?;
    Ok(Duration::from_millis(ms))
}

/// Applies a key that was pressed while the state is on the screen. `None`: the key has no effect.
pub(super) fn toggle(show: &mut Show, key: char) -> Option<()> {
    match key {
        'c' => show.sections.toggle(Section::Tickets),
        'f' => show.sections.toggle(Section::FailCounts),
        'o' => show.sections.toggle(Section::Operations),
        'A' => show.sections.toggle(Section::Attributes),
        'L' => show.sections.toggle(Section::Bans),
        'D' => show.sections.toggle_summary(),
        't' => {
            show.timing = !show.timing;
            show.sections.add(Section::Operations);
        }
        'n' => show.by_node = !show.by_node,
        'r' => show.inactive = !show.inactive,
        'R' => show.detail = !show.detail,
        'b' => show.brief = !show.brief,
        'm' => show.sections.toggle(Section::FencingSucceeded),
        _ => return None,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(words: &[&str]) -> Wanted {
        let args: Vec<OsString> = words.iter().map(OsString::from).collect();
        read(&args).unwrap()
    }

    #[test]
    fn what_is_typed_later_wins() {
        let wanted = parsed(&["-1", "--exclude=all", "--include=nodes"]);
        assert_eq!(wanted.show.sections, Sections::of(&[Section::Nodes]));
        let wanted = parsed(&["-1", "--include=nodes", "--exclude=all", "-A"]);
        assert_eq!(wanted.show.sections, Sections::of(&[Section::Attributes]));
        let wanted = parsed(&["-1", "-L", "-c"]);
        assert!(wanted.show.sections.has(Section::Bans));
        assert!(wanted.show.sections.has(Section::Tickets));
    }

    #[test]
    fn wrong_words_are_usage_errors() {
        for words in [
            ["--include=nodez", "-1"],
            ["-i", "soon"],
            ["--output-as=yaml", "-1"],
        ] {
            let args: Vec<OsString> = words.iter().map(OsString::from).collect();
            assert!(read(&args).is_err(), "{words:?}");
        }
        assert_eq!(span("1500ms"), Ok(Duration::from_millis(1500)));
        assert_eq!(span("2min"), Ok(Duration::from_secs(120)));
    }
}
