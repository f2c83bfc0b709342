//! Digests of operation parameters, which show when the configuration has changed.

use md5::{Digest, Md5};

/// Returns the digest of parameters as stored in operation histories (`op-digest`): the MD5 sum of `<parameters …/>`
/// with attributes sorted by name, preceded by a space and followed by a newline.
pub fn of_parameters<'p>(params: impl IntoIterator<Item = (&'p str, &'p str)>) -> String {
    let mut sorted: Vec<(&str, &str)> = params.into_iter().collect();
    sorted.sort_unstable();
    let mut text = String::from(" <parameters");
    for (name, value) in sorted {
        text.push(' ');
        text.push_str(name);
        text.push_str("=\"");
        escape(value, &mut text);
        text.push('"');
    }
    text.push_str("/>\n");
    let sum = u128::from_be_bytes(Md5::digest(text.as_bytes()).into());
    format!("{sum:032x}")
}

fn escape(value: &str, out: &mut String) {
    for c in value.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\n' => out.push_str("&#10;"),
            '\t' => out.push_str("&#9;"),
            '\r' => out.push_str("&#13;"),
            c => out.push(c),
        }
    }
}

/// Whether an action attribute was added by the cluster and is not a parameter of the agent.
pub fn is_meta(name: &str) -> bool {
    name.starts_with("CRM_meta_")
        || matches!(
            name,
            "crm_feature_set" | "rsc_provides" | "op_target_rc" | "id"
        )
}

/// Whether a parameter of a fence device is for the cluster and not for the agent.
pub(crate) fn is_for_cluster(name: &str) -> bool {
    name.starts_with("pcmk_") || name == "provides"
}

/// Whether a feature set is older than 3.16, where digests began to include the cluster's own parameters.
pub(crate) fn older_than_3_16(version: &str) -> bool {
    let mut parts = version
        .split('.')
        .map(|part| part.parse::<u32>().unwrap_or(0));
    let (major, minor) = (parts.next().unwrap_or(0), parts.next().unwrap_or(0));
    (major, minor) < (3, 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_parameters() {
        assert_eq!(of_parameters([]), "f2317cad3d54cec5d7d7aa7d0bf35cf8");
    }
}
