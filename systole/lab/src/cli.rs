//! `systole lab …`: the commands for people, and hidden ones that the lab itself starts.

use crate::{
    audited_service::Hold,
    bmc, boot,
    cluster::Cluster,
    daemon,
    error::LabError,
    exec, init, isolate,
    layout::{Layout, Power, Spec},
    program,
    remote::Lab,
    stand_in::Rehearsal,
    up,
    wire::Slowness,
};
use clap::{Args, Parser, Subcommand};
use std::{ffi::OsString, path::PathBuf, process::ExitCode};

#[derive(Parser)]
#[command(name = "systole lab", about = "A whole cluster on one machine")]
struct Command {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Args)]
struct Where {
    /// Directory of the lab [default: systole-lab in XDG_RUNTIME_DIR, or /tmp/systole-lab-UID].
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl Where {
    fn layout(&self) -> Layout {
        Layout::new(self.dir.clone().unwrap_or_else(Layout::default_dir))
    }
}

#[derive(Subcommand)]
enum Verb {
    /// Boot a lab.
    Up {
        #[command(flatten)]
        at: Where,
        /// Number of nodes.
        #[arg(long, default_value_t = 3)]
        nodes: usize,
        /// Number of networks between them.
        #[arg(long, default_value_t = 1)]
        links: usize,
        /// Give each node its own disk of this size, which can fill up.
        #[arg(long)]
        disk_mib: Option<u32>,
        /// Number of additional machines in the same networks that are not part of the cluster.
        #[arg(long, default_value_t = 0)]
        guests: usize,
        /// Number of remote nodes, which run resources but never vote.
        #[arg(long, default_value_t = 0)]
        remotes: usize,
        /// Let the machine guest1 join as a witness.
        #[arg(long)]
        witness: bool,
        /// How the nodes are fenced.
        #[arg(long, value_enum, default_value = "lab")]
        power: Power,
        /// Run an ssh server on every node, so that root can log in from any node to any other by name (needs root). From
        /// this machine: ssh -F DIR/ssh_config NODE.
        #[arg(long)]
        ssh: bool,
        /// Boot the nodes only, without creating a cluster.
        #[arg(long)]
        bare: bool,
        /// Rehearse this configuration, on its nodes if it names any. Dummies replace its agents and fence devices.
        #[arg(long, value_name = "FILE", conflicts_with = "bare")]
        cib: Option<PathBuf>,
    },
    /// End the lab and remove its directory.
    Down {
        #[command(flatten)]
        at: Where,
    },
    /// Show nodes, lives, addresses and cut links.
    Status {
        #[command(flatten)]
        at: Where,
        /// Print JSON, for programs.
        #[arg(long)]
        json: bool,
    },
    /// Run a command in a node.
    Exec {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
        /// Program and arguments.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        words: Vec<String>,
    },
    /// Kill everything on a node with SIGKILL; its kernel closes the connections, then its addresses disappear.
    Kill {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
        /// Keep it off even if the cluster switches it on.
        #[arg(long)]
        keep: bool,
    },
    /// Kill a node as in a power failure: its links go dead first. Its power switch still reports "on".
    Silence {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
        /// Keep it off even if the cluster switches it on.
        #[arg(long)]
        keep: bool,
    },
    /// Cut the power of a node.
    Off {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
        /// Keep it off even if the cluster switches it on.
        #[arg(long)]
        keep: bool,
    },
    /// Switch a node on: it boots into a new life.
    On {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
    },
    /// Drop all traffic between two nodes.
    Cut {
        #[command(flatten)]
        at: Where,
        /// First node.
        from: String,
        /// Second node.
        to: String,
        /// Drop only what the first node sends to the second.
        #[arg(long)]
        one_way: bool,
        /// Cut only this network, numbered from 0.
        #[arg(long)]
        link: Option<usize>,
    },
    /// Pull the cables of nodes, so that their interfaces lose the carrier, until `heal` or their next boot.
    Unplug {
        #[command(flatten)]
        at: Where,
        /// Names of the nodes.
        #[arg(required = true)]
        nodes: Vec<String>,
        /// Pull only the cable to this network, numbered from 0.
        #[arg(long)]
        link: Option<usize>,
    },
    /// Suspend every process of a node. Its kernel keeps answering.
    Pause {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
    },
    /// Let the processes of a suspended node continue.
    Resume {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
    },
    /// Drop a share of all packets between the nodes.
    Lose {
        #[command(flatten)]
        at: Where,
        /// Packets out of a hundred. With 100, the switch is away.
        #[arg(value_parser = clap::value_parser!(u8).range(0..=100))]
        percent: u8,
    },
    /// Let the fence device of a node stop answering: its management controller if it has one, else its switch.
    BreakDevice {
        #[command(flatten)]
        at: Where,
        /// Name of the node.
        node: String,
    },
    /// Let the fence devices and the boots take their time, as on real machines. Without options, they are instant again.
    Slow {
        #[command(flatten)]
        at: Where,
        /// Time until a device has accepted a request. It drops the request of a caller that ends meanwhile.
        #[arg(long, value_name = "MS", default_value_t = 0)]
        login_ms: u32,
        /// Time from then until the power is off. The device goes on without its caller.
        #[arg(long, value_name = "MS", default_value_t = 0)]
        off_ms: u32,
        /// Time that a node spends in its firmware after a device has switched it on.
        #[arg(long, value_name = "MS", default_value_t = 0)]
        boot_ms: u32,
    },
    /// Restore all links and fence devices.
    Heal {
        #[command(flatten)]
        at: Where,
    },
    /// Check whether a resource was ever active twice. Exits with 1 if so.
    Audit {
        #[command(flatten)]
        at: Where,
        /// Print JSON, for programs.
        #[arg(long)]
        json: bool,
    },
    #[command(hide = true)]
    Keep {
        #[command(flatten)]
        at: Where,
        #[arg(long)]
        tied: bool,
    },
    #[command(hide = true)]
    Daemon {
        #[command(flatten)]
        at: Where,
        #[arg(long)]
        tied: bool,
    },
    #[command(hide = true)]
    Boot {
        #[command(flatten)]
        at: Where,
        #[arg(long)]
        node: String,
    },
    #[command(hide = true)]
    Chassis {
        #[command(flatten)]
        at: Where,
        node: String,
        words: Vec<String>,
    },
    #[command(hide = true)]
    Init {
        #[arg(long)]
        node: String,
        #[arg(long)]
        rented: bool,
        #[arg(long)]
        ssh: bool,
        #[arg(long, value_name = "DIR")]
        loopback: Option<PathBuf>,
    },
    #[command(hide = true)]
    CrashProgram { name: String },
    #[command(hide = true)]
    Hold {
        deed: String,
        #[arg(long)]
        resource: String,
        #[arg(long)]
        dir: PathBuf,
        #[arg(long)]
        pid_file: PathBuf,
    },
}

/// Returns the definition of the command line of `systole lab`.
pub fn definition() -> clap::Command {
    <Command as clap::CommandFactory>::command()
}

/// The `systole lab` program.
pub fn lab(args: Vec<OsString>) -> ExitCode {
    program::run("systole lab", args, |command: Command| {
        act(command.verb).unwrap_or_else(|e| program::exit_code("systole lab", Err(e)))
    })
}

fn act(verb: Verb) -> Result<ExitCode, LabError> {
    let open = |at: &Where| Lab::open(at.layout());
    match verb {
        Verb::Up {
            at,
            nodes,
            links,
            disk_mib,
            guests,
            remotes,
            witness,
            power,
            ssh,
            bare,
            cib,
        } => {
            let rehearsal = Rehearsal::read(cib.as_deref())?;
            let spec = Spec {
                disk_mib,
                power,
                ssh,
                ..rehearsal
                    .spec(nodes, links)?
                    .with_guests(guests)?
                    .with_witness(witness)?
            }
            .with_remotes(&rehearsal.remotes, remotes)?;
            let lab = up::up(at.layout(), &spec)?;
            if !bare {
                rehearsal.notes.iter().for_each(|note| println!("  {note}"));
                let configuration = power.configure(&rehearsal.configuration, &spec)?;
                Cluster::make(&lab, &configuration, &mut |step| println!("  {step}"))?;
            }
            status(&lab)?;
        }
        Verb::Down { at } => up::down(&at.layout())?,
        Verb::Status { at, json: false } => status(&open(&at)?)?,
        Verb::Status { at, json: true } => {
            let (nodes, cuts) = open(&at)?.describe()?;
            println!("{:#}", serde_json::json!({"nodes": nodes, "cuts": cuts}));
        }
        Verb::Exec { at, node, words } => {
            let lab = open(&at)?;
            lab.spec().number(&node)?;
            let code = exec::run(lab.layout(), &node, &words)?;
            return Ok(ExitCode::from(u8::try_from(code).unwrap_or(1)));
        }
        Verb::Kill { at, node, keep } => {
            let lab = open(&at)?;
            if keep {
                lab.keep_off(&node, true)?;
            }
            lab.kill(&node)?;
        }
        Verb::Silence { at, node, keep } => {
            let lab = open(&at)?;
            if keep {
                lab.keep_off(&node, true)?;
            }
            lab.silence(&node)?;
        }
        Verb::Off { at, node, keep } => {
            let lab = open(&at)?;
            lab.keep_off(&node, keep)?;
            lab.off(&node)?;
        }
        Verb::On { at, node } => {
            let lab = open(&at)?;
            lab.keep_off(&node, false)?;
            lab.on(&node)?;
        }
        Verb::Cut {
            at,
            from,
            to,
            one_way,
            link,
        } => open(&at)?.cut(&from, &to, !one_way, link)?,
        Verb::Unplug { at, nodes, link } => open(&at)?.unplug(nodes, link)?,
        Verb::Pause { at, node } => open(&at)?.pause(&node, true)?,
        Verb::Resume { at, node } => open(&at)?.pause(&node, false)?,
        Verb::Lose { at, percent } => open(&at)?.lose(percent)?,
        Verb::BreakDevice { at, node } => open(&at)?.break_device(&node)?,
        Verb::Slow {
            at,
            login_ms,
            off_ms,
            boot_ms,
        } => open(&at)?.slow(Slowness {
            login_ms: login_ms.into(),
            off_ms: off_ms.into(),
            boot_ms: boot_ms.into(),
        })?,
        Verb::Heal { at } => open(&at)?.heal()?,
        Verb::Audit { at, json } => return audit(&open(&at)?, json),
        Verb::Keep { at, tied } => isolate::keep(&at.layout(), tied)?,
        Verb::Daemon { at, tied } => daemon::run(at.layout(), tied)?,
        Verb::Boot { at, node } => boot::boot(&at.layout(), &node)?,
        Verb::Chassis { at, node, words } => bmc::chassis(&at.layout(), &node, &words)?,
        Verb::Init {
            node,
            rented,
            ssh,
            loopback,
        } => init::run(&node, loopback.map(Layout::new).as_ref(), rented, ssh)?,
        Verb::CrashProgram { name } => init::crash_program(&name)?,
        Verb::Hold {
            deed,
            resource,
            dir,
            pid_file,
        } => hold(
            &deed,
            &Hold {
                resource,
                dir,
                pid_file,
            },
        )?,
    }
    Ok(ExitCode::SUCCESS)
}

fn hold(deed: &str, hold: &Hold) -> Result<(), LabError> {
    match deed {
        "start" => hold.start(),
        "run" => hold.run(),
        "stop" => hold.stop(),
        "failed" => hold.failed(),
        _ => Err(LabError::Message(format!(
            "unknown hold command '{deed}': use start, run, stop or failed"
        ))),
    }
}

fn status(lab: &Lab) -> Result<(), LabError> {
    let (machines, cuts) = lab.describe()?;
    println!("Lab in {}", lab.layout().dir().display());
    for m in machines {
        println!(
            "  {:<8} {:<8} life {:<3} {}",
            m.node,
            m.state,
            m.life,
            m.addresses.join(" ")
        );
    }
    for cut in cuts {
        println!("  cut: {cut}");
    }
    Ok(())
}

fn audit(lab: &Lab, json: bool) -> Result<ExitCode, LabError> {
    let verdict = lab.audit()?;
    let code = match verdict.doubles.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    };
    if json {
        println!("{:#}", serde_json::json!(verdict));
        return Ok(code);
    }
    for (resource, node) in &verdict.active {
        println!("{resource} is active on {node}");
    }
    for double in &verdict.doubles {
        println!("DOUBLE: {double}");
    }
    println!(
        "{} starts, {} double",
        verdict.starts,
        verdict.doubles.len()
    );
    Ok(code)
}
