//! Reads a configuration file as Redis does.

use cib::store::{Includes, MAX_INCLUDES};
use serde::{Deserialize, Serialize};
use std::{
    cell::RefCell,
    iter::Peekable,
    path::{Path, PathBuf},
    str::Bytes,
};

/// `include` lines are followed this deep, since they may form a loop.
const DEEPEST: usize = 16;

/// The most words in all directives together. Each takes many times its length in memory.
const MOST_WORDS: usize = 1_000_000;

/// The directives of a file and of those that it includes, as far as they can be read.
#[derive(Clone, Debug, Default)]
pub(super) struct Config {
    /// The directives in order. Each is a name and its arguments.
    lines: Vec<Vec<String>>,
    gap: Option<String>,
}

/// A way to log in. Without a password, it is that of a connection that has not logged in at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Login {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
}

/// Returns the name and the first argument of each directive of a configuration file in order, with those of the files that it includes.
/// Returns `None` if one cannot be read.
#[must_use]
pub fn directives(file: &Path) -> Option<Vec<(String, String)>> {
    let files = RefCell::new(Includes::default());
    let read = |file: &Path| {
        vec![
            files
                .borrow_mut()
                .read_text(file)
                .map_err(|it| it.to_string()),
        ]
    };
    let Config { lines, gap } = Config::read(file, Path::new(""), &read);
    let pairs = lines.into_iter().filter_map(|words| {
        let mut words = words.into_iter();
        words.next().zip(words.next())
    });
    gap.is_none().then(|| pairs.collect())
}

impl Config {
    /// `folder` is the one in which the server is started. `read` returns the text of each file that a name stands for, or why it cannot.
    pub(super) fn read(
        file: &Path,
        folder: &Path,
        read: &impl Fn(&Path) -> Vec<Result<String, String>>,
    ) -> Self {
        let mut reader = Reader {
            config: Self::default(),
            folder: folder.to_owned(),
            read,
            names: 0,
            words: 0,
        };
        if let Err(why) = reader.include(file, DEEPEST).and_then(|()| reader.users()) {
            let file = file.display();
            reader.config.gap = Some(match why {
                Excess::Depth => format!("the include lines of {file} form a loop"),
                Excess::Size => format!(
                    "{file} and its includes exceed the limit of {MAX_INCLUDES} files or {MOST_WORDS} words"
                ),
            });
        }
        reader.config
    }

    /// Why some directives are not known, if that is so.
    pub(super) fn gap(&self) -> Option<&str> {
        self.gap.as_deref()
    }

    /// The server's working directory, which each `dir` changes at once.
    pub(super) fn folder(&self, first: &Path) -> PathBuf {
        let all = self.all("dir").filter_map(<[String]>::first);
        all.fold(first.to_owned(), |folder, next| folder.join(next))
    }

    /// The arguments of each directive with this name.
    fn all<'c>(&'c self, name: &'c str) -> impl Iterator<Item = &'c [String]> {
        let all = self.lines.iter().filter_map(|words| words.split_first());
        all.filter_map(move |(known, rest)| known.eq_ignore_ascii_case(name).then_some(rest))
    }

    /// The first argument of the last directive with this name.
    pub(super) fn value<'c>(&'c self, name: &'c str) -> Option<&'c str> {
        Some(self.all(name).last()?.first()?)
    }

    /// The same for a directive that has several names.
    pub(super) fn value_of_any(&self, names: &[&str]) -> Option<&str> {
        let is_meant = |name: &String| names.iter().any(|it| name.eq_ignore_ascii_case(it));
        let mut lines = self.lines.iter();
        Some(lines.rfind(|it| it.first().is_some_and(is_meant))?.get(1)?)
    }

    /// All arguments of the last directive with this name.
    pub(super) fn values<'c>(&'c self, name: &'c str) -> Option<&'c [String]> {
        self.all(name).last()
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.value(name)
            .is_some_and(|it| it.eq_ignore_ascii_case("yes"))
    }

    /// The name that a command has on this server, unless it is disabled.
    pub(super) fn command(&self, name: &str) -> Option<String> {
        let renamed = self.all("rename-command").find_map(|words| match words {
            [old, new] if old.eq_ignore_ascii_case(name) => Some(&**new),
            _ => None,
        });
        Some(renamed.unwrap_or(name).to_owned()).filter(|it| !it.is_empty())
    }

    /// The logins that the files show, beginning with those that are most likely to have all rights. After `CONFIG REWRITE`, the
    /// passwords of users are only there as hashes, but the one for the replication is still plain.
    pub(super) fn logins(&self) -> Vec<Login> {
        let login = |user: Option<&str>, password: &str| Login {
            user: user.map(str::to_owned),
            password: Some(password.to_owned()),
        };
        let mut users = Vec::from_iter(self.all("user").filter_map(<[String]>::split_first));
        let is_admin = |rule: &String| ["+@all", "allcommands", "+@admin"].contains(&&**rule);
        users.retain(|(_, rules)| rules.iter().any(|it| it == "on") && rules.iter().any(is_admin));
        let of_users = users.into_iter().flat_map(|(user, rules)| {
            let passwords = rules.iter().filter_map(|rule| match &**rule {
                "nopass" => Some("any"),
                other => other.strip_prefix('>'),
            });
            passwords.map(move |password| login(Some(user), password))
        });
        let mut all = Vec::from_iter(self.value("requirepass").map(|it| login(None, it)));
        all.push(Login::default());
        all.extend(of_users);
        all.extend(self.replication_login());
        all.retain(|it| it.password.as_deref() != Some(""));
        all
    }

    /// The login with which the server follows a primary.
    pub(super) fn replication_login(&self) -> Option<Login> {
        let either = |old, new| {
            let value = self.value(new).or(self.value(old));
            value.filter(|it| !it.is_empty()).map(str::to_owned)
        };
        Some(Login {
            user: either("masteruser", "primaryuser"),
            password: Some(either("masterauth", "primaryauth")?),
        })
    }

    /// Whether a client needs no login to use the server.
    pub(super) fn is_open(&self) -> bool {
        let users = self.all("user").filter_map(<[String]>::split_first);
        match users.filter(|(name, _)| *name == "default").last() {
            Some((_, rules)) => admits_everybody(rules.iter().map(String::as_str)),
            None => self.value("requirepass").is_none_or(str::is_empty),
        }
    }
}

/// Why the reading has ended early.
enum Excess {
    Depth,
    Size,
}

/// Collects the directives of a file and its includes.
struct Reader<'r> {
    config: Config,
    /// The server's working directory after the directives so far.
    folder: PathBuf,
    read: &'r dyn Fn(&Path) -> Vec<Result<String, String>>,
    /// How many files have been asked for. A name that matches none counts as one.
    names: usize,
    words: usize,
}

impl Reader<'_> {
    fn include(&mut self, name: &Path, depth: usize) -> Result<(), Excess> {
        let texts = (self.read)(name);
        self.names += texts.len().max(1);
        if let Some(why) = texts.iter().find_map(|it| it.as_ref().err()) {
            self.config.gap.get_or_insert_with(|| why.clone());
        }
        if self.names > MAX_INCLUDES {
            return Err(Excess::Size);
        }
        for line in texts.iter().flatten().flat_map(|it| it.lines()) {
            let Some(words) = self.words_of(line)? else {
                continue;
            };
            match &words[..] {
                [name, other] if name.eq_ignore_ascii_case("include") => {
                    let depth = depth.checked_sub(1).ok_or(Excess::Depth)?;
                    self.include(&self.folder.join(other), depth)?;
                    continue;
                }
                [name, next, ..] if name.eq_ignore_ascii_case("dir") => self.folder.push(next),
                _ => {}
            }
            self.config.lines.push(words);
        }
        Ok(())
    }

    /// Adds the `aclfile`, which has only lines that begin with `user`.
    fn users(&mut self) -> Result<(), Excess> {
        let file = self.config.value("aclfile").filter(|it| !it.is_empty());
        let texts = file.map(|it| (self.read)(&self.folder.join(it)));
        for line in texts.iter().flatten().flatten().flat_map(|it| it.lines()) {
            let words = self.words_of(line)?;
            self.config.lines.extend(words);
        }
        Ok(())
    }

    /// Counts the words of a line before it splits the line.
    fn words_of(&mut self, line: &str) -> Result<Option<Vec<String>>, Excess> {
        if !line.trim_ascii().starts_with('#') {
            self.words += line.split_ascii_whitespace().count();
        }
        match self.words <= MOST_WORDS {
            true => Ok(words(line)),
            false => Err(Excess::Size),
        }
    }
}

/// Whether the user `default` with these rules lets a client that has not logged in run the commands.
pub(super) fn admits_everybody<'r>(rules: impl Iterator<Item = &'r str>) -> bool {
    let (mut is_on, mut is_free, mut may_run) = (false, false, false);
    for rule in rules {
        match rule {
            "on" | "off" => is_on = rule == "on",
            "nopass" | "resetpass" => is_free = rule == "nopass",
            "+@all" | "allcommands" => may_run = true,
            "-@all" | "nocommands" => may_run = false,
            _ => is_free &= !rule.starts_with(['>', '#']),
        }
    }
    is_on && is_free && may_run
}

/// Splits a line into words. Returns `None` for a comment, and for a line whose quotes do not end.
pub(super) fn words(line: &str) -> Option<Vec<String>> {
    let line = line.trim_start_matches('\u{feff}').trim_ascii();
    let (mut all, mut rest) = (Vec::new(), line.bytes().peekable());
    while rest.peek().is_some() && !line.starts_with('#') {
        let mut word = Vec::new();
        while let Some(byte) = rest.next_if(|byte| !byte.is_ascii_whitespace()) {
            match byte {
                b'"' | b'\'' => quoted(byte, &mut rest, &mut word)?,
                _ => word.push(byte),
            }
        }
        all.push(String::from_utf8_lossy(&word).into_owned());
        while rest.next_if(u8::is_ascii_whitespace).is_some() {}
    }
    Some(all).filter(|all| !all.is_empty())
}

/// Reads up to the closing quote. Within single quotes, only the quote itself has an escape.
fn quoted(quote: u8, rest: &mut Peekable<Bytes>, word: &mut Vec<u8>) -> Option<()> {
    loop {
        let byte = match rest.next()? {
            byte if byte == quote => return Some(()),
            b'\\' if quote == b'\'' => rest.next_if_eq(&quote).unwrap_or(b'\\'),
            b'\\' => match rest.next()? {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'b' => 8,
                b'a' => 7,
                b'x' => hexadecimal(rest).unwrap_or(b'x'),
                other => other,
            },
            other => other,
        };
        word.push(byte);
    }
}

/// Takes two hexadecimal digits, if they come next.
fn hexadecimal(rest: &mut Peekable<Bytes>) -> Option<u8> {
    let mut ahead = rest.clone();
    let mut digit = || char::from(ahead.next()?).to_digit(16);
    let byte = u8::try_from(digit()? * 16 + digit()?).ok()?;
    *rest = ahead;
    Some(byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(files: &[(&str, &str)]) -> Config {
        let read = |file: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == file);
            let text = found.map(|(_, text)| (*text).to_owned());
            vec![text.ok_or("it is missing".to_owned())]
        };
        Config::read(Path::new("/main"), Path::new("/run"), &read)
    }

    fn logins(files: &[(&str, &str)]) -> Vec<String> {
        let all = config(files).logins().into_iter();
        let shown = all.map(|it| [it.user, it.password].map(Option::unwrap_or_default));
        shown.map(|parts| parts.join(":")).collect()
    }

    #[test]
    fn quotes_and_escapes_are_those_of_redis() {
        let line = "\u{feff} requirepass \"a b\\\"\\xc3\\xa4\\xz#\"\t'c\\'\\n' \"\"\r";
        assert_eq!(
            words(line).unwrap(),
            ["requirepass", "a b\"äxz#", "c'\\n", ""]
        );
        assert_eq!(
            [words(" # port 1"), words("a \"b"), words("")],
            [None, None, None]
        );
    }

    #[test]
    fn a_password_is_found_in_a_file_that_is_included_from_the_data_folder() {
        let files = [
            ("/main", "requirepass old\ndir /data\ninclude secret"),
            ("/data/secret", "RequirePass \"new\""),
        ];
        assert_eq!(logins(&files), [":new", ":"]);
    }

    #[test]
    fn a_file_that_cannot_be_read_leaves_a_gap_among_the_other_directives() {
        let text = "port 1\ninclude /more\ndir /data";
        let config = config(&[("/main", text)]);
        assert_eq!(config.gap(), Some("it is missing"));
        assert_eq!(
            ["port", "dir"].map(|it| config.value(it)),
            [Some("1"), Some("/data")]
        );
        let main = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&main, "port 1\ninclude /nonexistent").unwrap();
        assert_eq!(directives(main.path()), None);
    }

    #[test]
    fn includes_that_multiply_and_a_flood_of_words_end_the_reading() {
        let (main, more) = ("include /more\n".repeat(101), "include /none\n".repeat(100));
        let many = "a ".repeat(MOST_WORDS + 1);
        for files in [
            [("/main", &*main), ("/more", &more)],
            [("/main", "include /more"), ("/more", &many)],
        ] {
            let gap = config(&files).gap.unwrap();
            assert!(
                gap.starts_with("/main and its includes exceed the limit"),
                "{gap}"
            );
        }
    }

    #[test]
    fn only_users_that_may_administer_the_server_are_tried() {
        let users = "user default off\nuser reader on >r +get\nuser old off >o +@all\nuser app on >a ~* +@all";
        let files = [("/main", "aclfile /users"), ("/users", users)];
        assert_eq!(logins(&files), [":", "app:a"]);
        let rewritten = "user app on #8f1c ~* +@all\nmasteruser \"app\"\nmasterauth \"a\"";
        assert_eq!(logins(&[("/main", rewritten)]), [":", "app:a"]);
    }

    #[test]
    fn a_server_is_open_unless_its_default_user_is_restricted() {
        for (text, is_open) in [
            ("masterauth word", true),
            ("requirepass ''", true),
            ("user default on nopass ~* +@all -psync", true),
            ("user app on >word +@all", true),
            ("requirepass word", false),
            ("user default off nopass +@all", false),
            ("user default on nopass #8f1c +@all", false),
            ("user default on nopass -@all +ping", false),
        ] {
            assert_eq!(config(&[("/main", text)]).is_open(), is_open, "{text}");
        }
    }

    #[test]
    fn a_command_may_be_renamed_or_disabled() {
        let config = config(&[(
            "/main",
            "rename-command SLAVEOF \"\"\nrename-command client c1",
        )]);
        let names = ["slaveof", "client", "info"].map(|name| config.command(name));
        assert_eq!(names, [None, Some("c1".into()), Some("info".into())]);
    }
}
