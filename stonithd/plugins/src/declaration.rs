//! Declarations: what a built-in plugin says about itself, in one place. Its metadata, the reading of its parameters and the
//! remarks of `crm_verify` about them all come from here.

use crate::fault::Fault;
use cib::{
    Element, suggest,
    value::{boolean, duration_ms},
};
use std::collections::BTreeMap;

/// The configured parameters of a device.
type Parameters = BTreeMap<String, String>;

/// The declaration of one plugin.
#[derive(Debug)]
pub struct Declaration {
    /// Values of a device's `type` that select this plugin, the usual name first. An installed fence agent (`fence_…`) with
    /// one of these names takes precedence.
    pub names: &'static [&'static str],
    /// Summary in one line.
    pub summary: &'static str,
    /// How it works and what it needs.
    pub text: &'static str,
    /// What is proven once the plugin has done what it was told.
    pub proves: &'static str,
    /// What `pcmk_host_map` must contain for each node; empty: the node's own name is enough.
    pub map: &'static str,
    /// Why one device of this type is not enough to fence a node; empty: it is enough.
    pub alone: &'static str,
    /// All parameters. A device that sets any other parameter gets an error when it starts.
    pub parameters: &'static [Parameter],
    /// Supported actions.
    pub actions: &'static [&'static str],
}

/// One parameter of a plugin's devices.
#[derive(Debug)]
pub struct Parameter {
    names: &'static [&'static str],
    kind: Kind,
    default: Option<&'static str>,
    required: bool,
    help: &'static str,
}

/// The type of a parameter's value.
#[derive(Debug)]
pub(super) enum Kind {
    Text,
    /// Yes or no.
    Flag,
    /// A port, 1 to 65535.
    Port,
    /// `20s`, `2min`, `500ms`, or seconds.
    Time,
    /// One of these values.
    Word(&'static [&'static str]),
    /// Accepted because other tools need it; it has no effect here.
    Unused,
    /// Not supported, but often tried. The help text says what to use instead.
    Never,
}

/// A mistake in a device's parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParameterError {
    /// The parameter as it is configured, or the usual name of a missing one.
    pub parameter: String,
    /// What is wrong.
    pub text: String,
    /// What would be correct.
    pub expected: String,
}

/// Declares an optional parameter without a default. `-` in a configured name counts as `_`.
pub(super) const fn parameter(
    names: &'static [&'static str],
    kind: Kind,
    help: &'static str,
) -> Parameter {
    Parameter {
        names,
        kind,
        default: None,
        required: false,
        help,
    }
}

impl Parameter {
    pub(super) const fn default(mut self, value: &'static str) -> Self {
        self.default = Some(value);
        self
    }

    pub(super) const fn required(mut self) -> Self {
        self.required = true;
        self
    }

    fn usual_name(&self) -> &'static str {
        self.names.first().copied().unwrap_or_default()
    }

    /// Returns what is wrong with a value and what would be correct, or `None`.
    fn wrong(&self, value: &str) -> Option<(String, String)> {
        let (is_right, what, expected) = match self.kind {
            Kind::Text | Kind::Unused | Kind::Never => return None,
            Kind::Flag => (boolean(value).is_some(), "neither yes nor no", "1 or 0"),
            Kind::Port => (
                value.parse().is_ok_and(|port: u16| port > 0),
                "not a port",
                "1 to 65535; the name of a machine belongs in pcmk_host_map",
            ),
            Kind::Time => (
                duration_ms(value).is_some(),
                "not a time",
                "20s, 2min, 500ms",
            ),
            Kind::Word(words) if words.contains(&value.to_lowercase().as_str()) => return None,
            Kind::Word(words) => {
                let text = format!("'{value}' is not allowed");
                return Some((text, format!("one of {}", words.join(", "))));
            }
        };
        (!is_right).then(|| (format!("'{value}' is {what}"), expected.to_owned()))
    }

    fn metadata(&self) -> Element {
        let kind = match self.kind {
            Kind::Text | Kind::Unused | Kind::Never => "string",
            Kind::Flag => "boolean",
            Kind::Port => "integer",
            Kind::Time => "second",
            Kind::Word(_) => "select",
        };
        let mut content = Element::new("content").with_attr("type", kind);
        if let Some(default) = self.default {
            content.set_attr("default", default);
        }
        if let Kind::Word(words) = self.kind {
            for word in words {
                content.push(Element::new("option").with_attr("value", word));
            }
        }
        let help = match self.names.split_first() {
            Some((_, others @ [_, ..])) => format!("{} (also: {})", self.help, others.join(", ")),
            _ => self.help.to_owned(),
        };
        Element::new("parameter")
            .with_attr("name", self.usual_name())
            .with_attr("unique", "0")
            .with_attr("required", if self.required { "1" } else { "0" })
            .with_child(content)
            .with_child(text("shortdesc", &help).with_attr("lang", "en"))
    }
}

fn text(name: &str, text: &str) -> Element {
    Element::new(name).with_text(text)
}

impl Declaration {
    /// The usual name of the plugin.
    pub fn name(&self) -> &'static str {
        self.names.first().copied().unwrap_or_default()
    }

    /// The default of a parameter.
    pub(crate) fn default_of(&self, name: &str) -> Option<String> {
        let parameter = self.parameters.iter().find(|p| p.names.contains(&name))?;
        parameter.default.map(str::to_owned)
    }

    /// Returns the metadata in the format of fence agents.
    pub fn metadata(&self) -> String {
        let long = format!("{}\n\nWhat it proves: {}", self.text, self.proves);
        let mut parameters = Element::new("parameters");
        let is_listed = |p: &&Parameter| !matches!(p.kind, Kind::Unused | Kind::Never);
        for parameter in self.parameters.iter().filter(is_listed) {
            parameters.push(parameter.metadata());
        }
        let mut actions = Element::new("actions");
        for action in self.actions {
            actions.push(Element::new("action").with_attr("name", action));
        }
        let agent = Element::new("resource-agent")
            .with_attr("name", self.name())
            .with_attr("shortdesc", self.summary)
            .with_child(text("longdesc", &long))
            .with_child(parameters)
            .with_child(actions);
        format!("<?xml version=\"1.0\"?>\n{}", agent.to_xml())
    }

    /// Returns every mistake that can be found without asking the device.
    pub fn check(&self, parameters: &Parameters) -> Vec<ParameterError> {
        let wrong = parameters.iter().filter_map(|(name, value)| {
            let (text, expected) = self.wrong(name, value.trim())?;
            Some(ParameterError {
                parameter: name.clone(),
                text,
                expected,
            })
        });
        let mut found: Vec<ParameterError> = wrong.collect();
        let is_set = |p: &Parameter| {
            let mut names = parameters
                .iter()
                .filter(|(_, value)| !value.trim().is_empty());
            names.any(|(name, _)| self.find(name).is_some_and(|f| std::ptr::eq(f, p)))
        };
        let missing = self.parameters.iter().filter(|p| p.required && !is_set(p));
        found.extend(missing.map(|p| ParameterError {
            parameter: p.usual_name().to_owned(),
            text: format!("{} needs the parameter '{}'", self.name(), p.usual_name()),
            expected: format!("add it: {}", p.help),
        }));
        found
    }

    /// Checks the parameters, with all mistakes in one error.
    ///
    /// # Errors
    /// All mistakes in one line.
    pub(super) fn all_right(&self, parameters: &Parameters) -> Result<(), Fault> {
        let found = self.check(parameters);
        let lines = found.iter().map(|w| format!("{} ({})", w.text, w.expected));
        match lines.collect::<Vec<_>>().join("; ") {
            nothing if nothing.is_empty() => Ok(()),
            all => Err(Fault::lasting(all)),
        }
    }

    /// Returns the parameters under their usual names. Unknown ones are left out: a node that has to be fenced is fenced despite
    /// them.
    ///
    /// # Errors
    /// A parameter is given under two names with different values.
    pub(super) fn read<'a>(&'static self, parameters: &'a Parameters) -> Result<Given<'a>, Fault> {
        let mut given: BTreeMap<&'static str, (&str, &'a str)> = BTreeMap::new();
        for (name, value) in parameters {
            let (Some(parameter), value) = (self.find(name), value.trim()) else {
                continue;
            };
            if value.is_empty() {
                continue;
            }
            let usual = parameter.usual_name();
            // The error does not show the values: they may be passwords.
            if let Some((other, before)) = given.insert(usual, (name, value))
                && before != value
            {
                return Err(Fault::lasting(format!(
                    "{usual} is set twice with different values, as '{other}' and as '{name}': keep one"
                )));
            }
        }
        let values = given.into_iter().map(|(name, (_, value))| (name, value));
        Ok(Given {
            of: self,
            values: values.collect(),
        })
    }

    fn find(&self, name: &str) -> Option<&'static Parameter> {
        let plain = name.replace('-', "_");
        let mut all = self.parameters.iter();
        all.find(|p| p.names.contains(&plain.as_str()))
    }

    /// Returns what is wrong with a parameter's name or value and what would be correct, or `None`.
    fn wrong(&self, name: &str, value: &str) -> Option<(String, String)> {
        let unknown = format!("{} has no parameter '{name}'", self.name());
        match self.find(name) {
            Some(never) if matches!(never.kind, Kind::Never) => {
                Some((unknown, never.help.to_owned()))
            }
            Some(parameter) => {
                let (text, expected) = parameter.wrong(value)?;
                Some((format!("{name} of {}: {text}", self.name()), expected))
            }
            None => {
                let known = self.parameters.iter().flat_map(|p| p.names).copied();
                let all = || {
                    format!(
                        "stonith_admin --metadata --agent {} lists all parameters",
                        self.name()
                    )
                };
                Some((unknown, suggest(name, known).unwrap_or_else(all)))
            }
        }
    }
}

/// A device's parameters under their usual names, without surrounding whitespace.
#[derive(Debug)]
pub(super) struct Given<'a> {
    of: &'static Declaration,
    values: BTreeMap<&'static str, &'a str>,
}

impl<'a> Given<'a> {
    /// Returns the configured value.
    pub(super) fn own(&self, name: &str) -> Option<&'a str> {
        debug_assert!(self.of.find(name).is_some(), "{name} is not declared");
        self.values.get(name).copied()
    }

    /// Returns the configured value, or the default.
    pub(super) fn text(&self, name: &str) -> Option<&'a str> {
        let default = || self.of.find(name).and_then(|p| p.default);
        self.own(name).or_else(default)
    }

    /// Returns a time in milliseconds; 0 if there is no value.
    ///
    /// # Errors
    /// The value is not a time.
    pub(super) fn time_ms(&self, name: &str) -> Result<u64, Fault> {
        let text = self.right(name)?;
        Ok(text.and_then(duration_ms).unwrap_or_default())
    }

    /// Returns a time-out. As with the fence agents, 0 sets no limit of its own, so that only the action's applies.
    ///
    /// # Errors
    /// The value is not a time.
    pub(super) fn limit_ms(&self, name: &str) -> Result<u64, Fault> {
        Ok(match self.time_ms(name)? {
            0 => crate::NO_LIMIT_MS,
            ms => ms,
        })
    }

    /// Returns a yes/no value; no if there is none.
    ///
    /// # Errors
    /// The value is neither yes nor no.
    pub(super) fn flag(&self, name: &str) -> Result<bool, Fault> {
        let text = self.right(name)?;
        Ok(text.and_then(boolean).unwrap_or_default())
    }

    /// Returns a port.
    ///
    /// # Errors
    /// The value is not a port, or there is none.
    pub(super) fn port(&self, name: &str) -> Result<u16, Fault> {
        let text = self.right(name)?;
        let port = text.and_then(|t| t.parse().ok());
        port.ok_or_else(|| Fault::lasting(format!("{name} is missing")))
    }

    /// Returns the value after checking its type.
    ///
    /// # Errors
    /// The value does not have the declared type.
    pub(super) fn right(&self, name: &str) -> Result<Option<&'a str>, Fault> {
        let value = self.text(name);
        let wrong = value.and_then(|value| self.of.find(name)?.wrong(value));
        match wrong {
            Some((text, expected)) => Err(Fault::lasting(format!("{name}: {text} ({expected})"))),
            None => Ok(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static EXAMPLE: Declaration = Declaration {
        names: &["example", "fence_example"],
        summary: "An example",
        text: "It switches \"nothing\" <at all>.",
        proves: "nothing.",
        map: "",
        alone: "",
        parameters: &[
            parameter(&["ip", "ipaddr"], Kind::Text, "Where it is").required(),
            parameter(&["ip_port"], Kind::Port, "Where it listens").default("22"),
            parameter(&["power_wait"], Kind::Time, "How long it waits").default("2s"),
            parameter(&["level"], Kind::Word(&["user", "admin"]), "As whom").default("admin"),
            parameter(&["lanplus"], Kind::Flag, "The newer way"),
            parameter(&["password", "passwd"], Kind::Text, "What it wants to hear"),
            parameter(&["verbose"], Kind::Unused, ""),
            parameter(&["key"], Kind::Never, "it has no keys: set a password"),
        ],
        actions: &["off", "on"],
    };

    fn pairs(pairs: &[(&str, &str)]) -> Parameters {
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        pairs.iter().map(pair).collect()
    }

    #[test]
    fn metadata_is_what_fence_agents_print() {
        let root = Element::parse(&EXAMPLE.metadata()).unwrap();
        assert_eq!(root.attr("name"), Some("example"));
        let long = root.child("longdesc").unwrap().text();
        assert!(long.contains("\"nothing\" <at all>.\n\nWhat it proves: nothing."));
        let parameters = root.child("parameters").unwrap();
        let names: Vec<_> = parameters
            .children()
            .filter_map(|p| p.attr("name"))
            .collect();
        assert_eq!(
            names,
            [
                "ip",
                "ip_port",
                "power_wait",
                "level",
                "lanplus",
                "password"
            ]
        );
        let ip = parameters.children().next().unwrap();
        assert_eq!(ip.attr("required"), Some("1"));
        assert_eq!(
            ip.child("shortdesc").unwrap().text(),
            "Where it is (also: ipaddr)"
        );
        let actions = root.child("actions").unwrap();
        assert_eq!(actions.children().count(), 2);
    }

    #[test]
    fn names_and_defaults() {
        let set = pairs(&[
            ("ipaddr", " kvm1 "),
            ("power-wait", "500ms"),
            ("passwd", ""),
        ]);
        let given = EXAMPLE.read(&set).unwrap();
        assert_eq!(given.text("ip"), Some("kvm1"));
        assert_eq!(given.port("ip_port"), Ok(22));
        assert_eq!(given.own("ip_port"), None);
        assert_eq!(given.time_ms("power_wait"), Ok(500));
        assert_eq!(given.flag("lanplus"), Ok(false));
        assert_eq!(given.text("password"), None);
        EXAMPLE.all_right(&set).unwrap();
        let twice = pairs(&[("password", "secret1"), ("passwd", "secret2")]);
        let said = EXAMPLE.read(&twice).unwrap_err().to_string();
        assert!(said.contains("twice") && !said.contains("secret"), "{said}");
    }

    #[test]
    fn what_is_wrong_is_said_with_what_would_be_right() {
        for (name, value, words) in [
            ("ip_port", "vm-1", "pcmk_host_map"),
            ("power_wait", "soon", "is not a time (20s"),
            ("level", "root", "one of user, admin"),
            ("lanplus", "perhaps", "neither yes nor no"),
            ("key", "/etc/key", "set a password"),
            ("pasword", "secret", "did you mean 'password'?"),
            ("colour", "red", "stonith_admin --metadata --agent example"),
        ] {
            let said = EXAMPLE.all_right(&pairs(&[("ip", "a"), (name, value)]));
            let said = said.unwrap_err().to_string();
            assert!(said.contains(words) && said.contains(name), "{said}");
            assert!(!said.contains("secret"), "{said}");
        }
        let missing = EXAMPLE
            .all_right(&pairs(&[("ip", " ")]))
            .unwrap_err()
            .to_string();
        assert!(missing.contains("needs the parameter 'ip'"), "{missing}");
        let wrong = pairs(&[("power_wait", "soon")]);
        let said = EXAMPLE.read(&wrong).unwrap().time_ms("power_wait");
        assert!(said.unwrap_err().to_string().contains("is not a time"));
    }
}
