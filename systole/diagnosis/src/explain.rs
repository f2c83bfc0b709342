//! `systole explain`: why a resource is where it is, what blocks it, and what would have to change.

mod hindered;
mod reasons;
mod remedy;
mod render;

use std::{
    collections::BTreeSet,
    ffi::OsString,
    path::PathBuf,
    process::ExitCode,
    time::{Duration, Instant},
};

use cib::Element;
use clap::Parser;
use protocol::{record::Record, view::NodeView};
use scheduler::{explain::Explanation, view::View};

use crate::{
    history,
    next_start::NextStarts,
    no_primary, restarts,
    status::{Prospects, Supposition, quorum},
    waiting::Waits,
    what_if::Edit,
};
use client::{
    CommonArguments, Failure, Tool, exit,
    output::Output,
    resources,
    source::{self, Source},
    time,
};
use hindered::Corrector;
use remedy::{Case, Goal, Remedy, Search};

/// The time spent searching for changes that would help, in seconds. Each try runs the scheduler, which takes tenths of
/// a second with thousands of resources.
const SEARCH_S: u64 = 10;

/// Explains why a resource runs where it does, or nowhere: the scores and the constraints behind them, what blocks it,
/// and a change that would help. Without a resource: one line for each resource that does not run.
#[derive(Debug, Parser)]
#[command(name = "systole explain", version, disable_version_flag = true)]
pub struct Arguments {
    /// The resource: a primitive, group, clone or bundle, or one instance.
    resource: Option<String>,
    /// Explain why it does, or does not, run on this node.
    #[arg(long, value_name = "NODE", requires = "resource")]
    on: Option<String>,
    /// Explain why it is, or is not, promoted (on that node).
    #[arg(long, requires = "resource")]
    promoted: bool,
    /// Assume this change first; may be repeated. For example 'node-offline NODE', 'standby NODE', 'without
    /// CONSTRAINT', 'resource-fail RESOURCE NODE', 'quorum no', 'ticket-grant TICKET', 'option NAME=VALUE'.
    #[arg(long = "if", value_name = "CHANGE")]
    suppose: Vec<String>,
    /// Read the CIB from this file ("-": standard input).
    #[arg(short = 'x', long = "xml-file", value_name = "FILE")]
    xml_file: Option<PathBuf>,
    /// Explain the state at this time, from the flight recorder: '03:12', '2026-12-21 03:12:05.250', '20 minutes ago'.
    #[arg(long, value_name = "WHEN", conflicts_with = "xml_file")]
    at: Option<String>,
    /// Decide as if it were this time (ISO 8601).
    #[arg(short = 't', long = "set-datetime", value_name = "DATETIME")]
    set_datetime: Option<String>,
    /// Write the CIB, with the assumed changes, to this file.
    #[arg(short = 'I', long = "save-input", value_name = "FILE")]
    save_input: Option<PathBuf>,
    /// Search for changes that would help for at most this many seconds; 0: do not search.
    #[arg(long, value_name = "SECONDS", value_parser = client::values::duration_s, default_value_t = SEARCH_S)]
    search_time: u64,
    /// Print the answer as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// Runs `systole explain`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "systole explain";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let past = self.at.as_deref().map(history::Past::at).transpose()?;
        let (mut cib, live) = match past {
            Some(past) => {
                if !self.json {
                    output.line(&format!("{}\n", past.headline()));
                }
                (past.document, Some(past.view))
            }
            None => (self.document()?, self.running()),
        };
        let now_s = self.moment(&cib)?;
        for edit in live.iter().flat_map(quorum::acts_as_if) {
            edit.apply(&mut cib, now_s)?;
        }
        if let Some(half) = live.as_ref().and_then(half_of_two)
            && !self.json
            && !output.is_xml()
        {
            output.line(&format!("{half}\n"));
        }
        let edits: Vec<Edit> = self
            .suppose
            .iter()
            .map(|text| Edit::parse(text))
            .collect::<Result<_, _>>()?;
        let prospects = Prospects::for_changes(self.live().as_mut(), &cib, &edits, now_s);
        let Supposition {
            document: supposed,
            edits,
            quorum,
        } = prospects.suppose(&cib, edits, now_s)?;
        let corrector = Corrector::of(&prospects, &supposed, now_s);
        let loses_quorum = matches!(quorum, Some(quorum::QuorumEffect::Minority(_)));
        if !self.json && !output.is_xml() {
            let warnings = quorum.and_then(|it| it.line()).into_iter();
            let commits = loses_quorum.then(|| hindered::waiting_commits(&supposed, now_s));
            for line in warnings
                .chain(corrector.warnings())
                .chain(commits.into_iter().flatten())
            {
                output.line(&format!("{line}\n"));
            }
        }
        if live.as_ref().is_some_and(|it| it.quorate) && !self.json && !output.is_xml() {
            let warning = reasons::unprobed(&cib, now_s, self.resource.as_deref());
            warning.inspect(|line| output.line(&format!("{line}\n")));
        }
        if let Some(file) = &self.save_input {
            source::write_document(file, &supposed)?;
        }
        let source = self.live().filter(|_| edits.is_empty());
        let waits = source.map(|mut source| Waits::ask(&mut source, live.as_ref()));
        let waits = waits.unwrap_or_default();
        let name_waits = |all: &mut [Explanation]| {
            reasons::add_waits(&cib, now_s, &waits, all);
        };
        let Some(resource) = &self.resource else {
            // The fencing that is missing would also bring the quorum back, so the actions without one never take place.
            if !edits.is_empty() && !self.json && !(loses_quorum && corrector.has_stall()) {
                tell_changes(&cib, &supposed, corrector.has_stall(), now_s, output);
            }
            let mut all = reasons::idle(&supposed, now_s, edits.is_empty());
            corrector.complete(&mut all, &supposed, now_s);
            name_waits(&mut all);
            let seen = reasons::only_last_seen(&supposed, now_s);
            let code = match all.is_empty() && !seen.is_empty() && !self.json {
                // It is unknown whether they still run.
                true => exit::OK,
                false => self.overview(&all, output),
            };
            if !self.json {
                if !seen.is_empty() {
                    output.line(&format!(
                        "{0} ran when last checked; resources in maintenance are not monitored.",
                        seen.join(", ")
                    ));
                }
                for name in reasons::unpromoted(&supposed, now_s, edits.is_empty()) {
                    output.line(&format!(
                        "{name} is not promoted on any node; to see why: systole explain {name} --promoted"
                    ));
                }
            }
            return Ok(code);
        };
        let before = (!edits.is_empty()).then_some(&cib);
        let question = Question {
            resource,
            on: self.on.as_deref(),
            promoted: self.promoted,
            search: Duration::from_secs(self.search_time),
        };
        let answer = answer(&supposed, before, now_s, &question, &corrector);
        let answer = answer.map_err(|failure| {
            let is_there = supposed.find_id(resource).is_some();
            let deleted = (!is_there).then(|| self.deleted(resource)).flatten();
            deleted.unwrap_or(failure)
        })?;
        let mut answer = Answer { edits, ..answer };
        name_waits(std::slice::from_mut(&mut answer.explanation));
        if output.is_xml() {
            output.element(render::xml(&answer, &supposed));
        } else if self.json {
            output.line(&render::json(&answer, &supposed));
        } else {
            render::text(&answer, &supposed, output);
            if let Some(change) = self.change_before_failure(&cib, now_s, resource) {
                output.line(&format!("\nShortly before it failed, {change}"));
            }
        }
        Ok(exit::OK)
    }
}

impl Arguments {
    fn document(&self) -> Result<Element, Failure> {
        match &self.xml_file {
            Some(file) => source::read_document(file).inspect(source::warn_of_heartbeat),
            None => {
                let mut source = Source::from_environment()?;
                let document = source.document()?;
                if source.is_partial() {
                    client::output::print_error(
                        "warning: access control lists hide a part of the cluster from you, so the cluster may decide otherwise",
                    );
                }
                Ok(document)
            }
        }
    }

    /// Returns the failure to report if the resource in question was deleted from the running cluster.
    fn deleted(&self, resource: &str) -> Option<Failure> {
        let mut source = self.live()?;
        let deletion = history::deletion(source.live().ok()?, resource)?;
        let at = scheduler::show_moment(deletion.at_s);
        Some(Failure::no_such(format!(
            "resource '{resource}' no longer exists: at {at} {deletion} (to restore it: systole config rollback --list)"
        )))
    }

    /// Returns what was changed of a resource shortly before it failed, if a running cluster is asked.
    fn change_before_failure(&self, cib: &Element, now_s: i64, resource: &str) -> Option<Record> {
        let mut source = self.live()?;
        let view = View::of(cib, now_s);
        let revisions = history::before_failures(source.live().ok()?, &view);
        history::shortly_before(&revisions, &view, view.find(resource)?)
    }

    /// Returns the running cluster, unless a file or the past is to be read.
    fn live(&self) -> Option<Source> {
        let live = || Source::from_environment().ok().filter(|s| !s.is_file());
        (self.xml_file.is_none() && self.at.is_none()).then(live)?
    }

    fn running(&self) -> Option<NodeView> {
        self.live()?.live().ok()?.view().ok()
    }

    /// Returns the time to decide for, as in `crm_simulate`: the requested time, else the recorded one, else now.
    fn moment(&self, cib: &Element) -> Result<i64, Failure> {
        if let Some(text) = &self.set_datetime {
            return scheduler::parse_moment(text, time::now_s())
                .ok_or_else(|| Failure::usage(format!("'{text}' is not a date")));
        }
        let recorded = cib.attr("execution-date").and_then(|t| t.parse().ok());
        Ok(recorded.unwrap_or_else(|| jiff::Timestamp::now().as_second()))
    }

    /// Prints a line for each of these resources that do not run.
    fn overview(&self, all: &[Explanation], output: &mut Output) -> u8 {
        if self.json {
            output.line(&render::overview_json(all));
        } else if all.is_empty() {
            output.line(match self.suppose.is_empty() {
                true => "Every resource runs.",
                false => "Every resource would be running after that, unless its agent fails.",
            });
        }
        for explanation in all {
            if !self.json {
                output.line(&render::headline(explanation, None));
            }
            output.element(render::overview_xml(explanation));
        }
        if !all.is_empty() && !self.json {
            output.line("\nFor details: systole explain RESOURCE [--on NODE]");
        }
        exit::OK
    }
}

/// Returns the document after a change as `--if` takes it. It does not ask whether the cluster could follow that change.
pub fn suppose(mut cib: Element, change: &str, now_s: i64) -> Result<Element, Failure> {
    Edit::parse(change)?.apply(&mut cib, now_s)?;
    Ok(cib)
}

/// Prints the actions the cluster would take because of the assumed changes. `waits`: a fencing among them would not succeed.
fn tell_changes(before: &Element, after: &Element, waits: bool, now_s: i64, output: &mut Output) {
    let actions = new_actions(before, after, now_s);
    output.line(match (actions.is_empty(), waits) {
        (true, _) => "The cluster would take no action.",
        (false, true) => "Only once that is resolved, the cluster would:",
        (false, false) => "The cluster would:",
    });
    for action in &actions {
        output.line(&format!("  {action}"));
    }
    output.line("");
}

/// The question to answer.
struct Question<'a> {
    resource: &'a str,
    on: Option<&'a str>,
    promoted: bool,
    /// The time to spend searching for remedies.
    search: Duration,
}

/// Everything the answer consists of, however it is printed.
#[derive(Debug)]
struct Answer {
    explanation: Explanation,
    /// The member of its group that decides where this one runs.
    leader: Option<Explanation>,
    now_s: i64,
    on: Option<String>,
    /// Whether the question is why it is, or is not, promoted.
    promoted: bool,
    goal: Goal,
    /// `None`: no search was wanted.
    search: Option<Search>,
    /// The assumed changes.
    edits: Vec<Edit>,
    /// The explanation without the assumed changes.
    before: Option<Explanation>,
    /// Why it has no primary with the assumed changes, and without them. It is used only where that is so.
    no_primary: [String; 2],
    /// When it is tried again where it has failed, in sentences.
    next_starts: Vec<String>,
    /// Actions that the assumed changes add to the plan for other resources.
    elsewhere: Vec<String>,
}

impl Answer {
    fn remedies(&self) -> &[Remedy] {
        self.search.as_ref().map_or(&[], |search| &search.remedies)
    }

    fn cut_short(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.cut_short)
    }
}

/// Explains a resource and searches for remedies. `before`: the document without the assumed changes.
fn answer(
    cib: &Element,
    before: Option<&Element>,
    now_s: i64,
    question: &Question,
    corrector: &Corrector,
) -> Result<Answer, Failure> {
    let Question { resource, on, .. } = *question;
    let explained = |cib: &Element| {
        let missing = || {
            let meant = resources::meant(cib, resource);
            Failure::no_such(format!("there is no resource '{resource}'{meant}"))
        };
        reasons::explained(cib, now_s, resource).ok_or_else(missing)
    };
    let mut explanation = explained(cib)?;
    corrector.correct(&mut explanation);
    if let Some(node) = on
        && !explanation.nodes.iter().any(|row| row.node == node)
    {
        let all: Vec<&str> = explanation.nodes.iter().map(|r| r.node.as_str()).collect();
        let text = format!(
            "there is no node '{node}'; the nodes are {}",
            all.join(", ")
        );
        return Err(Failure::no_such(text));
    }
    if question.promoted && explanation.promotion.is_empty() && !explanation.decided.is_empty() {
        let text = format!("'{resource}' is not a promotable clone; omit --promoted");
        return Err(Failure::usage(text));
    }
    let goal = remedy::goal(&explanation, on, question.promoted);
    let case = Case {
        cib,
        now_s,
        resource,
        until: Instant::now() + question.search,
    };
    // On a copy every fencing succeeds, so any change would seem to help a resource that waits for one.
    let is_wanted = !question.search.is_zero() && !corrector.waits(resource);
    let mut search = is_wanted.then(|| remedy::find(&case, &explanation, &goal));
    let lifts_bar = |edit: &Edit| matches!(edit, Edit::Without(id) if corrector.is_bar(id));
    if let Some(search) = &mut search {
        search.remedies.retain(|it| !it.edits.iter().any(lifts_bar));
    }
    let elsewhere = before.map_or_else(Vec::new, |before| {
        plan_differences(before, cib, now_s, &explanation)
    });
    let (view, mut leader) = (
        View::of(cib, now_s),
        reasons::leader(cib, now_s, &explanation),
    );
    leader.iter_mut().for_each(|it| corrector.correct(it));
    let why = |view: &View, of: &Explanation| no_primary::why(view, of, view.summary.quorate);
    let earlier = before.map(explained).transpose()?;
    let why_earlier = before
        .zip(earlier.as_ref())
        .map(|(cib, of)| why(&View::of_status(cib, now_s), of));
    let decisive = view.find(&leader.as_ref().unwrap_or(&explanation).resource);
    let next_starts = decisive
        .filter(|_| view.summary.quorate)
        .map(|at| NextStarts::new(cib, &view, now_s).of(at));
    Ok(Answer {
        no_primary: [why(&view, &explanation), why_earlier.unwrap_or_default()],
        next_starts: next_starts.unwrap_or_default(),
        before: earlier,
        leader,
        now_s,
        explanation,
        on: on.map(str::to_owned),
        promoted: question.promoted,
        goal,
        search,
        edits: Vec::new(),
        elsewhere,
    })
}

fn plan_differences(
    before: &Element,
    after: &Element,
    now_s: i64,
    explanation: &Explanation,
) -> Vec<String> {
    let own: Vec<String> = explanation.plan.iter().map(ToString::to_string).collect();
    let mut actions = new_actions(before, after, now_s);
    actions.retain(|action| !own.contains(action));
    actions
}

/// Returns planned actions, as in a transition summary, that the plan for `before` does not have.
pub(crate) fn new_actions(before: &Element, after: &Element, now_s: i64) -> Vec<String> {
    let changes = new_changes(before, after, now_s);
    changes.iter().map(ToString::to_string).collect()
}

/// Like `new_actions`, as values.
pub fn new_changes(before: &Element, after: &Element, now_s: i64) -> Vec<scheduler::Planned> {
    let decide = |cib: &Element| scheduler::schedule(cib, now_s);
    let plan = |cib: &Element| restarts::last_decision(cib, decide, now_s).1.plan;
    let old = BTreeSet::from_iter(plan(before).iter().map(ToString::to_string));
    let mut changes = plan(after);
    changes.retain(|change| !old.contains(&change.to_string()));
    changes
}

/// Returns the warning for a node that has lost the other one of two. It runs on, whatever its policy for a lost
/// quorum.
fn half_of_two(live: &NodeView) -> Option<String> {
    quorum::is_half(live).then(|| {
        format!(
            "NO QUORUM: {} has lost the other one of two nodes. It keeps its resources running and starts nothing new until the \
             other node is back or confirmed down; see: systole status",
            live.node
        )
    })
}

/// Returns the document as the running cluster acts on it: half of two nodes ignores the policy for a lost quorum.
pub fn as_acted_on(cib: &Element, now_s: i64, source: &mut Source) -> Element {
    let mut cib = cib.clone();
    let live = source.live().ok().and_then(|daemon| daemon.view().ok());
    let edits = live.iter().flat_map(quorum::acts_as_if);
    // Setting an option cannot fail.
    edits.for_each(|edit| drop(edit.apply(&mut cib, now_s)));
    cib
}

/// Returns the answer in one line; `None` if there is no such resource.
pub fn in_brief(cib: &Element, now_s: i64, resource: &str) -> Option<String> {
    let explanation = reasons::explained(cib, now_s, resource)?;
    let headline = render::headline(&explanation, None);
    if !no_primary::applies(&explanation) {
        return Some(headline);
    }
    let view = View::of_status(cib, now_s);
    let why = no_primary::why(&view, &explanation, view.summary.quorate);
    Some(format!("{headline} It has no primary: {why}."))
}

/// Prints the answer as text, for `crm_resource --why --verbose`.
///
/// # Errors
/// There is no such resource or node.
pub fn in_words(
    cib: &Element,
    now_s: i64,
    resource: &str,
    on: Option<&str>,
    output: &mut Output,
) -> Result<(), Failure> {
    let question = Question {
        resource,
        on,
        promoted: false,
        search: Duration::from_secs(SEARCH_S),
    };
    let prospects = Prospects::default();
    let corrector = Corrector::of(&prospects, cib, now_s);
    let answer = answer(cib, None, now_s, &question, &corrector)?;
    render::text(&answer, cib, output);
    Ok(())
}
