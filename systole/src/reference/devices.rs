//! The parameters of fence devices, from the metadata of the built-in types.

use super::{
    markdown::{code, sentence, table},
    options, page,
};
use cib::Element;
use stonithd::Declaration;

#[test]
fn are_current() {
    let mut text = options::section("Every device", cib::options::FENCING);
    text.extend(stonithd::declarations().map(section));
    page::check("fence-devices.md", &text);
}

fn section(device: &Declaration) -> String {
    let metadata = Element::parse(&device.metadata()).unwrap();
    let parameters = metadata.child("parameters").unwrap().children();
    format!(
        "\n## {}\n{} Type: {}.\n{}",
        device.name(),
        sentence(device.summary),
        code(device.names),
        table(["name", "value", "default", "meaning"], parameters.map(row))
    )
}

fn row(parameter: &Element) -> [String; 4] {
    let content = parameter.child("content").unwrap();
    let value = match content.attr("type").unwrap() {
        "select" => code(content.children().filter_map(|choice| choice.attr("value"))),
        "second" => "duration".to_owned(),
        other => other.to_owned(),
    };
    let default = match parameter.attr("required") {
        Some("1") => "required".to_owned(),
        _ => code(content.attr("default")),
    };
    let meaning = sentence(&parameter.child("shortdesc").unwrap().text());
    [code(parameter.attr("name")), value, default, meaning]
}
