//! Checks that the loss of the member that runs a connection neither stops anything on the remote node nor gets it fenced.

use super::{ActualEvent, Checker};
use protocol::ids::NodeName;

/// The remote node whose connection has been lost.
#[derive(Clone, Debug, Default)]
pub(super) struct ConnectionCosts(Option<NodeName>);

impl Checker for ConnectionCosts {
    fn name(&self) -> &'static str {
        "connection-costs"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        let (node, cost) = match event {
            ActualEvent::ConnectionLost(node) => {
                self.0.clone_from(node);
                return Ok(());
            }
            ActualEvent::FencingOrdered(node) | ActualEvent::Down((node, _)) => (node, "its life"),
            ActualEvent::Inactive {
                place, resource, ..
            } => (&place.0, resource.as_str()),
            _ => return Ok(()),
        };
        match self.0.as_ref() == Some(node) {
            true => Err(format!("the loss of its connection costs {node} {cost}")),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    #[test]
    fn only_the_node_without_its_connection_counts() {
        let stopped = ActualEvent::Inactive {
            place: place("x", 1),
            resource: "r".to_owned(),
            form: String::new(),
        };
        for cost in [stopped, ActualEvent::FencingOrdered("x".into())] {
            let after = |node: &str| [ActualEvent::ConnectionLost(Some(node.into())), cost.clone()];
            assert!(judge(ConnectionCosts::default(), &after("x")).is_err());
            assert_eq!(judge(ConnectionCosts::default(), &after("y")), Ok(()));
        }
    }
}
