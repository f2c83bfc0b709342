//! The report of `systole status` as the picture that `systole watch` and the web page draw.

use super::{
    Answer, Asked, Fencing, NodeState, Prospects, Recorded, ResourceState, background,
    feature_level, network, node_state, prospects, resources, unsafe_settings,
};
use crate::checks;
use crate::view::in_service;
use crate::{trials::Trials, waiting::Waits, what_if::Edit};
use cib::Element;
use client::{Failure, source::Source};
use dashboard::model::{Node, Picture, Problem, Progress, Resource, Tone};
use protocol::view::NodeView;
use scheduler::{
    Reading,
    view::{Kind, ResourceIndex, Role, View},
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// How long the answers of the fence devices are used again. Some devices take few sessions.
const FENCING_EVERY: Duration = Duration::from_secs(60);

/// How long what the history says is used again. Finding the failed starts takes a search of the whole record.
const RECORDED_EVERY: Duration = Duration::from_secs(10);

/// How long the nodes' trials are used again.
const TRIALS_EVERY: Duration = Duration::from_secs(30);

/// Looks at a running cluster again and again.
#[derive(Debug, Default)]
pub struct Watcher {
    /// What the fence devices said, when, and under which configuration.
    fencing: Option<(Fencing, Instant, String)>,
    /// The links on which the port of the fencing daemon did not answer then.
    blocked: Vec<network::Link>,
    /// What the history says, and when it was read.
    recorded: Option<(Recorded, Instant)>,
    /// The last fresh trials, and when they were asked for.
    trials: Option<(Option<Trials>, Instant)>,
    before: Option<NodeView>,
}

impl Watcher {
    /// Trying the links takes a second if one is down, so it takes their state from the daemons.
    pub fn now(
        &mut self,
        source: &mut Source,
        document: &Element,
        mut live: NodeView,
        now_s: i64,
    ) -> Picture {
        // A node that has just booted is not heard by all others yet, which is no broken path.
        if let Some(before) = self.before.replace(live.clone()) {
            network::keep_lasting(&mut live, &before);
        }
        self.fencing
            .take_if(|(_, at, digest)| at.elapsed() > FENCING_EVERY || *digest != live.digest);
        let (fencing, ..) = self.fencing.get_or_insert_with(|| {
            let view = View::of(document, now_s);
            let mut fencing = Fencing::of(&view);
            fencing.ask(&view, source);
            if live.members.iter().all(|member| member.state == "online") {
                self.blocked = network::ask(&live);
                self.blocked.retain(|link| link.blocks_fencing);
            }
            (fencing, Instant::now(), live.digest.clone())
        });
        let (view, is_limited) = (
            Arc::new(View::of(document, now_s)),
            super::limited::applies(source, Some(&live)),
        );
        self.trials.take_if(|(_, at)| at.elapsed() > TRIALS_EVERY);
        let (trials, _) = self.trials.get_or_insert_with(|| {
            let trying = prospects::try_afresh(view.clone(), is_limited);
            (
                trying.wait(Instant::now() + background::BRIEFLY).flatten(),
                Instant::now(),
            )
        });
        self.recorded
            .take_if(|(_, at)| at.elapsed() > RECORDED_EVERY);
        let (recorded, _) = self
            .recorded
            .get_or_insert_with(|| (Recorded::read(&view, is_limited), Instant::now()));
        let asked = Asked {
            recorded: recorded.clone(),
            trials: Trials::latest(source, trials.clone()),
            low_level: feature_level::too_low(&live, feature_level::is_held(document, now_s)),
            unsafe_settings: unsafe_settings::problems(source, (document, &view), now_s),
            fencing: Some(Fencing {
                last: None,
                left_off: super::devices::left_off(source, &live),
                ..fencing.clone()
            }),
            is_limited,
            links: self.blocked.clone(),
            down_links: network::reported_down_links(source),
            rules: super::lost_voters::rules(source),
            waits: Waits::ask(source, Some(&live)),
            rebooting: super::devices::rebooting(source, &live, now_s),
            ..Asked::of_view(live)
        };
        of(document, asked, now_s)
    }
}

/// The picture of a moment in the past.
pub fn then(document: &Element, live: NodeView, at_s: i64) -> Picture {
    of(document, Asked::of_view(live), at_s)
}

/// The nodes and resources at rest after a change as `explain --if` takes it. `None` if that takes too long to find.
///
/// # Errors
/// The text is no change, or the document does not contain what it names.
pub fn after(
    source: &mut Source,
    document: &Element,
    change: &str,
    now_s: i64,
) -> Result<Option<Picture>, Failure> {
    let prospects = Prospects::for_changes(Some(source), document, &[Edit::parse(change)?], now_s);
    let view = prospects.after(document, change, now_s, crate::settled_state::LIMIT)?;
    Ok(view.map(|view| settled(document, &view, now_s)))
}

fn settled(document: &Element, view: &View, now_s: i64) -> Picture {
    let nodes = view.nodes.iter().map(|n| NodeState {
        name: n.name.clone(),
        state: node_state(n),
        kind: None,
    });
    Picture {
        nodes: nodes.map(|state| node(&state, "")).collect(),
        resources: rows(
            document,
            view,
            &resources(view, &[], &Waits::default(), &Default::default(), now_s),
            false,
            now_s,
        ),
        ..Picture::default()
    }
}

fn of(document: &Element, asked: Asked, now_s: i64) -> Picture {
    let visible = asked
        .is_limited
        .then(|| super::limited::without_hidden(document));
    let document = visible.as_ref().unwrap_or(document);
    let (answer, view) = Answer::at(document, asked, now_s);
    let nodes = answer.nodes.iter().map(|state| node(state, ""));
    let witnesses = answer
        .cluster
        .witnesses
        .iter()
        .map(|state| node(state, ", a witness"));
    let mut summary = answer.summary();
    summary.retain(|line| *line != answer.nodes_line());
    let shown = |problem: &super::Problem| Problem {
        what: problem.what.clone(),
        next: problem.next.clone(),
    };
    Picture {
        node: answer.cluster.node.clone().unwrap_or_default(),
        summary,
        nodes: nodes.chain(witnesses).collect(),
        resources: rows(
            document,
            &view,
            &answer.resources,
            answer.is_partial(),
            now_s,
        ),
        problems: answer.problems.iter().map(shown).collect(),
        notes: answer.notes.iter().map(shown).collect(),
        ..Picture::default()
    }
}

fn node(node: &NodeState, remark: &str) -> Node {
    Node {
        name: node.name.clone(),
        state: format!("{}{remark}", node.state),
        tone: match node.state {
            "online" => Tone::Good,
            "joining" | "leaving" | "standby" | "maintenance" | "shut down" => Tone::Notice,
            _ => Tone::Bad,
        },
    }
}

/// The resources in their groups.
fn rows(
    document: &Element,
    view: &View,
    states: &[ResourceState],
    is_partial: bool,
    now_s: i64,
) -> Vec<Resource> {
    let mut reading = None;
    let mut rows = Vec::new();
    for (number, (place, state)) in in_service::configured(view).zip(states).enumerate() {
        let parent = view
            .resources
            .get(place)
            .and_then(|r| Some((r.parent?, view.resources.get(r.parent?)?)));
        if let Some((at, group)) =
            parent.filter(|(_, p)| p.kind == Kind::Group && p.children.first() == Some(&place))
        {
            let mut own = states.iter().skip(number).take(group.children.len());
            let (state, tone) = match own.any(|it| !it.unprobed_on.is_empty()) {
                true => ("group, not probed yet".to_owned(), Tone::Plain),
                false => group_state(view, at),
            };
            rows.push(Resource {
                id: group.name.clone(),
                state,
                tone,
                ..Resource::default()
            });
        }
        let parts = view
            .primitives(place)
            .into_iter()
            .filter_map(|part| view.resources.get(part));
        let nodes = parts
            .clone()
            .flat_map(|part| in_service::serves_on(view, part));
        let primaries = parts
            .clone()
            .filter(|part| in_service::role_of(part) == Role::Promoted);
        let primaries = primaries.flat_map(|part| in_service::serves_on(view, part));
        let progress = parts
            .filter(|part| part.pending_on.is_some())
            .find_map(|part| {
                let change = in_service::change(view, part, now_s)?;
                let reading = reading.get_or_insert_with(|| Reading::of(document, now_s));
                Some(Progress {
                    for_s: change.for_s?.unsigned_abs(),
                    limit_s: reading
                        .limit_ms(&part.id, change.operation)?
                        .div_ceil(1_000),
                })
            });
        rows.push(Resource {
            id: state.id.clone(),
            is_member: parent.is_some(),
            state: state
                .copies
                .iter()
                .fold(state.describe(is_partial), |words, copy| {
                    format!("{words}; {copy}")
                }),
            tone: tone(state),
            nodes: nodes.map(|node| node.name.clone()).collect(),
            primaries: primaries.map(|node| node.name.clone()).collect(),
            progress,
        });
    }
    rows
}

fn group_state(view: &View, group: ResourceIndex) -> (String, Tone) {
    let members = view.primitives(group).into_iter();
    let mut members = members.filter_map(|at| view.resources.get(at));
    if !in_service::serves(view, group) {
        ("group, not in service".to_owned(), Tone::Plain)
    } else if members.any(|it| checks::silent_on(view, it).is_some()) {
        ("group, running, but DOES NOT ANSWER".to_owned(), Tone::Bad)
    } else {
        ("group, in service".to_owned(), Tone::Plain)
    }
}

fn tone(state: &ResourceState) -> Tone {
    match state {
        s if s.failed || s.uncertain || s.node_is_lost => Tone::Bad,
        s if !s.unprobed_on.is_empty() => Tone::Notice,
        s if s.disabled || s.unwatched || s.removed || !s.changes.is_empty() => Tone::Notice,
        s if s.serves && s.copies.iter().any(|copy| copy.report.problem.is_some()) => Tone::Bad,
        s if s.serves && s.copies.iter().any(|copy| !copy.report.state.is_current()) => {
            Tone::Notice
        }
        s if s.serves => Tone::Good,
        _ => Tone::Bad,
    }
}
