//! What a drill puts into the configuration. All of it has an end date, after which it has no effect, so that it is harmless if
//! nobody is left to remove it.

use cib::Element;
use jiff::Timestamp;

/// The id of a [`Claim`]'s element. Ids are unique, so the cluster refuses a second one.
pub const ID: &str = cib::marks::DRILL;

/// Says that a drill is running. It is a set of cluster properties.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Tells this drill from all others.
    pub token: String,
    /// The fault, in words.
    pub what: String,
    /// The node on which the drill runs.
    pub node: String,
    /// When the claim is void, in seconds since the epoch.
    pub until_s: i64,
}

impl Claim {
    /// The claim in a document, even if it is void.
    pub fn find(cib: &Element) -> Option<Self> {
        let options = cib.child("configuration")?.child("crm_config")?;
        let set = options.children().find(|set| set.id() == Some(ID))?;
        let value = |name: &str| {
            let pair = set.find_id(&format!("{ID}-{name}"));
            pair.and_then(|p| p.attr("value")).unwrap_or_default()
        };
        Some(Self {
            token: value("token").to_owned(),
            what: value("what").to_owned(),
            node: value("node").to_owned(),
            until_s: value("until").parse().unwrap_or(0),
        })
    }

    /// Its element, for the section `crm_config`.
    pub fn element(&self) -> Element {
        let until = self.until_s.to_string();
        let values = [
            ("token", &self.token),
            ("what", &self.what),
            ("node", &self.node),
            ("until", &until),
        ];
        let pairs = values.into_iter().map(|(name, value)| {
            let name = format!("{ID}-{name}");
            let pair = Element::new("nvpair").with_attr("id", &name);
            pair.with_attr("name", name).with_attr("value", value)
        });
        let set = Element::new("cluster_property_set").with_attr("id", ID);
        pairs.fold(set, Element::with_child)
    }
}

/// Keeps resources off nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ban {
    /// Which resources.
    pub resources: Vec<String>,
    /// The node that they must leave.
    pub node: String,
    /// Instead, that node is the only one left to them.
    pub from_all_others: bool,
    /// They may run there, but not be promoted.
    pub promoted_only: bool,
}

impl Ban {
    /// The id of the constraint of the drill with this token.
    pub fn id(token: &str) -> String {
        format!("{ID}-{token}")
    }

    /// The constraint, which ends at `until_s`, in seconds since the epoch.
    pub fn constraint(&self, token: &str, until_s: i64) -> Element {
        let id = Self::id(token);
        let part = |name: &str| Element::new(name).with_attr("id", format!("{id}-{name}"));
        let end = Timestamp::from_second(until_s).unwrap_or_default();
        let place = part("expression")
            .with_attr("attribute", "#uname")
            .with_attr("operation", if self.from_all_others { "ne" } else { "eq" })
            .with_attr("value", &self.node);
        let time = part("date_expression")
            .with_attr("operation", "lt")
            .with_attr("end", end.strftime("%Y-%m-%d %H:%M:%SZ").to_string());
        let mut rule = part("rule")
            .with_attr("score", "-INFINITY")
            .with_attr("boolean-op", "and");
        if self.promoted_only {
            rule.set_attr("role", "Promoted");
        }
        let names = self.resources.iter();
        let names = names.map(|name| Element::new("resource_ref").with_attr("id", name));
        Element::new("rsc_location")
            .with_attr("id", &id)
            .with_child(names.fold(part("resource_set"), Element::with_child))
            .with_child(rule.with_child(place).with_child(time))
    }

    /// The same constraint, but it spares the node while that has the transient attribute [`ID`], and so until it reboots.
    pub fn constraint_after_reboot(&self, token: &str, until_s: i64) -> Element {
        let rebooted = Element::new("expression")
            .with_attr("id", format!("{}-rebooted", Self::id(token)))
            .with_attr("attribute", ID)
            .with_attr("operation", "not_defined");
        let mut constraint = self.constraint(token, until_s);
        constraint.child_or_insert("rule").push(rebooted);
        constraint
    }
}
