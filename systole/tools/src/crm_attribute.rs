//! `crm_attribute`: shows and changes attributes of nodes and options of the cluster.

use cib::{
    Element,
    edit::{Action, Operation},
    lasting::{self, Kept},
    options::{Setting, cluster},
};
use clap::Parser;
use client::{
    CommonArguments, Failure, Tool,
    attributes::{self, Attribute, Place},
    exit,
    nodes::{self, Node},
    options,
    output::Output,
    source::Source,
};
use diagnosis::verification::advice;
use std::{ffi::OsString, process::ExitCode};

/// Shows and changes attributes of nodes and of the cluster.
#[derive(Debug, Parser)]
#[command(name = "crm_attribute", version, disable_version_flag = true)]
pub struct Arguments {
    /// The attribute (default when showing: all).
    #[arg(short = 'n', long, visible_alias = "attr-name", value_name = "NAME")]
    name: Option<String>,
    /// All attributes whose names match this regular expression.
    #[arg(short = 'P', long, value_name = "PATTERN", conflicts_with = "name")]
    pattern: Option<String>,
    /// The promotion score of this resource (default: OCF_RESOURCE_INSTANCE), instead of --name.
    #[arg(short = 'p', long, num_args = 0..=1, value_name = "RESOURCE", default_missing_value = "",
          overrides_with = "promotion", short_alias = 'r', aliases = ["resource", "resource-id"])]
    promotion: Option<String>,
    /// Set the attribute to this value.
    #[arg(
        short = 'v',
        long,
        visible_alias = "attr-value",
        value_name = "VALUE",
        allow_hyphen_values = true
    )]
    update: Option<String>,
    /// Show the attribute (the default without --update and --delete).
    #[arg(short = 'G', long, visible_alias = "get-value", conflicts_with_all = ["update", "delete"])]
    query: bool,
    /// Delete the attribute.
    #[arg(
        short = 'D',
        long,
        visible_alias = "delete-attr",
        conflicts_with = "update"
    )]
    delete: bool,
    /// The node (default, except for cluster options: this one).
    #[arg(
        short = 'N',
        long,
        short_alias = 'U',
        visible_alias = "uname",
        alias = "node-uname",
        value_name = "NODE"
    )]
    node: Option<String>,
    /// `reboot`: until the node restarts; `forever`: permanently.
    #[arg(short = 'l', long, value_name = "LIFETIME")]
    lifetime: Option<String>,
    /// `crm_config`, `nodes`, `status`, `rsc_defaults`, `op_defaults` or `tickets`.
    #[arg(short = 't', long = "type", value_name = "SECTION")]
    section: Option<String>,
    /// Use the node's utilization attributes (its capacity).
    #[arg(short = 'z', long)]
    utilization: bool,
    /// The id of the attribute set.
    #[arg(short = 's', long, value_name = "ID")]
    set_name: Option<String>,
    /// The id of the attribute.
    #[arg(short = 'i', long, alias = "attr-id", value_name = "ID")]
    id: Option<String>,
    /// The value to show if the attribute is not set.
    #[arg(short = 'd', long, value_name = "VALUE", allow_hyphen_values = true)]
    default: Option<String>,
    /// Evaluate `name++` and `name+=N` (always the case here).
    #[arg(long)]
    score: bool,
    /// List all cluster options with their descriptions.
    #[arg(long, num_args = 0..=1, value_name = "WHAT", default_missing_value = "cluster")]
    list_options: Option<String>,
    /// With --list-options: include advanced and deprecated options.
    #[arg(long)]
    all: bool,
    /// Print only the value.
    #[arg(short = 'q', long, short_alias = 'Q')]
    quiet: bool,
    /// Wait until the change has taken effect (always the case here).
    #[arg(long, hide = true)]
    wait: Option<String>,
    /// Has no effect; old scripts use it.
    #[arg(short = '!', long, hide = true)]
    inhibit_policy_engine: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `crm_attribute`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crm_attribute";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if let Some(what) = &self.list_options {
            return list_options(what, self.all, output);
        }
        let wanted = self.wanted()?;
        if let Some(amount) = self.update.as_ref().filter(|_| self.utilization) {
            crate::utilization::check(amount, output)?;
        }
        let mut source = Source::from_environment()?;
        if let (Some(value), Name::Exact(name)) = (&self.update, &wanted.name)
            && matches!(self.section_name(), Ok("nodes" | "status"))
        {
            advice::tell(advice::OF_NODE, name, value, output);
        }
        if let Some(done) = self.at_once(&mut source, &wanted) {
            return done;
        }
        let document = source.document()?;
        let place = self.place(&source, &document)?;
        if let Some(value) = &self.update {
            let code = update(&mut source, &document, &place, &wanted, value, output)?;
            if let (Name::Exact(name), "crm_config") = (&wanted.name, place.section()) {
                advice::tell(advice::OF_CLUSTER, name, value, output);
                advice::tell_hidden(&source.document()?, name, output);
            }
            Ok(code)
        } else if self.delete {
            delete(&mut source, &document, &place, &wanted, output)
        } else {
            let found_out = found_out(&source, &place, &wanted);
            show(&document, &place, &wanted, found_out, self, output)
        }
    }
}

/// The attributes to look for.
#[derive(Debug)]
struct Wanted {
    /// The name, or a pattern for names.
    name: Name,
    /// The id of the set that contains it.
    set: Option<String>,
    /// The id of the attribute.
    id: Option<String>,
}

impl Wanted {
    /// Returns the matching attributes in document order.
    fn find(&self, document: &Element, place: &Place) -> Vec<Attribute> {
        let mut found = place.find(document, None);
        found.retain(|it| {
            self.name.matches(&it.name)
                && self.set.as_ref().is_none_or(|set| *set == it.set)
                && self.id.as_ref().is_none_or(|id| *id == it.id)
        });
        found
    }
}

/// How the wanted attributes are named.
#[derive(Debug)]
enum Name {
    /// This name.
    Exact(String),
    /// All names that match.
    Pattern(regex_lite::Regex),
    /// Any name.
    Any,
}

impl Name {
    fn matches(&self, name: &str) -> bool {
        match self {
            Self::Exact(exact) => exact == name,
            Self::Pattern(pattern) => pattern.is_match(name),
            Self::Any => true,
        }
    }
}

impl Arguments {
    fn wanted(&self) -> Result<Wanted, Failure> {
        let name = match (&self.pattern, &self.promotion) {
            (Some(pattern), _) => Name::Pattern(regex_lite::Regex::new(pattern).map_err(|e| {
                Failure::usage(format!(
                    "'{pattern}' is not a valid regular expression: {e}"
                ))
            })?),
            (None, Some(resource)) => Name::Exact(promotion_score(resource)?),
            (None, None) => match &self.name {
                Some(name) => Name::Exact(name.clone()),
                None if self.update.is_none() && !self.delete => Name::Any,
                None => {
                    return Err(Failure::usage(
                        "specify the attribute with --name NAME or --pattern PATTERN",
                    ));
                }
            },
        };
        Ok(Wanted {
            name,
            set: self.set_name.clone(),
            id: self.id.clone(),
        })
    }

    /// Sets a transient attribute of a running cluster without first reading its whole configuration: agents set their
    /// promotion scores with every monitor.
    fn at_once(&self, source: &mut Source, wanted: &Wanted) -> Option<Result<u8, Failure>> {
        let Name::Exact(name) = &wanted.name else {
            return None;
        };
        let sets = self.update.is_some() || self.delete;
        if source.is_file() || !sets || self.utilization || self.section_name().ok()? != "status" {
            return None;
        }
        let node = self.node.clone().unwrap_or_else(|| source.own_node());
        let node = Node {
            id: node.clone(),
            name: node,
            kind: nodes::Kind::Cluster,
        };
        let done = source.set_transient(&node, name, self.update.as_deref());
        Some(done.map(|()| exit::OK))
    }

    /// Returns the section that --type, --lifetime, --promotion, --utilization and --node select.
    fn section_name(&self) -> Result<&str, Failure> {
        Ok(match (self.section.as_deref(), self.lifetime.as_deref()) {
            (Some(section), _) => section,
            (None, Some("reboot")) => "status",
            (None, Some("forever")) => "nodes",
            (None, Some(other)) => {
                let text = format!("'{other}' is not a lifetime; use reboot or forever");
                return Err(Failure::usage(text));
            }
            (None, None) if self.utilization => "nodes",
            (None, None) if self.promotion.is_some() => "status",
            (None, None) if self.node.is_some() => "nodes",
            (None, None) => "crm_config",
        })
    }

    fn place(&self, source: &Source, document: &Element) -> Result<Place, Failure> {
        let section = self.section_name()?;
        // As in Pacemaker, everything except options and tickets belongs to a node.
        let name = self.node.clone().or_else(|| {
            let about_node = !matches!(section, "crm_config" | "tickets");
            about_node.then(|| source.own_node())
        });
        let node = match name.filter(|_| !matches!(section, "crm_config" | "tickets")) {
            Some(name) => Some(nodes::find_by_any(document, &name).ok_or_else(|| {
                let text = format!("Could not map name={name} to a UUID: there is no such node");
                Failure::no_such(text)
            })?),
            None => None,
        };
        place_in(section, node, self.utilization)
    }
}

/// Returns the place for a value of `--type`.
///
/// # Errors
/// The section does not exist, or it needs a node and none is given.
fn place_in(section: &str, node: Option<Node>, utilization: bool) -> Result<Place, Failure> {
    let node = || {
        node.clone()
            .ok_or_else(|| Failure::usage("specify the node with --node NAME"))
    };
    Ok(match section {
        "nodes" if utilization => Place::Utilization(node()?),
        "nodes" => Place::Node(node()?),
        "status" if utilization => Place::TransientUtilization(node()?),
        "status" => Place::Transient(node()?),
        "crm_config" => Place::Section("crm_config"),
        "rsc_defaults" => Place::Section("rsc_defaults"),
        "op_defaults" => Place::Section("op_defaults"),
        "tickets" => {
            let text = "tickets are shown and changed with crm_ticket";
            return Err(Failure::usage(text));
        }
        other => {
            let text = format!(
                "'{other}' is not a section with attributes; use crm_config, nodes, status, \
                     rsc_defaults or op_defaults"
            );
            return Err(Failure::usage(text));
        }
    })
}

/// Returns the attribute that holds the promotion score of a resource.
fn promotion_score(resource: &str) -> Result<String, Failure> {
    let own = || std::env::var("OCF_RESOURCE_INSTANCE").ok();
    let resource = Some(resource.to_owned()).filter(|r| !r.is_empty());
    let resource = resource.or_else(own).filter(|r| !r.is_empty());
    let resource = resource.ok_or_else(|| {
        Failure::usage(
            "-p/--promotion must be called from an OCF resource agent or with a resource ID \
             specified",
        )
    })?;
    Ok(format!("master-{resource}"))
}

fn list_options(what: &str, all: bool, output: &mut Output) -> Result<u8, Failure> {
    if what != "cluster" {
        return Err(Failure::usage(format!(
            "Invalid --list-options value '{what}'. Allowed values: cluster"
        )));
    }
    options::list(cib::options::CLUSTER, "cluster-options", all, output);
    Ok(exit::OK)
}

/// Returns options that the daemons write into the configuration and scripts wait for. A running cluster answers them even
/// if they were deleted.
fn found_out(source: &Source, place: &Place, wanted: &Wanted) -> Option<String> {
    let (Source::Live(_), Name::Exact(name), "crm_config") =
        (source, &wanted.name, place.section())
    else {
        return None;
    };
    let watchdog = (cluster::HAVE_WATCHDOG.name, cluster::HAVE_WATCHDOG.default);
    let mut known = protocol::software::OF_COORDINATOR
        .into_iter()
        .chain([watchdog]);
    let (_, value) = known.find(|(known, _)| known == name)?;
    Some(value.to_owned())
}

fn show(
    document: &Element,
    place: &Place,
    wanted: &Wanted,
    found_out: Option<String>,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<u8, Failure> {
    let found = wanted.find(document, place);
    let mut values: Vec<(String, String)> = found.into_iter().map(|f| (f.name, f.value)).collect();
    let otherwise = found_out.or_else(|| arguments.default.clone());
    if values.is_empty()
        && let (Some(value), Name::Exact(name)) = (otherwise, &wanted.name)
    {
        values.push((name.clone(), value));
    }
    if values.is_empty() {
        return Err(Failure::no_such(
            "Error performing operation: No such device or address",
        ));
    }
    for (name, value) in values {
        if arguments.quiet {
            output.line(&value);
        } else {
            output.line(&format!(
                "scope={} name={name} value={value}",
                place.section()
            ));
        }
        output.element(
            Element::new("attribute")
                .with_attr("name", name)
                .with_attr("value", value)
                .with_attr("scope", place.section()),
        );
    }
    Ok(exit::OK)
}

fn update(
    source: &mut Source,
    document: &Element,
    place: &Place,
    wanted: &Wanted,
    value: &str,
    output: &mut Output,
) -> Result<u8, Failure> {
    let found = wanted.find(document, place);
    let Name::Exact(name) = &wanted.name else {
        for one in &found {
            place.write(source, one, value)?;
        }
        return Ok(exit::OK);
    };
    check_unique(name, &found, output)?;
    let new = || place.new_attribute(name, wanted.set.as_deref(), wanted.id.as_deref());
    place.write(source, &found.into_iter().next().unwrap_or_else(new), value)?;
    Ok(exit::OK)
}

/// If a name stands for several attributes, lists them and fails.
fn check_unique(name: &str, found: &[Attribute], output: &mut Output) -> Result<(), Failure> {
    attributes::check_unique(found).inspect_err(|_| {
        output.line(&format!("Multiple attributes match name={name}"));
        for one in found {
            output.line(&format!("  Value: {} \t(id={})", one.value, one.id));
        }
    })
}

fn delete(
    source: &mut Source,
    document: &Element,
    place: &Place,
    wanted: &Wanted,
    output: &mut Output,
) -> Result<u8, Failure> {
    let found = wanted.find(document, place);
    if let Name::Exact(name) = &wanted.name {
        check_unique(name, &found, output)?;
    }
    for one in &found {
        place.delete(source, one)?;
        if let Some(kept) = kept(source, document, place, one) {
            output.line_to_error(&format!("crm_attribute: {kept}"));
            continue;
        }
        output.line(&format!(
            "Deleted {} attribute: id={} name={}",
            place.section(),
            one.id,
            one.name
        ));
    }
    Ok(exit::OK)
}

/// Some cluster options stay in force when deleted, because the coordinator adds them to the CIB again. If `deleted` is such an option and is
/// kept in this way, returns the option with its value, so that the user can be told.
fn kept(source: &Source, before: &Element, place: &Place, deleted: &Attribute) -> Option<Kept> {
    let is_it = |option: &Setting| option.is_called(&deleted.name);
    if source.is_file() || place.section() != "crm_config" || !lasting::options().any(is_it) {
        return None;
    }
    let pair = Element::new("nvpair").with_attr("id", &deleted.id);
    let deletion = Operation::new(Action::Delete, Some(pair)).in_section("crm_config");
    lasting::options_kept_despite(&deletion, before).pop()
}
