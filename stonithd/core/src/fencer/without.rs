//! Orders that leave out devices which control another machine, or whose message nobody would read (safety.md, 24 and 40).

use super::Fencer;
use crate::{input::Request, operation::Attempt};
use std::collections::{BTreeMap, VecDeque};

impl Request {
    /// Whether it asks for a whole fencing, and not for the part of one device.
    pub(super) fn is_whole(&self) -> bool {
        self.device.is_empty() || self.device.starts_with('!')
    }
}

impl Fencer {
    /// Returns the levels of a target in which none of these devices takes part. `without`: their ids, each after a `!`.
    /// Other nodes are asked only for a named device: left to choose, they might take one of these.
    pub(super) fn plan_without(&self, target: &str, without: &str) -> VecDeque<Attempt> {
        let mut levels: BTreeMap<u32, Vec<String>> = BTreeMap::new();
        for path in self.fencing_paths(target, 0) {
            levels.entry(path.level).or_default().push(path.device);
        }
        let is_left_out = |id: &String| without.split('!').any(|out| out == id);
        let usable = levels.into_values();
        let usable = usable.filter(|level| !level.iter().any(is_left_out));
        usable.map(Attempt::Level).collect()
    }

    /// Returns why devices of the target were not tried, if they are out of service or the order leaves them out.
    pub(super) fn left_out(&self, request: &Request) -> Vec<String> {
        let known = self.devices();
        let known = known.filter(|d| self.knows(d, &request.target).is_some());
        let why = known.filter_map(|device| {
            let (id, target) = (&device.id, &request.target);
            let leaves_out = request.device.starts_with('!') && request.action().fences();
            if leaves_out && request.device.split('!').any(|out| out == id) {
                return Some(format!(
                    "{id} is not used: its success would not prove that {target} is down (see: systole fence status)"
                ));
            }
            let out = self.out_of_service(device)?;
            Some(format!(
                "{id} is {out}; to use it now: systole fence enable --device {id}"
            ))
        });
        why.collect()
    }
}
