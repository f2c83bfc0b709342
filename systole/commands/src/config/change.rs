//! Shows the way from the present configuration to a wanted one, checks it, and takes it in one step.

use super::{
    baseline::{Applied, Shown},
    protections,
    standing::{self, Merged},
};
use crate::{
    forecast::Goal,
    merge,
    order::{Manner, Order},
    report::Report,
    stash::{self, Stash},
};
use cib::{
    Element, Version, describe,
    edit::{self, Action, EditError, Operation},
    lasting, marks, notes, secrets,
};
use clap::Args;
use client::{Failure, exit, source::Source};
use serde_json::json;
use std::{collections::BTreeSet, io};

/// How often a change is made again because an agent was quicker.
const ATTEMPTS: usize = 10;

/// Sections that mean the same when they are empty and when they are missing.
const OPTIONAL: [&str; 6] = [
    "acls",
    "alerts",
    "fencing-topology",
    "op_defaults",
    "rsc_defaults",
    "tags",
];

#[derive(Debug, Args)]
pub(super) struct Consent {
    #[command(flatten)]
    manner: Manner,
    /// Go on even if the checks find problems.
    #[arg(long)]
    pub(super) force: bool,
    /// Overwrite everything, also what guards data: bans on promotion, the attributes of agents, and newer secrets.
    #[arg(long)]
    overwrite_all: bool,
}

impl Consent {
    pub(super) fn widen(&self, reach: Reach) -> Reach {
        if self.overwrite_all {
            Reach::Everything
        } else {
            reach
        }
    }
}

/// Where a wanted configuration comes from.
pub(super) enum Origin {
    /// A file, with what it was made from if that is known.
    File(Option<Shown>),
    /// An earlier version or a backup.
    Past,
}

/// What a wanted configuration may overwrite.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// Only what has not been changed by others since it was shown or applied.
    Own,
    AllButProtectionsAndSecrets,
    AllButProtections,
    Everything,
}

impl Reach {
    /// Why something is beyond this reach, and the option that overwrites it.
    fn why_kept(self) -> (&'static str, &'static str) {
        match self {
            Self::Own => ("it did not come from this file", "--overwrite"),
            _ => ("it may guard data", "--overwrite-all"),
        }
    }
}

pub(super) struct Change {
    /// The document that was read. The change is refused if its configuration is no longer the cluster's.
    before: Element,
    merged: Merged,
    /// The differences in words.
    lines: Vec<String>,
    /// What others have written and stays, in words.
    of_others: Vec<String>,
    conflicts: Vec<String>,
    /// The cluster's record of applied files, before and afterwards.
    records: [Applied; 2],
    is_past: bool,
    reach: Reach,
    stash: Stash,
}

impl Change {
    /// The change to the configuration in a file, with references in place of the secrets that the file brings.
    ///
    /// # Errors
    /// No references can be made.
    pub(super) fn to_file(
        wanted: &Element,
        before: Element,
        shown: Option<Shown>,
        reach: Reach,
        mut stash: Stash,
    ) -> Result<Self, Failure> {
        let nothing = Element::new("configuration");
        let present = before.child("configuration").unwrap_or(&nothing);
        let known = Applied::read(present).base(shown.as_ref());
        let ours = merge::base_of(wanted);
        let secret = protections::keys(present, wanted, true);
        // The file has had these in clear text, and the cluster's values win. With a reference, they would seem to have been edited.
        let mut unedited = BTreeSet::new();
        merge::visit(wanted, &mut |key, _, element| {
            let yields = reach == Reach::Own || reach != Reach::Everything && secret.contains(&key);
            unedited.extend(
                element
                    .id()
                    .filter(|_| yields && known.get(&key) == ours.get(&key)),
            );
        });
        let mut sealed = wanted.clone();
        stash.seal(&before, &mut sealed, |it| !unedited.contains(it.id))?;
        Ok(Self {
            stash,
            ..Self::to(&sealed, before, &Origin::File(shown), reach)
        })
    }

    pub(super) fn to(wanted: &Element, before: Element, origin: &Origin, reach: Reach) -> Self {
        let nothing = Element::new("configuration");
        let present = before.child("configuration").unwrap_or(&nothing);
        let mut merged = standing::merge(present, wanted);
        // The record goes back with the configuration, so that a file can make its change again.
        let past_record = matches!(origin, Origin::Past).then(|| Applied::read(wanted));
        let [wanted, actual] = [&merged.configuration, present].map(standing::without);
        let record = Applied::read(present);
        let (result, new_record) = reconcile(&wanted, &actual, &record, origin, reach);
        let manner = match origin {
            Origin::File(_) => lasting::Manner::Edited,
            Origin::Past => lasting::Manner::Replaced,
        };
        let (completed, kept) =
            standing::with_options_that_survive_deletion(&actual, &result.configuration, manner);
        merged.configuration = standing::merge(present, &completed).configuration;
        merged.kept.extend(kept);
        Self {
            lines: differences(present, &merged.configuration, |old, new| {
                describe::changes(old, new, usize::MAX)
            }),
            of_others: differences(
                &wanted,
                &result.configuration,
                describe::changes_with_old_values,
            ),
            conflicts: if reach == Reach::Own {
                result.conflicts
            } else {
                Vec::new()
            },
            records: [record, past_record.unwrap_or(new_record)],
            is_past: matches!(origin, Origin::Past),
            reach,
            stash: Stash::default(),
            before,
            merged,
        }
    }

    /// Whether the cluster is as the wanted configuration says.
    pub(super) fn is_in_place(&self) -> bool {
        self.is_empty() && self.of_others.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub(super) fn lines(&self) -> &[String] {
        &self.lines
    }

    pub(super) fn version(&self) -> String {
        version(&self.before)
    }

    pub(super) fn strangers(&self) -> &[String] {
        &self.merged.strangers
    }

    /// Shows the change, asks, makes it, and waits for its effect.
    pub(super) fn make(
        &self,
        source: &mut Source,
        consent: &Consent,
        report: &mut Report,
    ) -> Result<u8, Failure> {
        let order = self.show(source, &[], report)?;
        if self.is_empty() {
            // The file has caught up with the cluster. Unless that is noted, its next change would count as a conflict.
            if self.records[0] != self.records[1] && !consent.manner.dry_run {
                self.write(source).or_else(|failure| match failure.code {
                    exit::INSUFFICIENT_PRIVILEGE | exit::QUORUM => Ok(()),
                    _ => Err(failure),
                })?;
            }
        } else if self.is_agreed(source, &order, consent, report)? {
            self.apply(source, &order, consent, report)?;
        }
        Ok(exit::OK)
    }

    /// `coming`: the files of secrets that are stored before the change is made.
    ///
    /// # Errors
    /// The configuration would be invalid.
    pub(super) fn show(
        &self,
        source: &mut Source,
        coming: &[&str],
        report: &mut Report,
    ) -> Result<Order, Failure> {
        self.tell(report);
        let after = edit::apply(&self.before, &self.operation(true, &self.records[1])).map_err(
            |error| {
                let mut failure = invalid(error);
                if !self.of_others.is_empty() {
                    failure.text.push_str(
                        "\nIf the cause is among what is kept, delete that first, or use ",
                    );
                    failure.text.push_str(self.reach.why_kept().1);
                }
                failure
            },
        )?;
        let new = self.stash.files();
        let coming = Vec::from_iter(new.iter().map(String::as_str).chain(coming.iter().copied()));
        let mut missing = missing_secrets(source, &after, &coming);
        if !self.is_past && !source.is_file() {
            missing.extend(stash::exposed(&self.before, &after));
            self.stash.tell_of_the_rest(&self.before, &after, report);
        }
        let mut order = Order::between(source, &self.before, (!self.is_empty()).then_some(after));
        order.checks.problems.extend(missing);
        order.stash = self.stash.clone();
        if self.is_past {
            order.checks.tolerate_slips();
        }
        order.show(source, report);
        Ok(order)
    }

    fn tell(&self, report: &mut Report) {
        let (version, merged) = (self.version(), &self.merged);
        report.set("version", json!(version));
        if self.is_in_place() {
            report.line(&format!("No difference from version {version}."));
        } else if self.is_empty() {
            report.line(&format!("Version {version} differs only in what is kept."));
        }
        let present = self.before.child("configuration").unwrap_or(&self.before);
        let lines = differences(
            present,
            &merged.configuration,
            describe::changes_with_old_values,
        );
        report.set("changes", json!(self.lines));
        report.list(
            "differences",
            &format!("Changes from version {version}"),
            &lines,
        );
        let (why, option) = self.reach.why_kept();
        let title = format!("Kept, because {why} (see {option})");
        report.list("of_others", &title, &self.of_others);
        report.list("kept", "Kept as it is in the cluster", &merged.kept);
        report.list("ignored", "Not taken over", &merged.ignored);
        report.list("not_members", "Not members, so left out", &merged.strangers);
        report.list("conflicts", "CONFLICTS", &self.conflicts);
    }

    /// Returns false in a dry run.
    ///
    /// # Errors
    /// There are conflicts or problems, or the person at the terminal says no.
    pub(super) fn is_agreed(
        &self,
        source: &mut Source,
        order: &Order,
        consent: &Consent,
        report: &mut Report,
    ) -> Result<bool, Failure> {
        if !self.conflicts.is_empty() {
            let text = "nothing was changed, because the file conflicts with changes in the cluster: take those into the file, \
                        or let the file win with --overwrite";
            return Err(Failure::new(exit::OLD, text));
        }
        order.pass(source, consent.force, report)?;
        order.is_agreed(&consent.manner, Some("Apply this?"), report)
    }

    pub(super) fn apply(
        &self,
        source: &mut Source,
        order: &Order,
        consent: &Consent,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let write = |source: &mut Source, report: &mut Report| {
            let undo =
                super::earlier::kept_as(&self.before, source).unwrap_or_else(|| self.version());
            self.stash.around(source, |source| self.write(source))?;
            if !source.is_file() {
                report.line(&format!("To undo it: systole config rollback --to {undo}"));
            }
            Ok(())
        };
        if order
            .act(source, &consent.manner, report, write, |_| Goal::Reached)?
            .is_some()
        {
            report.line("Applied.");
        }
        Ok(())
    }

    /// A user whom access control lists keep from the record makes the change without it, like any other tool.
    fn write(&self, source: &mut Source) -> Result<(), Failure> {
        let [old, new] = &self.records;
        let first = if source.is_partial() { old } else { new };
        let mut with = |record| self.replace(source, record);
        let written = match with(first) {
            Err(failure) if failure.code == exit::INSUFFICIENT_PRIVILEGE && first != old => {
                with(old)
            }
            written => written,
        };
        written.map_err(|failure| match failure.code {
            exit::OLD => outdated(),
            _ => failure,
        })
    }

    /// What agents have noted since the document was read is no reason to refuse the change, and stays.
    fn replace(&self, source: &mut Source, record: &Applied) -> Result<(), Failure> {
        let mut written = source.apply(&self.operation(source.is_file(), record));
        for _ in 0..ATTEMPTS {
            if !written
                .as_ref()
                .is_err_and(|failure| failure.code == exit::OLD)
            {
                break;
            }
            let now = source.document()?;
            let (Some(old), Some(present)) = (
                self.before.child("configuration"),
                now.child("configuration"),
            ) else {
                break;
            };
            if !notes::are_all_that_differs(&self.before, &now) {
                break;
            }
            let wanted =
                merge::three_way(&merge::base_of(old), &self.merged.configuration, present);
            written = source.apply(&replacement(
                &now,
                &wanted.configuration,
                source.is_file(),
                record,
            ));
        }
        written
    }

    /// Replaces the whole document. That is refused if the version in it has become an old one. Without a status, a cluster
    /// keeps its tickets.
    fn operation(&self, with_status: bool, record: &Applied) -> Operation {
        replacement(
            &self.before,
            &self.merged.configuration,
            with_status,
            record,
        )
    }
}

fn replacement(
    document: &Element,
    wanted: &Element,
    with_status: bool,
    record: &Applied,
) -> Operation {
    let mut document = document.clone();
    let configuration = document.child_or_insert("configuration");
    *configuration = wanted.clone();
    configuration
        .nodes_mut()
        .retain(|node| !marks::is_applied(node));
    configuration.nodes_mut().extend(record.comment());
    document.retain_children(|part| with_status || part.name() != "status");
    Operation::new(Action::Replace, Some(document))
}

/// Merges two configurations, and returns the result with the record that a file would leave.
///
/// The base decides who wins: where it equals the present the wanted side does, and where it equals the wanted side the present does.
fn reconcile(
    wanted: &Element,
    present: &Element,
    record: &Applied,
    origin: &Origin,
    reach: Reach,
) -> (merge::Merged, Applied) {
    let [ours, theirs] = [wanted, present].map(merge::base_of);
    let (shown, known) = match origin {
        Origin::File(shown) => (shown.as_ref(), record.base(shown.as_ref())),
        Origin::Past => (None, merge::Base::new()),
    };
    let is_known = |key: &_| shown.is_some() || known.contains_key(key);
    let mut base = theirs.clone();
    if reach == Reach::Own {
        base.retain(|key, _| !is_known(key) && ours.contains_key(key));
        base.extend(&known);
    }
    let mut spared = match reach {
        Reach::Everything => BTreeSet::new(),
        _ => protections::keys(present, wanted, reach != Reach::AllButProtections),
    };
    // What somebody has edited in a file, or has added to one, is meant.
    spared.retain(|key| match origin {
        Origin::File(_) if is_known(key) => known.get(key) == ours.get(key),
        Origin::File(_) => theirs.contains_key(key),
        Origin::Past => !record.has_set(key, &theirs),
    });
    base.retain(|key, _| !spared.contains(key));
    base.extend(ours.iter().filter(|(key, _)| spared.contains(*key)));
    let (merged, mut record) = (merge::three_way(&base, wanted, present), record.clone());
    record.record(&known, &ours, shown);
    (merged, record)
}

fn differences(
    old: &Element,
    new: &Element,
    describe: fn(&Element, &Element) -> Vec<String>,
) -> Vec<String> {
    let (old, mut new) = (comparable(old), comparable(new));
    keep_emptied_sets(&old, &mut new);
    let mut lines = describe(&old, &new);
    if lines.is_empty() && old != new {
        lines.push("the order or the text of elements".to_owned());
    }
    lines
}

/// The counters that a change of the configuration raises.
pub(super) fn version(document: &Element) -> String {
    let version = Version::of(document);
    format!("{}.{}", version.admin_epoch, version.epoch)
}

pub(super) fn outdated() -> Failure {
    let text =
        "the configuration was changed meanwhile, so this change was not made: look at it again";
    Failure::new(exit::OLD, text)
}

fn invalid(error: EditError) -> Failure {
    let reasons: String = match error {
        EditError::Invalid(problems) => problems.iter().map(|p| format!("\n  {p}")).collect(),
        other => format!(": {other}"),
    };
    Failure::new(
        exit::CONFIG,
        format!("the configuration would be invalid{reasons}"),
    )
}

/// The secrets whose files this node lacks. Only root can tell.
fn missing_secrets(source: &mut Source, after: &Element, coming: &[&str]) -> Vec<String> {
    let Ok(daemon) = source.live() else {
        return Vec::new();
    };
    let dir = daemon.config().paths.secrets_dir();
    let is_missing = |file: &String| {
        let found = dir.join(file).metadata();
        !coming.contains(&&**file) && found.is_err_and(|e| e.kind() == io::ErrorKind::NotFound)
    };
    let owners = after.descendants();
    let owners = owners.filter(|e| diagnosis::passwords::can_have_secrets(e));
    let missing = owners.flat_map(|owner| {
        let pairs = crate::configuration::pairs(owner, "instance_attributes");
        let pairs = pairs.filter(|(name, value)| {
            secrets::Secret::of(name, value).is_some_and(|secret| is_missing(&secret.file()))
        });
        let id = owner.id().unwrap_or_default();
        pairs.map(move |(name, _)| {
            format!(
                "this node lacks the secret '{name}' of {id}; to set it: cibsecret set {id} {name}"
            )
        })
    });
    missing.collect()
}

/// A document without what makes no difference to a cluster: comments, empty sets, and the order of sections and attributes.
fn comparable(configuration: &Element) -> Element {
    let mut sections: Vec<Element> = configuration.children().map(plain).collect();
    let missing = OPTIONAL
        .into_iter()
        .filter(|s| configuration.child(s).is_none());
    sections.extend(missing.map(Element::new));
    sections.sort_by(|a, b| a.name().cmp(b.name()));
    let sections = sections.into_iter();
    Element::new("cib")
        .with_child(sections.fold(Element::new("configuration"), Element::with_child))
}

fn plain(element: &Element) -> Element {
    let mut plain = Element::new(element.name());
    let attributes: BTreeSet<(&str, &str)> = element.attrs().collect();
    for (name, value) in attributes {
        plain.set_attr(name, value);
    }
    let is_void = |e: &Element| {
        let is_list = is_set(e) || e.name() == "operations";
        is_list && e.children().next().is_none() && e.attr("id-ref").is_none()
    };
    let children = element.children().filter(|child| !is_void(child));
    children.map(self::plain).fold(plain, Element::with_child)
}

fn is_set(element: &Element) -> bool {
    let sets = [
        "cluster_property_set",
        "instance_attributes",
        "meta_attributes",
        "utilization",
    ];
    sets.contains(&element.name())
}

/// Leaves a deleted set in place, but empty: its settings are then named, which says more than its id.
fn keep_emptied_sets(old: &Element, new: &mut Element) {
    for (position, child) in old.children().enumerate() {
        let is_same = |e: &&mut Element| (e.name(), e.id()) == (child.name(), child.id());
        if let Some(same) = new.children_mut().find(is_same) {
            keep_emptied_sets(child, same);
            continue;
        }
        if is_set(child) && child.child("nvpair").is_some() {
            let mut emptied = child.clone();
            emptied.retain_children(|_| false);
            new.insert_child(position, emptied);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::source;

    #[test]
    fn a_change_that_was_overtaken_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let empty = edit::empty_document().with_attr("validate-with", "pacemaker-4.0");
        source::write_file(file.path(), &empty.to_xml()).unwrap();
        let mut source = Source::File(file.path().to_owned());
        let mut adding = |id: &str| {
            let before = source.document().unwrap();
            let mut wanted = before.child("configuration").unwrap().clone();
            let new = crate::configuration::primitive(id, "ocf:systole:Dummy", &[], Vec::new());
            wanted.child_or_insert("resources").push(new);
            Change::to(&wanted, before, &Origin::File(None), Reach::Own)
        };
        let (first, second) = (adding("first"), adding("second"));
        first.write(&mut source).unwrap();
        let refused = second.write(&mut source).unwrap_err();
        assert_eq!(refused.code, exit::OLD, "{}", refused.text);
        assert!(source.document().unwrap().find_id("first").is_some());
    }

    #[test]
    fn a_backup_ends_no_option_that_outlasts_its_deletion() {
        let with = |pairs: &[(&str, &str)]| {
            let set = crate::configuration::set("cluster_property_set", "s", pairs);
            let set = Operation::new(Action::Create, Some(set)).in_section("crm_config");
            edit::apply(&edit::empty_document(), &set).unwrap()
        };
        let now = with(&[
            ("hold-feature-level", "true"),
            ("last-man-standing", "true"),
            ("takeover-without-fencing", "two-node"),
            ("batch-limit", "5"),
            ("cluster-name", "shop"),
        ]);
        let (other, ended) = (("batch-limit", "5"), ("hold-feature-level", "false"));
        for backup in [with(&[other]), with(&[ended, other])] {
            let old = backup.child("configuration").unwrap();
            let change = Change::to(old, now.clone(), &Origin::Past, Reach::Everything);
            assert_eq!(change.lines(), [""; 0]);
            let kept = change.merged.kept;
            assert_eq!(kept.len(), 3, "{kept:?}");
            assert!(kept[1].ends_with("crm_attribute -n last-man-standing -v false"));
        }
    }

    #[test]
    fn a_change_that_only_an_agent_has_overtaken_is_made() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let before = edit::empty_document().with_attr("validate-with", "pacemaker-4.0");
        let mut wanted = before.child("configuration").unwrap().clone();
        let new = crate::configuration::primitive("new", "ocf:systole:Dummy", &[], Vec::new());
        wanted.child_or_insert("resources").push(new);
        let note =
            crate::configuration::set("cluster_property_set", "s", &[("hana_ha1_site", "1")]);
        let note = Operation::new(Action::Create, Some(note)).in_section("crm_config");
        source::write_file(file.path(), &edit::apply(&before, &note).unwrap().to_xml()).unwrap();
        let mut source = Source::File(file.path().to_owned());
        let change = Change::to(&wanted, before, &Origin::File(None), Reach::Own);
        change.write(&mut source).unwrap();
        let after = source.document().unwrap();
        assert!(after.find_id("new").is_some() && after.find_id("s").is_some());
    }
}
