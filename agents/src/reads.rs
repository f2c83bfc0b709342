//! Says which of the files that a server uses matter on its next node, and how its node tells the others of them. It is pure.

use std::{collections::BTreeSet, path::Path};

/// How the name of the private node attribute begins that lists the files which a resource reads. The id of the resource follows.
pub const ATTRIBUTE: &str = "systole-reads-";
/// The same for the files that it writes.
pub const WRITTEN: &str = "systole-writes-";
/// The same for the folders of packages from which it reads.
pub const PACKAGED: &str = "systole-packaged-";
/// The most files in one list.
pub const MOST_FILES: usize = 300;

/// Folders with the files of packages and of the system, and with what lasts only for a while.
const FOREIGN_FOLDERS: &str = "/bin /boot /dev /lib /lib64 /proc /run /sbin /sys /tmp /usr /etc/alternatives /etc/pam.d /etc/security \
    /etc/selinux /etc/systemd /etc/systole /var/lib/dpkg /var/lib/heartbeat /var/lib/pacemaker /var/lib/systemd /var/lib/systole /var/lock";
/// What somebody has installed by hand is no package's.
const LOCAL_FOLDER: &str = "/usr/local";
/// Folders with the state that a server writes itself. It differs from moment to moment, so it is not compared.
const STATE_FOLDERS: &str = "/var/lib /var/mail /var/spool";
/// Folders of these names have logs and caches, wherever they are.
const PASSING_FOLDERS: &str = "__pycache__ .cache cache log logs pid run temp tmp";
/// The endings of logs and locks, and of the files that a mail server or Tomcat compiles on each host.
const PASSING_ENDINGS: &str = ".lock .log .out .pid /aliases.db /catalina.policy";
/// The files in `/etc` that describe the host.
const OF_HOST: &str = "default/locale environment fstab gai.conf group gshadow host.conf hostname hosts ld.so.cache locale.conf \
    localtime login.defs machine-id mailname nsswitch.conf passwd resolv.conf shadow timezone";
/// Parts of the names of what packages generate for each host.
const GENERATED: &str = "ca-bundle ca-certificates rndc.key snakeoil";
/// How the paths begin of the state that packaged servers keep about their host, or make anew by themselves.
const STATE_OF_HOST: &str = "/var/lib/chrony/ /var/lib/dovecot/ /var/lib/exim4/ /var/lib/nginx/ /var/lib/ntp /var/lib/postfix/ \
    /var/lib/unbound/root.key /var/lib/varnish/ /var/spool/exim4/db/ /var/spool/postfix/etc/ /var/spool/postfix/lib /var/spool/postfix/usr/ \
    /var/spool/squid/";
/// Each application has a folder of its own directly below one of these. The longer paths come first.
const SHARED_FOLDERS: &str = "/usr/local/share /usr/local /var/lib /var/local /var/opt /var/spool /var/www /etc /home /opt /srv /var";

fn any(list: &str, fits: impl Fn(&str) -> bool) -> bool {
    list.split_whitespace().any(fits)
}

/// Returns whether a file is the service's own, and not one that rightly differs between the nodes.
fn is_own(file: &str) -> bool {
    let path = Path::new(file);
    let folders = Vec::from_iter(path.parent().into_iter().flat_map(Path::iter));
    let is_foreign =
        any(FOREIGN_FOLDERS, |it| path.starts_with(it)) && !path.starts_with(LOCAL_FOLDER);
    let is_passing = any(PASSING_FOLDERS, |it| folders.contains(&it.as_ref()))
        || any(PASSING_ENDINGS, |it| file.ends_with(it));
    let is_of_host = any(OF_HOST, |it| file.strip_prefix("/etc/") == Some(it))
        || any(GENERATED, |it| file.contains(it));
    is_plain(file) && !is_foreign && !is_passing && !is_of_host
}

/// Returns whether a file that a server reads must be the same on its next node.
#[must_use]
pub fn is_compared(file: &str) -> bool {
    is_own(file) && !any(STATE_FOLDERS, |it| Path::new(file).starts_with(it))
}

/// Returns whether a server would miss a file that it has written, if its next node lacked that file.
#[must_use]
pub fn is_state(file: &str) -> bool {
    is_own(file) && !any(STATE_OF_HOST, |it| file.starts_with(it))
}

/// Returns the folder of a package or a Python module that a file belongs to. Its files may differ between the nodes, but it must be there.
pub(crate) fn packaged_folder(file: &str) -> Option<String> {
    let folder = Path::new(file).parent()?;
    let folder = match folder.ends_with("__pycache__") {
        true => folder.parent()?,
        false => Some(folder).filter(|it| it.starts_with("/usr") && !is_own(file))?,
    };
    folder.to_str().filter(|it| is_plain(it)).map(str::to_owned)
}

/// Anybody who can name a file could otherwise write to an administrator's terminal.
#[must_use]
pub fn is_plain(path: &str) -> bool {
    path.starts_with('/') && !path.contains(char::is_control)
}

/// Returns the application's own folder around a file, or else the widest path below that folder which `is_free` accepts.
#[must_use]
pub fn place_of(file: &str, is_free: impl Fn(&Path) -> bool) -> String {
    let path = Path::new(file);
    let shared = SHARED_FOLDERS
        .split(' ')
        .find(|it| path.starts_with(it))
        .unwrap_or("/");
    let mut folders = path.ancestors().skip(1).filter(|it| is_free(it));
    let own = folders
        .clone()
        .filter(|it| it.starts_with(shared) && *it != Path::new(shared))
        .last();
    own.or_else(|| folders.next())
        .unwrap_or(path)
        .display()
        .to_string()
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

/// Reads the value of an attribute, and returns the files that `matters` accepts.
#[must_use]
pub fn from_value(text: &str, matters: fn(&str) -> bool) -> Vec<String> {
    let files: Vec<String> = serde_json::from_str(text).unwrap_or_default();
    files
        .into_iter()
        .filter(|it| matters(it))
        .take(MOST_FILES)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_state_in_the_folder_of_its_application() {
        let place = |file| is_state(file).then(|| place_of(file, |it| it.components().count() > 2));
        assert_eq!(
            place("/var/lib/misc/dnsmasq.leases").unwrap(),
            "/var/lib/misc"
        );
        assert_eq!(
            place("/var/www/html/wp-content/uploads/2027/a.png").unwrap(),
            "/var/www/html"
        );
        assert_eq!(place("/var/mail/alice").unwrap(), "/var/mail");
        assert_eq!(
            [
                place("/var/lib/chrony/drift"),
                place("/var/cache/bind/x"),
                place("/srv/shop/logs/today")
            ],
            [None, None, None]
        );
    }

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
