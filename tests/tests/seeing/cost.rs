//! What the recorder costs under load, and whether it keeps everything when a node dies.

use crate::{Lab, others};
use crmd_core::request::{CibChange, Request, Response};
use proto::local::{CallRequest, local_client::LocalClient};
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

fn measure(lab: &Lab, what: &str, values: std::ops::Range<u32>) {
    let (leader, span_ms) = (coordinator(lab), values.len() as f64 * 10.0);
    let before = NODES.map(|node| used_ms(lab, node));
    let count = load(lab, &leader, values).len();
    for (node, before) in NODES.into_iter().zip(before) {
        let after = used_ms(lab, node);
        let [own, all] = [0, 1].map(|part| (after[part] - before[part]) / span_ms * 100.0);
        let role = if node == leader {
            "coordinator"
        } else {
            "follower"
        };
        println!(
            "{what}, {count} changes, {role}: crmd {all:.1} % of a processor, the recorder's thread {own:.2} %"
        );
    }
}

#[test]
#[ignore = "a measurement of two minutes, for a quiet machine"]
fn a_hundred_events_a_second() {
    let Some(lab) = Lab::up("the recorder's cost") else {
        return;
    };
    measure(&lab, "on", 0..3_000);
    println!(
        "{}",
        lab.on("alpha", "du -sk /run/node/root/var/lib/systole/recorder")
    );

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

    NODES
        .iter()
        .for_each(|node| lab.configure_node(node, "[recorder]\\nsize_mib = 0"));
    lab.settle();
    measure(&lab, "off", 30_000..33_000);
}
