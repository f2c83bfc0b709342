//! The one path of every command that changes the cluster: check, predict, show, ask, act, watch until the result has held, and
//! on failure get the service back.
//!
//! Nothing may be changed before [`Order::is_agreed`], and nothing is predicted from a partial view.

mod checks;
pub(crate) mod copies;
mod holding;
mod recovery;
mod step;

use crate::{
    configuration as config, failures,
    forecast::{self, Forecast, Goal},
    instances,
    interruption::{self, Notices},
    merge,
    report::Report,
    stash::Stash,
    validation,
};
pub(crate) use checks::{Checks, new_advice, new_risks};
use cib::Element;
use clap::Args;
use client::{Failure, exit, source::Source, time, values};
pub(crate) use holding::LONGEST_HOLD;
pub(crate) use recovery::{bring_back, is_harmed};
use scheduler::view::View;
use serde_json::json;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
pub(crate) use step::{Step, on_a_copy, run};

const INTERRUPTED: Notices = Notices {
    finishing: "The change is under way, so this command first sees whether it has to be undone.",
    abandoned: "The cluster goes on with the change, and NOTHING WILL UNDO IT if it fails.",
};

/// The options of a command that shows a change before it makes it.
#[derive(Debug, Args)]
pub(crate) struct Manner {
    /// Only show what would happen.
    #[arg(short = 'n', long)]
    pub(crate) dry_run: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    /// How long to wait for the cluster. It goes on by itself after that.
    #[arg(long, value_name = "TIME", default_value = "10min", value_parser = values::time_ms)]
    timeout: u64,
    /// How long to watch what was started [default: until its next monitor, if that is due within 30s].
    #[arg(long, value_name = "TIME", value_parser = values::duration_ms)]
    hold: Option<u64>,
    /// Keep the change even if it takes a running service down.
    #[arg(long)]
    no_undo: bool,
}

impl Manner {
    pub(crate) fn limit(&self) -> Duration {
        Duration::from_millis(self.timeout)
    }

    /// Asks the person at the terminal, if there is one and `--yes` was not given.
    ///
    /// # Errors
    /// The answer is no.
    pub(crate) fn ask(&self, question: &str, report: &Report) -> Result<(), Failure> {
        match self.yes {
            true => Ok(()),
            false => report.confirm(question),
        }
    }

    /// For a change that gives up data, it is not enough that nobody is there to object.
    ///
    /// # Errors
    /// There is neither `--yes` nor a person to ask.
    pub(crate) fn insist_on_consent(&self, report: &Report) -> Result<(), Failure> {
        match self.yes || self.dry_run || report.can_ask() {
            true => Ok(()),
            false => Err(Failure::new(
                exit::UNSAFE,
                "nothing was changed: to accept that, add --yes",
            )),
        }
    }
}

/// The document and the state after a change. `None` after a dry run, or if a file was changed.
pub(crate) type Outcome = Option<(Element, View)>;

/// A change that has been checked and predicted.
pub(crate) struct Order {
    before: Element,
    /// The document that the change makes, if that is known beforehand.
    after: Option<Element>,
    /// The command's secrets. An agent that judges the change needs those that no node has yet.
    pub(crate) stash: Stash,
    /// What [`Self::carry_out`] does. It is empty if the command makes the change itself.
    steps: Vec<Step>,
    pub(crate) checks: Checks,
    pub(crate) forecast: Option<Forecast>,
    /// Whether the change is undone if it misses its goal, even if no service is lost.
    pub(crate) needs_goal: bool,
    /// What the command itself knows against the change. The person at the terminal is asked then.
    pub(crate) warnings: Vec<String>,
}

impl Order {
    /// Checks and predicts the change from one document to another.
    pub(crate) fn between(source: &Source, before: &Element, after: Option<Element>) -> Self {
        let predictable = after.as_ref().filter(|_| !source.is_partial());
        Self {
            before: before.clone(),
            stash: Stash::default(),
            steps: Vec::new(),
            checks: after
                .as_ref()
                .map(|after| Checks::of(before, after))
                .unwrap_or_default(),
            forecast: predictable.map(|after| Forecast::of(before, after)),
            needs_goal: false,
            warnings: Vec::new(),
            after,
        }
    }

    /// Checks and predicts the change that these steps make to a copy.
    ///
    /// # Errors
    /// They fail in a dry run. Otherwise it is left to the cluster to refuse them: a full `/tmp` must not stand in their way.
    pub(crate) fn of_steps(
        source: &Source,
        before: &Element,
        steps: Vec<Step>,
        manner: &Manner,
    ) -> Result<Self, Failure> {
        let after = match (!source.is_partial()).then(|| on_a_copy(&steps, before)) {
            Some(Err(failure)) if manner.dry_run => return Err(failure),
            after => after.and_then(Result::ok),
        };
        Ok(Self::between(source, before, after).by(steps))
    }

    /// Sets the steps that [`Self::carry_out`] runs.
    pub(crate) fn by(self, steps: Vec<Step>) -> Self {
        Self { steps, ..self }
    }

    /// Takes the whole path with the steps. It asks only if something may stop that is not `meant` to.
    pub(crate) fn carry_out(
        &self,
        source: &mut Source,
        manner: &Manner,
        report: &mut Report,
        meant: &[String],
        goal: impl Fn(&View) -> Goal,
    ) -> Result<Outcome, Failure> {
        self.show(source, report);
        let is_harmless = self.forecast.as_ref().is_some_and(|f| {
            let ends = |_: &str, id: &str| f.demotes.contains(id);
            f.stops.iter().all(|name| meant.contains(name))
                && self.warnings.is_empty()
                && crate::pgsql::warnings(&self.before, ends).is_empty()
        });
        if !self.is_agreed(manner, (!is_harmless).then_some("Go on?"), report)? {
            return Ok(None);
        }
        let steps = |source: &mut Source, _: &mut Report| {
            self.steps.iter().try_for_each(|step| step.apply(source))
        };
        self.act(source, manner, report, steps, goal)
    }

    pub(crate) fn show(&self, source: &Source, report: &mut Report) {
        report.set("predicted", json!(self.forecast.is_some()));
        if let Some(forecast) = &self.forecast {
            forecast.tell(report);
            if let Some(doubt) = forecast.doubt.as_ref().filter(|_| !source.is_file()) {
                report.line(doubt);
            }
            let ends = |_: &str, id: &str| forecast.demotes.contains(id);
            let mut warnings = crate::pgsql::warnings(&self.before, ends);
            warnings.extend(copies::erased(&self.before, forecast));
            warnings.extend(self.warnings.iter().cloned());
            if !warnings.is_empty() {
                report.list("warnings", "Warning", &warnings);
            }
        } else if source.is_partial() {
            report.line("The effect cannot be predicted: access control lists hide a part of the cluster from you.");
        }
        self.checks.tell(report);
    }

    /// Unless the user has chosen to go on, insists on the checks, and has the agents judge changed parameters.
    ///
    /// # Errors
    /// There are problems.
    pub(crate) fn pass(
        &self,
        source: &mut Source,
        force: bool,
        report: &mut Report,
    ) -> Result<(), Failure> {
        self.checks.pass(force)?;
        let asks_agents =
            !(force || self.checks.is_tolerant || source.is_file() || source.is_partial());
        let Some(after) = self.after.as_ref().filter(|_| asks_agents) else {
            return Ok(());
        };
        let [before, after] = [&self.before, after].map(|it| self.stash.revealed(it));
        let rejected = validation::rejected_changes(&before, &after, &source.own_node());
        report.list("problems", "PROBLEMS", &rejected);
        if rejected.is_empty() {
            Ok(())
        } else {
            Err(checks::refusal())
        }
    }

    /// Returns false in a dry run.
    ///
    /// # Errors
    /// The change is known to cost a service, or the person at the terminal says no.
    pub(crate) fn is_agreed(
        &self,
        manner: &Manner,
        question: Option<&str>,
        report: &Report,
    ) -> Result<bool, Failure> {
        if !manner.no_undo {
            self.refuse_repeated_harm()?;
        }
        match question {
            _ if manner.dry_run => report.line("Nothing was changed (--dry-run)."),
            Some(question) => manner.ask(question, report)?,
            None => {}
        }
        Ok(!manner.dry_run)
    }

    /// Refuses to stop a service only because of a failure from which an earlier command has brought it back.
    fn refuse_repeated_harm(&self) -> Result<(), Failure> {
        let stopping = self.forecast.as_ref().filter(|f| !f.stops.is_empty());
        let (Some(forecast), Some(after)) = (stopping, &self.after) else {
            return Ok(());
        };
        let view = View::of(&self.before, time::now_s());
        let nodes = failures::nodes_recovered_from(&self.before, &view);
        if nodes.is_empty() {
            return Ok(());
        }
        let mended = Forecast::of(
            &self.before,
            &failures::without(after, &view, |_, node| nodes.contains(node)),
        );
        let lost = &forecast.stops - &mended.stops;
        if lost.is_empty() || mended.end.is_none() {
            return Ok(());
        }
        let text = format!(
            "nothing was changed: {} would stop, because the last move to {} has failed\n\
             Correct the cause, and then run: systole service cleanup\nTo accept the outage: --no-undo",
            forecast::listed(&lost),
            forecast::listed(&nodes)
        );
        Err(Failure::new(exit::UNSAFE, text))
    }

    /// Makes the change, waits for its effect, and watches that it holds.
    ///
    /// # Errors
    /// The change was refused, or has failed. If it has cost a service, it is undone first, and the message says with what result.
    pub(crate) fn act(
        &self,
        source: &mut Source,
        manner: &Manner,
        report: &mut Report,
        change: impl FnOnce(&mut Source, &mut Report) -> Result<(), Failure>,
        goal: impl Fn(&View) -> Goal,
    ) -> Result<Outcome, Failure> {
        report.set("undone", json!(false));
        if !manner.no_undo && !source.is_file() {
            interruption::put_off(INTERRUPTED);
        }
        let made = change(source, report).inspect(|()| report.set("changed", json!(true)));
        if source.is_file() {
            made?;
            report.line("The file was changed.");
            return Ok(None);
        }
        let after = self.after.clone().or_else(|| source.document().ok());
        let watched = made
            .map_err(Setback::from)
            .and_then(|()| self.watch(source, manner, report, &goal));
        let Setback {
            failure,
            needs_undo,
        } = match watched {
            Ok(state) => return Ok(Some(state)),
            Err(setback) => setback,
        };
        // Any other code says that the change was refused, or that the cluster is still at work.
        let may_undo = failure.code == exit::ERROR && !manner.no_undo;
        let Some(after) =
            after.filter(|_| may_undo && (needs_undo || self.has_cost_a_service(source)))
        else {
            return Err(failure);
        };
        if self.needs_goal && self.is_replaced(source, &after) {
            let text = format!(
                "{}\nSomebody has replaced the change meanwhile, so nothing was undone.",
                failure.text
            );
            return Err(Failure::new(failure.code, text));
        }
        let result = self.undo(source, &after, manner, report);
        let cause = failure
            .text
            .replace(forecast::DOES_NOT_RUN, "after the change, this DID NOT RUN");
        Err(Failure::new(failure.code, format!("{cause}\n{result}")))
    }

    /// Fails if new settings have harmed a copy of the clone `name`, unless the user does not want to wait for that.
    pub(crate) fn check_copies(
        &self,
        source: &mut Source,
        manner: &Manner,
        name: &str,
    ) -> Result<(), Failure> {
        match manner.hold {
            Some(0) => Ok(()),
            _ => copies::check_settings(source, &self.before, name),
        }
    }

    /// Undoes the change because a later step has failed, unless the user wants to keep it. `finish` then does what the old
    /// configuration needs to take effect again. Adds the result to the failure.
    pub(crate) fn take_back(
        &self,
        source: &mut Source,
        manner: &Manner,
        report: &mut Report,
        failure: Failure,
        finish: impl FnOnce(&mut Source, &mut Report) -> Result<(), Failure>,
    ) -> Failure {
        let may_undo = failure.code == exit::ERROR && !manner.no_undo;
        let Some(after) = self.after.as_ref().filter(|_| may_undo) else {
            return failure;
        };
        let result = self.undo(source, after, manner, report);
        let rest = finish(source, report)
            .err()
            .map(|it| format!("\nAfter that, {}", it.text));
        Failure::new(
            failure.code,
            format!("{}\n{result}{}", failure.text, rest.unwrap_or_default()),
        )
    }

    fn watch(
        &self,
        source: &mut Source,
        manner: &Manner,
        report: &mut Report,
        goal: &dyn Fn(&View) -> Goal,
    ) -> Result<(Element, View), Setback> {
        let (began, unknown) = (Instant::now(), Forecast::default());
        let forecast = self.forecast.as_ref().unwrap_or(&unknown);
        let (document, view) = forecast.wait(source, manner.limit(), goal)?;
        let before = View::of(&self.before, time::now_s());
        if forecast.end.is_none()
            && !forecast::in_service(&before).is_subset(&forecast::in_service(&view))
        {
            // With a goal that is missed, the cluster has to be idle at several looks.
            let (_, settled) = forecast.wait(source, manner.limit(), &|_| Goal::Missed)?;
            self.tell_unpredicted_stops(&before, &settled, report)?;
        }
        let failures = forecast.unforeseen_failures(&view);
        report.set("failures", json!(failures));
        for failure in failures {
            report.line(&format!("Meanwhile, {failure}"));
        }
        if self.needs_goal && goal(&view) != Goal::Reached {
            let text =
                "the change was made, but has not had its effect\nTo see why: systole status";
            return Err(Setback {
                failure: Failure::new(exit::ERROR, text),
                needs_undo: true,
            });
        }
        let mut started = instances::started(&before, &view);
        started.retain(|(name, _), _| forecast.end.is_none() || forecast.starts.contains(name));
        let running = instances::of(&view).into_iter();
        started.extend(running.filter(|((name, _), _)| forecast.rechecked.contains(name)));
        let usual = holding::until_monitored(&started, LONGEST_HOLD)
            .min(manner.limit().saturating_sub(began.elapsed()));
        match holding::first_failure(
            source,
            &view,
            &started,
            manner.hold.map_or(usual, Duration::from_millis),
            || false,
        )? {
            None if manner.hold == Some(0) => Ok((document, view)),
            None => match copies::new_problems(source, &self.before, &view, &started)? {
                None => Ok((document, view)),
                Some(problems) => Err(Setback {
                    // A former primary that does not follow lacks the newest commits, so there is no way back to it.
                    needs_undo: problems.has_cost_a_standby
                        && instances::keep_primaries(&before, &view),
                    failure: Failure::new(
                        exit::ERROR,
                        format!("after the change, this is WRONG:{}", problems.lines),
                    ),
                }),
            },
            Some(((name, _), then)) => Err(Setback {
                needs_undo: forecast::in_service(&before).contains(&name),
                failure: forecast::not_in_service(&then, &BTreeSet::from([name])),
            }),
        }
    }

    /// Without a prediction, a stop may be what the user wants. It is a setback only if the change has made the service fail.
    fn tell_unpredicted_stops(
        &self,
        before: &View,
        now: &View,
        report: &mut Report,
    ) -> Result<(), Setback> {
        let stops = &forecast::in_service(before) - &forecast::in_service(now);
        report.set("stops", json!(stops));
        let homes = instances::of(before);
        let has_failed = instances::new_failures(before, now)
            .keys()
            .any(|place @ (name, _)| {
                let is_touched = self.steps.is_empty() || !homes.contains_key(place);
                is_touched && stops.contains(name)
            });
        if has_failed {
            return Err(Setback {
                failure: forecast::not_in_service(now, &stops),
                needs_undo: true,
            });
        }
        if !stops.is_empty() {
            report.line(&format!("OUT OF SERVICE now: {}", forecast::listed(&stops)));
        }
        Ok(())
    }

    /// Whether something has gone out of service, or keeps failing, that was meant to stay in service.
    fn has_cost_a_service(&self, source: &mut Source) -> bool {
        let (Some(forecast), Ok(document)) = (&self.forecast, source.document()) else {
            return false;
        };
        let [before, now] = [&self.before, &document].map(|d| View::of(d, time::now_s()));
        let serving = &forecast::in_service(&now) - &forecast.restless(&now);
        let mut due = &forecast::in_service(&before) - &forecast.stops;
        if !self.steps.is_empty() {
            // A stop or a standby must not end because something that it has not touched fails at the same time.
            let touched = forecast
                .starts
                .iter()
                .flat_map(|name| [name.clone(), forecast::primary(name)]);
            due = &due & &touched.collect();
        }
        forecast.end.is_some() && !due.is_subset(&serving)
    }

    /// Whether nothing of this change is left in the configuration.
    fn is_replaced(&self, source: &mut Source, after: &Element) -> bool {
        source.document().is_ok_and(|present| {
            let [old, new, present] =
                [&self.before, after, &present].map(|d| d.child("configuration").unwrap_or(d));
            old != new && merge::reverted(old, new, present) == *present
        })
    }

    /// Takes back this change, but not those that others have made meanwhile. Returns the result in words.
    fn undo(
        &self,
        source: &mut Source,
        after: &Element,
        manner: &Manner,
        report: &mut Report,
    ) -> String {
        let [old, new] = [&self.before, after].map(|d| d.child("configuration").unwrap_or(d));
        let reverted = config::change(source, |present| {
            *present = merge::reverted(old, new, present)
        });
        if let Err(failure) = reverted {
            return format!("The change COULD NOT BE UNDONE: {}", failure.text);
        }
        report.set("undone", json!(true));
        // An unrelated service may have moved meanwhile for its own reasons.
        let scope = self
            .forecast
            .as_ref()
            .map(|it| it.scope.clone())
            .unwrap_or_default();
        let wrong = recovery::forget_failures_of_edited(source, &self.before, after)
            .and_then(|()| bring_back(source, &self.before, &scope, "systole", manner.limit()))
            .and_then(|mut wrong| {
                let longest = manner.hold.map_or(LONGEST_HOLD, Duration::from_millis);
                wrong.extend(hold(
                    source,
                    &View::of(&self.before, time::now_s()),
                    longest,
                    || false,
                )?);
                Ok(wrong)
            })
            .unwrap_or_else(|failure| vec![failure.text]);
        failures::note_recovery(source, &self.before);
        report.set("still_wrong", json!(wrong));
        let wrong = wrong.join("\n  ");
        // A restart or a clean-up has no change to take back.
        match (old != new, wrong.is_empty()) {
            (true, true) => "The change was undone, and everything runs where it did. To keep such a change: --no-undo".to_owned(),
            (true, false) => format!("The change was undone, but this is STILL WRONG:\n  {wrong}"),
            (false, true) => "Everything was brought back, and runs where it did.".to_owned(),
            (false, false) => format!("After an attempt to bring everything back, this is STILL WRONG:\n  {wrong}"),
        }
    }
}

/// Why a change has not ended well.
struct Setback {
    failure: Failure,
    /// Whether it is undone even if every service runs at this moment.
    needs_undo: bool,
}

impl From<Failure> for Setback {
    fn from(failure: Failure) -> Self {
        Self {
            failure,
            needs_undo: false,
        }
    }
}

/// Watches all that was started since `before` until it has been monitored again. Returns what has failed, in words.
pub(crate) fn hold(
    source: &mut Source,
    before: &View,
    longest: Duration,
    ends_early: impl Fn() -> bool,
) -> Result<Vec<String>, Failure> {
    let view = View::of(&source.document()?, time::now_s());
    let started = instances::started(before, &view);
    let failed = holding::first_failure(
        source,
        &view,
        &started,
        holding::until_monitored(&started, longest),
        ends_early,
    )?;
    Ok(Vec::from_iter(failed.map(|((name, node), _)| {
        format!("{name} failed on {node} soon after its start")
    })))
}
