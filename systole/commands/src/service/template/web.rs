//! The template `web`: a web server behind its addresses.

use super::{Made, Maker, Part};
use crate::service::wish::Server;

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let parts = maker.addresses().chain([maker.web_server()]);
    if maker.wish.clone {
        return maker.on_every_node(&Vec::from_iter(parts));
    }
    (vec![maker.group(parts)], Vec::new())
}

impl Maker<'_> {
    fn web_server(&self) -> Part {
        let server = match (&self.wish.unit, self.wish.server) {
            (Some(unit), _) => return Part::unit("server", unit),
            // The agent rejects the URL that it would derive from Debian's configuration.
            (_, Some(Server::Nginx)) => Part::new("server", "ocf:heartbeat:nginx")
                .with("configfile", self.config_or("/etc/nginx/nginx.conf"))
                .with("status10url", "http://localhost/"),
            _ => Part::new("server", "ocf:heartbeat:apache")
                .with("configfile", self.config_or("/etc/apache2/apache2.conf")),
        };
        server.with_all(self.wish)
    }
}
