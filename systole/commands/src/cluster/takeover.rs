//! `takeover`: makes this node lead alone, because a majority will never come back.

use super::{
    Failure,
    call::{self, call},
    output::say,
};
use cib::fencing::Action;
use clap::Args;
use proto::fencing::{FenceRequest, fencing_client::FencingClient};
use protocol::{
    confirmation::Confirmation,
    fencing::Grade,
    ids::NodeName,
    request::Request,
    view::{NodeView, TakeoverView},
};
use std::{
    io::{self, IsTerminal, Write},
    time::Duration,
};
use transport::config::Config;

/// The time in which a node must become leader and report it.
const LIMIT: Duration = Duration::from_secs(30);

/// Make this node lead alone when a majority will never come back.
#[derive(Debug, Args)]
pub(super) struct Takeover {
    /// Do not ask for confirmation: the unreachable nodes are off.
    #[arg(long)]
    yes: bool,
}

impl Takeover {
    pub(super) async fn run(&self, config: &Config) -> Result<(), Failure> {
        let view = call::state(config).await?;
        let gone = to_remove(&view)?;
        say(situation(&view, gone));
        if !self.yes && !is_sure()? {
            return Err("cancelled; nothing was changed".into());
        }
        // The question may have been open for minutes.
        if to_remove(&call::state(config).await?)? != gone {
            return Err("a node has come or gone in the meantime; nothing was changed: run the command again".into());
        }
        let origin = format!("{}@{}", client::daemon::origin(), view.node);
        let document = call::document(config).await?;
        let how =
            |devices: &str| Confirmation::of(Grade::VerifiedOff, Action::Off, devices, &document);
        for node in gone {
            say(format_args!("Trying to power off {node}…"));
            match switch_off(config, &view, node, &origin).await {
                Ok(devices) if how(&devices) == Confirmation::CutOff => say(format_args!(
                    "{devices} has only cut {node} off from its storage or network; relying on your word that it is off."
                )),
                Ok(_) => say(format_args!("{node} is off.")),
                Err(reason) => say(format_args!(
                    "{node} could not be powered off ({reason}); relying on your word that it is off."
                )),
            }
        }
        // Devices can be slow. No member may be declared down that the operator was not asked about.
        if let Some(TakeoverView::Removes(now)) = &call::state(config).await?.takeover
            && let Some(node) = now.iter().find(|node| !gone.contains(node))
        {
            return Err(format!(
                "{node} has been lost in the meantime, too: run the command again"
            )
            .into());
        }
        call(config, &Request::TakeOver { origin }, LIMIT).await?;
        say(format_args!(
            "{} leads alone. When a removed node runs again and reaches this one, it starts nothing until you run here: \
             systole cluster rejoin NODE\n\
             Do not let the removed nodes start while they cannot reach this one: they would run the resources a second time. For one \
             that never returns: systole cluster leave --node NODE\n\
             A node that was reinstalled with corosync.conf only needs `corosync-cfgtool -R` here, and its power.",
            view.node
        ));
        Ok(())
    }
}

/// Returns the members that the daemon would remove, or why it would not take over.
fn to_remove(view: &NodeView) -> Result<&[NodeName], Failure> {
    match &view.takeover {
        Some(TakeoverView::Removes(nodes)) => Ok(nodes),
        Some(TakeoverView::Refused(reason)) => Err(reason.as_str().into()),
        None if !view.quorate => Err("this node has nothing to take over now; see: systole status".into()),
        None => Err("this node has quorum; there is nothing to take over (if changes time out, see systole status on the coordinator)".into()),
    }
}

/// Has the fence devices of this node power another one off and leave it off. Returns those that have reported "off".
async fn switch_off(
    config: &Config,
    view: &NodeView,
    node: &str,
    origin: &str,
) -> Result<String, String> {
    let socket = config.paths.stonithd_socket();
    let limit_ms = config.timing.local_connect_timeout_ms;
    let channel = transport::local::connect(&socket, limit_ms).await;
    let request = FenceRequest {
        intent: format!("takeover-{node}-{}", view.applied),
        target: node.to_owned(),
        action: "off".to_owned(),
        term: view.term,
        origin: origin.to_owned(),
        at_once: true,
        ..FenceRequest::default()
    };
    let mut client = FencingClient::new(channel.map_err(|e| e.to_string())?);
    let reply = client.execute(request).await;
    let reply = reply.map_err(|s| s.message().to_owned())?.into_inner();
    match reply.done && reply.grade == "verified-off" {
        true => Ok(reply.device),
        false if reply.done => Err(format!("the device only reports '{}'", reply.grade)),
        false => Err(reply.reason),
    }
}

/// Returns what is known, and what may be lost.
fn situation(view: &NodeView, gone: &[NodeName]) -> String {
    let gone = gone.iter().map(|node| {
        let member = view.members.iter().find(|m| m.node == *node);
        match member.map_or(0, |m| m.silent_ms / 1_000) {
            0 => format!("  {node}: not heard now\n"),
            s => format!("  {node}: not heard for {s} s\n"),
        }
    });
    let gone: String = gone.collect();
    format!(
        "{} has no quorum. A takeover removes these members from the cluster and continues without them:\n{gone}\
         Configuration changes that only they have are lost; the last one known here is entry {} of the log.\n\
         They may also have newer data. If they can have run without this node, nothing is promoted until you allow it, as \
         systole status will show.\n\
         Their fence devices power them off if possible. Make sure yourself that each of them is OFF: otherwise its \
         resources would run twice.",
        view.node, view.applied
    )
}

fn is_sure() -> Result<bool, Failure> {
    if !io::stdin().is_terminal() {
        return Err(
            "cannot ask for confirmation without a terminal; if you are sure, add --yes".into(),
        );
    }
    print!("Are they off? Type 'yes': ");
    io::stdout().flush()?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(answer.trim() == "yes")
}
