//! Tests that machines that are not members are rejected and that both sides log the reason, and that invalid configurations are
//! rejected with the place and the reason while the old one stays in effect.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use proto::{
    fencing::{WitnessRequest, fencing_client::FencingClient},
    local::{CallRequest, QueryRequest, local_client::LocalClient},
    peer::{Hello, peer_client::PeerClient},
};
use protocol::request::{CibChange, Request, Response};
use std::{fs, thread, time::Duration};
use tests::{CommandLab, Ended, Wait, executable};
use transport::{
    config::Timing,
    identity::Identity,
    tls::{Connector, Target},
};

/// Root of the daemons' files, as seen in the node.
const ROOT: &str = "/run/node/root";
/// Directory of its certificate.
const IDENTITY: &str = "/run/node/root/etc/systole";
/// Environment variable for this program when it runs inside a node. Contains the data for its greeting: cluster id, name,
/// protocol, certificate.
const CRAFTED: &str = "SYSTOLE_TEST_CRAFTED";

/// Starts a lab whose first node has its own cluster.
fn founded(test: &str) -> Option<CommandLab> {
    let program = executable(test)?;
    let lab = CommandLab::up(&program, &["--bare"]);
    make(&lab, "alpha", "192.0.2.1", "lab");
    start(&lab, "alpha");
    Some(lab)
}

fn make(lab: &CommandLab, node: &str, address: &str, name: &str) {
    lab.on(
        node,
        &format!("systole cluster init --name {name} --address {address} --root {ROOT}"),
    );
}

/// Lets the node's first process run the daemons, and waits until crmd leads.
fn start(lab: &CommandLab, node: &str) {
    let file = lab.dir().join("nodes").join(node).join("etc/service");
    fs::write(file, "/run/lab/bin/systole\nsupervise\n").unwrap();
    Wait::USUAL
        .every_ms(50)
        .find(&format!("crmd of {node} with quorum"), || {
            let status = lab.sh(node, "systole cluster status");
            let member =
                status.text.contains(&format!("{node} ")) && status.text.contains("online");
            (status.text.contains("with quorum") && member).then_some(())
        });
}

fn wait_log(lab: &CommandLab, node: &str, part: &str) -> String {
    let found = Wait::USUAL.every_ms(50).find(
        &format!("a line with '{part}' in the log of {node}"),
        || {
            lab.log(node)
                .lines()
                .find(|l| l.contains(part))
                .map(str::to_owned)
        },
    );
    println!("{node}: {found}");
    found
}

/// Returns the arguments of `join` that a token command prints.
fn token(lab: &CommandLab, more: &str) -> String {
    let ended = lab.sh("alpha", &format!("systole cluster token {more}"));
    let line = ended
        .text
        .lines()
        .find_map(|l| l.trim().strip_prefix("systole cluster join "));
    line.unwrap_or_else(|| panic!("no token: {}", ended.text))
        .to_owned()
}

fn join(lab: &CommandLab, node: &str, address: &str, words: &str) -> Ended {
    lab.sh(
        node,
        &format!("systole cluster join {words} --address {address} --root {ROOT}"),
    )
}

#[test]
#[ignore = "needs a lab"]
fn a_token_works_once_and_not_for_ever() {
    let Some(lab) = founded("tokens") else { return };
    let once = token(&lab, "");
    join(&lab, "beta", "192.0.2.2", &once).succeeds();
    let again = join(&lab, "gamma", "192.0.2.3", &once);
    again.ends(1, &["token"]);
    wait_log(&lab, "alpha", "gamma");
    let short = token(&lab, "--valid 1s");
    thread::sleep(Duration::from_millis(2100));
    let late = join(&lab, "gamma", "192.0.2.3", &short);
    late.ends(1, &["token"]);
    println!("used: {}\nexpired: {}", again.text.trim(), late.text.trim());
    let good = token(&lab, "");
    let (member, secret) = good.split_once(" --token ").unwrap();
    let piped = format!("echo {secret} | systole cluster join {member} --token - --root {ROOT}");
    let joined = lab.sh("gamma", &format!("{piped} --address 192.0.2.3"));
    assert_eq!(joined.code, Some(0), "a good one: {}", joined.text);
}

#[test]
#[ignore = "needs a lab"]
fn a_member_of_another_cluster_is_refused_on_both_sides() {
    let Some(lab) = founded("another cluster") else {
        return;
    };
    make(&lab, "beta", "192.0.2.2", "other");
    // Someone has given the stranger our address.
    let file = lab.dir().join("nodes/beta/etc/systole.toml");
    let mut text = fs::read_to_string(&file).unwrap();
    text.push_str("\n[[members]]\nnode = \"alpha\"\nraft_id = 2\naddresses = [\"192.0.2.1\"]\n");
    fs::write(&file, text).unwrap();
    let file = lab.dir().join("nodes/beta/etc/service");
    fs::write(file, "/run/lab/bin/systole\nsupervise\n").unwrap();
    let there = crafted(&lab, "beta", "lab", 1);
    assert!(there.contains("another cluster"), "{there}");
    let here = wait_log(&lab, "alpha", "another cluster");
    assert!(
        here.contains("192.0.2.2"),
        "the log names the stranger: {here}"
    );
}

#[test]
#[ignore = "needs a lab"]
fn another_protocol_is_refused_and_both_versions_are_named() {
    let Some(lab) = founded("another protocol") else {
        return;
    };
    let words = token(&lab, "");
    assert_eq!(join(&lab, "beta", "192.0.2.2", &words).code, Some(0));
    let output = crafted(&lab, "beta", "lab", 99);
    assert!(
        output.contains("speaks protocol 99 (version 99.0.0)"),
        "{output}"
    );
    assert!(
        output.contains(&format!("speaks protocol {}", proto::PROTOCOL_VERSION)),
        "{output}"
    );
    let here = wait_log(&lab, "alpha", "protocol 99");
    assert!(here.contains("version 99.0.0"), "{here}");
}

#[test]
#[ignore = "needs a lab"]
fn another_name_of_the_cluster_is_refused_and_both_are_named() {
    let Some(lab) = founded("another name") else {
        return;
    };
    let words = token(&lab, "");
    assert_eq!(join(&lab, "beta", "192.0.2.2", &words).code, Some(0));
    let output = crafted(&lab, "beta", "elsewhere", proto::PROTOCOL_VERSION);
    assert!(
        output.contains("calls the cluster 'elsewhere', here it is called 'lab'"),
        "{output}"
    );
    let here = wait_log(&lab, "alpha", "'elsewhere'");
    assert!(here.contains("'lab'"), "{here}");
}

/// A node is removed, reinstalled and joins under its old name. For the others these are two different machines.
#[test]
#[ignore = "needs a lab"]
fn a_removed_node_is_a_stranger_and_a_reinstalled_one_is_not() {
    let Some(lab) = founded("removed and reinstalled") else {
        return;
    };
    let greet = |identity| shown(&lab, "beta", identity, "lab", proto::PROTOCOL_VERSION);
    let words = token(&lab, "");
    assert_eq!(join(&lab, "beta", "192.0.2.2", &words).code, Some(0));
    let kept = "/run/node/root/kept";
    lab.on("beta", &format!("cp -a {IDENTITY} {kept}"));
    let output = greet(IDENTITY);
    assert!(
        output.contains("greeted") && output.contains("stonithd answers"),
        "{output}"
    );

    lab.on("alpha", "systole cluster leave --node beta");
    let output = greet(kept);
    assert!(
        output.contains("refused: 'beta' is not among the members"),
        "{output}"
    );
    assert!(output.contains("stonithd refuses"), "{output}");
    let replayed = join(&lab, "beta", "192.0.2.2", &format!("{words} --force"));
    assert!(replayed.text.contains("used already"), "{}", replayed.text);

    let words = token(&lab, "");
    join(&lab, "beta", "192.0.2.2", &format!("{words} --force")).succeeds();
    let output = greet(IDENTITY);
    assert!(
        output.contains("greeted") && output.contains("stonithd answers"),
        "{output}"
    );
    let output = greet(kept);
    assert!(
        output.contains("refused: 'beta' shows the certificate of an earlier"),
        "{output}"
    );
    assert!(output.contains("stonithd refuses"), "{output}");
}

/// Runs [`crafted_greeting`] inside a node, with that node's own identity.
fn crafted(lab: &CommandLab, node: &str, cluster: &str, protocol: u32) -> String {
    shown(lab, node, IDENTITY, cluster, protocol)
}

/// Like [`crafted`], with the identity in this directory of the node.
fn shown(lab: &CommandLab, node: &str, identity: &str, cluster: &str, protocol: u32) -> String {
    let program = lab.dir().join("shared/bin/crafted");
    fs::copy(std::env::current_exe().unwrap(), program).unwrap();
    let config =
        fs::read_to_string(lab.dir().join("nodes").join(node).join("etc/systole.toml")).unwrap();
    let id = config
        .lines()
        .find_map(|l| l.strip_prefix("id = \""))
        .unwrap()
        .trim_end_matches('"');
    let words = format!(
        "{CRAFTED}={id},{cluster},{protocol},{identity} /run/lab/bin/crafted --ignored --exact refusals::crafted_greeting --nocapture"
    );
    let output = lab.sh(node, &words).text;
    println!("{output}");
    output
}

/// Not a test of its own: the stranger. It runs inside a node with an identity.
#[test]
#[ignore = "not a test: a child process of the other tests"]
fn crafted_greeting() {
    let Ok(settings) = std::env::var(CRAFTED) else {
        return;
    };
    let [cluster_id, cluster_name, protocol, identity] =
        settings.split(',').collect::<Vec<_>>().try_into().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let node = "beta";
        let identity = Identity::load(identity.as_ref(), node, cluster_id).unwrap();
        let connector = Connector::new(&identity, &Timing::default()).unwrap();
        let address = "192.0.2.1:5560".parse().unwrap();
        let target = Target {
            address,
            node: "alpha",
            from: None,
        };
        let connection = match connector.connect(&target).await {
            Ok(connection) => connection,
            Err(e) => return println!("not connected: {e}"),
        };
        let hello = Hello {
            cluster_name: cluster_name.into(),
            cluster_id: cluster_id.into(),
            node: node.into(),
            version: "99.0.0".into(),
            protocol: protocol.parse().unwrap(),
            raft_id: 2,
            life_number: 1,
            life_id: "crafted".into(),
            incarnation: 1,
            ..Hello::default()
        };
        match PeerClient::new(connection.channel).greet(hello).await {
            Ok(_) => println!("greeted"),
            Err(status) => println!("refused: {}", status.message()),
        }
        let target = Target {
            address: "192.0.2.1:5561".parse().unwrap(),
            ..target
        };
        let Ok(connection) = connector.connect(&target).await else {
            return println!("no stonithd");
        };
        match FencingClient::new(connection.channel)
            .witness(WitnessRequest {})
            .await
        {
            Ok(_) => println!("stonithd answers"),
            Err(status) => println!("stonithd refuses: {}", status.message()),
        }
    });
}

/// Replaces the resources over the local socket. Returns the message if this is rejected.
fn replace(lab: &CommandLab, xml: &str) -> Result<(), String> {
    let change = CibChange {
        action: "replace".into(),
        section: Some("resources".into()),
        xpath: None,
        xml: xml.into(),
        allow_create: false,
        origin: "tests".into(),
    };
    let request = serde_json::to_vec(&Request::Cib(change)).unwrap();
    local(lab, async |mut client| {
        let call = CallRequest {
            request,
            timeout_ms: 10_000,
            ..CallRequest::default()
        };
        let reply = client
            .call(call)
            .await
            .map_err(|s| s.message().to_owned())?
            .into_inner();
        match serde_json::from_slice(&reply.response).unwrap() {
            Response::Refused(refusal) => Err(refusal.text),
            _ => Ok(()),
        }
    })
}

fn resources(lab: &CommandLab) -> String {
    local(lab, async |mut client| {
        let query = QueryRequest {
            xpath: "//resources".into(),
        };
        client.query(query).await.unwrap().into_inner().xml
    })
}

fn local<T>(
    lab: &CommandLab,
    deed: impl AsyncFnOnce(LocalClient<tonic::transport::Channel>) -> T,
) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let socket = lab.dir().join("nodes/alpha/run/systole/crmd.sock");
        deed(LocalClient::new(
            transport::local::connect(&socket, 2000).await.unwrap(),
        ))
        .await
    })
}

#[test]
#[ignore = "needs a lab"]
fn a_configuration_that_is_not_right_is_refused_and_the_old_one_stays() {
    let Some(lab) = founded("bad configurations") else {
        return;
    };
    let good = r#"<resources><primitive id="web" class="ocf" provider="systole" type="Dummy"/></resources>"#;
    assert_eq!(replace(&lab, good), Ok(()));
    let before = resources(&lab);
    assert!(before.contains("web"), "{before}");
    let cases = [
        (
            "not closed",
            "<resources>\n<primitive id=\"db\" class=\"ocf\">\n</resources>",
            "3",
        ),
        (
            "not an element",
            "<resources>\n\n<primitve id=\"db\" class=\"ocf\" type=\"Dummy\"/>\n</resources>",
            "primitve",
        ),
        (
            "no class",
            "<resources>\n<primitive id=\"db\" type=\"Dummy\"/>\n</resources>",
            "db",
        ),
        (
            "an id twice",
            "<resources>\n<primitive id=\"db\" class=\"ocf\" provider=\"x\" type=\"y\"/>\n<primitive id=\"db\" class=\"ocf\" provider=\"x\" type=\"y\"/>\n</resources>",
            "db",
        ),
    ];
    for (case, xml, part) in cases {
        let refusal = replace(&lab, xml).expect_err(case);
        println!("{case}: {refusal}");
        assert!(
            refusal.contains(part),
            "{case}: '{part}' is not named in: {refusal}"
        );
        assert_eq!(
            resources(&lab),
            before,
            "{case}: the old configuration stays"
        );
    }
}
