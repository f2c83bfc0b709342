//! Has the nodes try afresh what they would need, for the commands that compare them or move a service.

use super::{findings::Finding, learned};
use crate::instances;
use cib::Element;
use client::{Failure, exit, source::Source, time};
use diagnosis::trials::{Trials, Verdict, Weight};
use scheduler::{base_name, view::View};

/// Returns what the trials find besides the comparison of the inventories.
pub(crate) fn findings(source: &mut Source, document: &Element) -> Vec<Finding> {
    let all = verdicts(source, document, &View::of(document, time::now_s())).into_iter();
    let findings = all.filter(|it| !it.is_in_inventory).map(|it| Finding {
        fails: it.weight != Weight::Note,
        nodes: vec![it.node],
        ..Finding::warning(it.what, it.next)
    });
    findings.collect()
}

/// Returns the verdicts on the resources that are on a new node `after` a change, the worst first.
fn on_new_nodes(source: &mut Source, document: &Element, after: &View) -> Vec<Verdict> {
    let view = View::of(document, time::now_s());
    let (present, mut new) = (instances::of(&view), instances::of(after));
    new.retain(|place, _| !present.contains_key(place));
    if new.is_empty() {
        return Vec::new();
    }
    let is_meant =
        |it: &Verdict| new.contains_key(&(base_name(&it.resource).to_owned(), it.node.clone()));
    let mut all = verdicts(source, document, &view);
    all.retain(is_meant);
    all.dedup_by(|one, other| one.what == other.what);
    all
}

/// Returns a sentence on each reason why a resource might not work on the node that it has `after` a change.
pub(crate) fn warnings(source: &mut Source, document: &Element, after: &View) -> Vec<String> {
    let found = on_new_nodes(source, document, after).into_iter();
    let mut all = Vec::from_iter(found.map(|it| it.what));
    all.extend(learned::left_behind(source, document, after));
    all
}

/// Returns the warnings for a change that takes `service` to another node for no need. `anyway` says how to overrule a refusal.
///
/// # Errors
/// The other node lacks something that the service needs.
pub(crate) fn admit(
    source: &mut Source,
    (document, after): (&Element, &View),
    service: &str,
    anyway: &str,
) -> Result<Vec<String>, Failure> {
    let (left, found) = (
        learned::left_behind(source, document, after),
        on_new_nodes(source, document, after),
    );
    let text = match found.first().filter(|it| it.weight != Weight::Note) {
        _ if !left.is_empty() => format!(
            "{}\nTo have them follow the service: systole service set {service} --copy PATH\n\
             {anyway}. To see all differences: systole compare",
            left.join(" ")
        ),
        Some(Verdict { what, next, .. }) => format!("{what}\nTo mend that, {next}\n{anyway}"),
        None => return Ok(found.into_iter().map(|it| it.what).collect()),
    };
    Err(Failure::new(
        exit::UNSAFE,
        format!("nothing was changed. {text}"),
    ))
}

fn verdicts(source: &mut Source, document: &Element, view: &View) -> Vec<Verdict> {
    let is_whole = !source.is_partial();
    let daemon = source.live().ok().filter(|_| is_whole);
    let fresh = daemon.and_then(|daemon| Trials::fresh(daemon, view));
    Trials::latest(source, fresh).verdicts(document, view, time::now_s())
}
