//! The join token, which a person copies from a member to the new node.

use crate::identity::{Named, hex};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use cib::remote::TOKEN_MARK;
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

const PREFIX: &str = "SYSTOLE1.";

/// Returns the SHA-256 of a token's secret in hexadecimal; the cluster stores nothing else of it. That of a token for a remote
/// node keeps its mark, so the holder cannot use it for anything else.
#[must_use]
pub fn digest(secret: &str) -> String {
    let mark = if secret.starts_with(TOKEN_MARK) {
        TOKEN_MARK
    } else {
        ""
    };
    hex(&Sha256::digest(secret.as_bytes())) + mark
}

/// Returns the short name under which the token with this digest is listed.
#[must_use]
pub fn token_id(digest: &str) -> String {
    digest.chars().take(8).collect()
}

/// A join token. Its text form (`SYSTOLE1.…`) is a secret.
///
/// ```
/// use transport::join::{Token, digest};
/// let token = Token::generate("ab12", "prod");
/// let carried: Token = token.to_string().parse()?;
/// assert_eq!(carried.cluster_name, "prod");
/// assert_eq!(digest(&carried.secret), token.digest());
/// # Ok::<(), transport::join::TokenError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// The secret, which works once.
    pub secret: String,
    /// SHA-256 of the certificate of the cluster's authority, hexadecimal.
    pub fingerprint: String,
    /// Name of the cluster.
    pub cluster_name: String,
    /// SHA-256 of the public key of the only member that may see the token, in hexadecimal. `None`: any node certified by
    /// the authority.
    pub member_key: Option<String>,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token(for {:?})", self.cluster_name)
    }
}

/// Why a text is not a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not a join token: {0}; copy the whole line that `systole cluster token` printed")]
pub struct TokenError(&'static str);

impl Token {
    /// Creates a token with a secret of 256 bits.
    #[must_use]
    pub fn generate(fingerprint: &str, cluster_name: &str) -> Self {
        let secret: [u8; 32] = rand::random();
        Self {
            secret: hex(&secret),
            fingerprint: fingerprint.to_owned(),
            cluster_name: cluster_name.to_owned(),
            member_key: None,
        }
    }

    /// Restricts the token to this member: it is not sent to any other.
    #[must_use]
    pub fn at(self, member: &Named) -> Self {
        Self {
            member_key: Some(member.key.clone()),
            ..self
        }
    }

    /// Makes it a token with which a machine becomes a remote node.
    #[must_use]
    pub fn for_remote(self) -> Self {
        Self {
            secret: format!("{TOKEN_MARK}{}", self.secret),
            ..self
        }
    }

    /// Returns whether it is such a token.
    #[must_use]
    pub fn is_for_remote(&self) -> bool {
        self.secret.starts_with(TOKEN_MARK)
    }

    /// Returns the digest that the cluster stores.
    #[must_use]
    pub fn digest(&self) -> String {
        digest(&self.secret)
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = vec![&*self.secret, &*self.fingerprint, &*self.cluster_name];
        fields.extend(self.member_key.as_deref());
        write!(f, "{PREFIX}{}", BASE64.encode(fields.join("\n")))
    }
}

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let body = text
            .trim()
            .strip_prefix(PREFIX)
            .ok_or(TokenError("it does not begin with SYSTOLE1."))?;
        let bytes = BASE64
            .decode(body)
            .map_err(|_| TokenError("it is damaged or incomplete"))?;
        let fields = String::from_utf8(bytes).map_err(|_| TokenError("it is damaged"))?;
        match *fields.split('\n').collect::<Vec<_>>() {
            [secret, fingerprint, cluster_name, ref member_key @ ..]
                if !secret.is_empty() && member_key.len() < 2 =>
            {
                Ok(Self {
                    secret: secret.to_owned(),
                    fingerprint: fingerprint.to_owned(),
                    cluster_name: cluster_name.to_owned(),
                    member_key: member_key.first().map(|&key| key.to_owned()),
                })
            }
            _ => Err(TokenError("parts of it are missing")),
        }
    }
}
