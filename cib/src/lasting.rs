//! Protects a few cluster options, such as `last-man-standing`, from being reset by accident. If a change of the configuration drops such
//! an option or makes it invalid, its previous value is put back into the configuration. [`OptionPersistence`] has the exact rules.
//!
//! The coordinator calls [`keep`] on every change, so the configuration always shows the value that is in force. Code that reads such an
//! option needs no special case: a missing or invalid value means the default, as for any other option. The command-line tools call
//! [`keep`] too, to tell the user which values will be put back.

use crate::{
    Element, Version,
    edit::{self, Action, Operation},
    options::{BOOTSTRAP, CLUSTER, Kind, OptionPersistence, Setting},
    value,
};
use std::fmt;

/// How a change of the configuration was made. This decides whether a missing or changed option is taken as intended, or as an accident
/// that [`keep`] undoes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// Individual settings are changed or deleted, so a deletion is taken as intended.
    Direct,
    /// An edited copy of the current configuration replaces it. The values in the copy are taken as intended, but a missing option may have
    /// been dropped by accident.
    Edited,
    /// An old configuration, or one from another cluster, replaces the current one. Even the values in it may be unintended.
    Replaced,
}

impl Manner {
    /// Classifies an edit of the CIB `document`: as a change of individual settings, an edited copy, or a replacement by another configuration.
    #[must_use]
    pub fn of(operation: &Operation, document: &Element) -> Self {
        let number = |cib: &Element| {
            let version = Version::of(cib);
            (version.admin_epoch, version.epoch)
        };
        match (operation.action, &operation.element) {
            (Action::Replace, Some(new)) if new.name() == "nvpair" => Self::Direct,
            (Action::Replace, Some(new))
                if new.name() == "cib" && number(new) == number(document) =>
            {
                Self::Edited
            }
            (Action::Replace | Action::Erase, _) => Self::Replaced,
            // pcs and crmsh send a patch both to change one setting and to load a whole configuration. Only the number of changes in the
            // patch tells the two cases apart.
            (Action::Patch, Some(patch)) if count_patch_changes(patch) > 1 => Self::Edited,
            _ => Self::Direct,
        }
    }
}

/// Counts the `<change>` elements of a CIB patch. Changes of the root element `<cib>` do not count, because they only update the version.
fn count_patch_changes(patch: &Element) -> usize {
    let changes = patch.children_named("change");
    changes.filter(|it| it.attr("path") != Some("/cib")).count()
}

/// A cluster option whose previous value was put back, after a change of the configuration had deleted or overwritten it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// The cluster option whose value was put back.
    pub option: &'static Setting,
    /// The option's previous value, which stays in force.
    pub value: &'static str,
    /// The invalid value that the change tried to set. `None` if the change deleted the option or set a valid value.
    pub invalid: Option<String>,
}

impl fmt::Display for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Setting { name, default, .. }, value) = (self.option, self.value);
        write!(f, "{name}={value} stays in force")?;
        if let Some(invalid) = &self.invalid {
            let valid = self.option.kind.example();
            write!(f, ", because '{invalid}' is not valid (use {valid})")?;
        }
        write!(f, "; to end that: crm_attribute -n {name} -v {default}")
    }
}

/// Returns the cluster options that [`keep`] protects from being reset by accident, such as `last-man-standing`.
pub fn options() -> impl Iterator<Item = &'static Setting> {
    CLUSTER.iter().filter(|option| option.lasts().is_some())
}

/// Returns the value of a protected cluster option (see [`options`]) in a `<configuration>` element. The value is normalised, so `yes`
/// becomes `true`. Returns `None` if the option is missing or invalid.
#[must_use]
pub fn value(configuration: &Element, option: &Setting) -> Option<&'static str> {
    let text = pair(configuration, option)?.attr("value")?;
    match option.kind {
        Kind::Boolean => value::boolean(text).map(|is_on| if is_on { "true" } else { "false" }),
        kind => kind.word(text),
    }
}

/// Returns the normalised value of a protected cluster option (see [`options`]), or `None` if the option is missing, invalid or set to its default.
#[must_use]
pub fn non_default_value(configuration: &Element, option: &Setting) -> Option<&'static str> {
    value(configuration, option).filter(|value| *value != option.default)
}

/// Copies the values of the protected cluster options (see [`options`]) from the `old` configuration into the `new` one, wherever the
/// change is not allowed to reset them. Returns the options whose values were put back.
pub fn keep(old: &Element, new: &mut Element, manner: Manner) -> Vec<Kept> {
    let mut kept = Vec::new();
    for option in options() {
        let Some(in_force) = non_default_value(old, option) else {
            continue;
        };
        let is_hold = option.lasts() == Some(OptionPersistence::UntilEnded);
        let text = pair(new, option).map(|pair| pair.attr("value").unwrap_or_default());
        let (stays, invalid) = match (value(new, option), text) {
            (Some(wanted), _) => (
                is_hold && manner == Manner::Replaced && wanted != in_force,
                None,
            ),
            (None, Some(invalid)) => (true, Some(invalid.to_owned())),
            (None, None) => (!is_hold || manner != Manner::Direct, None),
        };
        if stays {
            set(old, new, option, in_force);
            kept.push(Kept {
                option,
                value: in_force,
                invalid,
            });
        }
    }
    kept
}

/// Predicts which cluster options the coordinator would put back to their previous values if `operation` were applied to the CIB
/// `document`. Changes nothing.
#[must_use]
pub fn options_kept_despite(operation: &Operation, document: &Element) -> Vec<Kept> {
    let is_at_stake =
        |old: &&Element| options().any(|option| non_default_value(old, option).is_some());
    let Some(old) = document.child("configuration").filter(is_at_stake) else {
        return Vec::new();
    };
    let manner = Manner::of(operation, document);
    edit::apply(document, operation)
        .map(|mut new| keep(old, new.child_or_insert("configuration"), manner))
        .unwrap_or_default()
}

/// Sets a protected cluster option (see [`options`]) to `value` in the `new` configuration. If `new` lacks the option, it is added to the
/// same property set and at the same position as in `old`, or to the default property set if `old` lacks it too.
pub fn set(old: &Element, new: &mut Element, option: &Setting, value: &str) {
    let is_it = |pair: &Element| pair.attr("name") == Some(option.name);
    let place = sets(old, option).find_map(|set| {
        let (position, pair) = set.children().enumerate().find(|(_, pair)| is_it(pair))?;
        Some((set.id()?, position, pair.id()?.to_owned()))
    });
    let usual = || (BOOTSTRAP, 0, format!("{BOOTSTRAP}-{}", option.name));
    let (set_id, position, pair_id) = place.unwrap_or_else(usual);
    let added = Element::nvpair(make_id_unique(new, &pair_id), option.name, value);
    let own_set = Element::new("cluster_property_set").with_attr("id", make_id_unique(new, set_id));
    let section = new.child_or_insert("crm_config");
    let counting = section.children_mut().filter(|set| counts(set, option));
    if let Some(pair) = counting
        .flat_map(Element::children_mut)
        .find(|it| is_it(it))
    {
        return pair.set_attr("value", value);
    }
    let is_its_set = |set: &&mut Element| set.id() == Some(set_id) && set.child("rule").is_none();
    if let Some(set) = section.children_mut().find(is_its_set) {
        return set.insert_child(position, added);
    }
    section.push(own_set.with_child(added));
}

fn pair<'a>(configuration: &'a Element, option: &Setting) -> Option<&'a Element> {
    let mut pairs = sets(configuration, option).flat_map(Element::children);
    pairs.find(|pair| pair.attr("name") == Some(option.name))
}

fn sets<'a>(
    configuration: &'a Element,
    option: &Setting,
) -> impl Iterator<Item = &'a Element> + use<'a> {
    let (section, option) = (configuration.child("crm_config"), *option);
    let all = section.into_iter().flat_map(Element::children);
    all.filter(move |set| counts(set, &option))
}

/// Returns whether a value of `option` in this property set takes effect. For an `UntilSet` option, a set with a rule is ignored: a rule
/// can depend on the time, and all members must read the same value even if their clocks differ.
fn counts(set: &Element, option: &Setting) -> bool {
    option.lasts() == Some(OptionPersistence::UntilEnded) || set.child("rule").is_none()
}

/// Returns `id`, with `-kept` appended until no element of the configuration has that id. A configuration that comes from another cluster
/// may already use the id for something else.
fn make_id_unique(configuration: &Element, id: &str) -> String {
    let mut id = id.to_owned();
    while configuration.find_id(&id).is_some() {
        id.push_str("-kept");
    }
    id
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::cluster::{
        HOLD_FEATURE_LEVEL, LAST_MAN_STANDING, TAKEOVER_WITHOUT_FENCING,
    };

    fn with(option: &Setting, value: Option<&str>) -> Element {
        let mut set = Element::new("cluster_property_set").with_attr("id", "s");
        value
            .into_iter()
            .for_each(|value| set.push(Element::nvpair("p", option.name, value)));
        Element::new("configuration").with_child(Element::new("crm_config").with_child(set))
    }

    /// Changes the option from `old` to `new` (`None` deletes it) once in each `Manner`: `Direct`, `Edited` and `Replaced`. Returns the
    /// three values that are in force afterwards.
    fn after(option: &Setting, old: &str, new: Option<&str>) -> [Option<&'static str>; 3] {
        [Manner::Direct, Manner::Edited, Manner::Replaced].map(|manner| {
            let (old, mut new) = (with(option, Some(old)), with(option, new));
            let is_kept = !keep(&old, &mut new, manner).is_empty();
            assert_eq!(is_kept, new == old);
            value(&new, option)
        })
    }

    #[test]
    fn only_another_value_changes_the_quorum_or_the_takeover() {
        for (option, risky) in [
            (LAST_MAN_STANDING, "true"),
            (TAKEOVER_WITHOUT_FENCING, "two-node"),
        ] {
            let default = Some(option.default);
            assert_eq!(after(&option, risky, None), [Some(risky); 3]);
            assert_eq!(after(&option, risky, Some("nonsense")), [Some(risky); 3]);
            assert_eq!(after(&option, risky, default), [default; 3]);
            assert_eq!(after(&option, option.default, None), [None; 3]);
        }
    }

    #[test]
    fn a_hold_ends_only_on_purpose() {
        let (held, ended) = (Some("true"), Some("false"));
        let after = |new| after(&HOLD_FEATURE_LEVEL, "true", new);
        assert_eq!(after(None), [None, held, held]);
        assert_eq!(after(ended), [ended, ended, held]);
        assert_eq!(after(Some("ture")), [held; 3]);
    }

    #[test]
    fn a_patch_ends_a_hold_only_if_it_changes_nothing_else() {
        let manner = |paths: &[&str]| {
            let change = |path: &&str| Element::new("change").with_attr("path", *path);
            let patch = paths.iter().map(change);
            let patch = patch.fold(Element::new("diff"), Element::with_child);
            Manner::of(
                &Operation::new(Action::Patch, Some(patch)),
                &Element::new("cib"),
            )
        };
        assert_eq!(manner(&["/cib", "/cib/hold"]), Manner::Direct);
        assert_eq!(manner(&["/cib/hold", "/cib/other"]), Manner::Edited);
    }

    #[test]
    fn a_kept_option_takes_no_id_of_the_new_configuration() {
        let old = with(&LAST_MAN_STANDING, Some("yes"));
        let text = r#"<configuration><crm_config/><resources><group id="s"><primitive id="p"/></group></resources></configuration>"#;
        let mut new = Element::parse(text).unwrap();
        keep(&old, &mut new, Manner::Replaced);
        assert_eq!(value(&new, &LAST_MAN_STANDING), Some("true"));
        assert!(new.find_id("s-kept").unwrap().find_id("p-kept").is_some());
    }
}
