//! Join tokens and the keys of members in the replicated state.

use super::{Replicated, Token};
use crate::entry::Entry;
use protocol::{ids::NodeName, member::Keys, request::TokenView};

/// Number of join tokens remembered.
const TOKENS: usize = 200;

impl Replicated {
    /// The keys of a member, if they are recorded.
    #[must_use]
    pub fn keys_of(&self, node: &str) -> Option<Keys> {
        let (other, generation) = self.renewals.get(node).cloned().unwrap_or_default();
        Some(Keys {
            key: self.keys.get(node)?.clone(),
            other,
            generation,
        })
    }

    pub(crate) fn token_views(&self) -> Vec<TokenView> {
        let views = self.tokens.iter().map(|(digest, token)| TokenView {
            digest: digest.clone(),
            expires_s: token.expires_s,
            used_by: token.used_by.clone(),
        });
        views.collect()
    }

    pub(super) fn apply_credentials(&mut self, entry: &Entry) {
        match entry {
            Entry::TokenMade { digest, expires_s } => self.add_token(digest, *expires_s),
            Entry::TokenUsed {
                digest,
                node,
                key,
                raft_id,
                witness,
            } => {
                self.forget_key(node, digest);
                if *witness {
                    self.witnesses.insert(*raft_id);
                }
                if let Some(token) = self.tokens.get_mut(digest) {
                    token.used_by = Some(node.clone());
                    token.gave = Some((key.clone(), *raft_id));
                }
                if !key.is_empty() {
                    self.keys.insert(node.clone(), key.clone());
                }
            }
            Entry::TokenEnds { digest, at_s: None } => drop(self.tokens.remove(digest)),
            Entry::TokenEnds {
                digest,
                at_s: Some(at_s),
            } => {
                if let Some(token) = self.tokens.get_mut(digest) {
                    token.expires_s = token.expires_s.min(*at_s);
                }
            }
            Entry::KeysChanged { node, from, to } if self.keys_of(node).as_ref() == Some(from) => {
                self.keys.insert(node.clone(), to.key.clone());
                self.renewals
                    .insert(node.clone(), (to.other.clone(), to.generation));
            }
            _ => {}
        }
    }

    /// If there are too many, the token that ends first is forgotten.
    fn add_token(&mut self, digest: &str, expires_s: i64) {
        let token = Token {
            expires_s,
            used_by: None,
            gave: None,
        };
        self.tokens.entry(digest.to_owned()).or_insert(token);
        let first = self.tokens.iter().min_by_key(|(_, token)| token.expires_s);
        if let Some(first) = first.map(|(digest, _)| digest.clone())
            && self.tokens.len() > TOKENS
        {
            self.tokens.remove(&first);
        }
    }

    /// Forgets the keys of a name, and the tokens that it has used, except one: another machine will use it from now on.
    pub(super) fn forget_key(&mut self, node: &NodeName, except_token: &str) {
        self.keys.remove(node);
        self.renewals.remove(node);
        self.tokens
            .retain(|digest, t| t.used_by.as_ref() != Some(node) || digest == except_token);
    }
}
