//! The release of Pacemaker that other programs take us for.

/// The version of Pacemaker with which our tools, options and documents are compatible.
pub const LIKE: &str = "3.0.2";

/// The feature set of documents that we create (that of Pacemaker 3.0.2).
pub const FEATURE_SET: &str = "3.20.5";

/// Returns whether Pacemaker has a tool of this name.
pub(crate) fn is_tool(name: &str) -> bool {
    let others = [
        "attrd_updater",
        "cibadmin",
        "cibsecret",
        "crmadmin",
        "iso8601",
        "stonith_admin",
    ];
    name.starts_with("crm_") || others.contains(&name)
}

/// Returns the answer to `--version` in XML.
pub fn version() -> cib::Element {
    cib::Element::new("version")
        .with_attr("program", "Pacemaker")
        .with_attr("version", LIKE)
        .with_attr("author", "the Systole project")
        .with_attr("build", concat!("Systole ", env!("CARGO_PKG_VERSION")))
        .with_attr("features", "acls")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_daemon_names_the_same_version() {
        assert!(protocol::software::DC_VERSION.starts_with(super::LIKE));
    }
}
