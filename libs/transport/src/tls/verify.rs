//! TLS configurations and certificate checks, with readable reasons for refusals.

use crate::identity::{self, Identity, Named};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName,
    Error, OtherError, RootCertStore, ServerConfig, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    server::{
        NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    version::TLS13,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::{
    fmt, io,
    slice::from_ref,
    sync::{Arc, Mutex, PoisonError},
};

#[expect(deprecated, reason = "ring builds far faster than aws-lc")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn roots(authorities: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    for ca in authorities {
        roots.add(ca.clone())?;
    }
    Ok(Arc::new(roots))
}

/// Checks that a certificate can be trusted as an authority.
pub(crate) fn check_authority(ca: &CertificateDer<'static>) -> Result<(), String> {
    roots(from_ref(ca)).map(drop).map_err(|e| describe(&e))
}

/// Checks that an identity is usable: key and certificate match, and the authority signed the certificate.
pub(crate) fn check(identity: &Identity) -> Result<(), String> {
    client(identity, Expect::Cluster).map_err(|e| describe(&e))?;
    let roots = roots(from_ref(&identity.ca)).map_err(|e| describe(&e))?;
    signed_by(&identity.certificate, &roots, UnixTime::now(), &provider()).map_err(|e| describe(&e))
}

/// Creates a client's configuration; the server must be a node of the same cluster.
pub(super) fn client(
    identity: &Identity,
    expect: Expect,
) -> Result<(ClientConfig, Arc<ServerCheck>), Error> {
    let check = Arc::new(ServerCheck {
        provider: provider(),
        trust: Trust::Authority(roots(&identity.trusted)?),
        cluster_id: Some(identity.named.cluster_id.clone()),
        expect,
        got: Mutex::new(None),
    });
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(check.clone())
        .with_client_auth_cert(
            vec![identity.certificate.clone(), identity.ca.clone()],
            identity.key.clone_key(),
        )?;
    config.resumption = Resumption::disabled();
    Ok((config, check))
}

/// Creates the configuration for a node without an identity: the server's authority must have this fingerprint, and the
/// server this key if one is given.
pub(super) fn pinned_client(fingerprint: &str, key: Option<&str>) -> Result<ClientConfig, Error> {
    let expect = key.map_or(Expect::Cluster, |key| Expect::Key(key.to_owned()));
    Ok(newcomer(Trust::Fingerprint(fingerprint.to_owned()), expect)?.0)
}

/// Creates the configuration for a node that knows no authority, and has the server prove itself by other means.
pub(super) fn unverified_client() -> Result<(ClientConfig, Arc<ServerCheck>), Error> {
    newcomer(Trust::Presented, Expect::Cluster)
}

fn newcomer(trust: Trust, expect: Expect) -> Result<(ClientConfig, Arc<ServerCheck>), Error> {
    let check = Arc::new(ServerCheck {
        provider: provider(),
        trust,
        cluster_id: None,
        expect,
        got: Mutex::new(None),
    });
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(check.clone())
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok((config, check))
}

/// Which certificate a listener requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// A certificate of this cluster.
    Members,
    /// A certificate of this cluster or, while a join token is valid or there is an `authkey`, none: joining nodes present that later.
    Newcomers,
}

/// Creates a listener's configuration.
pub(super) fn server(identity: &Identity, callers: Callers) -> Result<ServerConfig, Error> {
    let builder =
        ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13])?;
    let inner = WebPkiClientVerifier::builder_with_provider(roots(&identity.trusted)?, provider());
    let inner = match callers {
        Callers::Members => inner,
        Callers::Newcomers => inner.allow_unauthenticated(),
    };
    let check = ClientCheck {
        inner: inner.build().map_err(|e| Error::General(e.to_string()))?,
        cluster_id: identity.named.cluster_id.clone(),
    };
    let builder = builder.with_client_cert_verifier(Arc::new(check));
    let mut config = builder.with_single_cert(
        vec![identity.certificate.clone(), identity.ca.clone()],
        identity.key.clone_key(),
    )?;
    // No session resumption: every connection must prove its identity.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// The server that a client expects.
#[derive(Clone, Debug)]
pub(super) enum Expect {
    /// This node.
    Node(String),
    /// The node with this key (SHA-256 of the public key, in hexadecimal).
    Key(String),
    /// Any node of the cluster.
    Cluster,
}

#[derive(Debug)]
enum Trust {
    Authority(Arc<RootCertStore>),
    Fingerprint(String),
    /// The authority that the server presents, whichever it is.
    Presented,
}

/// Checks a server's certificate and remembers the names in it.
pub(super) struct ServerCheck {
    provider: Arc<CryptoProvider>,
    trust: Trust,
    cluster_id: Option<String>,
    expect: Expect,
    got: Mutex<Option<Named>>,
}

impl fmt::Debug for ServerCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerCheck({:?})", self.expect)
    }
}

impl ServerCheck {
    /// Returns the names in the (otherwise valid) certificate.
    pub(super) fn got(&self) -> Option<Named> {
        self.got
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn roots(&self, chain: &[CertificateDer<'_>]) -> Result<Arc<RootCertStore>, Error> {
        let pinned = match &self.trust {
            Trust::Authority(roots) => return Ok(roots.clone()),
            Trust::Fingerprint(wanted) => {
                chain.iter().find(|c| identity::fingerprint(c) == *wanted)
            }
            Trust::Presented => chain.first(),
        };
        let pinned = pinned.ok_or(Error::InvalidCertificate(CertificateError::UnknownIssuer))?;
        roots(&[pinned.clone().into_owned()])
    }

    fn names(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let named = identity::named(certificate).map_err(refusal)?;
        *self.got.lock().unwrap_or_else(PoisonError::into_inner) = Some(named.clone());
        same_cluster(&named, self.cluster_id.as_deref())?;
        match &self.expect {
            Expect::Node(node) if *node != named.node => {
                Err(Error::InvalidCertificate(CertificateError::NotValidForName))
            }
            Expect::Key(key) if *key != named.key => Err(refusal(format!(
                "the '{}' at this address is another node than the one that the token is for",
                named.node
            ))),
            _ => Ok(()),
        }
    }
}

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let roots = self.roots(intermediates)?;
        signed_by(end_entity, &roots, now, &self.provider)?;
        self.names(end_entity)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(
            message,
            cert,
            dss,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            cert,
            dss,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

/// The authority signs nodes directly, so further certificates that a peer sends are never looked at: a few that sign one another
/// would keep the search for a path busy for seconds, on the thread that sends heartbeats.
fn signed_by(
    end_entity: &CertificateDer<'_>,
    roots: &RootCertStore,
    now: UnixTime,
    provider: &CryptoProvider,
) -> Result<(), Error> {
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(end_entity)?,
        roots,
        &[],
        plausible(now),
        provider.signature_verification_algorithms.all,
    )
}

/// A clock that was never set says 1970, which is before any certificate begins. Such a node must still join its cluster.
fn plausible(now: UnixTime) -> UnixTime {
    now.max(UnixTime::since_unix_epoch(identity::VALID_FROM))
}

fn same_cluster(named: &Named, cluster_id: Option<&str>) -> Result<(), Error> {
    match cluster_id {
        Some(ours) if ours != named.cluster_id => Err(refusal(format!(
            "certificate of node '{}' is for cluster {}, this is cluster {ours}",
            named.node, named.cluster_id
        ))),
        _ => Ok(()),
    }
}

/// Checks that a client's certificate is signed by our authority and for our cluster.
#[derive(Debug)]
struct ClientCheck {
    inner: Arc<dyn ClientCertVerifier>,
    cluster_id: String,
}

impl ClientCertVerifier for ClientCheck {
    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // See `signed_by`.
        let verified = self
            .inner
            .verify_client_cert(end_entity, &[], plausible(now))?;
        let named = identity::named(end_entity).map_err(refusal)?;
        same_cluster(&named, Some(&self.cluster_id))?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// Wraps a refusal of ours so that rustls preserves its text.
fn refusal(words: String) -> Error {
    let words: Box<dyn std::error::Error + Send + Sync> = words.into();
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::from(words))))
}

/// Returns why a handshake failed, as text for people.
pub(super) fn reason(error: &io::Error) -> String {
    let inner = error.get_ref().and_then(|e| e.downcast_ref::<Error>());
    match inner {
        Some(tls) => describe(tls),
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            "closed in the middle of the handshake".to_owned()
        }
        None => error.to_string(),
    }
}

/// Returns whether the other side refused because no certificate was presented.
pub(super) fn wants_certificate(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|e| e.downcast_ref::<Error>());
    inner == Some(&Error::AlertReceived(AlertDescription::CertificateRequired))
}

/// Returns whether an I/O error was caused by a TLS error.
pub(super) fn is_tls(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|e| e.is::<Error>())
}

fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(reason) => certificate_words(reason),
        Error::NoCertificatesPresented => "it presented no certificate: not a member".to_owned(),
        Error::InconsistentKeys(_) => "certificate does not belong to the key".to_owned(),
        Error::AlertReceived(alert) => alert_words(*alert),
        Error::InvalidMessage(_) | Error::InappropriateHandshakeMessage { .. } => {
            format!("it does not speak TLS 1.3 like Systole: {error}")
        }
        _ => error.to_string(),
    }
}

fn certificate_words(reason: &CertificateError) -> String {
    match reason {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "certificate signed by another cluster's CA".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "certificate expired (or this node's clock is wrong)".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "certificate not valid yet (or this node's clock is wrong)".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "certificate is for another node".to_owned()
        }
        CertificateError::Other(other) => other.0.to_string(),
        other => format!("certificate refused: {other:?}"),
    }
}

fn alert_words(alert: AlertDescription) -> String {
    let why = match alert {
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "ours is signed by a CA it does not know (it belongs to another cluster)"
        }
        AlertDescription::CertificateExpired => "ours has expired (or its clock is wrong)",
        AlertDescription::CertificateRequired => "it wants a certificate and got none",
        AlertDescription::BadCertificate => "it expected another node than this one",
        AlertDescription::CertificateUnknown | AlertDescription::AccessDenied => {
            "ours is not for its cluster"
        }
        other => return format!("the other side refused the connection (TLS alert {other:?})"),
    };
    format!("the other side refused our certificate: {why}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{Authority, tests::identity};
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    /// If a valid path through another certificate is not found, none is searched for.
    #[test]
    fn no_path_is_built_from_what_a_peer_sends() {
        let authority = Authority::create("prod", "c1").unwrap();
        let own = identity(&authority, "n1");
        let root = KeyPair::from_pem(&authority.key_pem()).unwrap();
        let root = Issuer::from_ca_cert_der(&own.ca, root).unwrap();
        let (key, mut between) = (KeyPair::generate().unwrap(), CertificateParams::default());
        between.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let path = [between.signed_by(&key, &root).unwrap().der().clone()];
        let mut leaf = CertificateParams::default();
        leaf.distinguished_name.push(DnType::CommonName, "n2");
        leaf.distinguished_name.push(DnType::OrganizationName, "c1");
        let leaf = leaf
            .signed_by(&KeyPair::generate().unwrap(), &Issuer::new(between, key))
            .unwrap();

        let inner =
            WebPkiClientVerifier::builder_with_provider(roots(&own.trusted).unwrap(), provider());
        let (inner, now) = (inner.build().unwrap(), UnixTime::now());
        assert!(
            inner.verify_client_cert(leaf.der(), &path, now).is_ok(),
            "the path is valid"
        );
        let of_clients = ClientCheck {
            inner,
            cluster_id: "c1".to_owned(),
        };
        assert!(
            of_clients
                .verify_client_cert(leaf.der(), &path, now)
                .is_err()
        );
        let (_, of_servers) = client(&own, Expect::Cluster).unwrap();
        let name = ServerName::try_from("n2").unwrap();
        assert!(
            of_servers
                .verify_server_cert(leaf.der(), &path, &name, &[], now)
                .is_err()
        );
    }

    #[test]
    fn certificates_are_valid_by_a_clock_that_was_never_set() {
        let own = identity(&Authority::create("prod", "c1").unwrap(), "n1");
        let unset = UnixTime::since_unix_epoch(std::time::Duration::ZERO);
        let inner =
            WebPkiClientVerifier::builder_with_provider(roots(&own.trusted).unwrap(), provider());
        let of_clients = ClientCheck {
            inner: inner.build().unwrap(),
            cluster_id: "c1".to_owned(),
        };
        of_clients
            .verify_client_cert(&own.certificate, &[], unset)
            .unwrap();
        let (_, of_servers) = client(&own, Expect::Cluster).unwrap();
        let name = ServerName::try_from("n1").unwrap();
        of_servers
            .verify_server_cert(&own.certificate, &[], &name, &[], unset)
            .unwrap();
    }
}
