//! Says which of the files that a server opens must be the same on its next node, and how its node tells the others of them. It is pure.

use std::{collections::BTreeSet, path::Path};

/// How the name of the private node attribute begins that lists the files of a resource. The id of the resource follows.
pub const ATTRIBUTE: &str = "systole-reads-";
/// The most files in one list.
pub const MOST_FILES: usize = 300;

/// Folders with the files of packages, with what lasts only for a while, and with the state that a server writes itself.
const FOREIGN_FOLDERS: &str = "/bin /boot /dev /lib /lib64 /proc /run /sbin /sys /tmp /usr /var/lib /var/mail /var/spool \
    /etc/alternatives /etc/pam.d /etc/security /etc/selinux /etc/systemd /etc/systole";
/// What somebody has installed by hand is no package's.
const LOCAL_FOLDER: &str = "/usr/local";
/// Folders of these names have logs and caches, wherever they are.
const PASSING_FOLDERS: &str = "__pycache__ .cache cache log logs run temp tmp";
/// The endings of logs and locks, and of the tables that a mail server compiles on each host.
const PASSING_ENDINGS: &str = ".lock .log .out .pid /aliases.db";
/// The files in `/etc` that describe the host.
const OF_HOST: &str = "default/locale environment fstab gai.conf group gshadow host.conf hostname hosts ld.so.cache locale.conf \
    localtime login.defs machine-id mailname nsswitch.conf passwd resolv.conf shadow timezone";
/// Parts of the names of what packages generate for each host.
const GENERATED: &str = "ca-bundle ca-certificates rndc.key snakeoil";

/// Returns whether a file is the service's own, and not one that rightly differs between the nodes.
#[must_use]
pub fn is_compared(file: &str) -> bool {
    let path = Path::new(file);
    let any = |list: &str, fits: &dyn Fn(&str) -> bool| list.split_whitespace().any(fits);
    let folders = Vec::from_iter(path.parent().into_iter().flat_map(Path::iter));
    let is_foreign =
        any(FOREIGN_FOLDERS, &|it| path.starts_with(it)) && !path.starts_with(LOCAL_FOLDER);
    let is_passing = any(PASSING_FOLDERS, &|it| folders.contains(&it.as_ref()))
        || any(PASSING_ENDINGS, &|it| file.ends_with(it));
    let is_of_host = any(OF_HOST, &|it| file.strip_prefix("/etc/") == Some(it))
        || any(GENERATED, &|it| file.contains(it));
    // Anybody who can name a file could otherwise write to an administrator's terminal.
    let is_plain = path.is_absolute() && !file.contains(char::is_control);
    is_plain && !is_foreign && !is_passing && !is_of_host
}

/// Returns what the versions of a file have in common. certbot keeps `cert1.pem`, `cert2.pem` and so on, and a server reads the next one
/// at a reload that nobody watches.
pub(crate) fn without_numbers(file: &str) -> (&str, String) {
    let (folder, name) = file.rsplit_once('/').unwrap_or_default();
    (folder, name.replace(|c: char| c.is_ascii_digit(), ""))
}

/// Returns the value of the attribute.
pub(crate) fn to_value(files: &BTreeSet<String>) -> String {
    serde_json::json!(files).to_string()
}

/// Reads the value of the attribute.
#[must_use]
pub fn from_value(text: &str) -> Vec<String> {
    let files: Vec<String> = serde_json::from_str(text).unwrap_or_default();
    let compared = files.into_iter().filter(|it| is_compared(it));
    compared.take(MOST_FILES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_and_settings_are_compared_but_not_logs_packages_or_the_files_of_a_host() {
        let own = "/etc/nginx/nginx.conf /etc/letsencrypt/archive/shop/cert1.pem /var/www/html/index.html /usr/local/bin/shop \
                   /srv/shop/shop.db /etc/dnsmasq.d/hosts /srv/blog/catalog";
        for file in own.split(' ') {
            assert!(is_compared(file), "{file}");
        }
        let others = "/var/log/nginx/access.log /usr/lib/libc.so.6 /etc/passwd /etc/ssl/private/ssl-cert-snakeoil.key \
                      /opt/shop/logs/today /var/cache/apt/x /var/lib/chrony/drift /srv/a\x1b[2J pipe:[3]";
        for file in others.split(' ') {
            assert!(!is_compared(file), "{file}");
        }
    }
}
