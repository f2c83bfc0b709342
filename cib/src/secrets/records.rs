//! Recognises the node attributes and cluster properties in which the cluster and its agents store state, so that their values are not
//! hidden as secrets.
//!
//! Their names contain a resource id or a node name. So a word such as "key" in the name does not indicate a secret: the service may simply
//! be called `valkey` or `keycloak`.

use crate::value;

/// The prefixes of the names of attributes in which the cluster or an agent stores state. A resource id or a node name follows the prefix.
const STATE_ATTRIBUTE_PREFIXES: [&str; 8] = [
    "#copy-",
    "fail-count-",
    "last-failure-",
    "lsn_location-",
    "rmq-node-attr-",
    "systole-left-off-",
    "systole-old-copies-",
    "systole-stale-data-",
];

/// The suffixes of the names of attributes in which the cluster or an agent stores state. A resource id comes before the suffix.
const STATE_ATTRIBUTE_SUFFIXES: [&str; 16] = [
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
    crate::notes::OF_FILES,
    crate::notes::OF_JOB,
    "-xlog-loc",
    "_REPL_INFO",
    "_mysql_master_IP",
];

/// The prefixes of the names of promotion scores (`master-`) and of the node attributes that `ocf:pacemaker:attribute` sets (`opa-`). A
/// secret parameter can have the same prefix, so the prefix alone does not prove that a value is harmless.
const SCORE_ATTRIBUTE_PREFIXES: [&str; 2] = ["master-", "opa-"];

/// A name that ends in one of these words is treated as a password, even if it starts like the name of a promotion score. An example is
/// `master-password`.
const PASSWORD_NAME_SUFFIXES: [&str; 5] = ["pass", "passphrase", "passwd", "password", "pwd"];

/// Returns whether this attribute holds state of the cluster or of an agent, such as a fail count or a promotion score. Such an attribute
/// is not a secret, even if its name contains a word such as "key".
pub(super) fn is_cluster_state_attribute(name: &str, value: &str) -> bool {
    STATE_ATTRIBUTE_PREFIXES
        .iter()
        .any(|it| name.starts_with(it))
        || STATE_ATTRIBUTE_SUFFIXES.iter().any(|it| name.ends_with(it))
        || is_score(name, value)
}

fn is_score(name: &str, text: &str) -> bool {
    let last_word = name.rsplit(['-', '_']).next().unwrap_or_default();
    let size = text.trim_start_matches(['+', '-']);
    let is_number = size == "INFINITY" || size.parse().is_ok_and(|it: i32| it <= value::INFINITY);
    let is_login = PASSWORD_NAME_SUFFIXES
        .iter()
        .any(|it| last_word.eq_ignore_ascii_case(it));
    SCORE_ATTRIBUTE_PREFIXES
        .iter()
        .any(|it| name.starts_with(it))
        && is_number
        && !is_login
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
