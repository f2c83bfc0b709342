//! The template `nfs`: a file server and its addresses.

use super::{Made, Maker, Part};
use std::iter::once;

/// The address comes last: clients wait for a server that does not answer, but not for one that refuses.
pub(super) fn make(maker: &Maker<'_>) -> Made {
    let parts = once(maker.nfs_server()).chain(maker.addresses());
    (vec![maker.group(parts)], Vec::new())
}

impl Maker<'_> {
    fn nfs_server(&self) -> Part {
        if let Some(unit) = &self.wish.unit {
            return Part::unit("server", unit);
        }
        let (file, name) = (self.config_or("/etc/ganesha/ganesha.conf"), self.name);
        Part::new("server", "ocf:heartbeat:anything")
            .with("binfile", "/usr/bin/ganesha.nfsd")
            .with(
                "cmdline_options",
                &format!("-F -f {file} -p /run/ganesha-{name}.pid"),
            )
            .with_all(self.wish)
    }
}
