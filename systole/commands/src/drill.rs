//! `systole drill --live`: causes a fault on the running cluster. It predicts, shows, asks, acts, watches, compares and restores.
//!
//! `plan` and `verdict` decide, and touch nothing. It must never cause anything that outlasts it: see `traces`.

mod checks;
mod firewall;
mod guard;
mod plan;
mod probe;
mod report;
mod rights;
mod switches;
mod traces;
mod verdict;
mod watch;

pub(crate) use guard::guard_again;

use crate::{
    configuration,
    interruption::{self, Notices},
};
use clap::{Args, Parser, Subcommand};
use client::{
    Failure, ask, exit,
    output::{print, print_error},
    source::{Source, of_daemon},
    time, values,
};
use diagnosis::{
    drill::{Forecast, claim::Claim},
    status::{self, Prospects},
};
use ocf_agents::probe::Probe;
use plan::{Fault, Plan};
use probe::Probing;
use recorder::{Deed, DrillStage};
use report::Report;
use scheduler::view::View;
use std::{
    ffi::OsString,
    io::{self, IsTerminal},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};
use traces::Traces;
use watch::Watch;

const NAME: &str = "systole drill";

/// How long a cluster may take to become idle before a drill.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

const INTERRUPTED: Notices = Notices {
    finishing: "The drill lifts its fault, and sends back any service that has come to harm.",
    abandoned: "The fault is lifted in the background, but NO SERVICE IS SENT BACK.",
};

/// Causes a fault on THIS cluster, and checks that every resource survives it. Shows the scheduler's prediction and asks first.
/// The exit code is 1 if an expectation failed, and 107 if the drill was refused.
#[derive(Debug, Parser)]
#[command(name = NAME)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Verb {
    #[command(flatten)]
    Cause(Fault),
    /// Remove the constraint of a drill whose node is gone, before it expires, and let the next drill begin.
    End,
    #[command(hide = true)]
    Guard,
}

#[derive(Debug, Args)]
struct Options {
    /// Drill the running cluster, not a lab.
    #[arg(long, global = true)]
    live: bool,
    /// Only show the prediction, and whether the drill would be refused.
    #[arg(short = 'n', long, global = true)]
    dry_run: bool,
    /// Do not ask.
    #[arg(long, short, global = true)]
    yes: bool,
    /// Go on although the cluster is not healthy, or a service would be lost.
    #[arg(long, global = true)]
    force: bool,
    /// Measure what a client sees at http://…, https://… or tcp://HOST:PORT, 20 times a second; may be repeated [default: the checks of the services].
    #[arg(long, global = true, value_name = "URL", value_parser = Probe::of_url)]
    probe: Vec<Probe>,
    /// Measure it with a shell command that exits with 0 while the service works; may be repeated.
    #[arg(long, global = true, value_name = "COMMAND")]
    probe_command: Vec<String>,
    /// Fail if a resource or a probe is down for longer.
    #[arg(long, global = true, value_name = "TIME", value_parser = values::time_ms)]
    max_downtime: Option<u64>,
    /// The fault ends by itself after this time, whatever becomes of this command.
    #[arg(long, global = true, value_name = "TIME", default_value = "5min", value_parser = limit_ms)]
    limit: u64,
    /// How long to wait afterwards until every node is back and the cluster is idle.
    #[arg(long, global = true, value_name = "TIME", default_value = "10min", value_parser = limit_ms)]
    wait: u64,
    /// Wait for the next monitor of what was started only if its interval is at most this [default: what --limit leaves].
    #[arg(long, global = true, value_name = "TIME", value_parser = values::duration_ms)]
    hold: Option<u64>,
    /// Write the report to this file as JSON.
    #[arg(long, global = true, value_name = "FILE", value_parser = client::report_file::json("drill"))]
    json: Option<PathBuf>,
    /// Write the report to this file as JUnit XML.
    #[arg(long, global = true, value_name = "FILE", value_parser = client::report_file::junit)]
    junit: Option<PathBuf>,
}

fn limit_ms(text: &str) -> Result<u64, String> {
    let ms = values::time_ms(text)?;
    match (5_000..=86_400_000).contains(&ms) {
        true => Ok(ms),
        false => Err("expected a time from 5s to 1d".to_owned()),
    }
}

/// Returns the definition of the command line of `systole drill --live`.
pub fn definition() -> clap::Command {
    <Arguments as clap::CommandFactory>::command()
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let Arguments { verb, options } = match client::arguments(NAME, args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let result = match verb {
        _ if !options.live => Err(Failure::usage("a drill of this cluster needs --live")),
        Verb::Cause(fault) => drill(&fault, &options),
        Verb::End | Verb::Guard if options.dry_run => {
            Err(Failure::usage("--dry-run is only for faults"))
        }
        Verb::End => traces::end_by_hand(),
        Verb::Guard => guard::guard(),
    };
    let code = result.unwrap_or_else(|failure| {
        print_error(&format!("{NAME}: {}", failure.text));
        failure.code
    });
    interruption::take_effect();
    code.into()
}

fn drill(fault: &Fault, options: &Options) -> Result<u8, Failure> {
    let mut source = Source::from_environment()?;
    if !options.dry_run {
        rights::check(&mut source, Some(fault))?;
    }
    let outlook = Outlook::now(&mut source, fault, options)?;
    print(&report::prediction(&outlook.plan, &outlook.forecast));
    for expected in &outlook.switches {
        print(&expected.prediction());
    }
    for warning in &outlook.warnings {
        print(&format!("{warning}\n"));
    }
    if source.is_partial() {
        print(
            "This prediction may be wrong: access control lists hide a part of the cluster from you.\n",
        );
    }
    let outlook = match outlook.permit(options) {
        Ok(()) if options.dry_run => return Ok(exit::OK),
        Ok(()) => consent(&mut source, fault, options, outlook)?,
        Err(refusal) => return Err(refusal),
    };
    let report = carry_out(&mut source, outlook, options)?;
    print(&report.text());
    report.write(options.json.as_deref(), options.junit.as_deref())?;
    Ok(if report.ok { exit::OK } else { exit::ERROR })
}

/// A drill before it begins.
struct Outlook {
    plan: Plan,
    forecast: Forecast,
    /// Why it should not be done.
    objections: Vec<String>,
    /// What it will leave for a person to mend.
    warnings: Vec<String>,
    probes: Vec<Probe>,
    switches: Vec<switches::Expected>,
}

impl Outlook {
    fn now(source: &mut Source, fault: &Fault, options: &Options) -> Result<Self, Failure> {
        let is_idle = configuration::is_idle(source, IDLE_LIMIT)?;
        let (cib, now_s) = (source.document()?, time::now_s());
        if let Some(claim) = Claim::find(&cib).filter(|claim| now_s < claim.until_s) {
            let text = format!(
                "only one drill at a time. {}",
                diagnosis::status::of_drill(&claim, now_s)
            );
            return Err(Failure::new(exit::UNSAFE, text));
        }
        let view = View::of(&cib, now_s);
        let plan = Plan::of(fault, &view, &source.live()?.view().map_err(of_daemon)?)?;
        let forecast = Forecast::of(&cib, &plan.effect(now_s), now_s)?;
        plan.check(&forecast)?;
        traces::check_means(&plan.act, source.live()?.config())?;
        // They include what the nodes lack for their next roles.
        let problems = status::unintended_problems(&cib, &view)?;
        let mut objections: Vec<String> = problems.into_iter().map(|p| p.what).collect();
        objections.extend((!is_idle).then(|| "The cluster is busy.".to_owned()));
        objections.extend(plan.objections(&forecast, &view, &source.own_node()));
        let prospects = (!forecast.fenced.is_empty()).then(|| Prospects::ask(source, &cib, now_s));
        for (node, prospects) in forecast.fenced.iter().zip(prospects.iter().cycle()) {
            objections.extend(prospects.hindrance(node).map(|it| it.warning(node)));
            if prospects.votes().needed().contains(node) {
                objections.push(format!("Without {node} the rest would have no quorum."));
            }
        }
        let switches = switches::expected(&cib, &plan, &forecast);
        let needed = Vec::from_iter(switches.iter().map(|it| it.switch.clone()));
        objections.extend(crate::routes::obstacles(source, &view, &needed));
        let mut probes = options.probes();
        probe::check(&probes)?;
        let mut unchecked = Vec::new();
        if probes.is_empty() {
            probes = checks::probes(&cib);
            unchecked = diagnosis::checks::unchecked(&cib);
        }
        let ends = |top: &str, id: &str| {
            let differs =
                |name| forecast.before.get(name).promoted != forecast.during.get(name).promoted;
            differs(top) || differs(id)
        };
        objections.extend(crate::pgsql::lost_slots(&cib, ends));
        let mut warnings = crate::pgsql::warnings(&cib, ends);
        warnings.retain(|it| !objections.contains(it));
        warnings.extend(diagnosis::checks::caveat(&unchecked));
        let routed = probes.iter().filter(|it| checks::is_routed(&cib, it));
        warnings.extend(routed.map(|probe| {
            format!("The probe {probe} misses a part of the outage: a node that has that address answers itself, wherever Hetzner routes it.")
        }));
        Ok(Self {
            warnings,
            probes,
            switches,
            plan,
            forecast,
            objections,
        })
    }

    fn permit(&self, options: &Options) -> Result<(), Failure> {
        let objections = self.objections.iter();
        let list: String = objections.map(|text| format!("\n  - {text}")).collect();
        if list.is_empty() {
            return Ok(());
        }
        if options.force {
            print(&format!("Forced, although:{list}\n"));
            return Ok(());
        }
        let text = format!("refused:{list}\nMend that first (systole status), or add --force.");
        Err(Failure::new(exit::UNSAFE, text))
    }
}

impl Options {
    fn probes(&self) -> Vec<Probe> {
        let commands = self
            .probe_command
            .iter()
            .map(|line| Probe::of_command(line));
        self.probe.iter().cloned().chain(commands).collect()
    }
}

/// Asks, and makes sure that what was agreed to is still what would happen.
fn consent(
    source: &mut Source,
    fault: &Fault,
    options: &Options,
    shown: Outlook,
) -> Result<Outlook, Failure> {
    let refused = |text: &str| Err(Failure::new(exit::UNSAFE, text));
    if options.yes {
        return Ok(shown);
    }
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return refused("nothing was done: there is no terminal to ask at, so add --yes");
    }
    if !ask::consent("Do this to the running cluster?")? {
        return refused("nothing was done");
    }
    let now = Outlook::now(source, fault, options)?;
    match now.forecast == shown.forecast && now.objections == shown.objections {
        true => Ok(now),
        false => refused("nothing was done: the cluster has changed meanwhile; run this again"),
    }
}

fn carry_out(source: &mut Source, outlook: Outlook, options: &Options) -> Result<Report, Failure> {
    let Outlook {
        plan,
        forecast,
        objections,
        probes,
        switches,
        ..
    } = outlook;
    let [limit, wait] = [options.limit, options.wait].map(Duration::from_millis);
    report::check_writable([&options.json, &options.junit].into_iter().flatten())?;
    let probing = Probing::begin(probes)?;
    let mut watch = Watch::begin(
        source,
        &plan,
        &forecast,
        &probing,
        options.max_downtime,
        options.hold,
    )?;
    // From here on, the guard undoes whatever an early return leaves.
    let traces = Traces::begin(source, &plan, limit + wait)?;
    print(&format!(
        "\nThe fault begins. It ends within {}, even if this command does not.\n",
        time::lasting(options.limit)
    ));
    interruption::put_off(INTERRUPTED);
    watch.during(source, limit, |source| {
        traces.strike(source, &plan.act, limit)
    });
    traces.lift(source, limit)?;
    print("The fault is lifted.\n");
    watch.after(source, wait, &traces.owner());
    if !watch.has_verdict() {
        return Err(Failure::new(
            exit::ERROR,
            "the drill was interrupted and proves nothing; no service had to be sent back",
        ));
    }
    let (mut seen, events) = watch.end(source, &objections);
    seen.probes = probing.end();
    let mut checks = verdict::judge(&plan, &forecast, &seen, options.max_downtime);
    let after = source.document().ok();
    checks.extend(
        switches
            .iter()
            .map(|it| it.check(&seen, after.as_ref(), options.max_downtime)),
    );
    let withdrawn = Deed::Withdrawn(verdict::doubted(&forecast, &checks));
    let report = Report::new(&plan, forecast, seen, checks, events);
    let proved = Deed::Proved(report.proved.clone());
    let verdict = if report.ok {
        DrillStage::Passed
    } else {
        DrillStage::Failed
    };
    let deeds = [withdrawn, proved, Deed::Drill(verdict, plan.what.clone())];
    let mut lines = report.for_history();
    lines.extend(deeds.iter().flat_map(Deed::lines));
    if let Err(failure) = traces.end(source, lines) {
        print_error(&format!(
            "{NAME}: the drill is not in the history: {}",
            failure.text
        ));
    }
    Ok(report)
}
