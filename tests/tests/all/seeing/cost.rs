//! What the recorder costs under load, and whether it keeps everything when a node dies.

use super::{Lab, others};
use proto::local::{CallRequest, local_client::LocalClient};
use protocol::request::{CibChange, Request, Response};
use std::{collections::BTreeSet, thread, time::Duration};
use tests::cluster::NODES;

/// Changes the configuration 100 times a second. Returns the values that were acknowledged.
fn load(lab: &Lab, node: &str, values: std::ops::Range<u32>) -> BTreeSet<u32> {
    let socket = lab.home(node).join("run/systole/crmd.sock");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.unwrap().block_on(async {
        let client = LocalClient::new(transport::local::connect(&socket, 5_000).await.unwrap());
        let (mut pace, mut calls) = (tokio::time::interval(Duration::from_millis(10)), Vec::new());
        for value in values {
            pace.tick().await;
            let mut client = client.clone();
            calls.push(tokio::spawn(async move {
                let answer = client.call(change(value)).await.ok()?.into_inner().response;
                matches!(serde_json::from_slice(&answer), Ok(Response::Cib { .. })).then_some(value)
            }));
        }
        let mut acknowledged = BTreeSet::new();
        for call in calls {
            acknowledged.extend(call.await.unwrap());
        }
        acknowledged
    })
}

fn change(value: u32) -> CallRequest {
    let xml = format!(
        r#"<primitive id="web"><meta_attributes id="load"><nvpair id="load-n" name="load" value="{value}"/></meta_attributes></primitive>"#
    );
    let request = Request::Cib(CibChange {
        action: "modify".to_owned(),
        section: Some("resources".to_owned()),
        xpath: None,
        xml,
        allow_create: true,
        // Changes by one program that are committed together would share a record.
        origin: format!("root/load-{}", value % 1_000),
    });
    CallRequest {
        request: serde_json::to_vec(&request).unwrap(),
        ..CallRequest::default()
    }
}

fn coordinator(lab: &Lab) -> String {
    lab.on("alpha", "crmadmin -D -q").trim().to_owned()
}

/// The processor time of a node's crmd so far, in milliseconds: that of the recorder's thread, and all of it.
fn used_ms(lab: &Lab, node: &str) -> [f64; 2] {
    let threads = "cd /proc/$(head -1 /run/systole/crmd.lock); cat $(grep -lx recorder task/*/comm | sed s/comm/schedstat/) - </dev/null";
    let own = lab
        .on(node, threads)
        .split(' ')
        .next()
        .and_then(|ns| ns.parse::<f64>().ok());
    let all = lab.on(
        node,
        "awk '{ print $14 + $15 }' /proc/$(head -1 /run/systole/crmd.lock)/stat",
    );
    [
        own.unwrap_or(0.0) / 1e6,
        all.trim().parse::<f64>().unwrap() * 10.0,
    ]
}

/// Percent of one processor under the load, for the coordinator and a follower: the recorder's thread, and all of crmd.
fn measure(lab: &Lab, values: std::ops::Range<u32>) -> [[f64; 2]; 2] {
    let (leader, span_ms) = (coordinator(lab), values.len() as f64 * 10.0);
    let nodes = [leader.as_str(), others(&leader)[0]];
    let before = nodes.map(|node| used_ms(lab, node));
    assert_eq!(load(lab, &leader, values.clone()).len(), values.len());
    let after = nodes.map(|node| used_ms(lab, node));
    [0, 1].map(|node| [0, 1].map(|part| (after[node][part] - before[node][part]) / span_ms * 100.0))
}

/// Two clusters get the same load at the same time, so that whatever else the machine does slows down both.
#[test]
#[ignore = "soak: a measurement of two minutes"]
fn with_and_without_the_recorder() {
    let Some([on, off]) = Lab::up("the recorder's cost")
        .zip(Lab::up("the same"))
        .map(<[Lab; 2]>::from)
    else {
        return;
    };
    for (lab, size_mib) in [(&on, 64), (&off, 0)] {
        for node in NODES {
            lab.configure_node(node, &format!("[recorder]\\nsize_mib = {size_mib}"));
        }
        lab.settle();
    }
    for values in [0..3_000, 3_000..6_000, 6_000..9_000] {
        let (with, without) = thread::scope(|scope| {
            let with = scope.spawn(|| measure(&on, values.clone()));
            let without = measure(&off, values.clone());
            (with.join().unwrap(), without)
        });
        for (at, role) in ["coordinator", "follower"].into_iter().enumerate() {
            let ([own, all], [none, less]) = (with[at], without[at]);
            println!(
                "{role}: crmd {all:.1} % of a processor, {less:.1} % without; the recorder's thread {own:.2} %"
            );
            // Shares of processor time do not depend on how fast or busy the machine is.
            assert!(own > none, "{role}: the recorder's thread was not found");
            assert!(own < all / 4.0, "{role}: the recorder costs too much");
        }
    }
    println!(
        "{}",
        on.on("alpha", "du -sk /run/node/root/var/lib/systole/recorder")
    );
}

#[test]
#[ignore = "slow: needs a lab"]
fn no_acknowledged_change_is_lost() {
    let Some(lab) = Lab::up("the record under load") else {
        return;
    };
    // More changes follow the death than the replicated state remembers, so only the record can have those before it.
    for first in [10_000, 20_000] {
        let leader = coordinator(&lab);
        let (victim, asked) = match first {
            10_000 => (leader.as_str(), others(&leader)[0]),
            _ => (others(&leader)[0], leader.as_str()),
        };
        let acknowledged = thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(Duration::from_secs(2));
                lab.fault("off", &[victim]);
            });
            load(&lab, asked, first..first + 1_600)
        });
        lab.settle();
        // A node that has just booted needs a moment to catch up.
        thread::sleep(Duration::from_secs(2));
        for node in NODES {
            let history = lab.on(node, "systole history --resource web");
            let values = history
                .lines()
                .filter_map(|line| line.rsplit_once("web: load ")?.1.parse().ok());
            let missing = &acknowledged - &values.collect();
            assert!(
                missing.is_empty(),
                "{victim} died, and {node} lacks {missing:?}"
            );
        }
        println!(
            "{victim} died: all nodes have the {} acknowledged changes",
            acknowledged.len()
        );
    }
}
