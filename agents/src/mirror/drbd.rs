//! Configures one resource of DRBD, gives it orders, and reads its state.
//!
//! The resource has a configuration file of its own, which lasts until the node boots. So nothing in `/etc` starts or changes it.

use crate::{call::Call, observe::fields, programs::run};
use std::{env, fs, net::Ipv4Addr, path::PathBuf};

/// The action that the kernel calls when a primary has lost its peer.
pub(super) const HANDLER: &str = "lost-peer";
const FIRST_MINOR: u16 = 700;
const FIRST_PORT: u16 = 7700;
const LIMIT_S: u64 = 50;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Disk {
    UpToDate,
    /// It is whole, but DRBD cannot know whether the peer has gone on without it.
    Consistent,
    Outdated,
    Inconsistent,
    /// It has failed, or cannot be seen.
    #[default]
    Absent,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Link {
    Connected,
    Connecting,
    /// DRBD does not try to connect.
    #[default]
    StandAlone,
}

/// The state of the resource on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) is_primary: bool,
    /// It holds all writes, because it has lost its peer.
    pub(super) is_frozen: bool,
    pub(super) disk: Disk,
    pub(super) link: Link,
    pub(super) peer_is_primary: bool,
    pub(super) peer_disk: Disk,
    pub(super) bytes: u64,
    pub(super) out_of_sync_bytes: u64,
}

/// What goes into the configuration.
pub(super) struct Layout {
    pub(super) disk: String,
    pub(super) metadata: String,
    pub(super) lineage: u64,
    /// The addresses of this node and of the other inside the tunnel.
    pub(super) addresses: [Ipv4Addr; 2],
}

pub(super) struct Drbd {
    id: String,
    number: u16,
    name: String,
    file: PathBuf,
}

impl Disk {
    pub(super) fn has_data(self) -> bool {
        matches!(self, Self::UpToDate | Self::Consistent | Self::Outdated)
    }
}

impl Seen {
    pub(super) fn has_current_peer(&self) -> bool {
        self.link == Link::Connected && self.peer_disk == Disk::UpToDate
    }

    /// Reads what `drbdsetup status --verbose --statistics` prints.
    fn read(status: &str) -> Self {
        let all = |name| fields(status.split_whitespace(), name);
        let bytes = |name| {
            all(name)
                .find_map(|it| it.parse::<u64>().ok())
                .unwrap_or_default()
                << 10
        };
        let disk = |name| match all(name).next() {
            Some("UpToDate") => Disk::UpToDate,
            Some("Consistent") => Disk::Consistent,
            Some("Outdated") => Disk::Outdated,
            // The other two last for a moment, while the disk is attached.
            Some("Inconsistent" | "Attaching" | "Negotiating") => Disk::Inconsistent,
            _ => Disk::Absent,
        };
        Self {
            is_primary: all("role").next() == Some("Primary"),
            is_frozen: all("suspended").any(|it| it.contains("fencing")),
            disk: disk("disk"),
            link: match all("connection").next() {
                Some("Connected") => Link::Connected,
                None | Some("StandAlone") => Link::StandAlone,
                Some(_) => Link::Connecting,
            },
            peer_is_primary: all("role").nth(1) == Some("Primary"),
            peer_disk: disk("peer-disk"),
            bytes: bytes("size"),
            out_of_sync_bytes: bytes("out-of-sync"),
        }
    }
}

impl Drbd {
    pub(super) fn of(call: &Call, number: u16) -> Self {
        let name = format!("systole-{number}");
        Self {
            id: call.id.clone(),
            number,
            file: call.scratch_dir.join(format!("{name}.drbd")),
            name,
        }
    }

    pub(super) fn device(&self) -> String {
        format!("/dev/drbd{}", FIRST_MINOR + self.number)
    }

    /// Returns nothing if the resource is down.
    pub(super) fn look(&self) -> Result<Option<Seen>, String> {
        if !fs::exists(self.device().replace("/dev/", "/sys/block/")).unwrap_or(true) {
            return Ok(None);
        }
        let status = run(
            &[
                "drbdsetup",
                "status",
                "--verbose",
                "--statistics",
                &self.name,
            ],
            LIMIT_S,
        )?;
        Ok(Some(Seen::read(&status)))
    }

    /// Runs drbdadm with these words for the resource.
    pub(super) fn order(&self, words: &[&str]) -> Result<(), String> {
        let file = self.file.to_string_lossy();
        run(
            &[&["drbdadm", "-c", &file], words, &[&self.name]].concat(),
            LIMIT_S,
        )
        .map(drop)
    }

    /// Needs no configuration file.
    pub(super) fn down(&self) -> Result<(), String> {
        run(&["drbdsetup", "down", &self.name], LIMIT_S).map(drop)
    }

    /// Writes the configuration file. Returns whether it has changed.
    pub(super) fn configure(&self, layout: &Layout) -> Result<bool, String> {
        let text = self.configuration(layout)?;
        let has_changed = fs::read_to_string(&self.file)
            .ok()
            .is_none_or(|it| it != text);
        if has_changed {
            let written = host::file::replace(
                &self.file,
                text.as_bytes(),
                host::file::Options::unsynced(0o600),
            );
            written.map_err(|error| format!("cannot write {}: {error}", self.file.display()))?;
        }
        Ok(has_changed)
    }

    /// The secret is no secret. It only keeps copies of different lineages apart. A peer may be silent for 6 s, as in the cluster.
    fn configuration(&self, layout: &Layout) -> Result<String, String> {
        let Self {
            id, name, number, ..
        } = self;
        let Layout {
            disk,
            metadata,
            lineage,
            addresses: [own, other],
        } = layout;
        let (minor, port, host) = (
            FIRST_MINOR + number,
            FIRST_PORT + number,
            rustix::system::uname(),
        );
        let host = host.nodename().to_string_lossy();
        let program = env::current_exe().map_err(|error| error.to_string())?;
        let (program, settings) = (program.display(), transport::config::path(None));
        let (variable, settings) = (transport::config::PATH_VARIABLE, settings.display());
        Ok(format!(
            r#"global {{ usage-count no; }}
resource {name} {{
    device minor {minor};
    disk {disk};
    meta-disk {metadata};
    on "{host}" {{ address {own}:{port}; }}
    on "other-than-{host}" {{ address {other}:{port}; }}
    net {{ protocol C; connect-int 2; ping-int 3; ping-timeout 60; cram-hmac-alg sha256; shared-secret "{lineage}"; }}
    disk {{ fencing resource-and-stonith; on-io-error detach; c-min-rate 10M; c-max-rate 500M; c-fill-target 1M; }}
    handlers {{ fence-peer "{variable}='{settings}' OCF_RESOURCE_INSTANCE={id} OCF_RESKEY_number={number} '{program}' agent mirror {HANDLER}"; }}
}}
"#
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_role_and_disk_are_those_of_this_node() {
        let seen = Seen::read(
            "systole-0 role:Secondary suspended:no\n    write-ordering:flush\n  volume:0 minor:700 disk:Inconsistent\n      \
             size:65536 read:0 written:0 al-suspended:no blocked:no\n  peer connection:Connected role:Primary congested:no\n    \
             volume:0 replication:SyncTarget peer-disk:UpToDate resync-suspended:no\n        received:0 sent:0 out-of-sync:1024 pending:0\n",
        );
        let wanted = Seen {
            disk: Disk::Inconsistent,
            link: Link::Connected,
            peer_is_primary: true,
            peer_disk: Disk::UpToDate,
            bytes: 64 << 20,
            out_of_sync_bytes: 1 << 20,
            ..Seen::default()
        };
        assert_eq!(seen, wanted);
    }
}
