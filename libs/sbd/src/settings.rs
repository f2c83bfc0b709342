//! The settings of sbd: lines of `NAME=VALUE`, which systemd passes to it as its environment.

use std::{collections::BTreeMap, fs, path::Path};

/// Where distributions keep the settings, below the root directory. If both exist, the second overrides the first.
pub const FILES: [&str; 2] = ["etc/default/sbd", "etc/sysconfig/sbd"];

/// sbd takes no more disks than this.
pub const MAX_DISKS: usize = 3;

/// The parameter in which `fence_sbd` takes its disks.
pub const AGENT_PARAMETER: &str = "devices";

const DEVICE: &str = "SBD_DEVICE";
/// The options of sbd that take a value.
const WITH_VALUE: &str = "CFISdnprstw12345";

/// The variables, by name.
#[derive(Debug, Default)]
pub struct Settings(BTreeMap<String, String>);

impl FromIterator<(String, String)> for Settings {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(variables: I) -> Self {
        Self(variables.into_iter().collect())
    }
}

impl Settings {
    /// Reads the text of a file. Like systemd, it skips the lines that assign nothing.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        lines(text)
            .iter()
            .filter_map(|line| assignment(line))
            .collect()
    }

    /// Reads the [`FILES`] below a root directory. One that cannot be read is skipped.
    #[must_use]
    pub fn installed(root: &Path) -> Self {
        let files = FILES
            .iter()
            .filter_map(|file| fs::read(root.join(file)).ok());
        let settings = files.map(|bytes| Self::parse(&String::from_utf8_lossy(&bytes)));
        settings.flat_map(|settings| settings.0).collect()
    }

    /// The disks. Those in `SBD_OPTS` replace those in `SBD_DEVICE`.
    #[must_use]
    pub fn disks(&self) -> Vec<String> {
        let given: Vec<String> = self.values_of('d').map(str::to_owned).collect();
        match given.is_empty() {
            true => split(self.get(DEVICE).unwrap_or_default(), &[';']),
            false => given,
        }
    }

    /// The watchdog device, unless the watchdog is switched off.
    #[must_use]
    pub fn watchdog(&self) -> Option<&str> {
        let device = self.values_of('w').last().or(self.get("SBD_WATCHDOG_DEV"));
        let is_yes = |word: &str| ["1", "y", "yes", "on", "true"].contains(&&*word.to_lowercase());
        let is_on = match self.values_of('W').count() {
            0 => self.get("SBD_WATCHDOG").is_none_or(is_yes),
            times => times % 2 == 1,
        };
        Some(device.unwrap_or("/dev/watchdog")).filter(|device| is_on && *device != "/dev/null")
    }

    /// Whether this is sbd's watchdog, under any of its names.
    #[must_use]
    pub fn uses_watchdog(&self, device: &Path) -> bool {
        let resolved = |path: &Path| match path.canonicalize().unwrap_or_else(|_| path.into()) {
            first if first == Path::new("/dev/watchdog") => "/dev/watchdog0".into(),
            other => other,
        };
        self.watchdog()
            .is_some_and(|own| resolved(own.as_ref()) == resolved(device))
    }

    /// The words of `SBD_OPTS`, without the options that make sbd watch Pacemaker or Corosync.
    #[must_use]
    pub fn arguments_without_pacemaker(&self) -> Vec<String> {
        let options = self.options().into_iter();
        let kept = options.filter(|(letter, _)| !matches!(letter, 'P' | 'c'));
        kept.map(|(letter, value)| format!("-{letter}{value}"))
            .collect()
    }

    fn get(&self, name: &str) -> Option<&str> {
        Some(self.0.get(name)?.trim()).filter(|value| !value.is_empty())
    }

    fn values_of(&self, wanted: char) -> impl Iterator<Item = &str> {
        let options = self.options().into_iter();
        options.filter_map(move |(letter, value)| (letter == wanted).then_some(value))
    }

    /// Splits `SBD_OPTS` as `getopt` does. An option that takes no value has an empty one.
    fn options(&self) -> Vec<(char, &str)> {
        let mut words = self.get("SBD_OPTS").unwrap_or_default().split_whitespace();
        let mut options = Vec::new();
        while let Some(word) = words.next() {
            let mut letters = word.strip_prefix('-').unwrap_or_default().chars();
            while let Some(letter) = letters.next() {
                if WITH_VALUE.contains(letter) {
                    let attached = Some(letters.as_str()).filter(|rest| !rest.is_empty());
                    let value = attached.or_else(|| words.next());
                    options.push((letter, unquoted(value.unwrap_or_default())));
                    break;
                }
                options.push((letter, ""));
            }
        }
        options
    }
}

/// Returns the parameter with the disks, if this type of fence device sends messages to sbd.
#[must_use]
pub fn disks_parameter(kind: &str) -> Option<&'static str> {
    match kind {
        "fence_sbd" => Some(AGENT_PARAMETER),
        "external/sbd" => Some("sbd_device"),
        _ => None,
    }
}

/// Splits the list of disks of a fence device. `fence_sbd` separates them by commas, and `external/sbd` by semicolons.
#[must_use]
pub fn disks_of_device(list: &str) -> Vec<String> {
    split(list, &[',', ';'])
}

/// Returns the text of a file with these disks as `SBD_DEVICE`. All other lines stay.
#[must_use]
pub fn with_disks(text: &str, disks: &[String]) -> String {
    let mut lines = lines(text);
    let is_device = |line: &String| assignment(line).is_some_and(|(name, _)| name == DEVICE);
    let new = format!("{DEVICE}=\"{}\"", disks.join(";"));
    match lines.iter().rposition(is_device) {
        Some(at) => lines[at] = new,
        None => lines.push(new),
    }
    lines.join("\n") + "\n"
}

/// Returns the lines. One that ends with a backslash includes the next.
fn lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines() {
        match lines.last_mut().filter(|last| last.ends_with('\\')) {
            Some(last) => last.extend(["\n", line]),
            None => lines.push(line.to_owned()),
        }
    }
    lines
}

fn assignment(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    Some((
        name.trim().to_owned(),
        unquoted(&value.replace("\\\n", "")).to_owned(),
    ))
}

fn unquoted(value: &str) -> &str {
    value.trim().trim_matches(['"', '\''])
}

fn split(list: &str, separators: &[char]) -> Vec<String> {
    let items = list.split(separators).map(str::trim);
    items
        .filter(|item| !item.is_empty())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_are_read_as_guides_write_them() {
        for text in [
            "SBD_DEVICE=\"/dev/a;/dev/b\"",
            "SBD_DEVICE=/dev/x\r\n SBD_DEVICE='/dev/a; /dev/b;'\r\n#SBD_DEVICE=/dev/y",
            "SBD_DEVICE=\"/dev/a;\\\n/dev/b\"",
            "SBD_DEVICE=/dev/x\nSBD_OPTS=\"-Wd /dev/a -d/dev/b\"",
        ] {
            assert_eq!(
                Settings::parse(text).disks(),
                ["/dev/a", "/dev/b"],
                "{text}"
            );
        }
        assert!(Settings::parse("SBD_DEVICE=\"\"").disks().is_empty());
    }

    #[test]
    fn only_the_options_for_pacemaker_are_dropped() {
        let settings = Settings::parse("SBD_OPTS=\"-WP -c -n Pc -I5\"");
        assert_eq!(
            settings.arguments_without_pacemaker(),
            ["-W", "-nPc", "-I5"]
        );
    }

    #[test]
    fn the_watchdog_can_be_switched_off_in_three_ways() {
        assert_eq!(
            Settings::parse("SBD_OPTS=-W").watchdog(),
            Some("/dev/watchdog")
        );
        for text in [
            "SBD_WATCHDOG_DEV=/dev/null",
            "SBD_WATCHDOG=no",
            "SBD_OPTS=-W -W",
        ] {
            assert_eq!(Settings::parse(text).watchdog(), None, "{text}");
        }
    }

    #[test]
    fn new_disks_change_one_line() {
        let once = with_disks("#SBD_DEVICE=\"\"\nSBD_OPTS=", &disks_of_device("/x"));
        let twice = with_disks(&once, &disks_of_device("/a,/b"));
        assert_eq!(twice, "#SBD_DEVICE=\"\"\nSBD_OPTS=\nSBD_DEVICE=\"/a;/b\"\n");
    }
}
