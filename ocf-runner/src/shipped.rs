//! The resource agents we ship, embedded in the program. A lab or an installation unpacks them from here.

/// Path below the directory of providers, and content. The files must be made executable.
///
/// Most of the [`STAND_INS`] are also there as provider `pacemaker`.
pub const SHIPPED: &[(&str, &str)] = &[
    ("systole/Audited", AUDITED),
    ("systole/ClusterMon", CLUSTER_MON),
    ("systole/Dummy", DUMMY),
    ("systole/HealthCPU", HEALTH_CPU),
    ("systole/Stateful", STATEFUL),
    ("systole/attribute", ATTRIBUTE),
    ("systole/check", CHECK),
    ("systole/compare", COMPARE),
    ("systole/controld", CONTROLD),
    ("systole/files", FILES),
    ("systole/haresource", HARESOURCE),
    ("systole/health", HEALTH),
    ("systole/hetzner-failover-ip", FAILOVER_IP),
    ("systole/ipvs", IPVS),
    ("systole/job", JOB),
    ("systole/mariadb", MARIADB),
    ("systole/mirror", MIRROR),
    ("systole/notify", NOTIFY),
    ("systole/ping", PING),
    ("systole/postgresql", POSTGRESQL),
    ("systole/redis", REDIS),
    ("systole/remote", REMOTE),
    ("systole/vip", VIP),
    ("pacemaker/ClusterMon", CLUSTER_MON),
    ("pacemaker/Dummy", DUMMY),
    ("pacemaker/HealthCPU", HEALTH_CPU),
    ("pacemaker/Stateful", STATEFUL),
    ("pacemaker/attribute", ATTRIBUTE),
];

/// Our agents that take the place of Pacemaker's where those go with its packages.
pub const STAND_INS: &[&str] = &[
    "ClusterMon",
    "Dummy",
    "HealthCPU",
    "Stateful",
    "attribute",
    "controld",
    "ping",
    "remote",
];

const AUDITED: &str = include_str!("../../agents/ocf/systole/Audited");
const ATTRIBUTE: &str = include_str!("../../agents/ocf/systole/attribute");
const CLUSTER_MON: &str = include_str!("../../agents/ocf/systole/ClusterMon");
const HEALTH_CPU: &str = include_str!("../../agents/ocf/systole/HealthCPU");
const DUMMY: &str = include_str!("../../agents/ocf/systole/Dummy");
const STATEFUL: &str = include_str!("../../agents/ocf/systole/Stateful");
const CHECK: &str = include_str!("../../agents/ocf/systole/check");
const COMPARE: &str = include_str!("../../agents/ocf/systole/compare");
const CONTROLD: &str = include_str!("../../agents/ocf/systole/controld");
const FILES: &str = include_str!("../../agents/ocf/systole/files");
const HARESOURCE: &str = include_str!("../../agents/ocf/systole/haresource");
const HEALTH: &str = include_str!("../../agents/ocf/systole/health");
const FAILOVER_IP: &str = include_str!("../../agents/ocf/systole/hetzner-failover-ip");
const IPVS: &str = include_str!("../../agents/ocf/systole/ipvs");
const JOB: &str = include_str!("../../agents/ocf/systole/job");
const NOTIFY: &str = include_str!("../../agents/ocf/systole/notify");
const MARIADB: &str = include_str!("../../agents/ocf/systole/mariadb");
const MIRROR: &str = include_str!("../../agents/ocf/systole/mirror");
const PING: &str = include_str!("../../agents/ocf/systole/ping");
const POSTGRESQL: &str = include_str!("../../agents/ocf/systole/postgresql");
const REDIS: &str = include_str!("../../agents/ocf/systole/redis");
const REMOTE: &str = include_str!("../../agents/ocf/systole/remote");
const VIP: &str = include_str!("../../agents/ocf/systole/vip");
