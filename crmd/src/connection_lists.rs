//! Sends the other nodes a list of the connections to each address that this node has, and keeps their lists for the agent.
//!
//! The lists go past the core: they are not in the log or the status, cause no decision, and their loss fails nothing.

use crate::{links::Links, local_server::Client, peer_host::Host};
use cib::agents::{Agent, Capability};
use connections::{Connection, List, Snapshot, Store};
use protocol::{
    action::AgentAction,
    calls::{Answer, ToMember},
    ids::NodeName,
    request::{Request, Response},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::watch, task::spawn_blocking, time::sleep};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use transport::identity::Named;

/// The pause between two looks. A connection is listed from its second look on, so the short ones of a web server cost nothing.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The lists as they are sent, by their addresses.
type Lists = BTreeMap<IpAddr, Arc<str>>;

/// The addresses on this node whose agents tell their clients, by their resources. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldAddresses(watch::Sender<BTreeMap<String, IpAddr>>);

impl HeldAddresses {
    /// Takes note of an operation that has ended.
    pub(crate) fn after(&self, action: &AgentAction, rc: i32) {
        let agent = Agent::new(action.provider.as_deref(), &action.kind);
        let Some(switch) = agent.capabilities().find_map(|it| match it {
            Capability::ResetsConnections(parameter) => Some(parameter),
            _ => None,
        }) else {
            return;
        };
        let value = |name: &str| action.parameters.get(name).map(|it| it.trim());
        let by_default = format!(
            "CRM_meta_{}",
            scheduler::RESETS_BY_DEFAULT.replace('-', "_")
        );
        let is_on = value(switch)
            .or(value(&by_default))
            .and_then(cib::value::boolean)
            == Some(true);
        let address = agent.capabilities().find_map(|it| match it {
            Capability::HasAddress(parameter) => value(parameter)?.parse().ok(),
            _ => None,
        });
        let resource = &action.resource;
        self.0.send_if_modified(|held| match address {
            Some(address) if is_on && action.operation != "stop" => {
                rc == 0 && held.insert(resource.clone(), address) != Some(address)
            }
            _ => held.remove(resource).is_some(),
        });
    }
}

/// Lists and sends.
#[derive(Debug)]
pub(crate) struct ListSender {
    pub(crate) own: NodeName,
    pub(crate) held: HeldAddresses,
    pub(crate) store: Store,
    pub(crate) links: Links,
    pub(crate) client: Client,
}

impl ListSender {
    /// Runs as long as the daemon does, and rests while this node has no such address.
    pub(crate) async fn run(self) {
        let (mut held, mut is_checked) = (self.held.0.subscribe(), false);
        while held.wait_for(|all| !all.is_empty()).await.is_ok() {
            let (lists, mut senders) = (watch::Sender::default(), BTreeMap::new());
            let (mut seen, mut spared) = (Seen::default(), Vec::new());
            while !held.borrow().is_empty() {
                is_checked = is_checked || self.tell_lack().await;
                self.spare_cluster_ports(&mut spared);
                self.keep_senders(&mut senders, &lists);
                let addresses = Vec::from_iter(held.borrow().values().copied());
                let ports = spared.clone();
                let look = spawn_blocking(move || {
                    let open = Snapshot::of(&addresses, &ports).unwrap_or_default();
                    (seen.lasting(&addresses, open.all()), seen)
                });
                let new;
                (new, seen) = look.await.unwrap_or_default();
                lists.send_if_modified(|old: &mut Lists| std::mem::replace(old, new) != *old);
                sleep(LOOK_EVERY).await;
            }
        }
    }

    /// Has the status say what the kernel lacks. Returns whether that is done.
    async fn tell_lack(&self) -> bool {
        let Ok(Err(lack)) = spawn_blocking(connections::check_kernel).await else {
            return true;
        };
        let name = connections::LACK.to_owned();
        let request = Request::Attribute {
            node: self.own.clone(),
            name,
            value: Some(lack),
        };
        let answer = self.client.calls.call(request, None).await;
        !matches!(answer, Ok(Response::Refused(_)))
    }

    /// A closed connection between members is evidence of a failure (safety.md, 3), so none may be reset.
    fn spare_cluster_ports(&self, spared: &mut Vec<u16>) {
        let members = self.client.members.everybody().into_values();
        let ports = members.flat_map(|it| {
            let ports = it.ports;
            [ports.crmd, ports.stonithd, ports.join, ports.witness]
        });
        let ports = Vec::from_iter(BTreeSet::from_iter(ports));
        if *spared != ports
            && let Err(error) = self.store.spare(&ports)
        {
            tracing::warn!("cannot tell the agents of addresses the cluster's ports: {error}");
        }
        *spared = ports;
    }

    fn keep_senders(
        &self,
        senders: &mut BTreeMap<String, AbortOnDropHandle<()>>,
        lists: &watch::Sender<Lists>,
    ) {
        let mut peers = self.client.members.everybody();
        peers.retain(|name, member| **name != *self.own && !member.witness);
        senders.retain(|name, task| peers.contains_key(name) && !task.is_finished());
        for peer in peers.into_keys() {
            senders.entry(peer).or_insert_with_key(|peer| {
                let sending = send(self.links.clone(), peer.clone(), lists.subscribe());
                AbortOnDropHandle::new(process::spawn(sending))
            });
        }
    }
}

/// Sends a node each list that has changed, until a call fails or their connection ends. That node may have booted by then.
async fn send(links: Links, peer: String, mut lists: watch::Receiver<Lists>) {
    let (mut main, mut sent) = (links.main_to(&peer), Lists::new());
    main.mark_unchanged();
    loop {
        let due = lists.borrow_and_update().clone();
        for (address, list) in due.iter().filter(|it| sent.get(it.0) != Some(it.1)) {
            let channel = main.borrow().as_ref().map(|it| it.channel.clone());
            let Some(channel) = channel else {
                return;
            };
            let call = ToMember::KeepConnections {
                address: *address,
                list: list.to_string(),
            };
            let answer = transport::calls::call::<Answer>(channel, &call).await;
            if let Err(status) = answer {
                tracing::debug!("{peer} has not taken the connections to {address}: {status}");
                return;
            }
        }
        sent = due;
        tokio::select! {
            Ok(()) = lists.changed() => {}
            _ = main.changed() => return,
        }
    }
}

/// What the last look has found.
#[derive(Debug, Default)]
struct Seen {
    addresses: Vec<IpAddr>,
    open: BTreeSet<(IpAddr, Connection)>,
}

impl Seen {
    /// Returns the lists of those that were there before. An address gets none at its first look, because after a restart of the daemon
    /// that would replace a good list with an empty one.
    fn lasting(&mut self, addresses: &[IpAddr], open: BTreeSet<(IpAddr, Connection)>) -> Lists {
        let known = addresses.iter().filter(|it| self.addresses.contains(it));
        let mut all = BTreeMap::from_iter(known.map(|it| (*it, Vec::new())));
        for (address, connection) in open.intersection(&self.open) {
            all.entry(*address).or_default().push(*connection);
        }
        (self.addresses, self.open) = (addresses.to_vec(), open);
        let text = |own| List::from_iter(own).to_string().into();
        all.into_iter().map(|(at, own)| (at, text(own))).collect()
    }
}

/// Keeps the list that another node has sent.
pub(crate) async fn keep(
    host: &Host,
    caller: &Named,
    address: IpAddr,
    list: String,
) -> Result<Answer, Status> {
    host.client.members.admit(caller)?;
    let remote = caller.is_remote().then(|| caller.node.clone());
    let document = host.client.published.borrow().document.clone();
    let store = Store::below(&host.paths.agents_state_dir());
    let keeping = host.work.start(move || {
        // A remote node must not fill this node's memory with the lists of invented addresses.
        let configuration = document.child("configuration").into_iter();
        let mut claims = configuration.flat_map(cib::addresses::claimed);
        match remote.is_none() || claims.any(|it| it.is_of(&address.to_string())) {
            true => store.keep(address, remote.as_deref(), &List::read(&list)),
            false => Err(std::io::Error::other("no resource has that address")),
        }
    });
    let kept = keeping.await.map_err(|_| crate::calls::ending())?;
    kept.map(|()| Answer::Done)
        .map_err(|error| Status::failed_precondition(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_listed_from_its_second_look_on() {
        let [one, other, client] = [1, 2, 9].map(|last| IpAddr::from([192, 0, 2, last]));
        let mut seen = Seen::default();
        let mut look = |ports: &[u16]| {
            let open = ports
                .iter()
                .map(|it| (one, Connection::new((client, *it), 80)));
            let lists = seen.lasting(&[one, other], open.collect());
            Vec::from_iter(lists.values().map(ToString::to_string))
        };
        assert!(look(&[1, 2]).is_empty());
        assert_eq!(look(&[2, 3]), ["192.0.2.9 80 2\n", ""]);
    }
}
