//! `systole fence route`: shows or changes the server to which a provider routes a failover address. The fencing daemon asks
//! the provider with the fence device's login, so that all requests together stay within the provider's limits.

use clap::Args;
use client::{
    Failure, daemon::DaemonError, exit, fencing::Fencing, output::Output, source::of_daemon, values,
};
use proto::fencing::RouteRequest;
use std::{
    error::Error as _,
    net::IpAddr,
    thread::sleep,
    time::{Duration, Instant},
};

/// Pause before a fencing daemon that is restarting is asked again, and how often that is done.
const RESTART_PAUSE: Duration = Duration::from_millis(500);
const RESTART_TRIES: usize = 20;

/// Show which server a Hetzner failover or floating address is routed to, or route it to another one.
#[derive(Debug, Args)]
pub(super) struct RouteArguments {
    /// The failover or floating address.
    address: IpAddr,
    /// Route it to the server with this main address.
    #[arg(long, value_name = "ADDRESS")]
    to: Option<IpAddr>,
    /// Use the login of this fence device, if there are several.
    #[arg(long, value_name = "DEVICE", default_value = "")]
    device: String,
    /// Time limit. At Robot, a change takes 20 to 110 seconds.
    #[arg(long, value_name = "TIME", default_value = "3min", value_parser = values::time_ms)]
    timeout: u64,
}

impl RouteArguments {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let request = RouteRequest {
            device: self.device.clone(),
            address: self.address.to_string(),
            to: self.to.map(|to| to.to_string()).unwrap_or_default(),
            timeout_ms: self.timeout,
        };
        let server = route(request).map_err(of_daemon)?;
        output.line(match server.as_str() {
            "" => "none",
            server => server,
        });
        Ok(exit::OK)
    }
}

/// Asks the fencing daemon. A change outlasts a restart of that daemon, because a failed start bars the address from this node.
fn route(mut request: RouteRequest) -> Result<String, DaemonError> {
    let (began, limit) = (Instant::now(), Duration::from_millis(request.timeout_ms));
    let ask = |request: &RouteRequest| Fencing::connect()?.route(request.clone());
    let mut answer = ask(&request);
    for _ in 0..RESTART_TRIES {
        let left = limit.saturating_sub(began.elapsed() + RESTART_PAUSE);
        if request.to.is_empty() || left.is_zero() || !answer.as_ref().is_err_and(is_away) {
            break;
        }
        sleep(RESTART_PAUSE);
        request.timeout_ms = left.as_millis() as u64;
        answer = ask(&request);
    }
    answer
}

fn is_away(error: &DaemonError) -> bool {
    match error {
        // The daemon's own answers have no source; a broken connection has one.
        DaemonError::Status(status) => status.source().is_some(),
        other => other.exit_code() == exit::DISCONNECTED,
    }
}
