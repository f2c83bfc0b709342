//! The resource histories of one node. It owns them and what is derived from them, so that one result reads one history.

use crate::{
    history,
    invariant::{Checked, ensure},
};
use cib::Element;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::OnceLock,
};

/// `<lrm_resource>` elements, by resource. They can be read like a map.
#[derive(Clone, Debug, Default)]
pub(crate) struct Histories {
    all: BTreeMap<String, Element>,
    running: BTreeSet<String>,
    /// The resources with an operation in progress.
    pending: BTreeSet<String>,
    /// How often a history was removed.
    removals: u64,
    /// All documents share this until a history changes.
    element: OnceLock<Element>,
}

impl Histories {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let pending = self.all.iter().filter(|(_, h)| history::is_pending(h));
        let holds = pending.map(|(name, _)| name).eq(&self.pending);
        ensure(holds, "exactly the operations in progress are indexed")?;
        let holds = self.running().all(|name| self.all.contains_key(name));
        ensure(holds, "a running resource has a history")
    }

    pub(crate) fn insert(&mut self, name: String, history: Element) {
        let indexes = [
            (&mut self.running, scheduler::history::is_running(&history)),
            (&mut self.pending, history::is_pending(&history)),
        ];
        for (index, belongs) in indexes {
            match belongs {
                true => index.insert(name.clone()),
                false => index.remove(&name),
            };
        }
        self.all.insert(name, history);
        self.element.take();
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.running.remove(name);
        self.pending.remove(name);
        self.removals += u64::from(self.all.remove(name).is_some());
        self.element.take();
    }

    /// The resources that may be running.
    pub(crate) fn running(&self) -> impl Iterator<Item = &str> {
        self.running.iter().map(String::as_str)
    }

    /// The histories with an operation in progress.
    pub(crate) fn pending(&self) -> impl Iterator<Item = (&String, &Element)> {
        self.pending
            .iter()
            .filter_map(|name| self.all.get_key_value(name))
    }

    /// A number that changes whenever a history is removed.
    pub(crate) fn removals(&self) -> u64 {
        self.removals
    }

    /// Returns them as `<lrm_resources>`.
    pub(crate) fn element(&self) -> Element {
        let make = || {
            let mut element = Element::new("lrm_resources");
            let all = self.all.values().map(|history| history.clone().into());
            element.nodes_mut().extend(all);
            element
        };
        self.element.get_or_init(make).clone()
    }
}

impl Deref for Histories {
    type Target = BTreeMap<String, Element>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl FromIterator<(String, Element)> for Histories {
    fn from_iter<I: IntoIterator<Item = (String, Element)>>(all: I) -> Self {
        let mut histories = Self::default();
        for (name, history) in all {
            histories.insert(name, history);
        }
        histories
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_derived_follows_every_change() {
        let mut histories = Histories::default();
        let derived = |all: &Histories| {
            assert!(all.element().children().eq(all.values()));
            (all.running().count(), all.pending().count(), all.removals())
        };
        for (operation, status, expected) in [
            ("start", 0, (1, 0, 0)),
            ("stop", -1, (1, 1, 0)),
            ("stop", 0, (0, 0, 0)),
            ("start", -1, (1, 1, 0)),
        ] {
            let rc = if status == 0 { 0 } else { 193 };
            let xml = format!(
                r#"<lrm_resource id="r"><lrm_rsc_op id="r_last_0" operation="{operation}" interval="0" call-id="5"
                rc-code="{rc}" op-status="{status}" transition-key="1:1:0:x"/></lrm_resource>"#
            );
            histories.insert("r".into(), Element::parse(&xml).unwrap());
            assert_eq!(derived(&histories), expected, "{operation} {status}");
        }
        histories.remove("r");
        assert_eq!(derived(&histories), (0, 0, 1));
    }
}
