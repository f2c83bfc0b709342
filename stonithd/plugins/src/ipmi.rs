//! Fencing by the management controller (BMC) in the node's own machine, over the network with IPMI.
//!
//! Each call goes through the crate ipmi-rs, in a session of its own. `ipmitool` is used where the configuration or the BMC needs
//! more than IPMI 2.0 with cipher suite 3 or 17.
//! "Off" is always a hard power-off: a soft one leaves the decision to the node.

mod declaration;
mod native;
mod refusals;
mod session;
mod settings;
mod suite;
#[cfg(test)]
mod tests;
mod tool;
mod wire;

use super::{Plugin, Until, VALIDATE, failed, refusal};
use crate::fault::{Fault, Retry};
pub(super) use declaration::DECLARATION;
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, join_all, select_ok},
    stream::FuturesUnordered,
};
use refusals::Refusals;
use settings::Settings;
use std::{collections::BTreeMap, time::Duration};
use stonithd_core::{Call, CallResult, Power, Verb, host_list};
use suite::Accepted;
use tokio::time::sleep;
pub use tool::own_controller;

/// Pause between two checks whether a machine has switched. It is shorter for "off", because the cluster waits for that.
const PAUSE_OFF: Duration = Duration::from_millis(250);
const PAUSE_ON: Duration = Duration::from_secs(1);

/// How long one address of a BMC may take to answer before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(300);

/// What a BMC is asked to do in one session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    /// Report whether its machine has power.
    Status,
    /// Report the same, after checking that the user may switch the power.
    Rehearse,
    /// Switch the power at once.
    Switch(Power),
    /// Switch the power off and on in one step.
    Cycle,
}

/// The IPMI plugin.
#[derive(Debug, Default)]
pub(super) struct Ipmi {
    refusals: Refusals,
    accepted: Accepted,
}

impl Plugin for Ipmi {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let answer = run(self, call).await;
            answer.unwrap_or_else(|e| failed(format!("device {}: {e}", call.device)))
        })
    }
}

/// Fence agents that use IPMI, and our own plugin.
pub(super) const AGENTS: &[&str] = &[
    "ipmi",
    "fence_ipmilan",
    "fence_idrac",
    "fence_ilo3",
    "fence_ilo4",
    "fence_ilo5",
    "fence_imm",
];

/// Returns the id that the firmware gives the target's machine, as its BMC reports it.
pub(super) async fn machine(call: &Call) -> Option<String> {
    let until = Until::after(call.timeout_ms);
    let settings = Settings::read(&call.parameters, until).await.ok()?;
    let of_target = host_list(&call.port);
    let address = settings.addresses.first().or(of_target.first())?;
    super::check_host(address).ok()?;
    tool::machine(&settings, address, until).await
}

/// Logs in once to the BMC of every node. Returns a refusal, unless one of them accepts the login.
pub(super) async fn refused_login(call: &Call) -> Option<String> {
    let until = Until::after(call.timeout_ms);
    let settings = &Settings::read(&call.parameters, until).await.ok()?;
    let plugin = &Ipmi::default();
    let logins = call.known.values().filter_map(|port| {
        let bmc = Bmc::of(settings, plugin, port, until);
        let address = bmc.addresses.first()?.clone();
        Some(async move { bmc.ask(&address, Order::Status).await })
    });
    let mut logins: FuturesUnordered<_> = logins.collect();
    let mut refused = None;
    while let Some(answer) = logins.next().await {
        if answer.is_ok() {
            return None;
        }
        refused = refused.or(refusal(answer));
    }
    refused
}

/// Checks that the configured privilege can switch. A lower one can read the status, so every other check would pass.
///
/// # Errors
/// It cannot.
pub(super) fn check_privilege(call: &Call) -> Result<(), Fault> {
    let level = call.parameters.get("privlvl");
    match level.map(|level| level.trim().to_lowercase()).as_deref() {
        Some(low @ ("callback" | "user")) => Err(Fault::lasting(format!(
            "device {}: privlvl={low} may not switch the power: set privlvl=operator or administrator",
            call.device
        ))),
        _ => Ok(()),
    }
}

async fn run(plugin: &Ipmi, call: &Call) -> Result<CallResult, Fault> {
    let until = Until::after(call.timeout_ms);
    if call.verb == Verb::Monitor {
        DECLARATION.all_right(&call.parameters)?;
        if call.action == VALIDATE {
            return Ok(CallResult::Done);
        }
    } else if call.action != call.verb.word() {
        return Ok(CallResult::Unsupported);
    }
    let settings = &Settings::read(&call.parameters, until).await?;
    check_targets(settings, &call.known)?;
    let bmc = |port: &str| Bmc {
        spares_logins: call.verb == Verb::Monitor,
        ..Bmc::of(settings, plugin, port, until)
    };
    let target = bmc(&call.port);
    match call.verb {
        Verb::Status => target.status().await.map(CallResult::Status),
        Verb::Off => target.off().await.map(|()| CallResult::Done),
        Verb::On => target.on().await.map(|()| CallResult::Done),
        Verb::Reboot
            if call
                .parameters
                .get("method")
                .is_some_and(|m| m.eq_ignore_ascii_case("cycle")) =>
        {
            target.cycle().await
        }
        Verb::Reboot => target.reboot(call).await.map(|()| CallResult::Done),
        Verb::List => Ok(CallResult::Targets(call.known.keys().cloned().collect())),
        Verb::Monitor => {
            let all = call.known.values().map(|port| bmc(port));
            let looks = all.map(|bmc| async move { bmc.monitor(&call.device).await });
            let looks: Result<Vec<()>, Fault> = join_all(looks).await.into_iter().collect();
            looks.map(|_| CallResult::Done)
        }
    }
}

/// Checks that a configured address belongs to one node only: a BMC switches one machine. With several nodes, the BMC would
/// report "off" for the wrong machine.
fn check_targets(settings: &Settings, known: &BTreeMap<String, String>) -> Result<(), Fault> {
    match (settings.addresses.as_slice(), known.len()) {
        ([], 0) => Err(Fault::lasting("neither 'ip' nor pcmk_host_map names a BMC")),
        ([], _) | (_, 1) => Ok(()),
        (_, 0) => Err(Fault::lasting(
            "a BMC belongs to one machine: name its node in pcmk_host_list",
        )),
        (_, more) => Err(Fault::lasting(format!(
            "a BMC belongs to one machine, and 'ip' names one for {more} nodes: configure a device for each, or leave out 'ip' and set each node's BMC in pcmk_host_map (node1:192.0.2.1;node2:192.0.2.2)"
        ))),
    }
}

/// The BMC of one node.
struct Bmc<'a> {
    settings: &'a Settings,
    refusals: &'a Refusals,
    accepted: &'a Accepted,
    /// A login that has just been refused is not repeated.
    spares_logins: bool,
    /// All addresses of this BMC.
    addresses: Vec<String>,
    until: Until,
}

impl<'a> Bmc<'a> {
    fn of(settings: &'a Settings, plugin: &'a Ipmi, port: &str, until: Until) -> Self {
        Self {
            settings,
            refusals: &plugin.refusals,
            accepted: &plugin.accepted,
            spares_logins: false,
            addresses: match settings.addresses.as_slice() {
                [] => host_list(port),
                configured => configured.to_vec(),
            },
            until,
        }
    }

    async fn status(&self) -> Result<Power, Fault> {
        self.reach(Order::Status).await.map(|(power, _)| power)
    }

    /// Switches the machine off. One that is off already stays off.
    async fn off(&self) -> Result<(), Fault> {
        sleep(Duration::from_millis(self.settings.delay_ms)).await;
        let address = self.address().await?;
        self.ask(&address, Order::Switch(Power::Off))
            .await
            .map(drop)
    }

    /// Switches the machine on after its time without power, and checks that it is on: some ignore an order that comes too soon.
    async fn on(&self) -> Result<(), Fault> {
        let address = self.address().await?;
        sleep(Duration::from_millis(self.settings.power_wait_ms)).await;
        let order = Order::Switch(Power::On);
        self.ask(&address, order).await?;
        self.becomes(&address, Power::On).await
    }

    /// Switches the machine off, checks that it is off, and switches it on. If it then stays off, that still counts as a reboot.
    async fn reboot(&self, call: &Call) -> Result<(), Fault> {
        self.off().await?;
        self.becomes(&self.address().await?, Power::Off).await?;
        if let Err(reason) = self.on().await {
            tracing::warn!(
                device = call.device,
                "{} is off and did not come back on: {reason}; switch it on by hand",
                call.target
            );
        }
        Ok(())
    }

    /// Cycles the power. A BMC refuses that for a machine that is off, so that state is reported instead.
    async fn cycle(&self) -> Result<CallResult, Fault> {
        sleep(Duration::from_millis(self.settings.delay_ms)).await;
        match self.reach(Order::Status).await? {
            (Power::Off, _) => Ok(CallResult::Status(Power::Off)),
            (Power::On, address) => self
                .ask(&address, Order::Cycle)
                .await
                .map(|_| CallResult::Done),
        }
    }

    async fn becomes(&self, address: &str, wanted: Power) -> Result<(), Fault> {
        let limit = self.until.within(self.settings.power_timeout_ms);
        let pause = match wanted {
            Power::Off => PAUSE_OFF,
            Power::On => PAUSE_ON,
        };
        loop {
            let seen = self.ask(address, Order::Status).await;
            if seen == Ok(wanted) {
                return Ok(());
            }
            if limit.left() <= pause {
                let seen = seen.map_or_else(String::from, |power| format!("it reports {power:?}"));
                return Err(Fault::uncertain(format!(
                    "the machine did not switch to {wanted:?}: {seen}"
                )));
            }
            sleep(pause).await;
            // Repeat the order for machines that were not ready for it.
            if wanted == Power::On {
                let _ = self.ask(address, Order::Switch(wanted)).await;
            }
        }
    }

    /// Checks that the BMC accepts the login and allows switching. If only some addresses fail, that is just logged.
    async fn monitor(&self, device: &str) -> Result<(), Fault> {
        let looks = self.addresses.iter().map(|a| self.ask(a, Order::Rehearse));
        let looks = join_all(looks).await;
        if let (Some(Err(reason)), false) = (looks.first(), looks.iter().any(Result::is_ok)) {
            return Err(reason.clone());
        }
        for reason in looks.into_iter().filter_map(Result::err) {
            tracing::warn!(device, "one address of the BMC does not work: {reason}");
        }
        Ok(())
    }

    /// Returns an address at which the BMC answers.
    async fn address(&self) -> Result<String, Fault> {
        match self.addresses.as_slice() {
            [only] => Ok(only.clone()),
            _ => self.reach(Order::Status).await.map(|(_, address)| address),
        }
    }

    /// Asks over all addresses, each a little later than the one before. The first answer counts. This is only for queries: an
    /// order that is delayed on one path must not arrive after the next order.
    async fn reach(&self, order: Order) -> Result<(Power, String), Fault> {
        let asked = self.addresses.iter().zip(0..).map(|(address, place)| {
            async move {
                sleep(HEAD_START * place).await;
                let power = self.ask(address, order).await?;
                Ok((power, address.clone()))
            }
            .boxed()
        });
        let asked: Vec<BoxFuture<'_, Result<(Power, String), Fault>>> = asked.collect();
        match asked.is_empty() {
            true => Err(Fault::lasting("no BMC address is configured for this node")),
            false => select_ok(asked).await.map(|(answer, _)| answer),
        }
    }

    /// Sends one order to one address. After switching, the new state is the ordered one, without a check.
    async fn ask(&self, address: &str, order: Order) -> Result<Power, Fault> {
        super::check_host(address)?;
        if self.spares_logins
            && let Some(fault) = self.refusals.recent(self.settings, address)
        {
            return Err(fault);
        }
        let answer = self.log_in_and_ask(address, order).await;
        self.refusals
            .note(self.settings, address, answer.as_ref().err());
        answer
    }

    async fn log_in_and_ask(&self, address: &str, order: Order) -> Result<Power, Fault> {
        let (until, has_tool) = (self.until, tool::path().is_some());
        if !self.settings.is_native() {
            return tool::ask(self.settings, self.accepted, address, order, until).await;
        }
        match native::ask(self.settings, self.accepted, address, order, until).await {
            Ok(power) => Ok(power),
            Err(fault) if fault.retry != Retry::OtherLogin => Err(fault),
            Err(fault) if !has_tool => Err(Fault::of_login(format!(
                "{fault} (install ipmitool to let other login methods be tried)"
            ))),
            Err(fault) => {
                tracing::debug!(address, "{fault}; trying ipmitool");
                let answer = tool::ask(self.settings, self.accepted, address, order, until).await;
                answer.map_err(|tool| tool.about(fault))
            }
        }
    }
}
