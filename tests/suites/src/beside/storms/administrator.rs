//! The commands that an administrator gives during a storm with data. They may well be refused, or be cut off with their node.

use super::{
    cluster::Cluster,
    plan::{Fault, Node, Plan, Step},
    surroundings,
};
use crate::beside::{
    data::{SERVICE, redis},
    side::wait,
};
use std::{thread::sleep, time::Duration};
use tests::Ended;

const OPTIONS: &str = "--yes --hold 0 --timeout 30s";
/// For how long the administrator tries to bring a node back into service.
const RETURN_LIMIT: Duration = Duration::from_secs(150);

pub(super) struct Administrator<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) plan: &'a Plan,
}

impl Administrator<'_> {
    pub(super) fn carry_out(&self, step: Step) {
        let node = step.node;
        let command = match step.fault {
            Fault::Move => format!("systole service move {SERVICE} {node} {OPTIONS}"),
            Fault::Tune => {
                let limit = [60, 150][usize::from(step.from_s.is_multiple_of(2))];
                format!("systole service set {SERVICE} max_connections={limit} {OPTIONS}")
            }
            Fault::LinkBroken => {
                let script = redis::break_link_script(step.until_s - step.from_s);
                self.give_on(node, &script);
                return;
            }
            Fault::Wipe => {
                self.give_on(node, &redis::wipe_script(self.plan.nodes.len() - 1));
                return;
            }
            _ => return self.restore_copy(node),
        };
        self.give(&command);
    }

    /// The data is replaced only after another node has been seen as the primary, so that it is not the last of any commit.
    fn restore_copy(&self, node: Node) {
        if self.give(&format!("systole node standby {node} {OPTIONS}"))
            && self.cluster.address_holder().is_some_and(|it| it != node)
        {
            let script = surroundings::restore_script();
            self.give_on(node, &format!("! pgrep -x postgres && {script}"));
        }
        wait(RETURN_LIMIT, || {
            sleep(Duration::from_secs(1));
            self.give(&format!("timeout 10 crm_standby -N {node} -v off"))
        });
    }

    /// Gives a command on the first node that can take one. Returns whether it has succeeded.
    pub(super) fn give(&self, command: &str) -> bool {
        self.quorate_member()
            .is_some_and(|node| self.give_on(node, command))
    }

    pub(super) fn quorate_member(&self) -> Option<Node> {
        let awake = self.cluster.awake_nodes(self.plan).into_iter();
        let mut members = awake.filter(|node| self.plan.nodes.contains(node));
        let answers = |node: &Node| {
            let asked = self.cluster.side.run(node, "timeout 3 crm_node --quorum");
            asked.text.trim() == "1"
        };
        members.find(answers)
    }

    fn give_on(&self, node: Node, command: &str) -> bool {
        self.run_on(node, command).exit_code() == 0
    }

    /// Runs a command, and puts its result into the timeline.
    pub(super) fn run_on(&self, node: Node, command: &str) -> Ended {
        let ended = self.cluster.side.run(node, command);
        let (code, text) = (ended.exit_code(), ended.text.trim());
        let first_line = command.lines().next().unwrap_or_default();
        let _ = self.cluster.log(
            &format!("'{first_line}' ends with exit code {code}: {text}"),
            node,
        );
        ended
    }
}
