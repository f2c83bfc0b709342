//! What a configuration has to lose if its resources run twice.

use cib::{Element, data::Keeps};
use scheduler::{
    Options, base_name,
    view::{Kind, ResourceIndex, View},
};
use std::collections::BTreeSet;

/// The cluster property with the declaration of `systole fence waive`: the servers without data, each as `ID=AGENT`.
pub const WAIVER: &str = "systole-fencing-waived";

/// Returns the words of that declaration, if there is one.
#[must_use]
pub fn waived(document: &Element) -> Option<BTreeSet<String>> {
    let options = document.child("configuration")?.child("crm_config")?;
    let mut pairs = options.descendants();
    let pair = pairs.find(|it| it.attr("name") == Some(WAIVER))?;
    let words = pair.attr("value")?.split_whitespace();
    Some(words.map(str::to_owned).collect())
}

/// Whether a service has data. One that is stopped counts, because it can be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holding {
    /// It has a primary.
    Promotable,
    /// It is a bundle.
    Bundle,
    /// This agent has data, or is not known to have none.
    Agent(String),
    /// Only the owner knows that of these servers, each as in a declaration and with its agent. There may be none.
    Servers(Vec<(String, String)>),
}

impl Holding {
    /// Judges a resource that is in no other. Returns `None` if it is no longer configured.
    #[must_use]
    pub fn of(view: &View, top: ResourceIndex) -> Option<Self> {
        let service = view.resources.get(top).filter(|it| !it.removed)?;
        let parts = view.primitives(top).into_iter();
        let parts = parts.filter_map(|at| view.resources.get(at));
        let parts = Vec::from_iter(parts.filter(|it| !it.removed && !is_device(&it.agent)));
        let with = |kind| parts.iter().filter(move |it| Keeps::of(&it.agent) == kind);
        Some(if service.kind == Kind::Bundle {
            Self::Bundle
        } else if service.promotable {
            Self::Promotable
        } else if let Some(part) = with(Keeps::Data).next() {
            Self::Agent(part.agent.clone())
        } else {
            let servers = with(Keeps::Unknown).map(|part| {
                // With the agent, another unit under the same id is not covered.
                let agent = part.agent.replace(char::is_whitespace, "_");
                let entry = format!("{}={agent}", base_name(&part.id));
                (entry, part.agent.clone())
            });
            Self::Servers(servers.collect())
        })
    }
}

fn is_device(agent: &str) -> bool {
    agent.starts_with("stonith:")
}

/// What speaks against a takeover without fencing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stakes {
    /// There is a fence device or a watchdog, so fencing is off only for a while.
    pub could_fence: bool,
    /// The services that have data.
    pub with_data: Vec<String>,
    /// The servers of which only the owner knows, and that no declaration covers, each as `ID=AGENT`.
    pub undeclared: BTreeSet<String>,
}

impl Stakes {
    /// The options and the view are those of the document.
    #[must_use]
    pub fn of(document: &Element, options: &Options, view: &View) -> Self {
        let mut all = view.resources.iter();
        let mut stakes = Self {
            could_fence: options.have_watchdog
                || options.watchdog_timeout_ms != 0
                || all.any(|it| !it.removed && is_device(&it.agent)),
            ..Self::default()
        };
        let declared = waived(document).unwrap_or_default();
        for top in &view.top {
            match Holding::of(view, *top).zip(view.resources.get(*top)) {
                None => {}
                Some((Holding::Servers(all), _)) => {
                    let entries = all.into_iter().map(|(entry, _)| entry);
                    let open = entries.filter(|it| !declared.contains(it));
                    stakes.undeclared.extend(open);
                }
                Some((_, service)) => stakes.with_data.push(service.id.clone()),
            }
        }
        stakes
    }

    /// Whether the cluster neither could fence nor is known to have data.
    #[must_use]
    pub fn are_low(&self) -> bool {
        !self.could_fence && self.with_data.is_empty()
    }
}
