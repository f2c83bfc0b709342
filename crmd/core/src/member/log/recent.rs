//! A limited list of the latest requests, with a value for each.

use protocol::ids::RequestId;
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
};

/// Drops the oldest request when the limit is exceeded.
#[derive(Clone)]
pub(crate) struct Recent<V> {
    limit: usize,
    order: VecDeque<RequestId>,
    known: BTreeMap<RequestId, V>,
}

impl<V> fmt::Debug for Recent<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the last {} requests", self.order.len())
    }
}

impl<V> Recent<V> {
    /// Creates an empty list.
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            order: VecDeque::new(),
            known: BTreeMap::new(),
        }
    }

    /// Adds a request as the latest, or replaces the value of a known one.
    pub(crate) fn note(&mut self, request: &RequestId, value: V) {
        if self.known.insert(request.clone(), value).is_some() {
            return;
        }
        self.order.push_back(request.clone());
        if self.order.len() > self.limit
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }

    /// The value of a request.
    pub(crate) fn get(&self, request: &RequestId) -> Option<&V> {
        self.known.get(request)
    }

    /// All requests, oldest first.
    pub(crate) fn requests(&self) -> impl Iterator<Item = &RequestId> {
        self.order.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(number: u32) -> RequestId {
        RequestId {
            node: "a".into(),
            unique: number.to_string(),
        }
    }

    #[test]
    fn the_oldest_goes_first_and_none_counts_twice() {
        let mut recent = Recent::new(2);
        for number in [1, 2, 2] {
            recent.note(&request(number), number);
        }
        assert_eq!(recent.get(&request(1)), Some(&1));
        recent.note(&request(3), 30);
        assert_eq!(recent.get(&request(1)), None);
        let left: Vec<&str> = recent.requests().map(|r| r.unique.as_str()).collect();
        assert_eq!(left, ["2", "3"]);
    }
}
