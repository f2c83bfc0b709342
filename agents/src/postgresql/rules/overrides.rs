//! The parameter `settings`: PostgreSQL's settings for every copy of a service.
//!
//! They go into `postgresql.auto.conf`, which `ALTER SYSTEM` changes too. Of the two, the later change of a setting counts.

use super::connection;
use std::collections::BTreeMap;

/// Values by the names of their settings.
pub(crate) type Values = BTreeMap<String, String>;

/// The settings that belong to the agent, or that a file of settings cannot have. A final `*` stands for any ending.
const RESERVED: &str = "config_file data_directory hot_standby include* primary_conninfo primary_slot_name recovery_target* \
                        synchronized_standby_slots synchronous_standby_names wal_log_hints wal_retrieve_retry_interval";

/// Reads `NAME=VALUE` pairs, in which a value with a space has single quotes. No error quotes a value, which may be secret.
pub(crate) fn read(text: &str) -> Result<Values, String> {
    let (mut values, mut rest) = (Values::new(), text.chars().peekable());
    for number in 1.. {
        connection::skip_spaces(&mut rest);
        if rest.peek().is_none() {
            break;
        }
        let pair = connection::pair(&mut rest);
        let (name, value) = pair.map_err(|why| format!("item {number} of settings {why}"))?;
        values.insert(checked_name(&name)?, value);
    }
    Ok(values)
}

/// The text that [`read`] reads as these values.
pub(crate) fn written(values: &Values) -> String {
    connection::written(values.iter().map(|(name, value)| (&**name, &**value)))
}

/// Returns the name in lower case, as PostgreSQL compares it, if the service may have that setting.
pub(crate) fn checked_name(name: &str) -> Result<String, String> {
    let lower = name.to_ascii_lowercase();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.".contains(c);
    let is_reserved = RESERVED
        .split_whitespace()
        .any(|it| match it.strip_suffix('*') {
            Some(start) => lower.starts_with(start),
            None => lower == it,
        });
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) || !name.chars().all(is_plain) {
        Err(format!(
            "'{name}' cannot be the name of a setting of PostgreSQL"
        ))
    } else if is_reserved {
        Err(format!("the setting {name} is left to the agent"))
    } else {
        Ok(lower)
    }
}

/// Returns what to write into the file, and what to remove from it. `applied`: what was wanted the last time. `present`: what the file has.
pub(crate) fn changes<'v>(
    wanted: &'v Values,
    applied: &'v Values,
    present: impl Fn(&str) -> Option<String>,
) -> Vec<(&'v str, Option<&'v str>)> {
    let is_due = |(name, value): &(&String, &String)| {
        applied.get(*name) != Some(value) || present(name).is_none()
    };
    let written = wanted
        .iter()
        .filter(is_due)
        .map(|(name, value)| (&**name, Some(&**value)));
    let is_over = |(name, value): &(&String, &String)| {
        !wanted.contains_key(*name) && present(name).as_ref() == Some(value)
    };
    let removed = applied
        .iter()
        .filter(is_over)
        .map(|(name, _)| (&**name, None));
    written.chain(removed).collect()
}

/// Returns the files without which a server does not start or takes no client, each with the setting that asks for it. `libraries`: the folder of
/// those, or nothing if that is not known. `configured`: the value of a setting that is not among the `values`.
pub(crate) fn needed_files(
    values: &Values,
    libraries: &str,
    configured: impl Fn(&str) -> Option<String>,
) -> Vec<(&'static str, String)> {
    let mut files = Vec::from_iter(
        ["hba_file", "ident_file"]
            .into_iter()
            .filter_map(|name| Some((name, values.get(name)?.clone()))),
    );
    if values.get("ssl").and_then(|it| cib::value::boolean(it)) == Some(true) {
        let value = |name| values.get(name).cloned().or_else(|| configured(name));
        files.extend(
            ["ssl_cert_file", "ssl_key_file"]
                .into_iter()
                .filter_map(|name| Some(("ssl", value(name)?))),
        );
    }
    for setting in ["shared_preload_libraries", "session_preload_libraries"] {
        let names = values
            .get(setting)
            .into_iter()
            .flat_map(|list| list.split(','));
        let plain = names
            .map(|name| name.trim().trim_matches('"'))
            .filter(|name| !name.is_empty() && !name.contains(['/', '.']));
        files.extend(
            plain
                .filter(|_| !libraries.is_empty())
                .map(|name| (setting, format!("{libraries}/{name}.so"))),
        );
    }
    files
}

/// Picks the mistakes from what `postgres` has said about a file of settings that only the agent has.
pub(crate) fn mistakes(said: &str) -> String {
    let lines = said
        .split("FATAL:")
        .next()
        .unwrap_or_default()
        .split("LOG:");
    let lines = lines.map(|line| {
        line.split(" in file \"/proc/")
            .next()
            .unwrap_or_default()
            .trim()
    });
    let mistakes = Vec::from_iter(
        lines.filter(|line| !line.is_empty() && !line.contains("postgresql.auto.conf")),
    );
    match mistakes.is_empty() {
        true => said.to_owned(),
        false => mistakes.join("; "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mistakes_are_shown() {
        let said = r#"LOG: skipping missing configuration file "/postgresql.auto.conf" LOG: unrecognized configuration parameter "x" in file "/proc/self/fd/0" line 1 FATAL: it contains errors"#;
        assert_eq!(
            mistakes(said),
            r#"unrecognized configuration parameter "x""#
        );
    }

    #[test]
    fn any_value_survives_being_written() {
        let values = Values::from([(
            "archive_command".to_owned(),
            r"test ! -f '%f' && \cp".to_owned(),
        )]);
        assert_eq!(read(&written(&values)), Ok(values));
        assert_eq!(read(" TimeZone = UTC ").unwrap()["timezone"], "UTC");
    }

    #[test]
    fn what_could_harm_the_file_or_the_replication_is_refused() {
        for text in [
            "a'b=1",
            "include=/etc/shadow",
            "Synchronous_Standby_Names=''",
            "work_mem",
            "x='1",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_later_of_the_services_change_and_alter_system_counts() {
        let changed = |wanted: &str, applied: &str, present: &str| {
            let [wanted, applied, present] = [wanted, applied, present].map(|it| read(it).unwrap());
            format!(
                "{:?}",
                changes(&wanted, &applied, |name| present.get(name).cloned())
            )
        };
        assert_eq!(changed("a=2", "a=1", "a=9"), r#"[("a", Some("2"))]"#);
        assert_eq!(changed("a=1", "a=1", "a=9"), "[]");
        assert_eq!(
            changed("a=1", "a=1", ""),
            r#"[("a", Some("1"))]"#,
            "it was reset"
        );
        assert_eq!(changed("", "a=1 b=1", "a=1 b=9"), r#"[("a", None)]"#);
    }
}
