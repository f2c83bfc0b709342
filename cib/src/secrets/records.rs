//! The attributes and properties that the cluster and its agents name after a resource or a node.
//!
//! Such a name says nothing about the value: a service may well be called `valkey` or `keycloak`.

use crate::value;

/// How their names begin. The id of the resource, or the name of the node, follows.
const BEGINNINGS: [&str; 8] = [
    "#copy-",
    "fail-count-",
    "last-failure-",
    "lsn_location-",
    "rmq-node-attr-",
    "systole-left-off-",
    "systole-old-copies-",
    "systole-stale-data-",
];

/// What follows the id of the resource in the names of the others.
const ENDINGS: [&str; 14] = [
    "-copies",
    "-failed",
    "-last-committed",
    "-leads-to",
    "-master-baseline",
    "-no-grastate",
    "-passes",
    "-readable",
    "-safe-to-bootstrap",
    "-short-of",
    "-status",
    "-xlog-loc",
    "_REPL_INFO",
    "_mysql_master_IP",
];

/// How the names of promotion scores begin, and those that the agent `attribute` sets. A parameter's name may begin so too.
const SCORES: [&str; 2] = ["master-", "opa-"];

/// With one of these as its last word, a name that begins like that of a promotion score is a login, such as `master-password`.
const PASSWORDS: [&str; 5] = ["pass", "passphrase", "passwd", "password", "pwd"];

/// Whether a name and its value are such a record.
pub(super) fn is_record(name: &str, value: &str) -> bool {
    BEGINNINGS.iter().any(|it| name.starts_with(it))
        || ENDINGS.iter().any(|it| name.ends_with(it))
        || is_score(name, value)
}

fn is_score(name: &str, text: &str) -> bool {
    let last_word = name.rsplit(['-', '_']).next().unwrap_or_default();
    let size = text.trim_start_matches(['+', '-']);
    let is_number = size == "INFINITY" || size.parse().is_ok_and(|it: i32| it <= value::INFINITY);
    let is_login = PASSWORDS
        .iter()
        .any(|it| last_word.eq_ignore_ascii_case(it));
    SCORES.iter().any(|it| name.starts_with(it)) && is_number && !is_login
}

#[cfg(test)]
mod tests {
    use crate::secrets::must_hide;

    #[test]
    fn the_name_of_a_resource_makes_no_record_secret() {
        for id in ["valkey", "keycloak-server", "passbolt", "api-token", "key"] {
            for (name, value) in [
                (format!("{id}-copies"), "primary=a standbys=b,c lineage=1"),
                (format!("{id}_REPL_INFO"), "alpha"),
                (format!("{id}-leads-to"), "192.0.2.9 node=alpha"),
                (format!("{id}-data-status"), "STREAMING|SYNC"),
                (format!("#copy-{id}"), r#"{"state":"primary"}"#),
                (format!("fail-count-{id}#start_0"), "INFINITY"),
                (format!("master-{id}"), "1000"),
                (format!("master-{id}"), "-INFINITY"),
            ] {
                assert!(!must_hide(&name, value), "{name}");
            }
        }
    }

    #[test]
    fn a_secret_that_resembles_a_record_stays_hidden() {
        for (name, value) in [
            ("master-password", "1234"),
            ("master-key", "sesame"),
            ("opa-token", "sesame"),
            ("master-token", "83920174"),
            ("keycloak-password", "sesame"),
            ("db-status", "host=db password=sesame"),
        ] {
            assert!(must_hide(name, value), "{name}");
        }
    }
}
