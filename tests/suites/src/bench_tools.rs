//! `bench tools`: measures every tool that works on a file, with few resources and with ten times as many.

mod document;

use crate::{
    programs::{self, executable},
    run,
    usage::{self, Usage},
};
use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

const NODES: u32 = 16;
/// The numbers of resources.
pub(crate) const SIZES: [u32; 2] = [200, 2_000];
/// Target: how many times the processor time and memory the larger size may cost.
const GROWTH: f64 = 15.0;
/// Target: how many times the processor time of [`SIMULATE`] the advice of [`VERIFY`] may cost.
const ADVICE: f64 = 3.0;
/// Time limit for one run, in seconds.
const LIMIT_S: u64 = 300;

const SIMULATE: &str = "crm_simulate -S -x running.xml";
const VERIFY: &str = "crm_verify -V -x running.xml";

/// The commands, with their exit codes. `CIB_file` is a fresh copy of `running.xml`. A `+` is a blank within a word.
const COMMANDS: &[(&str, i32)] = &[
    (SIMULATE, 0),
    ("crm_simulate -S -x stopped.xml", 0),
    ("crm_simulate -R -s -x running.xml", 0),
    ("crm_simulate -S -x running.xml --node-down node1", 0),
    ("crm_verify -x running.xml", 0),
    (VERIFY, 0),
    ("crm_mon -1", 0),
    ("crm_mon -1 -rfnotcAL", 0),
    ("crm_mon --output-as=xml", 0),
    ("crm_mon --output-as=html", 0),
    ("crm_resource --list", 0),
    ("crm_resource --list-all-operations", 0),
    ("crm_resource --why", 0),
    ("crm_resource -r r4 -A", 0),
    ("crm_resource -r r8 --move", 0),
    ("crm_resource -r r8 -m -p target-role -v Stopped", 0),
    ("cibadmin -Q", 0),
    ("cibadmin -Q --xpath //primitive", 0),
    ("cibadmin --modify -x stopped.xml", 0),
    ("cibadmin --replace -x running.xml", 0),
    ("crm_diff -o stopped.xml -n running.xml", 1),
    ("crm_attribute -N node1 -n site -v east", 0),
    ("crm_standby -N node1 -v on", 0),
    ("crm_failcount -G -r r8 -N node1", 0),
    ("crm_ticket -L", 0),
    ("crm_rule -c -r in-2999", 111),
    ("crm_shadow --batch --force --create copy", 0),
    ("ocf-runner start r8 --env --cib running.xml", 0),
    ("status", 1),
    ("service list", 0),
    ("explain", 0),
    ("explain r6", 0),
    ("explain --if standby+node1", 0),
];

/// Runs every command `runs` times at each size.
pub(crate) fn tools(runs: u32) -> ExitCode {
    if !programs::build("release") {
        return ExitCode::FAILURE;
    }
    let [Some(small), Some(large)] = SIZES.map(Files::make) else {
        println!(
            "the documents cannot be written in {}",
            run::target().display()
        );
        return ExitCode::FAILURE;
    };
    let [few, many] = SIZES;
    println!("{NODES} nodes, medians by processor time; wanted: at most {GROWTH} times\n");
    println!(
        "| command | CPU s, {few} resources | {many} | times | peak MiB, {few} | {many} | times |"
    );
    println!("|---|---|---|---|---|---|---|");
    let mut ok = true;
    let mut mark = |ratio: f64, most: f64| {
        ok &= ratio <= most;
        format!(
            "{ratio:.1}{}",
            if ratio <= most { "" } else { " **missed**" }
        )
    };
    let (mut simulate_s, mut verify_s) = (f64::NAN, f64::NAN);
    for &(command, code) in COMMANDS {
        let shown = command.replace('+', " ");
        let [Some(a), Some(b)] = [&small, &large].map(|files| files.median(command, code, runs))
        else {
            println!(
                "| `{shown}` | failed | | {} | | | |",
                mark(f64::NAN, GROWTH)
            );
            continue;
        };
        let (time, memory) = (
            mark(b.cpu_s / a.cpu_s, GROWTH),
            mark(b.peak_mib / a.peak_mib, GROWTH),
        );
        println!(
            "| `{shown}` | {:.3} | {:.3} | {time} | {:.0} | {:.0} | {memory} |",
            a.cpu_s, b.cpu_s, a.peak_mib, b.peak_mib
        );
        match command {
            SIMULATE => simulate_s = b.cpu_s,
            VERIFY => verify_s = b.cpu_s,
            _ => {}
        }
    }
    let times = mark(verify_s / simulate_s, ADVICE);
    println!(
        "\nWith {many} resources, `{VERIFY}` costs {times} times `{SIMULATE}`; wanted: at most {ADVICE}"
    );
    if ok {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// A folder with the documents of one size.
struct Files(PathBuf);

impl Files {
    fn make(resources: u32) -> Option<Self> {
        let files = Self(run::target().join(format!("bench-tools/{resources}")));
        fs::create_dir_all(&files.0).ok()?;
        fs::write(
            files.0.join("stopped.xml"),
            document::stopped(NODES, resources),
        )
        .ok()?;
        let started = files.run("crm_simulate -S -x stopped.xml -O running.xml")?;
        started.ended.then_some(files)
    }

    /// Returns the median run, or `None` if any had another exit code.
    fn median(&self, command: &str, code: i32, runs: u32) -> Option<Usage> {
        let once = |_| {
            fs::copy(self.0.join("running.xml"), self.0.join("cib.xml")).ok()?;
            self.run(command).filter(|used| used.code == Some(code))
        };
        usage::median((0..runs).map(once).collect::<Option<_>>()?)
    }

    fn run(&self, command: &str) -> Option<Usage> {
        // The node's configuration does not exist, so that no command can reach a cluster on this machine.
        let variables = [
            "CIB_file=cib.xml",
            "CIB_shadow_dir=.",
            "SYSTOLE_CONFIG=none.toml",
        ];
        let mut args: Vec<OsString> = vec![
            "-u".into(),
            "CIB_shadow".into(),
            "-C".into(),
            self.0.clone().into(),
        ];
        args.extend(variables.map(OsString::from));
        args.push(executable("release").into());
        args.extend(command.split(' ').map(|word| word.replace('+', " ").into()));
        usage::of(Path::new("env"), &args, LIMIT_S)
    }
}
