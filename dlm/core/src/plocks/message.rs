//! What a node and an arbiter tell each other. Daemons of different releases exchange this during an upgrade.

use super::{
    Rival,
    lock::{Key, Owner},
};
use protocol::lockspaces::Epoch;
use serde::{Deserialize, Serialize};

/// Names one report of a node, and everything that follows from it. A later report has a higher token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Token {
    pub(super) epoch: Epoch,
    pub(super) number: u64,
}

/// One message about the locks of one lockspace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub(super) space: u32,
    pub(super) token: Token,
    pub(super) content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    /// Everything that the node holds and asks for.
    Report(Vec<(Key, Owner)>),
    /// The same for one owner and file.
    Owner(Key, Owner),
    /// The answer to the request with this number: nothing stands in its way, or this lock does.
    Answer(Key, u64, Option<Rival>),
}
