//! The invitation by which a member makes a machine a remote node, when both have `/etc/pacemaker/authkey`.
//!
//! The machine sends a random challenge, the member answers with a sealed [`Invitation`], and the machine reports the outcome of its
//! join. Each is one line. The secret of the join token is never sent: both work it out from the key and the sealed line.

use super::Failure;
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::{fmt::Write as _, path::Path};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};
use transport::{corosync::key_forms, join::Token};

/// Whoever answers at a remote node's address sees a proof, and could guess a short key from it.
const SHORTEST_KEY: usize = 64;
const LONGEST_LINE: u64 = 4_096;

/// How a challenge begins.
pub(super) const GREETING: &str = "systole-remote-1 ";
/// The machine's last line if it has joined. Any other says why not.
pub(super) const JOINED: &str = "joined";

/// What a machine needs to join, but for the secret.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Invitation {
    /// The name that it gets.
    pub(super) node: String,
    /// The address of the member at which it joins.
    pub(super) member: String,
    cluster: String,
    authority: String,
    member_key: Option<String>,
    /// Makes the secret a new one, even if a challenge is repeated.
    salt: String,
}

impl Invitation {
    /// Takes everything from a new token. Its secret serves as the salt, so the token itself must never be recorded.
    pub(super) fn new(node: &str, member: String, token: Token) -> Self {
        Self {
            node: node.to_owned(),
            member,
            cluster: token.cluster_name,
            authority: token.fingerprint,
            member_key: token.member_key,
            salt: token.secret,
        }
    }
}

/// The shared key.
pub(super) struct Key(Vec<u8>);

impl Key {
    pub(super) fn read(file: &Path) -> Result<Self, Failure> {
        let bytes = std::fs::read(file)
            .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        if bytes.len() < SHORTEST_KEY {
            return Err(format!(
                "{} has {} bytes, and needs at least {SHORTEST_KEY}",
                file.display(),
                bytes.len()
            )
            .into());
        }
        Ok(Self(bytes))
    }

    fn hmac(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }

    /// Returns something that changes with the key, and does not betray it.
    pub(super) fn digest(&self) -> String {
        self.sign("digest", "", "")
    }

    /// Returns the answer to a challenge, and the token that the cluster has to record for it.
    pub(super) fn seal(
        &self,
        challenge: &str,
        invitation: &Invitation,
    ) -> Result<(String, Token), Failure> {
        let body = serde_json::to_string(invitation)?;
        let line = format!("{} {body}", self.sign("proof", challenge, &body));
        Ok((line, self.token(challenge, &body, invitation)))
    }

    /// Returns what an answer says, if it was sealed with this key for this challenge. The keys may differ by a final newline.
    pub(super) fn open(&self, challenge: &str, line: &str) -> Option<(Invitation, Token)> {
        let mut forms = key_forms(&self.0, SHORTEST_KEY).into_iter().map(Self);
        forms.find_map(|form| form.open_exactly(challenge, line))
    }

    fn open_exactly(&self, challenge: &str, line: &str) -> Option<(Invitation, Token)> {
        let (proof, body) = line.split_once(' ')?;
        // Comparing the signatures of both takes the same time wherever they differ.
        let expected = hmac::sign(&self.hmac(), self.sign("proof", challenge, body).as_bytes());
        hmac::verify(&self.hmac(), proof.as_bytes(), expected.as_ref()).ok()?;
        let invitation = serde_json::from_str(body).ok()?;
        let token = self.token(challenge, body, &invitation);
        Some((invitation, token))
    }

    fn token(&self, challenge: &str, body: &str, invitation: &Invitation) -> Token {
        let token = Token {
            secret: self.sign("secret", challenge, body),
            fingerprint: invitation.authority.clone(),
            cluster_name: invitation.cluster.clone(),
            member_key: invitation.member_key.clone(),
        };
        token.for_remote()
    }

    fn sign(&self, purpose: &str, challenge: &str, body: &str) -> String {
        let tag = hmac::sign(
            &self.hmac(),
            format!("systole remote {purpose}\n{challenge}\n{body}").as_bytes(),
        );
        tag.as_ref().iter().fold(String::new(), |mut text, byte| {
            // Writing to a string never fails.
            let _ = write!(text, "{byte:02x}");
            text
        })
    }
}

/// Reads one line of limited length.
pub(super) async fn read_line(from: &mut (impl AsyncBufRead + Unpin)) -> Result<String, Failure> {
    let mut line = String::new();
    from.take(LONGEST_LINE).read_line(&mut line).await?;
    match line.strip_suffix('\n') {
        Some(line) => Ok(line.to_owned()),
        None => Err("the connection ended without an answer".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> Key {
        Key(vec![byte; 64])
    }

    #[test]
    fn a_final_newline_makes_no_other_key() {
        let invitation =
            Invitation::new("far", "192.0.2.1".to_owned(), Token::generate("ca", "web"));
        let longer = Key([key(1).0, b"\n".to_vec()].concat());
        for (member, machine) in [(&key(1), &longer), (&longer, &key(1))] {
            let (line, token) = member.seal("one", &invitation).unwrap();
            assert_eq!(machine.open("one", &line).unwrap().1.secret, token.secret);
        }
    }

    #[test]
    fn only_the_same_key_and_challenge_open_an_invitation() {
        let invitation =
            Invitation::new("far", "192.0.2.1".to_owned(), Token::generate("ca", "web"));
        let (line, token) = key(1).seal("one", &invitation).unwrap();
        assert!(token.is_for_remote() && !line.contains(&token.secret["remote".len()..]));
        assert_eq!(key(1).open("one", &line), Some((invitation, token)));
        assert_eq!(key(2).open("one", &line), None);
        assert_eq!(key(1).open("two", &line), None);
        assert_eq!(key(1).open("one", &line.replace("far", "near")), None);
    }
}
