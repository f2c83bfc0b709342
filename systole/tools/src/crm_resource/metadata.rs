//! Creates OCF metadata for init scripts and systemd units, because programs such as `pcs` query every agent. Only
//! files are read, nothing is run.

use cib::Element;

/// Operation, timeout and interval, in seconds.
type Operation = (&'static str, u32, Option<u32>);

/// The timeouts that other cluster managers use.
const OF_SCRIPTS: [Operation; 7] = [
    ("meta-data", 5, None),
    ("start", 15, None),
    ("stop", 15, None),
    ("status", 15, None),
    ("restart", 15, None),
    ("force-reload", 15, None),
    ("monitor", 15, Some(15)),
];
const OF_UNITS: [Operation; 5] = [
    ("meta-data", 5, None),
    ("start", 100, None),
    ("stop", 100, None),
    ("status", 100, None),
    ("monitor", 100, Some(60)),
];

/// Returns the metadata of an init script, from the comment at its start (LSB 5.0, "Comment Conventions for Init
/// Scripts").
pub(super) fn of_script(name: &str, script: &str) -> String {
    let header = Header::read(script);
    let short = header.value("Short-Description").unwrap_or(name);
    let long = header.value("Description").unwrap_or(short);
    document(name, short, long, &OF_SCRIPTS)
}

/// Returns the metadata of a unit, from its file (systemd.unit(5), "Description=").
pub(super) fn of_unit(name: &str, unit: &str) -> String {
    let described = unit.lines().find_map(|l| l.strip_prefix("Description="));
    let instance = name.split_once('@').map_or("", |(_, instance)| instance);
    let short = described
        .unwrap_or(name)
        .trim()
        .replace("%i", instance)
        .replace("%I", instance);
    document(name, &short, &short, &OF_UNITS)
}

fn document(name: &str, short: &str, long: &str, operations: &[Operation]) -> String {
    let described = |what, text: &str| Element::new(what).with_attr("lang", "en").with_text(text);
    let version = Element::new("version").with_text("1.0");
    let actions = operations.iter().map(|(name, timeout_s, interval_s)| {
        let action = Element::new("action")
            .with_attr("name", *name)
            .with_attr("timeout", timeout_s.to_string());
        match interval_s {
            Some(s) => action.with_attr("interval", s.to_string()),
            None => action,
        }
    });
    let agent = Element::new("resource-agent")
        .with_attr("name", name)
        .with_attr("version", "0.1")
        .with_child(version)
        .with_child(described("longdesc", long))
        .with_child(described("shortdesc", short))
        .with_child(Element::new("parameters"))
        .with_child(actions.fold(Element::new("actions"), Element::with_child));
    format!("<?xml version=\"1.0\"?>\n{}", agent.to_xml())
}

/// The header comment of an init script: keywords and their values.
struct Header(Vec<(String, String)>);

impl Header {
    fn read(script: &str) -> Self {
        let mut pairs: Vec<(String, String)> = Vec::new();
        let lines = script
            .lines()
            .skip_while(|l| !l.starts_with("### BEGIN INIT INFO"))
            .skip(1)
            .take_while(|l| !l.starts_with("### END INIT INFO"));
        for line in lines.filter_map(|l| l.strip_prefix('#')) {
            let goes_on = line.starts_with("  ") || line.starts_with('\t');
            match (line.split_once(':'), pairs.last_mut()) {
                (_, Some((_, value))) if goes_on => {
                    value.push('\n');
                    value.push_str(line.trim());
                }
                (Some((key, value)), _) => {
                    pairs.push((key.trim().to_owned(), value.trim().to_owned()));
                }
                _ => {}
            }
        }
        Self(pairs)
    }

    fn value(&self, key: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(k, _)| k == key)?;
        Some(value.trim()).filter(|v| !v.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(metadata: &str, element: &str) -> String {
        let agent = Element::parse(metadata).unwrap();
        agent.child(element).unwrap().text()
    }

    #[test]
    fn a_script_says_it_in_its_comment() {
        let script = "#!/bin/sh\n### BEGIN INIT INFO\n# Provides:          web\n\
                      # Short-Description: Web <server>\n# Description:       Serves pages:\n\
                      #  fast ones.\n### END INIT INFO\n# Description: not this\n";
        let metadata = of_script("web", script);
        assert_eq!(text(&metadata, "shortdesc"), "Web <server>");
        assert_eq!(text(&metadata, "longdesc"), "Serves pages:\nfast ones.");
        assert!(metadata.contains(r#"<action name="monitor" timeout="15" interval="15"/>"#));
        assert_eq!(text(&of_script("bare", "#!/bin/sh\n"), "shortdesc"), "bare");
    }

    #[test]
    fn a_unit_says_it_in_its_file() {
        let unit = "[Unit]\nDescription=PostgreSQL Cluster %i\n[Service]\n";
        let metadata = of_unit("postgresql@15-main", unit);
        assert_eq!(text(&metadata, "shortdesc"), "PostgreSQL Cluster 15-main");
        assert!(metadata.contains(r#"<action name="start" timeout="100"/>"#));
    }
}
