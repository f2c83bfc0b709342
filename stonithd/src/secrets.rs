//! Keeps passwords and keys of fence devices in files that only root can read. The files have the same path on every member, so the
//! configuration can name the file instead of containing the secret.

pub(crate) mod parameters;
pub(crate) mod remotes;

use std::path::{Path, PathBuf};
use stonithd_plugins::fault::Fault;
use transport::durable;

/// Longest secret, in bytes: enough for a private key.
const MOST: usize = 64 * 1024;

/// Writes a secret to a file, replacing an earlier one with the same name.
///
/// # Errors
/// The reason, without the secret.
pub(crate) fn keep(dir: &Path, name: &str, secret: &[u8]) -> Result<PathBuf, Fault> {
    let usual = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if name.is_empty() || name.starts_with('.') || !name.chars().all(usual) {
        return Err(Fault::lasting(format!(
            "'{name}' is not a valid name for a password file: use only letters, digits, '.', '-' and '_', and no '.' at the beginning"
        )));
    }
    if secret.is_empty() || secret.len() > MOST {
        return Err(Fault::lasting(format!(
            "a password must have 1 to {MOST} bytes"
        )));
    }
    let file = dir.join(name);
    durable::create_dir(dir, 0o700)
        .and_then(|()| durable::write(&file, secret, 0o600))
        .map_err(Fault::passing)?;
    Ok(file)
}

/// Returns the path of a secret parameter's file. Other files are neither sent to members nor deleted for them.
///
/// # Errors
/// The name is not that of such a file.
pub(crate) fn of_parameter(dir: &Path, name: &str) -> Result<PathBuf, Fault> {
    let path = cib::secrets::is_file(name).then(|| dir.join(name));
    path.ok_or_else(|| Fault::lasting("that is not the file of a secret parameter"))
}

/// Deletes the file of a secret parameter.
///
/// # Errors
/// The reason.
pub(crate) fn remove(dir: &Path, name: &str) -> Result<PathBuf, Fault> {
    let file = of_parameter(dir, name)?;
    durable::remove(&file).map_err(Fault::passing)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::PermissionsExt};

    #[test]
    fn only_root_reads_it_and_its_name_leads_nowhere_else() {
        let parent = tempfile::TempDir::new().unwrap();
        let dir = parent.path().join("secrets");
        let file = keep(&dir, "bmc", b"one\n").unwrap();
        assert_eq!(keep(&dir, "bmc", b"two\n").unwrap(), file);
        assert_eq!(fs::read(&file).unwrap(), b"two\n");
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&file), 0o600);
        assert_eq!(mode(file.parent().unwrap()), 0o700);
        for name in ["", ".x", "../ca.key", "a/b", "a b"] {
            let said = keep(&dir, name, b"secret").unwrap_err().to_string();
            assert!(!said.contains("secret"), "{said}");
        }
        assert!(keep(&dir, "bmc", b"").is_err());
    }
}
