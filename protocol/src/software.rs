//! How the software names itself in the cluster options, which the daemon writes and the tools show.

/// The value of `cluster-infrastructure`, which in Pacemaker is the messaging layer.
pub const STACK: &str = "systole";

/// The value of `dc-version`. It begins with the version of Pacemaker that the tools imitate, because crmsh compares it.
pub const DC_VERSION: &str = concat!("3.0.2-systole-", env!("CARGO_PKG_VERSION"));

/// What is true of the software whenever this daemon is the coordinator: names and values.
pub const OF_COORDINATOR: [(&str, &str); 2] = [
    ("dc-version", DC_VERSION),
    ("cluster-infrastructure", STACK),
];
