//! The options that the server would take from its option files.

use super::settings::Settings;
use crate::programs::in_seconds;
use std::collections::BTreeMap;

/// The last value of each option. The names have hyphens, and an option without a value has an empty one.
#[derive(Clone, Debug, Default)]
pub(super) struct Options(BTreeMap<String, String>);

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
        let pairs = line.split(" --").skip(1).map(|option| {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let name = name.replace('_', "-");
            let name = name.strip_prefix("loose-").unwrap_or(&name);
            (name.to_owned(), value.to_owned())
        });
        Self(pairs.collect())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The value of an option, unless it is missing or empty.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        Some(self.0.get(name)?.as_str()).filter(|value| !value.is_empty())
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        let is_true = |value: &String| ["", "1", "on", "true"].contains(&&*value.to_lowercase());
        self.0.get(name).is_some_and(is_true)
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
}
