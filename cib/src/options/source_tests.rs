//! Tests that the table of options is the only one and is correct: code that reads an option must use its constant, and an option
//! that no code reads must be marked, so that `crm_verify` can report it.

use super::{ALL, Setting};
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// Directories with code that acts on a configuration.
const ACTING: &[&str] = &[
    "cib/src",
    "scheduler/src",
    "crmd/core/src",
    "crmd/src",
    "stonithd/core/src",
    "stonithd/src",
    "client/src",
    "protocol/src",
    "systole/diagnosis/src",
    "systole/tools/src",
    "systole/commands/src",
    "systole/src",
];

/// Source files in which option names also have another meaning.
const OTHER_MEANINGS: &[(&str, &str)] = &[
    ("cib/src/options.rs", "the table itself"),
    ("cib/src/names.rs", "the vocabulary of the XML, in order"),
    (
        "cib/src/upgrade.rs",
        "names of before and what became of them",
    ),
    ("scheduler/src/explain.rs", "codes of reasons, for programs"),
    (
        "stonithd/core/src/device.rs",
        "stonith-timeout is also an old parameter of devices",
    ),
];

/// Options that only the scheduler uses, for compatibility with Pacemaker. No daemon follows them.
const RECKONED_WITH: &[&str] = &[
    "cluster::NODE_PENDING_TIMEOUT",
    "cluster::STARTUP_FENCING",
    "resource::REMOTE_ALLOW_MIGRATE",
];

/// A source file without comments, attributes and tests.
struct Source {
    path: String,
    /// String literals as written in the source.
    literals: Vec<String>,
    /// Constants, as `module::CONSTANT`.
    constants: BTreeSet<String>,
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    for dir in ACTING {
        collect(&root.join(dir), &mut files);
    }
    let read = |file: PathBuf| {
        let path = file.strip_prefix(root).unwrap().display().to_string();
        let text = fs::read_to_string(&file).unwrap();
        let tokens = text.parse().unwrap_or_else(|e| panic!("{path}: {e}"));
        let mut source = Source {
            path,
            literals: Vec::new(),
            constants: BTreeSet::new(),
        };
        source.read(tokens);
        source
    };
    files.into_iter().map(read).collect()
}

fn collect(dir: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() && name != "tests" {
            collect(&path, files);
        } else if name.ends_with(".rs") && !name.ends_with("tests.rs") {
            files.push(path);
        }
    }
}

impl Source {
    fn read(&mut self, tokens: TokenStream) {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let mut at = 0;
        while let Some(token) = tokens.get(at) {
            at += 1;
            match token {
                TokenTree::Punct(hash) if hash.as_char() == '#' => {
                    let inner = tokens.get(at).is_some_and(|t| t.to_string() == "!");
                    at += usize::from(inner);
                    let Some(TokenTree::Group(attribute)) = tokens.get(at) else {
                        continue;
                    };
                    at += 1;
                    if attribute.to_string().replace(' ', "") == "[cfg(test)]" {
                        at += item(&tokens[at..]);
                    }
                }
                TokenTree::Group(group) => self.read(group.stream()),
                TokenTree::Literal(literal) => {
                    let text = literal.to_string();
                    if text.ends_with(['"', '#']) {
                        let text = text.trim_start_matches('r').trim_matches('#');
                        self.literals.push(text.trim_matches('"').to_owned());
                    }
                }
                TokenTree::Ident(module) => {
                    if let Some([a, b, TokenTree::Ident(constant)]) = tokens.get(at..at + 3)
                        && a.to_string() + &b.to_string() == "::"
                    {
                        self.constants.insert(format!("{module}::{constant}"));
                    }
                }
                TokenTree::Punct(_) => {}
            }
        }
    }
}

/// Returns the number of tokens of the first item.
fn item(tokens: &[TokenTree]) -> usize {
    let end = tokens.iter().position(|token| match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        other => other.to_string() == ";",
    });
    end.map_or(tokens.len(), |end| end + 1)
}

/// Whether a literal is the name, or an expression that contains it. Sentences may mention names.
fn uses(literal: &str, name: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || "-_#".contains(c);
    let mut words = literal.split(|c| !is_part(c));
    !literal.contains(char::is_whitespace) && words.any(|word| word == name)
}

#[test]
fn names_of_options_are_written_in_the_table_only() {
    // Other names may be ordinary words.
    let is_clear = |name: &&str| name.contains('-') || name.starts_with("pcmk_");
    let names: Vec<&str> = ALL
        .iter()
        .copied()
        .flatten()
        .flat_map(Setting::names)
        .filter(is_clear)
        .collect();
    let mut found = Vec::new();
    let mut excused = BTreeSet::new();
    for source in sources() {
        let used = source
            .literals
            .iter()
            .filter(|literal| names.iter().any(|n| uses(literal, n)));
        let used: Vec<&String> = used.collect();
        let excuse = OTHER_MEANINGS.iter().find(|(path, _)| *path == source.path);
        match excuse {
            Some((path, _)) if !used.is_empty() => _ = excused.insert(*path),
            _ => found.extend(
                used.iter()
                    .map(|name| format!("{}: \"{name}\"", source.path)),
            ),
        }
    }
    assert!(
        found.is_empty(),
        "use the constants of cib::options: {found:#?}"
    );
    for (path, reason) in OTHER_MEANINGS {
        assert!(
            excused.contains(path),
            "{path} needs no excuse any more ({reason})"
        );
    }
}

/// Whether a name can be built from a literal such as `pcmk_{}_{what}`.
fn is_built(name: &str, literal: &str) -> bool {
    let mut parts = literal.split('{').map(|p| p.rsplit('}').next().unwrap());
    let first = parts.next().unwrap();
    let rest = name
        .strip_prefix(first)
        .filter(|_| first.starts_with("pcmk_"));
    rest.is_some_and(|rest| literal.contains('{') && parts.all(|part| rest.contains(part)))
}

#[test]
fn an_option_is_read_or_marked_as_unread() {
    // These files list, check and explain options, but do not follow them.
    let follows = |s: &Source| {
        let not = [
            "cib/src/options.rs",
            "cib/src/schema",
            "cib/src/upgrade",
            "systole/diagnosis/src/verification",
            "systole/tools/src/crm_verify.rs",
            "systole/tools/src/pacemaker.rs",
        ];
        !not.iter().any(|path| s.path.starts_with(path))
    };
    let sources: Vec<Source> = sources().into_iter().filter(follows).collect();
    let mut wrong = Vec::new();
    for option in ALL.iter().copied().flatten() {
        let is_read = sources.iter().any(|source| {
            let mut literals = source.literals.iter();
            source.constants.contains(option.constant) || literals.any(|l| is_built(option.name, l))
        });
        let only = RECKONED_WITH.iter().any(|c| option.constant.starts_with(c));
        let is_read = is_read && !only;
        if is_read == option.ignored_because.is_some() {
            wrong.push(format!(
                "{}: read {is_read}, marked {:?}",
                option.constant, option.ignored_because
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
