//! Harms the servers of a site, and does the chores of its administrator. Each deed is recorded as a disturbance.

use super::{
    Stage,
    plan::{Chore, Deed},
    record::{Answer, Disturbance, Order, Target},
    service::Service,
};
use crate::beside::{now_ms, side::wait, storms::plan::Node};
use std::{thread::sleep, time::Duration};

const FROZEN: Duration = Duration::from_secs(30);
/// For how long a chore in the storm stays in effect.
const KEPT: Duration = Duration::from_secs(10);
/// For how long the administrator tries to take a chore back.
const UNDO_LIMIT: Duration = Duration::from_secs(240);
const OPTIONS: &str = "--yes --hold 0 --timeout 100s";

impl Stage<'_> {
    /// A command may well be refused in a storm, or be cut off with its node.
    pub(super) fn carry_out(&self, deed: Deed) {
        let _ = self.cluster.log(&format!("begins: {deed}"), "site");
        match deed {
            Deed::Kill(service) => self.disturb(Target::Service(service), || {
                if let Some((node, pid)) = self.server(service) {
                    // The workers of nginx would serve on, and keep its port.
                    let workers = if service.is_database() { String::new() } else { format!("$(pgrep -P {pid})") };
                    let _ = self.cluster.host(node).signal(&format!("kill -KILL {pid} {workers}"));
                }
            }),
            Deed::Freeze(service) => self.disturb(Target::Service(service), || {
                if let Some((node, pid)) = self.server(service) {
                    let script = format!(
                        "all=\"{pid} $(pgrep -P {pid})\"; kill -STOP $all; sleep {}; kill -CONT $all",
                        FROZEN.as_secs()
                    );
                    let _ = self.cluster.host(node).signal(&script);
                }
            }),
            Deed::Try(chore) => {
                let (target, command, undo) = self.commands(chore);
                self.disturb(target, || {
                    self.administrator().give(&format!("{command} {OPTIONS}"));
                    sleep(KEPT);
                    wait(UNDO_LIMIT, || {
                        sleep(Duration::from_secs(1));
                        self.administrator().give(&undo)
                    });
                });
            }
        }
    }

    /// Does a chore in a settled cluster.
    pub(super) fn do_chore(&self, chore: Chore) -> Result<(), String> {
        let (target, command, _) = self.commands(chore);
        self.disturb(target, || self.order(&command, || ()))
    }

    /// Gives a command after its dry run, and records both with what has then happened. `meanwhile` comes between them.
    pub(super) fn order(&self, command: &str, meanwhile: impl FnOnce()) -> Result<(), String> {
        let (node, before) = (self.member()?, self.last_look());
        let dry_run = self.answer(node, &format!("{command} --dry-run --json 2>/dev/null"));
        meanwhile();
        let answer = self.answer(node, &format!("{command} {OPTIONS}"));
        let settled = self.settle();
        let (command, after) = (command.to_owned(), self.last_look());
        self.record().orders.push(Order {
            command,
            dry_run,
            answer,
            before,
            after,
        });
        settled
    }

    pub(super) fn answer(&self, node: Node, command: &str) -> Answer {
        let ended = self.administrator().run_on(node, command);
        Answer {
            code: ended.exit_code(),
            text: ended.text,
        }
    }

    pub(super) fn disturb<T>(&self, target: Target, act: impl FnOnce() -> T) -> T {
        let began_ms = now_ms();
        let result = act();
        self.record().disturbances.push(Disturbance {
            target,
            during_ms: began_ms..now_ms(),
        });
        result
    }

    /// Returns what a chore disturbs, its command, and the command that takes it back.
    fn commands(&self, chore: Chore) -> (Target, String, String) {
        match chore {
            Chore::Standby(node) => (
                Target::Standby(node),
                format!("systole node standby {node}"),
                format!("timeout 10 crm_standby -N {node} -D"),
            ),
            Chore::Move(service, wish) => {
                let present = self.server(service).map(|(node, _)| node);
                let mut nodes = [wish].into_iter().chain(self.plan.nodes.iter().copied());
                let to = nodes.find(|node| Some(*node) != present).unwrap_or(wish);
                (
                    Target::Service(service),
                    format!("systole service move {service} {to}"),
                    format!("systole service move {service} --clear {OPTIONS}"),
                )
            }
        }
    }

    /// Returns the node and the process that serve the clients.
    pub(super) fn server(&self, service: Service) -> Option<(Node, u32)> {
        let look = self.last_look();
        look.serving(service)
            .find_map(|it| Some((it.node, it.pid?)))
    }
}
