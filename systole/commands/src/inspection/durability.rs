//! Judges a server's own settings: with which of them does a killed process, a second failure or a blackout lose acknowledged writes?
//!
//! Such a setting refuses the service. Nothing here reads a file or runs a program.

use super::inventory::Remark;
use cib::Element;

pub(crate) fn warning(what: impl Into<String>, next: impl Into<String>) -> Remark {
    Remark {
        fails: false,
        what: what.into(),
        next: next.into(),
    }
}

/// A setting that loses acknowledged writes, in a server that the cluster does not configure.
fn loss(what: impl Into<String>, next: impl Into<String>) -> Remark {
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
    let mut found = Vec::new();
    if let Some(protocol @ ("A" | "B")) = option("protocol") {
        found.push(loss(
            format!("the DRBD resource {resource} has protocol {protocol}, so a failover can lose the last writes"),
            "set 'protocol C'",
        ));
    }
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

/// Judges the exports of the kernel's NFS server.
pub(super) fn exports(text: &str) -> Vec<Remark> {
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
pub(super) fn virtual_disk(disk: &Element) -> Option<Remark> {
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
