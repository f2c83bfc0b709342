//! Looks from outside at what runs where, and ends a guest with its host. It asks no cluster daemon.

use super::{
    Stage,
    plan::GUEST_NODE,
    record::{Instance, Look},
    service::{self, Kind, Service},
    setup::MACHINE,
};
use crate::beside::{
    data::{
        postgresql::DATA,
        redis::{Manner, Redis},
    },
    namespaces, now_ms,
    storms::plan::Node,
};
use std::collections::BTreeSet;

/// The host of the guest has this file.
const HOST_MARK: &str = "/run/machine";

impl Stage<'_> {
    /// Records a look, and puts what has changed into the timeline. It must be called in the clients' network.
    pub(super) fn look(&self) {
        let before = self.last_look().instances;
        let on = |node| self.instances_on(node, &before);
        let instances = BTreeSet::from_iter(self.plan.machines().into_iter().flat_map(on));
        for (verb, these, those) in [
            ("no longer has", &before, &instances),
            ("has", &instances, &before),
        ] {
            for it in these.difference(those) {
                let role = if it.is_copy { " as a copy" } else { "" };
                let _ = self
                    .cluster
                    .log(&format!("{verb} {}{role}", it.resource), it.node);
            }
        }
        let at_ms = now_ms();
        self.record().looks.push(Look { at_ms, instances });
    }

    pub(super) fn last_look(&self) -> Look {
        self.record().looks.last().cloned().unwrap_or_default()
    }

    /// Cuts the power of the guest if no running member is its host.
    pub(super) fn end_orphaned_guest(&self) {
        let is_host = |node: &Node| namespaces::has_file(self.lab(), node, HOST_MARK);
        let is_off = || {
            self.cluster
                .nodes_that_are("off", self.plan)
                .is_ok_and(|off| off.contains(&GUEST_NODE))
        };
        // A host has its mark before the guest gets power, so the second question is not outdated.
        if !self.plan.nodes.iter().any(is_host) && !is_off() && !self.plan.nodes.iter().any(is_host)
        {
            let _ = self.cluster.tell("off", GUEST_NODE);
        }
    }

    fn instances_on(&self, node: Node, before: &BTreeSet<Instance>) -> Vec<Instance> {
        let plain = |resource| Instance {
            resource,
            node,
            pid: None,
            is_copy: false,
        };
        let mut all = Vec::from_iter(
            namespaces::has_file(self.lab(), node, HOST_MARK).then(|| plain(MACHINE.to_owned())),
        );
        for service in service::ALL {
            if namespaces::has_address(self.lab(), node, service.address) {
                all.push(plain(format!("{service}-address")));
            }
            let process =
                || namespaces::running_process(self.lab(), node, service.pid_file, service.program);
            let Some(pid) = process() else { continue };
            let server = Instance {
                pid: Some(pid),
                ..plain(format!("{service}-server"))
            };
            // A server that does not answer keeps its role.
            let is_primary = self
                .is_primary(service, node)
                .unwrap_or_else(|| before.contains(&server));
            if process() == Some(pid) {
                all.push(Instance {
                    is_copy: !is_primary,
                    ..server
                });
            }
        }
        all
    }

    fn is_primary(&self, service: Service, node: Node) -> Option<bool> {
        match service.kind {
            Kind::Http { .. } => Some(true),
            Kind::Postgresql => Some(!namespaces::has_file(
                self.lab(),
                node,
                &format!("{DATA}/standby.signal"),
            )),
            Kind::Redis { .. } => {
                let redis = Redis::of(&self.cluster.side, service.redis()?, Manner::Hasty);
                redis.is_primary_at(&self.plan.address_of(node)).ok()
            }
        }
    }
}
