//! The template `drbd`: a unit and its addresses on the primary of a mirrored disk.

use super::{Made, Maker, PROMOTABLE, Part};
use crate::{
    configuration::{self as config, DRBD_AGENT},
    service::relations::{colocation, order},
};
use cib::{Element, options::clone::CLONE_MAX};

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let group = maker.group(maker.units("server").chain(maker.addresses()));
    (vec![group, maker.mirror()], maker.on_mirror())
}

impl Maker<'_> {
    /// The intervals are those that the agent recommends: the kernel replicates, and needs no monitor to notice a loss.
    fn drbd(&self) -> Part {
        Part {
            intervals: ["20s", "10s"].map(str::to_owned),
            ..Part::new("drbd", DRBD_AGENT).with_any("drbd_resource", self.wish.drbd.as_deref())
        }
    }

    fn mirror(&self) -> Element {
        let drbd = self.drbd();
        let clone = config::element("clone", &self.id("mirror"));
        let clone = clone.with_child(drbd.primitive(&self.id(&drbd.role), true));
        self.marked(clone, &[&PROMOTABLE[..], &[(CLONE_MAX.name, "2")]].concat())
    }

    /// Only DRBD's primary can mount the device.
    fn on_mirror(&self) -> Vec<Element> {
        let mirror = self.id("mirror");
        vec![
            colocation(self.name, &mirror).with_attr("with-rsc-role", "Promoted"),
            order((&mirror, "promote"), (self.name, "start")),
        ]
    }
}
