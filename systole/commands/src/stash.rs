//! Keeps the secrets that a command is given out of the configuration. The configuration gets a reference, as from `cibsecret`, and every
//! member gets a file that only root can read.
//!
//! A value that does not change must keep its form, because another form would restart its resource.

use crate::report::Report;
use cib::{Element, secrets::Secret};
use client::{
    Failure, exit,
    fencing::Fencing,
    source::{Source, of_daemon},
};
use diagnosis::passwords::{self, Parameter};
use proto::fencing::KeepRequest;
use protocol::level::Level;
use ring::rand::{SecureRandom as _, SystemRandom};
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The secrets of one command.
#[derive(Clone, Default)]
pub(crate) struct Stash {
    /// This node's folder of secrets. It is `None` for a configuration in a file, and for a user who may not store secrets.
    dir: Option<PathBuf>,
    /// Whether all nodes understand a reference in an alert.
    takes_alerts: bool,
    /// The contents of the files that the nodes must get before the change is made.
    new: BTreeMap<Secret, String>,
}

impl Stash {
    pub(crate) fn of(source: &mut Source) -> Self {
        let Ok(daemon) = source.live() else {
            return Self::default();
        };
        let (dir, user) = (daemon.config().paths.secrets_dir(), nix::unistd::geteuid());
        let is_own = |it: &Path| it.metadata().is_ok_and(|it| it.uid() == user.as_raw());
        let level = daemon.view().ok().and_then(|it| it.feature_level);
        Self {
            takes_alerts: level >= Some(Level::SECRETS_OF_ALERTS.number()),
            dir: (user.is_root() || dir.parent().is_some_and(is_own)).then_some(dir),
            new: BTreeMap::new(),
        }
    }

    /// Returns a document with the values in place of those references that this user can open.
    pub(crate) fn revealed(&self, document: &Element) -> Element {
        let all = passwords::parameters(document).into_iter();
        let values = all.filter_map(|it| Some((it.id.to_owned(), self.open(&it)?)));
        let mut revealed = document.clone();
        set_values(&mut revealed, &values.collect());
        revealed
    }

    /// Puts references in place of the secrets that `after` has, and `before` does not have in clear text. A parameter that has been secret
    /// stays so, whatever it is called. The parameters that `is_meant` rejects are left alone.
    ///
    /// # Errors
    /// The system gives no random numbers.
    pub(crate) fn seal(
        &mut self,
        before: &Element,
        after: &mut Element,
        is_meant: impl Fn(&Parameter<'_>) -> bool,
    ) -> Result<(), Failure> {
        let (earlier, mut references) = (Earlier::of(before), BTreeMap::new());
        let all = passwords::parameters(after).into_iter();
        for new in all.filter(|it| !it.is_stashed() && is_meant(it)) {
            let old = earlier.like(&new);
            let opens_alike = |it: &&Parameter<'_>| self.open(it).as_deref() == Some(new.value);
            let same_pair = old.iter().filter(|it| it.id == new.id);
            let reference = match same_pair.chain(old).find(opens_alike) {
                _ if old.iter().any(|it| it.value == new.value) => continue,
                Some(same) => same.value.to_owned(),
                None if self.can_keep(&new) && earlier.is_secret(&new) => self.add(&new)?,
                None => continue,
            };
            references.insert(new.id.to_owned(), reference);
        }
        set_values(after, &references);
        Ok(())
    }

    /// Says which secrets a change writes in clear text all the same.
    pub(crate) fn tell_of_the_rest(&self, before: &Element, after: &Element, report: &Report) {
        let earlier = Earlier::of(before);
        for new in passwords::in_clear(after) {
            if earlier.like(&new).iter().all(|it| it.value != new.value) && !self.can_keep(&new) {
                let when = match self.dir {
                    Some(_) => format!("at feature level {}", Level::SECRETS_OF_ALERTS.number()),
                    None => "as root in the cluster".to_owned(),
                };
                report.line(&format!(
                    "'{}' of {} is written in clear text. To keep it out of the configuration, run this {when}: {}",
                    new.name,
                    new.owner_id(),
                    new.stash_command()
                ));
            }
        }
    }

    /// Adds a secret whose reference the command has written itself.
    pub(crate) fn insert(&mut self, (secret, content): (Secret, String)) {
        self.new.insert(secret, content);
    }

    /// The names of the files that the nodes will get.
    pub(crate) fn files(&self) -> Vec<String> {
        self.new.keys().map(Secret::file).collect()
    }

    /// Makes a change that refers to the new secrets. All members that run get them first, and any other fetches them when it returns.
    ///
    /// # Errors
    /// A member that runs cannot store a secret, or the change fails.
    pub(crate) fn around<T>(
        &self,
        source: &mut Source,
        change: impl FnOnce(&mut Source) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.store(source)?;
        let result = change(source)?;
        // Until now, `cibsecret prune` could take the files for unused.
        self.store(source).map(|()| result)
    }

    fn can_keep(&self, parameter: &Parameter<'_>) -> bool {
        self.dir.is_some() && (self.takes_alerts || !passwords::is_of_alerts(parameter.owner))
    }

    fn open(&self, parameter: &Parameter<'_>) -> Option<String> {
        let secret = Secret::of(parameter.name, parameter.value)?;
        let stored = || fs::read_to_string(self.dir.as_ref()?.join(secret.file())).ok();
        let content = self.new.get(&secret).cloned().or_else(stored)?;
        secret.open(&content).map(str::to_owned)
    }

    /// Returns the reference for a value. A value that this node has had before gets its earlier reference, so that a file with that value
    /// does not seem to have been edited.
    fn add(&mut self, parameter: &Parameter<'_>) -> Result<String, Failure> {
        let sealed = |salt: &str| Secret::seal(parameter.name, parameter.value, salt);
        let mut files = self.dir.iter().flat_map(fs::read_dir).flatten().flatten();
        let known = files.find_map(|file| {
            let is_candidate = cib::secrets::is_file(file.file_name().to_str()?);
            let content = is_candidate.then(|| fs::read_to_string(file.path()).ok())??;
            Some(sealed(content.lines().next()?)).filter(|it| file.file_name() == *it.0.file())
        });
        let new = known.map_or_else(|| salt().map(|it| sealed(&it)), Ok)?;
        let reference = new.0.reference();
        self.insert(new);
        Ok(reference)
    }

    fn store(&self, source: &mut Source) -> Result<(), Failure> {
        for (secret, content) in &self.new {
            let members = source.live()?.view().map_err(of_daemon)?.members;
            let members = members.iter().filter(|it| it.is_here() && !it.is_remote());
            let request = KeepRequest {
                name: secret.file(),
                secret: content.clone().into(),
                nodes: members.map(|it| it.node.to_string()).collect(),
                remove: false,
            };
            let kept = Fencing::connect().and_then(|mut daemon| daemon.keep(request));
            let kept = kept.map_err(of_daemon)?;
            if let Some(failed) = kept.iter().find(|it| !it.problem.is_empty()) {
                let text = format!(
                    "cannot store a secret on {}: {}",
                    failed.node, failed.problem
                );
                return Err(Failure::new(exit::ERROR, text));
            }
        }
        Ok(())
    }
}

/// Returns the secrets that a change would replace with clear text, in words.
pub(crate) fn exposed(before: &Element, after: &Element) -> Vec<String> {
    let earlier = Earlier::of(before);
    let all = passwords::parameters(after).into_iter();
    let exposed = all.filter(|new| {
        let old = earlier.like(new);
        !new.is_stashed() && !old.is_empty() && old.iter().all(Parameter::is_stashed)
    });
    let words = exposed.map(|it| {
        let (name, id) = (it.name, it.owner_id());
        format!("'{name}' of {id} is kept as a secret, and would be written in clear text; only root can change a secret")
    });
    words.collect()
}

/// The parameters before a change, by their owners and names. A parameter with rules has several values.
struct Earlier<'e>(BTreeMap<(String, String), Vec<Parameter<'e>>>);

impl<'e> Earlier<'e> {
    fn of(document: &'e Element) -> Self {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for parameter in passwords::parameters(document) {
            let values = all.entry(Self::key(&parameter));
            values.or_default().push(parameter);
        }
        Self(all)
    }

    fn key(parameter: &Parameter<'_>) -> (String, String) {
        (parameter.owner_id().to_owned(), parameter.name.to_owned())
    }

    fn like(&self, parameter: &Parameter<'_>) -> &[Parameter<'e>] {
        self.0.get(&Self::key(parameter)).map_or(&[], Vec::as_slice)
    }

    fn is_secret(&self, parameter: &Parameter<'_>) -> bool {
        parameter.is_in_clear() || self.like(parameter).iter().any(Parameter::is_stashed)
    }
}

/// Gives the pairs with these ids their values.
fn set_values(element: &mut Element, values: &BTreeMap<String, String>) {
    if values.is_empty() || element.name() == "status" {
        return;
    }
    let value = element.id().and_then(|id| values.get(id));
    if let Some(value) = value.filter(|_| element.name() == "nvpair") {
        element.set_attr("value", value);
    }
    element.children_mut().for_each(|it| set_values(it, values));
}

fn salt() -> Result<String, Failure> {
    let mut bytes = [0; 16];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| Failure::new(exit::ERROR, "the system gives no random numbers"))?;
    Ok(format!("{:032x}", u128::from_ne_bytes(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(owner: &str, name: &str, value: &str) -> Element {
        let section = if owner == "alert" {
            "alerts"
        } else {
            "resources"
        };
        let text = format!(
            r#"<cib><configuration><{section}><{owner} id="it"><instance_attributes id="set">
            <nvpair id="pair" name="{name}" value="{value}"/></instance_attributes></{owner}></{section}></configuration></cib>"#
        );
        Element::parse(&text).unwrap()
    }

    /// A node that stores what a command has sealed.
    struct Node(tempfile::TempDir);

    impl Node {
        /// Returns what the configuration gets if a parameter with the value `old` is given `new`.
        fn change(&self, (owner, name): (&str, &str), old: &str, new: &str) -> String {
            let mut stash = Stash {
                dir: Some(self.0.path().to_owned()),
                ..Stash::default()
            };
            let (before, mut after) = (document(owner, name, old), document(owner, name, new));
            stash.seal(&before, &mut after, |_| true).unwrap();
            assert_eq!(stash.revealed(&after), document(owner, name, new));
            for (secret, content) in &stash.new {
                fs::write(self.0.path().join(secret.file()), content).unwrap();
            }
            passwords::parameters(&after)[0].value.to_owned()
        }
    }

    #[test]
    fn only_a_new_value_gets_a_new_reference() {
        let (node, password) = (
            Node(tempfile::tempdir().unwrap()),
            ("primitive", "password"),
        );
        assert_eq!(node.change(password, "sesame", "sesame"), "sesame");
        let first = node.change(password, "sesame", "barley");
        assert!(Secret::of("password", &first).is_some(), "{first}");
        assert_eq!(node.change(password, &first, "barley"), first);
        let second = node.change(password, &first, "millet");
        assert_ne!(second, first);
        assert_eq!(node.change(password, &second, "barley"), first);
    }

    #[test]
    fn what_has_been_secret_stays_so_whatever_it_is_called() {
        let (node, text) = (Node(tempfile::tempdir().unwrap()), ("primitive", "text"));
        assert_eq!(node.change(text, "one", "two"), "two");
        let old = Secret::seal("text", "one", "salt").0.reference();
        assert!(Secret::of("text", &node.change(text, &old, "two")).is_some());
        let [before, after] = [&*old, "two"].map(|it| document("primitive", "text", it));
        assert_eq!(exposed(&before, &after).len(), 1);
    }

    #[test]
    fn an_alert_gets_no_reference_that_an_old_node_would_pass_on() {
        let node = Node(tempfile::tempdir().unwrap());
        assert_eq!(node.change(("alert", "token"), "one", "two"), "two");
    }
}
