//! Makes the password with which the copies of a new database log in to each other. The password must never be shown.
//!
//! The configuration gets only a reference, as from `cibsecret`, and every member gets a file that only root can read.

use super::settings::{self, PARAMETERS};
use crate::{configuration as config, inspection::database};
use cib::{Element, secrets::Secret};
use client::{Failure, exit};
use ring::rand::{SecureRandom as _, SystemRandom};

/// MariaDB's replication takes at most 32 characters.
const LENGTH: usize = 30;
/// Servers can be set up to demand each of these classes. None of the characters needs quoting in a shell, in SQL or in an option file.
const CLASSES: [&str; 4] = [
    "ABCDEFGHIJKLMNOPQRSTUVWXYZ",
    "abcdefghijklmnopqrstuvwxyz",
    "0123456789",
    "_.",
];

/// A new password, which no node has yet.
pub(super) struct Password {
    primitive: String,
    parameter: &'static str,
    value: String,
    salt: String,
}

impl Password {
    /// Makes a password if a database in `new` needs one and has none, and puts the reference to it there.
    pub(super) fn add_to(new: &mut Element) -> Result<Option<Self>, Failure> {
        let lacking = new.descendants().find_map(|it| {
            let parameter = database::of_own_agent(&config::agent(it))?.password_parameter()?;
            let id = it
                .id()
                .filter(|_| config::parameter(it, parameter).is_none())?;
            Some((id.to_owned(), parameter))
        });
        let Some((primitive, parameter)) = lacking else {
            return Ok(None);
        };
        let password = Self {
            primitive,
            parameter,
            value: generate()?,
            salt: generate()?,
        };
        let reference = password.sealed().0.reference();
        settings::put(
            new,
            &password.primitive,
            PARAMETERS,
            parameter,
            Some(&reference),
        )?;
        Ok(Some(password))
    }

    /// Returns the additions with a throwaway password, for the checks on nodes that do not have the real one yet.
    pub(super) fn for_checks(&self, new: &Element) -> Result<Element, Failure> {
        Ok(self.replace_reference(new, &generate()?))
    }

    /// Returns the additions with the password itself, for a configuration in a file, which has no nodes to keep a secret.
    pub(super) fn in_plain_text(&self, new: &Element) -> Element {
        self.replace_reference(new, &self.value)
    }

    /// The command that makes a password in plain text a secret.
    pub(super) fn stash_command(&self) -> String {
        format!("cibsecret stash {} {}", self.primitive, self.parameter)
    }

    /// Returns the reference, and the content of its file.
    pub(super) fn sealed(&self) -> (Secret, String) {
        Secret::seal(self.parameter, &self.value, &self.salt)
    }

    /// Returns the additions with this value in the place of the reference.
    fn replace_reference(&self, new: &Element, value: &str) -> Element {
        fn replace(element: &mut Element, reference: &str, value: &str) {
            if element.attr("value") == Some(reference) {
                element.set_attr("value", value);
            }
            element
                .children_mut()
                .for_each(|child| replace(child, reference, value));
        }
        let mut new = new.clone();
        replace(&mut new, &self.sealed().0.reference(), value);
        new
    }
}

fn generate() -> Result<String, Failure> {
    // The alphabet has 64 characters, so each is equally likely.
    let alphabet = CLASSES.concat().into_bytes();
    loop {
        let mut bytes = [0; LENGTH];
        let filled = SystemRandom::new().fill(&mut bytes);
        filled.map_err(|_| {
            Failure::new(
                exit::ERROR,
                "the system gives no random numbers for a password",
            )
        })?;
        let text = String::from_iter(
            bytes.map(|it| char::from(alphabet[usize::from(it) % alphabet.len()])),
        );
        if CLASSES
            .iter()
            .all(|class| text.contains(|it| class.contains(it)))
        {
            return Ok(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_password_is_new_and_has_all_classes_of_characters() {
        let all = BTreeSet::from_iter((0..100).map(|_| generate().unwrap()));
        assert_eq!(all.len(), 100);
        let classes: [fn(char) -> bool; 4] = [
            char::is_uppercase,
            char::is_lowercase,
            char::is_numeric,
            |it| "_.".contains(it),
        ];
        for password in all {
            assert_eq!(password.len(), 30);
            assert!(classes.iter().all(|class| password.contains(class)));
            assert!(
                password
                    .chars()
                    .all(|it| classes.iter().any(|class| class(it)))
            );
        }
    }
}
