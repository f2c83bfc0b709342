//! The template `web`: a web server behind its addresses.

use super::{Made, Maker, Part};
use crate::{configuration as config, service::wish::Server};
use std::path::Path;

/// Where Debian, Red Hat and SUSE have Apache's configuration.
const APACHES: [&str; 3] = [
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
    "/etc/apache2/httpd.conf",
];

pub(super) fn make(maker: &Maker<'_>) -> Made {
    let parts = maker
        .addresses()
        .chain(maker.units_or("server", || maker.web_server()));
    if maker.wish.clone {
        return maker.on_every_node(&Vec::from_iter(parts));
    }
    (vec![maker.group(parts)], Vec::new())
}

impl Maker<'_> {
    fn web_server(&self) -> Part {
        let server = match self.wish.server {
            // The agent rejects the URL that it would derive from Debian's configuration.
            Some(Server::Nginx) => Part::new("server", "ocf:heartbeat:nginx")
                .with("configfile", self.config_or("/etc/nginx/nginx.conf"))
                .with("status10url", "http://localhost/"),
            _ => Part::new("server", "ocf:heartbeat:apache")
                .with("configfile", self.config_or(self.usual_apache())),
        };
        server.with_all(self.wish)
    }

    /// The usual file that this node has. Earlier releases always took Debian's, and a service that exists keeps that.
    fn usual_apache(&self) -> &'static str {
        let own = self
            .existing_server()
            .and_then(|it| config::parameter(it, "configfile"));
        let is_meant =
            |file: &&str| own == Some(file) && *file == APACHES[0] || Path::new(file).is_file();
        APACHES.into_iter().find(is_meant).unwrap_or(APACHES[0])
    }
}
