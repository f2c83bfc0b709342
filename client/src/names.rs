//! Names and ids that the tools create.

/// Returns a name as it may appear in an id: characters that XML does not allow there become dots.
pub fn sanitized(name: &str) -> String {
    let allowed = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    name.chars()
        .map(|c| if allowed(c) { c } else { '.' })
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn ids_have_no_hashes_and_colons() {
        assert_eq!(super::sanitized("#health-cts-cli"), ".health-cts-cli");
        assert_eq!(super::sanitized("last-failure-r:0"), "last-failure-r.0");
    }
}
