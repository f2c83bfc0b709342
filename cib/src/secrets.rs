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

mod forms;
mod records;

use crate::{Element, secret_files::SecretFileParameter};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, fmt::Write as _};

/// How a reference begins. Pacemaker writes nothing behind it.
pub const PREFIX: &str = "lrm://";

/// How the name of a secret's file begins.
const FILE_PREFIX: &str = "lrm-";

/// What is in the path of every file that the cluster keeps a secret in.
const FOLDER: &str = "/secrets/";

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
    let listed = SecretFileParameter::read_all_from_cib(document)
        .filter_map(|it| Secret::of(it.name, it.value));
    secrets.chain(listed).collect()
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
/// or the value has one inside, as URLs, connection strings, mount options and command lines do. The name of a record that
/// the cluster names after a resource, such as `valkey-copies`, suggests nothing.
///
/// ```
/// use cib::secrets::must_hide;
/// assert!(must_hide("hexadecimal_kg", "0f") && must_hide("options", "ro,password=x") && must_hide("url", "https://me:x@host/"));
/// assert!(!must_hide("pkg", "nginx") && !must_hide("url", "https://host:80/a@b?c=d"));
/// ```
#[must_use]
pub fn must_hide(name: &str, value: &str) -> bool {
    is_sensitive(name) && !records::is_cluster_state_attribute(name, value)
        || forms::has_secret(value)
}

/// Returns whether a parameter may refer to a file that holds a secret: its value is a placeholder of `cibsecret`, or contains a path
/// through a directory named `secrets`.
#[must_use]
pub fn leads_to_file(name: &str, value: &str) -> bool {
    Secret::of(name, value).is_some() || value.contains(FOLDER)
}

/// Returns whether a parameter gives access to a secret: either its value [is a secret itself](must_hide), or it
/// [may refer to a file](leads_to_file) that holds one.
#[must_use]
pub fn is_guarded(name: &str, value: &str) -> bool {
    must_hide(name, value) || leads_to_file(name, value)
}

/// Returns what a program has said, without the values of those of its parameters that [must be hidden](must_hide), without the
/// [secrets inside](revealing) of them, and without any other secret that its form gives away.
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
    let known = parameters
        .into_iter()
        .flat_map(|(name, value)| revealing(name, value));
    let mut values: Vec<&str> = known.collect();
    values.extend(
        text.lines()
            .flat_map(forms::arguments)
            .filter(|it| is_distinct(it)),
    );
    // One value may be a part of another.
    values.sort_by_key(|value| std::cmp::Reverse((value.len(), *value)));
    values.dedup();
    let text = values
        .into_iter()
        .fold(text.to_owned(), |text, value| text.replace(value, MASK));
    let mut before = "";
    let words = text.split_inclusive([' ', '\n']).map(|piece| {
        let word = piece.trim_end_matches([' ', '\n']);
        let option = std::mem::replace(&mut before, word);
        let is_argument = forms::is_option(option)
            && !option.contains(MASK)
            && !word.is_empty()
            && !word.starts_with('-')
            && !word.contains(MASK);
        match is_argument || must_hide("", word) {
            true => piece.replacen(word, MASK, 1),
            false => piece.to_owned(),
        }
    });
    words.collect()
}

/// Returns the texts by which a program would give away a setting that [must be hidden](must_hide): its value, the lines of that,
/// and the secrets inside. Values such as `1` and `true` occur everywhere, and are left out.
///
/// ```
/// let parts = cib::secrets::revealing("command", "login --token sesame --wait");
/// assert_eq!(parts, ["login --token sesame --wait", "sesame"]);
/// for login in ["user = app password = sesame", "UID=app;PWD={sesame}"] {
///     assert!(cib::secrets::revealing("login", login).contains(&"sesame"));
/// }
/// ```
#[must_use]
pub fn revealing<'v>(name: &str, value: &'v str) -> Vec<&'v str> {
    if !must_hide(name, value) {
        return Vec::new();
    }
    let lines = value
        .lines()
        .map(str::trim)
        .filter(|line| *line != value && must_hide(name, line));
    let all = std::iter::once(value)
        .chain(lines)
        .chain(forms::inside(value));
    all.filter(|it| is_distinct(it)).collect()
}

fn is_distinct(value: &str) -> bool {
    value.len() > 3 && crate::value::boolean(value).is_none()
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
    fn a_secret_inside_a_value_is_hidden_however_it_is_repeated() {
        for value in [
            "up --password sesame -v",
            "up --password 'sesame' -v",
            "up --password \"open sesame\"",
            "up --token=sesame",
            "up --token='open sesame'",
            "PGPASSWORD=sesame psql",
            "ro,password=sesame,soft",
            "host=db password=sesame== user=me",
            "https://me:sesame@host/",
            "https://host/?a=b&token=sesame",
            "mysql -psesame",
            "redis-cli -a sesame ping",
            "curl -u me:sesame host",
            "curl -H 'Authorization: Bearer sesame' host",
            "echo me:sesame|chpasswd",
            "login password sesame",
        ] {
            let said = "cannot use ['sesame'], nor sesame; giving up";
            let shown = hidden_in(said, [("command", value)]);
            assert_eq!(
                shown, "cannot use ['(secret)'], nor (secret); giving up",
                "{value}"
            );
        }
    }

    #[test]
    fn a_secret_that_no_parameter_has_is_hidden_by_its_form() {
        for (said, shown) in [
            ("bad: --password abc -v", "bad: --password (secret) -v"),
            ("bad: --token 'open sesame'", "bad: --token '(secret)'"),
            ("mysql -psesame failed", "mysql -p(secret) failed"),
            ("one\ntoken=x\ntwo", "one\n(secret)\ntwo"),
            (
                "password authentication failed",
                "password authentication failed",
            ),
        ] {
            assert_eq!(hidden_in(said, []), shown);
        }
    }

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
