//! Has the kernel's NFS server confirm a write only when it is on the disk. Only the running exports are changed, and no file.

use crate::inspection::{durability, inventory::Remark, machine, need::Need};
use std::{net::Ipv6Addr, path::Path, process::Command};

/// The exports in force, one line for each client.
const TABLE: &str = "/var/lib/nfs/etab";

/// An export with `async`.
#[derive(Debug, PartialEq, Eq)]
struct Export {
    /// The client and the folder, as `exportfs` takes them.
    name: String,
    /// Its options, with `sync`.
    options: String,
}

pub(super) fn make_synchronous(need: &Need) -> Result<(), String> {
    for Export { name, options } in own_lines(need).lines().filter_map(Export::of) {
        machine::answer(Command::new("exportfs").args(["-i", "-o", &options, &name]))?;
    }
    Ok(())
}

pub(super) fn remarks(need: &Need) -> Vec<Remark> {
    durability::exports(&own_lines(need))
}

/// A resource for one export answers only for its own folder.
fn own_lines(need: &Need) -> String {
    let table = machine::text(Path::new(TABLE)).unwrap_or_default();
    let is_own = |line: &&str| {
        let folder = unescaped(line.split('\t').next().unwrap_or_default());
        let own = need.parameter("directory").map(Path::new);
        own.is_none_or(|own| own.canonicalize().is_ok_and(|it| it == Path::new(&folder)))
    };
    Vec::from_iter(table.lines().filter(is_own)).join("\n")
}

impl Export {
    fn of(line: &str) -> Option<Self> {
        let (folder, rest) = line.split_once('\t')?;
        let (client, options) = rest.strip_suffix(')')?.split_once('(')?;
        let mut options = Vec::from_iter(options.split(','));
        *options.iter_mut().find(|it| **it == "async")? = "sync";
        let (host, bits) = client.split_at(client.find('/').unwrap_or(client.len()));
        let client = match host.parse::<Ipv6Addr>() {
            Ok(_) => format!("[{host}]{bits}"),
            Err(_) => client.to_owned(),
        };
        Some(Self {
            name: format!("{client}:{}", unescaped(folder)),
            options: options.join(","),
        })
    }
}

/// The table writes a space and the like as a backslash with three octal digits.
fn unescaped(text: &str) -> String {
    let mut pieces = text.split('\\');
    let mut bytes = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(3).unwrap_or(("", piece));
        bytes.extend(u8::from_str_radix(digits, 8));
        bytes.extend(rest.bytes());
    }
    String::from_utf8_lossy_owned(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_keeps_its_client_its_folder_and_its_other_options() {
        let again = |line| Export::of(line).map(|it| format!("{} {}", it.options, it.name));
        assert_eq!(again("/srv/async\t*(rw,sync,fsid=0)"), None);
        assert_eq!(
            again("/srv/my\\040files\t192.0.2.0/24(rw,async,fsid=0)").unwrap(),
            "rw,sync,fsid=0 192.0.2.0/24:/srv/my files"
        );
        assert_eq!(
            again("/a\t2001:db8::/64(async)").unwrap(),
            "sync [2001:db8::]/64:/a"
        );
    }
}
