//! Certificates that identify nodes: one certificate authority per cluster, one certificate per node.
//!
//! A node's certificate contains its name (CN), the cluster's id (O), both as a DNS name
//! `NODE.CLUSTERID.systole`, the node's Raft id (serialNumber), and how often its key was renewed
//! (generationQualifier). Certificates do not expire by themselves: a cluster whose members refuse each
//! other on a forgotten date would be an outage of its own making.
//! A certificate only proves who a node is; the replicated log decides who is a member
//! ([`crate::members`]).
//!
//! ```
//! # let dir = tempfile::tempdir().unwrap();
//! use transport::identity::{Authority, Identity, KeyRequest};
//! let authority = Authority::create("prod", "3f6c1d0a")?;
//! authority.save(dir.path())?;
//! let request = KeyRequest::new("node1")?;
//! let certificate = authority.sign(&request.csr_pem, "node1")?;
//! request.save(dir.path(), &certificate, authority.certificate_pem())?;
//! let identity = Identity::load(dir.path(), "node1", "3f6c1d0a")?;
//! assert_eq!(identity.ca_fingerprint(), authority.fingerprint());
//! # Ok::<(), transport::identity::IdentityError>(())
//! ```

mod renewal;

pub use renewal::Files;
pub(crate) use renewal::Renewable;

use crate::durable::{self, FileError};
use base64::{Engine, prelude::BASE64_STANDARD};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData,
    date_time_ymd,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use sha2::{Digest, Sha256};
use std::{
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};
use x509_parser::{
    oid_registry::{OID_X509_GENERATION_QUALIFIER, OID_X509_SERIALNUMBER},
    prelude::{FromDer, X509Certificate},
};

/// File names in the identity directory.
pub mod files {
    /// Certificate of the cluster's authority.
    pub const CA_CERTIFICATE: &str = "ca.crt";
    /// Key of the authority; by default on every member but a witness.
    pub const CA_KEY: &str = "ca.key";
    /// Exists if the authority's key is meant to be on chosen nodes only.
    pub const CA_KEY_RESTRICTED: &str = "ca.key.restricted";
    /// Certificate of this node.
    pub const NODE_CERTIFICATE: &str = "node.crt";
    /// Key of this node.
    pub const NODE_KEY: &str = "node.key";
    /// Exists once the member with this identity has had a log.
    pub const HAS_LOG: &str = "has-log";
}

/// Why an identity cannot be created or used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A file has the wrong content.
    #[error("{}: {reason}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// What is wrong and what would be right.
        reason: String,
    },
    /// A key or certificate could not be created.
    #[error("cannot create {what}: {source}")]
    Make {
        /// What was to be created.
        what: &'static str,
        /// The error.
        source: rcgen::Error,
    },
    /// A node's certificate request was rejected.
    #[error("certificate request of '{node}': {reason}")]
    Request {
        /// The node.
        node: String,
        /// The reason.
        reason: String,
    },
}

fn make(what: &'static str) -> impl Fn(rcgen::Error) -> IdentityError {
    move |source| IdentityError::Make { what, source }
}

/// X.520's serialNumber, which distinguishes objects of the same name.
const SERIAL_NUMBER: &[u64] = &[2, 5, 4, 5];

/// X.520's generationQualifier.
const GENERATION: &[u64] = &[2, 5, 4, 44];

/// The names in a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Named {
    /// The node's name.
    pub node: String,
    /// The id of its cluster.
    pub cluster_id: String,
    /// Its Raft id; missing in certificates of founders, and in old stored ones.
    pub raft_id: Option<u64>,
    /// SHA-256 of its public key, hexadecimal.
    pub key: String,
    /// How often the node's key had been renewed when this one was certified.
    pub generation: u64,
}

impl Named {
    /// Returns whether the certificate is that of a remote node.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.raft_id.is_some_and(cib::remote::is_id)
    }
}

/// Reads the names in a certificate, which the caller must have verified.
///
/// # Errors
/// A text that says what is missing in it.
pub fn named(certificate: &CertificateDer<'_>) -> Result<Named, String> {
    let (_, parsed) = X509Certificate::from_der(certificate.as_ref())
        .map_err(|e| format!("not an X.509 certificate: {e}"))?;
    let subject = parsed.subject();
    let cn = subject.iter_common_name().next();
    let organization = subject.iter_organization().next();
    let text = |a: Option<&x509_parser::x509::AttributeTypeAndValue<'_>>| {
        a.and_then(|a| a.as_str().ok()).map(str::to_owned)
    };
    let serial = subject.iter_by_oid(&OID_X509_SERIALNUMBER).next();
    let generation = subject.iter_by_oid(&OID_X509_GENERATION_QUALIFIER).next();
    match (text(cn), text(organization)) {
        (Some(node), Some(cluster_id)) => Ok(Named {
            node,
            cluster_id,
            raft_id: text(serial).and_then(|id| id.parse().ok()),
            key: hex(&Sha256::digest(parsed.public_key().raw)),
            generation: text(generation).and_then(|n| n.parse().ok()).unwrap_or(0),
        }),
        _ => Err(
            "certificate does not name a node and cluster: it was not created by Systole"
                .to_owned(),
        ),
    }
}

/// Returns the node on which the authority of the identity in `dir` was created; it has the authority's key.
#[must_use]
pub fn keeper(dir: &Path) -> Option<String> {
    let path = dir.join(files::CA_CERTIFICATE);
    let certificate = certificate_in(&path, &read(&path).ok()?).ok()?;
    let (_, parsed) = X509Certificate::from_der(certificate.as_ref()).ok()?;
    let unit = parsed.subject().iter_organizational_unit().next()?;
    unit.as_str().ok().map(str::to_owned)
}

/// Returns whom the node's certificate names, and the fingerprints of the authorities that the node trusts. No key is read, so
/// any user can ask.
///
/// # Errors
/// A certificate is unusable.
pub fn public_part(dir: &Path) -> Result<(Named, Vec<String>), IdentityError> {
    let (path, ca_path) = (
        dir.join(files::NODE_CERTIFICATE),
        dir.join(files::CA_CERTIFICATE),
    );
    let own =
        named(&certificate_in(&path, &read(&path)?)?).map_err(|reason| unusable(&path, reason))?;
    let trusted = certificates_in(&ca_path, &read(&ca_path)?)?;
    Ok((own, trusted.iter().map(|ca| fingerprint(ca)).collect()))
}

/// Writes `ca.key` durably, readable only by root.
pub(crate) fn save_authority_key(dir: &Path, key_pem: &str) -> Result<(), IdentityError> {
    durable::write(&dir.join(files::CA_KEY), key_pem.as_bytes(), 0o600)?;
    Ok(())
}

/// Returns the SHA-256 of a certificate in hexadecimal.
#[must_use]
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    hex(&Sha256::digest(certificate.as_ref()))
}

/// Makes a key on the curve P-256. The library's default is P-384, with which each handshake of a stranger would cost far more.
///
/// # Errors
/// The system has no random bytes.
pub fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Returns a random id for a new cluster.
#[must_use]
pub fn new_cluster_id() -> String {
    format!("{:016x}", rand::random::<u64>())
}

/// Converts bytes to lower-case hexadecimal.
#[must_use]
pub(crate) fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write;
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// The cluster's certificate authority with its key.
pub struct Authority {
    certificate_pem: String,
    certificate: CertificateDer<'static>,
    key: KeyPair,
    cluster_id: String,
}

impl Authority {
    /// Creates the authority of a new cluster.
    ///
    /// # Errors
    /// The key could not be created.
    pub fn create(cluster_name: &str, cluster_id: &str) -> Result<Self, IdentityError> {
        Self::create_on(cluster_name, cluster_id, "")
    }

    /// Does the same and names in the certificate the node that keeps the key, so that other nodes can
    /// say where to find it (see [`keeper`]).
    ///
    /// # Errors
    /// The key could not be created.
    pub fn create_on(
        cluster_name: &str,
        cluster_id: &str,
        node: &str,
    ) -> Result<Self, IdentityError> {
        let key = new_key().map_err(make("the authority's key"))?;
        let mut params = CertificateParams::default();
        params.distinguished_name = names(&format!("Systole cluster {cluster_name}"), cluster_id);
        if !node.is_empty() {
            let unit = DnType::OrganizationalUnitName;
            params.distinguished_name.push(unit, node);
        }
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        forever(&mut params);
        let certificate = params
            .self_signed(&key)
            .map_err(make("the authority's certificate"))?;
        Ok(Self {
            certificate_pem: certificate.pem(),
            certificate: certificate.der().clone(),
            key,
            cluster_id: cluster_id.to_owned(),
        })
    }

    /// Loads the authority from the identity directory; `None` if this node does not have the key.
    ///
    /// # Errors
    /// The files exist but are unusable.
    pub fn load(dir: &Path) -> Result<Option<Self>, IdentityError> {
        let key_path = dir.join(files::CA_KEY);
        if !key_path.exists() {
            return Ok(None);
        }
        Self::load_key(dir, &key_path).map(Some)
    }

    /// Loads the authority of the identity directory with its key from another file.
    ///
    /// # Errors
    /// The file is unusable, or has the key of another authority.
    pub fn load_key(dir: &Path, key_path: &Path) -> Result<Self, IdentityError> {
        Self::with_key(dir, &read_secret(key_path)?, key_path)
    }

    fn with_key(dir: &Path, key_pem: &str, key_path: &Path) -> Result<Self, IdentityError> {
        let key = KeyPair::from_pem(key_pem)
            .map_err(|e| unusable(key_path, format!("not a key in PEM: {e}")))?;
        let path = dir.join(files::CA_CERTIFICATE);
        let public = hex(&Sha256::digest(key.subject_public_key_info()));
        let mut trusted = certificates_in(&path, &read(&path)?)?.into_iter();
        let own = trusted.find_map(|ca| Some((named(&ca).ok().filter(|n| n.key == public)?, ca)));
        let (named, certificate) = own.ok_or_else(|| {
            let reason = format!("not the key of the CA in {}", path.display());
            unusable(key_path, reason)
        })?;
        Ok(Self {
            certificate_pem: pem("CERTIFICATE", &certificate),
            certificate,
            key,
            cluster_id: named.cluster_id,
        })
    }

    /// Returns its key. Whoever has the key can certify nodes.
    #[must_use]
    pub fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    /// Writes `ca.crt` and `ca.key` durably.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn save(&self, dir: &Path) -> Result<(), IdentityError> {
        durable::create_dir(dir, 0o755)?;
        save_authority_key(dir, &self.key_pem())?;
        let certificate = self.certificate_pem.as_bytes();
        durable::write(&dir.join(files::CA_CERTIFICATE), certificate, 0o644)?;
        Ok(())
    }

    /// Signs a certificate that says that the holder of the request's key is `node`. Nothing but the key is taken
    /// from the request.
    ///
    /// # Errors
    /// The request is invalid, or the node's name is not usable.
    pub fn sign(&self, csr_pem: &str, node: &str) -> Result<String, IdentityError> {
        self.certify(csr_pem, node, &[], (4096, 1, 1))
    }

    /// Does the same for a member with this Raft id.
    ///
    /// # Errors
    /// As [`Self::sign`].
    pub fn sign_member(
        &self,
        csr_pem: &str,
        node: &str,
        raft_id: u64,
    ) -> Result<String, IdentityError> {
        self.sign_renewal(csr_pem, node, raft_id, 0)
    }

    /// Does the same for a member whose key has been renewed `generation` times, including this time.
    ///
    /// # Errors
    /// As [`Self::sign`].
    pub fn sign_renewal(
        &self,
        csr_pem: &str,
        node: &str,
        raft_id: u64,
        generation: u64,
    ) -> Result<String, IdentityError> {
        let numbers = [(SERIAL_NUMBER, raft_id), (GENERATION, generation)];
        self.certify(csr_pem, node, &numbers, (4096, 1, 1))
    }

    pub(crate) fn certify(
        &self,
        csr_pem: &str,
        node: &str,
        numbers: &[(&[u64], u64)],
        (year, month, day): (i32, u8, u8),
    ) -> Result<String, IdentityError> {
        let refuse = |reason: String| IdentityError::Request {
            node: node.to_owned(),
            reason,
        };
        if let Some(reason) = crate::config::bad_name(node) {
            return Err(refuse(reason));
        }
        let request = CertificateSigningRequestParams::from_pem(csr_pem)
            .map_err(|e| refuse(format!("not a valid request in PEM: {e}")))?;
        let dns = format!("{node}.{}.systole", self.cluster_id);
        let mut params =
            CertificateParams::new(vec![dns]).map_err(|e| refuse(format!("name: {e}")))?;
        params.distinguished_name = names(node, &self.cluster_id);
        for (attribute, number) in numbers {
            let attribute = DnType::from_oid(attribute);
            params
                .distinguished_name
                .push(attribute, number.to_string());
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        forever(&mut params);
        params.not_after = date_time_ymd(year, month, day);
        let issuer = Issuer::from_ca_cert_der(&self.certificate, &self.key)
            .map_err(make("the issuer of a certificate"))?;
        let certificate = params
            .signed_by(&request.public_key, &issuer)
            .map_err(make("a node's certificate"))?;
        Ok(certificate.pem())
    }

    /// Returns the SHA-256 of the public key that `node` wants certified, in hexadecimal, if the request is acceptable.
    ///
    /// # Errors
    /// As [`Self::sign`].
    pub fn key_of(&self, csr_pem: &str, node: &str) -> Result<String, IdentityError> {
        let certificate = certificate_in(Path::new("request"), &self.sign(csr_pem, node)?)?;
        let refuse = |reason| IdentityError::Request {
            node: node.to_owned(),
            reason,
        };
        named(&certificate).map(|n| n.key).map_err(refuse)
    }

    /// Returns its certificate.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the SHA-256 of its certificate in hexadecimal.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.certificate)
    }
}

fn names(common_name: &str, organization: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, common_name);
    names.push(DnType::OrganizationName, organization);
    names
}

/// When the certificates of every release begin, as time since the epoch: at the start of 1975.
pub(crate) const VALID_FROM: std::time::Duration = std::time::Duration::from_secs(157_766_400);

/// Makes a certificate valid whatever a node's clock says.
fn forever(params: &mut CertificateParams) {
    params.not_before = date_time_ymd(1970, 1, 1) + VALID_FROM;
    params.not_after = date_time_ymd(4096, 1, 1);
}

/// A new key with the request to certify it.
pub struct KeyRequest {
    /// The request for the authority.
    pub csr_pem: String,
    key_pem: String,
}

impl KeyRequest {
    /// Creates a key for `node`.
    ///
    /// # Errors
    /// The key could not be created.
    pub fn new(node: &str) -> Result<Self, IdentityError> {
        let key = new_key().map_err(make("the node's key"))?;
        let mut params = CertificateParams::default();
        params.distinguished_name = names(node, "");
        let csr = params
            .serialize_request(&key)
            .and_then(|csr| csr.pem())
            .map_err(make("the certificate request"))?;
        Ok(Self {
            csr_pem: csr,
            key_pem: key.serialize_pem(),
        })
    }

    /// Writes `node.key`, `node.crt` and `ca.crt` durably.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn save(&self, dir: &Path, certificate: &str, ca: &str) -> Result<(), IdentityError> {
        durable::create_dir(dir, 0o755)?;
        durable::write(&dir.join(files::NODE_KEY), self.key_pem.as_bytes(), 0o600)?;
        let path = dir.join(files::NODE_CERTIFICATE);
        durable::write(&path, certificate.as_bytes(), 0o644)?;
        durable::write(&dir.join(files::CA_CERTIFICATE), ca.as_bytes(), 0o644)?;
        Ok(())
    }

    /// Combines this key and its certificate into an identity, without files.
    ///
    /// # Errors
    /// One of the parts is invalid.
    pub fn identity(&self, certificate: &str, ca: &str) -> Result<Identity, IdentityError> {
        let place = Path::new("answer");
        Identity::from_parts(
            certificate_in(place, certificate)?,
            keys_in(place, &self.key_pem)?,
            certificates_in(place, ca)?,
            place,
        )
    }
}

/// A node's own certificate and key, and the authority that it trusts.
pub struct Identity {
    pub(crate) named: Named,
    pub(crate) certificate: CertificateDer<'static>,
    pub(crate) key: PrivateKeyDer<'static>,
    /// The authority that signed `certificate`.
    pub(crate) ca: CertificateDer<'static>,
    /// That one, and others while the authority is being replaced.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    /// The directory it was read from, and the version of its files.
    origin: Option<(PathBuf, renewal::Stamp)>,
}

impl Clone for Identity {
    fn clone(&self) -> Self {
        Self {
            named: self.named.clone(),
            certificate: self.certificate.clone(),
            key: self.key.clone_key(),
            ca: self.ca.clone(),
            trusted: self.trusted.clone(),
            origin: self.origin.clone(),
        }
    }
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity")
            .field("named", &self.named)
            .finish_non_exhaustive()
    }
}

impl Identity {
    /// Loads and checks `node.crt`, `node.key` and `ca.crt`; a daemon that cannot authenticate
    /// itself must not start.
    ///
    /// # Errors
    /// The file, what is wrong and what would be right.
    pub fn load(dir: &Path, node: &str, cluster_id: &str) -> Result<Self, IdentityError> {
        let path = dir.join(files::NODE_CERTIFICATE);
        let key_path = dir.join(files::NODE_KEY);
        let ca_path = dir.join(files::CA_CERTIFICATE);
        let stamp = renewal::stamp(dir);
        let mut identity = Self::from_parts(
            certificate_in(&path, &read(&path)?)?,
            keys_in(&key_path, &read_secret(&key_path)?)?,
            certificates_in(&ca_path, &read(&ca_path)?)?,
            &path,
        )
        .map_err(|error| match error {
            IdentityError::Unusable { path, reason } => unusable(
                &path,
                format!("{reason}; if this file, {} or {} is damaged, restore it, or join the cluster again", files::NODE_KEY, files::CA_CERTIFICATE),
            ),
            other => other,
        })?;
        identity.origin = Some((dir.to_owned(), stamp));
        let named = &identity.named;
        if named.node != node || named.cluster_id != cluster_id {
            let reason = format!(
                "is for node '{}' of cluster {}, the configuration is for node '{node}' of cluster {cluster_id}: run `systole \
                 cluster join` to make them match",
                named.node, named.cluster_id
            );
            return Err(unusable(&path, reason));
        }
        Ok(identity)
    }

    /// Finds the key and the authority that belong to the certificate.
    fn from_parts(
        certificate: CertificateDer<'static>,
        keys: Vec<PrivateKeyDer<'static>>,
        trusted: Vec<CertificateDer<'static>>,
        path: &Path,
    ) -> Result<Self, IdentityError> {
        let named = named(&certificate).map_err(|reason| unusable(path, reason))?;
        let mut reason = String::new();
        for (key, ca) in keys
            .iter()
            .flat_map(|k| trusted.iter().map(move |ca| (k, ca)))
        {
            let identity = Self {
                named: named.clone(),
                certificate: certificate.clone(),
                key: key.clone_key(),
                ca: ca.clone(),
                trusted: trusted.clone(),
                origin: None,
            };
            match crate::tls::check(&identity) {
                Ok(()) => return Ok(identity),
                Err(why) => reason = why,
            }
        }
        Err(unusable(path, reason))
    }

    /// Returns whether a renewal of the authority has begun here and not ended.
    #[must_use]
    pub fn is_changing_authority(&self) -> bool {
        self.trusted.len() > 1
    }

    /// Creates an identity that no check would accept, to test refusals.
    #[cfg(test)]
    pub(crate) fn unchecked(request: &KeyRequest, certificate: &str, like: &Self) -> Self {
        let place = Path::new("test");
        Self {
            certificate: certificate_in(place, certificate).unwrap(),
            key: keys_in(place, &request.key_pem).unwrap().remove(0),
            origin: None,
            ..like.clone()
        }
    }

    /// Returns the names in its certificate.
    #[must_use]
    pub fn named(&self) -> &Named {
        &self.named
    }

    /// Returns the SHA-256 of the authority's certificate in hexadecimal.
    #[must_use]
    pub fn ca_fingerprint(&self) -> String {
        fingerprint(&self.ca)
    }
}

fn unusable(path: &Path, reason: String) -> IdentityError {
    IdentityError::Unusable {
        path: path.to_owned(),
        reason,
    }
}

fn read(path: &Path) -> Result<String, IdentityError> {
    cib::store::read_text(path).map_err(|e| FileError::new(path, "read", e).into())
}

fn read_secret(path: &Path) -> Result<String, IdentityError> {
    let metadata = std::fs::metadata(path).map_err(|e| FileError::new(path, "read", e))?;
    let mode = metadata.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        let reason = format!(
            "mode {mode:o} lets other users read the key: run `chmod 600 {}`",
            path.display()
        );
        return Err(unusable(path, reason));
    }
    read(path)
}

fn certificate_in(path: &Path, pem: &str) -> Result<CertificateDer<'static>, IdentityError> {
    CertificateDer::from_pem_slice(pem.as_bytes())
        .map_err(|e| unusable(path, format!("not a certificate in PEM: {e}")))
}

fn certificates_in(path: &Path, pem: &str) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
    all_in(path, pem, "certificate")
}

fn keys_in(path: &Path, pem: &str) -> Result<Vec<PrivateKeyDer<'static>>, IdentityError> {
    all_in(path, pem, "key")
}

/// Returns all objects of one kind in a text: at least one.
fn all_in<T: PemObject>(path: &Path, pem: &str, what: &str) -> Result<Vec<T>, IdentityError> {
    let all =
        T::from_pem_slice(pem.as_bytes()).and_then(|_| T::pem_slice_iter(pem.as_bytes()).collect());
    all.map_err(|e| unusable(path, format!("not a {what} in PEM: {e}")))
}

/// Returns DER as PEM (RFC 7468).
fn pem(label: &str, der: &[u8]) -> String {
    let lines = der
        .chunks(48)
        .map(|line| BASE64_STANDARD.encode(line) + "\n");
    let lines: String = lines.collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Creates an identity for `node`, certified by `authority`.
    pub(crate) fn identity(authority: &Authority, node: &str) -> Identity {
        let request = KeyRequest::new(node).unwrap();
        let certificate = authority.sign(&request.csr_pem, node).unwrap();
        request
            .identity(&certificate, authority.certificate_pem())
            .unwrap()
    }

    pub(crate) fn saved(dir: &Path, authority: &Authority, node: &str) {
        authority.save(dir).unwrap();
        let request = KeyRequest::new(node).unwrap();
        let certificate = authority.sign(&request.csr_pem, node).unwrap();
        let ca = authority.certificate_pem();
        request.save(dir, &certificate, ca).unwrap();
    }

    #[test]
    fn survives_the_disk_and_signs_again() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create("prod", "c1").unwrap();
        saved(dir.path(), &authority, "Node_1.example");
        let again = Authority::load(dir.path()).unwrap().unwrap();
        assert_eq!(again.fingerprint(), authority.fingerprint());
        let named = identity(&again, "n2").named;
        assert_eq!(
            (named.node.as_str(), named.cluster_id.as_str()),
            ("n2", "c1")
        );
        let loaded = Identity::load(dir.path(), "Node_1.example", "c1").unwrap();
        assert_eq!(loaded.ca_fingerprint(), authority.fingerprint());
    }

    #[test]
    fn refuses_what_cannot_authenticate() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create("prod", "c1").unwrap();
        saved(dir.path(), &authority, "n1");
        let refusal = |node: &str, id: &str| {
            let error = Identity::load(dir.path(), node, id).unwrap_err();
            error.to_string()
        };
        let error = refusal("n2", "c1");
        assert!(error.contains("'n1'") && error.contains("'n2'"), "{error}");
        let error = refusal("n1", "c2");
        assert!(error.contains("c1") && error.contains("c2"), "{error}");

        let key = dir.path().join(files::NODE_KEY);
        let mode = |bits| std::fs::set_permissions(&key, PermissionsExt::from_mode(bits)).unwrap();
        mode(0o644);
        assert!(refusal("n1", "c1").contains("chmod 600"));
        mode(0o600);
        std::fs::write(&key, KeyRequest::new("n1").unwrap().key_pem).unwrap();
        assert!(
            refusal("n1", "c1").contains("does not belong"),
            "{}",
            refusal("n1", "c1")
        );
        std::fs::remove_file(&key).unwrap();
        assert!(refusal("n1", "c1").contains("node.key"));
    }

    #[test]
    fn refuses_a_certificate_of_another_authority() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create("prod", "c1").unwrap();
        saved(dir.path(), &authority, "n1");
        let other = Authority::create("prod", "c1").unwrap();
        let ca = dir.path().join(files::CA_CERTIFICATE);
        std::fs::write(ca, other.certificate_pem()).unwrap();
        let error = Identity::load(dir.path(), "n1", "c1").unwrap_err();
        assert!(
            error.to_string().contains("another cluster's CA"),
            "{error}"
        );
    }

    #[test]
    fn takes_nothing_but_the_key_from_a_request() {
        let authority = Authority::create("prod", "c1").unwrap();
        let request = KeyRequest::new("victim").unwrap();
        let certificate = authority.sign(&request.csr_pem, "n2").unwrap();
        let der = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
        let first = named(&der).unwrap();
        assert_eq!((first.node.as_str(), first.raft_id), ("n2", None));
        let again = authority.sign_member(&request.csr_pem, "n2", 7).unwrap();
        let der = CertificateDer::from_pem_slice(again.as_bytes()).unwrap();
        let again = named(&der).unwrap();
        assert_eq!((again.node.as_str(), again.raft_id), ("n2", Some(7)));
        assert_eq!(again.key, first.key, "the same key");
        assert_ne!(again.key, identity(&authority, "n2").named.key);
        let error = authority.sign("nonsense", "n2").err().unwrap();
        assert!(error.to_string().contains("'n2'"), "{error}");
        assert!(authority.sign(&request.csr_pem, "n 2").is_err());
    }
}
