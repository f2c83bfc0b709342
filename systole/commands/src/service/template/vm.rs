//! The template `vm`: a virtual machine, which may be a guest node.

use super::{Made, Maker, Part};
use cib::options::resource::{ALLOW_MIGRATE, REMOTE_ADDR, REMOTE_NODE};

pub(super) fn make(maker: &Maker<'_>) -> Made {
    (vec![maker.together(&[maker.machine()])], Vec::new())
}

impl Maker<'_> {
    fn machine(&self) -> Part {
        let mut meta = Vec::from_iter(
            self.wish
                .live
                .then(|| (ALLOW_MIGRATE.name, "true".to_owned())),
        );
        let guest = self
            .wish
            .guest
            .iter()
            .flat_map(|guest| guest.splitn(2, '='));
        meta.extend(
            [REMOTE_NODE.name, REMOTE_ADDR.name]
                .into_iter()
                .zip(guest.map(str::to_owned)),
        );
        let machine = Part {
            meta,
            ..Part::new("machine", "ocf:heartbeat:VirtualDomain")
        };
        machine
            .with_any("config", self.wish.config.as_deref())
            .with("hypervisor", "qemu:///system")
            .with_any("migration_transport", self.wish.live.then_some("ssh"))
            .with_all(self.wish)
    }
}
