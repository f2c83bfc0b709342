//! Runs steps in a lab and checks the result of each.

use super::{
    checks::{self, Scene},
    dice::Dice,
    lab,
    look::{Said, Seen},
    model::{Model, NODES, Resource},
    news::{DAEMONS, Logs, News},
    steps::{Act, At, Plan, Step, Untouched},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, thread,
    time::{Duration, Instant},
};
use tests::{Ended, lab::Lab};

/// Time limit for a command. Each agent's timeouts are shorter.
const COMMAND: Duration = Duration::from_secs(60);
/// Time limit for the cluster to become idle.
const REST: Duration = Duration::from_secs(60);
/// Time limit for the state to become right. By then, processes that agents leave to end by themselves have ended, and every
/// resource was monitored.
const PATIENCE: Duration = Duration::from_secs(12);
const AGAIN: Duration = Duration::from_millis(150);

/// Conditions that are checked while a step is carried out. The others are in [`checks`].
pub(super) const DONE: &str = "every step finishes in time";
pub(super) const UNTOUCHED: &str = "running resources are not disturbed";
pub(super) const MOVED: &str = "moved resources arrive";

/// A violated condition, and a description.
pub(super) type Wrong = (&'static str, String);

/// A lab in which days are run, and what is known about it.
pub(super) struct LabSession {
    pub(super) lab: Lab,
    pub(super) model: Model,
    /// The commands of the last step.
    pub(super) typed: Vec<String>,
    /// The state at the last check without problems.
    seen: BTreeMap<&'static str, Seen>,
    logs: Logs,
    dice: Dice,
}

impl LabSession {
    /// Uses a lab whose own configuration will be replaced by the first step.
    pub(super) fn open(lab: Lab) -> Result<Self, String> {
        Ok(Self {
            seen: lab::look(&lab)?,
            logs: Logs::of(lab.dir()),
            model: Model::default(),
            typed: Vec::new(),
            dice: Dice::new(0),
            lab,
        })
    }

    /// Sets the day's seed, which also determines on which nodes commands are run.
    pub(super) fn begin(&mut self, seed: u64) {
        self.dice = Dice::new(seed);
    }

    /// Runs a step and checks the result. Returns `None` if the step is not possible now.
    pub(super) fn play(&mut self, step: &Step) -> Option<Vec<Wrong>> {
        let plan = step.plan(&self.model)?;
        let before = std::mem::replace(&mut self.model, plan.after.clone());
        self.typed.clear();
        let mut acts = plan.acts.iter().chain([&Act::Rest]);
        let failed = acts.find_map(|act| self.act(act, &before).err());
        let mut wrong: Vec<Wrong> = failed.into_iter().collect();
        wrong.extend(self.settled(&plan));
        Some(wrong)
    }

    fn act(&mut self, act: &Act, before: &Model) -> Result<(), Wrong> {
        match act {
            Act::Type(at, line) => match self.place(at, before) {
                Some(node) => self.command(node, line).map(drop),
                None => Ok(()),
            },
            Act::Configure { model, options } => self.configure(model, *options, before),
            Act::Rest => {
                let line = format!("crm_resource --wait --timeout {}s", REST.as_secs());
                let node = self.anywhere(before);
                self.command(node, &line).map(drop)
            }
            Act::Untouched(what) => self.untouched(what, before),
        }
    }

    /// Returns a node whose daemons are running both before and after the step.
    fn anywhere(&mut self, before: &Model) -> &'static str {
        let mut running = self.model.running();
        running.retain(|node| before.nodes[node].running);
        self.dice.pick(&running).copied().unwrap_or(NODES[0])
    }

    fn place(&mut self, at: &At, before: &Model) -> Option<&'static str> {
        match at {
            At::Anywhere => Some(self.anywhere(before)),
            At::Node(node) => Some(node),
            At::Resource(id) => self.home(before.resource(id)?),
        }
    }

    /// Returns where a resource was active at the last check without problems.
    pub(super) fn home(&self, resource: &Resource) -> Option<&'static str> {
        let traces = resource.traces();
        let here = |seen: &Seen| traces.iter().all(|t| seen.traces.contains_key(t));
        let mut nodes = self.seen.iter();
        nodes.find(|(_, seen)| here(seen)).map(|(node, _)| *node)
    }

    /// Runs a command that must succeed in time, and returns its output.
    fn command(&mut self, node: &str, line: &str) -> Result<String, Wrong> {
        let began = Instant::now();
        let ended = self.lab.sh(node, line, COMMAND + REST);
        let took = began.elapsed().as_secs_f64();
        self.typed.push(format!("{took:5.2} s  {node}: {line}"));
        let how = match ended.exit_code() {
            0 if took < COMMAND.as_secs_f64() => return Ok(ended.text),
            0 => format!("took {took:.0} s"),
            Ended::TIMED_OUT => format!("did not end within {took:.0} s"),
            code => format!("failed with exit code {code}"),
        };
        Err((
            DONE,
            format!("{node}: {line}: {how}: {}", ended.text.trim()),
        ))
    }

    /// Reads the configuration, replaces its resources and constraints, and writes it back.
    fn configure(&mut self, model: &Model, options: bool, before: &Model) -> Result<(), Wrong> {
        let node = self.anywhere(before);
        let old = self.command(node, "cibadmin --query --scope configuration")?;
        let head = old.split("<resources").next().unwrap_or_default();
        let head = match head.split_once("</crm_config>") {
            Some((_, nodes)) if options => format!("<configuration>{}{nodes}", model.options()),
            _ => head.to_owned(),
        };
        let xml = format!("{head}{}</configuration>", model.xml());
        let file = lab::shared(&self.lab).join("new.xml");
        fs::write(&file, xml).map_err(|e| (DONE, format!("{}: {e}", file.display())))?;
        let line = "cibadmin --replace --scope configuration --xml-file /run/lab/days/new.xml";
        self.command(node, line).map(drop)
    }

    /// Checks that everything that was there before the step is still there and was not restarted.
    pub(super) fn untouched(&self, what: &Untouched, before: &Model) -> Result<(), Wrong> {
        let now = lab::look(&self.lab).map_err(|e| (DONE, e))?;
        let counted = before.resources().filter(|(top, resource)| {
            what.top.as_ref().is_none_or(|t| *t == top.id) && !what.but.contains(&resource.id)
        });
        let counted: BTreeSet<String> = counted.flat_map(|(_, r)| r.traces()).collect();
        let nodes = self.seen.iter();
        for (node, old) in nodes.filter(|(node, _)| what.node.is_none_or(|n| n == **node)) {
            for (trace, life) in old.traces.iter().filter(|(t, _)| counted.contains(*t)) {
                let how = match now[node].traces.get(trace) {
                    Some(same) if same == life => continue,
                    Some(_) => "was restarted",
                    None => "is gone",
                };
                return Err((UNTOUCHED, format!("{node}: {trace} {how}")));
            }
        }
        Ok(())
    }

    /// Prints information for troubleshooting: the commands of the last step, the state reported by the cluster, and the latest
    /// log lines of the daemons.
    pub(super) fn tell(&mut self) {
        for line in &self.typed {
            println!("    {line}");
        }
        let node = self.anywhere(&self.model.clone());
        let ended = self.lab.sh(node, "crm_mon -1rf", COMMAND);
        for line in ended.text.lines() {
            println!("    | {line}");
        }
        for node in NODES {
            let logs = DAEMONS.map(|log| format!("/run/node/{log}")).join(" ");
            let latest = format!("tail -q -n 40 {logs}");
            let log = self.lab.sh(node, &latest, COMMAND);
            for line in log.text.lines() {
                println!("    {node}| {line}");
            }
        }
    }

    /// Restores a correct state after a deliberate violation, and clears the failures.
    pub(super) fn mend(&mut self) {
        let plan = Plan::new(Vec::new(), self.model.clone());
        let _ = self.command(NODES[0], "crm_resource --cleanup");
        self.settled(&plan);
    }

    /// Returns the problems right after a command that is not part of any step, run where this resource is active or on another
    /// node.
    pub(super) fn by_hand(
        &mut self,
        node: &str,
        line: &str,
        on: (&str, &'static str),
    ) -> Vec<Wrong> {
        let mut plan = Plan::new(Vec::new(), self.model.clone());
        plan.on = Some((on.0.to_owned(), on.1));
        let done = self.command(node, line).err();
        let touched = self.untouched(&Untouched::default(), &plan.after).err();
        let looked = self.look(&plan, &mut News::default());
        done.into_iter().chain(touched).chain(looked).collect()
    }

    /// Checks repeatedly until there is no problem or the time limit is reached. Problems in logs do not go away.
    fn settled(&mut self, plan: &Plan) -> Vec<Wrong> {
        let until = Instant::now() + PATIENCE;
        let mut news = News::default();
        let (mut before, mut twice) = (Vec::new(), BTreeSet::new());
        loop {
            let mut wrong = self.look(plan, &mut news);
            let still = wrong
                .iter()
                .filter(|w| w.0 == checks::TWICE && before.contains(*w));
            twice.extend(still.cloned());
            let lasts = |(promise, _): &Wrong| checks::LASTING.contains(promise);
            if wrong.iter().all(lasts) || Instant::now() > until {
                wrong.extend(twice);
                return wrong;
            }
            before = wrong;
            thread::sleep(AGAIN);
        }
    }

    /// Checks everything once. `news` has the log lines since the step began. The logs are evaluated first, because a node that
    /// cannot be checked may have been fenced.
    pub(super) fn look(&mut self, plan: &Plan, news: &mut News) -> Vec<Wrong> {
        news.add(self.logs.news());
        let node = self.anywhere(&self.model.clone());
        let looked = lab::look(&self.lab);
        match looked.and_then(|seen| Ok((seen, lab::said(&self.lab, node)?))) {
            Ok((seen, said)) => self.compare(plan, news, seen, said),
            Err(error) => {
                let fenced = news.fenced.iter().map(|f| (checks::FENCED, f.clone()));
                fenced.chain([(DONE, error)]).collect()
            }
        }
    }

    fn compare(
        &mut self,
        plan: &Plan,
        news: &mut News,
        seen: BTreeMap<&'static str, Seen>,
        said: Said,
    ) -> Vec<Wrong> {
        news.daemons = self.daemons(&seen, plan);
        let scene = Scene {
            model: &self.model,
            seen,
            said,
            news,
        };
        let mut wrong = checks::all(&scene);
        if let Some((id, node)) = &plan.on {
            let is_there = |p: &checks::Place<'_>| p.resource.id == *id && p.node == *node;
            if !scene.places().iter().any(is_there) {
                wrong.push((MOVED, format!("{id} is not on {node}")));
            }
        }
        if wrong.is_empty() {
            self.seen = scene.seen;
        }
        wrong
    }

    /// Returns daemons that have changed or are missing without a reason.
    fn daemons(&self, seen: &BTreeMap<&'static str, Seen>, plan: &Plan) -> Vec<String> {
        let mut wrong = Vec::new();
        for (node, now) in seen {
            let runs = self.model.nodes[node].running;
            let changes = plan.daemons.contains(node);
            for daemon in ["crmd", "stonithd"] {
                let old = self.seen[node].daemons.get(daemon);
                let how = match (runs, now.daemons.get(daemon)) {
                    (true, None) => "is not running",
                    (false, Some(_)) => "is still running",
                    (true, new) if new != old && !changes => "was restarted",
                    _ => continue,
                };
                wrong.push(format!("{daemon} {how} on {node}"));
            }
        }
        wrong
    }
}
