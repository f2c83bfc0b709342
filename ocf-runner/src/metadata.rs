//! Parses an agent's metadata (OCF resource agent API 1.1, "Resource Agent Meta-data").

use cib::value::{boolean, duration_ms};
use quick_xml::{
    Reader,
    events::{BytesRef, BytesStart, Event},
};

/// An agent's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The agent's name.
    pub name: String,
    /// The version of the resource agent API it claims to implement.
    pub api_version: String,
    /// One line.
    pub shortdesc: String,
    /// More.
    pub longdesc: String,
    /// Its parameters, in the order of the metadata.
    pub parameters: Vec<Parameter>,
    /// Its actions, in the order of the metadata.
    pub actions: Vec<ActionInfo>,
}

/// How an agent applies new parameters while the resource is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// `reload-agent`, for parameters marked `reloadable` (since version 1.1 of the resource agent API).
    Agent,
    /// `reload`, for parameters that are not `unique` (before 1.1; since then, `reload` concerns the service's own
    /// files).
    Legacy,
}

impl Reload {
    /// The name of the action.
    pub fn action(self) -> &'static str {
        match self {
            Self::Agent => "reload-agent",
            Self::Legacy => "reload",
        }
    }

    /// Whether a change of this parameter takes effect without a restart.
    pub fn takes_over(self, parameter: &Parameter) -> bool {
        match self {
            Self::Agent => parameter.reloadable,
            Self::Legacy => parameter.unique_group.is_none(),
        }
    }
}

impl Metadata {
    /// How the agent applies new parameters while running, if it can.
    pub fn reload(&self) -> Option<Reload> {
        let has = |reload: &Reload| self.actions.iter().any(|a| a.name == reload.action());
        let newer = has(&Reload::Agent) || numbers(&self.api_version) >= vec![1, 1];
        let reload = if newer { Reload::Agent } else { Reload::Legacy };
        Some(reload).filter(has)
    }
}

/// `1.10`: 1, 10.
fn numbers(version: &str) -> Vec<u32> {
    let parts = version.trim().split('.');
    parts.map_while(|part| part.parse().ok()).collect()
}

/// One parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parameter {
    /// Name, as in `OCF_RESKEY_name`.
    pub name: String,
    /// One line.
    pub shortdesc: String,
    /// More.
    pub longdesc: String,
    /// `string`, `integer`, `boolean`, `time`, `select`, …
    pub kind: String,
    /// Value if it is not set.
    pub default: Option<String>,
    /// Must be set.
    pub required: bool,
    /// Marked as `reloadable`. [`Reload`] decides what that means.
    pub reloadable: bool,
    /// No two resources may have the same values for the parameters of this group.
    pub unique_group: Option<String>,
    /// Marked as deprecated.
    pub deprecated: bool,
}

/// One action, with the times recommended by the agent's author.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ActionInfo {
    /// Name.
    pub name: String,
    /// In milliseconds.
    pub timeout_ms: Option<u64>,
    /// In milliseconds.
    pub interval_ms: Option<u64>,
    /// `Promoted` (or the older `Master`), if the action is for one role only.
    pub role: Option<String>,
    /// `OCF_CHECK_LEVEL`.
    pub depth: Option<String>,
}

/// The text is not an agent's metadata.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("meta-data, near byte {position}: {problem}")]
pub struct ParseError {
    /// Byte offset in the text.
    pub position: u64,
    /// What is wrong.
    pub problem: String,
}

/// Parses metadata. Unknown elements are skipped.
///
/// # Errors
/// The text is not XML, or not a `<resource-agent>`.
pub fn parse(text: &str) -> Result<Metadata, ParseError> {
    let mut reader = Reader::from_str(text);
    let mut builder = Builder::default();
    loop {
        let event = reader.read_event().map_err(|e| ParseError {
            position: reader.error_position(),
            problem: cib::describe_xml_error(&e),
        })?;
        match event {
            Event::Eof => break,
            Event::Start(start) => builder.open(&start, false),
            Event::Empty(start) => builder.open(&start, true),
            Event::End(_) => builder.close(),
            Event::Text(text) => builder.text(&text),
            Event::CData(text) => builder.text(&text),
            Event::GeneralRef(reference) => builder.text(&resolve(&reference)),
            _ => {}
        }
    }
    match builder.is_agent {
        true => Ok(builder.metadata),
        false => Err(ParseError {
            position: reader.buffer_position(),
            problem: "no <resource-agent> element".to_owned(),
        }),
    }
}

/// Builds the metadata while tracking the path of open elements.
#[derive(Default)]
struct Builder {
    metadata: Metadata,
    path: Vec<String>,
    is_agent: bool,
}

impl Builder {
    fn open(&mut self, start: &BytesStart<'_>, empty: bool) {
        let tag = start.name().0.to_owned();
        let parent = self.path.last().map(String::as_str).unwrap_or_default();
        match (parent, tag.as_str()) {
            ("", "resource-agent") => {
                self.is_agent = true;
                self.metadata.name = attr(start, "name").unwrap_or_default();
            }
            ("parameters", "parameter") => self.metadata.parameters.push(parameter(start)),
            ("parameter", "content") => self.content(start),
            ("parameter", "deprecated") => {
                if let Some(p) = self.metadata.parameters.last_mut() {
                    p.deprecated = true;
                }
            }
            ("actions", "action") => self.metadata.actions.push(action(start)),
            _ => {}
        }
        if !empty {
            self.path.push(tag);
        }
    }

    fn close(&mut self) {
        self.path.pop();
    }

    fn content(&mut self, start: &BytesStart<'_>) {
        if let Some(p) = self.metadata.parameters.last_mut() {
            p.kind = attr(start, "type").unwrap_or_default();
            p.default = attr(start, "default");
        }
    }

    fn text(&mut self, text: &str) {
        let [.., parent, tag] = self.path.as_slice() else {
            return;
        };
        let parameter = self.metadata.parameters.last_mut();
        let target = match (parent.as_str(), tag.as_str(), parameter) {
            ("resource-agent", "version", _) => &mut self.metadata.api_version,
            ("resource-agent", "shortdesc", _) => &mut self.metadata.shortdesc,
            ("resource-agent", "longdesc", _) => &mut self.metadata.longdesc,
            ("parameter", "shortdesc", Some(p)) => &mut p.shortdesc,
            ("parameter", "longdesc", Some(p)) => &mut p.longdesc,
            _ => return,
        };
        target.push_str(text);
    }
}

fn parameter(start: &BytesStart<'_>) -> Parameter {
    let name = attr(start, "name").unwrap_or_default();
    let is = |key| attr(start, key).is_some_and(|v| boolean(&v) == Some(true));
    let unique = is("unique");
    Parameter {
        required: is("required"),
        reloadable: is("reloadable"),
        unique_group: attr(start, "unique-group").or_else(|| unique.then(|| name.clone())),
        name,
        ..Parameter::default()
    }
}

fn action(start: &BytesStart<'_>) -> ActionInfo {
    ActionInfo {
        name: attr(start, "name").unwrap_or_default(),
        timeout_ms: attr(start, "timeout").as_deref().and_then(duration_ms),
        interval_ms: attr(start, "interval").as_deref().and_then(duration_ms),
        role: attr(start, "role"),
        depth: attr(start, "depth"),
    }
}

fn attr(start: &BytesStart<'_>, name: &str) -> Option<String> {
    let attribute = start.try_get_attribute(name).ok()??;
    let raw = attribute.value.into_owned();
    Some(match quick_xml::escape::unescape(&raw) {
        Ok(value) => value.into_owned(),
        Err(_) => raw,
    })
}

fn resolve(reference: &BytesRef<'_>) -> String {
    let raw = format!("&{};", &**reference);
    match quick_xml::escape::unescape(&raw) {
        Ok(text) => text.into_owned(),
        Err(_) => raw.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_and_actions() {
        let text = r#"<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="X"><shortdesc lang="en">a &amp; b</shortdesc>
<parameters><parameter name="p" required="1" unique="1"><shortdesc>P</shortdesc>
<content type="string" default="&lt;d&gt;"/></parameter></parameters>
<actions><action name="start" timeout="2min"/><action name="monitor" timeout="20" interval="10s" depth="0"/></actions>
</resource-agent>"#;
        let m = parse(text).unwrap();
        assert_eq!((m.name.as_str(), m.shortdesc.as_str()), ("X", "a & b"));
        let p = &m.parameters[0];
        assert_eq!((p.name.as_str(), p.required), ("p", true));
        assert_eq!(p.default.as_deref(), Some("<d>"));
        assert_eq!(p.unique_group.as_deref(), Some("p"));
        assert_eq!(m.actions[0].timeout_ms, Some(120_000));
        assert_eq!(m.actions[1].interval_ms, Some(10_000));
    }

    #[test]
    fn how_new_parameters_are_taken_over() {
        let agent = |version: &str, actions: &[&str]| {
            let actions: String = actions
                .iter()
                .map(|a| format!("<action name=\"{a}\"/>"))
                .collect();
            parse(&format!(
                "<resource-agent name=\"X\" version=\"7\"><version>{version}</version><parameters>\
                 <parameter name=\"id\" unique=\"1\" reloadable=\"1\"/><parameter name=\"level\" unique=\"0\"/>\
                 <parameter name=\"text\"/></parameters><actions>{actions}</actions></resource-agent>"
            ))
            .unwrap()
        };
        let taken_over = |m: &Metadata| {
            let reload = m.reload()?;
            let names = m.parameters.iter().filter(|p| reload.takes_over(p));
            let names: Vec<String> = names.map(|p| p.name.clone()).collect();
            Some((reload.action(), names.join(" ")))
        };
        let newer = Some(("reload-agent", "id".to_owned()));
        let older = Some(("reload", "level text".to_owned()));
        assert_eq!(taken_over(&agent("1.0", &["reload"])), older);
        assert_eq!(taken_over(&agent("", &["reload"])), older);
        assert_eq!(
            taken_over(&agent("1.0", &["reload", "reload-agent"])),
            newer
        );
        assert_eq!(taken_over(&agent("1.1", &["reload-agent"])), newer);
        assert_eq!(
            taken_over(&agent("1.10", &["reload"])),
            None,
            "the service's own files"
        );
        assert_eq!(taken_over(&agent("1.0", &["start"])), None);
    }

    #[test]
    fn something_else_is_refused() {
        assert!(parse("usage: agent {start|stop}").is_err());
        let mismatch = parse("<a><b></a>").unwrap_err().problem;
        assert!(mismatch.contains("expected `</b>`"), "{mismatch}");
    }
}
