//! `systole config rollback`: goes back to one of the versions that this node keeps beside `cib.xml`.

use super::change::{self, Change, Consent, Origin, Reach};
use crate::report::Report;
use cib::{
    Element, Version, lasting, marks,
    options::{OptionPersistence, cluster::HOLD_FEATURE_LEVEL},
    store::{Finding, Store},
};
use clap::Args;
use client::{Failure, daemon::RESTARTING, exit, source::Source};
use serde_json::json;
use std::{cmp::Reverse, fs, io, path::Path, thread, time::Duration};

/// The time that the daemon is given to replace a file and then its digest.
const SAVING: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub(super) struct Rollback {
    /// The version to go back to [default: the last one that differs].
    #[arg(long, value_name = "VERSION")]
    to: Option<String>,
    /// Only list the versions that this node has, and what each has changed.
    #[arg(long, conflicts_with = "to")]
    list: bool,
    #[command(flatten)]
    consent: Consent,
}

impl Rollback {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let dir = source.live()?.config().paths.state_dir.clone();
        let present = source.document()?;
        let (earlier, damage) = stored(&dir, &present)?;
        for finding in &damage {
            report.line(&format!("{finding}."));
        }
        if self.list {
            list(&present, &earlier, report);
            return Ok(exit::OK);
        }
        // A secret goes back only if it is the last change.
        let reach = self.consent.widen(match self.to {
            Some(_) => Reach::AllButProtectionsAndSecrets,
            None => Reach::AllButProtections,
        });
        let lasting = without_restarts(&earlier);
        let back_to = |old: &Element, reach| {
            between(
                &present,
                &version_with_effective_option_values(old, &present, &earlier),
                reach,
            )
        };
        let differs = |old: &&Element| {
            !marks::are_alike(&present, old) && !back_to(old, Reach::Everything).is_empty()
        };
        let old = match &self.to {
            Some(to) => at(to, &present, &earlier),
            None => lasting.iter().copied().find(differs),
        };
        let Some(old) = old else {
            let which = self.to.as_deref().unwrap_or("that differs");
            return Err(Failure::no_such(format!(
                "this node has no earlier version {which}; another node may\nTo see what it has: systole config rollback --list"
            )));
        };
        if self.to.is_none() && !damage.is_empty() && has_gap_after(old, &present, &earlier) {
            return Err(Failure::new(
                exit::IO,
                "nothing was changed, because the version before the last change may be in a damaged file: run this command on \
                 another node, or choose a version with --list and --to",
            ));
        }
        if self.to.is_none() && was_feature_level_hold_set_after_target(&lasting, &present, old) {
            return Err(Failure::new(
                exit::UNSAFE,
                format!(
                    "nothing was changed, because the last change has set {name}, which a rollback never ends\nTo end it: crm_attribute -n {name} -D\n\
                     To keep it and undo the change before it: systole config rollback --to {}",
                    change::version(old),
                    name = HOLD_FEATURE_LEVEL.name
                ),
            ));
        }
        if self.to.is_none() && back_to(old, reach).is_empty() {
            let further = lasting
                .into_iter()
                .find(|old| !back_to(old, reach).is_empty());
            return Err(protected(
                &between(old, &present, Reach::Everything),
                further,
            ));
        }
        report.set("to", json!(change::version(old)));
        report.line(&format!("Going back to version {}.", heading(old)));
        let old = super::in_schema_of(&present, old, report);
        back_to(&old, reach).make(&mut source, &self.consent, report)
    }
}

/// Returns whether the cluster option `hold-feature-level` is on now, but was still off in a configuration version newer than `target`. A
/// rollback never clears that option, so going back to `target` would undo an older change instead of the latest one.
fn was_feature_level_hold_set_after_target(
    earlier: &[&Element],
    present: &Element,
    target: &Element,
) -> bool {
    let is_held = |document: &Element| {
        let configuration = document.child("configuration");
        configuration
            .is_some_and(|it| lasting::non_default_value(it, &HOLD_FEATURE_LEVEL).is_some())
    };
    let mut skipped = earlier.iter().filter(|it| number(it) > number(target));
    is_held(present) && skipped.any(|it| !is_held(it))
}

/// Returns a copy of the earlier configuration `version` that states the values which certain cluster options had at that time.
///
/// These are the options that stay in force when deleted, so a rollback can only restore them by setting a value. If `version` lacks such an
/// option, its value was that of the newest older version that has it, or else the default.
fn version_with_effective_option_values(
    version: &Element,
    present: &Element,
    earlier: &[Element],
) -> Element {
    let value =
        |document: &Element, option| lasting::value(document.child("configuration")?, option);
    let (mut spelled, now) = (
        version.clone(),
        present.child("configuration").unwrap_or(present),
    );
    let options = lasting::options().filter(|it| it.lasts() == Some(OptionPersistence::UntilSet));
    for option in options.filter(|option| value(version, option).is_none()) {
        let mut before = earlier.iter().filter(|old| number(old) < number(version));
        let then = before
            .find_map(|old| value(old, option))
            .unwrap_or(option.default);
        if then != option.default || lasting::non_default_value(now, option).is_some() {
            lasting::set(now, spelled.child_or_insert("configuration"), option, then);
        }
    }
    spelled
}

/// Finds a version among the earlier ones. Of a row of versions that are alike, the node keeps only the first and the last, and
/// the first then stands for those between them.
fn at<'e>(version: &str, present: &Element, earlier: &'e [Element]) -> Option<&'e Element> {
    let (admin_epoch, epoch) = version.split_once('.')?;
    let wanted = (admin_epoch.parse().ok()?, epoch.parse().ok()?);
    let found = earlier.iter().position(|old| number(old) <= wanted)?;
    let next = found
        .checked_sub(1)
        .map_or(present, |newer| &earlier[newer]);
    let old = &earlier[found];
    (number(old) == wanted || wanted < number(next) && marks::are_alike(old, next)).then_some(old)
}

/// Leaves out the versions in which a restart had stopped something, with those that agents have written during that stop.
fn without_restarts(earlier: &[Element]) -> Vec<&Element> {
    let is_of_restart = |version: &Element| version.attr("update-client") == Some(RESTARTING);
    let rows = earlier.chunk_by(marks::are_alike);
    let lasting = rows.filter(|row| !row.last().is_some_and(is_of_restart));
    lasting.flatten().collect()
}

/// Whether this node lacks the version that came right after `old`.
fn has_gap_after(old: &Element, present: &Element, earlier: &[Element]) -> bool {
    let (admin_epoch, epoch) = number(old);
    let next = (admin_epoch, epoch.saturating_add(1));
    !earlier.iter().chain([present]).any(|v| number(v) == next)
}

/// Whether the configuration is still that of a version, but for what agents and drills have written since.
pub(super) fn is_unchanged_since(version: &str, source: &mut Source) -> bool {
    let mut is_unchanged = || {
        let present = source.document().ok()?;
        let (earlier, _) = stored(&source.live().ok()?.config().paths.state_dir, &present).ok()?;
        Some(marks::are_alike(at(version, &present, &earlier)?, &present))
    };
    is_unchanged().unwrap_or(false)
}

/// Returns the version under which this node keeps the present configuration. Not every version that an agent writes is stored.
pub(super) fn kept_as(present: &Element, source: &mut Source) -> Option<String> {
    let store = Store::new(&source.live().ok()?.config().paths.state_dir);
    let kept = store.load().ok()?.document?;
    marks::are_alike(&kept, present).then(|| change::version(&kept))
}

fn number(document: &Element) -> (u32, u32) {
    let version = Version::of(document);
    (version.admin_epoch, version.epoch)
}

/// The last change is a protection. Only the user knows whether that one is meant, or the one that `further` would undo.
fn protected(last: &Change, further: Option<&Element>) -> Failure {
    let mut text = format!(
        "nothing was changed, because the last change may guard data:\n  {}\nTo undo it all the same: systole config rollback --overwrite-all",
        last.lines().join("\n  ")
    );
    if let Some(version) = further.map(change::version) {
        text += &format!(
            "\nTo keep it and undo the change before it: systole config rollback --to {version}"
        );
    }
    Failure::new(exit::UNSAFE, text)
}

/// The change from one document to the configuration of another.
fn between(from: &Element, to: &Element, reach: Reach) -> Change {
    Change::to(
        to.child("configuration").unwrap_or(to),
        from.clone(),
        &Origin::Past,
        reach,
    )
}

/// The configuration of which a whole `<cib>` is an edited copy, if this node still has that version.
pub(super) fn original_of(
    file: &Element,
    present: &Element,
    source: &mut Source,
) -> Option<Element> {
    file.attr("epoch")?;
    let is_it = |document: &Element| heading(document) == heading(file);
    if is_it(present) {
        return present.child("configuration").cloned();
    }
    let (earlier, _) = stored(&source.live().ok()?.config().paths.state_dir, present).ok()?;
    earlier
        .into_iter()
        .find(is_it)?
        .child("configuration")
        .cloned()
}

/// The versions before the present one, newest first, and the damaged files among them.
fn stored(dir: &Path, present: &Element) -> Result<(Vec<Element>, Vec<Finding>), Failure> {
    fs::read_dir(dir).map_err(|error| {
        let code = match error.kind() {
            io::ErrorKind::PermissionDenied => exit::INSUFFICIENT_PRIVILEGE,
            _ => exit::IO,
        };
        let text = format!(
            "cannot read the earlier versions in {}: {error}",
            dir.display()
        );
        Failure::new(code, text)
    })?;
    let store = Store::new(dir);
    let mut versions = store.versions();
    if versions.iter().any(Result::is_err) {
        thread::sleep(SAVING);
        versions = store.versions();
    }
    let damage = versions
        .iter()
        .filter_map(|v| v.as_ref().err().cloned())
        .collect();
    let mut all: Vec<Element> = versions
        .into_iter()
        .flatten()
        .filter(|old| number(old) < number(present) && old.child("configuration").is_some())
        .collect();
    for old in &mut all {
        remove_questions(old.child_or_insert("configuration"));
    }
    all.sort_by_key(|old| Reverse(number(old)));
    all.dedup_by_key(|old| number(old));
    Ok((all, damage))
}

/// Old stored data can have resources by which `systole compare` asked the nodes. Nobody has configured those.
fn remove_questions(configuration: &mut Element) {
    let resources = configuration.child_or_insert("resources");
    resources.retain_children(|r| !r.id().is_some_and(|id| id.starts_with("systole-question-")));
}

fn heading(document: &Element) -> String {
    let part = |before: &str, name: &str| {
        let value = document.attr(name).filter(|value| !value.is_empty());
        value
            .map(|value| format!("{before}{value}"))
            .unwrap_or_default()
    };
    let (when, who) = (
        part(" of ", "cib-last-written"),
        part(", by ", "update-user"),
    );
    format!("{}{when}{who}", change::version(document))
}

fn list(present: &Element, earlier: &[Element], report: &mut Report) {
    let all: Vec<&Element> = [present].into_iter().chain(earlier).collect();
    let mut versions = Vec::new();
    for (at, document) in all.iter().enumerate().rev() {
        let change = all
            .get(at + 1)
            .map(|before| between(before, document, Reach::Everything));
        let is_of_agents = all
            .get(at + 1)
            .is_some_and(|before| marks::are_alike(before, document));
        if is_of_agents || change.as_ref().is_some_and(Change::is_empty) {
            continue;
        }
        let lines = change.as_ref().map_or(&[][..], Change::lines);
        report.line(&heading(document));
        lines.iter().for_each(|l| report.line(&format!("  {l}")));
        versions.push(json!({ "version": change::version(document), "changes": lines }));
    }
    report.set("versions", json!(versions));
}

#[cfg(test)]
mod tests {
    use super::*;
    use cib::options::cluster::TAKEOVER_WITHOUT_FENCING as OPTION;

    /// Returns the value that `takeover-without-fencing` gets from a rollback by one version. `history` lists the option's value in each
    /// configuration version, oldest first; `None` means that the option is absent.
    fn restored(history: &[Option<&str>]) -> Option<&'static str> {
        let versions = history.iter().enumerate().rev().map(|(epoch, value)| {
            let mut document = cib::edit::empty_document().with_attr("epoch", epoch.to_string());
            if let Some(value) = value {
                let configuration = document.child_or_insert("configuration");
                lasting::set(&configuration.clone(), configuration, &OPTION, value);
            }
            document
        });
        let versions = Vec::from_iter(versions);
        let old = version_with_effective_option_values(&versions[1], &versions[0], &versions[1..]);
        lasting::value(old.child("configuration").unwrap(), &OPTION)
    }

    #[test]
    fn a_rollback_restores_the_value_that_was_in_force() {
        let (pair, majority) = (Some("two-node"), Some("majority"));
        assert_eq!(restored(&[None, pair]), Some("wait"));
        assert_eq!(restored(&[Some("nonsense"), pair]), Some("wait"));
        assert_eq!(restored(&[majority, pair]), majority);
        // Old stored data can have a version that lacks the option although its earlier value was still in force. A rollback to such a version
        // must restore that earlier value.
        assert_eq!(restored(&[majority, None, pair]), majority);
        assert_eq!(restored(&[None, None]), None);
    }
}
