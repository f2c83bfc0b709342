//! Names the units as which Debian, Red Hat and SUSE would start the server of a resource agent.

use std::path::Path;

/// `kind` is the type of the agent. A node has only some of the units, and one may be an alias of an earlier one.
pub(super) fn of<'p>(kind: &str, parameter: impl Fn(&str) -> Option<&'p str>) -> Vec<String> {
    match kind {
        "apache" => vec!["apache2".to_owned(), "httpd".to_owned()],
        "nginx" => vec![kind.to_owned()],
        "pgsql" | "postgresql" => {
            // The PostgreSQL project's packages have a unit for each version.
            let version =
                parameter("pgctl").and_then(|it| it.strip_prefix("/usr/pgsql-")?.split('/').next());
            let versioned = version.map(|it| format!("postgresql-{it}"));
            ["postgresql".to_owned()]
                .into_iter()
                .chain(versioned)
                .collect()
        }
        "redis" => {
            let config = parameter("config");
            // SUSE has an instance for each file.
            let instance = config
                .and_then(|it| Path::new(it).file_stem()?.to_str())
                .unwrap_or("default");
            let may_be_valkey = config.is_none_or(|it| it.contains("valkey"));
            let servers = ["redis"]
                .into_iter()
                .chain(may_be_valkey.then_some("valkey"));
            let units = |it: &str| {
                [
                    format!("{it}-server"),
                    it.to_owned(),
                    format!("{it}@{instance}"),
                ]
            };
            servers.flat_map(units).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_units_are_named_after_a_path() {
        let with = |kind, path| of(kind, |_| Some(path)).join(" ");
        assert_eq!(
            with("postgresql", "/usr/pgsql-17/bin/pg_ctl"),
            "postgresql postgresql-17"
        );
        assert_eq!(
            with("redis", "/etc/redis/shop.conf"),
            "redis-server redis redis@shop"
        );
        assert!(with("redis", "/etc/valkey/default.conf").ends_with("valkey valkey@default"));
        assert_eq!(with("Dummy", ""), "");
    }
}
