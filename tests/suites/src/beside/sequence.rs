//! Sequences of an administrator's steps, written as text.
//!
//! A file in `sequences/` contains several of them. Empty lines and lines that begin with `#` are ignored.
//!
//! ```text
//! == NAME [quick]                      begins a sequence; `quick`: also part of the short set
//! primitive ID [CLASS:PROVIDER:TYPE] [params] NAME=VALUE … [meta NAME=VALUE …] [op NAME INTERVAL NAME=VALUE …] …
//! group ID MEMBER … [meta …]           the members are defined above it
//! clone ID RESOURCE [meta …]
//! property|rsc_defaults|op_defaults NAME=VALUE …
//! fencing                              a device that can switch every node off, and stonith-enabled
//! <rsc_order first="a" then="b"/>      any element of the configuration; it gets an id if it has none
//! ```
//! At the beginning, these lines define the initial configuration. After the first step, or if an id is repeated, each
//! of them is a change. Steps:
//! ```text
//! $ COMMAND                            a shell line on alpha; `beta$ COMMAND` on another node
//! remove ID                            removes an element from the configuration
//! tell RESOURCE ACTION CODE [after N] [always] [on NODE]
//!                                      sets the agent's next result (`true`: the real one), after N seconds;
//!                                      a monitor that does not recur is called `probe`
//! told                                 waits until all results that were set once have been used
//! pause SECONDS
//! stop NODE, start NODE                stops a node's daemons cleanly, or starts them
//! off NODE, on NODE                    its power
//! ```
//! After each step that changes something, the cluster becomes idle before the next one. In quotes (`"…"`), `\n`, `\t`,
//! `\"` and `\\` have their usual meaning.

mod resources;

use std::{fs, path::Path, time::Duration};

/// Placeholder for the agent of a fence device, whose name is different on each side.
pub(crate) const FENCE_AGENT: &str = "@FENCE@";
/// The first node. Commands run there unless another node is named.
const FIRST: &str = "alpha";

/// A sequence that runs on both sides.
#[derive(Debug, Default)]
pub(crate) struct Sequence {
    pub(crate) name: String,
    pub(crate) quick: bool,
    /// The initial configuration.
    pub(crate) first: Vec<Item>,
    pub(crate) steps: Vec<Step>,
}

/// An element of the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    pub(crate) section: &'static str,
    pub(crate) id: String,
    pub(crate) xml: String,
}

impl Item {
    /// Returns what lets a cluster fence with the lab's switch.
    pub(crate) fn fencing() -> [Self; 2] {
        let socket = r#"<nvpair id="socket" name="socket" value="/run/lab/fence.sock"/>"#;
        let device = format!(
            r#"<primitive id="power" class="stonith" type="{FENCE_AGENT}"><instance_attributes id="switch">{socket}</instance_attributes></primitive>"#
        );
        let enabled = r#"<nvpair id="stonith-enabled" name="stonith-enabled" value="true"/>"#;
        let options =
            format!(r#"<cluster_property_set id="fencing">{enabled}</cluster_property_set>"#);
        [("resources", device), ("crm_config", options)].map(|(section, xml)| Self {
            section,
            id: String::new(),
            xml,
        })
    }
}

/// A step and its line in the text.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) line: String,
    pub(crate) deed: Deed,
}

/// The action of a step.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Deed {
    Shell {
        node: String,
        command: String,
    },
    /// Creates an element, or replaces it if it exists.
    Put {
        item: Item,
        known: bool,
    },
    Remove(Item),
    Tell {
        file: String,
        answer: String,
    },
    AwaitCall,
    Pause(Duration),
    Stop(String),
    Start(String),
    Off(String),
    On(String),
}

/// Returns all sequences of a folder, in the order of the file names.
pub(crate) fn all(folder: &Path) -> Result<Vec<Sequence>, String> {
    let entries = fs::read_dir(folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    let mut files: Vec<_> = entries.flatten().map(|e| e.path()).collect();
    files.sort();
    let mut all = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
        let read = parse(&text).map_err(|e| format!("{}:{e}", file.display()))?;
        all.extend(read);
    }
    Ok(all)
}

/// Parses a text with sequences. An error begins with the line number.
pub(crate) fn parse(text: &str) -> Result<Vec<Sequence>, String> {
    let mut all: Vec<Sequence> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(title) = line.strip_prefix("== ") {
            let name = title.strip_suffix("[quick]");
            all.push(Sequence {
                name: name.unwrap_or(title).trim().to_owned(),
                quick: name.is_some(),
                ..Sequence::default()
            });
            continue;
        }
        let Some(sequence) = all.last_mut() else {
            return Err(format!("{number}: this line is before the first '== NAME'"));
        };
        sequence
            .add(number, line)
            .map_err(|e| format!("{number}: {e}"))?;
    }
    Ok(all)
}

impl Sequence {
    fn add(&mut self, number: usize, line: &str) -> Result<(), String> {
        if let Some(deed) = self.deed(line)? {
            let line = line.to_owned();
            self.steps.push(Step { line, deed });
            return Ok(());
        }
        let mut items = Vec::new();
        if line.starts_with('<') {
            items.push(resources::raw(line, number)?);
        } else {
            resources::items(&words(line)?, &mut self.first, &mut items)?;
        }
        for item in items {
            let known = self.last(&item.id).is_some();
            if self.steps.is_empty() && !known {
                self.first.push(item);
                continue;
            }
            let line = line.to_owned();
            let deed = Deed::Put { item, known };
            self.steps.push(Step { line, deed });
        }
        Ok(())
    }

    /// Returns the latest element with this id.
    fn last(&self, id: &str) -> Option<&Item> {
        let later = self.steps.iter().rev().find_map(|step| match &step.deed {
            Deed::Put { item, .. } if item.id == id => Some(Some(item)),
            Deed::Remove(item) if item.id == id => Some(None),
            _ => None,
        });
        later.unwrap_or_else(|| self.first.iter().find(|item| item.id == id))
    }

    /// Parses the line of a step. Returns `None` if the line describes an element of the configuration.
    fn deed(&self, line: &str) -> Result<Option<Deed>, String> {
        if let Some((node, command)) = line.split_once("$ ")
            && node.chars().all(|c| c.is_ascii_lowercase())
        {
            let node = if node.is_empty() { FIRST } else { node };
            return Ok(Some(Deed::Shell {
                node: node.to_owned(),
                command: command.to_owned(),
            }));
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        Ok(Some(match words[..] {
            ["remove", id] => Deed::Remove(
                self.last(id)
                    .cloned()
                    .ok_or_else(|| format!("there is no '{id}' to remove"))?,
            ),
            ["tell", resource, action, code, ref rest @ ..] => tell(resource, action, code, rest)?,
            ["told"] => Deed::AwaitCall,
            ["pause", seconds] => Deed::Pause(
                seconds
                    .parse()
                    .map(Duration::from_secs_f64)
                    .map_err(|_| format!("'{seconds}' is not a number of seconds"))?,
            ),
            ["stop", node] => Deed::Stop(node.to_owned()),
            ["start", node] => Deed::Start(node.to_owned()),
            ["off", node] => Deed::Off(node.to_owned()),
            ["on", node] => Deed::On(node.to_owned()),
            _ => return Ok(None),
        }))
    }
}

fn tell(resource: &str, action: &str, code: &str, rest: &[&str]) -> Result<Deed, String> {
    let (mut after, mut times, mut file) = ("0", "once", format!("{resource}.{action}"));
    let mut rest = rest.iter();
    while let Some(word) = rest.next() {
        match (*word, rest.clone().next()) {
            ("always", _) => times = "always",
            ("after", Some(seconds)) => {
                after = seconds;
                rest.next();
            }
            ("on", Some(node)) => {
                file = format!("{file}.{node}");
                rest.next();
            }
            _ => return Err(format!("unknown word '{word}' after 'tell'")),
        }
    }
    let answer = format!("{code} {after} {times}\n");
    Ok(Deed::Tell { file, answer })
}

/// Splits a line into words. Quoted text belongs to one word.
fn words(line: &str) -> Result<Vec<String>, String> {
    let (mut words, mut word, mut quoted, mut begun) = (Vec::new(), String::new(), false, false);
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            '"' => (quoted, begun) = (!quoted, true),
            '\\' if quoted => match chars.next() {
                Some('n') => word.push('\n'),
                Some('t') => word.push('\t'),
                Some(c @ ('"' | '\\')) => word.push(c),
                other => return Err(format!("unknown escape sequence \\{other:?}")),
            },
            c if c.is_whitespace() && !quoted => {
                if std::mem::take(&mut begun) {
                    words.push(std::mem::take(&mut word));
                }
            }
            c => {
                word.push(c);
                begun = true;
            }
        }
    }
    if quoted {
        return Err("missing closing quote".into());
    }
    if begun {
        words.push(word);
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stands_before_the_first_step_is_loaded() {
        let text = "== one [quick]\nprimitive a token=x\n$ true\nprimitive a token=y\nprimitive b token=z\nremove b\n== two\ntell a monitor 7 on beta after 2\n";
        let all = parse(text).unwrap();
        let [one, two] = &all[..] else {
            panic!("{all:?}");
        };
        assert!(one.quick && !two.quick);
        assert_eq!(one.first.len(), 1);
        let known = one.steps.iter().filter_map(|s| match &s.deed {
            Deed::Put { known, .. } => Some(*known),
            _ => None,
        });
        assert_eq!(known.collect::<Vec<_>>(), [true, false]);
        let expected = Deed::Tell {
            file: "a.monitor.beta".into(),
            answer: "7 2 once\n".into(),
        };
        assert_eq!(two.steps[0].deed, expected);
    }

    #[test]
    fn ours_can_be_read() {
        let all = all(&crate::run::root().join(crate::beside::SEQUENCES)).unwrap();
        let quick = all.iter().filter(|s| s.quick).count();
        assert!(all.len() >= 40 && (5..10).contains(&quick), "{quick}");
        assert!(all.iter().all(|s| !s.first.is_empty()));
    }

    #[test]
    fn a_mistake_is_told_with_its_line() {
        let e = parse("== one\n\nremove a\n").unwrap_err();
        assert!(e.starts_with("3: "), "{e}");
        assert!(parse("== one\nprimitive a token=\"x\n").is_err());
        assert!(parse("primitive a\n").is_err());
        assert!(parse("== one\nprimitve a\n").is_err());
    }

    #[test]
    fn quotes_hold_together() {
        let line = r#"a text="two words \"and\" \\ \n" empty="""#;
        assert_eq!(
            words(line).unwrap(),
            ["a", "text=two words \"and\" \\ \n", "empty="]
        );
    }
}
