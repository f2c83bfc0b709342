//! Finds the public types that could never gain a variant or a field once they are released.

use serde_json::Value;

/// The words with which the comment of such a type gives its reason.
const REASON: &str = "It is exhaustive because";

/// Whether an item is such a type, and gives no reason. `line` is its line in the listing, and `item` its description by rustdoc.
pub(super) fn lacks_reason(line: &str, item: &Value) -> bool {
    let (inner, comment) = (&item["inner"], item["docs"].as_str().unwrap_or_default());
    let kind = &inner["struct"]["kind"];
    let has_private_field = kind["plain"]["has_stripped_fields"] == true
        || (kind["tuple"].as_array()).is_some_and(|fields| fields.contains(&Value::Null));
    let is_type = inner["enum"].is_object() || inner["struct"].is_object();
    let words = Vec::from_iter(comment.split_whitespace()).join(" ");
    is_type && !has_private_field && !line.contains("#[non_exhaustive]") && !words.contains(REASON)
}

/// Says what to do about these lines of the listing.
pub(super) fn refusal(lines: &[String]) -> String {
    format!(
        "these new types could never grow: mark each #[non_exhaustive], or write \"{REASON} …\" in its comment\n{}",
        lines.join("\n")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_type_that_cannot_grow_needs_a_reason() {
        let plain = |is_stripped| json!({"inner": {"struct": {"kind": {"plain": {"has_stripped_fields": is_stripped}}}}});
        let tuple = |fields| json!({"inner": {"struct": {"kind": {"tuple": fields}}}});
        let choice = |docs| json!({"inner": {"enum": {}}, "docs": docs});
        for (line, item, lacks) in [
            ("pub struct a::B", plain(false), true),
            ("pub struct a::B", plain(true), false),
            ("#[non_exhaustive] pub struct a::B", plain(false), false),
            ("pub struct a::B(pub u8)", tuple(json!([1])), true),
            ("pub struct a::B(pub u8, _)", tuple(json!([1, null])), false),
            ("pub enum a::C", choice("On or off."), true),
            (
                "pub enum a::C",
                choice("It is exhaustive\nbecause a switch has two states."),
                false,
            ),
            ("pub fn a::d()", json!({"inner": {"function": {}}}), false),
        ] {
            assert_eq!(lacks_reason(line, &item), lacks, "{line}: {item}");
        }
    }
}
