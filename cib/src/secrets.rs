//! Parameters whose values are kept outside the configuration (`cibsecret`).
//!
//! The configuration has `lrm://HASH` in place of the value, and every node has a file `lrm-HASH`. The hash covers the
//! parameter's name, the value, and a salt that is only in the file. So the configuration does not help to guess the value, a
//! new value is a changed parameter, an outdated file is never used, and the reference is useless for another parameter.
//!
//! ```
//! use cib::secrets::Secret;
//! let (secret, content) = Secret::seal("password", "open sesame", "a random salt");
//! let read = Secret::of("password", &secret.reference()).unwrap();
//! assert_eq!(read.open(&content), Some("open sesame"));
//! assert_eq!(Secret::of("comment", &secret.reference()).unwrap().open(&content), None);
//! ```

use crate::Element;
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, fmt::Write as _};

/// How a reference begins. Pacemaker writes nothing behind it.
pub const PREFIX: &str = "lrm://";

/// How the name of a secret's file begins.
const FILE_PREFIX: &str = "lrm-";

/// Length of a hash, in hexadecimal digits.
const DIGITS: usize = 32;

/// Parts of names that suggest that a value must not be shown.
const TELLING: [&str; 8] = [
    "pass",
    "pwd",
    "secret",
    "token",
    "key",
    "credential",
    "community",
    "authorization",
];

/// The same for abbreviations, which count only as whole words of a name. `kg` is the key of an IPMI controller.
const TELLING_WORDS: [&str; 3] = ["kg", "psk", "pw"];

/// A reference to a secret value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Secret {
    parameter: String,
    hash: String,
}

impl Secret {
    /// Returns the secret that a parameter's value refers to, if it does.
    #[must_use]
    pub fn of(parameter: &str, value: &str) -> Option<Self> {
        let hash = value.strip_prefix(PREFIX).filter(|hash| is_hash(hash))?;
        Some(Self {
            parameter: parameter.to_owned(),
            hash: hash.to_owned(),
        })
    }

    /// Makes a secret of a value, and returns it with the content of its file. The salt is one line of random text.
    #[must_use]
    pub fn seal(parameter: &str, value: &str, salt: &str) -> (Self, String) {
        let content = format!("{salt}\n{value}");
        let secret = Self {
            parameter: parameter.to_owned(),
            hash: hash(parameter, &content),
        };
        (secret, content)
    }

    /// Returns what stands in the configuration.
    #[must_use]
    pub fn reference(&self) -> String {
        format!("{PREFIX}{}", self.hash)
    }

    /// Returns the name of its file.
    #[must_use]
    pub fn file(&self) -> String {
        format!("{FILE_PREFIX}{}", self.hash)
    }

    /// Returns the value in the content of its file; `None` if that is not this secret.
    #[must_use]
    pub fn open<'a>(&self, content: &'a str) -> Option<&'a str> {
        let (_, value) = content.split_once('\n')?;
        (hash(&self.parameter, content) == self.hash).then_some(value)
    }
}

/// Returns all secrets that a document refers to.
#[must_use]
pub fn referenced(document: &Element) -> BTreeSet<Secret> {
    let all = document.child("configuration").into_iter();
    let pairs = all
        .flat_map(Element::descendants)
        .filter(|e| e.name() == "nvpair");
    let secrets = pairs.filter_map(|e| Secret::of(e.attr("name")?, e.attr("value")?));
    secrets.collect()
}

/// Returns whether a file name is that of a secret.
#[must_use]
pub fn is_file(name: &str) -> bool {
    name.strip_prefix(FILE_PREFIX).is_some_and(is_hash)
}

/// Returns whether a parameter's name suggests a password or key, so that its value is left out of logs and the history.
#[must_use]
pub fn is_sensitive(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut words = name.split(|c: char| !c.is_ascii_alphabetic());
    TELLING.iter().any(|part| name.contains(part))
        || words.any(|word| TELLING_WORDS.contains(&word))
}

/// Returns whether a setting's value is left out of logs, reports and the history: its name [suggests](is_sensitive) a secret,
/// or the value has one inside, as URLs, connection strings, mount options and command lines do.
///
/// ```
/// use cib::secrets::must_hide;
/// assert!(must_hide("hexadecimal_kg", "0f") && must_hide("options", "ro,password=x") && must_hide("url", "https://me:x@host/"));
/// assert!(!must_hide("pkg", "nginx") && !must_hide("url", "https://host:80/a@b?c=d"));
/// ```
#[must_use]
pub fn must_hide(name: &str, value: &str) -> bool {
    let mut assignments = value
        .split([' ', ',', ';', '&', '?'])
        .filter_map(|word| word.rsplit_once('='));
    let authorities = value
        .split("://")
        .skip(1)
        .filter_map(|rest| rest.split('/').next());
    let mut logins = authorities.filter_map(|authority| authority.rsplit_once('@'));
    is_sensitive(name)
        || assignments.any(|(name, _)| is_sensitive(name))
        || logins.any(|(login, _)| login.contains(':'))
        || is_command_with_secret(value)
}

/// Returns what an agent has said, without the values of those of its parameters that [must be hidden](must_hide), and without any
/// word that has a secret inside. Values such as `1` and `true` occur everywhere, and stay.
///
/// ```
/// let said = "GET http://host/?token=abc has failed for me with sesame";
/// let shown = cib::secrets::hidden_in(said, [("password", "sesame"), ("user", "me")]);
/// assert_eq!(shown, "GET (secret) has failed for me with (secret)");
/// ```
#[must_use]
pub fn hidden_in<'p>(
    text: &str,
    parameters: impl IntoIterator<Item = (&'p str, &'p str)>,
) -> String {
    const MASK: &str = "(secret)";
    let is_distinct = |value: &str| value.len() > 3 && crate::value::boolean(value).is_none();
    let hidden = parameters
        .into_iter()
        .filter(|(name, value)| is_distinct(value) && must_hide(name, value));
    let mut values = Vec::from_iter(hidden.map(|(_, value)| value));
    // One value may be a part of another.
    values.sort_by_key(|value| std::cmp::Reverse(value.len()));
    let text = values
        .into_iter()
        .fold(text.to_owned(), |text, value| text.replace(value, MASK));
    let words = text
        .split(' ')
        .map(|word| if must_hide("", word) { MASK } else { word });
    Vec::from_iter(words).join(" ")
}

/// Recognises `--token x`, a header such as `Authorization: x`, and programs that are given a password in a way of their own.
fn is_command_with_secret(value: &str) -> bool {
    /// How the name of a program begins, and how its option for a password does.
    const OPTIONS: [(&str, &str); 8] = [
        ("curl", "-u"),
        ("curl", "--user"),
        ("ipmitool", "-P"),
        ("ldap", "-w"),
        ("mariadb", "-p"),
        ("mysql", "-p"),
        ("redis-cli", "-a"),
        ("sshpass", "-p"),
    ];
    let words = || {
        value
            .split_whitespace()
            .map(|word| word.trim_matches(['"', '\'']))
    };
    let programs = || words().filter_map(|word| word.rsplit(['/', '|', ';']).next());
    let announces_secret = |word: &str| {
        let is_label = word.starts_with('-') && !word.contains('=') || word.ends_with(':');
        is_label && is_sensitive(word) || word.eq_ignore_ascii_case("password")
    };
    let is_used = |(program, option): &(&str, &str)| {
        programs().any(|word| word.starts_with(program))
            && words().any(|word| word.starts_with(option))
    };
    words().nth(1).is_some()
        && (words().any(announces_secret)
            || programs().any(|word| word.ends_with("passwd"))
            || OPTIONS.iter().any(is_used))
}

fn is_hash(text: &str) -> bool {
    text.len() == DIGITS && text.bytes().all(|b| b.is_ascii_hexdigit())
}

fn hash(parameter: &str, content: &str) -> String {
    let digest = Sha256::digest(format!("{parameter}\0{content}"));
    digest
        .iter()
        .take(DIGITS / 2)
        .fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_is_hidden_only_if_it_has_a_secret() {
        for line in [
            "PGPASSWORD=x psql",
            "up --token x",
            "up --env=TOKEN=x",
            "/usr/bin/mysql_upgrade -px",
            "curl -u me:x host",
            "curl -H 'Authorization: Bearer x' host",
            "echo me:x|chpasswd",
        ] {
            assert!(must_hide("command", line), "{line}");
        }
        for line in [
            "apt-get -y install keycloak",
            "mkdir -p /srv",
            "up --dir=/etc/keys",
            "/etc/passwd",
        ] {
            assert!(!must_hide("command", line), "{line}");
        }
    }
}
