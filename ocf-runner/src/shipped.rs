//! The resource agents we ship, embedded in the program. A lab or an installation unpacks them from here.

/// Path below the directory of providers, and content. The files must be made executable.
///
/// `Dummy` and `Stateful` are also available as provider `pacemaker`, for configurations taken over from Pacemaker.
pub const SHIPPED: &[(&str, &str)] = &[
    ("systole/Audited", AUDITED),
    ("systole/Dummy", DUMMY),
    ("systole/Stateful", STATEFUL),
    ("systole/compare", COMPARE),
    ("systole/haresource", HARESOURCE),
    ("systole/health", HEALTH),
    ("systole/hetzner-failover-ip", FAILOVER_IP),
    ("systole/ipvs", IPVS),
    ("systole/job", JOB),
    ("systole/ping", PING),
    ("systole/postgresql", POSTGRESQL),
    ("systole/rolling", ROLLING),
    ("systole/vip", VIP),
    ("pacemaker/Dummy", DUMMY),
    ("pacemaker/Stateful", STATEFUL),
];

const AUDITED: &str = include_str!("../../agents/ocf/systole/Audited");
const DUMMY: &str = include_str!("../../agents/ocf/systole/Dummy");
const STATEFUL: &str = include_str!("../../agents/ocf/systole/Stateful");
const COMPARE: &str = include_str!("../../agents/ocf/systole/compare");
const HARESOURCE: &str = include_str!("../../agents/ocf/systole/haresource");
const HEALTH: &str = include_str!("../../agents/ocf/systole/health");
const FAILOVER_IP: &str = include_str!("../../agents/ocf/systole/hetzner-failover-ip");
const IPVS: &str = include_str!("../../agents/ocf/systole/ipvs");
const JOB: &str = include_str!("../../agents/ocf/systole/job");
const PING: &str = include_str!("../../agents/ocf/systole/ping");
const POSTGRESQL: &str = include_str!("../../agents/ocf/systole/postgresql");
const ROLLING: &str = include_str!("../../agents/ocf/systole/rolling");
const VIP: &str = include_str!("../../agents/ocf/systole/vip");
