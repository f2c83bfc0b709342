//! `systole selinux`: has systemd start the cluster in SELinux's domain for clusters, so that its servers run in their own domains.
//!
//! It must never restart anything, and never change the label of a server's files.

mod labels;
mod policy;
mod servers;

use crate::inspection::need::Need;
use clap::{Parser, Subcommand};
use client::{Failure, exit, source::Source};
use policy::Policy;
use std::{
    ffi::OsString,
    fs, io,
    os::unix::fs::symlink,
    path::Path,
    process::{Command, ExitCode},
};
use transport::{
    config::{self, Config},
    lock,
};

pub use policy::is_active;

/// The script through which systemd starts the supervisor, and the type that the script must have.
const SCRIPT: &str = "/usr/sbin/pacemakerd";
const SCRIPT_TYPE: &str = "cluster_exec_t";
/// The domain in which the policy runs a file of that type.
const DOMAIN: &str = "cluster_t";

/// The settings for the unit, and the link that puts them into force. A release without the script also lacks the settings, and
/// systemd ignores a link that leads nowhere. So the node still starts after a downgrade.
const SETTINGS: &str = "/usr/share/systole/selinux/selinux.conf";
const LINK: &str = "/etc/systemd/system/systole.service.d/selinux.conf";

const RESTART: &str = "The change takes effect when the unit starts the next time. `systemctl restart systole` does that now, and \
                       moves the resources of this node away first.";

/// Let SELinux confine the servers that the cluster starts on this node, as it does under Pacemaker.
#[derive(Debug, Parser)]
#[command(name = "systole selinux", version)]
pub struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the domain of the daemons, and check the labels of the servers' files. Exits with 1 if a label is wrong.
    Status,
    /// Check the labels of the servers' files, and start the cluster in the domain cluster_t from now on.
    Enable {
        /// Do not check the labels of the servers' files.
        #[arg(long)]
        force: bool,
        /// For packages: print nothing, and do nothing if this machine is already in a cluster or has no suitable policy.
        #[arg(long, conflicts_with = "force")]
        new_node: bool,
    },
    /// Start the cluster without its domain from now on. The servers that agents start are then unconfined.
    Disable,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match client::arguments("systole selinux", args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let ended = match arguments.verb {
        _ if !rustix::process::geteuid().is_root() => Err(Failure::new(
            exit::INSUFFICIENT_PRIVILEGE,
            "only root can do this: use sudo",
        )),
        Verb::Status => status(),
        Verb::Enable { new_node: true, .. } => enable_on_new_node(),
        Verb::Enable { force, .. } => enable(force),
        Verb::Disable => disable(),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("systole selinux: {}", failure.text);
            failure.code.into()
        }
    }
}

fn status() -> Result<(), Failure> {
    if !is_active() {
        println!("SELinux is not active on this machine.");
        return Ok(());
    }
    if Path::new(LINK).exists() {
        check_script()?;
        println!("Enabled: systemd starts the cluster in the domain {DOMAIN}.");
    } else {
        println!(
            "Not enabled: the servers that agents start are unconfined. To change that: systole selinux enable"
        );
    }
    if let Some(domain) = running_domain() {
        println!("The daemons are running in the domain {domain}.");
    }
    match has_wrong_labels()? {
        true => Err(Failure::new(exit::ERROR, "some labels are wrong")),
        false => Ok(()),
    }
}

fn enable(is_forced: bool) -> Result<(), Failure> {
    check_script()?;
    if !is_forced && has_wrong_labels()? {
        let text = "nothing was changed, because a confined server could not use its files. Correct the labels, or add --force";
        return Err(Failure::new(exit::UNSAFE, text));
    }
    link()?;
    println!("Enabled: systemd starts the cluster in the domain {DOMAIN}.");
    if running_domain().is_some_and(|domain| domain != DOMAIN) {
        println!("{RESTART}");
    }
    Ok(())
}

fn enable_on_new_node() -> Result<(), Failure> {
    match is_member() || check_script().is_err() {
        true => Ok(()),
        false => link(),
    }
}

fn disable() -> Result<(), Failure> {
    transport::durable::remove(Path::new(LINK))
        .map_err(|e| Failure::new(exit::IO, e.to_string()))?;
    reload()?;
    println!("Disabled: systemd starts the cluster without the domain {DOMAIN}.");
    if running_domain().is_some_and(|domain| domain == DOMAIN) {
        println!("{RESTART}");
    }
    Ok(())
}

/// Checks that a start through the script would lead into the cluster's domain.
fn check_script() -> Result<(), Failure> {
    let refusal = |text: String| Err(Failure::new(exit::CONFIG, text));
    if !is_active() {
        return refusal("SELinux is not active on this machine".to_owned());
    }
    if !Path::new(SETTINGS).exists() {
        return refusal(format!(
            "{SETTINGS} is missing: install Systole in /usr first"
        ));
    }
    match policy::label(Path::new(SCRIPT)) {
        Ok(label) if labels::type_of(&label) == SCRIPT_TYPE => Ok(()),
        Ok(label) => refusal(format!(
            "{SCRIPT} has the type {}, but it needs {SCRIPT_TYPE}. Run `restorecon {SCRIPT}`. If the type is still wrong, this \
             machine's policy is not supported",
            labels::type_of(&label)
        )),
        Err(error) => refusal(format!("cannot read the label of {SCRIPT}: {error}")),
    }
}

/// Checks the files of the resources that may run on this node, and prints the results.
fn has_wrong_labels() -> Result<bool, Failure> {
    if !is_member() {
        return Ok(false);
    }
    let needs = needs().map_err(|failure| {
        let text = format!(
            "cannot check the labels without the cluster's configuration: {}",
            failure.text
        );
        Failure::new(failure.code, text)
    })?;
    let (mut policy, mut is_wrong) = (Policy::default(), false);
    for need in &needs {
        let Some(server) = servers::of(need) else {
            if servers::may_start_server(need) {
                println!(
                    "not checked  {}: Systole does not know the files of {}",
                    need.id, need.agent
                );
            }
            continue;
        };
        for (path, usage) in &server.paths {
            let (id, domain, shown) = (&need.id, server.domain, path.display());
            match labels::first_denied(path, domain, *usage, &mut policy) {
                Ok(None) => println!("ok           {id}: {shown}"),
                Ok(Some(denied)) => {
                    is_wrong = true;
                    println!(
                        "WRONG        {id}: {denied}\n             {}",
                        server.remedy(path, *usage, &denied)
                    );
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound && !path.exists() => {
                    println!("not checked  {id}: {shown} does not exist on this node now");
                }
                Err(error) => {
                    let text = format!("cannot check the labels of {shown}: {error}");
                    return Err(Failure::new(exit::IO, text));
                }
            }
        }
    }
    Ok(is_wrong)
}

fn needs() -> Result<Vec<Need>, Failure> {
    let mut source = Source::behind_shadow()?;
    Ok(Need::all(&source.document()?, &source.own_node()))
}

fn is_member() -> bool {
    config::path(None).exists()
}

/// Returns the domain of the supervisor, if one is running.
fn running_domain() -> Option<String> {
    let paths = Config::load(&config::path(None)).ok()?.paths;
    let pid = lock::holder(&paths.lock_file(supervise::SUPERVISOR)).ok()??;
    let label = host::proc::Entry::of(pid.cast_signed()).text("attr/current")?;
    Some(labels::type_of(&label).to_owned())
}

fn link() -> Result<(), Failure> {
    let link = Path::new(LINK);
    if link.read_link().is_ok_and(|to| to == Path::new(SETTINGS)) {
        return reload();
    }
    let created = link.parent().map_or(Ok(()), fs::create_dir_all);
    created
        .and_then(|()| symlink(SETTINGS, link))
        .map_err(|e| Failure::new(exit::CANNOT_CREATE, format!("cannot create {LINK}: {e}")))?;
    reload()
}

fn reload() -> Result<(), Failure> {
    if !client::unit::unit_installed() {
        return Ok(());
    }
    match Command::new("systemctl").arg("daemon-reload").status() {
        Ok(status) if status.success() => Ok(()),
        _ => Err(Failure::new(
            exit::ERROR,
            "`systemctl daemon-reload` failed: run it again",
        )),
    }
}
