//! Why a node is fenced. Decisions ask this, never the words that explain it to people.

use crate::ids::RequestId;
use cib::fencing::Purpose;

/// How the origin of a fencing that no person requested begins.
pub const THE_CLUSTER: &str = "the cluster";

/// Why a node is fenced. It is part of the intent's id, which every version stores and hands on unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A person or a program asked for it.
    Request,
    /// The cluster has lost the node.
    Loss,
    /// The cluster hears the node, but a resource failed there or needs it unfenced.
    Resources,
}

impl Cause {
    /// Reads the cause of an intent. The oldest stored ones have it only at the beginning of their origin.
    pub fn of(intent: &str, target: &str, origin: &str) -> Self {
        match (Purpose::of(intent), origin.strip_prefix(THE_CLUSTER)) {
            (Some(Purpose::Loss), _) => Self::Loss,
            (Some(Purpose::Resources), _) => Self::Resources,
            (Some(Purpose::Request), _) | (_, None) => Self::Request,
            (_, Some(reason)) if reason.starts_with(&format!(": {target} is lost")) => Self::Loss,
            (_, Some(_)) => Self::Resources,
        }
    }

    /// Converts this cause of a fencing to the equivalent [`Purpose`], which is sent to the fencing daemon with the fence order.
    pub fn purpose(self) -> Purpose {
        match self {
            Self::Request => Purpose::Request,
            Self::Loss => Purpose::Loss,
            Self::Resources => Purpose::Resources,
        }
    }
}

/// The id of the intent for a request. Every coordinator derives the same id from the same request.
pub fn requested_intent(request: &RequestId) -> String {
    Purpose::Request.id(&format!("{}-{}", request.node, request.unique))
}

/// The id of the intent for a request that a pause has held back.
pub fn held_intent(unique: &str) -> String {
    Purpose::Request.id(&format!("held-{unique}"))
}

/// The id of an intent that the cluster has decided on.
pub fn decided_intent(unique: &str, is_lost: bool) -> String {
    if is_lost {
        Purpose::Loss
    } else {
        Purpose::Resources
    }
    .id(unique)
}

/// The id of the order that switches a node on at the end of the reboot with this id.
pub fn power_on_id_for_reboot(reboot: &str) -> String {
    Purpose::EndOfReboot.id(reboot)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_words_change_the_cause() {
        let misleading = "the cluster: b is lost, said the agent";
        let of = |intent: &str| Cause::of(intent, "b", misleading);
        assert_eq!(of(&decided_intent("a-2-1", false)), Cause::Resources);
        assert_eq!(of(&decided_intent("asked-2-1", true)), Cause::Loss);
        let request = RequestId {
            node: "a".into(),
            unique: "1".into(),
        };
        assert_eq!(of(&requested_intent(&request)), Cause::Request);
    }

    #[test]
    fn intents_of_level_one_keep_their_cause() {
        let of = |origin| Cause::of("a-2-1", "b", origin);
        assert_eq!(of("the cluster: b is lost (silent)"), Cause::Loss);
        let failed = "the cluster: stop of r on b failed: the link to b is lost";
        assert_eq!(of(failed), Cause::Resources);
        assert_eq!(of("operator"), Cause::Request);
    }
}
