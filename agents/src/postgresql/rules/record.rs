//! The changes of the record that only PostgreSQL needs.

use super::synchronous;
pub(crate) use crate::record::{Nodes, Record};

impl Record {
    /// The next record, in which a copy that cannot replay up to `due` is not complete. A primary cannot leave the record.
    pub(crate) fn without_short_copy(&self, node: &str, due: u64) -> Self {
        let mut next = self.with_standbys(&self.standbys - &Nodes::from([node.to_owned()]));
        if self.primary == node {
            next.position = self.position.max(due);
        }
        next
    }

    /// The next record, if `me` has ended as the primary with a `synchronous_standby_names` that does not cover its standbys. Somebody
    /// has then let it acknowledge commits without them while no monitor ran.
    pub(crate) fn after_own_end(&self, me: &str, required: &str) -> Option<Self> {
        let was_alone = self.primary == me && !synchronous::covers(required, &self.standbys);
        was_alone.then(|| self.with_standbys(Nodes::new()))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    pub(crate) use crate::record::tests::{nodes, record};

    #[test]
    fn standbys_leave_the_record_of_a_primary_that_was_told_not_to_wait() {
        let alone = record().after_own_end("a", "").unwrap();
        assert!(alone.standbys.is_empty() && alone.supersedes(&record()));
        assert_eq!(record().after_own_end("b", ""), None);
        let as_set = synchronous::setting(&nodes("b c"), false);
        assert_eq!(record().after_own_end("a", &as_set), None);
    }
}
