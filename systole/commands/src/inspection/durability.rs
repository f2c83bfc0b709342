//! Judges a server's own settings: with which of them does a killed process, a second failure or a blackout lose acknowledged writes?
//!
//! Such a setting refuses a new service. Nothing here reads a file or runs a program.

use super::inventory::Remark;
use cib::Element;
use std::path::Path;

pub(crate) fn warning(what: impl Into<String>, next: impl Into<String>) -> Remark {
    Remark {
        fails: false,
        what: what.into(),
        next: next.into(),
    }
}

/// A setting that loses acknowledged writes, in a server that the cluster does not configure.
pub(crate) fn loss(what: impl Into<String>, next: impl Into<String>) -> Remark {
    Remark {
        fails: true,
        ..warning(what, next)
    }
}

/// Judges a resource in the output of `drbdadm dump`. What it does not set comes from the common section.
pub(super) fn drbd(resource: &str, dump: &str) -> Result<Vec<Remark>, String> {
    let section = |head: &str| {
        let lines = dump
            .lines()
            .skip_while(|line| line.replace('"', "") != format!("{head} {{"));
        lines.take_while(|line| *line != "}").collect::<Vec<_>>()
    };
    let (common, own) = (section("common"), section(&format!("resource {resource}")));
    if own.is_empty() {
        return Err(format!("'drbdadm dump' shows no resource {resource}"));
    }
    let option = |name: &str| {
        let lines = common.iter().chain(&own);
        let mut options = lines.filter_map(|line| line.trim().split_once(char::is_whitespace));
        let (_, value) = options.rfind(|(known, _)| *known == name)?;
        Some(value.trim().trim_end_matches(';'))
    };
    let mut found = Vec::from_iter(option("protocol").and_then(|it| protocol(resource, it)));
    let is_fenced = option("fencing").is_some_and(|policy| policy != "dont-care");
    if !is_fenced || option("fence-peer").is_none() {
        found.push(loss(
            format!(
                "the DRBD resource {resource} does not fence its peer, so after a second failure the node with old data can become the primary"
            ),
            "set 'fencing resource-and-stonith', and the handlers crm-fence-peer.sh and crm-unfence-peer.sh",
        ));
    }
    Ok(found)
}

/// Judges a resource in the output of `drbdsetup show`, which leaves out the defaults.
pub(crate) fn running_drbd(resource: &str, shown: &str) -> Option<Remark> {
    let mut values = shown
        .lines()
        .filter_map(|line| line.trim().strip_prefix("protocol"));
    values.find_map(|it| protocol(resource, it.trim().trim_end_matches(';')))
}

fn protocol(resource: &str, protocol: &str) -> Option<Remark> {
    matches!(protocol, "A" | "B").then(|| {
        loss(
            format!("the DRBD resource {resource} has protocol {protocol}, so a failover can lose the last writes"),
            format!("set 'protocol C', and if the resource runs: drbdadm adjust {resource}"),
        )
    })
}

/// Judges the configuration of NFS-Ganesha. A client may reclaim its locks only from a server that knows it, and that has the same scope.
pub(super) fn ganesha(text: &str, is_shared: impl Fn(&Path) -> bool) -> Option<Remark> {
    let lines = || text.lines().filter_map(|line| line.split('#').next());
    let setting = |wanted: &str| {
        let mut pairs = lines()
            .flat_map(|it| it.split([';', '{', '}']))
            .filter_map(|it| it.split_once('='));
        let (_, value) = pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted))?;
        Some(value.trim().trim_matches(['"', '\'']))
    };
    let is_in_ceph = setting("RecoveryBackend").is_some_and(|it| it.starts_with("rados"));
    let folder = Path::new(setting("RecoveryRoot").unwrap_or("/var/lib/nfs/ganesha"));
    let has_unread_parts = lines().any(|it| it.trim_start().starts_with('%'));
    let is_safe = (is_in_ceph || is_shared(folder)) && setting("Server_Scope").is_some();
    (!is_safe && !has_unread_parts).then(|| {
        loss(
            "NFS-Ganesha on another node would not know the clients, so they lose their locks in a move",
            "in its block NFSv4, set RecoveryRoot to a folder on the shared disk, and Server_Scope to the same name on all nodes",
        )
    })
}

/// Judges the exports of the kernel's NFS server.
pub(crate) fn exports(text: &str) -> Vec<Remark> {
    let joined = text.replace("\\\r\n", " ").replace("\\\n", " ");
    let lines = joined.lines().filter_map(|line| {
        line.split('#')
            .next()?
            .trim()
            .split_once(char::is_whitespace)
    });
    let is_async = |clients: &str| {
        let mut options = clients.split([' ', '\t', '(', ')', ',']);
        options.any(|option| matches!(option, "async" | "-async"))
    };
    lines
        .filter(|(_, clients)| is_async(clients))
        .map(|(path, _)| {
            loss(
                format!("{path} is exported with 'async', so the loss of its node loses writes that clients have committed"),
                "export it with 'sync'",
            )
        })
        .collect()
}

/// Whether a virtual machine writes to this `<disk>` of its definition.
pub(super) fn is_written(disk: &Element) -> bool {
    disk.attr("device") != Some("cdrom") && disk.child("readonly").is_none()
}

/// Judges a `<disk>` to which a virtual machine writes.
pub(crate) fn virtual_disk(disk: &Element) -> Option<Remark> {
    disk.child("driver")
        .filter(|driver| driver.attr("cache") == Some("unsafe"))?;
    let name = disk
        .child("target")
        .and_then(|target| target.attr("dev"))
        .unwrap_or("of the machine");
    Some(loss(
        format!(
            "the disk {name} has cache='unsafe', so the loss of its node loses writes that the guest has flushed"
        ),
        "set cache='none' in the machine's definition",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(remarks: impl IntoIterator<Item = Remark>) -> String {
        remarks
            .into_iter()
            .filter(|remark| remark.fails)
            .map(|remark| remark.what + "\n")
            .collect()
    }

    #[test]
    fn drbd_must_be_synchronous_and_fence_its_peer() {
        let example = include_str!("../../../../examples/mail-store/mail.res");
        assert!(drbd("post", example).is_err());
        let drbd = |resource, dump: &str| drbd(resource, dump).unwrap();
        assert_eq!(said(drbd("mail", example)), "");
        let in_common = format!("common {{\n net {{\n  protocol   A;\n }}\n}}\n{example}");
        assert_eq!(said(drbd("mail", &in_common)), "");
        let inherited =
            in_common.replace("protocol C;", "") + "resource other {\n protocol C;\n}\n";
        assert!(said(drbd("mail", &inherited)).contains("protocol A"));
        assert!(
            said(drbd("mail", &example.replace("protocol C", "protocol A"))).contains("protocol A")
        );
        for (safe, other) in [
            ("resource-and-stonith", "dont-care"),
            ("fencing r", "# "),
            ("fence-peer \"", "# "),
        ] {
            assert!(
                said(drbd("mail", &example.replace(safe, other))).contains("old data"),
                "{safe}"
            );
        }
    }

    #[test]
    fn a_running_drbd_is_judged_by_its_protocol() {
        let shown = "resource r0 {\n    net {\n        protocol        \tA;\n    }\n}\n";
        assert!(said(running_drbd("r0", shown)).contains("protocol A"));
        assert_eq!(running_drbd("r0", "resource r0 {\n}\n"), None);
    }

    #[test]
    fn ganesha_must_know_its_clients_on_every_node() {
        let is_safe = |text: &str| ganesha(text, |it| it.starts_with("/run/files")).is_none();
        let example = include_str!("../../../../examples/nfs/prepare");
        assert!(is_safe(example));
        for (safe, other) in [
            ("RecoveryRoot", "# "),
            ("/run/files/rec", "/var/rec"),
            ("Server_Scope", "# "),
        ] {
            assert!(!is_safe(&example.replace(safe, other)), "{safe}");
        }
        assert!(is_safe(
            "NFSv4 { recoverybackend = rados_ng; server_scope = \"a\"; }"
        ));
        assert!(is_safe("%url rados://pool/settings"), "nothing is known");
    }

    #[test]
    fn exports_must_be_synchronous() {
        let text = "/srv/async a(rw,sync) # async\n#/old *(async)\n/b x(ro) \\\n y(rw,async)\n/c -async z\n";
        let found = exports(text);
        let paths: Vec<_> = found
            .iter()
            .filter_map(|r| r.what.split(' ').next())
            .collect();
        assert_eq!(paths, ["/b", "/c"]);
    }

    #[test]
    fn a_virtual_disk_must_pass_on_flushes() {
        let disk = |cache: &str| {
            let text = format!("<disk><driver cache='{cache}'/><target dev='vda'/></disk>");
            said(virtual_disk(&Element::parse(&text).unwrap()))
        };
        assert!(disk("unsafe").contains("the disk vda"));
        assert_eq!(disk("writeback"), "");
        assert!(!is_written(
            &Element::parse("<disk device='cdrom'/>").unwrap()
        ));
    }
}
