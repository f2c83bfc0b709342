//! Tests the plugins for Hetzner's machines against a server that answers like theirs.
#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests")]

mod floating;
mod shares;
mod stand_in;

use serde_json::json;
use stand_in::StandIn;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use stonithd::machine::{Call, CallResult, Machine, Plugin, Power, Route, Verb};

/// A device and the plugin that controls it.
struct Device {
    plugin: Arc<dyn Plugin>,
    kind: &'static str,
    parameters: BTreeMap<String, String>,
    /// The device's name for the node `n1`.
    port: String,
}

impl Device {
    fn cloud(service: &StandIn) -> Self {
        let api = format!("{}/v1", service.address);
        Self::new("hetzner-cloud", "n1", &[("api", &api), ("token", "right")])
    }

    fn robot(service: &StandIn) -> Self {
        let login = [
            ("api", service.address.as_str()),
            ("username", "robot"),
            ("password", "right"),
        ];
        Self::new("hetzner-robot", "321", &login)
    }

    fn new(kind: &'static str, port: &str, parameters: &[(&str, &str)]) -> Self {
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        Self {
            plugin: Machine::real().plugin,
            kind,
            parameters: parameters.iter().map(pair).collect(),
            port: port.to_owned(),
        }
    }

    fn set(&mut self, name: &str, value: &str) {
        self.parameters.insert(name.to_owned(), value.to_owned());
    }

    async fn ask(&self, verb: Verb) -> CallResult {
        self.plugin.call(&self.call(verb)).await
    }

    /// Routes the failover address, or only looks up its server if `to` is empty.
    async fn route(&self, to: &str) -> Result<String, String> {
        let to = (!to.is_empty()).then(|| to.parse().unwrap());
        let address = "203.0.113.7".parse().unwrap();
        let call = self.call(Verb::Monitor);
        self.plugin.route(&call, &Route { address, to }).await
    }

    fn call(&self, verb: Verb) -> Call {
        Call {
            device: "rented".into(),
            kind: self.kind.into(),
            verb,
            action: verb.word().into(),
            target: "n1".into(),
            port: self.port.clone(),
            host_argument: String::new(),
            parameters: self.parameters.clone(),
            known: BTreeMap::from([("n1".to_owned(), self.port.clone())]),
            timeout_ms: 25_000,
        }
    }

    /// Returns the error message of a call that must fail.
    async fn fails(&self, verb: Verb) -> String {
        match self.ask(verb).await {
            CallResult::Failed(reason) => reason,
            other => panic!("{verb:?}: {other:?}"),
        }
    }
}

const ON: CallResult = CallResult::Status(Power::On);
const OFF: CallResult = CallResult::Status(Power::Off);

#[tokio::test]
async fn the_cloud_says_that_a_server_is_off() {
    let service = StandIn::start();
    let mut device = Device::cloud(&service);
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, ON);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, OFF);
    device.port = "4711".into();
    assert_eq!(device.ask(Verb::Status).await, OFF, "by its number");
    assert_eq!(device.ask(Verb::On).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, ON);
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
    let names = vec!["n1".to_owned(), "n2".to_owned()];
    assert_eq!(device.ask(Verb::List).await, CallResult::Targets(names));
    let orders = ["poweroff", "poweron", "reset"];
    let orders = orders.map(|o| format!("POST /v1/servers/4711/actions/{o}"));
    assert_eq!(service.ordered(), orders);
}

#[tokio::test]
async fn a_server_that_is_not_there_is_not_off() {
    let service = StandIn::start();
    let mut device = Device::cloud(&service);
    for port in ["n3", "4713"] {
        device.port = port.into();
        let said = device.fails(Verb::Status).await;
        assert!(said.contains("is not off"), "{said}");
    }
    device.port = "n1/../4712".into();
    let said = device.fails(Verb::Off).await;
    assert!(said.contains("neither the number nor the name"), "{said}");
    service
        .state()
        .servers
        .insert(4713, ("n3".into(), "migrating".into()));
    device.port = "n3".into();
    let said = device.fails(Verb::Status).await;
    assert!(said.contains("'migrating', neither on nor off"), "{said}");
    assert_eq!(service.ordered(), Vec::<String>::new());
}

#[tokio::test]
async fn what_is_busy_is_asked_again() {
    let service = StandIn::start();
    let device = Device::cloud(&service);
    let limit = json!({"error": {"code": "rate_limit_exceeded", "message": "limit reached"}});
    service
        .state()
        .next
        .extend([(429, limit), (503, json!("down for maintenance"))]);
    assert_eq!(device.ask(Verb::Status).await, ON);
    // Another action has just started.
    let (one, other) = tokio::join!(device.ask(Verb::On), device.ask(Verb::Off));
    assert_eq!([one, other], [CallResult::Done, CallResult::Done]);
    assert!(service.ordered().len() > 2, "{:?}", service.ordered());

    service.state().action_fails = true;
    let said = device.fails(Verb::Off).await;
    assert!(said.contains("action_failed"), "{said}");
}

#[tokio::test]
async fn a_token_that_does_not_do_is_named() {
    let service = StandIn::start();
    let mut device = Device::cloud(&service);
    device.set("token", "reads");
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    let said = device.fails(Verb::Off).await;
    assert!(said.contains("the token is read-only"), "{said}");
    let at_set_up = device
        .plugin
        .refused_login(&device.call(Verb::Monitor))
        .await;
    assert!(at_set_up.unwrap().contains("the token is read-only"));
    assert_eq!(device.ask(Verb::Status).await, ON, "queries go on");
    device.set("token", "wrong");
    service.state().asked.clear();
    for _ in 0..3 {
        let said = device.fails(Verb::Off).await;
        assert!(said.contains("refuse") && !said.contains("wrong"), "{said}");
    }
    assert_eq!(service.state().asked.len(), 3, "once for each call");
    device.set("api", "http://api.hetzner.cloud/v1");
    let said = device.fails(Verb::Status).await;
    assert!(said.contains("in the clear"), "{said}");
}

fn cloud_error(status: u16, code: &str) -> (u16, serde_json::Value) {
    (status, json!({"error": {"code": code, "message": "no"}}))
}

#[tokio::test]
async fn one_refusal_of_a_good_login_does_not_prevent_fencing() {
    let service = StandIn::start();
    for (device, refused) in [
        (Device::cloud(&service), cloud_error(401, "unauthorized")),
        (Device::robot(&service), refusal(401, "UNAUTHORIZED")),
    ] {
        service.state().next.push_back(refused);
        device.fails(Verb::Monitor).await;
        assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
        assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    }
}

#[tokio::test]
async fn a_fault_of_the_cloud_passes_but_a_reset_is_not_repeated() {
    let faults = [
        (500, "server_error"),
        (502, "bad_gateway"),
        (504, "timeout"),
    ];
    let played = faults.map(|(status, code)| async move {
        let service = StandIn::start();
        let (device, fault) = (Device::cloud(&service), cloud_error(status, code));
        let found = json!({"servers": [{"id": 4711, "name": "n1", "status": "off"}]});
        service.state().next = [fault.clone(), (200, found.clone()), fault.clone()].into();
        assert_eq!(device.ask(Verb::On).await, CallResult::Done, "{code}");
        assert_eq!(service.ordered().len(), 2);
        service.state().next = [(200, found), fault].into();
        assert!(device.fails(Verb::Reboot).await.contains(code));
        assert_eq!(service.ordered().len(), 3);
    });
    futures::future::join_all(played).await;
}

#[tokio::test]
async fn a_refused_login_is_told_from_other_failures() {
    let service = StandIn::start();
    for (mut device, secret) in [
        (Device::cloud(&service), "token"),
        (Device::robot(&service), "password"),
    ] {
        device.port = "9".into();
        let no_server = device.call(Verb::Monitor);
        assert_eq!(device.plugin.refused_login(&no_server).await, None);
        device.set(secret, "guess");
        let guess = device.call(Verb::Monitor);
        assert!(device.plugin.refused_login(&guess).await.is_some());
    }
}

#[tokio::test]
async fn robot_resets_and_says_no_more() {
    let service = StandIn::start();
    let mut device = Device::robot(&service);
    for _ in 0..5 {
        assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    }
    assert_eq!(service.state().asked.len(), 1, "its limits are narrow");
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
    assert_eq!(service.ordered(), ["POST /reset/321 type=hw"]);
    for verb in [Verb::Off, Verb::On, Verb::Status] {
        assert_eq!(device.ask(verb).await, CallResult::Unsupported);
    }
    for (port, words) in [
        ("322", "no hardware reset"),
        ("323", "SERVER_NOT_FOUND"),
        ("n1", "not a server number"),
    ] {
        device.port = port.into();
        let said = device.fails(Verb::Monitor).await;
        assert!(said.contains(words), "{said}");
    }
}

/// The third refusal would lock out every device at this address.
#[tokio::test]
async fn a_refused_login_is_not_tried_again() {
    let service = StandIn::start();
    let mut device = Device::robot(&service);
    device.set("password", "guess");
    for verb in [Verb::Monitor, Verb::Reboot].repeat(5) {
        let said = device.fails(verb).await;
        assert!(said.contains("refuse") && !said.contains("guess"), "{said}");
    }
    assert_eq!(service.state().asked.len(), 2, "the first order may try");
    device.set("password", "right");
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
}

#[tokio::test]
async fn robot_says_why_not() {
    let service = StandIn::start();
    let device = Device::robot(&service);
    let error = |status: u16, code: &str| {
        let error = json!({"status": status, "code": code, "message": "no", "max_request": 50, "interval": 3600});
        (status, json!({ "error": error }))
    };
    for (answer, words) in [
        (error(403, "RATE_LIMIT_EXCEEDED"), "50 requests in 3600 s"),
        (error(409, "RESET_MANUAL_ACTIVE"), "RESET_MANUAL_ACTIVE"),
        (error(500, "RESET_FAILED"), "RESET_FAILED"),
    ] {
        service.state().next.push_back(answer);
        let said = device.fails(Verb::Reboot).await;
        assert!(said.contains(words), "{said}");
    }
    service.state().next.push_back((503, json!("maintenance")));
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
}

/// A new route takes time, and the number of requests per hour is limited.
#[tokio::test]
async fn a_failover_address_is_led_to_another_server() {
    let service = StandIn::start();
    let device = Device::robot(&service);
    for _ in 0..5 {
        assert_eq!(device.route("").await.unwrap(), "192.0.2.1");
    }
    assert_eq!(device.route("192.0.2.1").await.unwrap(), "192.0.2.1");
    assert_eq!(service.state().asked.len(), 2);
    assert_eq!(service.ordered(), Vec::<String>::new());

    let locked = json!({"error": {"status": 409, "code": "FAILOVER_LOCKED", "message": "locked"}});
    let asked = json!({"failover": {"active_server_ip": "192.0.2.1"}});
    service.state().next.extend([(200, asked), (409, locked)]);
    assert_eq!(device.route("192.0.2.2").await.unwrap(), "192.0.2.2");
    let order = "POST /failover/203.0.113.7 active_server_ip=192.0.2.2";
    assert_eq!(service.ordered(), [order; 2], "the first came too soon");
    assert_eq!(device.route("").await.unwrap(), "192.0.2.2");

    let said = device.route("192.0.2.9").await.unwrap_err();
    assert!(said.contains("FAILOVER_NEW_SERVER_NOT_FOUND"), "{said}");
    let said = Device::new("lab", "n1", &[]).route("").await.unwrap_err();
    assert!(said.contains("has no failover addresses"), "{said}");
}

fn refusal(status: u16, code: &str) -> (u16, serde_json::Value) {
    let error = json!({"status": status, "code": code, "message": "no"});
    (status, json!({ "error": error }))
}

#[tokio::test]
async fn the_cloud_lists_the_servers_of_all_pages() {
    let service = StandIn::start();
    let more = (0..120).map(|n| (5_000 + n, (format!("web-{n}"), "running".to_owned())));
    service.state().servers.extend(more);
    let CallResult::Targets(all) = Device::cloud(&service).ask(Verb::List).await else {
        panic!("no list");
    };
    assert_eq!((all.len(), all.last().unwrap().as_str()), (122, "web-119"));
}

/// The cluster retries within seconds, and 50 orders must last for an hour.
#[tokio::test]
async fn an_order_that_robot_keeps_refusing_is_not_repeated() {
    let service = StandIn::start();
    let mut device = Device::robot(&service);
    service.state().next = vec![refusal(409, "RESET_MANUAL_ACTIVE"); 30].into();
    for _ in 0..30 {
        let said = device.fails(Verb::Reboot).await;
        assert!(said.contains("RESET_MANUAL_ACTIVE"), "{said}");
    }
    assert_eq!(service.ordered().len(), 2);
    service.state().next.clear();
    device.port = "324".into();
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
}

/// A device's monitor and the questions about power all begin when it is configured.
#[tokio::test]
async fn calls_side_by_side_do_not_lock_the_address_out() {
    let service = StandIn::start();
    let mut device = Device::robot(&service);
    device.set("password", "guess");
    futures::future::join_all((0..4).map(|_| device.fails(Verb::Monitor))).await;
    assert_eq!(service.state().asked.len(), 1);
}

fn with_power_button(service: &StandIn) -> Device {
    let mut device = Device::robot(service);
    device.port = "324".into();
    device
}

const LONG_PRESS: &str = "POST /reset/324 type=power_long";
const PRESS: &str = "POST /reset/324 type=power";

#[tokio::test]
async fn a_power_button_is_pressed_only_to_change_something() {
    let service = StandIn::start();
    let device = with_power_button(&service);
    assert_eq!(device.ask(Verb::Status).await, ON);
    for (verb, power) in [(Verb::Off, OFF), (Verb::On, ON)] {
        for _ in 0..2 {
            assert_eq!(device.ask(verb).await, CallResult::Done);
            assert_eq!(device.ask(Verb::Status).await, power);
        }
    }
    assert_eq!(service.ordered(), [LONG_PRESS, PRESS]);
    assert_eq!(device.ask(Verb::Reboot).await, OFF, "the core switches on");
    let limit = refusal(403, "RATE_LIMIT_EXCEEDED");
    service.state().next.push_back(limit);
    device.fails(Verb::On).await;
    assert_eq!(service.ordered().len(), 3, "never without a look");
}

#[tokio::test]
async fn a_press_that_takes_long_is_not_undone_by_the_next_try() {
    let service = StandIn::start();
    service.state().takes = Duration::from_secs(3);
    let mut device = with_power_button(&service);
    device.set("power_timeout", "1s");
    let said = device.fails(Verb::Off).await;
    assert!(said.contains("power_timeout"), "{said}");
    device.set("power_timeout", "20s");
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(service.ordered(), [LONG_PRESS]);
}

#[tokio::test]
async fn a_server_is_reset_if_its_power_button_is_of_no_use() {
    let service = StandIn::start();
    let mut device = with_power_button(&service);
    assert_eq!(device.ask(Verb::Status).await, ON);
    let limit = refusal(403, "RATE_LIMIT_EXCEEDED");
    service.state().next.push_back(limit);
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
    device.set("power_button", "0");
    assert_eq!(device.ask(Verb::Status).await, CallResult::Unsupported);
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
    assert_eq!(service.ordered(), ["POST /reset/324 type=hw"; 2]);
}

/// The cluster asks every minute, and every few seconds while a node is silent.
#[tokio::test]
async fn questions_about_power_stay_within_the_limit() {
    let service = StandIn::start();
    let (reports, mute) = (with_power_button(&service), Device::robot(&service));
    for _ in 0..100 {
        assert_eq!(reports.ask(Verb::Status).await, ON);
        assert_eq!(mute.ask(Verb::Status).await, CallResult::Unsupported);
    }
    let asked = service.state().asked.len();
    assert!(asked < 10, "{asked}");
}

#[tokio::test]
async fn an_address_moves_although_robot_answers_no_more_queries() {
    let service = StandIn::start();
    service.state().asked = vec!["GET /failover/203.0.113.7".to_owned(); 100];
    let device = Device::robot(&service);
    assert_eq!(device.route("192.0.2.2").await.unwrap(), "192.0.2.2");
    assert!(service.state().limited > 0);
    assert_eq!(device.route("").await.unwrap(), "192.0.2.2");
}

#[tokio::test]
async fn an_incomplete_switch_is_checked_and_ordered_again() {
    let at = |server: &str| (200, json!({"failover": {"active_server_ip": server}}));
    for (then_at, orders) in [("192.0.2.2", 1), ("192.0.2.1", 2)] {
        let service = StandIn::start();
        let incomplete = refusal(500, "FAILOVER_NOT_COMPLETE");
        service.state().next = [at("192.0.2.1"), incomplete, at(then_at)].into();
        let routed = Device::robot(&service).route("192.0.2.2").await;
        assert_eq!(routed.unwrap(), "192.0.2.2");
        assert_eq!(service.ordered().len(), orders);
    }
}

#[tokio::test]
async fn ipv6_is_routed_from_subnet_to_subnet() {
    let service = StandIn::start();
    let device = Device::robot(&service);
    let call = device.call(Verb::Monitor);
    let to = |server: &str| Route {
        address: "2001:db8:f::80".parse().unwrap(),
        to: Some(server.parse().unwrap()),
    };
    let routed = device.plugin.route(&call, &to("2001:db8:2::2")).await;
    assert_eq!(routed.unwrap(), "2001:db8:2::");
    let routed = device.plugin.route(&call, &to("192.0.2.2")).await;
    assert!(routed.unwrap_err().contains("IPv6 address of the server"));
}

#[tokio::test]
async fn an_address_moves_once_robot_can_be_reached_again() {
    let service = StandIn::start();
    let mut device = Device::robot(&service);
    // A socket that does not listen refuses connections.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    device.set("api", &format!("http://{}", socket.local_addr().unwrap()));
    device.route("").await.unwrap_err();
    let mut routing = std::pin::pin!(device.route("192.0.2.2"));
    let early = tokio::time::timeout(Duration::from_millis(500), &mut routing).await;
    assert!(early.is_err(), "it gave up: {early:?}");

    let listener = socket.listen(8).unwrap();
    let address = service.address.replace("http://", "");
    tokio::spawn(async move {
        while let Ok((mut asker, _)) = listener.accept().await {
            let mut robot = tokio::net::TcpStream::connect(&address).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut asker, &mut robot).await },
            );
        }
    });
    assert_eq!(routing.await.unwrap(), "192.0.2.2");
}
