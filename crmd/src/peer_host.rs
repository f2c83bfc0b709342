//! What the services for other nodes know of this one.

use crate::{local_server::Client, machine::Work, sides::Sides};
use proto::peer::Hello;
use transport::config::Paths;

/// What this node needs to answer a greeting, a call, or a remote node that reads.
#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) hello: Hello,
    pub(crate) paths: Paths,
    pub(crate) work: Work,
    /// What remote nodes read.
    pub(crate) client: Client,
    pub(crate) sides: Sides,
}
