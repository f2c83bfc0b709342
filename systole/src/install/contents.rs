//! The files of an installation. Packages get theirs from here too.

use super::{
    USR,
    tree::{Content, cannot},
};
use crate::{PROGRAMS, manual};
use cib::{
    Element,
    schema::{SchemaVersion, relax_ng},
};
use client::Failure;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Files of the repository, with their places and modes; see `build.rs`.
const EMBEDDED: &[(&str, u32, &[u8])] = include!(concat!(env!("OUT_DIR"), "/embedded.rs"));

pub(super) const UNIT: &str = "systole.service";
const UNITS: &str = "lib/systemd/system";

/// Other names of the unit, which programs and users expect.
const ALIASES: [&str; 3] = [
    "pacemaker.service",
    "corosync.service",
    "pacemaker_remote.service",
];

/// Where other programs look for Pacemaker's daemons: on Debian 12, and on other distributions.
const DAEMON_DIRS: [&str; 2] = ["lib/pacemaker", "libexec/pacemaker"];

/// The only program that is a script and not a link. The script says why.
const PACEMAKERD: (&str, &str) = (
    "sbin/pacemakerd",
    include_str!("../../../packaging/pacemakerd"),
);

/// Returns every file with its path below the prefix, the executable first.
pub(super) fn all(prefix: &Path) -> Result<Vec<(PathBuf, Content)>, Failure> {
    let own = Path::new("/proc/self/exe");
    let executable = fs::read(own).map_err(cannot("read", own))?;
    let pages = manual::files().map_err(cannot("write", Path::new("the manual")))?;
    let pages = pages.into_iter().map(|(at, text)| file(at, text, 0o644));
    let files = [file("sbin/systole", executable, 0o755)].into_iter();
    let (script, text) = PACEMAKERD;
    let links = links().filter(|(path, _)| path != Path::new(script));
    let files = files.chain(links).chain([file(script, text, 0o755)]);
    let files = files.chain(agents()).chain(schemas());
    let files = files.chain(embedded(prefix)).chain(notices(own));
    Ok(files.chain(pages).collect())
}

/// The licences and the changelog, if the executable is in an unpacked tarball or in an installation that has them.
fn notices(executable: &Path) -> impl Iterator<Item = (PathBuf, Content)> {
    let real = executable.canonicalize().ok();
    let top = real.and_then(|it| Some(it.parent()?.parent()?.to_owned()));
    let names = ["changelog", "copyright", "third-party-licenses"];
    names.into_iter().filter_map(move |name| {
        let path = Path::new("share/doc/systole").join(name);
        let bytes = fs::read(top.as_ref()?.join(&path)).ok()?;
        Some(file(path, bytes, 0o644))
    })
}

/// Returns the links that `systemd-tmpfiles` creates for us, and their targets.
pub(super) fn links_of_tmpfiles() -> impl Iterator<Item = (&'static str, &'static str)> {
    let files = EMBEDDED.iter();
    let files = files.filter(|(path, ..)| path.starts_with("lib/tmpfiles.d/"));
    let lines = files.flat_map(|(.., text)| str::from_utf8(text).unwrap_or_default().lines());
    lines.filter_map(|line| {
        let mut words = line.strip_prefix("L ")?.split_whitespace();
        Some((words.next()?, words.last()?))
    })
}

fn links() -> impl Iterator<Item = (PathBuf, Content)> {
    let link = |dir: &str, name, to: &str| (Path::new(dir).join(name), Content::Link(to.into()));
    let programs =
        PROGRAMS
            .iter()
            .flat_map(move |(name, ..)| match name.starts_with("pacemaker-") {
                true => DAEMON_DIRS
                    .map(|dir| link(dir, *name, "../../sbin/systole"))
                    .into(),
                false => vec![link("sbin", *name, "systole")],
            });
    programs.chain(ALIASES.map(|name| link(UNITS, name, UNIT)))
}

/// The provider `pacemaker` is left to the package that has all of its agents.
fn agents() -> impl Iterator<Item = (PathBuf, Content)> {
    let all = ocf_runner::SHIPPED.iter();
    all.filter(|(path, _)| path.starts_with("systole/"))
        .map(|(path, text)| file(format!("lib/ocf/resource.d/{path}"), *text, 0o755))
}

/// Every schema of the configuration, for programs that read them (crmsh).
fn schemas() -> impl Iterator<Item = (PathBuf, Content)> {
    let each = SchemaVersion::all().map(|version| {
        let path = format!("share/pacemaker/{version}.rng");
        file(path, relax_ng(version), 0o644)
    });
    each.chain([file("share/pacemaker/versions.rng", versions(), 0o644)])
}

/// A schema whose values for `validate-with` tell programs which versions there are.
fn versions() -> String {
    let mut choice = Element::new("choice");
    for version in SchemaVersion::all() {
        choice.push(Element::new("value").with_text(version.to_string()));
    }
    let attribute = Element::new("attribute").with_attr("name", "validate-with");
    let start = Element::new("start").with_child(attribute.with_child(choice));
    let grammar = Element::new("grammar").with_attr("xmlns", "http://relaxng.org/ns/structure/1.0");
    grammar.with_child(start).to_xml()
}

fn embedded(prefix: &Path) -> impl Iterator<Item = (PathBuf, Content)> {
    let usual = format!("={USR}/sbin/systole");
    let here = format!("={}", prefix.join("sbin/systole").display());
    EMBEDDED.iter().map(move |&(path, mode, bytes)| {
        if !path.starts_with(UNITS) {
            return file(path, bytes, mode);
        }
        let unit = String::from_utf8_lossy(bytes).replace(&usual, &here);
        file(path, unit, mode)
    })
}

fn file(path: impl Into<PathBuf>, bytes: impl Into<Vec<u8>>, mode: u32) -> (PathBuf, Content) {
    (path.into(), Content::File(bytes.into(), mode))
}
