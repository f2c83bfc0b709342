//! What the shell adds to openraft: calls reach only their id, and a transfer of the leadership cannot block the log.

use super::*;
use crate::raft_types::{NOBODY, Vote};
use openraft::{
    RaftNetworkFactory, RaftNetworkV2,
    network::RPCOption,
    raft::{AppendEntriesRequest, VoteRequest},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_does_not_answer_for_the_id_of_its_predecessor() {
    let cluster = Cluster::new();
    let founder = cluster.founder();
    let key = KeyRequest::new("node1").unwrap();
    let certificate = cluster
        .authority
        .sign_member(&key.csr_pem, "node1", 1)
        .unwrap();
    let ca = cluster.authority.certificate_pem();
    key.save(&founder.paths.identity_dir, &certificate, ca)
        .unwrap();
    let callee = Process::start(&founder);
    settled(std::slice::from_ref(&callee), 1).await;
    let config = cluster.config(2);
    admit(&callee, &config).await;
    let caller = Daemon::start(&config).await.unwrap();
    eventually("its beats are acknowledged", || {
        caller.links.states().iter().any(|link| link.up)
    })
    .await;

    let mut nets = RaftNets::new(caller.links.clone(), caller.control.pace().clone());
    let node = PeerNode::from(&own_member(&founder));
    let option = || RPCOption::new(Duration::from_secs(10));
    for (id, is_reached) in [(1, true), (7, false)] {
        let mut net = nets.new_client(id, &node).await;
        // Both are from term 0, so they are answered and change nothing.
        let question = VoteRequest::new(Vote::new(0, NOBODY), None);
        assert_eq!(net.pre_vote(question, option()).await.is_ok(), is_reached);
        let heartbeat = AppendEntriesRequest {
            vote: Vote::new_committed(0, NOBODY),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        assert_eq!(
            net.append_entries(heartbeat, option()).await.is_ok(),
            is_reached
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_is_elected_again_if_nobody_takes_the_leadership_over() {
    let cluster = Cluster::new();
    let daemon = Daemon::start(&cluster.founder()).await.unwrap();
    eventually("it leads", || leads(&daemon)).await;
    let term = || daemon.raft.metrics().borrow_watched().current_term;
    let before = term();
    daemon.control.transfer(9);
    eventually("it leads in a new term", || {
        leads(&daemon) && term() > before
    })
    .await;
}
