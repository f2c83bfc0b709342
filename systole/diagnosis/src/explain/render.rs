//! Prints the answer: as text, the main thing first, or as JSON or XML.

use cib::Element;
use scheduler::{
    explain::{Contribution, Explanation, NodeReasons, Place, Reason, Role, Why, show_score},
    view::View,
};
use serde_json::{Value, json};

use super::{Answer, reasons, remedy::Goal, remedy::Remedy};
use crate::{no_primary, status::can_fence, what_if::Edit};
use client::output::Output;

/// The most actions on other resources that are printed.
const MAX_ELSEWHERE: usize = 20;

/// Returns the answer in one sentence.
pub(super) fn headline(e: &Explanation, on: Option<&str>) -> String {
    let name = &e.resource;
    if let Some(node) = on {
        return headline_on(e, node);
    }
    if let Some((node, reason)) = reasons::unknown_on(e) {
        return unknown(e, node, reason);
    }
    if let Some(reason) = reasons::not_serving(e) {
        return not_serving(e, reason);
    }
    let Some(first) = e.decided.first() else {
        return format!("{name} does not run: {}.", main_reason(e));
    };
    let where_now: Vec<&str> = e.current.iter().map(|p| p.node.as_str()).collect();
    let where_then: Vec<String> = e.decided.iter().map(shown_place).collect();
    let then = where_then.join(", ");
    let stays = e
        .decided
        .iter()
        .all(|p| where_now.contains(&p.node.as_str()))
        && e.current.len() == e.decided.len();
    let to_promote = e.decided.iter().filter(|p| p.role == Role::Promoted);
    let to_promote = to_promote.map(|p| p.node.as_str());
    let to_promote = Vec::from_iter(to_promote.filter(|node| !is_promoted_now(e, node)));
    let mut line = if stays && !to_promote.is_empty() {
        format!(
            "{name} runs on {}, and is not yet promoted on {}.",
            where_now.join(", "),
            to_promote.join(", ")
        )
    } else if stays {
        format!("{name} runs on {then} and stays there.")
    } else if e.current.is_empty() {
        format!("{name} starts on {then}.")
    } else if e.current.len() == 1 && e.decided.len() == 1 {
        let verb = if e
            .plan
            .iter()
            .any(|p| p.action == scheduler::PlannedAction::Migrate)
        {
            "migrates"
        } else {
            "moves"
        };
        format!(
            "{name} {verb} from {} to {}.",
            where_now.join(", "),
            shown_place(first)
        )
    } else {
        format!(
            "{name} runs on {}, and will run on {then}.",
            where_now.join(", ")
        )
    };
    for wait in &e.waits {
        line.push_str(&format!(" But {}.", wait.text));
    }
    line
}

/// Returns whether it is promoted on a node already. The scheduler counts a promotion in progress as done.
fn is_promoted_now(e: &Explanation, node: &str) -> bool {
    let is_promoted = |place: &Place| place.node == node && place.role == Role::Promoted;
    let is_unsettled =
        |it: &Reason| reasons::is_current_state(it) && it.about.as_deref() == Some(node);
    e.current.iter().any(is_promoted) && !e.waits.iter().any(is_unsettled)
}

/// Returns the answer for a resource that is on a node but not available. Says where it will run if that is elsewhere.
fn not_serving(e: &Explanation, reason: &Reason) -> String {
    let is_here = |place: &Place| e.current.iter().any(|p| p.node == place.node);
    let then = match e.decided.iter().all(is_here) {
        true => String::new(),
        false => format!(" It will run on {}.", places(&e.decided)),
    };
    let waits = e.waits.iter().filter(|it| !reasons::is_current_state(it));
    let waits = String::from_iter(waits.map(|it| format!(" But {}.", it.text)));
    format!(
        "{} is not available yet: {}.{then}{waits}",
        e.resource, reason.text
    )
}

/// Returns the answer for a resource whose node is lost, with everything else that keeps it there.
fn unknown(e: &Explanation, node: &str, reason: &Reason) -> String {
    let name = &e.resource;
    let others = e.blockers.iter().skip(1).map(named);
    let all: Vec<String> = std::iter::once(named(reason)).chain(others).collect();
    let why = all.join("; ");
    format!("{name} was on {node} and may still run there; it cannot start elsewhere yet: {why}.")
}

/// Returns the first line for the question that was asked; otherwise like [`headline`].
fn first_line(answer: &Answer, e: &Explanation) -> String {
    let on = answer.on.as_deref();
    let present = reasons::not_serving(e);
    if let Some(reason) = present.filter(|r| on.is_none_or(|node| r.about.as_deref() == Some(node)))
    {
        return not_serving(e, reason);
    }
    if !answer.promoted {
        let leader = answer.leader.as_ref().filter(|_| *e == answer.explanation);
        let followed = leader.and_then(|leader| following(e, leader, on));
        return followed.unwrap_or_else(|| headline(e, on));
    }
    let name = &e.resource;
    let promoted: Vec<&str> = e
        .promotion
        .iter()
        .filter(|row| row.is_chosen)
        .map(|row| row.node.as_str())
        .collect();
    let row = e.promotion.iter().find(|row| Some(row.node.as_str()) == on);
    let chosen = |nodes: &[&str]| {
        let is_done = nodes.iter().all(|node| is_promoted_now(e, node));
        let verb = if is_done { "is" } else { "will be" };
        format!("{name} {verb} promoted on {}.", nodes.join(", "))
    };
    match (on, row) {
        (Some(node), Some(row)) if row.is_chosen => chosen(&[node]),
        (Some(node), Some(row)) => match row.blockers.first() {
            Some(reason) => format!("{name} is not promoted on {node}: {}.", named(reason)),
            None => format!("{name} is not promoted on {node}."),
        },
        (Some(_), None) => headline(e, on),
        (None, _) if !promoted.is_empty() => chosen(&promoted),
        (None, _) => {
            let [now, before] = &answer.no_primary;
            let why = if *e == answer.explanation {
                now
            } else {
                before
            };
            format!("{name} is not promoted anywhere: {why}.")
        }
    }
}

/// Returns why a member of a group is not there, if another member is the cause.
fn following(e: &Explanation, leader: &Explanation, on: Option<&str>) -> Option<String> {
    let (name, first) = (&e.resource, &leader.resource);
    let Some(node) = on else {
        let why = main_reason(leader);
        let text =
            format!("{name} does not run because {first}, in the same group, does not run: {why}.");
        return (e.decided.is_empty() && leader.decided.is_empty()).then_some(text);
    };
    let row = leader.nodes.iter().find(|r| r.node == node)?;
    if row.is_chosen && e.decided.iter().any(|p| p.node == node) {
        let now = e.current.iter().any(|p| p.node == node);
        let verb = if now { "runs" } else { "will run" };
        return Some(format!("{name} {verb} on {node}, with {first}."));
    }
    let reason = leader.blockers.iter().chain(&row.blockers).next()?;
    let why = named(reason);
    Some(format!(
        "{name} is not on {node} because {first}, in the same group, is not: {why}."
    ))
}

fn headline_on(e: &Explanation, node: &str) -> String {
    let name = &e.resource;
    if let Some((lost, reason)) = reasons::unknown_on(e) {
        return unknown(e, lost, reason);
    }
    let Some(row) = e.nodes.iter().find(|row| row.node == node) else {
        return format!("{name} is not on {node}.");
    };
    if row.is_chosen {
        let score = row.score.map_or_else(String::new, |s| {
            format!(", where its score is {}", show_score(s))
        });
        let now = e.current.iter().any(|p| p.node == node);
        let verb = if now { "runs" } else { "will run" };
        return format!("{name} {verb} on {node}{score}.");
    }
    let reasons: Vec<String> = e.blockers.iter().chain(&row.blockers).map(named).collect();
    let now = e.current.iter().any(|p| p.node == node);
    let verb = if now { "leaves" } else { "is not on" };
    match reasons.first() {
        Some(reason) => format!("{name} {verb} {node}: {reason}."),
        None => format!("{name} {verb} {node}."),
    }
}

fn shown_place(place: &Place) -> String {
    match place.role {
        Role::Promoted => format!("{} (promoted)", place.node),
        _ => place.node.clone(),
    }
}

/// Returns why it does not run at all: what holds everywhere, else the reason all nodes share, else the reason for each
/// node.
fn main_reason(e: &Explanation) -> String {
    if let Some(reason) = e.blockers.first() {
        return named(reason);
    }
    let firsts: Vec<&Reason> = e.nodes.iter().filter_map(|r| r.blockers.first()).collect();
    match firsts.as_slice() {
        [] => "the cluster gives no reason".to_owned(),
        [first, rest @ ..] if rest.iter().all(|r| *r == *first) => named(first),
        // A single error that rules out every node is reported for the node where it happened.
        [first, rest @ ..] if rest.iter().all(|r| is_same_error(r, first)) => {
            let there = |row: &&NodeReasons| first.about.as_ref() == Some(&row.node);
            let row = e.nodes.iter().find(there);
            named(row.and_then(|r| r.blockers.first()).unwrap_or(first))
        }
        _ => format!("no node can run it ({})", for_each_node(e).join("; ")),
    }
}

/// Returns what rules out each node; nodes with the same reason are grouped.
fn for_each_node(e: &Explanation) -> Vec<String> {
    let mut groups: Vec<(String, Vec<&str>, String)> = Vec::new();
    for row in &e.nodes {
        let Some(reason) = row.blockers.first().map(named) else {
            continue;
        };
        let there = reason.replace(&format!("on {}", row.node), "there");
        match groups.iter_mut().find(|(same, ..)| *same == there) {
            Some((_, nodes, _)) => nodes.push(&row.node),
            None => groups.push((there, vec![&row.node], reason)),
        }
    }
    let lines = groups
        .iter()
        .map(|(there, nodes, reason)| match nodes.as_slice() {
            [node] => format!("{node}: {reason}"),
            nodes => format!("{}: {there}", nodes.join(", ")),
        });
    lines.collect()
}

fn is_same_error(one: &Reason, other: &Reason) -> bool {
    one.why == Why::HardError && other.why == Why::HardError && one.about == other.about
}

/// Returns a reason followed by the id it comes from.
fn named(reason: &Reason) -> String {
    match &reason.id {
        Some(id) if !says(&reason.text, id) => format!("{} [{id}]", reason.text),
        _ => reason.text.clone(),
    }
}

/// Returns whether a text contains an id as a separate word.
fn says(text: &str, id: &str) -> bool {
    let goes_on = |c: char| c.is_alphanumeric() || "-_.:".contains(c);
    text.match_indices(id).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        let mut after = text[at + id.len()..].chars();
        // A colon or full stop ends a word unless more of the word follows it.
        let joined = match (after.next(), after.next()) {
            (Some(':' | '.'), Some(next)) => goes_on(next),
            (Some(':' | '.') | None, _) => false,
            (Some(next), _) => goes_on(next),
        };
        !joined && !before.is_some_and(goes_on)
    })
}

/// Prints the whole answer as text.
pub(super) fn text(answer: &Answer, cib: &Element, output: &mut Output) {
    let e = &answer.explanation;
    if !answer.edits.is_empty() {
        let all: Vec<String> = answer.edits.iter().map(ToString::to_string).collect();
        output.line(&format!("If {}:", all.join(", and ")));
    }
    output.line(&first_line(answer, e));
    if !answer.promoted && no_primary::applies(e) {
        let [why, _] = &answer.no_primary;
        output.line(&format!("It has no primary: {why}."));
    }
    answer.next_starts.iter().for_each(|line| output.line(line));
    if let Some(before) = &answer.before {
        let was = first_line(answer, before);
        output.line(&format!("Without that: {was}"));
        changed_rows(before, e, output);
    }
    if !answer.elsewhere.is_empty() {
        output.line("\nOther resources would:");
        for line in answer.elsewhere.iter().take(MAX_ELSEWHERE) {
            output.line(&format!("  {line}"));
        }
        let more = answer.elsewhere.len().saturating_sub(MAX_ELSEWHERE);
        if more > 0 {
            output.line(&format!("  … and {more} more"));
        }
    }
    if let Some(member) = e.member.as_ref().filter(|m| **m != e.resource) {
        output.line(&format!("\nIts member {member} decides where it runs."));
    }
    if let Some(leader) = &answer.leader {
        let first = &leader.resource;
        output.line(&format!(
            "\nIt is in a group with {first} and runs where {first} runs."
        ));
    }
    let decisive = answer.leader.as_ref().unwrap_or(e);
    let whose = answer.leader.as_ref().map(|leader| &*leader.resource);
    table(decisive, whose, answer.on.as_deref(), output);
    promotion(e, output);
    blockers(decisive, answer.on.as_deref(), output);
    remedies(answer, cib, output);
}

/// Prints the nodes whose scores the assumed changes alter.
fn changed_rows(before: &Explanation, after: &Explanation, output: &mut Output) {
    for row in &after.nodes {
        let was = before.nodes.iter().find(|b| b.node == row.node);
        let was = was.and_then(|w| w.score);
        if was != row.score {
            let shown = |s: Option<i32>| s.map_or_else(|| "none".to_owned(), show_score);
            let (was, is) = (shown(was), shown(row.score));
            output.line(&format!("  {}: score {was} -> {is}", row.node));
        }
    }
}

/// Prints the scores of each node. `whose`: the resource they belong to, if that is not the one in question.
fn table(e: &Explanation, whose: Option<&str>, on: Option<&str>, output: &mut Output) {
    let node_width = e
        .nodes
        .iter()
        .map(|r| r.node.len())
        .max()
        .unwrap_or(0)
        .max(4);
    let is_wanted = e.nodes.iter().any(|row| row.is_wanted);
    let is_unknown = reasons::unknown_on(e).is_some();
    let of = whose.map_or_else(String::new, |name| format!(" of {name}"));
    let mark = match (is_wanted, is_unknown) {
        (true, _) => ">: it would run there if it could",
        (false, true) => "*: it last ran there",
        (false, false) => "*: it will run there",
    };
    output.line(&format!("\nScores{of} ({mark})"));
    for row in &e.nodes {
        let mark = match (row.is_chosen, row.is_wanted) {
            (true, _) => '*',
            (false, true) => '>',
            _ => ' ',
        };
        let score = row.score.map_or_else(|| "-".to_owned(), show_score);
        let instance = if row.instance == e.resource || e.member.as_ref() == Some(&row.instance) {
            String::new()
        } else {
            format!("  ({})", row.instance)
        };
        let pointer = if on == Some(row.node.as_str()) {
            "  <--"
        } else {
            ""
        };
        output.line(&format!(
            "{mark} {:<node_width$}  {score:>9}{instance}{pointer}",
            row.node
        ));
        for part in &row.contributions {
            output.line(&format!(
                "  {:<node_width$}  {:>9}  {}",
                "",
                shown_amount(part),
                with_id(&part.reason)
            ));
        }
    }
}

/// Prints which instances are promoted, with the scores that decide it.
fn promotion(e: &Explanation, output: &mut Output) {
    if e.promotion.is_empty() {
        return;
    }
    output.line("\nPromotion (*: it will be promoted)");
    let width = e.promotion.iter().map(|r| r.node.len()).max().unwrap_or(4);
    for row in &e.promotion {
        let mark = if row.is_chosen { '*' } else { ' ' };
        let score = row.score.map_or_else(|| "-".to_owned(), show_score);
        let (node, instance) = (&row.node, &row.instance);
        output.line(&format!("{mark} {node:<width$}  {score:>9}  ({instance})"));
        for part in &row.contributions {
            let (amount, text) = (shown_amount(part), with_id(&part.reason));
            output.line(&format!("  {:<width$}  {amount:>9}  {text}", ""));
        }
        for reason in &row.blockers {
            let text = with_id(reason);
            output.line(&format!(
                "  {:<width$}  {:>9}  not promoted: {text}",
                "", ""
            ));
        }
    }
}

fn shown_amount(part: &Contribution) -> String {
    let score = show_score(part.amount);
    if part.replaces {
        format!("={score}")
    } else if part.amount >= 0 {
        format!("+{score}")
    } else {
        score
    }
}

/// Returns a reason with its id in front, because people look for the id.
fn with_id(reason: &Reason) -> String {
    match &reason.id {
        Some(id) if !says(&reason.text, id) => format!("{id}: {}", reason.text),
        _ => reason.text.clone(),
    }
}

fn blockers(e: &Explanation, on: Option<&str>, output: &mut Output) {
    let rows = e.nodes.iter().filter(|row| match on {
        Some(node) => row.node == node,
        None => !row.blockers.is_empty(),
    });
    let mut lines: Vec<String> = e
        .blockers
        .iter()
        .chain(
            e.waits
                .iter()
                .filter(|wait| !reasons::is_current_state(wait)),
        )
        .map(|reason| format!("  everywhere: {}", with_id(reason)))
        .collect();
    for row in rows {
        let each = row.blockers.iter().map(with_id);
        lines.extend(each.map(|text| format!("  {}: {text}", row.node)));
    }
    if !lines.is_empty() {
        output.line("\nBlocked by");
        for line in lines {
            output.line(&line);
        }
    }
}

fn remedies(answer: &Answer, cib: &Element, output: &mut Output) {
    if answer.search.is_none() {
        return;
    }
    let wanted = wanted(answer);
    let Some((first, rest)) = answer.remedies().split_first() else {
        if answer.goal == Goal::Different {
            // It runs, and no other place was asked for.
            return;
        }
        if answer.cut_short() {
            output.line(&format!(
                "\nNo change was found {wanted} before the search timed out; allow more time with --search-time SECONDS."
            ));
        } else {
            output.line(&format!("\nNo single change was found {wanted}."));
        }
        return;
    };
    output.line(&format!("\nHow {wanted} (tried on a copy)"));
    remedy(first, answer.now_s, cib, output);
    for other in rest {
        output.line("  or");
        remedy(other, answer.now_s, cib, output);
    }
}

fn wanted(answer: &Answer) -> String {
    let name = &answer.explanation.resource;
    match &answer.goal {
        Goal::Run => format!("to get {name} running"),
        Goal::On(node) => format!("to get {name} running on {node}"),
        Goal::Promoted(Some(node)) => format!("to get {name} promoted on {node}"),
        Goal::Promoted(None) => format!("to get {name} promoted"),
        Goal::Away(node) => format!("to move {name} off {node}"),
        Goal::Different if answer.promoted => {
            format!("to get {name} promoted elsewhere")
        }
        Goal::Different => format!("to get {name} running elsewhere"),
        Goal::NoWait => format!("to keep {name} from waiting"),
        Goal::Known => format!("to get {name} into a known state"),
    }
}

fn remedy(remedy: &Remedy, now_s: i64, cib: &Element, output: &mut Output) {
    for edit in &remedy.edits {
        // Forgetting a failure is useless while its cause persists.
        if let Edit::CleanUp(resource, node) | Edit::ForgetFailures(resource, node) = edit {
            let cause = reasons::failure(cib, now_s, resource, node);
            let cause = cause.map_or_else(String::new, |text| format!(": {text}"));
            output.line(&format!("  first fix the cause{cause}; then"));
        }
        output.line(&format!("  {}", instruction(edit, cib, now_s)));
    }
    output.line(&format!("    then it runs on {}", places(&remedy.after)));
}

fn places(all: &[Place]) -> String {
    let mut nodes: Vec<String> = all.iter().map(shown_place).collect();
    nodes.dedup();
    nodes.join(", ")
}

/// Returns what to do: the command, ready to be typed, or a description if there is none.
fn instruction(edit: &Edit, cib: &Element, now_s: i64) -> String {
    let Some((words, _)) = edit.command(cib) else {
        return edit.in_words();
    };
    let command = typed(&words);
    match edit {
        Edit::Fenced(node) if can_fence(&View::of(cib, now_s)) => format!(
            "wait until the cluster has fenced {node}; only if it cannot, {}:\n  {command}",
            edit.in_words()
        ),
        Edit::Fenced(_) => format!("{}:\n  {command}", edit.in_words()),
        _ => command,
    }
}

fn typed(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|w| process::shell::typed(w)).collect();
    words.join(" ")
}

/// Returns the whole answer as JSON.
pub(super) fn json(answer: &Answer, cib: &Element) -> String {
    let e = &answer.explanation;
    let remedies: Vec<Value> = answer
        .remedies()
        .iter()
        .map(|r| json_remedy(r, cib))
        .collect();
    let mut value = json!({
        "resource": e.resource,
        "kind": e.kind,
        "answer": first_line(answer, e),
        "current": json_places(&e.current),
        "decided": json_places(&e.decided),
        "plan": e.plan.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "blockers": e.blockers.iter().map(json_reason).collect::<Vec<_>>(),
        "waits": e.waits.iter().map(json_reason).collect::<Vec<_>>(),
        "nodes": e.nodes.iter().map(json_node).collect::<Vec<_>>(),
        "promotion": e.promotion.iter().map(json_node).collect::<Vec<_>>(),
        "goal": wanted(answer),
        "remedies": remedies,
        "search_cut_short": answer.cut_short(),
    });
    if let Some(object) = value.as_object_mut() {
        if let Some(member) = &e.member {
            object.insert("member".to_owned(), json!(member));
        }
        if !answer.next_starts.is_empty() {
            object.insert("next_starts".to_owned(), json!(answer.next_starts));
        }
        if let Some(node) = &answer.on {
            object.insert("on".to_owned(), json!(node));
        }
        if let Some(before) = &answer.before {
            let edits: Vec<String> = answer.edits.iter().map(ToString::to_string).collect();
            object.insert("if".to_owned(), json!(edits));
            object.insert("before".to_owned(), json!(json_places(&before.decided)));
            object.insert("elsewhere".to_owned(), json!(answer.elsewhere));
        }
    }
    format!("{value:#}")
}

/// Returns one line for each resource that does not run, as JSON.
pub(super) fn overview_json(all: &[Explanation]) -> String {
    let each = all
        .iter()
        .map(|e| json!({ "resource": e.resource, "kind": e.kind, "answer": headline(e, None) }));
    format!("{:#}", Value::from(each.collect::<Vec<_>>()))
}

fn json_places(all: &[Place]) -> Vec<Value> {
    let one = |p: &Place| json!({ "node": p.node, "role": p.role.text(), "instance": p.instance });
    all.iter().map(one).collect()
}

fn json_reason(reason: &Reason) -> Value {
    let mut value = json!({ "why": reason.why.as_str(), "text": reason.text });
    if let Some(object) = value.as_object_mut() {
        for (name, text) in [
            ("id", &reason.id),
            ("rule", &reason.rule),
            ("about", &reason.about),
        ] {
            if let Some(text) = text {
                object.insert(name.to_owned(), json!(text));
            }
        }
        for (name, wanted, have) in &reason.amounts {
            let amount = json!({ "name": name, "wanted": wanted, "have": have });
            let list = object.entry("amounts").or_insert_with(|| json!([]));
            if let Some(list) = list.as_array_mut() {
                list.push(amount);
            }
        }
    }
    value
}

fn json_node(row: &NodeReasons) -> Value {
    let part = |p: &Contribution| {
        let mut value = json_reason(&p.reason);
        if let Some(object) = value.as_object_mut() {
            object.insert("amount".to_owned(), json!(show_score(p.amount)));
            if p.replaces {
                object.insert("replaces".to_owned(), json!(true));
            }
        }
        value
    };
    json!({
        "node": row.node,
        "instance": row.instance,
        "score": row.score.map(show_score),
        "chosen": row.is_chosen,
        "wanted": row.is_wanted,
        "contributions": row.contributions.iter().map(part).collect::<Vec<_>>(),
        "blockers": row.blockers.iter().map(json_reason).collect::<Vec<_>>(),
    })
}

fn json_remedy(remedy: &Remedy, cib: &Element) -> Value {
    let steps: Vec<Value> = remedy
        .edits
        .iter()
        .map(|edit| match edit.command(cib) {
            Some((words, on_file)) => {
                json!({ "if": edit.to_string(), "command": words, "works_on_file": on_file })
            }
            None => json!({ "if": edit.to_string(), "do": edit.in_words() }),
        })
        .collect();
    json!({ "steps": steps, "after": json_places(&remedy.after) })
}

/// Returns the whole answer as XML.
pub(super) fn xml(answer: &Answer, cib: &Element) -> Element {
    let e = &answer.explanation;
    let mut out = overview_xml(e);
    out.set_attr("answer", first_line(answer, e));
    for (name, all) in [("current", &e.current), ("decided", &e.decided)] {
        let mut list = Element::new(name);
        for place in all {
            list.push(xml_place(place));
        }
        out.push(list);
    }
    for reason in e.blockers.iter().chain(&e.waits) {
        out.push(xml_reason("blocker", reason));
    }
    for row in &e.nodes {
        out.push(xml_node("node", row));
    }
    for row in &e.promotion {
        out.push(xml_node("promotion", row));
    }
    if answer.cut_short() {
        out.set_attr("search-cut-short", "true");
    }
    for remedy in answer.remedies() {
        let mut element = Element::new("remedy");
        for edit in &remedy.edits {
            let mut step = Element::new("step").with_attr("if", edit.to_string());
            match edit.command(cib) {
                Some((words, _)) => step.set_attr("command", typed(&words)),
                None => step.set_attr("do", edit.in_words()),
            }
            element.push(step);
        }
        for place in &remedy.after {
            element.push(xml_place(place));
        }
        out.push(element);
    }
    for line in &answer.elsewhere {
        out.push(Element::new("elsewhere").with_attr("action", line));
    }
    out
}

/// Returns only the answer in one sentence, as XML.
pub(super) fn overview_xml(e: &Explanation) -> Element {
    Element::new("explanation")
        .with_attr("resource", &e.resource)
        .with_attr("kind", e.kind)
        .with_attr("answer", headline(e, None))
}

fn xml_place(place: &Place) -> Element {
    Element::new("place")
        .with_attr("node", &place.node)
        .with_attr("role", place.role.text())
        .with_attr("instance", &place.instance)
}

fn xml_reason(name: &str, reason: &Reason) -> Element {
    let mut element = Element::new(name).with_attr("why", reason.why.as_str());
    for (name, text) in [
        ("id", &reason.id),
        ("rule", &reason.rule),
        ("about", &reason.about),
    ] {
        if let Some(text) = text {
            element.set_attr(name, text);
        }
    }
    element.with_attr("text", &reason.text)
}

fn xml_node(name: &str, row: &NodeReasons) -> Element {
    let mut element = Element::new(name)
        .with_attr("name", &row.node)
        .with_attr("instance", &row.instance)
        .with_attr("chosen", row.is_chosen.to_string());
    if let Some(score) = row.score {
        element.set_attr("score", show_score(score));
    }
    for part in &row.contributions {
        let mut contribution = xml_reason("contribution", &part.reason);
        contribution.set_attr("amount", show_score(part.amount));
        element.push(contribution);
    }
    for reason in &row.blockers {
        element.push(xml_reason("blocker", reason));
    }
    element
}
