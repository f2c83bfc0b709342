//! What the resource agents that we know can do. Code that is not about one agent asks this table, and compares no names.

use crate::Element;
use Capability::*;

/// Something that an OCF agent does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// It brings up the address in this parameter.
    HasAddress(&'static str),
    /// It has a provider send the traffic for the address in this parameter to its node. Another resource brings it up.
    RoutesAddress(&'static str),
    /// It serves only to make an address usable.
    IsOnlyAddress,
    /// Its monitor fails when a link loses its carrier.
    UsesLink,
    /// Its start can be told that its address is free, and which addresses start next.
    TakesAddressHints,
    /// It asks a server what a client would ask, so it can be probed where that server does not run.
    AsksAsClient,
    /// It calls itself degraded when its server does not answer, and a recovery would do no good.
    WaitsWhenSilent,
    /// It keeps no data. An agent that is not known is taken to keep some.
    KeepsNoData,
    /// It runs whatever program it is given, so only the user knows whether that keeps data.
    RunsAnyProgram,
    /// Unless it reports its copies, `systole agent observe` does that for it. This command shows what that can see.
    IsObservedWith(&'static str),
    /// Unless it reports its copies, it may give a promotion score to one that has not received the data yet.
    ScoresAnyCopy,
    /// A copy without a promotion score must not be chosen for promotion, whatever the constraints say.
    NeedsPromotionScore,
    /// It reports its copies itself, and writes the record of those that are current to the configuration.
    ReportsCopies,
    /// Its primary's commits wait for the standbys in that record.
    WaitsForStandbys,
    /// It can also run as a cache, whose answers wait for no standby. The report of its primary says whether they wait.
    CanBeCache,
    /// It keeps the data that a new copy replaces.
    SetsOldDataAside,
    /// What it notes about its copies is in attributes whose names begin like this, and do not mention its resource.
    NotesUnder(&'static [&'static str]),
    /// It also brings up the addresses in this parameter. Commas separate them, and each is written as for `ip address add`.
    HasMoreAddresses(&'static str),
    /// Its monitor can be told that it may put a removed address back.
    RestoresAddress,
    /// As a primary, it sets attributes of other nodes, or cluster options. A remote node may not do that.
    SpeaksForOthers,
    /// If this parameter is true, it tells the clients of its address when their connections have ended.
    ResetsConnections(&'static str),
    /// Its clients ride out a move of the address only if nothing resets or refuses their connections.
    NeedsQuietMoves,
    /// It notes the process of its server, so that the daemon can see that end.
    NamesItsProcess,
    /// Once demoted, its server has passed on all writes and takes no more. Its stop may still take long.
    HandsOverInDemotion,
    /// The agent itself knows which copies are current, so the other copies can fail over while a healthy replica is being stopped.
    FailsOverWhileReplicaStops,
    /// The agent gives no replica a promotion score while there is a primary. The replicas elect a successor once the primary is gone.
    ScoresOnlyWithoutPrimary,
    /// By default, the agent starts its server through a wrapper that restarts the server after a crash. The value is the server's own program.
    WrapsServer(&'static str),
    /// It stands for the distributed lock manager on its node.
    IsLockManager,
    /// It mounts the file system that its parameters `device`, `directory`, `fstype` and `options` describe.
    Mounts,
    /// Its daemon takes locks from the distributed lock manager.
    UsesLockManager,
    /// It promotes whichever copy the cluster chooses, and the other copies replace their data with that copy's. After a crash, a copy
    /// restarts with what it last saved.
    PromotesBlindly,
    /// In a promotable clone, its default for this parameter can lose data. So it gets this value, unless another is configured.
    NeedsParameter(&'static str, &'static str),
}

/// Stands for every provider, because people copy agents into a folder of their own.
const ANY: &str = "*";

/// The provider, the types, and what those agents do. A final `*` stands for any ending. All rows that fit an agent count.
#[rustfmt::skip]
const TABLE: &[(&str, &str, &[Capability])] = &[
    // Addresses and links.
    (ANY, "IPaddr IPaddr2", &[HasAddress("ip"), IsOnlyAddress, UsesLink]),
    (ANY, "IPv6addr", &[HasAddress("ipv6addr"), IsOnlyAddress, UsesLink]),
    (ANY, "vip", &[HasAddress("ip"), IsOnlyAddress, UsesLink, TakesAddressHints]),
    (ANY, "vip", &[HasMoreAddresses("more_addresses"), RestoresAddress]),
    ("systole", "vip", &[ResetsConnections("reset_connections")]),
    (ANY, "ipvs ldirectord nfsserver nfsnotify exportfs ganesha* portblock", &[NeedsQuietMoves]),
    (ANY, "hetzner-failover-ip", &[RoutesAddress("ip"), IsOnlyAddress]),
    (ANY, "IPsrcaddr aws-vpc-move-ip", &[IsOnlyAddress]),
    (ANY, "ethmonitor ping", &[UsesLink]),
    // Checks, and the scripts that are told of their results.
    ("systole", "check", &[AsksAsClient, WaitsWhenSilent, KeepsNoData]),
    ("systole", "notify", &[KeepsNoData]),
    // Databases and storage.
    ("systole", "postgresql mariadb", &[SetsOldDataAside]),
    ("systole", "postgresql redis mariadb", &[WaitsForStandbys]),
    ("systole", "mirror", &[NeedsPromotionScore, ReportsCopies, SetsOldDataAside]),
    ("systole", "redis", &[CanBeCache]),
    ("systole", "postgresql redis mariadb", &[WaitsWhenSilent, NeedsPromotionScore, ReportsCopies]),
    ("systole", "postgresql redis mariadb", &[FailsOverWhileReplicaStops]),
    ("systole", "redis mariadb", &[NamesItsProcess, HandsOverInDemotion]),
    ("heartbeat", "redis", &[NeedsPromotionScore, PromotesBlindly]),
    ("heartbeat", "redis", &[NeedsParameter("wait_last_known_master", "true")]),
    (ANY, "redis", &[IsObservedWith("redis-cli info replication"), ScoresAnyCopy]),
    (ANY, "SAPHana*", &[NotesUnder(&crate::notes::OF_HANA)]),
    (ANY, "pgsql", &[IsObservedWith("psql")]),
    (ANY, "pgsql pgsqlms galera mysql mariadb SAPHana*", &[SpeaksForOthers]),
    ("heartbeat", "mariadb", &[ScoresOnlyWithoutPrimary]),
    ("heartbeat", "mariadb mysql", &[WrapsServer("/usr/sbin/mariadbd")]),
    (ANY, "drbd", &[IsObservedWith("drbdsetup status")]),
    (ANY, "controld", &[IsLockManager]),
    (ANY, "Filesystem", &[Mounts]),
    (ANY, "lvmlockd", &[UsesLockManager]),
    // Addresses, routes, proxies, web servers and observers.
    ("systole", "vip hetzner-failover-ip ipvs ping health HealthCPU attribute ClusterMon Dummy compare files", &[KeepsNoData]),
    ("heartbeat", "IPaddr IPaddr2 IPv6addr IPsrcaddr SendArp Route ethmonitor", &[KeepsNoData]),
    ("heartbeat", "ldirectord apache nginx pound varnish MailTo Dummy", &[KeepsNoData]),
    ("pacemaker", "ping HealthCPU attribute ClusterMon Dummy", &[KeepsNoData]),
    // Any program.
    ("systole", "job", &[RunsAnyProgram]),
    ("heartbeat", "anything", &[RunsAnyProgram]),
];

/// The name of a resource agent. One that is not an OCF agent has no capability.
#[derive(Clone, Copy, Debug)]
pub struct Agent<'a> {
    provider: Option<&'a str>,
    kind: &'a str,
}

impl<'a> Agent<'a> {
    /// Takes the provider, which only OCF agents have, and the type.
    #[must_use]
    pub fn new(provider: Option<&'a str>, kind: &'a str) -> Self {
        Self { provider, kind }
    }

    /// Reads a name such as `ocf:heartbeat:IPaddr2`.
    #[must_use]
    pub fn named(name: &'a str) -> Self {
        let parts = name.strip_prefix("ocf:").and_then(|it| it.split_once(':'));
        let (provider, kind) = parts.unzip();
        Self::new(provider, kind.unwrap_or(name))
    }

    /// Reads the attributes of a primitive, a template or a resource's history.
    #[must_use]
    pub fn of(element: &'a Element) -> Self {
        let kind = element.attr("type").unwrap_or_default();
        Self::new(element.attr("provider"), kind)
    }

    /// Returns all that it does.
    pub fn capabilities(self) -> impl Iterator<Item = Capability> {
        let rows = TABLE.iter().filter(move |row| self.fits(row.0, row.1));
        rows.flat_map(|row| row.2).copied()
    }

    /// Returns whether it does this.
    #[must_use]
    pub fn has(self, capability: Capability) -> bool {
        let mut rows = TABLE.iter().filter(|row| row.2.contains(&capability));
        rows.any(|row| self.fits(row.0, row.1))
    }

    fn fits(self, provider: &str, kinds: &str) -> bool {
        let is_own = |kind: &str| match kind.strip_suffix('*') {
            Some(start) => self.kind.starts_with(start),
            None => kind == self.kind,
        };
        self.provider
            .is_some_and(|own| [ANY, own].contains(&provider))
            && kinds.split_ascii_whitespace().any(is_own)
    }

    /// Returns the command with which its copies are observed, if the daemon has to do that.
    #[must_use]
    pub fn observed_with(self) -> Option<&'static str> {
        self.capabilities().find_map(|capability| match capability {
            IsObservedWith(command) if !self.has(ReportsCopies) => Some(command),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_has_the_capabilities_of_all_rows_that_fit() {
        let ours = Agent::named("ocf:systole:redis");
        assert!(ours.has(WaitsWhenSilent) && ours.has(NeedsPromotionScore));
        assert_eq!(ours.observed_with(), None);
        let copied = Agent::named("ocf:site:redis");
        assert!(!copied.has(WaitsWhenSilent) && copied.has(ScoresAnyCopy));
    }

    #[test]
    fn a_unit_is_not_taken_for_the_agent_of_the_same_name() {
        assert_eq!(Agent::named("systemd:redis").capabilities().count(), 0);
        assert_eq!(Agent::new(None, "redis").capabilities().count(), 0);
    }

    #[test]
    fn whatever_brings_up_an_address_is_one_and_needs_its_link() {
        let has_address = |all: &[Capability]| all.iter().any(|it| matches!(it, HasAddress(_)));
        for (_, kinds, all) in TABLE.iter().filter(|row| has_address(row.2)) {
            assert!(
                all.contains(&IsOnlyAddress) && all.contains(&UsesLink),
                "{kinds}"
            );
        }
    }
}
