//! The certificate of the page. It is never the node's identity in the cluster, whose key no visitor should get near.

use super::WebError;
use rustls::ServerConfig;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use std::{error::Error, fs, path::Path, sync::Arc, time::Duration};
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use transport::config::{Config, Web};

/// The file with the certificate that the node has signed itself, and its key.
const OWN: &str = "web.pem";

/// How often the files are checked for a renewed certificate.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The content of the files of the certificate and its key, as far as they can be read.
pub(super) fn files(config: &Config, settings: &Web) -> [Option<Vec<u8>>; 2] {
    let own = config.paths.identity_dir.join(OWN);
    let certificate = settings.certificate.as_ref().unwrap_or(&own);
    [Some(certificate), settings.key.as_ref()].map(|file| fs::read(file?).ok())
}

/// Returns once the [`files`] differ from `seen` and can be used. While only one of them has been replaced, they cannot.
pub(super) async fn renewed(config: &Config, settings: &Web, mut seen: [Option<Vec<u8>>; 2]) {
    loop {
        sleep(CHECK_EVERY).await;
        let now = files(config, settings);
        if now == seen {
            continue;
        }
        seen = now;
        match acceptor(config, settings) {
            Ok(_) => return,
            Err(error) => tracing::warn!("web page: keeping the earlier certificate: {error}"),
        }
    }
}

/// Reads the configured certificate, or the node's own, which is made the first time.
pub(super) fn acceptor(config: &Config, settings: &Web) -> Result<TlsAcceptor, WebError> {
    let own = config.paths.identity_dir.join(OWN);
    let certificate = settings.certificate.as_ref().unwrap_or(&own);
    if settings.certificate.is_none() && !own.exists() {
        sign(config, &own).map_err(about(&own))?;
    }
    let key_file = settings.key.as_ref().unwrap_or(certificate);
    let key = PrivateKeyDer::from_pem_file(key_file).map_err(|e| about(key_file)(e.into()))?;
    let server = server(certificate, key).map_err(about(certificate))?;
    Ok(Arc::new(server).into())
}

fn about(path: &Path) -> impl FnOnce(Box<dyn Error>) -> WebError {
    |error| WebError::Certificate {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}

fn server(certificate: &Path, key: PrivateKeyDer<'static>) -> Result<ServerConfig, Box<dyn Error>> {
    let chain = CertificateDer::pem_file_iter(certificate)?.collect::<Result<_, _>>()?;
    #[expect(deprecated, reason = "ring builds far faster than aws-lc")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(builder.with_no_client_auth().with_single_cert(chain, key)?)
}

fn sign(config: &Config, file: &Path) -> Result<(), Box<dyn Error>> {
    let addresses = config.node.addresses.iter().map(ToString::to_string);
    let names: Vec<String> = addresses.chain([config.node.name.clone()]).collect();
    let key = transport::identity::new_key()?;
    let certificate = rcgen::CertificateParams::new(names)?.self_signed(&key)?;
    let pem = certificate.pem() + &key.serialize_pem();
    Ok(transport::durable::write(file, pem.as_bytes(), 0o600)?)
}
