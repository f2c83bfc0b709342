//! Floating addresses of the cloud.

use super::{Device, StandIn};
use serde_json::{Value, json};
use std::time::Duration;
use stonithd::machine::{Call, CallResult, Route, Verb};

const TO_N2: &str = r#"POST /v1/floating_ips/71/actions/assign {"server":4712}"#;

fn error(status: u16, code: &str) -> (u16, Value) {
    (status, json!({"error": {"code": code, "message": "no"}}))
}

async fn lead(device: &Device, address: &str, to: &str, timeout_ms: u64) -> Result<String, String> {
    let call = Call {
        timeout_ms,
        ..device.call(Verb::Monitor)
    };
    let route = Route {
        address: address.parse().unwrap(),
        to: to.parse().ok(),
    };
    device.plugin.route(&call, &route).await
}

#[tokio::test]
async fn an_address_is_assigned_once_and_only_a_finished_action_counts() {
    let service = StandIn::start();
    let device = Device::cloud(&service);
    assert_eq!(device.route("").await.unwrap(), "192.0.2.1");
    for _ in 0..2 {
        assert_eq!(device.route("192.0.2.2").await.unwrap(), "192.0.2.2");
        assert_eq!(service.state().floating[&71].1, Some(4712));
    }
    assert_eq!(service.ordered(), [TO_N2]);

    service.state().takes = Duration::from_secs(3_600);
    let late = lead(&device, "203.0.113.7", "192.0.2.1", 3_000).await;
    let said = late.unwrap_err();
    assert!(said.contains("is not assigned to 192.0.2.1 yet"), "{said}");
}

#[tokio::test]
async fn in_ipv6_addresses_and_servers_are_known_by_their_subnets() {
    let service = StandIn::start();
    let device = Device::cloud(&service);
    let lead = |to| lead(&device, "2001:db8:f::80", to, 25_000);
    assert_eq!(lead("").await.unwrap(), "", "it has no server yet");
    assert_eq!(lead("2001:db8:2::1").await.unwrap(), "2001:db8:2::");
    assert_eq!(lead("").await.unwrap(), "2001:db8:2::");
    assert_eq!(lead("192.0.2.1").await.unwrap(), "2001:db8:1::");
}

#[tokio::test]
async fn an_address_and_a_server_are_found_on_later_pages() {
    let service = StandIn::start();
    for n in 1..=60 {
        let mut state = service.state();
        state.floating.insert(n, (format!("198.51.100.{n}"), None));
        state.servers.insert(n, (format!("s{n}"), "off".to_owned()));
    }
    let device = Device::cloud(&service);
    assert_eq!(device.route("192.0.2.2").await.unwrap(), "192.0.2.2");
    assert_eq!(service.ordered(), [TO_N2]);
}

#[tokio::test]
async fn a_change_outlasts_faults_a_lock_and_a_failed_action() {
    let service = StandIn::start();
    let device = Device::cloud(&service);
    // An action that nobody waits for any more still locks the server.
    service.state().takes = Duration::from_secs(4);
    let late = lead(&device, "2001:db8:f::1", "192.0.2.2", 2_000).await;
    assert!(late.is_err());
    {
        let mut state = service.state();
        (state.takes, state.action_fails) = (Duration::ZERO, true);
        state.next.push_back(error(502, "bad_gateway"));
    }
    let mend = async {
        while !service.state().actions.iter().any(|action| action.fails) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        service.state().action_fails = false;
    };
    let (routed, ()) = tokio::join!(lead(&device, "203.0.113.7", "192.0.2.2", 60_000), mend);
    assert_eq!(routed.unwrap(), "192.0.2.2");
    assert_eq!(service.state().floating[&71].1, Some(4712));
}

#[tokio::test]
async fn what_cannot_pass_fails_at_once_and_names_its_cause() {
    let service = StandIn::start();
    let mut device = Device::cloud(&service);
    for (token, address, to, cause) in [
        ("right", "203.0.113.8", "192.0.2.2", "is not a floating"),
        ("right", "203.0.113.7", "192.0.2.9", "no server of this"),
        ("reads", "203.0.113.7", "192.0.2.2", "token_readonly"),
        ("s3cr3t", "203.0.113.7", "192.0.2.2", "refuses these"),
    ] {
        device.set("token", token);
        service.state().asked.clear();
        let said = lead(&device, address, to, 25_000).await.unwrap_err();
        assert!(said.contains(cause) && !said.contains(token), "{said}");
        assert!(service.state().asked.len() <= 3, "{cause}");
    }
}

#[tokio::test]
async fn a_question_notices_a_change_by_hand_and_a_blocked_address() {
    let service = StandIn::start();
    let device = Device::cloud(&service);
    device.route("192.0.2.2").await.unwrap();
    service.state().floating.get_mut(&71).unwrap().1 = Some(4711);
    assert_eq!(device.route("").await.unwrap(), "192.0.2.1");
    let blocked = json!({"id": 71, "ip": "203.0.113.7", "server": 4711, "blocked": true});
    let answer = (200, json!({ "floating_ips": [blocked] }));
    service.state().next.push_back(answer);
    let said = device.route("").await.unwrap_err();
    assert!(said.contains("has blocked 203.0.113.7"), "{said}");
}

#[tokio::test]
async fn questions_leave_the_requests_to_changes_and_to_fencing() {
    let service = StandIn::start();
    let device = Device::cloud(&service);
    for _ in 0..100 {
        assert_eq!(device.route("").await.unwrap(), "192.0.2.1");
        let other = lead(&device, "2001:db8:f::1", "", 25_000).await;
        assert_eq!(other.unwrap(), "");
    }
    assert!(service.state().asked.len() <= 8);
    device.route("192.0.2.2").await.unwrap();
    let known = device.route("").await.unwrap();
    assert_eq!(known, "192.0.2.2", "the last reading is out of date");
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
}

#[tokio::test]
async fn a_question_that_fails_is_not_repeated() {
    for (status, code) in [(429, "rate_limit_exceeded"), (500, "server_error")] {
        let service = StandIn::start();
        let device = Device::cloud(&service);
        service.state().next = vec![error(status, code); 100].into();
        for _ in 0..100 {
            let said = device.route("").await.unwrap_err();
            assert!(said.contains(code), "{said}");
        }
        assert!(service.state().asked.len() <= 8);
    }
}
