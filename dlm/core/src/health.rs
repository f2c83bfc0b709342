//! Finds out which members this node's kernel cannot reach (safety.md, 52).
//!
//! The kernels have one TCP connection of their own, which can be cut while all heartbeats arrive. Nobody may probe that port, because a new
//! connection displaces the kernel's. So this looks at the kernel's sockets. An idle connection shows nothing, and a closed one is opened
//! again only when there is something to send. After a while of doubt, the node therefore asks for a recovery, in which every member calls
//! the others.

use crate::driver::{Driver, Kernel};
use protocol::ids::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// How long something must last before it is reported.
const LASTING_MS: u64 = 3_000;

/// How long a connection may be stuck or missing before the node asks for a recovery.
const DOUBT_MS: u64 = 10_000;

/// The IP addresses to which the kernel has a connection or is making one, and whether that is waiting in vain for an answer.
pub type Connections = BTreeMap<String, bool>;

/// Keeps the nodes of a set that have been in it for some time.
#[derive(Clone, Debug, Default)]
struct Since(BTreeMap<NodeName, u64>);

impl Since {
    fn lasting(
        &mut self,
        now_ms: u64,
        nodes: BTreeSet<NodeName>,
        for_ms: u64,
    ) -> BTreeSet<NodeName> {
        self.0.retain(|node, _| nodes.contains(node));
        let mut has_lasted =
            |node: &NodeName| *self.0.entry(node.clone()).or_insert(now_ms) + for_ms <= now_ms;
        nodes.into_iter().filter(|it| has_lasted(it)).collect()
    }
}

/// What has been wrong with the other members, and since when.
#[derive(Clone, Debug, Default)]
pub struct Health {
    doubted: Since,
    /// The doubted members for which a recovery has been asked for already.
    tried: BTreeSet<NodeName>,
    unreachable: Since,
    unheard: Since,
}

impl Health {
    /// Takes one look, about every second. Returns the members that the kernel cannot reach, and the lockspaces to pass to
    /// [`Driver::stop_again`].
    pub fn look(
        &mut self,
        now_ms: u64,
        driver: &Driver,
        kernel: &Kernel,
        connections: &Connections,
    ) -> (BTreeSet<NodeName>, Vec<String>) {
        let (mut doubted, mut unreachable) = (BTreeSet::new(), BTreeSet::new());
        for (name, started, is_running) in driver.lockspaces() {
            let members = started.into_iter().flat_map(|it| &it.members);
            for (node, member) in members.filter(|(node, _)| *node != driver.node()) {
                let is_awaited =
                    is_running && kernel.get(name).is_some_and(|it| it.awaits == member.id);
                let is_stuck = connections.get(&member.address).copied();
                doubted.extend((is_stuck != Some(false)).then(|| node.clone()));
                unreachable.extend(is_stuck.unwrap_or(is_awaited).then(|| node.clone()));
            }
        }
        let doubted = self.doubted.lasting(now_ms, doubted, DOUBT_MS);
        let is_new = |node: &NodeName| doubted.contains(node) && !self.tried.contains(node);
        let to_try = driver
            .lockspaces()
            .filter(|(_, started, _)| started.is_some_and(|it| it.members.keys().any(is_new)));
        let to_try = to_try.map(|(name, ..)| name.to_owned()).collect();
        self.tried = doubted;
        (
            self.unreachable.lasting(now_ms, unreachable, LASTING_MS),
            to_try,
        )
    }

    /// Returns those of the daemons that are not heard now which have not been heard for some time.
    pub fn unheard(&mut self, now_ms: u64, nodes: BTreeSet<NodeName>) -> BTreeSet<NodeName> {
        self.unheard.lasting(now_ms, nodes, LASTING_MS)
    }
}
