//! `--move`, `--ban` and `--clear`: creates and removes location constraints with well-known ids, permanent or
//! temporary.

use super::{arguments::Arguments, state::State};
use cib::{Element, dates::Duration, edit::Operation};
use client::{
    Failure, exit,
    nodes::{self, Node},
    output::Output,
    source::Source,
    time::Moment,
};
use diagnosis::moves::{self, Move};
use scheduler::view::ResourceIndex;

/// Runs `--move`.
///
/// # Errors
/// The resource or the node is unknown, the resource is not on exactly one node, it is already on the wanted node
/// (without `--force`), or the change was refused.
pub(super) fn move_it(
    source: &mut Source,
    state: &State,
    resource: ResourceIndex,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<u8, Failure> {
    let Some(node) = &arguments.node else {
        return ban(source, state, resource, arguments, output);
    };
    let node = known_node(&state.document, node)?.name;
    let moved = Move::of(&state.document, &state.view, resource, arguments.promoted);
    if !arguments.force {
        moved.check_destination(&node)?;
    }
    let until = ending(arguments, output)?;
    for edit in moved.prefer(&node, until) {
        source.apply(&edit)?;
    }
    let left = moved.present_node().ok().filter(|present| *present != node);
    if let Some(left) = left.filter(|_| arguments.force) {
        apply_ban(source, &moved.ban(left, until), left, arguments, output)?;
    }
    Ok(exit::OK)
}

/// Returns the node with this name.
///
/// # Errors
/// There is no such node.
pub(super) fn known_node(document: &Element, name: &str) -> Result<Node, Failure> {
    nodes::find(document, name).ok_or_else(|| {
        Failure::no_such(format!(
            "{}\nError performing operation: Node not found",
            nodes::not_found(document, name)
        ))
    })
}

/// Runs `--ban`, and `--move` without a node. Without a node, both ban the resource from where it is.
///
/// # Errors
/// The same as for [`move_it`].
pub(super) fn ban(
    source: &mut Source,
    state: &State,
    resource: ResourceIndex,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<u8, Failure> {
    let moved = Move::of(&state.document, &state.view, resource, arguments.promoted);
    let node = match &arguments.node {
        Some(node) => known_node(&state.document, node)?.name,
        None => moved.present_node()?.to_owned(),
    };
    let edit = moved.ban(&node, ending(arguments, output)?);
    apply_ban(source, &edit, &node, arguments, output)?;
    Ok(exit::OK)
}

/// Runs `--clear`: removes the constraints that [`move_it`] and [`ban`] have created.
///
/// # Errors
/// The node is unknown, or the change was refused.
pub(super) fn clear(
    source: &mut Source,
    document: &Element,
    resource: Option<&str>,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<u8, Failure> {
    if let Some(node) = &arguments.node {
        known_node(document, node)?;
    }
    let now = Moment::now();
    let meant = moves::constraints(document, resource)
        .into_iter()
        .filter(|c| is_about(c, arguments))
        .filter(|c| !arguments.expired || ended(c, now));
    for constraint in meant {
        source.apply(&moves::removal(constraint))?;
        let id = constraint.id().unwrap_or_default();
        output.line(&format!("Removing constraint: {id}"));
    }
    Ok(exit::OK)
}

/// Returns whether a constraint matches `--node`; with `--force`, a move to another node matches too.
fn is_about(constraint: &Element, arguments: &Arguments) -> bool {
    let node = arguments.node.as_deref();
    let is_move = moves::is_preference(constraint);
    node.is_none() || moves::node_of(constraint) == node || (arguments.force && is_move)
}

/// Returns whether the constraint has expired.
fn ended(constraint: &Element, now: Moment) -> bool {
    let mut dates = constraint
        .descendants()
        .filter(|e| e.name() == "date_expression");
    let end = dates.next().and_then(|d| Moment::parse(d.attr("end")?));
    end.is_some_and(|end| end.epoch_s() <= now.epoch_s())
}

/// Returns when the constraint expires, from `--lifetime`.
fn ending(arguments: &Arguments, output: &mut Output) -> Result<Option<Moment>, Failure> {
    let Some(text) = &arguments.lifetime else {
        return Ok(None);
    };
    let end = Duration::parse_strictly(text).and_then(|length| Moment::now().after(&length));
    let end = end.ok_or_else(|| {
        Failure::usage(format!(
            "'{text}' is not a duration; use for example PT1H, PT90M or P1D"
        ))
    })?;
    if !arguments.quiet {
        output.line(&format!("Migration will take effect until: {}", end.show()));
    }
    Ok(Some(end))
}

/// Warns of a ban from a node, and makes its edit.
fn apply_ban(
    source: &mut Source,
    edit: &Operation,
    node: &str,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<(), Failure> {
    let attribute = |name| edit.element.as_ref().and_then(|ban| ban.attr(name));
    let [id, resource] = ["id", "rsc"].map(|name| attribute(name).unwrap_or_default());
    if !arguments.quiet {
        output.line(&format!(
            "WARNING: Creating rsc_location constraint '{id}' with a score of -INFINITY for \
             resource {resource} on {node}.\n\tThis will prevent {resource} from {doing} on {node} \
             until the constraint is removed using the clear option or by editing the CIB with an \
             appropriate tool.\n\tThis will be the case even if {node} is the last node in the \
             cluster",
            doing = match arguments.promoted {
                true => "being promoted",
                false => "running",
            }
        ));
    }
    source.apply(edit)
}
