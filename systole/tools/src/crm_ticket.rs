//! `crm_ticket`: shows and changes tickets, which decide what each of several sites may run.

use cib::{
    Element,
    edit::{Action, Operation},
};
use clap::{ArgGroup, Parser};
use client::{CommonArguments, Failure, Tool, exit, output::Output, source::Source};
use diagnosis::view;
use std::{collections::BTreeSet, ffi::OsString, path::PathBuf, process::ExitCode};

/// Shows and changes tickets.
#[derive(Debug, Parser)]
#[command(name = "crm_ticket", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("command").args([
    "info", "details", "raw", "query_xml", "constraints", "get_attr", "cleanup",
]))]
#[command(group = ArgGroup::new("change").multiple(true).conflicts_with("command").args([
    "grant", "revoke", "standby", "activate", "set_attr", "delete_attr",
]))]
pub struct Arguments {
    /// Read the configuration from this file, as with the variable CIB_file.
    #[arg(short = 'x', long, value_name = "FILE", hide = true)]
    xml_file: Option<PathBuf>,
    /// Show tickets with their state (the default).
    #[arg(short = 'l', long)]
    info: bool,
    /// Show tickets with their attributes.
    #[arg(short = 'L', long)]
    details: bool,
    /// Show the ids of tickets.
    #[arg(short = 'w', long)]
    raw: bool,
    /// Show a ticket's XML.
    #[arg(short = 'q', long)]
    query_xml: bool,
    /// Show the constraints that depend on tickets.
    #[arg(short = 'c', long)]
    constraints: bool,
    /// Grant the ticket to this site (needs --force; only if no other site has it!).
    #[arg(short = 'g', long)]
    grant: bool,
    /// Revoke the ticket from this site.
    #[arg(short = 'r', long, conflicts_with = "grant")]
    revoke: bool,
    /// Put the ticket on standby: dependent resources do not run although it is granted.
    #[arg(short = 's', long)]
    standby: bool,
    /// End the standby of the ticket.
    #[arg(short = 'a', long, conflicts_with = "standby")]
    activate: bool,
    /// Show an attribute of the ticket.
    #[arg(short = 'G', long, value_name = "ATTRIBUTE")]
    get_attr: Option<String>,
    /// Set an attribute of the ticket to --attr-value. Can be repeated, and combined with other changes.
    #[arg(short = 'S', long, value_name = "ATTRIBUTE", requires = "attr_value")]
    set_attr: Vec<String>,
    /// Delete an attribute of the ticket. Can be repeated.
    #[arg(short = 'D', long, value_name = "ATTRIBUTE")]
    delete_attr: Vec<String>,
    /// Delete the ticket.
    #[arg(short = 'C', long)]
    cleanup: bool,
    /// The ticket.
    #[arg(short = 't', long, value_name = "ID")]
    ticket: Option<String>,
    /// With --set-attr: the value.
    #[arg(short = 'v', long, value_name = "VALUE", allow_hyphen_values = true)]
    attr_value: Vec<String>,
    /// With --get-attr: the value to show if the attribute is not set.
    #[arg(short = 'd', long, value_name = "VALUE", allow_hyphen_values = true)]
    default: Option<String>,
    /// With --set-attr: the id of the set (unused).
    #[arg(short = 'n', long, value_name = "ID", hide = true)]
    set_name: Option<String>,
    /// With --set-attr and --delete-attr: the id of the attribute (unused).
    #[arg(short = 'i', long, value_name = "ID", hide = true)]
    nvpair: Option<String>,
    /// Print only the value (always the case).
    #[arg(short = 'Q', long, hide = true)]
    quiet: bool,
    /// Proceed even though the command is dangerous.
    #[arg(short = 'f', long)]
    force: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// Formats an attribute of a ticket for people: the time it was granted is stored in seconds.
fn readable(name: &str, value: &str) -> String {
    let at_s = value.parse().ok().filter(|_| name == "last-granted");
    at_s.map_or_else(
        || value.to_owned(),
        |at_s| format!("'{}'", view::moment(at_s)),
    )
}

/// Runs `crm_ticket`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "crm_ticket";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::of(self.xml_file.as_ref())?;
        let document = source.document()?;
        if self.constraints {
            return self.show_constraints(&document, output);
        }
        if self.query_xml {
            return self.show_xml(&document, output);
        }
        if let Some(name) = &self.get_attr {
            return self.show_attribute(&document, name, output);
        }
        if self.cleanup {
            return self.forget(&mut source, &document);
        }
        let values = self.new_values()?;
        match values.is_empty() && self.delete_attr.is_empty() {
            true => self.list(&document, output),
            false => self.change(&mut source, &document, &values),
        }
    }
}

/// Returns every ticket in the status section.
fn tickets(document: &Element) -> Vec<&Element> {
    let tickets = document.child("status").and_then(|s| s.child("tickets"));
    let states = tickets
        .into_iter()
        .flat_map(|t| t.children_named("ticket_state"));
    states.collect()
}

/// Returns all tickets, including those that constraints need but that were never granted.
fn all(document: &Element) -> Vec<Element> {
    let mut found: Vec<Element> = tickets(document).into_iter().cloned().collect();
    let constraints = document
        .child("configuration")
        .and_then(|c| c.child("constraints"));
    let waited_for = constraints
        .into_iter()
        .flat_map(|c| c.children_named("rsc_ticket"))
        .filter_map(|c| c.attr("ticket"));
    for id in waited_for {
        if !found.iter().any(|t| t.id() == Some(id)) {
            found.push(Element::new("ticket_state").with_attr("id", id));
        }
    }
    found
}

fn ticket<'d>(document: &'d Element, id: &str) -> Option<&'d Element> {
    tickets(document).into_iter().find(|t| t.id() == Some(id))
}

fn is_true(value: Option<&str>) -> bool {
    value.and_then(cib::value::boolean) == Some(true)
}

impl Arguments {
    fn id(&self) -> Result<&str, Failure> {
        let id = self.ticket.as_deref();
        id.ok_or_else(|| Failure::usage("Must supply ticket ID with -t"))
    }

    fn existing<'d>(&self, document: &'d Element) -> Result<&'d Element, Failure> {
        let id = self.id()?;
        ticket(document, id).ok_or_else(|| Failure::no_such(format!("no such ticket '{id}'")))
    }

    /// Returns the attributes that the command sets, with their values.
    fn new_values(&self) -> Result<Vec<(&str, &str)>, Failure> {
        let flags = [
            (self.grant, "granted", "true"),
            (self.revoke, "granted", "false"),
            (self.standby, "standby", "true"),
            (self.activate, "standby", "false"),
        ];
        if !self.set_attr.is_empty() && self.set_attr.len() != self.attr_value.len() {
            return Err(Failure::usage("give one --attr-value for each --set-attr"));
        }
        if self.set_attr.iter().any(|name| name == "id") {
            return Err(Failure::usage(
                "'id' is the ticket's name, and cannot be set",
            ));
        }
        let given = flags.into_iter().filter(|(given, ..)| *given);
        let named = self.set_attr.iter().zip(&self.attr_value);
        let named = named.map(|(name, value)| (name.as_str(), value.as_str()));
        Ok(named
            .chain(given.map(|(_, name, value)| (name, value)))
            .collect())
    }

    fn list(&self, document: &Element, output: &mut Output) -> Result<u8, Failure> {
        let shown: Vec<Element> = match &self.ticket {
            Some(_) => vec![self.existing(document)?.clone()],
            None => all(document),
        };
        let mut list = Element::new("tickets");
        for state in &shown {
            output.line(&self.line(state));
            list.push(described(state));
        }
        if !shown.is_empty() {
            output.element(list);
        }
        Ok(exit::OK)
    }

    fn line(&self, state: &Element) -> String {
        let id = state.id().unwrap_or_default();
        if self.raw {
            return id.to_owned();
        }
        let granted = match is_true(state.attr("granted")) {
            true => "granted",
            false => "revoked",
        };
        let mut line = format!("{id}\t{granted}");
        if !self.details {
            if is_true(state.attr("standby")) {
                line.push_str(" [standby]");
            }
            return line;
        }
        let details: Vec<String> = state
            .attrs()
            .filter(|(name, _)| !matches!(*name, "id" | "granted"))
            .map(|(name, value)| format!("{name}={}", readable(name, value)))
            .collect();
        if !details.is_empty() {
            line.push_str(&format!("\t({})", details.join(", ")));
        }
        line
    }

    fn show_xml(&self, document: &Element, output: &mut Output) -> Result<u8, Failure> {
        let state = self.existing(document)?;
        output.line(&format!("State XML:\n\n{}", state.to_xml().trim_end()));
        let mut shown = Element::new("ticket");
        for (name, value) in state.attrs() {
            shown.set_attr(name, value);
        }
        output.element(Element::new("tickets").with_child(shown));
        Ok(exit::OK)
    }

    fn show_attribute(
        &self,
        document: &Element,
        name: &str,
        output: &mut Output,
    ) -> Result<u8, Failure> {
        let id = self.id()?;
        let value = ticket(document, id).and_then(|t| t.attr(name));
        let Some(value) = value.or(self.default.as_deref()) else {
            return Err(Failure::no_such(format!(
                "ticket '{id}' has no attribute '{name}'"
            )));
        };
        output.line(value);
        let attribute = Element::new("attribute")
            .with_attr("name", name)
            .with_attr("value", value);
        let ticket = Element::new("ticket").with_attr("id", id);
        output.element(Element::new("tickets").with_child(ticket.with_child(attribute)));
        Ok(exit::OK)
    }

    fn show_constraints(&self, document: &Element, output: &mut Output) -> Result<u8, Failure> {
        let constraints = document
            .child("configuration")
            .and_then(|c| c.child("constraints"))
            .into_iter()
            .flat_map(|c| c.children_named("rsc_ticket"))
            .filter(|c| self.ticket.is_none() || c.attr("ticket") == self.ticket.as_deref());
        let found: Vec<&Element> = constraints.collect();
        if found.is_empty() {
            return Err(Failure::no_such("no constraint depends on a ticket"));
        }
        output.line("Constraints XML:\n");
        let mut tickets = Element::new("tickets");
        // The schema requires every resource that a constraint refers to.
        let mut named = BTreeSet::new();
        for constraint in found {
            let in_sets = constraint.children().flat_map(Element::children);
            named.extend(
                in_sets
                    .filter_map(Element::id)
                    .chain(constraint.attr("rsc")),
            );
            output.line(constraint.to_xml().trim_end());
            let id = constraint.attr("ticket").unwrap_or_default();
            let shown = Element::new("constraints").with_child(constraint.clone());
            tickets.push(Element::new("ticket").with_attr("id", id).with_child(shown));
        }
        output.element(tickets);
        let resources = named
            .into_iter()
            .map(|id| Element::new("resource").with_attr("id", id));
        output.element(resources.fold(Element::new("resources"), Element::with_child));
        Ok(exit::OK)
    }

    /// Makes all changes in one edit, so that a grant never appears without its owner and its end.
    fn change(
        &self,
        source: &mut Source,
        document: &Element,
        values: &[(&str, &str)],
    ) -> Result<u8, Failure> {
        let id = self.id()?;
        let granted = values.iter().rfind(|(name, _)| *name == "granted");
        let grants = granted.map(|(_, value)| is_true(Some(value)));
        self.require_force(id, grants)?;
        // Only a deletion replaces the ticket, because that could undo what others have set meanwhile.
        let replaced = match (self.delete_attr.is_empty(), values.is_empty()) {
            (true, _) => None,
            (false, true) => Some(self.existing(document)?),
            (false, false) => ticket(document, id),
        };
        let new = || Element::new("ticket_state").with_attr("id", id);
        let mut state = replaced.cloned().unwrap_or_else(new);
        for name in &self.delete_attr {
            state.remove_attr(name);
        }
        for (name, value) in values {
            state.set_attr(name, value);
        }
        if grants == Some(true) {
            let now = jiff::Timestamp::now().as_second();
            state.set_attr("last-granted", now.to_string());
        }
        let mut edit = match replaced {
            Some(_) => Operation::new(Action::Replace, Some(state)),
            None => Operation::new(
                Action::Modify,
                Some(Element::new("tickets").with_child(state)),
            ),
        };
        edit.allow_create = replaced.is_none();
        source.apply(&edit.in_section("status"))?;
        Ok(exit::OK)
    }

    fn require_force(&self, id: &str, grants: Option<bool>) -> Result<(), Failure> {
        let text = match grants {
            _ if self.force => return Ok(()),
            Some(grants) => format!(
                "if you {} ticket '{id}' by hand, a service may run at two sites or at none: \
                 check the other sites, then add --force",
                if grants { "grant" } else { "revoke" }
            ),
            None if self.delete_attr.iter().any(|name| name == "granted") => format!(
                "if you delete the state of ticket '{id}', resources that depend on it may stop: \
                 to proceed, add --force"
            ),
            None => return Ok(()),
        };
        Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text))
    }

    fn forget(&self, source: &mut Source, document: &Element) -> Result<u8, Failure> {
        let state = self.existing(document)?;
        if is_true(state.attr("granted")) && !self.force {
            let text = "the ticket is granted: revoke it first, or add --force";
            return Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text));
        }
        let wanted = Element::new("ticket_state").with_attr("id", self.id()?);
        source.apply(&Operation::new(Action::Delete, Some(wanted)).in_section("status"))?;
        Ok(exit::OK)
    }
}

/// Returns a ticket as XML for programs.
fn described(state: &Element) -> Element {
    let status = match is_true(state.attr("granted")) {
        true => "granted",
        false => "revoked",
    };
    let mut shown = Element::new("ticket")
        .with_attr("id", state.id().unwrap_or_default())
        .with_attr("status", status)
        .with_attr("standby", is_true(state.attr("standby")).to_string());
    for (name, value) in state.attrs() {
        if !matches!(name, "id" | "standby") {
            shown.set_attr(name, value);
        }
    }
    shown
}
