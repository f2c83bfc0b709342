//! Makes this node leave the cluster: its resources are moved or stopped first, and the user sees what is being waited
//! for.

use super::{
    Failure,
    call::{self, CallError, call},
    waiting::{self, Active, Waited},
};
use cib::{Element, options::cluster};
use protocol::request::Request;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use transport::{config::Config, failed_start, in_cluster, local::LocalError, lock};

/// How long a node may take to leave if the configuration does not set `shutdown-escalation`.
const ESCALATION: Duration = Duration::from_secs(20 * 60);

/// The time between two checks of what is being waited for.
const LOOK: Duration = Duration::from_secs(2);

/// The time after which an unchanged message is repeated.
const AGAIN: Duration = Duration::from_secs(10);

/// The time without quorum after which a node on which nothing runs leaves without the others' consent.
const ALONE: Duration = Duration::from_secs(10);

/// The time in which a crmd that has crashed is back.
const RETURN: Duration = Duration::from_secs(3);

const NOTHING_STOPPED: &str = "crmd cannot start, so NO resource was stopped. If any has run here since the last boot, reboot this \
                               node before you confirm that it is down or take over from it.";

/// Why the node has not left.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LeaveError {
    /// `systole cluster start` was run in the meantime.
    #[error("this node stays: `systole cluster start` was run in the meantime")]
    Stays,
    /// The cluster does not let this node go, for this reason.
    #[error("{0}")]
    Refused(String),
    /// crmd has run since the last boot, but now fails to start. Resources may still be running on this node, and nothing can stop them.
    #[error("{NOTHING_STOPPED}")]
    CannotStart,
    /// Anything else.
    #[error("this node could not leave the cluster cleanly: {0}")]
    Failed(String),
}

/// Makes crmd stop everything and leave; a crmd that has left, or has not run since the boot, has nothing to leave. `limit`: `None` means the
/// configured limit. `tell` is called with each progress line.
///
/// # Errors
/// The node is still a member, and its resources keep running.
pub(crate) async fn leave(
    config: &Config,
    limit: Option<Duration>,
    tell: impl Fn(&str),
) -> Result<(), LeaveError> {
    ask_to_leave(config, limit, tell).await?;
    in_cluster::clear(&config.paths);
    Ok(())
}

async fn ask_to_leave(
    config: &Config,
    limit: Option<Duration>,
    tell: impl Fn(&str),
) -> Result<(), LeaveError> {
    // The supervisor reports it if this fails.
    let _ = super::destroyed::deny(config);
    let limit = match limit {
        Some(limit) => limit,
        None => escalation(config).await,
    };
    let until = Instant::now() + limit;
    let mut watch = Watch::new(config, until);
    loop {
        let left = until.saturating_duration_since(Instant::now());
        let asked = call(config, &Request::Leave, left);
        tokio::pin!(asked);
        let answer = loop {
            tokio::select! {
                answer = &mut asked => break answer,
                () = sleep(LOOK) => if watch.look(&tell).await {
                    return Ok(());
                }
            }
        };
        match answer {
            Ok(_) => return Ok(()),
            // It has exited as requested, or it has crashed and is asked again when it is back.
            Err(CallError::Local(LocalError::NotRunning { .. }) | CallError::Gone(_)) => {
                if !returns(config).await {
                    return leave_result_when_crmd_stays_down(config, &tell).await;
                }
                if left.is_zero() {
                    let error = CallError::TimedOut(limit);
                    return Err(LeaveError::Failed(error.to_string()));
                }
                sleep(Duration::from_millis(100)).await;
            }
            Err(CallError::Denied(reason)) => return Err(LeaveError::Refused(reason)),
            Err(CallError::Refused(_)) => return Err(LeaveError::Stays),
            Err(error) => return Err(LeaveError::Failed(error.to_string())),
        }
    }
}

/// Decides whether the node counts as having left the cluster, once crmd has exited and has not been restarted. Returns an error if crmd exited
/// without leaving, because resources may then still be running.
async fn leave_result_when_crmd_stays_down(
    config: &Config,
    tell: &impl Fn(&str),
) -> Result<(), LeaveError> {
    // After a clean leave, crmd first closes its socket and only then removes its `in_cluster` marker file. Wait for that removal, so that a
    // clean exit is not mistaken for a crash.
    let until = Instant::now() + RETURN;
    while in_cluster::is_recorded(&config.paths) && Instant::now() < until {
        sleep(Duration::from_millis(20)).await;
    }
    let cannot_start = failed_start::reason(&config.paths.crmd_socket()).is_some();
    match (in_cluster::is_recorded(&config.paths), cannot_start) {
        (true, true) => return Err(LeaveError::CannotStart),
        (true, false) => {
            let why = "crmd has ended, so resources may still run here; run the command again";
            return Err(LeaveError::Failed(why.to_owned()));
        }
        (false, true) => tell(NOTHING_STOPPED),
        (false, false) => {}
    }
    Ok(())
}

async fn escalation(config: &Config) -> Duration {
    let now_s = jiff::Timestamp::now().as_second();
    match call::document(config).await {
        Ok(document) => escalation_of(&document, now_s),
        Err(_) => ESCALATION,
    }
}

pub(super) fn escalation_of(document: &Element, now_s: i64) -> Duration {
    let options = scheduler::Options::of(document, now_s);
    match cluster::SHUTDOWN_ESCALATION.ms(options.values()) {
        0 => ESCALATION,
        ms => Duration::from_millis(ms),
    }
}

/// Returns whether a supervisor has restarted crmd.
async fn returns(config: &Config) -> bool {
    let held = |daemon| matches!(lock::holder(&config.paths.lock_file(daemon)), Ok(Some(_)));
    let until = Instant::now() + RETURN;
    while held(supervise::SUPERVISOR) && Instant::now() < until {
        if held("crmd") {
            return true;
        }
        sleep(Duration::from_millis(20)).await;
    }
    false
}

/// Checks what is being waited for, and reports it.
struct Watch<'a> {
    config: &'a Config,
    until: Instant,
    said: Option<(Vec<String>, Instant)>,
    /// The time at which quorum was lost.
    alone: Option<Instant>,
}

impl<'a> Watch<'a> {
    fn new(config: &'a Config, until: Instant) -> Self {
        Self {
            config,
            until,
            said: None,
            alone: None,
        }
    }

    /// Returns whether there is nothing to wait for: nothing runs here, and there is no quorum to record that this node
    /// leaves.
    async fn look(&mut self, tell: &impl Fn(&str)) -> bool {
        let (Ok(document), Ok(state)) = (
            call::document(self.config).await,
            call::state(self.config).await,
        ) else {
            return false;
        };
        let (node, now_s) = (&self.config.node.name, jiff::Timestamp::now().as_second());
        let waited = waiting::before_leaving(&document, node, now_s);
        let active = Active::on(&document, node, now_s);
        if state.quorate {
            self.alone = None;
        } else {
            let since = *self.alone.get_or_insert_with(Instant::now);
            if since.elapsed() >= ALONE && waited.is_empty() && active.managed.is_empty() {
                tell(
                    "The cluster has no quorum, and nothing runs here any more: leaving without its consent.",
                );
                return true;
            }
        }
        let otherwise = match state.quorate {
            true => active
                .blocked(node)
                .unwrap_or_else(|| "the other members' consent".to_owned()),
            false => "a quorum".to_owned(),
        };
        self.say(&waited, otherwise, now_s, tell);
        false
    }

    /// `otherwise` is what is waited for if no operation is.
    fn say(&mut self, waited: &[Waited], otherwise: String, now_s: i64, tell: &impl Fn(&str)) {
        let what: Vec<String> = waited.iter().map(ToString::to_string).collect();
        let old = |(said, at): &(Vec<String>, Instant)| *said == what && at.elapsed() < AGAIN;
        if self.said.as_ref().is_some_and(old) {
            return;
        }
        let left_s = self
            .until
            .saturating_duration_since(Instant::now())
            .as_secs();
        let awaited: Vec<String> = waited.iter().map(|w| w.describe(now_s)).collect();
        let awaited = match awaited.is_empty() {
            false => awaited.join(", "),
            true => otherwise,
        };
        tell(&format!(
            "Waiting for {awaited}; at most {left_s} s in total."
        ));
        self.said = Some((what, Instant::now()));
    }
}

impl LeaveError {
    /// Returns the error with advice, for the person who typed the command.
    pub(super) fn with_advice(self) -> Failure {
        match self {
            Self::Stays | Self::Refused(_) | Self::CannotStart => self.into(),
            Self::Failed(_) => {
                format!("{self} (its daemons keep running, and some resources may have moved; --force stops the daemons anyway)").into()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_says_how_long_leaving_may_take() {
        let limit = |value: &str| {
            let pair = format!(r#"<nvpair id="e" name="shutdown-escalation" value="{value}"/>"#);
            let text = format!(
                r#"<cib><configuration><crm_config><cluster_property_set id="o">{pair}</cluster_property_set>
                </crm_config></configuration></cib>"#
            );
            escalation_of(&Element::parse(&text).unwrap(), 0)
        };
        assert_eq!(limit("5min"), Duration::from_secs(300));
        assert_eq!(limit("1h"), Duration::from_secs(3600));
        assert_eq!(limit("0"), ESCALATION, "it never ends at once");
    }
}
