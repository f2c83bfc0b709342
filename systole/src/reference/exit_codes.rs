//! The exit codes of the commands and of resource agents, from their doc comments.

use super::{
    markdown::{sentence, table},
    page, source,
};
use ocf_runner::OcfCode;

#[test]
fn are_current() {
    let text = format!(
        "\n## Commands\n{}\n## Resource agents\n{}",
        of_commands(),
        of_agents()
    );
    page::check("exit-codes.md", &text);
}

fn of_commands() -> String {
    let text = source::read("client/src/exit.rs");
    let mut codes = source::documented(r"pub const (\w+): u8 = (\d+);", &text);
    assert_eq!(codes.len(), text.matches("pub const ").count());
    codes.sort_by_key(|(.., number)| number.parse::<u8>().unwrap());
    let rows = codes
        .into_iter()
        .map(|(about, _, number)| [number.to_owned(), sentence(&about)]);
    table(["code", "meaning"], rows)
}

fn of_agents() -> String {
    let text = source::read("ocf-runner/src/codes.rs");
    let rows = (0..=255).filter_map(OcfCode::from_number).map(|code| {
        let [about] = source::matches::<1>(&format!("/// {}: (.+)", code.number()), &text)[0];
        [
            code.number().to_string(),
            code.name().to_owned(),
            sentence(about),
        ]
    });
    table(["code", "shown as", "meaning"], rows)
}
