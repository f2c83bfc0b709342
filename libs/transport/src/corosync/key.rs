//! Corosync's `authkey`, and messages that prove knowledge of it.

use proto::join::Sealed;
use ring::hmac;
use serde::{Serialize, de::DeserializeOwned};
use std::{fmt, fs, io::ErrorKind, path::Path};

/// Corosync's own minimum. Whoever answers at a listed address sees a proof, and could guess a short key from it.
const SHORTEST: usize = 128;

/// Returns a key as it is, and as other machines may have it: with one more final newline, or one less. Templates and editors
/// add one. None is shorter than `shortest`.
///
/// Messages are sealed with the key as it is.
#[must_use]
pub fn key_forms(bytes: &[u8], shortest: usize) -> Vec<Vec<u8>> {
    let mut forms = vec![bytes.to_vec()];
    for newline in [b"\n".as_slice(), b"\r\n"] {
        forms.push([bytes, newline].concat());
        forms.extend(bytes.strip_suffix(newline).map(<[u8]>::to_vec));
    }
    forms.retain(|form| form.len() >= shortest);
    forms
}

pub(super) struct Key(Vec<u8>);

/// The key must never reach a log.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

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
        Self(bytes.to_vec())
    }

    fn hmac(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }

    /// Opens a message that was made with any [form](key_forms) of this key. Returns that form too, for the answer.
    pub(super) fn open_in_any_form<T: DeserializeOwned>(
        &self,
        context: &[u8],
        sealed: &Sealed,
    ) -> Option<(Self, T)> {
        let mut forms = key_forms(&self.0, SHORTEST).into_iter().map(Self);
        forms.find_map(|form| form.open(context, sealed).map(|content| (form, content)))
    }

    /// Makes a message that is valid only in this context.
    pub(super) fn seal(&self, context: &[u8], content: &impl Serialize) -> Sealed {
        // The contents are plain strings, which can always be written.
        let body = serde_json::to_vec(content).unwrap_or_default();
        let proof = hmac::sign(&self.hmac(), &signed(context, &body));
        Sealed {
            body,
            proof: proof.as_ref().to_vec(),
        }
    }

    /// Returns the content of a message that was made with this key for this context.
    pub(super) fn open<T: DeserializeOwned>(&self, context: &[u8], sealed: &Sealed) -> Option<T> {
        hmac::verify(&self.hmac(), &signed(context, &sealed.body), &sealed.proof).ok()?;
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

    /// The asker seals and opens with its key as it is.
    #[test]
    fn keys_may_differ_by_a_final_newline_and_by_nothing_else() {
        let key = |end: &str| Key::of(&[&[1; SHORTEST], end.as_bytes()].concat());
        let agree = |asker: &Key, asked: &Key| {
            let opened = asked.open_in_any_form::<String>(b"q", &asker.seal(b"q", &"alpha"));
            opened.is_some_and(|(form, _)| asker.open::<u8>(b"a", &form.seal(b"a", &7)) == Some(7))
        };
        for (one, other, expected) in [
            ("\n", "\n", true),
            ("", "\n", true),
            ("", "\r\n", true),
            ("\n", "\n\n", true),
            ("", " ", false),
            ("", "x\n", false),
            ("x\n", "y\n", false),
        ] {
            assert_eq!(agree(&key(one), &key(other)), expected, "{one:?} {other:?}");
            assert_eq!(agree(&key(other), &key(one)), expected, "{other:?} {one:?}");
        }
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
