//! Splits `corosync.conf` into its settings, whatever they mean.

/// The deepest nesting that is read. The manual knows three levels.
const DEEPEST: usize = 8;

/// A line `name: value`.
#[derive(Debug)]
pub struct Setting<'t> {
    /// Its number, from 1.
    pub line: usize,
    /// The sections around it, such as `totem.interface`.
    pub section: String,
    /// The numbers of those sections, which tell apart sections of the same name.
    pub within: Vec<usize>,
    /// What stands before the colon.
    pub name: &'t str,
    /// What follows it, without quotes.
    pub value: &'t str,
}

impl Setting<'_> {
    /// Returns the number in a name such as `ring0_addr`.
    #[must_use]
    pub fn link(&self) -> Option<u8> {
        let number = self.name.strip_prefix("ring")?.strip_suffix("_addr")?;
        number.parse().ok()
    }
}

/// A section that has not ended yet.
struct Open<'t> {
    name: &'t str,
    line: usize,
    number: usize,
}

/// Returns the settings in their order, and adds everything else but comments to the mistakes.
pub fn settings<'t>(text: &'t str, mistakes: &mut Vec<String>) -> Vec<Setting<'t>> {
    let (mut settings, mut open, mut count) = (Vec::new(), Vec::<Open<'_>>::new(), 0);
    let mut wrong = |line: usize, text: &str| mistakes.push(format!("line {line}: {text}"));
    for (line, text) in (1..).zip(text.lines()) {
        for piece in without_comment(text).split_inclusive(['{', '}']) {
            if let Some(name) = piece.strip_suffix('{') {
                let name = name.trim().trim_end_matches(':').trim_end();
                if !is_name(name) {
                    wrong(line, "write the name of a section before '{'");
                }
                if open.len() == DEEPEST {
                    wrong(line, &format!("more than {DEEPEST} sections are open"));
                    return settings;
                }
                count += 1;
                open.push(Open {
                    name: if is_name(name) { name } else { "?" },
                    line,
                    number: count,
                });
                continue;
            }
            match piece.trim_end_matches('}').trim() {
                "" => {}
                content => match setting(line, content, &open) {
                    Some(setting) => settings.push(setting),
                    None => wrong(line, "write 'name: value', 'name {' or '}'"),
                },
            }
            if piece.ends_with('}') && open.pop().is_none() {
                wrong(line, "this '}' ends no section");
            }
        }
    }
    for section in open {
        let text = format!("the section {} has no '}}'", section.name);
        wrong(section.line, &text);
    }
    settings
}

fn setting<'t>(line: usize, text: &'t str, open: &[Open<'t>]) -> Option<Setting<'t>> {
    let (key, value) = text.split_once(':')?;
    let key = Some(key.trim()).filter(|key| is_name(key))?;
    let mut sections: Vec<&str> = open.iter().map(|section| section.name).collect();
    // Corosync joins the names with dots, so a name may contain its sections.
    let name = key.rsplit_once('.').map_or(key, |(outer, name)| {
        sections.push(outer);
        name
    });
    Some(Setting {
        line,
        section: sections.join("."),
        within: open.iter().map(|section| section.number).collect(),
        name,
        value: value.trim().trim_matches('"'),
    })
}

/// The manual allows only whole lines as comments, but older versions ran with one after a value or a brace.
fn without_comment(line: &str) -> &str {
    let begins_word = |at: &usize| {
        let before = line[..*at].chars().next_back();
        before.is_none_or(|c| c.is_whitespace() || "{}".contains(c))
    };
    let comment = line.match_indices('#').map(|(at, _)| at).find(begins_word);
    &line[..comment.unwrap_or(line.len())]
}

fn is_name(text: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    (1..=255).contains(&text.len()) && text.chars().all(fits)
}
