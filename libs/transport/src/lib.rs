//! How the daemons and tools reach each other: identities and mutual TLS, the local socket with peer credentials, the
//! configuration file.
//!
//! This crate knows nothing about what they say to each other.
//!
//! | module | purpose |
//! |---|---|
//! | [`config`] | the daemons' TOML file, with every time-out |
//! | [`identity`] | the cluster's CA and a certificate for each node |
//! | [`keys`] | replaces them while the cluster runs |
//! | [`door`] | limits what strangers can cost on any port |
//! | [`scrape`] | the HTTP of the metrics port |
//! | [`tls`] | listeners and connections between nodes, mutually authenticated |
//! | [`wireguard`] | the tunnel for what the kernel itself sends between nodes |
//! | [`local`] | the Unix sockets, with callers identified by their kernel credentials |
//! | [`calls`] | calls and answers in JSON, which can gain new kinds |
//! | [`links_down`] | the attribute that reports a node's failed links |
//! | [`hello`] | checks whether two daemons belong to the same cluster and are compatible |
//! | [`life`] | counts boots of the host and runs of a daemon |
//! | [`hardware`] | tells machines apart: a cloned disk from a reboot, and a member that was reinstalled from a stranger |
//! | [`format`](mod@format) | the format version of stored data |
//! | [`log`] | another name for the crate `logging` |
//! | [`lock`] | ensures one daemon of each kind per node |
//! | [`net`] | TCP connections, real or simulated |
//! | [`members`] | who is a member now; checked at every call |
//! | [`join`] | how a node joins a cluster: token, service, client |
//! | [`corosync`] | how a node gets a token by `corosync.conf` and `authkey` |
//! | [`durable`] | files that survive a power cut |
//! | [`failed_start`] | why a daemon could not start, for the tools |
//! | [`checked`] | small files that are checked when they are read |
//! | [`mirror`] | copies of files where other programs look for them |
//!
//! It must never decide anything about the cluster. The core decides who is a member, who leads and who is
//! dead ([`members`] only stores and applies its decision).

pub mod calls;
pub mod checked;
pub mod config;
pub mod corosync;
pub mod door;
pub mod durable;
pub mod failed_start;
pub mod format;
pub mod hardware;
pub mod hello;
pub mod identity;
pub mod in_cluster;
pub mod join;
pub mod keys;
pub mod life;
pub mod links_down;
pub mod local;
pub mod lock;
pub mod members;
pub mod mirror;
pub mod net;
pub mod scrape;
pub mod tls;
pub mod wireguard;

pub use logging as log;
