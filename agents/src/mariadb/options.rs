//! The options that the server would take from its option files.

use super::settings::Settings;
use crate::programs::in_seconds;

/// These are names in their own right, although names that the agent looks up begin with them.
const WHOLE_NAMES: [&str; 6] = ["aria", "binlog", "innodb", "log", "log-bin", "wsrep"];

/// The options in their order. They are looked up by their full names, in small letters and with hyphens.
#[derive(Clone, Debug, Default)]
pub(super) struct Options(Vec<Entry>);

#[derive(Clone, Debug)]
struct Entry {
    /// The name as it is written, but with hyphens.
    written: String,
    /// The name or its abbreviation, in small letters and without prefixes.
    name: String,
    /// It is `None` if a prefix switches the option off, and empty for an option without a value.
    value: Option<String>,
}

impl Entry {
    /// Reads an option as MariaDB does. Returns nothing for one that only limits what sessions may set.
    fn read(option: &str) -> Option<Self> {
        let (written, given) = option.split_once('=').unwrap_or((option, ""));
        let (written, mut value) = (written.replace('_', "-"), Some(given));
        let lowered = written.to_ascii_lowercase();
        // A word before a dot names a key cache or a replica's connection. Other options ignore it.
        let mut name = match lowered.split_once('.') {
            Some((connection, name)) if !connection.is_empty() && name.starts_with("replicate") => {
                return None;
            }
            Some((_, name)) => name,
            None => &lowered,
        };
        while let Some((prefix, rest)) = name.split_once('-') {
            match prefix {
                "loose" | "plugin" => {}
                "skip" | "disable" => value = (given == "0").then_some(""),
                "enable" => value = (given != "0").then_some(""),
                "autoset" => value = None,
                "maximum" => return None,
                _ => break,
            }
            name = rest;
        }
        Some(Self {
            name: name.to_owned(),
            value: value.map(str::to_owned),
            written,
        })
    }

    /// The server does not start with an abbreviation that fits several options, so any that fits this one means it.
    fn means(&self, name: &str) -> bool {
        let can_be_short = !self.name.is_empty() && !WHOLE_NAMES.contains(&&*self.name);
        self.name == name || can_be_short && name.starts_with(&self.name)
    }
}

impl Options {
    /// Asks the server's program, because only that knows which files and groups it reads.
    pub(super) fn read(settings: &Settings) -> Result<Self, String> {
        let mut command = settings.command(&settings.program()?);
        let printed = settings
            .owner
            .output(command.arg("--print-defaults"), in_seconds(20));
        let cannot = |why| {
            format!(
                "cannot read the server's option files: {}",
                String::from(why)
            )
        };
        let printed = printed.map_err(cannot)?;
        Ok(Self::parse(
            printed.split_once("arguments:").unwrap_or_default().1,
        ))
    }

    /// Reads options as they stand on a command line.
    pub(super) fn parse(line: &str) -> Self {
        let line = format!(" {}", line.trim());
        Self(line.split(" --").skip(1).filter_map(Entry::read).collect())
    }

    fn all(&self, name: &str) -> impl Iterator<Item = &Entry> {
        self.0.iter().filter(move |it| it.means(name))
    }

    /// Whether the option is switched on, and is somewhere written with its full name in small letters.
    pub(super) fn has_plainly(&self, name: &str) -> bool {
        let is_plain =
            |it: &Entry| it.written.strip_prefix("loose-").unwrap_or(&it.written) == name;
        self.last(name).is_some() && self.all(name).any(is_plain)
    }

    /// Whether an option whose values add up has any.
    pub(super) fn has_any_value(&self, name: &str) -> bool {
        let mut values = self.all(name).flat_map(|it| &it.value);
        values.any(|value| !value.is_empty())
    }

    fn last(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|it| it.means(name))?.value.as_deref()
    }

    /// The last value of an option, unless it is missing or empty.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.last(name).filter(|value| !value.is_empty())
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        let is_true = |value: &str| ["", "1", "on", "true"].contains(&&*value.to_lowercase());
        self.last(name).is_some_and(is_true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_counts_in_whichever_spelling() {
        let options =
            Options::parse("\n--port=1 --log_bin --datadir=/srv/my data --loose_port=2 \n");
        assert_eq!(options.value("port"), Some("2"));
        assert_eq!(options.value("datadir"), Some("/srv/my data"));
        assert!(options.is_on("log-bin") && options.value("log-bin").is_none());
    }

    #[test]
    fn a_name_is_read_as_the_server_reads_it() {
        for name in ["Log_Error", "LOOSE-log-error", "log_err", "a.log-error"] {
            let options = Options::parse(&format!("--{name}=Some.log"));
            assert_eq!(options.value("log-error"), Some("Some.log"), "{name}");
        }
        let is_on = |line| Options::parse(line).is_on("wsrep-on");
        assert!(
            is_on("--enable-wsrep-on") && is_on("--skip-wsrep-on=0") && is_on("--plugin-wsrep-on")
        );
        assert!(!is_on("--wsrep-on --loose-disable-wsrep-on") && !is_on("--enable-wsrep-on=0"));
        assert!(!is_on("--wsrep=ON") && !is_on("--maximum-wsrep-on=1") && !is_on("--wsrep-only"));
        assert_eq!(Options::parse("--log-bin=a").value("log-bin-index"), None);
    }

    #[test]
    fn only_the_plain_name_counts_as_plain() {
        let has = |line| Options::parse(line).has_plainly("log-bin");
        assert!(has("--log_bin") && has("--loose-log-bin=a"));
        assert!(!has("--Log_Bin=a") && !has("--log-bin --skip-log-bin"));
    }
}
