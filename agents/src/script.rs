//! A user's command line, and how it is run: as the right user, and so that it cannot find itself among the processes.

pub mod obstacles;

use nix::unistd::{Group, User, geteuid};
use std::{env, ffi::OsString};

/// What follows the name of a user if root is to take its place on a node that lacks it.
pub const OR_ROOT: char = '?';

/// The variable that has the command line. As an argument of the shell, it would be found by a command such as `pgrep -f`.
const LINE: &str = "SYSTOLE_COMMAND";

/// A command line for `/bin/sh`.
#[derive(Clone, Debug)]
pub(crate) struct Script {
    pub(crate) line: String,
    /// `USER[:GROUP]`; `None`: the agent's own user.
    pub(crate) user: Option<String>,
}

/// How a script is started.
pub(crate) struct Invocation {
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
    /// The whole environment. The agent's parameters are left out, because they may be secret.
    pub(crate) environment: Vec<(OsString, OsString)>,
}

impl Script {
    /// Returns how it is started by a shell.
    pub(crate) fn in_shell(&self) -> Result<Invocation, String> {
        let words = ["/bin/sh", "-c", &format!("eval \"${LINE}\"")];
        let mut invocation = self.invocation(&words)?;
        let line = (LINE.into(), self.line.clone().into());
        invocation.environment.push(line);
        Ok(invocation)
    }

    /// Returns how it is started without a shell, which is cheaper, if it has only a path and plain words.
    pub(crate) fn directly(&self) -> Option<Invocation> {
        let words = Vec::from_iter(self.line.split(' '));
        let is_plain = |word: &&str| process::shell::typed(word) == *word;
        let is_simple = self.line.starts_with('/') && words.iter().all(is_plain);
        is_simple.then(|| self.invocation(&words).ok())?
    }

    fn invocation(&self, words: &[&str]) -> Result<Invocation, String> {
        let mut all = switch_to(self.user.as_deref())?;
        all.extend(words.iter().map(|word| (*word).to_owned()));
        let is_parameter = |name: &OsString| name.as_encoded_bytes().starts_with(b"OCF_RESKEY_");
        Ok(Invocation {
            program: all.remove(0),
            arguments: all,
            environment: env::vars_os().filter(|it| !is_parameter(&it.0)).collect(),
        })
    }
}

/// The words that run a program as this user. Unlike `runuser`, `setpriv` does not log a session for every attempt.
fn switch_to(user: Option<&str>) -> Result<Vec<String>, String> {
    let Some(written) = user else {
        return Ok(Vec::new());
    };
    let (name, group) = written.split_once(':').unzip();
    let name = name.unwrap_or(written);
    let plain = name.trim_end_matches(OR_ROOT);
    let user = match User::from_name(plain) {
        Ok(Some(user)) => user,
        Ok(None) if plain != name => return Ok(Vec::new()),
        Ok(None) => return Err(format!("there is no user {plain}")),
        Err(error) => return Err(format!("cannot look up the user {plain}: {error}")),
    };
    let gid = match group.map(|name| (name, Group::from_name(name))) {
        None if user.uid == geteuid() => return Ok(Vec::new()),
        None => user.gid,
        Some((_, Ok(Some(group)))) => group.gid,
        Some((name, _)) => return Err(format!("there is no group {name}")),
    };
    Ok(vec![
        "/usr/bin/setpriv".to_owned(),
        format!("--reuid={}", user.uid),
        format!("--regid={gid}"),
        "--init-groups".to_owned(),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(line: &str, user: &str) -> Script {
        Script {
            line: line.to_owned(),
            user: Some(user.to_owned()).filter(|it| !it.is_empty()),
        }
    }

    #[test]
    fn only_a_path_with_plain_words_needs_no_shell() {
        let direct = script("/bin/up -q a=b", "").directly().unwrap();
        assert_eq!(direct.program, "/bin/up");
        assert_eq!(direct.arguments, ["-q", "a=b"]);
        for line in ["up", "/bin/up 'a b'", "/bin/up >x", "/bin/up $A", "/a;/b"] {
            assert!(script(line, "").directly().is_none(), "{line}");
        }
    }

    #[test]
    fn a_missing_user_is_an_error_unless_root_may_take_its_place() {
        let program = |user| script("true", user).in_shell().map(|it| it.program);
        assert_eq!(program("nosuch").unwrap_err(), "there is no user nosuch");
        assert_eq!(program("nosuch?").unwrap(), "/bin/sh");
        assert_eq!(program("nobody?").unwrap(), "/usr/bin/setpriv");
        assert!(program("nobody:nosuch").unwrap_err().contains("no group"));
    }
}
