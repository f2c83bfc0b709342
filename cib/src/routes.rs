//! Addresses that a provider routes to one node: what the cluster stores about them, and what the fencing daemon is asked.
//!
//! The agent of a route writes these notes. The scheduler and the tools only read them.

mod attempts;

pub use attempts::{Attempt, Outcome, Purpose};
use std::{fmt, net::IpAddr};

/// The meta attribute of a route whose service prefers the node to which the address leads.
pub const FOLLOWED: &str = "systole-follow-route";

/// What follows the id of such a route in the name of the cluster property that holds its [`Record`].
pub const RECORD: &str = "-leads-to";

/// What follows the id of a route in the name of the node attribute that holds a [`Shortage`].
pub const SHORTAGE: &str = "-short-of";

/// An order may take effect for this long after it was sent, in seconds.
pub const UNSETTLED_S: i64 = 150;

/// Where an address leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The address. A record of another one says nothing about the provider.
    pub address: String,
    /// The node to which the provider has last confirmed it.
    pub node: Option<String>,
    /// The provider's name for that node's server.
    pub server: Option<String>,
    /// The node that is having it routed to itself with an unknown outcome, and since when, in seconds since the epoch.
    pub order: Option<(String, i64)>,
    /// How long the last switch took, in seconds.
    pub took_s: Option<u64>,
}

impl Record {
    /// Returns the record of an address about which nothing is known.
    #[must_use]
    pub fn of(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            ..Self::default()
        }
    }

    /// Reads the value of the property. Words of a later release are skipped.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let words = || text.split_whitespace();
        let value = |name: &str| words().find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        let at_s = value("at").and_then(|it| it.parse().ok()).unwrap_or(0);
        Self {
            address: words().next().unwrap_or_default().to_owned(),
            node: value("node").map(str::to_owned),
            server: value("server").map(str::to_owned),
            order: value("ordered-by").map(|node| (node.to_owned(), at_s)),
            took_s: value("took").and_then(|it| it.parse().ok()),
        }
    }

    /// The node that the service prefers. One whose order may have taken effect keeps the service, and keeps asking.
    #[must_use]
    pub fn home(&self) -> Option<&str> {
        let ordering = self.order.as_ref().map(|(node, _)| node);
        ordering.or(self.node.as_ref()).map(String::as_str)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.address)?;
        for (name, value) in [("node", &self.node), ("server", &self.server)] {
            if let Some(value) = value {
                write!(f, " {name}={value}")?;
            }
        }
        if let Some((node, at_s)) = &self.order {
            write!(f, " ordered-by={node} at={at_s}")?;
        }
        self.took_s.map_or(Ok(()), |s| write!(f, " took={s}"))
    }
}

/// A node holds requests back, to stay within its share of the provider's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Shortage {
    /// It concerns orders, and not only queries.
    pub is_of_orders: bool,
    /// When it ends, in seconds since the epoch.
    pub until_s: i64,
}

impl Shortage {
    /// Makes one.
    #[must_use]
    pub fn new(is_of_orders: bool, until_s: i64) -> Self {
        Self {
            is_of_orders,
            until_s,
        }
    }

    /// Reads the value of the attribute.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        let (what, until_s) = text.split_once(" until ")?;
        Some(Self::new(what == "orders", until_s.parse().ok()?))
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.is_of_orders {
            "orders"
        } else {
            "queries"
        };
        write!(f, "{what} until {}", self.until_s)
    }
}

/// Whether the provider's name for a server fits an address of that server. In IPv6, that name is the address of its /64 subnet.
#[must_use]
pub fn is_same_server(name: &str, address: &str) -> bool {
    match [name, address].map(str::parse::<IpAddr>) {
        [Ok(IpAddr::V6(a)), Ok(IpAddr::V6(b))] => a.segments()[..4] == b.segments()[..4],
        _ => name == address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_order_counts_for_more_than_the_last_confirmation() {
        for (text, home) in [
            ("203.0.113.7", None),
            ("203.0.113.7 node=a server=192.0.2.1 took=20", Some("a")),
            ("203.0.113.7 node=a ordered-by=b at=17", Some("b")),
        ] {
            let record = Record::read(text);
            assert_eq!((record.home(), &*record.to_string()), (home, text));
        }
    }
}
