//! Corosync's `authkey`, and messages that prove knowledge of it.

use proto::join::Sealed;
use ring::hmac;
use serde::{Serialize, de::DeserializeOwned};
use std::{fs, io::ErrorKind, path::Path};

/// Corosync's own minimum. Whoever answers at a listed address sees a proof, and could guess a short key from it.
const SHORTEST: usize = 128;

#[derive(Debug)]
pub(super) struct Key(hmac::Key);

impl Key {
    pub(super) fn read(file: &Path) -> Result<Self, String> {
        let remedy = "copy it from another node, or create it for all nodes with corosync-keygen";
        let reason = match fs::read(file) {
            Ok(bytes) if bytes.len() >= SHORTEST => return Ok(Self::of(&bytes)),
            Ok(bytes) => format!(
                "the key has {} bytes, and needs at least {SHORTEST}: {remedy}",
                bytes.len()
            ),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                format!(
                    "no such file, and without a key no cluster forms from corosync.conf: {remedy}"
                )
            }
            Err(error) => error.to_string(),
        };
        Err(format!("{}: {reason}", file.display()))
    }

    fn of(bytes: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, bytes))
    }

    /// Makes a message that is valid only in this context.
    pub(super) fn seal(&self, context: &[u8], content: &impl Serialize) -> Sealed {
        // The contents are plain strings, which can always be written.
        let body = serde_json::to_vec(content).unwrap_or_default();
        let proof = hmac::sign(&self.0, &signed(context, &body));
        Sealed {
            body,
            proof: proof.as_ref().to_vec(),
        }
    }

    /// Returns the content of a message that was made with this key for this context.
    pub(super) fn open<T: DeserializeOwned>(&self, context: &[u8], sealed: &Sealed) -> Option<T> {
        hmac::verify(&self.0, &signed(context, &sealed.body), &sealed.proof).ok()?;
        serde_json::from_slice(&sealed.body).ok()
    }
}

fn signed(context: &[u8], body: &[u8]) -> Vec<u8> {
    let length = (context.len() as u64).to_be_bytes();
    [b"systole formation 1".as_slice(), &length, context, body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_opens_only_with_its_key_in_its_context() {
        let (key, other) = (Key::of(&[1; 128]), Key::of(&[2; 128]));
        let mut sealed = key.seal(b"here", &"alpha");
        assert_eq!(key.open(b"here", &sealed), Some("alpha".to_owned()));
        assert_eq!(other.open::<String>(b"here", &sealed), None);
        assert_eq!(key.open::<String>(b"there", &sealed), None);
        sealed.body = b"\"beta\"".into();
        assert_eq!(key.open::<String>(b"here", &sealed), None);
    }

    #[test]
    fn a_missing_or_short_key_is_refused_with_the_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("authkey");
        assert!(Key::read(&file).unwrap_err().contains("corosync-keygen"));
        fs::write(&file, "secret").unwrap();
        assert!(Key::read(&file).unwrap_err().contains("has 6 bytes"));
        fs::write(&file, [0; SHORTEST]).unwrap();
        assert!(Key::read(&file).is_ok());
    }
}
