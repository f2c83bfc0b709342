//! `systole fence disable`, `enable` and `cancel`: take fencing out of service for maintenance. It resumes automatically.

use super::device_pause::{self, Which};
use clap::{Args, ValueEnum};
use client::{
    Failure, ask,
    daemon::origin,
    exit,
    output::{Output, print},
    source::{Source, of_daemon},
    time, values,
};
use diagnosis::status::{
    Now, pauses,
    pending::{self, Pending},
};
use protocol::{request::Request, view::PauseView};
use stonithd_core::Registry;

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
    /// For how long (2h, 90min, 1d). Running the command again restarts the time.
    #[arg(long = "for", value_name = "TIME", value_parser = values::time_ms)]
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
    /// Only for this node [default: end every pause, of devices too].
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Only this fence device, if it was taken out of service by itself.
    #[arg(long, value_name = "DEVICE", conflicts_with = "node")]
    device: Option<String>,
    /// Only the fence devices of this type.
    #[arg(long, value_name = "TYPE", conflicts_with_all = ["node", "device"])]
    plugin: Option<String>,
    /// Do not ask before nodes are fenced that the pause has held back.
    #[arg(long)]
    yes: bool,
}

/// Cancel a fencing request that waits for the end of a pause.
#[derive(Debug, Args)]
pub(super) struct Cancel {
    /// The node that was to be fenced.
    #[arg(value_name = "NODE")]
    node: String,
}

impl Disable {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        if let Some(which) = which(self.device.as_deref(), self.plugin.as_deref()) {
            let reason = format!("{} ({})", self.reason, who(&source));
            let (names, until) = device_pause::begin(&mut source, &which, self.for_ms, &reason)?;
            let names = names.join(", ");
            let effect = match is_any_device_in_use(&mut source)? {
                true => {
                    "Until then only nodes that another device covers can be fenced. To see which: systole fence check"
                }
                false => {
                    "That was the last device in use: until then NO DEVICE CAN FENCE any node, and the resources of a \
                          lost node wait unless it has a watchdog. To resume earlier: systole fence enable"
                }
            };
            output.line(&format!(
                "{names} is out of service until {until}, then it is used again. {effect}"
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
        source.live()?.request(&request, None).map_err(of_daemon)?;
        let lasting = time::lasting(self.for_ms);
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
        let members = source.live()?.view().map_err(of_daemon)?.members;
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
        let now = Now::look(&mut source)?;
        let resting = pauses::resting(&now.cib, time::now_s());
        let chosen = which(self.device.as_deref(), self.plugin.as_deref());
        let ends_pauses = chosen.is_none();
        let devices: Vec<Which<'_>> = match (chosen, &self.node) {
            (Some(which), _) => vec![which],
            (None, Some(_)) => Vec::new(),
            (None, None) => resting.iter().map(|(id, _)| Which::Device(id)).collect(),
        };
        let ends = |pause: &PauseView| {
            let is_meant = |node: &str| {
                pause
                    .node
                    .as_ref()
                    .is_some_and(|n| n.eq_ignore_ascii_case(node))
            };
            ends_pauses && self.node.as_deref().is_none_or(is_meant)
        };
        let (ending, lasting): (Vec<_>, Vec<_>) = now.live.pauses.iter().cloned().partition(ends);
        let mut fired: Vec<Pending> = Vec::new();
        if !devices.is_empty() && !resting.is_empty() {
            fired.extend(pending::unclean(&now.view));
        }
        for pending in ending.iter().flat_map(|p| pending::behind(p, &now.view)) {
            if !fired.contains(&pending) {
                fired.push(pending);
            }
        }
        fired.retain(|pending| !pauses::covers(&lasting, &pending.node));
        self.announce(&fired)?;
        // The pause first: one of two nodes can end it without a quorum, which a change of a device needs.
        if ends_pauses && (devices.is_empty() || !ending.is_empty()) {
            self.resume(&mut source, &lasting, output)?;
        }
        for which in &devices {
            let names = device_pause::end(&mut source, which)?.join(", ");
            output.line(&format!("{names} is back in service."));
        }
        Ok(exit::OK)
    }

    /// Says whom this will fence, and asks if there is a terminal.
    fn announce(&self, fired: &[Pending]) -> Result<(), Failure> {
        if fired.is_empty() {
            return Ok(());
        }
        for pending in fired {
            let (whom, harmless) = (pending.words(), &pending.harmless);
            print(&format!(
                "This FENCES {whom}. To prevent that, first: {harmless}\n"
            ));
        }
        match self.yes || ask::consent("Enable fencing now?")? {
            true => Ok(()),
            false => Err(Failure::new(exit::UNSAFE, "fencing stays out of service")),
        }
    }

    fn resume(
        &self,
        source: &mut Source,
        lasting: &[PauseView],
        output: &mut Output,
    ) -> Result<(), Failure> {
        let request = Request::ResumeFencing {
            node: self.node.as_deref().map(Into::into),
            origin: who(source),
        };
        source.live()?.request(&request, None).map_err(of_daemon)?;
        output.line(&match &self.node {
            Some(node) if pauses::covers(lasting, node) => format!(
                "Fencing of {node} stays paused with that of all nodes; to end that: systole fence enable"
            ),
            Some(node) => format!("Fencing of {node} is back in service."),
            None => "Fencing is back in service.".to_owned(),
        });
        Ok(())
    }
}

impl Cancel {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        let target = self.node.as_str().into();
        let request = Request::CancelFencing { target };
        source.live()?.request(&request, None).map_err(of_daemon)?;
        output.line(&format!("The request to fence {} is cancelled.", self.node));
        let unclean = pending::unclean(&Now::look(&mut source)?.view);
        for pending in unclean
            .iter()
            .filter(|p| p.node.eq_ignore_ascii_case(&self.node))
        {
            let (whom, harmless) = (pending.words(), &pending.harmless);
            output.line(&format!(
                "The cluster will still fence {whom}. To prevent that: {harmless}"
            ));
        }
        Ok(exit::OK)
    }
}

fn is_any_device_in_use(source: &mut Source) -> Result<bool, Failure> {
    let (registry, _) = Registry::read(&source.document()?);
    let mut devices = registry.devices.values();
    Ok(devices.any(|d| d.out_of_service(time::now_s()).is_none()))
}

fn which<'a>(device: Option<&'a str>, plugin: Option<&'a str>) -> Option<Which<'a>> {
    device.map(Which::Device).or(plugin.map(Which::Kind))
}

fn who(source: &Source) -> String {
    format!("{}@{}", origin(), source.own_node())
}
