//! `fuzz`: runs libFuzzer on the parser, on the whole scheduler and on everything that strangers and fence devices can send, with the stable compiler.

use crate::{
    run::{self, Show, cargo},
    tally::Tally,
};
use clap::Args;
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// What to fuzz, and for how long.
#[derive(Args)]
pub(crate) struct FuzzArgs {
    /// Minutes for each target.
    #[arg(long, default_value_t = 10)]
    pub(crate) minutes: u64,
    /// Run only this target (parse, schedule, handshake, join, scrape, agent, hosts, hetzner, ha_cf, haresources, corosync).
    pub(crate) target: Option<String>,
}

/// Targets that take documents.
const OF_DOCUMENTS: [&str; 2] = ["parse", "schedule"];
/// Targets that take what strangers and fence devices can send. They write their own first inputs.
const OF_STRANGERS: [&str; 6] = ["handshake", "join", "scrape", "agent", "hosts", "hetzner"];
/// Targets that take the files that `systole migrate` reads. They too write their own first inputs.
const OF_OLD_CLUSTERS: [&str; 3] = ["ha_cf", "haresources", "corosync"];
/// Compiler flags for coverage counters. These options of LLVM are stable.
const COVERAGE: &str = "-Cpasses=sancov-module -Ccodegen-units=1 \
     -Cllvm-args=-sanitizer-coverage-level=4 \
     -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
     -Cllvm-args=-sanitizer-coverage-pc-table \
     -Cllvm-args=-sanitizer-coverage-trace-compares --cfg fuzzing";
/// Largest document for the fuzzer, in bytes. It would be slow with larger ones.
const MOST_BYTES: u64 = 24 * 1024;
const BUILD: Duration = Duration::from_secs(1800);
/// Additional time before a target is killed.
const GRACE: Duration = Duration::from_secs(120);

/// Runs the targets one after another.
pub(crate) fn fuzz(args: &FuzzArgs, tally: &mut Tally) {
    targets(args.target.as_deref(), args.minutes * 60, tally);
}

/// Runs one target or all, each for so many seconds.
pub(crate) fn targets(only: Option<&str>, seconds: u64, tally: &mut Tally) {
    let Some(triple) = triple() else {
        return tally.check("rustc reports its target", false);
    };
    let dir = run::target().join("fuzz");
    let mut build = cargo(&[
        "build",
        "--release",
        "--locked",
        "--quiet",
        "--target",
        &triple,
    ]);
    build
        .args(only.into_iter().flat_map(|name| ["--bin", name]))
        .arg("--manifest-path")
        .arg(run::root().join("tests/fuzz/Cargo.toml"))
        .arg("--target-dir")
        .arg(&dir)
        .env("RUSTFLAGS", COVERAGE);
    if !run::run(&mut build, Show::OnlyFailure, BUILD).ok {
        return tally.check("the fuzz targets build (this needs a C++ compiler)", false);
    }
    let seeds = match seeds(&dir) {
        Ok(seeds) => seeds,
        Err(error) => return tally.check(&format!("seeds for the fuzz targets: {error}"), false),
    };
    let wanted = |name: &&str| only.is_none_or(|only| only == *name);
    let all = OF_DOCUMENTS.into_iter().chain(OF_STRANGERS);
    for name in all.chain(OF_OLD_CLUSTERS).filter(wanted) {
        let program = dir.join(&triple).join("release").join(name);
        let ok = one(&program, &dir, &seeds, name, seconds);
        tally.check(&format!("fuzz {name}, {seconds} s"), ok);
    }
}

fn one(program: &Path, dir: &Path, seeds: &Path, name: &str, seconds: u64) -> bool {
    let corpus = dir.join("corpus").join(name);
    let found = dir.join("found").join(format!("{name}-"));
    let made = fs::create_dir_all(&corpus).and_then(|()| fs::create_dir_all(dir.join("found")));
    if let Err(error) = made {
        println!("{}: {error}", corpus.display());
        return false;
    }
    let mut command = Command::new(program);
    command
        .arg(format!("-max_total_time={seconds}"))
        .args(["-timeout=30", "-rss_limit_mb=3072", "-max_len=65536"])
        .args(["-print_final_stats=1", "-verbosity=0"])
        .arg(format!("-artifact_prefix={}", found.display()))
        .env("SYSTOLE_FUZZ_CORPUS", &corpus)
        .arg(&corpus)
        .args(OF_DOCUMENTS.contains(&name).then_some(seeds));
    run::run(
        &mut command,
        Show::Everything,
        Duration::from_secs(seconds) + GRACE,
    )
    .ok
}

/// Returns the compiler's target. If it is given to cargo, the flags do not apply to build scripts.
fn triple() -> Option<String> {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc).arg("-vV").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("host: "))?;
    Some(line.to_owned())
}

/// Creates a folder with the initial documents for the fuzzer: the examples, and the smaller recorded configurations if they are
/// next to the workspace.
fn seeds(dir: &Path) -> io::Result<PathBuf> {
    let seeds = dir.join("seeds");
    fs::create_dir_all(&seeds)?;
    let mut files = vec![run::root().join("examples/three-nodes/cib.xml")];
    if let Ok(recorded) = fs::read_dir(run::root().join("../shared/pacemaker-scheduler/xml")) {
        files.extend(recorded.flatten().map(|entry| entry.path()));
    }
    for file in files {
        if let Some(name) = file.file_name()
            && fs::metadata(&file)?.len() <= MOST_BYTES
        {
            fs::copy(&file, seeds.join(name))?;
        }
    }
    Ok(seeds)
}
