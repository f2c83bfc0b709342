//! Reads the files of [secret parameters](crate::secrets).

use crate::secrets::{PREFIX, Secret, revealing};
use std::{cmp::Reverse, collections::BTreeMap, fs, path::Path};

/// Where Pacemaker's `cibsecret` keeps `RESOURCE/PARAMETER`.
const OF_PACEMAKER: &str = "/var/lib/pacemaker/lrm/secrets";

/// Shorter lines of a secret, in bytes, occur in any text.
const SHORTEST_LINE: usize = 4;

/// Parameters with the secrets in place of their references.
#[derive(Clone, Default)]
pub struct Revealed {
    /// All parameters. A secret that is missing keeps its reference.
    pub parameters: BTreeMap<String, String>,
    /// Why a secret is missing, if one is.
    pub missing: Option<String>,
    values: Vec<String>,
}

impl Revealed {
    /// Replaces the secrets in a text, such as an agent's output. The text may have only single lines of a secret, or the password in a command line.
    pub fn hide_in(&self, text: &mut String) {
        let whole = self.values.iter().map(|value| value.trim());
        let lines = self.values.iter().flat_map(|value| value.lines());
        let lines = lines.map(str::trim).filter(|l| l.len() >= SHORTEST_LINE);
        let inside = self.values.iter().flat_map(|value| revealing("", value));
        let all = whole.filter(|v| !v.is_empty()).chain(lines).chain(inside);
        let mut parts: Vec<&str> = all.collect();
        // One secret may contain another.
        parts.sort_by_key(|part| Reverse(part.len()));
        for part in parts {
            *text = text.replace(part, "(secret)");
        }
    }
}

/// Reads the secrets of a resource from `dir`; `None` if it has none.
#[must_use]
pub fn reveal(
    dir: &Path,
    resource: &str,
    parameters: &BTreeMap<String, String>,
) -> Option<Revealed> {
    let mut revealed = None;
    for (name, value) in parameters {
        let Some(read) = read_secret(dir, resource, name, value) else {
            continue;
        };
        let revealed = revealed.get_or_insert_with(|| Revealed {
            parameters: parameters.clone(),
            ..Revealed::default()
        });
        match read {
            Ok(secret) => {
                revealed.values.push(secret.clone());
                revealed.parameters.insert(name.clone(), secret);
            }
            Err(reason) => revealed.missing = Some(reason),
        }
    }
    revealed
}

/// Returns the secret that a parameter's value refers to, or why it cannot be read; `None` if it is an ordinary value.
#[must_use]
pub fn read_secret(
    dir: &Path,
    resource: &str,
    name: &str,
    value: &str,
) -> Option<Result<String, String>> {
    let read = match Secret::of(name, value) {
        Some(secret) => own(dir, &secret),
        None if value == PREFIX => of_pacemaker(resource, name),
        None => return None,
    };
    Some(read.map_err(|reason| {
        format!("the secret parameter '{name}' is not on this node ({reason}): run `cibsecret sync` where it is, or set it again")
    }))
}

fn own(dir: &Path, secret: &Secret) -> Result<String, String> {
    let path = dir.join(secret.file());
    let content = read(&path)?;
    let value = secret.open(&content).map(str::to_owned);
    value.ok_or_else(|| format!("{} does not match", path.display()))
}

fn of_pacemaker(resource: &str, name: &str) -> Result<String, String> {
    // An instance of a clone has its number in the name.
    let resource = resource.split(':').next().unwrap_or(resource);
    if [resource, name]
        .iter()
        .any(|part| part.contains('/') || part.starts_with('.'))
    {
        return Err("no file can have that name".to_owned());
    }
    let content = read(&Path::new(OF_PACEMAKER).join(resource).join(name))?;
    Ok(content.trim_end().to_owned())
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_line_of_a_secret_nor_the_rest_of_a_longer_one_shows() {
        let revealed = Revealed {
            values: [
                "open",
                "open-sesame",
                "first line\nsecond\n",
                "up --token barley",
            ]
            .map(str::to_owned)
            .to_vec(),
            ..Revealed::default()
        };
        let mut said = "open-sesame and first line, barley".to_owned();
        revealed.hide_in(&mut said);
        assert_eq!(said, "(secret) and (secret), (secret)");
    }

    #[test]
    fn only_the_right_file_gives_the_value() {
        let dir = tempfile::tempdir().unwrap();
        let (secret, content) = Secret::seal("password", "two\nlines", "salt");
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let mut parameters = BTreeMap::from([pair("user", "lrm://someone")]);
        assert!(reveal(dir.path(), "db", &parameters).is_none());
        parameters.extend([pair("password", &secret.reference())]);
        let revealed = || reveal(dir.path(), "db", &parameters).unwrap();
        assert!(revealed().missing.unwrap().contains("cibsecret sync"));
        fs::write(dir.path().join(secret.file()), "salt\nother").unwrap();
        assert!(revealed().missing.unwrap().contains("does not match"));
        fs::write(dir.path().join(secret.file()), content).unwrap();
        assert_eq!(revealed().parameters["password"], "two\nlines");
        let mut said = "wrong: two\nlines!".to_owned();
        revealed().hide_in(&mut said);
        assert_eq!(said, "wrong: (secret)!");
        let elsewhere = read_secret(dir.path(), "db", "/etc/passwd", PREFIX);
        assert!(elsewhere.unwrap().is_err());
    }
}
