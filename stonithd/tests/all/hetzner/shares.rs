//! Tests single attempts about failover addresses: what they cost of Robot's limits, and what they say of an order's outcome.

use super::{Device, StandIn, refusal};
use cib::routes::{Attempt, Outcome, Purpose};
use serde_json::{Value, json};
use std::{path::Path, sync::Arc, time::Duration};
use stonithd::machine::{Plugin, Verb};
use stonithd_plugins::Plugins;

fn attempt(address: &str, to: &str, purpose: Purpose) -> Attempt {
    Attempt::new(address.parse().unwrap(), to.parse().ok(), purpose)
}

impl Device {
    async fn attempt(&self, attempt: &Attempt) -> Outcome {
        self.plugin
            .try_route(&self.call(Verb::Monitor), attempt)
            .await
    }

    fn restarted_in(mut self, dir: &Path) -> Self {
        let mut plugins = Plugins::new(Vec::new(), "");
        plugins.remember_in(dir);
        self.plugin = Arc::new(plugins);
        self
    }
}

fn entry(ip: &str, netmask: &str, server: &str) -> Value {
    json!({"failover": {"ip": ip, "netmask": netmask, "active_server_ip": server}})
}

#[tokio::test]
async fn a_nodes_share_outlasts_its_daemon_and_leaves_a_reserve() {
    let (service, dir) = (StandIn::start(), tempfile::tempdir().unwrap());
    service.state().takes = Duration::ZERO;
    let device = Device::robot(&service).restarted_in(dir.path());
    let to = |number: usize, purpose| {
        attempt(
            "203.0.113.7",
            &format!("192.0.2.{}", 2 - number % 2),
            purpose,
        )
    };
    for number in 0..15 {
        assert_eq!(
            device.attempt(&to(number, Purpose::Change)).await.problem,
            None
        );
    }
    let file = dir.path().join("robot-requests.json");
    let is_stored = || {
        std::fs::read_to_string(&file)
            .unwrap_or_default()
            .matches("at_ms")
            .count()
            == 15
    };
    let stored = async {
        while !is_stored() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), stored)
        .await
        .unwrap();

    let device = device.restarted_in(dir.path());
    let held_back = device.attempt(&to(15, Purpose::Change)).await;
    assert!(held_back.shortage.unwrap().is_of_orders && !held_back.is_open);
    assert_eq!(service.ordered().len(), 15);
    assert_eq!(
        device.attempt(&to(15, Purpose::Failover)).await.problem,
        None
    );
    assert_eq!(device.ask(Verb::Reboot).await, super::CallResult::Done);
}

#[tokio::test]
async fn refused_connections_cost_nothing() {
    let service = StandIn::start();
    let mut device = Device::robot(&service);
    // A socket that does not listen refuses connections.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    device.set("api", &format!("http://{}", socket.local_addr().unwrap()));
    for _ in 0..50 {
        let outcome = device
            .attempt(&attempt("203.0.113.7", "192.0.2.2", Purpose::Change))
            .await;
        assert!(
            outcome.has_ordered && !outcome.is_open && outcome.shortage.is_none(),
            "{outcome:?}"
        );
    }
}

#[tokio::test]
async fn a_failed_order_is_open_until_a_query_has_shown_where_the_address_is() {
    let (service, to) = (
        StandIn::start(),
        attempt("203.0.113.7", "192.0.2.2", Purpose::Change),
    );
    let unmoved = (200, entry("203.0.113.7", "255.255.255.255", "192.0.2.1"));
    for (code, stays_open) in [("FAILOVER_FAILED", false), ("FAILOVER_NOT_COMPLETE", true)] {
        let device = Device::robot(&service);
        service.state().next = [unmoved.clone(), refusal(500, code)].into();
        assert!(device.attempt(&to).await.is_open);
        let seen = device
            .attempt(&attempt("203.0.113.7", "", Purpose::Change))
            .await;
        assert_eq!(seen.is_open, stays_open, "{code}");
    }
}

#[tokio::test]
async fn the_order_of_another_node_shows_when_one_insists() {
    let service = StandIn::start();
    service.state().takes = Duration::from_secs(3_600);
    let other = attempt("203.0.113.7", "192.0.2.2", Purpose::Change);
    assert!(Device::robot(&service).attempt(&other).await.is_open);
    let mut back = attempt("203.0.113.7", "192.0.2.1", Purpose::Failover);
    back.insists = true;
    let outcome = Device::robot(&service).attempt(&back).await;
    assert!(outcome.problem.unwrap().contains("FAILOVER_LOCKED") && outcome.is_open);
}

#[tokio::test]
async fn the_addresses_of_a_subnet_move_with_one_order() {
    let service = StandIn::start();
    let device = Device::robot(&service);
    let subnet = |server| entry("203.0.113.8", "255.255.255.248", server);
    let list = (200, json!([subnet("192.0.2.1")]));
    service.state().next = [refusal(404, "NOT_FOUND"), list.clone()].into();
    let seen = device
        .attempt(&attempt("203.0.113.10", "", Purpose::Change))
        .await;
    assert_eq!(seen.subnet, Some(("203.0.113.8".parse().unwrap(), 29)));

    service.state().next = [list, (200, subnet("192.0.2.2"))].into();
    let [one, other] =
        ["203.0.113.10", "203.0.113.15"].map(|it| attempt(it, "192.0.2.2", Purpose::Change));
    let (one, other) = tokio::join!(device.attempt(&one), device.attempt(&other));
    assert_eq!([one.problem, other.problem], [None, None]);
    assert_eq!(
        service.ordered(),
        ["POST /failover/203.0.113.8 active_server_ip=192.0.2.2"]
    );
}

#[tokio::test]
async fn one_query_serves_the_monitors_of_nine_addresses() {
    let service = StandIn::start();
    let device = Device::robot(&service);
    let addresses = Vec::from_iter((1..=9).map(|n| format!("203.0.113.{n}")));
    let all = Vec::from_iter(
        addresses
            .iter()
            .map(|it| entry(it, "255.255.255.255", "192.0.2.3")),
    );
    service.state().next = [(200, all[0].clone()), (200, json!(all))].into();
    for address in &addresses {
        let seen = device
            .attempt(&attempt(address, "", Purpose::Routine))
            .await;
        assert_eq!(seen.result().unwrap(), "192.0.2.3");
    }
    assert_eq!(
        service.state().asked,
        ["GET /failover/203.0.113.1", "GET /failover"]
    );
}

#[tokio::test]
async fn a_second_error_shows_that_no_order_is_under_way() {
    let service = StandIn::start();
    let (device, order) = (
        Device::robot(&service),
        attempt("203.0.113.7", "192.0.2.2", Purpose::Person),
    );
    let unmoved = (200, entry("203.0.113.7", "255.255.255.255", "192.0.2.1"));
    for stays_open in [true, false] {
        service.state().next = [unmoved.clone(), refusal(500, "INTERNAL_ERROR")].into();
        assert!(device.attempt(&order).await.has_ordered);
        let look = attempt("203.0.113.7", "", Purpose::Change);
        assert_eq!(device.attempt(&look).await.is_open, stays_open);
    }
}
