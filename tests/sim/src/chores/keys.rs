//! Renews the key of a member in the stages of `systole cluster renew-keys`, which runs on that member.

use crate::{certificates::has_removals, world::World};
use protocol::{member::Keys, request::Request};

/// How long the tool waits for the running members to learn of a stage.
const LEARNS_MS: u64 = 10_000;

impl World<'_> {
    pub(super) fn renew_key(&mut self, node: usize) -> Option<()> {
        let new = format!("key-{}", self.fresh());
        let host = &self.hosts[node];
        let state = host.daemon.as_ref()?.core.replicated();
        let listed = state.members.keys().filter_map(|name| self.index(name));
        let answers = |n: &usize| self.hears(node, *n) && self.accept_each_other(node, *n);
        let running = Vec::from_iter(listed.filter(answers));
        let needs_all = has_removals(state);
        if needs_all && running.len() < state.members.len() {
            return None;
        }
        let (old, generation) = (&host.credentials.key, host.credentials.generation);
        let keys = |key: &String, other: Option<&String>, generation| Keys {
            key: key.clone(),
            other: other.cloned(),
            generation,
        };
        let start = state.keys_of(&host.name)?;
        let announced = keys(old, Some(&new), generation);
        let in_use = keys(&new, Some(old), generation + 1);
        let retired = keys(&new, None, generation + 1);
        self.advance_keys(node, &running, &start, &announced)?;
        let own = &mut self.hosts[node].credentials;
        (own.key, own.generation) = (new, generation + 1);
        // A node that is restored from such an image has to join again (security.md, "Keys").
        for (n, host) in self.hosts.iter_mut().enumerate() {
            host.image.take_if(|_| n == node || needs_all);
        }
        self.advance_keys(node, &running, &announced, &in_use)?;
        self.advance_keys(node, &running, &in_use, &retired)
    }

    /// Commits the next stage, and waits until the members that were running know it.
    fn advance_keys(
        &mut self,
        node: usize,
        running: &[usize],
        from: &Keys,
        to: &Keys,
    ) -> Option<()> {
        let name = self.hosts[node].name.clone();
        let request = Request::ChangeKeys {
            node: name.clone(),
            from: from.clone(),
            to: to.clone(),
        };
        self.call(node, request)?;
        self.until(LEARNS_MS, |world| {
            running.iter().all(|n| {
                let daemon = world.hosts[*n].daemon.as_ref();
                daemon.is_some_and(|d| d.core.replicated().keys_of(&name).as_ref() == Some(to))
            })
        })
    }
}
