//! Passwords and keys: reads them from where they are kept, and keeps them out of logs and errors.

use super::{Until, declaration::Given, program};
use crate::fault::Fault;
use cib::secrets::is_sensitive;
use process::End;
use std::{
    collections::BTreeMap,
    fmt, fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Mode bits that give users other than the owner any access to a file.
const OTHERS: u32 = 0o077;

/// A password or key. It is never shown in a log or an error.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Secret(String);

impl Secret {
    /// Wraps a text as a secret.
    pub(super) fn of(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// Returns the secret itself.
    pub(super) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// Returns the secret from the first line of the file `NAME_file`, else from the first line that the command `NAME_script`
/// prints, else from the parameter `NAME`.
///
/// # Errors
/// The file or the command cannot be used.
pub(super) async fn secret(
    given: &Given<'_>,
    [plain, file, script]: [&str; 3],
    until: Until,
) -> Result<Option<Secret>, Fault> {
    let text = match (given.own(file), given.own(script), given.own(plain)) {
        (Some(path), ..) => return first_line(file, path).map(Some),
        (None, Some(command), _) => printed(script, command, until).await?,
        (None, None, Some(value)) => return Ok(Some(Secret::of(value))),
        (None, None, None) => return Ok(None),
    };
    first_of(script, &text).map(Some)
}

/// Returns the first line of a private file.
///
/// # Errors
/// As [`private_file`], or the line is empty.
pub(super) fn first_line(parameter: &str, path: &str) -> Result<Secret, Fault> {
    let path = private_file(parameter, path)?;
    let text = cib::store::read_text(&path);
    let text = text.map_err(|e| Fault::lasting(format!("{parameter} {}: {e}", path.display())))?;
    first_of(parameter, &text)
}

fn first_of(parameter: &str, text: &str) -> Result<Secret, Fault> {
    match text.lines().next().unwrap_or_default() {
        "" => Err(Fault::lasting(format!(
            "{parameter}: the first line is empty"
        ))),
        line => Ok(Secret::of(line)),
    }
}

/// Returns what an outside program has said, without the secrets of the device: those in its parameters, and those in the files
/// that these name, also behind `cat`. The path of such a file stays, because the program may say that it cannot read it.
pub(super) fn hidden_in(said: &str, parameters: &BTreeMap<String, String>) -> String {
    let known = parameters.iter().map(|(name, value)| {
        let path = value.strip_prefix("cat ").unwrap_or(value);
        let names_file = name.ends_with("_file") || name.ends_with("_script") && path != value;
        match names_file && is_sensitive(name) {
            true => (
                name.as_str(),
                first_line(name, path).map(|it| it.0).unwrap_or_default(),
            ),
            false => (name.as_str(), value.clone()),
        }
    });
    let known = Vec::from_iter(known);
    cib::secrets::hidden_in(
        said,
        known.iter().map(|(name, value)| (*name, value.as_str())),
    )
}

/// Returns the output of a shell command, as with fence agents.
async fn printed(parameter: &str, command: &str, until: Until) -> Result<String, Fault> {
    let done = program("/bin/sh", until.left())
        .args(["-c", command])
        .run()
        .await
        .map_err(|e| Fault::passing(format!("{parameter}: {e}")))?;
    match done.end {
        End::Exited(0) => Ok(done.stdout.text()),
        other => Err(Fault::passing(format!(
            "the command in {parameter} failed: {other:?}"
        ))),
    }
}

/// Checks that only root or the user of this process can read a file.
///
/// # Errors
/// The file does not exist, or others can read it.
pub(super) fn private_file(parameter: &str, text: &str) -> Result<PathBuf, Fault> {
    let path = Path::new(text);
    if !path.is_absolute() {
        return Err(Fault::lasting(format!(
            "{parameter}: '{text}' is not an absolute path"
        )));
    }
    let meta = fs::metadata(path).map_err(|e| {
        Fault::lasting(format!(
            "{parameter} {text}: {e}; the file must exist on every node that may use the device"
        ))
    })?;
    if !meta.is_file() {
        return Err(Fault::lasting(format!("{parameter} {text} is not a file")));
    }
    if meta.mode() & OTHERS != 0 {
        return Err(Fault::lasting(format!(
            "{parameter} {text} is not private (mode {:04o}): users other than its owner can read it; run chmod 600 {text}, and replace the key or password if anybody may have seen it",
            meta.mode() & 0o7777
        )));
    }
    let ours = [0, rustix::process::geteuid().as_raw()];
    if !ours.contains(&meta.uid()) {
        return Err(Fault::lasting(format!(
            "{parameter} {text} belongs to user {}, who can read it: run chown root {text}, and replace the key or password if anybody may have seen it",
            meta.uid()
        )));
    }
    Ok(path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_file_that_others_can_read_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        let mode = |mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        let read = || private_file("identity_file", path);
        mode(0o640);
        let said = read().unwrap_err().to_string();
        assert!(
            said.contains("mode 0640") && said.contains("chmod 600"),
            "{said}"
        );
        mode(0o600);
        assert!(read().is_ok());
        // Only root can give a file away.
        if std::os::unix::fs::chown(path, Some(65_534), None).is_ok() {
            let said = read().unwrap_err().to_string();
            assert!(said.contains("belongs to user 65534"), "{said}");
        }
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_a_password() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "\u{feff}sesame\r\n").unwrap();
        let read = first_line("password_file", file.path().to_str().unwrap());
        assert_eq!(read.unwrap().0, "sesame");
    }

    #[test]
    fn a_program_may_repeat_the_path_of_a_password_but_no_password() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "sesame\n").unwrap();
        let path = file.path().to_str().unwrap();
        for (name, value) in [
            ("passwd", "sesame".to_owned()),
            ("password_file", path.to_owned()),
            ("password_script", format!("cat {path}")),
        ] {
            let shown = hidden_in(
                &format!("sesame from {path} is wrong"),
                &[(name.to_owned(), value)].into(),
            );
            assert_eq!(shown, format!("(secret) from {path} is wrong"));
        }
    }

    #[test]
    fn it_is_never_shown() {
        let shown = format!("{:?}", Some(Secret("abc".to_owned())));
        assert_eq!(shown, "Some((secret))");
    }
}
