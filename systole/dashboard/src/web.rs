//! The web page, served by processes of its own so that no visitor can delay a heartbeat.
//!
//! One has no rights and reads the requests (`front`); the other checks passwords and keeps the sessions (`keeper`). Neither reads
//! anything of the cluster itself. For each page, a command is run as the user who has logged in, so the daemon applies that
//! user's access control lists, and the history has their name.

mod accounts;
mod actions;
mod calls;
mod certificate;
mod front;
mod keeper;
mod listen;
mod pages;
mod plots;
mod proposals;
mod routes;
mod sessions;

pub use front::face_visitors;
pub use pages::printable;

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{net::TcpListener, time::sleep};
use transport::config::{Config, Web};

/// The pause before the process that faces visitors is started again.
const AGAIN: Duration = Duration::from_secs(2);

/// Why the page cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum WebError {
    /// The certificate or its key is unusable.
    #[error("cannot use {}: {reason}", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The address is in use, or not this node's.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The kernel's answer.
        source: io::Error,
    },
}

/// What all requests share.
#[derive(Debug)]
struct Site {
    cluster: String,
    node: String,
    limit: Duration,
    keeper: calls::Channel,
}

/// Serves the page for ever. It starts this executable as `web --front`, which has to call [`face_visitors`].
///
/// # Errors
/// It cannot begin to.
pub async fn serve(config: &Config, settings: &Web, config_file: &Path) -> Result<(), WebError> {
    certificate::acceptor(config, settings)?;
    let address = settings.listen;
    let listener = TcpListener::bind(address)
        .await
        .and_then(TcpListener::into_std);
    let listener = listener.map_err(|source| WebError::Listen { address, source })?;
    let keeper = keeper::Keeper::new(settings, config_file);
    tracing::info!("serving the web page at https://{address}/");
    loop {
        let files = certificate::files(config, settings);
        // The process has given up the right to read a new key, so it is replaced. The sessions and the socket stay here.
        let ended = tokio::select! {
            ended = front::run(&listener, &keeper, config_file) => ended,
            () = certificate::renewed(config, settings, files) => {
                tracing::info!("web page: serving a renewed certificate");
                continue;
            }
        };
        let how = ended.map_or_else(|error| error.to_string(), |status| status.to_string());
        tracing::error!(
            "web page: the process that reads requests has ended ({how}); restarting it"
        );
        sleep(AGAIN).await;
    }
}
