//! The long suites of `cargo xtask`: comparisons with Pacemaker, its clients, endurance runs, booted machines, fuzzing and benchmarks.

mod bench_cluster;
mod bench_scheduler;
mod bench_tools;
mod beside;
mod clients;
mod conformance;
mod days;
mod differential;
mod fuzz;
mod machines;
mod soak;
mod usage;

use clap::{Parser, Subcommand, ValueEnum};
use std::process::ExitCode;
use xtask::{
    dist, programs, run,
    tally::{self, Tally},
};

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    bin_name = "cargo xtask",
    about = "The long suites"
)]
struct Args {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Compare the release build with the recorded decisions and answers of Pacemaker in ../shared.
    Conformance,
    /// Compare our decisions with those of Debian's Pacemaker for random configurations.
    Differential(differential::DifferentialArgs),
    /// Run the same steps on Debian's Pacemaker and on our cluster, and compare the calls to the agents.
    Beside(beside::BesideArgs),
    /// Play the same overlapping faults on Debian's Pacemaker and on our cluster, and compare the time without service; or play them on a database, and check its writes.
    Storms(beside::storms::StormsArgs),
    /// Run ordinary days of an administrator in a lab without faults, and check the nodes after every step.
    Days(days::DaysArgs),
    /// Test crmsh, pcs, an exporter, scripts and agents, unchanged, with only our programs installed.
    Clients(clients::ClientsArgs),
    /// Run libFuzzer on the parser, on the whole scheduler, and on what strangers can send.
    Fuzz(fuzz::FuzzArgs),
    /// Install servers and Pacemaker, run all that `test` leaves out, then new seeds and drills until the time is up.
    Soak {
        /// Duration in minutes.
        #[arg(long, default_value_t = 60)]
        minutes: u64,
    },
    /// Boot Debian, install the package, and play an upgrade, reboots, crashes, shared storage, a migration and automation.
    Machines(machines::MachinesArgs),
    /// Print measurements as tables.
    Bench {
        /// What to measure.
        what: Benchmark,
        /// For `stalls`, `pair`, `busy`, `keepalived`, `patroni`, `sentinel` and `mariadb`: measure only the rows whose names contain this text.
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        only: String,
        /// Number of runs [default: 10, and 5 for `pair`, `busy`, `keepalived`, `patroni`, `sentinel` and `mariadb`].
        #[arg(long)]
        runs: Option<u32>,
        #[command(flatten)]
        peer: bench_scheduler::Peer,
    },
    /// Answer a simulated BMC of `machines`.
    #[command(hide = true)]
    Bmc(machines::BmcArgs),
    /// Be the client of `bench keepalived`, and print the answers.
    #[command(hide = true)]
    Ask,
    /// Measure one run of a program.
    #[command(hide = true)]
    Measure {
        /// Time limit in seconds.
        #[arg(long)]
        limit_s: u64,
        /// The program and its arguments.
        #[arg(last = true, required = true)]
        words: Vec<std::ffi::OsString>,
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum Benchmark {
    /// Each drill in a lab, writes per second, and resource usage while idle.
    Cluster,
    /// The scheduler on small and large clusters, compared with Pacemaker's own program if that is installed.
    Scheduler,
    /// The longest stall that is ridden out and the time to fail over, beside Debian's Pacemaker and keepalived.
    Stalls,
    /// The time to fail over in a pair, beside Debian's Pacemaker with the same head start for the node that serves.
    Pair,
    /// The time to recover or move a service beside another one's start, stop or probe of 60 s, beside Debian's Pacemaker.
    /// Also the time to recover an instance of a clone while another one starts or stops.
    Busy,
    /// The time without an answer from HAProxy behind an address, in six faults of a pair, beside Debian's keepalived.
    Keepalived,
    /// The time without writes to PostgreSQL in a power loss, a switchover, a restart and a blackout, beside Debian's Patroni.
    Patroni,
    /// The time without writes to Redis in a power loss, a crash, a hang and a switchover, beside Debian's Redis Sentinel.
    Sentinel,
    /// The time without writes to MariaDB in a power loss, a crash and a switchover, beside Debian's agent under Pacemaker, and the commits per second.
    Mariadb,
    /// Memory and processor time of an idle node, beside Debian's Pacemaker.
    Idle,
    /// Processor time and memory of every tool on a file with 200 resources, and with 2,000.
    Tools,
    /// Forming, status, a change and a failover in labs with 200 and 2,000 resources, and with 32 nodes.
    Sizes,
    /// Memory, descriptors, disk and times after 10,000 changes and after 100,000, while the uptime passes 2³² ms. It needs root.
    Age,
}

fn main() -> ExitCode {
    if let Err(e) = std::env::set_current_dir(run::root()) {
        eprintln!("xtask: {}: {e}", run::root().display());
        return ExitCode::FAILURE;
    }
    let mut tally = Tally::default();
    match Args::parse().command {
        Task::Conformance => soak::conformance(&mut tally),
        Task::Differential(args) => differential::seeds(&args, &mut tally),
        Task::Beside(args) => beside::beside(&args, &mut tally),
        Task::Storms(args) => beside::storms::storms(&args, &mut tally),
        Task::Days(args) => days::days(&args, &mut tally),
        Task::Clients(args) => clients::clients(&args, &mut tally),
        Task::Fuzz(args) => fuzz::fuzz(&args, &mut tally),
        Task::Soak { minutes } => tally = soak::soak(minutes, tally),
        Task::Machines(args) => machines::machines(&args, &mut tally),
        Task::Bmc(args) => return machines::answer_bmc(&args),
        Task::Ask => return beside::keepalived::client::ask(),
        Task::Bench {
            what,
            only,
            runs,
            peer,
        } => {
            let runs = runs.unwrap_or(match what {
                Benchmark::Pair
                | Benchmark::Busy
                | Benchmark::Keepalived
                | Benchmark::Patroni
                | Benchmark::Sentinel
                | Benchmark::Mariadb => 5,
                _ => 10,
            });
            return match what {
                Benchmark::Cluster => bench_cluster::cluster(runs),
                Benchmark::Scheduler => bench_scheduler::scheduler(runs, peer),
                Benchmark::Stalls => beside::stalls::stalls(runs, &only),
                Benchmark::Pair => beside::stalls::pair(runs, &only),
                Benchmark::Busy => beside::stalls::busy(runs, &only),
                Benchmark::Keepalived => beside::keepalived::keepalived(runs, &only),
                Benchmark::Patroni => beside::patroni::patroni(runs, &only),
                Benchmark::Sentinel => beside::sentinel::sentinel(runs, &only),
                Benchmark::Mariadb => beside::mariadb::mariadb(runs, &only),
                Benchmark::Idle => beside::stalls::idle(),
                Benchmark::Tools => bench_tools::tools(runs),
                Benchmark::Sizes => bench_cluster::sizes(runs),
                Benchmark::Age => bench_cluster::age(),
            };
        }
        Task::Measure { limit_s, words } => return usage::measure(limit_s, &words),
    }
    tally.finish()
}
