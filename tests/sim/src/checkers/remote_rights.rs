//! Checks that a remote node never votes, leads, proposes or fences, and that it gets no log.

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct RemoteRights;

impl Checker for RemoteRights {
    fn name(&self) -> &'static str {
        "remote-rights"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::Oversteps { node, what } => {
                Err(format!("{node} is a remote node, but {what}"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::judge;
    use super::*;

    #[test]
    fn a_remote_node_with_a_vote_is_noticed() {
        let event = ActualEvent::Oversteps {
            node: "x".into(),
            what: "votes".to_owned(),
        };
        assert!(judge(RemoteRights, &[event]).is_err());
    }
}
