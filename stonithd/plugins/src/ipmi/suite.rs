//! The two cipher suites that are built in, and which of them each BMC has accepted last.
//! Sections are those of the IPMI specification, version 2.0.

use super::settings::Settings;
use ring::hmac::{self, HMAC_SHA1_FOR_LEGACY_USE_ONLY, HMAC_SHA256, Key};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A cipher suite (22.15.2). Both encrypt with AES-CBC-128.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suite {
    /// HMAC-SHA1 for the login, and HMAC-SHA1-96 afterwards.
    Three,
    /// HMAC-SHA256 for the login, and HMAC-SHA256-128 afterwards.
    Seventeen,
}

impl Suite {
    /// Returns the suite that a value of `cipher` names, if it is built in.
    pub(super) fn named(cipher: &str) -> Option<Self> {
        match cipher {
            "3" => Some(Self::Three),
            "17" => Some(Self::Seventeen),
            _ => None,
        }
    }

    /// The numbers of its algorithms for authentication, integrity and confidentiality (13.28).
    pub(super) fn algorithms(self) -> [u8; 3] {
        match self {
            Self::Three => [1, 1, 1],
            Self::Seventeen => [3, 4, 1],
        }
    }

    /// Length of a whole signature, in bytes.
    pub(super) fn signature_length(self) -> usize {
        self.key(&[]).algorithm().digest_algorithm().output_len()
    }

    /// Length of an integrity check, which is the beginning of a signature.
    pub(super) fn check_length(self) -> usize {
        match self {
            Self::Three => 12,
            Self::Seventeen => 16,
        }
    }

    /// Signs the parts, one after the other.
    pub(super) fn sign(self, key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
        let signature = hmac::sign(&self.key(key), &parts.concat());
        signature.as_ref().to_vec()
    }

    /// Whether `check` is the beginning of the signature.
    pub(super) fn is_signed(self, check: &[u8], key: &[u8], parts: &[&[u8]]) -> bool {
        // ring compares only whole signatures in constant time, so both beginnings are signed once more.
        let signature = self.sign(key, parts);
        let signed_check = self.sign(key, &[check]);
        let beginning = signature.get(..check.len().max(self.check_length()));
        beginning.is_some_and(|right| hmac::verify(&self.key(key), right, &signed_check).is_ok())
    }

    fn key(self, key: &[u8]) -> Key {
        match self {
            Self::Three => Key::new(HMAC_SHA1_FOR_LEGACY_USE_ONLY, key),
            Self::Seventeen => Key::new(HMAC_SHA256, key),
        }
    }
}

impl fmt::Display for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Three => "3",
            Self::Seventeen => "17",
        })
    }
}

/// The suite that each BMC has accepted last, by its address and port. Clones share their contents.
#[derive(Clone, Debug, Default)]
pub(super) struct Accepted(Arc<Mutex<BTreeMap<(String, u16), Suite>>>);

impl Accepted {
    /// Returns the suites to ask a BMC for, in order: the configured one, or else both.
    pub(super) fn to_try(&self, settings: &Settings, address: &str) -> Vec<Suite> {
        if let Some(cipher) = &settings.cipher {
            return Suite::named(cipher).into_iter().collect();
        }
        match self.all().get(&(address.to_owned(), settings.port)) {
            Some(Suite::Seventeen) => vec![Suite::Seventeen, Suite::Three],
            Some(Suite::Three) | None => vec![Suite::Three, Suite::Seventeen],
        }
    }

    pub(super) fn note(&self, settings: &Settings, address: &str, suite: Suite) {
        self.all()
            .insert((address.to_owned(), settings.port), suite);
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<(String, u16), Suite>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_is_too_short_proves_nothing() {
        for suite in [Suite::Three, Suite::Seventeen] {
            let signature = suite.sign(b"key", &[b"text"]);
            let is_enough = |length| suite.is_signed(&signature[..length], b"key", &[b"text"]);
            assert!(is_enough(suite.signature_length()) && is_enough(suite.check_length()));
            assert!(!is_enough(suite.check_length() - 1) && !is_enough(0));
        }
    }
}
