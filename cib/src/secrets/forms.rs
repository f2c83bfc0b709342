//! The forms in which a value has a secret inside: settings, URLs and command lines.

use super::is_sensitive;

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

const QUOTES: [char; 2] = ['"', '\''];

/// What separates settings.
const SEPARATORS: [char; 5] = [' ', ',', ';', '&', '?'];

/// Whether a value has a secret inside.
pub(super) fn has_secret(value: &str) -> bool {
    let mut assignments = value
        .split(SEPARATORS)
        .filter_map(|word| word.rsplit_once('='));
    assignments.any(|(name, _)| is_sensitive(name))
        || url_passwords(value).next().is_some()
        || is_command_with_secret(value)
}

/// The secrets inside a value. Where the form leaves open which word is the secret, all that may be are returned.
pub(super) fn inside(value: &str) -> Vec<&str> {
    let mut found = arguments(value);
    found.extend(url_passwords(value));
    for (at, _) in value.match_indices('=') {
        let (before, after) = value.split_at(at);
        if before
            .trim_end()
            .rsplit(SEPARATORS)
            .next()
            .is_some_and(is_sensitive)
        {
            let word = first_word(after.trim_start_matches('='));
            found.extend(word.split(SEPARATORS).take(1).chain([word]));
            found.extend(word.split_whitespace());
            // ODBC quotes with braces.
            let braced = after.trim_start_matches(['=', ' ']).strip_prefix('{');
            found.extend(braced.and_then(|it| it.split('}').next()));
            // The padding of Base64 may be left out.
            found.extend(word.split('=').take(1));
        }
    }
    for (_, rest) in words(value).filter(|(word, _)| is_label(word)) {
        let mut following = words(rest).map(|(word, _)| word);
        let is_scheme = |word: &&str| {
            ["basic", "bearer"]
                .iter()
                .any(|it| word.eq_ignore_ascii_case(it))
        };
        found.extend(following.find(|word| !is_scheme(word)));
    }
    if programs(value).any(|program| program.ends_with("passwd")) {
        let all = value.split([' ', '|', ';', ':', '"', '\'']);
        found.extend(
            all.filter(|it| {
                !it.starts_with(['-', '/']) && !it.ends_with("passwd") && *it != "echo"
            }),
        );
    }
    found
}

/// The arguments of the options that take a secret: `--token x`, and those of well-known programs.
pub(super) fn arguments(line: &str) -> Vec<&str> {
    let known = Vec::from_iter(known_options(line));
    let mut found = Vec::new();
    for (word, rest) in words(line) {
        let attached = known.iter().find_map(|option| word.strip_prefix(option));
        let argument = match attached {
            Some(text) if !text.is_empty() => first_word(text.trim_start_matches('=')),
            _ if attached.is_some() || is_option(word) => first_word(rest),
            _ => continue,
        };
        if !argument.starts_with('-') {
            found.push(argument);
            // A login is the name of a user, a colon, and the password.
            found.extend(argument.split_once(':').map(|(_, password)| password));
            // A script that does not quote its arguments splits them.
            found.extend(argument.split_whitespace().filter(|it| *it != argument));
        }
    }
    found
}

/// Whether a word is an option whose name suggests that the next word is a secret.
pub(super) fn is_option(word: &str) -> bool {
    word.starts_with('-') && !word.contains('=') && is_sensitive(word)
}

/// Whether a word announces a secret without being an option, as a header such as `Authorization:` does.
fn is_label(word: &str) -> bool {
    word.ends_with(':') && is_sensitive(word) || word.eq_ignore_ascii_case("password")
}

fn is_command_with_secret(value: &str) -> bool {
    let is_used = |option| words(value).any(|(word, _)| word.starts_with(option));
    words(value).nth(1).is_some()
        && (words(value).any(|(word, _)| is_option(word) || is_label(word))
            || programs(value).any(|word| word.ends_with("passwd"))
            || known_options(value).any(is_used))
}

fn url_passwords(value: &str) -> impl Iterator<Item = &str> {
    let authorities = value
        .split("://")
        .skip(1)
        .filter_map(|rest| rest.split('/').next());
    authorities.filter_map(|it| Some(it.rsplit_once('@')?.0.split_once(':')?.1))
}

/// The options for a password of the well-known programs that a line names.
fn known_options(line: &str) -> impl Iterator<Item = &'static str> {
    let named = OPTIONS
        .iter()
        .filter(move |(program, _)| programs(line).any(|it| it.starts_with(program)));
    named.map(|(_, option)| *option)
}

fn programs(line: &str) -> impl Iterator<Item = &str> {
    words(line).filter_map(|(word, _)| word.rsplit(['/', '|', ';']).next())
}

/// Each word without its quotes, and the text behind it.
fn words(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut rest = line;
    std::iter::from_fn(move || {
        let text = rest.trim_start();
        let word;
        (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        (!text.is_empty()).then(|| (word.trim_matches(QUOTES), rest))
    })
}

/// The first word of a text as a shell would pass it: up to the closing quote, or else to the end of the word or the command.
fn first_word(text: &str) -> &str {
    let text = text.trim_start();
    let quoted = QUOTES
        .iter()
        .find_map(|quote| text.strip_prefix(*quote)?.split_once(*quote));
    match quoted {
        Some((word, _)) => word,
        None => {
            let ends = |c: char| c.is_whitespace() || ";|".contains(c);
            text.split(ends)
                .next()
                .unwrap_or_default()
                .trim_matches(QUOTES)
        }
    }
}
