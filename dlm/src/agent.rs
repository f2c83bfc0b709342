//! The resource agent `controld`. It only tells the supervisor whether this node needs `dlm_controld`; the supervisor runs the daemon.

use crate::{Result, crmd::Crmd, kernel, store::Store, tunnel, with_config};
use process::{End, Program};
use protocol::wire::Readiness;
use rustix::mount::{MountFlags, mount};
use std::{
    ffi::OsString,
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};
use supervise::lock_manager::{self, NAME};
use tokio::time::sleep;
use transport::{config::Config, lock};

/// How long a start waits for open trials, before and after the cluster has switched to WireGuard.
const TRIALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(20)];

/// The exit codes of the OCF standard that this agent uses.
#[derive(Clone, Copy, Debug)]
enum Code {
    Success = 0,
    Failed = 1,
    Unimplemented = 3,
    NotInstalled = 5,
    NotRunning = 7,
}

/// Runs one action of the agent.
pub fn agent(args: Vec<OsString>) -> ExitCode {
    let action = args.first().and_then(|it| it.to_str()).unwrap_or_default();
    let result = match action {
        "start" => with_config(None, start),
        "stop" => with_config(None, stop),
        "monitor" => with_config(None, monitor),
        "validate-all" => Ok(Code::Success),
        _ => Ok(Code::Unimplemented),
    };
    ExitCode::from(result.unwrap_or_else(|error| fail(Code::Failed, &error.to_string())) as u8)
}

fn fail(code: Code, reason: &str) -> Code {
    eprintln!("ocf-exit-reason:{}", reason.replace('\n', " "));
    code
}

/// Returns the time at which most of the operation's timeout has passed.
fn deadline() -> Instant {
    let ms = std::env::var("OCF_RESKEY_CRM_meta_timeout")
        .ok()
        .and_then(|it| it.parse().ok());
    Instant::now() + Duration::from_millis(ms.unwrap_or(20_000)) * 3 / 4
}

/// Waits for most of the operation's timeout until something holds. Returns whether it does.
async fn comes_true(holds: impl Fn() -> bool) -> bool {
    let until = deadline();
    while !holds() {
        if Instant::now() >= until {
            return false;
        }
        sleep(Duration::from_millis(50)).await;
    }
    true
}

async fn monitor(config: &Config) -> Result<Code> {
    if !lock_manager::is_wanted(config) {
        return Ok(Code::NotRunning);
    }
    // The supervisor starts a daemon again that has crashed or is being upgraded, and the file systems stay mounted meanwhile.
    match comes_true(|| lock_manager::is_ready(config)).await {
        true => Ok(Code::Success),
        false => Err(
            "dlm_controld does not come up: its log names the cause (journalctl --unit systole)"
                .into(),
        ),
    }
}

async fn start(config: &Config) -> Result<Code> {
    let until = deadline();
    if !lock_manager::is_wanted(config) {
        if let Some(reason) = Crmd::of(config).view(None).await?.refusal {
            return Err(reason.into());
        }
        if let Err(error) = load_module().await {
            return Ok(fail(Code::NotInstalled, &error.to_string()));
        }
        refuse_another_manager(config)?;
    }
    lock_manager::want(config, true)?;
    let code = monitor(config).await?;
    await_tunnel(config, until).await.map(|()| code)
}

/// Without this wait, the mount that follows would be refused while the members are learning this node's key.
async fn await_tunnel(config: &Config, until: Instant) -> Result {
    let (crmd, me, began) = (
        Crmd::of(config),
        config.node.name.as_str().into(),
        Instant::now(),
    );
    while let Some(tunnels) = crmd.view(None).await?.tunnels {
        let (is_late, patience) = (
            Instant::now() >= until,
            TRIALS[usize::from(tunnels.are_required)],
        );
        match tunnels.readiness(&me) {
            Readiness::Ready => break,
            Readiness::Soon if is_late || began.elapsed() >= patience => break,
            Readiness::Barred(gap) if is_late => return Err(gap.to_string().into()),
            _ => sleep(Duration::from_millis(200)).await,
        }
    }
    Ok(())
}

async fn load_module() -> Result {
    if !Path::new(lock_manager::MONITOR).exists() {
        let loading = Program::new("modprobe")
            .arg("dlm")
            .deadline(Duration::from_secs(60));
        let loaded = loading
            .run()
            .await
            .map_err(|error| format!("cannot load the kernel's module dlm: {error}"))?;
        if loaded.end != End::Exited(0) {
            return Err(format!(
                "this kernel lacks the module dlm: {}",
                loaded.stderr.text().trim()
            )
            .into());
        }
    }
    if !Path::new(kernel::SUBSYSTEM).exists() {
        let mounted = mount(
            "configfs",
            kernel::CONFIGFS,
            "configfs",
            MountFlags::empty(),
            None,
        );
        // systemd may mount it at the same moment, because its module has just been loaded.
        if let Some(error) = mounted
            .err()
            .filter(|_| !Path::new(kernel::SUBSYSTEM).exists())
        {
            return Err(format!("cannot mount configfs on {}: {error}", kernel::CONFIGFS).into());
        }
    }
    Ok(())
}

/// Two managers that do not know each other's members would let both sides write to one disk.
fn refuse_another_manager(config: &Config) -> Result {
    let own = lock::holder(&config.paths.lock_file(NAME))?.map(u32::cast_signed);
    for process in host::proc::all() {
        let pid = process.pid();
        if process.name().is_some_and(|it| it == NAME) && Some(pid) != own {
            return Err(format!("another dlm_controld runs as process {pid}: unmount its file systems on every node, and end that process").into());
        }
    }
    let known = open_lockspaces(config)?;
    match kernel::lockspaces(None)?
        .into_keys()
        .find(|it| !known.contains(it))
    {
        Some(name) => Err(format!(
            "the kernel has the lockspace {name} from another lock manager: reboot this node"
        )
        .into()),
        None => Ok(()),
    }
}

fn open_lockspaces(config: &Config) -> Result<Vec<String>> {
    let driver = Store::of(config).driver()?;
    let all = driver.iter().flat_map(|it| it.lockspaces());
    Ok(all.map(|(name, ..)| name.to_owned()).collect())
}

async fn stop(config: &Config) -> Result<Code> {
    // lvmlockd leaves its lockspaces a moment after its own stop.
    if !comes_true(|| open_lockspaces(config).is_ok_and(|it| it.is_empty())).await {
        let names = open_lockspaces(config)?.join(", ");
        return Err(format!("the lock manager is still in use ({names}): order every resource that uses it after this one").into());
    }
    lock_manager::want(config, false)?;
    match comes_true(|| matches!(lock::holder(&config.paths.lock_file(NAME)), Ok(None))).await {
        true => {
            // A failed stop would have the node fenced, and the rules harm no resource.
            if let Err(error) = tunnel::end() {
                eprintln!("cannot remove the routing rules of the lock manager: {error}");
            }
            Ok(Code::Success)
        }
        false => Err("dlm_controld does not end".into()),
    }
}
