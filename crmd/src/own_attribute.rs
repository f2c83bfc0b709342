//! A private attribute in which a part of the daemon tells the status of a problem on this node.

use crate::local_server::Client;
use protocol::{
    ids::NodeName,
    request::{PRIVATE, Request, Response},
};

pub(crate) struct OwnAttribute {
    node: NodeName,
    name: &'static str,
    /// The value that the core has accepted last, which is empty for a deletion. An earlier daemon may have left any value.
    accepted: Option<String>,
}

impl OwnAttribute {
    pub(crate) fn new(node: NodeName, name: &'static str) -> Self {
        let accepted = None;
        Self {
            node,
            name,
            accepted,
        }
    }

    /// Sets or deletes the attribute. Returns whether it is as wanted.
    pub(crate) async fn publish(&mut self, client: &Client, value: Option<&String>) -> bool {
        let wanted = Some(value.cloned().unwrap_or_default());
        if self.accepted != wanted {
            let request = Request::Attribute {
                node: self.node.clone(),
                name: format!("{PRIVATE}{}", self.name),
                value: wanted.clone().filter(|it| !it.is_empty()),
            };
            if let Ok(Response::Refused(_)) | Err(_) = client.calls.call(request, None).await {
                return false;
            }
            self.accepted = wanted;
        }
        true
    }
}
