//! Finds out which parameters a type of fence device takes, and writes the device into the configuration.

use crate::stash::Stash;
use crate::{configuration, fence::device_pause};
use cib::{
    Element,
    edit::{Action, Operation},
    options::{fencing, resource::FAILURE_TIMEOUT},
    value,
};
use client::{Failure, agents, exit, source::Source};
use diagnosis::fence_agents;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use stonithd_core::{Call, Registry, Verb, is_heartbeats};

/// A device's parameters by name.
pub(super) type Parameters = BTreeMap<String, String>;

/// The parameter that maps each node to its name on the device.
pub(super) const MAP: &str = fencing::HOST_MAP.name;

/// The endings of parameters that name a file, or a command that prints the value.
pub(super) const FILE: &str = "_file";
pub(super) const SCRIPT: &str = "_script";

/// The start of such a command, before the file's name.
pub(super) const PRINT: &str = "cat ";

/// Names that agents use for the password, and for the user who logs in with it.
pub(super) const SECRETS: [&str; 3] = ["token", "password", "passwd"];
const LOGINS: [&str; 4] = ["username", "userid", "login", "user"];

/// The parameter for a private key. A device that has one needs no password.
const KEY: &str = "identity_file";

/// Parameters that name the node or nodes of a device.
const NODE: [&str; 4] = [fencing::HOST_LIST.name, "hostlist", "hostname", "plug"];

/// Time limit for an agent's metadata. Agents in Python are slow to start.
const METADATA_LIMIT: Duration = Duration::from_secs(20);

/// After this time, a new device that has failed is started again. It is the interval of its monitor.
const RETRY_AFTER: &str = "60s";

/// What a type of device takes.
#[derive(Debug)]
pub(super) struct Form {
    kind: String,
    names: BTreeSet<String>,
    /// What the map has to give for each node. Empty if the type needs no map.
    pub(super) map: &'static str,
    /// The map gives the address of a management controller.
    pub(super) is_controller: bool,
    /// A node must be switched on by it before any resource starts there.
    unfences: bool,
}

/// A parameter that takes a file with a password.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Secret {
    /// What the secret is called.
    pub(super) what: &'static str,
    pub(super) parameter: String,
    /// What has to precede the name of the file.
    pub(super) before: &'static str,
}

/// Whether a parameter gives a password or a token: itself, or by a file or a script.
pub(super) fn holds_secret(name: &str) -> bool {
    let what = name.strip_suffix(FILE).or(name.strip_suffix(SCRIPT));
    SECRETS.contains(&what.unwrap_or(name))
}

impl Form {
    /// Reads the metadata of the type.
    ///
    /// # Errors
    /// The type is not installed on this node, or its metadata is invalid.
    pub(super) fn of(kind: &str) -> Result<Self, Failure> {
        let text = agents::runtime()?.block_on(fence_agents::metadata(kind, METADATA_LIMIT));
        let text = text.map_err(Failure::no_such)?;
        let metadata = Element::parse(text.trim_start())
            .map_err(|e| Failure::new(exit::DATA, format!("invalid metadata of {kind}: {e}")))?;
        let parameters = metadata.child("parameters").into_iter();
        let parameters = parameters.flat_map(|p| p.children_named("parameter"));
        let names = parameters.filter_map(|p| p.attr("name").map(str::to_owned));
        let map = fence_agents::built_in(kind).map_or("", |of| of.map);
        Ok(Self {
            kind: kind.to_owned(),
            names: names.collect(),
            map,
            is_controller: map.contains("BMC"),
            unfences: metadata.descendants().any(is_unfencing),
        })
    }

    /// Whether it fences any node by its name, but cannot list the nodes.
    pub(super) fn is_for_every_node(&self) -> bool {
        self.kind == "fence_scsi"
    }

    /// The parameter that still needs a password. `None` if the device has one, or needs none.
    pub(super) fn secret(&self, given: &Parameters) -> Option<Secret> {
        let has = |name: &str| self.names.contains(name);
        if given.contains_key(KEY) || given.keys().any(|name| holds_secret(name)) {
            return None;
        }
        let what = SECRETS.into_iter().find(|what| has(what))?;
        let (file, script) = (format!("{what}{FILE}"), format!("{what}{SCRIPT}"));
        let (parameter, before) = match has(&file) || is_heartbeats(&self.kind) {
            true => (file, ""),
            false if has(&script) => (script, PRINT),
            false => return None,
        };
        Some(Secret {
            what,
            parameter,
            before,
        })
    }

    /// The parameter for the user name, if none was given.
    pub(super) fn login(&self, given: &Parameters) -> Option<&'static str> {
        let is_given = LOGINS.iter().any(|name| given.contains_key(*name));
        let login = LOGINS.into_iter().find(|name| self.names.contains(*name));
        login.filter(|_| !is_given)
    }

    /// Checks the parameters as far as possible without asking the device.
    ///
    /// # Errors
    /// All mistakes that were found.
    pub(super) fn check(&self, given: &Parameters) -> Result<(), Failure> {
        let own = given.iter().filter(|(name, _)| !name.starts_with("pcmk_"));
        let own: Parameters = own.map(|(n, v)| (n.clone(), v.clone())).collect();
        let wrong = match fence_agents::built_in(&self.kind) {
            Some(of) => of.check(&own),
            None if is_heartbeats(&self.kind) => agents::runtime()?
                .block_on(stonithd_plugins::heartbeat::check(
                    &self.kind,
                    &own,
                    METADATA_LIMIT,
                ))
                .map_err(Failure::no_such)?,
            None => Vec::new(),
        };
        let lines = wrong.iter().map(|w| format!("{} ({})", w.text, w.expected));
        match lines.collect::<Vec<_>>().join("; ") {
            nothing if nothing.is_empty() => Ok(()),
            all => Err(Failure::usage(all)),
        }
    }
}

/// Whether an element of the metadata is an action `on` that each node has to run for itself.
fn is_unfencing(action: &Element) -> bool {
    action.attr("name") == Some("on")
        && action.attr("on_target").and_then(value::boolean) == Some(true)
}

/// Whether the parameters name the nodes of the device.
pub(super) fn names_a_node(given: &Parameters) -> bool {
    NODE.iter().any(|name| given.contains_key(*name))
}

/// Checks the map. A mistake in it would otherwise be noticed only when a node has to be fenced.
///
/// # Errors
/// The map names an unknown node, or cannot be parsed.
pub(super) fn refuse_strangers(given: &Parameters, nodes: &[String]) -> Result<(), Failure> {
    let (map, wrong) = value::host_map(given.get(MAP).map_or("", String::as_str));
    let mut strangers = map.iter().map(|(node, _)| node);
    let is_known = |node: &str| nodes.iter().any(|known| known.eq_ignore_ascii_case(node));
    if let Some(pair) = wrong.first() {
        let text = format!("'{pair}' is not NODE:NAME; separate nodes by ';': n1:1;n2:2");
        return Err(Failure::usage(text));
    }
    match strangers.find(|node| !is_known(node)) {
        None => Ok(()),
        Some(stranger) => Err(Failure::usage(format!(
            "the cluster has no node '{stranger}', only {}",
            nodes.join(", ")
        ))),
    }
}

/// The current parameters of the device with this id.
pub(super) fn present(document: &Element, id: &str) -> Parameters {
    let sets = document.find_id(id).into_iter();
    let sets = sets.flat_map(|device| device.children_named("instance_attributes"));
    let pairs = sets.flat_map(|set| set.children_named("nvpair"));
    pairs
        .filter_map(|pair| {
            Some((
                pair.attr("name")?.to_owned(),
                pair.attr("value")?.to_owned(),
            ))
        })
        .collect()
}

/// Writes the device into the configuration. Replaces a device with the same id. Returns whether anything has changed.
///
/// # Errors
/// Something else has that id, or the cluster refuses the change.
pub(super) fn write(
    source: &mut Source,
    form: &Form,
    id: &str,
    given: &Parameters,
    trusted: bool,
) -> Result<bool, Failure> {
    let document = source.document()?;
    let present = document.find_id(id);
    if present.is_some_and(|p| p.attr("class") != Some("stonith")) {
        let text =
            format!("the name '{id}' is already used for something else: choose another --name");
        return Err(Failure::new(exit::EXISTS, text));
    }
    let action = match present {
        None => Action::Create,
        Some(_) => Action::Replace,
    };
    let mut device = element(present, &form.kind, id, given, trusted);
    if form.unfences {
        set_meta(&mut device, "provides", "unfencing");
    }
    if present.is_none() && !configuration::has_default(&document, FAILURE_TIMEOUT.name) {
        set_meta(&mut device, FAILURE_TIMEOUT.name, RETRY_AFTER);
    }
    let mut stash = Stash::of(source);
    let resources = Element::new("resources").with_child(device);
    let mut new = Element::new("configuration").with_child(resources);
    stash.seal(&document, &mut new, |_| true)?;
    let device = new.find_id(id);
    if present == device {
        return Ok(false);
    }
    let operation = Operation::new(action, device.cloned()).in_section("resources");
    stash.around(source, |source| source.apply(&operation))?;
    Ok(true)
}

/// Returns the call that would monitor a device with these parameters.
pub(super) fn monitor(form: &Form, id: &str, given: &Parameters, timeout_ms: u64) -> Option<Call> {
    let resources =
        Element::new("resources").with_child(element(None, &form.kind, id, given, false));
    let cib = Element::new("cib").with_child(Element::new("configuration").with_child(resources));
    let devices = Registry::read(&cib).0.devices;
    Some(devices.get(id)?.call(Verb::Monitor, "", timeout_ms))
}

/// Leaves a meta attribute in its place if it has this value already.
fn set_meta(device: &mut Element, name: &str, value: &str) {
    let is_it = |pair: &Element| pair.attr("name").zip(pair.attr("value")) == Some((name, value));
    if !device
        .children_named("meta_attributes")
        .flat_map(Element::children)
        .any(is_it)
    {
        device_pause::set(device, name, Some(value));
    }
}

/// Builds the device. Keeps everything of an existing one except its parameters.
fn element(
    present: Option<&Element>,
    kind: &str,
    id: &str,
    given: &Parameters,
    trusted: bool,
) -> Element {
    let mut device = match present {
        Some(present) => present.clone(),
        None => Element::new("primitive").with_attr("id", id),
    };
    device.set_attr("class", "stonith");
    device.set_attr("type", kind);
    device.retain_children(|child| child.name() != "instance_attributes");
    let mut set = Element::new("instance_attributes").with_attr("id", format!("{id}-params"));
    for (name, value) in given {
        set.push(pair(id, name, value));
    }
    device.insert_child(0, set);
    if trusted {
        set_meta(&mut device, "trusted", "true");
    }
    if device.child("operations").is_none() {
        let monitor = Element::new("op")
            .with_attr("id", format!("{id}-monitor"))
            .with_attr("name", "monitor")
            .with_attr("interval", "60s")
            .with_attr("timeout", "30s");
        device.push(Element::new("operations").with_child(monitor));
    }
    device
}

fn pair(id: &str, name: &str, value: &str) -> Element {
    Element::nvpair(format!("{id}-{name}"), name, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(kind: &str, names: &[&str]) -> Form {
        Form {
            kind: kind.to_owned(),
            names: names.iter().map(|n| (*n).to_owned()).collect(),
            map: "",
            is_controller: false,
            unfences: false,
        }
    }

    fn given(pairs: &[(&str, &str)]) -> Parameters {
        let pairs = pairs.iter();
        pairs
            .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()))
            .collect()
    }

    #[test]
    fn a_password_goes_into_a_file_whatever_the_agent_calls_it() {
        let where_to = |form: &Form| {
            let secret = form.secret(&Parameters::new())?;
            Some(format!("{}={}", secret.parameter, secret.before))
        };
        let ours = form("ipmi", &["username", "password", "password_file"]);
        assert_eq!(where_to(&ours).as_deref(), Some("password_file="));
        let agent = form("fence_x", &["password", "password_script", "passwd"]);
        assert_eq!(where_to(&agent).as_deref(), Some("password_script=cat "));
        let old = form("external/x", &["passwd", "userid"]);
        assert_eq!(where_to(&old).as_deref(), Some("passwd_file="));
        assert_eq!(old.login(&Parameters::new()), Some("userid"));
        assert_eq!(where_to(&form("ssh", &["login", "identity_file"])), None);
        assert_eq!(ours.secret(&given(&[("password_file", "/x")])), None);
        assert_eq!(agent.secret(&given(&[("identity_file", "/x")])), None);
    }

    #[test]
    fn a_map_names_nodes_of_the_cluster() {
        let nodes = ["alpha", "beta"].map(str::to_owned);
        let said = |map: &str| refuse_strangers(&given(&[(MAP, map)]), &nodes);
        assert!(said("alpha:1;Beta:2").is_ok() && said("").is_ok());
        assert!(
            said("alpha:1;beta1:2")
                .unwrap_err()
                .text
                .contains("'beta1'")
        );
        assert!(said("alpha 1").unwrap_err().text.contains("not NODE:NAME"));
    }

    #[test]
    fn what_people_added_to_a_device_stays() {
        let old = r#"<primitive id="bmc" class="stonith" type="fence_x"><instance_attributes id="i"><nvpair id="n" name="ip" value="1"/></instance_attributes><meta_attributes id="m"><nvpair id="p" name="priority" value="3"/></meta_attributes><operations><op id="o" name="monitor" interval="9s"/></operations></primitive>"#;
        let old = Element::parse(old).unwrap();
        let new = element(
            Some(&old),
            "ipmi",
            "bmc",
            &given(&[("username", "a")]),
            true,
        );
        let text = new.to_xml_compact();
        for kept in [r#"interval="9s""#, r#"name="priority""#, r#"type="ipmi""#] {
            assert!(text.contains(kept), "{text}");
        }
        assert!(!text.contains(r#"name="ip""#), "{text}");
        assert!(text.contains(r#"name="trusted""#), "{text}");
        let again = element(
            Some(&new),
            "ipmi",
            "bmc",
            &given(&[("username", "a")]),
            true,
        );
        assert_eq!(again, new);
    }
}
