//! Reads what a Redis server answers to `INFO`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The `slave_repl_offset` of a replica that cannot ask for a partial synchronization.
const NO_OFFSET: u64 = 1;

/// What a server says about its replication.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Info {
    pub(crate) is_primary: bool,
    /// The host and the port that a replica has been told to follow.
    pub(crate) upstream: Option<(String, u16)>,
    /// A replica has received the data of its upstream, and believes that their connection works.
    pub(crate) is_linked: bool,
    /// For how long the link of a replica has been down, if this process has ever had one.
    pub(crate) unlinked_s: Option<u64>,
    /// A replica is receiving all of the data anew.
    pub(crate) is_syncing: bool,
    pub(crate) is_loading: bool,
    pub(crate) has_keys: bool,
    /// How many keys each database has that is not empty.
    pub(crate) keys: BTreeMap<u32, u64>,
    /// At least one client has subscribed to a Pub/Sub channel on this server. If none has, no Sentinel is connected.
    pub(crate) has_channels: bool,
    /// A replica has no keys, and no offset from which it could continue. It has never had data, or has dropped it for a full
    /// synchronization. In that case `position` still describes the dropped data.
    pub(crate) is_blank: bool,
    /// It appends every write to a file, and the last attempt has succeeded.
    pub(crate) is_logging: bool,
    /// It writes a new log, or is about to.
    pub(crate) is_rewriting: bool,
    /// Its last attempt at that has failed.
    pub(crate) has_failed_rewrite: bool,
    pub(crate) position: Position,
    /// Tells this process from any other.
    pub(crate) run_id: String,
    pub(crate) pid: Option<i32>,
    /// The port for clients.
    pub(crate) port: Option<u16>,
    /// The replicas that have received this server's data, and are still connected.
    pub(crate) links: Vec<Link>,
    /// The configuration file with which the server was started.
    pub(crate) config_file: Option<String>,
}

/// How much of a stream of writes a copy has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Position {
    /// The replication id. Each promotion begins a new one.
    pub(crate) history: String,
    /// The history that this one continues, and the last offset that they share.
    pub(crate) parent: Option<(String, u64)>,
    pub(crate) offset: u64,
}

impl replication::Position for Position {
    fn covers(&self, other: &Self) -> bool {
        let (history, offset) = other.last_write();
        let mut known = [(&self.history, self.offset)]
            .into_iter()
            .chain(self.parent.as_ref().map(|it| (&it.0, it.1)));
        known.any(|(own, end)| own == history && end >= offset)
    }
}

impl Position {
    /// The history and the offset of its last write. A history may have none of its own yet.
    pub(crate) fn last_write(&self) -> (&String, u64) {
        match &self.parent {
            Some((parent, end)) if *end >= self.offset => (parent, self.offset),
            _ => (&self.history, self.offset),
        }
    }
}

/// A replica's connection, as the primary sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) address: String,
    /// The offset that the replica has confirmed.
    pub(crate) confirmed: u64,
    /// The time since its last confirmation. It sends one every second.
    pub(crate) silent_s: u64,
}

impl Info {
    /// Returns `None` for any other text, such as a refusal.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let pairs = || text.lines().filter_map(|line| line.trim().split_once(':'));
        let field = |name: &str| pairs().find_map(|(known, it)| (known == name).then_some(it));
        let number = |name| field(name)?.parse::<u64>().ok();
        let port = field("master_port").and_then(|port| port.parse().ok());
        let links = pairs().filter(|(name, _)| name.starts_with("slave"));
        // The field has the first offset after the parent's end, or -1 if there is no parent.
        let end = number("second_repl_offset").map(|first| first.saturating_sub(1));
        // Without a link so far, it is -1. Before version 6.2, it is the time since the epoch then.
        let unlinked_s = number("master_link_down_since_seconds");
        let age_s = number("uptime_in_seconds").unwrap_or(0) + 1;
        let keys = BTreeMap::from_iter(pairs().filter_map(|(name, it)| {
            let count = it.strip_prefix("keys=")?.split(',').next()?;
            Some((name.strip_prefix("db")?.parse().ok()?, count.parse().ok()?))
        }));
        let has_keys = !keys.is_empty();
        let offset = number("master_repl_offset").unwrap_or(0);
        // This alone proves no loss: before version 7, a replica forgets the offset long before it drops its keys.
        let has_no_offset = number("slave_repl_offset") == Some(NO_OFFSET) && offset != NO_OFFSET;
        Some(Self {
            is_primary: field("role")? == "master",
            upstream: field("master_host").map(str::to_owned).zip(port),
            is_linked: field("master_link_status") == Some("up"),
            is_syncing: field("master_sync_in_progress") == Some("1"),
            unlinked_s: unlinked_s.filter(|s| *s <= age_s),
            is_loading: field("loading") == Some("1"),
            has_keys,
            keys,
            has_channels: number("pubsub_channels") > Some(0),
            is_blank: has_no_offset && !has_keys,
            is_logging: field("aof_enabled") == Some("1")
                && field("aof_last_write_status") == Some("ok"),
            is_rewriting: field("aof_rewrite_in_progress") == Some("1")
                || field("aof_rewrite_scheduled") == Some("1"),
            has_failed_rewrite: field("aof_last_bgrewrite_status") == Some("err"),
            position: Position {
                history: field("master_replid").unwrap_or_default().to_owned(),
                parent: field("master_replid2").map(str::to_owned).zip(end),
                offset,
            },
            run_id: field("run_id").unwrap_or_default().to_owned(),
            pid: field("process_id").and_then(|pid| pid.parse().ok()),
            port: field("tcp_port").and_then(|port| port.parse().ok()),
            links: links.filter_map(|(_, it)| Link::read(it)).collect(),
            config_file: field("config_file").map(str::to_owned),
        })
    }

    /// Whether a replica has been told to follow this host and port.
    pub(crate) fn aims_at(&self, (host, port): &(String, u16)) -> bool {
        let upstream = self.upstream.as_ref();
        upstream.is_some_and(|it| it.0.eq_ignore_ascii_case(host) && it.1 == *port)
    }
}

impl Link {
    fn read(text: &str) -> Option<Self> {
        let pairs = || text.split(',').filter_map(|pair| pair.split_once('='));
        let field = |name: &str| pairs().find_map(|(known, it)| (known == name).then_some(it));
        field("state").filter(|state| *state == "online")?;
        Some(Self {
            address: field("ip")?.to_owned(),
            confirmed: field("offset")?.parse().ok()?,
            silent_s: field("lag")?.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use replication::Position as _;

    fn position(offset: u64, fork: i64) -> Position {
        let text = format!(
            "role:master\r\nmaster_replid:new\r\nmaster_replid2:old\r\nmaster_repl_offset:{offset}\r\nsecond_repl_offset:{fork}\r\n"
        );
        Info::read(&text).unwrap().position
    }

    #[test]
    fn a_history_covers_its_parent_up_to_their_fork() {
        let old = |offset| Position {
            history: "old".into(),
            parent: None,
            offset,
        };
        assert!(position(60, 51).covers(&old(50)) && !position(60, 51).covers(&old(51)));
        assert!(!position(60, -1).covers(&old(50)));
        assert!(
            old(50).covers(&position(50, 51)),
            "it has no write of its own"
        );
        assert!(!old(70).covers(&position(60, 51)));
    }

    #[test]
    fn a_replica_that_has_just_started_has_never_been_linked() {
        let unlinked = |s: i64| {
            let text = format!(
                "role:slave\r\nuptime_in_seconds:9\r\nmaster_link_down_since_seconds:{s}\r\n"
            );
            Info::read(&text).unwrap().unlinked_s
        };
        assert_eq!([3, -1, 1_800_000_000].map(unlinked), [Some(3), None, None]);
    }

    #[test]
    fn a_replica_is_blank_only_without_keys_and_without_an_offset() {
        let is_blank = |own_offset: u64, keyspace: &str| {
            let text = format!(
                "role:slave\r\nslave_repl_offset:{own_offset}\r\nmaster_repl_offset:64\r\n{keyspace}"
            );
            Info::read(&text).unwrap().is_blank
        };
        assert!(is_blank(1, ""));
        assert!(!is_blank(64, ""), "its primary has deleted all keys");
        assert!(!is_blank(1, "db0:keys=2,expires=0"), "it has kept its keys");
    }

    #[test]
    fn only_a_replica_that_has_the_data_is_a_link() {
        let text = "role:master\r\nslave0:ip=2001:db8::2,port=6379,state=online,offset=7,lag=1\r\n\
                    slave1:ip=192.0.2.3,port=6379,state=wait_bgsave,offset=0,lag=0\r\nslave_priority:100\r\n";
        let link = Link {
            address: "2001:db8::2".to_owned(),
            confirmed: 7,
            silent_s: 1,
        };
        assert_eq!(Info::read(text).unwrap().links, [link]);
        assert_eq!(Info::read("NOAUTH Authentication required.\r\n"), None);
    }
}
