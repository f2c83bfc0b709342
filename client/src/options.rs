//! The output of `--list-options`.

use crate::output::{Output, text_element};
use cib::{
    Element,
    options::{Kind, Setting},
};

/// Writes a list of options with their defaults and descriptions. XML has every option under each of its names, because pcs
/// refuses a name that it does not find there.
pub fn list(options: &[Setting], name: &str, all: bool, output: &mut Output) {
    let mut parameters = Element::new("parameters");
    let all = all || output.is_xml();
    for option in options.iter().filter(|o| all || !o.is_advanced) {
        output.line(&format!("  * {}: {}", option.name, option.about));
        let default = match option.default {
            "" => "no default".to_owned(),
            default => format!("default: {default}"),
        };
        output.line(&format!("    * {} ({default})", option.kind.name()));
        let mut content = Element::new("content").with_attr("type", option.kind.name());
        if !option.default.is_empty() {
            content.set_attr("default", option.default);
        }
        if let Kind::OneOf(words) = option.kind {
            content.set_attr("type", "select");
            for word in words {
                content.push(Element::new("option").with_attr("value", word));
            }
        }
        let about = |name| text_element(name, option.about).with_attr("lang", "en");
        let parameter = Element::new("parameter")
            .with_attr("name", option.name)
            .with_attr("advanced", if option.is_advanced { "1" } else { "0" })
            .with_attr("generated", "0")
            .with_child(about("longdesc"))
            .with_child(about("shortdesc"))
            .with_child(content);
        for name in option.names() {
            parameters.push(parameter.clone().with_attr("name", name));
        }
    }
    let agent = Element::new("resource-agent")
        .with_attr("name", name)
        .with_child(text_element("version", "1.1"))
        .with_child(parameters);
    output.element(agent);
}
