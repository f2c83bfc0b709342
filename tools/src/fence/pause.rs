//! `systole fence disable` and `enable`: take fencing out of service for maintenance. It resumes automatically.

use super::device_pause::{self, Which};
use crate::{
    common::{
        Failure, exit,
        output::Output,
        source::{Source, of_daemon, origin},
    },
    status::pauses,
    stonith_admin,
};
use clap::{Args, ValueEnum};
use crmd_core::request::Request;

/// Take fencing out of service for a while. It resumes automatically.
#[derive(Debug, Args)]
pub(super) struct Disable {
    /// Stop fencing only this node.
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Stop using only this fence device.
    #[arg(long, value_name = "DEVICE", conflicts_with = "node")]
    device: Option<String>,
    /// Stop using only the fence devices of this type.
    #[arg(long, value_name = "TYPE", conflicts_with_all = ["node", "device"])]
    plugin: Option<String>,
    /// For how long (2h, 90min). Running the command again restarts the time.
    #[arg(long = "for", value_name = "TIME", value_parser = stonith_admin::time_ms)]
    for_ms: u64,
    /// The reason, shown to other administrators.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// What to do with fencing requests from people and programs meanwhile.
    #[arg(long, value_name = "WHAT", default_value = "hold")]
    requests: Requests,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Requests {
    /// Fence at the end, unless the node has rebooted by then.
    Hold,
    /// Refuse them.
    Refuse,
}

/// Put fencing back into service before the time is over.
#[derive(Debug, Args)]
pub(super) struct Enable {
    /// Only for this node [default: for all].
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Only this fence device, if it was taken out of service by itself.
    #[arg(long, value_name = "DEVICE", conflicts_with = "node")]
    device: Option<String>,
    /// Only the fence devices of this type.
    #[arg(long, value_name = "TYPE", conflicts_with_all = ["node", "device"])]
    plugin: Option<String>,
}

impl Disable {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        if let Some(which) = which(self.device.as_deref(), self.plugin.as_deref()) {
            let reason = format!("{} ({})", self.reason, who(&source));
            let (names, until) = device_pause::begin(&mut source, &which, self.for_ms, &reason)?;
            let names = names.join(", ");
            output.line(&format!(
                "{names} is out of service until {until}, then it is used again. Until then only nodes that another device \
                 covers can be fenced. To see which: systole fence check"
            ));
            return Ok(exit::OK);
        }
        let request = Request::PauseFencing {
            node: self.node.as_deref().map(Into::into),
            for_ms: self.for_ms,
            refuses: self.requests == Requests::Refuse,
            reason: self.reason.clone(),
            origin: who(&source),
        };
        source.live()?.call(&request, None).map_err(of_daemon)?;
        let lasting = pauses::lasting(self.for_ms);
        output.line(&match &self.node {
            Some(node) => format!(
                "Fencing of {node} is out of service for {lasting}, then resumes automatically. If {node} is lost before that, \
                 its resources wait. To resume earlier: systole fence enable --node {node}"
            ),
            None => format!(
                "Fencing is out of service for {lasting}, then resumes automatically. If a node is lost before that, its \
                 resources wait. To resume earlier: systole fence enable"
            ),
        });
        let members = source.live()?.state().map_err(of_daemon)?.members;
        if members.iter().any(|m| m.watchdog_ms.is_some()) {
            output.line(
                "Watchdogs keep running: a node that loses the quorum or hangs is still reset.",
            );
        }
        Ok(exit::OK)
    }
}

impl Enable {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        if let Some(which) = which(self.device.as_deref(), self.plugin.as_deref()) {
            let names = device_pause::end(&mut source, &which)?.join(", ");
            output.line(&format!("{names} is back in service."));
            return Ok(exit::OK);
        }
        let request = Request::ResumeFencing {
            node: self.node.as_deref().map(Into::into),
            origin: who(&source),
        };
        source.live()?.call(&request, None).map_err(of_daemon)?;
        output.line(&match &self.node {
            Some(node) => format!("Fencing of {node} is back in service."),
            None => "Fencing is back in service.".to_owned(),
        });
        Ok(exit::OK)
    }
}

fn which<'a>(device: Option<&'a str>, plugin: Option<&'a str>) -> Option<Which<'a>> {
    device.map(Which::Device).or(plugin.map(Which::Kind))
}

fn who(source: &Source) -> String {
    format!("{}@{}", origin(), source.own_node())
}
