//! Reads what a Redis server answers to `INFO`.

use serde::{Deserialize, Serialize};

/// What a server says about its replication.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Info {
    pub(crate) is_primary: bool,
    /// The host and the port that a replica has been told to follow.
    pub(crate) upstream: Option<(String, u16)>,
    /// A replica has received the data of its upstream, and believes that their connection works.
    pub(crate) is_linked: bool,
    /// A replica is receiving all of the data anew.
    pub(crate) is_syncing: bool,
    pub(crate) position: Position,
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
    /// The history that this one continues.
    pub(crate) parent: Option<String>,
    pub(crate) offset: u64,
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
        let offset = number("master_repl_offset").unwrap_or(0);
        // The field has the first offset after the parent's end, or -1 if there is no parent.
        let fork = number("second_repl_offset");
        let parent = fork.and(field("master_replid2"));
        let (history, parent) = match fork > Some(offset) {
            true => (parent, None),
            false => (field("master_replid"), parent),
        };
        Some(Self {
            is_primary: field("role")? == "master",
            upstream: field("master_host").map(str::to_owned).zip(port),
            is_linked: field("master_link_status") == Some("up"),
            is_syncing: field("master_sync_in_progress") == Some("1"),
            position: Position {
                history: history.unwrap_or_default().to_owned(),
                parent: parent.map(str::to_owned),
                offset,
            },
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

    fn position(offset: u64, fork: i64) -> Position {
        let text = format!(
            "role:master\r\nmaster_replid:new\r\nmaster_replid2:old\r\nmaster_repl_offset:{offset}\r\nsecond_repl_offset:{fork}\r\n"
        );
        Info::read(&text).unwrap().position
    }

    #[test]
    fn a_history_without_writes_of_its_own_counts_as_its_parent() {
        let named = |it: Position| (it.history, it.parent);
        assert_eq!(named(position(50, -1)), ("new".into(), None));
        assert_eq!(named(position(50, 51)), ("old".into(), None));
        assert_eq!(named(position(60, 51)), ("new".into(), Some("old".into())));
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
