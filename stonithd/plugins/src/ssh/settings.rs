//! The parameters of an ssh device. They also have the names that people know from other tools.

use super::DECLARATION;
use crate::{check_host, fault::Fault, secret::private_file};
use std::{collections::BTreeMap, path::PathBuf};
use stonithd_core::{host_list, hypervisor};

/// Allowed options of ssh that take a value. They change where and how it connects.
const OPTIONS_WITH_VALUE: &[&str] = &["-o", "-F", "-J", "-b", "-B", "-c", "-m"];

/// Allowed options of ssh without a value.
const OPTIONS: &[&str] = &["-4", "-6", "-C", "-q"];

/// States of libvirt (`virsh domstate`) and VMware (`vim-cmd vmsvc/power.getstate`), and plain words.
pub(super) const OFF_STATES: &str = "shut off,off,powered off";
pub(super) const ON_STATES: &str = "running,idle,blocked,paused,in shutdown,dying,crashed,pmsuspended,no state,on,powered on,suspended";

/// How to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Login {
    pub(super) user: String,
    pub(super) identity: Option<PathBuf>,
    pub(super) port: u16,
    /// More arguments for ssh.
    pub(super) options: Vec<String>,
    /// Time-out for connecting, in milliseconds.
    pub(super) timeout_ms: u64,
}

/// All parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    /// Hypervisor to log in to; `None`: log in to the node itself.
    pub(super) hypervisor: Option<String>,
    /// From `hostlist`: nodes, and their names on the hypervisor (or on the network).
    pub(super) hosts: BTreeMap<String, String>,
    pub(super) login: Login,
    /// How long a node may keep answering after it was asked to shut down, in milliseconds.
    pub(super) power_timeout_ms: u64,
    pub(super) uri: String,
    pub(super) off: Option<String>,
    pub(super) on: Option<String>,
    pub(super) reboot: Option<String>,
    pub(super) status: Option<String>,
    pub(super) list: Option<String>,
    /// States that mean "off", in lower case.
    pub(super) off_states: Vec<String>,
    /// States that mean "on", in lower case.
    pub(super) on_states: Vec<String>,
}

impl Settings {
    /// Reads the parameters, and checks the key file.
    ///
    /// # Errors
    /// What is wrong, and what would be correct.
    pub(super) fn read(parameters: &BTreeMap<String, String>) -> Result<Self, Fault> {
        let given = DECLARATION.read(parameters)?;
        let text = |name: &str| given.text(name).unwrap_or_default();
        let own = |name: &str| given.own(name).map(str::to_owned);
        let states = |name: &str| -> Vec<String> {
            let list = text(name).split(',');
            list.map(|s| s.trim().to_lowercase())
                .filter(|s| !s.is_empty())
                .collect()
        };
        let hypervisor = hypervisor(parameters).map(str::to_owned);
        if let Some(host) = &hypervisor {
            check_host(host)?;
        }
        Ok(Self {
            hypervisor,
            hosts: hosts(text("hostlist"))?,
            login: Login {
                user: user(text("login"))?,
                identity: given
                    .own("identity_file")
                    .map(|path| private_file("identity_file", path))
                    .transpose()?,
                port: given.port("ip_port")?,
                options: options(text("ssh_options"))?,
                timeout_ms: given.limit_ms("login_timeout")?,
            },
            power_timeout_ms: given.limit_ms("power_timeout")?,
            uri: text("hypervisor_uri").to_owned(),
            off: own("off_command"),
            on: own("on_command"),
            reboot: own("reboot_command"),
            status: own("status_command"),
            list: own("list_command"),
            off_states: states("off_states"),
            on_states: states("on_states"),
        })
    }
}

/// Parses `n1 n2:address-or-domain`.
fn hosts(text: &str) -> Result<BTreeMap<String, String>, Fault> {
    let mut hosts = BTreeMap::new();
    for entry in host_list(text) {
        let (node, name) = entry.split_once(':').unwrap_or((&entry, &entry));
        if node.is_empty() || name.is_empty() {
            return Err(Fault::lasting(format!(
                "hostlist: '{entry}' is not NODE or NODE:NAME"
            )));
        }
        hosts.insert(node.to_owned(), name.to_owned());
    }
    Ok(hosts)
}

fn user(text: &str) -> Result<String, Fault> {
    let usual = |c: char| c.is_ascii_alphanumeric() || "._@-".contains(c);
    match text.chars().all(usual) && !text.starts_with('-') {
        true => Ok(text.to_owned()),
        false => Err(Fault::lasting(format!(
            "login: '{text}' is not the name of a user"
        ))),
    }
}

/// Parses arguments for ssh, separated by whitespace. Quotes keep words together.
fn options(text: &str) -> Result<Vec<String>, Fault> {
    let wrong = |word: &str, why: &str| {
        Err(Fault::lasting(format!(
            "ssh_options: '{word}' {why} (allowed: -o NAME=VALUE, -F, -J, -b, -B, -c, -m with a value, -4, -6, -C, -q)"
        )))
    };
    let mut checked = Vec::new();
    let mut words = words(text)?.into_iter();
    while let Some(word) = words.next() {
        if OPTIONS.contains(&word.as_str()) {
            checked.push(word);
        } else if OPTIONS_WITH_VALUE.contains(&word.as_str()) {
            match words.next() {
                Some(value) => checked.extend([word, value]),
                None => return wrong(&word, "needs a value"),
            }
        } else if word.len() > 2 && word.starts_with("-o") {
            checked.push(word);
        } else {
            return wrong(&word, "is not an option that may be set here");
        }
    }
    Ok(checked)
}

fn words(text: &str) -> Result<Vec<String>, Fault> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    for c in text.chars() {
        match quote {
            Some(q) if q == c => quote = None,
            Some(_) => word.get_or_insert_default().push(c),
            None if c == '\'' || c == '"' => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            None if c.is_whitespace() => words.extend(word.take()),
            None => word.get_or_insert_default().push(c),
        }
    }
    if quote.is_some() {
        return Err(Fault::lasting(format!(
            "ssh_options: a quote is not closed in '{text}'"
        )));
    }
    words.extend(word);
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<Settings, Fault> {
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        Settings::read(&pairs.iter().map(pair).collect())
    }

    #[test]
    fn names_as_people_know_them() {
        let s = read(&[
            ("ipaddr", "kvm1"),
            ("username", "fencer"),
            ("ipport", "2222"),
            (
                "ssh-options",
                "-4 -o 'UserKnownHostsFile=/etc/k h' -oProxyJump=j",
            ),
            ("login-timeout", "2min"),
            ("hostlist", "n1 n2:vm-2"),
        ])
        .unwrap();
        assert_eq!(s.hypervisor.as_deref(), Some("kvm1"));
        assert_eq!((s.login.user.as_str(), s.login.port), ("fencer", 2222));
        assert_eq!(s.login.timeout_ms, 120_000);
        assert_eq!(
            s.login.options,
            ["-4", "-o", "UserKnownHostsFile=/etc/k h", "-oProxyJump=j"]
        );
        assert_eq!(s.hosts.get("n2").map(String::as_str), Some("vm-2"));
    }

    #[test]
    fn what_cannot_be_used_is_said() {
        for (name, value, words) in [
            ("hypervisor", "-oProxyCommand=x", "is not the name"),
            ("hypervisor", "a b", "is not the name"),
            ("login", "-lroot", "is not the name of a user"),
            ("port", "vm-1", "pcmk_host_map"),
            ("login_timeout", "soon", "is not a time"),
            ("ssh_options", "reboot", "may be set here"),
            ("ssh_options", "-o", "needs a value"),
            ("ssh_options", "-o 'x", "not closed"),
            ("identity_file", "id", "absolute"),
            ("identity_file", "/nowhere/id", "on every node"),
            ("hostlist", ":x", "NODE:NAME"),
        ] {
            let problem = read(&[(name, value)]).unwrap_err().to_string();
            assert!(problem.contains(words), "{problem}");
        }
        let twice = read(&[("user", "a"), ("login", "b")])
            .unwrap_err()
            .to_string();
        assert!(twice.contains("twice"), "{twice}");
        let slips = [("hypervizor", "a"), ("passwd", "b")];
        let slips = slips.map(|(n, v)| (n.to_owned(), v.to_owned()));
        let said = DECLARATION
            .all_right(&slips.into())
            .unwrap_err()
            .to_string();
        assert!(
            said.contains("did you mean 'hypervisor'") && said.contains("with a key"),
            "{said}"
        );
    }
}
