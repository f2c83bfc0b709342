//! `systole fence test`: fences a node for real, to see that it works before it is needed.

use cib::{Element, fencing::Action};
use clap::Args;
use client::{
    Failure,
    daemon::Daemon,
    exit,
    fencing::Fencing,
    output::{Output, print},
    source::{Source, of_daemon},
    values,
};
use diagnosis::status;
use proto::fencing::{AskRequest, FenceReply};
use protocol::{confirmation::Confirmation, fencing::LeftOff, request::Request, view::MemberView};
use std::{
    thread::sleep,
    time::{Duration, Instant},
};

const POLL: Duration = Duration::from_millis(200);

/// Fence a node for real, and show how long it took and how it was confirmed.
#[derive(Debug, Args)]
pub(super) struct LiveTest {
    /// The node. Its power is cut, then it reboots.
    #[arg(value_name = "NODE")]
    node: String,
    /// Confirm that the node may be fenced.
    #[arg(long)]
    yes_really: bool,
    /// Time limit for fencing (120s, 2min).
    #[arg(long, value_name = "TIME", default_value = "120s", value_parser = values::time_ms)]
    timeout: u64,
    /// How long to wait until the node is back.
    #[arg(long, value_name = "TIME", default_value = "10min", value_parser = values::time_ms)]
    wait: u64,
}

impl LiveTest {
    pub(super) fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut source = Source::from_environment()?;
        let before = self.target(&mut source)?;
        let node = &*before.node;
        self.refuse_what_hurts(node, &mut source)?;
        if !self.yes_really {
            let text = format!(
                "this cuts the power of {node}, and its resources move to other nodes. Nothing else stops. To do it: systole \
                 fence test {node} --yes-really (for a check without switching anything off: systole fence check)"
            );
            return Err(Failure::new(exit::UNSAFE, text));
        }
        let document = source.document()?;
        let begun = Instant::now();
        let reply = self.fence(node)?;
        if !reply.done {
            let text = format!(
                "{node} was not fenced: {}; to find the faulty device: systole fence check {node}",
                reply.reason
            );
            return Err(Failure::new(exit::ERROR, text));
        }
        // Printed at once, because the user is waiting.
        print(&format!(
            "{}\n",
            confirmed(node, &reply, &document, begun.elapsed())
        ));
        if !reply.reason.is_empty() {
            print(&format!("Earlier attempts failed: {}.\n", reply.reason));
        }
        self.follow(source.live()?, &before, begun, output)
    }

    /// The state of the node before the test.
    fn target(&self, source: &mut Source) -> Result<MemberView, Failure> {
        let own = source.own_node();
        let members = source.live()?.view().map_err(of_daemon)?.members;
        let mut members = members.into_iter();
        let member = members.find(|m| m.node.eq_ignore_ascii_case(&self.node));
        let member = member.ok_or_else(|| {
            Failure::no_such(format!("{} is not a node of this cluster", self.node))
        })?;
        if *member.node == *own {
            let text = format!(
                "{own} cannot fence itself and report the result: run this on another node"
            );
            return Err(Failure::new(exit::UNSAFE, text));
        }
        match member.is_here() {
            true => Ok(member),
            false => Err(Failure::new(
                exit::ERROR,
                format!(
                    "{} is not online: a test needs a running node (to fence it anyway: stonith_admin --reboot {})",
                    member.node, member.node
                ),
            )),
        }
    }

    fn refuse_what_hurts(&self, node: &str, source: &mut Source) -> Result<(), Failure> {
        let costs = status::cost_of_losing(source, node)?;
        if costs.is_empty() {
            return Ok(());
        }
        let text = format!(
            "{node} is not fenced for a test: {}.\n  fix that first (systole status), or fence it anyway: stonith_admin \
             --reboot {node}",
            costs.join("; ")
        );
        Err(Failure::new(exit::UNSAFE, text))
    }

    fn fence(&self, node: &str) -> Result<FenceReply, Failure> {
        let request = AskRequest {
            target: node.to_owned(),
            action: "reboot".to_owned(),
            timeout_ms: self.timeout,
            client: format!("systole-fence.{}", std::process::id()),
            reason: "a test".to_owned(),
        };
        let reply = Fencing::connect().and_then(|mut fencing| fencing.ask(request));
        reply.map_err(of_daemon)
    }

    /// Waits until the node is back and the cluster is idle.
    fn follow(
        &self,
        daemon: &mut Daemon,
        before: &MemberView,
        begun: Instant,
        output: &mut Output,
    ) -> Result<u8, Failure> {
        let node = &before.node;
        let until = begun + Duration::from_millis(self.wait);
        let mut has_told = false;
        while Instant::now() < until {
            let members = daemon.view().map_err(of_daemon)?.members;
            let mut members = members.iter();
            let is_back =
                |m: &&MemberView| m.node == *node && m.state == "online" && m.life > before.life;
            if members.any(|m| is_back(&m)) {
                output.line(&format!(
                    "{node} is back after {}.",
                    seconds(begun.elapsed())
                ));
                let limit = until.saturating_duration_since(Instant::now());
                daemon
                    .request(&Request::WaitIdle, Some(limit))
                    .map_err(of_daemon)?;
                output.line(&format!(
                    "The cluster is idle after {}.",
                    seconds(begun.elapsed())
                ));
                return Ok(exit::OK);
            }
            match failed_power_on(daemon, before) {
                Some(failure) if !failure.is_retried => {
                    let text = format!(
                        "{} To try again: stonith_admin --unfence {node}",
                        failure.describe(node)
                    );
                    return Err(Failure::new(exit::ERROR, text));
                }
                Some(failure) if !has_told => {
                    print(&format!("{}\n", failure.describe(node)));
                    has_told = true;
                }
                _ => {}
            }
            sleep(POLL);
        }
        let text = format!(
            "{node} was fenced but is not back after {}: check its console; if its device leaves it off: stonith_admin --unfence {node}",
            seconds(Duration::from_millis(self.wait))
        );
        Err(Failure::new(exit::TIMEOUT, text))
    }
}

/// What a fencing daemon reports if it cannot switch the node on again after this life.
fn failed_power_on(daemon: &mut Daemon, fenced: &MemberView) -> Option<LeftOff> {
    let mut reports = daemon.reports(None).ok()?.left_off.into_iter();
    let found = reports.find(|(node, it)| *node == fenced.node && it.life_number == fenced.life);
    found.map(|(_, failure)| failure)
}

/// Describes how it is known that the node was fenced.
fn confirmed(node: &str, reply: &FenceReply, document: &Element, took: Duration) -> String {
    let FenceReply {
        device,
        by_node,
        grade,
        ..
    } = reply;
    let took = seconds(took);
    match Confirmation::of_name(grade, Action::Reboot, device, document) {
        Some(Confirmation::CutOff) => format!(
            "{node} was cut off from its storage or network after {took}: {device}, used from {by_node}, confirmed that. \
             It was not switched off: reboot it."
        ),
        Some(Confirmation::VerifiedOff) => format!(
            "{node} was off after {took}: {device}, used from {by_node}, switched it off and confirmed that."
        ),
        Some(Confirmation::ReportedByAgent) => format!(
            "{node} was fenced after {took}: the agent of {device}, used from {by_node}, reported success."
        ),
        Some(Confirmation::Asked) => format!(
            "{node} was asked to shut down after {took} ({device}), which proves nothing: its resources wait until it has \
             rebooted."
        ),
        Some(Confirmation::NewLife) if device.is_empty() => {
            format!("{node} rebooted within {took}, before its fence device had answered.")
        }
        Some(Confirmation::WatchdogElapsed) => {
            format!("{node} counted as reset by its watchdog after {took}.")
        }
        Some(Confirmation::NewLife) => {
            format!("{node} rebooted within {took}, before {device} answered.")
        }
        _ => format!(
            "{device} accepted the command to fence {node} within {took} but cannot tell whether it is off ({grade}): its \
             resources may wait until it has rebooted."
        ),
    }
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}
