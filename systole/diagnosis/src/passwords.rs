//! Says which parameters belong outside the configuration, and finds those that are in it.
//!
//! The rule is narrower than the one for logs and reports: a hidden path costs a reader nothing, but a stashed path can no longer be checked.

use cib::{
    Element,
    acl::{self, Subject},
    secrets::{self, is_sensitive, must_hide},
};
use std::collections::BTreeSet;

/// The sections whose parameters can be secret.
pub const SECTIONS: [&str; 2] = ["resources", "alerts"];

/// The elements whose parameters can be secret.
const RESOURCES: [&str; 5] = ["primitive", "template", "group", "clone", "master"];
const ALERTS: [&str; 2] = ["alert", "recipient"];

/// Endings of the names of settings that say where a secret is or how it is used, such as `keyfile` and `passwd_method`.
const ABOUT_A_SECRET: [&str; 14] = [
    "cmd",
    "command",
    "dir",
    "encryption",
    "file",
    "length",
    "method",
    "name",
    "path",
    "prot",
    "script",
    "timeout",
    "type",
    "user",
];

/// A parameter of a resource, an alert or a recipient.
#[derive(Clone, Copy, Debug)]
pub struct Parameter<'e> {
    /// The element that has it.
    pub owner: &'e Element,
    /// The id of its `<nvpair>`.
    pub id: &'e str,
    /// Its name.
    pub name: &'e str,
    /// Its value, or the reference to its value.
    pub value: &'e str,
}

/// Returns whether the parameters of this element can be secret.
#[must_use]
pub fn can_have_secrets(element: &Element) -> bool {
    RESOURCES.contains(&element.name()) || is_of_alerts(element)
}

/// Returns whether this is an alert or one of its recipients.
#[must_use]
pub fn is_of_alerts(element: &Element) -> bool {
    ALERTS.contains(&element.name())
}

/// Returns the parameters in a document or a `<configuration>` that can be secret. A reference is valid for only one name, so a parameter
/// that another one borrows under its own name is left out.
#[must_use]
pub fn parameters(document: &Element) -> Vec<Parameter<'_>> {
    let configuration = document.child("configuration").unwrap_or(document);
    let renamed = configuration
        .descendants()
        .filter(|it| it.attr("name").is_some());
    let borrowed = BTreeSet::from_iter(renamed.filter_map(|it| it.attr("id-ref")));
    let sections = SECTIONS.iter().filter_map(|it| configuration.child(it));
    let owners = sections.flat_map(Element::descendants);
    let all = owners.filter(|it| can_have_secrets(it)).flat_map(|owner| {
        let sets = owner.children_named("instance_attributes");
        let pairs = sets.flat_map(|set| set.children_named("nvpair"));
        pairs.filter_map(move |pair| {
            Some(Parameter {
                owner,
                id: pair.id()?,
                name: pair.attr("name")?,
                value: pair.attr("value")?,
            })
        })
    });
    all.filter(|it| !borrowed.contains(it.id)).collect()
}

/// Returns the parameters that have a secret in clear text.
#[must_use]
pub fn in_clear(document: &Element) -> Vec<Parameter<'_>> {
    let mut all = parameters(document);
    all.retain(Parameter::is_in_clear);
    all
}

/// Returns a user or group that the access control lists let read this parameter.
pub(crate) fn restricted_reader<'d>(
    document: &'d Element,
    parameters: &[Parameter<'_>],
) -> Option<&'d str> {
    let lists = document.child("configuration")?.child("acls")?;
    lists.children().find_map(|target| {
        let name = target.attr("name").or(target.id())?;
        let (user, groups) = match target.name() {
            "acl_target" => (name, Vec::new()),
            "acl_group" => ("a member", vec![name.to_owned()]),
            _ => return None,
        };
        let groups = &groups;
        let subject = acl::binds(document, user).then_some(Subject { user, groups })?;
        let seen = acl::visible(document, &subject)?;
        let is_seen = |it: &Parameter<'_>| {
            seen.find_id(it.id).and_then(|pair| pair.attr("value")) == Some(it.value)
        };
        parameters.iter().any(is_seen).then_some(name)
    })
}

impl Parameter<'_> {
    /// Returns the id of the element that has it.
    #[must_use]
    pub fn owner_id(&self) -> &str {
        self.owner.id().unwrap_or_default()
    }

    /// Returns whether the configuration has a reference in place of its value.
    #[must_use]
    pub fn is_stashed(&self) -> bool {
        self.value.starts_with(secrets::PREFIX)
    }

    /// Returns whether its value is a secret, or has one inside.
    #[must_use]
    pub fn is_in_clear(&self) -> bool {
        let Self { name, value, .. } = *self;
        let is_device = self.owner.attr("class") == Some("stonith");
        let is_telling = is_sensitive(name)
            && !is_about_a_secret(name)
            && (!is_device || stonithd_core::is_credential(name));
        let is_flag = value.is_empty() || cib::value::boolean(value).is_some();
        // A key is often given as its file. A password may begin with a slash too.
        let is_key_file = value.starts_with('/') && name.to_ascii_lowercase().contains("key");
        !self.is_stashed() && (is_telling && !is_flag && !is_key_file || has_secret_inside(value))
    }

    /// Returns the command that moves its value out of the configuration.
    #[must_use]
    pub fn stash_command(&self) -> String {
        format!("cibsecret stash {} {}", self.owner_id(), self.name)
    }
}

fn is_about_a_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    is_sensitive(&name) && ABOUT_A_SECRET.iter().any(|it| name.ends_with(it))
}

fn has_secret_inside(value: &str) -> bool {
    let is_harmless = |word: &str| {
        let word = word.trim_end_matches([' ', ',', '\n']);
        match word.split_once('=') {
            Some((name, rest)) => is_about_a_secret(name) && !must_hide("", rest),
            None => word.starts_with('-') && is_about_a_secret(word),
        }
    };
    let words = value.split_inclusive([' ', ',', '\n']);
    must_hide("", &String::from_iter(words.filter(|it| !is_harmless(it))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(class: &str, name: &str, value: &str, more: &str) -> Element {
        let text = format!(
            r#"<cib><configuration><resources><primitive id="it" class="{class}"><instance_attributes id="set">
            <nvpair id="pair" name="{name}" value="{value}"/></instance_attributes></primitive></resources>{more}</configuration></cib>"#
        );
        Element::parse(&text).unwrap()
    }

    #[test]
    fn a_secret_is_told_from_the_settings_around_it() {
        let counts = |class, (name, value)| !in_clear(&document(class, name, value, "")).is_empty();
        for secret in [
            ("admin_password", "123456"),
            ("passwd", "/4bZ+x"),
            ("api_key", "sesame"),
            ("options", "ro,password=x"),
            ("url", "https://me:x@host/"),
            ("password_script", "login --token x"),
            ("command", "backup --key-file /etc/k --token x"),
        ] {
            assert!(counts("ocf", secret), "{secret:?}");
        }
        for harmless in [
            ("password", "lrm://"),
            ("password", ""),
            ("bypass", "true"),
            ("keyfile", "server.pem"),
            ("ssl_key", "/etc/ssl/server.pem"),
            ("passwd_method", "env"),
            ("settings", "password_encryption=md5 ssl_key_file=/etc/k"),
            ("command", "backup --key-file /etc/k"),
        ] {
            assert!(!counts("ocf", harmless), "{harmless:?}");
        }
        assert!(counts("stonith", ("hexadecimal_kg", "0f")));
        assert!(!counts("stonith", ("key", "abc10000")), "it names the node");
    }

    #[test]
    fn a_reader_counts_only_if_the_lists_show_the_password() {
        let reader = |is_enabled: bool, denied: &str| {
            let lists = format!(
                r#"<crm_config><cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="{is_enabled}"/></cluster_property_set></crm_config>
                <acls><acl_role id="look"><acl_permission id="r" kind="read" xpath="/cib"/><acl_permission id="d" kind="deny" reference="{denied}"/></acl_role>
                <acl_group id="staff"><role id="look"/></acl_group></acls>"#
            );
            let document = document("ocf", "password", "sesame", &lists);
            restricted_reader(&document, &in_clear(&document)).map(str::to_owned)
        };
        assert_eq!(reader(true, "o").as_deref(), Some("staff"));
        assert_eq!([reader(true, "pair"), reader(false, "o")], [None, None]);
    }
}
