//! What a restart does about addresses that were edited in `systole.toml`: it refuses those that would get the node
//! fenced, and says whether the cluster has taken the others.

use super::{Failure, call, init::list, output::say};
use protocol::view::{ADDRESSES_WAIT, MemberView, NodeView};
use std::{
    io::ErrorKind,
    net::{IpAddr, TcpListener, UdpSocket},
    time::{Duration, Instant},
};
use tokio::time::sleep;
use transport::config::Config;

/// The time in which a cluster with a quorum records new addresses.
const RECORDING: Duration = Duration::from_secs(10);

/// The pause between two checks.
const LOOK: Duration = Duration::from_millis(50);

/// Refuses if the other members could not reach the new daemon. Returns whether the addresses were edited.
pub(super) async fn check(config: &Config) -> Result<bool, Failure> {
    if config.bind_addresses().iter().all(is_missing) {
        return Err(format!(
            "this host has none of the addresses in systole.toml ({}), so new daemons could not start; the old ones \
             keep running: add the address to the host, or correct the file",
            list(config.bind_addresses())
        )
        .into());
    }
    let Ok(view) = call::state(config).await else {
        return Ok(false);
    };
    match mistake(config, &view) {
        Some(mistake) => {
            Err(format!("{mistake}; the old daemons keep running: correct systole.toml").into())
        }
        None => Ok(is_edited(config, &view)),
    }
}

fn is_missing(address: &IpAddr) -> bool {
    UdpSocket::bind((*address, 0)).is_err_and(|e| e.kind() == ErrorKind::AddrNotAvailable)
}

/// What is wrong with a new address or port. The recorded ones are not judged: a link may be down, and the daemons hold their ports.
fn mistake(config: &Config, view: &NodeView) -> Option<String> {
    let own = recorded(view).filter(|own| !own.addresses.is_empty() && !has_moved(view))?;
    let has =
        |member: &MemberView, address: &IpAddr| member.addresses.contains(&address.to_string());
    for address in config.node.addresses.iter().filter(|a| !has(own, a)) {
        let has_port = |m: &&MemberView| m.ports.crmd == config.ports.crmd;
        if let Some(owner) = view
            .members
            .iter()
            .filter(has_port)
            .find(|m| has(m, address))
        {
            return Some(format!("{address} is the address of {}", owner.node));
        }
        if config.bind_addresses().contains(address) && is_missing(address) {
            return Some(format!("this host does not have the address {address}"));
        }
    }
    let (new, old) = (config.ports, own.ports);
    let held = [old.crmd, old.stonithd, old.join, old.witness];
    let ports = [new.crmd, new.stonithd, new.join, new.witness].into_iter();
    let ports = ports.filter(|port| !held.contains(port));
    let mut sockets = ports.flat_map(|port| config.bind_sockets(port));
    let used = sockets
        .find(|at| TcpListener::bind(at).is_err_and(|e| e.kind() == ErrorKind::AddrInUse))?;
    Some(format!("another program listens on {used}"))
}

/// Whether the daemon already runs with other addresses or ports than the recorded ones.
fn has_moved(view: &NodeView) -> bool {
    let mut concerns = view.concerns.iter();
    concerns.any(|c| c.kind == ADDRESSES_WAIT && *c.node == *view.node)
}

/// Waits until the cluster has recorded the addresses in the file, if it can, and says so.
pub(super) async fn report(config: &Config) {
    let (addresses, until) = (list(&config.node.addresses), Instant::now() + RECORDING);
    while let Ok(view) = call::state(config).await {
        if !is_edited(config, &view) {
            return say(format_args!(
                "The cluster now reaches this node at {addresses}."
            ));
        }
        if !view.quorate || Instant::now() >= until {
            break;
        }
        sleep(LOOK).await;
    }
    say(format_args!(
        "The cluster has not recorded the addresses {addresses} yet; `systole status` says why."
    ));
}

fn recorded(view: &NodeView) -> Option<&MemberView> {
    view.members.iter().find(|m| *m.node == *view.node)
}

fn in_file(config: &Config) -> Vec<String> {
    let addresses = config.node.addresses.iter();
    addresses.map(IpAddr::to_string).collect()
}

fn is_edited(config: &Config, view: &NodeView) -> bool {
    recorded(view).is_some_and(|m| m.addresses != in_file(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_new_must_be_free_and_on_this_host() {
        let member = |node: &str, address: &str| MemberView {
            node: node.into(),
            addresses: vec![address.to_owned()],
            ..MemberView::default()
        };
        let view = NodeView {
            node: "a".to_owned(),
            members: vec![member("a", "127.0.0.1"), member("b", "127.0.0.2")],
            ..NodeView::default()
        };
        let of = |addresses: &str, ports: &str| {
            let text = format!(
                "[cluster]\nname = 'c'\nid = 'c'\n[node]\nname = 'a'\nraft_id = 1\naddresses = [{addresses}]\n[ports]\n{ports}"
            );
            mistake(&Config::parse(&text, "test".as_ref()).unwrap(), &view)
        };
        assert_eq!(of("'127.0.0.1', '127.0.0.3'", ""), None);
        let taken = of("'127.0.0.1', '127.0.0.2'", "").unwrap();
        assert_eq!(taken, "127.0.0.2 is the address of b");
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = server.local_addr().unwrap();
        let used = of("'127.0.0.1'", &format!("crmd = {}", at.port())).unwrap();
        assert_eq!(used, format!("another program listens on {at}"));
    }
}
