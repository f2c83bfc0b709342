//! `sim` and `sim-shell`: run simulated clusters, and prove that each checker can fail.

use crate::{
    programs::{BUILD, Rules, simulator},
    run::{self, Show},
    tally::Tally,
};
use clap::Args;
use std::{fs, process::Command};

/// What to simulate.
#[derive(Args, Default)]
pub struct SimArgs {
    /// Number of seeds.
    #[arg(long)]
    pub runs: Option<u64>,
    /// First seed. Without `--runs` only this seed runs, which repeats a failure.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of nodes of each cluster [default: from the seed].
    #[arg(long)]
    pub nodes: Option<u32>,
    /// What happens to the clusters: `Storm`, `Days`, `Lasting` or `Unfenced` [default: from the seed].
    #[arg(long)]
    pub course: Option<String>,
    /// What is special about the clusters, such as `Administrator` [default: from the seed].
    #[arg(long)]
    pub twist: Option<String>,
    /// Add remote nodes and guests to each cluster.
    #[arg(long, conflicts_with_all = ["enumerate", "sample", "mutations"])]
    pub remotes: bool,
    /// Play an agent that always fails one action on one node instead, and expect that the cluster comes to rest.
    #[arg(long, conflicts_with_all = ["enumerate", "sample", "mutations", "remotes"])]
    pub broken_agent: bool,
    /// The value of that cluster option [default: from the seed; both for scripts].
    #[arg(long, value_name = "BOOL")]
    pub last_man_standing: Option<bool>,
    /// End the scripts after about this time, which the sizes share.
    #[arg(long)]
    pub seconds: Option<u64>,
    /// Use only these steps in scripts, separated by commas [default: all].
    #[arg(long)]
    pub verbs: Option<String>,
    /// Simulated hours of each run [default: a minute or two].
    #[arg(long)]
    pub hours: Option<u64>,
    /// Play every script of up to so many steps instead, for two nodes, two with a witness, and three.
    #[arg(long, value_name = "DEPTH")]
    pub enumerate: Option<u64>,
    /// Play random scripts of so many steps instead: `--runs` of them for each of these sizes, and for four and five nodes.
    #[arg(long, value_name = "DEPTH", conflicts_with = "enumerate")]
    pub sample: Option<u64>,
    /// Disable one rule of the core after another, and expect that the rule's checker detects it.
    #[arg(long)]
    pub mutations: bool,
}

/// The clusters on which scripts are played, as values of the simulator's `--nodes`.
pub(crate) const SMALL_SIZES: [&str; 6] = [
    "2",
    "2 --witness",
    "3",
    "2 --majority",
    "2 --witness --majority",
    "3 --majority",
];

/// Those that have too many scripts for an enumeration.
pub(crate) const LARGE_SIZES: [&str; 3] = ["4", "5", "4 --majority"];

/// Number of runs within which a mutation must be detected.
const MUTATION_RUNS: u64 = 600;

/// Number of runs of the shells within which a mutation must be detected.
const SHELL_MUTATION_RUNS: u64 = 16;

/// Runs simulated clusters, or the mutations.
pub fn sim(args: &SimArgs, mut tally: Tally) -> Tally {
    if args.mutations {
        mutations(&mut tally);
        let shells = ShellArgs {
            runs: SHELL_MUTATION_RUNS,
            unproven_off: true,
            ..ShellArgs::default()
        };
        return sim_shell(&shells, tally);
    }
    if args.enumerate.or(args.sample).is_some() {
        return scripts(args, tally);
    }
    let mut command = simulator("sim", Rules::AsShipped);
    for (option, value) in [
        ("--runs", args.runs),
        ("--seed", args.seed),
        ("--nodes", args.nodes.map(u64::from)),
        ("--hours", args.hours),
    ] {
        if let Some(value) = value {
            command.args([option, &value.to_string()]);
        }
    }
    for (option, value) in [
        ("--course", args.course.clone()),
        ("--twist", args.twist.clone()),
        (
            "--last-man-standing",
            args.last_man_standing.map(|is| is.to_string()),
        ),
    ] {
        if let Some(value) = value {
            command.args([option, &value]);
        }
    }
    command.args(args.remotes.then_some("--remotes"));
    command.args(args.broken_agent.then_some("--broken-agent"));
    let outcome = run::run(&mut command, Show::Everything, 4 * BUILD);
    tally.claim("simulated clusters pass every check", outcome.ok);
    tally
}

/// Plays scripts on clusters of several sizes.
fn scripts(args: &SimArgs, mut tally: Tally) -> Tally {
    let sizes = SMALL_SIZES
        .into_iter()
        .chain(LARGE_SIZES.into_iter().filter(|_| args.sample.is_some()));
    let is_wanted = |size: &&str| args.last_man_standing != Some(size.ends_with("--majority"));
    let sizes = Vec::from_iter(sizes.filter(is_wanted));
    for size in &sizes {
        let mut command = simulator("sim", Rules::AsShipped);
        command.arg("--nodes").args(size.split(' '));
        if let Some(verbs) = &args.verbs {
            command.args(["--verbs", verbs]);
        }
        for (option, value) in [
            ("--enumerate", args.enumerate),
            ("--seconds", args.seconds.map(|s| s / sizes.len() as u64)),
            ("--sample", args.sample),
            ("--runs", args.runs),
            ("--seed", args.seed),
        ] {
            command.args(
                value
                    .into_iter()
                    .flat_map(|value| [option.to_owned(), value.to_string()]),
            );
        }
        let outcome = run::run(&mut command, Show::Everything, 4 * BUILD);
        tally.claim(
            &format!("scripts with --nodes {size} pass every check"),
            outcome.ok,
        );
    }
    tally
}

/// Which shells to simulate.
#[derive(Args)]
pub struct ShellArgs {
    /// Number of seeds.
    #[arg(long, default_value_t = 1)]
    pub runs: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Run each seed twice and require identical logs.
    #[arg(long)]
    pub twice: bool,
    /// Run one seed and show the daemons' logs.
    #[arg(long)]
    pub show: bool,
    /// Also flip bits in stored files, zero them and cut them short.
    #[arg(long)]
    pub damage: bool,
    /// Let disks lose synced data, and expect that this is detected.
    #[arg(long)]
    pub lying_disks: bool,
    /// Let power switches report "off" before they have acted, and expect that this is detected.
    #[arg(long, conflicts_with = "lying_disks")]
    pub lying_switches: bool,
    /// Let stonithd report "off" when a switch has only accepted the order, and expect that this is detected.
    #[arg(long, conflicts_with_all = ["lying_disks", "lying_switches"])]
    pub unproven_off: bool,
}

impl Default for ShellArgs {
    fn default() -> Self {
        Self {
            runs: 1,
            seed: 1,
            twice: false,
            show: false,
            damage: false,
            lying_disks: false,
            lying_switches: false,
            unproven_off: false,
        }
    }
}

/// Runs clusters of real shells.
pub fn sim_shell(args: &ShellArgs, mut tally: Tally) -> Tally {
    let rules = match args.unproven_off {
        true => Rules::Breakable,
        false => Rules::AsShipped,
    };
    let mut command = simulator("sim-shell", rules);
    command
        .args(["--runs", &args.runs.to_string()])
        .args(["--seed", &args.seed.to_string()]);
    for (option, wanted) in [
        ("--twice", args.twice),
        ("--show", args.show),
        ("--damage", args.damage),
        ("--lying-disks", args.lying_disks),
        ("--lying-switches", args.lying_switches),
        ("--unproven-off", args.unproven_off),
    ] {
        if wanted {
            command.arg(option);
        }
    }
    let outcome = run::run(&mut command, Show::Everything, 4 * BUILD);
    let what = match (args.lying_disks, args.lying_switches, args.unproven_off) {
        (true, ..) => "disks that lose synced data are detected",
        (_, true, _) => "switches that report \"off\" too early are detected",
        (.., true) => "a stonithd that reports \"off\" without proof is detected",
        _ => "clusters of real shells pass every check",
    };
    tally.claim(what, outcome.ok);
    tally
}

/// Number of histories that are checked, and simulated seconds of faults in each.
const HISTORIES: [&str; 4] = ["--runs", "20", "--faults-s", "60"];

/// Checks that the histories of clients that compare and set are linearizable, and that they are not if crmd answers too early.
pub fn linearizability(mut tally: Tally) -> Tally {
    let tested = run::run(&mut checker("test"), Show::OnlyFailure, BUILD);
    tally.claim("the checker of histories passes its own tests", tested.ok);
    let checked = |name: &str, more: &[&str]| {
        let dir = run::target().join("histories").join(name);
        fs::create_dir_all(&dir).ok()?;
        let mut record = simulator("sim-shell", Rules::Breakable);
        record
            .args(HISTORIES)
            .args(more)
            .arg("--histories")
            .arg(&dir);
        let recorded = run::run(&mut record, Show::OnlyFailure, BUILD);
        let mut check = checker("run");
        check.args(fs::read_dir(dir).ok()?.flatten().map(|file| file.path()));
        Some((recorded.ok, run::run(&mut check, Show::Everything, BUILD)))
    };
    let sound = checked("sound", &[]).is_some_and(|(recorded, check)| recorded && check.ok);
    tally.claim("every history is linearizable", sound);
    let broken = checked("broken", &["--early-answers"]);
    let noticed = broken.is_some_and(|(_, check)| check.output.contains("NOT LINEARIZABLE"));
    tally.claim("a crmd that answers before the commit is detected", noticed);
    tally
}

/// Returns a cargo command for the checker of histories, which is a workspace of its own.
fn checker(verb: &str) -> Command {
    let mut cargo = run::cargo(&[verb, "--quiet", "--locked", "--manifest-path"]);
    cargo.arg(run::root().join("tests/sim-shell/checker/Cargo.toml"));
    cargo.arg("--target-dir").arg(run::target().join("checker"));
    cargo
}

/// Disables each rule of crmd-core in turn, in a single build. A line for each says whether it was detected.
fn mutations(tally: &mut Tally) {
    let runs = MUTATION_RUNS.to_string();
    let mut command = simulator("sim", Rules::Breakable);
    command.args(["--mutations", "--runs", &runs]);
    let outcome = run::run(&mut command, Show::Everything, BUILD);
    let lines = outcome.output.lines().filter_map(|l| l.split_once(": "));
    for (name, said) in lines {
        let noticed = said.starts_with("noticed: ");
        if noticed || said.starts_with("MISSED ") {
            tally.claim(&format!("a core with {name} is detected"), noticed);
        }
    }
    tally.claim(
        "every disabled rule of the core is detected by a checker",
        outcome.ok,
    );
}
