//! The settings of `systole.toml`, from the doc comments and defaults of `transport::config`.

use super::{
    markdown::{code, sentence, table},
    page, source,
};
use serde_json::{Value, json};
use transport::config::Config;

#[test]
fn are_current() {
    let sources = source::read("libs/transport/src/config.rs")
        + &source::below("libs/transport/src/config").concat();
    let shared = source::read("cib/src/timeouts.rs");
    let [shared] = source::matches(r"(?s)struct \$name,(.*?) *\$\(\$further", &shared)[0];
    let sources = sources.replace("struct Timing {", &format!("struct Timing {{{shared}"));
    let required = required();
    let config: Config = serde_json::from_value(required.clone()).unwrap();
    let values = values(&config);
    let mut text = String::new();
    for (about, name, kind) in fields(&sources, "Config") {
        let (title, required, values) = match kind.starts_with("Vec<") {
            true => (format!("[[{name}]]"), &required[name][0], &values[name][0]),
            false => (format!("[{name}]"), &required[name], &values[name]),
        };
        assert!(values.is_object(), "add {title} to `required` or `values`");
        let rows = fields(&sources, kind).into_iter().map(|(about, key, _)| {
            let default = match (required.get(key), &values[key]) {
                (Some(_), _) => "required".to_owned(),
                (None, Value::Null) => "none".to_owned(),
                (None, Value::Object(_)) => format!("those of `[{key}]`"),
                (None, value) => code([value]),
            };
            [code([key]), default, sentence(&about)]
        });
        let rows = table(["setting", "default", "meaning"], rows);
        text += &format!("\n## `{title}`\n{}\n{rows}", sentence(&about));
    }
    page::check("settings.md", &text);
}

/// A file that enables every optional table, and sets only what has no default.
fn required() -> Value {
    json!({
        "cluster": { "name": "", "id": "" },
        "node": { "name": "", "raft_id": 1, "addresses": [] },
        "members": [{ "node": "", "raft_id": 1, "addresses": [] }],
        "metrics": { "listen": "127.0.0.1:9664" },
        "watchdog": {},
        "web": {},
    })
}

/// Returns all tables, including those that are not written while they hold only defaults.
fn values(config: &Config) -> Value {
    let mut values = json!(config);
    values["alerts"] = json!(config.alerts);
    values["recorder"] = json!(config.recorder);
    values["timing"] = json!(config.timing);
    values
}

/// Returns the comment, name and type of each field of a struct, which may be inside an `Option` or a `Vec`.
fn fields<'s>(sources: &'s str, kind: &str) -> Vec<(String, &'s str, &'s str)> {
    let name = kind.trim_end_matches('>').rsplit('<').next().unwrap();
    let (_, rest) = sources
        .split_once(&format!("pub struct {name} {{"))
        .unwrap();
    let (body, _) = rest.split_once("\n}").unwrap();
    let fields = source::documented(r"pub (\w+): (.+),", body);
    assert_eq!(
        fields.len(),
        body.matches("    pub ").count(),
        "fields of {name}"
    );
    fields
}
