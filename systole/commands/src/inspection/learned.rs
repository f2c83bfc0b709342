//! Compares the files that the running servers have been seen to read. The node of each server publishes their names.

use super::{
    inventory::{Inventory, Kind},
    machine, survey,
};
use crate::{forecast::Forecast, instances, tasks};
use cib::Element;
use client::{Failure, source::Source, time};
use diagnosis::moving_files;
use md5::{Digest as _, Md5};
use ocf_agents::reads;
use proto::tasks::task;
use scheduler::{Reading, view::View};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// With this attribute, an otherwise empty `<configuration>` asks a node only for the files that the named resources read. A node whose
/// version does not know it answers with an empty inventory.
const READ_BY: &str = "files-read-by";
/// The most files that one sentence names.
const NAMED: usize = 5;

/// The files by the resource that reads them.
pub(super) type Files = BTreeMap<String, Vec<String>>;

/// Returns what the nodes have published of the resources that they run now. Without an answer, nothing is known.
pub(super) fn files(source: &mut Source, document: &Element) -> Files {
    let running = instances::of(&View::of(document, time::now_s()));
    let mut reading = LazyCell::new(|| Reading::of(document, time::now_s()));
    let published = survey::private_attributes(source).unwrap_or_default();
    let lists = published.into_iter().filter_map(|(node, name, value)| {
        let id = name.strip_prefix(reads::ATTRIBUTE)?.to_owned();
        let is_current = running.contains_key(&(id.clone(), node));
        let local = is_current.then(|| moving_files::local(&mut reading, &id))?;
        let mut files = reads::from_value(&value, reads::is_compared);
        files.retain(|file| !local.iter().any(|it| Path::new(file).starts_with(it)));
        Some((id, files))
    });
    lists.filter(|(_, files)| !files.is_empty()).collect()
}

/// Returns the resources whose files a request asks for, unless it is an ordinary request.
pub(super) fn asked_for(question: &Element) -> Option<BTreeSet<&str>> {
    Some(question.attr(READ_BY)?.split(' ').collect())
}

/// The checksum with which each configuration file has come from a package of Debian.
pub(crate) struct Pristine(BTreeMap<String, String>);

impl Pristine {
    pub(crate) fn read() -> Self {
        let status = fs::read_to_string("/var/lib/dpkg/status").unwrap_or_default();
        let files = status.lines().filter_map(|line| {
            let (file, rest) = line.strip_prefix(" /")?.split_once(' ')?;
            Some((format!("/{file}"), rest.to_owned()))
        });
        Self(files.collect())
    }

    /// Returns the state of a file. It is the same for every version of a package, because the nodes are upgraded in turn.
    pub(crate) fn state(&self, file: &str) -> Option<String> {
        let path = Path::new(file);
        let is_pristine = self.0.get(file).is_some_and(|packaged| {
            let sum = machine::beginning(path).map(Md5::digest);
            let digits =
                sum.map(|it| String::from_iter(it.iter().map(|byte| format!("{byte:02x}"))));
            digits.is_ok_and(|it| packaged.starts_with(&it))
        });
        match is_pristine {
            true => Some("as packaged".to_owned()),
            false => machine::content(path),
        }
    }
}

/// Returns a sentence for each server that is on another node `after` a change, if that node lacks its present files.
pub(crate) fn left_behind(source: &mut Source, document: &Element, after: &View) -> Vec<String> {
    let (learned, present) = (
        files(source, document),
        instances::of(&View::of(document, time::now_s())),
    );
    let moves = Vec::from_iter(instances::of(after).into_keys().filter_map(|(id, to)| {
        let (_, from) = present.keys().find(|(running, _)| *running == id)?;
        (*from != to && learned.contains_key(&id)).then(|| (id, from.clone(), to))
    }));
    let ids = Vec::from_iter(moves.iter().map(|(id, ..)| id.as_str())).join(" ");
    let nodes = Vec::from_iter(
        moves
            .iter()
            .flat_map(|(_, from, to)| [from.clone(), to.clone()]),
    );
    let answers = match moves.is_empty() {
        true => BTreeMap::new(),
        false => ask(source, &ids, &nodes),
    };
    let sentences = moves.iter().filter_map(|(id, from, to)| {
        let files = outdated(id, answers.get(from)?, answers.get(to)?);
        let mut named = Vec::from_iter(files.iter().take(NAMED).map(|it| (*it).to_owned()));
        named.extend((files.len() > NAMED).then(|| format!("and {} more", files.len() - NAMED)));
        (!files.is_empty()).then(|| {
            format!(
                "{id} reads files on {from} that {to} lacks, or has with other content: {}.",
                named.join(", ")
            )
        })
    });
    sentences.collect()
}

/// The same for the servers that would leave this node if it were stopped.
pub(crate) fn left_behind_here(source: &mut Source) -> Result<Vec<String>, Failure> {
    let (document, standby) = (source.document()?, format!("standby {}", source.own_node()));
    if files(source, &document).is_empty() {
        return Ok(Vec::new());
    }
    let after = diagnosis::explain::suppose(document.clone(), &standby, time::now_s())?;
    Ok(Forecast::of(&document, &after)
        .end
        .map_or_else(Vec::new, |end| left_behind(source, &document, &end)))
}

/// A node that does not answer is left out, because a move must stay possible when its node is not well.
fn ask(source: &mut Source, ids: &str, nodes: &[String]) -> BTreeMap<String, Inventory> {
    let question = Element::new("configuration").with_attr(READ_BY, ids);
    let additions = question.to_xml_compact();
    let kind = task::Kind::Inventory(proto::tasks::Inventory { additions });
    let outcomes = tasks::request(source, kind, nodes).into_iter();
    let answers = outcomes.flat_map(|it| it.done);
    let read = answers.filter_map(|(node, text)| Some((node, serde_json::from_str(&text).ok()?)));
    read.collect()
}

fn outdated<'i>(id: &str, present: &'i Inventory, next: &Inventory) -> Vec<&'i str> {
    let read = present
        .items
        .iter()
        .filter(|it| it.kind == Kind::File && it.resources.contains(id));
    let differing = read.filter(|file| {
        let there = next.items.iter().find(|it| it.name == file.name);
        file.state.is_some() && there.is_some_and(|it| it.state != file.state)
    });
    differing.map(|it| it.name.as_str()).collect()
}
