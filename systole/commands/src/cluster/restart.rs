//! `restart`: replaces the running daemons by the installed program (after an upgrade); resources keep running.

use super::{
    Failure, addresses, call,
    output::say,
    status,
    stop::{ends_within, send},
    waiting,
};
use clap::Args;
use diagnosis::status::feature_level;
use rustix::process::Signal;
use std::{
    fs,
    path::Path,
    time::{Duration, Instant, SystemTime},
};
use supervise::SUPERVISOR;
use tokio::time::sleep;
use transport::{
    config::Config,
    format::{self, FormatError},
    local, lock, members,
};

/// The pause between two checks.
const LOOK: Duration = Duration::from_millis(20);

/// The time after which an unchanged message is repeated.
const AGAIN: Duration = Duration::from_secs(10);

/// The time in which a process must be replaced by another one that works.
const RETURN: Duration = Duration::from_secs(30);

/// Restart the daemons of this node from the installed program, one after the other, while its resources keep running:
/// for an upgrade of the package, or after an edit of systole.toml. The other members are notified.
#[derive(Debug, Args)]
pub(super) struct Restart {
    /// How many seconds to wait first for operations that are in progress here.
    #[arg(long, value_name = "TIME", value_parser = client::values::duration_s, default_value_t = 300)]
    wait: u64,
}

impl Restart {
    pub(super) async fn run(&self, config: &Config) -> Result<(), Failure> {
        let node = &config.node.name;
        let Some(supervisor) = lock::holder(&config.paths.lock_file(SUPERVISOR))? else {
            say(format_args!(
                "No daemon is running on '{node}'; nothing to restart."
            ));
            return Ok(());
        };
        has_identity(config)?;
        reads_format(config)?;
        serves_level(config).await?;
        keeps_watchdog(config).await?;
        let has_new_addresses = addresses::check(config).await?;
        replace_supervisor(config, supervisor).await?;
        if let Some(crmd) = lock::holder(&config.paths.lock_file("crmd"))? {
            wait_for_operations(config, Duration::from_secs(self.wait)).await?;
            let quorate = call::state(config).await.is_ok_and(|s| s.quorate);
            replace(config, "crmd", crmd).await?;
            let back = async || {
                call::state(config)
                    .await
                    .is_ok_and(|s| s.quorate || !quorate)
            };
            wait_until("crmd is a member again", back).await?;
            if has_new_addresses {
                addresses::report(config).await;
            }
        }
        if let Some(stonithd) = lock::holder(&config.paths.lock_file("stonithd"))? {
            replace(config, "stonithd", stonithd).await?;
            let (socket, limit) = (
                config.paths.stonithd_socket(),
                config.timing.local_connect_timeout_ms,
            );
            let back = async || local::connect(&socket, limit).await.is_ok();
            wait_until("stonithd answers", back).await?;
        }
        say(format_args!(
            "Restarted on '{node}'; its resources kept running."
        ));
        Ok(())
    }
}

/// Refuses if the new daemons could not use this node's keys, because the node would then be fenced.
fn has_identity(config: &Config) -> Result<(), Failure> {
    let own = config.identity_files().identity();
    own.and_then(|own| members::check_own_id(config, own.named()))
        .map_err(|error| {
            format!("nothing was restarted, because the new daemons could not start: {error}")
                .into()
        })
}

/// Refuses if a later version has written this node's data. A damaged file is mended by the daemon that runs.
fn reads_format(config: &Config) -> Result<(), Failure> {
    match format::check(&config.paths.state_dir) {
        Err(error @ FormatError::Later { .. }) => Err(format!(
            "nothing was restarted, because the new daemons could not start: {error}"
        )
        .into()),
        _ => Ok(()),
    }
}

/// Refuses if the running daemons manage a cluster whose feature level is too low for the new ones.
async fn serves_level(config: &Config) -> Result<(), Failure> {
    let Ok(view) = call::state(config).await else {
        return Ok(());
    };
    match feature_level::obstacle_to_upgrade(&view, status::is_level_held(config).await) {
        Some(obstacle) => Err(format!("nothing was restarted. {obstacle}").into()),
        None => Ok(()),
    }
}

/// Returns an error if this node's watchdog is armed and the restarted daemons would not feed it, so that it would reset the host. That happens
/// if `[watchdog]` has been removed from the configuration, or if the device fails the hardware check.
async fn keeps_watchdog(config: &Config) -> Result<(), Failure> {
    let members = call::state(config).await.map(|state| state.members);
    let mut members = members.iter().flatten();
    let runs = members.any(|m| *m.node == *config.node.name && m.watchdog_ms.is_some());
    match &config.watchdog {
        _ if !runs => Ok(()),
        Some(watchdog) => watchdog.reject_virtual_device_unless_allowed().map_err(|weakness| {
            let device = watchdog.device.display();
            format!(
                "nothing was restarted, because the new daemons do not accept the watchdog {device}: {weakness}. To give it up instead, \
                 set up a fence device, run 'systole cluster stop', remove [watchdog], and run 'systole cluster start'"
            )
            .into()
        }),
        None => Err("the watchdog is running, but [watchdog] was removed from the configuration, so a restart would reset \
             this host; to give it up, run 'systole cluster stop', then 'systole cluster start'"
            .to_owned()
            .into()),
    }
}

/// Makes the supervisor execute the installed program without exiting: systemd sees the same process.
async fn replace_supervisor(config: &Config, pid: u32) -> Result<(), Failure> {
    let path = config.paths.lock_file(SUPERVISOR);
    let before = written(&path);
    send(pid, Signal::USR1)?;
    let renewed = async || written(&path) != before && matches!(lock::holder(&path), Ok(Some(_)));
    wait_until("the supervisor is replaced", renewed).await
}

/// Returns when a lock was taken.
fn written(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|m| m.modified()).ok()
}

/// Waits for operations in progress: the outcome of an interrupted one would have to be checked afterwards.
async fn wait_for_operations(config: &Config, limit: Duration) -> Result<(), Failure> {
    let until = Instant::now() + limit;
    let mut said: Option<Instant> = None;
    loop {
        let document = call::document(config).await?;
        let now_s = jiff::Timestamp::now().as_second();
        let open = waiting::on_node(&document, &config.node.name);
        if open.is_empty() {
            return Ok(());
        }
        let open: Vec<String> = open.iter().map(|w| w.describe(now_s)).collect();
        let open = open.join(", ");
        if Instant::now() >= until {
            return Err(format!(
                "still in progress: {open}; the old daemons keep running; try again later"
            )
            .into());
        }
        if said.is_none_or(|at| at.elapsed() >= AGAIN) {
            let left_s = until.saturating_duration_since(Instant::now()).as_secs();
            say(format_args!("Waiting for {open}; at most {left_s} s."));
            said = Some(Instant::now());
        }
        sleep(LOOK).await;
    }
}

/// Ends a daemon, and waits until its supervisor has started another. The old one's socket may outlast its lock for a moment.
async fn replace(config: &Config, daemon: &str, pid: u32) -> Result<(), Failure> {
    send(pid, Signal::TERM)?;
    if ends_within(config, daemon, pid, RETURN).await {
        let path = config.paths.lock_file(daemon);
        let is_new = async || matches!(lock::holder(&path), Ok(Some(new)) if new != pid);
        return wait_until(&format!("{daemon} is started again"), is_new).await;
    }
    Err(format!("{daemon} (process {pid}) did not exit in time").into())
}

async fn wait_until(what: &str, mut is_so: impl AsyncFnMut() -> bool) -> Result<(), Failure> {
    let until = Instant::now() + RETURN;
    while !is_so().await {
        if Instant::now() >= until {
            let limit_s = RETURN.as_secs();
            return Err(
                format!("timed out after {limit_s} s, waiting until {what}; see the log").into(),
            );
        }
        sleep(LOOK).await;
    }
    Ok(())
}
