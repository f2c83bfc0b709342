//! What the configured fence devices do. Which one serves which node is stonithd's business.

use crate::{confirmation::Confirmation, fencing::Grade};
use cib::{
    Element, dates,
    fencing::{Kind, Mode},
    options::{OUT_OF_SERVICE_UNTIL, fencing::HOST_LIST},
    secrets,
};
use std::collections::BTreeMap;

/// The fence devices in the configuration.
#[derive(Clone, Debug, Default)]
pub struct Devices {
    by_id: BTreeMap<String, Device>,
    /// Changes whenever a device or a level is added, removed or changed.
    pub setup: String,
    /// The same, but a password or key is no change.
    pub setup_without_secrets: String,
}

#[derive(Clone, Debug)]
struct Device {
    setup: String,
    setup_without_secrets: String,
    kind: Kind,
    mode: Mode,
    parameters: BTreeMap<String, String>,
    provides_unfencing: bool,
    cuts_storage: bool,
    out_until_s: Option<i64>,
}

impl Devices {
    /// Reads them from a configuration.
    pub fn of(cib: &Element) -> Self {
        let resources = cib.child("configuration");
        let resources = resources.and_then(|c| c.child("resources"));
        let all = || resources.into_iter().flat_map(Element::descendants);
        let is_stonith = |e: &Element| e.attr("class") == Some("stonith");
        let templates = all().filter(|e| e.name() == "template" && is_stonith(e));
        let templates: BTreeMap<_, _> = templates.filter_map(|t| Some((t.id()?, t))).collect();
        let devices = all().filter(|e| e.name() == "primitive").filter_map(|own| {
            let template = own.attr("template").and_then(|id| templates.get(id));
            let parts: Vec<&Element> = template.copied().into_iter().chain([own]).collect();
            let id = own.id().filter(|_| parts.iter().any(|e| is_stonith(e)))?;
            Some((id.to_owned(), Device::of(&parts)))
        });
        let by_id: BTreeMap<String, Device> = devices.collect();
        let levels = cib.child("configuration");
        let levels = levels.and_then(|c| c.child("fencing-topology"));
        let levels = levels.into_iter().flat_map(Element::children);
        let levels: Vec<(&str, &str)> = levels.flat_map(Element::attrs).collect();
        let of_all = |setup: fn(&Device) -> &str| {
            let devices = by_id.iter().map(|(id, d)| (&**id, setup(d)));
            digest(devices.chain(levels.iter().copied()))
        };
        Self {
            setup: of_all(|d| &d.setup),
            setup_without_secrets: of_all(|d| &d.setup_without_secrets),
            by_id,
        }
    }

    /// The ids of all devices.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.by_id.keys().map(String::as_str)
    }

    /// Whether all devices of a level are in the configuration.
    pub fn are_configured(&self, level: &str) -> bool {
        ids_in(level).all(|id| self.by_id.contains_key(id))
    }

    /// Changes whenever the type or the parameters of this device change. Empty if it is not configured.
    pub fn setup_of(&self, id: &str) -> &str {
        self.by_id.get(id).map_or("", |d| &d.setup)
    }

    /// What a device does. One that was registered by hand is taken to switch power.
    pub fn kind_of(&self, id: &str) -> Kind {
        self.by_id.get(id).map_or(Kind::Power, |d| d.kind)
    }

    /// Whether a device of this level is left to its agent. Its "off" may mean "I do not have that machine", so it is neither a
    /// proof nor a lie. The fencing daemon never asks such a device for us if it was registered by hand.
    pub fn is_delegated(&self, level: &str) -> bool {
        ids_in(level).any(|id| {
            self.by_id
                .get(id)
                .is_some_and(|d| d.mode == Mode::Delegated)
        })
    }

    /// Whether a reboot through this level switches off and on in two steps. A single delegated device gets one order for both.
    pub fn switch_on_apart(&self, level: &str) -> bool {
        let supplies = Vec::from_iter(self.among(level, Kind::Power));
        supplies.len() > 1 || supplies.iter().any(|id| !self.is_delegated(id))
    }

    /// Whether a device has no host list, or one that names a node.
    pub fn may_serve(&self, id: &str, node: &str) -> bool {
        let list = self
            .by_id
            .get(id)
            .and_then(|d| HOST_LIST.text(&d.parameters));
        list.is_none_or(|list| {
            list.split([' ', ',', ';'])
                .any(|name| name.eq_ignore_ascii_case(node))
        })
    }

    /// Whether any device may be for a node.
    pub fn any_may_serve(&self, node: &str) -> bool {
        self.ids().any(|id| self.may_serve(id, node))
    }

    /// Whether there are devices, but none of a kind that is asked about a node.
    pub fn are_never_asked(&self) -> bool {
        !self.by_id.is_empty() && !self.any_is(Kind::Power) && !self.any_is(Kind::Access)
    }

    /// Whether any device is of this kind.
    pub fn any_is(&self, kind: Kind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    /// The ids and parameters of the devices of a kind.
    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        let all = self.by_id.iter().filter(move |(_, d)| d.kind == kind);
        all.map(|(id, d)| (id.as_str(), &d.parameters))
    }

    /// The devices of a kind in a level that has acted or answered.
    pub fn among<'a>(&self, level: &'a str, kind: Kind) -> impl Iterator<Item = &'a str> {
        ids_in(level).filter(move |id| self.kind_of(id) == kind)
    }

    /// Whether a level has verified that a node has lost its access, and has left it running.
    pub fn has_cut_off(&self, level: &str, grade: Grade) -> bool {
        grade == Grade::VerifiedOff && self.guard_only_access(level)
    }

    /// Whether a successful fencing by this level keeps the node from writing to shared disks (safety.md, 50). A node without a network
    /// still writes.
    pub fn has_ended_writes(&self, level: &str, proven: Option<Confirmation>) -> bool {
        let runs_on = proven == Some(Confirmation::CutOff) || self.guard_only_access(level);
        let cuts_storage = |id| self.by_id.get(id).is_some_and(|d| d.cuts_storage);
        !runs_on || ids_in(level).any(cuts_storage)
    }

    /// Whether a level acts on a node's access, and leaves the machine alone.
    pub(crate) fn guard_only_access(&self, level: &str) -> bool {
        let has = |kind| self.among(level, kind).next().is_some();
        has(Kind::Access) && !has(Kind::Power) && !has(Kind::Message)
    }

    /// Whether a level guards only access, gives it back by unfencing, and can be believed about both.
    pub fn verify_access(&self, level: &str) -> bool {
        let unfences = |id| self.by_id.get(id).is_some_and(|d| d.provides_unfencing);
        ids_in(level).any(unfences) && self.guard_only_access(level) && !self.is_delegated(level)
    }

    /// Whether a device of this level is told to reboot a machine in one step.
    pub fn cycle(&self, level: &str) -> bool {
        let mut devices = ids_in(level).filter_map(|id| self.by_id.get(id));
        devices.any(|d| {
            d.parameters
                .get("method")
                .is_some_and(|method| method.eq_ignore_ascii_case("cycle"))
        })
    }

    /// Whether the scheduler has every node unfenced before it starts anything there.
    pub fn provide_unfencing(&self) -> bool {
        self.by_id.values().any(|d| d.provides_unfencing)
    }

    /// The devices that are out of service, with the seconds until they are used again.
    pub fn resting(&self, now_s: i64) -> impl Iterator<Item = (&str, u64)> {
        self.by_id.iter().filter_map(move |(id, device)| {
            let left_s = u64::try_from(device.out_until_s?.saturating_sub(now_s)).ok()?;
            (left_s > 0).then_some((&**id, left_s))
        })
    }
}

impl Device {
    /// `parts`: its template, if it has one, and its primitive.
    fn of(parts: &[&Element]) -> Self {
        let pairs = |set: &'static str| {
            let sets = parts.iter().flat_map(move |e| e.children_named(set));
            let pairs = sets.flat_map(Element::children);
            pairs.filter_map(|pair| {
                Some((
                    pair.attr("name")?.to_owned(),
                    pair.attr("value")?.to_owned(),
                ))
            })
        };
        let meta: BTreeMap<String, String> = pairs("meta_attributes").collect();
        let kind = parts.iter().find_map(|e| e.attr("type"));
        let kind = kind.unwrap_or_default();
        let parameters: BTreeMap<String, String> = pairs("instance_attributes").collect();
        let until = meta.get(OUT_OF_SERVICE_UNTIL);
        let all = parameters.iter().map(|(name, value)| (&**name, &**value));
        let all = all.chain([("", kind)]);
        Self {
            setup: digest(all.clone()),
            setup_without_secrets: digest(all.filter(|(name, _)| !secrets::is_sensitive(name))),
            kind: Kind::of(kind, &parameters, &meta),
            mode: Mode::of(kind, &parameters, &meta),
            provides_unfencing: meta.get("provides").is_some_and(|what| what == "unfencing"),
            cuts_storage: crate::lockspaces::cuts_storage(kind),
            parameters,
            out_until_s: until.and_then(|until| dates::parse_moment(until, 0)),
        }
    }
}

/// The ids in the name of a level that has acted or answered, such as `pdu1 and pdu2`.
pub fn ids_in(level: &str) -> impl Iterator<Item = &str> {
    let words = level.split([' ', ',', '+']);
    words.filter(|word| !word.is_empty() && *word != "and")
}

fn digest<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let all = pairs.fold(Element::new("setup"), |all, (name, value)| {
        let pair = Element::new("pair").with_attr("name", name);
        all.with_child(pair.with_attr("value", value))
    });
    cib::digest::sha256(&all)
}
