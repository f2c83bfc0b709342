//! The one rule for which secrets a remote node learns (safety.md, 44).
//!
//! It gets the passwords of alerts, and the secrets that its agents would be given for the resources that may run or be probed
//! there. It gets nothing else that [counts as secret](cib::secrets::must_hide). Every daemon that sends something to a remote
//! node asks here; no tool is relied on for that.

use crate::request::Response;
use cib::{
    Element,
    remote::{HIDDEN, SecretFileParameter},
    secrets::{Secret, is_guarded, leads_to_file, must_hide},
};
use scheduler::view::Reach;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// Names with their values.
type Values = BTreeSet<(String, String)>;

/// The secrets that each remote node may have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disclosure {
    reach: Reach,
    of_alerts: Values,
}

impl Disclosure {
    /// Works it out from a member's document, with its status, for the moment `now_s` (seconds since the epoch).
    #[must_use]
    pub fn of(document: &Element, now_s: i64) -> Self {
        let configuration = document.child("configuration").into_iter();
        let mut pairs = configuration
            .flat_map(Element::descendants)
            .filter_map(pair);
        let reach = match pairs.any(|(name, value)| is_guarded(name, value)) {
            true => Reach::of(document, now_s, is_guarded),
            false => Reach::default(),
        };
        let parts = || section(document, "alerts").flat_map(Element::descendants);
        let shared = parts().filter_map(|it| document.find_id(it.attr("id-ref")?));
        let pairs = parts().chain(shared.flat_map(|it| it.children().chain([it])));
        let pairs = pairs.filter_map(pair);
        Self {
            reach,
            of_alerts: pairs.map(|it| (it.0.to_owned(), it.1.to_owned())).collect(),
        }
    }

    /// Whether a remote node may have a file of the folder with the secrets.
    #[must_use]
    pub fn permits_file(&self, node: &str, file: &Path) -> bool {
        self.values(node)
            .any(|(name, value)| refers_to(name, value, file))
    }

    /// Returns resources that are about to be added as a remote node may read them. `document` does not have them yet.
    #[must_use]
    pub fn additions_for(
        node: &str,
        mut document: Element,
        mut new: Element,
        now_s: i64,
    ) -> Element {
        let configuration = document.child_or_insert("configuration");
        for section in new.children() {
            let into = configuration.child_or_insert(section.name());
            section.children().for_each(|it| into.push(it.clone()));
        }
        let disclosure = Self::of(&document, now_s);
        let own = BTreeSet::from_iter(disclosure.values(node));
        hide(&mut new, &|name, value| {
            must_hide(name, value) && !own.contains(&(name, value))
        });
        new
    }

    /// When time alone may change what is disclosed, in seconds since the epoch.
    pub fn recheck_at_s(&self) -> Option<i64> {
        self.reach.recheck_at_s
    }

    /// Masks the secrets in the briefing `excerpt` that the remote `node` is not allowed to see. Also adds a list of the secret files of
    /// every resource that may run on that node, so that the node can fetch the files before it probes or starts the resource.
    pub fn apply_to_briefing(&self, node: &str, excerpt: &mut Element) {
        let whole = excerpt.clone();
        let own = BTreeSet::from_iter(self.values(node).chain(deciding_attributes(&whole, node)));
        hide(excerpt, &|name, value| {
            is_secret(name, value) && !own.contains(&(name, value))
        });
        let files = self.resources(node).map(|(id, values)| {
            let all = values.iter().map(|it| (it.0.as_str(), it.1.as_str()));
            let files = all.filter(|it| leads_to_file(it.0, it.1));
            (id.as_str(), Vec::from_iter(files))
        });
        let files = files.flat_map(|(resource, files)| {
            files
                .into_iter()
                .map(move |(name, value)| SecretFileParameter::new(resource, name, value))
        });
        let status = excerpt.child_or_insert("status");
        status.push(SecretFileParameter::build_complete_list_element(files));
    }

    fn resources(&self, node: &str) -> impl Iterator<Item = (&String, &Values)> + use<'_> {
        self.reach
            .by_node
            .get(node)
            .into_iter()
            .flat_map(BTreeMap::iter)
    }

    fn values(&self, node: &str) -> impl Iterator<Item = (&str, &str)> + use<'_> {
        let of_resources = self.resources(node).flat_map(|(_, values)| values);
        let all = of_resources.chain(&self.of_alerts);
        all.map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

/// Whether a parameter refers to a file of the folder with the secrets: by the reference of `cibsecret`, or by its path.
#[must_use]
pub fn refers_to(name: &str, value: &str, file: &Path) -> bool {
    if let Some(secret) = Secret::of(name, value) {
        return file.ends_with(secret.file());
    }
    let goes_on = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let path = file.to_string_lossy();
    let mut rests = value.split(&*path).skip(1);
    rests.any(|rest| !rest.starts_with(goes_on))
}

/// Returns a member's document as the tools of a remote node may read it: without any secret, because they need none. That
/// node's own transient attributes stay, since they come from there.
#[must_use]
pub fn document_for(node: &str, mut document: Element) -> Element {
    if let Some(configuration) = document.child_mut("configuration") {
        hide(configuration, &must_hide);
    }
    let states = document
        .child_mut("status")
        .into_iter()
        .flat_map(Element::children_mut);
    let others = states.filter(|state| state.attr("uname") != Some(node));
    for attributes in others.filter_map(|state| state.child_mut("transient_attributes")) {
        hide(attributes, &|name, value| {
            // Agents compare the flags and scores of other nodes, whatever they are called.
            let is_flag = value.len() <= 3 || cib::value::boolean(value).is_some();
            !is_flag && must_hide(name, value)
        });
    }
    let tickets = document
        .child_mut("status")
        .and_then(|it| it.child_mut("tickets"));
    for ticket in tickets.into_iter().flat_map(Element::children_mut) {
        let secret = ticket
            .attrs()
            .filter(|(name, value)| must_hide(name, value));
        for name in Vec::from_iter(secret.map(|(name, _)| name.to_owned())) {
            ticket.set_attr(&name, HIDDEN);
        }
    }
    document
}

/// Returns the answer to a request without the values that a remote node may not read.
pub fn response_for_remote(mut response: Response) -> Response {
    if let Response::PrivateAttributes(all) = &mut response {
        let secret = all
            .iter_mut()
            .filter(|(_, name, value)| must_hide(name, value));
        secret.for_each(|(.., value)| HIDDEN.clone_into(value));
    }
    if let Response::LeftOff(all) = &mut response {
        let reasons = all.iter_mut().map(|(_, failure)| &mut failure.reason);
        let secret = reasons.filter(|reason| must_hide("", reason));
        secret.for_each(|reason| HIDDEN.clone_into(reason));
    }
    response
}

/// Whether a value is a secret, or the reference to one.
fn is_secret(name: &str, value: &str) -> bool {
    must_hide(name, value) || Secret::of(name, value).is_some()
}

/// The name and the value of an element. What a rule compares with is no setting, and the rule would not work without it.
fn pair(element: &Element) -> Option<(&str, &str)> {
    let value = element
        .attr("value")
        .filter(|_| element.name() != "expression")?;
    Some((element.attr("name").unwrap_or_default(), value))
}

/// Puts stars in place of the chosen values. Comments are dropped, because old settings are often kept in them.
fn hide(element: &mut Element, is_hidden: &impl Fn(&str, &str) -> bool) {
    if pair(element).is_some_and(|(name, value)| is_hidden(name, value)) {
        element.set_attr("value", HIDDEN);
    }
    if element
        .attr("description")
        .is_some_and(|text| must_hide("", text))
    {
        element.set_attr("description", HIDDEN);
    }
    element
        .nodes_mut()
        .retain(|node| node.as_element().is_some());
    element
        .children_mut()
        .for_each(|child| hide(child, is_hidden));
}

/// A node's own permanent attributes that rules ask for. Without a quorum, the node evaluates these rules itself.
fn deciding_attributes<'e>(document: &'e Element, node: &str) -> Vec<(&'e str, &'e str)> {
    let asked = document
        .descendants()
        .filter_map(|it| it.attr("attribute").or(it.attr("score-attribute")));
    let asked = BTreeSet::from_iter(asked);
    let nodes = section(document, "nodes").flat_map(Element::children);
    let own = nodes.filter(|it| it.attr("uname") == Some(node));
    let pairs = own.flat_map(Element::descendants).filter_map(pair);
    pairs.filter(|(name, _)| asked.contains(name)).collect()
}

fn section<'e>(document: &'e Element, name: &str) -> impl Iterator<Item = &'e Element> + use<'e> {
    let configuration = document.child("configuration");
    configuration.and_then(|it| it.child(name)).into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn primitive(id: &str, name: &str, value: &str) -> String {
        format!(
            r#"<primitive id="{id}" class="ocf" provider="p" type="t"><instance_attributes id="{id}-set">
            <nvpair id="{id}-pair" name="{name}" value="{value}"/></instance_attributes></primitive>"#
        )
    }

    /// What begins with `away` is banned from the remote node x.
    fn document(resources: &str) -> Element {
        let text = format!(
            r#"<cib><configuration><nodes><node id="1" uname="a"/></nodes><resources>{}{resources}</resources><constraints>
            <rsc_location id="ban" rsc-pattern="^away" node="x" score="-INFINITY" resource-discovery="never"/>
            </constraints></configuration></cib>"#,
            cib::remote::connection("x").to_xml()
        );
        Element::parse(&text).unwrap()
    }

    #[test]
    fn a_file_is_permitted_by_its_reference_or_its_whole_path() {
        let [here, away] = ["one", "two"].map(|it| Secret::seal("text", it, "salt").0);
        let resources = primitive("here", "text", &here.reference())
            + &primitive("away", "text", &away.reference())
            + &primitive("reader", "options", "-f /etc/secrets/cloud.token -v");
        let disclosure = Disclosure::of(&document(&resources), 0);
        let permits =
            |name: &str| disclosure.permits_file("x", &Path::new("/etc/secrets").join(name));
        assert!(permits(&here.file()) && permits("cloud.token"));
        assert!(!permits(&away.file()) && !permits("cloud") && !permits("bmc.password"));
    }

    #[test]
    fn the_secret_of_an_alert_is_for_every_node() {
        let secret = Secret::seal("token", "sesame", "salt").0;
        let set = Element::new("instance_attributes");
        let set = set.with_child(Element::nvpair("pair", "token", secret.reference()));
        let mut whole = document("");
        let configuration = whole.child_or_insert("configuration");
        configuration
            .push(Element::new("alerts").with_child(Element::new("alert").with_child(set)));
        let disclosure = Disclosure::of(&whole, 0);
        assert!(disclosure.permits_file("x", &Path::new("/etc/secrets").join(secret.file())));
        disclosure.apply_to_briefing("x", &mut whole);
        assert_eq!(cib::secrets::referenced(&whole), [secret].into());
    }

    #[test]
    fn new_resources_are_tried_only_with_the_passwords_of_those_that_may_go_there() {
        let resources =
            primitive("here", "password", "sesame") + &primitive("away", "password", "barley");
        let new = Element::parse(&format!(
            "<configuration><resources>{resources}</resources></configuration>"
        ));
        let text = Disclosure::additions_for("x", document(""), new.unwrap(), 0).to_xml();
        assert!(
            text.contains("sesame") && !text.contains("barley"),
            "{text}"
        );
    }

    #[test]
    fn a_briefing_names_all_the_files_to_fetch_but_no_password() {
        let secret = Secret::seal("text", "one", "salt").0;
        let resources = primitive("here", "text", &secret.reference())
            + &primitive("also", "password", "sesame");
        let mut briefing = document("");
        assert!(!SecretFileParameter::cib_has_complete_list(&briefing));
        Disclosure::of(&document(&resources), 0).apply_to_briefing("x", &mut briefing);
        assert!(SecretFileParameter::cib_has_complete_list(&briefing));
        assert_eq!(cib::secrets::referenced(&briefing), [secret].into());
        assert!(!briefing.to_xml().contains("sesame"), "an order brings it");
    }

    #[test]
    fn the_records_of_a_service_are_read_whatever_it_is_called() {
        let pairs = |all: &[(&str, &str)]| {
            String::from_iter(
                all.iter()
                    .map(|it| Element::nvpair("id", it.0, it.1).to_xml()),
            )
        };
        let properties = pairs(&[
            ("valkey-copies", "primary=a"),
            ("valkey_REPL_INFO", "alpha"),
        ]);
        let attributes = pairs(&[
            ("#copy-valkey", r#"{"state":"primary"}"#),
            ("master-valkey", "1000"),
        ]);
        let whole = format!(
            r#"<cib><configuration><crm_config>{properties}</crm_config></configuration><status><node_state uname="a">
            <transient_attributes>{attributes}</transient_attributes></node_state></status></cib>"#
        );
        let read = document_for("x", Element::parse(&whole).unwrap()).to_xml();
        assert!(!read.contains(HIDDEN), "{read}");
    }

    #[test]
    fn a_ticket_keeps_its_state_but_no_password() {
        let ticket = r#"<ticket_state id="site-key" granted="true" password="sesame"/>"#;
        let whole = format!("<cib><status><tickets>{ticket}</tickets></status></cib>");
        let shown = document_for("r", Element::parse(&whole).unwrap()).to_xml_compact();
        assert!(shown.contains(&ticket.replace("sesame", HIDDEN)), "{shown}");
    }

    #[test]
    fn the_status_keeps_what_agents_and_tools_need() {
        let state = |node: &str| {
            let pairs = [
                ("token", "sesame"),
                ("alive-passes", "1"),
                ("last-failure-keycloak", "1800000000"),
            ];
            let pairs = pairs.map(|(name, value)| Element::nvpair(name, name, value).to_xml());
            format!(
                r#"<node_state uname="{node}"><transient_attributes><instance_attributes>{}</instance_attributes></transient_attributes></node_state>"#,
                pairs.concat()
            )
        };
        let whole = Element::parse(&format!(
            "<cib><status>{}{}</status></cib>",
            state("a"),
            state("x")
        ));
        let read = document_for("x", whole.unwrap());
        let values = Vec::from_iter(read.descendants().filter_map(|it| it.attr("value")));
        assert_eq!(
            values,
            [HIDDEN, "1", "1800000000", "sesame", "1", "1800000000"]
        );
    }
}
