//! A node whose log is damaged (safety.md, 41).

use super::*;

/// Kills a daemon, and cuts its log short.
fn damage(daemon: &mut Process) {
    daemon.kill();
    let log = daemon.config.paths.state_dir.join("raft.redb");
    let file = std::fs::OpenOptions::new().write(true).open(log).unwrap();
    file.set_len(5_000).unwrap();
}

fn start_again(daemon: &mut Process) {
    *daemon = Process::start(&daemon.config.clone());
}

#[tokio::test]
async fn a_damaged_log_is_kept_aside_replaced_and_reported() {
    let cluster = Cluster::new();
    let mut daemons = grow(&cluster).await;
    let answer = daemons[0].call(set_property("before")).await;
    assert!(matches!(answer, Response::Cib { .. }), "{answer:?}");
    damage(&mut daemons[2]);
    start_again(&mut daemons[2]);
    settled(&daemons, 3).await;
    assert!(daemons[2].document().await.contains("options-before"));
    let kept = daemons[2].config.paths.state_dir.join("set-aside");
    assert_eq!(kept.join("raft.damaged").metadata().unwrap().len(), 5_000);
    let begin = Instant::now();
    let is_told = |view: NodeView| view.concerns.iter().any(|c| c.kind == "damage");
    while !is_told(daemons[0].view().await) {
        assert!(begin.elapsed() < Duration::from_secs(20), "nobody is told");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    // It counts again.
    daemons[0].kill();
    let answer = daemons[2].call(set_property("after")).await;
    assert!(matches!(answer, Response::Cib { .. }), "{answer:?}");
}

/// With an empty log, or with that of node 3, node 2 would elect node 3, and an acknowledged change would be lost.
#[tokio::test]
async fn a_node_that_has_forgotten_a_change_makes_no_majority_with_one_that_never_had_it() {
    forget_a_change(damage, "not all other voters answer").await;
}

#[tokio::test]
async fn a_node_without_its_log_and_its_terms_does_not_pass_for_a_new_one() {
    let delete = |daemon: &mut Process| {
        daemon.kill();
        for file in ["raft.redb", "raft.terms"] {
            std::fs::remove_file(daemon.config.paths.state_dir.join(file)).unwrap();
        }
    };
    forget_a_change(delete, "no other member leads").await;
}

async fn forget_a_change(damage: fn(&mut Process), lack: &str) {
    let cluster = Cluster::new();
    let mut daemons = grow(&cluster).await;
    while daemons[0].view().await.members.iter().any(|m| !m.votes) {
        settled(&daemons, 3).await;
    }
    eventually("node 2 has noted its log", || {
        LogMark::of(&daemons[1].config).is_set()
    })
    .await;
    daemons[2].kill();
    let answer = daemons[0].call(set_property("precious")).await;
    assert!(matches!(answer, Response::Cib { .. }), "{answer:?}");
    daemons[0].kill();
    damage(&mut daemons[1]);
    // No stonithd runs here, which would have saved the members.
    let third = daemons[2].config.node.clone();
    let mut member = daemons[1].config.members[0].clone();
    (member.node, member.raft_id, member.addresses) = (third.name, third.raft_id, third.addresses);
    daemons[1].config.members.push(member);
    start_again(&mut daemons[2]);
    daemons[2].view().await;

    let refusal = Daemon::start(&daemons[1].config).await.unwrap_err();
    let refusal = refusal.to_string();
    assert!(refusal.contains(lack), "{refusal}");
    assert!(
        refusal.contains("bring the other members back"),
        "{refusal}"
    );
    assert!(!daemons[2].view().await.quorate);

    start_again(&mut daemons[0]);
    daemons[0].view().await;
    start_again(&mut daemons[1]);
    settled(&daemons, 3).await;
    for daemon in &daemons {
        assert!(daemon.document().await.contains("options-precious"));
    }
}

/// Under the id of another member, a node would vote in that member's place.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_in_the_settings_gives_a_node_no_other_id() {
    let cluster = Cluster::new();
    let mut config = cluster.founder();
    let own = Identity::load(&config.paths.identity_dir, "node1", "c1").unwrap();
    let member = transport::members::Member {
        raft_id: 1,
        key: Some(own.named().key.clone()),
        ..Default::default()
    };
    let list = transport::members::List {
        members: [("node1".to_owned(), member)].into(),
        ..Default::default()
    };
    let json = serde_json::to_vec(&list).unwrap();
    std::fs::write(config.paths.members_file(), json).unwrap();
    config.node.raft_id = 3;
    let refusal = Daemon::start(&config).await.unwrap_err().to_string();
    assert!(refusal.contains("set raft_id = 1"), "{refusal}");
}
