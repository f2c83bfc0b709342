//! The template `nfs`: a file server and its addresses.

use super::{Made, Maker, Part};

/// The address comes last: clients wait for a server that does not answer, but not for one that refuses.
pub(super) fn make(maker: &Maker<'_>) -> Made {
    let servers = maker.units_or("server", || maker.nfs_server());
    let parts = servers.into_iter().chain(maker.addresses());
    (vec![maker.group(parts)], Vec::new())
}

impl Maker<'_> {
    fn nfs_server(&self) -> Part {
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
